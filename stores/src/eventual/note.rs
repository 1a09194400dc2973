//! The events that an eventual node reports to logs, traces, coverage counters and invariants.

use std::fmt;

use crate::clock::dotted::Dotted;
use crate::kv::Key;
use crate::replica::NodeId;

/// An event at a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Note {
    /// A key has several concurrent values.
    Siblings {
        /// The key.
        key: Key,
        /// Their number.
        count: usize,
    },
    /// A message was ignored because it is older than the grace period.
    TooOld {
        /// The sender.
        from: NodeId,
    },
    /// A request was given up because too few nodes answered.
    GivenUp {
        /// Its key.
        key: Key,
    },
    /// A read has updated nodes with an older state.
    Repaired {
        /// The key.
        key: Key,
        /// How many nodes.
        nodes: usize,
    },
    /// Unconfirmed keys are sent to a peer again.
    HandedOff {
        /// The peer.
        to: NodeId,
        /// How many keys.
        keys: usize,
    },
    /// Anti-entropy found keys in which a peer differs.
    Differs {
        /// The peer.
        from: NodeId,
        /// How many keys.
        keys: usize,
    },
    /// A deleted key was removed.
    Collected {
        /// The key.
        key: Key,
        /// The changes in its state.
        seen: Dotted,
        /// Whether it had a value after all.
        had_value: bool,
    },
    /// A peer has sent an invalid message.
    Nonsense {
        /// The peer.
        from: NodeId,
        /// What is wrong with it.
        why: &'static str,
    },
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Note::Siblings { key, count } => write!(f, "keeps {count} concurrent values of {key}"),
            Note::TooOld { from } => write!(f, "takes no message from {from} that is so late"),
            Note::GivenUp { key } => write!(f, "gives up a request for {key}"),
            Note::Repaired { key, nodes } => write!(f, "repairs {key} at {nodes} nodes"),
            Note::HandedOff { to, keys } => write!(f, "hands {keys} keys off to {to}"),
            Note::Differs { from, keys } => write!(f, "differs from {from} in {keys} keys"),
            Note::Collected { key, .. } => write!(f, "forgets the deleted key {key}"),
            Note::Nonsense { from, why } => write!(f, "refuses a message of {from}: {why}"),
        }
    }
}
