//! No result replaces another, and no old result passes for new: every output is whole and current,
//! or absent.

use std::fs;

use serde_json::Value as Json;

use super::Network::Loopback;
use super::{Machine, NODE, ONE_NODE, Snapshot, assert_exits};

fn short_plan() -> String {
    format!("{ONE_NODE} --time-limit 1s")
}

/// Compares a store that has a violation with a valid one, and asserts that both results are kept.
fn assert_comparison_keeps_both(wrong: &str, correct: &str) {
    let Some(machine) = Machine::new(Loopback, &[]) else { return };
    machine.write("project/v/node.py", include_str!("node.py"));
    machine.write_store(&format!("project/{wrong}"), &format!("env MODE=wrong {NODE}"), "");
    machine.write_store(&format!("project/{correct}"), NODE, "");
    let arguments = format!("compare {wrong} {correct} {} --out ../out", short_plan());
    let run = machine.run("cd project", &arguments);
    assert_exits(&run, &[0, 1]);

    let mut verdicts = Vec::new();
    for path in machine.find("out", "results.json") {
        let results: Json = serde_json::from_slice(&fs::read(path).unwrap()).unwrap();
        verdicts.push(results["verdict"].as_str().unwrap().to_owned());
    }
    verdicts.sort();
    assert_eq!(verdicts, ["valid", "violation"], "the saved runs\n{}", run.full_output());
}

#[test]
#[ignore = "slow tier"]
fn stores_whose_names_differ_outside_ascii_have_their_own_directories() {
    assert_comparison_keeps_both("α.toml", "β.toml");
}

#[test]
fn stores_whose_names_differ_in_punctuation_have_their_own_directories() {
    assert_comparison_keeps_both("v/2.toml", "v-2.toml");
}

/// Returns whether a CI server would show `junit.xml` as a pass.
fn junit_passes(machine: &Machine) -> bool {
    let junit = machine.read("junit.xml");
    junit.contains("<testcase") && !junit.contains("<failure") && !junit.contains("<error")
}

/// Returns a machine with a valid run in `first`, which has left a passing `junit.xml`.
fn machine_after_a_pass() -> Option<Machine> {
    let machine = Machine::new(Loopback, &[])?;
    machine.write_store("project/store.toml", NODE, "");
    let arguments = format!("test --store project/store.toml {} --out first", short_plan());
    assert_exits(&machine.run("", &format!("{arguments} --junit junit.xml")), &[0]);
    assert!(junit_passes(&machine), "{}", machine.read("junit.xml"));
    Some(machine)
}

#[test]
#[ignore = "slow tier"]
fn a_passing_junit_file_does_not_survive_a_failed_start() {
    let Some(machine) = machine_after_a_pass() else { return };
    let passing = machine.read("junit.xml");
    let commands = [
        ("test", format!("--store project/store.toml {}", short_plan())),
        ("campaign", format!("--store project/store.toml {}", short_plan())),
        ("hunt", "--store project/store.toml --nodes 1 --jobs 1 --time-budget 2s".to_owned()),
        ("again", "first/latest".to_owned()),
    ];
    let mut stale = Vec::new();
    for (command, options) in commands {
        machine.write("junit.xml", &passing);
        let arguments = format!("{command} {options} --out {command} --junit junit.xml");
        assert_exits(&machine.run("export MODE=fail", &arguments), &[4]);
        if junit_passes(&machine) {
            stale.push(command);
        }
    }
    assert!(stale.is_empty(), "the JUnit file still passes after {stale:?}");
}

#[test]
fn a_passing_junit_file_does_not_survive_a_usage_error() {
    let Some(machine) = machine_after_a_pass() else { return };
    let passing = machine.read("junit.xml");
    machine.write("campaign.toml", "seeds =");
    machine.write("nightly.toml", "junit = 'junit.xml'\nnodes = 'many'");
    for arguments in [
        "test --nodes many --junit junit.xml",
        "test --junit=junit.xml --store missing.toml",
        "campaign campaign.toml --junit junit.xml",
        "campaign nightly.toml",
    ] {
        machine.write("junit.xml", &passing);
        assert_exits(&machine.run("", arguments), &[2]);
        assert!(!junit_passes(&machine), "the JUnit file still passes after `{arguments}`");
    }
}

#[test]
fn a_passing_junit_file_does_not_survive_a_killed_run() {
    let Some(machine) = machine_after_a_pass() else { return };
    let options = "--time-limit 2m --junit junit.xml";
    let command =
        machine.start("", &format!("test --store project/store.toml {ONE_NODE} {options}"));
    machine.signal_when(command, "KILL", || machine.has_served("runs"));
    assert!(!junit_passes(&machine), "the JUnit file of the earlier run still passes");
}

#[test]
fn a_failed_write_leaves_the_earlier_page_whole() {
    let Some(machine) = Machine::new(Loopback, &[]) else { return };
    let history = r#"{"process":0,"type":"invoke","f":"write","value":1}
{"process":0,"type":"ok","f":"write","value":1}
{"process":0,"type":"invoke","f":"read","value":null}
{"process":0,"type":"ok","f":"read","value":1}
"#;
    machine.write("pages/history.jsonl", history);
    let report = "report pages/history.jsonl --output pages/page.html";
    assert_exits(&machine.run("", report), &[0]);
    let pages = Snapshot::of(&machine.path("pages"));

    // A write beyond 4 KiB then fails, as on a full disk.
    let run = machine.run("trap '' XFSZ; ulimit -f 8", report);
    pages.assert_unchanged_by(&run);
    assert_exits(&run, &[4]);
}

/// Runs `command`, whose node deletes the directory `out` during the workload, and asserts its exit
/// code. The node is in this `mode`.
fn assert_exits_without_its_directory(command: &str, mode: &str, codes: &[i32]) {
    let Some(machine) = Machine::new(Loopback, &[]) else { return };
    machine.write_store("project/store.toml", NODE, "confine = false");
    let prelude = format!(r#"export MODE={mode} DOOMED="$PWD/out""#);
    let arguments = format!("{command} --store project/store.toml {} --out out", short_plan());
    assert_exits(&machine.run(&prelude, &arguments), codes);
}

#[test]
fn a_violation_whose_directory_is_deleted_is_not_a_bug_in_rashomon() {
    assert_exits_without_its_directory("test", "wrong", &[1, 4]);
}

#[test]
fn a_run_whose_directory_is_deleted_is_not_valid() {
    assert_exits_without_its_directory("test", "ok", &[4]);
}

#[test]
#[ignore = "slow tier"]
fn a_campaign_whose_directory_is_deleted_is_not_valid() {
    assert_exits_without_its_directory("campaign --repeat 2 --jobs 1", "ok", &[3, 4]);
}

#[test]
fn the_report_of_a_run_that_never_began_says_so() {
    let Some(machine) = machine_after_a_pass() else { return };
    machine.write_store("broken.toml", "false {address}", "");
    assert_exits(&machine.run("", &format!("test --store broken.toml {ONE_NODE}")), &[4]);
    let report = machine.run("", "report runs/latest");
    assert_exits(&report, &[2]);
    assert!(report.stderr.contains("ended before its workload"), "{}", report.full_output());
}
