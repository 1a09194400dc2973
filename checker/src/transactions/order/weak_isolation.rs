//! Infers write orders for read committed, read atomic and causal consistency.
//!
//! Each level is defined by one axiom (Biswas and Enea, OOPSLA 2019): if a transaction reads
//! version `v` of a key, and another writer of that key is visible to it, then that writer's
//! version precedes `v`. The levels differ in which transactions are visible:
//!
//! - read committed: those that earlier reads of the transaction read from;
//! - read atomic: all that it reads from, and its predecessors in session or real-time order;
//! - causal: the transitive closure of read atomic visibility.
//!
//! Every inferred edge is forced, so the level holds exactly when the graph is acyclic. A list read
//! makes every transaction that appended to the list visible, not only the last.

use rustc_hash::FxHashMap;

use super::causal_repair::{CausalOrderOutcome, repair_order};
use super::order_search::StopReason;
use super::time_estimates::SortedGraph;
use crate::model::budget::Budget;
use crate::transactions::graph::dependency_graph::{
    DependencyGraph, EdgeReason, VersionOrderEvidence,
};
use crate::transactions::graph::graph_algorithms::{
    strongly_connected_components, topological_sort,
};
use crate::transactions::graph::jagged_array::JaggedArray;
use crate::transactions::graph::reachability::{TransactionChains, VectorClocks};
use crate::transactions::input::history::NEVER;
use crate::transactions::level::{Isolation, Level, Order};
use crate::transactions::report::Options;
use crate::transactions::versions::indexed_history::{IndexedHistory, NONE};

/// Adds to `dependencies` the edges that read committed, read atomic or causal consistency implies.
///
/// Returns a valid order of the nodes if inference found one. After `None`, the level holds exactly
/// if `dependencies` is acyclic, and any topological order is valid.
///
/// # Errors
///
/// Returns the limit that was reached.
pub(crate) fn infer_edges(
    indexed: &IndexedHistory<'_>,
    dependencies: &mut DependencyGraph,
    options: &Options,
    budget: &Budget,
) -> Result<Option<Vec<u32>>, StopReason> {
    let limits = InferenceLimits {
        options,
        budget,
        uncounted_edges: UNCOUNTED_EDGES_PER_OP * indexed.total_size(),
    };
    match dependencies.layout.level.isolation {
        Isolation::ReadCommitted => infer_read_committed_edges(indexed, dependencies, limits)?,
        Isolation::ReadAtomic => infer_read_atomic_edges(indexed, dependencies, limits)?,
        Isolation::Causal if indexed.has_known_version_order() => {
            infer_causal_edges_within_cycles(indexed, dependencies, limits)?;
        }
        Isolation::Causal => return infer_causal_edges(indexed, dependencies, limits),
        _ => {}
    }
    Ok(None)
}

/// If vector clocks would need more entries than this, causal consistency is first checked with
/// [`repair_order`], which is then cheaper.
const MAX_VECTOR_CLOCK_WIDTH: usize = 256;
/// Factor for the step limit of [`repair_order`]. The limit is this many steps for each
/// transaction, read and write. One more step is allowed for every [`CLOCK_BYTES_PER_REPAIR_STEP`]
/// bytes that the alternative, a check with vector clocks, would need.
const REPAIR_STEPS_PER_OP: usize = 64;
const CLOCK_BYTES_PER_REPAIR_STEP: usize = 16;

/// Number of inferred edges that do not count against the memory limit, for each transaction, each
/// read and each write in the history.
const UNCOUNTED_EDGES_PER_OP: usize = 4;

#[derive(Clone, Copy)]
pub(crate) struct InferenceLimits<'a> {
    options: &'a Options,
    budget: &'a Budget,
    uncounted_edges: usize,
}

impl InferenceLimits<'_> {
    /// Counts `units` of work against the deadline, and checks that the inferred edges fit in the
    /// memory limit.
    pub(crate) fn charge_work(
        self,
        units: usize,
        dependencies: &DependencyGraph,
    ) -> Result<(), StopReason> {
        self.budget.work(units)?;
        let counted = dependencies
            .edges
            .get(dependencies.certain + self.uncounted_edges..)
            .unwrap_or_default();
        StopReason::check_memory(size_of_val(counted), self.options)
    }
}

/// Returns the versions that become visible by reading `version`: that version and, for a list, all
/// earlier appends.
pub(crate) fn observed_versions(
    indexed: &IndexedHistory<'_>,
    version: u32,
) -> std::ops::RangeInclusive<u32> {
    let first = indexed.first[indexed.key[version as usize] as usize];
    let is_in_list = version < first + indexed.known[indexed.key[version as usize] as usize];
    // Skip the initial version, which has no writer.
    if is_in_list { first + 1..=version } else { version..=version }
}

