//! Small operational models of eventually consistent stores, correct and buggy.
//!
//! A replica is a set of updates, and a model is the rule that turns this set into a value. Replicas
//! gossip whole sets, so delivery is causal, and a client that stays at one node sees a growing set.

use std::cmp::Reverse;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::consistency::Guarantee;
use rashomon_checker::internal::history::event::EventType;

use super::oracle::{Action, Clocks, Op, Reading};

pub(super) const EVENTUAL: [Guarantee; 4] = [
    Guarantee::Convergence,
    Guarantee::NoLostWrites,
    Guarantee::NoResurrection,
    Guarantee::NoValuesFromNowhere,
];

pub(super) const SESSION: [Guarantee; 4] = [
    Guarantee::ReadYourWrites,
    Guarantee::MonotonicReads,
    Guarantee::MonotonicWrites,
    Guarantee::WritesFollowReads,
];

/// Number of nodes, and of clients.
const NODES: usize = 3;

/// One millisecond, in nanoseconds.
const MS: u64 = 1_000_000;

/// The largest offset of a skewed clock, and the resolution of a coarse one.
const CLOCK_ERROR: u64 = 59 * MS;

/// The time after its timeout within which an indeterminate operation can still take effect.
const LATE_EFFECT: u64 = 80 * MS;

/// The process that makes the final reads on the first node.
const FINAL_READER: u64 = 100_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Model {
    /// Registers on one replica, which all nodes share.
    Single,
    /// Registers that are updated on the first node, and read on any.
    Primary,
    /// Last-write-wins registers with perfect clocks.
    Lww,
    /// Last-write-wins registers whose clocks have constant offsets.
    Skewed,
    /// Last-write-wins registers whose clocks tick rarely, with ties broken at random.
    Coarse,
    /// Last-write-wins registers with Lamport clocks.
    Lamport,
    /// Registers with a tree of revisions, in which the deepest live leaf wins, as in CouchDB.
    Revisions,
    /// Registers in which an update replaces those that its node has seen, as in Automerge.
    ObservedRemove,
    /// Grow-only sets.
    Set,
    /// Observed-remove sets.
    OrSet,
    Counter,
    /// Lists, as replicated growable arrays.
    Rga,
}

impl Model {
    pub(super) const ALL: [Model; 12] = [
        Model::Single,
        Model::Primary,
        Model::Lww,
        Model::Skewed,
        Model::Coarse,
        Model::Lamport,
        Model::Revisions,
        Model::ObservedRemove,
        Model::Set,
        Model::OrSet,
        Model::Counter,
        Model::Rga,
    ];

    pub(super) fn is_register(self) -> bool {
        !matches!(self, Model::Set | Model::OrSet | Model::Counter | Model::Rga)
    }

    /// Returns the clocks that an honest description of this store would state.
    pub(super) fn clocks(self) -> Clocks {
        match self {
            Model::Skewed | Model::Coarse => Clocks::Within { skew: CLOCK_ERROR + MS },
            Model::Lamport => Clocks::Hybrid,
            Model::Revisions | Model::ObservedRemove => Clocks::Unknown,
            _ => Clocks::PERFECT,
        }
    }

