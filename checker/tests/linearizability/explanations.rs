//! Tests the explanations of small violations: the cause, the proof, the minimal counterexample and
//! the sentence.

use std::sync::Arc;

use rashomon_checker::history::Value;
use rashomon_checker::internal::explain::Explanation;
use rashomon_checker::internal::explain::longest_order::Step;
use rashomon_checker::internal::history::event::{Event, EventType, Process};
use rashomon_checker::internal::linearizability::verdict::Verdict;
use rashomon_checker::internal::linearizability::{self, check};
use rashomon_checker::internal::model::built_in::Model;
use rashomon_checker::internal::model::cause::{Cause, Role};
use rashomon_checker::verdict::Limit;
use rashomon_checker::{History, Options};

/// Parses a history from lines of `process type function value`. Values are JSON.
fn history(text: &str) -> History {
    let event = |(number, line): (usize, &str)| {
        let mut words = line.trim().splitn(4, ' ');
        let process: u64 = words.next().and_then(|word| word.parse().ok()).expect(line);
        let kind = match words.next() {
            Some("invoke") => EventType::Invoke,
            Some("ok") => EventType::Ok,
            Some("fail") => EventType::Fail,
            Some("info") => EventType::Info,
            other => panic!("{other:?}"),
        };
        let f = words.next().expect(line);
        let value = words.next().map_or(Value::Nil, |json| serde_json::from_str(json).expect(line));
        Event {
            index: number as u64,
            time: None,
            process: Process::Client(process),
            kind,
            f: Arc::from(f),
            key: None,
            value,
            node: None,
            error: None,
            line: number as u32 + 1,
        }
    };
    let lines = text.lines().filter(|line| !line.trim().is_empty());
    let events: Vec<Event> = lines.enumerate().map(event).collect();
    History::from_events(&events).expect("a history")
}

fn explain(model: &str, text: &str) -> Explanation {
    let model: Model = model.parse().expect(model);
    match check(&history(text), &model, &Options::default()).expect("decodes") {
        Verdict::Invalid(explanation) => *explanation,
        other => panic!("{other:?}"),
    }
}

fn roles(explanation: &Explanation) -> Vec<(u32, Role)> {
    explanation.proof.iter().map(|step| (step.operation.0, step.role)).collect()
}

#[test]
fn explains_a_stale_read() {
    let explanation = explain(
        "register",
        "0 invoke write 1
         0 ok write 1
         1 invoke write 7
         1 ok write 7
         1 invoke write 2
         1 ok write 2
         2 invoke read
         2 ok read 2
         2 invoke read
         2 ok read 1
         1 invoke write 3",
    );
    assert_eq!(explanation.cause, Cause::StaleRead);
    assert_eq!(roles(&explanation), [(0, Role::Made), (2, Role::Newer), (4, Role::Unplaced)]);
    assert_eq!(explanation.minimal.iter().map(|id| id.0).collect::<Vec<_>>(), [0, 2, 4]);
    assert_eq!(explanation.legal, ["2"]);
    assert_eq!((explanation.place.line, explanation.place.event), (10, 9));
    assert_eq!(
        explanation.sentence(),
        "process 2 read 1 (line 10), but that was stale: process 1 wrote 2 (line 6) before the \
         read was invoked, and no operation could have restored the old value. The old value is \
         from earlier, when process 0 wrote 1 (line 2). A linearizable store would have \
         returned 2."
    );
}

#[test]
fn explains_a_stale_read_revealed_by_another_read() {
    let explanation = explain(
        "register",
        "0 invoke write 1
         0 ok write 1
         1 invoke write 2
         2 invoke read
         2 ok read 2
         2 invoke read
         2 ok read 1
         1 ok write 2",
    );
    assert_eq!(explanation.cause, Cause::StaleRead);
    assert_eq!(roles(&explanation), [(0, Role::Made), (2, Role::Newer), (3, Role::Unplaced)]);
    assert_eq!(explanation.minimal.len(), 4);
}

