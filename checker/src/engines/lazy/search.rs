//! The depth-first search for a linearization of a register's history.
//!
//! A search configuration consists of the register's value, two bit sets over the pending
//! operations that will complete, and a counter for each group of identical indeterminate
//! operations. The counter holds how many of them have taken effect. The bit sets are:
//!
//! - operations that *may return*. These are reads and failed compare-and-sets that the value has
//!   matched, writes and compare-and-sets that have taken effect, and writes that could have been
//!   linearized unobserved since their invocation (just before another write, or while the register
//!   already held their value).
//! - updates that *have taken effect*, and cannot do so again. A write that may return but is not
//!   in this set can still take effect observably.
//!
//! The search branches at the return of an operation that may not return yet, and at the return of
//! a write that could still be observed. The options are to treat the write as unobserved, to apply
//! the operation now, or to apply another pending operation first
//! ([`move_generation`](super::move_generation)).

use super::action::RegisterAction;
use super::dominance_memo::{DominanceMemo, InsertOutcome, MemoEntryId};
use super::packed_counters::nonzero_counters_mask;
use super::pending_operations::PendingOperations;
use super::preprocess::{Event, PreparedHistory, START_VALUE};
use super::{set_bit_indices, word_and_mask};
use crate::engines::rationing::Rationing;
use crate::model::budget::{Budget, BudgetMeter, Resource};

/// A write or compare-and-set `op` that the search linearized just before the event with index
/// `at`.
#[derive(Clone, Copy, Debug)]
pub(super) struct AppliedUpdate {
    pub(super) at: u32,
    pub(super) op: u32,
    /// The number of indeterminate operations among this and all earlier updates.
    indeterminates: u32,
}

/// The status of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SearchStatus {
    /// A linearization of all events before the search's end position was found.
    Found,
    /// The events before the search's end position are not linearizable.
    Refuted,
    /// The search used up its steps without a result, and can be resumed.
    Paused,
}

/// How often the search lets one indeterminate operation take effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum IndeterminateUse {
    /// At most once, as linearizability requires.
    Once,
    /// Any number of times after its invocation. This relaxation allows more orders than
    /// linearizability does, so it can prove a violation but not validity.
    Repeatedly,
}

/// A stack frame of the depth-first search: a point at which it chooses which update to linearize
/// next.
#[derive(Debug)]
struct SearchFrame {
    /// Index of the completion event at which this frame branches.
    at: u32,
    value: u32,
    /// Number of writes and compare-and-sets that the search had linearized when this frame was
    /// created.
    taken: u32,
    /// Offset in `RegisterSearch::candidates` at which this frame's untried operations start.
    candidates: u32,
    stage: FrameStage,
    first_stage: FrameStage,
    /// This frame's entry in the memo table.
    entry: MemoEntryId,
    /// The history position of the completion at which this frame branches.
    ret: u32,
    /// Whether this frame tries every possible move. If `false`, it omits one move that an earlier
    /// frame has already tried: treating the completing write as overwritten before anything
    /// observed it.
    is_complete: bool,
}

/// The kind of move that a stack frame of the search tries next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FrameStage {
    /// Treat the write that is about to return as overwritten before anything observed it.
    SkipUnobservedWrite,
    /// Linearize a pending update. The candidates have not been pushed on the candidate stack yet.
    ApplyUpdate,
    /// The remaining updates to try are on the candidate stack.
    Listed,
}

/// A choice that the search can make when an operation is about to return.
#[derive(Clone, Copy, Debug)]
enum SearchMove {
    /// The write that is about to return is treated as having had no observable effect.
    SkipUnobservedWrite,
    /// The write or compare-and-set with this index is linearized.
    ApplyUpdate(u32),
}

