//! The nodes' logs on a page: merged with faults, leaders and the operations of the violation, in order of time.
//!
//! A page has room for a part of them: the lines with alarming words, and those nearest to the violation.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::ops::RangeInclusive;

use rashomon_checker::history::Outcome;
use rashomon_harness::figures::{self, many};
use rashomon_harness::results::{OperationLine, VerdictWord};
use rashomon_harness::run::logs;
use rashomon_harness::run::run_dir::{RunDir, utc};

use super::markup::text;
use super::{Operations, Page, escaped};

/// The most lines on a page, and the most bytes that are read of each log: after a violation, and otherwise.
const LIMITS: [(usize, u64); 2] = [(1_000, 8 << 20), (200, 256 << 10)];
/// The most characters of a line.
const WIDTH: usize = 400;
/// The most lines that are repeated beside the violation, and the most events that are no log lines.
const HIGHLIGHTS: usize = 5;
const EVENTS: usize = 400;
/// How long after the violation a line may still be about it, in nanoseconds.
const AFTERMATH: u64 = 5_000_000_000;

/// Parts of words that mark a line, by rank: a node gives up or discards data; something fails.
const ALARMING: [&[&str]; 2] = [
    &[
        "rollback",
        "roll back",
        "rolled back",
        "rolling back",
        "diverg",
        "corrupt",
        "panic",
        "fatal",
        "assertion",
        "truncating",
        "discard",
        "rewind",
        "data loss",
    ],
    &[
        "stepping down",
        "step down",
        "stepped down",
        "expire",
        "conflict",
        "mismatch",
        "exception",
        "error",
    ],
];

struct Line {
    time_ns: u64,
    node: String,
    text: String,
    /// The place in [`ALARMING`], for the first line of its kind at its node since the violation began.
    rank: Option<usize>,
}

/// The log lines that a page shows.
pub(super) struct Logs<'a> {
    page: &'a Page<'a>,
    directory: &'a RunDir,
    /// The operations of the violation.
    evidence: Vec<&'a OperationLine>,
    focus: RangeInclusive<u64>,
    nodes: Vec<String>,
    lines: Vec<Line>,
    /// The number of lines that were read and not chosen.
    left_out: usize,
}

/// Returns a line without its digits, so that its repetitions are equal.
fn template(line: &str) -> String {
    line.chars().filter(|it| !it.is_ascii_digit()).take(120).collect()
}

impl<'a> Logs<'a> {
    /// Reads the logs of the page's run. Returns `None` if it has none.
    pub(super) fn read(
        page: &'a Page<'a>,
        evidence: Vec<&'a OperationLine>,
        operations: &'a Operations,
    ) -> Option<Self> {
        let directory = operations.directory()?;
        let nodes = Some(logs::nodes(directory)).filter(|nodes| !nodes.is_empty())?;
        let times = || evidence.iter().flat_map(|it| it.from_ns.into_iter().chain(it.to_ns));
        let end = operations.lines().iter().filter_map(|it| it.to_ns).max().unwrap_or(0);
        let focus =
            times().min().zip(times().max()).map_or(end..=end, |(first, last)| first..=last);
        let (most, bytes) = LIMITS[usize::from(page.verdict != VerdictWord::Violation)];
        let since = if evidence.is_empty() { 1 } else { *focus.start() };
        let mut lines = Vec::new();
        for node in &nodes {
            let mut seen = BTreeSet::new();
            for line in logs::read(directory, node, &focus, bytes).unwrap_or_default() {
                let text: String = line.text.chars().take(WIDTH).collect();
                let is_in_time =
                    (since..=focus.end().saturating_add(AFTERMATH)).contains(&line.time_ns);
                let lower = if is_in_time { text.to_ascii_lowercase() } else { String::new() };
                let rank =
                    ALARMING.iter().position(|words| words.iter().any(|it| lower.contains(it)));
                let rank = rank.filter(|_| seen.insert(template(&text)));
                lines.push(Line { time_ns: line.time_ns, node: node.clone(), text, rank });
            }
        }
        let anchors: Vec<u64> = times().chain([*focus.end()]).collect();
        let chosen = choose(&lines, anchors, most);
        let left_out = lines.len() - chosen.len();
        let mut lines: Vec<Line> = lines
            .into_iter()
            .enumerate()
            .filter(|it| chosen.contains(&it.0))
            .map(|it| it.1)
            .collect();
        lines.sort_by_key(|line| line.time_ns);
        Some(Logs { page, directory, evidence, focus, nodes, lines, left_out })
    }

