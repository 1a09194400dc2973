//! Injects `fsync` faults into a running process: delays, failures and silent no-ops.

use std::fs;
use std::process::{Child, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use super::DiskError;
use crate::os::journal::identity::Identity;
use crate::os::journal::{CleanupJournal, JournalEntry, Resource};
use crate::os::tool::{STRACE, ToolError};

/// Timeout for attaching to or detaching from a process.
const ATTACH_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A fault of `fsync` and `fdatasync`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FsyncFault {
    /// Each call is delayed by this duration.
    Late(Duration),
    /// Each call fails with EIO.
    Failing,
    /// Each call reports success without syncing.
    Lying,
}

impl FsyncFault {
    /// Returns the `strace` argument that injects this fault.
    fn strace_argument(self) -> String {
        let effect = match self {
            FsyncFault::Late(by) => format!("delay_enter={}", by.as_micros()),
            FsyncFault::Failing => "error=EIO".into(),
            FsyncFault::Lying => "retval=0".into(),
        };
        format!("inject=fsync,fdatasync:{effect}")
    }
}

/// An active `fsync` fault in a running process. Dropping it heals the fault.
#[derive(Debug)]
pub struct FsyncInjector {
    pid: u32,
    tracer: Child,
    /// Clean-up journal entry for the `strace` process. It is dropped after that process has
    /// exited.
    entry: Option<JournalEntry>,
}

impl FsyncInjector {
    /// Injects a fault into process `pid`, including all its threads and children. Other ways to
    /// sync (`sync_file_range`, `msync`, `O_SYNC`) are unaffected.
    ///
    /// # Errors
    /// Fails if `strace` is not installed, or if the process cannot be traced or is already being
    /// traced.
    pub fn attach(
        pid: u32,
        fault: FsyncFault,
        journal: &CleanupJournal,
    ) -> Result<Self, DiskError> {
        let mut command = STRACE.command()?.into_std();
        command.args(["-f", "-qq", "-o", "/dev/null", "-e", "trace=fsync,fdatasync", "-e"]);
        command.arg(fault.strace_argument()).args(["-p", &pid.to_string()]).envs(journal.mark());
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
        let tracer =
            command.spawn().map_err(|error| ToolError::failed(&command, error.to_string()))?;
        let identity = Identity::of(tracer.id());
        let mut fsyncs = FsyncInjector { pid, tracer, entry: None };
        let of = format!("strace of process {pid}");
        fsyncs.entry = Some(journal.record(Resource::Process { of, identity })?);
        fsyncs.wait_until_attached()?;
        Ok(fsyncs)
    }

    /// Heals the fault.
    ///
    /// # Errors
    /// Fails if the tracer cannot be terminated.
    pub fn release(mut self) -> Result<(), DiskError> {
        self.detach()
    }

    fn wait_until_attached(&mut self) -> Result<(), DiskError> {
        let began = Instant::now();
        loop {
            let untraced = |why| Err(DiskError::Untraced { pid: self.pid, why });
            if let Ok(Some(status)) = self.tracer.try_wait() {
                let stderr = self.tracer.stderr.take().map(std::io::read_to_string);
                let stderr = stderr.and_then(Result::ok).unwrap_or_default();
                return untraced(format!("strace exited with {status}: {}", stderr.trim()));
            }
            match tracer_pids(self.pid) {
                Some(tracers) if tracers.iter().all(|tracer| *tracer == self.tracer.id()) => {
                    return Ok(());
                }
                None => return untraced("the process has exited".into()),
                Some(_) if began.elapsed() > ATTACH_TIMEOUT => {
                    return untraced("strace did not attach in time".into());
                }
                Some(_) => thread::sleep(POLL_INTERVAL),
            }
        }
    }

    /// Terminates the tracer, which leaves the traced process running.
    fn detach(&mut self) -> Result<(), DiskError> {
        let failed = |source| DiskError::Io { path: "strace".into(), source };
        let began = Instant::now();
        let pid = i32::try_from(self.tracer.id()).ok().and_then(Pid::from_raw);
        while self.tracer.try_wait().map_err(failed)?.is_none() {
            match pid {
                Some(pid) if began.elapsed() < ATTACH_TIMEOUT => {
                    // The tracer has not been reaped, so its id cannot have been reused.
                    let _ = kill_process(pid, Signal::TERM);
                }
                _ => self.tracer.kill().map_err(failed)?,
            }
            thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }
}

impl Drop for FsyncInjector {
    fn drop(&mut self) {
        if self.detach().is_err() {
            let _ = self.tracer.kill();
            let _ = self.tracer.wait();
        }
    }
}

/// Returns the id of each thread's tracer (0 if untraced), or `None` if the process has exited.
fn tracer_pids(pid: u32) -> Option<Vec<u32>> {
    let threads = fs::read_dir(format!("/proc/{pid}/task")).ok()?;
    let tracers = threads.filter_map(|thread| {
        let status = fs::read_to_string(thread.ok()?.path().join("status")).ok()?;
        status.lines().find_map(|line| line.strip_prefix("TracerPid:"))?.trim().parse().ok()
    });
    Some(tracers.collect())
}
