//! Text diagrams of small histories: one line per client and one bar per operation, with time
//! running from left to right. Order and overlap are exact, but distances are not to scale.

use std::fmt::Write;

use crate::history::operation::{OpId, Outcome};
use crate::model::record::OperationRecord;

/// Maximum width of an explanation's diagram, in columns. Wider diagrams are printed as a list.
const MAX_DIAGRAM_WIDTH: usize = 120;

/// An operation to draw.
#[derive(Clone, Debug, PartialEq)]
pub struct Bar {
    /// Name of the row on which the bar is drawn, such as `process 3`.
    pub lane: String,
    /// Text inside the bar, such as `write 5`.
    pub label: String,
    /// The invocation time, in any unit: only the order of times matters.
    pub from: u64,
    /// The completion time, or `None` if it is unknown.
    pub to: Option<u64>,
    /// The bar's style.
    pub style: Style,
}

/// The drawing style of a bar.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Style {
    /// An ordinary operation.
    #[default]
    Plain,
    /// The operation that cannot be linearized, which is highlighted.
    Unplaced,
    /// A background event, such as a fault.
    Around,
}

impl Style {
    /// Returns [`Style::Unplaced`] if `unplaced` is set, and [`Style::Plain`] otherwise.
    pub fn of(unplaced: bool) -> Self {
        if unplaced { Style::Unplaced } else { Style::Plain }
    }
}

/// Draws `bars`, or returns `None` if they do not fit in `width` columns, or overlap in one row.
///
/// ```text
/// client 1  |-- write 1 --|
/// client 2          |-- write 2 --|
/// client 1                          |== read 1 ==|  <- cannot be linearized
/// ```
pub fn draw(bars: &[Bar], width: usize) -> Option<String> {
    let mut lanes: Vec<&str> = bars.iter().map(|bar| bar.lane.as_str()).collect();
    lanes.sort_unstable();
    lanes.dedup();
    // Sort the diagram's rows by their first invocation.
    crate::common::sort::by(&mut lanes, |lane| {
        bars.iter().filter(|bar| bar.lane == *lane).map(|bar| bar.from).min()
    });
    let gutter = lanes.iter().map(|lane| lane.chars().count()).max().unwrap_or(0) + 2;

    let columns = ColumnLayout::of(bars);
    let mut drawing = String::new();
    for lane in lanes {
        let mut line = format!("{lane:gutter$}");
        let mut on_lane: Vec<&Bar> = bars.iter().filter(|bar| bar.lane == lane).collect();
        crate::common::sort::by(&mut on_lane, |bar| bar.from);
        for bar in on_lane {
            let (start, end) = (columns.start_column(bar), columns.end_column(bar));
            let at = line.chars().count() - gutter;
            line.extend(std::iter::repeat_n(' ', start.checked_sub(at)?));
            line += &render_bar(bar, end - start);
        }
        if line.chars().count() > width {
            return None;
        }
        if bars.iter().any(|bar| bar.style == Style::Unplaced && bar.lane == lane) {
            line += "  <- cannot be linearized";
        }
        drawing += line.trim_end();
        drawing.push('\n');
    }
    Some(drawing)
}

/// Draws the operations of an explanation, or lists them if the diagram would be too wide.
pub(super) fn draw_records(records: &[OperationRecord], culprit: OpId) -> String {
    let bar = |record: &OperationRecord| Bar {
        lane: record.client_label(),
        label: operation_label(record),
        from: u64::from(record.call.event),
        to: record.ret.filter(|_| record.outcome != Outcome::Info).map(|ret| u64::from(ret.event)),
        style: Style::of(record.id == culprit),
    };
    let bars: Vec<Bar> = records.iter().map(bar).collect();
    draw(&bars, MAX_DIAGRAM_WIDTH).unwrap_or_else(|| format_as_list(&bars))
}

/// Returns the text for an operation's bar: its function, argument and result, such as `read -> 3`.
fn operation_label(record: &OperationRecord) -> String {
    let OperationRecord { f, input, output, outcome, .. } = record;
    let is_read = f == "read" || f == "get";
    let mut label = f.clone();
    if !input.is_empty() && input != "nil" {
        let _ = write!(label, " {input}");
    }
    if *outcome == Outcome::Ok && (is_read || ![input, "nil", ""].contains(&output.as_str())) {
        let _ = write!(label, " -> {output}");
    }
    label
}

/// Formats the operations as a list, one per line.
fn format_as_list(bars: &[Bar]) -> String {
    let mut text = String::new();
    for Bar { lane, label, from, to, style } in bars {
        let to = to.map_or("?".to_owned(), |to| to.to_string());
        let mark = if *style == Style::Unplaced { "  <- cannot be linearized" } else { "" };
        let _ = writeln!(text, "{lane}  events {from} to {to}: {label}{mark}");
    }
    text
}

