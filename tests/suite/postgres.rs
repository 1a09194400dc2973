//! PostgreSQL at its isolation levels: each keeps what it promises, and lets through what the next one forbids.

use crate::support::{Bench, violations_in};

/// Transactions that must meet do so in some of a few runs, on a busy machine too.
fn finds(level: &str, workload: &str, expected: &str, anomalies: &[&str]) {
    let bench = Bench::new();
    let store = format!("postgres:isolation={level}");
    let common = ["--workload", workload, "--time-limit", "3s", "--nemesis", "none"];
    let common = [&common[..], &["--expect", expected, "--seed"]].concat();
    let test = |seed: &str| bench.test_installed(&store, &[&common[..], &[seed]].concat());
    for run in violations_in(4, test) {
        let is_named = anomalies.iter().any(|anomaly| run.stdout.contains(anomaly));
        assert!(is_named, "{}", run.everything());
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn read_committed_loses_updates() {
    finds("read-committed", "bank", "snapshot-isolation", &["read a total of"]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn repeatable_read_allows_write_skew() {
    finds("repeatable-read", "write-skew", "serializable", &["write skew (G2-item)"]);
}

/// With `synchronous_commit = off` PostgreSQL acknowledges what it may lose when it is killed.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn a_configuration_that_loses_acknowledged_transactions_is_caught() {
    let bench = Bench::new();
    bench.write("fast.conf", "synchronous_commit = off\nwal_writer_delay = 2s\n");
    let schedule = "every 800ms from 700ms until 3s kill random 1 for 50ms";
    let arguments = ["--workload", "list-append", "--time-limit", "4s", "--rate", "400"];
    violations_in(4, |seed| {
        let arguments = [&arguments[..], &["--seed", seed, "--schedule", schedule]].concat();
        bench.test_installed("postgres:config=fast.conf", &arguments)
    });
}

#[test]
fn serializable_transactions_are_so_although_the_server_is_killed() {
    let bench = Bench::new();
    let schedule = "at 1s kill random 1; at 2s restart";
    let arguments = ["--workload", "list-append", "--time-limit", "4s", "--schedule", schedule];
    let Some(run) = bench.test_installed("postgres", &arguments) else { return };
    assert_eq!(run.code(), Some(0), "{}", run.everything());
    assert!(run.stdout.contains("keep every guarantee: serializable"), "{}", run.everything());
}

/// A typing error costs seconds, not a minute, and its line is told.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn a_configuration_that_the_server_refuses_ends_the_run_with_its_words() {
    let bench = Bench::new();
    let arguments = ["--workload", "bank", "--time-limit", "1s", "--nemesis", "none"];
    if bench.test_installed("postgres", &arguments).is_none() {
        return;
    }
    bench.write("typo.conf", "synchronous_comit = off\n");
    let run = bench
        .rashomon(&[&["test", "--store", "postgres:config=typo.conf"], &arguments[..]].concat());
    assert_eq!(run.code(), Some(4), "{}", run.everything());
    assert!(run.stderr.contains("\"synchronous_comit\" in file"), "{}", run.everything());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn a_kill_that_leaves_the_lock_file_empty_is_no_violation() {
    let schedule = "at 500ms kill n1 for 300ms; at 600ms when n1 calls write on postmaster.pid then kill n1 for 50ms";
    let arguments = ["--time-limit", "3s", "--schedule", schedule];
    let Some(run) = Bench::new().test_installed("postgres", &arguments) else { return };
    assert_eq!(run.code(), Some(0), "{}", run.everything());
}
