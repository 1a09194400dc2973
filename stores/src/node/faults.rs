//! Faults that can be injected into a running node: clock faults, a slow, full or failing disk, and
//! power loss.
//!
//! The machine itself is not affected. The node reads its clock and writes to its disk through this
//! module, and receives faults on its standard input, one per line:
//!
//! | line | effect |
//! |---|---|
//! | `clock-jump NS` | the clock jumps forward by NS nanoseconds |
//! | `rewind NS` | the wall clock jumps back by NS nanoseconds |
//! | `rate PERCENT` | the clock runs at PERCENT % of real time |
//! | `clock-strobe NS` | the clock alternates between 190 % and 10 %, for NS nanoseconds each |
//! | `stall NS` | every write takes NS nanoseconds longer to become durable |
//! | `full-disk` | the disk is full: the next write fails, and the node stops |
//! | `fsync-failure SEED` | the next fsync fails, and the node stops |
//! | `room` | clears a full disk and a pending fsync failure |
//! | `meet N ADDRESS` | sets the address of the new node N |
//! | `power-loss SEED` | power loss: some or all unsynced writes are lost, as chosen by the seed |
//!
//! The clock that drives timers and leases always stays monotonic.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::str::FromStr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use super::volatile_file::{LostWrites, VolatileFile};
use crate::replica::{NodeId, Time};

/// A fault to inject into a running node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeFault {
    /// The clock jumps forward.
    ClockJump(Duration),
    /// The clock runs at this percentage of real time.
    Rate(u32),
    /// The clock alternates between running fast and running slow. The value is the length of each
    /// phase, at least one microsecond.
    ClockStrobe(Duration),
    /// Writes take this much longer to become durable.
    Stall(Duration),
    /// Marks the disk as full (`true`) or as having free space (`false`). Both also cancel a
    /// pending fsync failure.
    Full(bool),
    /// The next fsync fails; the seed selects which unsynced writes are lost.
    FsyncFailure(u64),
    /// Power loss; the seed selects which unsynced writes are lost.
    PowerLoss(u64),
    /// Tells the node the address of a newly added peer. This is not a fault, but arrives through
    /// the same input.
    Meet(NodeId, SocketAddr),
}

/// Error from parsing a [`NodeFault`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid node fault {0:?}: use `clock-jump NS`, `rate PERCENT`, `clock-strobe NS`, `stall NS`, `full-disk`, \
     `fsync-failure SEED`, `room`, `power-loss SEED` or `meet N ADDRESS`"
)]
pub struct ParseNodeFaultError(String);

impl FromStr for NodeFault {
    type Err = ParseNodeFaultError;

    fn from_str(line: &str) -> Result<Self, ParseNodeFaultError> {
        let invalid = || ParseNodeFaultError(line.to_owned());
        let (verb, number) = line.split_once(' ').unwrap_or((line, ""));
        let nanoseconds = || number.parse().map(Duration::from_nanos).map_err(|_| invalid());
        match (verb, number) {
            ("clock-jump", _) => Ok(NodeFault::ClockJump(nanoseconds()?)),
            ("stall", _) => Ok(NodeFault::Stall(nanoseconds()?)),
            ("clock-strobe", _) => match nanoseconds()? {
                phase if phase >= Duration::from_micros(1) => Ok(NodeFault::ClockStrobe(phase)),
                _ => Err(invalid()),
            },
            ("rate", _) => match number.parse() {
                Ok(rate @ 1..=1000) => Ok(NodeFault::Rate(rate)),
                _ => Err(invalid()),
            },
            ("meet", arguments) => {
                let (node, address) = arguments.split_once(' ').ok_or_else(invalid)?;
                let node = NodeId(node.parse().map_err(|_| invalid())?);
                Ok(NodeFault::Meet(node, address.parse().map_err(|_| invalid())?))
            }
            ("fsync-failure", seed) => {
                seed.parse().map(NodeFault::FsyncFailure).map_err(|_| invalid())
            }
            ("power-loss", seed) => seed.parse().map(NodeFault::PowerLoss).map_err(|_| invalid()),
            ("full-disk", "") => Ok(NodeFault::Full(true)),
            ("room", "") => Ok(NodeFault::Full(false)),
            _ => Err(invalid()),
        }
    }
}

/// A handle for injecting faults into a node's clock and disk.
#[derive(Clone, Debug)]
pub struct NodeFaults {
    clock: watch::Sender<ClockState>,
    /// Sum of the wall clock's backward jumps, in nanoseconds.
    wall_clock_lag_ns: Arc<AtomicU64>,
    pub(super) disk: Arc<DiskFaults>,
    pub(super) added_peers: AddedPeers,
}

