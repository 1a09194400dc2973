//! Infers dependency edges from the known ones until no more follow (saturation).
//!
//! Two rules apply (Biswas and Enea, OOPSLA 2019). If a write is visible to a reader, that write
//! precedes the version that the reader returned. If a write overwrites a version, it follows all
//! readers of that version. Each new edge may imply others, mostly between nearby events. Vector
//! clocks are therefore updated incrementally, and restored when the search backtracks.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::dependency_graph::{DependencyGraph, EdgeReason, EventLayout, VersionOrderEvidence};
use super::graph_algorithms::topological_sort;
use super::jagged_array::JaggedArray;
use super::reachability::TransactionChains;
use crate::model::budget::Budget;
use crate::transactions::order::order_search::StopReason;
use crate::transactions::report::{Limit, Options};
use crate::transactions::versions::indexed_history::{IndexedHistory, NONE};
use crate::transactions::versions::version_groups::{VersionGroups, chain_bit};

/// The error returned when the edges form a cycle.
#[derive(Debug)]
pub(crate) struct CycleFound;

/// A checkpoint that the search can backtrack to: the number of inferred edges and the length of
/// the undo log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Checkpoint {
    pub(crate) derived: usize,
    undo_log: usize,
}

/// Once a pass of inference finds at most one new edge per this many nodes, vector clocks are
/// updated incrementally instead of being recomputed.
const NODES_PER_NEW_EDGE: usize = 8;

/// Limits how far ahead the search looks for conflicting writes when it executes a write. The
/// distance, in topological order, is this number times the number of transaction chains.
/// Conflicting writes are usually concurrent, so they are close together.
const WRITE_LOOKAHEAD_TXNS: u32 = 16;

/// The known partial order of snapshot and commit events, with vector clocks for reachability
/// queries and an undo log for backtracking.
#[derive(Debug)]
pub(crate) struct DependencyInference<'a> {
    pub(crate) indexed: &'a IndexedHistory<'a>,
    dependencies: &'a DependencyGraph,
    pub(crate) layout: EventLayout,
    /// The successors of each node, from the edges of `dependencies` and the edges inferred before
    /// the search made its first assumption.
    pub(crate) out: JaggedArray<u32>,
    /// The edges that were inferred, or that the search assumed.
    pub(crate) derived: Vec<(u32, u32, EdgeReason)>,
    /// Number of edges at the start of `derived` that are also in `out`.
    pub(crate) certain: usize,
    /// Adjacency lists for the inferred edges that are not in `out`, as linked lists: `last_edge`
    /// holds each node's newest edge, and `previous_edge` links each edge to the one before.
    last_edge: Vec<u32>,
    previous_edge: Vec<u32>,
    pub(crate) groups: &'a VersionGroups,
    chains: TransactionChains,
    /// The vector clock of each node, with one entry per chain (totally ordered sequence of
    /// transactions). If the chain's last transaction before the node is at position `p`, the entry
    /// is `2p + 2` if its commit precedes the node, or `2p + 1` if only its snapshot does.
    clocks: Vec<u32>,
    pub(crate) topological_index: Vec<u32>,
    queue: BinaryHeap<Reverse<(u32, u32)>>,
    /// For each node in `queue`, a bit mask of the vector clock entries that increased.
    changed_entries: Vec<u64>,
    /// Undo log: the index and previous value of each changed vector clock entry.
    undo_log: Vec<(usize, u32)>,
    /// For each node, whether the search has already executed it. The vector clocks of executed
    /// nodes are not updated.
    pub(crate) has_run: Vec<bool>,
    /// Whether new edges are only collected, because all vector clocks will be recomputed
    /// afterwards.
    is_collecting: bool,
    row: Vec<u32>,
    /// Number of steps used so far, which counts against the step limit. A step is roughly one
    /// visit to a vector clock or to a group of versions.
    pub(crate) steps: u64,
    options: &'a Options,
    budget: &'a Budget,
    /// The time or memory limit that interrupted inference, if any. After an interruption, a
    /// [`CycleFound`] still proves a violation, but the absence of one proves nothing.
    pub(crate) interrupted: Option<StopReason>,
}

