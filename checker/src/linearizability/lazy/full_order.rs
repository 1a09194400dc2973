//! Expands the writes and compare-and-sets that the search chose into a complete linearization.
//!
//! The other operations need no choice. A read is linearized as soon as the register's value
//! matches it. A write that nothing observes is linearized just before the first chosen write that
//! takes effect while it is pending, or when the register already holds its value.

use super::action::Action;
use super::plan::{Event, Plan, START};
use super::search::Taken;
use super::window::Window;
use super::{bit, ones};

/// Returns the linearization of all operations, as indices, given the updates `taken` that the
/// search chose.
pub(super) fn full_order(plan: &Plan, taken: &[Taken]) -> Vec<u32> {
    let mut builder = OrderBuilder {
        plan,
        window: Window::new(plan),
        is_taken: vec![false; plan.actions.len()],
        placed: vec![0; plan.widths.slots],
        order: Vec::with_capacity(plan.actions.len()),
    };
    for step in taken {
        builder.is_taken[step.op as usize] = true;
    }
    let mut value = START;
    let mut steps = taken.iter().peekable();
    for at in 0..plan.events.len() {
        while let Some(step) = steps.next_if(|step| step.at as usize == at) {
            value = builder.take(step.op, value);
        }
        builder.pass(at, value);
    }
    builder.order
}

struct OrderBuilder<'a> {
    plan: &'a Plan,
    window: Window,
    is_taken: Vec<bool>,
    /// Bit set of the pending operations that are already in the order.
    placed: Vec<u64>,
    order: Vec<u32>,
}

impl OrderBuilder<'_> {
    /// Appends the update `op` to the linearization, and returns the register's new value. If `op`
    /// is a write, pending unobserved writes go just before it. Pending operations that match the
    /// new value go just after it.
    fn take(&mut self, op: u32, value: u32) -> u32 {
        let action = self.plan.actions[op as usize];
        let Some(next) = action.apply(value) else { return value };
        if let Action::Write(_) = action {
            for word in 0..self.placed.len() {
                self.place(self.window.writes(word), word);
            }
        }
        self.order.push(op);
        for word in 0..self.placed.len() {
            self.place(self.window.satisfied_by(next, word), word);
        }
        next
    }

    /// Appends the pending operations whose bits are set in `slots` to the linearization. Skips
    /// those already in it, and those that the search placed explicitly.
    fn place(&mut self, slots: u64, word: usize) {
        for slot in ones(slots & !self.placed[word], word) {
            let op = self.window.owner(slot);
            if !self.is_taken[op as usize] {
                self.order.push(op);
                self.placed[word] |= bit(slot).1;
            }
        }
    }

    /// Advances past the event with index `at`. If it invokes an operation that matches the
    /// register's `value`, that operation is linearized at once.
    fn pass(&mut self, at: usize, value: u32) {
        self.window.forward(self.plan);
        match self.plan.events[at] {
            Event::Call(op) if self.plan.actions[op as usize] == Action::Nothing => {
                self.order.push(op);
            }
            Event::Call(op) => {
                if self.plan.actions[op as usize].is_satisfied_by(value) {
                    let (word, bit) = bit(self.plan.places[op as usize]);
                    self.place(bit, word);
                }
            }
            Event::Return(op) => {
                let (word, bit) = bit(self.plan.places[op as usize]);
                self.placed[word] &= !bit;
            }
            Event::Crash(_) | Event::Retire(_) => {}
        }
    }
}
