//! Checks transactional causal consistency without vector clocks, for histories where the clocks
//! would need about one entry per transaction.
//!
//! A total order of the transactions is causally consistent unless some read misses a write: a
//! write that is visible to the read, and is ordered between the read and the version that it
//! returned. The check starts from the recorded order, in which few reads have any write to their
//! key in that range, and searches only that range. Each missed write adds a dependency edge, and
//! the transactions are then sorted again ("repaired").

use super::order_search::StopReason;
use super::weak_isolation::{InferenceLimits, add_visibility_edge};
use crate::transactions::graph::dependency_graph::DependencyGraph;
use crate::transactions::graph::graph_algorithms::{topological_sort, topological_sort_preferring};
use crate::transactions::graph::jagged_array::JaggedArray;
use crate::transactions::versions::indexed_history::{IndexedHistory, NONE};

/// Maximum number of dependency edges that one read may add in the first round of [`repair_order`].
/// The maximum doubles in each round.
const INITIAL_MAX_EDGES_PER_READ: usize = 8;

/// The outcome of searching for a causally consistent order by repairing the recorded order.
pub(crate) enum CausalOrderOutcome {
    /// A causally consistent order of the graph's nodes.
    Order(Vec<u32>),
    /// The dependency graph has a cycle.
    Cycle,
    /// The step limit was reached, because the recorded order is far from a valid one.
    StepLimitReached,
}

/// Searches for a causally consistent order, starting from invocation order, in at most about
/// `steps` steps. Adds the edges that causal consistency requires to `dependencies`. `visibility`
/// is the graph of which transactions are visible to which; it has the nodes of `dependencies` plus
/// auxiliary ones.
pub(crate) fn repair_order(
    indexed: &IndexedHistory<'_>,
    dependencies: &mut DependencyGraph,
    visibility: &DependencyGraph,
    steps: usize,
    limits: InferenceLimits<'_>,
) -> Result<CausalOrderOutcome, StopReason> {
    let nodes = visibility.nodes as usize;
    let mut search = MissedWriteSearch {
        indexed,
        predecessors: JaggedArray::new(
            nodes,
            visibility.edges.iter().map(|(from, to)| (*to, *from)),
        ),
        position_of: vec![0; nodes],
        is_visited: vec![false; nodes],
        visited: Vec::new(),
        steps,
    };
    let (mut order, mut max_edges) =
        (dependencies.events_in_invocation_order(indexed), INITIAL_MAX_EDGES_PER_READ);
    loop {
        limits.charge_work(dependencies.edges.len(), dependencies)?;
        let edges = dependencies.edges.iter().chain(&visibility.edges).copied();
        if topological_sort(&JaggedArray::new(nodes, edges.clone()), visibility.nodes).len() < nodes
        {
            return Ok(CausalOrderOutcome::Cycle);
        }
        order = topological_sort_preferring(edges, visibility.nodes, &order);
        for (position, node) in (0..).zip(&order) {
            search.position_of[*node as usize] = position;
        }
        let edge_count = dependencies.edges.len();
        for key in 0..indexed.key_count() {
            search.add_edges_for_missed_writes(key, max_edges, dependencies, limits)?;
        }
        search.steps = search.steps.saturating_sub(nodes);
        if search.steps == 0 {
            return Ok(CausalOrderOutcome::StepLimitReached);
        }
        if dependencies.edges.len() == edge_count {
            return Ok(CausalOrderOutcome::Order(order));
        }
        max_edges = max_edges.saturating_mul(2);
    }
}

struct MissedWriteSearch<'a> {
    indexed: &'a IndexedHistory<'a>,
    /// For each node, its direct predecessors in the visibility graph.
    predecessors: JaggedArray<u32>,
    /// The position of each node in the candidate order of the transactions.
    position_of: Vec<u32>,
    is_visited: Vec<bool>,
    visited: Vec<u32>,
    /// Number of node visits left before the step limit. Once it is zero, no more reads are
    /// checked.
    steps: usize,
}

impl MissedWriteSearch<'_> {
    /// Checks whether each read of `key` missed a visible write in the candidate order, and adds up
    /// to `max_edges` dependency edges for each read that did.
    fn add_edges_for_missed_writes(
        &mut self,
        key: u32,
        max_edges: usize,
        dependencies: &mut DependencyGraph,
        limits: InferenceLimits<'_>,
    ) -> Result<(), StopReason> {
        let indexed = self.indexed;
        let writer_position = |version: u32| match indexed.writer[version as usize] {
            NONE => None,
            writer => Some(self.position_of[writer as usize]),
        };
        let mut versions: Vec<_> =
            indexed.versions_of(key).map(|it| (writer_position(it), it)).collect();
        versions.sort_unstable();
        for pair in versions.windows(2) {
            let (read, overwritten) = (pair[0].1, pair[1].0.unwrap_or(0));
            for &reader in indexed.readers.row(read) {
                if overwritten >= self.position_of[reader as usize] || self.steps == 0 {
                    continue;
                }
                let (found, work) = self.visible_versions(reader, key, overwritten, max_edges);
                for seen in found {
                    add_visibility_edge(indexed, dependencies, seen, read, reader);
                }
                self.steps = self.steps.saturating_sub(work);
                limits.charge_work(work, dependencies)?;
            }
        }
        Ok(())
    }

    /// Searches backwards from `reader` for visible writes to `key`, ignoring nodes before position
    /// `lowest` in the candidate order. Returns the versions found, stopping after `max_edges`, and
    /// the number of nodes visited.
    fn visible_versions(
        &mut self,
        reader: u32,
        key: u32,
        lowest: u32,
        max_edges: usize,
    ) -> (Vec<u32>, usize) {
        let (indexed, mut found, mut done) = (self.indexed, Vec::new(), 0);
        self.visited.push(reader);
        while found.len() < max_edges
            && let Some(&node) = self.visited.get(done)
        {
            done += 1;
            for &earlier in self.predecessors.row(node) {
                if self.position_of[earlier as usize] < lowest
                    || std::mem::replace(&mut self.is_visited[earlier as usize], true)
                {
                    continue;
                }
                self.visited.push(earlier);
                if (earlier as usize) < indexed.txn_count() {
                    let mut writes = indexed.writes.row(earlier).iter();
                    found.extend(writes.find(|version| indexed.key[**version as usize] == key));
                }
            }
        }
        for node in self.visited.drain(..) {
            self.is_visited[node as usize] = false;
        }
        (found, done)
    }
}
