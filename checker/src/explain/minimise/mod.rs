//! Shrinks a non-linearizable history to a minimal counterexample.
//!
//! Removing arbitrary operations would create false violations: a read without its write says
//! nothing about the store. So only *safe* removals are allowed, which keep every linearizable
//! history linearizable. No remaining operation may have observed a removed one:
//!
//! - A read can be removed, because nothing depends on it.
//! - An update can be removed together with every operation that may have observed it. An operation
//!   cannot have observed an update if a retained, completed overwrite lies between them in real
//!   time.
//! - All operations that completed before some point can be removed, except at most one. This
//!   requires that every search configuration at that point (the state, and which pending
//!   operations have taken effect) is also reachable from the initial state using that one
//!   operation and the pending ones. If the result is still long, the counterexample may start from
//!   a state other than the initial one.
//!
//! For readability, an operation that observed a written value also keeps at least one write of
//! that value, and the non-linearizable operation keeps the overwrite that justified a removal. The
//! operations that prove the cause are kept too, so that the sentence is about the counterexample. The
//! search over safe removals is delta debugging (Zeller & Hildebrandt, IEEE TSE 2002), with the
//! linearizability check as the test.

pub(crate) mod strategy;
mod subject;
#[cfg(test)]
mod tests;

use std::cell::OnceCell;

use crate::history::operation::{NEVER, OpId};
use crate::model::budget::{Budget, Limit};
use crate::model::problem::Shortage;
use crate::model::{Call, Specification};
use subject::{ReplaceablePrefix, StartingPoint, Subject, TypedSubject, kept_calls};

/// The shrinker tries to drop the beginning of the history by cutting just before an invocation.
/// This is the maximum number of such cuts to try, latest first.
const MAX_TRUNCATION_POINTS: usize = 64;
/// Delta debugging is skipped if more than this many operations remain. It needs quadratic memory,
/// because it caches which operations may have observed which.
const MAX_DELTA_DEBUGGING_OPS: usize = 4096;
/// Number of operations processed between budget checks.
const BUDGET_CHECK_INTERVAL: usize = 64;
/// Conversion rate for charging linear scans to the step budget: scanning this many operations
/// costs one search step.
const OPS_SCANNED_PER_STEP: usize = 256;
/// Maximum number of operations in an easily readable counterexample. If the result is longer, the
/// shrinker also tries to start from a known state later in the history.
const MAX_READABLE_LEN: usize = 10;
/// Maximum length of the history suffixes that are first tried as counterexamples. Longer suffixes
/// are tried only after other methods, because they can take quadratic time without success, for
/// example with a lock.
const MAX_RECENT_OPS_TRIED_FIRST: usize = 256;
/// Memory per operation, in bytes, for computing which states the object can be in where the
/// history is cut. That computation also gets a sixteenth of the overall memory limit.
const STATE_SEARCH_BYTES_PER_OP: usize = 1024;
/// Limit for delta debugging: if the remaining operations fill more than this many chunks, smaller
/// chunks are not tried. The counterexample would be too long to read anyway.
const MAX_KEPT_CHUNKS: usize = 128;

/// The step, time and memory budgets for shrinking one counterexample.
struct ShrinkBudgets {
    shrinking: Budget,
    /// Budget for computing which states the object can be in where the history is cut. That takes
    /// exponential time for some models.
    configurations: Budget,
}

impl ShrinkBudgets {
    fn new(limit: Limit, memory: usize, calls: usize) -> Self {
        let configurations_memory = memory.min(memory / 16 + STATE_SEARCH_BYTES_PER_OP * calls);
        ShrinkBudgets {
            shrinking: Budget::new(limit, memory),
            configurations: Budget::new(limit, configurations_memory),
        }
    }
}

/// A subset of the history's operations that is still not linearizable.
#[derive(Clone, Debug)]
pub(super) struct MinimisedHistory<O> {
    /// The retained operations, in invocation order. Those pending at the end are treated as
    /// indeterminate.
    pub(super) calls: Vec<Call<O>>,
    /// The history position at which the beginning of the history was cut off. At most one
    /// operation that completed earlier is kept, to set up the object's state.
    pub(super) truncated_at: u32,
    /// Operations that lead from the initial state to the sub-history's starting state, in order.
    pub(super) before: Vec<OpId>,
    /// Whether shrinking finished, so that no further operation can safely be removed.
    pub(super) is_minimal: bool,
}

