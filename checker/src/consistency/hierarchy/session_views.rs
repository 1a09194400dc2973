//! Checks PRAM and causal memory (CM), the models in which each session may see the writes in a
//! different order (its *view*).
//!
//! Both require, for each session, an order of all writes and of the session's own reads. In PRAM
//! ("pipelined RAM", Lipton & Sandberg 1988) this order must respect every session's order. In
//! causal memory (Ahamad et al., "Causal memory: definitions, implementation, and programming",
//! Distributed Computing 1995) it must respect the causal order. The order exists if and only if
//! the following rule produces no cycle: if write w1 precedes a read of the session that returns
//! w2, then w1 precedes w2 (Bouajjani et al., POPL 2017, section 5.3, *happened-before*; Wei et
//! al., "Verifying Pipelined-RAM Consistency over Read/Write Traces of Data Replicas", TPDS 2016).
//!
//! The rule needs only one label per operation: the first position in the session that the
//! operation precedes. Labels only decrease, so they are updated as edges are added. For each key,
//! the writes that the session read are ordered by their last read. An edge to the next of these
//! writes implies edges to the rest, so each write needs only one edge. If labels rarely change,
//! this takes O(n) time per session, and O(n·k) for k sessions.

use super::constraint_graph::{ConstraintGraph, InferredEdge};
use super::reads_from::{Access, ReadSource, ReadsFromHistory};
use super::{Anomaly, CheckResult, Counterexample};
use crate::model::budget::Budget;

/// The partial order that every session must respect when it orders the writes of all sessions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RequiredOrder {
    /// Session order (PRAM).
    Session,
    /// Session order and reads-from (causal memory).
    Causal,
}

const NONE: u32 = u32::MAX;

/// Checks that, for each session, some order of all writes explains the session's reads. Returns
/// the first violation.
pub(super) fn check(
    reads_from: &ReadsFromHistory,
    base: RequiredOrder,
    budget: &Budget,
) -> CheckResult {
    let mut view = SessionWriteOrder::new(reads_from, base);
    for session in 0..reads_from.session_count() {
        if let Err(limit) = budget.work(reads_from.len()) {
            return CheckResult::Unknown(limit.undecided());
        }
        if let Some(counterexample) = view.check_session(session) {
            return CheckResult::from_counterexample(Some(counterexample));
        }
    }
    CheckResult::Holds
}

/// The order in which one session must have seen the writes of all sessions. The buffers are reused
/// for each session.
struct SessionWriteOrder<'a> {
    reads_from: &'a ReadsFromHistory,
    base: RequiredOrder,
    session: usize,
    /// For each operation, the position of the first operation of the checked session that it
    /// precedes, or [`NONE`].
    first: Vec<u32>,
    /// The operations that precede some operation of the checked session, and so have an entry in
    /// `first`.
    reached: Vec<u32>,
    next: Vec<u32>,
    /// For each write, a write to the same key that must come after it, given the checked session's
    /// reads.
    overwriter: Vec<u32>,
    /// For each write, a linked list of the writes that must precede it, given as the index of the
    /// list's head in `links`.
    predecessors: Vec<u32>,
    links: Vec<[u32; 2]>,
    /// For each key, the writes that the checked session read, as (position of the last read of the
    /// write, write), sorted by that position.
    last_reads: Vec<Vec<(u32, u32)>>,
    /// For each key, the position in the checked session of its last read of the initial value.
    last_initial_read: Vec<u32>,
    inferred: Vec<InferredEdge>,
}

/// A read that returned the initial value although a write to the same key precedes it.
struct StaleInitialRead {
    read: u32,
    newer: u32,
}

impl<'a> SessionWriteOrder<'a> {
    fn new(reads_from: &'a ReadsFromHistory, base: RequiredOrder) -> Self {
        let (nodes, objects) = (reads_from.len(), reads_from.key_count());
        SessionWriteOrder {
            reads_from,
            base,
            session: 0,
            first: vec![NONE; nodes],
            reached: Vec::new(),
            next: Vec::new(),
            overwriter: vec![NONE; nodes],
            predecessors: vec![NONE; nodes],
            links: Vec::new(),
            last_reads: vec![Vec::new(); objects],
            last_initial_read: vec![NONE; objects],
            inferred: Vec::new(),
        }
    }

