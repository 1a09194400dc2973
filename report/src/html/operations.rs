//! The operations of a page: those of its timeline one by one, and what can be plotted of all.
//!
//! A run of days has more operations than a browser can show, or than memory can hold with all their labels.

use std::ops::Range;

use rashomon_checker::history::{History, OpId, Operation, Outcome};
use rashomon_harness::results::{Finding, OperationLine};
use rashomon_harness::run::run_dir::RunDir;

use super::clock::Clock;
use super::plot::Buckets;

/// More operations than this are not put into a page: it would take browsers seconds to open.
const MOST: usize = 1_200_000;

/// What a page needs to know of the operations.
#[derive(Debug)]
pub struct Operations {
    /// Those of the timeline, which come after so many others.
    lines: Vec<OperationLine>,
    before: usize,
    /// How many there are.
    count: usize,
    clock: Clock,
    buckets: Option<Buckets>,
    /// The run whose logs and message record are shown with them.
    directory: Option<RunDir>,
}

impl Operations {
    /// Those of a history: all, or as many as a page can have, around the violation if there is one.
    pub fn of(history: &History, finding: Option<&Finding>) -> Self {
        let culprit = finding.map_or(0, |finding| finding.explanation.operation.0 as usize);
        let range = window(history.len(), culprit, MOST);
        let line = |place: usize| OperationLine::of(history, OpId(place as u32));
        let lines = range.clone().map(line).collect();
        let times = || history.operations().map(Times::of);
        Self::new(lines, range.start, times)
    }

    /// Adds the nodes' logs and the message record in `directory` to the page, if there are any.
    #[must_use]
    pub fn with_messages(self, directory: &RunDir) -> Self {
        Operations { directory: Some(directory.clone()), ..self }
    }

    pub(super) fn directory(&self) -> Option<&RunDir> {
        self.directory.as_ref()
    }

    fn new<All: ExactSizeIterator<Item = Times>>(
        lines: Vec<OperationLine>,
        before: usize,
        all: impl Fn() -> All,
    ) -> Self {
        let is_timed = all().all(|times| times.are_known());
        Operations {
            lines,
            before,
            directory: None,
            count: all().len(),
            clock: if is_timed { Clock::Time } else { Clock::Rank },
            buckets: is_timed.then(|| Buckets::of(all)).flatten(),
        }
    }

    /// Those of the timeline.
    pub(super) fn lines(&self) -> &[OperationLine] {
        &self.lines
    }

    /// Which of all operations these are.
    pub(super) fn range(&self) -> Range<usize> {
        self.before..self.before + self.lines.len()
    }

    /// How many there are.
    pub(super) fn count(&self) -> usize {
        self.count
    }

    /// What orders them: half a clock orders nothing.
    pub(super) fn clock(&self) -> Clock {
        self.clock
    }

    /// Latencies and rates of all; `None` without times, or with hardly an operation.
    pub(super) fn buckets(&self) -> Option<&Buckets> {
        self.buckets.as_ref()
    }
}

/// At most `most` of `all` operations, with the one at `middle` in the middle where that is possible.
pub(super) fn window(all: usize, middle: usize, most: usize) -> Range<usize> {
    let length = all.min(most);
    let start = middle.saturating_sub(length / 2).min(all - length);
    start..start + length
}

/// When an operation was invoked and returned, as far as it was recorded.
#[derive(Clone, Copy, Debug)]
pub(super) struct Times {
    pub(super) outcome: Outcome,
    pub(super) from: Option<u64>,
    pub(super) to: Option<u64>,
}

impl Times {
    fn of(operation: Operation<'_>) -> Self {
        let outcome = operation.outcome();
        let to = operation.return_time().filter(|_| outcome != Outcome::Info);
        Times { outcome, from: operation.call_time(), to }
    }

    fn are_known(self) -> bool {
        self.from.is_some() && (self.to.is_some() || self.outcome == Outcome::Info)
    }
}

#[doc(hidden)]
impl From<&[OperationLine]> for Operations {
    fn from(lines: &[OperationLine]) -> Self {
        let times = |line: &OperationLine| Times {
            outcome: line.outcome,
            from: line.from_ns,
            to: line.to_ns,
        };
        Operations::new(lines.to_vec(), 0, || lines.iter().map(times))
    }
}
