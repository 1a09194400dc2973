//! Shortens the timeline of a violation by running it again, and measures how often the result reproduces it.
//!
//! Live runs are slow and never the same twice. So few candidates are tried, a candidate with few steps repeats
//! them, and the rate comes from fresh runs: the run that selected a candidate would flatter it.

use serde::{Deserialize, Serialize};

use super::outcome::Outcome;
use super::trial::{QUIET_LENGTH, Step, TAIL, Timeline, WARM_UP};

/// The most candidates that are tried.
const CANDIDATES_MAX: usize = 16;
/// The number of runs that measure a rate.
const MEASUREMENTS: u32 = 8;
/// A timeline that fails this often is tried at twice its length, unless it is longer than [`DOUBLED_MAX`].
const FAILURES_MAX: u32 = 2;
const DOUBLED_MAX: u64 = 24_000;
/// The longest pause between steps of a candidate, in milliseconds.
const GAP: u64 = 1_000;
/// A candidate repeats its steps while it stays within this length, in milliseconds.
const REPEAT_SPAN: u64 = 12_000;
const REPEATS_MAX: u64 = 4;
/// The time that a spaced candidate allows for each crash, beside the hold, in milliseconds.
const CRASH_TIME: u64 = 400;

/// Why a timeline is run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Phase {
    /// To find out whether it still shows the violation.
    Search,
    /// To measure how often it does.
    Measure,
}

/// Runs timelines in fresh clusters.
pub trait Attempts {
    /// Returns whether a run of `timeline` shows the violation, or `None` if `phase` has used up its time.
    fn attempt(&mut self, timeline: &Timeline, phase: Phase) -> Option<bool>;
}

/// A timeline that has shown a violation, and how often it did so when it was run again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Minimised {
    /// The timeline.
    pub timeline: Timeline,
    /// How many of the runs showed the violation.
    pub reproduced: u32,
    /// How many runs measured that; 0 if there was no time.
    pub runs: u32,
}

/// Minimises `original`, a timeline whose run had a violation and this `outcome`.
pub fn minimise(original: &Timeline, outcome: &Outcome, attempts: &mut dyn Attempts) -> Minimised {
    let best = outcome.trimmed(original);
    let (background, mut faults): (Vec<Step>, Vec<Step>) =
        best.steps.iter().cloned().partition(Step::is_background);
    let fired = outcome.steps(original).filter(|step| !step.is_background());
    let fired: Vec<Step> = fired.cloned().collect();
    if original.spacing.is_some() {
        faults.clone_from(&fired);
    }
    let mut search = Search { attempts, best, faults, background, tried: Vec::new() };
    // `None` only means that the search was cut short.
    let _ = search.run(&fired);
    let Search { attempts, best, .. } = search;
    let mut last = Minimised { timeline: best, reproduced: 0, runs: 0 };
    let mut unreliable = Vec::new();
    while last.timeline.length <= DOUBLED_MAX && !last.timeline.crashes_first_start() {
        measure(&mut last, FAILURES_MAX, attempts);
        if last.runs - last.reproduced < FAILURES_MAX {
            break;
        }
        let longer = Minimised { timeline: doubled(&last.timeline), reproduced: 0, runs: 0 };
        unreliable.push(std::mem::replace(&mut last, longer));
    }
    measure(&mut last, FAILURES_MAX, attempts);
    // The shortest of the best. A rate from few runs counts for less.
    let mut best = last;
    for shorter in unreliable.into_iter().rev() {
        if shorter.reproduced * (best.runs + 1) >= best.reproduced * (shorter.runs + 1) {
            best = shorter;
        }
    }
    measure(&mut best, MEASUREMENTS, attempts);
    best
}

/// Runs the timeline until it has been measured, or has failed to show the violation `failures` times.
fn measure(it: &mut Minimised, failures: u32, attempts: &mut dyn Attempts) {
    while it.runs < MEASUREMENTS
        && it.runs - it.reproduced < failures
        && let Some(shows) = attempts.attempt(&it.timeline, Phase::Measure)
    {
        it.reproduced += u32::from(shows);
        it.runs += 1;
    }
}

/// Returns the timeline at twice the length: steps that repeat go on, and the others come again.
fn doubled(timeline: &Timeline) -> Timeline {
    let (mut steps, length) = (timeline.steps.clone(), timeline.length);
    for step in &mut steps {
        if let (Some(period), Some(until)) = (step.every, &mut step.until) {
            *until += length / period * period;
        }
    }
    let single = timeline.steps.iter().filter(|step| step.every.is_none());
    steps.extend(single.map(|step| step.moved_to(step.at + length)));
    Timeline { steps, ..timeline.clone() }.with_length(2 * length)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    Faults,
    Background,
}

struct Search<'a> {
    attempts: &'a mut dyn Attempts,
    /// The last timeline that showed the violation.
    best: Timeline,
    /// The steps that `best` was built from, at their original times.
    faults: Vec<Step>,
    background: Vec<Step>,
    tried: Vec<Timeline>,
}

