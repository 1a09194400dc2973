//! Expands the writes and compare-and-sets that the search chose into a complete linearization.
//!
//! The other operations need no choice. A read is linearized as soon as the register's value
//! matches it. A write that nothing observes is linearized just before the first chosen write that
//! takes effect while it is pending, or when the register already holds its value.

use super::action::RegisterAction;
use super::pending_operations::PendingOperations;
use super::preprocess::{Event, PreparedHistory, START_VALUE};
use super::search::AppliedUpdate;
use super::{set_bit_indices, word_and_mask};

/// Returns the linearization of all operations, as indices, given the updates `taken` that the
/// search chose.
pub(super) fn full_order(plan: &PreparedHistory, taken: &[AppliedUpdate]) -> Vec<u32> {
    let mut builder = OrderBuilder {
        plan,
        window: PendingOperations::new(plan),
        is_taken: vec![false; plan.actions.len()],
        placed: vec![0; plan.widths.slots],
        order: Vec::with_capacity(plan.actions.len()),
    };
    for step in taken {
        builder.is_taken[step.op as usize] = true;
    }
    let mut value = START_VALUE;
    let mut steps = taken.iter().peekable();
    for at in 0..plan.events.len() {
        while let Some(step) = steps.next_if(|step| step.at as usize == at) {
            value = builder.append_update(step.op, value);
        }
        builder.advance_past_event(at, value);
    }
    builder.order
}

struct OrderBuilder<'a> {
    plan: &'a PreparedHistory,
    window: PendingOperations,
    is_taken: Vec<bool>,
    /// Bit set of the pending operations that are already in the order.
    placed: Vec<u64>,
    order: Vec<u32>,
}

impl OrderBuilder<'_> {
    /// Appends the update `op` to the linearization, and returns the register's new value. If `op`
    /// is a write, pending unobserved writes go just before it. Pending operations that match the
    /// new value go just after it.
    fn append_update(&mut self, op: u32, value: u32) -> u32 {
        let action = self.plan.actions[op as usize];
        let Some(next) = action.apply_to_value(value) else { return value };
        if let RegisterAction::Write(_) = action {
            for word in 0..self.placed.len() {
                self.append_pending(self.window.pending_writes(word), word);
            }
        }
        self.order.push(op);
        for word in 0..self.placed.len() {
            self.append_pending(self.window.satisfied_by(next, word), word);
        }
        next
    }

    /// Appends the pending operations whose bits are set in `slots` to the linearization. Skips
    /// those already in it, and those that the search placed explicitly.
    fn append_pending(&mut self, slots: u64, word: usize) {
        for slot in set_bit_indices(slots & !self.placed[word], word) {
            let op = self.window.operation_in_slot(slot);
            if !self.is_taken[op as usize] {
                self.order.push(op);
                self.placed[word] |= word_and_mask(slot).1;
            }
        }
    }

    /// Advances past the event with index `at`. If the event is an invocation, and the operation is
    /// valid for the register's `value` without changing it, appends the operation to the
    /// linearization.
    fn advance_past_event(&mut self, at: usize, value: u32) {
        self.window.advance_one_event(self.plan);
        match self.plan.events[at] {
            Event::Call(op) if self.plan.actions[op as usize] == RegisterAction::Nothing => {
                self.order.push(op);
            }
            Event::Call(op) => {
                if self.plan.actions[op as usize].is_satisfied_by(value) {
                    let (word, bit) = word_and_mask(self.plan.places[op as usize]);
                    self.append_pending(bit, word);
                }
            }
            Event::Return(op) => {
                let (word, bit) = word_and_mask(self.plan.places[op as usize]);
                self.placed[word] &= !bit;
            }
            Event::InvokeIndeterminate(_) | Event::RetireGroup(_) => {}
        }
    }
}
