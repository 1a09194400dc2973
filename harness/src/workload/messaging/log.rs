//! Log workload: clients send unique messages to a few logs, and each client reads from its last
//! position. The final reads fetch every log in full.
//!
//! This is Jepsen's log test (Kingsbury, "Jepsen: Redpanda 21.10.1", 2022) without consumer groups.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;

use crate::operation::Operation;
use crate::workload::keys::Keys;
use crate::workload::{Generator, Reads, Workload};

/// The `log` workload.
pub(crate) const WORKLOAD: Workload = Workload {
    name: "log",
    summary: "messages that are sent to logs, and read in the order of their offsets",
    model: "log",
    functions: &["send", "fetch", "read"],
    reads: Reads::Each("read"),
    initial: || Value::list([]),
    generator: || Box::new(LogGenerator { keys: Keys::new(3, 80), sent: 0 }),
};

#[derive(Debug)]
struct LogGenerator {
    keys: Keys,
    sent: i64,
}

impl Generator for LogGenerator {
    fn next(&mut self, rng: &mut ChaCha8Rng) -> Operation {
        let key = self.keys.pick(rng);
        if rng.random_bool(0.5) {
            return Operation::read("fetch", key);
        }
        self.sent += 1;
        Operation::new("send", key, self.sent)
    }

    fn keys_mut(&mut self) -> Option<&mut Keys> {
        Some(&mut self.keys)
    }
}
