//! Computes the longest valid order of a counterexample's operations. Each step records the
//! resulting state, and why no other operation could have come next instead.

use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};

use crate::history::operation::{NEVER, OpId};
use crate::model::interned::{InternedObject, InternedSpecification};
use crate::model::{Call, Specification};

/// Maximum number of operations for which an explanation shows the longest valid order. A longer
/// order would be too hard to follow.
const MAX_OPERATIONS: usize = 16;
/// Maximum size of the memo table. If the search for the longest valid order needs more entries, it
/// gives up, and the explanation shows no order.
const MAX_MEMO_ENTRIES: usize = 10_000;
/// The same limit for a model whose steps are slow.
const MAX_SLOW_MEMO_ENTRIES: usize = 500;

/// One step of the longest valid order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "OrderStep"))]
pub struct Step {
    /// The operation that takes effect, or `None` for the starting state.
    pub operation: Option<OpId>,
    /// The state after this step.
    pub state: String,
    /// Other operations that real-time order would allow next.
    pub others: Vec<Alternative>,
}

/// An operation that real-time order allows next, but that was not chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Alternative {
    /// ID of the operation.
    pub operation: OpId,
    /// If this operation came next, the maximum number of completed operations that the whole order
    /// could contain. `None` if the operation's result is impossible in this state.
    pub reaches: Option<usize>,
}

/// Orders as many of `calls` as the model and real time allow, starting from the state `start`.
/// Ties go to an order that omits `stuck`, the operation that cannot be linearized. Returns an
/// empty list if there are too many operations or orders to try. `describe` formats a state.
pub(super) fn longest_valid_order<S: Specification>(
    specification: &S,
    start: S::State,
    calls: &[Call<S::Operation>],
    stuck: OpId,
    describe: impl Fn(&S::State) -> String,
) -> Vec<Step> {
    if calls.len() > MAX_OPERATIONS {
        return Vec::new();
    }
    let (object, calls) = InternedSpecification::new(specification, calls);
    let memo = FxHashMap::default();
    let mut search = LongestOrderSearch { object: &object, calls: &calls, stuck, memo };
    let describe = |id| describe(&object.state(id));
    search.longest_order_steps(object.intern_state(start), &describe).unwrap_or_default()
}

/// The length of a valid order. `returned` is its number of completed operations. `others`, the
/// tie-breaker, is the same number without the operation that cannot be linearized.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct OrderLength {
    returned: usize,
    others: usize,
}

/// An operation that real-time order allows next.
struct NextOperation {
    index: usize,
    /// The state after this operation, and the length of the longest order that starts with it.
    /// `None` if the operation is impossible in the current state.
    then: Option<(u32, OrderLength)>,
}

struct LongestOrderSearch<'a, 'object> {
    object: &'a dyn InternedObject<'object>,
    calls: &'a [Call<u32>],
    stuck: OpId,
    /// Cache of results. Maps the operations still to be ordered (a bit mask) and the current state
    /// to the length of their longest valid order.
    memo: FxHashMap<(u32, u32), OrderLength>,
}

impl LongestOrderSearch<'_, '_> {
    /// Returns the steps of the longest valid order, or `None` if the search exceeds its memo table
    /// limit.
    fn longest_order_steps(
        &mut self,
        mut state: u32,
        describe: &dyn Fn(u32) -> String,
    ) -> Option<Vec<Step>> {
        let mut remaining = (1_u32 << self.calls.len()) - 1;
        let (mut steps, mut operation, mut placed) = (Vec::new(), None, 0);
        loop {
            let next = self.next_operations(remaining, state)?;
            let best = best_candidate(&next);
            let other = |next: &NextOperation| Alternative {
                operation: self.calls[next.index].id,
                reaches: next.then.as_ref().map(|(_, reach)| placed + reach.returned),
            };
            let chosen = best.map(|(index, _)| index);
            let others = next.iter().filter(|next| Some(next.index) != chosen).map(other);
            steps.push(Step { operation, state: describe(state), others: others.collect() });
            let Some((index, after)) = best else { return Some(steps) };
            placed += usize::from(self.calls[index].ret != NEVER);
            (operation, state) = (Some(self.calls[index].id), after);
            remaining &= !(1 << index);
        }
    }

