//! The depth-first search for a linearization that works for any model.

pub(crate) mod cuts;
mod shortcuts;

use super::independence::{ALL_GROUPS, GroupSet};
use super::memo::{InsertOutcome, MemoTable, SearchConfiguration};
use super::metadata::OperationMetadata;
use super::order_heuristic::OrderHeuristic;
use super::timeline::{Event, PendingOperations, Timeline, is_bit_set, set_bit, set_bit_indices};
use super::transition_cache::{InternedModel, START_STATE, TransitionCache};
use super::turns::{Attempt, Progress};
use crate::model::budget::{Budget, BudgetMeter, Resource};
use crate::model::problem::Outcome;
use cuts::CutRecorder;
use shortcuts::Shortcuts;

/// Checks whether the operations are linearizable. States in the result are interned IDs.
pub(super) fn decide(
    metadata: &OperationMetadata,
    states: &mut dyn InternedModel,
    heuristic: Option<&OrderHeuristic>,
    budget: &Budget,
) -> Outcome<u32> {
    let mut search = DepthFirstSearch::new(metadata, states, heuristic, budget);
    let outcome = search.run_to_the_end(budget);
    outcome.unwrap_or_else(|resource| Outcome::Exhausted { resource, reached: search.furthest })
}

/// Steps that a search for all states may take at any pace: a base amount, plus an amount per
/// operation.
const GRACE_STEPS: u64 = 50_000;
const GRACE_STEPS_PER_OPERATION: u64 = 10;
const STEPS_PER_PACE_CHECK: u64 = 1_000;
/// Memory for an event and its entries in the per-operation tables.
const BYTES_PER_EVENT: usize = 5 * size_of::<u32>();
/// The least number of stack frames for which memory is reserved at a time.
const RESERVED_FRAMES_MIN: usize = 16;

/// Sentinel ID that means "no operation", "no state" or "no position".
const NONE: u32 = u32::MAX;

/// A stack frame of the depth-first search: a point at which it chooses which operation to
/// linearize next.
#[derive(Debug)]
struct SearchFrame {
    /// Index of the event at which this frame branches: the completion of `returning`, which has
    /// not been linearized yet.
    at: u32,
    returning: u32,
    state: u32,
    /// Number of operations that were linearized when this frame was created.
    order: u32,
    /// `via` is the operation that the parent frame linearized to reach this frame, and `before` is
    /// the state before `via`. Both are `NONE` if this is the first frame at this event.
    via: u32,
    before: u32,
    /// Offset in `DepthFirstSearch::candidates` at which this frame's untried operations start.
    candidates: u32,
    stage: FrameStage,
    /// Index of this frame's entry in the memo table.
    entry: u32,
    /// Conflict set for backjumping: the groups of operations that have caused branches from this
    /// frame to fail.
    blame: GroupSet,
    /// Whether one of this frame's branches was skipped because an earlier frame at the same event
    /// explores an equivalent one.
    is_pruned: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FrameStage {
    /// Nothing has been tried yet. Start with the operation that is about to complete, unless the
    /// order heuristic prefers another.
    Returning,
    /// The order heuristic's choice has been tried, but the operation that is completing has not.
    HeuristicTried,
    /// The other pending operations must be tried next, and have yet to be pushed on the candidate
    /// stack.
    Unlisted,
    /// The remaining operations to try are on the candidate stack.
    Listed,
}

/// A pending operation that is legal in the top frame's state.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct LegalOperation {
    /// Identical operations have the same class.
    class: u32,
    completion: u32,
    op: u32,
    /// The state that it leads to.
    after: u32,
}

/// An operation that the search may linearize next. The least, by the order of the fields, is the
/// most promising.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
struct Candidate {
    is_rationed: bool,
    /// Its likely position in the linearization.
    position: u32,
    /// How much of the resulting state no operation can observe.
    unobservable: usize,
    /// Whether the operation that is completing is illegal after it.
    blocks_returning: bool,
    completion: u32,
    op: u32,
}

