//! The state of a hunt: its log entries, with the violations grouped into distinct findings.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::OnceLock;

use rashomon_checker::internal::common::sort;
use rashomon_harness::internal::judge::fault_kinds::Kinds;
use rashomon_harness::internal::judge::signature::Signature;
use rashomon_harness::internal::judge::violation::Severity;
use rashomon_nemesis::internal::language::fault::crash_point::{CrashPoint, SeenPoint};
use rashomon_nemesis::internal::language::schedule::step::Step;
use serde::{Deserialize, Serialize};

use super::coverage::point_coverage::CrashPointCoverage;
use super::coverage::tally::Tally;
use super::drill::Drill;
use super::minimise::Minimised;
use super::outcome::Outcome;
use super::search_space::{Choices, Space};
use super::timeline::Timeline;
use super::timeline::step::StepExt;
use super::trial::{Setup, Trial};
use super::violation_group::{Trigger, ViolationGroup};
use crate::triage::evidence::{Evidence, Line};
use crate::triage::groups;
use crate::triage::groups::{Group, Run};
use crate::triage::identity::Identity;
use crate::triage::known::KnownIssues;
use crate::triage::record::{Ending, Record};

/// One line of a hunt's log, which describes one run. After a run's violation has been minimised,
/// an updated line for that run is appended. A rerun has the seed of the run that it repeats, and a
/// later [round](Record::round).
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
    /// The cluster and client settings of `command`, if they differ from those of the first run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub setup: Option<Setup>,
    /// Mean duration of a run of `command`, in seconds; 0 if it was not measured.
    #[serde(default)]
    pub seconds: f64,
    /// Whether minimising has not begun, or ran out of time.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_provisional: bool,
}

impl Reproduction {
    /// Creates a reproduction that refers to no run directories.
    pub(crate) fn new(minimised: Minimised, command: String) -> Self {
        Reproduction {
            minimised,
            command,
            run: None,
            others: Vec::new(),
            setup: None,
            seconds: 0.0,
            is_provisional: false,
        }
    }

    /// Combines the result of more work on a finding with the `earlier` result. A command that is
    /// known to work is better than a shorter one that is not. Runs of the same command add up.
    pub(super) fn combined_with(self, earlier: &Reproduction) -> Self {
        let (new, old) = (&self.minimised, &earlier.minimised);
        let totals = (new.timeline == old.timeline && self.setup == earlier.setup)
            .then_some((new.reproduced + old.reproduced, new.runs + old.runs));
        let needs = new.needs.clone().or_else(|| old.needs.clone());
        let is_worse = new.reproduced == 0 && (old.reproduced > 0 || new.runs == 0);
        let mut best = if is_worse { earlier.clone() } else { self };
        if let Some(totals) = totals {
            (best.minimised.reproduced, best.minimised.runs) = totals;
        }
        best.minimised.needs = needs;
        best.minimised.forget_unproven_needs();
        best
    }
}

impl Entry {
    /// Returns the entry with the result of minimising its violation.
    #[must_use]
    pub(crate) fn with_reproduction(mut self, reproduction: Reproduction) -> Self {
        self.note.points.clear();
        self.note.reproduction = Some(reproduction);
        self
    }

    /// Returns the crash points at which the run injected faults, in order.
    pub(super) fn fired_crash_points(&self) -> impl Iterator<Item = &CrashPoint> {
        let steps = self.note.outcome.effective_steps(&self.note.trial.timeline);
        steps.filter_map(|step| Some(&step.crash_point()?.point))
    }

    /// Returns the last crash point at which the run injected a fault before its violation. It steers
    /// the search, but may have nothing to do with the bug.
    pub(super) fn suspected_crash_point(&self) -> Option<&CrashPoint> {
        let Note { trial, outcome, .. } = &self.note;
        let steps = outcome
            .effective_before_violation()
            .filter_map(|at| trial.timeline.schedule.steps.get(at));
        steps.filter_map(|step| Some(&step.crash_point()?.point)).last()
    }

    /// Returns the shortest fault schedule known to reproduce the run's violation.
    pub(super) fn timeline(&self) -> Timeline {
        let Note { trial, outcome, reproduction, .. } = &self.note;
        let minimised = reproduction.as_ref().map(|it| it.minimised.timeline.clone());
        minimised.unwrap_or_else(|| outcome.trimmed(&trial.timeline))
    }

    /// Returns whether the run could not be made, as when its cluster did not start.
    pub(super) fn has_failed(&self) -> bool {
        self.record.ending == Ending::Infrastructure || self.note.outcome.has_doubtful_size
    }

    /// Returns whether the run was made, whatever its verdict.
    pub(super) fn has_worked(&self) -> bool {
        self.record.ending.is_verdict() && !self.has_failed()
    }

