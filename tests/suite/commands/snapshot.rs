//! End-to-end test of `rashomon snapshot` on a cluster under test.

use std::fs;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value as Json;

use crate::support::{CommandOutput, TestDir};

/// Time allowed for the cluster to start. It is generous, because the machine may be busy.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(60);

/// Takes snapshots of the latest run until one is complete.
fn snapshot(dir: &TestDir, more: &[&str]) -> CommandOutput {
    let started = Instant::now();
    loop {
        let mut arguments = vec!["snapshot", "runs/latest"];
        arguments.extend(more);
        let attempt = dir.rashomon(&arguments);
        if attempt.code() == Some(0) && !attempt.stderr.contains("left out of the snapshot") {
            return attempt;
        }
        assert!(started.elapsed() < STARTUP_TIMEOUT, "{}", attempt.full_output());
        thread::sleep(Duration::from_millis(100));
    }
}

#[test]
fn a_snapshot_captures_every_node_and_channel_of_a_running_cluster() {
    let dir = TestDir::new();
    let run = dir.start(&[
        "test",
        "--store",
        "eventual",
        "--nodes",
        "3",
        "--nemesis",
        "none",
        "--time-limit",
        "100s",
        "--rate",
        "50",
    ]);
    let attempt = snapshot(&dir, &["--json"]);
    let json: Json = serde_json::from_str(&attempt.stdout).expect("stdout is JSON");
    assert_eq!((&json["schema"], &json["left_out"]), (&1.into(), &Json::Array(Vec::new())));
    let nodes = json["nodes"].as_array().expect("a list");
    assert_eq!(nodes.len(), 3, "{json:#}");
    for node in nodes {
        assert_eq!(node["snapshot"], json["snapshot"]);
        let channels = node["channels"].as_object().expect("channels by sender");
        assert!(channels.values().all(|channel| channel["closed"] == true), "{json:#}");
    }
    let text = snapshot(&dir, &[]);
    assert!(text.stdout.contains("snapshot ") && text.stdout.contains("in flight: "));
    assert!(text.stdout.lines().filter(|line| line.starts_with('n')).count() >= 4);
    let first =
        fs::read_to_string(dir.latest_run().join("nodes/n1/address")).expect("the node's address");
    let one_node = dir.rashomon(&["snapshot", &format!("http://{}", first.trim()), "--json"]);
    let json: Json = serde_json::from_str(&one_node.stdout).expect("stdout is JSON");
    assert_eq!(
        json["left_out"],
        serde_json::json!([2, 3]),
        "nodes without a given address are omitted"
    );
    assert!(one_node.stderr.contains("n3 is left out of the snapshot"), "{}", one_node.stderr);
    run.signal("INT");
    run.finish();
    let after_exit = dir.rashomon(&["snapshot", "runs/latest"]);
    assert_eq!(after_exit.code(), Some(4), "{}", after_exit.full_output());
    assert!(after_exit.stderr.contains("no node responds"), "{}", after_exit.full_output());
    assert_eq!(dir.rashomon(&["snapshot", "runs"]).code(), Some(2));
}
