//! Expands the mutators that the search chose into a complete order.
//!
//! The other operations need no choice. A read is linearized as soon as the value matches it. An
//! absorbed write is linearized just before the first chosen write that takes effect while it is
//! pending, or when the register already holds its value.

use super::action::Action;
use super::plan::{Event, Plan, START};
use super::search::Taken;
use super::window::Window;
use super::{bit, ones};

/// Returns the complete order, as operation indices.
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
    /// Appends the mutator `op`, with the writes that it absorbs and the operations that it
    /// satisfies. Returns the new value.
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

    /// Appends the operations in `slots` that are neither in the order already nor chosen by the
    /// search.
    fn place(&mut self, slots: u64, word: usize) {
        for slot in ones(slots & !self.placed[word], word) {
            let op = self.window.owner(slot);
            if !self.is_taken[op as usize] {
                self.order.push(op);
                self.placed[word] |= bit(slot).1;
            }
        }
    }

    /// Advances past the event at position `at`.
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
