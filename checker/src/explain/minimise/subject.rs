//! The part of shrinking that needs the model's types: its states, and the linearizability check.
//!
//! The shrinker sees this part as a trait object, so it is compiled once instead of once per model.

use std::cell::Cell;

use super::ShrinkBudgets;
use crate::engines::general::configurations;
use crate::engines::general::search::cuts::{Cuts, Reachable};
use crate::engines::{brute, decide};
use crate::history::operation::OpId;
use crate::model::budget::Budget;
use crate::model::problem::{Outcome, Problem};
use crate::model::{Call, Specification};

/// Maximum number of states, apart from the initial state, that are tried as the counterexample's
/// starting state.
const MAX_START_STATES: usize = 16;
/// Cost of one brute-force check of a few operations, in search steps.
const BRUTE_FORCE_STEPS: usize = 64;
/// Step limit for testing one removal with the general search: a fixed amount, and an amount per
/// operation. Without the reads that fix the order of the updates, the test is exponential.
const TEST_STEPS: (u64, u64) = (50_000, 500);
/// The same limit for a model whose steps are slow.
const SLOW_TEST_STEPS: (u64, u64) = (500, 150);
/// Fixed part of the step limit for computing which states the object can be in where the history
/// is cut. The limit also grows with the number of operations.
const STATE_SEARCH_BASE_STEPS: u64 = 750_000;
const STATE_SEARCH_STEPS_PER_OP: u64 = 200;

/// A beginning of the history that at most one operation can replace: after that operation, every
/// state that is possible at its end is still reachable.
#[derive(Clone, Copy, Debug)]
pub(super) struct ReplaceablePrefix {
    /// The history position at which the beginning ends.
    pub(super) position: u32,
    /// The operation, or `None` if the starting state alone is enough.
    pub(super) setter: Option<OpId>,
}

/// A point of the history at which the state is known.
#[derive(Debug)]
pub(super) struct StartingPoint {
    pub(super) position: u32,
    /// Operations that lead to that state, in order.
    pub(super) before: Vec<OpId>,
}

/// A history that is being shrunk, with the state from which it starts. Operations are named by their
/// index, and `removed` has one flag per operation.
pub(super) trait Subject {
    /// Returns `true` if the operation is possible in the starting state.
    fn is_possible_at_start(&self, index: usize) -> bool;

    /// See [`Specification::inseparable`].
    fn are_inseparable(&self, one: usize, other: usize) -> bool;

    /// Returns the operations whose effects `observer` may have observed (ignoring overwrites), and
    /// those that are inseparable from it.
    fn possible_sources(&self, observer: usize) -> Vec<u32>;

    /// Returns `true` if the operations that are not `removed` are proved not to be linearizable.
    fn is_violation(&self, removed: &[bool]) -> bool;

    /// Returns those of the descending history positions `positions` before which one operation can
    /// replace the whole history.
    fn replaceable_prefixes(
        &self,
        positions: &[u32],
        removed: &[bool],
    ) -> Box<dyn Iterator<Item = ReplaceablePrefix> + '_>;

    /// Finds the first of the descending history positions `positions` at which the state is known and
    /// the rest of the history is still a violation. Makes that state the starting state.
    fn start_at_latest(&mut self, positions: &[u32], removed: &[bool]) -> Option<StartingPoint>;

    /// Whether computing the object's possible states has run out of budget. If so, the computation
    /// is not attempted again at other positions in the history.
    fn is_exhausted(&self) -> bool;

    /// Whether a removal was rejected only because its test reached [`TEST_STEPS`].
    fn has_untested_removal(&self) -> bool;
}

/// The [`Subject`] for a history of the model `S`.
pub(super) struct TypedSubject<'a, S: Specification> {
    specification: &'a S,
    calls: &'a [Call<S::Operation>],
    start: S::State,
    budget: &'a Budget,
    configurations_budget: Budget,
    is_exhausted: Cell<bool>,
    has_untested_removal: Cell<bool>,
}

