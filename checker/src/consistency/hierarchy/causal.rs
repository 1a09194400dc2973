//! Causal consistency (CC) and causal convergence (CCv).
//!
//! Follows Bouajjani, Enea, Guerraoui & Hamza, "On Verifying Causal Consistency" (POPL 2017),
//! section 5. With unique values, a history is causally consistent if and only if its causal order
//! *co* = (session order ∪ reads-from)⁺ contains none of a few bad patterns. Causal convergence
//! forbids one more pattern: a cycle in the union of *co* and the *conflict* order. The conflict
//! order puts write w1 before write w2 of the same key if a read causally follows w1 but returns
//! w2.
//!
//! For each read, only the last causally preceding write of each session needs checking, because
//! the session's other writes precede that one. This takes O(n·k) time for n operations in k
//! sessions (Liu et al., AWDIT, PLDI 2025).

use super::clocks::{self, VectorClocks};
use super::constraint_graph::{ConstraintGraph, InferredEdge};
use super::reads_from::{Access, ReadSource, ReadsFromHistory};
use super::{Anomaly, Counterexample};
use crate::linearizability::{Budget, Resource};

/// The causal order of a history's reads and writes, and the result of checking causal consistency.
#[derive(Debug)]
pub(super) struct CausalOrder {
    order: ConstraintGraph,
    /// The reads and writes in a topological order of the causal order; empty if that has a cycle.
    pub(super) sorted: Vec<u32>,
    /// The violation of causal consistency, if any.
    pub(super) counterexample: Option<Counterexample>,
    /// Ordering constraints between concurrent writes. If write A causally precedes a read that
    /// returned the concurrent write B, then A must be older than B.
    pub(super) conflicts: Vec<InferredEdge>,
    /// The time or memory limit that was reached before all sessions were checked, if any. A
    /// violation found before the limit is still valid.
    pub(super) limit: Option<Resource>,
}

/// A read that missed a causally preceding write. Sorts by the read's invocation, so that the
/// earliest one can be reported.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct StaleRead {
    call: u32,
    read: u32,
    newer: u32,
    /// The write that the read observed instead, or `None` for the initial value.
    older: Option<u32>,
}

impl CausalOrder {
    pub(super) fn new(reads_from: &ReadsFromHistory, budget: &Budget) -> Self {
        let order = ConstraintGraph::new(reads_from, |_| true, |_| true, &[]);
        let Some(sorted) = order.topological_order() else {
            let counterexample = order
                .shortest_cycle()
                .map(|cycle| Counterexample::from_cycle(&order, cycle, Some(Anomaly::CyclicCO)));
            return CausalOrder {
                order,
                sorted: Vec::new(),
                counterexample,
                conflicts: Vec::new(),
                limit: None,
            };
        };
        let (mut missed, mut conflicts): (Option<StaleRead>, _) = (None, Vec::new());
        let visited = clocks::for_each_session_batch(reads_from, &sorted, &[], budget, |clocks| {
            for read in 0..reads_from.len() as u32 {
                let Some(found) = check_read(reads_from, clocks, read, &mut conflicts) else {
                    continue;
                };
                missed = Some(missed.map_or(found, |missed| missed.min(found)));
            }
            size_of_val(conflicts.as_slice())
        });
        let counterexample = missed.map(|missed| stale_read_counterexample(&order, missed));
        CausalOrder { order, sorted, counterexample, conflicts, limit: visited.err() }
    }

    /// Returns the violation of causal convergence, if any. The history must be causally
    /// consistent.
    pub(super) fn convergence(&self) -> Option<Counterexample> {
        if self.conflicts.is_empty() {
            return None;
        }
        let mut order = self.order.clone();
        order.add_inferred_edges(&self.conflicts);
        if order.topological_order().is_some() {
            return None;
        }
        let cycle = order.shortest_cycle()?;
        Some(Counterexample::from_cycle(&order, cycle, Some(Anomaly::CyclicCF)))
    }
}

/// Checks whether `read` missed a newer write that causally precedes it, considering only writes of
/// the sessions in `clocks`. If such a write is concurrent with the write that `read` returned,
/// appends an edge between the two to `conflicts`.
fn check_read(
    reads_from: &ReadsFromHistory,
    clocks: &VectorClocks,
    read: u32,
    conflicts: &mut Vec<InferredEdge>,
) -> Option<StaleRead> {
    let node = reads_from.node(read);
    let Access::Read(source) = node.access else { return None };
    let mut missed = None;
    for (session, writes) in reads_from.writers_in(node.object, &clocks.sessions) {
        let known = clocks.count_operations_before(read, *session as usize);
        let before = writes.partition_point(|write| reads_from.node(*write).position < known);
        let Some(newer) = before.checked_sub(1).map(|last| writes[last]) else { continue };
        let position = reads_from.node(newer).position;
        let older = match source {
            ReadSource::Initial => None,
            ReadSource::Write(seen) if seen == newer => continue,
            ReadSource::Write(seen)
                if clocks.first_position_after(seen, *session as usize) <= position =>
            {
                Some(seen)
            }
            ReadSource::Write(seen) => {
                if clocks.count_operations_before(seen, *session as usize) <= position {
                    conflicts.push(InferredEdge::by_read(newer, seen, read, 1));
                }
                continue;
            }
        };
        let found = StaleRead { call: node.call, read, newer, older };
        missed = Some(missed.map_or(found, |missed: StaleRead| missed.min(found)));
    }
    missed
}

fn stale_read_counterexample(order: &ConstraintGraph, missed: StaleRead) -> Counterexample {
    let StaleRead { read, newer, older, .. } = missed;
    let path = order.shortest_path(newer, read, u32::MAX).unwrap_or_default();
    match older {
        None => Counterexample::from_stale_read(
            order,
            None,
            read,
            newer,
            path,
            Some(Anomaly::WriteCOInitRead),
        ),
        Some(older) => {
            let older = (older, order.shortest_path(older, newer, u32::MAX).unwrap_or_default());
            Counterexample::from_stale_read(
                order,
                Some(older),
                read,
                newer,
                path,
                Some(Anomaly::WriteCORead),
            )
        }
    }
}
