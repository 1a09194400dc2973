//! `rashomon`, the command: tests replicated stores the way Jepsen does. It runs a cluster, lets clients work
//! while faults strike, records what every client saw, and decides whether that is consistent.
//!
//! What it is made of can be used by itself: `rashomon-checker`, `rashomon-nemesis`, `rashomon-harness` and
//! the others.
//!
//! | module | what it is for |
//! |---|---|
//! | [`cli`] | the command line |
//! | [`compare`] | simulated comparisons |
//! | [`doctor`] | which faults this machine can do |
//! | [`home`] | what runs there are, and the page of them |
//! | [`zoo`] | every planted bug, hunted in the simulator |

pub mod cli;
pub mod compare;
mod deprecated;
pub mod doctor;
pub mod exit;
pub mod home;
mod output;
pub mod zoo;

#[doc(hidden)]
#[allow(deprecated)]
pub use deprecated::{campaign, client, contract, report, sim, snapshot, target, trace, workload};

/// The former home of [`rashomon_checker::verdict::stream`].
pub mod growing {
    pub use rashomon_checker::verdict::stream::{Growing, GrowingError, INTERVAL, Repeated, Tail};
}

/// The former home of [`rashomon_harness::run::monitor`].
pub mod monitor {
    pub use rashomon_harness::run::monitor::Monitor;
}
