//! Tests with a store that behaves as Raft stores in Rust tend to: every response has status 200 and
//! an envelope, followers redirect, and a node can outlive its threads.

use serde_json::Value as Json;

use crate::support::{CommandOutput, Need, TestDir};

const SHORT_RUN: &str = "--nodes 1 --nemesis none --time-limit 1s";
const RESTART: &str = "at 1s kill n1 for 100ms";

/// Returns a directory with a store file for `kv.py` in `mode`. `top` and `read` are further fields.
fn store(mode: &str, top: &str, read: &str) -> Option<TestDir> {
    let dir = TestDir::with(&[Need::Sandbox, Need::Python])?;
    dir.write("kv.py", include_str!("kv.py"));
    dir.write("client.py", include_str!("client.py"));
    let update = r#"body = '{"key": "{key}", "value": {value}}'"#;
    let requests = format!(
        "[read]\nrequest = 'POST /get'\nbody = '{{\"key\": \"{{key}}\"}}'\nvalue = '/Ok/entry/value'\n{read}\n\
         [write]\nrequest = 'POST /put'\n{update}\n[append]\nrequest = 'POST /append'\n{update}"
    );
    let requests = if top.contains("client =") { "" } else { &requests };
    let start = format!("{} kv.py {{address}} {{data}} {mode}", dir.python());
    dir.write("store.toml", format!("start = '{start}'\n{top}\n{requests}"));
    Some(dir)
}

fn test(dir: &TestDir, options: &str, schedule: Option<&str>) -> CommandOutput {
    let words = format!("test --store store.toml --seed 1 --concurrency 2 --rate 60 {options}");
    let mut words: Vec<&str> = words.split(' ').collect();
    words.extend(schedule.into_iter().flat_map(|steps| ["--schedule", steps]));
    dir.rashomon(&words)
}

#[track_caller]
fn assert_shows(run: &CommandOutput, code: i32, texts: &[&str]) {
    let output = run.full_output();
    assert_eq!(run.code(), Some(code), "{output}");
    texts.iter().for_each(|text| assert!(output.contains(text), "{text}\n{output}"));
}

