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
//! A search that goes wrong early takes too long to recover, so several attempts run in
//! [`turns`] with the plain search:
//!
//! - a search in the order that the results suggest ([`order_heuristic`]);
//! - a search that saves indeterminate operations ([`rationing`](super::rationing)) and abandons a
//!   branch as soon as a later result is out of reach ([`starvation`]);
//! - the repair of a likely order ([`order_repair`]);
//! - a search for a violation among the most recent operations ([`local_violation`]);
//! - the model's own method, if it has one ([`model_shortcut`]).

mod independence;
mod local_violation;
mod memo;
mod metadata;
mod model_shortcut;
mod order_heuristic;
mod order_repair;
pub(crate) mod search;
mod starvation;
#[cfg(test)]
mod tests;
mod timeline;
mod transition_cache;
mod turns;

use crate::model::Specification;
use crate::model::budget::{Budget, Resource};
use crate::model::problem::{Outcome, Problem};
use metadata::OperationMetadata;
use model_shortcut::ModelShortcut;
use order_heuristic::OrderHeuristic;
use order_repair::OrderRepair;
use search::DepthFirstSearch;
use search::cuts::Cuts;
use transition_cache::{InternedModel, InternedStates};
use turns::Attempt;

/// Checks whether the operations are linearizable.
///
/// If `complete` is set, a violation lists every state that the object could have been in at that
/// point, and the search gives up as soon as it is unlikely to finish. Otherwise the list is empty,
/// and indeterminate operations that the specification
/// reports as unneeded are skipped.
pub(crate) fn decide<S: Specification>(
    problem: &Problem<'_, S>,
    budget: &Budget,
    complete: bool,
) -> Outcome<S::State> {
    let (metadata, operations) = OperationMetadata::of(problem, !complete);
    let new_table = || InternedStates::new(problem, &operations);
    let mut states = new_table();
    if complete {
        return search::decide(&metadata, &mut states, None, budget)
            .map_states(|it| states.get(it));
    }
    let mut tables: [_; 4] = std::array::from_fn(|_| new_table());
    let tables = tables.each_mut().map(|it| it as &mut dyn InternedModel);
    let decide = &|| model_shortcut::decide(problem, &budget.for_object(metadata.len()));
    let is_shortcut_first = model_shortcut::goes_first(problem, &metadata);
    if is_shortcut_first && let Some(outcome) = decide() {
        return outcome.map_states(|state| states.get(state));
    }
    let shortcut =
        (!is_shortcut_first).then_some(ModelShortcut { operations: metadata.len(), decide });
    let mut refute = |stuck, steps| {
        let budget = &budget.for_object(metadata.len()).capped(steps);
        local_violation::proves_violation(&metadata, &mut states, stuck, budget)
            || local_violation::proves_violation_from_any_state(problem, stuck, budget)
    };
    match decide_in_turns(&metadata, tables, shortcut, &mut refute, budget) {
        Outcome::Linearizable(order) => Outcome::Linearizable(order),
        Outcome::Violation { stuck, .. } => Outcome::Violation { stuck, states: Vec::new() },
        Outcome::Exhausted { resource, reached } => Outcome::Exhausted { resource, reached },
    }
}

/// Runs the heuristics and the plain search in turns, each with its own table of states. Each
/// heuristic counts its own steps, so that the plain search still gets the whole step limit.
fn decide_in_turns(
    metadata: &OperationMetadata,
    mut tables: [&mut dyn InternedModel; 4],
    shortcut: Option<ModelShortcut<'_>>,
    refute: &mut dyn FnMut(u32, u64) -> bool,
    budget: &Budget,
) -> Outcome<u32> {
    let budgets: [Budget; 3] = std::array::from_fn(|_| budget.for_object(metadata.len()));
    let by_results = OrderHeuristic::new(metadata, tables[0]);
    let attempts = tables.iter_mut().enumerate().filter_map(|(number, states)| {
        let (heuristic, budget) = match number {
            0 => (Some(by_results.as_ref()?), &budgets[0]),
            1 => {
                let search = DepthFirstSearch::with_shortcuts(metadata, *states, &budgets[2])?;
                return Some(Box::new(search) as _);
            }
            2 => (None, budget),
            _ => return Some(Box::new(OrderRepair::new(metadata, *states, &budgets[1])) as _),
        };
        let search = DepthFirstSearch::new(metadata, *states, heuristic, budget);
        Some(Box::new(search) as Box<dyn Attempt>)
    });
    let mut attempts = attempts.chain(shortcut.map(|last| Box::new(last) as Box<dyn Attempt>));
    let outcome = turns::decide(metadata, &mut attempts, refute, budget);
    drop(attempts);
    match outcome {
        // The attempts shared the memory, so one alone may still fit.
        exhausted @ Outcome::Exhausted { resource: Resource::Memory(_), .. } => {
            match search::decide(metadata, tables[0], None, budget) {
                Outcome::Exhausted { .. } => exhausted,
                decided => decided,
            }
        }
        outcome => outcome,
    }
}

/// Returns the possible states just before each of the descending history positions `positions`, each
/// with the pending operations that have taken effect. Operations are linearized as late as possible.
/// No option is lost, because a postponed operation can still take effect after the position.
pub(crate) fn configurations<S: Specification>(
    problem: &Problem<'_, S>,
    positions: &[u32],
    budget: &Budget,
) -> Result<Cuts<S::State>, Resource> {
    let last = positions.first().copied().unwrap_or(0);
    let calls = &problem.calls[..problem.calls.partition_point(|call| call.call < last)];
    let problem = Problem { calls, ..*problem };
    let (metadata, operations) = OperationMetadata::of(&problem, false);
    let mut states = InternedStates::new(&problem, &operations);
    let cuts = search::cuts::configurations_before(&metadata, &mut states, positions, budget)?;
    Ok(cuts.map_states(|state| states.get(state)))
}