impl<O: Clone> MinimisedHistory<O> {
    /// Returns those of `calls` that the proof `shortage` counts.
    pub(super) fn of_count(shortage: &Shortage, calls: &[Call<O>]) -> Self {
        let mut counted = shortage.updates.clone();
        counted.extend(shortage.observers.iter().chain(shortage.openers.iter().flatten()));
        let calls = calls.iter().filter(|call| counted.contains(&call.id)).cloned().collect();
        MinimisedHistory { calls, truncated_at: 0, before: Vec::new(), is_minimal: false }
    }
}

/// Shrinks a history that stops being linearizable at the completion of the operation `stuck`.
/// The operations in `seed` stay, unless they precede a later starting state.
fn minimise<S: Specification>(
    specification: &S,
    calls: &[Call<S::Operation>],
    stuck: OpId,
    seed: &[OpId],
    budgets: &ShrinkBudgets,
) -> MinimisedHistory<S::Operation> {
    let mut outline = outline(specification, calls);
    for call in &mut outline {
        call.operation.is_evidence = seed.contains(&call.id);
    }
    let new_shrinker = || {
        let subject = Box::new(TypedSubject::new(specification, calls, budgets));
        CounterexampleShrinker::new(subject, &outline, stuck, budgets)
    };
    let Shrunk { removed, truncated_at, before, is_minimal } =
        shrink(&new_shrinker, &outline, seed);
    MinimisedHistory { calls: kept_calls(calls, &removed), truncated_at, before, is_minimal }
}

/// What the shrinker needs to know about an operation without asking its [`Subject`].
#[derive(Clone, Copy, Debug)]
struct Outline {
    /// See [`Specification::overwrites`].
    overwrites: bool,
    /// Whether the operation is part of the proof of the cause.
    is_evidence: bool,
}

fn outline<S: Specification>(
    specification: &S,
    calls: &[Call<S::Operation>],
) -> Vec<Call<Outline>> {
    let mut outline = Vec::with_capacity(calls.len());
    for call in calls {
        let overwrites = specification.overwrites(&call.operation);
        outline.push(call.with_operation(Outline { overwrites, is_evidence: false }));
    }
    outline
}

/// Like [`MinimisedHistory`], with one "removed" flag per operation in place of the operations.
#[derive(Clone, Debug)]
struct Shrunk {
    removed: Vec<bool>,
    truncated_at: u32,
    before: Vec<OpId>,
    is_minimal: bool,
}

impl Shrunk {
    fn kept_count(&self) -> usize {
        self.removed.iter().filter(|removed| !**removed).count()
    }

    fn is_short_enough_to_read(&self) -> bool {
        self.kept_count() <= MAX_READABLE_LEN
    }
}

/// Tries the ways of shrinking `calls`, each with a new shrinker, and returns the best result.
fn shrink<'a>(
    new_shrinker: &dyn Fn() -> CounterexampleShrinker<'a>,
    calls: &[Call<Outline>],
    seed: &[OpId],
) -> Shrunk {
    let proof = calls.iter().filter(|call| seed.contains(&call.id));
    let proof_start = proof.map(|call| call.call).min().unwrap_or(NEVER);
    // Try to cut off the beginning of the history and start from the state at the cut. That state
    // depends on all earlier operations, so compute it from the full history, not from a partly
    // shrunk one.
    let start_from_later_state = || {
        let mut shrinking = new_shrinker();
        let mut with_proof = None;
        if shrinking.start_from_later_state(proof_start) {
            with_proof = Some(shrinking.finish());
        } else if shrinking.subject.is_exhausted() {
            return None;
        }
        if proof_start == NEVER || with_proof.as_ref().is_some_and(Shrunk::is_short_enough_to_read)
        {
            return with_proof;
        }
        let mut shrinking = new_shrinker();
        shrinking.start_from_later_state(NEVER).then(|| shrinking.finish()).or(with_proof)
    };
    let found = OnceCell::new();
    let late = || found.get_or_init(start_from_later_state).as_ref();
    let mut whole = new_shrinker();
    if whole.count_unremovable_ops() > MAX_READABLE_LEN
        && let Some(smallest) = late()
    {
        return smallest.clone();
    }
    if !whole.try_keep_only(seed)
        && !whole.try_keep_latest(8, MAX_RECENT_OPS_TRIED_FIRST)
        && calls.len() > MAX_RECENT_OPS_TRIED_FIRST
    {
        if let Some(smallest) = late().filter(|later| later.is_short_enough_to_read()) {
            return smallest.clone();
        }
        whole.try_keep_latest(2 * MAX_RECENT_OPS_TRIED_FIRST, usize::MAX);
    }
    let smallest = whole.finish();
    let later = (!smallest.is_short_enough_to_read()).then(late).flatten();
    later.filter(|later| later.kept_count() < smallest.kept_count()).cloned().unwrap_or(smallest)
}

