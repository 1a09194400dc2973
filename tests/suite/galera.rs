//! MariaDB Galera Cluster: what its documentation warns of is seen, and what it promises is kept.

use crate::support::{Bench, violations_in};

/// Requires a violation with these `words` in a sample of runs.
fn breaks(bench: &Bench, store: &str, arguments: &[&str], words: &str) {
    let test = |seed: &str| bench.test_installed(store, &[arguments, &["--seed", seed]].concat());
    for run in violations_in(4, test) {
        // Now and then the shortest proof is that two reads saw two writes in either order.
        let is_cycle = run.stdout.contains("would have to come first");
        assert!(is_cycle || run.stdout.contains(words), "{}", run.everything());
    }
}

#[test]
fn galera_with_sync_wait_is_linearizable() {
    Bench::new().assert_valid_without_faults(
        "galera:wsrep_sync_wait=1",
        "register",
        "linearizable",
    );
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn a_node_may_not_have_heard_yet_of_what_another_has_confirmed() {
    let common = ["--workload", "register", "--rate", "400", "--time-limit", "6s"];
    let arguments = [&common[..], &["--nemesis", "none", "--expect", "linearizable"]].concat();
    breaks(&Bench::new(), "galera", &arguments, "but that was stale");
}

/// MariaDB's documentation used to recommend this setting for Galera, because another node has the transactions.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn servers_that_write_to_their_disks_late_forget_transactions_when_all_are_killed() {
    let bench = Bench::new();
    bench.write("late.cnf", "[mysqld]\ninnodb_flush_log_at_trx_commit = 0\n");
    let common = ["--workload", "set", "--time-limit", "4s"];
    let schedule = ["--schedule", "at 3s kill everyone for 100ms"];
    let arguments = [&common[..], &schedule].concat();
    breaks(&bench, "galera:config=late.cnf", &arguments, "but it is nowhere in the end");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn with_sync_wait_registers_are_linearizable_although_nodes_are_killed_and_cut_off() {
    let schedule = "at 1s kill random 1 for 1s; at 8s cut random 1 | rest; at 10s heal";
    let arguments = ["--workload", "register", "--time-limit", "12s", "--schedule", schedule];
    let bench = Bench::new();
    let Some(run) = bench.test_installed("galera:wsrep_sync_wait=1", &arguments) else { return };
    assert_eq!(run.code(), Some(0), "{}", run.everything());
}
