//! The general linearizability search, which works for every model using only `init` and `step`.
//!
//! It is a depth-first search with *just-in-time* linearization (Lowe, "Testing for
//! linearizability", Concurrency & Computation 2017). It scans the events, and branches only when
//! an operation returns that has not taken effect yet. That operation must then be linearized,
//! after any sequence of other pending ones. Search configurations that were already visited, or
//! are dominated by a visited one, are skipped ([`memo`]). If every branch fails, the history stops
//! being linearizable at the furthest return that the search reached.
//!
//! Six reductions prune branches that other branches cover. An indeterminate operation never
//! returns, and may or may not take effect.
//!
//! - *Reads first.* A read that matches the state takes effect at once. Moving it earlier changes
//!   no state, and can only remove a constraint.
//! - *Earliest deadline first.* Equal operations are interchangeable, so the one that returns first
//!   is tried first. Indeterminate ones come last, in invocation order.
//! - *No redundant indeterminate operations.* An indeterminate operation is dropped if the state
//!   after the next operation is the same without it.
//! - *Defer commuting operations.* If the operation just linearized commutes with the returning
//!   one, it can equally be linearized after that return.
//! - *Prune dead ends*, if the model knows that a result is unreachable from a state.
//! - *Skip independent operations*, if the model reports which parts of the state each operation
//!   touches. This applies both before a return and when backtracking ([`independence`]).
//!
//! A search that goes wrong early takes too long to recover, so [`decide`] first makes a few short
//! attempts. It searches in the order that the results suggest ([`order_heuristic`]), looks for a
//! violation among the operations since a recent overwrite ([`local_violation`]), and repairs a
//! likely order ([`order_repair`]).

mod independence;
mod local_violation;
mod memo;
mod metadata;
mod order_heuristic;
mod order_repair;
mod search;
#[cfg(test)]
mod tests;
mod timeline;
mod transition_cache;

use std::cmp::max_by_key;

use metadata::OperationMetadata;
use order_heuristic::OrderHeuristic;
use transition_cache::{InternedModel, InternedStates};

use super::{Budget, Outcome, Problem, Resource};
use crate::model::Specification;

/// Checks whether the operations are linearizable.
///
/// If `complete` is set, a violation lists every state that the object could have been in at that
/// point. Otherwise the list may be empty, and indeterminate operations that the specification
/// reports as unneeded are skipped.
pub(crate) fn decide<S: Specification>(
    problem: &Problem<'_, S>,
    budget: &Budget,
    complete: bool,
) -> Outcome<S::State> {
    let (metadata, operations) = OperationMetadata::of(problem, !complete);
    let mut states = InternedStates::new(problem, &operations);
    let outcome = match complete {
        true => search::decide(&metadata, &mut states, None, budget),
        false => decide_with_heuristics_first(&metadata, &mut states, budget),
    };
    outcome.map_states(|state| states.get(state))
}

/// Tries the heuristics that are usually fast, and then the exhaustive search. Each heuristic
/// counts its own steps, so that the exhaustive search still gets the whole step limit.
fn decide_with_heuristics_first(
    metadata: &OperationMetadata,
    states: &mut dyn InternedModel,
    budget: &Budget,
) -> Outcome<u32> {
    let new_budget = || budget.for_object(metadata.len());
    let short = || {
        new_budget()
            .capped(QUICK_SEARCH_STEPS_PER_OP * metadata.len() as u64 + QUICK_SEARCH_BASE_STEPS)
    };
    let return_position = |reached: &Option<u32>| reached.map(|op| metadata.ret(op));
    let heuristic = OrderHeuristic::new(metadata, states);
    let mut furthest = None;
    for heuristic in heuristic.iter().map(Some).chain([None]) {
        let reached = match search::decide(metadata, states, heuristic, &short()) {
            Outcome::Exhausted { reached, .. } => reached,
            decided => return decided,
        };
        if let Some(stuck) =
            reached.filter(|_| return_position(&reached) > return_position(&furthest))
        {
            if local_violation::proves_violation(metadata, states, stuck, &short()) {
                return Outcome::Violation { stuck, states: Vec::new() };
            }
            furthest = reached;
        }
    }
    if let Some(order) = order_repair::find_linearization(metadata, states, &new_budget()) {
        return Outcome::Linearizable(order);
    }
    if let Some(stuck) = furthest
        && local_violation::proves_violation(
            metadata,
            states,
            stuck,
            &new_budget().capped(LOCAL_VIOLATION_SEARCH_STEPS),
        )
    {
        return Outcome::Violation { stuck, states: Vec::new() };
    }
    match search::decide(metadata, states, None, budget) {
        Outcome::Exhausted { resource, reached } => {
            Outcome::Exhausted { resource, reached: max_by_key(reached, furthest, return_position) }
        }
        decided => decided,
    }
}

/// A state that an object can be in at some point of its history, together with the pending
/// operations that have already taken effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Reachable<State> {
    /// The object's state.
    pub(crate) state: State,
    /// Indices of the pending operations that have already taken effect and complete later.
    pub(crate) effective: Vec<u32>,
    /// One linearization of the earlier operations that leads to this state, as operation indices.
    pub(crate) order: Vec<u32>,
}

/// Returns the possible states just before the history position `position`, each with the pending
/// operations that have taken effect. Operations are linearized as late as possible. No option is
/// lost, because a postponed operation can still take effect after `position`.
pub(crate) fn configurations<S: Specification>(
    problem: &Problem<'_, S>,
    position: u32,
    budget: &Budget,
) -> Result<Vec<Reachable<S::State>>, Resource> {
    let calls = &problem.calls[..problem.calls.partition_point(|call| call.call < position)];
    let problem = Problem { calls, ..*problem };
    let (metadata, operations) = OperationMetadata::of(&problem, false);
    let mut states = InternedStates::new(&problem, &operations);
    let ends = search::configurations_before(&metadata, &mut states, position, budget)?;
    let resolve_state = |Reachable { state, effective, order }| Reachable {
        state: states.get(state),
        effective,
        order,
    };
    Ok(ends.into_iter().map(resolve_state).collect())
}

/// Step limit of each quick search that runs before the exhaustive one: a base amount, plus an
/// amount per operation.
const QUICK_SEARCH_BASE_STEPS: u64 = 1_000;
const QUICK_SEARCH_STEPS_PER_OP: u64 = 10;
/// Step limit for trying to prove a violation from only the operations since a recent overwrite.
/// This is the last shortcut before the exhaustive search.
const LOCAL_VIOLATION_SEARCH_STEPS: u64 = 2_000_000;
