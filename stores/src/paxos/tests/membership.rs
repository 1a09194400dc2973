//! Tests of membership changes.

use super::*;
use crate::kv::register::Register;
use crate::replica::Admin;

fn add(node: u16) -> Request {
    Request::Admin(Admin::AddServer { node: NodeId(node), address: None })
}

fn remove(node: u16) -> Request {
    Request::Admin(Admin::RemoveServer { node: NodeId(node) })
}

/// Returns options with a short time limit for membership changes.
fn options() -> Options {
    Options { change_limit: Duration::from_millis(600), ..without_gc() }
}

impl TestCluster {
    fn isolate(&mut self, nodes: &[u16]) {
        self.isolated = nodes.iter().map(|node| NodeId(*node)).collect();
    }

    /// Returns the members and the joining nodes, as seen by `node`.
    fn members_at(&mut self, node: u16) -> (Vec<u16>, Vec<u16>) {
        let status = self.node(node).core.status();
        let numbers = |nodes: Vec<NodeId>| nodes.into_iter().map(|node| node.0).collect();
        (numbers(status.voters), numbers(status.learners))
    }

    /// Requests a change and delivers messages until node `at` adopts the joint configuration.
    fn begin_change(&mut self, at: u16, request: Request) -> RequestId {
        let submitted = self.submit(at, request);
        while self.node(at).core.configuration().next.is_none() {
            let (from, to, message) = self.network.pop_front().expect("a message is in flight");
            if !self.isolated.contains(&from) && !self.isolated.contains(&to) {
                self.step(to.0, Input::Message { from, message });
            }
        }
        submitted
    }
}

#[test]
fn value_accepted_by_a_bare_majority_survives_membership_changes() {
    let mut cluster = TestCluster::with_spare_nodes(3, 2, options());
    cluster.isolate(&[3]);
    assert_eq!(cluster.call(1, without_session(put(7))), Ok(Output::Done));
    cluster.isolate(&[]);
    assert_eq!(cluster.call(1, add(4)), Ok(Output::Done));
    assert_eq!(cluster.call(2, add(5)), Ok(Output::Done));
    cluster.run();
    assert_eq!(cluster.members_at(5), (vec![1, 2, 3, 4, 5], vec![]));
    // None of the three remaining nodes had the value before the membership changes.
    cluster.isolate(&[1, 2]);
    assert_eq!(cluster.call(5, Request::Read(key())), value_reply(7));
    assert_eq!(cluster.call(4, without_session(cas(7, 8))), cas_success_reply(7));
    cluster.isolate(&[]);
    for node in [4, 1, 2] {
        assert_eq!(cluster.call(3, remove(node)), Ok(Output::Done));
    }
    assert_eq!(cluster.call(5, Request::Read(key())), value_reply(8));
    assert_eq!(cluster.members_at(3), (vec![3, 5], vec![]));
    for id in [3, 5] {
        cluster.restart(id);
        assert_eq!(cluster.members_at(id), (vec![3, 5], vec![]), "the configuration is durable");
    }
    assert_eq!(cluster.call(3, Request::Read(key())), value_reply(8));
}

#[test]
fn node_unaware_of_its_removal_cannot_write() {
    let mut cluster = TestCluster::new(3, options());
    assert_eq!(cluster.call(1, without_session(put(1))), Ok(Output::Done));
    cluster.isolate(&[1]);
    assert_eq!(cluster.call(2, remove(1)), Ok(Output::Done));
    assert_eq!(cluster.call(2, without_session(put(2))), Ok(Output::Done));
    cluster.isolate(&[]);
    assert_eq!(cluster.members_at(1), (vec![1, 2, 3], vec![]), "n1 is unaware of its removal");
    // n1 skips phase 1 and proposes in the old configuration epoch, so the acceptors ignore its
    // proposal.
    let not_chosen = Err(Refusal::NotChosen { proposed: true });
    assert_eq!(cluster.call(1, with_session("a", 1, put(3))), not_chosen);
    let refusal = cluster.call(1, with_session("a", 2, put(3)));
    assert!(matches!(refusal, Err(Refusal::NotMember { member: Some(_) })), "{refusal:?}");
    assert_eq!(cluster.call(3, Request::Read(key())), value_reply(2));
    assert!(matches!(cluster.call(1, add(1)), Err(Refusal::NotMember { .. })));
}

