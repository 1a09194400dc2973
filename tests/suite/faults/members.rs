//! Tests of membership changes in clusters of real processes.

use std::fs;
use std::time::Duration;

use crate::support::{CommandOutput, TestDir, violations_in};
use serde_json::Value as Json;

/// Time within which all processes of a finished run must exit.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(5);

fn faults(dir: &TestDir) -> Vec<Json> {
    let text = fs::read(dir.latest_run().join("results.json")).expect("results.json exists");
    let results: Json = serde_json::from_slice(&text).expect("valid JSON");
    results["coverage"]["faults"].as_array().expect("faults").clone()
}

fn run(dir: &TestDir, store: &str, more: &[&str], steps: &str) -> CommandOutput {
    let common = ["test", "--store", store, "--seed", "3", "--rate", "60", "--schedule", steps];
    dir.rashomon(&[&common[..], more].concat())
}

/// Returns the faults in the latest run's history, in order, with their targets resolved to nodes.
fn resolved_faults(dir: &TestDir) -> Vec<String> {
    let text = fs::read_to_string(dir.latest_run().join("history.jsonl")).expect("a history");
    let events = text.lines().map(|line| serde_json::from_str::<Json>(line).expect("JSON"));
    let faults = events.filter(|event| event["process"] == "nemesis");
    faults.filter_map(|event| event["value"]["done"].as_str().map(str::to_owned)).collect()
}

/// An added node behaves like any other: clients and peers learn of it, and it can be partitioned,
/// killed and restarted. A retired node exits.
#[test]
#[ignore = "slow tier"]
fn added_members_are_subject_to_faults_and_retired_ones_exit() {
    let dir = TestDir::new();
    let steps = "at 0.8s add; at 0.8s retire n1; at 0.9s add; at 0.9s remove n2; \
                 at 5s cut n4 | rest; at 6s heal; at 6.1s kill n4; at 6.5s restart; \
                 at 7s transfer to n3";
    let run = run(&dir, "raft", &["--nodes", "3", "--time-limit", "9s"], steps);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    let faults = faults(&dir);
    let of_kind = |kind: &str| faults.iter().filter(|it| it["kind"] == kind).collect::<Vec<_>>();
    for kind in ["add", "retire", "cut", "kill", "remove"] {
        assert!(!of_kind(kind).is_empty(), "no {kind}: {faults:?}");
        assert!(of_kind(kind).iter().all(|it| it["took_effect"] == true), "{kind}: {faults:?}");
    }
    let observed = |kind: &str| of_kind(kind)[0]["observed"].as_str().map(str::to_owned);
    assert_eq!(observed("retire").as_deref(), Some("1 of 1 orders carried out"));
    assert_eq!(of_kind("add").len(), 2);
    for node in ["n4", "n5"] {
        let log = fs::read_to_string(dir.latest_run().join(format!("nodes/{node}/log")));
        assert!(log.expect("the node has a log").contains(&format!("{node} starts")));
    }
    assert_eq!(dir.processes_after(CLEANUP_TIMEOUT), [""; 0]);
}

/// All original members can be replaced. Clients move to the new members and stop using the retired
/// ones.
#[test]
#[ignore = "slow tier"]
fn clients_continue_after_all_original_members_are_replaced() {
    let dir = TestDir::new();
    let replacements =
        (1..=3).map(|node| format!("at {}s add; at {}s retire n{node}", 2 * node, 2 * node + 1));
    let steps = replacements.collect::<Vec<_>>().join("; ");
    let run = run(&dir, "raft", &["--nodes", "3", "--time-limit", "12s"], &steps);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    let text = fs::read_to_string(dir.latest_run().join("history.jsonl")).expect("a history");
    let events = text.lines().map(|line| serde_json::from_str::<Json>(line).expect("JSON"));
    let events: Vec<Json> = events.collect();
    let retired = events.iter().rposition(|event| event["value"]["done"] == "retire n3");
    let later = &events[retired.expect("n3 was retired")..];
    // From two seconds after the last retirement, only new members complete operations.
    let from = later[0]["time"].as_u64().expect("a timestamp") + 2_000_000_000;
    let is_late_ok = |event: &&Json| event["type"] == "ok" && event["time"].as_u64() > Some(from);
    let completed: Vec<&Json> = later.iter().filter(is_late_ok).collect();
    let new = ["n4", "n5", "n6"].map(Json::from);
    let by_new = completed.iter().filter(|event| new.contains(&event["node"])).count();
    assert!(by_new > 20 && by_new == completed.len(), "{by_new} of {}", completed.len());
    assert_eq!(dir.processes_after(CLEANUP_TIMEOUT), [""; 0]);
}

