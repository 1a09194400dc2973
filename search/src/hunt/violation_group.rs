//! The runs of a hunt that show one bug, and which later runs would probably show it again.

use std::collections::BTreeSet;

use rashomon_harness::internal::judge::fault_kinds;
use rashomon_harness::internal::judge::fault_kinds::Kinds;
use rashomon_nemesis::internal::language::fault::crash_point::CrashPoint;

use super::state::Entry;
use super::trial::{Setup, Trial};
use crate::triage::evidence::Evidence;
use crate::triage::groups::Group;
use crate::triage::identity::Identity;
use crate::triage::record::Ending;

/// Number of crash points with the same violation from which it is taken to need none in particular.
const DISTINCT_POINTS_MAX: usize = 4;

/// Maximum number of a finding's runs that are rerun without success.
const EXAMPLES_MAX: usize = 3;

/// The runs and reruns of one finding.
#[derive(Debug)]
pub(super) struct ViolationGroup<'a> {
    pub(super) identity: Identity,
    pub(super) entries: Vec<&'a Entry>,
    /// The run that is minimised, and whose command is printed.
    pub(super) example: &'a Entry,
    /// The run whose report is shown: one with the worst symptom, of that command if possible.
    pub(super) witness: &'a Entry,
}

impl<'a> ViolationGroup<'a> {
    /// Resolves `group`, whose indices refer to `all`.
    pub(super) fn of(group: &Group, all: &[&'a Entry]) -> Self {
        let entries = Vec::from_iter(group.runs.iter().map(|index| all[*index]));
        let worst = || {
            entries.iter().copied().filter(|it| it.severity() >= Some(group.identity.severity()))
        };
        let seeds = BTreeSet::from_iter(worst().map(|it| it.record.seed));
        // If one run does not reproduce the finding, another drill may.
        let has_tries_left =
            entries.iter().filter(|entry| entry.has_never_recurred()).count() < EXAMPLES_MAX;
        let has_drills = entries.iter().any(|entry| entry.note.trial.drill.is_some());
        let rank = |entry: &&Entry| {
            let is_drill = entry.note.trial.drill.is_some();
            let is_untried_drill = is_drill && entry.record.round == 0 && has_tries_left;
            let has_hope = match &entry.note.reproduction {
                Some(_) => !entry.has_never_recurred(),
                None => is_untried_drill,
            };
            let progress = (!entry.is_minimised(), entry.note.reproduction.is_none());
            (
                !seeds.contains(&entry.record.seed),
                has_drills && !has_hope,
                progress,
                entry.record.round,
            )
        };
        let example = entries.iter().copied().min_by_key(rank).expect("a group has runs");
        let rerun = example.note.reproduction.as_ref().and_then(|it| it.run.as_ref());
        let witness = worst().min_by_key(|it| {
            let run = it.record.run.as_ref();
            (run.is_none(), run != rerun, it.record.seed != example.record.seed, it.record.round)
        });
        let (witness, mut identity) = (witness.unwrap_or(example), group.identity.clone());
        witness.note.outcome.evidence.iter().for_each(|it| identity.quote_from(it));
        let simulated =
            witness.note.outcome.evidence.iter().filter(|evidence| evidence.simulation.is_some());
        for symptom in simulated.filter_map(Evidence::identifying_signature) {
            identity
                .describe_run(symptom, example.as_run().needs.filter(|_| example.is_minimised()));
        }
        ViolationGroup { identity, example, witness, entries }
    }

    /// Returns the runs, without the reruns.
    pub(super) fn first_runs(&self) -> impl Iterator<Item = &'a Entry> {
        self.entries.iter().copied().filter(|it| it.record.round == 0)
    }

    /// Returns what the runs have in common.
    pub(super) fn trigger(&self) -> Trigger {
        let points = self.first_runs().filter_map(Entry::suspected_crash_point).cloned().collect();
        Trigger {
            points,
            ..Trigger::of(self.entries.iter().copied(), self.identity.common_faults())
        }
    }
}

/// The conditions under which a run would probably repeat a violation.
#[derive(Debug)]
pub(super) struct Trigger {
    faults: Kinds,
    /// The workload, the settings, and whether the cluster has one node, as far as all runs agree.
    features: BTreeSet<String>,
    /// The crash points after which the violation has occurred.
    pub(super) points: BTreeSet<CrashPoint>,
    /// The seeds of the runs that had the violation.
    seeds: BTreeSet<u64>,
}

fn features(setup: &Setup) -> BTreeSet<String> {
    let size = if setup.nodes == 1 { "one node" } else { "several nodes" };
    let settings = setup.store.split([':', ',']).skip(1);
    settings.chain([size, setup.workload_name()]).map(str::to_owned).collect()
}

impl Trigger {
    /// Returns the conditions of `entries`, which all had these `faults`.
    pub(super) fn of<'a>(entries: impl Iterator<Item = &'a Entry>, faults: Kinds) -> Self {
        let entries = Vec::from_iter(entries);
        let all = entries.iter().map(|entry| features(&entry.note.trial.setup));
        Trigger {
            faults,
            features: all.reduce(|one, other| &one & &other).unwrap_or_default(),
            points: BTreeSet::new(),
            seeds: entries.iter().map(|entry| entry.record.seed).collect(),
        }
    }

    /// Returns the share of violations among the `runs` that meet these conditions. It counts at
    /// least one violation.
    pub(super) fn rate<'a>(&self, runs: impl Iterator<Item = &'a Entry>) -> f64 {
        let (failed, others): (Vec<&Entry>, _) =
            runs.partition(|it| self.seeds.contains(&it.record.seed));
        let has_passed =
            |it: &&Entry| it.record.ending == Ending::Valid && self.is_met_by(&it.note.trial);
        let (failed, passed) = (failed.len().max(1), others.into_iter().filter(has_passed).count());
        failed as f64 / (failed + passed) as f64
    }

    pub(super) fn is_met_by(&self, trial: &Trial) -> bool {
        let present = trial.timeline.fault_kinds();
        // A drill leaves out the steps that have failed, and goes on with the others.
        let leaves_out_steps = (1..DISTINCT_POINTS_MAX).contains(&self.points.len())
            && trial.timeline.targeted_crash_points().next().is_some();
        // Avoiding a cluster size alone would leave too little to search.
        (!self.faults.is_empty() || self.features.len() > 1)
            && self.faults.iter().all(|kind| fault_kinds::contains(&present, kind))
            && self.features.is_subset(&features(&trial.setup))
            && (self.faults.is_empty() || !leaves_out_steps)
    }
}
