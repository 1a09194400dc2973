//! Output of `rashomon check`: a detailed report for one history, or one line per history and a
//! summary, as text or JSON.

use std::collections::BTreeMap;
use std::fs;

use rashomon_checker::VerdictKind;
use rashomon_checker::internal::common::text::one_line;
use rashomon_checker::internal::model::problem::Engine;
use rashomon_checker::internal::verdict::finding::FindingKind;
use rashomon_checker::internal::verdict::guarantees::{self, LINEARIZABLE, Status};
use rashomon_checker::internal::verdict::outcomes::describe_unchecked_refusals;
use rashomon_checker::verdict::Report;
use rashomon_harness::internal::text::figures::size;
use rashomon_report::internal::document::look::{Detail, Ink, Look};
use rashomon_report::internal::document::styled::Styled;
use rashomon_report::internal::document::table::{Column, Table};
use rashomon_report::internal::document::terminal::{to_plain_text, to_styled};
use rashomon_report::internal::document::text::Text;
use rashomon_report::internal::document::{Block, Row};
use rashomon_report::internal::run::cases::{Case, CaseOutcome};
use rashomon_report::internal::run::terminal::proof::{
    evidence_within, fit_on_screen, linearizability_counterexample, short_counterexample,
};
use rashomon_report::internal::run::terminal::run_summary::{format_cause, format_problems};
use serde::Serialize;

use super::history_check::{CheckError, CheckedHistory};
use super::sources::{HistorySource, SkippedFile};

/// Schema version of the `--json` output. Adding a field keeps the version; changing a field's
/// meaning increments it.
const SCHEMA_VERSION: u32 = 3;
/// Width of the column of labels, in characters.
const LABEL_WIDTH: usize = 11;
/// Minimum width of the column of guarantees, in characters.
const MIN_GUARANTEE_WIDTH: usize = 22;

/// The `--json` output, described in `docs/checker.md`.
#[derive(Debug, Serialize)]
pub(super) struct JsonOutput {
    schema: u32,
    histories: Vec<HistoryResult>,
    skipped: Vec<SkippedFile>,
    summary: CheckTotals,
}

/// The result for one history.
#[derive(Debug, Serialize)]
#[serde(untagged)]
pub(super) enum HistoryResult {
    Checked(Box<CheckedHistory>),
    Failed(UncheckedHistory),
}

/// A history that could not be checked.
#[derive(Debug, Serialize)]
pub(super) struct UncheckedHistory {
    file: String,
    /// Always `"error"`.
    verdict: &'static str,
    why: String,
}

impl HistoryResult {
    /// Converts the entry to a test case for CI reports.
    pub(super) fn to_test_case(&self) -> Case {
        match self {
            HistoryResult::Checked(checked) => Case {
                name: checked.report.file.clone(),
                ending: match checked.report.verdict() {
                    VerdictKind::Valid => CaseOutcome::Valid,
                    VerdictKind::Violation => CaseOutcome::Violation,
                    VerdictKind::Unknown => CaseOutcome::Unknown,
                },
                why: checked.report.why().to_owned(),
                details: reason_of_failure(&checked.report)
                    + &format_violation_proof(&checked.report)
                    + &format_reading(&checked.report, &Look::default()).into_ansi()
                    + &checked
                        .report
                        .warnings
                        .iter()
                        .map(|warning| format!("warning: {warning}\n"))
                        .collect::<String>()
                    + &format_hint(&checked.report, &Look::default()).into_ansi(),
                operations: checked.report.operations,
                seconds: checked.report.milliseconds.total() / 1e3,
            },
            HistoryResult::Failed(failed) => Case {
                name: failed.file.clone(),
                ending: CaseOutcome::Error,
                why: failed.why.clone(),
                details: failed.why.clone(),
                operations: 0,
                seconds: 0.0,
            },
        }
    }

    pub(super) fn failed(source: &HistorySource, error: &CheckError) -> Self {
        HistoryResult::Failed(UncheckedHistory {
            file: source.name(),
            verdict: "error",
            why: error.to_string(),
        })
    }
}

/// Totals over all histories.
#[derive(Debug, Default, Serialize)]
pub(super) struct CheckTotals {
    histories: usize,
    operations: usize,
    valid: usize,
    certified: usize,
    violations: usize,
    unknown: usize,
    errors: usize,
    skipped: usize,
    milliseconds: f64,
    /// Peak resident set size of the process, in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    peak_rss: Option<usize>,
}

