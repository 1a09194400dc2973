//! Tests of Redis with Sentinel and of Redis Cluster. A partitioned primary keeps acknowledging
//! writes, which are lost when it rejoins.

use crate::support::{TestDir, violations_in};

#[test]
#[ignore = "slow tier"]
fn a_partitioned_primary_loses_acknowledged_writes() {
    let Some(dir) = TestDir::for_database("redis") else { return };
    let schedule = "at 1s cut leader | rest; at 7s heal";
    let common = ["--workload", "set", "--time-limit", "8s", "--schedule", schedule];
    let common = [&common[..], &["--expect", "no-lost-writes", "--seed"]].concat();
    let test = |seed: &str| dir.test_database("redis", &[&common[..], &[seed]].concat());
    for run in violations_in(3, test) {
        assert!(run.stdout.contains("but no final read contains it"), "{}", run.full_output());
    }
}

/// A Redis Cluster primary accepts writes until it notices the partition, and by then a replica has
/// taken over.
#[test]
#[ignore = "slow tier"]
fn redis_cluster_loses_writes_acknowledged_by_a_partitioned_primary() {
    let Some(dir) = TestDir::for_database("redis") else { return };
    let store = "redis-cluster";
    let without_faults = ["--workload", "append", "--time-limit", "3s", "--nemesis", "none"];
    let run = dir.test_database(store, &without_faults);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    let common = ["--workload", "set", "--time-limit", "8s", "--expect", "no-lost-writes"];
    let cut = [&common[..], &["--schedule", "at 1s cut n1 | rest; at 7s heal", "--seed"]].concat();
    let test = |seed: &str| dir.test_database(store, &[&cut[..], &[seed]].concat());
    for run in violations_in(3, test) {
        assert!(run.stdout.contains("n1 had acknowledged"), "{}", run.full_output());
    }
}

/// Replicas resynchronise from a primary that restarted empty. The Redis documentation warns about
/// this.
#[test]
#[ignore = "slow tier"]
fn a_primary_without_persistence_wipes_its_replicas_when_killed() {
    let Some(dir) = TestDir::for_database("redis") else { return };
    // Settings that refer to another deployment must be ignored.
    let config = "save \"\"\nappendonly no\ndir /no/such/folder\nreplicaof 10.9.8.7 6379\n";
    let file = dir.write("memory.conf", config);
    let common = ["--workload", "set", "--time-limit", "4s", "--expect", "no-lost-writes"];
    let schedule = ["--schedule", "at 2s kill leader for 100ms"];
    let store = "redis:config=memory.conf";
    let run = dir.test_database(store, &[&common[..], &schedule].concat());
    assert_eq!(run.code(), Some(1), "{}", run.full_output());
    assert!(run.stdout.contains("restarted at"), "{}", run.full_output());
    let after_run = std::fs::read_to_string(file).expect("the file exists");
    assert_eq!(after_run, config, "the user's configuration file was modified");
}

#[test]
fn a_cluster_ignores_the_configured_state_file() {
    let Some(dir) = TestDir::for_database("redis") else { return };
    let file = dir.path().join("nodes.conf");
    dir.write("mine.conf", format!("cluster-config-file {}\n", file.display()));
    let arguments = ["--time-limit", "2s", "--nemesis", "none"];
    let store = "redis-cluster:config=mine.conf";
    let run = dir.test_database(store, &arguments);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    assert!(!file.exists());
}
