//! The summary of a campaign, computed purely from its plan and records.

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::num::NonZero;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::kinds::{self, Identified, Kind};
use super::log::{Loaded, LogError, write_shard_summary};
use super::minimised::MinimisedRun;
use super::plan::{Part, Plan, Shard, Slot};
use super::tally::Tally;
use super::trend::Past;
use crate::comparison::plan::Mode;
use crate::triage::evidence::Line;
use crate::triage::groups::Run;
use crate::triage::known::KnownIssues;
use crate::triage::record::{Cell, Ending, Record};
use crate::triage::waived::Leftovers;

/// Number of runs with each outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Counts {
    /// Runs without a violation.
    pub valid: u64,
    /// Runs with a violation.
    pub violations: u64,
    /// Runs with the verdict UNKNOWN.
    pub unknown: u64,
    /// Runs that ended with an infrastructure failure.
    pub infrastructure: u64,
    /// Runs that ended with an internal error in Rashomon.
    pub bugs: u64,
}

impl Counts {
    /// Counts one run with the given outcome.
    pub fn count(&mut self, ending: Ending) {
        *match ending {
            Ending::Valid => &mut self.valid,
            Ending::Violation => &mut self.violations,
            Ending::Unknown => &mut self.unknown,
            Ending::Infrastructure => &mut self.infrastructure,
            Ending::Bug => &mut self.bugs,
        } += 1;
    }

    /// Returns the total number of runs.
    pub fn runs(&self) -> u64 {
        self.valid + self.violations + self.unknown + self.infrastructure + self.bugs
    }
}

/// The results of one combination of store, workload and faults, over all seeds.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Row {
    /// The store, workload and faults that were tested.
    #[serde(flatten)]
    pub cell: Cell,
    /// Number of runs with each outcome.
    #[serde(flatten)]
    pub counts: Counts,
    /// Number of the valid runs that have a known issue.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub known: Option<NonZero<u64>>,
}

/// A run that represents a group of runs with the same problem.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Example {
    /// Name of the workload.
    pub workload: String,
    /// The fault kinds, as the user specified them.
    pub faults: String,
    /// The seed.
    pub seed: u64,
    /// One sentence that explains the outcome.
    pub why: String,
    /// Text diagram of the counterexample, if there is one.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub proof: String,
    /// The command that reproduces the run.
    pub command: String,
    /// The run's directory relative to the campaign directory, if it was kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run: Option<String>,
}

impl Example {
    pub(super) fn of(record: &Record) -> Self {
        Example {
            workload: record.cell.workload.clone(),
            faults: record.cell.faults.clone(),
            seed: record.seed,
            why: record.why.clone(),
            proof: record.proof.clone(),
            command: record.command.clone(),
            run: record.run.clone(),
        }
    }
}

/// A group of inconclusive runs with the same store and outcome.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct InconclusiveRuns {
    /// The store's name, with its planted bug if any.
    pub system: String,
    /// The outcome of these runs.
    pub ending: Ending,
    /// Number of runs in the group.
    pub runs: u64,
    /// An example: the run with the lowest seed.
    pub first: Example,
}

/// The combined result of a campaign.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Summary {
    /// Version of the file format.
    pub schema: u32,
    /// The worst outcome of any run. Never VALID if a planned combination of store, workload and
    /// faults has no runs.
    pub verdict: Ending,
    /// Whether the runs were live or simulated.
    pub manner: Mode,
    /// The first and the last seed.
    pub seeds: [u64; 2],
    /// Number of planned runs.
    pub planned: u64,
    /// Number of runs with each outcome.
    #[serde(flatten)]
    pub counts: Counts,
    /// The counts for each combination of store, workload and fault kinds.
    pub cells: Vec<Row>,
    /// Violations grouped by kind, most frequent first.
    pub kinds: Vec<Kind>,
    /// Inconclusive runs, grouped by outcome and store.
    pub doubts: Vec<InconclusiveRuns>,
    /// Shards that have not finished.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing: Vec<Shard>,
    /// Whether runs were left out because a violation had been found.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stopped_at_violation: bool,
    /// Kinds of violation that an earlier campaign found but this one did not.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub past: Vec<Past>,
    /// What identifies each of `kinds`, in the same order.
    #[serde(rename = "findings", skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "schema", schemars(skip))]
    pub identified: Vec<Identified>,
    /// What did not affect the verdict.
    #[serde(flatten)]
    #[cfg_attr(feature = "schema", schemars(skip))]
    pub leftovers: Leftovers,
    /// The untested runs, and the runs' warnings.
    #[serde(flatten)]
    #[cfg_attr(feature = "schema", schemars(skip))]
    pub tally: Tally,
}

