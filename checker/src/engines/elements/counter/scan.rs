//! Checks a counter whose additions all go in one direction, as if each could take effect one unit
//! at a time. That only allows more orders, and none if all additions have the same amount.
//!
//! The scan moves the counter only when it must: when an addition completes that has not been
//! applied, or when a read of a higher value completes. Additions are applied in order of completion,
//! and pending reads are linearized when the counter reaches their value.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::{amount, observed_sum};
use crate::engines::elements::OrderOrViolation;
use crate::engines::elements::timeline::timeline;
use crate::history::operation::NEVER;
use crate::model::Call;
use crate::model::objects::counter::{CounterOperation, ReturnedSum};

/// Scans `calls` from the sum `start`. `unit` must divide all amounts, and have their sign. The order
/// is a linearization only if no amount is more than one unit, and no addition returns the sum.
pub(super) fn scan(
    calls: &[Call<CounterOperation>],
    start: i128,
    unit: i128,
    convention: ReturnedSum,
) -> OrderOrViolation {
    let units = Vec::from_iter(calls.iter().map(|call| amount(call.operation) / unit));
    let mut scan = CounterScan { units, ..CounterScan::default() };
    // The height at which each read takes effect, if it can.
    let mut heights = vec![None; calls.len()];
    for event in timeline(calls) {
        let (index, call) = (event.call(), &calls[event.call() as usize]);
        let sum = observed_sum(call.operation, convention).filter(|_| call.ret != NEVER);
        if event.is_return() {
            let height = sum.map_or(Some(0), |_| heights[index as usize]);
            if !height.is_some_and(|height| scan.rise_to(height)) {
                return Err(index);
            }
            // No pending addition completes earlier, so this one is applied first.
            scan.rise_to(scan.height + scan.units[index as usize]);
            continue;
        }
        if scan.units[index as usize] > 0 {
            scan.pending.push(Reverse((call.ret, index)));
        } else if call.operation == CounterOperation::Add(0) {
            scan.order.push(index);
        }
        if let Some(above) = sum.map(|sum| sum - start)
            && above % unit == 0
            && above / unit >= scan.height
        {
            heights[index as usize] = Some(above / unit);
            scan.waiting.push(Reverse((above / unit, index)));
            scan.linearize_reads();
        }
    }
    Ok(scan.order)
}

/// State of the single pass over a counter's history.
#[derive(Default)]
struct CounterScan {
    /// Number of units applied.
    height: i128,
    /// Number of units that each operation has yet to add.
    units: Vec<i128>,
    /// Pending additions, earliest completion first.
    pending: BinaryHeap<Reverse<(u32, u32)>>,
    /// Pending reads with the height that they wait for, lowest first.
    waiting: BinaryHeap<Reverse<(i128, u32)>>,
    order: Vec<u32>,
}

impl CounterScan {
    /// Applies pending additions until the counter is at least at `height`. Returns `false` if they
    /// run out.
    fn rise_to(&mut self, height: i128) -> bool {
        while self.height < height {
            let Some(&Reverse((_, index))) = self.pending.peek() else { return false };
            let units = &mut self.units[index as usize];
            let applied = (height - self.height).min(*units);
            *units -= applied;
            self.height += applied;
            if *units == 0 {
                self.pending.pop();
                self.order.push(index);
            }
            self.linearize_reads();
        }
        true
    }

    fn linearize_reads(&mut self) {
        while let Some(&Reverse((height, index))) = self.waiting.peek()
            && height <= self.height
        {
            self.waiting.pop();
            self.order.push(index);
        }
    }
}
