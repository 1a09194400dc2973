//! Draws a counterexample as SVG: a lane per process, a bar per operation, and concurrent faults
//! and leader changes in the background.

use std::fmt::Write;

use super::bands::{band, rows};
use super::clock::Clock;
use super::markup::{clip, text};
use super::shown::Shown;
use super::warp::{Key, Span, Warp};
use crate::client_name;
use rashomon_checker::history::Outcome;
use rashomon_harness::figures;
use rashomon_harness::results::{Coverage, OperationLine};
use rashomon_harness::run::fault_log::{FaultSpan, LeaderChange};
use rashomon_nemesis::verbs;

/// Width for which the picture is laid out, in pixels.
const WIDTH: f64 = 1180.0;
/// Left margin, which holds the lane names.
const GUTTER: f64 = 116.0;
/// Right margin, into which open-ended bars extend.
const MARGIN: f64 = 14.0;
const BAR_HEIGHT: f64 = 20.0;
/// Height of a lane, without and with captions below its bars.
const LANE_HEIGHT: f64 = 28.0;
const CAPTIONED_LANE_HEIGHT: f64 = 42.0;
/// Height of a row of fault or leader labels.
const ROW_HEIGHT: f64 = 18.0;
const AXIS_HEIGHT: f64 = 24.0;
/// Character widths of the monospaced fonts for labels and for captions.
const CHAR_WIDTH: f64 = 7.3;
const SMALL_CHAR_WIDTH: f64 = 6.1;
const MAX_LABEL_CHARS: usize = 34;

/// Draws the operations of a counterexample, with the faults and leader changes that overlap them.
pub(super) fn draw(shown: &[Shown<'_>], coverage: &Coverage) -> String {
    let picture = Picture::new(shown, coverage);
    let (width, height) = (picture.width(), picture.height());
    let mut svg = String::new();
    let _ = write!(
        svg,
        r#"<svg class="picture" viewBox="0 0 {width:.0} {height:.0}" width="{width:.0}" height="{height:.0}" role="group" aria-label="The counterexample, with one lane per process and time from left to right">"#
    );
    picture.faults(&mut svg);
    picture.lanes(&mut svg);
    picture.leaders(&mut svg);
    picture.bars(&mut svg);
    picture.axis(&mut svg);
    svg += "</svg>";
    svg
}

struct Picture<'a> {
    shown: &'a [Shown<'a>],
    clock: Clock,
    warp: Warp,
    lanes: Vec<Lane>,
    faults: Vec<&'a FaultSpan>,
    fault_rows: Vec<usize>,
    leaders: Vec<&'a LeaderChange>,
}

struct Lane {
    process: u64,
    name: String,
    node: Option<String>,
    y: f64,
    height: f64,
}

