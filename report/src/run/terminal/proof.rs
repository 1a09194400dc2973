//! Formats the operations that prove a violation: as a diagram, or as a list if they are many.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fmt::Write;

use rashomon_checker::internal::common::sort;
use rashomon_checker::internal::common::text::one_line;
use rashomon_checker::internal::explain::diagram::{Bar, Style};
use rashomon_checker::internal::verdict::counterexample::{Counterexample, OperationLine};
use rashomon_checker::internal::verdict::guarantees::{self, LINEARIZABLE};
use rashomon_harness::internal::text::figures::many;
use rashomon_harness::results::Results;

use super::counterexample_diagram::{
    MARKS, MAX_DIAGRAM_WIDTH, MAX_DRAWN_OPERATIONS, draw_within, labels,
};
use crate::document::look::{Detail, LABEL_COLUMN_WIDTH};
use crate::document::wording::unclaimed;
use crate::run::client_name::client_name;

/// Formats a linearizability counterexample for a terminal with this `width`: a diagram, and the
/// results that would have been valid.
pub fn linearizability_counterexample(
    counterexample: &Counterexample,
    width: Option<usize>,
) -> String {
    let mut text = starting_state(counterexample)
        + &draw_or_list(&operations_of_counterexample(counterexample), width);
    let legal = &counterexample.explanation.legal;
    if !legal.is_empty() {
        text += &format!("\nvalid results for the marked operation: {}\n", legal.join(", "));
    }
    if legal.len() > 1 {
        text += "(from the full history, so they may depend on operations that are not shown)\n";
    }
    text
}

/// Like [`linearizability_counterexample`], but leaves out operations and the middle of long values,
/// so that the result fits on a screen. It keeps the operations of the proof, and then the latest.
pub fn short_counterexample(counterexample: &Counterexample, width: Option<usize>) -> String {
    const OPERATIONS_MAX: usize = 20;
    let mut short = counterexample.clone();
    let total = counterexample.shown().len();
    let is_proof = |line: &OperationLine| {
        counterexample.is_stuck(line)
            || counterexample.explanation.proof.iter().any(|step| step.operation == line.id)
    };
    short.minimal.append(&mut short.beside);
    sort::by(&mut short.minimal, |operation| {
        Reverse((counterexample.is_stuck(operation), is_proof(operation), operation.call))
    });
    short.minimal.truncate(OPERATIONS_MAX);
    for line in short.minimal.iter_mut().filter(|line| line.label.len() > MAX_DIAGRAM_WIDTH) {
        line.label = super::counterexample_diagram::elide_middle(&line.label);
    }
    let mut text = linearizability_counterexample(&short, width);
    if total > OPERATIONS_MAX {
        text += &format!(
            "only {OPERATIONS_MAX} of the counterexample's {total} operations are shown; --verbose shows all\n"
        );
    }
    if !counterexample.explanation.is_minimal {
        text += "the counterexample is not minimal, so some of its operations may be irrelevant\n";
    }
    text
}

/// Formats the counterexample to a claimed guarantee, or else an anomaly that the store allows.
/// Returns an empty string if there is neither.
pub(crate) fn counterexample(results: &Results) -> String {
    counterexample_with(results, linearizability_counterexample, None)
}

/// Like `counterexample`, for the summary of many runs. That stores the text, and can later shorten
/// only its mark, so the rest must fit beside the labels in a terminal of 80 columns.
pub fn counterexample_for_summary(results: &Results) -> String {
    let width = Some(80 - LABEL_COLUMN_WIDTH);
    let [long_mark, short_mark] = MARKS.map(|mark| format!("{mark}\n"));
    counterexample_with(results, linearizability_counterexample, width)
        .replace(&short_mark, &long_mark)
}

/// Like `counterexample`, but fits on a screen unless `detail` is verbose.
pub fn counterexample_in(results: &Results, detail: Detail) -> String {
    match detail {
        Detail::Verbose => counterexample(results),
        _ => fit_on_screen(counterexample_with(results, short_counterexample, None)),
    }
}

/// Cuts `text` off after about a screen of lines.
pub fn fit_on_screen(text: String) -> String {
    const LINES_MAX: usize = 40;
    match text.match_indices('\n').nth(LINES_MAX - 1).map(|(end, _)| text.split_at(end + 1)) {
        Some((shown, rest)) if !rest.is_empty() => {
            format!("{shown}and {} (see --verbose)\n", many(rest.lines().count(), "more line"))
        }
        _ => text,
    }
}

fn counterexample_with(
    results: &Results,
    format: fn(&Counterexample, Option<usize>) -> String,
    width: Option<usize>,
) -> String {
    let broken = results.first_violated();
    if let Some(row) = broken.filter(|row| row.guarantee != LINEARIZABLE) {
        return format!("{} is violated:\n{}", row.guarantee, evidence_within(row, width));
    }
    if let Some(counterexample) = &results.counterexample {
        return match results.guarantees_linearizable() {
            true => format(counterexample, width),
            false => allowed_anomaly_heading(LINEARIZABLE) + &format(counterexample, width),
        };
    }
    let row = results.guarantees.iter().find(|row| row.transactions.is_some());
    row.map_or(String::new(), |row| allowed_anomaly_heading(&row.guarantee) + &evidence(row))
}

