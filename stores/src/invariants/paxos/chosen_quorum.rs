//! Chosen quorum: the acceptors that a proposer counts when it takes a state for chosen have said that
//! they accepted it.
//!
//! Lamport, *The Part-Time Parliament* (1998), condition B2. Whether they are enough is the matter of
//! `quorums`; what a proposer believes of acceptors does not count here, only what they have said.

use std::collections::BTreeMap;

use rustc_hash::FxHashMap;

use crate::kv::Key;
use crate::paxos::message::{Ballot, Body, Message};
use crate::replica::NodeId;
use crate::witness::{Breach, Promise};

/// The highest ballot at which each acceptor has said that it accepted a state, by key.
#[derive(Clone, Debug, Default)]
pub(super) struct ChosenQuorum(FxHashMap<Key, BTreeMap<NodeId, Ballot>>);

impl ChosenQuorum {
    /// A message has left its sender.
    pub(super) fn said(&mut self, promise: &Promise<Message>) {
        let Promise { from, message: Message { key, body }, .. } = promise;
        let Body::Accepted { ballot } = body else { return };
        if !self.0.contains_key(key) {
            self.0.insert(key.clone(), BTreeMap::new());
        }
        if let Some(nodes) = self.0.get_mut(key) {
            let known = nodes.entry(*from).or_insert(*ballot);
            *known = (*known).max(*ballot);
        }
    }

    /// A proposer takes its state for chosen because of these acceptors. It knows itself what its own
    /// acceptor has done.
    pub(super) fn chosen(
        &self,
        proposer: NodeId,
        key: &Key,
        ballot: Ballot,
        accepted: &[NodeId],
    ) -> Result<(), Breach> {
        let said = |node: NodeId| self.0.get(key).and_then(|nodes| nodes.get(&node)).copied();
        let others = accepted.iter().copied().filter(|node| *node != proposer);
        let Some(node) = others.into_iter().find(|node| said(*node).is_none_or(|it| it < ballot))
        else {
            return Ok(());
        };
        let last = match said(node) {
            Some(last) => format!("accepted nothing after {last}"),
            None => "accepted nothing".to_owned(),
        };
        let what = format!(
            "{proposer} takes {key} at {ballot} for chosen and counts {node}, which has {last}"
        );
        Err(Breach::new("chosen quorum", what))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_who_has_said_so_has_accepted() {
        let (key, proposer, other): (Key, _, _) = ("x".into(), NodeId(1), NodeId(2));
        let ballot = |counter| Ballot { epoch: 0, counter, node: proposer };
        let mut quorum = ChosenQuorum::default();
        let accepts = |counter| Promise {
            from: other,
            to: proposer,
            message: Message { key: key.clone(), body: Body::Accepted { ballot: ballot(counter) } },
        };
        assert_eq!(quorum.chosen(proposer, &key, ballot(3), &[proposer]), Ok(()));
        assert!(quorum.chosen(proposer, &key, ballot(3), &[proposer, other]).is_err());
        quorum.said(&accepts(3));
        assert_eq!(quorum.chosen(proposer, &key, ballot(3), &[proposer, other]), Ok(()));
        assert!(quorum.chosen(proposer, &key, ballot(4), &[proposer, other]).is_err());
        quorum.said(&accepts(4));
        quorum.said(&accepts(3));
        assert_eq!(quorum.chosen(proposer, &key, ballot(4), &[other]), Ok(()));
    }
}
