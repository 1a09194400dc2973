//! Indexes a history of transactions: which version each read returned, and the known part of each
//! key's version order.
//!
//! A version is the final value that one transaction writes to a key. For a list, the longest read
//! gives the version order. For a register, only the initial version's position is known, unless
//! the store reported version numbers for all writes.

use rustc_hash::FxHashMap;

use super::ambiguous_reads::{AmbiguousRead, Assumptions};
use super::predicate_reads::{KeyRead, Source};
use super::reported_versions;
use super::version_numbers::VersionsBuilder;
use super::write_index::IndexedWrite;
use crate::history::operation::Outcome;
use crate::transactions::anomaly::Anomaly;
use crate::transactions::graph::jagged_array::JaggedArray;
use crate::transactions::input::history::{Datum, History, Op, OpKind};
use crate::transactions::level::Isolation;

pub(crate) const NONE: u32 = u32::MAX;

/// Which dependencies the reads of a history imply. This differs between isolation levels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadMode {
    /// None, and only the writes of committed transactions count. This is for read uncommitted,
    /// where reads may observe aborted or unfinished transactions.
    Dirty,
    /// A predicate read follows the writes that it saw, but may miss any others.
    Phantoms,
    /// A predicate read is a read of every key.
    All,
}

impl ReadMode {
    pub(crate) fn of(history: &History, isolation: Isolation) -> Self {
        match isolation {
            Isolation::ReadUncommitted => ReadMode::Dirty,
            Isolation::ReadCommitted | Isolation::RepeatableRead
                if history.has_predicate_reads() =>
            {
                ReadMode::Phantoms
            }
            _ => ReadMode::All,
        }
    }

    /// Returns whether `read` must precede the writes that it missed.
    pub(crate) fn has_anti_dependencies(self, read: &KeyRead) -> bool {
        self == ReadMode::All || read.predicate.is_none()
    }
}

/// An anomaly that is detected without building a dependency graph.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NonCycleAnomaly {
    pub(crate) kind: Anomaly,
    /// The transaction that performed the invalid read or, for a dirty write, one of the
    /// interleaved writers.
    pub(crate) txn: u32,
    /// The other transaction involved, usually the writer, or [`NONE`].
    pub(crate) other: u32,
    pub(crate) key: u32,
    pub(crate) datum: Datum,
    /// Whether `datum` is a list element that one read returned and another read lacks.
    pub(crate) is_missing: bool,
}

/// The reads and versions of a history, indexed for building dependency graphs. Only transactions
/// that took effect are included; they are numbered from 0 and called nodes.
#[derive(Debug)]
pub(crate) struct IndexedHistory<'a> {
    pub(crate) history: &'a History,
    /// For each graph node, the index of its transaction in the history.
    pub(crate) txns: Vec<u32>,
    /// The initial version of each key. Key `k` has the versions `first[k]..first[k + 1]`.
    pub(crate) first: Vec<u32>,
    /// For each key, how many of its versions have a known position in the version order. These
    /// versions come first, and are numbered in that order.
    pub(crate) known: Vec<u32>,
    /// The key of each version.
    pub(crate) key: Vec<u32>,
    /// The transaction that wrote each version; [`NONE`] for initial versions.
    pub(crate) writer: Vec<u32>,
    /// The versions that each transaction read, in program order, excluding reads of its own
    /// writes.
    pub(crate) reads: JaggedArray<u32>,
    /// The transaction and version of each read that implies no anti-dependency. These reads are
    /// not in `reads` or `readers`.
    pub(crate) loose_reads: Vec<(u32, u32)>,
    /// The reads that several versions can explain, in the order of the history. They are in none
    /// of the other tables.
    pub(crate) ambiguous_reads: Vec<AmbiguousRead>,
    /// The versions that each transaction wrote.
    pub(crate) writes: JaggedArray<u32>,
    /// The transactions that read each version.
    pub(crate) readers: JaggedArray<u32>,
    /// For each transaction that read the same version more than once, all of its reads including
    /// the repeats, which `reads` omits.
    pub(crate) repeated: FxHashMap<u32, Vec<u32>>,
    /// The anomalies found while indexing the history, such as aborted reads.
    pub(crate) anomalies: Vec<NonCycleAnomaly>,
}