    /// Returns the alarming lines since the violation began, for the top of the page.
    pub(super) fn highlights(&self) -> String {
        let is_involved =
            |line: &Line| self.evidence.iter().any(|it| it.node.as_ref() == Some(&line.node));
        let mut marked: Vec<(usize, &Line)> =
            self.lines.iter().enumerate().filter(|(_, it)| it.rank.is_some()).collect();
        marked.sort_by_key(|(_, line)| (line.rank, !is_involved(line)));
        marked.truncate(HIGHLIGHTS);
        marked.sort_by_key(|(number, _)| *number);
        if marked.is_empty() || self.page.verdict != VerdictWord::Violation {
            return String::new();
        }
        let mut html = String::from(
            "<div class=\"log highlights\"><p>Log lines with alarming words, which may be unrelated:</p>",
        );
        for (number, line) in marked {
            let (at, node, line) =
                (figures::instant(line.time_ns), text(&line.node), text(&line.text));
            let _ = write!(
                html,
                "<div><a href=\"#log-{number}\">{at}</a><b>{node}</b><span>{line}</span></div>"
            );
        }
        html + "</div>"
    }

    /// Returns faults, leaders and the operations of the violation: their times, classes, and texts.
    fn events(&self) -> Vec<(u64, &'static str, String)> {
        let mut events = Vec::new();
        for fault in &self.page.coverage.faults {
            events.push((fault.from_ns, "fault", format!("{}: {}", fault.kind, fault.sentence)));
            events.extend(
                fault
                    .to_ns
                    .map(|to| (to, "fault", format!("end of {}: {}", fault.kind, fault.sentence))),
            );
        }
        let leaders = self.page.coverage.leaders.iter();
        events.extend(
            leaders
                .map(|it| (it.time_ns, "leader", format!("{} leads, term {}", it.node, it.term))),
        );
        events.sort_by_key(|(time, ..)| time.abs_diff(*self.focus.end()));
        events.truncate(EVENTS);
        for operation in &self.evidence {
            let at = operation.node.as_ref().map_or(String::new(), |node| format!(" at {node}"));
            let key = operation.key.as_ref().map_or(String::new(), |key| format!(" on {key}"));
            let outcome = match operation.outcome {
                Outcome::Ok => "ok",
                Outcome::Fail => "failed",
                Outcome::Info => "indeterminate",
            };
            let label: String = operation.label.chars().take(WIDTH).collect();
            let time = operation.to_ns.or(operation.from_ns);
            events
                .extend(time.map(|time| (time, "client", format!("{outcome}{at}{key}: {label}"))));
        }
        events
    }

    pub(super) fn section(&self) -> String {
        let link =
            |node: &String| format!("<a href=\"nodes/{}/log\">{}</a>", escaped(node), text(node));
        let links: Vec<String> = self.nodes.iter().map(link).collect();
        let mut html = format!(
            "<section id=\"logs\"><h2>Node logs</h2><p>The full logs: {}.",
            links.join(", ")
        );
        if let Some(start) = logs::start_of(self.directory) {
            let _ = write!(html, " The run began at {}.", utc(start));
        }
        if self.lines.is_empty() {
            return html + "</p></section>";
        }
        let part = if self.left_out == 0 { "" } else { ", which are not all" };
        let _ = write!(
            html,
            " Below are {}{part}.</p><div class=\"log merged\" tabindex=\"0\">",
            many(self.lines.len(), "line")
        );
        let row = |time: u64, attributes: String, source: &str, line: &str| {
            let at = if time == 0 { "before".to_owned() } else { figures::instant(time) };
            let (tick, source, line) = (time / 1_000, text(source), text(line));
            (
                time,
                format!(
                    "<div {attributes} data-at=\"{tick}\"><i>{at}</i><b>{source}</b><span>{line}</span></div>"
                ),
            )
        };
        let lines = self.lines.iter().enumerate().map(|(number, line)| {
            let class = if line.rank.is_some() { "line alarming" } else { "line" };
            row(
                line.time_ns,
                format!("id=\"log-{number}\" class=\"{class}\""),
                &line.node,
                &line.text,
            )
        });
        let events = self
            .events()
            .into_iter()
            .map(|(time, class, line)| row(time, format!("class=\"{class}\""), class, &line));
        let mut rows: Vec<(u64, String)> = events.chain(lines).collect();
        rows.sort_by_key(|(time, _)| *time);
        rows.iter().fold(html, |html, (_, row)| html + row) + "</div></section>"
    }
}

/// Returns the places of up to `most` lines: the alarming ones, and then those nearest to `anchors` or to one of them.
fn choose(lines: &[Line], mut anchors: Vec<u64>, most: usize) -> BTreeSet<usize> {
    let mut alarming: Vec<usize> =
        (0..lines.len()).filter(|it| lines[*it].rank.is_some()).collect();
    alarming.sort_by_key(|it| (lines[*it].rank, lines[*it].time_ns));
    alarming.truncate(most / 4);
    anchors.extend(alarming.iter().take(HIGHLIGHTS).map(|it| lines[*it].time_ns));
    let mut nearest: Vec<usize> = (0..lines.len()).collect();
    nearest.sort_by_cached_key(|it| {
        anchors.iter().map(|anchor| anchor.abs_diff(lines[*it].time_ns)).min()
    });
    let mut chosen: BTreeSet<usize> = alarming.into_iter().collect();
    for place in nearest {
        if chosen.len() < most {
            chosen.insert(place);
        }
    }
    chosen
}
