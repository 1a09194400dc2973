//! Chooses the time axis of a history: recorded timestamps, or the order of events if there are
//! none.

use rashomon_checker::internal::verdict::counterexample::OperationLine;

/// The unit of the horizontal axis.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AxisUnit {
    /// Nanoseconds since the run began.
    Time,
    /// Position of the event in the history. Faults have only timestamps, so they cannot be drawn
    /// on this axis.
    EventOrder,
}

impl AxisUnit {
    /// Chooses timestamps as the axis unit if all operations have them, and event positions
    /// otherwise.
    pub(crate) fn of<'a>(mut operations: impl Iterator<Item = &'a OperationLine>) -> Self {
        let timed = |line: &OperationLine| {
            line.from_ns.is_some() && (line.to_ns.is_some() || line.ret.is_none())
        };
        if operations.all(timed) { AxisUnit::Time } else { AxisUnit::EventOrder }
    }

    /// Returns the axis coordinate of an operation's invocation.
    pub(crate) fn invocation_coordinate(self, line: &OperationLine) -> u64 {
        match self {
            AxisUnit::Time => line.from_ns.unwrap_or(0),
            AxisUnit::EventOrder => u64::from(line.call),
        }
    }

    /// Returns the axis coordinate of an operation's completion, or `None` if the operation is
    /// indeterminate.
    pub(crate) fn completion_coordinate(self, line: &OperationLine) -> Option<u64> {
        match self {
            AxisUnit::Time => line.to_ns,
            AxisUnit::EventOrder => line.ret.map(u64::from),
        }
    }
}
