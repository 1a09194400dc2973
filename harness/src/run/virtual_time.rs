//! The runs of a system that has virtual time.

use std::time::Duration;

use crate::directory::run_dir::RunDir;
use crate::plan::Plan;
use crate::run::runner::{Finished, RunnerError};
use crate::system::System;

/// A system that executes its runs in virtual time, each of which needs a runtime of its own.
pub trait VirtualTime: System {
    /// Executes and checks `plan`.
    ///
    /// # Errors
    /// Fails as a [`Runner`](crate::run::runner::Runner) does, or if the nodes need real time.
    fn run(
        &self,
        plan: &Plan,
        directory: &RunDir,
        run: VirtualRun,
    ) -> Result<Finished, RunnerError>;
}

/// The settings of one run in virtual time.
#[derive(Clone, Copy, Debug)]
pub struct VirtualRun {
    /// Whether the run also waits in real time.
    pub pace: Pace,
    /// The time allowed for recovery, if the user has set one.
    pub recovery_timeout: Option<Duration>,
    /// Whether the nodes' logs have more than warnings and errors.
    pub has_full_logs: bool,
}

/// The parts of a run that are also waited for in real time. That lets threads keep up, and reveals them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pace {
    /// No part.
    Fast,
    /// The start of the workload.
    RealAtFirst,
    /// The whole run, which ends at its first violation.
    Real,
}
