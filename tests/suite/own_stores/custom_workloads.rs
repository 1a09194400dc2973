//! Tests of user-defined operations, workloads and models, as described in docs/own-workloads.md.

use std::fmt::Write;
use std::fs;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use crate::support::browser::is_in_viewport;
use crate::support::browser::start_browser;
use crate::support::{Need, TestDir};

const REGISTER: &str = r#"
import json, sys
def step(state, it):
    if it["f"] == "read":
        return [state] if it.get("result", state) == state else []
    if it["f"] == "cas":
        return [it["value"][1]] if it["value"][0] == state else []
    return [it["value"]]
for it in map(json.loads, sys.stdin):
    answer = {"state": 0, "reads": ["read"]} if it["type"] == "init" else {"states": step(it["state"], it)}
    print(json.dumps(answer), flush=True)
"#;

/// Returns a history of two registers with random results and outcomes.
fn random_history(rng: &mut ChaCha8Rng) -> String {
    let (mut text, mut open) = (String::new(), [const { None::<Value> }; 3]);
    for process in (0..12).map(|_| rng.random_range(0..3)).collect::<Vec<usize>>() {
        let [a, b, key] = [(); 3].map(|()| rng.random_range(0..2));
        let event = if let Some(mut event) = open[process].take() {
            event["type"] = ["ok", "ok", "ok", "ok", "fail"][rng.random_range(0..5)].into();
            if event["f"] == "read" {
                event["value"] = a.into();
            }
            event
        } else {
            let choices = [("read", json!(null)), ("write", json!(a)), ("cas", json!([a, b]))];
            let (f, value) = &choices[rng.random_range(0..3)];
            let event =
                json!({"process": process, "type": "invoke", "f": f, "key": key, "value": value});
            open[process].insert(event).clone()
        };
        writeln!(text, "{event}").unwrap();
    }
    text
}

#[test]
#[ignore = "slow tier"]
fn a_model_program_finds_the_violations_that_the_built_in_model_finds() {
    let Some(dir) = TestDir::with(&[Need::Python]) else { return };
    let python = dir.python();
    dir.write("model.py", REGISTER);
    fs::create_dir(dir.path().join("all")).unwrap();
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    for number in 0..60 {
        dir.write(&format!("all/{number}.jsonl"), random_history(&mut rng));
    }
    let violations = |model: [&str; 2]| {
        let run = dir.rashomon(&["check", "all", model[0], model[1]]);
        assert!(
            run.stdout.contains(" histories") && !run.stdout.contains("ERROR"),
            "{}",
            run.full_output()
        );
        let files = run
            .stdout
            .lines()
            .filter_map(|line| line.strip_prefix("VIOLATION")?.split_whitespace().next());
        let mut files: Vec<String> = files.map(str::to_owned).collect();
        files.sort();
        files
    };
    let expected = violations(["--model", "cas-register(0)"]);
    assert!((10..50).contains(&expected.len()), "{expected:?}");
    assert_eq!(violations(["--model-program", &format!("{python} -I -S model.py")]), expected);
}

#[test]
fn a_broken_model_program_is_an_error_with_its_standard_error() {
    let dir = TestDir::new();
    dir.write("history.jsonl", random_history(&mut ChaCha8Rng::seed_from_u64(1)));
    let init = r#"echo oops >&2; read line; echo '{"state":0,"reads":["read"]}'"#;
    for (program, words) in [
        ("echo oops >&2; exit 3".to_owned(), "status"),
        ("echo oops >&2; read line; echo hello; cat".to_owned(), "hello"),
        (format!("{init}; read line; exit 0"), "the request was"),
        (
            format!("{init}; while read line; do echo '{{\"states\":true}}'; done"),
            "possible next states",
        ),
        (format!("{init}; while read line; do echo '{{\"states\":[7]}}'; done"), "the same state"),
    ] {
        let run = dir.rashomon(&["check", "history.jsonl", "--model-program", &program]);
        assert_eq!(run.code(), Some(4), "{program}: {}", run.full_output());
        assert!(run.stderr.contains(words), "{program}: {}", run.full_output());
        assert!(
            run.stderr.lines().any(|line| line.trim_matches([' ', '|']) == "oops"),
            "{}",
            run.stderr
        );
        assert!(
            !run.stdout.contains("VALID") && !run.stdout.contains("VIOLATION"),
            "{}",
            run.stdout
        );
    }
}

