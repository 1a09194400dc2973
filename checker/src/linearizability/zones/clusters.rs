//! Groups a register's operations into *clusters*: the write of one value, and all reads of it.
//! Clusters whose values directly replace each other, by compare-and-set or append, are joined into
//! *chains*.

use rustc_hash::FxHashMap;

use super::slots::START;
use super::sweep::{Zone, ZoneTimeline};
use super::{Contradiction, ZoneError};
use crate::history::NEVER;
use crate::linearizability::budget::Meter;

/// Sentinel that means "no successor value". It can equal the initial value's index, because no
/// operation writes that value.
const NONE: u32 = START;

/// Summary of the operations that wrote or read one value.
#[derive(Clone, Copy, Debug)]
struct Cluster {
    /// Two numbers, whose meaning depends on the phase. At first they are the history positions of
    /// the first completion and the last invocation on this value. If later values directly replace
    /// this one, the range is then widened to cover them. Finally they are the indices in the
    /// linearization of this value's write and of its next read.
    ends: [u32; 2],
    /// The number of operations in the low bits, and flags in the high bits.
    members: u32,
}

impl Cluster {
    const EMPTY: Cluster = Cluster { ends: [NEVER, 0], members: 0 };
    /// Flag: some operation writes the value.
    const HAS_WRITER: u32 = 1 << 31;
    /// Flag: the value was written by a compare-and-set or append, so it must directly follow one
    /// specific other value.
    const LINKED: u32 = 1 << 30;
    /// Flag: the value was reached by following compare-and-sets or appends from a plain write or
    /// the initial value.
    const JOINED: u32 = 1 << 29;
    const COUNT: u32 = Self::JOINED - 1;

    fn has(self, flag: u32) -> bool {
        self.members & flag != 0
    }

    fn zone(self) -> Zone {
        Zone { first: self.ends[0], last: self.ends[1] }
    }
}

/// A summary of the operations on each value, by value index. Operations must be added in
/// invocation order. Indeterminate ones complete at [`NEVER`].
#[derive(Debug)]
pub(super) struct Clusters {
    table: Vec<Cluster>,
    /// For each value, the value that directly replaced it by a compare-and-set or append. Empty if
    /// there are no such operations.
    next: Vec<u32>,
    /// For each indeterminate compare-and-set, the value that it expects, keyed by the value that
    /// it writes.
    indeterminate: FxHashMap<u32, u32>,
    /// A value that two different operations directly replaced, which is a violation.
    replaced_twice: Option<u32>,
    /// The history position at which the prefix being checked ends.
    horizon: u32,
}

impl Clusters {
    /// Creates an empty table for `slots` values.
    pub(super) fn new(
        slots: usize,
        horizon: u32,
        meter: &mut Meter<'_>,
    ) -> Result<Self, ZoneError> {
        meter.reserve(slots * size_of::<Cluster>())?;
        Ok(Clusters {
            table: vec![Cluster::EMPTY; slots],
            next: Vec::new(),
            indeterminate: FxHashMap::default(),
            replaced_twice: None,
            horizon,
        })
    }

    /// Records an operation that wrote the value with index `slot`, or a completed operation that
    /// read it.
    #[inline]
    pub(super) fn record(
        &mut self,
        slot: usize,
        is_write: bool,
        call: u32,
        ret: u32,
    ) -> Result<(), ZoneError> {
        let cluster = &mut self.table[slot];
        let [first, _] = cluster.ends;
        // Reject a write if its value is not unique (it has another writer or is the initial
        // value), or if a read of the value completed before the write was invoked.
        let is_invalid =
            cluster.has(Cluster::HAS_WRITER) | (first < call) | (slot == START as usize);
        if is_write & is_invalid {
            return Err(self.invalid_write(slot));
        }
        cluster.ends = [first.min(ret), call];
        cluster.members = (cluster.members + 1) | (u32::from(is_write) << 31);
        Ok(())
    }

    /// Returns the error for a write that [`Self::record`] rejected.
    #[cold]
    fn invalid_write(&self, slot: usize) -> ZoneError {
        let cluster = self.table[slot];
        if slot == START as usize || cluster.has(Cluster::HAS_WRITER) {
            return ZoneError::Unsupported;
        }
        ZoneError::Contradiction(Contradiction { clusters: [slot as u32; 2], by: cluster.ends[0] })
    }

