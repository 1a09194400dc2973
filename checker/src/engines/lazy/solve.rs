//! Runs the register search, and finds the first completion at which the history stops being
//! linearizable.
//!
//! If a valid order exists, the search usually finds it quickly. To prove that none exists, it
//! would have to try everything from the start of the history, although most violations are local.
//! So a slow search is paused, and a *relaxed* search starts shortly before the furthest completion
//! reached. The relaxed search starts with every register value that could matter, and lets every
//! pending operation either return or take effect. If even that finds no order, the history is not
//! linearizable.
//!
//! Even a short stretch of the history has exponentially many ways to use the indeterminate
//! operations invoked before it. So the relaxed search first lets those take effect any number of
//! times, which needs no counters. Only a violation that depends on their number needs exact
//! counting.
//!
//! A search that merely stalls is paused for short relaxed searches, whose cost does not depend on
//! the length of the history. One that has used up its turn also gives a turn to searches that save
//! the indeterminate operations ([`Rationing`]). They often find an order that the first search
//! would reach only much later.
//!
//! All these searches only give bounds on the first non-linearizable completion. It is no earlier
//! than the furthest completion reached, and no later than the furthest completion at which a
//! branch failed. To narrow this range, the prefix up to its end is searched from a configuration
//! that the first search reached shortly before. An order from there is an order of the whole
//! prefix. If there is none, a binary search over the length of the prefix does the rest.

use std::iter::successors;

use super::full_order::full_order;
use super::pending_operations::PendingOperations;
use super::preprocess::{Event, PreparedHistory};
use super::search::{IndeterminateUse, RegisterSearch, SearchStart, SearchStatus};
use super::word_and_mask;
use crate::common::bisect::{Probe, first_failure};
use crate::engines::rationing::Rationing;
use crate::history::operation::NEVER;
use crate::history::value::intern::ValueId;
use crate::model::budget::{Budget, Resource};
use crate::model::problem::Outcome;

/// Settings for when to pause the search of the whole history, and look for a violation in the most
/// recent events instead.
#[derive(Clone, Copy, Debug)]
pub(super) struct PauseSettings {
    /// Search steps allowed per event before the search of the whole history is first paused.
    pub(super) steps: u64,
    /// When the search of the whole history is paused, the events just before its furthest point
    /// are searched on their own. This is the number of events in the first such search.
    pub(super) reach: usize,
    /// Number of steps without progress after which the search has stalled. It doubles with each
    /// stall that turns out not to be a violation.
    pub(super) patience: u64,
}

impl Default for PauseSettings {
    fn default() -> Self {
        PauseSettings { steps: 4, reach: 32, patience: 2_000 }
    }
}

/// A search with [`Rationing`] either succeeds quickly or is stuck for long, depending on its
/// patience. So each pause tries three of these values afresh.
const RATIONING_PATIENCES: [usize; 8] = [16, 24, 8, 32, 12, 20, 48, 28];

/// The result of searching for a linearization of a prefix of the history.
enum PrefixResult {
    /// A linearization of the prefix, as operation indices.
    Order(Vec<u32>),
    /// The prefix is not linearizable. The first completion that makes it so has a history position
    /// in `lower..=upper`.
    None { lower: u32, upper: u32 },
}

/// The limit that stopped the search, and the history position of the latest completion that it
/// reached.
#[derive(Debug)]
pub(super) struct LimitReached {
    pub(super) resource: Resource,
    pub(super) reached: u32,
}

/// Checks a register's history for linearizability. For a violation, finds the first completion at
/// which the history stops being linearizable. If the budget runs out while narrowing that down,
/// reports a later completion.
pub(super) fn solve(
    plan: &PreparedHistory,
    tuning: PauseSettings,
    budget: &Budget,
) -> Result<Outcome<ValueId>, LimitReached> {
    let (lower, upper) = match search_prefix(plan, NEVER, tuning, budget)? {
        PrefixResult::Order(order) => return Ok(Outcome::Linearizable(order)),
        PrefixResult::None { lower, upper } => (lower, upper),
    };
    // The first non-linearizable completion is usually at the upper bound.
    let upper = first_failure(lower.into()..=upper.into(), Some(upper.into()), &mut |position| {
        match search_prefix(plan, position as u32 + 1, tuning, budget) {
            Ok(PrefixResult::Order(_)) => Probe::Passes,
            Ok(PrefixResult::None { lower, upper }) => {
                Probe::FailsLateIn(lower.into()..=upper.into())
            }
            Err(LimitReached { .. }) => Probe::Stop,
        }
    }) as u32;
    let stuck =
        plan.operation_completing_at(upper).expect("an operation completes at the upper bound");
    Ok(Outcome::Violation { stuck, states: Vec::new() })
}