fn history(dir: &TestDir) -> Vec<Json> {
    let text = std::fs::read_to_string(dir.latest_run().join("history.jsonl")).unwrap();
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[test]
fn a_rejection_that_also_matches_nil_is_no_stale_read() {
    for list in ["elsewhere", "fail"] {
        let top = format!("{list} = ['/Err/Forward']");
        let Some(dir) = store("busy", &top, "nil = ['no /Ok/entry']") else { return };
        let both = format!("matches both `no /Ok/entry` in `nil` and `/Err/Forward` in `{list}`");
        assert_shows(&test(&dir, SHORT_RUN, None), 0, &[r#"200 {"Err":{"Forward":{}}}"#, &both]);
    }
}

#[test]
#[ignore = "slow tier"]
fn an_overlap_that_is_the_answer_for_an_absent_key_keeps_its_verdict() {
    let read = "nil = ['no /Ok/entry']\nfail = ['no /Ok/entry/value']";
    for (mode, code) in [("plain", 0), ("stale", 1)] {
        let Some(dir) = store(mode, "", read) else { return };
        let run = test(&dir, SHORT_RUN, None);
        assert_shows(&run, code, &[]);
        assert!(!run.stdout.contains("contradictory"), "{}", run.full_output());
    }
}

#[test]
#[ignore = "slow tier"]
fn a_counterexample_shows_the_responses_and_their_conditions() {
    let Some(dir) = store("stale", "", "nil = ['/Ok/entry = null']") else { return };
    let read = r#"200 {"Ok":{"entry":null}}, which matches `/Ok/entry = null` in `nil`"#;
    let write = r#"200 {"Ok":{}}, which matches the default `2xx` in `ok`"#;
    assert_shows(&test(&dir, SHORT_RUN, None), 1, &["\nresponse   to read", read, write]);
    let page = std::fs::read_to_string(dir.latest_run().join("report.html")).unwrap();
    assert!(page.contains("/Ok/entry = null"));
}

#[test]
#[ignore = "slow tier"]
fn the_smoke_test_shows_a_redirect_that_counts_as_absent() {
    let Some(dir) = store("follower", "", "nil = ['no /Ok/entry']") else { return };
    let file = std::fs::read_to_string(dir.path().join("store.toml")).unwrap();
    dir.write("store.toml", file.replace("[append]", "elsewhere = ['/Err']\n[append]"));
    let answer = r#"n2 answers a read of a written key with 200 {"Err":{"Forward":{}}}"#;
    let absent = r#"an absent key gives 200 {"Ok":{"entry":null}}"#;
    assert_shows(&test(&dir, "--nemesis none --time-limit 1s", None), 4, &[answer, absent]);
}

#[test]
#[ignore = "slow tier"]
fn a_key_that_stays_locked_gives_a_warning_and_one_that_is_released_does_not() {
    for (mode, workload, recovery, warning) in [
        ("stuck", "register", "2s", Some("`write` fails")),
        ("stuck", "append", "2s", Some("`append` fails")),
        ("lease", "register", "30s", None),
    ] {
        let Some(dir) = store(mode, "fail = ['/Err']", "nil = ['/Ok/entry = null']") else {
            return;
        };
        let options = format!(
            "--nodes 1 --time-limit 2s --workload {workload} --recovery-timeout {recovery}"
        );
        let run = test(&dir, &options, Some(RESTART));
        let texts =
            warning.map(|what| ["writes did not recover: 1 key (x0)", what, r#"{"Locked":{}}"#]);
        assert_shows(&run, 0, texts.as_ref().map_or(&[], |texts| texts));
        assert_eq!(run.stdout.contains("did not recover"), warning.is_some(), "{}", run.stdout);
        let events = history(&dir);
        let mut last = events.iter().skip_while(|event| event["f"] != "final-reads");
        assert!(last.all(|event| event["f"] != "write" && event["f"] != "append"));
    }
}

#[test]
#[ignore = "slow tier"]
fn a_final_write_that_one_node_rejects_goes_to_the_next() {
    let top = "fail = ['/Err']\nguarantees = 'no-values-from-nowhere'";
    let Some(dir) = store("frozen", top, "nil = ['/Ok/entry = null']") else { return };
    let run = test(&dir, "--nodes 2 --time-limit 2s --recovery-timeout 30s", Some(RESTART));
    assert_shows(&run, 0, &[]);
    assert!(!run.stdout.contains("did not recover"), "{}", run.stdout);
}

#[test]
#[ignore = "slow tier"]
fn a_node_that_lacks_the_written_key_gives_a_warning_only_for_a_linearizable_store() {
    for (guarantee, has_warning) in [("linearizable", true), ("no-values-from-nowhere", false)] {
        let top = format!("guarantees = '{guarantee}'");
        let Some(dir) = store("lagging", &top, "nil = ['/Ok/entry = null']") else { return };
        let options = "--nodes 2 --nemesis none --time-limit 1s --recovery-timeout 1s";
        let output = test(&dir, options, None).full_output();
        assert_eq!(output.contains("answers a read of a written key"), has_warning, "{output}");
    }
}

#[test]
#[ignore = "slow tier"]
fn final_writes_leave_the_evidence_of_a_loss_alone() {
    let top = "guarantees = 'no-lost-writes'";
    let Some(dir) = store("amnesia", top, "nil = ['/Ok/entry = null']") else { return };
    let run = test(&dir, "--nodes 1 --time-limit 2s --workload append", Some("at 1.9s kill n1"));
    assert_shows(&run, 1, &["data is kept"]);
    let data = std::fs::read_to_string(dir.latest_run().join("nodes/n1/data/log")).unwrap();
    assert!(data.contains("x0") && !data.contains("2000000011"), "{data}");
}

#[test]
#[ignore = "slow tier"]
fn a_client_program_that_starts_slowly_after_the_faults_accuses_no_store() {
    let python = TestDir::with(&[Need::Python]).map(|dir| dir.python()).unwrap_or_default();
    let top = format!(
        "client = 'if [ -e slow ]; then sleep 4; fi; exec {python} client.py {{address}}'\n[admin]\nslow = [{{ run = 'touch slow' }}]"
    );
    let Some(dir) = store("plain", &top, "") else { return };
    let options = "--nodes 1 --time-limit 2s --recovery-timeout 2s";
    let run = test(&dir, options, Some("at 0.5s admin slow on n1; at 1s kill n1 for 100ms"));
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    assert!(!run.stdout.contains("did not recover"), "{}", run.stdout);
}

#[test]
#[ignore = "slow tier"]
fn the_panic_of_a_node_that_stays_up_is_quoted() {
    let Some(dir) = store("panic", "fail = ['/Err']", "nil = ['/Ok/entry = null']") else { return };
    let run = test(&dir, "--nodes 1 --nemesis none --time-limit 2s --recovery-timeout 1s", None);
    let quote =
        ["n1 has logged a panic", "panicked at src/core.rs:12:5", "| reply from the future"];
    assert_shows(&run, 1, &quote);
}

/// Without the bounds, an operation lasts 11 s and the kill is 3 s late or more.
#[test]
#[ignore = "slow tier"]
fn a_silent_node_stretches_no_timeout_and_holds_up_no_fault() {
    let python = TestDir::with(&[Need::Python]).map(|dir| dir.python()).unwrap_or_default();
    let top = format!(
        "client = '{python} client.py {{address}}'\n[leader]\noperation = 'status'\nis = '~= leader'"
    );
    let Some(dir) = store("silent", &top, "") else { return };
    let run = test(
        &dir,
        "--nodes 1 --time-limit 6s",
        Some("at 1s pause leader for 100ms; at 2.5s pause n1 for 100ms"),
    );
    assert_shows(&run, 0, &["faults     2, all took effect"]);
    let events = history(&dir);
    let seconds = |event: &Json| event["time"].as_f64().unwrap() / 1e9;
    let first_fault = events.iter().find(|event| event["f"] == "pause").unwrap();
    assert!(seconds(first_fault) < 3.0, "{first_fault}");
    for (index, call) in events.iter().enumerate().filter(|(_, event)| event["type"] == "invoke") {
        let end = events[index + 1..].iter().find(|event| event["process"] == call["process"]);
        assert!(seconds(end.unwrap()) - seconds(call) < 9.0, "{call}");
    }
}

#[test]
#[ignore = "slow tier"]
fn a_missed_failover_reaches_the_summary_of_a_campaign() {
    let top = "elsewhere = ['/Err/Forward']";
    let Some(dir) = store("follower", top, "nil = ['/Ok/entry = null']") else { return };
    let file = std::fs::read_to_string(dir.path().join("store.toml")).unwrap();
    let leader = "\n[leader]\nrequest = 'POST /get'\nbody = '{\"key\": \"rehearsal\"}'\nis = '/Ok'";
    dir.write("store.toml", file + leader);
    let words =
        "campaign --store store.toml --nemesis pause --seeds 1..2 --time-limit 3s --rate 60";
    let run = dir.rashomon(&words.split(' ').collect::<Vec<_>>());
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    let warning = "failover was not tested, and may need --time-limit 20s";
    assert!(run.stdout.contains(warning), "{}", run.full_output());
}

#[test]
#[ignore = "slow tier"]
fn a_kind_of_fault_that_never_began_is_named() {
    let dir = TestDir::new();
    let words = "test --store single --nemesis kill,pause --time-limit 2s --seed 1";
    assert_shows(&dir.rashomon(&words.split(' ').collect::<Vec<_>>()), 0, &["(kill, pause)"]);
    let path = dir.latest_run().join("plan.toml");
    let plan = std::fs::read_to_string(&path).unwrap();
    assert!(plan.contains("awaits_failovers = true"), "{plan}");
    // The faults are planned for a longer run, as if the first had taken all the time.
    let plan =
        plan.replace("awaits_failovers = true", "").replace(r#"time = "2s""#, r#"time = "20s""#);
    dir.write("plan.toml", plan.replace("time_limit_s = 2.0", "time_limit_s = 3.0"));
    let never = "never took effect, so they were not tested: pause";
    assert_shows(&dir.rashomon(&["again", "plan.toml"]), 0, &[never]);
    let repeated = std::fs::read_to_string(dir.latest_run().join("plan.toml")).unwrap();
    assert!(!repeated.contains("awaits_failovers"), "{repeated}");
}