struct CounterexampleShrinker<'a> {
    subject: Box<dyn Subject + 'a>,
    budget: &'a Budget,
    calls: &'a [Call<Outline>],
    stuck: usize,
    /// Whether each operation has been removed.
    removed: Vec<bool>,
    before: Vec<OpId>,
    truncated_at: u32,
    /// The history position from which the counterexample starts in a known state.
    started_at: u32,
    sources: Vec<OnceCell<Box<[u32]>>>,
}

impl<'a> CounterexampleShrinker<'a> {
    fn new(
        subject: Box<dyn Subject + 'a>,
        calls: &'a [Call<Outline>],
        stuck: OpId,
        budgets: &'a ShrinkBudgets,
    ) -> Self {
        CounterexampleShrinker {
            subject,
            budget: &budgets.shrinking,
            calls,
            stuck: calls.iter().position(|call| call.id == stuck).unwrap_or(calls.len()),
            removed: vec![false; calls.len()],
            before: Vec::new(),
            truncated_at: 0,
            started_at: 0,
            sources: vec![OnceCell::new(); calls.len()],
        }
    }

    /// Removes all operations except `seed`, if the remaining history is still not linearizable.
    fn try_keep_only(&mut self, seed: &[OpId]) -> bool {
        let others: Vec<bool> = self.calls.iter().map(|call| !seed.contains(&call.id)).collect();
        !seed.is_empty() && self.try_remove(&others)
    }

    /// Removes as many operations as possible, and returns the result.
    fn finish(mut self) -> Shrunk {
        let is_minimal = self.shrink_to_fixpoint() && !self.subject.has_untested_removal();
        let CounterexampleShrinker { removed, truncated_at, before, .. } = self;
        Shrunk { removed, truncated_at, before, is_minimal }
    }

    /// Counts the operations whose effects the non-linearizable operation may have observed. Every
    /// counterexample must keep them.
    fn count_unremovable_ops(&self) -> usize {
        let Some(stuck) = self.calls.get(self.stuck) else { return 0 };
        let overwrites = OverwriteIndex::new(self.calls.iter());
        let observed =
            |&index: &usize| !overwrites.has_overwrite_between(self.calls[index].ret, stuck.call);
        self.possible_sources(self.stuck).filter(observed).count()
    }

    fn kept_indices(&self) -> impl DoubleEndedIterator<Item = usize> {
        (0..self.calls.len()).filter(|&index| !self.removed[index])
    }

    /// Removes the `unwanted` operations and all that may have observed them, if the remaining
    /// history is still not linearizable.
    fn try_remove(&mut self, unwanted: &[bool]) -> bool {
        let Some(removed) = self.removal_closure(unwanted) else { return false };
        let is_violation = removed != self.removed && self.subject.is_violation(&removed);
        if is_violation {
            self.removed = removed;
        }
        is_violation
    }

    /// Computes which operations must go if the `unwanted` ones are removed: transitively, all that
    /// may have observed a removed operation. Returns one "removed" flag per operation, or `None`
    /// if the non-linearizable operation or evidence would go, or the budget runs out.
    fn removal_closure(&self, unwanted: &[bool]) -> Option<Vec<bool>> {
        let is_evidence = |index: usize| self.calls[index].operation.is_evidence;
        let goes = |index: usize| self.removed[index] || unwanted[index] && !is_evidence(index);
        let mut removed: Vec<bool> = (0..self.calls.len()).map(goes).collect();
        loop {
            let mut changed = false;
            // An overwrite hides earlier updates from later operations, but only if the overwrite
            // itself stays in the history.
            let retained = self.kept_indices().filter(|&index| !removed[index]);
            let overwrites = OverwriteIndex::new(retained.map(|index| &self.calls[index]));
            let stuck = (self.stuck < removed.len()).then_some(self.stuck);
            // Test the non-linearizable operation first: most attempts fail because they would
            // remove it, so this exits early.
            let observers: Vec<usize> =
                self.kept_indices().filter(|&index| !removed[index]).collect();
            self.budget.spend(self.calls.len() / OPS_SCANNED_PER_STEP);
            for (count, observer) in stuck.into_iter().chain(observers).enumerate() {
                self.budget.spend(1 + self.calls.len() / OPS_SCANNED_PER_STEP);
                if count.is_multiple_of(BUDGET_CHECK_INTERVAL) && self.budget.is_exhausted() {
                    return None;
                }
                if !removed[observer] && self.must_remove(observer, &removed, &overwrites) {
                    removed[observer] = true;
                    changed = true;
                }
                if removed[observer] && (observer == self.stuck || is_evidence(observer)) {
                    return None;
                }
            }
            if !changed {
                return Some(removed);
            }
        }
    }

