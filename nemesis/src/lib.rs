//! Fault injection: fault definitions, schedules, and the code that executes them.
//!
//! ```
//! use rashomon_nemesis::{FaultPlan, Schedule};
//!
//! let schedule: Schedule = "at 1s cut leader | rest for 2s; at 5s kill n2".parse()?;
//! let faults = FaultPlan::Given(schedule);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! A [`Schedule`] specifies which fault happens when. It can target roles (`leader`, `minority`)
//! rather than specific nodes. When a fault is due, it is resolved against the current cluster,
//! which gives an [`Action`] on concrete links and nodes. Real processes and the simulator execute
//! the same actions.

// From the bottom up: each module imports only earlier ones.
mod language; // Faults, node selectors and schedules, written and random.
mod os; // System calls, external commands and the clean-up journal.
mod inject; // Faults on real networks, clocks, disks and processes.

#[doc(hidden)]
#[rustfmt::skip]
pub mod internal;

pub use language::action::Action;
pub use language::fault::file_fault::FileFault;
pub use language::fault::link_fault::{LinkFault, Rate};
pub use language::fault::message_kind::MessageKind;
pub use language::fault::node_fault::{Jump, NodeFault, Part, Percent};
pub use language::fault::shutdown::Shutdown;
pub use language::grudge::{Block, Direction, Grudge};
pub use language::nodes::Node;
pub use language::schedule::Schedule;
pub use language::schedule::random::generate::{FaultKind, FaultKinds};
pub use language::schedule::random::plan::FaultPlan;
