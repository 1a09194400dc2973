//! Saturation: all orders of events that follow from those known.
//!
//! A write that was visible to a reader came before the version that it read. A write that overwrote
//! this version came after its readers (Biswas and Enea, OOPSLA 2019). Each new edge may prove
//! others, but mostly of events near by. So vector clocks are raised only where they change, and are
//! restored when an assumption is given up.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::facts::{Facts, NONE};
use super::graph::sort;
use super::lanes::{Lanes, bit};
use super::links::{Frame, Links, Proof, Why};
use super::reach::Chains;
use super::search::Stop;
use super::table::Table;
use super::{Limit, Options};
use crate::linearizability::Budget;

/// Something would have to precede itself.
#[derive(Debug)]
pub(super) struct Cycle;

/// A state to come back to.
#[derive(Clone, Copy, Debug)]
pub(super) struct Mark {
    pub(super) derived: usize,
    trail: usize,
}

/// New edges are few if there is not one for so many nodes.
const FEW: usize = 8;

/// Writes that contradict each other are mostly concurrent, so no further apart than some
/// transactions of each chain.
const HORIZON: u32 = 16;

/// What is known of the order of events.
#[derive(Debug)]
pub(super) struct Saturation<'a> {
    pub(super) facts: &'a Facts<'a>,
    links: &'a Links,
    pub(super) frame: Frame,
    /// The edges of the links, and those that were derived before anything was tried.
    pub(super) out: Table<u32>,
    /// What was inferred or assumed.
    pub(super) derived: Vec<(u32, u32, Why)>,
    /// How many of these are in the table.
    pub(super) certain: usize,
    /// For each node its last edge that is not in the table, and for each edge the one before.
    last: Vec<u32>,
    before: Vec<u32>,
    pub(super) lanes: &'a Lanes,
    chains: Chains,
    /// For each node and each chain: twice the place of the last transaction that precedes, and 1
    /// if it has begun, 2 if it has ended by then.
    clocks: Vec<u32>,
    pub(super) rank: Vec<u32>,
    queue: BinaryHeap<Reverse<(u32, u32)>>,
    /// For each queued node which chains' clocks were raised, each as one bit of 64.
    raised: Vec<u64>,
    /// Positions of clocks that were raised, and what they were.
    trail: Vec<(usize, u32)>,
    /// Nodes that ran already, whose clocks matter no more.
    pub(super) is_over: Vec<bool>,
    /// Whether new edges are only collected, and clocks not raised by them.
    is_collecting: bool,
    row: Vec<u32>,
    /// What was done: clocks and lanes that were looked at, about.
    pub(super) steps: u64,
    options: &'a Options,
    budget: &'a Budget,
    /// The time or memory limit that cut inference short. After it, a [`Cycle`] is still certain, and success is not.
    pub(super) interrupted: Option<Stop>,
}

impl<'a> Saturation<'a> {
    pub(super) fn new(
        facts: &'a Facts<'a>,
        links: &'a Links,
        chains: Chains,
        lanes: &'a Lanes,
        options: &'a Options,
        budget: &'a Budget,
    ) -> Self {
        let nodes = links.nodes as usize;
        Saturation {
            facts,
            links,
            frame: links.frame,
            out: Table::default(),
            derived: Vec::new(),
            certain: 0,
            last: vec![NONE; nodes],
            before: Vec::new(),
            lanes,
            clocks: vec![0; nodes * chains.count],
            queue: BinaryHeap::new(),
            raised: vec![0; nodes],
            trail: Vec::new(),
            is_over: vec![false; nodes],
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
            let held = size_of_val(self.clocks.as_slice())
                + size_of_val(self.trail.as_slice())
                + size_of_val(self.derived.as_slice());
            let timely = self.budget.work(units).map_err(Stop::from);
            self.interrupted = timely.and(Stop::unless_fits(held, self.options)).err();
        }
        self.interrupted.is_none()
    }

    /// Returns the limit that ends the search, if one was reached.
    pub(super) fn stop(&self) -> Option<Stop> {
        let steps = self.options.steps;
        self.interrupted.or((self.steps > steps).then_some(Stop::Limit(Limit::Steps(steps))))
    }

