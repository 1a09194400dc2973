//! A register history as sessions of reads and writes, the input to the consistency models.
//!
//! Each operation becomes one node, except a compare-and-set, which becomes a read followed by a
//! write. Each read is linked to its source, the write of the value it returned. With unique values
//! the history determines this *reads-from* relation, and most models can be decided in polynomial
//! time (Bouajjani et al., POPL 2017, section 5; see Gibbons & Korach 1997 for the general case).
//!
//! Reads with an ambiguous source are omitted, and the omission is recorded. Omitting reads never
//! creates a violation, so any violation found is real; if none is found, the result is unknown.
//!
//! An indeterminate write is included only if it was observed. It is the last node of its session.

use std::ops::Range;

use rustc_hash::{FxHashMap, FxHashSet};

use super::super::objects::{Kind, Object, Objects, Span, Write};
use crate::history::{OpId, ValueId};

/// The source of the value that a read returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Source {
    /// The initial value.
    Initial,
    /// The write with this node index.
    Of(u32),
}

/// The access that a node performs on its object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Access {
    Read(Source),
    Write,
}

/// One read or write in a session.
#[derive(Clone, Copy, Debug)]
pub(super) struct Node {
    pub(super) id: OpId,
    pub(super) call: u32,
    pub(super) ret: u32,
    pub(super) object: u32,
    pub(super) session: u32,
    /// Position within the session, from 0.
    pub(super) position: u32,
    pub(super) access: Access,
}

/// The register operations of a history, grouped by session.
#[derive(Debug)]
pub(super) struct Trace {
    /// All nodes, sorted by session and then by session order.
    pub(super) nodes: Vec<Node>,
    /// Index of the first node of each session, followed by the number of nodes.
    starts: Vec<u32>,
    /// For each node, the offset in `readers` of the reads that observed it.
    readers_at: Vec<u32>,
    readers: Vec<u32>,
    /// For each object, the sessions that write to it, each with its writes.
    writers: Vec<Vec<(u32, Vec<u32>)>>,
    /// The first read of a value that was never written.
    pub(super) thin_air: Option<OpId>,
    /// For each indeterminate write in the trace, an operation that observed it.
    seen_by: FxHashMap<OpId, OpId>,
    /// Message about the first object that was omitted because it is not a register.
    pub(super) unsupported: Option<String>,
    /// Message about the first read that has several possible sources.
    pub(super) ambiguous_read: Option<String>,
    /// Number of reads in the trace.
    pub(super) reads: u64,
}

/// A node that has not been assigned to a session yet.
#[derive(Clone, Copy)]
struct RawNode {
    span: Span,
    object: u32,
    access: RawAccess,
}

/// Like [`Access`], but writes are identified by their index in the object.
#[derive(Clone, Copy)]
enum RawAccess {
    Read(RawSource),
    Write(usize),
}

/// Like [`Source`], but writes are identified by their index in the object.
#[derive(Clone, Copy)]
enum RawSource {
    Initial,
    Of(usize),
}

/// The possible sources of an observed value.
enum Candidates {
    None,
    One(RawSource),
    /// Several sources are possible; holds the most likely one.
    Many(RawSource),
}

/// Treatment of reads that have several possible sources.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ambiguous {
    /// Omit them. A violation found in this mode is real.
    Omitted,
    /// Assign the most likely source. A model that holds in this mode really holds.
    Guessed,
}

