//! Decides when a model's own [narrowing](Specification::narrow) replaces the general shrinker.

use super::minimise::MinimisedHistory;
use crate::history::OpId;
use crate::linearizability::{Budget, Limit};
use crate::model::{Call, Specification};

/// A history of at most this many operations is easy to read. The shrinker is better for it, because
/// it keeps every result as it was recorded.
const MAX_READABLE_OPS: usize = 10;
/// The shrinker takes too long for a history of more than this many operations.
const MAX_SHRUNK_OPS: usize = 1_000;
/// The memory limit for listing the possible states of a narrowed history. They grow with its length,
/// so a longer search would only find states that are too long to read.
pub(super) const LISTING_MEMORY: usize = 64 << 20;

/// Returns the narrowed violation `calls`, unless the shrinker is likely to do better.
pub(super) fn counterexample<S: Specification>(
    specification: &S,
    calls: &[Call<S::Operation>],
    proof: &[OpId],
    limit: Limit,
    memory: usize,
) -> Option<MinimisedHistory<S::Operation>> {
    if calls.len() <= MAX_READABLE_OPS {
        return None;
    }
    let budget = Budget::new(limit.quarters(2), memory);
    let narrowed = specification.narrow(calls, proof, &budget)?;
    let is_minimal = narrowed.len() <= MAX_READABLE_OPS && !budget.is_exhausted();
    let counterexample =
        MinimisedHistory { calls: narrowed, truncated_at: 0, before: Vec::new(), is_minimal };
    (is_minimal || calls.len() > MAX_SHRUNK_OPS).then_some(counterexample)
}
