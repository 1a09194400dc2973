//! Runs a test against any system: drives clients, injects faults, records the history and checks it.
//!
//! ```
//! use std::time::{Duration, SystemTime};
//!
//! use rashomon_harness::plan::Request;
//! use rashomon_harness::results::VerdictKind;
//! use rashomon_harness::run::{Runner, run_dir::RunDir};
//! use rashomon_harness::system::System;
//!
//! /// Tests `system` for ten seconds under partitions and kills.
//! async fn test(system: &dyn System) -> Result<VerdictKind, Box<dyn std::error::Error>> {
//!     let mut request = Request::default();
//!     request.time_limit = Duration::from_secs(10);
//!     request.nemesis = Some("partition,kill".parse()?);
//!     let plan = request.plan(system)?;
//!     let directory = RunDir::create("runs".as_ref(), "example", SystemTime::now())?;
//!     Ok(Runner::new(system, &plan).run(&directory).await?.judged.results.verdict)
//! }
//! ```
//!
//! `rashomon_systems::find` returns a built-in system. To test your own, implement [`system::System`],
//! as `examples/system.rs` does.
//!
//! | module | purpose |
//! |---|---|
//! | [`system`], [`retry`] | the traits that a system implements, and the outcome of one attempt |
//! | [`operation`], [`workload`] | client operations, and their generators |
//! | [`plan`] | the configuration of a run |
//! | [`run`] | runs a plan on real processes |
//! | [`embedded`] | stores that are Rust libraries |
//! | [`judge`], [`results`] | the checked history, and the results |
//!
//! The other modules are internal, and hidden from this documentation.
//!
//! | module | purpose |
//! |---|---|
//! | `client` | connections, status queries and retries |
//! | `live_run`, `run_files` | the driver of a run on real processes, and the files that it stores |
//! | `search` | many runs: campaigns, hunts, comparisons, and the grouping of their violations |
//! | `logs`, `text` | the nodes' log lines, and formatting |
//! | `facts` | the facts that stored runs hold only as text |

pub mod client;
pub mod embedded;
#[doc(hidden)]
pub mod facts;
pub mod judge;
#[cfg(test)]
mod layers;
mod live_run;
pub mod logs;
pub mod operation;
pub mod plan;
pub mod results;
pub mod retry;
pub mod run;
mod run_files;
mod search;
pub mod system;
mod text;
pub mod workload;

#[doc(no_inline)]
pub use rashomon_checker::verdict::guarantees;
#[doc(hidden)]
pub use rashomon_checker::verdict::{isolation, subject};

// For the other crates of this workspace.
#[doc(hidden)]
pub use self::{
    judge::cause, logs::fatal, plan::streams, run_files::format1, run_files::version,
    search::campaign, search::comparison, search::hunt, search::pool, search::triage,
    text::figures, text::shell, text::text_file, workload::commands, workload::script,
};
