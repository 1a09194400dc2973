//! The items that most tests need, from all of Rashomon's crates.
//!
//! - To test a store that is a Rust library, implement [`Embedded`], and run a
//!   [`Test`]. For a single run, give a [`Plan`] to a
//!   [`Runner`].
//! - To check the operations of your own test, record them with a [`Recorder`], and describe the
//!   correct behaviour with a [`SequentialModel`].
//! - To check a history file, use a [`Spec`].

#[doc(no_inline)]
pub use {
    crate::Test,
    rashomon_checker::consistency::Clocks,
    rashomon_checker::history::Value,
    rashomon_checker::verdict::{Guarantees, Report},
    rashomon_checker::{Options, Recorder, SequentialModel, Spec, TypedHistory, VerdictKind},
    rashomon_harness::embedded::{
        AppliedLog, Attempt, BufferedDisk, Embedded, InProcess, Network, Setup, StartError,
    },
    rashomon_harness::operation::Operation,
    rashomon_harness::plan::Plan,
    rashomon_harness::run::{Runner, run_dir::RunDir},
    rashomon_harness::system::System,
    rashomon_nemesis::{FaultPlan, Node, Schedule},
    rashomon_report::save,
};
