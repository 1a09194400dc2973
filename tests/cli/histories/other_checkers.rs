//! Tests of `rashomon check` as a replacement for other checkers. It accepts their files and
//! options, and gives no verdict that the history does not support.

use std::fs;
use std::io::Write;

use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::Value;

use crate::support::{CommandOutput, TestDir};

/// Checks a file with `contents`. Returns the exit code, the first word printed, and the full
/// output.
fn check_file(
    name: &str,
    contents: &str,
    options: &[&str],
) -> (Option<i32>, String, CommandOutput) {
    let dir = TestDir::new();
    dir.write(name, contents);
    let check = dir.rashomon(&[&["check", name][..], options].concat());
    let word = check.stdout.split_whitespace().next().unwrap_or_default().to_owned();
    (check.code(), word, check)
}

fn code(name: &str, contents: &str, options: &[&str]) -> Option<i32> {
    check_file(name, contents, options).0
}

/// Renders `events` as EDN and as a JSON array, each with a file name.
fn edn_and_json(events: &[(&str, &str, &str)]) -> [(&'static str, String); 2] {
    let edn = |(kind, f, value): &(&str, &str, &str)| {
        format!("{{:process 0, :type :{kind}, :f :{f}, :value {value}}}\n")
    };
    let json = |(kind, f, value): &(&str, &str, &str)| {
        let value = value.replace("nil", "null").replace(' ', ",");
        format!(r#"{{"process":0,"type":"{kind}","f":"{f}","value":{value}}}"#)
    };
    let array: Vec<String> = events.iter().map(json).collect();
    [("h.edn", events.iter().map(edn).collect()), ("h.json", format!("[{}]", array.join(",\n")))]
}

#[test]
fn a_history_without_reads_is_unknown() {
    for (name, text) in edn_and_json(&[("invoke", "add", "1"), ("ok", "add", "1")]) {
        for options in [&[][..], &["--model", "counter"], &["--model", "set-full"]] {
            let (code, word, check) = check_file(name, &text, options);
            assert_eq!((code, &*word), (Some(3), "UNKNOWN"), "{}", check.full_output());
            let reasons = ["nothing was observed", "nothing was tested"];
            assert!(reasons.iter().any(|it| check.stdout.contains(it)), "{}", check.full_output());
        }
    }
}

#[test]
fn an_ambiguous_history_requires_the_model_option() {
    // The history has balances but no transfers. A register model would call the second read a
    // violation.
    let read = |value| [("invoke", "read", "nil"), ("ok", "read", value)];
    let [(name, edn), _] = edn_and_json(&[read("{1 60, 2 40}"), read("{1 50, 2 50}")].concat());
    let (code, _, check) = check_file(name, &edn, &[]);
    assert_eq!(code, Some(2), "{}", check.full_output());
    for words in ["--model with one of", "bank", "grow-only-set"] {
        assert!(check.stderr.contains(words), "{words}\n{}", check.full_output());
    }
    let (code, _, check) = check_file(name, &edn, &["--model", "bank"]);
    assert_eq!(code, Some(0), "{}", check.full_output());
    assert!(check.stdout.contains("constant-total"), "{}", check.full_output());
}

/// Independent keys are detected in both JSON and EDN, and only if every result has a key.
#[test]
fn the_same_events_have_the_same_verdict_in_edn_and_json() {
    let keyed = [
        ("invoke", "write", "[7 1]"),
        ("ok", "write", "[7 1]"),
        ("invoke", "read", "[7 nil]"),
        ("ok", "read", "[7 1]"),
    ];
    let set = [
        ("invoke", "add", "[0 1]"),
        ("ok", "add", "[0 1]"),
        ("invoke", "read", "[0 nil]"),
        ("ok", "read", "[0 1 2]"),
    ];
    let nil = [
        ("invoke", "write", "1"),
        ("ok", "write", "1"),
        ("invoke", "read", "nil"),
        ("ok", "read", "1"),
        ("invoke", "read", "nil"),
        ("ok", "read", "nil"),
    ];
    for (events, expected) in [(&keyed[..], 0), (&set[..], 1), (&nil[..], 1)] {
        for (name, text) in edn_and_json(events) {
            let (code, _, check) = check_file(name, &text, &[]);
            assert_eq!(code, Some(expected), "{text}\n{}", check.full_output());
        }
    }
}

#[test]
fn untouched_counters_and_sets_may_read_as_nil() {
    let log = "0 :invoke :read\n0 :ok :read nil\n0 :invoke :add 2\n0 :ok :add 2\n0 :invoke :read\n";
    assert_eq!(code("h.txt", &format!("{log}0 :ok :read 2\n"), &[]), Some(0));
    assert_eq!(code("h.txt", &format!("{log}0 :ok :read [2]\n"), &[]), Some(0));
    assert_eq!(code("h.txt", &format!("{log}0 :ok :read 3\n"), &[]), Some(1));
}

#[test]
fn compressed_histories_are_read_directly_and_in_directories() {
    let dir = TestDir::new();
    fs::create_dir(dir.path().join("all")).unwrap();
    let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
    let log =
        "0\t:invoke\t:write\t1\n0\t:ok\t:write\t1\n0\t:invoke\t:read\tnil\n0\t:ok\t:read\t1\n";
    gzip.write_all(log.as_bytes()).unwrap();
    dir.write("all/history.txt.gz", gzip.finish().unwrap());
    for path in ["all", "all/history.txt.gz"] {
        let check = dir.rashomon(&["check", path]);
        assert_eq!(check.code(), Some(0), "{}", check.full_output());
        assert!(
            check.stdout.starts_with("VALID      all/history.txt.gz"),
            "{}",
            check.full_output()
        );
    }
}

#[test]
fn map_reads_records_with_custom_field_names() {
    let records = r#"{"client":"a","phase":"start","op":"PUT","args":{"k":"x","v":5}}
{"client":"a","phase":"done","op":"PUT","args":{"k":"x"}}
{"client":"b","phase":"start","op":"GET","args":{"k":"x"}}
{"client":"b","phase":"done","op":"GET","args":{"k":"x","v":6}}
"#;
    let map = "process=client,type=phase,f=op,key=args.k,value=args.v,invoke=start,ok=done,read=GET,write=PUT";
    assert_eq!(code("h.jsonl", records, &["--map", map]), Some(1));
    assert_eq!(code("h.jsonl", &records.replace('6', "5"), &["--map", map]), Some(0));
    let (unmapped, _, check) = check_file("h.jsonl", records, &[]);
    assert_eq!(unmapped, Some(2), "{}", check.full_output());
    assert!(check.stderr.contains("--map"), "{}", check.full_output());
    let (wrong, _, check) = check_file("h.jsonl", records, &["--map", "process"]);
    assert_eq!(wrong, Some(2), "{}", check.full_output());
}

#[test]
fn porcupine_operations_are_read_without_a_mapping() {
    let operations = r#"[{"ClientId":0,"Input":{"op":"put","key":"x","value":"1"},"Call":1,"Output":{},"Return":4},
{"ClientId":1,"Input":{"op":"get","key":"x"},"Call":2,"Output":{"value":"1"},"Return":3},
{"ClientId":1,"Input":{"op":"get","key":"x"},"Call":5,"Output":{"value":""},"Return":6}]"#;
    let (code, _, check) = check_file("history.json", operations, &[]);
    assert_eq!(code, Some(1), "{}", check.full_output());
    assert!(
        check.stdout.contains("stale-read") || check.stdout.contains("process 1"),
        "{}",
        check.full_output()
    );
}

#[test]
fn an_unexplained_first_read_suggests_an_initial_value() {
    let log = "0 :invoke :read nil\n0 :ok :read 0\n0 :invoke :write 1\n0 :ok :write 1\n";
    let (code, _, check) = check_file("h.txt", log, &[]);
    assert_eq!(code, Some(3), "{}", check.full_output());
    assert!(check.stdout.contains("--model 'register(0)'"), "{}", check.full_output());
    assert_eq!(self::code("h.txt", log, &["--model", "register(0)"]), Some(0));

    let transaction = "[[:read :x 0] [:read :y \"\"]]";
    let log = format!("0 :invoke :txn {transaction}\n0 :ok :txn {transaction}\n");
    let (code, _, check) = check_file("h.txt", &log, &[]);
    assert_eq!(code, Some(3), "{}", check.full_output());
    let hint = r#"--model 'multi-register("x"=0, "y"="")'"#;
    assert!(check.stdout.contains(hint), "{}", check.full_output());
    let with_initial_values = ["--model", r#"multi-register("x"=0, "y"="")"#];
    assert_eq!(self::code("h.txt", &log, &with_initial_values), Some(0));
}

#[test]
fn a_bank_takes_the_flags_of_elle_cli() {
    let read = "0 :invoke :read nil\n0 :ok :read {0 -5, 1 15}\n".repeat(2);
    for (flags, expected) in [
        (&["-m", "bank"][..], 1),
        (&["-m", "bank", "-n", "--max-transfer", "5"], 0),
        (&["-m", "bank", "--allow-negative-balances", "--total-amount", "10"], 0),
        (&["-m", "bank", "-n", "-o", "11"], 1),
    ] {
        assert_eq!(code("h.txt", &read, flags), Some(expected), "{flags:?}");
    }
}

/// Write skew: two people on call each see that the other is on duty, and both leave. Snapshot
/// isolation allows this.
#[test]
fn transactions_are_checked_at_the_requested_isolation_levels() {
    let event = |process: u8, kind: &str, steps: &str| {
        format!("{{:process {process}, :type :{kind}, :f :txn, :value {steps}}}\n")
    };
    let (one, other) = ("[[:r :x nil] [:w :y 1]]", "[[:r :y nil] [:w :x 1]]");
    let skew = event(0, "invoke", one)
        + &event(1, "invoke", other)
        + &event(0, "ok", one)
        + &event(1, "ok", other);
    for (options, expected) in [
        (&[][..], 1),
        (&["--model", "rw-register", "--consistency-models", "snapshot-isolation"], 0),
        (&["-m", "elle-rw-register", "-c", "snapshot-isolation,serializable"], 1),
        // As in elle-cli, `--anomalies` is checked in addition to the default isolation level,
        // unless `-c ""` disables that level.
        (&["--anomalies", "G1c,G-single"], 1),
        (&["-c", "", "--anomalies", "G1c,G-single"], 0),
        (&["-c", "", "-a", "internal,lost-update,G-single-item-realtime"], 0),
        (&["-c", "", "-a", "G-update"], 1),
        (&["-c", "", "-a", ""], 0),
        (&["-c", "cursor-stability,PL-2+,strong-session-PL-2"], 0),
        (&["-c", "update-serializable"], 1),
        (&["-c", "PL-SI", "-s", "1", "-d", "out", "-p", "svg", "-t", "1", "-b", "1", "-g", "2"], 0),
        (&["--anomalies", "G7"], 2),
        (&["--consistency-models", "eventual"], 2),
    ] {
        let (code, _, check) = check_file("h.edn", &skew, options);
        assert_eq!(code, Some(expected), "{options:?}\n{}", check.full_output());
    }
    let (_, _, check) = check_file("h.edn", &skew, &[]);
    assert!(check.stdout.contains("write skew"), "{}", check.full_output());
    let (code, _, check) = check_file("h.txt", "w(1,1,0,0)\nr(1,2,1,1)\n", &["-c", "serializable"]);
    assert_eq!(code, Some(1), "{}", check.full_output());
}

#[test]
fn verdicts_can_be_written_as_junit_and_markdown() {
    let dir = TestDir::new();
    let log = |result: u8| {
        format!("0 :invoke :write 1\n0 :ok :write 1\n0 :invoke :read nil\n0 :ok :read {result}\n")
    };
    dir.write("good.txt", log(1));
    dir.write("bad.txt", log(2));
    dir.write("none.txt", "prose\n");
    let files = ["good.txt", "bad.txt", "none.txt"];
    let check =
        dir.rashomon(&[&["check", "--junit", "out.xml", "--markdown"][..], &files].concat());
    assert_eq!(check.code(), Some(1), "{}", check.full_output());
    assert!(check.stdout.contains("| VALID | good.txt | 2 |"), "{}", check.full_output());
    assert!(check.stdout.contains("| VIOLATION | bad.txt | 2 |"), "{}", check.full_output());
    assert!(check.stdout.contains("<details><summary>bad.txt"), "{}", check.full_output());
    let xml = fs::read_to_string(dir.path().join("out.xml")).unwrap();
    assert!(xml.contains(r#"tests="3" failures="1" errors="1""#), "{xml}");
    let check = dir.rashomon(&["check", "--junit", "no/such/out.xml", "good.txt"]);
    assert_eq!(check.code(), Some(4), "{}", check.full_output());
}

#[test]
fn report_writes_a_page_next_to_the_history() {
    let dir = TestDir::new();
    let log = "0 :invoke :write 1\n0 :ok :write 1\n1 :invoke :read nil\n1 :ok :read 2\n";
    dir.write("history.txt", log);
    let report = dir.rashomon(&["report", "history.txt"]);
    assert_eq!(report.code(), Some(1), "{}", report.full_output());
    assert!(report.stdout.contains("report     history.html"), "{}", report.full_output());
    let page = fs::read_to_string(dir.path().join("history.html")).unwrap();
    for part in ["<svg", "id=\"timeline\"", "history.txt", "register", "value from nowhere"] {
        assert!(page.contains(part), "{part}");
    }
    assert!(!page.contains("Reproduce"), "an imported history cannot be reproduced");
    let report = dir.rashomon(&["report", "history.txt", "-o", "no/such/page.html"]);
    assert_eq!(report.code(), Some(1), "{}", report.full_output());
    assert!(report.stderr.contains("--output"), "{}", report.full_output());
}

#[test]
fn collections_are_checked_property_by_property() {
    let log = "0 :invoke :enqueue 1\n0 :ok :enqueue 1\n0 :invoke :enqueue 2\n0 :ok :enqueue 2\n\
               1 :invoke :drain nil\n1 :ok :drain [2]\n";
    let (code, _, check) = check_file("h.txt", log, &["--json"]);
    assert_eq!(code, Some(1), "{}", check.full_output());
    let document: Value = serde_json::from_str(&check.stdout).unwrap();
    let history = &document["histories"][0];
    assert_eq!(
        (&history["model"], &history["verdict"]),
        (&"total-queue".into(), &"violation".into())
    );
    let lost = &history["guarantees"][0];
    assert_eq!(
        (&lost["guarantee"], &lost["verdict"]),
        (&"no-lost-messages".into(), &"violated".into())
    );
    assert_eq!(lost["operations"][0]["label"], "enqueue 1");
}

/// Events and options that cannot be used cause an error instead of being silently ignored.
#[test]
fn no_event_or_option_is_silently_ignored() {
    let event = |process: &str, kind: &str, f: &str, value: &str| {
        format!(r#"{{"process":{process},"type":"{kind}","f":"{f}","value":{value}}}"#) + "\n"
    };
    let operation = |process: &str, f: &str, argument: &str, result: &str| {
        event(process, "invoke", f, argument) + &event(process, "ok", f, result)
    };
    let register = operation("0", "write", "1", "1") + &operation("0", "read", "null", "1");
    let named = register.clone() + &operation("\"c1\"", "read", "null", "77");
    let skew = [
        event("0", "invoke", "txn", r#"[["read","x",null],["write","y",1]]"#),
        event("1", "invoke", "txn", r#"[["read","y",null],["write","x",1]]"#),
        event("0", "ok", "txn", r#"[["read","x",null],["write","y",1]]"#),
        event("1", "ok", "txn", r#"[["read","y",null],["write","x",1]]"#),
    ]
    .concat();
    let short = skew.replace("read", "r").replace("write", "w");
    let nameless = short.replace(r#""f":"txn","#, "");
    let ids = operation("0", "increment", "null", "5") + &operation("0", "read", "null", "1");
    for (name, text, options, code, expected) in [
        ("a client with a name", &named, &[][..], 2, "--map process=process"),
        ("named clients, mapped to numbers", &named, &["--map", "process=process"], 1, "read 77"),
        ("levels for a register", &register, &["-c", "serializable"], 2, "is not a transaction"),
        ("long names", &skew, &["-c", "snapshot-isolation"], 2, "is not a transaction"),
        ("short names", &short, &["-c", "snapshot-isolation"], 0, "VALID"),
        (
            "a certified witness",
            &short,
            &["-c", "snapshot-isolation", "--certify"],
            0,
            "the verifier accepts",
        ),
        ("events without a function", &nameless, &["-c", "serializable"], 1, "write skew"),
        ("increments that return values", &ids, &[], 2, "--model"),
    ] {
        let (found, _, check) = check_file("h.jsonl", text, options);
        assert_eq!(found, Some(code), "{name}: {}", check.full_output());
        assert!(check.full_output().contains(expected), "{name}: {}", check.full_output());
    }
}