/// Searches for a linearization of the events before the history position `horizon`.
fn search_prefix(
    plan: &PreparedHistory,
    horizon: u32,
    tuning: PauseSettings,
    budget: &Budget,
) -> Result<PrefixResult, LimitReached> {
    let exhausted_at_start = |resource| LimitReached { resource, reached: 0 };
    let mut search = RegisterSearch::new(plan, horizon, SearchStart::at_history_start, budget)
        .map_err(exhausted_at_start)?;
    let mut effort = tuning.steps * plan.events.len() as u64;
    // A search in which indeterminate operations may repeat cannot prove a violation if it starts
    // at or after this event index, because an order was already found from here. The index is 0 if
    // there are no indeterminate operations, which skips all such searches.
    let mut passes_from = if plan.kinds.is_empty() { 0 } else { usize::MAX };
    let mut furthest = (0, 0);
    // The heuristic counts its own steps, so that the exact searches get the whole limit.
    let heuristics = budget.for_object(plan.actions.len());
    let mut patiences = RATIONING_PATIENCES.into_iter().cycle();
    let nearby_budget = budget.for_object(plan.actions.len());
    let mut nearby = NearbySearches { tuning, budget: &nearby_budget };
    let mut turn_end = effort;
    loop {
        let progress = search.run_until(turn_end, nearby.tuning.patience);
        furthest = furthest.max(search.furthest_completion());
        match progress.map_err(|resource| LimitReached { resource, reached: furthest.1 })? {
            SearchStatus::Found => {
                return Ok(PrefixResult::Order(full_order(plan, search.chosen_updates())));
            }
            SearchStatus::Refuted => {
                let (lower, upper) = (furthest.1, search.violation_upper_bound());
                return Ok(PrefixResult::None { lower, upper });
            }
            SearchStatus::Paused => {}
        }
        if search.work() <= turn_end {
            if let Some(upper) = nearby.refute(&search) {
                return Ok(nearby.narrow(&search, furthest.1, upper));
            }
            nearby.tuning.patience *= 2;
            continue;
        }
        for patience in patiences.by_ref().take(if plan.kinds.is_empty() { 0 } else { 3 }) {
            let start = SearchStart::at_history_start;
            let Ok(mut rationed) = RegisterSearch::new(plan, horizon, start, &heuristics) else {
                break;
            };
            rationed.rationing = Some(Rationing::new(plan.events.len(), patience));
            if rationed.run(2 * effort) == Ok(SearchStatus::Found) {
                return Ok(PrefixResult::Order(full_order(plan, rationed.chosen_updates())));
            }
            furthest = furthest.max(rationed.furthest_completion());
        }
        let (at, lower) = furthest;
        let exhausted = |resource| LimitReached { resource, reached: lower };
        let search_from = |from, indeterminate| {
            search_relaxed_from(&search, from, horizon, indeterminate, effort, budget)
                .map_err(exhausted)
        };
        let reaches = successors(Some(tuning.reach), |reach| reach.checked_mul(4));
        let starts = reaches.map_while(|reach| at.checked_sub(reach));
        for from in starts.clone() {
            if from < passes_from {
                match search_from(from, IndeterminateUse::Repeatedly)? {
                    (SearchStatus::Refuted, upper) => {
                        return Ok(nearby.narrow(&search, lower, upper));
                    }
                    (SearchStatus::Found, _) => passes_from = from,
                    // This search ran out of steps, and one that starts earlier would need even
                    // more.
                    (SearchStatus::Paused, _) => break,
                }
            }
        }
        for from in starts {
            if let (SearchStatus::Refuted, upper) = search_from(from, IndeterminateUse::Once)? {
                return Ok(nearby.narrow(&search, lower, upper));
            }
        }
        effort *= 2;
        turn_end = search.work() + effort;
    }
}

/// Short searches around the furthest completion that a paused search has reached.
struct NearbySearches<'a> {
    tuning: PauseSettings,
    budget: &'a Budget,
}

