//! Tests the transaction checker: input formats, anomaly names, and agreement with the definition
//! of every level.

mod ambiguous;
mod corpus;
mod elle;
mod predicates;

use clap::Parser;
use proptest::prelude::{ProptestConfig, TestCaseError, prop_assert_eq, proptest};
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::History as Operations;
use rashomon_checker::internal::history::operation::Outcome;
use rashomon_checker::internal::history::read::{load_reader, read_bytes as read_events};
use rashomon_checker::internal::transactions::anomaly::Anomaly;
use rashomon_checker::internal::transactions::check::check;
use rashomon_checker::internal::transactions::input::history::{History, Transaction};
use rashomon_checker::internal::transactions::input::read::read_bytes;
use rashomon_checker::internal::transactions::level::{Isolation, Order};
use rashomon_checker::internal::transactions::report::{Answer, Limit, Options, Report};
use rashomon_checker::internal::transactions::violation::{Dependency, Violation};
use rashomon_checker::internal::verifier::transactions::verify;
use rashomon_checker::verdict::Level;

use crate::thorough::cases;
use crate::{txn_cases, txn_compare, txn_store};

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(2_000) as u32, ..ProptestConfig::default() })]

    #[test]
    fn every_level_matches_its_definition(seed: u64) {
        let text = txn_cases::case(seed, 5);
        if let Err(error) = txn_compare::compare(&text) {
            return Err(TestCaseError::fail(format!("{error}\n{text}")));
        }
    }

    /// Checks the same histories, rewritten to use sets or explicit versions.
    #[test]
    fn sets_and_versions_match_the_definitions(seed: u64) {
        txn_compare::compare_notation(&txn_cases::case(seed, 5)).map_err(TestCaseError::fail)?;
    }

    /// The fast scanner and the general readers produce the same transactions.
    #[test]
    fn the_scanner_and_the_general_reader_agree(seed: u64) {
        let text = txn_cases::case(seed, 8);
        let scanned = read_bytes(text.as_bytes(), "case").expect("plain lines");
        let events = read_events(text.as_bytes(), "case", None).expect("events").events;
        let operations = Operations::from_events(&events).expect("a history");
        let read = History::from_operations(&operations).expect("transactions");
        let rows = |history: &History| -> Vec<String> {
            let row = |txn| format!("{txn:?}");
            history
                .transactions()
                .map(|txn| row((txn.operations(), txn.outcome(), txn.call(), txn.ret(), txn.session())))
                .collect()
        };
        prop_assert_eq!(rows(&scanned), rows(&read));
    }
}

