//! Move generation for the register search: which updates (writes and compare-and-sets) to try
//! before an operation returns, and which search configurations are dead ends.
//!
//! These updates may take effect before the returning operation:
//!
//! - every compare-and-set that matches the current value and is not indeterminate, because it may
//!   get no other chance;
//! - a write of a different value that a pending operation needs now: the returning operation, a
//!   read or failed compare-and-set that is not linearized yet, or an unapplied compare-and-set. An
//!   indeterminate compare-and-set takes effect only to meet such a need, and then needs its own
//!   expected value;
//! - a write of the current value, if another write can be overwritten by it, unobserved, before a
//!   compare-and-set changes the value. (A compare-and-set cannot hide a write in this way.)
//!
//! Among identical operations, only the first to return is tried. All other updates can equally
//! take effect later.
//!
//! Writes are restricted further. Suppose that a read and a write of its value are both pending,
//! and that no other operation can ever observe that write. The pair then fits before any other
//! write at no cost, so it is linearized first. The possible observers of a write are precomputed:
//! an operation cannot observe the write if another update lies entirely between them in real time.
//!
//! Three kinds of constraint can rule out a move: an operation may not return yet, an operation has
//! already taken effect, or all indeterminate operations of a kind are used up. Such a constraint
//! is *blamed*: it is added to the frame's conflict set, which explains the failure if all moves
//! fail. Nothing is blamed for moves that are ruled out for other reasons, or added.

use super::action::RegisterAction;
use super::pending_operations::PendingOnValue;
use super::search::RegisterSearch;
use super::{set_bit_indices, word_and_mask};

/// A write or compare-and-set that the search could linearize next. Candidates that should be tried
/// first compare lower.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct CandidateUpdate {
    /// `false` if the candidate is the operation that is about to return, which is tried first.
    is_other: bool,
    /// `true` if the candidate is indeterminate, and the search saves such operations.
    is_rationed: bool,
    /// `true` if the operation that is about to return would be impossible directly after this
    /// candidate.
    is_detour: bool,
    ret: u32,
    /// Among indeterminate operations, writes are saved, because they apply to every value.
    is_write: bool,
    op: u32,
    /// Whether the candidate is a compare-and-set that the search may skip. That happens only when
    /// the search starts in the middle of the history, where the operation may already have taken
    /// effect.
    is_optional: bool,
}