/// A search for a linearization of a register's history, which can be paused and resumed.
#[derive(Debug)]
pub(super) struct RegisterSearch<'a> {
    pub(super) plan: &'a PreparedHistory,
    pub(super) window: PendingOperations,
    /// The history position at which the search ends. Only operations that complete before it need
    /// to be linearized.
    pub(super) horizon: u32,
    known: DominanceMemo,
    meter: BudgetMeter<'a>,
    /// Index of the event at which the search starts. `roots` holds the initial register values
    /// that are still to be tried, and `root` the rest of the initial search configuration.
    from: usize,
    roots: Vec<u32>,
    root: Vec<u64>,
    indeterminate: IndeterminateUse,
    frames: Vec<SearchFrame>,
    /// One saved copy of `current` per stack frame, concatenated, for backtracking.
    saved: Vec<u64>,
    /// For each stack frame, the reasons why its branches failed (its conflict set), concatenated.
    /// A reason is an operation that was not linearized yet, an operation that had already taken
    /// effect, or a used-up group of indeterminate operations.
    blames: Vec<u64>,
    pub(super) candidates: Vec<u32>,
    /// The writes and compare-and-sets linearized so far, in order.
    taken: Vec<AppliedUpdate>,
    /// The register's current value. `current` holds the rest of the search configuration: the bit
    /// sets of operations that may return and that have taken effect, and the counters of
    /// indeterminate operations.
    pub(super) value: u32,
    pub(super) current: Vec<u64>,
    /// Index of the latest completion event at which the search had to branch.
    reached: usize,
    /// The [work](Self::work) that the search had done when it first got there.
    work_when_reached: u64,
    /// The search detects some dead ends early, when a future operation needs a value that nothing
    /// can write in time. This is the history position of the latest completion of such an
    /// operation.
    pub(super) failing_return: u32,
    steps: u64,
    /// Restricts the use of indeterminate operations. The search cannot prove a violation then.
    pub(super) rationing: Option<Rationing>,
}

/// The starting point of a search.
#[derive(Debug)]
pub(super) struct SearchStart {
    pub(super) window: PendingOperations,
    /// The values that the register may hold.
    pub(super) values: Vec<u32>,
    /// The initial bit sets of pending operations, and the counters of indeterminate ones.
    pub(super) configuration: Vec<u64>,
    pub(super) indeterminate: IndeterminateUse,
}

impl SearchStart {
    /// Returns the starting point for a search of the whole history.
    pub(super) fn at_history_start(plan: &PreparedHistory) -> Self {
        let configuration = vec![0; plan.widths.total_words()];
        SearchStart {
            window: PendingOperations::new(plan),
            values: vec![START_VALUE],
            configuration,
            indeterminate: IndeterminateUse::Once,
        }
    }
}

impl<'a> RegisterSearch<'a> {
    /// Creates a search for a linearization of the events before the history position `horizon`.
    pub(super) fn new(
        plan: &'a PreparedHistory,
        horizon: u32,
        root: impl FnOnce(&PreparedHistory) -> SearchStart,
        budget: &'a Budget,
    ) -> Result<Self, Resource> {
        let mut meter = budget.meter();
        meter.reserve(PendingOperations::size(plan) + plan.events.len() * size_of::<[u32; 2]>())?;
        let SearchStart { window, values, configuration, indeterminate } = root(plan);
        Ok(RegisterSearch {
            plan,
            horizon,
            from: window.event_index(),
            window,
            known: DominanceMemo::new(plan.events.len(), plan.widths, &plan.guard_bits),
            meter,
            roots: values,
            current: configuration.clone(),
            root: configuration,
            indeterminate,
            frames: Vec::new(),
            saved: Vec::new(),
            blames: Vec::new(),
            candidates: Vec::new(),
            taken: Vec::new(),
            value: START_VALUE,
            reached: 0,
            work_when_reached: 0,
            failing_return: 0,
            steps: 0,
            rationing: None,
        })
    }

    /// Returns the writes and compare-and-sets that the search linearized explicitly, in order.
    pub(super) fn chosen_updates(&self) -> &[AppliedUpdate] {
        &self.taken
    }

