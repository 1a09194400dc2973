//! Tests that messages speak in the file's terms, and that their advice works when it is followed.

use rashomon_checker::Spec;
use rashomon_checker::VerdictKind::{Valid, Violation};
use serde_json::json;

use super::{check, marshalled, try_check};

/// Returns everything that a check prints.
fn messages(text: &str) -> String {
    messages_with(text, "")
}

/// Like [`messages`], with the mapping `map`.
fn messages_with(text: &str, map: &str) -> String {
    match try_check(&Spec::new(), text, map) {
        Ok(report) => format!(
            "{} {} {}",
            report.why(),
            [&report.warnings[..], &report.reading].concat().join(" "),
            report.hint.as_deref().unwrap_or_default()
        ),
        Err(error) => format!("{error} {}", error.hint().unwrap_or_default()),
    }
}

/// Returns the argument of each `--map` in `message`.
fn advised_mappings(message: &str) -> Vec<&str> {
    let arguments = message.split("--map ").skip(1).filter_map(|rest| rest.split(' ').next());
    arguments.map(|word| word.trim_end_matches([';', ',', ')']).trim_matches('\'')).collect()
}

/// Returns a table whose read is stale unless the second write had no effect.
fn table_with(field: &str, usual: &str, odd: &str) -> String {
    format!(
        "process,f,value,call,return,{field}\n0,write,1,1,2,{usual}\n1,write,2,3,4,{odd}\n2,read,1,5,6,{usual}\n"
    )
}

#[test]
fn each_advised_mapping_can_be_used_and_one_makes_the_history_valid() {
    let (empty, read) = (json!({"Value": ""}), json!({"Value": "a"}));
    let renamed =
        marshalled(&[("store", json!("a"), empty.clone()), ("load", json!(""), read.clone())]);
    let usual = marshalled(&[("put", json!("a"), empty), ("get", json!(""), read)]);
    let event = |kind: &str, f: &str| {
        format!("{}\n", json!({"process": 0, "type": kind, "f": f, "value": 1}))
    };
    let reused = [("invoke", "write"), ("info", "write"), ("invoke", "read"), ("ok", "read")];
    for text in [
        renamed,
        usual.replace("\"Op\"", "\"Method\""),
        "client,op,value,start,end\na,write,1,1,2\nb,read,1,3,4\n".to_owned(),
        "process,f,value,result,call,return\n0,write,1,,1,2\n1,read,,1,3,4\n".to_owned(),
        reused.map(|(kind, f)| event(kind, f)).concat(),
        table_with("path", "/a", "/b"),
        table_with("status", "ok", "wobbly"),
        table_with("status", "ok", "failed"),
        table_with("ok", "1", "0"),
    ] {
        let message = messages(&text);
        let verdicts = Vec::from_iter(
            advised_mappings(&message).iter().map(|map| check(&text, map).verdict()),
        );
        assert!(verdicts.contains(&Valid), "{message}\n{text}");
    }
}

#[test]
fn no_advice_repeats_the_mapping_that_was_passed() {
    let events = |times: [&str; 4]| {
        let kinds = ["0,invoke,write,1", "0,ok,write,1", "1,invoke,read,", "1,ok,read,1"];
        let rows = kinds.iter().zip(times).map(|(row, time)| format!("{row},{time}\n"));
        "process,type,f,value,time\n".to_owned() + &rows.collect::<String>()
    };
    let operations = |[first, second, third, fourth]: [&str; 4]| {
        format!(
            "process,f,value,call,return\n0,write,1,{first},{second}\n1,read,1,{third},{fourth}\n"
        )
    };
    let mut advised = 0;
    for times in [
        ["1", "1", "1", "1"],
        ["1", "-", "3", "4"],
        ["soon", "2", "3", "4"],
        ["1.8E+18", "1.8E+18", "1.8E+18", "1.8E+18"],
        ["\"1,5\"", "2", "3", "4"],
        ["", "2", "3", "4"],
    ] {
        for text in [events(times), operations(times)] {
            for map in advised_mappings(&messages(&text)) {
                let later = messages_with(&text, map);
                assert!(!advised_mappings(&later).contains(&map), "{later}\n{text}");
                advised += 1;
            }
        }
    }
    assert!(advised >= 5, "{advised}");
}

#[test]
fn an_info_event_without_an_invocation_is_skipped_only_if_it_cannot_be_an_operation() {
    let event = |process: u32, kind: &str, f: &str| {
        format!("{{:process {process} :type :{kind} :f :{f} :value 1}}\n")
    };
    let operation = |f: &str| event(0, "invoke", f) + &event(0, "ok", f);
    let marked = |f: &str| operation("write") + &event(1, "info", f) + &operation("read");
    let report = check(&marked("reconnect"), "");
    assert_eq!((report.verdict(), report.operations), (Valid, 2));
    assert!(report.warnings[0].contains("`reconnect` is never invoked"), "{:?}", report.warnings);
    for text in [marked("write"), marked("cas"), marked("reconnect") + &operation("reconnect")] {
        let message = try_check(&Spec::new(), &text, "").expect_err(&text).to_string();
        assert!(message.contains("line 3") || message.contains(":3"), "{message}");
    }
}

#[test]
fn an_unread_field_is_shown_with_a_violation_if_it_varies() {
    let stale = table_with("server", "left", "right");
    let valid = check(&stale.replace("read,1", "read,2"), "");
    assert_eq!((valid.verdict(), valid.warnings.len(), valid.hint), (Valid, 0, None));
    let report = check(&stale, "");
    assert_eq!(report.verdict(), Violation);
    assert!(report.hint.is_some_and(|hint| hint.contains("right on line 3")));
    assert_eq!(check(&stale.replace("right", "left"), "").hint, None);
}

#[test]
fn a_file_of_one_line_is_described_by_its_records() {
    let output = |value: &str| json!({"Value": value});
    let stale = marshalled(&[
        ("put", json!("line 1"), output("")),
        ("put", json!("b"), output("")),
        ("get", json!(""), output("line 1")),
    ]);
    let events = json!([{"process": 0, "type": "invoke", "f": "read"}, {"process": 1, "type": "ok", "f": "read"}]);
    for (text, words) in [
        (stale.clone(), r#"got "line 1" (record 3)"#),
        (
            stale.replace("\"Return\":25", "\"Return\":19"),
            "record 2: the operation's return time, 19, is before",
        ),
        (
            stale.replace("\"Return\":25", "\"Return\":0"),
            "1 put with no return time: indeterminate",
        ),
        (stale.replace("\"Return\":25", "\"Return\":?"), "record 2: expected a value"),
        (events.to_string(), "record 2: process 1 completes"),
    ] {
        let message = messages(&text);
        assert!(message.contains(words), "{message}");
    }
}