#[test]
fn removal_is_rejected_if_too_few_members_would_remain() {
    let mut cluster = TestCluster::new(1, options());
    assert!(matches!(cluster.call(1, remove(1)), Err(Refusal::Inapplicable { .. })));
    assert_eq!(cluster.call(1, without_session(put(1))), Ok(Output::Done));
    let uneven = Options { accept_quorum: Some(3), ..options() };
    let mut cluster = TestCluster::new(3, uneven);
    assert!(
        matches!(cluster.call(1, remove(2)), Err(Refusal::Inapplicable { .. })),
        "an accept quorum of three needs three members"
    );
    assert_eq!(cluster.call(1, without_session(put(1))), Ok(Output::Done));
}

#[test]
fn another_node_finishes_or_reverts_an_interrupted_change() {
    for reverse in [false, true] {
        let mut cluster = TestCluster::with_spare_nodes(3, 2, options());
        assert_eq!(cluster.call(1, without_session(put(1))), Ok(Output::Done));
        cluster.begin_change(1, add(4));
        cluster.isolate(&[1]);
        let (request, members) = match reverse {
            true => (remove(4), vec![1, 2, 3]),
            false => (add(5), vec![1, 2, 3, 4, 5]),
        };
        assert_eq!(cluster.call(2, request), Ok(Output::Done));
        cluster.run();
        assert_eq!(cluster.members_at(3), (members, vec![]));
        cluster.isolate(&[]);
        assert_eq!(cluster.call(1, Request::Read(key())), value_reply(1), "n1 catches up");
    }
}

#[test]
fn unreachable_new_node_does_not_block_later_changes() {
    let mut cluster = TestCluster::with_spare_nodes(3, 2, options());
    cluster.isolate(&[4]);
    assert!(matches!(cluster.call(1, add(4)), Err(Refusal::Unfinished { .. })));
    assert_eq!(cluster.call(2, add(5)), Ok(Output::Done));
    cluster.run();
    assert_eq!(cluster.members_at(1), (vec![1, 2, 3, 5], vec![]));
}

#[test]
fn concurrent_changes_are_atomic() {
    let mut cluster = TestCluster::with_spare_nodes(3, 2, options());
    assert_eq!(cluster.call(1, without_session(put(1))), Ok(Output::Done));
    let requests = [(1, add(4)), (2, add(5)), (3, remove(1))];
    let submitted = requests.map(|(at, request)| cluster.submit(at, request));
    cluster.advance(Duration::from_secs(2));
    let replies =
        submitted.map(|id| cluster.replies.remove(&id).expect("every request gets a reply"));
    let (members, joining) = cluster.members_at(3);
    assert_eq!(joining, [0_u16; 0], "no change is left incomplete");
    let expected = [members.contains(&4), members.contains(&5), !members.contains(&1)];
    for (reply, done) in replies.iter().zip(expected) {
        assert!(!matches!(reply, Ok(Output::Done)) || done, "{replies:?} {members:?}");
    }
    assert_eq!(cluster.call(2, Request::Read(key())), value_reply(1));
}