/// Returns a directory with the files of `rashomon init lock`, or `None` without Python.
fn lock_example() -> Option<TestDir> {
    let dir = TestDir::with(&[Need::Sandbox, Need::Python])?;
    let python = dir.python();
    assert_eq!(dir.rashomon(&["init", "lock"]).code(), Some(0));
    let store = fs::read_to_string(dir.path().join("store.toml")).unwrap();
    dir.write("store.toml", store.replace("python3", &python));
    Some(dir)
}

/// Arguments for a schedule in which each pause is longer than a lease.
const PAUSES: [&str; 4] =
    ["--time-limit", "4s", "--schedule", "every 1s from 0.3s until 3.5s pause n2, n3 for 0.7s"];

#[test]
#[ignore = "slow tier"]
fn compare_runs_the_store_files_own_workload() {
    let Some(dir) = lock_example() else { return };
    let run = dir.rashomon(&["compare", "store.toml", "--nemesis", "none", "--time-limit", "2s"]);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    assert!(run.stdout.contains("fenced-writes workload"), "{}", run.full_output());
    let rebuilt = dir.rashomon(&["report", "runs/latest"]);
    assert!(
        run.stdout.lines().rev().skip(1).eq(rebuilt.stdout.lines().rev().skip(1)),
        "{}",
        rebuilt.full_output()
    );
    let mixed = dir.rashomon(&["compare", "store.toml", "raft", "--workload", "fenced-writes"]);
    assert_eq!(mixed.code(), Some(2), "{}", mixed.full_output());
}

#[test]
fn the_lock_example_is_valid_with_fencing() {
    let Some(dir) = lock_example() else { return };
    let run = dir.test_database("store.toml", &PAUSES);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    assert!(dir.latest_run().to_string_lossy().contains("-lock-fenced-writes-"));
    assert!(
        !dir.latest_run().join("nodes/n1/data").exists(),
        "data is kept only after a violation"
    );
}

