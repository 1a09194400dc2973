//! Write-skew workload: transactions read two registers and write one of them.
//!
//! If two concurrent transactions write different registers, snapshot isolation lets both commit
//! although neither saw the other's write (Berenson et al., "A Critique of ANSI SQL Isolation
//! Levels", SIGMOD 1995). A serializable store aborts one of them. Each pair of registers is used
//! only a few times, because the first writes to new registers conflict most often.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;

use crate::operation::Operation;
use crate::operation::transaction::Step;
use crate::workload::{Generator, Reads, Workload, nil};

/// The `write-skew` workload.
pub(crate) const WORKLOAD: Workload = Workload {
    name: "write-skew",
    summary: "transactions that read two registers and write one of them",
    model: "rw-register",
    functions: &["txn"],
    reads: Reads::Transaction,
    initial: nil,
    generator: || Box::new(WriteSkewGenerator::default()),
};

/// Number of transactions per pair of registers.
const TRANSACTIONS_PER_PAIR: i64 = 8;

/// Generates transactions on the pairs `x0` and `y0`, `x1` and `y1`, … with values `1`, `2`, …
#[derive(Debug, Default)]
struct WriteSkewGenerator {
    count: i64,
}

impl Generator for WriteSkewGenerator {
    fn next(&mut self, rng: &mut ChaCha8Rng) -> Operation {
        let pair = self.count / TRANSACTIONS_PER_PAIR;
        self.count += 1;
        let [read, written] = match rng.random_bool(0.5) {
            true => ["x", "y"],
            false => ["y", "x"],
        }
        .map(|name| Value::text(format!("{name}{pair}")));
        let reads = [Step::read(read), Step::read(written.clone())];
        Operation::transaction(reads.into_iter().chain([Step::write(written, self.count)]))
    }
}
