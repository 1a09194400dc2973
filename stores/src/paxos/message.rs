//! Ballots, and the messages between nodes.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::collect::Grave;
use super::membership::Configuration;
use crate::kv::{Command, Key, Register};
use crate::replica::{NodeId, Reply};

/// The number of a configuration; see `membership`.
pub type Epoch = u64;

/// The number of a proposal (§2.2). Ballots are ordered by configuration first, so that proposals
/// of a later one are higher than all of an earlier one; then by counter, then by node, so that no
/// two nodes ever use the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Ballot {
    /// The configuration of the proposer.
    pub epoch: Epoch,
    /// Grows with every proposal of a node.
    pub counter: u64,
    /// The proposer.
    pub node: NodeId,
}

impl Ballot {
    /// A ballot before the first.
    pub const NONE: Ballot = Ballot { epoch: 0, counter: 0, node: NodeId(0) };

    /// No counter and no epoch may be greater, so that there is always room for the next.
    pub const COUNTER_MAX: u64 = u64::MAX / 2;

    /// A ballot before the first of a configuration.
    pub fn first(epoch: Epoch) -> Self {
        Ballot { epoch, ..Ballot::NONE }
    }
}

impl Default for Ballot {
    fn default() -> Self {
        Ballot::NONE
    }
}

impl fmt::Display for Ballot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.epoch > 0 {
            write!(f, "{}:", self.epoch)?;
        }
        write!(f, "{}.{}", self.counter, self.node)
    }
}

/// The number of tombstones that a proposer has helped to collect; see `collect`.
pub type Age = u64;

/// A request for a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Want {
    /// Its value.
    Read,
    /// A change.
    Write(Command),
}

/// A message about a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    /// The key.
    pub key: Key,
    /// Its content.
    pub body: Body,
}

/// The content of a message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Body {
    /// A proposer asks for the accepted state, and for a promise to accept no lower ballot (phase
    /// 1).
    Prepare {
        /// Its ballot.
        ballot: Ballot,
        /// Its age.
        age: Age,
    },
    /// An acceptor promises.
    Promise {
        /// The ballot of the prepare.
        ballot: Ballot,
        /// The highest ballot that it has accepted.
        accepted: Ballot,
        /// The state that it accepted at that ballot.
        state: Arc<Register>,
    },
    /// A proposer asks to accept a state (phase 2).
    Accept {
        /// Its ballot.
        ballot: Ballot,
        /// Its age.
        age: Age,
        /// The state.
        state: Arc<Register>,
        /// The next ballot of the proposer, which is prepared with this one (§2.2.1, one-round-trip
        /// optimisation).
        next: Option<Ballot>,
    },
    /// An acceptor has accepted.
    Accepted {
        /// The ballot.
        ballot: Ballot,
    },
    /// An acceptor has promised a higher ballot than that of a prepare or an accept.
    Conflict {
        /// The ballot of the prepare or accept.
        ballot: Ballot,
        /// The ballot that it has promised.
        promised: Ballot,
    },
    /// An acceptor ignores a prepare or an accept because it is older than the collection of a
    /// tombstone.
    TooYoung {
        /// The ballot of the prepare or accept.
        ballot: Ballot,
    },
    /// A node asks another one to propose a request.
    Entrust {
        /// The request's number: a ballot of the node that is used for nothing else.
        ticket: Ballot,
        /// The node's age.
        age: Age,
        /// The request.
        want: Box<Want>,
    },
    /// What became of it.
    Entrusted {
        /// The request's number.
        ticket: Ballot,
        /// The reply.
        reply: Box<Reply>,
    },
    /// The collector of a tombstone asks a proposer to drop its cache and its proposals of the key.
    Retire {
        /// The ballot at which all acceptors hold the tombstone.
        tombstone: Ballot,
    },
    /// A proposer has done that.
    Retired {
        /// The ballot of the tombstone.
        tombstone: Ballot,
        /// Its age from now on.
        age: Age,
    },
    /// The collector of a tombstone asks an acceptor to erase it.
    Erase {
        /// The ballot of the tombstone.
        tombstone: Ballot,
        /// The least age of each proposer whose messages the acceptor may take from now on.
        ages: BTreeMap<NodeId, Age>,
    },
    /// An acceptor has erased it, now or before.
    Erased {
        /// The ballot of the tombstone.
        tombstone: Ballot,
    },
    /// The key has been used since, and must not be collected.
    InUse {
        /// The ballot of the tombstone.
        tombstone: Ballot,
    },
    /// This configuration was chosen.
    Adopt {
        /// The configuration.
        configuration: Arc<Configuration>,
    },
    /// The sender asks for the configuration that follows its own.
    Behind {
        /// The number of its own.
        epoch: Epoch,
    },
    /// The node that changes the members asks an acceptor for its keys.
    List {
        /// The configuration in which they are proposed again.
        epoch: Epoch,
        /// The last key of the page before, if there was one.
        after: Option<Key>,
    },
    /// An acceptor sends a page of its keys.
    Listed {
        /// The configuration.
        epoch: Epoch,
        /// The last key of the page before.
        after: Option<Key>,
        /// The keys, in order.
        keys: Vec<Key>,
        /// Whether there are more.
        more: bool,
    },
    /// The node that changes the members sends the sessions of collected keys to one that joins.
    Inherit {
        /// The configuration.
        epoch: Epoch,
        /// The sessions, by client.
        graves: Vec<(Arc<str>, Grave)>,
    },
    /// The node that joins has them on its disk.
    Inherited {
        /// The configuration.
        epoch: Epoch,
    },
}

