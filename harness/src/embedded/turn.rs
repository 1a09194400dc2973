//! Advances one node's runtime by a tick of virtual time.
//!
//! Tokio advances a paused clock only when no task can run and no blocking work is left. That would let
//! tasks that never wait stop the clock, and no kill could land between two file operations.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32};
use std::sync::{Arc, Mutex};
use std::task::Poll;
use std::time::Duration;

use futures_util::task::AtomicWaker;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_nemesis::internal::os::virtual_std;
use tokio::runtime::{Builder, Runtime};

use super::context::NodeContext;
use super::gate::{Gate, OPENING_TIME};
use super::lock;

/// The resolution of tokio's timers.
pub(super) const TICK: Duration = Duration::from_millis(1);
/// The number of [nudges](Turns::nudge) without a rest after which a node's tasks count as spinning.
const SPINNING_NUDGES: u32 = 10;
/// A spinning node gets another chance to rest after this many ticks, and after each power of that.
const RETRY_TICKS: u32 = 10;
/// A node that has begun to spin this often gets no such chance, because each takes much real time.
const EPISODES_MAX: u32 = 4;

/// The reason why a node's tasks stopped running.
enum Stop {
    TickIsOver,
    /// They all wait, and blocking work is held.
    BlockingWork,
    Spinning,
}

/// The state of one runtime's turns.
#[derive(Debug)]
pub(super) struct Turns {
    gate: Gate,
    /// Chooses the tick in which blocking work runs.
    rng: Mutex<ChaCha8Rng>,
    /// Wakes the future that waits for the end of the tick.
    waker: AtomicWaker,
    awaits_blocking_work: AtomicBool,
    is_nudged: AtomicBool,
    /// The number of nudges that the tasks have seen since they last all waited.
    nudges: AtomicU32,
    /// The number of ticks for which the tasks have been spinning.
    spinning_ticks: AtomicU32,
    /// The number of times that they have begun to spin.
    episodes: AtomicU32,
}

impl Turns {
    /// Returns the turns of the runtime that `builder` will build for the node of `context`.
    #[inline]
    pub(super) fn of(builder: &mut Builder, context: &Arc<NodeContext>) -> Arc<Self> {
        let mut rng = ChaCha8Rng::seed_from_u64(context.seed);
        // The node's network has the first stream.
        rng.set_stream(1);
        let turns = Arc::new(Turns {
            gate: Gate::default(),
            rng: Mutex::new(rng),
            waker: AtomicWaker::new(),
            awaits_blocking_work: AtomicBool::new(false),
            is_nudged: AtomicBool::new(false),
            nudges: AtomicU32::new(0),
            spinning_ticks: AtomicU32::new(0),
            episodes: AtomicU32::new(0),
        });
        let [naming, starting, stopping, parking] = [(); 4].map(|()| turns.clone());
        let owner = context.clone();
        context.advance(0);
        builder
            // Otherwise a nudge would change when the tasks that others have woken get their turn.
            .global_queue_interval(1)
            // No thread stays idle, so that all blocking work needs a new one, and meets the gate.
            .thread_keep_alive(Duration::ZERO)
            // This is the only hook that runs within `spawn_blocking`.
            .thread_name_fn(move || {
                naming.gate.expect_thread();
                "blocking".into()
            })
            .on_thread_start(move || {
                let number = starting.gate.pass();
                virtual_std::set_seed(owner.seed.wrapping_add(number));
                owner.own_thread();
            })
            .on_thread_stop(move || stopping.gate.leave())
            .on_thread_park(move || parking.on_idle());
        turns
    }

    #[inline]
    fn on_idle(&self) {
        self.nudges.store(0, Relaxed);
        if self.gate.is_holding() {
            self.awaits_blocking_work.store(true, Relaxed);
            self.waker.wake();
        }
    }

    /// Tells the node that its turn has taken this `time`, in real time.
    pub(super) fn nudge(&self, time: Duration) {
        // A task may be waiting for its blocking work without `await`.
        if time >= OPENING_TIME && self.gate.is_holding() {
            self.gate.open();
        }
        self.is_nudged.store(true, Relaxed);
        self.waker.wake();
    }

    /// Returns whether the node's tasks keep waking each other, and not only in one burst.
    #[inline]
    pub(super) fn is_spinning(&self) -> bool {
        self.spinning_ticks.load(Relaxed) > RETRY_TICKS
    }

    /// Waits for the blocking work of a node that has been killed.
    pub(super) fn finish_blocking_work(&self) {
        self.gate.drain();
    }

    /// Runs the tasks of `runtime` until its clock reaches `tick`.
    // Inlining compiles this in the test's crate, which may be the only one that is optimised.
    #[inline]
    pub(super) fn take(&self, runtime: &Runtime, context: &Arc<NodeContext>, tick: u32) {
        self.nudges.store(0, Relaxed);
        // The clock of a node that was paused or down jumps ahead.
        let missed = tick - context.ticks().unwrap_or(0) - 1;
        if missed > 0 {
            context.advance(missed);
            let _entered = context.enter();
            runtime.block_on(tokio::time::advance(TICK * missed));
        }
        let spinning_ticks = self.spinning_ticks.swap(0, Relaxed);
        let may_rest = spinning_ticks == 0
            || spinning_ticks > 1
                && self.episodes.load(Relaxed) < EPISODES_MAX
                && spinning_ticks == RETRY_TICKS.pow(spinning_ticks.ilog(RETRY_TICKS));
        let mut is_work_due = !may_rest;
        loop {
            if is_work_due && self.gate.is_holding() {
                self.gate.release();
            }
            let _entered = context.enter();
            let stop = if may_rest { runtime.block_on(self.wait()) } else { Stop::Spinning };
            match stop {
                Stop::TickIsOver => return context.advance(1),
                // Blocking work takes a tick on average, which is about the time of a real disk.
                Stop::BlockingWork if lock(&self.rng).random() => is_work_due = true,
                Stop::BlockingWork => break,
                Stop::Spinning => {
                    self.episodes.fetch_add(u32::from(spinning_ticks == 0), Relaxed);
                    self.spinning_ticks.store(spinning_ticks + 1, Relaxed);
                    break runtime.block_on(tokio::task::yield_now());
                }
            }
        }
        context.advance(1);
        let _entered = context.enter();
        // This yields as well. Each yield lets tokio poll a batch of tasks.
        runtime.block_on(tokio::time::advance(TICK));
    }

    #[inline]
    async fn wait(&self) -> Stop {
        let mut tick = pin!(tokio::time::sleep(TICK));
        let stop = poll_fn(|context| {
            if tick.as_mut().poll(context).is_ready() {
                return Poll::Ready(Stop::TickIsOver);
            }
            self.waker.register(context.waker());
            if self.awaits_blocking_work.swap(false, Relaxed) {
                return Poll::Ready(Stop::BlockingWork);
            }
            // A long poll, or a stall of the machine, counts as one nudge.
            let is_nudged = self.is_nudged.swap(false, Relaxed);
            if is_nudged && self.nudges.fetch_add(1, Relaxed) >= SPINNING_NUDGES {
                return Poll::Ready(Stop::Spinning);
            }
            Poll::Pending
        });
        stop.await
    }
}
