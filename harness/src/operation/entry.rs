//! A history event before it has an index and a time.

use std::sync::Arc;
use std::time::Duration;

use rashomon_checker::history::Value;
use rashomon_checker::internal::history::event::{Event, EventType, Process};

/// An event to record. The recorder adds the index and the time.
#[derive(Clone, Debug)]
pub struct Entry {
    /// The client or named process that the event belongs to.
    pub process: Process,
    /// Invocation or completion.
    pub kind: EventType,
    /// The operation's function name.
    pub f: Arc<str>,
    /// The operation's key, if it has one.
    pub key: Option<Value>,
    /// Argument or result.
    pub value: Value,
    /// The node that the request was sent to.
    pub node: Option<Arc<str>>,
    /// The error of a failed or indeterminate operation.
    pub error: Option<Value>,
}

impl Entry {
    /// Converts the entry to an event with `index` and `time`, in nanoseconds since the start of
    /// the run.
    pub fn event(self, index: u64, time: u64) -> Event {
        Event {
            index,
            time: Some(time),
            process: self.process,
            kind: self.kind,
            f: self.f,
            key: self.key,
            value: self.value,
            node: self.node,
            error: self.error,
            line: 0,
        }
    }
}

/// Converts a duration to nanoseconds, saturating at `u64::MAX`.
pub fn nanoseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}