/// The explanation includes the longest valid partial linearization, which the HTML report lets the
/// user step through.
#[test]
fn the_longest_order_shows_why_it_cannot_be_extended() {
    let explanation = explain(
        "register",
        "0 invoke write 1
         1 invoke write 2
         0 ok write 1
         1 ok write 2
         2 invoke read
         2 ok read 1
         2 invoke read
         2 ok read 2",
    );
    let summarise = |step: &Step| {
        let others = step.others.iter().map(|it| (it.operation.0, it.reaches)).collect::<Vec<_>>();
        (step.operation.map(|id| id.0), step.state.clone(), others)
    };
    let expected = [
        (None, "nil", vec![(0, Some(2))]),
        (Some(1), "2", vec![]),
        (Some(0), "1", vec![]),
        (Some(2), "1", vec![(3, None)]),
    ];
    let expected = expected.map(|(operation, state, others)| (operation, state.to_owned(), others));
    assert_eq!(explanation.order.iter().map(summarise).collect::<Vec<_>>(), expected);
}

#[test]
fn explains_a_read_of_a_value_never_written() {
    let explanation = explain("cas-register", "0 invoke cas [4, 5]\n 0 ok cas [4, 5]");
    assert_eq!(explanation.cause, Cause::ValueFromNowhere);
    assert_eq!(
        explanation.sentence(),
        "process 0 did cas [4 5] (line 2), but it saw a value that was never written. At that \
         point the state must have been nil."
    );
}

#[test]
fn explains_a_read_of_a_value_written_later() {
    let explanation = explain(
        "register",
        "0 invoke read
         0 ok read 1
         1 invoke write 1
         1 ok write 1",
    );
    assert_eq!(explanation.cause, Cause::ValueFromTheFuture);
    assert_eq!(roles(&explanation), [(1, Role::Later), (0, Role::Unplaced)]);
}

#[test]
fn explains_a_read_of_a_failed_write() {
    let explanation = explain(
        "register(0)",
        "0 invoke write 1
         0 fail write 1
         1 invoke read
         1 ok read 1",
    );
    assert_eq!(explanation.cause, Cause::ReadOfFailedWrite);
    assert_eq!(
        explanation.sentence(),
        "process 1 read 1 (line 4), but it saw the value of a write that failed: process 0 \
         wrote 1 (line 2). A linearizable store would have returned 0."
    );
}

#[test]
fn explains_two_updates_of_the_same_value() {
    let explanation = explain(
        "cas-register",
        "0 invoke write 1
         0 ok write 1
         1 invoke cas [1, 2]
         2 invoke cas [1, 3]
         1 ok cas [1, 2]
         2 ok cas [1, 3]",
    );
    assert_eq!(explanation.cause, Cause::LostUpdate);
    assert_eq!(roles(&explanation), [(0, Role::Made), (1, Role::Took), (2, Role::Unplaced)]);
    assert_eq!(
        explanation.sentence(),
        "process 2 did cas [1 3] (line 6), but an update was lost: process 1 did cas [1 2] \
         (line 5), replacing the same value. That value was written only when process 0 wrote 1 \
         (line 2). At that point the state must have been 2."
    );
}

#[test]
fn explains_two_values_that_must_each_precede_the_other() {
    let explanation = explain(
        "register",
        "0 invoke write 1
         1 invoke write 2
         0 ok write 1
         2 invoke read
         1 ok write 2
         3 invoke read
         3 ok read 2
         2 ok read 1
         4 invoke read
         4 ok read 1",
    );
    assert_eq!(explanation.cause, Cause::StaleRead);
    let explanation = explain(
        "register",
        "0 invoke write 1
         1 invoke write 2
         0 ok write 1
         1 ok write 2
         2 invoke read
         3 invoke read
         3 ok read 2
         2 ok read 1",
    );
    assert_eq!(explanation.cause, Cause::OrderCycle);
    assert_eq!(explanation.minimal.len(), 4);
    assert_eq!(
        explanation.sentence(),
        "process 2 read 1 (line 8), but no order of the two writes explains these operations: \
         process 0 wrote 1 (line 3) and process 3 read 2 (line 7) and process 1 wrote 2 \
         (line 4). A linearizable store would have returned 2."
    );
}

