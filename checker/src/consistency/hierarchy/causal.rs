//! Causal consistency (CC) and causal convergence (CCv).
//!
//! Follows Bouajjani, Enea, Guerraoui & Hamza, "On Verifying Causal Consistency" (POPL 2017),
//! section 5. With unique values, a history is causally consistent if and only if its causal order
//! *co* = (session order ∪ reads-from)⁺ contains none of a few bad patterns. Causal convergence
//! forbids one more pattern: a cycle in the union of *co* and the *conflict* order. The conflict
//! order puts write w1 before write w2 of the same key if a read causally follows w1 but returns
//! w2.
//!
//! For the conflict order, only the last write of each session that causally precedes a read needs
//! checking, because the session's other writes precede that one. This takes O(n·k) time for n
//! operations in k sessions (Liu et al., AWDIT, PLDI 2025).

use super::clocks::{self, VectorClocks};
use super::constraint_graph::{ConstraintGraph, InferredEdge};
use super::reads_from::ReadsFromHistory;
use super::{Anomaly, CheckResult, Counterexample, stale_reads};
use crate::model::budget::{Budget, Resource};

/// The causal order of a history's reads and writes, and the result of checking causal consistency.
#[derive(Debug)]
pub(super) struct CausalOrder {
    /// The reads and writes in a topological order of the causal order; empty if that has a cycle.
    pub(super) sorted: Vec<u32>,
    /// The violation of causal consistency, if any.
    pub(super) counterexample: Option<Counterexample>,
    /// The time limit that was reached before all reads were checked, if any. A violation found
    /// before the limit is still valid.
    pub(super) limit: Option<Resource>,
}

impl CausalOrder {
    pub(super) fn new(reads_from: &ReadsFromHistory, budget: &Budget) -> Self {
        let Some(sorted) = stale_reads::causal_sort(reads_from) else {
            let counterexample = find_cycle(&causal_graph(reads_from), Anomaly::CyclicCO);
            return CausalOrder { sorted: Vec::new(), counterexample, limit: None };
        };
        let stale = stale_reads::find(reads_from, &sorted, budget);
        let counterexample = stale.earliest.map(|read| {
            let newer = stale_reads::missed_write(reads_from, &sorted, read);
            stale_read_counterexample(reads_from, read, newer.expect("a stale read missed a write"))
        });
        CausalOrder { sorted, counterexample, limit: stale.limit }
    }

    /// Checks causal convergence, given that no violation of causal consistency was found.
    pub(super) fn convergence(
        &self,
        reads_from: &ReadsFromHistory,
        budget: &Budget,
    ) -> CheckResult {
        let mut conflicts = Vec::new();
        let visited =
            clocks::for_each_session_batch(reads_from, &self.sorted, &[], budget, |clocks| {
                for read in 0..reads_from.len() as u32 {
                    add_conflicts(reads_from, clocks, read, &mut conflicts);
                }
                size_of_val(conflicts.as_slice())
            });
        let mut order = causal_graph(reads_from);
        order.add_inferred_edges(&conflicts);
        let counterexample = match order.topological_order() {
            Some(_) => None,
            None => find_cycle(&order, Anomaly::CyclicCF),
        };
        CheckResult::from_limited_check(counterexample, self.limit.or(visited.err()))
    }
}

fn causal_graph(reads_from: &ReadsFromHistory) -> ConstraintGraph {
    ConstraintGraph::new(reads_from, |_| true, |_| true, &[])
}

fn find_cycle(order: &ConstraintGraph, anomaly: Anomaly) -> Option<Counterexample> {
    Some(Counterexample::from_cycle(order, order.shortest_cycle()?, Some(anomaly)))
}

/// Appends to `conflicts` an edge to the write that `read` returned from each concurrent write that
/// causally precedes `read`, and so must be older. Considers only the sessions in `clocks`.
fn add_conflicts(
    reads_from: &ReadsFromHistory,
    clocks: &VectorClocks,
    read: u32,
    conflicts: &mut Vec<InferredEdge>,
) {
    let Some(seen) = reads_from.write_read_by(read) else { return };
    for (session, writes) in reads_from.writers_in(reads_from.node(read).object, &clocks.sessions) {
        let known = clocks.count_operations_before(read, *session as usize);
        let before = writes.partition_point(|write| reads_from.node(*write).position < known);
        let Some(&last) = writes[..before].last() else { continue };
        let known_to_seen = clocks.count_operations_before(seen, *session as usize);
        if known_to_seen <= reads_from.node(last).position {
            conflicts.push(InferredEdge::by_read(last, seen, read, 1));
        }
    }
}

fn stale_read_counterexample(
    reads_from: &ReadsFromHistory,
    read: u32,
    newer: u32,
) -> Counterexample {
    let order = causal_graph(reads_from);
    let path = |from, to| order.shortest_path(from, to, u32::MAX).unwrap_or_default();
    let older = reads_from.write_read_by(read).map(|older| (older, path(older, newer)));
    let anomaly = if older.is_some() { Anomaly::WriteCORead } else { Anomaly::WriteCOInitRead };
    Counterexample::from_stale_read(&order, older, read, newer, path(newer, read), Some(anomaly))
}
