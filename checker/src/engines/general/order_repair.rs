//! A heuristic that finds a valid order by repairing a likely one.
//!
//! When the depth-first search makes a wrong choice, it must undo everything after that choice. A
//! queue may reveal only a thousand operations later which of two elements was added first. This
//! heuristic instead starts from a complete order, sorted by the midpoints of the operations'
//! intervals. When an operation is impossible, earlier operations are reordered until the valid
//! prefix grows, as in min-conflicts (Minton et al., "Minimizing conflicts", Artificial
//! Intelligence 1992). Orders with few changes are tried first (Harvey & Ginsberg, "Limited
//! discrepancy search", IJCAI 1995).
//!
//! The heuristic can only find valid orders. Proving that none exists is left to the search.

use std::hash::BuildHasher;

use rustc_hash::{FxBuildHasher, FxHashMap};

use super::metadata::OperationMetadata;
use super::transition_cache::{InternedModel, START_STATE, TransitionCache};
use super::turns::{Attempt, Progress};
use crate::history::operation::NEVER;
use crate::model::budget::{Budget, BudgetMeter, Resource};
use crate::model::problem::Outcome;

/// A way to reorder the candidate linearization when one of its operations is impossible in the
/// model.
#[derive(Clone, Copy, Debug)]
enum RepairStrategy {
    /// Permutes the `before` operations that end with the impossible one, making at most `changes`
    /// changes to their order.
    Permute { before: usize, changes: u32, steps: u32 },
    /// Swaps two operations that are close to each other, anywhere before the impossible operation.
    Swap { steps: u32 },
}

impl RepairStrategy {
    fn steps(self) -> u32 {
        let (RepairStrategy::Permute { steps, .. } | RepairStrategy::Swap { steps }) = self;
        steps
    }
}

/// The repair strategies, cheapest first, with their step limits. These settings found the most
/// orders in the least time for registers, lists and queues (`benches/peers/models`).
const REPAIR_STRATEGIES: [RepairStrategy; 6] = [
    RepairStrategy::Permute { before: 8, changes: 4, steps: 200 },
    RepairStrategy::Permute { before: 16, changes: 2, steps: 1_000 },
    RepairStrategy::Swap { steps: 10_000 },
    RepairStrategy::Permute { before: 16, changes: 9, steps: 150_000 },
    RepairStrategy::Swap { steps: 100_000 },
    RepairStrategy::Permute { before: 24, changes: 9, steps: 300_000 },
];

/// When the candidate order contains an impossible operation, up to this many later operations may
/// be moved in front of it.
const MAX_MOVABLE_LATER_OPS: usize = 16;
/// Maximum number of indeterminate operations, most recent first, that are tried for insertion into
/// the candidate order.
const MAX_INDETERMINATE_CANDIDATES: usize = 32;
/// Maximum distance between two operations that are swapped.
const MAX_SWAP_DISTANCE: usize = 24;

pub(super) struct OrderRepair<'a> {
    metadata: &'a OperationMetadata,
    steps: TransitionCache<'a>,
    meter: BudgetMeter<'a>,
    order: Vec<u32>,
    /// The state before each operation in the valid prefix of `order`, followed by the state after
    /// that prefix.
    states: Vec<u32>,
    /// Indeterminate operations that have not been inserted into `order`, in invocation order.
    unused_indeterminate: Vec<u32>,
    /// Index of the strategy to try next on an impossible operation.
    strategy: usize,
    /// Steps remaining for the current repair strategy.
    steps_left: u32,
}

