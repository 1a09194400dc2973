//! Measures CPU load. A hunt uses it to decide whether to start more jobs.

use std::time::{Duration, Instant};
use std::{fs, thread};

/// Idle capacity required to start another job, in CPUs.
const MIN_IDLE_CPUS: f64 = 0.3;
/// Minimum interval over which idle time is measured.
const MEASUREMENT_WINDOW_MIN: Duration = Duration::from_secs(1);

/// Measures CPU idle time. The load average is unsuitable: it lags by a minute and counts threads
/// blocked on disk I/O.
#[derive(Debug)]
pub(super) struct CpuIdleMeter {
    since: Instant,
    idle_at_start: Option<f64>,
}

impl CpuIdleMeter {
    pub(super) fn start_measuring() -> Self {
        CpuIdleMeter { since: Instant::now(), idle_at_start: idle_seconds() }
    }

    /// Returns `true` if a measurement window has just ended with enough idle CPU time for another
    /// job. Starts a new window whenever one has ended. `run_time` is the mean duration of a run.
    pub(super) fn has_idle_cpu(&mut self, run_time: Duration) -> bool {
        let elapsed = self.since.elapsed();
        if measurement_window(run_time).is_none_or(|window| elapsed < window) {
            return false;
        }
        let then = std::mem::replace(self, CpuIdleMeter::start_measuring()).idle_at_start;
        let idle = self.idle_at_start.zip(then).map_or(0.0, |(now, then)| now - then);
        idle / elapsed.as_secs_f64() >= MIN_IDLE_CPUS + unusable_cpus()
    }
}

/// Returns the interval over which idle time is measured, or `None` if no run has a verdict. A slow
/// store may leave the CPUs idle for many seconds, and then need all of them to start.
fn measurement_window(run_time: Duration) -> Option<Duration> {
    (!run_time.is_zero()).then(|| MEASUREMENT_WINDOW_MIN.max(run_time / 8))
}

/// Returns the total idle time of all CPUs since boot, if `/proc` provides it.
fn idle_seconds() -> Option<f64> {
    fs::read_to_string("/proc/uptime").ok()?.split_whitespace().nth(1)?.parse().ok()
}

/// Returns the number of CPUs that this process cannot use because of an affinity mask or a quota.
/// Their idle time is not spare capacity.
fn unusable_cpus() -> f64 {
    let times = fs::read_to_string("/proc/stat").unwrap_or_default();
    // The first `cpu` line is the total.
    let all = times.lines().filter(|line| line.starts_with("cpu")).count().saturating_sub(1);
    all.saturating_sub(available_cpus()) as f64
}

fn available_cpus() -> usize {
    thread::available_parallelism().map_or(1, usize::from)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn idle_time_counts_only_after_a_run_and_for_a_share_of_its_duration() {
        // Seconds that a run takes, seconds for which the CPUs have been idle, and the result.
        for (run_time, idle_time, expected) in
            [(0, 3, false), (0, 20, false), (10, 3, true), (800, 10, false), (120, 16, true)]
        {
            let since = Instant::now() - Duration::from_secs(idle_time);
            let mut meter = CpuIdleMeter { since, idle_at_start: Some(f64::NEG_INFINITY) };
            let has_idle_cpu = meter.has_idle_cpu(Duration::from_secs(run_time));
            assert_eq!(has_idle_cpu, expected, "{run_time}, {idle_time}");
        }
    }
}
