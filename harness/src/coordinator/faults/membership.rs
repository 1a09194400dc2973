//! Requests membership changes and leadership transfers, and records their outcomes.

use std::collections::BTreeSet;

use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_nemesis::internal::language::nodes::NodeSet;
use rashomon_nemesis::{Action, FaultKind, Node};

use super::{FaultScheduler, OpenFault, RequestCounts, RunningFaultCommand};
use crate::coordinator::effects::Effect;
use crate::coordinator::machine::EffectQueue;
use crate::coordinator::orders::FinishedRequest;
use crate::events::fault_log;
use crate::notes::observation::Observation;
use crate::system::Applied;
use crate::system::cluster_state::Membership;
use crate::system::membership::{Member, Reply, Task};

impl FaultScheduler {
    /// Returns whether the system may reject a request whose change has already happened.
    pub(in crate::coordinator) fn rejects_repeated_requests(&self) -> bool {
        self.orders.rejects_repeats
    }

    pub(in crate::coordinator) fn expect_repeated_requests_to_fail(&mut self) {
        self.orders.rejects_repeats = true;
    }

    /// Starts restoring the cluster to at least `size` members.
    pub(in crate::coordinator) fn restore_membership(&mut self, size: u16, out: &mut EffectQueue) {
        // Replace a node that lost its data, because it must not rejoin under its old ID.
        for node in self.cluster.nodes.intersection(&self.lost).copied().collect::<Vec<_>>() {
            self.cluster.nodes.remove(&node);
            self.cluster.gone.insert(node);
            self.orders.submit_request(Task::Retire(node), None, out);
        }
        let mut joining = BTreeSet::new();
        while self.cluster.nodes.len() < usize::from(size) {
            let node = self.cluster.next();
            self.cluster.nodes.insert(node);
            self.in_doubt.insert(node);
            joining.insert(node);
        }
        self.restore_failed = false;
        self.current = Some(RunningFaultCommand::Restoring);
        if joining.is_empty() {
            self.finish_command(Applied::default(), out);
        } else {
            let action = Action::Add(joining);
            out.push(Effect::Apply { action, fault: None, ends: Vec::new() });
        }
    }

    /// Requests the addition of the nodes whose membership is in doubt. If the system accepts
    /// repeated requests, the other nodes are included, which confirms that they are members.
    pub(super) fn add_missing_members(&mut self, out: &mut EffectQueue) {
        for node in &self.cluster.nodes {
            if self.in_doubt.contains(node) || !self.orders.rejects_repeats {
                self.orders.submit_request(Task::Add(*node), None, out);
            }
        }
    }

    /// Excludes the nodes whose membership is still in doubt from the final reads and the
    /// convergence check, and records that. They keep running, because they may be voters.
    pub(in crate::coordinator) fn leave_out_doubtful_members(&mut self, out: &mut EffectQueue) {
        let doubtful = &self.living_members() & &self.in_doubt;
        if doubtful.is_empty() {
            return;
        }
        self.cluster.nodes.retain(|node| !doubtful.contains(node));
        let message = format!(
            "the final reads omit {}, whose membership is unknown: adding a node also fails if it \
             is already a member",
            NodeSet::nodes(doubtful)
        );
        out.print_progress(|| message.clone());
        let finding = if self.living_members().is_empty() {
            Finding::new(FindingKind::NotExercised, message)
        } else {
            let mut finding = Finding::new(FindingKind::NotRecovered, message);
            finding.waived = true;
            finding
        };
        out.record(fault_log::finding(&finding.named("membership-unknown")));
    }

    /// Starts transferring leadership to `node`. A system that rejects repeated requests may reject
    /// every attempt, so its transfer is abandoned early.
    pub(in crate::coordinator) fn transfer_leadership(
        &mut self,
        node: Node,
        out: &mut EffectQueue,
    ) {
        self.is_rotating = true;
        if self.orders.rejects_repeats {
            self.orders.submit_optional_transfer(node, out);
        } else {
            self.orders.submit_request(Task::Transfer(node), None, out);
        }
    }

    /// Returns whether the fault plan can change the membership.
    pub(in crate::coordinator) fn changes_members(&self) -> bool {
        self.plan.changes_members()
    }

    /// Returns whether no fault command, membership change or leadership transfer is in progress.
    pub(in crate::coordinator) fn has_no_pending_requests(&self) -> bool {
        self.is_idle() && self.orders.has_finished_requests_of(None)
    }

    /// Returns whether the last attempt to restore the cluster's membership succeeded.
    pub(in crate::coordinator) fn is_membership_restored(&self) -> bool {
        self.has_no_pending_requests() && !self.restore_failed
    }

    /// Returns the number of successful membership and leadership requests, a measure of progress.
    pub(in crate::coordinator) fn successful_requests(&self) -> u64 {
        self.counts.done
    }

    pub(in crate::coordinator) fn on_request_timer(
        &mut self,
        order: (u64, u64),
        out: &mut EffectQueue,
    ) {
        if let Some(concluded) = self.orders.on_timer(order, out) {
            self.on_request_finished(concluded, out);
        }
    }

