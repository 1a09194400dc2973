//! Election Safety: at most one leader can be elected in a given term.
//!
//! Ongaro, *Consensus: Bridging Theory and Practice* (2014), figure 3.2 and §3.4.

use std::collections::BTreeMap;

use crate::raft::log::Term;
use crate::replica::NodeId;

use crate::witness::InvariantViolation;

/// The leader elected in each term.
#[derive(Clone, Debug, Default)]
pub(super) struct ElectionSafety(BTreeMap<Term, NodeId>);

impl ElectionSafety {
    /// Records that `node` became leader of `term`. Fails if the term had a different leader.
    pub(super) fn on_leader_elected(
        &mut self,
        node: NodeId,
        term: Term,
    ) -> Result<(), InvariantViolation> {
        match self.0.insert(term, node) {
            Some(other) if other != node => Err(InvariantViolation::new(
                "election safety",
                format!("{other} and {node} both lead term {term}"),
            )),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_two_leaders_in_a_term() {
        let mut elections = ElectionSafety::default();
        assert_eq!(elections.on_leader_elected(NodeId(1), 1), Ok(()));
        assert_eq!(elections.on_leader_elected(NodeId(2), 2), Ok(()));
        assert_eq!(elections.on_leader_elected(NodeId(2), 2), Ok(()));
        assert!(elections.on_leader_elected(NodeId(3), 1).is_err());
    }
}
