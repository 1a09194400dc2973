//! Invariant: a proposer acts only on responses from a real quorum. Proposing a state, choosing it
//! and erasing a tombstone each require enough responses from the acceptors of the ballot's
//! configuration. Responses from other nodes must not count, because a removed node may still hold
//! values that have since been deleted.
//!
//! Lamport, *The Part-Time Parliament* (1998), condition B2. For tombstones, which require all
//! members, see Rystsov, *CASPaxos* (2018), §3.1.

use super::configurations::AdoptedConfigurations;
use crate::kv::Key;
use crate::paxos::membership::Configuration;
use crate::paxos::message::Ballot;
use crate::replica::NodeId;
use crate::replica::node_collections::NodeSet;
use crate::witness::InvariantViolation;

/// Identifies a proposal by its proposer, key and ballot.
type ProposalId<'a> = (NodeId, &'a Key, Ballot);

/// Checks that the promises from the nodes in `by` form a prepare quorum.
pub(super) fn check_prepare_quorum(
    known: &AdoptedConfigurations,
    proposal: ProposalId<'_>,
    by: &[NodeId],
) -> Result<(), InvariantViolation> {
    check_responders(known, proposal, by, "promises", |configuration| {
        configuration.is_prepare_quorum(by.iter())
    })
}

/// Checks that the acceptances from the nodes in `by` form an accept quorum.
pub(super) fn check_accept_quorum(
    known: &AdoptedConfigurations,
    proposal: ProposalId<'_>,
    by: &[NodeId],
) -> Result<(), InvariantViolation> {
    let enough = |it: &Configuration| it.is_accept_quorum(&by.iter().copied().collect());
    check_responders(known, proposal, by, "acceptances", enough)
}

/// Checks that every member is in `by`, the nodes that have dropped their cached state of the key.
/// Only then may the key's tombstone be erased.
pub(super) fn check_all_members_dropped_key(
    known: &AdoptedConfigurations,
    proposal: ProposalId<'_>,
    by: &[NodeId],
) -> Result<(), InvariantViolation> {
    let enough = |it: &Configuration| it.members.nodes.keys().all(|node| by.contains(node));
    check_responders(known, proposal, by, "cache invalidations", enough)
}

fn check_responders(
    known: &AdoptedConfigurations,
    (proposer, key, ballot): ProposalId<'_>,
    by: &[NodeId],
    kind: &str,
    enough: impl Fn(&Configuration) -> bool,
) -> Result<(), InvariantViolation> {
    let Some(configuration) = known.get(ballot.epoch) else { return Ok(()) };
    let acceptors = configuration.acceptors();
    let outsiders = by.iter().copied().filter(|node| !acceptors.contains(node)).collect();
    let problem = match format_nodes(&outsiders) {
        outsiders if !outsiders.is_empty() => format!("{outsiders} is not an acceptor"),
        _ if !enough(configuration) => "these nodes do not form a quorum".to_owned(),
        _ => return Ok(()),
    };
    let (by, acceptors) = (format_nodes(&by.iter().copied().collect()), format_nodes(&acceptors));
    let what = format!(
        "{proposer} counts {kind} from {by} for {key} at ballot {ballot}, but {problem}; the \
         acceptors are {acceptors}"
    );
    Err(InvariantViolation::new("quorums", what))
}

fn format_nodes(nodes: &NodeSet) -> String {
    nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use crate::paxos::membership::Members;

    use super::*;

    #[test]
    fn detects_responses_from_non_acceptors_and_incomplete_quorums() {
        let nodes = [1, 2, 3].map(|node| (NodeId(node), 0)).into();
        let members = Members { nodes, prepare: 2, accept: 2 };
        let first = Configuration { epoch: 0, members, next: None, addresses: BTreeMap::new() };
        let mut known = AdoptedConfigurations::default();
        let result = known.on_config_adopted(NodeId(1), &first.into(), std::iter::empty());
        assert_eq!(result, Ok(()));
        let ballot = Ballot { epoch: 0, counter: 1, node: NodeId(1) };
        let key: Key = "x".into();
        let proposal = (NodeId(1), &key, ballot);
        for (by, quorum, all) in [
            (vec![1], false, false),
            (vec![1, 3], true, false),
            (vec![1, 2, 3], true, true),
            (vec![1, 2, 3, 4], false, false),
        ] {
            let by: Vec<NodeId> = by.into_iter().map(NodeId).collect();
            assert_eq!(check_prepare_quorum(&known, proposal, &by).is_ok(), quorum, "{by:?}");
            assert_eq!(check_accept_quorum(&known, proposal, &by).is_ok(), quorum, "{by:?}");
            assert_eq!(check_all_members_dropped_key(&known, proposal, &by).is_ok(), all, "{by:?}");
        }
        let violation = check_accept_quorum(&known, proposal, &[NodeId(1), NodeId(4)]).unwrap_err();
        let expected = "n1 counts acceptances from n1 n4 for x at ballot 1.n1, but n4 is not an \
                        acceptor; the acceptors are n1 n2 n3";
        assert_eq!(violation.what, expected);
    }
}
