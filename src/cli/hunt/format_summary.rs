//! Formats the progress and the summary of a hunt as text.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rashomon_harness::campaign::{Ending, Shard, Signature};
use rashomon_harness::figures::{count, many};
use rashomon_harness::hunt::{Covered, Finding, PointCounts, Reproduction, Summary, WeaknessSeen};
use rashomon_harness::plan::as_given;
use rashomon_nemesis::verbs;
use rashomon_report::campaign::short;

/// Width of the label column in findings, in characters.
const LABEL_WIDTH: usize = 11;
/// Width of the label column in the coverage section, in characters.
const COVERAGE_LABEL_WIDTH: usize = 16;

/// Formats a time in whole seconds: `9m 05s`.
pub(super) fn format_time(time: Duration) -> String {
    match time.as_secs() {
        seconds @ ..60 => format!("{seconds}s"),
        seconds => format!("{}m {:02}s", seconds / 60, seconds % 60),
    }
}

pub(super) fn format_reproduction_rate(reproduced: u32, runs: u32) -> String {
    match runs {
        0 => "there was no time left to measure how often the violation reproduces".into(),
        runs => format!("reproduced in {reproduced} of {}", many(runs as usize, "run")),
    }
}

pub(super) fn format_progress(
    left: Duration,
    runs: usize,
    findings: usize,
    covered: &Covered,
) -> String {
    let (runs, findings) = (many(runs, "run"), many(findings, "finding"));
    let mut line = format!("{} left: {runs}, {findings}", format_time(left));
    let (calls, functions) = (covered.disk_calls, covered.functions);
    if calls.seen + functions.seen > 0 {
        let tried = |it: PointCounts| format!("{} of {}", count(it.hit), count(it.seen));
        line += &format!(
            "; {} injected at crash points, covering {} disk calls and {} functions or log lines",
            many(covered.crashes_hit, "fault"),
            tried(calls),
            tried(functions)
        );
    }
    line
}

/// Returns `lines` in a column, with `label` before the first.
fn format_field(label: &str, lines: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    format_field_with_width(LABEL_WIDTH, label, lines)
}

/// Like [`format_field`], with a label column of `width` characters.
fn format_field_with_width(
    width: usize,
    label: &str,
    lines: impl IntoIterator<Item = impl AsRef<str>>,
) -> String {
    let labels = std::iter::once(label).chain(std::iter::repeat(""));
    labels.zip(lines).map(|(label, line)| format!("{label:width$}{}\n", line.as_ref())).collect()
}

/// Returns the path of the HTML report of `run`, which is in one of `directories`.
fn report_path(run: &str, directories: &[PathBuf]) -> String {
    let mut reports = directories.iter().map(|directory| directory.join(run).join("report.html"));
    reports
        .find(|it| it.is_file())
        .map_or_else(|| format!("{run} (missing)"), |it| it.display().to_string())
}

fn format_schedule(lines: &[String]) -> String {
    if lines.is_empty() {
        format_field("schedule", ["no faults"])
    } else {
        format_field("schedule", lines)
    }
}

fn format_other_violations(others: &[(Signature, String)], directories: &[PathBuf]) -> String {
    format_field(
        "also seen",
        others.iter().map(|(it, run)| format!("{it}: {}", report_path(run, directories))),
    )
}

/// Formats the result of `rashomon shrink RUN`.
pub(super) fn format_reproduction(
    signature: &Signature,
    found: &Reproduction,
    directory: &Path,
) -> String {
    let (minimised, directories) = (&found.minimised, [directory.to_owned()]);
    [
        format_field("VIOLATION", [signature.to_string()]),
        format_schedule(&minimised.timeline.lines()),
        format_field("again", [&found.command]),
        format_field("rate", [format_reproduction_rate(minimised.reproduced, minimised.runs)]),
        format_field("report", found.run.iter().map(|run| report_path(run, &directories))),
        format_other_violations(&found.others, &directories),
    ]
    .concat()
}

fn format_finding(number: usize, finding: &Finding, directories: &[PathBuf]) -> String {
    let point = finding.point.as_ref().map_or(String::new(), |it| format!(" when a node {it}"));
    let seen = many(finding.seen, "run");
    [
        format!("\nFinding {number}: {}{point}, seen in {seen}\n", finding.signature),
        format_field("VIOLATION", [short(&finding.why)]),
        format_schedule(&finding.schedule),
        format_field("again", [&finding.command]),
        format_field("rate", [format_reproduction_rate(finding.reproduced, finding.attempts)]),
        format_field("report", finding.run.iter().map(|run| report_path(run, directories))),
        format_other_violations(&finding.others, directories),
    ]
    .concat()
}

