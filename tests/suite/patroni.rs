//! PostgreSQL under Patroni: by default a failover loses acknowledged transactions, with `synchronous_mode` none.

use crate::support::{Bench, Finished, violations_in};

/// The server that takes writes is cut off, until the others have replaced it. Without the programs nothing.
fn fail_over(bench: &Bench, store: &str, seed: &str) -> Option<Finished> {
    let common = ["--workload", "set", "--time-limit", "32s", "--expect", "no-lost-writes"];
    let schedule = ["--seed", seed, "--schedule", "at 2s cut leader | rest"];
    bench.test_installed(store, &[&common[..], &schedule].concat())
}

/// Whether a run ended in another fault of Patroni 3.0.2, once in eighteen runs: two servers with the same timeline
/// (docs/findings/patroni.md). It says nothing about what a failover loses.
fn has_two_leaders(run: &Finished) -> bool {
    run.stdout.contains("did not recover")
}

#[test]
fn patroni_is_serializable_without_a_failover() {
    Bench::new().assert_valid_without_faults("patroni", "list-append", "serializable");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn a_failover_loses_acknowledged_transactions() {
    let bench = Bench::new();
    let runs = violations_in(3, |seed| fail_over(&bench, "patroni", seed));
    assert!(runs.is_empty() || !runs.iter().all(has_two_leaders), "no run recovered");
    for run in runs.iter().filter(|run| !has_two_leaders(run)) {
        assert!(run.stdout.contains("but it is nowhere in the end"), "{}", run.everything());
        assert!(run.stdout.contains("a failover may lose"), "{}", run.everything());
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn synchronous_mode_loses_none() {
    let bench = Bench::new();
    let test = |seed| fail_over(&bench, "patroni:synchronous_mode=on", seed);
    let Some(runs) = ["1", "2", "3"].map(test).into_iter().collect::<Option<Vec<_>>>() else {
        return;
    };
    assert!(!runs.iter().all(has_two_leaders), "no run recovered");
    for run in runs.iter().filter(|run| !has_two_leaders(run)) {
        assert_eq!(run.code(), Some(0), "{}", run.everything());
    }
}
