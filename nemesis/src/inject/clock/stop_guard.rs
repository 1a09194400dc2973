//! Stops all threads of a process at addresses where its code can be patched safely.

use std::io;
use std::ops::Range;
use std::os::fd::OwnedFd;
use std::thread;
use std::time::{Duration, Instant};

use procfs::process::Process;
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};

use super::{ClockError, io_error, proc_error};

/// Timeout for all threads to stop, which can be slow on a busy machine.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_micros(200);

/// Keeps a process stopped. Dropping the guard resumes the process, unless it was already stopped.
#[derive(Debug)]
pub(super) struct StopGuard {
    handle: Option<OwnedFd>,
}

impl StopGuard {
    /// Stops a process at a moment when no thread is executing code in `patched_ranges`. If
    /// `is_paused` is true, the process is left stopped afterwards.
    pub(super) fn new(
        pid: u32,
        process: &Process,
        is_paused: bool,
        patched_ranges: &[Range<u64>],
    ) -> Result<Self, ClockError> {
        let began = Instant::now();
        loop {
            let guard = Self::send_stop(pid, process, is_paused)?;
            while !all_threads_stopped(pid, process)? {
                if began.elapsed() > STOP_TIMEOUT {
                    return Err(ClockError::Restless { pid, limit: STOP_TIMEOUT });
                }
                thread::sleep(POLL_INTERVAL);
            }
            let is_in_patch =
                |counter: &u64| patched_ranges.iter().any(|range| range.contains(counter));
            if !program_counters(pid, process)?.iter().any(is_in_patch) {
                return Ok(guard);
            }
            // A thread stopped inside the code to be patched. Resume the process so that the thread
            // moves on, then retry. A process that was already paused must not be resumed, so that
            // case fails.
            if guard.handle.is_none() || began.elapsed() > STOP_TIMEOUT {
                return Err(ClockError::Restless { pid, limit: STOP_TIMEOUT });
            }
            drop(guard);
            thread::sleep(POLL_INTERVAL);
        }
    }

    fn send_stop(pid: u32, process: &Process, is_paused: bool) -> Result<Self, ClockError> {
        // Use a pidfd, because process ids are reused.
        let number = Pid::from_raw(process.pid()).ok_or(ClockError::Gone { pid })?;
        let handle = pidfd_open(number, PidfdFlags::empty());
        let handle = handle.map_err(|error| io_error(pid, error.into()))?;
        // If reading the state succeeds, the process id was not reused, so the pidfd refers to the
        // right process.
        let state = process.stat().map_err(|error| proc_error(pid, error))?.state;
        match state {
            'Z' | 'X' => return Err(ClockError::Gone { pid }),
            _ if is_paused || state == 'T' => return Ok(StopGuard { handle: None }),
            _ => {}
        }
        let sent = pidfd_send_signal(&handle, Signal::STOP);
        sent.map_err(|error| io_error(pid, error.into()))?;
        Ok(StopGuard { handle: Some(handle) })
    }
}

impl Drop for StopGuard {
    fn drop(&mut self) {
        if let Some(handle) = &self.handle {
            // The process may have exited.
            let _ = pidfd_send_signal(handle, Signal::CONT);
        }
    }
}

/// Returns `true` if every thread has stopped, or is blocked in the kernel and will stop before it
/// returns to user space.
fn all_threads_stopped(pid: u32, process: &Process) -> Result<bool, ClockError> {
    for task in process.tasks().map_err(|error| proc_error(pid, error))? {
        // Skip threads that have exited.
        let Ok(stat) = task.and_then(|task| task.stat()) else { continue };
        if !matches!(stat.state, 'T' | 't' | 'D' | 'Z' | 'X' | 'x') {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Returns the program counter of each thread: the last field of `/proc/PID/task/TID/syscall`
/// (proc_pid_syscall(5)).
fn program_counters(pid: u32, process: &Process) -> Result<Vec<u64>, ClockError> {
    let mut counters = Vec::new();
    for task in process.tasks().map_err(|error| proc_error(pid, error))? {
        let Ok(task) = task else { continue };
        let file = process.open_relative(format!("task/{}/syscall", task.tid));
        let Ok(text) = file.map(io::read_to_string) else { continue };
        let text = match text.map_err(|error| io_error(pid, error)) {
            // Only this thread has exited.
            Err(ClockError::Gone { .. }) => continue,
            text => text?,
        };
        let word = text.split_whitespace().next_back().and_then(|word| word.strip_prefix("0x"));
        counters.extend(word.and_then(|word| u64::from_str_radix(word, 16).ok()));
    }
    Ok(counters)
}
