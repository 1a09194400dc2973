//! Records crash point hits in the history, and reads them back.

use rashomon_checker::history::{Event, History, Value};
use rashomon_nemesis::{CrashPoint, Node};

use super::fault_log::{self, FaultSpan};
use super::recorder::Entry;

/// Fault kind for a thread held at a crash point, and for a point that was never reached.
pub(super) const CRASH_POINT: &str = "crash-point";
/// Fault kind for a disk error injected by `fail`.
pub(super) const DISK_ERROR: &str = "disk-error";
/// Fault kind for an admin action.
pub(super) const ADMIN: &str = "admin";

const STACK: &str = "stack: ";
const CALLED_BY: &str = " < ";
const NO_STACK: &str = "the stack is unknown";

/// A crash point that a node reached while it was armed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RecordedHit {
    /// The index of its step in [`Schedule::steps`](rashomon_nemesis::Schedule::steps).
    pub step: usize,
    /// The [`FaultSpan::id`] of the hold. The fault that the step then injects has a separate ID.
    pub fault: u64,
    /// The crash point.
    pub point: CrashPoint,
    /// The node that reached it.
    pub node: Node,
    /// Time of the hit, in nanoseconds since the start of the run.
    pub time_ns: u64,
    /// The functions on the thread's stack, innermost first, as far as they are known.
    pub stack: Vec<String>,
}

/// Returns the armed crash points that nodes reached, in order of time. A step occurs at most once.
pub fn hits(history: &History) -> Vec<RecordedHit> {
    hits_in(history.named_events())
}

/// Like [`hits`], for the events of a history.
pub fn hits_in(events: &[Event]) -> Vec<RecordedHit> {
    let hit = |event: &Event| {
        let value = &event.value;
        let stack = fault_log::field(value, "stack")?.as_list()?;
        Some(RecordedHit {
            step: usize::try_from(fault_log::integer(value, "step")?).ok()?,
            fault: fault_log::integer(value, "fault")?,
            point: fault_log::text(value, "point").parse().ok()?,
            node: fault_log::text(value, "node").parse().ok()?,
            time_ns: event.time.unwrap_or(0),
            stack: stack.iter().filter_map(Value::as_text).map(str::to_owned).collect(),
        })
    };
    let points = fault_log::events_of(events, "nemesis").filter(|event| &*event.f == CRASH_POINT);
    points.filter_map(hit).collect()
}

/// Adds the fields that [`hits`] reads to the entry of a hold.
pub(super) fn with_hit(
    mut entry: Entry,
    step: usize,
    point: &CrashPoint,
    node: Node,
    stack: &[String],
) -> Entry {
    if let Value::Map(fields) = &entry.value {
        let added = [
            ("step", fault_log::number(step as u64)),
            ("point", Value::text(point.to_string())),
            ("node", Value::text(node.to_string())),
            ("stack", Value::list(stack.iter().map(|frame| Value::text(frame.as_str())))),
        ];
        let added = added.map(|(name, value)| (Value::text(name), value));
        entry.value = Value::map(fields.iter().cloned().chain(added));
    }
    entry
}

/// Formats a stack for [`FaultSpan::observed`], which carries it into the results.
pub(super) fn describe_stack(stack: &[String]) -> String {
    if stack.is_empty() { NO_STACK.to_owned() } else { format!("{STACK}{}", stack.join(CALLED_BY)) }
}

impl FaultSpan {
    /// Returns the stack, innermost function first, if this fault is a thread held at a crash point. The stack is
    /// empty if it is unknown.
    pub fn stack(&self) -> Option<Vec<&str>> {
        match self.observed.strip_prefix(STACK) {
            _ if self.kind != CRASH_POINT => None,
            Some(stack) => Some(stack.split(CALLED_BY).collect()),
            None => (self.observed == NO_STACK).then(Vec::new),
        }
    }
}
