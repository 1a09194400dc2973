//! Injects and heals the faults that a store defines itself, and records them.

use std::time::Duration;

use rashomon_nemesis::Node;

use super::{Faults, Request};
use crate::run::{Alarm, Outbox, chronicle, nanoseconds};

/// The kind of such faults in the history.
const CUSTOM: &str = "custom";

/// A custom fault on one node, from its injection until it is healed.
#[derive(Clone, Debug)]
pub(super) struct Custom {
    step: usize,
    name: String,
    node: Node,
    /// When it is to be healed, in nanoseconds since the run began.
    end: u64,
    stage: Stage,
    /// Why its injection failed. It is healed all the same, because a part of it may have happened.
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
            return out.record(chronicle::healed(fault, false, why));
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

    /// Whether a custom fault has not been healed yet.
    pub(in crate::run) fn has_custom(&self) -> bool {
        !self.custom.is_empty()
    }

    /// Begins to heal the custom faults whose time is up. After the work, that is all of them.
    pub(super) fn heal_custom(&mut self, out: &mut Outbox) {
        for (&fault, it) in &mut self.custom {
            if it.stage == Stage::Active
                && (it.end <= out.now || self.is_over || it.error.is_some())
            {
                it.stage = Stage::Healing;
                let (name, node) = (it.name.clone(), it.node);
                out.requests.push_back(Request::Custom { fault, name, node, is_active: false });
            }
        }
    }

    /// Handles the result of an injection or a heal.
    pub(super) fn custom_done(&mut self, fault: u64, result: Result<(), String>, out: &mut Outbox) {
        let Some(it) = self.custom.get_mut(&fault) else { return };
        if it.stage == Stage::Injecting {
            if result.is_ok() {
                out.record(chronicle::took_effect(fault));
            }
            (it.stage, it.error) = (Stage::Active, result.err());
            return self.heal_custom(out);
        }
        let Some(Custom { name, node, error, step, .. }) = self.custom.remove(&fault) else {
            return;
        };
        let observed = match (&error, result) {
            (Some(error), _) => format!("failed: {error}"),
            (None, Ok(())) => "healed".to_owned(),
            // The store cannot be blamed if it does not recover now.
            (None, Err(error)) => {
                let step = self.plan.step_text(step).unwrap_or_default();
                out.failure = Some(format!("cannot heal {name} on {node} after `{step}`: {error}"));
                return;
            }
        };
        out.record(chronicle::healed(fault, error.is_none(), &observed));
        out.say(|| format!("{name} on {node}: {observed}"));
    }
}