/// Adds the dependency edge for a `reader` that returned version `read` although version `seen` of
/// the same key was visible to it. This implies that `seen` is older than `read`.
pub(crate) fn add_visibility_edge(
    indexed: &IndexedHistory<'_>,
    dependencies: &mut DependencyGraph,
    seen: u32,
    read: u32,
    reader: u32,
) {
    if seen == read || indexed.precedes(seen, read) {
        return;
    }
    let writer = indexed.writer[seen as usize];
    if writer == reader {
        return;
    }
    if indexed.precedes(read, seen) {
        dependencies.push(reader, writer, EdgeReason::AntiDependency { old: read, new: seen });
    } else {
        let why = EdgeReason::Overwrite {
            old: seen,
            new: read,
            proof: VersionOrderEvidence::Reader(reader),
        };
        dependencies.push(writer, indexed.writer[read as usize], why);
    }
}

fn infer_read_committed_edges(
    indexed: &IndexedHistory<'_>,
    dependencies: &mut DependencyGraph,
    limits: InferenceLimits<'_>,
) -> Result<(), StopReason> {
    // For each key, the versions that are visible to the current transaction because it has already
    // read from their writers.
    let mut seen: Vec<(u32, Vec<u32>)> = vec![(NONE, Vec::new()); indexed.known.len()];
    // For each key, the last transaction that read it. Keys that the current transaction does not
    // read are skipped.
    let mut reads_key = vec![NONE; indexed.known.len()];
    for reader in 0..indexed.txn_count() as u32 {
        let sequence = indexed.reads_with_repeats(reader);
        if sequence.len() < 2 {
            continue;
        }
        for read in sequence {
            reads_key[indexed.key[*read as usize] as usize] = reader;
        }
        for read in sequence {
            let (by, versions) = &seen[indexed.key[*read as usize] as usize];
            if *by == reader {
                for version in versions {
                    add_visibility_edge(indexed, dependencies, *version, *read, reader);
                }
            }
            limits.charge_work(observed_versions(indexed, *read).count(), dependencies)?;
            for observed in observed_versions(indexed, *read) {
                let writer = indexed.writer[observed as usize];
                if writer == NONE {
                    continue;
                }
                for version in indexed.writes.row(writer) {
                    let key = indexed.key[*version as usize] as usize;
                    if reads_key[key] != reader {
                        continue;
                    }
                    let (by, versions) = &mut seen[key];
                    if *by != reader {
                        *by = reader;
                        versions.clear();
                    }
                    if !versions.contains(version) {
                        versions.push(*version);
                    }
                }
            }
        }
    }
    Ok(())
}

fn infer_read_atomic_edges(
    indexed: &IndexedHistory<'_>,
    dependencies: &mut DependencyGraph,
    limits: InferenceLimits<'_>,
) -> Result<(), StopReason> {
    let mut read = vec![(NONE, NONE); indexed.known.len()];
    for reader in 0..indexed.txn_count() as u32 {
        let reads = indexed.reads.row(reader);
        for version in reads {
            read[indexed.key[*version as usize] as usize] = (reader, *version);
        }
        for version in reads {
            limits.charge_work(observed_versions(indexed, *version).count(), dependencies)?;
            for observed in observed_versions(indexed, *version) {
                let writer = indexed.writer[observed as usize];
                if writer == NONE {
                    continue;
                }
                for seen in indexed.writes.row(writer) {
                    let (by, version) = read[indexed.key[*seen as usize] as usize];
                    if by == reader {
                        add_visibility_edge(indexed, dependencies, *seen, version, reader);
                    }
                }
            }
        }
    }
    match dependencies.layout.level.order {
        Order::Free => {}
        Order::Session => infer_edges_from_session_order(indexed, dependencies),
        Order::RealTime => {
            infer_edges_from_real_time(indexed, dependencies, limits)?;
            infer_edges_from_session_order(indexed, dependencies);
        }
    }
    Ok(())
}

/// Adds the edges implied by session order: each transaction must see the earlier writes of its
/// session. If the level has real-time order, only equal times need such an edge.
fn infer_edges_from_session_order(
    indexed: &IndexedHistory<'_>,
    dependencies: &mut DependencyGraph,
) {
    let is_timed = dependencies.layout.level.order == Order::RealTime;
    let mut last: FxHashMap<(u32, u32), u32> = FxHashMap::default();
    for txn in 0..indexed.txn_count() as u32 {
        let session = indexed.session(txn);
        for read in indexed.reads.row(txn) {
            let is_ordered_by_time = |seen: u32| {
                is_timed
                    && indexed.completed_at(indexed.writer[seen as usize]) < indexed.invoked_at(txn)
            };
            if let Some(seen) = last.get(&(session, indexed.key[*read as usize]))
                && !is_ordered_by_time(*seen)
            {
                add_visibility_edge(indexed, dependencies, *seen, *read, txn);
            }
        }
        // An indeterminate transaction may take effect after the later ones of its session.
        let has_completed = indexed.completed_at(txn) != NEVER;
        for version in indexed.writes.row(txn).iter().filter(|_| has_completed) {
            last.insert((session, indexed.key[*version as usize]), *version);
        }
    }
}

