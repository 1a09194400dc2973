//! End-to-end tests of `--nemesis walk`, the default faults of a simulated campaign.

use std::fs;

use serde_json::Value;

use crate::support::{CommandOutput, TestDir};

/// Runs a command line without quotes, and checks its exit code.
#[track_caller]
fn run(dir: &TestDir, command: &str, code: i32) -> CommandOutput {
    let words = command.trim_start_matches("rashomon ").split_whitespace();
    let output = dir.rashomon(&Vec::from_iter(words));
    assert_eq!(output.code(), Some(code), "{command}\n{}", output.full_output());
    output
}

fn records(dir: &TestDir, log: &str) -> Vec<Value> {
    let text = fs::read_to_string(dir.path().join(log)).expect("a log");
    text.lines().map(|line| serde_json::from_str(line).expect("a record")).collect()
}

/// Copies the plan and the logs of a release's campaign to `name`.
fn copy_stored_campaign(dir: &TestDir, release: &str, name: &str) {
    fs::create_dir(dir.path().join(name)).expect("the directory is writable");
    for entry in fs::read_dir(dir.unpack(release)).expect("a stored campaign") {
        let path = entry.expect("a directory entry").path();
        if let Some(file) = path.file_name().filter(|_| path.is_file()) {
            fs::copy(&path, dir.path().join(name).join(file)).expect("the file can be copied");
        }
    }
}

#[test]
#[ignore = "gate"]
fn a_default_run_is_repeated_by_its_command_and_by_its_scenario() {
    let dir = TestDir::new();
    let options = "--sim --bug own-changes-unseen --workload list-append --time-limit 2s --rate 40";
    let campaign = run(&dir, &format!("campaign {options} --seeds 1..1 --out c --json"), 1);
    let summary: Value = serde_json::from_str(&campaign.stdout).expect("a summary");
    let first = &summary["kinds"][0]["first"];
    let command = first["command"].as_str().expect("a command");
    assert!(command.contains("--nemesis walk"), "{command}");
    let saved = format!("c/{}", first["run"].as_str().expect("a run directory"));
    let history = fs::read(dir.path().join(&saved).join("history.jsonl")).expect("a history");
    for command in [command, &format!("sim --scenario {saved}/scenario.toml")] {
        run(&dir, &format!("{command} --out runs"), 1);
        let repeated = fs::read(dir.latest_run().join("history.jsonl")).expect("a history");
        assert!(repeated == history, "{command}");
    }
}

#[test]
fn every_store_is_tested_and_passes() {
    let dir = TestDir::new();
    let options = "--store raft,paxos,eventual,single --time-limit 3s --rate 40 --seeds 1..2";
    run(&dir, &format!("campaign --sim {options} --out c"), 0);
    let records = records(&dir, "c/runs.jsonl");
    assert_eq!(records.len(), 8);
    for record in records {
        assert!(record["faults"] == "walk" && record["ending"] == "valid", "{record}");
    }
}

#[test]
fn a_campaign_of_an_earlier_release_resumes_with_its_original_command() {
    let dir = TestDir::new();
    copy_stored_campaign(&dir, "eff7e0c/campaign-sim", "old");
    let command = "campaign --sim --store raft,paxos --time-limit 2s";
    let before = records(&dir, "old/runs.jsonl");
    let resumed = run(&dir, &format!("{command} --seeds 1..3 --out old"), 0);
    assert!(resumed.stderr.contains("continuing with --nemesis all"), "{}", resumed.stderr);
    let after = records(&dir, "old/runs.jsonl");
    assert_eq!((&after[..4], after.len()), (&before[..], 10));
    assert!(resumed.stderr.contains("4 earlier runs not reused"), "{}", resumed.stderr);
    assert!(after.iter().all(|record| record["faults"] == "all"), "{after:?}");

    let later = run(&dir, &format!("{command} --seeds 1..1 --out new --against old"), 0);
    assert!(later.stderr.contains("add --nemesis all"), "{}", later.stderr);
    assert_eq!(records(&dir, "new/runs.jsonl")[0]["faults"], "walk");
}

#[test]
fn a_shard_of_an_earlier_release_is_completed_and_merged() {
    let dir = TestDir::new();
    copy_stored_campaign(&dir, "41b64f6/shards-campaign", "old");
    for file in ["old/runs-2-of-2.jsonl", "old/summary-2-of-2.json"] {
        fs::remove_file(dir.path().join(file)).expect("the file exists");
    }
    let command = "campaign --sim --rate 20 --time-limit 2s --seeds 1..4 --shard 2/2";
    run(&dir, &format!("{command} --out elsewhere"), 0);
    let refusal = run(&dir, "merge old elsewhere", 2).stderr;
    assert!(refusal.contains("--nemesis all") && refusal.contains("--nemesis walk"), "{refusal}");

    run(&dir, &format!("{command} --out old"), 0);
    let partial = run(&dir, "merge old", 3).stderr;
    assert!(partial.contains("2 earlier runs not reused, because the checksums"), "{partial}");
    run(&dir, &format!("{} --out old", command.replace("2/2", "1/2")), 0);
    let merged = run(&dir, "merge old --json", 0);
    let summary: Value = serde_json::from_str(&merged.stdout).expect("a summary");
    assert_eq!(summary["cells"][0]["faults"], "all", "{summary}");
    assert_eq!(records(&dir, "old/runs-2-of-2.jsonl").len(), 2);
}

#[test]
fn commands_that_cannot_walk_name_an_alternative() {
    let dir = TestDir::new();
    for (command, remedy) in [
        ("test --nemesis walk", "`rashomon hunt`"),
        ("campaign --nemesis walk", "`rashomon hunt`"),
        ("compare --nemesis walk", "`rashomon campaign --sim`"),
        ("sim --nemesis walk --nemesis-interval 1s", "remove --nemesis-interval"),
    ] {
        let error = run(&dir, command, 2).stderr;
        assert!(error.contains(remedy), "{command}: {error}");
    }
}
