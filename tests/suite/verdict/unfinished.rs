//! Work that was cut short is never VALID, and never shows a violation that the whole work lacks.
//!
//! `plans.rs` cuts the history of one run.

use std::fs;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::words;
use crate::support::TestDir;

/// Asserts that `report` gives the results in `directory` neither VALID nor VIOLATION.
#[track_caller]
fn assert_no_verdict(dir: &TestDir, directory: &str, case: &str) {
    let report = dir.rashomon(&["report", directory]);
    assert!(matches!(report.code(), Some(2 | 3)), "{case}\n{}", report.full_output());
}

/// Runs the valid search `command`, and ends its log after each line and at a seeded byte inside it.
fn cut_log(command: &str) {
    let dir = TestDir::new();
    let run = dir.rashomon(&words(&format!("{command} --out out")));
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    // The summary is written last, and appears whole or not at all.
    fs::remove_file(dir.path().join("out/summary.json")).unwrap();
    let log = fs::read(dir.path().join("out/runs.jsonl")).unwrap();
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let mut start = 0;
    for line in log.split_inclusive(|byte| *byte == b'\n').take(4) {
        for end in [start, start + rng.random_range(1..line.len() - 1)] {
            dir.write("out/runs.jsonl", &log[..end]);
            assert_no_verdict(&dir, "out", &format!("{command}, cut at byte {end}"));
        }
        start += line.len();
    }
}

#[test]
fn a_campaign_has_no_verdict_wherever_its_log_is_cut() {
    cut_log("campaign --sim --seeds 1..3 --time-limit 3s --rate 20");
}

#[test]
fn a_hunt_has_no_verdict_wherever_its_log_is_cut() {
    cut_log("hunt --sim --seed 1 --workload register --nemesis kill --time-budget 2s");
}

#[test]
fn a_comparison_has_no_verdict_whichever_runs_it_lacks() {
    let dir = TestDir::new();
    let compare =
        "compare --sim --seed 1 --runs 2 --time-limit 2s --rate 20 --workload register:keys=9";
    assert_eq!(dir.rashomon(&words(compare)).code(), Some(0));
    let path = dir.latest_run().join("comparison.json");
    let whole: serde_json::Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    // A signal leaves the stores and seeds that had finished.
    for (stores, last_runs) in [(1, 1), (1, 2), (2, 1)] {
        let mut cut = whole.clone();
        let missing = cut["standings"].as_array_mut().unwrap().split_off(stores);
        cut["missing_stores"] = missing.iter().map(|store| store["name"].clone()).collect();
        cut["standings"][stores - 1]["runs"].as_array_mut().unwrap().truncate(last_runs);
        fs::write(&path, cut.to_string()).unwrap();
        assert_no_verdict(&dir, "runs/latest", &format!("{stores} stores, {last_runs} runs"));
    }
    let mut without_contention = whole;
    without_contention["missing_contention"] = serde_json::json!(["raft"]);
    fs::write(&path, without_contention.to_string()).unwrap();
    assert_no_verdict(&dir, "runs/latest", "without a contention run");
    // A kill leaves only the runs.
    fs::remove_file(path).unwrap();
    assert_no_verdict(&dir, "runs/latest", "killed");
}

#[test]
fn a_run_that_marks_no_end_in_its_history_is_complete_only_with_its_results() {
    let dir = TestDir::new();
    let run = dir.unpack("d8b315d/test-raft");
    let history = run.join("history.jsonl");
    let check = || dir.rashomon(&["check", history.to_str().unwrap()]).code();
    assert_eq!(check(), Some(0));
    fs::remove_file(run.join("results.json")).unwrap();
    fs::create_dir_all(run.join("nodes")).unwrap();
    assert_eq!(check(), Some(3));
}
