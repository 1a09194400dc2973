//! Saturation: derives all orderings of events that follow from the known ones.
//!
//! Two rules apply (Biswas and Enea, OOPSLA 2019). A write that is visible to a reader precedes the
//! version that it read. A write that overwrites a version follows the readers of that version.
//! Each new edge may imply others, mostly between nearby events. Vector clocks are therefore
//! updated incrementally, and restored when the search backtracks.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::facts::{Facts, NONE};
use super::graph::sort;
use super::lanes::{Lanes, bit};
use super::links::{DependencyGraph, EdgeReason, EventLayout, Proof};
use super::reach::Chains;
use super::search::Stop;
use super::table::Table;
use super::{Limit, Options};
use crate::linearizability::Budget;

/// The error returned when the edges form a cycle.
#[derive(Debug)]
pub(super) struct Cycle;

/// A checkpoint for backtracking.
#[derive(Clone, Copy, Debug)]
pub(super) struct Mark {
    pub(super) derived: usize,
    trail: usize,
}

/// Clocks are updated incrementally once a pass finds at most one new edge per this many nodes.
const NODES_PER_NEW_EDGE: usize = 8;

/// Look-ahead for comparing writes, in transactions per chain. Conflicting writes are usually
/// concurrent, and so close together.
const HORIZON: u32 = 16;

/// The known partial order of events, with vector clocks and an undo trail.
#[derive(Debug)]
pub(super) struct Saturation<'a> {
    pub(super) facts: &'a Facts<'a>,
    links: &'a DependencyGraph,
    pub(super) layout: EventLayout,
    /// The edges of `links`, plus those derived before the first assumption.
    pub(super) out: Table<u32>,
    /// The inferred and assumed edges.
    pub(super) derived: Vec<(u32, u32, EdgeReason)>,
    /// Number of leading `derived` edges that are also in `out`.
    pub(super) certain: usize,
    /// Linked lists of the derived edges not in `out`: the last edge of each node, and the previous
    /// edge of each edge.
    last_edge: Vec<u32>,
    previous_edge: Vec<u32>,
    pub(super) lanes: &'a Lanes,
    chains: Chains,
    /// For each node and chain: twice the position of the chain's last preceding transaction, plus
    /// 1 if only its snapshot precedes the node, or plus 2 if its commit does.
    clocks: Vec<u32>,
    pub(super) rank: Vec<u32>,
    queue: BinaryHeap<Reverse<(u32, u32)>>,
    /// For each queued node, a 64-bit mask of the chains whose clock entries increased.
    raised: Vec<u64>,
    /// Undo trail: the index and previous value of each changed clock entry.
    trail: Vec<(usize, u32)>,
    /// Nodes that the replay has already executed. Their clocks are not updated.
    pub(super) has_run: Vec<bool>,
    /// Whether new edges are only collected, without updating the clocks.
    is_collecting: bool,
    row: Vec<u32>,
    /// Work done so far: roughly the number of clocks and lanes visited.
    pub(super) steps: u64,
    options: &'a Options,
    budget: &'a Budget,
    /// The time or memory limit that interrupted inference. After that, a [`Cycle`] is still valid,
    /// but success is not.
    pub(super) interrupted: Option<Stop>,
}

impl<'a> Saturation<'a> {
    pub(super) fn new(
        facts: &'a Facts<'a>,
        links: &'a DependencyGraph,
        chains: Chains,
        lanes: &'a Lanes,
        options: &'a Options,
        budget: &'a Budget,
    ) -> Self {
        let nodes = links.nodes as usize;
        Saturation {
            facts,
            links,
            layout: links.layout,
            out: Table::default(),
            derived: Vec::new(),
            certain: 0,
            last_edge: vec![NONE; nodes],
            previous_edge: Vec::new(),
            lanes,
            clocks: vec![0; nodes * chains.count],
            queue: BinaryHeap::new(),
            raised: vec![0; nodes],
            trail: Vec::new(),
            has_run: vec![false; nodes],
            is_collecting: true,
            row: vec![0; chains.count],
            chains,
            rank: vec![0; nodes],
            steps: 0,
            options,
            budget,
            interrupted: None,
        }
    }

    /// Counts `units` of work against the time and memory limits. Returns `false` once one is exceeded.
    pub(super) fn work(&mut self, units: usize) -> bool {
        if self.interrupted.is_none() {
            let used_bytes = size_of_val(self.clocks.as_slice())
                + size_of_val(self.trail.as_slice())
                + size_of_val(self.derived.as_slice());
            let within_deadline = self.budget.work(units).map_err(Stop::from);
            self.interrupted =
                within_deadline.and(Stop::check_memory(used_bytes, self.options)).err();
        }
        self.interrupted.is_none()
    }

    /// Returns the limit that ends the search, if one was reached.
    pub(super) fn stop(&self) -> Option<Stop> {
        let steps = self.options.steps;
        self.interrupted.or((self.steps > steps).then_some(Stop::Limit(Limit::Steps(steps))))
    }

