//! A Merkle tree of a node's data, with two levels below its root.
//!
//! Dynamo, §4.7. Keys are assigned to leaves by hash, so two nodes that differ in a few keys differ
//! in only a few leaves. A leaf is the XOR of its keys' digests, so an update takes constant time.

use std::hash::{Hash, Hasher};

use super::object::FnvHasher;

/// A Merkle tree, stored as the digests of its leaves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct MerkleTree(Vec<u64>);

impl MerkleTree {
    /// Creates an empty tree with `leaves` leaves, but at least one.
    pub(super) fn new(leaves: usize) -> Self {
        MerkleTree(vec![0; leaves.max(1)])
    }

    /// Returns the index of the leaf that covers `key`.
    pub(super) fn leaf_index(&self, key: &str) -> usize {
        let mut hasher = FnvHasher::default();
        key.hash(&mut hasher);
        (hasher.finish() % self.0.len() as u64) as usize
    }

    /// XORs `digest` into the hash of the leaf that covers `key`. Calling this again with the same
    /// digest undoes it.
    pub(super) fn xor_digest(&mut self, key: &str, digest: u64) {
        let leaf = self.leaf_index(key);
        self.0[leaf] ^= digest;
    }

    /// Returns the digests of the leaves.
    pub(super) fn leaves(&self) -> &[u64] {
        &self.0
    }

    /// Returns the root digest, which covers all data.
    pub(super) fn root(&self) -> u64 {
        let mut hasher = FnvHasher::default();
        self.0.hash(&mut hasher);
        hasher.finish()
    }
}
