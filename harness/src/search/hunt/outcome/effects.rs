//! Matches the faults that a run recorded to the steps of its schedule.

use std::collections::BTreeSet;

use rashomon_nemesis::{Directive, Fault, FaultPlan};

use crate::judge::fault_kinds::POWER_LOSS;
use crate::run::crash_points::{ADMIN, DISK_ERROR};
use crate::run::fault_log::FaultSpan;
use crate::search::hunt::timeline::step::{Step, StepExt};

/// The steps that took effect or reached their crash point.
#[derive(Debug, Default)]
pub(super) struct Effects {
    /// Their indices, in chronological order.
    pub(super) effective: Vec<usize>,
    /// Their times, in milliseconds.
    pub(super) times: Vec<u64>,
    /// The indices of the power losses that discarded nothing.
    pub(super) harmless: BTreeSet<usize>,
}

impl Effects {
    pub(super) fn of(steps: &[Step], plan: &FaultPlan, faults: &[FaultSpan]) -> Self {
        let request = |step: &Step| Some(Request::of(&step.step.fault, step.directive.as_ref()));
        let mut unused: Vec<Option<Request>> = steps.iter().map(request).collect();
        let mut effects = Effects::default();
        let mut last_action = None;
        // A failed disk call is recorded after its crash point, which stands for the step.
        for fault in faults.iter().filter(|it| it.kind != DISK_ERROR) {
            let Some(request) = Request::behind(fault, plan) else { continue };
            // One step starts an admin action on several nodes at once.
            let action = (fault.kind == ADMIN).then_some((&fault.asked, fault.from_ns / 1_000_000));
            if action.is_some() && std::mem::replace(&mut last_action, action) == action {
                continue;
            }
            let is_fulfilled = match request {
                Request::Directive(Directive::When(_)) => fault.stack().is_some(),
                _ => fault.took_effect,
            };
            // A step can be delayed by earlier steps, but never runs early. A step of the sequence has
            // only one try.
            let matches_fault = |index: &usize| {
                unused[*index].as_ref() == Some(&request)
                    && fault.from_ns / 1_000_000 + 1 >= steps[*index].at()
                    && (is_fulfilled || steps[*index].follows)
            };
            if let Some(index) = (0..steps.len()).find(matches_fault) {
                unused[index] = None;
                effects.effective.extend(is_fulfilled.then_some(index));
                effects.times.extend(is_fulfilled.then_some(fault.from_ns / 1_000_000));
            }
            // A power loss at a crash point is recorded after that point, too.
            if is_fulfilled && fault.discarded_nothing() {
                let is_power_loss = |index: &&usize| steps[**index].verb() == POWER_LOSS;
                effects.harmless.extend(effects.effective.iter().rfind(is_power_loss));
            }
        }
        effects
    }
}

/// What a step asks for, without its times. A timeline that was read from a plan has merged times.
#[derive(Debug, PartialEq)]
enum Request {
    Fault(Fault),
    Directive(Directive),
}

impl Request {
    fn of(fault: &Fault, directive: Option<&Directive>) -> Self {
        let Some(mut directive) = directive.cloned() else { return Request::Fault(fault.clone()) };
        match &mut directive {
            Directive::When(when) => (when.window, when.lasts) = (None, None),
            Directive::Inject { lasts, .. } => *lasts = None,
            _ => {}
        }
        Request::Directive(directive)
    }

    /// Returns the request in `plan` that `fault` records.
    fn behind(fault: &FaultSpan, plan: &FaultPlan) -> Option<Self> {
        if let Some(requested) = fault.requested_fault() {
            return Some(Request::Fault(requested));
        }
        let schedule = plan.explicit_schedule().filter(|_| fault.steps_left().is_none())?;
        let index = fault.step_in(schedule)?;
        Some(Request::of(&schedule.steps()[index].fault, schedule.directive(index)))
    }
}
