//! The chart of how stale each store's reads were.

use std::fmt::Write;

use crate::document::escape::escape_html;
use rashomon_harness::comparison::summary::StoreSummary;
use rashomon_harness::figures::span;

pub(super) const WIDTH: f64 = 1180.0;
const LEFT_MARGIN: f64 = 150.0;
const RIGHT_MARGIN: f64 = 24.0;

/// A chart's horizontal scale.
struct HorizontalScale {
    low: f64,
    high: f64,
}

impl HorizontalScale {
    fn x_of(&self, value: f64) -> f64 {
        LEFT_MARGIN
            + (WIDTH - LEFT_MARGIN - RIGHT_MARGIN)
                * ((value - self.low) / (self.high - self.low)).clamp(0.0, 1.0)
    }
}

/// Draws the distribution of staleness, one curve per store. For each duration, the curve gives the
/// fraction of reads that were at least that stale.
pub(super) fn draw_staleness(page: &mut String, summaries: &[StoreSummary]) {
    let max_age = summaries.iter().flat_map(|it| it.behind_ns.iter().copied()).max();
    *page += "<section><h2>Staleness of reads</h2>";
    let Some(max_age) = max_age.filter(|max_age| *max_age > 0) else {
        *page += "<p>No read was measured to be stale.</p></section>";
        return;
    };
    const HEIGHT: f64 = 230.0;
    let (top, bottom) = (10.0, HEIGHT - 34.0);
    let axis = HorizontalScale { low: 5.0, high: ((max_age as f64).log10() + 0.05).max(6.5) };
    let share = |store_summary: &StoreSummary| {
        store_summary.behind_ns.len() as f64 / (store_summary.age.reads as f64).max(1.0)
    };
    let highest = summaries.iter().map(share).fold(0.0, f64::max) * 1.08;
    let y = |part: f64| bottom - (bottom - top) * part / highest;
    let mut svg = format!(
        r#"<svg class="plot" viewBox="0 0 {WIDTH} {HEIGHT}" width="{WIDTH}" height="{HEIGHT}" role="img" aria-label="Share of reads by staleness; the figures are in the table above">"#
    );
    for power in 5..=axis.high.floor() as u32 {
        let x = axis.x_of(f64::from(power));
        let _ = write!(
            svg,
            r#"<path class="grid" d="M{x:.1} {top}V{bottom}"/><text class="tick middle" x="{x:.1}" y="{:.1}">{}</text>"#,
            bottom + 16.0,
            span(10_u64.pow(power)),
        );
    }
    for part in [0.5, 1.0] {
        let (value, right) = (highest * part / 1.08, WIDTH - RIGHT_MARGIN);
        let _ = write!(
            svg,
            r#"<path class="grid" d="M{LEFT_MARGIN} {y0:.1}H{right}"/><text class="tick end" x="{:.1}" y="{:.1}">{:.2} % of reads</text>"#,
            LEFT_MARGIN - 8.0,
            y(value) + 4.0,
            value * 100.0,
            y0 = y(value),
        );
    }
    let _ =
        write!(svg, r#"<path class="axis" d="M{LEFT_MARGIN} {bottom}H{}"/>"#, WIDTH - RIGHT_MARGIN);
    for (index, store_summary) in summaries.iter().enumerate() {
        draw_staleness_curve(&mut svg, index, store_summary, &axis, &y);
    }
    svg += "</svg>";
    let _ = write!(page, "<figure><div class=\"scroll\">{svg}</div><figcaption>");
    for (index, store_summary) in summaries.iter().enumerate() {
        let _ = write!(
            page,
            "<svg class=\"swatch\" viewBox=\"0 0 30 10\" width=\"30\" height=\"10\" aria-hidden=\"true\"><path class=\"curve s{index}\" d=\"M0 5H30\"/></svg>{}, ",
            escape_html(&store_summary.name),
        );
    }
    *page += "the share of reads (vertical) that were at least this stale (horizontal).</figcaption></figure></section>";
}

/// Draws one store's staleness curve, which falls from left to right.
fn draw_staleness_curve(
    svg: &mut String,
    index: usize,
    store_summary: &StoreSummary,
    axis: &HorizontalScale,
    y: &dyn Fn(f64) -> f64,
) {
    let mut behind = store_summary.behind_ns.clone();
    behind.sort_unstable();
    let all = (store_summary.age.reads as f64).max(1.0);
    let mut path = format!("M{LEFT_MARGIN} {:.1}", y(behind.len() as f64 / all));
    // Plot about 400 points, because more would not be distinguishable.
    let step = (behind.len() / 400).max(1);
    for (older, ns) in behind.iter().enumerate().step_by(step) {
        let left = behind.len() - older;
        let x = axis.x_of((*ns as f64).max(1.0).log10());
        let _ = write!(path, "L{x:.1} {:.1}", y(left as f64 / all));
    }
    if let Some(last) = behind.last() {
        let x = axis.x_of((*last as f64).max(1.0).log10());
        let _ = write!(path, "L{x:.1} {:.1}", y(0.0));
    }
    let _ = write!(
        svg,
        r#"<path class="curve s{index}" d="{path}"><title>{}</title></path>"#,
        escape_html(&store_summary.name)
    );
}
