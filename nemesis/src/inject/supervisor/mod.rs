//! Traces the processes of a node with ptrace, to suspend them at [crash points](CrashPoint) and to
//! simulate a power loss without root. The program is not modified.
//!
//! A seccomp filter stops a thread at each system call that changes a file. Functions get
//! breakpoints, which are removed when they are first reached, so each costs one stop. Functions in
//! shared libraries and in code compiled at run time cannot be crash points. Needs Linux on x86-64
//! or, without breakpoints, on ARM64.

mod armed_points;
mod demangle;
mod file_changes;
mod own_signals;
mod process_image;
mod ptrace;
pub mod refused_calls;
pub(crate) mod sanitizers;
mod seen_points;
mod setup_writes;
mod symbols;
mod syscalls;
#[cfg(all(test, target_arch = "x86_64"))]
mod tests;
mod tracer;

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{ChildStdin, Command, ExitStatus};
use std::sync::{Arc, Weak, mpsc};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::watch;

use crate::inject::durable::DurableCopy;
use crate::inject::hosts::confinement::container_files::ContainerFiles;
use crate::inject::processes::process::Launch;
use crate::language::fault::crash_point::{CrashPoint, Hit, SeenPoint};
use crate::language::nodes::Node;
use crate::os::{architecture, seccomp};
use armed_points::ArmedPoints;
use process_image::ProcessImage;
use refused_calls::{RefusedCall, RefusedCalls};
use seen_points::SeenCrashPoints;
use setup_writes::SetupWrites;
use symbols::SymbolTable;
use syscalls::{FileEffect, FileSyscall};
use tracer::Tracer;

/// Timeout for the tracer to observe that all killed processes have exited.
const EXIT_TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum number of paths that are kept until [`Supervisor::take_written_paths`] is called.
const MAX_WRITTEN_PATHS: usize = 4_096;

/// Traces one node with ptrace, across its restarts, for crash points and simulated power loss.
/// Clones share their state. Give it to [`Hosts::supervise`](super::hosts::Hosts::supervise) before
/// the node starts.
#[derive(Clone, Debug)]
pub struct Supervisor(Arc<Mutex<SupervisorState>>);

#[derive(Debug)]
struct SupervisorState {
    node: Node,
    data: PathBuf,
    files: ContainerFiles,
    /// The id of the device that holds the data directory.
    device: u64,
    log: PathBuf,
    /// The standard output of the node's process, as `/proc` names it.
    output: PathBuf,
    /// The directory whose files belong to the harness, and are no crash points.
    ignored: Option<PathBuf>,
    has_crash_points: bool,
    lists_functions: bool,
    has_cluster_started: bool,
    armed: ArmedPoints,
    /// The node's processes whose functions are known. The tracer owns them.
    processes: Vec<Weak<ProcessImage>>,
    /// The symbol tables of the executables that the node has run.
    programs: Vec<Arc<SymbolTable>>,
    seen_points: SeenCrashPoints,
    copy: Option<DurableCopy>,
    /// Whether a power loss may discard what the node wrote before the workload.
    tracks_first_start: bool,
    /// Set while the writes of set-up tools must be told from the node's own.
    setup: Option<SetupWrites>,
    allows_async_io: bool,
    losses: Vec<PowerLoss>,
    /// The paths outside the data directory that the node has written to.
    written_paths: BTreeSet<PathBuf>,
    refused_calls: RefusedCalls,
    /// The signal of which a process of the node last died, and the functions on its stack.
    last_crash: Option<(i32, Vec<String>)>,
    seed: u64,
    tracers: Vec<JoinHandle<()>>,
}

/// The effect of a modelled power loss on a node's files.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PowerLoss {
    /// A line for each file that lost unsynced changes.
    pub dropped: Vec<String>,
    /// The files that were changed in a way that the supervisor did not see, or that exceed its
    /// memory limit. If there are any, nothing was dropped.
    pub unmodelled: Vec<String>,
    /// Whether a file lost data that had been unsynced since before the workload.
    pub has_dropped_early_data: bool,
}