/// With many sessions, causal consistency is decided without vector clocks. Unrelated sessions change no answer.
#[test]
fn causal_consistency_is_the_same_with_many_sessions() {
    let event = |process: u32, kind: &str| {
        format!(r#"{{"process":{process},"type":"{kind}","f":"txn","value":[["r","other",null]]}}"#)
            + "\n"
    };
    let others: String = (1_000..1_257).map(|it| event(it, "invoke") + &event(it, "ok")).collect();
    let options = Options { up_to: Isolation::Causal, ..Options::default() };
    let level = "session-causal".parse().expect("a level");
    let holds = |text: &str| {
        let history = read_bytes(text.as_bytes(), "case").expect("transactions");
        let report = check(&history, &options);
        for witness in report.witnesses.iter().filter(|witness| witness.level == level) {
            verify(&history, witness).unwrap_or_else(|error| panic!("{error}\n{text}"));
        }
        report.answer(level) == Answer::Valid
    };
    for seed in 0..cases(400) {
        let text = txn_cases::case(seed, 12);
        assert_eq!(holds(&text), holds(&(others.clone() + &text)), "{text}");
    }
}

/// Histories of a correct store are valid, even if the order of writes needs a search or there are
/// more than 64 clients.
#[test]
fn correct_stores_are_valid() {
    let shapes = ["--keys 3 --writes 1000", "--keys 10 --writes 8", "--keys 200 --writes 20"];
    let stores = [("strict", "strict-serializable"), ("snapshot", "strict-snapshot-isolation")];
    for (seed, sessions) in (0..).zip([2, 5, 20, 100]) {
        for (shape, kind) in
            shapes.into_iter().flat_map(|shape| [(shape, ""), (shape, "--registers")])
        {
            for (store, level) in stores {
                let arguments = format!(
                    "generate --transactions 400 --seed {seed} --sessions {sessions} --store {store} \
                     {shape} {kind}"
                );
                let parsed = txn_store::Arguments::parse_from(arguments.split_whitespace());
                let mut text = Vec::new();
                txn_store::generate(parsed, &mut text).expect("writing to a Vec cannot fail");
                let history = read_bytes(&text, "history.edn").expect("transactions");
                let level: Level = level.parse().expect("a level");
                let report =
                    check(&history, &Options { up_to: level.isolation, ..Options::default() });
                assert_eq!(report.answer(level), Answer::Valid, "{arguments}\n{report}");
                for witness in &report.witnesses {
                    verify(&history, witness)
                        .unwrap_or_else(|error| panic!("{arguments}: {error}"));
                }
            }
        }
    }
}

/// Builds a history of sequential transactions, each by its own client, from text such as `w x 1, r
/// y nil`.
fn sequential(txns: &[&str]) -> String {
    let line = |(process, txn): (usize, &&str)| {
        let ops: Vec<String> =
            txn.split(", ").map(|op| format!("[:{}]", op.replacen(' ', " :", 1))).collect();
        let ops = ops.join(" ");
        format!(
            "{{:process {process}, :type :invoke, :f :txn, :value [{ops}]}}\n\
             {{:process {process}, :type :ok, :f :txn, :value [{ops}]}}\n"
        )
    };
    txns.iter().enumerate().map(line).collect()
}

fn check_and_verify(text: &str) -> Report {
    let history =
        read_bytes(text.as_bytes(), "history.edn").unwrap_or_else(|error| panic!("{error}"));
    let report = check(&history, &Options::default());
    for witness in &report.witnesses {
        verify(&history, witness).unwrap_or_else(|error| panic!("{error}"));
    }
    report
}

/// Returns the anomaly and the weakest violated level, ignoring session order and real time.
fn anomaly(txns: &[&str]) -> (Anomaly, Isolation) {
    let report = check_and_verify(&sequential(txns));
    let violated = Isolation::ALL
        .into_iter()
        .find_map(|isolation| report.violation(Level::new(isolation, Order::Free)));
    let violation = violated.unwrap_or_else(|| panic!("nothing is wrong with {txns:?}"));
    (violation.anomaly, violation.level.isolation)
}

#[test]
fn anomalies_have_their_standard_names() {
    let cases: [(&[&str], Anomaly, Isolation); 15] = [
        (&["r x 1"], Anomaly::ThinAirRead, Isolation::ReadUncommitted),
        (&["w x 1, r x nil"], Anomaly::Internal, Isolation::ReadUncommitted),
        (&["r x 1, w x 1"], Anomaly::FutureRead, Isolation::ReadUncommitted),
        (&["append x 1", "r x [1 1]"], Anomaly::DuplicateElement, Isolation::ReadUncommitted),
        (
            &["append x 1, append y 1", "append x 2, append y 2", "r x [1 2]", "r y [2 1]"],
            Anomaly::DirtyWrite,
            Isolation::ReadUncommitted,
        ),
        (&["w x 1, w x 2", "r x 1"], Anomaly::IntermediateRead, Isolation::ReadCommitted),
        (&["w x 1, r y 1", "w y 1, r x 1"], Anomaly::CircularFlow, Isolation::ReadCommitted),
        (
            &["append x 1", "append x 2", "r x [1]", "r x [2]"],
            Anomaly::LostAppend,
            Isolation::ReadCommitted,
        ),
        (
            &["append x 1", "append x 2", "r x [2]", "r x [1 2]"],
            Anomaly::IncompatibleOrder,
            Isolation::ReadCommitted,
        ),
        (&["w x 1", "r x nil, r x 1"], Anomaly::NonRepeatableRead, Isolation::ReadAtomic),
        (&["w x 1, w y 1", "r x nil, r y 1"], Anomaly::FracturedRead, Isolation::ReadAtomic),
        (
            &["w x 1", "r x 1, w y 1", "r y 1, r x nil"],
            Anomaly::CausalityViolation,
            Isolation::Causal,
        ),
        (
            &["w x 1", "w y 1", "r x 1, r y nil", "r x nil, r y 1"],
            Anomaly::LongFork,
            Isolation::PrefixConsistency,
        ),
        (&["r x nil, w x 1", "r x nil, w x 2"], Anomaly::LostUpdate, Isolation::SnapshotIsolation),
        (&["r x nil, w y 1", "r y nil, w x 1"], Anomaly::WriteSkew, Isolation::Serializable),
    ];
    for (txns, name, isolation) in cases {
        assert_eq!(anomaly(txns), (name, isolation), "{txns:?}");
    }
}

/// Returns the anomaly and the sentence of the first violation in `txns`.
fn description(txns: &[&str]) -> (Anomaly, String) {
    let violation = check_and_verify(&sequential(txns)).violations.remove(0);
    (violation.anomaly, violation.sentence.expect("a violation without a cycle"))
}

#[test]
fn a_future_read_of_a_list_names_the_element() {
    for txns in [
        &["r x [7 8], append x 7", "append x 8"][..],
        &["append x 6", "r x [6 7 8 9], append x 7, append x 8", "append x 9"],
    ] {
        let expected = "T1 read 7 in x before writing that value itself".to_owned();
        assert_eq!(description(txns), (Anomaly::FutureRead, expected), "{txns:?}");
    }
}

#[test]
fn a_future_read_of_a_versioned_register_names_both_writes() {
    let expected = "T2 read T1's write to x and then wrote 7, but the version order puts T2's write before T1's";
    assert_eq!(
        description(&["w x 8 2", "r x 8, w x 7 1"]),
        (Anomaly::FutureRead, expected.to_owned())
    );
}

#[test]
fn a_dirty_write_names_each_transaction_once() {
    let alone = "the writes of T1 to x took effect out of order or only in part; the first mismatch is at the value 3";
    let interleaved = "T2's write of 3 to x is interleaved with T1's writes to that key";
    for (txns, expected) in [
        (&["append x 2, append x 3", "r x [3]"][..], alone),
        (&["append x 1, append x 2, append x 3", "r x [1 3]"], alone),
        (&["append x 1, append x 2", "append x 3", "r x [1 3 2]"], interleaved),
    ] {
        assert_eq!(description(txns), (Anomaly::DirtyWrite, expected.to_owned()), "{txns:?}");
    }
}

#[test]
fn reading_an_aborted_write_is_a_violation() {
    let text = r#"
{:process 0, :type :invoke, :f :txn, :value [[:append :x 1]]}
{:process 0, :type :fail, :f :txn, :value [[:append :x 1]]}
{:process 1, :type :invoke, :f :txn, :value [[:r :x nil]]}
{:process 1, :type :ok, :f :txn, :value [[:r :x [1]]]}"#;
    let report = check_and_verify(text);
    let violation = report.first_violation().expect("a violation");
    assert_eq!(violation.anomaly, Anomaly::AbortedRead);
    assert_eq!(report.strongest(), [Level::new(Isolation::ReadUncommitted, Order::RealTime)]);
}

#[test]
fn a_cycle_shows_its_transactions_and_the_values_between_them() {
    let report = check_and_verify(&sequential(&["r x nil, w y 1", "r y nil, w x 1", "w z 7"]));
    let violation = report.violation("serializable".parse().expect("a level")).expect("write skew");
    let steps: Vec<_> = violation.steps.iter().map(|step| step.dependency).collect();
    assert_eq!(steps, [Dependency::Rw, Dependency::Rw]);
    assert_eq!(
        violation.to_string(),
        "write skew (G2-item): violates serializable
  T1 (line 2, process 0)  r(x) = nil  w(y, 1)
    │ rw
    ▼ T1 read x = nil, missing T2's write of 1
  T2 (line 4, process 1)  r(y) = nil  w(x, 1)
    │ rw
    ▼ T2 read y = nil, missing T1's write of 1
  T1 again: it would have to come before itself
"
    );
}

#[test]
fn a_cycle_quotes_a_read_with_the_appends_of_its_own_transaction() {
    let text = "\
{:process 0, :type :invoke, :f :txn, :value [[:append :x 25]]}
{:process 0, :type :ok, :f :txn, :value [[:append :x 25]]}
{:process 1, :type :invoke, :f :txn, :value [[:append :x 30] [:r :x nil]]}
{:process 1, :type :ok, :f :txn, :value [[:append :x 30] [:r :x [30]]]}";
    let shown = check_and_verify(text).first_violation().expect("a violation").to_string();
    assert!(shown.contains(" read x = [30], missing T"), "{shown}");
}

#[test]
fn a_lost_append_names_its_element_and_writer() {
    let lost = check_and_verify(&sequential(&[
        "append x 1",
        "append x 2",
        "r x [1 2]",
        "append x 3",
        "r x [1 3]",
    ]));
    let violation = &lost.violations[0];
    let expected = "T2 read x without 2, which T1 appended";
    assert_eq!(
        (violation.anomaly, violation.sentence.as_deref()),
        (Anomaly::LostAppend, Some(expected))
    );
    assert_eq!(
        violation.transactions[1].line, 10,
        "the later read, though the first list is as long"
    );
}

/// Generates four appends to one list, and three reads that return random subsets in random order.
fn divergent_lists(seed: u64) -> String {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let mut txns: Vec<String> = (1..=4).map(|element| format!("append x {element}")).collect();
    for _ in 0..3 {
        let mut list = ["1", "2", "3", "4"];
        list.shuffle(&mut rng);
        txns.push(format!("r x [{}]", list[..rng.random_range(1..=4)].join(" ")));
    }
    sequential(&txns.iter().map(String::as_str).collect::<Vec<_>>())
}

/// Asserts that `writer` committed before `reader` was invoked, and that no transaction after
/// `reader` read `value`.
fn assert_lost(text: &str, (key, value): (&str, &str), reader: usize, writer: usize) {
    let history = read_bytes(text.as_bytes(), "history.edn").expect("it was read before");
    let txns: Vec<_> = history.transactions().collect();
    let (reader, writer) = (txns[reader], txns[writer]);
    assert_eq!(writer.outcome(), Outcome::Ok, "{text}");
    assert!(writer.ret() < Some(reader.call()) && writer.ret().is_some(), "{text}");
    let is_later = |txn: &&Transaction<'_>| {
        txn.outcome() == Outcome::Ok && reader.ret().is_some_and(|end| txn.call() > end)
    };
    let later = txns.iter().filter(is_later);
    for read in later.flat_map(|txn| txn.operations()).map(|op| op.to_string()) {
        let is_there = read.split(['[', ']', ' ']).any(|element| element == value);
        assert!(!read.starts_with(&format!("r({key})")) || !is_there, "{read}\n{text}");
    }
}