    /// How far an event is in its transaction's chain.
    fn place(&self, event: u32, txn: u32) -> u32 {
        2 * self.chains.place[txn as usize] + 1 + u32::from(self.frame.is_end(event))
    }

    fn clock(&self, node: u32, chain: u32) -> u32 {
        self.clocks[node as usize * self.chains.count + chain as usize]
    }

    /// Whether an event is known to precede another. For a transaction without a chain, only paths through its
    /// direct successors are known; that suffices to add no edge twice.
    fn precedes(&self, event: u32, other: u32) -> bool {
        self.precedes_by_clock(event, other).unwrap_or_else(|| {
            let mut next = self.out.row(event).iter().copied().chain(self.derived_from(event));
            next.any(|next| next == other || self.precedes_by_clock(next, other) == Some(true))
        })
    }

    /// Like [`precedes`](Self::precedes), but `None` for a transaction without a chain.
    #[inline]
    fn precedes_by_clock(&self, event: u32, other: u32) -> Option<bool> {
        let Some(txn) = self.frame.txn(event) else { return Some(false) };
        let chain = self.chains.chain[txn as usize];
        (chain != NONE).then(|| self.clock(other, chain) >= self.place(event, txn))
    }

    /// Whether a version is known to come before another of the same key.
    pub(super) fn is_before(&self, old: u32, new: u32) -> bool {
        let (earlier, later) = (self.facts.writer[old as usize], self.facts.writer[new as usize]);
        // Of two that write one key, neither may begin before the other ends.
        let event = match self.frame.sees_overwritten() {
            true => self.frame.begin(earlier),
            false => self.frame.end(earlier),
        };
        self.precedes(event, self.frame.end(later))
    }

    /// How far ahead, in ranks, writes are worth comparing.
    pub(super) fn horizon(&self) -> u32 {
        HORIZON * self.chains.count as u32
    }

    pub(super) fn mark(&self) -> Mark {
        Mark { derived: self.derived.len(), trail: self.trail.len() }
    }

    /// Forgets all that was added since.
    pub(super) fn undo(&mut self, mark: Mark) {
        for (position, clock) in self.trail.drain(mark.trail..).rev() {
            self.clocks[position] = clock;
        }
        for (edge, (from, ..)) in self.derived.drain(mark.derived..).enumerate().rev() {
            self.last[from as usize] = self.before[mark.derived + edge];
        }
        self.before.truncate(mark.derived);
        for Reverse((_, node)) in self.queue.drain() {
            self.raised[node as usize] = 0;
        }
    }

