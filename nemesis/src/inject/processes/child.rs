//! Spawns and waits for child processes, optionally with restricted file access or under a ptrace
//! supervisor.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Command, ExitStatus};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use tokio::process::ChildStdin;
use tokio::sync::watch;

#[cfg(target_os = "linux")]
use crate::inject::hosts::confinement::ConfinedHost;
#[cfg(target_os = "linux")]
use crate::inject::hosts::confinement::watcher::Watcher;
#[cfg(target_os = "linux")]
use crate::inject::hosts::loopback::host::LoopbackHost;
use crate::inject::processes::crash_signal::CrashSignal;
use crate::inject::processes::guest::GuestCommand;
use crate::inject::processes::process::Launch;
#[cfg(target_os = "linux")]
use crate::inject::supervisor::Supervisor;
use crate::os::exchange::Exchange;
use crate::os::process_set::ProcessSet;
#[cfg(target_os = "linux")]
use crate::os::thread::on_thread;

/// The isolation (network namespace and read-only file system) and the ptrace supervisor with which
/// a node's processes start. Both are optional.
#[derive(Debug, Default)]
pub(crate) struct SpawnEnvironment {
    #[cfg(target_os = "linux")]
    pub(crate) host: Option<ConfinedHost>,
    /// The node's host, if there are no namespaces.
    #[cfg(target_os = "linux")]
    pub(crate) loopback: Option<LoopbackHost>,
    #[cfg(target_os = "linux")]
    pub(crate) supervisor: Option<Supervisor>,
    /// The directory through which the node sends assertions.
    pub(crate) exchange: Option<Exchange>,
    pub(crate) log_filter: Option<LogFilter>,
}

/// A function that returns the writer through which a node's output reaches its log file.
pub(crate) type LogFilter = fn(File) -> Box<dyn Write + Send>;

impl SpawnEnvironment {
    /// Returns the processes that this environment starts, if it can tell them without a namespace.
    pub(crate) fn host_processes(&self) -> Option<ProcessSet> {
        #[cfg(target_os = "linux")]
        if let Some(loopback) = &self.loopback {
            return Some(loopback.processes());
        }
        None
    }

    /// Whether the node runs its image's entry point.
    pub(crate) fn is_container(&self) -> bool {
        #[cfg(target_os = "linux")]
        if let Some(host) = &self.host {
            return host.is_container();
        }
        false
    }

    /// Returns the signal that asks the node to shut down.
    pub(crate) fn stop_signal(&self) -> Signal {
        #[cfg(target_os = "linux")]
        if let Some(host) = &self.host {
            return host.stop_signal();
        }
        Signal::TERM
    }

    /// Returns the time that the node's container asks for to shut down, if it does.
    pub(crate) fn stop_grace_period(&self) -> Option<std::time::Duration> {
        #[cfg(target_os = "linux")]
        if let Some(host) = &self.host {
            return host.stop_grace_period();
        }
        None
    }

    pub(crate) fn command(&self, launch: &Launch) -> Command {
        let mut command = Command::new(&launch.program);
        command.args(&launch.args);
        #[cfg(target_os = "linux")]
        match (self.host.as_ref().filter(|it| it.has_image()), &self.supervisor) {
            (Some(host), supervisor) => {
                host.confinement.configure_first(&mut command);
                if supervisor.is_some() {
                    Supervisor::wait_for_tracer(&mut command);
                }
            }
            (None, Some(_)) => return Supervisor::command(&launch.program, &launch.args),
            (None, None) => {}
        }
        command
    }

    /// Returns the file to which the node writes its output, which ends up in `log`. It is a pipe if
    /// the log has a filter. A container always gets one, as in Docker: any of its users may open
    /// `/dev/stdout`, and that truncates nothing.
    pub(crate) fn output(&self, log: File) -> io::Result<(File, LogCopier)> {
        let mut log: Box<dyn Write + Send> = match self.log_filter {
            Some(filter) => filter(log),
            None if self.is_container() => Box::new(log),
            None => return Ok((log, LogCopier(None))),
        };
        let (mut reader, writer) = io::pipe()?;
        #[cfg(target_os = "linux")]
        rustix::fs::fchmod(&writer, rustix::fs::Mode::from_raw_mode(0o666))?;
        // Keep reading after a failed write, so that the node does not die of a broken pipe.
        let copy = move || {
            io::copy(&mut reader, &mut log).or_else(|_| io::copy(&mut reader, &mut io::sink()))
        };
        let thread = std::thread::Builder::new().name("log".into()).spawn(copy)?;
        Ok((std::os::fd::OwnedFd::from(writer).into(), LogCopier(Some(thread))))
    }

