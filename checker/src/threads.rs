//! All cores with the feature `parallel`, and the caller's thread alone without it.
//!
//! Simulators such as madsim, loom and shuttle refuse threads that they did not start, so a library
//! for tests starts none of its own accord.
//!
//! What a pool does with its work is compiled once, and not for every kind of work.

#[cfg(feature = "parallel")]
mod pool {
    use rayon::prelude::*;

    /// Does something with every number below `count`.
    pub(super) fn for_each(count: usize, work: &(dyn Fn(usize) + Sync)) {
        (0..count).into_par_iter().with_max_len(1).for_each(work);
    }

    /// Does two things at once.
    pub(crate) fn join<A: Send, B: Send>(
        one: impl FnOnce() -> A + Send,
        other: impl FnOnce() -> B + Send,
    ) -> (A, B) {
        rayon::join(one, other)
    }

    /// Sorts by a key.
    pub(crate) fn sort_by_key<T: Send, K: Ord>(items: &mut [T], key: impl Fn(&T) -> K + Sync) {
        items.par_sort_unstable_by_key(key);
    }

    /// Runs `work` with a single thread, to leave the other cores to other programs.
    #[cfg(feature = "stream")]
    pub(crate) fn on_one_core<T: Send>(work: impl FnOnce() -> T + Send) -> T {
        match rayon::ThreadPoolBuilder::new().num_threads(1).build() {
            Ok(pool) => pool.install(work),
            Err(_) => work(),
        }
    }

    /// How many threads there are.
    pub(crate) fn count() -> usize {
        rayon::current_num_threads()
    }
}

#[cfg(not(feature = "parallel"))]
mod pool {
    /// Does something with every number below `count`.
    pub(super) fn for_each(count: usize, work: &(dyn Fn(usize) + Sync)) {
        (0..count).for_each(work);
    }

    /// Runs `work`.
    #[cfg(feature = "stream")]
    pub(crate) fn on_one_core<T: Send>(work: impl FnOnce() -> T + Send) -> T {
        work()
    }

    /// Does two things, one after the other.
    pub(crate) fn join<A: Send, B: Send>(
        one: impl FnOnce() -> A + Send,
        other: impl FnOnce() -> B + Send,
    ) -> (A, B) {
        (one(), other())
    }

    /// Sorts by a key.
    pub(crate) fn sort_by_key<T: Send, K: Ord>(items: &mut [T], key: impl Fn(&T) -> K + Sync) {
        items.sort_unstable_by_key(key);
    }

    /// How many threads there are.
    pub(crate) fn count() -> usize {
        1
    }
}

use std::sync::Mutex;

#[cfg(feature = "stream")]
pub(crate) use pool::on_one_core;
pub(crate) use pool::{count, join, sort_by_key};

/// What a function makes of all items, in their order.
pub(crate) fn map<T: Sync, R: Send>(items: &[T], f: impl Fn(&T) -> R + Sync) -> Vec<R> {
    let made: Vec<Mutex<Option<R>>> = items.iter().map(|_| Mutex::new(None)).collect();
    pool::for_each(items.len(), &|number| {
        let result = f(&items[number]);
        *made[number].lock().expect("nobody else has it") = Some(result);
    });
    made.into_iter().filter_map(|made| made.into_inner().expect("nobody panicked")).collect()
}
