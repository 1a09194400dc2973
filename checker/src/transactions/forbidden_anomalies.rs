//! Checks the consistency models that are not an [`Isolation`] level, such as cursor stability, by
//! searching for the anomalies that they forbid.
//!
//! Like Elle, these checks use only the dependencies that the history reveals. They do not try
//! every order of unordered writes, so they cannot return a valid order as proof. The anomalies are
//! Adya's (Weak Consistency, 1999, chapter 4).

use std::collections::VecDeque;

use super::anomaly::Anomaly;
use super::check::GRACE_WORK_FACTOR;
use super::graph::dependency_graph::{DependencyGraph, EdgeReason, LostUpdate};
use super::graph::graph_algorithms::{
    strongly_connected_components, topological_sort, topological_sort_preferring,
};
use super::graph::jagged_array::JaggedArray;
use super::input::history::History;
use super::level::{Isolation, Level, Order};
use super::versions::indexed_history::{IndexedHistory, NONE, ReadMode};
use super::violation::{Dependency, Violation};
use crate::model::budget::{Budget, Resource};

/// The anomalies that a model forbids. Each variant also forbids the anomalies of the earlier
/// variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ForbiddenAnomalies {
    /// Only Adya's G1: aborted reads, intermediate reads and circular information flow.
    G1,
    /// Two transactions read one version of a key, and both write the key.
    LostUpdate,
    /// A dependency cycle with exactly one anti-dependency (read-write) edge.
    GSingle,
    /// A dependency cycle with at most one read-only transaction.
    GUpdate,
}

/// Searches `history` for one of the `forbidden` anomalies, and returns it as a violation.
pub(super) fn find_forbidden_anomaly(
    history: &History,
    forbidden: ForbiddenAnomalies,
    order: Order,
    budget: &Budget,
) -> Result<Option<Violation>, Resource> {
    let has_repeats = !history.repeated_elements.is_empty();
    let without_repeats = has_repeats.then(|| history.without_repeated_elements());
    let history = without_repeats.as_ref().unwrap_or(history);
    let order = if history.has_real_time { order } else { order.min(Order::Session) };
    let mode = match forbidden {
        ForbiddenAnomalies::G1 | ForbiddenAnomalies::LostUpdate => ReadMode::Phantoms,
        ForbiddenAnomalies::GSingle | ForbiddenAnomalies::GUpdate => ReadMode::All,
    };
    let indexed = IndexedHistory::new(history, mode, None);
    let budget = &budget.for_object(GRACE_WORK_FACTOR * indexed.total_size());
    if let Some(anomaly) = indexed
        .anomalies
        .iter()
        .find(|it| it.kind.weakest_violated_level() <= Isolation::ReadCommitted)
    {
        return Ok(Some(Violation::from_non_cycle_anomaly(history, anomaly, order)));
    }
    let flow = DependencyGraph::new(&indexed, Level::new(Isolation::ReadCommitted, order), true);
    if is_cyclic(&flow) {
        return Ok(Some(Violation::from_cycle(&indexed, &flow, budget)));
    }
    if forbidden == ForbiddenAnomalies::G1 {
        return Ok(None);
    }
    drop(flow);
    let mut all = DependencyGraph::new(&indexed, Level::new(Isolation::Serializable, order), true);
    let snapshot = |anomaly, violation| Violation {
        anomaly,
        level: Level::new(Isolation::SnapshotIsolation, order),
        ..violation
    };
    all.lost_update = find_lost_update(&indexed);
    if all.lost_update.is_some() {
        return Ok(Some(snapshot(
            Anomaly::LostUpdate,
            Violation::from_cycle(&indexed, &all, budget),
        )));
    }
    if forbidden == ForbiddenAnomalies::LostUpdate {
        return Ok(None);
    }
    let reasons = all.reasons.as_deref().unwrap_or_default();
    // A forbidden cycle has at most one anti-dependency edge (for G-update: at most one from a
    // read-only transaction). Select those edges. An edge out of an auxiliary node is not selected,
    // because it only continues the edge into that node.
    let is_single = |edge: u32| {
        let reader = all.layout.txn_of(all.edges[edge as usize].0);
        let counts =
            |txn| forbidden == ForbiddenAnomalies::GSingle || indexed.writes.row(txn).is_empty();
        matches!(reasons[edge as usize], EdgeReason::AntiDependency { .. })
            && reader.is_some_and(counts)
    };
    let (single, free): (Vec<u32>, Vec<u32>) =
        (0..all.edges.len() as u32).partition(|edge| is_single(*edge));
    let mut cyclic = subgraph(&all, &free);
    if !is_cyclic(&cyclic) {
        let Some(cycle) =
            find_cycle_with_one_selected_edge(&indexed, &all, &single, &free, budget)?
        else {
            return Ok(None);
        };
        cyclic = subgraph(&all, &cycle);
    }
    let violation = Violation::from_cycle(&indexed, &cyclic, budget);
    let anti_dependencies =
        violation.steps.iter().filter(|step| step.dependency == Dependency::Rw).count();
    Ok(Some(if anti_dependencies <= 1 { snapshot(Anomaly::GSingle, violation) } else { violation }))
}