    /// Returns whether the run's violation has been minimised.
    pub(super) fn is_minimised(&self) -> bool {
        self.note.reproduction.as_ref().is_some_and(|it| !it.is_provisional)
    }

    /// Returns whether the run's violation has been measured, and occurred in none of several reruns.
    pub(super) fn has_never_recurred(&self) -> bool {
        let rate = self.note.reproduction.as_ref().map(|found| &found.minimised);
        rate.is_some_and(|rate| rate.reproduced == 0 && rate.runs >= 2)
    }

    /// Returns the schedule from which minimising starts, and the outcome of its run. A resumed hunt
    /// continues from the schedule that it had reached.
    pub(crate) fn starting_point(&self) -> (Trial, Outcome) {
        let Note { trial, outcome, reproduction, .. } = self.note.clone();
        let steps = outcome.trimmed(&trial.timeline).written_steps();
        let is_simpler = |it: &Minimised| it.needs.is_some() || it.timeline.written_steps() < steps;
        let is_better = |found: &Minimised| {
            is_simpler(found) && found.reproduced > 0 || found.timeline.repeated_cycle().is_some()
        };
        match reproduction.filter(|found| is_better(&found.minimised)) {
            Some(Reproduction { minimised: Minimised { timeline, .. }, setup, .. }) => {
                let effective = (0..timeline.schedule.steps.len()).collect();
                let trial = Trial { timeline, setup: setup.unwrap_or(trial.setup), ..trial };
                (trial, Outcome { effective, ..Outcome::default() })
            }
            None => (trial, outcome),
        }
    }

    /// Returns the harm done by the run's worst violation that counts.
    pub(crate) fn severity(&self) -> Option<Severity> {
        Some(self.note.outcome.evidence.as_ref()?.counted().next()?.severity)
    }

    /// Returns whether the run shows a violation, or what a healthy cluster logs.
    pub(crate) fn is_informative(&self) -> bool {
        let evidence = self.note.outcome.evidence.as_ref();
        self.record.kind.is_some() || evidence.is_some_and(|it| it.is_baseline(&self.record))
    }

    /// Returns the entry as a line of a campaign's log.
    pub fn to_line(&self) -> Line {
        Line { record: self.record.clone(), evidence: self.note.outcome.evidence.clone() }
    }

    pub(super) fn as_run(&self) -> Run<'_> {
        let needs = self.note.reproduction.as_ref().and_then(|it| it.minimised.needs.as_ref());
        Run { record: &self.record, evidence: self.note.outcome.evidence.as_ref(), needs }
    }

    /// Tells the run's evidence which settings were chosen at random, so that they do not keep it
    /// apart from other runs. A mode that minimising could not remove does count, as does a drill's action.
    fn mark_conditions(&mut self) {
        let is_minimised = self.is_minimised();
        let Note { trial, outcome, reproduction, .. } = &mut self.note;
        let simplest =
            reproduction.as_ref().and_then(|it| it.setup.as_ref()).unwrap_or(&trial.setup);
        let is_needed = |setting: &&String| {
            let is_number = setting
                .split_once('=')
                .is_some_and(|(_, it)| it.starts_with(|c: char| c.is_ascii_digit()));
            is_minimised && !is_number && simplest.varied_settings().contains(setting)
        };
        if let Some(evidence) = &mut outcome.evidence {
            evidence.drilled = trial.drill.iter().flat_map(Drill::admin_kinds).collect();
            evidence.varied =
                trial.setup.varied_settings().iter().filter(|it| !is_needed(it)).cloned().collect();
        }
    }

    fn key(&self) -> (u64, u32) {
        (self.record.seed, self.record.round)
    }
}

/// Returns whether `run` has a waived violation or a fatal line that no kept run of `others` has.
fn shows_more<'a>(run: Run<'_>, others: impl Iterator<Item = &'a Entry>) -> bool {
    let kept = others.filter(|it| it.record.run.is_some());
    !kept.fold(run.leftover_keys(), |keys, it| &keys - &it.as_run().leftover_keys()).is_empty()
}

/// The state of a hunt.
#[derive(Clone, Debug, Default)]
pub struct Hunt {
    /// Log entries by seed and round. Their lists of reached crash points are removed and merged
    /// into `points`, and their known issues are waived.
    entries: BTreeMap<(u64, u32), Entry>,
    pub(super) known: KnownIssues,
    /// The directories that hold the directories of the runs.
    directories: Vec<PathBuf>,
    points: CrashPointCoverage,
    tally: Tally,
    choices: Option<Choices>,
    /// Whether any run has had a violation.
    has_violations: bool,
    /// The findings, which are computed again after a run is added.
    groups: OnceLock<Vec<Group>>,
}

