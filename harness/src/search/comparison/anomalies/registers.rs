//! Finds the reads of registers that miss a write.
//!
//! A read misses a write if every write that it may have returned had completed before that write
//! was invoked. A read of siblings returns several writes.

use rashomon_checker::history::{History, Operation};
use rustc_hash::FxHashMap;

use super::AnomalyKind::{BackwardRead, LostWrite, MissedOwnWrite, StaleRead};
use super::accesses::{self, Access, OperationsByValue};
use super::conflicts;
use super::tally::Tally;

/// A read, with bounds on the age of its result. `None` stands for the initial value.
#[derive(Clone, Copy)]
struct DatedRead<'a> {
    operation: Operation<'a>,
    /// Of the writes that the read may have returned, the last to complete.
    newest: Option<Operation<'a>>,
    /// The result is from this write, or from one that was invoked later.
    oldest: Option<Operation<'a>>,
}

impl<'a> DatedRead<'a> {
    /// Returns `None` unless `access` is a read whose result some write explains.
    fn of(access: &Access<'a>, writers: &OperationsByValue<'a, '_>) -> Option<Self> {
        let (operation, result) = (access.operation, access.read.as_ref()?);
        let siblings = result.as_list().filter(|_| !writers.contains_key(result));
        let mut read = DatedRead { operation, newest: None, oldest: None };
        for value in siblings.unwrap_or(std::slice::from_ref(result)) {
            let sources = writers.get(value).into_iter().flatten().copied();
            let sources = sources.filter(|write| write.call() < operation.ret());
            if !value.is_nil() {
                let first = sources.clone().min_by_key(|write| write.call())?;
                read.oldest = Some(invoked_last(read.oldest, first));
            }
            read.newest = sources.chain(read.newest).max_by_key(|write| write.ret());
        }
        Some(read)
    }

    fn misses(&self, write: Operation<'_>) -> bool {
        self.newest.is_none_or(|source| source.ret() < write.call())
    }
}

fn invoked_last<'a>(one: Option<Operation<'a>>, other: Operation<'a>) -> Operation<'a> {
    one.filter(|one| one.call() > other.call()).unwrap_or(other)
}

pub(super) fn find(history: &History, tally: &mut Tally) -> Result<(), String> {
    tally.look_for(&[StaleRead, MissedOwnWrite, BackwardRead, LostWrite]);
    let keys = accesses::by_key(history);
    for accesses in keys.values() {
        let writers = accesses::writers_by_value(accesses);
        find_stale_reads(accesses, &writers, tally);
        find_in_sessions(accesses, &writers, tally);
        find_lost_writes(accesses, &writers, tally);
    }
    conflicts::find(history, &keys, tally);
    Ok(())
}

fn acknowledged_writes<'a>(accesses: &[Access<'a>]) -> Vec<Operation<'a>> {
    let writes = accesses.iter().filter(|access| access.is_acknowledged_write());
    writes.map(|access| access.operation).collect()
}

fn find_stale_reads<'a>(
    accesses: &[Access<'a>],
    writers: &OperationsByValue<'a, '_>,
    tally: &mut Tally,
) {
    let mut writes = acknowledged_writes(accesses);
    rashomon_checker::sort::by(&mut writes, |write| write.ret());
    // For each prefix of `writes`, the one that was invoked last.
    let mut latest: Vec<Operation<'a>> = Vec::new();
    for write in &writes {
        latest.push(invoked_last(latest.last().copied(), *write));
    }
    for read in accesses.iter().filter_map(|access| DatedRead::of(access, writers)) {
        let completed = writes.partition_point(|write| write.ret() < read.operation.call());
        if let Some(&write) = latest[..completed].last().filter(|write| read.misses(**write)) {
            tally.add_once(StaleRead, read.operation, read.newest.into_iter().chain([write]));
        }
    }
}

fn find_in_sessions<'a>(
    accesses: &[Access<'a>],
    writers: &OperationsByValue<'a, '_>,
    tally: &mut Tally,
) {
    let mut last_writes: FxHashMap<u64, Operation<'a>> = FxHashMap::default();
    let mut newest_reads: FxHashMap<u64, DatedRead<'a>> = FxHashMap::default();
    for access in accesses {
        let process = access.operation.process();
        if let Some(read) = DatedRead::of(access, writers) {
            let source = read.newest.into_iter();
            if let Some(&write) = last_writes.get(&process).filter(|write| read.misses(**write)) {
                tally.add_once(MissedOwnWrite, read.operation, source.clone().chain([write]));
            }
            let earlier = newest_reads.entry(process).or_insert(read);
            if let Some(write) = earlier.oldest.filter(|write| read.misses(*write)) {
                let context = source.chain([write, earlier.operation]);
                tally.add_once(BackwardRead, read.operation, context);
            }
            if read.oldest.map(Operation::call) >= earlier.oldest.map(Operation::call) {
                *earlier = read;
            }
        }
        if access.is_acknowledged_write() {
            last_writes.insert(process, access.operation);
        }
    }
}

fn find_lost_writes<'a>(
    accesses: &[Access<'a>],
    writers: &OperationsByValue<'a, '_>,
    tally: &mut Tally,
) {
    let finals = accesses.iter().filter(|access| access.is_final_read());
    let finals: Option<Vec<_>> = finals.map(|access| DatedRead::of(access, writers)).collect();
    let finals = finals.unwrap_or_default();
    let Some(last) = finals.last() else { return };
    for write in acknowledged_writes(accesses) {
        if finals.iter().all(|read| write.ret() < read.operation.call() && read.misses(write)) {
            tally.add_once(LostWrite, write, last.newest.into_iter().chain([last.operation]));
        }
    }
}
