//! The in-memory log and its on-disk layout.
//!
//! Ongaro, *Consensus: Bridging Theory and Practice* (2014), §3.5. Indices start at 1; index 0 with
//! term 0 precedes the first entry, so that every entry has a predecessor for the consistency
//! check. After compaction (§5.1), the last entry that the snapshot covers is that predecessor.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::membership::Membership;
use super::snapshot::Snapshot;
use crate::kv::{self, transaction};
use crate::replica::{NodeId, RecoverError, Slot, Write};

/// A term: Raft's logical clock (§3.3).
pub type Term = u64;

/// A position in the log, from 1.
pub type Index = u64;

/// The content of an entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Payload {
    /// A no-op, which a leader appends at the start of its term to learn the commit index (§6.4).
    Noop,
    /// A command for the state machine.
    Command(Arc<kv::Command>),
    /// A transaction for the state machine.
    Transaction(Arc<transaction::Transaction>),
    /// A cluster configuration, in effect from this entry on (§4.1).
    Members(Arc<Membership>),
}

/// An entry of the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// Position of the entry in the log.
    pub index: Index,
    /// Term of the leader that created the entry.
    pub term: Term,
    /// Content of the entry.
    pub payload: Payload,
}

impl Entry {
    /// Returns the approximate size in bytes, for limiting message sizes.
    pub fn size(&self) -> usize {
        const OVERHEAD: usize = 64;
        OVERHEAD
            + match &self.payload {
                Payload::Noop => 0,
                Payload::Members(members) => members.size(),
                Payload::Command(command) => command.op.size(),
                Payload::Transaction(transaction) => transaction.size(),
            }
    }
}

impl Payload {
    /// Applies the payload to `store`. Returns `None` for no-op and configuration entries.
    pub fn execute(&self, store: &mut kv::Store) -> Option<kv::Output> {
        match self {
            Payload::Command(command) => Some(store.apply(command)),
            Payload::Transaction(transaction) => Some(store.transact(transaction)),
            Payload::Noop | Payload::Members(_) => None,
        }
    }
}

/// The index and term of an entry, which together identify it.
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntryId {
    /// The entry's index.
    pub index: Index,
    /// The entry's term.
    pub term: Term,
}

impl std::fmt::Display for EntryId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "entry {} of term {}", self.index, self.term)
    }
}

/// Prints the type under the name `Place`, to keep the `Debug` text of messages in stored node
/// traces stable.
impl std::fmt::Debug for EntryId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Place").field("index", &self.index).field("term", &self.term).finish()
    }
}

/// The entries of this node's log after its snapshot, without gaps.
#[derive(Clone, Debug, Default)]
pub struct Log {
    /// The last entry that the snapshot covers; index 0 and term 0 without a snapshot.
    base: EntryId,
    entries: Vec<Entry>,
}

impl Log {
    /// Creates an empty log that follows a snapshot ending at `base`.
    pub(super) fn after_snapshot(base: EntryId) -> Self {
        Log { base, entries: Vec::new() }
    }

    /// Returns the last entry that the snapshot covers, which is committed; index 0 and term 0
    /// without a snapshot.
    pub fn base(&self) -> EntryId {
        self.base
    }

    /// Returns the entries after the snapshot.
    pub(crate) fn entries(&self) -> &[Entry] {
        &self.entries
    }

    /// Returns the index of the last entry, counting compacted entries, or 0 if there is none.
    pub fn last_index(&self) -> Index {
        self.base.index + self.entries.len() as Index
    }

    /// Returns the term of the entry at the last index, or 0 if there is none.
    pub(crate) fn last_term(&self) -> Term {
        self.entries.last().map_or(self.base.term, |entry| entry.term)
    }

    /// Returns the term at `index`, or `None` if `index` is past the end of the log or before its
    /// [`base`](Self::base).
    pub(crate) fn term_at(&self, index: Index) -> Option<Term> {
        if index == self.base.index {
            return Some(self.base.term);
        }
        self.get(index).map(|entry| entry.term)
    }

    /// Returns the entry at `index`, or `None` if it is compacted or past the end.
    pub fn get(&self, index: Index) -> Option<&Entry> {
        self.entries.get(self.position(index)?)
    }

    /// Converts a log index after the snapshot to a position in `entries`.
    fn position(&self, index: Index) -> Option<usize> {
        Some(index.checked_sub(self.base.index + 1)? as usize)
    }

