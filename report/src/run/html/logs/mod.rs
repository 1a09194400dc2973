//! Renders the nodes' logs, merged in time order with faults, leader changes and the
//! counterexample's operations.
//!
//! To limit its size, the page includes only unusual lines and those closest to the violation.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use maud::{Html, html};
use rashomon_checker::VerdictKind;
use rashomon_checker::internal::common::sort;
use rashomon_checker::internal::verdict::counterexample::OperationLine;
use rashomon_harness::internal::directory::run_dir::utc;
use rashomon_harness::internal::logs::ranking::{Rank, RunTimes, rank_lines};
use rashomon_harness::internal::run_files::logs;
use rashomon_harness::internal::text::figures::{self, many};
use rashomon_harness::internal::workload::commands::properties::Properties;
use rashomon_harness::run::run_dir::RunDir;

use super::Page;
use super::tables::outcome_word;
use super::timeline::operations::Operations;
use crate::document::escape::percent_encode;
use crate::document::html::{folded_section, joined};
use crate::document::wording::faults::fault_label;

/// Limits as (log lines on the page, bytes read from each node's log). The first pair applies to a
/// violation, and the second to other verdicts.
const LINE_AND_BYTE_LIMITS: [(usize, u64); 2] = [(1_000, 8 << 20), (200, 256 << 10)];
/// Maximum number of characters in a line.
const MAX_LINE_CHARS: usize = 400;
/// Maximum number of lines highlighted at the top of the page.
const MAX_HIGHLIGHTS: usize = 5;
/// Maximum number of faults and leader changes that are interleaved with the log lines.
const MAX_INTERLEAVED_EVENTS: usize = 400;
/// Time after a violation during which a log line may still be related to that violation, in
/// nanoseconds.
const AFTER_VIOLATION_NS: u64 = 5_000_000_000;

struct LogLine {
    time_ns: u64,
    node: String,
    text: String,
    /// Set if the line stands for an unusual message.
    rank: Option<Rank>,
}

/// The log lines selected for a page.
pub(crate) struct SelectedLogs<'a> {
    page: &'a Page<'a>,
    directory: &'a RunDir,
    /// The operations of the counterexample.
    evidence: Vec<&'a OperationLine>,
    focus: RangeInclusive<u64>,
    nodes: Vec<String>,
    lines: Vec<LogLine>,
    /// Number of lines that were read but not selected.
    omitted: usize,
}

impl<'a> SelectedLogs<'a> {
    /// Reads the logs of the page's run. Returns `None` if there are none.
    pub(crate) fn read(
        page: &'a Page<'a>,
        evidence: Vec<&'a OperationLine>,
        operations: &'a Operations,
    ) -> Option<Self> {
        let directory = operations.directory()?;
        let nodes = Some(logs::nodes(directory)).filter(|nodes| !nodes.is_empty())?;
        let times = || evidence.iter().flat_map(|it| it.from_ns.into_iter().chain(it.to_ns));
        let last_operation = || operations.lines().iter().filter_map(|it| it.to_ns).max();
        let last_fault = || page.coverage.faults.iter().filter_map(|it| it.to_ns).max();
        let end = Properties::read(directory).first_failure();
        let end =
            end.or(page.violation_time()).or_else(last_operation).or_else(last_fault).unwrap_or(0);
        let focus =
            times().min().zip(times().max()).map_or(end..=end, |(first, last)| first..=last);
        let (max_lines, bytes) =
            LINE_AND_BYTE_LIMITS[usize::from(page.verdict != VerdictKind::Violation)];
        let since = if evidence.is_empty() { 1 } else { *focus.start() };
        let mut lines = Vec::new();
        for node in &nodes {
            for line in logs::read(directory, node, &focus, bytes).unwrap_or_default() {
                let text = line.text.chars().take(MAX_LINE_CHARS).collect();
                lines.push(LogLine { time_ns: line.time_ns, node: node.clone(), text, rank: None });
            }
        }
        let faults = page
            .coverage
            .actual_faults()
            .map(|it| it.from_ns..=it.to_ns.unwrap_or(it.from_ns.max(end)));
        let run = RunTimes {
            faults: faults.collect(),
            violation: since..=focus.end().saturating_add(AFTER_VIOLATION_NS),
            is_stuck: page.run.is_some_and(|it| it.recovery.missing.is_some()),
        };
        let timed = Vec::from_iter(lines.iter().map(|it| (it.time_ns, &*it.text)));
        rank_lines(&timed, &run)
            .into_iter()
            .for_each(|(index, rank)| lines[index].rank = Some(rank));
        let anchors: Vec<u64> = times().chain([*focus.end()]).collect();
        let chosen = select_lines(&lines, anchors, max_lines);
        let omitted = lines.len() - chosen.len();
        let mut lines: Vec<LogLine> = lines
            .into_iter()
            .enumerate()
            .filter(|it| chosen.contains(&it.0))
            .map(|it| it.1)
            .collect();
        sort::by(&mut lines, |line| line.time_ns);
        Some(SelectedLogs { page, directory, evidence, focus, nodes, lines, omitted })
    }

