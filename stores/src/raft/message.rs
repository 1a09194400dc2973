//! The messages between Raft nodes. Each RPC of the paper is a pair of one-way messages, so the
//! network can lose, delay or duplicate the request and the response independently.

use serde::{Deserialize, Serialize};

use super::log::{Entry, EntryId, Index, Term};

/// A message; every one carries its sender's term.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    /// The sender's term at the time of sending.
    pub term: Term,
    /// Content of the message.
    pub body: Body,
}

impl Message {
    /// Returns the message's kind and its most important fields.
    pub(super) fn label(&self) -> String {
        let answer = |granted: &bool| if *granted { "granted" } else { "refused" };
        let what = match &self.body {
            Body::RequestPreVote { .. } => "pre-vote request".to_owned(),
            Body::PreVote { granted } => format!("pre-vote {}", answer(granted)),
            Body::RequestVote { last_index, .. } => {
                format!("vote request with log up to {last_index}")
            }
            Body::Vote { granted } => format!("vote {}", answer(granted)),
            Body::Append { entries, .. } => match &entries[..] {
                [] => "heartbeat".to_owned(),
                [only] => format!("append {}", only.index),
                [first, .., last] => format!("append {}–{}", first.index, last.index),
            },
            Body::Appended { outcome: Outcome::Match { index }, .. } => {
                format!("log matches up to {index}")
            }
            Body::Appended { outcome: Outcome::Conflict { prev_index, .. }, .. } => {
                format!("log conflicts at {prev_index}")
            }
            Body::InstallSnapshot { chunk, .. } => {
                format!("chunk of snapshot {}", chunk.last.index)
            }
            Body::ChunkReceived { last, .. } => {
                format!("chunk of snapshot {} received", last.index)
            }
            Body::TimeoutNow => "leadership transfer".to_owned(),
            Body::Stale => "request rejected as outdated".to_owned(),
        };
        format!("{what}, term {}", self.term)
    }
}

/// The content of a message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Body {
    /// A node asks for a pre-vote: whether the receiver would vote for it in the next term (§9.6).
    RequestPreVote {
        /// Index of the sender's last log entry.
        last_index: Index,
        /// Term of the sender's last log entry.
        last_term: Term,
    },
    /// The response to [`Body::RequestPreVote`].
    PreVote {
        /// Whether the vote would be granted.
        granted: bool,
    },
    /// A candidate asks for a vote (§3.4, RequestVote).
    RequestVote {
        /// Index of the candidate's last log entry.
        last_index: Index,
        /// Term of the candidate's last log entry.
        last_term: Term,
        /// Whether the election is part of a leadership transfer (§3.10).
        transfer: bool,
    },
    /// The response to [`Body::RequestVote`].
    Vote {
        /// Whether the vote was granted.
        granted: bool,
    },
    /// A leader sends entries, or a heartbeat if there are none (§3.5, AppendEntries).
    Append {
        /// Index of the entry that precedes `entries`.
        prev_index: Index,
        /// Term of the leader's entry at `prev_index`.
        prev_term: Term,
        /// The entries, in order and without a gap.
        entries: Vec<Entry>,
        /// The leader's commit index.
        commit: Index,
        /// Sequence number of the leader's latest heartbeat round, which the response echoes.
        round: u64,
    },
    /// The response to [`Body::Append`].
    Appended {
        /// Heartbeat round echoed from the request.
        round: u64,
        /// Whether the follower accepted the entries.
        outcome: Outcome,
    },
    /// A leader sends a chunk of its snapshot (§5.3, InstallSnapshot).
    InstallSnapshot {
        /// The snapshot chunk.
        chunk: Chunk,
        /// Sequence number of the leader's latest heartbeat round, which the response echoes.
        round: u64,
    },
    /// The response to [`Body::InstallSnapshot`] while the snapshot is incomplete. The final chunk
    /// is acknowledged with [`Body::Appended`].
    ChunkReceived {
        /// The last entry that the snapshot covers.
        last: EntryId,
        /// Byte offset of the received chunk.
        at: usize,
        /// Byte offset of the next chunk needed; the follower has all earlier bytes.
        wanted: usize,
        /// Heartbeat round echoed from the request.
        round: u64,
    },
    /// A leader instructs a follower to start an election immediately (§3.10).
    TimeoutNow,
    /// The response to a request from an earlier term. It carries only the current term, in
    /// [`Message::term`].
    Stale,
}

impl Body {
    /// Returns `true` for a pre-vote or vote request that is not part of a leadership transfer.
    pub(super) fn is_unsolicited_vote_request(&self) -> bool {
        matches!(self, Body::RequestPreVote { .. } | Body::RequestVote { transfer: false, .. })
    }

    /// Returns `true` for an RPC request, which gets a response even if the sender's term is stale.
    pub fn is_request(&self) -> bool {
        match self {
            Body::RequestPreVote { .. }
            | Body::RequestVote { .. }
            | Body::Append { .. }
            | Body::InstallSnapshot { .. } => true,
            Body::PreVote { .. }
            | Body::Vote { .. }
            | Body::Appended { .. }
            | Body::ChunkReceived { .. }
            | Body::TimeoutNow
            | Body::Stale => false,
        }
    }
}

/// A chunk of a serialized snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Chunk {
    /// The last entry that the snapshot covers.
    pub last: EntryId,
    /// Byte offset of the chunk in the serialized snapshot.
    pub offset: usize,
    /// Content of the chunk.
    pub text: String,
    /// Whether this is the final chunk.
    pub done: bool,
}

/// The result of an [`Body::Append`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// The follower's log matches the leader's and is durable up to `index`.
    Match {
        /// The last matching index.
        index: Index,
    },
    /// The consistency check failed: the follower lacks the leader's entry at `prev_index`.
    Conflict {
        /// The `prev_index` of the rejected request.
        prev_index: Index,
        /// Term of the follower's entry at `prev_index`, if it has one.
        term: Option<Term>,
        /// Hint for where the leader should resume: the first index of the conflicting term, or one
        /// past the end of a log that is too short.
        index: Index,
    },
}

/// Checks that a correct leader of `term` could have sent this AppendEntries request.
pub(super) fn check_append(
    term: Term,
    prev_index: Index,
    prev_term: Term,
    entries: &[Entry],
) -> Result<(), &'static str> {
    let (mut index, mut last_term) = (prev_index, prev_term);
    for entry in entries {
        index += 1;
        if entry.index != index {
            return Err("the log entries in the message do not have consecutive indices");
        }
        if entry.term < last_term {
            return Err("the terms of the log entries in the message decrease");
        }
        last_term = entry.term;
    }
    if last_term > term {
        Err("the message has log entries from a later term than the sender's")
    } else {
        Ok(())
    }
}