    /// Returns at most `count_max` entries starting at `from`. Their total size is at most
    /// `bytes_max`, unless the first entry alone exceeds it.
    pub(crate) fn batch_from(&self, from: Index, count_max: u64, bytes_max: usize) -> Vec<Entry> {
        let start = self.position(from).unwrap_or_default();
        let mut bytes = 0;
        let fits = |entry: &&Entry| {
            let is_first = bytes == 0;
            bytes += entry.size();
            is_first || bytes <= bytes_max
        };
        let rest = self.entries.get(start..).unwrap_or_default();
        match rest.iter().take(count_max as usize).take_while(fits).count() {
            0 => Vec::new(),
            count => rest[..count].to_vec(),
        }
    }

    /// Appends `entry`, whose index must directly follow the last index.
    pub(super) fn push(&mut self, entry: Entry) {
        assert_eq!(entry.index, self.last_index() + 1);
        self.entries.push(entry);
    }

    /// Removes the entries from index `from` on. The snapshot is unaffected.
    pub(super) fn truncate(&mut self, from: Index) {
        self.entries.truncate(self.position(from).unwrap_or_default());
    }

    /// Removes the entries up to `base`, which a snapshot covers. If the log does not contain that
    /// entry, the later entries conflict with the leader's log and are removed too (§5.3).
    pub(super) fn compact(&mut self, base: EntryId) {
        if self.term_at(base.index) == Some(base.term) {
            self.entries.drain(..(base.index - self.base.index) as usize);
        } else {
            self.entries.clear();
        }
        self.base = base;
    }

    /// Returns the first index after the snapshot whose term is at least `term`, or one past the
    /// end if there is none. Uses binary search, since terms never decrease along a log.
    pub(crate) fn first_of_term(&self, term: Term) -> Index {
        let before = self.entries.partition_point(|entry| entry.term < term);
        self.base.index + before as Index + 1
    }

    /// Returns the index of the last entry of `term`, if such an entry is known.
    pub(crate) fn last_of_term(&self, term: Term) -> Option<Index> {
        let end = self.entries.partition_point(|entry| entry.term <= term);
        let index = self.base.index + end as Index;
        (index > 0 && self.term_at(index) == Some(term)).then_some(index)
    }
}

/// The persistent state other than the log: the current term and vote (§3.8).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HardState {
    /// The latest term this node has seen.
    pub term: Term,
    /// The candidate that this node voted for in that term.
    pub vote: Option<NodeId>,
}

/// A record on disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// Term and vote, in one record so that they are always written together.
    Hard(HardState),
    /// The snapshot that replaces the first entries.
    Snapshot(Arc<Snapshot>),
    /// A log entry.
    Entry(Entry),
}

/// The storage key of the current term and vote.
pub(crate) const HARD: Slot = Slot::Numbered(0, 0);
/// The storage key of the snapshot.
pub(crate) const SNAPSHOT: Slot = Slot::Numbered(1, 0);
const LOG_NAMESPACE: u8 = 2;

/// Returns the storage key of the log entry at `index`.
pub(crate) fn entry_slot(index: Index) -> Slot {
    Slot::Numbered(LOG_NAMESPACE, index)
}

/// Returns the write that stores term and vote.
pub(super) fn write_hard_state(hard: HardState) -> Write<Record> {
    Write::Put(HARD, Record::Hard(hard))
}

/// Returns the write that stores `entry`.
pub(super) fn write_entry(entry: &Entry) -> Write<Record> {
    Write::Put(entry_slot(entry.index), Record::Entry(entry.clone()))
}

/// Returns the write that removes the entries from index `from` on.
pub(super) fn write_truncation(from: Index) -> Write<Record> {
    Write::Erase(entry_slot(from), entry_slot(Index::MAX))
}

/// Returns the writes that store `snapshot` and erase the entries it covers, or all entries unless
/// `keep_rest` is set. They must go in one batch, so that the disk always has either the snapshot
/// or the entries.
pub(super) fn write_snapshot(snapshot: &Arc<Snapshot>, keep_rest: bool) -> Vec<Write<Record>> {
    let last = if keep_rest { snapshot.last.index } else { Index::MAX };
    vec![
        Write::Put(SNAPSHOT, Record::Snapshot(snapshot.clone())),
        Write::Erase(entry_slot(0), entry_slot(last)),
    ]
}