    /// Returns the event index and the history position of the latest completion that the search
    /// reached, or zeros if there is none.
    pub(super) fn furthest_completion(&self) -> (usize, u32) {
        match self.plan.events.get(self.reached) {
            Some(&Event::Return(op)) => (self.reached, self.plan.returns[op as usize]),
            _ => (0, 0),
        }
    }

    /// Returns the history position of a completion by which the history is certainly not
    /// linearizable. Only meaningful after the search has returned [`SearchStatus::Refuted`].
    pub(super) fn violation_upper_bound(&self) -> u32 {
        self.failing_return.max(self.furthest_completion().1)
    }

    /// Returns a point on the search's current branch, at or before the event `at`, from which
    /// another search can continue.
    pub(super) fn start_before(&self, at: usize) -> Option<SearchStart> {
        let depth = self.frames.iter().rposition(|frame| frame.at as usize <= at)?;
        let (frame, words) = (&self.frames[depth], self.current.len());
        Some(SearchStart {
            window: self.window.moved_to(frame.at as usize, self.plan),
            values: vec![frame.value],
            configuration: self.saved[depth * words..][..words].to_vec(),
            indeterminate: self.indeterminate,
        })
    }

    /// Returns the number of steps so far, including comparisons with memo entries.
    pub(super) fn work(&self) -> u64 {
        self.steps + self.known.compared
    }

    /// Continues the search until it has a result or has done about `effort` more steps.
    pub(super) fn run(&mut self, effort: u64) -> Result<SearchStatus, Resource> {
        self.run_until(self.work() + effort, u64::MAX)
    }

    /// Continues the search until it has a result, its total work exceeds `pause_at`, or it has got
    /// no further for `patience` steps.
    pub(super) fn run_until(
        &mut self,
        pause_at: u64,
        patience: u64,
    ) -> Result<SearchStatus, Resource> {
        loop {
            self.meter.step()?;
            self.steps += 1;
            let reached_horizon = match self.frames.last() {
                None => match self.roots.pop() {
                    None => return Ok(SearchStatus::Refuted),
                    Some(value) => self.restart_with_value(value)?,
                },
                Some(&SearchFrame { at, .. }) => match self.next_move() {
                    None if self.extend_ration_if_stalled() => false,
                    None => self.pop_frame(),
                    Some(next) => self.make_move(next, at as usize)?,
                },
            };
            if reached_horizon {
                return Ok(SearchStatus::Found);
            }
            if self.work() > pause_at || self.work() - self.work_when_reached > patience {
                return Ok(SearchStatus::Paused);
            }
        }
    }

    /// If the search has backtracked too far without indeterminate operations, allows them near its
    /// furthest point, and returns `true` to retry the top frame.
    fn extend_ration_if_stalled(&mut self) -> bool {
        let is_last = self.frames.len() == 1;
        let (Some(rationing), Some(frame)) = (&mut self.rationing, self.frames.last_mut()) else {
            return false;
        };
        let at = (!is_last).then_some(frame.at as usize);
        let is_extended = rationing.extend_if_stalled(at, self.steps + self.known.compared);
        if is_extended {
            self.known.forget();
            frame.stage = frame.first_stage;
        }
        is_extended
    }

    /// Returns the number of indeterminate operations that have taken effect.
    pub(super) fn indeterminates_used(&self) -> u32 {
        self.taken.last().map_or(0, |it| it.indeterminates)
    }

    /// Restarts the search from its first event, with `value` in the register. Returns `true` if
    /// that reaches the end without branching.
    fn restart_with_value(&mut self, value: u32) -> Result<bool, Resource> {
        self.window.rewind(self.from, self.plan);
        self.value = value;
        self.current.copy_from_slice(&self.root);
        self.taken.clear();
        self.advance_to_branch_point(true)
    }

