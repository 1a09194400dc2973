//! Searches for a simpler run that still reproduces a violation.
//!
//! Live runs are slow and nondeterministic, so only a few candidates are tried, those that tell an
//! engineer most first. If a candidate has few steps, they are repeated to make a reproduction more
//! likely.

use rashomon_nemesis::CrashPoint;

use super::minimise::{Attempts, Phase, Simplification};
use super::outcome::Outcome;
use super::trial::{COOL_DOWN, FAULT_FREE_LENGTH, Step, Timeline, WARM_UP};
use crate::triage::fault_kinds::{Kinds, POWER_LOSS};

/// Maximum number of candidates for each way of removing steps.
const CANDIDATES_MAX: usize = 16;
/// Number of runs that must agree before a change is accepted that may only make the violation
/// rarer, or before a crash point counts as needed.
const CONFIRMATIONS: u32 = 2;
/// The shortest run that is tried, in milliseconds.
const LENGTH_MIN: u64 = 2_000;
/// Minimum time between two faults that replace a repeated crash point step, in milliseconds.
const PLAIN_FAULT_INTERVAL: u64 = 1_500;
/// Maximum pause between the steps of a candidate, in milliseconds.
const MAX_GAP: u64 = 1_000;
/// Time span, in milliseconds, that is filled by repeating the faults of a schedule with only one
/// or two faults.
const REPEAT_SPAN: u64 = 12_000;
const REPEATS_MAX: u64 = 4;
/// Time allowed for one crash and restart at a crash point, in milliseconds. It excludes the time
/// for which the node's thread is suspended before the crash.
const CRASH_TIME: u64 = 400;

#[derive(Clone, Copy, PartialEq, Eq)]
enum StepCategory {
    Faults,
    Background,
}

/// The state of the search. Its methods return `None` once the time is used up.
pub(super) struct ScheduleShrinker<'a> {
    attempts: &'a mut dyn Attempts,
    /// The latest fault schedule that reproduced the violation.
    pub(super) best: Timeline,
    /// Whether each kind of fault in `best` was shown to be needed.
    has_needed_kinds: bool,
    /// The crash point of `best`, if it was shown to be needed.
    pub(super) point: Option<CrashPoint>,
    /// The fault steps that `best` was built from, at their times in the original schedule.
    faults: Vec<Step>,
    background: Vec<Step>,
    /// The fault steps that took effect in the original run, in order, with the time of each.
    fired: Vec<(Step, u64)>,
    tried: Vec<Timeline>,
    candidates_left: usize,
}

impl<'a> ScheduleShrinker<'a> {
    /// Prepares to shrink `original`, a schedule that caused a violation in a run with `outcome`.
    pub(super) fn new(
        original: &Timeline,
        outcome: &Outcome,
        attempts: &'a mut dyn Attempts,
    ) -> Self {
        let best = Timeline { lists_points: false, ..outcome.trimmed(original) };
        let (background, mut faults): (Vec<Step>, Vec<Step>) =
            best.steps.iter().cloned().partition(Step::is_background);
        let timed = |(index, step): (usize, &Step)| {
            let estimate = step.at.max(WARM_UP + PLAIN_FAULT_INTERVAL * index as u64);
            (step.clone(), outcome.effective_at.get(index).copied().unwrap_or(estimate))
        };
        let mut fired = Vec::from_iter(outcome.effective_steps(original).enumerate().map(timed));
        fired.retain(|(step, _)| !step.is_background());
        if original.spacing.is_some() {
            faults = fired.iter().map(|(step, _)| step.clone()).collect();
        }
        ScheduleShrinker {
            attempts,
            has_needed_kinds: best.steps.is_empty(),
            best,
            point: None,
            faults,
            background,
            fired,
            tried: Vec::new(),
            candidates_left: CANDIDATES_MAX,
        }
    }

    /// Returns the kinds of fault that the violation was shown to need.
    pub(super) fn needs(&self) -> Option<Kinds> {
        self.has_needed_kinds.then(|| self.best.fault_kinds())
    }

    pub(super) fn shrink(&mut self) -> Option<()> {
        if !self.try_without_faults()? {
            if self.best.crashes_during_first_start() {
                self.point = self.best.targeted_crash_points().next().cloned();
                self.has_needed_kinds = true;
                return Some(());
            }
            self.try_plain_faults()?;
            self.try_last_steps()?;
            self.try_removing_kinds()?;
            self.has_needed_kinds = true;
            for part in [StepCategory::Faults, StepCategory::Background] {
                self.candidates_left = CANDIDATES_MAX;
                self.try_removing_step_chunks(part)?;
            }
            self.check_crash_point()?;
        }
        while self.try_half_the_length()? {}
        while self.attempts.simplify(Simplification::LowerLoad, &self.best, CONFIRMATIONS)? {}
        self.attempts.simplify(Simplification::DefaultSettings, &self.best, CONFIRMATIONS)?;
        Some(())
    }

    pub(super) fn try_without_faults(&mut self) -> Option<bool> {
        let candidate = Timeline::new(self.best.seed, Vec::new()).with_length(self.best.length);
        self.has_needed_kinds |= self.try_schedule(candidate, Vec::new(), Vec::new())?;
        Some(self.has_needed_kinds)
    }

    /// Replaces the crash point steps with plain faults, at the times when they fired.
    fn try_plain_faults(&mut self) -> Option<()> {
        let replace = |step: &Step| match self.fired.iter().find(|(fired, _)| fired == step) {
            Some((_, at)) => Some(step.without_crash_point(*at).unwrap_or_else(|| step.clone())),
            None => step.aim.is_none().then(|| step.clone()),
        };
        if self.faults.iter().any(|step| step.without_crash_point(0).is_some()) {
            let faults = Vec::from_iter(self.faults.iter().filter_map(replace));
            let candidate = self.with_steps([&faults[..], &self.background].concat());
            if self.try_schedule(candidate, faults, self.background.clone())? {
                for (step, at) in &mut self.fired {
                    *step = step.without_crash_point(*at).unwrap_or_else(|| step.clone());
                }
            }
        }
        Some(())
    }

