//! Groups a register's operations into *clusters*: the write of one value, and all reads of it.
//! Clusters whose values directly replace each other, by compare-and-set or append, are joined into
//! *chains*.

use rustc_hash::FxHashMap;

use super::sweep::{IntervalTimeline, Zone};
use super::value_index::INITIAL_VALUE_INDEX;
use super::{Contradiction, UniqueValuesError};
use crate::history::operation::NEVER;
use crate::model::budget::BudgetMeter;

/// Sentinel that means "no successor value". It can equal the initial value's index, because no
/// operation writes that value.
const NONE: u32 = INITIAL_VALUE_INDEX;

/// Summary of the operations that wrote or read one value.
#[derive(Clone, Copy, Debug)]
struct ValueSummary {
    /// Two numbers that are reused to save memory. At first they are the history positions of the
    /// first completion and the last invocation on this value, later widened to cover the values
    /// that directly replace it. While the linearization is built, they are the indices at which
    /// this value's write and its next read go.
    ends: [u32; 2],
    /// The number of operations in the low bits, and flags in the high bits.
    members: u32,
}

impl ValueSummary {
    const EMPTY: ValueSummary = ValueSummary { ends: [NEVER, 0], members: 0 };
    /// Flag: some operation writes the value.
    const HAS_WRITER: u32 = 1 << 31;
    /// Flag: the value was written by a compare-and-set or append, so it must directly follow one
    /// specific other value.
    const HAS_PREDECESSOR: u32 = 1 << 30;
    /// Flag: a sequence of compare-and-sets or appends leads to this value from a plain write or
    /// from the initial value.
    const IN_CHAIN: u32 = 1 << 29;
    const COUNT_MASK: u32 = Self::IN_CHAIN - 1;

    fn has_flag(self, flag: u32) -> bool {
        self.members & flag != 0
    }

    fn zone(self) -> Zone {
        Zone { first: self.ends[0], last: self.ends[1] }
    }
}

/// A summary of the operations on each value, by value index. Operations must be added in
/// invocation order. Indeterminate ones complete at [`NEVER`].
#[derive(Debug)]
pub(super) struct ValueSummaries {
    table: Vec<ValueSummary>,
    /// For each value, the value that directly replaced it by a compare-and-set or append. Empty if
    /// there are no such operations.
    next: Vec<u32>,
    /// For each indeterminate compare-and-set, the value that it expects, keyed by the value that
    /// it writes.
    indeterminate: FxHashMap<u32, u32>,
    /// A value that two different compare-and-sets or appends both replaced. That is a violation,
    /// because each value is written only once.
    replaced_twice: Option<u32>,
    /// The history position at which the prefix being checked ends.
    horizon: u32,
}

impl ValueSummaries {
    /// Creates an empty table for `slots` values.
    pub(super) fn new(
        slots: usize,
        horizon: u32,
        meter: &mut BudgetMeter<'_>,
    ) -> Result<Self, UniqueValuesError> {
        meter.reserve(slots * size_of::<ValueSummary>())?;
        Ok(ValueSummaries {
            table: vec![ValueSummary::EMPTY; slots],
            next: Vec::new(),
            indeterminate: FxHashMap::default(),
            replaced_twice: None,
            horizon,
        })
    }

    /// Records an operation that wrote the value with index `slot`, or a completed operation that
    /// read it.
    #[inline]
    pub(super) fn record_access(
        &mut self,
        slot: usize,
        is_write: bool,
        call: u32,
        ret: u32,
    ) -> Result<(), UniqueValuesError> {
        let cluster = &mut self.table[slot];
        let [first, _] = cluster.ends;
        // Reject a write if its value is not unique (it has another writer or is the initial
        // value), or if a read of the value completed before the write was invoked.
        let is_invalid = cluster.has_flag(ValueSummary::HAS_WRITER)
            | (first < call)
            | (slot == INITIAL_VALUE_INDEX as usize);
        if is_write & is_invalid {
            return Err(self.invalid_write_error(slot));
        }
        cluster.ends = [first.min(ret), call];
        cluster.members = (cluster.members + 1) | (u32::from(is_write) << 31);
        Ok(())
    }

