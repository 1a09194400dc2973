//! Builds the record of a finished run.

use std::error::Error;

use rashomon_harness::internal::run::live::with_causes;
use rashomon_harness::results::Results;
use rashomon_report::internal::run::terminal::proof::counterexample_for_summary;
use rashomon_search::triage::record::{Cell, Ending, Record};

/// Builds the record of a run that has a verdict.
pub fn record_with_verdict(cell: &Cell, results: &Results) -> Record {
    let record = Record::of(cell, results);
    // A run that crashed may also have an anomaly that the store allows, which proves nothing.
    let has_proof = record.ending == Ending::Violation && results.first_violated().is_some();
    let proof = if has_proof { counterexample_for_summary(results) } else { String::new() };
    Record { proof, ..record }
}

/// Builds the record of a run that failed with `error`, including the error's causes.
pub fn record_with_error(
    cell: &Cell,
    seed: u64,
    ending: Ending,
    error: &dyn Error,
    command: &str,
) -> Record {
    Record::new(cell, seed, ending, with_causes(error), command.to_owned())
}
