//! The interface between a protocol and its host: the protocol consumes inputs and produces
//! effects.
//!
//! A protocol *core* is a deterministic state machine without a clock, thread, socket, file or
//! source of randomness. A *host* (the live node in [`crate::node`], or a simulator) feeds it
//! [`Input`]s and executes the [`Effect`]s that it returns. As in etcd's raft library and
//! FoundationDB's simulation, keeping all I/O outside lets the same code run on real disks and in a
//! simulation that replays from a seed.
//!
//! # The contract
//!
//! **Steps are sequential.** The host calls [`Replica::step`] with one input and executes the
//! resulting effects, in order, before the next call. A step never blocks and must terminate: a
//! step that produces an implausible number of effects is treated as an infinite loop and panics.
//!
//! **Time** is a [`Duration`] since an arbitrary epoch, read from the node's monotonic clock. It
//! never decreases within one incarnation (one run of a node, from start to crash), but the clocks
//! of two nodes may differ in offset and rate. A core gets the time only from the step's `now`.
//!
//! **Timers** have names. [`Effect::SetTimer`] replaces the deadline of the named timer. A timer
//! fires once per setting, at or after its deadline, and never for a replaced deadline. Timers do
//! not survive a crash.
//!
//! **Storage** is an ordered map from [`Slot`] to record. [`Effect::Persist`] is a batch of writes
//! with a sequence number, its [`Ticket`]; tickets increase by one. The host starts the write
//! immediately and does not wait for it. Batches are atomic and become durable in ticket order:
//! after a crash the disk holds the result of the first *k* batches, where *k* is at least the
//! highest ticket reported by [`Input::Stored`]. `Stored(t)` covers all tickets up to `t`, so a
//! host may combine any number of batches in one fsync (group commit) and report only the last. A
//! failed write is fatal: the host stops the node and never reports that ticket or a later one,
//! because the disk's contents are unknown after a failed fsync.
//!
//! **Durability before sending.** An [`Effect::Send`] or [`Effect::Reply`] carries a ticket,
//! `after`, and leaves the node only when that ticket is durable. [`Effects::send`] and
//! [`Effects::reply`] wait for everything persisted so far, so they are safe by default.
//! `Effects::send_at_once` and `Effects::reply_at_once` are for messages that depend on no
//! pending write, and each use explains why. Every host uses a [`Gate`](durability_gate::Gate) to hold messages back. A
//! crash loses the held messages along with the writes that they wait for.
//!
//! **The network** may lose, delay, duplicate and reorder messages; effects that wait for different
//! tickets may also overtake each other. The host guarantees that the sender, `from`, is another
//! node of this cluster, though possibly a former member.
//!
//! **Requests** have an id that the host assigns, unique within the incarnation. Each gets at most
//! one [`Effect::Reply`], and none if the core never learns the outcome. The host enforces the
//! request timeout.
//!
//! **Randomness** comes from the seed in [`Setup`], which differs for each node and incarnation.
//!
//! **Crash and recovery.** A crash discards the core, its timers and all messages held by the gate.
//! [`Replica::recover`] builds a new incarnation from the records on disk.

pub(crate) mod durability_gate;
pub(crate) mod effects;
pub(crate) mod node_collections;

use std::fmt::{Debug, Display};
use std::hash::Hash;
use std::sync::Arc;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::kv::context::Context;
use crate::kv::{self, transaction};

pub use crate::node_id::NodeId;

pub use effects::Effects;

/// A reading of the node's own monotonic clock, relative to an arbitrary starting point.
pub type Time = Duration;

/// The sequence number of a batch of disk writes; see the [module documentation](self).
/// `Ticket::NONE` precedes the first batch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Ticket(pub u64);

impl Ticket {
    /// The sequence number before the first batch of disk writes. A message or reply that depends
    /// on it does not wait for the disk.
    pub(crate) const NONE: Ticket = Ticket(0);
}

/// The id of a client request, unique on a node until it restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RequestId(pub u64);

/// The storage key of a record on the node's disk. The `u8` is a namespace that the protocol
/// chooses. Keys are ordered by variant, then namespace, then number or name.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Slot {
    /// A position in a sequence, such as a log. A single record uses number 0 in a separate
    /// namespace.
    Numbered(u8, u64),
    /// A record identified by name, such as a key's register.
    Named(u8, Arc<str>),
}

