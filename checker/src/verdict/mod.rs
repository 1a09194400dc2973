//! From a history to a verdict: a [`Spec`](spec::Spec) and a history go in, and a [`Report`] comes out.
//!
//! This is what `rashomon check` does. The format and the model are detected unless the spec names them:
//!
//! ```
//! # let directory = tempfile::tempdir()?;
//! # let path = directory.path().join("history.log");
//! # std::fs::write(&path, "0 :invoke :write 1\n0 :ok :write 1\n1 :invoke :read nil\n1 :ok :read 2\n")?;
//! use rashomon_checker::{Spec, VerdictKind};
//!
//! let report = Spec::new().check_file(&path)?;
//! println!("{}: {}", report.verdict().as_str(), report.why());
//! assert_eq!(report.verdict(), VerdictKind::Violation);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! The verdict is computed from the report's [`Findings`](finding::Findings). A test harness adds findings that clients cannot
//! see, such as a crashed node, by recording them in the history ([`Finding::to_value`](finding::Finding::to_value)). Checking that history
//! then gives the verdict of the run.
//!
//! With the feature `stream`, `Spec::follow_file` checks a history while it is being written.

mod advice;
pub(crate) mod check;
pub(crate) mod counterexample;
mod doubts;
pub(crate) mod error;
pub(crate) mod finding;
pub(crate) mod guarantees;
pub(crate) mod input;
pub(crate) mod outcomes;
pub(crate) mod process_exit;
mod report;
pub(crate) mod run_markers;
pub(crate) mod spec;
#[cfg(feature = "stream")]
pub(crate) mod stream;

pub use crate::model::budget::Limit;
#[cfg(feature = "program")]
pub use crate::program::model::ModelProgram;
pub use crate::transactions::level::Level;
pub use error::CheckError;
pub use guarantees::Guarantees;
pub use input::detect::ModelChoice;
pub use report::Report;
#[cfg(feature = "stream")]
pub use stream::Stream;

/// The models that a check can be asked for.
pub mod subject {
    pub use crate::verdict::input::subject::Subject;
}