#[test]
fn descriptions_of_divergent_lists_are_true() {
    let mut seen = [0, 0, 0];
    for seed in 0..cases(20_000) {
        let text = if seed % 2 == 0 { txn_cases::case(seed, 6) } else { divergent_lists(seed) };
        let report = check_and_verify(&text);
        let kinds = [Anomaly::IncompatibleOrder, Anomaly::LostAppend];
        let is_divergence = |violation: &&Violation| kinds.contains(&violation.anomaly);
        let Some(violation) = report.violations.iter().find(is_divergence) else { continue };
        let sentence = violation.sentence.as_deref().expect("one read is wrong");
        let plain = sentence.replace("key ", "");
        let words: Vec<&str> = plain.split(' ').collect();
        let operations_of = |name: &str| {
            let number: usize = name[1..].parse().expect("a number");
            violation.transactions[number - 1].operations.join("  ")
        };
        let lists = |name: &str| {
            let operations = operations_of(name);
            let reads = operations.split("  ").filter(|op| op.starts_with("r(")).map(str::to_owned);
            reads.collect::<Vec<_>>()
        };
        let has = |read: &String, value: &str| {
            read.split(['[', ']', ' ']).any(|element| element == value)
        };
        match words[..] {
            [reader, "read", key, "without", value, "which", writer, ..] => {
                let value = value.trim_end_matches(',');
                assert!(
                    operations_of(writer).contains(&format!("append({key}, {value})")),
                    "{sentence}\n{text}"
                );
                assert!(!lists(reader).iter().all(|read| has(read, value)), "{sentence}\n{text}");
                seen[0] += 1;
                if violation.anomaly == Anomaly::LostAppend {
                    let [reader, writer] = [reader, writer].map(|name| {
                        let number: usize = name[1..].parse().expect("a number");
                        violation.transactions[number - 1].index
                    });
                    assert_lost(&text, (key, value), reader, writer);
                    seen[2] += 1;
                }
            }
            [
                one,
                "and",
                other,
                "saw",
                "the",
                "elements",
                "of",
                _,
                "in",
                "different",
                "orders,",
                "starting",
                "at",
                value,
            ] => {
                assert!(one != other, "{sentence}\n{text}");
                let both = [one, other].map(|name| lists(name).iter().any(|read| has(read, value)));
                assert_eq!(both, [true; 2], "{sentence}\n{text}");
                seen[1] += 1;
            }
            _ => panic!("{sentence}\n{text}"),
        }
    }
    assert!(seen.iter().all(|count| *count > 20), "{seen:?}");
}