/// Returns the possible sources of `value` for a read that completed at rank `until`. `exclude` is
/// the write half of a compare-and-set, which cannot observe itself.
fn candidates(
    object: &Object<'_>,
    initial: Option<ValueId>,
    value: ValueId,
    until: u32,
    exclude: Option<usize>,
) -> Candidates {
    let is_initial = value == ValueId::NIL || Some(value) == initial;
    let mut writers = object.writers(value).iter().copied().filter(|write| Some(*write) != exclude);
    match (is_initial, writers.next(), writers.next()) {
        (false, None, _) => Candidates::None,
        (true, None, _) => Candidates::One(RawSource::Initial),
        (false, Some(write), None) => Candidates::One(RawSource::Of(write)),
        (_, Some(first), _) => {
            let invoked = object.writers_before(value, until).iter().copied();
            let mut invoked = invoked.filter(|write| Some(*write) != exclude);
            let otherwise = if is_initial { RawSource::Initial } else { RawSource::Of(first) };
            Candidates::Many(invoked.next_back().map_or(otherwise, RawSource::Of))
        }
    }
}

impl Trace {
    pub(super) fn of(
        objects: &Objects<'_>,
        initial: Option<ValueId>,
        ambiguous: Ambiguous,
    ) -> Self {
        let mut builder = Builder {
            objects,
            initial,
            ambiguous,
            unsupported: None,
            steps: Vec::new(),
            ambiguous_read: None,
            thin_air: None,
            seen_by: FxHashMap::default(),
        };
        for (number, object) in objects.all.iter().enumerate() {
            match &object.kind {
                Kind::Register => builder.register(number, object),
                _ => builder.skip_unsupported(object),
            }
        }
        let Builder { steps, unsupported, ambiguous_read, thin_air, seen_by, .. } = builder;
        let mut trace = Trace::arrange(objects, steps);
        (trace.ambiguous_read, trace.thin_air) = (ambiguous_read, thin_air.map(|(_, id)| id));
        (trace.seen_by, trace.unsupported) = (seen_by, unsupported);
        trace
    }

    fn arrange(objects: &Objects<'_>, mut steps: Vec<RawNode>) -> Self {
        // The sort is stable, so the read of a compare-and-set stays before its write.
        steps.sort_by_key(|step| (step.span.process, step.span.call));
        let (mut starts, mut process) = (Vec::new(), None);
        let mut positions: Vec<Vec<u32>> =
            objects.all.iter().map(|object| vec![u32::MAX; object.writes.len()]).collect();
        for (number, step) in (0u32..).zip(&steps) {
            if process.replace(step.span.process) != Some(step.span.process) {
                starts.push(number);
            }
            if let RawAccess::Write(write) = step.access {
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
                RawAccess::Write(_) => Access::Write,
                RawAccess::Read(RawSource::Initial) => Access::Read(Source::Initial),
                RawAccess::Read(RawSource::Of(write)) => {
                    Access::Read(Source::Of(positions[step.object as usize][write]))
                }
            };
            let Span { id, call, ret, .. } = step.span;
            let (object, position) = (step.object, number - starts[session]);
            nodes.push(Node { id, call, ret, object, session: session as u32, position, access });
        }
        starts.push(nodes.len() as u32);
        Trace::index(nodes, starts, objects.all.len())
    }

    fn index(nodes: Vec<Node>, starts: Vec<u32>, objects: usize) -> Self {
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
                    if let Source::Of(write) = source {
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
            if let Access::Read(Source::Of(write)) = node.access {
                readers[next[write as usize] as usize] = number;
                next[write as usize] += 1;
            }
        }
        Trace {
            nodes,
            starts,
            readers_at,
            readers,
            writers,
            thin_air: None,
            seen_by: FxHashMap::default(),
            unsupported: None,
            ambiguous_read: None,
            reads,
        }
    }

    /// Returns `ids` plus, for each indeterminate write among them, an operation that proves it
    /// took effect.
    pub(super) fn with_observers(&self, ids: impl IntoIterator<Item = OpId>) -> Vec<OpId> {
        let mut all: FxHashSet<OpId> = FxHashSet::default();
        let mut next: Vec<OpId> = ids.into_iter().collect();
        while let Some(id) = next.pop() {
            if all.insert(id) {
                next.extend(self.seen_by.get(&id));
            }
        }
        all.into_iter().collect()
    }

