//! Databases of others whose machines lose power, or whose disks are full. Only root can give them disks of their own;
//! where that is not possible, the tests say so.

use crate::support::Bench;

/// Runs a store whose disks fail by this schedule while clients write; it must have all that it has confirmed.
fn keeps_what_it_has_confirmed(store: &str, schedule: &str) {
    let bench = Bench::new();
    let plan = ["--rate", "150", "--time-limit"];
    if bench.test_installed(store, &[&plan[..], &["1s", "--nemesis", "none"]].concat()).is_none() {
        return;
    }
    let schedule = ["5s", "--schedule", schedule];
    let run = bench.rashomon(&[&["test", "--store", store][..], &plan, &schedule].concat());
    let users = std::fs::read_to_string("/proc/self/uid_map").unwrap_or_default();
    let is_whole = users.split_whitespace().eq(["0", "0", "4294967295"]);
    let is_root = is_whole && rustix::process::geteuid().is_root();
    // Root can always do this, unless the machine has no loop devices.
    let lacks_disks = if is_root { ["mount", "mkfs.ext4"] } else { ["needs root"; 2] };
    if run.code() != Some(0) && lacks_disks.iter().any(|word| run.stderr.contains(word)) {
        rashomon_prerequisite::missing(run.stderr.trim());
        return;
    }
    assert_eq!(run.code(), Some(0), "{}", run.everything());
    assert!(run.stdout.contains("1, all took effect"), "{}", run.everything());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn etcd_outlasts_a_power_failure_everywhere() {
    keeps_what_it_has_confirmed("etcd", "at 2s unplug everyone; at 3s restart");
}

/// It wants an empty folder, and syncs before it answers.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn postgresql_outlasts_a_power_failure() {
    keeps_what_it_has_confirmed("postgres", "at 2s unplug everyone; at 3s restart");
}

/// Most of its nodes end, and are started again when there is room.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn etcd_outlasts_full_disks() {
    keeps_what_it_has_confirmed("etcd", "at 1s fill everyone; at 3s clear");
}
