//! A line: a proposer's state for one key.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use super::collect::Collection;
use super::message::{Ballot, Want};
use crate::kv::{Output, Register};
use crate::replica::{NodeId, NodeSet, RequestId, Time};

/// The source of a request.
#[derive(Clone, Copy, Debug)]
pub(super) enum Asker {
    Client(RequestId),
    /// This node itself, for this step of a change of members.
    Change(u64),
    /// Another node, which has given its request this number.
    Node(NodeId, Ballot),
}

impl Asker {
    /// Whether it is a client.
    pub(super) fn is_client(self) -> bool {
        matches!(self, Asker::Client(_))
    }
}

/// A pending request.
#[derive(Clone, Debug)]
pub(super) struct Waiting {
    pub(super) asker: Asker,
    pub(super) want: Want,
    /// The time at which it is given up.
    pub(super) until: Time,
    /// Whether it is a write that was proposed, so that it may be chosen.
    pub(super) proposed: bool,
}

/// A request that another node is to propose.
#[derive(Clone, Debug)]
pub(super) struct Entrusted {
    /// Its number.
    pub(super) ticket: Ballot,
    /// How long that node has.
    pub(super) until: Time,
    pub(super) waiting: Waiting,
}

/// A proposer's state for a key.
#[derive(Clone, Debug, Default)]
pub(super) struct Line {
    pub(super) queue: VecDeque<Waiting>,
    pub(super) entrusted: Vec<Entrusted>,
    /// Whether it proposes all requests itself, because another node has not answered.
    pub(super) is_alone: bool,
    pub(super) round: Option<Round>,
    pub(super) cache: Option<Cache>,
    /// The number of proposals given up in a row.
    pub(super) times: u32,
    /// The end of the back-off after a conflict.
    pub(super) rests_until: Option<Time>,
    /// Until when this node makes no proposal, because another node has prepared one.
    pub(super) yields_until: Option<Time>,
    /// Whether it has waited like this in vain since the last proposal was chosen.
    pub(super) yielded: bool,
    /// When nodes that have not answered are asked again.
    pub(super) resend: Option<Time>,
    pub(super) collection: Option<Collection>,
    /// When a collection is given up.
    pub(super) collects_until: Time,
    /// The number of collections given up in a row.
    pub(super) failures: u32,
    /// The line's time in the agenda.
    pub(super) alarm: Option<Time>,
}

/// The last accepted state, if a quorum has promised this node's next ballot with it.
#[derive(Clone, Debug)]
pub(super) struct Cache {
    pub(super) ballot: Ballot,
    pub(super) parent: Ballot,
    pub(super) state: Arc<Register>,
}

/// A proposal under way.
#[derive(Clone, Debug)]
pub(super) struct Round {
    pub(super) ballot: Ballot,
    /// The acceptors that have promised a higher ballot, with that ballot.
    pub(super) conflicts: BTreeMap<NodeId, Ballot>,
    pub(super) phase: Phase,
}

/// The phase of a proposal.
#[derive(Clone, Debug)]
pub(super) enum Phase {
    /// Phase 1, with the promises: the acceptor, its accepted ballot and state.
    Prepare(Vec<(NodeId, Ballot, Arc<Register>)>),
    /// Phase 2.
    Accept(Proposal),
}

/// A state that acceptors are asked to accept.
#[derive(Clone, Debug)]
pub(super) struct Proposal {
    /// The ballot of the state that it began with.
    pub(super) parent: Ballot,
    /// That state.
    pub(super) before: Arc<Register>,
    pub(super) state: Arc<Register>,
    /// The ballot that is prepared with it.
    pub(super) next: Option<Ballot>,
    /// The acceptors that have accepted it.
    pub(super) acks: NodeSet,
    /// The requests that it carries out, with their outputs.
    pub(super) batch: Vec<(Waiting, Output)>,
    /// Whether a quorum has accepted it.
    pub(super) chosen: bool,
}

impl Line {
    /// Whether there is neither a proposal nor a request.
    pub(super) fn is_free(&self) -> bool {
        let waits = self.rests_until.is_some() || !self.entrusted.is_empty();
        self.queue.is_empty() && self.round.is_none() && !waits
    }

    /// Whether the line can be removed.
    pub(super) fn is_empty(&self) -> bool {
        let waits = self.yields_until.is_some();
        self.is_free() && !waits && self.cache.is_none() && self.collection.is_none()
    }

    /// Whether there is no proposal, or only one that is chosen already.
    pub(super) fn is_done(&self) -> bool {
        let chosen = |round: &Round| matches!(&round.phase, Phase::Accept(it) if it.chosen);
        self.round.as_ref().is_none_or(chosen)
    }

    /// When the line has something to do next.
    pub(super) fn next_alarm(&self) -> Option<Time> {
        let due = match &self.collection {
            Some(Collection::Due(at)) => Some(*at),
            _ => None,
        };
        let asks =
            self.round.is_some() || self.collection.as_ref().is_some_and(Collection::is_under_way);
        let resend = self.resend.filter(|_| asks);
        let back = self.entrusted.iter().map(|it| it.until).min();
        [self.rests_until.max(self.yields_until), due, resend, back].into_iter().flatten().min()
    }
}
