//! Compares sets that are read as a whole, listings and unordered queues with their definitions.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use rand::seq::IteratorRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::internal::engines::witness::certify;
use rashomon_checker::verdict::{Guarantees, ModelChoice, Report};
use rashomon_checker::{Spec, VerdictKind};
use serde_json::{Value, json};

use crate::thorough::cases;

const KEYS: [&str; 4] = ["a", "ab", "ac", "b"];

/// The value of each key, the elements of a set, or the number of copies of each item in a queue.
type State = BTreeMap<&'static str, u64>;

#[derive(Clone, Debug)]
struct Op {
    process: u64,
    f: &'static str,
    /// The key, element, item or prefix.
    name: &'static str,
    value: u64,
    /// `None` if the operation timed out.
    output: Option<Value>,
    call: u64,
    ret: u64,
}

/// Returns each result that `op` can have in `state`, with the state after it.
fn outcomes(state: &State, op: &Op) -> Vec<(Value, State)> {
    let with = |name, value: u64| {
        let mut next = state.clone();
        next.insert(name, value);
        next.retain(|_, value| *value > 0);
        next
    };
    let old = state.get(op.name).copied();
    match op.f {
        "put" => vec![(Value::Null, with(op.name, op.value))],
        "delete" => vec![(Value::Null, with(op.name, 0))],
        "get" => vec![(json!(old), state.clone())],
        "contains" => vec![(json!(old.is_some()), state.clone())],
        "add" | "remove" => {
            let has_changed = old.is_some() != (op.f == "add");
            let result = if op.value.is_multiple_of(3) { json!(has_changed) } else { Value::Null };
            vec![(result, with(op.name, u64::from(op.f == "add")))]
        }
        "list" | "read" => {
            let keys: Vec<_> = state.keys().filter(|key| key.starts_with(op.name)).collect();
            vec![(json!(keys), state.clone())]
        }
        "enqueue" => vec![(Value::Null, with(op.name, old.unwrap_or(0) + 1))],
        "dequeue" if state.is_empty() => vec![(Value::Null, State::new())],
        _ => state.iter().map(|(item, copies)| (json!(item), with(item, copies - 1))).collect(),
    }
}

/// Tries every order of the operations that are not `done`.
fn has_order(ops: &[Op], done: u64, state: &State, tried: &mut HashSet<(u64, State)>) -> bool {
    let open = || (0..).zip(ops).filter(|(index, _)| done >> index & 1 == 0);
    let precedes = |one: &Op, other: &Op| {
        one.output.is_some()
            && (one.ret < other.call || one.process == other.process && one.call < other.call)
    };
    if open().all(|(_, op)| op.output.is_none()) {
        return true;
    }
    tried.insert((done, state.clone()))
        && open().filter(|(_, op)| !open().any(|(_, other)| precedes(other, op))).any(
            |(index, op)| {
                outcomes(state, op).into_iter().any(|(result, next)| {
                    op.output.as_ref().is_none_or(|output| *output == result)
                        && has_order(ops, done | 1 << index, &next, tried)
                })
            },
        )
}

fn is_linearizable(ops: &[Op]) -> bool {
    has_order(ops, 0, &State::new(), &mut HashSet::new())
}

/// Returns whether each key is linearizable, if a listing is a read of whether it exists.
fn is_linearizable_by_key(ops: &[Op]) -> bool {
    KEYS.into_iter().all(|key| {
        let on_key = |op: &Op| match (op.f, &op.output) {
            ("list", Some(Value::Array(keys))) if key.starts_with(op.name) => {
                let output = Some(json!(keys.contains(&json!(key))));
                Some(Op { f: "contains", name: key, output, ..op.clone() })
            }
            ("list", _) => None,
            _ => (op.name == key).then(|| op.clone()),
        };
        is_linearizable(&ops.iter().filter_map(on_key).collect::<Vec<_>>())
    })
}

