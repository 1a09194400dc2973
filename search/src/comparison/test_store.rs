//! Random histories of any built-in workload, from a store that is linearizable or faulty.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;
use rashomon_checker::internal::history::event::Event;
use rashomon_harness::internal::coordinator::clients::Worker;
use rashomon_harness::internal::events::fault_log;
use rashomon_harness::internal::operation::entry::Entry;
use rashomon_harness::internal::operation::functions::field;
use rashomon_harness::internal::operation::transaction::Step;
use rashomon_harness::internal::workload::name::WorkloadName;
use rashomon_harness::internal::workload::transactions::bank::ACCOUNTS;
use rashomon_harness::operation::{Answer, Operation, Outcome};
use rashomon_nemesis::Node;

const CLIENTS: u64 = 3;
/// The time between two events. It is long, so that leases expire.
const STEP_NS: u64 = 40_000_000;

/// The store's data.
#[derive(Clone, Default)]
struct State {
    /// The registers, lists, counters, accounts and logs, and the expiry time of each lease.
    values: BTreeMap<Value, Value>,
    queue: VecDeque<Value>,
    /// The events of watches. The first has revision 1.
    changes: Vec<Value>,
    ids: i64,
}

impl State {
    fn new(workload: WorkloadName) -> Self {
        let accounts = ACCOUNTS.into_iter().filter(|_| workload.name == "bank");
        let values = accounts.map(|name| (Value::text(name), Value::Int(0))).collect();
        State { values, ..State::default() }
    }

    fn get(&self, key: &Value) -> Value {
        self.values.get(key).cloned().unwrap_or_default()
    }

    fn items(&self, key: &Value) -> Vec<Value> {
        self.get(key).as_list().unwrap_or_default().to_vec()
    }

    fn push(&mut self, key: &Value, item: Value) {
        self.values.insert(key.clone(), Value::list(self.items(key).into_iter().chain([item])));
    }

    fn add(&mut self, key: &Value, amount: i64) {
        self.values.insert(key.clone(), (self.get(key).as_int().unwrap_or(0) + amount).into());
    }

    fn step(&mut self, mut step: Step) -> Step {
        match &*step.f {
            "r" => step.value = self.get(&step.key),
            "w" => _ = self.values.insert(step.key.clone(), step.value.clone()),
            _ => self.push(&step.key, step.value.clone()),
        }
        step
    }

    /// Returns up to three records of a log from the consumer's position, and advances that.
    fn fetch(&self, key: &Value, positions: &mut BTreeMap<Value, usize>) -> Value {
        let position = positions.entry(key.clone()).or_default();
        let records = Vec::from_iter(self.items(key).into_iter().skip(*position).take(3));
        *position += records.len();
        Value::list(records)
    }

    fn apply(
        &mut self,
        operation: &Operation,
        now: i64,
        positions: &mut BTreeMap<Value, usize>,
    ) -> Outcome {
        let (key, mut value) = (operation.key.clone().unwrap_or_default(), operation.value.clone());
        let is_alive = self.get(&key).as_int().is_some_and(|expiry| now < expiry);
        let number = value.as_int().unwrap_or(0);
        match &*operation.f {
            "read" if self.values.contains_key(&Value::text(ACCOUNTS[0])) => {
                value = Value::map(self.values.clone());
            }
            "read" | "get" => value = self.get(&key),
            "write" => _ = self.values.insert(key, value.clone()),
            "cas" => match operation.expected_and_new().unwrap() {
                (old, new) if *old == self.get(&key) => _ = self.values.insert(key, new.clone()),
                _ => return Outcome::Mismatch { found: Some(self.get(&key)) },
            },
            "add" | "append" => self.push(&key, value.clone()),
            "increment" => self.add(&key, number),
            "txn" => {
                let steps = operation.steps().into_iter().map(|step| self.step(step));
                value = Operation::transaction(steps).value;
            }
            "transfer" => {
                let amount = field(&value, "amount").unwrap().as_int().unwrap();
                self.add(field(&value, "from").unwrap(), -amount);
                self.add(field(&value, "to").unwrap(), amount);
            }
            "enqueue" => self.queue.push_back(value.clone()),
            "dequeue" => value = self.queue.pop_front().unwrap_or_default(),
            "drain" => value = Value::list(self.queue.drain(..)),
            "send" => {
                value = Value::list([(self.items(&key).len() as i64).into(), value]);
                self.push(&key, value.clone());
            }
            "fetch" => value = self.fetch(&key, positions),
            "poll" => {
                let logs = self.values.keys().map(|log| (log.clone(), self.fetch(log, positions)));
                value = Value::map(logs);
            }
            "assign" => positions.clear(),
            "renew" if !is_alive => return Outcome::Fail("the lease is gone".into()),
            "grant" | "renew" => _ = self.values.insert(key, (now + number * 1_000_000).into()),
            "revoke" => _ = self.values.remove(&key),
            "alive" => value = Value::Bool(is_alive),
            "put" => {
                let revision = Value::Int(self.changes.len() as i64 + 1);
                self.changes.push(Value::list([revision.clone(), key, value.clone()]));
                value = Value::list([revision, value]);
            }
            "watch" => {
                let events = self.changes.iter().skip(number.max(1) as usize - 1).cloned();
                let response = |event| Value::map([("events".into(), Value::list([event]))]);
                let revision = Value::Int(self.changes.len() as i64);
                let progress = Value::map([("revision".into(), revision)]);
                value = Value::list(events.map(response).chain([progress]));
            }
            "generate" => {
                self.ids += 1;
                value = self.ids.into();
            }
            "echo" => {}
            function => panic!("add the operation {function} to the test store"),
        }
        Outcome::Ok(value)
    }
}

