//! Tests each spelling of an outcome, and the values that Go, Python and spreadsheets write.

use rashomon_checker::Spec;
use rashomon_checker::VerdictKind::{Unknown, Valid, Violation};
use rashomon_checker::internal::history::operation::Outcome::{self, Fail, Info, Ok as Succeeded};
use serde_json::{Value as Json, json};

use super::{check, marshalled};

/// Returns files in each form in which a write of 2 has `value` in `field`, between two operations
/// that have `success` there.
fn files_with(field: &str, success: &Json, value: &Json) -> [String; 3] {
    let operations = [("write", 1, success), ("write", 2, value), ("read", 1, success)];
    let nested = operations
        .map(|(f, number, flag)| (f, json!(number), json!({"Value": number, field: flag})));
    let (mut table, mut events) =
        (format!("process;f;value;call;return;{field}\r\n"), String::new());
    for (process, (f, number, flag)) in (1..).zip(operations) {
        let cell = flag.as_str().map_or_else(|| flag.to_string().to_uppercase(), str::to_owned);
        table += &format!("{process};{f};{number}.0;{process}0;{process}5;{cell}\r\n");
        let call = json!({"process": process, "type": "call", "f": f, "value": number});
        let ret =
            json!({"process": process, "type": "return", "f": f, "value": number, field: flag});
        events += &format!("{call}\n{ret}\n");
    }
    [marshalled(&nested), table, events]
}

#[test]
fn each_spelling_gives_its_outcome_and_is_printed_unless_it_is_a_success() {
    let spellings: [(&str, Json, Json, Outcome); 22] = [
        ("Unknown", json!(false), json!(true), Info),
        ("timed_out", json!(0), json!(1), Info),
        ("INDETERMINATE", json!("no"), json!("yes"), Info),
        ("Err", json!(""), json!("connection refused"), Info),
        ("exception", json!(""), json!("TimeoutError"), Info),
        ("Status", json!("OK"), json!("Timed out"), Info),
        ("status", json!("success"), json!("error"), Info),
        ("status", json!("ok"), json!("Success"), Succeeded),
        ("outcome", json!("ok"), json!("FAIL"), Fail),
        ("Result", json!("ok"), json!("unknown"), Info),
        ("StatusCode", json!(200), json!(503), Info),
        ("status", json!(200), json!(412), Fail),
        ("code", json!(0), json!(4), Info),
        ("status", json!("ok"), json!("failed"), Info),
        ("status", json!("ok"), json!("aborted"), Info),
        ("status", json!(200), json!(429), Info),
        ("status", json!(200), json!(0), Info),
        ("status", json!(1), json!(0), Info),
        ("status", json!("ok"), json!("wobbly"), Info),
        ("result", json!("ok"), json!("wobbly"), Info),
        ("status", json!("ok"), json!(""), Info),
        ("Success", json!(true), json!(false), Info),
    ];
    for (field, success, value, outcome) in spellings {
        for text in files_with(field, &success, &value) {
            let report = check(&text, "");
            assert_eq!(report.history.operations().nth(1).unwrap().outcome(), outcome, "{text}");
            assert_eq!(report.verdict() == Violation, outcome == Succeeded, "{text}");
            let is_named = report.reading.iter().any(|line| line.contains(field));
            assert_eq!(is_named, outcome != Succeeded, "{text}\n{:?}", report.reading);
        }
    }
}

#[test]
fn an_aborted_transaction_had_no_effect() {
    let text = "process;f;value;call;return;status\n1;txn;[['w', 1, 5]];1;2;aborted\n\
                2;txn;[['r', 1, 5]];3;4;committed\n";
    assert_eq!(check(text, "").verdict(), Violation);
    let failed = text.replace("aborted", "failed");
    assert_eq!(check(&failed, "").verdict(), Valid);
    assert_eq!(check(&failed, "fail=failed").verdict(), Violation);
}

