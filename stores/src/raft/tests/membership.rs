//! Tests of membership changes.

use super::*;

const N4: NodeId = NodeId(4);

fn add(node: NodeId) -> Admin {
    Admin::AddServer { node, address: None }
}

fn remove(node: NodeId) -> Admin {
    Admin::RemoveServer { node }
}

fn done_reply() -> Reply {
    Ok(Output::Done)
}

/// Returns a leader whose no-op entry is committed.
fn established_leader() -> TestNode {
    let mut node = TestNode::leader(Options::default());
    node.sync_disk();
    node.receive_ack(N2, 1, 0);
    node
}

/// Returns a configuration entry with these voters.
fn members(index: Index, term: Term, voters: &[NodeId]) -> Entry {
    let members = Membership::of(voters.iter().copied());
    Entry { index, term, payload: Payload::Members(Arc::new(members)) }
}

fn voters(node: &TestNode) -> Vec<u16> {
    node.raft.members().voters.iter().map(|id| id.0).collect()
}

#[test]
fn new_server_catches_up_before_becoming_a_voter() {
    let mut node = established_leader();
    node.admin(1, add(N4));
    node.sync_disk();
    assert_eq!((voters(&node), node.raft.members().learners.len()), (vec![1, 2, 3], 1));
    node.receive_ack(N4, 2, 0);
    assert_eq!(node.raft.commit, 1, "a learner does not count");
    assert_eq!(voters(&node), [1, 2, 3], "no promotion until the learner entry is committed");
    node.receive_ack(N2, 2, 0);
    assert_eq!((node.raft.commit, voters(&node)), (2, vec![1, 2, 3, 4]));
    node.sync_disk();
    node.receive_ack(N4, 3, 0);
    assert_eq!(
        (node.raft.commit, node.replies.len()),
        (2, 0),
        "two of four voters are not a majority"
    );
    node.receive_ack(N3, 3, 0);
    assert_eq!((node.raft.commit, &node.replies[..]), (3, &[(1, done_reply())][..]));
    node.admin(2, add(N4));
    assert_eq!(node.replies[1..], [(2, done_reply())], "n4 is already a voter");
}

#[test]
fn a_server_that_cannot_keep_up_stays_a_learner() {
    let options = Options::default();
    let mut node = established_leader();
    node.admin(1, add(N4));
    node.sync_disk();
    node.receive_ack(N2, 2, 0);
    for round in 0..=10 {
        assert!(node.replies.is_empty(), "still catching up in round {round}");
        node.now += options.election_min + Duration::from_millis(1);
        node.receive_ack(N4, node.raft.log.last_index(), 0);
    }
    assert!(matches!(node.replies[..], [(1, Err(Refusal::Unfinished { .. }))]));
    assert_eq!((voters(&node), node.raft.members().learners.len()), (vec![1, 2, 3], 1));
    node.admin(2, add(N4));
    node.receive_ack(N4, node.raft.log.last_index(), 0);
    assert_eq!(voters(&node), [1, 2, 3, 4], "the second attempt catches up");

    let mut node = established_leader();
    node.admin(1, add(N4));
    node.sync_disk();
    node.receive_ack(N2, 2, 0);
    node.now += 10 * options.election_max + Duration::from_millis(1);
    node.receive_ack(N3, 2, 1);
    assert!(
        matches!(node.replies[..], [(1, Err(Refusal::Unfinished { .. }))]),
        "n4 never responds"
    );
}

/// Covers the 2015 erratum to the Raft thesis: a new leader must commit an entry of its own term
/// first, because the previous leader may also have started a membership change.
#[test]
fn membership_change_needs_a_commit_in_the_term_and_no_pending_change() {
    let mut node = TestNode::leader(Options::default());
    node.sync_disk();
    node.admin(1, remove(N3));
    assert_eq!(node.replies, [(1, Err(Refusal::Busy))]);
    node.receive_ack(N2, 1, 0);
    node.admin(2, remove(N3));
    assert_eq!(voters(&node), [1, 2]);
    node.admin(3, add(N4));
    node.admin(4, Admin::Transfer { to: N2 });
    assert_eq!(node.replies[1..], [(3, Err(Refusal::Busy)), (4, Err(Refusal::Busy))]);
}

