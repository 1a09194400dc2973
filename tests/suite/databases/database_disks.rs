//! Tests of external databases under power loss and full disks. Giving each node its own disk needs
//! root; without root, the tests report the missing prerequisite.

use crate::support::TestDir;

/// Runs `store` with the disk faults of `schedule`, and asserts that it loses no acknowledged
/// write.
fn assert_no_acknowledged_write_is_lost(store: &str, schedule: &str) {
    let dir = TestDir::new();
    let plan = ["--rate", "150", "--time-limit"];
    if dir.test_database(store, &[&plan[..], &["1s", "--nemesis", "none"]].concat()).is_none() {
        return;
    }
    let schedule = ["5s", "--schedule", schedule];
    let run = dir.rashomon(&[&["test", "--store", store][..], &plan, &schedule].concat());
    let users = std::fs::read_to_string("/proc/self/uid_map").unwrap_or_default();
    let is_initial_namespace = users.split_whitespace().eq(["0", "0", "4294967295"]);
    let is_root = is_initial_namespace && rustix::process::geteuid().is_root();
    // For root, the only acceptable reason to skip is that disks cannot be created or mounted.
    let skip_reasons = if is_root { ["mount", "mkfs.ext4"] } else { ["needs root"; 2] };
    if run.code() != Some(0) && skip_reasons.iter().any(|word| run.stderr.contains(word)) {
        rashomon_prerequisite::missing(run.stderr.trim());
        return;
    }
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    assert!(run.stdout.contains("1, all took effect"), "{}", run.full_output());
}

#[test]
#[ignore = "slow tier"]
fn etcd_survives_a_power_loss_on_all_nodes() {
    assert_no_acknowledged_write_is_lost("etcd", "at 2s unplug everyone; at 3s restart");
}

/// PostgreSQL requires an empty data directory, and syncs before it acknowledges.
#[test]
#[ignore = "slow tier"]
fn postgresql_survives_a_power_loss() {
    assert_no_acknowledged_write_is_lost("postgres", "at 2s unplug everyone; at 3s restart");
}

/// Most nodes exit when the disk is full, and are restarted once there is space.
#[test]
#[ignore = "slow tier"]
fn etcd_survives_full_disks() {
    assert_no_acknowledged_write_is_lost("etcd", "at 1s fill everyone; at 3s clear");
}