impl Attempt for OrderRepair<'_> {
    fn run(&mut self, steps: u64) -> Result<Progress, Resource> {
        let pause_at = self.meter.used().saturating_add(steps);
        while let Some(&op) = self.order.get(self.states.len() - 1) {
            if self.meter.used() >= pause_at {
                return Ok(Progress::Paused);
            }
            self.steps_left = u32::MAX;
            match self.step(self.states[self.states.len() - 1], op)? {
                Some(after) => self.states.push(after),
                None if self.strategy == REPAIR_STRATEGIES.len() => return Ok(Progress::GaveUp),
                None => {
                    // A strategy cannot pause, so it waits for a turn that is long enough.
                    let strategy = REPAIR_STRATEGIES[self.strategy];
                    if u64::from(strategy.steps()) > steps {
                        return Ok(Progress::Paused);
                    }
                    self.strategy = if self.repair(strategy)? { 0 } else { self.strategy + 1 };
                }
            }
        }
        Ok(Progress::Decided(Outcome::Linearizable(std::mem::take(&mut self.order))))
    }

    fn discard(self: Box<Self>) {
        self.steps.free_states();
    }

    fn reached(&self) -> Option<u32> {
        let rest = self.order.get(self.states.len() - 1..)?;
        rest.iter().copied().min_by_key(|&op| self.metadata.ret(op))
    }
}

impl<'a> OrderRepair<'a> {
    pub(super) fn new(
        metadata: &'a OperationMetadata,
        states: &'a mut dyn InternedModel,
        budget: &'a Budget,
    ) -> Self {
        let all = 0..metadata.len() as u32;
        let (mut unused_indeterminate, mut order): (Vec<u32>, Vec<u32>) =
            all.partition(|&op| metadata.is_indeterminate(op));
        // Sort by the midpoint between invocation and completion. This respects real time: an
        // operation that precedes another also has the earlier midpoint.
        crate::common::sort::by_key(&mut order, |&op| {
            u64::from(metadata.call(op)) + u64::from(metadata.ret(op))
        });
        unused_indeterminate.retain(|&op| !metadata.is_read(op));
        OrderRepair {
            metadata,
            steps: TransitionCache::new(metadata, states),
            meter: budget.meter(),
            states: vec![START_STATE],
            order,
            unused_indeterminate,
            strategy: 0,
            steps_left: 0,
        }
    }

    /// Reorders operations so that a longer prefix of the order is valid for the model. Returns
    /// `false` if `strategy` fails.
    fn repair(&mut self, strategy: RepairStrategy) -> Result<bool, Resource> {
        self.steps_left = strategy.steps();
        match strategy {
            RepairStrategy::Permute { before, changes, .. } => {
                self.repair_by_permuting(before, changes)
            }
            RepairStrategy::Swap { .. } => self.repair_by_swapping(),
        }
    }

    fn step(&mut self, state: u32, op: u32) -> Result<Option<u32>, Resource> {
        self.meter.step()?;
        self.steps_left = self.steps_left.saturating_sub(1);
        self.steps.step(state, op, &mut self.meter)
    }

    /// Returns the earliest completion among the operations in `order[position..]`. An operation
    /// invoked after that completion cannot be moved in front of them.
    fn earliest_completion_from(&self, position: usize) -> u32 {
        let mut first = NEVER;
        for &op in &self.order[position..] {
            // The order respects real time, so all later operations complete after `op` was
            // invoked. None of them can lower `first`.
            if self.metadata.call(op) > first {
                break;
            }
            first = first.min(self.metadata.ret(op));
        }
        first
    }

