//! Starts, signals and restarts node processes, and ensures that none outlives the harness.
//!
//! A node's standard input is a pipe, and the node must exit when that pipe is closed. The kernel
//! closes it however the harness exits, which no signal handler or destructor can guarantee.
//! Dropping a [`NodeProcess`] kills the process immediately.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::OpenOptions;
use std::io;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use rustix::io::Errno;
use rustix::process::{Pid, Rlimit, Signal, kill_process};
use tokio::io::AsyncWriteExt;
use tokio::process::ChildStdin;
use tokio::task::JoinSet;

use crate::inject::processes::child::{Child, LogCopier, SpawnEnvironment};
use crate::inject::processes::guest::{Guest, GuestCommand, Guests};
use crate::inject::processes::version::VersionSwitch;
use crate::language::fault::node_fault::Percent;
use crate::language::nodes::Node;
use crate::os::journal::identity::Identity;
use crate::os::journal::{CleanupJournal, JournalEntry, JournalError, Resource};
use crate::os::process_set::{ProcessSet, has_released_files};

/// Length of one run-and-pause cycle of a throttled process.
const THROTTLE_PERIOD: Duration = Duration::from_millis(100);

/// Timeout for a process to react to SIGSTOP or SIGKILL. A process blocked on a frozen disk does
/// not react, but makes no progress either.
const SIGNAL_TIMEOUT: Duration = Duration::from_secs(5);

/// The command line and paths with which a node is started and restarted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Launch {
    /// The path of the binary.
    pub program: PathBuf,
    /// The command-line arguments.
    pub args: Vec<OsString>,
    /// The node's data directory. Nothing else writes to it while the node is running.
    pub data: PathBuf,
    /// The file to which standard output and standard error are appended.
    pub log: PathBuf,
}

