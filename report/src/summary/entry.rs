//! A kind of violation or a note in a summary, and the facts that are shown about it.

use std::path::Path;

use rashomon_harness::campaign::{Example, Trend};

use crate::campaign::short;
use crate::document::{Block, CodeKind, Row, Text};

/// Name of the HTML report in a run's directory.
pub(crate) const REPORT_FILE: &str = "report.html";
/// Name of the bug report in the directory of a finding's run.
pub const BUG_REPORT_FILE: &str = "finding.md";

/// A group of runs with the same outcome. Empty parts are not shown.
#[derive(Clone, Debug, Default)]
pub struct Entry {
    /// The heading in a terminal and in Markdown.
    pub title: String,
    /// The heading on a page.
    pub page_title: String,
    /// How the violation compares with an earlier campaign.
    pub trend: Option<Trend>,
    /// The first run of the group, which Markdown and a compact page show instead of `facts`.
    pub example: Option<Example>,
    /// The counterexample that a summary of only the first violation prints before its verdict.
    pub counterexample: String,
    /// The blocks that a detailed page shows before `facts`.
    pub introduction: Vec<Block>,
    /// The labelled facts, including the command that reproduces the outcome.
    pub facts: Vec<Fact>,
    /// The rows that tell a violation from others with the same symptom.
    pub identity: Vec<Row>,
    /// The entry for a file of known issues that matches the violation.
    pub known_issue: String,
}

impl Entry {
    /// Returns an entry that has the same heading in all outputs.
    pub(crate) fn titled(title: String) -> Self {
        Entry { page_title: title.clone(), title, ..Entry::default() }
    }

    /// Returns `title` after the entry's trend, as in `new: title`.
    pub(super) fn with_trend(&self, title: &str) -> String {
        self.trend.map_or(title.to_owned(), |trend| format!("{}: {title}", trend.as_str()))
    }
}

/// A labelled value. A terminal gets a brief form with paths, and a page a full one with links.
#[derive(Clone, Debug)]
pub struct Fact {
    pub(crate) terminal: Option<Row>,
    pub(crate) page: Option<Row>,
}

impl Fact {
    pub(crate) fn new(terminal: Row, page: Row) -> Self {
        Fact { terminal: Some(terminal), page: Some(page) }
    }

    /// Returns a fact that only a terminal shows.
    pub fn in_terminal(row: Row) -> Self {
        Fact { terminal: Some(row), page: None }
    }

    pub(crate) fn on_page(row: Row) -> Self {
        Fact { terminal: None, page: Some(row) }
    }

    pub(crate) fn only_in_terminal(self) -> Self {
        Fact { page: None, ..self }
    }

    pub(crate) fn only_on_page(self) -> Self {
        Fact { terminal: None, ..self }
    }

    /// Returns the explanation of the first run's verdict.
    pub(crate) fn example(why: &str) -> Self {
        Fact::new(Row::text("example", short(why)), Row::text("First", why))
    }

    /// Returns the command that reproduces a run.
    pub(crate) fn command(command: &str) -> Self {
        let code = Block::code(CodeKind::Command, command);
        Fact::new(Row::text("again", command), Row::new("Command", [code]))
    }

    /// Returns the report of the run in the directory `run`, if the run was kept. `report_path`
    /// returns the path that a terminal prints.
    pub(crate) fn report(run: Option<&str>, report_path: &dyn Fn(&str) -> String) -> Self {
        let link = run.map(|run| link_into_run(run, REPORT_FILE, REPORT_FILE));
        Fact::new(Row::lines("report", run.map(report_path)), Row::lines("Files", link))
    }

    /// Returns the log lines that identify a violation.
    pub(crate) fn logged(lines: &[String]) -> Self {
        let code = Block::code(CodeKind::Log, lines.join("\n"));
        let brief = lines.iter().map(|line| short(line));
        Fact::new(Row::lines("logged", brief), Row::new("Evidence", [code]))
    }

    /// Returns the steps of a fault schedule.
    pub(crate) fn schedule(steps: &[String], is_minimised: bool) -> Self {
        if steps.is_empty() {
            let none = "no faults";
            return Fact::new(Row::text("schedule", none), Row::text("Schedule", none));
        }
        let mut blocks = vec![Block::code(CodeKind::Log, steps.join("\n"))];
        if !is_minimised {
            let remark = "Not minimised, so some steps may be unnecessary.";
            blocks.push(Block::line(Text::small(remark)));
        }
        Fact::new(Row::lines("schedule", steps), Row::new("Schedule", blocks))
    }

    /// Returns the counterexample `proof`. A terminal gets at most `max_lines` of its diagram,
    /// which ends at the first empty line.
    pub(crate) fn counterexample(proof: &str, max_lines: usize) -> Self {
        let diagram = proof.lines().take_while(|line| !line.is_empty()).take(max_lines);
        let code = Block::code(CodeKind::Diagram, proof);
        Fact::new(Row::lines("", diagram), Row::new("Counterexample", [code]))
    }
}

/// Returns a link to `file` in the directory `run`, which is relative to the summary's directory.
pub(crate) fn link_into_run(run: &str, file: &str, label: &str) -> Text {
    Text::link_to_file(Path::new(run).join(file), label)
}
