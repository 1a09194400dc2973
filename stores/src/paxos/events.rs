//! Diagnostic events that a CASPaxos node emits. They are used for logging, tracing, coverage
//! counters and invariant checks.

use std::fmt;
use std::sync::Arc;

use super::membership::{Configuration, Members};
use super::message::Ballot;
use crate::kv::Key;
use crate::replica::NodeId;

/// A diagnostic event at a CASPaxos node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Note {
    /// The node started Paxos phase 1 (prepare).
    Prepared {
        /// The key.
        key: Key,
        /// The proposal's ballot.
        ballot: Ballot,
    },
    /// The node proposed a state (phase 2).
    Proposed {
        /// The key.
        key: Key,
        /// The proposal's ballot.
        ballot: Ballot,
        /// Ballot of the state on which the proposal is based.
        parent: Ballot,
        /// The acceptors whose promises were counted; empty if phase 1 was skipped.
        promised: Vec<NodeId>,
        /// Number of requests in the proposal.
        requests: usize,
        /// Whether phase 1 was skipped.
        at_once: bool,
    },
    /// The node's proposal was chosen.
    Chosen {
        /// The key.
        key: Key,
        /// The chosen ballot.
        ballot: Ballot,
        /// The acceptors whose acceptances were counted.
        accepted: Vec<NodeId>,
    },
    /// The node forwarded requests to another proposer.
    Entrusted {
        /// The key.
        key: Key,
        /// The node that received the requests.
        to: NodeId,
        /// Number of requests forwarded.
        requests: usize,
    },
    /// A request that this node had forwarded to another proposer succeeded.
    Answered {
        /// The key.
        key: Key,
        /// The node that proposed the request.
        by: NodeId,
    },
    /// The node abandoned a proposal, usually because a higher ballot preempted it.
    Overtaken {
        /// The key.
        key: Key,
        /// The proposal's ballot.
        ballot: Ballot,
        /// The highest conflicting ballot.
        by: Ballot,
        /// Number of consecutive proposals for the key that the node has abandoned.
        times: u32,
    },
    /// Requests timed out without reaching a quorum.
    GaveUp {
        /// The key.
        key: Key,
        /// Number of requests that timed out.
        requests: usize,
    },
    /// A tombstone is about to be erased: all acceptors hold it, and no proposer has an older
    /// state.
    Collecting {
        /// The key.
        key: Key,
        /// The ballot of the tombstone.
        tombstone: Ballot,
        /// The proposers that have dropped their state for the key.
        retired: Vec<NodeId>,
    },
    /// All acceptors have erased the tombstone.
    Collected {
        /// The key.
        key: Key,
        /// The ballot of the tombstone.
        tombstone: Ballot,
    },
    /// Garbage collection of a tombstone was aborted, because a node did not respond or the key was
    /// used again.
    NotCollected {
        /// The key.
        key: Key,
    },
    /// The node ignored a proposal that was sent before a tombstone was garbage-collected.
    TooYoung {
        /// The key.
        key: Key,
        /// The proposer.
        from: NodeId,
    },
    /// The node adopted a new cluster configuration.
    Configured {
        /// The new cluster configuration.
        configuration: Arc<Configuration>,
        /// Whether this configuration adds the node to the cluster, in which case the node has
        /// discarded its old state.
        anew: bool,
    },
    /// The node started re-proposing every key for a membership change.
    Rescans {
        /// Number of keys to re-propose.
        keys: usize,
    },
    /// The node rejected a message that no correct node sends, which indicates a protocol bug.
    Nonsense {
        /// The sender.
        from: NodeId,
        /// Reason that the message is invalid.
        why: &'static str,
    },
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Note::Prepared { key, ballot } => {
                write!(f, "prepares {key} at ballot {ballot}", key = key.escape_debug())
            }
            Note::Proposed { key, ballot, parent, requests, at_once, .. } => {
                let suffix = if *at_once { ", skipping phase 1" } else { "" };
                write!(
                    f,
                    "proposes {requests} requests for {key} at ballot {ballot}, building on \
                     ballot {parent}{suffix}",
                    key = key.escape_debug()
                )
            }
            Note::Chosen { key, ballot, .. } => {
                write!(
                    f,
                    "learns that {key} is chosen at ballot {ballot}",
                    key = key.escape_debug()
                )
            }
            Note::Entrusted { key, to, requests } => {
                write!(
                    f,
                    "forwards {requests} requests for {key} to {to}",
                    key = key.escape_debug()
                )
            }
            Note::Answered { key, by } => {
                write!(
                    f,
                    "receives the result of a forwarded request for {key} from {by}",
                    key = key.escape_debug()
                )
            }
            Note::Overtaken { key, ballot, by, times } => {
                write!(
                    f,
                    "abandons ballot {ballot} for {key}, preempted by ballot {by} ({times} \
                     conflicts in a row)",
                    key = key.escape_debug()
                )
            }
            Note::GaveUp { key, requests } => {
                write!(
                    f,
                    "fails {requests} requests for {key} after a timeout",
                    key = key.escape_debug()
                )
            }
            Note::Collecting { key, tombstone, .. } => {
                write!(
                    f,
                    "starts erasing the tombstone of {key} at ballot {tombstone}",
                    key = key.escape_debug()
                )
            }
            Note::Collected { key, tombstone } => {
                write!(
                    f,
                    "has erased the tombstone of {key} at ballot {tombstone}",
                    key = key.escape_debug()
                )
            }
            Note::NotCollected { key } => {
                write!(
                    f,
                    "aborts garbage collection of the tombstone of {key}",
                    key = key.escape_debug()
                )
            }
            Note::TooYoung { key, from } => {
                write!(
                    f,
                    "ignores a proposal for {key} that {from} sent before a tombstone was \
                     garbage-collected",
                    key = key.escape_debug()
                )
            }
            Note::Configured { configuration, anew } => {
                let suffix = if *anew { ", and joins the cluster with an empty state" } else { "" };
                let nodes = |members: &Members| {
                    let names: Vec<String> =
                        members.nodes.keys().map(ToString::to_string).collect();
                    names.join(" ")
                };
                write!(
                    f,
                    "adopts configuration {}: {}",
                    configuration.epoch,
                    nodes(&configuration.members)
                )?;
                if let Some(next) = &configuration.next {
                    write!(f, ", changing to {}", nodes(next))?;
                }
                f.write_str(suffix)
            }
            Note::Rescans { keys } => write!(f, "re-proposes {keys} keys for a membership change"),
            Note::Nonsense { from, why } => write!(f, "rejects a message from {from}: {why}"),
        }
    }
}