    /// Searches for a permutation of the last `before` operations that makes a longer prefix of the
    /// order valid.
    fn repair_by_permuting(&mut self, before: usize, changes: u32) -> Result<bool, Resource> {
        let failed = self.states.len() - 1;
        let first = (failed + 1).saturating_sub(before);
        let end = self.order.len().min(failed + 1 + MAX_MOVABLE_LATER_OPS);
        let deadline = self.earliest_completion_from(end);
        let unused_indeterminate = self
            .unused_indeterminate
            .iter()
            .copied()
            .filter(|&op| self.metadata.call(op) < deadline);
        let unused_indeterminate: Vec<u32> =
            unused_indeterminate.rev().take(MAX_INDETERMINATE_CANDIDATES).collect();
        let completed = end - first;
        let ops = [&self.order[first..end], &unused_indeterminate].concat();
        let is_read = |&op: &u32| self.metadata.is_read(op);
        let reads =
            ops.iter().map(is_read).enumerate().map(|(position, it)| u128::from(it) << position);
        let mut permutation = PartialPermutation {
            times: ops.iter().map(|&op| (self.metadata.call(op), self.metadata.ret(op))).collect(),
            reads: reads.sum(),
            ops,
            completed: (1 << completed) - 1,
            required: (failed + 1 - first) as u32,
            deadline,
            chosen: Vec::new(),
            states: vec![self.states[first]],
            tried: FxHashMap::default(),
        };
        if !self.extend_permutation(
            &mut permutation,
            PermutationProgress { ops: 0, skipped: 0, changes },
        )? {
            return Ok(false);
        }
        let PartialPermutation { ops, chosen, states, .. } = permutation;
        let is_unchosen = |position: &usize| !chosen.contains(position);
        let positions = chosen.iter().copied().chain((0..completed).filter(is_unchosen));
        let replacement: Vec<u32> = positions.map(|position| ops[position]).collect();
        self.unused_indeterminate.retain(|op| !replacement.contains(op));
        self.order.splice(first..end, replacement);
        self.states.truncate(first);
        self.states.extend(states);
        Ok(true)
    }

