//! One run of any system: clients work, faults strike, a recorder writes down, and then there is a verdict.
//!
//! To test something of your own, implement [`system::System`] and hand it to a [`run::Runner`] with a
//! plan, which a [`plan::Request`] builds.
//!
//! | module | what it is for |
//! |---|---|
//! | [`operation`], [`script`] | what clients do, as data |
//! | [`workload`] | where operations come from |
//! | [`system`] | what a system under test must offer |
//! | [`pursuit`] | what a client may conclude from answers |
//! | [`plan`] | a run before it is run |
//! | [`run`] | a run, as a state machine without I/O, and its driver for real processes |
//! | [`guarantees`] | what systems guarantee, and so by what they are judged |
//! | [`subject`] | what a history is judged as: an object, a collection, transactions |
//! | [`judge`], [`isolation`], [`results`] | from a history to a verdict |
//! | [`cause`] | why it is that verdict: what was so with the nodes, and what to look for |
//! | [`streams`] | what is drawn from the seed of a run |
//! | [`comparison`] | systems side by side |
//! | [`campaign`] | many runs, and one answer |
//! | [`hunt`] | campaigns that choose their own runs |
//! | [`version`], [`format1`] | the version in stored files, and the format of the first release |

pub mod campaign;
pub mod cause;
pub mod comparison;
#[doc(hidden)]
pub mod deprecated;
pub mod figures;
pub mod format1;
pub mod hunt;
pub mod judge;
pub mod operation;
pub mod plan;
pub mod pursuit;
pub mod results;
pub mod run;
pub mod script;
pub mod shell;
pub mod streams;
pub mod system;
pub mod text_file;
pub mod version;
pub mod workload;

pub use rashomon_checker::verdict::{guarantees, isolation, subject};
