use rashomon_checker::VerdictKind;
use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_harness::internal::judge::signature::Signature;
use rashomon_nemesis::{FaultPlan, Schedule};

use super::*;
use crate::triage::record::{Ending, Record};
use crate::triage::tests::run;

const PANIC: &str = "panic: bad checksum";

/// Returns the outcome and the record of a run with `violations`.
fn run_with(violations: &[&str]) -> (Outcome, Record) {
    let line = run(1, violations, "flip");
    (Outcome { evidence: line.evidence, effective: vec![0, 1], ..Outcome::default() }, line.record)
}

#[test]
fn an_excuse_stands_only_if_the_run_without_the_blamed_fault_lacks_the_problem() {
    use Ending::{Infrastructure, Unknown, Valid, Violation};
    let timeline = Timeline::new(1, crate::hunt::tests::steps("at 1s kill n1; at 1s flip n1"));
    for (violation, again, ending, expected) in [
        ("stale", &[][..], Valid, Valid),
        ("stale", &["stale"], Violation, Violation),
        ("stale", &["lost"], Violation, Violation),
        ("lost", &["lost"], Violation, Violation),
        ("lost", &["stale"], Violation, Valid),
        (PANIC, &["outage"], Violation, Valid),
        ("stale", &[PANIC], Violation, Valid),
        ("outage", &[PANIC], Violation, Violation),
        (PANIC, &[PANIC], Violation, Violation),
        (PANIC, &["panic: another"], Violation, Valid),
        ("stale", &[], Unknown, Unknown),
        ("stale", &[], Infrastructure, Unknown),
    ] {
        let (mut outcome, mut record) = run_with(&[violation]);
        assert_eq!(outcome.control(&timeline), None);
        outcome.excuse_damage(
            &timeline,
            &crate::hunt::tests::store_without_checksums(),
            &mut record,
        );
        assert_eq!(outcome.control(&timeline).unwrap().lines(), ["at 1s kill n1"]);
        let (control, result) = run_with(again);
        let is_revoked =
            outcome.check_excuses(&mut record, (&Record { ending, ..result }, &control));
        assert_eq!(
            (record.ending, is_revoked),
            (expected, expected == Violation),
            "{violation}, {again:?}"
        );
        assert_eq!(outcome.evidence.unwrap().violations.len(), 1, "the evidence is kept");
    }
}

#[test]
fn a_signature_survives_the_conversion_to_a_finding() {
    for kind in FindingKind::all().filter(|kind| kind.verdict() == VerdictKind::Violation) {
        let named = Finding::new(kind, "why").named("name");
        for finding in [named, Finding::new(FindingKind::NotRecovered, "why")] {
            assert_eq!(Signature::of_finding(&finding).to_finding("why"), finding);
        }
    }
}

#[test]
fn each_fault_is_attributed_to_its_own_step() {
    let text = "at 1s power-loss n1; at 2s kill n1; at 3s kill n1; at 4s admin compact on n2
        at 5s inject fill on n1 for 50ms; at 6s when n1 enters f hold 5ms then kill n1 for 1s
        at 6s when n1 enters g then kill n1";
    let schedule: Schedule = text.parse().unwrap();
    let (steps, plan) = (schedule.draft().steps, FaultPlan::Given(schedule.clone()));
    assert_eq!(steps.len(), 7);
    let kinds = ["power-loss", "kill", "kill", "admin", "custom", "crash-point", "crash-point"];
    let span = |(index, kind): (usize, &str)| {
        let step = &schedule.steps()[index];
        let asked = if step.is_directive() { step.to_string() } else { step.kind.to_string() };
        serde_json::from_value(serde_json::json!({
            "id": index, "kind": kind, "asked": asked, "done": "", "sentence": "",
            "from_ns": step.at.as_nanos() as u64, "took_effect": true, "observed": "", "observation": { "stack": ["f"] },
        }))
        .unwrap()
    };
    let faults: Vec<FaultSpan> = kinds.into_iter().enumerate().map(span).collect();
    assert_eq!(Effects::of(&steps, &plan, &faults).effective, [0, 1, 2, 3, 4, 5, 6]);
    for index in [0, 1, 3, 4, 5, 6] {
        assert_eq!(Effects::of(&steps, &plan, &faults[index..=index]).effective, [index]);
        let idle = FaultSpan { took_effect: false, observation: None, ..faults[index].clone() };
        assert!(Effects::of(&steps, &plan, &[idle]).effective.is_empty());
    }
}

#[test]
fn equal_cycles_get_their_own_faults_whichever_crash_points_were_reached() {
    let schedule: Schedule = "then when n1 calls sync on * then kill victim
        then wait for crash-point within 1s; then kill n1; then restart; then repeat 4 times"
        .parse()
        .unwrap();
    let (steps, plan) = (schedule.draft().steps, FaultPlan::Given(schedule.clone()));
    let point = schedule.steps()[0].to_string();
    for reached in 0..16 {
        let (mut faults, mut expected) = (Vec::<FaultSpan>::new(), Vec::new());
        for cycle in 0..4 {
            let is_reached = reached >> cycle & 1 == 1;
            let records = if is_reached {
                &[("crash-point", &*point), ("kill", "kill victim")][..]
            } else {
                &[("kill", "kill n1")]
            };
            for (kind, asked) in records {
                faults.push(serde_json::from_value(serde_json::json!({
                    "id": faults.len(), "kind": kind, "asked": asked, "done": format!("{kind} n1"), "sentence": "",
                    "from_ns": 10 * cycle, "to_ns": 10 * cycle + 5, "took_effect": true, "observed": "", "observation": { "stack": ["f"] },
                })).unwrap());
            }
            expected.push(4 * cycle + if is_reached { 0 } else { 2 });
        }
        assert_eq!(Effects::of(&steps, &plan, &faults).effective, expected);
    }
}
