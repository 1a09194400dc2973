//! An exhaustive oracle for the eventual and session guarantees. It shares no logic with the checker.
//!
//! A history has a set of guarantees if some abstract execution (Burckhardt 2014) explains it: a
//! choice of the updates that took effect, a visibility relation, and one arbitration order. A read
//! of a register returns the last visible write in that order. A cas that takes effect is both a
//! read and an update. Each guarantee adds one axiom:
//!
//! | guarantee | axiom |
//! |---|---|
//! | read-your-writes | a session's earlier updates are visible to its reads |
//! | monotonic-reads | updates visible to a read are visible to the session's later reads |
//! | monotonic-writes | a session's updates are arbitrated in order |
//! | writes-follow-reads | updates visible to a read are arbitrated before the session's later updates |
//! | no-lost-writes | acknowledged writes are visible to the final reads |
//! | no-resurrection | acknowledged deletes are visible to the final reads |
//!
//! Once each read's source is chosen, the least visibility is best, and the axioms only ask for edges
//! of the arbitration order. So the oracle tries all sources, and tests the edges for a cycle. Keys
//! are independent of each other.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_checker::consistency::Guarantee;
use rashomon_checker::internal::history::event::EventType;

/// Number of choices of sources that are tried for one key before the oracle gives up.
const MAX_CHOICES: usize = 3_000;

/// The result of a read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Reading {
    /// The value of a register or a counter.
    Scalar(Option<i64>),
    /// The elements of a set or a list.
    Elements(Vec<i64>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Read(Reading),
    /// Writes a register. Writing `None` deletes it.
    Write(Option<i64>),
    Cas {
        expected: Option<i64>,
        new: i64,
    },
    Add(i64),
    Remove(i64),
    Append(i64),
    Increment(i64),
}

/// One operation; times are in nanoseconds. A history lists each process's operations in order.
#[derive(Clone, Debug)]
pub(super) struct Op {
    pub(super) process: u64,
    pub(super) node: usize,
    pub(super) key: &'static str,
    pub(super) action: Action,
    pub(super) outcome: EventType,
    pub(super) call: u64,
    pub(super) end: u64,
    /// Whether this is one of the final reads.
    pub(super) is_final: bool,
}

impl Op {
    pub(super) fn is_read(&self) -> bool {
        matches!(self.action, Action::Read(_))
    }

    pub(super) fn is_delete(&self) -> bool {
        self.action == Action::Write(None)
    }

    /// Returns the value that an update carries, or `None` for a delete or a read.
    pub(super) fn written(&self) -> Option<i64> {
        match self.action {
            Action::Read(_) => None,
            Action::Write(value) => value,
            Action::Cas { new: value, .. }
            | Action::Add(value)
            | Action::Remove(value)
            | Action::Append(value)
            | Action::Increment(value) => Some(value),
        }
    }

    fn is_ok(&self) -> bool {
        self.outcome == EventType::Ok
    }

    fn precedes_in_session(&self, other: &Op) -> bool {
        self.process == other.process && self.call < other.call
    }
}

/// The clocks by which a store orders its writes.
///
/// A write is known to exist once it is acknowledged, or once a read or an acknowledged cas that
/// found it completes. The clocks determine which writes invoked after that must be newer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Clocks {
    /// Writes on any node that are invoked more than `skew` nanoseconds later.
    Within { skew: u64 },
    /// Writes on the same node.
    Hybrid,
    /// No writes.
    Unknown,
}

impl Clocks {
    pub(super) const PERFECT: Clocks = Clocks::Within { skew: 0 };

    /// Returns whether `update` must be newer than the value that `earlier` wrote or returned.
    fn orders(self, earlier: &Op, update: &Op) -> bool {
        match self {
            Clocks::Within { skew } => earlier.end + skew < update.call,
            Clocks::Hybrid => earlier.node == update.node && earlier.end < update.call,
            Clocks::Unknown => false,
        }
    }
}

/// Returns, for each key, the operations that succeeded and the indeterminate updates.
fn relevant_by_key(history: &[Op]) -> Vec<Vec<&Op>> {
    let mut by_key: BTreeMap<&str, Vec<&Op>> = BTreeMap::new();
    for op in history {
        if op.is_ok() || (op.outcome == EventType::Info && !op.is_read()) {
            by_key.entry(op.key).or_default().push(op);
        }
    }
    by_key.into_values().collect()
}

/// Returns whether the final reads of each key agree. If `is_set`, the order of elements is ignored.
pub(super) fn converged(history: &[Op], is_set: bool) -> bool {
    relevant_by_key(history).iter().all(|ops| {
        let mut results = Vec::new();
        for op in ops.iter().filter(|op| op.is_final) {
            let mut result = op.action.clone();
            if is_set && let Action::Read(Reading::Elements(elements)) = &mut result {
                elements.sort_unstable();
            }
            results.push(result);
        }
        results.iter().all(|result| *result == results[0])
    })
}

