//! Adds up the time during which the machine stalled, which does not count against a deadline.
//!
//! Time is divided into short intervals. One is a *stall* if the thread of the
//! [`DelayProbe`](super::delay_probe) spent most of it waiting for a CPU, or was suspended. It is no
//! stall if the nodes themselves used most of the CPUs, because a store may fail by spinning.
//!
//! But if the nodes already *crowded* the machine before any fault, so that the probe had to wait for
//! them, it may just be too slow. While they do so, it is *overloaded*, and a missed deadline proves
//! nothing.

use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};

/// The length of an interval, unless the probe is late.
const INTERVAL: Duration = Duration::from_millis(500);
/// The longest time for which a run waits for a busy machine. A suspension of any length counts
/// as [`LONGEST_CHARGE`].
pub(super) const PATIENCE: Duration = Duration::from_secs(60);
const LONGEST_CHARGE: Duration = Duration::from_secs(1);
/// The number of intervals in which the nodes' ordinary load is measured, unless a fault comes first.
const BASELINE_INTERVALS: u32 = 5;
/// The least share of the CPUs that nodes use if they crowd the machine. The clients use much of the rest.
const CROWDED_CPU_SHARE: f64 = 1.0 / 3.0;
/// The least share of the time for which the probe then waits. One busy thread causes less.
const CROWDED_DELAY_SHARE: f64 = 0.2;
/// The time for which an overload counts, because the load of starved nodes varies.
const OVERLOAD_MEMORY: Duration = Duration::from_secs(3);

/// The stalls of one run. Clones share their state.
#[derive(Clone, Debug)]
pub(super) struct Stalls(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    /// The length of the stalls before the current interval.
    total: Duration,
    interval_start: Instant,
    /// The probe's delay in the current interval.
    delay: Duration,
    /// The nodes' CPU time at the start of the current interval, if it was needed.
    cpu_time: Option<Duration>,
    node_pids: Vec<u32>,
    /// The remainder of the [`BASELINE_INTERVALS`].
    baseline_intervals: u32,
    /// The number of those in which the nodes crowded the machine, minus the number of the others.
    crowded_majority: i32,
    /// The end of the latest interval in which they did.
    crowded_at: Option<Instant>,
    /// Whether a probe reports its delays.
    is_measured: bool,
}

impl Stalls {
    pub(super) fn new(start: Instant) -> Self {
        let state = State {
            total: Duration::ZERO,
            interval_start: start,
            delay: Duration::ZERO,
            cpu_time: None,
            node_pids: Vec::new(),
            baseline_intervals: BASELINE_INTERVALS,
            crowded_majority: 0,
            crowded_at: None,
            is_measured: true,
        };
        Stalls(Arc::new(Mutex::new(state)))
    }

    /// Returns the stalls of a run in virtual time, which has none.
    pub(super) fn none() -> Self {
        let stalls = Stalls::new(Instant::now());
        stalls.state().is_measured = false;
        stalls
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }

    pub(super) fn set_node_pids(&self, pids: Vec<u32>) {
        self.state().node_pids = pids;
    }

    /// Notes that a fault begins, which may make the nodes spin.
    pub(super) fn end_baseline(&self) {
        self.state().baseline_intervals = 0;
    }

    /// Returns whether the nodes crowd the machine at `now`, as they did before any fault.
    pub(super) fn is_overloaded(&self, now: Instant) -> bool {
        let state = self.state();
        state.crowded_majority > 0
            && state.crowded_at.is_some_and(|time| now < time + OVERLOAD_MEMORY)
    }

    /// Adds a `delay` of the probe that ended at `now`. `cpu_time_of` measures the nodes.
    pub(super) fn add_delay(
        &self,
        now: Instant,
        delay: Duration,
        cpu_time_of: impl FnOnce(&[u32]) -> Option<Duration>,
    ) {
        let mut state = self.state();
        state.delay += delay;
        let length = now - state.interval_start;
        if length < INTERVAL {
            return;
        }
        let waited = std::mem::take(&mut state.delay);
        let is_delayed = waited > length / 2;
        let pids = state.node_pids.clone();
        let is_baseline = state.baseline_intervals > 0 && !pids.is_empty();
        // The first interval began before the nodes were known.
        let counts_for_baseline = is_baseline && state.baseline_intervals < BASELINE_INTERVALS;
        state.baseline_intervals -= u32::from(is_baseline);
        let may_be_overloaded = is_baseline || state.crowded_majority > 0;
        // Measuring is slow on a busy machine, and must not block the run.
        drop(state);
        let cpu_time = (is_delayed || may_be_overloaded).then(|| cpu_time_of(&pids)).flatten();
        let cpus = thread::available_parallelism().map_or(1, usize::from);
        let mut state = self.state();
        let used = cpu_time.zip(state.cpu_time).map(|(now, before)| now.saturating_sub(before));
        let share = used.map_or(0.0, |used| used.div_duration_f64(length) / cpus as f64);
        let is_own_load = share >= 0.5;
        if is_delayed && !is_own_load {
            state.total += length;
        }
        let is_crowded =
            share >= CROWDED_CPU_SHARE && waited >= length.mul_f64(CROWDED_DELAY_SHARE);
        if is_crowded {
            state.crowded_at = Some(now);
        }
        if counts_for_baseline {
            state.crowded_majority += if is_crowded { 1 } else { -1 };
        }
        (state.interval_start, state.cpu_time) = (now, cpu_time);
    }

    /// Returns the length of the stalls until `now`. That includes an overdue interval, because
    /// the caller may resume before the probe does.
    pub(super) fn total(&self, now: Instant) -> Duration {
        let state = self.state();
        let current = now.saturating_duration_since(state.interval_start);
        state.total
            + if state.is_measured && current > 2 * INTERVAL { current } else { Duration::ZERO }
    }
}

