//! Tests that each isolation level holds under all faults, and that the anomalies it permits are
//! detected.

use rashomon_checker::VerdictKind;
use rashomon_checker::internal::verdict::guarantees::Status;
use rashomon_harness::internal::judge::check::{Scope, judge_events};

use super::*;
use crate::output::recorded::RecordOptions;
use crate::scenario::settings::Settings;
use crate::verdict::check::run_seed;

/// Returns the guarantees that the store does not claim and that at least one seed violates.
fn violated_guarantees(store: &str, name: &str) -> BTreeSet<String> {
    let profile = profile(store, 5);
    let settings = Settings { profile: profile.clone(), ..settings(workload(name), "all", None) };
    let mut violated_guarantees = BTreeSet::new();
    for seed in 1..=seeds(9) {
        let CheckedRun { scenario, recorded, judged, .. } =
            run_seed(&settings, seed, RecordOptions::NOTHING).expect("the run completes");
        let results = &judged.results;
        assert_ne!(results.verdict, VerdictKind::Violation, "{store}, {seed}: {}", results.why);
        let (plan, scope) = (scenario.plan(&profile), Scope::simulated(true));
        let judged = judge_events(&plan, &recorded.events, recorded.recovery, &scope);
        let rows = judged.expect("the history can be checked").results.guarantees;
        let broken = rows.iter().filter(|row| row.verdict == Status::Violated);
        violated_guarantees.extend(broken.map(|row| row.guarantee.to_string()));
    }
    violated_guarantees
}

#[test]
#[ignore = "gate"]
fn each_isolation_level_holds_and_permits_its_known_anomalies() {
    let serializable = ["serializable", "strict-serializable"].map(str::to_owned);
    let mut more = BTreeSet::from(serializable.clone());
    more.insert("snapshot-isolation".to_owned());
    assert_eq!(violated_guarantees("raft:isolation=read-committed", "list-append"), more);
    assert_eq!(violated_guarantees("raft:isolation=snapshot", "write-skew"), serializable.into());
    for store in ["raft", "raft:isolation=serializable"] {
        for workload in ["list-append", "write-skew"] {
            assert_eq!(
                violated_guarantees(store, workload),
                BTreeSet::new(),
                "{store}, {workload}"
            );
        }
    }
}
