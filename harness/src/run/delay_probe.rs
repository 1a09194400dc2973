//! Measures the delay that the machine adds to every thread during a live run.
//!
//! A thread sleeps for a short time, and then lets the other threads that wait for a CPU go first,
//! because schedulers favour a thread that has just woken up. It records how late that makes it. It
//! is not a task of the run, so that a client which blocks is not mistaken for a busy machine.

use std::io;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, OnceLock};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use rashomon_nemesis::internal::os::memory::cpu_time_of;

use super::stalls::Stalls;
use crate::judge::machine_delay::MachineDelay;
use crate::operation::entry::nanoseconds;

/// The time between two samples.
const INTERVAL: Duration = Duration::from_millis(20);
/// The longest delay that is recorded. A suspended laptop can cause a longer one.
const LONGEST_DELAY: Duration = Duration::from_secs(3_600);

/// A measurement in progress. Dropping it ends its thread.
pub(super) struct DelayProbe {
    stop: mpsc::Sender<()>,
    thread: JoinHandle<Delays>,
    /// The end of the workload, once that has begun.
    workload_end: Arc<OnceLock<Instant>>,
    pub(super) stalls: Stalls,
}

impl DelayProbe {
    /// Starts to look for stalls.
    pub(super) fn start() -> io::Result<Self> {
        let (stop, stopped) = mpsc::channel();
        let stalls = Stalls::new(Instant::now());
        let workload_end = Arc::new(OnceLock::new());
        let thread_stalls = stalls.clone();
        let thread_end = workload_end.clone();
        let measure = move || {
            let mut delays = Delays::new();
            let mut slept_at = Instant::now();
            while stopped.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                thread::yield_now();
                let now = Instant::now();
                let delay = (now - slept_at).saturating_sub(INTERVAL);
                if thread_end.get().is_some_and(|end| slept_at < *end) {
                    delays.add(delay);
                }
                slept_at = now;
                thread_stalls.add_delay(now, delay, cpu_time_of);
            }
            delays
        };
        let thread = thread::Builder::new().name("delay-probe".into()).spawn(measure)?;
        Ok(DelayProbe { stop, thread, workload_end, stalls })
    }

    /// Also records the quantiles of the delay, for the `length` of the workload.
    pub(super) fn begin_workload(&self, length: Duration) {
        self.workload_end.get_or_init(|| Instant::now() + length);
    }

    /// Ends the measurement. Returns `None` if it was too short for a sample.
    pub(super) fn finish(self) -> Option<MachineDelay> {
        drop(self.stop);
        self.thread.join().ok()?.quantiles()
    }
}

/// Delays in nanoseconds.
struct Delays(Histogram<u64>);

impl Delays {
    fn new() -> Self {
        Delays(Histogram::new(2).expect("two significant digits are supported"))
    }

    /// Adds a sample, and those that were due while it was delayed. Otherwise a long stall would
    /// count no more than a short one.
    fn add(&mut self, delay: Duration) {
        let delay = nanoseconds(delay.min(LONGEST_DELAY));
        self.0.record_correct(delay, nanoseconds(INTERVAL)).expect("the histogram grows");
    }

    fn quantiles(&self) -> Option<MachineDelay> {
        (!self.0.is_empty()).then(|| MachineDelay {
            p50_ns: self.0.value_at_quantile(0.5),
            p90_ns: self.0.value_at_quantile(0.9),
            p99_ns: self.0.value_at_quantile(0.99),
            max_ns: self.0.max(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stall_counts_for_as_long_as_it_lasted() {
        let mut delays = Delays::new();
        assert_eq!(delays.quantiles(), None);
        // Eight seconds without a delay, and a stall of two.
        (0..400).for_each(|_| delays.add(Duration::ZERO));
        delays.add(Duration::from_secs(2));
        let MachineDelay { p50_ns, p90_ns, p99_ns, max_ns } = delays.quantiles().unwrap();
        let tenths = [p50_ns, p90_ns, p99_ns, max_ns].map(|time| (time as f64 / 1e8).round());
        assert_eq!(tenths, [0.0, 10.0, 19.0, 20.0]);
    }
}