/// A read that returned another transaction's write, or the initial state.
#[derive(Clone, Copy)]
struct ExternalRead {
    txn: u32,
    key: u32,
    /// The write that was read, as an index into the key's writes, or [`NONE`] for the initial
    /// state.
    write: u32,
}

impl<'a> IndexedHistory<'a> {
    /// Indexes `history`. With `assumed`, an ambiguous read has the version given there, or is left
    /// out. Otherwise the index includes the indeterminate transactions that such a read may have
    /// seen. No known dependency leads from those to another transaction, so they add no cycle.
    pub(crate) fn new(history: &'a History, mode: ReadMode, assumed: Option<&Assumptions>) -> Self {
        let is_dirty = mode == ReadMode::Dirty;
        let mut builder = IndexBuilder {
            history,
            is_dirty,
            ordered_writes: Vec::new(),
            anomalies: Vec::new(),
            seen: Vec::new(),
            loose: Vec::new(),
            ambiguous: Vec::new(),
            repeated: Vec::new(),
            observed: vec![false; history.txns.len()],
        };
        builder.resolve_list_reads();
        if !is_dirty {
            builder.resolve_reads(mode, assumed);
        }
        if !builder.ambiguous.is_empty() {
            for txn in history.possible_sources() {
                builder.observed[txn as usize] = true;
            }
        }
        let mut indexed = builder.build();
        indexed.find_future_reads();
        indexed
    }

    /// Records the first *future read*, if any: a transaction reads a key and later writes it, yet
    /// the read returned that later write or an even newer version.
    fn find_future_reads(&mut self) {
        let mut own = vec![(NONE, NONE); self.known.len()];
        for txn in 0..self.txn_count() as u32 {
            for version in self.writes.row(txn) {
                own[self.key[*version as usize] as usize] = (txn, *version);
            }
            for read in self.reads.row(txn) {
                let key = self.key[*read as usize];
                let (writer, version) = own[key as usize];
                if writer == txn && version <= *read && self.known[key as usize] > 1 {
                    self.anomalies.push(self.future_read_anomaly(txn, *read));
                    return;
                }
            }
        }
    }

    /// Builds the anomaly for a read from the future: transaction `node` read `version` and later
    /// wrote the same key, yet its write is not newer than `version`.
    fn future_read_anomaly(&self, node: u32, version: u32) -> NonCycleAnomaly {
        let history = self.history;
        let (txn, key) = (self.txns[node as usize], self.key[version as usize]);
        let writes = history.ops_of(txn).iter().filter(|op| op.key == key && op.kind.is_write());
        let own: Vec<Datum> = writes.map(|op| op.datum).collect();
        // For a list, name the element that the reader saw before appending it. For a register,
        // name the other transaction, whose write the read returned.
        let (other, datum) =
            match history.lists[key as usize].elements.iter().find(|it| own.contains(it)) {
                Some(element) => (NONE, *element),
                None => {
                    let writer = self.txns[self.writer[version as usize] as usize];
                    (writer, own.last().copied().unwrap_or_default())
                }
            };
        NonCycleAnomaly { kind: Anomaly::FutureRead, txn, other, key, datum, is_missing: false }
    }

    /// Returns whether every version that was read has a known position in the version order.
    pub(crate) fn has_known_version_order(&self) -> bool {
        (0..self.key_count()).all(|key| {
            let unordered = self.versions_of(key).skip(self.known[key as usize] as usize);
            unordered.into_iter().all(|version| self.readers.row(version).is_empty())
        })
    }

