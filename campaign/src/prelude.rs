//! The items that most tests need, from all of Rashomon's crates.
//!
//! - To test a store that is a Rust library, implement [`Embedded`], and run a
//!   [`Test`]. For a single run, give a [`Plan`] to a
//!   [`Runner`].
//! - To check the operations of your own test, record them with a [`Recorder`], and describe the
//!   correct behaviour with a [`SequentialModel`].
//! - To check a history file, use a [`Spec`].

#[doc(no_inline)]
pub use rashomon_checker::{
    Options, Recorder, Report, SequentialModel, Spec, TypedHistory, VerdictKind,
    consistency::Clocks, history::Value, verdict::guarantees::Guarantees,
};
#[doc(no_inline)]
pub use rashomon_harness::embedded::{Embedded, InProcess, Network, Setup, StartError};
#[doc(no_inline)]
pub use rashomon_harness::{
    operation::Operation, plan::Plan, retry::Attempt, run::Runner, run::run_dir::RunDir,
    system::System,
};
#[doc(no_inline)]
pub use rashomon_nemesis::{FaultPlan, Node, Schedule};
#[doc(no_inline)]
pub use rashomon_report::save;

#[doc(no_inline)]
pub use crate::Test;