fn is_cyclic(dependencies: &DependencyGraph) -> bool {
    let out = JaggedArray::new(dependencies.nodes as usize, dependencies.edges.iter().copied());
    topological_sort(&out, dependencies.nodes).len() < dependencies.nodes as usize
}

/// Returns a copy of the graph that has only the edges with the indexes `positions`.
fn subgraph(dependencies: &DependencyGraph, positions: &[u32]) -> DependencyGraph {
    let reasons = dependencies.reasons.as_deref().unwrap_or_default();
    DependencyGraph {
        edges: positions.iter().map(|edge| dependencies.edges[*edge as usize]).collect(),
        reasons: Some(positions.iter().map(|edge| reasons[*edge as usize]).collect()),
        certain: positions.len(),
        unordered_keys: Vec::new(),
        ..*dependencies
    }
}

fn find_lost_update(indexed: &IndexedHistory<'_>) -> Option<LostUpdate> {
    // `writer` holds the last writer of each key. The next vector holds, for each version, a
    // transaction that read the version and wrote its key.
    let mut writer = vec![NONE; indexed.known.len()];
    let mut updater = vec![NONE; indexed.key.len()];
    for txn in 0..indexed.txn_count() as u32 {
        for version in indexed.writes.row(txn) {
            writer[indexed.key[*version as usize] as usize] = txn;
        }
        for &version in indexed.reads.row(txn) {
            if writer[indexed.key[version as usize] as usize] != txn {
                continue;
            }
            let other = std::mem::replace(&mut updater[version as usize], txn);
            if other != NONE && other != txn {
                return Some(LostUpdate { version, txns: [other, txn] });
            }
        }
    }
    None
}

/// Finds a cycle made of one edge from `single` and any number of edges from `free`. The `free`
/// edges must be acyclic. Both lists hold edge indexes into `dependencies`.
fn find_cycle_with_one_selected_edge(
    indexed: &IndexedHistory<'_>,
    dependencies: &DependencyGraph,
    single: &[u32],
    free: &[u32],
    budget: &Budget,
) -> Result<Option<Vec<u32>>, Resource> {
    let nodes = dependencies.nodes as usize;
    let ends = |edge: &u32| dependencies.edges[*edge as usize];
    let by_origin =
        |edges: &[u32]| JaggedArray::new(nodes, edges.iter().map(|edge| (ends(edge).0, *edge)));
    let (first, onward) = (by_origin(single), by_origin(free));
    let component = strongly_connected_components(&dependencies.edges, dependencies.nodes);
    // A path back to a reader passes only through nodes that precede the reader in topological
    // order. This order stays close to invocation order, so each search visits few nodes.
    let mut rank = vec![0; nodes];
    for (position, node) in topological_sort_preferring(
        free.iter().map(ends),
        dependencies.nodes,
        &dependencies.events_in_invocation_order(indexed),
    )
    .iter()
    .enumerate()
    {
        rank[*node as usize] = position;
    }
    // For each node: the reading transaction whose search last reached the node, and the edge by
    // which it was reached.
    let mut reached = vec![(NONE, NONE); nodes];
    let mut queue = VecDeque::new();
    for reader in 0..indexed.txn_count() as u32 {
        queue.extend(first.row(reader));
        while let Some(edge) = queue.pop_front() {
            budget.work(1)?;
            let node = ends(&edge).1 as usize;
            if reached[node].0 == reader
                || rank[node] > rank[reader as usize]
                || component[node] != component[reader as usize]
            {
                continue;
            }
            reached[node] = (reader, edge);
            if node == reader as usize {
                let back = |edge: &u32| {
                    let from = ends(edge).0;
                    (from != reader).then(|| reached[from as usize].1)
                };
                return Ok(Some(std::iter::successors(Some(edge), back).collect()));
            }
            queue.extend(onward.row(node as u32));
        }
    }
    Ok(None)
}
