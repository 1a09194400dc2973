//! Places the operations of a counterexample, and the faults and leader changes that overlap them, on
//! one axis.

use rashomon_checker::internal::history::operation::Outcome;
use rashomon_harness::internal::events::fault_log::{FaultSpan, LeaderChange};
use rashomon_harness::internal::results::statistics::Coverage;

use super::displayed_operations::DisplayedOperation;
use super::nonlinear_axis::{BarSpan, HistoryPoint, NonlinearAxis};
use crate::run::client_name::client_name;
use crate::run::html::timeline::axis_unit::AxisUnit;

/// What a drawing of a counterexample shows. Positions are in pixels from the start of the axis.
pub(super) struct Scene<'a> {
    pub(super) unit: AxisUnit,
    pub(super) axis: NonlinearAxis,
    pub(super) bars: Vec<Bar<'a>>,
    pub(super) faults: Vec<&'a FaultSpan>,
    pub(super) leaders: Vec<&'a LeaderChange>,
    /// The times of the first and the last event of any bar.
    pub(super) times: [u64; 2],
}

/// An operation and its place on the axis.
pub(super) struct Bar<'a> {
    pub(super) shown: &'a DisplayedOperation<'a>,
    pub(super) span: BarSpan,
}

impl<'a> Scene<'a> {
    /// Gives each bar at least `min_width`, and stretches the axis towards `available_width`.
    pub(super) fn new(
        shown: &'a [DisplayedOperation<'a>],
        coverage: &'a Coverage,
        unit: AxisUnit,
        min_width: impl Fn(&DisplayedOperation<'_>) -> f64,
        available_width: f64,
    ) -> Self {
        let bar = |shown: &'a DisplayedOperation<'a>| {
            let line = shown.line;
            let span = BarSpan {
                from: (unit.invocation_coordinate(line), line.call),
                to: unit.completion_coordinate(line).map(|to| (to, line.ret.unwrap_or(u32::MAX))),
                min_width: min_width(shown),
            };
            Bar { shown, span }
        };
        let bars: Vec<Bar<'a>> = shown.iter().map(bar).collect();
        let spans: Vec<BarSpan> = bars.iter().map(|bar| bar.span).collect();
        let first = spans.iter().map(|span| span.from.0).min().unwrap_or(0);
        let last = spans.iter().map(|span| span.to.unwrap_or(span.from).0).max().unwrap_or(0);
        let in_view = |from: u64, to: u64| unit.has_times() && from <= last && first <= to;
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
        let axis = NonlinearAxis::new(&spans, &marks, available_width);
        Scene { unit, axis, bars, faults, leaders, times: [first, last] }
    }

    pub(super) fn x_of_time(&self, time: u64) -> f64 {
        self.axis.x_of((time, 0))
    }

    /// Returns the start of `fault`, and its end unless it outlasts the operations.
    pub(super) fn extent_of(&self, fault: &FaultSpan) -> (f64, Option<f64>) {
        let end = fault.to_ns.filter(|to| *to <= self.times[1]);
        (self.x_of_time(fault.from_ns), end.map(|to| self.x_of_time(to)))
    }
}

impl Bar<'_> {
    /// Returns the style sheet's classes for the bar.
    pub(super) fn classes(&self) -> String {
        let outcome = match self.shown.line.outcome {
            Outcome::Ok => "ok",
            Outcome::Fail => "fail",
            Outcome::Info => "info",
        };
        let part = match self.shown.role {
            _ if self.shown.culprit => " culprit",
            Some(_) => " proof",
            None => "",
        };
        format!("op {outcome}{part}")
    }

    /// Returns the link that selects the operation on the timeline.
    pub(super) fn link(&self) -> String {
        format!("#op={}", self.shown.line.id.0)
    }

    pub(super) fn tooltip(&self, unit: AxisUnit) -> String {
        let line = self.shown.line;
        let mut tooltip = format!("{}, {}", line.label, client_name(line));
        tooltip.extend(line.key.iter().map(|key| format!(" on {key}")));
        tooltip.extend(line.node.iter().map(|node| format!(" at {node}")));
        if let (Some(from), Some(to)) = (line.from_ns, line.to_ns) {
            tooltip += &format!(", {} to {}", unit.format_instant(from), unit.format_instant(to));
        }
        tooltip
    }
}
