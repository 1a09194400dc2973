//! Writes the last version of the page of a campaign or a hunt.

use std::path::{Path, PathBuf};

use rashomon_campaign::internal::runner::page;
use rashomon_campaign::internal::runner::stored::Stored;
use rashomon_report::internal::run::html::navigation::CAMPAIGN_PAGE;
use rashomon_report::internal::summary::SummaryView;
use rashomon_report::internal::summary::campaign::view::view;
use rashomon_report::internal::summary::stage::Stage;
use rashomon_search::campaign::summary::Summary;

/// Returns the stage at which the runs ended.
pub(in crate::cli) fn last_stage(is_interrupted: bool) -> Stage {
    if is_interrupted { Stage::Interrupted } else { Stage::Finished }
}

/// Writes the page of the campaign `stored`, and returns its path.
pub(in crate::cli) fn write_index(
    directory: &Path,
    summary: &Summary,
    baseline: Option<&Summary>,
    stored: &Stored,
    stage: Stage,
) -> Option<PathBuf> {
    let summary = baseline.into_iter().fold(summary.clone(), Summary::against);
    let mut view = view(&summary, None);
    stored.note_earlier_plans(&mut view);
    write_page(directory, &view, stored, stage)
}

/// Writes the page of a campaign or hunt, and returns its path. A failure is only a warning, because
/// the results are already saved and `merge` must work on a read-only directory.
pub(in crate::cli) fn write_page(
    directory: &Path,
    view: &SummaryView,
    stored: &Stored,
    stage: Stage,
) -> Option<PathBuf> {
    let written = page::write_page(directory, view, stored, stage);
    if let Err(error) = &written {
        print_stderr!("warning: cannot write {}: {error}", directory.join(CAMPAIGN_PAGE).display());
    }
    written.ok()
}