impl SupervisorState {
    /// Registers a new process, and sets the breakpoints of the armed crash points in it.
    fn add_process(&mut self, image: ProcessImage) -> Arc<ProcessImage> {
        if !self.programs.iter().any(|known| Arc::ptr_eq(known, &image.symbols)) {
            self.programs.push(image.symbols.clone());
        }
        self.armed.anchors().for_each(|anchor| image.break_at(anchor));
        let image = Arc::new(image);
        self.processes.retain(|process| process.strong_count() > 0);
        self.processes.push(Arc::downgrade(&image));
        image
    }

    fn processes(&self) -> impl Iterator<Item = Arc<ProcessImage>> {
        self.processes.iter().filter_map(Weak::upgrade)
    }

    /// Sets all breakpoints again, if functions are being listed.
    fn list_functions_again(&self) {
        if self.lists_functions {
            self.processes().for_each(|process| process.break_everywhere());
        }
    }

    /// Records a call that the node is about to make.
    fn record_call(&mut self, call: &FileSyscall) {
        if matches!(call.effect, FileEffect::Sync | FileEffect::SyncMappings) {
            self.refused_calls.on_sync();
        }
        if self.copy.is_some()
            && self.has_cluster_started
            && call.writes_to_path()
            && !call.path.starts_with(&self.data)
            && self.written_paths.len() < MAX_WRITTEN_PATHS
        {
            self.written_paths.insert(call.path.clone());
        }
    }
}

impl Supervisor {
    /// Creates the supervisor of the node that `launch` starts. It records nothing until crash
    /// points or power loss are enabled.
    ///
    /// # Errors
    /// Fails on CPUs other than x86-64 and ARM64, or if the data or log directory cannot be found.
    pub fn new(node: Node, launch: &Launch) -> io::Result<Self> {
        if !architecture::IS_SUPPORTED {
            let error = "crash points, and power loss without root, need x86-64 or ARM64";
            return Err(io::Error::new(io::ErrorKind::Unsupported, error));
        }
        std::fs::create_dir_all(&launch.data)?;
        let directory = launch.log.parent().unwrap_or(Path::new("."));
        Ok(Supervisor(Arc::new(Mutex::new(SupervisorState {
            node,
            data: launch.data.canonicalize()?,
            files: ContainerFiles::of(&launch.data.canonicalize()?),
            device: launch.data.metadata()?.dev(),
            log: directory.canonicalize()?.join(launch.log.file_name().unwrap_or_default()),
            output: PathBuf::new(),
            ignored: None,
            has_crash_points: false,
            lists_functions: false,
            has_cluster_started: false,
            armed: ArmedPoints::default(),
            processes: Vec::new(),
            programs: Vec::new(),
            seen_points: SeenCrashPoints::default(),
            copy: None,
            tracks_first_start: false,
            setup: None,
            allows_async_io: false,
            losses: Vec::new(),
            written_paths: BTreeSet::new(),
            refused_calls: RefusedCalls::default(),
            seed: 0,
            last_crash: None,
            tracers: Vec::new(),
        }))))
    }

