//! Shrinks a schedule to one cycle that is repeated. Removing cycles from a drill would only make
//! its violation rarer, so every candidate is repeated until it fills the run.

use super::ScheduleShrinker;
use crate::hunt::drill::CYCLES_MAX;
use crate::hunt::outcome::Outcome;
use crate::hunt::timeline::Timeline;
use crate::hunt::timeline::step;
use crate::hunt::timeline::step::StepExt;
use rashomon_nemesis::internal::language::schedule::step::Step;

/// Number of cycles before the violation that are tried alone, and then together.
const LAST_CYCLES: usize = 2;
/// The mean time after which a fault that has lost its crash point is injected, in milliseconds.
const RANDOM_DELAY: u64 = 100;

/// Returns the distinct cycles of `timeline` that may have caused the violation, in order.
pub(super) fn suspects(timeline: &Timeline, outcome: &Outcome) -> Vec<Vec<Step>> {
    let Some(length) = timeline.cycle else { return Vec::new() };
    let mut cycles: Vec<Vec<Step>> = Vec::new();
    for index in outcome.effective_before_violation() {
        let cycle = timeline.schedule.steps.chunks(length).nth(index / length);
        if let Some(cycle) = cycle {
            cycles.retain(|earlier| earlier != cycle);
            cycles.push(cycle.to_vec());
        }
    }
    cycles
}

/// Returns the time that one step of the sequence took on average, in milliseconds.
pub(super) fn step_time(timeline: &Timeline, outcome: &Outcome) -> f64 {
    let last = outcome.effective.last().zip(outcome.effective_at.last());
    let (steps, time) = last
        .map_or((timeline.schedule.steps.len(), timeline.length), |(index, at)| (index + 1, *at));
    time.max(1) as f64 / steps.max(1) as f64
}

/// Returns `cycle` with its fault at a random time, instead of at its crash point.
pub(super) fn at_random_time(cycle: &[Step]) -> Option<Vec<Step>> {
    let armed = cycle.iter().position(|step| step.crash_point().is_some())?;
    let awaited = cycle.iter().position(Step::waits_for_crash_point).filter(|at| *at > armed)?;
    let fault = cycle[armed].without_crash_point()?;
    let start = cycle[armed + 1..awaited].iter().filter(|step| step.wait().is_none());
    // The cycle may already have the fault, in case the point is not reached.
    let verb = fault.verb();
    let rest = cycle[awaited + 1..].iter().skip_while(|step| step.verb() == verb);
    let steps =
        cycle[..armed].iter().chain(start).cloned().chain([step::random_wait(RANDOM_DELAY), fault]);
    Some(steps.chain(rest.cloned()).collect())
}

impl ScheduleShrinker<'_> {
    /// Returns a schedule of `length` that repeats `cycle` throughout.
    pub(super) fn repeating(&self, cycle: &[Step], length: u64) -> Timeline {
        let once = self.best.with_steps(cycle.iter().cloned()).with_length(length);
        let time = self.step_time * once.schedule.steps.len() as f64;
        let most = CYCLES_MAX as usize * self.best.cycle.unwrap_or(0).max(10)
            / once.schedule.steps.len().max(1);
        // The user may have chosen more repeats.
        let repeats = self
            .best
            .repeated_cycle()
            .map_or(0, |cycle| self.best.schedule.steps.len() / cycle.len());
        let kept = repeats as u64 * length / self.best.length.max(1);
        once.repeated(((length as f64 / time).ceil() as usize).min(most).max(kept as usize).max(2))
    }

    /// Finds the cycle of a drill that causes the violation. The last ones are tried first. Damage may
    /// show much later, so the search then bisects.
    pub(in crate::hunt) fn try_single_cycles(&mut self) -> Option<()> {
        let mut suspects = std::mem::take(&mut self.suspects);
        if let Some(cycle) = self.best.repeated_cycle() {
            self.steps = cycle.to_vec();
            self.best = self.repeating(&self.steps, self.best.length);
            return Some(());
        }
        let mut candidates = Vec::from_iter(suspects.iter().rev().take(LAST_CYCLES).cloned());
        candidates.extend(suspects.last().and_then(|cycle| at_random_time(cycle)));
        candidates.extend(suspects.last_chunk::<LAST_CYCLES>().map(|last| last.concat()));
        for cycle in candidates {
            if self.try_cycle(cycle)? {
                return Some(());
            }
        }
        while suspects.len() > 1 {
            let later = suspects.split_off(suspects.len() / 2);
            if self.try_cycle(later.concat())? {
                suspects = later;
            } else if !self.try_cycle(suspects.concat())? {
                break;
            }
        }
        Some(())
    }

    /// Runs a schedule that repeats `cycle`. See [`try_schedule`](Self::try_schedule).
    pub(super) fn try_cycle(&mut self, cycle: Vec<Step>) -> Option<bool> {
        self.try_schedule(self.repeating(&cycle, self.best.length), cycle)
    }
}