/// Returns a history of `model`. Its listings may read each key at another moment, and a result may be
/// wrong. With `has_ties`, a client invokes each operation at the time at which the previous one completed.
fn generate(model: &str, has_ties: bool, rng: &mut ChaCha8Rng) -> Vec<Op> {
    let functions: &[_] = match model {
        "set" => &["add", "add", "remove", "remove", "contains", "read", "read", "read"],
        "unordered-queue" => &["enqueue", "dequeue"],
        _ => &["put", "put", "delete", "delete", "get", "list", "list", "list"],
    };
    let (timeouts, clients) = ([0.0, 0.1, 0.3][rng.random_range(0..3)], rng.random_range(1..5));
    let mut idle: Vec<(u64, u64)> = (0..clients).map(|process| (process, 0)).collect();
    let mut timed = Vec::new();
    for value in 1..rng.random_range(4..20) {
        let (process, now) = &mut idle[rng.random_range(0..clients as usize)];
        let f = functions[rng.random_range(0..functions.len())];
        let name = match f {
            "list" => ["", "", "a", "ab"][rng.random_range(0..4)],
            "read" | "dequeue" => "",
            _ => KEYS[rng.random_range(0..KEYS.len())],
        };
        let longest = [2, 2, 2, 12, 12, 60][rng.random_range(0..6)];
        let call = *now + u64::from(!has_ties);
        *now = call + rng.random_range(1..=longest);
        let output = (!rng.random_bool(timeouts)).then_some(Value::Null);
        let end = if output.is_some() { *now } else { *now + 30 };
        let op = Op { process: *process, f, name, value, output, call, ret: *now };
        *process += if op.output.is_none() { clients } else { 0 };
        timed.push((rng.random_range(100 * call..100 * end), op));
    }
    timed.sort_by_key(|(moment, _)| *moment);
    let mut states = vec![(0, State::new())];
    for (moment, op) in &mut timed {
        let all = outcomes(&states[states.len() - 1].1, op);
        let (result, next) = all.into_iter().choose(rng).expect("a result");
        op.output = op.output.as_ref().map(|_| result);
        states.push((*moment, next));
    }
    let mut ops: Vec<Op> = timed.into_iter().map(|(_, op)| op).collect();
    let (is_paginated, wrong) = (rng.random_bool(0.6), rng.random_range(0..2 * ops.len()));
    for (index, op) in ops.iter_mut().enumerate().filter(|(_, op)| op.output.is_some()) {
        if matches!(op.f, "list" | "read") && (is_paginated || index == wrong) {
            let earliest = if index == wrong { 0 } else { 100 * op.call };
            let is_shown = |key: &&str| {
                let moment = rng.random_range(earliest..100 * op.ret);
                let state = &states[states.partition_point(|it| it.0 <= moment) - 1].1;
                key.starts_with(op.name) && state.contains_key(key)
            };
            op.output = Some(json!(KEYS.into_iter().filter(is_shown).collect::<Vec<_>>()));
        } else if index == wrong {
            let state = &states[rng.random_range(0..states.len())].1;
            op.output = Some(outcomes(state, op).swap_remove(0).0);
        }
    }
    ops.sort_by_key(|op| op.call);
    ops
}

fn text_of(ops: &[Op]) -> String {
    let line = |op: &Op| {
        let (key, value) = match op.f {
            "put" => (Some(op.name), json!(op.value)),
            "get" | "delete" => (Some(op.name), Value::Null),
            _ => (None, json!(Some(op.name).filter(|name| !name.is_empty()))),
        };
        let event = |kind: &str, value: &Value, time: u64| {
            let mut event = json!({"process": op.process, "type": kind, "f": op.f, "value": value, "time": time});
            key.into_iter().for_each(|key| event["key"] = json!(key));
            (time, format!("{event}\n"))
        };
        let completion = match &op.output {
            Some(output) => event("ok", output, op.ret),
            None => event("info", &value, op.ret),
        };
        [event("invoke", &value, op.call), completion]
    };
    let mut events: Vec<_> = ops.iter().flat_map(line).collect();
    events.sort_by_key(|(time, _)| *time);
    events.into_iter().map(|(_, line)| line).collect()
}

