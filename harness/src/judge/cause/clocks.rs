//! Computes each node's clock offset over time from the injected clock faults.

use std::collections::BTreeSet;

use rashomon_nemesis::{Action, NodeFault};

use crate::events::fault_log::{FaultSpan, Impact, Injected};

/// A time since the start of the run and the clock's offset at that time, both in nanoseconds. The
/// offset is negative if the clock was behind.
pub type Reading = (u64, i64);

/// The effect of one fault on a clock.
struct ClockChange {
    from: u64,
    to: u64,
    /// Size of the jump in nanoseconds, negative for a backward jump.
    jump_ns: i64,
    /// The new rate as a percentage of normal speed, if the fault changes it.
    rate: Option<u16>,
}

impl ClockChange {
    fn of(fault: &FaultSpan, node: &str, end: u64) -> Option<Self> {
        let Injected::Action(Action::Node(kind, nodes)) = fault.injected() else { return None };
        let (jump_ns, rate) = match kind {
            NodeFault::ClockJump(jump) => (jump.ns, None),
            NodeFault::ClockDrift(rate) => (0, Some(rate.get())),
            // A strobing clock alternates between fast and slow, so it runs at normal speed on
            // average.
            NodeFault::ClockStrobe(_) => (0, Some(100)),
            _ => return None,
        };
        let names = fault.node_names().names_of(&nodes);
        let affects_node = fault.took_effect && names.iter().any(|it| it == node);
        let from = fault.from_ns;
        let to = if rate.is_some() { fault.to_ns.unwrap_or(end) } else { from };
        affects_node.then_some(ClockChange { from, to: to.max(from), jump_ns, rate })
    }

    /// Returns the clock offset that this fault has caused by time `at`. If the clock jumps exactly
    /// at `at`, `after_jump` selects the offset after the jump.
    fn offset_at(&self, at: u64, after_jump: bool) -> i128 {
        let has_jumped = self.from < at || self.from == at && after_jump;
        let elapsed = i128::from(at.min(self.to).saturating_sub(self.from));
        let rate = i128::from(self.rate.unwrap_or(100));
        i128::from(if has_jumped { self.jump_ns } else { 0 }) + elapsed * (rate - 100) / 100
    }
}

/// Returns the clock offset of `node` at each time a clock fault starts or stops, up to the `end`
/// of the run. The offset is linear between readings and constant after the last. The result is
/// empty if no clock fault affected the node, or if the offset caused by some fault is unknown.
pub fn offsets(faults: &[FaultSpan], node: &str, end: u64) -> Vec<Reading> {
    let has_unknown_offset = |fault: &FaultSpan| match fault.injected() {
        Injected::Unscheduled { impact: Impact::Clock, nodes } => nodes.iter().any(|it| it == node),
        _ => false,
    };
    if faults.iter().any(has_unknown_offset) {
        return Vec::new();
    }
    let mut changes: Vec<ClockChange> =
        faults.iter().filter_map(|fault| ClockChange::of(fault, node, end)).collect();
    // A fault that sets the clock rate ends the previous such fault.
    let mut next = u64::MAX;
    for change in changes.iter_mut().rev().filter(|change| change.rate.is_some()) {
        change.to = change.to.min(next);
        next = change.from;
    }
    let instants: BTreeSet<u64> = changes.iter().flat_map(|it| [it.from, it.to]).collect();
    let reading = |(at, after_jump): (u64, bool)| {
        let offset: i128 = changes.iter().map(|change| change.offset_at(at, after_jump)).sum();
        (at, i64::try_from(offset).unwrap_or(i64::MAX))
    };
    let mut readings: Vec<Reading> =
        instants.into_iter().flat_map(|at| [(at, false), (at, true)]).map(reading).collect();
    readings.dedup();
    readings
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;

    fn fault(done: &str, from: u64, to: Option<u64>) -> FaultSpan {
        FaultSpan {
            id: 1,
            kind: "clock".into(),
            asked: String::new(),
            done: done.into(),
            sentence: String::new(),
            from_ns: from * SECOND,
            to_ns: to.map(|to| to * SECOND),
            took_effect: true,
            took_effect_ns: None,
            observed: String::new(),
            observation: None,
            unscheduled: false,
        }
    }

    fn offsets_in_seconds(faults: &[FaultSpan], node: &str) -> Vec<(u64, f64)> {
        let readings = offsets(faults, node, 60 * SECOND).into_iter();
        readings.map(|(at, off)| (at / SECOND, off as f64 / SECOND as f64)).collect()
    }

    #[test]
    fn offset_persists_after_the_fault_ends() {
        let faults = [
            fault("clock-jump n1, n2 by 3s", 5, Some(9)),
            fault("kill n2", 6, Some(7)),
            fault("clock-drift n2 at 25%", 10, Some(14)),
        ];
        assert_eq!(offsets_in_seconds(&faults, "n1"), [(5, 0.0), (5, 3.0)]);
        assert_eq!(offsets_in_seconds(&faults, "n2")[2..], [(10, 3.0), (14, 0.0)]);
        assert_eq!(offsets_in_seconds(&faults, "n3"), []);
    }

    #[test]
    fn drifting_clock_can_jump_and_change_rate() {
        let faults = [
            fault("clock-drift n1 at 200%", 10, None),
            fault("clock-jump n1 by 1s", 12, Some(12)),
            fault("clock-drift n1 at 50%", 20, None),
        ];
        let expected = [(10, 0.0), (12, 2.0), (12, 3.0), (20, 11.0), (60, -9.0)];
        assert_eq!(offsets_in_seconds(&faults, "n1"), expected);
        let strobe = [fault("clock-strobe n1 every 200ms", 1, Some(5))];
        assert_eq!(offsets_in_seconds(&strobe, "n1"), [(1, 0.0), (5, 0.0)]);
        let jump = FaultSpan { kind: "clock-jump".into(), ..fault("clock-jump n1", 3, None) };
        assert_eq!(
            offsets_in_seconds(&[strobe[0].clone(), jump], "n1"),
            [],
            "the size of the jump is unknown"
        );
    }
}
