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

use super::clocks::{self, Clocks};
use super::order::{Forced, Order};
use super::trace::{Access, Source, Trace};
use super::{Anomaly, Counterexample};
use crate::linearizability::{Budget, Resource};

/// The causal order of a trace, and the result of checking it.
#[derive(Debug)]
pub(super) struct Causal {
    order: Order,
    /// The nodes in topological order; empty if the causal order has a cycle.
    pub(super) sorted: Vec<u32>,
    /// The violation of causal consistency, if any.
    pub(super) counterexample: Option<Counterexample>,
    /// Edges of the conflict order that the causal order does not imply.
    pub(super) conflicts: Vec<Forced>,
    /// The limit that left some sessions unchecked. A violation found before the limit is still
    /// valid.
    pub(super) limit: Option<Resource>,
}

/// A read that missed a causally preceding write. The earliest such read is reported.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Missed {
    call: u32,
    read: u32,
    newer: u32,
    /// The write that the read observed instead, or `None` for the initial value.
    older: Option<u32>,
}

impl Causal {
    pub(super) fn of(trace: &Trace, budget: &Budget) -> Self {
        let order = Order::of(trace, |_| true, |_| true, &[]);
        let Some(sorted) = order.sorted() else {
            let counterexample = order
                .cycle()
                .map(|cycle| Counterexample::cycle(&order, cycle, Some(Anomaly::CyclicCO)));
            return Causal {
                order,
                sorted: Vec::new(),
                counterexample,
                conflicts: Vec::new(),
                limit: None,
            };
        };
        let (mut missed, mut conflicts): (Option<Missed>, _) = (None, Vec::new());
        let visited = clocks::visit(trace, &sorted, &[], budget, |clocks| {
            for read in 0..trace.len() as u32 {
                let Some(found) = check_read(trace, clocks, read, &mut conflicts) else { continue };
                missed = Some(missed.map_or(found, |missed| missed.min(found)));
            }
            size_of_val(conflicts.as_slice())
        });
        let counterexample = missed.map(|missed| missed_write(&order, missed));
        Causal { order, sorted, counterexample, conflicts, limit: visited.err() }
    }

    /// Returns the violation of causal convergence, if any. The trace must be causally consistent.
    pub(super) fn convergence(&self) -> Option<Counterexample> {
        if self.conflicts.is_empty() {
            return None;
        }
        let mut order = self.order.clone();
        order.force(&self.conflicts);
        if order.sorted().is_some() {
            return None;
        }
        let cycle = order.cycle()?;
        Some(Counterexample::cycle(&order, cycle, Some(Anomaly::CyclicCF)))
    }
}

/// Checks whether `read` missed a newer write that causally precedes it, in the sessions that
/// `clocks` covers. Appends the conflict edges of `read` to `conflicts`.
fn check_read(
    trace: &Trace,
    clocks: &Clocks,
    read: u32,
    conflicts: &mut Vec<Forced>,
) -> Option<Missed> {
    let node = trace.node(read);
    let Access::Read(source) = node.access else { return None };
    let mut missed = None;
    for (session, writes) in trace.writers_in(node.object, &clocks.sessions) {
        let known = clocks.seen(read, *session as usize);
        let before = writes.partition_point(|write| trace.node(*write).position < known);
        let Some(newer) = before.checked_sub(1).map(|last| writes[last]) else { continue };
        let position = trace.node(newer).position;
        let older = match source {
            Source::Initial => None,
            Source::Of(seen) if seen == newer => continue,
            Source::Of(seen) if clocks.next(seen, *session as usize) <= position => Some(seen),
            Source::Of(seen) => {
                if clocks.seen(seen, *session as usize) <= position {
                    conflicts.push(Forced::by_read(newer, seen, read, 1));
                }
                continue;
            }
        };
        let found = Missed { call: node.call, read, newer, older };
        missed = Some(missed.map_or(found, |missed: Missed| missed.min(found)));
    }
    missed
}

fn missed_write(order: &Order, missed: Missed) -> Counterexample {
    let Missed { read, newer, older, .. } = missed;
    let path = order.path(newer, read, u32::MAX).unwrap_or_default();
    match older {
        None => {
            Counterexample::missed(order, None, read, newer, path, Some(Anomaly::WriteCOInitRead))
        }
        Some(older) => {
            let older = (older, order.path(older, newer, u32::MAX).unwrap_or_default());
            Counterexample::missed(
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
