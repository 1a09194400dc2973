//! The general engine: right for every model, from nothing but `init` and `step`.
//!
//! A depth-first search that linearizes *just in time* (Lowe, "Testing for linearizability",
//! Concurrency & Computation 2017): it walks along the events, and only where an operation returns
//! that has not taken effect yet must something happen now: that operation, after any sequence of
//! other pending ones. A configuration that was met before, or one at least as good, is not
//! looked at again ([`memo`]). Where the search fails everywhere, the furthest return it reached is
//! the first at which no story is left.
//!
//! Six reductions, each of which leaves out only what something else covers:
//!
//! - *Read first.* A read that agrees with the state takes effect at once: moving it earlier
//!   changes no state and can only free its client.
//! - *Earliest deadline first* among equal operations: two equal operations may swap places, so
//!   the one that must return sooner goes first, and crashed ones go last in the order of their
//!   invocation.
//! - *No crashed operation in vain.* If a crashed operation was just linearized and the state after
//!   the next one is the same without it, it may as well not have happened.
//! - *No sooner than needed.* If what was just linearized commutes with the returning operation, it
//!   can be linearized after that return as well.
//! - *Nothing too late*, where the model knows that a result is impossible from some state on.
//! - *Nothing unrelated*, where the model says which parts of the state its operations touch: neither
//!   before a return, nor on the way back from a dead end ([`places`]).
//!
//! A search that goes wrong early takes too long to recover, so [`decide`] first makes a few short attempts: in the
//! order that the results suggest ([`guide`]), on the operations since a recent overwrite ([`suffix`]), and by
//! repairing a likely order ([`guess`]).

mod facts;
mod guess;
mod guide;
mod memo;
mod places;
mod search;
mod steps;
mod suffix;
#[cfg(test)]
mod tests;
mod timeline;

use std::cmp::max_by_key;

use facts::Facts;
use guide::Guide;
use steps::{Numbered, States};

use super::{Budget, Outcome, Problem, Resource};
use crate::model::Specification;

/// Decides whether one legal order explains these operations.
///
/// If `complete` is set, a violation lists every state. Otherwise it may list none, and the specification may name
/// crashed operations that make no difference.
pub(crate) fn decide<S: Specification>(
    problem: &Problem<'_, S>,
    budget: &Budget,
    complete: bool,
) -> Outcome<S::State> {
    let (facts, operations) = Facts::of(problem, !complete);
    let mut states = States::new(problem, &operations);
    let outcome = match complete {
        true => search::decide(&facts, &mut states, None, budget),
        false => decide_in_stages(&facts, &mut states, budget),
    };
    outcome.map_states(|state| states.get(state))
}

/// Tries the ways to a verdict that are usually quick, and then the full search. Each attempt has steps of its own, so
/// that the full search has all that were allowed.
fn decide_in_stages(facts: &Facts, states: &mut dyn Numbered, budget: &Budget) -> Outcome<u32> {
    let account = || budget.for_object(facts.len());
    let short = || account().short(STEPS_PER_CALL * facts.len() as u64 + STEPS);
    let place = |reached: &Option<u32>| reached.map(|op| facts.ret(op));
    let guide = Guide::new(facts, states);
    let mut furthest = None;
    for guide in guide.iter().map(Some).chain([None]) {
        let reached = match search::decide(facts, states, guide, &short()) {
            Outcome::Exhausted { reached, .. } => reached,
            decided => return decided,
        };
        if let Some(stuck) = reached.filter(|_| place(&reached) > place(&furthest)) {
            if suffix::refutes(facts, states, stuck, &short()) {
                return Outcome::Violation { stuck, states: Vec::new() };
            }
            furthest = reached;
        }
    }
    if let Some(order) = guess::order(facts, states, &account()) {
        return Outcome::Linearizable(order);
    }
    if let Some(stuck) = furthest
        && suffix::refutes(facts, states, stuck, &account().short(SUFFIX_STEPS))
    {
        return Outcome::Violation { stuck, states: Vec::new() };
    }
    match search::decide(facts, states, None, budget) {
        Outcome::Exhausted { resource, reached } => {
            Outcome::Exhausted { resource, reached: max_by_key(reached, furthest, place) }
        }
        decided => decided,
    }
}

/// Where an object can stand at one instant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Standing<State> {
    /// The state.
    pub(crate) state: State,
    /// The operations pending there that have taken effect and return later, as indices.
    pub(crate) effective: Vec<u32>,
    /// One order that leads there, as indices.
    pub(crate) order: Vec<u32>,
}

/// All ways to stand right before `rank`, with nothing done sooner than it had to be: whatever
/// follows some order of what was before also follows one of these.
pub(crate) fn standings<S: Specification>(
    problem: &Problem<'_, S>,
    rank: u32,
    budget: &Budget,
) -> Result<Vec<Standing<S::State>>, Resource> {
    let calls = &problem.calls[..problem.calls.partition_point(|call| call.call < rank)];
    let problem = Problem { calls, ..*problem };
    let (facts, operations) = Facts::of(&problem, false);
    let mut states = States::new(&problem, &operations);
    let ends = search::ends(&facts, &mut states, rank, budget)?;
    let named = |Standing { state, effective, order }| Standing {
        state: states.get(state),
        effective,
        order,
    };
    Ok(ends.into_iter().map(named).collect())
}

/// How many steps the search may take at first, and how many more for each operation.
const STEPS: u64 = 1_000;
const STEPS_PER_CALL: u64 = 10;
/// How many steps the last attempt on a suffix may take.
const SUFFIX_STEPS: u64 = 2_000_000;
