//! Tests of etcd in three network namespaces, without root. If etcd or namespaces are unavailable,
//! the tests report the missing prerequisite.

use rashomon_harness::results::Results;

use crate::support::{CommandOutput, TestDir, violations_in};

fn test(dir: &TestDir, store: &str, arguments: &[&str]) -> CommandOutput {
    let common = ["--nodes", "3", "--rate", "150"];
    dir.test_database(store, &[&common, arguments].concat())
}

#[test]
#[ignore = "slow tier"]
fn etcd_is_linearizable_under_partitions_kills_pauses_and_clock_drift() {
    let Some(dir) = TestDir::for_database("etcd") else { return };
    let schedule = "then wait 1s; then cut leader | rest; then wait 2s; then heal; then wait 1s; \
                    then kill leader; then wait 1s; then restart; then wait 1s; \
                    then pause random 1; then wait 1s; then resume; \
                    then clock-drift leader at 150%; then wait 1s; then steady";
    // On a busy machine each step can take seconds, so the run is much longer than its waits.
    let options = ["--nodes", "3", "--rate", "50", "--time-limit", "40s", "--schedule", schedule];
    let run = dir.test_database("etcd", &options);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    assert!(run.stdout.contains("4, all took effect"), "{}", run.full_output());
    assert!(run.stdout.contains("operations are linearizable"), "{}", run.full_output());
    assert!(dir.latest_run().join("nodes/n1/log").is_file(), "the node's log was not saved");
    assert!(dir.latest_run().join("report.html").is_file());
}

#[test]
#[ignore = "slow tier"]
fn compacting_the_log_makes_a_member_that_was_cut_off_need_a_snapshot() {
    let Some(dir) = TestDir::for_database("etcd") else { return };
    let schedule = "then transfer to n1; then wait for membership within 3s; then cut n3 | rest; \
                    then admin compact-log on n1; then wait for admin within 11s; then wait 1s; \
                    then heal";
    let arguments = ["--time-limit", "20s", "--rate", "10", "--schedule", schedule];
    let run = dir.test_database("etcd:snapshots=frequent", &arguments);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    let log = std::fs::read_to_string(dir.latest_run().join("nodes/n3/log")).expect("a log");
    assert!(log.contains("applying snapshot"), "{}", run.full_output());
}

/// etcd rejects membership changes during its first five seconds.
#[test]
#[ignore = "slow tier"]
fn etcd_is_linearizable_during_membership_changes() {
    let Some(dir) = TestDir::for_database("etcd") else { return };
    let schedule = "then wait 5.5s; then add; then wait for membership within 15s; \
                    then transfer to n2; then wait for membership within 5s; then retire leader";
    // On a busy machine a new member takes many seconds to start.
    let arguments = ["--time-limit", "30s", "--schedule", schedule];
    let run = test(&dir, "etcd", &arguments);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    assert!(run.stderr.contains("add n4: done"), "{}", run.full_output());
    assert!(run.stderr.contains("to be removed and shut down"), "{}", run.full_output());
    assert!(run.stdout.contains("operations are linearizable"), "{}", run.full_output());
}

/// A new member exits if it asks a restarting peer for the member list, which is incomplete until
/// that peer has replayed its log.
#[test]
#[ignore = "slow tier"]
fn a_member_that_fails_to_join_is_removed_again() {
    let Some(dir) = TestDir::for_database("etcd") else { return };
    let script = r#"#!/bin/sh
case $2 in *.taken) mkdir -p "$(sed -n 's/^data-dir: //p' "$2")/member/snap"; exit 1 ;; esac
exec etcd "$@"
"#;
    let executable = std::os::unix::fs::PermissionsExt::from_mode(0o755);
    std::fs::set_permissions(dir.write("etcd.sh", script), executable).unwrap();
    let store = "etcd:program=./etcd.sh,strict-reconfig-check=false";
    let run = test(&dir, store, &["--time-limit", "2s", "--schedule", "at 200ms add"]);
    // The run is UNKNOWN if its only fault did not take effect.
    assert!(matches!(run.code(), Some(0 | 3)), "{}", run.full_output());
    let log = std::fs::read_to_string(dir.latest_run().join("nodes/n1/log")).unwrap();
    assert!(log.contains("removed member"), "{}", run.full_output());
}

/// The partition delays the request until the new node is down. If that node joined during recovery,
/// the harness would not see it become the leader.
#[test]
fn a_member_that_is_killed_before_it_joins_stays_removed() {
    let store = "etcd:heartbeat-interval=20,strict-reconfig-check=false";
    let schedule = "at 200ms hold leader | rest; at 210ms add; at 400ms kill n4; at 600ms heal";
    let arguments = ["--time-limit", "7s", "--schedule", schedule];
    let Some(dir) = TestDir::for_database("etcd") else { return };
    let run = test(&dir, store, &arguments);
    assert!(matches!(run.code(), Some(0 | 3)), "{}", run.full_output());
}

