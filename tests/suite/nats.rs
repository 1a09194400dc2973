//! NATS JetStream: writes last, and reads may be old, as its documentation says.

use crate::support::Bench;

/// Partitions that last until there is another leader are left to docs/findings/nats.md.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn writes_of_nats_last_when_nodes_are_killed() {
    let bench = Bench::new();
    let schedule = "at 1s kill random 1 for 1s; at 4s kill random 1 for 1s";
    let arguments = ["--workload", "register", "--time-limit", "7s", "--schedule", schedule];
    let Some(run) = bench.test_installed("nats", &arguments) else { return };
    assert_eq!(run.code(), Some(0), "{}", run.everything());
    assert!(run.stdout.contains("2, all took effect"), "{}", run.everything());
    assert!(run.stdout.contains("keep every guarantee"), "{}", run.everything());
}

/// Mostly a read is stale. Now and then NATS 2.9 carries out two conditional writes of the same revision
/// (nats-server#4320), which shows first then.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn nats_is_not_linearizable_with_slow_links() {
    let bench = Bench::new();
    // A replica has heard of a write a while after its client.
    let schedule = "at 1s slow leader | rest by 200ms; at 7s heal";
    let arguments = ["--time-limit", "8s", "--expect", "linearizable", "--schedule", schedule];
    let Some(run) = bench.test_installed("nats", &arguments) else { return };
    assert_eq!(run.code(), Some(1), "{}", run.everything());
    assert!(run.stdout.contains("<- cannot be placed"), "{}", run.everything());
}

/// The user's configuration holds, but for names and places.
#[test]
fn nats_is_tested_as_the_user_configures_it() {
    let bench = Bench::new();
    let config = "server_name: mine\nmax_payload: 2MB\ncluster {\n  name: other\n}\n\
                  jetstream { # store_dir: the streams\n store_dir: mine, max_mem: 64MB }\nlisten: 10.9.8.7:1\n";
    bench.write("mine.conf", config);
    let arguments = ["--time-limit", "1s", "--nemesis", "none", "--workload", "bank"];
    let store = "nats:replicas=1,config=mine.conf";
    let Some(run) = bench.test_installed(store, &arguments) else { return };
    assert_eq!(run.code(), Some(0), "{}", run.everything());
    let node = bench.latest().join("nodes/n2");
    let merged = std::fs::read_to_string(node.join("nats.conf")).expect("it is kept with the run");
    let kept = "max_payload: 2MB\njetstream {\nmax_mem: 64MB\n}\n";
    assert!(merged.starts_with(kept), "{merged}");
    assert!(!bench.path().join("mine").exists());
    assert!(merged.contains("\nserver_name: n2\n") && !merged.contains("other"), "{merged}");
}

#[test]
fn a_stream_of_nats_is_a_log() {
    let arguments = ["--workload", "log", "--time-limit", "2s", "--nemesis", "none", "-v"];
    let Some(run) = Bench::new().test_installed("nats", &arguments) else { return };
    assert_eq!(run.code(), Some(0), "{}", run.everything());
    for property in ["no-lost-messages", "in-order", "nothing-skipped"] {
        let is_tested = |line: &str| line.contains(property) && line.contains("held, tested");
        assert!(run.stdout.lines().any(is_tested), "{}", run.everything());
    }
}
