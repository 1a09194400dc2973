//! After a fault, every node of a store file with `lead` steps leads once and is read again.

use crate::support::{Need, TestDir};

const HAND_OVER: &str = "ln -s {number} next && mv -T next leader";
const KILL: &str = "at 1.2s kill n2 for 50ms";

/// Tests `forwarding.py`, which n1 leads at first. Asserts the exit code, and the nodes that were
/// asked to take over.
#[track_caller]
fn assert_rotation(bug: &str, lead: &str, options: &[&str], code: i32, asked: &str) {
    let Some(dir) = TestDir::with(&[Need::Sandbox, Need::Python]) else { return };
    let python = dir.python();
    dir.write("forwarding.py", include_str!("../nodes/forwarding.py"));
    std::os::unix::fs::symlink("1", dir.path().join("leader")).expect("a link");
    let record = dir.write("asked", "");
    let store = format!(
        r#"
start = "{python} -I -S forwarding.py {{address}} {{number}} {bug}"
confine = false
read.request = "GET /{{key}}"
add = {{ request = "POST /{{key}}", body = "{{value}}" }}
leader = {{ request = "GET /status", is = "= yes" }}
members.lead = [{{ run = "echo {{node}} >>asked; {lead}" }}]
"#
    );
    dir.write("store.toml", store);
    let test = "test --store store.toml --workload set --rate 30 --time-limit 2s".split(' ');
    let run = dir.rashomon(&Vec::from_iter(test.chain(options.iter().copied())));
    assert_eq!(run.code(), Some(code), "{}", run.full_output());
    let record = std::fs::read_to_string(record).expect("the file exists");
    let mut nodes = Vec::from_iter(record.lines());
    nodes.dedup();
    assert!(nodes.join(" ").starts_with(asked), "{record}");
    assert_eq!(nodes.is_empty(), asked.is_empty(), "{record}");
}

#[test]
fn data_that_only_a_follower_has_lost_is_found() {
    assert_rotation("forget", HAND_OVER, &["--schedule", KILL], 1, "n2");
}

#[test]
#[ignore = "slow tier"]
fn a_failed_hand_over_is_no_violation() {
    assert_rotation("forget", "false", &["--schedule", KILL], 0, "n2 n3");
}

#[test]
#[ignore = "slow tier"]
fn a_correct_store_passes_and_hands_over_only_after_a_fault() {
    assert_rotation("none", HAND_OVER, &["--schedule", KILL], 0, "n2 n3");
    assert_rotation("none", HAND_OVER, &["--nemesis", "none"], 0, "");
}

#[test]
#[ignore = "slow tier"]
fn a_weak_store_is_compared_under_each_leader() {
    let options = ["--schedule", KILL, "--expect", "no-lost-writes", "--recovery-timeout", "5s"];
    assert_rotation("none", HAND_OVER, &options, 0, "n2 n3");
    assert_rotation("forget", HAND_OVER, &options, 1, "n2 n3");
}
