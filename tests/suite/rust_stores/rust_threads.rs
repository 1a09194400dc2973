//! Tests Rust stores that start threads or block, which a kill or a pause does not reach.

use std::sync::{Arc, Mutex, mpsc};
use std::thread;
use std::time::Duration;

use rashomon::prelude::*;

use super::rust_tests::{assert_fails, files_named};
use crate::support::TestDir;

const KEEPS_DISK: u8 = 0;
const KEEPS_PORT: u8 = 1;
const KEEPS_FILE: u8 = 2;
/// Its thread ends with a panic when the node is dropped.
const ENDS_THREAD: u8 = 3;
/// Leaks its disk, but has no thread.
const LEAKS_DISK: u8 = 4;
const PANICS_ON_THREAD: u8 = 5;
const BLOCKS: u8 = 6;

/// A register whose only copy is at n1.
struct Primary<const HABIT: u8> {
    node: Node,
    values: Arc<Mutex<std::collections::BTreeMap<String, Value>>>,
    _is_alive: mpsc::Sender<()>,
}

fn keep_on_thread(value: impl Send + 'static) {
    thread::spawn(move || {
        thread::sleep(Duration::from_secs(60));
        drop(value);
    });
}

impl<const HABIT: u8> Embedded for Primary<HABIT> {
    const NAME: &str = "primary";
    const FUNCTIONS: &[&str] = &["read", "write"];
    const HAS_LEADER: bool = false;

    async fn start(setup: Setup) -> Result<Self, StartError> {
        let values = setup.disk("values");
        let (_is_alive, alive) = mpsc::channel();
        let copy = Arc::clone(&values);
        match HABIT {
            KEEPS_DISK => keep_on_thread(copy),
            KEEPS_PORT => keep_on_thread(std::net::TcpListener::bind(setup.address)?),
            KEEPS_FILE => keep_on_thread(std::fs::File::create(setup.data.join("log"))?),
            ENDS_THREAD => drop(thread::spawn(move || (alive.recv().unwrap(), copy))),
            LEAKS_DISK => std::mem::forget(copy),
            PANICS_ON_THREAD => thread::spawn(|| panic!("a corrupt block")).join().unwrap_or(()),
            BLOCKS if setup.node == Node(3) => drop(tokio::spawn(async {
                tokio::task::yield_now().await;
                thread::sleep(Duration::from_millis(900));
            })),
            _ => {}
        }
        Ok(Primary { node: setup.node, values, _is_alive })
    }

    async fn perform(&self, operation: &Operation) -> Attempt {
        if self.node != Node(1) {
            return Attempt::Elsewhere { leader: Some(Node(1)), why: "a backup".into() };
        }
        let mut values = self.values.lock().unwrap();
        let value = values.entry(operation.key_name()).or_default();
        if !operation.is_read() {
            *value = operation.value.clone();
        }
        Attempt::Done(value.clone())
    }
}

fn killed<const HABIT: u8>() -> Test<Primary<HABIT>> {
    Test::new().options("--seed 1 --rate 50 --time-limit 1s --schedule 'at 300ms kill n1 for 50ms'")
}

#[test]
fn a_run_is_undecided_if_a_thread_keeps_the_disk_of_a_killed_node() {
    assert_fails(killed::<KEEPS_DISK>(), "UNKNOWN", &["n1 still holds its `disk(\"values\")`"]);
    let simulated = killed::<KEEPS_DISK>().simulated().options("--without-virtual-std");
    assert_fails(simulated, "UNKNOWN", &["n1 still holds"]);
}

#[test]
fn a_run_is_undecided_if_a_thread_keeps_its_port_or_a_file() {
    assert_fails(killed::<KEEPS_PORT>(), "UNKNOWN", &["n1 still holds its port"]);
    assert_fails(killed::<KEEPS_FILE>(), "UNKNOWN", &["n1 still holds its file `log`"]);
}

#[test]
fn a_thread_that_ends_with_its_node_and_a_leak_do_no_harm() {
    killed::<ENDS_THREAD>().run();
    killed::<LEAKS_DISK>().run();
}

#[test]
fn a_panic_on_a_thread_of_a_running_node_leaves_the_run_undecided() {
    let parts = ["a thread that n1 started panicked", "a corrupt block"];
    assert_fails(killed::<PANICS_ON_THREAD>(), "UNKNOWN", &parts);
}

#[test]
fn a_simulated_test_names_the_missing_virtual_std() {
    let parts = ["`rashomon::virtual_std!();`", "--without-virtual-std"];
    assert_fails(killed::<LEAKS_DISK>().simulated(), "UNKNOWN", &parts);
}

#[test]
fn a_fault_that_begins_late_lasts_as_long_as_its_schedule_says() {
    let dir = TestDir::new();
    let schedule = "at 100ms pause n3 for 50ms; at 200ms pause n2 for 400ms";
    let options =
        format!("--seed 1 --rate 50 --time-limit 2s --keep-valid --schedule '{schedule}'");
    Test::<Primary<BLOCKS>>::new()
        .options(&format!("{options} --out '{}'", dir.path().display()))
        .run();
    let history = files_named("history.jsonl", dir.path()).concat();
    let events = history.lines().map(|it| serde_json::from_str::<serde_json::Value>(it).unwrap());
    let times: Vec<_> = events
        .filter(|event| event["process"] == "nemesis" && event["value"]["fault"] == 2)
        .map(|event| Duration::from_nanos(event["time"].as_u64().unwrap()))
        .collect();
    // A machine that stalls may end the workload first.
    let (start, end) = (times[0], times[times.len() - 1]);
    assert!(end >= (start + Duration::from_millis(390)).min(Duration::from_secs(2)), "{times:?}");
}