    pub(in crate::coordinator) fn on_members_response(
        &mut self,
        order: (u64, u64),
        members: &[Member],
        out: &mut EffectQueue,
    ) {
        if let Some(concluded) = self.orders.on_members_response(order, members, out) {
            self.on_request_finished(concluded, out);
        }
    }

    pub(in crate::coordinator) fn on_request_reply(
        &mut self,
        request: u64,
        reply: Reply,
        out: &mut EffectQueue,
    ) {
        if let Some(concluded) = self.orders.on_reply(request, reply, out) {
            self.on_request_finished(concluded, out);
        }
    }

    /// Handles a membership or leadership request that succeeded or was abandoned.
    pub(super) fn on_request_finished(
        &mut self,
        concluded: FinishedRequest,
        out: &mut EffectQueue,
    ) {
        self.update_doubts(&concluded);
        let FinishedRequest { task, fault, done, of_leader, .. } = concluded;
        if fault.is_some() {
            out.print_progress(|| format!("{task}: {}", if done { "done" } else { "given up" }));
        }
        self.counts.done += u64::from(done);
        match fault {
            Some(_) => self.counts.count_outcome(task, done, of_leader),
            None => self.restore_failed |= !done,
        }
        let change = match (task, done) {
            (Task::Retire(node), true) => {
                self.on_node_left(node, out);
                Some(Membership::Retired(node))
            }
            (Task::Remove(node), true) => Some(Membership::Left(node)),
            (Task::Remove(node) | Task::Retire(node), false) => {
                // The removal may or may not have happened. Treat the node as a member, so that
                // recovery adds it again.
                self.cluster.gone.remove(&node);
                self.cluster.nodes.insert(node);
                Some(Membership::Stays(node))
            }
            _ => None,
        };
        if let Some(change) = change {
            out.push(Effect::Membership(change));
        }
        if let Some(fault) = fault.filter(|_| self.orders.has_finished_requests_of(fault)) {
            self.sequence.on_membership_change_finished(fault);
        }
        let Some(index) = self.open.iter().position(|open| Some(open.id) == fault) else { return };
        let open = &mut self.open[index];
        open.done += usize::from(done);
        if done && !open.took_effect {
            open.took_effect = true;
            out.record(fault_log::took_effect(open.id));
        }
        if self.orders.has_finished_requests_of(fault) {
            let OpenFault { id, action, done, .. } = self.open.remove(index);
            let observed = format!("{done} of {} orders carried out", Task::of(&action).len());
            out.record(fault_log::healed(id, done > 0, &observed));
            // A transfer to a node that is away must not keep the majority from serving for long.
            if done > 0 && matches!(action, Action::Transfer(_)) {
                self.renew_failover(out);
            }
        }
    }

    /// Handles a node's permanent departure from the cluster. A fault that stopped this node ends,
    /// unless other nodes that it stopped are still down.
    fn on_node_left(&mut self, node: Node, out: &mut EffectQueue) {
        self.retired.insert(node);
        self.cluster.down.remove(&node);
        let down = &self.cluster.down;
        let is_over = |open: &mut OpenFault| match &open.action {
            Action::Shutdown(_, nodes) => nodes.contains(&node) && nodes.is_disjoint(down),
            _ => false,
        };
        for OpenFault { id, took_effect, .. } in self.open.extract_if(.., is_over) {
            let observed = "its nodes are no members any more";
            out.record(fault_log::healed_with(
                id,
                took_effect,
                observed,
                Some(Observation::NodesLeft),
            ));
        }
    }

    /// Returns labelled outcome counts of membership and leadership requests. Empty if the plan has
    /// no membership faults.
    pub(in crate::coordinator) fn request_counts(&self) -> Vec<(&'static str, u64)> {
        if !self.plan.kinds().0.contains(&FaultKind::Membership) {
            return Vec::new();
        }
        let counts = &self.counts;
        vec![
            ("servers added", counts.added),
            ("servers removed", counts.removed),
            ("leaders removed", counts.leaders_removed),
            ("servers removed and left running", counts.left_running),
            ("changes of membership given up", counts.given_up),
            ("leaderships handed over", counts.handed_over),
            ("leaderships not handed over", counts.not_handed_over),
        ]
    }
}

impl RequestCounts {
    fn count_outcome(&mut self, task: Task, done: bool, of_leader: bool) {
        let count = match (task, done) {
            (Task::Transfer(_), true) => &mut self.handed_over,
            (Task::Transfer(_), false) => &mut self.not_handed_over,
            (_, false) => &mut self.given_up,
            (Task::Add(_), true) => &mut self.added,
            (Task::Remove(_) | Task::Retire(_), true) => {
                self.leaders_removed += u64::from(of_leader);
                self.left_running += u64::from(matches!(task, Task::Remove(_)));
                &mut self.removed
            }
        };
        *count += 1;
    }
}
