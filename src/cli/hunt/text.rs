//! Formats the progress and the summary of a hunt as text.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rashomon_harness::campaign::{Ending, Signature};
use rashomon_harness::figures::{count, many};
use rashomon_harness::hunt::{Covered, Finding, PointCounts, Reproduction, Summary, WeaknessSeen};
use rashomon_harness::plan::as_given;
use rashomon_nemesis::verbs;
use rashomon_report::campaign::short;

use crate::cli::shards::describe_missing;

/// Formats a time in whole seconds: `9m 05s`.
pub(super) fn format_time(time: Duration) -> String {
    match time.as_secs() {
        seconds @ ..60 => format!("{seconds}s"),
        seconds => format!("{}m {:02}s", seconds / 60, seconds % 60),
    }
}

pub(super) fn rate(reproduced: u32, runs: u32) -> String {
    match runs {
        0 => "not measured, for lack of time".into(),
        runs => format!("{reproduced} of {}", many(runs as usize, "run")),
    }
}

pub(super) fn progress(left: Duration, runs: usize, findings: usize, covered: &Covered) -> String {
    let (runs, findings) = (many(runs, "run"), many(findings, "finding"));
    let mut line = format!("{} left: {runs}, {findings}", format_time(left));
    let (calls, functions) = (covered.disk_calls, covered.functions);
    if calls.seen + functions.seen > 0 {
        let tried = |it: PointCounts| format!("{} of {}", count(it.hit), count(it.seen));
        line += &format!(
            "; {}, at {} disk calls and {} functions or log lines",
            many(covered.crashes_hit, "crash point fault"),
            tried(calls),
            tried(functions)
        );
    }
    line
}

/// Returns `lines` in a column, with `label` before the first.
fn field(label: &str, lines: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let labels = std::iter::once(label).chain(std::iter::repeat(""));
    labels.zip(lines).map(|(label, line)| format!("{label:11}{}\n", line.as_ref())).collect()
}

/// Returns the path of the HTML report of `run`, which is in one of `directories`.
fn report_path(run: &str, directories: &[PathBuf]) -> String {
    let mut reports = directories.iter().map(|directory| directory.join(run).join("report.html"));
    reports
        .find(|it| it.is_file())
        .map_or_else(|| format!("{run} (missing)"), |it| it.display().to_string())
}

fn schedule(lines: &[String]) -> String {
    if lines.is_empty() { field("schedule", ["no faults"]) } else { field("schedule", lines) }
}

fn others(others: &[(Signature, String)], directories: &[PathBuf]) -> String {
    field(
        "also seen",
        others.iter().map(|(it, run)| format!("{it}: {}", report_path(run, directories))),
    )
}

/// Formats the result of `rashomon shrink RUN`.
pub(super) fn reproduction(
    signature: &Signature,
    found: &Reproduction,
    directory: &Path,
) -> String {
    let (minimised, directories) = (&found.minimised, [directory.to_owned()]);
    [
        field("VIOLATION", [signature.to_string()]),
        schedule(&minimised.timeline.lines()),
        field("again", [&found.command]),
        field("rate", [rate(minimised.reproduced, minimised.runs)]),
        field("report", found.run.iter().map(|run| report_path(run, &directories))),
        others(&found.others, &directories),
    ]
    .concat()
}

fn finding(number: usize, finding: &Finding, directories: &[PathBuf]) -> String {
    let point = finding.point.as_ref().map_or(String::new(), |it| format!(" when a node {it}"));
    let seen = many(finding.seen, "run");
    [
        format!("\nFinding {number}: {}{point}, seen in {seen}\n", finding.signature),
        field("VIOLATION", [short(&finding.why)]),
        schedule(&finding.schedule),
        field("again", [&finding.command]),
        field("rate", [rate(finding.reproduced, finding.attempts)]),
        field("report", finding.run.iter().map(|run| report_path(run, directories))),
        others(&finding.others, directories),
    ]
    .concat()
}

fn weakness(seen: &WeaknessSeen) -> String {
    let weakness = &seen.weakness;
    let source = match &*weakness.sources {
        [] => field("allowed", ["the store does not claim this guarantee with these settings"]),
        sources => field("documented", sources),
    };
    let title = format!("{}, seen in {}\n", weakness.anomaly, many(seen.seen, "run"));
    [title, field("example", [short(&weakness.why)]), source, field("again", [&seen.command])]
        .concat()
}

fn coverage(covered: &Covered) -> String {
    let mut text = "\nCoverage\n".to_owned();
    for ((title, tested), (_, untested)) in
        covered.tested.lists().into_iter().zip(covered.untested.lists())
    {
        // Settings contain commas.
        let separator =
            if tested.iter().chain(untested).any(|it| it.contains(',')) { "; " } else { ", " };
        let display = if title == "faults" { verbs::current } else { as_given };
        let list = |names: &BTreeSet<String>| {
            Vec::from_iter(names.iter().map(|name| display(name))).join(separator)
        };
        let tested = (!tested.is_empty()).then(|| list(tested));
        let untested = (!untested.is_empty()).then(|| format!("not tested: {}", list(untested)));
        text += &field(title, tested.into_iter().chain(untested));
    }
    for (title, points) in [("disk calls", covered.disk_calls), ("functions", covered.functions)] {
        let [seen, start, tried, hit] =
            [points.seen, points.first_start_only, points.tried, points.hit].map(count);
        let line =
            format!("{seen} seen ({start} only in the first start), {tried} tried, {hit} hit");
        text += &field(title, (points.seen > 0).then_some(line));
    }
    let aimed = match covered.crashes_tried {
        0 => "no fault was aimed at a crash point".to_owned(),
        tried => format!(
            "{} waited for a crash point, and {} fired",
            many(tried, "step"),
            count(covered.crashes_hit)
        ),
    };
    text + &field("aimed", [aimed])
}

/// Formats the summary of the hunt stored in `directories`.
pub(super) fn summary(summary: &Summary, directories: &[PathBuf]) -> String {
    let mut text = String::new();
    for (index, found) in summary.findings.iter().enumerate() {
        text += &finding(index + 1, found, directories);
    }
    if !summary.weaknesses.is_empty() {
        let weaknesses: Vec<String> = summary.weaknesses.iter().map(weakness).collect();
        text += &format!("\nDocumented weaknesses\n\n{}", weaknesses.join("\n"));
    }
    for inconclusive in &summary.doubts {
        let runs = many(inconclusive.runs as usize, "run");
        text += &format!("\n{runs} ended as {}\n", inconclusive.ending.as_str());
        text += &field("first", [short(&inconclusive.first.why)]);
        text += &field("again", [&inconclusive.first.command]);
    }
    let runs = many(summary.counts.runs() as usize, "run");
    let mut sentence = match (summary.findings.len(), summary.verdict) {
        (0, Ending::Valid) => format!("no finding in {runs}"),
        (0, _) if summary.counts.valid == 0 => format!("nothing was tested in {runs}"),
        (0, _) => format!("no finding in {runs}, {} of them valid", summary.counts.valid),
        (findings, _) => format!("{} in {runs}", many(findings, "finding")),
    };
    if !summary.missing.is_empty() {
        sentence += &format!("; {}", describe_missing(&summary.missing));
    }
    format!("{text}{}\n{:10} {sentence}\n", coverage(&summary.coverage), summary.verdict.as_str())
}
