//! The state of a hunt: its log entries, with the violations grouped into distinct findings.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_nemesis::{CrashPoint, SeenPoint};
use serde::{Deserialize, Serialize};

use super::minimise::Minimised;
use super::outcome::Outcome;
use super::point_coverage::CrashPointCoverage;
use super::search_space::Choices;
use super::trial::{Timeline, Trial};
use crate::campaign::{Ending, Record, Signature};

/// One line of a hunt's log, which describes one run. After a run's violation has been minimised,
/// an updated line for that run is appended.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Entry {
    /// The fields that every campaign records.
    #[serde(flatten)]
    pub record: Record,
    /// The hunt-specific fields.
    #[serde(rename = "hunt")]
    pub note: Note,
}

/// The data that a hunt records about a run in addition to its [`Record`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Note {
    /// The run's setup and faults.
    pub trial: Trial,
    /// The run's documented anomalies, and the fault steps that took effect.
    pub outcome: Outcome,
    /// The crash points that the run reached, omitting those that added no new information.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub points: Vec<SeenPoint>,
    /// The settings, workloads and faults that the store supports. Present only on the first line
    /// of the log, or when they change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub choices: Option<Choices>,
    /// The hunt's elapsed time when the run ended, in seconds.
    #[serde(default)]
    pub ended_after: f64,
    /// The result of minimising the run's violation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reproduction: Option<Reproduction>,
}

/// A minimised schedule that reproduces a violation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Reproduction {
    /// The schedule and its reproduction rate.
    pub minimised: Minimised,
    /// The command that runs the schedule.
    pub command: String,
    /// The directory of a run of `command` that reproduced the violation, if any did.
    pub run: Option<String>,
    /// Other violations that were seen while minimising, each with the directory of its run.
    pub others: Vec<(Signature, String)>,
}

impl Reproduction {
    /// Creates a reproduction that refers to no run directories.
    pub fn new(minimised: Minimised, command: String) -> Self {
        Reproduction { minimised, command, run: None, others: Vec::new() }
    }
}

impl Entry {
    /// Returns the entry with the result of minimising its violation.
    #[must_use]
    pub fn with_reproduction(mut self, reproduction: Reproduction) -> Self {
        self.note.points.clear();
        self.note.reproduction = Some(reproduction);
        self
    }

    /// Returns the crash points at which the run injected faults, in order.
    pub(super) fn fired_crash_points(&self) -> impl Iterator<Item = &CrashPoint> {
        let steps = self.note.outcome.effective_steps(&self.note.trial.timeline);
        steps.filter_map(|step| Some(&step.aim.as_ref()?.point))
    }

    /// Returns the shortest fault schedule known to reproduce the run's violation.
    pub(super) fn timeline(&self) -> Timeline {
        let Note { trial, outcome, reproduction, .. } = &self.note;
        let minimised = reproduction.as_ref().map(|it| it.minimised.timeline.clone());
        minimised.unwrap_or_else(|| outcome.trimmed(&trial.timeline))
    }

    /// Returns the last crash point at which a fault was injected, among those that remain after
    /// minimisation.
    fn crash_point(&self) -> Option<&CrashPoint> {
        let timeline = self.timeline();
        self.fired_crash_points()
            .filter(|hit| timeline.targeted_crash_points().any(|kept| kept == *hit))
            .last()
    }
}

/// A group of runs whose violations are assumed to be the same bug.
#[derive(Debug)]
pub(super) struct ViolationGroup<'a> {
    pub(super) signature: &'a Signature,
    /// The log entries of the runs. The first is the example shown in reports.
    pub(super) entries: Vec<&'a Entry>,
}

