//! Runs the harness and embedded nodes in virtual time, on one thread.
//!
//! Each has its own tokio runtime with a paused clock, so that a node can be killed with all of its
//! tasks. The runtimes take turns, and each advances by one [`TICK`].

use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::thread;
use std::time::{Duration, Instant};

use futures_util::stream::{FuturesUnordered, StreamExt};
use rashomon_checker::internal::verdict::finding::Finding;
use rashomon_nemesis::internal::os::virtual_std::{self, Clocks};
use rashomon_nemesis::{Action, Node};
use tokio::runtime::Builder;

use super::lock;
use super::log::NodeLog;
use super::runtime::NodeRuntime;
use super::turn::{TICK, Turns};
use crate::run::virtual_time::Pace;

/// The number of ticks for which [`Pace::RealAtFirst`] waits.
const FIRST_TICKS: u32 = 500;
/// The delay that [`Pace::Real`] makes up for. Catching up after a longer stall would let virtual time
/// run ahead of the nodes' threads.
const MAX_CATCH_UP: Duration = Duration::from_millis(10);
/// The number of times in a second that the simulation's progress is checked.
const CHECKS_PER_SECOND: u32 = 20;
/// The real time after which a tick counts as blocked, in seconds.
const BLOCKED_SECONDS: u32 = 20;
/// Parts of tokio's panics about what a paused runtime lacks, each with its meaning.
const UNSUPPORTED: [(&str, &str); 2] = [
    ("IO is disabled", "opens a real socket; use `setup.network()`"),
    ("multi-threaded runtime", "needs a multi-threaded runtime; avoid `block_in_place`"),
];

/// The reason why a store cannot run in virtual time.
#[derive(Debug, thiserror::Error)]
pub(super) enum Obstacle {
    #[error("{0} {1}")]
    Unsupported(Node, &'static str),
    #[error("{0} waits for a thread; do that work in a task, or with `spawn_blocking`")]
    Thread(Node),
    #[error(
        "{0} has blocked for {BLOCKED_SECONDS} s {1}; look for a deadlock, a blocking call, an endless \
         `spawn_blocking`, or a loop without `await`"
    )]
    Blocked(String, String),
    #[error(transparent)]
    Io(#[from] std::io::Error),
}

/// Returns the builder of a runtime with virtual time, and without sockets.
#[cfg_attr(not(tokio_unstable), expect(unused_variables))]
pub(super) fn paused_runtime(seed: u64) -> Builder {
    let mut builder = Builder::new_current_thread();
    builder.enable_time().start_paused(true);
    #[cfg(tokio_unstable)]
    builder.rng_seed(tokio::runtime::RngSeed::from_bytes(&seed.to_le_bytes()));
    builder
}

/// The runtimes of one run.
#[derive(Debug, Default)]
pub(super) struct Simulation {
    nodes: Mutex<Vec<Weak<NodeRuntime>>>,
    logs: Mutex<Vec<Weak<NodeLog>>>,
    /// The node whose turn it is.
    current: Mutex<Option<(Node, Arc<Turns>)>>,
    /// The faults that are active.
    faults: Mutex<Vec<Action>>,
    /// A warning about the first node whose tasks never waited.
    pub(super) spinning: OnceLock<String>,
    ticks: AtomicU32,
    /// The time of the harness's clock before the first tick.
    epoch: OnceLock<Instant>,
    /// The tick at which the workload began.
    workload_start: OnceLock<u32>,
    /// Whether the nodes have been stopped, so that only the check remains.
    is_over: AtomicBool,
}

