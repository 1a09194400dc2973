//! Groups the violations of one store's runs into findings, by the strongest evidence that each
//! run has:
//!
//! 1. the error with which a node or command failed, with its top frame if the error is generic, or
//!    the name of an internal invariant or of the user's failed test or assertion;
//! 2. a log template that occurs in failing runs and in no valid run, unless a process exited;
//! 3. the violated guarantee, together with the kinds of fault that the violation needs.
//!
//! The findings of simulated runs are then joined if they are related; see `related`.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashSet};

use rashomon_checker::internal::common::sort;
use rashomon_checker::internal::verdict::finding::FindingKind;
use rashomon_checker::internal::verdict::guarantees::LINEARIZABLE;
use rashomon_harness::internal::judge::fault_kinds;
use rashomon_harness::internal::judge::fault_kinds::Kinds;
use rashomon_harness::internal::judge::violation::{Severity, Violation, is_part_of};
use rashomon_harness::internal::logs::errors;
use rashomon_harness::internal::logs::templates;
use rashomon_harness::internal::logs::templates::Hash;

use super::evidence::Evidence;
use super::identity::{Basis, Identity};
use super::record::{Cell, Ending, Record};
use super::{checks, node_logs, related};

/// Number of valid runs without which the absence of a log line means nothing.
const BASELINE_RUNS_MIN: usize = 3;
/// Maximum probability that a line which has nothing to do with an anomaly would occur only in
/// failing runs.
const CHANCE_MAX: f64 = 0.05;

/// A run to be grouped. A rerun has the cell and the seed of the run that it repeats.
#[derive(Clone, Copy, Debug)]
pub struct Run<'a> {
    /// The result of the run.
    pub record: &'a Record,
    /// The run's evidence. Runs without it are grouped by their signature.
    pub evidence: Option<&'a Evidence>,
    /// The kinds of fault that minimising showed the violation to need.
    pub needs: Option<&'a BTreeSet<String>>,
}

impl Run<'_> {
    /// Returns whether this run is valid only because its violations are known issues.
    pub(crate) fn has_only_known_issues(&self) -> bool {
        self.record.ending == Ending::Valid
            && !self.record.is_rerun()
            && self.evidence.is_some_and(Evidence::has_known_issue)
    }
}

/// The runs that show one bug.
#[derive(Clone, Debug)]
pub struct Group {
    /// What the runs have in common.
    pub identity: Identity,
    /// The indices of the runs, in order.
    pub runs: Vec<usize>,
    /// The indices of the runs that show the worst symptom, in order.
    pub worst_runs: Vec<usize>,
}

/// A run with a violation that counts.
pub(super) struct Failure<'a> {
    pub(super) index: usize,
    /// The index of the first run with the same cell and seed, which this one repeats.
    pub(super) origin: usize,
    pub(super) cell: &'a Cell,
    pub(super) evidence: Cow<'a, Evidence>,
    pub(super) needs: Option<&'a Kinds>,
}

impl Failure<'_> {
    pub(super) fn worst(&self) -> &Violation {
        self.evidence.counted().next().expect("a failure has a violation")
    }

    /// Returns the guarantees of the worst violation, and of those that are equally severe.
    pub(super) fn guarantees(&self) -> BTreeSet<String> {
        let is_worst = |it: &&Violation| it.severity == self.worst().severity;
        self.evidence.counted().filter(is_worst).map(Violation::guarantee).collect()
    }

    pub(super) fn faults(&self) -> &Kinds {
        self.needs.unwrap_or(&self.worst().faults)
    }
}

