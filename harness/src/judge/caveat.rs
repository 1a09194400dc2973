//! The anomalies that a system's documentation describes, and the violations that they match.

use std::{fs, io};

use rashomon_checker::{History, VerdictKind};
use serde::{Deserialize, Serialize};

use super::fault_kinds::{self, Kinds};
use super::violation::{Violation, Waiver, symptoms};
use crate::directory::run_dir::RunDir;
use crate::results::Results;

/// An anomaly that the system's documentation describes. It is shown to the user only if a run has
/// a violation of the same kind.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Caveat {
    symptom: Symptom,
    trigger: Option<Trigger>,
    text: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Symptom {
    StaleRead,
    LostWrite,
    /// The store does not recover after a majority of its nodes was down.
    NoRecovery,
}

/// An event without which a documented anomaly cannot occur.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Trigger {
    /// A link between nodes failed.
    Partition,
    /// A new leader was elected.
    Failover,
    /// A node lost power.
    PowerLoss,
}

impl Caveat {
    /// Creates a caveat about stale reads. `text` names the anomaly, the remedy and the source.
    pub fn stale_reads(text: impl Into<String>) -> Self {
        Caveat { symptom: Symptom::StaleRead, trigger: None, text: text.into() }
    }

    /// Creates a caveat about acknowledged writes that are lost.
    pub fn lost_writes(text: impl Into<String>) -> Self {
        Caveat { symptom: Symptom::LostWrite, trigger: None, text: text.into() }
    }

    /// Creates a caveat stating that the store may need manual recovery after a majority of its
    /// nodes was down at once.
    pub fn no_recovery_after_outage(text: impl Into<String>) -> Self {
        Caveat { symptom: Symptom::NoRecovery, trigger: None, text: text.into() }
    }

    /// Restricts the caveat to runs in which `trigger` occurred.
    #[must_use]
    pub fn after(self, trigger: Trigger) -> Self {
        Caveat { trigger: Some(trigger), ..self }
    }

    /// Saves the system's documented anomalies in the run directory.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn save(caveats: &[Caveat], directory: &RunDir) -> io::Result<()> {
        fs::write(directory.caveats(), serde_json::to_vec(caveats)?)
    }

    /// Reads the documented anomalies that were saved in the run directory.
    pub fn load(directory: &RunDir) -> Vec<Caveat> {
        // Treat a missing or truncated file as empty, so that it cannot prevent the verdict from
        // being reported.
        let file = fs::read(directory.caveats()).unwrap_or_default();
        serde_json::from_slice(&file).unwrap_or_default()
    }

    /// Returns the waiver of `violation`, from a run with `events`, if this caveat covers it. A
    /// store that can lose writes in a power loss can lose anything else too, so such a caveat
    /// covers every symptom. Its waiver blames the power loss.
    pub fn waiver(&self, violation: &Violation, events: &Kinds) -> Option<Waiver> {
        let mut waiver = Waiver { is_documented: true, ..Waiver::because(&self.text) };
        if self.trigger == Some(Trigger::PowerLoss) {
            waiver.blames.insert(fault_kinds::POWER_LOSS.to_owned());
            return self.is_triggered(violation, events).then_some(waiver);
        }
        self.describes(violation, events).then_some(waiver)
    }

    /// Returns whether `violation`, from a run with `events`, is the documented anomaly.
    fn describes(&self, violation: &Violation, events: &Kinds) -> bool {
        let symptom = match self.symptom {
            Symptom::StaleRead => symptoms::STALE_READ,
            Symptom::LostWrite => symptoms::LOST_WRITE,
            Symptom::NoRecovery => symptoms::NOT_RECOVERED,
        };
        violation.is_named(symptom) && self.is_triggered(violation, events)
    }

    /// Returns whether everything that the anomaly needs is among the faults before `violation`, or
    /// among the run's `events`.
    fn is_triggered(&self, violation: &Violation, events: &Kinds) -> bool {
        let trigger = self.trigger.map(|trigger| match trigger {
            Trigger::Partition => fault_kinds::LINK,
            Trigger::Failover => fault_kinds::FAILOVER,
            Trigger::PowerLoss => fault_kinds::POWER_LOSS,
        });
        let outage = (self.symptom == Symptom::NoRecovery).then_some(fault_kinds::MAJORITY_DOWN);
        let occurred = &violation.faults | events;
        trigger.into_iter().chain(outage).all(|kind| fault_kinds::contains(&occurred, kind))
    }
}

/// Returns the descriptions of the documented anomalies, saved in `directory`, that match the
/// violations in `results`. For a valid run, they match the anomaly that its report explains.
pub fn matching_caveats(
    directory: &RunDir,
    results: &Results,
    history: Option<&History>,
) -> Vec<String> {
    let mut violations = match results.explained() {
        Some(row) if results.verdict == VerdictKind::Valid => Violation::of_unclaimed(row, results),
        _ => Violation::all(results),
    };
    violations.retain(|violation| !violation.follows_loss && violation.waiver.is_none());
    let events = fault_kinds::events_of_run(results, history);
    let applies =
        |caveat: &Caveat| violations.iter().any(|violation| caveat.describes(violation, &events));
    Caveat::load(directory).into_iter().filter(applies).map(|caveat| caveat.text).collect()
}