pub(super) struct DepthFirstSearch<'a> {
    metadata: &'a OperationMetadata,
    heuristic: Option<&'a OrderHeuristic>,
    timeline: Timeline,
    window: PendingOperations,
    steps: TransitionCache<'a>,
    memo: MemoTable,
    meter: BudgetMeter<'a>,
    frames: Vec<SearchFrame>,
    /// For backtracking, each stack frame's bit set of the pending operations that have taken
    /// effect, concatenated.
    masks: Vec<u64>,
    candidates: Vec<u32>,
    /// The operations linearized so far, in order.
    order: Vec<u32>,
    /// Bit set of the pending operations that have taken effect.
    mask: Vec<u64>,
    state: u32,
    /// The search's furthest progress: the operation whose completion it reached, and the index of
    /// that event.
    furthest: Option<u32>,
    furthest_at: u32,
    /// Index of the event at which the search stops.
    end: usize,
    /// Set if the search records all configurations at some events, instead of stopping at the first
    /// valid order.
    recorder: Option<CutRecorder>,
    scratch: [Vec<u64>; 2],
    /// Scratch space for the pending operations that the order heuristic chooses from.
    open: Vec<u32>,
    /// Each operation's position in the linearization when it was last tried. Empty unless the
    /// model reports which parts of the state operations touch.
    last_positions: Vec<u32>,
    shortcuts: Option<Shortcuts>,
}

impl Attempt for DepthFirstSearch<'_> {
    /// Searches for a linearization of the events before `self.end`.
    fn run(&mut self, steps: u64) -> Result<Progress, Resource> {
        let (is_new, pause_at) = (self.meter.used() == 0, self.meter.used().saturating_add(steps));
        let mut is_found = false;
        if is_new {
            self.meter.step()?;
            self.meter.reserve(self.timeline.len() * BYTES_PER_EVENT)?;
            is_found = self.advance_to_branch_point(NONE, NONE)?;
        }
        while !is_found {
            if self.frames.is_empty() && self.shortcuts.is_some() {
                return Ok(Progress::GaveUp);
            }
            if self.frames.is_empty() {
                return Ok(Progress::Decided(self.violation_outcome()));
            }
            if self.meter.used() >= pause_at {
                return Ok(Progress::Paused);
            }
            self.meter.step()?;
            match self.next_candidate()? {
                Some(op) => is_found = self.linearize(op)?,
                None if self.extend_ration_if_stalled() => {}
                None => self.pop_and_backjump(),
            }
        }
        Ok(Progress::Decided(Outcome::Linearizable(std::mem::take(&mut self.order))))
    }

    fn discard(self: Box<Self>) {
        self.steps.free_states();
    }

    fn reached(&self) -> Option<u32> {
        self.furthest
    }

    fn suspect(&self) -> Option<u32> {
        let (_, read) = self.shortcuts.as_ref()?.starved?;
        Some(read)
    }
}

impl<'a> DepthFirstSearch<'a> {
    pub(super) fn new(
        metadata: &'a OperationMetadata,
        states: &'a mut dyn InternedModel,
        heuristic: Option<&'a OrderHeuristic>,
        budget: &'a Budget,
    ) -> Self {
        let timeline = Timeline::new(metadata);
        let words = timeline.bit_set_words();
        DepthFirstSearch {
            metadata,
            heuristic,
            window: PendingOperations::new(&timeline),
            steps: TransitionCache::new(metadata, states),
            memo: MemoTable::new(words),
            meter: budget.meter(),
            frames: Vec::new(),
            masks: Vec::new(),
            candidates: Vec::new(),
            order: Vec::with_capacity(metadata.len()),
            mask: vec![0; words],
            state: START_STATE,
            furthest: None,
            furthest_at: 0,
            end: timeline.len(),
            recorder: None,
            scratch: [vec![0; words], vec![0; words]],
            open: Vec::new(),
            last_positions: vec![NONE; metadata.places.as_ref().map_or(0, |_| metadata.len())],
            timeline,
            shortcuts: None,
        }
    }

