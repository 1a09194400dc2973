//! Unit tests of the CASPaxos core, on a small in-memory cluster whose messages a test can inspect
//! and drop.

mod membership;

use std::collections::{BTreeMap, BTreeSet};

use super::acceptor::{promise_slot, state_slot};
use super::*;
use crate::kv::session::Session;
use crate::kv::value::Value;
use crate::kv::{self, Command, Op, Output};
use crate::replica::durability_gate::Gate;
use crate::replica::{Effect, Reply, RequestId};

/// A test cluster with instant disk syncs and no network delay.
struct TestCluster {
    options: Options,
    /// Number of initial members.
    members: u16,
    nodes: Vec<TestNode>,
    /// Messages in flight, as (sender, recipient, message).
    network: VecDeque<(NodeId, NodeId, Message)>,
    /// All messages delivered so far.
    delivered: Vec<(NodeId, NodeId, Message)>,
    /// Isolated nodes, whose incoming and outgoing messages are dropped.
    isolated: BTreeSet<NodeId>,
    replies: BTreeMap<RequestId, Reply>,
    requests: u64,
    now: Time,
}

struct TestNode {
    core: Paxos,
    effects: Effects<Paxos>,
    gate: Gate<Paxos>,
    disk: BTreeMap<Slot, Record>,
    wake: Option<Time>,
}

fn start_node(id: NodeId, count: u16, disk: BTreeMap<Slot, Record>, options: &Options) -> TestNode {
    let setup = Setup { id, members: (1..=count).map(NodeId).collect(), seed: u64::from(id.0) };
    let mut effects = Effects::default();
    let records = disk.iter().map(|(slot, record)| (slot.clone(), record.clone())).collect();
    let core = Paxos::recover(setup, options.clone(), records, Time::ZERO, &mut effects);
    let core = core.expect("recovery succeeds");
    TestNode { core, effects, gate: Gate::default(), disk, wake: None }
}

fn key() -> Key {
    "x".into()
}

fn put(value: i64) -> Op {
    Op::Put { key: key(), value: value.into() }
}

fn cas(expected: i64, new: i64) -> Op {
    Op::Cas { key: key(), expected: expected.into(), new: new.into() }
}

fn with_session(client: &str, sequence: u64, op: Op) -> Request {
    let session = Some(Session { client: client.into(), sequence });
    Request::Write(Command { session, op })
}

fn without_session(op: Op) -> Request {
    Request::Write(Command { session: None, op })
}

impl TestCluster {
    fn new(count: u16, options: Options) -> Self {
        TestCluster::with_spare_nodes(count, 0, options)
    }

    /// Creates a cluster with `others` additional nodes that are not yet members.
    fn with_spare_nodes(members: u16, others: u16, options: Options) -> Self {
        let start = |id| start_node(NodeId(id), members, BTreeMap::new(), &options);
        TestCluster {
            nodes: (1..=members + others).map(start).collect(),
            members,
            options,
            network: VecDeque::new(),
            delivered: Vec::new(),
            isolated: BTreeSet::new(),
            replies: BTreeMap::new(),
            requests: 0,
            now: Time::ZERO,
        }
    }

    fn node(&mut self, id: u16) -> &mut TestNode {
        &mut self.nodes[usize::from(id) - 1]
    }

    /// Submits a request to node `id` without waiting for the reply.
    fn submit(&mut self, id: u16, request: Request) -> RequestId {
        self.requests += 1;
        let number = RequestId(self.requests);
        self.step(id, Input::Request { id: number, request });
        number
    }

    /// Submits a request and runs the cluster until the reply arrives, for at most one second.
    fn call(&mut self, id: u16, request: Request) -> Reply {
        let number = self.submit(id, request);
        for _ in 0..1000 {
            self.run();
            if let Some(reply) = self.replies.remove(&number) {
                return reply;
            }
            self.advance(Duration::from_millis(1));
        }
        panic!("no reply within one second")
    }

    fn step(&mut self, id: u16, input: Input<Paxos>) {
        let now = self.now;
        let node = self.node(id);
        node.core.step(now, input, &mut node.effects);
        self.apply_effects(id);
    }

