//! Lets a fault that was injected late last as long as its schedule says.
//!
//! Faults are applied one at a time, and some take long, so a step can be late. The step that heals its
//! fault then waits as long. The steps behind that wait too, which keeps their order.

use std::collections::BTreeMap;
use std::time::Duration;

use rashomon_nemesis::Action;
use rashomon_nemesis::internal::language::fault::Fault;
use rashomon_nemesis::internal::language::schedule::step::Step;

use super::{FaultCommand, FaultScheduler, OpenFault};
use crate::coordinator::effects::Alarm;
use crate::coordinator::machine::EffectQueue;
use crate::operation::entry::nanoseconds;

/// The delay that any injection may have.
const TOLERANCE: Duration = Duration::from_millis(10);

#[derive(Clone, Debug, Default)]
pub(super) struct Lateness {
    /// The step that is being injected, and the time for which it was planned.
    injecting: Option<(usize, u64)>,
    /// The faults that were late, by ID.
    faults: BTreeMap<u64, LateFault>,
}

#[derive(Clone, Copy, Debug)]
struct LateFault {
    step: usize,
    /// In nanoseconds.
    delay: u64,
}

impl Lateness {
    /// Notes that the fault with this `id` has been injected.
    pub(super) fn on_in_place(&mut self, id: u64, now: u64) {
        let Some((step, planned)) = self.injecting.take() else { return };
        let delay = now.saturating_sub(planned);
        if delay > nanoseconds(TOLERANCE) {
            self.faults.insert(id, LateFault { step, delay });
        }
    }
}

impl FaultScheduler {
    /// Returns the time of step `number`, if its schedule fixes one. The simulator is never late.
    fn planned_time(&self, number: usize, step: &Step) -> Option<u64> {
        let is_fixed = self.is_live
            && self.pacing.is_none()
            && step.trigger().is_none()
            && !self.is_in_sequence(number)
            && !self.plan.step(number).is_some_and(Step::is_directive);
        is_fixed.then(|| nanoseconds(step.at))
    }

    /// Notes that the fault of step `number` is about to be injected.
    pub(super) fn note_planned_time(&mut self, number: usize, step: &Step) {
        self.lateness.injecting = self.planned_time(number, step).map(|time| (number, time));
    }

    /// Returns whether the next command would heal a fault too early. It is then tried again in time.
    pub(super) fn holds_back_healing(&self, out: &mut EffectQueue) -> bool {
        let Some(end) = self.end_of_late_faults().filter(|end| *end > out.now) else {
            return false;
        };
        out.set_timer(end, Alarm::Healing);
        true
    }

    /// Returns the time until which the late faults that the next command heals must last.
    fn end_of_late_faults(&self) -> Option<u64> {
        let &FaultCommand::Inject(number) = self.commands.front()? else { return None };
        let step = self.pending_steps.get(&number)?;
        let delay = |open: &OpenFault| {
            let late = self.lateness.faults.get(&open.id)?;
            let is_healed = match step.ends() {
                Some(own) => own == late.step,
                None => may_heal(step.fault()?, &open.action),
            };
            is_healed.then_some(late.delay)
        };
        let longest = self.open.iter().filter_map(delay).max()?;
        Some(self.planned_time(number, step)?.saturating_add(longest))
    }
}

/// Returns whether a step that asks for `healing` heals faults of the kind of `fault`.
fn may_heal(healing: &Fault, fault: &Action) -> bool {
    match (healing, fault) {
        (Fault::Heal, Action::Link(..)) | (Fault::Restart(_), Action::Shutdown(..)) => true,
        (Fault::Cure(part, _), Action::Node(node_fault, _)) => node_fault.part() == *part,
        _ => false,
    }
}
