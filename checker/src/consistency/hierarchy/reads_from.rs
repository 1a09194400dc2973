//! Converts a register history to sessions of reads and writes, and matches each read with the
//! write that it returned. This is the input to the checks of sequential and causal consistency,
//! PRAM and coherence.
//!
//! Each operation becomes one graph node, except a compare-and-set, which becomes a read followed
//! by a write. With unique values the history determines this *reads-from* relation, and most
//! models can be decided in polynomial time (Bouajjani et al., POPL 2017, section 5; see Gibbons &
//! Korach 1997 for the general case).
//!
//! A read that could have returned several writes is omitted, and the omission is recorded.
//! Omitting reads never creates a violation, so any violation found is real; if none is found, the
//! result is unknown.
//!
//! An indeterminate write is included only if some operation observed its value. Such a write is
//! the last operation of its session.

use std::ops::Range;

use rustc_hash::{FxHashMap, FxHashSet};

use super::super::objects::{DataType, Object, ObjectsByKey, OperationSpan, Write};
use crate::consistency::orders::step::{INITIAL, Step};
use crate::history::operation::OpId;
use crate::history::value::intern::ValueId;

/// The origin of the value that a read returned: a write, or the initial state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReadSource {
    /// The initial value.
    Initial,
    /// The write at this index in [`ReadsFromHistory::nodes`].
    Write(u32),
}

/// Whether an operation reads or writes its register. A read also names the write that it returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Access {
    Read(ReadSource),
    Write,
}

/// One read or write, as a node of the ordering graph. A compare-and-set has two nodes.
#[derive(Clone, Copy, Debug)]
pub(super) struct OperationNode {
    pub(super) id: OpId,
    pub(super) call: u32,
    pub(super) ret: u32,
    pub(super) object: u32,
    pub(super) session: u32,
    /// Position within the session, from 0.
    pub(super) position: u32,
    pub(super) access: Access,
}

/// The register reads and writes of a history, grouped by session, with each read matched to the
/// write that it returned.
#[derive(Debug)]
pub(super) struct ReadsFromHistory {
    /// All reads and writes, grouped by session and in program order within each session.
    pub(super) nodes: Vec<OperationNode>,
    /// For each session, the index in `nodes` of its first operation. A final entry holds the
    /// length of `nodes`.
    starts: Vec<u32>,
    /// For each write, the offset in `readers` at which the list of the reads that returned it
    /// starts.
    readers_at: Vec<u32>,
    readers: Vec<u32>,
    /// For each key, the sessions that write to it, each with a list of its writes to that key.
    writers: Vec<Vec<(u32, Vec<u32>)>>,
    /// The first read of a value that was never written.
    pub(super) thin_air: Option<OpId>,
    /// For each indeterminate write that took effect, an operation that observed its value and so
    /// proves that it did.
    observed_by: FxHashMap<OpId, OpId>,
    /// If a key was skipped because it is not a register, a message for the user about the first
    /// such key.
    pub(super) unsupported: Option<String>,
    /// If a read could have returned several different writes, a message for the user about the
    /// first such read.
    pub(super) ambiguous_read: Option<String>,
    /// Number of reads in `nodes`.
    pub(super) reads: u64,
}

/// A read or write before the operations are sorted into sessions and numbered.
#[derive(Clone, Copy)]
struct UnnumberedNode {
    span: OperationSpan,
    object: u32,
    access: UnnumberedAccess,
}

/// Like [`Access`], but a write is identified by its index among the writes to its key.
#[derive(Clone, Copy)]
enum UnnumberedAccess {
    Read(UnnumberedSource),
    Write(usize),
}

/// Like [`ReadSource`], but a write is identified by its index among the writes to its key.
#[derive(Clone, Copy)]
enum UnnumberedSource {
    Initial,
    Write(usize),
}

/// The writes that a read may have returned, judging by the value that it observed.
enum CandidateWrites {
    None,
    One(UnnumberedSource),
    /// The value was stored more than once. Holds the most likely origin: the last write of it that
    /// was invoked before the read completed.
    Many(UnnumberedSource),
}

