//! Clock faults of external processes: any program that reads the time through the vDSO sees a wall
//! clock of its own. The program need not be restarted, linked with anything or run by root.
//!
//! Linux maps a small library into every process, the vDSO (vdso(7)). C, Go, Java, Python and Rust
//! read clocks through it without a system call. The pages are private: what is written to them
//! through `/proc/PID/mem`, as a debugger writes a breakpoint, is seen by this process and the
//! children that it forks later, and by no other. So three functions of the library are redirected
//! to [a few instructions of ours](stub) in the unused end of its last page.
//!
//! Only the wall clock is changed (`CLOCK_REALTIME`, its coarse version, `gettimeofday`, `time`),
//! as with Jepsen's clock nemesis. Clocks that measure durations stay right. Not affected are
//! system calls that bypass the vDSO, and waits of the kernel for a time of day. When a process
//! executes another program, that one begins with the right clock.

mod standstill;
mod stub;
mod vdso;

use std::io;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use procfs::ProcError;
use procfs::process::Process;

use crate::node_fault::Percent;
use standstill::Standstill;
use vdso::{Image, Place};

/// Why the clock of a process cannot be changed or read.
#[derive(Debug, thiserror::Error)]
pub enum ClockError {
    /// The process has ended.
    #[error("process {pid} has ended")]
    Gone {
        /// Its process id.
        pid: u32,
    },
    /// The system does not allow it.
    #[error(
        "process {pid}: its memory cannot be written ({source}). This needs the user of the process, or root; \
         /proc/sys/kernel/yama/ptrace_scope, if it exists, must be 0, or 1 for a descendant of this process; \
         and the kernel must not have proc_mem.force_override=ptrace or never"
    )]
    Denied {
        /// Its process id.
        pid: u32,
        /// The error of the system.
        source: io::Error,
    },
    /// The vDSO cannot be rewritten.
    #[error("process {pid}: {why}")]
    Vdso {
        /// Its process id.
        pid: u32,
        /// What is wrong with the vDSO.
        why: String,
    },
    /// There is machine code for x86-64 only.
    #[error(
        "clocks of foreign processes can be moved on x86-64 only, and this vDSO is for ELF machine {machine}"
    )]
    Processor {
        /// The number of the processor in ELF files.
        machine: u16,
    },
    /// The process does not stop at a point where it can be rewritten.
    #[error("process {pid} did not stop within {} s", limit.as_secs())]
    Restless {
        /// Its process id.
        pid: u32,
        /// How long it was waited for.
        limit: Duration,
    },
    /// The clock cannot show such a time.
    #[error("process {pid}: its clock cannot be moved there: it shows times from 1970 to 2200")]
    Range {
        /// Its process id.
        pid: u32,
    },
    /// Something else cannot be read or written.
    #[error("process {pid}: {source}")]
    Io {
        /// Its process id.
        pid: u32,
        /// The error of the system.
        source: io::Error,
    },
}

/// The state of a wall clock: it shows `target` at the true time `base`, and from then on runs at
/// `rate`. Times are in nanoseconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Skew {
    base: i64,
    target: i64,
    /// The rate with 32 binary places: [`Skew::TRUE_RATE`] is the right one.
    rate: i64,
}

impl Skew {
    const TRUE_RATE: i64 = 1 << 32;

    /// What the clock shows at a true time.
    fn shown(self, now: i64) -> Option<i64> {
        let passed = i128::from(now.checked_sub(self.base)?) * i128::from(self.rate);
        self.target.checked_add(i64::try_from(passed >> 32).ok()?)
    }

    fn true_from(now: i64) -> Self {
        Skew { base: now, target: now, rate: Self::TRUE_RATE }
    }
}

/// The wall clock of a process. Changes stay when this is dropped, until [`ForeignClock::reset`] or
/// the end of the process.
#[derive(Debug)]
pub struct ForeignClock {
    pid: u32,
    /// A handle instead of an id, because ids are used again.
    process: Process,
    image: Image,
    is_paused: bool,
}

/// The latest time that a clock can be set to: 2200.
const LATEST_NS: i64 = 7_258_118_400_000_000_000;

/// How long threads that were interrupted in our instructions may take to leave them.
const LEAVE: Duration = Duration::from_millis(10);

impl ForeignClock {
    /// Opens the clock of a process. Nothing is changed yet.
    ///
    /// # Errors
    /// When there is no such process, when it is of another kind than this one (such as 32 bits),
    /// or when its vDSO has no room or was rewritten by another program.
    pub fn of(pid: u32) -> Result<Self, ClockError> {
        let number = i32::try_from(pid).map_err(|_| ClockError::Gone { pid })?;
        let process = Process::new(number).map_err(|error| failed(pid, error))?;
        let image = Image::own().map_err(|error| error.of(pid))?;
        let clock = ForeignClock { pid, process, image, is_paused: false };
        clock.place()?;
        Ok(clock)
    }

    /// Declares whether the process is paused, and must stay so. A traced process has the state `t` both while it
    /// is paused and while its tracer handles a call, so its state does not show that.
    pub(crate) fn set_paused(&mut self, is_paused: bool) {
        self.is_paused = is_paused;
    }

    /// The id of the process.
    pub fn pid(&self) -> u32 {
        self.pid
    }

    /// Moves the clock by this many nanoseconds, back if they are negative. Then it runs on as
    /// before.
    ///
    /// # Errors
    /// When the process has ended, cannot be written to or does not stop for it, or when the clock
    /// would leave the years 1970 to 2200.
    pub fn jump(&mut self, by_ns: i64) -> Result<(), ClockError> {
        self.change(|skew, _| Some(Skew { target: skew.target.checked_add(by_ns)?, ..skew }))
    }

