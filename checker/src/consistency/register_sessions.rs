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
//! checked on its own, and is a violation if every source is certainly too old. Otherwise the
//! check guesses one source for each such read. If the constraints then have no cycle, a store with
//! the guarantee could have produced the history. A cycle proves nothing.

use petgraph::graph::NodeIndex;
use rustc_hash::FxHashMap;

use super::objects::{Object, ObjectsByKey, OperationSpan, Read};
use super::orders::{self, GuessedSources};
use super::sessions::SessionGuarantee;
use super::version_graph::{CycleStep, OrderReason, VersionGraph, VersionNode};
use super::{Clocks, Options, ResultAccumulator, Violation};
use crate::engines::Budget;
use crate::history::{OpId, ValueId};

/// The write that a read returned, as far as the read's value identifies it.
#[derive(Clone, Debug)]
enum ReadSource<'a> {
    /// The read returned exactly this version: a write, or the initial value.
    Known(NodeIndex),
    /// The read returned one of these writes. It may also have returned the initial state, if its
    /// value allows that.
    OneOf(&'a [usize]),
    /// No write explains the value. The `no-values-from-nowhere` check reports such reads, and a
    /// guarantee that constrains one is undecided.
    NeverWritten,
}

fn find_read_source<'a>(
    object: &'a Object<'_>,
    versions: &VersionGraph<'_, '_>,
    read: &Read<'_>,
) -> ReadSource<'a> {
    let value = read.value();
    let invoked = object.writers_before(value, read.span.ret);
    match (object.may_predate_writes(value), invoked) {
        (true, []) => ReadSource::Known(versions.initial_node()),
        (true, _) => ReadSource::OneOf(invoked),
        (_, []) => ReadSource::NeverWritten,
        (_, [write]) => ReadSource::Known(versions.node_of_write(*write)),
        (_, _) => ReadSource::OneOf(invoked),
    }
}

/// A write or read of one session, identified by its index among the key's writes or reads.
#[derive(Clone, Copy, Debug)]
enum SessionOperation {
    Wrote(usize),
    Read(usize),
}

fn operations_by_session(object: &Object<'_>) -> Vec<Vec<SessionOperation>> {
    let mut sessions: FxHashMap<u64, Vec<(u32, SessionOperation)>> = FxHashMap::default();
    let mut record = |span: OperationSpan, access| {
        sessions.entry(span.process).or_default().push((span.call, access));
    };
    for (at, write) in object.writes.iter().enumerate() {
        record(write.span, SessionOperation::Wrote(at));
    }
    for (at, read) in object.reads.iter().enumerate() {
        record(read.span, SessionOperation::Read(at));
    }
    let mut sessions: Vec<Vec<(u32, SessionOperation)>> = sessions.into_values().collect();
    sessions.iter_mut().for_each(|accesses| accesses.sort_unstable_by_key(|(call, _)| *call));
    sessions.sort_unstable_by_key(|accesses| accesses[0].0);
    let accesses = |accesses: Vec<(u32, SessionOperation)>| {
        accesses.into_iter().map(|(_, access)| access).collect()
    };
    sessions.into_iter().map(accesses).collect()
}

/// Checks one session guarantee on one register.
pub(super) fn check(
    objects: &ObjectsByKey<'_>,
    object: &Object<'_>,
    guarantee: SessionGuarantee,
    options: &Options,
    tally: &mut ResultAccumulator,
    budget: &Budget,
) -> Option<Violation> {
    let checker_for = |versions, guesses| {
        SessionChecker::new(objects, object, versions, guarantee, options.clocks, guesses)
    };
    let mut checker = checker_for(VersionGraph::new(object), None);
    if checker.versions.is_cyclic() {
        // No session is to blame for this cycle. A violation that needs no compare-and-set is still real.
        tally.mark_unknown(|| {
            let prefix = objects.key_prefix(object);
            format!("{prefix}a `cas` was undone or observed a later write, so the order of the writes is unknown")
        });
        checker = checker_for(VersionGraph::without_cas(object), None);
    }
    checker.add_session_constraints(guarantee);
    if checker.stale_read.is_some() {
        return checker.stale_read;
    }
    if let Some(cycle) = checker.versions.find_violating_cycle() {
        return Some(checker.cycle_violation(&cycle));
    }
    if let Some(read) = checker.unexplained {
        tally.mark_unknown(|| objects.describe_unexplained_read(object, read));
        return None;
    }
    let Some((read, value)) = checker.ambiguous else {
        tally.tested += checker.tested;
        return None;
    };
    let tested_if_holds = |guesses: GuessedSources| {
        let mut checker = checker_for(VersionGraph::new(object), Some(guesses));
        checker.add_session_constraints(guarantee);
        let is_complete = checker.ambiguous.is_none() && checker.unexplained.is_none();
        let holds = is_complete && !checker.versions.is_cyclic();
        holds.then_some(checker.tested)
    };
    let guess = || {
        tested_if_holds(GuessedSources::default())
            .or_else(|| orders::guess_sources(object, budget).find_map(tested_if_holds))
    };
    // Hybrid clocks order the writes by the reads that saw them, and that order omits guessed reads.
    let depends_on_hybrid_clocks = options.clocks == Clocks::Hybrid
        && matches!(guarantee, SessionGuarantee::ReadYourWrites | SessionGuarantee::MonotonicReads);
    let tested = if depends_on_hybrid_clocks { None } else { guess() };
    match tested {
        Some(tested) => tally.tested += tested,
        None => tally.mark_unknown(|| objects.describe_ambiguous_read(object, read, value)),
    }
    None
}