impl Hunt {
    /// Creates a hunt that waives the issues in `known`. Its runs are in `directories`.
    pub fn with_known_issues(known: KnownIssues, directories: &[PathBuf]) -> Self {
        Hunt { known, directories: directories.to_vec(), ..Hunt::default() }
    }

    /// Builds the log entry for a run that reached the crash points `seen`. `choices` lists the
    /// settings, workloads and faults that the store supports.
    pub fn entry(
        &self,
        record: Record,
        (mut trial, mut outcome): (Trial, Outcome),
        mut seen: Vec<SeenPoint>,
        choices: &Choices,
    ) -> Entry {
        outcome.drop_steps_left(&mut trial.timeline);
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
        self.waive_known_issues(&mut entry);
        entry.mark_conditions();
        self.has_violations |= entry.record.kind.is_some();
        self.groups.take();
        let known = self.entries.get(&entry.key());
        if entry.record.round == 0 {
            self.tally.add_end(&entry, known.is_none());
        }
        let is_counted = known.is_some_and(|it| it.record.ending.is_verdict());
        if entry.has_worked() && !is_counted && entry.record.round == 0 {
            self.points.record_run(&entry.note.trial, &seen, entry.fired_crash_points());
            self.tally.add(&entry);
        }
        let priority = |entry: &Entry| {
            let Entry { record, note } = entry;
            let is_violation = record.ending == Ending::Violation;
            let progress = (entry.is_minimised(), note.reproduction.is_some());
            (is_violation, progress, record.ending.is_verdict())
        };
        if known.is_none_or(|known| priority(&entry) >= priority(known)) {
            self.entries.insert(entry.key(), entry);
        }
    }

    /// Waives the known issues of `entry`, as [`add`](Self::add) does.
    pub(crate) fn waive_known_issues(&self, entry: &mut Entry) {
        let Entry { record, note: Note { trial, outcome, .. } } = entry;
        if record.kind.is_none()
            && !outcome.evidence.as_ref().is_some_and(Evidence::needs_stated_clocks)
        {
            return;
        }
        if outcome.evidence.is_none() {
            let faults =
                outcome.effective_steps(&trial.timeline).filter_map(Step::fault_kind).collect();
            let mut evidence = Evidence::of_record(record, faults);
            evidence.store.clone_from(&trial.setup.store);
            outcome.evidence = Some(evidence);
        }
        outcome.is_excused |=
            self.known.waive_in(outcome.evidence(record), record, &self.directories);
    }

    /// Returns the round for the next rerun of the run with `seed`.
    pub(crate) fn next_round(&self, seed: u64) -> u32 {
        let last = self.entries.range((seed, 0)..=(seed, u32::MAX)).next_back();
        last.map_or(0, |((_, round), _)| *round) + 1
    }

    /// Attaches `reproduction` to the logged run `entry`, and returns the line to append to the
    /// log. That line has no waivers for known issues, which may change before the log is read.
    pub(crate) fn attach(&mut self, entry: &Entry, reproduction: Reproduction) -> Entry {
        let mut entry = entry.clone().with_reproduction(reproduction);
        entry.note.outcome.evidence(&entry.record).revoke_known_issues(&mut entry.record);
        self.add(entry.clone());
        entry
    }

