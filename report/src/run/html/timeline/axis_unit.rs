//! Chooses the time axis of a history: recorded times with or without a unit, or the order of events if
//! there are none.

use std::ops::Range;

use rashomon_checker::internal::verdict::counterexample::OperationLine;
use rashomon_harness::internal::text::figures;

use super::operations::OperationTimes;

/// A request over a network takes longer than this many nanoseconds. If most operations are shorter, the
/// history's times may have any unit.
const MIN_PLAUSIBLE_NS: u64 = 10_000;
/// The origin of recorded numbers is a multiple of this, so that round numbers stay round.
const ORIGIN_STEP: i128 = 1_000_000_000;
/// A first time in this range may be a Unix time in microseconds, from 2001 to 2096.
const UNIX_MICROSECONDS: Range<i128> = 1_000_000_000_000_000..4_000_000_000_000_000;
/// A first time in this range is a Unix time in nanoseconds, which is also what dates and seconds are
/// converted to.
const UNIX_NANOSECONDS: Range<i128> = UNIX_MICROSECONDS.start * 1000..UNIX_MICROSECONDS.end * 1000;

/// The unit of the horizontal axis.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AxisUnit {
    /// Nanoseconds since the run began.
    Time,
    /// The recorded numbers, whose unit is unknown.
    Number {
        /// The recorded number for the history's time 0.
        offset: i128,
        /// The recorded number from which the script counts, because its numbers have only 53 bits.
        origin: i128,
    },
    /// Position of the event in the history. Faults have only timestamps, so they cannot be drawn
    /// on this axis.
    EventOrder,
}

impl AxisUnit {
    /// Chooses the unit for a history that has these `operations`, whose times count from `offset`.
    pub(crate) fn of_history(
        operations: impl Iterator<Item = OperationTimes>,
        offset: i128,
    ) -> Self {
        let (mut short, mut long, mut first, mut last) = (0, 0, u64::MAX, 0);
        for times in operations {
            let Some(from) = times.from.filter(|_| times.has_timestamps()) else {
                return AxisUnit::EventOrder;
            };
            (first, last) = (first.min(from), last.max(from));
            match times.to.map_or(0, |to| to.saturating_sub(from)) {
                // A coarse clock of any unit gives this duration.
                0 => {}
                1..MIN_PLAUSIBLE_NS => short += 1,
                _ => long += 1,
            }
        }
        let is_brief = long == 0 && last.checked_sub(first).is_some_and(|it| it < MIN_PLAUSIBLE_NS);
        let first = offset + i128::from(first);
        let is_implausible = short > long || is_brief || UNIX_MICROSECONDS.contains(&first);
        match is_implausible && !UNIX_NANOSECONDS.contains(&first) {
            true => AxisUnit::Number { offset, origin: first - first % ORIGIN_STEP },
            false => AxisUnit::Time,
        }
    }

    /// Returns this unit if all `operations` have timestamps, and event positions otherwise.
    pub(crate) fn if_timed<'a>(
        self,
        mut operations: impl Iterator<Item = &'a OperationLine>,
    ) -> Self {
        let timed = |line: &OperationLine| {
            line.from_ns.is_some() && (line.to_ns.is_some() || line.ret.is_none())
        };
        if operations.all(timed) { self } else { AxisUnit::EventOrder }
    }

    /// Returns whether the axis shows times, so that faults have a place on it.
    pub(crate) fn has_times(self) -> bool {
        self != AxisUnit::EventOrder
    }

    /// Formats a recorded time.
    pub(crate) fn format_instant(self, time: u64) -> String {
        match self {
            AxisUnit::Number { offset, .. } => (offset + i128::from(time)).to_string(),
            AxisUnit::Time | AxisUnit::EventOrder => figures::instant(time),
        }
    }

    /// Formats the difference between two recorded times.
    pub(crate) fn format_span(self, span: u64) -> String {
        match self {
            AxisUnit::Number { .. } => span.to_string(),
            AxisUnit::Time | AxisUnit::EventOrder => figures::span(span),
        }
    }

    /// Returns the axis coordinate of an operation's invocation.
    pub(crate) fn invocation_coordinate(self, line: &OperationLine) -> u64 {
        match self {
            AxisUnit::Time | AxisUnit::Number { .. } => line.from_ns.unwrap_or(0),
            AxisUnit::EventOrder => u64::from(line.call),
        }
    }

    /// Returns the axis coordinate of an operation's completion, or `None` if the operation is
    /// indeterminate.
    pub(crate) fn completion_coordinate(self, line: &OperationLine) -> Option<u64> {
        match self {
            AxisUnit::Time | AxisUnit::Number { .. } => line.to_ns,
            AxisUnit::EventOrder => line.ret.map(u64::from),
        }
    }
}
