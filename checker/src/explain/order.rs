//! The longest legal order of a violation's operations, step by step: the state after each, and why no
//! other operation could have come instead.

use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};

use crate::history::{NEVER, OpId};
use crate::model::{Call, Specification};

/// More operations than this are not put in order: nobody would follow that.
const MOST_OPERATIONS: usize = 16;
/// How many ways to stand are looked at.
const MOST_VISITED: usize = 10_000;

/// A step of the longest legal order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// What takes effect; `None` before the first operation.
    pub operation: Option<OpId>,
    /// The state after it.
    pub state: String,
    /// What else could come next, as to real time.
    pub others: Vec<Other>,
}

/// An operation that could come next, but does not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Other {
    /// The operation.
    pub operation: OpId,
    /// How many of the operations that returned have a place at most if it comes next; `None` if its result is
    /// impossible in this state.
    pub reaches: Option<usize>,
}

/// The longest legal order from a state on, without the operation `stuck` if there is a choice; nothing if
/// there are too many operations or orders. `describe` puts a state into words.
pub(super) fn longest<S: Specification>(
    specification: &S,
    start: S::State,
    calls: &[Call<S::Operation>],
    stuck: OpId,
    describe: impl Fn(&S::State) -> String,
) -> Vec<Step> {
    if calls.len() > MOST_OPERATIONS {
        return Vec::new();
    }
    let mut search = Search { specification, calls, stuck, reached: FxHashMap::default() };
    search.steps(start, describe).unwrap_or_default()
}

/// How far an order leads: how many operations that returned are in it, and how many without the stuck one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Reach {
    returned: usize,
    others: usize,
}

/// An operation that could come next as to real time.
struct Next<State> {
    index: usize,
    /// The state after it and how far one gets from there; `None` if its result is impossible.
    then: Option<(State, Reach)>,
}

struct Search<'a, S: Specification> {
    specification: &'a S,
    calls: &'a [Call<S::Operation>],
    stuck: OpId,
    /// How far one can get from a state with these operations left, by the bits of their indices.
    reached: FxHashMap<(u32, S::State), Reach>,
}

impl<S: Specification> Search<'_, S> {
    /// `None` if there are too many orders.
    fn steps(
        &mut self,
        mut state: S::State,
        describe: impl Fn(&S::State) -> String,
    ) -> Option<Vec<Step>> {
        let mut left = (1_u32 << self.calls.len()) - 1;
        let (mut steps, mut operation, mut placed) = (Vec::new(), None, 0);
        loop {
            let next = self.next(left, &state)?;
            let best = best(&next);
            let other = |next: &Next<S::State>| Other {
                operation: self.calls[next.index].id,
                reaches: next.then.as_ref().map(|(_, reach)| placed + reach.returned),
            };
            let chosen = best.map(|(index, _)| index);
            let others = next.iter().filter(|next| Some(next.index) != chosen).map(other);
            steps.push(Step { operation, state: describe(&state), others: others.collect() });
            let Some((index, after)) = best else { return Some(steps) };
            placed += usize::from(self.calls[index].ret != NEVER);
            (operation, state) = (Some(self.calls[index].id), after.clone());
            left &= !(1 << index);
        }
    }

    /// Every operation that could come next, those that returned first; `None` if there are too many orders.
    fn next(&mut self, left: u32, state: &S::State) -> Option<Vec<Next<S::State>>> {
        let calls = self.calls;
        let is_left = |&index: &usize| left & 1 << index != 0;
        let first_return = (0..calls.len()).filter(is_left).map(|index| calls[index].ret).min();
        let may_come = |&index: &usize| first_return.is_some_and(|ret| calls[index].call < ret);
        let mut next: Vec<usize> = (0..calls.len()).filter(is_left).filter(may_come).collect();
        crate::sort::by_key(&mut next, |&index| calls[index].ret == NEVER);
        next.into_iter().map(|index| self.then(left, state, index)).collect()
    }

    /// What comes of an operation.
    fn then(&mut self, left: u32, state: &S::State, index: usize) -> Option<Next<S::State>> {
        let call = &self.calls[index];
        let Some(after) = self.specification.step(state, &call.operation) else {
            return Some(Next { index, then: None });
        };
        let mut reach = self.reach(left & !(1 << index), &after)?;
        let returned = call.ret != NEVER;
        reach.returned += usize::from(returned);
        reach.others += usize::from(returned && call.id != self.stuck);
        Some(Next { index, then: Some((after, reach)) })
    }

    /// How far one can get.
    fn reach(&mut self, left: u32, state: &S::State) -> Option<Reach> {
        let key = (left, state.clone());
        if let Some(reach) = self.reached.get(&key) {
            return Some(*reach);
        }
        if self.reached.len() == MOST_VISITED {
            return None;
        }
        let next = self.next(left, state)?;
        let reach = next.iter().filter_map(|next| Some(next.then.as_ref()?.1)).max();
        let reach = reach.unwrap_or_default();
        self.reached.insert(key, reach);
        Some(reach)
    }
}

