//! Checks a long history in short stretches, called *windows*, so that only the operations around a
//! repeated value need a search.
//!
//! The zones engine checks a window whose values are unique, and the general search any other. The
//! early part of the window's order is replayed through the model and kept, and the next window
//! starts from the resulting state. Operations that complete after a window are optional in it. The
//! kept operations respect real time: each was invoked within the window, and the window's order
//! includes all that completed within it.
//!
//! A window without a valid order proves nothing, because another order of the earlier operations
//! might have allowed one. Only an [`excerpt`] proves a violation. If none does, the check goes back
//! and tries a longer window, and gives up once that would span the history.

pub(crate) mod excerpt;
#[cfg(test)]
mod tests;

use super::general;
use crate::history::operation::NEVER;
use crate::model::budget::Budget;
use crate::model::problem::{Engine, Outcome, Problem};
use crate::model::{Call, Specification};
use excerpt::Prefix;

/// Number of operations in a window, unless a shorter one has just failed.
const WINDOW_OPERATIONS: usize = 256;
/// Step limit of the search in one window, per operation.
const STEPS_PER_OPERATION: u64 = 4_000;

/// Checks a long history for linearizability. Returns `None` if it is short, or if the windows do
/// not decide it.
pub(crate) fn decide<S: Specification>(
    problem: &Problem<'_, S>,
    budget: &Budget,
) -> Option<Outcome<S::State>> {
    decide_with_size(problem, WINDOW_OPERATIONS, budget)
}

fn decide_with_size<S: Specification>(
    problem: &Problem<'_, S>,
    usual_size: usize,
    budget: &Budget,
) -> Option<Outcome<S::State>> {
    let calls = problem.calls;
    let mut order = PartialOrder::new(problem);
    let (mut size, mut failed_at) = (usual_size, 0);
    while 2 * size < calls.len() && !budget.is_exhausted() {
        let window = order.next_window(size);
        let start = &order.latest().state;
        match decide_part(&Problem { start, calls: &window.calls, ..*problem }, budget) {
            Outcome::Linearizable(found) if window.end == calls.len() => {
                order.extend(&window, &found)?;
                return Some(Outcome::Linearizable(order.order));
            }
            Outcome::Linearizable(found) => match order.certain_part(&window, &found) {
                [] => size *= 2,
                certain => {
                    order.extend(&window, certain)?;
                    if order.latest().next > failed_at {
                        size = usual_size;
                    }
                }
            },
            Outcome::Violation { stuck, .. } => {
                let stuck = window.indices[stuck as usize];
                let prefix = Prefix::new(problem.specification, calls, &calls[stuck as usize]);
                let check = |calls: &[_]| decide_part(&Problem { calls, ..*problem }, budget);
                if prefix.violating_excerpt(&[], &check).is_some() {
                    return Some(Outcome::Violation { stuck, states: Vec::new() });
                }
                // The size stays large until the order is longer than ever, so no failure repeats.
                failed_at = failed_at.max(stuck as usize).max(order.latest().next);
                order.go_back_to((stuck as usize).saturating_sub(size / 2));
                size *= 2;
            }
            Outcome::Exhausted { .. } => return None,
        }
    }
    None
}

/// Checks a window or an excerpt.
fn decide_part<S: Specification>(problem: &Problem<'_, S>, budget: &Budget) -> Outcome<S::State> {
    (S::ALGORITHMS.decide_with)(Engine::Zones, problem, budget).unwrap_or_else(|| {
        let focused = problem.specification.focus(problem.calls);
        let specification = focused.as_ref().unwrap_or(problem.specification);
        let capped = budget.capped(STEPS_PER_OPERATION * problem.calls.len() as u64);
        let outcome = general::decide(&Problem { specification, ..*problem }, &capped, false);
        budget.spend(capped.steps_used() as usize);
        outcome
    })
}

/// Some of the operations that are not in the order yet, in invocation order.
struct Window<O> {
    calls: Vec<Call<O>>,
    /// The index in the history of each of `calls`.
    indices: Vec<u32>,
    /// The index of the first operation after the window.
    end: usize,
    /// The history position from which later operations are likely to affect the order.
    uncertain_from: u32,
}

/// A point in the order from which a window can start.
struct Checkpoint<State> {
    state: State,
    /// The length of the order up to this point.
    length: usize,
    /// The index from which no operation is in the order.
    next: usize,
    /// The completed operations before `next` that are not in the order.
    open: Vec<u32>,
}