impl Summary {
    /// Makes this the summary of a campaign that is still running, whose remaining runs are neither
    /// missing nor left out.
    pub fn forget_remaining_runs(&mut self) {
        self.missing.clear();
        self.planned = self.counts.runs();
    }

    /// Current version of the file format.
    const SCHEMA: u32 = 1;

    /// Summarises the runs that belong to `shard`.
    pub fn of(plan: &Plan, shard: Shard, records: &[Record]) -> Self {
        Self::from_records(plan, shard, &shard_records_by_slot(plan, shard, records))
    }

    /// Summarises a whole campaign from the records of all its shards.
    pub fn merged(loaded: &Loaded) -> Self {
        let plan = &loaded.plan;
        let runs = records_by_slot(plan, &loaded.records);
        // Once its violation is waived, a shard that stopped at it has the rest of its runs to do.
        let has_violation = runs.values().any(|record| record.ending == Ending::Violation);
        let is_complete = |shard: Shard| {
            let is_in =
                |shards: &[Shard]| shards.contains(&shard) || shards.contains(&Shard::WHOLE);
            is_in(&loaded.complete)
                || has_violation && is_in(&loaded.stopped_at_violation)
                || plan.slots(shard).all(|slot| runs.contains_key(&slot))
        };
        let mut summary = Self::from_records(plan, Shard::WHOLE, &runs);
        summary.missing = Shard::missing(plan.shards, is_complete);
        if let Some(finding) = Shard::finding(&summary.missing) {
            summary.verdict = summary.verdict.max(finding.kind.verdict().into());
        }
        summary
    }

    fn from_records(plan: &Plan, shard: Shard, runs: &BTreeMap<Slot, &Record>) -> Self {
        let planned: Vec<u64> = plan.runs_by_cell(shard).collect();
        let row =
            |part: &Part| Row { cell: part.cell.clone(), counts: Counts::default(), known: None };
        let mut cells: Vec<Row> = plan.parts.iter().map(row).collect();
        let mut counts = Counts::default();
        for (slot, record) in runs {
            counts.count(record.ending);
            cells[slot.part].counts.count(record.ending);
        }
        // If a planned combination has no runs, the verdict cannot be VALID, whatever the results
        // of the other combinations.
        let is_left_out =
            cells.iter().zip(&planned).any(|(row, planned)| *planned > 0 && row.counts.runs() == 0);
        let best_possible = if is_left_out { Ending::Unknown } else { Ending::Valid };
        // By chance, no fault takes effect in about one run in a hundred. Such a run does not make
        // the verdict UNKNOWN if other runs of the same combination were valid.
        let counted = |(slot, record): (&Slot, &&Record)| match record.untested {
            true if cells[slot.part].counts.valid > 0 => Ending::Valid,
            _ => record.ending,
        };
        let verdict = runs.iter().map(counted).fold(best_possible, Ending::max);
        let without_evidence =
            Vec::from_iter(runs.values().map(|record| Run { record, evidence: None, needs: None }));
        let summary = Summary {
            schema: Self::SCHEMA,
            verdict,
            manner: plan.manner,
            seeds: [plan.first, plan.last],
            planned: planned.iter().sum(),
            counts,
            kinds: Vec::new(),
            doubts: group_inconclusive_runs(runs),
            cells,
            missing: Vec::new(),
            stopped_at_violation: false,
            past: Vec::new(),
            identified: Vec::new(),
            leftovers: Leftovers::default(),
            tally: Tally::default(),
        };
        summary.with_evidence(&without_evidence, &KnownIssues::default(), &[])
    }

