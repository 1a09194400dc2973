//! Tests of pre-vote, check quorum and lease reads.

use super::*;

const MILLISECOND: Duration = Duration::from_millis(1);

/// Returns a leader that has sent its first heartbeat round and committed its no-op entry.
fn established_leader(options: Options) -> TestNode {
    let mut node = TestNode::leader(options);
    node.sync_disk();
    node.receive_ack(N2, 1, 0);
    node
}

fn lease_options() -> Options {
    Options { reads: ReadMode::Lease, ..Options::default() }
}

#[test]
fn node_without_pre_votes_starts_no_election() {
    let mut node = TestNode::new(Options::default());
    for _ in 0..5 {
        node.step(Input::Timer(Timer::Election));
        node.receive(N2, 0, Body::PreVote { granted: false });
    }
    assert_eq!((node.raft.role(), node.raft.hard.term), (Role::Candidate, 0));
    assert!(node.disk.is_empty(), "a pre-vote persists nothing");
    let only_vote_requests =
        node.sent.iter().all(|(_, message)| message.body.is_unsolicited_vote_request());
    assert!(only_vote_requests && node.sent.len() == 10);
    node.receive(N3, 0, Body::PreVote { granted: true });
    assert_eq!(node.raft.hard, HardState { term: 1, vote: Some(N1) });
}

#[test]
fn pre_vote_checks_the_log_and_is_not_binding() {
    let mut node = TestNode::new(Options::default());
    node.receive(N2, 2, append((0, 0), entries(1, &[1, 2]), 0));
    let request = |last_index, last_term| Body::RequestPreVote { last_index, last_term };
    let sent = node.sent.len();
    node.receive(N3, 2, request(9, 2));
    assert_eq!(
        node.sent.len(),
        sent,
        "a node that recently heard from a leader ignores pre-vote requests"
    );
    node.now += Duration::from_secs(1);
    for (last, granted) in [((2, 2), true), ((1, 2), false), ((9, 1), false), ((1, 3), true)] {
        node.receive(N3, 2, request(last.0, last.1));
        let response = Message { term: 2, body: Body::PreVote { granted } };
        assert_eq!(node.last_message_to(N3), &response, "{last:?}");
    }
    assert_eq!(node.raft.hard, HardState { term: 2, vote: None });
    node.receive(N3, 1, request(9, 9));
    assert_eq!(node.last_message_to(N3), &Message { term: 2, body: Body::Stale });
}

#[test]
fn a_leader_without_a_majority_steps_down_after_an_election_timeout() {
    let options = Options::default();
    let mut node = established_leader(options.clone());
    node.write(1);
    node.now += options.election_max;
    node.step(Input::Timer(Timer::Heartbeat));
    assert_eq!(node.raft.role(), Role::Leader, "the timeout has not been exceeded yet");
    node.receive_ack(N3, 1, 2);
    node.now += options.election_max;
    node.step(Input::Timer(Timer::Heartbeat));
    assert_eq!(node.raft.role(), Role::Leader, "a majority acknowledged the last heartbeat");
    node.now += MILLISECOND;
    node.step(Input::Timer(Timer::Heartbeat));
    assert_eq!((node.raft.role(), node.raft.hard.term), (Role::Follower, 1));
    assert_eq!(node.replies, [(1, Err(Refusal::LostLeadership { leader: None }))]);
    node.step(Input::Timer(Timer::Heartbeat));
    node.write(2);
    assert_eq!(node.replies[1..], [(2, Err(Refusal::NotLeader { leader: None }))]);

    let mut node = established_leader(Options { check_quorum: false, ..options });
    node.now += Duration::from_secs(100);
    node.step(Input::Timer(Timer::Heartbeat));
    assert_eq!(node.raft.role(), Role::Leader);
}

#[test]
fn sole_voter_stays_leader_despite_late_heartbeats() {
    let mut node = TestNode::with_members(&[N1], Options::default(), BTreeMap::new());
    node.step(Input::Timer(Timer::Election));
    node.sync_disk();
    for _ in 0..3 {
        assert_eq!(node.raft.role(), Role::Leader);
        node.now += node.raft.options.election_max * 5;
        node.step(Input::Timer(Timer::Heartbeat));
    }
}

#[test]
fn leader_with_check_quorum_ignores_vote_requests() {
    for (check_quorum, role) in [(true, Role::Leader), (false, Role::Follower)] {
        let mut node = established_leader(Options { check_quorum, ..Options::default() });
        node.receive(N3, 9, Body::RequestVote { last_index: 9, last_term: 9, transfer: false });
        assert_eq!(node.raft.role(), role);
    }
}

#[test]
fn lease_serves_reads_until_another_leader_could_be_elected() {
    let mut node = established_leader(lease_options());
    node.read(1);
    assert!(node.replies.is_empty(), "no lease until a majority acknowledges a heartbeat");
    node.receive_ack(N2, 1, 1);
    node.receive_ack(N2, 1, 2);
    assert_eq!(node.replies, [(1, Ok(Output::Value(Value::Null)))]);
    let lease_end = lease_options().election_min * 95 / 105;
    node.now = lease_end - MILLISECOND;
    node.read(2);
    assert_eq!(node.replies.len(), 2, "the lease allows a local read");
    node.now = lease_end;
    node.read(3);
    assert_eq!(node.replies.len(), 2, "the lease has ended");
    node.receive_ack(N3, 1, 3);
    assert_eq!(node.replies.len(), 3, "the read is served after a heartbeat round");
    node.read(4);
    assert_eq!(node.replies.len(), 4, "the heartbeat round renewed the lease");
}

#[test]
fn lease_serves_no_reads_before_the_first_commit_of_the_term() {
    let mut node = TestNode::leader(lease_options());
    node.receive(N2, 1, Body::Appended { round: 1, outcome: Outcome::Match { index: 0 } });
    assert!(node.raft.has_lease(node.now));
    node.read(1);
    assert!(node.replies.is_empty());
}

#[test]
fn follower_withholds_votes_during_a_lease_even_after_a_restart() {
    let request = Body::RequestVote { last_index: 9, last_term: 9, transfer: false };
    let mut node = TestNode::new(lease_options());
    node.receive(N2, 1, append((0, 0), entries(1, &[1]), 0));
    // A response to one of this node's old requests arrives with a later term.
    node.receive(N3, 4, Body::Stale);
    node.receive(N3, 4, request.clone());
    assert_eq!(node.raft.hard, HardState { term: 4, vote: None });

    let mut restarted = TestNode::recovered(lease_options(), node.disk);
    restarted.receive(N3, 4, request.clone());
    assert_eq!(restarted.raft.hard.vote, None, "a leader may still hold a lease");
    restarted.now += lease_options().election_min;
    restarted.receive(N3, 4, request);
    assert_eq!(restarted.raft.hard.vote, Some(N3));
}

#[test]
fn local_reads_need_no_quorum() {
    let mut node = TestNode::new(Options { reads: ReadMode::Local, ..Options::default() });
    node.read(1);
    assert_eq!(node.replies, [(1, Ok(Output::Value(Value::Null)))]);
}

#[test]
fn read_modes_round_trip_by_name() {
    for mode in ReadMode::ALL {
        assert_eq!(mode.name().parse(), Ok(mode));
        assert_eq!(serde_json::to_string(&mode).ok(), Some(format!("\"{mode}\"")));
    }
    let error = "quorum".parse::<ReadMode>().unwrap_err().to_string();
    assert!(error.contains("read-index, lease, local"), "{error}");
}
