//! Bugs in elections and leases that take several strikes in the right order, caught in real processes: with
//! long election time-outs the order is right also on a busy machine.

use crate::support::{Bench, violations_in};

/// Requires that some of `runs` runs with `bug` have a violation, and that a run without it has none.
fn only_the_bug_is_caught(bug: &str, runs: u32, options: &str, steps: &str) {
    let bench = Bench::new();
    let sound: Vec<&str> =
        ["test", "--schedule", steps].into_iter().chain(options.split_whitespace()).collect();
    violations_in(runs, |seed| {
        Some(bench.rashomon(&[&sound[..], &["--bug", bug, "--seed", seed]].concat()))
    });
    let run = bench.rashomon(&sound);
    assert_eq!(run.code(), Some(0), "{}", run.everything());
}

/// Two candidates in one term ask the only voter that both reach. It is killed when it has voted for one of
/// them, and before it has an entry of that one, which would keep it from voting for the other; that one asks
/// again when it is back.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn a_voter_that_forgets_its_vote_is_caught_when_it_is_killed() {
    let steps = "at 2s kill n3 for 200ms; at 2s cut n1 | n2 for 3.6s; at 2s slow n1, n2 -> n3 by 400ms; \
                 at 2.1s leap n1, n2 by 3.1s; at 2.9s leap n1 by 3.1s; at 3.4s leap n2 by 3.1s; \
                 at 4.4s kill n3 for 50ms; at 4.4s cut leader -> n3";
    let common = "--store raft:election=2s..3s --nodes 3 --workload append --time-limit 8s";
    // How long messages take is left to chance, and whose request arrives between the kill and the entry.
    only_the_bug_is_caught("vote-forgotten", 12, common, steps);
}

/// The leader's clock is slow, all others' are fast, each by as much as a lease has to bear. Where it does not
/// bear that, a leader that is cut off still reads by its lease when another is elected and writes.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn a_lease_without_a_margin_for_clocks_is_caught_when_they_drift() {
    let steps = "at 0.5s drift everyone at 105%; at 0.5s drift n1 at 95%; at 1s transfer to n1; \
                 at 2.5s cut n1 | rest";
    let common = "--store raft:reads=lease,election=9.8s..10s --nodes 3 --workload register --concurrency 150 \
                  --client-links --time-limit 13.5s";
    // A client has to read at the old leader between the new one's first write and the end of the lease: at most
    // a tenth of the election time-out, and less on a busy machine. So that is as long as it may be.
    only_the_bug_is_caught("lease-without-margin", 8, common, steps);
}
