//! The interface between a protocol and its host: inputs go in, effects come out, nothing else.
//!
//! A protocol core is a deterministic state machine. It has no clock, thread, socket, file or
//! randomness of its own; a *host* (the live node in [`crate::node`], or a simulator) feeds it
//! [`Input`]s and carries out the [`Effect`]s that it returns. The style is that of etcd's raft
//! library and of FoundationDB's simulation: when all I/O is outside, the same code runs on real
//! disks and in a simulated world that replays from a seed.
//!
//! # The contract
//!
//! **One at a time.** The host calls [`Replica::step`] with one input and carries out the effects
//! it produced, in order, before the next call. A step never blocks, and it ends: one that produces
//! more effects than any protocol needs is taken for an endless loop, and panics.
//!
//! **Time** is a [`Duration`] since an arbitrary epoch of the host, read from the node's own
//! monotonic clock: it never goes back within one incarnation, but two nodes' clocks need not
//! agree in offset or rate. A core gets the time only from the `now` of the step.
//!
//! **Timers** have names. [`Effect::SetTimer`] replaces the deadline of the timer of that name. A
//! timer fires once per setting, at its deadline or later, and never for a deadline that has been
//! replaced. Timers do not survive a crash.
//!
//! **Storage** is an ordered map from [`Slot`] to record. [`Effect::Persist`] is a batch of writes
//! with a [`Ticket`]; tickets increase by one. The host starts the write at once and does not wait
//! for it. A batch is atomic, and batches become durable in the order of their tickets: what a
//! crash leaves is the result of the first *k* batches, where *k* is at least the highest ticket
//! reported by [`Input::Stored`]. `Stored(t)` reports all tickets up to `t`, so a host may put any
//! number of batches into one fsync (group commit) and report only the last. A write that fails is
//! fatal: the host stops the node and never reports that ticket or a later one, because after a
//! failed fsync the content of the disk is unknown.
//!
//! **Promises.** A [`Effect::Send`] or [`Effect::Reply`] carries the ticket it comes `after`: it
//! leaves the node only when that ticket is durable. [`Effects::send`] and [`Effects::reply`] wait
//! for everything persisted so far, so they are safe by default; [`Effects::send_at_once`] and
//! [`Effects::reply_at_once`] are for messages that depend on no write that is still under way, and
//! each use explains why. [`Gate`] holds messages back, for every host alike. Messages that wait
//! are lost in a crash, like the writes they wait for.
//!
//! **The network** may lose, delay, duplicate and reorder messages; effects that wait for different
//! tickets may also overtake each other. `from` is the sender; the host guarantees that it is
//! another node of this cluster, which need not be a member any more.
//!
//! **Requests** have an id that the host chose, unique within the incarnation. Each gets at most
//! one [`Effect::Reply`], and none if the core never learns the outcome. The host sets the time-out
//! of the client's request.
//!
//! **Randomness** comes from the seed in [`Setup`]; the host gives each incarnation of each node a
//! different one.
//!
//! **Crash and recovery.** A crash forgets the core, its timers and everything the gate holds.
//! [`Replica::recover`] builds a new incarnation from what the disk holds.

mod effects;
mod gate;
mod nodes;

use std::fmt::{self, Debug, Display};
use std::hash::Hash;
use std::sync::Arc;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::kv;
pub use effects::Effects;
pub use gate::Gate;
pub use nodes::{NodeMap, NodeSet};

/// Time on the node's own monotonic clock, since an epoch of the host's choosing.
pub type Time = Duration;

/// A node of the cluster, numbered from 1 and printed as `n1`, `n2`, ...
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct NodeId(pub u16);

impl Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}

/// The number of a persisted batch; see the module's contract. `Ticket::NONE` comes before the
/// first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Ticket(pub u64);

impl Ticket {
    /// Before the first batch: an effect with this ticket need not wait.
    pub const NONE: Ticket = Ticket(0);
}

/// The host's name for a client's request, unique within one incarnation of the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RequestId(pub u64);

/// Where a record lives on the node's disk. Areas are numbered by the protocol; slots are ordered
/// by kind, area and then number or name.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Slot {
    /// A place in a sequence, such as a log entry; a lone record is number 0 of its own area.
    Numbered(u8, u64),
    /// A named thing, such as a key's register.
    Named(u8, Arc<str>),
}

/// One change to the disk, within a batch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Write<Record> {
    /// Store the record in the slot, replacing what was there.
    Put(Slot, Record),
    /// Remove every record from the first slot to the second, both included.
    Erase(Slot, Slot),
}

