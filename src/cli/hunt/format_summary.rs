//! Formats the progress of a hunt, and the result of minimising one of its runs.

use std::path::Path;
use std::time::Duration;

use rashomon_harness::campaign::Signature;
use rashomon_harness::figures::{count, many};
use rashomon_harness::hunt::{Covered, PointCounts, Reproduction};
use rashomon_report::hunt::{elapsed, reproduction_text};

use super::output::find_run;

pub(super) fn format_progress(
    left: Duration,
    runs: usize,
    findings: usize,
    covered: &Covered,
) -> String {
    let (runs, findings) = (many(runs, "run"), many(findings, "finding"));
    let mut line = format!("{} left: {runs}, {findings}", elapsed(left.as_secs_f64()));
    let (calls, functions) = (covered.disk_calls, covered.functions);
    if calls.seen + functions.seen > 0 {
        let tried =
            |points: PointCounts| format!("{} of {}", count(points.hit), count(points.seen));
        line += &format!(
            "; {} injected at crash points, covering {} disk calls and {} functions or log lines",
            many(covered.crashes_hit, "fault"),
            tried(calls),
            tried(functions)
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
