//! The part of shrinking that needs the model's types: its states, and the linearizability check.
//!
//! The shrinker sees this part as a trait object, so it is compiled once instead of once per model.

use std::cell::Cell;

use super::ShrinkBudgets;
use crate::history::OpId;
use crate::linearizability::{Budget, Outcome, Problem, Reachable, brute, configurations, decide};
use crate::model::{Call, Specification};

/// Maximum number of states, apart from the initial state, that are tried as the counterexample's
/// starting state.
const MAX_START_STATES: usize = 16;
/// At the point where a counterexample starts, some pending operations may already have taken
/// effect. All their orders are tried, so their number is limited to this.
const MAX_APPLIED_PENDING_OPS: usize = 6;
/// Cost of one brute-force check of a few operations, in search steps.
const BRUTE_FORCE_STEPS: usize = 64;
/// Step limit for testing one removal with a model whose steps are slow: a fixed amount, and an amount
/// per operation. Without the reads that fix the order of the updates, the test is exponential.
const SLOW_TEST_STEPS: (u64, u64) = (500, 150);
/// Fixed part of the step limit for computing which states the object can be in where the history
/// is cut. The limit also grows with the number of operations.
const STATE_SEARCH_BASE_STEPS: u64 = 750_000;
const STATE_SEARCH_STEPS_PER_OP: u64 = 200;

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

    /// Finds one operation that can replace the whole history before position `position`: after it,
    /// every possible state at `position` is still reachable. Returns `Some(None)` if the starting
    /// state alone is enough, and `None` if there is no such operation.
    #[expect(clippy::option_option, reason = "`None` means impossible, `Some(None)` unneeded")]
    fn find_op_replacing_prefix(&self, position: u32, removed: &[bool]) -> Option<Option<OpId>>;

    /// Makes the state at `position` the starting state, if it is known and the history is still a
    /// violation with the flags `removed_by_cut`. Returns the operations that lead to that state.
    fn try_start_at(
        &mut self,
        position: u32,
        removed: &[bool],
        removed_by_cut: &[bool],
    ) -> Option<Vec<OpId>>;

    /// Whether computing the object's possible states has run out of budget. If so, the computation
    /// is not attempted again at other positions in the history.
    fn is_exhausted(&self) -> bool;

    /// Whether a removal was rejected only because its test reached [`SLOW_TEST_STEPS`].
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
        let calls = &kept_calls(self.calls, removed);
        // For very few operations, brute force is faster than any of the checking engines.
        self.budget.spend(BRUTE_FORCE_STEPS);
        let brute_force = (!self.specification.has_slow_steps())
            .then(|| brute::linearizable_from(self.specification, &self.start, calls))
            .flatten();
        brute_force.map_or_else(|| self.is_proved_non_linearizable(calls), |exists| !exists)
    }

    fn find_op_replacing_prefix(&self, position: u32, removed: &[bool]) -> Option<Option<OpId>> {
        let calls = &kept_calls(self.calls, removed);
        let configurations = self.configurations_before(position, calls);
        if configurations.is_empty() {
            return None;
        }
        let leads_to_all = |from: &S::State| {
            configurations.iter().all(|target| self.can_reach_configuration(from, target, calls))
        };
        if leads_to_all(&self.start) {
            return Some(None);
        }
        let mut tried = Vec::new();
        let sets = |call: &&Call<S::Operation>| {
            let Some(state) = self.specification.step(&self.start, &call.operation) else {
                return false;
            };
            if tried.contains(&state) || tried.len() == MAX_START_STATES {
                return false;
            }
            let fits = leads_to_all(&state);
            tried.push(state);
            fits
        };
        calls.iter().rev().filter(|call| call.ret < position).find(sets).map(|call| Some(call.id))
    }

    fn try_start_at(
        &mut self,
        position: u32,
        removed: &[bool],
        removed_by_cut: &[bool],
    ) -> Option<Vec<OpId>> {
        let calls = kept_calls(self.calls, removed);
        let base = self.common_start_configuration(position, &calls)?;
        let old_start = std::mem::replace(&mut self.start, base.state);
        if removed_by_cut == removed || !self.is_violation(removed_by_cut) {
            self.start = old_start;
            return None;
        }
        let mut before = Vec::with_capacity(base.order.len());
        for index in base.order {
            before.push(calls[index as usize].id);
        }
        Some(before)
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

    /// Returns `true` if an engine proves that `calls` is not linearizable.
    fn is_proved_non_linearizable(&self, calls: &[Call<S::Operation>]) -> bool {
        let problem = Problem { specification: self.specification, start: &self.start, calls };
        if !self.specification.has_slow_steps() {
            return matches!(decide(&problem, self.budget), Outcome::Violation { .. });
        }
        let budget = self.budget.capped(SLOW_TEST_STEPS.0 + SLOW_TEST_STEPS.1 * calls.len() as u64);
        let is_violation = matches!(decide(&problem, &budget), Outcome::Violation { .. });
        self.budget.spend(budget.steps_used() as usize);
        self.has_untested_removal
            .update(|earlier| earlier || !is_violation && budget.is_exhausted());
        is_violation
    }

    /// Returns the possible states just before the history position `position`, each with the
    /// pending operations that have taken effect. Returns an empty list if the budget runs out.
    fn configurations_before(
        &self,
        position: u32,
        calls: &[Call<S::Operation>],
    ) -> Vec<Reachable<S::State>> {
        let problem = Problem { specification: self.specification, start: &self.start, calls };
        if self.is_exhausted.get() {
            return Vec::new();
        }
        let found = configurations(&problem, position, &self.configurations_budget);
        self.is_exhausted.set(found.is_err());
        found.unwrap_or_default()
    }

    /// Finds a state from which a counterexample can start at the history position `position`.
    /// Every other state that is possible there must be reachable from it by applying pending
    /// operations.
    pub(super) fn common_start_configuration(
        &self,
        position: u32,
        calls: &[Call<S::Operation>],
    ) -> Option<Reachable<S::State>> {
        let configurations = self.configurations_before(position, calls);
        let leads_to_all = |base: &&Reachable<S::State>| {
            let leads = |target| self.can_reach_configuration(&base.state, target, calls);
            base.effective.is_empty() && configurations.iter().all(leads)
        };
        configurations.iter().find(leads_to_all).cloned()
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
        target.effective.len() <= MAX_APPLIED_PENDING_OPS
            && target.effective.iter().enumerate().any(|(position, &next)| {
                let mut rest = target.clone();
                rest.effective.remove(position);
                let step = self.specification.step(from, &calls[next as usize].operation);
                step.is_some_and(|state| self.can_reach_configuration(&state, &rest, calls))
            })
    }
}
