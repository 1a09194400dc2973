//! Tests that `rashomon again` repeats a run with all of its original options.

use std::fs;

use crate::support::TestDir;

/// Runs a test, repeats it with `again`, and returns both plans.
fn original_and_repeated_plans(dir: &TestDir, arguments: &[&str]) -> [String; 2] {
    let plan = || fs::read_to_string(dir.latest_run().join("plan.toml")).expect("a run has a plan");
    let common = ["test", "--nodes", "3", "--time-limit", "1s", "--rate", "40", "--seed", "8"];
    // Accept any verdict: a run this short may be inconclusive, and a planted bug may appear in
    // only one of the two runs.
    let run = dir.rashomon(&[&common[..], arguments].concat());
    assert!(matches!(run.code(), Some(0 | 1 | 3)), "{}", run.full_output());
    let (first, first_plan) = (dir.latest_run(), plan());
    let again = dir.rashomon(&["again", "runs/latest"]);
    assert!(matches!(again.code(), Some(0 | 1 | 3)), "{}", again.full_output());
    assert_ne!(first, dir.latest_run(), "the repeated run must get a new directory");
    [first_plan, plan()]
}

#[test]
fn a_live_run_is_repeated_with_the_same_plan() {
    let dir = TestDir::new();
    let steps = "seed 4; at 0.3s cut random 1 | rest; at 0.6s heal; at 0.7s kill leader";
    let [first, again] = original_and_repeated_plans(
        &dir,
        &[
            "--store",
            "raft:reads=lease,election=200ms..400ms",
            "--bug",
            "stale-read",
            "--workload",
            "append",
            "--concurrency",
            "4",
            "--client-links",
            "--roam",
            "--trace-nodes",
            "--schedule",
            steps,
        ],
    );
    for line in [
        "store = \"raft:reads=lease,election=200ms..400ms\"",
        "bug = \"stale-read\"",
        "workload = \"append\"",
        "concurrency = 4",
        "client_links = true",
        "roam = true",
        "trace_nodes = true",
        "at 0.3s cut random 1 | rest",
    ] {
        assert!(first.contains(line), "{line} is missing\n{first}");
    }
    assert_eq!(first, again);
    assert!(
        dir.latest_run().join("trace/n3.jsonl").is_file(),
        "the repeated run has no node traces"
    );

    let [first, again] =
        original_and_repeated_plans(&dir, &["--nemesis", "swarm", "--expect", "convergence"]);
    for line in ["swarm = true", "guarantees = \"convergence\""] {
        assert!(first.contains(line), "{line} is missing\n{first}");
    }
    assert_eq!(first, again);
}

#[test]
fn a_simulated_run_is_repeated_exactly() {
    let dir = TestDir::new();
    let arguments = ["sim", "--seed", "3", "--bug", "stale-read", "--time-limit", "5s"];
    let run = dir.rashomon(&[&arguments[..], &["--out", "runs", "--json"]].concat());
    let again = dir.rashomon(&["again", "runs/latest", "--json"]);
    assert_eq!(run.code(), again.code(), "{}", again.full_output());
    let results = |text: &str| -> serde_json::Value {
        let mut results: serde_json::Value = serde_json::from_str(text).expect("JSON");
        // The run directory and the command that reproduces the run are expected to differ.
        for field in ["run", "reproduce"] {
            results.as_object_mut().expect("an object").remove(field);
        }
        results
    };
    assert_eq!(results(&run.stdout), results(&again.stdout));
}

#[test]
fn again_rejects_a_path_that_is_not_a_run() {
    let dir = TestDir::new();
    dir.write("plan.toml", "store = \"raft\"\n");
    for (run, words) in [
        ("runs/latest", "cannot read runs/latest"),
        ("plan.toml", "plan.toml is not a valid plan"),
        (".", "plan.toml is not a valid plan"),
    ] {
        let again = dir.rashomon(&["again", run]);
        assert_eq!(again.code(), Some(2), "{run}\n{}", again.full_output());
        assert!(again.stderr.contains(words), "{run}\n{}", again.full_output());
    }
    assert!(!dir.path().join("runs").exists());
}

#[test]
fn again_on_a_comparison_suggests_one_of_its_runs() {
    let dir = TestDir::new();
    fs::create_dir_all(dir.path().join("runs/latest/raft")).expect("the directory can be created");
    dir.write("runs/latest/comparison.json", "{}");
    dir.write("runs/latest/raft/plan.toml", "");
    let again = dir.rashomon(&["again", "runs/latest"]);
    assert_eq!(again.code(), Some(2), "{}", again.full_output());
    let words = "runs/latest is a comparison; repeat one of its runs, such as runs/latest/raft";
    assert!(again.stderr.contains(words), "{}", again.full_output());
}
