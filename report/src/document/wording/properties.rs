//! The table of properties, which are assertions and commands, in the form that a run and a hunt share.

use rashomon_checker::internal::verdict::check::self_checked::SELF_CHECKED;
use rashomon_harness::internal::text::figures::count;
use rashomon_harness::internal::workload::commands::properties::{
    Properties, Property, PropertyKind, PropertyStatus,
};
use rashomon_search::hunt::coverage::properties::PropertyRuns;

use crate::document::Block;
use crate::document::table::{Column, Table};
use crate::document::text::Text;

/// Maximum number of rows in the table on a page.
const MAX_PAGE_ROWS: usize = 1_000;

/// One row of the table.
#[derive(Clone, Debug)]
pub(crate) struct PropertyRow {
    status: PropertyStatus,
    kind: PropertyKind,
    name: String,
    counts: String,
}

impl PropertyRow {
    pub(crate) fn of_run(properties: &Properties) -> Vec<Self> {
        let row = |property: &Property| PropertyRow {
            status: property.status(),
            kind: property.kind,
            name: property.name.clone(),
            counts: property.describe_counts(),
        };
        properties.sorted().into_iter().map(row).collect()
    }

    pub(crate) fn of_hunt(properties: &[PropertyRuns]) -> Vec<Self> {
        let row = |property: &PropertyRuns| PropertyRow {
            status: property.status,
            kind: property.kind,
            name: property.name.clone(),
            counts: property.describe_counts(),
        };
        properties.iter().map(row).collect()
    }
}

/// Returns the noun for what a run that is checked against `model` counts, and the words for its
/// three outcomes.
pub(crate) fn outcome_words(model: &str) -> (&'static str, [&'static str; 3]) {
    match model {
        SELF_CHECKED => ("command", ["passed", "failed", "indeterminate"]),
        _ => ("operation", ["ok", "failed", "indeterminate"]),
    }
}

/// Counts the `rows` by status, as in `1 failed, 12 held`. They must be sorted by status.
pub(crate) fn totals(rows: &[PropertyRow]) -> String {
    let total = |group: &[PropertyRow]| {
        format!("{} {}", count(group.len()), group[0].status).to_lowercase()
    };
    let groups = rows.chunk_by(|one, other| one.status == other.status);
    Vec::from_iter(groups.map(total)).join(", ")
}

/// Returns a table of up to `limit` of the `rows` without headings, and the number of the others.
pub(crate) fn terminal_table(rows: &[PropertyRow], limit: usize) -> Vec<Block> {
    let mut table = Table::new([""; 3].map(Column::new));
    for PropertyRow { status, kind, name, counts } in rows.iter().take(limit) {
        let counts = if counts.is_empty() { String::new() } else { format!(" ({counts})") };
        table.push([status.to_string().into(), kind.to_string().into(), Text::name(name) + counts]);
    }
    let mut blocks = vec![Block::Table(table)];
    if rows.len() > limit {
        blocks.push(Block::line(format!("and {} more in the report", count(rows.len() - limit))));
    }
    blocks
}

/// Returns the totals and the table for a page, or nothing if there are no rows.
pub(crate) fn page_table(rows: &[PropertyRow]) -> Vec<Block> {
    if rows.is_empty() {
        return Vec::new();
    }
    let mut table = Table::new(["Result", "Kind", "Property", "Counts"].map(Column::new));
    for PropertyRow { status, kind, name, counts } in rows.iter().take(MAX_PAGE_ROWS) {
        let result = match status {
            PropertyStatus::Failed => Text::strong(status.to_string()),
            _ => Text::from(status.to_string()),
        };
        table.push([result, kind.to_string().into(), Text::name(name), counts.into()]);
    }
    let mut blocks = vec![Block::paragraph(format!("{}.", totals(rows))), Block::Table(table)];
    if rows.len() > MAX_PAGE_ROWS {
        let remark = format!("Only the first {MAX_PAGE_ROWS} properties are shown.");
        blocks.push(Block::paragraph(remark));
    }
    blocks
}
