//! Compares the transaction checker with an exhaustive search on random small histories, at every
//! isolation level.
//!
//! `cargo run --release -p rashomon-checker --example fuzz_transactions -- --cases 1000000`

#[path = "../tests/support/txn_cases.rs"]
mod txn_cases;
#[path = "../tests/support/txn_compare.rs"]
mod txn_compare;
#[path = "../tests/support/txn_oracle.rs"]
#[expect(dead_code, reason = "only the tests generate repeated list elements")]
mod txn_oracle;

use std::panic;
use std::process::ExitCode;
use std::time::Instant;

use clap::Parser;
use rashomon_checker::verdict::Level;
use rayon::prelude::*;

/// Compare the transaction checker with an exhaustive search
#[derive(Debug, Parser)]
struct Arguments {
    /// Number of histories
    #[arg(long, default_value_t = 10_000)]
    cases: u64,
    /// First seed
    #[arg(long, default_value_t = 0)]
    seed: u64,
    /// Maximum number of transactions in a history
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(2..=8))]
    transactions: u64,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let started = Instant::now();
    let seeds = arguments.seed..arguments.seed.saturating_add(arguments.cases);
    let compare_seed = |seed| {
        let max_transactions = arguments.transactions as usize;
        let text = txn_cases::case(seed, max_transactions);
        let compared = panic::catch_unwind(|| {
            txn_compare::compare_notation(&text)?;
            txn_compare::compare(&text)
        });
        match compared.unwrap_or_else(|_| Err("panicked".to_owned())) {
            Ok(valid) => (valid, 0),
            Err(error) => {
                println!("DISAGREEMENT seed {seed}: {error}\n{text}");
                (0, 1)
            }
        }
    };
    let (valid, disagreements) = seeds
        .into_par_iter()
        .map(compare_seed)
        .reduce(|| (0, 0), |one, other| (one.0 + other.0, one.1 + other.1));
    let levels = Level::all().count();
    println!(
        "{} histories at {levels} levels in {:.1} s: {valid} valid verdicts, {} others, {disagreements} disagreements",
        arguments.cases,
        started.elapsed().as_secs_f64(),
        arguments.cases as usize * levels - valid,
    );
    if disagreements == 0 { ExitCode::SUCCESS } else { ExitCode::from(1) }
}
