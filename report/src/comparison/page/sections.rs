//! The sections of a comparison's page whose tables have one column per store.

use std::collections::BTreeSet;

use rashomon_checker::internal::verdict::guarantees::Status;
use rashomon_harness::internal::text::figures::{count, many};
use rashomon_search::comparison::Comparison;
use rashomon_search::comparison::anomalies::AnomalyCount;
use rashomon_search::comparison::anomalies::kind::AnomalyKind;
use rashomon_search::comparison::hierarchy::GuaranteeSummary;
use rashomon_search::comparison::summary::StoreSummary;
use rashomon_search::comparison::tradeoff::Choice;
use rashomon_search::comparison::warnings::Figures;

use crate::comparison::figure::add_figures;
use crate::comparison::{
    WARNING_MARK, WORKLOAD_MARK, WORKLOAD_NOTE, anomaly_notes, differing_guarantees,
    format_count_range, format_interval, gentle_load_note, marked, status_words, sticky_notes,
    store_row, warning_lines, was_staleness_measured,
};
use crate::document::Block;
use crate::document::table::{Cell, Column, Table};
use crate::document::text::Text;

/// Minimum number of runs for showing an anomaly rate. With fewer, its confidence interval is too
/// wide to be useful.
const MIN_RUNS_FOR_RATE: u64 = 10;

/// Returns the identifier of the section with the example of a store's anomaly.
pub(super) fn anomaly_id(column: usize, row: usize) -> String {
    format!("anomaly-{column}-{row}")
}

/// Returns the identifier of the section with a store's counterexample to a guarantee.
pub(super) fn counterexample_id(column: usize, row: usize) -> String {
    format!("example-{column}-{row}")
}

/// Returns a table without rows, whose first column has the heading `first`.
fn store_table(first: &str, names: impl Iterator<Item = String>) -> Table {
    let headings = [first.to_owned()].into_iter().chain(names);
    Table::new(headings.map(Column::new)).with_class("stores")
}

/// Returns a [`store_table`] whose rows are all about consistency.
fn consistency_table(first: &str, stores: &[StoreSummary]) -> Table {
    store_table(first, stores.iter().map(|store| marked(store, Figures::Consistency, &store.label)))
}

/// Returns the stores' warnings, and the meaning of the mark beside the figures that they affect.
pub(super) fn warnings(stores: &[StoreSummary]) -> Vec<Block> {
    let paragraph = |line| Block::paragraph(Text::strong("Warning:") + format!(" {line}."));
    let mut blocks = Vec::from_iter(warning_lines(stores).into_iter().map(paragraph));
    if !blocks.is_empty() {
        blocks.push(Block::note(format!("The affected figures are marked with “{WARNING_MARK}”.")));
    }
    blocks
}

/// Returns the count of each anomaly with a link to its example, unless all are known to be zero.
pub(super) fn anomalies(stores: &[StoreSummary]) -> Option<Block> {
    let counts = || stores.iter().flat_map(|store| &store.anomalies);
    let notes = anomaly_notes(stores);
    if notes.is_empty() && counts().all(|anomaly| anomaly.count == 0) {
        return None;
    }
    let kinds = BTreeSet::from_iter(counts().map(|anomaly| anomaly.kind));
    let mut table = consistency_table("Anomaly", stores);
    for &kind in &kinds {
        let name = Text::strong(kind.noun()) + Text::line_break() + Text::small(kind.description());
        let cells = stores.iter().enumerate();
        let cells = cells.map(|(column, store)| anomaly_cell(store, kind, column));
        table.push([Cell::from(name)].into_iter().chain(cells));
    }
    let mut blocks = if kinds.is_empty() { Vec::new() } else { vec![Block::Table(table)] };
    blocks.extend(notes.into_iter().map(|note| Block::note(note + ".")));
    blocks.push(Block::note(match stores.iter().any(|store| !store.contention_runs.is_empty()) {
        true => "The counts depend on the workload. They include a second run under contention, in which \
                 clients move between nodes and update the same few keys.",
        false => "The counts depend on the workload.",
    }));
    Some(Block::section_with_id("anomalies", "What clients noticed", blocks))
}

fn anomaly_cell(store: &StoreSummary, kind: AnomalyKind, column: usize) -> Cell {
    let Some(row) = store.anomalies.iter().position(|anomaly| anomaly.kind == kind) else {
        return Cell::classed("unsure", "not tested");
    };
    let found = &store.anomalies[row];
    let times = count(found.count as usize) + &format_count_range(found);
    // The share of stale reads comes from the main runs alone.
    let has_two_counts =
        kind == AnomalyKind::StaleRead && store.age.is_measured() && store.age.stale != found.count;
    let in_main_runs = has_two_counts.then(|| {
        Text::line_break()
            + Text::small(format!("{} in the main runs", count(store.age.stale as usize)))
    });
    let is_incomplete =
        store.uncounted.iter().any(|entry| entry.kind.is_none_or(|other| other == kind));
    match found {
        AnomalyCount { count: 0, .. } if is_incomplete => Cell::classed("unsure", "not tested"),
        AnomalyCount { count: 0, .. } => Cell::classed("held", "none"),
        AnomalyCount { example: None, .. } => {
            Cell::classed("broken", Text::from(times) + in_main_runs.unwrap_or_default())
        }
        _ => Cell::classed(
            "broken",
            Text::link_to_section(&anomaly_id(column, row), times)
                + in_main_runs.unwrap_or_default(),
        ),
    }
}