    /// Renders the most unusual lines since the violation began, for the top of the page.
    pub(crate) fn render_highlights(&self) -> Html {
        let is_involved =
            |line: &LogLine| self.evidence.iter().any(|it| it.node.as_ref() == Some(&line.node));
        let mut marked: Vec<(usize, &LogLine)> =
            self.lines.iter().enumerate().filter(|(_, it)| it.rank.is_some()).collect();
        sort::by(&mut marked, |(_, line)| {
            (Reverse(line.rank.map(|it| it.score)), !is_involved(line))
        });
        marked.truncate(MAX_HIGHLIGHTS);
        sort::by(&mut marked, |(number, _)| *number);
        if marked.is_empty() || self.page.verdict != VerdictKind::Violation {
            return Html::default();
        }
        html! {
            div.log.highlights {
                p { "Log lines that are unusual for this run. They may be unrelated to the violation:" }
                @for (number, line) in marked {
                    div {
                        a href={ "#log-" (number) } { (figures::instant(line.time_ns)) }
                        b { (line.node) }
                        span {
                            (line.text)
                            @if let Some(rank) = line.rank.filter(|rank| rank.count > 1) {
                                " (one of " (figures::count(rank.count)) " similar lines)"
                            }
                        }
                    }
                }
            }
        }
    }

    /// Returns the time, CSS class and text of each fault, leader change and counterexample
    /// operation.
    fn interleaved_events(&self) -> Vec<(u64, &'static str, String)> {
        let mut events = Vec::new();
        for fault in self.page.coverage.actual_faults() {
            let label = fault_label(fault);
            events.push((fault.from_ns, "fault", label.clone()));
            events.extend(fault.to_ns.map(|to| (to, "fault", format!("end of {label}"))));
        }
        let leaders = self.page.coverage.leaders.iter();
        events.extend(leaders.map(|it| {
            (it.time_ns, "leader", format!("{} is leader{}", it.node, it.term_text(", ", "")))
        }));
        sort::by(&mut events, |(time, ..)| time.abs_diff(*self.focus.end()));
        events.truncate(MAX_INTERLEAVED_EVENTS);
        events
            .extend(self.page.violation_time().map(|at| (at, "client", self.page.why.to_owned())));
        for operation in &self.evidence {
            let at = operation.node.as_ref().map_or(String::new(), |node| format!(" at {node}"));
            let key = operation.key.as_ref().map_or(String::new(), |key| format!(" on {key}"));
            let outcome = outcome_word(operation.outcome);
            let label: String = operation.label.chars().take(MAX_LINE_CHARS).collect();
            let time = operation.to_ns.or(operation.from_ns);
            events
                .extend(time.map(|time| (time, "client", format!("{outcome}{at}{key}: {label}"))));
        }
        events
    }

    pub(crate) fn render_section(&self) -> Html {
        let link =
            |node: &String| html! { a href={ "nodes/" (percent_encode(node)) "/log" } { (node) } };
        let contents = html! {
            p {
                "Log files: " (joined(self.nodes.iter().map(link), &", ")) "."
                @if let Some(start) = logs::start_of(self.directory) { " The run began at " (utc(start)) "." }
                @if !self.lines.is_empty() {
                    " Showing " @if self.omitted > 0 { "an excerpt of " } (many(self.lines.len(), "line")) "."
                }
            }
            @if !self.lines.is_empty() { div.log.merged tabindex="0" { (self.render_rows()) } }
        };
        folded_section("logs", "Node logs", &contents)
    }

    /// Renders the log lines and the events between them, in time order.
    fn render_rows(&self) -> Html {
        let row = |time: u64, id: Option<String>, class: &str, source: &str, text: &str| {
            let at = if time == 0 { "before".to_owned() } else { figures::instant(time) };
            let row = html! {
                div id=[id] class=(class) data-at=(time / 1_000) { i { (at) } b { (source) } span { (text) } }
            };
            (time, row)
        };
        let lines = self.lines.iter().enumerate().map(|(number, line)| {
            let class = if line.rank.is_some() { "line alarming" } else { "line" };
            row(line.time_ns, Some(format!("log-{number}")), class, &line.node, &line.text)
        });
        let events = self.interleaved_events().into_iter().map(|(time, class, text)| {
            let source = if class == "client" { "violation" } else { class };
            row(time, None, class, source, &text)
        });
        let mut rows: Vec<(u64, Html)> = events.chain(lines).collect();
        sort::by(&mut rows, |(time, _)| *time);
        html! { @for (_, row) in rows { (row) } }
    }
}

/// Returns the indices of up to `max_lines` log lines to show: unusual lines first, then the
/// lines that are closest to one of the timestamps `anchors` or to a highlighted line.
fn select_lines(lines: &[LogLine], mut anchors: Vec<u64>, max_lines: usize) -> BTreeSet<usize> {
    let mut unusual: Vec<usize> = (0..lines.len()).filter(|it| lines[*it].rank.is_some()).collect();
    sort::by(&mut unusual, |it| (Reverse(lines[*it].rank.map(|it| it.score)), lines[*it].time_ns));
    unusual.truncate(max_lines / 4);
    anchors.extend(unusual.iter().take(MAX_HIGHLIGHTS).map(|it| lines[*it].time_ns));
    let mut nearest: Vec<usize> = (0..lines.len()).collect();
    nearest.sort_by_cached_key(|it| {
        anchors.iter().map(|anchor| anchor.abs_diff(lines[*it].time_ns)).min()
    });
    let mut chosen: BTreeSet<usize> = unusual.into_iter().collect();
    for index in nearest {
        if chosen.len() < max_lines {
            chosen.insert(index);
        }
    }
    chosen
}