/// Groups the violations in `runs`. The most severe finding comes first.
pub fn group(runs: &[Run<'_>]) -> Vec<Group> {
    let mut origins = BTreeMap::new();
    let failures = runs.iter().enumerate().filter_map(|(index, run)| {
        let without = || Cow::Owned(Evidence::of_record(run.record, Kinds::new()));
        let evidence = run.evidence.map_or_else(without, Cow::Borrowed);
        let counts = run.record.ending == Ending::Violation && evidence.counted().next().is_some();
        let origin = *origins.entry((&run.record.cell, run.record.seed)).or_insert(index);
        counts.then_some(Failure {
            index,
            origin,
            cell: &run.record.cell,
            evidence,
            needs: run.needs,
        })
    });
    let failures = separate_anomalies_from_crashes(failures.flat_map(checks::separate).collect());
    let (mut keyed, mut rest) = (BTreeMap::<Basis, Vec<&Failure<'_>>>::new(), Vec::new());
    for failure in &failures {
        let mut bases =
            Vec::from_iter(failure.evidence.counted().filter_map(Violation::key).map(Basis::Key));
        if runs[failure.index].evidence.is_none() {
            bases = vec![Basis::Signature(failure.worst().signature.clone())];
        } else if bases.is_empty() {
            rest.push(failure);
        }
        bases.into_iter().for_each(|basis| keyed.entry(basis).or_default().push(failure));
    }
    join_crashes_without_frames(&mut keyed);
    join_outages_with_known_errors(&mut keyed, &mut rest);
    let baseline = Baseline::of(runs);
    let mut clusters = Vec::new();
    // Only the last lines of a process say why it exited, and those have been tried as its key.
    let exits = Vec::from_iter(rest.extract_if(.., |failure| failure.worst().exit.is_some()));
    while let Some((line, members)) = baseline.best_template(&rest) {
        rest.retain(|it| !members.iter().any(|member| member.index == it.index));
        clusters.push(Cluster::of(Basis::Line(line), &members));
    }
    rest.extend(exits);
    // A run that needs fewer faults comes first, so that runs with more faults can join it.
    rest.sort_by_cached_key(|it| {
        let settings = it.evidence.settings().len();
        (
            it.faults().len(),
            it.needs.is_none(),
            it.faults().contains(fault_kinds::POWER_LOSS),
            settings,
            Reverse(it.worst().severity),
        )
    });
    for failure in rest {
        let closeness =
            |(at, it): (usize, &Cluster<'_>)| Some((it.closeness(failure)?, Reverse(at)));
        match clusters.iter().enumerate().filter_map(closeness).max() {
            Some((_, Reverse(at))) => clusters[at].add(failure),
            None => clusters.push(Cluster::of(Basis::Guarantee, &[failure])),
        }
    }
    let clusters = clusters.into_iter().map(|it| (it.basis, it.members));
    let group = |(basis, mut members): (Basis, Vec<&Failure<'_>>)| {
        // Several commands of one run can fail with one error, and each is a member.
        let position = |member: &Failure<'_>| (member.index, std::ptr::from_ref(member).addr());
        sort::by(&mut members, |member| position(member));
        members.dedup_by_key(|member| position(member));
        let runs = Vec::from_iter(BTreeSet::from_iter(members.iter().map(|member| member.index)));
        let identity = Identity::of(basis, &members);
        let is_worst = |it: &Violation| it.signature == identity.worst().signature;
        let worst = members.iter().filter(|it| it.evidence.counted().any(is_worst));
        let worst_runs = Vec::from_iter(BTreeSet::from_iter(worst.map(|member| member.index)));
        Group { identity, runs, worst_runs }
    };
    let mut findings = Vec::from_iter(keyed.into_iter().chain(clusters));
    if failures.iter().any(|failure| failure.evidence.simulation.is_some()) {
        findings = related::join(findings);
    }
    let mut groups: Vec<Group> = findings.into_iter().map(group).collect();
    sort::by(&mut groups, |group| (Reverse(group.identity.severity()), group.runs[0]));
    groups
}

/// Splits each failure with a crash and an anomaly in two, if the anomaly also occurs without a
/// crash. Otherwise a frequent crash would take the name of any other bug that it coincides with.
fn separate_anomalies_from_crashes(failures: Vec<Failure<'_>>) -> Vec<Failure<'_>> {
    let has_crash = |it: &Failure<'_>| it.evidence.counted().any(|it| !it.log_lines().is_empty());
    let is_anomaly = |it: &Violation| it.severity > Severity::Crash;
    let alone = failures.iter().filter(|it| !has_crash(it)).flat_map(Failure::guarantees);
    let alone = BTreeSet::from_iter(alone);
    let mut separate = Vec::new();
    for it in failures {
        if !has_crash(&it) || !is_anomaly(it.worst()) || it.guarantees().is_disjoint(&alone) {
            separate.push(it);
            continue;
        }
        separate.extend([true, false].map(|has_anomalies| {
            let mut evidence = Evidence::clone(&it.evidence);
            evidence.violations.retain(|it| is_anomaly(it) == has_anomalies);
            Failure { evidence: Cow::Owned(evidence), ..it }
        }));
    }
    separate
}

/// Moves each crash that has no frames to the largest group with the same message.
fn join_crashes_without_frames(keyed: &mut BTreeMap<Basis, Vec<&Failure<'_>>>) {
    for part in Vec::from_iter(keyed.keys().cloned()) {
        let extends = |whole: &Basis| match (&part, whole) {
            (Basis::Key(part), Basis::Key(whole)) => part != whole && is_part_of(part, whole),
            _ => false,
        };
        let wholes = keyed.iter().filter(|(whole, _)| extends(whole));
        if let Some(whole) = wholes.max_by_key(|(_, runs)| runs.len()).map(|it| it.0.clone()) {
            let runs = keyed.remove(&part).unwrap_or_default();
            keyed.entry(whole).or_default().extend(runs);
        }
    }
}

/// Moves each failure to recover from `rest` to the group whose error a node has logged in that run.
fn join_outages_with_known_errors<'f, 'e>(
    keyed: &mut BTreeMap<Basis, Vec<&'f Failure<'e>>>,
    rest: &mut Vec<&'f Failure<'e>>,
) {
    rest.retain(|failure| {
        if keyed.is_empty() || failure.worst().severity != Severity::Outage {
            return true;
        }
        let lines = failure.evidence.lines.iter().filter(|(_, line)| node_logs::is_warning(line));
        let mut bases = lines.filter_map(|(_, line)| errors::core(line)).map(Basis::Key);
        let Some(basis) = bases.find(|basis| keyed.contains_key(basis)) else { return true };
        keyed.entry(basis).or_default().push(*failure);
        false
    });
}

/// What the valid runs logged, and under which conditions.
struct Baseline<'a> {
    runs: usize,
    templates: HashSet<Hash>,
    conditions: BTreeSet<&'a str>,
}

/// Returns the store, its settings, the workload and the faults of a run. Of a number that was chosen
/// at random, only the name of its setting counts.
fn conditions(evidence: &Evidence) -> BTreeSet<&str> {
    let settings =
        evidence.store.split([':', ',']).map(|setting| match evidence.varied.contains(setting) {
            true => setting
                .split_once('=')
                .filter(|(_, it)| it.starts_with(|c: char| c.is_ascii_digit()))
                .map_or(setting, |it| it.0),
            false => setting,
        });
    let workload = evidence.workload.split(':').take(1);
    evidence.faults.iter().map(String::as_str).chain(settings).chain(workload).collect()
}

impl<'a> Baseline<'a> {
    fn of(runs: &[Run<'a>]) -> Self {
        let valid =
            runs.iter().filter_map(|run| run.evidence.filter(|it| it.is_baseline(run.record)));
        Baseline {
            runs: valid.clone().count(),
            templates: valid.clone().flat_map(|it| it.templates.iter().copied()).collect(),
            conditions: valid.flat_map(conditions).collect(),
        }
    }

    /// Returns the log line that identifies the most `failures`, and these failures.
    fn best_template<'f, 'e>(
        &self,
        failures: &[&'f Failure<'e>],
    ) -> Option<(String, Vec<&'f Failure<'e>>)> {
        let mut seen = HashSet::new();
        let lines = failures.iter().flat_map(|it| &it.evidence.lines);
        let unusual = lines.filter(|(hash, _)| !self.templates.contains(hash) && seen.insert(hash));
        let candidates =
            unusual.filter(|_| self.runs >= BASELINE_RUNS_MIN).filter_map(|(hash, line)| {
                let (with, without): (Vec<_>, Vec<_>) =
                    failures.iter().copied().partition(|it| it.evidence.templates.contains(hash));
                self.identifies(line, &with, &without).then_some((line, with))
            });
        // Of equally good lines, the one that was logged first is closest to the cause.
        let best = candidates
            .min_by_key(|(line, with)| (Reverse(with.len()), !node_logs::is_warning(line)));
        best.map(|(line, with)| (line.clone(), with))
    }

    /// Returns whether `line` is evidence of a bug, and not of chance or of the test's conditions.
    /// `with` are the failures that logged it, and `without` the others.
    fn identifies(&self, line: &str, with: &[&Failure<'_>], without: &[&Failure<'_>]) -> bool {
        let origins = BTreeSet::from_iter(with.iter().map(|it| it.origin));
        let is_repeated = origins.len() > 1 || with.len() > 1 && node_logs::is_warning(line);
        let is_refuted_by = |rerun: &&Failure<'_>| {
            with.iter().any(|it| {
                it.origin == rerun.origin && !it.guarantees().is_disjoint(&rerun.guarantees())
            })
        };
        let common =
            with.iter().map(|it| conditions(&it.evidence)).reduce(|one, other| &one & &other);
        // Anomalies have their guarantees to tell them apart, so a line must not join them by chance.
        let all = BTreeSet::from_iter(with.iter().chain(without).map(|it| it.origin)).len();
        let share = |drawn: usize| (all - drawn) as f64 / (all + self.runs - drawn) as f64;
        let is_chance = origins.len() > 1
            && with.iter().any(|it| it.worst().kind == FindingKind::Guarantee)
            && (0..origins.len()).map(share).product::<f64>() > CHANCE_MAX;
        is_repeated
            && !is_chance
            && common.is_some_and(|it| it.is_subset(&self.conditions))
            && !without.iter().any(is_refuted_by)
    }
}

/// A finding that runs can join by their guarantee and faults.
struct Cluster<'a> {
    basis: Basis,
    members: Vec<&'a Failure<'a>>,
    origins: BTreeSet<usize>,
    guarantees: BTreeSet<String>,
    /// The sets of faults with which the violation has occurred.
    sufficient: BTreeSet<&'a Kinds>,
    /// Those of them that contain no earlier one. They are few even among millions of runs.
    smallest: Vec<&'a Kinds>,
    /// The violated guarantees, the faults and the settings that all runs have.
    common_guarantees: BTreeSet<String>,
    faults: Kinds,
    settings: Kinds,
    /// The settings that were not chosen at random in some run, or that minimising could not remove.
    fixed_settings: Kinds,
    /// Whether minimising has shown which faults are needed.
    is_minimised: bool,
}

impl<'a> Cluster<'a> {
    fn of(basis: Basis, members: &[&'a Failure<'a>]) -> Self {
        let mut cluster = Cluster {
            basis,
            members: Vec::new(),
            origins: BTreeSet::new(),
            guarantees: BTreeSet::new(),
            sufficient: BTreeSet::new(),
            smallest: Vec::new(),
            common_guarantees: members[0].guarantees(),
            faults: members[0].faults().clone(),
            settings: members[0].evidence.settings(),
            fixed_settings: Kinds::new(),
            is_minimised: false,
        };
        members.iter().for_each(|member| cluster.add(member));
        cluster
    }

    fn add(&mut self, failure: &'a Failure<'a>) {
        self.members.push(failure);
        self.origins.insert(failure.origin);
        self.guarantees.extend(failure.guarantees());
        self.common_guarantees = &self.common_guarantees & &failure.guarantees();
        self.sufficient.insert(failure.faults());
        if !self.smallest.iter().any(|kinds| kinds.is_subset(failure.faults())) {
            self.smallest.push(failure.faults());
        }
        self.faults.retain(|kind| fault_kinds::contains(failure.faults(), kind));
        self.settings = &self.settings & &failure.evidence.settings();
        self.fixed_settings.extend(failure.evidence.fixed_settings());
        self.is_minimised |= failure.needs.is_some();
    }

    /// Returns `None` unless `failure` belongs to this finding. A greater value is a closer fit.
    fn closeness(&self, failure: &Failure<'_>) -> Option<u8> {
        let (worst, faults) = (failure.worst(), failure.faults());
        // A finding with a log line accepts a run without that line only while one run and its
        // reruns are all the evidence. Failures to recover are too alike for even that.
        if self.basis != Basis::Guarantee
            && (self.origins_with_line() > 1 || worst.severity <= Severity::Crash)
        {
            return None;
        }
        if self.guarantees.is_disjoint(&failure.guarantees()) {
            return self.has_same_cause(failure).then_some(0);
        }
        if self.origins.contains(&failure.origin) && !(self.is_minimised && failure.needs.is_some())
        {
            return Some(3);
        }
        // A missing symptom may be chance, and a random setting may be irrelevant. Both together
        // suggest another bug.
        if !self.common_guarantees.is_subset(&failure.guarantees())
            && !self.settings.is_subset(&failure.evidence.settings())
        {
            return None;
        }
        // If minimising kept a power loss, a kill is not enough.
        let has = |kind: &String| match failure.needs {
            Some(needs) => needs.contains(kind),
            None => fault_kinds::contains(faults, kind),
        };
        let is_settled = self.is_minimised || self.sufficient.contains(&Kinds::new());
        if is_settled
            && !faults.is_empty()
            && !(&self.settings & &self.fixed_settings).is_subset(&failure.evidence.settings())
        {
            return None;
        }
        if self.smallest.iter().any(|kinds| kinds.iter().all(has)) {
            // A frequent bug must not hide one of an admin action. That has other symptoms, and a rerun
            // without the action joins the two if they are the same.
            let is_new = |action: &String| {
                faults.contains(action) && self.smallest.iter().all(|kinds| !kinds.contains(action))
            };
            let has_new_action = failure.evidence.drilled.iter().any(is_new);
            let has_same_symptoms =
                || self.members.iter().any(|member| member.guarantees() == failure.guarantees());
            return if has_new_action { has_same_symptoms().then_some(1) } else { Some(2) };
        }
        // Until minimising shows what is needed, one fault in common is enough.
        (!is_settled && failure.needs.is_none() && self.faults.iter().any(has)).then_some(1)
    }

    fn origins_with_line(&self) -> usize {
        let Basis::Line(line) = &self.basis else { return 0 };
        let hash = templates::hash(line);
        let with = self.members.iter().filter(|it| it.evidence.templates.contains(&hash));
        BTreeSet::from_iter(with.map(|it| it.origin)).len()
    }

    /// Returns whether `failure`, which violates another guarantee, is a further symptom of this
    /// finding: it concerns stored data, and occurs with exactly the same faults.
    fn has_same_cause(&self, failure: &Failure<'_>) -> bool {
        let (own, other) = (self.members[0].worst(), failure.worst());
        // Without faults there is nothing to link two violations, unless one implies the other or
        // they are from the same run.
        let is_implied = || {
            let [worse, lesser] =
                if own.severity > other.severity { [own, other] } else { [other, own] };
            let is_rerun = self.origins.contains(&failure.origin);
            worse.severity == Severity::DataLoss
                && (lesser.signature.guarantee == LINEARIZABLE
                    && (is_rerun || lesser.symptom() != "stale-read")
                    || ["convergence", "replicas-differ"].contains(&&*lesser.symptom()))
        };
        own.is_about_stored_data()
            && other.is_about_stored_data()
            && self.sufficient.contains(failure.faults())
            && (!failure.faults().is_empty() || is_implied())
    }
}