impl ViolationGroup<'_> {
    pub(super) fn crash_point(&self) -> Option<&CrashPoint> {
        self.entries[0].crash_point()
    }

    /// Returns whether `entry`, which has the same kind of violation, belongs to this group.
    fn includes(&self, entry: &Entry) -> bool {
        match self.crash_point() {
            Some(point) if entry.note.reproduction.is_some() => entry.crash_point() == Some(point),
            Some(point) => entry.fired_crash_points().any(|hit| hit == point),
            None => entry.crash_point().is_none() && !self.may_be_different_bug(entry),
        }
    }

    /// Returns whether the violation in `entry` may have a different cause than this group's. This
    /// is assumed if the group's violation occurs without faults, while the run in `entry` had
    /// faults and lacked the store settings of the group's runs.
    fn may_be_different_bug(&self, entry: &Entry) -> bool {
        let store = &entry.note.trial.setup.store;
        !self.entries[0].timeline().has_faults()
            && entry.timeline().has_faults()
            && self
                .entries
                .iter()
                .all(|known| !has_settings_of(store, &known.note.trial.setup.store))
    }

    /// Returns the number of runs in this group if `trial` would inject crash point faults under
    /// the same conditions as they did, and 0 otherwise. The higher the number, the more `trial` is
    /// avoided, because it would probably find the same bug at another crash point.
    pub(super) fn count_runs_similar_to(&self, trial: &Trial) -> usize {
        let first = self.entries[0];
        let (own, timeline) = (first.timeline(), &trial.timeline);
        let is_like = self.crash_point().is_some()
            && timeline.targeted_crash_points().next().is_some()
            && (first.note.trial.setup.nodes == 1) == (trial.setup.nodes == 1)
            && own.crashes_during_first_start() == timeline.crashes_during_first_start()
            && (!own.has_power_loss() || timeline.has_power_loss())
            && own.background_actions().is_subset(&timeline.background_actions());
        if is_like { self.entries.len() } else { 0 }
    }

    /// Returns whether `trial` would probably reproduce this group's violation. Always `false` for
    /// a violation at a crash point, which is avoided by excluding that point instead.
    pub(super) fn is_likely_reproduced_by(&self, trial: &Trial) -> bool {
        if self.crash_point().is_some() {
            return false;
        }
        let (needed, present) =
            (self.entries[0].timeline().action_kinds(), trial.timeline.action_kinds());
        let setups = self.entries.iter().map(|entry| &entry.note.trial.setup);
        let workloads: BTreeSet<&String> =
            setups.filter(|it| it.store == trial.setup.store).map(|it| &it.workload).collect();
        // If the same faults caused the violation under several workloads, assume that they do so
        // under every workload.
        let is_general = workloads.len() > 1 && !needed.is_empty();
        let is_repeat = |entry: &&Entry| {
            let setup = &entry.note.trial.setup;
            has_settings_of(&trial.setup.store, &setup.store)
                && setup.workload == trial.setup.workload
                && entry.timeline().action_kinds().is_subset(&present)
        };
        is_general && needed.is_subset(&present) || self.entries.iter().any(is_repeat)
    }
}

/// Returns whether `store` includes every setting of `other`. Both are store names with settings,
/// such as `eventual:r=2,w=2`.
fn has_settings_of(store: &str, other: &str) -> bool {
    other.split([':', ',']).all(|setting| store.split([':', ',']).any(|it| it == setting))
}

/// The state of a hunt.
#[derive(Clone, Debug, Default)]
pub struct Hunt {
    /// Log entries by run seed. Their lists of reached crash points are removed and merged into
    /// `points`.
    entries: BTreeMap<u64, Entry>,
    points: CrashPointCoverage,
    choices: Option<Choices>,
}

impl Hunt {
    /// Builds the log entry for a run that reached the crash points `seen`. `choices` lists the
    /// settings, workloads and faults that the store supports.
    pub fn entry(
        &self,
        record: Record,
        (trial, outcome): (Trial, Outcome),
        mut seen: Vec<SeenPoint>,
        choices: &Choices,
    ) -> Entry {
        self.points.retain_points_that_change_coverage(&trial, &mut seen);
        let choices = (self.choices.as_ref() != Some(choices)).then(|| choices.clone());
        Entry {
            record,
            note: Note {
                trial,
                outcome,
                points: seen,
                choices,
                ended_after: 0.0,
                reproduction: None,
            },
        }
    }

