//! What a run shows: a finding, a documented weakness, or neither; and which of its steps took effect.

use std::collections::BTreeSet;

use rashomon_checker::verdict::FindingKind;
use serde::{Deserialize, Serialize};

use super::patterns::{FLIP, TRUNCATE};
use super::trial::{Step, Timeline};
use crate::campaign::{Ending, Record, Signature};
use crate::guarantees::{Kept, Row};
use crate::judge::Caveat;
use crate::results::{Results, VerdictWord};
use crate::run::chronicle::FaultSpan;
use crate::run::run_dir::RunDir;
use crate::system::System;

/// An anomaly that the store's documentation describes, or that its guarantees allow.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Weakness {
    /// The anomaly's name.
    pub anomaly: String,
    /// What the run showed.
    pub why: String,
    /// The documentation's statement with its source. Empty if the store only gives no such guarantee.
    pub sources: Vec<String>,
}

/// What a hunt learns from the results of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Outcome {
    /// The weaknesses that it showed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub weaknesses: Vec<Weakness>,
    /// Whether it had a violation that is documented.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_excused: bool,
    /// The indices of the steps that took effect, in order of time.
    pub effective: Vec<usize>,
    /// When the last fault began, in milliseconds, if a violation ended the run early.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stopped_after: Option<u64>,
}

impl Outcome {
    /// Reads the `results` of a run with this `timeline`. If its violation is documented, changes `record` to
    /// report what else went wrong, or else to be valid.
    pub fn of(
        timeline: &Timeline,
        directory: &RunDir,
        results: &Results,
        record: &mut Record,
    ) -> Self {
        let faults = &results.coverage.faults;
        let last = faults.iter().map(|fault| fault.from_ns / 1_000_000).max().unwrap_or(0);
        let mut outcome = Outcome {
            effective: effective(timeline, faults),
            stopped_after: results.stopped_by.is_some().then_some(last),
            ..Outcome::default()
        };
        let documented = Caveat::explaining(directory, results);
        if results.verdict == VerdictWord::Valid {
            outcome.weaknesses = allowed(results, &documented);
        }
        let Some(signature) = record.kind.clone() else { return outcome };
        // After a power loss that the store does not claim to survive, anything may follow.
        let undurable = Caveat::about_power_loss(directory, results);
        let (sources, other) = match (undurable.is_empty(), documented.is_empty()) {
            (true, true) => return outcome,
            (true, false) if signature.guarantee == "recovery" => (documented, None),
            (true, false) => (documented, Some(without_guarantees(results))),
            (false, _) => (undurable, None),
        };
        // Lost data says more than what follows from it, such as replicas that differ.
        let loss = results.guarantees.iter().find(|row| is_loss(row) && other.is_none());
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

    /// Treats the violation in `record` as a weakness if it followed damage to files that `system` does not claim to
    /// survive. A store with checksums must keep its guarantees and equal replicas after a flipped bit, but the
    /// damaged node may stop.
    pub fn excuse_damage(&mut self, timeline: &Timeline, system: &dyn System, record: &mut Record) {
        let has = |verb: &str| self.steps(timeline).any(|step| step.verb() == verb);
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
        record.why =
            format!("after damage that the store does not claim to survive: {}", record.why);
    }

    /// Returns `timeline` without the steps that cannot have mattered: those after the run had ended, and the spaced
    /// steps that did not fire.
    pub fn trimmed(&self, timeline: &Timeline) -> Timeline {
        let matters = |(index, step): &(usize, &Step)| match timeline.spacing.and(step.aim.as_ref())
        {
            Some(_) => self.effective.contains(index),
            None => self.stopped_after.is_none_or(|last| step.at <= last + 1),
        };
        let steps = timeline.steps.iter().enumerate().filter(matters).map(|(_, step)| step.clone());
        let trimmed = Timeline { steps: steps.collect(), ..timeline.clone() };
        let spacing = timeline.spacing.filter(|_| trimmed.points().next().is_some());
        Timeline { spacing, ..trimmed }
    }

    /// Returns the steps of `timeline` that took effect.
    pub(super) fn steps<'a>(&'a self, timeline: &'a Timeline) -> impl Iterator<Item = &'a Step> {
        self.effective.iter().filter_map(|index| timeline.steps.get(*index))
    }
}

/// Returns the indices of the steps that took effect or reached their crash point, in order of time.
fn effective(timeline: &Timeline, faults: &[FaultSpan]) -> Vec<usize> {
    let actions: Vec<String> = timeline.steps.iter().map(|step| printed(&step.action)).collect();
    let mut indices = Vec::new();
    for fault in faults {
        let is_it = |index: &usize| {
            let (step, action) = (&timeline.steps[*index], &actions[*index]);
            let matches = match &step.aim {
                Some(aim) => {
                    fault.stack().is_some() && fault.asked.contains(&format!(" {aim}then "))
                }
                None => {
                    // A custom fault is recorded with its duration.
                    let asked = fault.asked.split(" for ").next().unwrap_or_default();
                    fault.took_effect && asked.ends_with(action)
                }
            };
            // Steps are late when earlier ones take long, but never early.
            matches && fault.from_ns / 1_000_000 + 1 >= step.at && !indices.contains(index)
        };
        indices.extend((0..timeline.steps.len()).find(is_it));
    }
    indices
}

/// Returns an action as the history prints it.
fn printed(action: &str) -> String {
    action.parse::<rashomon_nemesis::Fault>().map_or(action.to_owned(), |fault| fault.to_string())
}

/// Returns the results with only the findings that are not about guarantees, such as crashes.
fn without_guarantees(results: &Results) -> Results {
    let mut rest = results.clone();
    rest.guarantees.retain(Row::is_finding);
    let findings = rest.findings();
    rest.set_findings(&findings);
    rest
}

fn is_loss(row: &Row) -> bool {
    row.guarantee.starts_with("no-lost-") && row.verdict == Kept::Violated
}

fn signature_of(row: &Row, results: &Results) -> Signature {
    Signature { guarantee: row.guarantee.to_string(), cause: results.cause_of(row) }
}

/// Returns the anomalies of a valid run: the one that its verdict mentions, and lost data.
fn allowed(results: &Results, documented: &[String]) -> Vec<Weakness> {
    let explained = results.explained().map(|row| &row.guarantee);
    let mut listed = BTreeSet::new();
    let rows = results.guarantees.iter().filter(|row| {
        let matters = Some(&row.guarantee) == explained || is_loss(row);
        matters && !row.given && row.verdict == Kept::Violated && listed.insert(&row.guarantee)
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