    /// Groups the violations by the evidence of the `runs`, and by the results of minimising some of
    /// them. Known issues count as valid runs.
    #[must_use]
    pub fn with_evidence(
        mut self,
        runs: &[Run<'_>],
        known: &KnownIssues,
        minimised: &[MinimisedRun],
    ) -> Self {
        (self.kinds, self.identified) =
            kinds::describe(runs, &self.cells, minimised).into_iter().unzip();
        for row in &mut self.cells {
            let own = runs.iter().filter(|run| run.record.cell == row.cell);
            row.known = NonZero::new(own.filter(|run| run.has_only_known_issues()).count() as u64);
        }
        // A hunt's reruns are not among its runs, but their violations count.
        if !self.kinds.is_empty() {
            self.verdict = Ending::Violation;
        }
        Summary { leftovers: Leftovers::of(runs, known), tally: Tally::of(runs), ..self }
    }

    /// Returns the number of planned runs that were not executed. That is 0 for a hunt, which has
    /// a time budget instead of a number of runs.
    pub fn left_out(&self) -> u64 {
        let is_hunt = self.cells.iter().any(|row| row.cell.is_hunt());
        if is_hunt { 0 } else { self.planned - self.counts.runs() }
    }

    /// Writes the summary next to the shard's records, which marks the shard as complete.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn complete(&self, directory: &Path, shard: Shard) -> Result<(), LogError> {
        write_shard_summary(directory, shard, self)
    }
}

/// Returns one record for each finished run of `plan`, in plan order.
pub fn runs_of<'a>(plan: &Plan, records: &'a [Record]) -> Vec<&'a Record> {
    records_by_slot(plan, records).into_values().collect()
}

/// Returns the record of each run of `shard` that has one, in the order of the plan.
pub(crate) fn runs_of_shard<'a>(
    plan: &Plan,
    shard: Shard,
    records: &'a [Record],
) -> Vec<&'a Record> {
    shard_records_by_slot(plan, shard, records).into_values().collect()
}

/// Returns the line of each run of `shard` that has one, in the order of the plan.
pub fn lines_of_shard<'a>(plan: &Plan, shard: Shard, lines: &'a [Line]) -> Vec<&'a Line> {
    shard_records_by_slot(plan, shard, lines).into_values().collect()
}

fn shard_records_by_slot<'a, T: Borrow<Record>>(
    plan: &Plan,
    shard: Shard,
    records: &'a [T],
) -> BTreeMap<Slot, &'a T> {
    let mut runs = records_by_slot(plan, records);
    runs.retain(|slot, _| plan.is_slot_in_shard(shard, *slot));
    runs
}

/// Selects one record per planned run. If a run has several records, prefers a violation, and then
/// the latest record with a verdict.
fn records_by_slot<'a, T: Borrow<Record>>(plan: &Plan, lines: &'a [T]) -> BTreeMap<Slot, &'a T> {
    let indices: BTreeMap<&Cell, usize> =
        plan.parts.iter().enumerate().map(|(index, part)| (&part.cell, index)).collect();
    let priority =
        |record: &Record| (record.ending == Ending::Violation, record.ending.is_verdict());
    let mut runs: BTreeMap<Slot, &T> = BTreeMap::new();
    for line in lines {
        let record: &Record = line.borrow();
        let Some(part) = indices.get(&record.cell) else { continue };
        let is_planned =
            (plan.first..=plan.last).contains(&record.seed) && record.round < plan.repeat;
        if is_planned {
            let slot = Slot { seed: record.seed, round: record.round, part: *part };
            let selected = runs.entry(slot).or_insert(line);
            if priority(record) >= priority((**selected).borrow()) {
                *selected = line;
            }
        }
    }
    runs
}

