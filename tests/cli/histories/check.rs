//! End-to-end tests of `rashomon check`: valid, malformed and truncated files, several files at
//! once, and JSON output.

use std::fs::{self, File};
use std::io::Write;
use std::thread;
use std::time::Duration;

use serde_json::Value;

use crate::support::{CommandOutput, TestDir};

const GOOD: &str = r#"{"index":0,"time":1,"process":0,"type":"invoke","f":"write","key":"x","value":1}
{"index":1,"time":2,"process":0,"type":"ok","f":"write","key":"x","value":1}
{"index":2,"time":3,"process":1,"type":"invoke","f":"read","key":"x","value":null}
{"index":3,"time":4,"process":1,"type":"ok","f":"read","key":"x","value":1}
"#;

/// Returns [`GOOD`] followed by an overwrite and a stale read of the old value.
fn stale() -> String {
    GOOD.to_owned()
        + r#"{"index":4,"time":5,"process":0,"type":"invoke","f":"write","key":"x","value":2}
{"index":5,"time":6,"process":0,"type":"ok","f":"write","key":"x","value":2}
{"index":6,"time":7,"process":1,"type":"invoke","f":"read","key":"x","value":null}
{"index":7,"time":8,"process":1,"type":"ok","f":"read","key":"x","value":1}
"#
}

/// Parses standard output as one JSON object.
fn json(check: &CommandOutput) -> Value {
    serde_json::from_str(&check.stdout).unwrap_or_else(|_| panic!("{}", check.full_output()))
}

#[test]
fn a_good_history_is_valid() {
    let dir = TestDir::new();
    dir.write("good.jsonl", GOOD);
    let check = dir.rashomon(&["check", "good.jsonl"]);
    assert_eq!(check.code(), Some(0), "{}", check.full_output());
    assert!(check.stdout.starts_with("VALID"), "{}", check.full_output());
    assert_eq!(check.stderr, "");
}