    /// Pops the top frame after all its branches failed. Also reduces its memo entry to the causes
    /// of the failure, so that the entry prunes more of the search.
    fn pop_frame(&mut self) -> bool {
        let Some(frame) = self.frames.pop() else { return false };
        let base = self.frames.len() * self.current.len();
        let blame = self.blames.split_off(base);
        if frame.is_complete {
            self.known.generalise_failed_entry(frame.entry, &self.saved[base..], &blame);
        }
        self.saved.truncate(base);
        self.window.rewind(frame.at as usize, self.plan);
        self.add_to_conflict_set(&blame);
        false
    }

    /// Records the constraints in `blame` as causes of failure in the top stack frame. Operations
    /// invoked after that frame's event are ignored.
    fn add_to_conflict_set(&mut self, blame: &[u64]) {
        let slots = self.plan.widths.slots;
        for (word, &bits) in blame.iter().enumerate() {
            match word / slots {
                0 => self.add_unlinearized_to_conflict_set(word, bits),
                1 => self.add_applied_to_conflict_set(word - slots, bits),
                _ => {
                    if let Some(base) = self.blames.len().checked_sub(self.current.len()) {
                        self.blames[base + word] |= bits;
                    }
                }
            }
        }
    }

    /// Records a cause of failure in the top stack frame: the operations in `bits` are not
    /// linearized yet.
    pub(super) fn add_unlinearized_to_conflict_set(&mut self, word: usize, bits: u64) {
        let bits = self.pending_at_top_frame(word, bits);
        if let Some(base) = self.blames.len().checked_sub(self.current.len()) {
            self.blames[base + word] |= bits;
        }
    }

    /// Records a cause of failure in the top stack frame: the operations in `bits` have already
    /// taken effect.
    pub(super) fn add_applied_to_conflict_set(&mut self, word: usize, bits: u64) {
        let bits = self.pending_at_top_frame(word, bits);
        if let Some(base) = self.blames.len().checked_sub(self.current.len()) {
            self.blames[base + self.plan.widths.slots + word] |= bits;
        }
    }

    /// Records a cause of failure in the top stack frame: all invoked indeterminate operations in
    /// group `kind` have already taken effect.
    pub(super) fn add_used_up_group_to_conflict_set(&mut self, kind: u32) {
        if let Some(base) = self.blames.len().checked_sub(self.current.len()) {
            let spent = base + 2 * self.plan.widths.slots;
            self.plan.kinds[kind as usize].counter.set_all_bits(&mut self.blames[spent..]);
        }
    }

    /// Returns the operations in the bit set `bits` that were already pending when the top frame
    /// was created.
    fn pending_at_top_frame(&self, word: usize, bits: u64) -> u64 {
        let Some(frame) = self.frames.last() else { return 0 };
        let known =
            |&slot: &u32| self.plan.calls[self.window.operation_in_slot(slot) as usize] < frame.ret;
        let known = set_bit_indices(bits & self.window.pending_bits(word), word).filter(known);
        known.map(|slot| word_and_mask(slot).1).sum()
    }

    /// Backtracks to the top frame, which is at the event `at`, and makes the move `next`. Returns
    /// `true` if the search then reaches its end.
    fn make_move(&mut self, next: SearchMove, at: usize) -> Result<bool, Resource> {
        self.backtrack_to_top_frame();
        let Event::Return(returning) = self.plan.events[at] else { return Ok(false) };
        match next {
            SearchMove::SkipUnobservedWrite => {
                self.advance_past_return(returning);
                let lost = self.plan.actions[returning as usize].written_value();
                Ok(self.can_still_provide_value(lost) && self.advance_to_branch_point(true)?)
            }
            SearchMove::ApplyUpdate(op) => {
                // If the completing write could already count as overwritten unobserved, this frame
                // has tried that option, so the next frame can omit it.
                let was_free = self.may_return(returning);
                let lost = Some(self.value);
                self.apply_update(op);
                Ok(self.can_still_provide_value(lost)
                    && self.advance_to_branch_point(!was_free || op == returning)?)
            }
        }
    }

