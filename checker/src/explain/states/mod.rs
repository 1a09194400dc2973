//! Lists the states that an object could have been in when an operation could not be linearized.
//!
//! That takes a search of all valid orders. In a long history, the search covers only the last
//! operations, and starts from an overwrite in one valid order of the rest. Any order that it finds
//! continues that one, so every listed state is possible, but the list may be incomplete.

mod visible;

use rustc_hash::FxHashSet;

use super::LONG_HISTORY;
use crate::engines::windows::excerpt::Prefix;
use crate::engines::{decide, decide_without_pruning};
use crate::history::operation::NEVER;
use crate::model::budget::Budget;
use crate::model::problem::{Outcome, Problem};
use crate::model::{Call, Specification};
use visible::visible_states;

/// Limits for listing the object's possible states: a fixed amount, and an amount per operation. The
/// search takes exponential time, and one that needs more would list too many states to read.
const STATE_LISTING_STEPS: (u64, u64) = (4_000, 200);
const STATE_LISTING_BYTES: (usize, usize) = (4 << 20, 2 << 10);
/// The search of a long history covers at least this many operations before the one that cannot be
/// linearized.
const RECENT_OPERATIONS: usize = 64;
/// Each indeterminate update may be the last, so a long history with more has too many states.
const MAX_INDETERMINATE: usize = 64;

/// Some of the states that an object could have been in.
#[derive(Debug)]
pub(super) struct PossibleStates<State> {
    pub(super) states: Vec<State>,
    /// Whether no other state is possible, provided that any is listed.
    pub(super) is_complete: bool,
}

/// Returns the possible states just before `stuck`, the last completion in `calls`, or at any point
/// during it if it is a read. `known` lists the former, unless it is empty. Returns nothing if the
/// budget runs out. `calls` is unchanged afterwards.
pub(super) fn list<S: Specification>(
    specification: &S,
    calls: &mut [Call<S::Operation>],
    stuck: &Call<S::Operation>,
    known: &[S::State],
    budget: &Budget,
) -> PossibleStates<S::State> {
    // If another operation completed during the read, the read could also have seen states from
    // before that completion, which `known` does not include.
    let is_overtaken = specification.is_read(&stuck.operation)
        && calls.iter().rev().any(|call| stuck.call < call.ret && call.ret < stuck.ret);
    if !is_overtaken && !known.is_empty() {
        return PossibleStates { states: known.to_vec(), is_complete: true };
    }
    let search = |calls: &[Call<S::Operation>], operations: usize| {
        let bytes = STATE_LISTING_BYTES.0 + STATE_LISTING_BYTES.1 * operations;
        let budget = &Budget::new(budget.remaining(), bytes.min(budget.memory() / 16))
            .capped(STATE_LISTING_STEPS.0 + STATE_LISTING_STEPS.1 * operations as u64);
        let stuck = calls.iter().find(|call| call.id == stuck.id)?;
        if is_overtaken {
            return Some(visible_states(specification, calls, stuck, budget));
        }
        let problem = Problem { specification, start: &specification.init(), calls };
        match decide_without_pruning(&problem, budget) {
            Outcome::Violation { stuck: at, states } if calls[at as usize].id == stuck.id => {
                Some(states)
            }
            _ => None,
        }
    };
    let anchor = Prefix::new(specification, calls, stuck).anchor_of_recent(RECENT_OPERATIONS);
    let Some(anchor) = anchor.filter(|_| calls.len() > LONG_HISTORY) else {
        let states = search(calls, calls.len()).unwrap_or_default();
        return PossibleStates { states, is_complete: true };
    };
    let last = order_before(specification, calls, stuck, budget)
        .and_then(|order| last_operations(specification, calls, &order, calls[anchor].call));
    let states = last.and_then(|last| search(&last, last.len().max(LONG_HISTORY)));
    PossibleStates { states: states.unwrap_or_default(), is_complete: false }
}

/// Returns a valid order of `calls` up to just before `stuck` completes.
fn order_before<S: Specification>(
    specification: &S,
    calls: &mut [Call<S::Operation>],
    stuck: &Call<S::Operation>,
    budget: &Budget,
) -> Option<Vec<u32>> {
    let indeterminate = calls.iter().filter(|call| call.ret == NEVER).count();
    if indeterminate > MAX_INDETERMINATE || budget.is_exhausted() {
        return None;
    }
    let index = calls.iter().rposition(|call| call.id == stuck.id)?;
    calls[index].ret = NEVER;
    let problem = Problem { specification, start: &specification.init(), calls };
    let outcome = decide(&problem, &budget.for_object(calls.len()));
    calls[index].ret = stuck.ret;
    match outcome {
        Outcome::Linearizable(order) => Some(order),
        Outcome::Violation { .. } | Outcome::Exhausted { .. } => None,
    }
}

/// Cuts `order` at an overwrite that precedes all operations which complete after the history
/// position `since`. Returns that overwrite, followed in real time by the operations that are not
/// before the cut. Returns `None` if another order would be likely to allow more states.
fn last_operations<S: Specification>(
    specification: &S,
    calls: &[Call<S::Operation>],
    order: &[u32],
    since: u32,
) -> Option<Vec<Call<S::Operation>>> {
    let call = |index: &u32| &calls[*index as usize];
    let is_recent = |index| since < call(index).ret && call(index).ret != NEVER;
    let early = &order[..order.iter().position(is_recent)?];
    let Some(cut) = early.iter().rposition(|index| Prefix::is_anchor(specification, call(index)))
    else {
        return Some(calls.to_vec());
    };
    let mut is_cut = vec![false; calls.len()];
    let mut used_up = FxHashSet::default();
    for index in &order[..=cut] {
        is_cut[*index as usize] = true;
        if call(index).ret == NEVER {
            used_up.insert(&call(index).operation);
        }
    }
    // Another order might save an indeterminate update, if an equal one can take its place.
    if calls.iter().filter(|call| used_up.contains(&call.operation)).count() > used_up.len() {
        return None;
    }
    let first = Call { call: 0, ret: 1, ..call(&order[cut]).clone() };
    let rest = calls.iter().zip(is_cut).filter(|(_, is_cut)| !is_cut).map(|(call, _)| Call {
        call: call.call + 2,
        ret: call.ret.saturating_add(2),
        ..call.clone()
    });
    Some([first].into_iter().chain(rest).collect())
}
