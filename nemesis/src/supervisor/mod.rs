//! Supervises the processes of a node with ptrace, to hold them at [crash points](CrashPoint) and to model a power
//! loss without root. The program is not modified.
//!
//! A seccomp filter stops a thread at each call that changes a file. Functions get breakpoints, which are removed
//! when they are first reached, so each costs one stop. Shared libraries and code that is compiled at run time have
//! no known functions. It needs Linux on x86-64.

mod calls;
mod catalogue;
mod image;
mod symbols;
mod sys;
mod tracer;
mod writes;

use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{ChildStdin, Command, ExitStatus};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::watch;

use crate::crash_point::{CrashPoint, Hit, SeenPoint};
use crate::durable::DurableCopy;
use crate::nodes::Node;
use crate::process::Launch;
use catalogue::Catalogue;
use symbols::Symbols;
use tracer::Tracer;

/// How long the tracer may take to see that all killed processes have ended.
const END_LIMIT: Duration = Duration::from_secs(20);

/// The supervisor of one node, across its restarts. Clones share their state. Give it to
/// [`Hosts::supervise`](crate::hosts::Hosts::supervise) before the node starts.
#[derive(Clone, Debug)]
pub struct Supervisor(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    node: Node,
    data: PathBuf,
    /// The device of `data`.
    device: u64,
    log: PathBuf,
    has_crash_points: bool,
    lists_functions: bool,
    has_served: bool,
    armed: Vec<Armed>,
    /// Changes whenever a function is armed.
    generation: u64,
    /// The executables that the node has run.
    programs: Vec<Arc<Symbols>>,
    catalogue: Catalogue,
    copy: Option<DurableCopy>,
    losses: Vec<PowerLoss>,
    seed: u64,
    tracers: Vec<JoinHandle<()>>,
}

#[derive(Debug)]
struct Armed {
    point: CrashPoint,
    hits: UnboundedSender<Hit>,
}

/// What a modelled power loss did to a node's files.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PowerLoss {
    /// A line for each file that lost unsynced changes.
    pub dropped: Vec<String>,
    /// The files that were changed in a way that the supervisor did not see. If there are any, nothing was dropped.
    pub unmodelled: Vec<String>,
}

impl State {
    fn note_program(&mut self, symbols: &Arc<Symbols>) {
        if !self.programs.iter().any(|known| Arc::ptr_eq(known, symbols)) {
            self.programs.push(symbols.clone());
        }
    }
}

