//! What one run may cost. A core that sends ever more messages would take all memory long before its run ends.
//!
//! Events are counted, not bytes or seconds, so a seed has the same verdict on every machine.

use crate::Scenario;

/// So many events may be on their way at a time. A busy run has a few thousand.
const WAITING_MAX: usize = 500_000;

/// The number of events that a run may take.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Budget(u64);

impl Budget {
    /// About a thousand times what a usual run of Raft takes.
    pub(crate) fn of(scenario: &Scenario) -> Self {
        let work =
            scenario.operations.operations().len() as u64 + 100 * scenario.time_limit.as_secs();
        Budget(20_000_000 + work * u64::from(scenario.nodes) * 1_000)
    }

    /// Why the run must end, after so many events and with so many more on their way.
    #[inline]
    pub(crate) fn exceeded(self, events: u64, waiting: usize) -> Option<String> {
        if waiting > WAITING_MAX {
            return Some(format!("more than {WAITING_MAX} messages and timers were waiting"));
        }
        (events > self.0).then(|| format!("it took more than {} events", self.0))
    }
}
