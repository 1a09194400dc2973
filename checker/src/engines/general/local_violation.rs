//! Proves a violation from the operations since a recent overwrite, without searching the history
//! before it.
//!
//! To prove a violation, the normal search must try every order of all earlier operations, and one
//! hard stretch anywhere makes that infeasible. But the state after an overwrite, such as a put,
//! does not depend on anything earlier. So the search may begin in a wildcard state, in which every
//! operation is legal and which only the chosen overwrite (the *anchor*) ends. Operations that
//! completed before the anchor was invoked can only take effect in the wildcard state, and are left
//! out. If even this relaxed problem has no legal order, the whole history has none.
//!
//! A model without such overwrites may provide its own wildcard state, from which the search can
//! begin anywhere.

use super::metadata::OperationMetadata;
use super::search;
use super::transition_cache::{InternedModel, InternedStates, START_STATE};
use crate::history::operation::NEVER;
use crate::model::budget::Budget;
use crate::model::problem::{Outcome, Problem};
use crate::model::{Call, Specification};

/// A search for a violation can start at an operation that overwrites the whole state. These are
/// the starts to try: the 1st, 2nd, 4th, ... most recent overwrite before the suspect operation. A
/// more recent start is cheaper, but proves fewer violations.
const RECENT_OVERWRITES_TO_TRY: [usize; 5] = [1, 2, 4, 8, 16];

/// Numbers of operations before the suspect one at which a search from any state starts.
const RECENT_OPERATIONS_TO_TRY: [usize; 5] = [0, 16, 64, 256, 1024];

/// Special operation ID for the overwrite at which the search starts. Identical operations normally
/// share an ID, but this one must be distinguishable.
const STARTING_OVERWRITE_ID: u32 = u32::MAX - 1;

/// Tries to prove that the history up to the completion of `stuck` is not linearizable, using only
/// the operations since a recent overwrite of the whole state. `false` is inconclusive.
pub(super) fn proves_violation(
    metadata: &OperationMetadata,
    model: &mut dyn InternedModel,
    stuck: u32,
    budget: &Budget,
) -> bool {
    let earlier = (0..stuck).rev().filter(|&op| metadata.ret(op) < metadata.call(stuck));
    let mut count = 0;
    for anchor in earlier {
        let class = metadata.class(anchor);
        if !model.overwrites(class) || model.step(START_STATE, class).is_none() {
            continue;
        }
        count += 1;
        if RECENT_OVERWRITES_TO_TRY.contains(&count) {
            let suffix =
                metadata.restricted_to_period(anchor, STARTING_OVERWRITE_ID, metadata.ret(stuck));
            match search::decide(
                &suffix,
                &mut ModelFromAnyState { model, anchor: class },
                None,
                budget,
            ) {
                Outcome::Violation { .. } => return true,
                Outcome::Linearizable(_) if RECENT_OVERWRITES_TO_TRY.last() != Some(&count) => {}
                Outcome::Linearizable(_) | Outcome::Exhausted { .. } => return false,
            }
        }
    }
    false
}

/// Like [`proves_violation`], but starts from the model's [`Specification::any_state`].
pub(super) fn proves_violation_from_any_state<S: Specification>(
    problem: &Problem<'_, S>,
    stuck: u32,
    budget: &Budget,
) -> bool {
    let Some(start) = &problem.specification.any_state() else { return false };
    let end = problem.calls[stuck as usize].ret;
    let invoked = &problem.calls[..problem.calls.partition_point(|call| call.call < end)];
    RECENT_OPERATIONS_TO_TRY.into_iter().any(|count| {
        let begin = invoked[(stuck as usize).saturating_sub(count)].call;
        // An operation that overlaps either end of the period may take effect outside it.
        let relax = |call: &Call<S::Operation>| {
            let is_inside = begin <= call.call && call.ret <= end;
            Call { ret: if is_inside { call.ret } else { NEVER }, ..call.clone() }
        };
        let calls = &Vec::from_iter(invoked.iter().filter(|call| call.ret > begin).map(relax));
        let problem = Problem { specification: problem.specification, start, calls };
        let (metadata, operations) = OperationMetadata::of(&problem, true);
        let states = &mut InternedStates::new(&problem, &operations);
        matches!(search::decide(&metadata, states, None, budget), Outcome::Violation { .. })
    })
}

/// Wraps a model so that it starts in a wildcard state, which accepts every operation until one
/// chosen overwrite is applied. The wildcard state has ID 0, and the wrapped model's state IDs are
/// shifted up by one.
#[derive(Debug)]
struct ModelFromAnyState<'a> {
    model: &'a mut dyn InternedModel,
    /// The ID, in `model`, of the overwrite that ends the wildcard state.
    anchor: u32,
}

impl InternedModel for ModelFromAnyState<'_> {
    fn reset(&mut self) {
        self.model.reset();
    }

    fn step(&mut self, state: u32, class: u32) -> Option<u32> {
        let next = match (state, class) {
            (_, STARTING_OVERWRITE_ID) => self.model.step(START_STATE, self.anchor),
            (START_STATE, _) => return Some(START_STATE),
            _ => self.model.step(state - 1, class),
        };
        next.map(|next| next + 1)
    }

    fn is_dead_end(&self, state: u32, class: u32) -> bool {
        state != START_STATE
            && class != STARTING_OVERWRITE_ID
            && self.model.is_dead_end(state - 1, class)
    }

    fn unobservable_amount(&self, state: u32) -> usize {
        state.checked_sub(1).map_or(0, |state| self.model.unobservable_amount(state))
    }

    fn size(&self, state: u32) -> usize {
        state.checked_sub(1).map_or(0, |state| self.model.size(state))
    }
}
