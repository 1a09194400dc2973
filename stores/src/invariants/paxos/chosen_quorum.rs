//! Invariant: when a proposer considers a state chosen, every acceptor that it counted has really
//! sent an `Accepted` response.
//!
//! Lamport, *The Part-Time Parliament* (1998), condition B2. The `quorums` module checks that these
//! acceptors form a quorum. This check relies on the messages that acceptors sent, not on the
//! proposer's record of them.

use std::collections::BTreeMap;

use rustc_hash::FxHashMap;

use crate::kv::Key;
use crate::paxos::message::{Ballot, Body, Message};
use crate::replica::NodeId;
use crate::witness::InvariantViolation;
use crate::witness::promise::Promise;

/// The highest ballot for which each acceptor has sent `Accepted`, by key.
#[derive(Clone, Debug, Default)]
pub(super) struct ChosenQuorum(FxHashMap<Key, BTreeMap<NodeId, Ballot>>);

impl ChosenQuorum {
    /// Records a sent message if it is an `Accepted` response.
    pub(super) fn record_sent(&mut self, promise: &Promise<Message>) {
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

    /// Checks that each node in `accepted` has accepted `ballot` or a later one. The proposer's own
    /// acceptor is exempt, because its responses bypass the network.
    pub(super) fn check_counted_acceptors(
        &self,
        proposer: NodeId,
        key: &Key,
        ballot: Ballot,
        accepted: &[NodeId],
    ) -> Result<(), InvariantViolation> {
        let last_accepted =
            |node: NodeId| self.0.get(key).and_then(|nodes| nodes.get(&node)).copied();
        let others = accepted.iter().copied().filter(|node| *node != proposer);
        let Some(node) =
            others.into_iter().find(|node| last_accepted(*node).is_none_or(|it| it < ballot))
        else {
            return Ok(());
        };
        let last = match last_accepted(node) {
            Some(last) => format!("accepted nothing after ballot {last}"),
            None => "accepted nothing".to_owned(),
        };
        let what = format!(
            "{proposer} counts {node} towards the quorum that chose {key} at ballot {ballot}, but \
             {node} has {last}"
        );
        Err(InvariantViolation::new("chosen quorum", what))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_acceptors_that_sent_accepted_may_be_counted() {
        let (key, proposer, other): (Key, _, _) = ("x".into(), NodeId(1), NodeId(2));
        let ballot = |counter| Ballot { epoch: 0, counter, node: proposer };
        let mut quorum = ChosenQuorum::default();
        let accepts = |counter| Promise {
            from: other,
            to: proposer,
            message: Message { key: key.clone(), body: Body::Accepted { ballot: ballot(counter) } },
        };
        assert_eq!(quorum.check_counted_acceptors(proposer, &key, ballot(3), &[proposer]), Ok(()));
        assert!(
            quorum.check_counted_acceptors(proposer, &key, ballot(3), &[proposer, other]).is_err()
        );
        quorum.record_sent(&accepts(3));
        assert_eq!(
            quorum.check_counted_acceptors(proposer, &key, ballot(3), &[proposer, other]),
            Ok(())
        );
        assert!(
            quorum.check_counted_acceptors(proposer, &key, ballot(4), &[proposer, other]).is_err()
        );
        quorum.record_sent(&accepts(4));
        quorum.record_sent(&accepts(3));
        assert_eq!(quorum.check_counted_acceptors(proposer, &key, ballot(4), &[other]), Ok(()));
    }
}
