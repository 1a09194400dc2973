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

use super::constraint_graph::InferredEdge;
use super::reads_from::{Access, ReadSource, ReadsFromHistory};
use crate::linearizability::{Budget, Resource};

/// The outcome of the search for a sequentially consistent order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SearchResult {
    OrderFound,
    NoOrder,
    /// The step limit was reached.
    StepLimit,
    /// The deadline or the memory limit was reached.
    Stopped(Resource),
}

/// Maximum size of the cache of dead-end states, in bytes.
const MAX_CACHE_BYTES: usize = 256 << 20;

const NONE: u32 = u32::MAX;

/// Searches for a sequentially consistent order that respects the ordering constraints `inferred`,
/// taking at most `steps` steps.
pub(super) fn find_sequential_order(
    reads_from: &ReadsFromHistory,
    inferred: &[InferredEdge],
    steps: usize,
    budget: &Budget,
) -> SearchResult {
    let mut state = SearchState::new(reads_from, inferred);
    let mut dead_ends: FxHashSet<Box<[u32]>> = FxHashSet::default();
    let mut cache_slots = MAX_CACHE_BYTES.min(budget.memory())
        / (4 * (reads_from.session_count() + reads_from.key_count()) + 64);
    // The backtracking stack. Each entry holds the length of the undo log to restore, and the last
    // write that was tried at that depth.
    let mut choices: Vec<(usize, Option<PendingWrite>)> = vec![(0, None)];
    (0..reads_from.session_count()).for_each(|session| state.execute_reads(session));
    for _ in 0..steps {
        if state.remaining == 0 {
            return SearchResult::OrderFound;
        }
        let Some((_, last)) = choices.last_mut() else { return SearchResult::NoOrder };
        if let Err(limit) = budget.work(
            1 + reads_from.session_count()
                + reads_from.key_count() * usize::from(!dead_ends.is_empty()),
        ) {
            return SearchResult::Stopped(limit);
        }
        let is_new =
            last.is_some() || dead_ends.is_empty() || !dead_ends.contains(&state.cache_key());
        let next = if is_new { state.next_write_to_try(*last) } else { None };
        match next {
            Some(pending) => {
                *last = Some(pending);
                choices.push((state.done.len(), None));
                state.execute_write(pending.1 as usize);
            }
            None => {
                if is_new && cache_slots > 0 {
                    cache_slots -= 1;
                    dead_ends.insert(state.cache_key());
                }
                let undo = choices.pop().map_or(0, |(done, _)| done);
                state.undo_to(undo);
            }
        }
    }
    SearchResult::StepLimit
}

/// A write that is the next operation of its session, as (position of its invocation in the
/// history, session).
type PendingWrite = (u32, u32);

/// An entry of the undo log.
struct UndoEntry {
    session: u32,
    /// If the undone operation is a write, the previous write to its key, which becomes current
    /// again.
    replaced: Option<u32>,
}

struct SearchState<'a> {
    reads_from: &'a ReadsFromHistory,
    /// The inferred ordering constraints as (later, earlier) operation, sorted so that the
    /// predecessors of an operation can be looked up.
    inferred: Vec<(u32, u32)>,
    positions: Vec<u32>,
    /// The latest write to each key.
    current: Vec<u32>,
    /// For each write, the number of reads of its value that have not been executed yet.
    /// `unread_initial` counts the same for each key's initial value.
    unread: Vec<u32>,
    unread_initial: Vec<u32>,
    pending_writes: BTreeSet<PendingWrite>,
    done: Vec<UndoEntry>,
    remaining: usize,
    /// Sessions whose next operation may be a read that can now be executed.
    ready: Vec<u32>,
}

impl<'a> SearchState<'a> {
    fn new(reads_from: &'a ReadsFromHistory, inferred: &[InferredEdge]) -> Self {
        let mut unread = vec![0; reads_from.len()];
        let mut unread_initial = vec![0; reads_from.key_count()];
        for node in &reads_from.nodes {
            match node.access {
                Access::Read(ReadSource::Write(write)) => unread[write as usize] += 1,
                Access::Read(ReadSource::Initial) => unread_initial[node.object as usize] += 1,
                Access::Write => {}
            }
        }
        let mut inferred: Vec<(u32, u32)> = inferred.iter().map(|it| (it.to, it.from)).collect();
        inferred.sort_unstable();
        inferred.dedup();
        SearchState {
            reads_from,
            inferred,
            positions: vec![0; reads_from.session_count()],
            current: vec![NONE; reads_from.key_count()],
            unread,
            unread_initial,
            pending_writes: BTreeSet::new(),
            done: Vec::new(),
            remaining: reads_from.len(),
            ready: Vec::new(),
        }
    }

    /// Returns the key under which this search state is cached: the progress of each session, and
    /// the current value of each register.
    fn cache_key(&self) -> Box<[u32]> {
        self.positions.iter().chain(&self.current).copied().collect()
    }