    /// Returns an index of only the transactions in `nodes`. A read of a version whose writer is
    /// omitted is dropped, unless `redirects_reads` is set. It then becomes a read of the latest
    /// remaining version before it, which requires
    /// [`has_known_version_order`](Self::has_known_version_order).
    pub(crate) fn restricted_to(&self, nodes: &[u32], redirects_reads: bool) -> Self {
        let mut position = vec![NONE; self.txn_count()];
        for (new, old) in (0..).zip(nodes) {
            position[*old as usize] = new;
        }
        let mut subset = IndexedHistory {
            history: self.history,
            txns: nodes.iter().map(|node| self.txns[*node as usize]).collect(),
            first: Vec::new(),
            known: Vec::new(),
            key: Vec::new(),
            writer: Vec::new(),
            reads: JaggedArray::default(),
            loose_reads: Vec::new(),
            ambiguous_reads: Vec::new(),
            writes: JaggedArray::default(),
            readers: JaggedArray::default(),
            repeated: FxHashMap::default(),
            anomalies: Vec::new(),
        };
        let mut reads = Vec::new();
        for key in 0..self.key_count() {
            let first = subset.key.len() as u32;
            subset.first.push(first);
            let known_end = self.first[key as usize] + self.known[key as usize];
            let mut known = 0;
            for version in self.versions_of(key) {
                let writer = self.writer[version as usize];
                let writer = if writer == NONE { NONE } else { position[writer as usize] };
                if version == self.first[key as usize] || writer != NONE {
                    subset.key.push(key);
                    subset.writer.push(writer);
                    known += u32::from(version < known_end);
                } else if !redirects_reads {
                    continue;
                }
                let last = subset.key.len() as u32 - 1;
                let readers = self.readers.row(version).iter().map(|node| position[*node as usize]);
                reads.extend(readers.filter(|node| *node != NONE).map(|node| (node, last)));
            }
            subset.known.push(known);
        }
        subset.first.push(subset.key.len() as u32);
        let written = (0..).zip(&subset.writer).filter(|(_, node)| **node != NONE);
        subset.writes =
            JaggedArray::new(nodes.len(), written.map(|(version, node)| (*node, version)));
        subset.readers = JaggedArray::new(
            subset.key.len(),
            reads.iter().map(|(node, version)| (*version, *node)),
        );
        subset.reads = JaggedArray::new(nodes.len(), reads.into_iter());
        subset
    }

    pub(crate) fn txn_count(&self) -> usize {
        self.txns.len()
    }

    pub(crate) fn versions_of(&self, key: u32) -> std::ops::Range<u32> {
        self.first[key as usize]..self.first[key as usize + 1]
    }

    pub(crate) fn key_count(&self) -> u32 {
        self.known.len() as u32
    }

    /// Returns the versions that transaction `node` read, in program order. Includes repeated
    /// reads, and excludes reads of its own writes.
    pub(crate) fn reads_with_repeats(&self, node: u32) -> &[u32] {
        self.repeated.get(&node).map_or_else(|| self.reads.row(node), Vec::as_slice)
    }

    /// Returns whether `earlier` is known to precede `later`. Both must be versions of the same
    /// key.
    pub(crate) fn precedes(&self, earlier: u32, later: u32) -> bool {
        let key = self.key[earlier as usize];
        let known_end = self.first[key as usize] + self.known[key as usize];
        earlier < later && earlier < known_end
    }

    /// Returns the position in the history at which transaction `node` was invoked.
    pub(crate) fn invoked_at(&self, node: u32) -> u32 {
        self.history.txns[self.txns[node as usize] as usize].call
    }

    /// Returns the position in the history at which transaction `node` completed, or
    /// [`NEVER`](crate::transactions::input::history::NEVER) if it is indeterminate.
    pub(crate) fn completed_at(&self, node: u32) -> u32 {
        self.history.txns[self.txns[node as usize] as usize].ret
    }

    /// Returns the total number of transactions, reads and writes. Work limits
    /// ([`Budget`](crate::model::budget::Budget)) scale with this number.
    pub(crate) fn total_size(&self) -> usize {
        self.txn_count() + self.reads.len() + self.writes.len()
    }

    pub(crate) fn session(&self, node: u32) -> u32 {
        self.history.txns[self.txns[node as usize] as usize].process
    }
}

struct IndexBuilder<'a> {
    history: &'a History,
    is_dirty: bool,
    /// For each key, the writes whose order is known, as indexes into the key's writes. The order
    /// comes from the longest list read, or from version numbers that the store reported.
    ordered_writes: Vec<Vec<u32>>,
    anomalies: Vec<NonCycleAnomaly>,
    seen: Vec<ExternalRead>,
    /// The reads that imply no anti-dependency.
    loose: Vec<ExternalRead>,
    /// The ambiguous reads, with the index of the transaction in place of its node.
    ambiguous: Vec<AmbiguousRead>,
    /// For each transaction that read the same version more than once, all of its reads including
    /// the repeats.
    repeated: Vec<Vec<ExternalRead>>,
    /// For each transaction, whether some read observed one of its writes.
    observed: Vec<bool>,
}

