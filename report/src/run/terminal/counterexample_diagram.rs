//! Draws a counterexample as a text timeline: its operations, the nodes that served them, and
//! concurrent faults and leader changes.

use std::collections::BTreeSet;

use rashomon_checker::internal::common::sort;
use rashomon_checker::internal::common::text::one_line;
use rashomon_checker::internal::explain::diagram::{self, Bar, Style};
use rashomon_checker::internal::history::operation::Outcome;
use rashomon_checker::internal::verdict::counterexample::OperationLine;
use rashomon_harness::internal::results::statistics::Coverage;

use crate::document::look::{Ink, Look};
use crate::document::styled::Styled;
use crate::run::client_name::client_name;

/// Maximum width of a diagram, in columns.
pub(super) const MAX_DIAGRAM_WIDTH: usize = 120;
/// The long and the short mark after the operation that cannot be linearized.
pub(super) const MARKS: [&str; 2] = ["  <- cannot be linearized", "  <-"];
/// Maximum number of operations in a diagram. A longer proof is listed.
pub(crate) const MAX_DRAWN_OPERATIONS: usize = 8;
/// Target number of rows in the diagram. Faults and leader changes fill the rows that operations do
/// not need, and always get at least one row.
const TARGET_ROWS: usize = 4;

/// A point in a history: a timestamp, and the event's position in the real-time order, which orders
/// events whose timestamps are equal or missing.
type HistoryPoint = (u64, u32);

/// Draws all the operations `shown`. The flag of each entry marks the operation that cannot be
/// linearized.
pub(super) fn draw_counterexample(
    shown: &[(&OperationLine, bool)],
    coverage: &Coverage,
    look: &Look,
) -> Styled {
    let is_timed = shown.iter().all(|(line, _)| line.from_ns.is_some());
    let mut rows: Vec<DiagramRow> = shown
        .iter()
        .zip(labels(shown))
        .map(|((line, is_marked), label)| DiagramRow::of(line, &label, *is_marked, is_timed))
        .collect();
    if is_timed {
        rows.extend(fault_and_leader_rows(shown, coverage));
    }
    sort::by(&mut rows, |row| row.from);
    let instants: BTreeSet<HistoryPoint> =
        rows.iter().flat_map(|row| [Some(row.from), row.to]).flatten().collect();
    let column = |instant: HistoryPoint| instants.range(..instant).count() as u64;
    let bars: Vec<Bar> = rows
        .iter()
        .map(|row| Bar {
            lane: row.name(),
            label: row.label.clone(),
            from: column(row.from),
            to: row.to.map(column),
            style: row.style,
        })
        .collect();
    let text = draw_within(&bars, look.width)
        .unwrap_or_else(|| draw_narrow(&bars, look.width.unwrap_or(usize::MAX), 2));
    let mut drawing = Styled::default();
    // Rows have distinct names, so the diagram has exactly one line per row.
    for (line, row) in text.lines().zip(&rows) {
        let ink = match row.style {
            Style::Unplaced => Some(Ink::Bad),
            Style::Around => Some(Ink::Faint),
            Style::Plain => None,
        };
        drawing += ink.map_or_else(|| line.into(), |ink| look.coloured(ink, line)) + "\n";
    }
    drawing
}

/// Returns the labels of the operations `shown`, with their keys if those differ, and with a note on
/// each that failed.
pub(super) fn labels(shown: &[(&OperationLine, bool)]) -> Vec<String> {
    let has_several_keys = shown.windows(2).any(|pair| pair[0].0.key != pair[1].0.key);
    let label = |(line, _): &(&OperationLine, bool)| {
        let key = line.key.as_ref().filter(|_| has_several_keys).map(|key| format!("{key}: "));
        let outcome = if line.outcome == Outcome::Fail { " (failed)" } else { "" };
        one_line(key.unwrap_or_default() + &line.label + outcome)
    };
    shown.iter().map(label).collect()
}

/// Draws `bars` for a terminal with this `width`, or for a file. Returns `None` if they do not fit.
pub(super) fn draw_within(bars: &[Bar], width: Option<usize>) -> Option<String> {
    let usual = diagram::draw(bars, MAX_DIAGRAM_WIDTH);
    let Some(width) = width else { return usual };
    let fits = |text: &String| text.lines().all(|line| line.chars().count() <= width);
    let with_short_mark = usual.as_ref().map(|text| text.replace(MARKS[0], MARKS[1]));
    let narrow = [2, 1].map(|step| draw_narrow(bars, width, step));
    [usual, with_short_mark].into_iter().flatten().chain(narrow).find(fits)
}

