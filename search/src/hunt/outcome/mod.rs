//! Classifies a run's result as a new violation, an anomaly that the store documents, or neither.
//! Also determines which steps of the fault schedule took effect.

mod effects;
pub(crate) mod late;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use rashomon_checker::VerdictKind;
use rashomon_checker::internal::verdict::finding::FindingKind;
use rashomon_checker::internal::verdict::guarantees::{Row, Status};
use rashomon_harness::internal::events::fault_log::FaultSpan;
use rashomon_harness::internal::judge::caveat::matching_caveats;
use rashomon_harness::internal::judge::fault_kinds;
use rashomon_harness::internal::judge::fault_kinds::Kinds;
use rashomon_harness::internal::judge::signature::Signature;
use rashomon_harness::internal::judge::violation::{Severity, Violation, Waiver};
use rashomon_harness::internal::workload::commands::executions::{ExecutionOutcome, Executions};
use rashomon_harness::internal::workload::commands::properties::Properties;
use rashomon_harness::judge::Judged;
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::System;
use rashomon_nemesis::internal::language::schedule::step::Step;
use serde::{Deserialize, Serialize};

use super::coverage::properties::{self, PropertyResult};
use super::timeline::Timeline;
use super::timeline::step::StepExt;
use crate::triage::evidence::Evidence;
use crate::triage::node_logs::Ordinary;
use crate::triage::record::{Ending, Record};
use effects::Effects;

/// Schedule verbs that damage files.
const FLIP: &str = "flip";
const TRUNCATE: &str = "truncate";

/// An anomaly that the store's documentation describes, or that its guarantees allow.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Weakness {
    /// The anomaly's name.
    pub anomaly: String,
    /// One sentence that describes the anomaly in this run.
    pub why: String,
    /// Statements from the store's documentation, with their sources. Empty if the store simply
    /// does not claim the guarantee.
    pub sources: Vec<String>,
}

/// The parts of a run's results that the automatic bug search (hunt) uses to choose later runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Outcome {
    /// The documented or permitted anomalies that were observed in the run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub weaknesses: Vec<Weakness>,
    /// Whether the run had a violation that the store's documentation describes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_excused: bool,
    /// Indices of the fault schedule's steps that took effect, in chronological order.
    pub effective: Vec<usize>,
    /// Start time of the last fault in milliseconds, if the run was stopped early.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stopped_after: Option<u64>,
    /// For a run with a violation, the time in milliseconds at which each of these steps took
    /// effect.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) effective_at: Vec<u64>,
    /// Indices of the effective steps whose power loss discarded nothing, and so was only a kill.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) harmless: BTreeSet<usize>,
    /// Indices of the effective steps that were to interrupt an activity, but came after its end.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) late: BTreeSet<usize>,
    /// Whether the run could not be made, at a cluster size that the store may not support.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) has_doubtful_size: bool,
    /// Number of steps at the end of the sequence that did not begin. The log omits these steps.
    #[serde(skip)]
    pub(super) steps_left: usize,
    /// The run's violations and unusual log lines. A log may have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) evidence: Option<Evidence>,
    /// The results of the run's assertions and commands.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) properties: Vec<PropertyResult>,
    /// The median time that the commands which passed took, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) command_ms: Option<u64>,
}

impl Outcome {
    /// Extracts the outcome from the `results` of a run of `timeline`. A violation that the store's
    /// documentation describes is waived. `record` then reports another violation from the run if
    /// there is one, and is valid otherwise.
    pub(crate) fn of(
        timeline: &Timeline,
        directory: &RunDir,
        results: &Results,
        record: &mut Record,
    ) -> Self {
        let mut outcome = Outcome::without_excuses(timeline, directory, results);
        if results.verdict == VerdictKind::Valid {
            let documented = matching_caveats(directory, results, None);
            outcome.weaknesses = permitted_anomalies(results, &documented);
        }
        let evidence = outcome.evidence(record);
        evidence.waive_documented(directory, record);
        let weakness = |violation: &Violation| {
            let waiver = violation
                .waiver
                .as_ref()
                .filter(|it| it.is_documented && !violation.follows_loss)?;
            let (anomaly, why) = (violation.signature.to_string(), violation.why.clone());
            Some(Weakness { anomaly, why, sources: vec![waiver.reason.clone()] })
        };
        let documented = Vec::from_iter(evidence.violations.iter().filter_map(weakness));
        outcome.is_excused = !documented.is_empty();
        outcome.weaknesses.extend(documented);
        outcome
    }

    /// Like [`of`](Self::of), but waives nothing.
    pub(crate) fn without_excuses(
        timeline: &Timeline,
        directory: &RunDir,
        results: &Results,
    ) -> Self {
        Outcome {
            properties: properties::results_of(&Properties::read(directory)),
            command_ms: median_command_time(directory),
            ..Outcome::with_evidence(timeline, results, Evidence::of_run(results, directory))
        }
    }

