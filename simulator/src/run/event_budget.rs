//! Resource limits for one simulated run. Without them, a buggy node that sends more and more
//! messages would exhaust memory long before the run ends.
//!
//! The limits count events, not bytes or seconds, so a seed has the same verdict on every machine.

use crate::scenario::Scenario;

/// Maximum number of queued events. A busy run has a few thousand.
const MAX_QUEUED_EVENTS: usize = 500_000;

/// Maximum number of events that a run may process.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EventBudget(u64);

impl EventBudget {
    /// Returns the budget for `scenario`: about a thousand times what a typical Raft run needs.
    pub(crate) fn of(scenario: &Scenario) -> Self {
        let work =
            scenario.operations.operations().len() as u64 + 100 * scenario.time_limit.as_secs();
        EventBudget(20_000_000 + work * u64::from(scenario.nodes) * 1_000)
    }

    /// Returns the reason to abort the run if it has processed or queued too many events.
    #[inline]
    pub(crate) fn over_limit_reason(self, events: u64, queued: usize) -> Option<String> {
        if queued > MAX_QUEUED_EVENTS {
            return Some(format!("more than {MAX_QUEUED_EVENTS} messages and timers were waiting"));
        }
        (events > self.0).then(|| format!("it took more than {} events", self.0))
    }
}
