//! Tests mappings that combine fields, such as `value=old+new|value`.

use rashomon_checker::Spec;
use rashomon_checker::VerdictKind::{Valid, Violation};
use rashomon_checker::internal::verdict::input::detect::ModelChoice;
use serde_json::{Value as Json, json};

use super::{check, try_check};

/// A function, and its value, expected value and new value.
type Operation = (&'static str, [u8; 3]);

/// Returns each sequence of a write of 1, up to two more updates and a read, and whether a register
/// allows it.
fn register_histories() -> Vec<(Vec<Operation>, bool)> {
    let updates = [("write", [0, 0, 0]), ("write", [2, 0, 0]), ("cas", [0, 1, 2])].map(Some);
    let choices = || updates.into_iter().chain([None]);
    let mut histories = Vec::new();
    for middle in choices().flat_map(|first| choices().map(move |second| [first, second])) {
        let mut history = vec![("write", [1, 0, 0])];
        history.extend(middle.into_iter().flatten());
        let state = history.iter().try_fold(1, |state, &(f, [value, old, new])| match f {
            "write" => Some(value),
            _ => (state == old).then_some(new),
        });
        for read in 0..3 {
            let with_read = [&history[..], &[("read", [read, 0, 0])]].concat();
            histories.push((with_read, state == Some(read)));
        }
    }
    histories
}

/// Returns `history` as events with every field. `edit` changes each of them.
fn events(history: &[Operation], edit: impl Fn(&mut Json)) -> Vec<Json> {
    let mut events = Vec::new();
    for &(f, [value, old, new]) in history {
        for kind in ["invoke", "ok"] {
            let value = if (f, kind) == ("read", "invoke") { 0 } else { value };
            let mut event =
                json!({"process": 0, "type": kind, "f": f, "value": value, "old": old, "new": new});
            edit(&mut event);
            events.push(event);
        }
    }
    events
}

fn remove(event: &mut Json, fields: &[&str]) {
    event.as_object_mut().unwrap().retain(|name, _| !fields.contains(&name.as_str()));
}

fn of_register() -> Spec {
    Spec::new().model("cas-register".parse::<ModelChoice>().unwrap())
}

#[test]
fn records_without_the_combined_fields_do_not_change_the_verdict() {
    let nemesis = ["invoke", "info"]
        .map(|kind| json!({"process": "nemesis", "type": kind, "f": "start", "value": "cut"}));
    let drop_read_arguments = |event: &mut Json| {
        if event["f"] == "read" && event["type"] == "invoke" {
            remove(event, &["value", "old", "new"]);
        }
    };
    for (history, is_legal) in register_histories() {
        let whole = events(&history, |_| {});
        for records in
            [[&nemesis[..], &whole].concat(), events(&history, drop_read_arguments), whole]
        {
            let text = Json::from(records).to_string();
            let report = try_check(&of_register(), &text, "value=old+new|value").unwrap();
            assert_eq!(report.verdict(), if is_legal { Valid } else { Violation }, "{text}");
        }
    }
}

#[test]
fn unused_arguments_may_have_any_value() {
    for (history, is_legal) in register_histories() {
        for unused in [0, -1, 7] {
            let records = (1..).zip(&history).map(|(call, &(f, [value, old, new]))| {
                let (input, output) = match f {
                    "cas" => (json!({"Op": f, "Arg1": old, "Arg2": new}), 0),
                    "write" => (json!({"Op": f, "Arg1": value, "Arg2": unused}), 0),
                    _ => (json!({"Op": f, "Arg1": 0, "Arg2": unused}), value),
                };
                let (call, ret, output) = (2 * call, 2 * call + 1, json!({"Value": output}));
                json!({"ClientId": 0, "Input": input, "Call": call, "Output": output, "Return": ret})
            });
            let text = Json::from_iter(records).to_string();
            let report = try_check(&of_register(), &text, "value=Input.Arg1+Input.Arg2|Input.Arg1");
            assert_eq!(
                report.unwrap().verdict(),
                if is_legal { Valid } else { Violation },
                "{text}"
            );
            let misspelt =
                try_check(&of_register(), &text, "value=Input.Arg1+Input.Arg2|Input.Arg");
            assert!(misspelt.is_err(), "{text}");
        }
    }
}

#[test]
fn reads_need_no_single_field_if_it_may_be_missing() {
    let text = json!([
        {"process": 0, "call": 1, "return": 2, "f": "read", "old": 0, "new": 0, "output": null},
        {"process": 0, "call": 3, "return": 4, "f": "cas", "old": 0, "new": 1, "output": true},
    ]);
    let report = try_check(&of_register(), &text.to_string(), "value=old+new|none").unwrap();
    assert_eq!(report.verdict(), Violation);
}

#[test]
fn a_misspelt_single_field_is_an_error() {
    for (history, _) in register_histories() {
        let text = Json::from(events(&history, |_| {})).to_string();
        for map in ["value=old+new|valeu", "value=old+new|valeu|none"] {
            let error = try_check(&of_register(), &text, map).unwrap_err().to_string();
            assert!(error.contains("no record has `valeu`"), "{error}");
        }
    }
}

#[test]
fn a_write_without_the_single_field_is_an_error_unless_it_may_be_missing() {
    let omit_zero = |event: &mut Json| {
        if event["value"] == 0 {
            remove(event, &["value"]);
        }
    };
    for (history, is_legal) in register_histories() {
        let text = Json::from(events(&history, omit_zero)).to_string();
        let strict = try_check(&of_register(), &text, "value=old+new|value");
        assert_eq!(strict.is_err(), history.contains(&("write", [0; 3])), "{text}");
        let report = try_check(&of_register(), &text, "value=old+new|value|none").unwrap();
        assert_eq!(report.verdict(), if is_legal { Valid } else { Violation }, "{text}");
    }
}

#[test]
fn pairs_that_writes_use_are_kept() {
    for (read, verdict) in [(2, Valid), (1, Violation)] {
        let history = [("write", [0, 1, 1]), ("write", [0, 1, 2]), ("read", [0, 1, read])];
        let text = Json::from(events(&history, |event| remove(event, &["value"]))).to_string();
        for alternative in ["", "|none", "|absent", "|old"] {
            let map = format!("value=old+new{alternative}");
            for keyed in [false, true] {
                let report = try_check(&of_register().keyed(keyed), &text, &map).unwrap();
                assert_eq!(report.verdict(), verdict, "{map}, keyed: {keyed}\n{text}");
            }
        }
    }
}

#[test]
fn fields_that_are_combined_for_cas_are_not_combined_for_writes() {
    let record = |call: u8, f: &str, [value, old, new]: [u8; 3], output: u8| {
        let input = json!({"Op": f, "Value": value, "Old": old, "New": new});
        json!({"Input": input, "Call": call, "Output": output, "Return": call + 1, "ClientId": 0})
    };
    let (write, read) = (record(1, "write", [1, 0, 0], 0), record(5, "read", [0; 3], 2));
    let text = json!([write, record(3, "cas", [0, 1, 2], 0), read]).to_string();
    assert_eq!(check(&text, "value=Input.Old+Input.New|Input.Value").verdict(), Valid);
    let error = try_check(&Spec::new(), &text, "value=Input.Old+Input.New").unwrap_err();
    assert!(error.to_string().contains("'value=Input.Old+Input.New|FIELD'"), "{error}");
}

#[test]
fn calls_and_returns_may_share_the_fields_that_are_combined() {
    let record = |id: u8, kind: &str, f: &str, [value, old, new]: [Json; 3]| {
        json!({
            "id": id, "type": kind, "f": f, "value": value, "old": old, "new": new
        })
    };
    let numbers = |numbers: [u8; 3]| numbers.map(Json::from);
    for (read, verdict) in [(json!(2), Valid), (json!(1), Violation), (Json::Null, Violation)] {
        let text = json!([
            record(1, "invoke", "write", numbers([1, 0, 0])),
            record(1, "ok", "write", numbers([1, 0, 0])),
            record(2, "invoke", "cas", numbers([0, 1, 2])),
            record(2, "ok", "cas", numbers([0, 1, 2])),
            record(3, "invoke", "read", numbers([0; 3])),
            record(3, "ok", "read", [read, json!(0), json!(0)]),
        ]);
        let report = check(&text.to_string(), "call-id=id,value=old+new|value");
        assert_eq!(report.verdict(), verdict, "{text}");
    }
}
