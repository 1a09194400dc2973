//! The operations of a report: a window of them for the timeline, and aggregates of all for the
//! plots.
//!
//! A run that lasts days has more operations than a browser can display, or than fit in memory with
//! their labels.

use std::ops::Range;

use rashomon_checker::History;
use rashomon_checker::internal::explain::valid_order::{FindOrders, ObjectOrder};
use rashomon_checker::internal::history::operation::{OpId, Operation, Outcome};
use rashomon_checker::internal::model::built_in::Model;
use rashomon_checker::internal::verdict::counterexample::{Counterexample, OperationLine};
use rashomon_checker::internal::verdict::guarantees::{LINEARIZABLE, Row, Status};
use rashomon_harness::internal::notes::note::Note;
use rashomon_harness::internal::workload::commands::executions::Executions;
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;

use super::axis_unit::AxisUnit;
use super::executions::ExecutionBar;
use super::orders::encode_orders;
use crate::run::html::plots::plot::TimeBuckets;

/// Maximum number of operations on a page. With more, browsers take seconds to open it.
const MAX_OPERATIONS: usize = 1_200_000;

/// Maximum number of operations whose order a page shows.
const MAX_ORDERED_OPERATIONS: usize = 50_000;
/// Maximum size of that order in bytes: a base amount, plus an amount for each operation on the page.
/// That is under a fifth of the rest of the page.
const MAX_ORDER_BYTES: (usize, usize) = (7_000, 2);

/// The operation data needed to render a report.
#[derive(Debug)]
pub struct Operations {
    /// The operations on the timeline.
    lines: Vec<OperationLine>,
    /// Index in the history of the first operation in `lines`.
    first_index: usize,
    /// Total number of operations in the history.
    count: usize,
    clock: AxisUnit,
    buckets: Option<TimeBuckets>,
    /// Directory of the run whose logs and messages the report includes.
    directory: Option<RunDir>,
    /// The executions of the user's commands, which the timeline draws beside the operations.
    executions: Vec<ExecutionBar>,
    omitted_executions: usize,
    /// A valid order of each key, as [`encode_orders`] returns it, or nothing.
    orders: String,
}

impl Operations {
    /// Collects the operations of `history`. If there are too many for one page, keeps those around
    /// the counterexample, or else the first ones.
    pub fn of(history: &History, counterexample: Option<&Counterexample>) -> Self {
        let culprit = counterexample
            .map_or(0, |counterexample| counterexample.explanation.operation.0 as usize);
        let range = centred_window(history.len(), culprit, MAX_OPERATIONS);
        let line = |index: usize| OperationLine::of(history, OpId(index as u32));
        let lines = range.clone().map(line).collect();
        let times = || history.operations().map(OperationTimes::of);
        Self::new(lines, range.start, history.time_origin(), times)
    }

    /// Like [`Self::of`], for a run. Includes a valid order if the run was checked for linearizability.
    pub(crate) fn of_run(history: &History, results: &Results) -> Self {
        let counterexample = results.counterexample.as_ref();
        let is_decided = |row: &Row| {
            row.guarantee == LINEARIZABLE && row.given && row.verdict != Status::Unknown
        };
        let model = results
            .model
            .parse::<Model>()
            .ok()
            .filter(|_| results.guarantees.iter().any(is_decided));
        Self::of(history, counterexample).in_nanoseconds().with_orders(
            history,
            counterexample,
            &|wanted| wanted.with_model(model.as_ref()?),
        )
    }

    /// States that the times are nanoseconds, as in every run, however short its operations are.
    fn in_nanoseconds(self) -> Self {
        Operations {
            clock: if self.clock.has_times() { AxisUnit::Time } else { self.clock },
            ..self
        }
    }