    /// Runs the search without pausing. A search for all states must backtrack to the first event, so
    /// it gives up once its pace shows that `budget` will not suffice.
    fn run_to_the_end(&mut self, budget: &Budget) -> Result<Outcome<u32>, Resource> {
        let grace = GRACE_STEPS + GRACE_STEPS_PER_OPERATION * self.metadata.len() as u64;
        let mut lowest = u32::MAX;
        loop {
            let furthest = self.furthest_at;
            if let Progress::Decided(outcome) = self.run(STEPS_PER_PACE_CHECK)? {
                return Ok(outcome);
            }
            let at = self.frames.last().map_or(0, |frame| frame.at);
            lowest = if furthest == self.furthest_at { lowest.min(at) } else { at };
            let per_event = budget.max_steps() / u64::from(self.furthest_at + 1);
            let earned = per_event * u64::from(self.furthest_at + 1 - lowest);
            if !self.metadata.prune && self.meter.used() > grace.saturating_add(earned) {
                return Err(budget.exhausted());
            }
        }
    }

    /// Skips events until an operation completes that is not linearized yet. The search must branch
    /// there, so this pushes a stack frame, unless the configuration was already explored. Returns
    /// `true` if the search has reached the last event and is done.
    fn advance_to_branch_point(&mut self, mut via: u32, before: u32) -> Result<bool, Resource> {
        while self.window.event_index() < self.end {
            match self.timeline.event(self.window.event_index()) {
                Event::Call(op) => {
                    self.window.advance_one_event(&self.timeline, self.metadata);
                    let slot = self.timeline.slot(op);
                    if is_bit_set(&self.window.reads, slot) {
                        self.try_linearize_read(op)?;
                    }
                }
                Event::Return(op) => {
                    let slot = self.timeline.slot(op);
                    if !is_bit_set(&self.mask, slot) {
                        self.push_frame(op, via, before)?;
                        return Ok(false);
                    }
                    set_bit(&mut self.mask, slot, false);
                    self.window.advance_one_event(&self.timeline, self.metadata);
                }
            }
            via = NONE;
            self.record_configuration_at_cut()?;
        }
        Ok(self.recorder.is_none())
    }

    /// Linearizes the pending read `op` if it matches the current state, and returns whether it
    /// did.
    fn try_linearize_read(&mut self, op: u32) -> Result<bool, Resource> {
        let is_match = self.steps.step(self.state, op, &mut self.meter)?.is_some();
        if is_match {
            set_bit(&mut self.mask, self.timeline.slot(op), true);
            self.order.push(op);
        }
        Ok(is_match)
    }

    /// Pushes a stack frame at the completion of `returning`, which is not linearized yet. Does
    /// nothing if the memo table shows that this search configuration was already explored.
    fn push_frame(&mut self, returning: u32, via: u32, before: u32) -> Result<(), Resource> {
        let at = self.window.event_index() as u32;
        let [applied_updates, slack] = &mut self.scratch;
        for word in 0..self.mask.len() {
            let (mask, indeterminate) = (self.mask[word], self.window.indeterminate[word]);
            let reads = self.window.reads[word];
            applied_updates[word] = mask & !indeterminate & !reads;
            slack[word] = mask & reads | !mask & indeterminate;
        }
        let configuration = SearchConfiguration { at, state: self.state, applied_updates, slack };
        let entry = match self.memo.insert(&configuration, &mut self.meter)? {
            InsertOutcome::New(entry) => entry,
            InsertOutcome::Known(blame) => {
                if let Some(frame) = self.frames.last_mut() {
                    frame.blame |= blame;
                }
                return Ok(());
            }
        };
        if self.furthest.is_none() || self.furthest_at < at {
            (self.furthest, self.furthest_at) = (Some(returning), at);
            self.record_progress_for_rationing();
        }
        if self.is_dead_end(returning) || self.has_pending_dead_end() {
            self.memo.add_to_conflict_set(entry, ALL_GROUPS);
            if let Some(frame) = self.frames.last_mut() {
                frame.blame = ALL_GROUPS;
            }
            return Ok(());
        }
        if self.frames.len() == self.frames.capacity() {
            let frame = size_of::<SearchFrame>() + self.mask.len() * size_of::<u64>();
            self.meter.reserve(self.frames.len().max(RESERVED_FRAMES_MIN) * frame)?;
        }
        self.masks.extend_from_slice(&self.mask);
        self.frames.push(SearchFrame {
            at,
            returning,
            state: self.state,
            order: self.order.len() as u32,
            via,
            before,
            candidates: self.candidates.len() as u32,
            stage: FrameStage::Returning,
            entry,
            blame: self.dependency_group(returning),
            is_pruned: false,
        });
        Ok(())
    }

