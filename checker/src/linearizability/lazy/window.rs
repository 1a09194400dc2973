//! The operations that are pending at one timeline position, indexed by action and value.

use super::action::Action;
use super::plan::{Event, Lookahead, Plan};
use super::{WORD, bit};

/// Slots of the pending, non-crashed operations on one value.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Pending {
    /// Reads of the value.
    pub(super) reads: u64,
    /// Compare-and-sets that expected the value and failed.
    pub(super) mismatches: u64,
    /// Writes of the value.
    pub(super) writes: u64,
    /// Successful compare-and-sets that expect the value.
    pub(super) cas: u64,
    /// Mutators that write the value.
    pub(super) sources: u64,
}

/// The operations that are pending at one timeline position. It can move in both directions, so
/// backtracking needs no copies.
#[derive(Debug)]
pub(super) struct Window {
    at: usize,
    words: usize,
    owners: Vec<u32>,
    pending: Vec<u64>,
    by_value: Vec<Pending>,
    /// Slots of all pending writes, and of all pending failed compare-and-sets.
    writes: Vec<u64>,
    mismatches: Vec<u64>,
    /// Number of invoked crashed operations of each kind, or 0 once the kind is retired.
    invoked: Vec<u32>,
    /// The current lookahead of each value.
    ahead: Vec<Lookahead>,
    next_mismatch: u32,
}

impl Window {
    pub(super) fn new(plan: &Plan) -> Self {
        let words = plan.widths.slots;
        Window {
            at: 0,
            words,
            owners: vec![0; words * WORD],
            pending: vec![0; words],
            by_value: vec![Pending::default(); plan.values.len() * words],
            writes: vec![0; words],
            mismatches: vec![0; words],
            invoked: vec![0; plan.kinds.len()],
            ahead: plan.initial_lookahead.clone(),
            next_mismatch: plan.mismatch,
        }
    }

    /// Returns the size in bytes of the window's per-value tables.
    pub(super) fn size(plan: &Plan) -> usize {
        let value = size_of::<Lookahead>() + plan.widths.slots * size_of::<Pending>();
        plan.values.len() * value
    }

    /// Returns the current position. All earlier events have been applied.
    pub(super) fn at(&self) -> usize {
        self.at
    }

    /// Returns the operation that occupies `slot`.
    pub(super) fn owner(&self, slot: u32) -> u32 {
        self.owners[slot as usize]
    }

    /// Returns one word of the set of occupied slots.
    pub(super) fn pending(&self, word: usize) -> u64 {
        self.pending[word]
    }

    /// Returns one word of the sets of pending operations on `value`.
    pub(super) fn of(&self, value: u32, word: usize) -> Pending {
        self.by_value[value as usize * self.words + word]
    }

    /// Returns one word of the set of pending writes.
    pub(super) fn writes(&self, word: usize) -> u64 {
        self.writes[word]
    }

    /// Returns one word of the set of pending failed compare-and-sets.
    pub(super) fn mismatches(&self, word: usize) -> u64 {
        self.mismatches[word]
    }

    /// Returns one word of the set of pending operations that `value` satisfies.
    pub(super) fn satisfied_by(&self, value: u32, word: usize) -> u64 {
        let current = self.of(value, word);
        current.reads | current.writes | self.mismatches[word] & !current.mismatches
    }

    /// Returns the number of crashed operations of `kind` that have been invoked and may still be
    /// needed.
    pub(super) fn invoked(&self, kind: u32) -> u32 {
        self.invoked[kind as usize]
    }

    /// Returns the current lookahead of `value`.
    pub(super) fn ahead(&self, value: u32) -> Lookahead {
        self.ahead[value as usize]
    }

    /// Returns the rank of the next invocation of a failed compare-and-set.
    pub(super) fn next_mismatch(&self) -> u32 {
        self.next_mismatch
    }

    /// Advances past the next event.
    pub(super) fn forward(&mut self, plan: &Plan) {
        match plan.events[self.at] {
            Event::Call(op) => {
                self.toggle_pending(op, plan);
                self.advance_lookahead(op, plan);
            }
            Event::Return(op) => self.toggle_pending(op, plan),
            Event::Crash(kind) => {
                let invoked = &mut self.invoked[kind as usize];
                let op = plan.kinds[kind as usize].members[*invoked as usize];
                *invoked += 1;
                self.advance_lookahead(op, plan);
            }
            Event::Retire(kind) => self.invoked[kind as usize] = 0,
        }
        self.at += 1;
    }

    /// Moves back to the earlier position `at`.
    pub(super) fn rewind(&mut self, at: usize, plan: &Plan) {
        while self.at > at {
            self.at -= 1;
            match plan.events[self.at] {
                Event::Call(op) => {
                    self.toggle_pending(op, plan);
                    self.rewind_lookahead(op, plan);
                }
                Event::Return(op) => self.toggle_pending(op, plan),
                Event::Crash(kind) => {
                    let invoked = &mut self.invoked[kind as usize];
                    *invoked -= 1;
                    let op = plan.kinds[kind as usize].members[*invoked as usize];
                    self.rewind_lookahead(op, plan);
                }
                Event::Retire(kind) => {
                    self.invoked[kind as usize] = plan.kinds[kind as usize].members.len() as u32;
                }
            }
        }
    }

    /// Updates the lookahead when `op` is invoked.
    fn advance_lookahead(&mut self, op: u32, plan: &Plan) {
        let (action, then) = (plan.actions[op as usize], plan.ahead[op as usize]);
        if let Some(value) = action.needs() {
            let ahead = &mut self.ahead[value as usize];
            (ahead.need, ahead.observer) = (then.need, then.observer);
        }
        if let Some(value) = action.produces() {
            self.ahead[value as usize].source = then.source;
        }
        if let Action::Mismatch(_) = action {
            self.next_mismatch = then.observer;
        }
    }

    /// Restores the lookahead when the invocation of `op` is undone.
    fn rewind_lookahead(&mut self, op: u32, plan: &Plan) {
        let (action, call) = (plan.actions[op as usize], plan.calls[op as usize]);
        if let Some(value) = action.needs() {
            let ahead = &mut self.ahead[value as usize];
            // A crashed operation returns at `NEVER`, so it does not change the minimum.
            ahead.need = ahead.need.min(plan.returns[op as usize]);
            ahead.observer = call;
        }
        if let Some(value) = action.produces() {
            self.ahead[value as usize].source = call;
        }
        if let Action::Mismatch(_) = action {
            self.next_mismatch = call;
        }
    }

    /// Toggles whether `op` is pending.
    fn toggle_pending(&mut self, op: u32, plan: &Plan) {
        let (word, bit) = bit(plan.places[op as usize]);
        let words = self.words;
        let value = |value: u32| value as usize * words + word;
        match plan.actions[op as usize] {
            Action::Nothing => return,
            Action::Read(read) => self.by_value[value(read)].reads ^= bit,
            Action::Mismatch(other) => {
                self.by_value[value(other)].mismatches ^= bit;
                self.mismatches[word] ^= bit;
            }
            Action::Write(written) => {
                self.by_value[value(written)].writes ^= bit;
                self.by_value[value(written)].sources ^= bit;
                self.writes[word] ^= bit;
            }
            Action::Cas(expected, new) => {
                self.by_value[value(expected)].cas ^= bit;
                self.by_value[value(new)].sources ^= bit;
            }
        }
        self.pending[word] ^= bit;
        self.owners[plan.places[op as usize] as usize] = op;
    }
}
