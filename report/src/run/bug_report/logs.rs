//! Selects the log lines that show the server's side of a violation, with their times in the run.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use rashomon_harness::internal::logs::severity::Level;
use rashomon_harness::internal::logs::templates::without_digits;
use rashomon_harness::internal::run_files::logs::{self, Line};
use rashomon_harness::run::run_dir::RunDir;

use super::page::{Page, abbreviate};
use super::time;

/// Maximum number of bytes that are read from a node's log.
const MAX_BYTES: u64 = 8 << 20;
/// Time by which the timestamp of a line can be late.
const TIMESTAMP_DELAY_NS: u64 = 500_000_000;
/// Maximum number of nodes whose warnings are shown.
const MAX_NODES: usize = 3;
/// Maximum number of warnings that are shown for a node.
const MAX_WARNINGS: usize = 6;
/// Number of lines that are shown before an identifying line.
const LINES_BEFORE: usize = 5;
/// Number of lines that are shown after an identifying line.
const LINES_AFTER: usize = 2;

/// Returns the last `count` lines that the nodes of a run logged up to `observed_ns`, in order. Of a
/// node's lines that differ only in their digits, only the last is kept.
pub fn last_distinct_lines(directory: &RunDir, observed_ns: u64, count: usize) -> Vec<String> {
    let logs = Logs::read(directory, observed_ns);
    let mut distinct: Vec<&Line> = Vec::new();
    // All lines are collected backwards.
    for (_, lines) in logs.nodes.iter().rev() {
        let mut seen = BTreeSet::new();
        let earlier = lines.iter().rev().filter(|line| line.time_ns <= observed_ns);
        // An indented line continues another, as in a backtrace.
        let first_lines = earlier.filter(|line| !line.text.starts_with(' '));
        distinct
            .extend(first_lines.filter(|line| seen.insert(without_digits(&line.text))).take(count));
    }
    distinct.sort_by_key(|line| Reverse(line.time_ns));
    distinct.iter().take(count).rev().map(|line| abbreviate(&line.text)).collect()
}

/// The nodes' logs around the time of a violation.
pub(super) struct Logs {
    observed_ns: u64,
    nodes: Vec<(String, Vec<Line>)>,
}

impl Logs {
    pub(super) fn read(directory: &RunDir, observed_ns: u64) -> Self {
        let read = |node: String| {
            let lines = logs::read(directory, &node, &(observed_ns..=observed_ns), MAX_BYTES);
            (node, lines.unwrap_or_default())
        };
        Logs { observed_ns, nodes: logs::nodes(directory).into_iter().map(read).collect() }
    }

    /// Adds the lines around `identifying`. If that line is from another run, the first line that
    /// differs from it only in its digits is used.
    pub(super) fn write_context(&self, page: &mut Page, identifying: &str) {
        let find = |matches: &dyn Fn(&str) -> bool| {
            self.nodes.iter().find_map(|(node, lines)| {
                Some((node, lines, lines.iter().position(|it| matches(&it.text))?))
            })
        };
        let wanted = without_digits(identifying);
        let found = find(&|text| text.trim() == identifying.trim())
            .or_else(|| find(&|text| without_digits(text) == wanted));
        let Some((node, lines, at)) = found else { return };
        page.paragraph(format!(
            "{} logged this at {}, between these lines:",
            page.escape(node),
            time(lines[at].time_ns)
        ));
        write_lines(
            page,
            lines.iter().take(at + 1 + LINES_AFTER).skip(at.saturating_sub(LINES_BEFORE)),
        );
    }

    /// Adds the last warnings of the nodes that `message` names, or of all nodes if it names none.
    pub(super) fn write_warnings(&self, page: &mut Page, message: &str) {
        let names = message.split(|it: char| !it.is_alphanumeric() && !"-_.".contains(it));
        let is_named = |node: &str| names.clone().any(|name| name.trim_end_matches('.') == node);
        let names_any = self.nodes.iter().any(|(node, _)| is_named(node));
        let affected = self
            .nodes
            .iter()
            .filter(|(node, lines)| !lines.is_empty() && (!names_any || is_named(node)));
        for (node, lines) in affected.take(MAX_NODES) {
            let mut seen = BTreeSet::new();
            // Lines with the time 0 are from the start-up.
            let period = 1..=self.observed_ns.saturating_add(TIMESTAMP_DELAY_NS);
            let earlier = lines.iter().rev().filter(|it| period.contains(&it.time_ns));
            let warnings: Vec<&Line> = earlier
                .filter(|line| is_warning_or_error(line) && seen.insert(without_digits(&line.text)))
                .take(MAX_WARNINGS)
                .collect();
            if !warnings.is_empty() {
                page.paragraph(format!(
                    "The last warnings and errors that {} logged up to about {}, without repetitions:",
                    page.escape(node),
                    time(self.observed_ns)
                ));
                write_lines(page, warnings.into_iter().rev());
            }
        }
    }
}

fn write_lines<'a>(page: &mut Page, lines: impl Iterator<Item = &'a Line>) {
    let format = |line: &Line| format!("{:>8}  {}", time(line.time_ns), abbreviate(&line.text));
    page.block("text", &lines.map(format).collect::<Vec<_>>().join("\n"));
}

fn is_warning_or_error(line: &Line) -> bool {
    Level::of(&line.text).is_some_and(|level| level >= Level::Warning)
}