    fn state(&self) -> MutexGuard<'_, SupervisorState> {
        self.0.lock()
    }

    pub(crate) fn ignore_directory(&self, directory: &Path) {
        self.state().ignored = Some(directory.to_owned());
    }

    /// Enables crash points. Disk calls are always recorded. Functions and log lines are recorded
    /// only if `lists_functions` is set, which slows down each start.
    pub fn enable_crash_points(&self, lists_functions: bool) {
        let mut state = self.state();
        (state.has_crash_points, state.lists_functions) = (true, lists_functions);
    }

    /// Enables power loss, with `seed` determining which data is lost. All existing files count as
    /// durable.
    ///
    /// # Errors
    /// Fails if the data directory cannot be read.
    pub fn enable_power_loss(&self, seed: u64) -> io::Result<()> {
        let mut state = self.state();
        (state.copy, state.seed) = (Some(DurableCopy::new(&state.data)?), seed);
        Ok(())
    }

    /// Lets a power loss discard what the node itself has not synced before the workload. Call
    /// [`Self::begin_setup`] too, so that what is set up for the node stays durable.
    pub fn track_first_start(&self) {
        self.state().tracks_first_start = true;
    }

    /// Makes the writes of set-up tools durable, from now until [`Self::begin_work`].
    pub fn begin_setup(&self) {
        self.state().setup = Some(SetupWrites::default());
    }

    /// Lets the node use `io_uring` and Linux AIO. Their writes are not traced, so do not combine
    /// this with [`Self::enable_power_loss`].
    pub fn allow_async_io(&self) {
        self.state().allows_async_io = true;
    }

    /// Records that the cluster's first start is complete. Everything written up to now becomes
    /// durable, unless the [first start is tracked](Self::track_first_start).
    pub fn begin_work(&self) {
        let mut state = self.state();
        state.has_cluster_started = true;
        state.refused_calls.on_first_start_finished();
        state.list_functions_again();
        state.setup = None;
        let sync = if state.tracks_first_start {
            DurableCopy::sync_setup
        } else {
            DurableCopy::on_sync_all
        };
        state.copy.iter_mut().for_each(sync);
    }

    /// Tolerates as many refused calls in each start as `other` did in its first start. Call this
    /// for a joining node, whose work begins before it has started.
    pub fn tolerate_refusals_like(&self, other: &Supervisor) {
        let count = other.state().refused_calls.tolerated();
        self.state().refused_calls.tolerate(count);
    }

    /// Treats the current files of a stopped node as durable. Call this after a file fault has
    /// changed them.
    ///
    /// # Errors
    /// Fails if the data directory cannot be read.
    pub fn accept_files(&self) -> io::Result<()> {
        let mut state = self.state();
        if state.copy.is_some() {
            state.copy = Some(DurableCopy::new(&state.data)?);
        }
        Ok(())
    }

    /// Suspends the next thread that reaches `point`, and sends a [`Hit`] to `hits`. Closing the
    /// channel cancels this.
    ///
    /// # Errors
    /// Fails if the point names a function that none of the node's binaries has.
    pub fn arm(&self, point: &CrashPoint, hits: UnboundedSender<Hit>) -> Result<(), String> {
        let mut state = self.state();
        let anchor = point.anchor();
        if matches!(anchor, CrashPoint::Function(_)) && !architecture::HAS_BREAKPOINTS {
            return Err("a function can be a crash point only on x86-64; use a system call".into());
        }
        if let CrashPoint::Function(name) | CrashPoint::Call { within: Some(name), .. } = anchor {
            let lacks_function = |program: &Arc<SymbolTable>| program.named(name).next().is_none();
            // An unknown function can be reported only after the cluster has started, because until
            // then the node may still execute other binaries.
            if state.has_cluster_started && state.programs.iter().all(lacks_function) {
                return Err(format!(
                    "the binary of {} has no function `{name}`; the step `list crash-points` writes the names to \
                     crash-points.json",
                    state.node
                ));
            }
        }
        // Do not leave this to the tracer, which sleeps for as long as the node makes no traced call.
        state.processes().for_each(|process| process.break_at(anchor));
        state.armed.arm(point.clone(), hits);
        Ok(())
    }

    /// Returns the crash points that the node has reached.
    pub fn seen(&self) -> Vec<SeenPoint> {
        self.state().seen_points.points.values().cloned().collect()
    }

    /// Returns the effects of the simulated power losses since the last call.
    pub fn take_losses(&self) -> Vec<PowerLoss> {
        std::mem::take(&mut self.state().losses)
    }

    /// Returns the known functions, innermost first, in which the node received the signal that has
    /// ended it with `status`. A shell may have reported that signal as its exit code.
    pub fn crash_stack(&self, status: std::process::ExitStatus) -> Option<Vec<String>> {
        use std::os::unix::process::ExitStatusExt;
        let (signal, stack) = self.state().last_crash.take()?;
        let is_cause = status.signal() == Some(signal) || status.code() == Some(128 + signal);
        (is_cause && !stack.is_empty()).then_some(stack)
    }

    /// Returns the asynchronous I/O call that was last refused since the node started, if any.
    pub fn refused_call(&self) -> Option<RefusedCall> {
        self.state().refused_calls.last(Instant::now())
    }

    /// Returns the paths outside the data directory that the node has written to since the last
    /// call, as the node sees them.
    pub(crate) fn take_written_paths(&self) -> BTreeSet<PathBuf> {
        std::mem::take(&mut self.state().written_paths)
    }

    pub(crate) fn can_lose_power(&self) -> bool {
        self.state().copy.is_some()
    }

    /// Drops unsynced changes from the files of a node whose processes were all killed.
    pub(crate) fn lose_power(&self) -> io::Result<()> {
        let began = Instant::now();
        while !self.state().tracers.iter().all(JoinHandle::is_finished) {
            if began.elapsed() > EXIT_TIMEOUT {
                return Err(io::Error::other("some of the node's processes did not exit"));
            }
            std::thread::sleep(Duration::from_millis(1));
        }
        let state = &mut *self.state();
        if let Some(copy) = &mut state.copy {
            state.seed = state.seed.wrapping_add(1 << 32);
            let loss = copy.lose_power(state.seed)?;
            state.losses.push(PowerLoss {
                dropped: loss.dropped,
                unmodelled: loss.unmodelled,
                has_dropped_early_data: loss.has_dropped_early_data,
            });
        }
        Ok(())
    }

    /// Returns a shell command that waits for a line on its standard input and then executes
    /// `program`. The wait gives the tracer time to attach. Until then the seccomp filter makes
    /// traced system calls fail, but the shell needs none of them before it reads the line.
    pub(crate) fn command(program: &Path, args: &[OsString]) -> Command {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", r#"read -r _ && exec "$0" "$@""#]).arg(program).args(args);
        seccomp::install_before_exec(&mut command, syscalls::seccomp_filter());
        command
    }

    /// Makes `command` behave like [`Supervisor::command`] without a shell, which an image may lack
    /// and which would drop variables such as `discovery.type`. Needs Linux 5.9.
    pub(crate) fn wait_for_tracer(command: &mut Command) {
        seccomp::install_before_exec(command, syscalls::seccomp_filter());
        ptrace::wait_before_exec(command);
    }

    /// Attaches a tracer to a child spawned from [`Supervisor::command`], then lets the child
    /// execute the node's binary. Returns a channel for the child's exit status. Only the tracer
    /// may wait for the child, because any other wait would consume its ptrace stops. `command` is
    /// the name of a guest: a command that runs beside the node's own processes.
    pub(crate) fn attach(
        &self,
        child: u32,
        input: &mut ChildStdin,
        command: Option<&str>,
    ) -> io::Result<watch::Receiver<Option<ExitStatus>>> {
        let (is_guest, command) = (command.is_some(), command.map(str::to_owned));
        let ((exit, status), (attached, result)) = (watch::channel(None), mpsc::channel());
        let (supervisor, child) = (self.clone(), child.cast_signed());
        let tracer = std::thread::Builder::new().name("tracer".into()).spawn(move || {
            let seized = ptrace::seize(child);
            let is_seized = seized.is_ok();
            let _ = attached.send(seized);
            if is_seized {
                Tracer::new(supervisor, child, command).run(&exit);
            }
        })?;
        result.recv().map_err(io::Error::other)?.map_err(|error| {
            let hint = "ptrace must be allowed (kernel.yama.ptrace_scope below 3), and no debugger attached";
            io::Error::new(error.kind(), format!("cannot attach the supervisor: {error}; {hint}"))
        })?;
        let mut state = self.state();
        state.tracers.retain(|tracer| !tracer.is_finished());
        state.tracers.push(tracer);
        if !is_guest {
            state.armed.on_node_start();
            state.refused_calls.on_start();
            state.output = std::fs::read_link(format!("/proc/{child}/fd/1")).unwrap_or_default();
        }
        input.write_all(b"\n")?;
        Ok(status)
    }
}