    fn apply_effects(&mut self, id: u16) {
        let node = self.node(id);
        let effects: Vec<_> = node.effects.drain().collect();
        let mut stored = None;
        let mut out = Vec::new();
        for effect in effects {
            match effect {
                Effect::Persist { ticket, writes } => {
                    stored = Some(ticket);
                    for write in writes {
                        match write {
                            Write::Put(slot, record) => drop(node.disk.insert(slot, record)),
                            Write::Erase(from, to) => {
                                node.disk.retain(|slot, _| *slot < from || *slot > to);
                            }
                        }
                    }
                }
                Effect::SetTimer { at, .. } => node.wake = Some(at),
                Effect::Note(_) => {}
                effect => out.extend(node.gate.admit(effect)),
            }
        }
        if let Some(ticket) = stored {
            out.extend(node.gate.stored(ticket));
        }
        for effect in out {
            match effect {
                Effect::Send { to, message, .. } => {
                    self.network.push_back((NodeId(id), to, message));
                }
                Effect::Reply { to, reply, .. } => drop(self.replies.insert(to, reply)),
                _ => {}
            }
        }
        if let Some(ticket) = stored {
            self.step(id, Input::Stored(ticket));
        }
    }

    /// Delivers messages until the network is empty.
    fn run(&mut self) {
        while let Some((from, to, message)) = self.network.pop_front() {
            if !self.isolated.contains(&from) && !self.isolated.contains(&to) {
                self.delivered.push((from, to, message.clone()));
                self.step(to.0, Input::Message { from, message });
            }
        }
    }

    /// Advances the clock by `time`, firing timers and delivering messages.
    fn advance(&mut self, time: Duration) {
        let end = self.now + time;
        while self.now < end {
            self.advance_one_millisecond();
            self.run();
        }
    }

    /// Advances the clock by one millisecond and fires the timers that are due.
    fn advance_one_millisecond(&mut self) {
        self.now += Duration::from_millis(1);
        for id in 1..=self.nodes.len() as u16 {
            if self.node(id).wake.is_some_and(|at| at <= self.now) {
                self.node(id).wake = None;
                self.step(id, Input::Timer(Wake));
            }
        }
    }

    /// Crashes a node and restarts it from its disk.
    fn restart(&mut self, id: u16) {
        let (count, options) = (self.members, self.options.clone());
        let disk = std::mem::take(&mut self.node(id).disk);
        *self.node(id) = start_node(NodeId(id), count, disk, &options);
        self.apply_effects(id);
    }

    fn prepare_count(&self) -> usize {
        let prepare_count = |(_, _, it): &&(_, _, Message)| matches!(it.body, Body::Prepare { .. });
        self.delivered.iter().filter(prepare_count).count()
    }
}

fn without_gc() -> Options {
    // Keep tombstone collection from interfering with unrelated tests.
    Options { collect_after: Duration::from_secs(3600), ..Options::default() }
}

fn value_reply(value: i64) -> Reply {
    Ok(Output::Value(Value::Int(value)))
}

fn cas_success_reply(current: i64) -> Reply {
    Ok(Output::Cas { applied: true, current: current.into() })
}

#[test]
fn quorum_sizes_must_intersect_and_fit_the_cluster() {
    let of = |nodes, prepare, accept| {
        Quorums::of(nodes, prepare, accept).map(|it| (it.prepare, it.accept)).ok()
    };
    assert_eq!(of(5, None, None), Some((3, 3)));
    assert_eq!(of(4, None, None), Some((3, 3)));
    assert_eq!(of(1, None, None), Some((1, 1)));
    assert_eq!(of(5, None, Some(2)), Some((4, 2)));
    assert_eq!(of(5, Some(5), None), Some((5, 1)));
    assert_eq!(of(5, Some(4), Some(3)), Some((4, 3)));
    for (prepare, accept) in [(2, 3), (0, 5), (5, 0), (6, 1), (1, 6)] {
        assert_eq!(of(5, Some(prepare), Some(accept)), None, "{prepare} {accept}");
    }
    assert_eq!(of(3, None, Some(9)), None);
}