impl RegisterSearch<'_> {
    /// Returns `true` if the search must branch at the return of `op`.
    pub(super) fn must_branch_at_return(&mut self, op: u32) -> bool {
        if !self.may_return(op) {
            return true;
        }
        let is_choice = match self.plan.actions[op as usize] {
            RegisterAction::Write(value) => self.may_be_observed(op, value),
            RegisterAction::Cas(..) => true,
            RegisterAction::Nothing | RegisterAction::Read(_) | RegisterAction::Mismatch(_) => {
                false
            }
        };
        if is_choice && self.has_taken_effect(op) {
            let (word, bit) = word_and_mask(self.plan.places[op as usize]);
            self.add_applied_to_conflict_set(word, bit);
        }
        is_choice && !self.has_taken_effect(op)
    }

    /// Pushes the updates that could be linearized now on the candidate stack, with the most
    /// promising on top. The operation `returning` is tried first, then the updates after which it
    /// is valid. Ties go to the earliest completion.
    pub(super) fn push_candidates(&mut self, returning: u32) {
        let isolated_write = self.isolated_write();
        let mut listed: Vec<CandidateUpdate> = Vec::new();
        for word in 0..self.plan.widths.slots {
            let possible = self.window.pending_writes(word)
                | self.window.pending_on_value(self.value, word).cas;
            for slot in set_bit_indices(possible, word) {
                let op = self.window.operation_in_slot(slot);
                if !self.should_try_update(op, returning, isolated_write) {
                    continue;
                }
                if self.has_taken_effect(op) {
                    self.add_applied_to_conflict_set(word, word_and_mask(slot).1);
                } else {
                    self.add_candidate(op, returning, &mut listed);
                }
            }
        }
        let is_allowed = self
            .rationing
            .as_ref()
            .is_none_or(|it| it.allows(self.window.event_index(), self.indeterminates_used()));
        for index in 0..if is_allowed { self.window.active_groups().len() } else { 0 } {
            let kind = self.window.active_groups()[index];
            let first = self.plan.kinds[kind as usize].members[0];
            if self.should_try_update(first, returning, isolated_write) {
                match self.next_unused_indeterminate(kind) {
                    Some(op) => self.add_candidate(op, returning, &mut listed),
                    None => self.add_used_up_group_to_conflict_set(kind),
                }
            }
        }
        listed.sort_unstable();
        self.candidates.extend(listed.iter().rev().map(|candidate| candidate.op));
    }

    /// Adds `op` to the candidates in `listed`. Of identical operations, only the one that returns
    /// first is kept.
    fn add_candidate(&mut self, op: u32, returning: u32, listed: &mut Vec<CandidateUpdate>) {
        let action = self.plan.actions[op as usize];
        // A compare-and-set that may be skipped is not interchangeable with one that must take
        // effect, so the two are listed separately.
        let is_optional = matches!(action, RegisterAction::Cas(..))
            && !self.plan.is_indeterminate(op)
            && self.may_return(op);
        let returning_action = self.plan.actions[returning as usize];
        let candidate = CandidateUpdate {
            is_other: op != returning,
            is_rationed: self.rationing.is_some() && self.plan.is_indeterminate(op),
            is_detour: action
                .apply_to_value(self.value)
                .is_none_or(|value| !returning_action.is_possible_at(value)),
            ret: self.plan.returns[op as usize],
            is_write: matches!(action, RegisterAction::Write(_)),
            op,
            is_optional,
        };
        let same = |other: &&mut CandidateUpdate| {
            other.is_optional == is_optional && self.plan.actions[other.op as usize] == action
        };
        let Some(other) = listed.iter_mut().find(same) else { return listed.push(candidate) };
        for op in [other.op, op] {
            if !self.plan.is_indeterminate(op) && !is_optional {
                let (word, bit) = word_and_mask(self.plan.places[op as usize]);
                self.add_unlinearized_to_conflict_set(word, bit);
            }
        }
        *other = candidate.min(*other);
    }

    /// Returns `true` if the search must try linearizing `op` now: `op` is valid for the register's
    /// value, and postponing it might miss a valid order.
    fn should_try_update(&mut self, op: u32, returning: u32, isolated_write: Option<u32>) -> bool {
        let action = self.plan.actions[op as usize];
        let returning_action = self.plan.actions[returning as usize];
        let Some(value) = action.apply_to_value(self.value) else { return false };
        let is_write = matches!(action, RegisterAction::Write(_));
        if is_write && isolated_write.is_some_and(|isolated_write| isolated_write != op) {
            return false;
        }
        match action {
            _ if op == returning => true,
            // The operation that is about to return is tried anyway, so an identical one adds
            // nothing.
            _ if action == returning_action => false,
            RegisterAction::Write(_) if value == self.value => {
                self.is_rewriting_current_value_useful()
            }
            RegisterAction::Cas(..) if !self.plan.is_indeterminate(op) => true,
            _ => self.is_value_needed_now(value, returning_action),
        }
    }

    /// Returns one 64-bit word of the bit set of pending operations that have not taken effect.
    /// Bits that belong to no operation are also set.
    fn unapplied_bits(&self, word: usize) -> u64 {
        !self.current[self.plan.widths.slots + word]
    }

    /// Returns one 64-bit word of the bit set of pending operations that are not linearized yet.
    /// Bits that belong to no operation are also set.
    fn unlinearized_bits(&self, word: usize) -> u64 {
        !self.current[word]
    }

    /// Among the identical indeterminate operations in group `kind`, returns the next one that has
    /// been invoked and has not taken effect.
    fn next_unused_indeterminate(&self, kind: u32) -> Option<u32> {
        let spent = &self.current[2 * self.plan.widths.slots..];
        let (invoked, kind) = (self.window.invoked_in_group(kind), &self.plan.kinds[kind as usize]);
        let spent = kind.counter.get(spent);
        (spent < invoked).then(|| kind.members[spent as usize])
    }

    /// Returns `true` if an indeterminate operation in one of the groups `kinds` can still take
    /// effect: it has been invoked, and has not been applied. If there is none, records the used-up
    /// groups as a cause of failure, for backtracking.
    fn has_unused_indeterminate(&mut self, kinds: &[u32]) -> bool {
        let has_unused_indeterminate =
            kinds.iter().any(|&kind| self.next_unused_indeterminate(kind).is_some());
        for &kind in kinds {
            if !has_unused_indeterminate && self.window.invoked_in_group(kind) > 0 {
                self.add_used_up_group_to_conflict_set(kind);
            }
        }
        has_unused_indeterminate
    }

    /// Finds a write that can safely be linearized before all other writes: a pending read returned
    /// its value, and no other operation could ever observe it.
    fn isolated_write(&mut self) -> Option<u32> {
        let mut first: Option<(u32, u32)> = None;
        for word in 0..self.plan.widths.slots {
            for slot in
                set_bit_indices(self.window.pending_writes(word) & self.unapplied_bits(word), word)
            {
                let op = self.window.operation_in_slot(slot);
                let Some(value) = self.plan.actions[op as usize].written_value() else { continue };
                let this = (self.plan.returns[op as usize], op);
                if value != self.value
                    && first.is_none_or(|first| this < first)
                    && self.first_unlinearized_read(value).is_some()
                    && !self.may_be_observed_later(op, value)
                    && !self.has_unapplied_cas_expecting(value)
                {
                    first = Some(this);
                }
            }
        }
        let (_, op) = first?;
        if let Some(value) = self.plan.actions[op as usize].written_value()
            && let Some(read) = self.first_unlinearized_read(value)
        {
            let (word, bit) = word_and_mask(read);
            self.add_unlinearized_to_conflict_set(word, bit);
        }
        Some(op)
    }

    /// Returns the bit index of a pending read that returned `value` and is not linearized yet.
    fn first_unlinearized_read(&self, value: u32) -> Option<u32> {
        let mut slots = (0..self.plan.widths.slots).flat_map(|word| {
            set_bit_indices(
                self.window.pending_on_value(value, word).reads & self.unlinearized_bits(word),
                word,
            )
        });
        slots.next()
    }

    /// Returns `true` if some operation could observe the write `op` if it took effect now. The
    /// observer may be pending, or may be invoked later, before the write is certain to be
    /// overwritten.
    fn may_be_observed(&mut self, op: u32, value: u32) -> bool {
        let is_awaited = |word| {
            let observers = self.window.pending_on_value(value, word).reads
                | self.window.pending_failed_cas(word);
            observers & self.unlinearized_bits(word) != 0
        };
        self.may_be_observed_later(op, value)
            || (0..self.plan.widths.slots).any(is_awaited)
            || self.has_unapplied_cas_expecting(value)
    }

    /// Returns `true` if an operation that has not been invoked yet could observe the write `op`.
    fn may_be_observed_later(&self, op: u32, value: u32) -> bool {
        let first = self.window.next_uses_of(value).observer.min(self.window.next_mismatch());
        first < self.plan.overwritten[op as usize]
    }

    /// Returns `true` if it is useful to write the value that the register already holds. Another
    /// pending write can then be linearized just before, unobserved, and a pending compare-and-set
    /// that expects the current value still succeeds.
    fn is_rewriting_current_value_useful(&mut self) -> bool {
        let waits = |word| self.window.pending_writes(word) & self.unlinearized_bits(word) != 0;
        (0..self.plan.widths.slots).any(waits) && self.has_unapplied_cas_expecting(self.value)
    }

    /// Returns `true` if a pending compare-and-set expects `value` and has not taken effect. If
    /// there is none, records the already applied ones as a cause of failure, for backtracking.
    fn has_unapplied_cas_expecting(&mut self, value: u32) -> bool {
        let is_unused =
            |word| self.window.pending_on_value(value, word).cas & self.unapplied_bits(word) != 0;
        if (0..self.plan.widths.slots).any(is_unused) {
            return true;
        }
        let plan = self.plan;
        let has_indeterminate =
            self.has_unused_indeterminate(&plan.indeterminate_cas[value as usize]);
        if !has_indeterminate {
            self.add_applied_cas_to_conflict_set(value);
        }
        has_indeterminate
    }

    fn add_applied_cas_to_conflict_set(&mut self, value: u32) {
        for word in 0..self.plan.widths.slots {
            self.add_applied_to_conflict_set(word, self.window.pending_on_value(value, word).cas);
        }
    }

    /// Returns `true` if writing `value` now would help a pending operation, directly or after
    /// indeterminate compare-and-sets have changed the value further. If not, records the reasons
    /// for backtracking.
    fn is_value_needed_now(&mut self, value: u32, returning_action: RegisterAction) -> bool {
        let plan = self.plan;
        let mut reachable = vec![value];
        let mut next = 0;
        while let Some(&value) = reachable.get(next) {
            if self.is_value_wanted_by_pending_op(value, returning_action) {
                return true;
            }
            next += 1;
            for &kind in &plan.indeterminate_cas[value as usize] {
                let value = plan.kinds[kind as usize].action.written_value();
                if self.has_unused_indeterminate(&[kind]) {
                    reachable.extend(value.filter(|value| !reachable.contains(value)));
                }
            }
        }
        false
    }

    /// Returns `true` if a pending operation needs the register to hold `value` in order to be
    /// linearized. `returning_action` is the operation that is about to return.
    fn is_value_wanted_by_pending_op(
        &mut self,
        value: u32,
        returning_action: RegisterAction,
    ) -> bool {
        if value == self.value {
            // The register already holds `value`. Writing it again helps only to overwrite another
            // pending write before anything observes that write.
            return self.is_rewriting_current_value_useful();
        }
        let is_wanted_by_returning = match returning_action {
            RegisterAction::Read(wanted) | RegisterAction::Cas(wanted, _) => wanted == value,
            RegisterAction::Mismatch(other) => other != value,
            RegisterAction::Nothing | RegisterAction::Write(_) => false,
        };
        let is_awaited = is_wanted_by_returning
            || (0..self.plan.widths.slots).any(|word| {
                let PendingOnValue { reads, cas, .. } = self.window.pending_on_value(value, word);
                let observers = reads | self.window.pending_failed_cas(word);
                observers & self.unlinearized_bits(word) | cas & self.unapplied_bits(word) != 0
            });
        if !is_awaited {
            self.add_applied_cas_to_conflict_set(value);
        }
        is_awaited
    }

    /// Checks that `value` can still be written in time for the operations that need it. If not,
    /// the search is at a dead end: records the affected operation's completion in
    /// `failing_return`, and returns `false`.
    pub(super) fn can_still_provide_value(&mut self, value: Option<u32>) -> bool {
        let starved = match value {
            Some(value) if value != self.value => self.find_unsatisfiable_operation(value),
            _ => None,
        };
        self.failing_return = self.failing_return.max(starved.unwrap_or(0));
        starved.is_none()
    }

    /// Finds an operation that needs the register to hold `value`, although no pending or future
    /// update writes that value in time. Returns the history position of its completion. The
    /// register must not currently hold `value`.
    fn find_unsatisfiable_operation(&mut self, value: u32) -> Option<u32> {
        let plan = self.plan;
        let slots = 0..plan.widths.slots;
        let is_unused = |word| {
            self.window.pending_on_value(value, word).sources & self.unapplied_bits(word) != 0
        };
        if slots.clone().any(is_unused) {
            return None;
        }
        let ahead = self.window.next_uses_of(value);
        let limit = ahead.source.min(self.horizon);
        let mut starved = ahead.need;
        if starved >= limit {
            let waiting = slots.clone().flat_map(|word| {
                let PendingOnValue { reads, cas, .. } = self.window.pending_on_value(value, word);
                set_bit_indices((reads | cas) & self.unlinearized_bits(word), word)
            });
            let returns = waiting
                .map(|slot| (plan.returns[self.window.operation_in_slot(slot) as usize], slot));
            let (first, slot) = returns.min()?;
            if first >= limit
                || self.has_unused_indeterminate(&plan.indeterminate_writers[value as usize])
            {
                return None;
            }
            let (word, bit) = word_and_mask(slot);
            self.add_unlinearized_to_conflict_set(word, bit);
            starved = first;
        } else if self.has_unused_indeterminate(&plan.indeterminate_writers[value as usize]) {
            return None;
        }
        for word in slots {
            self.add_applied_to_conflict_set(
                word,
                self.window.pending_on_value(value, word).sources,
            );
        }
        Some(starved)
    }
}
