//! Leader Completeness: an entry committed in a term is in the log of every later term's leader.
//!
//! Ongaro, *Consensus: Bridging Theory and Practice* (2014), figure 3.2 and §3.6.3. The relevant
//! term is that of the committing leader, not that of the entry. A delayed node may learn late that
//! it won an old term. It need not have the entries that later leaders have committed since, even
//! if those entries were created before its term. Entries are identified by index and term, which
//! suffices given Log Matching.

use crate::raft::log::{Entry, Log, Term};
use crate::replica::NodeId;

use crate::witness::InvariantViolation;

/// An entry's term, and the term in which it was committed.
#[derive(Clone, Debug)]
struct Committed {
    entry: Term,
    by: Term,
}

/// All committed entries, starting at index 1.
#[derive(Clone, Debug, Default)]
pub(super) struct LeaderCompleteness(Vec<Committed>);

impl LeaderCompleteness {
    /// Records that a node in term `by` has committed `entry`. Only the first call for each index
    /// counts, because the leader commits an entry before its followers do.
    pub(super) fn on_entry_committed(&mut self, entry: &Entry, by: Term) {
        if entry.index == self.0.len() as u64 + 1 {
            self.0.push(Committed { entry: entry.term, by });
        }
    }

    /// Checks that a new leader's log contains all entries committed in earlier terms.
    pub(super) fn on_leader_elected(
        &self,
        node: NodeId,
        term: Term,
        log: &Log,
    ) -> Result<(), InvariantViolation> {
        let missing = (1..).zip(&self.0).find(|(index, committed)| {
            // Compacted entries are covered by the snapshot.
            let covered = *index < log.base().index;
            committed.by < term && !covered && log.term_at(*index) != Some(committed.entry)
        });
        match missing {
            Some((index, Committed { entry, by })) => {
                let what = format!(
                    "{node} leads term {term} without entry {index} of term {entry}, which was \
                     committed in term {by}"
                );
                Err(InvariantViolation::new("leader completeness", what))
            }
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::test_support::{entry, node};
    use super::*;

    #[test]
    fn detects_a_leader_that_lacks_a_committed_entry() {
        let mut complete = LeaderCompleteness::default();
        assert_eq!(complete.on_leader_elected(NodeId(1), 1, &Log::default()), Ok(()));
        complete.on_entry_committed(&entry(1, 1), 1);
        complete.on_entry_committed(&entry(1, 1), 2);
        assert!(complete.on_leader_elected(NodeId(2), 2, &Log::default()).is_err());
        assert_eq!(complete.on_leader_elected(NodeId(2), 2, node(&[1]).log()), Ok(()));
        assert!(complete.on_leader_elected(NodeId(2), 3, node(&[2]).log()).is_err());
    }

    #[test]
    fn stale_leader_need_not_have_entries_committed_in_later_terms() {
        let mut complete = LeaderCompleteness::default();
        complete.on_entry_committed(&entry(1, 1), 4);
        assert_eq!(complete.on_leader_elected(NodeId(2), 3, &Log::default()), Ok(()));
        assert_eq!(
            complete.on_leader_elected(NodeId(2), 4, &Log::default()),
            Ok(()),
            "only entries committed in earlier terms are required"
        );
        assert!(complete.on_leader_elected(NodeId(2), 5, &Log::default()).is_err());
    }
}
