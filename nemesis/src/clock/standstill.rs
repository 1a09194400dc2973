//! Stops all threads of a process at points where its code can be rewritten.

use std::io;
use std::ops::Range;
use std::os::fd::OwnedFd;
use std::thread;
use std::time::{Duration, Instant};

use procfs::process::Process;
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};

use super::{ClockError, denied, failed};

/// How long threads may take to stop. On a busy machine that takes a while.
const LIMIT: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_micros(200);

/// The process continues when this is dropped, unless it was stopped before.
#[derive(Debug)]
pub(super) struct Standstill {
    handle: Option<OwnedFd>,
}

impl Standstill {
    /// Stops a process so that no thread is at one of these addresses. One that `is_paused` stays so.
    pub(super) fn of(
        pid: u32,
        process: &Process,
        is_paused: bool,
        sensitive: &[Range<u64>],
    ) -> Result<Self, ClockError> {
        let began = Instant::now();
        loop {
            let standstill = Self::begin(pid, process, is_paused)?;
            while !still(pid, process)? {
                if began.elapsed() > LIMIT {
                    return Err(ClockError::Restless { pid, limit: LIMIT });
                }
                thread::sleep(POLL);
            }
            let ours = |counter: &u64| sensitive.iter().any(|range| range.contains(counter));
            if !counters(pid, process)?.iter().any(ours) {
                return Ok(standstill);
            }
            // The process continues, and its thread leaves the address. One that was stopped before
            // never does.
            if standstill.handle.is_none() || began.elapsed() > LIMIT {
                return Err(ClockError::Restless { pid, limit: LIMIT });
            }
            drop(standstill);
            thread::sleep(POLL);
        }
    }

    fn begin(pid: u32, process: &Process, is_paused: bool) -> Result<Self, ClockError> {
        // A handle instead of the id, because ids are used again.
        let number = Pid::from_raw(process.pid()).ok_or(ClockError::Gone { pid })?;
        let handle = pidfd_open(number, PidfdFlags::empty());
        let handle = handle.map_err(|error| denied(pid, error.into()))?;
        // The process still has its id, so the handle belongs to it.
        let state = process.stat().map_err(|error| failed(pid, error))?.state;
        match state {
            'Z' | 'X' => return Err(ClockError::Gone { pid }),
            _ if is_paused || state == 'T' => return Ok(Standstill { handle: None }),
            _ => {}
        }
        let sent = pidfd_send_signal(&handle, Signal::STOP);
        sent.map_err(|error| denied(pid, error.into()))?;
        Ok(Standstill { handle: Some(handle) })
    }
}

impl Drop for Standstill {
    fn drop(&mut self) {
        if let Some(handle) = &self.handle {
            // The process may have ended meanwhile.
            let _ = pidfd_send_signal(handle, Signal::CONT);
        }
    }
}

/// Whether every thread has stopped, or is in the kernel and stops before it returns.
fn still(pid: u32, process: &Process) -> Result<bool, ClockError> {
    for task in process.tasks().map_err(|error| failed(pid, error))? {
        // A thread that has ended does not run either.
        let Ok(stat) = task.and_then(|task| task.stat()) else { continue };
        if !matches!(stat.state, 'T' | 't' | 'D' | 'Z' | 'X' | 'x') {
            return Ok(false);
        }
    }
    Ok(true)
}

/// The instruction that each thread is at: the last word of `/proc/PID/task/TID/syscall`
/// (proc_pid_syscall(5)).
fn counters(pid: u32, process: &Process) -> Result<Vec<u64>, ClockError> {
    let mut counters = Vec::new();
    for task in process.tasks().map_err(|error| failed(pid, error))? {
        let Ok(task) = task else { continue };
        let file = process.open_relative(format!("task/{}/syscall", task.tid));
        let Ok(text) = file.map(io::read_to_string) else { continue };
        let text = text.map_err(|error| denied(pid, error))?;
        let word = text.split_whitespace().next_back().and_then(|word| word.strip_prefix("0x"));
        counters.extend(word.and_then(|word| u64::from_str_radix(word, 16).ok()));
    }
    Ok(counters)
}
