//! Starts the action that injects or heals a fault, and records its result.

use rashomon_nemesis::internal::language::action::Resolved;
use rashomon_nemesis::internal::language::fault::node_fault::KeptFaults;
use rashomon_nemesis::{Action, FileFault};

use super::{FaultScheduler, HealStep, OpenFault, RunningFaultCommand};
use crate::coordinator::effects::Effect;
use crate::coordinator::machine::EffectQueue;
use crate::events::fault_log;
use crate::notes::observation::Observation;
use crate::system::membership::Task;
use crate::system::{Applied, Ended};

impl FaultScheduler {
    /// Returns whether the history records `action` when it begins, not when it is complete. A live
    /// shutdown lasts until the slowest node has exited, and the others are down long before that.
    fn is_recorded_before_injection(&self, action: &Action) -> bool {
        self.is_live && matches!(action, Action::Shutdown(..))
    }

    pub(super) fn start_injection(
        &mut self,
        step: usize,
        resolved: Resolved,
        out: &mut EffectQueue,
    ) {
        self.fault_count += 1;
        let action = resolved.action.clone();
        self.end_failover(out);
        self.failovers.on_injected(&action);
        self.active.record_injection(step, self.fault_count, &action);
        if let Action::Shutdown(_, nodes) = &action {
            self.on_shutdown_started(nodes);
        }
        if self.is_in_sequence(step) && !Task::of(&action).is_empty() {
            self.sequence.membership_change = Some(self.fault_count);
        }
        if self.is_recorded_before_injection(&action) {
            out.record(fault_log::injected(self.fault_count, &resolved));
        }
        self.current = Some(RunningFaultCommand::Injecting(self.fault_count, resolved));
        match action {
            // Membership changes and transfers are requests to the nodes, so the driver has nothing
            // to inject.
            Action::Remove(_) | Action::Retire(_) | Action::Transfer(_) => {
                self.finish_command(Applied::default(), out);
            }
            action => {
                out.push(Effect::Apply { action, fault: Some(self.fault_count), ends: Vec::new() });
            }
        }
    }

    pub(super) fn start_healing(
        &mut self,
        action: Action,
        asked: Option<HealStep>,
        out: &mut EffectQueue,
    ) {
        if !action.is_empty() {
            self.end_failover(out);
            self.failovers.on_heal(&action);
        }
        if let Action::Restart(nodes) = &action {
            self.cluster.down.retain(|node| !nodes.contains(node));
        }
        let ended = self.open.iter().filter(|fault| heals_fault(&action, &fault.action));
        let ends = ended.map(|fault| fault.id).filter(|id| !self.active.contains(*id)).collect();
        self.current = Some(RunningFaultCommand::Undoing(asked));
        out.push(Effect::Apply { action, fault: None, ends });
    }

    pub(super) fn finish_command(&mut self, applied: Applied, out: &mut EffectQueue) {
        self.kept = KeptFaults::default();
        match self.current.take() {
            Some(RunningFaultCommand::Injecting(id, resolved)) => {
                self.on_injected(id, &resolved, &applied, out);
                self.first_injected.get_or_insert(out.now);
                self.begin_failover(out.now);
                self.await_failover(&resolved, out.now);
            }
            Some(RunningFaultCommand::Undoing(asked)) => {
                self.on_healed(applied, asked.as_ref(), out);
                // Without a step, all faults are being healed.
                if asked.is_some() {
                    self.begin_failover(out.now);
                }
            }
            Some(RunningFaultCommand::Restoring) => self.add_missing_members(out),
            Some(
                RunningFaultCommand::QueryingLeader(_)
                | RunningFaultCommand::Fire(_)
                | RunningFaultCommand::Arming(_)
                | RunningFaultCommand::Calming,
            )
            | None => {}
        }
    }

    /// Records an injected fault, and updates the cluster state.
    fn on_injected(
        &mut self,
        id: u64,
        resolved: &Resolved,
        applied: &Applied,
        out: &mut EffectQueue,
    ) {
        let action = resolved.action.clone();
        let tasks = Task::of(&action);
        for task in &tasks {
            match task {
                Task::Add(node) => {
                    self.cluster.nodes.insert(*node);
                }
                Task::Remove(node) | Task::Retire(node) => {
                    self.cluster.nodes.remove(node);
                    self.cluster.gone.insert(*node);
                }
                Task::Transfer(_) => {}
            }
            self.orders.submit_request(*task, Some(id), out);
        }
        if !self.is_recorded_before_injection(&action) {
            out.record(fault_log::injected(id, resolved));
        }
        if let Action::Shutdown(_, nodes) = &action {
            self.cluster.down.extend(nodes);
        }
        if let Action::File(damage, _) = &action {
            // File damage is instantaneous and is never healed.
            let took_effect = *damage != FileFault::Save && applied.took_effect;
            out.record(fault_log::healed(id, took_effect, &applied.observed));
            return;
        }
        // A resource shortage, such as a full disk, takes effect only when the process needs that
        // resource.
        let waits =
            matches!(&action, Action::Node(node_fault, _) if node_fault.exhausts_resource());
        let at_once = matches!(action, Action::Shutdown(..) | Action::Node(..));
        let took_effect = at_once && applied.took_effect && !waits;
        if at_once && !applied.took_effect && !applied.observed.is_empty() {
            out.print_progress(|| applied.observed.clone());
        }
        if took_effect {
            out.record(fault_log::took_effect(id));
        }
        self.lateness.on_in_place(id, out.now);
        self.open.push(OpenFault { id, action, took_effect, done: 0 });
    }

    /// Records healed faults. Prints their observed effect or, if there is none, the healing
    /// action.
    fn on_healed(&mut self, applied: Applied, asked: Option<&HealStep>, out: &mut EffectQueue) {
        if applied.observed.is_empty() {
            asked.into_iter().for_each(|asked| out.print_progress(|| asked.describe()));
        } else if asked.is_some() || !applied.ended.is_empty() {
            out.print_progress(|| applied.observed);
        }
        for node in applied.lost {
            self.lost.insert(node);
            let sentence = format!("{node} does not start any more: its data is damaged");
            let id = self.record_unscheduled_fault(fault_log::BIT_ROT, node, &sentence, out);
            out.record(fault_log::healed(id, true, "the node is left out from now on"));
        }
        for ended in applied.ended {
            // The fault may already have ended because its nodes left the cluster.
            if let Some(index) = self.open.iter().position(|fault| fault.id == ended.fault) {
                let fault = self.open.remove(index);
                if ended.took_effect {
                    self.failovers.on_effective_fault(&fault.action);
                }
                let Ended { fault: id, took_effect, observed, discarded_nothing } = ended;
                let observation = discarded_nothing.then_some(Observation::DiscardedNothing);
                out.record(fault_log::healed_with(id, took_effect, &observed, observation));
            }
        }
    }
}

/// Returns whether `action` heals `fault`. A kill of several nodes counts as healed as soon as the
/// first of them restarts.
fn heals_fault(action: &Action, fault: &Action) -> bool {
    match (fault, action) {
        (Action::Link(..), Action::Heal) => true,
        (Action::Shutdown(_, ended), Action::Restart(restarted)) => !ended.is_disjoint(restarted),
        (Action::Node(node_fault, _), Action::Cure(part)) => node_fault.part() == *part,
        _ => false,
    }
}
