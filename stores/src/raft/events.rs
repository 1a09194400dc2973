//! Diagnostic events that a Raft node emits. They are used for logging, tracing, coverage counters
//! and invariant checks.

use std::fmt;
use std::sync::Arc;

use super::log::{EntryId, Index, Term};
use super::membership::Membership;
use crate::replica::NodeId;

/// A diagnostic event at a Raft node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Note {
    /// The node started collecting pre-votes.
    PreElectionStarted {
        /// The term in which the node would start an election.
        term: Term,
    },
    /// The node started an election.
    ElectionStarted {
        /// The term of the election.
        term: Term,
    },
    /// The node granted its vote.
    VoteGranted {
        /// The term of the vote.
        term: Term,
        /// The candidate that received the vote.
        candidate: NodeId,
    },
    /// The node won an election.
    BecameLeader {
        /// The term in which the node is the leader.
        term: Term,
        /// Index of the node's last log entry at the time of the election.
        last_index: Index,
    },
    /// The node stepped down as leader.
    SteppedDown {
        /// The higher term that deposed the leader, or its own term if it stepped down by itself.
        term: Term,
        /// Number of pending writes, whose outcome is indeterminate.
        writes: usize,
        /// Number of pending reads.
        reads: usize,
    },
    /// The node started following a new leader.
    Follows {
        /// The leader's term.
        term: Term,
        /// The new leader.
        leader: NodeId,
    },
    /// The node removed entries that conflict with the leader's log.
    Truncated {
        /// Index of the first removed entry.
        from: Index,
        /// Index of the last removed entry.
        to: Index,
    },
    /// The node compacted its log into a snapshot.
    Compacted {
        /// The last entry that the snapshot covers.
        last: EntryId,
    },
    /// The leader started sending its snapshot to a follower that needs compacted entries.
    SnapshotSent {
        /// The follower that receives the snapshot.
        to: NodeId,
        /// The last entry that the snapshot covers.
        last: EntryId,
    },
    /// The node installed a snapshot from the leader.
    SnapshotInstalled {
        /// The last entry that the snapshot covers.
        last: EntryId,
    },
    /// The leader sent TimeoutNow to transfer its leadership.
    TimeoutNow {
        /// The target of the leadership transfer.
        to: NodeId,
    },
    /// The node switched to a new cluster configuration.
    MembersChanged {
        /// The new cluster configuration.
        members: Arc<Membership>,
    },
    /// The node rejected a message that no correct leader sends, which indicates a protocol bug.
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
            Note::PreElectionStarted { term } => {
                write!(f, "requests pre-votes for term {term}")
            }
            Note::ElectionStarted { term } => write!(f, "stands for election in term {term}"),
            Note::VoteGranted { term, candidate } => {
                write!(f, "votes for {candidate} in term {term}")
            }
            Note::BecameLeader { term, last_index } => {
                write!(f, "leads term {term}; its log ends at entry {last_index}")
            }
            Note::SteppedDown { term, writes, reads } => write!(
                f,
                "steps down in term {term}, leaving {writes} writes indeterminate and {reads} \
                 reads unanswered"
            ),
            Note::Follows { term, leader } => write!(f, "follows {leader} in term {term}"),
            Note::Truncated { from, to } => write!(f, "truncates log entries {from} to {to}"),
            Note::Compacted { last } => {
                write!(f, "compacts its log up to entry {}", last.index)
            }
            Note::SnapshotSent { to, last } => {
                write!(f, "sends {to} its snapshot of entries up to {}", last.index)
            }
            Note::SnapshotInstalled { last } => {
                write!(f, "installs a snapshot of entries up to {}", last.index)
            }
            Note::TimeoutNow { to } => write!(f, "sends TimeoutNow to {to} to transfer leadership"),
            Note::MembersChanged { members } => {
                let list = |nodes: &[NodeId]| {
                    nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
                };
                let (voters, learners) = (list(&members.voters), list(&members.learners));
                write!(f, "uses a configuration with voters {voters}")?;
                if learners.is_empty() { Ok(()) } else { write!(f, " and learners {learners}") }
            }
            Note::Nonsense { from, why } => write!(f, "rejects a message from {from}: {why}"),
        }
    }
}
