//! A pool of threads that run seeds, or any other independent items, from a lazy iterator.
//!
//! [`ordered`] reports results in the order of the items, so the outcome does not depend on the
//! number of threads. [`unordered`] reports each result as soon as it is ready.
//!
//! The pool never interrupts an item. Stopping only prevents further items from starting.

use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::panic::{self, AssertUnwindSafe};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

/// Runs `work` on `items` with `threads` threads (at least one), and passes each result to
/// `on_result` as soon as it is ready. Calls of `on_result` never overlap.
///
/// Items start in order, until `stop` returns `true` or `on_result` breaks. Items that have already
/// started still finish, and `on_result` receives their results too.
///
/// # Panics
/// If a closure or the iterator panics. No further item starts, and the panic resumes on the calling
/// thread once the running items have finished.
pub fn unordered<I, T>(
    threads: usize,
    items: impl Iterator<Item = I> + Send,
    stop: impl Fn() -> bool + Sync,
    work: impl Fn(I) -> T + Sync,
    on_result: impl FnMut(T) -> ControlFlow<()> + Send,
) {
    let (items, on_result) = (Mutex::new(items.fuse()), Mutex::new(on_result));
    let closed = AtomicBool::new(false);
    // A poisoned lock means that another thread has panicked. That thread reports the panic.
    let run_items = || {
        while !closed.load(Ordering::Relaxed) && !stop() {
            let Some(item) = items.lock().ok().and_then(|mut items| items.next()) else { return };
            let result = work(item);
            let Ok(mut on_result) = on_result.lock() else { return };
            if on_result(result).is_break() {
                closed.store(true, Ordering::Relaxed);
            }
        }
    };
    run_on_threads(threads, &run_items, &closed);
}

/// Calls `run_items` on each of `threads` threads, and sets `closed` if one of them panics. Takes a
/// trait object so that the code for starting threads is compiled once.
fn run_on_threads(threads: usize, run_items: &(dyn Fn() + Sync), closed: &AtomicBool) {
    let worker = || {
        panic::catch_unwind(AssertUnwindSafe(run_items))
            .inspect_err(|_| closed.store(true, Ordering::Relaxed))
    };
    thread::scope(|scope| {
        let workers: Vec<_> = (0..threads.max(1)).map(|_| scope.spawn(worker)).collect();
        for worker in workers {
            if let Err(payload) = worker.join().flatten() {
                panic::resume_unwind(payload);
            }
        }
    });
}

/// Like [`unordered`], but passes results to `on_result` in the order of `items`, without gaps.
///
/// If `on_result` breaks, later results are dropped and the break is returned. `on_result`
/// therefore sees what it would see in a sequential loop, unless `stop` ends the run first.
///
/// A result stays in memory until all earlier items have finished, so results should be small.
///
/// # Panics
/// As [`unordered`] does.
///
/// # Examples
/// ```
/// use std::ops::ControlFlow::{Break, Continue};
///
/// use rashomon_search::pool;
///
/// let square = |seed: u64| seed * seed;
/// let first_large = |square| if square > 50 { Break(square) } else { Continue(()) };
/// assert_eq!(pool::ordered(4, 1.., || false, square, first_large), Break(64));
/// ```
pub fn ordered<I, T: Send, B: Send>(
    threads: usize,
    items: impl Iterator<Item = I> + Send,
    stop: impl Fn() -> bool + Sync,
    work: impl Fn(I) -> T + Sync,
    mut on_result: impl FnMut(T) -> ControlFlow<B> + Send,
) -> ControlFlow<B> {
    // One slot for each item from number `next` on, which is empty until the item has finished.
    let mut waiting: VecDeque<Option<T>> = VecDeque::new();
    let (mut next, mut outcome) = (0, ControlFlow::Continue(()));
    let reorder = |(index, result): (u64, T)| {
        let slot = (index - next) as usize;
        while waiting.len() <= slot {
            waiting.push_back(None);
        }
        waiting[slot] = Some(result);
        while outcome.is_continue()
            && let Some(result) = waiting.front_mut().and_then(Option::take)
        {
            waiting.pop_front();
            outcome = on_result(result);
            next += 1;
        }
        if outcome.is_break() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    };
    unordered(threads, (0..).zip(items), stop, |(index, item)| (index, work(item)), reorder);
    outcome
}

#[cfg(test)]
mod tests {
    use std::ops::ControlFlow::{Break, Continue};
    use std::sync::Barrier;
    use std::sync::atomic::AtomicU64;

    use super::*;

    #[test]
    fn ordered_matches_a_sequential_loop_for_any_number_of_threads() {
        for threads in [0, 1, 2, 7] {
            let mut seen = Vec::new();
            let collect = |item| {
                seen.push(item);
                if item == 500 { Break("found") } else { Continue(()) }
            };
            assert_eq!(ordered(threads, 0u64.., || false, |item| item, collect), Break("found"));
            assert_eq!(seen, Vec::from_iter(0..=500));
        }
    }

    #[test]
    fn ordered_holds_back_results_that_overtake_an_earlier_item() {
        // Item 0 cannot finish until the other thread has completed items 1 to 8.
        let barrier = Barrier::new(2);
        let work = |item| {
            if item == 0 || item == 9 {
                barrier.wait();
            }
            item
        };
        let mut seen = Vec::new();
        let collect = |item| {
            seen.push(item);
            if item == 4 { Break(()) } else { Continue(()) }
        };
        assert_eq!(ordered(2, 0..10, || false, work, collect), Break(()));
        assert_eq!(seen, [0, 1, 2, 3, 4]);
    }

    #[test]
    fn unordered_reports_running_items_after_a_break_and_starts_no_more() {
        let barrier = Barrier::new(3);
        let work = |item| {
            barrier.wait();
            item
        };
        let mut seen = Vec::new();
        let collect = |item| {
            seen.push(item);
            Break(())
        };
        unordered(3, 0u64.., || false, work, collect);
        seen.sort_unstable();
        assert_eq!(seen, [0, 1, 2]);
    }

    #[test]
    fn every_started_item_is_reported_after_a_stop() {
        for limit in [0, 100] {
            let (taken, mut seen) = (AtomicU64::new(0), Vec::new());
            let items = std::iter::repeat_with(|| taken.fetch_add(1, Ordering::Relaxed));
            let stop = || taken.load(Ordering::Relaxed) >= limit;
            let collect = |item| {
                seen.push(item);
                Continue::<()>(())
            };
            assert_eq!(ordered(4, items, stop, |item| item, collect), Continue(()));
            let taken = taken.into_inner();
            assert_eq!(seen, Vec::from_iter(0..taken));
            assert!(if limit == 0 { taken == 0 } else { taken >= limit }, "{taken} were taken");
        }
    }

    #[test]
    #[should_panic(expected = "work failed")]
    fn panic_in_work_stops_the_pool() {
        let work = |item| assert!(item != 5, "work failed");
        unordered(3, 0u64.., || false, work, Continue);
    }

    #[test]
    #[should_panic(expected = "callback failed")]
    fn panic_in_the_callback_stops_the_pool() {
        unordered(3, 0u64.., || false, |item| item, |_| panic!("callback failed"));
    }
}
