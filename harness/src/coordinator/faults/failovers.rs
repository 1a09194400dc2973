//! Observes the [failovers](Failover) of a live run, and decides during which of them the remaining
//! majority must serve.
//!
//! Any action ends a failover, and the next one begins once the action is complete.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rashomon_nemesis::internal::language::action::Resolved;
use rashomon_nemesis::{Action, Direction, Grudge, LinkFault, Node, NodeFault, Part, Shutdown};

use super::{FaultCommand, FaultScheduler, HealAction, OpenFault};
use crate::coordinator::clients::Completion;
use crate::coordinator::machine::EffectQueue;
use crate::events::failover::Failover;
use crate::operation::entry::nanoseconds;
use crate::system::membership::Task;

/// The time in which a store that is serving answers the first write that proves it.
const PROMPT_PROOF: Duration = Duration::from_secs(1);

/// The step number of a fault that is not part of the plan.
const NO_STEP: usize = usize::MAX;

/// The reason why a majority must serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::coordinator) enum Obligation {
    /// The store claims to survive the loss of any minority.
    Claimed,
    /// The same majority served alone at this time.
    ServedAt(u64),
}

/// A way to take nodes away. The first is the least disruptive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Removal {
    Cut,
    Hold,
    Pause,
    Kill,
}

/// A majority that has served while all other members were lost.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Precedent {
    lost: BTreeSet<Node>,
    majority: BTreeSet<Node>,
    is_partition: bool,
}

#[derive(Clone, Debug, Default)]
pub(in crate::coordinator) struct Failovers {
    pub(in crate::coordinator) current: Option<Failover>,
    /// Whether the other nodes of the current failover have been running and fully connected throughout.
    is_healthy: bool,
    /// The time at which one of those nodes acknowledged a write that [proves](Self::proof_begins) it.
    pub(in crate::coordinator) survived: Option<u64>,
    /// The time in which the store notices a loss.
    pub(in crate::coordinator) election_time: u64,
    /// Set while those nodes must serve, and have not done so yet.
    pub(in crate::coordinator) obligation: Option<Obligation>,
    /// Whether a healthy majority can have an obligation.
    pub(in crate::coordinator) is_enforced: bool,
    pub(in crate::coordinator) claims_any_minority: bool,
    /// Whether some client chooses its nodes itself, so that it may never try the majority.
    pub(in crate::coordinator) has_unknown_routes: bool,
    /// Whether some threads of a paused node may go on serving or sending heartbeats. A pause then sets no
    /// precedent or obligation, and the final step does not use it.
    pub(in crate::coordinator) has_partial_pauses: bool,
    /// Whether the members were in doubt when the current failover began.
    is_during_change: bool,
    /// The nodes that have acknowledged a write, each with whether it has done so since the latest heal.
    has_written: BTreeMap<Node, bool>,
    /// The nodes that are down after a graceful stop, in which they could hand over their duties.
    stopped: BTreeSet<Node>,
    /// The latest time of each precedent.
    precedents: BTreeMap<Precedent, u64>,
    /// Whether a majority has served after the loss of a known leader.
    has_replaced_leader: bool,
    /// The longest time that a healthy majority has taken to serve.
    pub(in crate::coordinator) longest_outage: u64,
    /// Whether there has been a fault whose effects may outlast it, such as damage to a file.
    has_lasting_fault: bool,
    /// The best way to take nodes away, among the faults that have taken effect.
    removal: Option<Removal>,
}

impl Failovers {
    pub(super) fn on_injected(&mut self, action: &Action) {
        if let Action::Shutdown(Shutdown::Stop, nodes) = action {
            self.stopped.extend(nodes);
        }
        self.has_lasting_fault |= match action {
            Action::Node(fault, _) => !matches!(fault, NodeFault::Pause | NodeFault::SlowCpu(_)),
            action => matches!(action, Action::File(..)),
        };
    }

    /// Notes that a fault has ended which `action` injected, and which has taken effect.
    pub(super) fn on_effective_fault(&mut self, action: &Action) {
        let removal = match action {
            Action::Link(LinkFault::Cut, _) => Removal::Cut,
            Action::Link(LinkFault::Hold, _) => Removal::Hold,
            Action::Node(NodeFault::Pause, _) if !self.has_partial_pauses => Removal::Pause,
            Action::Shutdown(Shutdown::Kill, _) => Removal::Kill,
            _ => return,
        };
        self.removal = Some(self.removal.map_or(removal, |known| known.min(removal)));
    }