    /// Returns `true` if the operation `observer` must be removed too: it may have observed a
    /// removed operation, or no write of the value that it needs is left.
    fn must_remove(&self, observer: usize, removed: &[bool], overwrites: &OverwriteIndex) -> bool {
        let invoked = self.calls[observer].call;
        let observed =
            |index: usize| !overwrites.has_overwrite_between(self.calls[index].ret, invoked);
        self.possible_sources(observer).any(|index| removed[index] && observed(index))
            || self.has_lost_all_writers(observer, removed)
            || observer == self.stuck && self.hidden_sources(observer).any(observed)
    }

    /// Returns the possible sources of `observer` that were removed because an overwrite hid them.
    /// Without that overwrite, the violation would seem to be that they are missing.
    fn hidden_sources(&self, observer: usize) -> impl Iterator<Item = usize> {
        let cut = self.truncated_at.max(self.started_at);
        self.all_sources(observer)
            .filter(move |&index| self.removed[index] && self.calls[index].ret >= cut)
    }

    /// Returns `true` if every operation that `observer` could have read from is removed, and the
    /// starting state does not explain its result either.
    fn has_lost_all_writers(&self, observer: usize, removed: &[bool]) -> bool {
        let mut sources = self.possible_sources(observer).peekable();
        sources.peek().is_some()
            && sources.all(|index| removed[index])
            && !self.subject.is_possible_at_start(observer)
    }

    /// Returns the retained operations whose effects `observer` may have observed (ignoring
    /// overwrites), and those that the model declares [inseparable](Specification::inseparable)
    /// from it.
    fn possible_sources(&self, observer: usize) -> impl Iterator<Item = usize> {
        self.all_sources(observer).filter(|&index| !self.removed[index])
    }

    /// Like [`Self::possible_sources`], but includes removed operations.
    fn all_sources(&self, observer: usize) -> impl Iterator<Item = usize> {
        let sources =
            self.sources[observer].get_or_init(|| self.subject.possible_sources(observer).into());
        sources.iter().map(|&index| index as usize)
    }

    /// Tries keeping only the last `keep` operations, doubling `keep` up to `max_keep`, because
    /// violations are usually local. Returns `true` if anything was removed.
    fn try_keep_latest(&mut self, mut keep: usize, max_keep: usize) -> bool {
        while keep < self.calls.len() && keep <= max_keep {
            let early = self.calls.len() - keep;
            let unwanted: Vec<bool> = (0..self.calls.len()).map(|index| index < early).collect();
            if self.try_remove(&unwanted) {
                return true;
            }
            keep *= 2;
        }
        false
    }

    /// Removes operations until none can be removed. Returns `false` if a limit stopped it first.
    fn shrink_to_fixpoint(&mut self) -> bool {
        if self.kept_indices().count() > MAX_DELTA_DEBUGGING_OPS {
            return false;
        }
        loop {
            let is_minimal = self.remove_chunks();
            if !is_minimal && self.budget.is_exhausted() || !self.truncate_prefix() {
                return is_minimal;
            }
        }
    }

    /// Removes chunks of operations, from halves down to single operations, until none can be
    /// removed. Returns `false` if the budget runs out, or if too many operations must be kept.
    fn remove_chunks(&mut self) -> bool {
        let mut size = self.kept_indices().count().div_ceil(2).max(1);
        loop {
            let mut dropped = false;
            let mut rest: Vec<usize> = self.kept_indices().collect();
            while !rest.is_empty() {
                if self.budget.is_exhausted() {
                    return false;
                }
                let later = rest.split_off(size.min(rest.len()));
                let mut unwanted = vec![false; self.calls.len()];
                rest.iter().for_each(|&index| unwanted[index] = true);
                dropped |= self.try_remove(&unwanted);
                rest = later.into_iter().filter(|&index| !self.removed[index]).collect();
            }
            match (size, dropped) {
                (1, false) => return true,
                (1, true) => {}
                _ if self.kept_indices().count() > MAX_KEPT_CHUNKS * size => return false,
                _ => size = size.div_ceil(2),
            }
        }
    }

