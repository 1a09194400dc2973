//! The notes about what did not count as a violation: known issues, violations that a fault
//! excuses, and fatal log lines in valid runs.

use std::path::{Path, PathBuf};
use std::slice;

use rashomon_harness::internal::text::figures::many;
use rashomon_search::triage::waived::{FatalLine, WaivedGroup};

use super::entry::Entry;
use super::fact::Fact;
use super::{Note, Topic};

/// Returns the notes about the `waived` violations, the `fatal` lines, and the names of the
/// `unmatched` known issues. `report_path` returns the path of a run's report.
pub(crate) fn notes(
    waived: &[WaivedGroup],
    fatal: &[FatalLine],
    unmatched: &[String],
    report_path: &dyn Fn(&str) -> String,
) -> Vec<Note> {
    let waived = waived.iter().map(|waived| waived_note(waived, report_path));
    let fatal = fatal.iter().map(|fatal| fatal_line_note(fatal, report_path));
    waived.chain(fatal).chain(unmatched_note(unmatched)).collect()
}

fn waived_note(waived: &WaivedGroup, report_path: &dyn Fn(&str) -> String) -> Note {
    let label = match waived {
        WaivedGroup { is_known_issue: true, .. } => "Known issue",
        WaivedGroup { is_evidence: true, .. } => "Suspicious",
        _ => "Waived",
    };
    let report = waived.run.as_deref().map(report_path).map(PathBuf::from);
    let directory = report.as_deref().filter(|path| path.is_file()).and_then(Path::parent);
    let entry = Entry {
        label: label.into(),
        facts: vec![
            Fact::example(&waived.why),
            Fact::text("reason", &waived.reason),
            Fact::command_of_run(&waived.command, directory),
            Fact::report(waived.run.as_deref(), report_path),
        ],
        ..Entry::titled(&waived.name, format!("seen in {}", many(waived.seen, "run")))
    };
    Note { topic: Topic::Waived, entry }
}

fn fatal_line_note(fatal: &FatalLine, report_path: &dyn Fn(&str) -> String) -> Note {
    let frequency = format!("in {} without a violation", many(fatal.seen, "run"));
    let entry = Entry {
        facts: vec![
            Fact::logged(slice::from_ref(&fatal.line)),
            Fact::report(fatal.run.as_deref(), report_path),
        ],
        ..Entry::titled("Fatal log line", frequency)
    };
    Note { topic: Topic::FatalLine, entry }
}

fn unmatched_note(names: &[String]) -> Option<Note> {
    let title = format!(
        "{} matched nothing; check the conditions, or remove what is fixed",
        many(names.len(), "known issue")
    );
    let facts = vec![Fact::lines("unmatched", names.iter().cloned())];
    let entry = Entry { facts, ..Entry::titled(title, "") };
    (!names.is_empty()).then_some(Note { topic: Topic::UnmatchedIssues, entry })
}
