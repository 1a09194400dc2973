//! How far the clocks of nodes were off, as the faults made them.

use std::collections::BTreeSet;

use rashomon_nemesis::{Action, NodeFault};

use crate::run::chronicle::{FaultSpan, Impact, Injected};

/// An instant in nanoseconds since the run began, and by how many nanoseconds a clock was ahead then; less than
/// none if it was behind.
pub type Reading = (u64, i64);

/// What a fault does to a clock.
struct Change {
    from: u64,
    to: u64,
    /// By how much it jumps ahead.
    leap: u64,
    /// At which percentage of the right rate it runs, if that changes.
    rate: Option<u16>,
}

impl Change {
    fn of(fault: &FaultSpan, node: &str, end: u64) -> Option<Self> {
        let Injected::Action(Action::Node(kind, nodes)) = fault.injected() else { return None };
        let (leap, rate) = match kind {
            NodeFault::Leap(by) => (u64::try_from(by.as_nanos()).unwrap_or(u64::MAX), None),
            NodeFault::Drift(rate) => (0, Some(rate.get())),
            // On average it runs at the right rate.
            NodeFault::Strobe(_) => (0, Some(100)),
            _ => return None,
        };
        let concerns = fault.took_effect && nodes.iter().any(|it| it.to_string() == node);
        let from = fault.from_ns;
        let to = if rate.is_some() { fault.to_ns.unwrap_or(end) } else { from };
        concerns.then_some(Change { from, to: to.max(from), leap, rate })
    }

    /// How much the clock has gained by it at a time; `leapt` says whether it has jumped if that is the time.
    fn gained(&self, at: u64, leapt: bool) -> i128 {
        let has_leapt = self.from < at || self.from == at && leapt;
        let ran = i128::from(at.min(self.to).saturating_sub(self.from));
        let rate = i128::from(self.rate.unwrap_or(100));
        i128::from(if has_leapt { self.leap } else { 0 }) + ran * (rate - 100) / 100
    }
}

/// How far a node's clock was off whenever that began or ceased to change, up to the `end` of the run; between
/// two readings it changed evenly, and after the last not at all. Nothing if no fault concerned it, or one that
/// does not tell by how much.
pub fn offsets(faults: &[FaultSpan], node: &str, end: u64) -> Vec<Reading> {
    let is_vague = |fault: &FaultSpan| match fault.injected() {
        Injected::Unscheduled { impact: Impact::Clock, nodes } => nodes.iter().any(|it| it == node),
        _ => false,
    };
    if faults.iter().any(is_vague) {
        return Vec::new();
    }
    let mut changes: Vec<Change> =
        faults.iter().filter_map(|fault| Change::of(fault, node, end)).collect();
    // A new rate takes the place of the one before.
    let mut next = u64::MAX;
    for change in changes.iter_mut().rev().filter(|change| change.rate.is_some()) {
        change.to = change.to.min(next);
        next = change.from;
    }
    let instants: BTreeSet<u64> = changes.iter().flat_map(|it| [it.from, it.to]).collect();
    let reading = |(at, leapt): (u64, bool)| {
        let gained: i128 = changes.iter().map(|change| change.gained(at, leapt)).sum();
        (at, i64::try_from(gained).unwrap_or(i64::MAX))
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
        }
    }

    fn told(faults: &[FaultSpan], node: &str) -> Vec<(u64, f64)> {
        let readings = offsets(faults, node, 60 * SECOND).into_iter();
        readings.map(|(at, off)| (at / SECOND, off as f64 / SECOND as f64)).collect()
    }

    #[test]
    fn clocks_stay_where_faults_have_left_them() {
        let faults = [
            fault("leap n1, n2 by 3s", 5, Some(9)),
            fault("kill n2", 6, Some(7)),
            fault("drift n2 at 25%", 10, Some(14)),
        ];
        assert_eq!(told(&faults, "n1"), [(5, 0.0), (5, 3.0)]);
        assert_eq!(told(&faults, "n2")[2..], [(10, 3.0), (14, 0.0)]);
        assert_eq!(told(&faults, "n3"), []);
    }

    #[test]
    fn a_clock_that_runs_wrong_can_jump_and_change_its_rate() {
        let faults = [
            fault("drift n1 at 200%", 10, None),
            fault("leap n1 by 1s", 12, Some(12)),
            fault("drift n1 at 50%", 20, None),
        ];
        let expected = [(10, 0.0), (12, 2.0), (12, 3.0), (20, 11.0), (60, -9.0)];
        assert_eq!(told(&faults, "n1"), expected);
        let strobe = [fault("strobe n1 every 200ms", 1, Some(5))];
        assert_eq!(told(&strobe, "n1"), [(1, 0.0), (5, 0.0)]);
        let jump = FaultSpan { kind: "clock-jump".into(), ..fault("clock-jump n1", 3, None) };
        assert_eq!(told(&[strobe[0].clone(), jump], "n1"), [], "nobody knows how far it jumped");
    }
}
