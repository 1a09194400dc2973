//! The candidates that are worth trying only in virtual time, where runs are cheap and repeatable.

use super::{CANDIDATES_MAX, ScheduleShrinker};
use crate::search::hunt::timeline::step::{self, Step, StepExt};
use crate::search::hunt::timeline::{COOL_DOWN, Timeline};

/// The shortest length to which a run is cut, in milliseconds. A repeated cycle needs some time to be
/// lucky.
const CUT_LENGTH_MIN: u64 = 8_000;
/// The number of different faults that are tried alone.
const SINGLE_FAULTS: usize = 12;
/// The mean time between two repetitions of such a fault, in milliseconds.
const PAUSE: u64 = 100;

impl ScheduleShrinker<'_> {
    /// Tries a sequence without the steps and the time after its violation, which makes every later
    /// candidate cheaper.
    pub(super) fn try_ending_at_violation(&mut self) -> Option<()> {
        let is_sequence = self.best.cycle.is_none() && self.steps.iter().all(|step| step.follows);
        let Some(time) = self.violation_time.filter(|_| is_sequence) else { return Some(()) };
        let length = (time + COOL_DOWN).next_multiple_of(100).max(CUT_LENGTH_MIN);
        let steps = self.early_steps().to_vec();
        // A step's random choices depend on its index, so no other step may be dropped.
        let cut = Timeline { steps: steps.clone(), ..self.best.clone() };
        if self.try_schedule(cut.with_length(length.min(self.best.length)), steps)? {
            self.late_steps = 0;
        }
        Some(())
    }

    /// Tries repeating one fault of a walk, the latest first. Each repetition lasts until the cluster
    /// serves again. Returns whether one fault was enough.
    pub(super) fn try_single_faults(&mut self) -> Option<bool> {
        let Some(serving) = self.steps.first().filter(|step| step.wait().is_some()).cloned() else {
            return Some(false);
        };
        let mut cycles = Vec::new();
        for step in self.early_steps().iter().rev().filter(|step| step.kind().is_some()) {
            let fault = &step.step.fault;
            let Some(heal) = fault.healing_step().map(Step::then) else { continue };
            let cycle =
                [Step::then(fault.clone()), serving.clone(), heal, step::random_wait(PAUSE)];
            if !cycles.contains(&cycle) {
                cycles.push(cycle);
            }
        }
        for cycle in cycles.into_iter().take(SINGLE_FAULTS) {
            if self.try_cycle(cycle.into())? {
                return Some(true);
            }
        }
        Some(false)
    }

    /// Tries removing each step alone, also a wait, until none can be removed.
    pub(super) fn try_removing_single_steps(&mut self) -> Option<()> {
        self.candidates_left = CANDIDATES_MAX;
        let mut index = 0;
        let mut needed = 0;
        while needed < self.steps.len() {
            index %= self.steps.len();
            let before = self.steps.len();
            let mut steps = self.steps.clone();
            steps.remove(index);
            if self.try_candidate(steps)? && self.steps.len() < before {
                needed = 0;
            } else {
                needed += 1;
                index += 1;
            }
        }
        if self.best.repeated_cycle().is_some() {
            let once = self.best.with_steps(self.steps.clone());
            self.try_schedule(once, self.steps.clone())?;
        }
        Some(())
    }
}
