//! Linearizability check for a lock that tracks its owner.
//!
//! From the completion of an `acquire` to the invocation of the next `release`, the process holds
//! the lock in every order. These intervals must not overlap, and if they do not, ordering them by
//! start gives a valid order. An indeterminate `acquire` is the last operation of its process, and
//! need not have taken effect. This is the algorithm of Gibbons & Korach (SIAM J. Comput. 1997) for
//! registers with unique values, with one reader per value.

use rustc_hash::FxHashMap;

use super::run_engine;
use super::timeline::timeline;
use crate::model::Call;
use crate::model::budget::Budget;
use crate::model::objects::owner_lock::{OwnerLock, OwnerLockOperation};
use crate::model::objects::reentrant_lock::{Holder, ReentrantLock};
use crate::model::problem::{Outcome, Problem};
use OwnerLockOperation::{Acquire, Release, Renew};

/// Checks the history of a lock with owners for linearizability. Returns `None` (unsupported) if an
/// owner has concurrent operations.
pub(crate) fn decide(
    problem: &Problem<'_, OwnerLock>,
    budget: &Budget,
) -> Option<Outcome<Option<u64>>> {
    let calls = problem.calls;
    let mut last: FxHashMap<u64, u32> = FxHashMap::default();
    for call in calls {
        let before = last.insert(call.operation.owner(), call.ret);
        if before.is_some_and(|ret| call.call < ret) {
            return None;
        }
    }
    // Memory needed per operation: two events and an entry in the linearization.
    let bytes = calls.len() * (2 * size_of::<u32>() + size_of::<u32>());
    run_engine(budget, bytes, |meter| {
        let mut order = Vec::with_capacity(calls.len());
        let mut done = vec![false; calls.len()];
        // The process that must hold the lock at the current event, in every linearization.
        let mut holder = *problem.start;
        for event in timeline(calls) {
            meter.poll_deadline()?;
            let index = event.call();
            match (calls[index as usize].operation, event.is_return()) {
                (Acquire(_), false) => {}
                (Acquire(owner), true) if holder.is_none() => {
                    holder = Some(owner);
                    order.push(index);
                }
                (Renew(owner), false) if holder == Some(owner) => {
                    done[index as usize] = true;
                    order.push(index);
                }
                (Release(owner), false) if holder == Some(owner) => {
                    holder = None;
                    done[index as usize] = true;
                    order.push(index);
                }
                (Renew(_) | Release(_), false) => {}
                (Renew(_) | Release(_), true) if done[index as usize] => {}
                (_, true) => return Ok(Some(Err(index))),
            }
        }
        Ok(Some(Ok(order)))
    })
}

/// Like [`decide`], for a lock that its holder may acquire again. Only the outermost acquire and release
/// of a process change the holder, so the others count as renewals.
pub(crate) fn decide_reentrant(
    problem: &Problem<'_, ReentrantLock>,
    budget: &Budget,
) -> Option<Outcome<Option<Holder>>> {
    let mut depths: FxHashMap<u64, u32> =
        problem.start.iter().map(|holder| (holder.owner, holder.depth)).collect();
    let flatten = |call: &Call<OwnerLockOperation>| {
        let owner = call.operation.owner();
        let depth = depths.entry(owner).or_default();
        let (is_nested, after) = match call.operation {
            Acquire(_) => (*depth > 0, *depth + 1),
            Renew(_) => (true, *depth),
            Release(_) => (*depth > 1, depth.saturating_sub(1)),
        };
        *depth = after;
        call.with_operation(if is_nested { Renew(owner) } else { call.operation })
    };
    let calls: Vec<Call<OwnerLockOperation>> = problem.calls.iter().map(flatten).collect();
    let start = &problem.start.map(|holder| holder.owner);
    let outcome = decide(&Problem { specification: &OwnerLock, start, calls: &calls }, budget)?;
    Some(outcome.map_states(|owner| owner.map(|owner| Holder { owner, depth: 1 })))
}
