//! List-append: transactions that append unique elements to a few lists, and read them.
//!
//! A list shows the order of all writes that it got, so that every isolation level is decided at once
//! (Kingsbury and Alvaro, "Elle", VLDB 2020). Lists are hot and transactions of mixed sizes, because
//! anomalies need transactions that meet.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::keys::Keys;
use super::{Generator, Reads, Workload, nothing};
use crate::operation::{Operation, Step};

/// The `list-append` workload.
pub(super) const WORKLOAD: Workload = Workload {
    name: "list-append",
    summary: "transactions that append to lists and read them",
    model: "list-append",
    functions: &["txn"],
    reads: Reads::Transaction,
    initial: nothing,
    generator: || Box::new(ListAppend { keys: Keys::new(3, 100), next_element: 1, length: 4 }),
};

/// Lists `x0`, `x1`, … and elements `1`, `2`, …
#[derive(Debug)]
struct ListAppend {
    keys: Keys,
    next_element: i64,
    /// The most steps of a transaction.
    length: u32,
}

impl Generator for ListAppend {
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

    fn set_key_count(&mut self, count: u32) -> bool {
        self.keys.resize(count)
    }

    fn set_max_txn_length(&mut self, length: u32) -> bool {
        self.length = length;
        true
    }
}