    /// Adds a log entry. If the same run already has an entry, keeps the one with a violation, or
    /// else the latest one with a verdict.
    pub fn add(&mut self, mut entry: Entry) {
        self.choices = entry.note.choices.take().or(self.choices.take());
        let seen = std::mem::take(&mut entry.note.points);
        let known = self.entries.get(&entry.record.seed);
        let is_counted = known.is_some_and(|it| it.record.ending.is_verdict());
        if entry.record.ending.is_verdict() && !is_counted {
            self.points.record_run(&entry.note.trial, &seen, entry.fired_crash_points());
        }
        let priority = |Entry { record, note }: &Entry| {
            let is_violation = record.ending == Ending::Violation;
            (is_violation, note.reproduction.is_some(), record.ending.is_verdict())
        };
        if known.is_none_or(|known| priority(&entry) >= priority(known)) {
            self.entries.insert(entry.record.seed, entry);
        }
    }

    /// Returns the entry of each run.
    pub fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.entries.values()
    }

    /// Returns one example run for each finding that has not been minimised. The flag is `true` if
    /// no earlier finding has the same kind of violation. Flagged runs are listed first.
    pub fn unminimised(&self) -> Vec<(&Entry, bool)> {
        let mut symptoms = BTreeSet::new();
        let groups = self.violation_groups().into_iter();
        let mut pending: Vec<_> =
            groups.map(|it| (it.entries[0], symptoms.insert(it.signature))).collect();
        pending.retain(|(entry, _)| entry.note.reproduction.is_none());
        pending.sort_by_key(|(_, is_new)| !is_new);
        pending
    }

    /// Returns the hunt's elapsed time, in seconds.
    pub fn age(&self) -> f64 {
        self.entries().map(|entry| entry.note.ended_after).fold(0.0, f64::max)
    }

    /// Returns the number of distinct findings.
    pub fn findings(&self) -> usize {
        self.violation_groups().len()
    }

    pub(super) fn crash_point_coverage(&self) -> &CrashPointCoverage {
        &self.points
    }

    pub(super) fn choices(&self) -> Option<&Choices> {
        self.choices.as_ref()
    }

    /// Groups the violations by kind and crash point, with minimised ones first.
    pub(super) fn violation_groups(&self) -> Vec<ViolationGroup<'_>> {
        let mut violations: Vec<(&Signature, &Entry)> =
            self.entries().filter_map(|it| Some((it.record.kind.as_ref()?, it))).collect();
        violations.sort_by_key(|(_, entry)| entry.note.reproduction.is_none());
        let mut groups: Vec<ViolationGroup<'_>> = Vec::new();
        for (signature, entry) in violations {
            match groups.iter_mut().find(|it| it.signature == signature && it.includes(entry)) {
                Some(group) => group.entries.push(entry),
                None => groups.push(ViolationGroup { signature, entries: vec![entry] }),
            }
        }
        groups
    }

    /// Returns whether `trial` would probably repeat a documented violation that was already seen.
    pub(super) fn repeats_documented_violation(&self, trial: &Trial) -> bool {
        let excused = self.entries().filter(|entry| entry.note.outcome.is_excused);
        excused.map(|entry| &entry.note.trial).any(|Trial { setup, timeline, .. }| {
            let is_same = setup.workload == trial.setup.workload
                && timeline.action_kinds().is_subset(&trial.timeline.action_kinds());
            let both_lose_power = timeline.has_power_loss() && trial.timeline.has_power_loss();
            setup.store == trial.setup.store && (is_same || both_lose_power)
        })
    }
}
