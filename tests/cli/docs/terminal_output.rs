//! The commands in the README and the tutorial work, and the whole output of each deterministic one
//! is as expected. So is that of campaigns with none, one and several kinds of violation.
//!
//! CONTRIBUTING.md says how to update the snapshots.

use std::fs;
use std::path::Path;
use std::process::Command;

use rashomon_prerequisite::IS_SLOW_TIER;

use super::snapshot::{
    REMEDY, assert_same_text, assert_snapshot, is_updating, masked, read_snapshot, transcript,
};
use super::{BINARY, page};
use crate::support::{CommandOutput, Need, TestDir};

/// The line before a code block whose commands are run.
const TESTED: &str = "<!-- tested -->\n";
/// The options that keep a simulated run short.
const SHORT: &str = "--time-limit 4s --rate 30";

/// A command in a page.
pub(super) struct Example<'a> {
    /// The shell command, with its comment.
    pub(super) line: String,
    /// The output that the page shows, which may be empty.
    shown: &'a str,
    /// Whether the command is in a code block that follows [`TESTED`].
    pub(super) is_tested: bool,
}

/// Returns the commands in the code blocks of `text`, and the `rashomon` commands in its inline code.
pub(super) fn examples(text: &str) -> Vec<Example<'_>> {
    let (mut found, mut is_tested) = (Vec::new(), false);
    // Splitting at fences yields prose and code alternately, as does splitting prose at backticks.
    for (index, part) in text.split("```").enumerate() {
        if index % 2 == 0 {
            let spans = part.split('`').skip(1).step_by(2);
            for span in spans.filter(|span| span.starts_with("rashomon ")) {
                found.push(Example { line: span.replace('\n', " "), shown: "", is_tested: false });
            }
            is_tested = part.ends_with(TESTED);
            continue;
        }
        for prompt in part.split("\n$ ").skip(1) {
            let (line, shown) = prompt.split_once('\n').unwrap_or((prompt, ""));
            // Cargo has already built the binary that these lines would build.
            let cargo_run = line.strip_prefix("cargo run ").and_then(|rest| rest.split_once("-- "));
            let line = match cargo_run {
                Some((_, arguments)) => format!("rashomon {arguments}"),
                None if line.starts_with("cargo ") => continue,
                None => line.strip_prefix("target/debug/").unwrap_or(line).to_owned(),
            };
            found.push(Example { line, shown: shown.trim_end(), is_tested });
        }
    }
    found
}

/// Decides which commands of a sequence always have the same output.
#[derive(Default)]
pub(super) struct Determinism {
    is_latest_simulated: bool,
}

impl Determinism {
    /// Returns the next command `line` with the options that fix its seed and the order of its runs.
    /// Returns `None` if its output depends on real processes, the machine or the reader's files.
    pub(super) fn fixed_form(&mut self, line: &str) -> Option<String> {
        let line = line.split(" #").next()?.trim_end();
        let words = Vec::from_iter(line.strip_prefix("rashomon ")?.split_whitespace());
        let is_deterministic = match words[0] {
            "explain" | "init" | "list" | "sim" => true,
            "campaign" | "compare" | "hunt" | "test" => {
                self.is_latest_simulated = words.contains(&"--sim");
                self.is_latest_simulated
            }
            "check" | "merge" | "report" => {
                self.is_latest_simulated && line.contains("runs/latest")
            }
            "doctor" | "maelstrom" | "serve" => false,
            other => panic!("say here whether the output of `rashomon {other}` is deterministic"),
        };
        let options = match words[0] {
            "compare" | "hunt" if !words.contains(&"--seed") => " --seed 1",
            "campaign" if !words.contains(&"--jobs") => " --jobs 1",
            _ => "",
        };
        is_deterministic.then(|| format!("{line}{options}"))
    }
}

