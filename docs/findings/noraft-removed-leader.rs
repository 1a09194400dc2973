//! noraft elects no leader if a leader that removes itself is the only node with the final configuration.
//!
//! `a_majority_elects_a_leader` fails if the problem is reproduced. See noraft-removed-leader.md.

use std::collections::VecDeque;

use noraft::{Action, Message, Node, NodeId};

/// Executes all actions, and delivers the messages that `passes` accepts.
fn settle(nodes: &mut [Node], passes: impl Fn(usize, &Message) -> bool) {
    let mut queue = VecDeque::new();
    loop {
        for node in nodes.iter_mut() {
            while let Some(action) = node.actions_mut().next() {
                match action {
                    Action::BroadcastMessage(message) => {
                        queue.extend(node.peers().map(|to| (to, message.clone())))
                    }
                    Action::SendMessage(to, message) => queue.push_back((to, message)),
                    _ => {}
                }
            }
        }
        let Some((to, message)) = queue.pop_front() else { return };
        if passes(to.get() as usize, &message) {
            nodes[to.get() as usize].handle_message(&message).unwrap();
        }
    }
}

fn run(loses_final_entry: bool) {
    let ids = [0, 1, 2, 3].map(NodeId::new);
    let mut nodes = ids.map(Node::start);
    nodes[0].create_cluster(&ids);
    settle(&mut nodes, |_, _| true);

    // All get the joint configuration, and node 0 restarts before it has sent the final one.
    let joint = nodes[0].config().to_joint_consensus(&[], &[ids[0]]);
    let joint = nodes[0].propose_config(joint);
    settle(&mut nodes, |_, message| {
        !(loses_final_entry
            && matches!(message, Message::AppendEntriesCall { entries, .. } if entries.last_position() > joint))
    });
    assert!(nodes[0].get_commit_status(joint).is_committed());
    nodes[0] = Node::restart(
        ids[0],
        nodes[0].current_term(),
        nodes[0].voted_for(),
        nodes[0].log().clone(),
    );

    // Node 3 is down.
    for node in (0..3).cycle().take(3_000) {
        nodes[node].handle_election_timeout();
        settle(&mut nodes, |to, _| to != 3);
    }
    assert!(
        nodes.iter().any(|node| node.role().is_leader()),
        "no leader after 1,000 timeouts of each node"
    );
}

#[test]
fn a_majority_elects_a_leader() {
    run(true);
}

#[test]
fn control() {
    run(false);
}