    /// Returns `true` if the operation `returning` is impossible in the current state and in every
    /// state reachable from it. Always `false` if pruning is off.
    fn is_dead_end(&self, returning: u32) -> bool {
        self.metadata.prune && self.steps.is_dead_end(self.state, returning)
    }

    /// Returns the group of dependent operations that `op` belongs to, or all groups if the model
    /// does not report dependencies.
    fn dependency_group(&self, op: u32) -> GroupSet {
        self.metadata.places.as_ref().map_or(ALL_GROUPS, |places| places.dependency_group(op))
    }

    /// Pops the top frame after all its branches failed, and backjumps over the frames whose
    /// choices could not have caused that failure.
    fn pop_and_backjump(&mut self) {
        let Some(mut last) = self.frames.pop() else { return };
        let blame = last.blame;
        loop {
            // If a branch was pruned, not all causes of the failure are known. To be safe, record
            // every group of operations as a cause.
            self.memo
                .add_to_conflict_set(last.entry, if last.is_pruned { ALL_GROUPS } else { blame });
            self.candidates.truncate(last.candidates as usize);
            match self.frames.last_mut() {
                Some(frame)
                    if self.metadata.places.as_ref().is_some_and(|places| {
                        places.dependency_group(frame.returning) & blame == 0
                    }) => {}
                Some(frame) => {
                    frame.blame |= blame;
                    break;
                }
                None => break,
            }
            match self.frames.pop() {
                Some(frame) => last = SearchFrame { is_pruned: false, ..frame },
                None => break,
            }
        }
        self.masks.truncate(self.frames.len() * self.mask.len());
    }

    /// Returns the next operation to try from the top frame.
    fn next_candidate(&mut self) -> Result<Option<u32>, Resource> {
        let Some(frame) = self.frames.last_mut() else { return Ok(None) };
        let op = frame.returning;
        if frame.stage == FrameStage::HeuristicTried {
            self.backtrack_to_top_frame();
            self.push_candidates(true)?;
        } else if frame.stage == FrameStage::Returning {
            if let Some(first) = self.heuristic_choice(op)?.filter(|&first| first != op) {
                self.set_stage(FrameStage::HeuristicTried);
                return Ok(Some(first));
            }
            self.set_stage(FrameStage::Unlisted);
            if self.was_preceded_on_last_attempt(op) || self.makes_state_unobservable(op)? {
                self.backtrack_to_top_frame();
                self.push_candidates(true)?;
            } else if self.should_try_completing_op(op)? {
                return Ok(Some(op));
            }
        }
        if self.frames.last().is_some_and(|frame| frame.stage == FrameStage::Unlisted) {
            self.backtrack_to_top_frame();
            self.push_candidates(false)?;
        }
        let Some(frame) = self.frames.last() else { return Ok(None) };
        let listed = self.candidates.len() > frame.candidates as usize;
        Ok(listed.then(|| self.candidates.pop()).flatten())
    }

    fn set_stage(&mut self, stage: FrameStage) {
        if let Some(frame) = self.frames.last_mut() {
            frame.stage = stage;
        }
    }

    /// Returns the pending operation that the order heuristic would linearize next, or `None` if
    /// the search runs without the heuristic.
    fn heuristic_choice(&mut self, returning: u32) -> Result<Option<u32>, Resource> {
        let Some(heuristic) = self.heuristic else { return Ok(None) };
        self.open.clear();
        // Backjumping assumes that a frame chooses only among operations that depend on `returning`.
        let related = self
            .metadata
            .places
            .as_ref()
            .map(|places| places.dependent_pending_ops(returning, &self.window, &self.mask));
        for (word, related) in related.as_ref().unwrap_or(&self.window.pending).iter().enumerate() {
            let open = related & !self.window.reads[word] & !self.mask[word];
            self.open.extend(
                set_bit_indices(open, word).map(|slot| self.window.operation_in_slot(slot)),
            );
        }
        let step = &mut |state, op| self.steps.step(state, op, &mut self.meter);
        heuristic
            .choose_next_operation(self.metadata, returning, &self.open, self.state, step)
            .map(Some)
    }

