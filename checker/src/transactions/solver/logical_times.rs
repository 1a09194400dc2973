//! Derives logical times from session order and from the reads that identify their writes.
//!
//! Without real-time order, any version of a key is a candidate for an ambiguous read. But sessions
//! that read each other's writes are ordered, except over short distances. This module expresses
//! that order as intervals: one ends before another begins only if the first transaction is in the
//! causal past of the second. From causal consistency up, it is then visible to the second in every
//! valid execution, exactly as under real-time order.

use crate::model::budget::Budget;
use crate::transactions::graph::dependency_graph::DependencyGraph;
use crate::transactions::graph::graph_algorithms::topological_sort;
use crate::transactions::graph::jagged_array::JaggedArray;
use crate::transactions::graph::reachability::{TransactionChains, VectorClocks};
use crate::transactions::input::history::NEVER;
use crate::transactions::level::{Isolation, Level, Order};
use crate::transactions::order::time_estimates::{SortedGraph, TimeInterval};
use crate::transactions::order::weak_isolation::visibility_graph;
use crate::transactions::report::Options;
use crate::transactions::versions::indexed_history::IndexedHistory;

/// Maximum number of sessions. Each costs one entry in the vector clock of every transaction.
const MAX_SESSIONS: usize = 256;

/// Returns a logical interval for each transaction, or `None` if that exceeds the limits. An
/// interval ends at [`NEVER`] if its transaction is indeterminate, and in no other's causal past.
pub(super) fn causal_intervals(
    indexed: &IndexedHistory<'_>,
    options: &Options,
    budget: &Budget,
) -> Option<Vec<TimeInterval>> {
    let level = Level::new(Isolation::Causal, Order::Session);
    let visible = visibility_graph(indexed, &DependencyGraph::new(indexed, level, true));
    let (layout, nodes) = (visible.layout, visible.nodes);
    let out = JaggedArray::new(nodes as usize, visible.edges.iter().copied());
    let sorted = topological_sort(&out, nodes);
    let graph = SortedGraph { layout, out: &out, sorted: &sorted };
    let chains = TransactionChains::new(indexed, graph);
    let is_affordable =
        chains.count <= MAX_SESSIONS && VectorClocks::bytes(nodes, &chains) <= options.memory;
    if !is_affordable || sorted.len() < nodes as usize {
        return None;
    }
    let mut clocks = VectorClocks::new(nodes, &chains);
    clocks.compute(layout, &chains, &out, &sorted, budget).ok()?;
    let ends = interval_ends(indexed, graph, chains.count as u32);
    let ends_by_session =
        JaggedArray::new(chains.count, chains.chain.iter().copied().zip(ends.iter().copied()));
    // An interval begins at the earliest end among the transactions outside its causal past.
    let interval = |(txn, ret): (u32, &u32)| {
        let outside = (0..chains.count as u32).filter_map(|chain| {
            ends_by_session.row(chain).get(clocks.committed_before(txn, chain) as usize)
        });
        TimeInterval { call: outside.copied().fold(layout.event_count(), u32::min), ret: *ret }
    };
    Some((0..).zip(&ends).map(interval).collect())
}

/// Returns the end of each interval. Any times are sound that never decrease within a session.
///
/// The time is the transaction's position, if it leads to one of the `last` transactions. Otherwise
/// it is the end of the history, so that it does not hold back the beginnings of all later ones.
fn interval_ends(indexed: &IndexedHistory<'_>, graph: SortedGraph<'_>, last: u32) -> Vec<u32> {
    let count = graph.layout.event_count();
    let mut leads_to_last = vec![false; graph.sorted.len()];
    for &node in graph.sorted.iter().rev() {
        let is_last = (count - last..count).contains(&node);
        leads_to_last[node as usize] =
            is_last || graph.out.row(node).iter().any(|next| leads_to_last[*next as usize]);
    }
    let end = |txn: u32| {
        if indexed.completed_at(txn) == NEVER && graph.out.row(txn).is_empty() {
            NEVER
        } else if leads_to_last[txn as usize] {
            txn
        } else {
            count
        }
    };
    (0..count).map(end).collect()
}
