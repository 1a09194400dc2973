//! The messages between nodes.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::object::Object;
use crate::clock::dotted::Dotted;
use crate::clock::hybrid::Stamp;
use crate::kv::Key;

/// A message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    /// When it was sent, by the sender's hybrid logical clock.
    pub at: Stamp,
    /// Its content.
    pub body: Body,
}

/// The content of a message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Body {
    /// Asks to merge a state, and to confirm it when it is durable.
    Store {
        /// The key.
        key: Key,
        /// The sender's state of it.
        object: Arc<Object>,
    },
    /// Confirms that a state is durable.
    Stored {
        /// The key.
        key: Key,
        /// The changes in the sender's state of it.
        seen: Dotted,
    },
    /// Asks for the state of a key.
    Fetch {
        /// The key.
        key: Key,
        /// The number of the read.
        read: u64,
    },
    /// The state of a key.
    Fetched {
        /// The key.
        key: Key,
        /// The number of the [`Body::Fetch`] that it answers.
        read: u64,
        /// The sender's state.
        object: Arc<Object>,
    },
    /// The leaves of the sender's tree of digests.
    Leaves(Vec<u64>),
    /// The sender's keys in the leaves that differ from the receiver's.
    Keys {
        /// The leaves.
        leaves: Vec<usize>,
        /// The keys, each with the digest of its state.
        keys: Vec<(Key, u64)>,
    },
    /// Asks to merge a state, and to answer with the receiver's if that has more.
    Exchange {
        /// The key.
        key: Key,
        /// The sender's state of it; empty if there is none.
        object: Arc<Object>,
    },
    /// Asks whether the receiver has the same state of a deleted key.
    Dead {
        /// The key.
        key: Key,
        /// The digest of the sender's state.
        digest: u64,
    },
    /// Confirms that it has, on its disk.
    IsDead {
        /// The key.
        key: Key,
        /// The digest of both states.
        digest: u64,
    },
    /// Asks to remove a deleted key that all nodes have confirmed, if its state is still this one.
    Collect {
        /// The key.
        key: Key,
        /// The digest of the state.
        digest: u64,
    },
}
