//! The record of one finished run: what it tested, and how it ended.

use rashomon_checker::VerdictKind;
use rashomon_harness::internal::directory::store_name::as_given;
use rashomon_harness::internal::judge::signature::Signature;
use rashomon_harness::results::Results;
use serde::{Deserialize, Serialize};

/// One cell of a campaign's test matrix: a combination of store, workload and fault kinds. Each
/// cell is run with every seed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Cell {
    /// The store with its settings.
    pub store: String,
    /// The planted bug, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bug: Option<String>,
    /// Name of the workload.
    pub workload: String,
    /// The fault kinds, as the user specified them.
    pub faults: String,
}

impl Cell {
    /// Returns the store, workload and faults of a single run.
    pub fn of(plan: &rashomon_harness::plan::Plan) -> Self {
        let (workload, faults) = (plan.workload.to_string(), plan.faults.kinds().to_string());
        Cell { store: plan.store.clone(), bug: plan.bug.clone(), workload, faults }
    }

    /// Value of [`Cell::faults`] that marks a campaign as a hunt.
    pub(crate) const HUNT: &'static str = "hunt";
    /// Value of [`Cell::faults`] that marks a campaign as a comparison.
    pub const COMPARISON: &'static str = "comparison";
    /// Value of [`Cell::faults`] for a random walk in a simulated campaign.
    pub const WALK: &'static str = "walk";

    /// Returns whether a hunt chooses the cell's faults.
    pub fn is_hunt(&self) -> bool {
        self.faults == Cell::HUNT
    }

    /// Returns the store's name, followed by its planted bug if it has one.
    pub fn system(&self) -> String {
        let store = as_given(&self.store);
        match &self.bug {
            Some(bug) => format!("{store} with {bug}"),
            None => store.to_owned(),
        }
    }
}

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

    /// Returns whether a hunt made this run in order to measure or minimise an earlier one.
    pub(crate) fn is_rerun(&self) -> bool {
        self.cell.is_hunt() && self.round > 0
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
