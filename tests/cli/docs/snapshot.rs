//! Snapshots of the whole terminal output of commands, which are stored in `expected/`.

use std::fs;

use super::page;
use crate::support::CommandOutput;

/// The command that accepts the current output.
pub(super) const REMEDY: &str =
    "UPDATE_EXPECTED=1 cargo test --test cli docs::terminal_output -- --include-ignored";

pub(super) fn is_updating() -> bool {
    std::env::var_os("UPDATE_EXPECTED").is_some()
}

/// Returns the stored snapshot `name`, which is empty if there is none.
pub(super) fn read_snapshot(name: &str) -> String {
    fs::read_to_string(page(&file_of(name))).unwrap_or_default()
}

fn file_of(name: &str) -> String {
    format!("tests/cli/docs/expected/{name}.txt")
}

/// Asserts that `actual` is the snapshot `name`, or updates the snapshot on request.
#[track_caller]
pub(super) fn assert_snapshot(name: &str, actual: &str) {
    if is_updating() {
        fs::write(page(&file_of(name)), actual).expect("the snapshot is writable");
    }
    assert_same_text(&file_of(name), &read_snapshot(name), actual);
}

/// Asserts that `actual` is the text that `file` has for it.
#[track_caller]
pub(super) fn assert_same_text(file: &str, expected: &str, actual: &str) {
    assert!(
        actual == expected,
        "{file} has:\n{expected}\nbut the output is:\n{actual}\nTo accept it, run: {REMEDY}"
    );
}

/// Formats `command` with its exit code and all of its output.
pub(super) fn transcript(command: &str, output: &CommandOutput) -> String {
    let (stderr, stdout) = (masked(&output.stderr), masked(&output.stdout));
    let code = output.code().expect("no signal ended the command");
    format!("$ {command}\n--- stderr\n{stderr}--- stdout\n{stdout}--- exit code {code}\n")
}

/// Returns `text` without what depends on the clock or on the release.
pub(super) fn masked(text: &str) -> String {
    let lines = text.split_inclusive('\n').filter(|line| !is_periodic_progress(line));
    let mask_speed = |line: &str| match line.split_once(" virtual seconds in ") {
        Some((simulated, _)) => format!("{simulated} virtual seconds in [SPEED]\n"),
        None => line.to_owned(),
    };
    let text = String::from_iter(lines.map(mask_speed));
    without_timestamps(&text).replace(env!("CARGO_PKG_VERSION"), "[VERSION]")
}

/// Returns whether `line` is one that a slow campaign prints now and then: `3 of 9 runs, 1 violation`.
fn is_periodic_progress(line: &str) -> bool {
    let words = line.split_whitespace().filter(|word| !word.starts_with(char::is_numeric));
    matches!(Vec::from_iter(words)[..], ["of", "runs,", "violation" | "violations"])
}

/// Replaces the time at the start of a directory's name, such as `20261226T194132Z`.
fn without_timestamps(text: &str) -> String {
    const SHAPE: &str = "00000000T000000Z";
    let shape_of = |character: char| if character.is_ascii_digit() { '0' } else { character };
    let shapes = String::from_iter(text.chars().map(shape_of));
    let mut masked = text.to_owned();
    for (start, _) in shapes.rmatch_indices(SHAPE) {
        masked.replace_range(start..start + SHAPE.len(), "[TIME]");
    }
    masked
}

#[test]
fn only_what_varies_is_masked() {
    let kept = "9 simulated runs\nin 3 of 9 runs (12–65 %)\n3 violations of 1 kind in 9 runs\n";
    let varying = "1,200 of 2,000 runs, 1 violation\n12 virtual seconds in 0.09 s: 141x real time\n\
                   ✗ runs/20261226T194132Z-campaign, runs/20261226T194133Z-compare-1\n";
    let masks = "12 virtual seconds in [SPEED]\n✗ runs/[TIME]-campaign, runs/[TIME]-compare-1\n";
    assert_eq!(masked(&format!("{kept}{varying}")), format!("{kept}{masks}"));
}
