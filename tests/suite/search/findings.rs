//! End-to-end tests of findings and known issues, on a small store with planted crashes.

use std::fs;

use serde_json::Value;

use crate::own_stores::store_files::read;
use crate::support::{CommandOutput, Need, TestDir};

const STORE: &str = r#"
start = "PYTHON -I -S crashing.py {address} {data} {defect}"
settings = { defect = "none" }
confine = false # `two-crashes` counts the starts of all runs

[read]
request = "GET /{key}"
nil = ["404"]

[write]
request = "PUT /{key}"
body = "[{value}]"

[cas]
request = "POST /{key}"
body = "[{old}, {new}]"
fail = ["409"]
"#;
const SHORT_RUN: &str = "--nodes 1 --nemesis none --rate 60 --time-limit 2s --recovery-timeout 1s";

fn project() -> Option<TestDir> {
    let dir = TestDir::with(&[Need::Sandbox, Need::Python])?;
    dir.write("crashing.py", include_str!("../nodes/crashing.py"));
    dir.write("kv.toml", STORE.replace("PYTHON", &dir.python()));
    Some(dir)
}

fn run(dir: &TestDir, line: &str) -> CommandOutput {
    dir.rashomon(&Vec::from_iter(line.split(' ')))
}

#[track_caller]
fn assert_exits(output: &CommandOutput, code: i32, text: &str) {
    let all = output.full_output();
    assert!(output.code() == Some(code) && all.contains(text), "{code}, {text}\n{all}");
}

fn json(output: &CommandOutput) -> Value {
    serde_json::from_str(&output.stdout).unwrap_or_else(|_| panic!("{}", output.full_output()))
}

