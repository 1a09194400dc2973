//! What came out of a run, for terminals and browsers.
//!
//! [`Results`](rashomon_harness::results::Results) is the data, and its JSON is for programs; everything
//! here renders it. A new form is a file, and a line in [`save`] if every run is to have it.
//!
//! | module | what it renders |
//! |---|---|
//! | [`terminal`] | the end of a run, as text |
//! | [`html`] | one page without anything to be fetched |
//! | [`comparison`] | systems side by side, as text |
//! | [`campaign`] | many runs, by kind of violation |
//! | [`home`] | all runs of a directory |
//! | [`topics`] | what the words mean that verdicts use |
//! | [`cases`] | many verdicts, for continuous integration |

pub mod campaign;
pub mod cases;
pub mod comparison;
pub mod home;
pub mod html;
mod stacks;
pub mod terminal;
pub mod topics;

use std::fs;
use std::io;

use rashomon_harness::format1::with_old_names;
use rashomon_harness::judge::Judged;
use rashomon_harness::results::OperationLine;
use rashomon_harness::run::FINAL_READERS;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::version::Versioned;

/// A file of a report could not be written.
#[derive(Debug, thiserror::Error)]
#[error("cannot write {0}")]
pub struct SaveError(String, #[source] io::Error);

/// Writes `results.json` and `report.html` into the run's directory.
///
/// # Errors
/// When a file cannot be written.
pub fn save(judged: &Judged, directory: &RunDir) -> Result<(), SaveError> {
    let json = format!("{:#}", with_old_names(&Versioned::new(&judged.results))).into_bytes();
    let operations = html::Operations::of(&judged.history, judged.results.finding.as_ref());
    let page = html::render(&judged.results, &operations.with_messages(directory));
    for (path, contents) in [(directory.results(), json), (directory.report(), page.into())] {
        if let Err(error) = fs::write(&path, contents) {
            // Half a file would be taken for a damaged run.
            let _ = fs::remove_file(&path);
            return Err(SaveError(path.display().to_string(), error));
        }
    }
    Ok(())
}

/// Who performed an operation.
fn who(line: &OperationLine) -> String {
    match (&line.client, line.process.checked_sub(FINAL_READERS)) {
        (Some(name), _) => terminal::one_line(name),
        (None, None) => format!("process {}", line.process),
        (None, Some(reader)) => format!("final read {}", reader + 1),
    }
}
