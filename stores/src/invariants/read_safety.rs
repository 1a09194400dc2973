//! Read safety: a read is answered from a state at least as new as what any node knew to be committed
//! when the read arrived.
//!
//! This is what a linearizable read owes to every write before it (Ongaro, *Consensus: Bridging
//! Theory and Practice*, 2014, §6.4), seen from outside: no client has to read the right key at the
//! right moment.

use rustc_hash::FxHashMap;

use crate::raft::log::Index;
use crate::replica::{NodeId, RequestId};
use crate::witness::Breach;

/// What is known to be committed, and what reads must know.
#[derive(Clone, Debug, Default)]
pub(super) struct ReadSafety {
    /// The last entry that any node has known to be committed.
    committed: Index,
    /// The same when each read arrived that has no answer yet.
    reads: FxHashMap<RequestId, Index>,
}

impl ReadSafety {
    /// A node knows that entries up to this one are committed.
    pub(super) fn committed(&mut self, index: Index) {
        self.committed = self.committed.max(index);
    }

    /// A read has arrived.
    pub(super) fn asked(&mut self, read: RequestId) {
        self.reads.insert(read, self.committed);
    }

    /// A node has answered a read from its state after this entry.
    pub(super) fn answered(
        &mut self,
        node: NodeId,
        read: RequestId,
        applied: Index,
    ) -> Result<(), Breach> {
        let Some(least) = self.reads.remove(&read).filter(|least| applied < *least) else {
            return Ok(());
        };
        let what = format!(
            "{node} answers a read from its state after entry {applied}, but entry {least} was committed when the read arrived"
        );
        Err(Breach::new("read safety", what))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_has_to_know_what_was_committed_before_it_and_not_what_came_later() {
        let (node, first, second) = (NodeId(1), RequestId(1), RequestId(2));
        let mut reads = ReadSafety::default();
        reads.committed(5);
        reads.asked(first);
        reads.committed(7);
        reads.committed(6);
        reads.asked(second);
        assert_eq!(reads.answered(node, first, 5), Ok(()));
        assert!(reads.answered(node, second, 6).is_err(), "another node knew of entry 7");
        assert_eq!(reads.answered(node, RequestId(3), 0), Ok(()), "nothing is known of it");
    }
}
