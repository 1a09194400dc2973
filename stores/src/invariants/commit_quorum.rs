//! Commit quorum: a leader commits only entries that a majority of voters has acknowledged in its
//! term.
//!
//! Ongaro, *Consensus: Bridging Theory and Practice* (2014), §3.5 and §3.6.2. The check relies on
//! the acknowledgements that followers actually sent, not on the leader's record of them.

use std::sync::Arc;

use rustc_hash::FxHashMap;

use crate::raft::Raft;
use crate::raft::log::{Index, Term};
use crate::raft::membership::Membership;
use crate::raft::message::{Body, Message, Outcome};
use crate::replica::NodeId;
use crate::replica::node_collections::{NodeMap, NodeSet};
use crate::witness::InvariantViolation;
use crate::witness::promise::Promise;

/// State for checking that a leader commits only entries that a majority has acknowledged.
#[derive(Clone, Debug, Default)]
pub(super) struct CommitQuorum {
    /// Highest log index that each node has acknowledged in each term.
    acknowledged: FxHashMap<(NodeId, Term), Index>,
    /// Each leader's cluster configuration before its latest input. One input may commit an entry
    /// and then switch to the next configuration, so the check accepts a majority of either.
    voters: NodeMap<Arc<Membership>>,
}

impl CommitQuorum {
    /// Records a sent message if it is a successful AppendEntries response.
    pub(super) fn record_sent(&mut self, promise: &Promise<Message>) {
        let Promise { from, message: Message { term, body }, .. } = promise;
        if let Body::Appended { outcome: Outcome::Match { index }, .. } = body {
            let known = self.acknowledged.entry((*from, *term)).or_default();
            *known = (*known).max(*index);
        }
    }

    /// Checks, after a leader has handled an input, that a majority has acknowledged the entries
    /// that it committed. `last` is the highest newly committed index, if any.
    #[inline]
    pub(super) fn check_leader_step(
        &mut self,
        leader: NodeId,
        core: &Raft,
        last: Option<Index>,
    ) -> Result<(), InvariantViolation> {
        let current = core.configuration();
        let result = last.map_or(Ok(()), |last| {
            let before = self.voters.get(leader).unwrap_or(current);
            self.check_majority_acked(leader, core, last, [&current.voters, &before.voters])
        });
        if self.voters.get(leader).is_none_or(|known| !Arc::ptr_eq(known, current)) {
            *self.voters.entry(leader) = Some(current.clone());
        }
        result
    }

    fn check_majority_acked(
        &self,
        leader: NodeId,
        core: &Raft,
        last: Index,
        configurations: [&NodeSet; 2],
    ) -> Result<(), InvariantViolation> {
        let term = core.hard_state().term;
        let has_entry = |voter: &&NodeId| match **voter == leader {
            true => core.durable_index() >= last,
            false => self.acknowledged.get(&(**voter, term)).is_some_and(|index| *index >= last),
        };
        let count = |voters: &NodeSet| voters.iter().filter(has_entry).count();
        if configurations.iter().any(|voters| count(voters) > voters.len() / 2) {
            return Ok(());
        }
        let [voters, _] = configurations;
        let what = format!(
            "{leader} commits entry {last} in term {term}, which {} of {} voters have acknowledged",
            count(voters),
            voters.len()
        );
        Err(InvariantViolation::new("commit quorum", what))
    }
}

#[cfg(test)]
mod tests {
    use super::super::test_support::node_in_cluster;
    use super::*;

    const LEADER: NodeId = NodeId(1);

    fn ack(from: u16, term: Term, index: Index) -> Promise<Message> {
        let body = Body::Appended { round: 1, outcome: Outcome::Match { index } };
        Promise { from: NodeId(from), to: LEADER, message: Message { term, body } }
    }

    #[test]
    fn commit_needs_acks_from_a_majority_in_the_same_term() {
        let core = node_in_cluster(5, &[1, 2, 2]);
        let mut quorum = CommitQuorum::default();
        quorum.record_sent(&ack(2, 2, 3));
        quorum.record_sent(&ack(3, 1, 3));
        quorum.record_sent(&ack(4, 2, 2));
        quorum.record_sent(&ack(9, 2, 3));
        let violation = quorum
            .check_leader_step(LEADER, &core, Some(3))
            .expect_err("two of five voters are not a majority");
        assert!(violation.what.ends_with("which 2 of 5 voters have acknowledged"), "{violation}");
        assert_eq!(quorum.check_leader_step(LEADER, &core, Some(2)), Ok(()));
        quorum.record_sent(&ack(5, 2, 3));
        quorum.record_sent(&ack(5, 2, 1));
        assert_eq!(
            quorum.check_leader_step(LEADER, &core, Some(3)),
            Ok(()),
            "a stale acknowledgement does not lower the index"
        );
        assert_eq!(quorum.check_leader_step(LEADER, &core, None), Ok(()));
    }

    #[test]
    fn a_leader_counts_itself_when_its_disk_has_the_entry() {
        let mut quorum = CommitQuorum::default();
        assert_eq!(quorum.check_leader_step(LEADER, &node_in_cluster(1, &[1]), Some(1)), Ok(()));
        assert!(quorum.check_leader_step(LEADER, &node_in_cluster(1, &[1]), Some(2)).is_err());
    }
}