impl<'a> DependencyInference<'a> {
    pub(crate) fn new(
        indexed: &'a IndexedHistory<'a>,
        dependencies: &'a DependencyGraph,
        chains: TransactionChains,
        groups: &'a VersionGroups,
        options: &'a Options,
        budget: &'a Budget,
    ) -> Self {
        let nodes = dependencies.nodes as usize;
        DependencyInference {
            indexed,
            dependencies,
            layout: dependencies.layout,
            out: JaggedArray::default(),
            derived: Vec::new(),
            certain: 0,
            last_edge: vec![NONE; nodes],
            previous_edge: Vec::new(),
            groups,
            clocks: vec![0; nodes * chains.count],
            queue: BinaryHeap::new(),
            changed_entries: vec![0; nodes],
            undo_log: Vec::new(),
            has_run: vec![false; nodes],
            is_collecting: true,
            row: vec![0; chains.count],
            chains,
            topological_index: vec![0; nodes],
            steps: 0,
            options,
            budget,
            interrupted: None,
        }
    }

    /// Counts `units` of work against the time and memory limits. Returns `false` once one is
    /// exceeded.
    pub(crate) fn charge_work(&mut self, units: usize) -> bool {
        if self.interrupted.is_none() {
            let used_bytes = size_of_val(self.clocks.as_slice())
                + size_of_val(self.undo_log.as_slice())
                + size_of_val(self.derived.as_slice());
            let within_deadline = self.budget.work(units).map_err(StopReason::from);
            self.interrupted =
                within_deadline.and(StopReason::check_memory(used_bytes, self.options)).err();
        }
        self.interrupted.is_none()
    }

    /// Returns the step, time or memory limit that the search has reached, if any.
    pub(crate) fn reached_limit(&self) -> Option<StopReason> {
        let steps = self.options.steps;
        self.interrupted.or((self.steps > steps).then_some(StopReason::Limit(Limit::Steps(steps))))
    }

    /// Returns the logical timestamp of `event`, a snapshot or commit of `txn`. The event precedes
    /// every node whose vector clock entry for the chain of `txn` is at least this value.
    fn event_timestamp_in_chain(&self, event: u32, txn: u32) -> u32 {
        2 * self.chains.place[txn as usize] + 1 + u32::from(self.layout.is_commit_event(event))
    }

    fn clock_entry(&self, node: u32, chain: u32) -> u32 {
        self.clocks[node as usize * self.chains.count + chain as usize]
    }

    /// Returns whether `event` is known to precede `other`. An auxiliary node precedes nothing.
    #[inline]
    fn precedes(&self, event: u32, other: u32) -> bool {
        self.layout.txn_of(event).is_some_and(|txn| {
            let chain = self.chains.chain[txn as usize];
            self.clock_entry(other, chain) >= self.event_timestamp_in_chain(event, txn)
        })
    }

    /// Returns whether version `old` is known to precede version `new` of the same key.
    pub(crate) fn version_precedes(&self, old: u32, new: u32) -> bool {
        let (earlier, later) =
            (self.indexed.writer[old as usize], self.indexed.writer[new as usize]);
        // Except under prefix consistency, two writers of the same key cannot overlap. So if one
        // starts before the other commits, its version comes first.
        let event = match self.layout.snapshot_sees_overwritten_writes() {
            true => self.layout.snapshot_event(earlier),
            false => self.layout.commit_event(earlier),
        };
        self.precedes(event, self.layout.commit_event(later))
    }

    /// Returns how many positions ahead in topological order the search looks for conflicting
    /// writes.
    pub(crate) fn conflict_search_distance(&self) -> u32 {
        WRITE_LOOKAHEAD_TXNS * self.chains.count as u32
    }

    pub(crate) fn checkpoint(&self) -> Checkpoint {
        Checkpoint { derived: self.derived.len(), undo_log: self.undo_log.len() }
    }

    /// Discards the edges and vector clock changes made since `checkpoint`.
    pub(crate) fn undo_to(&mut self, checkpoint: Checkpoint) {
        for (position, clock) in self.undo_log.drain(checkpoint.undo_log..).rev() {
            self.clocks[position] = clock;
        }
        for (edge, (from, ..)) in self.derived.drain(checkpoint.derived..).enumerate().rev() {
            self.last_edge[from as usize] = self.previous_edge[checkpoint.derived + edge];
        }
        self.previous_edge.truncate(checkpoint.derived);
        for Reverse((_, node)) in self.queue.drain() {
            self.changed_entries[node as usize] = 0;
        }
    }

