//! A chart of a comparison: consistency against availability and latency.
//!
//! Each store is a row. Rows are grouped by the strongest guarantee that held, strongest first.

use std::fmt::Write;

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
use crate::document::escape::escape_html;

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

/// Appends the chart to `page`.
pub(super) fn draw_overview(page: &mut String, comparison: &Comparison) {
    let stores = &comparison.standings;
    let mut rows: Vec<&StoreSummary> = stores.iter().collect();
    sort::by(&mut rows, |store| {
        strongest_held_guarantee(store).map_or(usize::MAX, |(index, _)| index)
    });
    let height = HEADER_HEIGHT + ROW_HEIGHT * rows.len() as f64;
    // Writing to a string cannot fail.
    let _ = write!(
        page,
        r#"<section><figure><div class="scroll"><svg class="plot tradeoffs" viewBox="0 0 {WIDTH} {height}" width="{WIDTH}" height="{height}" role="img" aria-label="Consistency, availability and latency of each store; the figures are also in the tables below">"#
    );
    let (title, served) = availability_figures(stores);
    let latencies = Figure::healthy_latencies(comparison);
    draw_column_heading(page, 0.0, "Consistency", &[]);
    draw_column_heading(page, STORE_X, "Store", &[]);
    draw_column_heading(page, AVAILABILITY_X, title, &served);
    *page += r#"<g class="times">"#;
    draw_column_heading(page, LATENCY_X, "Latency without faults", &latencies);
    *page += "</g>";

    let times = stores.iter().flat_map(|store| latencies.iter().map(|time| highest(time, store)));
    let slowest = times.fold(1.0, f64::max);
    let mut previous = None;
    for (row, store) in rows.into_iter().enumerate() {
        let top = HEADER_HEIGHT + ROW_HEIGHT * row as f64;
        let baseline = top + ROW_HEIGHT / 2.0 + 4.0;
        let level = observed_guarantee(store).unwrap_or("none shown".to_owned());
        let level = marked(store, Figures::Consistency, level);
        if previous.replace(level.clone()).as_ref() != Some(&level) {
            let _ = write!(
                page,
                r#"<path class="axis" d="M0 {top}H{WIDTH}"/><text class="level" y="{baseline}">{}</text>"#,
                escape_html(&level),
            );
        }
        let _ = write!(
            page,
            r#"<text class="name" x="{STORE_X}" y="{baseline}"><title>{}</title>{}</text>"#,
            escape_html(&store.label),
            escape_html(truncate_with_ellipsis(&store.label, MAX_NAME_CHARS)),
        );
        draw_bars(page, (AVAILABILITY_X, top), store, &served, 1.0);
        *page += r#"<g class="times">"#;
        draw_bars(page, (LATENCY_X, top), store, &latencies, slowest);
        *page += "</g>";
    }
    *page += "</svg></div><figcaption>Stores are grouped by the strongest guarantee that held in \
              these runs, strongest first. Availability is the share of requests served.";
    if gentle_load_note(stores).is_some() {
        *page += " Without a contention run, unclaimed consistency models and session guarantees are \
                  left out, and a store may not have another guarantee that held.";
    }
    if comparison.manner == Mode::Sim {
        *page += " Latency is that of the simulator's model.";
    }
    if stores.iter().any(|store| store.runs.len() > 1) {
        let _ = write!(page, " The lines range {RANGE_NOTE}.");
    }
    *page += "</figcaption></figure></section>";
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
fn draw_column_heading(page: &mut String, x: f64, title: &str, series: &[Figure]) {
    let _ = write!(page, r#"<text class="title" x="{x}" y="16">{title}</text>"#);
    for (index, Figure { label, .. }) in series.iter().enumerate() {
        let x = x + 126.0 * index as f64;
        let _ = write!(
            page,
            r#"<rect class="bar{index}" x="{x}" y="28" width="16" height="10"/><text class="tick" x="{}" y="37">{label}</text>"#,
            x + 21.0,
        );
    }
}

/// Draws a bar for each of the store's `figures`, and a line for its range. The value `full` has the
/// whole width.
fn draw_bars(
    page: &mut String,
    at: (f64, f64),
    store: &StoreSummary,
    figures: &[Figure],
    full: f64,
) {
    const BAR_SPACING: f64 = 16.0;
    let (x, top) = (at.0, at.1 + (ROW_HEIGHT - BAR_SPACING * figures.len() as f64) / 2.0);
    let length = |number: f64| BAR_WIDTH * number / full;
    for (index, figure) in figures.iter().enumerate() {
        let (y, label) = (top + BAR_SPACING * index as f64 + 1.0, figure.text(store));
        let width = length(figure.value(store).map_or(0.0, |value| value.number));
        let end = x + length(highest(figure, store));
        let _ = write!(
            page,
            r#"<rect class="bar{index}" x="{x}" y="{y}" width="{width:.1}" height="13"/><text class="tick" x="{:.1}" y="{}">{label}</text>"#,
            end + 6.0,
            y + 10.5,
        );
        if let Some([low, _]) = figure.range(store) {
            let (start, y) = (x + length(low.number), y + 2.5);
            let _ = write!(page, r#"<path class="range" d="M{start:.1} {y}v8v-4H{end:.1}v4v-8"/>"#);
        }
    }
}