#[test]
fn an_unsuccessful_log_operation_keeps_its_polls_but_not_an_unset_offset() {
    let verdict = |kind: &str, f: &str, input: Json, output: Json| {
        let text = json!([
            {"process": 0, "f": "txn", "value": [["send", "x", 5]], "output": [["send", "x", [0, 5]]], "call": 1, "return": 2},
            {"process": 1, "type": kind, "f": f, "value": [input], "output": [output], "call": 3, "return": 4},
            {"process": 2, "f": "txn", "value": [["poll"]], "output": [["poll", {"x": [[0, 5]]}]], "call": 5, "return": 6},
        ]);
        check(&text.to_string(), "").verdict()
    };
    for f in ["txn", "poll"] {
        let polled = |message: u8| json!(["poll", {"x": [[0, message]]}]);
        assert_eq!(verdict("fail", f, json!(["poll"]), polled(5)), Valid, "{f}");
        assert_eq!(verdict("fail", f, json!(["poll"]), polled(9)), Violation, "{f}");
    }
    assert_eq!(
        verdict("info", "txn", json!(["send", "x", 7]), json!(["send", "x", [0, 7]])),
        Valid
    );
}

#[test]
fn a_send_at_offset_zero_does_not_hide_the_polls_of_an_unsuccessful_transaction() {
    let cases = ["fail", "info"].into_iter().flat_map(|kind| [(kind, 0), (kind, 1)]);
    for ((kind, offset), polled) in cases.flat_map(|case| [(case, 5), (case, 9)]) {
        let mut input = [json!(["poll"]), json!(["send", "y", 7])];
        let mut output = [json!(["poll", {"x": [[0, polled]]}]), json!(["send", "y", [offset, 7]])];
        for _ in 0..2 {
            input.reverse();
            output.reverse();
            let text = json!([
                {"process": 0, "f": "txn", "value": [["send", "x", 5]], "output": [["send", "x", [0, 5]]], "call": 1, "return": 2},
                {"process": 1, "type": kind, "f": "txn", "value": input, "output": output, "call": 3, "return": 4},
                {"process": 2, "f": "txn", "value": [["poll"]], "output": [["poll", {"x": [[0, 5]]}]], "call": 5, "return": 6},
            ]);
            let expected = if polled == 5 { Valid } else { Violation };
            assert_eq!(check(&text.to_string(), "").verdict(), expected, "{text}");
        }
    }
}

#[test]
fn a_send_at_offset_zero_counts_as_it_was_invoked() {
    for message in [json!(7), json!([0, 7]), json!({"id": 7})] {
        let echoes = [message.clone(), json!(null), json!(0), json!({"id": 0})];
        let mut results = Vec::from_iter(echoes.map(|echo| json!(["send", "x", [0, echo]])));
        results.extend([json!(["send", "x", [0, 7]]), json!(["send", "", [0, 0]])]);
        let other = json!(["send", "x", [1, 8]]);
        for output in results.iter().flat_map(|result| [[result, &other], [&other, result]]) {
            let text = json!([
                {"process": 0, "type": "info", "f": "txn", "value": [["send", "x", message], ["send", "x", 8]],
                    "output": output, "call": 1, "return": 2},
                {"process": 1, "f": "txn", "value": [["poll"]], "output": [["poll", {"x": [[0, message], [1, 8]]}]], "call": 3, "return": 4},
            ]);
            assert_eq!(check(&text.to_string(), "").verdict(), Valid, "{text}");
        }
    }
}

#[test]
fn a_flag_that_only_failures_have_is_not_the_result_of_cas() {
    let text = marshalled(&[
        ("write", json!(1), json!({})),
        ("write", json!(2), json!({"Ok": false})),
        ("read", json!(0), json!({"Value": 1})),
        ("cas", json!([1, 3]), json!({"Ok": true})),
        ("read", json!(0), json!({"Value": 3})),
    ]);
    assert_eq!(check(&text, "").verdict(), Valid);
}