impl Search<'_> {
    fn run(&mut self, fired: &[Step]) -> Option<()> {
        if self.best.crashes_first_start() {
            return Some(());
        }
        if self.best.spacing.is_some() {
            // A violation ends the run, but not before it is seen.
            for step in fired.iter().rev().take(2) {
                if self.try_steps(vec![step.clone()], self.background.clone())? {
                    break;
                }
            }
        } else if let Some(last) = fired.last() {
            // The last step that took effect, with those that were still active then.
            let overlaps =
                |step: &&Step| step.at <= last.at && step.end() > last.at || *step == last;
            let faults = self.faults.iter().filter(overlaps).cloned().collect();
            self.try_steps(faults, self.background.clone())?;
        }
        self.reduce(Part::Faults)?;
        if !self.try_steps(self.faults.clone(), Vec::new())? {
            self.reduce(Part::Background)?;
        }
        Some(())
    }

    /// Drops ever smaller chunks of the steps of `part`, earlier ones first.
    fn reduce(&mut self, part: Part) -> Option<()> {
        let count = |search: &Self| match part {
            Part::Faults => search.faults.len(),
            Part::Background => search.background.len(),
        };
        let mut size = count(self).div_ceil(2);
        while size > 0 {
            let mut start = 0;
            while start < count(self) {
                let (mut faults, mut background) = (self.faults.clone(), self.background.clone());
                let rest = if part == Part::Faults { &mut faults } else { &mut background };
                rest.drain(start..rest.len().min(start + size));
                if !self.try_steps(faults, background)? {
                    start += size;
                }
            }
            size = if size == 1 { 0 } else { size.div_ceil(2) };
        }
        Some(())
    }

    /// Runs these steps, unless that was done before, and adopts them if they show the violation.
    fn try_steps(&mut self, faults: Vec<Step>, background: Vec<Step>) -> Option<bool> {
        let candidate = self.candidate(&faults, &background);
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

    /// Builds a timeline of these steps without long pauses. One or two steps are repeated.
    fn candidate(&self, faults: &[Step], background: &[Step]) -> Timeline {
        if self.best.spacing.is_some() {
            return self.spaced_candidate(faults, background);
        }
        let mut sorted = faults.to_vec();
        sorted.sort_by_key(|step| step.at);
        let mut steps = Vec::new();
        // `end` is in original time, and `cut` is how much of that has been left out.
        let (mut end, mut cut) = (0, 0);
        for (index, step) in sorted.iter().enumerate() {
            // A step such as `heal` ends an earlier fault, whose length must stay.
            if !is_end(step) || index == 0 {
                cut += step.at.saturating_sub(end + if index == 0 { WARM_UP } else { GAP });
            }
            end = end.max(step.end());
            steps.push(step.moved_to(step.at - cut));
        }
        let mut end = end - cut;
        let can_repeat =
            |step: &Step| step.every.is_none() && (step.lasts.is_some() || step.aim.is_some());
        if (1..=2).contains(&steps.len()) && steps.iter().all(can_repeat) {
            let (cycle, period) = (steps.clone(), end - steps[0].at + GAP);
            for round in 1..(REPEAT_SPAN / period).min(REPEATS_MAX) {
                steps.extend(cycle.iter().map(|step| step.moved_to(step.at + round * period)));
                end += period;
            }
        }
        // A fault that nothing ends needs time to show its effect.
        let is_open = |step: &Step| step.lasts.is_none() && step.aim.is_none() && !is_end(step);
        let length = match steps.last() {
            None => QUIET_LENGTH.min(self.best.length),
            Some(last) if is_open(last) => end + QUIET_LENGTH,
            Some(_) => end + TAIL,
        };
        steps.extend_from_slice(background);
        Timeline::new(self.best.seed, steps).with_length(length)
    }

    /// Builds a spaced timeline in which these steps repeat for the whole run.
    fn spaced_candidate(&self, faults: &[Step], background: &[Step]) -> Timeline {
        let holds = faults.iter().filter_map(|step| step.aim.as_ref()).map(|aim| aim.hold);
        let period = holds.map(|hold| CRASH_TIME + hold).sum::<u64>().div_ceil(100) * 100;
        let start = self.best.steps.iter().filter(|it| it.aim.is_some()).map(|it| it.at).min();
        let repeat = |step: &Step| match step.aim {
            Some(_) => step.moved_to(start.unwrap_or(WARM_UP)).repeated(period),
            None => step.clone(),
        };
        let steps = faults.iter().map(repeat).chain(background.iter().cloned()).collect();
        let spacing = self.best.spacing.filter(|_| !faults.is_empty());
        Timeline { spacing, ..Timeline::new(self.best.seed, steps) }.with_length(self.best.length)
    }
}

fn is_end(step: &Step) -> bool {
    ["heal", "restart", "resume", "steady", "clear"].contains(&step.verb())
}
