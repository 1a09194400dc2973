//! Draws a counterexample as SVG: a lane per process, a bar per operation, and above them the
//! concurrent faults and leader changes.

use maud::{Html, html};
use rashomon_checker::internal::common::sort;
use rashomon_checker::internal::common::text::truncate_with_ellipsis;
use rashomon_harness::internal::events::fault_log::FaultSpan;
use rashomon_harness::internal::results::statistics::Coverage;

use super::displayed_operations::DisplayedOperation;
use super::nonlinear_axis::HistoryPoint;
use super::scene::{Bar, Scene};
use crate::document::wording::faults::{fault_label, fault_name};
use crate::run::client_name::client_name;
use crate::run::html::markup::pixels;
use crate::run::html::plots::fault_bands::{assign_rows, fault_band};
use crate::run::html::timeline::axis_unit::AxisUnit;

/// The width that the drawing fills, and the most that its labels may need, in pixels. A wider one would
/// be scaled until its text is illegible.
const WIDTH: f64 = 1180.0;
const MAX_WIDTH: f64 = 1240.0;
const MAX_LABEL_CHARS: usize = 34;
/// Maximum number of rows for faults. Further concurrent faults share the last.
const MAX_FAULT_ROWS: usize = 10;
/// Width of the left margin, which holds the process names.
const LEFT_MARGIN: f64 = 150.0;
/// Width of the right margin, into which the bars of indeterminate operations extend.
const RIGHT_MARGIN: f64 = 14.0;
const BAR_HEIGHT: f64 = 20.0;
/// Height of a lane, without and with captions below its bars.
const LANE_HEIGHT: f64 = 28.0;
const CAPTIONED_LANE_HEIGHT: f64 = 42.0;
/// Height of a row of fault or leader labels.
const LABEL_ROW_HEIGHT: f64 = 18.0;
const AXIS_HEIGHT: f64 = 24.0;
/// Character widths of the monospaced fonts for labels and for captions.
const CHAR_WIDTH: f64 = 7.3;
const SMALL_CHAR_WIDTH: f64 = 6.7;

/// Draws the operations `shown`. Returns `None` if they do not fit a laptop's screen.
pub(super) fn draw(
    shown: &[DisplayedOperation<'_>],
    coverage: &Coverage,
    unit: AxisUnit,
) -> Option<Html> {
    let scene = Scene::new(shown, coverage, unit, bar_width, WIDTH - LEFT_MARGIN - RIGHT_MARGIN);
    let drawing = Some(Drawing::new(scene)).filter(|drawing| drawing.width() <= MAX_WIDTH)?;
    let (width, height) = (drawing.width().ceil(), drawing.bottom() + AXIS_HEIGHT);
    Some(html! {
        svg.picture viewBox={ "0 0 " (width) " " (height) } width=(width) height=(height) role="group"
            aria-label="The counterexample, with one lane per process and time from left to right" {
            @for index in 0..drawing.scene.faults.len() { (drawing.draw_fault(index)) }
            @for lane in &drawing.lanes { (drawing.draw_lane(lane)) }
            (drawing.draw_leader_changes())
            @for bar in &drawing.scene.bars { (drawing.draw_bar(bar)) }
            (drawing.draw_time_axis())
        }
    })
}

/// Returns the width that the label and the caption of an operation need.
fn bar_width(shown: &DisplayedOperation<'_>) -> f64 {
    let label = shown.line.label.chars().count().min(MAX_LABEL_CHARS) as f64 * CHAR_WIDTH + 16.0;
    let caption = shown.caption.chars().count() as f64 * SMALL_CHAR_WIDTH + 10.0;
    label.max(caption) + if shown.line.ret.is_none() { 40.0 } else { 0.0 }
}

struct Drawing<'a> {
    scene: Scene<'a>,
    /// The row of each fault.
    fault_rows: Vec<usize>,
    lanes: Vec<Lane>,
}

struct Lane {
    process: u64,
    name: String,
    node: Option<String>,
    y: f64,
    height: f64,
}

