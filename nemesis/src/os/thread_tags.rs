//! Tags that a thread passes on to the threads that it starts, whichever library starts them.
//!
//! A thread inherits its mask of blocked signals, so a tag is a set of real-time signals that programs
//! do not use. Other systems than Linux have no tags.

use std::sync::atomic::{AtomicU32, Ordering};

/// The first of the signals. The C library and Go use lower ones, and Java one after the last.
#[cfg(target_os = "linux")]
const FIRST_SIGNAL: u32 = 40;
const SIGNALS: u32 = 20;
const TAGS: u32 = (1 << SIGNALS) - 1;

/// The tag of a thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ThreadTag(u32);

impl ThreadTag {
    /// Returns a tag that differs from the last million.
    pub fn unique() -> Self {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        // No tag has none of the signals or all of them, as other threads do.
        ThreadTag(COUNT.fetch_add(1, Ordering::Relaxed) % (TAGS - 1) + 1)
    }
}

#[cfg(target_os = "linux")]
impl ThreadTag {
    /// Gives this tag to the calling thread. That costs one system call, because the other signals
    /// stay as they were at its first tag.
    #[allow(unsafe_code)]
    #[inline]
    pub fn apply(self) {
        thread_local! {
            // SAFETY: an empty set is valid, and the call only writes to it.
            static OTHER_SIGNALS: libc::sigset_t = unsafe {
                let mut mask: libc::sigset_t = std::mem::zeroed();
                libc::pthread_sigmask(libc::SIG_SETMASK, std::ptr::null(), &raw mut mask);
                for bit in 0..SIGNALS {
                    libc::sigdelset(&raw mut mask, (FIRST_SIGNAL + bit).cast_signed());
                }
                mask
            };
        }
        let mut mask = OTHER_SIGNALS.with(|mask| *mask);
        let mut bits = self.0;
        while bits != 0 {
            let signal = FIRST_SIGNAL + bits.trailing_zeros();
            // SAFETY: `mask` is a valid set, here and below.
            unsafe { libc::sigaddset(&raw mut mask, signal.cast_signed()) };
            bits &= bits - 1;
        }
        unsafe { libc::pthread_sigmask(libc::SIG_SETMASK, &raw const mask, std::ptr::null_mut()) };
    }

    /// Returns the tag of the calling thread, if it has one.
    pub fn of_this_thread() -> Option<Self> {
        let process = procfs::process::Process::myself().ok()?;
        Self::of(&process.task_from_tid(rustix::thread::gettid().as_raw_pid()).ok()?)
    }

    /// Returns whether a thread other than the calling one may have this tag.
    pub fn may_have_other_threads(self) -> bool {
        let own = rustix::thread::gettid().as_raw_pid();
        let tasks = procfs::process::Process::myself().and_then(|process| process.tasks());
        let Ok(tasks) = tasks else { return true };
        tasks.flatten().any(|task| task.tid != own && Self::of(&task) == Some(self))
    }

    fn of(task: &procfs::process::Task) -> Option<Self> {
        let bits = (task.status().ok()?.sigblk >> (FIRST_SIGNAL - 1)) as u32 & TAGS;
        (bits != 0 && bits != TAGS).then_some(ThreadTag(bits))
    }
}

#[cfg(not(target_os = "linux"))]
impl ThreadTag {
    /// Does nothing.
    pub fn apply(self) {}

    /// Returns no tag.
    pub fn of_this_thread() -> Option<Self> {
        None
    }

    /// Returns that any thread may have this tag.
    pub fn may_have_other_threads(self) -> bool {
        true
    }
}
