//! The notes about what did not count as a violation: known issues, violations that a fault
//! excuses, and fatal log lines in valid runs.

use rashomon_harness::figures::many;
use rashomon_harness::hunt::{FatalLine, WaivedFinding};
use rashomon_harness::triage::Leftovers;

use super::{Entry, Fact, Note, REPORT_FILE, Topic, link_into_run};
use crate::campaign::short;
use crate::document::{Block, CodeKind, Row};

/// Returns the notes about `leftovers`. `report_path` returns the path of a run's report.
pub(crate) fn notes(leftovers: &Leftovers, report_path: &dyn Fn(&str) -> String) -> Vec<Note> {
    let waived = leftovers.waived.iter().map(|waived| waived_note(waived, report_path));
    let fatal = leftovers.fatal_lines.iter().map(|fatal| fatal_line_note(fatal, report_path));
    waived.chain(fatal).chain(unmatched_note(&leftovers.unmatched_known_issues)).collect()
}

fn waived_note(waived: &WaivedFinding, report_path: &dyn Fn(&str) -> String) -> Note {
    let label = if waived.is_known_issue { "Known issue" } else { "Waived" };
    let title = format!("{}, seen in {}", waived.name, many(waived.seen, "run"));
    let entry = Entry {
        title: format!("{label}: {title}"),
        page_title: title,
        facts: vec![
            Fact::on_page(Row::text("Reason", &waived.reason)),
            Fact::example(&waived.why),
            Fact::in_terminal(Row::text("waived", &waived.reason)),
            Fact::command(&waived.command),
            Fact::report(waived.run.as_deref(), report_path),
        ],
        ..Entry::default()
    };
    Note { topic: Topic::Waived, entry }
}

fn fatal_line_note(fatal: &FatalLine, report_path: &dyn Fn(&str) -> String) -> Note {
    let (run, runs) = (fatal.run.as_deref(), many(fatal.seen, "run"));
    let link = run.map(|run| Block::line(link_into_run(run, REPORT_FILE, REPORT_FILE)));
    let line_and_link = [Block::code(CodeKind::Log, &fatal.line)].into_iter().chain(link);
    let entry = Entry {
        title: format!("Fatal log line in {runs} without a violation"),
        facts: vec![
            Fact::new(
                Row::text("logged", short(&fatal.line)),
                Row::new(format!("In {runs}"), line_and_link),
            ),
            Fact::report(run, report_path).only_in_terminal(),
        ],
        ..Entry::default()
    };
    Note { topic: Topic::FatalLine, entry }
}

fn unmatched_note(names: &[String]) -> Option<Note> {
    if names.is_empty() {
        return None;
    }
    let topic = Topic::UnmatchedIssues;
    let advice = "check their conditions, or remove those that are fixed";
    let entry = Entry {
        title: format!("{}; {advice}", topic.heading()),
        introduction: vec![Block::list(names)],
        facts: vec![Fact::in_terminal(Row::lines("unmatched", names))],
        ..Entry::default()
    };
    Some(Note { topic, entry })
}
