//! Simulates small eventually consistent stores. A correct store never violates the guarantees that
//! it claims, and each planted bug is detected.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::consistency::{Clocks, Guarantee};
use rashomon_checker::history::Value;
use rashomon_checker::internal::consistency::check::check;
use rashomon_checker::internal::consistency::options::Options;
use rashomon_checker::internal::consistency::result::GuaranteeResult;
use rashomon_checker::internal::history::event::EventType;

use crate::scribe::{NODES, Op, history};

/// A bug planted in the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Bug {
    None,
    /// A node drops some acknowledged writes.
    DropsWrites,
    /// One node is left out of the final synchronisation.
    SkipsFinalSync,
    /// A delete leaves no tombstone.
    NoTombstones,
    /// A node does not catch up with the client's session before it responds.
    NoSessions,
    /// A write supersedes siblings that its writer had not seen.
    OverwritesUnseen,
    /// A write supersedes no siblings.
    KeepsSuperseded,
}

/// A replica's state for the single key.
#[derive(Clone, Debug, Default)]
struct Replica {
    /// Last-write-wins state: the timestamp and the value.
    latest: Option<((u64, usize), Value)>,
    /// Sibling state: the live values by write ID. `seen_ids` has all write IDs that the replica
    /// has seen.
    values: BTreeMap<u64, Value>,
    seen_ids: BTreeSet<u64>,
}

impl Replica {
    fn merge(&mut self, other: &Replica) {
        if other.latest.as_ref().map(|latest| latest.0)
            > self.latest.as_ref().map(|latest| latest.0)
        {
            self.latest.clone_from(&other.latest);
        }
        let (mine, theirs) = (&self.seen_ids, &other.seen_ids);
        let kept = |id: &u64, values: &BTreeMap<u64, Value>, seen_ids: &BTreeSet<u64>| {
            values.contains_key(id) || !seen_ids.contains(id)
        };
        let mut values = BTreeMap::new();
        for (id, value) in self.values.iter().chain(&other.values) {
            if kept(id, &self.values, mine) && kept(id, &other.values, theirs) {
                values.insert(*id, value.clone());
            }
        }
        self.values = values;
        self.seen_ids.extend(&other.seen_ids);
    }
}

/// A client with its pending operation and its session state.
#[derive(Clone, Debug, Default)]
struct Client {
    process: u64,
    pending: Option<Op>,
    session: Replica,
    context: BTreeSet<u64>,
}

struct StoreSimulation {
    rng: ChaCha8Rng,
    siblings: bool,
    bug: Bug,
    /// Whether a node's timestamps exceed all those that it has seen, as with a hybrid logical
    /// clock.
    hybrid: bool,
    /// Offset of each node's clock from real time.
    clocks: [u64; 3],
    replicas: [Replica; 3],
    clients: Vec<Client>,
    ops: Vec<Op>,
    time: u64,
    last_id: u64,
}

/// Maximum clock skew in the runs with imperfect clocks, in nanoseconds.
const MAX_SKEW: u64 = 400;

