//! Watch workloads: clients write, and briefly watch all keys starting from a recent revision.
//!
//! Each watch therefore first catches up and then follows live changes, and several watches see
//! each change. A watch without a revision requests the latest changes.
//!
//! In `long-watch`, clients also delete keys, and each client keeps one watch open. `watch 0`
//! returns the events since the client's previous call, preceded by the revision that the watch had
//! reached.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;

use crate::operation::{Operation, Outcome};
use crate::workload::keys::Keys;
use crate::workload::{Generator, LONG_WATCHES, Reads, Workload};

/// The `watch` workload.
pub(crate) const WORKLOAD: Workload = Workload {
    name: "watch",
    summary: "writes, and watches that must receive every write in order",
    model: "watch",
    functions: &["put", "watch"],
    reads: Reads::Whole("watch"),
    initial: || Value::list([]),
    generator: || Box::new(WatchGenerator { keys: Keys::new(4, 150), written: 0, revision: 0 }),
};

/// The `long-watch` workload.
pub(crate) const LONG_WATCH_WORKLOAD: Workload = Workload {
    name: "long-watch",
    summary: "writes and deletes, and watches that stay open across faults",
    functions: &["put", "watch", LONG_WATCHES],
    generator: || Box::new(LongWatchGenerator { keys: Keys::new(4, 150), written: 0 }),
    ..WORKLOAD
};

#[derive(Debug)]
struct LongWatchGenerator {
    keys: Keys,
    written: i64,
}

impl Generator for LongWatchGenerator {
    fn next(&mut self, rng: &mut ChaCha8Rng) -> Operation {
        if rng.random_bool(0.15) {
            return Operation::keyless("watch", Value::Int(0));
        }
        self.written += 1;
        let value = if rng.random_bool(0.3) { Value::Nil } else { Value::Int(self.written) };
        Operation::new("put", self.keys.pick(rng), value)
    }

    fn keys_mut(&mut self) -> Option<&mut Keys> {
        Some(&mut self.keys)
    }
}

#[derive(Debug)]
struct WatchGenerator {
    keys: Keys,
    written: i64,
    /// The highest revision returned by a write.
    revision: i64,
}

impl Generator for WatchGenerator {
    fn next(&mut self, rng: &mut ChaCha8Rng) -> Operation {
        if rng.random_bool(0.08) {
            let from = self.revision + 1 - rng.random_range(0..30);
            return Operation::keyless("watch", Value::Int(from.max(1)));
        }
        self.written += 1;
        Operation::new("put", self.keys.pick(rng), self.written)
    }

    fn observe(&mut self, _operation: &Operation, outcome: &Outcome) {
        let Outcome::Ok(answer) = outcome else { return };
        match answer.as_list() {
            Some([Value::Int(revision), _]) => self.revision = self.revision.max(*revision),
            Some(_) => {}
            // When a script is generated before the run, there are no real responses. Estimate the
            // revision from the number of writes.
            None => self.revision = self.written,
        }
    }

    fn keys_mut(&mut self) -> Option<&mut Keys> {
        Some(&mut self.keys)
    }
}