    pub(super) fn on_election(&mut self, leader: Node, now: u64) {
        if let Some(failover) =
            self.current.as_mut().filter(|current| !current.lost.contains(&leader))
        {
            failover.elected.get_or_insert(now);
        }
    }

    /// Returns the time from which a write shows that the store has survived `failover`. It may serve
    /// earlier ones only because it has not noticed the loss.
    pub(in crate::coordinator) fn proof_begins(&self, failover: &Failover) -> u64 {
        let noticed = failover.from.saturating_add(self.election_time);
        // The first leader that is seen may have been elected before the loss.
        failover.leader.and(failover.elected).map_or(noticed, |elected| elected.min(noticed))
    }

    pub(super) fn on_heal(&mut self, action: &Action) {
        self.has_written.values_mut().for_each(|has_written| *has_written = false);
        if let Action::Restart(nodes) = action {
            self.stopped.retain(|node| !nodes.contains(node));
        }
    }

    /// Forgets the precedents, because an admin action may have changed which nodes the store needs.
    pub(super) fn on_admin_action(&mut self) {
        self.precedents.clear();
    }

    /// Returns the latest time at which `node` was part of a majority that served alone.
    pub(in crate::coordinator) fn last_needed(&self, node: Node) -> Option<u64> {
        let own =
            self.precedents.iter().filter(|(precedent, _)| precedent.majority.contains(&node));
        own.map(|(_, time)| *time).max()
    }

    /// Returns the minorities without which the others have served.
    pub(in crate::coordinator) fn survived_losses(&self) -> impl Iterator<Item = &BTreeSet<Node>> {
        self.precedents.keys().map(|precedent| &precedent.lost)
    }
}

impl FaultScheduler {
    /// Returns the members that count towards a majority.
    pub(in crate::coordinator) fn counted_members(&self) -> BTreeSet<Node> {
        &self.cluster.nodes - &self.tracker.roles.spared
    }

    /// Returns the leader, if a node has claimed leadership in the latest poll.
    pub(in crate::coordinator) fn leader(&self) -> Option<Node> {
        self.cluster.leader
    }

    /// Begins a failover if a minority is lost, and none is in progress.
    pub(super) fn begin_failover(&mut self, now: u64) {
        let has_faults = !self.open.is_empty() || !self.cluster.down.is_empty();
        if !self.is_live || !has_faults || self.failovers.current.is_some() {
            return;
        }
        let paused = self.active.faults_affecting(Part::Process);
        let is_stopped = |node: &Node| {
            self.cluster.down.contains(node)
                || self.lost.contains(node)
                || paused.contains(*node, NodeFault::Pause)
        };
        let nodes = self.possible_members();
        let running: BTreeSet<Node> =
            nodes.iter().copied().filter(|node| !is_stopped(node)).collect();
        let mut blocked = Grudge::default();
        let mut impaired = Grudge::default();
        let mut has_other_faults = false;
        for fault in &self.open {
            match &fault.action {
                Action::Link(fault, links) if fault.blocks_all_messages() => blocked.extend(links),
                Action::Link(_, links) => impaired.extend(links),
                Action::Shutdown(..) | Action::Add(_) | Action::Remove(_) | Action::Retire(_) => {}
                Action::Node(NodeFault::Pause, _) if !self.failovers.has_partial_pauses => {}
                _ => has_other_faults = true,
            }
        }
        let Some(lost) = lost_minority(&self.possible_voters(), &running, &blocked) else { return };
        let others = &nodes - &lost;
        // It does not matter what else happens to the links of a node that is lost.
        has_other_faults |=
            impaired.links().any(|(from, to)| others.contains(&from) && others.contains(&to));
        self.failovers.is_during_change = !self.doubtful_voters().is_empty();
        let is_isolated = |from: Node, to: Node| {
            let should_be_blocked = !others.contains(&from);
            blocked.contains(from, to) == should_be_blocked
                && blocked.contains(to, from) == should_be_blocked
        };
        self.failovers.is_healthy = !has_other_faults
            && others.is_subset(&running)
            && running.iter().all(|from| others.iter().all(|to| is_isolated(*from, *to)));
        let is_partition = !lost.is_disjoint(&running);
        self.failovers.obligation =
            self.obligation(&lost, is_partition).filter(|_| self.failovers.is_healthy);
        let leader = self.last_leader.map(|leader| leader.node);
        self.failovers.current =
            Some(Failover { lost, is_partition, from: now, leader, ..Failover::default() });
        self.note_disturbances();
    }

