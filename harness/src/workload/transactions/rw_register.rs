//! Rw-register workload: transactions read and write registers, with unique values.
//!
//! Most writes follow a read of the same register in their transaction, so the history reveals as
//! much of the version order as registers allow (Kingsbury and Alvaro, "Elle", VLDB 2020).

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use crate::operation::Operation;
use crate::operation::transaction::Step;
use crate::workload::keys::Keys;
use crate::workload::{Generator, Reads, Workload, nil};

/// The `rw-register` workload.
pub(crate) const WORKLOAD: Workload = Workload {
    name: "rw-register",
    summary: "transactions that read and write registers",
    model: "rw-register",
    functions: &["txn"],
    reads: Reads::Transaction,
    initial: nil,
    generator: || {
        Box::new(RwRegisterGenerator { keys: Keys::new(4, 100), next_value: 1, length: None })
    },
};

/// Generates transactions on registers `x0`, `x1`, … with values `1`, `2`, …
#[derive(Debug)]
struct RwRegisterGenerator {
    keys: Keys,
    next_value: i64,
    /// Maximum number of steps in a transaction. By default, a transaction touches up to three keys
    /// with one or two steps each.
    length: Option<u32>,
}

impl Generator for RwRegisterGenerator {
    fn next(&mut self, rng: &mut ChaCha8Rng) -> Operation {
        let mut steps = Vec::new();
        for _ in 0..rng.random_range(1..=self.length.unwrap_or(3)) {
            let key = self.keys.pick(rng);
            let writes = rng.random_bool(0.5);
            if !writes || rng.random_bool(0.8) {
                steps.push(Step::read(key.clone()));
            }
            if writes {
                steps.push(Step::write(key, self.next_value));
                self.next_value += 1;
            }
        }
        steps.truncate(self.length.map_or(usize::MAX, |length| length as usize));
        Operation::transaction(steps)
    }

    fn keys_mut(&mut self) -> Option<&mut Keys> {
        Some(&mut self.keys)
    }

    fn set_max_txn_length(&mut self, length: u32) -> bool {
        self.length = Some(length);
        true
    }
}
