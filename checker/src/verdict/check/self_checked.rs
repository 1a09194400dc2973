//! Histories of runs whose commands check the store themselves. Such a history has no operations:
//! its verdict follows from the findings that it records.

use crate::history::event::Event;
use crate::history::operation::History;
use crate::verdict::finding::Findings;
use crate::verdict::outcomes::Outcomes;
use crate::verdict::report::Report;
use crate::verdict::run_markers;

/// The model of a run whose commands check the store themselves. It is also the `f` of the events
/// that mark the beginning and the end of such a run.
pub const SELF_CHECKED: &str = "commands";

/// Returns the report on `history`, if that belongs to a run whose commands check the store.
pub fn report_of(history: &History) -> Option<Report> {
    let events = history.named_events();
    let is_marker = |event: &Event| run_markers::is_marker(event) && &*event.f == SELF_CHECKED;
    if !history.is_empty() || !events.iter().any(is_marker) {
        return None;
    }
    let mut findings = Findings::of_events(events);
    findings.extend(run_markers::missing_end(events));
    let mut report = Report::new(None, 0);
    SELF_CHECKED.clone_into(&mut report.model);
    report.add_outcomes_and_findings(Outcomes::default(), findings);
    Some(report)
}