/// Returns the `calls` that are not `removed`.
pub(super) fn kept_calls<O: Clone>(calls: &[Call<O>], removed: &[bool]) -> Vec<Call<O>> {
    let kept = calls.iter().zip(removed).filter(|&(_, &removed)| !removed);
    kept.map(|(call, _)| call.clone()).collect()
}

impl<S: Specification> Subject for TypedSubject<'_, S> {
    fn is_possible_at_start(&self, index: usize) -> bool {
        self.specification.step(&self.start, &self.calls[index].operation).is_some()
    }

    fn are_inseparable(&self, one: usize, other: usize) -> bool {
        self.specification.inseparable(&self.calls[one].operation, &self.calls[other].operation)
    }

    fn possible_sources(&self, observer: usize) -> Vec<u32> {
        let Call { operation, ret, .. } = &self.calls[observer];
        let mut sources = Vec::new();
        for (index, other) in self.calls.iter().enumerate() {
            if index != observer
                && (other.call < *ret && self.specification.observes(operation, &other.operation)
                    || self.specification.inseparable(operation, &other.operation))
            {
                sources.push(index as u32);
            }
        }
        sources
    }

    fn is_violation(&self, removed: &[bool]) -> bool {
        self.is_violation_from(&self.start, &kept_calls(self.calls, removed))
    }

    fn replaceable_prefixes(
        &self,
        positions: &[u32],
        removed: &[bool],
    ) -> Box<dyn Iterator<Item = ReplaceablePrefix> + '_> {
        let calls = kept_calls(self.calls, removed);
        let cuts = self.cuts(positions, &calls).configurations.into_iter();
        Box::new(cuts.filter_map(move |(position, configurations)| {
            self.replace_prefix(position, &configurations, &calls)
        }))
    }

    fn start_at_latest(&mut self, positions: &[u32], removed: &[bool]) -> Option<StartingPoint> {
        let calls = kept_calls(self.calls, removed);
        let cuts = self.cuts(positions, &calls);
        for &(position, ref configurations) in &cuts.configurations {
            if self.budget.is_exhausted() {
                break;
            }
            let Some(base) = self.common_start(configurations, &calls) else { continue };
            let rest = Vec::from_iter(calls.iter().filter(|call| call.ret >= position).cloned());
            if rest.len() < calls.len() && self.is_violation_from(&base.state, &rest) {
                self.start = base.state.clone();
                let order = cuts.order_to(base).into_iter();
                let before = order.map(|index| calls[index as usize].id).collect();
                return Some(StartingPoint { position, before });
            }
        }
        None
    }

    fn is_exhausted(&self) -> bool {
        self.is_exhausted.get()
    }

    fn has_untested_removal(&self) -> bool {
        self.has_untested_removal.get()
    }
}

impl<'a, S: Specification> TypedSubject<'a, S> {
    pub(super) fn new(
        specification: &'a S,
        calls: &'a [Call<S::Operation>],
        budgets: &'a ShrinkBudgets,
    ) -> Self {
        TypedSubject {
            specification,
            calls,
            start: specification.init(),
            budget: &budgets.shrinking,
            configurations_budget: budgets
                .configurations
                .capped(STATE_SEARCH_BASE_STEPS + STATE_SEARCH_STEPS_PER_OP * calls.len() as u64),
            is_exhausted: Cell::new(false),
            has_untested_removal: Cell::new(false),
        }
    }

