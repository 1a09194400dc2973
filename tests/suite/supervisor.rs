//! The supervisor holds unmodified programs at their disk calls, functions and log lines.

use rashomon_checker::history::read_file;
use rashomon_harness::run::hits_in;
use rashomon_nemesis::SeenPoint;

use crate::support::{Bench, Finished};

/// A point, and the stack there.
type Hit = (String, Vec<String>);

/// Runs one node, and returns the run with each point that was hit and its stack.
fn run(bench: &Bench, store: &str, schedule: &str) -> Option<(Finished, Vec<Hit>)> {
    let arguments = ["--nodes", "1", "--rate", "50", "--time-limit", "8s", "--schedule", schedule];
    let run = bench.test_installed(store, &arguments)?;
    assert!(matches!(run.code(), Some(0 | 3)), "{}", run.everything());
    let events = read_file(&bench.latest().join("history.jsonl")).unwrap().events;
    let hits = hits_in(&events).into_iter().map(|hit| (hit.point.to_string(), hit.stack));
    Some((run, hits.collect()))
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn a_stripped_go_program_is_held_at_a_call_a_function_and_a_log_line() {
    let bench = Bench::new();
    let schedule = "list crash-points\n\
        when n1 calls fdatasync on wal/* in WAL.Save hold 20ms then continue\n\
        when n1 enters storeTxnWrite.put hold 20ms then pause n1 for 100ms\n\
        at 1s kill n1 for 100ms\n\
        when n1 logs \"restarting\" then continue\n\
        when n1 enters noSuchFunction then kill n1";
    let Some((run, hits)) = run(&bench, "etcd", schedule) else { return };
    let stack = |point: &str| hits.iter().find(|hit| hit.0.starts_with(point)).map(|hit| &hit.1);
    let has = |point, function: &str| stack(point).is_some_and(|it| it.contains(&function.into()));
    assert!(has("calls fdatasync", "wal.WAL.sync"), "{hits:?}\n{}", run.everything());
    assert!(has("enters store", "mvcc.storeTxnWrite.put"), "{hits:?}");
    assert!(stack("logs").is_some() && hits.len() == 3, "{hits:?}");
    assert!(run.stderr.contains("no function `noSuchFunction`"), "{}", run.everything());

    let listed = std::fs::read(bench.latest().join("crash-points.json")).unwrap();
    let listed: Vec<SeenPoint> = serde_json::from_slice(&listed).unwrap();
    let seen = |name: &str| listed.iter().find(|it| it.point.to_string() == name).expect(name);
    let rename = seen("calls rename on member/wal");
    assert_eq!((rename.first_start, rename.recovery, rename.work), (1, 0, 0));
    assert!(seen("enters wal.Open").recovery + seen("enters wal.Open").work > 0);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn a_forked_backend_is_held_and_a_failed_sync_loses_nothing() {
    let schedule = "when n1 enters CommitTransactionCommand hold 10ms then continue\n\
        at 1s when n1 calls fdatasync on pg_wal/* then fail EIO";
    let bench = Bench::new();
    let Some((run, hits)) = run(&bench, "postgres", schedule) else { return };
    assert_eq!(hits.len(), 2, "{hits:?}\n{}", run.everything());
    let log = std::fs::read_to_string(bench.latest().join("nodes/n1/log")).unwrap();
    assert!(log.contains("could not fdatasync") && log.contains("Input/output error"), "{log}");
}