    /// Returns the clock value of `event` within the chain of its transaction `txn`.
    fn place(&self, event: u32, txn: u32) -> u32 {
        2 * self.chains.place[txn as usize] + 1 + u32::from(self.layout.is_end(event))
    }

    fn clock(&self, node: u32, chain: u32) -> u32 {
        self.clocks[node as usize * self.chains.count + chain as usize]
    }

    /// Returns whether `event` is known to precede `other`. For a transaction without a chain, only
    /// paths through its direct successors are known, which is enough to avoid duplicate edges.
    fn precedes(&self, event: u32, other: u32) -> bool {
        self.precedes_by_clock(event, other).unwrap_or_else(|| {
            let mut next = self.out.row(event).iter().copied().chain(self.derived_from(event));
            next.any(|next| next == other || self.precedes_by_clock(next, other) == Some(true))
        })
    }

    /// Like [`precedes`](Self::precedes), but `None` for a transaction without a chain.
    #[inline]
    fn precedes_by_clock(&self, event: u32, other: u32) -> Option<bool> {
        let Some(txn) = self.layout.txn(event) else { return Some(false) };
        let chain = self.chains.chain[txn as usize];
        (chain != NONE).then(|| self.clock(other, chain) >= self.place(event, txn))
    }

    /// Returns whether version `old` is known to precede version `new` of the same key.
    pub(super) fn is_before(&self, old: u32, new: u32) -> bool {
        let (earlier, later) = (self.facts.writer[old as usize], self.facts.writer[new as usize]);
        // Two writers of the same key cannot overlap, so it is enough that one starts before the
        // other commits.
        let event = match self.layout.sees_overwritten() {
            true => self.layout.begin(earlier),
            false => self.layout.end(earlier),
        };
        self.precedes(event, self.layout.end(later))
    }

    /// Returns the look-ahead for comparing writes, in ranks.
    pub(super) fn horizon(&self) -> u32 {
        HORIZON * self.chains.count as u32
    }

    pub(super) fn mark(&self) -> Mark {
        Mark { derived: self.derived.len(), trail: self.trail.len() }
    }

    /// Discards everything added since `mark`.
    pub(super) fn undo(&mut self, mark: Mark) {
        for (position, clock) in self.trail.drain(mark.trail..).rev() {
            self.clocks[position] = clock;
        }
        for (edge, (from, ..)) in self.derived.drain(mark.derived..).enumerate().rev() {
            self.last_edge[from as usize] = self.previous_edge[mark.derived + edge];
        }
        self.previous_edge.truncate(mark.derived);
        for Reverse((_, node)) in self.queue.drain() {
            self.raised[node as usize] = 0;
        }
    }

    /// Infers all edges that follow from the history alone.
    ///
    /// At first almost every clock changes, so all clocks are recomputed as long as a pass finds
    /// many edges. The last few edges are propagated incrementally.
    pub(super) fn initialise(&mut self) -> Result<(), Cycle> {
        loop {
            let nodes = self.links.nodes;
            let derived = self.derived.iter().map(|(from, to, _)| (*from, *to));
            self.out = Table::new(nodes as usize, self.links.edges.iter().copied().chain(derived));
            let sorted = sort(&self.out, nodes);
            if sorted.len() < nodes as usize {
                return Err(Cycle);
            }
            if !self.work(self.clocks.len() / 8) {
                return Ok(());
            }
            self.clocks.fill(0);
            for (position, node) in (0..).zip(&sorted) {
                if !self.work(self.chains.count) {
                    return Ok(());
                }
                self.rank[*node as usize] = position;
                self.load(*node);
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
                if !self.work(self.chains.count) {
                    return Ok(());
                }
                self.infer(*node, u64::MAX)?;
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
                if !self.work(self.chains.count) {
                    return Ok(());
                }
                self.add(from, to, why)?;
            }
            self.propagate()?;
            self.trail.clear();
            return Ok(());
        }
    }

