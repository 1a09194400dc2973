//! Tests of the anomalies that each isolation level allows.

use super::*;
use crate::kv::Rejection;
use crate::kv::transaction::{Step, Transaction};
use Isolation::{ReadCommitted, Serializable, Snapshot};

fn read(key: &str) -> Step {
    Step::Read { key: key.into() }
}

fn write(key: &str, value: i64) -> Step {
    Step::Write { key: key.into(), value: value.into() }
}

fn options(isolation: Option<Isolation>) -> Options {
    Options { isolation, ..Options::default() }
}

impl TestNode {
    /// Returns the leader of a single-node cluster.
    fn sole_leader(options: Options) -> TestNode {
        let mut node = TestNode::with_members(&[N1], options, BTreeMap::new());
        node.step(Input::Timer(Timer::Election));
        node.sync_disk();
        node.sync_disk();
        assert_eq!(node.raft.commit, 1);
        node
    }

    fn transact(&mut self, id: u64, steps: &[Step]) {
        let transaction = Transaction { session: None, steps: steps.to_vec(), view: None };
        self.step(Input::Request { id: RequestId(id), request: Request::Transaction(transaction) });
    }

    /// Syncs the leader's disk, and delivers node 2's acknowledgement of the log up to `index` and
    /// of the latest heartbeat round.
    fn acknowledge_up_to(&mut self, index: Index) {
        self.sync_disk();
        let RoleState::Leader(leader) = &self.raft.state else { panic!("not the leader") };
        let round = leader.contact.round;
        self.receive_ack(N2, index, round);
    }
}

/// Returns `true` if two concurrent transactions both commit.
fn both_commit(isolation: Option<Isolation>, transactions: [&[Step]; 2]) -> bool {
    let mut node = TestNode::sole_leader(options(isolation));
    for (steps, id) in transactions.into_iter().zip(1..) {
        node.transact(id, steps);
    }
    assert!(node.replies.is_empty(), "neither transaction is durable yet");
    node.sync_disk();
    let [(1, Ok(Output::Reads(_))), (2, second)] = &node.replies[..] else {
        panic!("expected the first transaction to commit: {:?}", node.replies)
    };
    match second {
        Ok(Output::Reads(_)) => true,
        Ok(Output::Rejected(Rejection::Conflict { .. })) => false,
        other => panic!("{other:?}"),
    }
}

#[test]
fn each_level_allows_exactly_its_anomalies() {
    let lost_update: [&[Step]; 2] = [&[read("x"), write("x", 1)], &[read("x"), write("x", 2)]];
    let write_skew: [&[Step]; 2] = [&[read("x"), write("y", 1)], &[read("y"), write("x", 1)]];
    let disjoint: [&[Step]; 2] = [&[read("x"), write("x", 1)], &[read("y"), write("y", 1)]];
    for (isolation, updates, skew) in [
        (None, true, true),
        (Some(ReadCommitted), true, true),
        (Some(Snapshot), false, true),
        (Some(Serializable), false, false),
    ] {
        assert_eq!(both_commit(isolation, lost_update), updates, "{isolation:?}");
        assert_eq!(both_commit(isolation, write_skew), skew, "{isolation:?}");
        assert!(both_commit(isolation, disjoint), "{isolation:?}");
    }
}

/// Without an isolation level, a transaction sees the write of an earlier one that is still
/// pending. At read committed, it reads the value from before that write.
#[test]
fn read_phase_sees_the_state_before_pending_transactions() {
    for (isolation, seen) in [(None, Value::Int(1)), (Some(ReadCommitted), Value::Null)] {
        let mut node = TestNode::sole_leader(options(isolation));
        node.transact(1, &[write("x", 1)]);
        node.transact(2, &[read("x"), write("x", 2), read("x")]);
        node.sync_disk();
        let reads = Output::Reads(vec![seen, 2.into()]);
        assert_eq!(node.replies[1], (2, Ok(reads)), "{isolation:?}");
    }
}

/// At read committed, reads may come from different points in time but never go backwards: a read
/// that follows a read of the transaction's own write is at least as recent.
#[test]
fn reads_within_a_transaction_are_monotonic() {
    for (isolation, last) in [(ReadCommitted, Value::Int(1)), (Snapshot, Value::Null)] {
        let mut node = TestNode::sole_leader(options(Some(isolation)));
        node.transact(1, &[write("x", 1)]);
        node.transact(2, &[read("x"), write("y", 2), read("y"), read("x")]);
        node.sync_disk();
        let reads = Output::Reads(vec![Value::Null, 2.into(), last]);
        assert_eq!(node.replies[1], (2, Ok(reads)), "{isolation}");
    }
}

/// A read-only transaction is not logged. At read committed, each key is read at a separate point
/// in time.
#[test]
fn only_read_committed_allows_read_skew() {
    for (isolation, last) in
        [(ReadCommitted, Value::Int(7)), (Snapshot, Value::Null), (Serializable, Value::Null)]
    {
        let mut node = TestNode::leader(options(Some(isolation)));
        node.acknowledge_up_to(1);
        node.transact(1, &[read("y"), read("x")]);
        node.acknowledge_up_to(1);
        node.write(7);
        node.acknowledge_up_to(2);
        let reads = Output::Reads(vec![Value::Null, last]);
        let reply = node.replies.iter().find(|(id, _)| *id == 1).map(|(_, reply)| reply.clone());
        assert_eq!(reply, Some(Ok(reads)), "{isolation}");
        assert_eq!(node.raft.log.last_index(), 2, "only the write is logged");
    }
}

/// The values that a transaction has read are replicated, so they are truncated to fit in a
/// message. The transaction is rejected only when its entry is applied, because an earlier attempt
/// may have taken effect.
#[test]
fn oversized_read_set_is_rejected_and_truncated_in_the_log() {
    let mut node = TestNode::sole_leader(options(Some(Serializable)));
    let large = Value::text(&"x".repeat(kv::value::APPENDED_MAX / 3));
    node.transact(1, &[Step::Write { key: "x".into(), value: large }]);
    node.sync_disk();
    let steps: Vec<Step> = (0..9).map(|_| read("x")).chain([write("y", 1)]).collect();
    node.transact(2, &steps);
    node.sync_disk();
    assert_eq!(node.replies[1], (2, Ok(Output::Rejected(Rejection::ReadsTooMuch))));
    assert!(
        node.raft.log.get(3).expect("the transaction is logged").size()
            < 2 * kv::value::APPENDED_MAX
    );
    assert_eq!(node.raft.store.get("y"), Value::Null);
}

/// If the leader is deposed while it is still performing a transaction's reads, the transaction
/// definitely fails.
#[test]
fn unproposed_transaction_fails_when_the_leader_is_deposed() {
    let mut node = TestNode::leader(options(Some(Snapshot)));
    node.acknowledge_up_to(1);
    node.transact(1, &[read("x"), write("x", 1)]);
    node.receive(N2, 9, Body::Stale);
    assert_eq!(node.replies, [(1, Err(Refusal::NotLeader { leader: None }))]);
}
