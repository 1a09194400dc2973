//! The labelled facts of an entry. A fact holds its whole value, and each output decides how much of
//! it to show.

use std::path::{Path, PathBuf};

use rashomon_checker::internal::common::text::quote_path;
use rashomon_harness::internal::text::figures::{count, many};
use rashomon_search::triage::associations::{Association, Factor};

use super::entry::REPORT_FILE;
use crate::document::text::Text;
use crate::document::{Block, CodeKind, Row};

/// A labelled value. One without any lines is not shown.
#[derive(Clone, Debug)]
pub struct Fact {
    pub(super) label: &'static str,
    pub(super) value: Value,
    /// Whether a terminal shows the fact only with `--verbose`.
    pub(super) is_detail: bool,
}

#[derive(Clone, Debug)]
pub(super) enum Value {
    /// Sentences, each of which starts a line.
    Prose(Vec<String>),
    /// Log lines, the most important first.
    Log(Vec<String>),
    /// An error message. Its last line often has the cause.
    Error(String),
    /// A counterexample. Its diagram ends at the first empty line.
    Diagram(String),
    /// The steps of a fault schedule.
    Steps {
        steps: Vec<String>,
        is_minimised: bool,
    },
    /// A shell command, and a short one with the same effect.
    Command {
        text: String,
        alternative: Option<String>,
    },
    Links(Vec<Link>),
}

/// A file in the directory of a run.
#[derive(Clone, Debug)]
pub(crate) struct Link {
    /// The file's path from the summary's directory.
    pub(crate) file: PathBuf,
    /// The text of the link on a page.
    pub(crate) label: String,
    /// The text in a terminal, which has the file's path.
    pub(crate) path: String,
}

impl Fact {
    fn new(label: &'static str, value: Value) -> Self {
        Fact { label, value, is_detail: false }
    }

    /// Returns a fact of one sentence.
    pub fn text(label: &'static str, text: impl Into<String>) -> Self {
        Fact::lines(label, Some(text.into()).filter(|text| !text.is_empty()))
    }

    /// Returns a fact of any number of sentences.
    pub(crate) fn lines(label: &'static str, lines: impl IntoIterator<Item = String>) -> Self {
        Fact::new(label, Value::Prose(lines.into_iter().collect()))
    }

    /// Leaves the fact out of a terminal's summary, unless it is verbose.
    #[must_use]
    pub(crate) fn into_detail(self) -> Self {
        Fact { is_detail: true, ..self }
    }

    /// Returns the explanation of the first run's verdict.
    pub fn example(why: impl Into<String>) -> Self {
        Fact::text("example", why)
    }

    /// Returns the reason why the first run has no verdict.
    pub(crate) fn error(message: String) -> Self {
        Fact::new("example", Value::Error(message))
    }

    /// Returns the counterexample `proof`.
    pub fn counterexample(proof: &str) -> Self {
        Fact::new("counterexample", Value::Diagram(proof.to_owned()))
    }

    /// Returns the log lines that identify a violation.
    pub(crate) fn logged(lines: &[String]) -> Self {
        Fact::new("logged", Value::Log(lines.to_vec()))
    }

    /// Returns the conditions under which a violation is more frequent.
    pub fn associations(associations: &[Association]) -> Self {
        Fact::lines("failed in", associations.iter().map(describe_association))
    }

    /// Returns the steps of a fault schedule.
    pub(crate) fn schedule(steps: &[String], is_minimised: bool) -> Self {
        match steps {
            [] => Fact::text("schedule", "no scheduled faults"),
            _ => Fact::new("schedule", Value::Steps { steps: steps.to_vec(), is_minimised }),
        }
    }

    /// Returns the command that reproduces a run.
    pub fn command(command: &str) -> Self {
        Fact::command_of_run(command, None)
    }

    /// Like [`Fact::command`]. If the command is very long, a terminal shows the one that repeats
    /// the run in `directory`.
    pub(crate) fn command_of_run(command: &str, directory: Option<&Path>) -> Self {
        // The binary cannot repeat a run of the user's own program.
        let directory = directory.filter(|_| command.starts_with("rashomon "));
        let alternative =
            directory.map(|path| format!("rashomon again {}", quote_path(path.display())));
        Fact::new("again", Value::Command { text: command.to_owned(), alternative })
    }

    pub(crate) fn labelled(self, label: &'static str) -> Self {
        Fact { label, ..self }
    }

    /// Returns the report of the run in the directory `run`, if the run was kept. `report_path`
    /// returns the path that a terminal prints.
    pub fn report(run: Option<&str>, report_path: &dyn Fn(&str) -> String) -> Self {
        let link = |run| Link {
            file: Path::new(run).join(REPORT_FILE),
            label: REPORT_FILE.to_owned(),
            path: report_path(run),
        };
        Fact::links("report", run.map(link))
    }

    pub(crate) fn links(label: &'static str, links: impl IntoIterator<Item = Link>) -> Self {
        Fact::new(label, Value::Links(links.into_iter().collect()))
    }

    /// Returns whether the fact is a counterexample in text form.
    pub(crate) fn is_counterexample(&self) -> bool {
        matches!(self.value, Value::Diagram(_))
    }

    /// Returns whether the fact is a counterexample that is not empty.
    pub(super) fn has_proof(&self) -> bool {
        matches!(&self.value, Value::Diagram(proof) if !proof.is_empty())
    }

    /// Returns the whole fact, as a page shows it.
    pub(crate) fn row(&self) -> Row {
        let blocks = match &self.value {
            Value::Prose(lines) => {
                lines.iter().map(|line| Block::line(Text::explained(line))).collect()
            }
            Value::Log(lines) => vec![Block::code(CodeKind::Log, lines.join("\n"))],
            Value::Error(message) => vec![Block::code(CodeKind::Log, message)],
            Value::Diagram(proof) => vec![Block::code(CodeKind::Diagram, proof)],
            Value::Steps { steps, is_minimised } => {
                let remark = Text::small("Not fully minimised, so some steps may be unnecessary.");
                let remark = (!is_minimised).then(|| Block::line(remark));
                [Block::code(CodeKind::Log, steps.join("\n"))].into_iter().chain(remark).collect()
            }
            Value::Command { text, .. } => vec![Block::code(CodeKind::Command, text)],
            Value::Links(links) => links
                .iter()
                .map(|link| Block::line(Text::link_to_file(&link.file, &link.label)))
                .collect(),
        };
        let (initial, rest) = self.label.split_at(1);
        Row::new(initial.to_uppercase() + rest, blocks)
    }
}

/// Formats an association: `12 of 14 runs with a partition, 0 of 26 without (association)`.
fn describe_association(association: &Association) -> String {
    let Association { factor, names, with, without, is_confirmed, .. } = association;
    let condition = match (factor, &*names.join(" and ")) {
        (Factor::Fault, name @ ("partition" | "kill" | "pause")) => format!("a {name}"),
        (Factor::Fault, names) => format!("{names} faults"),
        (Factor::Workload, name) => format!("the {name} workload"),
        (Factor::FaultSet, name) => format!("--nemesis {name}"),
        _ => names.join(","),
    };
    let status = if *is_confirmed { "confirmed by minimising" } else { "association" };
    format!(
        "{} of {} with {condition}, {} of {} without ({status})",
        count(with.failed),
        many(with.runs, "run"),
        count(without.failed),
        count(without.runs)
    )
}
