//! Hinted handoff: a node remembers the keys that a peer has not acknowledged, and resends them
//! once the peer is reachable.
//!
//! Dynamo, §4.6, in Cassandra's variant: every node replicates every key, so the hint stays on the
//! write's coordinator, and no substitute node stores the write. A hint is only a key; the node
//! sends the key's current state, which includes the missed updates. Hints are not durable; after a
//! crash, anti-entropy repairs the remaining differences.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::Eventual;
use super::events::Note;
use super::message::Body;
use super::mutants::Bug;
use super::object::Object;
use crate::kv::Key;
use crate::replica::effects::Effects;
use crate::replica::{NodeId, Time};

/// Maximum number of unacknowledged keys that hinted handoff resends to one peer at a time.
const HANDOFF_BATCH_MAX: usize = 64;

/// A peer is considered alive if it has sent a message within this multiple of
/// [`super::Options::resend_after`].
const PEER_ALIVE_RESEND_INTERVALS: u32 = 5;

/// The keys that each peer has not yet acknowledged.
#[derive(Clone, Debug, Default)]
pub(super) struct HandoffHints {
    /// Time at which each key was last sent to each peer.
    keys: BTreeMap<NodeId, BTreeMap<Key, Time>>,
    /// Time of the last message from each peer.
    last_heard: BTreeMap<NodeId, Time>,
}

impl HandoffHints {
    /// Records that a message from `peer` has arrived.
    pub(super) fn record_contact(&mut self, peer: NodeId, now: Time) {
        self.last_heard.insert(peer, now);
    }

    /// Records a hint that `key` was sent to `peer` and is not yet acknowledged. No hint is added
    /// if `peer` already has `max_hints` hints.
    fn record_sent(&mut self, peer: NodeId, key: &Key, now: Time, max_hints: usize) {
        let keys = self.keys.entry(peer).or_default();
        if keys.len() < max_hints || keys.contains_key(key) {
            keys.insert(key.clone(), now);
        }
    }

    /// Removes the hint for `key`, because `peer` has acknowledged this node's state of the key.
    pub(super) fn record_ack(&mut self, peer: NodeId, key: &Key) {
        if let Some(keys) = self.keys.get_mut(&peer) {
            keys.remove(key);
        }
    }

    /// Returns the keys to resend to `peer`: those unacknowledged for at least `after`. Returns
    /// none if `peer` has not been heard from recently.
    fn keys_to_resend(&self, peer: NodeId, now: Time, after: Duration) -> Vec<Key> {
        let Some(keys) = self.keys.get(&peer).filter(|keys| !keys.is_empty()) else {
            return Vec::new();
        };
        let is_alive = self
            .last_heard
            .get(&peer)
            .is_some_and(|last_heard| now < *last_heard + after * PEER_ALIVE_RESEND_INTERVALS);
        let due = keys.iter().take_while(|_| is_alive).filter(|(_, sent)| **sent + after <= now);
        due.take(HANDOFF_BATCH_MAX).map(|(key, _)| key.clone()).collect()
    }
}

impl Eventual {
    /// Sends the state of `key` to all peers. If hinted handoff is enabled, also records a hint for
    /// each peer, which is kept until that peer acknowledges the state.
    pub(super) fn replicate_to_peers(
        &mut self,
        key: &Key,
        object: &Arc<Object>,
        out: &mut Effects<Self>,
    ) {
        let body = Body::Store { key: key.clone(), object: object.clone() };
        self.broadcast(&body, out);
        if self.options.settings.handoff {
            for peer in &self.others {
                self.hints.record_sent(*peer, key, self.now, self.options.hints_max);
            }
        }
    }

    /// Resends unacknowledged keys to the peers that are alive.
    pub(super) fn resend_hinted_keys(&mut self, out: &mut Effects<Self>) {
        for index in 0..self.others.len() {
            let peer = self.others[index];
            let due = self.hints.keys_to_resend(peer, self.now, self.options.resend_after);
            if due.is_empty() {
                continue;
            }
            out.note(Note::HandedOff { to: peer, keys: due.len() });
            for key in due {
                planted!(self.options, HintRestamped => self.rewrite_with_new_timestamp(&key, out));
                let object = self.object(&key);
                self.hints.record_sent(peer, &key, self.now, self.options.hints_max);
                self.send(peer, Body::Store { key, object }, out);
            }
        }
    }
}
