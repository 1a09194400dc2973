//! The proposer's per-key state: queued requests, the current round, the cache and timers.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use super::garbage_collection::TombstoneGcStage;
use super::message::{Ballot, KeyOperation};
use crate::kv::Output;
use crate::kv::register::Register;
use crate::replica::node_collections::NodeSet;
use crate::replica::{NodeId, RequestId, Time};

/// The sender of a request, to which the reply goes.
#[derive(Clone, Copy, Debug)]
pub(super) enum RequestOrigin {
    Client(RequestId),
    /// A membership change that this node coordinates. The value is the sequence number of the
    /// stage that made the request.
    Change(u64),
    /// Another node that forwarded the request, and the request ID that it chose.
    Node(NodeId, Ballot),
}

impl RequestOrigin {
    /// Returns `true` if the request came directly from a client.
    pub(super) fn is_client(self) -> bool {
        matches!(self, RequestOrigin::Client(_))
    }
}

/// A request that is waiting to be proposed or chosen.
#[derive(Clone, Debug)]
pub(super) struct PendingRequest {
    pub(super) origin: RequestOrigin,
    pub(super) want: KeyOperation,
    /// Time at which the request times out.
    pub(super) deadline: Time,
    /// Whether the request is a write that has been proposed, and so may still take effect.
    pub(super) proposed: bool,
}

/// A request that was forwarded to another proposer.
#[derive(Clone, Debug)]
pub(super) struct ForwardedRequest {
    /// ID that matches the response to the request.
    pub(super) ticket: Ballot,
    /// Time after which this node proposes the request itself.
    pub(super) deadline: Time,
    pub(super) pending: PendingRequest,
}

/// A proposer's state for a key.
#[derive(Clone, Debug, Default)]
pub(super) struct KeyState {
    pub(super) queue: VecDeque<PendingRequest>,
    pub(super) forwarded: Vec<ForwardedRequest>,
    /// Whether this node has stopped forwarding requests for the key, because a forwarded request
    /// failed or timed out.
    pub(super) forwarding_suspended: bool,
    pub(super) round: Option<PaxosRound>,
    pub(super) cache: Option<CachedChosenState>,
    /// Number of consecutive proposals that were abandoned; it determines the back-off.
    pub(super) conflict_streak: u32,
    /// End of the back-off after a conflict.
    pub(super) backoff_until: Option<Time>,
    /// Time until which this node delays its own proposals, to let a competing proposer finish.
    pub(super) yields_until: Option<Time>,
    /// Whether this node has already waited in vain for a competing proposer since the last
    /// successful proposal. If so, it does not wait again.
    pub(super) yielded: bool,
    /// Time at which the current request is resent to the nodes that have not responded.
    pub(super) resend: Option<Time>,
    pub(super) collection: Option<TombstoneGcStage>,
    /// Time at which the garbage collection of this key's tombstone times out.
    pub(super) collection_deadline: Time,
    /// Number of consecutive failed attempts to garbage-collect this key's tombstone.
    pub(super) collection_failures: u32,
    /// Time for which this key's timer is set in the node's timer queue.
    pub(super) wake_at: Option<Time>,
}

/// The state of a key from this node's last chosen proposal. It is cached once a prepare quorum has
/// accepted it and promised this node's next ballot, so that the next proposal can skip phase 1.
#[derive(Clone, Debug)]
pub(super) struct CachedChosenState {
    pub(super) ballot: Ballot,
    pub(super) parent: Ballot,
    pub(super) state: Arc<Register>,
}

/// An in-progress Paxos round for one ballot.
#[derive(Clone, Debug)]
pub(super) struct PaxosRound {
    pub(super) ballot: Ballot,
    /// The acceptors that rejected the round, each with the higher ballot that it promised.
    pub(super) conflicts: BTreeMap<NodeId, Ballot>,
    pub(super) phase: RoundPhase,
}

/// The phase of a proposal.
#[derive(Clone, Debug)]
pub(super) enum RoundPhase {
    /// Phase 1, with the promises received so far: acceptor, accepted ballot and accepted state.
    Prepare(Vec<(NodeId, Ballot, Arc<Register>)>),
    /// Phase 2, with the proposed state.
    Accept(Proposal),
}

/// A state that acceptors are asked to accept.
#[derive(Clone, Debug)]
pub(super) struct Proposal {
    /// Ballot of the state on which the proposal is based.
    pub(super) parent: Ballot,
    /// The key's state before the proposal's requests were applied to it.
    pub(super) before: Arc<Register>,
    pub(super) state: Arc<Register>,
    /// The proposer's next ballot, for which the `Accept` request also acts as a `Prepare`.
    pub(super) next: Option<Ballot>,
    /// The acceptors that have accepted the proposal.
    pub(super) acks: NodeSet,
    /// The requests in the proposal, with their outputs.
    pub(super) batch: Vec<(PendingRequest, Output)>,
    /// Whether a quorum has accepted the proposal.
    pub(super) chosen: bool,
}

impl KeyState {
    /// Returns `true` if there is no request, round or back-off in progress.
    pub(super) fn is_idle(&self) -> bool {
        let is_waiting = self.backoff_until.is_some() || !self.forwarded.is_empty();
        self.queue.is_empty() && self.round.is_none() && !is_waiting
    }

    /// Returns `true` if there is no state worth keeping, so the entry can be removed.
    pub(super) fn is_empty(&self) -> bool {
        let is_waiting = self.yields_until.is_some();
        self.is_idle() && !is_waiting && self.cache.is_none() && self.collection.is_none()
    }

    /// Returns `true` if there is no round, or its proposal is already chosen.
    pub(super) fn has_no_open_proposal(&self) -> bool {
        let chosen =
            |round: &PaxosRound| matches!(&round.phase, RoundPhase::Accept(it) if it.chosen);
        self.round.as_ref().is_none_or(chosen)
    }

    /// Returns the time of this key's earliest timer.
    pub(super) fn next_wake_time(&self) -> Option<Time> {
        let due = match &self.collection {
            Some(TombstoneGcStage::Due(at)) => Some(*at),
            _ => None,
        };
        let awaits_responses = self.round.is_some()
            || self.collection.as_ref().is_some_and(TombstoneGcStage::is_running);
        let resend = self.resend.filter(|_| awaits_responses);
        let forward_deadline = self.forwarded.iter().map(|it| it.deadline).min();
        [self.backoff_until.max(self.yields_until), due, resend, forward_deadline]
            .into_iter()
            .flatten()
            .min()
    }
}