/// Draws one short bar on each line, with its label after it. A mark loses its words if they would
/// make the line wider than `width`. Events are `step` columns apart.
fn draw_narrow(bars: &[Bar], width: usize, step: usize) -> String {
    let times: BTreeSet<u64> =
        bars.iter().flat_map(|bar| [Some(bar.from), bar.to]).flatten().collect();
    let column = |time: u64| step * times.range(..time).count();
    let end = step * times.len();
    let lane_width = bars.iter().map(|bar| bar.lane.chars().count()).max().unwrap_or(0);
    let mut sorted: Vec<&Bar> = bars.iter().collect();
    sort::by(&mut sorted, |bar| bar.from);
    let draw = |bar: &Bar| {
        let start = column(bar.from);
        let inner = bar.to.map_or(end, column).saturating_sub(start + 1);
        let last = if bar.to.is_some() { '|' } else { '?' };
        let (shape, marks): (_, &[&str]) = match bar.style {
            Style::Plain => (format!("|{}{last}", "-".repeat(inner)), &[]),
            Style::Around => (":".repeat(inner + 2), &[]),
            Style::Unplaced => (format!("|{}{last}", "=".repeat(inner)), &MARKS),
        };
        let shape = " ".repeat(start) + &shape;
        let line = format!("{:lane_width$}  {shape:1$} {2}", bar.lane, end + 1, bar.label);
        let mark = marks.iter().find(|mark| line.chars().count() + mark.len() <= width);
        line + mark.or(marks.last()).unwrap_or(&"") + "\n"
    };
    sorted.into_iter().map(draw).collect()
}

/// A row of the diagram: an operation, a fault or a leader change.
struct DiagramRow {
    from: HistoryPoint,
    to: Option<HistoryPoint>,
    lane: String,
    label: String,
    style: Style,
    is_timed: bool,
}

impl DiagramRow {
    fn of(line: &OperationLine, label: &str, is_marked: bool, is_timed: bool) -> Self {
        let time = |ns: Option<u64>| if is_timed { ns.unwrap_or(0) } else { 0 };
        let to = line.ret.map(|rank| (time(line.to_ns), rank));
        DiagramRow {
            from: (time(line.from_ns), line.call),
            // A coarse clock can record a completion that is no later than its invocation.
            to: to.map(|to| to.max((time(line.from_ns), line.call + 1))),
            lane: match &line.node {
                Some(node) => format!("{} at {}", client_name(line), one_line(node)),
                None => client_name(line),
            },
            label: elide_middle(label),
            style: Style::of(is_marked),
            is_timed,
        }
    }

    fn name(&self) -> String {
        match self.is_timed {
            true => format!("{:>7.3} s  {}", self.from.0 as f64 / 1e9, self.lane),
            false => self.lane.clone(),
        }
    }
}

/// Elides the middle of a long operation label. Its two ends are enough to recognise a list value,
/// and the verdict sentence explains the rest.
pub(super) fn elide_middle(label: &str) -> String {
    const LEADING_CHARS: usize = 32;
    const TRAILING_CHARS: usize = 12;
    let chars: Vec<char> = label.chars().collect();
    match chars.len() > LEADING_CHARS + TRAILING_CHARS + 3 {
        true => {
            let part = |chars: &[char]| chars.iter().collect::<String>();
            format!(
                "{} … {}",
                part(&chars[..LEADING_CHARS]),
                part(&chars[chars.len() - TRAILING_CHARS..])
            )
        }
        false => label.to_owned(),
    }
}

/// Returns rows for the latest faults and leader changes that overlap the operations.
fn fault_and_leader_rows(shown: &[(&OperationLine, bool)], coverage: &Coverage) -> Vec<DiagramRow> {
    let first = shown.iter().filter_map(|(line, _)| line.from_ns).min().unwrap_or(0);
    let last = shown.iter().filter_map(|(line, _)| line.to_ns.or(line.from_ns)).max().unwrap_or(0);
    let row = |lane: String, from: u64, to: Option<u64>, label: String| DiagramRow {
        from: (from, 0),
        to: to.filter(|to| *to < last).map(|to| (to, 0)),
        lane,
        label,
        style: Style::Around,
        is_timed: true,
    };
    let was_active = |from: u64, to: Option<u64>| from <= last && to.is_none_or(|to| first <= to);
    let faults =
        coverage.faults.iter().filter(|it| it.took_effect && was_active(it.from_ns, it.to_ns));
    let faults = faults.map(|it| {
        let description = if it.done.is_empty() { it.kind.clone() } else { it.done_text() };
        row(format!("fault {}", it.id), it.from_ns, it.to_ns, description)
    });
    let is_new = |ns: u64| first <= ns && ns <= last;
    let leaders = coverage.leaders.iter().filter(|leader| is_new(leader.time_ns));
    let leaders = leaders.map(|it| {
        let name = if it.term == 0 { "leader".to_owned() } else { it.term_text("", "") };
        row(name, it.time_ns, None, format!("{} is leader", it.node))
    });
    // Keep only the last rows. Leader changes come first and faults last, each in time order, so
    // this prefers faults and recent events.
    let mut rows: Vec<DiagramRow> = leaders.chain(faults).collect();
    let room = TARGET_ROWS.saturating_sub(shown.len()).max(1);
    rows.split_off(rows.len().saturating_sub(room))
}