/// A valid order of the beginning of a history.
struct PartialOrder<'a, S: Specification> {
    specification: &'a S,
    calls: &'a [Call<S::Operation>],
    order: Vec<u32>,
    is_ordered: Vec<bool>,
    indeterminate: Vec<u32>,
    /// The start of the history, and the end of each part that was added to the order.
    checkpoints: Vec<Checkpoint<S::State>>,
}

impl<'a, S: Specification> PartialOrder<'a, S> {
    fn new(problem: &Problem<'a, S>) -> Self {
        let &Problem { specification, start, calls } = problem;
        let indices = 0..calls.len() as u32;
        let first = Checkpoint { state: start.clone(), length: 0, next: 0, open: Vec::new() };
        PartialOrder {
            specification,
            calls,
            order: Vec::new(),
            is_ordered: vec![false; calls.len()],
            indeterminate: indices.filter(|&index| calls[index as usize].ret == NEVER).collect(),
            checkpoints: vec![first],
        }
    }

    fn latest(&self) -> &Checkpoint<S::State> {
        &self.checkpoints[self.checkpoints.len() - 1]
    }

    /// Returns the next `size` operations, the earlier completed ones that are not in the order,
    /// and the most recent such indeterminate ones.
    fn next_window(&self, size: usize) -> Window<S::Operation> {
        let Checkpoint { next, open, .. } = self.latest();
        let end = self.calls.len().min(next + size);
        let earlier = self.indeterminate.partition_point(|&index| (index as usize) < *next);
        let recent = self.indeterminate[..earlier].iter().rev();
        let unused = recent.filter(|&&index| !self.is_ordered[index as usize]).take(size / 4);
        let mut indices: Vec<u32> = unused.chain(open).copied().collect();
        indices.sort_unstable();
        indices.extend(*next as u32..end as u32);

        let horizon = self.calls.get(end).map_or(NEVER, |call| call.call);
        let mut first_unread = end;
        let mut calls = Vec::with_capacity(indices.len());
        for &index in &indices {
            let mut call = self.calls[index as usize].clone();
            if horizon < call.ret && call.ret != NEVER {
                call.ret = NEVER;
                if self.specification.is_read(&call.operation) {
                    first_unread = first_unread.min(index as usize);
                }
            }
            calls.push(call);
        }
        // A read that completes after the window may observe updates from shortly before it began.
        let uncertain_from = self.calls[first_unread.saturating_sub(size / 4)].call;
        Window { calls, indices, end, uncertain_from }
    }

    /// Returns the beginning of `found`, an order of `window`, that later operations are unlikely
    /// to contradict. It ends with a read, which confirms the state.
    fn certain_part<'o>(&self, window: &Window<S::Operation>, found: &'o [u32]) -> &'o [u32] {
        let call = |index: &u32| &window.calls[*index as usize];
        // An optional operation is in the order only because a result needs it.
        let is_early = |call: &Call<S::Operation>| match call.ret {
            NEVER => call.call < window.uncertain_from,
            ret => ret < window.uncertain_from,
        };
        let early = found.iter().take_while(|index| is_early(call(index)));
        let is_read = |index| self.specification.is_read(&call(index).operation);
        let last_read = found[..early.count()].iter().rposition(is_read);
        &found[..last_read.map_or(0, |last| last + 1)]
    }

    /// Appends the operations `found` of `window` to the order. Returns `None` if the model rejects
    /// them.
    fn extend(&mut self, window: &Window<S::Operation>, found: &[u32]) -> Option<()> {
        let (mut state, mut next) = (self.latest().state.clone(), self.latest().next);
        for &position in found {
            let index = window.indices[position as usize];
            state = self.specification.step(&state, &self.calls[index as usize].operation)?;
            self.order.push(index);
            self.is_ordered[index as usize] = true;
            next = next.max(index as usize + 1);
        }
        let is_open = |index: usize| {
            index < next && !self.is_ordered[index] && self.calls[index].ret != NEVER
        };
        let open =
            window.indices.iter().copied().filter(|&index| is_open(index as usize)).collect();
        self.checkpoints.push(Checkpoint { state, length: self.order.len(), next, open });
        Some(())
    }

    /// Shortens the order until it has no operation from the index `next` on.
    fn go_back_to(&mut self, next: usize) {
        let kept = self.checkpoints.partition_point(|checkpoint| checkpoint.next <= next);
        self.checkpoints.truncate(kept);
        for index in self.order.split_off(self.latest().length) {
            self.is_ordered[index as usize] = false;
        }
    }
}
