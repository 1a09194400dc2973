//! Combines searches into a verdict.
//!
//! If a valid order exists, the search usually finds it quickly. To prove that none exists, it
//! would have to try everything from the start of the history, although most violations are local.
//! So a slow search is paused, and the events around the furthest return that it reached are
//! searched in isolation. That search starts at an earlier position with every value that could
//! matter, and with every pending operation free to return and to take effect. If even this relaxed
//! search cannot get past some return, no valid order can.
//!
//! Even a short suffix has exponentially many ways to use the crashed operations invoked before it.
//! So it is first searched with crashed operations that may take effect any number of times, which
//! needs no counters. Only a violation that depends on their number needs the exact search.
//!
//! Both kinds of search only bound the first return that no valid order gets past. It is no earlier
//! than the furthest return reached, and no later than the furthest return at which a branch
//! failed. A binary search over the horizon narrows this range.

use std::iter::successors;

use rustc_hash::FxHashSet;

use super::action::Action;
use super::bit;
use super::full_order::full_order;
use super::plan::{Event, Plan};
use super::search::{Crashed, Progress, Root, Search};
use super::window::Window;
use crate::history::{NEVER, ValueId};
use crate::linearizability::Outcome;
use crate::linearizability::budget::{Budget, Resource};

/// Tuning for when the search is first paused, and for the length of the first suffix that is then
/// searched.
#[derive(Clone, Copy, Debug)]
pub(super) struct Tuning {
    /// Search steps per event before the first pause.
    pub(super) steps: u64,
    /// Number of events before the furthest return at which the first suffix starts.
    pub(super) reach: usize,
}

impl Default for Tuning {
    fn default() -> Self {
        Tuning { steps: 4, reach: 32 }
    }
}

/// The result of searching up to a horizon.
enum HorizonResult {
    /// A valid order up to the horizon.
    Order(Vec<u32>),
    /// No valid order exists. The first return that none gets past has a rank in `lower..=upper`.
    None { lower: u32, upper: u32 },
}

/// The limit that was hit, and the rank of the furthest return reached.
#[derive(Debug)]
pub(super) struct Exhausted {
    pub(super) resource: Resource,
    pub(super) reached: u32,
}

/// Checks the plan's operations, and for a violation finds the first return that no valid order
/// gets past. Reports a later return if the budget runs out while narrowing it down.
pub(super) fn solve(
    plan: &Plan,
    tuning: Tuning,
    budget: &Budget,
) -> Result<Outcome<ValueId>, Exhausted> {
    let (mut lower, mut upper) = match find(plan, NEVER, tuning, budget)? {
        HorizonResult::Order(order) => return Ok(Outcome::Linearizable(order)),
        HorizonResult::None { lower, upper } => (lower, upper),
    };
    // The upper bound is usually the answer, so try it first.
    let mut horizon = upper;
    while lower < upper {
        match find(plan, horizon, tuning, budget) {
            Ok(HorizonResult::Order(_)) => lower = horizon,
            Ok(HorizonResult::None { lower: new_lower, upper: new_upper }) => {
                (lower, upper) = (lower.max(new_lower), new_upper);
            }
            // The violation is already proved, so report the best bound so far.
            Err(Exhausted { .. }) => break,
        }
        horizon = upper - upper.saturating_sub(lower) / 2;
    }
    let stuck = plan.returning(upper).expect("the upper bound is the rank of a return");
    Ok(Outcome::Violation { stuck, states: Vec::new() })
}

