//! The lazy engine: a linearizability search for registers with repeated values, compare-and-set
//! and indeterminate operations.
//!
//! Like the general engine, it linearizes *just in time* (Lowe, "Testing for linearizability",
//! Concurrency & Computation 2017): it scans the events depth first, and branches only when an
//! unlinearized operation returns. It also exploits the fact that most register writes are never
//! observed, and so need no decision:
//!
//! - *Unobserved writes.* A write that nothing observes can be linearized just before any other
//!   write that takes effect while it is pending, or whenever the register already holds its value.
//!   The search only records that such a moment existed, and then lets the write return
//!   ([`search`]).
//! - *Writes on demand.* A write takes effect early only if a pending read or compare-and-set needs
//!   its value at that moment. The last point at which each value is needed is precomputed
//!   ([`preprocess`]).
//! - *Dominance.* A search configuration consists of the register's value, the pending operations
//!   that may return, and those that have taken effect. If more operations may return and fewer
//!   have taken effect, a configuration can repeat every move of another, which is then skipped
//!   ([`dominance_memo`]).
//! - *Counting.* Identical indeterminate operations differ only in their invocation time, so a
//!   configuration just counts how many have taken effect ([`packed_counters`]).
//!
//! Before it searches, the engine tries to refute the history by counting updates ([`count`]).
//!
//! The search chooses only which writes and compare-and-sets take effect, and before which return.
//! The rest of the order is derived once the search succeeds ([`full_order`]).

mod action;
pub(crate) mod count;
mod dominance_memo;
mod full_order;
mod last_use;
mod move_generation;
mod packed_counters;
mod pending_operations;
mod preprocess;
mod search;
mod solve;
#[cfg(test)]
mod tests;

use crate::history::value::intern::ValueId;
use crate::model::Call;
use crate::model::budget::Budget;
use crate::model::objects::cas_register::RegisterOperation;
use crate::model::problem::Outcome;
use count::find_shortage;
use preprocess::PreparedHistory;
use solve::{LimitReached, PauseSettings, solve};

/// Step limit for finding an earlier violation than one that counting has proved: a base amount, plus
/// an amount per operation.
const EARLIER_VIOLATION_STEPS: (u64, u64) = (50_000, 20);

/// Checks whether `calls`, in invocation order, is linearizable on a register that initially holds
/// `start`. Returns `None` if any of them is not a register operation.
pub(crate) fn decide<O>(
    start: ValueId,
    calls: &[Call<O>],
    as_register: impl Fn(&O) -> Option<RegisterOperation>,
    budget: &Budget,
) -> Option<Outcome<ValueId>> {
    let Some(shortage) = find_shortage(start, calls, &as_register) else {
        return search(start, calls, as_register, budget);
    };
    let (base, each) = EARLIER_VIOLATION_STEPS;
    let short = budget.capped(base + each * calls.len() as u64);
    let searched = search(start, calls, as_register, &short);
    budget.spend(short.steps_used() as usize);
    match searched? {
        Outcome::Violation { stuck, states } if calls[stuck as usize].ret <= shortage.end => {
            Some(Outcome::Violation { stuck, states })
        }
        // The verifier checks an order, but not the count.
        order @ Outcome::Linearizable(_) => Some(order),
        Outcome::Violation { .. } | Outcome::Exhausted { .. } => {
            let stuck = calls.iter().position(|call| call.ret == shortage.end)? as u32;
            Some(Outcome::Violation { stuck, states: Vec::new() })
        }
    }
}

/// Like [`decide`], without counting.
fn search<O>(
    start: ValueId,
    calls: &[Call<O>],
    as_register: impl Fn(&O) -> Option<RegisterOperation>,
    budget: &Budget,
) -> Option<Outcome<ValueId>> {
    let mut meter = budget.meter();
    let plan = match PreparedHistory::new(start, calls, as_register, &mut meter) {
        Ok(plan) => plan?,
        Err(resource) => return Some(Outcome::Exhausted { resource, reached: None }),
    };
    Some(solve(&plan, PauseSettings::default(), budget).unwrap_or_else(
        |LimitReached { resource, reached }| Outcome::Exhausted {
            resource,
            reached: plan.operation_completing_at(reached),
        },
    ))
}

/// Number of bits in one word of a bit set.
const WORD_BITS: usize = u64::BITS as usize;

/// Returns the word index and the mask that select bit number `slot` of a bit set.
fn word_and_mask(slot: u32) -> (usize, u64) {
    (slot as usize / WORD_BITS, 1 << (slot as usize % WORD_BITS))
}

/// Returns the indices of the set bits in `word`, which is word number `index` of a bit set.
fn set_bit_indices(mut word: u64, index: usize) -> impl Iterator<Item = u32> {
    std::iter::from_fn(move || {
        let slot = (index * WORD_BITS) as u32 + word.trailing_zeros();
        let found = (word != 0).then_some(slot);
        word &= word.wrapping_sub(1);
        found
    })
}