/// The addresses of peers that were added after this node started.
#[derive(Clone, Debug, Default)]
pub(super) struct AddedPeers(Arc<Mutex<BTreeMap<NodeId, SocketAddr>>>);

impl AddedPeers {
    /// Returns the base URL of an added node, if known.
    pub(super) fn address(&self, node: NodeId) -> Option<String> {
        let added_peers = self.0.lock();
        added_peers.get(&node).map(|address| format!("http://{address}"))
    }

    fn insert(&self, node: NodeId, address: SocketAddr) {
        self.0.lock().insert(node, address);
    }
}

/// The active faults of a node's disk.
#[derive(Debug, Default)]
pub(super) struct DiskFaults {
    stall_ns: AtomicU64,
    full: AtomicBool,
    /// Set if the next fsync must fail; the seed selects which unsynced writes are lost.
    sync_failure: Mutex<Option<u64>>,
    /// The database file, once it is open.
    file: OnceLock<Weak<VolatileFile>>,
}

impl DiskFaults {
    /// Returns `false` while the disk is full.
    pub(super) fn has_free_space(&self) -> bool {
        !self.full.load(Ordering::Relaxed)
    }

    /// Sleeps for the injected write delay divided by `steps`. A write that calls this `steps`
    /// times is delayed by the full amount.
    pub(super) fn sleep_for_stall(&self, steps: u32) {
        let stall = Duration::from_nanos(self.stall_ns.load(Ordering::Relaxed));
        if !stall.is_zero() {
            std::thread::sleep(stall / steps);
        }
    }

    /// Makes the next fsync fail, with `seed` selecting which unsynced writes are lost. `None`
    /// cancels a pending failure.
    pub(super) fn set_sync_failure(&self, seed: Option<u64>) {
        *self.sync_failure.lock() = seed;
    }

    /// Takes the seed of the pending fsync failure, if there is one.
    pub(super) fn take_sync_failure(&self) -> Option<u64> {
        self.sync_failure.lock().take()
    }

    /// Registers the database file, so that a power loss can drop its unsynced writes.
    pub(super) fn register_file(&self, file: &Arc<VolatileFile>) {
        // Ignore the result: a node opens only one database file, so none can be registered yet.
        let _ = self.file.set(Arc::downgrade(file));
    }

    fn lose_power(&self, seed: u64) {
        let file = self.file.get().and_then(Weak::upgrade);
        match file.map(|file| file.lose_power(seed)) {
            Some(Ok(LostWrites { unsynced, lost })) => {
                tracing::info!("lost {lost} of {unsynced} unsynced writes");
            }
            Some(Err(error)) => tracing::error!("cannot drop the unsynced writes: {error}"),
            None => {}
        }
    }
}

/// The state of a node's clock: its reading `time` at the real instant `at`, and its speed since
/// then.
#[derive(Clone, Copy, Debug)]
struct ClockState {
    at: Instant,
    time: Duration,
    clock_rate: ClockRate,
}

/// The speed of a node's clock relative to real time.
#[derive(Clone, Copy, Debug)]
enum ClockRate {
    /// A constant rate, as a percentage of real time.
    Constant(u32),
    /// The speed alternates between 190 % and 10 % of real time, which averages 100 %. The value is
    /// the length of each phase in nanoseconds.
    Strobe(u64),
}

impl ClockRate {
    /// Returns how far the clock advances during the real time `elapsed`.
    fn clock_advance_in(self, elapsed: Duration) -> Duration {
        match self {
            ClockRate::Constant(rate) => elapsed * rate / 100,
            ClockRate::Strobe(phase) => {
                let (period, elapsed) = (2 * u128::from(phase), elapsed.as_nanos());
                let within = elapsed % period;
                let (fast, slow) = (within.min(period / 2), within.saturating_sub(period / 2));
                saturating_duration_from_nanos(elapsed - within + (fast * 190 + slow * 10) / 100)
            }
        }
    }

    /// Returns the real time that the clock needs to advance by `gain`, rounded up.
    fn real_time_to_advance_by(self, gain: Duration) -> Duration {
        let real_time = match self {
            ClockRate::Constant(rate) => gain.saturating_mul(100) / rate,
            ClockRate::Strobe(phase) => {
                let (period, gain) = (2 * u128::from(phase), gain.as_nanos());
                let within = gain % period;
                let fast = u128::from(phase) * 190 / 100;
                let (fast, slow) = (within.min(fast), within.saturating_sub(fast));
                saturating_duration_from_nanos(gain - within + fast * 100 / 190 + slow * 10)
            }
        };
        // Add a margin for the two integer divisions above, which round down, so that a timer never
        // fires early.
        real_time + Duration::from_nanos(12)
    }
}

