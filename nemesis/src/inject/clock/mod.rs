//! Clock faults for external processes. Any process that reads the time through the vDSO can be
//! given its own wall clock, without a restart, a preloaded library or root.
//!
//! Linux maps a small library, the vDSO (vdso(7)), into every process. C, Go, Java, Python and Rust
//! use it to read clocks without a system call. Its pages are private, so a patch written through
//! `/proc/PID/mem` (the way a debugger sets a breakpoint) is visible only to that process and to
//! children that it forks later. This module redirects three vDSO functions to a small piece of
//! machine code placed in the unused end of the last page.
//!
//! As with Jepsen's clock nemesis, only the wall clock changes (`CLOCK_REALTIME`, its coarse
//! variant, `gettimeofday` and `time`). Monotonic clocks, system calls that bypass the vDSO, and
//! kernel timers set for an absolute time are unaffected. `exec` resets the clock.
//!
//! The same code can speed up `CLOCK_MONOTONIC`. That is not a fault, but a way to shorten timers
//! that a Go program does not let its user configure.

mod clock_code;
mod stop_guard;
mod vdso;

use std::io;
use std::ops::Range;
use std::process::{Command, Stdio};
use std::sync::LazyLock;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use procfs::ProcError;
use procfs::process::{Process, StatFlags};
use rustix::time::{ClockId, clock_gettime};

use crate::language::fault::node_fault::Percent;
use stop_guard::StopGuard;
use vdso::{MappedVdso, VdsoImage};

/// An error from reading or changing the clock of a process.
#[derive(Debug, thiserror::Error)]
pub enum ClockError {
    /// The process has exited.
    #[error("process {pid} has exited")]
    Gone {
        /// The process id.
        pid: u32,
    },
    /// Permission to write the memory of the process was denied.
    #[error(
        "process {pid}: cannot write its memory ({source}). Run as its owner or as root; \
         /proc/sys/kernel/yama/ptrace_scope, if it exists, must be 0, or 1 for a descendant of this process; \
         and the kernel must not have proc_mem.force_override=ptrace or never"
    )]
    Denied {
        /// The process id.
        pid: u32,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The vDSO cannot be patched.
    #[error("process {pid}: {why}")]
    Vdso {
        /// The process id.
        pid: u32,
        /// A description of the problem.
        why: String,
    },
    /// The CPU architecture is unsupported: the code patched into the vDSO is x86-64 machine code.
    #[error(
        "clock faults for external processes need x86-64, but this vDSO is for ELF machine {machine}"
    )]
    Processor {
        /// The `e_machine` field of the vDSO's ELF header.
        machine: u16,
    },
    /// The process's threads did not all stop in time at addresses where the vDSO can be patched
    /// safely.
    #[error("process {pid} did not stop within {} s", limit.as_secs())]
    Restless {
        /// The process id.
        pid: u32,
        /// The timeout.
        limit: Duration,
    },
    /// The requested time is outside the years 1970 to 2200.
    #[error("process {pid}: cannot set its clock outside the years 1970 to 2200")]
    Range {
        /// The process id.
        pid: u32,
    },
    /// Any other I/O error.
    #[error("process {pid}: {source}")]
    Io {
        /// The process id.
        pid: u32,
        /// The underlying I/O error.
        source: io::Error,
    },
}

/// A skewed clock, which reads `target` at the real time `base` and runs at `rate` from then
/// on. Times are in nanoseconds since the clock's epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ClockSkew {
    base: i64,
    target: i64,
    /// Fixed-point rate with 32 fractional bits. [`ClockSkew::NORMAL_RATE`] is 1.0.
    rate: i64,
}

impl ClockSkew {
    const NORMAL_RATE: i64 = 1 << 32;

    /// Returns the clock's reading at the real time `now`, or `None` on overflow.
    fn skewed_time_at(self, now: i64) -> Option<i64> {
        let elapsed = i128::from(now.checked_sub(self.base)?) * i128::from(self.rate);
        self.target.checked_add(i64::try_from(elapsed >> 32).ok()?)
    }

    fn identity(now: i64) -> Self {
        ClockSkew { base: now, target: now, rate: Self::NORMAL_RATE }
    }
}

/// The skews of a process's clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ClockSkews {
    wall: ClockSkew,
    monotonic: ClockSkew,
}

impl ClockSkews {
    fn identity(now: i64) -> Self {
        ClockSkews { wall: ClockSkew::identity(now), monotonic: ClockSkew::identity(0) }
    }
}

/// The wall clock of another process. Changes to the clock remain after this value is dropped,
/// until [`ProcessClock::reset`] is called or the process exits.
#[derive(Debug)]
pub struct ProcessClock {
    pid: u32,
    /// A `/proc` handle, which stays tied to this process even if its id is reused.
    process: Process,
    image: VdsoImage,
    is_paused: bool,
}

/// The latest time that a clock can be set to: the year 2200.
const LATEST_NS: i64 = 7_258_118_400_000_000_000;

