//! Narrows a violation of a lock that is re-entrant, or has old indeterminate operations.
//!
//! An indeterminate release may free the lock at any later time, so the shrinker must keep it with every
//! later operation, even if an earlier acquire has used it up. The engines for locks are greedy: they
//! never backtrack, and succeed on every linearizable history. So a linearizable history stays
//! linearizable without a beginning of their order after which the lock is free.

use rustc_hash::FxHashMap;

use super::elements::owner_lock::decide_reentrant;
use crate::history::operation::NEVER;
use crate::model::budget::Budget;
use crate::model::objects::owner_lock::OwnerLockOperation::{self, Acquire, Release, Renew};
use crate::model::objects::reentrant_lock::ReentrantLock;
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

/// What one process has done with a re-entrant lock. Operations are known by their index.
#[derive(Default)]
struct Nesting {
    /// The acquires that it has not released, the outermost first.
    held: Vec<usize>,
    /// Its latest release since it took the lock, with the acquire which that has undone.
    released: Option<[usize; 2]>,
}

/// Like [`narrow`], for a re-entrant lock. A process knows its own depth, so a violation is a release or
/// renewal at depth zero, or an acquire while another process is deeper. Leaving out an acquire together
/// with its release changes neither.
pub(super) fn narrow_reentrant(
    calls: &[Call<OwnerLockOperation>],
    budget: &Budget,
) -> Option<Vec<Call<OwnerLockOperation>>> {
    let problem = Problem { specification: &ReentrantLock, start: &None, calls };
    let Outcome::Violation { stuck, .. } = decide_reentrant(&problem, budget)? else { return None };
    let stuck = stuck as usize;
    let mut processes: FxHashMap<u64, Nesting> = FxHashMap::default();
    for (index, call) in calls.iter().enumerate().filter(|(index, _)| *index != stuck) {
        let own = processes.entry(call.operation.owner()).or_default();
        match call.operation {
            Acquire(_) if call.ret != NEVER => {
                own.released.take_if(|_| own.held.is_empty());
                own.held.push(index);
            }
            Release(_) => own.released = own.held.pop().map(|acquire| [acquire, index]),
            Acquire(_) | Renew(_) => {}
        }
    }
    let cause = match calls[stuck].operation {
        Acquire(_) => processes.values().find(|process| !process.held.is_empty()),
        Renew(owner) | Release(owner) => processes.get(&owner),
    };
    let mut kept = vec![stuck];
    if let Some(Nesting { held, released }) = cause {
        kept.extend(held.first().map_or(released.as_slice().as_flattened(), std::slice::from_ref));
    }
    kept.sort_unstable();
    Some(kept.into_iter().map(|index| calls[index]).collect())
}