    /// Spawns a command built by [`Self::command`], and returns the child with its standard input.
    #[cfg_attr(not(target_os = "linux"), expect(unused_variables))]
    pub(crate) fn spawn(
        &self,
        command: Command,
        log: &Path,
    ) -> io::Result<(Child, Option<ChildStdin>)> {
        #[cfg(target_os = "linux")]
        if let Some(host) = &self.host {
            let mut command = command;
            // A supervisor needs the pipe to start the process.
            if host.has_empty_input() && self.supervisor.is_none() {
                command.stdin(std::process::Stdio::null());
            }
            // The child inherits the namespaces of this short-lived thread.
            let (watcher, spawned) =
                on_thread(|| host.enter().and_then(|watcher| Ok((watcher, self.fork(command)?))))?;
            let watch = |watcher: Watcher| watcher.start(spawned.id().unwrap_or_default(), log);
            let crash = watcher.map(watch).transpose()?.unwrap_or_default();
            let (mut child, input) = spawned.adopt(None)?;
            child.crash = crash;
            return Ok((child, input.filter(|_| !host.has_empty_input())));
        }
        #[cfg(target_os = "linux")]
        if let Some(loopback) = &self.loopback {
            return loopback.spawn(command, true, |command| self.fork(command))?.adopt(None);
        }
        self.fork(command)?.adopt(None)
    }

    /// Spawns a command in the namespaces of the process `beside`, if any, which this environment has
    /// started. Its standard input is closed.
    #[cfg_attr(not(target_os = "linux"), expect(unused_variables))]
    pub(crate) fn spawn_beside(
        &self,
        beside: Option<u32>,
        GuestCommand { name, program, args, .. }: &GuestCommand,
        configure: impl FnOnce(&mut Command) + Send,
    ) -> io::Result<Child> {
        let mut command = Command::new(program);
        command.args(args);
        #[cfg(target_os = "linux")]
        if let Some(pid) = beside {
            let has_image = self.host.as_ref().is_some_and(ConfinedHost::has_image);
            if self.supervisor.is_some() && !has_image {
                command = Supervisor::command(program, args);
            }
            let spawn = |mut command: Command| {
                configure(&mut command);
                if self.supervisor.is_some() && has_image {
                    Supervisor::wait_for_tracer(&mut command);
                }
                match self.supervisor.is_none() && self.is_container() {
                    true => command.spawn().map(Spawned::Joined),
                    false => self.fork(command),
                }
            };
            let spawned = match (&self.host, &self.loopback) {
                (Some(host), _) => host.confinement.spawn_beside(pid, command, spawn),
                (None, Some(loopback)) => loopback.spawn(command, false, spawn),
                (None, None) => on_thread(|| enter_network_of(pid).and_then(|()| spawn(command))),
            };
            return Ok(spawned?.adopt(Some(name))?.0);
        }
        configure(&mut command);
        Ok(self.fork(command)?.adopt(Some(name))?.0)
    }

    /// Starts the process. If there is a supervisor, the process then waits for [`Spawned::adopt`].
    fn fork(&self, mut command: Command) -> io::Result<Spawned> {
        crate::os::proxy_variables::bypass(&mut command);
        #[cfg(target_os = "linux")]
        if let Some(supervisor) = &self.supervisor {
            let has_image = self.host.as_ref().is_some_and(ConfinedHost::has_image);
            crate::inject::supervisor::sanitizers::disable_leak_detection(&mut command, !has_image);
            return Ok(Spawned::Waiting(command.spawn()?, supervisor.clone()));
        }
        tokio::process::Command::from(command).kill_on_drop(true).spawn().map(Spawned::Running)
    }
}

/// A process that has just been started.
enum Spawned {
    Running(tokio::process::Child),
    /// The process waits until this supervisor is attached.
    #[cfg(target_os = "linux")]
    Waiting(std::process::Child, Supervisor),
    /// An untraced process that has joined a container. A thread must reap it, because the container
    /// cannot finish exiting until then.
    #[cfg(target_os = "linux")]
    Joined(std::process::Child),
}

impl Spawned {
    #[cfg(target_os = "linux")]
    fn id(&self) -> Option<u32> {
        match self {
            Spawned::Running(child) => child.id(),
            Spawned::Waiting(child, _) | Spawned::Joined(child) => Some(child.id()),
        }
    }

    /// Attaches the supervisor, if any, and returns the child with its standard input. `command`
    /// is the name of the process, if it is one of the user's commands.
    #[cfg_attr(not(target_os = "linux"), expect(unused_variables))]
    fn adopt(self, command: Option<&str>) -> io::Result<(Child, Option<ChildStdin>)> {
        match self {
            Spawned::Running(mut child) => {
                // Take the standard input now, because `wait` would close it.
                let input = child.stdin.take();
                Ok((Handle::Plain(child).into(), input))
            }
            #[cfg(target_os = "linux")]
            Spawned::Waiting(mut child, supervisor) => {
                let mut input = child.stdin.take().ok_or(io::ErrorKind::BrokenPipe)?;
                match supervisor.attach(child.id(), &mut input, command) {
                    Ok(exit) => {
                        let child = Child::from(Handle::Awaited(child.id(), exit));
                        Ok((child, Some(ChildStdin::from_std(input)?)))
                    }
                    Err(error) => {
                        // Both calls fail if the tracer has already reaped the process.
                        let _ = child.kill().and_then(|()| child.wait());
                        Err(error)
                    }
                }
            }
            #[cfg(target_os = "linux")]
            Spawned::Joined(mut child) => {
                let (id, (exit, status)) = (child.id(), watch::channel(None));
                let reap = move || exit.send_replace(child.wait().ok());
                std::thread::Builder::new().name("reaper".into()).spawn(reap)?;
                Ok((Handle::Awaited(id, status).into(), None))
            }
        }
    }
}