impl JsonOutput {
    pub(super) fn new(
        histories: Vec<HistoryResult>,
        skipped: Vec<SkippedFile>,
        milliseconds: f64,
    ) -> Self {
        let mut summary = CheckTotals {
            histories: histories.len(),
            skipped: skipped.len(),
            milliseconds,
            peak_rss: peak_rss(),
            ..CheckTotals::default()
        };
        for entry in &histories {
            let HistoryResult::Checked(checked) = entry else {
                summary.errors += 1;
                continue;
            };
            let checked = &checked.report;
            summary.operations += checked.operations;
            summary.certified += usize::from(checked.certified == Some(true));
            match checked.verdict() {
                VerdictKind::Valid => summary.valid += 1,
                VerdictKind::Violation => summary.violations += 1,
                VerdictKind::Unknown => summary.unknown += 1,
            }
        }
        JsonOutput { schema: SCHEMA_VERSION, histories, skipped, summary }
    }

    /// Formats the totals as one line.
    pub(super) fn summary(&self, certify: bool) -> String {
        let summary = &self.summary;
        let certified = match summary.certified {
            _ if !certify || summary.valid == 0 => String::new(),
            some if some == summary.valid => " (all certified)".to_owned(),
            some => format!(" ({some} certified)"),
        };
        let mut text = format!(
            "{}, {}: {} valid{certified}",
            pluralise(summary.histories, "history", "histories"),
            pluralise(summary.operations, "operation", "operations"),
            summary.valid,
        );
        let others = [
            (summary.violations, "violation", "violations"),
            (summary.unknown, "unknown", "unknown"),
            (summary.errors, "error", "errors"),
        ];
        for (count, one, many) in others.into_iter().filter(|(count, ..)| *count > 0) {
            text += &format!(", {}", pluralise(count, one, many));
        }
        text += &format!("; {}", format_duration(summary.milliseconds));
        if let Some(bytes) = summary.peak_rss {
            text += &format!(", peak RSS {}", size(bytes));
        }
        text + "\n"
    }
}

/// Formats the detailed report for a single history.
pub(super) fn format_details(
    CheckedHistory { report: checked, cause }: &CheckedHistory,
    look: &Look,
    certify: bool,
) -> Styled {
    let keys = match checked.keys {
        0 | 1 => String::new(),
        keys => format!(", {keys} {}s", key_noun(checked)),
    };
    let time = Some(checked.milliseconds.total()).filter(|time| *time > 0.0);
    let engines = Some(engine_names(&checked.engines)).filter(|engines| !engines.is_empty());
    let measured = [
        engines.map(|names| format!(", engine {names}")),
        time.map(|time| format!("; checked in {}", format_duration(time))),
        format_memory(checked).map(|size| format!(" with {size}")),
    ];
    let measured = String::from_iter(measured.into_iter().flatten());
    let ink = match checked.verdict() {
        VerdictKind::Valid => Ink::Good,
        VerdictKind::Violation => Ink::Bad,
        VerdictKind::Unknown => Ink::Open,
    };
    let unchecked = describe_unchecked_refusals(checked.outcomes().unchecked_refusals())
        .filter(|_| checked.verdict() != VerdictKind::Violation)
        .map(|clause| format!(" ({clause})"))
        .unwrap_or_default();
    let headline = format!(
        "{}  {}{unchecked}{keys}, model {}{measured}",
        one_line(&checked.file),
        pluralise(checked.operations, "operation", "operations"),
        checked.model,
    );
    let headline = look.labelled(ink, checked.verdict().as_str(), &headline);
    if look.detail == Detail::Quiet {
        return headline + format_reading(checked, look);
    }
    let mut details = Vec::new();
    // Omit the table of guarantees if only linearizability was checked.
    let rows = match &*checked.guarantees {
        [only] if only.guarantee == LINEARIZABLE => &[],
        rows => rows,
    };
    if let Some(finding) = checked.findings().decisive() {
        let is_of_row = matches!(finding.kind, FindingKind::Guarantee | FindingKind::Undecided)
            && rows.iter().any(|row| finding.name.as_deref() == Some(&row.guarantee));
        if !is_of_row {
            details.push(Block::line(&finding.message));
        }
    }
    if certify || look.detail == Detail::Verbose {
        details.extend(verification_lines(checked).into_iter().map(Block::line));
    }
    let name_width =
        rows.iter().map(|row| row.guarantee.len()).fold(MIN_GUARANTEE_WIDTH, usize::max);
    let rows = rows.iter().map(|row| Row::text(&*row.guarantee, row.summary())).collect();
    details.push(Block::Rows { rows, label_width: name_width + 1 });
    let width = look.width.map(|width| width.saturating_sub(LABEL_WIDTH));
    let counterexample = match (checked.verdict(), look.detail) {
        (VerdictKind::Valid, Detail::Verbose) => format_allowed_anomaly(checked, width),
        (VerdictKind::Valid, _) => String::new(),
        (_, Detail::Verbose) => format_counterexample(checked, width),
        _ => format_short_proof(checked, width),
    };
    details.extend(counterexample.lines().map(Block::line));
    let details = to_styled(
        &[Block::Rows { rows: vec![Row::new("", details)], label_width: LABEL_WIDTH }],
        look,
    );
    let cause = cause.as_ref().map_or(Styled::default(), |cause| format_cause(cause, look));
    let findings = format_problems(checked.findings(), &checked.guarantees, look);
    headline
        + details
        + cause
        + findings
        + format_reading(checked, look)
        + format_hint(checked, look)
}

