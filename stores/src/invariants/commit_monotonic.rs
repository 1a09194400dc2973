//! Commit monotonicity: a node's commit index never decreases between restarts.
//!
//! Ongaro, *Consensus: Bridging Theory and Practice* (2014), figure 3.1: `commitIndex` "increases
//! monotonically".

use std::ops::RangeInclusive;

use crate::raft::log::Index;
use crate::replica::NodeId;
use crate::replica::node_collections::NodeMap;
use crate::witness::InvariantViolation;

/// Each node's highest commit index since it last started.
#[derive(Clone, Debug, Default)]
pub(super) struct CommitMonotonic(NodeMap<Index>);

impl CommitMonotonic {
    /// Returns `true` if `commit` equals the last commit index recorded for `node`.
    #[inline]
    pub(super) fn is_unchanged(&self, node: NodeId, commit: Index) -> bool {
        self.0.get(node) == Some(&commit)
    }

    /// Records a node's commit index and returns the newly committed indices. Fails if the index
    /// has decreased.
    pub(super) fn record_commit_index(
        &mut self,
        node: NodeId,
        commit: Index,
    ) -> Result<RangeInclusive<Index>, InvariantViolation> {
        let known = self.0.entry(node).get_or_insert_default();
        let before = std::mem::replace(known, commit);
        if commit < before {
            let what = format!("{node} lowers its commit index from {before} to {commit}");
            return Err(InvariantViolation::new("commit monotonic", what));
        }
        Ok(before + 1..=commit)
    }

    /// Forgets a crashed node's commit index. The commit index is not persisted, so it may be lower
    /// after a restart.
    pub(super) fn on_crash(&mut self, node: NodeId) {
        *self.0.entry(node) = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_a_decreasing_commit_index_except_after_a_crash() {
        let mut commits = CommitMonotonic::default();
        let node = NodeId(1);
        assert_eq!(commits.record_commit_index(node, 3), Ok(1..=3));
        assert!(
            commits.record_commit_index(node, 3).expect("an unchanged index is valid").is_empty()
        );
        assert_eq!(commits.record_commit_index(node, 5), Ok(4..=5));
        assert!(commits.record_commit_index(node, 4).is_err());
        commits.on_crash(node);
        assert_eq!(commits.record_commit_index(node, 2), Ok(1..=2));
    }
}