    fn check_session(&mut self, session: usize) -> Option<Counterexample> {
        let reads_from = self.reads_from;
        if reads_from.session(session).all(|node| reads_from.is_write(node)) {
            return None;
        }
        self.session = session;
        self.index_last_reads();
        let missed = reads_from.session(session).find_map(|node| self.add_node(node));
        let counterexample = match missed {
            Some(missed) => Some(self.stale_read_counterexample(&missed)),
            None if self.is_cyclic() => self.cycle_counterexample(),
            None => None,
        };
        self.reset();
        counterexample
    }

    fn reset(&mut self) {
        for node in self.reached.drain(..) {
            for table in [&mut self.first, &mut self.overwriter, &mut self.predecessors] {
                table[node as usize] = NONE;
            }
        }
        for node in self.reads_from.session(self.session) {
            let object = self.reads_from.node(node).object as usize;
            self.last_reads[object].clear();
            self.last_initial_read[object] = NONE;
        }
        self.next.clear();
        self.links.clear();
        self.inferred.clear();
    }

    /// Records the position at which the session last read each write and each initial value.
    fn index_last_reads(&mut self) {
        for node in self.reads_from.session(self.session).rev() {
            let own = self.reads_from.node(node);
            let object = own.object as usize;
            match own.access {
                Access::Read(ReadSource::Write(write))
                    if self.predecessors[write as usize] == NONE =>
                {
                    // Use `predecessors` temporarily as a visited flag, so that earlier reads of
                    // this write are skipped.
                    self.predecessors[write as usize] = 0;
                    self.last_reads[object].push((own.position, write));
                }
                Access::Read(ReadSource::Initial) if self.last_initial_read[object] == NONE => {
                    self.last_initial_read[object] = own.position;
                }
                _ => {}
            }
        }
        for node in self.reads_from.session(self.session) {
            if let Some(write) = self.reads_from.write_read_by(node) {
                self.predecessors[write as usize] = NONE;
            }
            let last_reads = &mut self.last_reads[self.reads_from.node(node).object as usize];
            // `last_reads` was filled backwards, so reverse each key's list unless it is already
            // ascending.
            if last_reads.first().map(|entry| entry.0) > last_reads.last().map(|entry| entry.0) {
                last_reads.reverse();
            }
        }
    }

    /// Adds `node`, the next operation of the checked session, and marks everything that must
    /// precede it. Returns a read that missed a write, if this reveals one.
    fn add_node(&mut self, node: u32) -> Option<StaleInitialRead> {
        self.mark_as_preceding_position(node, self.reads_from.node(node).position);
        while let Some(node) = self.next.pop() {
            let position = self.first[node as usize];
            let source =
                self.reads_from.write_read_by(node).filter(|_| self.must_follow_its_write(node));
            for cause in self.reads_from.previous_in_session(node).into_iter().chain(source) {
                self.mark_as_preceding_position(cause, position);
            }
            let mut link = self.predecessors[node as usize];
            while link != NONE {
                let [write, next] = self.links[link as usize];
                self.mark_as_preceding_position(write, position);
                link = next;
            }
            if self.reads_from.is_write(node) {
                let missed = self.order_write_before_next_value_read(node);
                if missed.is_some() {
                    return missed;
                }
            }
        }
        None
    }

    /// Returns whether the checked session must order `read` after the write that it returned. PRAM
    /// requires this only for the session's own reads; causal memory requires it for all reads.
    fn must_follow_its_write(&self, read: u32) -> bool {
        self.base == RequiredOrder::Causal
            || self.reads_from.node(read).session as usize == self.session
    }

    fn mark_as_preceding_position(&mut self, node: u32, position: u32) {
        let first = &mut self.first[node as usize];
        if *first == NONE {
            self.reached.push(node);
        }
        if position < *first {
            *first = position;
            self.next.push(node);
        }
    }