fn format_hint(checked: &Report, look: &Look) -> Styled {
    let Some(hint) = &checked.hint else { return Styled::default() };
    Styled::from("\n") + to_styled(&[Block::line(format!("hint: {hint}"))], look)
}

/// Formats what the reader made of the records that were no plain success.
fn format_reading(checked: &Report, look: &Look) -> Styled {
    let labels = ["reading"].into_iter().chain(std::iter::repeat(""));
    labels
        .zip(&checked.reading)
        .map(|(label, line)| look.labelled(Ink::Name, label, &one_line(line)))
        .collect()
}

/// Returns the names of the guarantees that held, and for which `is_verified` is as given.
fn held_guarantees(checked: &Report, is_verified: bool) -> String {
    let held = checked.guarantees.iter().filter(|row| row.verdict == Status::Held);
    let names = held.map(|row| &*row.guarantee);
    names.filter(|name| checked.is_verified(name) == is_verified).collect::<Vec<_>>().join(", ")
}

/// Says which results the verifier has confirmed, and which it has not.
fn verification_lines(checked: &Report) -> Vec<String> {
    let (verified, others) = (held_guarantees(checked, true), held_guarantees(checked, false));
    let mut lines = Vec::new();
    if !verified.is_empty() {
        let label = if checked.certified == Some(true) { "certified" } else { "verified" };
        lines.push(format!("{label}: the verifier accepts the order found for {verified}"));
    }
    if !others.is_empty() {
        lines.push(format!("not verified: {others}; see docs/checker.md#verification"));
    }
    lines
}

/// Returns the first line of a failed test case, whose message GitLab does not show.
fn reason_of_failure(checked: &Report) -> String {
    match checked.verdict() {
        VerdictKind::Valid => String::new(),
        VerdictKind::Violation | VerdictKind::Unknown => format!("{}\n", checked.why()),
    }
}

/// Formats the operations that prove a violation. Returns an empty string for a valid history.
fn format_violation_proof(checked: &Report) -> String {
    match checked.verdict() {
        VerdictKind::Valid => String::new(),
        VerdictKind::Violation | VerdictKind::Unknown => format_counterexample(checked, None),
    }
}

/// Formats the report's counterexample in at most about 40 lines.
fn format_short_proof(checked: &Report, width: Option<usize>) -> String {
    fit_on_screen(match &checked.counterexample {
        Some(finding) if checked.proof.is_empty() => short_counterexample(finding, width),
        _ => format_counterexample(checked, width),
    })
}

/// Formats an anomaly in a valid history, if there is one: a counterexample to a guarantee that the
/// store does not claim.
fn format_allowed_anomaly(checked: &Report, width: Option<usize>) -> String {
    let has_anomaly = checked.guarantees.iter().any(|row| row.verdict == Status::Violated);
    match format_counterexample(checked, width) {
        text if text.is_empty() || !has_anomaly => text,
        text => format!("allowed anomaly (the guarantee is not claimed):\n{text}"),
    }
}

/// Formats the report's counterexample, whether or not it decides the verdict.
fn format_counterexample(checked: &Report, width: Option<usize>) -> String {
    match (&checked.counterexample, guarantees::first_violated(&checked.guarantees)) {
        _ if !checked.proof.is_empty() => checked.proof.clone(),
        (Some(finding), _) => linearizability_counterexample(finding, width),
        (None, Some(row)) => evidence_within(row, width),
        (None, None) => String::new(),
    }
}