impl<'a> Drawing<'a> {
    fn new(scene: Scene<'a>) -> Self {
        let extent = |fault: &&FaultSpan| {
            let (from, to) = scene.extent_of(fault);
            (from, to.unwrap_or(f64::MAX))
        };
        let extents: Vec<_> = scene.faults.iter().map(extent).collect();
        let fault_rows = assign_rows(&extents, MAX_FAULT_ROWS);
        let mut drawing = Drawing { scene, fault_rows, lanes: Vec::new() };
        drawing.lanes = lanes(&drawing.scene.bars, drawing.lanes_top());
        drawing
    }

    fn fault_height(&self) -> f64 {
        self.fault_rows.iter().max().map_or(0.0, |&row| (row + 1) as f64 * LABEL_ROW_HEIGHT)
    }

    fn lanes_top(&self) -> f64 {
        let leaders = if self.scene.leaders.is_empty() { 0.0 } else { LABEL_ROW_HEIGHT };
        self.fault_height() + leaders + 4.0
    }

    fn bottom(&self) -> f64 {
        self.lanes.last().map_or(self.lanes_top(), |lane| lane.y + lane.height)
    }

    fn width(&self) -> f64 {
        LEFT_MARGIN + self.scene.axis.width() + RIGHT_MARGIN
    }

    fn x_of(&self, point: HistoryPoint) -> f64 {
        LEFT_MARGIN + self.scene.axis.x_of(point)
    }

    fn draw_fault(&self, index: usize) -> Html {
        let (faults, row) = (&self.scene.faults, self.fault_rows[index]);
        let fault = faults[index];
        let (from, to) = self.scene.extent_of(fault);
        let (from, to) = (LEFT_MARGIN + from, to.map_or(self.width(), |to| LEFT_MARGIN + to));
        let y = row as f64 * LABEL_ROW_HEIGHT;
        // A label may be longer than its fault, up to the next one in the row.
        let next = (index + 1..faults.len()).find(|next| self.fault_rows[*next] == row);
        let end = next.map_or(self.width(), |next| self.x_of((faults[next].from_ns, 0)));
        let room = ((end - from - 8.0) / SMALL_CHAR_WIDTH).max(0.0) as usize;
        let whole = fault_label(fault);
        let label = [&*whole, fault_name(fault)].into_iter().find(|it| it.chars().count() <= room);
        html! {
            (fault_band(fault, &pixels(from), y, &pixels(to - from), LABEL_ROW_HEIGHT - 2.0))
            @if let Some(label) = label {
                text.fault-name x=(pixels(from + 4.0)) y=(pixels(y + 12.0)) { (label) title { (whole) } }
            }
        }
    }

    fn draw_lane(&self, lane: &Lane) -> Html {
        let middle = lane.y + LANE_HEIGHT / 2.0;
        html! {
            path.lane d=(format!("M{LEFT_MARGIN} {middle:.1}H{:.1}", self.width())) {}
            text.lane-name x="0" y=(pixels(middle + 4.0)) {
                (truncate_with_ellipsis(&lane.name, 14))
                @if let Some(node) = &lane.node { tspan.lane-node dx="6" { (truncate_with_ellipsis(node, 5)) } }
            }
        }
    }

    fn draw_leader_changes(&self) -> Html {
        let (top, bottom) = (self.fault_height() + 3.0, self.bottom());
        let mut next_free_x = f64::MIN;
        let mut is_labelled = |x: f64, label: &str| {
            let end = x + 12.0 + label.chars().count() as f64 * SMALL_CHAR_WIDTH;
            let fits = x > next_free_x && end < self.width();
            if fits {
                next_free_x = end;
            }
            fits
        };
        html! {
            @for leader in &self.scene.leaders {
                @let x = self.x_of((leader.time_ns, 0));
                @let label = format!("{} is leader{}", leader.node, leader.term_text(", ", ""));
                g.leader {
                    path d=(format!("M{x:.1} {top:.1}V{bottom:.1}")) {}
                    title { (label) " from " (self.scene.unit.format_instant(leader.time_ns)) }
                    @if is_labelled(x, &label) {
                        path.flag d=(format!("M{x:.1} {top:.1}l7 4-7 4z")) {}
                        text x=(pixels(x + 10.0)) y=(pixels(top + 9.0)) { (label) }
                    }
                }
            }
        }
    }

