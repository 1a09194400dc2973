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
//! | [`judge`], [`results`] | the checked history, and the results |

#[doc(hidden)]
pub mod deprecated;
pub mod judge;
#[cfg(test)]
mod layers;
mod live_run;
#[doc(hidden)]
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

#[doc(hidden)]
pub use judge::cause;
#[doc(hidden)]
pub use logs::fatal;
#[doc(hidden)]
pub use plan::streams;
#[doc(hidden)]
pub use run_files::format1;
#[doc(hidden)]
pub use run_files::version;
#[doc(hidden)]
pub use search::campaign;
#[doc(hidden)]
pub use search::comparison;
#[doc(hidden)]
pub use search::hunt;
#[doc(hidden)]
pub use search::triage;
#[doc(hidden)]
pub use text::figures;
#[doc(hidden)]
pub use text::shell;
#[doc(hidden)]
pub use text::text_file;
#[doc(hidden)]
pub use workload::commands;
#[doc(hidden)]
pub use workload::script;

#[doc(no_inline)]
pub use rashomon_checker::verdict::guarantees;
#[doc(hidden)]
pub use rashomon_checker::verdict::{isolation, subject};

#[doc(hidden)]
pub use crate::deprecated::renamed::root::*;
