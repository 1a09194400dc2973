//! Injects, heals and records the custom faults that a store defines.

use std::time::Duration;

use rashomon_nemesis::Node;

use super::FaultScheduler;
use super::directives::DirectiveRequest;
use crate::coordinator::effects::Alarm;
use crate::coordinator::machine::EffectQueue;
use crate::events::crash_points::CUSTOM;
use crate::events::fault_log;
use crate::operation::entry::nanoseconds;

/// A custom fault on one node, from its injection until it is healed.
#[derive(Clone, Debug)]
pub(super) struct CustomFault {
    step: usize,
    name: String,
    node: Node,
    /// Time to heal the fault, in nanoseconds since the start of the run.
    end: u64,
    stage: CustomFaultStage,
    /// The injection error, if any. The fault is healed anyway, because it may have partly taken
    /// effect.
    error: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CustomFaultStage {
    Injecting,
    Active,
    Healing,
}

impl FaultScheduler {
    pub(super) fn inject_custom_fault(
        &mut self,
        step: usize,
        name: &str,
        node: Node,
        lasts: Option<Duration>,
        out: &mut EffectQueue,
    ) {
        let fault = self.record_directive_fault(
            CUSTOM,
            step,
            Some(node),
            &format!("{name} on {node}"),
            out,
        );
        let is_active = self.custom.values().any(|it| it.name == name && it.node == node);
        if is_active || !self.is_live {
            let why = if is_active {
                "the fault is already active on this node"
            } else {
                "only live runs can do that"
            };
            return out.record(fault_log::healed(fault, false, why));
        }
        let end = lasts.map_or(u64::MAX, |lasts| out.now.saturating_add(nanoseconds(lasts)));
        lasts.into_iter().for_each(|_| out.set_timer(end, Alarm::Triggered(step)));
        let (name, stage) = (name.to_owned(), CustomFaultStage::Injecting);
        out.requests.push_back(DirectiveRequest::Custom {
            fault,
            name: name.clone(),
            node,
            is_active: true,
        });
        self.custom.insert(fault, CustomFault { step, name, node, end, stage, error: None });
    }

    /// Returns whether any custom fault has not been healed yet.
    pub(in crate::coordinator) fn has_custom_faults(&self) -> bool {
        !self.custom.is_empty()
    }

    /// Starts healing the custom faults that have expired, or all of them once the workload has
    /// ended or a quiet period is requested.
    pub(super) fn heal_due_custom_faults(&mut self, out: &mut EffectQueue) {
        let heals_all = self.is_over || self.quiet.is_active(out.now);
        for (&fault, custom) in &mut self.custom {
            if custom.stage == CustomFaultStage::Active
                && (custom.end <= out.now || heals_all || custom.error.is_some())
            {
                custom.stage = CustomFaultStage::Healing;
                let (name, node) = (custom.name.clone(), custom.node);
                out.requests.push_back(DirectiveRequest::Custom {
                    fault,
                    name,
                    node,
                    is_active: false,
                });
            }
        }
    }

    /// Handles the result of injecting or healing a custom fault.
    pub(super) fn on_custom_fault_result(
        &mut self,
        fault: u64,
        result: Result<(), String>,
        out: &mut EffectQueue,
    ) {
        let Some(custom) = self.custom.get_mut(&fault) else { return };
        if custom.stage == CustomFaultStage::Injecting {
            if result.is_ok() {
                out.record(fault_log::took_effect(fault));
            }
            (custom.stage, custom.error) = (CustomFaultStage::Active, result.err());
            return self.heal_due_custom_faults(out);
        }
        let Some(CustomFault { name, node, error, step, .. }) = self.custom.remove(&fault) else {
            return;
        };
        let observed = match (&error, result) {
            (Some(error), _) => format!("failed: {error}"),
            (None, Ok(())) => "healed".to_owned(),
            // Abort the run. If the fault stays active and the store does not recover, that would
            // wrongly be reported as the store's bug.
            (None, Err(error)) => {
                let schedule = self.plan.explicit_schedule();
                let step = schedule.map_or(String::new(), |schedule| {
                    schedule.step_with_names(&schedule.steps()[step])
                });
                out.failure = Some(format!("cannot heal {name} on {node} after `{step}`: {error}"));
                return;
            }
        };
        out.record(fault_log::healed(fault, error.is_none(), &observed));
        out.print_progress(|| format!("{name} on {node}: {observed}"));
    }
}