/// Returns the writes that erase everything except term and vote.
pub(super) fn write_erase_all() -> Vec<Write<Record>> {
    vec![Write::Erase(SNAPSHOT, SNAPSHOT), write_truncation(0)]
}

/// The persistent state recovered from disk.
#[derive(Clone, Debug, Default)]
pub(super) struct RecoveredState {
    pub(super) hard: HardState,
    pub(super) snapshot: Option<Arc<Snapshot>>,
    pub(super) log: Log,
}

/// Rebuilds and validates the persistent state from the stored records, which must be sorted by
/// storage key.
pub(super) fn read_disk(disk: Vec<(Slot, Record)>) -> Result<RecoveredState, RecoverError> {
    let mut recovered = RecoveredState::default();
    for (slot, record) in disk {
        match (slot, record) {
            (HARD, Record::Hard(stored)) => recovered.hard = stored,
            (SNAPSHOT, Record::Snapshot(snapshot)) => {
                recovered.log = Log::after_snapshot(snapshot.last);
                recovered.snapshot = Some(snapshot);
            }
            (Slot::Numbered(LOG_NAMESPACE, at), Record::Entry(entry)) => {
                check_entry(at, &entry, &recovered.log, recovered.hard)?;
                recovered.log.push(entry);
            }
            (slot, record) => {
                return Err(RecoverError(format!("unexpected record {record:?} in {slot:?}")));
            }
        }
    }
    if recovered.log.base.term > recovered.hard.term {
        let (snapshot_term, current) = (recovered.log.base.term, recovered.hard.term);
        return Err(RecoverError(format!(
            "the snapshot has term {snapshot_term}, but the current term is {current}"
        )));
    }
    Ok(recovered)
}

