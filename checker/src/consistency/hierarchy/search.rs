//! Searches for a sequentially consistent order of all operations (Lamport, "How to make a
//! multiprocessor computer that correctly executes multiprocess programs", 1979).
//!
//! The problem is NP-complete even when reads-from is known (Gibbons & Korach, "Testing Shared
//! Memories", SIAM J. Comput. 1997, section 3), so the search is bounded. It is a depth-first
//! search over the positions of the sessions. A read of the current value is executed immediately,
//! which never rules out a valid order. A write waits until all reads of the value that it
//! overwrites have been executed. Eligible writes are tried in invocation order, and dead-end
//! states are cached.

use std::collections::BTreeSet;
use std::ops::Bound;

use rustc_hash::FxHashSet;

use super::order::Forced;
use super::trace::{Access, Source, Trace};
use crate::linearizability::{Budget, Resource};

/// The outcome of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SearchResult {
    Order,
    NoOrder,
    /// The step limit was reached.
    StepLimit,
    /// The budget ran out.
    Stopped(Resource),
}

/// Maximum size of the cache of dead-end states, in bytes.
const MAX_CACHE_BYTES: usize = 256 << 20;

const NONE: u32 = u32::MAX;

/// Searches for a sequential order that respects `forced`, taking at most `steps` steps.
pub(super) fn search(
    trace: &Trace,
    forced: &[Forced],
    steps: usize,
    budget: &Budget,
) -> SearchResult {
    let mut state = State::new(trace, forced);
    let mut dead_ends: FxHashSet<Box<[u32]>> = FxHashSet::default();
    let mut cache_slots =
        MAX_CACHE_BYTES.min(budget.memory()) / (4 * (trace.sessions() + trace.objects()) + 64);
    // One entry per choice point: the undo log length to restore, and the last write tried.
    let mut choices: Vec<(usize, Option<PendingWrite>)> = vec![(0, None)];
    (0..trace.sessions()).for_each(|session| state.execute_reads(session));
    for _ in 0..steps {
        if state.remaining == 0 {
            return SearchResult::Order;
        }
        let Some((_, last)) = choices.last_mut() else { return SearchResult::NoOrder };
        if let Err(limit) =
            budget.work(1 + trace.sessions() + trace.objects() * usize::from(!dead_ends.is_empty()))
        {
            return SearchResult::Stopped(limit);
        }
        let is_new = last.is_some() || dead_ends.is_empty() || !dead_ends.contains(&state.key());
        let next = if is_new { state.next(*last) } else { None };
        match next {
            Some(front) => {
                *last = Some(front);
                choices.push((state.done.len(), None));
                state.write(front.1 as usize);
            }
            None => {
                if is_new && cache_slots > 0 {
                    cache_slots -= 1;
                    dead_ends.insert(state.key());
                }
                let undo = choices.pop().map_or(0, |(done, _)| done);
                state.undo(undo);
            }
        }
    }
    SearchResult::StepLimit
}

/// A session whose next operation is a write, as (invocation rank, session).
type PendingWrite = (u32, u32);

/// An entry of the undo log.
struct UndoEntry {
    session: u32,
    /// For a write, the write that it overwrote.
    replaced: Option<u32>,
}

struct State<'a> {
    trace: &'a Trace,
    /// Forced edges as (target, source), sorted so that a node's predecessors can be looked up.
    forced: Vec<(u32, u32)>,
    positions: Vec<u32>,
    /// The latest write to each key.
    current: Vec<u32>,
    /// Number of reads still to be executed for each write, and for the initial value of each key.
    unread: Vec<u32>,
    unread_initial: Vec<u32>,
    pending_writes: BTreeSet<PendingWrite>,
    done: Vec<UndoEntry>,
    remaining: usize,
    /// Sessions whose next node may be an executable read.
    ready: Vec<u32>,
}

impl<'a> State<'a> {
    fn new(trace: &'a Trace, forced: &[Forced]) -> Self {
        let mut unread = vec![0; trace.len()];
        let mut unread_initial = vec![0; trace.objects()];
        for node in &trace.nodes {
            match node.access {
                Access::Read(Source::Of(write)) => unread[write as usize] += 1,
                Access::Read(Source::Initial) => unread_initial[node.object as usize] += 1,
                Access::Write => {}
            }
        }
        let mut forced: Vec<(u32, u32)> = forced.iter().map(|it| (it.to, it.from)).collect();
        forced.sort_unstable();
        forced.dedup();
        State {
            trace,
            forced,
            positions: vec![0; trace.sessions()],
            current: vec![NONE; trace.objects()],
            unread,
            unread_initial,
            pending_writes: BTreeSet::new(),
            done: Vec::new(),
            remaining: trace.len(),
            ready: Vec::new(),
        }
    }

