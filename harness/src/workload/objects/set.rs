//! Set workload: clients add unique elements to grow-only sets and read the whole sets.
//!
//! An acknowledged element that is missing from a later read was lost, and its value shows when.
//! This is Jepsen's set test (Kingsbury, "Jepsen: Riak", 2013, and later analyses).

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;

use crate::operation::Operation;
use crate::workload::keys::Keys;
use crate::workload::{Generator, Reads, Workload};

/// The `set` workload.
pub(crate) const WORKLOAD: Workload = Workload {
    name: "set",
    summary: "additions and reads on grow-only sets",
    model: "grow-only-set",
    functions: &["read", "add"],
    reads: Reads::Each("read"),
    initial: || Value::list([]),
    generator: || Box::new(SetGenerator { keys: Keys::new(3, 120), next_element: 1 }),
};

/// Generates operations on sets `x0`, `x1`, … with elements `1`, `2`, …
#[derive(Debug)]
struct SetGenerator {
    keys: Keys,
    next_element: i64,
}

impl Generator for SetGenerator {
    fn next(&mut self, rng: &mut ChaCha8Rng) -> Operation {
        let key = self.keys.pick(rng);
        if rng.random_bool(0.5) {
            return Operation::read("read", key);
        }
        self.next_element += 1;
        Operation::new("add", key, self.next_element - 1)
    }

    fn keys_mut(&mut self) -> Option<&mut Keys> {
        Some(&mut self.keys)
    }
}