    /// Begins the current failover anew, because what has disturbed its majority is over. Without the claim,
    /// a transfer must not pass for a failover that the store has made by itself.
    pub(super) fn renew_failover(&mut self, out: &mut EffectQueue) {
        if self.failovers.claims_any_minority {
            self.end_failover(out);
            self.begin_failover(out.now);
        }
    }

    /// Ends and records the current failover, if there is one. It may set a precedent.
    pub(super) fn end_failover(&mut self, out: &mut EffectQueue) {
        self.failovers.obligation = None;
        let survived = self.failovers.survived.take();
        let Some(failover) = self.failovers.current.take() else { return };
        if failover.from < out.now {
            out.record(Failover { to: out.now, ..failover.clone() }.to_entry());
        }
        if let Some(time) = survived
            && self.failovers.is_healthy
            && !self.failovers.is_during_change
            && self.was_loss_abrupt(&failover)
        {
            self.failovers.has_replaced_leader |= failover.has_lost_leader();
            let Failover { lost, is_partition, .. } = failover;
            let majority = &self.counted_members() - &lost;
            self.failovers.precedents.insert(Precedent { lost, majority, is_partition }, time);
        }
    }

    /// Returns whether the open faults have really taken out the nodes of `failover`, and without notice.
    fn was_loss_abrupt(&self, failover: &Failover) -> bool {
        let is_link = |fault: &OpenFault| matches!(fault.action, Action::Link(..));
        // The final step's cuts are too short for a poll, but their kind has taken effect before.
        let is_cut =
            self.is_over || self.open.iter().any(|fault| is_link(fault) && fault.took_effect);
        self.failovers.stopped.is_disjoint(&failover.lost)
            && self.open.iter().all(|fault| is_link(fault) || fault.took_effect)
            && (is_cut || !failover.is_partition)
    }

    /// Relieves the majority if a custom fault, admin action, crash point or transfer may disturb it.
    pub(in crate::coordinator) fn note_disturbances(&mut self) {
        if self.has_custom_faults()
            || self.directives.is_acting()
            || self.orders.pending_tasks().any(|task| matches!(task, Task::Transfer(_)))
        {
            self.failovers.is_healthy = false;
            self.failovers.obligation = None;
        }
    }

    /// Returns whether any majority can have an obligation.
    fn can_oblige(&self) -> bool {
        let failovers = &self.failovers;
        failovers.is_enforced && !failovers.has_unknown_routes && !failovers.has_lasting_fault
    }