/// A membership change is a compare-and-set on the configuration that it read. Any change in
/// between, even one that keeps the same members, therefore makes it fail.
#[test]
fn delayed_change_does_not_undo_a_later_one() {
    let mut cluster = TestCluster::new(3, options());
    let late = cluster.submit(1, remove(3));
    // Run until n1 has read the configuration and its proposal is in flight.
    while !cluster.network.iter().any(|(_, _, it)| matches!(&it.body, Body::Accept { state, .. } if *state.value() != Value::Null)) {
        let (from, to, message) = cluster.network.pop_front().expect("a message is in flight");
        cluster.step(to.0, Input::Message { from, message });
    }
    let in_flight = std::mem::take(&mut cluster.network);
    cluster.isolate(&[1]);
    assert_eq!(cluster.call(2, add(3)), Ok(Output::Done), "n3 is already a member");
    cluster.isolate(&[]);
    cluster.network.extend(in_flight);
    cluster.advance(Duration::from_secs(1));
    assert!(matches!(cluster.replies.remove(&late), Some(Err(Refusal::Unfinished { .. }))));
    assert_eq!(cluster.members_at(2), (vec![1, 2, 3], vec![]));
}

/// If a rejoining node kept its old state, it could resurrect a key that was deleted and
/// garbage-collected in its absence.
#[test]
fn rejoining_node_starts_empty() {
    let collecting = Options { collect_after: Duration::from_millis(200), ..options() };
    let mut cluster = TestCluster::new(4, collecting);
    assert_eq!(cluster.call(1, with_session("a", 1, put(1))), Ok(Output::Done));
    cluster.run();
    cluster.isolate(&[4]);
    assert_eq!(cluster.call(1, remove(4)), Ok(Output::Done));
    assert_eq!(cluster.call(2, without_session(Op::Delete { key: key() })), Ok(Output::Done));
    cluster.advance(Duration::from_secs(10));
    for id in 1..=3 {
        assert_eq!(
            cluster.node(id).core.acceptor().cell(&key()),
            None,
            "n{id} has garbage-collected the key"
        );
    }
    assert!(cluster.node(4).core.acceptor().cell(&key()).is_some());
    cluster.isolate(&[]);
    assert_eq!(cluster.call(1, add(4)), Ok(Output::Done));
    cluster.run();
    assert_eq!(cluster.node(4).core.acceptor().cell(&key()), None);
    assert_eq!(cluster.call(4, Request::Read(key())), Ok(Output::Value(Value::Null)));
    // The rejoined node has also received the client sessions of the garbage-collected key.
    assert_eq!(
        cluster.call(4, with_session("a", 1, put(1))),
        Ok(Output::Done),
        "a retry is deduplicated"
    );
    assert_eq!(cluster.call(4, Request::Read(key())), Ok(Output::Value(Value::Null)));
}

#[test]
fn clients_cannot_access_the_configuration_register() {
    let mut cluster = TestCluster::new(3, options());
    let read = Request::Read(crate::paxos::membership::REGISTER.into());
    assert!(matches!(cluster.call(1, read), Err(Refusal::Inapplicable { .. })));
}

#[test]
fn clients_cannot_use_the_timer_key_of_membership_changes() {
    let mut cluster = TestCluster::new(3, options());
    let key = || crate::paxos::reconfiguration::MEMBERSHIP_TIMER_KEY.into();
    let write = without_session(Op::Put { key: key(), value: Value::Int(1) });
    for request in [Request::Read(key()), write] {
        assert!(matches!(cluster.call(1, request), Err(Refusal::Inapplicable { .. })));
    }
}

/// Returns a cluster of four nodes that all hold the value 1, from which n4 was removed while
/// isolated. n4 is unaware of its removal and keeps the value.
fn cluster_with_removed_node() -> TestCluster {
    let collecting = Options { collect_after: Duration::from_millis(200), ..options() };
    let mut cluster = TestCluster::new(4, collecting);
    assert_eq!(cluster.call(1, without_session(put(1))), Ok(Output::Done));
    cluster.run();
    cluster.isolate(&[4]);
    assert_eq!(cluster.call(1, remove(4)), Ok(Output::Done));
    cluster.run();
    cluster
}

