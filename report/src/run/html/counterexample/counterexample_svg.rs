//! Draws a counterexample as SVG: a row per process, a bar per operation, and above them
//! lanes for concurrent faults and leader changes.

use std::fmt::Write;

use rashomon_checker::internal::common::sort;
use rashomon_checker::internal::common::text::truncate_with_ellipsis;
use rashomon_checker::internal::history::operation::Outcome;
use rashomon_harness::internal::events::fault_log::{FaultSpan, LeaderChange};
use rashomon_harness::internal::results::statistics::Coverage;
use rashomon_harness::internal::text::figures;

use super::displayed_operations::DisplayedOperation;
use super::nonlinear_axis::{BarSpan, HistoryPoint, NonlinearAxis};
use crate::document::escape::escape_html;
use crate::run::client_name::client_name;
use crate::run::html::plots::fault_bands::{assign_rows, fault_band};
use crate::run::html::timeline::axis_unit::AxisUnit;

/// The room for a picture.
#[derive(Clone, Copy)]
struct Screen {
    class: &'static str,
    /// Width in pixels. A picture is wider if its labels need that.
    width: f64,
    max_label_chars: usize,
}

const DESKTOP: Screen = Screen { class: "picture", width: 1180.0, max_label_chars: 34 };
const PHONE: Screen = Screen { class: "picture narrow", width: 380.0, max_label_chars: 16 };
/// A wider picture would be unreadable on a phone, so it scrolls instead.
const MAX_PHONE_WIDTH: f64 = 720.0;
/// Maximum number of lanes for faults. Further concurrent faults share the last.
const MAX_FAULT_LANES: usize = 10;
/// Width of the left margin, which holds the process names.
const LEFT_MARGIN: f64 = 116.0;
/// Width of the right margin, into which the bars of indeterminate operations extend.
const RIGHT_MARGIN: f64 = 14.0;
const BAR_HEIGHT: f64 = 20.0;
/// Height of a process's row, without and with captions below its bars.
const PROCESS_ROW_HEIGHT: f64 = 28.0;
const CAPTIONED_ROW_HEIGHT: f64 = 42.0;
/// Height of a row of fault or leader labels.
const LABEL_ROW_HEIGHT: f64 = 18.0;
const AXIS_HEIGHT: f64 = 24.0;
/// Character widths of the monospaced fonts for labels and for captions.
const CHAR_WIDTH: f64 = 7.3;
const SMALL_CHAR_WIDTH: f64 = 6.1;

/// Draws the operations of a counterexample, with the faults and leader changes that overlap them.
pub(crate) fn draw_counterexample(shown: &[DisplayedOperation<'_>], coverage: &Coverage) -> String {
    let [wide, narrow] = [DESKTOP, PHONE].map(|screen| FigureLayout::new(shown, coverage, screen));
    let narrow = Some(&narrow).filter(|picture| picture.width() <= MAX_PHONE_WIDTH);
    [&wide].into_iter().chain(narrow).map(draw).collect()
}

fn draw(picture: &FigureLayout<'_>) -> String {
    let class = picture.screen.class;
    let (width, height) = (picture.width(), picture.height());
    let mut svg = String::new();
    let _ = write!(
        svg,
        r#"<svg class="{class}" viewBox="0 0 {width:.0} {height:.0}" width="{width:.0}" height="{height:.0}" role="group" aria-label="The counterexample, with one lane per process and time from left to right">"#
    );
    picture.draw_faults(&mut svg);
    picture.draw_process_rows(&mut svg);
    picture.draw_leader_changes(&mut svg);
    picture.draw_operation_bars(&mut svg);
    picture.draw_time_axis(&mut svg);
    svg += "</svg>";
    svg
}

struct FigureLayout<'a> {
    shown: &'a [DisplayedOperation<'a>],
    screen: Screen,
    clock: AxisUnit,
    warp: NonlinearAxis,
    lanes: Vec<ProcessRow>,
    faults: Vec<&'a FaultSpan>,
    fault_rows: Vec<usize>,
    leaders: Vec<&'a LeaderChange>,
}

struct ProcessRow {
    process: u64,
    name: String,
    node: Option<String>,
    y: f64,
    height: f64,
}

