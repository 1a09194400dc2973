//! Minimises the fault schedule that caused a violation, and measures how often the result
//! reproduces the violation.
//!
//! Live runs are slow and nondeterministic, so only a few candidate schedules are tried. If a
//! candidate has few steps, they are repeated to make a reproduction more likely. The reproduction
//! rate is measured with fresh runs, because counting the run that selected a candidate would bias
//! the rate upwards.

use serde::{Deserialize, Serialize};

use super::outcome::Outcome;
use super::trial::{COOL_DOWN, FAULT_FREE_LENGTH, Step, Timeline, WARM_UP};

/// Maximum number of candidate fault schedules to try.
const CANDIDATES_MAX: usize = 16;
/// Number of runs used to measure the reproduction rate.
const MEASUREMENT_RUNS: u32 = 8;
/// Number of reruns without the violation after which a schedule counts as unreliable. Its length
/// is then doubled, unless it already exceeds [`DOUBLING_LENGTH_MAX`].
const FAILED_REPRODUCTIONS_MAX: u32 = 2;
const DOUBLING_LENGTH_MAX: u64 = 24_000;
/// Maximum pause between the steps of a candidate, in milliseconds.
const MAX_GAP: u64 = 1_000;
/// Time span, in milliseconds, that is filled by repeating the faults of a schedule with only one
/// or two faults.
const REPEAT_SPAN: u64 = 12_000;
const REPEATS_MAX: u64 = 4;
/// Time allowed for one crash and restart at a crash point, in milliseconds. It excludes the time
/// for which the node's thread is suspended before the crash.
const CRASH_TIME: u64 = 400;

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
}

/// Minimises `original`, a fault schedule that caused a violation in a run with the given
/// `outcome`.
pub fn minimise(original: &Timeline, outcome: &Outcome, attempts: &mut dyn Attempts) -> Minimised {
    let best = outcome.trimmed(original);
    let (background, mut faults): (Vec<Step>, Vec<Step>) =
        best.steps.iter().cloned().partition(Step::is_background);
    let fired = outcome.effective_steps(original).filter(|step| !step.is_background());
    let fired: Vec<Step> = fired.cloned().collect();
    if original.spacing.is_some() {
        faults.clone_from(&fired);
    }
    let mut search = ScheduleShrinker { attempts, best, faults, background, tried: Vec::new() };
    // Ignore the result: `None` only means that the search ran out of time or of candidate
    // schedules.
    let _ = search.shrink_schedule(&fired);
    let ScheduleShrinker { attempts, best, .. } = search;
    let mut last = Minimised { timeline: best, reproduced: 0, runs: 0 };
    let mut unreliable = Vec::new();
    while last.timeline.length <= DOUBLING_LENGTH_MAX && !last.timeline.crashes_during_first_start()
    {
        measure_reproduction_rate(&mut last, FAILED_REPRODUCTIONS_MAX, attempts);
        if last.runs - last.reproduced < FAILED_REPRODUCTIONS_MAX {
            break;
        }
        let longer =
            Minimised { timeline: with_doubled_length(&last.timeline), reproduced: 0, runs: 0 };
        unreliable.push(std::mem::replace(&mut last, longer));
    }
    measure_reproduction_rate(&mut last, FAILED_REPRODUCTIONS_MAX, attempts);
    // Pick the schedule with the best reproduction rate, preferring shorter ones. Rates based on
    // few runs are discounted.
    let mut best = last;
    for shorter in unreliable.into_iter().rev() {
        if shorter.reproduced * (best.runs + 1) >= best.reproduced * (shorter.runs + 1) {
            best = shorter;
        }
    }
    measure_reproduction_rate(&mut best, MEASUREMENT_RUNS, attempts);
    best
}

/// Reruns the schedule in `result` until it has [`MEASUREMENT_RUNS`] runs, or `failures` runs
/// without the violation.
fn measure_reproduction_rate(result: &mut Minimised, failures: u32, attempts: &mut dyn Attempts) {
    while result.runs < MEASUREMENT_RUNS
        && result.runs - result.reproduced < failures
        && let Some(reproduced) = attempts.attempt(&result.timeline, Phase::Measure)
    {
        result.reproduced += u32::from(reproduced);
        result.runs += 1;
    }
}

/// Returns the fault schedule at twice its length. Periodic steps continue, and the other steps run
/// a second time.
fn with_doubled_length(timeline: &Timeline) -> Timeline {
    let (mut steps, length) = (timeline.steps.clone(), timeline.length);
    for step in &mut steps {
        if let (Some(period), Some(until)) = (step.every, &mut step.until) {
            *until += length / period * period;
        }
    }
    let single = timeline.steps.iter().filter(|step| step.every.is_none());
    steps.extend(single.map(|step| step.with_start_time(step.at + length)));
    Timeline { steps, ..timeline.clone() }.with_length(2 * length)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum StepCategory {
    Faults,
    Background,
}

struct ScheduleShrinker<'a> {
    attempts: &'a mut dyn Attempts,
    /// The latest fault schedule that reproduced the violation.
    best: Timeline,
    /// The fault steps that `best` was built from, at their times in the original schedule.
    faults: Vec<Step>,
    background: Vec<Step>,
    tried: Vec<Timeline>,
}