/// Adds the edges implied by real-time order: each transaction must see all writes that completed
/// before it was invoked.
fn infer_edges_from_real_time(
    indexed: &IndexedHistory<'_>,
    dependencies: &mut DependencyGraph,
    limits: InferenceLimits<'_>,
) -> Result<(), StopReason> {
    for key in 0..indexed.key_count() {
        let versions = indexed.versions_of(key);
        let ret = |version: &u32| indexed.completed_at(indexed.writer[*version as usize]);
        let mut returned: Vec<u32> = versions.clone().skip(1).collect();
        returned.retain(|version| ret(version) != NEVER);
        returned.sort_unstable_by_key(ret);
        for read in versions {
            let writer = indexed.writer[read as usize];
            let called = if writer == NONE { 0 } else { indexed.invoked_at(writer) };
            for reader in indexed.readers.row(read) {
                let count =
                    returned.partition_point(|seen| ret(seen) < indexed.invoked_at(*reader));
                for seen in returned[..count].iter().rev() {
                    // If a write completed before the writer of `read` was invoked, real-time edges
                    // already order the two.
                    if writer != NONE && ret(seen) < called {
                        break;
                    }
                    limits.charge_work(1, dependencies)?;
                    add_visibility_edge(indexed, dependencies, *seen, read, *reader);
                    // If `read` is certainly older than `seen`, the edge just added closes a cycle,
                    // so no more edges are needed.
                    let other = indexed.writer[*seen as usize];
                    if writer == NONE || indexed.invoked_at(other) > indexed.completed_at(writer) {
                        break;
                    }
                }
            }
        }
    }
    Ok(())
}

/// Returns edges from each transaction that appended to a list to all transactions that read the
/// appended element. The edges pass through one auxiliary node per version, and each is paired with
/// that version.
fn append_to_reader_edges(indexed: &IndexedHistory<'_>, nodes: &mut u32) -> Vec<((u32, u32), u32)> {
    let mut edges = Vec::new();
    for key in (0..indexed.key_count()).filter(|key| indexed.known[*key as usize] > 2) {
        let first = indexed.first[key as usize];
        for version in first + 1..first + indexed.known[key as usize] {
            let auxiliary = *nodes;
            *nodes += 1;
            edges.push(((indexed.writer[version as usize], auxiliary), version));
            if version > first + 1 {
                edges.push(((auxiliary - 1, auxiliary), version));
            }
            let readers = indexed.readers.row(version).iter();
            edges.extend(readers.map(|reader| ((auxiliary, *reader), version)));
        }
    }
    edges
}

/// Returns the graph of which transactions are visible to which. It is `dependencies` without the
/// direct write-write edges, which do not imply visibility, and with edges from list appends to
/// their readers.
pub(crate) fn visibility_graph(
    indexed: &IndexedHistory<'_>,
    dependencies: &DependencyGraph,
) -> DependencyGraph {
    let reasons = dependencies.reasons.as_deref().unwrap_or_default();
    let mut visible = DependencyGraph {
        layout: dependencies.layout,
        nodes: dependencies.nodes,
        edges: Vec::new(),
        certain: 0,
        reasons: Some(Vec::new()),
        unordered_keys: Vec::new(),
        lost_update: None,
    };
    let all = || dependencies.edges.iter().zip(reasons);
    for ((from, to), why) in all().take(dependencies.certain) {
        if !matches!(why, EdgeReason::Overwrite { .. }) {
            visible.push(*from, *to, *why);
        }
    }
    for ((from, to), version) in append_to_reader_edges(indexed, &mut visible.nodes) {
        visible.push(from, to, EdgeReason::Read(version));
    }
    visible.certain = visible.edges.len();
    for ((from, to), why) in all().skip(dependencies.certain) {
        visible.push(*from, *to, *why);
    }
    visible
}

