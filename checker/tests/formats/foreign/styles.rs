//! Writes the same simulated runs, correct and with a data loss, in many recording styles and syntaxes.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::Spec;
use rashomon_checker::VerdictKind::{Unknown, Valid, Violation};
use rashomon_checker::verdict::Report;
use serde_json::{Value as Json, json};

use super::{check, marshalled};

/// The fields for a success, an absent key, a timeout and a rejection, and the entries of `--map` that
/// are true of them.
struct Style([Json; 4], &'static [&'static str]);

#[rustfmt::skip]
fn styles() -> Vec<Style> {
    let of = |field: &str, words: Json| [0, 1, 2, 3].map(|kind| json!({field: words[kind]}));
    let with_errors = |field: &str, words: Json, errors: Json| [0, 1, 2, 3].map(|kind| json!({field: words[kind], "error": errors[kind]}));
    vec![
        Style(of("type", json!(["ok", "ok", "info", "fail"])), &[]),
        Style(of("status", json!([200, 404, 504, 403])), &[]),
        Style(of("status", json!([200, 404, 0, 429])), &["fail=429"]),
        Style(with_errors("status", json!([200, 404, 504, 403]), json!(["", "key does not exist", "slow", "no"])), &[]),
        Style(with_errors("type", json!(["ok", "fail", "fail", "fail"]), json!(["", "not found", "timeout", ""])), &["nil=not found", "info=timeout"]),
        Style(of("code", json!([0, 5, 4, 9])), &["nil=5", "fail=9"]),
        Style(of("error", json!(["", "redis: nil", "i/o timeout", "no, not leader"])), &["nil=redis: nil", r"fail=no\, not leader"]),
        Style(with_errors("ok", json!([true, false, false, false]), json!(["", "", "timeout", "busy"])), &["is-ok=ok,is-found=ok", "fail=busy"]),
        Style(with_errors("status", json!(["OK", "OK", "FAIL", "FAIL"]), json!(["", "", "timeout", ""])), &[]),
        Style(with_errors("status", json!(["OK", "OK", "FAIL", "FAIL"]), json!(["", "", "broken pipe", ""])), &["info=broken pipe"]),
        Style(of("output", json!(["OK", "NotFound", "TIMEOUT", "ErrWrongLeader"])), &["nil=NotFound", "info=TIMEOUT", "fail=ErrWrongLeader", "info=ErrWrongLeader"]),
        Style(of("output", json!(["STORED", "(nil)", "error: timed out", "busy"])), &["ok=STORED", "nil=(nil)", "info=error: timed out", "fail=busy", "info=busy"]),
    ]
}

/// Returns the records of a run in which the last client only times out. A store that `loses_data`
/// forgets a key between an acknowledged put and a get.
fn records(seed: u64, loses_data: bool, Style(outcomes, _): &Style) -> Vec<Json> {
    const OPERATIONS: usize = 80;
    let (mut random, mut store) = (ChaCha8Rng::seed_from_u64(seed), BTreeMap::new());
    let record = |number: usize| {
        let (f, key, mut kind) = match OPERATIONS - number {
            3 => ("delete", 9, 0),
            2 => ("put", 9, 0),
            1 => ("get", 9, 0),
            _ => (
                ["put", "get", "get", "delete"][random.random_range(0..4)],
                random.random_range(0..3),
                [0, 0, 0, 0, 2, 3][random.random_range(0..6)],
            ),
        };
        let (value, found) =
            ((f == "put").then(|| format!("v{number}")), store.get(&key).cloned().flatten());
        if f != "get" && (kind == 0 || kind == 2 && random.random()) && !(loses_data && key == 9) {
            store.insert(key, value.clone());
        }
        kind += usize::from(kind == 0 && f != "put" && found.is_none());
        let process = if kind == 2 { 3 } else { number % 3 };
        let mut record = json!({"process": process, "f": f, "key": key, "value": value, "call": 10 * number + 1, "return": 10 * number + 15 - 7 * usize::from(key == 9)});
        record.as_object_mut().unwrap().extend(outcomes[kind].as_object().unwrap().clone());
        // Only a read has Go's `value, ok`.
        if f == "delete" && kind == 1 && record["ok"] == false {
            record["ok"] = json!(true);
        }
        if f == "get" && kind == 0 {
            record["output"] = json!(found);
        }
        record
    };
    (0..OPERATIONS).map(record).collect()
}

/// Checks `records` as JSON Lines, an array, a table and one file for each client, which must agree.
fn check_in_each_syntax(records: &[Json], map: &str) -> Report {
    let lines = |keep: &dyn Fn(&&Json) -> bool| {
        String::from_iter(records.iter().filter(keep).map(|it| it.to_string() + "\n"))
    };
    let names = Vec::from_iter(BTreeSet::from_iter(
        records.iter().flat_map(|it| it.as_object().unwrap().keys().cloned()),
    ));
    let row = |record: &Json| {
        Vec::from_iter(names.iter().map(|name| record[name].to_string())).join(",") + "\n"
    };
    let table = names.join(",") + "\n" + &String::from_iter(records.iter().map(row));
    let directory = tempfile::tempdir().unwrap();
    let files = [0, 1, 2, 3].map(|process| {
        let path = directory.path().join(format!("{process}.jsonl"));
        fs::write(&path, lines(&|it| it["process"] == process)).unwrap();
        path
    });
    let merged = Spec::new()
        .map((!map.is_empty()).then(|| map.parse().unwrap()))
        .check_merged(&files)
        .unwrap();
    for text in [lines(&|_| true), json!(records).to_string(), table] {
        let report = check(&text, map);
        assert_eq!(
            (report.verdict(), &report.reading),
            (merged.verdict(), &merged.reading),
            "{map}\n{text}"
        );
    }
    merged
}