/// One write or deletion in an atomic batch of disk writes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Write<Record> {
    /// Stores the record under the storage key, replacing any previous record.
    Put(Slot, Record),
    /// Removes all records whose storage keys are in the inclusive range.
    Erase(Slot, Slot),
}

/// An event for a protocol to handle: a message, a client request, a timer, or a completed disk
/// write.
#[derive(Clone, Debug)]
pub enum Input<R: Replica> {
    /// A peer's message arrived.
    Message {
        /// The sending node.
        from: NodeId,
        /// The message.
        message: R::Message,
    },
    /// A client's request arrived.
    Request {
        /// Id to use in the reply.
        id: RequestId,
        /// The request.
        request: Request,
    },
    /// The named timer expired.
    Timer(R::Timer),
    /// All batches of disk writes up to and including this sequence number are durable.
    Stored(Ticket),
}

/// An I/O action that a protocol asks the live node or the simulator to perform.
#[derive(Clone, Debug)]
// A word-sized enum discriminant makes matching and moving effects faster.
#[repr(u64)]
pub enum Effect<R: Replica> {
    /// Start an atomic batch of disk writes, and report its completion with [`Input::Stored`].
    Persist {
        /// Sequence number of the batch of writes.
        ticket: Ticket,
        /// Writes to apply atomically and in order.
        writes: Vec<Write<R::Record>>,
    },
    /// Send a message to a peer, once the disk writes that it depends on are durable.
    Send {
        /// Sequence number of the last disk write that must be durable before the message is sent.
        after: Ticket,
        /// The recipient.
        to: NodeId,
        /// The message.
        message: R::Message,
    },
    /// Reply to a client, once the disk writes that the reply depends on are durable.
    Reply {
        /// Sequence number of the last disk write that must be durable before the reply is sent.
        after: Ticket,
        /// Id of the client's request.
        to: RequestId,
        /// The response.
        reply: Reply,
    },
    /// Set the named timer, replacing any earlier deadline.
    SetTimer {
        /// The timer to set.
        timer: R::Timer,
        /// Deadline, on the node's own clock.
        at: Time,
    },
    /// A diagnostic event for logging, tracing and coverage counters. It has no influence on the
    /// run.
    Note(R::Note),
}

/// The settings that every protocol receives at startup: node id, initial members and random seed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setup {
    /// This node's id.
    pub id: NodeId,
    /// The cluster's initial members, sorted and without duplicates. Every node gets the same list,
    /// even a node that joins later and so is not in the list.
    pub members: Vec<NodeId>,
    /// Seed for the protocol's random number generator; different for each node and each restart.
    pub seed: u64,
}