    /// Records a compare-and-set that replaced the value `observed` with the value `written`.
    pub(super) fn replace(
        &mut self,
        [observed, written]: [usize; 2],
        call: u32,
        ret: u32,
        meter: &mut Meter<'_>,
    ) -> Result<(), ZoneError> {
        self.record(written, true, call, ret)?;
        if ret == NEVER {
            // Reserve memory for one hash table entry: two numbers and a control byte, scaled by
            // the average load factor.
            meter.reserve(2 * size_of::<[u32; 2]>())?;
            self.table[written].members |= Cluster::LINKED;
            self.indeterminate.insert(written as u32, observed as u32);
            return Ok(());
        }
        self.link([observed as u32, written as u32], meter)
    }

    /// Records that the write of `written` is known to directly follow the value `observed`.
    pub(super) fn link(
        &mut self,
        [observed, written]: [u32; 2],
        meter: &mut Meter<'_>,
    ) -> Result<(), ZoneError> {
        if self.next.is_empty() {
            meter.reserve(self.table.len() * size_of::<u32>())?;
            self.next = vec![NONE; self.table.len()];
        }
        let next = &mut self.next[observed as usize];
        if *next != NONE {
            self.replaced_twice = Some(observed);
        }
        *next = written;
        self.table[written as usize].members |= Cluster::LINKED;
        Ok(())
    }

    /// Returns `true` if some operation writes the value, and the value that it replaced has not
    /// been recorded yet.
    pub(super) fn is_unlinked(&self, slot: u32) -> bool {
        let cluster = self.table[slot as usize];
        cluster.has(Cluster::HAS_WRITER) && !cluster.has(Cluster::LINKED)
    }

    #[inline]
    fn next(&self, slot: u32) -> u32 {
        self.next.get(slot as usize).copied().unwrap_or(NONE)
    }

    /// Returns `true` if the register must have held the value at some point: an operation on it
    /// completed, or another value directly replaced it.
    #[inline]
    fn is_needed(&self, slot: u32) -> bool {
        self.table[slot as usize].ends[0] != NEVER || self.next(slot) != NONE
    }

    fn contradiction(&self, one: u32, other: u32) -> ZoneError {
        ZoneError::Contradiction(Contradiction { clusters: [one, other], by: self.horizon })
    }

    /// Joins values that directly replace each other into sequences, and sorts the sequences by
    /// time. `ranks` holds the history positions of the first and last invocation. Fails if a
    /// sequence contradicts real time.
    pub(super) fn join(
        &mut self,
        ranks: [u32; 2],
        meter: &mut Meter<'_>,
    ) -> Result<ZoneTimeline, ZoneError> {
        self.apply_indeterminate(meter)?;
        let mut timeline = ZoneTimeline::new(ranks, self.table.len(), meter)?;
        let mut earliest = (NEVER, NONE);
        for slot in START + 1..self.table.len() as u32 {
            let cluster = self.table[slot as usize];
            if !self.is_needed(slot) || cluster.has(Cluster::LINKED) {
                continue;
            }
            if !cluster.has(Cluster::HAS_WRITER) {
                return Err(self.contradiction(slot, slot));
            }
            self.join_chain(slot)?;
            let zone = self.zone(slot);
            earliest = earliest.min((zone.first, slot));
            timeline.put(slot, zone);
        }
        self.join_chain(START)?;
        // The initial value and the values that directly replace it must come first. So no
        // operation on another value may complete before an operation on these is invoked.
        if earliest.0 < self.zone(START).last {
            return Err(self.contradiction(START, earliest.1));
        }
        self.reject_cycles()?;
        Ok(timeline)
    }

    /// Treats an indeterminate compare-and-set as applied if the register must have held the value
    /// that it writes.
    fn apply_indeterminate(&mut self, meter: &mut Meter<'_>) -> Result<(), ZoneError> {
        let needed = self.indeterminate.keys().copied().filter(|&written| self.is_needed(written));
        let mut needed: Vec<u32> = needed.collect();
        while let Some(written) = needed.pop() {
            if let Some(observed) = self.indeterminate.remove(&written) {
                self.link([observed, written], meter)?;
                needed.push(observed);
            }
        }
        self.replaced_twice.map_or(Ok(()), |observed| Err(self.contradiction(observed, observed)))
    }

