//! Tests that the history records what a store answered. The correct store of `answers.py` passes
//! however its answers are damaged or spelt, and fails if it also serves stale reads.

use std::collections::BTreeSet;
use std::fs;

use rashomon_checker::history::Value;
use rashomon_checker::internal::history::parsing::exact_json;
use rashomon_checker::internal::history::read::read_file;

use super::{assert_outcome, test_and_check};
use crate::support::{CommandOutput, Need, TestDir};

const SHORT: &str = "--time-limit 1s";

fn directory() -> Option<TestDir> {
    let dir = TestDir::with(&[Need::Sandbox, Need::Python])?;
    dir.write("answers.py", include_str!("answers.py"));
    Some(dir)
}

/// Tests the store with `habits`. `tables` is the rest of its file.
fn run(dir: &TestDir, habits: &str, tables: &str, options: &str) -> CommandOutput {
    let file = format!("start = 'ANSWERS store {{address}} {habits}'\n{tables}");
    dir.write("store.toml", file.replace("ANSWERS", &format!("{} answers.py", dir.python())));
    let workload = if tables.contains("[workloads.own]") { "own" } else { "register" };
    test_and_check(dir, workload, &format!("--nodes 1 --concurrency 2 --rate 300 {options}"))
}

#[track_caller]
fn assert_only_stale_reads_fail(dir: &TestDir, habits: &str, tables: &str) {
    let case = format!("{habits}\n{tables}");
    let stale = run(dir, &format!("{habits} stale"), tables, "--time-limit 1m --until-violation");
    assert_outcome(&stale, &[1], "VIOLATION", &case);
    assert_outcome(&run(dir, habits, tables, SHORT), &[0], "VALID", &case);
}

/// Returns the tables of a register, with the given conditions.
fn register(read: &str, write: &str, cas: &str) -> String {
    format!(
        "[read]\nrequest = 'GET /kv/{{key}}'\n{read}\n\
         [write]\nrequest = 'PUT /kv/{{key}}'\nbody = '{{value}}'\n{write}\n\
         [cas]\nrequest = 'POST /kv/{{key}}'\nbody = \"{{old}}\\n{{new}}\"\n{cas}\n"
    )
}

const READ: &str = "value = '/value'\nnil = ['200 no /value']";
const CAS: &str = "fail = ['no /done']";

/// Returns the tables of a custom workload that writes values of the given `kinds`.
fn custom(kinds: &str) -> String {
    format!(
        "[operations.read]\nrequest = 'GET /kv/{{key}}'\n{READ}\n\
         [operations.write]\nrequest = 'PUT /kv/{{key}}'\nbody = '{{value}}'\n\
         [workloads.own]\nprogram = 'ANSWERS workload {kinds}'\nmodel = 'register'\n"
    )
}

#[test]
#[ignore = "slow tier"]
fn an_unreadable_body_does_not_lack_a_field() {
    let Some(dir) = directory() else { return };
    let habits = "cut infinity page notice twice text spaces";
    assert_only_stale_reads_fail(&dir, habits, &register(READ, "", CAS));
    assert_only_stale_reads_fail(
        &dir,
        habits,
        &register(READ, "", "ok = ['no /error']\nfail = ['/m']"),
    );
}

#[test]
#[ignore = "slow tier"]
fn an_unreadable_body_does_not_rule_out_a_rejection() {
    let Some(dir) = directory() else { return };
    for (nil, fail) in [
        ("/state = absent", "/error"),
        ("/state ^= abs", "200 /state = refused"),
        ("/state ~= sent$", "/error ^= mis"),
        ("~= absent", "2xx /error ~= match$"),
        ("200 /state = absent", "/n = /m"),
        ("no /value", "~= mismatch"),
    ] {
        let read = format!("value = '/value'\nnil = ['{nil}']");
        let tables = register(&read, "", &format!("fail = ['{fail}']"));
        // To a condition on the whole body, a gateway's text is as good as the store's.
        let text = if fail.contains('/') { "text" } else { "" };
        assert_only_stale_reads_fail(
            &dir,
            &format!("cut infinity page notice twice spaces {text}"),
            &tables,
        );
    }
}