    /// Returns the error for a write that [`Self::record_access`] rejected.
    #[cold]
    fn invalid_write_error(&self, slot: usize) -> UniqueValuesError {
        let cluster = self.table[slot];
        if slot == INITIAL_VALUE_INDEX as usize || cluster.has_flag(ValueSummary::HAS_WRITER) {
            return UniqueValuesError::Unsupported;
        }
        UniqueValuesError::Contradiction(Contradiction {
            clusters: [slot as u32; 2],
            by: cluster.ends[0],
        })
    }

    /// Records a compare-and-set that replaced the value `observed` with the value `written`.
    pub(super) fn record_replacement(
        &mut self,
        [observed, written]: [usize; 2],
        call: u32,
        ret: u32,
        meter: &mut BudgetMeter<'_>,
    ) -> Result<(), UniqueValuesError> {
        self.record_access(written, true, call, ret)?;
        if ret == NEVER {
            // Reserve memory for one hash table entry: two numbers and a control byte, scaled by
            // the average load factor.
            meter.reserve(2 * size_of::<[u32; 2]>())?;
            self.table[written].members |= ValueSummary::HAS_PREDECESSOR;
            self.indeterminate.insert(written as u32, observed as u32);
            return Ok(());
        }
        self.record_successor([observed as u32, written as u32], meter)
    }

    /// Records that the write of `written` is known to directly follow the value `observed`.
    pub(super) fn record_successor(
        &mut self,
        [observed, written]: [u32; 2],
        meter: &mut BudgetMeter<'_>,
    ) -> Result<(), UniqueValuesError> {
        if self.next.is_empty() {
            meter.reserve(self.table.len() * size_of::<u32>())?;
            self.next = vec![NONE; self.table.len()];
        }
        let next = &mut self.next[observed as usize];
        if *next != NONE {
            self.replaced_twice = Some(observed);
        }
        *next = written;
        self.table[written as usize].members |= ValueSummary::HAS_PREDECESSOR;
        Ok(())
    }

    /// Returns `true` if some operation writes the value, and the value that it replaced has not
    /// been recorded yet.
    pub(super) fn lacks_predecessor(&self, slot: u32) -> bool {
        let cluster = self.table[slot as usize];
        cluster.has_flag(ValueSummary::HAS_WRITER)
            && !cluster.has_flag(ValueSummary::HAS_PREDECESSOR)
    }

    #[inline]
    fn successor(&self, slot: u32) -> u32 {
        self.next.get(slot as usize).copied().unwrap_or(NONE)
    }

    /// Returns `true` if the register must have held the value at some point: an operation on it
    /// completed, or another value directly replaced it.
    #[inline]
    fn must_have_been_held(&self, slot: u32) -> bool {
        self.table[slot as usize].ends[0] != NEVER || self.successor(slot) != NONE
    }

    fn contradiction_error(&self, one: u32, other: u32) -> UniqueValuesError {
        UniqueValuesError::Contradiction(Contradiction { clusters: [one, other], by: self.horizon })
    }

