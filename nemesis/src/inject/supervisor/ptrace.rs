//! Wrappers for the system calls that tracing needs: ptrace, waitpid and seccomp. All unsafe code
//! of the supervisor is in this module.
//!
//! Every function passes the kernel either no pointer, or one to a local buffer of the size that
//! the call writes. The layout of [`Registers`] is that of x86-64, and
//! [`Supervisor::new`](super::Supervisor::new) rejects other CPUs.

#![allow(unsafe_code)]

use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;

use libc::{c_long, sock_filter, sock_fprog};

/// The id of a thread.
pub(super) type Tid = i32;

const PTRACE_CONT: c_long = 7;
const PTRACE_GETREGS: c_long = 12;
const PTRACE_SETREGS: c_long = 13;
const PTRACE_SYSCALL: c_long = 24;
const PTRACE_SEIZE: c_long = 0x4206;
const PTRACE_LISTEN: c_long = 0x4208;

/// # Safety
/// `data` must be a plain number, or point to as much memory as `request` reads or writes.
unsafe fn ptrace(request: c_long, thread: Tid, data: usize) -> io::Result<()> {
    // SAFETY: the caller guarantees that `data` is valid, and no request here uses the address
    // argument.
    let result = unsafe { libc::syscall(libc::SYS_ptrace, request, thread, 0_usize, data) };
    if result == -1 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

/// Traces a process and all its future threads and children. They are killed when the calling
/// thread ends.
pub(super) fn seize(process: Tid) -> io::Result<()> {
    let options = libc::PTRACE_O_TRACESECCOMP
        | libc::PTRACE_O_TRACECLONE
        | libc::PTRACE_O_TRACEFORK
        | libc::PTRACE_O_TRACEVFORK
        | libc::PTRACE_O_TRACEEXEC
        | libc::PTRACE_O_TRACESYSGOOD
        | libc::PTRACE_O_EXITKILL;
    // SAFETY: the `data` argument is a plain number, not a pointer.
    unsafe { ptrace(PTRACE_SEIZE, process, options as usize) }
}

/// The way in which a stopped thread is resumed.
#[derive(Clone, Copy, Debug)]
pub(super) enum ResumeMode {
    /// The thread runs, and receives this signal unless it is 0.
    Run(i32),
    /// The thread runs until its current system call returns.
    UntilReturn,
    /// The thread stays stopped until it gets SIGCONT.
    Listen,
}

/// Resumes a stopped thread. A thread that was killed meanwhile is ignored.
pub(super) fn resume(thread: Tid, how: ResumeMode) {
    let (request, signal) = match how {
        ResumeMode::Run(signal) => (PTRACE_CONT, signal),
        ResumeMode::UntilReturn => (PTRACE_SYSCALL, 0),
        ResumeMode::Listen => (PTRACE_LISTEN, 0),
    };
    // SAFETY: the `data` argument is a plain number, not a pointer.
    let _ = unsafe { ptrace(request, thread, signal as usize) };
}

/// Sends `signal` to one thread of `process`.
pub(super) fn signal_thread(process: Tid, thread: Tid, signal: i32) -> io::Result<()> {
    // SAFETY: all arguments are plain numbers.
    match unsafe { libc::syscall(libc::SYS_tgkill, process, thread, signal) } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}

/// The registers of a stopped thread, in the order of `user_regs_struct`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Registers([u64; 27]);

impl Registers {
    const RBP_INDEX: usize = 4;
    const RAX_INDEX: usize = 10;
    const ORIG_RAX_INDEX: usize = 15;
    const RIP_INDEX: usize = 16;
    const RSP_INDEX: usize = 19;

    /// Reads the registers of a stopped thread. Returns `None` if the thread was killed.
    pub(super) fn of(thread: Tid) -> Option<Self> {
        let mut registers = [0_u64; 27];
        // SAFETY: the kernel writes one `user_regs_struct`, which has 27 words.
        unsafe { ptrace(PTRACE_GETREGS, thread, registers.as_mut_ptr() as usize) }.ok()?;
        Some(Registers(registers))
    }

    fn write_to_thread(&self, thread: Tid) {
        // SAFETY: the kernel reads one `user_regs_struct`.
        let _ = unsafe { ptrace(PTRACE_SETREGS, thread, self.0.as_ptr() as usize) };
    }

    pub(super) fn syscall_number(&self) -> u64 {
        self.0[Self::ORIG_RAX_INDEX]
    }

    /// Returns the six arguments of the system call.
    pub(super) fn arguments(&self) -> [u64; 6] {
        [14, 13, 12, 7, 9, 8].map(|index| self.0[index])
    }

    /// Returns the result of a system call that has returned, or its error number.
    pub(super) fn syscall_result(&self) -> Result<u64, i32> {
        match self.0[Self::RAX_INDEX].cast_signed() {
            error @ ..0 => Err(error.wrapping_neg() as i32),
            result => Ok(result.cast_unsigned()),
        }
    }

    pub(super) fn instruction_pointer(&self) -> u64 {
        self.0[Self::RIP_INDEX]
    }

    pub(super) fn stack_pointer(&self) -> u64 {
        self.0[Self::RSP_INDEX]
    }

    pub(super) fn frame_pointer(&self) -> u64 {
        self.0[Self::RBP_INDEX]
    }

    /// Makes the thread continue at `address`.
    pub(super) fn set_instruction_pointer(&mut self, thread: Tid, address: u64) {
        self.0[Self::RIP_INDEX] = address;
        self.write_to_thread(thread);
    }

    /// Skips the system call that the thread is about to make, which then returns `errno`.
    pub(super) fn fail_syscall(mut self, thread: Tid, errno: i32) {
        (self.0[Self::ORIG_RAX_INDEX], self.0[Self::RAX_INDEX]) =
            (u64::MAX, (-i64::from(errno)).cast_unsigned());
        self.write_to_thread(thread);
    }
}

/// Returns the id and wait status of the next tracee of the calling thread that has stopped or
/// exited. Returns `None` if there is none yet and `block` is false, and an error if no tracees
/// remain.
pub(super) fn wait_for_tracee(block: bool) -> io::Result<Option<(Tid, i32)>> {
    let options = libc::__WALL | libc::__WNOTHREAD | if block { 0 } else { libc::WNOHANG };
    let mut status = 0;
    // SAFETY: the kernel writes one integer.
    match unsafe { libc::waitpid(-1, &raw mut status, options) } {
        -1 => match io::Error::last_os_error() {
            error if error.kind() == io::ErrorKind::Interrupted => Ok(None),
            error => Err(error),
        },
        0 => Ok(None),
        thread => Ok(Some((thread, status))),
    }
}

/// Makes `command` install the seccomp `filter` just before it executes its program.
pub(crate) fn add_seccomp_filter(command: &mut Command, filter: Vec<sock_filter>) {
    let install = move || {
        let program = sock_fprog { len: filter.len() as u16, filter: filter.as_ptr().cast_mut() };
        let (mode, flags) = (libc::SECCOMP_SET_MODE_FILTER, libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW);
        // SAFETY: the kernel only reads `program` and the instructions, which the closure owns.
        let has_failed = unsafe {
            libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1_usize, 0_usize, 0_usize, 0_usize) != 0
                || libc::syscall(libc::SYS_seccomp, mode, flags, &raw const program) != 0
        };
        if has_failed { Err(io::Error::last_os_error()) } else { Ok(()) }
    };
    // SAFETY: the closure runs between fork and exec, where it neither allocates nor takes a lock.
    unsafe { command.pre_exec(install) };
}

/// Makes `command` wait for one byte on its standard input just before it executes its program.
/// `spawn` returns at that point, because the child has closed the pipe that reports errors.
pub(super) fn wait_before_exec(command: &mut Command) {
    let wait = || {
        let mut byte = 0_u8;
        // SAFETY: the child uses no descriptor above 2 again, and the kernel writes one byte.
        unsafe {
            if libc::syscall(libc::SYS_close_range, 3_u32, u32::MAX, 0_u32) != 0
                || libc::read(0, (&raw mut byte).cast(), 1) != 1
            {
                libc::_exit(126);
            }
        }
        Ok(())
    };
    // SAFETY: the closure runs between fork and exec, where it neither allocates nor takes a lock.
    unsafe { command.pre_exec(wait) };
}