    /// Infers all edges that follow from the history alone, before the search makes any assumption.
    ///
    /// Early passes change almost every vector clock, so all clocks are recomputed as long as a
    /// pass finds many edges. The last few edges are propagated incrementally.
    pub(crate) fn infer_edges_from_history(&mut self) -> Result<(), CycleFound> {
        loop {
            let nodes = self.dependencies.nodes;
            let derived = self.derived.iter().map(|(from, to, _)| (*from, *to));
            self.out = JaggedArray::new(
                nodes as usize,
                self.dependencies.edges.iter().copied().chain(derived),
            );
            let sorted = topological_sort(&self.out, nodes);
            if sorted.len() < nodes as usize {
                return Err(CycleFound);
            }
            if !self.charge_work(self.clocks.len() / 8) {
                return Ok(());
            }
            self.clocks.fill(0);
            for (position, node) in (0..).zip(&sorted) {
                if !self.charge_work(self.chains.count) {
                    return Ok(());
                }
                self.topological_index[*node as usize] = position;
                self.copy_clock_to_scratch(*node);
                for position in 0..self.out.row(*node).len() {
                    let at = self.out.row(*node)[position] as usize * self.chains.count;
                    let clocks = &mut self.clocks[at..at + self.chains.count];
                    for (clock, new) in clocks.iter_mut().zip(&self.row) {
                        *clock = (*clock).max(*new);
                    }
                }
            }
            self.steps += self.out.len() as u64 * (1 + self.chains.count as u64 / 8);
            let derived_count = self.derived.len();
            for node in &sorted {
                if !self.charge_work(self.chains.count) {
                    return Ok(());
                }
                self.infer_edges(*node, u64::MAX)?;
            }
            let mut new = self.derived.split_off(derived_count);
            new.sort_unstable_by_key(|(from, to, _)| (*from, *to));
            new.dedup_by_key(|(from, to, _)| (*from, *to));
            if new.len() > nodes as usize / NODES_PER_NEW_EDGE {
                self.derived.append(&mut new);
                continue;
            }
            self.is_collecting = false;
            self.certain = derived_count;
            self.previous_edge = vec![NONE; derived_count];
            for (from, to, why) in new {
                if !self.charge_work(self.chains.count) {
                    return Ok(());
                }
                self.add_edge(from, to, why)?;
            }
            self.propagate_clocks()?;
            self.undo_log.clear();
            return Ok(());
        }
    }

