//! Tests reads that several writes can explain: exact answers on small histories, and a cost that
//! is linear on long ones.

use rashomon_checker::internal::transactions::anomaly::Anomaly;
use rashomon_checker::internal::transactions::check::check;
use rashomon_checker::internal::transactions::input::read::read_bytes;
use rashomon_checker::internal::transactions::level::{Isolation, Order};
use rashomon_checker::internal::transactions::report::{Answer, Options, Report};
use rashomon_checker::internal::verifier::transactions::verify;
use rashomon_checker::verdict::Level;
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
#[ignore = "gate"]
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

#[test]
fn repeated_list_elements_match_the_definitions() {
    let (mut without_repeats, mut by_matchings) = (0, 0);
    let texts = (0..cases(10_000)).map(|seed| txn_cases::case(seed, 4));
    for unique in texts.filter(|text| text.contains("append")) {
        let text = with_two_values(&unique);
        let history = read_bytes(text.as_bytes(), "h").unwrap();
        let report = check_and_verify(&text);
        let of_unique = check_and_verify(&unique);
        for (level, answer) in &report.answers {
            if matches!(answer, Answer::Unknown(_)) {
                continue;
            }
            // The unique elements give one matching, which may include aborted appends.
            if of_unique.answer(*level) == Answer::Valid {
                assert_eq!(*answer, Answer::Valid, "{level}\n{text}");
            }
            let expected = txn_oracle::satisfies_with_repeated_elements(&history, *level);
            assert_eq!(*answer == Answer::Valid, expected, "{level}\n{text}");
        }
        for violation in &report.violations {
            assert!(report.violation(violation.level).is_some(), "{report}\n{text}");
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

/// Returns the JSON lines of transactions that each of `events` invokes or completes.
fn json_lines(events: &[(u32, &str, &str)]) -> String {
    let line = |(process, kind, steps): &(u32, &str, &str)| {
        format!(r#"{{"process":{process},"type":"{kind}","f":"txn","value":{steps}}}"#) + "\n"
    };
    events.iter().map(line).collect()
}

#[test]
fn a_violation_lists_its_reads_if_the_limits_do_not_allow_a_cycle() {
    let text = json_lines(&[
        (0, "invoke", r#"[["w","x",1],["w","y",1]]"#),
        (0, "ok", r#"[["w","x",1],["w","y",1]]"#),
        (1, "invoke", r#"[["r","x",null],["w","y",2]]"#),
        (2, "invoke", r#"[["r","y",null],["w","x",2]]"#),
        (1, "ok", r#"[["r","x",1],["w","y",2]]"#),
        (2, "ok", r#"[["r","y",1],["w","x",2]]"#),
    ]);
    let history = read_bytes(text.as_bytes(), "h").unwrap();
    let serializable = Level::new(Isolation::Serializable, Order::Free);
    let report = check(&history, &Options { memory: 0, ..Options::default() });
    let violation = report.violation(serializable).unwrap();
    let lines = Vec::from_iter(violation.transactions.iter().map(|txn| txn.line));
    assert_eq!((violation.level, lines), (serializable, vec![5, 6]));
    assert!(violation.steps.is_empty(), "{violation}");
    assert!(violation.to_string().contains("no order of the transactions explains"), "{violation}");
    let report = check(&history, &Options::default());
    assert_eq!(report.violation(serializable).unwrap().steps.len(), 2);
}

#[test]
fn a_transaction_may_read_a_list_and_then_append_an_element_twice() {
    for (length, element) in (0..3).flat_map(|length| (0..3).map(move |element| (length, element)))
    {
        let before = Vec::from_iter(10..10 + length);
        let after = [&before[..], &[element, element]].concat();
        let append = format!(r#"["append","x",{element}]"#);
        let fill = before.iter().map(|earlier| format!(r#"[["append","x",{earlier}]]"#));
        let txns = Vec::from_iter(fill.chain([
            format!(r#"[["r","x",{before:?}],{append},{append}]"#),
            format!(r#"[["r","x",{after:?}]]"#),
        ]));
        let events = txns.iter().flat_map(|steps| [(0, "invoke", &**steps), (0, "ok", &**steps)]);
        let text = json_lines(&Vec::from_iter(events));
        assert!(holds(&check_and_verify(&text), "strict-serializable".parse().unwrap()), "{text}");
    }
}

#[test]
fn two_dirty_reads_may_each_return_the_others_equal_append() {
    let steps = r#"[["append","x",0],["r","x",[0,0]]]"#;
    let text = json_lines(&[
        (0, "invoke", steps),
        (1, "invoke", steps),
        (0, "ok", steps),
        (1, "ok", steps),
    ]);
    let report = check_and_verify(&text);
    assert!(report.violation("read-uncommitted".parse().unwrap()).is_none(), "{report}");
    assert!(!holds(&report, "read-committed".parse().unwrap()));
}

#[test]
fn a_dirty_read_may_return_an_aborted_copy_of_an_element() {
    let append = r#"[["append","x",1]]"#;
    let readers = [r#"[["r","x",[1,1]]]"#, r#"[["r","x",[1,1]],["append","x",1]]"#];
    for (reader, outcome) in readers.iter().flat_map(|reader| [(reader, "ok"), (reader, "fail")]) {
        let text = json_lines(&[
            (0, "invoke", reader),
            (1, "invoke", append),
            (2, "invoke", append),
            (0, "ok", reader),
            (1, outcome, append),
            (2, "fail", append),
        ]);
        let report = check_and_verify(&text);
        assert!(report.violation("read-uncommitted".parse().unwrap()).is_none(), "{report}");
        let read_committed = "read-committed".parse().unwrap();
        assert_eq!(report.violation(read_committed).unwrap().level, read_committed);
        let elsewhere = [
            (r#"[["r","y",[9]]]"#, Anomaly::ThinAirRead),
            (r#"[["r","y",[1,1,1]]]"#, Anomaly::DuplicateElement),
        ];
        for (read, anomaly) in elsewhere {
            let append = r#"[["append","y",1]]"#;
            let txns = [append, append, read];
            let events = txns.iter().flat_map(|steps| [(3, "invoke", *steps), (3, "ok", *steps)]);
            let report = check_and_verify(&(text.clone() + &json_lines(&Vec::from_iter(events))));
            let violation = report.violation("read-uncommitted".parse().unwrap()).unwrap();
            assert_eq!(violation.anomaly, anomaly, "{report}");
            assert!(violation.transactions.iter().all(|txn| txn.line > 6), "{report}");
        }
    }
}

#[test]
fn a_counterexample_does_not_name_a_level_that_another_matching_satisfies() {
    let first = r#"[["r",0,[]],["r",0,[]],["r",0,[1]],["append",0,1]]"#;
    let second = r#"[["r",0,[1]],["append",0,0],["append",0,1],["append",0,0]]"#;
    let third = r#"[["append",0,1],["append",0,0]]"#;
    let report = check_and_verify(&json_lines(&[
        (1, "invoke", first),
        (0, "invoke", second),
        (1, "ok", first),
        (0, "ok", second),
        (2, "invoke", third),
        (2, "ok", third),
    ]));
    assert!(holds(&report, "read-uncommitted".parse().unwrap()));
    let read_committed = "read-committed".parse().unwrap();
    let violation = report.violation(read_committed).unwrap();
    assert_eq!((violation.anomaly, violation.level), (Anomaly::FutureRead, read_committed));
}

#[test]
fn a_dirty_read_may_not_have_more_copies_than_others_appended() {
    let (reader, writer) = (r#"[["r","x",[1,1]],["append","x",1]]"#, r#"[["append","x",1]]"#);
    let text = json_lines(&[
        (0, "invoke", reader),
        (1, "invoke", writer),
        (0, "ok", reader),
        (1, "ok", writer),
    ]);
    assert!(!holds(&check_and_verify(&text), "read-uncommitted".parse().unwrap()));
}

#[test]
fn a_dirty_read_may_not_return_the_readers_later_append() {
    let (reader, writer) =
        (r#"[["r","x",[1,2]],["append","x",1]]"#, r#"[["append","x",2],["append","x",3]]"#);
    let text = json_lines(&[
        (0, "invoke", reader),
        (1, "invoke", writer),
        (0, "ok", reader),
        (1, "ok", writer),
    ]);
    let report = check_and_verify(&text);
    let violation = report.violation("read-uncommitted".parse().unwrap()).unwrap();
    assert_eq!(violation.anomaly, Anomaly::FutureRead);
}

#[test]
fn lines_order_transactions_with_equal_times_only_if_all_times_are_zero() {
    let (write, read) = (r#"[["w","x",1]]"#, r#"[["r","x",null]]"#);
    let text =
        json_lines(&[(0, "invoke", write), (0, "ok", write), (1, "invoke", read), (1, "ok", read)]);
    for time in [0, 7] {
        let report = check_and_verify(&text.replace('{', &format!(r#"{{"time":{time},"#)));
        assert_eq!(holds(&report, Level::STRICT_SERIALIZABLE), time != 0);
    }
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
#[ignore = "gate"]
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

#[test]
fn a_read_of_a_very_old_value_has_a_short_counterexample() {
    let (first, second) = (r#"[["w","old",1]]"#, r#"[["w","old",2]]"#);
    let mut text = json_lines(&[
        (0, "invoke", first),
        (0, "ok", first),
        (0, "invoke", second),
        (0, "ok", second),
    ]);
    // The updates form a chain of dependencies, which has fewer edges than the reads of process 0.
    for number in 1..40 {
        let update = format!(r#"[["r",{},0],["w",{number},0]]"#, number - 1);
        let update = if number == 1 { r#"[["r","old",2],["w",1,0]]"# } else { &update };
        let process = if number % 3 == 0 { 0 } else { number + 10 };
        text += &json_lines(&[(process, "invoke", update), (process, "ok", update)]);
        let read = r#"[["r","y",null]]"#;
        text += &json_lines(&[(0, "invoke", read), (0, "ok", read)]).repeat(3);
    }
    for reader in [0, 9] {
        let read = r#"[["r","old",1]]"#;
        let text = text.clone() + &json_lines(&[(reader, "invoke", read), (reader, "ok", read)]);
        let report = check_and_verify(&text);
        let violation = report.violation("strict-read-atomic".parse().unwrap()).unwrap();
        assert_eq!(violation.transactions.len(), 3, "{violation}");
    }
}