#[test]
fn any_node_serves_any_request() {
    let mut cluster = TestCluster::new(5, without_gc());
    assert_eq!(cluster.call(1, Request::Read(key())), Ok(Output::Value(Value::Null)));
    assert_eq!(cluster.call(2, without_session(put(1))), Ok(Output::Done));
    assert_eq!(cluster.call(3, without_session(cas(1, 2))), cas_success_reply(1));
    let found = Output::Cas { applied: false, current: 2.into() };
    assert_eq!(cluster.call(4, without_session(cas(1, 3))), Ok(found));
    assert_eq!(cluster.call(5, Request::Read(key())), value_reply(2));
    let transfer = crate::replica::Admin::Transfer { to: NodeId(1) };
    assert!(matches!(cluster.call(1, Request::Admin(transfer)), Err(Refusal::Inapplicable { .. })));
}

#[test]
fn uncontended_proposer_needs_one_round_trip() {
    let mut cluster = TestCluster::new(3, without_gc());
    assert_eq!(cluster.call(1, without_session(put(1))), Ok(Output::Done));
    let before = cluster.prepare_count();
    assert!(before > 0);
    for number in 1..20 {
        assert_eq!(
            cluster.call(1, without_session(cas(number, number + 1))),
            cas_success_reply(number)
        );
    }
    assert_eq!(cluster.prepare_count(), before);
    cluster.restart(1);
    assert_eq!(cluster.call(1, Request::Read(key())), value_reply(20));
    assert!(cluster.prepare_count() > before, "the restart clears the cache");
}

#[test]
fn stale_cache_does_not_hide_a_write_by_another_node() {
    let mut cluster = TestCluster::new(3, without_gc());
    assert_eq!(cluster.call(1, without_session(put(1))), Ok(Output::Done));
    // n1 misses n2's write, so n1 still considers its cached state current.
    cluster.isolated.insert(NodeId(1));
    assert_eq!(cluster.call(2, without_session(put(2))), Ok(Output::Done));
    cluster.isolated.clear();
    let found = Output::Cas { applied: false, current: 2.into() };
    assert_eq!(cluster.call(1, with_session("a", 1, cas(1, 3))), Ok(found));
    assert_eq!(cluster.call(3, Request::Read(key())), value_reply(2));
}

#[test]
fn concurrent_requests_are_batched() {
    let mut cluster = TestCluster::new(3, without_gc());
    let first = cluster.submit(1, without_session(put(0)));
    let rest: Vec<_> =
        (0..9).map(|old| cluster.submit(1, without_session(cas(old, old + 1)))).collect();
    cluster.run();
    assert_eq!(cluster.replies.remove(&first), Some(Ok(Output::Done)));
    for (old, id) in (0..).zip(rest) {
        assert_eq!(cluster.replies.remove(&id), Some(cas_success_reply(old)));
    }
    let accepts = |(_, _, it): &&(_, _, Message)| matches!(it.body, Body::Accept { .. });
    assert_eq!(
        cluster.delivered.iter().filter(accepts).count(),
        2,
        "one Accept goes to each of the two peers"
    );
}

/// Regression test from simulation. Of five acceptors, two reject the proposal, two accept it, and
/// the fifth never responds, so the proposer must time out and retry.
#[test]
fn proposal_stalled_by_rejections_and_a_silent_acceptor_is_retried() {
    let mut cluster = TestCluster::new(5, without_gc());
    cluster.isolated.extend([NodeId(1), NodeId(2)]);
    assert_eq!(cluster.call(3, without_session(put(1))), Ok(Output::Done));
    for _ in 0..3 {
        assert_eq!(cluster.call(3, without_session(put(2))), Ok(Output::Done));
    }
    cluster.isolated = [NodeId(5)].into();
    assert_eq!(cluster.call(1, Request::Read(key())), value_reply(2));
}

