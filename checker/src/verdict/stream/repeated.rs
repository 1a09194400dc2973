//! Repeatedly checks a whole growing file, for histories whose keys cannot be checked separately.

use std::mem;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use super::INTERVAL;
use crate::common::threads::on_one_core;
use crate::history::loading::rotated::Rotated;

/// A file that is rechecked as a whole whenever it has grown. Checks use one core for at most a
/// quarter of the time, to leave CPU for the clients.
#[derive(Debug)]
pub(crate) struct Repeated {
    path: PathBuf,
    size: u64,
    /// The time to wait before the next check.
    pub rest: Duration,
}

impl Repeated {
    /// Starts tracking the file at `path`, which has not been checked yet.
    pub(crate) fn new(path: PathBuf) -> Self {
        Repeated { path, size: 0, rest: INTERVAL }
    }

    /// Calls `check` on the file if its size has changed since the last call.
    pub(crate) fn check_if_grown<T: Send>(
        &mut self,
        check: impl FnOnce(&Path) -> T + Send,
    ) -> Option<T> {
        let size = Rotated::size(&self.path).unwrap_or(0);
        if mem::replace(&mut self.size, size) == size {
            return None;
        }
        let began = Instant::now();
        let result = on_one_core(|| check(&self.path));
        self.rest = INTERVAL.max(3 * began.elapsed());
        Some(result)
    }
}
