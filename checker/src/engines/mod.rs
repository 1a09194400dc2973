//! The algorithms (*engines*) that search for a linearization of one object's history.
//!
//! | module | purpose |
//! |---|---|
//! | `brute` | the definition of linearizability, against which the others are tested; read it first |
//! | `general` | a memoised search, for any model |
//! | `zones`, `lazy` | registers with unique values, and with repeated ones |
//! | `elements`, `etcd`, `multi_register` | the other built-in models |
//! | `snapshots`, `shared_reads` | reads of many keys: at one moment, and at one for each key |
//! | `specialised` | which of these serve which model |
//! | `windows` | checks a long history piece by piece |
//! | `scheduling` | divides the budget among the objects of a history |
//!
//! The specialised engines verify their preconditions on the actual operations, and leave other
//! histories to the general one. All measure time by *history position*: the index of an invocation
//! or completion among all events of the history.

pub mod brute;
pub(crate) mod combined_objects;
mod elements;
pub(crate) mod etcd;
pub(crate) mod general;
mod lazy;
mod lock_narrowing;
mod multi_register;
pub(crate) mod options;
mod rationing;
pub(crate) mod scheduling;
pub(crate) mod shared_reads;
mod snapshots;
mod specialised;
pub(crate) mod windows;
pub mod witness;
pub(crate) mod zones;

use crate::model::budget::{Budget, Resource};
use crate::model::problem::{Engine, Outcome, Problem};
use crate::model::{Call, Specification};
use crate::verifier::verify_object;

impl<S: Specification> Problem<'_, S> {
    /// Returns whether the verifier accepts `order` as a linearization.
    pub(crate) fn is_solved_by(&self, order: &[u32]) -> bool {
        verify_object(self.specification, self.start, self.calls, order, &|_| String::new()).is_ok()
    }
}

/// An outcome, and the engine that produced it.
#[derive(Debug)]
pub(crate) struct Decision<State> {
    pub(crate) engine: Engine,
    pub(crate) outcome: Outcome<State>,
}

/// Checks the linearizability of one object with the fastest engine that supports its history.
pub(crate) fn decide<S: Specification>(
    problem: &Problem<'_, S>,
    budget: &Budget,
) -> Outcome<S::State> {
    let fast = S::ALGORITHMS
        .engines
        .iter()
        .find_map(|&engine| (S::ALGORITHMS.decide_with)(engine, problem, budget));
    fast.unwrap_or_else(|| general::decide(problem, budget, false))
}

/// Checks the linearizability of one object without pruning, so that a violation lists every state
/// that the object could have been in.
pub(crate) fn decide_without_pruning<S: Specification>(
    problem: &Problem<'_, S>,
    budget: &Budget,
) -> Outcome<S::State> {
    general::decide(problem, budget, true)
}

/// Checks all operations on one object with the `requested` engine, or else with the fastest one
/// that supports them. The general search gets the given [`patience`](Budget::with_patience).
pub(crate) fn decide_object<S: Specification>(
    specification: &S,
    calls: &[Call<S::Operation>],
    requested: Option<Engine>,
    (budget, patience): (&Budget, u64),
) -> Decision<S::State> {
    let problem = Problem { specification, start: &specification.init(), calls };
    let fast = S::ALGORITHMS
        .engines
        .iter()
        .filter(|&&engine| requested.is_none_or(|requested| requested == engine));
    let decided = fast.copied().find_map(|engine| {
        let outcome = (S::ALGORITHMS.decide_with)(engine, &problem, budget)?;
        Some(Decision { engine, outcome })
    });
    match (decided, requested) {
        (Some(decision), _) => decision,
        (None, None | Some(Engine::General)) => {
            let outcome = decide_on_reduced_model(&problem, &budget.with_patience(patience));
            Decision { engine: Engine::General, outcome }
        }
        (None, Some(engine)) => {
            let resource = Resource::Engine(engine);
            Decision { engine, outcome: Outcome::Exhausted { resource, reached: None } }
        }
    }
}

/// Step limit for finding an earlier violation than one that needs no search: a base amount, plus an
/// amount per operation.
const EARLIER_VIOLATION_STEPS: (u64, u64) = (20_000, 2);

/// Runs the general search on a version of the model that merges states which these operations
/// cannot tell apart.
fn decide_on_reduced_model<S: Specification>(
    problem: &Problem<'_, S>,
    budget: &Budget,
) -> Outcome<S::State> {
    if let Some(impossible) =
        problem.specification.first_impossible_call(problem.start, problem.calls)
    {
        let (base, each) = EARLIER_VIOLATION_STEPS;
        let short = budget.capped(base + each * problem.calls.len() as u64);
        let stuck = match general::decide(problem, &short, true) {
            Outcome::Violation { stuck, .. } => stuck,
            Outcome::Linearizable(_) | Outcome::Exhausted { .. } => impossible as u32,
        };
        return Outcome::Violation { stuck, states: Vec::new() };
    }
    let Some(focused) = problem.specification.focus(problem.calls) else {
        return general::decide(problem, budget, false);
    };
    let start = &focused.init();
    general::decide(
        &Problem { specification: &focused, start, calls: problem.calls },
        budget,
        false,
    )
}