#[test]
#[ignore = "slow tier"]
fn a_custom_workload_survives_damaged_responses() {
    let Some(dir) = directory() else { return };
    assert_only_stale_reads_fail(&dir, "cut infinity page notice twice text", &custom(ALL_VALUES));
}

#[test]
#[ignore = "slow tier"]
fn unreadable_final_reads_are_no_failed_recovery() {
    let Some(dir) = directory() else { return };
    let options = "--time-limit 1s --recovery-timeout 4s";
    let run = run(&dir, "always infinity", &register(READ, "", CAS), options);
    assert_outcome(&run, &[3], "not valid JSON", "always");
}

#[test]
#[ignore = "slow tier"]
fn a_store_may_answer_in_plain_text_and_reject_in_json() {
    let Some(dir) = directory() else { return };
    let tables = register("nil = ['404']", "ok = ['= OK']", "fail = ['/error']");
    assert_only_stale_reads_fail(&dir, "plain", &format!("info = ['/busy']\n{tables}"));
    for (habits, read) in [("plain xml", "nil = ['404']"), ("creates", READ)] {
        let tables = register(read, "", "fail = ['/error']");
        assert_only_stale_reads_fail(&dir, habits, &format!("elsewhere = ['/leader']\n{tables}"));
    }
}

#[test]
#[ignore = "slow tier"]
fn a_single_word_is_an_answer_even_after_acknowledgements_in_json() {
    let Some(dir) = directory() else { return };
    let tables = format!("fail = ['/error']\n{}", register(READ, "", "fail = ['/error']"));
    let run = run(&dir, "creates", &tables, SHORT);
    assert_outcome(&run, &[0], "VALID", "creates");
    assert!(!run.full_output().contains("not valid JSON"), "{}", run.full_output());
}

#[test]
fn only_consecutive_unreadable_final_reads_make_a_run_inconclusive() {
    let Some(dir) = directory() else { return };
    let run = run(&dir, "mostly page", &register(READ, "", CAS), SHORT);
    assert_outcome(&run, &[0], "VALID", "mostly");
}

#[test]
fn a_fragment_of_a_page_is_no_value() {
    let Some(dir) = directory() else { return };
    let run =
        run(&dir, "plain heading", &register("nil = ['404']", "", "fail = ['/error']"), SHORT);
    assert_outcome(&run, &[3], "not valid JSON", "heading");
}

#[test]
#[ignore = "slow tier"]
fn status_202_is_neither_a_success_nor_a_failure() {
    let Some(dir) = directory() else { return };
    for write in [
        "",
        "ok = ['2xx', 'no /error']",
        "ok = ['2xx', '202 /done']",
        "ok = ['/done', '202 /done']\nfail = ['no /done']",
    ] {
        assert_only_stale_reads_fail(&dir, "queues", &register(READ, write, CAS));
    }
}

#[test]
#[ignore = "slow tier"]
fn the_advice_for_a_store_that_always_answers_202_works() {
    let Some(dir) = directory() else { return };
    let line = r#"ok = ["2xx", "202"]"#;
    let cas = format!("{line}\nfail = ['/error']");
    let unnamed = run(&dir, "accepts", &register(READ, "", &cas), SHORT);
    assert_outcome(&unnamed, &[4], &format!("`{line}` in `[write]`"), "unnamed");
    assert_only_stale_reads_fail(&dir, "accepts", &register(READ, line, &cas));
}

/// Asserts that the workload generated every value that the last run wrote or read.
#[track_caller]
fn assert_values_are_exact(dir: &TestDir) {
    #[derive(serde::Deserialize)]
    struct Line {
        f: String,
        #[serde(default, rename = "type")]
        kind: String,
        #[serde(default)]
        value: Value,
    }
    let values = |file: &str| -> BTreeSet<Value> {
        let text = fs::read_to_string(dir.path().join(file)).unwrap();
        let lines = text.lines().map(|line| exact_json::from_str::<Line>(line).unwrap());
        let lines = lines.filter(|line| line.f == "read" || line.f == "write" && line.kind != "ok");
        lines.map(|line| exact_json::canonical(&line.value)).collect()
    };
    let recorded = values("runs/latest/history.jsonl");
    assert!(recorded.len() > 1);
    assert_eq!(recorded.difference(&values("generated.jsonl")).next(), None);
}

