//! Maelstrom's single-object workloads, and its generators for registers and transactions.
//!
//! The workloads are specified in Maelstrom's documentation
//! (<https://github.com/jepsen-io/maelstrom>, `doc/workloads.md`) and used by the Gossip Glomers
//! challenges. Maelstrom's other workloads are `kafka`, `register`, `list-append` and
//! `rw-register`.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;

use super::key_pool::{KeyOptions, KeyPool};
use super::keys::key_name;
use super::messaging::kafka::KafkaGenerator;
use super::{Generator, ONE_OBJECT, Reads, Workload, nil};
use crate::operation::transaction::Step;
use crate::operation::{Operation, Outcome};
use crate::workload::name::WorkloadName;

pub(super) const ECHO: Workload = Workload {
    name: "echo",
    summary: "messages that each node must echo back",
    model: "echo",
    functions: &["echo"],
    reads: Reads::Whole("echo"),
    initial: nil,
    generator: || Box::new(SequenceGenerator { f: "echo", reads: 0.0, next: 0 }),
};

pub(super) const UNIQUE_IDS: Workload = Workload {
    name: "unique-ids",
    summary: "requests for globally unique identifiers",
    model: "unique-ids",
    functions: &["generate"],
    reads: Reads::Whole("generate"),
    initial: nil,
    generator: || Box::new(UniqueIdGenerator),
};

pub(super) const BROADCAST: Workload = Workload {
    name: "broadcast",
    summary: "broadcasts to every node, and reads of the received messages",
    ..G_SET
};

pub(super) const G_SET: Workload = Workload {
    name: "g-set",
    summary: "additions and reads on one grow-only set",
    model: "grow-only-set",
    functions: &["read", "add", ONE_OBJECT],
    reads: Reads::Whole("read"),
    initial: || Value::list([]),
    generator: || Box::new(SequenceGenerator { f: "add", reads: 0.5, next: 0 }),
};

pub(super) const G_COUNTER: Workload = Workload {
    name: "g-counter",
    summary: "increments and reads of one grow-only counter",
    model: "counter",
    functions: &["read", "increment", ONE_OBJECT],
    reads: Reads::Whole("read"),
    initial: || Value::Int(0),
    generator: || Box::new(CounterGenerator { min_delta: 0 }),
};

pub(super) const PN_COUNTER: Workload = Workload {
    name: "pn-counter",
    summary: "increments, decrements and reads of one counter",
    generator: || Box::new(CounterGenerator { min_delta: -5 }),
    ..G_COUNTER
};

/// Generates operations with the arguments 0, 1, …, interleaved with reads.
#[derive(Debug)]
struct SequenceGenerator {
    f: &'static str,
    /// Fraction of operations that are reads.
    reads: f64,
    next: i64,
}

impl Generator for SequenceGenerator {
    fn next(&mut self, rng: &mut ChaCha8Rng) -> Operation {
        if rng.random_bool(self.reads) {
            return Operation::keyless("read", Value::Nil);
        }
        self.next += 1;
        Operation::keyless(self.f, Value::Int(self.next - 1))
    }
}

#[derive(Debug)]
struct UniqueIdGenerator;

impl Generator for UniqueIdGenerator {
    fn next(&mut self, _rng: &mut ChaCha8Rng) -> Operation {
        Operation::keyless("generate", Value::Nil)
    }
}

#[derive(Debug)]
struct CounterGenerator {
    /// Minimum increment. A negative value allows decrements.
    min_delta: i64,
}

impl Generator for CounterGenerator {
    fn next(&mut self, rng: &mut ChaCha8Rng) -> Operation {
        loop {
            if rng.random_bool(0.5) {
                return Operation::keyless("read", Value::Nil);
            }
            // For a grow-only counter, Maelstrom discards the decrements and tries again, which
            // makes reads more frequent. Do the same.
            let delta = rng.random_range(-5..5);
            if delta >= self.min_delta {
                return Operation::keyless("increment", Value::Int(delta));
            }
        }
    }
}

/// Returns a generator of the operations that Maelstrom generates for `workload`.
pub fn generator(
    workload: WorkloadName,
    clients_per_node: u16,
    options: KeyOptions,
) -> Box<dyn Generator> {
    let transactions = |write| {
        let max_length = options.max_txn_length.max(1);
        Box::new(TransactionGenerator { keys: KeyPool::new(options), max_length, write })
    };
    match workload.name {
        // Options such as `key-dist` belong to Rashomon's own generators.
        name if workload.to_string() != name => workload.new_generator(),
        "register" => Box::new(RegisterGenerator::new(clients_per_node / 2)),
        "list-append" => transactions(Step::append as fn(Value, i64) -> Step),
        "rw-register" => transactions(Step::write),
        "kafka" => Box::new(KafkaGenerator::new(options)),
        _ => workload.new_generator(),
    }
}

/// Transactions in which each step is a read or a write with equal probability.
#[derive(Debug)]
struct TransactionGenerator {
    keys: KeyPool,
    max_length: u32,
    write: fn(Value, i64) -> Step,
}

impl Generator for TransactionGenerator {
    fn next(&mut self, rng: &mut ChaCha8Rng) -> Operation {
        let steps = (0..rng.random_range(1..=self.max_length)).map(|_| {
            if rng.random_bool(0.5) {
                return Step::read(self.keys.random_key(rng));
            }
            let (key, value) = self.keys.next_write(rng);
            (self.write)(key, value)
        });
        Operation::transaction(steps)
    }
}

/// A register is replaced by a fresh key after `OPERATIONS_PER_KEY` operations, or after
/// `INDETERMINATE_PER_KEY` indeterminate ones. Written values are not unique, so the cost of
/// checking grows quickly with both numbers.
const OPERATIONS_PER_KEY: u32 = 200;
const INDETERMINATE_PER_KEY: u32 = 10;

