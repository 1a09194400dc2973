//! Released items that a later version broke, mostly paths of 92e839f that 41b64f6 lacked. Compiling this file proves
//! that they work again.
//!
//! `sim::labs` needs a feature, and is covered by the example `raft_labs`.
#![allow(deprecated, unused_imports, reason = "importing each path is the test")]

use rashomon::campaign::chronicle::{
    FaultSpan as _, LeaderChange as _, befell as _, bit as _, faults as _, final_reads as _,
    healed as _, leader_changes as _, leads as _, struck as _,
};
use rashomon::campaign::judge::{JudgeError as _, Judged as _, judge as _, judge_events as _};
use rashomon::campaign::plan::{Election as _, Plan as _, WorkloadName as _};
use rashomon::campaign::run_dir::{RunDir as _, left_below as _};
use rashomon::campaign::{
    Entry as _, FINAL_READERS as _, Recorder as _, Recovery as _, RunError as _, Tally as _,
    Watcher as _, run_live as _,
};
use rashomon::client::{Addresses as _, Answer as _, Client as _, HttpClient as _};
use rashomon::compare::Comparison as _;
use rashomon::compare::contest::{
    Age as _, ContestError as _, Cost as _, Entry as _, Pace as _, Round as _, RunLine as _,
    Share as _, Standing as _, simulate as _,
};
use rashomon::compare::contestant::Contestant as _;
use rashomon::compare::ladder::{Example as _, Interval as _, Ladder as _, Rung as _};
use rashomon::compare::measure::{Load as _, Measures as _, Stale as _};
use rashomon::compare::plan::{Common as _, Manner as _};
use rashomon::compare::reading::{
    Choice as _, Reading as _, percent as _, sentences as _, writes as _,
};
use rashomon::contract::{
    Before as _, Contract as _, Judgement as _, Kept as _, LINEARIZABLE as _, Row as _,
    broken as _, sentence as _, undecided as _,
};
use rashomon::report::comparison::print as _;
use rashomon::report::html::comparison::{render as _, verdict as _};
use rashomon::report::html::render as _;
use rashomon::report::{
    Coverage as _, Finding as _, FunctionSummary as _, Latency as _, OperationLine as _,
    Results as _, VerdictWord as _, evidence as _, print as _, proof as _, shown as _,
};
use rashomon::sim::climate::{
    Chance as _, Climate as _, ClimateError as _, Kind as _, Kinds as _, Latency as _,
    UnknownKind as _, UnsuitableKind as _,
};
use rashomon::sim::explore::{
    Coverage as _, Exploration as _, Manner as _, explore as _, explore_of as _,
};
use rashomon::sim::invariants::{EventualWitness as _, PaxosWitness as _, RaftWitness as _};
use rashomon::sim::mishap::{Mishap as _, MishapError as _, Mishaps as _};
use rashomon::sim::scenario::{Nonsense as _, Scenario as _, ScenarioError as _};
use rashomon::sim::shrink::{Shrunk as _, Size as _, Symptom as _, shrink as _};
use rashomon::sim::system::{
    SimError as _, Stores as _, Subject as _, System as _, Unwatched as _,
};
use rashomon::sim::verdict::{
    Seed as _, SeedError as _, run_scenario as _, run_seed as _, run_seed_of as _,
    write_history as _,
};
use rashomon::sim::witness::{
    Breach as _, NoWitness as _, Promise as _, Records as _, Witness as _,
};
use rashomon::sim::{
    Hardship as _, Recorded as _, Scenario as _, Settings as _, Snapshots as _, Stores as _,
    Subject as _, System as _, Telling as _, Traffic as _,
};
use rashomon::snapshot::{
    Snapshot as _, SnapshotError as _, addresses as _, converged as _, take as _,
};
use rashomon::target::{Leader as _, Task as _, address_file as _};
use rashomon::trace::shiviz::{PATTERN as _, export as _};
use rashomon::trace::verify::{Verified as _, Wrong as _, verify as _};
use rashomon::trace::{
    DIRECTORY as _, Name as _, Order as _, TraceError as _, Traces as _, order as _,
};
use rashomon::workload::script::{Planned as _, Script as _, ScriptError as _};
use rashomon::workload::{
    Action as _, Append as _, Counter as _, Delete as _, Outcome as _, Register as _, Request as _,
    RequestError as _, Set as _, Workload as _,
};
use rashomon_checker::consistency::Promise as _;
#[cfg(target_os = "linux")]
use rashomon_nemesis::Mishap as _;
use rashomon_nemesis::{
    Ailment as _, Damage as _, Ending as _, Hands as _, HandsError as _, Lease as _,
    LeaseError as _, Leases as _, Package as _, Packages as _, Trouble as _, Wires as _,
};
use rashomon_stores::eventual::mutants::hunted_in as _;
use rashomon_stores::node::{Ailment as _, Ailments as _, run as _};

#[test]
fn a_minimised_run_with_the_released_fields_completes_its_finding() {
    use rashomon_harness::campaign::{Loaded, Minimised, Summary, Triaged};

    let dir = crate::support::TestDir::new();
    let directory = dir.unpack("7ba2a00/campaign-bug");
    let summary = Summary::merged(&Loaded::read(&directory).unwrap());
    let lines = Loaded::lines(&directory).unwrap();
    let runs = Vec::from_iter(lines.iter().map(|line| line.as_run()));
    let finding = |minimised: &[Minimised]| {
        Triaged::with_minimised(summary.clone(), &runs, &Default::default(), minimised)
            .findings
            .remove(0)
    };
    let (cell, seed) = finding(&[]).to_minimise.unwrap();
    let run = runs.iter().find(|run| (run.record.seed, &run.record.cell) == (seed, &cell)).unwrap();
    let result = Minimised {
        cell,
        seed,
        violation: run.evidence.unwrap().identifying_signature().unwrap().clone(),
        steps: vec!["at 1s cut leader | rest".to_owned()],
        needs: ["partition".to_owned()].into(),
        operations: 3,
        is_minimal: true,
        command: "rashomon sim --scenario short.toml".to_owned(),
    };
    let found = finding(std::slice::from_ref(&result));
    assert_eq!(serde_json::to_value(&found).unwrap()["minimised"], serde_json::json!(result));
    assert_eq!((found.minimised, found.to_minimise), (Some(result), None));
}
