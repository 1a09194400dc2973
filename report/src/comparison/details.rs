//! The details that `compare --verbose` adds: every guarantee and measurement, one column per store.

use std::collections::BTreeMap;

use rashomon_checker::internal::verdict::guarantees::Status;
use rashomon_search::comparison::Comparison;
use rashomon_search::comparison::hierarchy::GuaranteeSummary;
use rashomon_search::comparison::summary::StoreSummary;

use super::figure::add_figures;
use super::{
    WORKLOAD_MARK, WORKLOAD_NOTE, common_status, describe_shared_inputs, differing_guarantees,
    headline, status_words, store_row,
};
use crate::document::Block;
use crate::document::table::{Column, Table};
use crate::document::terminal::to_plain_text;

/// Width of the first column, which holds the row labels.
const LABEL_WIDTH: usize = 41;
/// Maximum width of a table, unless a single store needs more.
const TABLE_WIDTH: usize = 120;
/// Minimum width of a store's column.
const MIN_COLUMN_WIDTH: usize = 25;

const LEGEND: &str = "\
* the store claims this guarantee
PACELC: in a partition (P), a store favours consistency (C) or availability (A);
        else (E), it favours consistency (C) or latency (L)
";

/// Formats the detailed tables, their legend and the summary sentences.
pub(super) fn format_details(comparison: &Comparison) -> String {
    let stores = &comparison.standings;
    let mut blocks = vec![Block::line(headline(stores)), Block::Gap];
    let guarantees = differing_guarantees(stores);
    for stores in split_by_width(stores) {
        blocks.extend([Block::Table(table(comparison, stores, &guarantees)), Block::Gap]);
    }
    for (status, names) in guarantees_with_common_status(stores) {
        blocks.push(Block::line(format!("{status} in all stores: {}", names.join(", "))));
    }
    blocks.extend([
        Block::preformatted(format!("{WORKLOAD_MARK} {WORKLOAD_NOTE}\n{LEGEND}")),
        Block::Gap,
        Block::sentences(&comparison.sentences),
    ]);
    blocks.push(Block::line(describe_shared_inputs(comparison) + "."));
    to_plain_text(&blocks)
}

/// Returns the guarantees that have the same status in all stores, grouped by that status.
fn guarantees_with_common_status(stores: &[StoreSummary]) -> BTreeMap<&'static str, Vec<&str>> {
    let [first, _, ..] = stores else { return BTreeMap::new() };
    let mut groups: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (index, guarantee) in first.ladder.0.iter().enumerate() {
        if let Some(status) = common_status(stores, index) {
            groups.entry(status).or_default().push(&guarantee.name);
        }
    }
    groups
}

/// Splits the stores into groups whose columns fit into one table.
fn split_by_width(stores: &[StoreSummary]) -> Vec<&[StoreSummary]> {
    let (mut groups, mut first, mut width) = (Vec::new(), 0, LABEL_WIDTH);
    for (index, store) in stores.iter().enumerate() {
        let column = column_width(store);
        if width + column > TABLE_WIDTH && index > first {
            groups.push(&stores[first..index]);
            (first, width) = (index, LABEL_WIDTH);
        }
        width += column;
    }
    groups.push(&stores[first..]);
    groups
}

fn column_width(store: &StoreSummary) -> usize {
    store.label.len().max(MIN_COLUMN_WIDTH) + 2
}

fn table(comparison: &Comparison, stores: &[StoreSummary], guarantees: &[usize]) -> Table {
    let column = |heading: &str, width: usize| Column::new(heading).fixed_width(width - 1).gap(1);
    let columns = stores.iter().map(|store| column(&store.label, column_width(store)));
    let mut table = Table::new([column("", LABEL_WIDTH)].into_iter().chain(columns));
    let mut row = |label: &str, cell: &dyn Fn(&StoreSummary) -> String| {
        table.push(store_row(label, stores, cell));
    };
    for &index in guarantees {
        row(&stores[0].ladder.0[index].name, &|store| format_status(&store.ladder.0[index]));
    }
    row("", &|_| String::new());
    add_figures(&mut table, stores, comparison, None);
    table.push(store_row("PACELC", stores, |store| store.reading.pacelc()));
    table
}

/// Formats a guarantee's status, with the number of runs if there are several: `held 20/20 *`.
fn format_status(guarantee: &GuaranteeSummary) -> String {
    let mark = if guarantee.given { " *" } else { "" };
    let word = status_words(guarantee);
    let runs = match guarantee.status() {
        Status::Unknown => return format!("{word}{mark}"),
        Status::Held => guarantee.held,
        Status::Violated => guarantee.violated,
    };
    match guarantee.held + guarantee.violated + guarantee.unknown {
        1 => format!("{word}{mark}"),
        total => format!("{word} {runs}/{total}{mark}"),
    }
}