#[test]
fn competing_proposers_all_finish() {
    let mut cluster = TestCluster::new(5, without_gc());
    for round in 0..20 {
        let submitted: Vec<_> = (1..=5)
            .map(|node| {
                let append = Op::Append { key: key(), value: Value::Int(i64::from(node)) };
                cluster.submit(node, with_session(&node.to_string(), round, append))
            })
            .collect();
        cluster.advance(Duration::from_millis(500));
        assert!(submitted.iter().all(|id| cluster.replies.remove(id) == Some(Ok(Output::Done))));
    }
    let Ok(Output::Value(Value::List(items))) = cluster.call(1, Request::Read(key())) else {
        panic!("expected the key to hold a list")
    };
    assert_eq!(items.len(), 100, "each element is appended exactly once");
}

#[test]
fn proposed_write_that_cannot_be_retried_is_indeterminate() {
    let mut cluster =
        TestCluster::new(3, Options { patience: Duration::from_secs(1), ..without_gc() });
    assert_eq!(cluster.call(1, without_session(put(1))), Ok(Output::Done));
    cluster.isolated.insert(NodeId(1));
    let written = cluster.submit(1, with_session("a", 1, put(2)));
    let read = cluster.submit(1, Request::Read(key()));
    cluster.advance(Duration::from_secs(2));
    let not_chosen = Err(Refusal::NotChosen { proposed: true });
    assert_eq!(
        cluster.replies.remove(&written),
        Some(not_chosen.clone()),
        "the write was proposed from the cache, skipping phase 1"
    );
    assert_eq!(cluster.replies.remove(&read), Some(Err(Refusal::NotChosen { proposed: false })));
    // A command without a session cannot be retried safely, so it gets an indeterminate result as
    // soon as it is preempted.
    cluster.isolated.clear();
    assert_eq!(cluster.call(1, without_session(put(3))), Ok(Output::Done));
    cluster.isolated.insert(NodeId(1));
    assert_eq!(cluster.call(2, without_session(put(4))), Ok(Output::Done));
    cluster.isolated.clear();
    assert_eq!(cluster.call(1, without_session(put(5))), not_chosen);
}

#[test]
fn ballots_are_not_reused_after_a_crash() {
    let mut cluster = TestCluster::new(3, without_gc());
    let mut used = BTreeSet::new();
    for round in 0..5 {
        cluster.isolated = [NodeId(1)].into();
        cluster.submit(1, without_session(put(round)));
        let ballots = cluster.network.iter().filter_map(|(_, _, message)| match message.body {
            Body::Prepare { ballot, .. } => Some(ballot),
            _ => None,
        });
        let ballot = ballots.max().expect("the node sends prepares");
        assert!(used.insert(ballot), "{ballot} is used twice");
        cluster.run();
        cluster.restart(1);
    }
}

/// Regression test from simulation. Garbage collection can raise a node's ballot counter beyond the
/// range reserved on disk. The node must then not propose until the new reservation is durable.
#[test]
fn ballot_is_sent_only_after_its_counter_bound_is_durable() {
    let tombstone = Ballot { epoch: 0, counter: 5000, node: NodeId(2) };
    let accepted = Record::Accepted(tombstone, std::sync::Arc::default());
    let disk =
        [(promise_slot(&key()), Record::Promised(tombstone)), (state_slot(&key()), accepted)];
    let mut node = start_node(NodeId(1), 3, disk.into(), &without_gc());
    let message = Message { key: key(), body: Body::Retire { tombstone } };
    let input = Input::Message { from: NodeId(2), message };
    node.core.step(Time::ZERO, input, &mut node.effects);
    let reserved = node.effects.last_ticket();
    assert!(reserved > Ticket::NONE);
    let request = Request::Read("y".into());
    let input = Input::Request { id: RequestId(1), request };
    node.core.step(Time::ZERO, input, &mut node.effects);
    let mut prepare_count = 0;
    for effect in node.effects.drain() {
        if let Effect::Send { after, message, .. } = effect
            && let Body::Prepare { ballot, .. } = message.body
        {
            assert!(ballot > tombstone && after >= reserved, "{ballot} is sent after {after:?}");
            prepare_count += 1;
        }
    }
    assert_eq!(prepare_count, 2);
}