impl ScheduleShrinker<'_> {
    fn shrink_schedule(&mut self, fired: &[Step]) -> Option<()> {
        if self.best.crashes_during_first_start() {
            return Some(());
        }
        if self.best.spacing.is_some() {
            // Try each of the last two crash point faults alone. Detecting a violation takes time,
            // so one more fault may have fired after the one that caused it.
            for step in fired.iter().rev().take(2) {
                if self.try_candidate_schedule(vec![step.clone()], self.background.clone())? {
                    break;
                }
            }
        } else if let Some(last) = fired.last() {
            // Try the last step that took effect, together with the faults that were still active
            // then.
            let overlaps =
                |step: &&Step| step.at <= last.at && step.end() > last.at || *step == last;
            let faults = self.faults.iter().filter(overlaps).cloned().collect();
            self.try_candidate_schedule(faults, self.background.clone())?;
        }
        self.try_removing_step_chunks(StepCategory::Faults)?;
        if !self.try_candidate_schedule(self.faults.clone(), Vec::new())? {
            self.try_removing_step_chunks(StepCategory::Background)?;
        }
        Some(())
    }

    /// Tries removing chunks of the fault steps or background steps, as selected by `part`. Starts
    /// with the earliest chunk, and halves the chunk size each round.
    fn try_removing_step_chunks(&mut self, part: StepCategory) -> Option<()> {
        let count = |search: &Self| match part {
            StepCategory::Faults => search.faults.len(),
            StepCategory::Background => search.background.len(),
        };
        let mut size = count(self).div_ceil(2);
        while size > 0 {
            let mut start = 0;
            while start < count(self) {
                let (mut faults, mut background) = (self.faults.clone(), self.background.clone());
                let rest = if part == StepCategory::Faults { &mut faults } else { &mut background };
                rest.drain(start..rest.len().min(start + size));
                if !self.try_candidate_schedule(faults, background)? {
                    start += size;
                }
            }
            size = if size == 1 { 0 } else { size.div_ceil(2) };
        }
        Some(())
    }

    /// Runs a schedule with these steps, unless it was already tried. If the violation recurs, the
    /// schedule becomes the new best one.
    fn try_candidate_schedule(&mut self, faults: Vec<Step>, background: Vec<Step>) -> Option<bool> {
        let candidate = self.build_candidate_schedule(&faults, &background);
        if candidate != self.best {
            if self.tried.contains(&candidate) {
                return Some(false);
            }
            if self.tried.len() >= CANDIDATES_MAX {
                return None;
            }
            self.tried.push(candidate.clone());
            if !self.attempts.attempt(&candidate, Phase::Search)? {
                return Some(false);
            }
        }
        (self.best, self.faults, self.background) = (candidate, faults, background);
        Some(true)
    }

    /// Builds a schedule from these steps with long pauses removed. If there are only one or two
    /// fault steps, they are repeated.
    fn build_candidate_schedule(&self, faults: &[Step], background: &[Step]) -> Timeline {
        if self.best.spacing.is_some() {
            return self.build_crash_point_schedule(faults, background);
        }
        let mut sorted = faults.to_vec();
        sorted.sort_by_key(|step| step.at);
        let mut steps = Vec::new();
        // `end` is when the steps so far end in the original schedule, and `cut` is the total idle
        // time removed so far.
        let (mut end, mut cut) = (0, 0);
        for (index, step) in sorted.iter().enumerate() {
            // A step such as `heal` ends an earlier fault. Keep the pause before it, to preserve
            // the fault's duration.
            if !ends_fault(step) || index == 0 {
                cut += step.at.saturating_sub(end + if index == 0 { WARM_UP } else { MAX_GAP });
            }
            end = end.max(step.end());
            steps.push(step.with_start_time(step.at - cut));
        }
        let mut end = end - cut;
        let can_repeat =
            |step: &Step| step.every.is_none() && (step.lasts.is_some() || step.aim.is_some());
        if (1..=2).contains(&steps.len()) && steps.iter().all(can_repeat) {
            let (cycle, period) = (steps.clone(), end - steps[0].at + MAX_GAP);
            for round in 1..(REPEAT_SPAN / period).min(REPEATS_MAX) {
                steps.extend(
                    cycle.iter().map(|step| step.with_start_time(step.at + round * period)),
                );
                end += period;
            }
        }
        // A fault that is never healed needs time to have an effect.
        let is_open = |step: &Step| step.lasts.is_none() && step.aim.is_none() && !ends_fault(step);
        let length = match steps.last() {
            None => FAULT_FREE_LENGTH.min(self.best.length),
            Some(last) if is_open(last) => end + FAULT_FREE_LENGTH,
            Some(_) => end + COOL_DOWN,
        };
        steps.extend_from_slice(background);
        Timeline::new(self.best.seed, steps).with_length(length)
    }

    /// Builds a schedule in which these crash point steps fire one at a time, and repeat for the
    /// whole run.
    fn build_crash_point_schedule(&self, faults: &[Step], background: &[Step]) -> Timeline {
        let holds = faults.iter().filter_map(|step| step.aim.as_ref()).map(|aim| aim.hold);
        let period = holds.map(|hold| CRASH_TIME + hold).sum::<u64>().div_ceil(100) * 100;
        let start = self.best.steps.iter().filter(|it| it.aim.is_some()).map(|it| it.at).min();
        let repeat = |step: &Step| match step.aim {
            Some(_) => step.with_start_time(start.unwrap_or(WARM_UP)).repeated(period),
            None => step.clone(),
        };
        let steps = faults.iter().map(repeat).chain(background.iter().cloned()).collect();
        let spacing = self.best.spacing.filter(|_| !faults.is_empty());
        Timeline { spacing, ..Timeline::new(self.best.seed, steps) }.with_length(self.best.length)
    }
}

fn ends_fault(step: &Step) -> bool {
    ["heal", "restart", "resume", "steady", "clear"].contains(&step.verb())
}
