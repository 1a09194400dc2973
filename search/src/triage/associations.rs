//! Finds the faults, workloads and settings with which a kind of violation is more frequent than
//! chance explains.
//!
//! The runs that show a kind are compared with the valid runs of the same store, by a one-sided
//! exact test. These rules keep a difference from being stated without reason:
//!
//! - The threshold allows for every comparison in the campaign.
//! - Runs with the same seed have much the same faults, so a seed counts once on each side of a test.
//! - Faults come together, so each stated condition must hold among runs that agree in the others.
//! - Kinds may be told apart by their faults, which would then always seem to matter. So a condition
//!   must also hold when the runs of other kinds with the same symptom count as failed.
//! - Only conditions that make failure more frequent are stated. A run that ends early has fewer
//!   faults, which can hide such a condition, but not suggest one.

mod exact_test;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use rashomon_checker::internal::common::sort;
use rashomon_harness::internal::directory::store_name::as_given;
use rashomon_harness::internal::judge::fault_kinds::Kinds;
use serde::{Deserialize, Serialize};

use super::evidence::Evidence;
use super::groups::Run;
use super::record::{Cell, Ending};
use exact_test::{Table, Tail};

/// Maximum probability that a campaign whose outcomes depend on nothing states any association.
const FALSE_ALARM_RATE: f64 = 0.01;
/// Maximum number of associations of one kind.
const ASSOCIATIONS_MAX: usize = 3;

/// A property in which runs differ. Of two that explain a violation equally well, the earlier one is
/// stated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Factor {
    /// A kind of fault that took effect.
    Fault,
    /// The workload.
    Workload,
    /// A setting of the store, or the size of its cluster.
    Setting,
    /// The value of `--nemesis`.
    FaultSet,
}

/// How many of some runs show a kind of violation. The others are valid.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Share {
    /// Number of runs that show the violation.
    pub failed: usize,
    /// Total number of runs.
    pub runs: usize,
}

/// A condition under which a kind of violation is more frequent.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Association {
    /// What `names` name.
    pub factor: Factor,
    /// The fault, workload or setting. There are several if they occur in exactly the same runs.
    pub names: Vec<String>,
    /// The runs that meet the condition.
    pub with: Share,
    /// The other runs.
    pub without: Share,
    /// The p-value, given the kind's other associations and before any correction.
    pub p_value: f64,
    /// Whether the minimised run needs the fault, and no run failed without it.
    pub is_confirmed: bool,
}

/// The runs that show one kind of violation, and what minimising found out about it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ComparedKind<'a> {
    /// The indices of the runs, in order.
    pub(crate) runs: &'a [usize],
    /// The kinds of fault in a run that was fully minimised.
    pub(crate) needs: Option<&'a Kinds>,
}

