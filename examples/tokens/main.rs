//! Checks that distributed snapshots are consistent:
//! `cargo run --release --example tokens -- --seeds 1..10000`.
//!
//! Nodes exchange tokens while they crash and while the network loses, duplicates and reorders
//! messages. Every snapshot must contain the initial number of tokens.
//!
//! Every fourth seed has no faults. There, the balances and the messages in flight must add up to
//! the total. With faults, a lost transfer exists only in its sender's records until it is resent.
//! So those runs count the balances and the transfers that are recorded as sent but not credited.
//!
//! `--bug NAME` plants a bug in the snapshot algorithm: marker-late, state-late, channel-forgotten
//! or crash-ignored.

mod audit;
mod core;

use std::ops::RangeInclusive;
use std::process::ExitCode;
use std::time::Instant;

use clap::Parser;
use rashomon::internal::cli::sim::seeds;
use rashomon_stores::internal::observe::mutants::Bug;

use self::audit::{AnyError, NODES, audit_all};
use self::core::INITIAL_BALANCE;

/// Check that every snapshot conserves the tokens
#[derive(Debug, Parser)]
struct Arguments {
    /// Inclusive range of seeds
    #[arg(long, value_parser = seeds, default_value = "1..1000")]
    seeds: RangeInclusive<u64>,
    /// Plant a snapshot bug: marker-late, state-late, channel-forgotten or crash-ignored
    #[arg(long)]
    bug: Option<Bug>,
}

/// Exits with 0 if every snapshot conserves the tokens, and with 1 otherwise.
fn main() -> Result<ExitCode, AnyError> {
    let Arguments { seeds, bug } = Arguments::parse();
    let (started, count) = (Instant::now(), seeds.clone().count());
    let (violations, sum) = audit_all(seeds, bug, bug.is_some())?;
    println!(
        "{count} seeds of {NODES} nodes with {INITIAL_BALANCE} tokens each, every fourth without faults"
    );
    for (description, times) in sum.seen {
        println!("{times:>10}  {description}");
    }
    for (seed, description) in &violations {
        println!("seed {seed}: {description}");
    }
    eprintln!("{:.1} s", started.elapsed().as_secs_f64());
    if violations.is_empty() {
        println!("every snapshot conserved the tokens");
        return Ok(ExitCode::SUCCESS);
    }
    Ok(ExitCode::FAILURE)
}
