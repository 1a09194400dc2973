//! Move generation: which mutators may take effect at a return, and which configurations are dead
//! ends.
//!
//! These mutators may take effect before the returning operation:
//!
//! - every non-crashed compare-and-set that matches the current value, because it may get no other
//!   chance;
//! - a write of a different value that a pending operation needs now: the returning operation, an
//!   unsatisfied read or failed compare-and-set, or an unapplied compare-and-set. Crashed
//!   compare-and-sets propagate such a need, and take effect only to meet one;
//! - a write of the current value, if it lets another write be absorbed before a compare-and-set
//!   changes the value (a compare-and-set absorbs nothing).
//!
//! Among identical operations, only the first to return is tried. All other mutators can equally
//! take effect later.
//!
//! Writes are restricted further. Suppose that a read and a write of its value are both pending,
//! and that no other operation can ever observe that write. The pair then fits before any other
//! write at no cost. Such an *interlude* is linearized first, before any other write. The possible
//! observers of a write are precomputed: an operation cannot observe it if a complete mutator lies
//! between them in real time.
//!
//! If a constraint of the configuration rules out a move (an operation is not free, is used, or a
//! counter is exhausted), that constraint is *blamed* in case all moves fail. Nothing is blamed for
//! moves that are ruled out for other reasons, or added.

use super::action::Action;
use super::search::Search;
use super::window::Pending;
use super::{bit, ones};

/// A mutator that could take effect now. Better candidates compare lower.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Candidate {
    /// Whether the candidate is an operation other than the returning one.
    is_other: bool,
    /// Whether the returning operation is impossible directly after the candidate.
    is_detour: bool,
    ret: u32,
    op: u32,
    /// Whether the candidate is a compare-and-set that may return without taking effect.
    is_optional: bool,
}

