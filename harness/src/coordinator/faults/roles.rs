//! Tracks the state from which selectors such as `victim` and `stalest` are resolved.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_nemesis::internal::language::fault::Fault;
use rashomon_nemesis::internal::language::nodes::NodeSet;
use rashomon_nemesis::internal::language::role::Roles;
use rashomon_nemesis::{Action, Grudge, LinkFault, Node, NodeFault, Part};

use super::FaultScheduler;

#[derive(Clone, Debug, Default)]
pub(super) struct RoleTracker {
    pub(super) roles: Roles,
    /// Number of writes that have succeeded since the missed writes were last counted.
    pub(super) new_writes: u64,
    /// The nodes that the active partitions cut off.
    cut_off: BTreeSet<Node>,
}

impl FaultScheduler {
    /// Keeps selectors and random faults away from `nodes`.
    pub(in crate::coordinator) fn spare(&mut self, nodes: BTreeSet<Node>) {
        self.tracker.roles.spared = nodes;
    }

    /// Keeps a random `fault` that names nodes, such as a rolling restart, away from spared nodes.
    pub(super) fn avoid_spared_nodes(&self, fault: &mut Fault) {
        let spared = &self.tracker.roles.spared;
        if !spared.is_empty() && self.plan.explicit_schedule().is_none() {
            fault.renumber(&(&self.cluster.nodes - spared));
        }
    }

    /// Resolves the selectors `nodes` of step `number` among `candidates`.
    pub(super) fn resolve_nodes(
        &mut self,
        number: usize,
        nodes: &NodeSet,
        candidates: BTreeSet<Node>,
    ) -> BTreeSet<Node> {
        self.count_missed_writes();
        let state = (&self.cluster, &self.tracker.roles);
        nodes.resolve_with(candidates, state, &mut self.plan.rng(number))
    }

    /// Charges the latest writes to the nodes that are out of service. A node that is in service is
    /// assumed to catch up by one missed write for each new one.
    pub(super) fn count_missed_writes(&mut self) {
        let RoleTracker { roles, new_writes, cut_off } = &mut self.tracker;
        let (writes, faults) =
            (std::mem::take(new_writes), self.active.faults_affecting(Part::Process));
        for node in &self.cluster.nodes {
            let is_out = self.cluster.down.contains(node)
                || cut_off.contains(node)
                || faults.contains(*node, NodeFault::Pause);
            let missed = roles.missed_writes.entry(*node).or_default();
            *missed = if is_out { *missed + writes } else { missed.saturating_sub(writes) };
        }
    }
}

impl RoleTracker {
    /// Records that a step performs `action`.
    pub(super) fn on_action(&mut self, action: &Action) {
        match action {
            Action::Link(fault, links) => {
                let is_exposed = |node| !self.roles.spared.contains(&node);
                let links = links.links().filter(|link| is_exposed(link.0) && is_exposed(link.1));
                self.roles.victims = most_affected(&links.collect());
                if matches!(fault, LinkFault::Cut | LinkFault::Hold) {
                    self.cut_off.extend(&self.roles.victims);
                }
            }
            Action::Heal => self.cut_off.clear(),
            Action::Cure(_) => {}
            Action::Shutdown(_, nodes)
            | Action::Restart(nodes)
            | Action::Add(nodes)
            | Action::Remove(nodes)
            | Action::Retire(nodes)
            | Action::Transfer(nodes)
            | Action::Node(_, nodes)
            | Action::File(_, nodes) => self.roles.victims.clone_from(nodes),
        }
    }
}

/// Returns the nodes with the most `links`, which are the smaller side of a partition.
fn most_affected(links: &Grudge) -> BTreeSet<Node> {
    let mut counts: BTreeMap<Node, usize> = BTreeMap::new();
    links.links().flat_map(<[Node; 2]>::from).for_each(|it| *counts.entry(it).or_default() += 1);
    let most = counts.values().max().copied();
    counts.into_iter().filter(|(_, count)| Some(*count) == most).map(|(node, _)| node).collect()
}
