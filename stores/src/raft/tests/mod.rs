//! Unit tests that drive one node with scripted peer messages. The simulator tests whole clusters.

mod election;
mod isolation;
mod leadership_transfer;
mod membership;
mod quorum_contact;
mod snapshot;

use super::log::{Entry, Payload};
use super::message::{Body, Message, Outcome};
use super::*;
use crate::kv::value::Value;
use crate::kv::{Command, Op, Output};
use crate::replica::{Admin, Effect, Reply, Write};

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);
const N3: NodeId = NodeId(3);

/// A Raft node under test, by default in a three-node cluster. Its writes become durable only when
/// the test calls `sync_disk`.
struct TestNode {
    raft: Raft,
    out: Effects<Raft>,
    now: Time,
    sent: Vec<(NodeId, Message)>,
    replies: Vec<(u64, Reply)>,
    /// All persisted records, whether or not they have been reported durable.
    disk: BTreeMap<Slot, Record>,
}

impl TestNode {
    fn new(options: Options) -> TestNode {
        TestNode::recovered(options, BTreeMap::new())
    }

    /// Recovers a node from `disk`.
    fn recovered(options: Options, disk: BTreeMap<Slot, Record>) -> TestNode {
        TestNode::with_members(&[N1, N2, N3], options, disk)
    }

    /// Recovers node 1 in a cluster of `members`.
    fn with_members(
        members: &[NodeId],
        options: Options,
        disk: BTreeMap<Slot, Record>,
    ) -> TestNode {
        let setup = Setup { id: N1, members: members.to_vec(), seed: 7 };
        let mut out = Effects::default();
        let found = disk.clone().into_iter().collect();
        let raft = Raft::recover(setup, options, found, Duration::ZERO, &mut out);
        let raft = raft.expect("a valid disk");
        TestNode { raft, out, now: Duration::ZERO, sent: Vec::new(), replies: Vec::new(), disk }
    }

    /// Returns the leader of term 1, with its no-op entry sent but not acknowledged.
    fn leader(options: Options) -> TestNode {
        let mut node = TestNode::new(options);
        node.win_election();
        node
    }

    /// Makes the node win the election for the next term, with node 2's vote.
    fn win_election(&mut self) {
        let term = self.raft.hard.term + 1;
        self.campaign(term);
        self.sync_disk();
        self.receive(N2, term, Body::Vote { granted: true });
        assert_eq!(self.raft.role(), Role::Leader);
    }

    /// Starts an election for `term` after node 2's pre-vote.
    fn campaign(&mut self, term: Term) {
        self.step(Input::Timer(Timer::Election));
        self.receive(N2, term - 1, Body::PreVote { granted: true });
        assert_eq!(self.raft.hard, HardState { term, vote: Some(N1) });
    }

    fn step(&mut self, input: Input<Raft>) {
        self.raft.step(self.now, input, &mut self.out);
        for effect in self.out.drain() {
            match effect {
                Effect::Send { to, message, .. } => self.sent.push((to, message)),
                Effect::Reply { to, reply, .. } => self.replies.push((to.0, reply)),
                Effect::Persist { writes, .. } => {
                    for write in writes {
                        match write {
                            Write::Put(slot, record) => drop(self.disk.insert(slot, record)),
                            Write::Erase(from, to) => {
                                self.disk.retain(|slot, _| *slot < from || *slot > to);
                            }
                        }
                    }
                }
                Effect::SetTimer { .. } | Effect::Note(_) => {}
            }
        }
    }

    fn receive(&mut self, from: NodeId, term: Term, body: Body) {
        self.step(Input::Message { from, message: Message { term, body } });
    }

    /// Reports all pending writes as durable.
    fn sync_disk(&mut self) {
        self.step(Input::Stored(self.out.last_ticket()));
    }

    fn write(&mut self, id: u64) {
        let op = Op::Put { key: "x".into(), value: (id as i64).into() };
        let request = Request::Write(Command { session: None, op });
        self.step(Input::Request { id: RequestId(id), request });
    }

    fn read(&mut self, id: u64) {
        self.step(Input::Request { id: RequestId(id), request: Request::Read("x".into()) });
    }

    fn admin(&mut self, id: u64, admin: Admin) {
        self.step(Input::Request { id: RequestId(id), request: Request::Admin(admin) });
    }

    /// Delivers a follower's acknowledgement of the log up to `index`, in heartbeat round `round`.
    fn receive_ack(&mut self, from: NodeId, index: Index, round: u64) {
        let outcome = Outcome::Match { index };
        self.receive(from, self.raft.hard.term, Body::Appended { round, outcome });
    }