/// Time to wait, before the injected clock code is erased, for threads that are still executing it.
const STUB_EXIT_DELAY: Duration = Duration::from_millis(10);

impl ProcessClock {
    /// Opens the clock of process `pid` without changing it.
    ///
    /// # Errors
    /// Fails if the process does not exist or has a different ABI (32-bit, for example), or if its
    /// vDSO has no free space or was patched by another tool.
    pub fn of(pid: u32) -> Result<Self, ClockError> {
        let number = i32::try_from(pid).map_err(|_| ClockError::Gone { pid })?;
        let process = Process::new(number).map_err(|error| proc_error(pid, error))?;
        let image = VdsoImage::of_current_process().map_err(|error| error.with_pid(pid))?;
        let clock = ProcessClock { pid, process, image, is_paused: false };
        clock.locate_vdso()?;
        Ok(clock)
    }

    /// Returns whether this machine lets a process change the clock of its child.
    pub fn is_supported() -> bool {
        static IS_SUPPORTED: LazyLock<bool> = LazyLock::new(|| {
            Command::new("cat").stdin(Stdio::piped()).spawn().is_ok_and(|mut child| {
                let changed = ProcessClock::of(child.id()).and_then(|mut clock| clock.jump(0));
                let _ = child.kill().and_then(|()| child.wait());
                changed.is_ok()
            })
        });
        *IS_SUPPORTED
    }

    /// Records whether the process is paused and must not be resumed. `/proc` cannot show this for
    /// a traced process, whose state is `t` both while paused and while its tracer handles a system
    /// call.
    pub(crate) fn set_paused(&mut self, is_paused: bool) {
        self.is_paused = is_paused;
    }

    /// Moves the clock by `by_ns` nanoseconds (backwards if negative). Its rate is unchanged.
    ///
    /// # Errors
    /// Fails if the process has exited, cannot be stopped or cannot be written to, or if the new
    /// time is outside the years 1970 to 2200.
    pub fn jump(&mut self, by_ns: i64) -> Result<(), ClockError> {
        self.update_wall_clock(|skew, _| {
            Some(ClockSkew { target: skew.target.checked_add(by_ns)?, ..skew })
        })
    }

    /// Makes the clock run at `rate`, starting from its current reading.
    ///
    /// # Errors
    /// See [`ProcessClock::jump`].
    pub fn drift(&mut self, rate: Percent) -> Result<(), ClockError> {
        let rate = i64::from(rate.get()) * ClockSkew::NORMAL_RATE / i64::from(Percent::WHOLE.get());
        self.update_wall_clock(|skew, now| {
            Some(ClockSkew { base: now, target: skew.skewed_time_at(now)?, rate })
        })
    }

    /// Makes the monotonic clock run `factor` times as fast as real time, until the process exits.
    ///
    /// The kernel's timers keep their speed. A Go program sleeps for relative times, and fires all
    /// due timers whenever it wakes. A program that sleeps until an absolute time would oversleep.
    pub fn speed_up_timers(&mut self, factor: u16) -> Result<(), ClockError> {
        // A thread that has read the real time but not yet the skew would extend the new rate to a
        // time before `base`, and see the clock go back. So none may stop in the injected code.
        self.update_skews(MappedVdso::patched_ranges, |skews, _| {
            let now = clock_gettime(ClockId::Monotonic);
            let base = i64::try_from(Duration::try_from(now).ok()?.as_nanos()).ok()?;
            let target = skews.monotonic.skewed_time_at(base)?;
            let rate = i64::from(factor) * ClockSkew::NORMAL_RATE;
            Some(ClockSkews { monotonic: ClockSkew { base, target, rate }, ..skews })
        })
    }

    /// Moves the clock by `by_ns` nanoseconds and back repeatedly for the duration `lasting`,
    /// sleeping for `period` after each jump. The jumps cancel out, unless the future is dropped
    /// before it completes.
    ///
    /// # Errors
    /// See [`ProcessClock::jump`].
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

    /// Resets the clock by restoring the original vDSO byte for byte.
    ///
    /// # Errors
    /// See [`ProcessClock::jump`].
    pub fn reset(&mut self) -> Result<(), ClockError> {
        let vdso = self.locate_vdso()?;
        if vdso.skew.is_none() {
            return Ok(());
        }
        // Restore the vDSO's entry points first, so that no more threads enter the injected code.
        // Erase that code only after the threads inside it have had time to leave.
        let patched = vdso.patched_ranges(&self.image);
        let guard = self.stop_threads(&patched)?;
        self.map_memory_write_error(vdso.restore_function_entries(&self.image))?;
        drop(guard);
        std::thread::sleep(STUB_EXIT_DELAY);
        let _guard = self.stop_threads(&patched)?;
        self.map_memory_write_error(vdso.erase_injected_code(&self.image))
    }