    /// Returns the entry of each run, without the reruns.
    pub fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.entries.values().filter(|entry| entry.record.round == 0)
    }

    pub(super) fn entry_of(&self, seed: u64) -> Option<&Entry> {
        self.entries.get(&(seed, 0))
    }

    /// Returns one example run for each finding that has not been minimised. The flag is `true` if
    /// no earlier finding has the same kind of violation. Flagged runs are listed first.
    pub(crate) fn unminimised(&self) -> Vec<(&Entry, bool)> {
        let mut symptoms = BTreeSet::new();
        let examples = self.violation_groups().into_iter().map(|it| it.example);
        let mut pending: Vec<_> =
            examples.map(|it| (it, symptoms.insert(&it.record.kind))).collect();
        pending.retain(|(entry, _)| !entry.is_minimised());
        sort::by(&mut pending, |(_, is_new)| !is_new);
        pending
    }

    /// Returns the identity of the finding that the run `entry` belongs to. Of a run's several
    /// findings, it prefers one of which that run is the example.
    pub(crate) fn identity_of(&self, entry: &Entry) -> Option<Identity> {
        Some(self.group_of(entry)?.identity)
    }

    /// Returns whether the logged run `rerun` belongs to the same finding as `entry`.
    pub(crate) fn reproduces(&self, rerun: &Entry, entry: &Entry) -> bool {
        self.group_of(entry).is_some_and(|it| it.entries.iter().any(|it| it.key() == rerun.key()))
    }

    /// Returns whether a finding shows the report of the logged run `entry`, or the run is the
    /// first to show a waived violation.
    pub(crate) fn is_witness(&self, entry: &Entry) -> bool {
        let others = self.entries.values().filter(|it| it.key() != entry.key());
        self.violation_groups().iter().any(|it| it.witness.key() == entry.key())
            || self.entries.get(&entry.key()).is_some_and(|it| shows_more(it.as_run(), others))
    }

    fn group_of(&self, entry: &Entry) -> Option<ViolationGroup<'_>> {
        let mut groups = self.violation_groups();
        groups.retain(|group| group.entries.iter().any(|it| it.key() == entry.key()));
        groups.into_iter().min_by_key(|group| {
            let is_named =
                Some(group.identity.signature_in(&entry.record)) == entry.record.kind.as_ref();
            (group.example.key() != entry.key(), !is_named)
        })
    }

    /// Returns whether the directory of a run without a violation should be kept, because it is the
    /// first to show a waived violation or a fatal log line.
    pub(crate) fn is_first_to_show(&self, record: &Record, outcome: &Outcome) -> bool {
        let run = Run { record, evidence: outcome.evidence.as_ref(), needs: None };
        shows_more(run, self.entries.values())
    }

    /// Returns the hunt's elapsed time, in seconds.
    pub(crate) fn age(&self) -> f64 {
        self.entries.values().map(|entry| entry.note.ended_after).fold(0.0, f64::max)
    }

    /// Returns whether a run or rerun has ended with a verdict after the elapsed time `age`.
    pub(super) fn has_verdict_after(&self, age: f64) -> bool {
        self.entries.values().any(|it| it.has_worked() && it.note.ended_after > age)
    }

    /// Returns the number of distinct findings.
    pub(crate) fn bug_count(&self) -> usize {
        self.violation_groups().len()
    }

    pub(super) fn crash_point_coverage(&self) -> &CrashPointCoverage {
        &self.points
    }

    /// Generates the run for `seed`, and counts it as in progress.
    pub(super) fn start_trial(&mut self, space: &Space, seed: u64) -> Trial {
        let trial = self.trial(space, seed);
        self.tally.add_start(seed, &trial);
        trial
    }

    pub(super) fn tally(&self) -> &Tally {
        &self.tally
    }

    pub(super) fn choices(&self) -> Option<&Choices> {
        self.choices.as_ref()
    }

    /// Groups the violations of all runs and reruns into findings, the most severe first.
    pub(super) fn violation_groups(&self) -> Vec<ViolationGroup<'_>> {
        if !self.has_violations {
            return Vec::new();
        }
        let entries = Vec::from_iter(self.entries.values());
        let groups = self.groups.get_or_init(|| groups::group(&self.runs()));
        groups.iter().map(|it| ViolationGroup::of(it, &entries)).collect()
    }

    /// Returns every run and rerun, as findings are computed from them.
    pub fn runs(&self) -> Vec<Run<'_>> {
        self.entries.values().map(Entry::as_run).collect()
    }

    /// Returns one rerun for each finding that only reruns showed.
    pub fn reruns_with_own_bug(&self) -> Vec<Line> {
        let groups = self.violation_groups().into_iter();
        groups
            .filter(|it| it.first_runs().next().is_none())
            .map(|it| it.example.to_line())
            .collect()
    }

    /// Returns whether a known issue can occur in a run of `trial`.
    pub(crate) fn expects_known_issue(&self, trial: &Trial) -> bool {
        self.known.can_occur(&trial.setup.store, &trial.timeline.fault_kinds())
    }

    /// Returns the conditions of each finding, and of each documented violation that has occurred.
    pub(super) fn known_triggers(&self) -> Vec<Trigger> {
        let mut excused: BTreeMap<_, Vec<&Entry>> = BTreeMap::new();
        for entry in self.entries().filter(|entry| entry.note.outcome.is_excused) {
            let waivers = entry.note.outcome.evidence.iter().flat_map(Evidence::waivers);
            waivers.for_each(|it| excused.entry((&it.reason, &it.blames)).or_default().push(entry));
        }
        let of_excuse = |((_, blames), entries): ((_, &Kinds), Vec<&Entry>)| {
            let all = entries.iter().map(|it| it.note.trial.timeline.fault_kinds());
            let common = || all.reduce(|one, other| &one & &other).unwrap_or_default();
            Trigger::of(
                entries.iter().copied(),
                if blames.is_empty() { common() } else { blames.clone() },
            )
        };
        let found = self.violation_groups();
        found
            .iter()
            .map(ViolationGroup::trigger)
            .chain(excused.into_iter().map(of_excuse))
            .collect()
    }
}
