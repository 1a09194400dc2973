//! Measures the time that counts against the budget of a hunt or a minimiser.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use rashomon_harness::plan::Plan;

/// The work of one second of virtual time. With [`OPERATION_WORK`], it adds up to the half second
/// that `docs/performance.md` gives for a run of openraft.
const VIRTUAL_SECOND_WORK: Duration = Duration::from_millis(10);
/// The work of one operation in virtual time.
const OPERATION_WORK: Duration = Duration::from_micros(100);

/// The time that a search has used. Only `Real` depends on the machine and its load.
#[derive(Debug)]
pub(super) enum Clock {
    Real(Instant),
    /// The total duration of the simulated runs, in milliseconds.
    Simulated(AtomicU64),
    /// The total [`work`] of the runs in virtual time, in milliseconds.
    Work(AtomicU64),
}

impl Clock {
    pub(super) fn real() -> Self {
        Clock::Real(Instant::now())
    }

    pub(super) fn simulated() -> Self {
        Clock::Simulated(AtomicU64::new(0))
    }

    pub(super) fn of_work() -> Self {
        Clock::Work(AtomicU64::new(0))
    }

    pub(super) fn now(&self) -> Duration {
        match self {
            Clock::Real(start) => start.elapsed(),
            Clock::Simulated(millis) | Clock::Work(millis) => {
                Duration::from_millis(millis.load(Ordering::Relaxed))
            }
        }
    }

    /// Counts a run of this many `seconds`, unless the clock is real. Even a run that fails at once
    /// takes time, so that the budget ends.
    pub(super) fn advance(&self, seconds: f64) {
        if let Clock::Simulated(millis) | Clock::Work(millis) = self {
            millis.fetch_add(((seconds * 1e3).round() as u64).max(1), Ordering::Relaxed);
        }
    }

    pub(super) fn is_simulated(&self) -> bool {
        matches!(self, Clock::Simulated(_))
    }

    pub(super) fn counts_work(&self) -> bool {
        matches!(self, Clock::Work(_))
    }
}

/// Returns the work of running `plan` in virtual time, as the time that it takes a typical library
/// on an idle core.
pub(super) fn work(plan: &Plan, operations: usize) -> Duration {
    VIRTUAL_SECOND_WORK.mul_f64(plan.time_limit_s) + OPERATION_WORK.mul_f64(operations as f64)
}