/// An input of a core.
#[derive(Clone, Debug)]
pub enum Input<R: Replica> {
    /// A peer's message arrived.
    Message {
        /// The member that sent it.
        from: NodeId,
        /// The message.
        message: R::Message,
    },
    /// A client's request arrived.
    Request {
        /// The id for the reply.
        id: RequestId,
        /// The request.
        request: Request,
    },
    /// The timer of this name reached its deadline.
    Timer(R::Timer),
    /// Every batch up to and including this ticket is durable.
    Stored(Ticket),
}

/// An output of a core, for its host to carry out.
#[derive(Clone, Debug)]
// With a tag of a whole word, it is matched and moved faster.
#[repr(u64)]
pub enum Effect<R: Replica> {
    /// Start writing the batch; report it with [`Input::Stored`].
    Persist {
        /// The number of the batch.
        ticket: Ticket,
        /// Its changes, to be made in order and atomically.
        writes: Vec<Write<R::Record>>,
    },
    /// Send a message to a peer once the ticket is durable.
    Send {
        /// What must be durable before.
        after: Ticket,
        /// The peer.
        to: NodeId,
        /// The message.
        message: R::Message,
    },
    /// Answer a client once the ticket is durable.
    Reply {
        /// What must be durable before.
        after: Ticket,
        /// The request that is answered.
        to: RequestId,
        /// The answer.
        reply: Reply,
    },
    /// Set the timer of this name to this time, in place of an earlier setting.
    SetTimer {
        /// The timer.
        timer: R::Timer,
        /// When, on the node's own clock.
        at: Time,
    },
    /// An event for logs, traces and coverage counters. It has no influence on the run.
    Note(R::Note),
}

/// The settings that every core gets from its host, whatever the protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setup {
    /// This node.
    pub id: NodeId,
    /// The cluster's first members, sorted and without duplicates. They are the same for every
    /// node, also for one that joins later and is not among them.
    pub members: Vec<NodeId>,
    /// The seed of the core's randomness; different for each node and incarnation.
    pub seed: u64,
}

/// A protocol core; see the module's contract. A clone is independent: its steps have no effect on
/// the original.
pub trait Replica: Clone + Debug + Send + 'static {
    /// The messages between peers.
    type Message: Clone + Debug + Serialize + DeserializeOwned + Send + 'static;
    /// What is written to disk.
    type Record: Clone + Debug + Serialize + DeserializeOwned + Send + 'static;
    /// The names of the timers.
    type Timer: Copy + Debug + Ord + Send + 'static;
    /// The events that the core reports to logs, traces and coverage counters.
    type Note: Clone + Debug + Display + Send + 'static;
    /// The protocol's settings: timing, limits, a planted bug.
    type Options: Clone + Debug + Send + 'static;

    /// Starts an incarnation from the records on the disk, in the order of slots; an empty disk
    /// means that the node has never run. Effects of starting, such as the first timer, go to
    /// `out`.
    ///
    /// # Errors
    /// When the records cannot have been written by this protocol.
    fn recover(
        setup: Setup,
        options: Self::Options,
        disk: Vec<(Slot, Self::Record)>,
        now: Time,
        out: &mut Effects<Self>,
    ) -> Result<Self, RecoverError>;

    /// Handles one input at time `now`; its effects go to `out`.
    fn step(&mut self, now: Time, input: Input<Self>, out: &mut Effects<Self>);

    /// The node's view of itself and of the cluster.
    fn status(&self) -> Status;

    /// The term that the node leads, if it leads: asked ten times a second in simulated runs.
    fn leads(&self) -> Option<u64> {
        let status = self.status();
        (status.role == Role::Leader).then_some(status.term)
    }

    /// Whether the protocol can add and remove members. If not, it refuses such requests with
    /// [`Refusal::Inapplicable`].
    fn changes_members() -> bool {
        false
    }

    /// Whether the protocol can transfer leadership. If not, it refuses such requests likewise.
    fn hands_over() -> bool {
        false
    }

    /// Whether a note is too frequent to be of interest in a node's log.
    fn is_routine(_note: &Self::Note) -> bool {
        false
    }

    /// The address of a node that was added after this one was set up, if it is known.
    fn address(&self, _node: NodeId) -> Option<&str> {
        None
    }
}

/// The disk holds records that the protocol cannot have written.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the stored state is inconsistent: {0}")]
pub struct RecoverError(pub String);

/// A client's request to a store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// The current value of a key.
    Read(kv::Key),
    /// A change.
    Write(kv::Command),
    /// Reads and changes of several keys that take effect together. A store that replicates every
    /// key separately refuses the request, see [`Refusal::no_transactions`].
    Transaction(kv::Transaction),
    /// An operator's request to change the cluster; it is done when the reply is
    /// [`kv::Output::Done`].
    Admin(Admin),
    /// A read or a write with the client's context of the key. Clients get contexts from earlier
    /// replies; a store without contexts refuses the request, see [`Refusal::no_contexts`].
    Causal {
        /// The versions that the client has seen.
        context: kv::Context,
        /// The read or write.
        request: Box<Request>,
    },
}

