//! Whether the nodes of a store agree, by what they say of themselves: of live and simulated ones alike.

use std::hash::{DefaultHasher, Hash, Hasher};

use rashomon_harness::run::orders::Member;
use rashomon_harness::system::Unsettled;
use rashomon_nemesis::Node;
use rashomon_stores::replica::{NodeId, Role, Status};

/// Whether every node says something of itself and all say the same, or what is still missing.
///
/// # Errors
/// What is missing.
pub fn agree(statuses: &[(Node, Option<Status>)]) -> Result<(), Unsettled> {
    difference(statuses).map_or(Ok(()), |why| Err(Unsettled { why, state: state(statuses) }))
}

fn difference(statuses: &[(Node, Option<Status>)]) -> Option<String> {
    let mut first: Option<(Node, &Status)> = None;
    for (node, status) in statuses {
        let Some(status) = status else { return Some(format!("{node} does not answer")) };
        if status.applied_index != status.commit_index {
            return Some(format!("{node} has not applied all that is committed"));
        }
        // Nodes that have all started again are alike long before they know what was committed.
        if status.commit_index < status.last_index {
            return Some(format!("{node} has entries that it does not know to be committed"));
        }
        let Some((other, known)) = &first else {
            first = Some((*node, status));
            continue;
        };
        if (status.term, status.leader) != (known.term, known.leader) {
            return Some(format!("{other} and {node} do not agree on which node leads"));
        }
        if status.commit_index != known.commit_index {
            return Some(format!("{other} and {node} have not committed the same"));
        }
        if status.digest != known.digest {
            return Some(format!("{other} and {node} do not have the same data"));
        }
    }
    None
}

/// A digest of what the nodes have. Elections change nothing of it: a store that only elects makes no
/// progress.
pub fn state(statuses: &[(Node, Option<Status>)]) -> u64 {
    let mut hasher = DefaultHasher::new();
    for (node, status) in statuses {
        let has = status.as_ref().map(|status| (status.applied_index, status.digest));
        (node.0, has).hash(&mut hasher);
    }
    hasher.finish()
}

/// What a node says of the members.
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