fn group_inconclusive_runs(runs: &BTreeMap<Slot, &Record>) -> Vec<InconclusiveRuns> {
    let mut groups: BTreeMap<(Ending, String), InconclusiveRuns> = BTreeMap::new();
    for record in runs.values() {
        let ending = record.ending;
        if matches!(ending, Ending::Valid | Ending::Violation) {
            continue;
        }
        let system = record.cell.system();
        let group = groups.entry((ending, system.clone())).or_insert_with(|| InconclusiveRuns {
            system,
            ending,
            runs: 0,
            first: Example::of(record),
        });
        group.runs += 1;
    }
    groups.into_values().collect()
}

#[cfg(test)]
mod tests {
    use super::super::plan::tests::plan;
    use super::*;
    use crate::triage::record::{Ending, Record};
    use rashomon_harness::internal::judge::signature::Signature;

    fn record(plan: &Plan, part: usize, seed: u64, ending: Ending) -> Record {
        let cause = if seed.is_multiple_of(2) { "stale-read" } else { "lost-update" };
        let kind = Signature { guarantee: "linearizable".into(), cause: cause.into() };
        let (cell, why) = (&plan.parts[part].cell, format!("seed {seed}"));
        Record {
            kind: (ending == Ending::Violation).then_some(kind),
            ..Record::new(cell, seed, ending, why, format!("rashomon sim --seed {seed}"))
        }
    }

    #[test]
    fn violations_are_grouped_by_kind_with_the_lowest_seed() {
        let plan = plan(&["raft", "paxos"], 100);
        let all = (1..=100).rev().flat_map(|seed| {
            let ending = if seed > 90 { Ending::Violation } else { Ending::Valid };
            [record(&plan, 0, seed, ending), record(&plan, 1, seed, Ending::Valid)]
        });
        let summary = Summary::of(&plan, Shard::WHOLE, &all.collect::<Vec<_>>());
        assert_eq!((summary.verdict, summary.counts.violations), (Ending::Violation, 10));
        let describe =
            |kind: &Kind| (kind.signature.cause.clone(), kind.violations, kind.first.seed);
        let kinds: Vec<_> = summary.kinds.iter().map(describe).collect();
        assert_eq!(kinds, [("lost-update".into(), 5, 91), ("stale-read".into(), 5, 92)]);
        assert_eq!(summary.kinds[0].runs, 100, "runs of the other store do not count");
    }

    #[test]
    fn violation_takes_priority_and_inconclusive_runs_are_not_valid() {
        let plan = plan(&["raft"], 3);
        let verdict = |endings: &[Ending]| {
            let record =
                |(index, ending): (usize, &Ending)| record(&plan, 0, index as u64 % 3 + 1, *ending);
            let records: Vec<Record> = endings.iter().enumerate().map(record).collect();
            Summary::of(&plan, Shard::WHOLE, &records).verdict
        };
        use Ending::{Bug, Infrastructure, Unknown, Valid, Violation};
        assert_eq!(verdict(&[]), Unknown);
        assert_eq!(verdict(&[Valid, Valid, Valid]), Valid);
        assert_eq!(verdict(&[Valid, Unknown, Valid]), Unknown);
        assert_eq!(verdict(&[Valid, Unknown, Infrastructure]), Infrastructure);
        assert_eq!(verdict(&[Violation, Bug, Infrastructure]), Violation);
        // A rerun replaces an infrastructure failure, but never a violation.
        assert_eq!(verdict(&[Infrastructure, Valid, Valid, Valid]), Valid);
        assert_eq!(verdict(&[Violation, Valid, Valid, Valid]), Violation);
        assert_eq!(verdict(&[Valid, Valid, Valid, Infrastructure]), Valid);
    }

