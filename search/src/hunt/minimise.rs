//! Minimises the run that caused a violation, and measures how often the result reproduces it.
//!
//! The reproduction rate is measured with fresh runs, because counting the run that selected a
//! candidate would bias the rate upwards.

use std::collections::BTreeSet;

use rashomon_nemesis::internal::language::fault::crash_point::CrashPoint;
use serde::{Deserialize, Serialize};

use super::outcome::Outcome;
use super::shrinker::ScheduleShrinker;
use super::timeline::Timeline;

/// Number of runs used to measure the rate of a violation that is not minimised yet, or that occurs in
/// every one of them.
const FIRST_MEASUREMENT_RUNS: u32 = 4;
/// Number of runs used to measure the reproduction rate.
const MEASUREMENT_RUNS: u32 = 8;

/// The purpose of a rerun during minimisation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub(crate) enum Phase {
    /// Testing whether a shorter fault schedule still reproduces the violation.
    Search,
    /// Measuring the reproduction rate.
    Measure,
}

/// Runs fault schedules on fresh clusters, to test whether they reproduce a violation.
pub(crate) trait Attempts {
    /// Runs `timeline`, and returns whether the violation occurred. Returns `None` if the time
    /// budget for `phase` is used up.
    fn attempt(&mut self, timeline: &Timeline, phase: Phase) -> Option<bool>;

    /// Runs `timelines` in order until the violation occurs, and returns the index of that one. Returns
    /// `None` if the time for the search is used up.
    fn first_failing(&mut self, timelines: &[Timeline]) -> Option<Option<usize>> {
        for (index, timeline) in timelines.iter().enumerate() {
            if self.attempt(timeline, Phase::Search)? {
                return Some(Some(index));
            }
        }
        Some(None)
    }

    /// Runs `timeline` up to `runs` times with a simpler setup, and keeps that setup if every run
    /// reproduces the violation. Returns whether it did, or `None` if the time is used up.
    fn simplify(&mut self, _: Simplification, _timeline: &Timeline, _runs: u32) -> Option<bool> {
        Some(false)
    }

    /// Returns whether a run takes much less time than its length, so that more candidates are
    /// worth trying.
    fn has_fast_runs(&self) -> bool {
        false
    }

    /// Returns a number that selects the new seeds of fast runs.
    fn seed_offset(&self) -> u64 {
        0
    }

    /// Notes that no simpler faults are left to try. Only the run's setup and length may still shrink.
    fn on_faults_minimised(&mut self) {}
}

/// A change to a run's setup that makes it simpler.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Simplification {
    /// Fewer operations per second.
    LowerLoad,
    /// The workload without its options, and the store's own client timeout.
    DefaultClients,
    /// The store without the settings that a hunt added, or without some of them.
    DefaultSettings,
}

/// A minimised fault schedule and its measured reproduction rate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Minimised {
    /// The shortest fault schedule found.
    pub timeline: Timeline,
    /// Number of measurement runs that reproduced the violation.
    pub reproduced: u32,
    /// Number of measurement runs; 0 if there was no time for any.
    pub runs: u32,
    /// The kinds of fault in the schedule, if each was shown to be needed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub needs: Option<BTreeSet<String>>,
    /// The schedule's crash point, if it was shown to be needed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub point: Option<CrashPoint>,
}

impl Minimised {
    /// Forgets which faults and crash point are needed, unless the violation reproduces reliably. A
    /// rare one may have stayed away from the runs without them by chance.
    pub(crate) fn forget_unproven_needs(&mut self) {
        let is_rare = 2 * self.reproduced < self.runs;
        self.needs.take_if(|needs| is_rare && !needs.is_empty());
        self.point.take_if(|_| is_rare || self.reproduced < 2);
    }

    /// Returns the best schedule of `search`, without a rate.
    fn of(search: ScheduleShrinker<'_>) -> Self {
        let needs = search.needs();
        Minimised { timeline: search.best, reproduced: 0, runs: 0, needs, point: search.point }
    }
}

/// Finds out whether the violation needs faults at all, and which cycle of a drill causes it. Then
/// measures its rate with a few runs. The arguments are those of [`minimise`].
pub(crate) fn measure(
    original: &Timeline,
    outcome: &Outcome,
    attempts: &mut dyn Attempts,
) -> Minimised {
    let mut search = ScheduleShrinker::new(original, outcome, attempts);
    // `None` only means that the time is used up.
    if search.try_without_faults() != Some(true) {
        let _ = search.try_single_cycles();
    }
    let mut result = Minimised::of(search);
    measure_reproduction_rate(&mut result, FIRST_MEASUREMENT_RUNS, attempts);
    result
}

/// Minimises `original`, a fault schedule that caused a violation in a run with the given
/// `outcome`. The result never has more lines than `original`.
pub(crate) fn minimise(
    original: &Timeline,
    outcome: &Outcome,
    attempts: &mut dyn Attempts,
) -> Minimised {
    let mut search = ScheduleShrinker::new(original, outcome, attempts);
    // `None` only means that the time is used up.
    let _ = search.shrink();
    let mut result = Minimised::of(search);
    measure_reproduction_rate(&mut result, FIRST_MEASUREMENT_RUNS, attempts);
    if result.reproduced < FIRST_MEASUREMENT_RUNS {
        measure_reproduction_rate(&mut result, MEASUREMENT_RUNS, attempts);
    }
    result.forget_unproven_needs();
    result
}

/// Reruns the schedule in `result` until it has `runs` runs.
fn measure_reproduction_rate(result: &mut Minimised, runs: u32, attempts: &mut dyn Attempts) {
    while result.runs < runs
        && let Some(reproduced) = attempts.attempt(&result.timeline, Phase::Measure)
    {
        result.reproduced += u32::from(reproduced);
        result.runs += 1;
    }
}
