//! One valid order of the operations on each object, with the state after each, for a report to show.
//! For an object with a violation, the order ends where its history stops being linearizable.

use std::ops::Range;

use rustc_hash::FxHashSet;

use super::history_prefix;
use crate::engines::decide_object;
use crate::engines::options::Options;
use crate::engines::shared_reads::order_in_witness;
use crate::engines::witness::Witness;
use crate::history::operation::{History, NEVER, OpId};
use crate::model::budget::{Budget, Limit};
use crate::model::built_in::Model;
use crate::model::problem::{Outcome, Problem};
use crate::model::{Call, Part, Specification, Visitor};

/// Maximum size of all states that are copied or formatted, in bytes. Later steps have no state.
const MAX_STATE_BYTES: usize = 16 << 20;
/// Step limit of all searches together, beyond what is linear in the history.
const SEARCH_STEPS: u64 = 500_000;

/// A valid order of some consecutive operations on one object.
#[derive(Clone, Debug)]
pub struct ObjectOrder {
    /// The state before the first step, unless it is too costly to compute.
    pub start: Option<String>,
    /// The operations, first to last.
    pub steps: Vec<OrderStep>,
    /// The indeterminate operations that this order does without.
    pub unneeded: Vec<OpId>,
    /// Whether this order is known to need each of its indeterminate operations.
    pub is_minimal: bool,
    /// The operation that cannot be linearized, if the object has one.
    pub failing: Option<OpId>,
}

/// An operation in an [`ObjectOrder`].
#[derive(Clone, Debug)]
pub struct OrderStep {
    /// The operation.
    pub id: OpId,
    /// What it does at this point.
    pub effect: Effect,
}

/// The effect of an [`OrderStep`].
#[derive(Clone, Debug)]
pub enum Effect {
    /// A read, with the latest update that it observed, if any.
    Read(Option<OpId>),
    /// An update, with the state after it.
    Update(String),
    /// It is too costly to compute.
    Unknown,
}

/// Finds an order for each object that has an operation whose ID is in `window`. Objects for which that
/// takes long are left out.
#[derive(Clone, Debug)]
pub struct FindOrders<'a> {
    /// The history.
    pub history: &'a History,
    /// A linearization of the history, if one is known.
    pub witness: Option<&'a Witness>,
    /// The IDs of the operations that the orders should cover.
    pub window: Range<u32>,
    /// The operation of a violation. Its object gets the first share of the limits.
    pub focus: Option<OpId>,
}

impl Visitor for FindOrders<'_> {
    type Output = Vec<ObjectOrder>;

    fn visit<S: Specification>(self, mut parts: Vec<Part<S>>) -> Vec<ObjectOrder> {
        parts.retain(|part| part.calls.iter().any(|call| self.window.contains(&call.id.0)));
        let has_focus = |part: &Part<S>| part.calls.iter().any(|call| Some(call.id) == self.focus);
        let first = parts.iter().position(has_focus).unwrap_or(0);
        parts.rotate_left(first);
        let positions = self.witness.map(|witness| witness.positions(self.history));
        let (mut steps, mut bytes_left) = (SEARCH_STEPS, MAX_STATE_BYTES);
        let order_of = |part: &Part<S>| {
            let (mut order, failing) = match &positions {
                Some(positions) => {
                    let order = order_in_witness(part, positions).into_iter();
                    (order.map(|index| part.calls[index as usize].clone()).collect(), None)
                }
                None => search(part, &mut steps)?,
            };
            // The search of one object does not know which events with equal times are one client's.
            let ids = Witness { order: order.iter().map(|call| call.id).collect() };
            if !ids.keeps_client_order(self.history) || has_focus(part) && failing.is_none() {
                return None;
            }
            let mut replay =
                Replay { specification: &part.specification, bytes_left: bytes_left / 2 };
            while replay.drop_unneeded(&mut order, self.window.end).is_some_and(|count| count > 0) {
            }
            let is_minimal = replay.bytes_left > 0;
            replay.bytes_left += bytes_left / 2;
            let described = self.describe(part, &order, failing, &mut replay);
            bytes_left = replay.bytes_left;
            Some(ObjectOrder { is_minimal, ..described })
        };
        parts.iter().filter_map(order_of).collect()
    }
}

type Order<S> = Vec<Call<<S as Specification>::Operation>>;