fn saturating_duration_from_nanos(count: u128) -> Duration {
    Duration::from_nanos(u64::try_from(count).unwrap_or(u64::MAX))
}

impl ClockState {
    fn time_at(self, at: Instant) -> Time {
        self.time + self.clock_rate.clock_advance_in(at.saturating_duration_since(self.at))
    }

    /// Applies a clock jump or rate change at the instant `at`. Ignores other faults.
    fn apply_clock_fault(&mut self, at: Instant, fault: NodeFault) {
        *self = ClockState { at, time: self.time_at(at), clock_rate: self.clock_rate };
        match fault {
            NodeFault::ClockJump(by) => self.time += by,
            NodeFault::Rate(rate) => self.clock_rate = ClockRate::Constant(rate),
            NodeFault::ClockStrobe(phase) => {
                self.clock_rate =
                    ClockRate::Strobe(u64::try_from(phase.as_nanos()).unwrap_or(u64::MAX / 4));
            }
            _ => {}
        }
    }

    /// Returns the instant at which the clock will read `time`.
    fn instant_of(self, time: Time) -> Instant {
        let remaining = self.clock_rate.real_time_to_advance_by(time.saturating_sub(self.time));
        // A deadline that overflows `Instant` is replaced by one an hour away.
        self.at.checked_add(remaining).unwrap_or(self.at + Duration::from_secs(3600))
    }
}

impl Default for NodeFaults {
    /// Returns a handle with no active faults. The clock is initialised from the wall clock, so
    /// that timestamps are comparable across nodes and restarts.
    fn default() -> Self {
        // A time before 1970 counts as 1970.
        let time = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let clock_rate = ClockRate::Constant(100);
        let clock = watch::Sender::new(ClockState { at: Instant::now(), time, clock_rate });
        NodeFaults {
            clock,
            wall_clock_lag_ns: Arc::default(),
            disk: Arc::default(),
            added_peers: AddedPeers::default(),
        }
    }
}

impl NodeFaults {
    /// Injects a fault. After [`NodeFault::PowerLoss`], unsynced writes are lost and no further write
    /// becomes durable; the process must then exit immediately.
    pub fn inject(&self, fault: NodeFault) {
        match fault {
            NodeFault::ClockJump(_) | NodeFault::Rate(_) | NodeFault::ClockStrobe(_) => {
                self.clock.send_modify(|state| state.apply_clock_fault(Instant::now(), fault));
            }
            NodeFault::Stall(by) => {
                let nanoseconds = u64::try_from(by.as_nanos()).unwrap_or(u64::MAX);
                self.disk.stall_ns.store(nanoseconds, Ordering::Relaxed);
            }
            NodeFault::Full(full) => {
                self.disk.full.store(full, Ordering::Relaxed);
                self.disk.set_sync_failure(None);
            }
            NodeFault::FsyncFailure(seed) => self.disk.set_sync_failure(Some(seed)),
            NodeFault::PowerLoss(seed) => self.disk.lose_power(seed),
            NodeFault::Meet(node, address) => self.added_peers.insert(node, address),
        }
    }

    /// Sets the wall clock back by `ns` nanoseconds.
    pub fn rewind_wall_clock(&self, ns: u64) {
        self.wall_clock_lag_ns.fetch_add(ns, Ordering::Relaxed);
    }

    pub(super) fn clock(&self) -> NodeClock {
        NodeClock(self.clock.subscribe(), self.wall_clock_lag_ns.clone())
    }
}

/// The node's clock, which is subject to injected jumps and drift.
#[derive(Clone, Debug)]
pub(super) struct NodeClock(watch::Receiver<ClockState>, Arc<AtomicU64>);

impl NodeClock {
    pub(super) fn now(&self) -> Time {
        self.0.borrow().time_at(Instant::now())
    }

    /// Returns how far the wall clock is behind [`NodeClock::now`].
    pub(super) fn wall_clock_lag(&self) -> Duration {
        Duration::from_nanos(self.1.load(Ordering::Relaxed))
    }

    /// Returns the instant at which the clock will read `time`, at its current rate.
    pub(super) fn real_instant_of(&self, time: Time) -> Instant {
        self.0.borrow().instant_of(time)
    }

