//! What a hunt knows: the entries of its log, and the findings that they form.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_nemesis::{CrashPoint, SeenPoint};
use serde::{Deserialize, Serialize};

use super::minimise::Minimised;
use super::outcome::Outcome;
use super::points::Points;
use super::space::Choices;
use super::trial::{Timeline, Trial};
use crate::campaign::{Ending, Record, Signature};

/// A line of a hunt's log. A finding's line is written again when it has been minimised.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Entry {
    /// What any campaign records.
    #[serde(flatten)]
    pub record: Record,
    /// What a hunt adds.
    #[serde(rename = "hunt")]
    pub note: Note,
}

/// What a hunt records of a run, beside its [`Record`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Note {
    /// What was run.
    pub trial: Trial,
    /// What it showed.
    pub outcome: Outcome,
    /// The crash points that it reached, unless that added nothing to what the hunt knew.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub points: Vec<SeenPoint>,
    /// The choices that the store offers. Only a hunt's first line has them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub choices: Option<Choices>,
    /// How long the hunt had worked when the run ended, in seconds.
    #[serde(default)]
    pub ended_after: f64,
    /// The result of minimising its violation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reproduction: Option<Reproduction>,
}

/// A short schedule for a violation, and how well it works.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Reproduction {
    /// The schedule and its rate.
    pub minimised: Minimised,
    /// The command that runs it.
    pub command: String,
    /// The directory of a run of that command which showed the violation, if one did.
    pub run: Option<String>,
    /// Other violations that were seen while minimising, each with the directory of its run.
    pub others: Vec<(Signature, String)>,
}

impl Reproduction {
    /// Creates a reproduction without runs.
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

    /// Returns the crash points at which its steps fired, in order.
    pub(super) fn hits(&self) -> impl Iterator<Item = &CrashPoint> {
        let steps = self.note.outcome.steps(&self.note.trial.timeline);
        steps.filter_map(|step| Some(&step.aim.as_ref()?.point))
    }

    /// Returns the shortest timeline that is known to show its violation.
    pub(super) fn timeline(&self) -> Timeline {
        let Note { trial, outcome, reproduction, .. } = &self.note;
        let minimised = reproduction.as_ref().map(|it| it.minimised.timeline.clone());
        minimised.unwrap_or_else(|| outcome.trimmed(&trial.timeline))
    }

    /// Returns the last crash point that fired, of those which minimising has kept.
    fn point(&self) -> Option<&CrashPoint> {
        let timeline = self.timeline();
        self.hits().filter(|hit| timeline.points().any(|kept| kept == *hit)).last()
    }
}

/// The runs that show one finding.
#[derive(Debug)]
pub(super) struct Group<'a> {
    pub(super) signature: &'a Signature,
    /// The run that stands for them comes first.
    pub(super) entries: Vec<&'a Entry>,
}

impl Group<'_> {
    pub(super) fn point(&self) -> Option<&CrashPoint> {
        self.entries[0].point()
    }

    /// Whether a violation with the same signature belongs to this finding.
    fn includes(&self, entry: &Entry) -> bool {
        match self.point() {
            Some(point) if entry.note.reproduction.is_some() => entry.point() == Some(point),
            Some(point) => entry.hits().any(|hit| hit == point),
            None => entry.point().is_none() && !self.may_hide(entry),
        }
    }

    /// Whether this finding needs no fault, but may need settings that a run with faults did not have.
    fn may_hide(&self, entry: &Entry) -> bool {
        let store = &entry.note.trial.setup.store;
        !self.entries[0].timeline().has_faults()
            && entry.timeline().has_faults()
            && self
                .entries
                .iter()
                .all(|known| !has_settings_of(store, &known.note.trial.setup.store))
    }

    /// Returns the number of its runs if `trial` aims at crash points in the same circumstances, and else 0. One bug
    /// can often be reached by many points.
    pub(super) fn runs_like(&self, trial: &Trial) -> usize {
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

    /// Whether `trial` would probably show this finding again. Crash points are left out one by one instead.
    pub(super) fn is_triggered_by(&self, trial: &Trial) -> bool {
        if self.point().is_some() {
            return false;
        }
        let (needed, present) =
            (self.entries[0].timeline().ingredients(), trial.timeline.ingredients());
        let setups = self.entries.iter().map(|entry| &entry.note.trial.setup);
        let workloads: BTreeSet<&String> =
            setups.filter(|it| it.store == trial.setup.store).map(|it| &it.workload).collect();
        // Faults that break several workloads probably break all.
        let is_general = workloads.len() > 1 && !needed.is_empty();
        let is_repeat = |entry: &&Entry| {
            let setup = &entry.note.trial.setup;
            has_settings_of(&trial.setup.store, &setup.store)
                && setup.workload == trial.setup.workload
                && entry.timeline().ingredients().is_subset(&present)
        };
        is_general && needed.is_subset(&present) || self.entries.iter().any(is_repeat)
    }
}