/// Regression test from simulation. If a competing proposer keeps sending `Prepare` but never
/// `Accept`, a node yields to it only once.
#[test]
fn competing_prepares_do_not_starve_a_proposer() {
    let mut cluster = TestCluster::new(3, without_gc());
    let read = cluster.submit(1, Request::Read(key()));
    cluster.network.clear();
    for counter in 1..200 {
        let ballot = Ballot { epoch: 0, counter: counter * 10, node: NodeId(3) };
        let message = Message { key: key(), body: Body::Prepare { ballot, age: 0 } };
        cluster.step(1, Input::Message { from: NodeId(3), message });
        cluster.advance(Duration::from_millis(10));
    }
    cluster.advance(Duration::from_millis(10));
    assert_eq!(cluster.replies.remove(&read), Some(Ok(Output::Value(Value::Null))));
}

#[test]
fn acceptor_state_survives_a_restart() {
    let mut cluster = TestCluster::new(3, without_gc());
    assert_eq!(cluster.call(1, with_session("a", 1, put(1))), Ok(Output::Done));
    for id in 1..=3 {
        let before = cluster.node(id).core.acceptor().cell(&key()).cloned();
        cluster.restart(id);
        assert_eq!(cluster.node(id).core.acceptor().cell(&key()), before.as_ref());
        assert!(before.is_some_and(|cell| cell.promised > cell.accepted));
    }
    assert_eq!(
        cluster.call(2, with_session("a", 1, put(1))),
        Ok(Output::Done),
        "a retry returns the original output"
    );
    assert_eq!(cluster.call(3, with_session("b", 1, cas(1, 2))), cas_success_reply(1));
    assert_eq!(
        cluster.call(2, with_session("b", 1, cas(1, 2))),
        cas_success_reply(1),
        "a retry returns the original output"
    );
    assert_eq!(cluster.call(2, Request::Read(key())), value_reply(2));
}

#[test]
fn tombstone_is_erased_and_retries_are_still_deduplicated() {
    let options = Options { collect_after: Duration::from_millis(200), ..Options::default() };
    let mut cluster = TestCluster::new(3, options);
    assert_eq!(cluster.call(1, with_session("a", 7, put(1))), Ok(Output::Done));
    cluster.isolated.insert(NodeId(3));
    assert_eq!(cluster.call(2, without_session(Op::Delete { key: key() })), Ok(Output::Done));
    cluster.advance(Duration::from_secs(3));
    let stores_key = |node: &TestNode| {
        let slots = [promise_slot(&key()), state_slot(&key())];
        slots.iter().any(|slot| node.disk.contains_key(slot))
    };
    assert!(cluster.nodes.iter().all(stores_key), "no node erases the key while n3 is isolated");
    cluster.isolated.clear();
    cluster.advance(Duration::from_secs(20));
    assert!(!cluster.nodes.iter().any(stores_key));
    assert!(cluster.nodes.iter().all(|node| node.core.acceptor().cell(&key()).is_none()));
    assert!(cluster.nodes.iter().all(|node| node.core.key_states.is_empty()));

    // Every node still deduplicates client a's command, even after a restart.
    for id in 1..=3 {
        cluster.restart(id);
        assert_eq!(cluster.call(id, with_session("a", 7, put(1))), Ok(Output::Done));
        let stale = Output::Rejected(kv::Rejection::StaleSequence { last: 7 });
        assert_eq!(cluster.call(id, with_session("a", 6, put(6))), Ok(stale));
    }
    assert_eq!(cluster.call(3, Request::Read(key())), Ok(Output::Value(Value::Null)));
    assert_eq!(cluster.call(3, with_session("a", 8, put(8))), Ok(Output::Done));
    assert_eq!(cluster.call(1, Request::Read(key())), value_reply(8));
}

/// A proposal that is sent before a tombstone is garbage-collected, and delivered afterwards,
/// reaches acceptors that have erased their promises. They must reject it by its outdated `Age`.
#[test]
fn proposals_sent_before_garbage_collection_are_ignored() {
    let options = Options { collect_after: Duration::from_millis(200), ..Options::default() };
    let mut cluster = TestCluster::new(3, options);
    assert_eq!(cluster.call(1, with_session("a", 1, put(1))), Ok(Output::Done));
    cluster.submit(1, with_session("a", 2, put(2)));
    let late: Vec<_> = cluster.network.drain(..).collect();
    assert!(late.iter().all(|(_, _, it)| matches!(it.body, Body::Accept { .. })), "{late:?}");
    cluster.restart(1);
    assert_eq!(cluster.call(2, without_session(Op::Delete { key: key() })), Ok(Output::Done));
    cluster.advance(Duration::from_secs(20));
    assert!(cluster.nodes.iter().all(|node| node.core.acceptor().cell(&key()).is_none()));
    cluster.network.extend(late);
    cluster.run();
    assert!(cluster.nodes.iter().all(|node| node.core.acceptor().cell(&key()).is_none()));
    assert_eq!(cluster.call(3, Request::Read(key())), Ok(Output::Value(Value::Null)));
}