impl StoreSimulation {
    fn new(seed: u64, siblings: bool, bug: Bug, skew: u64, hybrid: bool) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let clocks = [0; 3].map(|_: u64| rng.random_range(0..=skew));
        let clients = (0..4).map(|process| Client { process, ..Client::default() }).collect();
        StoreSimulation {
            rng,
            siblings,
            bug,
            hybrid,
            clocks,
            replicas: Default::default(),
            clients,
            ops: Vec::new(),
            time: 0,
            last_id: 0,
        }
    }

    fn run(mut self) -> (Vec<Op>, u64) {
        for _ in 0..120 {
            self.advance_clock();
            match self.rng.random_range(0..10) {
                0..3 => {
                    let (from, to) = (self.rng.random_range(0..3), self.rng.random_range(0..3));
                    let other = self.replicas[from].clone();
                    self.replicas[to].merge(&other);
                }
                _ => {
                    let client = self.rng.random_range(0..self.clients.len());
                    match self.clients[client].pending.take() {
                        None => self.invoke(client),
                        Some(op) => self.end(client, op),
                    }
                }
            }
        }
        for client in 0..self.clients.len() {
            self.advance_clock();
            if let Some(op) = self.clients[client].pending.take() {
                self.end(client, op);
            }
        }
        let first = usize::from(self.bug == Bug::SkipsFinalSync);
        let exchanging = &mut self.replicas[first..];
        let all = exchanging.to_vec();
        for replica in exchanging {
            all.iter().for_each(|other| replica.merge(other));
        }
        self.advance_clock();
        let end = self.time;
        for node in 0..3 {
            self.advance_clock();
            let output = self.seen(node);
            let (call, process) = (self.time, 1_000 + node as u64);
            self.advance_clock();
            let op = self.op("read", Value::Nil, process, node, call);
            self.ops.push(Op { output, ret: self.time, ..op });
        }
        (self.ops, end)
    }

    fn advance_clock(&mut self) {
        self.time += self.rng.random_range(1..20);
    }

    fn op(&self, f: &'static str, input: Value, process: u64, node: usize, call: u64) -> Op {
        let (output, kind) = (input.clone(), EventType::Ok);
        Op {
            process,
            node: NODES[node],
            f,
            key: "x",
            input,
            output,
            kind,
            error: None,
            call,
            ret: call,
        }
    }

    /// Invokes an operation. The node executes it immediately, and the client receives the response
    /// later.
    fn invoke(&mut self, client: usize) {
        let node = self.rng.random_range(0..3);
        let process = self.clients[client].process;
        self.last_id += 1;
        let fresh = Value::Int(self.last_id as i64);
        let mut op = match self.rng.random_range(0..10) {
            0 => self.op("delete", Value::Nil, process, node, self.time),
            1..4 => self.op("write", fresh, process, node, self.time),
            _ => self.op("read", Value::Nil, process, node, self.time),
        };
        self.advance_clock();
        if self.bug != Bug::NoSessions {
            let session = self.clients[client].session.clone();
            self.replicas[node].merge(&session);
        }
        match op.f {
            "read" => op.output = self.seen(node),
            _ => self.write(client, node, &op.input),
        }
        let replica = self.replicas[node].clone();
        if op.f == "read" {
            self.clients[client].context.clone_from(&replica.seen_ids);
        }
        self.clients[client].session.merge(&replica);
        if self.rng.random_bool(0.05) && op.f != "read" {
            // The response is lost, and the write may be applied a second time.
            op.kind = EventType::Info;
            if self.rng.random_bool(0.5) {
                self.write(client, node, &op.input);
            }
        }
        self.clients[client].pending = Some(op);
    }

    fn write(&mut self, client: usize, node: usize, value: &Value) {
        if self.bug == Bug::DropsWrites && self.rng.random_bool(0.3) {
            return;
        }
        let replica = &mut self.replicas[node];
        let known = replica.latest.as_ref().map_or(0, |latest| latest.0.0 + 1);
        let min_stamp = if self.hybrid { known } else { 0 };
        let stamp = (min_stamp.max(self.time + self.clocks[node]), node);
        if value.is_nil() && self.bug == Bug::NoTombstones {
            replica.latest = None;
        } else if replica.latest.as_ref().is_none_or(|latest| latest.0 < stamp) {
            replica.latest = Some((stamp, value.clone()));
        }
        let context = match self.bug {
            Bug::OverwritesUnseen => replica.seen_ids.clone(),
            Bug::KeepsSuperseded => BTreeSet::new(),
            _ => self.clients[client].context.clone(),
        };
        replica.values.retain(|id, _| !context.contains(id));
        replica.seen_ids.extend(&context);
        self.last_id += 1;
        replica.seen_ids.insert(self.last_id);
        if !value.is_nil() {
            replica.values.insert(self.last_id, value.clone());
        }
    }

    fn seen(&self, node: usize) -> Value {
        let replica = &self.replicas[node];
        match self.siblings {
            true => Value::list(replica.values.values().cloned()),
            false => replica.latest.as_ref().map_or(Value::Nil, |latest| latest.1.clone()),
        }
    }

    fn end(&mut self, client: usize, op: Op) {
        if op.kind == EventType::Info {
            let state = &mut self.clients[client];
            *state = Client { process: state.process + 10, ..Client::default() };
        }
        self.ops.push(Op { ret: self.time, ..op });
    }
}

