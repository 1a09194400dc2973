//! Tests of leadership transfer.

use super::*;

fn done_reply() -> Reply {
    Ok(Output::Done)
}

/// Returns the number of TimeoutNow messages sent to `to`.
fn timeout_now_count(node: &TestNode, to: NodeId) -> usize {
    let is_timeout_now =
        |(at, message): &&(NodeId, Message)| *at == to && message.body == Body::TimeoutNow;
    node.sent.iter().filter(is_timeout_now).count()
}

#[test]
fn transfer_blocks_writes_and_waits_for_the_target_to_catch_up() {
    let mut node = TestNode::leader(Options::default());
    node.sync_disk();
    node.receive_ack(N2, 1, 0);
    node.write(1);
    node.sync_disk();
    node.admin(2, Admin::Transfer { to: N3 });
    node.write(3);
    node.admin(4, Admin::Transfer { to: N2 });
    let busy = || Err(Refusal::Busy);
    assert_eq!(node.replies, [(3, busy()), (4, busy())]);
    node.receive_ack(N2, 2, 0);
    assert_eq!((node.raft.commit, timeout_now_count(&node, N3)), (2, 0), "n3 lacks entry 2");
    node.receive_ack(N3, 2, 0);
    node.receive_ack(N3, 2, 0);
    assert_eq!((timeout_now_count(&node, N3), timeout_now_count(&node, N2)), (1, 0));
    let request = Body::RequestVote { last_index: 2, last_term: 1, transfer: true };
    node.receive(N3, 2, request);
    assert_eq!(
        node.raft.hard,
        HardState { term: 2, vote: Some(N3) },
        "the leader votes for the target"
    );
    assert_eq!(node.replies[2..], [(1, done_reply()), (2, done_reply())]);
}

#[test]
fn transfer_is_aborted_after_an_election_timeout() {
    let options = Options::default();
    let mut node = TestNode::leader(options.clone());
    node.sync_disk();
    node.admin(1, Admin::Transfer { to: N3 });
    node.now += options.election_max;
    node.receive_ack(N2, 1, 1);
    let unfinished = |reply: &Reply| matches!(reply, Err(Refusal::Unfinished { .. }));
    assert!(unfinished(&node.replies[0].1));
    node.write(2);
    assert_eq!(node.raft.log.last_index(), 2, "the leader accepts writes again");
}

#[test]
fn lost_timeout_now_blocks_writes_for_one_election_timeout() {
    let options = Options::default();
    let mut node = TestNode::leader(options.clone());
    node.sync_disk();
    node.receive_ack(N2, 1, 1);
    node.receive_ack(N3, 1, 1);
    node.admin(1, Admin::Transfer { to: N3 });
    assert_eq!(timeout_now_count(&node, N3), 1);
    let (start, mut round) = (node.now, 1);
    node.write(9);
    assert_eq!(node.replies, [(9, Err(Refusal::Busy))]);
    while !node.replies.iter().any(|(id, _)| *id == 1) {
        assert!(
            node.now <= start + options.election_max + options.heartbeat,
            "the transfer never ends"
        );
        node.now += options.heartbeat;
        node.step(Input::Timer(Timer::Heartbeat));
        round += 1;
        node.receive_ack(N2, 1, round);
    }
    assert_eq!(
        (timeout_now_count(&node, N3), node.raft.role()),
        (1, Role::Leader),
        "TimeoutNow is sent once"
    );
    node.write(10);
    assert_eq!(node.raft.log.last_index(), 2, "the leader accepts writes again");
    node.admin(11, Admin::Transfer { to: N2 });
    node.sync_disk();
    node.receive_ack(N2, 2, round);
    assert_eq!(timeout_now_count(&node, N2), 1, "a new transfer can start");
}

#[test]
fn transfer_target_must_be_another_voter() {
    let mut node = TestNode::leader(Options::default());
    for (request, to) in [(1, N1), (2, NodeId(9))] {
        node.admin(request, Admin::Transfer { to });
    }
    assert!(
        node.replies
            .iter()
            .all(|(_, reply)| { matches!(reply, Err(Refusal::Inapplicable { .. })) })
    );
    let mut node = TestNode::new(Options::default());
    node.admin(1, Admin::Transfer { to: N2 });
    assert_eq!(node.replies, [(1, Err(Refusal::NotLeader { leader: None }))]);
}

#[test]
fn transfer_target_campaigns_at_once_and_gets_votes() {
    let mut node = TestNode::new(Options::default());
    node.receive(N2, 1, append((0, 0), entries(1, &[1]), 0));
    node.receive(N3, 1, Body::TimeoutNow);
    assert_eq!(node.raft.role(), Role::Follower, "n3 is not the leader");
    node.receive(N2, 1, Body::TimeoutNow);
    assert_eq!(node.raft.hard, HardState { term: 2, vote: Some(N1) });
    let request = Body::RequestVote { last_index: 1, last_term: 1, transfer: true };
    assert_eq!(node.last_message_to(N3), &Message { term: 2, body: request.clone() });

    let mut voter = TestNode::new(Options::default());
    voter.receive(N2, 1, append((0, 0), entries(1, &[1]), 0));
    voter.receive(N3, 2, request);
    assert_eq!(voter.raft.hard.vote, Some(N3));
}

#[test]
fn timeout_now_revokes_the_lease_for_the_rest_of_the_term() {
    let mut node = TestNode::leader(Options { reads: ReadMode::Lease, ..Options::default() });
    node.sync_disk();
    node.receive_ack(N2, 1, 1);
    node.read(1);
    assert_eq!(node.replies.len(), 1);
    node.admin(2, Admin::Transfer { to: N2 });
    assert_eq!(timeout_now_count(&node, N2), 1);
    node.read(3);
    assert_eq!(node.replies.len(), 1, "without a lease, the read waits for a heartbeat round");
    node.now += Options::default().election_max;
    node.receive_ack(N2, 1, 2);
    assert_eq!(node.replies.len(), 3, "the read is served and the transfer aborted");
    node.step(Input::Timer(Timer::Heartbeat));
    node.receive_ack(N2, 1, 3);
    node.read(4);
    assert_eq!(
        node.replies.len(),
        3,
        "the lease stays revoked, because TimeoutNow may still arrive"
    );
}
