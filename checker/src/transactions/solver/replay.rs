//! Executes events in the solver's current order, and turns each wrong read into a clause.
//!
//! From prefix consistency up, a read sees the last version before its snapshot. If that version
//! does not explain the read, then in every valid order either the snapshot precedes that version,
//! or a version that explains the read lies between the two. Each such version is now on the wrong
//! side of one of them, which gives one literal. No version has to be chosen for an ambiguous read.

use super::candidates::Candidates;
use super::clause::{Basis, Clause, Literal, Precedence};
use super::event_order::EventOrder;
use super::visibility::CausalPast;
use crate::history::value::Value;
use crate::transactions::graph::dependency_graph::EventLayout;
use crate::transactions::level::Isolation;
use crate::transactions::versions::indexed_history::{IndexedHistory, NONE};

/// A read of a key that its transaction has not written before.
#[derive(Clone, Copy, Debug)]
pub(super) struct Read {
    pub(super) txn: u32,
    pub(super) key: u32,
    /// The version that the read saw. For an ambiguous read, the latest version that was found to
    /// explain it, or [`NONE`].
    pub(super) version: u32,
    /// For an ambiguous read, its index in the history's key reads, and otherwise [`NONE`].
    pub(super) id: u32,
    /// Whether any earlier version may be seen, even if it was overwritten.
    pub(super) is_loose: bool,
    /// Whether only the solver may change `version`, because its literals refer to this read.
    pub(super) is_steered: bool,
    /// Whether the result of the read is not checked.
    pub(super) is_skipped: bool,
}

impl Read {
    pub(super) fn is_ambiguous(&self) -> bool {
        self.id != NONE
    }
}

/// Considering one version for a read counts as this many steps.
const STEPS_PER_CANDIDATE: u64 = 8;

/// The state of the store after some events.
pub(super) struct Replay<'a> {
    pub(super) indexed: &'a IndexedHistory<'a>,
    pub(super) layout: EventLayout,
    pub(super) candidates: Candidates,
    /// Whether a read must see the writes whose intervals end before its own begins.
    pub(super) sees_completed_writes: bool,
    /// All reads, in program order. Those of transaction `t` start at `first_read[t]`.
    pub(super) reads: Vec<Read>,
    first_read: Vec<u32>,
    /// The value of each version. Empty if no read is ambiguous.
    values: Vec<Value>,
    /// The latest version of each key.
    pub(super) current: Vec<u32>,
    /// For each version that has been written, the version that it replaced, and otherwise
    /// [`NONE`].
    replaced: Vec<u32>,
    /// For each version that has been replaced, the version that replaced it.
    pub(super) replacement: Vec<u32>,
    /// Under snapshot isolation, the running transaction that will write each key, or [`NONE`].
    running_writer: Vec<u32>,
    pub(super) causal_past: Option<CausalPast>,
    pub(super) steps: u64,
}

impl<'a> Replay<'a> {
    pub(super) fn new(
        indexed: &'a IndexedHistory<'a>,
        layout: EventLayout,
        candidates: Candidates,
        sees_completed_writes: bool,
    ) -> Self {
        let (reads, first_read) = reads_in_program_order(indexed);
        let keys = indexed.key_count() as usize;
        let versions = if indexed.ambiguous_reads.is_empty() { 0 } else { indexed.key.len() };
        let is_causal = layout.level.isolation == Isolation::Causal;
        Replay {
            indexed,
            layout,
            candidates,
            sees_completed_writes,
            reads,
            first_read,
            values: (0..versions as u32).map(|version| indexed.value_of(version)).collect(),
            current: indexed.first[..keys].to_vec(),
            replaced: vec![NONE; indexed.key.len()],
            replacement: vec![NONE; indexed.key.len()],
            running_writer: vec![NONE; keys],
            causal_past: is_causal.then(|| CausalPast::new(indexed, layout)),
            steps: 0,
        }
    }

    /// Returns the indexes of the reads of `txn`.
    pub(super) fn reads_of(&self, txn: u32) -> std::ops::Range<u32> {
        self.first_read[txn as usize]..self.first_read[txn as usize + 1]
    }