#[test]
#[ignore = "slow tier"]
fn a_leaderless_store_supports_membership_changes() {
    let dir = TestDir::new();
    let steps = "at 0.8s add; at 3s retire n1; at 4.5s kill random 1; at 5s restart";
    let light_load = ["--nodes", "3", "--concurrency", "3", "--time-limit", "6s"];
    let run = run(&dir, "paxos", &light_load, steps);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    let faults = faults(&dir);
    for kind in ["add", "retire", "kill"] {
        assert!(faults.iter().any(|fault| fault["kind"] == kind), "{kind}: {faults:?}");
    }
    // A membership change proposes every key again, and is rolled back if that takes too long, as
    // it can on a busy machine. The intended configuration must still be adopted by the end of the
    // run.
    let log =
        fs::read_to_string(dir.latest_run().join("nodes/n4/log")).expect("the node has a log");
    let is_member = |line: &str| line.contains("adopts configuration") && line.ends_with("n3 n4");
    assert!(log.lines().any(is_member), "{log}");
    assert_eq!(dir.processes_after(CLEANUP_TIMEOUT), [""; 0]);
}

/// If a leader on the minority side accepts two single-member changes at once, that minority
/// becomes a majority of the new configuration (Ongaro's dissertation, figure 4.3).
#[test]
#[ignore = "slow tier"]
fn a_store_that_makes_two_changes_at_once_is_caught() {
    let dir = TestDir::new();
    let steps = "at 0.8s transfer to n1; at 1.5s cut n1, n2 | n3, n4, n5; at 1.52s remove n4, n5; \
                 at 3.5s heal";
    let bug = ["--bug", "two-changes-at-once", "--workload", "append", "--time-limit", "6s"];
    // The requests must arrive, and clients must write, before the leader notices that it has lost
    // its majority. On a busy machine some runs miss that window.
    violations_in(4, |_| run(&dir, "raft", &bug, steps));
    let correct = run(&dir, "raft", &bug[2..], steps);
    assert_eq!(correct.code(), Some(0), "{}", correct.full_output());
}

#[test]
#[ignore = "slow tier"]
fn a_membership_schedule_resolves_identically_in_live_and_simulated_runs() {
    let dir = TestDir::new();
    let steps = "seed 3; at 0.6s add; at 1.2s kill random 2; at 1.5s restart; at 1.8s retire random 1; \
                 at 2.4s pause random 1; at 2.7s resume; at 2.8s remove random 1; at 3.3s add";
    // Steps that a busy machine delays beyond the time limit are skipped.
    let options = ["--nodes", "5", "--time-limit", "8s"];
    let live = run(&dir, "raft", &options, steps);
    assert_eq!(live.code(), Some(0), "{}", live.full_output());
    let live = resolved_faults(&dir);
    let sim = ["sim", "--nemesis", "none", "--out", "runs", "--seed", "3", "--schedule", steps];
    let sim = dir.rashomon(&[&sim[..], &options].concat());
    assert_eq!(sim.code(), Some(0), "{}", sim.full_output());
    assert_eq!(live, resolved_faults(&dir));
    assert_eq!(live.len(), 6, "{live:?}");
}

#[test]
fn membership_faults_are_rejected_where_membership_is_fixed() {
    let dir = TestDir::new();
    for (arguments, words) in [
        (
            &["test", "--store", "eventual", "--nemesis", "kill,membership"][..],
            "--nemesis membership: not supported by eventual",
        ),
        (
            &["test", "--store", "single", "--schedule", "at 1s add"],
            "single does not support membership changes",
        ),
        (
            &["compare", "raft", "paxos", "--nemesis", "membership"],
            "compare does not support membership changes",
        ),
    ] {
        let run = dir.rashomon(arguments);
        assert_eq!(run.code(), Some(2), "{arguments:?}\n{}", run.full_output());
        assert!(run.stderr.contains(words), "{}", run.full_output());
    }
    assert!(!dir.path().join("runs").exists());
}