impl<'a> IndexBuilder<'a> {
    /// Returns whether no anomaly of this kind has been recorded yet. Only one of each kind is
    /// kept.
    fn is_new_anomaly_kind(&self, kind: Anomaly) -> bool {
        self.anomalies.iter().all(|anomaly| anomaly.kind != kind)
    }

    fn record_anomaly(&mut self, kind: Anomaly, txn: u32, other: u32, key: u32, datum: Datum) {
        if self.is_new_anomaly_kind(kind) {
            self.anomalies.push(NonCycleAnomaly {
                kind,
                txn,
                other,
                key,
                datum,
                is_missing: false,
            });
        }
    }

    /// Records an anomaly in the element at index `length` of the longest list that was read from
    /// `key`.
    fn record_list_anomaly(
        &mut self,
        kind: Anomaly,
        other: u32,
        key: u32,
        length: usize,
        datum: Datum,
    ) {
        if self.is_new_anomaly_kind(kind) {
            let reader = self.first_reader_of_longer_list(key, length);
            self.record_anomaly(kind, reader, other, key, datum);
        }
    }

    fn writer_of(&self, key: u32, write: u32) -> u32 {
        self.history.written.of_key(key)[write as usize].txn
    }

    /// Returns the first transaction that read more than `length` elements of the list `key`.
    fn first_reader_of_longer_list(&self, key: u32, length: usize) -> u32 {
        let saw =
            |op: &Op| op.key == key && op.kind == OpKind::ReadList && op.datum as usize > length;
        let txns = 0..self.history.txns.len() as u32;
        txns.into_iter().find(|txn| self.history.ops_of(*txn).iter().any(saw)).unwrap_or(0)
    }

    /// Derives each key's write order from the longest list that was read from it, and checks the
    /// list reads that are not a prefix of that list.
    fn resolve_list_reads(&mut self) {
        let history = self.history;
        for key in 0..history.keys.len() as u32 {
            let elements = &history.lists[key as usize].elements;
            let mut ordered_writes = Vec::with_capacity(elements.len());
            let writes = history.written.of_key(key);
            for (length, datum) in elements.iter().enumerate() {
                let Some(position) = history.written.find(key, *datum) else {
                    self.record_list_anomaly(Anomaly::ThinAirRead, NONE, key, length, *datum);
                    break;
                };
                let write = &writes[position as usize];
                if write.has_failed() && !self.is_dirty {
                    let is_followed = length + 1 < elements.len();
                    let kind =
                        if is_followed { Anomaly::DirtyUpdate } else { Anomaly::AbortedRead };
                    self.record_list_anomaly(kind, write.txn, key, length, *datum);
                }
                let is_certain = history.txns[write.txn as usize].outcome == Outcome::Ok;
                if !self.is_dirty || is_certain {
                    self.observed[write.txn as usize] = true;
                    ordered_writes.push(position);
                }
            }
            let mut sorted = ordered_writes.clone();
            sorted.sort_unstable();
            if let Some(twice) = sorted.windows(2).find(|pair| pair[0] == pair[1]) {
                let write = writes[twice[0] as usize];
                let (length, datum) = (elements.len() - 1, write.datum);
                self.record_list_anomaly(Anomaly::DuplicateElement, write.txn, key, length, datum);
                ordered_writes.clear();
            }
            if ordered_writes.is_empty() {
                ordered_writes =
                    reported_versions::writes_in_version_order(history, key).unwrap_or_default();
            }
            self.ordered_writes.push(ordered_writes);
        }
        for txn in 0..history.txns.len() as u32 {
            let is_divergent = |op: &&Op| op.kind == OpKind::ReadDivergent;
            for op in history.ops_of(txn).iter().filter(is_divergent) {
                self.check_divergent_list(txn, *op);
            }
        }
    }

