//! Linearizable reads that bypass the log (§6.4).
//!
//! A leader that has committed an entry of its own term knows all entries committed in earlier
//! terms. Before serving a read it must also confirm that no newer leader exists. It starts a
//! *round*, a number carried by every later AppendEntries request. When a majority has acknowledged
//! that round or a later one, the node was still the leader when the round started. Its state
//! machine then includes everything that was committed when the read arrived, because entries are
//! applied in the step that commits them.
//!
//! Only one read round is in flight at a time; reads that arrive meanwhile share the next one.
//!
//! With [`ReadMode::Lease`], a leader with a valid lease skips the round (§6.4.1).
//!
//! All nodes of a cluster must use the same read mode.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::isolation::ReadPhase;
use super::mutants::Bug;
use super::{Raft, RoleState};
use crate::kv;
use crate::replica::effects::Effects;
use crate::replica::{Refusal, RequestId};
use crate::unknown_name::UnknownName;

/// The method used to serve reads.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize,
)]
#[serde(rename_all = "kebab-case")]
pub enum ReadMode {
    /// The leader serves a read after a majority has confirmed its leadership (§6.4). Linearizable.
    #[default]
    ReadIndex,
    /// The leader serves reads locally while it holds a lease (§6.4.1). Linearizable as long as
    /// clock drift stays within the configured bound.
    Lease,
    /// Any node serves reads from its local state. Fast but possibly stale; many stores offer such
    /// a mode.
    Local,
}

impl ReadMode {
    /// Every mode.
    pub const ALL: [ReadMode; 3] = [ReadMode::ReadIndex, ReadMode::Lease, ReadMode::Local];

    /// Returns the name used on command lines and in configuration files.
    pub fn name(self) -> &'static str {
        match self {
            ReadMode::ReadIndex => "read-index",
            ReadMode::Lease => "lease",
            ReadMode::Local => "local",
        }
    }
}

impl fmt::Display for ReadMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for ReadMode {
    type Err = UnknownName;

    fn from_str(name: &str) -> Result<Self, UnknownName> {
        let known = ReadMode::ALL.iter();
        known
            .clone()
            .copied()
            .find(|mode| mode.name() == name)
            .ok_or_else(|| UnknownName::new("read mode", name, known.map(|mode| mode.name())))
    }
}

/// The data that a pending read asks for.
#[derive(Clone, Debug)]
pub(super) enum ReadTarget {
    /// The value of a single key.
    Key(kv::Key),
    /// The next keys of an optimistic transaction that is still performing its reads.
    Transaction(Box<ReadPhase>),
}

/// The reads pending on a leader.
#[derive(Clone, Debug, Default)]
pub(super) struct PendingReads {
    /// Reads that wait for the next heartbeat round to confirm the leadership.
    waiting: Vec<(RequestId, ReadTarget)>,
    /// Reads that wait for a majority to acknowledge the current heartbeat round; empty if no round
    /// is in flight.
    in_flight: Vec<(RequestId, ReadTarget)>,
    /// Number of the heartbeat round on which the `in_flight` reads wait.
    round: u64,
}

impl PendingReads {
    fn len(&self) -> usize {
        self.waiting.len() + self.in_flight.len()
    }

    /// Returns all pending reads.
    pub(super) fn into_requests(self) -> Vec<(RequestId, ReadTarget)> {
        self.in_flight.into_iter().chain(self.waiting).collect()
    }
}

impl Raft {
    pub(super) fn on_read_request(
        &mut self,
        id: RequestId,
        target: ReadTarget,
        out: &mut Effects<Self>,
    ) {
        let is_single_key = matches!(target, ReadTarget::Key(_));
        if is_single_key && self.options.reads == ReadMode::Local {
            return self.serve_read(id, target, out);
        }
        planted!(self.options, FollowerRead if is_single_key
            => return self.serve_read(id, target, out));
        let lease = self.options.reads == ReadMode::Lease && self.has_lease(self.now);
        let committed_in_term = self.has_committed_in_term();
        let RoleState::Leader(leader) = &mut self.state else {
            return out.reply_at_once(id, Err(Refusal::NotLeader { leader: self.leader }));
        };
        planted!(self.options, StaleRead | DirtyRead if is_single_key
            => return self.serve_read(id, target, out));
        planted!(self.options, SnapshotUnasked if !is_single_key
            => return self.serve_read(id, target, out));
        if lease && committed_in_term {
            return self.serve_read(id, target, out);
        }
        if leader.reads.len() >= self.options.requests_max {
            return out.reply_at_once(id, Err(Refusal::Busy));
        }
        planted!(self.options, RoundJoined if !leader.reads.in_flight.is_empty()
            => return leader.reads.in_flight.push((id, target)));
        leader.reads.waiting.push((id, target));
        self.start_read_round(out);
    }

    /// Returns `true` if an entry of the current term is committed, which makes the leader's commit
    /// index up to date (§6.4).
    pub(super) fn has_committed_in_term(&self) -> bool {
        planted!(self.options, ReadBeforeNoop => return true);
        self.log.term_at(self.commit) == Some(self.hard.term)
    }

    /// Starts a heartbeat round to confirm the leadership for the waiting reads, unless such a
    /// round is already in flight.
    pub(super) fn start_read_round(&mut self, out: &mut Effects<Self>) {
        let committed_in_term = self.has_committed_in_term();
        let RoleState::Leader(leader) = &mut self.state else { return };
        let reads = &mut leader.reads;
        if !committed_in_term || !reads.in_flight.is_empty() || reads.waiting.is_empty() {
            return;
        }
        reads.in_flight = std::mem::take(&mut reads.waiting);
        planted!(self.options, ReadsAskTwice => leader.contact.begin_heartbeat_round(self.now));
        leader.contact.begin_heartbeat_round(self.now);
        reads.round = leader.contact.round;
        self.broadcast_append_entries(out);
        self.serve_reads(out);
    }

    /// Serves the pending reads once a majority, counting this node, has acknowledged their
    /// heartbeat round.
    pub(super) fn serve_reads(&mut self, out: &mut Effects<Self>) {
        let read_round = match &self.state {
            RoleState::Leader(leader) if !leader.reads.in_flight.is_empty() => leader.reads.round,
            _ => return,
        };
        if self.majority_acked_heartbeat_round(read_round).is_none() {
            return;
        }
        let RoleState::Leader(leader) = &mut self.state else { return };
        for (id, target) in std::mem::take(&mut leader.reads.in_flight) {
            self.serve_read(id, target, out);
        }
        self.start_read_round(out);
    }

    /// Serves a read from the local state. Applied entries are durable on a majority, so the reply
    /// does not wait for the disk.
    fn serve_read(&mut self, id: RequestId, target: ReadTarget, out: &mut Effects<Self>) {
        self.counters.reads_served += 1;
        let key = match target {
            ReadTarget::Key(key) => key,
            ReadTarget::Transaction(phase) => return self.continue_read_phase(id, phase, out),
        };
        let value = self.store.get(&key);
        planted!(self.options, DirtyRead => let value = self.uncommitted_state().get(&key));
        out.reply_at_once(id, Ok(kv::Output::Value(value)));
    }
}