/// How to treat a read whose value was written more than once, so that the write it returned is
/// unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AmbiguousReads {
    /// Omit such reads. Omitting a read cannot create a violation, so any violation found is real.
    Omitted,
    /// Match each such read with its most likely write. If a consistency model holds with these
    /// guesses, it holds for the history; a violation proves nothing.
    Guessed,
}

/// Returns the writes that may have produced `value` for a read that completed at history position
/// `until`. For a compare-and-set, `exclude` is its own write, which it cannot have observed.
fn candidate_writes(
    object: &Object<'_>,
    value: ValueId,
    until: u32,
    exclude: Option<usize>,
) -> CandidateWrites {
    let is_initial = object.may_predate_writes(value);
    let mut writers = object.writers(value).iter().copied().filter(|write| Some(*write) != exclude);
    match (is_initial, writers.next(), writers.next()) {
        (false, None, _) => CandidateWrites::None,
        (true, None, _) => CandidateWrites::One(UnnumberedSource::Initial),
        (false, Some(write), None) => CandidateWrites::One(UnnumberedSource::Write(write)),
        (_, Some(first), _) => {
            let invoked = object.writers_before(value, until).iter().copied();
            let mut invoked = invoked.filter(|write| Some(*write) != exclude);
            let otherwise =
                if is_initial { UnnumberedSource::Initial } else { UnnumberedSource::Write(first) };
            CandidateWrites::Many(invoked.next_back().map_or(otherwise, UnnumberedSource::Write))
        }
    }
}