    /// Records the anomaly in a list read that is not a prefix of the key's longest read, or that
    /// lacks the reading transaction's own appends.
    fn check_divergent_list(&mut self, txn: u32, op: Op) {
        let history = self.history;
        let elements = &history.divergent_lists[op.datum as usize];
        if self.is_dirty {
            // This read and the longest read disagree on the order of the appends. Either may be
            // right, so treat the order as unknown.
            self.ordered_writes[op.key as usize].clear();
        }
        let before = history.ops_of(txn).iter().take_while(|other| **other != op);
        let own: Vec<Datum> = before
            .filter(|other| other.key == op.key && other.kind == OpKind::Append)
            .map(|append| append.datum)
            .collect();
        let writes = history.written.of_key(op.key);
        for (position, datum) in elements.iter().enumerate() {
            let Some(write) = history.written.find(op.key, *datum) else {
                return self.record_anomaly(Anomaly::ThinAirRead, txn, NONE, op.key, *datum);
            };
            let writer = writes[write as usize].txn;
            if elements[..position].contains(datum) {
                return self.record_anomaly(Anomaly::DuplicateElement, txn, writer, op.key, *datum);
            }
            if writer == txn && !own.contains(datum) {
                return self.record_anomaly(Anomaly::FutureRead, txn, NONE, op.key, *datum);
            }
        }
        if !elements.ends_with(&own) {
            return self.record_anomaly(Anomaly::Internal, txn, NONE, op.key, own[0]);
        }
        if self.is_new_anomaly_kind(Anomaly::IncompatibleOrder)
            && self.is_new_anomaly_kind(Anomaly::LostAppend)
        {
            self.record_divergence(txn, op.key, elements);
        }
    }

    /// Records an anomaly at the first position where the list `elements` differs from the longest
    /// read of `key`. If one list lacks an element, the anomaly names that element and its writer.
    /// Otherwise it names the two readers, which saw different orders.
    fn record_divergence(&mut self, txn: u32, key: u32, elements: &[Datum]) {
        let history = self.history;
        let longest = &history.lists[key as usize].elements;
        let place = longest.iter().zip(elements).take_while(|(one, other)| one == other).count();
        let longer = self.first_reader_of_longer_list(key, place);
        let lacks = |reader: u32, list: &[Datum], other: &[Datum]| {
            let missing = other.get(place).filter(|missing| !list.contains(missing))?;
            let write = history.written.find(key, *missing)?;
            Some((reader, self.writer_of(key, write), *missing))
        };
        let lacking = [lacks(txn, elements, longest), lacks(longer, longest, elements)];
        // A read must contain an element only if the append completed before the read was invoked.
        // Otherwise the read may simply have come first.
        let is_missing = |(reader, writer, _): &(u32, u32, Datum)| {
            history.txns[*writer as usize].ret < history.txns[*reader as usize].call
        };
        let is_lost = |lack: &(u32, u32, Datum)| {
            let is_certain = history.txns[lack.1 as usize].outcome == Outcome::Ok;
            is_certain && is_missing(lack) && !self.is_element_in_later_read(lack.0, key, lack.2)
        };
        let mut lacking = lacking.into_iter().flatten();
        let lost = lacking.clone().find(is_lost);
        let kind = if lost.is_some() { Anomaly::LostAppend } else { Anomaly::IncompatibleOrder };
        let missing = lost.or_else(|| lacking.clone().find(is_missing)).or_else(|| lacking.next());
        // If neither list lacks an element, they differ in order: the longest list has this element
        // at a later position.
        let element = elements.get(place).copied().unwrap_or_default();
        let later = longest.iter().position(|other| *other == element).unwrap_or(place);
        let ordered_writes = (txn, self.first_reader_of_longer_list(key, later), element);
        let is_missing = missing.is_some();
        let (txn, other, datum) = missing.unwrap_or(ordered_writes);
        self.anomalies.push(NonCycleAnomaly { kind, txn, other, key, datum, is_missing });
    }

    /// Returns whether `element` appears in a read of `key` that was invoked after `txn` completed.
    fn is_element_in_later_read(&self, txn: u32, key: u32, element: Datum) -> bool {
        let history = self.history;
        let end = history.txns[txn as usize].ret;
        let longest = &history.lists[key as usize].elements;
        let place = longest.iter().position(|other| *other == element);
        let has = |op: &Op| match op.kind {
            OpKind::ReadList => place.is_some_and(|place| op.datum as usize > place),
            OpKind::ReadDivergent => history.divergent_lists[op.datum as usize].contains(&element),
            _ => false,
        };
        let is_later = |txn: &u32| {
            let txn = &history.txns[*txn as usize];
            txn.call > end && txn.outcome == Outcome::Ok
        };
        let later = (0..history.txns.len() as u32).filter(is_later);
        later.into_iter().any(|txn| history.ops_of(txn).iter().any(|op| op.key == key && has(op)))
    }