fn format_weakness(seen: &WeaknessSeen) -> String {
    let weakness = &seen.weakness;
    let source = match &*weakness.sources {
        [] => {
            format_field("allowed", ["the store does not claim this guarantee with these settings"])
        }
        sources => format_field("documented", sources),
    };
    let title = format!("{}, seen in {}\n", weakness.anomaly, many(seen.seen, "run"));
    [
        title,
        format_field("example", [short(&weakness.why)]),
        source,
        format_field("again", [&seen.command]),
    ]
    .concat()
}

fn format_coverage(covered: &Covered) -> String {
    let mut text = "\nCoverage\n".to_owned();
    for ((title, tested), (_, untested)) in
        covered.tested.lists().into_iter().zip(covered.untested.lists())
    {
        // Separate the items with semicolons if they contain commas, as store settings do.
        let separator =
            if tested.iter().chain(untested).any(|it| it.contains(',')) { "; " } else { ", " };
        let (title, display): (&str, fn(&str) -> &str) = match title {
            "settings" => ("store settings", as_given),
            "sizes" => ("cluster sizes", as_given),
            "patterns" => ("fault patterns", pattern_label),
            "faults" => (title, verbs::current),
            "admin" => ("admin actions", as_given),
            _ => (title, as_given),
        };
        let list = |names: &BTreeSet<String>| {
            Vec::from_iter(names.iter().map(|name| display(name))).join(separator)
        };
        let tested = (!tested.is_empty()).then(|| list(tested));
        let untested = (!untested.is_empty()).then(|| format!("not tested: {}", list(untested)));
        text += &format_field_with_width(
            COVERAGE_LABEL_WIDTH,
            title,
            tested.into_iter().chain(untested),
        );
    }
    for (title, points) in [("disk calls", covered.disk_calls), ("functions", covered.functions)] {
        let [seen, start, tried, hit] =
            [points.seen, points.first_start_only, points.tried, points.hit].map(count);
        let line = format!(
            "{seen} crash points seen ({start} of them only during initial start-up); faults were scheduled at {tried} and injected at {hit}"
        );
        text += &format_field_with_width(
            COVERAGE_LABEL_WIDTH,
            title,
            (points.seen > 0).then_some(line),
        );
    }
    let injected = match covered.crashes_tried {
        0 => "no fault was scheduled at a crash point".to_owned(),
        tried => format!(
            "{} scheduled at crash points; {} injected",
            many(tried, "fault"),
            count(covered.crashes_hit)
        ),
    };
    text + &format_field_with_width(COVERAGE_LABEL_WIDTH, "crash points", [injected])
}

/// Returns the description shown for a fault pattern. `name` is the pattern's name in the hunt's
/// log.
fn pattern_label(name: &str) -> &str {
    match name {
        "repeated" => "one fault repeatedly",
        "in turn" => "different faults in turn",
        "all at once" => "all nodes down at once",
        "chain" => "staggered node failures",
        "catch-up" => "lagging node catches up",
        "membership" => "membership changes",
        "damage" => "file corruption",
        other => other,
    }
}

/// Formats the summary of the hunt stored in `directories`.
pub(super) fn format_summary(summary: &Summary, directories: &[PathBuf]) -> String {
    let mut text = String::new();
    for (index, found) in summary.findings.iter().enumerate() {
        text += &format_finding(index + 1, found, directories);
    }
    if !summary.weaknesses.is_empty() {
        let weaknesses: Vec<String> = summary.weaknesses.iter().map(format_weakness).collect();
        text += &format!("\nDocumented weaknesses\n\n{}", weaknesses.join("\n"));
    }
    for inconclusive in &summary.doubts {
        let runs = many(inconclusive.runs as usize, "run");
        text += &format!("\n{runs} ended with the outcome {}\n", inconclusive.ending.as_str());
        text += &format_field("first", [short(&inconclusive.first.why)]);
        text += &format_field("again", [&inconclusive.first.command]);
    }
    let runs = many(summary.counts.runs() as usize, "run");
    let mut sentence = match (summary.findings.len(), summary.verdict) {
        (0, Ending::Valid) => format!("no finding in {runs}"),
        (0, _) if summary.counts.valid == 0 => format!("nothing was tested in {runs}"),
        (0, _) => format!("no finding in {runs}, {} of them valid", summary.counts.valid),
        (findings, _) => format!("{} in {runs}", many(findings, "finding")),
    };
    if let Some(incomplete) = Shard::finding(&summary.missing) {
        sentence += &format!("; {}", incomplete.message);
    }
    format!(
        "{text}{}\n{:10} {sentence}\n",
        format_coverage(&summary.coverage),
        summary.verdict.as_str()
    )
}
