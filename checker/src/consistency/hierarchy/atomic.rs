//! Checks whether the registers of a trace are linearizable, optionally with shifted operation
//! times.
//!
//! Values in a trace are unique, so the zone algorithm decides this in linear time (Gibbons &
//! Korach 1997). Each value is identified by the node that wrote it.

use super::trace::{Access, Source, Trace};
use crate::history::{NEVER, ValueId};
use crate::linearizability::{Budget, Outcome, Problem, decide_register};
use crate::model::{Call, CasRegister, RegisterOperation};

/// An operation on one key, with its invocation and completion times.
#[derive(Clone, Copy, Debug)]
pub(super) struct Interval {
    pub(super) call: u64,
    pub(super) ret: u64,
    operation: RegisterOperation,
    pub(super) node: u32,
}

impl Interval {
    /// Returns a copy with the given invocation and completion times.
    pub(super) fn at(self, call: u64, ret: u64) -> Self {
        Interval { call, ret, ..self }
    }

    /// Returns whether this is a plain read, not a write or a compare-and-set.
    pub(super) fn is_read(&self) -> bool {
        matches!(self.operation, RegisterOperation::Read(_))
    }
}

/// Completion time of an operation that never completes.
pub(super) const ENDLESS: u64 = u64::MAX;

/// Returns the operations of each key, with event ranks as times.
pub(super) fn intervals(trace: &Trace) -> Vec<Vec<Interval>> {
    let mut keys: Vec<Vec<Interval>> = vec![Vec::new(); trace.objects()];
    for (number, node) in (0u32..).zip(&trace.nodes) {
        let value = |source| match source {
            Source::Initial => ValueId::NOT_INTERNED,
            Source::Of(write) => ValueId(write),
        };
        let operation = match (node.access, trace.cas_write(number)) {
            (Access::Read(source), Some(write)) => {
                RegisterOperation::Cas(value(source), ValueId(write))
            }
            (Access::Read(source), None) => RegisterOperation::Read(value(source)),
            (Access::Write, _) if trace.cas_read(number).is_some() => continue,
            (Access::Write, _) => RegisterOperation::Write(ValueId(number)),
        };
        let ret = if node.ret == NEVER { ENDLESS } else { u64::from(node.ret) };
        let interval = Interval { call: u64::from(node.call), ret, operation, node: number };
        keys[node.object as usize].push(interval);
    }
    keys
}

/// Returns whether the operations of one key are linearizable, or `None` if the budget runs out.
/// Intervals that share an endpoint are concurrent.
pub(super) fn is_linearizable(intervals: &[Interval], budget: &Budget) -> Option<bool> {
    // At equal times, invocations sort before completions.
    let mut points: Vec<(u64, bool, usize)> = Vec::with_capacity(2 * intervals.len());
    for (position, interval) in intervals.iter().enumerate() {
        points.push((interval.call, false, position));
        if interval.ret != ENDLESS {
            points.push((interval.ret, true, position));
        }
    }
    points.sort_unstable();
    let mut calls = Vec::with_capacity(intervals.len());
    let mut positions = vec![0; intervals.len()];
    for (rank, (_, is_end, position)) in (0u32..).zip(points) {
        if !is_end {
            positions[position] = calls.len();
            let Interval { operation, node, .. } = intervals[position];
            calls.push(Call { id: crate::history::OpId(node), operation, call: rank, ret: NEVER });
        } else {
            let call: &mut Call<RegisterOperation> = &mut calls[positions[position]];
            call.ret = rank;
        }
    }
    let specification = CasRegister::plain();
    let problem =
        Problem { specification: &specification, start: &ValueId::NOT_INTERNED, calls: &calls };
    match decide_register(&problem, budget)? {
        Outcome::Linearizable(_) => Some(true),
        Outcome::Violation { .. } => Some(false),
        Outcome::Exhausted { .. } => None,
    }
}
