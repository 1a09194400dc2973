//! Planted durability bugs are caught, and the same program without them passes.
//!
//! The runs are in a user namespace, so power losses use the disk model even if the tests run as
//! root.

use std::process::Command;

use crate::support::{CommandOutput, Need, TestDir};

const STORE: &str = r#"
start = "PYTHON -I -S durable.py {address} {data} STORAGE BUG"
guarantees = "no-lost-writes"

[read]
request = "GET /{key}"

[add]
request = "POST /{key}"
body = "{value}"
"#;

/// The seed decides which unsynced data survives a power loss. With this seed, none survives the
/// first one.
const SEED: &str = "3";

/// Runs the store once. Returns `None` if a prerequisite is missing.
fn run(storage: &str, bug: &str, schedule: &str) -> Option<CommandOutput> {
    let dir = TestDir::with(&[Need::Sandbox, Need::Python])?;
    let python = dir.python();
    let unshare = ["--user", "--map-root-user"];
    dir.write("durable.py", include_str!("../nodes/durable.py"));
    let store = STORE.replace("STORAGE", storage).replace("BUG", bug).replace("PYTHON", &python);
    // Without a status request, a node that accepts connections counts as serving.
    let leader = if bug == "hangs" { "[leader]\nrequest = 'GET /status'\nis = '200'" } else { "" };
    dir.write("store.toml", store + leader);
    let mut command = Command::new("unshare");
    command.args(unshare).arg(env!("CARGO_BIN_EXE_rashomon"));
    command.args(["test", "--store", "store.toml", "--nodes", "1", "--workload", "set"]);
    command.args(["--concurrency", "3", "--rate", "100", "--time-limit", "3s"]);
    command.args(["--schedule", schedule, "--seed", SEED]);
    let run = dir.spawn(&mut command).finish();
    Some(run)
}

/// Asserts that `bug` loses a write, and that the correct store passes the same schedule.
fn assert_only_the_bug_loses_writes(storage: &str, bug: &str, schedule: &str) {
    let Some(buggy) = run(storage, bug, schedule) else { return };
    assert_eq!(buggy.code(), Some(1), "{}", buggy.full_output());
    assert!(buggy.stdout.contains("no-lost-writes is violated"), "{}", buggy.full_output());
    assert_correct_store_passes(storage, schedule);
}

fn assert_correct_store_passes(storage: &str, schedule: &str) {
    let Some(correct) = run(storage, "none", schedule) else { return };
    assert_eq!(correct.code(), Some(0), "{}", correct.full_output());
}

#[test]
#[ignore = "slow tier"]
fn a_power_loss_exposes_a_missing_fsync() {
    let schedule = "at 1s when n1 calls write on log then power-loss n1 for 100ms";
    assert_only_the_bug_loses_writes("log", "missing-fsync", schedule);
}

/// An unsynced rename can be lost only until the next `fsync` makes it durable. The schedule
/// therefore cuts the power while the node writes its next snapshot, before it syncs that file.
#[test]
#[ignore = "slow tier"]
fn a_power_loss_exposes_an_unsynced_rename() {
    let schedule = "at 1s when n1 calls write on snapshot.new then power-loss n1 for 100ms";
    assert_only_the_bug_loses_writes("snapshot", "unsynced-rename", schedule);
}

#[test]
#[ignore = "slow tier"]
fn a_kill_before_the_write_exposes_an_early_acknowledgement() {
    let schedule = "space crash-points by 0s; at 500ms when n1 calls write on log hold 100ms then kill n1 for 100ms";
    assert_only_the_bug_loses_writes("log", "early-ack", schedule);
}

#[test]
#[ignore = "slow tier"]
fn a_sequence_crashes_a_node_at_the_first_of_two_points_and_goes_on() {
    let schedule = "then wait for 10 writes within 2s
        then when n1 calls rename on no-such-file then stop victim
        then when n1 calls write on log hold 100ms then kill victim
        then wait for crash-point within 2s
        then restart victim
        then wait 1h
        then pause n1";
    let Some(correct) = run("log", "none", schedule) else { return };
    let output = correct.full_output();
    assert_eq!(correct.code(), Some(0), "{output}");
    for words in ["another crash point was reached first", "n1 killed", "n1 restarted"] {
        assert!(output.contains(words), "{words}: {output}");
    }
    let Some(buggy) = run("log", "early-ack", schedule) else { return };
    assert!(buggy.stdout.contains("no-lost-writes is violated"), "{}", buggy.full_output());
}

#[test]
#[ignore = "slow tier"]
fn a_kill_in_the_first_start_exposes_half_created_data() {
    let schedule = "at start when n1 calls create on log then kill n1";
    let Some(buggy) = run("log", "half-created", schedule) else { return };
    assert_eq!(buggy.code(), Some(1), "{}", buggy.full_output());
    assert!(buggy.full_output().contains("the data is incomplete"), "{}", buggy.full_output());
    let Some(hung) = run("log", "hangs", schedule) else { return };
    assert_eq!(hung.code(), Some(1), "{}", hung.full_output());
    assert!(hung.full_output().contains("during its first start"), "{}", hung.full_output());
    assert_correct_store_passes("log", schedule);
}

#[test]
#[ignore = "slow tier"]
fn a_kill_at_a_first_write_exposes_an_empty_file() {
    let step = "at 600ms when n1 calls first-write on pid";
    let schedule = format!("at 500ms kill n1 for 200ms; {step} then kill n1 for 100ms");
    let Some(buggy) = run("log", "empty-file", &schedule) else { return };
    assert_eq!(buggy.code(), Some(1), "{}", buggy.full_output());
    assert!(buggy.full_output().contains("the file pid is empty"), "{}", buggy.full_output());
    assert_correct_store_passes("log", &schedule);
}

#[test]
fn a_node_that_stops_serving_after_a_failed_call_is_restarted() {
    assert_correct_store_passes("log", "at 1s when n1 calls fsync on log then fail EIO");
}

#[test]
fn a_crash_point_at_any_sync_is_reached() {
    let Some(run) = run("log", "none", "at 500ms when n1 calls sync on * then kill n1 for 100ms")
    else {
        return;
    };
    let output = run.full_output();
    assert!(run.code() == Some(0) && output.contains("n1 killed"), "{output}");
}