    fn draw_bar(&self, bar: &Bar<'_>) -> Html {
        let Bar { shown, span } = bar;
        let lane = self.lanes.iter().find(|lane| lane.process == shown.line.process);
        let y = lane.map_or(0.0, |lane| lane.y) + (LANE_HEIGHT - BAR_HEIGHT) / 2.0;
        let from = self.x_of(span.from);
        let to = span.to.map_or(self.width(), |to| self.x_of(to));
        // The bar of an indeterminate operation fades out, so put its label in the solid part.
        let middle = pixels(match span.to {
            Some(_) => f64::midpoint(from, to),
            None => from + span.min_width / 2.0,
        });
        html! {
            a class=(bar.classes()) href=(bar.link()) {
                title { (bar.tooltip(self.scene.unit)) }
                rect x=(pixels(from)) y=(pixels(y)) width=(pixels(to - from)) height=(BAR_HEIGHT) rx="3" {}
                text x=(middle) y=(pixels(y + 14.2)) { (truncate_with_ellipsis(&shown.line.label, MAX_LABEL_CHARS)) }
                @if !shown.caption.is_empty() {
                    text.caption x=(middle) y=(pixels(y + BAR_HEIGHT + 12.0)) { (shown.caption) }
                }
            }
        }
    }

    /// Draws the time axis, labelling as many invocation and completion times as fit.
    fn draw_time_axis(&self) -> Html {
        let (bottom, unit) = (self.bottom(), self.scene.unit);
        let label_y = pixels(bottom + 16.0);
        let line =
            html! { path.axis d=(format!("M{LEFT_MARGIN} {bottom:.1}H{:.1}", self.width())) {} };
        if !unit.has_times() {
            return html! {
                (line)
                text.tick.begins x=(LEFT_MARGIN) y=(label_y) { "order of events; no times were recorded" }
            };
        }
        let mut points: Vec<(HistoryPoint, bool)> = Vec::new();
        for Bar { shown, span } in &self.scene.bars {
            let is_important = shown.role.is_some() || shown.culprit;
            points.push((span.from, is_important));
            points.extend(span.to.map(|to| (to, is_important)));
        }
        // Time labels may not all fit, so give priority to the operations that prove the anomaly.
        sort::by(&mut points, |&(point, is_important)| (!is_important, point));
        let mut labels: Vec<(f64, String)> = Vec::new();
        for (point, _) in &points {
            let time = unit.format_instant(point.0);
            let room = (time.len() + 1) as f64 * CHAR_WIDTH;
            let x = self.x_of(*point).min(self.width() - room / 2.0);
            if labels.iter().all(|(other_x, other)| (other_x - x).abs() > room && *other != time) {
                labels.push((x, time));
            }
        }
        html! {
            (line)
            @for (point, _) in points { path.axis d=(format!("M{:.1} {bottom:.1}v4", self.x_of(point))) {} }
            @for (x, time) in labels { text.tick x=(pixels(x)) y=(label_y) { (time) } }
        }
    }
}

/// Returns one lane per process, in order of first invocation.
fn lanes(bars: &[Bar<'_>], top: f64) -> Vec<Lane> {
    let mut lanes: Vec<Lane> = Vec::new();
    let mut y = top;
    for first in bars.iter().map(|bar| bar.shown.line) {
        let process = first.process;
        if lanes.iter().any(|lane| lane.process == process) {
            continue;
        }
        let own = || bars.iter().map(|bar| bar.shown).filter(|shown| shown.line.process == process);
        let has_captions = own().any(|shown| !shown.caption.is_empty());
        let height = if has_captions { CAPTIONED_LANE_HEIGHT } else { LANE_HEIGHT };
        // Show the node's name only if all of the process's operations were sent to that node.
        let node = first.node.clone();
        let node = node.filter(|node| own().all(|shown| shown.line.node.as_ref() == Some(node)));
        lanes.push(Lane { process, name: client_name(first), node, y, height });
        y += height;
    }
    lanes
}
