//! Linearizability check for compare-and-set registers in which each value is written once.

use std::borrow::Cow;

use petgraph::unionfind::UnionFind;

use super::clusters::{PartialLinearization, ValueSummaries};
use super::first_violation::{self, PrefixCheck};
use super::operation_source::{ColumnarOperations, OperationSource};
use super::sweep::IntervalTimeline;
use super::value_index::ValueIndexMap;
use super::{Contradiction, UniqueValuesError};
use crate::history::operation::NEVER;
use crate::history::value::intern::ValueId;
use crate::model::Call;
use crate::model::budget::{Budget, BudgetMeter};
use crate::model::objects::cas_register::{CasRegister, RegisterOperation};
use crate::model::problem::{Outcome, Problem};
use RegisterOperation::{Cas, CasMismatch, Read, ReadUnknown, Write};

type DecodedOperations<'a> = Cow<'a, [Call<RegisterOperation>]>;

/// Checks a register's history for linearizability. Returns `None` (unsupported) if a value has
/// several writers, or if a compare-and-set reports a mismatch.
pub(crate) fn decide(
    problem: &Problem<'_, CasRegister>,
    budget: &Budget,
) -> Option<Outcome<ValueId>> {
    decide_calls(problem.calls, *problem.start, budget)
}

/// Like [`decide`], for a list of calls and a starting value.
pub(super) fn decide_calls(
    calls: &[Call<RegisterOperation>],
    start: ValueId,
    budget: &Budget,
) -> Option<Outcome<ValueId>> {
    first_violation::check_history(RegisterHistory::new(Cow::Borrowed(calls), start, budget))
}

/// Returns a linearization of a register's operations as indices, reading the operations directly
/// from a history's columnar storage.
pub(crate) fn linearize_from_columns(
    columns: ColumnarOperations<'_>,
    start: ValueId,
    budget: &Budget,
) -> Option<Vec<u32>> {
    RegisterHistory::new(columns, start, budget).and_then(|register| register.order()).ok()
}

/// A register's operations, with a table index assigned to each value.
pub(super) struct RegisterHistory<'a, R> {
    rows: R,
    start: ValueId,
    slots: ValueIndexMap,
    budget: &'a Budget,
}

/// An operation's effect on the register, with values given as table indices.
enum RegisterEffect {
    /// A write (if the flag is set) or a read of the value with this index.
    Access(usize, bool),
    Replace([usize; 2]),
    /// Has no effect and observes nothing, so it is constrained only by real time.
    Nothing,
    Unsupported,
}

/// An operation's index, effect, invocation and completion, as known at the end of the prefix being
/// checked.
struct IndexedOperation {
    index: u32,
    effect: RegisterEffect,
    call: u32,
    ret: u32,
}

impl<'a, R: OperationSource> RegisterHistory<'a, R> {
    pub(super) fn new(
        rows: R,
        start: ValueId,
        budget: &'a Budget,
    ) -> Result<Self, UniqueValuesError> {
        let slots = ValueIndexMap::new(start, &rows)?;
        Ok(RegisterHistory { rows, start, slots, budget })
    }

    #[inline(always)]
    fn effect_of(&self, operation: RegisterOperation) -> RegisterEffect {
        match operation {
            Read(value) | Write(value) => {
                RegisterEffect::Access(self.slots.of(value), matches!(operation, Write(_)))
            }
            Cas(expected, new) if expected == new => {
                RegisterEffect::Access(self.slots.of(new), false)
            }
            Cas(expected, new) => {
                RegisterEffect::Replace([expected, new].map(|value| self.slots.of(value)))
            }
            ReadUnknown => RegisterEffect::Nothing,
            CasMismatch(_) => RegisterEffect::Unsupported,
        }
    }

    /// Visits the operations invoked by the history position `horizon`, in invocation order.
    /// Operations that have not completed by then are visited only if they write.
    #[inline(always)]
    fn for_each_operation(
        &self,
        horizon: u32,
        mut visit: impl FnMut(IndexedOperation) -> Result<(), UniqueValuesError>,
    ) -> Result<(), UniqueValuesError> {
        let mut latest = 0;
        self.rows.for_each_operation(|index, Call { operation, call, ret, .. }| {
            if call > horizon {
                return Ok(());
            }
            if call < latest {
                return Err(UniqueValuesError::Unsupported);
            }
            latest = call;
            let ret = if ret > horizon { NEVER } else { ret };
            let effect = self.effect_of(operation);
            if ret == NEVER
                && !matches!(effect, RegisterEffect::Access(_, true) | RegisterEffect::Replace(_))
            {
                return Ok(());
            }
            visit(IndexedOperation { index, effect, call, ret })
        })
    }