/// Renders a bar: `|-- write 1 --|` normally, `|== read 1 ==|` if the operation cannot be
/// linearized, `|-- write 1 --?` if it is indeterminate, and `::: cut n1 :::` for a background
/// event.
fn render_bar(bar: &Bar, length: usize) -> String {
    let fill = match bar.style {
        Style::Plain => '-',
        Style::Unplaced => '=',
        Style::Around => ':',
    };
    let dashes = |count: usize| String::from_iter(std::iter::repeat_n(fill, count));
    let padding = length.saturating_sub(bar.label.chars().count() + 4);
    let (before, after) = (padding / 2, padding - padding / 2);
    let (begin, end) = match (bar.style, bar.to) {
        (Style::Around, _) => (":", ":"),
        (_, Some(_)) => ("|", "|"),
        (_, None) => ("|", "?"),
    };
    format!("{begin}{} {} {}{end}", dashes(before), bar.label, dashes(after))
}

/// Returns the length of the shortest bar that fits the label: `|- label -|`.
fn min_bar_length(bar: &Bar) -> usize {
    bar.label.chars().count() + 6
}

/// Mapping from times to columns. It preserves the order of times, and makes each bar long enough
/// for its label.
struct ColumnLayout {
    instants: Vec<(u64, usize)>,
    end: usize,
}

impl ColumnLayout {
    fn of(bars: &[Bar]) -> Self {
        let mut times: Vec<u64> =
            bars.iter().flat_map(|bar| [Some(bar.from), bar.to]).flatten().collect();
        times.sort_unstable();
        times.dedup();
        let mut columns = ColumnLayout { instants: Vec::with_capacity(times.len()), end: 0 };
        let mut column = 0;
        for time in times {
            for bar in bars.iter().filter(|bar| bar.to == Some(time)) {
                column = column.max(columns.start_column(bar) + min_bar_length(bar));
            }
            columns.instants.push((time, column));
            column += 2;
        }
        let open = bars.iter().filter(|bar| bar.to.is_none());
        columns.end = open
            .map(|bar| columns.start_column(bar) + min_bar_length(bar))
            .max()
            .unwrap_or(0)
            .max(column);
        columns
    }

    fn column_at(&self, time: u64) -> usize {
        let place = self.instants.binary_search_by_key(&time, |&(time, _)| time);
        place.map_or(0, |place| self.instants[place].1)
    }

    fn start_column(&self, bar: &Bar) -> usize {
        self.column_at(bar.from)
    }

    fn end_column(&self, bar: &Bar) -> usize {
        bar.to.map_or(self.end, |time| self.column_at(time))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bar(lane: &str, label: &str, from: u64, to: Option<u64>) -> Bar {
        Bar {
            lane: lane.into(),
            label: label.into(),
            from,
            to,
            style: Style::of(label.contains("read 1")),
        }
    }

    #[test]
    fn diagram_shows_order_and_overlap() {
        let bars = [
            bar("client 1", "write 1", 0, Some(20)),
            bar("client 2", "write 2", 10, Some(30)),
            bar("client 1", "read 1", 40, Some(50)),
            bar("client 3", "write 3", 15, None),
        ];
        let drawing = draw(&bars, 100).unwrap();
        let expected = "\
client 1  |-- write 1 --|           |= read 1 =|  <- cannot be linearized
client 2    |----- write 2 ------|
client 3      |-------------- write 3 ---------------?
";
        assert_eq!(drawing.lines().count(), 3);
        let at = |line: usize, what: char| drawing.lines().nth(line).unwrap().find(what).unwrap();
        assert!(at(0, '|') < at(1, '|') && at(1, '|') < at(2, '|'), "{drawing}\n{expected}");
        assert!(drawing.contains("= read 1 ="), "{drawing}");
        assert!(drawing.lines().nth(2).unwrap().ends_with('?'), "{drawing}");
        let first_end = drawing.lines().next().unwrap()[11..].find('|').unwrap() + 11;
        assert!(at(1, '|') < first_end, "write 2 must overlap write 1:\n{drawing}");
    }

    #[test]
    fn diagram_that_is_too_wide_is_not_drawn() {
        let bars: Vec<Bar> = (0..30)
            .map(|n| bar("client 1", &format!("write {n}"), n * 10, Some(n * 10 + 5)))
            .collect();
        assert_eq!(draw(&bars, 80), None);
        assert!(draw(&bars, 800).is_some());
    }
}
