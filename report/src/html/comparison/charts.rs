//! Two charts of a comparison: the distribution of staleness, and each store's requests over time.

use std::fmt::Write;

use crate::comparison::was_staleness_measured;
use crate::document::escape::escape_html;
use crate::html::plots::fault_bands::fault_band;
use rashomon_harness::comparison::Comparison;
use rashomon_harness::comparison::summary::StoreSummary;
use rashomon_harness::figures::span;
use rashomon_harness::run::fault_log::FaultSpan;
use rashomon_nemesis::verbs;

pub(super) const WIDTH: f64 = 1180.0;
const LEFT_MARGIN: f64 = 150.0;
const TICK_CHAR_WIDTH: f64 = 6.7;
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

const ROW_HEIGHT: f64 = 58.0;
const ROW_GAP: f64 = 10.0;
/// Number of time buckets in each store's chart of requests.
const TIME_BUCKETS: usize = 120;

/// Draws the requests of each store's first run over time, one row per store, with the faults in
/// the background.
pub(super) fn draw_requests_over_time(page: &mut String, comparison: &Comparison) {
    let summaries = &comparison.standings;
    let lanes = summaries.len() as f64;
    let bottom = 18.0 + lanes * (ROW_HEIGHT + ROW_GAP);
    let height = bottom + 28.0;
    let seconds = comparison.plan.run_length().as_secs_f64();
    let axis = HorizontalScale { low: 0.0, high: seconds };
    let mut svg = format!(
        r#"<svg class="plot" viewBox="0 0 {WIDTH} {height}" width="{WIDTH}" height="{height}" role="img" aria-label="Requests over time, a lane for each store">"#
    );
    // All stores get the same fault schedule, but a store may skip some faults. Draw the longest
    // list of faults.
    let faults = summaries.iter().map(|it| &it.pace.faults).max_by_key(|faults| faults.len());
    let mut faults = faults.into_iter().flatten().peekable();
    while let Some(fault) = faults.next() {
        let next = faults.peek().map_or(WIDTH, |it| axis.x_of(it.from_ns as f64 / 1e9));
        draw_fault(&mut svg, (fault, next), &axis, bottom);
    }
    let max_count = summaries
        .iter()
        .flat_map(count_requests_per_bucket)
        .map(|[ok, unserved]| ok + unserved)
        .max();
    let max_count = max_count.unwrap_or(0).max(1);
    for (index, store_summary) in summaries.iter().enumerate() {
        let top = 14.0 + index as f64 * (ROW_HEIGHT + ROW_GAP);
        draw_store_row(&mut svg, store_summary, &axis, (top, max_count), seconds);
    }
    let tick = (seconds / 10.0).max(1.0).round();
    let mut at = 0.0;
    while at <= seconds {
        let x = axis.x_of(at);
        let _ = write!(
            svg,
            r#"<path class="axis" d="M{x:.1} {bottom}v4"/><text class="tick middle" x="{x:.1}" y="{:.1}">{at:.0} s</text>"#,
            bottom + 18.0,
        );
        at += tick;
    }
    svg += "</svg>";
    let stale_reads = match was_staleness_measured(summaries) {
        true => {
            "; <svg class=\"swatch\" viewBox=\"0 0 12 10\" width=\"12\" height=\"10\" aria-hidden=\"true\"><path class=\"stale\" d=\"M6 0V10\"/></svg> stale reads"
        }
        false => "",
    };
    let _ = write!(
        page,
        "<section><h2>Requests over time</h2><figure><div class=\"scroll\">{svg}</div><figcaption>\
         Requests in each store's first run: <i class=\"key ok\"></i> served, <i class=\"key info\"></i> \
         not served{stale_reads}. Hatched areas are faults.</figcaption></figure></section>"
    );

    /// Counts served and unserved requests in each time bucket.
    fn count_requests_per_bucket(store_summary: &StoreSummary) -> Vec<[usize; 2]> {
        let end = store_summary.pace.beats.iter().map(|(at, _)| *at).max().unwrap_or(0) as u128 + 1;
        let mut counts = vec![[0; 2]; TIME_BUCKETS];
        for (at, answered) in &store_summary.pace.beats {
            let index = (u128::from(*at) * TIME_BUCKETS as u128 / end) as usize;
            counts[index][usize::from(!answered)] += 1;
        }
        counts
    }

    fn draw_store_row(
        svg: &mut String,
        store_summary: &StoreSummary,
        axis: &HorizontalScale,
        (top, max_count): (f64, usize),
        seconds: f64,
    ) {
        let end =
            store_summary.pace.beats.iter().map(|(at, _)| *at).max().unwrap_or(0) as f64 / 1e9;
        let bottom = top + ROW_HEIGHT;
        let _ = write!(
            svg,
            r#"<text class="lane-title" x="{:.1}" y="{:.1}">{}</text><path class="axis" d="M{LEFT_MARGIN} {bottom}H{}"/>"#,
            LEFT_MARGIN - 8.0,
            top + ROW_HEIGHT / 2.0 + 4.0,
            escape_html(&store_summary.name),
            WIDTH - RIGHT_MARGIN,
        );
        let width = end.min(seconds) / TIME_BUCKETS as f64;
        for (index, [ok, unserved]) in
            count_requests_per_bucket(store_summary).into_iter().enumerate()
        {
            let from = axis.x_of(index as f64 * width);
            let wide = (axis.x_of((index + 1) as f64 * width) - from - 0.8).max(0.5);
            let mut y = bottom;
            for (class, count) in [("ok", ok), ("info", unserved)] {
                if count > 0 {
                    let high = (ROW_HEIGHT - 8.0) * count as f64 / max_count as f64;
                    y -= high;
                    let _ = write!(
                        svg,
                        r#"<rect class="rate {class}" x="{from:.1}" y="{y:.1}" width="{wide:.1}" height="{high:.1}"/>"#
                    );
                }
            }
        }
        let mut path = String::new();
        let mut last = f64::MIN;
        let mut stale: Vec<u64> = store_summary.pace.stale.clone();
        stale.sort_unstable();
        for at in stale {
            let x = axis.x_of(at as f64 / 1e9);
            // Draw only one mark for stale reads that are less than a pixel apart.
            if x - last >= 1.0 {
                last = x;
                let _ = write!(path, "M{x:.1} {top:.1}v7");
            }
        }
        if !path.is_empty() {
            let _ = write!(svg, r#"<path class="stale" d="{path}"/>"#);
        }
    }
}

/// Draws a fault, with its name if that fits before `next`, where the next fault begins.
fn draw_fault(
    svg: &mut String,
    (fault, next): (&FaultSpan, f64),
    axis: &HorizontalScale,
    bottom: f64,
) {
    let from = axis.x_of(fault.from_ns as f64 / 1e9);
    let to = axis.x_of(fault.to_ns.unwrap_or(u64::MAX) as f64 / 1e9);
    svg.push_str(&fault_band(fault, from, 0.0, (to - from).max(1.0), bottom));
    let room = ((next - from - 6.0) / TICK_CHAR_WIDTH).max(0.0) as usize;
    let names = [verbs::to_current(&fault.asked), verbs::current(&fault.kind).to_owned()];
    if let Some(name) = names.iter().find(|it| it.chars().count() <= room) {
        let _ = write!(
            svg,
            r#"<text class="tick" x="{:.1}" y="10">{}</text>"#,
            from + 3.0,
            escape_html(name)
        );
    }
}
