//! The facts that a history establishes directly: the version that each read returned, and the
//! known part of the version order.
//!
//! A version is the final value that one transaction writes to a key. For a list, the longest read
//! gives the version order. For a register, only the initial version's position is known, unless
//! the store reported version numbers for all writes.

use rustc_hash::FxHashMap;

use super::Anomaly;
use super::history::{Datum, History, Op, OpKind};
use super::table::Table;
use super::versions;
use super::written::Write;
use crate::history::Outcome;

pub(super) const NONE: u32 = u32::MAX;

/// An anomaly that is detected without building a dependency graph.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Flaw {
    pub(super) kind: Anomaly,
    /// The transaction that performed the read, or whose writes were interleaved.
    pub(super) txn: u32,
    /// The other transaction involved, usually the writer, or [`NONE`].
    pub(super) other: u32,
    pub(super) key: u32,
    pub(super) datum: Datum,
    /// Whether `datum` is an element that one list lacks and another contains.
    pub(super) is_missing: bool,
}

/// Indexed reads and versions. The transactions that took effect are the nodes, numbered from 0.
#[derive(Debug)]
pub(super) struct Facts<'a> {
    pub(super) history: &'a History,
    /// The transaction of each node.
    pub(super) txns: Vec<u32>,
    /// The initial version of each key. Key `k` has the versions `first[k]..first[k + 1]`.
    pub(super) first: Vec<u32>,
    /// For each key, the number of leading versions whose order is known. They are numbered in that
    /// order.
    pub(super) known: Vec<u32>,
    /// The key of each version.
    pub(super) key: Vec<u32>,
    /// The node that wrote each version; [`NONE`] for initial versions.
    pub(super) writer: Vec<u32>,
    /// The versions that each node read externally (not its own writes), in program order.
    pub(super) reads: Table<u32>,
    /// The versions that each node wrote.
    pub(super) writes: Table<u32>,
    /// The nodes that read each version.
    pub(super) readers: Table<u32>,
    /// The full read sequence of each node that read the same version more than once.
    pub(super) repeated: FxHashMap<u32, Vec<u32>>,
    /// The anomalies found while collecting the facts.
    pub(super) flaws: Vec<Flaw>,
}

/// An external read: of another transaction's write, or of the initial state.
#[derive(Clone, Copy)]
struct ExternalRead {
    txn: u32,
    key: u32,
    /// Position among the writes to the key, or [`NONE`] for the initial state.
    write: u32,
}

impl<'a> Facts<'a> {
    /// Collects the facts of `history`.
    ///
    /// If `is_dirty`, only the writes of committed transactions count, and reads are ignored. This
    /// is for read uncommitted, where reads may observe aborted or unfinished transactions.
    pub(super) fn new(history: &'a History, is_dirty: bool) -> Self {
        let mut builder = FactsBuilder {
            history,
            is_dirty,
            ordered_writes: Vec::new(),
            flaws: Vec::new(),
            seen: Vec::new(),
            repeated: Vec::new(),
            observed: vec![false; history.txns.len()],
        };
        builder.resolve_lists();
        if !is_dirty {
            builder.resolve_reads();
        }
        let mut facts = builder.finish();
        facts.find_future_reads();
        facts
    }

    /// Records the first read of a version that is no older than the reader's own later write to
    /// the same key.
    fn find_future_reads(&mut self) {
        let mut own = vec![(NONE, NONE); self.known.len()];
        for txn in 0..self.nodes() as u32 {
            for version in self.writes.row(txn) {
                own[self.key[*version as usize] as usize] = (txn, *version);
            }
            for read in self.reads.row(txn) {
                let key = self.key[*read as usize];
                let (writer, version) = own[key as usize];
                if writer == txn && version <= *read && self.known[key as usize] > 1 {
                    self.flaws.push(self.future_read(txn, *read));
                    return;
                }
            }
        }
    }

    /// Returns the flaw for a read of `version` by `node`, whose own write is no newer.
    fn future_read(&self, node: u32, version: u32) -> Flaw {
        let history = self.history;
        let (txn, key) = (self.txns[node as usize], self.key[version as usize]);
        let writes = history.ops_of(txn).iter().filter(|op| op.key == key && op.kind.is_write());
        let own: Vec<Datum> = writes.map(|op| op.datum).collect();
        // A list read contains the reader's own element. A versioned register read returns only the
        // newer write of another transaction.
        let (other, datum) =
            match history.lists[key as usize].elements.iter().find(|it| own.contains(it)) {
                Some(element) => (NONE, *element),
                None => {
                    let writer = self.txns[self.writer[version as usize] as usize];
                    (writer, own.last().copied().unwrap_or_default())
                }
            };
        Flaw { kind: Anomaly::FutureRead, txn, other, key, datum, is_missing: false }
    }

