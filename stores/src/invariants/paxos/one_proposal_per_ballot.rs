//! One proposal per ballot: at most one state of a key is ever proposed at each ballot.
//!
//! Lamport, *The Part-Time Parliament* (1998), condition B1: each ballot has a unique number.

use rustc_hash::FxHashMap;

use crate::kv::Key;
use crate::paxos::message::Ballot;
use crate::replica::NodeId;

use crate::witness::InvariantViolation;

/// The node that made the proposal, for each pair of key and ballot.
#[derive(Clone, Debug, Default)]
pub(super) struct OneProposalPerBallot(FxHashMap<(Key, Ballot), NodeId>);

impl OneProposalPerBallot {
    /// Records a proposal. Fails if the ballot was already used for `key`.
    pub(super) fn on_proposal(
        &mut self,
        node: NodeId,
        key: &Key,
        ballot: Ballot,
    ) -> Result<(), InvariantViolation> {
        match self.0.insert((key.clone(), ballot), node) {
            None => Ok(()),
            Some(before) => Err(InvariantViolation::new(
                "one proposal",
                format!(
                    "{before} and then {node} propose a state of {key} at the same ballot {ballot}"
                ),
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_two_proposals_at_one_ballot() {
        let mut proposals = OneProposalPerBallot::default();
        let ballot = |counter, node| Ballot { epoch: 0, counter, node: NodeId(node) };
        assert_eq!(proposals.on_proposal(NodeId(1), &"x".into(), ballot(1, 1)), Ok(()));
        assert_eq!(proposals.on_proposal(NodeId(2), &"x".into(), ballot(1, 2)), Ok(()));
        assert_eq!(proposals.on_proposal(NodeId(1), &"y".into(), ballot(1, 1)), Ok(()));
        assert!(proposals.on_proposal(NodeId(1), &"x".into(), ballot(1, 1)).is_err());
    }
}