    /// Joins values into chains, in which a compare-and-set or append turns each value into the
    /// next, and sorts the chains by time. `position_range` holds the history positions of the
    /// first and last invocation. Fails if a chain contradicts real time.
    pub(super) fn join_replacement_chains(
        &mut self,
        position_range: [u32; 2],
        meter: &mut BudgetMeter<'_>,
    ) -> Result<IntervalTimeline, UniqueValuesError> {
        self.apply_observed_indeterminate_cas(meter)?;
        let mut timeline = IntervalTimeline::new(position_range, self.table.len(), meter)?;
        let mut earliest = (NEVER, NONE);
        for slot in INITIAL_VALUE_INDEX + 1..self.table.len() as u32 {
            let cluster = self.table[slot as usize];
            if !self.must_have_been_held(slot) || cluster.has_flag(ValueSummary::HAS_PREDECESSOR) {
                continue;
            }
            if !cluster.has_flag(ValueSummary::HAS_WRITER) {
                return Err(self.contradiction_error(slot, slot));
            }
            self.widen_zone_over_successors(slot)?;
            let zone = self.zone(slot);
            earliest = earliest.min((zone.first, slot));
            timeline.insert_zone(slot, zone);
        }
        self.widen_zone_over_successors(INITIAL_VALUE_INDEX)?;
        // The initial value comes first, followed by the values that compare-and-sets or appends
        // derive from it. It is a violation if an operation on any other value completed before an
        // operation on these was invoked.
        if earliest.0 < self.zone(INITIAL_VALUE_INDEX).last {
            return Err(self.contradiction_error(INITIAL_VALUE_INDEX, earliest.1));
        }
        self.reject_cycles()?;
        Ok(timeline)
    }

    /// Treats an indeterminate compare-and-set as applied if the register must have held the value
    /// that it writes.
    fn apply_observed_indeterminate_cas(
        &mut self,
        meter: &mut BudgetMeter<'_>,
    ) -> Result<(), UniqueValuesError> {
        let needed =
            self.indeterminate.keys().copied().filter(|&written| self.must_have_been_held(written));
        let mut needed: Vec<u32> = needed.collect();
        while let Some(written) = needed.pop() {
            if let Some(observed) = self.indeterminate.remove(&written) {
                self.record_successor([observed, written], meter)?;
                needed.push(observed);
            }
        }
        self.replaced_twice
            .map_or(Ok(()), |observed| Err(self.contradiction_error(observed, observed)))
    }

    /// Follows the chain of compare-and-sets or appends that starts at the value `head`, and widens
    /// the zone of `head` (the time during which the register must hold that value) to cover the
    /// whole chain. Fails if the chain's order contradicts real time.
    #[inline]
    fn widen_zone_over_successors(&mut self, head: u32) -> Result<(), UniqueValuesError> {
        let mut zone = self.zone(head);
        let mut slot = self.successor(head);
        while slot != NONE {
            let cluster = &mut self.table[slot as usize];
            cluster.members |= ValueSummary::IN_CHAIN;
            let Zone { first, last } = cluster.zone();
            if first < zone.last {
                return Err(self.contradiction_error(head, slot));
            }
            zone = Zone { first: zone.first.min(first), last: zone.last.max(last) };
            slot = self.successor(slot);
        }
        self.table[head as usize].ends = [zone.first, zone.last];
        Ok(())
    }

    /// Fails if compare-and-sets replace values in a cycle. No plain write leads into such a cycle,
    /// so its values could never have been written.
    fn reject_cycles(&self) -> Result<(), UniqueValuesError> {
        if self.next.is_empty() {
            return Ok(());
        }
        let is_unjoined = |&slot: &u32| {
            let cluster = self.table[slot as usize];
            cluster.has_flag(ValueSummary::HAS_PREDECESSOR)
                && !cluster.has_flag(ValueSummary::IN_CHAIN)
                && self.must_have_been_held(slot)
        };
        let unjoined = (INITIAL_VALUE_INDEX + 1..self.table.len() as u32).find(is_unjoined);
        unjoined.map_or(Ok(()), |slot| Err(self.contradiction_error(slot, slot)))
    }

    #[inline]
    fn zone(&self, slot: u32) -> Zone {
        self.table[slot as usize].zone()
    }

    /// Reserves a range of the linearization for each value's operations. Fails if the history is
    /// not linearizable.
    pub(super) fn reserve_positions(
        mut self,
        timeline: IntervalTimeline,
    ) -> Result<PartialLinearization, UniqueValuesError> {
        let mut place = 0;
        self.assign_positions(INITIAL_VALUE_INDEX, &mut place);
        let swept = timeline.sweep(&mut self, Self::zone, |clusters, chain| {
            clusters.assign_positions(chain, &mut place);
        });
        // Reuse the timeline's allocation for the linearization.
        let mut order = swept.map_err(|[one, other]| self.contradiction_error(one, other))?;
        order.resize(place as usize, 0);
        Ok(PartialLinearization { clusters: self, order })
    }

