//! Redis with Sentinel: a server that is cut off goes on acknowledging writes, which are lost when it comes back.

use crate::support::{Bench, violations_in};

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn a_server_that_is_cut_off_loses_acknowledged_writes() {
    let bench = Bench::new();
    let schedule = "at 1s cut leader | rest; at 7s heal";
    let common = ["--workload", "set", "--time-limit", "8s", "--schedule", schedule];
    let common = [&common[..], &["--expect", "no-lost-writes", "--seed"]].concat();
    let test = |seed: &str| bench.test_installed("redis", &[&common[..], &[seed]].concat());
    for run in violations_in(3, test) {
        assert!(run.stdout.contains("but it is nowhere in the end"), "{}", run.everything());
    }
}

/// A server of a cluster takes writes until it notices that it is alone, and a copy of it has taken over by then.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn a_cluster_loses_what_a_server_acknowledges_alone() {
    let bench = Bench::new();
    let store = "redis-cluster";
    let sound = ["--workload", "append", "--time-limit", "3s", "--nemesis", "none"];
    let Some(run) = bench.test_installed(store, &sound) else { return };
    assert_eq!(run.code(), Some(0), "{}", run.everything());
    let common = ["--workload", "set", "--time-limit", "8s", "--expect", "no-lost-writes"];
    let cut = [&common[..], &["--schedule", "at 1s cut n1 | rest; at 7s heal", "--seed"]].concat();
    let test = |seed: &str| bench.test_installed(store, &[&cut[..], &[seed]].concat());
    for run in violations_in(3, test) {
        assert!(run.stdout.contains("n1 had confirmed"), "{}", run.everything());
    }
}

/// Copies follow a server that has lost everything. Redis's documentation warns of that.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn a_server_without_persistence_wipes_its_copies_when_it_is_killed() {
    let bench = Bench::new();
    // What belongs to another cluster is left out.
    let config = "save \"\"\nappendonly no\ndir /no/such/folder\nreplicaof 10.9.8.7 6379\n";
    let file = bench.write("memory.conf", config);
    let common = ["--workload", "set", "--time-limit", "4s", "--expect", "no-lost-writes"];
    let schedule = ["--schedule", "at 2s kill leader for 100ms"];
    let store = "redis:config=memory.conf";
    let Some(run) = bench.test_installed(store, &[&common[..], &schedule].concat()) else { return };
    assert_eq!(run.code(), Some(1), "{}", run.everything());
    assert!(run.stdout.contains("came back at"), "{}", run.everything());
    let left = std::fs::read_to_string(file).expect("it is the user's");
    assert_eq!(left, config, "servers write to their configuration");
}

#[test]
fn a_cluster_ignores_the_configured_state_file() {
    let bench = Bench::new();
    let file = bench.path().join("nodes.conf");
    bench.write("mine.conf", format!("cluster-config-file {}\n", file.display()));
    let arguments = ["--time-limit", "2s", "--nemesis", "none"];
    let store = "redis-cluster:config=mine.conf";
    let Some(run) = bench.test_installed(store, &arguments) else { return };
    assert_eq!(run.code(), Some(0), "{}", run.everything());
    assert!(!file.exists());
}
