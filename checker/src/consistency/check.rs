//! Checks a history for a list of guarantees.

use std::cell::OnceCell;

use super::guarantee::Guarantee;
use super::hierarchy::{ConsistencyModel, HierarchyChecker, regular};
use super::objects::ObjectsByKey;
use super::options::Options;
use super::result::{GuaranteeResult, Row, Violation};
use super::write_order::{self, Assumption, GUARANTEES as ORDERING_WRITES};
use super::{convergence, false_concurrency, lost_writes, sessions, thin_air_reads};
use crate::history::operation::{History, OpId};
use crate::model::budget::{Budget, Resource};
use crate::model::objects::kv::found_nothing;

/// Checks `history` against each of `guarantees`, and returns one row for each, in the same order.
pub fn check(history: &History, guarantees: &[Guarantee], options: &Options) -> Vec<Row> {
    Question::new(guarantees, options).answer(history, &Budget::unlimited()).rows
}

/// The name of the result that says whether the claimed guarantees hold together.
pub const ONE_WRITE_ORDER: &str = "one-write-order";

/// What to check in a history.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Question<'a> {
    /// The guarantees that each get a result.
    pub(crate) guarantees: &'a [Guarantee],
    /// Those of them that must also hold together.
    pub(crate) together: &'a [Guarantee],
    pub(crate) options: &'a Options,
    /// Takes the place of the clocks in `options`.
    pub(crate) assumption: Assumption,
}

/// The answer to a [`Question`].
#[derive(Debug, Default)]
pub(crate) struct Answer {
    pub(crate) rows: Vec<Row>,
    /// The result of [`ONE_WRITE_ORDER`], unless it held or a guarantee is violated on its own.
    pub(crate) together: Option<GuaranteeResult>,
    /// The guarantees that the history cannot show to be violated, each with the reason.
    pub(crate) uncheckable: Vec<(Guarantee, String)>,
    /// Whether any key was written whose data type depends on the clocks.
    pub(crate) depends_on_clocks: bool,
}

impl<'a> Question<'a> {
    pub(crate) fn new(guarantees: &'a [Guarantee], options: &'a Options) -> Self {
        Question { guarantees, together: &[], options, assumption: options.clocks.into() }
    }

    /// Checks `history`. A result is unknown if deciding it exceeds `budget`.
    pub(crate) fn answer(self, history: &History, budget: &Budget) -> Answer {
        if self.guarantees.is_empty() {
            return Answer::default();
        }
        let objects = ObjectsByKey::new(history, self.options);
        let assumption = self.assumption;
        let checker =
            GuaranteeChecker { objects: &objects, assumption, hierarchy: OnceCell::new() };
        let own_budget = || budget.for_object(GRACE_WORK_FACTOR * history.len());
        let row = |&guarantee| Row {
            guarantee,
            result: checker.check_guarantee(guarantee, &own_budget()),
        };
        let uncheckable = |&guarantee| Some((guarantee, objects.why_uncheckable(guarantee)?));
        let mut answer = Answer {
            rows: self.guarantees.iter().map(row).collect(),
            together: None,
            depends_on_clocks: objects
                .all
                .iter()
                .any(|object| object.kind.depends_on_clocks() && !object.writes.is_empty()),
            uncheckable: self.guarantees.iter().filter_map(uncheckable).collect(),
        };
        if !answer.violated().any(|guarantee| self.is_combined(guarantee)) {
            answer.together = write_order::check_together(
                &objects,
                self.together,
                assumption.clocks,
                &own_budget(),
            );
        }
        self.confirm_without_empty_deletes(&mut answer, history, budget);
        answer
    }

    fn is_combined(self, guarantee: Guarantee) -> bool {
        self.together.contains(&guarantee) && ORDERING_WRITES.contains(&guarantee)
    }

    /// Makes each violation in `answer` unknown, unless it also exists if the deletes that found
    /// nothing had no effect. Some stores write a tombstone for such a delete, and others do not.
    fn confirm_without_empty_deletes(
        self,
        answer: &mut Answer,
        history: &History,
        budget: &Budget,
    ) {
        // In a total order, such a delete removes nothing either way.
        let may_depend = |guarantee: &Guarantee| {
            !matches!(guarantee, Guarantee::Sequential | Guarantee::Coherence)
        };
        let is_conflict = matches!(answer.together, Some(GuaranteeResult::Violated(_)));
        let together = if is_conflict { self.together } else { &[] };
        let guarantees: Vec<Guarantee> =
            answer.violated().chain(together.iter().copied()).filter(may_depend).collect();
        let mut deletes =
            history.operations().filter(|delete| found_nothing(history, *delete)).peekable();
        if guarantees.is_empty() || deletes.peek().is_none() {
            return;
        }
        let mut without = history.clone();
        deletes.for_each(|delete| without.mark_failed(delete.id()));
        let again = Question { guarantees: &guarantees, together, ..self }.answer(&without, budget);
        let confirm = |result: &mut GuaranteeResult, again: Option<&GuaranteeResult>| {
            let GuaranteeResult::Violated(first) = result else { return };
            let Some(again @ GuaranteeResult::Violated(_)) = again else {
                let why = "it is violated if a `delete` that returned false still writes a tombstone; \
                           if so, leave out its result, and otherwise record it as `fail`";
                *result = GuaranteeResult::Unknown { why: why.to_owned() };
                return;
            };
            if first.proof.iter().any(|id| found_nothing(history, history.operation(*id))) {
                *result = again.clone();
            }
        };
        for row in answer.rows.iter_mut().filter(|row| may_depend(&row.guarantee)) {
            let again = again.rows.iter().find(|again| again.guarantee == row.guarantee);
            confirm(&mut row.result, again.map(|again| &again.result));
        }
        if let Some(together) = &mut answer.together {
            confirm(together, again.together.as_ref());
        }
    }
}

