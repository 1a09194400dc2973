//! A raft-io leader that is removing itself serves a read although another leader has committed a newer entry.
//!
//! `a_read_is_not_stale` fails if the problem is reproduced. See raft-io-stale-read.md.

use std::collections::VecDeque;

use raft_io::{Action, Event, RaftConfig, RaftNode};

struct Cluster {
    nodes: Vec<RaftNode>,
    /// The node and the action, for all but messages.
    seen: Vec<(u64, Action)>,
}

impl Cluster {
    /// Node 0 leads the nodes below `members`, and all of them know that its first entry is committed.
    fn new(members: u64, nodes: u64) -> Self {
        let nodes = (0..nodes).map(|id| RaftNode::new(RaftConfig::new(id, 0..members))).collect();
        let mut cluster = Cluster { nodes, seen: Vec::new() };
        let all: Vec<u64> = (0..members).collect();
        cluster.elect(0, &all);
        cluster.step(0, Event::Propose(b"first".to_vec()), &all);
        cluster.tick(0, 3, &all);
        cluster
    }

    /// Handles `event`, and the messages that follow from it within `side`.
    fn step(&mut self, node: u64, event: Event, side: &[u64]) {
        let mut events = VecDeque::from([(node, event)]);
        while let Some((node, event)) = events.pop_front() {
            for action in self.nodes[node as usize].step(event).unwrap() {
                match action {
                    Action::Send { to, message } if side.contains(&to) => {
                        events.push_back((to, Event::Message(message)))
                    }
                    Action::Send { .. } => {}
                    other => self.seen.push((node, other)),
                }
            }
        }
    }

    fn tick(&mut self, node: u64, ticks: usize, side: &[u64]) {
        (0..ticks).for_each(|_| self.step(node, Event::Tick, side));
    }

    /// Lets the others forget their leader, and `node` campaign.
    fn elect(&mut self, node: u64, side: &[u64]) {
        side.iter().filter(|&&other| other != node).for_each(|&other| self.tick(other, 20, &[]));
        for _ in 0..200 {
            if !self.nodes[node as usize].is_leader() {
                self.step(node, Event::Tick, side);
            }
        }
        assert!(self.nodes[node as usize].is_leader(), "node {node} is not elected");
    }

    /// Returns the index at which `node` has applied `wanted`.
    fn applied(&self, node: u64, wanted: &[u8]) -> Option<u64> {
        self.seen.iter().find_map(|(at, action)| match action {
            Action::Apply { index, command, .. } if *at == node && command == wanted => {
                Some(*index)
            }
            _ => None,
        })
    }
}

fn read_at_a_deposed_leader(removes_itself: bool) {
    let mut cluster = Cluster::new(4, 4);
    // Nodes 2 and 3 get the change, but their replies are lost.
    if removes_itself {
        cluster.step(0, Event::RemoveServer(0), &[2, 3]);
    }
    let side: &[u64] = if removes_itself { &[2, 3] } else { &[1, 2, 3] };
    cluster.elect(2, side);
    cluster.step(2, Event::Propose(b"new".to_vec()), side);
    assert!(cluster.applied(2, b"new").is_some());

    cluster.step(0, Event::Read { id: 7 }, &[0, 1]);
    let is_served =
        cluster.seen.iter().any(|(_, action)| matches!(action, Action::ReadReady { .. }));
    assert!(
        !is_served || cluster.applied(0, b"new").is_some(),
        "node 0 serves a read without the committed entry"
    );
}

#[test]
fn a_read_is_not_stale() {
    read_at_a_deposed_leader(true);
}

#[test]
fn control() {
    read_at_a_deposed_leader(false);
}
