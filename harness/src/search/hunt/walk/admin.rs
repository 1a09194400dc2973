//! The moves of a walk that run admin actions. An action runs in the background and may take much
//! longer than a fault, so a node misses all of it only if the walk waits for that.

use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rashomon_nemesis::{Event, Fault, Partition, Pick};

use super::style::Target;
use super::{Walk, takes_out_of_service};
use crate::search::hunt::timeline::step::{Step, StepExt};

/// The longest wait for an action, in milliseconds, and the probability that a node misses it.
const SLOW_ACTION: (u64, f64) = (10_000, 0.6);
const OTHER_ACTION: (u64, f64) = (1_000, 0.2);

impl Walk<'_> {
    /// Takes some of the admin actions out of the walk, and repeats them throughout the run.
    pub(super) fn repeat_admin_actions(&mut self) {
        let has_faults = self.style.kinds.iter().any(|(it, _)| it.admin_action().is_none());
        for (mut step, weight) in std::mem::take(&mut self.style.kinds) {
            let is_frequent = step.admin_action().is_some() && !self.target.is_disruptive(&step);
            if !is_frequent || has_faults && self.rng.random_bool(0.5) {
                self.style.kinds.push((step, weight));
                continue;
            }
            let period = Duration::from_millis(self.random_time(50, 3_000));
            let nodes = if self.rng.random() { Pick::Leader } else { Pick::Random(1) };
            self.aim(&mut step, &nodes.into());
            (step.follows, step.step.at, step.repeats) = (false, period, Some((period, period)));
            self.steps.push(step);
        }
    }

    /// Starts the admin action `step`. Sometimes a node is out of service until the action has
    /// finished, and then has to catch up.
    pub(super) fn administer(&mut self, mut step: Step) {
        let (deadline, share) = if self.target.is_slow(&step) { SLOW_ACTION } else { OTHER_ACTION };
        let has_absence =
            self.target.can_miss(&step) && self.rng.random_bool(share) && self.take_one_out();
        let target = match has_absence {
            true if self.target.profile.has_leader => Target::Leader,
            true => Target::Others,
            false => self.choose_target(|_, count| count == 1),
        };
        self.aim(&mut step, &target.nodes());
        self.push_fault(step, target);
        if has_absence {
            self.wait_for(Event::Admin, deadline);
            self.heal_everything();
        }
    }

    /// Leaves exactly one node out of service, and a cluster that serves. Returns `false` if the run
    /// has no such kind of fault.
    fn take_one_out(&mut self) -> bool {
        let weight = |it: &(Step, f64)| if takes_out_of_service(&it.0) { it.1 } else { 0.0 };
        let Ok((fault, _)) = self.style.kinds.choose_weighted(self.rng, weight) else {
            return false;
        };
        let mut fault = fault.clone();
        self.heal_everything();
        let target = self.choose_target(|_, count| count == 1);
        self.aim(&mut fault, &target.nodes());
        if let Fault::Link(_, links) = &mut fault.step.fault {
            *links = Partition::both(target.nodes(), Pick::Rest);
        }
        self.push_fault(fault, target);
        self.wait_for_writes();
        true
    }
}