    /// Returns the last message sent to `to`.
    fn last_message_to(&self, to: NodeId) -> &Message {
        let sent = self.sent.iter().rev().find(|(at, _)| *at == to);
        &sent.expect("a message was sent to this peer").1
    }
}

fn entries(first: Index, terms: &[Term]) -> Vec<Entry> {
    let entry =
        |(index, term): (Index, &Term)| Entry { index, term: *term, payload: Payload::Noop };
    (first..).zip(terms).map(entry).collect()
}

fn append(prev: (Index, Term), entries: Vec<Entry>, commit: Index) -> Body {
    let (prev_index, prev_term) = prev;
    Body::Append { prev_index, prev_term, entries, commit, round: 0 }
}

fn value_reply(int: i64) -> Reply {
    Ok(Output::Value(Value::Int(int)))
}

#[test]
fn own_vote_counts_only_once_durable() {
    let mut node = TestNode::new(Options::default());
    node.campaign(1);
    node.receive(N2, 1, Body::Vote { granted: true });
    assert_eq!(node.raft.role(), Role::Candidate, "the candidate's own vote is not durable yet");
    node.sync_disk();
    assert_eq!(node.raft.role(), Role::Leader);
}

#[test]
fn follower_with_a_recent_leader_ignores_candidates() {
    let mut node = TestNode::new(Options::default());
    node.receive(N2, 1, append((0, 0), entries(1, &[1]), 0));
    let request = Body::RequestVote { last_index: 9, last_term: 9, transfer: false };
    node.now += Options::default().election_min - Duration::from_millis(1);
    node.receive(N3, 10, request.clone());
    assert_eq!(node.raft.hard, HardState { term: 1, vote: None });
    node.now += Duration::from_millis(1);
    node.receive(N3, 10, request);
    assert_eq!(node.raft.hard, HardState { term: 10, vote: Some(N3) });
    assert_eq!(node.last_message_to(N3), &Message { term: 10, body: Body::Vote { granted: true } });
}

#[test]
fn a_vote_needs_an_up_to_date_log() {
    let cases = [((2, 2), true), ((1, 3), true), ((3, 2), true), ((1, 2), false), ((9, 1), false)];
    for ((last_index, last_term), granted) in cases {
        let mut node = TestNode::new(Options::default());
        node.receive(N2, 2, append((0, 0), entries(1, &[1, 2]), 0));
        node.now += Duration::from_secs(1);
        node.receive(N3, 5, Body::RequestVote { last_index, last_term, transfer: false });
        let vote = &Message { term: 5, body: Body::Vote { granted } };
        assert_eq!(
            node.last_message_to(N3),
            vote,
            "candidate's last entry: {last_index} of {last_term}"
        );
    }
}

#[test]
fn leader_commits_entries_that_are_durable_on_a_majority() {
    let mut node = TestNode::leader(Options::default());
    node.write(1);
    node.sync_disk();
    assert_eq!(node.raft.commit, 0, "only the leader has the entry");
    node.receive_ack(N2, 1, 0);
    assert_eq!((node.raft.commit, node.replies.len()), (1, 0));
    node.receive_ack(N3, 2, 0);
    assert_eq!((node.raft.commit, &node.replies[..]), (2, &[(1, Ok(Output::Done))][..]));

    node.write(2);
    node.receive_ack(N2, 3, 0);
    assert_eq!(node.raft.commit, 2, "the leader's own write is not durable yet");
    node.receive_ack(N3, 3, 0);
    assert_eq!(node.raft.commit, 3, "two followers are a majority too");
}

#[test]
fn entries_of_earlier_terms_are_not_committed_by_counting_replicas() {
    let mut node = TestNode::new(Options::default());
    node.receive(N2, 1, append((0, 0), entries(1, &[1, 1]), 0));
    node.win_election();
    node.sync_disk();
    node.receive_ack(N2, 2, 0);
    assert_eq!(node.raft.commit, 0, "a majority has entry 2, but it is of term 1");
    node.receive_ack(N2, 3, 0);
    assert_eq!(node.raft.commit, 3);
}