    /// Returns the successors of `node` along the inferred edges that are not in `out`.
    pub(crate) fn inferred_successors(&self, node: u32) -> impl Iterator<Item = u32> + '_ {
        let edge = |edge: u32| (edge != NONE).then_some(edge);
        let edges = std::iter::successors(edge(self.last_edge[node as usize]), move |last| {
            edge(self.previous_edge[*last as usize])
        });
        edges.map(|edge| self.derived[edge as usize].1)
    }

    /// Orders version `old` before version `new` of the same key.
    pub(crate) fn order_versions(
        &mut self,
        old: u32,
        new: u32,
        proof: VersionOrderEvidence,
    ) -> Result<(), CycleFound> {
        let (earlier, later) =
            (self.indexed.writer[old as usize], self.indexed.writer[new as usize]);
        let (from, to) = self.layout.write_write_edge(earlier, later);
        self.add_edge(from, to, EdgeReason::Overwrite { old, new, proof })
    }

    fn add_edge(&mut self, from: u32, to: u32, why: EdgeReason) -> Result<(), CycleFound> {
        if self.precedes(from, to) {
            return Ok(());
        }
        if self.is_collecting {
            self.derived.push((from, to, why));
            return Ok(());
        }
        self.previous_edge.push(self.last_edge[from as usize]);
        self.last_edge[from as usize] = self.derived.len() as u32;
        self.derived.push((from, to, why));
        self.copy_clock_to_scratch(from);
        self.merge_scratch_into_clock(to)
    }

    /// Copies the vector clock of `node` into the scratch buffer `row`, and advances it to include
    /// the node itself.
    fn copy_clock_to_scratch(&mut self, node: u32) {
        let width = self.chains.count;
        let at = node as usize * width;
        self.row.copy_from_slice(&self.clocks[at..at + width]);
        if let Some(txn) = self.layout.txn_of(node) {
            let place = self.event_timestamp_in_chain(node, txn);
            let own = &mut self.row[self.chains.chain[txn as usize] as usize];
            *own = place.max(*own);
        }
    }

    /// Merges the scratch clock `row` into the vector clock of `node`, and queues the node if its
    /// clock changed.
    fn merge_scratch_into_clock(&mut self, node: u32) -> Result<(), CycleFound> {
        if self.has_run[node as usize] {
            return Ok(());
        }
        let width = self.chains.count;
        self.steps += 1 + width as u64 / 8;
        let at = node as usize * width;
        let mut changed_entries = 0;
        for (position, (clock, new)) in
            self.clocks[at..at + width].iter_mut().zip(&self.row).enumerate()
        {
            if *clock < *new {
                self.undo_log.push((at + position, *clock));
                *clock = *new;
                changed_entries |= chain_bit(position as u32);
            }
        }
        if changed_entries == 0 {
            return Ok(());
        }
        if self.changed_entries[node as usize] == 0 {
            self.queue.push(Reverse((self.topological_index[node as usize], node)));
        }
        self.changed_entries[node as usize] |= changed_entries;
        // A node that precedes itself is on a cycle. This test finds every cycle, because each
        // cycle contains a transaction.
        if self.precedes(node, node) { Err(CycleFound) } else { Ok(()) }
    }

    /// Propagates vector clock changes and infers new edges, until nothing changes.
    pub(crate) fn propagate_clocks(&mut self) -> Result<(), CycleFound> {
        while self.charge_work(self.chains.count)
            && let Some(Reverse((_, node))) = self.queue.pop()
        {
            let changed_entries = std::mem::take(&mut self.changed_entries[node as usize]);
            self.copy_clock_to_scratch(node);
            for position in 0..self.out.row(node).len() {
                self.merge_scratch_into_clock(self.out.row(node)[position])?;
            }
            let derived: Vec<u32> = self.inferred_successors(node).collect();
            for next in derived {
                self.merge_scratch_into_clock(next)?;
            }
            self.infer_edges(node, changed_entries)?;
        }
        Ok(())
    }

    /// Infers new edges from the reads and writes of `node`. `changed_entries` is a bit mask of the
    /// vector clock entries that increased; only those are considered.
    fn infer_edges(&mut self, node: u32, changed_entries: u64) -> Result<(), CycleFound> {
        let Some(txn) = self.layout.txn_of(node) else { return Ok(()) };
        let keys = self.indexed.reads.row(txn).len() + self.indexed.writes.row(txn).len();
        let groups = if changed_entries == u64::MAX { self.chains.count } else { 1 };
        self.steps += (keys * groups) as u64;
        if node == self.layout.snapshot_event(txn) {
            self.infer_edges_from_reads(txn, node, changed_entries)?;
        }
        if self.layout.is_commit_event(node) {
            self.infer_edges_from_writes(txn, node, changed_entries)?;
        }
        Ok(())
    }

    /// For each version that `reader` read, orders the other visible writes to the same key before
    /// that version.
    fn infer_edges_from_reads(
        &mut self,
        reader: u32,
        event: u32,
        changed_entries: u64,
    ) -> Result<(), CycleFound> {
        let (indexed, groups) = (self.indexed, self.groups);
        for read in indexed.reads.row(reader) {
            let writer = indexed.writer[*read as usize];
            if writer == NONE {
                continue;
            }
            let (_, overwrites) = self.layout.write_write_edge(writer, writer);
            for group in
                groups.groups_written_by_chains(indexed.key[*read as usize], changed_entries)
            {
                let ended = self.clock_entry(event, group.chain) / 2;
                if let Some((place, seen)) = groups.last_version_before(group, ended)
                    && seen != *read
                    && self.clock_entry(overwrites, group.chain) / 2 <= place
                {
                    self.order_versions(seen, *read, VersionOrderEvidence::Reader(reader))?;
                }
            }
        }
        Ok(())
    }

    /// For each version that `writer` overwrites, orders that version and its readers before the
    /// commit of `writer`.
    fn infer_edges_from_writes(
        &mut self,
        writer: u32,
        event: u32,
        changed_entries: u64,
    ) -> Result<(), CycleFound> {
        let (indexed, groups) = (self.indexed, self.groups);
        let counts_started = self.layout.snapshot_sees_overwritten_writes();
        let (_, overwrites) = self.layout.write_write_edge(writer, writer);
        let own = (self.chains.chain[writer as usize], self.chains.place[writer as usize]);
        for new in indexed.writes.row(writer) {
            for group in
                groups.groups_written_by_chains(indexed.key[*new as usize], changed_entries)
            {
                let clock = self.clock_entry(event, group.chain);
                let before = if counts_started { clock.div_ceil(2) } else { clock / 2 };
                let is_own = group.chain == own.0;
                let before = if is_own { own.1 } else { before };
                let Some((place, old)) = groups.last_version_before(group, before) else {
                    continue;
                };
                if !is_own && self.clock_entry(overwrites, group.chain) / 2 <= place {
                    self.order_versions(old, *new, VersionOrderEvidence::Observed)?;
                }
                for reader in indexed.readers.row(old).iter().filter(|reader| **reader != writer) {
                    self.add_edge(
                        self.layout.snapshot_event(*reader),
                        event,
                        EdgeReason::AntiDependency { old, new: *new },
                    )?;
                }
            }
        }
        Ok(())
    }
}
