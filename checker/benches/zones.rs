//! Measures the checking of registers with unique values.
//!
//! `cargo bench -p rashomon-checker --bench zones` measures 10,000 to a million operations; set
//! `RASHOMON_BENCH_MAX=10000000` for ten million. The time covers decoding, checking and building
//! the witness, but not loading.

#[path = "workload/registers.rs"]
mod registers;
#[path = "workload/simulation.rs"]
mod simulation;
#[path = "workload/sizes.rs"]
mod sizes;

use divan::Bencher;
use divan::counter::ItemsCount;
use rashomon_checker::Options;
use rashomon_checker::history::Format;
use rashomon_checker::internal::history::read::{ReadOptions, load_reader};
use rashomon_checker::internal::linearizability::verdict::Verdict;
use rashomon_checker::internal::linearizability::{check, examine};
use rashomon_checker::internal::model::built_in::Model;
use rashomon_checker::internal::model::problem::Engine;

use registers::Registers;
use simulation::{simulate, write};
use sizes::sizes;

const CLIENTS: usize = 20;

/// Default size of the largest history, in operations.
const MAX_OPERATIONS: usize = 1_000_000;

fn main() {
    divan::main();
}

#[divan::bench(args = sizes(MAX_OPERATIONS), sample_count = 3, sample_size = 1)]
fn one_register(bencher: Bencher<'_, '_>, operations: usize) {
    bench_register_check(bencher, operations, 1);
}

#[divan::bench(args = sizes(MAX_OPERATIONS), sample_count = 3, sample_size = 1)]
fn thousand_registers(bencher: Bencher<'_, '_>, operations: usize) {
    bench_register_check(bencher, operations, 1000);
}

fn bench_register_check(bencher: Bencher<'_, '_>, operations: usize, keys: usize) {
    let events = simulate(Registers::new(keys, None, 0), operations, CLIENTS);
    let file = write(Vec::new(), events, Format::Rash).expect("writing to a Vec cannot fail");
    let history = load_reader(&*file, "history", ReadOptions::default())
        .expect("the generated history is well formed")
        .history;
    let model: Model = "register(0)".parse().expect("the model name is valid");
    let examined =
        examine(&history, &model, &Options::default()).expect("the history matches the model");
    assert!(matches!(examined.verdict, Verdict::Valid(_)));
    assert!(examined.engines.keys().all(|&engine| engine == Engine::Zones));
    bencher
        .counter(ItemsCount::new(history.len()))
        .bench_local(|| check(&history, &model, &Options::default()));
}