    /// Returns the likely position of `op` in the linearization, for sorting candidates.
    fn likely_position(&self, op: u32) -> u32 {
        match self.heuristic {
            Some(heuristic) => heuristic.likely_position(op),
            None => self.last_positions.get(op as usize).copied().unwrap_or(NONE),
        }
    }

    /// Backtracks to the top frame: restores its event index, state and linearized operations.
    fn backtrack_to_top_frame(&mut self) {
        if let Some(frame) = self.frames.last() {
            self.window.rewind(frame.at as usize, &self.timeline, self.metadata);
            self.state = frame.state;
            self.order.truncate(frame.order as usize);
            if let Some(recorder) = &mut self.recorder {
                recorder.backtrack(self.order.len());
            }
            let masks = self.masks.len() - self.mask.len();
            self.mask.copy_from_slice(&self.masks[masks..]);
        }
    }

    /// Returns `true` if `op`, the operation that is completing, is possible in the top frame's
    /// state, and no other branch explores an equivalent order.
    fn should_try_completing_op(&mut self, op: u32) -> Result<bool, Resource> {
        let Some(frame) = self.frames.last() else { return Ok(false) };
        let (state, via, before) = (frame.state, frame.via, frame.before);
        let Some(after) = self.steps.step(state, op, &mut self.meter)? else { return Ok(false) };
        // If the order heuristic is in use, do not prune: its suggested order should be tried even
        // if another branch explores an equivalent one.
        if via == NONE || self.heuristic.is_some() {
            return Ok(true);
        }
        let Some(without) = self.steps.step(before, op, &mut self.meter)? else { return Ok(true) };
        let is_redundant = self.metadata.is_indeterminate(via) && without == after;
        let is_covered =
            is_redundant || self.steps.step(without, via, &mut self.meter)? == Some(after);
        if is_covered {
            self.mark_pruned();
        }
        Ok(!is_covered)
    }

    /// Records that a branch of the top frame was skipped because an earlier frame explores an
    /// equivalent one.
    fn mark_pruned(&mut self) {
        if let Some(frame) = self.frames.last_mut() {
            frame.is_pruned = true;
        }
    }

    /// Pushes the pending operations that are valid in the current state on the candidate stack,
    /// with the most promising on top. The operation that is about to complete is included only if
    /// `with_returning` is set.
    fn push_candidates(&mut self, with_returning: bool) -> Result<(), Resource> {
        let Some(frame) = self.frames.last_mut() else { return Ok(()) };
        frame.stage = FrameStage::Listed;
        let (state, returning) = (frame.state, frame.returning);
        let mut ranked = Vec::new();
        if with_returning && self.should_try_completing_op(returning)? {
            let unobservable = self.unobservable_after(state, returning)?;
            let position =
                if self.heuristic.is_some() { 0 } else { self.likely_position(returning) };
            ranked.push(Candidate {
                position,
                unobservable,
                op: returning,
                ..Candidate::default()
            });
        }
        let returning_class = self.metadata.class(returning);
        for LegalOperation { class, completion, op, after } in self.possible_pending_ops()? {
            // Skip operations that are equal to the completing one. They are interchangeable with
            // it, and it has the earliest deadline.
            if class != returning_class {
                ranked.push(Candidate {
                    is_rationed: self.shortcuts.is_some() && self.metadata.is_indeterminate(op),
                    position: self.likely_position(op),
                    blocks_returning: self.steps.step(after, returning, &mut self.meter)?.is_none(),
                    unobservable: self.steps.unobservable_amount(after),
                    completion,
                    op,
                });
            }
        }
        ranked.sort_unstable();
        self.candidates.extend(ranked.into_iter().rev().map(|candidate| candidate.op));
        Ok(())
    }