/// Returns a command that runs `script` with the binary on its path.
pub(super) fn shell(dir: &TestDir, script: &str) -> Command {
    let binaries = Path::new(BINARY).parent().expect("a directory").display();
    let path = format!("{binaries}:{}", dir.search_path().display());
    let mut command = Command::new("sh");
    command.args(["-c", script]).env("PATH", &path);
    command
}

pub(super) fn run_in_shell(dir: &TestDir, script: &str) -> CommandOutput {
    dir.spawn(&mut shell(dir, script)).finish()
}

/// Runs the tested commands of the page `name` in one directory, and asserts that there are at least
/// `count_min`. Returns the transcript of the deterministic ones.
///
/// A command must exit with 0, or with 1 if its comment contains "exit code 1".
fn run_tested_commands(dir: &TestDir, name: &str, count_min: usize) -> Option<String> {
    let text = fs::read_to_string(page(name)).expect("the page exists");
    let tested = Vec::from_iter(examples(&text).into_iter().filter(|example| example.is_tested));
    assert!(tested.len() >= count_min, "{name} has only {} tested commands", tested.len());
    let mut determinism = Determinism::default();
    let mut transcripts = Vec::new();
    for Example { line, shown, .. } in tested {
        let expected = i32::from(line.contains("exit code 1"));
        if let Some(command) = determinism.fixed_form(&line) {
            let run = run_in_shell(dir, &command);
            assert_eq!(run.code(), Some(expected), "{name}: {line}\n{}", run.full_output());
            assert_shown(name, shown, run.stdout.trim_end());
            transcripts.push(transcript(&command, &run));
            continue;
        }
        let run = run_in_shell(dir, &live_form(&line, expected));
        if run.was_starved() {
            return None;
        }
        assert_eq!(run.code(), Some(expected), "{name}: {line}\n{}", run.full_output());
        // A built-in store may miss its failover in the shortened run.
        if expected == 0 && line.contains(".toml") {
            let is_remark = |line: &str| line.starts_with("warning") || line.starts_with("note");
            assert!(!run.full_output().lines().any(is_remark), "{line}\n{}", run.full_output());
        }
    }
    Some(transcripts.join("\n"))
}

/// Asserts that the output which the page `name` has `shown`, if any, is `stdout`. Updates the page on
/// request.
fn assert_shown(name: &str, shown: &str, stdout: &str) {
    if shown.is_empty() || masked(shown) == masked(stdout) {
        return;
    }
    if is_updating() {
        let text = fs::read_to_string(page(name)).expect("the page exists");
        fs::write(page(name), text.replacen(shown, stdout, 1)).expect("the page is writable");
    } else {
        assert_same_text(name, &masked(shown), &masked(stdout));
    }
}

/// Returns the form of the command `line` that gives the exit code `expected` even on a busy machine.
/// A search for a violation ends when it finds one, and only a hang reaches its time limit.
pub(super) fn live_form(line: &str, expected: i32) -> String {
    let mut words = shlex::split(line).expect("a shell command");
    let options: &[&str] = match (&*words[0], &*words[1], expected) {
        ("rashomon", "test", 1) => &["--until-violation", "--time-limit 3m"],
        ("rashomon", "hunt", 1) => &["--until-violation", "--time-budget 3m"],
        ("rashomon", "test", _) if !IS_SLOW_TIER => &["--rate 40", "--time-limit 20s"],
        _ => return line.to_owned(),
    };
    for option in options {
        let option: Vec<String> = option.split(' ').map(str::to_owned).collect();
        if let Some(given) = words.iter().position(|word| *word == option[0]) {
            words.drain(given..given + option.len());
        }
        words.extend(option);
    }
    shlex::try_join(words.iter().map(String::as_str)).expect("no word has a NUL")
}

/// Returns the deterministic commands that the README and the tutorial have outside tested blocks.
fn other_commands() -> Vec<String> {
    let mut commands = Vec::new();
    for name in ["README.md", "docs/tutorial.md"] {
        let text = fs::read_to_string(page(name)).expect("the page exists");
        let others = examples(&text).into_iter().filter(|example| !example.is_tested);
        let mut determinism = Determinism::default();
        commands.extend(others.filter_map(|example| determinism.fixed_form(&example.line)));
    }
    commands
}

