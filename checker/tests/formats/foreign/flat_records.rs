//! Tests the flat record of one operation, which is the way in for any log.

use rashomon_checker::Spec;
use rashomon_checker::VerdictKind::{Unknown, Valid, Violation};
use rashomon_checker::verdict::Report;
use serde_json::{Value as Json, json};

use super::{check, try_check};

/// Returns sequential operations on one key, each with the given fields.
fn records(operations: &[Json]) -> Vec<Json> {
    let record = |(number, fields): (i64, &Json)| {
        let mut record =
            json!({"process": number, "key": "x", "call": 10 * number, "return": 10 * number + 5});
        record.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        record
    };
    (1..).zip(operations).map(record).collect()
}

fn lines(records: &[Json]) -> String {
    records.iter().map(|record| format!("{record}\n")).collect()
}

fn in_every_syntax(records: &[Json]) -> [String; 4] {
    let names = ["process", "type", "f", "key", "value", "output", "call", "return"];
    let row = |record: &Json| {
        let cell = |name| record[name].as_str().map_or(record[name].to_string(), str::to_owned);
        names.map(cell).join(",").replace("null", "") + "\n"
    };
    let map = |record: &Json| {
        let entry = |name| format!(":{name} {}", record[name]).replace("null", "nil");
        format!("{{{}}}\n", names.map(entry).join(", "))
    };
    [
        lines(records),
        Json::from(records).to_string(),
        names.join(",") + "\n" + &records.iter().map(row).collect::<String>(),
        records.iter().map(map).collect(),
    ]
}

#[test]
fn the_record_is_read_in_every_syntax_with_every_form_of_time() {
    let forms: [fn(i64) -> Json; 6] = [
        |time| time.into(),
        |time| (1_800_000_000_000_000_000 + time).into(),
        |time| (1_800_000_000_000_000_000 + time).to_string().into(),
        |time| (time as f64 + 0.25).into(),
        |time| format!("2027-01-01T00:00:00.{time:03}Z").into(),
        |time| format!("2027-01-01T10:{time}Z").into(),
    ];
    for (form, (kind, verdict)) in forms.iter().flat_map(|form| {
        [("ok", Violation), ("info", Valid), ("fail", Valid)].map(|outcome| (form, outcome))
    }) {
        let mut records = records(&[
            json!({"type": "ok", "f": "put", "value": "a"}),
            json!({"type": kind, "f": "put", "value": "b"}),
            json!({"type": "ok", "f": "get", "output": "a"}),
        ]);
        for record in &mut records {
            for name in ["call", "return"] {
                record[name] = form(record[name].as_i64().unwrap());
            }
        }
        for text in in_every_syntax(&records) {
            assert_eq!(check(&text, "").verdict(), verdict, "{text}");
        }
    }
}

#[test]
fn clients_may_have_names_in_every_syntax() {
    for (read, verdict) in [("b", Valid), ("a", Violation)] {
        let records = records(&[
            json!({"process": "alice", "type": "ok", "f": "put", "value": "a"}),
            json!({"process": "bob", "type": "ok", "f": "put", "value": "b"}),
            json!({"process": "alice", "type": "ok", "f": "get", "output": read}),
        ]);
        for text in in_every_syntax(&records) {
            assert_eq!(check(&text, "").verdict(), verdict, "{text}");
        }
    }
}

#[test]
fn an_unreadable_time_is_quoted_in_every_syntax() {
    let correct = records(&[
        json!({"type": "ok", "f": "put", "value": "a"}),
        json!({"type": "ok", "f": "get", "output": "a"}),
    ]);
    for time in ["09:15:10.250", "2027-01-01 10:00:01.5 CET", "-"] {
        for (field, first) in [("call", 0), ("call", 1), ("return", 0), ("return", 1)] {
            let mut unreadable = correct.clone();
            unreadable[first..].iter_mut().for_each(|record| record[field] = time.into());
            for text in in_every_syntax(&unreadable) {
                for map in ["", "time=none"] {
                    let message = try_check(&Spec::new(), &text, map).expect_err(&text).to_string();
                    let quoted = format!("in `{field}`, the time is \"{time}\"");
                    assert!(message.contains(&quoted), "{message}\n{text}");
                    assert!(!message.contains("time=none"), "{message}\n{text}");
                }
            }
        }
    }
}

fn says(report: &Report, words: &str) -> bool {
    let hint = report.hint.iter().map(String::as_str);
    let others = report.warnings.iter().chain(&report.reading).map(String::as_str);
    others.chain(hint).chain([report.why()]).any(|message| message.contains(words))
}

#[test]
fn a_field_that_is_null_throughout_is_named_instead_of_a_violation() {
    let correct = records(&[
        json!({"type": "ok", "f": "put", "value": "a"}),
        json!({"type": "ok", "f": "put", "key": "y", "value": "b"}),
        json!({"type": "info", "f": "get", "output": null}),
        json!({"type": "ok", "f": "get", "output": "a"}),
    ]);
    assert_eq!(check(&lines(&correct), "").verdict(), Valid);
    for field in ["key", "output", "type", "value"] {
        let mut misspelt = correct.clone();
        misspelt.iter_mut().for_each(|record| record[field] = Json::Null);
        for text in in_every_syntax(&misspelt) {
            let report = check(&text, "");
            assert_eq!(report.verdict(), Unknown, "{text}");
            assert!(report.why().contains(field), "{}\n{text}", report.why());
            if field != "value" {
                assert_eq!(check(&text, &format!("{field}=none")).verdict(), Violation, "{text}");
            }
        }
    }
}

