//! Infers, without searching, ordering constraints that every sequentially consistent order must
//! satisfy.
//!
//! For each read that returns write w, two rules are applied until no new constraint follows:
//!
//! 1. Any other write to the key that precedes the read also precedes w. Otherwise it would have
//!    overwritten w before the read.
//! 2. Any write to the key that follows w also follows the read, for the same reason.
//!
//! Most violations appear as a cycle (Zennou et al., "Gradual Consistency Checking", CAV 2019),
//! which explains them better than a failed search. A compare-and-set is treated as one step, so
//! nothing is ordered between its read and its write.

use super::clocks::{self, VectorClocks};
use super::constraint_graph::{ConstraintGraph, InferredEdge};
use super::reads_from::{Access, ReadSource, ReadsFromHistory};
use super::{CheckResult, Counterexample};
use crate::model::budget::Budget;

/// Maximum number of rounds of inference. Ordering constraints that are not found by then are left
/// to the backtracking search.
const MAX_ROUNDS: u32 = 16;
/// Maximum number of inferred ordering constraints to keep.
const MAX_EDGES: usize = 4_000_000;

/// Checks that the ordering constraints which sequential consistency implies have no cycle. The
/// error is either a violation or the limit that was reached. `sorted` must be a topological sort
/// of the causal order.
pub(super) fn check_constraints(
    reads_from: &ReadsFromHistory,
    sorted: &[u32],
    budget: &Budget,
) -> Result<(), CheckResult> {
    let mut inferred: Vec<InferredEdge> = Vec::new();
    let mut sorted = sorted.to_vec();
    for round in 1..=MAX_ROUNDS {
        let mut rules = InferenceRound { reads_from, round, found: Vec::new(), missed: None };
        let visited =
            clocks::for_each_session_batch(reads_from, &sorted, &inferred, budget, |clocks| {
                rules.infer_constraints(clocks);
                size_of_val(inferred.as_slice()) + size_of_val(rules.found.as_slice())
            });
        let visited = visited.map_err(|limit| CheckResult::Unknown(limit.undecided()));
        let InferenceRound { found, missed, .. } = rules;
        if missed.is_none() && (found.is_empty() || inferred.len() + found.len() > MAX_EDGES) {
            visited?;
            break;
        }
        if let Some((_, read, newer)) = missed {
            let order = ConstraintGraph::new(reads_from, |_| true, |_| true, &inferred);
            let path = order.shortest_path(newer, read, u32::MAX).unwrap_or_default();
            return Err(CheckResult::from_counterexample(Some(Counterexample::from_stale_read(
                &order, None, read, newer, path, None,
            ))));
        }
        inferred.extend(found);
        let order = ConstraintGraph::new(reads_from, |_| true, |_| true, &inferred);
        match order.topological_order() {
            Some(next) => sorted = next,
            None => {
                let cycle = order.shortest_cycle().unwrap_or_default();
                return Err(CheckResult::from_counterexample(Some(Counterexample::from_cycle(
                    &order, cycle, None,
                ))));
            }
        }
        visited?;
    }
    Ok(())
}

struct InferenceRound<'a> {
    reads_from: &'a ReadsFromHistory,
    round: u32,
    found: Vec<InferredEdge>,
    /// The earliest read that returned the initial value although a write to its key precedes it,
    /// as (position of the read's invocation in the history, read, write).
    missed: Option<(u32, u32, u32)>,
}

impl InferenceRound<'_> {
    fn infer_constraints(&mut self, clocks: &VectorClocks) {
        for read in 0..self.reads_from.len() as u32 {
            let node = self.reads_from.node(read);
            let Access::Read(source) = node.access else { continue };
            for (session, writes) in self.reads_from.writers_in(node.object, &clocks.sessions) {
                let session = *session as usize;
                let known = clocks.count_operations_before(read, session);
                let before =
                    writes.partition_point(|it| self.reads_from.node(*it).position < known);
                if let Some(last) = before.checked_sub(1) {
                    self.order_write_before_read_source(
                        clocks,
                        session,
                        read,
                        writes[last],
                        source,
                    );
                }
                let from = match source {
                    ReadSource::Initial => 0,
                    ReadSource::Write(write) => clocks.first_position_after(write, session),
                };
                let after = writes.partition_point(|it| self.reads_from.node(*it).position < from);
                let mut after =
                    writes[after..].iter().filter(|it| ReadSource::Write(**it) != source);
                if let Some(write) = after.next() {
                    self.order_write_after_read(clocks, session, read, *write, source);
                }
            }
        }
    }

    /// Orders `write`, which precedes `read`, before the write that `read` returned (`source`). In
    /// the opposite order, `write` would have overwritten that value before the read.
    fn order_write_before_read_source(
        &mut self,
        clocks: &VectorClocks,
        session: usize,
        read: u32,
        write: u32,
        source: ReadSource,
    ) {
        let position = self.reads_from.node(write).position;
        match source {
            ReadSource::Initial => {
                let found = (self.reads_from.node(read).call, read, write);
                self.missed = Some(self.missed.map_or(found, |missed| missed.min(found)));
            }
            ReadSource::Write(seen)
                if seen != write && clocks.count_operations_before(seen, session) <= position =>
            {
                let to = self.reads_from.cas_read(seen).unwrap_or(seen);
                let (because, stage) = ([write, read], self.round);
                self.found.push(InferredEdge { from: write, to, by: read, because, stage });
            }
            ReadSource::Write(_) => {}
        }
    }

    /// Orders `write` after `read`. `write` overwrites the value that `read` returned (`source`),
    /// so if it came first, `read` could not have returned that value.
    fn order_write_after_read(
        &mut self,
        clocks: &VectorClocks,
        session: usize,
        read: u32,
        write: u32,
        source: ReadSource,
    ) {
        let own = self.reads_from.cas_write(read);
        let position = self.reads_from.node(write).position;
        let from = own.unwrap_or(read);
        if own == Some(write) || clocks.first_position_after(from, session) <= position {
            return;
        }
        let to = self.reads_from.cas_read(write).unwrap_or(write);
        let because = match source {
            ReadSource::Initial => [write, write],
            ReadSource::Write(seen) => [seen, write],
        };
        self.found.push(InferredEdge { from, to, by: read, because, stage: self.round });
    }
}