/// Regression test from simulation. A removed node asks for the new configuration and is sent a
/// `Prepare` too. It responds with a value that has since been deleted, which must be ignored.
#[test]
fn removed_node_does_not_resurrect_a_deleted_value() {
    let mut cluster = cluster_with_removed_node();
    assert_eq!(cluster.call(2, without_session(Op::Delete { key: key() })), Ok(Output::Done));
    cluster.advance(Duration::from_secs(10));
    assert_eq!(cluster.node(1).core.acceptor().cell(&key()), None, "the key is garbage-collected");
    cluster.isolate(&[]);
    let read = cluster.submit(1, Request::Read(key()));
    let others: Vec<_> = cluster.network.drain(..).collect();
    let message = Message { key: key(), body: Body::Behind { epoch: 0 } };
    cluster.step(1, Input::Message { from: NodeId(4), message });
    cluster.run();
    assert_eq!(cluster.members_at(4), (vec![1, 2, 3], vec![]), "n4 has the new configuration");
    cluster.network.extend(others);
    cluster.advance(Duration::from_secs(1));
    assert_eq!(cluster.replies.remove(&read), Some(Ok(Output::Value(Value::Null))));
}

/// Returns the response that a removed node would give to `body` if it acknowledged every request
/// and still held the state `old`.
fn removed_node_response(body: &Body, old: &std::sync::Arc<Register>) -> Option<Body> {
    Some(match body {
        Body::Prepare { ballot, .. } => {
            let accepted = Ballot { counter: ballot.counter - 1, ..*ballot };
            Body::Promise { ballot: *ballot, accepted, state: old.clone() }
        }
        Body::Accept { ballot, .. } => Body::Accepted { ballot: *ballot },
        Body::Retire { tombstone } => Body::Retired { tombstone: *tombstone, age: 9 },
        Body::Erase { tombstone, .. } => Body::Erased { tombstone: *tombstone },
        _ => return None,
    })
}

/// A removed node responds in place of an isolated member. If any of its responses counted, a write
/// would be chosen without a quorum, or a tombstone would be erased before the isolated member has
/// it.
#[test]
fn responses_from_a_removed_node_are_ignored() {
    let mut cluster = cluster_with_removed_node();
    let old = cluster.node(4).core.acceptor().cell(&key()).expect("n4 has the value").state.clone();
    let mut responses = 0;
    let mut run = |cluster: &mut TestCluster, isolated: &[u16], time: Duration| {
        let end = cluster.now + time;
        while cluster.now < end {
            cluster.advance_one_millisecond();
            while let Some((from, to, message)) = cluster.network.pop_front() {
                if !isolated.contains(&to.0) && !isolated.contains(&from.0) {
                    cluster.step(to.0, Input::Message { from, message });
                } else if let Some(body) = removed_node_response(&message.body, &old) {
                    responses += 1;
                    let message = Message { body, ..message };
                    cluster.step(from.0, Input::Message { from: NodeId(4), message });
                }
            }
        }
    };
    let delete = cluster.submit(2, without_session(Op::Delete { key: key() }));
    run(&mut cluster, &[3, 4], Duration::from_secs(10));
    assert_eq!(cluster.replies.remove(&delete), Some(Ok(Output::Done)));
    let tombstone = cluster
        .node(1)
        .core
        .acceptor()
        .cell(&key())
        .expect("the tombstone is kept until n3 has it");
    assert!(tombstone.is_tombstone(), "{tombstone:?}");
    let write = cluster.submit(1, without_session(put(2)));
    run(&mut cluster, &[2, 3, 4], Duration::from_secs(3));
    let not_chosen = Some(Err(Refusal::NotChosen { proposed: false }));
    assert_eq!(cluster.replies.remove(&write), not_chosen, "n1 has no quorum");
    assert!(responses > 10, "the removed node sent only {responses} responses");
    cluster.isolate(&[4]);
    assert_eq!(cluster.call(3, Request::Read(key())), Ok(Output::Value(Value::Null)));
}