    #[test]
    fn untested_run_is_ignored_if_a_run_with_the_same_settings_is_valid() {
        let plan = plan(&["raft"], 2);
        let untested = |seed| Record { untested: true, ..record(&plan, 0, seed, Ending::Unknown) };
        let verdict = |records: &[Record]| Summary::of(&plan, Shard::WHOLE, records).verdict;
        assert_eq!(verdict(&[untested(1), untested(2)]), Ending::Unknown);
        assert_eq!(verdict(&[untested(1), record(&plan, 0, 2, Ending::Valid)]), Ending::Valid);
    }

    #[test]
    fn shard_verdict_ignores_runs_assigned_to_other_shards() {
        let plan = Plan { shards: 2, ..plan(&["raft", "paxos"], 1) };
        let shard = Shard { index: 1, count: 2 };
        let own: Vec<Record> = plan
            .slots(shard)
            .map(|slot| record(&plan, slot.part, slot.seed, Ending::Valid))
            .collect();
        assert_eq!(own.len(), 1);
        assert_eq!(Summary::of(&plan, shard, &own).verdict, Ending::Valid);
        assert_eq!(Summary::of(&plan, Shard::WHOLE, &own).verdict, Ending::Unknown);
    }

    #[test]
    fn merged_shards_equal_an_unsharded_campaign() {
        let count = 4;
        let plan = Plan { shards: count, ..plan(&["raft", "paxos", "single"], 10) };
        let record = |slot: Slot| {
            let is_bad = (slot.seed + slot.part as u64).is_multiple_of(5);
            let ending = if is_bad { Ending::Violation } else { Ending::Valid };
            record(&plan, slot.part, slot.seed, ending)
        };
        let shards = (1..=count).map(|index| Shard { index, count });
        let complete: Vec<Shard> = shards.clone().collect();
        let records: Vec<Record> =
            shards.rev().flat_map(|shard| plan.slots(shard).map(record)).collect();
        let whole: Vec<Record> = plan.slots(Shard::WHOLE).map(record).collect();
        let merged = Summary::merged(&Loaded { records, complete, ..Loaded::empty(plan.clone()) });
        let json = |summary: &Summary| serde_json::to_value(summary).unwrap();
        assert_eq!(json(&merged), json(&Summary::of(&plan, Shard::WHOLE, &whole)));

        let lost = Shard { index: 3, count };
        let left = (1..=count).filter(|index| *index != 3).map(|index| Shard { index, count });
        let valid = |slot: Slot| Record { ending: Ending::Valid, kind: None, ..record(slot) };
        let records = left.clone().flat_map(|shard| plan.slots(shard).map(valid)).collect();
        let merged = Summary::merged(&Loaded {
            records,
            complete: left.collect(),
            ..Loaded::empty(plan.clone())
        });
        assert_eq!((merged.verdict, merged.missing), (Ending::Unknown, vec![lost]));
    }

    #[test]
    fn a_valid_run_of_another_store_does_not_make_up_for_an_untested_one() {
        let plan = plan(&["raft", "paxos"], 1);
        let untested = Record { untested: true, ..record(&plan, 0, 1, Ending::Unknown) };
        let records = [untested, record(&plan, 1, 1, Ending::Valid)];
        assert_eq!(Summary::of(&plan, Shard::WHOLE, &records).verdict, Ending::Unknown);
    }

    #[test]
    fn the_rate_of_a_violation_counts_only_runs_with_a_verdict() {
        let plan = plan(&["raft"], 2);
        for (ending, runs) in [
            (Ending::Valid, 2),
            (Ending::Unknown, 1),
            (Ending::Infrastructure, 1),
            (Ending::Bug, 1),
        ] {
            let records = [record(&plan, 0, 1, Ending::Violation), record(&plan, 0, 2, ending)];
            assert_eq!(
                Summary::of(&plan, Shard::WHOLE, &records).kinds[0].runs,
                runs,
                "{ending:?}"
            );
        }
    }
}
