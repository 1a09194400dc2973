//! Independence between operations, for partial-order reduction and backjumping.
//!
//! A *place* is a part of the state, such as one key. Operations that touch no common place are
//! independent, so swapping them has no observable effect (Mazurkiewicz, "Trace theory", 1987).
//! This allows two reductions.
//!
//! - *Persistent sets* (Godefroid, "Partial-order methods for the verification of concurrent
//!   systems", 1996). Only pending operations that share a place with the returning operation,
//!   directly or transitively, need to be tried before it. All others can follow it. Pending reads
//!   count too: a read of two places may constrain the order of an update on each.
//! - *Conflict-directed backjumping* (Prosser, "Hybrid algorithms for the constraint satisfaction
//!   problem", 1993). Operations are partitioned into groups that never share a place. If every
//!   branch from a search configuration fails, its *conflict set* holds the groups of the
//!   operations that could not be linearized. A different choice in any other group would not have
//!   helped.

use rustc_hash::FxHashMap;

use super::timeline::{PendingOperations, is_bit_set, set_bit, set_bit_indices};
use crate::model::{Call, Specification};

/// A bit set of operation groups, where operations in different groups touch disjoint parts of the
/// state. If there are more groups than bits, several groups share a bit.
pub(super) type GroupSet = u32;

/// The bit set that contains every group of operations.
pub(super) const ALL_GROUPS: GroupSet = GroupSet::MAX;

/// The parts of the state, such as keys, that each operation touches.
#[derive(Debug)]
pub(super) struct OperationFootprints {
    /// IDs of the parts of the state that the operations touch, concatenated. `first` holds the
    /// offset at which each operation's IDs start.
    touched: Vec<u32>,
    first: Vec<u32>,
    /// The group of each operation, as a bit set with one bit. Operations in different groups are
    /// independent.
    groups: Vec<GroupSet>,
}

impl OperationFootprints {
    /// Collects the parts of the state that each of `calls` touches. Returns `None` if an operation
    /// touches the whole state, or if there are fewer than two parts, because no operations are
    /// independent then.
    pub(super) fn new<S: Specification>(
        specification: &S,
        calls: &[Call<S::Operation>],
    ) -> Option<Self> {
        let mut numbers: FxHashMap<u64, u32> = FxHashMap::default();
        let (mut touched, mut first) = (Vec::new(), vec![0]);
        for call in calls {
            for place in specification.places(&call.operation)? {
                let next = numbers.len() as u32;
                touched.push(*numbers.entry(place).or_insert(next));
            }
            first.push(touched.len() as u32);
        }
        let mut places = OperationFootprints { touched, first, groups: Vec::new() };
        places.groups = places.find_groups(calls.len(), numbers.len());
        (numbers.len() > 1).then_some(places)
    }

    /// Partitions the operations into mutually independent groups, and returns each operation's
    /// group. Union-find merges the parts of the state that one operation touches together.
    fn find_groups(&self, operations: usize, places: usize) -> Vec<GroupSet> {
        let mut parent: Vec<u32> = (0..places as u32).collect();
        let root = |parent: &mut [u32], mut place: u32| {
            while parent[place as usize] != place {
                parent[place as usize] = parent[parent[place as usize] as usize];
                place = parent[place as usize];
            }
            place
        };
        for op in 0..operations as u32 {
            if let [one, others @ ..] = self.locations_of(op) {
                for other in others {
                    let (one, other) = (root(&mut parent, *one), root(&mut parent, *other));
                    parent[other as usize] = one;
                }
            }
        }
        let group = |op: u32| {
            self.locations_of(op)
                .first()
                .map_or(0, |&place| 1 << (root(&mut parent, place) % GroupSet::BITS))
        };
        (0..operations as u32).map(group).collect()
    }

    /// Returns the IDs of the parts of the state that `op` touches.
    fn locations_of(&self, op: u32) -> &[u32] {
        &self.touched[self.first[op as usize] as usize..self.first[op as usize + 1] as usize]
    }

    /// Returns the group of `op`, as a bit set with one bit. Operations in other groups are
    /// independent of `op`.
    pub(super) fn dependency_group(&self, op: u32) -> GroupSet {
        self.groups[op as usize]
    }

    /// Returns a bit set of the pending, unlinearized operations that conflict with `op`, directly
    /// or transitively. Two operations conflict if they touch the same part of the state.
    pub(super) fn dependent_pending_ops(
        &self,
        op: u32,
        window: &PendingOperations,
        mask: &[u64],
    ) -> Vec<u64> {
        let mut related = vec![0; mask.len()];
        let mut places = self.locations_of(op).to_vec();
        let mut is_growing = true;
        while std::mem::take(&mut is_growing) {
            for word in 0..mask.len() {
                for slot in
                    set_bit_indices(window.pending[word] & !mask[word] & !related[word], word)
                {
                    let touched = self.locations_of(window.operation_in_slot(slot));
                    if !is_bit_set(&related, slot)
                        && touched.iter().any(|place| places.contains(place))
                    {
                        set_bit(&mut related, slot, true);
                        is_growing |= touched.len() > 1;
                        let new = touched.iter().filter(|place| !places.contains(place));
                        let new: Vec<u32> = new.copied().collect();
                        places.extend(new);
                    }
                }
            }
        }
        related
    }
}