    /// Returns the next operation of `session` to execute, if any.
    fn next_operation(&self, session: usize) -> Option<u32> {
        let nodes = self.reads_from.session(session);
        Some(nodes.start + self.positions[session]).filter(|node| *node < nodes.end)
    }

    /// Returns the next operation of `session` if it is a write or a compare-and-set.
    fn pending_write(&self, session: usize) -> Option<PendingWrite> {
        let node = self.next_operation(session)?;
        let writes = self.reads_from.is_write(node) || self.reads_from.cas_write(node).is_some();
        writes.then(|| (self.reads_from.node(node).call, session as u32))
    }

    fn current_write(&self, object: u32) -> u32 {
        self.current[object as usize]
    }

    fn pending_reads_mut(&mut self, object: u32, write: u32) -> &mut u32 {
        match write {
            NONE => &mut self.unread_initial[object as usize],
            write => &mut self.unread[write as usize],
        }
    }

    fn can_read(&self, read: u32) -> bool {
        let node = self.reads_from.node(read);
        match node.access {
            Access::Read(ReadSource::Initial) => self.current_write(node.object) == NONE,
            Access::Read(ReadSource::Write(write)) => self.current_write(node.object) == write,
            Access::Write => false,
        }
    }

    /// Returns the next write to try: the first executable one that was invoked later than `after`.
    fn next_write_to_try(&mut self, after: Option<PendingWrite>) -> Option<PendingWrite> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let pending_writes = self.pending_writes.range((from, Bound::Unbounded));
        pending_writes.copied().find(|pending| self.can_write(pending.1 as usize))
    }

    fn can_write(&self, session: usize) -> bool {
        let Some(node) = self.next_operation(session) else { return false };
        let replaces = !self.reads_from.is_write(node);
        let object = self.reads_from.node(node).object;
        let unread = match self.current_write(object) {
            NONE => self.unread_initial[object as usize],
            write => self.unread[write as usize],
        };
        let from = self.inferred.partition_point(|(to, _)| *to < node);
        let mut inferred = self.inferred[from..].iter().take_while(|(to, _)| *to == node);
        (!replaces || self.can_read(node))
            && unread == u32::from(replaces)
            && inferred.all(|(_, before)| self.is_executed(*before))
    }

    fn is_executed(&self, node: u32) -> bool {
        let node = self.reads_from.node(node);
        node.position < self.positions[node.session as usize]
    }

    /// Executes the next write of `session`, then all reads that become executable.
    fn execute_write(&mut self, session: usize) {
        let Some(mut node) = self.next_operation(session) else { return };
        self.pending_writes.remove(&(self.reads_from.node(node).call, session as u32));
        if !self.reads_from.is_write(node) {
            self.execute_read(session, node);
            node += 1;
        }
        let object = self.reads_from.node(node).object as usize;
        let replaced = Some(std::mem::replace(&mut self.current[object], node));
        self.advance_session(UndoEntry { session: session as u32, replaced });
        let readers = self.reads_from.readers(node).iter();
        self.ready.extend(readers.map(|read| self.reads_from.node(*read).session));
        self.ready.push(session as u32);
        while let Some(session) = self.ready.pop() {
            self.execute_reads(session as usize);
        }
    }

    /// Executes the next reads of `session`, stopping at a write or at a read that does not match
    /// the current value.
    fn execute_reads(&mut self, session: usize) {
        while let Some(node) = self.next_operation(session) {
            if let Some(pending) = self.pending_write(session) {
                self.pending_writes.insert(pending);
                return;
            }
            if !self.can_read(node) {
                return;
            }
            self.execute_read(session, node);
        }
    }

    fn execute_read(&mut self, session: usize, node: u32) {
        let object = self.reads_from.node(node).object;
        *self.pending_reads_mut(object, self.current_write(object)) -= 1;
        self.advance_session(UndoEntry { session: session as u32, replaced: None });
    }

    fn advance_session(&mut self, done: UndoEntry) {
        self.positions[done.session as usize] += 1;
        self.remaining -= 1;
        self.done.push(done);
    }

    fn undo_to(&mut self, to: usize) {
        while self.done.len() > to {
            let Some(UndoEntry { session, replaced }) = self.done.pop() else { return };
            let session = session as usize;
            if let Some(pending) = self.pending_write(session) {
                self.pending_writes.remove(&pending);
            }
            self.positions[session] -= 1;
            self.remaining += 1;
            let node = self.reads_from.session(session).start + self.positions[session];
            let object = self.reads_from.node(node).object;
            match replaced {
                Some(replaced) => self.current[object as usize] = replaced,
                None => *self.pending_reads_mut(object, self.current_write(object)) += 1,
            }
            if let Some(pending) = self.pending_write(session) {
                self.pending_writes.insert(pending);
            }
        }
    }
}
