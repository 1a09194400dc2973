//! Kafka-style workload: producers append to logs with offsets, and consumers poll from their last
//! position.
//!
//! This is Maelstrom's `kafka` workload (<https://github.com/jepsen-io/maelstrom>,
//! `doc/workloads.md`), the fifth challenge of Gossip Glomers. Each client tracks its own consumer
//! position.

use std::collections::BTreeMap;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;

use crate::operation::{Operation, Outcome};
use crate::workload::key_pool::{KeyOptions, KeyPool};
use crate::workload::{Generator, Reads, Workload};

pub(crate) const WORKLOAD: Workload = Workload {
    name: "kafka",
    summary: "messages sent to logs, and consumers that poll from their last offset",
    model: "log",
    functions: &["send", "poll", "commit", "assign", "read"],
    reads: Reads::Each("read"),
    initial: || Value::list([]),
    generator: || Box::new(KafkaGenerator::new(KeyOptions::default())),
};

/// Generates sends and polls, with a commit after each non-empty poll. The proportions match
/// `jepsen.tests.kafka`.
#[derive(Debug)]
pub(crate) struct KafkaGenerator {
    keys: KeyPool,
    /// For each log with messages that no poll has returned yet, the highest offset that was sent.
    unseen: BTreeMap<Value, i64>,
}

impl KafkaGenerator {
    pub(crate) fn new(options: KeyOptions) -> Self {
        KafkaGenerator { keys: KeyPool::new(options), unseen: BTreeMap::new() }
    }
}

/// Returns the offset from an `[offset, message]` pair.
fn offset(pair: &Value) -> Option<i64> {
    pair.as_list()?.first()?.as_int()
}

impl Generator for KafkaGenerator {
    fn next(&mut self, rng: &mut ChaCha8Rng) -> Operation {
        if rng.random_ratio(1, 64) {
            let mut keys = vec![self.keys.random_key(rng)];
            if rng.random_ratio(1, 3) {
                keys.retain(|key| !self.unseen.contains_key(key));
                keys.extend(self.unseen.keys().cloned());
            }
            Operation::keyless("assign", Value::list(keys))
        } else if rng.random_bool(0.5) {
            Operation::keyless("poll", Value::Nil)
        } else {
            let (key, message) = self.keys.next_write(rng);
            Operation::new("send", key, message)
        }
    }

    fn observe(&mut self, operation: &Operation, outcome: &Outcome) {
        match (&*operation.f, &operation.key, outcome) {
            ("send", Some(key), Outcome::Ok(sent)) => {
                let highest = self.unseen.entry(key.clone()).or_insert(i64::MIN);
                *highest = offset(sent).unwrap_or(i64::MIN).max(*highest);
            }
            ("poll", _, Outcome::Ok(Value::Map(logs))) => {
                for (key, messages) in &**logs {
                    let last = messages.as_list().into_iter().flatten().filter_map(offset).max();
                    if last >= self.unseen.get(key).copied() {
                        self.unseen.remove(key);
                    }
                }
            }
            _ => {}
        }
    }

    fn follow_up(&mut self, operation: &Operation, outcome: &Outcome) -> Option<Operation> {
        let has_messages = matches!(outcome, Outcome::Ok(Value::Map(logs)) if !logs.is_empty());
        (&*operation.f == "poll" && has_messages).then(|| Operation::keyless("commit", Value::Nil))
    }
}
