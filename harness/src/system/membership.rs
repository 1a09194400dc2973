//! Requests to change a cluster's members or its leader, and what its nodes answer.

use std::collections::BTreeSet;
use std::fmt;

use rashomon_nemesis::{Action, Node};

/// A membership change or leadership transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Task {
    /// Add the node to the cluster.
    Add(Node),
    /// Remove the node from the cluster, and leave its process running.
    Remove(Node),
    /// Remove the node from the cluster, and then stop its process.
    Retire(Node),
    /// Transfer leadership to the node.
    Transfer(Node),
}

impl Task {
    /// Returns one task per node of `action`, or nothing if it is not a membership or leadership
    /// action.
    pub(crate) fn of(action: &Action) -> Vec<Task> {
        let (nodes, task): (&BTreeSet<Node>, fn(Node) -> Task) = match action {
            Action::Add(nodes) => (nodes, Task::Add),
            Action::Remove(nodes) => (nodes, Task::Remove),
            Action::Retire(nodes) => (nodes, Task::Retire),
            Action::Transfer(nodes) => (nodes, Task::Transfer),
            _ => return Vec::new(),
        };
        nodes.iter().copied().map(task).collect()
    }
}

impl fmt::Display for Task {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Task::Add(node) => write!(f, "add {node}"),
            Task::Remove(node) => write!(f, "remove {node}"),
            Task::Retire(node) => write!(f, "retire {node}"),
            Task::Transfer(node) => write!(f, "transfer to {node}"),
        }
    }
}

/// One node's view of the cluster's membership.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// The reporting node.
    pub node: Node,
    /// Whether the node is the leader; `None` in a leaderless system.
    pub leads: Option<bool>,
    /// The node's current term.
    pub term: u64,
    /// The voting members known to the node.
    pub voters: Vec<Node>,
    /// The non-voting members known to the node.
    pub learners: Vec<Node>,
    /// Whether the node's data is damaged, so that it may never start again.
    pub damaged: bool,
}

impl Member {
    /// Returns the placeholder status of a node that is down and whose data is known to be damaged.
    pub fn damaged(node: Node) -> Self {
        let (voters, learners) = (Vec::new(), Vec::new());
        Member { node, leads: Some(false), term: 0, voters, learners, damaged: true }
    }
}

/// A node's response to a membership or leadership request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The change has completed.
    Done,
    /// The change was permanently rejected.
    Impossible,
    /// The change started but did not complete within the node's timeout.
    Unfinished,
    /// The node is not the leader. Holds the leader, if the node knows it.
    Elsewhere(Option<Node>),
    /// The outcome is indeterminate: the node is busy or did not respond.
    Unknown,
}
