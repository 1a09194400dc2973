//! The state of a hunt: its log entries, grouped into findings.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_nemesis::{CrashPoint, SeenPoint};
use serde::{Deserialize, Serialize};

use super::minimise::Minimised;
use super::outcome::Outcome;
use super::points::Points;
use super::space::Choices;
use super::trial::{Timeline, Trial};
use crate::campaign::{Ending, Record, Signature};

/// A line of a hunt's log. A finding's line is appended again after it has been minimised.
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
    /// The run's weaknesses and effective steps.
    pub outcome: Outcome,
    /// The crash points that the run reached, omitting those that added no new information.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub points: Vec<SeenPoint>,
    /// The choices that the store supports. Present only on the first line, or when they change.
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

    /// Returns the crash points at which the run's steps fired, in order.
    pub(super) fn hits(&self) -> impl Iterator<Item = &CrashPoint> {
        let steps = self.note.outcome.steps(&self.note.trial.timeline);
        steps.filter_map(|step| Some(&step.aim.as_ref()?.point))
    }

    /// Returns the shortest timeline known to reproduce the run's violation.
    pub(super) fn timeline(&self) -> Timeline {
        let Note { trial, outcome, reproduction, .. } = &self.note;
        let minimised = reproduction.as_ref().map(|it| it.minimised.timeline.clone());
        minimised.unwrap_or_else(|| outcome.trimmed(&trial.timeline))
    }

    /// Returns the last crash point that fired and was not removed by minimising.
    fn point(&self) -> Option<&CrashPoint> {
        let timeline = self.timeline();
        self.hits().filter(|hit| timeline.points().any(|kept| kept == *hit)).last()
    }
}

/// The runs that show one finding.
#[derive(Debug)]
pub(super) struct Group<'a> {
    pub(super) signature: &'a Signature,
    /// The representative run comes first.
    pub(super) entries: Vec<&'a Entry>,
}

impl Group<'_> {
    pub(super) fn point(&self) -> Option<&CrashPoint> {
        self.entries[0].point()
    }

    /// Returns whether `entry`, which has the same signature, belongs to this finding.
    fn includes(&self, entry: &Entry) -> bool {
        match self.point() {
            Some(point) if entry.note.reproduction.is_some() => entry.point() == Some(point),
            Some(point) => entry.hits().any(|hit| hit == point),
            None => entry.point().is_none() && !self.may_hide(entry),
        }
    }

    /// Returns whether `entry` may be a different bug: it has faults, whereas this finding needs
    /// none but was seen only with settings that `entry` lacks.
    fn may_hide(&self, entry: &Entry) -> bool {
        let store = &entry.note.trial.setup.store;
        !self.entries[0].timeline().has_faults()
            && entry.timeline().has_faults()
            && self
                .entries
                .iter()
                .all(|known| !has_settings_of(store, &known.note.trial.setup.store))
    }

    /// Returns this finding's number of runs if `trial` targets crash points under the same
    /// conditions, and 0 otherwise. One bug can often be triggered at many points.
    pub(super) fn similar_runs(&self, trial: &Trial) -> usize {
        let first = self.entries[0];
        let (own, timeline) = (first.timeline(), &trial.timeline);
        let is_like = self.point().is_some()
            && timeline.points().next().is_some()
            && (first.note.trial.setup.nodes == 1) == (trial.setup.nodes == 1)
            && own.crashes_first_start() == timeline.crashes_first_start()
            && (!own.has_power_loss() || timeline.has_power_loss())
            && own.background().is_subset(&timeline.background());
        if is_like { self.entries.len() } else { 0 }
    }

    /// Returns whether `trial` would probably reproduce this finding. Always `false` for findings
    /// at a crash point, which are avoided by excluding the point.
    pub(super) fn is_triggered_by(&self, trial: &Trial) -> bool {
        if self.point().is_some() {
            return false;
        }
        let (needed, present) =
            (self.entries[0].timeline().action_kinds(), trial.timeline.action_kinds());
        let setups = self.entries.iter().map(|entry| &entry.note.trial.setup);
        let workloads: BTreeSet<&String> =
            setups.filter(|it| it.store == trial.setup.store).map(|it| &it.workload).collect();
        // Faults that cause a violation in several workloads probably do so in all.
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

/// Returns whether `store` has every setting that `other` has.
fn has_settings_of(store: &str, other: &str) -> bool {
    other.split([':', ',']).all(|setting| store.split([':', ',']).any(|it| it == setting))
}

/// The state of a hunt.
#[derive(Clone, Debug, Default)]
pub struct Hunt {
    /// Entries by seed. Their crash points are moved to `points`.
    entries: BTreeMap<u64, Entry>,
    points: Points,
    choices: Option<Choices>,
}

impl Hunt {
    /// Builds the log entry for a run that reached the crash points `seen`. `choices` are those
    /// that the store supports.
    pub fn entry(
        &self,
        record: Record,
        (trial, outcome): (Trial, Outcome),
        mut seen: Vec<SeenPoint>,
        choices: &Choices,
    ) -> Entry {
        self.points.retain_informative(&trial, &mut seen);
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

    /// Adds a log entry. Among entries with the same seed, a violation takes priority, then the
    /// latest verdict.
    pub fn add(&mut self, mut entry: Entry) {
        self.choices = entry.note.choices.take().or(self.choices.take());
        let seen = std::mem::take(&mut entry.note.points);
        let known = self.entries.get(&entry.record.seed);
        let is_counted = known.is_some_and(|it| it.record.ending.is_verdict());
        if entry.record.ending.is_verdict() && !is_counted {
            self.points.add(&entry.note.trial, &seen, entry.hits());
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

    /// Returns the representative run of each finding that has not been minimised, and whether its
    /// symptom is new. New symptoms come first.
    pub fn unminimised(&self) -> Vec<(&Entry, bool)> {
        let mut symptoms = BTreeSet::new();
        let groups = self.groups().into_iter();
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
        self.groups().len()
    }

    pub(super) fn points(&self) -> &Points {
        &self.points
    }

    pub(super) fn choices(&self) -> Option<&Choices> {
        self.choices.as_ref()
    }

    /// Groups the violations by symptom and crash point, with minimised ones first.
    pub(super) fn groups(&self) -> Vec<Group<'_>> {
        let mut violations: Vec<(&Signature, &Entry)> =
            self.entries().filter_map(|it| Some((it.record.kind.as_ref()?, it))).collect();
        violations.sort_by_key(|(_, entry)| entry.note.reproduction.is_none());
        let mut groups: Vec<Group<'_>> = Vec::new();
        for (signature, entry) in violations {
            match groups.iter_mut().find(|it| it.signature == signature && it.includes(entry)) {
                Some(group) => group.entries.push(entry),
                None => groups.push(Group { signature, entries: vec![entry] }),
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
