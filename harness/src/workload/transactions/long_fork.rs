//! Long-fork workload, from Jepsen: some transactions write one register, and others read several
//! at once.
//!
//! Two readers must not see two writes in different orders. Parallel snapshot isolation allows that
//! anomaly, but snapshot isolation does not (Sovran et al., "Transactional storage for
//! geo-replicated systems", SOSP 2011).

use rand::RngExt;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;

use crate::operation::Operation;
use crate::operation::transaction::Step;
use crate::workload::{Generator, Reads, Workload, nil};

/// The `long-fork` workload.
pub(crate) const WORKLOAD: Workload = Workload {
    name: "long-fork",
    summary: "transactions that either write one register or read several at once",
    model: "rw-register",
    functions: &["txn"],
    reads: Reads::Transaction,
    initial: nil,
    generator: || Box::new(LongForkGenerator::default()),
};

/// Number of registers that are read together.
const GROUP_SIZE: i64 = 3;
/// Number of transactions per group: at most one write to each register, and reads between and
/// after them.
const TRANSACTIONS_PER_GROUP: i64 = 4 * GROUP_SIZE;

/// Generates transactions on groups of registers `x0`, `x1`, …, writing each register at most once.
#[derive(Debug, Default)]
struct LongForkGenerator {
    /// Number of transactions generated so far.
    count: i64,
    /// The registers of the current group that have not been written yet.
    unwritten: Vec<i64>,
}

impl Generator for LongForkGenerator {
    fn next(&mut self, rng: &mut ChaCha8Rng) -> Operation {
        let first = self.count / TRANSACTIONS_PER_GROUP * GROUP_SIZE;
        if self.count % TRANSACTIONS_PER_GROUP == 0 {
            self.unwritten = (first..first + GROUP_SIZE).collect();
            self.unwritten.shuffle(rng);
        }
        self.count += 1;
        let name = |number: i64| Value::text(format!("x{number}"));
        if rng.random_bool(0.5)
            && let Some(number) = self.unwritten.pop()
        {
            return Operation::transaction([Step::write(name(number), number + 1)]);
        }
        let mut group: Vec<i64> = (first..first + GROUP_SIZE).collect();
        group.shuffle(rng);
        Operation::transaction(group.into_iter().map(|number| Step::read(name(number))))
    }
}
