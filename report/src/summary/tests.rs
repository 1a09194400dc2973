//! Tests of the order of a summary's parts.

use super::*;
use crate::terminal::{Detail, Look};

fn sample_view(layout: Layout) -> SummaryView {
    let kind = Entry {
        counterexample: "|- read -|\n".into(),
        facts: vec![Fact::command("rashomon sim")],
        known_issue: "[[issue]]\n".into(),
        ..Entry::titled("stale read".into())
    };
    let entry = Entry { facts: vec![Fact::example("no quorum")], ..Entry::titled("2 runs".into()) };
    SummaryView {
        kinds: vec![kind],
        notes: vec![Note { topic: Topic::Inconclusive, entry }],
        tested: vec![Row::text("faults", "cut")],
        ..SummaryView::new(layout, Ending::Violation, "1 finding".into())
    }
}

#[test]
fn the_layout_orders_the_parts_in_a_terminal() {
    let text = |layout| sample_view(layout).text(&Look::default());
    let rows = "again      rashomon sim\n--known    [[issue]]\n";
    let note = "\n2 runs\nexample    no quorum\n";
    let tested = "\nCoverage\nfaults          cut\n";
    let verdict = "VIOLATION  1 finding\n";
    assert_eq!(text(Layout::Compact), format!("{tested}{note}\nstale read\n{rows}\n{verdict}"));
    assert_eq!(text(Layout::Detailed), format!("\nstale read\n{rows}{note}{tested}\n{verdict}"));
    assert_eq!(
        text(Layout::FirstViolation),
        format!("faults     cut\n{note}\n|- read -|\n\n{verdict}{rows}")
    );
}

#[test]
fn quiet_output_is_the_verdict_line() {
    let quiet = Look { detail: Detail::Quiet, ..Look::default() };
    assert_eq!(sample_view(Layout::FirstViolation).text(&quiet), "VIOLATION  1 finding\n");
}

#[test]
fn a_page_has_the_violations_then_the_notes_and_then_the_coverage() {
    let page = sample_view(Layout::Detailed).page();
    let headings = page.split("<h2>").skip(1).filter_map(|rest| rest.split('<').next());
    assert_eq!(Vec::from_iter(headings), ["1. stale read", "Inconclusive runs", "Coverage"]);
}