    /// Returns a copy without the operations in `removed`, which must include every reader of a
    /// removed write.
    pub(super) fn without(&self, removed: &FxHashSet<OpId>) -> Self {
        let mut positions = vec![u32::MAX; self.len()];
        let (mut nodes, mut starts) = (Vec::new(), Vec::new());
        for session in 0..self.sessions() {
            let start = nodes.len() as u32;
            for node in self.session(session) {
                if !removed.contains(&self.node(node).id) {
                    let (position, session) = (nodes.len() as u32 - start, starts.len() as u32);
                    positions[node as usize] = nodes.len() as u32;
                    nodes.push(Node { position, session, ..*self.node(node) });
                }
            }
            if nodes.len() as u32 > start {
                starts.push(start);
            }
        }
        for node in &mut nodes {
            if let Access::Read(Source::Of(write)) = &mut node.access {
                *write = positions[*write as usize];
            }
        }
        starts.push(nodes.len() as u32);
        Trace::index(nodes, starts, self.objects())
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

    pub(super) fn len(&self) -> usize {
        self.nodes.len()
    }

    pub(super) fn node(&self, node: u32) -> &Node {
        &self.nodes[node as usize]
    }

    pub(super) fn objects(&self) -> usize {
        self.writers.len()
    }

    pub(super) fn sessions(&self) -> usize {
        self.starts.len() - 1
    }

    /// Returns the nodes of `session`, in session order.
    pub(super) fn session(&self, session: usize) -> Range<u32> {
        self.starts[session]..self.starts[session + 1]
    }

    /// Returns the previous node in the same session.
    pub(super) fn before(&self, node: u32) -> Option<u32> {
        (self.node(node).position > 0).then(|| node - 1)
    }

    /// Returns the next node in the same session.
    pub(super) fn after(&self, node: u32) -> Option<u32> {
        let session = self.node(node).session as usize;
        Some(node + 1).filter(|next| *next < self.starts[session + 1])
    }

    /// Returns the reads that observed `write`.
    pub(super) fn readers(&self, write: u32) -> &[u32] {
        let [from, to] = [0, 1].map(|next| self.readers_at[write as usize + next] as usize);
        &self.readers[from..to]
    }

    /// Returns the write that `node` observed, or `None` for a write or a read of the initial
    /// value.
    pub(super) fn source(&self, node: u32) -> Option<u32> {
        match self.node(node).access {
            Access::Read(Source::Of(write)) => Some(write),
            _ => None,
        }
    }

    /// Returns the sessions in `sessions` that write to `object`, each with its writes.
    pub(super) fn writers_in(&self, object: u32, sessions: &Range<usize>) -> &[(u32, Vec<u32>)] {
        let all = &self.writers[object as usize];
        let [from, to] = [sessions.start, sessions.end]
            .map(|end| all.partition_point(|(session, _)| (*session as usize) < end));
        &all[from..to]
    }

    pub(super) fn is_write(&self, node: u32) -> bool {
        self.node(node).access == Access::Write
    }

    /// Returns the write half of a compare-and-set, if `node` is its read half.
    pub(super) fn cas_write(&self, node: u32) -> Option<u32> {
        let next = self.after(node)?;
        (self.node(next).id == self.node(node).id).then_some(next)
    }

    /// Returns the read half of a compare-and-set, if `node` is its write half.
    pub(super) fn cas_read(&self, node: u32) -> Option<u32> {
        let before = self.before(node)?;
        (self.node(before).id == self.node(node).id).then_some(before)
    }
}

/// Collects the steps of all objects for a [`Trace`].
struct Builder<'a, 'h> {
    objects: &'a Objects<'h>,
    initial: Option<ValueId>,
    ambiguous: Ambiguous,
    unsupported: Option<String>,
    steps: Vec<RawNode>,
    ambiguous_read: Option<String>,
    /// The earliest-invoked read of a value that was never written, with its invocation rank.
    thin_air: Option<(u32, OpId)>,
    seen_by: FxHashMap<OpId, OpId>,
}

impl Builder<'_, '_> {
    fn register(&mut self, number: usize, object: &Object<'_>) {
        for read in &object.reads {
            self.read(number, object, read.span, read.value(), None);
        }
        for write in self.effective_writes(object) {
            let span = object.writes[write].span;
            if let Some(found) = object.writes[write].found {
                self.read(number, object, span, found, Some(write));
            }
            self.steps.push(RawNode {
                span,
                object: number as u32,
                access: RawAccess::Write(write),
            });
        }
    }

