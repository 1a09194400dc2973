//! Decides in which order, and with how much effort, the objects of a history are searched.
//!
//! A violation on one object decides the history, so a hard object must not hold up the others. The
//! general search therefore visits the objects several times, with growing
//! [patience](Budget::with_patience), until a visit finds a violation. The first visit decides the easy
//! objects. For each of the others it shows where the search stalls, which is where a violation would
//! be. Proving one takes a search of everything before that point, so the patience grows soonest for
//! the objects whose proof looks cheapest.
//!
//! The schedule depends only on step counts, and so not on the number of threads.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::{Decision, decide_object};
use crate::common::threads;
use crate::model::budget::Budget;
use crate::model::problem::{Engine, Outcome};
use crate::model::{Part, Specification};

/// The patience of the first visit, and the same for a model whose steps are slow.
const FIRST_PATIENCE: u64 = 1_000;
const FIRST_PATIENCE_WITH_SLOW_STEPS: u64 = 100;
/// A visit may take this many times as many steps as the previous one.
const PATIENCE_GROWTH: u64 = 3;
/// The greatest limited patience: a base amount, plus an amount per operation. Visits without a limit
/// begin once all undecided objects have exceeded it.
const MAX_PATIENCE: (u64, u64) = (1_000_000, 2_000);
const UNLIMITED: u64 = u64::MAX;
/// The estimated cost of a proof grows by this factor with each concurrent update.
const COST_PER_CONCURRENT_UPDATE: u64 = 3;
/// An estimate may be wrong, so no object gets more than this many times the patience of another.
const MAX_PREFERENCE: u64 = 16;

/// An undecided object, and the plan for its next visit.
#[derive(Clone, Copy, Debug)]
struct OpenObject {
    /// The index of the object among the parts of the history.
    number: usize,
    patience: u64,
    /// The estimated cost of proving a violation where the search has stalled. It is at least 1.
    proof_cost: u64,
}

/// Checks each object separately, in parallel if that is enabled. The results are in the order of
/// `parts`. If one is a violation, others may be undecided.
pub(crate) fn decide_each_object<S: Specification>(
    parts: &[Part<S>],
    engine: Option<Engine>,
    budget: &Budget,
) -> Vec<Decision<S::State>> {
    let (mut open, mut decisions) = (Vec::with_capacity(parts.len()), Vec::new());
    let is_slow = parts.iter().any(|part| part.specification.has_slow_steps());
    let patience = if is_slow { FIRST_PATIENCE_WITH_SLOW_STEPS } else { FIRST_PATIENCE };
    for number in 0..parts.len() {
        open.push(OpenObject { number, patience, proof_cost: 1 });
        decisions.push(None);
    }
    let (mut is_violated, mut is_one_at_a_time) = (false, false);
    while !open.is_empty() {
        let due =
            take_due_objects(&mut open, is_one_at_a_time, &|number| parts[number].calls.len());
        // A slow model is an external program that answers one request at a time. Parallel visits
        // would gain nothing, and would go on after one of them has found a violation.
        is_one_at_a_time = is_slow;
        let decided = threads::map(&due, |object: &OpenObject| {
            let Part { specification, calls, .. } = &parts[object.number];
            let budget = &budget.for_object(calls.len());
            decide_object(specification, calls, engine, (budget, object.patience))
        });
        for (object, decision) in due.into_iter().zip(decided) {
            is_violated |= matches!(decision.outcome, Outcome::Violation { .. });
            if let Outcome::Exhausted { reached, .. } = decision.outcome
                && decision.engine == Engine::General
                && object.patience != UNLIMITED
            {
                open.push(plan_next_visit(object, &parts[object.number], reached));
            }
            decisions[object.number] = Some(decision);
        }
        if is_violated || budget.is_exhausted() {
            break;
        }
    }
    decisions.into_iter().flatten().collect()
}

/// Removes the objects to visit next from `open`, and returns them. `size` returns the number of
/// operations on an object. Visits without a limit are always due together, because any may not end.
fn take_due_objects(
    open: &mut Vec<OpenObject>,
    is_one_at_a_time: bool,
    size: &dyn Fn(usize) -> usize,
) -> Vec<OpenObject> {
    if let [only] = &mut open[..] {
        only.patience = UNLIMITED;
    }
    let cheapest = open.iter().map(|object| object.proof_cost).min().unwrap_or(1);
    let price = |object: &OpenObject| {
        object.patience.saturating_mul((object.proof_cost / cheapest).min(MAX_PREFERENCE))
    };
    let lowest = open.iter().map(price).min().unwrap_or(0);
    if is_one_at_a_time
        && lowest != UNLIMITED
        && let Some(index) = open.iter().position(|object| price(object) == lowest)
    {
        return vec![open.remove(index)];
    }
    let is_due = |object: &mut OpenObject| price(object) / 2 < lowest;
    let mut due = Vec::from_iter(open.extract_if(.., is_due));
    // The longest histories start first, so that none of them runs alone at the end.
    due.sort_by_key(|object| Reverse(size(object.number)));
    due
}

/// Plans the visit that follows one in which the search stalled at the completion of `reached`.
fn plan_next_visit<S: Specification>(
    object: OpenObject,
    part: &Part<S>,
    reached: Option<u32>,
) -> OpenObject {
    let end = reached.map_or(0, |index| part.calls[index as usize].ret);
    let passed = &part.calls[..part.calls.partition_point(|call| call.call < end)];
    let steps = Budget::steps_with_patience(object.patience, passed.len());
    let is_limited = steps < MAX_PATIENCE.0 + MAX_PATIENCE.1 * part.calls.len() as u64;
    let patience = if is_limited { PATIENCE_GROWTH * steps } else { UNLIMITED };
    let (mut pending, mut proof_cost) = (BinaryHeap::new(), 1_u64);
    for update in passed.iter().filter(|call| !part.specification.is_read(&call.operation)) {
        while pending.peek().is_some_and(|&Reverse(completion)| completion < update.call) {
            pending.pop();
        }
        let orders = COST_PER_CONCURRENT_UPDATE.saturating_pow(pending.len() as u32);
        proof_cost = proof_cost.saturating_add(orders);
        pending.push(Reverse(update.ret));
    }
    OpenObject { patience, proof_cost, ..object }
}