impl Answer {
    fn violated(&self) -> impl Iterator<Item = Guarantee> {
        let rows =
            self.rows.iter().filter(|row| matches!(row.result, GuaranteeResult::Violated(_)));
        rows.map(|row| row.guarantee)
    }
}

/// Searches for an order of the operations that proves sequential consistency.
pub(crate) fn sequential_order(
    history: &History,
    options: &Options,
    budget: &Budget,
) -> Option<Vec<OpId>> {
    let objects = ObjectsByKey::new(history, options);
    HierarchyChecker::new(&objects, &objects.all).sequential_order(budget)
}

/// After the deadline, the check of each guarantee may still do work equal to this factor times the
/// size of the history. That is enough to compute vector clocks for one batch of sessions.
pub(super) const GRACE_WORK_FACTOR: usize = 4;

/// A history, with state that the checks of several guarantees share.
struct GuaranteeChecker<'a, 'h> {
    objects: &'a ObjectsByKey<'h>,
    assumption: Assumption,
    hierarchy: OnceCell<HierarchyChecker<'a, 'h>>,
}

impl GuaranteeChecker<'_, '_> {
    fn check_guarantee(&self, guarantee: Guarantee, budget: &Budget) -> GuaranteeResult {
        let &GuaranteeChecker { objects, assumption, .. } = self;
        let check_model = |model| {
            self.hierarchy
                .get_or_init(|| HierarchyChecker::new(objects, &objects.all))
                .check(model, budget)
        };
        match guarantee {
            Guarantee::Sequential => check_model(ConsistencyModel::Sequential),
            Guarantee::CausalMemory => check_model(ConsistencyModel::CausalMemory),
            Guarantee::CausalConvergence => check_model(ConsistencyModel::CausalConvergence),
            Guarantee::Causal => check_model(ConsistencyModel::Causal),
            Guarantee::Pram => check_model(ConsistencyModel::Pram),
            Guarantee::Coherence => check_model(ConsistencyModel::Coherence),
            Guarantee::Regular => regular::check(objects, regular::RegisterSemantics::Regular),
            Guarantee::Safe => regular::check(objects, regular::RegisterSemantics::Safe),
            Guarantee::Convergence => convergence::check(objects),
            Guarantee::NoLostWrites | Guarantee::NoResurrection => {
                lost_writes::check(objects, guarantee, assumption, budget)
            }
            Guarantee::NoValuesFromNowhere => thin_air_reads::check(objects, budget),
            Guarantee::ReadYourWrites
            | Guarantee::MonotonicReads
            | Guarantee::MonotonicWrites
            | Guarantee::WritesFollowReads => {
                sessions::check(objects, guarantee, assumption, budget)
            }
            Guarantee::NoFalseConcurrency => false_concurrency::check(objects, budget),
        }
    }
}

/// Accumulates the result for one guarantee over the keys that have no violation. The result is
/// unknown if any key could not be checked.
#[derive(Debug, Default)]
pub(super) struct ResultAccumulator {
    pub(super) tested: u64,
    unknown: Option<String>,
}

impl ResultAccumulator {
    pub(super) fn finish(self) -> GuaranteeResult {
        match self.unknown {
            Some(why) => GuaranteeResult::Unknown { why },
            None => GuaranteeResult::Held { tested: self.tested },
        }
    }

    /// Returns the violation in `result`, if any. If the check hit a resource limit instead, marks
    /// the guarantee as unknown.
    pub(super) fn violation_or_unknown(
        &mut self,
        result: Result<Option<Violation>, Resource>,
    ) -> Option<Violation> {
        result.map_err(|limit| self.mark_unknown(|| limit.undecided())).ok().flatten()
    }

    pub(super) fn mark_unknown(&mut self, why: impl FnOnce() -> String) {
        self.unknown.get_or_insert_with(why);
    }
}
