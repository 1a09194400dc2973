//! Classifies a run's result as a new violation, an anomaly that the store documents, or neither.
//! Also determines which steps of the fault schedule took effect.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use rashomon_checker::verdict::{Finding, FindingKind, Findings};
use rashomon_nemesis::{Directive, Fault, FaultPlan, Schedule};
use serde::{Deserialize, Serialize};

use super::patterns::{FLIP, TRUNCATE};
use super::trial::{Step, Timeline};
use crate::campaign::{Record, Signature};
use crate::guarantees::{Row, Status};
use crate::judge::Caveat;
use crate::results::{Results, VerdictKind};
use crate::run::fault_log::FaultSpan;
use crate::run::run_dir::RunDir;
use crate::system::System;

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
    /// The run's findings. Those that the hunt excuses are waived.
    #[serde(default, skip_serializing_if = "Findings::is_empty")]
    pub(super) findings: Findings,
}

impl Outcome {
    /// Extracts the outcome from the `results` of a run of `timeline`. If the store's documentation
    /// describes the violation, its finding is waived. `record` then reports another violation from
    /// the run if there is one, and is valid otherwise.
    pub fn of(
        timeline: &Timeline,
        directory: &RunDir,
        results: &Results,
        record: &mut Record,
    ) -> Self {
        let faults = &results.coverage.faults;
        let last = faults.iter().map(|fault| fault.from_ns / 1_000_000).max().unwrap_or(0);
        let mut outcome = Outcome {
            effective: effective_step_indices(timeline, &results.plan.faults, faults),
            stopped_after: results.stopped_by.is_some().then_some(last),
            findings: results.findings(),
            ..Outcome::default()
        };
        let documented = Caveat::explaining(directory, results);
        if results.verdict == VerdictKind::Valid {
            outcome.weaknesses = permitted_anomalies(results, &documented);
        }
        let Some(signature) = record.kind.clone() else { return outcome };
        // After a power loss that the store does not claim to survive, no anomaly counts as a
        // violation.
        let power_loss_caveats = Caveat::about_power_loss(directory, results);
        let excuses_all = !power_loss_caveats.is_empty()
            || outcome.violation(record).as_ref().is_some_and(is_recovery_timeout);
        let sources = if power_loss_caveats.is_empty() { documented } else { power_loss_caveats };
        if sources.is_empty() {
            return outcome;
        }
        // Report data loss rather than its consequences, such as diverged replicas.
        let loss = results.guarantees.iter().find(|row| is_data_loss(row) && excuses_all);
        let (anomaly, why) = match loss {
            Some(row) => (signature_of(row, results), row.why.clone().unwrap_or_default()),
            None => (signature, results.why.clone()),
        };
        outcome.weaknesses = vec![Weakness { anomaly: anomaly.to_string(), why, sources }];
        outcome.is_excused = true;
        let is_excused = |finding: &Finding| excuses_all || finding.kind == FindingKind::Guarantee;
        outcome.excuse(record, is_excused, "a documented weakness");
        outcome
    }

    /// Reclassifies the violation in `record` as a permitted anomaly if it followed file corruption
    /// that `system` does not claim to survive. After a bit flip, a store with checksums may stop
    /// the damaged node, but its guarantees must hold and its replicas must stay equal.
    pub fn excuse_damage(&mut self, timeline: &Timeline, system: &dyn System, record: &mut Record) {
        let has = |verb: &str| self.effective_steps(timeline).any(|step| step.verb() == verb);
        let Some(signature) = record.kind.clone().filter(|_| has(FLIP) || has(TRUNCATE)) else {
            return;
        };
        let must_be_correct = system.detects_corruption() && !has(TRUNCATE);
        let is_excused = |finding: &Finding| {
            let is_wrong = finding.kind == FindingKind::Guarantee
                || finding.name.as_deref() == Some("replicas-differ");
            !(is_wrong && must_be_correct)
        };
        let (anomaly, why) = (format!("{signature} after damage to a file"), record.why.clone());
        let reason = "after file corruption that the store does not claim to survive";
        if self.excuse(record, is_excused, reason) {
            self.weaknesses = vec![Weakness { anomaly, why, sources: Vec::new() }];
        }
    }

    /// Makes `record` inconclusive if the store only failed to recover in time, on a machine that
    /// was overloaded with a load average of `load` per CPU.
    #[doc(hidden)]
    pub fn excuse_overload(&mut self, load: f64, record: &mut Record) {
        if self.violation(record).as_ref().is_some_and(is_recovery_timeout) {
            let why = format!(
                "the machine was overloaded (load average {load:.0} per CPU): {}",
                record.why
            );
            self.findings.waive_if(is_recovery_timeout);
            self.findings.add(Finding::new(FindingKind::OverBudget, why));
            self.update(record);
        }
    }

    /// Returns the finding behind the violation in `record`, if it has one. Adds that finding if it
    /// is missing, as it is from the results of early releases.
    fn violation(&mut self, record: &Record) -> Option<Finding> {
        let signature = record.kind.as_ref()?;
        if self.findings.verdict() != VerdictKind::Violation {
            self.findings.add(signature.to_finding(&record.why));
        }
        self.findings.decisive().cloned()
    }

