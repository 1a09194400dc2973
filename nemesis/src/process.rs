//! Processes of nodes. They are started, killed and restarted, and none outlives the harness.
//!
//! A node has a pipe as its standard input and must exit when the pipe is closed. That happens
//! however the harness ends, which no signal handler or destructor can guarantee. Dropping a
//! [`NodeProcess`] kills the process at once.

use std::ffi::OsString;
use std::fs::OpenOptions;
use std::io;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Rlimit, Signal, kill_process};
use tokio::io::AsyncWriteExt;
use tokio::process::ChildStdin;
use tokio::task::JoinSet;

use crate::child::{Child, Environment};
use crate::journal::{CleanupJournal, Holding, Identity, JournalEntry, JournalError};
use crate::namespace::Namespace;
use crate::node_fault::Percent;
use crate::nodes::Node;

/// A throttled process runs and is paused once in this time.
const THROTTLE_PERIOD: Duration = Duration::from_millis(100);

/// How long to wait for a process to stop. One that waits for a frozen disk does not react, but
/// does nothing either.
const NOTICE_LIMIT: Duration = Duration::from_secs(5);

/// How a node is started, the first time and every time after.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Launch {
    /// The program.
    pub program: PathBuf,
    /// Its arguments.
    pub args: Vec<OsString>,
    /// The directory of its data. Nobody else writes there while the node runs.
    pub data: PathBuf,
    /// The file that its standard output and standard error are appended to.
    pub log: PathBuf,
}

/// An error with the process of a node.
#[derive(Debug, thiserror::Error)]
pub enum ProcessError {
    /// The log cannot be written.
    #[error("{node}: cannot open its log {}: {source}", path.display())]
    Log {
        /// The node.
        node: Node,
        /// The log.
        path: PathBuf,
        /// The error of the system.
        source: io::Error,
    },
    /// The process cannot be started.
    #[error("{node}: cannot start {}: {source}", program.display())]
    Start {
        /// The node.
        node: Node,
        /// The program.
        program: PathBuf,
        /// The error of the system.
        source: io::Error,
    },
    /// The start cannot be written into the journal. The process is killed.
    #[error(transparent)]
    JournalEntry(#[from] JournalError),
    /// The process can neither be stopped nor waited for.
    #[error("{node}: cannot end its process: {source}")]
    End {
        /// The node.
        node: Node,
        /// The error of the system.
        source: io::Error,
    },
}

/// The process of a node: running, or stopped and ready to be restarted.
#[derive(Debug)]
pub struct NodeProcess {
    node: Node,
    launch: Launch,
    environment: Environment,
    /// The journal that names the process.
    journal: CleanupJournal,
    child: Child,
    /// Dropped after the child, which kills the process.
    entry: JournalEntry,
    /// The pipe to the process, which ends when this is dropped.
    life_line: Option<ChildStdin>,
    /// The task that pauses a throttled process again and again. Dropping it ends the task.
    throttle: JoinSet<()>,
    /// Whether the current process was paused and not continued.
    is_paused: bool,
    /// The limit of the process's memory before it was squeezed.
    squeezed: Option<Rlimit>,
    /// The namespace that has the node's other processes.
    namespace: Option<Namespace>,
    /// The exit status, once the process has been reaped.
    status: Option<ExitStatus>,
    /// Whether the exit of the process was requested, or has been reported already.
    is_exit_known: AtomicBool,
}

impl NodeProcess {
    /// Starts a node. Must be called within a tokio runtime with I/O enabled.
    ///
    /// # Errors
    /// When the log cannot be opened or the program cannot be run.
    pub fn start(node: Node, launch: Launch) -> Result<Self, ProcessError> {
        Self::start_under(node, launch, &CleanupJournal::none())
    }

    /// Starts a node and writes it into the journal, so that [`heal`](crate::heal) can stop it if
    /// this process is killed.
    ///
    /// # Errors
    /// As [`NodeProcess::start`], or when the journal cannot be written.
    pub fn start_under(
        node: Node,
        launch: Launch,
        journal: &CleanupJournal,
    ) -> Result<Self, ProcessError> {
        Self::new(node, launch, Environment::default(), journal)
    }

    /// Starts a node in `environment`.
    #[cfg(target_os = "linux")]
    pub(crate) fn start_in(
        node: Node,
        launch: Launch,
        environment: Environment,
    ) -> Result<Self, ProcessError> {
        Self::new(node, launch, environment, &CleanupJournal::none())
    }

