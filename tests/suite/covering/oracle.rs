//! Finds answers in a history that no correct store could give. It shares no code with the checker.
//!
//! Each rule is a short argument from real-time order. The rules miss many anomalies, but what they
//! find is certain.

use std::collections::BTreeMap;

use serde_json::{Value, json};

/// The number that the reference store puts into a damaged value.
const DAMAGE: &str = "987654321";

/// An operation that may have taken effect, or one step of such a transaction.
#[derive(Clone)]
struct Call {
    f: String,
    key: Value,
    argument: Value,
    /// The result, or `None` if the operation is indeterminate.
    result: Option<Value>,
    /// The lines of the invocation and the completion. An indeterminate operation never completes.
    start: usize,
    end: usize,
}

impl Call {
    fn precedes(&self, other: &Call) -> bool {
        self.end < other.start
    }

    fn is(&self, functions: &[&str]) -> bool {
        functions.contains(&&*self.f)
    }

    /// Returns the value that a write of a register leaves.
    fn written(&self) -> &Value {
        if self.f == "cas" { &self.argument[1] } else { &self.argument }
    }
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// Parses the complete lines of a history.
pub(super) fn events(history: &str) -> impl Iterator<Item = Value> {
    let lines = history.split_inclusive('\n').filter(|line| line.ends_with('\n'));
    lines.map(|line| serde_json::from_str(line).expect("a history has JSON lines"))
}

fn calls(history: &str) -> Vec<Call> {
    let (mut pending, mut calls) = (BTreeMap::new(), Vec::new());
    for (event, line) in events(history).zip(1..) {
        let Some(process) = event["process"].as_u64() else { continue };
        let (f, value) = (event["f"].as_str().unwrap_or_default().into(), event["value"].clone());
        if event["type"] == "invoke" {
            let (key, end) = (event["key"].clone(), usize::MAX);
            pending
                .insert(process, Call { f, key, argument: value, result: None, start: line, end });
        } else if let Some(call) = pending.remove(&process) {
            match event["type"].as_str() {
                Some("ok") => calls.push(Call { result: Some(value), end: line, ..call }),
                Some("info") => calls.push(call),
                _ => {}
            }
        }
    }
    let steps = |call: Call| match call.is(&["txn"]) {
        false => vec![call],
        true => (list(&call.argument).iter().enumerate())
            .map(|(index, step)| Call {
                f: step[0].as_str().unwrap_or_default().into(),
                key: step[1].clone(),
                argument: step[2].clone(),
                result: call.result.as_ref().map(|steps| steps[index][2].clone()),
                ..call
            })
            .collect(),
    };
    calls.into_iter().chain(pending.into_values()).flat_map(steps).collect()
}

/// Describes an answer in `history` that is certainly wrong, if the rules find one.
pub(super) fn wrong_answer(history: &str) -> Option<String> {
    let calls = calls(history);
    let mut by_key: BTreeMap<String, Vec<&Call>> = BTreeMap::new();
    calls.iter().for_each(|call| by_key.entry(call.key.to_string()).or_default().push(call));
    calls.iter().find_map(|call| {
        let (result, same_key) = (call.result.as_ref()?, &by_key[&call.key.to_string()]);
        let is_read = call.is(&["read", "get", "r"]);
        let why = match () {
            () if result.to_string().contains(DAMAGE) => "a damaged value",
            () if is_read && is_overwritten(call, result, same_key) => "an overwritten value",
            () if is_read && misses_element(call, result, same_key) => "a list that lacks a write",
            () if is_read && repeats_element(result) => "a list with a duplicate",
            () if is_read && is_outside_bounds(call, result, same_key) => "an impossible sum",
            () if call.is(&["drain"]) && loses_message(call, same_key) => "too few messages",
            () if call.is(&["alive"]) && is_revived(call, result, same_key) => "a revoked lease",
            () if call.is(&["watch"]) && contradicts_put(result, &calls) => "an event that differs",
            () => return None,
        };
        Some(format!("the `{}` that ends on line {} returned {why}", call.f, call.end))
    })
}

/// Returns whether some write came between every possible source of `value` and the read.
fn is_overwritten(read: &Call, value: &Value, calls: &[&Call]) -> bool {
    let writes = || calls.iter().filter(|it| it.is(&["write", "w", "cas"]));
    let sources = || writes().filter(|it| it.written() == value && !read.precedes(it));
    writes().any(|write| write.precedes(read) && sources().all(|source| source.precedes(write)))
}

/// Returns the elements of a set or list, or the messages of a log.
fn elements(value: &Value) -> Vec<&Value> {
    list(value).iter().map(|it| it.get(1).unwrap_or(it)).collect()
}

fn misses_element(read: &Call, value: &Value, calls: &[&Call]) -> bool {
    let elements = elements(value);
    let mut earlier =
        calls.iter().filter(|it| it.is(&["append", "add", "send"]) && it.precedes(read));
    earlier.any(|write| !elements.contains(&&write.argument))
}

fn repeats_element(value: &Value) -> bool {
    // The reference store applies a duplicate directly after the original.
    elements(value).windows(2).any(|pair| pair[0] == pair[1])
}

fn is_outside_bounds(read: &Call, value: &Value, calls: &[&Call]) -> bool {
    let increments = || calls.iter().filter(|it| it.is(&["increment"]) && !read.precedes(it));
    let bound = |optional: fn(i64, i64) -> i64| -> i64 {
        let amounts = increments().map(|it| (it.precedes(read), it.argument.as_i64().unwrap_or(0)));
        amounts.map(|(is_done, amount)| if is_done { amount } else { optional(amount, 0) }).sum()
    };
    let is_inside = |sum: i64| (bound(i64::min)..=bound(i64::max)).contains(&sum);
    increments().next().is_some() && value.as_i64().is_some_and(|sum| !is_inside(sum))
}

/// Returns whether a message that was enqueued before `drain` was never delivered.
fn loses_message(drain: &Call, calls: &[&Call]) -> bool {
    let deliveries = calls.iter().filter(|it| it.is(&["dequeue", "drain"]));
    let results: Option<Vec<&Value>> = deliveries.map(|it| it.result.as_ref()).collect();
    let Some(results) = results else { return false };
    let enqueues = || calls.iter().filter(|it| it.is(&["enqueue"]));
    let is_delivered = |it: &Value| results.iter().any(|got| *got == it || list(got).contains(it));
    enqueues().all(|it| it.start < drain.start)
        && enqueues().any(|it| it.precedes(drain) && !is_delivered(&it.argument))
}

fn is_revived(alive: &Call, value: &Value, calls: &[&Call]) -> bool {
    *value == true && calls.iter().any(|it| it.is(&["revoke"]) && it.precedes(alive))
}

/// Returns whether a watch and a `put` disagree about a revision.
fn contradicts_put(messages: &Value, calls: &[Call]) -> bool {
    let events: Vec<&Value> = list(messages).iter().flat_map(|it| list(&it["events"])).collect();
    calls.iter().filter(|it| it.is(&["put"])).any(|put| {
        let Some(result) = &put.result else { return false };
        let is_same_revision = |event: &&&Value| event[0] == result[0] && event[1] == put.key;
        events.iter().filter(is_same_revision).any(|event| event[2] != put.argument)
    })
}

#[test]
fn each_rule_finds_its_anomaly_and_accepts_the_right_answer() {
    // The earlier operations as (f, argument, result), a read, its right result and a wrong one.
    let cases = json!([
        [[["write", 1, 1], ["cas", [1, 2], [1, 2]]], "read", 2, 1],
        [[["write", 1, 1]], "read", 1, null],
        [[["write", 1, 1], ["write", null, null]], "read", null, 1],
        [[], "read", null, "[987654321, "],
        [[["add", 1, 1], ["add", 2, 2]], "read", [1, 2], [2]],
        [[["send", 5, [0, 5]]], "read", [[0, 5]], [[0, 5], [1, 5]]],
        [[["increment", 3, 3], ["increment", -1, -1]], "read", 2, 3],
        [[["enqueue", 1, 1], ["enqueue", 2, 2], ["dequeue", null, 1]], "drain", [2], []],
        [[["grant", 9, 9], ["revoke", null, null]], "alive", false, true],
        [[["put", 7, [1, 7]]], "watch", [{"events": [[1, "x", 7]]}], [{"events": [[1, "x", 8]]}]],
    ]);
    for case in list(&cases) {
        let judge = |earlier_outcome: &str, result: &Value| {
            let read = json!([case[1], null, result]);
            let earlier = list(&case[0]).iter().map(|it| (it, earlier_outcome));
            let line = |call: &Value, kind: &str, value: &Value| {
                let event =
                    json!({"process": 0, "type": kind, "f": call[0], "key": "x", "value": value});
                format!("{event}\n")
            };
            let lines = (earlier.chain([(&read, "ok")]))
                .map(|(it, outcome)| line(it, "invoke", &it[1]) + &line(it, outcome, &it[2]));
            wrong_answer(&lines.collect::<String>())
        };
        assert_eq!(judge("ok", &case[2]), None, "{case}");
        assert_eq!(judge("info", &case[2]), None, "{case}");
        assert!(judge("ok", &case[3]).is_some(), "{case}");
    }
}
