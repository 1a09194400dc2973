//! Vector clocks (Fidge 1988, Mattern 1989) for the reads and writes of a history, computed for one
//! batch of sessions at a time.
//!
//! Each operation has two clocks. The first counts, per session, the operations that precede it.
//! The second holds, per session, the position of the first operation that follows it. Every query
//! needs only one session's entry, so the clocks of a batch can be dropped before the next batch is
//! computed. Memory is therefore proportional to the number of operations, regardless of the number
//! of sessions.

use std::ops::Range;

use super::constraint_graph::InferredEdge;
use super::reads_from::ReadsFromHistory;
use crate::model::budget::{Budget, Resource};

/// Number of sessions whose vector clock entries are computed at a time, which bounds memory use.
const SESSIONS_PER_BATCH: usize = 32;

/// The vector clocks of all reads and writes, with entries for only one batch of sessions.
#[derive(Debug)]
pub(super) struct VectorClocks {
    pub(super) sessions: Range<usize>,
    seen: Vec<u32>,
    next: Vec<u32>,
}

impl VectorClocks {
    /// Returns the number of operations of `session` that happen before the operation `node`,
    /// including `node` itself.
    pub(super) fn count_operations_before(&self, node: u32, session: usize) -> u32 {
        self.seen[self.entry_index(node, session)]
    }

    /// Returns the position within `session` of its first operation that is `node` or happens after
    /// `node`, or `u32::MAX` if there is none.
    pub(super) fn first_position_after(&self, node: u32, session: usize) -> u32 {
        self.next[self.entry_index(node, session)]
    }

    fn entry_index(&self, node: u32, session: usize) -> usize {
        node as usize * self.sessions.len() + session - self.sessions.start
    }
}

/// Computes the vector clocks for one batch of sessions at a time, and calls `visit` with each
/// batch. `sorted` must be in topological order. `visit` returns the number of bytes that it has
/// retained so far, which count against the memory limit.
///
/// # Errors
/// Returns the time or memory limit that was reached before the last batch.
pub(super) fn for_each_session_batch(
    reads_from: &ReadsFromHistory,
    sorted: &[u32],
    inferred: &[InferredEdge],
    budget: &Budget,
    mut visit: impl FnMut(&VectorClocks) -> usize,
) -> Result<(), Resource> {
    let mut retained_bytes = 0;
    let mut by_target: Vec<InferredEdge> = inferred.to_vec();
    crate::common::sort::by_key(&mut by_target, |edge| edge.to);
    let into = |node: u32| {
        let from = by_target.partition_point(|edge| edge.to < node);
        by_target[from..].iter().take_while(move |edge| edge.to == node).map(|edge| edge.from)
    };
    for first in (0..reads_from.session_count()).step_by(SESSIONS_PER_BATCH) {
        let sessions = first..reads_from.session_count().min(first + SESSIONS_PER_BATCH);
        let width = sessions.len();
        budget.work(reads_from.len() * width)?;
        budget.fits(retained_bytes)?;
        let mut clocks = VectorClocks {
            sessions,
            seen: vec![0; reads_from.len() * width],
            next: vec![u32::MAX; reads_from.len() * width],
        };
        for &node in sorted {
            let own = reads_from.node(node);
            if clocks.sessions.contains(&(own.session as usize)) {
                let at = clocks.entry_index(node, own.session as usize);
                (clocks.seen[at], clocks.next[at]) = (own.position + 1, own.position);
            }
            let causes = reads_from
                .previous_in_session(node)
                .into_iter()
                .chain(reads_from.write_read_by(node))
                .chain(into(node));
            for cause in causes {
                merge_clock(&mut clocks.seen, width, node, cause, u32::max);
            }
        }
        for &node in sorted.iter().rev() {
            let causes = reads_from
                .previous_in_session(node)
                .into_iter()
                .chain(reads_from.write_read_by(node))
                .chain(into(node));
            for cause in causes {
                merge_clock(&mut clocks.next, width, cause, node, u32::min);
            }
        }
        retained_bytes = visit(&clocks);
    }
    Ok(())
}

fn merge_clock(
    clocks: &mut [u32],
    width: usize,
    into: u32,
    from: u32,
    combine: impl Fn(u32, u32) -> u32,
) {
    let (into, from) = (into as usize * width, from as usize * width);
    for column in 0..width {
        clocks[into + column] = combine(clocks[into + column], clocks[from + column]);
    }
}
