//! A brute-force check that follows the definition of linearizability, used as a test oracle.
//!
//! It tries every order of every subset of the operations that contains all completed ones, and
//! accepts an order that respects real time and is valid for the model. This takes exponential time
//! but is obviously correct, so all faster engines are tested against it.

use crate::history::operation::NEVER;
use crate::model::{Call, Specification};

/// Maximum number of operations that the brute-force check accepts.
pub const LIMIT: usize = 7;

/// Returns whether `calls` is linearizable, or `None` if it has more than [`LIMIT`] operations.
pub fn linearizable<S: Specification>(
    specification: &S,
    calls: &[Call<S::Operation>],
) -> Option<bool> {
    linearizable_from(specification, &specification.init(), calls)
}

/// Like [`linearizable`], but starts from `start` instead of the initial state.
pub fn linearizable_from<S: Specification>(
    specification: &S,
    start: &S::State,
    calls: &[Call<S::Operation>],
) -> Option<bool> {
    let all = (1_u8 << calls.len().min(LIMIT)) - 1;
    (calls.len() <= LIMIT).then(|| has_valid_order(specification, start, calls, all))
}

/// Returns `true` if the operations in the bit mask `remaining` have a valid order from `state`.
fn has_valid_order<S: Specification>(
    specification: &S,
    state: &S::State,
    calls: &[Call<S::Operation>],
    remaining: u8,
) -> bool {
    let remains = |&index: &usize| remaining & 1 << index != 0;
    let rest = calls.iter().enumerate().filter(|(index, _)| remains(index));
    // Indeterminate operations may be omitted.
    if rest.clone().all(|(_, call)| call.ret == NEVER) {
        return true;
    }
    let in_real_time = |next: &Call<S::Operation>, index: usize| {
        rest.clone().all(|(other, call)| other == index || next.call < call.ret)
    };
    rest.clone().any(|(index, next)| {
        in_real_time(next, index)
            && specification.step(state, &next.operation).is_some_and(|state| {
                has_valid_order(specification, &state, calls, remaining & !(1 << index))
            })
    })
}
