//! Measures how long a phase of a check takes.

use std::cell::Cell;
use std::time::{Duration, Instant};

/// Adds up durations. By default it is disabled and reads no clock, which a simulator may forbid.
#[derive(Debug, Default)]
pub(crate) struct Stopwatch(Cell<Option<Duration>>);

impl Stopwatch {
    pub(crate) fn new(is_enabled: bool) -> Self {
        Stopwatch(Cell::new(is_enabled.then_some(Duration::ZERO)))
    }

    /// Runs `work`, and adds its duration to the total.
    pub(crate) fn time<T>(&self, work: impl FnOnce() -> T) -> T {
        let began = self.total().map(|total| (total, Instant::now()));
        let result = work();
        self.0.set(began.map(|(total, began)| total + began.elapsed()));
        result
    }

    /// Adds a `duration` that another stopwatch has measured.
    pub(crate) fn add(&self, duration: Option<Duration>) {
        self.0.set(self.total().map(|total| total + duration.unwrap_or_default()));
    }

    /// Returns the total, or `None` if the stopwatch is disabled.
    pub(crate) fn total(&self) -> Option<Duration> {
        self.0.get()
    }
}
