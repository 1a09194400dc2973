//! Sharding of a history by key. Each shard ([`Share`]) holds the operations on a subset of the
//! keys.
//!
//! Linearizability is local (Herlihy & Wing, TOPLAS 1990, theorem 1), so keys can be checked
//! independently, even on different machines. Keys are assigned round-robin in order of first
//! occurrence. Every reader of a history therefore computes the same assignment, and shards have
//! nearly equal numbers of keys.

use rustc_hash::FxHashMap;

use super::value::intern::ValueId;

/// One of several disjoint subsets (shards) of a history's keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Share {
    /// Index of this shard, starting at 0.
    pub index: u32,
    /// Total number of shards.
    pub count: u32,
}

/// Assigns the keys of a history to shards, round-robin.
#[derive(Debug)]
pub(super) struct KeyShardAssigner {
    share: Share,
    /// Index of each key in order of first occurrence.
    indices: FxHashMap<ValueId, u32>,
}

impl KeyShardAssigner {
    pub(super) fn of(share: Share) -> Self {
        KeyShardAssigner { share, indices: FxHashMap::default() }
    }

    /// Returns whether `key` belongs to this shard. Operations without a key count as one key.
    pub(super) fn is_in_shard(&mut self, key: ValueId) -> bool {
        let next = self.indices.len() as u32;
        let index = *self.indices.entry(key).or_insert(next);
        index % self.share.count == self.share.index
    }
}