const ALL_VALUES: &str = "digits lookalikes integers wide fractions decimals nested";

#[test]
#[ignore = "slow tier"]
fn strings_come_back_as_they_were_written() {
    let Some(dir) = directory() else { return };
    assert_only_stale_reads_fail(&dir, "", &custom("digits lookalikes twins"));
    for kinds in ["appends digits", "appends digit"] {
        let appends = custom(kinds)
            .replace(".read]", ".get]")
            .replace(".write]\nrequest = 'PUT", ".append]\nrequest = 'PATCH")
            .replace("'register'", "'kv'");
        assert_only_stale_reads_fail(&dir, "", &appends);
        let events = read_file(&dir.path().join("runs/latest/history.jsonl")).unwrap().events;
        let gets = events.iter().filter(|event| &*event.f == "get" && event.value != Value::Nil);
        let are_strings: BTreeSet<bool> = gets.map(|get| get.value.as_text().is_some()).collect();
        assert_eq!(are_strings, [true].into(), "{kinds}");
    }
}

#[test]
#[ignore = "slow tier"]
fn numbers_come_back_as_they_were_written() {
    let Some(dir) = directory() else { return };
    for (habits, kinds) in [("", "wide fractions decimals nested"), ("doubles", "fractions")] {
        let program = format!(
            "client = 'ANSWERS client {{address}}'\noperations = {{ read = {{}}, write = {{}} }}\n\
             [workloads.own]\nprogram = 'ANSWERS workload {kinds}'\nmodel = 'register'"
        );
        for tables in [custom(kinds), program] {
            assert_only_stale_reads_fail(&dir, habits, &tables);
            assert_values_are_exact(&dir);
        }
    }
}

#[test]
#[ignore = "slow tier"]
fn a_store_may_return_values_as_strings() {
    let Some(dir) = directory() else { return };
    let with_twins = custom(&format!("{ALL_VALUES} twins"));
    let envelope = "PUT /envelope'\nbody = '[\"{key}\", \"{value}\"]'";
    for (habits, tables) in [
        ("quoted-numbers", register(READ, "", CAS)),
        ("quoted-numbers", custom(ALL_VALUES)),
        ("quoted-numbers", custom("few by-key")),
        ("json-text", with_twins.replace("PUT /kv/{key}'\nbody = '{value}'", envelope)),
        ("base64", with_twins.replace("'/value'", "'/value|base64'")),
        ("plain", custom(ALL_VALUES).replace(READ, "nil = ['404']")),
    ] {
        assert_only_stale_reads_fail(&dir, habits, &tables);
    }
}

#[test]
#[ignore = "slow tier"]
fn distinct_identifiers_stay_distinct() {
    let Some(dir) = directory() else { return };
    let tables = "operations.generate = { request = 'GET /kv/id' }\n\
                  [workloads.own]\nmodel = 'unique-ids'\nkeys = 0\noperations = [{ f = 'generate' }]";
    for habits in ["wide", "dotted", "dotted plain"] {
        assert_outcome(&run(&dir, habits, tables, SHORT), &[0], "VALID", habits);
    }
}

#[test]
#[ignore = "slow tier"]
fn a_key_that_a_url_cannot_carry_is_not_sent() {
    let Some(dir) = directory() else { return };
    let run = run(&dir, "", &custom("dots integers"), SHORT);
    assert_outcome(&run, &[3], "cannot carry the key \".", "dots");
}

#[test]
#[ignore = "slow tier"]
fn a_request_has_one_content_type() {
    let Some(dir) = directory() else { return };
    let tables = format!("headers.content-TYPE = 'text/plain'\n{}", register(READ, "", CAS));
    assert_outcome(&run(&dir, "", &tables, SHORT), &[0], "VALID", "type");
}

#[test]
#[ignore = "slow tier"]
fn a_request_without_a_body_has_a_length() {
    let Some(dir) = directory() else { return };
    let tables = register(READ, "", CAS).replace("'\nbody = '{value}", "?{value}");
    let setup = "setup = [{ request = 'POST /kv/id' }, { request = 'PATCH /kv/id', body = '' }]";
    assert_outcome(&run(&dir, "", &format!("{setup}\n{tables}"), SHORT), &[0], "VALID", "length");
}
