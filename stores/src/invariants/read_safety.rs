//! Read safety: a read is served from a state that includes every entry that any node had committed
//! when the read arrived.
//!
//! Linearizable reads require this (Ongaro, *Consensus: Bridging Theory and Practice*, 2014, §6.4).
//! Checking it directly detects a stale read even if no client reads the affected key at the right
//! moment.

use rustc_hash::FxHashMap;

use crate::raft::log::Index;
use crate::replica::{NodeId, RequestId};
use crate::witness::InvariantViolation;

/// State for detecting stale Raft reads: the highest commit index on any node, and the index that
/// each pending read must reflect.
#[derive(Clone, Debug, Default)]
pub(super) struct ReadSafety {
    /// The highest commit index that any node has reached.
    committed: Index,
    /// For each pending read, the value of `committed` when it arrived.
    reads: FxHashMap<RequestId, Index>,
}

impl ReadSafety {
    /// Records a node's commit index.
    pub(super) fn record_commit_index(&mut self, index: Index) {
        self.committed = self.committed.max(index);
    }

    /// Records the cluster's highest commit index when `read` arrives. The read must reflect all
    /// entries up to that index.
    pub(super) fn on_read_arrived(&mut self, read: RequestId) {
        self.reads.insert(read, self.committed);
    }

    /// Checks that a read is not stale, given that it was served after applying the entries up to
    /// `applied`.
    pub(super) fn check_read(
        &mut self,
        node: NodeId,
        read: RequestId,
        applied: Index,
    ) -> Result<(), InvariantViolation> {
        let Some(required) = self.reads.remove(&read).filter(|required| applied < *required) else {
            return Ok(());
        };
        let what = format!(
            "{node} answers a read from its state after entry {applied}, but entry {required} was \
             committed when the read arrived"
        );
        Err(InvariantViolation::new("read safety", what))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn read_must_reflect_only_entries_committed_before_it_arrived() {
        let (node, first, second) = (NodeId(1), RequestId(1), RequestId(2));
        let mut reads = ReadSafety::default();
        reads.record_commit_index(5);
        reads.on_read_arrived(first);
        reads.record_commit_index(7);
        reads.record_commit_index(6);
        reads.on_read_arrived(second);
        assert_eq!(reads.check_read(node, first, 5), Ok(()));
        assert!(reads.check_read(node, second, 6).is_err(), "another node knew of entry 7");
        assert_eq!(
            reads.check_read(node, RequestId(3), 0),
            Ok(()),
            "an unrecorded read is not checked"
        );
    }
}
