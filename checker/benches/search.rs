//! Measures the search engines, on registers with repeated values and on key-value stores.
//!
//! `cargo bench -p rashomon-checker --bench search`. The time covers decoding, checking and
//! building the witness, but not loading or explaining a violation. If `RASHOMON_HISTORIES` names a
//! directory with a checkout of Porcupine, as for the tests, its logs are measured too.

#[path = "workload/registers.rs"]
mod registers;
#[path = "workload/simulation.rs"]
mod simulation;

use std::fmt;
use std::path::PathBuf;

use divan::Bencher;
use divan::counter::ItemsCount;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::{Format, Value};
use rashomon_checker::internal::history::event::{Event, EventType, Process};
use rashomon_checker::internal::history::read::{ReadOptions, load_file, load_reader};
use rashomon_checker::internal::linearizability::check;
use rashomon_checker::internal::linearizability::verdict::Verdict;
use rashomon_checker::internal::model::built_in::Model;
use rashomon_checker::verdict::Limit;
use rashomon_checker::{History, Options};

use registers::Registers;
use simulation::{Object, Request, simulate, write};

fn main() {
    divan::main();
}

/// Parameters of a generated history.
#[derive(Clone, Copy)]
struct HistoryParameters {
    operations: usize,
    clients: usize,
    /// Number of distinct register values; `None` selects a key-value store with ten keys.
    values: Option<i64>,
    /// Percentage of non-read operations that never complete.
    crashed: u32,
    /// Whether one read in the middle of the history returns the initial value.
    is_stale: bool,
}

impl fmt::Display for HistoryParameters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let HistoryParameters { operations, clients, values, crashed, is_stale } = self;
        write!(f, "{operations} operations, {clients} clients, ")?;
        match values {
            Some(values) => write!(f, "{values} values, {crashed} % crashed")?,
            None => f.write_str("10 keys")?,
        }
        f.write_str(if *is_stale { ", stale read" } else { "" })
    }
}

impl HistoryParameters {
    fn history(self) -> History {
        let HistoryParameters { operations, clients, .. } = self;
        let events: Vec<Event> = match self.values {
            None => simulate(KvStore::default(), operations, clients).collect(),
            Some(values) => {
                // 30 % of the operations are compare-and-set; half of the rest are reads.
                simulate(Registers::new(1, Some(values), 30), operations, clients).collect()
            }
        };
        let file = write(Vec::new(), self.add_faults(events).into_iter(), Format::Rash);
        let file = file.expect("writing to a Vec cannot fail");
        load_reader(&*file, "history", ReadOptions::default())
            .expect("the generated history is well formed")
            .history
    }

    /// Adds the crashed operations and the stale read to `events`.
    fn add_faults(self, mut events: Vec<Event>) -> Vec<Event> {
        let (mut rng, middle) = (ChaCha8Rng::seed_from_u64(2), events.len() / 2);
        let is_read = |event: &Event| ["read", "get"].contains(&&*event.f);
        let is_ok_read = |event: &Event| event.kind == EventType::Ok && is_read(event);
        if self.is_stale
            && let Some(read) = events[middle..].iter_mut().find(|event| is_ok_read(event))
        {
            read.value = if self.values.is_some() { Value::Int(-1) } else { Value::from("") };
        }
        let mut processes: Vec<u64> = (0..self.clients as u64).collect();
        let mut next = self.clients as u64;
        let mut kept = self.initial_writes();
        for mut event in events {
            let Process::Client(client) = event.process else { continue };
            let process = &mut processes[client as usize];
            if event.kind == EventType::Ok
                && !is_read(&event)
                && rng.random_ratio(self.crashed, 100)
            {
                // Drop the completion. The client continues as a new process.
                (*process, next) = (next, next + 1);
            } else {
                event.process = Process::Client(*process);
                kept.push(event);
            }
        }
        kept
    }

    /// Returns the events that start a register history: writes of -1 and then 0.
    fn initial_writes(self) -> Vec<Event> {
        let event = |number: u64| Event {
            index: number,
            time: Some(10 * number),
            process: Process::Client(u64::MAX / 2),
            kind: if number.is_multiple_of(2) { EventType::Invoke } else { EventType::Ok },
            f: "write".into(),
            key: Some(Value::text("x")),
            value: Value::Int(number as i64 / 2 - 1),
            node: None,
            error: None,
            line: 0,
        };
        if self.values.is_some() { (0..4).map(event).collect() } else { Vec::new() }
    }
}

/// A key-value store with ten string values, as in Porcupine's logs. Half of the operations are
/// appends.
#[derive(Debug, Default)]
struct KvStore {
    values: [String; 10],
}

