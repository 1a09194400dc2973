//! The figure of a counterexample: its drawing and its caption.

use std::cmp::Ordering;

use maud::{Html, html};
use rashomon_checker::internal::verdict::counterexample::Counterexample;
use rashomon_harness::internal::results::statistics::Coverage;
use rashomon_harness::internal::text::figures;

use super::displayed_operations::DisplayedOperation;
use super::{lanes, rows};
use crate::document::escape::percent_encode;
use crate::document::html::joined;
use crate::document::terms::term_link;
use crate::run::html::timeline::axis_unit::AxisUnit;

/// Renders the figure of the operations `shown`, with the faults and leader changes that overlap them.
/// `finding` is `None` for guarantees other than linearizability.
///
/// A wide screen shows a lane for each process, if those fit. Otherwise each operation has a row.
pub(crate) fn render(
    finding: Option<&Counterexample>,
    shown: &[DisplayedOperation<'_>],
    coverage: &Coverage,
    unit: AxisUnit,
) -> Html {
    let unit = unit.if_timed(shown.iter().map(|shown| shown.line));
    let has_cas = shown.iter().any(|shown| shown.line.f == "cas");
    html! {
        figure.wide {
            @if let Some(lanes) = lanes::draw(shown, coverage, unit) { (lanes) }
            (rows::draw(shown, coverage, unit))
            figcaption {
                "Each bar is an " (term_link("operation", "operation")) " of a "
                (term_link("process", "process")) " (a client), from request to response. "
                "Order and overlap are exact, but lengths are not to scale. "
                "Line and record numbers refer to the " (term_link("history", "history")) ". "
                @if finding.is_some() {
                    "The marked operation cannot be " (term_link("linearized", "linearizable")) ". "
                }
                @if has_cas { code { "cas a -> b" } " is a " (term_link("compare-and-set", "cas")) ". " }
                @if let Some(finding) = finding { (describe_counterexample(finding, shown.len())) }
            }
        }
    }
}

fn describe_counterexample(finding: &Counterexample, shown: usize) -> Html {
    let explanation = &finding.explanation;
    let noun = explanation.key_noun();
    let link = |key: &String| {
        let filter = if noun == "key" { format!("key:\"{key}\"") } else { key.clone() };
        html! { a.filter href={ "#filter=" (percent_encode(&filter)) } { code { (key) } } }
    };
    html! {
        @if let Some(start) = &explanation.start { "Starting state: " code { (start.state) } ". " }
        (describe_minimality(explanation.minimal.len(), shown, explanation.is_minimal))
        @if !explanation.also_violated.is_empty() {
            "Other " (noun) "s that are not linearizable: "
            (joined(explanation.also_violated.iter().map(link), &", ")) "."
        }
    }
}

/// Returns the caption sentence that states whether the drawn operations form a minimal
/// counterexample. `shown` operations are drawn, and the counterexample has `minimal`. The figure
/// may add operations that explain the cause, or omit some if there are too many.
fn describe_minimality(minimal: usize, shown: usize, is_minimal: bool) -> String {
    let operations = figures::many(minimal, "operation");
    let subject = match minimal.cmp(&shown) {
        Ordering::Less => format!("Of the {shown} operations drawn, {minimal}"),
        Ordering::Equal if minimal == 1 => "This operation".to_owned(),
        Ordering::Equal => format!("These {operations}"),
        Ordering::Greater => {
            return format!("The counterexample has {operations}; only the latest are drawn. ");
        }
    };
    let verb = if minimal == 1 { "forms" } else { "form" };
    match is_minimal {
        true => format!("{subject} {verb} a minimal counterexample. "),
        false => format!("{subject} {verb} a counterexample, which may not be minimal. "),
    }
}
