//! PRAM and causal memory (CM), the models in which each session has its own view.
//!
//! Both require, for each session, an order of all writes and of the session's own reads. In PRAM
//! ("pipelined RAM", Lipton & Sandberg 1988) this order must respect every session's order. In
//! causal memory (Ahamad et al., "Causal memory: definitions, implementation, and programming",
//! Distributed Computing 1995) it must respect the causal order. The order exists if and only if
//! the following rule produces no cycle: if write w1 precedes a read of the session that returns
//! w2, then w1 precedes w2 (Bouajjani et al., POPL 2017, section 5.3, *happened-before*; Wei et
//! al., "Verifying Pipelined-RAM Consistency over Read/Write Traces of Data Replicas", TPDS 2016).
//!
//! The rule needs only one label per node: the first position in the session that the node
//! precedes. Labels only decrease, so they are updated as edges are added. For each key, the writes
//! that the session read are ordered by their last read. An edge to the next of these writes
//! implies edges to the rest, so each write needs only one edge. If labels rarely change, this
//! takes O(n) time per session, and O(n·k) for k sessions.

use super::order::{Forced, Order};
use super::trace::{Access, Source, Trace};
use super::{Anomaly, CheckResult, Counterexample};
use crate::linearizability::Budget;

/// The order that every session's view must respect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BaseOrder {
    /// Session order (PRAM).
    Session,
    /// Session order and reads-from (causal memory).
    Causal,
}

const NONE: u32 = u32::MAX;

/// Checks each session's view, and returns the first violation.
pub(super) fn check(trace: &Trace, base: BaseOrder, budget: &Budget) -> CheckResult {
    let mut view = View::new(trace, base);
    for session in 0..trace.sessions() {
        if let Err(limit) = budget.work(trace.len()) {
            return CheckResult::Unknown(limit.undecided());
        }
        if let Some(counterexample) = view.check(session) {
            return CheckResult::of(Some(counterexample));
        }
    }
    CheckResult::Holds
}

/// State for checking the view of one session, reused between sessions.
struct View<'a> {
    trace: &'a Trace,
    base: BaseOrder,
    session: usize,
    /// For each node, the first position in the session that it precedes.
    first: Vec<u32>,
    /// The nodes that have an entry in `first`.
    reached: Vec<u32>,
    next: Vec<u32>,
    /// For each write, the write to the same key that it must precede.
    overwriter: Vec<u32>,
    /// For each write, the head of the linked list in `links` of the writes that must precede it.
    predecessors: Vec<u32>,
    links: Vec<[u32; 2]>,
    /// For each key, the writes that the session read, as (position of the last read, write),
    /// ascending.
    last_reads: Vec<Vec<(u32, u32)>>,
    /// For each key, the last position at which the session read the initial value.
    last_initial_read: Vec<u32>,
    forced: Vec<Forced>,
}

/// A read of the initial value that a write precedes.
struct Missed {
    read: u32,
    newer: u32,
}

impl<'a> View<'a> {
    fn new(trace: &'a Trace, base: BaseOrder) -> Self {
        let (nodes, objects) = (trace.len(), trace.objects());
        View {
            trace,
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
            forced: Vec::new(),
        }
    }

