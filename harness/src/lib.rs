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

mod client;
pub mod embedded;
pub mod judge;
#[cfg(test)]
mod layers;
mod live_run;
mod logs;
mod migrate;
pub mod operation;
pub mod plan;
pub mod results;
mod retry;
pub mod run;
mod run_files;
mod search;
pub mod system;
mod text;
mod workload;

#[doc(hidden)]
#[rustfmt::skip]
pub mod internal;

/// The guarantees that a system claims.
pub mod guarantees {
    #[doc(no_inline)]
    pub use rashomon_checker::verdict::Guarantees;
}