    /// Returns the targets of the derived edges of `node` that are not in `out`.
    pub(super) fn derived_from(&self, node: u32) -> impl Iterator<Item = u32> + '_ {
        let edge = |edge: u32| (edge != NONE).then_some(edge);
        let edges = std::iter::successors(edge(self.last_edge[node as usize]), move |last| {
            edge(self.previous_edge[*last as usize])
        });
        edges.map(|edge| self.derived[edge as usize].1)
    }

    /// Orders version `old` before version `new` of the same key.
    pub(super) fn order(&mut self, old: u32, new: u32, proof: Proof) -> Result<(), Cycle> {
        let (earlier, later) = (self.facts.writer[old as usize], self.facts.writer[new as usize]);
        let (from, to) = self.layout.overwrite(earlier, later);
        self.add(from, to, EdgeReason::Overwrite { old, new, proof })
    }

    fn add(&mut self, from: u32, to: u32, why: EdgeReason) -> Result<(), Cycle> {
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
        self.load(from);
        self.raise(to)
    }

    /// Loads the clock of `node`, including the node itself, into `row`.
    fn load(&mut self, node: u32) {
        let width = self.chains.count;
        let at = node as usize * width;
        self.row.copy_from_slice(&self.clocks[at..at + width]);
        if let Some(txn) = self.layout.txn(node)
            && self.chains.chain[txn as usize] != NONE
        {
            let place = self.place(node, txn);
            let own = &mut self.row[self.chains.chain[txn as usize] as usize];
            *own = place.max(*own);
        }
    }

    /// Merges `row` into the clock of `node`, and queues the node if its clock changed.
    fn raise(&mut self, node: u32) -> Result<(), Cycle> {
        if self.has_run[node as usize] {
            return Ok(());
        }
        let width = self.chains.count;
        self.steps += 1 + width as u64 / 8;
        let at = node as usize * width;
        let mut raised = 0;
        for (position, (clock, new)) in
            self.clocks[at..at + width].iter_mut().zip(&self.row).enumerate()
        {
            if *clock < *new {
                self.trail.push((at + position, *clock));
                *clock = *new;
                raised |= bit(position as u32);
            }
        }
        if raised == 0 {
            return Ok(());
        }
        if self.raised[node as usize] == 0 {
            self.queue.push(Reverse((self.rank[node as usize], node)));
        }
        self.raised[node as usize] |= raised;
        // Every cycle contains a writing transaction, and every writing transaction has a chain.
        if self.precedes_by_clock(node, node) == Some(true) { Err(Cycle) } else { Ok(()) }
    }

    /// Propagates clock changes and applies the rules until a fixed point is reached.
    pub(super) fn propagate(&mut self) -> Result<(), Cycle> {
        while self.work(self.chains.count)
            && let Some(Reverse((_, node))) = self.queue.pop()
        {
            let raised = std::mem::take(&mut self.raised[node as usize]);
            self.load(node);
            for position in 0..self.out.row(node).len() {
                self.raise(self.out.row(node)[position])?;
            }
            let derived: Vec<u32> = self.derived_from(node).collect();
            for next in derived {
                self.raise(next)?;
            }
            self.infer(node, raised)?;
        }
        Ok(())
    }

    /// Applies the rules to `node`, for the chains in the mask `raised`.
    fn infer(&mut self, node: u32, raised: u64) -> Result<(), Cycle> {
        let Some(txn) = self.layout.txn(node) else { return Ok(()) };
        let keys = self.facts.reads.row(txn).len() + self.facts.writes.row(txn).len();
        let lanes = if raised == u64::MAX { self.chains.count } else { 1 };
        self.steps += (keys * lanes) as u64;
        if node == self.layout.begin(txn) {
            self.infer_from_reads(txn, node, raised)?;
        }
        if self.layout.is_end(node) {
            self.infer_from_writes(txn, node, raised)?;
        }
        Ok(())
    }

    /// Orders the writes that are visible to `reader` before the versions that it read.
    fn infer_from_reads(&mut self, reader: u32, event: u32, raised: u64) -> Result<(), Cycle> {
        let (facts, lanes) = (self.facts, self.lanes);
        for read in facts.reads.row(reader) {
            let writer = facts.writer[*read as usize];
            if writer == NONE {
                continue;
            }
            let (_, overwrites) = self.layout.overwrite(writer, writer);
            for lane in lanes.select(facts.key[*read as usize], raised) {
                let ended = self.clock(event, lane.chain) / 2;
                if let Some((place, seen)) = lanes.last_before(lane, ended)
                    && seen != *read
                    && self.clock(overwrites, lane.chain) / 2 <= place
                {
                    self.order(seen, *read, Proof::Reader(reader))?;
                }
            }
        }
        Ok(())
    }

    /// Orders the versions that `writer` overwrites, and their readers, before its commit.
    fn infer_from_writes(&mut self, writer: u32, event: u32, raised: u64) -> Result<(), Cycle> {
        let (facts, lanes) = (self.facts, self.lanes);
        let counts_started = self.layout.sees_overwritten();
        let (_, overwrites) = self.layout.overwrite(writer, writer);
        let own = (self.chains.chain[writer as usize], self.chains.place[writer as usize]);
        for new in facts.writes.row(writer) {
            for lane in lanes.select(facts.key[*new as usize], raised) {
                let clock = self.clock(event, lane.chain);
                let before = if counts_started { clock.div_ceil(2) } else { clock / 2 };
                let is_own = lane.chain == own.0;
                let before = if is_own { own.1 } else { before };
                let Some((place, old)) = lanes.last_before(lane, before) else { continue };
                if !is_own && self.clock(overwrites, lane.chain) / 2 <= place {
                    self.order(old, *new, Proof::Seen)?;
                }
                for reader in facts.readers.row(old).iter().filter(|reader| **reader != writer) {
                    self.add(
                        self.layout.begin(*reader),
                        event,
                        EdgeReason::AntiDependency { old, new: *new },
                    )?;
                }
            }
        }
        Ok(())
    }
}
