//! Bank workload, from Jepsen: clients transfer money between accounts and read all balances at
//! once.
//!
//! Accounts start at zero and may be overdrawn, so the total is always zero. Snapshot isolation and
//! stronger levels preserve the total, while a lost update changes it permanently.

use rand::RngExt;
use rand::seq::index;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;

use crate::operation::Operation;
use crate::operation::functions::transfer;
use crate::workload::{Generator, Reads, Workload, nil};

/// The `bank` workload.
pub const WORKLOAD: Workload = Workload {
    name: "bank",
    summary: "transfers between accounts, and reads of all balances",
    model: "bank(total=0, negative)",
    functions: &["transfer", "read"],
    reads: Reads::Whole("read"),
    initial: nil,
    generator: || Box::new(BankGenerator),
};

/// The account names. An unused account has a balance of zero.
pub const ACCOUNTS: [&str; 5] = ["a0", "a1", "a2", "a3", "a4"];

/// Generates reads, and transfers of 1 to 5 units.
#[derive(Debug)]
struct BankGenerator;

impl Generator for BankGenerator {
    fn next(&mut self, rng: &mut ChaCha8Rng) -> Operation {
        if rng.random_bool(0.5) {
            return Operation::keyless("read", Value::Nil);
        }
        let pair = index::sample(rng, ACCOUNTS.len(), 2);
        let [from, to] = [pair.index(0), pair.index(1)].map(|account| ACCOUNTS[account]);
        transfer(from, to, rng.random_range(1..=5))
    }
}
