//! Plots the number of a hunt's findings over time.
//!
//! Horizontal coordinates are percentages, so the plot fits any screen without scaling its text.

use std::fmt::Write;

use rashomon_checker::internal::common::sort;
use rashomon_harness::internal::text::figures::many;
use rashomon_search::hunt::summary::SuspectedBug;

use super::elapsed;
use crate::document::escape::escape_html;
use crate::run::html::plots::axis::{round_tick_interval, time_ticks};

/// Height of the plot above the time axis, in pixels.
const HEIGHT: f64 = 150.0;
/// Maximum number of intervals between the ticks of an axis. More labels would overlap on a phone.
const MAX_INTERVALS: f64 = 5.0;

/// Draws the plot for a hunt that ran for `seconds`.
pub(super) fn draw(bugs: &[SuspectedBug], seconds: f64) -> String {
    let mut found: Vec<(usize, &SuspectedBug)> = (1..).zip(bugs).collect();
    sort::with(&mut found, |(_, a), (_, b)| a.found_after.total_cmp(&b.found_after));
    let last = found.last().map(|(_, bug)| bug.found_after);
    let end = seconds.max(last.unwrap_or(0.0)).max(1.0);
    let step = round_tick_interval((found.len() as f64 / MAX_INTERVALS).max(1.0)) as usize;
    let top = found.len().max(1).next_multiple_of(step);
    let x_of = |seconds: f64| format!("{:.2}%", 100.0 * seconds.max(0.0) / end);
    let y_of = |count: usize| format!("{:.1}", HEIGHT * (1.0 - count as f64 / top as f64));

    let total = elapsed(seconds);
    let caption = match last {
        None => format!("No finding in {total}."),
        Some(last) => format!(
            "{} in {total}. The last new one appeared after {}.",
            many(found.len(), "finding"),
            elapsed(last)
        ),
    };
    let mut svg = format!(
        r#"<figure><div class="discoveries"><svg class="plot" width="100%" height="{HEIGHT}" aria-label="Number of findings over time">"#
    );
    // Writing to a string cannot fail.
    for count in (0..=top).step_by(step) {
        let (y, class) = (y_of(count), if count == 0 { "axis" } else { "grid" });
        let _ = write!(
            svg,
            r#"<line class="{class}" x2="100%" y1="{y}" y2="{y}"/><text class="tick end" x="-9" y="{y}" dy="4">{count}</text>"#
        );
    }
    for (at, label) in time_ticks(end, MAX_INTERVALS) {
        let (x, below) = (x_of(at), HEIGHT + 4.0);
        let _ = write!(
            svg,
            r#"<line class="axis" x1="{x}" x2="{x}" y1="{HEIGHT}" y2="{below}"/><text class="tick middle" x="{x}" y="{below}" dy="14">{label}</text>"#
        );
    }
    let mut corners = vec![(x_of(0.0), y_of(0))];
    let mut marks = String::new();
    for (before, (number, bug)) in found.iter().enumerate() {
        let (x, y) = (x_of(bug.found_after), y_of(before + 1));
        let _ = write!(
            marks,
            r##"<a href="#finding-{number}"><circle cx="{x}" cy="{y}" r="4"/><title>{number}. {}, after {}</title></a>"##,
            escape_html(&bug.title),
            elapsed(bug.found_after),
        );
        corners.extend([(x.clone(), y_of(before)), (x, y)]);
    }
    corners.push((x_of(end), y_of(found.len())));
    // A path cannot have percentages as coordinates.
    for ((x1, y1), (x2, y2)) in corners.iter().zip(&corners[1..]) {
        let _ = write!(svg, r#"<line class="line" x1="{x1}" y1="{y1}" x2="{x2}" y2="{y2}"/>"#);
    }
    format!("{svg}{marks}</svg></div><figcaption>{caption}</figcaption></figure>")
}
