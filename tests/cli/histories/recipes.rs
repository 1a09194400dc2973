//! Runs the manual's jq recipes, and tests that every form of output keeps the reading.

use std::fs;
use std::process::Command;

use crate::support::{CommandOutput, Need, TestDir};

const PAGE: &str = include_str!("../../../docs/history.md");

/// Runs the page's recipe `number` on its log, after `change` has been applied to that log.
fn run_recipe(dir: &TestDir, number: usize, change: impl Fn(&str) -> String) -> CommandOutput {
    let blocks = PAGE.split("```").filter(|block| block.contains("$ jq"));
    let recipes: Vec<&str> =
        blocks.filter_map(|block| block.strip_prefix("console\n$ cat ")).collect();
    assert_eq!(recipes.len(), 2);
    let (name, rest) = recipes[number].split_once('\n').unwrap();
    let (log, rest) = rest.split_once("$ ").unwrap();
    let (command, _) = rest.split_once("\nVALID").unwrap();
    let command = command.replace("rashomon", r#""$0""#);
    dir.write(name, change(log));
    dir.spawn(Command::new("sh").args(["-c", &command, env!("CARGO_BIN_EXE_rashomon")])).finish()
}

#[test]
fn the_jq_recipes_tell_a_correct_log_from_a_stale_read() {
    let Some(dir) = TestDir::with(&[Need::Program("jq")]) else { return };
    for (number, read, stale) in [(0, r#""body":"a""#, r#""body":"b""#), (1, "OK a", "OK b")] {
        for (result, code) in [(read, 0), (stale, 1)] {
            let run = run_recipe(&dir, number, |log| log.replace(read, result));
            assert_eq!((run.code(), &*run.stderr), (Some(code), ""), "{}", run.full_output());
        }
    }
}

#[test]
fn the_jq_recipes_take_no_unexpected_reply_for_a_success() {
    let Some(dir) = TestDir::with(&[Need::Program("jq")]) else { return };
    let failed_put =
        r#"{"worker":3,"code":1,"args":["x","b"],"sent":2.0,"done":2.25,"reply":{"status":500}},"#;
    let run = run_recipe(&dir, 0, |log| log.replace("[{", &format!("[{failed_put}{{")));
    assert!(
        run.stdout.starts_with("VALID") && run.stdout.contains("3 operations"),
        "{}",
        run.full_output()
    );
    for (request, reply) in [("put x b", "ERROR"), ("put x b", "TIMEOUT"), ("get x -", "ERROR")] {
        let failed = format!("1800000000000000026 1800000000000000027 c3 {request} -> {reply}\n");
        let run = run_recipe(&dir, 1, |log| format!("{log}{failed}"));
        assert_eq!(run.code(), Some(0), "{}", run.full_output());
    }
}

#[test]
fn a_jq_recipe_that_stops_halfway_gives_no_verdict() {
    let Some(dir) = TestDir::with(&[Need::Program("jq")]) else { return };
    let run = run_recipe(&dir, 0, |log| log.replace("}}]}", r#"}},{"reply":"busy"}]}"#));
    assert!(run.code() != Some(0) && run.stdout.is_empty(), "{}", run.full_output());
}

#[test]
fn the_first_records_of_the_page_are_valid() {
    let dir = TestDir::new();
    dir.write("flat.jsonl", PAGE.split("```").nth(1).unwrap().strip_prefix("json\n").unwrap());
    let run = dir.rashomon(&["check", "flat.jsonl"]);
    assert_eq!((run.code(), &*run.stderr), (Some(0), ""), "{}", run.full_output());
}

#[test]
fn every_form_of_output_names_a_read_that_was_not_checked() {
    let dir = TestDir::new();
    let table =
        "process,f,value,error,call,return\n0,put,a,,1,2\n0,get,a,,3,4\n0,get,,no entry,5,6\n";
    dir.write("log.csv", table);
    let quiet = dir.rashomon(&["check", "-q", "--junit", "junit.xml", "log.csv"]).stdout;
    let junit = fs::read_to_string(dir.path().join("junit.xml")).unwrap();
    let converted = dir.rashomon(&["convert", "log.csv", "log.jsonl"]).stderr;
    for output in [quiet, junit, converted] {
        assert!(output.contains("1 get with error") && output.contains("not checked"), "{output}");
    }
}

#[test]
fn junit_names_a_result_that_was_not_checked() {
    let dir = TestDir::new();
    dir.write(
        "log.csv",
        "process,f,key,value,output,call,return\n0,enqueue,x,a,17,1,2\n0,dequeue,x,,a,3,4\n",
    );
    let run = dir.rashomon(&["check", "--junit", "junit.xml", "log.csv"]);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    let junit = fs::read_to_string(dir.path().join("junit.xml")).unwrap();
    assert!(junit.contains("warning: ") && junit.contains("the result of `enqueue`"), "{junit}");
}
