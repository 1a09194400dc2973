//! Parallel helpers. They use all cores with the `parallel` feature, and the calling thread
//! otherwise.
//!
//! Simulators such as madsim, loom and shuttle do not support threads that they did not start, so
//! this crate starts none by default.
//!
//! `for_each` and `run_both` take trait objects so that rayon's code is compiled once, not for every
//! closure type.

use parking_lot::Mutex;

#[cfg(feature = "parallel")]
mod pool {
    use rayon::prelude::*;

    /// Calls `work` for each index in `0..count`, in parallel.
    pub(super) fn for_each(count: usize, work: &(dyn Fn(usize) + Sync)) {
        match count {
            // Starting the threads takes longer than checking a short history.
            0 | 1 => (0..count).for_each(work),
            _ => (0..count).into_par_iter().with_max_len(1).for_each(work),
        }
    }

    /// Runs two closures, potentially in parallel.
    pub(super) fn run_both(one: &mut (dyn FnMut() + Send), other: &mut (dyn FnMut() + Send)) {
        rayon::join(one, other);
    }

    /// Sorts `items` by `key` in parallel. The sort is unstable.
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

    /// Returns the number of worker threads.
    pub(crate) fn count() -> usize {
        rayon::current_num_threads()
    }
}

#[cfg(not(feature = "parallel"))]
mod pool {
    /// Calls `work` for each index in `0..count`, in order.
    pub(super) fn for_each(count: usize, work: &(dyn Fn(usize) + Sync)) {
        (0..count).for_each(work);
    }

    /// Runs `work`.
    #[cfg(feature = "stream")]
    pub(crate) fn on_one_core<T: Send>(work: impl FnOnce() -> T + Send) -> T {
        work()
    }

    /// Runs two closures in sequence.
    pub(super) fn run_both(one: &mut (dyn FnMut() + Send), other: &mut (dyn FnMut() + Send)) {
        one();
        other();
    }

    /// Sorts `items` by `key`. The sort is unstable.
    pub(crate) fn sort_by_key<T: Send, K: Ord>(items: &mut [T], key: impl Fn(&T) -> K + Sync) {
        items.sort_unstable_by_key(key);
    }

    /// Returns the number of worker threads, which is always 1.
    pub(crate) fn count() -> usize {
        1
    }
}

#[cfg(feature = "stream")]
pub(crate) use pool::on_one_core;
pub(crate) use pool::{count, sort_by_key};

/// Runs two closures, in parallel if enabled, and returns both results.
pub(crate) fn join<A: Send, B: Send>(
    one: impl FnOnce() -> A + Send,
    other: impl FnOnce() -> B + Send,
) -> (A, B) {
    let (mut one, mut other) = (Some(one), Some(other));
    let (mut first, mut second) = (None, None);
    let mut run_one = || first = one.take().map(|work| work());
    let mut run_other = || second = other.take().map(|work| work());
    pool::run_both(&mut run_one, &mut run_other);
    first.zip(second).expect("both closures have run")
}

/// Applies `f` to all items, in parallel if enabled, and returns the results in order.
pub(crate) fn map<T: Sync, R: Send>(items: &[T], f: impl Fn(&T) -> R + Sync) -> Vec<R> {
    let results = empty_slots(items.len());
    pool::for_each(items.len(), &|index| {
        let result = f(&items[index]);
        *results[index].lock() = Some(result);
    });
    take_results(results)
}

fn empty_slots<R>(count: usize) -> Vec<Mutex<Option<R>>> {
    let mut slots = Vec::with_capacity(count);
    for _ in 0..count {
        slots.push(Mutex::new(None));
    }
    slots
}

fn take_results<R>(slots: Vec<Mutex<Option<R>>>) -> Vec<R> {
    let mut results = Vec::with_capacity(slots.len());
    for slot in slots {
        results.push(slot.into_inner().expect("every item was mapped"));
    }
    results
}