impl Object for KvStore {
    fn request(&mut self, client: usize, fresh: i64, rng: &mut ChaCha8Rng) -> Request {
        let key = Some(Value::Int(rng.random_range(0..10)));
        let text = Value::text(format!("x {client} {fresh} y"));
        match rng.random_range(0..20) {
            0 => Request { f: "put", key, value: text },
            1..11 => Request { f: "append", key, value: text },
            _ => Request { f: "get", key, value: Value::Nil },
        }
    }

    fn apply(&mut self, _: usize, request: &Request) -> Option<Value> {
        let key = request.key.as_ref().and_then(Value::as_int).unwrap_or_default();
        let values = &mut self.values[key as usize];
        let Some(text) = request.value.as_text() else { return Some(Value::text(values.as_str())) };
        if request.f == "put" {
            values.clear();
        }
        values.push_str(text);
        Some(request.value.clone())
    }
}

/// Register histories with repeated values, in which a write can be linearized at many positions.
const REGISTER_CASES: [HistoryParameters; 8] = {
    let small = HistoryParameters {
        operations: 10_000,
        clients: 60,
        values: Some(5),
        crashed: 0,
        is_stale: false,
    };
    let large = HistoryParameters { operations: 100_000, clients: 30, ..small };
    let crashed = HistoryParameters { clients: 20, crashed: 5, ..small };
    let many = HistoryParameters { values: Some(100), ..crashed };
    [
        small,
        HistoryParameters { is_stale: true, ..small },
        large,
        HistoryParameters { is_stale: true, ..large },
        crashed,
        HistoryParameters { is_stale: true, ..crashed },
        many,
        HistoryParameters { is_stale: true, ..many },
    ]
};

#[divan::bench(args = REGISTER_CASES, sample_count = 5, sample_size = 1)]
fn register(bencher: Bencher<'_, '_>, case: HistoryParameters) {
    bench_check(bencher, &case.history(), "cas-register(0)", !case.is_stale, true);
}

const KV_CASES: [HistoryParameters; 4] = {
    let small =
        HistoryParameters { operations: 340, clients: 10, values: None, ..REGISTER_CASES[0] };
    let large = HistoryParameters { operations: 2_000, clients: 50, ..small };
    [
        small,
        HistoryParameters { is_stale: true, ..small },
        large,
        HistoryParameters { is_stale: true, ..large },
    ]
};

/// Checks a ten-key store as one object, without partitioning by key. This needs the
/// general-purpose search.
#[divan::bench(args = KV_CASES, sample_count = 5, sample_size = 1)]
fn keys_as_one_object(bencher: Bencher<'_, '_>, case: HistoryParameters) {
    bench_check(bencher, &case.history(), "kv", !case.is_stale, false);
}

/// Checks each key of a ten-key store separately.
#[divan::bench(args = KV_CASES, sample_count = 5, sample_size = 1)]
fn keys_separately(bencher: Bencher<'_, '_>, case: HistoryParameters) {
    bench_check(bencher, &case.history(), "kv", !case.is_stale, true);
}

/// Returns the paths of Porcupine's test histories with ten clients, if `RASHOMON_HISTORIES` is
/// set.
fn porcupine_logs() -> Vec<PorcupineLog> {
    let directory = std::env::var_os("RASHOMON_HISTORIES").map(PathBuf::from);
    let log = |directory: &PathBuf| {
        ["c10-ok.txt", "c10-bad.txt"]
            .map(|name| PorcupineLog(directory.join("porcupine/test_data/kv").join(name)))
    };
    directory.iter().flat_map(log).collect()
}

/// Path of one of Porcupine's test histories, displayed as its file name.
#[derive(Clone)]
struct PorcupineLog(PathBuf);

impl fmt::Display for PorcupineLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0.file_name().unwrap_or_default().display())
    }
}

/// Checks all keys of one of Porcupine's test histories as one object.
#[divan::bench(args = porcupine_logs(), sample_count = 5, sample_size = 1)]
fn porcupine_log_as_one_object(bencher: Bencher<'_, '_>, log: &PorcupineLog) {
    let history = load_file(&log.0, ReadOptions::default()).expect("the log loads").history;
    bench_check(bencher, &history, "kv", log.to_string().contains("ok"), false);
}

fn bench_check(
    bencher: Bencher<'_, '_>,
    history: &History,
    model: &str,
    is_valid: bool,
    partition: bool,
) {
    let model: Model = model.parse().expect("the model name is valid");
    let options = Options { partition, explanation_limit: Limit::Steps(0), ..Options::default() };
    let decide = || check(history, &model, &options).expect("the history matches the model");
    match decide() {
        Verdict::Valid(_) => assert!(is_valid),
        Verdict::Invalid(_) => assert!(!is_valid),
        Verdict::Unknown(bound) => panic!("{bound}"),
    }
    bencher.counter(ItemsCount::new(history.len())).bench_local(decide);
}
