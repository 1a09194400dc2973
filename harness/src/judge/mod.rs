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
pub(crate) mod failed_check;
pub(crate) mod failover;
pub(crate) mod fault_kinds;
pub(crate) mod long_runs;
pub(crate) mod machine_delay;
mod outage;
pub(crate) mod signature;
pub(crate) mod violation;
pub(crate) mod warnings;

pub use crate::results::judged::Judged;