/// Moves the calling thread into the network namespace of the process `pid`.
#[cfg(target_os = "linux")]
fn enter_network_of(pid: u32) -> io::Result<()> {
    let namespace = File::open(format!("/proc/{pid}/ns/net"))?;
    Ok(rustix::thread::move_into_link_name_space(std::os::fd::AsFd::as_fd(&namespace), None)?)
}

/// The thread, if any, that copies a process's output to its log.
#[derive(Debug)]
pub(crate) struct LogCopier(Option<JoinHandle<io::Result<u64>>>);

impl LogCopier {
    /// Waits until the last lines of a process that has exited are in the log, because they decide
    /// whether the exit is a crash. The wait is short, as another process may keep the pipe open.
    pub(crate) fn catch_up(&self) {
        let deadline = Instant::now() + Duration::from_millis(100);
        while self.0.as_ref().is_some_and(|it| !it.is_finished()) && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(1));
        }
    }
}

/// A child process, which is killed when this is dropped.
#[derive(Debug)]
pub(crate) struct Child {
    handle: Handle,
    crash: CrashSignal,
}

#[derive(Debug)]
enum Handle {
    Plain(tokio::process::Child),
    /// A process that another thread waits for, such as its tracer: its id, and a channel on which
    /// that thread publishes its exit status.
    #[cfg_attr(not(target_os = "linux"), allow(dead_code))]
    Awaited(u32, watch::Receiver<Option<ExitStatus>>),
}

impl From<Handle> for Child {
    fn from(handle: Handle) -> Self {
        Child { handle, crash: CrashSignal::default() }
    }
}

impl Child {
    /// Returns the process id, or `None` once the process has been reaped.
    pub(crate) fn id(&self) -> Option<u32> {
        match &self.handle {
            Handle::Plain(child) => child.id(),
            Handle::Awaited(id, exit) => exit.borrow().is_none().then_some(*id),
        }
    }

    pub(crate) fn pid(&self) -> Option<Pid> {
        Pid::from_raw(i32::try_from(self.id()?).ok()?)
    }

    pub(crate) fn try_wait(&mut self) -> io::Result<Option<ExitStatus>> {
        let status = match &mut self.handle {
            Handle::Plain(child) => child.try_wait()?,
            Handle::Awaited(_, exit) => *exit.borrow(),
        };
        Ok(status.map(|status| self.crash.reported_status(status)))
    }

    pub(crate) async fn wait(&mut self) -> io::Result<ExitStatus> {
        let status = match &mut self.handle {
            Handle::Plain(child) => child.wait().await?,
            Handle::Awaited(_, exit) => {
                let status = exit.wait_for(Option::is_some).await.ok().and_then(|status| *status);
                status.ok_or_else(|| {
                    io::Error::other(
                        "the ptrace supervisor ended without reporting the process's exit status",
                    )
                })?
            }
        };
        Ok(self.crash.reported_status(status))
    }

    pub(crate) fn start_kill(&mut self) -> io::Result<()> {
        if let Handle::Plain(child) = &mut self.handle {
            return child.start_kill();
        }
        // An error means that the process has just been reaped.
        let _ = self.pid().map(|pid| kill_process(pid, Signal::KILL));
        Ok(())
    }

    /// Returns the exit status if the process has exited, without reaping it.
    pub(crate) fn peek_exit(&self) -> Option<ExitStatus> {
        if let Handle::Awaited(_, exit) = &self.handle {
            return exit.borrow().map(|status| self.crash.reported_status(status));
        }
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        let status = waitid(WaitId::Pid(self.pid()?), options).ok()??;
        // The encoding of wait(2): the exit code in the second byte, or the signal in the first.
        let raw = status.exit_status().map(|code| code << 8).or(status.terminating_signal())?;
        Some(self.crash.reported_status(ExitStatus::from_raw(raw)))
    }

    /// Returns `true` if every thread has stopped after SIGSTOP. Always `true` for a traced
    /// process, because only its tracer can observe the stop.
    pub(crate) fn has_stopped(&self) -> bool {
        let (Handle::Plain(_), Some(pid)) = (&self.handle, self.pid()) else { return true };
        let options = WaitIdOptions::STOPPED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        matches!(waitid(WaitId::Pid(pid), options), Ok(Some(_)))
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        if matches!(self.handle, Handle::Awaited(..)) {
            let _ = self.start_kill();
        }
    }
}
