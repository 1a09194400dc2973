//! Tests of NATS JetStream: as documented, writes are durable and reads may be stale.

use crate::support::TestDir;

/// Partitions long enough to elect a new leader are not tested here; see docs/databases/nats.md.
#[test]
#[ignore = "slow tier"]
fn nats_writes_survive_node_kills() {
    let Some(dir) = TestDir::for_database("nats") else { return };
    let schedule = "at 1s kill random 1 for 1s; at 4s kill random 1 for 1s";
    let arguments = ["--workload", "register", "--time-limit", "7s", "--schedule", schedule];
    let run = dir.test_database("nats", &arguments);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    assert!(run.stdout.contains("2, all took effect"), "{}", run.full_output());
    assert!(run.stdout.contains("satisfy every guarantee"), "{}", run.full_output());
}

/// The violation is usually a stale read. Sometimes NATS 2.9 first applies two conditional writes
/// with the same revision (nats-server#4320).
#[test]
#[ignore = "slow tier"]
fn nats_is_not_linearizable_with_slow_links() {
    let Some(dir) = TestDir::for_database("nats") else { return };
    // The delay makes replicas learn of a write after the client does.
    let schedule = "at 1s slow leader | rest by 200ms; at 7s heal";
    let arguments = ["--time-limit", "8s", "--expect", "linearizable", "--schedule", schedule];
    let run = dir.test_database("nats", &arguments);
    assert_eq!(run.code(), Some(1), "{}", run.full_output());
    assert!(run.stdout.contains("<- cannot be linearized"), "{}", run.full_output());
}

/// The user's configuration applies, except for names, addresses and paths.
#[test]
#[ignore = "slow tier"]
fn nats_runs_with_the_configuration_of_the_user() {
    let Some(dir) = TestDir::for_database("nats") else { return };
    let config = "server_name: mine\nmax_payload: 2MB\ncluster {\n  name: other\n}\n\
                  jetstream { # store_dir: the streams\n store_dir: mine, max_mem: 64MB }\nlisten: 10.9.8.7:1\n";
    dir.write("mine.conf", config);
    let arguments = ["--time-limit", "1s", "--nemesis", "none", "--workload", "bank"];
    let store = "nats:replicas=1,config=mine.conf";
    let run = dir.test_database(store, &arguments);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    let node = dir.latest_run().join("nodes/n2");
    let merged = std::fs::read_to_string(node.join("nats.conf")).expect("the merged configuration");
    let kept = "max_payload: 2MB\njetstream {\nmax_mem: 64MB\n}\n";
    assert!(merged.starts_with(kept), "{merged}");
    assert!(!dir.path().join("mine").exists());
    assert!(merged.contains("\nserver_name: n2\n") && !merged.contains("other"), "{merged}");
}

#[test]
fn a_nats_stream_meets_the_guarantees_of_a_log() {
    let arguments = ["--workload", "log", "--time-limit", "2s", "--nemesis", "none", "-v"];
    let Some(dir) = TestDir::for_database("nats") else { return };
    let run = dir.test_database("nats", &arguments);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    for property in ["no-lost-messages", "in-order", "nothing-skipped"] {
        let is_tested = |line: &str| line.contains(property) && line.contains("held, tested");
        assert!(run.stdout.lines().any(is_tested), "{}", run.full_output());
    }
}