    /// Returns the writes that took effect: acknowledged writes, and indeterminate writes that were
    /// observed.
    fn effective_writes(&mut self, object: &Object<'_>) -> Vec<usize> {
        let mut effective_writes: FxHashSet<usize> = FxHashSet::default();
        let (initial, guesses) = (self.initial, self.ambiguous == Ambiguous::Guessed);
        let seen = |value, until, exclude| match candidates(object, initial, value, until, exclude)
        {
            Candidates::One(RawSource::Of(write)) => Some(write),
            Candidates::Many(RawSource::Of(write)) if guesses => Some(write),
            _ => None,
        };
        let acknowledged = |write: &usize| object.writes[*write].span.is_acknowledged;
        let certain = (0..object.writes.len()).filter(acknowledged).map(|write| (write, None));
        let by_reads = object.reads.iter();
        let by_reads = by_reads.filter_map(|read| {
            let Span { id, ret, .. } = read.span;
            Some((seen(read.value(), ret, None)?, Some(id)))
        });
        let mut next: Vec<(usize, Option<OpId>)> = certain.chain(by_reads).collect();
        while let Some((write, by)) = next.pop() {
            if effective_writes.insert(write) {
                let Write { span, found, .. } = object.writes[write];
                if let Some(by) = by.filter(|_| !span.is_acknowledged) {
                    self.seen_by.insert(span.id, by);
                }
                let found = found.and_then(|found| seen(found, span.ret, Some(write)));
                next.extend(found.map(|found| (found, Some(span.id))));
            }
        }
        let mut effective_writes: Vec<usize> = effective_writes.into_iter().collect();
        effective_writes.sort_unstable();
        effective_writes
    }

    fn read(
        &mut self,
        number: usize,
        object: &Object<'_>,
        span: Span,
        value: ValueId,
        exclude: Option<usize>,
    ) {
        match candidates(object, self.initial, value, span.ret, exclude) {
            Candidates::One(origin) => {
                self.steps.push(RawNode {
                    span,
                    object: number as u32,
                    access: RawAccess::Read(origin),
                });
            }
            Candidates::None => {
                let first = self.thin_air.is_none_or(|(call, ..)| span.call < call);
                if first {
                    self.thin_air = Some((span.call, span.id));
                }
            }
            Candidates::Many(origin) => {
                if self.ambiguous == Ambiguous::Guessed {
                    self.steps.push(RawNode {
                        span,
                        object: number as u32,
                        access: RawAccess::Read(origin),
                    });
                }
                let objects = self.objects;
                self.ambiguous_read.get_or_insert_with(|| {
                    let (prefix, read_text) = (objects.prefix(object), objects.describe(span.id));
                    match value {
                        ValueId::NIL => {
                            format!(
                                "{prefix}{read_text}, which is ambiguous: it may be the initial \
                                 value or the result of a delete"
                            )
                        }
                        _ => format!(
                            "{prefix}{read_text}, which is ambiguous: that value was written \
                             more than once"
                        ),
                    }
                });
            }
        }
    }

    fn skip_unsupported(&mut self, object: &Object<'_>) {
        let objects = self.objects;
        self.unsupported.get_or_insert_with(|| object.not_a_register(objects));
    }
}
