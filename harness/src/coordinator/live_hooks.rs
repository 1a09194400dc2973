//! The parts of [`Run`] that only the live driver uses.

use std::time::Duration;

use rashomon_checker::consistency::Guarantee;
use rashomon_nemesis::{Node, Schedule};

use super::clients::Completion;
use super::faults::directives::DirectiveRequest;
use super::machine::Run;
use super::recovery::{PhaseEvent, RunPhase};
use crate::events::node_names::NodeNames;
use crate::plan::Plan;
use crate::planning::capabilities::Capabilities;
use crate::system::cluster_state::Signal;
use crate::system::properties::Hosting;
use crate::system::{Cluster, System};

/// What the user's commands need to know about a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RunStatus {
    /// Whether commands may start.
    pub(crate) accepts_commands: bool,
    /// Whether the workload is over, and all faults are healed.
    pub(crate) is_healed: bool,
    /// Whether the workload was ended before its time limit.
    pub(crate) is_stopped: bool,
    pub(crate) has_injected: bool,
    pub(crate) has_active_faults: bool,
    /// Number of faults so far, including one that is being injected.
    pub(crate) fault_count: u64,
    /// Whether a fault is being injected, is active or is being healed.
    pub(crate) may_disrupt_clients: bool,
}

impl Run {
    /// Creates a run of `plan` on a `cluster` of real processes.
    pub(crate) fn on_cluster(
        plan: &Plan,
        (system, capabilities): (&dyn System, &Capabilities),
        cluster: &dyn Cluster,
    ) -> Self {
        let mut run = Run::new(plan, &capabilities.profile);
        run.clients.missing_operations = capabilities.missing_operations(plan);
        run.faults.records_leader_substitutes = true;
        run.faults.is_live = true;
        run.faults.is_library = system.properties().hosting == Hosting::Embedded;
        if cluster.stop_interrupter().is_some() {
            run.faults.allow_faults_on_stopped_nodes();
        }
        run.ending = cluster.ending();
        run.internal = cluster.internal_nodes();
        let (names, spared) = (system.properties().node_names, system.properties().spared_nodes);
        run.names = match cluster.node_names() {
            own if names.is_empty() && !own.is_empty() => NodeNames::new(own),
            _ => NodeNames::with_legend(names, &spared & &run.internal),
        };
        run.faults.spare(spared);
        if let Some(generator) = cluster.generator(plan) {
            run.clients.set_generator(generator);
        }
        run
    }

    /// Returns the cluster's own names for its nodes.
    pub(crate) fn names(&self) -> &NodeNames {
        &self.names
    }

    /// Returns the next crash point, admin action or custom fault to start.
    pub(crate) fn next_request(&mut self) -> Option<DirectiveRequest> {
        self.out.requests.pop_front()
    }

    pub(crate) fn on_signal(&mut self, now: u64, signal: Signal) {
        self.out.now = now;
        self.faults.on_signal(signal, &mut self.out);
    }

    /// Returns the schedule with ordinary steps in place of those that depended on signals, if it has any.
    pub(crate) fn pinned_schedule(&self) -> Option<Schedule> {
        self.faults.pinned_schedule()
    }

    /// Returns the reason why the test cannot continue, if there is one.
    pub(crate) fn take_failure(&mut self) -> Option<String> {
        self.out.failure.take().map(|why| self.names.rename_in_message(&why))
    }

    pub(crate) fn status(&self, is_stopped: bool) -> RunStatus {
        RunStatus {
            accepts_commands: self.is_working() && !self.faults.is_injecting_initial_faults(),
            is_healed: !matches!(self.phase, RunPhase::Working | RunPhase::Undoing),
            is_stopped,
            has_injected: self.faults.has_injected(),
            has_active_faults: self.faults.has_active_faults(),
            fault_count: self.faults.fault_count(),
            may_disrupt_clients: self.faults.may_disrupt_clients(),
        }
    }

    /// Handles the end of a command that started at the time `started`. For the schedule's waits, a
    /// command that has passed is a write that every node has answered.
    pub(crate) fn on_command_completed(&mut self, now: u64, started: u64, has_passed: bool) {
        self.out.now = now;
        let ended = self.clients.on_command_completed();
        self.faults.on_operations_completed(ended, &mut self.out);
        let members = self.living_members();
        let failover = self.faults.failovers.current.as_ref();
        let is_present =
            |node: &Node| failover.is_none_or(|failover| !failover.lost.contains(node));
        let writer = members.iter().copied().find(is_present);
        for node in members.into_iter().filter(|_| has_passed) {
            let completion = Completion { invoked_at: started, is_write: Some(node) == writer };
            self.faults.on_operation_succeeded(&completion, node, &mut self.out);
        }
        self.start_unblocked_work();
    }

    pub(crate) fn on_commands_drained(&mut self, now: u64) {
        if self.clients.are_commands() {
            self.out.now = now;
            self.clients.on_commands_drained();
            self.advance_phase(PhaseEvent::CommandsDrained);
        }
    }

    /// Heals all faults, and then injects none for `length`.
    pub(crate) fn request_quiet_period(&mut self, now: u64, length: Duration) {
        self.out.now = now;
        self.faults.request_quiet_period(length, &mut self.out);
        self.start_unblocked_work();
    }

    /// Injects no faults for `length` from the start of the run, which must not have started yet.
    pub(crate) fn start_without_faults(&mut self, length: Duration) {
        self.faults.start_in_quiet_period(length);
    }

    /// Returns whether a requested quiet period has not begun yet.
    pub(crate) fn awaits_quiet_period(&self) -> bool {
        self.faults.awaits_quiet_period()
    }

    /// Returns whether the step that waits for a leader query needs its result.
    pub(crate) fn needs_leader(&self) -> bool {
        self.faults.needs_leader()
    }

    /// Makes the final reads wait for late writes if `plan` forbids their loss: for at most `limit`, or
    /// else until the recovery deadline.
    pub(crate) fn await_late_writes(&mut self, plan: &Plan, limit: Option<Duration>) {
        let forbids_loss = [Guarantee::NoLostWrites, Guarantee::NoResurrection]
            .iter()
            .any(|guarantee| plan.guarantees.others.contains(guarantee));
        self.late_writes.is_enabled =
            forbids_loss && !self.linearizable && !self.clients.are_commands();
        self.late_writes.limit = limit;
    }

    /// Makes the default random faults of `plan` last until `system` has failed over.
    pub(crate) fn await_failovers(&mut self, plan: &Plan, system: &dyn System) {
        self.faults.pace(plan, system);
    }
}
