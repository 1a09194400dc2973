//! The events that mark the beginning and the end of a live run in its history.
//!
//! A killed run records no finding. Only its missing end shows that the final reads may be incomplete.

use super::check::self_checked::SELF_CHECKED;
use super::finding::{Finding, FindingKind};
use crate::history::event::{Event, Process};

/// The `f` of the markers. A run whose commands check the store has [`SELF_CHECKED`] instead.
pub const RUN: &str = "run";
/// The value of the first marker.
pub const BEGIN: &str = "begin";
/// The value of the last marker.
pub const END: &str = "end";

pub(super) fn is_marker(event: &Event) -> bool {
    matches!(&event.process, Process::Named(name) if &**name == Finding::PROCESS)
        && [RUN, SELF_CHECKED].contains(&&*event.f)
}

/// Returns the finding that `events` have the beginning of a run, but not its end.
pub fn missing_end(events: &[Event]) -> Option<Finding> {
    let last = events.iter().rfind(|event| is_marker(event))?;
    let message = "the history ends before the run did: it was killed, or is still in progress";
    (last.value.as_text() != Some(END)).then(|| Finding::new(FindingKind::Interrupted, message))
}