impl<'a> FigureLayout<'a> {
    fn new(shown: &'a [DisplayedOperation<'a>], coverage: &'a Coverage, screen: Screen) -> Self {
        let clock = AxisUnit::of(shown.iter().map(|shown| shown.line));
        let spans: Vec<BarSpan> =
            shown.iter().map(|shown| bar_span(clock, screen, shown)).collect();
        let first = spans.iter().map(|span| span.from.0).min().unwrap_or(0);
        let last = spans.iter().map(|span| span.to.unwrap_or(span.from).0).max().unwrap_or(0);
        let is_timed = clock == AxisUnit::Time;
        let in_view = |from: u64, to: u64| is_timed && from <= last && first <= to;
        let faults: Vec<_> = coverage
            .actual_faults()
            .filter(|fault| in_view(fault.from_ns, fault.to_ns.unwrap_or(u64::MAX)))
            .collect();
        let leaders: Vec<_> = coverage
            .leaders
            .iter()
            .filter(|leader| in_view(leader.time_ns, leader.time_ns))
            .collect();
        let edges = faults.iter().flat_map(|fault| [Some(fault.from_ns), fault.to_ns]).flatten();
        let marks: Vec<HistoryPoint> = edges
            .chain(leaders.iter().map(|leader| leader.time_ns))
            .filter(|&time| in_view(time, time))
            .map(|time| (time, 0))
            .collect();
        let warp = NonlinearAxis::new(&spans, &marks, screen.width - LEFT_MARGIN - RIGHT_MARGIN);
        let extent = |fault: &&FaultSpan| {
            let to = fault.to_ns.map_or(f64::MAX, |to| warp.x_of((to, 0)));
            (warp.x_of((fault.from_ns, 0)), to)
        };
        let intervals: Vec<_> = faults.iter().map(extent).collect();
        let fault_rows = assign_rows(&intervals, MAX_FAULT_LANES);
        let mut picture = FigureLayout {
            shown,
            screen,
            clock,
            warp,
            lanes: Vec::new(),
            faults,
            fault_rows,
            leaders,
        };
        picture.lanes = process_rows(shown, picture.process_rows_top());
        picture
    }

    fn fault_height(&self) -> f64 {
        self.fault_rows.iter().max().map_or(0.0, |&row| (row + 1) as f64 * LABEL_ROW_HEIGHT)
    }

    fn process_rows_top(&self) -> f64 {
        let leaders = if self.leaders.is_empty() { 0.0 } else { LABEL_ROW_HEIGHT };
        self.fault_height() + leaders + 4.0
    }

    fn bottom(&self) -> f64 {
        self.lanes.last().map_or(self.process_rows_top(), |lane| lane.y + lane.height)
    }

    fn height(&self) -> f64 {
        self.bottom() + AXIS_HEIGHT
    }

    fn width(&self) -> f64 {
        LEFT_MARGIN + self.warp.width() + RIGHT_MARGIN
    }

    fn x_of(&self, key: HistoryPoint) -> f64 {
        LEFT_MARGIN + self.warp.x_of(key)
    }

    /// Returns the left and right edges of the shaded area for a fault. A fault that outlasts the
    /// operations extends to the margin.
    fn fault_x_range(&self, fault: &FaultSpan) -> (f64, f64) {
        let from = self.x_of((fault.from_ns, 0));
        let last = self
            .shown
            .iter()
            .map(|shown| bar_span(self.clock, self.screen, shown))
            .map(|span| span.to.unwrap_or(span.from).0)
            .max();
        let to = match fault.to_ns {
            Some(to) if Some(to) <= last => self.x_of((to, 0)),
            _ => self.width(),
        };
        (from, to)
    }

    fn draw_faults(&self, svg: &mut String) {
        for (index, (fault, &row)) in self.faults.iter().zip(&self.fault_rows).enumerate() {
            let (from, to) = self.fault_x_range(fault);
            let y = row as f64 * LABEL_ROW_HEIGHT;
            svg.push_str(&fault_band(fault, from, y, to - from, LABEL_ROW_HEIGHT - 2.0));
            // A label may be longer than its fault, up to the next one in the lane.
            let next = (index + 1..self.faults.len()).find(|next| self.fault_rows[*next] == row);
            let end = next.map_or(self.width(), |next| self.x_of((self.faults[next].from_ns, 0)));
            let room = ((end - from - 8.0) / SMALL_CHAR_WIDTH).max(0.0) as usize;
            if room == 0 {
                continue;
            }
            let done = fault.done_text();
            let candidates = [&*fault.sentence, &*done, fault.kind.as_str()];
            let fault_label = candidates.into_iter().find(|label| label.chars().count() <= room);
            let fault_label = fault_label
                .map_or_else(|| truncate_with_ellipsis(&fault.sentence, room), str::to_owned);
            let _ = write!(
                svg,
                r#"<text class="fault-name" x="{:.1}" y="{:.1}">{}<title>{}</title></text>"#,
                from + 4.0,
                y + 11.5,
                escape_html(fault_label),
                escape_html(&fault.sentence)
            );
        }
    }

    fn draw_process_rows(&self, svg: &mut String) {
        for lane in &self.lanes {
            let middle = lane.y + PROCESS_ROW_HEIGHT / 2.0;
            let _ = write!(
                svg,
                r#"<path class="lane" d="M{LEFT_MARGIN} {middle:.1}H{:.1}"/><text class="lane-name" x="0" y="{:.1}">{}"#,
                self.width(),
                middle + 4.0,
                escape_html(truncate_with_ellipsis(&lane.name, 14)),
            );
            if let Some(node) = &lane.node {
                let _ = write!(
                    svg,
                    r#"<tspan class="lane-node" dx="6">{}</tspan>"#,
                    escape_html(truncate_with_ellipsis(node, 5))
                );
            }
            svg.push_str("</text>");
        }
    }

    fn draw_leader_changes(&self, svg: &mut String) {
        let mut next_free_x = f64::MIN;
        for leader in &self.leaders {
            let x = self.x_of((leader.time_ns, 0));
            let top = self.fault_height();
            let leader_label = format!("{} is leader{}", leader.node, leader.term_text(", ", ""));
            let _ = write!(
                svg,
                r#"<g class="leader"><path d="M{x:.1} {:.1}V{:.1}"/><title>{} from {}</title>"#,
                top + 3.0,
                self.bottom(),
                escape_html(&leader_label),
                figures::instant(leader.time_ns),
            );
            let end = x + 12.0 + leader_label.chars().count() as f64 * SMALL_CHAR_WIDTH;
            if x > next_free_x && end < self.width() {
                next_free_x = end;
                let _ = write!(
                    svg,
                    r#"<path class="flag" d="M{x:.1} {:.1}l7 4-7 4z"/><text x="{:.1}" y="{:.1}">{}</text>"#,
                    top + 3.0,
                    x + 10.0,
                    top + 12.0,
                    escape_html(leader_label),
                );
            }
            svg.push_str("</g>");
        }
    }

    fn draw_operation_bars(&self, svg: &mut String) {
        for shown in self.shown {
            let Some(lane) = self.lanes.iter().find(|lane| lane.process == shown.line.process)
            else {
                continue;
            };
            let span = bar_span(self.clock, self.screen, shown);
            let (from, y) =
                (self.x_of(span.from), lane.y + (PROCESS_ROW_HEIGHT - BAR_HEIGHT) / 2.0);
            let to = span.to.map_or(self.width(), |to| self.x_of(to));
            let bar_label = truncate_with_ellipsis(&shown.line.label, self.screen.max_label_chars);
            let _ = write!(
                svg,
                r##"<a class="{}" href="#op={}"><title>{}</title><rect x="{from:.1}" y="{y:.1}" width="{:.1}" height="{BAR_HEIGHT}" rx="3"/>"##,
                css_classes(shown),
                shown.line.id.0,
                escape_html(operation_tooltip(shown)),
                to - from,
            );
            // The bar of an indeterminate operation fades out, so put its label in the solid part.
            let middle = match span.to {
                Some(_) => f64::midpoint(from, to),
                None => from + span.min_width / 2.0,
            };
            let _ = write!(
                svg,
                r#"<text x="{middle:.1}" y="{:.1}">{}</text>"#,
                y + 14.2,
                escape_html(bar_label)
            );
            if !shown.caption().is_empty() {
                let _ = write!(
                    svg,
                    r#"<text class="caption" x="{middle:.1}" y="{:.1}">{}</text>"#,
                    y + BAR_HEIGHT + 11.5,
                    shown.caption(),
                );
            }
            svg.push_str("</a>");
        }
    }

    /// Draws the time axis, labelling as many invocation and completion times as fit.
    fn draw_time_axis(&self, svg: &mut String) {
        let bottom = self.bottom();
        let _ = write!(
            svg,
            r#"<path class="axis" d="M{LEFT_MARGIN} {bottom:.1}H{:.1}"/>"#,
            self.width()
        );
        if self.clock == AxisUnit::EventOrder {
            let _ = write!(
                svg,
                r#"<text class="tick begins" x="{LEFT_MARGIN}" y="{:.1}">order of events; no times were recorded</text>"#,
                bottom + 16.0
            );
            return;
        }
        let mut points: Vec<(HistoryPoint, bool)> = Vec::new();
        for shown in self.shown {
            let span = bar_span(self.clock, self.screen, shown);
            let important = shown.role.is_some() || shown.culprit;
            points.push((span.from, important));
            points.extend(span.to.map(|to| (to, important)));
        }
        // Time labels may not all fit, so give priority to the operations that prove the anomaly.
        sort::by(&mut points, |&(key, important)| (!important, key));
        let half_label_width = 29.0;
        let mut taken: Vec<(f64, String)> = Vec::new();
        for (key, _) in points {
            let x = self.x_of(key);
            let label_x =
                x.clamp(LEFT_MARGIN + half_label_width - 6.0, self.width() - half_label_width);
            let _ = write!(svg, r#"<path class="axis" d="M{x:.1} {bottom:.1}v4"/>"#);
            let time = figures::instant(key.0);
            let room = (time.len() as f64 * CHAR_WIDTH).max(2.0 * half_label_width);
            if taken.iter().all(|(x, label)| (x - label_x).abs() > room && *label != time) {
                taken.push((label_x, time.clone()));
                let _ = write!(
                    svg,
                    r#"<text class="tick" x="{label_x:.1}" y="{:.1}">{time}</text>"#,
                    bottom + 16.0
                );
            }
        }
    }
}