#[test]
#[ignore = "gate"]
fn no_style_gives_a_wrong_verdict_silently_and_its_advice_gives_the_right_one() {
    for style in styles() {
        for (seed, loses_data) in (0..4).flat_map(|seed| [(seed, false), (seed, true)]) {
            let (records, right) =
                (records(seed, loses_data, &style), if loses_data { Violation } else { Valid });
            let first = check_in_each_syntax(&records, "");
            let printed = first.reading.join("\n");
            assert!(loses_data || first.verdict() != Violation, "{:?}\n{printed}", style.0);
            let advised =
                Vec::from_iter(style.1.iter().copied().filter(|entry| printed.contains(entry)))
                    .join(",");
            let second = check_in_each_syntax(&records, &advised);
            assert_eq!(
                second.verdict(),
                right,
                "{:?} {seed}\n{printed}\n{advised}\n{:?}",
                style.0,
                second.reading
            );
        }
    }
}

#[test]
fn a_violation_does_not_rest_on_an_overruled_field() {
    let table = |field: &str, rows: &str| {
        format!("process,f,value,call,return,{field}\n{}\n", rows.replace(' ', "\n"))
    };
    let got =
        |output: Json| marshalled(&[("put", json!("a"), json!({})), ("get", json!(""), output)]);
    for (text, valid, violated) in [
        (
            table("output", "0,put,a,1,2,true 1,put,b,3,4,false 2,get,,5,6,a"),
            "fail=false",
            "ok=false",
        ),
        (table("output", "0,acquire,,1,2,1 1,acquire,,3,4,0 0,release,,5,6,1"), "fail=0", "ok=0"),
        (
            table("output", "0,get,,1,2, 0,get,,3,4,MISSING 1,put,a,5,6, 2,get,,7,8,a"),
            "nil=MISSING",
            "ok=MISSING",
        ),
        (
            table("status,error", "0,put,a,1,2,OK, 1,put,b,3,4,FAIL,EOF 2,get,b,5,6,OK,"),
            "info=EOF",
            "fail=FAIL",
        ),
        (
            table("type,error", "0,put,a,1,2,ok, 1,put,b,3,4,ok,EOF 2,get,a,5,6,ok,"),
            "info=EOF",
            "ok=EOF",
        ),
        (got(json!({"Value": "a", "Existed": false})), "is-found=none", "is-found=Output.Existed"),
        (got(json!({"Result": "a"})), "output=Output.Result", ""),
    ] {
        let report = check(&text, "");
        assert_eq!(report.verdict(), Unknown, "{text}");
        for (map, verdict) in
            [(valid, Valid), (violated, Violation)].into_iter().filter(|it| !it.0.is_empty())
        {
            assert!(report.reading.concat().contains(map), "{map}: {:?}", report.reading);
            assert_eq!(check(&text, map).verdict(), verdict, "{map}\n{text}");
        }
    }
    let also_stale = table("output", "0,get,,1,2,MISSING 1,put,a,3,4, 1,put,b,5,6, 2,get,,7,8,a");
    assert!(check(&also_stale, "").why().contains("stale"));
}

#[test]
fn a_recorded_value_is_kept() {
    let nulls = marshalled(&[
        ("get", json!(""), json!({"Value": null, "Node": "n1"})),
        ("put", json!("a"), json!({})),
        ("get", json!(""), json!({"Value": "a"})),
    ]);
    for (text, map) in [
        (
            "process,f,value,call,return,ok\n0,get,,1,2,false\n0,put,a,3,4,true\n1,put,b,5,6,false\n2,get,a,7,8,true\n",
            "is-ok=ok,is-found=ok",
        ),
        (
            "process,f,value,call,return,code\n0,increment,2,1,2,0\n0,increment,3,3,4,0\n1,read,5,5,6,0\n",
            "nil=5",
        ),
        (&*nulls, ""),
        (
            "process,f,value,call,return,output\n0,write,1,1,2,\n1,cas,[1 2],3,4,true\n2,read,2,5,6,\n",
            "",
        ),
        ("process,f,old,value,call,return\n0,cas,,1,1,2\n1,read,,1,3,4\n", "value=old+value|value"),
        (
            "process,f,value,call,return\n0,write,1,1766656801260.25,1766656801261.5\n1,read,1,1766656801262.5,1766656801263.5\n",
            "",
        ),
        (
            "process,f,value,call,return,code\n0,write,2,1,2,0\n1,read,2,3,4,0\n2,write,3,5,6,2\n",
            "fail=2",
        ),
    ] {
        assert_eq!(check(text, map).verdict(), Valid, "{text}");
    }
}

#[test]
fn the_reading_counts_records_and_names_an_alias_without_any() {
    let text =
        "process,f,value,call,return,status\n0,get,,1,2,404\n0,get,,3,4,404\n1,put,a,5,6,200\n";
    assert_eq!(
        check(text, "fail=Busy").reading,
        ["2 get with status 404: absent", "--map fail=Busy matches no record"]
    );
    assert_eq!(
        check("process,type,f,value\n0,invoke,write,1\n0,info,write,1\n", "").reading,
        [""; 0]
    );
}

#[test]
fn ignoring_outcome_fields_that_no_record_has_keeps_a_violation() {
    let stale = "process,f,value,call,return\n0,put,a,1,2\n0,put,b,3,4\n1,get,a,5,6\n";
    let fields = ["outcome", "error", "is-ok", "is-found", "is-unknown"];
    for (one, other) in fields.iter().flat_map(|one| fields.map(|other| (one, other))) {
        let map = format!("{one}=none,{other}=none");
        assert_eq!(check(stale, &map).verdict(), Violation, "{map}");
    }
}