pub(super) fn guarantees(stores: &[StoreSummary]) -> Block {
    let all = stores.first().map_or(0, |store| store.ladder.0.len());
    let differing = differing_guarantees(stores);
    let identical: Vec<usize> = (0..all).filter(|row| !differing.contains(row)).collect();
    let mut blocks = vec![Block::note(
        "● marks a guarantee that the store claims. Only those decide the verdict.",
    )];
    blocks.push(match differing.is_empty() {
        true => Block::paragraph("Every guarantee has the same result in all stores."),
        false => guarantee_table(stores, &differing),
    });
    if !identical.is_empty() {
        let others = many(identical.len(), "guarantee");
        let summary = format!("{others} with the same result in all stores");
        blocks.push(Block::fold(summary, [guarantee_table(stores, &identical)]));
    }
    let mut note = Text::from("Links lead to a minimal counterexample.");
    if stores.iter().any(|store| store.runs.len() as u64 >= MIN_RUNS_FOR_RATE) {
        note += " The anomaly rate is a 95 % confidence interval for the share of runs with a \
                 counterexample.";
    }
    if gentle_load_note(stores).is_some() {
        note += " A gentle load can miss anomalies, so a store may not have a guarantee that held.";
    }
    for sticky in sticky_notes(stores) {
        note += format!(" {sticky}.");
    }
    blocks.push(Block::note(note));
    Block::section("Guarantees", blocks)
}

/// Returns a table of the guarantees whose indices are `rows`.
fn guarantee_table(stores: &[StoreSummary], rows: &[usize]) -> Block {
    let mut table = consistency_table("Guarantee", stores);
    for &row in rows {
        let name = Text::term(&stores[0].ladder.0[row].name);
        let cells = stores.iter().enumerate().map(|(column, store)| {
            guarantee_cell(&store.ladder.0[row], &counterexample_id(column, row))
        });
        table.push([Cell::from(name)].into_iter().chain(cells));
    }
    Block::Table(table)
}

/// `example_id` identifies the section that has the counterexample, if there is one.
fn guarantee_cell(guarantee: &GuaranteeSummary, example_id: &str) -> Cell {
    let all = guarantee.held + guarantee.violated + guarantee.unknown;
    let (class, mut text) = match guarantee.status() {
        Status::Held => ("held", Text::from(format!("held in {}/{all} runs", guarantee.held))),
        Status::Unknown => ("unsure", Text::from(status_words(guarantee))),
        Status::Violated => {
            let class = if guarantee.given { "broken claimed" } else { "broken" };
            let status = status_words(guarantee);
            let words = format!("{status} in {}/{all} runs", guarantee.violated);
            (class, Text::link_to_section(example_id, words))
        }
    };
    if guarantee.given {
        text += Text::from(" ") + Text::strong("●").with_tooltip("claimed by the store");
    }
    if let Some(rate) = guarantee.broken_rate.filter(|_| all >= MIN_RUNS_FOR_RATE) {
        text += Text::line_break() + Text::small(format!("anomaly rate {}", format_interval(rate)));
    }
    Cell::classed(class, text).with_tooltip(guarantee.doubt.as_deref().unwrap_or_default())
}

pub(super) fn measurements(comparison: &Comparison) -> Block {
    let stores = &comparison.standings;
    let mut table = store_table("", stores.iter().map(|store| store.label.clone()));
    // The anomalies give the count of stale reads, which includes the contention runs.
    add_figures(&mut table, stores, comparison, Some(Figures::Consistency));
    table.push(store_row("Favours during a partition", stores, |store| {
        marked(store, Figures::Availability, trade_off_label(store.reading.partition))
    }));
    table.push(store_row("Favours without faults", stores, |store| {
        marked(store, Figures::Consistency, trade_off_label(store.reading.calm))
    }));
    let note = Block::note(format!(
        "Each client has a home node, and during a partition it reaches only the nodes on that \
         side. A request is on neither side if no partition was active, if its node was down, or \
         if the sides changed while it was in flight. During faults, compare-and-sets are left out \
         if there are plain writes. A request that was not sent, because all clients of its node \
         were busy, is left out too. A figure with {WORKLOAD_MARK} {WORKLOAD_NOTE}. \
         This table leaves out any contention run. Its last two rows are derived from those above.",
    ));
    let title = match was_staleness_measured(stores) {
        true => "Lag, availability, latency and stale reads",
        false => "Lag, availability and latency",
    };
    super::folded("measurements", title, &[Block::Table(table), note])
}

fn trade_off_label(choice: Choice) -> &'static str {
    match choice {
        Choice::Consistency => "consistency",
        Choice::Availability => "availability",
        Choice::Latency => "latency",
        Choice::Both => "no trade-off observed",
        Choice::Neither => "neither",
        Choice::Untested => "not tested",
        Choice::Busy => "too few responses to classify",
    }
}
