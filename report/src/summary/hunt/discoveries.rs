//! Plots the number of a hunt's findings over time.
//!
//! Horizontal coordinates are percentages, so the plot fits any screen without scaling its text.

use maud::{Html, html};
use rashomon_checker::internal::common::sort;
use rashomon_harness::internal::text::figures::many;
use rashomon_search::hunt::summary::SuspectedBug;

use super::elapsed;
use crate::run::html::markup::{percentage, pixels};
use crate::run::html::plots::axis::{round_tick_interval, time_ticks};

/// Height of the plot above the time axis, in pixels.
const HEIGHT: f64 = 150.0;
/// Maximum number of intervals between the ticks of an axis. More labels would overlap on a phone.
const MAX_INTERVALS: f64 = 5.0;

/// Draws the plot for a hunt that ran for `seconds`.
pub(super) fn draw(bugs: &[SuspectedBug], seconds: f64) -> Html {
    let mut found: Vec<(usize, &SuspectedBug)> = (1..).zip(bugs).collect();
    sort::with(&mut found, |(_, a), (_, b)| a.found_after.total_cmp(&b.found_after));
    let last = found.last().map(|(_, bug)| bug.found_after);
    let end = seconds.max(last.unwrap_or(0.0)).max(1.0);
    let step = round_tick_interval((found.len() as f64 / MAX_INTERVALS).max(1.0)) as usize;
    let top = found.len().max(1).next_multiple_of(step);
    let x_of = |seconds: f64| percentage(seconds / end);
    let y_of = |count: usize| pixels(HEIGHT * (1.0 - count as f64 / top as f64));

    let total = elapsed(seconds);
    let caption = match last {
        None => format!("No finding in {total}."),
        Some(last) => format!(
            "{} in {total}. The last new one appeared after {}.",
            many(found.len(), "finding"),
            elapsed(last)
        ),
    };
    let mut corners = vec![(x_of(0.0), y_of(0))];
    for (before, (_, bug)) in found.iter().enumerate() {
        corners.extend([before, before + 1].map(|count| (x_of(bug.found_after), y_of(count))));
    }
    corners.push((x_of(end), y_of(found.len())));
    html! {
        figure {
            div.discoveries { svg.plot width="100%" height=(HEIGHT) aria-label="Number of findings over time" {
                @for count in (0..=top).step_by(step) {
                    line class=(if count == 0 { "axis" } else { "grid" }) x2="100%" y1=(y_of(count)) y2=(y_of(count)) {}
                    text.tick.end x="-9" y=(y_of(count)) dy="4" { (count) }
                }
                @for (at, label) in time_ticks(end, MAX_INTERVALS) {
                    line.axis x1=(x_of(at)) x2=(x_of(at)) y1=(HEIGHT) y2=(HEIGHT + 4.0) {}
                    text.tick.middle x=(x_of(at)) y=(HEIGHT + 4.0) dy="14" { (label) }
                }
                // A path cannot have percentages as coordinates.
                @for ((x1, y1), (x2, y2)) in corners.iter().zip(&corners[1..]) {
                    line.line x1=(x1) y1=(y1) x2=(x2) y2=(y2) {}
                }
                @for (count, (number, bug)) in (1..).zip(&found) {
                    a href={ "#finding-" (number) } {
                        circle cx=(x_of(bug.found_after)) cy=(y_of(count)) r="4" {}
                        title { (number) ". " (bug.title) ", after " (elapsed(bug.found_after)) }
                    }
                }
            } }
            figcaption { (caption) }
        }
    }
}