impl Body {
    /// The ballots in it.
    fn ballots(&self) -> [Ballot; 2] {
        match self {
            Body::Prepare { ballot, .. }
            | Body::Accepted { ballot }
            | Body::TooYoung { ballot } => [*ballot, Ballot::NONE],
            Body::Promise { ballot, accepted, .. } => [*ballot, *accepted],
            Body::Accept { ballot, next, .. } => [*ballot, next.unwrap_or_default()],
            Body::Conflict { ballot, promised } => [*ballot, *promised],
            Body::Entrust { ticket, .. } | Body::Entrusted { ticket, .. } => {
                [*ticket, Ballot::NONE]
            }
            Body::Retire { tombstone }
            | Body::Retired { tombstone, .. }
            | Body::Erase { tombstone, .. }
            | Body::Erased { tombstone }
            | Body::InUse { tombstone } => [*tombstone, Ballot::NONE],
            Body::Adopt { configuration } => [Ballot::first(configuration.epoch), Ballot::NONE],
            Body::Behind { epoch }
            | Body::List { epoch, .. }
            | Body::Listed { epoch, .. }
            | Body::Inherit { epoch, .. }
            | Body::Inherited { epoch } => [Ballot::first(*epoch), Ballot::NONE],
        }
    }

    /// The configuration that it belongs to; none if it is about configurations themselves.
    pub(super) fn epoch(&self) -> Option<Epoch> {
        match self {
            Body::Adopt { .. } | Body::Behind { .. } => None,
            _ => Some(self.ballots()[0].epoch),
        }
    }

    /// Whether it is a request, and not an answer.
    pub(super) fn asks(&self) -> bool {
        matches!(
            self,
            Body::Prepare { .. }
                | Body::Accept { .. }
                | Body::Entrust { .. }
                | Body::Retire { .. }
                | Body::Erase { .. }
                | Body::List { .. }
                | Body::Inherit { .. }
        )
    }

    /// Why no correct node can have sent it, if that is so.
    pub(super) fn nonsense(&self) -> Option<&'static str> {
        let beyond = |ballot: &Ballot| ballot.epoch.max(ballot.counter) > Ballot::COUNTER_MAX;
        if self.ballots().iter().any(beyond) {
            return Some("its ballot is out of bounds");
        }
        match self {
            Body::Accept { ballot, next: Some(next), .. } if next <= ballot => {
                Some("its next ballot is not higher")
            }
            Body::Promise { ballot, accepted, .. } if accepted > ballot => {
                Some("it promises a lower ballot than it has accepted")
            }
            _ => None,
        }
    }
}
