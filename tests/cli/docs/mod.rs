//! The manual matches the product: its generated parts are current, and its first commands work.
//!
//! `RASHOMON_UPDATE_DOCS=1 cargo test --test cli docs::generated` rewrites the
//! generated parts.

mod layers;
mod paths;
mod screen;
mod snapshot;
mod terminal_output;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use rashomon_report::internal::document::look::Look;

use crate::support::TestDir;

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
        let remedy = "RASHOMON_UPDATE_DOCS=1 cargo test --test cli docs::generated";
        assert!(actual == expected, "{name} is out of date; run: {remedy}");
    }
}

/// Appends the help of `command` to `out`, followed by that of each of its subcommands.
fn append_help(dir: &TestDir, command: &[&str], out: &mut String) {
    // A fixed width, because the help would otherwise wrap to the developer's terminal, which
    // the standard input also leads to.
    let mut help = Command::new(BINARY);
    help.args(command).arg("--help").env("COLUMNS", "100").stdin(Stdio::null());
    let run = dir.spawn(&mut help).finish();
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
            .indented(&format!("**{term}**: {}", definition.replace('<', "&lt;")))
            .into_ansi();
        format!("- {}", wrapped.trim_start())
    };
    let entries: String = topics.iter().map(entry).collect();
    assert_generated("docs/concepts.md", &format!("\n{entries}\n"));
}