    /// Returns the positions at which to try cutting off the beginning of the history. These are
    /// the last invocations up to the position `latest`, newest first.
    fn truncation_points(&self, latest: u32) -> Vec<u32> {
        let calls = self.kept_indices().rev().map(|index| self.calls[index].call);
        calls.filter(|&call| call <= latest).take(MAX_TRUNCATION_POINTS).collect()
    }

    /// Removes as much as possible from the start of the history, provided that at most one
    /// retained operation can recreate the state at that point. Returns `true` if anything was
    /// removed.
    fn truncate_prefix(&mut self) -> bool {
        let positions = self.truncation_points(NEVER);
        let cut = self.subject.replaceable_prefixes(&positions, &self.removed).find_map(|prefix| {
            let removed = self.removed_by_truncation(prefix)?;
            self.subject.is_violation(&removed).then_some((prefix.position, removed))
        });
        let Some((position, removed)) = cut else { return false };
        (self.removed, self.truncated_at) = (removed, self.truncated_at.max(position));
        true
    }

    /// Cuts off the beginning of the history at the last position, up to `latest`, where the
    /// object's state is known. The counterexample then starts from that state. Returns `true` on
    /// success.
    fn start_from_later_state(&mut self, latest: u32) -> bool {
        let positions = self.truncation_points(latest);
        let Some(StartingPoint { position, before }) =
            self.subject.start_at_latest(&positions, &self.removed)
        else {
            return false;
        };
        (self.removed, self.before) = (self.removed_before(position, None), before);
        self.started_at = position;
        true
    }

    /// Returns a copy of the `removed` flags in which every operation that completed before the
    /// history position `position` is also set, apart from `except`.
    fn removed_before(&self, position: u32, except: Option<OpId>) -> Vec<bool> {
        let goes = |index: usize| {
            let call = &self.calls[index];
            self.removed[index] || call.ret < position && Some(call.id) != except
        };
        (0..self.calls.len()).map(goes).collect()
    }

    /// Returns the `removed` flags as they would be after replacing `prefix`. Returns `None` if that
    /// would remove nothing, or something that a reader needs.
    fn removed_by_truncation(&self, prefix: ReplaceablePrefix) -> Option<Vec<bool>> {
        let ReplaceablePrefix { position, setter } = prefix;
        let removed = self.removed_before(position, setter);
        let has_no_orphans = (0..removed.len())
            .all(|index| removed[index] || !self.has_lost_all_writers(index, &removed));
        // A duplicate delivery must keep its insertion, and with that its first delivery.
        let is_partner = |index: usize| {
            self.stuck < self.calls.len() && self.subject.are_inseparable(self.stuck, index)
        };
        let is_needed = |index: usize| self.calls[index].operation.is_evidence || is_partner(index);
        let keeps_needed = self.kept_indices().all(|index| !removed[index] || !is_needed(index));
        (has_no_orphans && keeps_needed && removed != self.removed).then_some(removed)
    }
}

/// Index of the completed operations that overwrite the whole state, for testing whether one lies
/// between two other operations in real time.
struct OverwriteIndex {
    /// One pair of history positions per overwrite, in invocation order: its invocation, and the
    /// earliest completion of this or any later overwrite.
    overwriters: Vec<(u32, u32)>,
}

impl OverwriteIndex {
    fn new<'a>(calls: impl Iterator<Item = &'a Call<Outline>>) -> Self {
        let overwrites = |call: &&Call<Outline>| call.operation.overwrites;
        let mut overwriters: Vec<(u32, u32)> =
            calls.filter(overwrites).map(|call| (call.call, call.ret)).collect();
        let mut first = NEVER;
        for (_, ret) in overwriters.iter_mut().rev() {
            first = first.min(*ret);
            *ret = first;
        }
        OverwriteIndex { overwriters }
    }

    /// Returns `true` if an overwrite lies entirely between the history positions `completion` and
    /// `invocation`.
    fn has_overwrite_between(&self, completion: u32, invocation: u32) -> bool {
        let later = self.overwriters.partition_point(|&(call, _)| call <= completion);
        self.overwriters.get(later).is_some_and(|&(_, first)| first < invocation)
    }
}
