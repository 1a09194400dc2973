//! Renders the results of a run for terminals and browsers.
//!
//! ```
//! use rashomon_harness::judge::Judged;
//! use rashomon_harness::run::run_dir::RunDir;
//!
//! /// Writes `results.json` and `report.html`, and prints the summary.
//! fn report(judged: &Judged, directory: &RunDir) -> Result<(), rashomon_report::SaveError> {
//!     rashomon_report::save(judged, directory)?;
//!     print!("{}", rashomon_report::terminal::print(&judged.results));
//!     Ok(())
//! }
//! ```
//!
//! [`Results`](rashomon_harness::results::Results) holds the data, and programs read it as JSON. To
//! add an output format, add a module, and call it from [`save`] if every run should produce it.
//!
//! Modules without a link are internal, and hidden from this documentation.
//!
//! | module | purpose |
//! |---|---|
//! | [`terminal`], `html` | the summary and the page of one run |
//! | `document` | one document model, written for the terminal, as Markdown or as HTML |
//! | `summary`, `campaign`, `hunt`, `comparison` | the results of many runs |
//! | `finding`, `cases`, `home` | bug reports, results for CI, and the list of runs |
//! | `topics`, `wording` | the glossary, and the sentences that all formats share |

pub mod campaign;
pub mod cases;
pub mod comparison;
pub mod document;
pub mod finding;
pub mod home;
pub mod html;
pub mod hunt;
pub mod summary;
pub mod terminal;
pub mod topics;
mod wording;

use std::io;

use rashomon_harness::format1::with_old_names;
use rashomon_harness::judge::Judged;
use rashomon_harness::results::OperationLine;
use rashomon_harness::run::FINAL_READERS;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::version::Versioned;

#[doc(hidden)]
pub use wording::known;

/// An error writing a report file.
#[derive(Debug, thiserror::Error)]
#[error("cannot write {0}")]
pub struct SaveError(String, #[source] io::Error);

/// Writes `results.json` and `report.html` into the run's directory.
///
/// # Errors
/// Fails if a file cannot be written.
pub fn save(judged: &Judged, directory: &RunDir) -> Result<(), SaveError> {
    let json = format!("{:#}", with_old_names(&Versioned::new(&judged.results))).into_bytes();
    let operations = html::Operations::of_run(&judged.history, &judged.results);
    let page = html::render(&judged.results, &operations.with_messages(directory));
    for (path, contents) in [(directory.results(), json), (directory.report(), page.into())] {
        let replaced = rashomon_harness::text_file::replace(&path, contents);
        replaced.map_err(|error| SaveError(path.display().to_string(), error))?;
    }
    Ok(())
}

/// Returns the display name of the client that performed an operation.
fn client_name(line: &OperationLine) -> String {
    match (&line.client, line.process.checked_sub(FINAL_READERS)) {
        (Some(name), _) => terminal::one_line(name),
        (None, None) => format!("process {}", line.process),
        (None, Some(reader)) => format!("final read {}", reader + 1),
    }
}