    /// Returns the clock's offset from real time in nanoseconds, negative if it is behind.
    ///
    /// # Errors
    /// Fails if the process has exited or its memory cannot be read.
    pub fn ahead_ns(&self) -> Result<i64, ClockError> {
        let Some(skew) = self.locate_vdso()?.skew else { return Ok(0) };
        let now = now_ns();
        skew.wall
            .skewed_time_at(now)
            .map(|reading| reading - now)
            .ok_or(ClockError::Range { pid: self.pid })
    }

    fn update_wall_clock(
        &self,
        change: impl Fn(ClockSkew, i64) -> Option<ClockSkew>,
    ) -> Result<(), ClockError> {
        self.update_skews(MappedVdso::ranges_changed_by_install, |skews, now| {
            Some(ClockSkews { wall: change(skews.wall, now)?, ..skews })
        })
    }

    /// Applies `change` while every thread is stopped outside the ranges that `unsafe_ranges` gives.
    fn update_skews(
        &self,
        unsafe_ranges: fn(&MappedVdso, &VdsoImage) -> Vec<Range<u64>>,
        change: impl Fn(ClockSkews, i64) -> Option<ClockSkews>,
    ) -> Result<(), ClockError> {
        let vdso = self.locate_vdso()?;
        let _guard = self.stop_threads(&unsafe_ranges(&vdso, &self.image))?;
        let now = now_ns();
        let skew = change(vdso.skew.unwrap_or(ClockSkews::identity(now)), now);
        let is_in_range = |skews: &ClockSkews| {
            skews.wall.skewed_time_at(now).is_some_and(|at| (0..=LATEST_NS).contains(&at))
        };
        let skew = skew.filter(is_in_range).ok_or(ClockError::Range { pid: self.pid })?;
        self.map_memory_write_error(vdso.install_skew(&self.image, skew))
    }

    /// Locates the vDSO and reads its current patch. The result is not cached, because `exec` moves
    /// the vDSO.
    fn locate_vdso(&self) -> Result<MappedVdso, ClockError> {
        MappedVdso::find(&self.process, &self.image).map_err(|error| error.with_pid(self.pid))
    }

    /// Stops all threads of the process at addresses outside the ranges `patched`. They resume
    /// when the returned guard is dropped.
    fn stop_threads(&self, patched: &[Range<u64>]) -> Result<StopGuard, ClockError> {
        StopGuard::new(self.pid, &self.process, self.is_paused, patched)
    }

    fn map_memory_write_error(&self, written: io::Result<()>) -> Result<(), ClockError> {
        written.map_err(|error| io_error(self.pid, error))
    }
}

/// Returns the real time in nanoseconds since the Unix epoch.
fn now_ns() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_nanos()).unwrap_or(i64::MAX)
}

/// Returns whether the process `pid` has begun to exit, or no longer exists. A large or traced
/// process has no memory long before it has an exit status.
pub(crate) fn is_exiting(pid: u32) -> bool {
    let process = i32::try_from(pid).ok().and_then(|pid| Process::new(pid).ok());
    let stat = process.and_then(|process| process.stat().ok());
    stat.is_none_or(|stat| stat.flags & StatFlags::PF_EXITING.bits() != 0)
}

fn io_error(pid: u32, source: io::Error) -> ClockError {
    use io::ErrorKind::{NotFound, PermissionDenied, UnexpectedEof, WriteZero};
    match (source.kind(), source.raw_os_error()) {
        // The file of a process's memory transfers no bytes after an exit or an `exec`.
        (NotFound | UnexpectedEof | WriteZero, _) | (_, Some(ESRCH)) => ClockError::Gone { pid },
        // Some kernels allow only an attached debugger to write to read-only pages.
        (PermissionDenied, _) | (_, Some(EIO)) => ClockError::Denied { pid, source },
        _ => ClockError::Io { pid, source },
    }
}

const ESRCH: i32 = rustix::io::Errno::SRCH.raw_os_error();
const EIO: i32 = rustix::io::Errno::IO.raw_os_error();

fn proc_error(pid: u32, error: ProcError) -> ClockError {
    match error {
        ProcError::NotFound(_) => ClockError::Gone { pid },
        ProcError::PermissionDenied(_) => io_error(pid, io::ErrorKind::PermissionDenied.into()),
        ProcError::Io(error, _) => io_error(pid, error),
        other => ClockError::Io { pid, source: io::Error::other(other) },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skew_applies_offset_and_rate() {
        let second = 1_000_000_000;
        let skew = ClockSkew {
            base: 100 * second,
            target: 500 * second,
            rate: ClockSkew::NORMAL_RATE / 4,
        };
        assert_eq!(skew.skewed_time_at(100 * second), Some(500 * second));
        assert_eq!(skew.skewed_time_at(108 * second), Some(502 * second));
        // The time can precede `base`: a thread may have read it before the skew was set.
        assert_eq!(skew.skewed_time_at(96 * second), Some(499 * second));
        assert_eq!(skew.skewed_time_at(i64::MIN), None);
        let unskewed = ClockSkew::identity(7);
        assert_eq!(unskewed.skewed_time_at(i64::MAX), Some(i64::MAX));
    }
}