    /// Returns the session guarantees that the correct store has by construction.
    fn session_guarantees(self, workload: &Workload) -> &'static [Guarantee] {
        use Guarantee::{MonotonicReads, MonotonicWrites, ReadYourWrites, WritesFollowReads};
        match self {
            Model::Single => &SESSION,
            Model::Primary | Model::Lww if workload.roams => &[MonotonicWrites, WritesFollowReads],
            _ if workload.roams => &[],
            // A cas reads the primary, so a later read of a follower can return an older value.
            Model::Primary if workload.has_cas => &[MonotonicWrites, WritesFollowReads],
            Model::Primary => &[MonotonicWrites, WritesFollowReads, MonotonicReads],
            Model::Skewed | Model::Coarse => &[ReadYourWrites, MonotonicReads],
            _ => &SESSION,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Bug {
    /// Some updates are acknowledged but not stored.
    Drops,
    /// Each replica orders updates by their arrival.
    ArrivalOrder,
    /// A delete or a removal erases local updates, and leaves no tombstone.
    NoTombstones,
    /// Some operations take effect although they are reported as failed.
    AppliesFailed,
    /// The update with the lowest timestamp wins.
    FirstWins,
    /// A replica sometimes loses all its updates.
    Amnesia,
    /// Gossip delivers a random half of the updates.
    NotCausal,
    /// Some updates are stored twice.
    Twice,
}

impl Bug {
    pub(super) const ALL: [Bug; 8] = [
        Bug::Drops,
        Bug::ArrivalOrder,
        Bug::NoTombstones,
        Bug::AppliesFailed,
        Bug::FirstWins,
        Bug::Amnesia,
        Bug::NotCausal,
        Bug::Twice,
    ];
}

/// The random parameters of one history.
struct Workload {
    /// Whether clients choose a node for each operation, instead of staying at one.
    roams: bool,
    /// Whether clients delete registers, or decrement counters.
    has_deletes: bool,
    has_cas: bool,
    keys: &'static [&'static str],
    /// Probability that an operation fails or is indeterminate.
    error_rate: f64,
    /// Probability of each further round of gossip before an operation takes effect.
    gossip_rate: f64,
}

fn pick<T: Copy>(rng: &mut ChaCha8Rng, items: &[T]) -> T {
    *items.choose(rng).expect("there is an item")
}

impl Workload {
    fn random(rng: &mut ChaCha8Rng) -> Self {
        Workload {
            roams: rng.random_bool(0.5),
            has_deletes: rng.random_bool(0.5),
            has_cas: rng.random_bool(0.3),
            keys: if rng.random_bool(0.5) { &["x"] } else { &["x", "y"] },
            error_rate: pick(rng, &[0.0, 0.2]),
            gossip_rate: pick(rng, &[0.2, 0.5, 0.7]),
        }
    }

    /// Returns a random action. `id` is the operation's number, which makes written values unique.
    fn action(&self, model: Model, id: i64, rng: &mut ChaCha8Rng) -> Action {
        if rng.random_bool(0.5) {
            return Action::Read(Reading::Scalar(None));
        }
        match model {
            Model::Counter if self.has_deletes => Action::Increment(pick(rng, &[-3, -1, 2, 5])),
            Model::Counter => Action::Increment(pick(rng, &[1, 2, 5])),
            Model::OrSet if rng.random_bool(0.4) => Action::Remove(rng.random_range(1..=id)),
            Model::Set | Model::OrSet => Action::Add(id),
            Model::Rga => Action::Append(id),
            _ if self.has_deletes && rng.random_bool(0.35) => Action::Write(None),
            _ if self.has_cas && rng.random_bool(0.5) => {
                let guess = rng.random_range(0..id);
                Action::Cas { expected: (guess > 0).then_some(guess), new: id }
            }
            _ => Action::Write(Some(id)),
        }
    }

    /// Returns the clients' operations. Their results are filled in when they take effect.
    fn operations(&self, model: Model, rng: &mut ChaCha8Rng) -> Vec<Op> {
        let mut processes: [u64; NODES] = [0, 1, 2];
        let mut idle_from = [0; NODES];
        let mut ops = Vec::new();
        for id in 1..=rng.random_range(5..=16) {
            let client = (0..NODES).min_by_key(|client| idle_from[*client]).expect("a client");
            let call = idle_from[client] + rng.random_range(MS..30 * MS);
            idle_from[client] = call + rng.random_range(MS..20 * MS);
            let outcome = if rng.random_bool(self.error_rate) {
                pick(rng, &[EventType::Info, EventType::Fail])
            } else {
                EventType::Ok
            };
            ops.push(Op {
                process: processes[client],
                node: if self.roams { rng.random_range(0..NODES) } else { client },
                key: pick(rng, self.keys),
                action: self.action(model, id, rng),
                outcome,
                call,
                end: idle_from[client],
                is_final: false,
            });
            if outcome == EventType::Info {
                processes[client] += NODES as u64;
            }
        }
        ops
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Timestamp {
    time: u64,
    tie_breaker: u64,
}

/// One step on the path from the root of a list to an element. Newer siblings come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Step {
    time: Reverse<u64>,
    node: usize,
}

#[derive(Clone, Debug)]
struct Update {
    id: i64,
    key: &'static str,
    value: Option<i64>,
    is_removal: bool,
    timestamp: Timestamp,
    /// The IDs of the updates that this one supersedes.
    replaces: Vec<i64>,
    /// The position of a list's element.
    path: Vec<Step>,
}

struct Store {
    model: Model,
    bug: Option<Bug>,
    /// Each replica's updates, in the order of their arrival.
    replicas: [Vec<Update>; NODES],
    clock_offsets: [u64; NODES],
}

impl Store {
    fn has(&self, bug: Bug) -> bool {
        self.bug == Some(bug)
    }