#[test]
fn each_recorded_reason_for_an_unknown_verdict_is_printed_once() {
    let dir = TestDir::new();
    let problems = ["power-loss", "discarded-outcomes"].map(|name| {
        let value = format!(r#"{{"kind":"undecided","name":"{name}","message":"about {name}"}}"#);
        format!(r#"{{"time":5,"process":"monitor","type":"info","f":"finding","value":{value}}}"#)
    });
    dir.write("run.jsonl", GOOD.to_owned() + &problems.join("\n") + "\n");
    for guarantees in ["linearizable", "linearizable,monotonic-reads", "convergence,regular"] {
        let check = dir.rashomon(&["check", "run.jsonl", "--guarantees", guarantees]);
        assert_eq!(check.code(), Some(3), "{}", check.full_output());
        for message in ["about power-loss", "about discarded-outcomes"] {
            assert_eq!(check.stdout.matches(message).count(), 1, "{}", check.full_output());
        }
    }
}

#[test]
fn a_stale_read_is_shown_and_explained() {
    let dir = TestDir::new();
    dir.write("stale.jsonl", stale());
    let check = dir.rashomon(&["check", "stale.jsonl"]);
    assert_eq!(check.code(), Some(1), "{}", check.full_output());
    assert!(check.stdout.contains("VIOLATION"), "{}", check.full_output());
    assert!(check.stdout.contains("cannot be linearized"), "{}", check.full_output());

    let check = dir.rashomon(&["check", "--json", "stale.jsonl"]);
    let checked = &json(&check)["histories"][0];
    assert_eq!(checked["verdict"], "violation");
    assert_eq!(checked["finding"]["explanation"]["cause"], "stale-read");
    assert_eq!(checked["finding"]["minimal"].as_array().unwrap().len(), 3);
}

#[test]
fn a_truncated_last_line_is_only_a_warning() {
    let dir = TestDir::new();
    dir.write("cut.jsonl", GOOD.to_owned() + r#"{"index":4,"time":5,"proc"#);
    let check = dir.rashomon(&["check", "cut.jsonl"]);
    assert_eq!(check.code(), Some(0), "{}", check.full_output());
    assert!(check.stderr.contains("warning: cut.jsonl"), "{}", check.full_output());
}

#[test]
fn malformed_files_are_rejected_with_their_name_and_line() {
    let dir = TestDir::new();
    let lines: Vec<&str> = GOOD.lines().collect();
    let malformed = [lines[0], r#"{"index":1,"time":2,"proc"#, lines[2], lines[3], ""].join("\n");
    let orphan = [lines[0], lines[1], lines[3], ""].join("\n");
    let twice = [lines[0], lines[0], ""].join("\n");
    for (name, contents, location) in [
        ("binary.jsonl", b"\x7fELF\x02\x01\x01\0\0\0\0\xff\xfe".as_slice(), "binary.jsonl"),
        ("empty.jsonl", b"", "empty.jsonl"),
        ("blank.edn", b"\n\n", "blank.edn"),
        ("malformed.jsonl", malformed.as_bytes(), "malformed.jsonl:2"),
        ("orphan.jsonl", orphan.as_bytes(), "orphan.jsonl: line 3"),
        ("twice.jsonl", twice.as_bytes(), "twice.jsonl: line 2"),
        ("prose.txt", b"It was a dark and stormy night.\n", "prose.txt"),
    ] {
        dir.write(name, contents);
        let check = dir.rashomon(&["check", name]);
        assert_eq!(check.code(), Some(2), "{name}\n{}", check.full_output());
        assert!(check.stderr.contains(location), "{name}\n{}", check.full_output());
        assert!(!check.stderr.contains("panicked"), "{name}\n{}", check.full_output());
    }
    let missing = dir.rashomon(&["check", "no-such-file"]);
    assert_eq!(missing.code(), Some(2), "{}", missing.full_output());
}

#[test]
fn a_bad_file_does_not_mask_a_violation_in_another() {
    let dir = TestDir::new();
    dir.write("good.jsonl", GOOD);
    dir.write("bad.jsonl", "{");
    let wrong =
        GOOD.replace(r#""f":"read","key":"x","value":1"#, r#""f":"read","key":"x","value":7"#);
    dir.write("wrong.jsonl", wrong);
    let check = dir.rashomon(&["check", "wrong.jsonl", "bad.jsonl", "good.jsonl"]);
    assert_eq!(check.code(), Some(1), "{}", check.full_output());
    let check = dir.rashomon(&["check", "good.jsonl", "bad.jsonl"]);
    assert_eq!(check.code(), Some(2), "{}", check.full_output());
}

#[test]
fn an_unknown_operation_is_reported_with_its_line() {
    let dir = TestDir::new();
    dir.write("good.jsonl", GOOD);
    let check = dir.rashomon(&["check", "--model", "mutex", "good.jsonl"]);
    assert_eq!(check.code(), Some(2), "{}", check.full_output());
    assert!(check.stderr.contains("line 1"), "{}", check.full_output());
}

#[test]
fn directories_are_searched_and_skipped_files_are_counted() {
    let dir = TestDir::new();
    for directory in ["all/b/nodes", "all/a", "all/.git"] {
        fs::create_dir_all(dir.path().join(directory)).unwrap();
    }
    dir.write("all/b/history.jsonl", GOOD);
    dir.write("all/a/stale.jsonl", stale());
    dir.write("all/a/notes.txt", "It was a dark and stormy night.\n");
    dir.write("all/b/results.json", r#"{"schema":1,"verdict":"valid"}"#);
    dir.write("all/b/report.html", "<html>");
    dir.write("all/b/nodes/log", GOOD);
    dir.write("all/.git/history.jsonl", GOOD);
    #[cfg(unix)]
    std::os::unix::fs::symlink("b", dir.path().join("all/latest")).unwrap();

    let check = dir.rashomon(&["check", "all"]);
    assert_eq!(check.code(), Some(1), "{}", check.full_output());
    let lines: Vec<&str> = check.stdout.lines().collect();
    assert_eq!(lines.len(), 3, "{}", check.full_output());
    assert!(lines[0].starts_with("VIOLATION  all/a/stale.jsonl"), "{}", lines[0]);
    assert!(lines[0].ends_with("stale-read at line 8"), "{}", lines[0]);
    assert!(lines[1].starts_with("VALID      all/b/history.jsonl"), "{}", lines[1]);
    let summary = "2 histories, 6 operations: 1 valid, 1 violation; ";
    assert!(lines[2].starts_with(summary), "{}", lines[2]);
    for note in
        ["2 files skipped: not named", "2 files skipped: the content is not", "skipped: hidden"]
    {
        assert!(check.stderr.contains(note), "{note}\n{}", check.full_output());
    }

    let check = dir.rashomon(&["check", "--json", "all", "all/b/history.jsonl"]);
    let json = json(&check);
    let files = |list: &Value| -> Vec<String> {
        let file_of = |entry: &Value| entry["file"].as_str().unwrap().to_owned();
        list.as_array().unwrap().iter().map(file_of).collect()
    };
    let checked_files = ["all/a/stale.jsonl", "all/b/history.jsonl", "all/b/history.jsonl"];
    assert_eq!(files(&json["histories"]), checked_files);
    assert!(files(&json["skipped"]).contains(&"all/b/results.json".to_owned()), "{json}");
    assert_eq!(json["summary"]["valid"], 2);
    assert_eq!(
        json["summary"]["skipped"].as_u64(),
        Some(json["skipped"].as_array().unwrap().len() as u64)
    );

    fs::create_dir(dir.path().join("empty")).unwrap();
    let check = dir.rashomon(&["check", "empty"]);
    assert_eq!(check.code(), Some(2), "{}", check.full_output());
    assert!(check.stderr.contains("no history in empty"), "{}", check.full_output());
}

/// A directory scan skips unrelated files, but a malformed history is still an error.
#[test]
fn a_damaged_history_in_a_directory_is_not_skipped() {
    let dir = TestDir::new();
    fs::create_dir(dir.path().join("all")).unwrap();
    dir.write("all/first.jsonl", "{");
    dir.write("all/later.json", GOOD.replacen("\"process\":1", "\"process\"", 1));
    dir.write("all/whole.jsonl", GOOD);
    let check = dir.rashomon(&["check", "all"]);
    assert_eq!(check.code(), Some(2), "{}", check.full_output());
    assert!(check.stdout.contains("1 valid, 2 errors"), "{}", check.full_output());
    assert!(check.stderr.contains("all/later.json:3:"), "{}", check.full_output());
    assert!(!check.stderr.contains("skipped"), "{}", check.full_output());
}

#[test]
fn a_history_can_be_read_from_standard_input() {
    let dir = TestDir::new();
    let stale = dir.write("stale.jsonl", stale());
    let check = dir.start_with(&["check", "-"], File::open(&stale).unwrap()).finish();
    assert_eq!(check.code(), Some(1), "{}", check.full_output());
    assert!(
        check.stdout.starts_with("VIOLATION  <stdin>  4 operations"),
        "{}",
        check.full_output()
    );
    dir.write("broken.jsonl", stale_then_broken());
    let broken = File::open(dir.path().join("broken.jsonl")).unwrap();
    let check = dir.start_with(&["check", "-", "stale.jsonl"], broken).finish();
    assert_eq!(check.code(), Some(1), "{}", check.full_output());
    assert!(check.stderr.contains("<stdin>:9:"), "{}", check.full_output());
    let check = dir.rashomon(&["check", "-", "-"]);
    assert_eq!(check.code(), Some(2), "{}", check.full_output());
}

fn stale_then_broken() -> String {
    stale() + "{\"index\":8,\n" + GOOD
}

#[test]
fn a_witness_can_be_certified_and_printed_as_json() {
    let dir = TestDir::new();
    dir.write("good.jsonl", GOOD);
    let check = dir.rashomon(&["check", "--certify", "good.jsonl"]);
    assert_eq!(check.code(), Some(0), "{}", check.full_output());
    assert!(check.stdout.contains("certified: the verifier accepts"), "{}", check.full_output());
    let check = dir.rashomon(&["check", "--certify", "good.jsonl", "good.jsonl"]);
    assert!(check.stdout.contains("2 valid (all certified)"), "{}", check.full_output());

    let check = dir.rashomon(&["check", "--json", "--certify", "--witness", "good.jsonl"]);
    let checked = &json(&check)["histories"][0];
    assert_eq!(checked["certified"], true);
    assert_eq!(checked["witness"]["order"], serde_json::json!([0, 1]));
    assert_eq!(checked["engines"], serde_json::json!({"zones": 1}));
    assert_eq!((&checked["operations"], &checked["keys"]), (&2.into(), &1.into()));
    for size in [&checked["memory"]["history"], &checked["memory"]["engines"]] {
        assert!(size.as_u64().is_some_and(|bytes| bytes > 0 && bytes < 10_000), "{checked}");
    }
}

#[test]
fn an_unsuitable_engine_is_an_error_but_masks_no_violation() {
    let dir = TestDir::new();
    dir.write("good.jsonl", GOOD);
    let check = dir.rashomon(&["check", "--engine", "elements", "good.jsonl"]);
    assert_eq!(check.code(), Some(2), "{}", check.full_output());
    let expected = "good.jsonl: the engine elements cannot decide key x as register";
    assert!(check.stderr.contains(expected), "{}", check.full_output());
    assert_eq!(check.stdout, "");
    for engine in ["zones", "general"] {
        let check = dir.rashomon(&["check", "--engine", engine, "good.jsonl"]);
        assert_eq!(check.code(), Some(0), "{}", check.full_output());
        assert!(
            check.stdout.contains(&format!("register, engine {engine};")),
            "{}",
            check.full_output()
        );
    }
    // Key y has a value written twice, which the zones engine cannot decide. The violation on key x
    // is still reported.
    let other_key =
        GOOD.replace(r#""key":"x""#, r#""key":"y""#).replace("process\":", "process\":1");
    let duplicate_write = r#"{"index":4,"process":10,"type":"invoke","f":"write","key":"y","value":1}
{"index":5,"process":10,"type":"ok","f":"write","key":"y","value":1}
"#;
    dir.write("mixed.jsonl", stale() + &other_key + duplicate_write);
    let check = dir.rashomon(&["check", "--engine", "zones", "mixed.jsonl"]);
    assert_eq!(check.code(), Some(1), "{}", check.full_output());
}

#[test]
fn reaching_a_limit_gives_unknown_and_reports_the_bound() {
    let dir = TestDir::new();
    dir.write("good.jsonl", GOOD);
    let limits = ["--time-limit", "0s", "--engine", "general"];
    let check = dir.rashomon(&[&["check", "--json", "good.jsonl"][..], &limits[..]].concat());
    assert_eq!(check.code(), Some(3), "{}", check.full_output());
    let json = json(&check);
    let checked = &json["histories"][0];
    assert_eq!(checked["verdict"], "unknown", "{json}");
    assert_eq!(checked["bound"]["operations"], 2, "{json}");
    assert!(checked["bound"]["resource"]["time"].is_object(), "{json}");
    assert_eq!(json["summary"]["unknown"], 1, "{json}");
}

#[test]
fn dot_writes_a_graph_for_a_single_history_with_a_violation() {
    let dir = TestDir::new();
    dir.write("good.jsonl", GOOD);
    dir.write("stale.jsonl", stale());
    let check = dir.rashomon(&["check", "--dot", "stale.dot", "stale.jsonl"]);
    assert_eq!(check.code(), Some(1), "{}", check.full_output());
    let dot = fs::read_to_string(dir.path().join("stale.dot")).unwrap();
    assert!(dot.starts_with("digraph {") && dot.trim_end().ends_with('}'), "{dot}");
    assert_eq!(dot.matches("shape=box").count(), 3, "{dot}");
    assert!(dot.contains(r#"process 1 read 1\nline 8\nunplaced"#), "{dot}");
    assert_eq!(dot.matches("seen by").count(), 1, "{dot}");

    let check = dir.rashomon(&["check", "--dot", "good.dot", "good.jsonl"]);
    assert_eq!(check.code(), Some(0), "{}", check.full_output());
    assert!(!dir.path().join("good.dot").exists());
    let check = dir.rashomon(&["check", "--dot", "two.dot", "good.jsonl", "stale.jsonl"]);
    assert_eq!(check.code(), Some(2), "{}", check.full_output());
    let check = dir.rashomon(&["check", "--dot", "no/such/directory", "stale.jsonl"]);
    assert_eq!(check.code(), Some(1), "{}", check.full_output());
    assert!(check.stderr.contains("cannot write no/such/directory"), "{}", check.full_output());
}

#[test]
fn no_partition_checks_all_keys_together() {
    let dir = TestDir::new();
    let other = GOOD.replace(r#""key":"x""#, r#""key":"y""#).replace("process\":", "process\":1");
    dir.write("two.jsonl", GOOD.to_owned() + &other);
    for (options, keys) in [(&[][..], 2), (&["--no-partition"][..], 1)] {
        let check = dir.rashomon(&[&["check", "--json", "two.jsonl"][..], options].concat());
        assert_eq!(check.code(), Some(0), "{}", check.full_output());
        assert_eq!(json(&check)["histories"][0]["keys"], keys, "{}", check.full_output());
    }
}

/// A stale read violates read-your-writes only if the reader is the process that wrote.
#[test]
fn weaker_guarantees_can_be_checked_instead_of_linearizability() {
    let dir = TestDir::new();
    dir.write("stale.jsonl", stale());
    let own_write = stale()
        + r#"{"index":8,"time":9,"process":0,"type":"invoke","f":"read","key":"x","value":null}
{"index":9,"time":10,"process":0,"type":"ok","f":"read","key":"x","value":1}
"#;
    dir.write("own.jsonl", own_write);
    let sessions = ["check", "--guarantees", "read-your-writes,monotonic-reads"];
    let check_sessions =
        |file, more: &[&str]| dir.rashomon(&[&sessions[..], more, &[file]].concat());

    let check = check_sessions("stale.jsonl", &[]);
    assert_eq!(check.code(), Some(0), "{}", check.full_output());
    assert!(
        check.stdout.contains("read-your-writes       never tested"),
        "{}",
        check.full_output()
    );

    let check = check_sessions("own.jsonl", &[]);
    assert_eq!(check.code(), Some(1), "{}", check.full_output());
    for part in [
        "process 0 wrote 2 (line 6) and then read 1 (line 10)",
        "process 0 had itself overwritten 1 with 2",
    ] {
        assert!(check.stdout.contains(part), "{part}\n{}", check.full_output());
    }
    let check = check_sessions("own.jsonl", &["--json"]);
    let row = &json(&check)["histories"][0]["guarantees"][0];
    assert_eq!(
        (&row["guarantee"], &row["verdict"]),
        (&"read-your-writes".into(), &"violated".into())
    );
    assert_eq!(row["operations"].as_array().map(Vec::len), Some(3), "{row}");

    // With this much clock skew, the order of the two writes is unknown.
    let check = check_sessions("own.jsonl", &["--clocks", "1s", "--map", "time-unit=ns"]);
    assert_eq!(check.code(), Some(0), "{}", check.full_output());

    let check = dir.rashomon(&["check", "--guarantees", "all", "own.jsonl"]);
    assert_eq!(check.code(), Some(1), "{}", check.full_output());
    assert!(check.stdout.contains("convergence            undecided"), "{}", check.full_output());
    let check = dir.rashomon(&["check", "--guarantees", "convergence", "own.jsonl"]);
    assert_eq!(check.code(), Some(3), "{}", check.full_output());
    assert!(check.stdout.contains("no final reads"), "{}", check.full_output());
    let check = dir.rashomon(&["check", "--guarantees", "speed", "own.jsonl"]);
    assert_eq!(check.code(), Some(2), "{}", check.full_output());
    assert!(check.stderr.contains("unknown guarantee `speed`"), "{}", check.full_output());
}

#[test]
fn an_untested_guarantee_is_not_reported_as_held() {
    let dir = TestDir::new();
    let lines: Vec<&str> = GOOD.lines().collect();
    dir.write("writes.jsonl", [lines[0], lines[1], ""].join("\n"));
    let check = dir.rashomon(&["check", "--guarantees", "pram", "writes.jsonl"]);
    assert_eq!(check.code(), Some(3), "{}", check.full_output());
    assert!(check.stdout.contains("nothing was tested"), "{}", check.full_output());
    let check = dir.rashomon(&["check", "--guarantees", "pram,linearizable", "writes.jsonl"]);
    assert_eq!(check.code(), Some(3), "{}", check.full_output());
    assert!(
        check.stdout.contains("linearizable           never tested"),
        "{}",
        check.full_output()
    );
    // The verdict is VALID if the history exercises at least one of the requested guarantees, even
    // if it never tests the others. Live runs follow the same rule.
    dir.write("stale.jsonl", stale());
    let sessions = ["check", "--guarantees", "read-your-writes,no-values-from-nowhere"];
    let check = dir.rashomon(&[&sessions[..], &["stale.jsonl"]].concat());
    assert_eq!(check.code(), Some(0), "{}", check.full_output());
    assert!(check.stdout.contains("never tested"), "{}", check.full_output());
}

#[test]
fn results_and_traces_are_not_mistaken_for_histories() {
    let dir = TestDir::new();
    let event = r#"{"node":1,"incarnation":1,"at_ns":0,"clock":"n1:1","kind":"start"}"#;
    fs::create_dir_all(dir.path().join("run/trace")).unwrap();
    dir.write("run/history.jsonl", GOOD);
    dir.write("run/results.json", "{\n  \"schema\": 1\n}\n");
    dir.write("run/trace/n1.jsonl", format!("{event}\n"));
    let all = dir.rashomon(&["check", "run"]);
    assert_eq!(all.code(), Some(0), "{}", all.full_output());
    assert!(all.stderr.contains("1 file skipped: a node's trace"), "{}", all.full_output());
    for (file, words) in [
        (
            "run/results.json",
            "this is a results file; the history is history.jsonl in the same directory",
        ),
        ("run/trace/n1.jsonl", "this is a node trace"),
    ] {
        let check = dir.rashomon(&["check", file]);
        assert_eq!(check.code(), Some(2), "{}", check.full_output());
        assert!(check.stderr.contains(words), "{}", check.full_output());
    }
}

#[test]
fn an_unsupported_operation_names_the_models_that_support_it() {
    let dir = TestDir::new();
    dir.write("frob.jsonl", GOOD.replace("write", "frob").replace("read", "frob"));
    dir.write("good.jsonl", GOOD);
    for (arguments, words) in [
        (&["check", "frob.jsonl"][..], "no model has the operation `frob`"),
        (
            &["check", "frob.jsonl", "--model", "kv"],
            "only get, put, append, read, write, delete, cas, list; no model supports it",
        ),
        (
            &["check", "good.jsonl", "--model", "mutex"],
            "no operation `write`, only acquire, release; it is supported by register",
        ),
    ] {
        let check = dir.rashomon(arguments);
        assert_eq!(check.code(), Some(2), "{}", check.full_output());
        assert!(check.stderr.contains(words), "{}", check.full_output());
    }
}

#[test]
fn control_characters_of_a_history_do_not_reach_the_terminal() {
    let dir = TestDir::new();
    let with_escape_code = |text: &str| text.replace("\"x\"", "\"x\\u001b[31m\"");
    dir.write("stale.jsonl", with_escape_code(&stale()));
    let check = dir.rashomon(&["check", "stale.jsonl"]);
    assert_eq!(check.code(), Some(1), "{}", check.full_output());
    assert!(check.stdout.contains("x\\u{1b}[31m"), "{}", check.full_output());
    dir.write("frob.jsonl", GOOD.replace("\"write\"", "\"\\u001b[31m\""));
    let check = dir.rashomon(&["check", "frob.jsonl", "--model", "kv"]);
    assert!(!check.full_output().contains('\u{1b}'), "{}", check.full_output());
}

/// Returns a history in which one client alternately writes and reads a register.
fn register_history(operations: u32) -> String {
    let line = |kind, f, value: String| {
        format!("{{\"process\":0,\"type\":\"{kind}\",\"f\":\"{f}\",\"value\":{value}}}\n")
    };
    let operation = |number: u32| {
        let value = (number / 2).to_string();
        match number % 2 {
            0 => line("invoke", "write", value.clone()) + &line("ok", "write", value),
            _ => line("invoke", "read", "null".into()) + &line("ok", "read", value),
        }
    };
    (0..operations).map(operation).collect()
}

#[test]
#[ignore = "slow tier"]
fn follow_checks_a_growing_history() {
    let dir = TestDir::new();
    let path = dir.write("growing.jsonl", register_history(5_000));
    let following = dir.start(&["check", "--follow", "growing.jsonl"]);
    let mut file = fs::OpenOptions::new().append(true).open(&path).expect("the file exists");
    // Append in two parts, so that the checker can see a partly written line.
    let stale = register_history(5_000)
        + &register_history(4).split_inclusive('\n').skip(6).collect::<String>();
    let (first, rest) = stale.split_at(stale.len() / 2);
    for part in [first, rest] {
        file.write_all(part.as_bytes()).expect("the file is writable");
        thread::sleep(Duration::from_millis(300));
    }
    let run = following.finish();
    assert_eq!(run.code(), Some(1), "{}", run.full_output());
    assert!(run.stdout.contains("VIOLATION") && run.stdout.contains("line 2000"), "{}", run.stdout);
}

/// The whole set is checked again whenever the history grows. A missing element may still arrive,
/// so it does not end the check.
#[test]
fn follow_checks_a_growing_collection_history() {
    let dir = TestDir::new();
    let read = |elements: &str| {
        format!(
            "{{\"process\":1,\"type\":\"invoke\",\"f\":\"read\",\"value\":null}}\n\
             {{\"process\":1,\"type\":\"ok\",\"f\":\"read\",\"value\":{elements}}}\n"
        )
    };
    let added = read("null").replace("read", "add").replace("null", "5");
    let path = dir.write("set.jsonl", added + &read("[5]") + &read("[]"));
    let mut file = fs::OpenOptions::new().append(true).open(&path).expect("the file exists");
    let progress = dir.write("progress", "");
    let script = r#"exec "$0" check --follow set.jsonl --model set-full 2>progress"#;
    let mut shell = std::process::Command::new("sh");
    let following = dir.spawn(shell.args(["-c", script, env!("CARGO_BIN_EXE_rashomon")]));
    let has_reported = (0..1_200).any(|_| {
        thread::sleep(Duration::from_millis(50));
        fs::read_to_string(&progress).unwrap().contains("so far, no violation")
    });
    file.write_all((read("[5]") + &read("[5, 7]")).as_bytes()).expect("the file is writable");
    let run = following.finish();
    assert_eq!(run.code(), Some(1), "{}", run.full_output());
    assert!(has_reported, "the check ended before the history grew: {}", run.stdout);
    assert!(run.stdout.contains("no-elements-from-nowhere violated"), "{}", run.stdout);
}

#[test]
fn follow_rejects_unsupported_input() {
    let dir = TestDir::new();
    dir.write("queue.jsonl", register_history(2).replace("write", "enqueue"));
    for (arguments, expected) in [
        (&["queue.jsonl", "--model", "register"][..], "enqueue"),
        (&["queue.jsonl", "nothing.jsonl"], "one file"),
        (&["nothing.jsonl"], "nothing.jsonl does not exist"),
    ] {
        let run = dir.rashomon(&[&["check", "--follow"], arguments].concat());
        assert_eq!(run.code(), Some(2), "{}", run.full_output());
        assert!(run.stderr.contains(expected), "{}", run.full_output());
    }
}

/// Merged shards give the verdict and exit code of the whole history. Checks that cannot be split
/// by key are rejected.
#[test]
fn merged_shards_give_the_verdict_of_the_whole_history() {
    let dir = TestDir::new();
    let others = stale().replace("\"x\"", "\"y\"").replace("\"process\":", "\"process\":1");
    dir.write("history.jsonl", GOOD.to_owned() + &others);
    let shard = |number: &str| {
        let command = ["check", "history.jsonl", "--model=register", "--out=parts", "--shard"];
        dir.rashomon(&[&command[..], &[number]].concat()).code()
    };
    assert_eq!(shard("1/3"), Some(0));
    let partial = dir.rashomon(&["merge", "parts"]);
    assert_eq!(partial.code(), Some(3), "{}", partial.full_output());
    assert!(partial.stderr.contains("incomplete: shard 2/3, 3/3"), "{}", partial.full_output());
    assert_eq!([shard("2/3"), shard("3/3")], [Some(1), Some(0)]);
    let [whole, merged] =
        [&["check", "--json", "history.jsonl"][..], &["merge", "--json", "parts"]]
            .map(|command| dir.rashomon(command));
    assert_eq!((whole.code(), merged.code()), (Some(1), Some(1)), "{}", merged.full_output());
    let [whole, merged] = [whole, merged].map(|check| json(&check)["histories"][0].clone());
    for part in ["verdict", "why", "operations", "keys", "engines"] {
        assert_eq!(merged[part], whole[part], "{part}");
    }

    let assert_rejected = |options: &[&str], why: &str| {
        let command = ["check", "history.jsonl", "--out=none", "--shard=1/2"];
        let check = dir.rashomon(&[&command[..], options].concat());
        assert_eq!(check.code(), Some(2), "{}", check.full_output());
        assert!(check.stderr.contains(why), "{}", check.full_output());
    };
    assert_rejected(&[], "use --model");
    assert_rejected(&["--model=list-append"], "list-append needs the whole history");
    assert_rejected(&["--model=set-full"], "set-full needs the whole history");
    assert_rejected(&["--model=register", "--guarantees=sequential"], "sequential needs the whole");
    assert_rejected(&["--model=register", "--guarantees=all"], "sequential needs the whole");
    assert_rejected(&["--consistency-models=serializable"], "transactions span several keys");
    assert!(!dir.path().join("none").exists());
}

/// Compares `check --follow` with a normal check on edge cases, such as a history without reads, or
/// final reads that arrive in separate batches.
#[test]
fn follow_gives_the_same_verdict_as_a_normal_check() {
    let operation = |process: &str, f: &str, value: &str| {
        let line = |kind| {
            format!(
                r#"{{"process":{process},"type":"{kind}","f":"{f}","key":"x","value":{value}}}"#
            )
        };
        format!("{}\n{}", line("invoke"), line("ok"))
    };
    let write = |process, value| operation(process, "write", value);
    let final_reads = r#"{"process":"harness","type":"info","f":"final-reads"}"#.to_owned();
    // This 1 MiB line pushes the following events into a later read of the file.
    let padding = format!(
        r#"{{"process":"nemesis","type":"info","f":"say","value":"{}"}}"#,
        "x".repeat(1 << 20)
    );
    let late = vec![
        write("0", "1"),
        write("0", "2"),
        write("1", "3"),
        final_reads,
        operation("5", "read", "1"),
        padding,
        operation("5", "read", "3"),
    ];
    let (strong, dir) = ("linearizable", TestDir::new());
    for (model, guarantees, lines, code) in [
        ("register", strong, vec![write("0", "1")], 3),
        ("register", strong, vec![write("0", "1"), operation("1", "read", "2")], 1),
        ("register", strong, vec![write("0", "1"), operation(r#""a""#, "read", "2")], 2),
        ("register", "monotonic-writes by unknown clocks", late, 0),
        ("counter", strong, vec![operation("0", "increment", "1")], 3),
        ("counter", strong, vec![operation("0", "increment", "1"), operation("1", "read", "1")], 0),
        ("counter", "no-values-from-nowhere", vec![operation("1", "read", "0")], 0),
        (
            "grow-only-set",
            "read-your-writes",
            vec![operation("0", "add", "1"), operation("0", "read", "[]")],
            1,
        ),
    ] {
        // The last line has no trailing newline.
        let path = dir.write("some.jsonl", lines.join("\n"));
        for follow in [None, Some("--follow")] {
            let arguments = ["check", "-", "--model", model, "--guarantees", guarantees];
            let arguments: Vec<&str> = arguments.into_iter().chain(follow).collect();
            let run = dir
                .start_with(&arguments, std::fs::File::open(&path).expect("the file exists"))
                .finish();
            assert_eq!(run.code(), Some(code), "{arguments:?}: {}", run.full_output());
        }
    }
}
