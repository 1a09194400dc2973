//! The delay that the machine itself added during a live run, and whether it distorts the figures.

use std::path::PathBuf;
use std::{fs, io};

use serde::{Deserialize, Serialize};

use crate::directory::run_dir::RunDir;
use crate::notes::note::{Note, NoteKind};
use crate::text::figures::span;

/// The delays from which the median, the 90th and the 99th percentile show a busy machine. The
/// timers of an idle laptop can be 5 ms late, and a virtual machine can stall for 100 ms.
const BUSY_P50_NS: u64 = 6_000_000;
const BUSY_P90_NS: u64 = 25_000_000;
const BUSY_P99_NS: u64 = 150_000_000;

/// Quantiles of the time that a thread had to wait for a CPU during the workload, in nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MachineDelay {
    /// The median.
    pub p50_ns: u64,
    /// The 90th percentile.
    pub p90_ns: u64,
    /// The 99th percentile.
    pub p99_ns: u64,
    /// The maximum.
    pub max_ns: u64,
}

impl MachineDelay {
    fn path(directory: &RunDir) -> PathBuf {
        directory.path().join("delay.json")
    }

    /// Writes the delay into the `directory` of its run.
    pub fn save(&self, directory: &RunDir) -> io::Result<()> {
        fs::write(Self::path(directory), serde_json::to_vec(self)?)
    }

    /// Returns `None` if the file is missing or damaged, which must not prevent a verdict.
    pub(crate) fn load(directory: &RunDir) -> Option<Self> {
        serde_json::from_slice(&fs::read(Self::path(directory)).ok()?).ok()
    }

    /// Returns a note if the delay distorts the run's figures. The operations' latency is no
    /// yardstick, because a short delay makes queues grow, and those can multiply it by a hundred.
    pub(super) fn note(&self) -> Option<Note> {
        let quantiles = [
            ("half", self.p50_ns, BUSY_P50_NS),
            ("10 %", self.p90_ns, BUSY_P90_NS),
            ("1 %", self.p99_ns, BUSY_P99_NS),
        ];
        let (share, delay, _) = quantiles.into_iter().find(|(_, delay, busy)| delay >= busy)?;
        let text = format!(
            "the machine was busy, which distorts latency and availability: threads waited {} or more \
             for a CPU {share} of the time, and up to {}; run fewer programs at once, or lower --rate",
            span(delay),
            span(self.max_ns),
        );
        Some(Note::new(NoteKind::BusyMachine, text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_long_or_frequent_delay_is_a_warning() {
        for (delay_ms, expected) in [
            ([0, 0, 1, 2], None),
            // Timers that are always a little late, and a single stall.
            ([5, 5, 6, 9], None),
            ([0, 1, 100, 900], None),
            ([9, 19, 97, 117], Some("9.0 ms or more for a CPU half of the time")),
            ([1, 30, 60, 80], Some("30.0 ms or more for a CPU 10 % of the time")),
            ([0, 0, 800, 950], Some("1 % of the time, and up to 950.0 ms")),
        ] {
            let [p50_ns, p90_ns, p99_ns, max_ns] = delay_ms.map(|time: u64| time * 1_000_000);
            let warning = MachineDelay { p50_ns, p90_ns, p99_ns, max_ns }.note();
            assert_eq!(warning.is_some(), expected.is_some(), "{delay_ms:?}: {warning:?}");
            if let Some((warning, words)) = warning.zip(expected) {
                assert!(warning.text.contains(words), "{warning:?}");
            }
        }
    }
}