struct SessionChecker<'a, 'h> {
    objects: &'a ObjectsByKey<'h>,
    object: &'a Object<'h>,
    versions: VersionGraph<'a, 'h>,
    clocks: Clocks,
    /// If set, a read returned the write that is guessed here, or else the last of its candidates
    /// that can certainly take effect. It is ambiguous only if there is none.
    guesses: Option<GuessedSources>,
    tested: u64,
    /// The first read that cannot be matched to one write, and its value.
    ambiguous: Option<(OpId, ValueId)>,
    /// The first read that the guarantee constrains, but whose value no write explains.
    unexplained: Option<OpId>,
    /// The violation found when a read matches several writes, and all of them are too old for the
    /// guarantee.
    stale_read: Option<Violation>,
}

impl<'a, 'h> SessionChecker<'a, 'h> {
    /// Returns a checker with the constraints that `guarantee` assumes, but not those of sessions.
    fn new(
        objects: &'a ObjectsByKey<'h>,
        object: &'a Object<'h>,
        versions: VersionGraph<'a, 'h>,
        guarantee: SessionGuarantee,
        clocks: Clocks,
        guesses: Option<GuessedSources>,
    ) -> Self {
        let mut checker = SessionChecker {
            objects,
            object,
            versions,
            clocks,
            guesses,
            tested: 0,
            ambiguous: None,
            unexplained: None,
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
        checker
    }

    fn add_session_constraints(&mut self, guarantee: SessionGuarantee) {
        for accesses in &operations_by_session(self.object) {
            match guarantee {
                SessionGuarantee::ReadYourWrites => self.constrain_read_your_writes(accesses),
                SessionGuarantee::MonotonicReads => self.constrain_monotonic_reads(accesses),
                SessionGuarantee::MonotonicWrites => self.constrain_session_writes(accesses, true),
                SessionGuarantee::WritesFollowReads => {
                    self.constrain_session_writes(accesses, false);
                }
            }
        }
    }

    /// Adds the constraints of read-your-writes: the value that a read returns must be no older
    /// than any earlier write of the same session.
    fn constrain_read_your_writes(&mut self, accesses: &[SessionOperation]) {
        // The session's writes so far. Each has an auxiliary graph node that comes after it and all
        // earlier writes, so that one edge from that node orders them all.
        let mut own: Vec<(usize, NodeIndex)> = Vec::new();
        // For each of its own writes that the session has read (by index in `own`), the number of
        // writes that the session had made at that read. This avoids adding the same constraints
        // twice.
        let mut constrained = FxHashMap::default();
        for access in accesses {
            match *access {
                SessionOperation::Wrote(write)
                    if self.object.writes[write].span.is_acknowledged =>
                {
                    let auxiliary = self.versions.add_auxiliary_node();
                    let why = OrderReason::SessionOperation(self.object.writes[write].span.id);
                    self.versions.add_edge(self.versions.node_of_write(write), auxiliary, why);
                    if let Some((_, before)) = own.last() {
                        self.versions.add_edge(*before, auxiliary, OrderReason::Auxiliary);
                    }
                    own.push((write, auxiliary));
                }
                SessionOperation::Wrote(_) => {}
                SessionOperation::Read(read) => {
                    self.order_read_after_own_writes(
                        &own,
                        &mut constrained,
                        &self.object.reads[read],
                    );
                }
            }
        }
    }

    fn order_read_after_own_writes(
        &mut self,
        own: &[(usize, NodeIndex)],
        constrained: &mut FxHashMap<usize, usize>,
        read: &Read<'_>,
    ) {
        let Some((last, auxiliary)) = own.last() else { return };
        self.tested += 1;
        let id = |write: usize| self.object.writes[write].span.id;
        match self.identify_write_read(read) {
            ReadSource::NeverWritten => {
                self.unexplained.get_or_insert(read.span.id);
            }
            ReadSource::OneOf(writes) => self.check_ambiguous_read(writes, *last, id(*last), read),
            ReadSource::Known(node) => {
                let write = self.versions.write_at(node);
                let at = own.binary_search_by_key(&write, |(write, _)| Some(*write)).ok();
                let Some(at) = at else {
                    let why = OrderReason::Session(id(*last), read.span.id);
                    self.versions.add_required_edge(*auxiliary, node, why);
                    return;
                };
                if let Some(before) = at.checked_sub(1) {
                    let why = OrderReason::Session(id(own[before].0), read.span.id);
                    self.versions.add_required_edge(own[before].1, node, why);
                }
                let from = constrained.insert(at, own.len()).unwrap_or(at + 1);
                for (later, _) in &own[from..] {
                    let why = OrderReason::Session(id(*later), read.span.id);
                    self.versions.add_required_edge(self.versions.node_of_write(*later), node, why);
                }
            }
        }
    }

    /// Adds the constraints of monotonic reads: each value that the session reads must be no older
    /// than the previous one.
    fn constrain_monotonic_reads(&mut self, accesses: &[SessionOperation]) {
        let mut before: Option<(NodeIndex, OpId)> = None;
        for access in accesses {
            let SessionOperation::Read(read) = *access else { continue };
            let read = &self.object.reads[read];
            let source = self.identify_write_read(read);
            self.tested += u64::from(before.is_some());
            match (source, before) {
                (ReadSource::Known(node), Some((older, first))) if older != node => {
                    self.versions.add_required_edge(
                        older,
                        node,
                        OrderReason::Session(first, read.span.id),
                    );
                    before = Some((node, read.span.id));
                }
                (ReadSource::Known(node), _) => before = Some((node, read.span.id)),
                (ReadSource::OneOf(writes), Some((older, first))) => {
                    if let Some(older) = self.versions.write_at(older) {
                        self.check_ambiguous_read(writes, older, first, read);
                    }
                }
                (ReadSource::NeverWritten, Some(_)) => {
                    self.unexplained.get_or_insert(read.span.id);
                }
                (ReadSource::OneOf(_) | ReadSource::NeverWritten, None) => {}
            }
        }
    }

    /// Orders each write of the session after the session's earlier writes (monotonic writes) if
    /// `writes` is true. Otherwise orders it after the values that the session read earlier (writes
    /// follow reads).
    fn constrain_session_writes(&mut self, accesses: &[SessionOperation], writes: bool) {
        let mut before: Option<(NodeIndex, OpId)> = None;
        for access in accesses {
            let earlier = match *access {
                SessionOperation::Wrote(write) => {
                    let (node, id) =
                        (self.versions.node_of_write(write), self.object.writes[write].span.id);
                    if let Some((auxiliary, first)) = before {
                        self.tested += 1;
                        self.versions.add_required_edge(
                            auxiliary,
                            node,
                            OrderReason::Session(first, id),
                        );
                    }
                    (writes && self.object.writes[write].span.is_acknowledged).then_some((node, id))
                }
                SessionOperation::Read(read) if !writes => {
                    let read = &self.object.reads[read];
                    match self.identify_write_read(read) {
                        ReadSource::Known(node) => Some((node, read.span.id)),
                        ReadSource::OneOf(_) | ReadSource::NeverWritten => None,
                    }
                }
                SessionOperation::Read(_) => None,
            };
            if let Some((node, id)) = earlier {
                let auxiliary = self.versions.add_auxiliary_node();
                self.versions.add_edge(node, auxiliary, OrderReason::SessionOperation(id));
                if let Some((previous, _)) = before {
                    self.versions.add_edge(previous, auxiliary, OrderReason::Auxiliary);
                }
                before = Some((auxiliary, id));
            }
        }
    }

    /// If all final reads return the same value, orders that value after every write that was
    /// acknowledged before those reads.
    fn order_final_value_last(&mut self) {
        let last = self.object.final_reads();
        let Some(first) = last.first() else { return };
        if last.iter().any(|read| read.value() != first.value()) {
            return;
        }
        let ReadSource::Known(final_value) = self.identify_write_read(first) else { return };
        if final_value == self.versions.initial_node() {
            return;
        }
        for (at, write) in self.object.writes.iter().enumerate() {
            let node = self.versions.node_of_write(at);
            if write.span.is_acknowledged && write.span.ret < first.span.call && node != final_value
            {
                self.versions.add_edge(node, final_value, OrderReason::FinalRead(first.span.id));
            }
        }
    }

    fn identify_write_read(&mut self, read: &Read<'_>) -> ReadSource<'a> {
        let source = find_read_source(self.object, &self.versions, read);
        if let (ReadSource::OneOf(writes), Some(guesses)) = (&source, &self.guesses) {
            let write = match guesses.get(&read.span.id) {
                Some(None) => None,
                Some(Some(write)) if writes.binary_search(write).is_ok() => Some(write),
                _ => {
                    // An indeterminate compare-and-set may never have found the value it expected.
                    let latest = writes.iter().rfind(|write| {
                        let write = &self.object.writes[**write];
                        write.span.is_acknowledged || write.found.is_none()
                    });
                    if latest.is_none() {
                        self.ambiguous.get_or_insert((read.span.id, read.value()));
                        return source;
                    }
                    latest
                }
            };
            let node = write.map(|write| self.versions.node_of_write(*write));
            return ReadSource::Known(node.unwrap_or(self.versions.initial_node()));
        }
        if let (ReadSource::OneOf(_), true) = (&source, read.value() != ValueId::NIL) {
            self.ambiguous.get_or_insert((read.span.id, read.value()));
        }
        source
    }

    /// Checks a `read` that may have returned any of the writes in `candidates`. Records a
    /// violation if all of them are certainly older than the write `than`, which the session had
    /// already performed or read in the operation `seen_by`.
    fn check_ambiguous_read(
        &mut self,
        candidates: &[usize],
        than: usize,
        seen_by: OpId,
        read: &Read<'_>,
    ) {
        let (objects, object) = (self.objects, self.object);
        let newer = &object.writes[than];
        let is_certainly_older =
            |write: &usize| object.writes[*write].is_certainly_older(newer, objects, self.clocks);
        // Test the newest candidate write first: it is the most likely to explain the read, which
        // ends the check early.
        if self.stale_read.is_some() || !candidates.iter().rev().all(is_certainly_older) {
            return;
        }
        let invoked = objects.history.operation(newer.span.id).call_place();
        let sentence = format!(
            "{}{} and then {}, but every write that could explain this read completed before \
             the write of {} was invoked ({invoked})",
            objects.key_prefix(object),
            objects.describe(seen_by),
            objects.describe_action(read.span.id),
            objects.format_value(newer.value),
        );
        let mut proof = vec![seen_by, read.span.id, newer.span.id];
        proof.extend(candidates.iter().map(|write| object.writes[*write].span.id));
        self.stale_read = Some(Violation::new(sentence, proof));
    }

    /// Builds the violation for a cycle in the version order. The message lists the session's
    /// operations first, then the constraints that contradict them.
    fn cycle_violation(&self, cycle: &[CycleStep]) -> Violation {
        let mut proof = Vec::new();
        let clauses: Vec<String> =
            cycle.iter().map(|step| self.describe_step(step, &mut proof)).collect();
        let sentence = match clauses.as_slice() {
            [require, others @ ..] if !others.is_empty() => {
                format!("{require}, but {}", others.join(", and "))
            }
            clauses => clauses.join(", but "),
        };
        Violation::new(format!("{}{sentence}", self.objects.key_prefix(self.object)), proof)
    }

    fn describe_step(&self, step: &CycleStep, proof: &mut Vec<OpId>) -> String {
        let name = |version| match version {
            VersionNode::Of(write) => self.objects.format_value(self.object.writes[write].value),
            VersionNode::Initial | VersionNode::Auxiliary => "the initial state".to_owned(),
        };
        for version in [step.older, step.newer] {
            if let VersionNode::Of(write) = version {
                proof.push(self.object.writes[write].span.id);
            }
        }
        let (older, newer) = (name(step.older), name(step.newer));
        match step.why {
            OrderReason::Session(first, second) => {
                proof.extend([first, second]);
                format!(
                    "{} and then {}",
                    self.objects.describe(first),
                    self.objects.describe_action(second)
                )
            }
            OrderReason::FinalRead(read) => {
                proof.push(read);
                format!("the final value is {newer}, not {older}")
            }
            OrderReason::Replaced => format!("{newer} replaced {older}"),
            OrderReason::Clock => {
                format!("{older} was written before the write of {newer} was invoked")
            }
            OrderReason::Initial | OrderReason::Auxiliary | OrderReason::SessionOperation(_) => {
                format!("{older} is older than {newer}")
            }
        }
    }
}