    /// Finds the next different write to the same key that the checked session reads after `write`,
    /// and orders `write` before it. Returns a violation if the session reads the initial value
    /// after `write`.
    fn order_write_before_next_value_read(&mut self, write: u32) -> Option<StaleInitialRead> {
        let (position, object) =
            (self.first[write as usize], self.reads_from.node(write).object as usize);
        let start = self.reads_from.session(self.session).start;
        let last_initial_read = self.last_initial_read[object];
        if last_initial_read != NONE && position <= last_initial_read {
            return Some(StaleInitialRead { read: start + last_initial_read, newer: write });
        }
        let last_reads = &self.last_reads[object];
        let from = last_reads.partition_point(|(last, _)| *last < position);
        let next = last_reads[from..].iter().find(|(_, seen)| *seen != write);
        let &(last, seen) = next?;
        if std::mem::replace(&mut self.overwriter[write as usize], seen) != seen {
            let stage = self.inferred.len() as u32 + 1;
            self.inferred.push(InferredEdge::by_read(write, seen, start + last, stage));
            let link = self.links.len() as u32;
            self.links
                .push([write, std::mem::replace(&mut self.predecessors[seen as usize], link)]);
        }
        let least = self.first[seen as usize];
        self.mark_as_preceding_position(write, least.min(position));
        None
    }

    /// Returns whether the ordering constraints of the checked session have a cycle, by repeatedly
    /// removing nodes without predecessors (Kahn 1962).
    fn is_cyclic(&mut self) -> bool {
        let mut in_degree: Vec<u32> = vec![0; self.first.len()];
        for &node in &self.reached {
            for after in self.successors(node).into_iter().flatten() {
                in_degree[after as usize] += 1;
            }
            for &read in self.reads_from.readers(node) {
                in_degree[read as usize] += u32::from(self.has_reads_from_edge(read));
            }
        }
        let is_free = |node: &u32| in_degree[*node as usize] == 0;
        let mut free: Vec<u32> = self.reached.iter().copied().filter(is_free).collect();
        let mut remaining = self.reached.len();
        let mut release = |node: u32, free: &mut Vec<u32>| {
            in_degree[node as usize] -= 1;
            if in_degree[node as usize] == 0 {
                free.push(node);
            }
        };
        while let Some(node) = free.pop() {
            remaining -= 1;
            for after in self.successors(node).into_iter().flatten() {
                release(after, &mut free);
            }
            for &read in self.reads_from.readers(node) {
                if self.has_reads_from_edge(read) {
                    release(read, &mut free);
                }
            }
        }
        remaining > 0
    }

    /// Returns the direct successors of `node`, other than its readers: the next operation of its
    /// session, and the write that overwrites it.
    fn successors(&self, node: u32) -> [Option<u32>; 2] {
        let after = self
            .reads_from
            .next_in_session(node)
            .filter(|after| self.first[*after as usize] != NONE);
        let overwriter =
            Some(self.overwriter[node as usize]).filter(|overwriter| *overwriter != NONE);
        [after, overwriter]
    }

    /// Returns whether the edge from a write to `read`, which returned it, is among the checked
    /// session's ordering constraints.
    fn has_reads_from_edge(&self, read: u32) -> bool {
        self.first[read as usize] != NONE && self.must_follow_its_write(read)
    }

    fn constraint_graph(&self) -> ConstraintGraph {
        // Include all operations of the checked session, because the check may have stopped at a
        // violation before reaching them.
        let is_own = |node: u32| self.reads_from.node(node).session as usize == self.session;
        let is_in = |node: u32| self.first[node as usize] != NONE || is_own(node);
        ConstraintGraph::new(
            self.reads_from,
            is_in,
            |read| self.must_follow_its_write(read),
            &self.inferred,
        )
    }

    fn anomaly_name_for_causal_memory(&self, anomaly: Anomaly) -> Option<Anomaly> {
        (self.base == RequiredOrder::Causal).then_some(anomaly)
    }

    fn stale_read_counterexample(&self, missed: &StaleInitialRead) -> Counterexample {
        let (order, &StaleInitialRead { read, newer }) = (self.constraint_graph(), missed);
        let path = order.shortest_path(newer, read, u32::MAX).unwrap_or_default();
        Counterexample::from_stale_read(
            &order,
            None,
            read,
            newer,
            path,
            self.anomaly_name_for_causal_memory(Anomaly::WriteHBInitRead),
        )
    }

    fn cycle_counterexample(&self) -> Option<Counterexample> {
        let order = self.constraint_graph();
        let cycle = order.shortest_cycle()?;
        Some(Counterexample::from_cycle(
            &order,
            cycle,
            self.anomaly_name_for_causal_memory(Anomaly::CyclicHB),
        ))
    }
}
