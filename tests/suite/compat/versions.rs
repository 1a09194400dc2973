//! Stored files name their version, and stay usable when another version reads them.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::{Workspace, read};
use crate::support::Finished;

#[track_caller]
fn expect(workspace: &Workspace, command: &str, code: i32, texts: &[&str]) -> Finished {
    let run = workspace.shell(command);
    let has_texts = texts.iter().all(|text| run.everything().contains(text));
    assert!(run.code() == Some(code) && has_texts, "{command}: {}", run.everything());
    run
}

fn files_below(directory: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    let paths = paths.filter(|path| !path.is_symlink());
    paths.flat_map(|path| if path.is_dir() { files_below(&path) } else { vec![path] }).collect()
}

const SIZE: &str = "--nodes 3 --rate 20 --concurrency 2 --time-limit 2s";

/// Writes a simulated run, a comparison, a campaign, a shard and an index below `new`.
fn write_every_kind(workspace: &Workspace) {
    for command in [
        "sim --workload register --seed 1 --out new",
        "compare raft eventual --sim --seed 1 --out new",
        "campaign --sim --store raft --workload register --seeds 1..2 --out new/campaign",
        "sim --workload register --seeds 1..2 --shard 1/1 --out new/shards",
    ] {
        expect(workspace, &format!("rashomon {command} {SIZE}"), 0, &[]);
    }
    expect(workspace, "rashomon runs --out new", 0, &[]);
}

fn has_extension(path: &Path, extension: &str) -> bool {
    path.extension().is_some_and(|it| it == extension)
}

#[test]
fn every_stored_file_names_the_version() {
    let workspace = Workspace::new();
    write_every_kind(&workspace);
    let printed = workspace.shell("rashomon --version").stdout;
    let version = printed.trim().strip_prefix("rashomon ").unwrap();
    assert!(version.starts_with(env!("CARGO_PKG_VERSION")) && !version.starts_with("0.1."));
    let is_checkout = Path::new(env!("CARGO_MANIFEST_DIR")).join(".git").exists();
    assert!(version.contains('+') || !is_checkout, "{version} lacks the commit");
    let mut files = files_below(&workspace.bench.path().join("new"));
    files.retain(|path| has_extension(path, "json") || has_extension(path, "toml"));
    assert!(files.len() >= 12, "{files:?}");
    for file in files {
        assert!(read(&file).contains(version), "{}", file.display());
    }
}

#[test]
fn files_of_a_later_release_are_read_despite_unknown_fields() {
    let workspace = Workspace::new();
    write_every_kind(&workspace);
    let add_field = |json: &str| {
        let mut value: Value = serde_json::from_str(json).unwrap();
        for pointer in ["", "/plan", "/coverage", "/summary", "/work", "/guarantees/0"] {
            if let Some(Value::Object(object)) = value.pointer_mut(pointer) {
                object.insert("novelty".into(), 1.into());
            }
        }
        format!("{value}\n")
    };
    for file in files_below(&workspace.bench.path().join("new")) {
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
    let listed = expect(&workspace, "rashomon runs --out new", 0, &["sim-raft", "/eventual"]);
    assert_eq!(listed.stderr, "");
    expect(&workspace, "rashomon again new/*sim-raft*", 0, &["`novelty` of another release"]);
    expect(&workspace, "rashomon check new/*sim-raft*/history.jsonl", 0, &["VALID"]);
    expect(&workspace, "rashomon merge new/campaign", 0, &["2 runs"]);
    expect(&workspace, "rashomon merge new/shards", 0, &["no seed has a violation"]);

    let live = "cd 41b64f6/test-single-traced && sed -i.old 's/^kinds = /novelty = 1\\\nkinds = /' plan.toml";
    expect(&workspace, &format!("{live} && rashomon again ."), 0, &["`faults.drawn.novelty`"]);
}

#[test]
fn a_run_that_cannot_be_read_is_reported() {
    let command = "echo { >92e839f/test-raft/results.json && rashomon runs --out 92e839f";
    expect(&Workspace::new(), command, 0, &["92e839f/test-raft is skipped", "test-eventual"]);
}

#[test]
fn a_simulation_says_whether_it_replays_identically() {
    let workspace = Workspace::new();
    let same = expect(&workspace, "rashomon again 41b64f6/sim-stale-read", 1, &[]);
    assert!(!same.stderr.contains("note:"), "{}", same.stderr);
    let edit = "sed -i.old '7s/\"time\":/\"time\":1/' 41b64f6/sim-raft/history.jsonl";
    let notes = ["stored by rashomon 0.1.0, no longer replays identically", "from line 7 on"];
    expect(&workspace, &format!("{edit} && rashomon again 41b64f6/sim-raft"), 0, &notes);
}

#[test]
fn a_stored_violation_is_found_again_with_another_seed() {
    let workspace = Workspace::new();
    let texts = ["(leader completeness) no longer occurs with its own seed", "shows it with seed"];
    let run = expect(&workspace, "rashomon again 92e839f/sim-vote-unchecked --json", 1, &texts);
    let results: Value = serde_json::from_str(&run.stdout).unwrap();
    let again = expect(&workspace, results["reproduce"].as_str().unwrap(), 1, &[]);
    assert!(!again.stderr.contains("note:"), "{}", again.stderr);
}

#[test]
fn a_stored_violation_that_is_gone_is_never_valid() {
    let workspace = Workspace::new();
    expect(&workspace, "rashomon sim --scenario 92e839f/shrunk.toml --out old", 1, &[]);
    // As if the bug had been fixed.
    let fix = "sed -i.old '/^bug = /d' old/latest/scenario.toml";
    expect(&workspace, &format!("{fix} && rashomon again old/latest"), 3, &["did not recur"]);
    // A scenario alone is a regression test, which passes without its bug.
    expect(&workspace, "rashomon sim --scenario old/latest/scenario.toml", 0, &[]);
}

#[test]
fn no_command_passes_over_a_stored_violation_in_silence() {
    let run = "92e839f/sim-vote-unchecked";
    for (command, code, text) in [
        (format!("sim --scenario {run}/scenario.toml"), 1, "shows it with seed"),
        (format!("check {run}"), 0, "the history does not show: leader completeness"),
        (format!("report {run}/history.jsonl -o page.html"), 0, "the history does not show"),
        ("runs --out 92e839f".to_owned(), 0, "leader completeness (invariant)"),
    ] {
        expect(&Workspace::new(), &format!("rashomon {command}"), code, &[text]);
    }
    let live = Workspace::new().shell("rashomon again 92e839f/sim-eventual/plan.toml");
    assert!(live.stderr.contains("this run was simulated"), "{}", live.everything());
}

#[test]
fn the_directory_of_a_killed_run_can_be_checked() {
    expect(
        &Workspace::new(),
        "rashomon check 92e839f/test-killed 41b64f6/test-killed",
        0,
        &["2 valid"],
    );
}