    /// Matches each read of a committed transaction with the write that it returned.
    fn resolve_reads(&mut self, mode: ReadMode, assumed: Option<&Assumptions>) {
        let history = self.history;
        let keys = history.keys.len();
        // For each key, the current transaction's last write, and its last read of a value that it
        // did not write itself.
        let mut own = vec![(NONE, 0); keys];
        let mut last = vec![(NONE, 0); keys];
        for txn in 0..history.txns.len() as u32 {
            if history.txns[txn as usize].outcome != Outcome::Ok {
                continue;
            }
            let (mut sequence, mut has_repeated_read) = (Vec::new(), false);
            for op in history.ops_of(txn) {
                let Some((op, is_loose)) =
                    self.as_plain_operation(*op, sequence.len(), mode, assumed)
                else {
                    continue;
                };
                let key = op.key as usize;
                let written = Some(own[key]).filter(|own| own.0 == txn).map(|own| own.1);
                let write = match op.kind {
                    OpKind::Write | OpKind::Append | OpKind::Add => {
                        own[key] = (txn, op.datum);
                        continue;
                    }
                    OpKind::ReadUnknown
                    | OpKind::ReadPredicate
                    | OpKind::ReadKey
                    | OpKind::ReadDivergent => continue,
                    OpKind::Read | OpKind::ReadInitial if written.is_some() => {
                        let datum = written.unwrap_or_default();
                        if op.kind == OpKind::ReadInitial || datum != op.datum {
                            self.record_anomaly(Anomaly::Internal, txn, NONE, op.key, datum);
                        }
                        continue;
                    }
                    OpKind::ReadInitial => NONE,
                    OpKind::ReadList if op.datum == 0 => NONE,
                    OpKind::ReadList => match self.ordered_writes[key].get(op.datum as usize - 1) {
                        Some(write) => *write,
                        None => continue,
                    },
                    OpKind::Read => match history.written.find_for(txn, op.key, op.datum) {
                        Some(write) => write,
                        None => {
                            self.record_anomaly(Anomaly::ThinAirRead, txn, NONE, op.key, op.datum);
                            continue;
                        }
                    },
                };
                if write != NONE && !self.check_read_source(txn, op.key, write) {
                    self.check_own_later_appends(txn, op);
                    continue;
                }
                let seen = ExternalRead { txn, key: op.key, write };
                if is_loose {
                    self.loose.push(seen);
                    continue;
                }
                sequence.push(seen);
                if last[key] == (txn, write) {
                    has_repeated_read = true;
                    continue;
                }
                if last[key].0 == txn {
                    let other =
                        self.writer_of(op.key, if write == NONE { last[key].1 } else { write });
                    self.record_anomaly(Anomaly::NonRepeatableRead, txn, other, op.key, op.datum);
                }
                last[key] = (txn, write);
                self.seen.push(seen);
            }
            if has_repeated_read {
                self.repeated.push(sequence);
            }
        }
    }

    /// Replaces a [`KeyRead`] by a plain read of its version, and returns whether it implies no
    /// anti-dependency. Returns `None` if it has no single version. Other operations are unchanged.
    /// `position` is the number of plain reads before it in its transaction.
    fn as_plain_operation(
        &mut self,
        op: Op,
        position: usize,
        mode: ReadMode,
        assumed: Option<&Assumptions>,
    ) -> Option<(Op, bool)> {
        if op.kind != OpKind::ReadKey {
            return Some((op, false));
        }
        let read = &self.history.key_reads[op.datum as usize];
        let is_loose = !mode.has_anti_dependencies(read);
        let id = op.datum as u32;
        let source = assumed.and_then(|assumed| assumed.get(&id)).unwrap_or(&read.source);
        let (anomaly, datum) = match *source {
            Source::Initial => return Some((Op { kind: OpKind::ReadInitial, ..op }, is_loose)),
            Source::Write(datum) => {
                return Some((Op { kind: OpKind::Read, datum, ..op }, is_loose));
            }
            Source::Several => {
                // A loose read that the initial state explains constrains nothing.
                let is_free =
                    is_loose && read.is_explained_by(self.history, &self.history.initial(op.key));
                if assumed.is_none() && !is_free {
                    let position = position as u32;
                    self.ambiguous.push(AmbiguousRead { node: read.txn, id, position, is_loose });
                }
                return None;
            }
            Source::BeforeInit => (Anomaly::StaleRead, *self.history.initial.get(&op.key)?),
            Source::Mismatch(datum) => (Anomaly::ThinAirRead, datum),
        };
        self.record_anomaly(anomaly, read.txn, NONE, op.key, datum);
        None
    }