/// Generates reads, writes and compare-and-sets of the values 0 to 4, in the proportions of
/// `jepsen.tests.linearizable-register`.
#[derive(Debug)]
struct RegisterGenerator {
    slots: Vec<RegisterState>,
    next_key: u32,
    has_cas_succeeded: bool,
}

#[derive(Debug)]
struct RegisterState {
    key: Value,
    operations: u32,
    indeterminate: u32,
    /// The value of the latest write that succeeded.
    written: Option<i64>,
}

impl RegisterState {
    fn new(number: u32) -> Self {
        RegisterState { key: key_name(number), operations: 0, indeterminate: 0, written: None }
    }
}

impl RegisterGenerator {
    fn new(keys: u16) -> Self {
        let next_key = u32::from(keys.max(1));
        RegisterGenerator {
            slots: (0..next_key).map(RegisterState::new).collect(),
            next_key,
            has_cas_succeeded: false,
        }
    }
}

impl Generator for RegisterGenerator {
    fn next(&mut self, rng: &mut ChaCha8Rng) -> Operation {
        let slot = rng.random_range(0..self.slots.len());
        let register = &mut self.slots[slot];
        if register.operations == OPERATIONS_PER_KEY
            || register.indeterminate >= INDETERMINATE_PER_KEY
        {
            *register = RegisterState::new(self.next_key);
            self.next_key = self.next_key.wrapping_add(1);
        }
        register.operations += 1;
        let key = register.key.clone();
        let [old, new]: [i64; 2] = [(); 2].map(|()| rng.random_range(0..5));
        match rng.random_range(0..6) {
            0..3 => Operation::read("read", key),
            3 => Operation::new("write", key, new),
            _ => {
                // Until a compare-and-set has succeeded, expect the last written value. In a short
                // run, a random value might never match.
                let old = register.written.filter(|_| !self.has_cas_succeeded).unwrap_or(old);
                Operation::new("cas", key, Value::list([old.into(), new.into()]))
            }
        }
    }

    fn observe(&mut self, operation: &Operation, outcome: &Outcome) {
        let has_key = |register: &&mut RegisterState| operation.key.as_ref() == Some(&register.key);
        let Some(register) = self.slots.iter_mut().find(has_key) else { return };
        match (&*operation.f, outcome) {
            ("write", Outcome::Ok(_)) => register.written = operation.value.as_int(),
            ("cas", Outcome::Ok(_)) => self.has_cas_succeeded = true,
            (_, Outcome::Info(_)) => register.indeterminate += 1,
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use rand::SeedableRng;

    use super::*;

    fn sample(generator: &mut dyn Generator) -> Vec<Operation> {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        (0..6_400).map(|_| generator.next(&mut rng)).collect()
    }

    /// Returns the distinct integer arguments of the operations.
    fn arguments(generator: &mut dyn Generator) -> Vec<i64> {
        let all = sample(generator).into_iter().filter_map(|it| it.value.as_int());
        all.collect::<BTreeSet<_>>().into_iter().collect()
    }

    #[test]
    fn generated_values_are_in_the_same_ranges_as_in_maelstrom() {
        for workload in [ECHO, BROADCAST, G_SET] {
            assert_eq!(arguments(&mut *(workload.generator)())[..2], [0, 1]);
        }
        assert_eq!(arguments(&mut *(G_COUNTER.generator)()), [0, 1, 2, 3, 4]);
        assert_eq!(arguments(&mut *(PN_COUNTER.generator)()), (-5..5).collect::<Vec<_>>());
        assert_eq!(arguments(&mut RegisterGenerator::new(1)), [0, 1, 2, 3, 4]);
        let messages = arguments(&mut KafkaGenerator::new(KeyOptions::default()));
        assert_eq!(messages, (1..=16).collect::<Vec<_>>());
    }

    #[test]
    fn transactions_respect_key_count_and_max_length() {
        let options = KeyOptions { key_count: 3, max_txn_length: 7, max_writes_per_key: u32::MAX };
        let keys = KeyPool::new(options);
        let all = sample(&mut TransactionGenerator { keys, max_length: 7, write: Step::write });
        let lengths: BTreeSet<usize> = all.iter().map(|it| it.steps().len()).collect();
        assert_eq!(lengths, (1..=7).collect());
        let mut written: BTreeMap<String, i64> = BTreeMap::new();
        for step in all.iter().flat_map(Operation::steps).filter(|step| !step.is_read()) {
            let count = written.entry(step.key.name()).or_default();
            *count += 1;
            assert_eq!(step.value.as_int(), Some(*count));
        }
        // The shares are 1/7, 2/7 and 4/7 of about 12,800 writes.
        let shares: Vec<_> = written.iter().map(|(key, n)| (&**key, (n + 914) / 1_828)).collect();
        assert_eq!(shares, [("x0", 1), ("x1", 2), ("x2", 4)]);
    }

    #[test]
    fn a_poll_with_messages_is_followed_by_a_commit() {
        let mut logs = KafkaGenerator::new(KeyOptions::default());
        let all = sample(&mut logs);
        let count = |f: &str| all.iter().filter(|it| &*it.f == f).count();
        assert!((70..130).contains(&count("assign")) && count("commit") == 0);
        let poll = Operation::keyless("poll", Value::Nil);
        for (result, commits) in [("{}", false), (r#"{"x1":[[0,1]]}"#, true)] {
            let outcome = Outcome::Ok(serde_json::from_str(result).expect(result));
            assert_eq!(logs.follow_up(&poll, &outcome).is_some(), commits);
        }
    }
}