#[test]
fn truncated_entries_do_not_count_as_durable() {
    let mut node = TestNode::new(Options::default());
    node.receive(N2, 1, append((0, 0), entries(1, &[1, 1, 1]), 0));
    let of_term_1 = node.out.last_ticket();
    node.receive(N3, 2, append((1, 1), entries(2, &[2]), 0));
    node.step(Input::Stored(of_term_1));
    assert_eq!(node.raft.durable, 1, "entries 2 and 3 of term 1 are on disk, but truncated");
    node.sync_disk();
    assert_eq!(node.raft.durable, 2);
    node.receive(N2, 3, append((0, 0), entries(1, &[3]), 0));
    assert_eq!(node.raft.durable, 0, "durable entries can be truncated too");
}

#[test]
fn truncated_entries_do_not_return_after_a_restart() {
    let mut node = TestNode::new(Options::default());
    node.receive(N2, 1, append((0, 0), entries(1, &[1, 1, 1]), 0));
    node.receive(N3, 2, append((1, 1), entries(2, &[2]), 0));
    let restarted = TestNode::recovered(Options::default(), node.disk);
    assert_eq!((restarted.raft.log.last_index(), restarted.raft.log.last_term()), (2, 2));
}

#[test]
fn delayed_append_neither_truncates_nor_commits_later_entries() {
    let mut node = TestNode::new(Options::default());
    node.receive(N2, 1, append((0, 0), entries(1, &[1, 1, 1]), 0));
    node.receive(N2, 1, append((0, 0), entries(1, &[1]), 3));
    assert_eq!((node.raft.log.last_index(), node.raft.commit), (3, 1));
}

#[test]
fn leader_backtracks_one_term_per_rejection() {
    let mut node = TestNode::new(Options::default());
    node.receive(N2, 6, append((0, 0), entries(1, &[1, 1, 1, 4, 4, 5, 5, 6, 6, 6]), 0));
    node.win_election();
    // The follower's log has the terms 1 1 1 4 4 4 4, as in figure 7 (e) of the Raft paper. It is
    // shorter than the leader's, so the first rejection reports no conflicting term.
    let conflict = |prev_index, term, index| Body::Appended {
        round: 0,
        outcome: Outcome::Conflict { prev_index, term, index },
    };
    let prev = |node: &TestNode| match node.last_message_to(N3).body {
        Body::Append { prev_index, .. } => prev_index,
        ref other => panic!("{other:?} is not an append"),
    };
    assert_eq!(prev(&node), 10);
    node.receive(N3, 7, conflict(10, None, 8));
    assert_eq!(prev(&node), 7);
    let sent = node.sent.len();
    node.receive(N3, 7, conflict(10, None, 8));
    assert_eq!(node.sent.len(), sent, "a duplicate response is ignored");
    node.receive(N3, 7, conflict(7, Some(4), 4));
    assert_eq!(prev(&node), 5, "the leader resumes after its last entry of term 4");
    node.receive_ack(N3, 11, 0);
    node.receive(N3, 7, conflict(5, Some(4), 4));
    let RoleState::Leader(leader) = &node.raft.state else { panic!("not the leader") };
    assert_eq!(leader.followers.clone().iter_mut().count(), 2);
    node.write(1);
    assert_eq!(prev(&node), 11, "a delayed rejection does not lower the follower's next index");
}

#[test]
fn read_waits_for_a_commit_in_the_term_and_a_new_heartbeat_round() {
    let mut node = TestNode::leader(Options::default());
    node.read(1);
    node.sync_disk();
    assert!(node.replies.is_empty(), "no entry of this term is committed yet");
    node.receive_ack(N2, 1, 1);
    assert!(node.replies.is_empty(), "heartbeat round 1 started before the read arrived");
    node.receive_ack(N2, 1, 2);
    assert_eq!(node.replies, [(1, Ok(Output::Value(Value::Null)))]);

    node.write(2);
    node.sync_disk();
    node.read(3);
    node.read(4);
    node.receive_ack(N3, 2, 3);
    let expected = [(2, Ok(Output::Done)), (3, value_reply(2))];
    assert_eq!(node.replies[1..], expected, "read 4 arrived after heartbeat round 3 had started");
    node.receive_ack(N3, 2, 4);
    assert_eq!(node.replies[3..], [(4, value_reply(2))]);
}

#[test]
fn stale_read_bug_skips_the_quorum_round() {
    let options = Options { bug: Some(Bug::StaleRead), ..Options::default() };
    let mut node = TestNode::leader(options);
    node.read(1);
    assert_eq!(node.replies, [(1, Ok(Output::Value(Value::Null)))]);
}

