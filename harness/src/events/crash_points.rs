//! Records in the history that a node reached a crash point, and reads those records back.

use rashomon_checker::history::Value;
use rashomon_checker::internal::history::event::Event;
use rashomon_nemesis::Node;
use rashomon_nemesis::internal::language::fault::crash_point::CrashPoint;

use super::fault_log::{self, FaultSpan};
use crate::notes::fields::{field, int_value, integer_field, text_field};
use crate::notes::observation::Observation;
use crate::operation::entry::Entry;

/// Fault kind recorded when a thread is suspended at a crash point, or when a crash point was never
/// reached.
pub(crate) const CRASH_POINT: &str = "crash-point";
/// Fault kind recorded for a disk error that the schedule verb `fail` injected.
pub const DISK_ERROR: &str = "disk-error";
/// Fault kind for an admin action.
pub const ADMIN: &str = "admin";
/// Fault kind for a fault that a store defines.
pub(crate) const CUSTOM: &str = "custom";

/// A crash point that a node reached while it was armed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RecordedHit {
    /// Index of the schedule step that armed the crash point, in
    /// [`Schedule::steps`](rashomon_nemesis::Schedule::steps).
    pub step: usize,
    /// The [`FaultSpan::id`] under which the suspension of the thread is recorded. The fault that
    /// is then injected has a separate ID.
    pub fault: u64,
    /// The crash point.
    pub point: CrashPoint,
    /// The node that reached the crash point.
    pub node: Node,
    /// Time at which the crash point was reached, in nanoseconds since the start of the run.
    pub time_ns: u64,
    /// The functions on the thread's stack, innermost first, as far as they are known.
    pub stack: Vec<String>,
}

/// Returns the armed crash points that nodes reached in `events`, in order of time. Each schedule
/// step appears at most once.
pub fn hits_in(events: &[Event]) -> Vec<RecordedHit> {
    let hit = |event: &Event| {
        let value = &event.value;
        let stack = field(value, "stack")?.as_list()?;
        Some(RecordedHit {
            step: usize::try_from(integer_field(value, "step")?).ok()?,
            fault: integer_field(value, "fault")?,
            point: text_field(value, "point").parse().ok()?,
            node: text_field(value, "node").parse().ok()?,
            time_ns: event.time.unwrap_or(0),
            stack: stack.iter().filter_map(Value::as_text).map(str::to_owned).collect(),
        })
    };
    let points =
        fault_log::events_of_process(events, "nemesis").filter(|event| &*event.f == CRASH_POINT);
    points.filter_map(hit).collect()
}

/// Adds the schedule step, crash point, node and stack to the history entry for a suspended thread.
/// [`hits_in`] reads them back.
pub(crate) fn with_crash_point_fields(
    mut entry: Entry,
    step: usize,
    point: &CrashPoint,
    node: Node,
    stack: &[String],
) -> Entry {
    if let Value::Map(fields) = &entry.value {
        let added = [
            ("step", int_value(step as u64)),
            ("point", Value::text(point.to_string())),
            ("node", Value::text(node.to_string())),
            ("stack", Value::list(stack.iter().map(|frame| Value::text(frame.as_str())))),
        ];
        let added = added.map(|(name, value)| (Value::text(name), value));
        entry.value = Value::map(fields.iter().cloned().chain(added));
    }
    entry
}

impl FaultSpan {
    /// Returns the stack trace, innermost function first, if this fault is a thread suspended at a
    /// crash point. The result is empty if the stack is unknown.
    pub fn stack(&self) -> Option<Vec<&str>> {
        match &self.observation {
            Some(Observation::Stack(frames)) => Some(frames.iter().map(String::as_str).collect()),
            _ => None,
        }
    }
}