/// One node's protocol logic, as a deterministic state machine without I/O; see the [module
/// documentation](self) for the contract. A clone shares no mutable state with the original.
pub trait Replica: Clone + Debug + Send + 'static {
    /// Type of the messages between peers.
    type Message: Clone + Debug + Serialize + DeserializeOwned + Send + 'static;
    /// Type of the records written to disk.
    type Record: Clone + Debug + Serialize + DeserializeOwned + Send + 'static;
    /// Type that identifies the protocol's timers.
    type Timer: Copy + Debug + Ord + Send + 'static;
    /// Type of the diagnostic events that the protocol emits for logging, tracing and coverage
    /// counters.
    type Note: Clone + Debug + Display + Send + 'static;
    /// The protocol's settings: timing, limits, a planted bug.
    type Options: Clone + Debug + Send + 'static;

    /// Starts or restarts a node from the records in `disk`, which are sorted by storage key. An
    /// empty disk means that the node has never run. Startup effects, such as the first timer, go
    /// to `out`.
    ///
    /// # Errors
    /// Fails if the records are not a valid state of this protocol.
    fn recover(
        setup: Setup,
        options: Self::Options,
        disk: Vec<(Slot, Self::Record)>,
        now: Time,
        out: &mut Effects<Self>,
    ) -> Result<Self, RecoverError>;

    /// Handles one input at time `now`; its effects go to `out`.
    fn step(&mut self, now: Time, input: Input<Self>, out: &mut Effects<Self>);

    /// Returns the node's view of itself and of the cluster.
    fn status(&self) -> Status;

    /// Returns the current term if this node is the leader. The simulator calls this ten times per
    /// simulated second, so it should be cheap.
    fn leads(&self) -> Option<u64> {
        let status = self.status();
        (status.role == Role::Leader).then_some(status.term)
    }

    /// Returns `true` if the protocol supports membership changes. Otherwise it rejects such
    /// requests with [`Refusal::Inapplicable`].
    fn changes_members() -> bool {
        false
    }

    /// Returns `true` if the protocol supports leadership transfer. Otherwise it rejects such
    /// requests with [`Refusal::Inapplicable`].
    fn hands_over() -> bool {
        false
    }

    /// Returns a short label for `message` in a report's diagram, such as `heartbeat, term 1`.
    /// Without one, the diagram shows the start of the message's `Debug` text.
    fn label(_message: &Self::Message) -> Option<String> {
        None
    }

    /// Returns `true` if the event is so frequent that a node should log it only at debug level.
    fn is_routine(_note: &Self::Note) -> bool {
        false
    }

    /// Returns the address of a node that joined after this node was configured, if known.
    fn address(&self, _node: NodeId) -> Option<&str> {
        None
    }

    /// Reports how far the wall clock is behind the monotonic time that [`Replica::step`] receives,
    /// as a result of backward clock jumps. A core that takes timestamps from the wall clock
    /// subtracts `lag` from that time.
    fn set_wall_clock_lag(&mut self, _lag: Duration) {}
}

/// Error for stored records that are not a valid state of the protocol.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the stored state is inconsistent: {0}")]
pub struct RecoverError(pub String);

/// A client's request to a store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// Reads the current value of a key.
    Read(kv::Key),
    /// Modifies a key.
    Write(kv::Command),
    /// Runs an atomic multi-key transaction. A store that replicates each key separately rejects it
    /// with [`Refusal::no_transactions`].
    Transaction(transaction::Transaction),
    /// An administrative request. A reply of [`kv::Output::Done`] means that the change is
    /// complete.
    Admin(Admin),
    /// A read or write that carries the client's causal context for the key, taken from an earlier
    /// reply. Stores that do not use causal contexts reject it with [`Refusal::no_contexts`].
    Causal {
        /// The versions that the client has seen.
        context: Context,
        /// The read or write.
        request: Box<Request>,
    },
}

/// An operator's request to change the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Admin {
    /// Transfers leadership. The request completes when this node has stepped down in favour of
    /// `to`.
    Transfer {
        /// The new leader.
        to: NodeId,
    },
    /// Adds a node to the cluster.
    AddServer {
        /// The node to add.
        node: NodeId,
        /// Base URL at which other nodes reach the new node, if they need one.
        address: Option<Arc<str>>,
    },
    /// Removes a node from the cluster.
    RemoveServer {
        /// The node to remove.
        node: NodeId,
    },
}

/// The response to a client: the state machine's output, or an error.
pub type Reply = Result<kv::Output, Refusal>;

/// The reason that a store could not complete a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// This node is not the leader; the request was not accepted.
    #[error("this node is not the leader{}", leader_hint(.leader))]
    NotLeader {
        /// The leader, as far as this node knows.
        leader: Option<NodeId>,
    },
    /// The node lost its leadership after it accepted the request: a write may still take effect.
    #[error("this node lost its leadership before the request completed{}", leader_hint(.leader))]
    LostLeadership {
        /// The new leader, as far as this node knows.
        leader: Option<NodeId>,
    },
    /// Too many requests are waiting; this one was not accepted.
    #[error("the node is busy: too many requests are pending")]
    Busy,
    /// A quorum was not reached before the timeout.
    #[error("{}", if *.proposed {
        "the write was proposed, but no quorum confirmed it; it may still take effect"
    } else {
        "the request timed out without taking effect"
    })]
    NotChosen {
        /// Whether the request is a write that was already proposed, and so may have been chosen or
        /// may be chosen later.
        proposed: bool,
    },
    /// This node is not a member of the cluster; the request was not accepted.
    #[error("this node is not a member of the cluster")]
    NotMember {
        /// A cluster member to try instead, if this node knows one.
        member: Option<NodeId>,
    },
    /// The request is unsupported or invalid in the current state, and was not started.
    #[error("the request was rejected: {why}")]
    Inapplicable {
        /// Reason that the request cannot be executed.
        why: String,
    },
    /// The request was started and then abandoned. It may have partly taken effect, or may take
    /// effect later.
    #[error("the request was abandoned: {why}")]
    Unfinished {
        /// Reason that the request was abandoned.
        why: String,
    },
}