    /// Tries only the steps that took effect just before the violation.
    fn try_last_steps(&mut self) -> Option<()> {
        let last = Vec::from_iter(self.fired.iter().rev().take(2).map(|(step, _)| step.clone()));
        if self.best.spacing.is_some() {
            // Try each of the last two crash point faults alone. Detecting a violation takes time,
            // so one more fault may have fired after the one that caused it.
            for step in last {
                if self.try_candidate_schedule(vec![step], self.background.clone())? {
                    break;
                }
            }
        } else if let Some(last) = last.first() {
            // Keep the faults that were still active at the last step.
            let overlaps =
                |step: &&Step| step.at <= last.at && step.end() > last.at || *step == last;
            let faults = self.faults.iter().filter(overlaps).cloned().collect();
            self.try_candidate_schedule(faults, self.background.clone())?;
        }
        Some(())
    }

    /// Tries removing each kind of fault. A kill is tried in place of the other shutdowns.
    fn try_removing_kinds(&mut self) -> Option<()> {
        for kind in self.best.fault_kinds() {
            self.candidates_left = CANDIDATES_MAX;
            let is_kind = |step: &Step| step.kind().as_ref() == Some(&kind);
            let mut try_with = |change: &dyn Fn(&Step) -> Option<Step>| {
                let apply =
                    |step: &Step| if is_kind(step) { change(step) } else { Some(step.clone()) };
                let [faults, background] = [&self.faults, &self.background]
                    .map(|it| it.iter().filter_map(apply).collect());
                self.try_candidate_schedule(faults, background)
            };
            if !try_with(&|_| None)? && [POWER_LOSS, "stop"].contains(&&*kind) {
                try_with(&|step| Some(step.as_kill()))?;
            }
        }
        Some(())
    }

    /// Finds out whether the one remaining crash point is needed, by injecting its fault without it.
    fn check_crash_point(&mut self) -> Option<()> {
        let points = Vec::from_iter(self.best.targeted_crash_points().cloned());
        let Some(point) = points.first().filter(|first| points.iter().all(|it| it == *first))
        else {
            return Some(());
        };
        let replace = |step: &Step| match (step.without_crash_point(step.at), step.every) {
            (Some(plain), Some(period)) => {
                let period = period.max(PLAIN_FAULT_INTERVAL + plain.lasts.unwrap_or(0));
                plain.repeated(period)
            }
            (plain, _) => plain.unwrap_or_else(|| step.clone()),
        };
        let plain = self.with_steps(self.best.steps.iter().map(replace).collect());
        for _ in (0..CONFIRMATIONS).filter(|_| plain.targeted_crash_points().next().is_none()) {
            if self.attempts.attempt(&plain, Phase::Search)? {
                self.best = plain.clone();
                return Some(());
            }
        }
        self.point = Some(point.clone());
        Some(())
    }

    fn try_half_the_length(&mut self) -> Option<bool> {
        let length = self.best.length / 2;
        let fits = |step: &&Step| match step.every {
            Some(_) if step.is_background() || step.aim.is_some() => step.at + COOL_DOWN < length,
            _ => step.end() + COOL_DOWN <= length,
        };
        let shorter = self.with_steps(self.best.steps.iter().filter(fits).cloned().collect());
        let shorter = shorter.with_length(length);
        if length < LENGTH_MIN || shorter.fault_kinds() != self.best.fault_kinds() {
            return Some(false);
        }
        for _ in 0..CONFIRMATIONS {
            if !self.attempts.attempt(&shorter, Phase::Search)? {
                return Some(false);
            }
        }
        self.best = shorter;
        Some(true)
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

    /// Runs a schedule that is built from these steps. See [`try_schedule`](Self::try_schedule).
    fn try_candidate_schedule(&mut self, faults: Vec<Step>, background: Vec<Step>) -> Option<bool> {
        // A run without faults has been tried first.
        if faults.iter().chain(&background).all(|step| step.kind().is_none()) {
            return Some(false);
        }
        self.try_schedule(self.build_candidate_schedule(&faults, &background), faults, background)
    }

    /// Runs `candidate`, unless it was already tried. If the violation recurs, it becomes the new
    /// best schedule.
    fn try_schedule(
        &mut self,
        candidate: Timeline,
        faults: Vec<Step>,
        background: Vec<Step>,
    ) -> Option<bool> {
        if candidate != self.best {
            if self.tried.contains(&candidate) || self.candidates_left == 0 {
                return Some(false);
            }
            self.candidates_left -= 1;
            self.tried.push(candidate.clone());
            if !self.attempts.attempt(&candidate, Phase::Search)? {
                return Some(false);
            }
        }
        (self.best, self.faults, self.background) = (candidate, faults, background);
        Some(true)
    }

    /// Returns the best schedule with other steps.
    fn with_steps(&self, steps: Vec<Step>) -> Timeline {
        let spacing = self.best.spacing.filter(|_| steps.iter().any(|step| step.aim.is_some()));
        Timeline { spacing, ..Timeline::new(self.best.seed, steps) }.with_length(self.best.length)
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
        self.with_steps(faults.iter().map(repeat).chain(background.iter().cloned()).collect())
    }
}

fn ends_fault(step: &Step) -> bool {
    step.kind().is_none()
}
