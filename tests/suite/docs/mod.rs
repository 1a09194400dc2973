//! The manual matches the product: its generated parts are current, and its first commands work.
//!
//! `RASHOMON_UPDATE_DOCS=1 cargo test --features schema --test suite docs::generated` rewrites the
//! generated parts.

mod generated_schemas;
mod paths;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use rashomon_prerequisite::IS_SLOW_TIER;
use rashomon_report::terminal::Look;

use crate::support::{TestDir, search_path};

const BINARY: &str = env!("CARGO_BIN_EXE_rashomon");
const BEGIN: &str = "<!-- generated: begin -->\n";
const END: &str = "<!-- generated: end -->\n";

fn page(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(name)
}

fn stdout(dir: &TestDir, arguments: &[&str]) -> String {
    let run = dir.rashomon(arguments);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    run.stdout
}

/// Asserts that the generated part of the page `name` is `expected`, or updates it on request.
fn assert_generated(name: &str, expected: &str) {
    let text = fs::read_to_string(page(name)).expect("the page exists");
    let (before, rest) = text.split_once(BEGIN).expect("the page has a generated part");
    let (actual, after) = rest.split_once(END).expect("the generated part ends");
    if std::env::var_os("RASHOMON_UPDATE_DOCS").is_some() {
        fs::write(page(name), [before, BEGIN, expected, END, after].concat()).expect("writable");
    } else {
        let remedy =
            "RASHOMON_UPDATE_DOCS=1 cargo test --features schema --test suite docs::generated";
        assert!(actual == expected, "{name} is out of date; run: {remedy}");
    }
}

/// Appends the help of `command` to `out`, followed by that of each of its subcommands.
fn append_help(dir: &TestDir, command: &[&str], out: &mut String) {
    // A fixed width, because the help would otherwise wrap to the developer's terminal.
    let run =
        dir.spawn(Command::new(BINARY).args(command).arg("--help").env("COLUMNS", "100")).finish();
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    let lines: Vec<&str> = run.stdout.lines().map(str::trim_end).collect();
    let title = [&["rashomon"], command].concat().join(" ");
    *out += &format!("\n## {title}\n\n```text\n{}\n```\n", lines.join("\n"));

    let is_list = |section: &&[&str]| match command {
        [] => section[0].ends_with(':'),
        _ => section[0] == "Commands:",
    };
    let sections = lines.split(|line| line.is_empty()).filter(|section| !section.is_empty());
    let lists = sections.take_while(|section| section[0] != "Options:").filter(is_list);
    for line in lists.flat_map(|section| &section[1..]) {
        let name = line.strip_prefix("  ").and_then(|entry| entry.split(' ').next());
        if let Some(name) = name.filter(|name| !name.is_empty() && *name != "help") {
            append_help(dir, &[command, &[name]].concat(), out);
        }
    }
}

#[test]
fn generated_command_reference_is_current() {
    let mut reference = String::new();
    append_help(&TestDir::new(), &[], &mut reference);
    for command in ["test", "hunt", "zoo", "maelstrom test"] {
        assert!(reference.contains(&format!("\n## rashomon {command}\n")), "{command} is missing");
    }
    assert_generated("docs/cli.md", &(reference + "\n"));
}

#[test]
fn generated_glossary_is_current() {
    let topics = stdout(&TestDir::new(), &["explain", "--json"]);
    let mut topics: Vec<(String, String)> = serde_json::from_str(&topics).expect("pairs of text");
    topics.sort_by_key(|(names, _)| names.to_lowercase());
    let entry = |(names, definition): &(String, String)| {
        let term = names.split(", ").next().unwrap_or_default();
        let wrapped = Look { width: Some(120), ..Look::default() }
            .paragraph(&format!("**{term}**: {}", definition.replace('<', "&lt;")));
        format!("- {}", wrapped.trim_start())
    };
    let entries: String = topics.iter().map(entry).collect();
    assert_generated("docs/concepts.md", &format!("\n{entries}\n"));
}

/// Runs, in one directory, the commands of each code block that follows a `<!-- tested -->` line.
/// Returns their number.
///
/// A command must exit with 0, or with 1 if its comment contains "exit code 1". On a busy machine,
/// a live run may instead be inconclusive (3) or miss its planted bug (0). Other tests check that
/// planted bugs are found.
fn run_tested_commands(name: &str) -> usize {
    let text = fs::read_to_string(page(name)).expect("the page exists");
    let blocks = text.split("<!-- tested -->\n```console\n").skip(1);
    let lines = blocks.flat_map(|rest| rest.lines().take_while(|line| *line != "```"));
    let binaries = Path::new(BINARY).parent().expect("a directory").display();
    let path = format!("{binaries}:{}", search_path().display());
    let (dir, mut commands, mut last_live_code) = (TestDir::new(), 0, 0);
    for line in lines.filter_map(|line| line.strip_prefix("$ ")) {
        // Cargo has already built the binary that these lines would build.
        let line = match line.strip_prefix("cargo run ").and_then(|rest| rest.split_once("-- ")) {
            Some((_, arguments)) => format!("rashomon {arguments}"),
            None if line.starts_with("cargo ") => continue,
            None => line.to_owned(),
        };
        if line.contains(".toml") && !cfg!(target_os = "linux") {
            rashomon_prerequisite::missing("Linux, to start the nodes of a store file");
            continue;
        }
        let script = if IS_SLOW_TIER { line.clone() } else { cheap_form(&line) };
        let run = dir.spawn(Command::new("sh").args(["-c", &script]).env("PATH", &path)).finish();
        let (code, expected) = (run.code().unwrap_or(-1), i32::from(line.contains("exit code 1")));
        let accepted = match line.split(' ').nth(1) {
            Some("test" | "hunt") => {
                last_live_code = code;
                vec![expected, 0, 3]
            }
            Some("check") => vec![last_live_code],
            _ => vec![expected],
        };
        assert!(accepted.contains(&code), "{name}: {line}\n{}", run.full_output());
        if line.contains("--sim --seed") {
            let mut shown = run.stdout.lines().filter(|line| !line.starts_with("report"));
            assert!(shown.all(|line| text.contains(line)), "{name} differs from:\n{}", run.stdout);
        }
        commands += 1;
    }
    commands
}

/// Lowers the load and length of a live run, where the command `line` leaves them at their defaults.
fn cheap_form(line: &str) -> String {
    let Some(arguments) = line.strip_prefix("rashomon test") else { return line.to_owned() };
    let defaults = [("--rate", "40"), ("--time-limit", "4s")];
    let added = defaults.into_iter().filter(|(flag, _)| !arguments.contains(flag));
    let added: String = added.map(|(flag, value)| format!(" {flag} {value}")).collect();
    format!("rashomon test{added}{arguments}")
}

#[test]
fn the_quick_commands_of_the_readme_work() {
    assert!(run_tested_commands("README.md") >= 3);
}

#[test]
fn the_commands_of_the_tutorial_work() {
    assert!(run_tested_commands("docs/tutorial.md") >= 6);
}
