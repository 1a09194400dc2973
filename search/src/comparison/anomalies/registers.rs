//! Finds the reads of registers that miss a write.
//!
//! A read misses a write if every write that it may have returned had completed before that write
//! was invoked. A read of siblings returns several writes.

use rashomon_checker::History;
use rashomon_checker::history::Value;
use rashomon_checker::internal::common::sort;
use rashomon_checker::internal::history::operation::Operation;
use rustc_hash::FxHashMap;

use super::accesses::{self, Access};
use super::conflicts;
use super::kind::AnomalyKind::{BackwardRead, LostWrite, MissedOwnWrite, StaleRead};
use super::tally::Tally;

/// The operations that may have written one value to a key. A workload that repeats its values has
/// too many of them to visit for every read.
struct Sources<'a> {
    /// At least one write, in the order of their invocations.
    writes: Vec<Operation<'a>>,
    /// For each prefix of `writes`, the one that completed last.
    last_completed: Vec<Operation<'a>>,
}

type SourcesByValue<'a, 'v> = FxHashMap<&'v Value, Sources<'a>>;

impl<'a> Sources<'a> {
    fn new(mut writes: Vec<Operation<'a>>) -> Self {
        sort::by(&mut writes, |write| write.call());
        let mut last_completed: Vec<Operation<'a>> = Vec::new();
        for write in &writes {
            last_completed.push(completed_last(last_completed.last().copied(), *write));
        }
        Sources { writes, last_completed }
    }

    /// Of the writes that were invoked before `read` completed, returns the last to complete.
    fn newest_for(&self, read: Operation<'_>) -> Option<Operation<'a>> {
        let invoked = self.writes.partition_point(|write| write.call() < read.ret());
        self.last_completed[..invoked].last().copied()
    }
}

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
    fn of(access: &Access<'a>, writers: &SourcesByValue<'a, '_>) -> Option<Self> {
        let (operation, result) = (access.operation, access.read.as_ref()?);
        let siblings = result.as_list().filter(|_| !writers.contains_key(result));
        let mut read = DatedRead { operation, newest: None, oldest: None };
        for value in siblings.unwrap_or(std::slice::from_ref(result)) {
            let sources = writers.get(value);
            match sources.and_then(|sources| sources.newest_for(operation)) {
                Some(newest) => read.newest = Some(completed_last(read.newest, newest)),
                None if value.is_nil() => {}
                None => return None,
            }
            // Nil may also be the initial value.
            if let Some(sources) = sources.filter(|_| !value.is_nil()) {
                read.oldest = Some(invoked_last(read.oldest, sources.writes[0]));
            }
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

fn completed_last<'a>(one: Option<Operation<'a>>, other: Operation<'a>) -> Operation<'a> {
    one.filter(|one| one.ret() > other.ret()).unwrap_or(other)
}

pub(super) fn find(history: &History, tally: &mut Tally) -> Result<(), String> {
    tally.look_for(&[StaleRead, MissedOwnWrite, BackwardRead, LostWrite]);
    let keys = accesses::by_key(history);
    for accesses in keys.values() {
        let writers: SourcesByValue<'_, '_> = accesses::writers_by_value(accesses)
            .into_iter()
            .map(|(value, writes)| (value, Sources::new(writes)))
            .collect();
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
    writers: &SourcesByValue<'a, '_>,
    tally: &mut Tally,
) {
    let mut writes = acknowledged_writes(accesses);
    sort::by(&mut writes, |write| write.ret());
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
    writers: &SourcesByValue<'a, '_>,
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
    writers: &SourcesByValue<'a, '_>,
    tally: &mut Tally,
) {
    let finals = accesses::last_final_reads(accesses).into_iter();
    let finals: Option<Vec<_>> = finals.map(|access| DatedRead::of(access, writers)).collect();
    let finals = finals.unwrap_or_default();
    let Some(last) = finals.last() else { return };
    for write in acknowledged_writes(accesses) {
        if finals.iter().all(|read| write.ret() < read.operation.call() && read.misses(write)) {
            tally.add_once(LostWrite, write, last.newest.into_iter().chain([last.operation]));
        }
    }
}
