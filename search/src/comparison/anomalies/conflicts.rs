//! Finds pairs of updates or transactions that no order can explain. The later one is counted.

use std::collections::BTreeMap;

use rashomon_checker::History;
use rashomon_checker::history::Value;
use rashomon_checker::internal::history::operation::{OpId, Operation};
use rashomon_harness::internal::operation::transaction::{TRANSACTION, steps};
use rustc_hash::{FxHashMap, FxHashSet};

use super::accesses::{Access, AccessesByKey, OperationsByValue, writers_by_value};
use super::kind::AnomalyKind::{LongFork, LostUpdate, WriteSkew};
use super::tally::Tally;

/// The keys that a transaction read, by their indices in [`AccessesByKey`].
#[derive(Default)]
struct Snapshot {
    written: Vec<usize>,
    unwritten: Vec<usize>,
}

pub(super) fn find(history: &History, keys: &AccessesByKey<'_>, tally: &mut Tally) {
    let has_transactions = history.functions().any(|f| f == TRANSACTION);
    if history.operations().any(|it| is_conditional_update(it) || it.is_mismatch()) {
        tally.look_for(if has_transactions { &[LostUpdate, WriteSkew] } else { &[LostUpdate] });
    }
    // The pairs of a transaction that only read a value, and one that replaced it.
    let mut overwrites: FxHashSet<[OpId; 2]> = FxHashSet::default();
    let mut snapshots: BTreeMap<OpId, Snapshot> = BTreeMap::new();
    for (key, accesses) in keys.values().enumerate() {
        let writers = writers_by_value(accesses);
        let replacers = find_lost_updates(accesses, &writers, tally);
        if !has_transactions {
            continue;
        }
        // A key that is deleted can be nil again, so nil does not show that it is still unwritten.
        let is_deleted = writers.contains_key(&Value::Nil);
        for access in accesses {
            let (reader, Some(value)) = (access.operation.id(), &access.read) else { continue };
            if access.written.is_empty() {
                let others = replacers.get(value).into_iter().flatten();
                overwrites.extend(others.map(|replacer| [reader, replacer.id()]));
            }
            if !is_deleted {
                let Snapshot { written, unwritten } = snapshots.entry(reader).or_default();
                let similar_keys = if value.is_nil() { unwritten } else { written };
                similar_keys.push(key);
            }
        }
    }
    if has_transactions {
        find_write_skews(history, &overwrites, tally);
        find_long_forks(history, &snapshots, tally);
    }
}

/// Returns whether `operation` is a compare-and-set that may have written, or a transaction that reads
/// and writes a key.
pub(super) fn is_conditional_update(operation: Operation<'_>) -> bool {
    if operation.f() != TRANSACTION {
        return operation.f() == "cas" && !operation.is_mismatch();
    }
    let (reads, writes): (Vec<_>, Vec<_>) =
        steps(&operation.input()).partition(|step| step.is_read());
    reads.iter().any(|read| writes.iter().any(|write| write.key == read.key))
}

/// Returns the operations that replaced each value which the key can have held only once.
fn find_lost_updates<'a, 'v>(
    accesses: &'v [Access<'a>],
    writers: &OperationsByValue<'a, 'v>,
    tally: &mut Tally,
) -> OperationsByValue<'a, 'v> {
    let mut replacers = OperationsByValue::default();
    for access in accesses {
        let Some(value) = &access.replaced else { continue };
        let origins = writers.get(value).map_or(&[][..], Vec::as_slice);
        let is_initial = value.is_nil();
        if origins.len() + usize::from(is_initial) > 1 {
            continue;
        }
        let rivals = replacers.entry(value).or_default();
        if let Some(rival) = rivals.last() {
            tally.add_once(LostUpdate, access.operation, origins.iter().chain([rival]).copied());
        }
        rivals.push(access.operation);
    }
    replacers
}

fn find_write_skews(history: &History, overwrites: &FxHashSet<[OpId; 2]>, tally: &mut Tally) {
    let is_mutual = |[one, other]: &&[OpId; 2]| one < other && overwrites.contains(&[*other, *one]);
    let mut pairs = Vec::from_iter(overwrites.iter().filter(is_mutual));
    pairs.sort_unstable();
    for [earlier, later] in pairs {
        tally.add_once(WriteSkew, history.operation(*later), [history.operation(*earlier)]);
    }
}

/// Finds the transactions that saw one key written and another not yet, after one saw the opposite.
fn find_long_forks(history: &History, snapshots: &BTreeMap<OpId, Snapshot>, tally: &mut Tally) {
    tally.look_for(&[LongFork]);
    let mut first_readers: FxHashMap<[usize; 2], OpId> = FxHashMap::default();
    for (reader, snapshot) in snapshots {
        for &written in &snapshot.written {
            for &unwritten in &snapshot.unwritten {
                if let Some(rival) = first_readers.get(&[unwritten, written]) {
                    let rival = history.operation(*rival);
                    tally.add_once(LongFork, history.operation(*reader), [rival]);
                }
                first_readers.entry([written, unwritten]).or_insert(*reader);
            }
        }
    }
}
