//! The virtual clocks of a thread.

use std::cell::Cell;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use rustix::time::{ClockId, clock_gettime};

/// The wall clock at the start of a run: 2036-01-01 in UTC. Files have real times, which must be past.
const WALL_START: Duration = Duration::from_secs(2_082_758_400);
/// How far the wall clock of a run at the speed of real time is ahead of the real one, for that reason.
const WALL_LEAD: Duration = Duration::from_millis(100);
/// The number of readings at one virtual time after which a thread counts as spinning on its clock.
const STILL_READINGS: u32 = 10_000;
/// The time by which each further reading advances the clocks.
const CREEP: Duration = Duration::from_micros(1);

/// The monotonic clock at the start of each run. An `Instant` in a `static` is shared by all runs of a
/// process, in real time too, so this is a real reading, and changes only after a run in real time.
static MONOTONIC_START: Mutex<Option<Duration>> = Mutex::new(None);

thread_local! {
    static TIME: Cell<Option<Duration>> = const { Cell::new(None) };
    static CLOCKS: Cell<Clocks> = const { Cell::new(Clocks::starting_at(WALL_START, Duration::ZERO)) };
}

/// Sets the time that the clocks of this thread have run, or makes them real. Returns the earlier value.
#[inline]
pub fn set_time(time: Option<Duration>) -> Option<Duration> {
    TIME.replace(time)
}

/// Returns whether this program has replaced the C library's clocks.
pub fn is_installed() -> bool {
    let (time, clocks) = (set_time(Some(Duration::ZERO)), Clocks::of_thread());
    Clocks::starting_at(WALL_START, Duration::ZERO).install();
    let _ = Instant::now();
    let was_read = Clocks::of_thread().readings > 0;
    clocks.install();
    set_time(time);
    was_read
}

/// The state of the wall clock and the monotonic clock.
#[derive(Clone, Copy, Debug)]
pub struct Clocks {
    wall_start: Duration,
    monotonic_start: Duration,
    /// The virtual time of the latest reading, and the number of readings at that time.
    read_at: Duration,
    readings: u32,
    /// The time to which the clocks have crept. They stand there until virtual time has caught up.
    crept_to: Duration,
    /// The time for which the clocks had run at the latest reading of the wall clock, and that reading.
    latest_wall: Option<(Duration, Duration)>,
}

impl Default for Clocks {
    fn default() -> Self {
        Clocks::starting_at(WALL_START, Duration::ZERO)
    }
}

impl Clocks {
    const fn starting_at(wall_start: Duration, monotonic_start: Duration) -> Self {
        Clocks {
            wall_start,
            monotonic_start,
            read_at: Duration::ZERO,
            readings: 0,
            crept_to: Duration::ZERO,
            latest_wall: None,
        }
    }

    /// Returns clocks that start like those of the earlier runs of this process.
    pub fn repeatable() -> Self {
        let mut start = MONOTONIC_START.lock().unwrap_or_else(PoisonError::into_inner);
        Clocks::starting_at(WALL_START, *start.get_or_insert_with(real_monotonic_time))
    }

    /// Returns clocks that start at the real ones, for a run at the speed of real time.
    pub fn real() -> Self {
        let wall = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        Clocks::starting_at(wall + WALL_LEAD, real_monotonic_time())
    }

    /// Notes that nodes have read the real clocks, so that later runs must start after that.
    pub fn note_real_run() {
        MONOTONIC_START.lock().unwrap_or_else(PoisonError::into_inner).take();
    }

    /// Returns the clocks of this thread.
    #[inline]
    pub fn of_thread() -> Self {
        CLOCKS.get()
    }

    /// Continues these clocks on this thread.
    #[inline]
    pub fn install(self) {
        CLOCKS.set(self);
    }

    /// Counts a reading at the virtual `time`, and returns the time for which the clocks have run.
    #[inline]
    fn advance(&mut self, time: Duration) -> Duration {
        self.readings = if self.read_at == time { self.readings.saturating_add(1) } else { 1 };
        self.read_at = time;
        if self.readings > STILL_READINGS {
            self.crept_to = self.crept_to.max(time) + CREEP;
        }
        self.crept_to.max(time)
    }
}

fn real_monotonic_time() -> Duration {
    clock_gettime(ClockId::Monotonic).try_into().unwrap_or_default()
}

/// Calls `read` with this thread's clocks and the time for which they have run, if they are virtual.
#[inline]
fn read(read: impl FnOnce(&mut Clocks, Duration) -> Duration) -> Option<Duration> {
    let time = TIME.get()?;
    let mut clocks = Clocks::of_thread();
    let elapsed = clocks.advance(time);
    let reading = read(&mut clocks, elapsed);
    clocks.install();
    Some(reading)
}

/// Reads the monotonic clock, if it is virtual.
#[inline]
pub(super) fn monotonic_time() -> Option<Duration> {
    read(|clocks, elapsed| clocks.monotonic_start + elapsed)
}

/// Reads the wall clock, if it is virtual. As on a real one, no two readings are equal.
pub(super) fn wall_time() -> Option<Duration> {
    read(|clocks, elapsed| {
        let exact = clocks.wall_start + elapsed;
        let reading = match clocks.latest_wall {
            // A node that was paused reads an earlier time than the one before it.
            Some((then, latest)) if then <= elapsed => exact.max(latest + Duration::from_nanos(1)),
            _ => exact,
        };
        clocks.latest_wall = Some((elapsed, reading));
        reading
    })
}
