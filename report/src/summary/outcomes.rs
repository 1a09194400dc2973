//! The number of runs with each outcome, by store and workload.

use std::collections::BTreeMap;

use rashomon_harness::internal::text::figures::count;
use rashomon_search::campaign::summary::Row;

use crate::document::Block;
use crate::document::table::{Column, Table};

/// The meaning of each symbol in the table.
const LEGEND: [&str; 5] = [
    "ok: valid",
    "known: only known issues",
    "✗ violation",
    "? unknown",
    "! setup error or a bug in rashomon",
];
/// Number of spaces between columns, which exceeds that between the counts in one cell.
const COLUMN_GAP: usize = 3;

/// Outcome counts with one row per store and fault set, and one column per workload.
#[derive(Clone, Debug, Default)]
pub(crate) struct OutcomeGrid {
    workloads: Vec<String>,
    rows: Vec<GridRow>,
}

#[derive(Clone, Debug)]
struct GridRow {
    name: String,
    by_workload: BTreeMap<String, Row>,
}

impl OutcomeGrid {
    pub(crate) fn of(cells: &[Row]) -> Self {
        let mut grid = OutcomeGrid::default();
        let has_many_faults = cells.iter().any(|row| row.cell.faults != cells[0].cell.faults);
        for row @ Row { cell, .. } in cells {
            if !grid.workloads.contains(&cell.workload) {
                grid.workloads.push(cell.workload.clone());
            }
            let name = match has_many_faults {
                true => format!("{}, {}", cell.system(), cell.faults),
                false => cell.system(),
            };
            let index = grid.rows.iter().position(|row| row.name == name).unwrap_or_else(|| {
                grid.rows.push(GridRow { name, by_workload: BTreeMap::new() });
                grid.rows.len() - 1
            });
            grid.rows[index].by_workload.insert(cell.workload.clone(), row.clone());
        }
        grid
    }

    /// Returns the table for a terminal or for Markdown.
    pub(crate) fn text_table(&self) -> Block {
        Block::Table(self.table("", "  "))
    }

    /// Returns the table for a terminal or for Markdown, with its legend if it needs one.
    pub(super) fn text_blocks(&self) -> Vec<Block> {
        [self.text_table()].into_iter().chain(self.legend("   ").map(Block::paragraph)).collect()
    }

    /// Explains the symbols that occur in the table, unless all runs are valid.
    fn legend(&self, separator: &str) -> Option<String> {
        let cells = || self.rows.iter().flat_map(|row| row.by_workload.values());
        let occurs = |index: &usize| cells().any(|counts| runs_by_symbol(counts)[*index].0 > 0);
        let entries: Vec<&str> =
            (0..LEGEND.len()).filter(occurs).map(|index| LEGEND[index]).collect();
        entries.iter().any(|entry| *entry != LEGEND[0]).then(|| entries.join(separator))
    }

    /// Returns the section of a page that has the table and its legend.
    pub(super) fn section(&self) -> Block {
        Block::section("Runs by store and workload", self.page_blocks())
    }

    /// Like [`OutcomeGrid::section`], for a page that also has the grid of seeds.
    pub(super) fn fold(&self) -> Block {
        Block::fold("Counts by store and workload", self.page_blocks())
    }

    fn page_blocks(&self) -> Vec<Block> {
        let table = Block::Table(self.table("Store", ", ").with_class("stores"));
        [table].into_iter().chain(self.legend(" · ").map(Block::note)).collect()
    }

    /// `corner` is the heading of the first column, and `separator` joins the counts in a cell.
    fn table(&self, corner: &str, separator: &str) -> Table {
        let headings = [corner].into_iter().chain(self.workloads.iter().map(String::as_str));
        let mut table = Table::new(headings.map(|heading| Column::new(heading).gap(COLUMN_GAP)));
        for GridRow { name, by_workload } in &self.rows {
            let cells = self.workloads.iter().map(|workload| {
                let counts = by_workload.get(workload);
                counts.map_or(String::new(), |counts| format_counts(counts, separator))
            });
            table.push([name.clone()].into_iter().chain(cells));
        }
        table
    }
}

/// Returns the number of runs with each symbol, in the order of [`LEGEND`].
fn runs_by_symbol(Row { counts, known, .. }: &Row) -> [(u64, &'static str); 5] {
    let known = known.map_or(0, u64::from).min(counts.valid);
    [
        (counts.valid - known, "ok"),
        (known, "known"),
        (counts.violations, "✗"),
        (counts.unknown, "?"),
        (counts.infrastructure + counts.bugs, "!"),
    ]
}

/// Formats the outcome counts for one combination of store, workload and faults: `48 ok  2 ✗`.
fn format_counts(counts: &Row, separator: &str) -> String {
    let parts = runs_by_symbol(counts).into_iter().filter(|(runs, _)| *runs > 0);
    let text = parts.map(|(runs, sign)| format!("{} {sign}", count(runs as usize)));
    let text = text.collect::<Vec<_>>().join(separator);
    if text.is_empty() { "–".into() } else { text }
}