/// The first of those that lead furthest, with the state after it; none if none leads any further.
fn best<State>(next: &[Next<State>]) -> Option<(usize, &State)> {
    let mut furthest = Reach::default();
    let mut best = None;
    for Next { index, then } in next {
        if let Some((state, reach)) = then
            && *reach > furthest
        {
            (furthest, best) = (*reach, Some((*index, state)));
        }
    }
    best
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::linearizability::brute;
    use crate::model::{Model, Part, Visitor};
    use crate::support::{WORKLOADS, history};
    use crate::thorough::cases;

    /// Holds the longest order of every part that has no complete one to its definition, and counts them.
    struct AreLongest;

    impl Visitor for AreLongest {
        type Output = usize;

        fn visit<S: Specification>(self, parts: Vec<Part<S>>) -> usize {
            let is_violation = |part: &&Part<S>| {
                brute::linearizable(&part.specification, &part.calls) == Some(false)
            };
            parts.iter().filter(is_violation).inspect(|part| is_longest(part)).count()
        }
    }

    /// How many returned operations any legal order has at most: all of them are tried.
    fn most<S: Specification>(
        specification: &S,
        state: &S::State,
        left: &[Call<S::Operation>],
    ) -> usize {
        let after = |(index, next): (usize, &Call<S::Operation>)| {
            let mut rest = left.to_vec();
            rest.remove(index);
            let in_real_time = rest.iter().all(|other| next.call < other.ret);
            let state = in_real_time.then(|| specification.step(state, &next.operation))??;
            Some(most(specification, &state, &rest) + usize::from(next.ret != NEVER))
        };
        left.iter().enumerate().filter_map(after).max().unwrap_or(0)
    }

    fn is_longest<S: Specification>(part: &Part<S>) {
        let (specification, calls) = (&part.specification, &part.calls);
        let stuck = calls.last().map_or(OpId(0), |call| call.id);
        let told = |state: &S::State| format!("{state:?}");
        let steps = longest(specification, specification.init(), calls, stuck, told);
        let (mut state, mut left) = (specification.init(), calls.clone());
        for (place, step) in steps.iter().enumerate() {
            if let Some(id) = step.operation {
                let index = left.iter().position(|call| call.id == id).expect("it comes once");
                let next = left.remove(index);
                assert!(left.iter().all(|other| next.call < other.ret), "{next:?} comes too early");
                state = specification.step(&state, &next.operation).expect("it is legal");
            }
            assert_eq!(step.state, told(&state));
            let may_come = |call: &&Call<S::Operation>| left.iter().all(|it| call.call < it.ret);
            let next = left.iter().filter(may_come).count();
            assert_eq!(step.others.len() + usize::from(place + 1 < steps.len()), next);
            for other in &step.others {
                let call = left.iter().find(|call| call.id == other.operation).expect("it is left");
                let is_legal = specification.step(&state, &call.operation).is_some();
                assert_eq!(other.reaches.is_some(), is_legal, "{call:?} in {state:?}");
            }
        }
        let returned =
            |calls: &[Call<S::Operation>]| calls.iter().filter(|call| call.ret != NEVER).count();
        let most = most(specification, &specification.init(), calls);
        assert_eq!(returned(calls) - returned(&left), most, "{steps:?}");
        assert!(steps.iter().flat_map(|step| &step.others).all(|it| it.reaches <= Some(most)));
    }

    #[test]
    fn no_legal_order_is_longer() {
        for workload in WORKLOADS {
            let mut checked = 0;
            for seed in 0..cases(4_000) {
                let (history, mut rng) = history(workload, seed, brute::LIMIT);
                let model: Model = workload.model(&mut rng).parse().expect("a model");
                checked += model.decode(&history, AreLongest).expect("decodes");
            }
            assert!(checked > 30, "{workload:?}: only {checked} orders");
        }
    }
}