/// Formats one line of the table of histories. `width` is the width of the file name column.
pub(super) fn format_table_row(entry: &HistoryResult, width: usize, certify: bool) -> String {
    // The widths are fixed, because each line is printed before the next history is checked.
    let text = |width: usize| Column::new("").fixed_width(width);
    let number = |width: usize| Column::numeric("").fixed_width(width);
    let [verdict, file] = [text(10).gap(1), text(width)];
    let [operations, operations_unit] = [number(9).gap(1), text(3)];
    let [keys, keys_unit] = [number(5).gap(1), text(4)];
    let [engines, time, memory, remark] = [text(14), number(9), number(9), text(0)];
    let mut table = Table::new([
        verdict,
        file,
        operations,
        operations_unit,
        keys,
        keys_unit,
        engines,
        time,
        memory,
        remark,
    ]);
    let (cells, reading) = match entry {
        HistoryResult::Checked(checked) => (
            table_cells(&checked.report, certify),
            format_reading(&checked.report, &Look::default()).into_ansi(),
        ),
        HistoryResult::Failed(failed) => {
            (vec!["ERROR".to_owned(), failed.file.clone()], String::new())
        }
    };
    table.push(cells.into_iter().map(Text::name));
    to_plain_text(&[Block::Table(table)]) + &reading
}

/// Returns what the count of keys counts. A set's violation is found among its elements.
pub(super) fn key_noun(checked: &Report) -> &'static str {
    checked.counterexample.as_ref().map_or("key", |found| found.explanation.key_noun())
}

/// Returns the cells of a checked history's line in the table.
fn table_cells(checked: &Report, certify: bool) -> Vec<String> {
    let (keys, keys_unit) = match checked.keys {
        0 => (String::new(), ""),
        1 => ("1".to_owned(), "key"),
        keys => (keys.to_string(), "keys"),
    };
    let violated = guarantees::first_violated(&checked.guarantees);
    let remark = match (&checked.counterexample, &checked.bound, checked.certified) {
        (None, ..) if violated.is_some() => violated.map_or(String::new(), guarantees::sentence),
        (Some(finding), ..) if checked.verdict() == VerdictKind::Violation => {
            let explanation = &finding.explanation;
            format!("{} at {}", explanation.cause, explanation.place)
        }
        (_, Some(bound), _) if checked.verdict() != VerdictKind::Valid => {
            format!("undecided within {}", bound.resource)
        }
        _ if checked.verdict() != VerdictKind::Valid => checked.why().to_owned(),
        _ if !certify => String::new(),
        (_, _, Some(true)) => "certified".to_owned(),
        _ => format!("not verified: {}", held_guarantees(checked, false)),
    };
    vec![
        checked.verdict().as_str().to_owned(),
        checked.file.clone(),
        checked.operations.to_string(),
        "ops".to_owned(),
        keys,
        keys_unit.to_owned(),
        engine_names(&checked.engines),
        format_duration(checked.milliseconds.total()),
        format_memory(checked).unwrap_or_default(),
        remark,
    ]
}

/// Returns the memory used by the check. Only the linearizability engines measure it.
fn format_memory(report: &Report) -> Option<String> {
    (!report.engines.is_empty()).then(|| size(report.memory.history + report.memory.engines))
}

/// Prints the skipped files, grouped by reason.
pub(super) fn print_skipped_files(skipped: &[SkippedFile]) {
    let mut reasons: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for file in skipped {
        reasons.entry(file.reason).or_default().push(&file.file);
    }
    for (reason, files) in reasons {
        let more = files.len().saturating_sub(MAX_SKIPPED_NAMES);
        let named = one_line(files[..files.len() - more].join(", "));
        let more = if more == 0 { String::new() } else { format!(" and {more} more") };
        let count = pluralise(files.len(), "file", "files");
        print_stderr!("note: {count} skipped: {}: {named}{more}", reason.as_str());
    }
}

/// Maximum number of skipped files listed for each reason.
const MAX_SKIPPED_NAMES: usize = 5;

/// Joins the names of the engines that were used. Empty if none was needed.
fn engine_names(engines: &BTreeMap<Engine, usize>) -> String {
    engines.keys().map(|engine| engine.as_str()).collect::<Vec<_>>().join("+")
}

fn pluralise(count: usize, one: &str, many: &str) -> String {
    format!("{count} {}", if count == 1 { one } else { many })
}

fn format_duration(milliseconds: f64) -> String {
    match milliseconds < 1e3 {
        true => format!("{milliseconds:.1} ms"),
        false => format!("{:.2} s", milliseconds / 1e3),
    }
}

/// Returns the peak resident set size of this process in bytes, if `/proc` provides it.
fn peak_rss() -> Option<usize> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
    let kibibytes: usize = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    Some(kibibytes << 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_have_units() {
        assert_eq!(format_duration(0.26), "0.3 ms");
        assert_eq!(format_duration(61_500.0), "61.50 s");
    }
}
