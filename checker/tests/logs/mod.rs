//! Compares the `log` checker with a brute-force oracle, and with simulated logs that are known to be correct.

mod examples;
pub(crate) mod oracle;
pub(crate) mod recording;
pub(crate) mod simulation;

use std::collections::BTreeSet;

use rashomon_checker::VerdictKind;
use rashomon_checker::internal::collections::{Collection, Property};
use rashomon_checker::internal::consistency::result::GuaranteeResult;
use rashomon_checker::internal::history::read::{ReadOptions, load_reader};

use crate::thorough::cases;
use simulation::{End, Simulation};

/// Checks the history in `lines`, and returns the results for the required properties.
fn check(lines: &[String]) -> Vec<Property> {
    let text = lines.join("\n") + "\n";
    let options = ReadOptions { keyed: Some(false), ..ReadOptions::default() };
    let history = load_reader(text.as_bytes(), "case", options).expect("a history").history;
    let properties = Collection::Log.check(&history).expect("operations of a log");
    properties.into_iter().filter(|property| property.is_required).collect()
}

fn violated(properties: &[Property]) -> Vec<&'static str> {
    let violated = properties.iter().filter(|it| matches!(it.result, GuaranteeResult::Violated(_)));
    violated.map(|property| property.name).collect()
}

fn verdict(properties: &[Property]) -> VerdictKind {
    if !violated(properties).is_empty() {
        VerdictKind::Violation
    } else if properties.iter().any(|it| matches!(it.result, GuaranteeResult::Unknown { .. })) {
        VerdictKind::Unknown
    } else {
        VerdictKind::Valid
    }
}

#[test]
#[ignore = "gate"]
fn the_verdict_matches_the_oracle() {
    let all = cases(15_000);
    let (mut verdicts, mut found) = (Vec::new(), BTreeSet::new());
    for seed in 0..all {
        let mut simulation = Simulation::new(seed, [0.05, 0.2, 0.5][seed as usize % 3]);
        simulation.run(14);
        let operations = simulation.finish(seed % 4 == 0);
        let lines = recording::lines(&operations);
        let properties = check(&lines);
        let expected = oracle::verdict(&operations);
        let text = lines.join("\n");
        assert_eq!(verdict(&properties), expected, "seed {seed}: {properties:#?}\n{text}");
        verdicts.push(expected);
        found.extend(violated(&properties));
    }
    for word in [VerdictKind::Valid, VerdictKind::Violation, VerdictKind::Unknown] {
        let count = verdicts.iter().filter(|it| **it == word).count() as u64;
        assert!(count * 10 > all, "only {count} of {all} are {word:?}");
    }
    assert_eq!(found.len(), 7, "{found:?}");
}

#[test]
#[ignore = "gate"]
fn a_correct_log_is_never_a_violation_and_is_valid_after_final_reads() {
    let mut ends = BTreeSet::new();
    for seed in 0..cases(10_000) {
        let mut simulation = Simulation::new(seed, 0.0);
        simulation.run(30);
        let has_final_reads = seed % 2 == 0;
        let operations = simulation.finish(has_final_reads);
        ends.extend(operations.iter().map(|operation| operation.end));
        let lines = recording::lines(&operations);
        let properties = check(&lines);
        let verdict = verdict(&properties);
        assert!(
            verdict == VerdictKind::Valid || verdict == VerdictKind::Unknown && !has_final_reads,
            "seed {seed}: {properties:#?}\n{}",
            lines.join("\n")
        );
    }
    assert_eq!(ends, BTreeSet::from([End::Ok, End::Fail, End::Info, End::Unfinished]));
}

/// A live run checks its history while it grows and reports safety violations at once, so no prefix
/// of a correct history may have one.
#[test]
#[ignore = "gate"]
fn safety_properties_hold_on_every_prefix_of_a_correct_history() {
    for seed in 0..cases(800) {
        let mut simulation = Simulation::new(seed, 0.0);
        simulation.run(20);
        let lines = recording::lines(&simulation.finish(true));
        for length in 1..=lines.len() {
            let mut violated = violated(&check(&lines[..length]));
            violated.retain(|name| !["no-lost-messages", "nothing-skipped"].contains(name));
            assert_eq!(violated, [""; 0], "seed {seed}:\n{}", lines[..length].join("\n"));
        }
    }
}