    /// Returns the index of the replica that `node` uses.
    fn replica_of(&self, node: usize) -> usize {
        if self.model == Model::Single { 0 } else { node }
    }

    /// Copies the updates of replica `from` to replica `to`, each with probability `delivery_rate`.
    fn gossip(&mut self, from: usize, to: usize, delivery_rate: f64, rng: &mut ChaCha8Rng) {
        if self.model == Model::Single {
            return;
        }
        for position in 0..self.replicas[from].len() {
            let update = &self.replicas[from][position];
            let is_new = self.replicas[to].iter().all(|known| known.id != update.id);
            if is_new && rng.random_bool(delivery_rate) {
                let update = update.clone();
                self.replicas[to].push(update);
            }
        }
    }

    fn updates(&self, replica: usize, key: &str) -> Vec<&Update> {
        self.replicas[replica].iter().filter(|update| update.key == key).collect()
    }

    /// Returns the update that determines the value of a register.
    fn winner<'a>(&self, updates: &[&'a Update]) -> Option<&'a Update> {
        let mut candidates = updates.to_vec();
        if matches!(self.model, Model::Revisions | Model::ObservedRemove) {
            candidates
                .retain(|leaf| updates.iter().all(|other| !other.replaces.contains(&leaf.id)));
            // A live leaf beats a deleted one.
            if candidates.iter().any(|leaf| leaf.value.is_some()) {
                candidates.retain(|leaf| leaf.value.is_some());
            }
        }
        let mut candidates = candidates.into_iter();
        match self.bug {
            Some(Bug::ArrivalOrder) => candidates.next_back(),
            Some(Bug::FirstWins) => candidates.min_by_key(|update| update.timestamp),
            _ => candidates.min_by_key(|update| Reverse(update.timestamp)),
        }
    }

    fn read(&self, replica: usize, key: &str) -> Reading {
        let mut updates = self.updates(replica, key);
        match self.model {
            Model::Counter => {
                Reading::Scalar(Some(updates.iter().filter_map(|update| update.value).sum()))
            }
            Model::Set | Model::OrSet => {
                let is_removed = |id: i64| {
                    updates.iter().any(|other| other.is_removal && other.replaces.contains(&id))
                };
                let live = updates.iter().filter(|add| !add.is_removal && !is_removed(add.id));
                let mut elements = Vec::new();
                for element in live.filter_map(|add| add.value) {
                    if !elements.contains(&element) {
                        elements.push(element);
                    }
                }
                Reading::Elements(elements)
            }
            Model::Rga => {
                if !self.has(Bug::ArrivalOrder) {
                    updates.sort_by_key(|update| &update.path);
                }
                Reading::Elements(updates.iter().filter_map(|update| update.value).collect())
            }
            _ => Reading::Scalar(self.winner(&updates).and_then(|update| update.value)),
        }
    }

    /// Returns the time in the timestamp of `op`, which takes effect on `replica` at `now`.
    fn clock(&self, op: &Op, replica: usize, now: u64) -> u64 {
        let known = self.updates(replica, op.key);
        let next_time = |update: &Update| update.timestamp.time + 1;
        let physical = match self.model {
            Model::Lww => return now,
            Model::Skewed => now + self.clock_offsets[replica],
            Model::Coarse => now - now % CLOCK_ERROR,
            Model::Revisions => return self.winner(&known).map_or(1, next_time),
            _ => return self.replicas[replica].iter().map(next_time).max().unwrap_or(1),
        };
        match op.action {
            // A cas must supersede the value that it found, even if the clock is behind.
            Action::Cas { .. } => known.into_iter().map(next_time).fold(physical, u64::max),
            _ => physical,
        }
    }

    fn new_update(&self, op: &Op, id: i64, replica: usize, timestamp: Timestamp) -> Update {
        let known = self.updates(replica, op.key);
        let value = op.written();
        let is_removal = matches!(op.action, Action::Remove(_));
        let replaces = if self.model == Model::Revisions {
            self.winner(&known).iter().map(|parent| parent.id).collect()
        } else {
            let replaced = known.iter().filter(|update| !is_removal || update.value == value);
            replaced.map(|update| update.id).collect()
        };
        let mut path = Vec::new();
        if self.model == Model::Rga {
            path = known.iter().map(|update| &update.path).max().cloned().unwrap_or_default();
            path.push(Step { time: Reverse(timestamp.time), node: replica });
        }
        Update { id, key: op.key, value, is_removal, timestamp, replaces, path }
    }

    /// Makes `op` take effect at `now`, and fills in the value that it observes.
    fn apply(&mut self, op: &mut Op, id: i64, now: u64, rng: &mut ChaCha8Rng) {
        let is_forwarded = self.model == Model::Primary && !op.is_read();
        let replica = if is_forwarded { 0 } else { self.replica_of(op.node) };
        if self.has(Bug::Amnesia) && rng.random_bool(0.15) {
            self.replicas[replica].clear();
        }
        match (&mut op.action, self.read(replica, op.key)) {
            (Action::Read(result), current) => {
                *result = current;
                return;
            }
            // Clients always guess the current value, so that every cas that arrives succeeds.
            (Action::Cas { expected, .. }, Reading::Scalar(current)) => *expected = current,
            _ => {}
        }
        let timestamp = Timestamp { time: self.clock(op, replica, now), tie_breaker: rng.random() };
        let update = self.new_update(op, id, replica, timestamp);
        if self.has(Bug::NoTombstones) && (op.is_delete() || update.is_removal) {
            self.replicas[replica].retain(|known| !update.replaces.contains(&known.id));
            return;
        }
        if self.has(Bug::Drops) && rng.random_bool(0.3) {
            return;
        }
        self.replicas[replica].push(update.clone());
        if self.has(Bug::Twice) && rng.random_bool(0.3) {
            self.replicas[replica].push(Update { id: -id, ..update });
        }
    }

    /// Delivers all updates, and returns a read of each key on each node, starting after `now`.
    fn final_reads(
        &mut self,
        keys: &[&'static str],
        mut now: u64,
        rng: &mut ChaCha8Rng,
    ) -> Vec<Op> {
        for from in 0..NODES {
            for to in 0..NODES {
                self.gossip(from, to, 1.0, rng);
            }
        }
        let mut reads = Vec::new();
        for key in keys {
            for node in 0..NODES {
                now += 2 * MS;
                reads.push(Op {
                    process: FINAL_READER + node as u64,
                    node,
                    key,
                    action: Action::Read(self.read(self.replica_of(node), key)),
                    outcome: EventType::Ok,
                    call: now,
                    end: now + MS,
                    is_final: true,
                });
            }
        }
        reads
    }
}

