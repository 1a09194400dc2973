//! Catches election and lease bugs that need several faults in a precise order, on real processes.
//! Long election timeouts preserve that order on a busy machine.

use crate::support::{TestDir, violations_in};

/// Asserts that at least one of `runs` runs with `bug` has a violation, and that a run without the
/// bug has none.
fn assert_only_the_bug_is_caught(bug: &str, runs: u32, options: &str, steps: &str) {
    let dir = TestDir::new();
    let without_bug: Vec<&str> =
        ["test", "--schedule", steps].into_iter().chain(options.split_whitespace()).collect();
    violations_in(runs, |seed| {
        dir.rashomon(&[&without_bug[..], &["--bug", bug, "--seed", seed]].concat())
    });
    let run = dir.rashomon(&without_bug);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
}

/// Two candidates in the same term request a vote from the only voter that both can reach. The
/// voter is killed after voting for the first, but before receiving a log entry from it, which
/// would rule out a vote for the second. The second candidate retries after the voter restarts.
#[test]
#[ignore = "slow tier"]
fn a_voter_that_forgets_its_vote_is_caught_when_it_is_killed() {
    let steps = "at 2s kill n3 for 200ms; at 2s cut n1 | n2 for 3.6s; at 2s slow n1, n2 -> n3 by 400ms; \
                 at 2.1s clock-jump n1, n2 by 3.1s; at 2.9s clock-jump n1 by 3.1s; at 3.4s clock-jump n2 by 3.1s; \
                 at 4.4s kill n3 for 50ms; at 4.4s cut leader -> n3";
    let common = "--store raft:election=2s..3s --nodes 3 --workload append --time-limit 8s";
    // Several runs are needed: message timing decides which request arrives between the kill and
    // the log entry.
    assert_only_the_bug_is_caught("vote-forgotten", 12, common, steps);
}

/// The leader's clock runs slow and all others run fast, by the maximum drift that a lease must
/// tolerate. Without a safety margin, a partitioned leader still serves lease reads after a new
/// leader has accepted writes.
#[test]
#[ignore = "slow tier"]
fn clock_drift_exposes_a_lease_without_a_safety_margin() {
    let steps = "at 0.5s clock-drift everyone at 105%; at 0.5s clock-drift n1 at 95%; at 1s transfer to n1; \
                 at 2.5s cut n1 | rest";
    let common = "--store raft:reads=lease,election=9.8s..10s --nodes 3 --workload register --concurrency 150 \
                  --client-links --time-limit 13.5s";
    // A client must read from the old leader between the new leader's first write and the end of
    // the lease. That window is at most a tenth of the election timeout, and less on a busy
    // machine, so the timeout is set to its maximum.
    assert_only_the_bug_is_caught("lease-without-margin", 8, common, steps);
}