    /// Skips events until the search must branch, and pushes a stack frame there. Stops early at a
    /// dead end, or at a configuration that was already explored. Returns `true` if the search has
    /// reached its end.
    ///
    /// `may_skip_write` applies to a write that completes at the very next event. It says whether
    /// to try treating that write as overwritten before anything observed it.
    fn advance_to_branch_point(&mut self, mut may_skip_write: bool) -> Result<bool, Resource> {
        while let Some(&event) = self.plan.events.get(self.window.event_index()) {
            match event {
                Event::Call(op) => {
                    self.window.advance_one_event(self.plan);
                    let action = self.plan.actions[op as usize];
                    if action.is_satisfied_by(self.value) {
                        self.allow_return(op);
                    } else if !self.can_still_provide_value(action.required_value()) {
                        return Ok(false);
                    }
                }
                Event::Return(op) => {
                    if self.plan.returns[op as usize] >= self.horizon {
                        return Ok(true);
                    }
                    if self.must_branch_at_return(op) {
                        self.push_frame(op, may_skip_write)?;
                        return Ok(false);
                    }
                    self.advance_past_return(op);
                }
                Event::InvokeIndeterminate(_) => self.window.advance_one_event(self.plan),
                Event::RetireGroup(kind) => {
                    let spent = 2 * self.plan.widths.slots;
                    self.plan.kinds[kind as usize].counter.clear(&mut self.current[spent..]);
                    self.window.advance_one_event(self.plan);
                }
            }
            may_skip_write = true;
        }
        Ok(true)
    }

    /// Advances past the completion of `op`, and frees its position in the bit sets of pending
    /// operations.
    fn advance_past_return(&mut self, op: u32) {
        let (word, bit) = word_and_mask(self.plan.places[op as usize]);
        self.current[word] &= !bit;
        self.current[self.plan.widths.slots + word] &= !bit;
        self.window.advance_one_event(self.plan);
    }

    /// Returns `true` if `op` may return now: it is linearized, or is a write that could have been
    /// overwritten unobserved.
    pub(super) fn may_return(&self, op: u32) -> bool {
        let (word, bit) = word_and_mask(self.plan.places[op as usize]);
        self.current[word] & bit != 0
    }

    fn allow_return(&mut self, op: u32) {
        if self.plan.actions[op as usize] != RegisterAction::Nothing {
            let (word, bit) = word_and_mask(self.plan.places[op as usize]);
            self.current[word] |= bit;
        }
    }

    /// Returns `true` if the write or compare-and-set `op` has taken effect. `op` must not be
    /// indeterminate.
    pub(super) fn has_taken_effect(&self, op: u32) -> bool {
        let (word, bit) = word_and_mask(self.plan.places[op as usize]);
        self.current[self.plan.widths.slots + word] & bit != 0
    }

    /// Pushes a stack frame just before the completion of `op`, unless the memo table shows that
    /// the current search configuration need not be explored.
    fn push_frame(&mut self, op: u32, may_skip_write: bool) -> Result<(), Resource> {
        let at = self.window.event_index();
        let (used, steps) = (self.indeterminates_used(), self.work());
        if at > self.reached {
            (self.reached, self.work_when_reached) = (at, steps);
        }
        self.rationing.iter_mut().for_each(|it| it.reach(at, used, steps));
        let entry = match self.known.insert(at, self.value, &self.current, &mut self.meter)? {
            InsertOutcome::New(entry) => entry,
            InsertOutcome::Covered(entry) => {
                self.add_memo_entry_to_conflict_set(entry);
                return Ok(());
            }
        };
        if self.frames.len() == self.frames.capacity() {
            let frame = size_of::<SearchFrame>() + 2 * size_of_val::<[u64]>(&self.current);
            self.meter.reserve(self.frames.len().max(16) * frame)?;
        }
        let may_return = self.may_return(op);
        let stage = match may_skip_write && may_return {
            true => FrameStage::SkipUnobservedWrite,
            false => FrameStage::ApplyUpdate,
        };
        self.saved.extend_from_slice(&self.current);
        self.blames.resize(self.saved.len(), 0);
        self.frames.push(SearchFrame {
            at: at as u32,
            value: self.value,
            taken: self.taken.len() as u32,
            candidates: self.candidates.len() as u32,
            stage,
            first_stage: stage,
            is_complete: may_skip_write || !may_return,
            entry,
            ret: self.plan.returns[op as usize],
        });
        if !may_return {
            let (word, bit) = word_and_mask(self.plan.places[op as usize]);
            self.add_unlinearized_to_conflict_set(word, bit);
        }
        Ok(())
    }

