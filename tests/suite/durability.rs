//! Planted durability bugs are caught, and the same program without them passes.
//!
//! The runs are in a user namespace, so power losses use the disk model even if the tests run as root.

use std::process::Command;

use crate::described::python;
use crate::support::{Bench, Finished};

const STORE: &str = r#"
start = "PYTHON -I -S durable.py {address} {data} STORAGE BUG"
guarantees = "no-lost-writes"

[read]
request = "GET /{key}"

[add]
request = "POST /{key}"
body = "{value}"
"#;

/// A power loss may keep all unsynced data, and a busy machine may leave a run with few writes.
const ATTEMPTS: u32 = 8;

/// Runs the store once. Returns `None` if this machine cannot.
fn run(storage: &str, bug: &str, schedule: &str, seed: u32) -> Option<Finished> {
    let (bench, python) = (Bench::new(), python()?);
    let unshare = ["--user", "--map-root-user"];
    let probe = Command::new("unshare").args(unshare).arg("true").output();
    if !probe.is_ok_and(|output| output.status.success()) {
        rashomon_prerequisite::missing("user namespaces are not available");
        return None;
    }
    bench.write("durable.py", include_str!("nodes/durable.py"));
    let store = STORE.replace("STORAGE", storage).replace("BUG", bug).replace("PYTHON", &python);
    bench.write("store.toml", store);
    let mut command = Command::new("unshare");
    command.args(unshare).arg(env!("CARGO_BIN_EXE_rashomon"));
    command.args(["test", "--store", "store.toml", "--nodes", "1", "--workload", "set"]);
    command.args(["--concurrency", "3", "--rate", "100", "--time-limit", "4s"]);
    command.args(["--schedule", schedule, "--seed", &seed.to_string()]);
    let run = bench.spawn(&mut command).finish();
    let missing = ["not installed", "no sandbox"];
    if run.code() == Some(4) && missing.iter().any(|word| run.stderr.contains(word)) {
        rashomon_prerequisite::missing(run.stderr.trim());
        return None;
    }
    Some(run)
}

/// Finds a seed with which `bug` loses a write, and then requires the correct store to pass with it.
fn only_the_bug_loses_writes(storage: &str, bug: &str, schedule: &str) {
    let mut last = String::new();
    for seed in 1..=ATTEMPTS {
        let Some(buggy) = run(storage, bug, schedule, seed) else { return };
        last = buggy.everything();
        if buggy.code() != Some(1) {
            assert_ne!(buggy.code(), Some(4), "{last}");
            continue;
        }
        assert!(buggy.stdout.contains("no-lost-writes is broken"), "{last}");
        return passes(storage, schedule, seed);
    }
    panic!("{bug} was not caught in {ATTEMPTS} runs: {last}");
}

/// Requires a valid run of the correct store. Only an inconclusive run is repeated.
fn passes(storage: &str, schedule: &str, seed: u32) {
    let mut last = String::new();
    for _ in 0..ATTEMPTS {
        let Some(correct) = run(storage, "none", schedule, seed) else { return };
        last = correct.everything();
        assert!(!matches!(correct.code(), Some(1 | 4)), "{last}");
        if correct.code() == Some(0) {
            return;
        }
    }
    panic!("no verdict in {ATTEMPTS} runs: {last}");
}

#[test]
fn a_power_loss_exposes_a_missing_fsync() {
    let schedule = "every 500ms until 3s power-loss n1 for 100ms";
    only_the_bug_loses_writes("log", "missing-fsync", schedule);
}

/// Only the latest rename is at risk, because the next `fsync` commits it.
#[test]
fn a_power_loss_exposes_an_unsynced_rename() {
    let schedule = "every 500ms until 3s power-loss n1 for 100ms";
    only_the_bug_loses_writes("snapshot", "unsynced-rename", schedule);
}

#[test]
fn a_kill_before_the_write_exposes_an_early_acknowledgement() {
    let schedule = "space crash-points by 0s; at 500ms when n1 calls write on log hold 100ms then kill n1 for 100ms";
    only_the_bug_loses_writes("log", "early-ack", schedule);
}

#[test]
fn a_kill_in_the_first_start_exposes_half_created_data() {
    let schedule = "at start when n1 calls create on log then kill n1";
    let Some(buggy) = run("log", "half-created", schedule, 1) else { return };
    assert_eq!(buggy.code(), Some(1), "{}", buggy.everything());
    assert!(buggy.everything().contains("the data is incomplete"), "{}", buggy.everything());
    passes("log", schedule, 1);
}

#[test]
fn a_kill_at_a_first_write_exposes_an_empty_file() {
    let step = "at 600ms when n1 calls first-write on pid";
    let schedule = format!("at 500ms kill n1 for 200ms; {step} then kill n1 for 100ms");
    let Some(buggy) = run("log", "empty-file", &schedule, 1) else { return };
    assert_eq!(buggy.code(), Some(1), "{}", buggy.everything());
    assert!(buggy.everything().contains("the file pid is empty"), "{}", buggy.everything());
    passes("log", &schedule, 1);
}

#[test]
fn a_node_that_stops_serving_after_a_failed_call_is_restarted() {
    passes("log", "at 1s when n1 calls fsync on log then fail EIO", 1);
}
