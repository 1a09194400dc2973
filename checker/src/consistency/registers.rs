//! Checks the session guarantees of a register as constraints on its version order.
//!
//! Each guarantee turns a pair of operations of one process on the key into an edge that means "*b*
//! is not older than *a*":
//!
//! - read your writes: write *a*, then read *b*
//! - monotonic reads: read *a*, then read *b*
//! - monotonic writes: write *a*, then write *b*
//! - writes follow reads: read *a*, then write *b*
//!
//! A guarantee holds if its edges create no cycle. For the last two, the order must also end with
//! the value of the final reads, which is the only evidence of how the writes were ordered.
//!
//! A read of a value that was written more than once has several possible sources. Such a read is
//! checked on its own, and is a violation if every source is certainly too old.

use petgraph::graph::NodeIndex;
use rustc_hash::FxHashMap;

use super::objects::{Object, Objects, Read, Span};
use super::sessions::SessionGuarantee;
use super::versions::{Constraint, Step, Version, Versions};
use super::{Clocks, Tally, Violation};
use crate::history::{OpId, ValueId};

/// The source of the value that a read returned.
#[derive(Clone, Debug)]
enum Source<'a> {
    /// Exactly this node of the version graph.
    Known(NodeIndex),
    /// One of these writes or, for an absent key, possibly the initial state.
    OneOf(&'a [usize]),
    /// No write explains the value, which violates another guarantee.
    Nowhere,
}

fn source<'a>(object: &'a Object<'_>, versions: &Versions<'_, '_>, read: &Read<'_>) -> Source<'a> {
    let value = read.value();
    let invoked = object.writers_before(value, read.span.ret);
    match (value, invoked) {
        (ValueId::NIL, []) => Source::Known(versions.initial()),
        (ValueId::NIL, _) => Source::OneOf(invoked),
        (_, []) => Source::Nowhere,
        (_, [write]) => Source::Known(versions.node(*write)),
        (_, _) => Source::OneOf(invoked),
    }
}

/// One operation of a session on the key, by its index among the writes or the reads.
#[derive(Clone, Copy, Debug)]
enum Access {
    Wrote(usize),
    Read(usize),
}

fn sessions(object: &Object<'_>) -> Vec<Vec<Access>> {
    let mut sessions: FxHashMap<u64, Vec<(u32, Access)>> = FxHashMap::default();
    let mut record = |span: Span, access| {
        sessions.entry(span.process).or_default().push((span.call, access));
    };
    for (at, write) in object.writes.iter().enumerate() {
        record(write.span, Access::Wrote(at));
    }
    for (at, read) in object.reads.iter().enumerate() {
        record(read.span, Access::Read(at));
    }
    let mut sessions: Vec<Vec<(u32, Access)>> = sessions.into_values().collect();
    sessions.iter_mut().for_each(|accesses| accesses.sort_unstable_by_key(|(call, _)| *call));
    sessions.sort_unstable_by_key(|accesses| accesses[0].0);
    let accesses =
        |accesses: Vec<(u32, Access)>| accesses.into_iter().map(|(_, access)| access).collect();
    sessions.into_iter().map(accesses).collect()
}

/// Checks one session guarantee on one register.
pub(super) fn check(
    objects: &Objects<'_>,
    object: &Object<'_>,
    guarantee: SessionGuarantee,
    clocks: Clocks,
    tally: &mut Tally,
) -> Option<Violation> {
    let mut checker = SessionChecker {
        objects,
        object,
        versions: Versions::of(object),
        clocks,
        tested: 0,
        ambiguous: None,
        stale_read: None,
    };
    match guarantee {
        SessionGuarantee::ReadYourWrites | SessionGuarantee::MonotonicReads => {
            checker.versions.order_by_clock(objects, clocks);
        }
        SessionGuarantee::MonotonicWrites | SessionGuarantee::WritesFollowReads => {
            checker.order_final_value_last();
        }
    }
    if checker.versions.is_cyclic() {
        // The version order is cyclic even without session constraints, so a different guarantee is
        // violated.
        return None;
    }
    for accesses in sessions(object) {
        checker.require(guarantee, &accesses);
    }
    tally.tested += checker.tested;
    if checker.stale_read.is_some() {
        return checker.stale_read;
    }
    if let Some(cycle) = checker.versions.cycle() {
        return Some(checker.violation(&cycle));
    }
    if let Some(read) = checker.ambiguous {
        let reader = objects.describe(read);
        tally.mark_unknown(|| {
            format!(
                "{}{reader}, which is ambiguous: that value was written more than once",
                objects.prefix(object)
            )
        });
    }
    None
}

