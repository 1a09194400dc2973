//! A chart of a comparison: consistency against availability and latency.
//!
//! Each store is a row. Rows are grouped by the strongest guarantee that held, strongest first.

use maud::{Html, html};
use rashomon_checker::internal::common::sort;
use rashomon_checker::internal::common::text::truncate_with_ellipsis;
use rashomon_search::comparison::Comparison;
use rashomon_search::comparison::plan::Mode;
use rashomon_search::comparison::summary::StoreSummary;
use rashomon_search::comparison::warnings::Figures;

use crate::comparison::figure::{Figure, RANGE_NOTE};
use crate::comparison::{
    gentle_load_note, has_partition_sides, marked, observed_guarantee, strongest_held_guarantee,
};
use crate::run::html::markup::pixels;

const WIDTH: f64 = 1180.0;
/// Height of the headings, and of each store's row.
const HEADER_HEIGHT: f64 = 50.0;
const ROW_HEIGHT: f64 = 58.0;
/// Left edge of each column.
const STORE_X: f64 = 190.0;
const AVAILABILITY_X: f64 = 420.0;
const LATENCY_X: f64 = 820.0;
/// Length of the longest bar.
const BAR_WIDTH: f64 = 290.0;
/// Number of characters of a store's name that fit into its column.
const MAX_NAME_CHARS: usize = 28;

/// Draws the chart, with its caption.
pub(super) fn draw_overview(comparison: &Comparison) -> Html {
    let stores = &comparison.standings;
    let mut rows: Vec<&StoreSummary> = stores.iter().collect();
    sort::by(&mut rows, |store| {
        strongest_held_guarantee(store).map_or(usize::MAX, |(index, _)| index)
    });
    let height = HEADER_HEIGHT + ROW_HEIGHT * rows.len() as f64;
    let (title, served) = availability_figures(stores);
    let latencies = Figure::healthy_latencies(comparison);
    let times = stores.iter().flat_map(|store| latencies.iter().map(|time| highest(time, store)));
    let slowest = times.fold(1.0, f64::max);
    let level_of = |store: &StoreSummary| {
        let level = observed_guarantee(store).unwrap_or("none shown".to_owned());
        marked(store, Figures::Consistency, level)
    };
    let draw_row = |row: usize| {
        let (store, top) = (rows[row], HEADER_HEIGHT + ROW_HEIGHT * row as f64);
        let baseline = top + ROW_HEIGHT / 2.0 + 4.0;
        html! {
            @if row == 0 || level_of(rows[row - 1]) != level_of(store) {
                path.axis d=(format!("M0 {top}H{WIDTH}")) {}
                text.level y=(baseline) { (level_of(store)) }
            }
            text.name x=(STORE_X) y=(baseline) {
                title { (store.label) } (truncate_with_ellipsis(&store.label, MAX_NAME_CHARS))
            }
            (draw_bars(AVAILABILITY_X, top, store, &served, 1.0))
            g.times { (draw_bars(LATENCY_X, top, store, &latencies, slowest)) }
        }
    };
    html! {
        section { figure {
            div.scroll {
                svg.plot.tradeoffs viewBox={ "0 0 " (WIDTH) " " (height) } width=(WIDTH) height=(height) role="img"
                    aria-label="Consistency, availability and latency of each store; the figures are also in the tables" {
                    (draw_column_heading(0.0, "Consistency", &[]))
                    (draw_column_heading(STORE_X, "Store", &[]))
                    (draw_column_heading(AVAILABILITY_X, title, &served))
                    g.times { (draw_column_heading(LATENCY_X, "Latency without faults", &latencies)) }
                    @for row in 0..rows.len() { (draw_row(row)) }
                }
            }
            figcaption { (caption(comparison)) }
        } }
    }
}

fn caption(comparison: &Comparison) -> Html {
    let stores = &comparison.standings;
    html! {
        "Stores are grouped by the strongest guarantee that held in these runs, strongest first. "
        "Availability is the share of requests served."
        @if gentle_load_note(stores).is_some() {
            " Without a contention run, unclaimed consistency models and session guarantees are left out, "
            "and a store may not have another guarantee that held."
        }
        @if comparison.manner == Mode::Sim { " Latency is that of the simulator's model." }
        @if stores.iter().any(|store| store.runs.len() > 1) { " The lines range " (RANGE_NOTE) "." }
    }
}

/// Returns the title and the bars of the availability column.
fn availability_figures(stores: &[StoreSummary]) -> (&'static str, Vec<Figure>) {
    if has_partition_sides(stores) {
        let majority = Figure::served("majority side", |totals| &totals.cost.majority);
        let reads = Figure::served("minority reads", |totals| &totals.reads.minority);
        let writes = Figure::served("minority writes", |totals| &totals.writes.minority);
        return ("Availability during partitions", vec![majority, reads, writes]);
    }
    let reads = Figure::served("reads", |totals| &totals.reads.during);
    let writes = Figure::served("writes", |totals| &totals.writes.during);
    ("Availability during faults", vec![reads, writes])
}

/// Returns the highest value that `figure` has in a run of `store`.
fn highest(figure: &Figure, store: &StoreSummary) -> f64 {
    let highest = figure.range(store).map(|[_, high]| high).or(figure.value(store));
    highest.map_or(0.0, |value| value.number)
}

/// Draws a column's title, and below it a legend for the colours of its bars.
fn draw_column_heading(x: f64, title: &str, series: &[Figure]) -> Html {
    html! {
        text.title x=(x) y="16" { (title) }
        @for (index, figure) in series.iter().enumerate() {
            @let x = x + 126.0 * index as f64;
            rect class={ "bar" (index) } x=(x) y="28" width="16" height="10" {}
            text.tick x=(x + 21.0) y="37" { (figure.label) }
        }
    }
}

/// Draws a bar for each of the store's `figures`, and a line for its range. The value `full` has the
/// whole width.
fn draw_bars(x: f64, row_top: f64, store: &StoreSummary, figures: &[Figure], full: f64) -> Html {
    const BAR_SPACING: f64 = 16.0;
    let top = row_top + (ROW_HEIGHT - BAR_SPACING * figures.len() as f64) / 2.0;
    let length = |number: f64| BAR_WIDTH * number / full;
    html! {
        @for (index, figure) in figures.iter().enumerate() {
            @let y = top + BAR_SPACING * index as f64 + 1.0;
            @let width = length(figure.value(store).map_or(0.0, |value| value.number));
            @let end = x + length(highest(figure, store));
            rect class={ "bar" (index) } x=(x) y=(y) width=(pixels(width)) height="13" {}
            text.tick x=(pixels(end + 6.0)) y=(y + 10.5) { (figure.text(store)) }
            @if let Some([low, _]) = figure.range(store) {
                path.range d=(format!("M{:.1} {}v8v-4H{end:.1}v4v-8", x + length(low.number), y + 2.5)) {}
            }
        }
    }
}
