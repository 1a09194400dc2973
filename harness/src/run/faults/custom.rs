//! Injects, heals and records the custom faults that a store defines.

use std::time::Duration;

use rashomon_nemesis::Node;

use super::{Faults, Request};
use crate::run::{Alarm, Outbox, fault_log, nanoseconds};

/// Fault kind for custom faults in the history.
const CUSTOM: &str = "custom";

/// A custom fault on one node, from its injection until it is healed.
#[derive(Clone, Debug)]
pub(super) struct Custom {
    step: usize,
    name: String,
    node: Node,
    /// Time to heal the fault, in nanoseconds since the start of the run.
    end: u64,
    stage: Stage,
    /// The injection error, if any. The fault is healed anyway, because it may have partly taken
    /// effect.
    error: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Injecting,
    Active,
    Healing,
}

impl Faults {
    pub(super) fn inject_custom(
        &mut self,
        (step, name): (usize, &str),
        node: Node,
        lasts: Option<Duration>,
        out: &mut Outbox,
    ) {
        let fault = self.record(CUSTOM, step, Some(node), &format!("{name} on {node}"), out);
        let is_active = self.custom.values().any(|it| it.name == name && it.node == node);
        if is_active || !self.is_live {
            let why =
                if is_active { "it is active there already" } else { "only live runs can do that" };
            return out.record(fault_log::healed(fault, false, why));
        }
        let end = lasts.map_or(u64::MAX, |lasts| out.now.saturating_add(nanoseconds(lasts)));
        lasts.into_iter().for_each(|_| out.wake(end, Alarm::Triggered(step)));
        let (name, stage) = (name.to_owned(), Stage::Injecting);
        out.requests.push_back(Request::Custom {
            fault,
            name: name.clone(),
            node,
            is_active: true,
        });
        self.custom.insert(fault, Custom { step, name, node, end, stage, error: None });
    }

    /// Returns whether any custom fault has not been healed yet.
    pub(in crate::run) fn has_custom(&self) -> bool {
        !self.custom.is_empty()
    }

    /// Starts healing the custom faults that have expired, or all of them once the workload has
    /// ended.
    pub(super) fn heal_custom(&mut self, out: &mut Outbox) {
        for (&fault, custom) in &mut self.custom {
            if custom.stage == Stage::Active
                && (custom.end <= out.now || self.is_over || custom.error.is_some())
            {
                custom.stage = Stage::Healing;
                let (name, node) = (custom.name.clone(), custom.node);
                out.requests.push_back(Request::Custom { fault, name, node, is_active: false });
            }
        }
    }

    /// Handles the result of an injection or a heal.
    pub(super) fn custom_done(&mut self, fault: u64, result: Result<(), String>, out: &mut Outbox) {
        let Some(custom) = self.custom.get_mut(&fault) else { return };
        if custom.stage == Stage::Injecting {
            if result.is_ok() {
                out.record(fault_log::took_effect(fault));
            }
            (custom.stage, custom.error) = (Stage::Active, result.err());
            return self.heal_custom(out);
        }
        let Some(Custom { name, node, error, step, .. }) = self.custom.remove(&fault) else {
            return;
        };
        let observed = match (&error, result) {
            (Some(error), _) => format!("failed: {error}"),
            (None, Ok(())) => "healed".to_owned(),
            // Fail the test: with the fault still active, a failure to recover would not be the
            // store's bug.
            (None, Err(error)) => {
                let step = self.plan.step_text(step).unwrap_or_default();
                out.failure = Some(format!("cannot heal {name} on {node} after `{step}`: {error}"));
                return;
            }
        };
        out.record(fault_log::healed(fault, error.is_none(), &observed));
        out.say(|| format!("{name} on {node}: {observed}"));
    }
}