impl ReadsFromHistory {
    pub(super) fn new(
        objects: &ObjectsByKey<'_>,
        registers: &[Object<'_>],
        ambiguous: AmbiguousReads,
    ) -> Self {
        let mut builder = ReadsFromBuilder {
            objects,
            ambiguous,
            unsupported: None,
            steps: Vec::new(),
            ambiguous_read: None,
            thin_air: None,
            observed_by: FxHashMap::default(),
        };
        for (number, object) in registers.iter().enumerate() {
            match &object.kind {
                DataType::Register => builder.add_register(number, object),
                _ => builder.record_unsupported_key(object),
            }
        }
        let ReadsFromBuilder { steps, unsupported, ambiguous_read, thin_air, observed_by, .. } =
            builder;
        let mut reads_from = ReadsFromHistory::from_unnumbered(registers, steps);
        (reads_from.ambiguous_read, reads_from.thin_air) =
            (ambiguous_read, thin_air.map(|(_, id)| id));
        (reads_from.observed_by, reads_from.unsupported) = (observed_by, unsupported);
        reads_from
    }

    fn from_unnumbered(registers: &[Object<'_>], mut steps: Vec<UnnumberedNode>) -> Self {
        // The sort is stable, so the read of a compare-and-set stays before its write.
        steps.sort_by_key(|step| (step.span.process, step.span.call));
        let (mut starts, mut process) = (Vec::new(), None);
        let mut positions: Vec<Vec<u32>> =
            registers.iter().map(|object| vec![u32::MAX; object.writes.len()]).collect();
        for (number, step) in (0u32..).zip(&steps) {
            if process.replace(step.span.process) != Some(step.span.process) {
                starts.push(number);
            }
            if let UnnumberedAccess::Write(write) = step.access {
                positions[step.object as usize][write] = number;
            }
        }
        let mut nodes = Vec::with_capacity(steps.len());
        let mut session = 0;
        for (number, step) in (0u32..).zip(&steps) {
            while starts.get(session + 1).is_some_and(|start| *start <= number) {
                session += 1;
            }
            let access = match step.access {
                UnnumberedAccess::Write(_) => Access::Write,
                UnnumberedAccess::Read(UnnumberedSource::Initial) => {
                    Access::Read(ReadSource::Initial)
                }
                UnnumberedAccess::Read(UnnumberedSource::Write(write)) => {
                    Access::Read(ReadSource::Write(positions[step.object as usize][write]))
                }
            };
            let OperationSpan { id, call, ret, .. } = step.span;
            let (object, position) = (step.object, number - starts[session]);
            nodes.push(OperationNode {
                id,
                call,
                ret,
                object,
                session: session as u32,
                position,
                access,
            });
        }
        starts.push(nodes.len() as u32);
        ReadsFromHistory::with_indexes(nodes, starts, registers.len())
    }

    fn with_indexes(nodes: Vec<OperationNode>, starts: Vec<u32>, objects: usize) -> Self {
        let mut writers: Vec<Vec<(u32, Vec<u32>)>> = vec![Vec::new(); objects];
        let mut readers_at = vec![0; nodes.len() + 1];
        let mut reads = 0;
        for (number, node) in (0u32..).zip(&nodes) {
            match node.access {
                Access::Write => {
                    let sessions = &mut writers[node.object as usize];
                    match sessions.last_mut().filter(|(session, _)| *session == node.session) {
                        Some((_, writes)) => writes.push(number),
                        None => sessions.push((node.session, vec![number])),
                    }
                }
                Access::Read(source) => {
                    reads += 1;
                    if let ReadSource::Write(write) = source {
                        readers_at[write as usize + 1] += 1;
                    }
                }
            }
        }
        for position in 0..nodes.len() {
            readers_at[position + 1] += readers_at[position];
        }
        let mut next = readers_at.clone();
        let mut readers = vec![0; readers_at[nodes.len()] as usize];
        for (number, node) in (0u32..).zip(&nodes) {
            if let Access::Read(ReadSource::Write(write)) = node.access {
                readers[next[write as usize] as usize] = number;
                next[write as usize] += 1;
            }
        }
        ReadsFromHistory {
            nodes,
            starts,
            readers_at,
            readers,
            writers,
            thin_air: None,
            observed_by: FxHashMap::default(),
            unsupported: None,
            ambiguous_read: None,
            reads,
        }
    }

    /// Returns the operations `ids` plus, for each indeterminate write among them, an operation
    /// that observed its value and so proves that it took effect.
    pub(super) fn add_reads_of_indeterminate_writes(
        &self,
        ids: impl IntoIterator<Item = OpId>,
    ) -> Vec<OpId> {
        let mut all: FxHashSet<OpId> = FxHashSet::default();
        let mut next: Vec<OpId> = ids.into_iter().collect();
        while let Some(id) = next.pop() {
            if all.insert(id) {
                next.extend(self.observed_by.get(&id));
            }
        }
        all.into_iter().collect()
    }

    /// Returns a copy without the operations in `removed`. If a write is removed, all reads that
    /// returned it must be removed too.
    pub(super) fn without_operations(&self, removed: &FxHashSet<OpId>) -> Self {
        let kept = (0..self.len() as u32).filter(|node| !removed.contains(&self.node(*node).id));
        self.excerpt(&kept.collect::<Vec<_>>())
    }

    /// Returns a copy with only the sorted nodes `kept`, which must include the write of each read.
    pub(super) fn excerpt(&self, kept: &[u32]) -> Self {
        let (mut nodes, mut starts) = (Vec::new(), Vec::new());
        let is_same_session =
            |one: &u32, next: &u32| self.node(*one).session == self.node(*next).session;
        for (session, own) in (0..).zip(kept.chunk_by(is_same_session)) {
            starts.push(nodes.len() as u32);
            for (position, node) in (0..).zip(own) {
                let mut node = OperationNode { position, session, ..*self.node(*node) };
                if let Access::Read(ReadSource::Write(write)) = &mut node.access {
                    *write = kept.partition_point(|other| other < write) as u32;
                }
                nodes.push(node);
            }
        }
        starts.push(nodes.len() as u32);
        ReadsFromHistory::with_indexes(nodes, starts, self.key_count())
    }

    /// Adds `id` to `removed`, along with all operations that transitively read from it.
    pub(super) fn remove_with_readers(&self, id: OpId, removed: &mut FxHashSet<OpId>) {
        let mut next = vec![id];
        while let Some(id) = next.pop() {
            if removed.insert(id) {
                let own = (0..self.len() as u32).filter(|node| self.node(*node).id == id);
                let readers = own.flat_map(|node| self.readers(node));
                next.extend(readers.map(|read| self.node(*read).id));
            }
        }
    }

    /// Returns the operations as steps of a sequential order. Each value is named by the index of
    /// its write, so none repeats.
    pub(super) fn steps(&self) -> Vec<Step> {
        let nodes = (0u32..).zip(&self.nodes).filter(|(node, _)| self.cas_read(*node).is_none());
        let step = |(node, own): (u32, &OperationNode)| {
            let (expects, write) = match own.access {
                Access::Write => (None, Some(node)),
                Access::Read(ReadSource::Initial) => (Some(INITIAL), self.cas_write(node)),
                Access::Read(ReadSource::Write(seen)) => {
                    (Some(ValueId(seen)), self.cas_write(node))
                }
            };
            Step {
                id: own.id,
                process: u64::from(own.session),
                key: own.object,
                call: own.call,
                ret: own.ret,
                expects,
                differs_from: None,
                stores: write.map(ValueId),
                is_required: true,
                is_final_read: false,
            }
        };
        nodes.map(step).collect()
    }

    pub(super) fn len(&self) -> usize {
        self.nodes.len()
    }

    pub(super) fn node(&self, node: u32) -> &OperationNode {
        &self.nodes[node as usize]
    }

    pub(super) fn key_count(&self) -> usize {
        self.writers.len()
    }

    pub(super) fn session_count(&self) -> usize {
        self.starts.len() - 1
    }

    /// Returns the indexes of the reads and writes of `session`, in program order.
    pub(super) fn session(&self, session: usize) -> Range<u32> {
        self.starts[session]..self.starts[session + 1]
    }

    /// Returns the operation that precedes `node` in its session.
    pub(super) fn previous_in_session(&self, node: u32) -> Option<u32> {
        (self.node(node).position > 0).then(|| node - 1)
    }

    /// Returns the operation that follows `node` in its session.
    pub(super) fn next_in_session(&self, node: u32) -> Option<u32> {
        let session = self.node(node).session as usize;
        Some(node + 1).filter(|next| *next < self.starts[session + 1])
    }

    /// Returns the reads that observed `write`.
    pub(super) fn readers(&self, write: u32) -> &[u32] {
        let [from, to] = [0, 1].map(|next| self.readers_at[write as usize + next] as usize);
        &self.readers[from..to]
    }

    /// Returns the write whose value the read `node` returned. Returns `None` if `node` read the
    /// initial value or is a write.
    pub(super) fn write_read_by(&self, node: u32) -> Option<u32> {
        match self.node(node).access {
            Access::Read(ReadSource::Write(write)) => Some(write),
            _ => None,
        }
    }

    /// Returns those of `sessions` that write to the key `object`, each with a list of its writes
    /// to that key.
    pub(super) fn writers_in(&self, object: u32, sessions: &Range<usize>) -> &[(u32, Vec<u32>)] {
        let all = &self.writers[object as usize];
        let [from, to] = [sessions.start, sessions.end]
            .map(|end| all.partition_point(|(session, _)| (*session as usize) < end));
        &all[from..to]
    }

    pub(super) fn is_write(&self, node: u32) -> bool {
        self.node(node).access == Access::Write
    }

    /// If `node` is the read of a compare-and-set, returns the write of the same compare-and-set.
    pub(super) fn cas_write(&self, node: u32) -> Option<u32> {
        let next = self.next_in_session(node)?;
        (self.node(next).id == self.node(node).id).then_some(next)
    }

    /// If `node` is the write of a compare-and-set, returns the read of the same compare-and-set.
    pub(super) fn cas_read(&self, node: u32) -> Option<u32> {
        let before = self.previous_in_session(node)?;
        (self.node(before).id == self.node(node).id).then_some(before)
    }
}

/// Collects the reads and writes of all keys to build a [`ReadsFromHistory`].
struct ReadsFromBuilder<'a, 'h> {
    objects: &'a ObjectsByKey<'h>,
    ambiguous: AmbiguousReads,
    unsupported: Option<String>,
    steps: Vec<UnnumberedNode>,
    ambiguous_read: Option<String>,
    /// The earliest read of a value that was never written, with the position of its invocation in
    /// the history.
    thin_air: Option<(u32, OpId)>,
    observed_by: FxHashMap<OpId, OpId>,
}

impl ReadsFromBuilder<'_, '_> {
    fn add_register(&mut self, number: usize, object: &Object<'_>) {
        for read in &object.reads {
            self.add_read(number, object, read.span, read.value(), None);
        }
        for write in self.writes_that_took_effect(object) {
            let span = object.writes[write].span;
            if let Some(found) = object.writes[write].found {
                self.add_read(number, object, span, found, Some(write));
            }
            self.steps.push(UnnumberedNode {
                span,
                object: number as u32,
                access: UnnumberedAccess::Write(write),
            });
        }
    }

    /// Returns the writes that took effect: acknowledged writes, and indeterminate writes that were
    /// observed.
    fn writes_that_took_effect(&mut self, object: &Object<'_>) -> Vec<usize> {
        let mut writes_that_took_effect: FxHashSet<usize> = FxHashSet::default();
        let guesses = self.ambiguous == AmbiguousReads::Guessed;
        let seen = |value, until, exclude| match candidate_writes(object, value, until, exclude) {
            CandidateWrites::One(UnnumberedSource::Write(write)) => Some(write),
            CandidateWrites::Many(UnnumberedSource::Write(write)) if guesses => Some(write),
            _ => None,
        };
        let acknowledged = |write: &usize| object.writes[*write].span.is_acknowledged;
        let certain = (0..object.writes.len()).filter(acknowledged).map(|write| (write, None));
        let by_reads = object.reads.iter();
        let by_reads = by_reads.filter_map(|read| {
            let OperationSpan { id, ret, .. } = read.span;
            Some((seen(read.value(), ret, None)?, Some(id)))
        });
        let mut next: Vec<(usize, Option<OpId>)> = certain.chain(by_reads).collect();
        while let Some((write, by)) = next.pop() {
            if writes_that_took_effect.insert(write) {
                let Write { span, found, .. } = object.writes[write];
                if let Some(by) = by.filter(|_| !span.is_acknowledged) {
                    self.observed_by.insert(span.id, by);
                }
                let found = found.and_then(|found| seen(found, span.ret, Some(write)));
                next.extend(found.map(|found| (found, Some(span.id))));
            }
        }
        let mut writes_that_took_effect: Vec<usize> = writes_that_took_effect.into_iter().collect();
        writes_that_took_effect.sort_unstable();
        writes_that_took_effect
    }

    fn add_read(
        &mut self,
        number: usize,
        object: &Object<'_>,
        span: OperationSpan,
        value: ValueId,
        exclude: Option<usize>,
    ) {
        match candidate_writes(object, value, span.ret, exclude) {
            CandidateWrites::One(origin) => {
                self.steps.push(UnnumberedNode {
                    span,
                    object: number as u32,
                    access: UnnumberedAccess::Read(origin),
                });
            }
            CandidateWrites::None => {
                let first = self.thin_air.is_none_or(|(call, ..)| span.call < call);
                if first {
                    self.thin_air = Some((span.call, span.id));
                }
            }
            CandidateWrites::Many(origin) => {
                if self.ambiguous == AmbiguousReads::Guessed {
                    self.steps.push(UnnumberedNode {
                        span,
                        object: number as u32,
                        access: UnnumberedAccess::Read(origin),
                    });
                }
                let objects = self.objects;
                self.ambiguous_read
                    .get_or_insert_with(|| objects.describe_ambiguous_read(object, span.id, value));
            }
        }
    }

    fn record_unsupported_key(&mut self, object: &Object<'_>) {
        let objects = self.objects;
        self.unsupported.get_or_insert_with(|| object.not_a_register_message(objects));
    }
}
