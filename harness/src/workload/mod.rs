//! Workloads: what clients do, and by which model their histories are judged.
//!
//! A workload is chosen so that its histories are cheap to judge: written values are unique, a key is
//! used for a few hundred operations and then left for a fresh one, and only a few keys are in use at a
//! time, so that clients compete for them. A new one is a file with a [`Workload`] in it, named in
//! [`ALL`].

mod append;
pub mod bank;
mod counter;
mod custom;
mod delete;
mod kafka;
mod key_pool;
mod keys;
mod lease;
mod list_append;
mod lock;
mod log;
mod long_fork;
mod maelstrom;
mod name;
mod queue;
mod register;
mod rw_register;
mod set;
mod watch;
mod write_skew;

use std::fmt;

use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;

use crate::operation::{Operation, Outcome, Step};

pub use custom::Custom;
pub use key_pool::KeyOptions;
pub use keys::Keys;
pub use maelstrom::generator as maelstrom_generator;
pub use name::{UnknownWorkload, WorkloadName};

/// Every workload.
pub static ALL: &[Workload] = &[
    register::WORKLOAD,
    delete::WORKLOAD,
    append::WORKLOAD,
    set::WORKLOAD,
    counter::WORKLOAD,
    list_append::WORKLOAD,
    rw_register::WORKLOAD,
    write_skew::WORKLOAD,
    long_fork::WORKLOAD,
    bank::WORKLOAD,
    queue::WORKLOAD,
    log::WORKLOAD,
    lock::WORKLOAD,
    lease::WORKLOAD,
    watch::WORKLOAD,
    watch::LONG,
];

/// What a system must have whose clients are to change values under a lock.
pub const LOCKS: &str = "locks";

/// What a system must have whose clients keep a watch open between operations.
pub const LONG_WATCHES: &str = "long watches";

/// What a system must have for workloads without keys.
pub const ONE_OBJECT: &str = "one object without a key";

/// Workloads that only nodes have which speak Maelstrom's protocol.
pub static OF_MAELSTROM: &[Workload] = &[
    maelstrom::ECHO,
    maelstrom::UNIQUE_IDS,
    maelstrom::BROADCAST,
    maelstrom::G_SET,
    maelstrom::G_COUNTER,
    maelstrom::PN_COUNTER,
    kafka::WORKLOAD,
];

/// What a workload is.
#[derive(Debug)]
pub struct Workload {
    /// The name on the command line.
    pub name: &'static str,
    /// What clients do, in a line.
    pub summary: &'static str,
    /// What its histories are judged as: a [`Subject`](crate::subject::Subject).
    pub model: &'static str,
    /// The functions that a system must have for it.
    pub functions: &'static [&'static str],
    /// How keys are read back.
    pub reads: Reads,
    /// What a read of a key says that nobody has written; stores answer that there is nothing.
    pub initial: fn() -> Value,
    /// A source of its operations.
    pub generator: fn() -> Box<dyn Generator>,
}

/// How the keys of a workload are read back, in the end and by clients that only read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reads {
    /// One key at a time, by this function.
    Each(&'static str),
    /// Many in one transaction.
    Transaction,
    /// All of them at once, by this function.
    Whole(&'static str),
}

/// So many keys are read in one transaction.
const KEYS_AT_ONCE: usize = 16;

impl Reads {
    /// Operations that read these keys.
    pub fn of(self, keys: &[Value]) -> Vec<Operation> {
        match self {
            Reads::Each(f) => keys.iter().map(|key| Operation::read(f, key.clone())).collect(),
            Reads::Transaction => {
                let read =
                    |keys: &[Value]| Operation::transaction(keys.iter().cloned().map(Step::read));
                keys.chunks(KEYS_AT_ONCE).map(read).collect()
            }
            Reads::Whole(f) => vec![Operation::keyless(f, Value::Nil)],
        }
    }
}

/// A source of operations that sees how they ended.
pub trait Generator: fmt::Debug + Send {
    /// The next operation for a free client.
    fn next(&mut self, rng: &mut ChaCha8Rng) -> Operation;

    /// Learns how an operation ended.
    fn observe(&mut self, _operation: &Operation, _outcome: &Outcome) {}

    /// Returns an operation that the same client performs at once after `operation`, whatever the rate.
    fn follow_up(&mut self, _operation: &Operation, _outcome: &Outcome) -> Option<Operation> {
        None
    }

    /// Like [`next`](Self::next), for a generator that tells clients apart or can fail. `None` leaves the client
    /// idle until its next turn.
    ///
    /// # Errors
    /// When the generator has failed, which ends the run as a failure of the test.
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

    /// Sets the number of keys in use at a time, before the first operation. Returns `false` if that is fixed.
    fn set_key_count(&mut self, _count: u32) -> bool {
        false
    }

    /// Sets the most steps of a transaction. Returns `false` if that is fixed.
    fn set_max_txn_length(&mut self, _length: u32) -> bool {
        false
    }
}

/// Nothing is there before the first write.
fn nothing() -> Value {
    Value::Nil
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;
    use crate::subject::Subject;

    #[test]
    fn operations_of_every_workload_have_a_text_form_and_known_functions() {
        for workload in ALL.iter().chain(OF_MAELSTROM) {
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
            workload.model.parse::<Subject>().expect("histories can be judged");
            let name: WorkloadName = workload.name.parse().expect("it is in the list");
            assert_eq!(name.to_string(), workload.name);
        }
        let error = "regster".parse::<WorkloadName>().unwrap_err().to_string();
        assert!(error.contains("register, delete, append"), "{error}");
    }
}