/// Returns the line that introduces a counterexample to the unclaimed `guarantee`.
fn allowed_anomaly_heading(guarantee: &str) -> String {
    format!("allowed anomaly: {}\n", unclaimed::unmet_guarantee_note(guarantee))
}

/// Formats the counterexample to the guarantee in `row` as a diagram, or as text if it consists of
/// transactions.
fn evidence(row: &guarantees::Row) -> String {
    evidence_within(row, None)
}

/// Like `evidence`, for a terminal with this `width`.
pub fn evidence_within(row: &guarantees::Row, width: Option<usize>) -> String {
    if let Some(violation) = &row.transactions {
        return violation.to_string();
    }
    draw_or_list(&operations_of_row(row), width)
}

/// Returns the line with the counterexample's starting state, unless that is the initial state.
pub(super) fn starting_state(counterexample: &Counterexample) -> String {
    let start = counterexample.explanation.start.as_ref();
    start.map_or(String::new(), |start| format!("starting state: {}\n", start.state))
}

/// Returns the operations to show, each with whether it is the one that cannot be linearized.
pub(super) fn operations_of_counterexample(
    counterexample: &Counterexample,
) -> Vec<(&OperationLine, bool)> {
    counterexample.shown().into_iter().map(|line| (line, counterexample.is_stuck(line))).collect()
}

/// Like [`operations_of_counterexample`], for another guarantee.
pub(super) fn operations_of_row(row: &guarantees::Row) -> Vec<(&OperationLine, bool)> {
    row.operations.iter().map(|line| (line, false)).collect()
}

fn draw_or_list(shown: &[(&OperationLine, bool)], width: Option<usize>) -> String {
    if shown.len() > MAX_DRAWN_OPERATIONS {
        return list_operations(shown);
    }
    let bar = |((line, is_marked), label): (&(&OperationLine, bool), String)| Bar {
        lane: match &line.node {
            Some(node) => format!("{} at {}", client_name(line), one_line(node)),
            None => client_name(line),
        },
        label,
        from: u64::from(line.call),
        to: line.ret.map(u64::from),
        style: Style::of(*is_marked),
    };
    let bars: Vec<Bar> = shown.iter().zip(labels(shown)).map(bar).collect();
    draw_within(&bars, width).unwrap_or_else(|| list_operations(shown))
}

/// Lists one operation on each line, with its lines in the history and its times. If two times would
/// look equal, all are replaced by their positions in the order of events.
fn list_operations(shown: &[(&OperationLine, bool)]) -> String {
    const MAX_COLUMN_WIDTH: usize = 32;
    let milliseconds = |ns: u64| format!("{:.3} ms", ns as f64 / 1e6);
    let times = shown.iter().flat_map(|(line, _)| [line.from_ns, line.to_ns]).flatten();
    let events = shown.len() + shown.iter().filter(|(line, _)| line.ret.is_some()).count();
    let are_distinct = times.map(milliseconds).collect::<BTreeSet<_>>().len() == events;
    let time = |ns: Option<u64>, position: u32| {
        ns.filter(|_| are_distinct).map_or(format!("#{position}"), milliseconds)
    };
    let cells = |((line, _), label): (&(&OperationLine, bool), String)| {
        let place = match (line.line, line.display_line()) {
            (0, _) => String::new(),
            (first, last) if first == last => format!("line {first}"),
            (first, last) => format!("lines {first}, {last}"),
        };
        [place, client_name(line), label]
    };
    let rows: Vec<[String; 3]> = shown.iter().zip(labels(shown)).map(cells).collect();
    let widths = [0, 1, 2].map(|column| {
        let longest = rows.iter().map(|row| row[column].chars().count()).max();
        longest.unwrap_or(0).min(MAX_COLUMN_WIDTH)
    });
    let mut text = String::new();
    for (row, (line, is_marked)) in rows.iter().zip(shown) {
        for (cell, width) in row.iter().zip(widths).filter(|(_, width)| *width > 0) {
            let _ = write!(text, "{cell:width$}  ");
        }
        let from = time(line.from_ns, line.call);
        let to = line.ret.map_or("?".into(), |position| time(line.to_ns, position));
        let mark = if *is_marked { "  <- cannot be linearized" } else { "" };
        let _ = writeln!(text, "{from} .. {to}{mark}");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_counterexample_that_was_not_minimised_still_fits_on_a_screen() {
        use rashomon_checker::verdict::Limit;
        use rashomon_checker::{Options, Spec};

        let operation = |f: &str, value: usize| {
            ["invoke", "ok"]
                .map(|kind| format!("{{:process 0 :type :{kind} :f :{f} :value {value}}}\n"))
                .concat()
        };
        let history =
            String::from_iter((1..300).map(|it| operation("add", it))) + &operation("read", 7);
        let limits = Options { explanation_limit: Limit::Steps(0), ..Options::default() };
        let report =
            Spec::new().limits(limits).check_reader(history.as_bytes(), "history").unwrap();
        let counterexample = report.counterexample.unwrap();
        let (full, short) = (
            linearizability_counterexample(&counterexample, None),
            short_counterexample(&counterexample, None),
        );
        assert!(full.lines().count() >= 300 && short.lines().count() <= 40, "{short}");
        for words in ["read -> 7", "only 20 of the counterexample's 300", "not minimal"] {
            assert!(short.contains(words), "{short}");
        }
        assert_eq!(fit_on_screen(short.clone()), short);
        assert_eq!(fit_on_screen(full).lines().count(), 41);
    }
}
