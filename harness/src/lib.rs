//! Runs a test against any system: drives clients, injects faults, records the history and checks it.
//!
//! ```
//! use std::time::{Duration, SystemTime};
//!
//! use rashomon_checker::VerdictKind;
//! use rashomon_harness::plan::Plan;
//! use rashomon_harness::run::{Runner, run_dir::RunDir};
//! use rashomon_harness::system::System;
//!
//! /// Tests three nodes of `system` for ten seconds, with the seed 1.
//! async fn test(system: &dyn System) -> Result<VerdictKind, Box<dyn std::error::Error>> {
//!     let plan = Plan::new(system.profile(3)?, 3, 1, Duration::from_secs(10));
//!     let directory = RunDir::create("runs".as_ref(), "example", SystemTime::now())?;
//!     Ok(Runner::new(system, &plan).run(&directory).await?.judged.results.verdict)
//! }
//! ```
//!
//! To test your own system, implement [`system::System`], as `examples/system.rs` does.
//!
//! | module | purpose |
//! |---|---|
//! | [`system`], [`guarantees`] | the traits that a system implements, and what it claims |
//! | [`operation`] | client operations, and their outcomes |
//! | [`plan`] | the configuration of a run |
//! | [`run`] | runs a plan |
//! | [`embedded`] | stores that are Rust libraries |
//! | [`judge`], [`results`] | the checked history, and the results |

// From the bottom up: each module imports only earlier ones.
mod text; // Figures, and the files that users write.
mod logs; // The severity and the templates of log lines.
mod notes; // What a run records that cannot change its verdict.
mod directory; // The directory of a run.
pub mod operation; // Operations and their outcomes.
mod retry; // Whether and where an operation is sent again.
mod migrate; // Converts stored files to the current format.
mod run_files; // A run's inputs, logs and secrets.
mod streams; // The random streams that follow from a seed.
mod workload; // Generators of operations, and the user's commands.
mod events; // The faults and leaders in a history.
pub mod plan; // Every choice of one run.
pub mod results; // What a run has found.
pub mod system; // The traits of a system under test.
mod planning; // Turns a request into a plan.
mod client; // Connections to a store's nodes.
mod coordinator; // The decisions of a run, as a state machine.
pub mod judge; // Turns a history into results.
pub mod run; // Drives the coordinator against a real system.
pub mod embedded; // Stores that are Rust libraries.

#[doc(hidden)]
#[rustfmt::skip]
pub mod internal;

/// The guarantees that a system claims.
pub mod guarantees {
    #[doc(no_inline)]
    pub use rashomon_checker::verdict::Guarantees;
}