#[test]
fn a_stale_read_violates_only_strict_levels() {
    let report = check_and_verify(&sequential(&["w x 1", "r x nil"]));
    let violated = report.violation(Level::STRICT_SERIALIZABLE).expect("a stale read");
    assert_eq!(violated.anomaly, Anomaly::StaleRead);
    assert_eq!(violated.steps[0].dependency, Dependency::RealTime);
    assert_eq!(report.answer("session-serializable".parse().expect("a level")), Answer::Valid);
}

#[test]
fn consecutive_session_edges_are_merged_in_explanations() {
    let report = check_and_verify(
        &sequential(&["w x 1", "w y 1", "w z 1", "r x nil"])
            .replace(":process 1", ":process 0")
            .replace(":process 2", ":process 0")
            .replace(":process 3", ":process 0"),
    );
    let violation =
        report.violation("session-causal".parse().expect("a level")).expect("a stale read");
    let steps: Vec<_> = violation.steps.iter().map(|step| step.dependency).collect();
    assert_eq!(steps, [Dependency::Session, Dependency::Rw]);
    assert_eq!(violation.transactions.len(), 2);
}

#[test]
fn the_text_form_has_sessions_and_no_times() {
    let history = read_bytes(b"w(1,1,1,1)\nr(1,0,1,2)\n", "history.txt").expect("transactions");
    let report = check(&history, &Options::default());
    assert_eq!(report.answer("serializable".parse().expect("a level")), Answer::Valid);
    assert_eq!(report.answer(Level::STRICT_SERIALIZABLE), Answer::Violation(0));
    let fresh = read_bytes(b"w(1,1,1,1)\nr(1,1,1,2)\n", "history.txt").expect("transactions");
    let report = check(&fresh, &Options::default());
    assert_eq!(report.answer(Level::STRICT_SERIALIZABLE), Answer::Unknown(Limit::NoTimes));
}

