//! A value on a node's disk whose changes are durable only once they are synced.
//!
//! The value exists twice, as the node sees it and as it is on the disk. Each change runs on the first at
//! once, and on the second when it becomes durable, so neither a write nor a sync copies the value.

use std::collections::VecDeque;
use std::fmt;
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tracing::Level;

use super::context::NodeContext;
use super::lock;
use crate::system::variation::log_uniform;

/// The time of a sync, in milliseconds. Short ones are more frequent.
const SYNC_MS: RangeInclusive<u64> = 1..=10;
/// The number of changes that can be at risk. Older ones become durable, as in an operating system's cache.
const UNSYNCED_MAX: usize = 10_000;
/// The target of the log line about lost changes.
const LOG_TARGET: &str = "rashomon::disk";

type Change<T> = Box<dyn FnOnce(&mut T) + Send>;

/// A value that survives its node's crashes as a file does, from
/// [`Setup::buffered_disk`](super::Setup::buffered_disk). A crash keeps the changes up to the last
/// [`sync`](Self::sync), and any number of the next ones in their order.
///
/// A clone is another handle to the same value.
pub struct BufferedDisk<T> {
    state: Arc<DiskState<T>>,
}

/// What the machine keeps of a [`BufferedDisk`].
pub(super) struct DiskState<T>(Mutex<State<T>>);

struct State<T> {
    current: T,
    durable: T,
    /// The changes that `durable` lacks, the oldest first.
    unsynced: VecDeque<Change<T>>,
    /// The number of changes that `durable` has.
    synced: u64,
    /// The seed of the node's life that uses the value.
    life: Option<u64>,
    /// Chooses the time of each sync, and what a crash keeps.
    rng: ChaCha8Rng,
}

impl<T: Default> Default for DiskState<T> {
    fn default() -> Self {
        DiskState(Mutex::new(State {
            current: T::default(),
            durable: T::default(),
            unsynced: VecDeque::new(),
            synced: 0,
            life: None,
            rng: ChaCha8Rng::seed_from_u64(0),
        }))
    }
}

impl<T> State<T> {
    /// Makes the next `count` changes durable.
    fn persist(&mut self, count: usize) {
        for change in self.unsynced.drain(..count) {
            change(&mut self.durable);
            self.synced += 1;
        }
    }
}

impl<T: Clone + Send + 'static> BufferedDisk<T> {
    /// Opens the value called `name` for `node`. The first use in each of its lives finds what the crash
    /// before it has left.
    pub(super) fn open(state: Arc<DiskState<T>>, name: &str, node: &NodeContext) -> Self {
        let mut opened = lock(&state.0);
        if opened.life.replace(node.seed) != Some(node.seed) {
            opened.rng = ChaCha8Rng::seed_from_u64(node.next_disk_seed());
            let unsynced = opened.unsynced.len();
            // Losing everything is the likeliest way to lose something that matters.
            let kept = if opened.rng.random() { 0 } else { opened.rng.random_range(0..=unsynced) };
            opened.persist(kept);
            if kept < unsynced {
                opened.unsynced.clear();
                opened.current = opened.durable.clone();
            }
            let log = &node.machine.log;
            if kept < unsynced && log.is_enabled(LOG_TARGET, Level::INFO) {
                let lost = unsynced - kept;
                let text =
                    format!("the crash lost {lost} of {unsynced} unsynced writes to `{name}`");
                log.write(Level::INFO, format_args!("{LOG_TARGET}: {text}"));
            }
        }
        drop(opened);
        BufferedDisk { state }
    }

    /// Returns what `read` finds in the value, which includes the changes that are not synced. `read` must
    /// not use this disk.
    pub fn read<R>(&self, read: impl FnOnce(&T) -> R) -> R {
        read(&lock(&self.state.0).current)
    }

    /// Changes the value, and returns the result of `change`. A crash keeps or loses the change as a whole.
    ///
    /// `change` runs a second time when it becomes durable, on a separate instance of the value. It must
    /// do the same both times, and nothing else.
    pub fn write<R>(&self, change: impl FnOnce(&mut T) -> R + Clone + Send + 'static) -> R {
        let mut state = lock(&self.state.0);
        let result = change.clone()(&mut state.current);
        state.unsynced.push_back(Box::new(move |durable| drop(change(durable))));
        let excess = state.unsynced.len().saturating_sub(UNSYNCED_MAX);
        state.persist(excess);
        result
    }

    /// Makes the changes before this call durable, which takes 1 to 10 ms. Does nothing unless it is awaited.
    pub fn sync(&self) -> impl Future<Output = ()> + Send + use<T> {
        let mut state = lock(&self.state.0);
        let written = state.synced + state.unsynced.len() as u64;
        let time = Duration::from_millis(log_uniform(SYNC_MS, &mut state.rng));
        let (life, shared) = (state.life, self.state.clone());
        async move {
            tokio::time::sleep(time).await;
            let mut state = lock(&shared.0);
            // A later sync may have finished first, or another node may have been given this future.
            let count = if state.life == life { written.saturating_sub(state.synced) } else { 0 };
            state.persist(count as usize);
        }
    }
}

impl<T> Clone for BufferedDisk<T> {
    fn clone(&self) -> Self {
        BufferedDisk { state: self.state.clone() }
    }
}

impl<T> fmt::Debug for BufferedDisk<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BufferedDisk").finish_non_exhaustive()
    }
}
