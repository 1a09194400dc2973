//! Measures the checking of data structure histories with 16 clients and unique elements.
//!
//! `cargo bench -p rashomon-checker --bench elements` measures up to 100,000 operations; set
//! `RASHOMON_BENCH_MAX=1000000` for a million. The time covers decoding, checking and building the
//! witness, but not loading.

#[path = "workload/simulation.rs"]
mod simulation;
#[path = "workload/structures.rs"]
mod structures;

use std::fmt;

use divan::Bencher;
use divan::counter::ItemsCount;
use rashomon_checker::Options;
use rashomon_checker::history::Format;
use rashomon_checker::internal::history::read::{ReadOptions, load_reader};
use rashomon_checker::internal::linearizability::verdict::Verdict;
use rashomon_checker::internal::linearizability::{check, examine};
use rashomon_checker::internal::model::built_in::Model;
use rashomon_checker::internal::model::problem::Engine;

use simulation::{simulate, write};
use sizes::sizes;
use structures::Structure;
#[path = "workload/sizes.rs"]
mod sizes;

const CLIENTS: usize = 16;

const MODELS: [&str; 9] = [
    "queue",
    "stack",
    "priority-queue",
    "set",
    "grow-only-set",
    "counter",
    "mutex",
    "owner-lock",
    "fencing-token",
];

/// Default size of the largest history, in operations.
const MAX_OPERATIONS: usize = 100_000;

fn main() {
    divan::main();
}

/// Returns every combination of model and history size.
fn cases() -> impl Iterator<Item = BenchmarkCase> {
    MODELS.into_iter().flat_map(|model| {
        sizes(MAX_OPERATIONS).map(move |operations| BenchmarkCase { model, operations })
    })
}

struct BenchmarkCase {
    model: &'static str,
    operations: usize,
}

impl fmt::Display for BenchmarkCase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.model, self.operations)
    }
}

#[divan::bench(args = cases(), sample_count = 3, sample_size = 1)]
fn structures(bencher: Bencher<'_, '_>, case: &BenchmarkCase) {
    let events = simulate(Structure::new(case.model), case.operations, CLIENTS);
    let file = write(Vec::new(), events, Format::Rash).expect("writing to a Vec cannot fail");
    let history = load_reader(&*file, "history", ReadOptions::default())
        .expect("the generated history is well formed")
        .history;
    let model: Model = case.model.parse().expect("the model name is valid");
    let examined =
        examine(&history, &model, &Options::default()).expect("the history matches the model");
    assert!(matches!(examined.verdict, Verdict::Valid(_)), "{case}");
    assert!(examined.engines.keys().all(|&engine| engine == Engine::Elements), "{case}");
    bencher
        .counter(ItemsCount::new(history.len()))
        .bench_local(|| check(&history, &model, &Options::default()));
}