/// A partitioned leader serves serializable reads from its local state. These stale reads are a
/// violation only with `--expect linearizable`.
#[test]
#[ignore = "slow tier"]
fn stale_serializable_reads_of_etcd_are_caught() {
    let Some(dir) = TestDir::for_database("etcd") else { return };
    let schedule = "every 3s from 1s until 9s cut leader | rest for 2s";
    let (store, arguments) =
        ("etcd:reads=serializable", ["--time-limit", "10s", "--schedule", schedule]);
    let expect = [&arguments[..], &["--expect", "linearizable", "--seed"]].concat();
    for run in violations_in(4, |seed| test(&dir, store, &[&expect[..], &[seed]].concat())) {
        let proofs = ["but that was stale", "must have been written before the other"];
        assert!(proofs.iter().any(|words| run.stdout.contains(words)), "{}", run.full_output());
        assert!(run.stdout.contains("documented serializable reads"), "{}", run.full_output());
    }
    let by_own_claims = test(&dir, store, &arguments);
    assert_eq!(
        by_own_claims.code(),
        Some(0),
        "serializable reads may be stale\n{}",
        by_own_claims.full_output()
    );
}

/// The user's configuration applies, except for names, addresses and paths.
#[test]
#[ignore = "slow tier"]
fn etcd_runs_with_the_configuration_of_the_user() {
    let Some(dir) = TestDir::for_database("etcd") else { return };
    let config = "name: mine\nheartbeat-interval: 50 # ms\nelection-timeout: 500\n\
                  listen-client-urls: https://10.9.8.7:1\n";
    let wal = dir.path().join("wal");
    dir.write("mine.yml", format!("{config}wal-dir: {}\n", wal.display()));
    let arguments = ["--config", "mine.yml", "--time-limit", "1s", "--nemesis", "none"];
    let run = test(&dir, "etcd:reads=linearizable", &arguments);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    assert!(!wal.exists(), "the run wrote to the user's WAL directory");
    let node = dir.latest_run().join("nodes/n2");
    let merged = std::fs::read_to_string(node.join("etcd.yml")).expect("the merged configuration");
    assert!(merged.starts_with("heartbeat-interval: 50 # ms\nelection-timeout: 500\nname: n2\n"));
    let plan =
        std::fs::read_to_string(dir.latest_run().join("plan.toml")).expect("plan.toml exists");
    let file = std::fs::canonicalize(dir.path().join("mine.yml")).expect("the file exists");
    assert!(plan.contains(&format!("etcd:config={}", file.display())), "{plan}");
    let missing_binary = dir.rashomon(&["test", "--store", "etcd", "--binary", "no/such/etcd"]);
    assert_eq!(missing_binary.code(), Some(2), "{}", missing_binary.full_output());
    assert!(
        missing_binary.stderr.contains("program=no/such/etcd: No such file"),
        "{}",
        missing_binary.stderr
    );
}

/// Uses only a store file, without the built-in etcd support.
#[test]
#[ignore = "slow tier"]
fn etcd_can_be_tested_with_a_store_file() {
    let Some(dir) = TestDir::for_database("etcd") else { return };
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/etcd.toml");
    // On a busy machine an election takes several attempts.
    let schedule = "at 0.5s cut leader | rest; at 9.5s heal";
    let arguments = ["-v", "--time-limit", "10s", "--workload", "delete", "--schedule", schedule];
    let run = test(&dir, file, &arguments);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    assert!(run.stdout.contains("(leader) and"), "{}", run.full_output());
    // Another election may follow when the old leader rejoins.
    let cut = run.stdout.lines().find(|line| line.contains("no messages between"));
    assert!(cut.is_some_and(|line| line.contains("elected")), "{}", run.full_output());
}

