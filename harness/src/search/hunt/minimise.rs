//! Minimises the run that caused a violation, and measures how often the result reproduces it.
//!
//! The reproduction rate is measured with fresh runs, because counting the run that selected a
//! candidate would bias the rate upwards.

use std::collections::BTreeSet;
use std::time::Duration;

use rashomon_nemesis::CrashPoint;
use serde::{Deserialize, Serialize};

use super::outcome::Outcome;
use super::shrinker::ScheduleShrinker;
use super::timeline::Timeline;
use super::timeline::step::{Step, StepExt, millis};

/// Number of runs used to measure the rate of a violation that is not minimised yet.
const FIRST_MEASUREMENT_RUNS: u32 = 4;
/// Number of runs used to measure the reproduction rate.
const MEASUREMENT_RUNS: u32 = 8;
/// Number of reruns without the violation after which a schedule counts as unreliable. Its length
/// is then doubled, unless it already exceeds [`DOUBLING_LENGTH_MAX`].
const FAILED_REPRODUCTIONS_MAX: u32 = 2;
const DOUBLING_LENGTH_MAX: u64 = 24_000;

/// The purpose of a rerun during minimisation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Phase {
    /// Testing whether a shorter fault schedule still reproduces the violation.
    Search,
    /// Measuring the reproduction rate.
    Measure,
}

/// Runs fault schedules on fresh clusters, to test whether they reproduce a violation.
pub trait Attempts {
    /// Runs `timeline`, and returns whether the violation occurred. Returns `None` if the time
    /// budget for `phase` is used up.
    fn attempt(&mut self, timeline: &Timeline, phase: Phase) -> Option<bool>;

    /// Runs `timeline` up to `runs` times with a simpler setup, and keeps that setup if every run
    /// reproduces the violation. Returns whether it did, or `None` if the time is used up.
    #[doc(hidden)]
    fn simplify(&mut self, _: Simplification, _timeline: &Timeline, _runs: u32) -> Option<bool> {
        Some(false)
    }
}

/// A change to a run's setup that makes it simpler.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Simplification {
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

/// Finds out whether the violation needs faults at all, and measures its rate with a few runs. The
/// arguments are those of [`minimise`].
pub fn measure(original: &Timeline, outcome: &Outcome, attempts: &mut dyn Attempts) -> Minimised {
    let mut search = ScheduleShrinker::new(original, outcome, attempts);
    // `None` only means that the time is used up.
    let _ = search.try_without_faults();
    let mut result = Minimised::of(search);
    measure_reproduction_rate(&mut result, [FIRST_MEASUREMENT_RUNS; 2], attempts);
    result
}

/// Minimises `original`, a fault schedule that caused a violation in a run with the given
/// `outcome`.
pub fn minimise(original: &Timeline, outcome: &Outcome, attempts: &mut dyn Attempts) -> Minimised {
    let mut search = ScheduleShrinker::new(original, outcome, attempts);
    // `None` only means that the time is used up.
    let _ = search.shrink();
    let mut last = Minimised::of(search);
    let mut unreliable = Vec::new();
    while last.timeline.length <= DOUBLING_LENGTH_MAX && !last.timeline.crashes_during_first_start()
    {
        measure_reproduction_rate(
            &mut last,
            [MEASUREMENT_RUNS, FAILED_REPRODUCTIONS_MAX],
            attempts,
        );
        if last.runs - last.reproduced < FAILED_REPRODUCTIONS_MAX {
            break;
        }
        let timeline = with_doubled_length(&last.timeline);
        let longer = Minimised { timeline, reproduced: 0, runs: 0, ..last.clone() };
        unreliable.push(std::mem::replace(&mut last, longer));
    }
    measure_reproduction_rate(&mut last, [MEASUREMENT_RUNS, FAILED_REPRODUCTIONS_MAX], attempts);
    // Pick the schedule with the best reproduction rate, preferring shorter ones. Rates based on
    // few runs are discounted.
    let mut best = last;
    for shorter in unreliable.into_iter().rev() {
        if shorter.reproduced * (best.runs + 1) >= best.reproduced * (shorter.runs + 1) {
            best = shorter;
        }
    }
    measure_reproduction_rate(&mut best, [MEASUREMENT_RUNS; 2], attempts);
    best.forget_unproven_needs();
    best
}

/// Reruns the schedule in `result` until it has `runs` runs, or `failures` runs without the
/// violation.
fn measure_reproduction_rate(
    result: &mut Minimised,
    [runs, failures]: [u32; 2],
    attempts: &mut dyn Attempts,
) {
    while result.runs < runs
        && result.runs - result.reproduced < failures
        && let Some(reproduced) = attempts.attempt(&result.timeline, Phase::Measure)
    {
        result.reproduced += u32::from(reproduced);
        result.runs += 1;
    }
}

/// Returns the fault schedule at twice its length. Periodic steps continue, and the other steps run
/// a second time, after the faults of the sequence have been healed.
fn with_doubled_length(timeline: &Timeline) -> Timeline {
    let (mut steps, length) = (timeline.steps.clone(), timeline.length);
    for (period, until) in steps.iter_mut().filter_map(|step| step.repeats.as_mut()) {
        *until += Duration::from_millis(length / millis(*period).max(1) * millis(*period));
    }
    let heals = timeline
        .steps
        .iter()
        .filter(|step| step.follows)
        .filter_map(|it| it.step.fault.healing_step());
    for heal in heals.map(Step::then) {
        if !steps[timeline.steps.len()..].contains(&heal) {
            steps.push(heal);
        }
    }
    let again = |step: &Step| {
        if step.follows { step.clone() } else { step.with_start_time(step.at() + length) }
    };
    let (first, rest) = (timeline.steps.iter().find(|it| it.follows), timeline.steps.iter());
    // Unless the sequence starts with a wait, its second round would not find a healthy cluster.
    if first.is_some_and(|step| step.wait().is_none()) {
        steps.push(super::timeline::step::wait(Some(rashomon_nemesis::Event::Writes(1)), length));
    }
    steps.extend(rest.filter(|step| step.repeats.is_none()).map(again));
    timeline.with_steps(steps).with_length(2 * length)
}