/// The moment at which the operation at `position` takes effect.
struct Effect {
    time: u64,
    position: usize,
}

pub(super) struct Generated {
    pub(super) history: Vec<Op>,
    /// The guarantees that the store has by construction. A buggy store has none.
    pub(super) guarantees: Vec<Guarantee>,
}

/// Runs a random workload of 5 to 16 operations on a store, followed by the final reads.
pub(super) fn generate(model: Model, bug: Option<Bug>, rng: &mut ChaCha8Rng) -> Generated {
    let workload = Workload::random(rng);
    let mut history = workload.operations(model, rng);
    let clock_offsets = std::array::from_fn(|_| rng.random_range(0..CLOCK_ERROR));
    let mut store = Store { model, bug, replicas: Default::default(), clock_offsets };

    let mut effects = Vec::new();
    for (position, op) in history.iter().enumerate() {
        let is_indeterminate = op.outcome == EventType::Info;
        let may_take_effect = is_indeterminate || store.has(Bug::AppliesFailed);
        if op.outcome == EventType::Ok || (may_take_effect && rng.random_bool(0.6)) {
            let latest = if is_indeterminate { op.end + LATE_EFFECT } else { op.end };
            effects.push(Effect { time: rng.random_range(op.call..latest), position });
        }
    }
    effects.sort_by_key(|effect| effect.time);

    let delivery_rate = if store.has(Bug::NotCausal) { 0.5 } else { 1.0 };
    for Effect { time, position } in effects {
        while rng.random_bool(workload.gossip_rate) {
            let from = rng.random_range(0..NODES);
            let to = (from + rng.random_range(1..NODES)) % NODES;
            store.gossip(from, to, delivery_rate, rng);
        }
        store.apply(&mut history[position], position as i64 + 1, time, rng);
    }

    let end = history.iter().map(|op| op.end).max().unwrap_or(0);
    history.extend(store.final_reads(workload.keys, end + 500 * MS, rng));
    let guarantees = match bug {
        None => [&EVENTUAL, model.session_guarantees(&workload)].concat(),
        Some(_) => Vec::new(),
    };
    Generated { history, guarantees }
}