#[test]
fn a_read_that_finds_nothing_returns_nil() {
    for (absent, present) in [
        (json!({"Value": 0, "Found": false}), json!({"Value": 7, "Found": true})),
        (json!({"Value": 0}), json!({"Value": 7, "Exists": true})),
        (json!({"Value": 0, "Status": 404}), json!({"Value": 7})),
        (json!({"Value": null}), json!({"Value": 7})),
    ] {
        let write = ("write", json!(7), json!({"Value": 0}));
        let [absent, present] = [absent, present].map(|output| ("read", json!(0), output));
        let valid = check(&marshalled(&[absent.clone(), write.clone(), present.clone()]), "");
        assert_eq!((valid.verdict(), &valid.warnings[..]), (Valid, &[][..]), "{absent:?}");
        assert_eq!(check(&marshalled(&[write, present, absent]), "").verdict(), Violation);
    }
}

#[test]
fn an_ok_that_only_cas_sets_is_its_result() {
    let output = |value: u8, ok: bool| json!({"Value": value, "Ok": ok, "Unknown": false});
    for (has_swapped, read, verdict) in
        [(true, 2, Valid), (true, 1, Violation), (false, 2, Violation)]
    {
        let text = marshalled(&[
            ("write", json!(1), output(0, false)),
            ("cas", json!([1, 2]), output(0, has_swapped)),
            ("read", json!(0), output(read, false)),
        ]);
        assert_eq!(check(&text, "").verdict(), verdict, "{text}");
    }
}

/// An operation on a register, with the value and the flag that it returned.
#[derive(Clone, Copy)]
struct Step {
    f: &'static str,
    arguments: [u8; 2],
    value: u8,
    has_swapped: bool,
}

/// Returns each sequence of a write of 0 and one to three more operations on the values 0 and 1,
/// with every result.
fn short_register_histories() -> Vec<Vec<Step>> {
    let write = |value| Step { f: "write", arguments: [value, 0], value: 0, has_swapped: false };
    let mut steps = Vec::new();
    for value in 0..2 {
        let cas = Step { f: "cas", arguments: [value, 1 - value], ..write(0) };
        let read = Step { f: "read", value, ..write(0) };
        steps.extend([write(value), read, cas, Step { has_swapped: true, ..cas }]);
    }
    let (mut longest, mut all) = (vec![vec![write(0)]], Vec::new());
    for _ in 0..3 {
        let extended = |history: &Vec<Step>| {
            Vec::from_iter(steps.iter().map(|step| [&history[..], &[*step]].concat()))
        };
        longest = longest.iter().flat_map(extended).collect();
        all.extend(longest.clone());
    }
    all
}

fn is_legal(history: &[Step]) -> bool {
    let mut state = 0;
    history.iter().all(|step| match (step.f, step.arguments) {
        ("read", _) => step.value == state,
        ("write", [value, _]) => {
            state = value;
            true
        }
        (_, [expected, new]) => {
            let is_match = state == expected;
            state = if is_match { new } else { state };
            step.has_swapped == is_match
        }
    })
}

/// Go writes every field of both structs, as in Porcupine's own model of etcd.
#[test]
#[ignore = "gate"]
fn short_histories_of_a_go_register_get_no_wrong_verdict() {
    let map = "value=Input.Arg1+Input.Arg2|Input.Arg1";
    for history in short_register_histories() {
        let records = (1..).zip(&history).map(|(call, step)| {
            let input = json!({"Op": step.f, "Arg1": step.arguments[0], "Arg2": step.arguments[1]});
            let output = json!({"Value": step.value, "Ok": step.has_swapped});
            let (call, ret) = (2 * call, 2 * call + 1);
            json!({"ClientId": 0, "Input": input, "Call": call, "Output": output, "Return": ret})
        });
        let text = Json::from_iter(records).to_string();
        if history.iter().all(|operation| operation.f != "cas") {
            // Without a compare-and-set, an `Ok` that is always false may mean that nothing worked.
            let verdict = check(&text, &format!("{map},outcome=none")).verdict();
            assert_eq!(verdict == Violation, !is_legal(&history), "{text}");
            assert_eq!(check(&text, map).verdict(), Unknown, "{text}");
            continue;
        }
        let right = if is_legal(&history) { Valid } else { Violation };
        let report = check(&text, map);
        if report.verdict() != right {
            assert_eq!(report.verdict(), Unknown, "{text}");
            assert!(report.reading.concat().contains("--map is-unknown=none"), "{text}");
            // A refusal alone does not count as a test of the store.
            let stated = check(&text, &format!("{map},is-unknown=none")).verdict();
            assert!(stated == right || (stated, right) == (Unknown, Valid), "{text}");
        }
    }
}

