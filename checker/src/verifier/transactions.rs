//! Verifies that an order of transactions satisfies an isolation level.
//!
//! The transactions are replayed, which gives each key a log of writes. A *version* is a length of
//! that log. From prefix consistency upwards, a read must return the latest version. At a weaker
//! level it may return an older one, unless a transaction that overwrote it is visible to the reader
//! (Biswas and Enea, OOPSLA 2019). Only such stale reads can take more than linear time.

use rustc_hash::{FxHashMap, FxHashSet};

use super::Accepted;
use crate::history::operation::Outcome;
use crate::history::value::Value;
use crate::transactions::input::history::{Datum, History, NEVER, Op, OpKind};
use crate::transactions::level::{Isolation, Level, Order};
use crate::transactions::report::Witness;

/// A transaction whose results or position contradict the order that is being verified.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("transaction {transaction} (line {line}): {what}")]
pub struct Contradiction {
    /// The index of the transaction in the history.
    pub transaction: usize,
    /// The line of the transaction.
    pub line: u32,
    /// A description of the problem.
    pub what: &'static str,
}

/// Checks that nothing in `history` contradicts the order and the isolation level of `witness`.
///
/// # Errors
///
/// Returns the first [`Contradiction`] found.
pub fn verify(history: &History, witness: &Witness) -> Result<(), Contradiction> {
    verify_within(history, witness, &|_| true).map(drop)
}

/// Like [`verify`], but accepts the order only if it is a complete proof. It is not at read
/// uncommitted, if it leaves open which version a stale read returned, or once `may_work` has refused
/// some units of the work on stale reads.
pub(crate) fn verify_within(
    history: &History,
    Witness { level, order }: &Witness,
    may_work: &dyn Fn(usize) -> bool,
) -> Result<Option<Accepted>, Contradiction> {
    let mut replay = Replay {
        history,
        level: *level,
        order,
        places: places_in_order(history, *level, order)?,
        keys: vec![Key::default(); history.keys.len()],
        versions_read: vec![0; history.operations()],
        has_guessed: false,
        is_complete: level.isolation != Isolation::ReadUncommitted,
        may_work,
    };
    replay.run()?;
    Ok(replay.is_complete.then_some(Accepted(())))
}

fn contradiction(history: &History, txn: u32, what: &'static str) -> Contradiction {
    let transaction = txn as usize;
    Contradiction { transaction, line: history.txns.get(transaction).map_or(0, |it| it.line), what }
}

/// The positions of a transaction in the order, which are [`NEVER`] if it did not take effect.
#[derive(Clone, Copy)]
struct Place {
    snapshot: u32,
    commit: u32,
    /// The previous committed transaction of the same session.
    previous: Option<u32>,
}

/// Locates each transaction, and checks that `order` has all committed ones and no aborted one.
fn places_in_order(
    history: &History,
    level: Level,
    order: &[u32],
) -> Result<Vec<Place>, Contradiction> {
    let has_snapshots =
        matches!(level.isolation, Isolation::PrefixConsistency | Isolation::SnapshotIsolation);
    let mut places = vec![Place { snapshot: NEVER, commit: NEVER, previous: None }; history.len()];
    for (position, &txn) in (0..).zip(order) {
        match places.get_mut(txn as usize) {
            Some(place) if place.snapshot == NEVER => {
                (place.snapshot, place.commit) = (position, position);
            }
            Some(place) if has_snapshots && place.commit == place.snapshot => {
                place.commit = position;
            }
            _ => return Err(contradiction(history, txn, "it is repeated, or not in the history")),
        }
    }
    let mut latest_of_session = vec![None; history.processes.len()];
    for ((txn, record), place) in (0..).zip(&history.txns).zip(&mut places) {
        let latest = &mut latest_of_session[record.process as usize];
        place.previous = *latest;
        match (record.outcome, place.commit != NEVER) {
            (Outcome::Ok, true) => *latest = Some(txn),
            (Outcome::Ok, false) => {
                return Err(contradiction(history, txn, "it committed, but is not in the order"));
            }
            (Outcome::Fail, true) => {
                return Err(contradiction(history, txn, "it aborted, but is in the order"));
            }
            _ => {}
        }
    }
    Ok(places)
}

#[derive(Clone, Copy)]
struct Write {
    txn: u32,
    datum: Datum,
}

/// The replayed state of one key.
#[derive(Clone, Default)]
struct Key {
    /// The committed writes or appends, in order.
    log: Vec<Write>,
    /// Number of entries at the start of `log` that equal those of the longest list that was read.
    matching_elements: usize,
    /// The latest write of a transaction that has taken its snapshot.
    uncommitted: Option<Write>,
}