    /// Follows the values that directly replace `head`, one after another, and widens the time
    /// range of `head` to cover them all. Fails if their order contradicts real time.
    #[inline]
    fn join_chain(&mut self, head: u32) -> Result<(), ZoneError> {
        let mut zone = self.zone(head);
        let mut slot = self.next(head);
        while slot != NONE {
            let cluster = &mut self.table[slot as usize];
            cluster.members |= Cluster::JOINED;
            let Zone { first, last } = cluster.zone();
            if first < zone.last {
                return Err(self.contradiction(head, slot));
            }
            zone = Zone { first: zone.first.min(first), last: zone.last.max(last) };
            slot = self.next(slot);
        }
        self.table[head as usize].ends = [zone.first, zone.last];
        Ok(())
    }

    /// Fails if compare-and-sets replace values in a cycle. No plain write leads into such a cycle,
    /// so its values could never have been written.
    fn reject_cycles(&self) -> Result<(), ZoneError> {
        if self.next.is_empty() {
            return Ok(());
        }
        let is_unjoined = |&slot: &u32| {
            let cluster = self.table[slot as usize];
            cluster.has(Cluster::LINKED) && !cluster.has(Cluster::JOINED) && self.is_needed(slot)
        };
        let unjoined = (START + 1..self.table.len() as u32).find(is_unjoined);
        unjoined.map_or(Ok(()), |slot| Err(self.contradiction(slot, slot)))
    }

    #[inline]
    fn zone(&self, slot: u32) -> Zone {
        self.table[slot as usize].zone()
    }

    /// Reserves a range of the linearization for each value's operations. Fails if the history is
    /// not linearizable.
    pub(super) fn arrange(mut self, timeline: ZoneTimeline) -> Result<Arrangement, ZoneError> {
        let mut place = 0;
        self.assign_positions(START, &mut place);
        let swept = timeline.sweep(&mut self, Self::zone, |clusters, chain| {
            clusters.assign_positions(chain, &mut place);
        });
        // Reuse the timeline's allocation for the linearization.
        let mut order = swept.map_err(|[one, other]| self.contradiction(one, other))?;
        order.resize(place as usize, 0);
        Ok(Arrangement { clusters: self, order })
    }

    /// Reserves consecutive ranges of the linearization, starting at `place`, for the operations on
    /// `head` and on the values that directly replace it.
    #[inline]
    fn assign_positions(&mut self, head: u32, place: &mut u32) {
        let mut slot = head;
        loop {
            let cluster = &mut self.table[slot as usize];
            cluster.ends = [*place, *place + u32::from(cluster.has(Cluster::HAS_WRITER))];
            *place += cluster.members & Cluster::COUNT;
            slot = self.next(slot);
            if slot == NONE {
                return;
            }
        }
    }

    /// Returns the values that the register may hold at the end of a linearizable history,
    /// including those that indeterminate operations may still write.
    pub(super) fn ends(&self) -> Vec<u32> {
        let written = START + 1..self.table.len() as u32;
        let heads =
            || written.clone().filter(|&slot| !self.table[slot as usize].has(Cluster::LINKED));
        // A sequence of values that directly replace each other can come last unless an operation
        // on some other value was invoked after the sequence's first completion.
        let (mut latest, mut other, mut head_of_latest) = (0, 0, START);
        for head in heads().filter(|&head| self.is_needed(head)) {
            let last = self.zone(head).last;
            other = other.max(last.min(latest));
            if head_of_latest == START || last > latest {
                (latest, head_of_latest) = (last, head);
            }
        }
        let can_be_last = |&head: &u32| match self.is_needed(head) {
            true => self.zone(head).first > if head == head_of_latest { other } else { latest },
            // An unobserved indeterminate write may have taken effect last.
            false => self.table[head as usize].has(Cluster::HAS_WRITER),
        };
        let mut ends: Vec<u32> = heads().filter(can_be_last).map(|head| self.end(head)).collect();
        if head_of_latest == START {
            ends.push(self.end(START));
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

    /// Follows the values that directly replace `head`, one after another, and returns the last
    /// one.
    fn end(&self, head: u32) -> u32 {
        let mut slot = head;
        while self.next(slot) != NONE {
            slot = self.next(slot);
        }
        slot
    }
}

/// A linearization under construction. A range is reserved for each value, and the operations are
/// then filled in.
#[derive(Debug)]
pub(super) struct Arrangement {
    clusters: Clusters,
    order: Vec<u32>,
}

impl Arrangement {
    /// Puts a write or a read of the value with index `slot` at its position in the linearization.
    /// Must be called in invocation order.
    #[inline]
    pub(super) fn place(&mut self, operation: u32, slot: usize, is_write: bool) {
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
