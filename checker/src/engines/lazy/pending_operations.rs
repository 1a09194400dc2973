//! A cursor into a register's events that tracks the pending operations, indexed by function and
//! value.

use super::action::RegisterAction;
use super::preprocess::{Event, NextUses, PreparedHistory};
use super::{WORD_BITS, set_bit_indices, word_and_mask};

/// Bit sets of the pending operations that involve one register value. Indeterminate operations are
/// not included.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct PendingOnValue {
    /// Reads of the value.
    pub(super) reads: u64,
    /// Compare-and-sets that expected the value and failed.
    pub(super) mismatches: u64,
    /// Writes of the value.
    pub(super) writes: u64,
    /// Successful compare-and-sets that expect the value.
    pub(super) cas: u64,
    /// Writes of the value, and successful compare-and-sets that write it.
    pub(super) sources: u64,
}

/// A cursor into the list of events that tracks which operations are pending there. It can move in
/// both directions, so backtracking needs no copies.
#[derive(Clone, Debug)]
pub(super) struct PendingOperations {
    at: usize,
    words: usize,
    owners: Vec<u32>,
    pending: Vec<u64>,
    by_value: Vec<PendingOnValue>,
    /// Bit sets of all pending writes, and of all pending failed compare-and-sets.
    writes: Vec<u64>,
    mismatches: Vec<u64>,
    /// For each group of identical indeterminate operations, how many have been invoked. Reset to 0
    /// once nothing can observe the group's value any more.
    invoked: Vec<u32>,
    /// The groups whose entry in `invoked` is not 0, in no particular order.
    active_groups: Vec<u32>,
    /// For each register value, the history positions of its next read and write by operations that
    /// have not been invoked yet.
    ahead: Vec<NextUses>,
    next_mismatch: u32,
}

impl PendingOperations {
    pub(super) fn new(plan: &PreparedHistory) -> Self {
        let words = plan.widths.slots;
        PendingOperations {
            at: 0,
            words,
            owners: vec![0; words * WORD_BITS],
            pending: vec![0; words],
            by_value: vec![PendingOnValue::default(); plan.values.len() * words],
            writes: vec![0; words],
            mismatches: vec![0; words],
            invoked: vec![0; plan.kinds.len()],
            active_groups: Vec::new(),
            ahead: plan.initial_next_uses.clone(),
            next_mismatch: plan.mismatch,
        }
    }

    /// Returns the memory that a cursor over `plan` needs for its per-value tables, in bytes.
    pub(super) fn size(plan: &PreparedHistory) -> usize {
        let value = size_of::<NextUses>() + plan.widths.slots * size_of::<PendingOnValue>();
        plan.values.len() * value
    }

    /// Returns the index of the next event. All earlier events have been applied.
    pub(super) fn event_index(&self) -> usize {
        self.at
    }

    /// Returns the pending operation that has the bit index `slot`.
    pub(super) fn operation_in_slot(&self, slot: u32) -> u32 {
        self.owners[slot as usize]
    }

    /// Returns one 64-bit word of the bit set of pending operations.
    pub(super) fn pending_bits(&self, word: usize) -> u64 {
        self.pending[word]
    }

    /// Returns one 64-bit word of each bit set of the pending operations that involve `value`.
    pub(super) fn pending_on_value(&self, value: u32, word: usize) -> PendingOnValue {
        self.by_value[value as usize * self.words + word]
    }

    /// Returns one 64-bit word of the bit set of pending writes.
    pub(super) fn pending_writes(&self, word: usize) -> u64 {
        self.writes[word]
    }

    /// Returns one 64-bit word of the bit set of pending failed compare-and-sets.
    pub(super) fn pending_failed_cas(&self, word: usize) -> u64 {
        self.mismatches[word]
    }

    /// Returns one 64-bit word of the bit set of pending operations that are valid, and change
    /// nothing, while the register holds `value`.
    pub(super) fn satisfied_by(&self, value: u32, word: usize) -> u64 {
        let current = self.pending_on_value(value, word);
        current.reads | current.writes | self.mismatches[word] & !current.mismatches
    }

    /// Returns how many of the identical indeterminate operations in group `kind` have been
    /// invoked, or 0 once nothing can observe their value any more.
    pub(super) fn invoked_in_group(&self, kind: u32) -> u32 {
        self.invoked[kind as usize]
    }

    /// Returns the groups of identical indeterminate operations that can take effect here.
    pub(super) fn active_groups(&self) -> &[u32] {
        &self.active_groups
    }

    /// Returns the pending operations that are not indeterminate.
    pub(super) fn operations(&self) -> impl Iterator<Item = u32> {
        let slots = (0..self.words).flat_map(|word| set_bit_indices(self.pending[word], word));
        slots.map(|slot| self.operation_in_slot(slot))
    }

