//! The anomalies that a system's documentation describes. They are matched as known issues.

use std::{fs, io};

use rashomon_checker::history::History;
use serde::{Deserialize, Serialize};

use crate::results::{Results, VerdictKind};
use crate::run::run_dir::RunDir;
use crate::search::campaign::Record;
use crate::search::triage::{Evidence, KnownIssue, Violation, Waiver, fault_kinds, symptoms};

/// An anomaly that the system's documentation describes. It is shown to the user only if a run has
/// a violation of the same kind.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[doc(hidden)]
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
#[doc(hidden)]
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

    /// Returns the known issue that this caveat describes.
    fn to_known_issue(&self) -> KnownIssue {
        let (symptom, outage) = match self.symptom {
            Symptom::StaleRead => (symptoms::STALE_READ, None),
            Symptom::LostWrite => (symptoms::LOST_WRITE, None),
            Symptom::NoRecovery => (symptoms::NOT_RECOVERED, Some(fault_kinds::MAJORITY_DOWN)),
        };
        let trigger = self.trigger.map(|trigger| match trigger {
            Trigger::Partition => fault_kinds::LINK,
            Trigger::Failover => fault_kinds::FAILOVER,
            Trigger::PowerLoss => fault_kinds::POWER_LOSS,
        });
        let faults = trigger.into_iter().chain(outage).map(str::to_owned).collect();
        KnownIssue { symptoms: vec![symptom.to_owned()], faults, ..KnownIssue::default() }
    }

    /// Waives the violations in `evidence` that the caveats saved in `directory` describe. A store
    /// that can lose writes in a power loss can lose anything else too, so such a caveat covers
    /// every symptom. Its waiver blames the power loss.
    pub(crate) fn waive(directory: &RunDir, evidence: &mut Evidence, record: &mut Record) {
        let caveats = load_caveats(directory);
        evidence.waive(record, |violation, evidence| {
            let waiver = |caveat: &Caveat| {
                let (mut issue, mut waiver) =
                    (caveat.to_known_issue(), Waiver::because(&caveat.text));
                if caveat.trigger == Some(Trigger::PowerLoss) {
                    issue.symptoms = vec![symptoms::ANY.to_owned()];
                    waiver.blames.insert(fault_kinds::POWER_LOSS.to_owned());
                }
                issue
                    .matches(violation, evidence, None)
                    .then_some(Waiver { is_documented: true, ..waiver })
            };
            caveats.iter().filter_map(waiver).min_by_key(|it| it.blames.len())
        });
    }
}

fn load_caveats(directory: &RunDir) -> Vec<Caveat> {
    // Treat a missing or truncated file as empty, so that it cannot prevent the verdict from being
    // reported.
    let file = fs::read(directory.caveats()).unwrap_or_default();
    serde_json::from_slice(&file).unwrap_or_default()
}

/// Returns the descriptions of the documented anomalies, saved in `directory`, that match the
/// violations in `results`. For a valid run, they match the anomaly that its report explains.
pub(crate) fn matching_caveats(
    directory: &RunDir,
    results: &Results,
    history: Option<&History>,
) -> Vec<String> {
    let mut evidence = Evidence::of(results, history);
    evidence.violations.retain(|it| !it.follows_loss);
    if let Some(row) = results.explained().filter(|_| results.verdict == VerdictKind::Valid) {
        evidence.violations = Violation::of_unclaimed(row, results);
    }
    let applies = |caveat: &Caveat| {
        let issue = caveat.to_known_issue();
        evidence.counted().any(|violation| issue.matches(violation, &evidence, None))
    };
    load_caveats(directory).into_iter().filter(applies).map(|caveat| caveat.text).collect()
}
