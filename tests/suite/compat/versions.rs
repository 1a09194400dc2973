//! Tests that stored files record the version that wrote them, and that other versions can read
//! them.

use std::fs;
use std::path::Path;

use serde_json::Value;

use super::{Workspace, files_below, read};
use crate::support::CommandOutput;

#[track_caller]
fn assert_command(
    workspace: &Workspace,
    command: &str,
    code: i32,
    texts: &[&str],
) -> CommandOutput {
    let run = workspace.shell(command);
    let has_texts = texts.iter().all(|text| run.full_output().contains(text));
    assert!(run.code() == Some(code) && has_texts, "{command}: {}", run.full_output());
    run
}

const SMALL_RUN: &str = "--nodes 3 --rate 20 --concurrency 2 --time-limit 2s";

/// Writes a simulated run, a comparison, a campaign, a shard and an index below `new`.
fn write_every_kind_of_output(workspace: &Workspace) {
    for command in [
        "sim --workload register --seed 1 --out new",
        "compare raft eventual --sim --seed 1 --out new",
        "campaign --sim --store raft --workload register --seeds 1..2 --out new/campaign",
        "sim --workload register --seeds 1..2 --shard 1/1 --out new/shards",
    ] {
        assert_command(workspace, &format!("rashomon {command} {SMALL_RUN}"), 0, &[]);
    }
    assert_command(workspace, "rashomon runs --out new", 0, &[]);
}

fn has_extension(path: &Path, extension: &str) -> bool {
    path.extension().is_some_and(|it| it == extension)
}

#[test]
fn every_stored_file_records_the_version() {
    let workspace = Workspace::new();
    write_every_kind_of_output(&workspace);
    let printed = workspace.shell("rashomon --version").stdout;
    let version = printed.trim().strip_prefix("rashomon ").unwrap();
    assert!(version.starts_with(env!("CARGO_PKG_VERSION")) && !version.starts_with("0.1."));
    let is_checkout = Path::new(env!("CARGO_MANIFEST_DIR")).join(".git").exists();
    assert!(version.contains('+') || !is_checkout, "{version} lacks the commit");
    let mut files = files_below(&workspace.dir.path().join("new"));
    files.retain(|path| has_extension(path, "json") || has_extension(path, "toml"));
    assert!(files.len() >= 12, "{files:?}");
    for file in files {
        assert!(read(&file).contains(version), "{}", file.display());
    }
}

#[test]
fn files_of_a_later_release_are_read_despite_unknown_fields() {
    let workspace = Workspace::new();
    write_every_kind_of_output(&workspace);
    let add_field = |json: &str| {
        let mut value: Value = serde_json::from_str(json).unwrap();
        for pointer in ["", "/plan", "/coverage", "/summary", "/work", "/guarantees/0"] {
            if let Some(Value::Object(object)) = value.pointer_mut(pointer) {
                object.insert("novelty".into(), 1.into());
            }
        }
        format!("{value}\n")
    };
    for file in files_below(&workspace.dir.path().join("new")) {
        let text = || read(&file);
        let changed = match file.file_name().unwrap().to_str().unwrap() {
            "scenario.toml" => format!("# rashomon 99.0.0\nnovelty = 1\n{}", text()),
            "plan.toml" => format!("novelty = 1\n{}", text()),
            "runs.jsonl" => text().lines().map(add_field).collect(),
            _ if has_extension(&file, "json") => add_field(&text()),
            _ => continue,
        };
        fs::write(&file, changed).unwrap();
    }
    let listed =
        assert_command(&workspace, "rashomon runs --out new", 0, &["sim-raft", "/eventual"]);
    assert_eq!(listed.stderr, "");
    assert_command(
        &workspace,
        "rashomon again new/*sim-raft*",
        0,
        &["`novelty`, which this release does not use"],
    );
    assert_command(&workspace, "rashomon check new/*sim-raft*/history.jsonl", 0, &["VALID"]);
    assert_command(&workspace, "rashomon merge new/campaign", 0, &["2 runs"]);
    assert_command(&workspace, "rashomon merge new/shards", 0, &["2 runs"]);

    let live = "cd 41b64f6/test-single-traced && sed -i.old 's/^kinds = /novelty = 1\\\nkinds = /' plan.toml";
    assert_command(
        &workspace,
        &format!("{live} && rashomon again ."),
        0,
        &["`faults.drawn.novelty`"],
    );
}

#[test]
fn a_run_that_cannot_be_read_is_reported() {
    let command = "echo { >92e839f/test-raft/results.json && rashomon runs --out 92e839f";
    assert_command(
        &Workspace::new(),
        command,
        0,
        &["92e839f/test-raft is skipped", "test-eventual"],
    );
}

#[test]
fn again_reports_whether_a_simulation_replays_identically() {
    let workspace = Workspace::new();
    let same = assert_command(&workspace, "rashomon again 41b64f6/sim-stale-read", 1, &[]);
    assert!(!same.stderr.contains("note:"), "{}", same.stderr);
    let edit = "sed -i.old '7s/\"time\":/\"time\":1/' 41b64f6/sim-raft/history.jsonl";
    let notes = ["stored by rashomon 0.1.0, no longer replays identically", "from line 7 on"];
    assert_command(&workspace, &format!("{edit} && rashomon again 41b64f6/sim-raft"), 0, &notes);
}

#[test]
fn a_stored_violation_is_found_again_with_another_seed() {
    let workspace = Workspace::new();
    let texts =
        ["(leader completeness) no longer occurs with the original seed", "shows it with seed"];
    let run =
        assert_command(&workspace, "rashomon again 92e839f/sim-vote-unchecked --json", 1, &texts);
    let results: Value = serde_json::from_str(&run.stdout).unwrap();
    let again = assert_command(&workspace, results["reproduce"].as_str().unwrap(), 1, &[]);
    assert!(!again.stderr.contains("note:"), "{}", again.stderr);
}

#[test]
#[ignore = "slow tier"]
fn a_stored_violation_that_does_not_recur_is_not_reported_as_valid() {
    let workspace = Workspace::new();
    assert_command(&workspace, "rashomon sim --scenario 92e839f/shrunk.toml --out old", 1, &[]);
    // Remove the planted bug, as if it had been fixed.
    let fix = "sed -i.old '/^bug = /d' old/latest/scenario.toml";
    assert_command(
        &workspace,
        &format!("{fix} && rashomon again old/latest"),
        3,
        &["did not recur"],
    );
    // A scenario file on its own is a regression test, which passes once the bug is gone.
    assert_command(&workspace, "rashomon sim --scenario old/latest/scenario.toml", 0, &[]);
}

#[test]
fn no_command_silently_ignores_a_stored_violation() {
    let run = "92e839f/sim-vote-unchecked";
    for (command, code, text) in [
        (format!("sim --scenario {run}/scenario.toml"), 1, "shows it with seed"),
        (format!("check {run}"), 0, "the history does not show: leader completeness"),
        (format!("report {run}/history.jsonl -o page.html"), 0, "the history does not show"),
        ("runs --out 92e839f".to_owned(), 0, "leader completeness (invariant)"),
    ] {
        assert_command(&Workspace::new(), &format!("rashomon {command}"), code, &[text]);
    }
    let live = Workspace::new().shell("rashomon again 92e839f/sim-eventual/plan.toml");
    assert!(live.stderr.contains("the original run was simulated"), "{}", live.full_output());
}

#[test]
fn the_directory_of_a_killed_run_can_be_checked() {
    assert_command(
        &Workspace::new(),
        "rashomon check 92e839f/test-killed 41b64f6/test-killed",
        3,
        &["2 unknown"],
    );
}