#[test]
fn the_placeholder_of_a_failed_read_is_not_its_result() {
    for placeholder in [json!(-1), json!(404), json!(i64::MAX), json!("timeout"), json!([])] {
        let text = marshalled(&[
            ("cas", json!([null, 1]), json!({"Value": 0, "Ok": true})),
            ("read", json!(0), json!({"Value": placeholder, "Ok": false})),
        ]);
        assert_eq!(check(&text, "").verdict(), Unknown, "{text}");
    }
}

#[test]
fn an_outcome_field_may_first_appear_late_in_a_file() {
    let operation = |process: u32, f: &str, value: u8, more: &str| {
        let event =
            |kind| format!(r#"{{"process":{process},"type":"{kind}","f":"{f}","value":{value}"#);
        format!("{}}}\n{}{more}}}\n", event("invoke"), event("ok"))
    };
    let text = operation(0, "write", 1, "").repeat(800)
        + &operation(0, "write", 2, r#","timeout":true"#)
        + &operation(0, "read", 1, "");
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), &text).unwrap();
    assert_eq!(Spec::new().check_file(file.path()).unwrap().verdict(), Valid);
    // A stream cannot be read again.
    assert!(check(&text, "").why().contains("--map is-unknown=timeout"));
}

#[test]
fn cells_may_be_spelled_as_in_python_or_a_spreadsheet() {
    for (cell, value) in [
        ("FALSE", "false"),
        ("True", "true"),
        ("\"(1, None)\"", "[1 nil]"),
        ("\"['it\\'s', 'None', False]\"", r#"["it's" "None" false]"#),
        ("007", "\"007\""),
        (" 7 ", "7"),
    ] {
        let text = format!("process,type,f,value\n0,invoke,enqueue,{cell}\n0,ok,enqueue,\n");
        let report = check(&text, "");
        assert_eq!(report.history.operations().next().unwrap().input().to_string(), value);
    }
}

#[test]
fn porcupine_events_are_paired_by_their_id() {
    let call = |id: u8, f: &str| json!({"ClientId": 0, "Kind": false, "Value": {"Op": f, "Key": "k", "Value": "a"}, "Id": id});
    let ret = |id: u8| json!({"ClientId": 0, "Kind": true, "Value": {"Value": ""}, "Id": id});
    let concurrent = json!([call(0, "put"), call(1, "get"), ret(0), ret(1)]);
    assert_eq!(check(&concurrent.to_string(), "").verdict(), Valid);
    let stale = json!([call(0, "store"), ret(0), call(1, "get"), ret(1)]);
    assert_eq!(check(&stale.to_string(), "put=store").verdict(), Violation);
}

#[test]
fn a_deleted_key_is_empty() {
    for (read, verdict) in [("", Valid), ("a", Violation)] {
        let operations = [("put", "a", ""), ("delete", "a", ""), ("get", "", read)];
        let text = marshalled(
            &operations.map(|(f, value, result)| (f, json!(value), json!({"Value": result}))),
        );
        assert_eq!(check(&text, "").verdict(), verdict, "{text}");
    }
}

#[test]
fn an_amount_of_zero_is_meant_if_the_counter_has_amounts() {
    for (sum, verdict) in [(3, Valid), (2, Violation)] {
        let operations = [("increment", 3, 0), ("decrement", 0, 0), ("read", 0, sum)];
        let text = marshalled(
            &operations.map(|(f, amount, result)| (f, json!(amount), json!({"Value": result}))),
        );
        assert_eq!(check(&text, "").verdict(), verdict, "{text}");
    }
}