#[test]
fn an_invalid_history_is_rejected_with_its_line() {
    let cases = [
        (
            "{:process 0, :type :invoke, :f :txn, :value [[:append :x 1] [:r :x nil]]}\n\
             {:process 0, :type :ok, :f :txn, :value [[:append :x 1]]}",
            "h: line 2: the operations of the completion differ from those of the invocation on line 1",
        ),
        (
            "{:process 0, :type :invoke, :f :write, :value 1}\n{:process 0, :type :ok, :f :write, :value 1}",
            "h: line 1: 1 is not a transaction",
        ),
        ("w(1,1,1,1)\nr(1,1,1)", "h: line 2: expected r(key,value,session,transaction)"),
        (
            &sequential(&["add x 1", "add x 1"]),
            "h: line 4: true is written to key \"1 in x\" a second time (first on line 2)",
        ),
    ];
    for (text, message) in cases {
        let error = read_bytes(text.as_bytes(), "h").expect_err("invalid input").to_string();
        assert!(error.starts_with(message), "{error}");
    }
}

#[test]
fn transactional_histories_are_detected() {
    let load = |text: &str| {
        load_reader(text.as_bytes(), "h", Default::default()).expect("a history").history
    };
    assert!(History::is_transactional(&load(&sequential(&["w x 1"]))));
    assert!(!History::is_transactional(&load(
        "{:process 0, :type :invoke, :f :read, :value nil}\n"
    )));
}

