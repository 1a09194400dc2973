//! Linearizability check for compare-and-set registers in which each value is written once.

use std::borrow::Cow;

use petgraph::unionfind::UnionFind;

use super::clusters::{Arrangement, Clusters};
use super::first_bad::{self, Prefixes};
use super::rows::{Columns, Rows};
use super::slots::Slots;
use super::sweep::ZoneTimeline;
use super::{Contradiction, ZoneError};
use crate::history::{NEVER, ValueId};
use crate::linearizability::budget::Meter;
use crate::linearizability::{Budget, Outcome, Problem};
use crate::model::{Call, CasRegister, RegisterOperation};

use RegisterOperation::{Cas, CasMismatch, Read, ReadUnknown, Write};

type Decoded<'a> = Cow<'a, [Call<RegisterOperation>]>;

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
    first_bad::outcome(Register::new(Cow::Borrowed(calls), start, budget))
}

/// Returns a linearization of a register's operations as indices, reading the operations directly
/// from a history's columnar storage.
pub(crate) fn order_columns(
    columns: Columns<'_>,
    start: ValueId,
    budget: &Budget,
) -> Option<Vec<u32>> {
    Register::new(columns, start, budget).and_then(|register| register.order()).ok()
}

/// A register's operations, with a table index assigned to each value.
pub(super) struct Register<'a, R> {
    rows: R,
    start: ValueId,
    slots: Slots,
    budget: &'a Budget,
}

/// An operation's effect on the register, with values given as table indices.
enum Effect {
    /// A write (if the flag is set) or a read of the value with this index.
    Access(usize, bool),
    Replace([usize; 2]),
    /// Has no effect and observes nothing, so it is constrained only by real time.
    Nothing,
    Unsupported,
}

/// An operation's index, effect, invocation and completion, as known at the end of the prefix being
/// checked.
struct SlotOp {
    index: u32,
    effect: Effect,
    call: u32,
    ret: u32,
}

impl<'a, R: Rows> Register<'a, R> {
    pub(super) fn new(rows: R, start: ValueId, budget: &'a Budget) -> Result<Self, ZoneError> {
        let slots = Slots::new(start, &rows)?;
        Ok(Register { rows, start, slots, budget })
    }

    #[inline(always)]
    fn effect(&self, operation: RegisterOperation) -> Effect {
        match operation {
            Read(value) | Write(value) => {
                Effect::Access(self.slots.of(value), matches!(operation, Write(_)))
            }
            Cas(expected, new) if expected == new => Effect::Access(self.slots.of(new), false),
            Cas(expected, new) => {
                Effect::Replace([expected, new].map(|value| self.slots.of(value)))
            }
            ReadUnknown => Effect::Nothing,
            CasMismatch(_) => Effect::Unsupported,
        }
    }

    /// Visits the operations invoked by the history position `horizon`, in invocation order.
    /// Operations that have not completed by then are visited only if they write.
    #[inline(always)]
    fn each(
        &self,
        horizon: u32,
        mut visit: impl FnMut(SlotOp) -> Result<(), ZoneError>,
    ) -> Result<(), ZoneError> {
        let mut latest = 0;
        self.rows.each(|index, Call { operation, call, ret, .. }| {
            if call > horizon {
                return Ok(());
            }
            if call < latest {
                return Err(ZoneError::Unsupported);
            }
            latest = call;
            let ret = if ret > horizon { NEVER } else { ret };
            let effect = self.effect(operation);
            if ret == NEVER && !matches!(effect, Effect::Access(_, true) | Effect::Replace(_)) {
                return Ok(());
            }
            visit(SlotOp { index, effect, call, ret })
        })
    }

