//! A live Raft cluster is valid under faults, and a planted bug is caught.

use std::fs;
use std::path::Path;
use std::time::Duration;

use serde_json::Value as Json;

use crate::support::TestDir;

/// Time within which all processes of a finished run must exit.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(5);

fn json(path: &Path) -> Json {
    serde_json::from_slice(&fs::read(path).expect("the file exists")).expect("valid JSON")
}

#[test]
fn a_correct_cluster_under_partitions_and_kills_is_valid() {
    let dir = TestDir::new();
    // The cut lasts until the election, for which the cluster has nearly the whole run.
    let schedule = "then wait for 10 writes within 5s; then kill follower for 500ms; \
                    then cut leader | rest; then wait for election within 15s; then heal";
    let options = ["--time-limit", "15s", "--rate", "50", "--seed", "1", "--schedule", schedule];
    let run = dir.rashomon(&[&["test"], &options[..]].concat());
    if run.was_starved() {
        return;
    }
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    assert!(run.stdout.contains("VALID"), "{}", run.full_output());
    assert_eq!(dir.processes_after(CLEANUP_TIMEOUT), [""; 0]);

    let latest = dir.latest_run();
    let results = json(&latest.join("results.json"));
    assert_eq!(results["verdict"], "valid");
    let faults = results["coverage"]["faults"].as_array().unwrap();
    assert!(
        faults.iter().any(|fault| fault["kind"] == "cut" && fault["took_effect"] == true),
        "{results:#}"
    );
    assert!(
        faults.iter().any(|fault| fault["kind"] == "kill" && fault["took_effect"] == true),
        "{results:#}"
    );
    assert!(results["coverage"]["leaders"].as_array().unwrap().len() >= 2, "{results:#}");
    assert!(results["recovery"]["took_ms"].is_u64(), "{results:#}");
    for file in ["plan.toml", "history.jsonl", "report.html", "nodes/n1/log", "nodes/n5/log"] {
        assert!(latest.join(file).is_file(), "{file} is missing");
    }

    let history = latest.join("history.jsonl");
    let check = dir.rashomon(&["check".as_ref(), history.as_os_str()]);
    assert_eq!(check.code(), Some(0), "{}", check.full_output());
}

/// The bug appears only when a client reads an overwritten value from a deposed leader. The run is
/// therefore long enough for many partitions, and stops at the first violation.
#[test]
fn a_planted_stale_read_is_caught_and_explained() {
    let dir = TestDir::new();
    let command = "test --bug stale-read --until-violation --time-limit 180s --rate 300 --seed 1";
    let run = dir.rashomon(&command.split(' ').collect::<Vec<_>>());
    if run.was_starved() {
        return;
    }
    assert_eq!(run.code(), Some(1), "{}", run.full_output());
    for words in [
        "VIOLATION",
        "cannot be linearized",
        "why        n",
        "again      rashomon again runs/",
        "stopped early by a violation",
    ] {
        assert!(run.stdout.contains(words), "{words} is missing\n{}", run.full_output());
    }
    let results = json(&dir.latest_run().join("results.json"));
    assert_eq!(results["verdict"], "violation");
    let minimal = results["finding"]["minimal"].as_array().unwrap();
    assert!((2..=10).contains(&minimal.len()), "{} operations\n{results:#}", minimal.len());
    assert!(results["reproduce"].as_str().unwrap().contains("--bug stale-read"));
    assert_eq!(dir.processes_after(CLEANUP_TIMEOUT), [""; 0]);
}