    /// Called when the memo `entry` shows that the current branch must fail. Records the entry's
    /// constraints as causes of failure in the top stack frame.
    fn add_memo_entry_to_conflict_set(&mut self, entry: MemoEntryId) {
        let slots = self.plan.widths.slots;
        let mut blame = self.known.get(entry).to_vec();
        blame[..slots].iter_mut().for_each(|free| *free = !*free);
        let spent = blame[2 * slots..].iter_mut().zip(&self.plan.guard_bits);
        spent.for_each(|(word, &guard_bits)| *word = nonzero_counters_mask(*word, guard_bits));
        self.add_to_conflict_set(&blame);
    }

    /// Returns the next move to try from the top frame.
    fn next_move(&mut self) -> Option<SearchMove> {
        let frame = self.frames.last_mut()?;
        match frame.stage {
            FrameStage::SkipUnobservedWrite => {
                frame.stage = FrameStage::ApplyUpdate;
                return Some(SearchMove::SkipUnobservedWrite);
            }
            FrameStage::ApplyUpdate => {
                frame.stage = FrameStage::Listed;
                let Event::Return(returning) = self.plan.events[frame.at as usize] else {
                    return None;
                };
                self.backtrack_to_top_frame();
                self.push_candidates(returning);
            }
            FrameStage::Listed => {}
        }
        let first = self.frames.last()?.candidates as usize;
        let next = if self.candidates.len() > first { self.candidates.pop() } else { None };
        next.map(SearchMove::ApplyUpdate)
    }

    /// Backtracks to the top frame: restores its event index, register value and linearized
    /// operations.
    fn backtrack_to_top_frame(&mut self) {
        if let Some(frame) = self.frames.last() {
            self.window.rewind(frame.at as usize, self.plan);
            self.value = frame.value;
            self.taken.truncate(frame.taken as usize);
            let saved = self.saved.len() - self.current.len();
            self.current.copy_from_slice(&self.saved[saved..]);
        }
    }

    /// Linearizes the write or compare-and-set `op`, and marks the pending operations that may
    /// return as a result.
    fn apply_update(&mut self, op: u32) {
        let action = self.plan.actions[op as usize];
        let Some(value) = action.apply_to_value(self.value) else { return };
        let (slots, place) = (self.plan.widths.slots, self.plan.places[op as usize]);
        if !self.plan.is_indeterminate(op) {
            let (word, bit) = word_and_mask(place);
            self.current[word] |= bit;
            self.current[slots + word] |= bit;
        } else if self.indeterminate == IndeterminateUse::Once {
            self.plan.kinds[place as usize].counter.increment(&mut self.current[2 * slots..]);
        }
        let is_write = matches!(action, RegisterAction::Write(_));
        for word in 0..slots {
            let hidden_writes = if is_write { self.window.pending_writes(word) } else { 0 };
            self.current[word] |= hidden_writes | self.window.satisfied_by(value, word);
        }
        self.value = value;
        let indeterminates = self.indeterminates_used() + u32::from(self.plan.is_indeterminate(op));
        self.taken.push(AppliedUpdate { at: self.window.event_index() as u32, op, indeterminates });
    }
}