/// Postpones a deadline by the stalls since some point in time, until the [`PATIENCE`] is used up.
#[derive(Debug)]
pub(super) struct StallAllowance {
    stalls: Stalls,
    /// The total of the stalls that have been handled.
    seen: Duration,
    charged: Duration,
    /// The last time at which a stall was seen, or went uncounted.
    pub(super) latest: Option<Instant>,
}

impl StallAllowance {
    pub(super) fn new(stalls: &Stalls, now: Instant) -> Self {
        let seen = stalls.total(now);
        StallAllowance { stalls: stalls.clone(), seen, charged: Duration::ZERO, latest: None }
    }

    /// Starts again with the whole patience.
    pub(super) fn renew(&mut self) {
        self.charged = Duration::ZERO;
    }

    /// Returns the time by which to postpone the deadline for the stalls since the last call.
    pub(super) fn take(&mut self, now: Instant) -> Duration {
        let stall = self.stalls.total(now).saturating_sub(self.seen);
        self.seen += stall;
        if !stall.is_zero() || self.is_used_up() {
            self.latest = Some(now);
        }
        if self.is_used_up() {
            return Duration::ZERO;
        }
        self.charged += stall.min(LONGEST_CHARGE);
        stall
    }

    /// Returns whether stalls now count against the deadline, so that missing it proves nothing.
    pub(super) fn is_used_up(&self) -> bool {
        self.charged >= PATIENCE
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Feeds `stalls` for `seconds` from `now` on. The probe waits for the share `waiting` of the time,
    /// and the nodes use the share `used` of all CPUs.
    fn run(stalls: &Stalls, now: &mut Instant, seconds: u32, waiting: f64, used: f64) {
        let (start, step) = (*now, SECOND / 10);
        let cpus = thread::available_parallelism().map_or(1, usize::from) as f64;
        for _ in 0..10 * seconds {
            *now += step;
            let cpu_time = (*now - start).mul_f64(used * cpus);
            stalls.add_delay(*now, step.mul_f64(waiting), |_| Some(cpu_time));
        }
    }

    #[test]
    fn only_a_long_delay_that_the_nodes_did_not_cause_is_a_stall() {
        for (waiting, used, expected_ms) in [
            (0.0, 0.0, 0),
            (0.4, 0.1, 0),
            (0.0, 1.0, 0),
            (0.6, 0.1, 10_000),
            (0.9, 0.4, 10_000),
            // The first interval has no measurement to compare with.
            (0.9, 0.6, 500),
        ] {
            let mut now = Instant::now();
            let stalls = Stalls::new(now);
            run(&stalls, &mut now, 10, waiting, used);
            assert_eq!(stalls.total(now).as_millis(), expected_ms, "{waiting}, {used}");
        }
    }

    #[test]
    fn the_machine_is_overloaded_only_if_the_nodes_fill_it_at_first_and_at_last() {
        for waiting in [0.1, 0.3, 0.9] {
            for (first, last, expected) in
                [(0.7, 0.9, true), (0.2, 0.9, false), (0.7, 0.1, false), (0.2, 0.1, false)]
            {
                for (calm_seconds, has_fault) in [(1, true), (3, false)] {
                    let mut now = Instant::now();
                    let stalls = Stalls::new(now);
                    // The load of starting nodes is not their ordinary load.
                    run(&stalls, &mut now, 5, waiting, 1.0);
                    stalls.set_node_pids(vec![1]);
                    run(&stalls, &mut now, calm_seconds, waiting, first);
                    if has_fault {
                        stalls.end_baseline();
                    }
                    run(&stalls, &mut now, 10, waiting, last);
                    let expected = expected && waiting > 0.1;
                    assert_eq!(stalls.is_overloaded(now), expected, "{waiting}, {first}, {last}");
                }
            }
        }
    }

    #[test]
    fn a_short_warm_up_does_not_excuse_later_spinning() {
        let mut now = Instant::now();
        let stalls = Stalls::new(now);
        stalls.set_node_pids(vec![1]);
        for (seconds, load) in [(1, 0.9), (2, 0.1), (10, 0.9)] {
            run(&stalls, &mut now, seconds, load, load);
        }
        assert!(!stalls.is_overloaded(now));
    }

    #[test]
    fn a_suspension_counts_once_and_in_full_whichever_thread_resumes_first() {
        let mut now = Instant::now();
        let stalls = Stalls::new(now);
        let mut allowance = StallAllowance::new(&stalls, now);
        for is_probe_first in [true, false] {
            now += 3_600 * SECOND;
            let early = if is_probe_first { Duration::ZERO } else { allowance.take(now) };
            assert_eq!(early.is_zero(), is_probe_first);
            stalls.add_delay(now, 3_600 * SECOND, |_| None);
            assert_eq!(early + allowance.take(now), 3_600 * SECOND);
            assert!(!allowance.is_used_up());
        }
    }

    #[test]
    fn a_machine_that_stays_busy_uses_up_the_allowance() {
        let mut now = Instant::now();
        let stalls = Stalls::new(now);
        run(&stalls, &mut now, 100, 0.9, 0.0);
        let mut allowance = StallAllowance::new(&stalls, now);
        let mut postponed = Duration::ZERO;
        for _ in 0..100 {
            assert_eq!(allowance.is_used_up(), postponed == PATIENCE);
            run(&stalls, &mut now, 1, 0.9, 0.0);
            postponed += allowance.take(now);
        }
        assert_eq!((postponed, allowance.latest), (PATIENCE, Some(now)));
    }
}