#[test]
fn higher_term_deposes_the_leader_and_leaves_writes_indeterminate() {
    let mut node = TestNode::leader(Options::default());
    node.write(1);
    node.read(2);
    node.receive(N2, 2, Body::Stale);
    assert_eq!(node.raft.role(), Role::Follower);
    let lost = || Err(Refusal::LostLeadership { leader: None });
    assert_eq!(node.replies, [(1, lost()), (2, lost())]);
    node.write(3);
    assert_eq!(node.replies[2..], [(3, Err(Refusal::NotLeader { leader: None }))]);
    node.receive(N2, 2, append((0, 0), entries(1, &[1, 2]), 0));
    node.read(4);
    assert_eq!(node.replies[3..], [(4, Err(Refusal::NotLeader { leader: Some(N2) }))]);
}

#[test]
fn isolated_leader_limits_pending_requests() {
    let mut node = TestNode::leader(Options { requests_max: 3, ..Options::default() });
    for id in 0..5 {
        node.write(id);
        node.read(10 + id);
    }
    let busy = || Err(Refusal::Busy);
    assert_eq!(node.replies, [(3, busy()), (13, busy()), (4, busy()), (14, busy())]);
    assert_eq!(node.raft.log.last_index(), 4);
}

#[test]
fn entries_in_flight_to_a_follower_are_limited_by_the_window() {
    let mut node = TestNode::leader(Options { append_window: 2, ..Options::default() });
    node.receive_ack(N2, 1, 0);
    node.sent.clear();
    for id in 0..10 {
        node.write(id);
    }
    let entries_to = |node: &TestNode, to| -> usize {
        let count = |body: &Body| match body {
            Body::Append { entries, .. } => entries.len(),
            _ => 0,
        };
        node.sent.iter().filter(|(at, _)| *at == to).map(|(_, message)| count(&message.body)).sum()
    };
    assert_eq!(entries_to(&node, N2), 2);
    assert_eq!(entries_to(&node, N3), 0, "a probe to n3 is in flight");
    node.receive_ack(N2, 3, 0);
    assert_eq!(entries_to(&node, N2), 4);
    node.receive_ack(N2, 4, 0);
    assert_eq!(entries_to(&node, N2), 5);
}

#[test]
fn reordered_messages_do_not_cause_a_retransmission_storm() {
    const ENTRIES: u64 = 200;
    let options = Options { append_bytes_max: 0, ..Options::default() };
    let mut node = TestNode::leader(options);
    node.receive_ack(N2, 1, 0);
    (0..ENTRIES).for_each(|id| node.write(id));
    node.sent.clear();
    // In each iteration the follower rejects the last entry sent and acknowledges one more entry.
    for matched in 2..ENTRIES / 2 {
        let outcome = Outcome::Conflict { prev_index: ENTRIES, term: None, index: matched };
        node.receive(N2, 1, Body::Appended { round: 0, outcome });
        node.receive_ack(N2, matched, 0);
    }
    let sent = node.sent.iter().filter(|(to, _)| *to == N2).count() as u64;
    assert!(sent <= 2 * ENTRIES, "the leader sent too many messages: {sent}");
    // Once the rejections stop, the window grows and the remaining entries are sent quickly.
    for matched in ENTRIES / 2..ENTRIES / 2 + 8 {
        node.receive_ack(N2, matched, 0);
    }
    let Some((_, message)) = node.sent.iter().rfind(|(to, _)| *to == N2) else {
        panic!("no message to n2")
    };
    let Body::Append { entries, .. } = &message.body else { panic!("{message:?}") };
    assert_eq!(entries.last().map(|entry| entry.index), Some(ENTRIES + 1));
}

#[test]
fn malformed_appends_are_rejected() {
    let cases = [
        append((0, 0), entries(2, &[1]), 0),
        append((0, 0), entries(1, &[2]), 0),
        append((0, 0), [entries(1, &[1]), entries(3, &[1])].concat(), 0),
        append((1, 1), entries(2, &[0]), 0),
    ];
    for body in cases {
        let mut node = TestNode::new(Options::default());
        node.receive(N2, 1, append((0, 0), entries(1, &[1]), 0));
        let sent = node.sent.len();
        node.receive(N2, 1, body.clone());
        assert_eq!((node.raft.log.last_index(), node.sent.len()), (1, sent), "{body:?}");
    }
    let mut node = TestNode::leader(Options::default());
    node.receive(N2, 1, append((1, 1), Vec::new(), 0));
    assert_eq!(node.raft.role(), Role::Leader, "a term has only one leader");
}
