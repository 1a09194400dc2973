//! Log Matching: if two logs have an entry with the same index and term, they are identical up to
//! that index.
//!
//! Ongaro, *Consensus: Bridging Theory and Practice* (2014), figure 3.2 and §3.5.

use crate::raft::log::{Index, Log};
use crate::replica::NodeId;

use crate::witness::InvariantViolation;

/// Checks Raft's Log Matching property for two logs. The first `known` entries are known to be
/// equal, and are skipped.
pub(super) fn check_log_pair(
    (a, left): (NodeId, &Log),
    (b, right): (NodeId, &Log),
    known: Index,
) -> Result<(), InvariantViolation> {
    // Compacted entries are checked by `snapshot_safety` instead.
    let known = known.max(left.base().index).max(right.base().index);
    let shorter = left.last_index().min(right.last_index());
    let same_term = |index: &Index| left.term_at(*index) == right.term_at(*index);
    let Some(common) = (known + 1..=shorter).rev().find(same_term) else { return Ok(()) };
    match (known + 1..=common).find(|index| left.get(*index) != right.get(*index)) {
        Some(index) => {
            let what = format!(
                "the logs of {a} and {b} have the same term at entry {common} but differ at \
                 entry {index}"
            );
            Err(InvariantViolation::new("log matching", what))
        }
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::super::test_support::node;
    use super::*;

    fn check_logs_with_terms(
        left: &[u64],
        right: &[u64],
        known: Index,
    ) -> Result<(), InvariantViolation> {
        let (left, right) = (node(left), node(right));
        check_log_pair((NodeId(1), left.log()), (NodeId(2), right.log()), known)
    }

    #[test]
    fn logs_may_diverge_but_not_match_again_later() {
        assert_eq!(check_logs_with_terms(&[1, 1, 2], &[1, 1, 3, 3], 0), Ok(()));
        assert_eq!(check_logs_with_terms(&[], &[1], 0), Ok(()));
        assert!(check_logs_with_terms(&[1, 1, 3], &[1, 2, 3], 0).is_err());
        assert_eq!(
            check_logs_with_terms(&[1, 1, 3], &[1, 2, 3], 2),
            Ok(()),
            "the known prefix is skipped"
        );
    }
}
