//! A noraft follower that handles appends of two leaders before it executes its actions asks its user to store a
//! log that differs from the one that it acknowledges.
//!
//! `the_acknowledged_entry_is_stored` fails if the problem is reproduced. See noraft-merged-appends.md.

use noraft::{Action, Log, LogEntries, Message, Node, NodeId};

/// Executes the actions of `node`, with `disk` as its storage. Returns its messages.
fn execute(node: &mut Node, disk: &mut Log) -> Vec<Message> {
    let mut messages = Vec::new();
    for action in node.actions_mut() {
        match action {
            Action::AppendLogEntries(entries) => {
                // A storage writes the entries one by one, after their anchor.
                let written = LogEntries::from_iter(entries.prev_position(), entries.iter());
                assert!(disk.append_suffix(&written), "the entries do not fit the stored log");
            }
            Action::BroadcastMessage(message) | Action::SendMessage(_, message) => {
                messages.push(message)
            }
            _ => {}
        }
    }
    messages
}

struct Cluster {
    nodes: Vec<Node>,
    disks: Vec<Log>,
}

impl Cluster {
    fn execute(&mut self, node: usize) -> Vec<Message> {
        execute(&mut self.nodes[node], &mut self.disks[node])
    }

    fn handle(&mut self, node: usize, messages: &[Message]) {
        messages.iter().for_each(|message| self.nodes[node].handle_message(message).unwrap());
    }

    fn deliver(&mut self, node: usize, messages: &[Message]) -> Vec<Message> {
        self.handle(node, messages);
        self.execute(node)
    }

    /// Lets a candidate win with the votes of nodes 3 and 4. Returns its first append.
    fn elect(&mut self, candidate: usize) -> Vec<Message> {
        let request = self.execute(candidate);
        let votes = [self.deliver(3, &request), self.deliver(4, &request)].concat();
        self.deliver(candidate, &votes)
    }
}

/// Returns a follower that has acknowledged a new leader's entry, and its stored log.
fn follow_two_leaders(executes_between: bool) -> (Node, Log) {
    let ids = [0, 1, 2, 3, 4].map(NodeId::new);
    let nodes = ids.map(Node::start).to_vec();
    let mut cluster =
        Cluster { disks: nodes.iter().map(|node| node.log().clone()).collect(), nodes };

    // Node 0 leads, and all nodes get its entries 1 and 2.
    cluster.nodes[0].create_cluster(&ids);
    let append = cluster.elect(0);
    for node in 1..5 {
        let reply = cluster.deliver(node, &append);
        let missing = cluster.deliver(0, &reply);
        let reply = cluster.deliver(node, &missing);
        cluster.deliver(0, &reply);
    }

    // Entry 3 reaches only node 1, and entry 4 is on its way there.
    cluster.nodes[0].propose_command();
    let third = cluster.execute(0);
    cluster.deliver(1, &third);
    cluster.nodes[0].propose_command();
    let fourth = cluster.execute(0);

    // Node 2 is elected, and sends its own entry 3.
    cluster.nodes[2].handle_election_timeout();
    let new_third = cluster.elect(2);

    cluster.handle(1, &fourth);
    if executes_between {
        cluster.execute(1);
    }
    let reply = cluster.deliver(1, &new_third);
    let expected = cluster.nodes[2].log().last_position();
    assert!(
        matches!(reply.last(), Some(Message::AppendEntriesReply { last_position, .. }) if *last_position == expected)
    );
    (cluster.nodes.swap_remove(1), cluster.disks.swap_remove(1))
}

#[test]
fn the_acknowledged_entry_is_stored() {
    let (node, disk) = follow_two_leaders(false);
    let entries = |log: &Log| log.entries().iter().skip(1).collect::<Vec<_>>();
    assert_eq!(entries(&disk), entries(node.log()));
}

#[test]
fn control() {
    let (node, disk) = follow_two_leaders(true);
    assert_eq!(&disk, node.log());
}
