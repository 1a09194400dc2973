//! Tests that MariaDB Galera Cluster meets its documented guarantees, and shows the anomalies that
//! its documentation warns about.

use crate::databases::postgres::{assert_statements_work, schemas};
use crate::databases::variations::assert_extremes_are_valid_without;
use crate::support::{TestDir, violations_in};

/// Asserts that a sample of runs has a violation whose explanation contains `words`.
fn assert_violation(dir: &TestDir, store: &str, arguments: &[&str], words: &str) {
    let test = |seed: &str| dir.test_database(store, &[arguments, &["--seed", seed]].concat());
    for run in violations_in(4, test) {
        // Sometimes the minimal counterexample is instead two reads that observe two writes in
        // opposite orders.
        let is_cycle = run.stdout.contains("must have been written before the other");
        assert!(is_cycle || run.stdout.contains(words), "{}", run.full_output());
    }
}

#[test]
fn galera_with_sync_wait_is_linearizable() {
    TestDir::assert_valid_without_faults("galera:wsrep_sync_wait=1", "register", "linearizable");
}

#[test]
#[ignore = "slow tier"]
fn galera_without_sync_wait_has_stale_reads() {
    let common = ["--workload", "register", "--rate", "400", "--time-limit", "6s"];
    let arguments = [&common[..], &["--nemesis", "none", "--expect", "linearizable"]].concat();
    let Some(dir) = TestDir::for_database("galera") else { return };
    assert_violation(&dir, "galera", &arguments, "but that was stale");
}

/// MariaDB's documentation once recommended this setting for Galera, on the grounds that other
/// nodes have the transactions.
#[test]
#[ignore = "slow tier"]
fn delayed_log_flushes_lose_transactions_when_all_nodes_are_killed() {
    let Some(dir) = TestDir::for_database("galera") else { return };
    dir.write("late.cnf", "[mysqld]\ninnodb_flush_log_at_trx_commit = 0\n");
    let common = ["--workload", "set", "--time-limit", "4s"];
    let schedule = ["--schedule", "at 3s kill everyone for 100ms"];
    let arguments = [&common[..], &schedule].concat();
    assert_violation(&dir, "galera:config=late.cnf", &arguments, "but no final read contains it");
}

#[test]
#[ignore = "slow tier"]
fn galera_with_sync_wait_is_linearizable_under_kills_and_partitions() {
    let schedule = "at 1s kill random 1 for 1s; at 8s cut random 1 | rest; at 10s heal";
    let arguments = ["--workload", "register", "--time-limit", "12s", "--schedule", schedule];
    let Some(dir) = TestDir::for_database("galera") else { return };
    let run = dir.test_database("galera:wsrep_sync_wait=1", &arguments);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
}

/// Leaves out varied statements and races, with which MariaDB can lose commits or stall
/// (docs/databases/galera.md).
#[test]
#[ignore = "slow tier"]
fn galera_is_valid_with_its_extreme_settings() {
    assert_extremes_are_valid_without(
        "galera:wsrep_sync_wait=1",
        "set",
        &["statements", "race-interval"],
    );
}

/// Tolerates MariaDB's lost commits, stalls and evictions, and avoids the schema that crashes it
/// (docs/databases/galera.md).
#[test]
#[ignore = "slow tier"]
fn every_schema_accepts_varied_statements_and_admin_actions() {
    let known = "[[issue]]\nname = 'lost commit'\nsymptom = ['lost-write', 'linearizable']\n\
                 [[issue]]\nname = 'stall'\nsymptom = 'not-recovered'\n\
                 [[issue]]\nname = 'eviction'\nsymptom = 'crash'\nlog = 'Inconsistent by consensus'";
    let workloads = ["register", "delete", "counter"].into_iter().cycle();
    for (schema, workload) in schemas("galera").into_iter().zip(workloads) {
        let crashes = schema.contains("table=range") && schema.contains("column=virtual");
        let schemas = match crashes {
            true => vec![schema.replace("=range", "=hash"), schema.replace("=virtual", "=serial")],
            false => vec![schema],
        };
        for schema in schemas {
            let store =
                format!("galera:wsrep_sync_wait=1,statements=varied,max-value-size=9000,{schema}");
            assert_statements_work(&store, workload, "", known);
        }
    }
}
