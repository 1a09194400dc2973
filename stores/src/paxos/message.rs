//! Ballots, and the messages between nodes.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::garbage_collection::ArchivedSession;
use super::membership::Configuration;
use crate::kv::register::Register;
use crate::kv::{Command, Key};
use crate::replica::{NodeId, Reply};

/// The sequence number of a cluster configuration; see `membership`.
pub(crate) type Epoch = u64;

/// A proposal number (§2.2). Ballots are ordered by epoch, so that proposals in a later
/// configuration outrank all earlier ones, then by counter, and finally by node, which makes them
/// unique across nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Ballot {
    /// Epoch of the proposer's configuration.
    pub epoch: Epoch,
    /// A counter that increases with each of the node's proposals.
    pub counter: u64,
    /// The proposer.
    pub node: NodeId,
}

impl Ballot {
    /// A ballot lower than any that a proposer uses.
    pub(crate) const NONE: Ballot = Ballot { epoch: 0, counter: 0, node: NodeId(0) };

    /// Upper limit on counters and epochs, so that incrementing them cannot overflow.
    const COUNTER_MAX: u64 = u64::MAX / 2;

    /// Returns a ballot lower than any that a proposer uses in `epoch`.
    fn first(epoch: Epoch) -> Self {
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

/// A proposer's garbage collection generation: a counter that it increments whenever a tombstone is
/// garbage-collected. Acceptors use it to reject messages sent before the garbage collection, which
/// could resurrect the key.
pub(crate) type Age = u64;

/// The operation requested on a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum KeyOperation {
    /// Reads the key's value.
    Read,
    /// Applies a command to the key.
    Write(Command),
}

/// A peer message concerning one key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Message {
    /// The key.
    pub key: Key,
    /// The message's type and payload.
    pub body: Body,
}

impl Message {
    /// Returns the message's kind and its most important fields.
    pub(super) fn label(&self) -> String {
        let what = match &self.body {
            Body::Prepare { .. } => "prepare",
            Body::Promise { .. } => "promise",
            Body::Accept { .. } => "accept",
            Body::Accepted { .. } => "accepted",
            Body::Conflict { .. } => "conflict on",
            Body::TooYoung { .. } => "proposer is outdated for",
            Body::Entrust { .. } => "forward an operation on",
            Body::Entrusted { .. } => "reply to an operation on",
            Body::Retire { .. } => "retire the tombstone of",
            Body::Retired { .. } => "retired the tombstone of",
            Body::Erase { .. } => "erase the tombstone of",
            Body::Erased { .. } => "erased the tombstone of",
            Body::InUse { .. } => "keep the tombstone of",
            Body::Adopt { configuration } => {
                return format!("configuration, epoch {}", configuration.epoch);
            }
            Body::Behind { epoch } => return format!("configuration request, epoch {epoch}"),
            Body::List { epoch, .. } => return format!("list keys, epoch {epoch}"),
            Body::Listed { epoch, .. } => return format!("list of keys, epoch {epoch}"),
            Body::Inherit { epoch, .. } => return format!("archived sessions, epoch {epoch}"),
            Body::Inherited { epoch } => return format!("sessions received, epoch {epoch}"),
        };
        format!("{what} {}, ballot {}", self.key, self.body.ballots()[0])
    }
}

