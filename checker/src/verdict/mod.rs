//! From a history to a verdict: a [`Spec`] and a history go in, and a [`Report`] comes out.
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
//! The verdict is computed from the report's [`Findings`]. A test harness adds findings that clients cannot
//! see, such as a crashed node, by recording them in the history ([`Finding::to_value`]). Checking that history
//! then gives the verdict of the run.
//!
//! With the feature `stream`, `Spec::follow_file` checks a history while it is being written.

pub(crate) mod advice;
mod check;
mod counterexample;
mod error;
mod finding;
mod finding_rows;
pub mod guarantees;
pub(crate) mod input;
mod outcomes;
mod report;
mod spec;
#[cfg(feature = "stream")]
pub mod stream;

#[doc(hidden)]
pub use check::isolation;
#[doc(hidden)]
pub use input::subject;

#[doc(hidden)]
pub use check::etcd_report::etcd_report_files;
#[doc(hidden)]
pub use check::self_checked::SELF_CHECKED;
pub use counterexample::{Counterexample, OperationLine};
pub use error::{CheckError, EvaluationError};
pub use finding::{Finding, FindingKind, Findings, VerdictKind};
pub use input::detect::{ModelChoice, ignores_nil_reads};
pub use outcomes::{OutcomeCounter, Outcomes};
pub use report::{Memory, Milliseconds, Report};
pub use spec::{Extra, Spec};
