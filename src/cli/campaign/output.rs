//! Prints the summary of a campaign or a hunt, and saves its entries for a file of known issues.

use std::path::Path;

use rashomon_campaign::internal::runner::page;
use rashomon_report::internal::summary::SummaryView;

use crate::cli::shared::known::KnownOption;
use crate::cli::{look, plain_look, print, write_stderr};

/// Writes the entries of `view` to `directory`, and records in `view` where they are. A failure is
/// only a warning, because `merge` must work on a read-only directory.
pub(in crate::cli) fn save_entries(view: &mut SummaryView, directory: &Path, known: &KnownOption) {
    if let Err(error) = page::save_entries(view, directory, known.path()) {
        print_stderr!("warning: {error}");
    }
}

/// Prints `view` as text. It goes to standard error if standard output has another format.
pub(in crate::cli) fn print_view(view: &SummaryView, has_other_format: bool) {
    if has_other_format {
        write_stderr(view.to_styled(&plain_look()));
    } else {
        print(view.to_styled(&look()));
    }
}
