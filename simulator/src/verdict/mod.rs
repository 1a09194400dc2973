//! Runs one scenario and computes its verdict, with the same checks as for a live run.

pub(crate) mod check;
pub(crate) mod environment_faults;
pub(crate) mod write;

use rashomon_checker::internal::verdict::error::EvaluationError;
use rashomon_harness::judge::Judged;

use super::system::SimError;
use crate::output::recorded::Recorded;
use crate::scenario::Scenario;

/// The reason why a run has no verdict.
#[derive(Debug, thiserror::Error)]
pub enum SeedError {
    /// The seed could not be simulated.
    #[error("seed {0} could not be simulated")]
    Simulate(u64, #[source] SimError),
    /// The seed's history could not be checked.
    #[error("the history of seed {0} could not be checked")]
    Judge(u64, #[source] EvaluationError),
}

/// A scenario that has been run and checked.
#[derive(Debug)]
pub struct CheckedRun {
    /// The seed.
    pub seed: u64,
    /// The scenario that was run.
    pub scenario: Scenario,
    /// The run's history and other output.
    pub recorded: Recorded,
    /// The result of checking the run. An invariant violation also makes the verdict VIOLATION.
    pub judged: Judged,
}
