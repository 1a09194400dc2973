//! Tests of the checker through its public API, most of them against brute-force oracles.

mod attacks;
mod collections;
mod consistency;
mod formats;
mod growth;
mod implications;
mod limits;
mod linearizability;
mod logs;
mod mutation;
mod transactions;
#[cfg(feature = "stream")]
mod verdicts;
mod verification;

// The unit tests, examples, benchmarks and fuzz targets also compile these generators and oracles,
// which therefore find each other at the root of the crate.
#[path = "support/attack.rs"]
mod attack;
#[path = "support/judge.rs"]
mod judge;
#[path = "support/recorded.rs"]
mod recorded;
#[path = "support/structures.rs"]
mod structures;
mod support;
#[path = "support/thorough.rs"]
mod thorough;
#[path = "support/txn_cases.rs"]
mod txn_cases;
#[path = "support/txn_compare.rs"]
mod txn_compare;
#[path = "support/txn_oracle.rs"]
mod txn_oracle;
#[path = "support/txn_predicates.rs"]
mod txn_predicates;
#[path = "support/txn_store.rs"]
mod txn_store;
#[path = "support/unique.rs"]
mod unique;

use consistency::scribe;
use growth::script;
use support::recording;