#[test]
#[ignore = "slow tier"]
fn two_crashes_are_two_findings_and_knowing_one_does_not_hide_the_other() {
    let Some(dir) = project() else { return };
    let campaign = format!("campaign --store kv.toml:defect=two-crashes {SHORT_RUN} --jobs 1");
    let first = run(&dir, &format!("{campaign} --seeds 1..2 --out out --json"));
    let findings = json(&first)["findings"].as_array().unwrap().clone();
    let titles = Vec::from_iter(findings.iter().map(|it| it["title"].as_str().unwrap()));
    let expected = ["journal slot overflow", "index checksum is wrong"];
    assert_eq!(titles, expected.map(|it| format!("crash without faults: panic: {it}")));

    let entries = Vec::from_iter(findings.iter().map(|it| it["known_issue"].as_str().unwrap()));
    let fixed = "[[issue]]\nname = 'long fixed'\nsymptom = 'lost-write'\n";
    dir.write("one.toml", entries[0]);
    dir.write("both.toml", entries.concat() + fixed);
    let resumed =
        |known| format!("{campaign} --seeds 1..2 --out out --junit j.xml --known {known}");
    assert_exits(&run(&dir, &resumed("one.toml")), 1, "1 kind in 2 runs, apart from 1 known");
    assert!(read(&dir, "j.xml").contains(r#"failures="1" errors="0" time"#));
    assert_exits(&run(&dir, &resumed("both.toml")), 0, "unmatched  long fixed");
    assert!(read(&dir, "j.xml").contains(r#"skipped="2""#));
    assert_exits(&run(&dir, "merge out --known both.toml"), 0, "2 known issues");
    assert_exits(&run(&dir, "merge out"), 1, "2 violations of 2 kinds");

    let entry = entries[0].replace("two-crashes", "overflow").replace("settings", "# settings");
    dir.write("one.toml", entry);
    for (defect, code, text, element) in
        [("overflow", 0, "KNOWN  ", "<skipped"), ("checksum", 1, "not known", "<failure")]
    {
        let test = format!("test --store kv.toml:defect={defect} {SHORT_RUN}");
        assert_exits(&run(&dir, &format!("{test} --known one.toml --junit j.xml")), code, text);
        assert!(read(&dir, "j.xml").contains(element));
    }
}

#[test]
#[ignore = "slow tier"]
fn stale_reads_are_no_second_bug_whatever_the_workload_calls_its_reads() {
    let dir = TestDir::new();
    dir.write("known.toml", "[[issue]]\nname = 'n'\nsymptom = 'stale-read'\n");
    for workload in ["register", "append"] {
        let test = "test --bug follower-read --nemesis none --time-limit 2s --rate 500 --roam";
        let output = run(&dir, &format!("{test} --workload {workload} --known known.toml"));
        let all = output.full_output();
        assert!(matches!(output.code(), Some(0 | 1 | 3)) && !all.contains("stale update"), "{all}");
    }
}

#[test]
#[ignore = "slow tier"]
fn a_known_stale_read_does_not_hide_a_later_bug_in_writes() {
    let Some(dir) = project() else { return };
    dir.write("known.toml", "[[issue]]\nname = 'n'\nsymptom = 'stale-read'\n");
    for (defect, code, text) in [("stale", 0, "KNOWN  "), ("stale+cas", 1, "not known")] {
        let test =
            format!("test --store kv.toml:defect={defect} --nodes 1 --nemesis none --seed 1");
        let options = "--rate 5000 --workload register:keys=1 --time-limit 3s --known known.toml";
        let output = run(&dir, &format!("{test} {options}"));
        assert_exits(&output, code, text);
    }
}

#[test]
#[ignore = "slow tier"]
fn an_abort_during_a_stop_is_a_violation_even_after_the_test() {
    let Some(dir) = project() else { return };
    let options = "--store kv.toml:defect=abort-at-stop --nodes 1 --rate 30 --time-limit 1s";
    let test = run(&dir, &format!("test {options} --nemesis none"));
    assert_exits(&test, 1, "after the test, n1 crashed with signal 6");
    assert_exits(&run(&dir, "check runs/latest/history.jsonl"), 1, "n1 crashed with signal 6");

    let campaign = format!("campaign {options} --seeds 1..1 --out out --json --schedule");
    let schedule = "at 300ms stop n1 for 10ms";
    let summary = json(&dir.rashomon(&Vec::from_iter(campaign.split(' ').chain([schedule]))));
    assert_eq!(summary["findings"][0]["title"], "crash during a stop", "{summary}");
    let line: Value = serde_json::from_str(&read(&dir, "out/runs.jsonl")).unwrap();
    let violation = &line["evidence"]["violations"][0];
    assert_eq!(violation["faults"], serde_json::json!(["stop"]));
    assert!(violation["at_ns"].as_u64().is_some_and(|at_ns| at_ns >= 300_000_000), "{violation}");
}

/// Hunts the store with one crash for at most `budget`, and returns the finding.
fn hunt(dir: &TestDir, budget: &str) -> Value {
    let hunt =
        "hunt --store kv.toml:defect=overflow --nodes 1 --jobs 1 --seed 1 --recovery-timeout 1s";
    let options = format!("--out out --until-violation --time-budget {budget} --json");
    let summary = json(&run(dir, &format!("{hunt} {options}")));
    let [finding] = &summary["findings"].as_array().unwrap()[..] else { panic!("{summary}") };
    assert_eq!(finding["title"], "crash without faults: panic: journal slot overflow");
    finding.clone()
}

#[test]
#[ignore = "slow tier"]
fn a_hunt_minimises_the_load_and_measures_the_rate() {
    let Some(dir) = project() else { return };
    let finding = hunt(&dir, "20m");
    let runs = read(&dir, "out/runs.jsonl");
    assert!(runs.lines().next().unwrap().contains("--rate 10000 "), "{runs}");
    // Four runs suffice if all of them reproduce the finding.
    let measured = [&finding["reproduced"], &finding["attempts"], &finding["setup"]["rate"]];
    assert_eq!(measured, [4, 4, 200]);
}

#[test]
#[ignore = "slow tier"]
fn a_hunt_hands_over_its_finding() {
    let Some(dir) = project() else { return };
    let finding = hunt(&dir, "3s");
    let directory = format!("out/{}", finding["run"].as_str().unwrap());
    let path = format!("{directory}/finding.md");
    assert!(read(&dir, &path).contains("panic: journal slot overflow"));
    assert!(read(&dir, "out/index.html").contains("finding.md"));
    dir.write(&path, "my notes");
    dir.write("known.toml", finding["known_issue"].as_str().unwrap());
    assert_exits(&run(&dir, "merge out"), 1, "1 finding in 1 run");
    assert_eq!(read(&dir, &path), "my notes");
    assert!(read(&dir, "out/known-issues.toml").contains(finding["known_issue"].as_str().unwrap()));
    // The crash ended the hunt in its first run, which has no faults.
    let merged = run(&dir, "merge out --known known.toml");
    assert_exits(&merged, 3, "Known issue: crash");
    assert_exits(&merged, 3, "no fault took effect");
    assert!(!dir.path().join("out/known-issues.toml").exists());

    let elsewhere = dir.sibling();
    fs::rename(dir.path().join(directory), elsewhere.path().join("copy")).unwrap();
    drop(dir);
    assert_exits(&elsewhere.rashomon(&["again", "copy"]), 1, "journal slot overflow");
}

#[test]
fn a_bad_file_of_known_issues_is_refused_by_every_command() {
    let dir = TestDir::new();
    dir.write("known.toml", "[[issue]]\nname = 'a'\nsymptom = 'crash'\nfaults = 'kil'\n");
    for command in ["test", "again runs", "campaign", "hunt", "merge runs"] {
        for (file, message) in
            [("known.toml", "known.toml:4: unknown fault"), ("none", "cannot read none")]
        {
            assert_exits(&run(&dir, &format!("{command} --known {file}")), 2, message);
        }
    }
}