fn leader_hint(leader: &Option<NodeId>) -> String {
    leader.map(|id| format!("; the leader is {id}")).unwrap_or_default()
}

impl Refusal {
    /// Returns the error for a request with a causal context, for stores that do not support causal
    /// contexts.
    pub fn no_contexts() -> Self {
        Refusal::Inapplicable { why: "this store has no contexts".into() }
    }

    /// Returns the error for a transaction, for stores that do not support transactions.
    pub fn no_transactions() -> Self {
        let why = "this store replicates every key separately, and has no transactions";
        Refusal::Inapplicable { why: why.into() }
    }

    /// Returns `true` if a write that got this error has definitely not taken effect and never
    /// will.
    pub(crate) fn is_definite(&self) -> bool {
        match self {
            Refusal::NotLeader { .. }
            | Refusal::NotMember { .. }
            | Refusal::Busy
            | Refusal::Inapplicable { .. } => true,
            Refusal::NotChosen { proposed } => !proposed,
            Refusal::LostLeadership { .. } | Refusal::Unfinished { .. } => false,
        }
    }
}

/// The role of a node in its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    /// Accepts requests and replicates them.
    Leader,
    /// Follows a leader, or waits for one.
    Follower,
    /// Requests votes from the other nodes.
    Candidate,
    /// Serves requests itself; the role of every node in a leaderless store.
    Peer,
}

/// A node's view of itself and of the cluster; the body of `GET /status`. Counters start at zero in
/// each incarnation and never decrease. Fields that a protocol does not use, such as the term or
/// log indices, are zero on every node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// The node's id.
    pub id: NodeId,
    /// The node's role.
    pub role: Role,
    /// The node's current term.
    pub term: u64,
    /// Leader of the current term, if known.
    pub leader: Option<NodeId>,
    /// Voting members in this node's configuration, sorted.
    #[serde(default)]
    pub voters: Vec<NodeId>,
    /// Members that receive the log but do not vote, sorted.
    #[serde(default)]
    pub learners: Vec<NodeId>,
    /// Index of the last entry that the snapshot covers, or 0 without a snapshot.
    #[serde(default)]
    pub snapshot_index: u64,
    /// Index of the last log entry. After a fault, a store counts as recovered only once this entry
    /// is committed.
    pub last_index: u64,
    /// Highest index known to be committed.
    pub commit_index: u64,
    /// Highest index applied to the state machine.
    pub applied_index: u64,
    /// Number of elections that this node has started.
    pub elections_started: u64,
    /// Number of elections that this node has won.
    pub elections_won: u64,
    /// Number of leader changes that this node has observed.
    pub leader_changes: u64,
    /// Number of client writes that this node has proposed.
    pub writes_proposed: u64,
    /// Number of reads that this node has served.
    pub reads_served: u64,
    /// Hash of the node's data, in eventually consistent stores. Two replicas have the same hash if
    /// and only if they have the same data, barring collisions.
    #[serde(default)]
    pub digest: u64,
}

impl Status {
    /// Returns the initial status of a node in a leaderless store.
    pub fn of_peer(id: NodeId) -> Self {
        Status {
            id,
            role: Role::Peer,
            term: 0,
            leader: None,
            voters: Vec::new(),
            learners: Vec::new(),
            snapshot_index: 0,
            last_index: 0,
            commit_index: 0,
            applied_index: 0,
            elections_started: 0,
            elections_won: 0,
            leader_changes: 0,
            writes_proposed: 0,
            reads_served: 0,
            digest: 0,
        }
    }
}
