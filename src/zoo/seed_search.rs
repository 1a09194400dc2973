//! Parallel search for the lowest seed whose simulated run has a violation.

use std::ops::ControlFlow::{Break, Continue};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use rashomon_search::pool;

/// Limits for one search.
#[derive(Clone, Copy, Debug)]
pub(super) struct SeedSearchLimits<'a> {
    /// Number of threads.
    pub(super) jobs: usize,
    /// The last seed to try; the first is 1.
    pub(super) last: u64,
    /// Time after which no new seed starts.
    pub(super) deadline: Instant,
    /// Flag that stops the search early.
    pub(super) stop: &'a AtomicBool,
}

/// The result of a search.
#[derive(Debug)]
pub(super) struct SeedSearchResult<T> {
    /// Number of seeds tried, up to and including the first one with a violation.
    pub(super) tried: u64,
    /// Total virtual time of the seeds that were tried, in nanoseconds.
    pub(super) virtual_ns: u64,
    /// The lowest seed with a violation, and that violation.
    pub(super) caught: Option<(u64, T)>,
}

/// Runs seeds in order until one has a finding. `run_seed` returns the run's virtual time in
/// nanoseconds, and its finding, if any. The result does not depend on the number of threads,
/// unless the deadline is reached.
///
/// # Errors
/// Returns the error of the lowest seed that fails.
pub(super) fn find_lowest_failing_seed<T: Send, E: Send>(
    bounds: SeedSearchLimits<'_>,
    run_seed: impl Fn(u64) -> Result<(u64, Option<T>), E> + Sync,
) -> Result<SeedSearchResult<T>, E> {
    // Seeds start in order, so when one ends the search, all lower seeds have already started.
    let has_ended = AtomicBool::new(false);
    let stop = || {
        has_ended.load(Ordering::Relaxed)
            || bounds.stop.load(Ordering::Relaxed)
            || Instant::now() >= bounds.deadline
    };
    let try_seed = |seed| {
        let result = run_seed(seed);
        has_ended.fetch_or(!matches!(result, Ok((_, None))), Ordering::Relaxed);
        (seed, result)
    };
    let mut found = SeedSearchResult { tried: 0, virtual_ns: 0, caught: None };
    let add = |(seed, result): (u64, Result<(u64, Option<T>), E>)| match result {
        Ok((virtual_ns, finding)) => {
            found.tried += 1;
            found.virtual_ns += virtual_ns;
            found.caught = finding.map(|finding| (seed, finding));
            if found.caught.is_some() { Break(Ok(())) } else { Continue(()) }
        }
        Err(error) => Break(Err(error)),
    };
    pool::ordered(bounds.jobs, 1..=bounds.last, stop, try_seed, add).break_value().transpose()?;
    Ok(found)
}

#[cfg(test)]
mod tests {
    use std::thread;
    use std::time::Duration;

    use super::*;

    static NEVER_STOP: AtomicBool = AtomicBool::new(false);

    fn bounds(jobs: usize, last: u64) -> SeedSearchLimits<'static> {
        SeedSearchLimits {
            jobs,
            last,
            deadline: Instant::now() + Duration::from_secs(3600),
            stop: &NEVER_STOP,
        }
    }

    #[test]
    fn finds_the_lowest_seed_with_any_number_of_threads() {
        for jobs in [1, 2, 7] {
            let run_seed = |seed: u64| {
                // Make the lowest matching seed finish last.
                thread::sleep(Duration::from_millis(if seed == 10 { 20 } else { 0 }));
                Ok::<_, ()>((5, (seed % 11 >= 10).then_some(seed * 2)))
            };
            let found = find_lowest_failing_seed(bounds(jobs, 100), run_seed).expect("no error");
            assert_eq!((found.tried, found.virtual_ns, found.caught), (10, 50, Some((10, 20))));
        }
    }

    #[test]
    fn handles_no_finding_errors_and_early_stops() {
        let found = find_lowest_failing_seed(bounds(3, 20), |_| Ok::<_, ()>((1, None::<u8>)))
            .expect("no error");
        assert_eq!((found.tried, found.caught), (20, None));
        let broken = find_lowest_failing_seed(bounds(3, 20), |seed| match seed {
            4.. => Err(seed),
            _ => Ok((1, None::<u8>)),
        });
        assert_eq!(broken.map(|found| found.tried), Err(4));
        let late = SeedSearchLimits { deadline: Instant::now(), ..bounds(2, 20) };
        let stopped = SeedSearchLimits { stop: &AtomicBool::new(true), ..bounds(2, 20) };
        for bounds in [late, stopped] {
            let found = find_lowest_failing_seed(bounds, |_| Ok::<_, ()>((1, None::<u8>)));
            assert_eq!(found.map(|found| found.tried), Ok(0));
        }
    }
}
