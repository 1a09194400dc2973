//! The settings of one run of a system that has virtual time.

use std::time::Duration;

/// How [`System::simulate`](super::System::simulate) executes a plan.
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
