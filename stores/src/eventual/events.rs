//! Diagnostic events that a node of the eventual store emits. They are used for logging, tracing,
//! coverage counters and invariant checks.

use std::fmt;

use crate::clock::dotted::Dotted;
use crate::kv::Key;
use crate::replica::NodeId;

/// A diagnostic event at a node of the eventual store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Note {
    /// A key has several concurrent values.
    Siblings {
        /// The key.
        key: Key,
        /// Number of siblings.
        count: usize,
    },
    /// A message was ignored because it is older than the tombstone grace period, and so could
    /// resurrect a deleted key.
    TooOld {
        /// The sender.
        from: NodeId,
    },
    /// A request timed out because too few replicas responded.
    GivenUp {
        /// The request's key.
        key: Key,
    },
    /// Read repair updated stale replicas.
    Repaired {
        /// The key.
        key: Key,
        /// Number of replicas repaired.
        nodes: usize,
    },
    /// Hinted handoff resent unacknowledged keys to a peer.
    HandedOff {
        /// The peer to which the keys were resent.
        to: NodeId,
        /// Number of keys resent.
        keys: usize,
    },
    /// Anti-entropy found keys that differ from a peer's.
    Differs {
        /// The peer whose data was compared.
        from: NodeId,
        /// Number of keys that differ.
        keys: usize,
    },
    /// A deleted key was garbage-collected.
    Collected {
        /// The key.
        key: Key,
        /// Version vector of the removed state.
        seen: Dotted,
        /// Whether the key had a live value, which indicates a bug.
        had_value: bool,
    },
    /// A peer has sent an invalid message.
    Nonsense {
        /// The peer that sent the message.
        from: NodeId,
        /// Reason that the message is invalid.
        why: &'static str,
    },
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Note::Siblings { key, count } => write!(f, "keeps {count} concurrent values of {key}"),
            Note::TooOld { from } => {
                write!(f, "ignores a message from {from} older than the tombstone grace period")
            }
            Note::GivenUp { key } => write!(f, "fails a request for {key} after a timeout"),
            Note::Repaired { key, nodes } => write!(f, "read-repairs {key} on {nodes} nodes"),
            Note::HandedOff { to, keys } => {
                write!(f, "resends {keys} keys to {to} (hinted handoff)")
            }
            Note::Differs { from, keys } => {
                write!(f, "finds {keys} keys that differ from {from} (anti-entropy)")
            }
            Note::Collected { key, .. } => write!(f, "garbage-collects the deleted key {key}"),
            Note::Nonsense { from, why } => write!(f, "rejects a message from {from}: {why}"),
        }
    }
}