    /// Like [`without_excuses`](Self::without_excuses), for a simulated run, which has no files.
    pub fn of_simulation(timeline: &Timeline, judged: &Judged) -> Self {
        let Judged { results, history } = judged;
        let mut evidence = Evidence::of(results, Some(history));
        // This groups the run as a simulated campaign does, although it checks no invariants.
        evidence.simulation = Some(Default::default());
        Outcome::with_evidence(timeline, results, evidence)
    }

    fn with_evidence(timeline: &Timeline, results: &Results, evidence: Evidence) -> Self {
        let faults = &results.coverage.faults;
        let last = faults.iter().map(|fault| fault.from_ns / 1_000_000).max().unwrap_or(0);
        let steps_left = faults.iter().find_map(FaultSpan::steps_left).unwrap_or(0);
        let begun =
            &timeline.schedule.steps[..timeline.schedule.steps.len().saturating_sub(steps_left)];
        let Effects { effective, faults, harmless } =
            Effects::of(begun, &results.plan.faults, faults);
        Outcome {
            steps_left,
            effective,
            harmless,
            effective_at: if results.verdict == VerdictKind::Violation {
                faults.iter().map(|fault| fault.from_ns / 1_000_000).collect()
            } else {
                Vec::new()
            },
            stopped_after: results.stopped_by.is_some().then_some(last),
            evidence: Some(evidence),
            ..Outcome::default()
        }
    }

    /// Returns the run's evidence. If none was stored, it is derived from `record`.
    pub(super) fn evidence(&mut self, record: &Record) -> &mut Evidence {
        self.evidence.get_or_insert_with(|| Evidence::of_record(record, Kinds::new()))
    }

    /// Adds the unusual lines in the logs of `run`. See [`Evidence::add_logs`].
    pub(crate) fn add_logs(&mut self, run: &RunDir, record: &Record, ordinary: &Ordinary) {
        self.evidence(record).add_logs(run, record, ordinary);
    }

    /// Waives the violations in `record` if they followed file corruption that `system` does not
    /// claim to survive. After a bit flip, a store with checksums may stop the damaged node, but
    /// its guarantees must hold and its replicas must stay equal.
    pub(crate) fn excuse_damage(
        &mut self,
        timeline: &Timeline,
        system: &dyn System,
        record: &mut Record,
    ) {
        let verbs = self.effective_steps(timeline).map(Step::verb);
        let blames: Kinds =
            verbs.filter(|it| [FLIP, TRUNCATE].contains(it)).map(str::to_owned).collect();
        let must_be_correct = system.properties().detects_corruption && !blames.contains(TRUNCATE);
        let reason = "only after file corruption, which the store does not claim to survive";
        self.evidence(record).waive(record, |violation, _| {
            let is_wrong = violation.kind == FindingKind::Guarantee
                || violation.severity == Severity::WrongResult;
            let is_excused = !(blames.is_empty() || is_wrong && must_be_correct);
            is_excused.then(|| Waiver { blames: blames.clone(), ..Waiver::because(reason) })
        });
    }

    /// Returns `timeline` without the faults that the run's waivers blame, or `None` if they blame
    /// none. A kill takes the place of a power loss. A run of that timeline is the *control*.
    pub(crate) fn control(&self, timeline: &Timeline) -> Option<Timeline> {
        let blamed =
            Kinds::from_iter(self.evidence.as_ref()?.waivers().flat_map(|it| it.blames.clone()));
        let replace = |step: &Step| match step.fault_kind().filter(|kind| blamed.contains(kind)) {
            None => Some(step.clone()),
            Some(kind) => (kind == fault_kinds::POWER_LOSS).then(|| step.as_kill()),
        };
        let timeline = self.trimmed(timeline);
        (!blamed.is_empty())
            .then(|| timeline.with_steps(timeline.schedule.steps.iter().filter_map(replace)))
    }

    /// Checks the waivers that blame a fault against the [control](Self::control) run. A waiver is
    /// revoked if the control has the same problem, and leaves the run UNKNOWN if the control has
    /// no verdict. Returns whether one was revoked.
    pub(crate) fn check_excuses(
        &mut self,
        record: &mut Record,
        control: (&Record, &Outcome),
    ) -> bool {
        let (ending, again) =
            (control.0, Vec::from_iter(control.1.evidence.iter().flat_map(Evidence::counted)));
        let is_decided =
            matches!(ending.ending, Ending::Valid | Ending::Violation) || ending.untested;
        let (evidence, mut is_revoked) = (self.evidence(record), false);
        for violation in &mut evidence.violations {
            let recurs = again.iter().any(|it| it.repeats(violation));
            match violation.waiver.as_mut().filter(|it| !it.blames.is_empty()) {
                Some(_) if recurs => (violation.waiver, is_revoked) = (None, true),
                Some(waiver) if !is_decided => {
                    let reason =
                        "a fault may be the cause, but the rerun without it had no verdict";
                    *waiver = Waiver { leaves_doubt: true, ..Waiver::because(reason) };
                    record.why = format!("{reason}: {}", violation.why);
                }
                _ => {}
            }
        }
        evidence.update(record);
        if !evidence.has_known_issue() {
            self.weaknesses.clear();
            self.is_excused = false;
        }
        is_revoked
    }

