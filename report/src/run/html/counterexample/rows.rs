//! Draws a counterexample with a row for each operation, fault and leader change.
//!
//! The labels are ordinary text, and horizontal positions are percentages, so the drawing fits any screen
//! and its text keeps its size.

use maud::{Html, html};
use rashomon_checker::internal::common::sort;
use rashomon_checker::internal::common::text::truncate_with_ellipsis;
use rashomon_harness::internal::results::statistics::Coverage;

use super::displayed_operations::DisplayedOperation;
use super::scene::{Bar, Scene};
use crate::document::wording::faults::fault_label;
use crate::run::client_name::client_name;
use crate::run::html::markup::percentage;
use crate::run::html::timeline::axis_unit::AxisUnit;

/// The least length of a bar on the axis, whose smallest gaps are a third of that.
const MIN_BAR_WIDTH: f64 = 20.0;
const MAX_LABEL_CHARS: usize = 40;

/// Draws the operations `shown`.
pub(super) fn draw(shown: &[DisplayedOperation<'_>], coverage: &Coverage, unit: AxisUnit) -> Html {
    let scene = Scene::new(shown, coverage, unit, |_| MIN_BAR_WIDTH, 0.0);
    let mut rows: Vec<(f64, Html)> = Vec::new();
    for fault in &scene.faults {
        let (from, to) = scene.extent_of(fault);
        let row =
            html! { div.fault { span { (fault_label(fault)) } (draw_bar(&scene, from, to)) } };
        rows.push((from, row));
    }
    for leader in &scene.leaders {
        let x = scene.x_of_time(leader.time_ns);
        let row = html! {
            div.leader {
                span { (leader.node) " becomes leader" (leader.term_text(", ", "")) }
                svg aria-hidden="true" { circle cx=(percentage(x / scene.axis.width())) cy="7" r="3.5" {} }
            }
        };
        rows.push((x, row));
    }
    rows.extend(
        scene.bars.iter().map(|bar| (scene.axis.x_of(bar.span.from), draw_operation(&scene, bar))),
    );
    sort::with(&mut rows, |one, other| one.0.total_cmp(&other.0));
    html! {
        div.picture.by-row role="group" aria-label="The counterexample, with time from left to right" {
            @for (_, row) in rows { (row) }
            p {
                @if unit.has_times() {
                    @for time in scene.times { span { (unit.format_instant(time)) } " " }
                } @else {
                    span { "order of events; no times were recorded" }
                }
            }
        }
    }
}

fn draw_operation(scene: &Scene<'_>, bar: &Bar<'_>) -> Html {
    let Bar { shown, span } = bar;
    let line = shown.line;
    html! {
        a class=(bar.classes()) href=(bar.link()) title=(bar.tooltip(scene.unit)) {
            span {
                (client_name(line))
                @if let Some(node) = &line.node { " at " (node) }
                ": " code { (truncate_with_ellipsis(&line.label, MAX_LABEL_CHARS)) }
                @if !shown.caption.is_empty() { " " small { (shown.caption) } }
            }
            (draw_bar(scene, scene.axis.x_of(span.from), span.to.map(|to| scene.axis.x_of(to))))
        }
    }
}

/// Draws a bar between two positions. One without an end reaches the edge.
fn draw_bar(scene: &Scene<'_>, from: f64, to: Option<f64>) -> Html {
    let width = scene.axis.width();
    let length = to.unwrap_or(width) - from;
    html! {
        svg aria-hidden="true" {
            rect x=(percentage(from / width)) y="2" width=(percentage(length / width)) height="10" rx="2" {}
        }
    }
}
