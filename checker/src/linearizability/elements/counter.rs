//! Linearizability check for a counter whose additions all have the same amount, so that only their
//! number matters.
//!
//! The engine scans the events, and increments the counter only when it must: when an addition
//! completes that has not been applied, or when a read of a higher value completes. Additions are
//! applied in order of completion, and pending reads are linearized when the counter reaches their
//! value. Different amounts are not supported, because matching a read would be the subset-sum
//! problem. Additions that return the sum are left to the general search, which their results make
//! fast.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use rustc_hash::FxHashMap;

use super::run_engine;
use super::timeline::timeline;
use crate::history::NEVER;
use crate::linearizability::{Budget, Outcome, Problem};
use crate::model::{Call, Counter, CounterOperation, Sum};

use CounterOperation::{Add, AddAndTell, Read};

/// Checks a counter's history for linearizability. Returns `None` (unsupported) if the additions
/// have different amounts, or if they return the sum.
pub(crate) fn decide(problem: &Problem<'_, Counter>, budget: &Budget) -> Option<Outcome<Sum>> {
    let calls = problem.calls;
    if calls.iter().any(|call| matches!(call.operation, AddAndTell { .. })) {
        return None;
    }
    let amount = |call: &Call<CounterOperation>| match call.operation {
        Add(amount) if amount != 0 => Some(amount),
        _ => None,
    };
    let mut amounts = calls.iter().filter_map(amount);
    let step = amounts.next().unwrap_or(1);
    if amounts.any(|amount| amount != step) {
        return None;
    }
    let height = |read: i128| {
        let above = read - problem.start.sum;
        let height = usize::try_from(above / step).ok();
        height.filter(|&height| height <= calls.len() && above % step == 0)
    };
    // Memory needed per operation: two events, an entry in the linearization, and at most one entry
    // among the pending additions or reads.
    let bytes = calls.len() * (3 * size_of::<u32>() + size_of::<(u32, u32)>());
    run_engine(budget, bytes, |meter| {
        let mut scan = CounterScan { done: vec![false; calls.len()], ..CounterScan::default() };
        for event in timeline(calls) {
            meter.poll_deadline()?;
            let index = event.call();
            let call = &calls[index as usize];
            match (call.operation, event.is_return()) {
                (_, true) if scan.done[index as usize] => {}
                (Add(0), false) => scan.linearize(index),
                (Add(_) | AddAndTell { .. }, false) => {
                    scan.pending.push(Reverse((call.ret, index)));
                }
                (Read(_), false) if call.ret == NEVER => {}
                (Read(value), false) => match height(value) {
                    Some(height) if height == scan.height => scan.linearize(index),
                    Some(height) => scan.waiting.entry(height).or_default().push(index),
                    None => {}
                },
                (_, true) => {
                    // Apply pending additions until this operation is linearized. If it is a read
                    // of a value that the counter cannot reach, the additions run out, and that is
                    // a violation.
                    while !scan.done[index as usize] {
                        if !scan.apply_next_addition() {
                            return Ok(Some(Err(index)));
                        }
                    }
                }
            }
        }
        Ok(Some(Ok(scan.order)))
    })
}

/// State of the single pass over a counter's history.
#[derive(Default)]
struct CounterScan {
    /// Number of additions applied.
    height: usize,
    /// Pending additions, earliest completion first.
    pending: BinaryHeap<Reverse<(u32, u32)>>,
    /// Pending reads that wait for the counter to reach the value that they returned. The key is
    /// the total number of additions needed for that value.
    waiting: FxHashMap<usize, Vec<u32>>,
    done: Vec<bool>,
    order: Vec<u32>,
}

impl CounterScan {
    fn linearize(&mut self, index: u32) {
        self.done[index as usize] = true;
        self.order.push(index);
    }

    fn apply_next_addition(&mut self) -> bool {
        let Some(Reverse((_, index))) = self.pending.pop() else { return false };
        self.height += 1;
        self.linearize(index);
        for reader in self.waiting.remove(&self.height).unwrap_or_default() {
            self.linearize(reader);
        }
        true
    }
}
