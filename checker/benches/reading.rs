//! Measures the loading of histories, with serde_json on the same lines as a baseline.
//!
//! `cargo bench -p rashomon-checker --bench reading`

#[path = "workload/registers.rs"]
mod registers;
#[path = "workload/simulation.rs"]
mod simulation;

use divan::counter::{BytesCount, ItemsCount};
use divan::{Bencher, black_box};
use rashomon_checker::History;
use rashomon_checker::history::Format;
use rashomon_checker::internal::history::event::Event;
use rashomon_checker::internal::history::read::{ReadOptions, load_reader, read_bytes};

use registers::Registers;
use simulation::{Simulation, simulate};

/// History sizes. The cost per operation should be the same for both.
const OPERATIONS: [usize; 2] = [2_000, 50_000];
const CLIENTS: usize = 20;

fn main() {
    divan::main();
}

/// Generates reads and writes of one register.
fn generate_events(operations: usize) -> Simulation<Registers> {
    simulate(Registers::new(1, None, 0), operations, CLIENTS)
}

fn encoded_history(operations: usize, format: Format) -> Vec<u8> {
    simulation::write(Vec::new(), generate_events(operations), format)
        .expect("writing to a Vec cannot fail")
}

fn bench_loading_format(bencher: Bencher<'_, '_>, operations: usize, format: Format) {
    bench_loading_bytes(bencher, operations, &encoded_history(operations, format));
}

fn bench_loading_bytes(bencher: Bencher<'_, '_>, operations: usize, file: &[u8]) {
    let load = || {
        load_reader(file, "history", ReadOptions::default()).expect("the generated history loads")
    };
    assert_eq!(load().history.len(), operations);
    bencher
        .counter(ItemsCount::new(operations))
        .counter(BytesCount::of_slice(file))
        .bench(|| black_box(load()));
}

/// Loads JSON lines as Python formats them, with spaces after colons and commas, and with the
/// fields in elle-cli's order.
#[divan::bench(args = [2_000, 50_000, 1_000_000], sample_count = 10)]
fn load_jsonl_in_another_order(bencher: Bencher<'_, '_>, operations: usize) {
    let line = |event: Event| {
        let value = serde_json::to_string(&event.value).expect("values serialize to JSON");
        let time = event.time.unwrap_or(0);
        let (kind, f, process) = (event.kind.as_str(), &event.f, &event.process);
        format!(
            "{{\"type\": \"{kind}\", \"f\": \"{f}\", \"value\": {value}, \"process\": {process}, \
             \"time\": {time}, \"index\": {}}}\n",
            event.index
        )
    };
    let file: String = generate_events(operations).map(line).collect();
    bench_loading_bytes(bencher, operations, file.as_bytes());
}

#[divan::bench(args = OPERATIONS, sample_count = 20)]
fn load_rash(bencher: Bencher<'_, '_>, operations: usize) {
    bench_loading_format(bencher, operations, Format::Rash);
}

#[divan::bench(args = OPERATIONS, sample_count = 20)]
fn load_jsonl(bencher: Bencher<'_, '_>, operations: usize) {
    bench_loading_format(bencher, operations, Format::Jsonl);
}

#[divan::bench(args = OPERATIONS, sample_count = 20)]
fn load_edn(bencher: Bencher<'_, '_>, operations: usize) {
    bench_loading_format(bencher, operations, Format::Edn);
}

#[divan::bench(args = OPERATIONS, sample_count = 20)]
fn read_events_of_jsonl(bencher: Bencher<'_, '_>, operations: usize) {
    let file = encoded_history(operations, Format::Jsonl);
    bencher
        .counter(ItemsCount::new(operations))
        .counter(BytesCount::of_slice(&file))
        .bench(|| black_box(read_bytes(&file, "history", None)));
}

#[divan::bench(args = OPERATIONS, sample_count = 20)]
fn pair_events(bencher: Bencher<'_, '_>, operations: usize) {
    let events: Vec<Event> = generate_events(operations).collect();
    bencher
        .counter(ItemsCount::new(operations))
        .bench(|| black_box(History::from_events(black_box(&events))));
}

/// Baseline: parses each line into a generic JSON value without interpreting it.
#[divan::bench(args = OPERATIONS, sample_count = 20)]
fn serde_json_of_jsonl(bencher: Bencher<'_, '_>, operations: usize) {
    let file = encoded_history(operations, Format::Jsonl);
    let parse = || -> serde_json::Result<Vec<serde_json::Value>> {
        file.split(|byte| *byte == b'\n')
            .filter(|line| !line.is_empty())
            .map(serde_json::from_slice)
            .collect()
    };
    assert_eq!(parse().expect("the lines are valid JSON").len(), 2 * operations);
    bencher
        .counter(ItemsCount::new(operations))
        .counter(BytesCount::of_slice(&file))
        .bench(|| black_box(parse()));
}
