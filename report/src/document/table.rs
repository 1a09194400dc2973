//! Tables, and the properties of their columns and cells.

use super::Block;
use super::text::Text;

/// Number of spaces after a column in a terminal, unless the column sets another.
const DEFAULT_GAP: usize = 2;

/// A table. A row has at most one cell per column.
#[derive(Clone, Debug)]
pub struct Table {
    pub(super) columns: Vec<Column>,
    pub(super) rows: Vec<Vec<Cell>>,
    pub(super) class: &'static str,
    pub(super) scrolls: bool,
    pub(super) stacks: bool,
}

impl Table {
    /// Returns a table without rows. A terminal prints the headings unless all of them are empty.
    pub fn new(columns: impl IntoIterator<Item = Column>) -> Self {
        let columns = columns.into_iter().collect();
        Table { columns, rows: Vec::new(), class: "", scrolls: true, stacks: false }
    }

    /// Appends a row.
    pub fn push(&mut self, cells: impl IntoIterator<Item = impl Into<Cell>>) {
        self.rows.push(cells.into_iter().map(Into::into).collect());
    }

    pub(crate) fn with_class(self, class: &'static str) -> Self {
        Table { class, ..self }
    }

    /// Lets a narrow page show each row as a list, with a heading before each cell.
    pub(crate) fn stacking(self) -> Self {
        Table { stacks: true, ..self }
    }

    /// Makes the table shrink to the width of a narrow page, instead of scrolling sideways.
    pub(crate) fn without_scrolling(self) -> Self {
        Table { scrolls: false, ..self }
    }
}

/// A column's heading and alignment. Widths and gaps are in characters, and apply to terminals.
#[derive(Clone, Debug)]
pub struct Column {
    pub(super) heading: String,
    pub(super) is_numeric: bool,
    pub(super) width: Width,
    pub(super) gap: usize,
    pub(super) group: Option<&'static str>,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Width {
    /// As wide as the widest cell.
    Fitted,
    Fixed(usize),
}

impl Column {
    /// Returns a left-aligned column that is as wide as its widest cell.
    pub fn new(heading: impl Into<String>) -> Self {
        Column {
            heading: heading.into(),
            is_numeric: false,
            width: Width::Fitted,
            gap: DEFAULT_GAP,
            group: None,
        }
    }

    /// Returns a right-aligned column.
    pub fn numeric(heading: impl Into<String>) -> Self {
        Column { is_numeric: true, ..Column::new(heading) }
    }

    /// Sets the column's width. A longer cell shifts the rest of its own row.
    #[must_use]
    pub fn fixed_width(self, width: usize) -> Self {
        Column { width: Width::Fixed(width), ..self }
    }

    /// Sets the number of spaces after the column.
    #[must_use]
    pub fn gap(self, gap: usize) -> Self {
        Column { gap, ..self }
    }

    /// Starts a group of columns, which lasts until the next group. A terminal prints `heading`
    /// above the headings of its columns.
    pub(crate) fn starting_group(self, heading: &'static str) -> Self {
        Column { group: Some(heading), ..self }
    }
}

/// A cell of a table. Only a page shows its tooltip and details.
#[derive(Clone, Debug, Default)]
pub struct Cell {
    pub(super) text: Text,
    pub(super) class: &'static str,
    pub(super) tooltip: String,
    pub(super) details: Vec<Block>,
}

impl Cell {
    pub(crate) fn classed(class: &'static str, text: impl Into<Text>) -> Self {
        Cell { text: text.into(), class, ..Cell::default() }
    }

    pub(crate) fn with_tooltip(self, tooltip: &str) -> Self {
        Cell { tooltip: tooltip.into(), ..self }
    }

    /// Adds blocks below the cell's text.
    pub(crate) fn with_details(self, details: Vec<Block>) -> Self {
        Cell { details, ..self }
    }
}

impl<T: Into<Text>> From<T> for Cell {
    fn from(text: T) -> Self {
        Cell::classed("", text)
    }
}
