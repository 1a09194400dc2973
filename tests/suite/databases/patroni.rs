//! Tests of PostgreSQL under Patroni. By default a failover loses acknowledged transactions; with
//! `synchronous_mode` it loses none.

use crate::support::{CommandOutput, TestDir, violations_in};

/// Partitions the primary until the other nodes have replaced it.
fn fail_over(dir: &TestDir, store: &str, seed: &str) -> CommandOutput {
    let common = ["--workload", "set", "--time-limit", "32s", "--expect", "no-lost-writes"];
    let schedule = ["--seed", seed, "--schedule", "at 2s cut leader | rest"];
    dir.test_database(store, &[&common[..], &schedule].concat())
}

/// Returns `true` if the run hit an unrelated bug in Patroni 3.0.2, seen once in eighteen runs: two
/// servers on the same timeline (docs/databases/patroni.md). Such a run shows nothing about data
/// loss in a failover.
fn has_two_leaders(run: &CommandOutput) -> bool {
    run.stdout.contains("did not recover")
}

#[test]
fn patroni_is_serializable_without_a_failover() {
    TestDir::assert_valid_without_faults("patroni", "list-append", "serializable");
}

#[test]
#[ignore = "slow tier"]
fn a_failover_loses_acknowledged_transactions() {
    let Some(dir) = TestDir::for_database("patroni") else { return };
    let runs = violations_in(3, |seed| fail_over(&dir, "patroni", seed));
    assert!(runs.is_empty() || !runs.iter().all(has_two_leaders), "no run recovered");
    for run in runs.iter().filter(|run| !has_two_leaders(run)) {
        assert!(run.stdout.contains("but no final read contains it"), "{}", run.full_output());
        assert!(run.stdout.contains("a failover may lose"), "{}", run.full_output());
    }
}

#[test]
#[ignore = "slow tier"]
fn synchronous_mode_loses_no_acknowledged_transactions() {
    let Some(dir) = TestDir::for_database("patroni") else { return };
    let test = |seed| fail_over(&dir, "patroni:synchronous_mode=on", seed);
    let runs = ["1", "2", "3"].map(test);
    assert!(!runs.iter().all(has_two_leaders), "no run recovered");
    for run in runs.iter().filter(|run| !has_two_leaders(run)) {
        assert_eq!(run.code(), Some(0), "{}", run.full_output());
    }
}

#[test]
#[ignore = "slow tier"]
fn patroni_is_valid_with_its_extreme_settings() {
    crate::databases::variations::assert_extremes_are_valid("patroni", "set");
}
