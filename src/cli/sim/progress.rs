//! Progress display for a range of seeds.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use indicatif::ProgressBar;

use crate::cli::shared::progress::progress_bar;

/// A progress bar, hidden with `--quiet` or if standard error is not a terminal.
pub(super) struct Progress {
    bar: ProgressBar,
    finished: Arc<AtomicBool>,
}

impl Progress {
    pub(super) fn begin(seeds: &RangeInclusive<u64>, done: Arc<AtomicU64>) -> Self {
        let finished = Arc::new(AtomicBool::new(false));
        let count = (seeds.end() - seeds.start()).saturating_add(1);
        let bar = progress_bar(count, "{elapsed:>4} {wide_bar} {pos}/{len} seeds, {eta}");
        if bar.is_hidden() {
            return Progress { bar, finished };
        }
        let (thread_bar, thread_finished) = (bar.clone(), finished.clone());
        thread::spawn(move || {
            while !thread_finished.load(Ordering::Relaxed) {
                thread_bar.set_position(done.load(Ordering::Relaxed));
                thread::sleep(Duration::from_millis(100));
            }
        });
        Progress { bar, finished }
    }

    pub(super) fn end(&self) {
        self.finished.store(true, Ordering::Relaxed);
        self.bar.finish_and_clear();
    }
}