impl Search<'_> {
    /// Returns `true` if the search must branch at the return of `op`.
    pub(super) fn needs_decision(&mut self, op: u32) -> bool {
        if !self.is_free(op) {
            return true;
        }
        let is_choice = match self.plan.actions[op as usize] {
            Action::Write(value) => self.may_be_observed(op, value),
            Action::Cas(..) => true,
            Action::Nothing | Action::Read(_) | Action::Mismatch(_) => false,
        };
        if is_choice && self.is_used(op) {
            let (word, bit) = bit(self.plan.places[op as usize]);
            self.blame_used(word, bit);
        }
        is_choice && !self.is_used(op)
    }

    /// Pushes the operations that could take effect now on the candidate stack, best last. The
    /// returning operation is best, followed by those that enable it, and then by return time.
    pub(super) fn list_candidates(&mut self, returning: u32) {
        let interlude = self.interlude();
        let mut listed: Vec<Candidate> = Vec::new();
        for word in 0..self.plan.widths.slots {
            let possible = self.window.writes(word) | self.window.of(self.value, word).cas;
            for slot in ones(possible, word) {
                let op = self.window.owner(slot);
                if !self.should_try(op, returning, interlude) {
                    continue;
                }
                if self.is_used(op) {
                    self.blame_used(word, bit(slot).1);
                } else {
                    self.add_candidate(op, returning, &mut listed);
                }
            }
        }
        for kind in 0..self.plan.kinds.len() as u32 {
            let first = self.plan.kinds[kind as usize].members[0];
            if self.window.invoked(kind) > 0 && self.should_try(first, returning, interlude) {
                match self.next_of_kind(kind) {
                    Some(op) => self.add_candidate(op, returning, &mut listed),
                    None => self.blame_spent(kind),
                }
            }
        }
        listed.sort_unstable();
        self.candidates.extend(listed.iter().rev().map(|candidate| candidate.op));
    }

    /// Adds `op` to `listed`, unless an identical operation returns earlier.
    fn add_candidate(&mut self, op: u32, returning: u32, listed: &mut Vec<Candidate>) {
        let action = self.plan.actions[op as usize];
        // An optional compare-and-set cannot stand in for a required one, so the two are listed
        // separately.
        let is_optional =
            matches!(action, Action::Cas(..)) && !self.plan.is_crashed(op) && self.is_free(op);
        let returning_action = self.plan.actions[returning as usize];
        let candidate = Candidate {
            is_other: op != returning,
            is_detour: action
                .apply(self.value)
                .is_none_or(|value| !returning_action.is_possible_at(value)),
            ret: self.plan.returns[op as usize],
            op,
            is_optional,
        };
        let same = |other: &&mut Candidate| {
            other.is_optional == is_optional && self.plan.actions[other.op as usize] == action
        };
        let Some(other) = listed.iter_mut().find(same) else { return listed.push(candidate) };
        for op in [other.op, op] {
            if !self.plan.is_crashed(op) && !is_optional {
                let (word, bit) = bit(self.plan.places[op as usize]);
                self.blame_waiting(word, bit);
            }
        }
        *other = candidate.min(*other);
    }

    /// Returns `true` if `op` can take effect now, and cannot equally be deferred.
    fn should_try(&mut self, op: u32, returning: u32, interlude: Option<u32>) -> bool {
        let action = self.plan.actions[op as usize];
        let returning_action = self.plan.actions[returning as usize];
        let Some(value) = action.apply(self.value) else { return false };
        let is_write = matches!(action, Action::Write(_));
        if is_write && interlude.is_some_and(|interlude| interlude != op) {
            return false;
        }
        match action {
            _ if op == returning => true,
            // The returning operation can stand in for any identical one.
            _ if action == returning_action => false,
            Action::Write(_) if value == self.value => self.is_absorber_wanted(),
            Action::Cas(..) if !self.plan.is_crashed(op) => true,
            _ => self.is_needed_now(value, returning_action),
        }
    }

    /// Returns one word of the complement of the *used* set.
    fn unused(&self, word: usize) -> u64 {
        !self.current[self.plan.widths.slots + word]
    }

    /// Returns one word of the complement of the *free* set: operations that may not return yet,
    /// and vacant slots.
    fn waiting(&self, word: usize) -> u64 {
        !self.current[word]
    }

    /// Returns the next crashed operation of `kind` that has been invoked and has not taken effect.
    fn next_of_kind(&self, kind: u32) -> Option<u32> {
        let spent = &self.current[2 * self.plan.widths.slots..];
        let (invoked, kind) = (self.window.invoked(kind), &self.plan.kinds[kind as usize]);
        let spent = kind.counter.get(spent);
        (spent < invoked).then(|| kind.members[spent as usize])
    }

    /// Returns `true` if a crashed operation of one of `kinds` has been invoked and has not taken
    /// effect. Otherwise blames the exhausted counters.
    fn has_unspent(&mut self, kinds: &[u32]) -> bool {
        let has_unspent = kinds.iter().any(|&kind| self.next_of_kind(kind).is_some());
        for &kind in kinds {
            if !has_unspent && self.window.invoked(kind) > 0 {
                self.blame_spent(kind);
            }
        }
        has_unspent
    }

    /// Finds a write that can precede all other writes at no cost: a pending read waits for its
    /// value, and no other operation could ever observe it.
    fn interlude(&mut self) -> Option<u32> {
        let mut first: Option<(u32, u32)> = None;
        for word in 0..self.plan.widths.slots {
            for slot in ones(self.window.writes(word) & self.unused(word), word) {
                let op = self.window.owner(slot);
                let Some(value) = self.plan.actions[op as usize].produces() else { continue };
                let this = (self.plan.returns[op as usize], op);
                if value != self.value
                    && first.is_none_or(|first| this < first)
                    && self.first_waiting_read(value).is_some()
                    && !self.may_be_observed_later(op, value)
                    && !self.has_cas_from(value)
                {
                    first = Some(this);
                }
            }
        }
        let (_, op) = first?;
        if let Some(value) = self.plan.actions[op as usize].produces()
            && let Some(read) = self.first_waiting_read(value)
        {
            let (word, bit) = bit(read);
            self.blame_waiting(word, bit);
        }
        Some(op)
    }

    /// Returns the slot of a pending, unsatisfied read of `value`.
    fn first_waiting_read(&self, value: u32) -> Option<u32> {
        let mut slots = (0..self.plan.widths.slots)
            .flat_map(|word| ones(self.window.of(value, word).reads & self.waiting(word), word));
        slots.next()
    }

    /// Returns `true` if the write `op` could be observed if it took effect now, either by a
    /// pending operation or by one invoked before the write is definitely overwritten.
    fn may_be_observed(&mut self, op: u32, value: u32) -> bool {
        let is_awaited = |word| {
            let observers = self.window.of(value, word).reads | self.window.mismatches(word);
            observers & self.waiting(word) != 0
        };
        self.may_be_observed_later(op, value)
            || (0..self.plan.widths.slots).any(is_awaited)
            || self.has_cas_from(value)
    }

    /// Returns `true` if an operation that has not been invoked yet could observe the write `op`.
    fn may_be_observed_later(&self, op: u32, value: u32) -> bool {
        let first = self.window.ahead(value).observer.min(self.window.next_mismatch());
        first < self.plan.overwritten[op as usize]
    }

    /// Returns `true` if a pending write could be absorbed now, but not after a compare-and-set
    /// changes the value.
    fn is_absorber_wanted(&mut self) -> bool {
        let waits = |word| self.window.writes(word) & self.waiting(word) != 0;
        (0..self.plan.widths.slots).any(waits) && self.has_cas_from(self.value)
    }

    /// Returns `true` if an unapplied compare-and-set expects `value`. Otherwise blames the used
    /// ones.
    fn has_cas_from(&mut self, value: u32) -> bool {
        let is_unused = |word| self.window.of(value, word).cas & self.unused(word) != 0;
        if (0..self.plan.widths.slots).any(is_unused) {
            return true;
        }
        let plan = self.plan;
        let has_crashed = self.has_unspent(&plan.crashed_cas[value as usize]);
        if !has_crashed {
            self.blame_all_cas_from(value);
        }
        has_crashed
    }

    fn blame_all_cas_from(&mut self, value: u32) {
        for word in 0..self.plan.widths.slots {
            self.blame_used(word, self.window.of(value, word).cas);
        }
    }

    /// Returns `true` if a pending operation waits for `value`, or for a value that crashed
    /// compare-and-sets can derive from it. Otherwise blames the constraints that prevent this.
    fn is_needed_now(&mut self, value: u32, returning_action: Action) -> bool {
        let plan = self.plan;
        let mut reachable = vec![value];
        let mut next = 0;
        while let Some(&value) = reachable.get(next) {
            if self.is_awaited(value, returning_action) {
                return true;
            }
            next += 1;
            for &kind in &plan.crashed_cas[value as usize] {
                let value = plan.kinds[kind as usize].action.produces();
                if self.has_unspent(&[kind]) {
                    reachable.extend(value.filter(|value| !reachable.contains(value)));
                }
            }
        }
        false
    }

    /// Returns `true` if the returning operation, whose action is `returning_action`, or another
    /// pending operation waits for `value`.
    fn is_awaited(&mut self, value: u32, returning_action: Action) -> bool {
        if value == self.value {
            // Returning to the current value is useful only to absorb a write on the way.
            return self.is_absorber_wanted();
        }
        let is_wanted_by_returning = match returning_action {
            Action::Read(wanted) | Action::Cas(wanted, _) => wanted == value,
            Action::Mismatch(other) => other != value,
            Action::Nothing | Action::Write(_) => false,
        };
        let is_awaited = is_wanted_by_returning
            || (0..self.plan.widths.slots).any(|word| {
                let Pending { reads, cas, .. } = self.window.of(value, word);
                let observers = reads | self.window.mismatches(word);
                observers & self.waiting(word) | cas & self.unused(word) != 0
            });
        if !is_awaited {
            self.blame_all_cas_from(value);
        }
        is_awaited
    }

    /// Returns `true` if every operation that needs `value` can still observe it. Otherwise records
    /// the return that is bound to fail.
    pub(super) fn is_still_obtainable(&mut self, value: Option<u32>) -> bool {
        let starved = match value {
            Some(value) if value != self.value => self.starved(value),
            _ => None,
        };
        self.failing_return = self.failing_return.max(starved.unwrap_or(0));
        starved.is_none()
    }

    /// Returns the return rank of an operation that needs `value` but can never observe it, because
    /// no pending or future mutator writes it in time. The register must not hold `value`.
    fn starved(&mut self, value: u32) -> Option<u32> {
        let plan = self.plan;
        let slots = 0..plan.widths.slots;
        let is_unused = |word| self.window.of(value, word).sources & self.unused(word) != 0;
        if slots.clone().any(is_unused) {
            return None;
        }
        let ahead = self.window.ahead(value);
        let limit = ahead.source.min(self.horizon);
        let mut starved = ahead.need;
        if starved >= limit {
            let waiting = slots.clone().flat_map(|word| {
                let Pending { reads, cas, .. } = self.window.of(value, word);
                ones((reads | cas) & self.waiting(word), word)
            });
            let returns =
                waiting.map(|slot| (plan.returns[self.window.owner(slot) as usize], slot));
            let (first, slot) = returns.min()?;
            if first >= limit || self.has_unspent(&plan.crashed_sources[value as usize]) {
                return None;
            }
            let (word, bit) = bit(slot);
            self.blame_waiting(word, bit);
            starved = first;
        } else if self.has_unspent(&plan.crashed_sources[value as usize]) {
            return None;
        }
        for word in slots {
            self.blame_used(word, self.window.of(value, word).sources);
        }
        Some(starved)
    }
}
