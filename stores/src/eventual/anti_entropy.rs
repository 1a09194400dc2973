//! Anti-entropy: pairs of nodes compare their data and exchange the differences.
//!
//! Dynamo, §4.7, after Demers et al., "Epidemic Algorithms for Replicated Database Maintenance",
//! PODC 1987 (push-pull with a random partner). An exchange has three rounds: the Merkle tree's
//! leaves, the keys in the leaves that differ, and the states of the keys that differ.

use std::collections::BTreeSet;

use rand::RngExt;
use rustc_hash::FxHashMap;

use super::Eventual;
use super::events::Note;
use super::message::Body;
use super::mutants::Bug;
use super::object::Object;
use crate::kv::Key;
use crate::replica::NodeId;
use crate::replica::effects::Effects;

impl Eventual {
    /// Starts an anti-entropy exchange by sending the Merkle tree's leaf hashes to a random peer.
    pub(super) fn start_anti_entropy(&mut self, out: &mut Effects<Self>) {
        self.set_anti_entropy_timer(out);
        if self.others.is_empty() {
            return;
        }
        let peer = self.others[self.rng.random_range(0..self.others.len())];
        self.send(peer, Body::Leaves(self.tree.digests().to_vec()), out);
    }

    /// Compares a peer's Merkle leaf hashes with the local ones, and responds with the keys under
    /// the leaves that differ, as many as fit in one message.
    pub(super) fn on_merkle_leaves(
        &mut self,
        from: NodeId,
        theirs: &[u64],
        out: &mut Effects<Self>,
    ) {
        let own = self.tree.digests();
        let count = own.len();
        if theirs.len() != count {
            let why = "the sender's Merkle tree has a different number of leaves";
            return out.note(Note::Nonsense { from, why });
        }
        // Start at a random leaf, so that leaves that always differ do not starve the others.
        let start = self.rng.random_range(0..count);
        let mut differing: Vec<usize> = (0..count)
            .map(|at| (start + at) % count)
            .filter(|at| own[*at] != theirs[*at])
            .collect();
        planted!(self.options, LeafSkipped => differing.retain(|leaf| leaf % 4 != 0));
        if differing.is_empty() {
            return;
        }
        let (mut leaves, mut keys) = (Vec::new(), Vec::new());
        for leaf in differing {
            let before = keys.len();
            keys.extend(self.tree.leaf(leaf).map(|(key, stored)| (key.clone(), stored.digest)));
            if !leaves.is_empty() && keys.len() > self.options.keys_max {
                keys.truncate(before);
                break;
            }
            leaves.push(leaf);
        }
        self.send(from, Body::Keys { leaves, keys }, out);
    }

    /// Compares a peer's per-key hashes with the local ones, and sends the local state of each key
    /// that differs or that only one of the two nodes has.
    pub(super) fn on_key_digests(
        &mut self,
        from: NodeId,
        leaves: &[usize],
        theirs: Vec<(Key, u64)>,
        out: &mut Effects<Self>,
    ) {
        let mut theirs: FxHashMap<Key, u64> = theirs.into_iter().collect();
        let mut differing = BTreeSet::new();
        for (key, stored) in leaves.iter().flat_map(|leaf| self.tree.leaf(*leaf)) {
            if theirs.remove(key) != Some(stored.digest) {
                differing.insert(key.clone());
            }
        }
        differing.extend(theirs.into_keys());
        if differing.is_empty() {
            return;
        }
        out.note(Note::Differs { from, keys: differing.len() });
        for key in differing.into_iter().take(self.options.keys_max) {
            let object = self.object(&key);
            self.send(from, Body::Exchange { key, object }, out);
        }
    }

    /// Merges a peer's state of a key during anti-entropy. Responds with the merged state if the
    /// peer lacks part of it, and otherwise with an acknowledgement.
    pub(super) fn on_anti_entropy_state(
        &mut self,
        from: NodeId,
        key: Key,
        theirs: &Object,
        out: &mut Effects<Self>,
    ) {
        self.merge_peer_state(&key, theirs, out);
        let own = self.object(&key);
        if *own == *theirs {
            self.send_write_ack(from, key, out);
        } else {
            self.send(from, Body::Store { key, object: own }, out);
        }
    }
}