/// One line of a history file.
struct Line {
    time: u64,
    /// The fields after the time.
    fields: String,
}

/// Returns a history of `model` as JSON Lines.
pub(super) fn lines(model: Model, history: &[Op]) -> String {
    let json = |value: Option<i64>| value.map_or_else(|| "null".to_owned(), |n| n.to_string());
    let mut lines = Vec::new();
    if let Some(read) = history.iter().find(|op| op.is_final) {
        let fields = r#""type":"info","process":"monitor","f":"final-reads","value":null"#;
        lines.push(Line { time: read.call - 1_000, fields: fields.to_owned() });
    }
    for op in history {
        let f = match op.action {
            Action::Read(_) if model == Model::Rga => "get",
            Action::Read(_) => "read",
            Action::Write(_) => "write",
            Action::Cas { .. } => "cas",
            Action::Add(_) => "add",
            Action::Remove(_) => "remove",
            Action::Append(_) => "append",
            Action::Increment(_) => "increment",
        };
        let input = match op.action {
            Action::Cas { expected, new } => format!("[{},{new}]", json(expected)),
            _ => json(op.written()),
        };
        let output = match (&op.action, op.outcome) {
            (Action::Read(Reading::Scalar(value)), EventType::Ok) => json(*value),
            (Action::Read(Reading::Elements(elements)), EventType::Ok) => format!("{elements:?}"),
            _ => input.clone(),
        };
        let outcome = match op.outcome {
            EventType::Ok => "ok",
            EventType::Fail => "fail",
            _ => "info",
        };
        let Op { process, key, .. } = op;
        let node = op.node + 1;
        let common = format!(r#""process":{process},"f":"{f}","key":"{key}","node":"n{node}""#);
        let line = |time: u64, kind: &str, value: &str| Line {
            time,
            fields: format!(r#""type":"{kind}",{common},"value":{value}"#),
        };
        lines.push(line(op.call, "invoke", &input));
        lines.push(line(op.end, outcome, &output));
    }
    lines.sort_by_key(|line| line.time);
    lines.iter().map(|Line { time, fields }| format!("{{\"time\":{time},{fields}}}\n")).collect()
}
