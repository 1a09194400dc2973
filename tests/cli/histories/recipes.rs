//! Runs the manual's jq recipes, and tests that every form of output keeps the reading.

use std::fs;
use std::process::Command;

use crate::support::{Need, TestDir};

const PAGE: &str = include_str!("../../../docs/history.md");

#[test]
fn the_jq_recipes_tell_a_correct_log_from_a_stale_read() {
    let Some(dir) = TestDir::with(&[Need::Program("jq")]) else { return };
    let blocks = PAGE.split("```").filter(|block| block.contains("$ jq"));
    let recipes: Vec<&str> =
        blocks.filter_map(|block| block.strip_prefix("console\n$ cat ")).collect();
    assert_eq!(recipes.len(), 2);
    for recipe in recipes {
        let (name, rest) = recipe.split_once('\n').unwrap();
        let (log, rest) = rest.split_once("$ ").unwrap();
        let (command, _) = rest.split_once("\nVALID").unwrap();
        let command = command.replace("rashomon", r#""$0""#);
        let stale = log.replace(r#"{"body":"a"}"#, "{\"body\":\"b\"}").replace("-> a", "-> b");
        for (log, code) in [(log, 0), (&stale, 1)] {
            dir.write(name, log);
            let mut shell = Command::new("sh");
            let run =
                dir.spawn(shell.args(["-c", &command, env!("CARGO_BIN_EXE_rashomon")])).finish();
            assert_eq!((run.code(), &*run.stderr), (Some(code), ""), "{}", run.full_output());
        }
    }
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