#[test]
#[ignore = "slow tier"]
fn without_fencing_the_report_shows_the_violation_with_the_logs() {
    let Some(dir) = lock_example() else { return };
    let service = fs::read_to_string(dir.path().join("service.py")).unwrap();
    let markup = "<img src=x onerror=alert(1)>";
    dir.write(
        "service.py",
        service.replace("\"%s %s: %d %s\"", &format!("\"rollback {markup} %s %s: %d %s\"")),
    );
    let run = dir.test_database("store.toml:fencing=false", &PAUSES);
    assert_eq!(run.code(), Some(1), "{}", run.full_output());
    assert!(
        run.stdout.contains("wrote {\"token\"") && !run.stdout.contains("ballot"),
        "{}",
        run.stdout
    );
    assert!(dir.latest_run().join("nodes/n1/data/db").is_file());

    dir.write("runs/latest/nodes/n1/data/wal.jsonl", "{}");
    dir.write("runs/latest/crash-points.json", "[\n{}]");
    let without_model = dir.rashomon(&["check", "runs/latest/history.jsonl"]);
    assert!(without_model.stderr.contains("--model-program"), "{}", without_model.full_output());
    let checked = dir.rashomon(&["check", "runs/latest", "--model-program", "python3 model.py"]);
    assert_eq!(checked.code(), Some(1), "{}", checked.full_output());
    assert!(!checked.stdout.contains("ERROR"), "{}", checked.full_output());

    let Some(mut browser) = start_browser() else { return };
    browser.open(&dir.latest_run().join("report.html"));
    assert!(is_in_viewport(&mut browser, ".highlights a"));
    let highlights = browser.evaluate("document.querySelector('.highlights').textContent");
    assert!(highlights.as_str().unwrap().contains(markup), "{highlights}");
    assert_eq!(browser.evaluate("document.querySelectorAll('.log img').length"), 0);
    browser.evaluate("document.querySelector('.merged').scrollIntoView()");
    assert!(
        is_in_viewport(&mut browser, ".merged .client.current"),
        "the log must open at the violation"
    );
    let times = browser
        .evaluate("[...document.querySelectorAll('.merged > div')].map((it) => +it.dataset.at)");
    assert!(times.as_array().unwrap().iter().map(Value::as_u64).is_sorted());
    assert_eq!(
        browser.evaluate("document.querySelector('.merged .fault').textContent.includes('pause')"),
        true
    );

    let shown = "[...new Set([...document.querySelectorAll('.merged .line:not([hidden]) b')].map((it) => it.textContent))].sort()";
    let all = browser.evaluate(shown);
    assert_eq!(all[0], "n1");
    browser.evaluate("document.querySelector('.log-filter input[value=n1]').click()");
    assert_eq!(browser.evaluate(shown).as_array().unwrap()[..], all.as_array().unwrap()[1..]);
    browser.evaluate(
        "{ const it = document.querySelector('.log-filter [type=search]'); it.value = 'no such text'; it.dispatchEvent(new Event('input')); }",
    );
    assert_eq!(browser.evaluate(shown), json!([]));
    let link = browser.evaluate("document.querySelector('#logs p a').getAttribute('href')");
    assert!(dir.latest_run().join(link.as_str().unwrap()).is_file(), "{link}");
    assert_eq!(browser.problems(), [] as [String; 0]);
}

#[test]
#[ignore = "slow tier"]
fn a_broken_workload_program_is_an_error_with_its_standard_error() {
    let Some(dir) = lock_example() else { return };
    let workload = fs::read_to_string(dir.path().join("workload.py")).unwrap();
    for (right, wrong, words) in [
        // The smoke test reports only failed operations to the workload program, so the program
        // first reads `result`, and crashes, during the run itself.
        ("message[\"result\"]", "message[\"oops\"]", "KeyError: 'oops'"),
        ("{\"f\": \"acquire\"", "{\"f\": \"aquire\"", "acquire, release, write"),
    ] {
        dir.write("workload.py", workload.replace(right, wrong));
        let run = dir.rashomon(&["test", "--store", "store.toml", "--nemesis", "none"]);
        assert_eq!(run.code(), Some(4), "{}", run.full_output());
        assert!(run.stderr.contains(words), "{}", run.full_output());
        assert!(!run.stdout.contains("VALID"), "{}", run.stdout);
    }
}

#[test]
#[ignore = "slow tier"]
fn a_client_that_misnames_its_result_is_an_error() {
    let Some(dir) = lock_example() else { return };
    dir.write("client.sh", r#"while read line; do echo '{"type":"ok","result":1}'; done"#);
    let run = dir.rashomon(&["test", "--store", "store.toml", "--client", "sh client.sh"]);
    assert_eq!(run.code(), Some(4), "{}", run.full_output());
    assert!(run.stderr.contains(r#""result" should be "value""#), "{}", run.full_output());
}

#[test]
#[ignore = "slow tier"]
fn a_workload_that_ends_before_the_first_fault_has_tested_nothing() {
    let Some(dir) = lock_example() else { return };
    let workload = fs::read_to_string(dir.path().join("workload.py")).unwrap();
    let next = r#"next_operation(message["client"], number)"#;
    dir.write("workload.py", workload.replace(next, &format!("{next} if number < 20 else None")));
    let arguments = ["--time-limit", "4s", "--schedule", "at 3s kill n1 for 100ms"];
    let run = dir.test_database("store.toml", &arguments);
    assert_eq!(run.code(), Some(3), "{}", run.full_output());
    assert!(
        run.stdout.contains("no operation succeeded after the first fault"),
        "{}",
        run.full_output()
    );
}