    /// Waits until a fault changes the clock, after which deadlines must be recomputed.
    pub(super) async fn changed(&mut self) {
        if self.0.changed().await.is_err() {
            // The sender is gone, so the clock will never change again.
            std::future::pending::<()>().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_fault_lines_and_rejects_invalid_ones() {
        let ns = Duration::from_nanos;
        for (line, fault) in [
            ("clock-jump 3000000000", NodeFault::ClockJump(ns(3_000_000_000))),
            ("rate 150", NodeFault::Rate(150)),
            ("clock-strobe 200000000", NodeFault::ClockStrobe(ns(200_000_000))),
            ("stall 7", NodeFault::Stall(ns(7))),
            ("full-disk", NodeFault::Full(true)),
            ("room", NodeFault::Full(false)),
            ("fsync-failure 3", NodeFault::FsyncFailure(3)),
            ("power-loss 18446744073709551615", NodeFault::PowerLoss(u64::MAX)),
            ("meet 6 127.0.0.1:4006", NodeFault::Meet(NodeId(6), ([127, 0, 0, 1], 4006).into())),
        ] {
            assert_eq!(line.parse(), Ok(fault));
        }
        for line in [
            "",
            "clock-jump",
            "clock-jump -1",
            "clock-jump 1 2",
            "rate 0",
            "rate 1001",
            "clock-strobe 0",
            "full-disk now",
            "power-loss",
            "meet 6",
            "meet 6 here",
            "sleep 1",
        ] {
            assert!(line.parse::<NodeFault>().is_err(), "{line}");
        }
    }

    #[test]
    fn clock_stays_monotonic_under_jumps_and_drift() {
        let (second, start) = (Duration::from_secs(1), Instant::now());
        let clock_rate = ClockRate::Constant(100);
        let mut state = ClockState { at: start, time: 100 * second, clock_rate };
        let check_and_apply = |state: &mut ClockState, after: u32, time: u32, fault| {
            let at = start + after * second;
            assert_eq!(state.time_at(at), time * second, "before {fault:?}");
            state.apply_clock_fault(at, fault);
        };
        check_and_apply(&mut state, 1, 101, NodeFault::ClockJump(5 * second));
        check_and_apply(&mut state, 1, 106, NodeFault::Rate(200));
        check_and_apply(&mut state, 2, 108, NodeFault::Rate(25));
        check_and_apply(&mut state, 6, 109, NodeFault::Rate(100));
        check_and_apply(&mut state, 7, 110, NodeFault::Full(true));
        check_and_apply(&mut state, 8, 111, NodeFault::ClockStrobe(5 * second));
        // One strobe period is five seconds fast and five seconds slow.
        check_and_apply(&mut state, 18, 121, NodeFault::ClockStrobe(10 * second));
        check_and_apply(&mut state, 28, 140, NodeFault::Rate(100));
    }

    #[test]
    fn deadline_is_never_early_and_barely_late() {
        let at = Instant::now();
        let even = [1, 33, 100, 137, 1000].map(|rate| (ClockRate::Constant(rate), rate.min(100)));
        let strobes = [1_000, 77_777, 200_000_000].map(|phase| (ClockRate::Strobe(phase), 10));
        for (clock_rate, slowest) in even.into_iter().chain(strobes) {
            for ahead in [0, 1, 999, 1_000_003, 7_000_000_001] {
                let state = ClockState { at, time: Duration::from_secs(9), clock_rate };
                let deadline = state.time + Duration::from_nanos(ahead);
                let wake_at = state.instant_of(deadline);
                assert!(state.time_at(wake_at) >= deadline, "{clock_rate:?} {ahead}");
                let max_delay = Duration::from_nanos(ahead * 100 / u64::from(slowest) + 12);
                assert!(wake_at - at <= max_delay, "{clock_rate:?} {ahead}");
            }
        }
    }

    #[tokio::test]
    async fn clock_change_wakes_waiters() {
        let faults = NodeFaults::default();
        let mut clock = faults.clock();
        let before = clock.now();
        faults.inject(NodeFault::ClockJump(Duration::from_secs(3600)));
        clock.changed().await;
        assert!(clock.now() >= before + Duration::from_secs(3600));
    }

    #[test]
    fn full_disk_fault_can_be_set_and_cleared() {
        let faults = NodeFaults::default();
        assert!(faults.disk.has_free_space());
        faults.inject(NodeFault::Full(true));
        assert!(!faults.disk.has_free_space());
        faults.inject(NodeFault::Full(false));
        assert!(faults.disk.has_free_space());
    }
}