    /// Returns whether `txn` may read the write at `position`: that write must be the final write
    /// to `key` of another transaction, which did not abort. Otherwise records an anomaly.
    fn check_read_source(&mut self, txn: u32, key: u32, position: u32) -> bool {
        let write: IndexedWrite = self.history.written.of_key(key)[position as usize];
        self.observed[write.txn as usize] = true;
        let kind = if write.txn == txn {
            Anomaly::FutureRead
        } else if write.has_failed() {
            Anomaly::AbortedRead
        } else if !write.is_final_write() {
            Anomaly::IntermediateRead
        } else {
            return true;
        };
        self.record_anomaly(kind, txn, write.txn, key, write.datum);
        false
    }

    /// Records a future read if `read` returned a list with an element that `txn` appends later.
    /// This is needed only for a dirty read, which has no version to show that.
    fn check_own_later_appends(&mut self, txn: u32, read: Op) {
        let length = if read.kind == OpKind::ReadList { read.datum as usize } else { 0 };
        let writes = self.history.written.of_key(read.key);
        let seen = self.ordered_writes[read.key as usize][..length].iter();
        if let Some(own) = seen.map(|write| writes[*write as usize]).find(|write| write.txn == txn)
        {
            self.record_anomaly(Anomaly::FutureRead, txn, NONE, read.key, own.datum);
        }
    }

    /// Assigns numbers to the transactions that took effect and to their versions, and builds the
    /// index.
    fn build(mut self) -> IndexedHistory<'a> {
        let history = self.history;
        let took_effect = |txn: u32| match history.txns[txn as usize].outcome {
            Outcome::Ok => true,
            Outcome::Info => !self.is_dirty && self.observed[txn as usize],
            Outcome::Fail => false,
        };
        let txns: Vec<u32> =
            (0..history.txns.len() as u32).filter(|txn| took_effect(*txn)).collect();
        let mut node = vec![NONE; history.txns.len()];
        for (id, txn) in txns.iter().enumerate() {
            node[*txn as usize] = id as u32;
        }
        let mut versions = VersionsBuilder::new(history, node);
        for key in 0..history.keys.len() as u32 {
            versions.add_versions_of_key(
                key,
                &self.ordered_writes[key as usize],
                &mut self.anomalies,
            );
        }
        versions.first.push(versions.key.len() as u32);
        let VersionsBuilder { node, first, known, key, writer, of_write, .. } = versions;
        for read in &mut self.ambiguous {
            read.node = node[read.node as usize];
        }
        let pair = |seen: &ExternalRead| {
            let version = match seen.write {
                NONE => first[seen.key as usize],
                write => of_write[(history.written.first_index_of(seen.key) + write) as usize],
            };
            (node[seen.txn as usize], version)
        };
        let sequence = |seen: &Vec<ExternalRead>| {
            (node[seen[0].txn as usize], seen.iter().map(|seen| pair(seen).1).collect())
        };
        let repeated = self.repeated.iter().map(sequence).collect();
        // Skip a read if the write that it returned was not assigned a version. That happens only
        // if the writes of several transactions are interleaved (a dirty write).
        let seen = self.seen.iter().map(pair).filter(|(_, version)| *version != NONE);
        let written = (0..).zip(&writer).filter(|(_, node)| **node != NONE);
        IndexedHistory {
            history,
            reads: JaggedArray::new(txns.len(), seen.clone()),
            loose_reads: self.loose.iter().map(pair).filter(|it| it.1 != NONE).collect(),
            writes: JaggedArray::new(txns.len(), written.map(|(version, node)| (*node, version))),
            readers: JaggedArray::new(writer.len(), seen.map(|(node, version)| (version, node))),
            ambiguous_reads: self.ambiguous,
            txns,
            first,
            known,
            key,
            writer,
            repeated,
            anomalies: self.anomalies,
        }
    }
}