    /// Returns a copy of this cursor at the event with index `at`.
    pub(super) fn moved_to(&self, at: usize, plan: &PreparedHistory) -> Self {
        let mut moved = self.clone();
        moved.rewind(at, plan);
        while moved.at < at {
            moved.advance_one_event(plan);
        }
        moved
    }

    /// Returns the history positions of the next read and write of `value`, among the operations
    /// that have not been invoked yet.
    pub(super) fn next_uses_of(&self, value: u32) -> NextUses {
        self.ahead[value as usize]
    }

    /// Returns the history position of the next invocation of a compare-and-set that fails.
    pub(super) fn next_mismatch(&self) -> u32 {
        self.next_mismatch
    }

    /// Advances past the next event.
    pub(super) fn advance_one_event(&mut self, plan: &PreparedHistory) {
        match plan.events[self.at] {
            Event::Call(op) => {
                self.toggle_pending(op, plan);
                self.advance_next_uses(op, plan);
            }
            Event::Return(op) => self.toggle_pending(op, plan),
            Event::InvokeIndeterminate(kind) => {
                let invoked = self.invoked[kind as usize];
                self.set_invoked(kind, invoked + 1);
                self.advance_next_uses(plan.kinds[kind as usize].members[invoked as usize], plan);
            }
            Event::RetireGroup(kind) => self.set_invoked(kind, 0),
        }
        self.at += 1;
    }

    /// Moves back to the earlier event with index `at`.
    pub(super) fn rewind(&mut self, at: usize, plan: &PreparedHistory) {
        while self.at > at {
            self.at -= 1;
            match plan.events[self.at] {
                Event::Call(op) => {
                    self.toggle_pending(op, plan);
                    self.rewind_next_uses(op, plan);
                }
                Event::Return(op) => self.toggle_pending(op, plan),
                Event::InvokeIndeterminate(kind) => {
                    let invoked = self.invoked[kind as usize] - 1;
                    self.set_invoked(kind, invoked);
                    let op = plan.kinds[kind as usize].members[invoked as usize];
                    self.rewind_next_uses(op, plan);
                }
                Event::RetireGroup(kind) => {
                    self.set_invoked(kind, plan.kinds[kind as usize].members.len() as u32);
                }
            }
        }
    }

    fn set_invoked(&mut self, kind: u32, count: u32) {
        let previous = std::mem::replace(&mut self.invoked[kind as usize], count);
        if count == 0 {
            self.active_groups.retain(|&active| active != kind);
        } else if previous == 0 {
            self.active_groups.push(kind);
        }
    }

    /// Moves the cursor's lookup table of upcoming reads and writes past the invocation of `op`.
    fn advance_next_uses(&mut self, op: u32, plan: &PreparedHistory) {
        let (action, then) = (plan.actions[op as usize], plan.ahead[op as usize]);
        if let Some(value) = action.required_value() {
            let ahead = &mut self.ahead[value as usize];
            (ahead.need, ahead.observer) = (then.need, then.observer);
        }
        if let Some(value) = action.written_value() {
            self.ahead[value as usize].source = then.source;
        }
        if let RegisterAction::Mismatch(_) = action {
            self.next_mismatch = then.observer;
        }
    }

    /// Undoes [`Self::advance_next_uses`] when the cursor moves back over the invocation of `op`.
    fn rewind_next_uses(&mut self, op: u32, plan: &PreparedHistory) {
        let (action, call) = (plan.actions[op as usize], plan.calls[op as usize]);
        if let Some(value) = action.required_value() {
            let ahead = &mut self.ahead[value as usize];
            // An indeterminate operation completes at `NEVER`, so it does not change the minimum.
            ahead.need = ahead.need.min(plan.returns[op as usize]);
            ahead.observer = call;
        }
        if let Some(value) = action.written_value() {
            self.ahead[value as usize].source = call;
        }
        if let RegisterAction::Mismatch(_) = action {
            self.next_mismatch = call;
        }
    }

    /// Adds `op` to the bit sets of pending operations, or removes it if it is already there.
    fn toggle_pending(&mut self, op: u32, plan: &PreparedHistory) {
        let (word, bit) = word_and_mask(plan.places[op as usize]);
        let words = self.words;
        let value = |value: u32| value as usize * words + word;
        match plan.actions[op as usize] {
            RegisterAction::Nothing => return,
            RegisterAction::Read(read) => self.by_value[value(read)].reads ^= bit,
            RegisterAction::Mismatch(other) => {
                self.by_value[value(other)].mismatches ^= bit;
                self.mismatches[word] ^= bit;
            }
            RegisterAction::Write(written) => {
                self.by_value[value(written)].writes ^= bit;
                self.by_value[value(written)].sources ^= bit;
                self.writes[word] ^= bit;
            }
            RegisterAction::Cas(expected, new) => {
                self.by_value[value(expected)].cas ^= bit;
                self.by_value[value(new)].sources ^= bit;
            }
        }
        self.pending[word] ^= bit;
        self.owners[plan.places[op as usize] as usize] = op;
    }
}
