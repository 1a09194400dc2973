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

// From the bottom up: each module imports only earlier ones.
mod glossary; // The words and topics that `rashomon explain` defines.
mod document; // The document model, and its writers for the terminal, Markdown and HTML.
mod run; // The reports of one run.
mod comparison; // The reports of a comparison.
mod summary; // The reports of many runs: campaigns and hunts.

#[doc(hidden)]
#[rustfmt::skip]
pub mod internal;

use std::io;

use rashomon_harness::internal::run_files::version::Versioned;
use rashomon_harness::internal::text::text_file;
use rashomon_harness::judge::Judged;
use rashomon_harness::run::run_dir::RunDir;

use crate::run::html::navigation::{LinkUp, with_links_up};
use crate::run::html::timeline::operations::Operations;

/// Renders results for the terminal.
pub mod terminal {
    pub use crate::run::terminal::print;
}

/// An error writing a report file.
#[derive(Debug, thiserror::Error)]
#[error("cannot write {0}")]
pub struct SaveError(String, #[source] io::Error);

/// Writes `results.json` and `report.html` into the run's directory.
///
/// # Errors
/// Fails if a file cannot be written.
pub fn save(judged: &Judged, directory: &RunDir) -> Result<(), SaveError> {
    let json = Versioned::new(&judged.results).to_pretty_json();
    let operations = Operations::of_run(&judged.history, &judged.results);
    let page = run::html::render(&judged.results, &operations.with_messages(directory));
    let page = with_links_up(page, LinkUp::to_campaign_of(directory.path()).as_slice());
    for (path, contents) in [(directory.results(), json), (directory.report(), page.into())] {
        let replaced = text_file::replace(&path, contents);
        replaced.map_err(|error| SaveError(path.display().to_string(), error))?;
    }
    Ok(())
}
