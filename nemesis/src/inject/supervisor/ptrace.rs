//! Wrappers for the system calls that tracing needs: ptrace and waitpid. All unsafe code of the
//! supervisor is in this module.
//!
//! Every function passes the kernel either no pointer, or one to a local buffer of the size that
//! the call writes.

#![allow(unsafe_code)]

use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;

use libc::c_long;

use crate::os::architecture::REGISTERS;

/// The id of a thread.
pub(super) type Tid = i32;

const PTRACE_CONT: c_long = 7;
const PTRACE_SYSCALL: c_long = 24;
const PTRACE_GETREGSET: c_long = 0x4204;
const PTRACE_SETREGSET: c_long = 0x4205;
const PTRACE_SEIZE: c_long = 0x4206;
const PTRACE_LISTEN: c_long = 0x4208;
const GENERAL_REGISTERS: usize = libc::NT_PRSTATUS as usize;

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

/// Copies the register `set` of `thread` from or to `values`, as `request` says.
fn transfer_registers(request: c_long, thread: Tid, set: usize, values: &mut [u64]) -> Option<()> {
    let mut buffer =
        libc::iovec { iov_base: values.as_mut_ptr().cast(), iov_len: size_of_val(values) };
    // SAFETY: the kernel reads or writes at most `iov_len` bytes, and any bits are a valid `u64`.
    let result = unsafe { libc::syscall(libc::SYS_ptrace, request, thread, set, &raw mut buffer) };
    (result == 0).then_some(())
}

/// The general registers of a stopped thread.
#[derive(Clone, Copy, Debug)]
pub(super) struct Registers([u64; REGISTERS.count]);

impl Registers {
    /// Reads the registers of a stopped thread. Returns `None` if the thread was killed.
    pub(super) fn of(thread: Tid) -> Option<Self> {
        let mut registers = [0; REGISTERS.count];
        transfer_registers(PTRACE_GETREGSET, thread, GENERAL_REGISTERS, &mut registers)?;
        Some(Registers(registers))
    }

    fn write_to_thread(mut self, thread: Tid) {
        transfer_registers(PTRACE_SETREGSET, thread, GENERAL_REGISTERS, &mut self.0);
    }

    pub(super) fn syscall_number(&self) -> c_long {
        self.0[REGISTERS.syscall_number] as c_long
    }

    /// Returns the six arguments of a system call that has not returned.
    pub(super) fn arguments(&self) -> [u64; 6] {
        REGISTERS.arguments.map(|index| self.0[index])
    }

    /// Returns the result of a system call that has returned, or its error number.
    pub(super) fn syscall_result(&self) -> Result<u64, i32> {
        match self.0[REGISTERS.result].cast_signed() {
            error @ ..0 => Err(error.wrapping_neg() as i32),
            result => Ok(result.cast_unsigned()),
        }
    }

    pub(super) fn instruction_pointer(&self) -> u64 {
        self.0[REGISTERS.instruction_pointer]
    }

    pub(super) fn stack_pointer(&self) -> u64 {
        self.0[REGISTERS.stack_pointer]
    }

    pub(super) fn frame_pointer(&self) -> u64 {
        self.0[REGISTERS.frame_pointer]
    }

    /// Returns the current function's return address, if the architecture has a register for that.
    pub(super) fn link_register(&self) -> Option<u64> {
        REGISTERS.link_register.map(|index| self.0[index])
    }

    /// Makes the thread continue at `address`.
    pub(super) fn set_instruction_pointer(&mut self, thread: Tid, address: u64) {
        self.0[REGISTERS.instruction_pointer] = address;
        self.write_to_thread(thread);
    }

    /// Skips the system call that the thread is about to make, which then returns `errno`.
    pub(super) fn fail_syscall(mut self, thread: Tid, errno: i32) {
        match REGISTERS.syscall_number_set {
            // The kernel reads only the size of this set, which is 32 bits.
            Some(set) => _ = transfer_registers(PTRACE_SETREGSET, thread, set, &mut [u64::MAX]),
            None => self.0[REGISTERS.syscall_number] = u64::MAX,
        }
        self.0[REGISTERS.result] = (-i64::from(errno)).cast_unsigned();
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