    fn new(
        node: Node,
        launch: Launch,
        environment: Environment,
        journal: &CleanupJournal,
    ) -> Result<Self, ProcessError> {
        let (child, life_line, entry) = spawn(node, &launch, &environment, journal)?;
        let journal = journal.clone();
        Ok(NodeProcess {
            node,
            launch,
            environment,
            journal,
            child,
            entry,
            life_line,
            throttle: JoinSet::new(),
            is_paused: false,
            squeezed: None,
            namespace: None,
            status: None,
            is_exit_known: AtomicBool::new(false),
        })
    }

    /// Makes SIGKILL, SIGSTOP and SIGCONT reach every process in `namespace`.
    pub(crate) fn set_namespace(&mut self, namespace: Option<Namespace>) {
        self.namespace = namespace;
    }

    /// Waits until the other processes of a killed node have exited and released their ports and files.
    pub(crate) async fn wait_for_others(&self) {
        let began = Instant::now();
        while self.namespace.as_ref().is_some_and(Namespace::kill) && began.elapsed() < NOTICE_LIMIT
        {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    }

    /// How the process is started.
    pub fn launch(&self) -> &Launch {
        &self.launch
    }

    /// The node that the process belongs to.
    pub fn node(&self) -> Node {
        self.node
    }

    /// The process id. `None` once the process has ended and that was noticed.
    pub fn pid(&self) -> Option<u32> {
        self.child.id()
    }

    /// The exit status, if the process has ended.
    ///
    /// # Errors
    /// When the system does not tell.
    pub fn exited(&mut self) -> Result<Option<ExitStatus>, ProcessError> {
        let exited = self.child.try_wait().map_err(|source| self.failed(source))?;
        if exited.is_some() {
            // From now on another process may have the same id.
            self.throttle.abort_all();
        }
        self.status = exited;
        Ok(exited)
    }

    /// Returns the exit status, once, if the process has exited although nobody asked it to.
    pub(crate) fn take_unrequested_exit(&self) -> Option<ExitStatus> {
        let status = self.status.or_else(|| self.child.peek_exit())?;
        (!self.is_exit_known.swap(true, Ordering::Relaxed)).then_some(status)
    }

    /// Records whether the caller has caused the exit of the current process.
    pub(crate) fn set_exit_requested(&mut self, is_requested: bool) {
        *self.is_exit_known.get_mut() = is_requested;
    }

    /// Pauses the process by SIGSTOP and waits until it has stopped: on a busy machine that takes a
    /// while. Throttling ends. Returns whether it was running.
    ///
    /// # Errors
    /// When the signal cannot be sent.
    pub async fn pause(&mut self) -> Result<bool, ProcessError> {
        self.throttle.shutdown().await;
        let Some(pid) = self.running()? else { return Ok(false) };
        let others = self.namespace.clone();
        stop_all(pid, others.as_ref()).map_err(|error| self.failed(error))?;
        self.is_paused = true;
        let began = Instant::now();
        let is_running = |child: &Child| {
            !child.has_stopped() || others.as_ref().is_some_and(Namespace::is_running)
        };
        while is_running(&self.child) && self.exited()?.is_none() && began.elapsed() < NOTICE_LIMIT
        {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        Ok(true)
    }

    /// Whether the process was paused and has not been continued.
    #[cfg(target_os = "linux")]
    pub(crate) fn is_paused(&self) -> bool {
        self.is_paused
    }

    /// Continues the process by SIGCONT. Returns whether there is one.
    ///
    /// # Errors
    /// When the signal cannot be sent.
    pub fn resume(&mut self) -> Result<bool, ProcessError> {
        self.is_paused = false;
        self.namespace.iter().for_each(Namespace::resume);
        self.signal(Signal::CONT)
    }

    /// Limits the process to this share of the processor's time, by SIGSTOP and SIGCONT, until
    /// [`NodeProcess::free`]. Returns whether it is running. Must be called within a tokio runtime.
    ///
    /// # Errors
    /// When the system does not tell whether it is running.
    pub fn throttle(&mut self, share: Percent) -> Result<bool, ProcessError> {
        let Some(pid) = self.running()? else { return Ok(false) };
        self.throttle.abort_all();
        self.is_paused = false;
        let others = self.namespace.clone();
        self.throttle.spawn(async move {
            let runs = THROTTLE_PERIOD * u32::from(share.get().min(100)) / 100;
            // An error means that the process has ended.
            while kill_process(pid, Signal::CONT).is_ok() {
                others.iter().for_each(Namespace::resume);
                tokio::time::sleep(runs).await;
                if stop_all(pid, others.as_ref()).is_err() {
                    return;
                }
                tokio::time::sleep(THROTTLE_PERIOD - runs).await;
            }
        });
        Ok(true)
    }

    /// Lets the process allocate no more memory (Linux: `RLIMIT_DATA`) until [`NodeProcess::free`].
    /// Returns whether it is running.
    ///
    /// # Errors
    /// When the limit cannot be set.
    pub fn squeeze(&mut self) -> Result<bool, ProcessError> {
        let Some(pid) = self.running()? else { return Ok(false) };
        let before = limit_memory(pid, None).map_err(|source| self.failed(source))?;
        self.squeezed.get_or_insert(before);
        Ok(true)
    }

    /// Ends the limits on time and memory, and continues the process. Returns whether there is one.
    ///
    /// # Errors
    /// When the limit cannot be removed or the signal cannot be sent.
    pub async fn free(&mut self) -> Result<bool, ProcessError> {
        self.unsqueeze()?;
        self.unthrottle().await
    }

    /// Ends the limit on time, and continues the process. Returns whether there is one.
    pub(crate) async fn unthrottle(&mut self) -> Result<bool, ProcessError> {
        // The task is waited for, so that it does not stop the process once more.
        self.throttle.shutdown().await;
        self.resume()
    }

    /// Ends the limit on memory.
    pub(crate) fn unsqueeze(&mut self) -> Result<(), ProcessError> {
        let before = self.squeezed.take();
        if let (Some(pid), Some(before)) = (self.running()?, before) {
            limit_memory(pid, Some(before)).map_err(|source| self.failed(source))?;
        }
        Ok(())
    }

    /// Asks the process to end by SIGTERM. Returns whether there is one.
    ///
    /// # Errors
    /// When the signal cannot be sent.
    pub fn terminate(&mut self) -> Result<bool, ProcessError> {
        self.signal(Signal::TERM)
    }

    fn signal(&mut self, signal: Signal) -> Result<bool, ProcessError> {
        let Some(pid) = self.running()? else { return Ok(false) };
        kill_process(pid, signal).map_err(|error| self.failed(error.into()))?;
        Ok(true)
    }

    /// The id of the process, if it is running. The child is not waited for meanwhile, so the id
    /// stays its own.
    fn running(&mut self) -> Result<Option<Pid>, ProcessError> {
        if self.exited()?.is_some() {
            return Ok(None);
        }
        Ok(self.pid().and_then(|pid| Pid::from_raw(i32::try_from(pid).ok()?)))
    }

    /// Sends a line to the standard input of the process and does not wait for an answer. Returns
    /// whether there is a process.
    ///
    /// # Errors
    /// When the line cannot be written although the process is running.
    pub async fn tell(&mut self, line: &str) -> Result<bool, ProcessError> {
        if self.exited()?.is_some() {
            return Ok(false);
        }
        let Some(life_line) = &mut self.life_line else { return Ok(false) };
        match life_line.write_all(format!("{line}\n").as_bytes()).await {
            // The process has just ended.
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(false),
            Err(error) => Err(self.failed(error)),
            Ok(()) => Ok(true),
        }
    }

    /// Waits for the end of the process.
    ///
    /// # Errors
    /// When the system does not tell how it ended.
    pub async fn wait(&mut self) -> Result<ExitStatus, ProcessError> {
        self.throttle.shutdown().await;
        let status = self.child.wait().await.map_err(|source| self.failed(source))?;
        self.status = Some(status);
        Ok(status)
    }

    /// Sends SIGKILL and does not wait. Does nothing if the process has ended.
    ///
    /// # Errors
    /// When the signal cannot be sent.
    pub fn start_kill(&mut self) -> Result<(), ProcessError> {
        if self.exited()?.is_some() {
            return Ok(());
        }
        self.set_exit_requested(true);
        if let Some(namespace) = &self.namespace {
            namespace.kill();
        }
        self.child.start_kill().map_err(|source| self.failed(source))
    }

    /// Kills the process and waits until it is gone. Returns how it ended, also if that was before.
    ///
    /// # Errors
    /// When the signal cannot be sent.
    pub async fn kill(&mut self) -> Result<ExitStatus, ProcessError> {
        self.start_kill()?;
        self.wait().await
    }

    /// Asks the process to end by closing its standard input, and kills it after `grace`. Returns
    /// when it is gone.
    ///
    /// # Errors
    /// When the process can neither be waited for nor killed.
    pub async fn stop(&mut self, grace: Duration) -> Result<ExitStatus, ProcessError> {
        self.start_stop().await?;
        self.wait_or_kill(grace).await
    }

    /// Asks the process to end by closing its standard input, and does not wait. A paused process
    /// is continued first.
    ///
    /// # Errors
    /// When the process cannot be continued.
    pub async fn start_stop(&mut self) -> Result<(), ProcessError> {
        self.free().await?;
        self.life_line = None;
        Ok(())
    }

    /// Waits for the end of the process, and kills it after `grace`.
    ///
    /// # Errors
    /// When the process can neither be waited for nor killed.
    pub async fn wait_or_kill(&mut self, grace: Duration) -> Result<ExitStatus, ProcessError> {
        match tokio::time::timeout(grace, self.wait()).await {
            Ok(ended) => ended,
            Err(_) => self.kill().await,
        }
    }

    /// Starts the process again with the same command line. If it is running, it is killed first.
    ///
    /// # Errors
    /// When the process cannot be killed or started. It is then down and can be restarted later.
    pub async fn restart(&mut self) -> Result<(), ProcessError> {
        self.kill().await?;
        (self.is_paused, self.squeezed) = (false, None);
        (self.child, self.life_line, self.entry) =
            spawn(self.node, &self.launch, &self.environment, &self.journal)?;
        self.status = None;
        self.set_exit_requested(false);
        Ok(())
    }

    fn failed(&self, source: io::Error) -> ProcessError {
        ProcessError::End { node: self.node, source }
    }
}

/// Sends SIGSTOP to `first` and to the processes in `others`.
fn stop_all(first: Pid, others: Option<&Namespace>) -> io::Result<()> {
    kill_process(first, Signal::STOP)?;
    if let Some(others) = others {
        others.stop();
    }
    Ok(())
}

/// Limits the memory that a process can write to: to what it has, or to `limit`. Returns the old
/// limit.
#[cfg(target_os = "linux")]
fn limit_memory(pid: Pid, limit: Option<Rlimit>) -> io::Result<Rlimit> {
    use rustix::process::{Resource, prlimit};
    // Memory above the limit stays. The limit is 1, not 0, because Linux takes 0 for no limit on
    // mappings (`may_expand_vm`, for Valgrind).
    let limit = limit.unwrap_or(Rlimit { current: Some(1), maximum: None });
    Ok(prlimit(Some(pid), Resource::Data, limit)?)
}

#[cfg(not(target_os = "linux"))]
fn limit_memory(_: Pid, _: Option<Rlimit>) -> io::Result<Rlimit> {
    Err(io::Error::new(io::ErrorKind::Unsupported, "memory can be limited on Linux only"))
}

fn spawn(
    node: Node,
    launch: &Launch,
    environment: &Environment,
    journal: &CleanupJournal,
) -> Result<(Child, Option<ChildStdin>, JournalEntry), ProcessError> {
    let failed = |source| ProcessError::Log { node, path: launch.log.clone(), source };
    let log = OpenOptions::new().create(true).append(true).open(&launch.log).map_err(failed)?;
    let errors = log.try_clone().map_err(failed)?;
    let mut command: Command = environment.command(launch);
    command.stdin(Stdio::piped()).stdout(log).stderr(errors);
    // A killed harness may not have written the id of the process yet. Then it is found by this.
    command.envs(journal.mark());
    // In its own process group, Ctrl-C on the terminal does not reach it: the harness stops it in
    // order.
    #[cfg(unix)]
    command.process_group(0);
    let (child, input) = environment.spawn(command).map_err(|source| ProcessError::Start {
        node,
        program: launch.program.clone(),
        source,
    })?;
    let identity = Identity::of(child.id().unwrap_or_default());
    let entry = journal.take(Holding::Process { of: node.to_string(), identity })?;
    Ok((child, input, entry))
}