/// Returns 2,000 transactions that ran one at a time, on a store that returns to an earlier state
/// near the end.
fn rollback(seed: u64) -> String {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let (mut state, mut saved) = (vec![None; 100], Vec::new());
    let mut transaction = |number: usize| {
        match number {
            1_800 => saved.clone_from(&state),
            1_850 => state.clone_from(&saved),
            _ => {}
        }
        let steps = (0..4).map(|step| {
            let key = number / 100 + rng.random_range(0..8);
            let f = if rng.random() { "r" } else { "w" };
            state[key] = if f == "w" { Some(4 * number + step) } else { state[key] };
            format!("{f} k{key} {}", state[key].map_or("nil".to_owned(), |it| it.to_string()))
        });
        steps.collect::<Vec<_>>().join(", ")
    };
    let txns: Vec<String> = (0..2_000).map(&mut transaction).collect();
    sequential(&txns.iter().map(String::as_str).collect::<Vec<_>>())
}

/// The vector clocks of the whole history would need several times this memory limit.
#[test]
#[ignore = "gate"]
fn a_local_violation_is_found_with_little_memory() {
    let options = Options { memory: 500_000, ..Options::default() };
    let mut searched = 0;
    for seed in 0..4 {
        let history = read_bytes(rollback(seed).as_bytes(), "h").expect("transactions");
        let report = check(&history, &options);
        let Some(violation) = report.violation("serializable".parse().expect("a level")) else {
            continue;
        };
        assert!(violation.transactions.iter().all(|it| (1_700..2_000).contains(&it.index)));
        searched += usize::from(violation.level.isolation > Isolation::Causal);
    }
    assert!(searched > 0);
}

#[test]
fn events_may_be_in_one_json_array() {
    let text = r#"[{"process":0,"type":"invoke","value":[["r","x",null]]},
{"process":0,"type":"ok","value":[["r","x",null]]}]"#;
    assert_eq!(read_bytes(text.as_bytes(), "history.json").expect("transactions").len(), 1);
}

#[test]
fn a_step_limit_never_changes_a_decided_answer() {
    let mut unknown = 0;
    for seed in 0..cases(3_000) {
        let text = txn_cases::case(seed, 8);
        let history = read_bytes(text.as_bytes(), "case").expect("transactions");
        let full = check(&history, &Options::default());
        let limited = check(&history, &Options { steps: 0, ..Options::default() });
        for (level, answer) in &limited.answers {
            let is_unknown = *answer == Answer::Unknown(Limit::Steps(0));
            unknown += usize::from(is_unknown);
            let agrees =
                matches!(answer, Answer::Valid) == matches!(full.answer(*level), Answer::Valid);
            assert!(is_unknown || agrees, "seed {seed}, {level}: {answer:?}");
        }
    }
    assert!(unknown > 0, "no history needed a search");
}
