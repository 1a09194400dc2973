//! Engine for two-state objects whose operations either observe or flip the state: a mutex, or one
//! element of a set.
//!
//! The engine scans the events, and flips the state only when a completion requires it. It uses the
//! pending flip with the earliest completion, and crashed ones last, which is safe because equal
//! operations are interchangeable. A pending observer is linearized as soon as the state matches.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::run_engine;
use super::timeline::timeline;
use crate::history::NEVER;
use crate::linearizability::{Budget, Outcome, Problem};
use crate::model::{Call, Mutex, MutexOperation, Set, SetOperation};

/// An operation's effect on the state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Effect {
    /// Observes this state.
    Observe(bool),
    /// Changes the opposite state to this one.
    Flip(bool),
}

/// Checks a mutex. Supports every history.
pub(crate) fn decide_mutex(problem: &Problem<'_, Mutex>, budget: &Budget) -> Option<Outcome<bool>> {
    let effect = |call: &Call<MutexOperation>| match call.operation {
        MutexOperation::Acquire => Effect::Flip(true),
        MutexOperation::Release => Effect::Flip(false),
    };
    decide(problem.calls, *problem.start, effect, budget)
}

/// Checks one element of a set. Returns `None` if a completed update does not report whether it
/// changed the set. A crashed update need not report that, because it only matters if it did change
/// the set.
pub(crate) fn decide_set(problem: &Problem<'_, Set>, budget: &Budget) -> Option<Outcome<bool>> {
    let is_ambiguous = |call: &Call<SetOperation>| {
        matches!(call.operation, SetOperation::Made(_)) && call.ret != NEVER
    };
    if problem.calls.iter().any(is_ambiguous) {
        return None;
    }
    let effect = |call: &Call<SetOperation>| match call.operation {
        SetOperation::Found(present) => Effect::Observe(present),
        SetOperation::Changed(present) | SetOperation::Made(present) => Effect::Flip(present),
    };
    decide(problem.calls, *problem.start, effect, budget)
}

fn decide<O>(
    calls: &[Call<O>],
    start: bool,
    effect: impl Fn(&Call<O>) -> Effect,
    budget: &Budget,
) -> Option<Outcome<bool>> {
    // Per operation: two events, an entry in the order, and at most one heap entry.
    let bytes = calls.len() * (2 * size_of::<u32>() + size_of::<u32>() + size_of::<(u32, u32)>());
    run_engine(budget, bytes, |meter| {
        let mut toggle = Toggle::new(start, calls.len());
        for event in timeline(calls) {
            meter.tick()?;
            let index = event.call();
            let call = &calls[index as usize];
            if !event.is_return() {
                toggle.begin(index, effect(call), call.ret);
            } else if !toggle.end(index) {
                return Ok(Some(Err(index)));
            }
        }
        Ok(Some(Ok(toggle.order)))
    })
}

/// State of the scan.
struct Toggle {
    state: bool,
    /// Pending flips by target state, earliest completion first.
    flips: [BinaryHeap<Reverse<(u32, u32)>>; 2],
    /// Pending observers, by the state that they need.
    waiting: [Vec<u32>; 2],
    done: Vec<bool>,
    order: Vec<u32>,
}

impl Toggle {
    fn new(state: bool, calls: usize) -> Self {
        Toggle {
            state,
            flips: [BinaryHeap::new(), BinaryHeap::new()],
            waiting: [Vec::new(), Vec::new()],
            done: vec![false; calls],
            order: Vec::with_capacity(calls),
        }
    }

    fn place(&mut self, index: u32) {
        self.done[index as usize] = true;
        self.order.push(index);
    }

    fn begin(&mut self, index: u32, effect: Effect, ret: u32) {
        match effect {
            Effect::Observe(_) if ret == NEVER => {}
            Effect::Observe(state) if state == self.state => self.place(index),
            Effect::Observe(state) => self.waiting[usize::from(state)].push(index),
            Effect::Flip(to) => self.flips[usize::from(to)].push(Reverse((ret, index))),
        }
    }

    /// Flips the state until the completing operation `index` has taken effect. Returns `false` if
    /// that is impossible.
    fn end(&mut self, index: u32) -> bool {
        // An observer needs one flip, and a flip needs at most two, because no pending operation
        // has an earlier deadline.
        while !self.done[index as usize] {
            if !self.flip() {
                return false;
            }
        }
        true
    }

    fn flip(&mut self) -> bool {
        let to = usize::from(!self.state);
        let Some(Reverse((_, index))) = self.flips[to].pop() else { return false };
        self.state = !self.state;
        self.place(index);
        for waiter in std::mem::take(&mut self.waiting[to]) {
            self.place(waiter);
        }
        true
    }
}
