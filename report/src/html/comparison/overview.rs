//! The opening chart of a comparison: consistency against availability and latency.
//!
//! Each store is a row. Rows are grouped by the strongest guarantee that held, strongest first.

use std::fmt::Write;

use rashomon_harness::comparison::summary::{RequestStats, StoreSummary};
use rashomon_harness::comparison::tradeoff::percent;
use rashomon_harness::comparison::warnings::Figures;
use rashomon_harness::figures::span;

use super::charts::WIDTH;
use crate::comparison::{has_partition_sides, healthy_latency, marked, strongest_held_guarantee};
use crate::document::escape::escape_html;
use crate::html::markup::truncate_with_ellipsis;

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
pub(super) fn draw_overview(page: &mut String, stores: &[StoreSummary]) {
    let mut rows: Vec<&StoreSummary> = stores.iter().collect();
    rashomon_checker::sort::by(&mut rows, |store| {
        strongest_held_guarantee(store).map_or(usize::MAX, |(index, _)| index)
    });
    let height = HEADER_HEIGHT + ROW_HEIGHT * rows.len() as f64;
    // Writing to a string cannot fail.
    let _ = write!(
        page,
        r#"<section><figure><div class="scroll"><svg class="plot tradeoffs" viewBox="0 0 {WIDTH} {height}" width="{WIDTH}" height="{height}" role="img" aria-label="Consistency, availability and latency of each store; the figures are also in the tables below">"#
    );
    let has_sides = has_partition_sides(stores);
    draw_column_heading(page, 0.0, "Consistency", &[]);
    draw_column_heading(page, STORE_X, "Store", &[]);
    match has_sides {
        true => draw_column_heading(
            page,
            AVAILABILITY_X,
            "Availability during partitions",
            &["majority side", "minority reads", "minority writes"],
        ),
        false => draw_column_heading(
            page,
            AVAILABILITY_X,
            "Availability during faults",
            &["reads", "writes"],
        ),
    }
    draw_column_heading(page, LATENCY_X, "Latency without faults", &["p99", "median"]);

    let slowest = stores.iter().filter_map(healthy_latency).map(|it| it.p99_ns).max();
    let slowest = slowest.unwrap_or(0).max(1) as f64;
    let mut previous = None;
    for (row, store) in rows.into_iter().enumerate() {
        let top = HEADER_HEIGHT + ROW_HEIGHT * row as f64;
        let baseline = top + ROW_HEIGHT / 2.0 + 4.0;
        let level = strongest_held_guarantee(store).map_or("none shown", |(_, held)| &held.name);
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
            escape_html(&store.name),
            escape_html(truncate_with_ellipsis(&store.name, MAX_NAME_CHARS)),
        );
        let cost = &store.cost;
        let served = |requests: &RequestStats| {
            let label = marked(store, Figures::Availability, percent(requests));
            (requests.availability.unwrap_or(0.0), label)
        };
        match has_sides {
            true => {
                draw_bars(
                    page,
                    AVAILABILITY_X,
                    top,
                    &[&cost.majority, &store.reads.minority, &store.writes.minority].map(served),
                );
            }
            false => draw_bars(
                page,
                AVAILABILITY_X,
                top,
                &[&store.reads.during, &store.writes.during].map(served),
            ),
        }
        if let Some(latency) = healthy_latency(store) {
            let bar = |ns: u64| (ns as f64 / slowest, marked(store, Figures::Latency, span(ns)));
            draw_bars(page, LATENCY_X, top, &[bar(latency.p99_ns), bar(latency.p50_ns)]);
        }
    }
    *page += "</svg></div><figcaption>Stores are grouped by the strongest guarantee that held in \
              these runs, strongest first. Availability is the share of requests served.\
              </figcaption></figure></section>";
}

/// Draws a column's title, and below it a legend for the colours of its bars.
fn draw_column_heading(page: &mut String, x: f64, title: &str, series: &[&str]) {
    let _ = write!(page, r#"<text class="title" x="{x}" y="16">{title}</text>"#);
    for (index, name) in series.iter().enumerate() {
        let x = x + 126.0 * index as f64;
        let _ = write!(
            page,
            r#"<rect class="bar{index}" x="{x}" y="28" width="16" height="10"/><text class="tick" x="{}" y="37">{name}</text>"#,
            x + 21.0,
        );
    }
}

/// Draws the bars of one cell, each given as its fraction of the full width and its label.
fn draw_bars(page: &mut String, x: f64, top: f64, bars: &[(f64, String)]) {
    const BAR_SPACING: f64 = 16.0;
    let top = top + (ROW_HEIGHT - BAR_SPACING * bars.len() as f64) / 2.0;
    for (index, (fraction, label)) in bars.iter().enumerate() {
        let (y, width) = (top + BAR_SPACING * index as f64 + 1.0, BAR_WIDTH * fraction);
        let _ = write!(
            page,
            r#"<rect class="bar{index}" x="{x}" y="{y}" width="{width:.1}" height="13"/><text class="tick" x="{:.1}" y="{}">{label}</text>"#,
            x + width + 6.0,
            y + 10.5,
        );
    }
}
