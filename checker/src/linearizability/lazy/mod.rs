//! The lazy engine, for registers with repeated values, compare-and-set and crashed (indeterminate)
//! operations.
//!
//! Like the general engine, it linearizes *just in time* (Lowe, "Testing for linearizability",
//! Concurrency & Computation 2017): it scans the events depth first, and branches only when an
//! unlinearized operation returns. It also exploits the fact that most register writes are never
//! observed, and so need no decision:
//!
//! - *Absorption.* An unobserved write can be linearized just before any other write that takes
//!   effect while it is pending, or whenever the register already holds its value. A pending write
//!   therefore only records that such a moment existed, and may return without choosing one
//!   ([`search`]).
//! - *Need.* A write takes effect early only if a pending read or compare-and-set needs its value
//!   at that moment. The last point at which each value is needed is precomputed ([`plan`]).
//! - *Dominance.* A configuration consists of a value, the pending operations that may return, and
//!   those that have been used. One in which more may return and fewer are used can repeat every
//!   move of another, so only an antichain is kept per event ([`antichain`]).
//! - *Counting.* Identical crashed operations differ only in their invocation time, so a
//!   configuration just counts how many it has used ([`spent`]).
//!
//! The search chooses only which writes and compare-and-sets take effect, and before which return.
//! The rest of the order is derived once the search succeeds ([`full_order`]).

mod action;
mod antichain;
mod full_order;
mod moves;
mod needs;
mod plan;
mod search;
mod solve;
mod spent;
#[cfg(test)]
mod tests;
mod window;

use crate::history::ValueId;
use crate::linearizability::{Budget, Outcome};
use crate::model::{Call, RegisterOperation};

use plan::Plan;
use solve::{Exhausted, Tuning, solve};

/// Checks whether `calls`, in invocation order, is linearizable on a register that initially holds
/// `start`. Returns `None` if any of them is not a register operation.
pub(crate) fn decide<O>(
    start: ValueId,
    calls: &[Call<O>],
    as_register: impl Fn(&O) -> Option<RegisterOperation>,
    budget: &Budget,
) -> Option<Outcome<ValueId>> {
    let mut meter = budget.meter();
    let plan = match Plan::new(start, calls, as_register, &mut meter) {
        Ok(plan) => plan?,
        Err(resource) => return Some(Outcome::Exhausted { resource, reached: None }),
    };
    Some(solve(&plan, Tuning::default(), budget).unwrap_or_else(
        |Exhausted { resource, reached }| Outcome::Exhausted {
            resource,
            reached: plan.returning(reached),
        },
    ))
}

/// Number of bits in one word of a bit set.
const WORD: usize = u64::BITS as usize;

/// Returns the word index and the bit mask for `slot`.
fn bit(slot: u32) -> (usize, u64) {
    (slot as usize / WORD, 1 << (slot as usize % WORD))
}

/// Returns the indices of the set bits in `word`, which is word number `index` of a bit set.
fn ones(mut word: u64, index: usize) -> impl Iterator<Item = u32> {
    std::iter::from_fn(move || {
        let slot = (index * WORD) as u32 + word.trailing_zeros();
        let found = (word != 0).then_some(slot);
        word &= word.wrapping_sub(1);
        found
    })
}
