//! Checks a growing file as a whole, again and again, where its keys cannot be checked separately.

use std::mem;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use super::INTERVAL;
use crate::history::Rotated;
use crate::threads;

/// A file that is judged as a whole whenever it has grown, on one core and a quarter of the time: the
/// clients need the others.
#[derive(Debug)]
pub struct Repeated {
    path: PathBuf,
    size: u64,
    /// How long to wait before the next judgement.
    pub rest: Duration,
}

impl Repeated {
    /// A file that nobody has judged.
    pub fn new(path: PathBuf) -> Self {
        Repeated { path, size: 0, rest: INTERVAL }
    }

    /// Judges the file, if it has grown since the last time.
    pub fn judge<T: Send>(&mut self, judge: impl FnOnce(&Path) -> T + Send) -> Option<T> {
        let size = Rotated::size(&self.path).unwrap_or(0);
        if mem::replace(&mut self.size, size) == size {
            return None;
        }
        let began = Instant::now();
        let judged = threads::on_one_core(|| judge(&self.path));
        self.rest = INTERVAL.max(3 * began.elapsed());
        Some(judged)
    }
}
