//! Counter workload: clients increment, decrement and read counters.
//!
//! A read shows only the sum, not the individual operations. The workload detects updates that are
//! applied twice or lost.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;

use crate::operation::Operation;
use crate::workload::keys::Keys;
use crate::workload::{Generator, Reads, Workload};

/// The `counter` workload.
pub(crate) const WORKLOAD: Workload = Workload {
    name: "counter",
    summary: "counter increments, decrements and reads",
    model: "counter",
    functions: &["read", "increment"],
    reads: Reads::Each("read"),
    initial: || Value::Int(0),
    // A sum does not show which increments it includes, so the checker must search. Keep each key's
    // history short to make that cheap.
    generator: || Box::new(CounterGenerator { keys: Keys::new(4, 40) }),
};

/// Generates operations on counters `x0`, `x1`, …
#[derive(Debug)]
struct CounterGenerator {
    keys: Keys,
}

impl Generator for CounterGenerator {
    fn next(&mut self, rng: &mut ChaCha8Rng) -> Operation {
        let key = self.keys.pick(rng);
        let by = match rng.random_range(0..10) {
            0..5 => return Operation::read("read", key),
            5..8 => rng.random_range(1..=5),
            _ => -rng.random_range(1..=5),
        };
        Operation::new("increment", key, by)
    }

    fn keys_mut(&mut self) -> Option<&mut Keys> {
        Some(&mut self.keys)
    }
}
