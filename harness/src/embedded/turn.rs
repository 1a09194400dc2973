//! Advances one node's runtime by a tick of virtual time.
//!
//! Tokio advances a paused clock only when no task can run and no blocking work is left. That would let
//! tasks that never wait stop the clock, and no kill could land between two file operations.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::task::Poll;
use std::time::Duration;

use futures_util::task::AtomicWaker;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_nemesis::virtual_std;
use tokio::runtime::{Builder, Runtime};

use super::context::NodeContext;
use super::lock;

/// The resolution of tokio's timers.
pub(super) const TICK: Duration = Duration::from_millis(1);
/// The number of [nudges](Turns::nudge) without a rest after which a node's tasks count as spinning.
const SPINNING_NUDGES: u32 = 10;
/// The real time that blocking work gets alone. After that, it may be waiting for the node's tasks.
const BLOCKING_TIMEOUT: Duration = Duration::from_millis(250);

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
    /// Chooses the blocking work that takes a tick.
    rng: Mutex<ChaCha8Rng>,
    /// Wakes the future that waits for the end of the tick.
    waker: AtomicWaker,
    awaits_blocking_work: AtomicBool,
    is_nudged: AtomicBool,
    /// The number of nudges that the tasks have seen since they last all waited.
    nudges: AtomicU32,
    is_spinning: AtomicBool,
}

impl Turns {
    /// Returns the turns of the runtime that `builder` will build for the node of `context`.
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
            is_spinning: AtomicBool::new(false),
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

    fn on_idle(&self) {
        self.nudges.store(0, Relaxed);
        if self.gate.is_holding.load(Relaxed) {
            self.awaits_blocking_work.store(true, Relaxed);
            self.waker.wake();
        }
    }

    /// Tells the node that its turn is taking long in real time.
    pub(super) fn nudge(&self) {
        self.is_nudged.store(true, Relaxed);
        self.waker.wake();
    }

    /// Returns whether the node's tasks have kept waking each other without ever waiting.
    pub(super) fn is_spinning(&self) -> bool {
        self.is_spinning.load(Relaxed)
    }

    /// Executes the blocking work that is held.
    pub(super) fn finish_blocking_work(&self) {
        if self.gate.is_holding.load(Relaxed) {
            self.gate.release();
        }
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
        loop {
            self.finish_blocking_work();
            let _entered = context.enter();
            let stop =
                if self.is_spinning() { Stop::Spinning } else { runtime.block_on(self.wait()) };
            match stop {
                Stop::TickIsOver => return context.advance(1),
                // Half of the blocking work takes a tick, which is about the time of a real disk.
                Stop::BlockingWork if lock(&self.rng).random() => {}
                Stop::BlockingWork => break,
                Stop::Spinning => {
                    self.is_spinning.store(true, Relaxed);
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

/// Holds the new threads of a runtime's blocking pool. The first that is released does all the queued
/// work, in order.
#[derive(Debug, Default)]
struct Gate {
    threads: Mutex<Threads>,
    changed: Condvar,
    is_holding: AtomicBool,
}

#[derive(Debug, Default)]
struct Threads {
    expected: u64,
    released: u64,
    passed: u64,
    left: u64,
    /// Whether the gate has stopped holding threads for good.
    is_open: bool,
}

impl Gate {
    fn expect_thread(&self) {
        let mut threads = lock(&self.threads);
        threads.expected += 1;
        self.is_holding.store(!threads.is_open, Relaxed);
    }

    /// Waits until this thread is released. Returns the number of threads that have been.
    fn pass(&self) -> u64 {
        let is_held =
            |threads: &mut Threads| !threads.is_open && threads.passed == threads.released;
        let threads = self.changed.wait_while(lock(&self.threads), is_held);
        let mut threads = threads.unwrap_or_else(PoisonError::into_inner);
        threads.passed += 1;
        threads.passed
    }

    fn leave(&self) {
        lock(&self.threads).left += 1;
        self.changed.notify_all();
    }

    /// Releases the threads one after another, and waits until they have left.
    fn release(&self) {
        let mut threads = lock(&self.threads);
        while !threads.is_open && threads.left < threads.expected {
            threads.released += 1;
            self.changed.notify_all();
            let is_working = |threads: &mut Threads| threads.left < threads.released;
            let waited = self.changed.wait_timeout_while(threads, BLOCKING_TIMEOUT, is_working);
            let (guard, result) = waited.unwrap_or_else(PoisonError::into_inner);
            threads = guard;
            threads.is_open = result.timed_out();
        }
        self.is_holding.store(false, Relaxed);
        self.changed.notify_all();
    }
}