/// Searches for a valid order of the events before `horizon`.
fn find(
    plan: &Plan,
    horizon: u32,
    tuning: Tuning,
    budget: &Budget,
) -> Result<HorizonResult, Exhausted> {
    let exhausted_at_start = |resource| Exhausted { resource, reached: 0 };
    let mut search =
        Search::new(plan, horizon, Root::beginning, budget).map_err(exhausted_at_start)?;
    let mut effort = tuning.steps * plan.events.len() as u64;
    // With repeated crashed operations, searches from this event on are known to reach the horizon, or add nothing.
    let mut passes_from = if plan.kinds.is_empty() { 0 } else { usize::MAX };
    loop {
        let progress = search.run(effort);
        let (at, lower) = search.reached();
        let exhausted = |resource| Exhausted { resource, reached: lower };
        match progress.map_err(exhausted)? {
            Progress::Found => {
                return Ok(HorizonResult::Order(full_order(plan, search.chosen_mutators())));
            }
            Progress::Refuted => return Ok(HorizonResult::None { lower, upper: search.end() }),
            Progress::Paused => {}
        }
        let search_from = |from, crashed| {
            search_suffix(plan, from, horizon, crashed, effort, budget).map_err(exhausted)
        };
        let reaches = successors(Some(tuning.reach), |reach| reach.checked_mul(4));
        let starts = reaches.map_while(|reach| at.checked_sub(reach));
        for from in starts.clone() {
            if from < passes_from {
                match search_from(from, Crashed::Repeatedly)? {
                    (Progress::Refuted, upper) => return Ok(HorizonResult::None { lower, upper }),
                    (Progress::Found, _) => passes_from = from,
                    // An earlier start would take longer still.
                    (Progress::Paused, _) => break,
                }
            }
        }
        for from in starts {
            if let (Progress::Refuted, upper) = search_from(from, Crashed::Once)? {
                return Ok(HorizonResult::None { lower, upper });
            }
        }
        effort *= 2;
    }
}

/// Searches from the event `from` to `horizon`, for about `effort` steps. If the result is [`Progress::Refuted`], no
/// order of the whole history passes the return whose rank comes with it.
pub(super) fn search_suffix(
    plan: &Plan,
    from: usize,
    horizon: u32,
    crashed: Crashed,
    effort: u64,
    budget: &Budget,
) -> Result<(Progress, u32), Resource> {
    let mut search = Search::new(plan, horizon, |plan| relaxed(plan, from, crashed), budget)?;
    Ok((search.run(effort)?, search.end()))
}

/// Returns a root at position `from` that allows at least every continuation that a search from the
/// start would allow.
fn relaxed(plan: &Plan, from: usize, crashed: Crashed) -> Root {
    let mut window = Window::new(plan);
    let mut pending = FxHashSet::default();
    for event in &plan.events[..from] {
        window.forward(plan);
        match *event {
            Event::Call(op) if plan.actions[op as usize] != Action::Nothing => {
                pending.insert(op);
            }
            Event::Return(op) => {
                pending.remove(&op);
            }
            Event::Call(_) | Event::Crash(_) | Event::Retire(_) => {}
        }
    }
    let mut configuration = vec![0; plan.widths.total()];
    for &op in &pending {
        let (word, bit) = bit(plan.places[op as usize]);
        configuration[word] |= bit;
    }
    let values = values_that_matter(plan, from, pending.into_iter());
    Root { window, values, configuration, crashed }
}

/// Returns the values that pending or soon-invoked operations can distinguish, plus one
/// representative of all other values. Once a mutator invoked after `from` has returned, the
/// starting value cannot be observed.
fn values_that_matter(plan: &Plan, from: usize, pending: impl Iterator<Item = u32>) -> Vec<u32> {
    let mut mentioned = vec![false; plan.values.len()];
    let mut mention = |op: u32| {
        let action = plan.actions[op as usize];
        for value in action.mentions().into_iter().flatten() {
            mentioned[value as usize] = true;
        }
    };
    pending.for_each(&mut mention);
    for kind in &plan.kinds {
        kind.members.iter().copied().for_each(&mut mention);
    }
    let mut overwritten = NEVER;
    for event in &plan.events[from..] {
        match *event {
            Event::Call(op) => {
                mention(op);
                if plan.actions[op as usize].produces().is_some() {
                    overwritten = overwritten.min(plan.returns[op as usize]);
                }
            }
            Event::Return(op) if plan.returns[op as usize] == overwritten => break,
            Event::Return(_) | Event::Crash(_) | Event::Retire(_) => {}
        }
    }
    let other = (0..plan.values.len()).find(|&value| !mentioned[value]);
    let values = (0..plan.values.len()).filter(|&value| mentioned[value] || other == Some(value));
    values.map(|value| value as u32).collect()
}
