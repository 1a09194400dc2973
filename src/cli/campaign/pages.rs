//! Writes the `index.html` of a campaign or a hunt.

use std::fs;
use std::path::Path;

use rashomon_harness::campaign::Triaged;
use rashomon_report::html::campaign::render_triaged;

use crate::output::OutputKind;

/// Writes the campaign's `index.html`.
pub(in crate::cli) fn write_index(directory: &Path, summary: &Triaged, baseline: Option<&Triaged>) {
    let summary = baseline.into_iter().fold(summary.clone(), Triaged::against);
    write_page(directory, "campaign", &render_triaged(&summary));
}

/// Writes `page` as the `index.html` of a campaign or hunt, and prints its path. A failure is only a
/// warning, because the results are already saved and `merge` must work on a read-only directory.
pub(in crate::cli) fn write_page(directory: &Path, noun: &str, page: &str) {
    let path = directory.join("index.html");
    match OutputKind::Page.check(&path).and_then(|()| fs::write(&path, page)) {
        Ok(()) => status!("the {noun}'s HTML report is {}", path.display()),
        Err(error) => print_stderr!("warning: cannot write {}: {error}", path.display()),
    }
}
