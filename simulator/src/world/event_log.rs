//! A human-readable log of a run, with one line per event. It is exposed as
//! [`Recorded::story`](crate::output::recorded::Recorded::story).

use std::fmt::Write;

/// Timestamped lines in chronological order.
#[derive(Clone, Debug, Default)]
pub(crate) struct EventLog(String);

impl EventLog {
    /// Appends a line for an event at `time` nanoseconds after the start of the run.
    pub(crate) fn push(&mut self, time: u64, line: &str) {
        let (seconds, rest) = (time / 1_000_000_000, time % 1_000_000_000);
        // Writing to a string cannot fail.
        let _ = writeln!(self.0, "{seconds:4}.{rest:09}  {line}");
    }

    /// Returns the whole log.
    pub(crate) fn into_text(self) -> String {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_aligned_and_exact() {
        let mut log = EventLog::default();
        log.push(1_000_000_001, "n1 starts");
        assert_eq!(log.into_text(), "   1.000000001  n1 starts\n");
    }
}