/// An error from managing a node's process.
#[derive(Debug, thiserror::Error)]
pub enum ProcessError {
    /// The log file cannot be opened.
    #[error("{node}: cannot open its log {}: {source}", path.display())]
    Log {
        /// The node.
        node: Node,
        /// The path of the log file.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The process cannot be started.
    #[error("{node}: cannot start {}: {source}", program.display())]
    Start {
        /// The node.
        node: Node,
        /// The path of the binary.
        program: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The process cannot be recorded in the clean-up journal, so it has been killed.
    #[error(transparent)]
    JournalEntry(#[from] JournalError),
    /// Signalling, limiting or waiting for the process failed.
    #[error("{node}: cannot control its process: {source}")]
    End {
        /// The node.
        node: Node,
        /// The underlying I/O error.
        source: io::Error,
    },
}

/// The version of a node's program that is not running.
#[derive(Debug)]
pub(crate) struct OtherVersion {
    pub(crate) launch: Launch,
    pub(crate) environment: SpawnEnvironment,
    pub(crate) switch: VersionSwitch,
}

/// The process of a node, either running or stopped and ready to be restarted.
#[derive(Debug)]
pub struct NodeProcess {
    node: Node,
    launch: Launch,
    environment: SpawnEnvironment,
    /// Set if the node can be upgraded.
    pub(crate) other_version: Option<OtherVersion>,
    /// The clean-up journal in which the process is recorded.
    journal: CleanupJournal,
    child: Child,
    log_copier: LogCopier,
    /// The process's entry in the clean-up journal. Declared after `child`, so that on drop the
    /// process is killed before the entry is released.
    entry: JournalEntry,
    /// The pipe to the process's standard input. Closing it makes the process exit.
    stdin_pipe: Option<ChildStdin>,
    /// The task that repeatedly pauses a throttled process. Dropping it aborts the task.
    throttle: JoinSet<()>,
    /// Whether the current process is paused.
    is_paused: bool,
    /// The original memory limit, while an out-of-memory fault is active.
    original_memory_limit: Option<Rlimit>,
    /// All processes on the node's host.
    host_processes: Option<ProcessSet>,
    /// The node's processes that were killed with the current one, if that was killed.
    killed: Option<BTreeSet<i32>>,
    /// The exit status, once the process has been reaped.
    status: Option<ExitStatus>,
    /// Whether the process's exit needs no report, because the harness caused it or has already
    /// reported it.
    is_exit_known: AtomicBool,
    pub(crate) guests: Guests,
}

impl NodeProcess {
    /// Starts a node. Must be called within a tokio runtime with I/O enabled.
    ///
    /// # Errors
    /// Fails if the log cannot be opened or the binary cannot be run.
    pub fn start(node: Node, launch: Launch) -> Result<Self, ProcessError> {
        Self::start_with_journal(node, launch, &CleanupJournal::none())
    }

    /// Starts a node and records it in `journal`, so that [`heal`](crate::inject::heal::heal) can stop it if the
    /// current process is killed.
    ///
    /// # Errors
    /// Fails like [`NodeProcess::start`], or if the journal cannot be written.
    pub fn start_with_journal(
        node: Node,
        launch: Launch,
        journal: &CleanupJournal,
    ) -> Result<Self, ProcessError> {
        Self::new(node, launch, SpawnEnvironment::default(), journal)
    }

    /// Starts a node with the isolation and ptrace supervisor given by `environment`.
    #[cfg(target_os = "linux")]
    pub(crate) fn start_in(
        node: Node,
        launch: Launch,
        environment: SpawnEnvironment,
    ) -> Result<Self, ProcessError> {
        Self::new(node, launch, environment, &CleanupJournal::none())
    }

    fn new(
        node: Node,
        launch: Launch,
        environment: SpawnEnvironment,
        journal: &CleanupJournal,
    ) -> Result<Self, ProcessError> {
        let (child, stdin_pipe, entry, log_copier) =
            spawn_node(node, &launch, &environment, journal)?;
        let journal = journal.clone();
        Ok(NodeProcess {
            node,
            launch,
            host_processes: environment.host_processes(),
            environment,
            other_version: None,
            journal,
            child,
            log_copier,
            entry,
            stdin_pipe,
            throttle: JoinSet::new(),
            is_paused: false,
            original_memory_limit: None,
            killed: None,
            status: None,
            is_exit_known: AtomicBool::new(false),
            guests: Guests::default(),
        })
    }

    /// Makes SIGKILL, SIGSTOP and SIGCONT reach all `processes`.
    pub(crate) fn set_host_processes(&mut self, processes: Option<ProcessSet>) {
        self.host_processes = processes;
    }

    /// Whether the node runs its image's entry point, so that its other processes end with the first
    /// one. The kernel has ended them by then only if the first is a process 1.
    pub(crate) fn is_container(&self) -> bool {
        self.environment.is_container()
    }

    /// Whether the current process was sent SIGKILL, together with the node's other processes.
    pub(crate) fn was_killed(&self) -> bool {
        self.killed.is_some()
    }

    /// Kills the node's remaining processes, and waits until they have released their ports and
    /// files.
    pub(crate) async fn wait_for_host_processes(&mut self) {
        let (began, mut exiting) = (Instant::now(), self.killed.take().unwrap_or_default());
        loop {
            exiting.extend(self.host_processes.iter().flat_map(ProcessSet::kill));
            exiting.retain(|pid| !has_released_files(*pid));
            if exiting.is_empty() || began.elapsed() >= SIGNAL_TIMEOUT {
                return;
            }
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    }

    /// Whether the process has entered the node's host, which takes a moment after its start.
    /// Faults find a node's processes by their host, and miss one that is still outside.
    fn is_on_host(&self, pid: u32) -> bool {
        self.host_processes.iter().all(|host| host.contains_process(&pid.to_string()))
    }

    /// Starts `command` inside the node. Returns `None` if the node is starting, paused or has exited.
    pub(crate) fn start_guest(&self, command: &GuestCommand) -> io::Result<Option<Guest>> {
        let has_exited = || self.status.or_else(|| self.child.peek_exit()).is_some();
        if self.is_paused || has_exited() {
            return Ok(None);
        }
        let Some(pid) = self.pid().filter(|pid| self.is_on_host(*pid)) else {
            return Ok(None);
        };
        match Guest::start_in(&self.environment, Some(pid), command) {
            Ok(guest) => {
                self.guests.add(&guest);
                Ok(Some(guest))
            }
            // An exiting process leaves its namespaces before it has an exit status.
            Err(_) if has_exited() || !self.is_on_host(pid) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Returns the settings with which the process is started.
    pub fn launch(&self) -> &Launch {
        &self.launch
    }

    /// Returns the node that the process belongs to.
    pub fn node(&self) -> Node {
        self.node
    }

    /// Returns the process id, or `None` once the process has been reaped.
    pub fn pid(&self) -> Option<u32> {
        self.child.id()
    }

    /// Returns the exit status if the process has exited.
    ///
    /// # Errors
    /// Fails if the status cannot be queried.
    pub fn exited(&mut self) -> Result<Option<ExitStatus>, ProcessError> {
        let exited = self.child.try_wait().map_err(|source| self.control_error(source))?;
        if exited.is_some() {
            // The id may be reused from here on, so stop signalling it.
            self.throttle.abort_all();
        }
        if exited.is_some() && self.status.is_none() {
            self.log_copier.catch_up();
        }
        self.status = exited;
        Ok(exited)
    }

    /// Returns `true` if the process has exited, or does so within 100 ms.
    pub(crate) async fn exits_soon(&mut self) -> Result<bool, ProcessError> {
        let began = Instant::now();
        while self.exited()?.is_none() && began.elapsed() < Duration::from_millis(100) {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        Ok(self.status.is_some())
    }

    /// Returns the exit status if the process has exited unexpectedly. Each exit is returned only
    /// once.
    pub(crate) fn take_unrequested_exit(&self) -> Option<ExitStatus> {
        let status = self.status.or_else(|| self.child.peek_exit())?;
        let is_new = !self.is_exit_known.swap(true, Ordering::Relaxed);
        is_new.then(|| self.log_copier.catch_up()).map(|()| status)
    }

    /// Records whether the caller has caused the exit of the current process.
    pub(crate) fn set_exit_requested(&mut self, is_requested: bool) {
        *self.is_exit_known.get_mut() = is_requested;
    }

    /// Pauses the process with SIGSTOP and waits until it has stopped, which can be slow on a busy
    /// machine. Cancels any throttling. Returns whether the process was running.
    ///
    /// # Errors
    /// Fails if the signal cannot be sent.
    pub async fn pause(&mut self) -> Result<bool, ProcessError> {
        self.throttle.shutdown().await;
        let Some(pid) = self.running_pid()? else { return Ok(false) };
        let others = self.host_processes.clone();
        if self.unless_gone(send_sigstop_to_all(pid, others.as_ref()))?.is_none() {
            return Ok(false);
        }
        self.is_paused = true;
        let began = Instant::now();
        let is_running = |child: &Child| {
            !child.has_stopped() || others.as_ref().is_some_and(ProcessSet::is_running)
        };
        while is_running(&self.child)
            && self.exited()?.is_none()
            && began.elapsed() < SIGNAL_TIMEOUT
        {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        Ok(true)
    }

    /// Returns `true` if the process is paused.
    #[cfg(target_os = "linux")]
    pub(crate) fn is_paused(&self) -> bool {
        self.is_paused
    }

    /// Resumes the process with SIGCONT. Returns `false` if it has exited.
    ///
    /// # Errors
    /// Fails if the signal cannot be sent.
    pub fn resume(&mut self) -> Result<bool, ProcessError> {
        self.is_paused = false;
        self.host_processes.iter().for_each(ProcessSet::resume);
        self.send_signal(Signal::CONT)
    }

    /// Limits the process to `share` of the CPU time by alternating SIGSTOP and SIGCONT, until
    /// [`NodeProcess::lift_limits`] is called. Returns `false` if it has exited. Must be called
    /// within a tokio runtime.
    ///
    /// # Errors
    /// Fails if the status of the process cannot be queried.
    pub(crate) fn throttle(&mut self, share: Percent) -> Result<bool, ProcessError> {
        let Some(pid) = self.running_pid()? else { return Ok(false) };
        self.throttle.abort_all();
        self.is_paused = false;
        let others = self.host_processes.clone();
        self.throttle.spawn(async move {
            let run_time = THROTTLE_PERIOD * u32::from(share.get().min(100)) / 100;
            // An error means that the process has exited.
            while kill_process(pid, Signal::CONT).is_ok() {
                others.iter().for_each(ProcessSet::resume);
                tokio::time::sleep(run_time).await;
                if send_sigstop_to_all(pid, others.as_ref()).is_err() {
                    return;
                }
                tokio::time::sleep(THROTTLE_PERIOD - run_time).await;
            }
        });
        Ok(true)
    }

    /// Prevents the process from allocating more memory (`RLIMIT_DATA` on Linux) until
    /// [`NodeProcess::lift_limits`] is called. Returns `false` if it has exited.
    ///
    /// # Errors
    /// Fails if the limit cannot be set.
    pub fn limit_memory(&mut self) -> Result<bool, ProcessError> {
        let Some(pid) = self.running_pid()? else { return Ok(false) };
        let Some(before) = self.unless_gone(limit_memory(pid, None))? else { return Ok(false) };
        self.original_memory_limit.get_or_insert(before);
        Ok(true)
    }

    /// Lifts the CPU and memory limits and resumes the process. Returns `false` if it has exited.
    ///
    /// # Errors
    /// Fails if the memory limit cannot be lifted or the signal cannot be sent.
    pub async fn lift_limits(&mut self) -> Result<bool, ProcessError> {
        self.lift_memory_limit()?;
        self.unthrottle().await
    }

    /// Lifts the CPU limit and resumes the process. Returns `false` if it has exited.
    pub(crate) async fn unthrottle(&mut self) -> Result<bool, ProcessError> {
        // Wait for the task to finish, so that it cannot stop the process again.
        self.throttle.shutdown().await;
        self.resume()
    }

    /// Lifts the memory limit.
    pub(crate) fn lift_memory_limit(&mut self) -> Result<(), ProcessError> {
        let before = self.original_memory_limit.take();
        if let (Some(pid), Some(before)) = (self.running_pid()?, before) {
            self.unless_gone(limit_memory(pid, Some(before)))?;
        }
        Ok(())
    }

    /// Sends SIGTERM, or the stop signal of the node's container. Returns `false` if the process has
    /// already exited.
    ///
    /// # Errors
    /// Fails if the signal cannot be sent.
    pub(crate) fn terminate(&mut self) -> Result<bool, ProcessError> {
        self.send_signal(self.environment.stop_signal())
    }

    /// Returns the time that the node's container asks for to shut down, if it does.
    pub(crate) fn stop_grace_period(&self) -> Option<Duration> {
        self.environment.stop_grace_period()
    }

    fn send_signal(&mut self, signal: Signal) -> Result<bool, ProcessError> {
        let Some(pid) = self.running_pid()? else { return Ok(false) };
        let sent = kill_process(pid, signal).map_err(io::Error::from);
        Ok(self.unless_gone(sent)?.is_some())
    }

    /// Returns the result of a system call on the process, or `None` if the process is gone. A
    /// tracer reaps a process a moment before it publishes the exit status.
    fn unless_gone<T>(&self, result: io::Result<T>) -> Result<Option<T>, ProcessError> {
        match result {
            Ok(value) => Ok(Some(value)),
            Err(error) if Errno::from_io_error(&error) == Some(Errno::SRCH) => Ok(None),
            Err(error) => Err(self.control_error(error)),
        }
    }

    /// Returns the process id if the process is running. The id cannot be reused until the child is
    /// reaped.
    fn running_pid(&mut self) -> Result<Option<Pid>, ProcessError> {
        if self.exited()?.is_some() {
            return Ok(None);
        }
        Ok(self.pid().and_then(|pid| Pid::from_raw(i32::try_from(pid).ok()?)))
    }

    /// Writes `line` to the process's standard input without waiting for a response. Returns
    /// `false` if the process has exited or its input is closed.
    ///
    /// # Errors
    /// Fails if the process is running but the write fails.
    pub(crate) async fn send_line(&mut self, line: &str) -> Result<bool, ProcessError> {
        if self.exited()?.is_some() {
            return Ok(false);
        }
        let Some(stdin_pipe) = &mut self.stdin_pipe else { return Ok(false) };
        match stdin_pipe.write_all(format!("{line}\n").as_bytes()).await {
            // The process has just exited.
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(false),
            Err(error) => Err(self.control_error(error)),
            Ok(()) => Ok(true),
        }
    }

    /// Waits for the process to exit.
    ///
    /// # Errors
    /// Fails if the exit status cannot be obtained.
    pub async fn wait(&mut self) -> Result<ExitStatus, ProcessError> {
        self.throttle.shutdown().await;
        let status = self.child.wait().await.map_err(|source| self.control_error(source))?;
        self.log_copier.catch_up();
        self.status = Some(status);
        Ok(status)
    }

    /// Sends SIGKILL without waiting. Does nothing if the process has exited.
    ///
    /// # Errors
    /// Fails if the signal cannot be sent.
    pub(crate) fn start_kill(&mut self) -> Result<(), ProcessError> {
        if self.exited()?.is_some() {
            return Ok(());
        }
        self.set_exit_requested(true);
        self.killed
            .get_or_insert_default()
            .extend(self.host_processes.iter().flat_map(ProcessSet::kill));
        self.child.start_kill().map_err(|source| self.control_error(source))
    }

    /// Kills the process and waits for it. Returns its exit status, even if it had already exited.
    ///
    /// # Errors
    /// Fails if the signal cannot be sent.
    pub async fn kill(&mut self) -> Result<ExitStatus, ProcessError> {
        self.start_kill()?;
        self.wait().await
    }

    /// Requests a shutdown by closing the process's standard input, and waits for it to exit. Kills
    /// it if it is still running after `grace`.
    ///
    /// # Errors
    /// Fails if the process cannot be waited for or killed.
    pub async fn stop(&mut self, grace: Duration) -> Result<ExitStatus, ProcessError> {
        self.start_stop().await?;
        self.wait_or_kill(grace).await
    }

    /// Requests a shutdown by closing the process's standard input, without waiting. A paused
    /// process is resumed first.
    ///
    /// # Errors
    /// Fails if the process cannot be resumed.
    pub(crate) async fn start_stop(&mut self) -> Result<(), ProcessError> {
        self.lift_limits().await?;
        self.stdin_pipe = None;
        Ok(())
    }

    /// Waits for the process to exit, and kills it if it is still running after `grace`.
    ///
    /// # Errors
    /// Fails if the process cannot be waited for or killed.
    pub(crate) async fn wait_or_kill(
        &mut self,
        grace: Duration,
    ) -> Result<ExitStatus, ProcessError> {
        match tokio::time::timeout(grace, self.wait()).await {
            Ok(ended) => ended,
            Err(_) => self.kill().await,
        }
    }

    /// Restarts the process with the same command line, killing it first if it is running.
    ///
    /// # Errors
    /// Fails if the process cannot be killed or started. The node is then down and can be restarted
    /// later.
    pub async fn restart(&mut self) -> Result<(), ProcessError> {
        self.guests.end();
        self.kill().await?;
        if self.was_killed() || self.is_container() {
            self.wait_for_host_processes().await;
        }
        (self.is_paused, self.original_memory_limit) = (false, None);
        if let Some(other) = self.other_version.as_mut().filter(|other| other.switch.on_start()) {
            std::mem::swap(&mut self.launch, &mut other.launch);
            std::mem::swap(&mut self.environment, &mut other.environment);
        }
        (self.child, self.stdin_pipe, self.entry, self.log_copier) =
            spawn_node(self.node, &self.launch, &self.environment, &self.journal)?;
        self.status = None;
        self.set_exit_requested(false);
        let began = Instant::now();
        while self.pid().is_some_and(|pid| !self.is_on_host(pid))
            && self.child.peek_exit().is_none()
            && began.elapsed() < SIGNAL_TIMEOUT
        {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        Ok(())
    }

    fn control_error(&self, source: io::Error) -> ProcessError {
        ProcessError::End { node: self.node, source }
    }
}

/// Sends SIGSTOP to the process `first`, and to `others`.
fn send_sigstop_to_all(first: Pid, others: Option<&ProcessSet>) -> io::Result<()> {
    kill_process(first, Signal::STOP)?;
    if let Some(others) = others {
        others.stop();
    }
    Ok(())
}

/// Sets the process's data memory limit to `limit`, or forbids further growth if `limit` is `None`.
/// Returns the previous limit.
#[cfg(target_os = "linux")]
fn limit_memory(pid: Pid, limit: Option<Rlimit>) -> io::Result<Rlimit> {
    use rustix::process::{Resource, prlimit};
    // Memory that is already allocated is kept. The limit is 1 because Linux treats 0 as no limit
    // on mappings (`may_expand_vm`, a workaround for Valgrind).
    let limit = limit.unwrap_or(Rlimit { current: Some(1), maximum: None });
    Ok(prlimit(Some(pid), Resource::Data, limit)?)
}

#[cfg(not(target_os = "linux"))]
fn limit_memory(_: Pid, _: Option<Rlimit>) -> io::Result<Rlimit> {
    Err(io::Error::new(io::ErrorKind::Unsupported, "memory can be limited on Linux only"))
}

fn spawn_node(
    node: Node,
    launch: &Launch,
    environment: &SpawnEnvironment,
    journal: &CleanupJournal,
) -> Result<(Child, Option<ChildStdin>, JournalEntry, LogCopier), ProcessError> {
    let failed = |source| ProcessError::Log { node, path: launch.log.clone(), source };
    let log = OpenOptions::new().create(true).append(true).open(&launch.log).map_err(failed)?;
    let (log, log_copier) = environment.output(log).map_err(failed)?;
    let errors = log.try_clone().map_err(failed)?;
    let mut command: Command = environment.command(launch);
    command.stdin(Stdio::piped()).stdout(log).stderr(errors);
    // This environment variable lets `rashomon heal` find the process even if the harness is killed
    // before recording the process id.
    command.envs(journal.mark());
    let cannot_start =
        |source| ProcessError::Start { node, program: launch.program.clone(), source };
    if let Some(exchange) = &environment.exchange {
        command.envs(exchange.on_node_start().map_err(cannot_start)?);
    }
    // A separate process group shields the node from Ctrl-C, so that the harness can shut it down
    // cleanly.
    #[cfg(unix)]
    command.process_group(0);
    let (child, input) = environment.spawn(command, &launch.log).map_err(cannot_start)?;
    let identity = Identity::of(child.id().unwrap_or_default());
    let entry = journal.record(Resource::Process { of: node.to_string(), identity })?;
    Ok((child, input, entry, log_copier))
}
