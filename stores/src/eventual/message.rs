//! Peer messages of the eventual store.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::object::Object;
use crate::clock::dotted::Dotted;
use crate::clock::hybrid::Stamp;
use crate::kv::Key;

/// A peer message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    /// Send time on the sender's hybrid logical clock.
    pub at: Stamp,
    /// The message's type and payload.
    pub body: Body,
}

impl Message {
    /// Returns the message's kind and its most important fields.
    pub(super) fn label(&self) -> String {
        match &self.body {
            Body::Store { key, .. } => format!("store {key}"),
            Body::Stored { key, .. } => format!("stored {key}"),
            Body::Fetch { key, .. } => format!("fetch {key}"),
            Body::Fetched { key, .. } => format!("value of {key}"),
            Body::Leaves(_) => "anti-entropy: Merkle leaves".to_owned(),
            Body::Keys { .. } => "anti-entropy: key digests".to_owned(),
            Body::Exchange { key, .. } => format!("anti-entropy: exchange {key}"),
            Body::Dead { key, .. } => format!("ask for the tombstone of {key}"),
            Body::IsDead { key, .. } => format!("confirm the tombstone of {key}"),
            Body::Collect { key, .. } => format!("collect the tombstone of {key}"),
        }
    }
}

/// The type and payload of a message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Body {
    /// Asks the recipient to merge a state and to acknowledge it once it is durable.
    Store {
        /// The key.
        key: Key,
        /// The sender's state of the key.
        object: Arc<Object>,
    },
    /// Acknowledges that a state is durable.
    Stored {
        /// The key.
        key: Key,
        /// Version vector of the state that the sender has stored.
        seen: Dotted,
    },
    /// Requests the recipient's state of a key.
    Fetch {
        /// The key.
        key: Key,
        /// ID of the client read that needs the state. The response echoes it.
        read: u64,
    },
    /// Response to [`Body::Fetch`].
    Fetched {
        /// The key.
        key: Key,
        /// ID of the client read, echoed from the request.
        read: u64,
        /// The sender's state of the key.
        object: Arc<Object>,
    },
    /// Anti-entropy, round 1: the leaf hashes of the sender's Merkle tree.
    Leaves(Vec<u64>),
    /// Anti-entropy, round 2: the sender's keys under the Merkle leaves whose hashes differ from
    /// the recipient's.
    Keys {
        /// Indices of the Merkle leaves whose hashes differ.
        leaves: Vec<usize>,
        /// The keys, each with the digest of its state.
        keys: Vec<(Key, u64)>,
    },
    /// Anti-entropy, round 3: asks the recipient to merge a state, and to send back the result if
    /// it differs.
    Exchange {
        /// The key.
        key: Key,
        /// The sender's state of the key; empty if the sender does not have the key.
        object: Arc<Object>,
    },
    /// Asks whether the recipient has the same tombstone for a key.
    Dead {
        /// The key.
        key: Key,
        /// Hash of the sender's tombstone.
        digest: u64,
    },
    /// Acknowledges that the sender has the same tombstone on disk.
    IsDead {
        /// The key.
        key: Key,
        /// Hash of the tombstone that both nodes hold.
        digest: u64,
    },
    /// Asks the recipient to remove a tombstone that all nodes have acknowledged, unless the key
    /// has changed since.
    Collect {
        /// The key.
        key: Key,
        /// Digest of the acknowledged tombstone.
        digest: u64,
    },
}
