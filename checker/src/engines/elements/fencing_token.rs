//! Linearizability check for a source of fencing tokens. Tokens must increase, so sorting the
//! operations by token gives the only possible linearization. It remains to check that this order
//! respects real time.

use super::run_engine;
use super::timeline::timeline;
use crate::history::operation::NEVER;
use crate::model::budget::Budget;
use crate::model::objects::fencing_token::{Acquired, FencingToken};
use crate::model::problem::{Outcome, Problem};

/// Checks the history of a fencing token source for linearizability. Supports every history.
pub(crate) fn decide(
    problem: &Problem<'_, FencingToken>,
    budget: &Budget,
) -> Option<Outcome<Option<i64>>> {
    let calls = problem.calls;
    let token = |index: u32| {
        let Acquired(token) = calls[index as usize].operation;
        token
    };
    // Memory needed per operation: two events, an entry in the linearization, and the highest token
    // issued before the operation's invocation.
    let bytes = calls.len() * (3 * size_of::<u32>() + size_of::<Option<i64>>());
    run_engine(budget, bytes, |meter| {
        let mut order: Vec<u32> = (0..calls.len() as u32).collect();
        order.retain(|&index| calls[index as usize].ret != NEVER);
        order.sort_unstable_by_key(|&index| (token(index), calls[index as usize].ret));
        let mut is_duplicate = vec![false; calls.len()];
        for pair in order.windows(2) {
            is_duplicate[pair[1] as usize] = token(pair[0]) == token(pair[1]);
        }
        let mut greatest = *problem.start;
        let mut greatest_before = vec![None; calls.len()];
        for event in timeline(calls) {
            meter.poll_deadline()?;
            let index = event.call();
            if !event.is_return() {
                greatest_before[index as usize] = greatest;
            } else if is_duplicate[index as usize]
                || greatest_before[index as usize] >= Some(token(index))
            {
                return Ok(Some(Err(index)));
            } else {
                greatest = greatest.max(Some(token(index)));
            }
        }
        Ok(Some(Ok(order)))
    })
}
