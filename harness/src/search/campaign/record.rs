//! The record of one finished run, stored as a line in the campaign log.

use std::fmt;

use rashomon_checker::verdict::{Finding, FindingKind};
use serde::{Deserialize, Serialize};

use super::plan::Cell;
use crate::results::{Results, VerdictKind};

/// The outcome of a run. Variants are ordered by priority: the greatest wins when runs are
/// combined.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Ending {
    /// No violation was found.
    Valid,
    /// A check was undecided, or nothing was tested.
    Unknown,
    /// Setting up the cluster or a fault failed on every attempt.
    Infrastructure,
    /// Rashomon had an internal error.
    Bug,
    /// A violation was found.
    Violation,
}

impl Ending {
    /// Returns the upper-case label printed at the end of a run.
    pub fn as_str(self) -> &'static str {
        match self {
            Ending::Valid => "VALID",
            Ending::Unknown => "UNKNOWN",
            Ending::Infrastructure => "INFRASTRUCTURE",
            Ending::Bug => "BUG IN RASHOMON",
            Ending::Violation => "VIOLATION",
        }
    }

    /// Returns whether the run reached a verdict. Such runs are not repeated when a campaign
    /// resumes.
    pub fn is_verdict(self) -> bool {
        matches!(self, Ending::Valid | Ending::Unknown | Ending::Violation)
    }
}

impl From<VerdictKind> for Ending {
    fn from(verdict: VerdictKind) -> Self {
        match verdict {
            VerdictKind::Valid => Ending::Valid,
            VerdictKind::Unknown => Ending::Unknown,
            VerdictKind::Violation => Ending::Violation,
        }
    }
}

/// Value of [`Signature::guarantee`] for a store that did not recover in time.
const RECOVERY: &str = "recovery";

/// Identifies a kind of violation, for grouping violations across runs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Signature {
    /// The violated property: a guarantee, `recovery`, `invariant`, or another kind of finding such
    /// as `crash`.
    pub guarantee: String,
    /// The anomaly that violated the property, such as `stale-read` or `G-single`.
    pub cause: String,
}

impl Signature {
    /// Returns the signature of the run's violation, if it has one.
    pub fn of(results: &Results) -> Option<Self> {
        if results.verdict != VerdictKind::Violation {
            return None;
        }
        Some(match (results.findings().decisive(), results.first_violated()) {
            (Some(finding), Some(row)) if finding.kind == FindingKind::Guarantee => {
                Signature { guarantee: row.guarantee.to_string(), cause: results.cause_of(row) }
            }
            (Some(finding), _) => Signature::of_finding(finding),
            (None, _) => Signature::of_finding(&results.unlisted_finding()?),
        })
    }

    /// Returns the signature of a violation of which only `finding` is known.
    pub(crate) fn of_finding(finding: &Finding) -> Self {
        let (kind, name) = (finding.kind.as_str(), finding.name.as_deref());
        let (guarantee, cause) = match (finding.kind, name) {
            (FindingKind::Guarantee, Some(name)) => (name, name),
            (FindingKind::NotRecovered, None) => (RECOVERY, kind),
            _ => (kind, name.unwrap_or(kind)),
        };
        Signature { guarantee: guarantee.into(), cause: cause.into() }
    }

    /// Returns a finding that has this signature, with the description `why`.
    pub(crate) fn to_finding(&self, why: &str) -> Finding {
        match FindingKind::all().find(|kind| kind.as_str() == self.guarantee) {
            Some(kind) => Finding::new(kind, why).named(&self.cause),
            None if self.guarantee == RECOVERY => Finding::new(FindingKind::NotRecovered, why),
            None => Finding::new(FindingKind::Guarantee, why).named(&self.guarantee),
        }
    }

    /// Returns whether the violation is only that the store did not become available in time.
    pub(crate) fn is_recovery_timeout(&self) -> bool {
        self.guarantee == RECOVERY
    }

    /// Returns the signature for a violation of the invariant `name`.
    pub fn invariant(name: &str) -> Self {
        Signature { guarantee: "invariant".into(), cause: name.into() }
    }
}

impl fmt::Display for Signature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if crate::workload::commands::names_property(&self.cause) {
            return f.write_str(&self.cause);
        }
        let cause = self.cause.replace('-', " ");
        if self.cause == self.guarantee {
            let is_finding = FindingKind::all().any(|kind| kind.as_str() == self.cause);
            return write!(f, "{cause}{}", if is_finding { "" } else { " violated" });
        }
        write!(f, "{cause} ({})", self.guarantee)
    }
}

/// The stored result of one run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Record {
    /// The store, workload and faults that were tested.
    #[serde(flatten)]
    pub cell: Cell,
    /// The run's seed.
    pub seed: u64,
    /// Repetition number of this store, workload, faults and seed, starting at 0.
    #[serde(default)]
    pub round: u32,
    /// The run's outcome.
    pub ending: Ending,
    /// One sentence that explains the outcome.
    pub why: String,
    /// Whether the outcome is unknown because the run tested nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub untested: bool,
    /// The kind of violation, if there was one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<Signature>,
    /// Text diagram of the counterexample, if there is one.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub proof: String,
    /// Number of client operations in the run.
    #[serde(default)]
    pub operations: usize,
    /// Number of faults that took effect.
    #[serde(default)]
    pub faults_effective: usize,
    /// Number of attempts at the run. A run is retried only after an infrastructure failure.
    pub tries: u32,
    /// Duration of the run, in seconds.
    pub seconds: f64,
    /// The command that reproduces the run.
    pub command: String,
    /// The run's directory relative to the campaign directory, if it was kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run: Option<String>,
}

impl Record {
    /// Creates a record with the given outcome and no statistics.
    pub fn new(cell: &Cell, seed: u64, ending: Ending, why: String, command: String) -> Self {
        Record {
            cell: cell.clone(),
            seed,
            round: 0,
            ending,
            why,
            untested: false,
            kind: None,
            proof: String::new(),
            operations: 0,
            faults_effective: 0,
            tries: 1,
            seconds: 0.0,
            command,
            run: None,
        }
    }

    /// Creates a record from a run's results, leaving `proof` empty.
    pub fn of(cell: &Cell, results: &Results) -> Self {
        let ending = Ending::from(results.verdict);
        let seed = results.plan.seed;
        let record =
            Record::new(cell, seed, ending, results.why.clone(), results.reproduce.clone());
        let faults = results.coverage.faults.iter().filter(|fault| fault.took_effect);
        Record {
            untested: results.untested,
            kind: Signature::of(results),
            operations: results.totals()[0],
            faults_effective: faults.count(),
            ..record
        }
    }
}