    /// Groups the operations by the value that they wrote or read, and sorts the groups by time.
    fn group_by_value(
        &self,
        horizon: u32,
        meter: &mut BudgetMeter<'_>,
    ) -> Result<(ValueSummaries, IntervalTimeline), UniqueValuesError> {
        meter.poll_deadline()?;
        let mut clusters = ValueSummaries::new(self.slots.len(), horizon, meter)?;
        let mut position_range = [NEVER, 0];
        self.for_each_operation(horizon, |IndexedOperation { effect, call, ret, .. }| {
            position_range = [position_range[0].min(call), call];
            match effect {
                RegisterEffect::Access(slot, written) => {
                    clusters.record_access(slot, written, call, ret)?;
                }
                RegisterEffect::Replace(slots) => {
                    clusters.record_replacement(slots, call, ret, meter)?;
                }
                RegisterEffect::Nothing => {}
                RegisterEffect::Unsupported => return Err(UniqueValuesError::Unsupported),
            }
            Ok(())
        })?;
        let timeline = clusters.join_replacement_chains(position_range, meter)?;
        Ok((clusters, timeline))
    }

    fn reserve_positions(
        &self,
        horizon: u32,
        meter: &mut BudgetMeter<'_>,
    ) -> Result<PartialLinearization, UniqueValuesError> {
        let (clusters, timeline) = self.group_by_value(horizon, meter)?;
        clusters.reserve_positions(timeline)
    }

    /// Returns a valid order, as operation indices.
    pub(super) fn order(&self) -> Result<Vec<u32>, UniqueValuesError> {
        let mut meter = self.budget.meter();
        let mut arrangement = self.reserve_positions(NEVER, &mut meter)?;
        let mut no_ops = Vec::new();
        self.for_each_operation(NEVER, |op| {
            match op.effect {
                RegisterEffect::Access(slot, written) => {
                    arrangement.insert_operation(op.index, slot, written);
                }
                RegisterEffect::Replace([_, slot]) => {
                    arrangement.insert_operation(op.index, slot, true);
                }
                RegisterEffect::Nothing | RegisterEffect::Unsupported => no_ops.push(op.index),
            }
            Ok(())
        })?;
        let order = arrangement.order();
        Ok(if no_ops.is_empty() { order } else { self.insert_no_ops(&order, &no_ops) })
    }

    /// Inserts the operations that neither read nor write a value into `order`, respecting real
    /// time.
    fn insert_no_ops(&self, order: &[u32], no_ops: &[u32]) -> Vec<u32> {
        let mut merged = Vec::with_capacity(order.len() + no_ops.len());
        let mut now = 0;
        let mut no_ops = no_ops.iter().copied().peekable();
        for &index in order {
            now = now.max(self.rows.call(index));
            while let Some(no_op) = no_ops.next_if(|&no_op| self.rows.call(no_op) < now) {
                merged.push(no_op);
            }
            merged.push(index);
        }
        merged.extend(no_ops);
        merged
    }
}

impl PrefixCheck for RegisterHistory<'_, DecodedOperations<'_>> {
    type State = ValueId;

    fn order(&self) -> Result<Vec<u32>, UniqueValuesError> {
        RegisterHistory::order(self)
    }

    fn check_prefix(&self, horizon: u32) -> Result<(), UniqueValuesError> {
        self.reserve_positions(horizon, &mut self.budget.meter()).map(|_| ())
    }

    /// Keeps the operations on every value that is connected to the contradiction through
    /// compare-and-sets. Removing only some of those values could create a false violation.
    fn contradiction_subhistory(
        &self,
        contradiction: Contradiction,
    ) -> Result<Self, UniqueValuesError> {
        let Contradiction { clusters, by } = contradiction;
        let mut chains = UnionFind::<u32>::new(self.slots.len());
        self.for_each_operation(by, |op| {
            if let RegisterEffect::Replace([observed, written]) = op.effect {
                chains.union(observed as u32, written as u32);
            }
            Ok(())
        })?;
        let involved = clusters.map(|cluster| chains.find(cluster));
        let mut calls = Vec::new();
        self.for_each_operation(by, |op| {
            if let RegisterEffect::Access(slot, _) | RegisterEffect::Replace([_, slot]) = op.effect
                && involved.contains(&chains.find(slot as u32))
            {
                calls.push(self.rows[op.index as usize]);
            }
            Ok(())
        })?;
        RegisterHistory::new(Cow::Owned(calls), self.start, self.budget)
    }

    fn operation_completing_at(&self, position: u32) -> Option<u32> {
        self.rows.iter().position(|call| call.ret == position).map(|index| index as u32)
    }

    fn states_after(&self, horizon: u32) -> Result<Vec<ValueId>, UniqueValuesError> {
        let mut meter = self.budget.meter();
        let (clusters, _) = self.group_by_value(horizon, &mut meter)?;
        Ok(clusters
            .possible_final_values()
            .into_iter()
            .map(|slot| self.slots.value(slot as usize))
            .collect())
    }
}