    /// Reserves a range of the linearization, starting at index `place`, for the operations on the
    /// value `head`. Then does the same for each value that compare-and-sets or appends derive from
    /// it.
    #[inline]
    fn assign_positions(&mut self, head: u32, place: &mut u32) {
        let mut slot = head;
        loop {
            let cluster = &mut self.table[slot as usize];
            cluster.ends = [*place, *place + u32::from(cluster.has_flag(ValueSummary::HAS_WRITER))];
            *place += cluster.members & ValueSummary::COUNT_MASK;
            slot = self.successor(slot);
            if slot == NONE {
                return;
            }
        }
    }

    /// Returns the values that the register may hold at the end of a linearizable history,
    /// including those that indeterminate operations may still write.
    pub(super) fn possible_final_values(&self) -> Vec<u32> {
        let written = INITIAL_VALUE_INDEX + 1..self.table.len() as u32;
        let heads = || {
            written
                .clone()
                .filter(|&slot| !self.table[slot as usize].has_flag(ValueSummary::HAS_PREDECESSOR))
        };
        // Values linked by compare-and-sets or appends form a chain. A chain can be last in the
        // order only if no operation outside it was invoked after the chain's first completion.
        let (mut latest, mut other, mut head_of_latest) = (0, 0, INITIAL_VALUE_INDEX);
        for head in heads().filter(|&head| self.must_have_been_held(head)) {
            let last = self.zone(head).last;
            other = other.max(last.min(latest));
            if head_of_latest == INITIAL_VALUE_INDEX || last > latest {
                (latest, head_of_latest) = (last, head);
            }
        }
        let can_be_last = |&head: &u32| match self.must_have_been_held(head) {
            true => self.zone(head).first > if head == head_of_latest { other } else { latest },
            // An unobserved indeterminate write may have taken effect last.
            false => self.table[head as usize].has_flag(ValueSummary::HAS_WRITER),
        };
        let mut ends: Vec<u32> =
            heads().filter(can_be_last).map(|head| self.last_successor(head)).collect();
        if head_of_latest == INITIAL_VALUE_INDEX {
            ends.push(self.last_successor(INITIAL_VALUE_INDEX));
        }
        let mut successors: FxHashMap<u32, Vec<u32>> = FxHashMap::default();
        for (&written, &observed) in &self.indeterminate {
            successors.entry(observed).or_default().push(written);
        }
        let mut visited = 0;
        while let Some(observed) = ends.get(visited) {
            ends.extend(successors.remove(observed).unwrap_or_default());
            visited += 1;
        }
        ends.sort_unstable();
        ends
    }

    /// Returns the last value in the chain of compare-and-sets or appends that starts at the value
    /// `head`.
    fn last_successor(&self, head: u32) -> u32 {
        let mut slot = head;
        while self.successor(slot) != NONE {
            slot = self.successor(slot);
        }
        slot
    }
}

/// A linearization under construction. A range is reserved for each value, and the operations are
/// then filled in.
#[derive(Debug)]
pub(super) struct PartialLinearization {
    clusters: ValueSummaries,
    order: Vec<u32>,
}

impl PartialLinearization {
    /// Puts a write or a read of the value with index `slot` at its position in the linearization.
    /// Must be called in invocation order.
    #[inline]
    pub(super) fn insert_operation(&mut self, operation: u32, slot: usize, is_write: bool) {
        let place = &mut self.clusters.table[slot].ends[usize::from(!is_write)];
        // An indeterminate write that nothing observed is left out of the linearization.
        if let Some(entry) = self.order.get_mut(*place as usize) {
            *entry = operation;
            *place += 1;
        }
    }

    /// Returns the linearization, after all operations have been inserted.
    pub(super) fn order(self) -> Vec<u32> {
        self.order
    }
}