    /// Returns whether every version that was read has a known position in the version order.
    pub(super) fn has_known_order(&self) -> bool {
        (0..self.keys()).all(|key| {
            let unordered = self.versions(key).skip(self.known[key as usize] as usize);
            unordered.into_iter().all(|version| self.readers.row(version).is_empty())
        })
    }

    /// Returns the facts restricted to `nodes`. A read of an omitted version becomes a read of the
    /// latest remaining version before it. Requires [`has_known_order`](Self::has_known_order).
    pub(super) fn restricted_to(&self, nodes: &[u32]) -> Self {
        let mut position = vec![NONE; self.nodes()];
        for (new, old) in (0..).zip(nodes) {
            position[*old as usize] = new;
        }
        let mut subset = Facts {
            history: self.history,
            txns: nodes.iter().map(|node| self.txns[*node as usize]).collect(),
            first: Vec::new(),
            known: Vec::new(),
            key: Vec::new(),
            writer: Vec::new(),
            reads: Table::default(),
            writes: Table::default(),
            readers: Table::default(),
            repeated: FxHashMap::default(),
            flaws: Vec::new(),
        };
        let mut reads = Vec::new();
        for key in 0..self.keys() {
            let first = subset.key.len() as u32;
            subset.first.push(first);
            let known_end = self.first[key as usize] + self.known[key as usize];
            let mut known = 0;
            for version in self.versions(key) {
                let writer = self.writer[version as usize];
                let writer = if writer == NONE { NONE } else { position[writer as usize] };
                if version == self.first[key as usize] || writer != NONE {
                    subset.key.push(key);
                    subset.writer.push(writer);
                    known += u32::from(version < known_end);
                }
                let last = subset.key.len() as u32 - 1;
                let readers = self.readers.row(version).iter().map(|node| position[*node as usize]);
                reads.extend(readers.filter(|node| *node != NONE).map(|node| (node, last)));
            }
            subset.known.push(known);
        }
        subset.first.push(subset.key.len() as u32);
        let written = (0..).zip(&subset.writer).filter(|(_, node)| **node != NONE);
        subset.writes = Table::new(nodes.len(), written.map(|(version, node)| (*node, version)));
        subset.readers =
            Table::new(subset.key.len(), reads.iter().map(|(node, version)| (*version, *node)));
        subset.reads = Table::new(nodes.len(), reads.into_iter());
        subset
    }

    pub(super) fn nodes(&self) -> usize {
        self.txns.len()
    }

    pub(super) fn versions(&self, key: u32) -> std::ops::Range<u32> {
        self.first[key as usize]..self.first[key as usize + 1]
    }

    pub(super) fn keys(&self) -> u32 {
        self.known.len() as u32
    }

    /// Returns the external reads of `node` in program order, including repeated reads.
    pub(super) fn sequence(&self, node: u32) -> &[u32] {
        self.repeated.get(&node).map_or_else(|| self.reads.row(node), Vec::as_slice)
    }

    /// Returns whether `earlier` is known to precede `later`. Both must be versions of the same
    /// key.
    pub(super) fn precedes(&self, earlier: u32, later: u32) -> bool {
        let key = self.key[earlier as usize];
        let known_end = self.first[key as usize] + self.known[key as usize];
        earlier < later && earlier < known_end
    }

    /// Returns the invocation rank of `node`.
    pub(super) fn call(&self, node: u32) -> u32 {
        self.history.txns[self.txns[node as usize] as usize].call
    }

    /// Returns the completion rank of `node`, or [`NEVER`](super::history::NEVER) if it is
    /// indeterminate.
    pub(super) fn ret(&self, node: u32) -> u32 {
        self.history.txns[self.txns[node as usize] as usize].ret
    }

    /// Returns the size of the history for a [`Budget`](crate::linearizability::Budget): nodes, reads and writes.
    pub(super) fn size(&self) -> usize {
        self.nodes() + self.reads.len() + self.writes.len()
    }

    pub(super) fn session(&self, node: u32) -> u32 {
        self.history.txns[self.txns[node as usize] as usize].process
    }
}

