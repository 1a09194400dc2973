//! A doubtful reading gives no verdict, and each flag that a message names does what it says.

use rashomon_checker::VerdictKind::{Unknown, Valid, Violation};
use rashomon_checker::verdict::Report;
use rashomon_checker::{Spec, VerdictKind};

/// Returns one record for each of the `operations`, which follow each other. Each has a function, an
/// argument, a result and any further fields, separated by spaces. One that starts with a brace is
/// copied.
fn records(operations: &str) -> String {
    let record = |(index, operation): (usize, &str)| {
        if operation.starts_with('{') {
            return format!("{operation}\n");
        }
        let [f, value, output, fields @ ..] = &operation.split(' ').collect::<Vec<_>>()[..] else {
            panic!("{operation}");
        };
        let (fields, call) =
            (fields.iter().fold(String::new(), |all, it| all + "," + it), 10 * index);
        let key = if fields.contains("\"key\"") { "" } else { r#""key":"x","# };
        format!(
            "{{\"process\":{index},\"f\":\"{f}\",{key}\"value\":{value},\"output\":{output},\
             \"call\":{call},\"return\":{}{fields}}}\n",
            call + 5
        )
    };
    operations.split("; ").enumerate().map(record).collect()
}

fn check(spec: &Spec, text: &str) -> Report {
    spec.check_reader(text.as_bytes(), "h").unwrap_or_else(|error| panic!("{error}\n{text}"))
}

/// Returns the verdict with each `--model` and `--map` that `report` names, in their order.
fn follow(spec: &Spec, text: &str, report: &Report) -> Vec<VerdictKind> {
    let advice = format!(
        "{} {} {}",
        report.why(),
        report.hint.as_deref().unwrap_or_default(),
        report.reading.join(" ")
    );
    let with_flag = |clause: &str| {
        let (flag, rest) = clause.split_once(' ')?;
        let value = match rest.strip_prefix('\'') {
            Some(quoted) => quoted.split('\'').next()?,
            None => rest.split(' ').next()?.trim_end_matches([',', ';', '.']),
        };
        match flag {
            "model" => Some(spec.clone().model(Some(value.parse().unwrap()))),
            "map" => Some(spec.clone().map(Some(value.parse().unwrap()))),
            _ => None,
        }
    };
    advice
        .split("--")
        .skip(1)
        .filter_map(with_flag)
        .map(|spec| check(&spec, text).verdict())
        .collect()
}

#[track_caller]
fn assert_verdicts(spec: &Spec, text: &str, expected: VerdictKind, with_flags: &[VerdictKind]) {
    let report = check(spec, text);
    let found = (report.verdict(), follow(spec, text, &report));
    let case = format!("{text}\n{}\n{:?} {:?}", report.why(), report.hint, report.reading);
    assert_eq!(found, (expected, with_flags.to_vec()), "{case}");
}

#[test]
fn each_flag_of_a_doubt_or_a_hint_gives_its_verdict() {
    let (either, reverse) = (&[Valid, Violation][..], &[Violation, Valid][..]);
    for (operations, expected, with_flags) in [
        // Initial values
        ("read null 0; write 1 null; read null 1", Unknown, either),
        ("get null 0; put 1 null; get null 1", Unknown, either),
        ("cas [0,1] true; read null 1", Unknown, either),
        ("cas [null,3] false; write 1 null; read null 1", Unknown, &[Violation]),
        ("cas [null,3] false; read null 0; write 1 null; read null 1", Unknown, either),
        ("read null 0; write 1 null; write 2 null; read null 1", Violation, &[]),
        ("write 1 null; read null 0", Violation, &[]),
        ("read null 1; write 1 null", Violation, &[Valid]),
        (r#"write 0 null "type":"fail"; read null 0"#, Violation, &[Valid]),
        (r#"get null "a"; append "b" null; get null "ab""#, Unknown, &[Violation]),
        (r#"txn [["read","a",null]] [["read","a",0]]"#, Unknown, either),
        // Reads of nil, and words for it
        ("write 1 null; read null 1; read null null", Violation, &[Valid]),
        ("put 1 null; get null 1; get null null", Violation, &[Valid]),
        (r#"write 1 null; read null 1; write null null; read null "nil""#, Unknown, either),
        (r#"write 1 null; read null "red\u0020wine""#, Violation, &[]),
        // Results of updates
        ("put 5 null; put 6 5; put 7 5; get null 7", Unknown, reverse),
        (r#"write "a" null; write "b" "a"; write "c" "a"; read null "c""#, Unknown, reverse),
        (
            r#"put "a" null; put "b" "a"; delete null true; delete null true; get null null"#,
            Unknown,
            reverse,
        ),
        (r#"append "a" false; append "b" false; get null "ab""#, Unknown, reverse),
        // Unread fields
        (
            r#"write 1 null; cas [1,2] null "swapped":true; cas [1,3] null "swapped":false; read null 2"#,
            Unknown,
            either,
        ),
        (r#"write 1 null; cas [1,2] null "swapped":false; read null 2"#, Unknown, reverse),
        (
            r#"write 1 null "reply":"stored"; write 2 null "reply":"timeout"; read null 1"#,
            Unknown,
            either,
        ),
        (r#"write 1 null "sync":false; write 2 null "sync":false; read null 1"#, Violation, &[]),
        (
            r#"write 1 null "bucket":"a"; write 2 null "bucket":"b"; read null 1 "bucket":"a""#,
            Unknown,
            either,
        ),
        (r#"write 1 null "bucket":"a"; read null 1 "bucket":"b""#, Unknown, reverse),
        (
            r#"write 1 null "bucket":"a"; read null 1 "bucket":"a"; write 2 null "bucket":"b""#,
            Valid,
            &[],
        ),
        (
            r#"write 1 null "db":"a" "table":"a"; write 2 null "db":"a" "table":"b"; write 3 null "db":"b" "table":"a"; read null 1 "db":"a" "table":"a""#,
            Unknown,
            either,
        ),
        (r#"write 1 null "path":"/put"; read null 1 "path":"/get""#, Valid, &[]),
        (r#"write 1 null "retried":false; read null 1; write 2 null "retried":true"#, Valid, &[]),
        (
            r#"write 1 null "retried":true; write 2 null "retried":false; write 3 null "status":503; read null 1"#,
            Unknown,
            &[Valid, Violation],
        ),
        // Units of time
        ("grant 20 20; alive null true; alive null true; alive null false", Unknown, either),
        // Options of collections
        (
            r#"read null {"a":5,"b":5}; transfer {"from":"a","to":"b","amount":6} null; read null {"a":-1,"b":11}"#,
            Violation,
            &[Valid],
        ),
    ] {
        assert_verdicts(&Spec::new(), &records(operations), expected, with_flags);
    }
}

#[test]
fn a_stated_meaning_of_results_is_checked_or_undecided() {
    for (results, guarantees, operations, expected) in [
        ("old", "linearizable", r#"put "a" null; put "b" "a"; get null "b""#, Valid),
        ("found", "linearizable", r#"put "a" null; put "b" "a"; get null "b""#, Unknown),
        ("found", "linearizable", r#"put "a" null; put "b" null; get null "b""#, Unknown),
        ("old", "sequential", r#"put "a" null; put "b" "a"; put "c" "a"; get null "c""#, Unknown),
        ("old", "linearizable", r#"put "ok" null; put "failed" "ok"; put "x" "ok""#, Violation),
        ("old", "linearizable", r#"get null "z"; put "a" "z"; put "b" "a"; get null "b""#, Unknown),
    ] {
        let model = format!("kv(results={results})").parse().unwrap();
        let spec = Spec::new().model(Some(model)).guarantees(Some(guarantees.parse().unwrap()));
        let report = check(&spec, &records(operations));
        assert_eq!(report.verdict(), expected, "{results} {operations}: {}", report.why());
    }
}

#[test]
fn a_lost_record_matters_only_if_it_could_change_the_verdict() {
    let (valid, unexplained) = ("put 1 null; get null 1", "put 1 null; get null 2");
    let stale = "put 1 null; put 2 null; get null 1";
    for (operations, rest, expected) in [
        (unexplained, r#"{"process":7,"f":"put","key":"x","value":2,"call":3,"ret"#, Unknown),
        (unexplained, r#"{"process":7,"f":"put","key":"x","value":2"#, Unknown),
        (unexplained, r#"{"proc"#, Unknown),
        (unexplained, r#"{"process":7,"f":"put","key":"y","value":2,"call":3,"ret"#, Violation),
        (unexplained, r#"{"process":7,"f":"get","key":"x","ou"#, Violation),
        (stale, r#"{"process":7,"f":"put","key":"x","value":3,"call":3,"ret"#, Violation),
        (valid, r#"{"process":7,"f":"put","key":"x","value":3,"call":3,"ret"#, Valid),
        (valid, r#"{"process":7,"f":"get","key":"x","output":5,"call":30,"ret"#, Unknown),
        (valid, "{\"client\":7,\"op\":\"get\",\"key\":\"x\",\"output\":5}\n", Unknown),
        (unexplained, "{\"client\":7,\"op\":\"put\",\"key\":\"x\",\"value\":2}\n", Unknown),
        (stale, "{\"client\":7,\"op\":\"put\",\"key\":\"y\",\"value\":1}\n", Violation),
        (
            valid,
            "{\"level\":\"debug\",\"op\":\"get\"}\n{\"type\":\"info\",\"phase\":\"end\"}\n",
            Valid,
        ),
    ] {
        assert_verdicts(&Spec::new(), &(records(operations) + rest), expected, &[]);
    }
}

#[test]
fn a_table_without_its_last_newline_is_doubtful_only_if_a_longer_cell_fits() {
    let table = "process,f,call,return,value\n0,write,1,2,1\n0,write,3,4,VALUE\n1,read,5,6,1";
    for (value, end, expected) in
        [("12", "", Unknown), ("12", "\n", Violation), ("2", "", Violation)]
    {
        assert_verdicts(&Spec::new(), &(table.replace("VALUE", value) + end), expected, &[]);
    }
}

#[test]
fn a_table_that_ends_in_a_comma_may_have_lost_its_last_result() {
    let table = "process,f,call,return,value\n0,write,1,2,1\n0,read,3,4,1\n1,read,5,6,";
    assert_eq!(check(&Spec::new(), table).verdict(), Unknown);
    assert_eq!(check(&Spec::new(), &format!("{table}\n")).verdict(), Violation);
}

#[test]
fn an_impossible_date_or_a_mix_of_zones_is_an_error_with_its_line() {
    let with_date = |date: &str| {
        let text = format!(
            "process,f,value,call,return\n0,write,1,2027-01-05T10:00:00Z,2027-01-05T10:00:01Z\n\
             1,read,1,{date},2028-01-01T00:00:00Z\n"
        );
        Spec::new().check_reader(text.as_bytes(), "h.csv").map(|report| report.verdict())
    };
    for date in
        ["2027-02-31T10:00:00Z", "2027-01-05T25:00:00Z", "2027-01-05T10:00:02", "2027-01-05"]
    {
        let error = with_date(date).unwrap_err().to_string();
        assert!(error.starts_with("h.csv:3") && error.contains(date), "{error}");
    }
    for date in ["2027-01-05 11:00:02.5 +0100", "2027/01/05 10:01 UTC", "2027-01-05t05:00:02-05"] {
        assert_eq!(with_date(date).unwrap(), Valid, "{date}");
    }
}

#[test]
fn a_requested_guarantee_is_checked_or_undecided() {
    let one_client = |operations: &str| {
        let text = records(operations);
        (1..20).fold(text, |text, number| {
            text.replace(&format!("\"process\":{number},"), "\"process\":0,")
        })
    };
    let even_additions: Vec<String> = (0..14)
        .map(|power| format!(r#"increment {} null "type":"info""#, 2 * 3_i64.pow(power)))
        .collect();
    let timeout = r#"write 2 null "type":"info" "key":"y""#;
    let other = r#"write 3 3 "key":"z"; read null 3 "key":"z""#;
    for (guarantees, text, expected) in [
        (
            "linearizable",
            records("enqueue 1 null; enqueue 2 null; dequeue null 2; drain null [1]"),
            Unknown,
        ),
        ("linearizable", records("enqueue 1 null; dequeue null 1; drain null [1]"), Violation),
        ("no-lost-writes", records("enqueue 1 null; dequeue null 1; drain null [1]"), Valid),
        ("no-lost-writes,monotonic-reads", records("enqueue 1 null; drain null [1]"), Unknown),
        (
            "read-your-writes,no-values-from-nowhere",
            one_client("increment 1 null; read null 0"),
            Unknown,
        ),
        (
            "read-your-writes",
            one_client(&format!("write 1 null; {other}; {timeout}; read null null")),
            Violation,
        ),
        (
            "sequential",
            one_client(&format!("write 1 null; {other}; {timeout}; read null null")),
            Violation,
        ),
        (
            "linearizable",
            records(
                r#"read null {"a":5,"b":5}; transfer {"from":"a","to":"b","amount":2} null; read null {"a":5,"b":5}"#,
            ),
            Unknown,
        ),
        (
            "sequential",
            one_client(r#"write 1 null; write 2 null "type":"info"; read null 1; read null 2"#),
            Valid,
        ),
        (
            "no-values-from-nowhere",
            records(r#"cas [9,1] null "type":"info"; read null 1; write 9 null"#),
            Violation,
        ),
        (
            "regular",
            records(r#"cas [9,1] null "type":"info"; read null 1; write 9 null"#),
            Violation,
        ),
        ("regular", records(r#"cas [9,1] null "type":"info"; write 9 null; read null 1"#), Valid),
        (
            "no-values-from-nowhere",
            records(&(even_additions.join("; ") + "; read null 1")),
            Violation,
        ),
        (
            "no-values-from-nowhere",
            records(&(even_additions.join("; ") + "; read null 3188648")),
            Valid,
        ),
    ] {
        let report = check(&Spec::new().guarantees(Some(guarantees.parse().unwrap())), &text);
        assert_eq!(report.verdict(), expected, "{guarantees}\n{text}{}", report.why());
    }
}

#[test]
fn a_cycle_through_equal_times_is_found_in_a_long_history() {
    let record = |process: usize, f: &str, key: &str, value: &str, call: usize| {
        format!("{process},{f},{key},{value},{call},{}\n", call + 10)
    };
    let mut text = "process,f,key,value,call,return\n".to_owned();
    for (process, own, other) in [(1, "x", "y"), (2, "y", "x")] {
        text += &(record(process, "write", own, "1", 0) + &record(process, "read", other, "", 10));
    }
    text.extend((0..4_000).map(|index| record(3, "write", "z", "1", 100 + 20 * index)));
    assert_eq!(check(&Spec::new(), &text).verdict(), Violation);
}

#[test]
fn a_stale_read_is_never_valid_once_its_result_has_begun() {
    let events = |result: &str| {
        let event = |kind: &str, f: &str, value: &str| {
            format!(r#"{{"process":0,"type":"{kind}","f":"{f}","value":{value}"#)
        };
        let writes =
            ["10", "2"].map(|value| ["invoke", "ok"].map(|kind| event(kind, "write", value)));
        let read = [event("invoke", "read", "null"), event("ok", "read", result)];
        [writes.concat(), read.into()].concat().join("}\n")
    };
    let whole = |result: &str| {
        records("write 10 null; write 2 null")
            + &format!(
                r#"{{"process":7,"f":"read","key":"x","call":30,"return":35,"output":{result}"#
            )
    };
    for result in ["1", "10", "nu", "null"] {
        for text in [events(result), whole(result)] {
            assert_eq!(check(&Spec::new(), &text).verdict(), Unknown, "{text}");
        }
    }
}

#[test]
fn a_counter_and_a_set_can_be_read_with_every_name() {
    for read in ["read", "get", "r"] {
        for (result, expected) in
            [("3", Valid), ("1", Violation), ("[1,2]", Valid), ("[2]", Violation)]
        {
            let text = records(&format!("add 1 null; add 2 null; {read} null {result}"));
            assert_eq!(check(&Spec::new(), &text).verdict(), expected, "{text}");
        }
    }
}