fn check(model: &str, text: &str) -> Report {
    let spec = Spec::new().model(Some(model.parse().expect("a model"))).keyed(false);
    spec.check_reader(text.as_bytes(), "history").unwrap_or_else(|error| panic!("{error}\n{text}"))
}

fn assert_agrees_with_definition(model: &str, definition: fn(&[Op]) -> bool) {
    let (count, mut violations) = (cases(50_000), 0);
    for seed in 0..count {
        let has_ties = seed.is_multiple_of(4);
        let ops = generate(model, has_ties, &mut ChaCha8Rng::seed_from_u64(seed));
        // Without these, `set` is the model of elle-cli.
        if model == "set" && !ops.iter().any(|op| matches!(op.f, "remove" | "contains")) {
            continue;
        }
        let (text, is_valid) = (text_of(&ops), definition(&ops));
        let report = check(model, &text);
        let context = || format!("seed {seed} as {model}: {}\n{text}", report.why());
        match (&report.witness, &report.counterexample) {
            (Some(witness), _) => {
                assert!(is_valid, "{}", context());
                let certified = certify(&report.history, &model.parse().expect(model), witness);
                assert!(has_ties || certified.is_ok(), "{certified:?} for {}", context());
            }
            // A client's order can connect the keys.
            (_, Some(_)) if has_ties => assert!(!is_linearizable(&ops), "{}", context()),
            (_, Some(found)) => {
                assert!(!is_valid && found.explanation.is_minimal, "{}", context());
                violations += 1;
            }
            _ => assert!(has_ties, "{}", context()),
        }
    }
    assert!((count / 50..count / 2).contains(&violations), "{violations} of {count}");
}

#[test]
fn a_set_with_whole_reads_matches_its_definition() {
    assert_agrees_with_definition("set", is_linearizable);
}

#[test]
fn paginated_listings_match_their_definition() {
    assert_agrees_with_definition("kv", is_linearizable_by_key);
}

#[test]
fn snapshot_listings_match_their_definition() {
    assert_agrees_with_definition("kv(list=snapshot)", is_linearizable);
}

#[test]
fn an_unordered_queue_matches_its_definition() {
    assert_agrees_with_definition("unordered-queue", is_linearizable);
}

/// The listing overlaps both puts, and has only the later key.
const TORN_LISTING: &str = r#"
{"process":1,"f":"list","output":["b"],"call":1,"return":9}
{"process":2,"f":"put","key":"a","value":1,"call":2,"return":3}
{"process":2,"f":"put","key":"b","value":2,"call":4,"return":5}
{"process":2,"f":"get","key":"b","output":2,"call":6,"return":7}"#;

