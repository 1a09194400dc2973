//! Checks whether the nodes of a built-in store have converged, by comparing their status reports.
//! Used both with real processes and in simulation.

use std::hash::{DefaultHasher, Hash, Hasher};

use rashomon_harness::internal::results::obstacle::Obstacle;
use rashomon_harness::internal::system::membership::Member;
use rashomon_harness::system::Unsettled;
use rashomon_nemesis::Node;
use rashomon_stores::replica::{NodeId, Role, Status};

/// Checks that every node has reported its status, and that all agree on the leader, the commit
/// index and the data.
///
/// # Errors
/// Describes the first difference.
pub fn agree(statuses: &[(Node, Option<Status>)]) -> Result<(), Unsettled> {
    let Some(why) = first_difference(statuses) else { return Ok(()) };
    let all_answer = statuses.iter().all(|(_, status)| status.is_some());
    let kind = if all_answer { Obstacle::Disagreement } else { Obstacle::Unavailable };
    Err(Unsettled { kind, why, state: progress_hash(statuses) })
}

fn first_difference(statuses: &[(Node, Option<Status>)]) -> Option<String> {
    let mut first: Option<(Node, &Status)> = None;
    for (node, status) in statuses {
        let Some(status) = status else { return Some(format!("{node} does not answer")) };
        if status.applied_index != status.commit_index {
            return Some(format!("{node} has not applied all committed entries"));
        }
        // After all nodes restart, their statuses are equal long before they relearn the commit
        // index, so equality alone does not show convergence.
        if status.commit_index < status.last_index {
            return Some(format!("{node} has log entries beyond its commit index"));
        }
        let Some((other, reference)) = &first else {
            first = Some((*node, status));
            continue;
        };
        if (status.term, status.leader) != (reference.term, reference.leader) {
            return Some(format!("{other} and {node} do not agree on which node leads"));
        }
        if status.commit_index != reference.commit_index {
            return Some(format!("{other} and {node} have different commit indices"));
        }
        if status.digest != reference.digest {
            return Some(format!("{other} and {node} do not have the same data"));
        }
    }
    None
}

/// Returns a hash of the nodes' applied state, for detecting progress. It ignores terms and
/// leaders, because elections alone are not progress.
pub fn progress_hash(statuses: &[(Node, Option<Status>)]) -> u64 {
    let mut hasher = DefaultHasher::new();
    for (node, status) in statuses {
        let applied = status.as_ref().map(|status| (status.applied_index, status.digest));
        (node.0, applied).hash(&mut hasher);
    }
    hasher.finish()
}

/// Converts a node's status into its view of the cluster membership.
pub fn member(status: Status, damaged: bool) -> Member {
    let nodes = |ids: Vec<NodeId>| ids.into_iter().map(|id| Node(id.0)).collect();
    Member {
        node: Node(status.id.0),
        leads: (status.role != Role::Peer).then_some(status.role == Role::Leader),
        term: status.term,
        voters: nodes(status.voters),
        learners: nodes(status.learners),
        damaged,
    }
}
