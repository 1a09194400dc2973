//! Checks whether each register of a history is linearizable, optionally with shifted operation
//! times.
//!
//! Every read is already matched to one write, so the zone algorithm of Gibbons & Korach (1997)
//! decides this without searching. Each value is identified by the index of the write that stored
//! it.

use super::reads_from::{Access, ReadSource, ReadsFromHistory};
use crate::engines::zones::register::decide as decide_register;
use crate::history::operation::{NEVER, OpId};
use crate::history::value::intern::ValueId;
use crate::model::Call;
use crate::model::budget::Budget;
use crate::model::objects::cas_register::{CasRegister, RegisterOperation};
use crate::model::problem::{Outcome, Problem};

/// An operation on one key, with its invocation and completion times.
#[derive(Clone, Copy, Debug)]
pub(super) struct TimedOperation {
    pub(super) call: u64,
    pub(super) ret: u64,
    operation: RegisterOperation,
    pub(super) node: u32,
}

impl TimedOperation {
    /// Returns a copy with the given invocation and completion times.
    pub(super) fn with_times(self, call: u64, ret: u64) -> Self {
        TimedOperation { call, ret, ..self }
    }

    /// Returns whether this is a plain read, not a write or a compare-and-set.
    pub(super) fn is_read(&self) -> bool {
        matches!(self.operation, RegisterOperation::Read(_))
    }
}

/// Sentinel completion time for an operation that never completes.
pub(super) const NEVER_COMPLETES: u64 = u64::MAX;

/// Returns the operations of each key, using positions in the history as their invocation and
/// completion times.
pub(super) fn operations_by_key(reads_from: &ReadsFromHistory) -> Vec<Vec<TimedOperation>> {
    let mut keys: Vec<Vec<TimedOperation>> = vec![Vec::new(); reads_from.key_count()];
    for (number, node) in (0u32..).zip(&reads_from.nodes) {
        let value = |source| match source {
            ReadSource::Initial => ValueId::NOT_INTERNED,
            ReadSource::Write(write) => ValueId(write),
        };
        let operation = match (node.access, reads_from.cas_write(number)) {
            (Access::Read(source), Some(write)) => {
                RegisterOperation::Cas(value(source), ValueId(write))
            }
            (Access::Read(source), None) => RegisterOperation::Read(value(source)),
            (Access::Write, _) if reads_from.cas_read(number).is_some() => continue,
            (Access::Write, _) => RegisterOperation::Write(ValueId(number)),
        };
        let ret = if node.ret == NEVER { NEVER_COMPLETES } else { u64::from(node.ret) };
        let interval = TimedOperation { call: u64::from(node.call), ret, operation, node: number };
        keys[node.object as usize].push(interval);
    }
    keys
}

/// Returns whether the operations of one key are linearizable, or `None` if that is not proved.
/// Intervals that share an endpoint are concurrent.
pub(super) fn is_linearizable(intervals: &[TimedOperation], budget: &Budget) -> Option<bool> {
    // At equal times, invocations sort before completions.
    let mut points: Vec<(u64, bool, usize)> = Vec::with_capacity(2 * intervals.len());
    for (position, interval) in intervals.iter().enumerate() {
        points.push((interval.call, false, position));
        if interval.ret != NEVER_COMPLETES {
            points.push((interval.ret, true, position));
        }
    }
    points.sort_unstable();
    let mut calls = Vec::with_capacity(intervals.len());
    let mut positions = vec![0; intervals.len()];
    for (rank, (_, is_end, position)) in (0u32..).zip(points) {
        if !is_end {
            positions[position] = calls.len();
            let TimedOperation { operation, node, .. } = intervals[position];
            calls.push(Call { id: OpId(node), operation, call: rank, ret: NEVER });
        } else {
            let call: &mut Call<RegisterOperation> = &mut calls[positions[position]];
            call.ret = rank;
        }
    }
    let specification = CasRegister::plain();
    let problem =
        Problem { specification: &specification, start: &ValueId::NOT_INTERNED, calls: &calls };
    match decide_register(&problem, budget)? {
        Outcome::Linearizable(order) => problem.is_solved_by(&order).then_some(true),
        Outcome::Violation { .. } => Some(false),
        Outcome::Exhausted { .. } => None,
    }
}