/// The type and payload of a message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Body {
    /// Phase 1 request: asks for the accepted state and for a promise to reject lower ballots.
    Prepare {
        /// The proposal's ballot.
        ballot: Ballot,
        /// The proposer's garbage collection generation; see [`Age`].
        age: Age,
    },
    /// Phase 1 response: the acceptor promises to reject lower ballots.
    Promise {
        /// The ballot of the prepare.
        ballot: Ballot,
        /// The acceptor's highest accepted ballot.
        accepted: Ballot,
        /// The state accepted at that ballot.
        state: Arc<Register>,
    },
    /// Phase 2 request: asks the acceptor to accept a state.
    Accept {
        /// The proposal's ballot.
        ballot: Ballot,
        /// The proposer's garbage collection generation; see [`Age`].
        age: Age,
        /// The proposed state.
        state: Arc<Register>,
        /// The proposer's next ballot, for which this request also acts as a `Prepare` (CASPaxos
        /// §2.2.1, the one-round-trip optimisation).
        next: Option<Ballot>,
    },
    /// Phase 2 response: the acceptor has accepted the state.
    Accepted {
        /// The accepted ballot.
        ballot: Ballot,
    },
    /// Rejection of a prepare or accept because the acceptor has promised a higher ballot.
    Conflict {
        /// The rejected ballot.
        ballot: Ballot,
        /// The acceptor's promised ballot.
        promised: Ballot,
    },
    /// Rejection of a prepare or accept that was sent before a tombstone was garbage-collected; see
    /// [`Age`].
    TooYoung {
        /// The rejected ballot.
        ballot: Ballot,
    },
    /// Forwards a client request for the recipient to propose.
    Entrust {
        /// Request ID. The sender uses a fresh ballot for this, because ballots are never reused.
        ticket: Ballot,
        /// The sender's garbage collection generation; see [`Age`].
        age: Age,
        /// The forwarded operation.
        want: Box<KeyOperation>,
    },
    /// Response to a forwarded request.
    Entrusted {
        /// ID of the forwarded request.
        ticket: Ballot,
        /// The request's result.
        reply: Box<Reply>,
    },
    /// Asks a proposer to drop its cached state and pending proposals for a key whose tombstone is
    /// being garbage-collected.
    Retire {
        /// The ballot at which all acceptors hold the tombstone.
        tombstone: Ballot,
    },
    /// Confirms that the proposer has dropped its cached state and pending proposals for the key.
    Retired {
        /// The ballot of the tombstone.
        tombstone: Ballot,
        /// The proposer's new garbage collection generation; see [`Age`].
        age: Age,
    },
    /// Asks an acceptor to erase a tombstone.
    Erase {
        /// The ballot of the tombstone.
        tombstone: Ballot,
        /// Minimum garbage collection generation ([`Age`]) that each proposer's messages must carry
        /// from now on.
        ages: BTreeMap<NodeId, Age>,
    },
    /// Acknowledges that the tombstone is erased, by this request or an earlier one.
    Erased {
        /// The ballot of the tombstone.
        tombstone: Ballot,
    },
    /// Rejects a request to garbage-collect a tombstone, because the key has been used again.
    InUse {
        /// The ballot of the tombstone.
        tombstone: Ballot,
    },
    /// Announces a chosen cluster configuration for the recipient to adopt.
    Adopt {
        /// The new cluster configuration.
        configuration: Arc<Configuration>,
    },
    /// Reports that the sender's cluster configuration is outdated, and asks for the newer one.
    Behind {
        /// The sender's current epoch.
        epoch: Epoch,
    },
    /// Requests a page of an acceptor's keys during a membership change.
    List {
        /// Epoch of the joint configuration in which the keys are re-proposed.
        epoch: Epoch,
        /// Last key of the previous page, if any.
        after: Option<Key>,
    },
    /// A page of an acceptor's keys.
    Listed {
        /// Epoch of the joint configuration.
        epoch: Epoch,
        /// Last key of the previous page, if any.
        after: Option<Key>,
        /// The keys, in order.
        keys: Vec<Key>,
        /// Whether more pages follow.
        more: bool,
    },
    /// Sends the client sessions of garbage-collected keys to a joining node.
    Inherit {
        /// Epoch of the joint configuration.
        epoch: Epoch,
        /// Each client's last command on a garbage-collected key, by client name.
        graves: Vec<(Arc<str>, ArchivedSession)>,
    },
    /// Acknowledges that the joining node has persisted the client sessions sent in
    /// [`Body::Inherit`].
    Inherited {
        /// Epoch of the joint configuration.
        epoch: Epoch,
    },
}

impl Body {
    /// Returns the ballots in the message, padded with [`Ballot::NONE`].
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

    /// Returns the message's epoch, or `None` for messages that exchange configurations.
    pub(super) fn epoch(&self) -> Option<Epoch> {
        match self {
            Body::Adopt { .. } | Body::Behind { .. } => None,
            _ => Some(self.ballots()[0].epoch),
        }
    }

    /// Returns `true` for requests and `false` for responses and configuration messages.
    pub(super) fn is_request(&self) -> bool {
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

    /// Returns the reason why no correct node could have sent this message, if there is one.
    pub(super) fn invalid_reason(&self) -> Option<&'static str> {
        let out_of_bounds =
            |ballot: &Ballot| ballot.epoch.max(ballot.counter) > Ballot::COUNTER_MAX;
        if self.ballots().iter().any(out_of_bounds) {
            return Some("a ballot in the message is out of range");
        }
        match self {
            Body::Accept { ballot, next: Some(next), .. } if next <= ballot => {
                Some("the next ballot in an Accept is not higher than the proposed ballot")
            }
            Body::Promise { ballot, accepted, .. } if accepted > ballot => {
                Some("the sender promises a lower ballot than it has already accepted")
            }
            _ => None,
        }
    }
}
