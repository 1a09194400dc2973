//! Compares the check of every consistency model with its definition, on random small histories:
//! `cargo run --release -p rashomon-checker --example fuzz_consistency -- 1000000`.
//!
//! The generator is shared with the tests. Each verdict is compared with an exhaustive search over
//! all orders. Each counterexample must be a violation on its own, and a model may hold only if all
//! models that it implies hold. The k-atomicity and Δ-atomicity measures are compared too.
//!
//! A disagreement causes a panic that names the seed, with exit code 101. The optional second
//! argument is the first seed.

#[path = "../tests/consistency/hierarchy/mod.rs"]
mod hierarchy;
#[path = "../tests/consistency/scribe.rs"]
mod scribe;

use std::time::Instant;

use clap::Parser;
use hierarchy::{Tally, compare_all};

/// Compare the check of every consistency model with its definition
#[derive(Debug, Parser)]
struct Arguments {
    /// Number of histories
    #[arg(default_value_t = 100_000)]
    histories: u64,
    /// First seed
    #[arg(default_value_t = 0)]
    first_seed: u64,
}

fn main() {
    let Arguments { histories: count, first_seed: first } = Arguments::parse();
    let started = Instant::now();
    let tally: Tally = compare_all(first..first + count, 8);
    println!("{:20} {:>10} {:>10} {:>10}", "model", "held", "violated", "undecided");
    for (model, [held, violated, unknown]) in &tally {
        println!("{model:20} {held:>10} {violated:>10} {unknown:>10}");
    }
    let [exact, stale, none, bounded] = hierarchy::atomicity::compare_all(first..first + count);
    println!(
        "k-atomic: {exact} exact, {bounded} only bounded, {stale} with k > 1, {none} not k-atomic for any k"
    );
    println!("{count} histories, no disagreement, {:.1} s", started.elapsed().as_secs_f64());
}