    /// Executes `node`, which must be next in `order`. If the level does not allow that, changes no
    /// key, and returns a clause that the current order and choices violate.
    pub(super) fn execute(&mut self, node: u32, order: &EventOrder) -> Result<(), Clause> {
        self.steps += 1;
        let Some(txn) = self.layout.txn_of(node) else { return Ok(()) };
        let indexed = self.indexed;
        if node == self.layout.snapshot_event(txn) {
            self.check_reads(txn, order)?;
            self.check_write_conflicts(txn)?;
            self.set_running_writer(txn, txn);
        }
        if self.layout.is_commit_event(node) {
            self.set_running_writer(txn, NONE);
            for version in indexed.writes.row(txn) {
                let current = &mut self.current[indexed.key[*version as usize] as usize];
                self.replaced[*version as usize] = *current;
                self.replacement[*current as usize] = *version;
                *current = *version;
            }
        }
        Ok(())
    }

    /// Reverts `node`, which must be the last one that was executed.
    pub(super) fn undo(&mut self, node: u32) {
        self.steps += 1;
        let Some(txn) = self.layout.txn_of(node) else { return };
        if !self.layout.is_commit_event(node) {
            return self.set_running_writer(txn, NONE);
        }
        self.set_running_writer(txn, txn);
        for version in self.indexed.writes.row(txn) {
            self.current[self.indexed.key[*version as usize] as usize] =
                std::mem::replace(&mut self.replaced[*version as usize], NONE);
        }
    }

    /// Sets the running writer of each key that `txn` writes.
    fn set_running_writer(&mut self, txn: u32, writer: u32) {
        if self.layout.level.isolation == Isolation::SnapshotIsolation {
            for version in self.indexed.writes.row(txn) {
                self.running_writer[self.indexed.key[*version as usize] as usize] = writer;
            }
        }
    }

    fn check_write_conflicts(&self, txn: u32) -> Result<(), Clause> {
        let keys = self.indexed.writes.row(txn).iter().map(|new| self.indexed.key[*new as usize]);
        let mut writers = keys.map(|key| self.running_writer[key as usize]);
        let Some(other) = writers.find(|writer| *writer != NONE) else { return Ok(()) };
        let literals = [(other, txn), (txn, other)].into_iter().filter_map(|(first, second)| {
            self.before(self.layout.commit_event(first), self.layout.snapshot_event(second))
        });
        Err(Clause { literals: literals.collect(), basis: None })
    }

    fn check_reads(&mut self, txn: u32, order: &EventOrder) -> Result<(), Clause> {
        let has_snapshot = self.layout.level.isolation >= Isolation::PrefixConsistency;
        self.steps += self.reads_of(txn).len() as u64;
        for index in self.reads_of(txn) {
            let read = &self.reads[index as usize];
            if read.version == self.current[read.key as usize] || read.is_skipped {
                continue;
            }
            let literals = match (read.is_loose, has_snapshot) {
                (true, _) => self.repairs_of_loose_read(index, order),
                (false, true) => self.repairs_of_snapshot_read(index, order),
                (false, false) => None,
            };
            if let Some(literals) = literals {
                return Err(Clause { literals, basis: Some(Basis::Read(index)) });
            }
        }
        if has_snapshot { Ok(()) } else { self.check_visibility(txn, order) }
    }

    /// Returns the ways to put a version that explains a read before it, unless there is one.
    fn repairs_of_loose_read(&mut self, index: u32, order: &EventOrder) -> Option<Vec<Literal>> {
        let read = self.reads[index as usize];
        if read.version != NONE && self.replaced[read.version as usize] != NONE {
            return None;
        }
        let seen = self.written_versions(read.key).find(|version| self.explains(*version, &read));
        if let Some(version) = seen {
            self.reads[index as usize].version = version;
            return None;
        }
        let snapshot = self.layout.snapshot_event(read.txn);
        let versions = self.explanations(&read, 0, order).into_iter();
        Some(
            versions.filter_map(|version| self.before(self.commit_of(version), snapshot)).collect(),
        )
    }

    /// Returns the ways to change the last version before a read, unless it explains the read.
    fn repairs_of_snapshot_read(&mut self, index: u32, order: &EventOrder) -> Option<Vec<Literal>> {
        let read = self.reads[index as usize];
        let (current, snapshot) =
            (self.current[read.key as usize], self.layout.snapshot_event(read.txn));
        if !read.is_ambiguous() {
            let missed = self.replacement[read.version as usize];
            let postponed = self.before(snapshot, self.commit_of(missed));
            return Some(postponed.into_iter().chain(self.older(missed, read.version)).collect());
        }
        if self.explains(current, &read) {
            self.reads[index as usize].version = current;
            return None;
        }
        let mut literals = Vec::new();
        let mut since = self.candidates.overwritten_until(read.key, read.txn);
        let writer = self.indexed.writer[current as usize];
        if writer != NONE {
            literals.extend(self.before(snapshot, self.commit_of(current)));
            since = since.max(self.candidates.intervals[writer as usize].call);
        }
        for version in self.explanations(&read, since, order) {
            literals.extend(match order.is_before(snapshot, self.commit_of(version)) {
                true => self.before(self.commit_of(version), snapshot),
                false => self.older(current, version),
            });
        }
        Some(literals)
    }

