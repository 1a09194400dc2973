use super::*;
use crate::campaign::{Ending, Shard};

/// Returns the outcome and the record of a run with `findings`.
fn run_with(findings: impl IntoIterator<Item = Finding>) -> (Outcome, Record) {
    let outcome = Outcome { findings: findings.into_iter().collect(), ..Outcome::default() };
    let cell = &crate::hunt::plan("store", None, 0, Shard::WHOLE).parts[0].cell;
    let mut record = Record::new(cell, 1, Ending::Valid, String::new(), String::new());
    outcome.update(&mut record);
    (outcome, record)
}

fn pairs_of_kinds() -> impl Iterator<Item = [FindingKind; 2]> {
    let later = |one| FindingKind::all().filter(move |it| *it > one).map(move |it| [one, it]);
    FindingKind::all().flat_map(later)
}

#[test]
fn an_excuse_keeps_its_finding_and_hides_no_other_violation() {
    for [first, second] in pairs_of_kinds() {
        let (mut outcome, mut record) =
            run_with([first, second].map(|it| Finding::new(it, it.as_str())));
        let before = record.clone();
        assert!(!outcome.excuse(&mut record, |it| it.kind == second, "excused"));
        assert_eq!(record, before);
        let is_excused = outcome.excuse(&mut record, |it| it.kind == first, "excused");
        let expected = match [first.verdict(), second.verdict()] {
            [VerdictKind::Violation, VerdictKind::Violation] => {
                (Ending::Violation, second.to_string())
            }
            [VerdictKind::Violation, _] => (Ending::Valid, format!("excused: {first}")),
            _ => (Ending::Unknown, first.to_string()),
        };
        assert_eq!(record.kind.is_some(), record.ending == Ending::Violation);
        assert_eq!((record.ending, record.why), expected, "{first}, {second}");
        let stored: Outcome = serde_json::from_value(serde_json::json!(outcome)).unwrap();
        assert_eq!(
            stored.findings.iter().next().map(|it| (it.kind, it.waived)),
            Some((first, is_excused))
        );
    }
}

#[test]
fn overload_excuses_only_a_recovery_timeout() {
    let timeout = || Finding::new(FindingKind::NotRecovered, "too slow");
    let others =
        FindingKind::all().map(|kind| Finding::new(kind, "other").named("replicas-differ"));
    for other in others {
        let expected = other.kind.verdict().worst(VerdictKind::Unknown);
        let (mut outcome, mut record) = run_with([timeout(), other.clone()]);
        outcome.excuse_overload(20.0, &mut record);
        assert_eq!(record.ending, expected.into(), "{other:?}");
        assert_eq!(record.kind.is_some(), expected == VerdictKind::Violation, "{other:?}");
    }
    let (mut outcome, mut record) = run_with([timeout()]);
    outcome.excuse_overload(20.0, &mut record);
    assert_eq!(record.why, "the machine was overloaded (load average 20 per CPU): too slow");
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
    let steps = schedule.lines().into_iter().filter_map(|line| Step::parse_line(&line)).collect();
    let (timeline, plan) = (Timeline::new(1, steps), FaultPlan::Given(schedule.clone()));
    assert_eq!(timeline.steps.len(), 7);
    let kinds = ["unplug", "kill", "kill", "admin", "custom", "crash-point", "crash-point"];
    let span = |(index, kind): (usize, &str)| {
        let (step, text) = (&schedule.steps()[index], schedule.step_text(index).unwrap());
        let asked = if schedule.directive(index).is_some() { text } else { step.fault.to_string() };
        serde_json::from_value(serde_json::json!({
            "id": index, "kind": kind, "asked": asked, "done": "", "sentence": "",
            "from_ns": step.at.as_nanos() as u64, "took_effect": true, "observed": "stack: f",
        }))
        .unwrap()
    };
    let faults: Vec<FaultSpan> = kinds.into_iter().enumerate().map(span).collect();
    assert_eq!(effective_step_indices(&timeline, &plan, &faults), [0, 1, 2, 3, 4, 5, 6]);
    for index in [0, 1, 3, 4, 5, 6] {
        assert_eq!(effective_step_indices(&timeline, &plan, &faults[index..=index]), [index]);
        let idle =
            FaultSpan { took_effect: false, observed: String::new(), ..faults[index].clone() };
        assert!(effective_step_indices(&timeline, &plan, &[idle]).is_empty());
    }
}
