//! Tests that each PostgreSQL isolation level meets its guarantees, and allows anomalies that the
//! next stronger level forbids.

use rashomon_systems::internal::registry;

use crate::databases::variations::assert_extremes_are_valid;
use crate::support::{TestDir, violations_in};

/// Asserts that `level` violates `expected` with one of `anomalies`. Samples several runs, so that
/// transactions conflict even on a busy machine.
fn assert_anomaly(level: &str, workload: &str, expected: &str, anomalies: &[&str]) {
    let Some(dir) = TestDir::for_database("postgres") else { return };
    let store = format!("postgres:isolation={level}");
    let common = ["--workload", workload, "--time-limit", "3s", "--nemesis", "none"];
    let common = [&common[..], &["--expect", expected, "--seed"]].concat();
    let test = |seed: &str| dir.test_database(&store, &[&common[..], &[seed]].concat());
    for run in violations_in(4, test) {
        let is_named = anomalies.iter().any(|anomaly| run.stdout.contains(anomaly));
        assert!(is_named, "{}", run.full_output());
    }
}

#[test]
#[ignore = "slow tier"]
fn read_committed_loses_updates() {
    assert_anomaly("read-committed", "bank", "snapshot-isolation", &["read a total of"]);
}

#[test]
#[ignore = "slow tier"]
fn repeatable_read_allows_write_skew() {
    assert_anomaly("repeatable-read", "write-skew", "serializable", &["write skew (G2-item)"]);
}

/// With `synchronous_commit = off`, PostgreSQL acknowledges transactions that a kill can lose.
#[test]
#[ignore = "slow tier"]
fn a_configuration_that_loses_acknowledged_transactions_is_caught() {
    let Some(dir) = TestDir::for_database("postgres") else { return };
    dir.write("fast.conf", "synchronous_commit = off\nwal_writer_delay = 2s\n");
    let schedule = "every 800ms from 700ms until 3s kill random 1 for 50ms";
    let arguments = ["--workload", "list-append", "--time-limit", "4s", "--rate", "400"];
    violations_in(4, |seed| {
        let arguments = [&arguments[..], &["--seed", seed, "--schedule", schedule]].concat();
        dir.test_database("postgres:config=fast.conf", &arguments)
    });
}

#[test]
fn transactions_stay_serializable_when_the_server_is_killed() {
    let Some(dir) = TestDir::for_database("postgres") else { return };
    let schedule = "at 1s kill random 1; at 2s restart";
    let arguments = ["--workload", "list-append", "--time-limit", "4s", "--schedule", schedule];
    let run = dir.test_database("postgres", &arguments);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    assert!(run.stdout.contains("satisfy every guarantee: serializable"), "{}", run.full_output());
}

/// A typo in the configuration fails the run in seconds, not after a minute, and the server's error
/// is quoted.
#[test]
#[ignore = "slow tier"]
fn a_rejected_configuration_ends_the_run_with_the_error_of_the_server() {
    let Some(dir) = TestDir::for_database("postgres") else { return };
    let arguments = ["--workload", "bank", "--time-limit", "1s", "--nemesis", "none"];
    dir.write("typo.conf", "synchronous_comit = off\n");
    let run =
        dir.rashomon(&[&["test", "--store", "postgres:config=typo.conf"], &arguments[..]].concat());
    assert_eq!(run.code(), Some(4), "{}", run.full_output());
    assert!(run.stderr.contains("\"synchronous_comit\" in file"), "{}", run.full_output());
}

#[test]
#[ignore = "slow tier"]
fn a_kill_that_leaves_the_lock_file_empty_is_not_a_violation() {
    let schedule = "at 500ms kill n1 for 300ms; at 600ms when n1 calls write on postmaster.pid then kill n1 for 50ms";
    let arguments = ["--time-limit", "3s", "--schedule", schedule];
    let Some(dir) = TestDir::for_database("postgres") else { return };
    let run = dir.test_database("postgres", &arguments);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
}

/// Asserts that `store` is valid under `workload` during every admin action and the faults in
/// `schedule`, and that the server understood every statement. `known` lists known issues.
pub(crate) fn assert_statements_work(store: &str, workload: &str, schedule: &str, known: &str) {
    const MISTAKES: [&str; 7] = [
        "syntax",
        "unrecognized",
        "invalid input",
        "not supported",
        "ambiguous",
        "cannot execute",
        "doesn't exist",
    ];
    let mut actions = registry::find(store).unwrap().properties().admin_actions;
    // A race sometimes stalls a Galera node (docs/databases/galera.md).
    actions.retain(|it| it != "race" || !store.starts_with("galera"));
    let step = |(index, action)| format!("at {}ms admin {action} on n1", 100 + 150 * index);
    let mut steps: Vec<_> = actions.iter().enumerate().map(step).collect();
    steps.extend((!schedule.is_empty()).then(|| schedule.to_owned()));
    let Some(dir) = TestDir::for_database(store) else { return };
    let steps = steps.join("; ");
    dir.write("known.toml", known);
    let options = "--time-limit 4s --operation-timeout 3s --known known.toml --workload";
    let options: Vec<_> = options.split(' ').chain([workload, "--schedule", &steps]).collect();
    let run = dir.test_database(store, &options);
    assert_eq!(run.code(), Some(0), "{store}, {workload}: {}", run.full_output());
    let history = std::fs::read_to_string(dir.latest_run().join("history.jsonl")).unwrap();
    let mistake = history.lines().find(|line| MISTAKES.iter().any(|it| line.contains(it)));
    assert_eq!(mistake, None, "{store}");
}

/// Returns lists of settings that together contain every variant of the schema of `store`.
pub(crate) fn schemas(store: &str) -> Vec<String> {
    let mut variations = registry::find(store).unwrap().hunt_options().variations;
    variations.retain(|it| {
        ["index", "key", "table", "trigger", "column", "storage"].contains(&it.name())
    });
    // The empty choice keeps a setting's default.
    let choices = variations.iter().map(|it| [it.extremes(), vec![String::new()]].concat());
    let choices: Vec<_> = choices.collect();
    let schema = |row: usize| {
        // The offset pairs the lists of equal length differently in each round.
        let chosen = choices.iter().enumerate();
        let chosen = chosen.map(|(column, it)| &*it[(row + row / it.len() * column) % it.len()]);
        chosen.filter(|it| !it.is_empty()).collect::<Vec<_>>().join(",")
    };
    (0..choices.iter().map(Vec::len).max().unwrap()).map(schema).collect()
}

#[test]
#[ignore = "slow tier"]
fn varied_statements_are_linearizable_during_every_admin_action() {
    let store = "postgres:statements=varied,two_phase=varied,max-value-size=9000";
    assert_statements_work(store, "register", "", "");
}

#[test]
#[ignore = "slow tier"]
fn postgres_is_valid_with_its_extreme_settings() {
    assert_extremes_are_valid("postgres", "list-append");
}

#[test]
#[ignore = "slow tier"]
fn every_schema_keeps_every_isolation_level() {
    let mut workloads =
        ["list-append", "delete", "counter", "rw-register", "register"].iter().cycle();
    for schema in schemas("postgres") {
        for level in ["read-committed", "repeatable-read", "serializable"] {
            let clients = "statements=varied,two_phase=varied,max-value-size=9000,filler_rows=300";
            let store = format!("postgres:isolation={level},{clients},{schema}");
            assert_statements_work(
                &store,
                workloads.next().unwrap(),
                "at 2.5s kill n1 for 50ms",
                "",
            );
        }
    }
}