/// Changes a number, or drops, repeats or moves a message.
fn garbled(value: &Value, rng: &mut ChaCha8Rng) -> Value {
    match value {
        Value::Int(number) => Value::Int(number + rng.random_range(-20..20)),
        Value::Map(pairs) => {
            Value::map(pairs.iter().map(|(key, value)| (key.clone(), garbled(value, rng))))
        }
        Value::List(items) if !items.is_empty() => {
            let mut items = items.to_vec();
            let item = items.remove(rng.random_range(0..items.len()));
            let copies = rng.random_range(0..3);
            Value::list(items.into_iter().chain(std::iter::repeat_n(item, copies)))
        }
        other => other.clone(),
    }
}

/// A store, and the history of its clients.
struct Recording {
    workload: WorkloadName,
    is_faulty: bool,
    rng: ChaCha8Rng,
    /// Every state so far. The last is the current one.
    states: Vec<State>,
    /// Each consumer's positions in the logs, by process.
    positions: BTreeMap<u64, BTreeMap<Value, usize>>,
    events: Vec<Event>,
}

impl Recording {
    fn record(&mut self, entry: Entry) {
        let index = self.events.len() as u64;
        self.events.push(entry.event(index, index * STEP_NS));
    }

    /// A faulty store sometimes uses an earlier state, forgets the result, or damages the response.
    fn execute(&mut self, operation: &Operation, process: u64) -> Outcome {
        let rng = &mut self.rng;
        let recent = &self.states[self.states.len().saturating_sub(10)..];
        let is_behind = self.is_faulty && rng.random_bool(0.4);
        let mut state = if is_behind { recent.choose(rng) } else { recent.last() }.unwrap().clone();
        let now = (self.events.len() as u64 * STEP_NS) as i64;
        let outcome = state.apply(operation, now, self.positions.entry(process).or_default());
        if !is_behind || rng.random_bool(0.5) {
            self.states.push(state);
        }
        let is_sum = &*operation.f == "read"
            && (self.workload.model == "counter" || self.workload.name == "bank");
        let is_stream = ["fetch", "poll", "watch"].contains(&&*operation.f);
        match outcome {
            Outcome::Ok(value) if is_behind && (is_sum || is_stream) && rng.random_bool(0.5) => {
                Outcome::Ok(garbled(&value, rng))
            }
            outcome => outcome,
        }
    }

    fn complete(&mut self, worker: &mut Worker, operation: &Operation, outcome: Outcome) {
        self.record(worker.ends(operation, &mut Answer { outcome, node: Node(1) }, "n1".into()));
    }
}

/// The progress of a client's operation.
enum Progress {
    Idle,
    Invoked(Operation),
    Executed(Operation, Outcome),
}

/// Returns a history of `length` operations and the final reads. Some operations fail, and some are
/// indeterminate: they took effect in time, or will later, or never.
pub(super) fn events(
    workload: WorkloadName,
    length: u32,
    is_faulty: bool,
    seed: u64,
) -> Vec<Event> {
    let mut generator = workload.new_generator();
    generator.set_key_count(2);
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let mut store = Recording {
        workload,
        is_faulty,
        rng: ChaCha8Rng::seed_from_u64(!seed),
        states: vec![State::new(workload)],
        positions: BTreeMap::new(),
        events: Vec::new(),
    };
    let mut clients = Vec::from_iter(
        (0..CLIENTS).map(|number| (Worker::new(number, CLIENTS, workload), Progress::Idle)),
    );
    let (mut invoked, mut keys, mut late) = (0, BTreeSet::new(), VecDeque::new());
    while invoked < length || clients.iter().any(|(_, state)| !matches!(state, Progress::Idle)) {
        if rng.random_bool(0.03)
            && let Some((operation, process)) = late.pop_front()
        {
            store.execute(&operation, process);
        }
        let (worker, progress) = &mut clients[rng.random_range(0..CLIENTS as usize)];
        let timeout = Outcome::Info("timeout".into());
        *progress = match std::mem::replace(progress, Progress::Idle) {
            Progress::Idle if invoked == length => Progress::Idle,
            Progress::Idle => {
                let operation = generator.next(&mut rng);
                invoked += 1;
                keys.extend(operation.keys());
                store.record(worker.begins(&operation, "n1".into()));
                Progress::Invoked(operation)
            }
            Progress::Invoked(operation) => {
                let outcome = match rng.random_range(0..20) {
                    0 => Outcome::Fail("no leader".into()),
                    1 => {
                        late.push_back((operation.clone(), worker.process()));
                        timeout
                    }
                    2 => {
                        store.execute(&operation, worker.process());
                        timeout
                    }
                    _ => store.execute(&operation, worker.process()),
                };
                Progress::Executed(operation, outcome)
            }
            Progress::Executed(operation, outcome) => {
                generator.observe(&operation, &outcome);
                store.complete(worker, &operation, outcome);
                Progress::Idle
            }
        };
    }
    store.record(fault_log::final_reads());
    for node in Node::first(2) {
        let mut reader = Worker::reader(node, workload);
        for read in workload.final_reads(&Vec::from_iter(keys.iter().cloned())) {
            store.record(reader.begins(&read, "n1".into()));
            let outcome = store.execute(&read, reader.process());
            store.complete(&mut reader, &read, outcome);
        }
    }
    store.events
}
