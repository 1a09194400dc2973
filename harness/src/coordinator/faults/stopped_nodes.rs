//! Faults on nodes that are stopping or down: a crash point that interrupts a graceful stop, and a
//! power loss after a stop or a kill.
//!
//! Actions run one at a time, and a stop cannot end while one of the node's threads is held. So a
//! crash point kills a stopping node at once, outside the queue. That ends the stop, and the step's
//! own action follows: a kill is then only recorded, and a power loss discards the unsynced data.

use std::collections::BTreeSet;

use rashomon_nemesis::internal::language::fault::Fault;
use rashomon_nemesis::internal::language::nodes::{NodeSet, Pick};
use rashomon_nemesis::internal::language::role::Role;
use rashomon_nemesis::{Action, Node, Shutdown};

use super::directives::DirectiveRequest;
use super::{FaultScheduler, RunningFaultCommand};
use crate::coordinator::machine::EffectQueue;

#[derive(Clone, Debug, Default)]
pub(super) struct StoppedNodes {
    /// Whether the cluster can interrupt a stop, and cut the power of a node that is down.
    is_supported: bool,
    /// The nodes whose stop was interrupted for a fault that has not been injected yet.
    interrupted: BTreeSet<Node>,
}

impl StoppedNodes {
    /// Returns whether a stop was interrupted for a fault that has not been injected yet.
    pub(super) fn has_unrecorded_kill(&self) -> bool {
        !self.interrupted.is_empty()
    }
}

impl FaultScheduler {
    pub(in crate::coordinator) fn allow_faults_on_stopped_nodes(&mut self) {
        self.stopped.is_supported = true;
    }

    /// Keeps a stop that is in progress from waiting for the thread of `held`, at which step
    /// `number` is about to inject `fault`. Returns the fault to inject.
    pub(super) fn interrupt_stop(
        &mut self,
        number: usize,
        held: Node,
        fault: Fault,
        out: &mut EffectQueue,
    ) -> Fault {
        let Some(stopping) = self.stopping_nodes().filter(|_| self.stopped.is_supported) else {
            return fault;
        };
        let (mut fault, mut killed) = (fault, BTreeSet::new());
        if let Fault::Shutdown(Shutdown::Kill | Shutdown::PowerLoss, targets) = &mut fault {
            self.tracker.roles.victims = BTreeSet::from([held]);
            let nodes = self.resolve_nodes(number, targets, self.cluster.up());
            killed = &nodes & &stopping;
            if !killed.is_empty() {
                *targets = NodeSet::nodes(nodes);
                self.stopped.interrupted.extend(&killed);
                out.requests.push_back(DirectiveRequest::InterruptStop { nodes: killed.clone() });
            }
        }
        if stopping.contains(&held) && !killed.contains(&held) {
            out.requests.push_back(DirectiveRequest::Release { step: number, error: None });
        }
        fault
    }

    /// Returns the nodes that the current action stops gracefully, if it is a stop.
    fn stopping_nodes(&self) -> Option<BTreeSet<Node>> {
        let Some(RunningFaultCommand::Injecting(_, resolved)) = &self.current else { return None };
        let Action::Shutdown(Shutdown::Stop, nodes) = &resolved.action else { return None };
        Some(nodes.clone())
    }

    /// Returns the nodes that `fault` affects although they are down. A schedule selects them only
    /// by name, as the `victim` or with `everyone`.
    pub(super) fn stopped_targets(&self, fault: &Fault) -> BTreeSet<Node> {
        let Fault::Shutdown(shutdown, targets) = fault else { return BTreeSet::new() };
        if !self.stopped.is_supported || self.plan.explicit_schedule().is_none() {
            return BTreeSet::new();
        }
        let roles = &self.tracker.roles;
        let is_selected = |node: &Node| {
            targets.0.iter().any(|pick| match pick {
                Pick::Node(named) => named == node,
                _ if roles.spared.contains(node) => false,
                Pick::Everyone => true,
                Pick::Role(Role::Victim) => roles.victims.contains(node),
                _ => false,
            })
        };
        let has_lost_power = |node: &Node| {
            self.open.iter().any(|open| match &open.action {
                Action::Shutdown(Shutdown::PowerLoss, nodes) => nodes.contains(node),
                _ => false,
            })
        };
        let is_affected = |node: &Node| match shutdown {
            Shutdown::Kill => self.stopped.interrupted.contains(node),
            Shutdown::PowerLoss => !has_lost_power(node),
            Shutdown::Stop => false,
        };
        self.cluster.down.iter().copied().filter(is_selected).filter(is_affected).collect()
    }

    /// Records that a fault shuts down `nodes`.
    pub(super) fn on_shutdown_started(&mut self, nodes: &BTreeSet<Node>) {
        self.stopped.interrupted.retain(|node| !nodes.contains(node));
    }
}
