//! State Machine Safety: no two nodes ever apply different entries at the same index.
//!
//! Ongaro, *Consensus: Bridging Theory and Practice* (2014), figure 3.2 and §3.6.3. Nodes apply an
//! entry as soon as they learn that it is committed, so the check runs at that point.

use crate::raft::log::{Entry, Index};
use crate::replica::NodeId;

use crate::witness::InvariantViolation;

const INVARIANT_NAME: &str = "state machine safety";

/// The committed entries, starting at index 1. Each is copied from the first node that committed
/// that index.
#[derive(Clone, Debug, Default)]
pub(super) struct StateMachineSafety(Vec<Entry>);

impl StateMachineSafety {
    /// Returns the committed entries, starting at index 1.
    pub(super) fn entries(&self) -> &[Entry] {
        &self.0
    }

    /// Checks that `node` has an entry at the `index` that it commits, and that no other node
    /// committed a different entry there.
    pub(super) fn on_entry_committed(
        &mut self,
        node: NodeId,
        index: Index,
        entry: Option<&Entry>,
    ) -> Result<(), InvariantViolation> {
        let Some(entry) = entry else {
            return Err(InvariantViolation::new(
                INVARIANT_NAME,
                format!("{node} commits entry {index}, which is not in its log"),
            ));
        };
        match self.0.get(index as usize - 1) {
            Some(known) if known != entry => {
                let what = format!(
                    "{node} commits entry {index} of term {}, but a different entry of term {} was \
                     committed at that index",
                    entry.term, known.term
                );
                Err(InvariantViolation::new(INVARIANT_NAME, what))
            }
            Some(_) => Ok(()),
            None => {
                self.0.push(entry.clone());
                Ok(())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::test_support::entry;
    use super::*;

    #[test]
    fn detects_different_entries_at_one_index() {
        let mut applied = StateMachineSafety::default();
        assert_eq!(applied.on_entry_committed(NodeId(1), 1, Some(&entry(1, 1))), Ok(()));
        assert_eq!(applied.on_entry_committed(NodeId(2), 1, Some(&entry(1, 1))), Ok(()));
        assert!(applied.on_entry_committed(NodeId(3), 1, Some(&entry(1, 2))).is_err());
        assert!(applied.on_entry_committed(NodeId(3), 2, None).is_err());
    }
}
