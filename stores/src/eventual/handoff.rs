//! Hinted handoff: keys that a peer has not confirmed are remembered, and sent again when it
//! responds.
//!
//! Dynamo, §4.6, in Cassandra's variant: every node is a replica of every key, so the hint stays at
//! the node that accepted the write, and no other node stores the write in place of the missing
//! one. A hint is only a key: the current state is sent, which includes the missed changes. Hints
//! are not durable; after a crash anti-entropy does the rest.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::message::Body;
use super::mutants::Bug;
use super::object::{Object, Replaced, Version};
use super::{Eventual, Note};
use crate::kv::Key;
use crate::replica::{Effects, NodeId, Time};

/// The greatest number of keys that are sent to a peer at a time.
const BATCH: usize = 64;

/// A peer counts as up if it has sent a message within this multiple of
/// [`super::Options::resend_after`].
const THERE: u32 = 5;

/// The unconfirmed keys of all peers.
#[derive(Clone, Debug, Default)]
pub(super) struct Hints {
    /// When each key was sent last.
    keys: BTreeMap<NodeId, BTreeMap<Key, Time>>,
    /// When the last message of each peer arrived.
    heard: BTreeMap<NodeId, Time>,
}

impl Hints {
    /// Notes that a message of a peer has arrived.
    pub(super) fn heard(&mut self, peer: NodeId, now: Time) {
        self.heard.insert(peer, now);
    }

    /// Notes that a key was sent to a peer.
    fn sent(&mut self, peer: NodeId, key: &Key, now: Time, max: usize) {
        let keys = self.keys.entry(peer).or_default();
        if keys.len() < max || keys.contains_key(key) {
            keys.insert(key.clone(), now);
        }
    }

    /// Notes that a peer has this node's state of a key.
    pub(super) fn confirmed(&mut self, peer: NodeId, key: &Key) {
        if let Some(keys) = self.keys.get_mut(&peer) {
            keys.remove(key);
        }
    }

    /// The keys that a peer has not confirmed for this time, if the peer is up.
    fn due(&self, peer: NodeId, now: Time, after: Duration) -> Vec<Key> {
        let Some(keys) = self.keys.get(&peer).filter(|keys| !keys.is_empty()) else {
            return Vec::new();
        };
        let heard = self.heard.get(&peer).is_some_and(|heard| now < *heard + after * THERE);
        let due = keys.iter().take_while(|_| heard).filter(|(_, sent)| **sent + after <= now);
        due.take(BATCH).map(|(key, _)| key.clone()).collect()
    }
}

impl Eventual {
    /// Sends the state of a key to every other node, and remembers it until it is confirmed.
    pub(super) fn replicate(&mut self, key: &Key, object: &Arc<Object>, out: &mut Effects<Self>) {
        let body = Body::Store { key: key.clone(), object: object.clone() };
        self.broadcast(&body, out);
        if self.options.settings.handoff {
            for peer in &self.others {
                self.hints.sent(*peer, key, self.now, self.options.hints_max);
            }
        }
    }

    /// Sends unconfirmed keys again to peers that are up.
    pub(super) fn hand_off(&mut self, out: &mut Effects<Self>) {
        for place in 0..self.others.len() {
            let peer = self.others[place];
            let due = self.hints.due(peer, self.now, self.options.resend_after);
            if due.is_empty() {
                continue;
            }
            out.note(Note::HandedOff { to: peer, keys: due.len() });
            for key in due {
                if self.bug(Bug::HintRestamped) {
                    self.write_again(&key, out);
                }
                let object = self.object(&key);
                self.hints.sent(peer, &key, self.now, self.options.hints_max);
                self.send(peer, Body::Store { key, object }, out);
            }
        }
    }

    /// A planted bug: a handoff that counts as a new write.
    fn write_again(&mut self, key: &Key, out: &mut Effects<Self>) {
        let Some(value) = self.held(key).and_then(Object::latest).map(|last| last.value.clone())
        else {
            return;
        };
        self.change(
            key,
            |object, dot, at, rule| {
                let seen = object.seen.clone();
                object.write(Version { dot, at, value }, Replaced::Seen(&seen), rule);
            },
            out,
        );
    }
}
