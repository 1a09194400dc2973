//! End-to-end tests of disk faults: power loss, fsync failures and corrupted files.

use std::fs;

use crate::support::TestDir;
use serde_json::Value as Json;

fn results(dir: &TestDir) -> Json {
    let text = fs::read(dir.latest_run().join("results.json")).expect("results.json exists");
    serde_json::from_slice(&text).expect("valid JSON")
}

/// Returns the faults of `kind` from the results of the latest run.
fn faults(dir: &TestDir, kind: &str) -> Vec<Json> {
    let results = results(dir);
    let faults = results["coverage"]["faults"].as_array().expect("faults").iter();
    faults.filter(|fault| fault["kind"] == kind).cloned().collect()
}

fn logs(dir: &TestDir, nodes: u8) -> String {
    let log = |node| {
        fs::read_to_string(dir.latest_run().join(format!("nodes/n{node}/log"))).expect("a log")
    };
    (1..=nodes).map(log).collect()
}

/// Runs a three-node cluster with the fault schedule `steps`.
fn run(dir: &TestDir, more: &[&str], steps: &str) -> crate::support::CommandOutput {
    let common = ["test", "--nodes", "3", "--seed", "5", "--rate", "100", "--schedule", steps];
    dir.rashomon(&[&common[..], more].concat())
}

/// A power loss discards writes that have not been synced. The store has not acknowledged those, so
/// it recovers without a violation.
#[test]
#[ignore = "slow tier"]
fn a_power_loss_discards_unsynced_writes_but_no_acknowledged_ones() {
    let dir = TestDir::new();
    let steps = "at 0.6s stall everyone by 80ms; every 1.1s until 4.4s power-loss everyone for 400ms; \
                 at 5s clear; at 5.1s fsync-failure everyone; at 5.8s clear";
    let run = run(&dir, &["--workload", "append", "--time-limit", "6s"], steps);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    let power_losses = faults(&dir, "power-loss");
    assert_eq!(power_losses.len(), 4, "{power_losses:?}");
    for fault in power_losses {
        assert_eq!(
            (&fault["took_effect"], &fault["observed"]),
            (&true.into(), &"n1, n2, n3 lost power".into())
        );
        assert!(fault["to_ns"].is_u64(), "{fault}");
    }
    let logs = logs(&dir, 3);
    let reports_loss = |line: &&str| line.contains("unsynced writes");
    let lost: Vec<&str> = logs.lines().filter(reports_loss).collect();
    assert_eq!(lost.len(), 12, "{logs}");
    assert!(lost.iter().any(|line| !line.contains("lost 0 of")), "{lost:#?}");
    // Nodes that hit an fsync failure logged the cause and were restarted.
    let fsync_failure = &faults(&dir, "fsync-failure")[0];
    assert_eq!(fsync_failure["took_effect"], true);
    let observed = fsync_failure["observed"].as_str().expect("a string");
    assert!(observed.contains("restarted"), "{observed}");
    assert!(logs.contains("nput/output error"), "{logs}");
}

#[test]
fn a_power_loss_exposes_acknowledging_before_fsync() {
    let dir = TestDir::new();
    let steps =
        "at 0.5s stall everyone by 300ms; every 1.2s until 5s power-loss everyone for 300ms";
    let bug = ["--bug", "ack-before-fsync", "--workload", "append", "--time-limit", "6s"];
    // On a busy machine, no write may be acknowledged between the stall and a power loss.
    let mut runs = (0..5).map(|_| run(&dir, &bug, steps));
    let run = runs.find(|run| run.code() != Some(0)).expect("one of five runs shows the bug");
    assert_eq!(run.code(), Some(1), "{}", run.full_output());
    let results = results(&dir);
    assert_eq!(results["verdict"], "violation");
    let minimal = results["finding"]["minimal"].as_array().expect("a minimal counterexample");
    // One read suffices if the counterexample starts from a state that has the lost element.
    assert!((1..=10).contains(&minimal.len()), "{results:#}");
}

/// A node with corrupted data fails to start, and the run continues without that node.
#[test]
fn a_run_continues_without_a_node_whose_data_is_corrupted() {
    let dir = TestDir::new();
    let steps =
        "at 1s kill n2; at 1.3s truncate n2; at 1.4s restart; at 2s kill n2; at 2.2s flip n2";
    let run = run(&dir, &["--time-limit", "4s"], steps);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    for (kind, observed) in [("truncate", " bytes of node.redb left"), ("bit-rot", "left out")] {
        let fault = &faults(&dir, kind)[0];
        assert_eq!(fault["took_effect"], true, "{fault}");
        assert!(fault["observed"].as_str().is_some_and(|text| text.contains(observed)), "{fault}");
        assert!(fault["to_ns"].is_u64(), "{fault}");
    }
    assert!(run.stderr.contains("n2 has corrupt files and cannot start"), "{}", run.full_output());
    assert_eq!(dir.processes_after(std::time::Duration::from_secs(5)), [""; 0]);
}

/// A majority of the nodes is silently rolled back to old data, which no store is expected to
/// tolerate. Both a live and a simulated run must detect the loss of acknowledged writes.
#[test]
#[ignore = "slow tier"]
fn rolling_back_a_majority_is_detected_as_lost_writes() {
    let dir = TestDir::new();
    let steps = "at 1s kill n1, n2; at 1.2s save n1, n2; at 1.3s restart; at 3s kill everyone; \
                 at 3.2s rollback n1, n2; at 3.3s restart n1, n2; at 4.6s restart";
    let options = ["--workload", "append", "--time-limit", "6s"];
    let run = run(&dir, &options, steps);
    assert_eq!(run.code(), Some(1), "{}", run.full_output());
    assert_eq!(results(&dir)["verdict"], "violation");
    let saved = &faults(&dir, "save")[0];
    assert_eq!((&saved["took_effect"], &saved["done"]), (&false.into(), &"save n1, n2".into()));
    assert_eq!(faults(&dir, "rollback")[0]["took_effect"], true);

    let arguments = ["sim", "--nodes", "3", "--seeds", "1..3", "--nemesis", "none", "--keep-going"];
    let sim = dir.rashomon(&[&arguments[..], &options, &["--schedule", steps]].concat());
    assert_eq!(sim.code(), Some(1), "{}", sim.full_output());
}
