//! Work that was cut short is never VALID, and never shows a violation that the whole work lacks.
//!
//! `plans.rs` cuts the history of one run.

use std::time::Duration;
use std::{fs, thread};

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
fn a_comparison_without_a_log_has_no_verdict_whichever_runs_it_lacks() {
    let dir = TestDir::new();
    let compare =
        "compare --sim --seed 1 --runs 2 --time-limit 2s --rate 20 --workload register:keys=9";
    assert_eq!(dir.rashomon(&words(compare)).code(), Some(0));
    dir.remove_comparison_log();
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

#[test]
fn an_earlier_verdict_does_not_pass_for_that_of_a_stopped_simulation() {
    for (command, signal) in [
        ("sim --seeds 1..1000000 --time-limit 2s --jobs 1", "TERM"),
        ("sim --seeds 1..1000000 --time-limit 2s --jobs 1", "KILL"),
        ("sim --seed 1 --workload register --nemesis none --time-limit 50m", "TERM"),
        ("test --sim --seed 1 --time-limit 50m", "TERM"),
    ] {
        let dir = TestDir::new();
        let earlier = dir.rashomon(&words("test --sim --seed 1 --time-limit 1s --nemesis none"));
        assert_eq!(earlier.code(), Some(0), "{}", earlier.full_output());
        let latest = || fs::read_link(dir.path().join("runs/latest")).unwrap();
        let earlier = latest();
        let running = dir.start(&words(&format!("{command} --out runs")));
        for _ in 0..6_000 {
            if latest() != earlier {
                break;
            }
            thread::sleep(Duration::from_millis(5));
        }
        running.signal(signal);
        running.finish();
        assert_no_verdict(&dir, "runs/latest", &format!("{command}, after {signal}"));
    }
}
