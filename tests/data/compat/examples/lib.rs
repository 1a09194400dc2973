//! The example programs of releases 41b64f6 and 92e839f, which must keep compiling unchanged.
//!
//! Every other file in this directory is a byte-for-byte copy from a release. Do not edit them:
//! if one stops compiling, so do users' programs. They are modules of one library, which is compiled
//! but neither linked nor run. Files that are the same in both releases are symbolic links in `92e839f/`.

// Deprecation warnings are expected, and new lints must not force changes to the copies.
#![allow(warnings, clippy::all)]

#[rustfmt::skip]
#[path = "."]
mod programs {
    #[path = "checker/examples/fuzz.rs"]
    mod fuzz;
    #[path = "checker/examples/fuzz_transactions.rs"]
    mod fuzz_transactions;
    #[path = "checker/examples/generate_transactions.rs"]
    mod generate_transactions;
    #[path = "examples/killed_harness/main.rs"]
    mod killed_harness;
    #[path = "examples/primary_backup.rs"]
    mod primary_backup;
    #[path = "checker/examples/rungs.rs"]
    mod rungs;
    #[path = "examples/system.rs"]
    mod system;
    #[path = "examples/tokens/main.rs"]
    mod tokens;
    #[path = "checker/examples/transactions.rs"]
    mod transactions;
}

// `fuzz.rs`, `guided.rs` and `primary_backup.rs` of this release cannot compile; `CHANGELOG.md` says why.
#[rustfmt::skip]
#[path = "92e839f"]
mod earlier_programs {
    #[path = "examples/killed_harness/main.rs"]
    mod killed_harness;
    #[cfg(feature = "labs")]
    #[path = "examples/raft_labs.rs"]
    mod raft_labs;
    #[path = "checker/examples/rungs.rs"]
    mod rungs;
    #[path = "examples/tokens/main.rs"]
    mod tokens;
}

// The checker's examples expect these modules at the root of their crate.
#[rustfmt::skip]
#[path = "checker/tests/consistency/scribe.rs"]
mod scribe;
#[rustfmt::skip]
#[path = "checker/tests/support/mod.rs"]
mod support;
#[rustfmt::skip]
#[path = "checker/tests/support/txn_oracle.rs"]
mod txn_oracle;