    /// Infers all that follows from the history alone.
    ///
    /// At first nearly every clock changes, so all are set anew as long as many edges are found;
    /// the last few raise only those that they concern.
    pub(super) fn begin(&mut self) -> Result<(), Cycle> {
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
            let known = self.derived.len();
            for node in &sorted {
                if !self.work(self.chains.count) {
                    return Ok(());
                }
                self.infer(*node, u64::MAX)?;
            }
            let mut new = self.derived.split_off(known);
            new.sort_unstable_by_key(|(from, to, _)| (*from, *to));
            new.dedup_by_key(|(from, to, _)| (*from, *to));
            if new.len() > nodes as usize / FEW {
                self.derived.append(&mut new);
                continue;
            }
            self.is_collecting = false;
            self.certain = known;
            self.before = vec![NONE; known];
            for (from, to, why) in new {
                if !self.work(self.chains.count) {
                    return Ok(());
                }
                self.add(from, to, why)?;
            }
            self.settle()?;
            self.trail.clear();
            return Ok(());
        }
    }

    /// Nodes that derived edges lead to.
    pub(super) fn derived_from(&self, node: u32) -> impl Iterator<Item = u32> + '_ {
        let edge = |edge: u32| (edge != NONE).then_some(edge);
        let edges = std::iter::successors(edge(self.last[node as usize]), move |last| {
            edge(self.before[*last as usize])
        });
        edges.map(|edge| self.derived[edge as usize].1)
    }

    /// Puts one version before another of the same key.
    pub(super) fn order(&mut self, old: u32, new: u32, proof: Proof) -> Result<(), Cycle> {
        let (earlier, later) = (self.facts.writer[old as usize], self.facts.writer[new as usize]);
        let (from, to) = self.frame.overwrite(earlier, later);
        self.add(from, to, Why::Overwrite { old, new, proof })
    }

    fn add(&mut self, from: u32, to: u32, why: Why) -> Result<(), Cycle> {
        if self.precedes(from, to) {
            return Ok(());
        }
        if self.is_collecting {
            self.derived.push((from, to, why));
            return Ok(());
        }
        self.before.push(self.last[from as usize]);
        self.last[from as usize] = self.derived.len() as u32;
        self.derived.push((from, to, why));
        self.load(from);
        self.raise(to)
    }

    /// Takes the clocks of a node, itself included, to raise others by.
    fn load(&mut self, node: u32) {
        let width = self.chains.count;
        let at = node as usize * width;
        self.row.copy_from_slice(&self.clocks[at..at + width]);
        if let Some(txn) = self.frame.txn(node)
            && self.chains.chain[txn as usize] != NONE
        {
            let place = self.place(node, txn);
            let own = &mut self.row[self.chains.chain[txn as usize] as usize];
            *own = place.max(*own);
        }
    }

    /// Raises a node's clocks to those that were taken.
    fn raise(&mut self, node: u32) -> Result<(), Cycle> {
        if self.is_over[node as usize] {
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
        // Every cycle has a transaction that writes, and so one with a chain.
        if self.precedes_by_clock(node, node) == Some(true) { Err(Cycle) } else { Ok(()) }
    }

    /// Infers all that follows.
    pub(super) fn settle(&mut self) -> Result<(), Cycle> {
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

    /// Infers what follows from those clocks of one node that were raised.
    fn infer(&mut self, node: u32, raised: u64) -> Result<(), Cycle> {
        let Some(txn) = self.frame.txn(node) else { return Ok(()) };
        let keys = self.facts.reads.row(txn).len() + self.facts.writes.row(txn).len();
        let lanes = if raised == u64::MAX { self.chains.count } else { 1 };
        self.steps += (keys * lanes) as u64;
        if node == self.frame.begin(txn) {
            self.infer_from_reads(txn, node, raised)?;
        }
        if self.frame.is_end(node) {
            self.infer_from_writes(txn, node, raised)?;
        }
        Ok(())
    }

    /// What was visible to a reader came before what it read.
    fn infer_from_reads(&mut self, reader: u32, event: u32, raised: u64) -> Result<(), Cycle> {
        let (facts, lanes) = (self.facts, self.lanes);
        for read in facts.reads.row(reader) {
            let writer = facts.writer[*read as usize];
            if writer == NONE {
                continue;
            }
            let (_, overwrites) = self.frame.overwrite(writer, writer);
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

    /// What a transaction overwrites was read before.
    fn infer_from_writes(&mut self, writer: u32, event: u32, raised: u64) -> Result<(), Cycle> {
        let (facts, lanes) = (self.facts, self.lanes);
        let counts_begun = self.frame.sees_overwritten();
        let (_, overwrites) = self.frame.overwrite(writer, writer);
        let own = (self.chains.chain[writer as usize], self.chains.place[writer as usize]);
        for new in facts.writes.row(writer) {
            for lane in lanes.select(facts.key[*new as usize], raised) {
                let clock = self.clock(event, lane.chain);
                let before = if counts_begun { clock.div_ceil(2) } else { clock / 2 };
                let is_own = lane.chain == own.0;
                let before = if is_own { own.1 } else { before };
                let Some((place, old)) = lanes.last_before(lane, before) else { continue };
                if !is_own && self.clock(overwrites, lane.chain) / 2 <= place {
                    self.order(old, *new, Proof::Seen)?;
                }
                for reader in facts.readers.row(old).iter().filter(|reader| **reader != writer) {
                    self.add(self.frame.begin(*reader), event, Why::Miss { old, new: *new })?;
                }
            }
        }
        Ok(())
    }
}
