//! Matches the faults that a run recorded to the steps of its schedule.

use std::collections::BTreeSet;

use rashomon_harness::internal::events::crash_points::{ADMIN, DISK_ERROR};
use rashomon_harness::internal::events::fault_log::FaultSpan;
use rashomon_harness::internal::judge::fault_kinds::POWER_LOSS;
use rashomon_nemesis::FaultPlan;
use rashomon_nemesis::internal::language::schedule::step::Step;
use rashomon_nemesis::internal::language::schedule::step::StepKind;

use crate::hunt::timeline::step::StepExt;

/// The steps that took effect or reached their crash point.
#[derive(Debug, Default)]
pub(super) struct Effects<'a> {
    /// Their indices, in chronological order.
    pub(super) effective: Vec<usize>,
    /// Their records.
    pub(super) faults: Vec<&'a FaultSpan>,
    /// The indices of the power losses that discarded nothing.
    pub(super) harmless: BTreeSet<usize>,
}

impl<'a> Effects<'a> {
    pub(super) fn of(steps: &[Step], plan: &FaultPlan, faults: &'a [FaultSpan]) -> Self {
        let mut unused: Vec<Option<StepKind>> = steps.iter().map(request_of).map(Some).collect();
        let mut effects = Effects::default();
        let mut last_action = None;
        // The step that stands in for the latest crash point, and when that point's crash was healed.
        let mut fallback: Option<(usize, u64)> = None;
        // A failed disk call is recorded after its crash point, which stands for the step.
        for fault in faults.iter().filter(|it| it.kind != DISK_ERROR) {
            let Some(request) = request_behind(fault, plan) else { continue };
            // One step starts an admin action on several nodes at once.
            let action = (fault.kind == ADMIN).then_some((&fault.asked, fault.from_ns / 1_000_000));
            if action.is_some() && std::mem::replace(&mut last_action, action) == action {
                continue;
            }
            // A crash of a node that is already down leaves no record.
            if let Some((index, _)) = fallback.take_if(|(_, healed)| *healed <= fault.from_ns) {
                unused[index] = None;
            }
            let is_fulfilled = match request {
                StepKind::CrashPoint(_) => fault.stack().is_some(),
                _ => fault.took_effect,
            };
            // A step can be delayed by earlier steps, but never runs early. A step of the sequence has
            // only one try.
            let matches_fault = |index: &usize| {
                unused[*index].as_ref() == Some(&request)
                    && fault.from_ns / 1_000_000 + 1 >= steps[*index].start()
                    && (is_fulfilled || steps[*index].is_in_sequence())
            };
            if let Some(index) = (0..steps.len()).find(matches_fault) {
                unused[index] = None;
                if steps[index].is_in_sequence() && is_fulfilled {
                    // Nor does a crash point that was not reached, and later cycles may have the same.
                    let over =
                        steps[..index].iter().rposition(Step::waits_for_crash_point).unwrap_or(0);
                    (0..over)
                        .filter(|earlier| steps[*earlier].is_in_sequence())
                        .for_each(|earlier| unused[earlier] = None);
                    let healed = || {
                        faults
                            .iter()
                            .find(|crash| crash.id > fault.id && crash.action().is_some())?
                            .to_ns
                    };
                    fallback = fallback_of(steps, index)
                        .and_then(|step| Some((step, healed()?)))
                        .or(fallback);
                }
                effects.effective.extend(is_fulfilled.then_some(index));
                effects.faults.extend(is_fulfilled.then_some(fault));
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

/// Returns the step that injects the fault of the crash point at `index` if that is not reached.
fn fallback_of(steps: &[Step], index: usize) -> Option<usize> {
    steps[index].crash_point()?;
    let next = index + steps[index..].iter().position(Step::waits_for_crash_point)? + 1;
    steps
        .get(next)
        .filter(|step| !step.is_directive() && step.verb() == steps[index].verb())
        .map(|_| next)
}

/// Returns what `step` asks for, without its times. A timeline that was read from a plan has merged
/// times.
fn request_of(step: &Step) -> StepKind {
    let mut kind = step.kind.clone();
    if let StepKind::CrashPoint(when) = &mut kind {
        when.window = None;
    }
    kind
}

/// Returns the request in `plan` that `fault` records.
fn request_behind(fault: &FaultSpan, plan: &FaultPlan) -> Option<StepKind> {
    if let Some(requested) = fault.requested_fault() {
        return Some(requested.into());
    }
    let schedule = plan.explicit_schedule().filter(|_| fault.steps_left().is_none())?;
    Some(request_of(&schedule.steps()[fault.step_in(schedule)?]))
}