    /// Returns `timeline` without the steps that cannot have mattered: steps after the end of the
    /// run, and crash point steps that never fired.
    pub(crate) fn trimmed(&self, timeline: &Timeline) -> Timeline {
        // The cycles of a drill keep their shape.
        let may_miss = |step: &Step| {
            step.is_in_sequence() && timeline.cycle.is_none()
                || timeline.schedule.settings.spacing.is_some()
        };
        let matters = |(index, step): &(usize, &Step)| match step.crash_point() {
            Some(_) if may_miss(step) => self.effective.contains(index),
            _ => self.stopped_after.is_none_or(|last| step.start() <= last + 1),
        };
        let begun = &timeline.schedule.steps[..timeline.steps_before_last(self.steps_left)];
        let steps =
            Vec::from_iter(begun.iter().enumerate().filter(matters).map(|(_, it)| it.clone()));
        // A step's random choices depend on its index, so keep the steps as they are if possible.
        match steps.len() == begun.len() {
            true => timeline.clone().edited(|schedule| schedule.steps = steps),
            false => timeline.with_steps(steps),
        }
    }

    /// Returns the cycles of a drill that has no verdict, as far as any of their steps took effect.
    pub(super) fn cycles_that_ran(&self, timeline: &Timeline) -> Timeline {
        let end = self.effective.iter().max().map_or(0, |last| last + 1);
        let count = timeline.steps_before_last(timeline.schedule.steps.len().saturating_sub(end));
        timeline.clone().edited(|schedule| schedule.steps.truncate(count))
    }

    /// Removes from `timeline` the steps of its sequence that the run had no time for.
    pub(super) fn drop_steps_left(&mut self, timeline: &mut Timeline) {
        let left = std::mem::take(&mut self.steps_left);
        timeline.schedule.steps.truncate(timeline.steps_before_last(left));
    }

    /// Returns the steps of `timeline` that took effect.
    pub(super) fn effective_steps<'a>(
        &'a self,
        timeline: &'a Timeline,
    ) -> impl Iterator<Item = &'a Step> {
        self.effective.iter().filter_map(|index| timeline.schedule.steps.get(*index))
    }

    /// Like [`effective_steps`](Self::effective_steps), but a power loss that discarded nothing is a kill.
    pub(super) fn tested_steps<'a>(&'a self, timeline: &'a Timeline) -> impl Iterator<Item = Step> {
        self.effective.iter().filter_map(|index| {
            let step = timeline.schedule.steps.get(*index)?;
            Some(if self.harmless.contains(index) { step.as_kill() } else { step.clone() })
        })
    }

    /// Returns the indices of the steps that took effect before the run's first violation.
    pub(super) fn effective_before_violation(&self) -> impl Iterator<Item = usize> {
        let end = self.violation_time().unwrap_or(u64::MAX);
        let is_early =
            move |position: usize| self.effective_at.get(position).is_none_or(|at| *at <= end);
        self.effective
            .iter()
            .enumerate()
            .filter(move |(position, _)| is_early(*position))
            .map(|(_, index)| *index)
    }

    /// Returns the time of the first violation in milliseconds, if that is known.
    pub(super) fn violation_time(&self) -> Option<u64> {
        let violations = self.evidence.iter().flat_map(Evidence::counted);
        Some(violations.filter_map(|violation| violation.at_ns).min()? / 1_000_000)
    }
}

/// Returns the median time of the commands that passed in the run, in milliseconds.
fn median_command_time(directory: &RunDir) -> Option<u64> {
    let executions = Executions::read(directory).executions.into_iter();
    let passed = executions.filter(|execution| execution.outcome == ExecutionOutcome::Passed);
    let mut times = Vec::from_iter(
        passed.map(|execution| execution.end_ns.abs_diff(execution.start_ns) / 1_000_000),
    );
    times.sort_unstable();
    times.get(times.len() / 2).copied()
}

fn is_data_loss(row: &Row) -> bool {
    row.guarantee.starts_with("no-lost-") && row.verdict == Status::Violated
}

fn signature_of(row: &Row, results: &Results) -> Signature {
    Signature { guarantee: row.guarantee.to_string(), cause: results.cause_of(row) }
}

/// Returns the anomalies in a VALID run, which violate only guarantees that the store does not
/// claim: the one that the report explains, and any data loss.
fn permitted_anomalies(results: &Results, documented: &[String]) -> Vec<Weakness> {
    let explained = results.explained().map(|row| &row.guarantee);
    let mut listed = BTreeSet::new();
    let rows = results.guarantees.iter().filter(|row| {
        let matters = Some(&row.guarantee) == explained || is_data_loss(row);
        matters && !row.given && row.verdict == Status::Violated && listed.insert(&row.guarantee)
    });
    let weakness = |row: &Row| {
        let is_explained = Some(&row.guarantee) == explained;
        Weakness {
            anomaly: signature_of(row, results).to_string(),
            why: row.why.clone().unwrap_or_default(),
            sources: if is_explained { documented.to_vec() } else { Vec::new() },
        }
    };
    rows.map(weakness).collect()
}