    /// Returns the versions that explain `read` and can have been written after the time `since`,
    /// most likely first. The initial version is not among them.
    pub(super) fn explanations(&mut self, read: &Read, since: u32, order: &EventOrder) -> Vec<u32> {
        let mut versions = Vec::from_iter(self.candidates.written_since(read.key, since, read.txn));
        self.steps += STEPS_PER_CANDIDATE * versions.len() as u64;
        versions.retain(|version| self.explains(*version, read));
        let snapshot = self.layout.snapshot_event(read.txn);
        versions.sort_by_cached_key(|version| {
            let writer = self.indexed.writer[*version as usize];
            if self.candidates.is_optional(writer) {
                let age =
                    self.indexed.invoked_at(writer).abs_diff(self.indexed.invoked_at(read.txn));
                (true, u64::from(age))
            } else {
                (false, order.distance(self.commit_of(*version), snapshot))
            }
        });
        versions
    }

    /// Returns whether the ambiguous `read` has its result if it sees `version`.
    pub(super) fn explains(&self, version: u32, read: &Read) -> bool {
        let history = self.indexed.history;
        let value = &self.values[version as usize];
        self.indexed.writer[version as usize] != read.txn
            && history.key_reads[read.id as usize].is_explained_by(history, value)
    }

    /// Returns the versions of `key` so far, from the current to the initial one.
    pub(super) fn written_versions(&self, key: u32) -> impl Iterator<Item = u32> {
        std::iter::successors(Some(self.current[key as usize]), |version| {
            Some(self.replaced[*version as usize]).filter(|replaced| *replaced != NONE)
        })
    }

    /// Returns the event that writes `version`, which must not be an initial version.
    pub(super) fn commit_of(&self, version: u32) -> u32 {
        self.layout.commit_event(self.indexed.writer[version as usize])
    }

    /// Returns the literal that `version` is older than `other`, unless that is impossible.
    pub(super) fn older(&self, version: u32, other: u32) -> Option<Literal> {
        if self.indexed.writer[other as usize] == NONE {
            return None;
        }
        self.before(self.commit_of(version), self.commit_of(other))
    }

    /// Returns the literal that orders two events, unless their intervals have the opposite order.
    pub(super) fn before(&self, earlier: u32, later: u32) -> Option<Literal> {
        let interval =
            |event| self.layout.txn_of(event).map(|txn| self.candidates.intervals[txn as usize]);
        let is_possible = interval(earlier)?.call <= interval(later)?.ret;
        is_possible.then_some(Literal::Before(Precedence { earlier, later }))
    }
}

/// Returns all reads, and the index of each transaction's first.
fn reads_in_program_order(indexed: &IndexedHistory<'_>) -> (Vec<Read>, Vec<u32>) {
    let mut reads = Vec::with_capacity(indexed.reads.len() + indexed.ambiguous_reads.len());
    let mut first_read = vec![0];
    let mut ambiguous = indexed.ambiguous_reads.iter().peekable();
    for txn in 0..indexed.txn_count() as u32 {
        let blank = Read {
            txn,
            key: NONE,
            version: NONE,
            id: NONE,
            is_loose: false,
            is_steered: false,
            is_skipped: false,
        };
        let versions = indexed.reads_with_repeats(txn);
        for position in 0..=versions.len() {
            while let Some(read) =
                ambiguous.next_if(|read| read.node == txn && read.position as usize <= position)
            {
                let key = indexed.history.key_reads[read.id as usize].key;
                reads.push(Read { key, id: read.id, is_loose: read.is_loose, ..blank });
            }
            if let Some(&version) = versions.get(position) {
                reads.push(Read { key: indexed.key[version as usize], version, ..blank });
            }
        }
        first_read.push(reads.len() as u32);
    }
    (reads, first_read)
}
