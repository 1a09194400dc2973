//! The memberships that may be in force while changes are pending, or after they were abandoned.
//!
//! Each has all the certain voters, and any of the doubtful ones. Nodes that are a majority of each
//! are also a quorum of every joint configuration between them.

use std::collections::BTreeSet;

use rashomon_nemesis::Node;
use rashomon_nemesis::internal::language::nodes::Cluster;

use super::FaultScheduler;
use crate::coordinator::orders::FinishedRequest;
use crate::system::membership::Task;

impl FaultScheduler {
    /// Returns the nodes that may or may not vote.
    pub(in crate::coordinator) fn doubtful_voters(&self) -> BTreeSet<Node> {
        let changed = self.orders.pending_tasks().filter_map(|task| match task {
            Task::Add(node) | Task::Remove(node) | Task::Retire(node) => Some(node),
            Task::Transfer(_) => None,
        });
        changed.chain(self.in_doubt.iter().copied()).collect()
    }

    /// Notes what the end of a request shows about the membership of its node.
    pub(super) fn update_doubts(&mut self, finished: &FinishedRequest) {
        let (Task::Add(node) | Task::Remove(node) | Task::Retire(node)) = finished.task else {
            return;
        };
        let is_addition = matches!(finished.task, Task::Add(_));
        let is_leaving = self.orders.pending_tasks().any(|task| is_removal_of(task, node));
        let has_left = self.cluster.gone.contains(&node) && !is_leaving;
        let is_certain = match (is_addition, finished.done) {
            (true, true) => true,
            (true, false) => has_left && self.is_library,
            (false, true) if self.is_library => true,
            (false, false) if finished.may_have_applied => false,
            (false, _) => return,
        };
        if is_certain {
            self.in_doubt.remove(&node);
        } else {
            self.in_doubt.insert(node);
        }
    }

    /// Returns the nodes that are members, or may still be and are not retired.
    pub(super) fn possible_members(&self) -> BTreeSet<Node> {
        &self.cluster.nodes | &(&self.doubtful_voters() - &self.retired)
    }

    /// Returns those of them that count towards a majority.
    pub(super) fn possible_voters(&self) -> BTreeSet<Node> {
        &self.possible_members() - &self.tracker.roles.spared
    }

    /// Returns the members that clients can rely on reaching.
    pub(in crate::coordinator) fn certain_members(&self) -> BTreeSet<Node> {
        &self.living_members() - &self.doubtful_voters()
    }

    /// Returns whether the nodes other than `lost` are a majority of each possible membership.
    pub(super) fn has_quorum_without(&self, lost: &BTreeSet<Node>) -> bool {
        let doubtful = self.doubtful_voters();
        let certain = &self.counted_members() - &doubtful;
        let smallest = Cluster::MIN_MEMBERS.min(self.initial_size.into());
        is_majority_of_each(&certain, &doubtful, smallest, &self.unhealthy(lost))
    }

    /// Returns the nodes that must serve without `lost`.
    pub(in crate::coordinator) fn healthy_voters(&self, lost: &BTreeSet<Node>) -> BTreeSet<Node> {
        &self.possible_voters() - &self.unhealthy(lost)
    }

    /// Returns the `lost` nodes, and those that a change may have stopped or not started yet.
    fn unhealthy(&self, lost: &BTreeSet<Node>) -> BTreeSet<Node> {
        match self.is_library {
            true => lost.clone(),
            false => lost | &self.doubtful_voters(),
        }
    }
}

fn is_removal_of(task: Task, node: Node) -> bool {
    task == Task::Remove(node) || task == Task::Retire(node)
}

/// Returns whether the `unhealthy` nodes are a minority of each membership that has the `certain` voters,
/// any of the `doubtful` ones, and at least `smallest` in all.
fn is_majority_of_each(
    certain: &BTreeSet<Node>,
    doubtful: &BTreeSet<Node>,
    smallest: usize,
    unhealthy: &BTreeSet<Node>,
) -> bool {
    // The worst membership has all unhealthy nodes, and as few others as it can.
    let worst = certain | &(doubtful & unhealthy);
    let size = worst.len().max(smallest.min(certain.len() + doubtful.len()));
    2 * worst.intersection(unhealthy).count() < size
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(bits: u16) -> BTreeSet<Node> {
        Node::first(6).filter(|node| bits >> (node.0 - 1) & 1 == 1).collect()
    }

    #[test]
    fn the_worst_membership_decides_for_all() {
        for (size, certain_count) in (3..=6).flat_map(|size| (0..=size).map(move |n| (size, n))) {
            let certain = nodes((1 << certain_count) - 1);
            let doubtful = &nodes((1 << size) - 1) - &certain;
            for unhealthy in (0..1 << size).map(nodes) {
                let expected = (0..1 << size)
                    .map(nodes)
                    .filter(|members| members.is_superset(&certain) && members.len() >= 3)
                    .all(|members| 2 * (&members - &unhealthy).len() > members.len());
                let found = is_majority_of_each(&certain, &doubtful, 3, &unhealthy);
                assert_eq!(found, expected, "{certain:?}, {doubtful:?} without {unhealthy:?}");
            }
        }
    }
}