#[test]
fn configuration_applies_when_appended_and_reverts_when_truncated() {
    let mut node = TestNode::new(Options::default());
    node.receive(
        N2,
        1,
        append((0, 0), [entries(1, &[1]), vec![members(2, 1, &[N1, N2])]].concat(), 0),
    );
    assert_eq!((voters(&node), node.raft.quorum()), (vec![1, 2], 2));
    let recovered = TestNode::recovered(Options::default(), node.disk.clone());
    assert_eq!(voters(&recovered), [1, 2], "the configuration survives a crash");
    node.receive(N3, 2, append((1, 1), entries(2, &[2]), 0));
    assert_eq!(voters(&node), [1, 2, 3]);
}

#[test]
fn a_configuration_survives_in_a_snapshot() {
    let options = Options { snapshot_every: 2, ..Options::default() };
    let mut node = TestNode::new(options.clone());
    node.receive(
        N2,
        1,
        append((0, 0), [entries(1, &[1]), vec![members(2, 1, &[N1, N2])]].concat(), 2),
    );
    node.sync_disk();
    assert_eq!((node.raft.log.base().index, voters(&node)), (2, vec![1, 2]));
    let snapshot = node.raft.snapshot().expect("the log was compacted").clone();
    assert_eq!(voters(&TestNode::recovered(options, node.disk)), [1, 2]);

    let mut other = TestNode::new(Options::default());
    let last = snapshot.last;
    let chunk = message::Chunk { last, offset: 0, text: snapshot.text(), done: true };
    other.receive(N2, 1, Body::InstallSnapshot { chunk, round: 0 });
    assert_eq!(voters(&other), [1, 2]);
    assert_eq!(voters(&TestNode::recovered(Options::default(), other.disk)), [1, 2]);
}

#[test]
fn removed_leader_commits_its_removal_without_counting_itself() {
    let mut node = established_leader();
    node.admin(1, remove(N1));
    node.sync_disk();
    node.receive_ack(N2, 2, 0);
    assert_eq!(
        (node.raft.role(), node.raft.commit),
        (Role::Leader, 1),
        "one of two voters is not a majority"
    );
    node.receive_ack(N3, 2, 0);
    assert_eq!((node.raft.role(), node.raft.commit), (Role::Follower, 2));
    assert_eq!(node.replies, [(1, done_reply())]);
    let sent = node.sent.len();
    node.step(Input::Timer(Timer::Election));
    assert_eq!(node.sent.len(), sent, "a removed node does not campaign");

    // After a restart the node does not know that its removal is committed, so it may still be
    // needed and campaigns.
    let mut restarted = TestNode::recovered(Options::default(), node.disk);
    restarted.step(Input::Timer(Timer::Election));
    assert_eq!(restarted.sent.len(), 2);
    restarted.receive(N2, 1, Body::PreVote { granted: true });
    assert_eq!(restarted.raft.hard.term, 1, "the removed node's own pre-vote does not count");
    restarted.receive(N3, 1, Body::PreVote { granted: true });
    assert_eq!(restarted.raft.hard.term, 2);
}

#[test]
fn non_members_can_receive_votes_but_their_votes_do_not_count() {
    let mut node = TestNode::new(Options::default());
    node.step(Input::Timer(Timer::Election));
    node.receive(N4, 0, Body::PreVote { granted: true });
    assert_eq!(node.raft.hard.term, 0);
    node.receive(N2, 0, Body::PreVote { granted: true });
    node.sync_disk();
    node.receive(N4, 1, Body::Vote { granted: true });
    assert_eq!(node.raft.role(), Role::Candidate);
    node.receive(N4, 2, Body::RequestVote { last_index: 0, last_term: 0, transfer: false });
    assert_eq!(node.raft.hard, HardState { term: 2, vote: Some(N4) });
}

#[test]
fn non_member_does_not_campaign_until_added() {
    let mut node = TestNode::with_members(&[N2, N3], Options::default(), BTreeMap::new());
    node.step(Input::Timer(Timer::Election));
    assert!(node.sent.is_empty());
    node.receive(N2, 1, append((0, 0), vec![members(1, 1, &[N1, N2, N3])], 0));
    node.step(Input::Timer(Timer::Election));
    assert_eq!(node.raft.role(), Role::Candidate);
}

#[test]
fn last_voter_cannot_be_removed() {
    let mut node = TestNode::with_members(&[N1], Options::default(), BTreeMap::new());
    node.step(Input::Timer(Timer::Election));
    node.sync_disk();
    node.sync_disk();
    node.admin(1, remove(N1));
    assert!(matches!(node.replies[..], [(1, Err(Refusal::Inapplicable { .. }))]));
    node.admin(2, remove(N4));
    assert_eq!(node.replies[1..], [(2, done_reply())]);
}
