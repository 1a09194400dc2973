//! Classifies a run's result as a new violation, an anomaly that the store documents, or neither.
//! Also determines which steps of the fault schedule took effect.

use std::collections::BTreeSet;

use rashomon_checker::verdict::FindingKind;
use serde::{Deserialize, Serialize};

use super::patterns::{FLIP, TRUNCATE};
use super::trial::{Step, Timeline};
use crate::campaign::{Ending, Record, Signature};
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
}

impl Outcome {
    /// Extracts the outcome from the `results` of a run of `timeline`. If the store's documentation
    /// describes the violation, that violation is removed from `record`. The record then reports
    /// another violation from the run if there is one, and is valid otherwise.
    pub fn of(
        timeline: &Timeline,
        directory: &RunDir,
        results: &Results,
        record: &mut Record,
    ) -> Self {
        let faults = &results.coverage.faults;
        let last = faults.iter().map(|fault| fault.from_ns / 1_000_000).max().unwrap_or(0);
        let mut outcome = Outcome {
            effective: effective_step_indices(timeline, faults),
            stopped_after: results.stopped_by.is_some().then_some(last),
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
        let (sources, other) = match (power_loss_caveats.is_empty(), documented.is_empty()) {
            (true, true) => return outcome,
            (true, false) if signature.guarantee == "recovery" => (documented, None),
            (true, false) => (documented, Some(without_guarantee_checks(results))),
            (false, _) => (power_loss_caveats, None),
        };
        // Report data loss rather than its consequences, such as diverged replicas.
        let loss = results.guarantees.iter().find(|row| is_data_loss(row) && other.is_none());
        let (anomaly, why) = match loss {
            Some(row) => (signature_of(row, results), row.why.clone().unwrap_or_default()),
            None => (signature, results.why.clone()),
        };
        outcome.weaknesses = vec![Weakness { anomaly: anomaly.to_string(), why, sources }];
        outcome.is_excused = true;
        record.proof.clear();
        record.kind = other.as_ref().and_then(Signature::of);
        match other.filter(|_| record.kind.is_some()) {
            Some(other) => record.why = other.why,
            None => {
                record.ending = Ending::Valid;
                record.why = format!("a documented weakness: {}", results.why);
            }
        }
        outcome
    }

    /// Reclassifies the violation in `record` as a permitted anomaly if it followed file corruption
    /// that `system` does not claim to survive. After a bit flip, a store with checksums may stop
    /// the damaged node, but its guarantees must hold and its replicas must stay equal.
    pub fn excuse_damage(&mut self, timeline: &Timeline, system: &dyn System, record: &mut Record) {
        let has = |verb: &str| self.effective_steps(timeline).any(|step| step.verb() == verb);
        let Some(signature) = record.kind.as_ref().filter(|_| has(FLIP) || has(TRUNCATE)) else {
            return;
        };
        let is_guarantee = signature.guarantee != "recovery"
            && FindingKind::all().all(|kind| kind.as_str() != signature.guarantee);
        let is_wrong = is_guarantee || signature.cause == "replicas-differ";
        if is_wrong && system.detects_corruption() && !has(TRUNCATE) {
            return;
        }
        let anomaly = format!("{signature} after damage to a file");
        self.weaknesses = vec![Weakness { anomaly, why: record.why.clone(), sources: Vec::new() }];
        record.proof.clear();
        (record.kind, record.ending) = (None, Ending::Valid);
        record.why = format!(
            "after file corruption that the store does not claim to survive: {}",
            record.why
        );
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
fn effective_step_indices(timeline: &Timeline, faults: &[FaultSpan]) -> Vec<usize> {
    let actions: Vec<String> =
        timeline.steps.iter().map(|step| canonical_action(&step.action)).collect();
    let mut indices = Vec::new();
    for fault in faults {
        let matches_fault = |index: &usize| {
            let (step, action) = (&timeline.steps[*index], &actions[*index]);
            let matches = match &step.aim {
                Some(aim) => {
                    fault.stack().is_some() && fault.asked.contains(&format!(" {aim}then "))
                }
                None => {
                    // The history records a custom fault with a ` for DURATION` suffix, which the
                    // step's action lacks.
                    let asked = fault.asked.split(" for ").next().unwrap_or_default();
                    fault.took_effect && asked.ends_with(action)
                }
            };
            // A step can be delayed by earlier steps, but never runs early.
            matches && fault.from_ns / 1_000_000 + 1 >= step.at && !indices.contains(index)
        };
        indices.extend((0..timeline.steps.len()).find(matches_fault));
    }
    indices
}

/// Returns an action in the canonical form used in histories.
fn canonical_action(action: &str) -> String {
    let fault = action.parse::<rashomon_nemesis::Fault>();
    fault
        .map_or(action.to_owned(), |fault| rashomon_nemesis::verbs::to_original(&fault.to_string()))
}

/// Returns the results with only the findings that are not about guarantees, such as crashes.
fn without_guarantee_checks(results: &Results) -> Results {
    let mut rest = results.clone();
    rest.guarantees.retain(Row::is_finding);
    let findings = rest.findings();
    rest.set_findings(&findings);
    rest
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