/// Whether `store` has every setting that `other` has.
fn has_settings_of(store: &str, other: &str) -> bool {
    other.split([':', ',']).all(|setting| store.split([':', ',']).any(|it| it == setting))
}

/// The state of a hunt.
#[derive(Clone, Debug, Default)]
pub struct Hunt {
    /// By seed, without their crash points.
    entries: BTreeMap<u64, Entry>,
    points: Points,
    choices: Option<Choices>,
}

impl Hunt {
    /// Returns the entry of a run that reached the crash points `seen`. `choices` are those of the store.
    pub fn entry(
        &self,
        record: Record,
        (trial, outcome): (Trial, Outcome),
        mut seen: Vec<SeenPoint>,
        choices: &Choices,
    ) -> Entry {
        self.points.retain_news(&trial, &mut seen);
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

    /// Adds a line of the log. Of several lines with one seed, a violation stands, and else the last verdict.
    pub fn add(&mut self, mut entry: Entry) {
        self.choices = entry.note.choices.take().or(self.choices.take());
        let seen = std::mem::take(&mut entry.note.points);
        let known = self.entries.get(&entry.record.seed);
        let is_counted = known.is_some_and(|it| it.record.ending.is_verdict());
        if entry.record.ending.is_verdict() && !is_counted {
            self.points.add(&entry.note.trial, &seen, entry.hits());
        }
        let weight = |Entry { record, note }: &Entry| {
            let is_violation = record.ending == Ending::Violation;
            (is_violation, note.reproduction.is_some(), record.ending.is_verdict())
        };
        if known.is_none_or(|known| weight(&entry) >= weight(known)) {
            self.entries.insert(entry.record.seed, entry);
        }
    }

    /// Returns the entry of each run.
    pub fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.entries.values()
    }

    /// Returns a run of each finding that has not been minimised, and whether its symptom is new. New symptoms
    /// come first.
    pub fn unminimised(&self) -> Vec<(&Entry, bool)> {
        let mut symptoms = BTreeSet::new();
        let groups = self.groups().into_iter();
        let mut open: Vec<_> =
            groups.map(|it| (it.entries[0], symptoms.insert(it.signature))).collect();
        open.retain(|(entry, _)| entry.note.reproduction.is_none());
        open.sort_by_key(|(_, is_new)| !is_new);
        open
    }

    /// Returns how long the hunt has worked, in seconds.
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

    /// Groups the violations by symptom and crash point. Minimised ones come first.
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

    /// Whether `trial` would probably end in a documented violation that was already seen.
    pub(super) fn excuses(&self, trial: &Trial) -> bool {
        let excused = self.entries().filter(|entry| entry.note.outcome.is_excused);
        excused.map(|entry| &entry.note.trial).any(|Trial { setup, timeline, .. }| {
            let is_same = setup.workload == trial.setup.workload
                && timeline.ingredients().is_subset(&trial.timeline.ingredients());
            let both_lose_power = timeline.has_power_loss() && trial.timeline.has_power_loss();
            setup.store == trial.setup.store && (is_same || both_lose_power)
        })
    }
}