impl NearbySearches<'_> {
    /// Tries to prove that `stalled` can get no further. Returns a history position by which the
    /// history has a violation.
    fn refute(&self, stalled: &RegisterSearch<'_>) -> Option<u32> {
        let PauseSettings { reach, patience, .. } = self.tuning;
        let (at, _) = stalled.furthest_completion();
        let horizon = stalled.horizon.min(stalled.violation_upper_bound() + 1);
        for reach in [reach, 4 * reach] {
            let (from, usage) = (at.checked_sub(reach)?, IndeterminateUse::Repeatedly);
            match search_relaxed_from(stalled, from, horizon, usage, patience, self.budget).ok()? {
                (SearchStatus::Refuted, upper) => return Some(upper),
                (SearchStatus::Found, _) => {}
                (SearchStatus::Paused, _) => return None,
            }
        }
        None
    }

    /// Narrows the range `lower..=upper` of the first non-linearizable completion, by continuing
    /// from a configuration of `paused`, a search from the start of the history.
    fn narrow(&self, paused: &RegisterSearch<'_>, mut lower: u32, mut upper: u32) -> PrefixResult {
        let PauseSettings { steps, reach, patience } = self.tuning;
        let from = paused.furthest_completion().0.saturating_sub(2 * reach);
        let effort = steps * paused.plan.events.len() as u64;
        while lower < upper
            && let Some(start) = paused.start_before(from)
            && let Ok(mut search) = RegisterSearch::new(paused.plan, upper, |_| start, self.budget)
        {
            if search.run_until(effort, 4 * patience) == Ok(SearchStatus::Found) {
                return PrefixResult::None { lower: upper, upper };
            }
            lower = lower.max(search.furthest_completion().1);
            let Some(earlier) = self.refute(&search) else { break };
            upper = earlier;
        }
        PrefixResult::None { lower, upper }
    }
}

/// Searches only the part of the history from the event `from` to the position `horizon`, assuming
/// nothing about earlier events, for about `effort` steps. Returns the search's status and a
/// history position. If the status is [`SearchStatus::Refuted`], the whole history has a violation
/// at or before that position. `nearby` is any search of this history, best one close to `from`.
pub(super) fn search_relaxed_from(
    nearby: &RegisterSearch<'_>,
    from: usize,
    horizon: u32,
    indeterminate: IndeterminateUse,
    effort: u64,
    budget: &Budget,
) -> Result<(SearchStatus, u32), Resource> {
    let start = |plan: &_| relaxed_start(plan, nearby.window.moved_to(from, plan), indeterminate);
    let mut search = RegisterSearch::new(nearby.plan, horizon, start, budget)?;
    Ok((search.run(effort)?, search.violation_upper_bound()))
}

/// Returns a starting point for a search that begins at `window`. It assumes nothing about earlier
/// events, so it allows every continuation that a search of the whole history would.
fn relaxed_start(
    plan: &PreparedHistory,
    window: PendingOperations,
    indeterminate: IndeterminateUse,
) -> SearchStart {
    let mut configuration = vec![0; plan.widths.total_words()];
    for op in window.operations() {
        let (word, bit) = word_and_mask(plan.places[op as usize]);
        configuration[word] |= bit;
    }
    let values = distinguishable_start_values(plan, &window);
    SearchStart { window, values, configuration, indeterminate }
}

/// Returns the initial register values to try for a search that starts at `window`. These are the
/// values used by operations that could observe the initial value, plus one value that stands for
/// all others. Operations invoked after a later update has completed cannot observe it, and are
/// ignored.
fn distinguishable_start_values(plan: &PreparedHistory, window: &PendingOperations) -> Vec<u32> {
    let mut mentioned = vec![false; plan.values.len()];
    let mut mention = |op: u32| {
        let action = plan.actions[op as usize];
        for value in action.mentioned_values().into_iter().flatten() {
            mentioned[value as usize] = true;
        }
    };
    let first_member = |kind: u32| plan.kinds[kind as usize].members[0];
    window.operations().for_each(&mut mention);
    window.active_groups().iter().for_each(|&kind| mention(first_member(kind)));
    let mut overwritten = NEVER;
    for event in &plan.events[window.event_index()..] {
        match *event {
            Event::Call(op) => {
                mention(op);
                if plan.actions[op as usize].written_value().is_some() {
                    overwritten = overwritten.min(plan.returns[op as usize]);
                }
            }
            Event::Return(op) if plan.returns[op as usize] == overwritten => break,
            Event::InvokeIndeterminate(kind) => mention(first_member(kind)),
            Event::Return(_) | Event::RetireGroup(_) => {}
        }
    }
    let other = (0..plan.values.len()).find(|&value| !mentioned[value]);
    let values = (0..plan.values.len()).filter(|&value| mentioned[value] || other == Some(value));
    values.map(|value| value as u32).collect()
}
