//! Tests reads that several writes can explain: exact answers on small histories, and a cost that
//! is linear on long ones.

use rashomon_checker::transactions::{
    Answer, Isolation, Level, Options, Order, Report, check, read_bytes, verify,
};
use serde_json::Value;

use super::predicates::check_and_verify;
use crate::thorough::cases;
use crate::txn_predicates::{Case, Workload};
use crate::{txn_cases, txn_oracle};

/// Returns whether a counterexample in `report` has a note that contains `words`.
fn has_note(report: &Report, words: &str) -> bool {
    let mut notes = report.violations.iter().flat_map(|violation| &violation.orders);
    notes.any(|note| note.claim.contains(words))
}

fn holds(report: &Report, level: Level) -> bool {
    assert!(!matches!(report.answer(level), Answer::Unknown(_)), "{level} is undecided:\n{report}");
    report.answer(level) == Answer::Valid
}

#[test]
fn repeated_values_match_the_definition_of_every_level() {
    let mut refuted = 0;
    for seed in 0..cases(7_500) {
        let case = Case::with_values(seed, 2);
        for case in [case.mutated(seed), case] {
            let text = case.to_edn();
            let report = check_and_verify(&text);
            for level in Level::all() {
                assert_eq!(holds(&report, level), case.satisfies(level), "{level}\n{text}");
            }
            let mut sentences = report.violations.iter().flat_map(|violation| &violation.sentence);
            assert!(sentences.all(|sentence| !sentence.starts_with("no order")), "{text}");
            refuted += u64::from(has_note(&report, "the other versions also lead to a violation"));
        }
    }
    assert!(refuted > 0, "no violation needed the solver");
}

/// Returns the history `text` with every written or returned number replaced by its parity.
fn with_two_values(text: &str) -> String {
    fn replace(value: &mut Value) {
        match value {
            Value::Array(elements) => elements.iter_mut().for_each(replace),
            _ => *value = value.as_u64().map(|number| number % 2).into(),
        }
    }
    let rewrite = |line: &str| {
        let mut event: Value = serde_json::from_str(line).unwrap();
        event["value"].as_array_mut().unwrap().iter_mut().for_each(|step| replace(&mut step[2]));
        format!("{event}\n")
    };
    text.lines().map(rewrite).collect()
}

/// The oracle for the weaker levels needs unique values, but merging values never violates a level.
#[test]
fn repeated_list_elements_match_the_definitions() {
    let (mut without_repeats, mut by_matchings) = (0, 0);
    let texts = (0..cases(10_000)).map(|seed| txn_cases::case(seed, 4));
    for unique in texts.filter(|text| text.contains("append")) {
        let text = with_two_values(&unique);
        let history = read_bytes(text.as_bytes(), "h").unwrap();
        let (report, original) = (check_and_verify(&text), check_and_verify(&unique));
        for (level, answer) in &report.answers {
            let is_violated = matches!(answer, Answer::Violation(_));
            if level.isolation < Isolation::PrefixConsistency {
                let may_be_dirty = level.isolation == Isolation::ReadUncommitted;
                assert!(
                    may_be_dirty || !is_violated || !holds(&original, *level),
                    "{level}\n{text}"
                );
            } else if is_violated || *answer == Answer::Valid {
                assert_eq!(
                    !is_violated,
                    txn_oracle::satisfies(&history, *level),
                    "{level}\n{text}"
                );
            }
        }
        without_repeats += u64::from(has_note(&report, "are left out"));
        by_matchings += u64::from(has_note(&report, "every other way to match"));
    }
    assert!(without_repeats > 0 && by_matchings > 0, "{without_repeats}, {by_matchings}");
}

#[test]
fn the_text_form_may_write_the_initial_value_again() {
    let text = "w(1,0,1,1)\nw(1,5,1,2)\nw(1,0,1,3)\nr(1,0,1,4)\nw(1,5,1,5)\nr(1,5,1,6)\n";
    assert!(holds(&check_and_verify(text), "session-serializable".parse().unwrap()));
}

const USUAL: Workload = Workload {
    transactions: 200 + cases(2_500) as usize,
    clients: 10,
    keys: 8,
    values: i64::MAX,
    timeouts: 0.0,
    has_snapshots: false,
};

/// Returns limits that are proportional to the length of the history.
fn linear_limits(up_to: Isolation) -> Options {
    Options { up_to, steps: 20_000 * USUAL.transactions as u64, memory: 8 << 20 }
}

#[test]
fn correct_stores_are_valid_within_linear_limits() {
    let workloads = [
        USUAL,
        Workload { clients: 30, ..USUAL },
        Workload { keys: 1, clients: 30, ..USUAL },
        Workload { timeouts: 0.1, ..USUAL },
        Workload { values: 5, ..USUAL },
        Workload { has_snapshots: true, timeouts: 0.02, ..USUAL },
    ];
    for (seed, workload) in (0..).zip(workloads) {
        let timed = Case::concurrent(seed, workload).to_json();
        let completions = timed.lines().filter(|line| !line.contains("invoke"));
        let untimed: String = completions.flat_map(|line| [line, "\n"]).collect();
        let strongest = if workload.has_snapshots {
            Isolation::SnapshotIsolation
        } else {
            Isolation::Serializable
        };
        let checks = [
            (&timed, Level::new(strongest, Order::RealTime)),
            (&timed, Level::new(Isolation::ALL[1 + seed as usize % 4], Order::RealTime)),
            (&untimed, Level::new(strongest, Order::Session)),
        ];
        for (text, level) in checks {
            let history = read_bytes(text.as_bytes(), "h").unwrap();
            let report = check(&history, &linear_limits(level.isolation));
            assert_eq!(report.answer(level), Answer::Valid, "{level}, {workload:?}\n{report}");
            for witness in &report.witnesses {
                verify(&history, witness).unwrap();
            }
        }
    }
}

#[test]
fn a_missed_write_in_a_long_history_has_a_short_counterexample() {
    let text = Case::concurrent(0, USUAL).with_missed_write().to_json();
    let history = read_bytes(text.as_bytes(), "h").unwrap();
    let report = check(&history, &linear_limits(Isolation::Serializable));
    assert!(holds(&report, "serializable".parse().unwrap()));
    assert!(holds(&report, "strict-repeatable-read".parse().unwrap()));
    let violation = report.violation("strict-read-atomic".parse().unwrap()).unwrap();
    assert!(!violation.steps.is_empty() && violation.transactions.len() <= 4, "{violation}");
}