#[test]
fn explains_two_owners_of_a_lock() {
    let explanation = explain(
        "mutex",
        "0 invoke acquire
         0 ok acquire
         0 invoke release
         0 ok release
         1 invoke acquire
         1 ok acquire
         2 invoke acquire
         2 ok acquire",
    );
    assert_eq!(explanation.cause, Cause::TwoOwners);
    assert_eq!(explanation.minimal.iter().map(|id| id.0).collect::<Vec<_>>(), [2, 3]);
    assert_eq!(
        explanation.sentence(),
        "process 2 acquired the lock (line 8), but process 1 acquired the lock (line 6), and no \
         process could have released it in between. At that point the state must have been \
         held."
    );
    let explanation = explain("mutex", "0 invoke release\n 0 ok release");
    assert_eq!(explanation.cause, Cause::NotHeld);
}

#[test]
fn explains_a_lost_append() {
    let explanation = explain(
        "kv",
        r#"0 invoke append "a"
           0 ok append "a"
           1 invoke append "b"
           1 ok append "b"
           2 invoke get
           2 ok get "b""#,
    );
    assert_eq!(explanation.cause, Cause::LostUpdate);
    assert_eq!(
        explanation.sentence(),
        "process 2 got \"b\" (line 6), but an update was lost: process 0 appended \"a\" (line \
         2) before the read was invoked. A linearizable store would have returned \"ab\"."
    );
}

