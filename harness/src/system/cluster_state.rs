//! What a cluster reports about its members and its recovery.

use std::collections::BTreeSet;
use std::time::Duration;

use rashomon_nemesis::{MessageKind, Node};

/// The nodes that still serve in a cluster that has not recovered.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Survivors {
    /// The nodes that serve requests.
    pub serving: BTreeSet<Node>,
    /// Whether the store's design requires these nodes to have every acknowledged write.
    pub have_all_writes: bool,
    /// Whether waiting, for example for an election, may make `have_all_writes` true.
    pub may_catch_up: bool,
}

/// A membership change, reported to clusters that maintain a node list for their clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Membership {
    /// The node was removed, and keeps running.
    Left(Node),
    /// The node was removed, and its process should be stopped permanently.
    Retired(Node),
    /// The node's removal was abandoned, so it remains a member.
    Stays(Node),
}

/// How the final reads are performed after the workload, once all faults are healed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Ending {
    /// Waits for this duration, then reads every key repeatedly until the nodes agree.
    ReadUntilAgreed(Duration),
    /// Waits for this duration, then reads every key once at each node. Only failed reads are
    /// retried, and [`Cluster::settled`](super::Cluster::settled) is not called.
    ReadOnce(Duration),
    /// Makes no final reads.
    NoReads,
}

/// Something that the nodes have done, and that a schedule may react to at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signal {
    /// A message of this kind was sent for the first time.
    NewMessageKind(MessageKind),
    /// This node has logged a line that counts as rare.
    RareLogLine(Node),
}
