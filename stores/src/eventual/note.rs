//! The events that an eventual node reports to logs, traces, coverage counters and invariants.

use std::fmt;

use crate::clock::dotted::Dotted;
use crate::kv::Key;
use crate::replica::NodeId;

/// An event at a node of the eventual store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Note {
    /// A key has several concurrent values.
    Siblings {
        /// The key.
        key: Key,
        /// Number of siblings.
        count: usize,
    },
    /// A message was ignored because it is older than the grace period.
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
        /// The peer.
        to: NodeId,
        /// Number of keys.
        keys: usize,
    },
    /// Anti-entropy found keys that differ from a peer's.
    Differs {
        /// The peer.
        from: NodeId,
        /// Number of keys.
        keys: usize,
    },
    /// A deleted key was garbage-collected.
    Collected {
        /// The key.
        key: Key,
        /// The updates included in the removed state.
        seen: Dotted,
        /// Whether the key had a live value, which indicates a bug.
        had_value: bool,
    },
    /// A peer has sent an invalid message.
    Nonsense {
        /// The peer.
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
                write!(f, "ignores a message from {from} that is older than the grace period")
            }
            Note::GivenUp { key } => write!(f, "times out a request for {key}"),
            Note::Repaired { key, nodes } => write!(f, "read-repairs {key} on {nodes} nodes"),
            Note::HandedOff { to, keys } => write!(f, "hands {keys} keys off to {to}"),
            Note::Differs { from, keys } => write!(f, "differs from {from} in {keys} keys"),
            Note::Collected { key, .. } => write!(f, "garbage-collects the deleted key {key}"),
            Note::Nonsense { from, why } => write!(f, "rejects a message from {from}: {why}"),
        }
    }
}