/// Returns a verified order of `part`, or of its history before the completion of the operation that
/// is returned too. A search that fails halves the limit `steps`.
fn search<S: Specification>(part: &Part<S>, steps: &mut u64) -> Option<(Order<S>, Option<OpId>)> {
    let Part { specification, calls, .. } = part;
    let budget = Budget::new(Limit::Steps(*steps), Options::default().memory);
    let decide = |calls: &[_]| {
        decide_object(specification, calls, None, (&budget.for_object(calls.len()), u64::MAX))
            .outcome
    };
    let (mut outcome, mut calls, mut failing) = (decide(calls), calls.clone(), None);
    if let Outcome::Violation { stuck, .. } = outcome {
        let stuck = &part.calls[stuck as usize];
        calls = history_prefix(&calls, stuck.ret - 1, specification);
        (outcome, failing) = (decide(&calls), Some(stuck.id));
    }
    let problem = Problem { specification, start: &specification.init(), calls: &calls };
    let Some(order) = outcome.into_order().filter(|order| problem.is_solved_by(order)) else {
        *steps /= 2;
        return None;
    };
    Some((order.into_iter().map(|index| calls[index as usize].clone()).collect(), failing))
}

impl FindOrders<'_> {
    /// Returns the orders for `model`, or `None` if it cannot decode the history.
    pub fn with_model(self, model: &Model) -> Option<Vec<ObjectOrder>> {
        model.decode(self.history, self).ok()
    }

    fn describe<S: Specification>(
        &self,
        Part { specification, calls, .. }: &Part<S>,
        order: &Order<S>,
        failing: Option<OpId>,
        replay: &mut Replay<'_, S>,
    ) -> ObjectOrder {
        let is_shown = |call: &Call<S::Operation>| self.window.contains(&call.id.0);
        let first = order.iter().position(is_shown).unwrap_or(order.len());
        let end = order.iter().rposition(is_shown).map_or(first, |last| last + 1);
        let mut state = order[..first]
            .iter()
            .try_fold(specification.init(), |state, call| replay.step(&state, call)?);
        let start = state.as_ref().map(|state| specification.describe(self.history, state));
        let mut effect_at = |position: usize| {
            let call = &order[position];
            if specification.is_read(&call.operation) {
                let observed = order[..position].iter().rposition(|earlier| {
                    let is_update = !specification.is_read(&earlier.operation);
                    replay.charge(1).is_none()
                        || is_update && specification.observes(&call.operation, &earlier.operation)
                });
                replay.charge(1)?;
                return Some(Effect::Read(observed.map(|position| order[position].id)));
            }
            state = replay.step(&state.take()?, call)?;
            let text = specification.describe(self.history, state.as_ref()?);
            replay.charge(text.len()).map(|()| Effect::Update(text))
        };
        let step = |position: usize| OrderStep {
            id: order[position].id,
            effect: effect_at(position).unwrap_or(Effect::Unknown),
        };
        let steps = (first..end).map(step).collect();
        let placed: FxHashSet<OpId> =
            order.iter().filter(|call| call.ret == NEVER).map(|call| call.id).collect();
        let horizon = failing.map_or(NEVER, |id| self.history.operation(id).ret());
        let optional =
            calls.iter().filter(|call| call.ret == NEVER && call.call < horizon && is_shown(call));
        let unneeded = optional.map(|call| call.id).filter(|id| !placed.contains(id)).collect();
        ObjectOrder {
            start,
            steps,
            unneeded,
            is_minimal: false,
            failing: failing.filter(|_| end == order.len()),
        }
    }
}

/// Applies operations within a limit. Its methods return `None` once that is reached.
struct Replay<'a, S> {
    specification: &'a S,
    bytes_left: usize,
}

impl<S: Specification> Replay<'_, S> {
    fn charge(&mut self, bytes: usize) -> Option<()> {
        self.bytes_left = self.bytes_left.saturating_sub(bytes);
        (self.bytes_left > 0).then_some(())
    }

    /// Returns the result of [`Specification::step`].
    fn step(&mut self, state: &S::State, call: &Call<S::Operation>) -> Option<Option<S::State>> {
        self.charge(self.specification.size(state))?;
        Some(self.specification.step(state, &call.operation))
    }

    /// Removes the indeterminate operations with IDs below `end` without which `order` stays valid, and
    /// returns their number. That can make earlier ones unneeded too.
    fn drop_unneeded(&mut self, order: &mut Order<S>, end: u32) -> Option<usize> {
        let (mut state, mut position, length) = (self.specification.init(), 0, order.len());
        let last = order.iter().rposition(|call| call.ret == NEVER && call.id.0 < end)?;
        for _ in 0..=last {
            let next = self.step(&state, &order[position])??;
            if order[position].ret == NEVER
                && self.is_legal_too(&order[position + 1..], &next, &state)?
            {
                order.remove(position);
            } else {
                (state, position) = (next, position + 1);
            }
        }
        Some(length - order.len())
    }

    /// Returns whether `calls`, which are legal from the state `known`, are also legal from `other`.
    fn is_legal_too(
        &mut self,
        calls: &[Call<S::Operation>],
        known: &S::State,
        other: &S::State,
    ) -> Option<bool> {
        let (mut known, mut other) = (known.clone(), other.clone());
        for call in calls {
            if known == other {
                break;
            }
            let Some(next) = self.step(&other, call)? else { return Some(false) };
            (known, other) = (self.step(&known, call)??, next);
        }
        Some(true)
    }
}
