//! Tests of external databases under power loss and full disks. Giving each node its own disk needs
//! root; without root, the tests report the missing prerequisite.

use crate::support::{Need, TestDir};

/// Runs `store` with the disk faults of `schedule`, and asserts that it loses no acknowledged
/// write.
fn assert_no_acknowledged_write_is_lost(store: &str, schedule: &str) {
    let Some(dir) = TestDir::for_database(store) else { return };
    let plan = ["--rate", "150", "--time-limit"];
    if !rashomon_prerequisite::has(&[Need::Disks]) {
        return;
    }
    let schedule = ["5s", "--schedule", schedule];
    let run = dir.rashomon(&[&["test", "--store", store][..], &plan, &schedule].concat());
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    assert!(run.stdout.contains("1, all took effect"), "{}", run.full_output());
}

#[test]
#[ignore = "slow tier"]
fn etcd_survives_a_power_loss_on_all_nodes() {
    assert_no_acknowledged_write_is_lost("etcd", "at 2s power-loss everyone; at 3s restart");
}

/// PostgreSQL requires an empty data directory, and syncs before it acknowledges.
#[test]
#[ignore = "slow tier"]
fn postgresql_survives_a_power_loss() {
    assert_no_acknowledged_write_is_lost("postgres", "at 2s power-loss everyone; at 3s restart");
}

/// Most nodes exit when the disk is full, and are restarted once there is space.
#[test]
#[ignore = "slow tier"]
fn etcd_survives_full_disks() {
    assert_no_acknowledged_write_is_lost("etcd", "at 1s full-disk everyone; at 3s clear");
}
