//! List-append workload: transactions append unique elements to a few lists and read them.
//!
//! A list reveals the order of all its writes, so one history can be checked for every isolation
//! level (Kingsbury and Alvaro, "Elle", VLDB 2020). There are few lists and transactions vary in
//! size, because anomalies need conflicting transactions.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use crate::operation::Operation;
use crate::operation::transaction::Step;
use crate::workload::keys::Keys;
use crate::workload::{Generator, Reads, Workload, nil};

/// The `list-append` workload.
pub(crate) const WORKLOAD: Workload = Workload {
    name: "list-append",
    summary: "transactions that append to lists and read them",
    model: "list-append",
    functions: &["txn"],
    reads: Reads::Transaction,
    initial: nil,
    generator: || {
        Box::new(ListAppendGenerator { keys: Keys::new(3, 100), next_element: 1, length: 4 })
    },
};

/// Generates transactions on lists `x0`, `x1`, … with elements `1`, `2`, …
#[derive(Debug)]
struct ListAppendGenerator {
    keys: Keys,
    next_element: i64,
    /// Maximum number of steps in a transaction.
    length: u32,
}

impl Generator for ListAppendGenerator {
    fn next(&mut self, rng: &mut ChaCha8Rng) -> Operation {
        let steps = rng.random_range(1..=self.length);
        Operation::transaction((0..steps).map(|_| {
            let key = self.keys.pick(rng);
            if rng.random_bool(0.5) {
                return Step::read(key);
            }
            self.next_element += 1;
            Step::append(key, self.next_element - 1)
        }))
    }

    fn keys_mut(&mut self) -> Option<&mut Keys> {
        Some(&mut self.keys)
    }

    fn set_max_txn_length(&mut self, length: u32) -> bool {
        self.length = length;
        true
    }
}
