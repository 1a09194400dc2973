//! Holds the new threads of a runtime's blocking pool, so that blocking work runs at known moments.
//!
//! The first thread that is released does all the queued work, in order, while the node's tasks wait. If
//! that work and those tasks wait for each other, the gate opens, and they run side by side.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Condvar, Mutex, PoisonError};
use std::time::Duration;

use rashomon_nemesis::internal::os::virtual_std::{self, Clocks};

use super::lock;

/// The real time for which blocking work or tasks may wait for the other side, before the gate opens.
pub(super) const OPENING_TIME: Duration = Duration::from_millis(250);
/// The number of openings after which the gate stays open. Fewer may be due to a busy machine.
const OPENINGS_MAX: u32 = 3;

#[derive(Debug, Default)]
pub(super) struct Gate {
    threads: Mutex<Threads>,
    changed: Condvar,
    is_holding: AtomicBool,
}

/// The number of threads that have reached each stage.
#[derive(Debug, Default)]
struct Threads {
    expected: u64,
    released: u64,
    passed: u64,
    left: u64,
    is_open: bool,
    openings: u32,
    /// They pass from thread to thread, so that their readings keep rising.
    clocks: Clocks,
}

impl Gate {
    #[inline]
    pub(super) fn is_holding(&self) -> bool {
        self.is_holding.load(Relaxed)
    }

    /// Notes that a thread is about to be started.
    pub(super) fn expect_thread(&self) {
        let mut threads = lock(&self.threads);
        if threads.left == threads.expected && threads.openings < OPENINGS_MAX {
            threads.is_open = false;
            threads.released = threads.left;
        }
        threads.expected += 1;
        threads.clocks = Clocks::of_thread();
        self.is_holding.store(!threads.is_open, Relaxed);
    }

    /// Waits until this thread is released. Returns the number of threads that have been.
    pub(super) fn pass(&self) -> u64 {
        let is_held =
            |threads: &mut Threads| !threads.is_open && threads.passed == threads.released;
        let threads = self.changed.wait_while(lock(&self.threads), is_held);
        let mut threads = threads.unwrap_or_else(PoisonError::into_inner);
        threads.clocks.install();
        threads.passed += 1;
        threads.passed
    }

    pub(super) fn leave(&self) {
        let mut threads = lock(&self.threads);
        threads.left += 1;
        threads.clocks = Clocks::of_thread();
        self.changed.notify_all();
    }

    /// Releases the threads one after another, and waits until they have left or the gate is open.
    pub(super) fn release(&self) {
        let mut threads = lock(&self.threads);
        threads.clocks = Clocks::of_thread();
        while !threads.is_open && threads.left < threads.expected {
            threads.released += 1;
            self.changed.notify_all();
            let is_working = |threads: &mut Threads| threads.left < threads.released;
            let waited = self.changed.wait_timeout_while(threads, OPENING_TIME, is_working);
            let (guard, result) = waited.unwrap_or_else(PoisonError::into_inner);
            threads = guard;
            if result.timed_out() {
                self.open_with(&mut threads);
            }
        }
        threads.clocks.install();
        self.is_holding.store(false, Relaxed);
    }

    /// Lets all threads pass, until they have left.
    pub(super) fn open(&self) {
        self.open_with(&mut lock(&self.threads));
    }

    fn open_with(&self, threads: &mut Threads) {
        threads.openings += u32::from(!threads.is_open);
        threads.is_open = true;
        self.is_holding.store(false, Relaxed);
        self.changed.notify_all();
    }

    /// Waits for all blocking work, however long it takes.
    pub(super) fn drain(&self) {
        // The node's clock stands still, and would keep the gate from opening.
        let node_time = virtual_std::set_time(None);
        self.release();
        virtual_std::set_time(node_time);
        let is_working = |threads: &mut Threads| threads.left < threads.expected;
        drop(self.changed.wait_while(lock(&self.threads), is_working));
    }
}
