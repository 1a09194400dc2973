//! A node's data in memory, as a Merkle tree with two levels below its root.
//!
//! Dynamo, §4.7. Keys are assigned to leaves by hash, so two nodes that differ in a few keys differ
//! in only a few leaves, and need not look at the other keys. A leaf's digest is the XOR of its keys'
//! digests, so an update does not depend on the other keys either.

use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use super::object::{FnvHasher, Object};
use crate::kv::Key;
use crate::replica::Ticket;

/// A key's state, with its hash.
#[derive(Clone, Debug)]
pub(super) struct StoredObject {
    pub(super) object: Arc<Object>,
    pub(super) digest: u64,
    /// Sequence number of the disk write that persists this state.
    pub(super) ticket: Ticket,
}

/// The states of all keys, by leaf.
#[derive(Clone, Debug)]
pub(super) struct MerkleTree {
    leaves: Vec<BTreeMap<Key, StoredObject>>,
    /// The digest of each leaf.
    digests: Vec<u64>,
}

impl MerkleTree {
    /// Creates an empty tree with `leaves` leaves, but at least one.
    pub(super) fn new(leaves: usize) -> Self {
        let count = leaves.max(1);
        MerkleTree { leaves: vec![BTreeMap::new(); count], digests: vec![0; count] }
    }

    /// Returns the index of the leaf that covers `key`.
    fn leaf_index(&self, key: &str) -> usize {
        let mut hasher = FnvHasher::default();
        key.hash(&mut hasher);
        (hasher.finish() % self.leaves.len() as u64) as usize
    }

    pub(super) fn get(&self, key: &Key) -> Option<&StoredObject> {
        self.leaves[self.leaf_index(key)].get(key)
    }

    /// Adds or replaces the state of `key`.
    pub(super) fn insert(&mut self, key: &Key, stored: StoredObject) {
        let leaf = self.leaf_index(key);
        self.digests[leaf] ^= stored.digest;
        if let Some(before) = self.leaves[leaf].insert(key.clone(), stored) {
            self.digests[leaf] ^= before.digest;
        }
    }

    pub(super) fn remove(&mut self, key: &Key) {
        let leaf = self.leaf_index(key);
        if let Some(before) = self.leaves[leaf].remove(key) {
            self.digests[leaf] ^= before.digest;
        }
    }

    /// Iterates over the keys under the leaf with this index, in order. A leaf that does not exist
    /// has none.
    pub(super) fn leaf(&self, index: usize) -> impl Iterator<Item = (&Key, &StoredObject)> {
        self.leaves.get(index).into_iter().flatten()
    }

    /// Returns the digests of the leaves.
    pub(super) fn digests(&self) -> &[u64] {
        &self.digests
    }

    /// Returns the root digest, which covers all data.
    pub(super) fn root(&self) -> u64 {
        let mut hasher = FnvHasher::default();
        self.digests.hash(&mut hasher);
        hasher.finish()
    }
}
