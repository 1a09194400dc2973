//! Append workload: clients append unique elements to lists and read them back.
//!
//! A list preserves all its writes in order, so one read reveals more than many reads of a register
//! (Kingsbury and Alvaro, "Elle", VLDB 2020).

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use crate::operation::Operation;
use crate::workload::keys::Keys;
use crate::workload::{Generator, Reads, Workload, nil};

/// The `append` workload.
pub(crate) const WORKLOAD: Workload = Workload {
    name: "append",
    summary: "list appends and reads",
    model: "kv",
    functions: &["get", "append"],
    reads: Reads::Each("get"),
    initial: nil,
    generator: || Box::new(AppendGenerator { keys: Keys::new(4, 120), next_element: 1 }),
};

/// Generates operations on lists `x0`, `x1`, … with elements `1`, `2`, …
#[derive(Debug)]
struct AppendGenerator {
    keys: Keys,
    next_element: i64,
}

impl Generator for AppendGenerator {
    fn next(&mut self, rng: &mut ChaCha8Rng) -> Operation {
        let key = self.keys.pick(rng);
        if rng.random_bool(0.5) {
            return Operation::read("get", key);
        }
        self.next_element += 1;
        Operation::new("append", key, self.next_element - 1)
    }

    fn keys_mut(&mut self) -> Option<&mut Keys> {
        Some(&mut self.keys)
    }
}
