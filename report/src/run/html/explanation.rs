//! The top of a report: what happened, the counterexample, and its cause.

use maud::{Html, html};
use rashomon_checker::VerdictKind;
use rashomon_checker::internal::common::text::truncate_with_ellipsis;
use rashomon_harness::internal::text::figures;

use super::Page;
use super::counterexample::diagnosis::{NodeStyle, render_diagnosis};
use super::counterexample::displayed_operations::DisplayedOperation;
use super::counterexample::{cycle, figure};
use super::timeline::axis_unit::AxisUnit;
use crate::document::prose::{explained, prose};
use crate::document::wording::crash_points::last_crash_point_hits;

/// Renders the verdict's explanation and, for a violation, the counterexample and the command to
/// reproduce it.
pub(super) fn render(
    page: &Page<'_>,
    warnings: &[&str],
    shown: &[DisplayedOperation<'_>],
    unit: AxisUnit,
) -> Html {
    html! {
        (render_headline(page))
        (render_counterexample(page, shown, unit))
        @for warning in warnings { p { b { "Warning:" } " " (prose(warning)) "." } }
        @if let Some(hint) = page.hint { p { "Hint: " (prose(hint)) "." } }
        (render_diagnosis(page.cause, NodeStyle::Button))
        @if let Some(signal) = page.run.and_then(|run| run.stopped_by.as_ref()) {
            p { "The run was stopped early by " (signal) "." }
        }
        (render_crash_points(page, shown))
        @if page.verdict != VerdictKind::Valid { (render_reproduce_command(page)) }
    }
}

/// Renders the first paragraph. A long explanation is shortened, and follows in a fold.
fn render_headline(page: &Page<'_>) -> Html {
    const MAX_CHARS: usize = 300;
    let is_long = page.why.chars().count() > MAX_CHARS;
    let explanation = page.counterexample.map(|finding| &finding.explanation);
    let shorter = explanation.filter(|it| is_long && it.sentence() == page.why);
    let shorter = shorter.map(|explanation| explanation.brief() + ".");
    let headline = truncate_with_ellipsis(shorter.as_deref().unwrap_or(page.why), MAX_CHARS);
    html! {
        p.why { (explained(&headline)) }
        @if is_long { details.rest { summary { "Full explanation" } p { (prose(page.why)) } } }
    }
}

/// Draws the transactions that violate a claimed isolation level, or else the operations `shown`.
pub(super) fn render_counterexample(
    page: &Page<'_>,
    shown: &[DisplayedOperation<'_>],
    unit: AxisUnit,
) -> Html {
    let mut claimed = page.guarantees.iter().filter(|row| row.given);
    html! {
        @if let Some(violation) = claimed.find_map(|row| row.transactions.as_ref()) {
            (cycle::render_cycle_figure(violation))
        }
        @if !shown.is_empty() { (figure::render(page.counterexample, shown, page.coverage, unit)) }
    }
}

/// Renders the last crash points (faults injected at a place in a node's code) that were hit before
/// a violation, with their call stacks.
pub(super) fn render_crash_points(page: &Page<'_>, shown: &[DisplayedOperation<'_>]) -> Html {
    const MAX_HITS: usize = 5;
    let proof = shown.iter().map(|shown| shown.line);
    html! {
        @if page.verdict == VerdictKind::Violation {
            @for (fault, stack) in last_crash_point_hits(page.coverage, proof, MAX_HITS) {
                p { "Crash point at " (figures::instant(fault.from_ns)) ": " code { (fault.sentence) } }
                @if !stack.is_empty() { pre { (stack.join("\n")) } }
            }
        }
    }
}

pub(super) fn render_reproduce_command(page: &Page<'_>) -> Html {
    html! {
        @if let Some(run) = page.run {
            p.again { span { "Reproduce" } " " code #command { (run.reproduce) } }
        }
    }
}