    /// Adds operations to the permutation by depth-first search, until the order would stay valid
    /// for longer than it does now. Returns `true` on success.
    fn extend_permutation(
        &mut self,
        permutation: &mut PartialPermutation,
        chosen: PermutationProgress,
    ) -> Result<bool, Resource> {
        if (chosen.ops & permutation.completed).count_ones() == permutation.required {
            return Ok(true);
        }
        let state = permutation.states[permutation.states.len() - 1];
        if self.steps_left == 0 || !permutation.record_visit(chosen, state) {
            return Ok(false);
        }
        let possible = permutation.allowed_by_real_time(chosen.ops);
        // A read does not change the state, so it is always safe to linearize it as soon as its
        // result matches.
        for position in set_bit_indices(possible & permutation.reads) {
            if let Some(after) = self.step(state, permutation.ops[position])? {
                let ops = chosen.ops | 1 << position;
                return self.try_extending_with(
                    permutation,
                    position,
                    after,
                    PermutationProgress { ops, ..chosen },
                );
            }
        }
        for position in set_bit_indices(possible & !permutation.reads) {
            let bit = 1 << position;
            let skipped = chosen.skipped | permutation.completed & !chosen.ops & (bit - 1);
            let is_change = skipped != chosen.skipped || permutation.completed & bit == 0;
            let Some(changes) = chosen.changes.checked_sub(is_change.into()) else { continue };
            if let Some(after) = self.step(state, permutation.ops[position])? {
                let next = PermutationProgress { ops: chosen.ops | bit, skipped, changes };
                if self.try_extending_with(permutation, position, after, next)? {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    fn try_extending_with(
        &mut self,
        permutation: &mut PartialPermutation,
        position: usize,
        after: u32,
        chosen: PermutationProgress,
    ) -> Result<bool, Resource> {
        permutation.chosen.push(position);
        permutation.states.push(after);
        let is_found = self.extend_permutation(permutation, chosen)?;
        if !is_found {
            permutation.chosen.pop();
            permutation.states.pop();
        }
        Ok(is_found)
    }

    /// Tries swapping two operations or inserting an indeterminate one, working backwards from the
    /// impossible operation.
    fn repair_by_swapping(&mut self) -> Result<bool, Resource> {
        let failed = self.states.len() - 1;
        let mut deadline = self.earliest_completion_from(failed);
        for first in (0..=failed).rev() {
            for later in first + 1..self.order.len().min(first + 1 + MAX_SWAP_DISTANCE) {
                if self.try_swap(first, later)? {
                    return Ok(true);
                }
            }
            deadline = deadline.min(self.metadata.ret(self.order[first]));
            for position in
                (0..self.unused_indeterminate.len()).rev().take(MAX_INDETERMINATE_CANDIDATES)
            {
                let op = self.unused_indeterminate[position];
                let replacement = vec![op, self.order[first]];
                if self.metadata.call(op) < deadline
                    && self.try_replace_range(first, first, replacement)?
                {
                    self.unused_indeterminate.remove(position);
                    return Ok(true);
                }
            }
            if self.steps_left == 0 {
                return Ok(false);
            }
        }
        Ok(false)
    }

    /// Tries to put the operation at index `later` before the one at index `first`. To respect real
    /// time, either the former moves earlier along with the operations that must precede it, or the
    /// latter moves later along with those that must follow it.
    fn try_swap(&mut self, first: usize, later: usize) -> Result<bool, Resource> {
        let (one, other) = (self.order[first], self.order[later]);
        if self.metadata.ret(one) < self.metadata.call(other) {
            return Ok(false);
        }
        let between = &self.order[first + 1..later];
        let (earlier, rest): (Vec<u32>, Vec<u32>) =
            between.iter().partition(|&&op| self.metadata.ret(op) < self.metadata.call(other));
        let sooner = [&earlier[..], &[other, one], &rest].concat();
        let (after, rest): (Vec<u32>, Vec<u32>) =
            between.iter().partition(|&&op| self.metadata.ret(one) < self.metadata.call(op));
        let later_on = [&rest[..], &[other, one], &after].concat();
        let is_same = sooner == later_on;
        Ok(self.try_replace_range(first, later, sooner)?
            || !is_same && self.try_replace_range(first, later, later_on)?)
    }

    /// Replaces the operations in `order[first..=last]` with `replacement`, if that makes a longer
    /// prefix of the order valid.
    fn try_replace_range(
        &mut self,
        first: usize,
        last: usize,
        replacement: Vec<u32>,
    ) -> Result<bool, Resource> {
        let failed = self.states.len() - 1;
        let mut states = vec![self.states[first]];
        for &op in &replacement {
            let Some(after) = self.step(states[states.len() - 1], op)? else { return Ok(false) };
            states.push(after);
        }
        for position in last + 1..=failed {
            let state = states[states.len() - 1];
            // The replacement has led to the same state as the old order did here, so the same
            // operation would be impossible again.
            if state == self.states[position] {
                return Ok(false);
            }
            let Some(after) = self.step(state, self.order[position])? else { return Ok(false) };
            states.push(after);
        }
        self.states.truncate(first);
        self.states.extend(states);
        self.order.splice(first..=last, replacement);
        Ok(true)
    }
}

/// A partial permutation of a few operations. Sets of operations are bit masks over indices into
/// `ops`.
struct PartialPermutation {
    /// The operations to permute: a range of the current order, followed by indeterminate
    /// operations that may be inserted.
    ops: Vec<u32>,
    /// The history positions of each operation's invocation and completion.
    times: Vec<(u32, u32)>,
    reads: u128,
    /// Bit mask of the completed operations in `ops`. The others are indeterminate operations that
    /// may be inserted.
    completed: u128,
    /// Number of completed operations that the permutation must contain, so that the order stays
    /// valid for longer than it does now.
    required: u32,
    /// The earliest completion among the operations that follow the permuted range.
    deadline: u32,
    chosen: Vec<usize>,
    /// The states before, between and after the chosen operations.
    states: Vec<u32>,
    /// Partial permutations already visited, keyed by a hash of their operations and resulting
    /// state. The value is the largest remaining allowance of order changes on any visit, plus one.
    /// A hash collision can miss a valid order, but cannot produce an invalid one.
    tried: FxHashMap<u64, u32>,
}

/// The operations chosen so far for a permutation, and how far it may still deviate from the
/// current order.
#[derive(Clone, Copy)]
struct PermutationProgress {
    ops: u128,
    /// Bit mask of the operations that were passed over in favour of a later one. Passing over an
    /// operation counts as a change to the order only the first time.
    skipped: u128,
    /// Number of further deviations from the current order that are allowed.
    changes: u32,
}

impl PartialPermutation {
    /// Marks the combination of the `chosen` operations and `state` as visited. Returns `false` if
    /// it was already visited with at least as many order changes left, so that exploring it again
    /// is pointless.
    fn record_visit(&mut self, chosen: PermutationProgress, state: u32) -> bool {
        let steps_left = chosen.changes + 1;
        let key = FxBuildHasher.hash_one((chosen.ops, state));
        let tried = self.tried.entry(key).or_default();
        let record_visit = *tried < steps_left;
        *tried = steps_left.max(*tried);
        record_visit
    }

    /// Returns a bit mask of the operations that real time allows next: those invoked before every
    /// unchosen operation completed.
    fn allowed_by_real_time(&self, chosen: u128) -> u128 {
        let returns =
            set_bit_indices(self.completed & !chosen).map(|position| self.times[position].1);
        let deadline = returns.min().unwrap_or(NEVER).min(self.deadline);
        let open = !chosen & u128::MAX >> (128 - self.ops.len());
        set_bit_indices(open)
            .filter(|&position| self.times[position].0 < deadline)
            .map(|position| 1 << position)
            .sum()
    }
}

/// Returns the indices of the set bits.
fn set_bit_indices(mut bits: u128) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let position = bits.trailing_zeros() as usize;
        bits &= bits.wrapping_sub(1);
        (position < 128).then_some(position)
    })
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;
    use std::sync::Arc;
    use std::sync::atomic::AtomicBool;

    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;
    use crate::engines::general::transition_cache::InternedStates;
    use crate::engines::general::{self, search};
    use crate::engines::options::Options;
    use crate::engines::witness::Witness;
    use crate::machines;
    use crate::model::Specification;
    use crate::model::budget::Limit;
    use crate::model::problem::{Outcome, Problem};
    use crate::model::sequential::SequentialModel;
    use crate::recorder::{Invocation, Recorder};

    fn find_linearization(
        metadata: &OperationMetadata,
        states: &mut dyn InternedModel,
        budget: &Budget,
    ) -> Option<Vec<u32>> {
        match OrderRepair::new(metadata, states, budget).run(u64::MAX) {
            Ok(Progress::Decided(Outcome::Linearizable(order))) => Some(order),
            _ => None,
        }
    }

    /// Uses random histories of random models, including indeterminate operations.
    #[test]
    fn finds_most_valid_orders_and_no_invalid_ones() {
        let (mut found, mut legal) = (0, 0);
        for seed in 0..2_000 {
            let (start, history) = machines::draw(seed);
            for part in history.parts(&start, false, &Arc::new(AtomicBool::new(false))) {
                let (specification, calls) = (&part.specification, &part.calls[..]);
                let problem = Problem { specification, start: &specification.init(), calls };
                let budget = Budget::new(Limit::Steps(u64::MAX), usize::MAX);
                let outcome = general::decide(&problem, &budget, true);
                legal += usize::from(matches!(outcome, Outcome::Linearizable(_)));
                let (metadata, operations) = OperationMetadata::of(&problem, true);
                let mut states = InternedStates::new(&problem, &operations);
                let Some(order) = find_linearization(&metadata, &mut states, &budget) else {
                    continue;
                };
                found += 1;
                assert!(problem.is_solved_by(&order), "seed {seed}");
            }
        }
        assert!(found * 100 >= legal * 99, "{found} of {legal} orders were found");
    }

    #[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
    struct Queue(VecDeque<u32>);

    /// `Some(n)` enqueues `n`, and `None` dequeues.
    impl SequentialModel for Queue {
        type Op = Option<u32>;
        type Ret = Option<u32>;

        fn step(&self, op: &Option<u32>, ret: Option<&Option<u32>>) -> Vec<Queue> {
            let mut next = self.clone();
            let result = match op {
                Some(number) => {
                    next.0.push_back(*number);
                    None
                }
                None => next.0.pop_front(),
            };
            if ret.is_none_or(|ret| *ret == result) { vec![next] } else { vec![] }
        }
    }

    /// The order of two enqueues is revealed only much later. The depth-first search, which undoes
    /// its latest choice first, does not finish on this history.
    #[test]
    #[ignore = "gate"]
    fn repairs_a_wrong_choice_made_much_earlier() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let mut queue = Queue::default();
        let (mut events, mut done) = (Vec::new(), Vec::new());
        for number in 0..400_u32 {
            let op = rng.random_bool(0.52).then_some(number);
            let taken = if op.is_none() { queue.0.pop_front() } else { None };
            queue.0.extend(op);
            done.push((op, taken));
            // Operation `n` takes effect at time `1000 + 100 * n`, and about six are pending at a
            // time.
            let at = 1_000 + 100 * number;
            events.push((at - rng.random_range(1..600), number, false));
            events.push((at + rng.random_range(1..600), number, true));
        }
        events.sort_unstable();
        let recorder = Recorder::new();
        let mut calls: Vec<_> = done.iter().map(|_| None).collect();
        for (_, number, is_return) in events {
            let (op, ret) = done[number as usize];
            match calls[number as usize].take() {
                Some(call) if is_return => Invocation::ok(call, ret),
                _ => calls[number as usize] = Some(recorder.client(number.into()).invoke(op)),
            }
        }
        let history = recorder.history();
        let parts = history.parts(&Queue::default(), false, &Arc::default());
        let (specification, calls) = (&parts[0].specification, &parts[0].calls[..]);
        let problem = Problem { specification, start: &specification.init(), calls };
        let (metadata, operations) = OperationMetadata::of(&problem, true);
        let budget = Budget::new(Options::default().limit, usize::MAX);
        let found =
            find_linearization(&metadata, &mut InternedStates::new(&problem, &operations), &budget);
        let order = found.expect("an order").iter().map(|&op| calls[op as usize].id).collect();
        assert_eq!(history.certify(&Queue::default(), &Witness { order }), Ok(()));
    }

