//! The example programs of release d8b315d, which must keep compiling unchanged.
//!
//! Every other file in this directory is a byte-for-byte copy from that release. They form a crate
//! of their own, because the checker's examples expect their helper modules at the crate's root.

// Deprecation warnings are expected, and new lints must not force changes to the copies.
#![allow(warnings, clippy::all)]

#[rustfmt::skip]
#[path = "."]
mod programs {
    #[path = "checker/examples/fuzz.rs"]
    mod fuzz;
    #[path = "checker/examples/fuzz_consistency.rs"]
    mod fuzz_consistency;
    #[path = "checker/examples/fuzz_transactions.rs"]
    mod fuzz_transactions;
    #[path = "checker/examples/generate_transactions.rs"]
    mod generate_transactions;
    #[path = "examples/killed_harness/main.rs"]
    mod killed_harness;
    #[path = "examples/primary_backup.rs"]
    mod primary_backup;
    #[cfg(feature = "labs")]
    #[path = "simulator/examples/raft_labs.rs"]
    mod raft_labs;
    #[path = "examples/system.rs"]
    mod system;
    #[path = "examples/tokens/main.rs"]
    mod tokens;
    #[path = "checker/examples/transactions.rs"]
    mod transactions;
}

#[rustfmt::skip]
#[path = "checker/tests/consistency/scribe.rs"]
mod scribe;
#[rustfmt::skip]
#[path = "checker/tests/support/mod.rs"]
mod support;
#[rustfmt::skip]
#[path = "checker/tests/support/txn_oracle.rs"]
mod txn_oracle;
