//! Measures the checking of consistency models, each alone and the whole hierarchy together, on
//! histories of 20 processes and 50 keys.
//!
//! `cargo bench -p rashomon-checker --bench hierarchy` measures 10,000 and 100,000 operations; set
//! `RASHOMON_BENCH_MAX=1000000` for a million. The histories come from a store whose replicas serve
//! reads from the writes that they have applied so far. The store is sequentially consistent, but
//! its reads are stale, so no check is trivial.

use std::fmt;

use divan::Bencher;
use divan::counter::ItemsCount;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::History;
use rashomon_checker::consistency::Guarantee;
use rashomon_checker::history::Value;
use rashomon_checker::internal::consistency::check::check;
use rashomon_checker::internal::consistency::hierarchy::atomicity;
use rashomon_checker::internal::consistency::options::Options;
use rashomon_checker::internal::consistency::result::GuaranteeResult;
use rashomon_checker::internal::consistency::staleness::staleness;
use rashomon_checker::internal::history::event::{Event, EventType, Process};

use sizes::sizes;

#[path = "workload/sizes.rs"]
mod sizes;

const PROCESSES: usize = 20;
const KEYS: usize = 50;
/// Maximum number of writes by which a replica may lag.
const MAX_LAG: usize = 200;

/// Default size of the largest history, in operations.
const MAX_OPERATIONS: usize = 100_000;

fn main() {
    divan::main();
}

/// Generates a history in which each process has its own replica. A replica never moves backwards,
/// and always includes the writes of its process.
fn generate_history(operations: usize) -> History {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let mut log: Vec<(usize, i64)> = Vec::new();
    let mut applied = [0; PROCESSES];
    let mut replicas = vec![[0; KEYS]; PROCESSES];
    let mut events = Vec::with_capacity(2 * operations);
    for number in 0..operations {
        let process = rng.random_range(0..PROCESSES);
        let key = rng.random_range(0..KEYS);
        let is_write = rng.random_bool(0.5);
        if is_write {
            log.push((key, number as i64 + 1));
        }
        let lowest = applied[process].max(log.len().saturating_sub(MAX_LAG));
        let upto = if is_write { log.len() } else { rng.random_range(lowest..=log.len()) };
        for (key, value) in &log[applied[process]..upto] {
            replicas[process][*key] = *value;
        }
        applied[process] = upto;
        let value = match replicas[process][key] {
            0 => Value::Nil,
            value => Value::Int(value),
        };
        let (f, input) = if is_write { ("write", value.clone()) } else { ("read", Value::Nil) };
        for (kind, value) in [(EventType::Invoke, input), (EventType::Ok, value)] {
            events.push(Event {
                index: events.len() as u64,
                time: Some(events.len() as u64 * 1_000),
                process: Process::Client(process as u64),
                kind,
                f: f.into(),
                key: Some(Value::Int(key as i64)),
                value,
                node: None,
                error: None,
                line: events.len() as u32 + 1,
            });
        }
    }
    History::from_events(&events).expect("the generated history is well formed")
}

#[divan::bench(args = sizes(MAX_OPERATIONS), sample_count = 3, sample_size = 1)]
fn all_models(bencher: Bencher<'_, '_>, operations: usize) {
    let history = generate_history(operations);
    bencher
        .counter(ItemsCount::new(operations))
        .bench_local(|| check(&history, Guarantee::hierarchy(), &Options::default()));
}

/// A consistency model and a history size.
struct BenchmarkCase(Guarantee, usize);

impl fmt::Display for BenchmarkCase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.0, self.1)
    }
}

fn cases() -> impl Iterator<Item = BenchmarkCase> {
    Guarantee::hierarchy()
        .iter()
        .flat_map(|model| sizes(MAX_OPERATIONS).map(move |size| BenchmarkCase(*model, size)))
}

#[divan::bench(args = cases(), sample_count = 3, sample_size = 1)]
fn one_model(bencher: Bencher<'_, '_>, &BenchmarkCase(model, operations): &BenchmarkCase) {
    let history = generate_history(operations);
    let rows = check(&history, &[model], &Options::default());
    // This store violates only the models that depend on real time.
    let uses_real_time = matches!(model, Guarantee::Regular | Guarantee::Safe);
    assert_eq!(matches!(rows[0].result, GuaranteeResult::Held { .. }), !uses_real_time, "{rows:?}");
    bencher
        .counter(ItemsCount::new(operations))
        .bench_local(|| check(&history, &[model], &Options::default()));
}

#[divan::bench(args = sizes(MAX_OPERATIONS), sample_count = 3, sample_size = 1)]
fn read_staleness(bencher: Bencher<'_, '_>, operations: usize) {
    let history = generate_history(operations);
    bencher
        .counter(ItemsCount::new(operations))
        .bench_local(|| staleness(&history, &Options::default()));
}

#[divan::bench(args = sizes(MAX_OPERATIONS), sample_count = 3, sample_size = 1)]
fn k_atomicity(bencher: Bencher<'_, '_>, operations: usize) {
    let history = generate_history(operations);
    bencher
        .counter(ItemsCount::new(operations))
        .bench_local(|| atomicity::atomicity(&history, &Options::default()));
}