    /// Returns the operations that real time allows next, with indeterminate ones last. Returns
    /// `None` if the search exceeds its memo table limit.
    fn next_operations(&mut self, remaining: u32, state: u32) -> Option<Vec<NextOperation>> {
        let calls = self.calls;
        let is_remaining = |&index: &usize| remaining & 1 << index != 0;
        let first_return =
            (0..calls.len()).filter(is_remaining).map(|index| calls[index].ret).min();
        let can_be_next = |&index: &usize| first_return.is_some_and(|ret| calls[index].call < ret);
        let mut next: Vec<usize> =
            (0..calls.len()).filter(is_remaining).filter(can_be_next).collect();
        crate::common::sort::by_key(&mut next, |&index| calls[index].ret == NEVER);
        next.into_iter().map(|index| self.evaluate_candidate(remaining, state, index)).collect()
    }

    /// Applies the operation at `index`, and computes the longest order that starts with it.
    fn evaluate_candidate(
        &mut self,
        remaining: u32,
        state: u32,
        index: usize,
    ) -> Option<NextOperation> {
        let call = &self.calls[index];
        let Some(after) = self.object.step(state, call.operation) else {
            return Some(NextOperation { index, then: None });
        };
        let mut reach = self.longest_length(remaining & !(1 << index), after)?;
        let returned = call.ret != NEVER;
        reach.returned += usize::from(returned);
        reach.others += usize::from(returned && call.id != self.stuck);
        Some(NextOperation { index, then: Some((after, reach)) })
    }

    /// Returns the length of the longest order of the `remaining` operations from `state`.
    fn longest_length(&mut self, remaining: u32, state: u32) -> Option<OrderLength> {
        let key = (remaining, state);
        if let Some(reach) = self.memo.get(&key) {
            return Some(*reach);
        }
        let is_slow = self.object.has_slow_steps();
        if self.memo.len() >= if is_slow { MAX_SLOW_MEMO_ENTRIES } else { MAX_MEMO_ENTRIES } {
            return None;
        }
        let next = self.next_operations(remaining, state)?;
        let reach = next.iter().filter_map(|next| Some(next.then.as_ref()?.1)).max();
        let reach = reach.unwrap_or_default();
        self.memo.insert(key, reach);
        Some(reach)
    }
}