impl Simulation {
    /// Runs the future that `start` returns on a new thread, beside the nodes that it adds. A thread
    /// that is blocked is abandoned, and its nodes' logs are saved.
    pub(super) fn run<F: Future<Output: Send + 'static>>(
        seed: u64,
        pace: Pace,
        start: impl FnOnce(Arc<Simulation>) -> F + Send + 'static,
    ) -> Result<F::Output, Obstacle> {
        let simulation = Arc::new(Simulation::default());
        let (is_running, running) = mpsc::channel::<()>();
        let shared = simulation.clone();
        let thread = thread::Builder::new().name("simulation".into()).spawn(move || {
            let _is_running = is_running;
            // The nodes share this thread's generators, which the harness may be the first to use.
            virtual_std::set_seed(seed);
            let clocks = if pace == Pace::Real { Clocks::real() } else { Clocks::repeatable() };
            clocks.install();
            shared.drive(seed, pace, start(shared.clone()))
        })?;
        // Counting the waits, instead of reading a clock, leaves out a suspension of the machine.
        let interval = Duration::from_secs(1) / CHECKS_PER_SECOND;
        let mut idle_checks = 0;
        let mut last_turn = (0, None);
        while running.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
            let current = lock(&simulation.current).clone();
            let turn = (simulation.ticks.load(Relaxed), current.as_ref().map(|(node, _)| *node));
            let is_idle = turn == last_turn && !simulation.is_over.load(Relaxed);
            idle_checks = if is_idle { idle_checks + 1 } else { 0 };
            last_turn = turn;
            let current = current.filter(|_| is_idle);
            current.iter().for_each(|(_, turns)| turns.nudge(interval * idle_checks));
            if idle_checks == BLOCKED_SECONDS * CHECKS_PER_SECOND {
                lock(&simulation.logs).iter().filter_map(Weak::upgrade).for_each(|log| log.save());
                let node =
                    current.map_or("`leads` or a destructor".into(), |(node, _)| node.to_string());
                return Err(Obstacle::Blocked(node, simulation.describe_moment()));
            }
        }
        thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }

    pub(super) fn add(&self, runtime: &Arc<NodeRuntime>) {
        lock(&self.logs).push(Arc::downgrade(&runtime.context.machine.log));
        lock(&self.nodes).push(Arc::downgrade(runtime));
    }

    /// Notes that the workload begins at `origin` on the harness's clock.
    pub(super) fn begin_workload(&self, origin: Instant) {
        let elapsed = self.epoch.get().map(|epoch| origin - *epoch).unwrap_or_default();
        self.workload_start.get_or_init(|| (elapsed.as_nanos() / TICK.as_nanos()) as u32);
    }

    pub(super) fn has_begun(&self) -> bool {
        self.workload_start.get().is_some()
    }

    pub(super) fn set_faults<'a>(&self, active: impl Iterator<Item = &'a Action>) {
        *lock(&self.faults) = active.cloned().collect();
    }

    /// Returns the time and the active faults, as in "at 2.500 s, during `kill n1`".
    fn describe_moment(&self) -> String {
        let Some(time) = self.workload_time() else { return "before the workload".into() };
        let faults: Vec<_> = lock(&self.faults).iter().map(|fault| format!("`{fault}`")).collect();
        let faults = if faults.is_empty() { "no fault".into() } else { faults.join(" and ") };
        format!("at {:.3} s, during {faults}", time.as_secs_f64())
    }

    /// Returns the time since the workload began, if it has.
    pub(super) fn workload_time(&self) -> Option<Duration> {
        let start = self.workload_start.get()?;
        Some(TICK * self.ticks.load(Relaxed).saturating_sub(*start))
    }

    pub(super) fn end(&self) {
        self.is_over.store(true, Relaxed);
    }

    fn drive<F: Future>(&self, seed: u64, pace: Pace, run: F) -> Result<F::Output, Obstacle> {
        let harness = paused_runtime(seed).build()?;
        self.epoch
            .get_or_init(|| harness.block_on(async { tokio::time::Instant::now().into_std() }));
        // The set polls `run` only when that is woken, and not twice in every tick. Tokio would
        // lose the wake-up of a future that exhausts its budget just as `block_on` returns.
        let mut run = FuturesUnordered::from_iter([tokio::task::unconstrained(run)]);
        let mut run = pin!(run.select_next_some());
        let mut tick_ends = Instant::now();
        while !self.is_over.load(Relaxed) {
            if let Ok(output) =
                harness.block_on(async { tokio::time::timeout(TICK, &mut run).await })
            {
                return Ok(output);
            }
            let tick = self.ticks.fetch_add(1, Relaxed) + 1;
            self.advance_nodes(tick)?;
            let is_early =
                self.workload_start.get().is_some_and(|start| tick < start + FIRST_TICKS);
            match pace {
                Pace::Real => {
                    let now = Instant::now();
                    tick_ends += TICK;
                    tick_ends += now.saturating_duration_since(tick_ends + MAX_CATCH_UP);
                    self.wait_in_real_time(tick_ends.saturating_duration_since(now))?;
                }
                Pace::RealAtFirst if is_early => self.wait_in_real_time(TICK)?,
                Pace::RealAtFirst | Pace::Fast => {}
            }
        }
        Ok(harness.block_on(run))
    }

    /// Runs each node that is not paused until its clock reaches `tick`.
    // Inlining compiles this in the test's crate, which may be the only one that is optimised.
    #[inline]
    fn advance_nodes(&self, tick: u32) -> Result<(), Obstacle> {
        let mut nodes = lock(&self.nodes);
        nodes.retain(|runtime| runtime.strong_count() > 0);
        for runtime in nodes.iter() {
            let Some(runtime) = runtime.upgrade().filter(|node| !node.is_paused()) else {
                continue;
            };
            let node = runtime.context.node;
            let turns = runtime.turns.as_ref().expect("the node has virtual time");
            *lock(&self.current) = Some((node, turns.clone()));
            runtime.context.tag.apply();
            turns.take(runtime.tokio(), &runtime.context, tick);
            if turns.is_spinning() {
                self.spinning.get_or_init(|| {
                    let moment = self.describe_moment();
                    format!(
                        "a node may have a livelock: the tasks of {node} stopped waiting {moment}"
                    )
                });
            }
            let Some(Finding { message: panic, .. }) = runtime.context.crash() else { continue };
            if let Some((_, meaning)) = UNSUPPORTED.iter().find(|(text, _)| panic.contains(text)) {
                return Err(Obstacle::Unsupported(node, meaning));
            }
        }
        lock(&self.current).take();
        Ok(())
    }

    /// Sleeps for this `time`, in which only another thread can wake a task.
    fn wait_in_real_time(&self, time: Duration) -> Result<(), Obstacle> {
        let woken = |runtime: &NodeRuntime| runtime.tokio().metrics().global_queue_depth();
        let nodes = lock(&self.nodes);
        let runtimes = nodes.iter().filter_map(|runtime| runtime.upgrade());
        let before: Vec<_> = runtimes.map(|runtime| (woken(&runtime), runtime)).collect();
        thread::sleep(time);
        match before.iter().find(|(tasks, runtime)| woken(runtime) > *tasks) {
            Some((_, runtime)) => Err(Obstacle::Thread(runtime.context.node)),
            None => Ok(()),
        }
    }
}
