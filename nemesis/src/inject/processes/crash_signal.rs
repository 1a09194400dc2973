//! Lets a crash signal end the first process of a PID namespace.
//!
//! The kernel discards each signal for which a process 1 has no handler (`pid_namespaces(7)`). So
//! `abort` ends in a segmentation fault, which is another kind of failure, and a traced process
//! repeats a faulting instruction for ever. Such a process is killed instead, and its exit status
//! names the signal that would have ended any other process.

use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::sync::{Arc, OnceLock};

use rustix::process::Signal;

/// The signals that end a process because of a bug, or with which it ends itself at once.
#[cfg(target_os = "linux")]
pub(crate) const FATAL_SIGNALS: [i32; 8] = [
    libc::SIGABRT,
    libc::SIGBUS,
    libc::SIGFPE,
    libc::SIGILL,
    libc::SIGKILL,
    libc::SIGSEGV,
    libc::SIGSYS,
    libc::SIGTRAP,
];

/// Returns whether the process of `thread` neither handles nor ignores the crash signal `signal`.
#[cfg(target_os = "linux")]
pub(crate) fn is_unhandled_crash(thread: i32, signal: i32) -> bool {
    let status = || procfs::process::Process::new(thread).and_then(|thread| thread.status());
    FATAL_SIGNALS.contains(&signal) && status().is_ok_and(|own| has_default_action(&own, signal))
}

#[cfg(target_os = "linux")]
fn has_default_action(status: &procfs::process::Status, signal: i32) -> bool {
    ((status.sigcgt | status.sigign) >> (signal - 1)) & 1 == 0
}

/// The signal, if any, in place of which a process 1 was killed. Clones share their state.
#[derive(Clone, Debug, Default)]
pub(crate) struct CrashSignal(Arc<OnceLock<i32>>);

impl CrashSignal {
    /// Kills `process` if `thread` belongs to it, and only its being a process 1 would let it
    /// survive `signal`. Both ids are those of the caller's namespace.
    #[cfg(target_os = "linux")]
    pub(crate) fn enforce(&self, process: i32, thread: i32, signal: i32) {
        if !FATAL_SIGNALS.contains(&signal) {
            return;
        }
        // An error means that the thread was killed.
        let status = procfs::process::Process::new(thread).and_then(|thread| thread.status());
        let Ok(status) = status else { return };
        let is_process_1 = status.nstgid.as_ref().is_some_and(|ids| ids.last() == Some(&1));
        if status.tgid == process && is_process_1 && has_default_action(&status, signal) {
            self.0.get_or_init(|| signal);
            let pid = rustix::process::Pid::from_raw(process);
            let _ = pid.map(|pid| rustix::process::kill_process(pid, Signal::KILL));
        }
    }

    /// Returns the status to report for a process that has ended with `status`.
    pub(crate) fn reported_status(&self, status: ExitStatus) -> ExitStatus {
        let was_killed = status.signal() == Some(Signal::KILL.as_raw());
        self.0.get().filter(|_| was_killed).map_or(status, |signal| ExitStatus::from_raw(*signal))
    }
}