/// etcd reports a failed compare-and-set with status 200. A store file that overlooks this must
/// cause a setup error, not a violation.
#[test]
#[ignore = "slow tier"]
fn the_smoke_test_detects_a_failed_cas_that_the_store_file_treats_as_ok() {
    let Some(dir) = TestDir::for_database("etcd") else { return };
    let right = include_str!("../../../examples/etcd.toml")
        .replace(r#""VALUE","value":"{old|base64}""#, r#""MOD","mod_revision":"{version}""#)
        .replace("[read]\n", "[read]\nversion = \"/kvs/0/mod_revision\"\n");
    assert!(right.contains("{version}"));
    let wrong =
        right.lines().filter(|line| !line.contains("/succeeded")).collect::<Vec<_>>().join("\n");
    dir.write("right.toml", right);
    dir.write("wrong.toml", wrong);
    let arguments = ["--nemesis", "none", "--time-limit", "1s"];
    let run = test(&dir, "right.toml", &arguments);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    let run = dir.rashomon(&[&["test", "--store", "wrong.toml"], &arguments[..]].concat());
    assert_eq!(run.code(), Some(4), "{}", run.full_output());
    assert!(run.stderr.contains("`fail` in `[cas]`"), "{}", run.full_output());
}

#[test]
#[ignore = "slow tier"]
fn transactions_of_etcd_are_strictly_serializable() {
    let Some(dir) = TestDir::for_database("etcd") else { return };
    let schedule = "at 1s cut leader | rest; at 3s heal";
    let arguments = ["--workload", "list-append", "--time-limit", "4s", "--schedule", schedule];
    let run = test(&dir, "etcd", &arguments);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    assert!(
        run.stdout.contains("satisfy every guarantee: strict-serializable"),
        "{}",
        run.full_output()
    );
}

#[test]
#[ignore = "slow tier"]
fn faults_omitted_from_nemesis_all_are_reported_once() {
    let Some(dir) = TestDir::for_database("etcd") else { return };
    let run = test(&dir, "etcd", &["--time-limit", "1s", "--nemesis", "all"]);
    let note = "--nemesis all: skipping disk, which not every store claims to survive";
    assert_eq!(run.stderr.matches(note).count(), 1, "{}", run.full_output());
}

#[test]
fn options_that_etcd_does_not_support_are_rejected() {
    let dir = TestDir::new();
    for (arguments, word) in
        [(["--bug", "stale-read"], "no bugs can be planted"), (["--nodes", "9"], "runs on 1 to 7")]
    {
        let run = dir.rashomon(&[&["test", "--store", "etcd"], &arguments[..]].concat());
        assert_eq!(run.code(), Some(2), "{}", run.full_output());
        assert!(run.stderr.contains(word), "{}", run.full_output());
    }
}

/// The schedule avoids pauses, after which etcd expires leases early (docs/databases/etcd.md).
#[test]
#[ignore = "slow tier"]
fn locks_leases_and_watches_of_etcd_survive_a_node_crash() {
    let Some(dir) = TestDir::for_database("etcd") else { return };
    for (workload, f, tested) in [
        ("lock", "add", &["linearizable"][..]),
        ("lease", "renew", &["no-early-expiry", "no-revived-leases"]),
        ("watch", "put", &["in-order", "nothing-skipped", "no-events-from-nowhere"]),
        ("long-watch", "watch", &["nothing-late", "nothing-skipped", "no-events-from-nowhere"]),
    ] {
        let arguments = ["--workload", workload, "--time-limit", "4s", "--json"];
        let fault = ["--schedule", "at 3s kill n2"];
        let run = test(&dir, "etcd", &[&arguments[..], &fault].concat());
        assert_eq!(run.code(), Some(0), "{}", run.full_output());
        let results: Results = serde_json::from_str(&run.stdout).expect("results");
        assert!(results.functions.iter().any(|it| it.f == f && it.ok > 0), "{}", run.full_output());
        for name in tested {
            let row = results.guarantees.iter().find(|row| row.guarantee == *name);
            assert!(row.is_some_and(|row| row.given && row.tested > Some(0)), "{name}: {row:?}");
        }
    }
}

/// With fencing off, only etcd's lock keeps the clients from overwriting each other's writes. No
/// write may be lost, so the output must not warn that the lock does not ensure mutual exclusion.
#[test]
#[ignore = "slow tier"]
fn etcd_locks_give_mutual_exclusion_without_faults() {
    let arguments = ["--workload", "lock", "--time-limit", "1s", "--nemesis", "none", "-v"];
    let Some(dir) = TestDir::for_database("etcd") else { return };
    let run = test(&dir, "etcd:fencing=off", &arguments);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    assert!(!run.stdout.contains("does not ensure mutual exclusion"), "{}", run.full_output());
}

#[test]
#[ignore = "slow tier"]
fn a_failed_start_quotes_the_cause_and_not_the_usage_text() {
    use std::os::unix::fs::PermissionsExt;

    let Some(dir) = TestDir::for_database("etcd") else { return };
    dir.write("etcd", "#!/bin/sh\nexec etcd --no-such-flag\n");
    let executable = std::fs::Permissions::from_mode(0o755);
    std::fs::set_permissions(dir.path().join("etcd"), executable).unwrap();
    let run = dir.rashomon(&["test", "--store", "etcd", "--binary", "./etcd"]);
    assert_eq!(run.code(), Some(4), "{}", run.full_output());
    assert!(run.stderr.contains("not defined: -no-such-flag"), "{}", run.full_output());
}

/// Removing a link delay must not leave the link broken, even if a packet arrives during the
/// removal. etcd members send constantly, so this test exercises that race.
#[test]
#[ignore = "slow tier"]
fn a_member_is_reachable_again_after_its_links_were_slow() {
    let schedule = "at 500ms slow n1 | rest by 200ms for 1s";
    let arguments = ["--workload", "set", "--time-limit", "3s", "--schedule", schedule];
    let Some(dir) = TestDir::for_database("etcd") else { return };
    let run = dir.test_database("etcd", &arguments);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
}
