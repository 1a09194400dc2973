//! Keeps tracing from hiding a crash signal that a process sends to itself.
//!
//! Untraced, `kill(getpid(), SIGSEGV)` ends all threads at once. Traced, the signal may go to
//! another thread, which waits for the tracer while the sender runs on and exits normally. The
//! tracer therefore delivers such a signal to the sending thread. If that thread blocks the
//! signal, as a signal handler may, the race remains.

use std::fs;

use super::ptrace::{self, Registers, Tid};

pub(super) const CRASH_SIGNALS: [i32; 5] =
    [libc::SIGABRT, libc::SIGBUS, libc::SIGFPE, libc::SIGILL, libc::SIGSEGV];

/// Replaces the system call that `thread` is about to make, if it sends its own process a signal
/// that the thread does not block. The seccomp filter traps `kill` only for [`CRASH_SIGNALS`].
pub(super) fn redirect(thread: Tid, registers: Registers) -> Option<()> {
    let [target, signal, ..] = registers.arguments().map(|it| it as i32);
    if registers.syscall_number() != libc::SYS_kill {
        return None;
    }
    let status = fs::read_to_string(format!("/proc/{thread}/status")).ok()?;
    // The last value is the one in the process's own PID namespace.
    let field =
        |name| status.lines().find_map(|it| it.strip_prefix(name))?.split_whitespace().last();
    let blocked = u64::from_str_radix(field("SigBlk:")?, 16).ok()?;
    if field("NStgid:")?.parse() == Ok(target) && (blocked >> (signal - 1)) & 1 == 0 {
        ptrace::signal_thread(field("Tgid:")?.parse().ok()?, thread, signal).ok()?;
        registers.fail_syscall(thread, 0);
    }
    Some(())
}
