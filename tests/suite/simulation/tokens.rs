//! Tests the tokens example: every snapshot conserves the tokens, and planted snapshot bugs are
//! detected.

use rashomon_stores::internal::observe::mutants::Bug;

use crate::support::seeds;

#[path = "../../../examples/tokens/audit.rs"]
mod audit;
#[path = "../../../examples/tokens/core.rs"]
mod core;

fn count(audit: &audit::Audit, label: &str) -> u64 {
    let found = audit.seen.iter().find(|(known, _)| *known == label);
    found.map_or(0, |(_, times)| *times)
}

#[test]
#[ignore = "slow tier"]
fn every_snapshot_conserves_the_tokens() {
    let (violations, total) =
        audit::audit_all(1..=seeds(240), None, false).expect("the simulations run");
    assert_eq!(violations, []);
    assert!(count(&total, "audited") > seeds(1_000), "{total:?}");
    for label in [
        "audited with tokens on their way",
        "snapshots void by a crash",
        "snapshots given up",
        "crashes that lost unsynced data",
        "pauses",
    ] {
        assert!(count(&total, label) > 0, "no {label}: {total:?}");
    }
}

#[test]
#[ignore = "slow tier"]
fn every_planted_snapshot_bug_is_detected() {
    for bug in Bug::ALL {
        let (violations, _) =
            audit::audit_all(1..=240, Some(bug), true).expect("the simulations run");
        assert_eq!(violations.len(), 1, "{bug} was not detected");
        assert!(violations[0].1.starts_with("conservation: "), "{bug}: {violations:?}");
    }
}

#[test]
fn a_seed_reproduces_its_snapshots() {
    for seed in [3, 4] {
        let runs = [0, 1].map(|_| audit::audit(seed, None).expect("the simulation runs"));
        assert_eq!(runs[0].seen, runs[1].seen);
        assert!(runs[0].violation.is_none() && audit::is_fault_free(seed) == (seed == 4));
    }
    let violations =
        [0, 1].map(|_| audit::audit(4, Some(Bug::ChannelForgotten)).expect("the simulation runs"));
    assert!(
        violations[0].violation.is_some() && violations[0].violation == violations[1].violation
    );
}