    /// Seven elements are enqueued concurrently, and then a dequeue returns one that was never
    /// enqueued. A step limit that suffices for the exhaustive search alone must still suffice when
    /// the repair heuristic runs first.
    #[test]
    fn repair_does_not_consume_the_step_limit_of_the_search() {
        let recorder: Recorder<Option<u32>, Option<u32>> = Recorder::new();
        let puts = (0..7).map(|number| recorder.client(number).invoke(Some(number as u32)));
        puts.collect::<Vec<_>>().into_iter().for_each(|put| put.ok(None));
        recorder.client(0).invoke(None).ok(Some(7));
        let history = recorder.history();
        let parts = history.parts(&Queue::default(), false, &Arc::new(AtomicBool::new(false)));
        let (specification, calls) = (&parts[0].specification, &parts[0].calls[..]);
        let problem = Problem { specification, start: &specification.init(), calls };
        let alone = Budget::new(Limit::Steps(u64::MAX), usize::MAX);
        let (metadata, operations) = OperationMetadata::of(&problem, true);
        let outcome = search::decide(
            &metadata,
            &mut InternedStates::new(&problem, &operations),
            None,
            &alone,
        );
        assert!(matches!(outcome, Outcome::Violation { .. }), "{outcome:?}");
        assert!(
            alone.steps_used() > 5_000,
            "{} steps are too few to trigger the heuristic",
            alone.steps_used()
        );
        let budget = Budget::new(Limit::Steps(alone.steps_used()), usize::MAX);
        let outcome = general::decide(&problem, &budget, false);
        assert!(matches!(outcome, Outcome::Violation { .. }), "{outcome:?}");
    }
}
