//! From a history to a verdict.

mod counterexample;
mod finding;
pub mod guarantees;
pub mod isolation;
pub mod subject;

pub use counterexample::{Counterexample, OperationLine};
pub use finding::{Finding, FindingKind, Findings, VerdictWord};
