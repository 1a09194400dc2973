//! Quorums: a proposal is made and chosen, and a tombstone erased, by enough acceptors of the
//! configuration that its ballot names; answers of other nodes do not count.
//!
//! Lamport, *The Part-Time Parliament* (1998), condition B2; for tombstones, which need all
//! members, Rystsov, *CASPaxos* (2018), §3.1. A node that was removed may still hold what was
//! deleted since.

use crate::kv::Key;
use crate::paxos::membership::Configuration;
use crate::paxos::message::Ballot;
use crate::replica::{NodeId, NodeSet};

use super::configurations::Configurations;
use crate::witness::Breach;

/// A proposer, a key and a ballot.
type Proposal<'a> = (NodeId, &'a Key, Ballot);

/// A proposal begins with the promises of these nodes.
pub(super) fn promised(
    known: &Configurations,
    proposal: Proposal<'_>,
    by: &[NodeId],
) -> Result<(), Breach> {
    check(known, proposal, by, "promises", |configuration| configuration.promised(by.iter()))
}

/// A proposal counts as chosen after the acceptances of these nodes.
pub(super) fn accepted(
    known: &Configurations,
    proposal: Proposal<'_>,
    by: &[NodeId],
) -> Result<(), Breach> {
    let enough = |it: &Configuration| it.accepted(&by.iter().copied().collect());
    check(known, proposal, by, "acceptances", enough)
}

/// A tombstone is about to be erased after these nodes have retired from its key.
pub(super) fn retired(
    known: &Configurations,
    proposal: Proposal<'_>,
    by: &[NodeId],
) -> Result<(), Breach> {
    let enough = |it: &Configuration| it.members.nodes.keys().all(|node| by.contains(node));
    check(known, proposal, by, "retirements", enough)
}

fn check(
    known: &Configurations,
    (proposer, key, ballot): Proposal<'_>,
    by: &[NodeId],
    what: &str,
    enough: impl Fn(&Configuration) -> bool,
) -> Result<(), Breach> {
    let Some(configuration) = known.get(ballot.epoch) else { return Ok(()) };
    let acceptors = configuration.acceptors();
    let foreign = by.iter().copied().filter(|node| !acceptors.contains(node)).collect();
    let wrong = match names(&foreign) {
        foreign if !foreign.is_empty() => format!("{foreign} is no acceptor"),
        _ if !enough(configuration) => "these are too few".to_owned(),
        _ => return Ok(()),
    };
    let (by, acceptors) = (names(&by.iter().copied().collect()), names(&acceptors));
    let what = format!(
        "{proposer} counts {what} of {by} for {key} at {ballot}, but {wrong}; the acceptors are {acceptors}"
    );
    Err(Breach::new("quorums", what))
}

fn names(nodes: &NodeSet) -> String {
    nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use crate::paxos::membership::Members;

    use super::*;

    #[test]
    fn answers_of_other_nodes_and_too_few_answers_are_seen() {
        let nodes = [1, 2, 3].map(|node| (NodeId(node), 0)).into();
        let members = Members { nodes, prepare: 2, accept: 2 };
        let first = Configuration { epoch: 0, members, next: None, addresses: BTreeMap::new() };
        let mut known = Configurations::default();
        let seen = known.adopted(NodeId(1), &first.into(), std::iter::empty());
        assert_eq!(seen, Ok(()));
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
            assert_eq!(promised(&known, proposal, &by).is_ok(), quorum, "{by:?}");
            assert_eq!(accepted(&known, proposal, &by).is_ok(), quorum, "{by:?}");
            assert_eq!(retired(&known, proposal, &by).is_ok(), all, "{by:?}");
        }
        let breach = accepted(&known, proposal, &[NodeId(1), NodeId(4)]).unwrap_err();
        let said = "n1 counts acceptances of n1 n4 for x at 1.n1, but n4 is no acceptor; the acceptors are n1 n2 n3";
        assert_eq!(breach.what, said);
    }
}