struct FactsBuilder<'a> {
    history: &'a History,
    is_dirty: bool,
    /// For each key, the elements of its longest read, as positions among the writes to the key.
    ordered_writes: Vec<Vec<u32>>,
    flaws: Vec<Flaw>,
    seen: Vec<ExternalRead>,
    /// The full read sequences of transactions that read the same version more than once.
    repeated: Vec<Vec<ExternalRead>>,
    /// For each transaction, whether some read observed one of its writes.
    observed: Vec<bool>,
}

impl<'a> FactsBuilder<'a> {
    /// Returns whether no flaw of this kind has been recorded yet. One of each kind is enough.
    fn is_new(&self, kind: Anomaly) -> bool {
        self.flaws.iter().all(|flaw| flaw.kind != kind)
    }

    fn flaw(&mut self, kind: Anomaly, txn: u32, other: u32, key: u32, datum: Datum) {
        if self.is_new(kind) {
            self.flaws.push(Flaw { kind, txn, other, key, datum, is_missing: false });
        }
    }

    /// Records a flaw at position `length` of the longest read of `key`.
    fn list_flaw(&mut self, kind: Anomaly, other: u32, key: u32, length: usize, datum: Datum) {
        if self.is_new(kind) {
            let reader = self.reader(key, length);
            self.flaw(kind, reader, other, key, datum);
        }
    }

    fn writer(&self, key: u32, write: u32) -> u32 {
        self.history.written.of_key(key)[write as usize].txn
    }

    /// Returns the first transaction that read more than `length` elements of the list `key`.
    fn reader(&self, key: u32, length: usize) -> u32 {
        let saw =
            |op: &Op| op.key == key && op.kind == OpKind::ReadList && op.datum as usize > length;
        let txns = 0..self.history.txns.len() as u32;
        txns.into_iter().find(|txn| self.history.ops_of(*txn).iter().any(saw)).unwrap_or(0)
    }