impl Supervisor {
    /// Creates the supervisor of the node that `launch` starts. It does nothing until a feature is enabled.
    ///
    /// # Errors
    /// On other processors than x86-64, or when the directories of the data and the log cannot be found.
    pub fn new(node: Node, launch: &Launch) -> io::Result<Self> {
        if !cfg!(target_arch = "x86_64") {
            let error = "crash points, and power loss without root, need an x86-64 processor";
            return Err(io::Error::new(io::ErrorKind::Unsupported, error));
        }
        std::fs::create_dir_all(&launch.data)?;
        let folder = launch.log.parent().unwrap_or(Path::new("."));
        Ok(Supervisor(Arc::new(Mutex::new(State {
            node,
            data: launch.data.canonicalize()?,
            device: launch.data.metadata()?.dev(),
            log: folder.canonicalize()?.join(launch.log.file_name().unwrap_or_default()),
            has_crash_points: false,
            lists_functions: false,
            has_served: false,
            armed: Vec::new(),
            generation: 0,
            programs: Vec::new(),
            catalogue: Catalogue::default(),
            copy: None,
            losses: Vec::new(),
            seed: 0,
            tracers: Vec::new(),
        }))))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Enables crash points. Disk calls are always listed; functions and log lines only if `lists_functions`, which
    /// slows each start down.
    pub fn enable_crash_points(&self, lists_functions: bool) {
        let mut state = self.state();
        (state.has_crash_points, state.lists_functions) = (true, lists_functions);
    }

    /// Enables power losses, whose damage `seed` decides. The files that exist now are durable.
    ///
    /// # Errors
    /// When the data cannot be read.
    pub fn enable_power_loss(&self, seed: u64) -> io::Result<()> {
        let mut state = self.state();
        (state.copy, state.seed) = (Some(DurableCopy::new(&state.data)?), seed);
        Ok(())
    }

    /// Records that the first start is over. All that was written so far becomes durable.
    pub fn begin_work(&self) {
        let mut state = self.state();
        state.has_served = true;
        state.copy.iter_mut().for_each(DurableCopy::synced_all);
    }

    /// Accepts the files of a stopped node as durable, after a fault has changed them.
    ///
    /// # Errors
    /// When the data cannot be read.
    pub fn accept_files(&self) -> io::Result<()> {
        let mut state = self.state();
        if state.copy.is_some() {
            state.copy = Some(DurableCopy::new(&state.data)?);
        }
        Ok(())
    }

    /// Holds the next thread that reaches `point`, and sends it to `hits`. Closing the channel disarms the point.
    ///
    /// # Errors
    /// When the point names a function that the node's programs do not have.
    pub fn arm(&self, point: &CrashPoint, hits: UnboundedSender<Hit>) -> Result<(), String> {
        let mut state = self.state();
        if let CrashPoint::Function(name) | CrashPoint::Call { within: Some(name), .. } = point {
            let lacks_it = |program: &Arc<Symbols>| program.named(name).next().is_none();
            // Before the first start, no program is known.
            if state.has_served && state.programs.iter().all(lacks_it) {
                return Err(format!(
                    "the program of {} has no function `{name}`; the step `list crash-points` writes the names to \
                     crash-points.json",
                    state.node
                ));
            }
            state.generation += 1;
        }
        state.armed.push(Armed { point: point.clone(), hits });
        Ok(())
    }

    /// Returns the crash points that the node has reached.
    pub fn seen(&self) -> Vec<SeenPoint> {
        self.state().catalogue.points.values().cloned().collect()
    }

    /// Returns the power losses since the last call.
    pub fn take_losses(&self) -> Vec<PowerLoss> {
        std::mem::take(&mut self.state().losses)
    }

    pub(crate) fn can_lose_power(&self) -> bool {
        self.state().copy.is_some()
    }

    /// Drops unsynced changes from the files of a node whose processes were all killed.
    pub(crate) fn lose_power(&self) -> io::Result<()> {
        let began = Instant::now();
        while !self.state().tracers.iter().all(JoinHandle::is_finished) {
            if began.elapsed() > END_LIMIT {
                return Err(io::Error::other("some of its processes do not end"));
            }
            std::thread::sleep(Duration::from_millis(1));
        }
        let state = &mut *self.state();
        if let Some(copy) = &mut state.copy {
            state.seed = state.seed.wrapping_add(1 << 32);
            let loss = copy.lose_power(state.seed)?;
            state.losses.push(PowerLoss { dropped: loss.dropped, unmodelled: loss.unmodelled });
        }
        Ok(())
    }

    /// Returns a command for `launch` that waits for a line on its standard input first. A filtered call fails until
    /// the tracer is attached, and a shell makes none before it reads.
    pub(crate) fn command(launch: &Launch) -> Command {
        let mut command = Command::new("/bin/sh");
        command
            .args(["-c", r#"read -r _ && exec "$0" "$@""#])
            .arg(&launch.program)
            .args(&launch.args);
        sys::add_filter(&mut command, calls::filter());
        command
    }

    /// Traces a child of [`Supervisor::command`] and lets it run. Returns a channel for its exit status: only the
    /// tracer may wait for the child, because any other wait would consume its stops.
    pub(crate) fn attach(
        &self,
        child: u32,
        input: &mut ChildStdin,
    ) -> io::Result<watch::Receiver<Option<ExitStatus>>> {
        let ((exit, status), (attached, result)) = (watch::channel(None), mpsc::channel());
        let (supervisor, child) = (self.clone(), child.cast_signed());
        let tracer = std::thread::Builder::new().name("tracer".into()).spawn(move || {
            let seized = sys::seize(child);
            let is_seized = seized.is_ok();
            let _ = attached.send(seized);
            if is_seized {
                Tracer::new(supervisor).run(child, &exit);
            }
        })?;
        result.recv().map_err(io::Error::other)?.map_err(|error| {
            let hint = "ptrace must be allowed (kernel.yama.ptrace_scope below 3), and no debugger attached";
            io::Error::new(error.kind(), format!("cannot supervise it: {error}; {hint}"))
        })?;
        let mut state = self.state();
        state.tracers.retain(|tracer| !tracer.is_finished());
        state.tracers.push(tracer);
        input.write_all(b"\n")?;
        Ok(status)
    }
}
