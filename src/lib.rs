//! The `rashomon` command, which tests replicated stores the way Jepsen does. It runs a cluster and
//! its clients, injects faults, records the history of client operations, and checks that history
//! for consistency.
//!
//! Its components can be used separately: `rashomon-checker`, `rashomon-nemesis`,
//! `rashomon-harness` and the other crates of the workspace.
//!
//! | module | purpose |
//! |---|---|
//! | [`cli`] | the command-line interface |
//! | [`compare`] | simulated comparisons |
//! | [`doctor`] | probes for the faults that work on this machine |
//! | [`home`] | the index of saved runs, and its web page |
//! | [`zoo`] | the search for every planted bug in the simulator |

pub mod cli;
pub mod compare;
mod deprecated;
pub mod doctor;
pub mod exit;
pub mod home;
mod output;
#[cfg(feature = "schema")]
pub mod schema;
pub mod zoo;

#[doc(hidden)]
#[allow(deprecated)]
pub use deprecated::{campaign, client, contract, report, sim, snapshot, target, trace, workload};

/// Re-exports [`rashomon_checker::verdict::stream`] under its former path.
pub mod growing {
    pub use rashomon_checker::verdict::stream::{Growing, GrowingError, INTERVAL, Repeated, Tail};
}

/// Re-exports [`rashomon_harness::run::monitor`] under its former path.
pub mod monitor {
    pub use rashomon_harness::run::monitor::Monitor;
}