    /// Groups the operations by the value that they wrote or read, and sorts the groups by time.
    fn build_clusters(
        &self,
        horizon: u32,
        meter: &mut Meter<'_>,
    ) -> Result<(Clusters, ZoneTimeline), ZoneError> {
        meter.tick()?;
        let mut clusters = Clusters::new(self.slots.len(), horizon, meter)?;
        let mut ranks = [NEVER, 0];
        self.each(horizon, |SlotOp { effect, call, ret, .. }| {
            ranks = [ranks[0].min(call), call];
            match effect {
                Effect::Access(slot, written) => clusters.record(slot, written, call, ret)?,
                Effect::Replace(slots) => clusters.replace(slots, call, ret, meter)?,
                Effect::Nothing => {}
                Effect::Unsupported => return Err(ZoneError::Unsupported),
            }
            Ok(())
        })?;
        let timeline = clusters.join(ranks, meter)?;
        Ok((clusters, timeline))
    }

    fn arrange(&self, horizon: u32, meter: &mut Meter<'_>) -> Result<Arrangement, ZoneError> {
        let (clusters, timeline) = self.build_clusters(horizon, meter)?;
        clusters.arrange(timeline)
    }

    /// Returns a valid order, as operation indices.
    pub(super) fn order(&self) -> Result<Vec<u32>, ZoneError> {
        let mut meter = self.budget.meter();
        let mut arrangement = self.arrange(NEVER, &mut meter)?;
        let mut no_ops = Vec::new();
        self.each(NEVER, |op| {
            match op.effect {
                Effect::Access(slot, written) => arrangement.place(op.index, slot, written),
                Effect::Replace([_, slot]) => arrangement.place(op.index, slot, true),
                Effect::Nothing | Effect::Unsupported => no_ops.push(op.index),
            }
            Ok(())
        })?;
        let order = arrangement.order();
        Ok(if no_ops.is_empty() { order } else { self.insert_no_ops(&order, &no_ops) })
    }

    /// Inserts the operations that neither read nor write a value into `order`, respecting real
    /// time.
    fn insert_no_ops(&self, order: &[u32], no_ops: &[u32]) -> Vec<u32> {
        let (mut merged, mut now) = (Vec::with_capacity(order.len() + no_ops.len()), 0);
        let mut no_ops = no_ops.iter().copied().peekable();
        for &index in order {
            now = now.max(self.rows.call(index));
            while let Some(no_ops) = no_ops.next_if(|&no_ops| self.rows.call(no_ops) < now) {
                merged.push(no_ops);
            }
            merged.push(index);
        }
        merged.extend(no_ops);
        merged
    }
}

impl Prefixes for Register<'_, Decoded<'_>> {
    type State = ValueId;

    fn order(&self) -> Result<Vec<u32>, ZoneError> {
        Register::order(self)
    }

    fn check_prefix(&self, horizon: u32) -> Result<(), ZoneError> {
        self.arrange(horizon, &mut self.budget.meter()).map(|_| ())
    }

    /// Keeps the operations on every value that is connected to the contradiction through
    /// compare-and-sets. Removing only some of those values could create a false violation.
    fn core(&self, contradiction: Contradiction) -> Result<Self, ZoneError> {
        let Contradiction { clusters, by } = contradiction;
        let mut chains = UnionFind::<u32>::new(self.slots.len());
        self.each(by, |op| {
            if let Effect::Replace([observed, written]) = op.effect {
                chains.union(observed as u32, written as u32);
            }
            Ok(())
        })?;
        let involved = clusters.map(|cluster| chains.find(cluster));
        let mut calls = Vec::new();
        self.each(by, |op| {
            if let Effect::Access(slot, _) | Effect::Replace([_, slot]) = op.effect
                && involved.contains(&chains.find(slot as u32))
            {
                calls.push(self.rows[op.index as usize]);
            }
            Ok(())
        })?;
        Register::new(Cow::Owned(calls), self.start, self.budget)
    }

    fn completing_at(&self, rank: u32) -> Option<u32> {
        self.rows.iter().position(|call| call.ret == rank).map(|index| index as u32)
    }

    fn states(&self, horizon: u32) -> Result<Vec<ValueId>, ZoneError> {
        let mut meter = self.budget.meter();
        let (clusters, _) = self.build_clusters(horizon, &mut meter)?;
        Ok(clusters.ends().into_iter().map(|slot| self.slots.value(slot as usize)).collect())
    }
}