struct SessionChecker<'a, 'h> {
    objects: &'a Objects<'h>,
    object: &'a Object<'h>,
    versions: Versions<'a, 'h>,
    clocks: Clocks,
    tested: u64,
    /// The first read of a value that was written more than once.
    ambiguous: Option<OpId>,
    /// A violation by a read whose possible sources are all too old.
    stale_read: Option<Violation>,
}

impl<'a> SessionChecker<'a, '_> {
    fn require(&mut self, guarantee: SessionGuarantee, accesses: &[Access]) {
        match guarantee {
            SessionGuarantee::ReadYourWrites => self.read_your_writes(accesses),
            SessionGuarantee::MonotonicReads => self.monotonic_reads(accesses),
            SessionGuarantee::MonotonicWrites => self.order_writes_after(accesses, true),
            SessionGuarantee::WritesFollowReads => self.order_writes_after(accesses, false),
        }
    }

    /// Orders each earlier write of the session before the value read, unless the read returned
    /// that write.
    fn read_your_writes(&mut self, accesses: &[Access]) {
        // The session's writes so far, each with a link node that it and all earlier ones precede.
        let mut own: Vec<(usize, NodeIndex)> = Vec::new();
        // For each position in `own` that was read, the length of `own` at the time of its last
        // read.
        let mut constrained = FxHashMap::default();
        for access in accesses {
            match *access {
                Access::Wrote(write) if self.object.writes[write].span.is_acknowledged => {
                    let link = self.versions.link();
                    let why = Constraint::Access(self.object.writes[write].span.id);
                    self.versions.connect(self.versions.node(write), link, why);
                    if let Some((_, before)) = own.last() {
                        self.versions.connect(*before, link, Constraint::Chain);
                    }
                    own.push((write, link));
                }
                Access::Wrote(_) => {}
                Access::Read(read) => {
                    self.read_after(&own, &mut constrained, &self.object.reads[read]);
                }
            }
        }
    }

    fn read_after(
        &mut self,
        own: &[(usize, NodeIndex)],
        constrained: &mut FxHashMap<usize, usize>,
        read: &Read<'_>,
    ) {
        let Some((last, link)) = own.last() else { return };
        self.tested += 1;
        let id = |write: usize| self.object.writes[write].span.id;
        match self.source(read) {
            Source::Nowhere => {}
            Source::OneOf(writes) => self.check_ambiguous_read(writes, *last, id(*last), read),
            Source::Known(node) => {
                let write = self.versions.write(node);
                let at = own.binary_search_by_key(&write, |(write, _)| Some(*write)).ok();
                let Some(at) = at else {
                    let why = Constraint::Session(id(*last), read.span.id);
                    self.versions.require(*link, node, why);
                    return;
                };
                if let Some(before) = at.checked_sub(1) {
                    let why = Constraint::Session(id(own[before].0), read.span.id);
                    self.versions.require(own[before].1, node, why);
                }
                let from = constrained.insert(at, own.len()).unwrap_or(at + 1);
                for (later, _) in &own[from..] {
                    let why = Constraint::Session(id(*later), read.span.id);
                    self.versions.require(self.versions.node(*later), node, why);
                }
            }
        }
    }

    /// Orders each value that the session read before the next value that it read.
    fn monotonic_reads(&mut self, accesses: &[Access]) {
        let mut before: Option<(NodeIndex, OpId)> = None;
        for access in accesses {
            let Access::Read(read) = *access else { continue };
            let read = &self.object.reads[read];
            let source = self.source(read);
            self.tested += u64::from(before.is_some());
            match (source, before) {
                (Source::Known(node), Some((older, first))) if older != node => {
                    self.versions.require(older, node, Constraint::Session(first, read.span.id));
                    before = Some((node, read.span.id));
                }
                (Source::Known(node), _) => before = Some((node, read.span.id)),
                (Source::OneOf(writes), Some((older, first))) => {
                    if let Some(older) = self.versions.write(older) {
                        self.check_ambiguous_read(writes, older, first, read);
                    }
                }
                (Source::OneOf(_) | Source::Nowhere, _) => {}
            }
        }
    }

    /// Orders each write of the session after the session's earlier writes if `writes` is true, or
    /// else after the values that it read earlier.
    fn order_writes_after(&mut self, accesses: &[Access], writes: bool) {
        let mut before: Option<(NodeIndex, OpId)> = None;
        for access in accesses {
            let earlier = match *access {
                Access::Wrote(write) => {
                    let (node, id) = (self.versions.node(write), self.object.writes[write].span.id);
                    if let Some((link, first)) = before {
                        self.tested += 1;
                        self.versions.require(link, node, Constraint::Session(first, id));
                    }
                    (writes && self.object.writes[write].span.is_acknowledged).then_some((node, id))
                }
                Access::Read(read) if !writes => {
                    let read = &self.object.reads[read];
                    match self.source(read) {
                        Source::Known(node) => Some((node, read.span.id)),
                        Source::OneOf(_) | Source::Nowhere => None,
                    }
                }
                Access::Read(_) => None,
            };
            if let Some((node, id)) = earlier {
                let link = self.versions.link();
                self.versions.connect(node, link, Constraint::Access(id));
                if let Some((chain, _)) = before {
                    self.versions.connect(chain, link, Constraint::Chain);
                }
                before = Some((link, id));
            }
        }
    }

    /// If all final reads agree, orders their value after every write acknowledged before them.
    fn order_final_value_last(&mut self) {
        let last = self.object.final_reads();
        let Some(first) = last.first() else { return };
        if last.iter().any(|read| read.value() != first.value()) {
            return;
        }
        let Source::Known(final_value) = self.source(first) else { return };
        if final_value == self.versions.initial() {
            return;
        }
        for (at, write) in self.object.writes.iter().enumerate() {
            let node = self.versions.node(at);
            if write.span.is_acknowledged && write.span.ret < first.span.call && node != final_value
            {
                self.versions.connect(node, final_value, Constraint::FinalRead(first.span.id));
            }
        }
    }

    fn source(&mut self, read: &Read<'_>) -> Source<'a> {
        let source = source(self.object, &self.versions, read);
        if let (Source::OneOf(_), true) = (&source, read.value() != ValueId::NIL) {
            self.ambiguous.get_or_insert(read.span.id);
        }
        source
    }

    /// Records a violation if all `candidates` for the source of `read` are certainly older than
    /// the write `than`, which the session wrote or observed in the operation `seen_by`.
    fn check_ambiguous_read(
        &mut self,
        candidates: &[usize],
        than: usize,
        seen_by: OpId,
        read: &Read<'_>,
    ) {
        let (objects, object) = (self.objects, self.object);
        let newer = &object.writes[than];
        let is_older = |write: &usize| object.writes[*write].is_older(newer, objects, self.clocks);
        // The newest candidate is the least likely to be older.
        if self.stale_read.is_some() || !candidates.iter().rev().all(is_older) {
            return;
        }
        let invoked = objects.history.operation(newer.span.id).call_place();
        let sentence = format!(
            "{}{} and then {}, but every write that could explain this read completed before \
             the write of {} was invoked ({invoked})",
            objects.prefix(object),
            objects.describe(seen_by),
            objects.describe_action(read.span.id),
            objects.value(newer.value),
        );
        let mut proof = vec![seen_by, read.span.id, newer.span.id];
        proof.extend(candidates.iter().map(|write| object.writes[*write].span.id));
        self.stale_read = Some(Violation::new(sentence, proof));
    }

    /// Describes a cycle: first the session's operations, then the constraints that contradict
    /// them.
    fn violation(&self, cycle: &[Step]) -> Violation {
        let mut proof = Vec::new();
        let clauses: Vec<String> = cycle.iter().map(|step| self.clause(step, &mut proof)).collect();
        let sentence = match clauses.as_slice() {
            [require, others @ ..] if !others.is_empty() => {
                format!("{require}, but {}", others.join(", and "))
            }
            clauses => clauses.join(", but "),
        };
        Violation::new(format!("{}{sentence}", self.objects.prefix(self.object)), proof)
    }

    fn clause(&self, step: &Step, proof: &mut Vec<OpId>) -> String {
        let name = |version| match version {
            Version::Of(write) => self.objects.value(self.object.writes[write].value),
            Version::Initial | Version::Link => "nothing".to_owned(),
        };
        for version in [step.older, step.newer] {
            if let Version::Of(write) = version {
                proof.push(self.object.writes[write].span.id);
            }
        }
        let (older, newer) = (name(step.older), name(step.newer));
        match step.why {
            Constraint::Session(first, second) => {
                proof.extend([first, second]);
                format!(
                    "{} and then {}",
                    self.objects.describe(first),
                    self.objects.describe_action(second)
                )
            }
            Constraint::FinalRead(read) => {
                proof.push(read);
                format!("the final value is {newer}, not {older}")
            }
            Constraint::Replaced => format!("{newer} replaced {older}"),
            Constraint::Clock => {
                format!("{older} was written before the write of {newer} was invoked")
            }
            Constraint::Initial | Constraint::Chain | Constraint::Access(_) => {
                format!("{older} is older than {newer}")
            }
        }
    }
}
