//! The chart of each store's requests over time.
//!
//! Horizontal positions are percentages, so the chart fits any screen and its text keeps its size.

use std::collections::BTreeSet;

use maud::{Html, html};
use rashomon_harness::internal::events::fault_log::FaultSpan;
use rashomon_search::comparison::Comparison;
use rashomon_search::comparison::measured_run::Timeline;
use rashomon_search::comparison::summary::StoreSummary;

use crate::comparison::was_staleness_measured;
use crate::document::wording::faults::{fault_label, fault_name};
use crate::run::html::markup::{percentage, pixels};
use crate::run::html::plots::fault_bands::fault_band;

/// Heights in pixels: of a line of text, of the marks of stale reads, and of the tallest bar.
const TEXT_HEIGHT: f64 = 20.0;
const MARK_HEIGHT: f64 = 8.0;
const BAR_HEIGHT: f64 = 46.0;
const LANE_HEIGHT: f64 = TEXT_HEIGHT + MARK_HEIGHT + BAR_HEIGHT;
/// Number of bars in each lane.
const TIME_BUCKETS: usize = 120;
/// Number of positions at which a stale read can be marked.
const MARK_POSITIONS: f64 = 1_000.0;
/// Maximum number of labels on the time axis, which have to fit a phone.
const MAX_TICKS: f64 = 7.0;

/// Draws the requests of each store's first run, one lane per store, over that run's faults.
pub(super) fn draw_requests_over_time(comparison: &Comparison) -> Html {
    let stores = &comparison.standings;
    let length = comparison.plan.run_length();
    let seconds = length.as_secs_f64();
    let length_ns = length.as_nanos() as f64;
    let bottom = TEXT_HEIGHT + LANE_HEIGHT * stores.len() as f64;
    // All stores get the same fault schedule, but a store may skip some faults.
    let faults = stores.iter().map(|store| &store.pace.faults).max_by_key(|faults| faults.len());
    let faults = faults.map_or(&[][..], Vec::as_slice);
    let buckets = stores.iter().flat_map(|store| count_requests(&store.pace, length_ns));
    let fullest = buckets.map(|[served, unserved]| served + unserved).max().unwrap_or(0).max(1);
    let step = (seconds / MAX_TICKS).ceil();
    // A label starts at its time, so the last one needs room to its right.
    let ticks = (0..).map(|tick| f64::from(tick) * step).take_while(|at| *at < 0.9 * seconds);
    html! {
        section #requests {
            h2 { "Requests over time" }
            figure {
                svg.plot.lanes width="100%" height=(bottom + TEXT_HEIGHT) role="img"
                    aria-label="Requests over time, a lane for each store" {
                    (draw_fault_names(faults, length_ns))
                    @for (index, store) in stores.iter().enumerate() {
                        (draw_lane(store, TEXT_HEIGHT + LANE_HEIGHT * index as f64, fullest, length_ns))
                    }
                    @for at in ticks {
                        @let x = percentage(at / seconds);
                        line.axis x1=(x) x2=(x) y1=(bottom) y2=(bottom + 14.0) {}
                        text.tick x=(x) dx="3" y=(bottom + 14.0) { (at) " s" }
                    }
                }
                figcaption {
                    "Requests in each store's first run: " i.key.ok {} "served, " i.key.inconclusive {} "not served"
                    @if was_staleness_measured(stores) {
                        "; "
                        svg.swatch viewBox="0 0 12 10" width="12" height="10" aria-hidden="true" { path.stale d="M6 0V10" {} }
                        "stale reads"
                    }
                    @if !faults.is_empty() { ". Patterned areas are faults" }
                    "."
                }
            }
        }
    }
}

/// Names each fault where it begins. A name is cut off where the next fault begins.
fn draw_fault_names(faults: &[FaultSpan], length_ns: f64) -> Html {
    html! {
        @for (index, fault) in faults.iter().enumerate() {
            @let from = fault.from_ns as f64 / length_ns;
            @let next = faults.get(index + 1).map_or(1.0, |next| next.from_ns as f64 / length_ns);
            svg x=(percentage(from)) width=(percentage(next - from)) height=(TEXT_HEIGHT) {
                text.tick y="14" { title { (fault_label(fault)) } (fault_name(fault)) }
            }
        }
    }
}

/// Counts the served and the unserved requests in each time bucket.
fn count_requests(timeline: &Timeline, length_ns: f64) -> Vec<[usize; 2]> {
    let mut counts = vec![[0; 2]; TIME_BUCKETS];
    for (at, is_served) in &timeline.beats {
        let bucket = (*at as f64 / length_ns * TIME_BUCKETS as f64) as usize;
        counts[bucket.min(TIME_BUCKETS - 1)][usize::from(!is_served)] += 1;
    }
    counts
}

/// Draws the lane of `store` below `top`. A bucket of `fullest` requests has the whole height.
fn draw_lane(store: &StoreSummary, top: f64, fullest: usize, length_ns: f64) -> Html {
    let marks = top + TEXT_HEIGHT;
    let bottom = top + LANE_HEIGHT;
    let bucket_width = 1.0 / TIME_BUCKETS as f64;
    let mut bars = Vec::new();
    for (index, counts) in count_requests(&store.pace, length_ns).into_iter().enumerate() {
        let (x, width) = (percentage(index as f64 * bucket_width), percentage(0.9 * bucket_width));
        let mut y = bottom;
        for (class, count) in ["ok", "info"].into_iter().zip(counts).filter(|(_, count)| *count > 0)
        {
            let height = BAR_HEIGHT * count as f64 / fullest as f64;
            y -= height;
            bars.push(html! {
                rect class={ "rate " (class) } x=(x) y=(pixels(y)) width=(width) height=(pixels(height)) {}
            });
        }
    }
    let position = |at: &u64| (*at as f64 / length_ns * MARK_POSITIONS) as u64;
    let stale_positions: BTreeSet<u64> = store.pace.stale.iter().map(position).collect();
    html! {
        text.lane-title y=(marks - 4.0) { (store.label) }
        @for fault in &store.pace.faults {
            @let from = fault.from_ns as f64 / length_ns;
            @let to = fault.to_ns.map_or(1.0, |to| to as f64 / length_ns);
            (fault_band(fault, &percentage(from), marks, &percentage(to - from), bottom - marks))
        }
        @for bar in bars { (bar) }
        @for position in stale_positions {
            @let x = percentage(position as f64 / MARK_POSITIONS);
            line.stale x1=(x) x2=(x) y1=(marks) y2=(marks + MARK_HEIGHT - 1.0) {}
        }
        line.axis x2="100%" y1=(bottom) y2=(bottom) {}
    }
}
