//! Formats the progress of a hunt, and the result of minimising one of its runs.

use std::path::Path;
use std::time::Duration;

use rashomon_campaign::internal::runner::reported::find_run;
use rashomon_harness::internal::judge::signature::Signature;
use rashomon_harness::internal::text::figures::{count, many};
use rashomon_report::internal::summary::hunt::elapsed;
use rashomon_report::internal::summary::hunt::view::reproduction_text;
use rashomon_search::hunt::state::Reproduction;
use rashomon_search::hunt::summary::Covered;

pub(super) fn format_progress(
    left: Duration,
    runs: usize,
    bugs: usize,
    covered: &Covered,
) -> String {
    let (runs, bugs) = (many(runs, "run"), many(bugs, "finding"));
    let mut line = format!("{} left: {runs}, {bugs}", elapsed(left.as_secs_f64()));
    let drilled = covered.activities.iter().filter(|activity| activity.runs > 0);
    let interrupted: usize = drilled.clone().map(|activity| activity.interrupted).sum();
    if !covered.activities.is_empty() {
        line += &format!(
            "; drills of {} of {} activities, with {}",
            count(drilled.count()),
            count(covered.activities.len()),
            many(interrupted, "interruption")
        );
    }
    line
}

/// Formats the result of `rashomon shrink RUN`.
pub(super) fn format_reproduction(
    signature: &Signature,
    found: &Reproduction,
    directory: &Path,
) -> String {
    reproduction_text(signature, found, &|run| find_run(run, &[directory.to_owned()]))
}
