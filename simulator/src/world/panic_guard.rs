//! Catches panics and hangs in the code under test: the nodes' protocol state machines ("cores").
//!
//! A panic in a core is a finding of the run, so its message is captured for the verdict instead of
//! being printed. Any other panic is a bug in the simulator and goes to the previous panic hook.
//!
//! A call that never returns can only be stopped by ending the process. A watchdog checks all calls
//! into cores every second. If one hangs, the watchdog exits the process with a message that names
//! the seed. It has no effect on runs that do not hang.

use std::cell::{Cell, RefCell};
use std::fs;
use std::panic::{self, AssertUnwindSafe};
use std::process;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Once, Weak};
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;
use rashomon_stores::replica::NodeId;

thread_local! {
    /// Whether this thread is inside a call to [`guarded`].
    static GUARDED: Cell<bool> = const { Cell::new(false) };
    /// The message of the last panic that [`guarded`] caught on this thread.
    static PANIC_MESSAGE: RefCell<String> = const { RefCell::new(String::new()) };
    /// This thread's state, shared with the watchdog.
    static THREAD_STATE: Arc<ThreadState> = ThreadState::new();
}

/// Per-thread state that the watchdog reads.
#[derive(Debug, Default)]
struct ThreadState {
    /// The seed that the thread is running.
    seed: AtomicU64,
    /// The node whose state machine was called last.
    node: AtomicU64,
    /// Incremented on entering and on leaving [`guarded`], so it is odd during a call.
    transitions: AtomicU64,
}

/// The threads that the watchdog monitors: those that have called [`guarded`].
static THREADS: Mutex<Vec<Weak<ThreadState>>> = Mutex::new(Vec::new());

/// Interval between watchdog checks, in milliseconds.
static CHECK_INTERVAL_MS: AtomicU64 = AtomicU64::new(1_000);
/// Number of consecutive watchdog checks after which a call counts as hung. Counting checks instead
/// of time avoids false alarms, because a suspended or overloaded machine delays the checks too.
const MAX_CHECKS: u32 = 30;
/// Number of watchdog checks after which a call counts as hung if the process uses more than
/// [`HIGH_MEMORY_KB`]. It is lower because the hung call may be allocating the memory.
const MAX_CHECKS_HIGH_MEMORY: u32 = 3;
const HIGH_MEMORY_KB: u64 = 4 << 20;
/// Exit code for an internal error: `EX_SOFTWARE` in `sysexits.h`.
const EX_SOFTWARE: i32 = 70;

impl ThreadState {
    fn new() -> Arc<Self> {
        static WATCHDOG: Once = Once::new();
        WATCHDOG.call_once(|| drop(thread::spawn(run_watchdog)));
        install_panic_hook();
        let state = Arc::default();
        let mut threads = THREADS.lock();
        threads.retain(|state| state.strong_count() > 0);
        threads.push(Arc::downgrade(&state));
        state
    }
}

/// Runs the watchdog, which exits the process if a call to [`guarded`] does not return.
fn run_watchdog() {
    let mut active_calls: Vec<(Weak<ThreadState>, u64, u32)> = Vec::new();
    loop {
        thread::sleep(Duration::from_millis(CHECK_INTERVAL_MS.load(Ordering::Relaxed)));
        let threads = THREADS.lock().clone();
        let previous_calls = std::mem::take(&mut active_calls);
        for state in threads {
            let Some(live) = state.upgrade() else { continue };
            let transition = live.transitions.load(Ordering::Relaxed);
            if transition % 2 == 0 {
                continue;
            }
            let same = previous_calls
                .iter()
                .find(|(it, earlier, _)| it.ptr_eq(&state) && *earlier == transition);
            let checks = same.map_or(1, |(_, _, checks)| checks + 1);
            if checks >= MAX_CHECKS
                || checks >= MAX_CHECKS_HIGH_MEMORY && memory_kb() > HIGH_MEMORY_KB
            {
                exit_on_hang(&live);
            }
            active_calls.push((state, transition, checks));
        }
    }
}

/// Returns the resident memory of the process, or 0 if it is unknown.
fn memory_kb() -> u64 {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    line.and_then(|line| line.split_whitespace().next()?.parse().ok()).unwrap_or_default()
}

fn exit_on_hang(state: &ThreadState) -> ! {
    let (seed, node) = (state.seed.load(Ordering::Relaxed), state.node.load(Ordering::Relaxed));
    eprintln!(
        "\nerror: seed {seed} hangs: node n{node} never finishes handling an input.\n\
         Run only that seed, and attach a debugger to find the loop."
    );
    process::exit(EX_SOFTWARE)
}

/// Sets the seed that this thread runs, for the watchdog.
pub(crate) fn set_seed(seed: u64) {
    THREAD_STATE.with(|state| state.seed.store(seed, Ordering::Relaxed));
}

/// Like [`guarded`], but also records `node` for the watchdog's message.
#[inline(always)]
pub(crate) fn guarded_for_node<T>(node: NodeId, call: impl FnOnce() -> T) -> Result<T, String> {
    THREAD_STATE.with(|state| state.node.store(node.0.into(), Ordering::Relaxed));
    guarded(call)
}

/// Runs `call`. If it panics, returns the panic's location and message.
///
/// After a panic, any state that `call` modified is unspecified and must not be used again.
#[inline(always)]
pub(crate) fn guarded<T>(call: impl FnOnce() -> T) -> Result<T, String> {
    record_guard_entry_or_exit();
    let result = panic::catch_unwind(AssertUnwindSafe(call));
    record_guard_entry_or_exit();
    result.map_err(|_| PANIC_MESSAGE.take().replace('\n', " "))
}

/// Records that this thread enters or leaves [`guarded`].
#[inline]
fn record_guard_entry_or_exit() {
    // Only this thread writes the counter, so a load and a store suffice.
    THREAD_STATE.with(|state| {
        state.transitions.store(state.transitions.load(Ordering::Relaxed) + 1, Ordering::Relaxed);
    });
    GUARDED.set(!GUARDED.get());
}

/// Installs a panic hook that captures panics inside [`guarded`] instead of printing them.
fn install_panic_hook() {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let previous_hook = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            if GUARDED.get() {
                PANIC_MESSAGE.set(info.to_string());
            } else {
                previous_hook(info);
            }
        }));
    });
}

/// Makes the watchdog check more often, for a test.
#[cfg(test)]
pub(crate) fn speed_up_watchdog() {
    CHECK_INTERVAL_MS.store(10, Ordering::Relaxed);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn panic_is_reported_with_location_and_message() {
        assert_eq!(guarded(|| 5), Ok(5));
        let message = guarded(|| -> u8 { panic!("no room in {}", "the log") }).unwrap_err();
        assert!(
            message.contains("guard.rs") && message.contains("no room in the log"),
            "{message}"
        );
        assert_eq!(guarded(|| 6), Ok(6), "a panic does not affect the next call");
    }
}