#[test]
fn missing_values_are_named_in_a_history_with_compare_and_set() {
    let history = |put: Json, cas: Json| {
        lines(&records(&[
            json!({"f": "put", "value": put}),
            json!({"f": "cas", "value": cas, "output": true}),
            json!({"f": "get", "output": "b"}),
        ]))
    };
    assert_eq!(check(&history(json!("a"), json!(["a", "b"])), "").verdict(), Valid);
    for (put, cas, words) in [
        (json!(null), json!(["a", "b"]), "no value in any write"),
        (json!(null), json!([null, null]), "no value in any write"),
        (json!("a"), json!(["a", null]), "no new value in any cas"),
        (json!("a"), json!([null, null]), "no new value in any cas"),
    ] {
        let text = history(put, cas);
        let report = check(&text, "");
        assert_eq!(report.verdict(), Unknown, "{text}");
        assert!(report.why().contains(words), "{}", report.why());
        assert_eq!(check(&text, "value=value").verdict(), Violation, "{text}");
    }
}

#[test]
fn missing_values_are_named_even_if_a_later_or_refused_cas_has_them() {
    let text = lines(&records(&[
        json!({"f": "cas", "value": [2, 1], "output": false}),
        json!({"f": "write", "value": null}),
        json!({"f": "read", "output": 1}),
        json!({"f": "cas", "value": [1, 2], "output": true}),
        json!({"f": "cas", "value": [2, 1], "output": true}),
    ]));
    assert_eq!(check(&text, "").verdict(), Unknown);
}

#[test]
fn storing_null_on_purpose_hides_no_violation() {
    let cas = |pair: Json| json!({"f": "cas", "value": pair, "output": true});
    let read = |value: Json| json!({"f": "read", "output": value});
    let append = |value: &str| json!({"f": "append", "value": value});
    let taken_twice = |free: Json, last: Json| {
        let release = json!({"f": "write", "value": null});
        [cas(json!([free, 1])), cas(json!([free, 2])), release, read(last)]
    };
    for (model, operations) in [
        ("kv", taken_twice(json!(null), json!(""))),
        ("kv", taken_twice(json!(null), json!([]))),
        ("cas-register(0)", taken_twice(json!(0), json!(0))),
        ("kv", [append("a"), append("b"), cas(json!(["ab", null])), read(json!("ab"))]),
    ] {
        let spec = Spec::new().model(Some(model.parse().unwrap()));
        let text = lines(&records(&operations));
        assert_eq!(try_check(&spec, &text, "").unwrap().verdict(), Violation, "{text}");
    }
}

#[test]
fn reads_without_results_get_a_hint_if_other_functions_have_results() {
    for (last, has_hint) in [(json!(null), true), (json!("a"), false)] {
        let text = lines(&records(&[
            json!({"f": "cas", "value": [null, "a"], "output": true}),
            json!({"f": "get", "output": null}),
            json!({"f": "get", "output": last}),
        ]));
        let report = check(&text, "");
        assert_eq!(report.verdict(), Violation);
        assert_eq!(says(&report, "every `get` returned null"), has_hint, "{:?}", report.hint);
    }
}

#[test]
fn a_null_call_time_is_named() {
    let correct = records(&[
        json!({"type": "ok", "f": "put", "value": "a"}),
        json!({"type": "ok", "f": "get", "output": "a"}),
    ]);
    for first_null in 0..correct.len() {
        let mut misspelt = correct.clone();
        misspelt[first_null..].iter_mut().for_each(|record| record["call"] = Json::Null);
        for text in in_every_syntax(&misspelt) {
            let error = try_check(&Spec::new(), &text, "").expect_err(&text);
            let cause = std::error::Error::source(&error).map(ToString::to_string);
            let message = format!("{error}: {}", cause.unwrap_or_default());
            assert!(message.contains("`call` time"), "{message}\n{text}");
        }
    }
}

#[test]
fn the_comparison_of_a_failed_compare_and_set_is_named_as_unchecked() {
    for (field, outcome) in [("status", json!(412)), ("type", json!("fail"))] {
        let text = lines(&records(&[
            json!({"f": "put", "value": "a"}),
            json!({"f": "cas", "value": ["a", "b"], field: outcome}),
            json!({"f": "get", "output": "a"}),
        ]));
        let report = check(&text, "");
        assert_eq!(report.verdict(), Valid, "{text}");
        assert!(says(&report, "its comparison is not checked"), "{:?}", report.reading);
    }
}

