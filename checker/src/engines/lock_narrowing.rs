//! Narrows a violation of a lock that has old indeterminate operations.
//!
//! An indeterminate release may free the lock at any later time, so the shrinker must keep it with every
//! later operation, even if an earlier acquire has used it up. The engines for locks are greedy: they
//! never backtrack, and succeed on every linearizable history. So a linearizable history stays
//! linearizable without a beginning of their order after which the lock is free.

use crate::history::operation::NEVER;
use crate::model::budget::Budget;
use crate::model::problem::{Engine, Outcome, Problem};
use crate::model::{Call, Specification};

/// An indeterminate operation is old if more than this many updates are ordered from it on. Otherwise
/// the counterexample shows it.
const RECENT_UPDATES: usize = 8;

/// See `Algorithms::narrow`. Returns `None` if the shrinker can do as well, because the operation
/// that cannot be linearized depends on no old indeterminate one.
pub(super) fn narrow<S: Specification>(
    lock: &S,
    calls: &[Call<S::Operation>],
    budget: &Budget,
) -> Option<Vec<Call<S::Operation>>> {
    let completed = (0..calls.len()).filter(|&index| calls[index].ret != NEVER);
    let stuck = completed.max_by_key(|&index| calls[index].ret)?;
    let mut before_stuck = calls.to_vec();
    before_stuck[stuck].ret = NEVER;
    let problem = Problem { specification: lock, start: &lock.init(), calls: &before_stuck };
    let Outcome::Linearizable(order) =
        (S::ALGORITHMS.decide_with)(Engine::Elements, &problem, budget)?
    else {
        return None;
    };
    // Acquires and releases alternate, so the lock is free before each even index.
    let updates = order.iter().map(|&index| &calls[index as usize]);
    let updates = Vec::from_iter(updates.filter(|call| !lock.is_read(&call.operation)));
    let is_obstacle = |call: &&Call<S::Operation>| {
        call.ret == NEVER && lock.observes(&calls[stuck].operation, &call.operation)
    };
    let (old, recent) = updates.split_at(updates.len().saturating_sub(RECENT_UPDATES));
    if !old.iter().any(is_obstacle) {
        return None;
    }
    let first = old.len() + recent.iter().position(is_obstacle).unwrap_or(recent.len() - 1);
    let kept = updates[first - first % 2..].iter().copied().chain([&calls[stuck]]);
    let mut narrowed = Vec::from_iter(kept.cloned());
    crate::common::sort::by_key(&mut narrowed, |call| call.call);
    Some(narrowed)
}