/// Picks the operation in `next` that starts the longest valid order, and returns its index and the
/// resulting state. Returns `None` if no choice would add a completed operation to the order.
fn best_candidate(next: &[NextOperation]) -> Option<(usize, u32)> {
    let mut furthest = OrderLength::default();
    let mut best = None;
    for NextOperation { index, then } in next {
        if let Some((state, reach)) = then
            && *reach > furthest
        {
            (furthest, best) = (*reach, Some((*index, *state)));
        }
    }
    best
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;
    use crate::engines::brute;
    use crate::history::operation::{self, NEVER, OpId};
    use crate::model::built_in::Model;
    use crate::model::{Part, Visitor};
    use crate::support::{WORKLOADS, history};
    use crate::thorough::cases;

    /// Visitor that checks the longest order of each non-linearizable object by brute force, and
    /// counts those objects.
    struct CheckLongest;

    impl Visitor for CheckLongest {
        type Output = usize;

        fn visit<S: Specification>(self, parts: Vec<Part<S>>) -> usize {
            let is_violation = |part: &&Part<S>| {
                brute::linearizable(&part.specification, &part.calls) == Some(false)
            };
            parts.iter().filter(is_violation).inspect(|part| assert_longest(part)).count()
        }
    }

    /// Returns the maximum number of completed operations in any valid order, by trying all orders.
    fn brute_force_max_length<S: Specification>(
        specification: &S,
        state: &S::State,
        remaining: &[Call<S::Operation>],
    ) -> usize {
        let after = |(index, next): (usize, &Call<S::Operation>)| {
            let mut rest = remaining.to_vec();
            rest.remove(index);
            let in_real_time = rest.iter().all(|other| next.call < other.ret);
            let state = in_real_time.then(|| specification.step(state, &next.operation))??;
            Some(
                brute_force_max_length(specification, &state, &rest)
                    + usize::from(next.ret != NEVER),
            )
        };
        remaining.iter().enumerate().filter_map(after).max().unwrap_or(0)
    }

    fn assert_longest<S: Specification>(part: &Part<S>) {
        let (specification, calls) = (&part.specification, &part.calls);
        let stuck = calls.last().map_or(OpId(0), |call| call.id);
        let describe = |state: &S::State| format!("{state:?}");
        let steps =
            longest_valid_order(specification, specification.init(), calls, stuck, describe);
        let (mut state, mut remaining) = (specification.init(), calls.clone());
        for (place, step) in steps.iter().enumerate() {
            if let Some(id) = step.operation {
                let index = remaining.iter().position(|call| call.id == id).expect("no duplicates");
                let next = remaining.remove(index);
                assert!(
                    remaining.iter().all(|other| next.call < other.ret),
                    "{next:?} comes too early"
                );
                state = specification.step(&state, &next.operation).expect("each step is valid");
            }
            assert_eq!(step.state, describe(&state));
            let can_be_next =
                |call: &&Call<S::Operation>| remaining.iter().all(|it| call.call < it.ret);
            let next = remaining.iter().filter(can_be_next).count();
            assert_eq!(step.others.len() + usize::from(place + 1 < steps.len()), next);
            for other in &step.others {
                let call = remaining
                    .iter()
                    .find(|call| call.id == other.operation)
                    .expect("still remaining");
                let is_legal = specification.step(&state, &call.operation).is_some();
                assert_eq!(other.reaches.is_some(), is_legal, "{call:?} in {state:?}");
            }
        }
        let returned =
            |calls: &[Call<S::Operation>]| calls.iter().filter(|call| call.ret != NEVER).count();
        let brute_force_max_length =
            brute_force_max_length(specification, &specification.init(), calls);
        assert_eq!(returned(calls) - returned(&remaining), brute_force_max_length, "{steps:?}");
        assert!(
            steps
                .iter()
                .flat_map(|step| &step.others)
                .all(|it| it.reaches <= Some(brute_force_max_length))
        );
    }

    /// A list that only grows, so that no two orders reach the same state. Counts its steps.
    #[derive(Debug, Default)]
    struct Appends(AtomicUsize);

    impl Specification for Appends {
        type Operation = u32;
        type State = Vec<u32>;

        fn init(&self) -> Vec<u32> {
            Vec::new()
        }

        fn step(&self, state: &Vec<u32>, element: &u32) -> Option<Vec<u32>> {
            let steps = self.0.fetch_add(1, Ordering::Relaxed);
            assert!(steps < 2 * MAX_MEMO_ENTRIES, "the search did not give up");
            Some([&state[..], &[*element]].concat())
        }

        fn describe(&self, _: &operation::History, state: &Vec<u32>) -> String {
            format!("{state:?}")
        }
    }

    #[test]
    fn search_gives_up_however_many_operations_are_concurrent() {
        for count in 8..=MAX_OPERATIONS as u32 {
            let call = |at| Call { id: OpId(at), operation: at, call: at, ret: count + at };
            let (calls, appends) = (Vec::from_iter((0..count).map(call)), Appends::default());
            let steps =
                longest_valid_order(&appends, Vec::new(), &calls, OpId(0), |_| String::new());
            assert_eq!(steps, [], "{count}");
        }
    }

    #[test]
    fn brute_force_finds_no_longer_valid_order() {
        for workload in WORKLOADS {
            let mut checked = 0;
            for seed in 0..cases(4_000) {
                let (history, mut rng) = history(workload, seed, brute::LIMIT);
                let model: Model = workload.model(&mut rng).parse().expect("a model");
                checked += model.decode(&history, CheckLongest).expect("decodes");
            }
            assert!(checked > 30, "{workload:?}: only {checked} orders");
        }
    }
}