/// An operator's request to change the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Admin {
    /// Transfer leadership. It is done when this node has stepped down for the other.
    Transfer {
        /// The node that is to lead.
        to: NodeId,
    },
    /// Make a node a member.
    AddServer {
        /// The node.
        node: NodeId,
        /// The base URL at which the other nodes reach it, if they need one.
        address: Option<Arc<str>>,
    },
    /// Remove a node from the members.
    RemoveServer {
        /// The node.
        node: NodeId,
    },
}

/// The answer to a client: the outcome, or why there is none.
pub type Reply = Result<kv::Output, Refusal>;

/// Why a store did not answer a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// Another node leads, or none does; the request was not accepted.
    #[error("this node does not lead{}", leader_hint(.leader))]
    NotLeader {
        /// The leader, as far as this node knows.
        leader: Option<NodeId>,
    },
    /// The node lost its leadership after it accepted the request: a write may still take effect.
    #[error("this node lost its leadership before it knew the outcome{}", leader_hint(.leader))]
    LostLeadership {
        /// The new leader, as far as this node knows.
        leader: Option<NodeId>,
    },
    /// Too many requests are waiting; this one was not accepted.
    #[error("too many requests are waiting for an outcome")]
    Busy,
    /// No quorum was found in time for a request that needs one.
    #[error("{}", if *.proposed { "this was proposed, but no quorum is known to have chosen it" } else { "this was not proposed in time" })]
    NotChosen {
        /// Whether it is a write that was proposed, so that it may have been chosen, or may be yet.
        proposed: bool,
    },
    /// This node is not a member of the cluster; the request was not accepted.
    #[error("this node is not a member of the cluster")]
    NotMember {
        /// A member, as far as this node knows.
        member: Option<NodeId>,
    },
    /// The request cannot be carried out here, and was not begun.
    #[error("this cannot be done: {why}")]
    Inapplicable {
        /// The reason.
        why: String,
    },
    /// The request was begun and given up; it may have taken effect in part, or may do so yet.
    #[error("this was given up: {why}")]
    Unfinished {
        /// The reason.
        why: String,
    },
}

fn leader_hint(leader: &Option<NodeId>) -> String {
    leader.map(|id| format!("; {id} does")).unwrap_or_default()
}

impl Refusal {
    /// The refusal of a store that has no contexts.
    pub fn no_contexts() -> Self {
        Refusal::Inapplicable { why: "this store has no contexts".into() }
    }

    /// The refusal of a store that has no transactions.
    pub fn no_transactions() -> Self {
        let why = "this store replicates every key separately, and has no transactions";
        Refusal::Inapplicable { why: why.into() }
    }

    /// Whether a write with this refusal certainly has not taken effect and never will.
    pub fn is_definite(&self) -> bool {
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
    /// Takes requests and replicates them.
    Leader,
    /// Follows a leader, or waits for one.
    Follower,
    /// Asks the other nodes for their votes.
    Candidate,
    /// Serves every request itself, as every node of a store without a leader does.
    Peer,
}

/// A node's view of itself and of the cluster; the body of `GET /status`. The counters start at
/// zero with each incarnation and only grow. Fields that a protocol does not use, such as terms or
/// a log, are zero at every node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// The node.
    pub id: NodeId,
    /// Its role.
    pub role: Role,
    /// Its current term.
    pub term: u64,
    /// The leader of that term, as far as it knows.
    pub leader: Option<NodeId>,
    /// The voting members, as far as it knows, in order.
    #[serde(default)]
    pub voters: Vec<NodeId>,
    /// The members that receive the log but do not vote, in order.
    #[serde(default)]
    pub learners: Vec<NodeId>,
    /// The last entry that its snapshot covers; 0 if it has none.
    #[serde(default)]
    pub snapshot_index: u64,
    /// The last entry of its log. A store has recovered only when that is committed.
    pub last_index: u64,
    /// The last entry it knows to be committed.
    pub commit_index: u64,
    /// The last entry it has applied to its state machine.
    pub applied_index: u64,
    /// Elections it has started itself.
    pub elections_started: u64,
    /// Elections it has won.
    pub elections_won: u64,
    /// How often the leader has changed, as far as it knows.
    pub leader_changes: u64,
    /// Writes it has put into its log for clients.
    pub writes_proposed: u64,
    /// Reads it has answered.
    pub reads_served: u64,
    /// A digest of its data, in stores without a leader whose nodes converge: equal exactly if the
    /// data are, but for collisions.
    #[serde(default)]
    pub digest: u64,
}

impl Status {
    /// The status of a node without a leader, before its first request.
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