    fn check(&mut self, session: usize) -> Option<Counterexample> {
        let trace = self.trace;
        if trace.session(session).all(|node| trace.is_write(node)) {
            return None;
        }
        self.session = session;
        self.index_last_reads();
        let missed = trace.session(session).find_map(|node| self.add_node(node));
        let counterexample = match missed {
            Some(missed) => Some(self.missed(&missed)),
            None if self.is_cyclic() => self.cycle(),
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
        for node in self.trace.session(self.session) {
            let object = self.trace.node(node).object as usize;
            self.last_reads[object].clear();
            self.last_initial_read[object] = NONE;
        }
        self.next.clear();
        self.links.clear();
        self.forced.clear();
    }

    /// Records the position at which the session last read each write and each initial value.
    fn index_last_reads(&mut self) {
        for node in self.trace.session(self.session).rev() {
            let own = self.trace.node(node);
            let object = own.object as usize;
            match own.access {
                Access::Read(Source::Of(write)) if self.predecessors[write as usize] == NONE => {
                    // Temporary mark: a later read of this write is already recorded.
                    self.predecessors[write as usize] = 0;
                    self.last_reads[object].push((own.position, write));
                }
                Access::Read(Source::Initial) if self.last_initial_read[object] == NONE => {
                    self.last_initial_read[object] = own.position;
                }
                _ => {}
            }
        }
        for node in self.trace.session(self.session) {
            if let Some(write) = self.trace.source(node) {
                self.predecessors[write as usize] = NONE;
            }
            let last_reads = &mut self.last_reads[self.trace.node(node).object as usize];
            // The lists were built backwards. Reverse each at the first node that uses its key.
            if last_reads.first().map(|entry| entry.0) > last_reads.last().map(|entry| entry.0) {
                last_reads.reverse();
            }
        }
    }

    /// Adds `node` of the session to the view, and propagates its position to all its predecessors.
    fn add_node(&mut self, node: u32) -> Option<Missed> {
        self.lower_label(node, self.trace.node(node).position);
        while let Some(node) = self.next.pop() {
            let position = self.first[node as usize];
            let source = self.trace.source(node).filter(|_| self.constrains_view(node));
            for cause in self.trace.before(node).into_iter().chain(source) {
                self.lower_label(cause, position);
            }
            let mut link = self.predecessors[node as usize];
            while link != NONE {
                let [write, next] = self.links[link as usize];
                self.lower_label(write, position);
                link = next;
            }
            if self.trace.is_write(node) {
                let missed = self.order_write(node);
                if missed.is_some() {
                    return missed;
                }
            }
        }
        None
    }

    /// Returns whether the reads-from edge of `read` constrains this view.
    fn constrains_view(&self, read: u32) -> bool {
        self.base == BaseOrder::Causal || self.trace.node(read).session as usize == self.session
    }

    fn lower_label(&mut self, node: u32, position: u32) {
        let first = &mut self.first[node as usize];
        if *first == NONE {
            self.reached.push(node);
        }
        if position < *first {
            *first = position;
            self.next.push(node);
        }
    }

    /// Orders `write` before the next write to the same key that the session read.
    fn order_write(&mut self, write: u32) -> Option<Missed> {
        let (position, object) =
            (self.first[write as usize], self.trace.node(write).object as usize);
        let start = self.trace.session(self.session).start;
        let last_initial_read = self.last_initial_read[object];
        if last_initial_read != NONE && position <= last_initial_read {
            return Some(Missed { read: start + last_initial_read, newer: write });
        }
        let last_reads = &self.last_reads[object];
        let from = last_reads.partition_point(|(last, _)| *last < position);
        let next = last_reads[from..].iter().find(|(_, seen)| *seen != write);
        let &(last, seen) = next?;
        if std::mem::replace(&mut self.overwriter[write as usize], seen) != seen {
            let stage = self.forced.len() as u32 + 1;
            self.forced.push(Forced::by_read(write, seen, start + last, stage));
            let link = self.links.len() as u32;
            self.links
                .push([write, std::mem::replace(&mut self.predecessors[seen as usize], link)]);
        }
        let least = self.first[seen as usize];
        self.lower_label(write, least.min(position));
        None
    }

    /// Returns whether the view has a cycle, by repeatedly removing nodes without predecessors
    /// (Kahn 1962).
    fn is_cyclic(&mut self) -> bool {
        let mut in_degree: Vec<u32> = vec![0; self.first.len()];
        for &node in &self.reached {
            for after in self.successors(node).into_iter().flatten() {
                in_degree[after as usize] += 1;
            }
            for &read in self.trace.readers(node) {
                in_degree[read as usize] += u32::from(self.is_reached(read));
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
            for &read in self.trace.readers(node) {
                if self.is_reached(read) {
                    release(read, &mut free);
                }
            }
        }
        remaining > 0
    }

    /// Returns the successors of `node` in the view: the next node of its session, and the write
    /// that it must precede.
    fn successors(&self, node: u32) -> [Option<u32>; 2] {
        let after = self.trace.after(node).filter(|after| self.first[*after as usize] != NONE);
        let overwriter =
            Some(self.overwriter[node as usize]).filter(|overwriter| *overwriter != NONE);
        [after, overwriter]
    }

    /// Returns whether the reads-from edge of `read` is part of the view.
    fn is_reached(&self, read: u32) -> bool {
        self.first[read as usize] != NONE && self.constrains_view(read)
    }

    fn order(&self) -> Order {
        // Include the whole session, because the check may have stopped before its end.
        let is_own = |node: u32| self.trace.node(node).session as usize == self.session;
        let is_in = |node: u32| self.first[node as usize] != NONE || is_own(node);
        Order::of(self.trace, is_in, |read| self.constrains_view(read), &self.forced)
    }

    fn anomaly_if_causal(&self, anomaly: Anomaly) -> Option<Anomaly> {
        (self.base == BaseOrder::Causal).then_some(anomaly)
    }

    fn missed(&self, missed: &Missed) -> Counterexample {
        let (order, &Missed { read, newer }) = (self.order(), missed);
        let path = order.path(newer, read, u32::MAX).unwrap_or_default();
        Counterexample::missed(
            &order,
            None,
            read,
            newer,
            path,
            self.anomaly_if_causal(Anomaly::WriteHBInitRead),
        )
    }

    fn cycle(&self) -> Option<Counterexample> {
        let order = self.order();
        let cycle = order.cycle()?;
        Some(Counterexample::cycle(&order, cycle, self.anomaly_if_causal(Anomaly::CyclicHB)))
    }
}
