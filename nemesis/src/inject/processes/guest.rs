//! Runs a short-lived command, either beside the harness or inside a node, as with `docker exec`.
//!
//! A command inside a node is hit by the node's faults, and traced by its supervisor.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read};
use std::os::fd::OwnedFd;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use rustix::fs::{Mode, OFlags};
use rustix::process::Signal;

use crate::inject::processes::child::{Child, SpawnEnvironment};
use crate::os::process_group::ProcessGroup;

/// The command line and environment of a [`Guest`].
#[derive(Clone, Debug, Default)]
pub struct GuestCommand {
    /// The name by which the crash point `runs NAME` refers to the command.
    pub name: String,
    /// The executable.
    pub program: PathBuf,
    /// Its arguments.
    pub args: Vec<OsString>,
    /// Variables in addition to those of the harness, or of the node's container.
    pub variables: Vec<(OsString, OsString)>,
    /// The working directory, if it is not that of the harness or of the node.
    pub directory: Option<PathBuf>,
}

/// A running command. Dropping it kills the command's process group.
#[derive(Debug)]
pub struct Guest {
    process: Arc<Mutex<GuestProcess>>,
    /// The pipe with the command's standard output and standard error. Reading does not block.
    output: File,
}

#[derive(Debug)]
struct GuestProcess {
    group: ProcessGroup,
    child: Child,
    is_interrupted: bool,
    /// The first process of the container in which the command runs, if it runs in one.
    container: Option<u32>,
}

impl GuestProcess {
    /// Whether the command, which has ended with `status`, was killed because its container exited.
    fn has_ended_with_container(&self, status: ExitStatus) -> bool {
        // A shell may see its child being killed, and exit before it is killed itself.
        let signal = status.signal().or(status.code().map(|code| code - 128));
        // A process 1 leaves its namespaces before the kernel kills the other processes.
        let is_exiting = |pid: u32| !Path::new(&format!("/proc/{pid}/ns/net")).exists();
        signal == Some(Signal::KILL.as_raw()) && self.container.is_some_and(is_exiting)
    }
}

impl Guest {
    /// Starts `command` beside the harness. Must be called within a tokio runtime.
    ///
    /// # Errors
    /// Fails if the program cannot be run.
    pub fn start(command: &GuestCommand) -> io::Result<Self> {
        Self::start_in(&SpawnEnvironment::default(), None, command)
    }

    /// Starts `command` in the namespaces of the process `beside`, which `environment` has started.
    pub(crate) fn start_in(
        environment: &SpawnEnvironment,
        beside: Option<u32>,
        command: &GuestCommand,
    ) -> io::Result<Self> {
        let (output, writer) = io::pipe()?;
        rustix::fs::fcntl_setfl(&output, OFlags::NONBLOCK)?;
        // Lets any user of a container open `/dev/stdout`. Only Linux has modes on pipes.
        let _ = rustix::fs::fchmod(&writer, Mode::from_raw_mode(0o666));
        let errors = writer.try_clone()?;
        let configure = |process: &mut Command| {
            process.envs(command.variables.iter().cloned()).process_group(0);
            process.stdin(Stdio::piped()).stdout(writer).stderr(errors);
            command.directory.iter().for_each(|directory| _ = process.current_dir(directory));
        };
        let child = environment.spawn_beside(beside, command, configure)?;
        let group = ProcessGroup::led_by(child.pid());
        let container = beside.filter(|_| environment.is_container());
        let process = GuestProcess { group, child, is_interrupted: false, container };
        Ok(Guest { process: Arc::new(Mutex::new(process)), output: OwnedFd::from(output).into() })
    }

    /// Returns up to `limit` bytes that the command has printed since the last call.
    pub fn read_output(&mut self, limit: u64) -> Vec<u8> {
        let mut bytes = Vec::new();
        // The read ends with `WouldBlock` while the pipe is open, and keeps what it has read.
        let _ = (&self.output).take(limit).read_to_end(&mut bytes);
        bytes
    }

    /// Returns the exit status if the command has exited, and then kills the processes that it has
    /// left in its group.
    pub fn exited(&self) -> Option<ExitStatus> {
        let mut process = self.process.lock();
        // The process is reaped last, so that no other one gets the group's id.
        if process.child.peek_exit().is_some() || process.child.id().is_none() {
            process.group.kill();
            let status = process.child.try_wait().ok()??;
            let has_ended_with_container = process.has_ended_with_container(status);
            process.is_interrupted |= has_ended_with_container;
            return Some(status);
        }
        None
    }

    /// Whether a fault shut down the command's node, or its container exited, while the command was
    /// running.
    pub fn is_interrupted(&self) -> bool {
        self.process.lock().is_interrupted
    }

    /// Sends SIGKILL to the command's process group, without waiting.
    pub fn kill(&self) {
        self.process.lock().group.kill();
    }
}

impl Drop for Guest {
    fn drop(&mut self) {
        self.kill();
    }
}

/// The commands that were started inside one node.
#[derive(Debug, Default)]
pub(crate) struct Guests(Mutex<Vec<Weak<Mutex<GuestProcess>>>>);

impl Guests {
    pub(crate) fn add(&self, guest: &Guest) {
        let mut guests = self.0.lock();
        guests.retain(|process| process.strong_count() > 0);
        guests.push(Arc::downgrade(&guest.process));
    }

    fn for_each(&self, action: impl Fn(&mut GuestProcess)) {
        let guests = self.0.lock();
        guests.iter().filter_map(Weak::upgrade).for_each(|process| action(&mut process.lock()));
    }

    /// Records that a fault is about to end the commands that are still running.
    pub(crate) fn interrupt(&self) {
        self.for_each(|process| {
            let is_running = process.child.id().is_some() && process.child.peek_exit().is_none();
            process.is_interrupted |= is_running;
        });
    }

    /// Ends the commands that are still running, because their node has stopped.
    pub(crate) fn end(&self) {
        self.interrupt();
        self.for_each(|process| process.group.kill());
    }
}
