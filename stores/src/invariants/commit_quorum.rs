//! Commit quorum: what a leader commits, a majority of the voters has confirmed to it in its term.
//!
//! Ongaro, *Consensus: Bridging Theory and Practice* (2014), §3.5 and §3.6.2. What a leader believes of
//! its followers does not count here, only what they have said.

use std::sync::Arc;

use rustc_hash::FxHashMap;

use crate::raft::Raft;
use crate::raft::log::{Index, Term};
use crate::raft::membership::Membership;
use crate::raft::message::{Body, Message, Outcome};
use crate::replica::{NodeId, NodeMap, NodeSet};
use crate::witness::{Breach, Promise};

/// What every node has confirmed, and who had a vote.
#[derive(Clone, Debug, Default)]
pub(super) struct CommitQuorum {
    /// The last entry that a node has confirmed in a term.
    confirmed: FxHashMap<(NodeId, Term), Index>,
    /// The voters by each leader's configuration after its latest step. A step that commits may adopt
    /// the next configuration right after it.
    voters: NodeMap<Arc<Membership>>,
}

impl CommitQuorum {
    /// A message has left its sender.
    pub(super) fn said(&mut self, promise: &Promise<Message>) {
        let Promise { from, message: Message { term, body }, .. } = promise;
        if let Body::Appended { outcome: Outcome::Match { index }, .. } = body {
            let known = self.confirmed.entry((*from, *term)).or_default();
            *known = (*known).max(*index);
        }
    }

    /// A leader has taken a step, and has committed entries up to `last` in it, if any.
    #[inline]
    pub(super) fn led(
        &mut self,
        leader: NodeId,
        core: &Raft,
        last: Option<Index>,
    ) -> Result<(), Breach> {
        let now = core.configuration();
        let seen = last.map_or(Ok(()), |last| {
            let before = self.voters.get(leader).unwrap_or(now);
            self.check(leader, core, last, [&now.voters, &before.voters])
        });
        if self.voters.get(leader).is_none_or(|known| !Arc::ptr_eq(known, now)) {
            *self.voters.entry(leader) = Some(now.clone());
        }
        seen
    }

    fn check(
        &self,
        leader: NodeId,
        core: &Raft,
        last: Index,
        configurations: [&NodeSet; 2],
    ) -> Result<(), Breach> {
        let term = core.hard_state().term;
        let has = |voter: &&NodeId| match **voter == leader {
            true => core.durable_index() >= last,
            false => self.confirmed.get(&(**voter, term)).is_some_and(|index| *index >= last),
        };
        let count = |voters: &NodeSet| voters.iter().filter(has).count();
        if configurations.iter().any(|voters| count(voters) > voters.len() / 2) {
            return Ok(());
        }
        let [voters, _] = configurations;
        let what = format!(
            "{leader} commits entry {last} in term {term}, which {} of {} voters have confirmed",
            count(voters),
            voters.len()
        );
        Err(Breach::new("commit quorum", what))
    }
}

#[cfg(test)]
mod tests {
    use super::super::support::node_among;
    use super::*;

    const LEADER: NodeId = NodeId(1);

    fn confirms(from: u16, term: Term, index: Index) -> Promise<Message> {
        let body = Body::Appended { round: 1, outcome: Outcome::Match { index } };
        Promise { from: NodeId(from), to: LEADER, message: Message { term, body } }
    }

    #[test]
    fn only_confirmations_of_a_majority_in_the_same_term_count() {
        let core = node_among(5, &[1, 2, 2]);
        let mut quorum = CommitQuorum::default();
        quorum.said(&confirms(2, 2, 3));
        quorum.said(&confirms(3, 1, 3));
        quorum.said(&confirms(4, 2, 2));
        quorum.said(&confirms(9, 2, 3));
        let seen = quorum.led(LEADER, &core, Some(3)).expect_err("two of five are too few");
        assert!(seen.what.ends_with("which 2 of 5 voters have confirmed"), "{seen}");
        assert_eq!(quorum.led(LEADER, &core, Some(2)), Ok(()));
        quorum.said(&confirms(5, 2, 3));
        quorum.said(&confirms(5, 2, 1));
        assert_eq!(quorum.led(LEADER, &core, Some(3)), Ok(()), "an old answer takes nothing back");
        assert_eq!(quorum.led(LEADER, &core, None), Ok(()));
    }

    #[test]
    fn a_leader_counts_itself_when_its_disk_has_the_entry() {
        let mut quorum = CommitQuorum::default();
        assert_eq!(quorum.led(LEADER, &node_among(1, &[1]), Some(1)), Ok(()));
        assert!(quorum.led(LEADER, &node_among(1, &[1]), Some(2)).is_err());
    }
}
