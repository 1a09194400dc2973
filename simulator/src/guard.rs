//! A core that panics is a finding of the run, not the end of the simulator.
//!
//! What it says is kept for the verdict instead of being printed; panics elsewhere are printed and
//! end the process, as ever: they are bugs of ours.
//!
//! A call that never returns can only be ended with the process. A watchdog checks all guarded calls
//! every second, and exits with a message that names the seed when one hangs. It has no influence on
//! other runs.

use std::cell::{Cell, RefCell};
use std::fs;
use std::panic::{self, AssertUnwindSafe};
use std::process;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Once, Weak};
use std::thread;
use std::time::Duration;

use rashomon_stores::replica::NodeId;

thread_local! {
    /// Whether this thread is in a guarded call.
    static GUARDED: Cell<bool> = const { Cell::new(false) };
    /// What the last guarded call of this thread said that panicked.
    static SAID: RefCell<String> = const { RefCell::new(String::new()) };
    /// The state of this thread for the watchdog.
    static POST: Arc<Post> = Post::new();
}

/// The state of a thread for the watchdog.
#[derive(Debug, Default)]
struct Post {
    /// The seed of its run.
    seed: AtomicU64,
    /// The node whose core is called.
    node: AtomicU64,
    /// The number of beginnings and ends of guarded calls: odd during a call.
    turns: AtomicU64,
}

/// The threads that have made guarded calls.
static POSTS: Mutex<Vec<Weak<Post>>> = Mutex::new(Vec::new());

/// The time between two checks of the watchdog, in milliseconds.
static CHECK_MS: AtomicU64 = AtomicU64::new(1_000);
/// A call hangs if it is still the same after this many checks. Checks are counted instead of time,
/// because a machine that is suspended or overloaded delays the watchdog, too.
const CHECKS: u32 = 30;
/// The same for a process with more memory than this: the call may be what takes it.
const CHECKS_OF_LARGE: u32 = 3;
const LARGE_KB: u64 = 4 << 20;
/// The exit code for a bug in the program, as `sysexits.h` has it.
const SOFTWARE: i32 = 70;

impl Post {
    fn new() -> Arc<Self> {
        static WATCHDOG: Once = Once::new();
        WATCHDOG.call_once(|| drop(thread::spawn(watch)));
        keep_what_is_said();
        let post = Arc::default();
        let mut posts = POSTS.lock().expect("no thread panics with the lock held");
        posts.retain(|post| post.strong_count() > 0);
        posts.push(Arc::downgrade(&post));
        post
    }
}

/// Ends the process when a guarded call does not return.
fn watch() {
    let mut hanging: Vec<(Weak<Post>, u64, u32)> = Vec::new();
    loop {
        thread::sleep(Duration::from_millis(CHECK_MS.load(Ordering::Relaxed)));
        let posts = POSTS.lock().expect("no thread panics with the lock held").clone();
        let before = std::mem::take(&mut hanging);
        for post in posts {
            let Some(found) = post.upgrade() else { continue };
            let turn = found.turns.load(Ordering::Relaxed);
            if turn % 2 == 0 {
                continue;
            }
            let same = before.iter().find(|(it, then, _)| it.ptr_eq(&post) && *then == turn);
            let checks = same.map_or(1, |(_, _, checks)| checks + 1);
            if checks >= CHECKS || checks >= CHECKS_OF_LARGE && memory_kb() > LARGE_KB {
                end(&found);
            }
            hanging.push((post, turn, checks));
        }
    }
}

/// The resident memory of the process; 0 if it is unknown.
fn memory_kb() -> u64 {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    line.and_then(|line| line.split_whitespace().next()?.parse().ok()).unwrap_or_default()
}

fn end(post: &Post) -> ! {
    let (seed, node) = (post.seed.load(Ordering::Relaxed), post.node.load(Ordering::Relaxed));
    eprintln!(
        "\nerror: seed {seed} hangs: the core of n{node} does not return from a step.\n\
         Run that seed alone, and attach a debugger to see the loop that it is in."
    );
    process::exit(SOFTWARE)
}

/// Sets the seed that this thread runs, for the watchdog.
pub(super) fn runs(seed: u64) {
    POST.with(|post| post.seed.store(seed, Ordering::Relaxed));
}

/// [`guarded`] for a call of a node's core.
#[inline(always)]
pub(super) fn guarded_at<T>(node: NodeId, call: impl FnOnce() -> T) -> Result<T, String> {
    POST.with(|post| post.node.store(node.0.into(), Ordering::Relaxed));
    guarded(call)
}

/// Makes the call; if it panics, says where and why.
///
/// What it was working on is in no known state then, and must not be used again.
#[inline(always)]
pub(super) fn guarded<T>(call: impl FnOnce() -> T) -> Result<T, String> {
    turn();
    let result = panic::catch_unwind(AssertUnwindSafe(call));
    turn();
    result.map_err(|_| SAID.take().replace('\n', " "))
}

/// A guarded call begins or ends.
#[inline]
fn turn() {
    // Only this thread writes it.
    POST.with(|post| post.turns.store(post.turns.load(Ordering::Relaxed) + 1, Ordering::Relaxed));
    GUARDED.set(!GUARDED.get());
}

/// Lets panics of guarded calls be kept instead of printed.
fn keep_what_is_said() {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let usual = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            if GUARDED.get() {
                SAID.set(info.to_string());
            } else {
                usual(info);
            }
        }));
    });
}

/// Makes the watchdog check more often, for a test.
#[cfg(test)]
pub(super) fn hasten() {
    CHECK_MS.store(10, Ordering::Relaxed);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_says_where_and_why() {
        assert_eq!(guarded(|| 5), Ok(5));
        let said = guarded(|| -> u8 { panic!("no room in {}", "the log") }).unwrap_err();
        assert!(said.contains("guard.rs") && said.contains("no room in the log"), "{said}");
        assert_eq!(guarded(|| 6), Ok(6), "the next call is no worse for it");
    }
}
