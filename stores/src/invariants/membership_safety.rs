//! Membership safety: any two majorities of consecutive Raft configurations intersect.
//!
//! Ongaro, *Consensus: Bridging Theory and Practice* (2014), §4.1, figure 4.3: this holds if the
//! configurations differ by at most one voter, which is checked for committed entries. A leader
//! must also not start a change while another is uncommitted (§4.1 and its 2015 erratum), so its
//! log may hold at most one uncommitted configuration.

use crate::raft::Raft;
use crate::raft::log::{Entry, Index, Payload};
use crate::raft::membership::Membership;
use crate::replica::NodeId;

use crate::witness::InvariantViolation;

const INVARIANT_NAME: &str = "membership safety";

/// State for checking that committed configurations differ by at most one voter.
#[derive(Clone, Debug, Default)]
pub(super) struct MembershipSafety {
    /// The latest committed configuration; `None` until the initial one is recorded.
    latest: Option<Membership>,
    /// Index of the last entry checked.
    index: Index,
    /// Number of learners promoted to voters.
    pub(super) promoted: u64,
}

impl MembershipSafety {
    /// Records the initial configuration. Later calls have no effect.
    pub(super) fn set_initial_config(&mut self, members: &Membership) {
        if self.latest.is_none() {
            self.latest = Some(members.clone());
        }
    }

    /// Returns `true` if `node` is a voter in the latest committed configuration, or if none is
    /// known.
    pub(super) fn is_voter(&self, node: NodeId) -> bool {
        self.latest.as_ref().is_none_or(|members| members.is_voter(node))
    }

    /// Checks that a committed configuration entry adds or removes at most one voter. Each index is
    /// checked only once.
    pub(super) fn on_entry_committed(
        &mut self,
        node: NodeId,
        entry: &Entry,
    ) -> Result<(), InvariantViolation> {
        if entry.index <= self.index {
            return Ok(());
        }
        self.index = entry.index;
        let Payload::Members(members) = &entry.payload else { return Ok(()) };
        let Some(before) = self.latest.replace((**members).clone()) else { return Ok(()) };
        let common =
            |nodes: &[NodeId]| nodes.iter().filter(|node| members.is_voter(**node)).count();
        let changed = before.voters.len() + members.voters.len() - 2 * common(&before.voters);
        self.promoted += common(&before.learners) as u64;
        if changed <= 1 {
            return Ok(());
        }
        let [old, new] = [&before.voters, &members.voters]
            .map(|voters| voters.iter().map(NodeId::to_string).collect::<Vec<_>>().join(", "));
        let what = format!(
            "{node} commits entry {}, which changes {changed} voters at once: from {old} to {new}",
            entry.index
        );
        Err(InvariantViolation::new(INVARIANT_NAME, what))
    }

    /// Checks that a leader that has just switched configuration has at most one uncommitted
    /// configuration entry in its log.
    pub(super) fn on_config_adopted(
        &self,
        leader: NodeId,
        core: &Raft,
    ) -> Result<(), InvariantViolation> {
        let uncommitted = core.log().entries().iter().filter(|entry| {
            entry.index > core.commit_index() && matches!(entry.payload, Payload::Members(_))
        });
        let changes: Vec<Index> = uncommitted.map(|entry| entry.index).collect();
        if changes.len() <= 1 {
            return Ok(());
        }
        let what =
            format!("{leader} has several uncommitted membership changes, in entries {changes:?}");
        Err(InvariantViolation::new(INVARIANT_NAME, what))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    fn members(voters: &[u16], learners: &[u16]) -> Membership {
        let ids = |ids: &[u16]| ids.iter().copied().map(NodeId).collect();
        Membership { voters: ids(voters), learners: ids(learners), ..Membership::default() }
    }

    fn change(index: Index, voters: &[u16], learners: &[u16]) -> Entry {
        Entry { index, term: 1, payload: Payload::Members(Arc::new(members(voters, learners))) }
    }

    #[test]
    fn at_most_one_voter_may_change_at_a_time() {
        let mut safety = MembershipSafety::default();
        safety.set_initial_config(&members(&[1, 2, 3], &[]));
        for entry in [
            change(2, &[1, 2, 3], &[4]),
            change(3, &[1, 2, 3, 4], &[]),
            change(3, &[9], &[]),
            change(5, &[2, 3, 4], &[]),
        ] {
            assert_eq!(safety.on_entry_committed(NodeId(1), &entry), Ok(()), "{entry:?}");
        }
        assert_eq!(safety.promoted, 1);
        assert!(!safety.is_voter(NodeId(1)) && safety.is_voter(NodeId(4)));
        assert!(
            safety.on_entry_committed(NodeId(2), &change(6, &[2, 3, 5], &[])).is_err(),
            "replacing n4 with n5 changes two voters"
        );
    }
}