impl<'a> Picture<'a> {
    fn new(shown: &'a [Shown<'a>], coverage: &'a Coverage) -> Self {
        let clock = Clock::of(shown.iter().map(|shown| shown.line));
        let spans: Vec<Span> = shown.iter().map(|shown| span(clock, shown)).collect();
        let first = spans.iter().map(|span| span.from.0).min().unwrap_or(0);
        let last = spans.iter().map(|span| span.to.unwrap_or(span.from).0).max().unwrap_or(0);
        let is_timed = clock == Clock::Time;
        let in_view = |from: u64, to: u64| is_timed && from <= last && first <= to;
        let faults: Vec<_> = coverage
            .faults
            .iter()
            .filter(|fault| in_view(fault.from_ns, fault.to_ns.unwrap_or(u64::MAX)))
            .collect();
        let leaders: Vec<_> = coverage
            .leaders
            .iter()
            .filter(|leader| in_view(leader.time_ns, leader.time_ns))
            .collect();
        let edges = faults.iter().flat_map(|fault| [Some(fault.from_ns), fault.to_ns]).flatten();
        let marks: Vec<Key> = edges
            .chain(leaders.iter().map(|leader| leader.time_ns))
            .filter(|&time| in_view(time, time))
            .map(|time| (time, 0))
            .collect();
        let warp = Warp::new(&spans, &marks, WIDTH - GUTTER - MARGIN);
        let extent = |fault: &&FaultSpan| {
            let to = fault.to_ns.map_or(f64::MAX, |to| warp.at((to, 0)));
            (warp.at((fault.from_ns, 0)), to)
        };
        let intervals: Vec<_> = faults.iter().map(extent).collect();
        let fault_rows = rows(&intervals, 3);
        let mut picture =
            Picture { shown, clock, warp, lanes: Vec::new(), faults, fault_rows, leaders };
        picture.lanes = lanes(shown, picture.lanes_top());
        picture
    }

    fn fault_height(&self) -> f64 {
        self.fault_rows.iter().max().map_or(0.0, |&row| (row + 1) as f64 * ROW_HEIGHT)
    }

    fn lanes_top(&self) -> f64 {
        let leaders = if self.leaders.is_empty() { 0.0 } else { ROW_HEIGHT };
        self.fault_height() + leaders + 4.0
    }

    fn bottom(&self) -> f64 {
        self.lanes.last().map_or(self.lanes_top(), |lane| lane.y + lane.height)
    }

    fn height(&self) -> f64 {
        self.bottom() + AXIS_HEIGHT
    }

    fn width(&self) -> f64 {
        GUTTER + self.warp.width() + MARGIN
    }

    fn x(&self, key: Key) -> f64 {
        GUTTER + self.warp.at(key)
    }

    /// Returns the left and right edges of a fault's band. A fault that outlasts the operations
    /// extends to the margin.
    fn extent(&self, fault: &FaultSpan) -> (f64, f64) {
        let from = self.x((fault.from_ns, 0));
        let last = self
            .shown
            .iter()
            .map(|shown| span(self.clock, shown))
            .map(|span| span.to.unwrap_or(span.from).0)
            .max();
        let to = match fault.to_ns {
            Some(to) if Some(to) <= last => self.x((to, 0)),
            _ => self.width(),
        };
        (from, to)
    }

    fn faults(&self, svg: &mut String) {
        let bottom = self.bottom();
        for (fault, &row) in self.faults.iter().zip(&self.fault_rows) {
            let (from, to) = self.extent(fault);
            let y = row as f64 * ROW_HEIGHT;
            svg.push_str(&band(fault, from, y, to - from, bottom - y));
            let room = ((to - from - 8.0) / SMALL_CHAR_WIDTH).max(0.0) as usize;
            let done = verbs::to_current(&fault.done);
            let candidates = [&*fault.sentence, &*done, verbs::current(&fault.kind)];
            let fault_label = candidates.into_iter().find(|label| label.chars().count() <= room);
            let fault_label =
                fault_label.map_or_else(|| clip(&fault.sentence, room), str::to_owned);
            let _ = write!(
                svg,
                r#"<text class="fault-name" x="{:.1}" y="{:.1}">{}<title>{}</title></text>"#,
                from + 4.0,
                y + 12.5,
                text(fault_label),
                text(&fault.sentence)
            );
        }
    }

    fn lanes(&self, svg: &mut String) {
        for lane in &self.lanes {
            let middle = lane.y + LANE_HEIGHT / 2.0;
            let _ = write!(
                svg,
                r#"<path class="lane" d="M{GUTTER} {middle:.1}H{:.1}"/><text class="lane-name" x="0" y="{:.1}">{}"#,
                self.width(),
                middle + 4.0,
                text(clip(&lane.name, 14)),
            );
            if let Some(node) = &lane.node {
                let _ = write!(
                    svg,
                    r#"<tspan class="lane-node" dx="6">{}</tspan>"#,
                    text(clip(node, 5))
                );
            }
            svg.push_str("</text>");
        }
    }

    fn leaders(&self, svg: &mut String) {
        let mut next_free_x = f64::MIN;
        for leader in &self.leaders {
            let x = self.x((leader.time_ns, 0));
            let top = self.fault_height();
            let leader_label = format!("{} is leader, term {}", leader.node, leader.term);
            let _ = write!(
                svg,
                r#"<g class="leader"><path d="M{x:.1} {:.1}V{:.1}"/><title>{} from {}</title>"#,
                top + 3.0,
                self.bottom(),
                text(&leader_label),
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
                    text(leader_label),
                );
            }
            svg.push_str("</g>");
        }
    }

    fn bars(&self, svg: &mut String) {
        for shown in self.shown {
            let Some(lane) = self.lanes.iter().find(|lane| lane.process == shown.line.process)
            else {
                continue;
            };
            let span = span(self.clock, shown);
            let (from, y) = (self.x(span.from), lane.y + (LANE_HEIGHT - BAR_HEIGHT) / 2.0);
            let to = span.to.map_or(self.width(), |to| self.x(to));
            let bar_label = label(shown.line);
            let _ = write!(
                svg,
                r##"<a class="{}" href="#op={}"><title>{}</title><rect x="{from:.1}" y="{y:.1}" width="{:.1}" height="{BAR_HEIGHT}" rx="3"/>"##,
                classes(shown),
                shown.line.id.0,
                text(title(shown)),
                to - from,
            );
            // An open-ended bar fades out, so put its label in the solid part.
            let middle = match span.to {
                Some(_) => f64::midpoint(from, to),
                None => from + span.min_width / 2.0,
            };
            let _ = write!(
                svg,
                r#"<text x="{middle:.1}" y="{:.1}">{}</text>"#,
                y + 14.2,
                text(bar_label)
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
    fn axis(&self, svg: &mut String) {
        let bottom = self.bottom();
        let _ =
            write!(svg, r#"<path class="axis" d="M{GUTTER} {bottom:.1}H{:.1}"/>"#, self.width());
        if self.clock == Clock::Rank {
            let _ = write!(
                svg,
                r#"<text class="tick begins" x="{GUTTER}" y="{:.1}">order of events; no times were recorded</text>"#,
                bottom + 16.0
            );
            return;
        }
        let mut points: Vec<(Key, bool)> = Vec::new();
        for shown in self.shown {
            let span = span(self.clock, shown);
            let important = shown.role.is_some() || shown.culprit;
            points.push((span.from, important));
            points.extend(span.to.map(|to| (to, important)));
        }
        // Label the operations that prove the cause first.
        points.sort_by_key(|&(key, important)| (!important, key));
        let half_label_width = 29.0;
        let mut taken: Vec<f64> = Vec::new();
        for (key, _) in points {
            let x = self.x(key);
            let label_x = x.clamp(GUTTER + half_label_width - 6.0, self.width() - half_label_width);
            let _ = write!(svg, r#"<path class="axis" d="M{x:.1} {bottom:.1}v4"/>"#);
            if taken.iter().all(|other| (other - label_x).abs() > 2.0 * half_label_width) {
                taken.push(label_x);
                let time = figures::instant(key.0);
                let _ = write!(
                    svg,
                    r#"<text class="tick" x="{label_x:.1}" y="{:.1}">{time}</text>"#,
                    bottom + 16.0
                );
            }
        }
    }
}

/// Returns one lane per process, in order of first invocation.
fn lanes(shown: &[Shown<'_>], top: f64) -> Vec<Lane> {
    let mut lanes: Vec<Lane> = Vec::new();
    let mut y = top;
    for first in shown {
        let process = first.line.process;
        if lanes.iter().any(|lane| lane.process == process) {
            continue;
        }
        let own = || shown.iter().filter(|shown| shown.line.process == process);
        let captioned = own().any(|shown| !shown.caption().is_empty());
        let height = if captioned { CAPTIONED_LANE_HEIGHT } else { LANE_HEIGHT };
        // Name the node only if all of the process's operations went to it.
        let node = first.line.node.clone();
        let node = node.filter(|node| own().all(|shown| shown.line.node.as_ref() == Some(node)));
        lanes.push(Lane { process, name: client_name(first.line), node, y, height });
        y += height;
    }
    lanes
}

fn span(clock: Clock, shown: &Shown<'_>) -> Span {
    let line = shown.line;
    let label = label(line).chars().count() as f64 * CHAR_WIDTH + 16.0;
    let caption = shown.caption().chars().count() as f64 * SMALL_CHAR_WIDTH + 10.0;
    let min_width = label.max(caption) + if line.ret.is_none() { 40.0 } else { 0.0 };
    Span {
        from: (clock.from(line), line.call),
        to: clock.to(line).map(|to| (to, line.ret.unwrap_or(u32::MAX))),
        min_width,
    }
}

fn label(line: &OperationLine) -> String {
    clip(&line.label, MAX_LABEL_CHARS)
}

fn classes(shown: &Shown<'_>) -> String {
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
fn title(shown: &Shown<'_>) -> String {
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