    /// Waives the violations that `is_excused` selects, if they include the one in `record`, and
    /// returns whether they do. Gaps in the evidence are waived with them, because a run ends early
    /// or tests little as a result of its violation.
    fn excuse(
        &mut self,
        record: &mut Record,
        is_excused: impl Fn(&Finding) -> bool,
        reason: &str,
    ) -> bool {
        if !self.violation(record).as_ref().is_some_and(&is_excused) {
            return false;
        }
        self.findings.waive_if(|it| is_excused(it) || it.kind.verdict() == VerdictKind::Unknown);
        record.why = format!("{reason}: {}", record.why);
        self.update(record);
        true
    }

    /// Derives the outcome in `record` from the findings, after its violation has been waived.
    fn update(&self, record: &mut Record) {
        let (verdict, decisive) = (self.findings.verdict(), self.findings.decisive());
        (record.ending, record.untested) = (verdict.into(), self.findings.is_untested());
        let violation = decisive.filter(|_| verdict == VerdictKind::Violation);
        record.kind = violation.map(Signature::of_finding);
        record.proof.clear();
        if let Some(finding) = decisive {
            record.why.clone_from(&finding.message);
        }
    }

    /// Returns `timeline` without the steps that cannot have mattered: steps after the end of the
    /// run, and crash point steps that never fired.
    pub fn trimmed(&self, timeline: &Timeline) -> Timeline {
        let matters = |(index, step): &(usize, &Step)| match timeline.spacing.and(step.aim.as_ref())
        {
            Some(_) => self.effective.contains(index),
            None => self.stopped_after.is_none_or(|last| step.at <= last + 1),
        };
        let steps = timeline.steps.iter().enumerate().filter(matters).map(|(_, step)| step.clone());
        let trimmed = Timeline { steps: steps.collect(), ..timeline.clone() };
        let spacing = timeline.spacing.filter(|_| trimmed.targeted_crash_points().next().is_some());
        Timeline { spacing, ..trimmed }
    }

    /// Returns the steps of `timeline` that took effect.
    pub(super) fn effective_steps<'a>(
        &'a self,
        timeline: &'a Timeline,
    ) -> impl Iterator<Item = &'a Step> {
        self.effective.iter().filter_map(|index| timeline.steps.get(*index))
    }
}

/// Returns the indices of the steps that took effect or reached their crash point, in chronological
/// order.
fn effective_step_indices(
    timeline: &Timeline,
    plan: &FaultPlan,
    faults: &[FaultSpan],
) -> Vec<usize> {
    let request = |step: &Step| Request::of_step(&step.to_string().parse().ok()?, 0);
    let requests: Vec<Option<Request>> = timeline.steps.iter().map(request).collect();
    let mut indices = Vec::new();
    for fault in faults {
        let Some(request) = Request::fulfilled_by(fault, plan) else { continue };
        // A step can be delayed by earlier steps, but never runs early.
        let matches_fault = |index: &usize| {
            requests[*index].as_ref() == Some(&request)
                && fault.from_ns / 1_000_000 + 1 >= timeline.steps[*index].at
                && !indices.contains(index)
        };
        indices.extend((0..timeline.steps.len()).find(matches_fault));
    }
    indices
}

/// What a step asks for, without its times. A timeline that was read from a plan has rounded and
/// merged times.
#[derive(Debug, PartialEq)]
enum Request {
    Fault(Fault),
    Directive(Directive),
}

impl Request {
    fn of_step(schedule: &Schedule, index: usize) -> Option<Self> {
        let Some(mut directive) = schedule.directive(index).cloned() else {
            return Some(Request::Fault(schedule.steps().get(index)?.fault.clone()));
        };
        match &mut directive {
            Directive::When(when) => (when.window, when.lasts) = (None, None),
            Directive::Inject { lasts, .. } => *lasts = None,
            _ => {}
        }
        Some(Request::Directive(directive))
    }

    /// Returns the request in `plan` that caused `fault`, if the fault took effect or reached its
    /// crash point.
    fn fulfilled_by(fault: &FaultSpan, plan: &FaultPlan) -> Option<Self> {
        let request = match (fault.requested_fault(), plan) {
            (Some(requested), _) => Request::Fault(requested),
            (None, FaultPlan::Given(schedule)) => {
                Request::of_step(schedule, fault.step_in(schedule)?)?
            }
            (None, FaultPlan::Drawn { .. }) => return None,
        };
        let is_fulfilled = match request {
            Request::Directive(Directive::When(_)) => fault.stack().is_some(),
            _ => fault.took_effect,
        };
        is_fulfilled.then_some(request)
    }
}

/// Returns whether `finding` says only that the store did not become available in time.
fn is_recovery_timeout(finding: &Finding) -> bool {
    finding.kind == FindingKind::NotRecovered && finding.name.is_none()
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