    /// Resolves the elements of each key's longest read to their writes, and checks the other list
    /// reads.
    fn resolve_lists(&mut self) {
        let history = self.history;
        for key in 0..history.keys.len() as u32 {
            let elements = &history.lists[key as usize].elements;
            let mut ordered_writes = Vec::with_capacity(elements.len());
            let writes = history.written.of_key(key);
            for (length, datum) in elements.iter().enumerate() {
                let Some(position) = history.written.find(key, *datum) else {
                    self.list_flaw(Anomaly::ThinAirRead, NONE, key, length, *datum);
                    break;
                };
                let write = &writes[position as usize];
                if write.has_failed() && !self.is_dirty {
                    let is_followed = length + 1 < elements.len();
                    let kind =
                        if is_followed { Anomaly::DirtyUpdate } else { Anomaly::AbortedRead };
                    self.list_flaw(kind, write.txn, key, length, *datum);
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
                self.list_flaw(Anomaly::DuplicateElement, write.txn, key, length, datum);
                ordered_writes.clear();
            }
            if ordered_writes.is_empty() {
                ordered_writes = versions::order(history, key).unwrap_or_default();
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

    /// Classifies a list read that is not a prefix of the longest read, or lacks its own appends.
    fn check_divergent_list(&mut self, txn: u32, op: Op) {
        let history = self.history;
        let elements = &history.divergent_lists[op.datum as usize];
        if self.is_dirty {
            // Either of the two orders may be the real one, so assume neither.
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
                return self.flaw(Anomaly::ThinAirRead, txn, NONE, op.key, *datum);
            };
            let writer = writes[write as usize].txn;
            if elements[..position].contains(datum) {
                return self.flaw(Anomaly::DuplicateElement, txn, writer, op.key, *datum);
            }
            if writer == txn && !own.contains(datum) {
                return self.flaw(Anomaly::FutureRead, txn, NONE, op.key, *datum);
            }
        }
        if !elements.ends_with(&own) {
            return self.flaw(Anomaly::Internal, txn, NONE, op.key, own[0]);
        }
        if self.is_new(Anomaly::IncompatibleOrder) && self.is_new(Anomaly::LostAppend) {
            self.record_divergence(txn, op.key, elements);
        }
    }

    /// Records a flaw at the first position where `elements` differs from the longest read of
    /// `key`: either an element that one list lacks, with its writer, or two readers that saw
    /// different orders.
    fn record_divergence(&mut self, txn: u32, key: u32, elements: &[Datum]) {
        let history = self.history;
        let longest = &history.lists[key as usize].elements;
        let place = longest.iter().zip(elements).take_while(|(one, other)| one == other).count();
        let longer = self.reader(key, place);
        let lacks = |reader: u32, list: &[Datum], other: &[Datum]| {
            let missing = other.get(place).filter(|missing| !list.contains(missing))?;
            let write = history.written.find(key, *missing)?;
            Some((reader, self.writer(key, write), *missing))
        };
        let lacking = [lacks(txn, elements, longest), lacks(longer, longest, elements)];
        // An element is only missing if it was appended before the read was invoked. Otherwise the
        // list may just be older.
        let is_missing = |(reader, writer, _): &(u32, u32, Datum)| {
            history.txns[*writer as usize].ret < history.txns[*reader as usize].call
        };
        let is_lost = |lack: &(u32, u32, Datum)| {
            let is_certain = history.txns[lack.1 as usize].outcome == Outcome::Ok;
            is_certain && is_missing(lack) && !self.is_seen_after(lack.0, key, lack.2)
        };
        let mut lacking = lacking.into_iter().flatten();
        let lost = lacking.clone().find(is_lost);
        let kind = if lost.is_some() { Anomaly::LostAppend } else { Anomaly::IncompatibleOrder };
        let missing = lost.or_else(|| lacking.clone().find(is_missing)).or_else(|| lacking.next());
        // Both lists contain the element, and the longest has it at a later position.
        let element = elements.get(place).copied().unwrap_or_default();
        let later = longest.iter().position(|other| *other == element).unwrap_or(place);
        let ordered_writes = (txn, self.reader(key, later), element);
        let is_missing = missing.is_some();
        let (txn, other, datum) = missing.unwrap_or(ordered_writes);
        self.flaws.push(Flaw { kind, txn, other, key, datum, is_missing });
    }

    /// Returns whether a transaction invoked after `txn` completed read a list that contains
    /// `element`.
    fn is_seen_after(&self, txn: u32, key: u32, element: Datum) -> bool {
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

    /// Resolves the reads of committed transactions to their writes.
    fn resolve_reads(&mut self) {
        let history = self.history;
        let keys = history.keys.len();
        // For each key, the current transaction's last write and last external read.
        let mut own = vec![(NONE, 0); keys];
        let mut last = vec![(NONE, 0); keys];
        for txn in 0..history.txns.len() as u32 {
            if history.txns[txn as usize].outcome != Outcome::Ok {
                continue;
            }
            let (mut sequence, mut has_repeated_read) = (Vec::new(), false);
            for op in history.ops_of(txn) {
                let key = op.key as usize;
                let written = Some(own[key]).filter(|own| own.0 == txn).map(|own| own.1);
                let write = match op.kind {
                    OpKind::Write | OpKind::Append | OpKind::Add => {
                        own[key] = (txn, op.datum);
                        continue;
                    }
                    OpKind::ReadUnknown | OpKind::ReadPredicate | OpKind::ReadDivergent => continue,
                    OpKind::Read | OpKind::ReadInitial if written.is_some() => {
                        let datum = written.unwrap_or_default();
                        if op.kind == OpKind::ReadInitial || datum != op.datum {
                            self.flaw(Anomaly::Internal, txn, NONE, op.key, datum);
                        }
                        continue;
                    }
                    OpKind::ReadInitial => NONE,
                    OpKind::ReadList if op.datum == 0 => NONE,
                    OpKind::ReadList => match self.ordered_writes[key].get(op.datum as usize - 1) {
                        Some(write) => *write,
                        None => continue,
                    },
                    OpKind::Read => match history.written.find(op.key, op.datum) {
                        Some(write) => write,
                        None => {
                            self.flaw(Anomaly::ThinAirRead, txn, NONE, op.key, op.datum);
                            continue;
                        }
                    },
                };
                if write != NONE && !self.check_read(txn, op.key, write) {
                    continue;
                }
                let seen = ExternalRead { txn, key: op.key, write };
                sequence.push(seen);
                if last[key] == (txn, write) {
                    has_repeated_read = true;
                    continue;
                }
                if last[key].0 == txn {
                    let other =
                        self.writer(op.key, if write == NONE { last[key].1 } else { write });
                    self.flaw(Anomaly::NonRepeatableRead, txn, other, op.key, op.datum);
                }
                last[key] = (txn, write);
                self.seen.push(seen);
            }
            if has_repeated_read {
                self.repeated.push(sequence);
            }
        }
    }

    /// Returns whether a read observed the final write of another transaction that did not abort.
    /// Records a flaw if not.
    fn check_read(&mut self, txn: u32, key: u32, position: u32) -> bool {
        let write: Write = self.history.written.of_key(key)[position as usize];
        self.observed[write.txn as usize] = true;
        let kind = if write.txn == txn {
            Anomaly::FutureRead
        } else if write.has_failed() {
            Anomaly::AbortedRead
        } else if !write.is_last() {
            Anomaly::IntermediateRead
        } else {
            return true;
        };
        self.flaw(kind, txn, write.txn, key, write.datum);
        false
    }

    /// Numbers the nodes and versions, and builds the tables.
    fn finish(mut self) -> Facts<'a> {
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
            versions.add_key(key, &self.ordered_writes[key as usize], &mut self.flaws);
        }
        versions.first.push(versions.key.len() as u32);
        let VersionsBuilder { node, first, known, key, writer, of_write, .. } = versions;
        let pair = |seen: &ExternalRead| {
            let version = match seen.write {
                NONE => first[seen.key as usize],
                write => of_write[(history.written.start(seen.key) + write) as usize],
            };
            (node[seen.txn as usize], version)
        };
        let sequence = |seen: &Vec<ExternalRead>| {
            (node[seen[0].txn as usize], seen.iter().map(|seen| pair(seen).1).collect())
        };
        let repeated = self.repeated.iter().map(sequence).collect();
        // Skip reads without a version, which occur when a transaction's writes are interleaved.
        let seen = self.seen.iter().map(pair).filter(|(_, version)| *version != NONE);
        let written = (0..).zip(&writer).filter(|(_, node)| **node != NONE);
        Facts {
            history,
            reads: Table::new(txns.len(), seen.clone()),
            writes: Table::new(txns.len(), written.map(|(version, node)| (*node, version))),
            readers: Table::new(writer.len(), seen.map(|(node, version)| (version, node))),
            txns,
            first,
            known,
            key,
            writer,
            repeated,
            flaws: self.flaws,
        }
    }
}

/// Builder for the version tables of [`Facts`].
struct VersionsBuilder<'a> {
    history: &'a History,
    node: Vec<u32>,
    first: Vec<u32>,
    known: Vec<u32>,
    key: Vec<u32>,
    writer: Vec<u32>,
    /// The version that each write belongs to, indexed by the write's position among all writes.
    of_write: Vec<u32>,
    /// For each node, the last key for which it has a version.
    has_version: Vec<u32>,
}

impl<'a> VersionsBuilder<'a> {
    fn new(history: &'a History, node: Vec<u32>) -> Self {
        VersionsBuilder {
            history,
            first: Vec::with_capacity(history.keys.len() + 1),
            known: Vec::with_capacity(history.keys.len()),
            key: Vec::new(),
            writer: Vec::new(),
            of_write: vec![NONE; history.written.len()],
            has_version: vec![NONE; node.len()],
            node,
        }
    }