/// Runs `commands` in one new directory, and returns their transcript.
fn run_all(commands: &[String]) -> String {
    let dir = TestDir::new();
    let run = |command: &String| transcript(command, &run_in_shell(&dir, command));
    Vec::from_iter(commands.iter().map(run)).join("\n")
}

#[test]
fn the_quick_commands_of_the_readme_work() {
    let Some(transcript) = run_tested_commands(&TestDir::new(), "README.md", 3) else { return };
    assert_snapshot("readme", &transcript);
    let readme = fs::read_to_string(page("README.md")).expect("the page exists");
    let (_, rest) = readme.rsplit_once("```text\n").expect("the comparison's table");
    let (table, _) = rest.split_once("```").expect("the table ends");
    assert!(transcript.contains(table), "copy the README's table from:\n{transcript}");
}

#[test]
#[ignore = "gate"]
fn the_commands_of_the_tutorial_work() {
    let Some(dir) = TestDir::with(&[Need::Sandbox, Need::Python]) else { return };
    let Some(transcript) = run_tested_commands(&dir, "docs/tutorial.md", 6) else { return };
    assert_snapshot("tutorial", &transcript);
}

#[test]
#[ignore = "slow tier"]
fn the_other_commands_of_both_pages() {
    assert_snapshot("other-commands", &run_all(&other_commands()));
}

#[test]
fn the_slow_tier_has_a_snapshot_of_every_other_command() {
    let (commands, snapshot) = (other_commands(), read_snapshot("other-commands"));
    assert!(commands.iter().any(|command| command.starts_with("rashomon campaign --sim")));
    let stored = Vec::from_iter(snapshot.lines().filter_map(|line| line.strip_prefix("$ ")));
    // During an update, the slow test may not have written its snapshot yet.
    assert!(is_updating() || stored == commands, "expected {commands:#?}; run: {REMEDY}");
    let readme = fs::read_to_string(page("README.md")).expect("the page exists");
    let (_, rest) = readme.split_once("```text\n").expect("the campaign's summary");
    let (summary, _) = rest.split_once("```").expect("the summary ends");
    for line in summary.lines() {
        let is_real = snapshot.lines().any(|real| real.starts_with(line.trim_end_matches(" …")));
        assert!(is_updating() || is_real, "the README's campaign does not print: {line}");
    }
}

#[test]
fn a_campaign_without_a_violation() {
    let output = run_all(&[format!("rashomon campaign --sim {SHORT} --seeds 1..3 --jobs 1")]);
    assert!(output.contains("\nVALID "), "{output}");
    assert_snapshot("campaign-valid", &output);
}

#[test]
#[ignore = "gate"]
fn a_campaign_with_one_kind_of_violation() {
    let Some(output) = run_tested_commands(&TestDir::new(), "docs/campaigns.md", 1) else { return };
    assert!(output.contains(" of 1 kind in "), "{output}");
    assert_snapshot("campaign-one-kind", &output);
}

#[test]
#[ignore = "slow tier"]
fn a_campaign_with_several_kinds_of_violation() {
    let stores = "--store raft,single --bug stale-read,amnesia";
    let output =
        run_all(&[format!("rashomon campaign --sim {stores} {SHORT} --seeds 5..6 --jobs 1")]);
    assert!(output.contains(" kinds in "), "{output}");
    assert_snapshot("campaign-several-kinds", &output);
}

#[test]
fn a_range_of_seeds_without_and_with_violations() {
    let valid =
        format!("rashomon sim --workload register --nemesis partition {SHORT} --seeds 1..3");
    let violating = format!("{valid} --bug stale-read --keep-going");
    let output = run_all(&[valid, violating]);
    assert!(output.contains("\nVALID ") && output.contains("\nVIOLATION "), "{output}");
    assert_snapshot("seeds", &output);
}
