//! Generates a large history of transactions, for benchmarking checkers.
//!
//! `cargo run --release -p rashomon-checker --example generate_transactions -- --transactions 1000000 > history.edn`

#[path = "../tests/support/txn_store.rs"]
mod txn_store;

use std::io::{self, BufWriter};

use clap::Parser;

fn main() -> io::Result<()> {
    txn_store::generate(txn_store::Arguments::parse(), BufWriter::new(io::stdout().lock()))
}