/// Checks causal consistency when the version order is known. A read that misses a visible write
/// then lies on a dependency cycle, so only the transactions on cycles are checked; usually there
/// are few.
fn infer_causal_edges_within_cycles(
    indexed: &IndexedHistory<'_>,
    dependencies: &mut DependencyGraph,
    limits: InferenceLimits<'_>,
) -> Result<(), StopReason> {
    let level = Level::new(Isolation::Serializable, dependencies.layout.level.order);
    let all = DependencyGraph::new(indexed, level, false);
    let component = strongly_connected_components(&all.edges, all.nodes);
    let mut size = vec![0u32; all.nodes as usize];
    for component in &component {
        size[*component as usize] += 1;
    }
    let is_on_cycle = |node: &u32| size[component[*node as usize] as usize] > 1;
    let nodes: Vec<u32> = (0..indexed.txn_count() as u32).filter(is_on_cycle).collect();
    let subset = indexed.restricted_to(&nodes, true);
    let mut found = DependencyGraph::new(&subset, dependencies.layout.level, true);
    infer_causal_edges(&subset, &mut found, limits)?;
    for (from, to) in &found.edges[found.certain..] {
        let (reader, writer) = (nodes[*from as usize], nodes[*to as usize]);
        // Find the first version written by `writer` that `reader` missed.
        let missed = indexed.reads.row(reader).iter().find_map(|old| {
            let key = indexed.key[*old as usize];
            let mut writes = indexed.writes.row(writer).iter();
            let new = writes
                .find(|new| indexed.key[**new as usize] == key && indexed.precedes(*old, **new));
            new.map(|new| EdgeReason::AntiDependency { old: *old, new: *new })
        });
        if let Some(why) = missed {
            dependencies.push(reader, writer, why);
        }
    }
    Ok(())
}

fn infer_causal_edges(
    indexed: &IndexedHistory<'_>,
    dependencies: &mut DependencyGraph,
    limits: InferenceLimits<'_>,
) -> Result<Option<Vec<u32>>, StopReason> {
    let layout = dependencies.layout;
    // Write-write dependencies are not part of the causal order.
    let is_causal = |why: &EdgeReason| !matches!(why, EdgeReason::Overwrite { .. });
    let mut past = DependencyGraph::new(indexed, layout.level, true);
    let reasons = past.reasons.take().unwrap_or_default();
    let mut reasons = reasons.iter();
    past.edges.retain(|_| reasons.next().is_some_and(is_causal));
    past.edges
        .extend(append_to_reader_edges(indexed, &mut past.nodes).into_iter().map(|(edge, _)| edge));
    let out = JaggedArray::new(past.nodes as usize, past.edges.iter().copied());
    let sorted = topological_sort(&out, past.nodes);
    if sorted.len() < past.nodes as usize {
        // The causal order has a cycle. The caller will find a cycle in `dependencies` too: either
        // the same one, or one through the write-write edges of a list.
        return Ok(None);
    }
    let chains =
        TransactionChains::new(indexed, SortedGraph { layout, out: &out, sorted: &sorted });
    let bytes = VectorClocks::bytes(past.nodes, &chains);
    if layout.level.order == Order::Free || chains.count > MAX_VECTOR_CLOCK_WIDTH {
        let steps = REPAIR_STEPS_PER_OP * indexed.total_size()
            + bytes.min(limits.options.memory) / CLOCK_BYTES_PER_REPAIR_STEP;
        match repair_order(indexed, dependencies, &past, steps, limits)? {
            CausalOrderOutcome::Order(order) => return Ok(Some(order)),
            CausalOrderOutcome::Cycle => return Ok(None),
            CausalOrderOutcome::StepLimitReached => {}
        }
    }
    StopReason::check_memory(bytes, limits.options)?;
    let mut clocks = VectorClocks::new(past.nodes, &chains);
    clocks.compute(layout, &chains, &out, &sorted, limits.budget)?;
    for key in 0..indexed.key_count() {
        let versions = indexed.versions_of(key);
        let place = |version: u32| {
            let writer = indexed.writer[version as usize] as usize;
            (chains.chain[writer], chains.place[writer], version)
        };
        let mut placed: Vec<_> = versions.clone().skip(1).map(place).collect();
        placed.sort_unstable();
        for group in placed.chunk_by(|one, other| one.0 == other.0) {
            limits.charge_work(versions.len(), dependencies)?;
            for read in versions.clone() {
                let writer = indexed.writer[read as usize];
                let known =
                    if writer == NONE { 0 } else { clocks.committed_before(writer, group[0].0) };
                for reader in indexed.readers.row(read) {
                    let visible = clocks.committed_before(*reader, group[0].0);
                    let count = group.partition_point(|(_, place, _)| *place < visible);
                    // A version that already precedes the writer of `read` needs no new edge.
                    if count > 0 && group[count - 1].1 >= known {
                        add_visibility_edge(
                            indexed,
                            dependencies,
                            group[count - 1].2,
                            read,
                            *reader,
                        );
                    }
                }
            }
        }
    }
    Ok(None)
}