/// Without the put, the history would be valid.
#[test]
fn a_counterexample_keeps_the_put_that_replaced_the_value_read() {
    for earlier in 0..4 {
        for appends in 0..12 {
            let mut lines = isolated(0, "ok", r#"put "z""#).repeat(earlier);
            lines += &isolated(0, "ok", r#"put "a""#);
            let mut value = "a".to_owned();
            for letter in ('b'..).take(appends) {
                lines += &isolated(0, "ok", &format!(r#"append "{letter}""#));
                value.push(letter);
            }
            lines += &isolated(0, "ok", r#"put "y""#);
            lines += &format!("0 invoke get\n0 ok get \"{value}\"");
            let explanation = explain("kv", &lines);
            let put = earlier + 1 + appends;
            let is_kept = explanation.minimal.iter().any(|id| id.0 as usize == put);
            assert!(is_kept, "{lines}\n{explanation:?}");
        }
    }
}

#[test]
fn explains_lost_repeated_and_reordered_list_elements() {
    let loses = "0 invoke append 1
         0 ok append 1
         1 invoke get
         1 ok get [1]
         2 invoke get
         2 ok get []";
    assert_eq!(explain("kv", loses).cause, Cause::StaleRead);
    let repeats = "0 invoke append 1
         0 ok append 1
         1 invoke get
         1 ok get [1, 1]";
    let explanation = explain("kv", repeats);
    assert_eq!(explanation.cause, Cause::DuplicateEffect);
    assert_eq!(roles(&explanation), [(0, Role::Made), (1, Role::Unplaced)]);
    let reorders = "0 invoke append 1
         0 ok append 1
         0 invoke append 2
         0 ok append 2
         1 invoke get
         1 ok get [2, 1]";
    let explanation = explain("kv", reorders);
    assert_eq!(explanation.cause, Cause::OutOfOrder);
    assert_eq!(explanation.legal, ["[1 2]"]);
    let failed = "0 invoke append 1
         0 fail append 1
         1 invoke get
         1 ok get [1]";
    assert_eq!(explain("kv", failed).cause, Cause::ReadOfFailedWrite);
}

#[test]
fn explains_missing_and_extra_set_elements() {
    let add = |end: &str| format!("0 invoke add 1\n0 {end} add 1\n");
    let read = |all: &str| format!("1 invoke read\n1 ok read {all}\n");
    for (lines, cause, first) in [
        (vec![add("ok"), read("[1]"), read("[]")], Cause::LostUpdate, (0, Role::Missed)),
        (vec![add("ok"), read("[]"), read("[1]")], Cause::StaleRead, (0, Role::Missed)),
        (vec![add("info"), read("[1]"), read("[]")], Cause::LostUpdate, (1, Role::Newer)),
        (vec![add("fail"), read("[1]")], Cause::ReadOfFailedWrite, (0, Role::Failed)),
        (vec![read("[1]"), add("ok")], Cause::ValueFromTheFuture, (1, Role::Later)),
        (vec![add("ok"), read("[1,2]")], Cause::ValueFromNowhere, (1, Role::Unplaced)),
    ] {
        let explanation = explain("grow-only-set", &lines.concat());
        assert_eq!((explanation.cause, roles(&explanation)[0]), (cause, first), "{lines:?}");
    }
}

#[test]
fn explains_a_violation_on_one_of_several_registers() {
    let explanation = explain(
        "multi-register",
        r#"0 invoke txn [["write", "x", 1], ["write", "y", 1]]
           0 ok txn [["write", "x", 1], ["write", "y", 1]]
           0 invoke txn [["write", "x", 2]]
           0 ok txn [["write", "x", 2]]
           1 invoke txn [["read", "x", null], ["read", "y", null]]
           1 ok txn [["read", "x", 1], ["read", "y", 1]]"#,
    );
    assert_eq!(explanation.cause, Cause::StaleRead);
    assert_eq!(explanation.states, [r#"{"x" 2, "y" 1}"#]);
    let torn = explain(
        "multi-register",
        r#"0 invoke txn [["write", "x", 1], ["write", "y", 1]]
           1 invoke txn [["read", "x", null], ["read", "y", null]]
           1 ok txn [["read", "x", 1], ["read", "y", null]]
           0 ok txn [["write", "x", 1], ["write", "y", 1]]"#,
    );
    assert_eq!((torn.cause, torn.minimal.len()), (Cause::NoOrder, 2));
}

/// A get misses the last appends of a long list. A counterexample from the initial state would need
/// every append, so it starts from a later state that the list is known to have had.
#[test]
fn a_long_prefix_is_summarised_as_a_state() {
    let mut lines = String::new();
    for item in 0..60 {
        lines += &format!("0 invoke append {item}\n0 ok append {item}\n1 invoke get\n");
        let list: Vec<String> = (0..=item).map(|item: i32| item.to_string()).collect();
        lines += &format!("1 ok get [{}]\n", list.join(", "));
    }
    let old: Vec<String> = (0..58).map(|item: i32| item.to_string()).collect();
    lines += &format!("2 invoke get\n2 ok get [{}]", old.join(", "));
    let explanation = explain("kv", &lines);
    assert_eq!(explanation.cause, Cause::StaleRead);
    assert!(explanation.minimal.len() <= 4, "{explanation:?}");
    let start = explanation.start.as_ref().expect("a late beginning");
    assert!(start.operations.len() > 50, "{start:?}");
    assert!(start.state.contains("characters"), "{}", start.state);
    assert!(explanation.sentence().len() < 800, "{}", explanation.sentence());
}

/// Returns the lines of an operation that overlaps no other, and whose result repeats its argument.
fn isolated(process: usize, outcome: &str, operation: &str) -> String {
    format!("{process} invoke {operation}\n{process} {outcome} {operation}\n")
}

/// Every tenth release times out, and the next acquire uses it up.
#[test]
fn old_indeterminate_releases_are_left_out_of_a_counterexample() {
    for model in ["mutex", "owner-lock"] {
        // The counterexample starts with the last such release if that is recent.
        for (owners, expected) in [(100, 2), (95, 10), (92, 4)] {
            let mut lines = String::new();
            for owner in 0..owners {
                lines += &isolated(owner, "ok", "acquire");
                lines += &isolated(owner, if owner % 10 == 1 { "info" } else { "ok" }, "release");
            }
            lines += &isolated(1_000, "ok", "acquire");
            lines += &isolated(1_001, "ok", "acquire");
            let minimal = explain(model, &lines).minimal;
            let last = 2 * owners as u32 + 2;
            let ids = Vec::from_iter(minimal.iter().map(|id| id.0));
            assert_eq!(ids, Vec::from_iter(last - expected..last), "{model}, {owners} owners");
        }
    }
}

/// Each transaction reads the previous one's write, so a self-contained counterexample needs them all.
#[test]
fn the_sentence_mentions_observed_updates_that_are_left_out() {
    for transactions in [3, 30] {
        let mut lines = isolated(0, "ok", r#"txn [["write", "x", 0]]"#);
        for new in 1..=transactions {
            let old = if new == transactions { new - 2 } else { new - 1 };
            let steps = format!(r#"txn [["read", "x", {old}], ["write", "x", {new}]]"#);
            lines += &isolated(0, "ok", &steps);
        }
        let explanation = explain("multi-register", &lines);
        let is_short = transactions == 3;
        assert_eq!(explanation.minimal.len(), if is_short { 4 } else { 3 }, "{explanation:?}");
        let sentence = explanation.sentence();
        assert_eq!(sentence.contains("omits other updates"), !is_short, "{sentence}");
    }
}

/// The counterexample omits the indeterminate put, and the states of a long history follow from only
/// one order of its early operations.
#[test]
fn a_list_of_results_that_may_be_incomplete_does_not_rule_out_others() {
    for (outcome, writes, verb) in
        [("ok", 20, "would"), ("info", 20, "could"), ("info", 1_200, "could")]
    {
        let mut lines = isolated(1, outcome, r#"put "x""#) + &isolated(0, "ok", r#"append "y""#);
        for value in 0..writes {
            lines += &isolated(0, "ok", &format!(r#"put "<{value}>""#));
        }
        let explanation = explain("kv", &(lines + &isolated(0, "ok", r#"get "<0>""#)));
        let expected = format!(r#"store {verb} have returned "<{}>"."#, writes - 1);
        assert!(explanation.sentence().ends_with(&expected), "{}", explanation.sentence());
    }
}

/// Each case is an update, and then an operation with a wrong result.
#[test]
fn an_advised_result_is_accepted_in_place_of_the_wrong_one() {
    let (write_x, read_x) = (r#"txn [["write", "x", 1]]"#, r#"txn [["read", "x", null]]"#);
    let cases: [(&str, &str, &str, &str, &[&str]); 13] = [
        ("register", "write 1", "read null", "2", &["1"]),
        ("cas-register", "write 1", "cas [1, 2]", "false", &["true"]),
        ("cas-register", "write 1", "cas [2, 2]", "true", &[]),
        ("kv", r#"append "a""#, "get null", r#""b""#, &[r#""a""#]),
        ("kv", "append 1", "get null", "[2]", &["[1]"]),
        ("multi-register", write_x, read_x, r#"[["read", "x", 2]]"#, &[]),
        ("set", "add 1", "contains 1", "false", &[]),
        ("set", "add 1", "remove 1", "false", &[]),
        ("grow-only-set", "add 1", "read null", "[]", &["{1}"]),
        ("counter", "add 2", "read null", "1", &["2"]),
        ("queue", "enqueue 1", "dequeue null", "null", &["1"]),
        ("stack", "push 1", "pop null", "2", &["1"]),
        ("owner-lock", "acquire null", "renew null", "null", &[]),
    ];
    for (model, update, invocation, wrong, expected) in cases {
        let (f, _) = invocation.split_once(' ').expect("an argument");
        let with_result = |result: &str| {
            format!("0 invoke {update}\n0 ok {update}\n1 invoke {invocation}\n1 ok {f} {result}")
        };
        let explanation = explain(model, &with_result(wrong));
        for advised in &explanation.legal {
            // A set is shown in braces, and recorded as a list.
            let changed = history(&with_result(&advised.replace('{', "[").replace('}', "]")));
            let verdict = check(&changed, &model.parse().expect(model), &Options::default());
            assert!(matches!(verdict, Ok(Verdict::Valid(_))), "{model}, {advised}: {verdict:?}");
        }
        assert_eq!(explanation.legal, expected, "{model}: {invocation}");
        assert_eq!(explanation.states.len(), 1, "{model}: {invocation}");
    }
}

#[test]
fn an_explanation_round_trips_through_json() {
    let explanation = explain("register", "0 invoke read\n 0 ok read 1");
    let json = serde_json::to_string(&explanation).expect("to JSON");
    assert_eq!(serde_json::from_str::<Explanation>(&json).expect("from JSON"), explanation);
    assert!(json.contains(r#""cause":"value-from-nowhere""#), "{json}");
}

#[test]
fn a_violation_is_reported_without_an_explanation_budget() {
    let text = "0 invoke write 1\n 0 ok write 1\n 0 invoke read\n 0 ok read 2";
    let options = Options { explanation_limit: Limit::Steps(0), ..Options::default() };
    let model = Model::suggest(&history(text)).expect("a register");
    let verdict = linearizability::check(&history(text), &model, &options).expect("decodes");
    let Verdict::Invalid(explanation) = verdict else { panic!("{verdict:?}") };
    assert!(!explanation.is_minimal);
    assert_eq!(explanation.operation.0, 1);
    assert!(explanation.minimal.contains(&explanation.operation));
}
