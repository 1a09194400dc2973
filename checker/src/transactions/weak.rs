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

use super::causal::{RepairOutcome, repair_order};
use super::facts::{Facts, NONE};
use super::graph::{components, sort};
use super::history::NEVER;
use super::links::{DependencyGraph, EdgeReason, Proof};
use super::reach::{Chains, Clocks};
use super::search::Stop;
use super::table::Table;
use super::timing::Graph;
use super::{Isolation, Level, Options, Order};
use crate::linearizability::Budget;

/// Adds the edges that the axiom of the level requires to `links`. If an order of the nodes is
/// returned, that order satisfies the axiom. Otherwise every topological order does, unless there
/// is a cycle.
///
/// # Errors
///
/// Returns the limit that was reached.
pub(super) fn infer(
    facts: &Facts<'_>,
    links: &mut DependencyGraph,
    options: &Options,
    budget: &Budget,
) -> Result<Option<Vec<u32>>, Stop> {
    let limits = Limits { options, budget, free_edges: FREE_EDGES * facts.size() };
    match links.layout.level.isolation {
        Isolation::ReadCommitted => read_committed(facts, links, limits)?,
        Isolation::ReadAtomic => read_atomic(facts, links, limits)?,
        Isolation::Causal if facts.has_known_order() => causal_on_cycles(facts, links, limits)?,
        Isolation::Causal => return causal(facts, links, limits),
        _ => {}
    }
    Ok(None)
}

/// With more chains than this, vector clocks cost more than repairing an order.
const MAX_CHAINS: usize = 256;
/// Step limit for repairing an order: an allowance per transaction, read and write, plus about the
/// cost of the clocks.
const CORRECTION_STEPS: usize = 64;
const BYTES_PER_STEP: usize = 16;

/// Number of inferred edges per transaction, read and write that do not count against the memory
/// limit.
const FREE_EDGES: usize = 4;

#[derive(Clone, Copy)]
pub(super) struct Limits<'a> {
    options: &'a Options,
    budget: &'a Budget,
    free_edges: usize,
}

impl Limits<'_> {
    /// Counts `units` of work, and checks the memory of the edges inferred so far.
    pub(super) fn work(self, units: usize, links: &DependencyGraph) -> Result<(), Stop> {
        self.budget.work(units)?;
        let counted = links.edges.get(links.certain + self.free_edges..).unwrap_or_default();
        Stop::check_memory(size_of_val(counted), self.options)
    }
}

/// Returns the versions whose writers a read of `version` observes. For a list, these include all
/// earlier appends.
fn observed_versions(facts: &Facts<'_>, version: u32) -> std::ops::RangeInclusive<u32> {
    let first = facts.first[facts.key[version as usize] as usize];
    let is_in_list = version < first + facts.known[facts.key[version as usize] as usize];
    // The initial version has no writer.
    if is_in_list { first + 1..=version } else { version..=version }
}

/// Adds the edge implied when `reader` read the version `read`, although the version `seen` of the
/// same key was visible to it.
pub(super) fn require_visible(
    facts: &Facts<'_>,
    links: &mut DependencyGraph,
    seen: u32,
    read: u32,
    reader: u32,
) {
    if seen == read || facts.precedes(seen, read) {
        return;
    }
    let writer = facts.writer[seen as usize];
    if writer == reader {
        return;
    }
    if facts.precedes(read, seen) {
        links.push(reader, writer, EdgeReason::AntiDependency { old: read, new: seen });
    } else {
        let why = EdgeReason::Overwrite { old: seen, new: read, proof: Proof::Reader(reader) };
        links.push(writer, facts.writer[read as usize], why);
    }
}