/// Returns one row per process, in order of first invocation.
fn process_rows(shown: &[DisplayedOperation<'_>], top: f64) -> Vec<ProcessRow> {
    let mut lanes: Vec<ProcessRow> = Vec::new();
    let mut y = top;
    for first in shown {
        let process = first.line.process;
        if lanes.iter().any(|lane| lane.process == process) {
            continue;
        }
        let own = || shown.iter().filter(|shown| shown.line.process == process);
        let captioned = own().any(|shown| !shown.caption().is_empty());
        let height = if captioned { CAPTIONED_ROW_HEIGHT } else { PROCESS_ROW_HEIGHT };
        // Show the node's name only if all of the process's operations were sent to that node.
        let node = first.line.node.clone();
        let node = node.filter(|node| own().all(|shown| shown.line.node.as_ref() == Some(node)));
        lanes.push(ProcessRow { process, name: client_name(first.line), node, y, height });
        y += height;
    }
    lanes
}

fn bar_span(clock: AxisUnit, screen: Screen, shown: &DisplayedOperation<'_>) -> BarSpan {
    let line = shown.line;
    let label = truncate_with_ellipsis(&line.label, screen.max_label_chars).chars().count() as f64
        * CHAR_WIDTH
        + 16.0;
    let caption = shown.caption().chars().count() as f64 * SMALL_CHAR_WIDTH + 10.0;
    let min_width = label.max(caption) + if line.ret.is_none() { 40.0 } else { 0.0 };
    BarSpan {
        from: (clock.invocation_coordinate(line), line.call),
        to: clock.completion_coordinate(line).map(|to| (to, line.ret.unwrap_or(u32::MAX))),
        min_width,
    }
}

fn css_classes(shown: &DisplayedOperation<'_>) -> String {
    let outcome = match shown.line.outcome {
        Outcome::Ok => "ok",
        Outcome::Fail => "fail",
        Outcome::Info => "info",
    };
    let part = match shown.role {
        _ if shown.culprit => " culprit",
        Some(_) => " proof",
        None => "",
    };
    format!("op {outcome}{part}")
}

/// Returns the tooltip of an operation.
fn operation_tooltip(shown: &DisplayedOperation<'_>) -> String {
    let line = shown.line;
    let mut title = format!("{}, {}", line.label, client_name(line));
    for (word, value) in [(" on ", &line.key), (" at ", &line.node)] {
        if let Some(value) = value {
            title += word;
            title += value;
        }
    }
    if let (Some(from), Some(to)) = (line.from_ns, line.to_ns) {
        title += &format!(", {} to {}", figures::instant(from), figures::instant(to));
    }
    title
}