    /// Adds the valid orders that `find` returns. If they are too large, they cover only the operations
    /// around the counterexample, or else the first ones.
    #[must_use]
    pub fn with_orders(
        self,
        history: &History,
        counterexample: Option<&Counterexample>,
        find: &dyn Fn(FindOrders<'_>) -> Option<Vec<ObjectOrder>>,
    ) -> Self {
        let focus = counterexample.map(|counterexample| counterexample.explanation.operation);
        let max_bytes = MAX_ORDER_BYTES.0 + MAX_ORDER_BYTES.1 * self.lines.len();
        let mut count = history.len().min(MAX_ORDERED_OPERATIONS);
        while count > 0 {
            let window = centred_window(history.len(), focus.map_or(0, |id| id.0 as usize), count);
            let window = window.start as u32..window.end as u32;
            let Some(found) = find(FindOrders { history, witness: None, window, focus }) else {
                break;
            };
            let orders = encode_orders(&found);
            if orders.len() <= max_bytes {
                return Operations { orders, ..self };
            }
            // Aim a tenth below the limit.
            count = count * max_bytes / orders.len() * 9 / 10;
        }
        self
    }

    pub(crate) fn orders(&self) -> &str {
        &self.orders
    }

    /// Makes the report include the nodes' logs, the recorded network messages and the executions
    /// of commands from `directory`, if there are any.
    #[must_use]
    pub fn with_messages(self, directory: &RunDir) -> Self {
        let executions = if self.clock.has_times() {
            Executions::read(directory)
        } else {
            Executions::default()
        };
        Operations {
            directory: Some(directory.clone()),
            executions: ExecutionBar::all(&executions, self.count as u32),
            omitted_executions: executions.omitted,
            ..self.in_nanoseconds()
        }
    }

    /// Returns the notes in the stored results of the operations' run, if it has any.
    pub(crate) fn stored_notes(&self) -> Option<Vec<Note>> {
        Some(Results::read(self.directory.as_ref()?).ok()??.notes)
    }

    pub(crate) fn executions(&self) -> &[ExecutionBar] {
        &self.executions
    }

    /// Returns the number of executions that the run did not keep.
    pub(crate) fn omitted_executions(&self) -> usize {
        self.omitted_executions
    }

    pub(crate) fn directory(&self) -> Option<&RunDir> {
        self.directory.as_ref()
    }

    fn new<All: ExactSizeIterator<Item = OperationTimes>>(
        lines: Vec<OperationLine>,
        first_index: usize,
        time_origin: i128,
        all: impl Fn() -> All,
    ) -> Self {
        let clock = AxisUnit::of_history(all(), time_origin);
        Operations {
            lines,
            first_index,
            directory: None,
            executions: Vec::new(),
            omitted_executions: 0,
            orders: String::new(),
            count: all().len(),
            clock,
            buckets: clock.has_times().then(|| TimeBuckets::of(all)).flatten(),
        }
    }

    /// Returns the operations on the timeline.
    pub(crate) fn lines(&self) -> &[OperationLine] {
        &self.lines
    }

    /// Returns the indices in the history of the operations on the timeline.
    pub(crate) fn range(&self) -> Range<usize> {
        self.first_index..self.first_index + self.lines.len()
    }

    /// Returns the total number of operations in the history.
    pub(crate) fn count(&self) -> usize {
        self.count
    }

    /// Returns the time axis, which uses timestamps only if all operations have them.
    pub(crate) fn clock(&self) -> AxisUnit {
        self.clock
    }

    /// Returns the latencies and rates of all operations, or `None` if the times have no unit or
    /// there are too few operations.
    pub(crate) fn buckets(&self) -> Option<&TimeBuckets> {
        self.buckets.as_ref().filter(|_| self.clock == AxisUnit::Time)
    }
}

/// Returns a range of at most `limit` of the indices `0..total`, centred on `middle` where
/// possible.
pub(crate) fn centred_window(total: usize, middle: usize, limit: usize) -> Range<usize> {
    let length = total.min(limit);
    let start = middle.saturating_sub(length / 2).min(total - length);
    start..start + length
}

/// An operation's outcome, and its invocation and completion times if they were recorded.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OperationTimes {
    pub(crate) outcome: Outcome,
    pub(crate) from: Option<u64>,
    pub(crate) to: Option<u64>,
}

impl OperationTimes {
    fn of(operation: Operation<'_>) -> Self {
        let outcome = operation.outcome();
        let to = operation.return_time().filter(|_| outcome != Outcome::Info);
        OperationTimes { outcome, from: operation.call_time(), to }
    }

    pub(super) fn has_timestamps(self) -> bool {
        self.from.is_some() && (self.to.is_some() || self.outcome == Outcome::Info)
    }
}

impl From<&[OperationLine]> for Operations {
    fn from(lines: &[OperationLine]) -> Self {
        let times = |line: &OperationLine| OperationTimes {
            outcome: line.outcome,
            from: line.from_ns,
            to: line.to_ns,
        };
        Operations::new(lines.to_vec(), 0, 0, || lines.iter().map(times))
    }
}