fn read_committed(
    facts: &Facts<'_>,
    links: &mut DependencyGraph,
    limits: Limits<'_>,
) -> Result<(), Stop> {
    // For each key, the versions whose writers the current transaction has read from.
    let mut seen: Vec<(u32, Vec<u32>)> = vec![(NONE, Vec::new()); facts.known.len()];
    // For each key, the last transaction that read it. Keys that the current transaction does not
    // read are skipped.
    let mut reads_key = vec![NONE; facts.known.len()];
    for reader in 0..facts.nodes() as u32 {
        let sequence = facts.sequence(reader);
        if sequence.len() < 2 {
            continue;
        }
        for read in sequence {
            reads_key[facts.key[*read as usize] as usize] = reader;
        }
        for read in sequence {
            let (by, versions) = &seen[facts.key[*read as usize] as usize];
            if *by == reader {
                for version in versions {
                    require_visible(facts, links, *version, *read, reader);
                }
            }
            limits.work(observed_versions(facts, *read).count(), links)?;
            for observed in observed_versions(facts, *read) {
                let writer = facts.writer[observed as usize];
                if writer == NONE {
                    continue;
                }
                for version in facts.writes.row(writer) {
                    let key = facts.key[*version as usize] as usize;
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

fn read_atomic(
    facts: &Facts<'_>,
    links: &mut DependencyGraph,
    limits: Limits<'_>,
) -> Result<(), Stop> {
    let mut read = vec![(NONE, NONE); facts.known.len()];
    for reader in 0..facts.nodes() as u32 {
        let reads = facts.reads.row(reader);
        for version in reads {
            read[facts.key[*version as usize] as usize] = (reader, *version);
        }
        for version in reads {
            limits.work(observed_versions(facts, *version).count(), links)?;
            for observed in observed_versions(facts, *version) {
                let writer = facts.writer[observed as usize];
                if writer == NONE {
                    continue;
                }
                for seen in facts.writes.row(writer) {
                    let (by, version) = read[facts.key[*seen as usize] as usize];
                    if by == reader {
                        require_visible(facts, links, *seen, version, reader);
                    }
                }
            }
        }
    }
    match links.layout.level.order {
        Order::Free => {}
        Order::Session => earlier_in_session(facts, links),
        Order::RealTime => returned_before(facts, links, limits)?,
    }
    Ok(())
}

/// Adds the edges implied by the visibility of each session's earlier writes.
fn earlier_in_session(facts: &Facts<'_>, links: &mut DependencyGraph) {
    let mut last: FxHashMap<(u32, u32), u32> = FxHashMap::default();
    for txn in 0..facts.nodes() as u32 {
        let session = facts.session(txn);
        for read in facts.reads.row(txn) {
            if let Some(seen) = last.get(&(session, facts.key[*read as usize])) {
                require_visible(facts, links, *seen, *read, txn);
            }
        }
        // An indeterminate transaction may take effect after the later ones of its session.
        let has_completed = facts.ret(txn) != NEVER;
        for version in facts.writes.row(txn).iter().filter(|_| has_completed) {
            last.insert((session, facts.key[*version as usize]), *version);
        }
    }
}

/// Adds the edges implied by the visibility of all writes that completed before the reader was
/// invoked.
fn returned_before(
    facts: &Facts<'_>,
    links: &mut DependencyGraph,
    limits: Limits<'_>,
) -> Result<(), Stop> {
    for key in 0..facts.keys() {
        let versions = facts.versions(key);
        let ret = |version: &u32| facts.ret(facts.writer[*version as usize]);
        let mut returned: Vec<u32> = versions.clone().skip(1).collect();
        returned.retain(|version| ret(version) != NEVER);
        returned.sort_unstable_by_key(ret);
        for read in versions {
            let writer = facts.writer[read as usize];
            let called = if writer == NONE { 0 } else { facts.call(writer) };
            for reader in facts.readers.row(read) {
                let count = returned.partition_point(|seen| ret(seen) < facts.call(*reader));
                for seen in returned[..count].iter().rev() {
                    // Writes that completed before this version's writer was invoked already
                    // precede it.
                    if writer != NONE && ret(seen) < called {
                        break;
                    }
                    limits.work(1, links)?;
                    require_visible(facts, links, *seen, read, *reader);
                    // One edge that proves a contradiction is enough.
                    let other = facts.writer[*seen as usize];
                    if writer == NONE || facts.call(other) > facts.ret(writer) {
                        break;
                    }
                }
            }
        }
    }
    Ok(())
}

/// Returns edges from every appender of a list to every reader of its append, through one auxiliary
/// node per version. Each edge is paired with that version.
fn list_reads(facts: &Facts<'_>, nodes: &mut u32) -> Vec<((u32, u32), u32)> {
    let mut edges = Vec::new();
    for key in (0..facts.keys()).filter(|key| facts.known[*key as usize] > 2) {
        let first = facts.first[key as usize];
        for version in first + 1..first + facts.known[key as usize] {
            let auxiliary = *nodes;
            *nodes += 1;
            edges.push(((facts.writer[version as usize], auxiliary), version));
            if version > first + 1 {
                edges.push(((auxiliary - 1, auxiliary), version));
            }
            let readers = facts.readers.row(version).iter();
            edges.extend(readers.map(|reader| ((auxiliary, *reader), version)));
        }
    }
    edges
}

/// Returns `links` without its direct write-write edges, which do not imply visibility, and with
/// the edges of list reads.
pub(super) fn visible(facts: &Facts<'_>, links: &DependencyGraph) -> DependencyGraph {
    let reasons = links.reasons.as_deref().unwrap_or_default();
    let mut visible = DependencyGraph {
        layout: links.layout,
        nodes: links.nodes,
        edges: Vec::new(),
        certain: 0,
        reasons: Some(Vec::new()),
        unordered_keys: Vec::new(),
        lost_update: None,
    };
    let all = || links.edges.iter().zip(reasons);
    for ((from, to), why) in all().take(links.certain) {
        if !matches!(why, EdgeReason::Overwrite { .. }) {
            visible.push(*from, *to, *why);
        }
    }
    for ((from, to), version) in list_reads(facts, &mut visible.nodes) {
        visible.push(from, to, EdgeReason::Read(version));
    }
    visible.certain = visible.edges.len();
    for ((from, to), why) in all().skip(links.certain) {
        visible.push(*from, *to, *why);
    }
    visible
}

/// Checks causal consistency when the version order is known. A missed write then lies on a
/// dependency cycle, so only the transactions on cycles are checked; usually there are few.
fn causal_on_cycles(
    facts: &Facts<'_>,
    links: &mut DependencyGraph,
    limits: Limits<'_>,
) -> Result<(), Stop> {
    let level = Level::new(Isolation::Serializable, links.layout.level.order);
    let all = DependencyGraph::new(facts, level, false);
    let component = components(&all.edges, all.nodes);
    let mut size = vec![0u32; all.nodes as usize];
    for component in &component {
        size[*component as usize] += 1;
    }
    let is_on_cycle = |node: &u32| size[component[*node as usize] as usize] > 1;
    let nodes: Vec<u32> = (0..facts.nodes() as u32).filter(is_on_cycle).collect();
    let subset = facts.restricted_to(&nodes);
    let mut found = DependencyGraph::new(&subset, links.layout.level, true);
    causal(&subset, &mut found, limits)?;
    for (from, to) in &found.edges[found.certain..] {
        let (reader, writer) = (nodes[*from as usize], nodes[*to as usize]);
        // Find the first version written by `writer` that `reader` missed.
        let missed = facts.reads.row(reader).iter().find_map(|old| {
            let key = facts.key[*old as usize];
            let mut writes = facts.writes.row(writer).iter();
            let new =
                writes.find(|new| facts.key[**new as usize] == key && facts.precedes(*old, **new));
            new.map(|new| EdgeReason::AntiDependency { old: *old, new: *new })
        });
        if let Some(why) = missed {
            links.push(reader, writer, why);
        }
    }
    Ok(())
}

fn causal(
    facts: &Facts<'_>,
    links: &mut DependencyGraph,
    limits: Limits<'_>,
) -> Result<Option<Vec<u32>>, Stop> {
    let layout = links.layout;
    // Write-write dependencies are not part of the causal order.
    let is_causal = |why: &EdgeReason| !matches!(why, EdgeReason::Overwrite { .. });
    let mut past = DependencyGraph::new(facts, layout.level, true);
    let reasons = past.reasons.take().unwrap_or_default();
    let mut reasons = reasons.iter();
    past.edges.retain(|_| reasons.next().is_some_and(is_causal));
    past.edges.extend(list_reads(facts, &mut past.nodes).into_iter().map(|(edge, _)| edge));
    let out = Table::new(past.nodes as usize, past.edges.iter().copied());
    let sorted = sort(&out, past.nodes);
    if sorted.len() < past.nodes as usize {
        // `links` has the same cycle, or one through the list that was read.
        return Ok(None);
    }
    let chains = Chains::new(facts, Graph { layout, out: &out, sorted: &sorted });
    let bytes = Clocks::bytes(past.nodes, &chains);
    if layout.level.order == Order::Free || chains.count > MAX_CHAINS {
        let steps =
            CORRECTION_STEPS * facts.size() + bytes.min(limits.options.memory) / BYTES_PER_STEP;
        match repair_order(facts, links, &past, steps, limits)? {
            RepairOutcome::Order(order) => return Ok(Some(order)),
            RepairOutcome::Cycle => return Ok(None),
            RepairOutcome::GaveUp => {}
        }
    }
    Stop::check_memory(bytes, limits.options)?;
    let mut clocks = Clocks::new(past.nodes, &chains);
    clocks.run(layout, &chains, &out, &sorted, limits.budget)?;
    for key in 0..facts.keys() {
        let versions = facts.versions(key);
        let place = |version: u32| {
            let writer = facts.writer[version as usize] as usize;
            (chains.chain[writer], chains.place[writer], version)
        };
        let mut placed: Vec<_> = versions.clone().skip(1).map(place).collect();
        placed.sort_unstable();
        for lane in placed.chunk_by(|one, other| one.0 == other.0) {
            limits.work(versions.len(), links)?;
            for read in versions.clone() {
                let writer = facts.writer[read as usize];
                let known = if writer == NONE { 0 } else { clocks.ended(writer, lane[0].0) };
                for reader in facts.readers.row(read) {
                    let visible = clocks.ended(*reader, lane[0].0);
                    let count = lane.partition_point(|(_, place, _)| *place < visible);
                    // Versions that already precede the writer add no constraint.
                    if count > 0 && lane[count - 1].1 >= known {
                        require_visible(facts, links, lane[count - 1].2, read, *reader);
                    }
                }
            }
        }
    }
    Ok(None)
}
