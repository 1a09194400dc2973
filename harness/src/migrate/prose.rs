//! The facts that formats 1 to 8 held only as text: in figures, messages and observed effects.

use std::sync::LazyLock;

use rashomon_checker::internal::verdict::process_exit::ProcessExit;
use regex::Regex;
use serde_json::{Value, json};

use super::JsonObject;
use crate::notes::note::{Note, NoteKind};
use crate::notes::observation::Observation;

/// The start of each line of `figures` that has no label, with its kind.
const UNLABELLED_FIGURES: [(&str, NoteKind); 6] = [
    ("the nodes' data is kept in nodes/*/data", NoteKind::NodeData),
    ("clients use", NoteKind::Services),
    ("these differ from Docker", NoteKind::Scope),
    ("the seed chose these internal options:", NoteKind::Settings),
    ("these faults applied throughout the simulation:", NoteKind::Background),
    ("the seed set the clocks ahead by these offsets:", NoteKind::Clocks),
];

/// The words that every warning of a kind contained, with the kind and the name of its note.
const WARNINGS: [(&str, NoteKind, Option<&str>); 9] = [
    ("so this run tested little", NoteKind::Unavailable, None),
    ("these faults never took effect", NoteKind::UnusedFaults, None),
    ("use a longer --time-limit", NoteKind::UnusedFaults, Some("sequence")),
    ("failover was not tested", NoteKind::MissedFailover, None),
    ("writes did not recover", NoteKind::UnwritableKeys, None),
    ("never reached or never true", NoteKind::SkippedTests, Some("assertions")),
    ("the `finally_` commands did not run", NoteKind::SkippedTests, Some("finally")),
    ("the machine was busy, which distorts", NoteKind::BusyMachine, None),
    ("no passing execution spanned", NoteKind::UntestedDurability, None),
];

/// Returns the notes for `figures`, a list of lines.
pub(super) fn notes_of_figures(figures: &Value) -> Value {
    let lines = figures.as_array().into_iter().flatten().filter_map(Value::as_str);
    json!(lines.map(note_of_figure).collect::<Vec<_>>())
}

fn note_of_figure(line: &str) -> Note {
    if let Some(text) = line.strip_prefix("warning: ") {
        return note_of_warning(text);
    }
    if let Some(text) = line.strip_prefix("note: ") {
        return Note::new(NoteKind::Scope, text);
    }
    if let Some(text) = line.strip_prefix("response ") {
        return Note::new(NoteKind::Response, text);
    }
    let found = UNLABELLED_FIGURES.iter().find(|(start, _)| line.starts_with(start));
    Note::new(found.map_or(NoteKind::Measurement, |(_, kind)| *kind), line)
}

/// Returns the note for a warning with this `text`.
pub(super) fn note_of_warning(text: &str) -> Note {
    if let Some((_, kind, name)) = WARNINGS.iter().find(|(words, ..)| text.contains(words)) {
        return Note { kind: *kind, name: name.map(str::to_owned), text: text.to_owned() };
    }
    // Warnings about the same matter share the words before a colon, a number or a quotation.
    let starts_details = |character: char| matches!(character, ':' | '`' | '0'..='9');
    let first_letter = text.find(char::is_alphabetic).unwrap_or(0);
    let topic = text[first_letter..].split(starts_details).next().unwrap_or_default();
    Note::setup(topic.trim_end(), text)
}

/// Returns the fact in the `observed` effect of a fault of this `kind`, if there is one.
pub(super) fn observation(kind: &str, observed: &str) -> Option<Observation> {
    if let Some(stack) = observed.strip_prefix("stack: ") {
        return Some(Observation::Stack(stack.split(" < ").map(str::to_owned).collect()));
    }
    if let Some(steps) = observed.strip_prefix("steps left: ") {
        return steps.parse().ok().map(Observation::StepsLeft);
    }
    match observed {
        "the stack is unknown" => Some(Observation::Stack(Vec::new())),
        "its nodes are no members any more" => Some(Observation::NodesLeft),
        // The simulator's random power losses, which record no such fact, have no other words.
        _ if kind == "power-loss" && observed.contains("; the power loss discarded no data") => {
            Some(Observation::DiscardedNothing)
        }
        _ => None,
    }
}

/// Adds to a finding or a violation how its node ended, which its `message` says.
pub(super) fn add_exit(problem: &mut JsonObject, message: &str) {
    static EXIT: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"(status|signal) (\d+)").expect("a valid pattern"));
    if let Some(found) = EXIT.captures(message)
        && let Ok(number) = found[2].parse()
    {
        let is_status = &found[1] == "status";
        let exit =
            if is_status { ProcessExit::Status(number) } else { ProcessExit::Signal(number) };
        problem.insert("exit".into(), json!(exit));
    }
    if message.contains(" while it was being stopped") {
        problem.insert("during_stop".into(), true.into());
    }
}

/// Returns an upper bound of the time at the start of `message`, in nanoseconds.
pub(super) fn stated_time_ns(message: &str) -> Option<u64> {
    const ROUNDING_SECONDS: f64 = 0.05;
    let seconds: f64 = message.strip_prefix("at ")?.split_once(" s")?.0.parse().ok()?;
    Some(((seconds + ROUNDING_SECONDS) * 1e9).round() as u64)
}

/// Returns whether `line`, of a finding's details, is meant to be pasted into a file or a command.
pub(super) fn is_declaration(line: &str) -> bool {
    line.starts_with("expected_exits = ") || line.starts_with("--unavailable '")
}
