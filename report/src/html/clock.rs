//! Chooses the time axis of a history: recorded timestamps, or the order of events if there are
//! none.

use rashomon_harness::results::OperationLine;

/// The unit of the horizontal axis.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Clock {
    /// Nanoseconds since the run began.
    Time,
    /// Position of the event in the history. Faults have only timestamps, so they cannot be drawn
    /// on this axis.
    Rank,
}

impl Clock {
    /// Returns `Time` if all operations have timestamps, and `Rank` otherwise.
    pub(super) fn of<'a>(mut operations: impl Iterator<Item = &'a OperationLine>) -> Self {
        let timed = |line: &OperationLine| {
            line.from_ns.is_some() && (line.to_ns.is_some() || line.ret.is_none())
        };
        if operations.all(timed) { Clock::Time } else { Clock::Rank }
    }

    /// Returns the position of an operation's invocation.
    pub(super) fn from(self, line: &OperationLine) -> u64 {
        match self {
            Clock::Time => line.from_ns.unwrap_or(0),
            Clock::Rank => u64::from(line.call),
        }
    }

    /// Returns the position of an operation's completion, or `None` if it is indeterminate.
    pub(super) fn to(self, line: &OperationLine) -> Option<u64> {
        match self {
            Clock::Time => line.to_ns,
            Clock::Rank => line.ret.map(u64::from),
        }
    }
}