#[test]
fn a_listing_is_one_snapshot_only_if_the_model_says_so() {
    let detected = Spec::new().check_reader(TORN_LISTING.as_bytes(), "history").expect("a report");
    assert_eq!((&*detected.model, detected.verdict()), ("kv", VerdictKind::Valid));
    let found = check("kv(list=snapshot)", TORN_LISTING).counterexample.expect("a violation");
    let shown: BTreeSet<&str> = found.minimal.iter().map(|line| &*line.label).collect();
    assert_eq!(shown, BTreeSet::from([r#"list -> ["b"]"#, "put 1", "put 2"]));
}

#[test]
fn a_slow_read_may_see_an_element_that_came_and_went_between_two_quick_ones() {
    let text = r#"
{"process":0,"f":"add","value":1,"call":1,"return":100}
{"process":1,"f":"remove","value":1,"call":2,"return":101}
{"process":2,"f":"read","output":[1,2],"call":3,"return":99}
{"process":3,"f":"read","output":[],"call":10,"return":11}
{"process":3,"f":"read","output":[],"call":20,"return":21}
{"process":4,"f":"add","value":2,"call":24,"return":25}
{"process":4,"f":"add","value":3,"call":27,"return":28}
{"process":3,"f":"read","output":[2,3],"call":30,"return":31}"#;
    assert_eq!(check("set", text).verdict(), VerdictKind::Valid);
}

#[test]
fn a_key_that_only_holds_empty_values_must_be_listed() {
    for (first, expected) in [(r#""""#, VerdictKind::Violation), ("1", VerdictKind::Valid)] {
        let text = format!(
            r#"{{"process":1,"f":"put","key":"a","value":{first},"call":1,"return":2}}
               {{"process":1,"f":"put","key":"a","value":"","call":3,"return":4}}
               {{"process":1,"f":"list","output":[],"call":5,"return":6}}"#
        );
        assert_eq!(check("kv", &text).verdict(), expected, "{first}");
    }
}

#[test]
fn no_eventual_guarantee_holds_by_ignoring_a_final_listing() {
    let text = r#"
{"process":1,"type":"invoke","f":"put","key":"a","value":1}
{"process":1,"type":"ok","f":"put","key":"a","value":1}
{"process":"nemesis","type":"info","f":"final-reads"}
{"process":1,"type":"invoke","f":"get","key":"a","node":"n1"}
{"process":1,"type":"ok","f":"get","key":"a","node":"n1","value":1}
{"process":1,"type":"invoke","f":"get","key":"a","node":"n2"}
{"process":1,"type":"ok","f":"get","key":"a","node":"n2","value":1}
{"process":1,"type":"invoke","f":"list","node":"n2"}
{"process":1,"type":"ok","f":"list","node":"n2","value":[]}"#;
    for guarantee in ["convergence", "no-lost-writes", "no-resurrection"] {
        let spec = Spec::new().guarantees(Some(guarantee.parse().expect("a guarantee")));
        let report = spec.check_reader(text.as_bytes(), "history").expect("a report");
        assert!(report.why().contains("`list`"), "{guarantee}: {}", report.why());
        assert_eq!(report.verdict(), VerdictKind::Unknown, "{guarantee}");
    }
}

#[test]
fn a_listing_that_misses_a_key_names_that_key() {
    let report = check("kv", &TORN_LISTING.replace(r#""call":1,"#, r#""call":8,"#));
    let sentence = report.counterexample.as_ref().expect("a violation").explanation.sentence();
    let start = "key a: process 1 did list, which returned a list without this key";
    assert!(sentence.starts_with(start) && sentence.contains("stale"), "{sentence}");
}

#[test]
fn a_listing_that_cannot_be_understood_is_an_error() {
    for (listing, expected) in [
        (r#""output":"b""#, "a list of keys"),
        (r#""output":null"#, "a list of keys"),
        (r#""output":[["b",2]]"#, "without their values"),
        (r#""value":"a","output":["b"]"#, "begin with its prefix"),
        (r#""key":"b","output":["b"]"#, "its prefix as the value"),
    ] {
        let text = TORN_LISTING.replace(r#""output":["b"]"#, listing);
        let error = Spec::new().check_reader(text.as_bytes(), "history").map(drop).unwrap_err();
        assert!(error.to_string().contains(expected), "{listing}: {error}");
    }
}

fn lock_log(steps: &[&str]) -> String {
    let events = |step: &&str| {
        let (process, f) = step.split_once(' ').expect("a process");
        format!("{process} :invoke :{f} nil\n{process} :ok :{f} nil\n")
    };
    steps.iter().map(events).collect()
}

#[test]
fn a_lock_that_its_holder_acquires_again_suggests_the_reentrant_model() {
    let nested = lock_log(&["1 acquire", "1 acquire", "1 release", "1 release", "2 acquire"]);
    let hint = check("mutex", &nested).hint.expect("a hint");
    assert!(hint.ends_with("--model reentrant-lock"), "{hint}");
    assert_eq!(check("reentrant-lock", &nested).verdict(), VerdictKind::Valid);
    let still_held = lock_log(&["1 acquire", "1 acquire", "1 release", "2 acquire"]);
    assert_eq!(check("reentrant-lock", &still_held).verdict(), VerdictKind::Violation);
    assert_eq!(check("mutex", &still_held).hint, None);
}

#[test]
fn a_violation_of_a_reentrant_lock_is_narrowed_to_the_acquire_that_is_still_held() {
    let nested = ["1 acquire", "1 acquire", "1 release", "1 release"].repeat(500);
    let ending = ["1 acquire", "1 acquire", "1 release", "2 acquire"];
    let report = check("reentrant-lock", &lock_log(&[&nested[..], &ending].concat()));
    let minimal = report.counterexample.expect("a counterexample").minimal;
    assert_eq!(minimal.iter().map(|it| it.id.0).collect::<Vec<_>>(), [2_000, 2_003]);
}

#[test]
fn a_set_that_only_grows_is_linearizable_if_that_is_asked_for_or_its_adds_have_results() {
    let torn = r#"{"process":0,"f":"add","value":1,"call":2,"return":3}
                  {"process":0,"f":"add","value":2,"call":4,"return":5}
                  {"process":1,"f":"read","output":[2],"call":1,"return":6}
                  {"process":1,"f":"read","output":[1,2],"call":7,"return":8}"#;
    assert_eq!(check("set", torn).verdict(), VerdictKind::Valid);
    let spec = Spec::new().model("set".parse::<ModelChoice>().unwrap());
    let report = spec.guarantees(Guarantees::linearizable()).check_reader(torn.as_bytes(), "torn");
    assert_eq!(report.unwrap().verdict(), VerdictKind::Violation);
    let added_twice = r#"{"process":0,"f":"add","value":1,"output":true,"call":1,"return":2}
                         {"process":0,"f":"add","value":1,"output":true,"call":3,"return":4}
                         {"process":0,"f":"read","output":[1],"call":5,"return":6}"#;
    assert_eq!(check("set", added_twice).verdict(), VerdictKind::Violation);
}

#[test]
fn a_queue_that_only_reorders_suggests_the_unordered_model() {
    let log = |second: u8| {
        format!(
            r#"{{"process":0,"f":"enqueue","value":1,"call":1,"return":2}}
               {{"process":0,"f":"enqueue","value":2,"call":3,"return":4}}
               {{"process":0,"f":"dequeue","output":2,"call":5,"return":6}}
               {{"process":0,"f":"dequeue","output":{second},"call":7,"return":8}}"#
        )
    };
    let hint = check("queue", &log(1)).hint.expect("a hint");
    assert!(hint.ends_with("--model unordered-queue"), "{hint}");
    assert_eq!(check("queue", &log(2)).hint, None);
}

#[test]
fn the_explanation_of_a_set_names_the_element_and_the_operation() {
    let text = r#"{"process":0,"f":"add","value":7,"output":true,"call":1,"return":2}
                  {"process":1,"f":"remove","value":7,"output":false,"call":3,"return":4}
                  {"process":1,"f":"read","output":[7],"call":5,"return":6}"#;
    let report = check("set", text);
    let why = report.why();
    assert!(why.starts_with("element 7: ") && !why.contains("the read"), "{why}");
}

#[test]
fn an_error_about_a_listing_names_the_field_that_is_wrong() {
    let put = r#"{"process":0,"f":"put","key":"a","value":1,"call":1,"return":2}"#;
    for (fields, ending) in [
        (r#""output":5"#, "but the result is 5"),
        (r#""key":"a","output":[]"#, r#"but the key is "a""#),
        (r#""value":"b","output":["a","c"]"#, r#"but the result is ["a" "c"]"#),
    ] {
        let text =
            format!("{put}\n{{\"process\":0,\"f\":\"list\",{fields},\"call\":3,\"return\":4}}");
        let spec = Spec::new().model("kv".parse::<ModelChoice>().unwrap());
        let error = spec.check_reader(text.as_bytes(), "history").unwrap_err();
        let message =
            std::error::Error::source(&error).map_or(error.to_string(), ToString::to_string);
        assert!(message.ends_with(ending), "{message}");
        assert_eq!(error.hint(), None);
    }
}