    /// Returns `true` if `calls` is proved not to be linearizable from the state `start`.
    fn is_violation_from(&self, start: &S::State, calls: &[Call<S::Operation>]) -> bool {
        let (specification, is_slow) = (self.specification, self.specification.has_slow_steps());
        // For very few operations, brute force is faster than any of the checking engines.
        self.budget.spend(BRUTE_FORCE_STEPS);
        if !is_slow && let Some(exists) = brute::linearizable_from(specification, start, calls) {
            return !exists;
        }
        let problem = Problem { specification, start, calls };
        if !S::ALGORITHMS.engines.is_empty() {
            return matches!(decide(&problem, self.budget), Outcome::Violation { .. });
        }
        let (base, each) = if is_slow { SLOW_TEST_STEPS } else { TEST_STEPS };
        let budget = self.budget.capped(base + each * calls.len() as u64);
        let outcome = decide(&problem, &budget);
        self.budget.spend(budget.steps_used() as usize);
        let is_untested = matches!(outcome, Outcome::Exhausted { .. });
        self.has_untested_removal.update(|earlier| earlier || is_untested);
        matches!(outcome, Outcome::Violation { .. })
    }

    /// Returns the possible states just before the descending history positions `positions`, each with
    /// the pending operations that have taken effect. Returns none if the budget runs out.
    pub(super) fn cuts(&self, positions: &[u32], calls: &[Call<S::Operation>]) -> Cuts<S::State> {
        let problem = Problem { specification: self.specification, start: &self.start, calls };
        if self.is_exhausted.get() {
            return Cuts::default();
        }
        let found = configurations(&problem, positions, &self.configurations_budget);
        self.is_exhausted.set(found.is_err());
        found.unwrap_or_default()
    }

    /// Finds a way to reach all `configurations` at `position` with at most one earlier operation.
    fn replace_prefix(
        &self,
        position: u32,
        configurations: &[Reachable<S::State>],
        calls: &[Call<S::Operation>],
    ) -> Option<ReplaceablePrefix> {
        if self.leads_to_all(&self.start, configurations, calls) {
            return Some(ReplaceablePrefix { position, setter: None });
        }
        let mut tried = Vec::new();
        for call in calls.iter().rev().filter(|call| call.ret < position) {
            let after = self.specification.step(&self.start, &call.operation);
            let Some(state) = after.filter(|state| !tried.contains(state)) else { continue };
            if self.leads_to_all(&state, configurations, calls) {
                return Some(ReplaceablePrefix { position, setter: Some(call.id) });
            }
            tried.push(state);
            if tried.len() == MAX_START_STATES {
                break;
            }
        }
        None
    }

    /// Finds the one of `configurations` from which a counterexample can start. Every other one must be
    /// reachable from it by applying pending operations.
    pub(super) fn common_start<'c>(
        &self,
        configurations: &'c [Reachable<S::State>],
        calls: &[Call<S::Operation>],
    ) -> Option<&'c Reachable<S::State>> {
        let base = configurations.iter().find(|base| base.effective.is_empty())?;
        self.leads_to_all(&base.state, configurations, calls).then_some(base)
    }

    /// Returns `true` if pending operations lead from the state `from` to each of `configurations`.
    fn leads_to_all(
        &self,
        from: &S::State,
        configurations: &[Reachable<S::State>],
        calls: &[Call<S::Operation>],
    ) -> bool {
        // A configuration without pending operations is compared without asking the model.
        configurations.iter().all(|target| !target.effective.is_empty() || target.state == *from)
            && configurations.iter().all(|target| self.can_reach_configuration(from, target, calls))
    }

    /// Returns `true` if applying the operations in `target.effective` to the state `from`, in some
    /// order, gives `target.state`.
    fn can_reach_configuration(
        &self,
        from: &S::State,
        target: &Reachable<S::State>,
        calls: &[Call<S::Operation>],
    ) -> bool {
        if target.effective.is_empty() {
            return *from == target.state;
        }
        target.effective.iter().enumerate().any(|(position, &next)| {
            let mut rest = target.clone();
            rest.effective.remove(position);
            let step = self.specification.step(from, &calls[next as usize].operation);
            step.is_some_and(|state| self.can_reach_configuration(&state, &rest, calls))
        })
    }
}