#[test]
fn a_delete_that_found_nothing_is_checked_unless_deletes_are_retried() {
    let retried = Spec::new().model(Some("kv(results=unchecked)".parse().unwrap()));
    let flagged = Spec::new().model(Some("kv(results=found)".parse().unwrap()));
    for mut delete in [json!({"found": false}), json!({"output": false}), json!({"status": 404})] {
        delete["f"] = "delete".into();
        let put = json!({"f": "put", "value": "a"});
        let absent = json!({"f": "get", "output": null});
        let present = json!({"f": "get", "output": "a"});
        let lost = lines(&records(&[put.clone(), present.clone(), delete.clone(), absent]));
        let report = check(&lost, "");
        assert_eq!(report.verdict(), Unknown, "{lost}");
        assert!(says(&report, "found nothing to delete") && says(&report, "kv(results=found)"));
        assert_eq!(try_check(&flagged, &lost, "").unwrap().verdict(), Violation, "{lost}");
        assert_eq!(try_check(&retried, &lost, "").unwrap().verdict(), Valid, "{lost}");

        let weaker = Spec::new().guarantees(Some("regular".parse().unwrap()));
        assert!(says(&try_check(&weaker, &lost, "").unwrap(), "not checked by these guarantees"));
        let correct = lines(&records(&[delete.clone(), put.clone(), present]));
        assert_eq!(check(&correct, "").verdict(), Valid, "{correct}");
        let also_wrong = lines(&records(&[put, delete, json!({"f": "get", "output": "a"})]));
        let report = check(&also_wrong, "");
        assert!(report.verdict() == Violation && !says(&report, "retried"), "{also_wrong}");
    }
}

#[test]
fn a_cas_may_take_the_empty_string_for_an_absent_key_or_refuse_it() {
    for guarantee in ["linearizable", "sequential", "coherence"] {
        let spec = Spec::new().guarantees(Some(guarantee.parse().unwrap()));
        let if_refused = if guarantee == "linearizable" { Valid } else { Unknown };
        for (is_stored, read, verdict) in [(true, "a", Valid), (false, "", if_refused)] {
            let text = lines(&records(&[
                json!({"f": "cas", "value": ["", "a"], "output": is_stored}),
                json!({"f": "get", "output": read}),
            ]));
            let report = try_check(&spec, &text, "").unwrap();
            assert_eq!(report.verdict(), verdict, "{guarantee}\n{text}");
        }
    }
}

#[test]
fn the_reading_says_whether_the_flag_of_a_delete_is_checked() {
    for (found, words) in [(false, "no delete sets it"), (true, "checked as the found flag")] {
        let text = lines(&records(&[
            json!({"f": "put", "value": "a", "found": false}),
            json!({"f": "get", "output": "a", "found": true}),
            json!({"f": "delete", "found": found}),
        ]));
        let report = check(&text, "");
        assert!(report.verdict() == Valid && says(&report, words), "{report:?}");
    }
}

#[test]
fn a_delete_whose_completion_repeats_its_argument_has_no_result() {
    for (argument, verdict) in [(json!(false), Valid), (json!(null), Unknown)] {
        let event = |kind, f, value: &Json| json!({"process": 0, "type": kind, "f": f, "key": "x", "value": value});
        let events = [
            event("invoke", "put", &json!(1)),
            event("ok", "put", &json!(1)),
            event("invoke", "get", &json!(null)),
            event("ok", "get", &json!(1)),
            event("invoke", "delete", &argument),
            event("ok", "delete", &json!(false)),
        ];
        assert_eq!(check(&lines(&events), "").verdict(), verdict, "{argument}");
    }
}

#[test]
fn an_alias_for_false_leaves_the_kind_of_porcupines_events_alone() {
    let event = |id: i64, kind: bool, value: Json| json!({"ClientId": 0, "Kind": kind, "Value": value, "Id": id});
    let events = json!([
        event(0, false, json!({"Op": "put", "Key": "x", "Value": "a"})),
        event(0, true, json!({"Ok": false})),
        event(1, false, json!({"Op": "get", "Key": "x"})),
        event(1, true, json!({"Ok": true, "Value": "a"})),
    ]);
    assert_eq!(check(&events.to_string(), "fail=false").verdict(), Violation);
}

#[test]
fn a_failure_with_a_timeout_as_its_error_gets_a_hint() {
    let events = [
        json!({"process": 0, "type": "invoke", "f": "write", "value": 1}),
        json!({"process": 0, "type": "fail", "f": "write", "value": 1, "error": "timeout"}),
        json!({"process": 1, "type": "invoke", "f": "read"}),
        json!({"process": 1, "type": "ok", "f": "read", "value": 1}),
    ];
    let report = check(&lines(&events), "");
    assert!(report.verdict() == Violation && says(&report, "record it as `info`"), "{report:?}");
}

#[test]
fn a_value_that_was_never_held_is_not_called_old() {
    let text = lines(&records(&[
        json!({"f": "write", "value": 7}),
        json!({"f": "cas", "value": [5, 9], "type": "info"}),
        json!({"f": "read", "output": 9}),
    ]));
    let report = check(&text, "");
    assert!(report.verdict() == Violation && !says(&report, "stale"), "{}", report.why());
}