/// Returns whether one execution explains a history of registers and satisfies all of `axioms`, or
/// `None` if there are too many choices to try. Guarantees without an axiom are ignored.
pub(super) fn register(history: &[Op], axioms: &[Guarantee], clocks: Clocks) -> Option<bool> {
    let mut holds = Some(true);
    for ops in relevant_by_key(history) {
        match Register::new(&ops, axioms, clocks).search() {
            Some(true) => {}
            Some(false) => return Some(false),
            None => holds = None,
        }
    }
    holds
}

/// A set of one key's operations, with one bit for each position.
type OpSet = u32;

fn set_of(ops: &[&Op], is_member: impl Fn(&Op) -> bool) -> OpSet {
    let mut set = 0;
    for (position, op) in ops.iter().enumerate() {
        if is_member(op) {
            set |= 1 << position;
        }
    }
    set
}

fn contains(set: OpSet, position: usize) -> bool {
    set & (1 << position) != 0
}

fn members(mut set: OpSet) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        if set == 0 {
            return None;
        }
        let position = set.trailing_zeros() as usize;
        set &= set - 1;
        Some(position)
    })
}

/// The origin of the value that an operation observed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Source {
    /// The operation is a plain write, or an indeterminate cas that did not take effect.
    Nothing,
    /// The register's initial value, which is older than all updates.
    Initial,
    /// The update at this position.
    Update(usize),
}

impl Source {
    fn as_set(self) -> OpSet {
        match self {
            Source::Update(position) => 1 << position,
            Source::Nothing | Source::Initial => 0,
        }
    }
}

/// Returns the sources that could explain the operation at `position`.
fn possible_sources(ops: &[&Op], position: usize) -> Vec<Source> {
    let reader = ops[position];
    let (Action::Read(Reading::Scalar(observed)) | Action::Cas { expected: observed, .. }) =
        reader.action
    else {
        return vec![Source::Nothing];
    };
    let mut sources = Vec::new();
    if !reader.is_ok() {
        sources.push(Source::Nothing);
    }
    if observed.is_none() {
        sources.push(Source::Initial);
    }
    for (other, update) in ops.iter().enumerate() {
        // An indeterminate cas can take effect at any later time.
        let is_in_time = !reader.is_ok() || update.call <= reader.end;
        if other != position && !update.is_read() && update.written() == observed && is_in_time {
            sources.push(Source::Update(other));
        }
    }
    sources
}

/// The constraints on one operation that do not depend on the choice of sources.
struct Constraints {
    sources: Vec<Source>,
    /// The earlier operations of the same session.
    session: OpSet,
    /// The successful operations whose values are older than this update, according to the clocks.
    older_by_clocks: OpSet,
    /// The acknowledged updates that must be visible because this is a final read.
    durable: OpSet,
}

/// The search for an execution of one key.
struct Register {
    ops: Vec<Constraints>,
    updates: OpSet,
    acknowledged: OpSet,
    cas: OpSet,
    read_your_writes: bool,
    monotonic_reads: bool,
    monotonic_writes: bool,
    writes_follow_reads: bool,
}

impl Register {
    fn new(ops: &[&Op], axioms: &[Guarantee], clocks: Clocks) -> Self {
        assert!(ops.len() <= OpSet::BITS as usize, "too many operations on one key");
        let updates = set_of(ops, |op| !op.is_read());
        let successful = set_of(ops, Op::is_ok);
        let acknowledged = updates & successful;
        let deletes = set_of(ops, Op::is_delete);
        let mut durable = 0;
        if axioms.contains(&Guarantee::NoLostWrites) {
            durable |= acknowledged & !deletes;
        }
        if axioms.contains(&Guarantee::NoResurrection) {
            durable |= acknowledged & deletes;
        }
        let constraints = ops.iter().enumerate().map(|(position, op)| Constraints {
            sources: possible_sources(ops, position),
            session: set_of(ops, |earlier| earlier.precedes_in_session(op)),
            older_by_clocks: successful & set_of(ops, |earlier| clocks.orders(earlier, op)),
            durable: if op.is_final { durable } else { 0 },
        });
        Register {
            ops: constraints.collect(),
            updates,
            acknowledged,
            cas: set_of(ops, |op| matches!(op.action, Action::Cas { .. })),
            read_your_writes: axioms.contains(&Guarantee::ReadYourWrites),
            monotonic_reads: axioms.contains(&Guarantee::MonotonicReads),
            monotonic_writes: axioms.contains(&Guarantee::MonotonicWrites),
            writes_follow_reads: axioms.contains(&Guarantee::WritesFollowReads),
        }
    }

    /// Tries each choice of sources. Returns `None` if it reaches [`MAX_CHOICES`].
    fn search(&self) -> Option<bool> {
        let choices: usize = self.ops.iter().map(|op| op.sources.len()).product();
        let mut sources = vec![Source::Nothing; self.ops.len()];
        for choice in 0..choices.min(MAX_CHOICES) {
            // `choice` is a mixed-radix number with one digit for each operation.
            let mut digits = choice;
            for (source, op) in sources.iter_mut().zip(&self.ops).rev() {
                *source = op.sources[digits % op.sources.len()];
                digits /= op.sources.len();
            }
            if self.is_explained_by(&sources) {
                return Some(true);
            }
        }
        if choices > MAX_CHOICES { None } else { Some(false) }
    }