    /// Returns why no minority could be taken away, and what to do about it.
    pub(in crate::coordinator) fn why_none_is_taken_away(&self) -> &'static str {
        let failovers = &self.failovers;
        if failovers.has_unknown_routes {
            "the clients choose their own nodes, so they may never try the majority"
        } else if failovers.has_lasting_fault {
            "a fault of a clock, disk, file or memory may still have effects; also run without such faults"
        } else if failovers.removal.is_none() {
            "no cut, pause or kill has taken effect; add one to the faults"
        } else if !failovers.claims_any_minority {
            "the store does not claim to survive any minority (survives_minority)"
        } else {
            "a change of members was abandoned, and the others may not be a majority; see why it \
             failed in the nodes' logs"
        }
    }

    /// Returns why the other members must serve without `lost`, if they must.
    fn obligation(&self, lost: &BTreeSet<Node>, is_partition: bool) -> Option<Obligation> {
        let failovers = &self.failovers;
        if !self.can_oblige() || !self.has_quorum_without(lost) {
            return None;
        }
        if failovers.claims_any_minority {
            return Some(Obligation::Claimed);
        }
        // A precedent holds only for the same members.
        if !self.doubtful_voters().is_empty() {
            return None;
        }
        // A store that moves its leader only on request may have served while these nodes followed.
        let loses_leader = self.last_leader.is_some_and(|leader| lost.contains(&leader.node));
        if loses_leader && !failovers.has_replaced_leader {
            return None;
        }
        // A store with a dynamic quorum counts a node only once it has rejoined. The final step waits for that.
        let has_rejoined =
            |(node, has_written): (&Node, &bool)| *has_written || lost.contains(node);
        if self.last_leader.is_none()
            && !self.is_over
            && !failovers.has_written.iter().all(has_rejoined)
        {
            return None;
        }
        let served_at = |is_partition: bool| {
            let majority = &self.counted_members() - lost;
            failovers.precedents.get(&Precedent { lost: lost.clone(), majority, is_partition })
        };
        // A node that is only cut off may still have served a client that chooses its own node.
        let latest = served_at(false).max(served_at(true).filter(|_| is_partition));
        latest.copied().map(Obligation::ServedAt)
    }

    /// Handles an operation that `node` has answered successfully at the time `now`.
    pub(in crate::coordinator) fn note_service(
        &mut self,
        completion: &Completion,
        node: Node,
        now: u64,
    ) {
        let failovers = &mut self.failovers;
        if !completion.is_write || !self.is_live {
            return;
        }
        failovers.has_written.insert(node, true);
        let is_by_majority = |failover: &&Failover| {
            completion.invoked_at >= failover.from && !failover.lost.contains(&node)
        };
        let Some(failover) = failovers.current.as_ref().filter(is_by_majority) else { return };
        if failovers.survived.is_none() && completion.invoked_at >= failovers.proof_begins(failover)
        {
            let is_late = now > failovers.proof_begins(failover) + nanoseconds(PROMPT_PROOF);
            failovers.survived = Some(now);
            failovers.obligation = None;
            // An earlier write then came before the store noticed its loss, and the outage after it.
            if let Some(failover) = failovers.current.as_mut().filter(|_| is_late) {
                failover.served = None;
            }
        }
        if let Some(failover) = failovers.current.as_mut().filter(|it| it.served.is_none()) {
            failover.served = Some(now);
            if failovers.is_healthy {
                failovers.longest_outage = failovers.longest_outage.max(failover.outage());
            }
        }
    }

    /// Returns whether `nodes` can be [taken away](Self::take_away), so that the others must serve.
    pub(in crate::coordinator) fn can_take_away(&self, nodes: &BTreeSet<Node>) -> bool {
        let Some(removal) = self.failovers.removal else { return false };
        self.obligation(nodes, matches!(removal, Removal::Cut | Removal::Hold)).is_some()
    }

    /// Takes `nodes` away from a healed cluster, with a kind of fault that the run has used.
    pub(in crate::coordinator) fn take_away(
        &mut self,
        nodes: BTreeSet<Node>,
        out: &mut EffectQueue,
    ) {
        let others = &self.possible_members() - &nodes;
        let links = Grudge::between(&nodes, &others, Direction::Both);
        let action = match self.failovers.removal {
            Some(Removal::Cut) | None => Action::Link(LinkFault::Cut, links),
            Some(Removal::Hold) => Action::Link(LinkFault::Hold, links),
            Some(Removal::Pause) => Action::Node(NodeFault::Pause, nodes),
            Some(Removal::Kill) => Action::Shutdown(Shutdown::Kill, nodes),
        };
        let leader = self.cluster.leader;
        let resolved = Resolved { asked: action.fault(), action, leader, stand_in: None };
        self.start_injection(NO_STEP, resolved, out);
    }

    /// Heals the fault of [`Self::take_away`].
    pub(in crate::coordinator) fn bring_back(&mut self, out: &mut EffectQueue) {
        self.commands.push_back(FaultCommand::Heal(match self.failovers.removal {
            Some(Removal::Cut | Removal::Hold) | None => HealAction::Heal,
            Some(Removal::Pause) => HealAction::Cure(Part::Process),
            Some(Removal::Kill) => HealAction::Restart,
        }));
        self.start_next_command(out);
    }
}

/// Returns the `members` that are not `running`, or cannot reach a majority past the `blocked` links, if
/// they are a minority. The others can then elect a leader.
fn lost_minority(
    members: &BTreeSet<Node>,
    running: &BTreeSet<Node>,
    blocked: &Grudge,
) -> Option<BTreeSet<Node>> {
    let reaches_majority = |node: Node| {
        let reachable = members.intersection(running).filter(|to| !blocked.contains(node, **to));
        running.contains(&node) && 2 * reachable.count() > members.len()
    };
    let lost: BTreeSet<Node> =
        members.iter().copied().filter(|node| !reaches_majority(*node)).collect();
    (!lost.is_empty() && 2 * lost.len() < members.len()).then_some(lost)
}

#[cfg(test)]
mod tests {
    use rashomon_nemesis::{Grudge, Node};

    use super::*;

    #[test]
    fn a_failover_is_expected_only_if_a_majority_remains() {
        for (size, tolerated) in [(1, 0), (2, 0), (3, 1), (4, 1), (5, 2), (6, 2)] {
            for count in 1..=size {
                let members: BTreeSet<Node> = Node::first(size).collect();
                let running = &members - &Node::first(count).collect();
                let lost = lost_minority(&members, &running, &Grudge::default());
                assert_eq!(lost.is_some(), count <= tolerated, "{count} of {size}");
            }
        }
    }
}