/// Returns the associations of each of `kinds`, which are all the kinds in `runs`. `nodes` has the
/// cluster size of each run, or is empty.
pub(crate) fn associate(
    runs: &[Run<'_>],
    nodes: &[u16],
    kinds: &[ComparedKind<'_>],
) -> Vec<Vec<Association>> {
    if kinds.is_empty() {
        return Vec::new();
    }
    // A stored log may have evidence only of some runs, depending on their outcome.
    let lacks_evidence = |run: &Run<'_>| is_valid(run) && run.evidence.is_none();
    let uses_evidence = !runs.iter().any(lacks_evidence);
    let describe = |(index, run)| conditions(run, nodes.get(index).copied(), uses_evidence);
    let conditions = Vec::from_iter(runs.iter().enumerate().map(describe));
    let comparisons =
        Vec::from_iter(kinds.iter().map(|kind| Comparison::of(kind, runs, &conditions)));
    let smallest = Vec::from_iter(comparisons.iter().flat_map(Comparison::smallest_p_values));
    let threshold = exact_test::threshold(&smallest, FALSE_ALARM_RATE);
    let select = |(comparison, kind): (&Comparison, _)| comparison.select(kind, threshold);
    comparisons.iter().zip(kinds).map(select).collect()
}

/// A run whose violations were waived is not valid here: it may show the same bug.
fn is_valid(run: &Run<'_>) -> bool {
    run.record.ending == Ending::Valid
        && run.evidence.is_none_or(|evidence| evidence.is_baseline(run.record))
}

type Conditions = BTreeSet<(Factor, String)>;

/// Returns the conditions of `run`, or `None` if it cannot be compared with others.
fn conditions(run: &Run<'_>, nodes: Option<u16>, uses_evidence: bool) -> Option<Conditions> {
    let (record, cell) = (run.record, &run.record.cell);
    if record.is_rerun() {
        return None;
    }
    let mut conditions = Conditions::from([(Factor::FaultSet, cell.faults.clone())]);
    let (mut workload, mut stores) = (&cell.workload, vec![&cell.store]);
    if uses_evidence {
        // Evidence that was derived from a record has no faults.
        let has_faults =
            |evidence: &&Evidence| !evidence.faults.is_empty() || record.faults_effective == 0;
        let evidence = run.evidence.filter(has_faults)?;
        conditions.extend(evidence.faults.iter().map(|kind| (Factor::Fault, kind.clone())));
        stores.push(&evidence.store);
        if workload.split(':').next() != Some(&evidence.workload) {
            workload = &evidence.workload;
        }
    }
    conditions.insert((Factor::Workload, workload.clone()));
    let lists = stores.into_iter().filter_map(|store| as_given(store).split_once(':'));
    let settings = lists.flat_map(|(_, list)| list.split(',')).map(str::to_owned);
    let settings = settings.chain(nodes.map(|nodes| format!("nodes={nodes}")));
    conditions.extend(settings.map(|setting| (Factor::Setting, setting)));
    Some(conditions)
}

/// Returns what identifies the violations of `run` without regard to its faults and settings.
fn symptoms(run: &Run<'_>) -> BTreeSet<String> {
    let of_record = || run.record.kind.iter().map(ToString::to_string).collect();
    run.evidence.map_or_else(of_record, Evidence::symptoms)
}

/// Returns whether two cells test the same store and planted bug, with any settings.
fn is_same_store(one: &Cell, other: &Cell) -> bool {
    let [name, other_name] = [one, other].map(|cell| as_given(&cell.store).split(':').next());
    name == other_name && one.bug == other.bug
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Valid,
    /// The run shows the kind, or its symptom with other settings of the store.
    Failed,
    /// The run has the same symptom and settings, but belongs to another kind.
    Similar,
}

/// A run that takes part in the comparison for one kind.
struct Sample {
    /// The index of the run in the campaign.
    run: usize,
    seed: u64,
    outcome: Outcome,
    /// Whether the run is from a cell with other settings. It counts only in tests of settings.
    has_other_settings: bool,
    /// Whether the run is left out of the tests. A hunt avoids the conditions of a finding's first
    /// run, so they are rare among the valid runs whether or not they matter.
    has_steered_hunt: bool,
}

/// Conditions of one factor that occur in exactly the same samples.
struct Candidate {
    factor: Factor,
    names: Vec<String>,
    /// Whether each sample meets the conditions.
    is_met: Vec<bool>,
}

impl Candidate {
    fn applies_to(&self, sample: &Sample) -> bool {
        self.factor == Factor::Setting || !sample.has_other_settings
    }
}

/// The runs and conditions that are compared for one kind.
struct Comparison {
    /// Sorted by seed.
    samples: Vec<Sample>,
    candidates: Vec<Candidate>,
}

impl Comparison {
    fn of(kind: &ComparedKind<'_>, runs: &[Run<'_>], conditions: &[Option<Conditions>]) -> Self {
        let samples = Self::samples(kind, runs, conditions);
        let mut columns: BTreeMap<&(Factor, String), Vec<usize>> = BTreeMap::new();
        for (position, sample) in samples.iter().enumerate() {
            for condition in conditions[sample.run].iter().flatten() {
                columns.entry(condition).or_default().push(position);
            }
        }
        // A hunt chooses many numbers only once, and one run proves nothing.
        columns.retain(|_, positions| (2..samples.len()).contains(&positions.len()));
        let mut alike: BTreeMap<(Factor, Vec<usize>), Vec<String>> = BTreeMap::new();
        for ((factor, name), positions) in columns {
            alike.entry((*factor, positions)).or_default().push(name.clone());
        }
        let candidate = |((factor, positions), names): ((Factor, Vec<usize>), Vec<String>)| {
            let mut is_met = vec![false; samples.len()];
            positions.into_iter().for_each(|position| is_met[position] = true);
            Candidate { factor, names, is_met }
        };
        Comparison { candidates: alike.into_iter().map(candidate).collect(), samples }
    }

    fn samples(
        kind: &ComparedKind<'_>,
        runs: &[Run<'_>],
        conditions: &[Option<Conditions>],
    ) -> Vec<Sample> {
        let Some(&first) = kind.runs.first() else { return Vec::new() };
        let own_cell = &runs[first].record.cell;
        let own_symptoms =
            BTreeSet::from_iter(kind.runs.iter().flat_map(|index| symptoms(&runs[*index])));
        let mut samples = Vec::new();
        for (index, run) in runs.iter().enumerate() {
            let (record, cell) = (run.record, &run.record.cell);
            if conditions[index].is_none() || !is_same_store(cell, own_cell) {
                continue;
            }
            let has_other_settings = cell.store != own_cell.store;
            let has_symptom =
                || record.ending == Ending::Violation && !symptoms(run).is_disjoint(&own_symptoms);
            let outcome = if is_valid(run) {
                Outcome::Valid
            } else if kind.runs.binary_search(&index).is_ok() {
                Outcome::Failed
            } else if !has_symptom() {
                continue;
            } else if has_other_settings {
                Outcome::Failed
            } else {
                Outcome::Similar
            };
            let has_steered_hunt = cell.is_hunt() && index == first;
            samples.push(Sample {
                run: index,
                seed: record.seed,
                outcome,
                has_other_settings,
                has_steered_hunt,
            });
        }
        sort::by(&mut samples, |sample| sample.seed);
        samples
    }

    /// Returns the smallest p-value that each candidate could have had.
    fn smallest_p_values(&self) -> Vec<f64> {
        let smallest = |candidate| self.test(candidate, &[], true).smallest;
        self.candidates.iter().map(smallest).collect()
    }

    /// Tests `candidate` among samples that agree in the `given` conditions. `counts_similar` says
    /// whether the runs of similar kinds count as failed, or are left out.
    fn test(&self, candidate: &Candidate, given: &[&Candidate], counts_similar: bool) -> Tail {
        let stratum = |position: usize| {
            given.iter().fold(0_usize, |bits, other| 2 * bits + usize::from(other.is_met[position]))
        };
        let is_tested = |sample: &Sample| {
            candidate.applies_to(sample)
                && !sample.has_steered_hunt
                && (counts_similar || sample.outcome != Outcome::Similar)
        };
        let mut tables = vec![Table::default(); 1 << given.len()];
        let (mut start, mut pool) = (0, Vec::new());
        for same_seed in self.samples.chunk_by(|sample, next| sample.seed == next.seed) {
            let positions = start..start + same_seed.len();
            start = positions.end;
            for is_met in [true, false] {
                pool.clear();
                pool.extend(positions.clone().filter(|position| {
                    candidate.is_met[*position] == is_met && is_tested(&self.samples[*position])
                }));
                // One run stands for the seed, whatever its outcome. Those that meet the given
                // conditions are the most informative, and otherwise the cells take turns.
                let Some(best) = pool.iter().map(|position| stratum(*position)).max() else {
                    continue;
                };
                pool.retain(|position| stratum(*position) == best);
                let chosen = pool[(same_seed[0].seed % pool.len() as u64) as usize];
                tables[best].add(is_met, self.samples[chosen].outcome != Outcome::Valid);
            }
        }
        exact_test::upper_tail(&tables)
    }

    fn p_value(&self, candidate: &Candidate, given: &[&Candidate]) -> f64 {
        let of_symptom = self.test(candidate, given, true).p_value;
        let has_similar = self.samples.iter().any(|sample| sample.outcome == Outcome::Similar);
        if has_similar {
            of_symptom.max(self.test(candidate, given, false).p_value)
        } else {
            of_symptom
        }
    }

    /// Counts all the runs of the kind and all the valid ones, as the reader would.
    fn count(&self, candidate: &Candidate) -> Table {
        let mut table = Table::default();
        for (sample, is_met) in self.samples.iter().zip(&candidate.is_met) {
            if candidate.applies_to(sample) && sample.outcome != Outcome::Similar {
                table.add(*is_met, sample.outcome == Outcome::Failed);
            }
        }
        table
    }

    /// Adds the most significant candidate until none is left, and then removes those that the
    /// later ones explain.
    fn select(&self, kind: &ComparedKind<'_>, threshold: f64) -> Vec<Association> {
        let excess = |candidate: &Candidate| self.count(candidate).excess();
        let possible =
            Vec::from_iter(self.candidates.iter().filter(|candidate| excess(candidate) > 0.0));
        let mut stated: Vec<&Candidate> = Vec::new();
        while stated.len() < ASSOCIATIONS_MAX {
            let tested =
                possible.iter().map(|candidate| (self.p_value(candidate, &stated), *candidate));
            // Very small p-values are all 0.
            let best = tested.min_by(|(p_value, candidate), (other_p_value, other)| {
                p_value
                    .total_cmp(other_p_value)
                    .then_with(|| excess(other).total_cmp(&excess(candidate)))
            });
            match best {
                Some((p_value, candidate)) if p_value <= threshold => stated.push(candidate),
                _ => break,
            }
        }
        let given_others = |stated: &[&Candidate], index: usize| {
            self.p_value(stated[index], &[&stated[..index], &stated[index + 1..]].concat())
        };
        while let Some(index) =
            (0..stated.len()).find(|index| given_others(&stated, *index) > threshold)
        {
            stated.remove(index);
        }
        let describe = |(index, candidate): (usize, &&Candidate)| {
            let Table { with, without } = self.count(candidate);
            // Of faults that occur in the same runs, minimising can tell which one matters.
            let mut needed = candidate.names.clone();
            needed.retain(|name| {
                candidate.factor == Factor::Fault
                    && kind.needs.is_some_and(|needs| needs.contains(name))
            });
            Association {
                factor: candidate.factor,
                is_confirmed: !needed.is_empty() && without.failed == 0,
                names: if needed.is_empty() { candidate.names.clone() } else { needed },
                with,
                without,
                p_value: given_others(&stated, index),
            }
        };
        stated.iter().enumerate().map(describe).collect()
    }
}