    /// Returns the pending operations worth trying before the operation that is about to complete.
    /// They must not be independent of that operation. Of identical operations,
    /// only the first to complete is kept or, if all are indeterminate, the first invoked.
    fn possible_pending_ops(&mut self) -> Result<Vec<LegalOperation>, Resource> {
        let Some(frame) = self.frames.last() else { return Ok(Vec::new()) };
        let (state, returning) = (frame.state, frame.returning);
        let (via, before) = (frame.via, frame.before);
        let mut possible = Vec::new();
        let related = match &self.metadata.places {
            Some(places) => places.dependent_pending_ops(returning, &self.window, &self.mask),
            None => self.window.pending.clone(),
        };
        let is_rationed = self.is_ration_used_up(frame.at);
        for (word, related) in related.into_iter().enumerate() {
            let withheld = if is_rationed { self.window.indeterminate[word] } else { 0 };
            let open = related & !self.window.reads[word] & !self.mask[word] & !withheld;
            for slot in set_bit_indices(open, word) {
                self.meter.step()?;
                let op = self.window.operation_in_slot(slot);
                let Some(after) = self.steps.step(state, op, &mut self.meter)? else { continue };
                let is_redundant = via != NONE
                    && self.metadata.is_indeterminate(via)
                    && self.steps.step(before, op, &mut self.meter)? == Some(after);
                if is_redundant {
                    self.mark_pruned();
                } else if op != returning {
                    let (class, completion) = (self.metadata.class(op), self.metadata.ret(op));
                    possible.push(LegalOperation { class, completion, op, after });
                }
            }
        }
        possible.sort_unstable();
        possible.dedup_by_key(|operation| operation.class);
        Ok(possible)
    }

    /// Returns [how much of the state no operation can observe](crate::model::Specification::lost)
    /// after applying `op` to `state`. If `op` is impossible, returns that amount for `state`
    /// itself.
    fn unobservable_after(&mut self, state: u32, op: u32) -> Result<usize, Resource> {
        let after = self.steps.step(state, op, &mut self.meter)?.unwrap_or(state);
        Ok(self.steps.unobservable_amount(after))
    }

    /// Returns `true` if `op` would increase the part of the state that no operation can observe.
    /// That suggests a wrong choice, so other operations should be tried first.
    fn makes_state_unobservable(&mut self, op: u32) -> Result<bool, Resource> {
        let lost = self.steps.unobservable_amount(self.state);
        Ok(self.unobservable_after(self.state, op)? > lost)
    }

    /// Returns `true` if a pending operation that conflicts with `returning` was linearized before
    /// it the last time that the search got here. Backjumping also undoes good choices, and this
    /// lets the search repeat them.
    fn was_preceded_on_last_attempt(&self, returning: u32) -> bool {
        let Some(places) = &self.metadata.places else { return false };
        let related = places.dependent_pending_ops(returning, &self.window, &self.mask);
        let limit = self.last_positions[returning as usize];
        let mut slots = related
            .into_iter()
            .enumerate()
            .flat_map(|(word, slots)| set_bit_indices(slots & !self.window.reads[word], word));
        slots.any(|slot| self.last_positions[self.window.operation_in_slot(slot) as usize] < limit)
    }

    /// Backtracks to the top frame, linearizes `op`, and advances to the next branch point. Returns
    /// `true` if the search is done.
    fn linearize(&mut self, op: u32) -> Result<bool, Resource> {
        self.backtrack_to_top_frame();
        let before = self.state;
        let Some(after) = self.steps.step(before, op, &mut self.meter)? else { return Ok(false) };
        self.state = after;
        set_bit(&mut self.mask, self.timeline.slot(op), true);
        if self.metadata.places.is_some() {
            self.last_positions[op as usize] = self.order.len() as u32;
        }
        self.order.push(op);
        if self.starves_a_read(op, before) {
            return Ok(false);
        }
        let mut satisfied_read = false;
        for word in 0..self.mask.len() {
            for slot in set_bit_indices(self.window.reads[word] & !self.mask[word], word) {
                satisfied_read |= self.try_linearize_read(self.window.operation_in_slot(slot))?;
            }
        }
        // Passing `op` lets the next frame prune orders in which `op` could be dropped or
        // postponed. If a read has just observed `op`, neither is possible, so pass `NONE`.
        if satisfied_read {
            self.advance_to_branch_point(NONE, NONE)
        } else {
            self.advance_to_branch_point(op, before)
        }
    }

    /// Returns the outcome of a search in which every branch failed.
    fn violation_outcome(&self) -> Outcome<u32> {
        let Some(stuck) = self.furthest else { return Outcome::Linearizable(Vec::new()) };
        Outcome::Violation { stuck, states: self.memo.states_at(self.furthest_at) }
    }
}
