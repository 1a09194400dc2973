//! Workloads: the operations that clients perform, and the model that their histories are checked
//! against.
//!
//! Workloads are designed to be cheap to check: written values are unique, and each key is retired
//! after a few hundred operations. Only a few keys are active at a time, so that clients contend
//! for them. To add a workload, define a [`Workload`] in a new file and list it in [`ALL`].

pub mod arrivals;
pub mod commands;
pub mod custom;
pub mod key_pool;
pub mod keys;
pub mod maelstrom;
mod messaging;
pub mod name;
mod objects;
mod result_shape;
pub mod script;
pub mod transactions;

use std::fmt;

use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;

use crate::operation::transaction::Step;
use crate::operation::{Operation, Outcome};
use keys::Keys;

/// All built-in workloads, except those in `MAELSTROM_ONLY`.
pub static ALL: &[Workload] = &[
    objects::register::WORKLOAD,
    objects::delete::WORKLOAD,
    objects::append::WORKLOAD,
    objects::set::WORKLOAD,
    objects::counter::WORKLOAD,
    transactions::list_append::WORKLOAD,
    transactions::rw_register::WORKLOAD,
    transactions::write_skew::WORKLOAD,
    transactions::long_fork::WORKLOAD,
    transactions::bank::WORKLOAD,
    messaging::queue::WORKLOAD,
    messaging::log::WORKLOAD,
    objects::lock::WORKLOAD,
    objects::lease::WORKLOAD,
    messaging::watch::WORKLOAD,
    messaging::watch::LONG_WATCH_WORKLOAD,
];

/// Capability of systems whose clients can update values under a lock.
pub const LOCKS: &str = "locks";

/// Capability of systems whose clients can keep a watch open between operations.
pub const LONG_WATCHES: &str = "long watches";

/// Capability required by workloads that operate on a single object without a key.
pub const ONE_OBJECT: &str = "one object without a key";

/// Workloads that are available only for nodes that use Maelstrom's protocol.
pub static MAELSTROM_ONLY: &[Workload] = &[
    maelstrom::ECHO,
    maelstrom::UNIQUE_IDS,
    maelstrom::BROADCAST,
    maelstrom::G_SET,
    maelstrom::G_COUNTER,
    maelstrom::PN_COUNTER,
    messaging::kafka::WORKLOAD,
];

/// The definition of a workload.
#[derive(Debug)]
pub struct Workload {
    /// The name on the command line.
    pub name: &'static str,
    /// One-line description.
    pub summary: &'static str,
    /// The model that histories are checked against, parsed as a
    /// [`Subject`](rashomon_checker::verdict::subject::Subject).
    pub model: &'static str,
    /// The operations and capabilities that a system must support.
    pub functions: &'static [&'static str],
    /// How the workload's keys are read in the final reads and by read-only clients.
    pub reads: Reads,
    /// The value to record when a read finds a key that was never written. Stores return nil for
    /// such a key.
    pub initial: fn() -> Value,
    /// Creates a generator of the workload's operations.
    pub generator: fn() -> Box<dyn Generator>,
}

/// The way a workload's keys are read, in the final reads and by read-only clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reads {
    /// One key at a time, using the operation with this name.
    Each(&'static str),
    /// Many keys in one transaction.
    Transaction,
    /// All keys at once, using the operation with this name.
    Whole(&'static str),
}

/// Number of keys read in one transaction.
const KEYS_PER_TRANSACTION: usize = 16;

impl Reads {
    /// Returns operations that read `keys`.
    pub fn of(self, keys: &[Value]) -> Vec<Operation> {
        match self {
            Reads::Each(f) => keys.iter().map(|key| Operation::read(f, key.clone())).collect(),
            Reads::Transaction => {
                let read =
                    |keys: &[Value]| Operation::transaction(keys.iter().cloned().map(Step::read));
                keys.chunks(KEYS_PER_TRANSACTION).map(read).collect()
            }
            Reads::Whole(f) => vec![Operation::keyless(f, Value::Nil)],
        }
    }
}

/// A source of operations, which can adapt to their outcomes.
pub trait Generator: fmt::Debug + Send {
    /// Returns the next operation for an idle client.
    fn next(&mut self, rng: &mut ChaCha8Rng) -> Operation;

    /// Informs the generator of an operation's outcome.
    fn observe(&mut self, _operation: &Operation, _outcome: &Outcome) {}

    /// Returns an operation that the same client performs immediately after `operation`, regardless
    /// of the rate limit.
    fn follow_up(&mut self, _operation: &Operation, _outcome: &Outcome) -> Option<Operation> {
        None
    }

    /// Like [`next`](Self::next), for a generator that distinguishes clients or can fail. Returning
    /// `None` leaves the client idle until it is next offered an operation.
    ///
    /// # Errors
    /// Fails if the generator has failed, which ends the run as an infrastructure failure.
    fn next_for(
        &mut self,
        _client: usize,
        rng: &mut ChaCha8Rng,
    ) -> Result<Option<Operation>, String> {
        Ok(Some(self.next(rng)))
    }

    /// Like [`observe`](Self::observe), with the client that performed the operation.
    fn observe_for(&mut self, _client: usize, operation: &Operation, outcome: &Outcome) {
        self.observe(operation, outcome);
    }

    /// Sets the number of keys in use at a time. Call this before the first operation. Returns
    /// `false` if the workload does not support this option.
    fn set_key_count(&mut self, count: u32) -> bool {
        self.keys_mut().map(|keys| keys.resize(count)).is_some()
    }

    /// Returns the set from which the generator picks its keys, if it has one.
    fn keys_mut(&mut self) -> Option<&mut Keys> {
        None
    }

    /// Sets the maximum number of steps in a transaction. Returns `false` if the workload does not
    /// support this option.
    fn set_max_txn_length(&mut self, _length: u32) -> bool {
        false
    }
}

/// Returns nil, the initial value of most workloads.
fn nil() -> Value {
    Value::Nil
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rashomon_checker::verdict::subject::Subject;

    use super::*;
    use crate::workload::name::WorkloadName;

    #[test]
    fn every_workload_generates_declared_operations_that_round_trip_as_text() {
        for workload in ALL.iter().chain(MAELSTROM_ONLY) {
            let mut generator = (workload.generator)();
            let mut rng = ChaCha8Rng::seed_from_u64(1);
            for _ in 0..300 {
                let operation = generator.next(&mut rng);
                assert_eq!(operation.to_string().parse(), Ok(operation.clone()));
                assert!(workload.functions.contains(&&*operation.f), "{operation}");
                generator.observe(&operation, &Outcome::Ok(operation.value.clone()));
            }
            let reads = workload.reads.of(&["x0".into()]);
            assert!(matches!(&*reads, [read] if workload.functions.contains(&&*read.f)));
            workload.model.parse::<Subject>().expect("the model is known");
            let name: WorkloadName = workload.name.parse().expect("the workload is listed");
            assert_eq!(name.to_string(), workload.name);
        }
        let error = "regster".parse::<WorkloadName>().unwrap_err().to_string();
        assert!(error.contains("register, delete, append"), "{error}");
    }
}
