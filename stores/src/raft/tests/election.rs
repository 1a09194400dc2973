//! Tests of retried vote requests.

use super::*;

const N4: NodeId = NodeId(4);
const N5: NodeId = NodeId(5);

/// Drains the sent messages and returns the recipient and `transfer` flag of each vote request.
fn vote_requests(node: &mut TestNode) -> Vec<(NodeId, bool)> {
    let vote_requests = node.sent.drain(..).filter_map(|(to, message)| match message.body {
        Body::RequestVote { transfer, .. } => Some((to, transfer)),
        _ => None,
    });
    vote_requests.collect()
}

#[test]
fn candidate_retries_unanswered_vote_requests() {
    let members = [N1, N2, N3, N4, N5];
    let mut node = TestNode::with_members(
        &members,
        Options { pre_vote: false, ..Options::default() },
        BTreeMap::new(),
    );
    node.step(Input::Timer(Timer::Election));
    assert_eq!(vote_requests(&mut node), [N2, N3, N4, N5].map(|to| (to, false)));
    node.sync_disk();
    node.receive(N2, 1, Body::Vote { granted: false });
    node.receive(N3, 1, Body::Vote { granted: true });
    node.step(Input::Timer(Timer::Heartbeat));
    assert_eq!(vote_requests(&mut node), [N4, N5].map(|to| (to, false)));
    // In a new term, the candidate asks all peers again.
    node.step(Input::Timer(Timer::Election));
    assert_eq!(vote_requests(&mut node).len(), 4);
    node.sync_disk();
    node.receive(N4, 2, Body::Vote { granted: true });
    node.receive(N5, 2, Body::Vote { granted: true });
    assert_eq!(node.raft.role(), Role::Leader);
    node.step(Input::Timer(Timer::Heartbeat));
    assert_eq!(vote_requests(&mut node), [], "a leader requests no votes");
}

#[test]
fn candidate_stops_retrying_after_becoming_a_follower() {
    let mut node = TestNode::new(Options::default());
    node.campaign(1);
    node.receive(N2, 1, append((0, 0), entries(1, &[1]), 0));
    node.sent.clear();
    node.step(Input::Timer(Timer::Heartbeat));
    assert_eq!(node.sent, []);
}

#[test]
fn retried_vote_requests_keep_the_transfer_flag() {
    let mut node = TestNode::new(Options::default());
    node.receive(N2, 1, append((0, 0), entries(1, &[1]), 0));
    node.receive(N2, 1, Body::TimeoutNow);
    node.step(Input::Timer(Timer::Heartbeat));
    let all_peers = [N2, N3].map(|to| (to, true));
    assert_eq!(vote_requests(&mut node), [all_peers, all_peers].concat());
}

#[test]
fn duplicate_vote_request_gets_the_same_response() {
    let mut node = TestNode::new(Options::default());
    let request = Body::RequestVote { last_index: 0, last_term: 0, transfer: false };
    for _ in 0..2 {
        for (candidate, granted) in [(N2, true), (N3, false)] {
            node.receive(candidate, 1, request.clone());
            let vote = &Message { term: 1, body: Body::Vote { granted } };
            assert_eq!(node.last_message_to(candidate), vote);
        }
    }
    assert_eq!(node.raft.hard, HardState { term: 1, vote: Some(N2) });
}