    /// Lets the clock run at this rate from what it shows now.
    ///
    /// # Errors
    /// As [`ForeignClock::jump`].
    pub fn drift(&mut self, rate: Percent) -> Result<(), ClockError> {
        let rate = i64::from(rate.get()) * Skew::TRUE_RATE / i64::from(Percent::WHOLE.get());
        self.change(|skew, now| Some(Skew { base: now, target: skew.shown(now)?, rate }))
    }

    /// Moves the clock by this many nanoseconds and back again, once in every `period`, for this
    /// long. In the end the clock is where it was. If the future is dropped before, the clock may
    /// stay wrong.
    ///
    /// # Errors
    /// As [`ForeignClock::jump`].
    pub async fn strobe(
        &mut self,
        by_ns: i64,
        period: Duration,
        lasting: Duration,
    ) -> Result<(), ClockError> {
        let began = tokio::time::Instant::now();
        while began.elapsed() < lasting {
            self.jump(by_ns)?;
            tokio::time::sleep(period).await;
            self.jump(-by_ns)?;
            tokio::time::sleep(period).await;
        }
        Ok(())
    }

    /// Corrects the clock: every byte of the vDSO is then as the kernel made it.
    ///
    /// # Errors
    /// As [`ForeignClock::jump`].
    pub fn reset(&mut self) -> Result<(), ClockError> {
        let place = self.place()?;
        if place.skew.is_none() {
            return Ok(());
        }
        // First the functions are restored, so that no thread enters our instructions any more.
        // Threads that were interrupted in them leave them meanwhile. Then our instructions are
        // removed.
        let standstill = self.stop(&place)?;
        self.wrote(place.restore_entries(&self.image))?;
        drop(standstill);
        std::thread::sleep(LEAVE);
        let _standstill = self.stop(&place)?;
        self.wrote(place.restore_room(&self.image))
    }

    /// How many nanoseconds the clock is ahead of the true time; negative if it is behind.
    ///
    /// # Errors
    /// When the process has ended or its memory cannot be read.
    pub fn ahead_ns(&self) -> Result<i64, ClockError> {
        let Some(skew) = self.place()?.skew else { return Ok(0) };
        let now = now_ns();
        skew.shown(now).map(|shown| shown - now).ok_or(ClockError::Range { pid: self.pid })
    }

    fn change(&self, change: impl Fn(Skew, i64) -> Option<Skew>) -> Result<(), ClockError> {
        let place = self.place()?;
        let _standstill = self.stop(&place)?;
        let now = now_ns();
        let skew = change(place.skew.unwrap_or(Skew::true_from(now)), now);
        let fits = |skew: &Skew| skew.shown(now).is_some_and(|at| (0..=LATEST_NS).contains(&at));
        let skew = skew.filter(fits).ok_or(ClockError::Range { pid: self.pid })?;
        self.wrote(place.lead_to(&self.image, skew))
    }

    /// Finds the vDSO and what was changed in it. Read anew every time, because it moves when the
    /// process executes another program.
    fn place(&self) -> Result<Place, ClockError> {
        Place::find(&self.process, &self.image).map_err(|error| error.of(self.pid))
    }

    /// Until this is dropped, no thread of the process runs, and none has stopped where it would
    /// notice the change.
    fn stop(&self, place: &Place) -> Result<Standstill, ClockError> {
        Standstill::of(self.pid, &self.process, self.is_paused, &place.sensitive(&self.image))
    }

    fn wrote(&self, written: io::Result<()>) -> Result<(), ClockError> {
        written.map_err(|error| denied(self.pid, error))
    }
}

/// The true time.
fn now_ns() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_nanos()).unwrap_or(i64::MAX)
}

fn denied(pid: u32, source: io::Error) -> ClockError {
    use io::ErrorKind::{NotFound, PermissionDenied};
    match (source.kind(), source.raw_os_error()) {
        (NotFound, _) | (_, Some(ESRCH)) => ClockError::Gone { pid },
        // Some kernels let only debuggers write to pages that the process itself cannot write to.
        (PermissionDenied, _) | (_, Some(EIO)) => ClockError::Denied { pid, source },
        _ => ClockError::Io { pid, source },
    }
}

const ESRCH: i32 = rustix::io::Errno::SRCH.raw_os_error();
const EIO: i32 = rustix::io::Errno::IO.raw_os_error();

fn failed(pid: u32, error: ProcError) -> ClockError {
    match error {
        ProcError::NotFound(_) => ClockError::Gone { pid },
        ProcError::PermissionDenied(_) => denied(pid, io::ErrorKind::PermissionDenied.into()),
        ProcError::Io(error, _) => denied(pid, error),
        other => ClockError::Io { pid, source: io::Error::other(other) },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_skewed_clock_shows_what_the_words_of_its_skew_say() {
        let second = 1_000_000_000;
        let skew = Skew { base: 100 * second, target: 500 * second, rate: Skew::TRUE_RATE / 4 };
        assert_eq!(skew.shown(100 * second), Some(500 * second));
        assert_eq!(skew.shown(108 * second), Some(502 * second));
        // Times before the base occur, too: a thread may have read the time before the clock was
        // set.
        assert_eq!(skew.shown(96 * second), Some(499 * second));
        assert_eq!(skew.shown(i64::MIN), None);
        let truth = Skew::true_from(7);
        assert_eq!(truth.shown(i64::MAX), Some(i64::MAX));
    }
}
