//! Orders the writes to a register by the version numbers that the store reported.
//!
//! Some databases return a version number with each response, such as etcd's revisions. The numbers
//! for a key are trusted only if they order all of its writes that took effect.

use std::cmp::Reverse;

use rustc_hash::FxHashSet;

use super::predicate_reads::Source;
use super::write_index::IndexedWrite;
use crate::history::operation::Outcome;
use crate::transactions::input::history::{History, OpKind};

/// Discards the reported version numbers of each key whose writes they do not fully order. The
/// history is then marked ambiguous, because the discarded numbers might have revealed a violation.
pub(crate) fn discard_unreliable_versions(history: &mut History) {
    let keys: FxHashSet<u32> = history.versions.keys().map(|(key, _)| *key).collect();
    if keys.is_empty() {
        return;
    }
    // The transactions whose writes were read. Such a transaction took effect even if it is
    // indeterminate.
    let reads = history.ops.iter().filter(|op| op.kind == OpKind::Read);
    let key_reads = history.key_reads.iter().filter_map(|read| match read.source {
        Source::Write(datum) => Some((read.key, datum)),
        _ => None,
    });
    let writer = |(key, datum)| {
        Some(history.written.of_key(key)[history.written.find(key, datum)? as usize].txn)
    };
    let seen = reads.map(|op| (op.key, op.datum)).chain(key_reads).filter_map(writer);
    let seen: FxHashSet<u32> = seen.collect();
    let may_be_seen: FxHashSet<u32> = history.possible_sources().collect();
    let is_unclear = |key: &u32| {
        let lacks_version = |write: &IndexedWrite| {
            let outcome = history.txns[write.txn as usize].outcome;
            let took_effect =
                outcome == Outcome::Ok || outcome == Outcome::Info && seen.contains(&write.txn);
            // A version number cannot order a write that may not have happened.
            let is_doubtful =
                outcome == Outcome::Info && !took_effect && may_be_seen.contains(&write.txn);
            let has_version = history.versions.contains_key(&(*key, write.datum));
            is_doubtful || took_effect && write.is_final_write() && !has_version
        };
        history.written.of_key(*key).iter().any(lacks_version)
            || writes_in_version_order(history, *key).is_none()
    };
    let unclear: FxHashSet<u32> = keys.into_iter().filter(is_unclear).collect();
    history.versions.retain(|(key, _), _| !unclear.contains(key));
    history.is_ambiguous |= !unclear.is_empty();
}

/// Returns the indexes of the writes to `key`, sorted by the version numbers that the store
/// reported, or `None` if those numbers conflict.
pub(crate) fn writes_in_version_order(history: &History, key: u32) -> Option<Vec<u32>> {
    if history.versions.is_empty() {
        return Some(Vec::new());
    }
    let mut writes: Vec<(u32, &IndexedWrite)> = (0..).zip(history.written.of_key(key)).collect();
    writes.retain(|(_, write)| history.txns[write.txn as usize].outcome != Outcome::Fail);
    // Only a transaction's last write needs a version, because its earlier writes are never
    // visible.
    writes.sort_unstable_by_key(|(_, write)| (write.txn, Reverse(write.ordinal())));
    let mut ordered = Vec::with_capacity(writes.len());
    let mut last = None;
    for (position, write) in writes {
        let version = match history.versions.get(&(key, write.datum)) {
            Some(version) => Some((*version)?),
            None => last.filter(|(txn, _)| *txn == write.txn).map(|(_, version)| version),
        };
        let Some(version) = version else { continue };
        last = Some((write.txn, version));
        ordered.push((version, write.txn, write.ordinal(), position));
    }
    ordered.sort_unstable();
    // The writes of one transaction may share a version.
    let is_clear = ordered.windows(2).all(|pair| pair[0].0 < pair[1].0 || pair[0].1 == pair[1].1);
    is_clear.then(|| ordered.into_iter().map(|(.., position)| position).collect())
}
