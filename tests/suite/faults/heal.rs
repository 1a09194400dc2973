//! Tests that `rashomon heal` cleans up after a run whose harness was killed.
#![cfg(target_os = "linux")]

use std::fs;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use crate::support::TestDir;

#[path = "../../../examples/killed_harness/moments.rs"]
mod moments;

#[test]
#[ignore = "slow tier"]
fn heal_cleans_up_after_a_harness_killed_at_any_moment() {
    let mut seen = (0, 0);
    for seed in 1..=5 {
        let dir = TestDir::new();
        let rashomon = Path::new(env!("CARGO_BIN_EXE_rashomon"));
        let within = Duration::from_secs(5);
        let outcome = moments::kill_and_heal(rashomon, dir.path(), seed, within);
        let outcome = outcome.unwrap_or_else(|why| panic!("seed {seed}: {why}"));
        println!("{outcome}");
        seen = (seen.0 + outcome.processes, seen.1 + outcome.sockets);
    }
    assert!(seen.0 > 5 && seen.1 > 5, "too few processes and sockets to test cleanup: {seen:?}");
}

/// Waits until the run's journal lists `nodes` nodes, and returns the journal's path.
fn wait_for_journal(dir: &TestDir, nodes: usize) -> std::path::PathBuf {
    let started = Instant::now();
    loop {
        let path = dir.path().join("runs/latest/leases.jsonl");
        let text = fs::read_to_string(&path).unwrap_or_default();
        if text.matches("\"took\"").count() >= nodes {
            return fs::canonicalize(path).expect("the file exists");
        }
        assert!(started.elapsed() < Duration::from_secs(90), "the run did not start in time");
        thread::sleep(Duration::from_millis(20));
    }
}

#[test]
fn heal_skips_an_active_run_and_a_finished_run_leaves_no_journal() {
    let dir = TestDir::new();
    let run = dir.start(&["test", "--nodes", "3", "--time-limit", "60s", "--seed", "1"]);
    let file = wait_for_journal(&dir, 3);
    let heal = dir.rashomon(&["heal", "runs/latest"]);
    assert_eq!(heal.code(), Some(2), "{}", heal.full_output());
    assert!(heal.stderr.contains("is still running as process"), "{}", heal.full_output());
    let all = dir.rashomon(&["heal"]);
    assert_eq!(all.code(), Some(0), "{}", all.full_output());
    assert!(all.stdout.starts_with("nothing to clean up in "), "{}", all.full_output());
    assert_eq!(dir.processes().len(), 3, "the nodes must keep running: {:?}", dir.processes());
    run.signal("INT");
    let finished = run.finish();
    assert_eq!(finished.code(), Some(130), "{}", finished.full_output());
    assert!(!file.exists(), "the journal must be removed when the run ends");
}

#[test]
fn the_next_run_cleans_up_after_a_killed_one() {
    let dir = TestDir::new();
    let run = dir.start(&["test", "--nodes", "3", "--time-limit", "60s", "--seed", "1"]);
    let file = wait_for_journal(&dir, 3);
    run.signal("KILL");
    run.finish();
    assert!(file.exists(), "a killed run must leave its journal");
    let next = ["test", "--store", "single", "--time-limit", "1s", "--seed", "1"];
    let next = dir.rashomon(&next);
    assert!(matches!(next.code(), Some(0 | 3)), "{}", next.full_output());
    assert!(!file.exists(), "{}", next.full_output());
    assert_eq!(dir.processes(), [""; 0]);
}

#[test]
fn a_malformed_journal_is_reported_with_its_line() {
    let dir = TestDir::new();
    fs::create_dir_all(dir.path().join("runs/broken")).expect("the directory can be created");
    let header = r#"{"leases":1,"boot":null,"harness":{"pid":1,"began":null}}"#;
    let file = dir.write("runs/broken/leases.jsonl", format!("{header}\nnonsense\n"));
    for arguments in [&["heal", "runs/broken"][..], &["heal"]] {
        let heal = dir.rashomon(arguments);
        assert_eq!(heal.code(), Some(2), "{}", heal.full_output());
        assert!(heal.stderr.contains("runs/broken/leases.jsonl:2: "), "{}", heal.full_output());
        assert!(heal.stdout.is_empty() && file.exists(), "{}", heal.full_output());
    }
    let missing_run = dir.rashomon(&["heal", "runs/none"]);
    assert_eq!(missing_run.code(), Some(2), "{}", missing_run.full_output());
    // A malformed journal does not prevent a new run.
    let next = dir.rashomon(&["test", "--store", "single", "--time-limit", "1s", "--seed", "1"]);
    assert!(matches!(next.code(), Some(0 | 3)), "{}", next.full_output());
    assert!(next.stderr.contains("runs/broken/leases.jsonl:2: "), "{}", next.full_output());
}
