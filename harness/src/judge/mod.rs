//! Builds a run's results from the checker's report and from the problems and statistics that the
//! harness recorded.
//!
//! A live run is checked from its history file, so `rashomon check` on that file gives the same
//! verdict. A simulated run is checked from its events.

pub(crate) mod cause;
pub(crate) mod caveat;
pub(crate) mod check;
pub(crate) mod coverage;
pub(crate) mod evidence;
mod failed_check;
pub(crate) mod failover;
pub(crate) mod fault_kinds;
pub(crate) mod long_runs;
pub(crate) mod machine_delay;
mod outage;
pub(crate) mod signature;
pub(crate) mod violation;
pub(crate) mod warnings;

use rashomon_checker::History;

use crate::results::Results;

/// A checked run: its results and its history.
#[derive(Debug)]
pub struct Judged {
    /// The verdict and statistics.
    pub results: Results,
    /// The operations, for the report's timeline.
    pub history: History,
}