    fn add(&mut self, key: u32, txn: u32) {
        self.key.push(key);
        self.writer.push(self.node.get(txn as usize).copied().unwrap_or(NONE));
        if let Some(last) = self.has_version.get_mut(txn as usize) {
            *last = key;
        }
    }

    /// Adds the versions of `key`: the initial one, then those whose order is known, then the rest.
    fn add_key(&mut self, key: u32, ordered_writes: &[u32], flaws: &mut Vec<Flaw>) {
        let first = self.key.len() as u32;
        self.first.push(first);
        self.add(key, NONE);
        let writes = self.history.written.of_key(key);
        let start = self.history.written.start(key);
        let mut before: Option<&Write> = None;
        for position in ordered_writes {
            let write = &writes[*position as usize];
            if self.node[write.txn as usize] == NONE {
                continue;
            }
            let continues = before.filter(|before| before.txn == write.txn);
            let is_interleaved = match (continues, before) {
                (Some(before), _) => write.ordinal() != before.ordinal() + 1,
                (None, Some(before)) => {
                    !before.is_last()
                        || write.ordinal() != 0
                        || self.has_version[write.txn as usize] == key
                }
                (None, None) => write.ordinal() != 0,
            };
            if is_interleaved {
                let other = before.map_or(NONE, |before| before.txn);
                let datum = write.datum;
                let kind = Anomaly::DirtyWrite;
                flaws.push(Flaw { kind, txn: write.txn, other, key, datum, is_missing: false });
            }
            if continues.is_none() {
                self.add(key, write.txn);
            }
            self.of_write[(start + position) as usize] = self.key.len() as u32 - 1;
            before = Some(write);
        }
        self.known.push(self.key.len() as u32 - first);
        for (position, write) in (start..).zip(writes) {
            let is_new = self.has_version[write.txn as usize] != key;
            if write.is_last() && is_new && self.node[write.txn as usize] != NONE {
                self.of_write[position as usize] = self.key.len() as u32;
                self.add(key, write.txn);
            }
        }
    }
}