fn check_entry(at: Index, entry: &Entry, log: &Log, hard: HardState) -> Result<(), RecoverError> {
    let next = log.last_index() + 1;
    if at != next || entry.index != next {
        let found = entry.index;
        return Err(RecoverError(format!(
            "log entry {next} is missing; found entry {found} at index {at}"
        )));
    }
    if entry.term < log.last_term() || entry.term > hard.term {
        let (term, before, current) = (entry.term, log.last_term(), hard.term);
        return Err(RecoverError(format!(
            "entry {next} has term {term}, but the previous entry has term {before} and the \
             current term is {current}"
        )));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(terms: &[Term]) -> Log {
        let mut log = Log::default();
        for (position, term) in terms.iter().enumerate() {
            let index = position as Index + 1;
            log.push(Entry { index, term: *term, payload: Payload::Noop });
        }
        log
    }

    fn disk(terms: &[Term], hard: HardState) -> Vec<(Slot, Record)> {
        let mut disk = vec![(HARD, Record::Hard(hard))];
        for entry in &log(terms).entries {
            disk.push((entry_slot(entry.index), Record::Entry(entry.clone())));
        }
        disk
    }

    #[test]
    fn finds_first_and_last_index_of_a_term() {
        let log = log(&[1, 1, 4, 4, 4, 6]);
        assert_eq!(log.first_of_term(1), 1);
        assert_eq!(log.first_of_term(4), 3);
        assert_eq!(log.first_of_term(6), 6);
        assert_eq!(log.first_of_term(7), 7);
        assert_eq!(log.last_of_term(1), Some(2));
        assert_eq!(log.last_of_term(4), Some(5));
        assert_eq!(log.last_of_term(5), None);
        assert_eq!(log.last_of_term(7), None);
        assert_eq!(Log::default().last_of_term(0), None);
    }

    #[test]
    fn a_batch_is_limited_by_number_and_size() {
        let log = log(&[1; 10]);
        let one = log.get(1).expect("entry 1").size();
        assert_eq!(log.batch_from(1, 100, 0).len(), 1);
        assert_eq!(log.batch_from(3, 100, 4 * one).len(), 4);
        assert_eq!(log.batch_from(3, 3, 4 * one).len(), 3);
        assert_eq!(log.batch_from(3, 0, 4 * one).len(), 0);
        assert_eq!(log.batch_from(9, 100, 100 * one).len(), 2);
        assert_eq!(log.batch_from(11, 100, 100 * one).len(), 0);
    }

    #[test]
    fn recovery_accepts_valid_disks_and_rejects_invalid_ones() {
        let hard = HardState { term: 3, vote: Some(NodeId(2)) };
        let recovered = read_disk(disk(&[1, 1, 3], hard)).expect("a valid disk");
        assert_eq!(
            (recovered.hard, recovered.log.last_index(), recovered.log.last_term()),
            (hard, 3, 3)
        );
        let recovered = read_disk(Vec::new()).expect("an empty disk");
        assert_eq!((recovered.hard, recovered.log.last_index()), (HardState::default(), 0));

        let mut gap = disk(&[1, 1, 3], hard);
        gap.remove(2);
        assert!(read_disk(gap).is_err(), "entry 2 is missing");
        assert!(read_disk(disk(&[1, 3, 1], hard)).is_err(), "terms decrease");
        assert!(read_disk(disk(&[4], hard)).is_err(), "an entry's term exceeds the current term");
        let misplaced = vec![(Slot::Named(0, "x".into()), Record::Hard(hard))];
        assert!(read_disk(misplaced).is_err(), "a record has the wrong storage key");
    }

    #[test]
    fn recovery_validates_the_log_after_a_snapshot() {
        let hard = HardState { term: 3, vote: None };
        let last = EntryId { index: 2, term: 1 };
        let snapshot =
            Arc::new(Snapshot { last, members: Arc::default(), state: kv::Store::default() });
        let mut compacted = disk(&[1, 1, 3], hard);
        compacted.drain(1..3);
        compacted.insert(1, (SNAPSHOT, Record::Snapshot(snapshot.clone())));
        let recovered = read_disk(compacted.clone()).expect("a valid disk");
        assert_eq!((recovered.log.base(), recovered.log.last_index()), (last, 3));
        assert_eq!(recovered.snapshot, Some(snapshot.clone()));
        compacted.pop();
        let recovered = read_disk(compacted.clone()).expect("a valid disk");
        assert_eq!((recovered.log.last_index(), recovered.log.last_term()), (2, 1));
        assert!(
            read_disk(compacted.split_off(1)).is_err(),
            "the snapshot's term exceeds the current term"
        );
        let mut overlapping = disk(&[1, 1, 3], hard);
        overlapping.insert(1, (SNAPSHOT, Record::Snapshot(snapshot)));
        assert!(read_disk(overlapping).is_err(), "entries overlap the snapshot");
    }

    /// A compacted log gives the same results as the full log for every query after the snapshot.
    #[test]
    fn compaction_preserves_entries_after_the_snapshot() {
        let whole = log(&[1, 1, 4, 4, 4, 6, 6]);
        for covered in 0..=7 {
            let mut rest = whole.clone();
            let base =
                EntryId { index: covered, term: whole.term_at(covered).expect("the entry exists") };
            rest.compact(base);
            assert_eq!((rest.base(), rest.last_index(), rest.last_term()), (base, 7, 6));
            for index in 0..=8 {
                let known = |value| if index > covered { value } else { None };
                assert_eq!(rest.get(index), known(whole.get(index)));
                let term = if index < covered { None } else { whole.term_at(index) };
                assert_eq!(rest.term_at(index), term);
            }
            for term in 0..=7 {
                let first = whole.first_of_term(term).max(covered + 1);
                assert_eq!(rest.first_of_term(term), first);
                let last = whole.last_of_term(term).filter(|last| *last >= covered);
                assert_eq!(rest.last_of_term(term), last);
            }
            for from in covered + 1..=8 {
                let batch = |log: &Log| log.batch_from(from, 3, usize::MAX);
                assert_eq!(batch(&rest), batch(&whole));
                let (mut shorter, mut cut) = (rest.clone(), whole.clone());
                shorter.truncate(from);
                cut.truncate(from);
                assert_eq!(shorter.last_index(), cut.last_index());
                assert_eq!(shorter.last_term(), cut.last_term());
            }
        }
    }

    #[test]
    fn compaction_drops_a_log_that_conflicts_with_the_snapshot() {
        let id = |index, term| EntryId { index, term };
        for (base, last) in [(id(3, 2), 5), (id(3, 1), 3), (id(6, 2), 6)] {
            let mut log = log(&[1, 1, 2, 2, 2]);
            log.compact(base);
            assert_eq!(log.last_index(), last, "{base:?}");
        }
    }
}