struct Replay<'a> {
    history: &'a History,
    level: Level,
    order: &'a [u32],
    places: Vec<Place>,
    keys: Vec<Key>,
    /// For each operation that makes the writer of a version visible, that version. Otherwise 0.
    versions_read: Vec<u32>,
    /// Whether a read was given the latest of several versions that may explain it.
    has_guessed: bool,
    is_complete: bool,
    may_work: &'a dyn Fn(usize) -> bool,
}

impl Replay<'_> {
    fn run(&mut self) -> Result<(), Contradiction> {
        let history = self.history;
        let (mut latest_call, mut reported_versions) = (0, FxHashMap::default());
        for (position, &txn) in (0..).zip(self.order) {
            let (record, place) = (history.txns[txn as usize], self.places[txn as usize]);
            let rejected = |what| contradiction(history, txn, what);
            if position == place.snapshot {
                latest_call = record.call.max(latest_call);
                let is_early = place.previous.is_some_and(|own| self.commit_of(own) > position);
                if self.level.order != Order::Free && is_early {
                    return Err(rejected("it precedes an earlier transaction of its session"));
                }
                if record.outcome == Outcome::Ok
                    && self.level.isolation != Isolation::ReadUncommitted
                {
                    self.check_reads(txn).map_err(rejected)?;
                }
            }
            if position == place.commit {
                if self.level.order == Order::RealTime && record.ret < latest_call {
                    return Err(rejected("it follows a transaction that began after it completed"));
                }
                self.commit(txn, &mut reported_versions).map_err(rejected)?;
            }
        }
        Ok(())
    }

    fn commit_of(&self, txn: u32) -> u32 {
        self.places[txn as usize].commit
    }

    /// Adds the writes of `txn` to the logs. `reported` holds the version number that the store gave
    /// to the latest write of each key.
    fn commit(&mut self, txn: u32, reported: &mut FxHashMap<u32, i64>) -> Result<(), &'static str> {
        let history = self.history;
        for op in history.ops_of(txn).iter().filter(|op| op.kind.is_write()) {
            if self.level.isolation == Isolation::SnapshotIsolation
                && let Some(last) = self.keys[op.key as usize].log.last()
                && last.txn != txn
                && self.commit_of(last.txn) > self.places[txn as usize].snapshot
            {
                return Err("a concurrent transaction wrote the same key");
            }
            if let Some(&Some(number)) = history.versions.get(&(op.key, op.datum))
                && reported.insert(op.key, number) > Some(number)
            {
                return Err("its write follows one with a higher version number");
            }
            let key = &mut self.keys[op.key as usize];
            let expected = history.lists[op.key as usize].elements.get(key.log.len());
            if key.matching_elements == key.log.len()
                && expected.is_some_and(|element| history.data.are_equal(*element, op.datum))
            {
                key.matching_elements += 1;
            }
            key.log.push(Write { txn, datum: op.datum });
        }
        Ok(())
    }

    fn check_reads(&mut self, txn: u32) -> Result<(), &'static str> {
        let (history, isolation) = (self.history, self.level.isolation);
        let mut stale_reads = Vec::new();
        for (index, op) in (history.txns[txn as usize].first as usize..).zip(history.ops_of(txn)) {
            let key = &mut self.keys[op.key as usize];
            let latest = key.log.len();
            if op.kind.is_write() {
                key.uncommitted = Some(Write { txn, datum: op.datum });
                continue;
            }
            let Some(version) = self.version_read(txn, op)? else { continue };
            let key_read =
                (op.kind == OpKind::ReadKey).then(|| &history.key_reads[op.datum as usize]);
            let allows_phantoms =
                matches!(isolation, Isolation::ReadCommitted | Isolation::RepeatableRead);
            if allows_phantoms && key_read.is_some_and(|read| read.predicate.is_some()) {
                continue;
            }
            if version < latest && isolation >= Isolation::PrefixConsistency {
                return Err("it read a value that differs from its snapshot");
            }
            self.has_guessed |= key_read.is_some_and(|read| read.is_ambiguous());
            self.versions_read[index] = version as u32;
            stale_reads.extend((version < latest).then_some(index));
        }
        for read in stale_reads {
            match self.misses_visible_write(txn, read) {
                Some(false) => {}
                Some(true) if !self.has_guessed => {
                    return Err("its read missed a write that it was required to see");
                }
                Some(true) | None => self.is_complete = false,
            }
        }
        Ok(())
    }

    /// Returns the latest committed version that explains `read`, or `None` if it needs none.
    fn version_read(&mut self, txn: u32, read: &Op) -> Result<Option<usize>, &'static str> {
        let Key { log, matching_elements, uncommitted } = &self.keys[read.key as usize];
        let last_write = |version: usize| log[..version].last();
        let is_intermediate = |version: usize| {
            last_write(version).zip(log.get(version)).is_some_and(|(one, next)| one.txn == next.txn)
        };
        match (read.kind, uncommitted.filter(|own| own.txn == txn)) {
            (OpKind::ReadUnknown, _) => return Ok(None),
            // The length excludes the reader's own appends, with which the list is known to end.
            (OpKind::ReadList, _) => {
                let length = read.datum as usize;
                if length <= *matching_elements && !is_intermediate(length) {
                    return Ok(Some(length));
                }
            }
            (_, Some(own)) if self.is_explained(read, Some(&own)) => return Ok(None),
            (_, Some(_)) => return Err("it did not read its own write"),
            (_, None) => {
                for version in (0..=log.len()).rev() {
                    if !is_intermediate(version) && self.is_explained(read, last_write(version)) {
                        return Ok(Some(version));
                    }
                    if !(self.may_work)(1) {
                        self.is_complete = false;
                        return Ok(None);
                    }
                }
            }
        }
        Err("no earlier transaction explains one of its reads")
    }

    /// Returns whether `read` returned the value of `write`, or else the key's initial value.
    fn is_explained(&self, read: &Op, write: Option<&Write>) -> bool {
        let history = self.history;
        match read.kind {
            OpKind::Read => write.is_some_and(|it| history.data.are_equal(it.datum, read.datum)),
            OpKind::ReadInitial => write.is_none(),
            OpKind::ReadKey => {
                let value: Value = write
                    .map_or_else(|| history.initial(read.key), |it| history.data.value(it.datum));
                history.key_reads[read.datum as usize].is_explained_by(history, &value)
            }
            _ => false,
        }
    }

    /// Returns whether a transaction that is visible to `reader` overwrote the version that its
    /// operation with the index `read` returned, or `None` if that is too much work.
    ///
    /// At read committed, the writers of what it read earlier are visible. Read atomic adds those of
    /// its later reads, and its predecessors in its session or in real time. Causal consistency adds
    /// all that is visible to a visible transaction.
    fn misses_visible_write(&self, reader: u32, read: usize) -> Option<bool> {
        let (history, Level { isolation, order }) = (self.history, self.level);
        let key = history.ops[read].key;
        let first_missed = self.keys[key as usize].log[self.versions_read[read] as usize];
        let horizon = self.commit_of(first_missed.txn);
        let is_recent = |txn: &u32| self.commit_of(*txn) >= horizon;
        let order = if isolation == Isolation::ReadCommitted { Order::Free } else { order };
        let (mut visited, mut pending, mut latest_call) = (FxHashSet::default(), vec![reader], 0);
        while let Some(txn) = pending.pop() {
            if txn != reader && !visited.insert(txn) {
                continue;
            }
            let (record, ops) = (history.txns[txn as usize], history.ops_of(txn));
            if txn != reader && ops.iter().any(|op| op.key == key && op.kind.is_write()) {
                return Some(true);
            }
            let (known, mut scanned) = (pending.len(), 0);
            if txn == reader || isolation == Isolation::Causal {
                let end = if isolation == Isolation::ReadCommitted { read } else { usize::MAX };
                for (index, op) in (record.first as usize..end).zip(ops) {
                    let log = &self.keys[op.key as usize].log[..self.versions_read[index] as usize];
                    let returned = if op.kind == OpKind::ReadList { log.len() } else { 1 };
                    pending.extend(
                        log.iter().rev().take(returned).map(|it| it.txn).take_while(is_recent),
                    );
                }
                if order != Order::Free {
                    let previous = |txn: &u32| self.places[*txn as usize].previous;
                    let session = std::iter::successors(previous(&txn), previous);
                    // Under causal consistency, each of them adds the next.
                    let count = if isolation == Isolation::Causal { 1 } else { usize::MAX };
                    pending.extend(session.take(count).take_while(is_recent));
                }
                if order == Order::RealTime && record.call > latest_call {
                    let recent = &self.order[horizon as usize..self.commit_of(txn) as usize];
                    (latest_call, scanned) = (record.call, recent.len());
                    pending.extend(
                        recent.iter().filter(|it| history.txns[**it as usize].ret < record.call),
                    );
                }
            }
            if !(self.may_work)(ops.len() + scanned + pending.len() - known) {
                return None;
            }
        }
        Some(false)
    }
}