    /// Returns the cache key of this state: the session positions and the current value of each
    /// key.
    fn key(&self) -> Box<[u32]> {
        self.positions.iter().chain(&self.current).copied().collect()
    }

    /// Returns the next node of `session`, if any.
    fn front(&self, session: usize) -> Option<u32> {
        let nodes = self.trace.session(session);
        Some(nodes.start + self.positions[session]).filter(|node| *node < nodes.end)
    }

    /// Returns the pending write of `session`, if its next node is a write or a compare-and-set.
    fn pending_write(&self, session: usize) -> Option<PendingWrite> {
        let node = self.front(session)?;
        let writes = self.trace.is_write(node) || self.trace.cas_write(node).is_some();
        writes.then(|| (self.trace.node(node).call, session as u32))
    }

    fn current_write(&self, object: u32) -> u32 {
        self.current[object as usize]
    }

    fn unread_mut(&mut self, object: u32, write: u32) -> &mut u32 {
        match write {
            NONE => &mut self.unread_initial[object as usize],
            write => &mut self.unread[write as usize],
        }
    }

    fn can_read(&self, read: u32) -> bool {
        let node = self.trace.node(read);
        match node.access {
            Access::Read(Source::Initial) => self.current_write(node.object) == NONE,
            Access::Read(Source::Of(write)) => self.current_write(node.object) == write,
            Access::Write => false,
        }
    }

    /// Returns the first pending write after `after` that can be executed.
    fn next(&mut self, after: Option<PendingWrite>) -> Option<PendingWrite> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let pending_writes = self.pending_writes.range((from, Bound::Unbounded));
        pending_writes.copied().find(|front| self.can_write(front.1 as usize))
    }

    fn can_write(&self, session: usize) -> bool {
        let Some(node) = self.front(session) else { return false };
        let replaces = !self.trace.is_write(node);
        let object = self.trace.node(node).object;
        let unread = match self.current_write(object) {
            NONE => self.unread_initial[object as usize],
            write => self.unread[write as usize],
        };
        let from = self.forced.partition_point(|(to, _)| *to < node);
        let mut forced = self.forced[from..].iter().take_while(|(to, _)| *to == node);
        (!replaces || self.can_read(node))
            && unread == u32::from(replaces)
            && forced.all(|(_, before)| self.is_done(*before))
    }

    fn is_done(&self, node: u32) -> bool {
        let node = self.trace.node(node);
        node.position < self.positions[node.session as usize]
    }

    /// Executes the next write of `session`, then all reads that become executable.
    fn write(&mut self, session: usize) {
        let Some(mut node) = self.front(session) else { return };
        self.pending_writes.remove(&(self.trace.node(node).call, session as u32));
        if !self.trace.is_write(node) {
            self.read(session, node);
            node += 1;
        }
        let object = self.trace.node(node).object as usize;
        let replaced = Some(std::mem::replace(&mut self.current[object], node));
        self.step(UndoEntry { session: session as u32, replaced });
        let readers = self.trace.readers(node).iter();
        self.ready.extend(readers.map(|read| self.trace.node(*read).session));
        self.ready.push(session as u32);
        while let Some(session) = self.ready.pop() {
            self.execute_reads(session as usize);
        }
    }

    /// Executes the reads of `session` until it blocks or reaches a write.
    fn execute_reads(&mut self, session: usize) {
        while let Some(node) = self.front(session) {
            if let Some(front) = self.pending_write(session) {
                self.pending_writes.insert(front);
                return;
            }
            if !self.can_read(node) {
                return;
            }
            self.read(session, node);
        }
    }

    fn read(&mut self, session: usize, node: u32) {
        let object = self.trace.node(node).object;
        *self.unread_mut(object, self.current_write(object)) -= 1;
        self.step(UndoEntry { session: session as u32, replaced: None });
    }

    fn step(&mut self, done: UndoEntry) {
        self.positions[done.session as usize] += 1;
        self.remaining -= 1;
        self.done.push(done);
    }

    fn undo(&mut self, to: usize) {
        while self.done.len() > to {
            let Some(UndoEntry { session, replaced }) = self.done.pop() else { return };
            let session = session as usize;
            if let Some(front) = self.pending_write(session) {
                self.pending_writes.remove(&front);
            }
            self.positions[session] -= 1;
            self.remaining += 1;
            let node = self.trace.session(session).start + self.positions[session];
            let object = self.trace.node(node).object;
            match replaced {
                Some(replaced) => self.current[object as usize] = replaced,
                None => *self.unread_mut(object, self.current_write(object)) += 1,
            }
            if let Some(front) = self.pending_write(session) {
                self.pending_writes.insert(front);
            }
        }
    }
}