#[test]
fn invalid_messages_are_ignored() {
    let mut cluster = TestCluster::new(3, without_gc());
    let too_high = Ballot { epoch: 0, counter: u64::MAX, node: NodeId(2) };
    let low = Ballot { epoch: 0, counter: 1, node: NodeId(2) };
    let state = std::sync::Arc::default;
    for body in [
        Body::Prepare { ballot: too_high, age: 0 },
        Body::Accept { ballot: low, age: 0, state: state(), next: Some(low) },
        Body::Promise { ballot: Ballot::NONE, accepted: low, state: state() },
    ] {
        assert!(body.invalid_reason().is_some(), "{body:?}");
        let message = Message { key: key(), body };
        cluster.step(1, Input::Message { from: NodeId(2), message });
    }
    let message = Message { key: key(), body: Body::Prepare { ballot: low, age: 0 } };
    cluster.step(1, Input::Message { from: NodeId(9), message });
    assert_eq!(cluster.node(1).core.acceptor().cells().count(), 0);
}

fn append(client: &str, sequence: u64, number: i64) -> Request {
    with_session(client, sequence, Op::Append { key: key(), value: number.into() })
}

#[test]
fn requests_are_forwarded_to_the_last_proposer() {
    let mut cluster = TestCluster::new(5, without_gc());
    assert_eq!(cluster.call(1, append("a", 1, 0)), Ok(Output::Done));
    let before = cluster.prepare_count();
    let submitted: Vec<_> = (1..=5)
        .map(|node| cluster.submit(node, append(&node.to_string(), 1, node.into())))
        .collect();
    cluster.run();
    assert!(submitted.iter().all(|id| cluster.replies.remove(id) == Some(Ok(Output::Done))));
    assert_eq!(cluster.prepare_count(), before, "no other node starts phase 1");
    let Ok(Output::Value(Value::List(items))) = cluster.call(4, Request::Read(key())) else {
        panic!("expected the key to hold a list")
    };
    assert_eq!(items.len(), 6, "each element is appended exactly once");
    assert_eq!(cluster.prepare_count(), before, "reads are forwarded too");
    // A command without a session is not forwarded, because it could take effect twice.
    assert_eq!(cluster.call(3, without_session(put(1))), Ok(Output::Done));
    assert!(cluster.prepare_count() > before);
}

#[test]
fn forwarded_request_is_proposed_locally_after_a_timeout() {
    let mut cluster = TestCluster::new(5, without_gc());
    assert_eq!(cluster.call(1, append("a", 1, 1)), Ok(Output::Done));
    let submitted = cluster.submit(2, append("b", 1, 2));
    // The request is delivered, but the response is lost.
    let (from, to, message) = cluster.network.pop_front().expect("the request was forwarded");
    assert!(matches!(message.body, Body::Entrust { .. }), "{message:?}");
    cluster.step(to.0, Input::Message { from, message: message.clone() });
    cluster.isolated.insert(NodeId(2));
    cluster.run();
    cluster.isolated = [NodeId(1)].into();
    cluster.advance(Duration::from_millis(500));
    assert_eq!(cluster.replies.remove(&submitted), Some(Ok(Output::Done)));
    // A delayed duplicate of the request has no effect.
    cluster.isolated.clear();
    cluster.step(to.0, Input::Message { from, message });
    cluster.advance(Duration::from_millis(500));
    assert_eq!(
        cluster.call(3, Request::Read(key())),
        Ok(Output::Value(Value::list([1.into(), 2.into()])))
    );
}
