//! Tests that the supervisor suspends unmodified binaries at disk system calls, functions and log
//! lines.

use rashomon_checker::internal::history::read::read_file;
use rashomon_harness::internal::events::crash_points::hits_in;
use rashomon_nemesis::internal::language::fault::crash_point::SeenPoint;

use crate::support::{CommandOutput, TestDir};

/// A crash point that was hit, and its stack trace.
type Hit = (String, Vec<String>);

/// Runs one node, and returns the run together with the crash points that were hit.
fn run(dir: &TestDir, store: &str, schedule: &str) -> (CommandOutput, Vec<Hit>) {
    let arguments = ["--nodes", "1", "--rate", "50", "--time-limit", "8s", "--schedule", schedule];
    let run = dir.test_database(store, &arguments);
    assert!(matches!(run.code(), Some(0 | 3)), "{}", run.full_output());
    let events = read_file(&dir.latest_run().join("history.jsonl")).unwrap().events;
    let hits = hits_in(&events).into_iter().map(|hit| (hit.point.to_string(), hit.stack));
    (run, hits.collect())
}

#[test]
#[ignore = "slow tier"]
fn a_stripped_go_binary_is_suspended_at_a_system_call_a_function_and_a_log_line() {
    let Some(dir) = TestDir::for_database("etcd") else { return };
    let schedule = "list crash-points\n\
        when n1 calls fdatasync on wal/* in WAL.Save hold 20ms then continue\n\
        when n1 enters storeTxnWrite.put hold 20ms then pause n1 for 100ms\n\
        at 1s kill n1 for 100ms\n\
        when n1 logs \"restarting\" then continue\n\
        when n1 enters noSuchFunction then kill n1";
    let (run, hits) = run(&dir, "etcd", schedule);
    let stack = |point: &str| hits.iter().find(|hit| hit.0.starts_with(point)).map(|hit| &hit.1);
    let has = |point, function: &str| stack(point).is_some_and(|it| it.contains(&function.into()));
    assert!(has("calls fdatasync", "wal.WAL.sync"), "{hits:?}\n{}", run.full_output());
    assert!(has("enters store", "mvcc.storeTxnWrite.put"), "{hits:?}");
    assert!(stack("logs").is_some() && hits.len() == 3, "{hits:?}");
    assert!(run.stderr.contains("no function `noSuchFunction`"), "{}", run.full_output());

    let listed = std::fs::read(dir.latest_run().join("crash-points.json")).unwrap();
    let listed: Vec<SeenPoint> = serde_json::from_slice(&listed).unwrap();
    let seen = |name: &str| listed.iter().find(|it| it.point.to_string() == name).expect(name);
    let rename = seen("calls rename on member/wal");
    assert_eq!((rename.first_start, rename.recovery, rename.work), (1, 0, 0));
    assert!(seen("enters wal.Open").recovery + seen("enters wal.Open").work > 0);
}

#[test]
#[ignore = "slow tier"]
fn a_forked_backend_is_suspended_and_a_failed_fsync_loses_nothing() {
    let schedule = "when n1 enters CommitTransactionCommand hold 10ms then continue\n\
        at 1s when n1 calls fdatasync on pg_wal/* then fail EIO";
    let Some(dir) = TestDir::for_database("postgres") else { return };
    let (run, hits) = run(&dir, "postgres", schedule);
    assert_eq!(hits.len(), 2, "{hits:?}\n{}", run.full_output());
    let log = std::fs::read_to_string(dir.latest_run().join("nodes/n1/log")).unwrap();
    assert!(log.contains("could not fdatasync") && log.contains("Input/output error"), "{log}");
}