    /// Returns whether some arbitration order satisfies the axioms, given each operation's source.
    fn is_explained_by(&self, sources: &[Source]) -> bool {
        let mut readers = 0;
        let mut observed = 0;
        for (position, source) in sources.iter().enumerate() {
            if *source != Source::Nothing {
                readers |= 1 << position;
                observed |= source.as_set();
            }
        }
        if observed & self.cas & !readers != 0 {
            // A cas cannot be observed unless it took effect.
            return false;
        }
        let applied = self.acknowledged | observed | (self.cas & readers);

        // For each read, the updates visible to it. For each update, those arbitrated before it.
        let mut visible: Vec<OpSet> = vec![0; sources.len()];
        let mut older: Vec<OpSet> = vec![0; sources.len()];
        for (position, op) in self.ops.iter().enumerate() {
            let source = sources[position];
            let session_wrote = op.session & applied;
            let session_saw = members(op.session).fold(0, |saw, earlier| saw | visible[earlier]);
            if contains(readers, position) {
                visible[position] = source.as_set() | op.durable;
                if self.read_your_writes {
                    visible[position] |= session_wrote;
                }
                if self.monotonic_reads {
                    visible[position] |= session_saw;
                }
                let overwritten = visible[position] & !source.as_set();
                if let Source::Update(update) = source {
                    older[update] |= overwritten;
                } else if overwritten != 0 {
                    // No update is older than the initial value.
                    return false;
                }
            }
            if contains(applied, position) {
                // A cas is newer than the value that it found.
                older[position] |= source.as_set();
                older[position] |= op.older_by_clocks & self.updates;
                for earlier in members(op.older_by_clocks) {
                    older[position] |= sources[earlier].as_set();
                }
                if self.monotonic_writes {
                    older[position] |= session_wrote;
                }
                if self.writes_follow_reads {
                    older[position] |= session_saw;
                }
            }
        }
        is_acyclic(applied, &older)
    }
}

/// Returns whether `updates` have an order in which each follows all that are `older` than it.
fn is_acyclic(mut updates: OpSet, older: &[OpSet]) -> bool {
    while updates != 0 {
        let Some(oldest) = members(updates).find(|update| older[*update] & updates == 0) else {
            return false;
        };
        updates &= !(1 << oldest);
    }
    true
}

/// Returns the guarantees that a history of grow-only sets or of lists violates, among
/// no-lost-writes, no-values-from-nowhere, read-your-writes and monotonic-reads. Elements are unique,
/// so a read shows exactly the updates that were visible to it.
pub(super) fn violations_of_elements(history: &[Op]) -> Vec<Guarantee> {
    let mut violated = Vec::new();
    for ops in relevant_by_key(history) {
        for read in &ops {
            let Action::Read(Reading::Elements(returned)) = &read.action else { continue };
            let was_added = |element: &i64| {
                ops.iter().any(|op| op.written() == Some(*element) && op.call <= read.end)
            };
            if !returned.iter().all(was_added) {
                violated.push(Guarantee::NoValuesFromNowhere);
            }
            for op in &ops {
                let is_own = op.precedes_in_session(read);
                if let Action::Read(Reading::Elements(seen)) = &op.action
                    && is_own
                    && !seen.iter().all(|element| returned.contains(element))
                {
                    violated.push(Guarantee::MonotonicReads);
                }
                let is_missing =
                    op.is_ok() && op.written().is_some_and(|element| !returned.contains(&element));
                if is_missing && is_own {
                    violated.push(Guarantee::ReadYourWrites);
                }
                if is_missing && read.is_final {
                    violated.push(Guarantee::NoLostWrites);
                }
            }
        }
    }
    violated
}

/// Returns the guarantees that a history of counters violates, among no-lost-writes and
/// no-values-from-nowhere. A read is the sum of some increments. For a final read, they include all
/// acknowledged ones.
pub(super) fn violations_of_counter(history: &[Op]) -> Vec<Guarantee> {
    let mut violated = Vec::new();
    for ops in relevant_by_key(history) {
        for read in &ops {
            let Action::Read(Reading::Scalar(Some(sum))) = read.action else { continue };
            let increments = |outcome: EventType| {
                let invoked = ops.iter().filter(|op| op.call <= read.end);
                invoked.filter(move |op| op.outcome == outcome).filter_map(|op| op.written())
            };
            let all = increments(EventType::Ok).chain(increments(EventType::Info));
            if !subset_sums(all).contains(&sum) {
                violated.push(Guarantee::NoValuesFromNowhere);
            }
            let rest = sum - increments(EventType::Ok).sum::<i64>();
            if read.is_final && !subset_sums(increments(EventType::Info)).contains(&rest) {
                violated.push(Guarantee::NoLostWrites);
            }
        }
    }
    violated
}

fn subset_sums(increments: impl Iterator<Item = i64>) -> BTreeSet<i64> {
    let mut sums = BTreeSet::from([0]);
    for increment in increments {
        let with_increment: Vec<i64> = sums.iter().map(|sum| sum + increment).collect();
        sums.extend(with_increment);
    }
    sums
}
