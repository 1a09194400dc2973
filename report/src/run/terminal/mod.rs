//! The terminal summary of a run: the verdict, its cause, and how to reproduce it.
//!
//! | module | purpose |
//! |---|---|
//! | `counterexample_diagram` | the counterexample as a timeline, with nodes and faults |
//! | `details` | the additional output of `--verbose` |
//! | `proof` | the operations of a counterexample, as a diagram or a list |

pub(crate) mod counterexample_diagram;
pub(crate) mod details;
pub mod proof;
pub mod run_summary;
#[cfg(test)]
mod tests;

use rashomon_harness::results::Results;

use super::terminal::run_summary::format_run;
use crate::document::look::Look;

/// Formats the summary of a run without colours or wrapping, for programs that use Rashomon as a
/// library.
pub fn print(results: &Results) -> String {
    format_run(results, &Look::default()).into_ansi()
}
