//! The runs of a hunt that show one bug, and which later runs would probably show it again.

use std::collections::BTreeSet;

use rashomon_nemesis::CrashPoint;

use super::state::Entry;
use super::trial::Trial;
use crate::triage::{Group, Identity};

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
    pub(super) fn of(group: Group, all: &[&'a Entry]) -> Self {
        let entries = Vec::from_iter(group.runs.iter().map(|index| all[*index]));
        let worst = || {
            entries.iter().copied().filter(|it| it.severity() >= Some(group.identity.severity()))
        };
        let seeds = BTreeSet::from_iter(worst().map(|it| it.record.seed));
        let rank = |it: &&Entry| {
            let progress = (!it.is_minimised(), it.note.reproduction.is_none());
            (!seeds.contains(&it.record.seed), progress, it.record.round)
        };
        let example = entries.iter().copied().min_by_key(rank).expect("a group has runs");
        let rerun = example.note.reproduction.as_ref().and_then(|it| it.run.as_ref());
        let witness = worst().min_by_key(|it| {
            let run = it.record.run.as_ref();
            (run.is_none(), run != rerun, it.record.seed != example.record.seed, it.record.round)
        });
        let (witness, mut identity) = (witness.unwrap_or(example), group.identity);
        witness.note.outcome.evidence.iter().for_each(|it| identity.quote_from(it));
        ViolationGroup { identity, example, witness, entries }
    }

    /// Returns the runs, without the reruns.
    pub(super) fn first_runs(&self) -> impl Iterator<Item = &'a Entry> {
        self.entries.iter().copied().filter(|it| it.record.round == 0)
    }

    /// Returns the last crash point at which a fault was injected, among those that remain after
    /// minimisation. It steers the search, but may have nothing to do with the bug.
    pub(super) fn suspected_crash_point(&self) -> Option<&'a CrashPoint> {
        let timeline = self.example.timeline();
        let is_kept = |hit: &&CrashPoint| timeline.targeted_crash_points().any(|kept| kept == *hit);
        self.example.fired_crash_points().filter(is_kept).last()
    }

    /// Returns the number of runs in this group if `trial` would inject crash point faults under
    /// the same conditions as they did, and 0 otherwise. The higher the number, the more `trial` is
    /// avoided, because it would probably find the same bug at another crash point.
    pub(super) fn count_runs_similar_to(&self, trial: &Trial) -> usize {
        let (own, timeline) = (self.example.timeline(), &trial.timeline);
        let is_like = self.suspected_crash_point().is_some()
            && timeline.targeted_crash_points().next().is_some()
            && (self.example.note.trial.setup.nodes == 1) == (trial.setup.nodes == 1)
            && own.crashes_during_first_start() == timeline.crashes_during_first_start()
            && (!own.has_power_loss() || timeline.has_power_loss())
            && own.background_actions().is_subset(&timeline.background_actions());
        if is_like { self.first_runs().count() } else { 0 }
    }

    /// Returns whether `trial` would probably reproduce this group's violation. Always `false` for
    /// a violation at a crash point, which is avoided by excluding that point instead.
    pub(super) fn is_likely_reproduced_by(&self, trial: &Trial) -> bool {
        if self.suspected_crash_point().is_some() {
            return false;
        }
        let (needed, present) =
            (self.example.timeline().action_kinds(), trial.timeline.action_kinds());
        let setups = self.first_runs().map(|entry| &entry.note.trial.setup);
        let workloads: BTreeSet<&String> =
            setups.filter(|it| it.store == trial.setup.store).map(|it| &it.workload).collect();
        // If the same faults caused the violation under several workloads, assume that they do so
        // under every workload.
        let is_general = workloads.len() > 1 && !needed.is_empty();
        let is_repeat = |entry: &Entry| {
            let setup = &entry.note.trial.setup;
            has_settings_of(&trial.setup.store, &setup.store)
                && setup.workload == trial.setup.workload
                && entry.timeline().action_kinds().is_subset(&present)
        };
        is_general && needed.is_subset(&present) || self.first_runs().any(is_repeat)
    }
}

/// Returns whether `store` includes every setting of `other`. Both are store names with settings,
/// such as `eventual:r=2,w=2`.
fn has_settings_of(store: &str, other: &str) -> bool {
    other.split([':', ',']).all(|setting| store.split([':', ',']).any(|it| it == setting))
}
