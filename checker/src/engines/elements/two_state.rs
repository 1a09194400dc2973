//! Linearizability check for objects with two states, such as a mutex (free or held) or one element
//! of a set (absent or present). Each operation either reads the state or flips it.
//!
//! The engine scans the events, and flips the state only when an operation completes that could not
//! be linearized otherwise. It then applies the pending flip that completes first, and
//! indeterminate flips last. This choice is safe because equal operations are interchangeable. A
//! pending read is linearized as soon as the state matches its result.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::run_engine;
use super::timeline::timeline;
use crate::history::operation::NEVER;
use crate::model::Call;
use crate::model::budget::Budget;
use crate::model::objects::mutex::{Mutex, MutexOperation};
use crate::model::objects::set::{Set, SetOperation};
use crate::model::problem::{Outcome, Problem};

/// An operation's effect on an object with two states, such as a mutex.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StateEffect {
    /// Reads the state, and finds this value.
    Observe(bool),
    /// Sets the state to this value. The state must have had the opposite value.
    Flip(bool),
}

/// Checks a mutex's history for linearizability. Supports every history.
pub(crate) fn decide_mutex(problem: &Problem<'_, Mutex>, budget: &Budget) -> Option<Outcome<bool>> {
    let effect = |call: &Call<MutexOperation>| match call.operation {
        MutexOperation::Acquire => StateEffect::Flip(true),
        MutexOperation::Release => StateEffect::Flip(false),
    };
    decide_two_state(problem.calls, *problem.start, effect, budget)
}

/// Checks the history of one set element for linearizability. Returns `None` (unsupported) if a
/// completed add or remove does not report whether it changed the set. An indeterminate one need
/// not report that, because it only matters if it did change the set.
pub(crate) fn decide_set(problem: &Problem<'_, Set>, budget: &Budget) -> Option<Outcome<bool>> {
    let is_ambiguous = |call: &Call<SetOperation>| {
        matches!(call.operation, SetOperation::Made(_)) && call.ret != NEVER
    };
    if problem.calls.iter().any(is_ambiguous) {
        return None;
    }
    let effect = |call: &Call<SetOperation>| match call.operation {
        SetOperation::Found(present) => StateEffect::Observe(present),
        SetOperation::Changed(present) | SetOperation::Made(present) => StateEffect::Flip(present),
    };
    decide_two_state(problem.calls, *problem.start, effect, budget)
}

fn decide_two_state<O>(
    calls: &[Call<O>],
    start: bool,
    effect: impl Fn(&Call<O>) -> StateEffect,
    budget: &Budget,
) -> Option<Outcome<bool>> {
    // Memory needed per operation: two events, an entry in the linearization, and at most one heap
    // entry.
    let bytes = calls.len() * (2 * size_of::<u32>() + size_of::<u32>() + size_of::<(u32, u32)>());
    run_engine(budget, bytes, |meter| {
        let mut scan = TwoStateScan::new(start, calls.len());
        for event in timeline(calls) {
            meter.poll_deadline()?;
            let index = event.call();
            let call = &calls[index as usize];
            if !event.is_return() {
                scan.on_invocation(index, effect(call), call.ret);
            } else if !scan.on_completion(index) {
                return Ok(Some(Err(index)));
            }
        }
        Ok(Some(Ok(scan.order)))
    })
}

/// State of the single pass over the history of a two-state object.
struct TwoStateScan {
    state: bool,
    /// Pending operations that flip the state, indexed by the state that they set, earliest
    /// completion first.
    flips: [BinaryHeap<Reverse<(u32, u32)>>; 2],
    /// Pending reads that are not linearized yet, indexed by the state that they returned.
    waiting: [Vec<u32>; 2],
    done: Vec<bool>,
    order: Vec<u32>,
}

impl TwoStateScan {
    fn new(state: bool, calls: usize) -> Self {
        TwoStateScan {
            state,
            flips: [BinaryHeap::new(), BinaryHeap::new()],
            waiting: [Vec::new(), Vec::new()],
            done: vec![false; calls],
            order: Vec::with_capacity(calls),
        }
    }

    fn linearize(&mut self, index: u32) {
        self.done[index as usize] = true;
        self.order.push(index);
    }

    fn on_invocation(&mut self, index: u32, effect: StateEffect, ret: u32) {
        match effect {
            StateEffect::Observe(_) if ret == NEVER => {}
            StateEffect::Observe(state) if state == self.state => self.linearize(index),
            StateEffect::Observe(state) => self.waiting[usize::from(state)].push(index),
            StateEffect::Flip(to) => self.flips[usize::from(to)].push(Reverse((ret, index))),
        }
    }

    /// Handles the completion of the operation `index`: applies pending flips of the state until
    /// that operation is linearized. Returns `false` if that is impossible.
    fn on_completion(&mut self, index: u32) -> bool {
        // This loop runs at most twice. A read needs one flip of the state. An update needs at most
        // two, because flips are applied in completion order and this update completes first.
        while !self.done[index as usize] {
            if !self.apply_next_flip() {
                return false;
            }
        }
        true
    }

    fn apply_next_flip(&mut self) -> bool {
        let to = usize::from(!self.state);
        let Some(Reverse((_, index))) = self.flips[to].pop() else { return false };
        self.state = !self.state;
        self.linearize(index);
        for waiter in std::mem::take(&mut self.waiting[to]) {
            self.linearize(waiter);
        }
        true
    }
}
