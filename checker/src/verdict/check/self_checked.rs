//! Histories of runs whose commands check the store themselves. Such a history has no operations:
//! its verdict follows from the findings that it records.

use crate::history::event::{Event, Process};
use crate::history::operation::History;
use crate::verdict::finding::{Finding, FindingKind, Findings};
use crate::verdict::outcomes::Outcomes;
use crate::verdict::report::Report;

/// The model of a run whose commands check the store themselves. It is also the `f` of the events
/// that mark the beginning and the end of such a run.
pub const SELF_CHECKED: &str = "commands";

/// Returns the report on `history`, if that belongs to a run whose commands check the store.
pub fn report_of(history: &History) -> Option<Report> {
    let is_marker = |event: &&Event| {
        &*event.f == SELF_CHECKED
            && matches!(&event.process, Process::Named(name) if &**name == Finding::PROCESS)
    };
    let events = history.named_events();
    let last_marker = events.iter().rfind(is_marker).filter(|_| history.is_empty())?;
    let mut findings = Findings::of_events(events);
    if last_marker.value.as_text() != Some("end") {
        let message = "the history ends before the commands did, so a failure may be missing";
        findings.add(Finding::new(FindingKind::Interrupted, message));
    }
    let mut report = Report::new(None, 0);
    SELF_CHECKED.clone_into(&mut report.model);
    report.add_outcomes_and_findings(Outcomes::default(), findings);
    Some(report)
}