/// Returns the number of runs that violate each guarantee.
fn violations(siblings: bool, bug: Bug, skew: u64, clocks: Clocks) -> BTreeMap<Guarantee, u64> {
    let options = Options { clocks, ..Options::default() };
    let mut violations = BTreeMap::new();
    for seed in 0..400 {
        let (ops, end) =
            StoreSimulation::new(seed, siblings, bug, skew, clocks == Clocks::Hybrid).run();
        for row in check(&history(&ops, Some(end)), Guarantee::outside_hierarchy(), &options) {
            match row.result {
                GuaranteeResult::Violated(violation) => {
                    violations.entry(row.guarantee).or_insert((0, violation.sentence)).0 += 1;
                }
                GuaranteeResult::Held { .. } => {}
                GuaranteeResult::Unknown { why } => {
                    panic!("seed {seed}: {} is unknown: {why}", row.guarantee)
                }
            }
        }
    }
    violations.into_iter().map(|(guarantee, (count, _))| (guarantee, count)).collect()
}

#[test]
#[ignore = "gate"]
fn correct_stores_satisfy_their_guarantees() {
    assert_eq!(
        violations(false, Bug::None, 0, Clocks::PERFECT),
        BTreeMap::new(),
        "last write wins"
    );
    assert_eq!(violations(true, Bug::None, 0, Clocks::PERFECT), BTreeMap::new(), "siblings");
    // A store that orders writes by skewed clocks may reorder the writes of a session. Its other
    // guarantees must hold if the checker allows for the skew.
    let violations_with = |clocks| violations(false, Bug::None, MAX_SKEW, clocks);
    let on_writes = [Guarantee::MonotonicWrites, Guarantee::WritesFollowReads];
    let within = |skew| Clocks::Within(Duration::from_nanos(skew));
    for clocks in [within(MAX_SKEW), within(10 * MAX_SKEW), Clocks::Hybrid, Clocks::Unknown] {
        let violations = violations_with(clocks);
        assert!(
            violations.keys().all(|guarantee| on_writes.contains(guarantee)),
            "{clocks:?}: {violations:?}"
        );
    }
    assert!(
        violations_with(Clocks::PERFECT).contains_key(&Guarantee::NoLostWrites),
        "skewed clocks lose writes if the checker assumes perfect ones"
    );
}

#[test]
#[ignore = "slow tier"]
fn planted_bugs_are_detected() {
    let cases = [
        (false, Bug::DropsWrites, Guarantee::NoLostWrites),
        (true, Bug::DropsWrites, Guarantee::NoLostWrites),
        (false, Bug::SkipsFinalSync, Guarantee::Convergence),
        (true, Bug::SkipsFinalSync, Guarantee::Convergence),
        (false, Bug::NoTombstones, Guarantee::NoResurrection),
        (false, Bug::NoSessions, Guarantee::ReadYourWrites),
        (false, Bug::NoSessions, Guarantee::MonotonicReads),
        (true, Bug::NoSessions, Guarantee::ReadYourWrites),
        (true, Bug::NoSessions, Guarantee::MonotonicReads),
        (true, Bug::OverwritesUnseen, Guarantee::NoLostWrites),
        (true, Bug::KeepsSuperseded, Guarantee::NoFalseConcurrency),
        (true, Bug::KeepsSuperseded, Guarantee::NoResurrection),
    ];
    for (siblings, bug, guarantee) in cases {
        let violations = violations(siblings, bug, 0, Clocks::PERFECT);
        let count = violations.get(&guarantee).copied().unwrap_or(0);
        assert!(count >= 10, "{bug:?}, siblings {siblings}: {guarantee} in {violations:?} of 400");
    }
}
