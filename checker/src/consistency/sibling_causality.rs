//! Determines which writes to a key may have replaced which, in a store that keeps concurrent
//! values as siblings (like Dynamo or Riak). Uses vector clocks (Fidge 1988, Mattern 1989) over the
//! processes that used the key.
//!
//! In such a store, a write replaces exactly the values that its writer had seen (Dynamo, section
//! 4.4). The client's causal context records those values, but a history does not contain contexts,
//! so this module computes two bounds:
//!
//! - [`PossibleReplacements`] is the upper bound. A context can only cover values that reached the
//!   client through its earlier operations on the key, so it is contained in the transitive closure
//!   of session order, reads-from, and the values that failed compare-and-sets observed.
//! - [`CertainReplacements`] is the lower bound. A write has certainly seen the values that the
//!   latest read of its process returned.

use rustc_hash::{FxHashMap, FxHashSet};

use super::objects::{FailedCas, Object, Read};
use super::shared_clock::{ClockMemory, SharedClock};
use crate::history::operation::OpId;
use crate::history::value::intern::ValueId;
use crate::model::budget::{Budget, Resource};

/// An operation that advances a session's vector clock.
enum SessionEvent<'a> {
    Write(usize),
    Read(&'a Read<'a>),
    FailedCas(FailedCas),
}

/// For each write to a key with siblings, the earlier writes that its client may have seen, and
/// that it may therefore have replaced.
#[derive(Debug)]
pub(super) struct PossibleReplacements {
    /// For each value, the merged vector clocks of its writes. The clock of a write counts, for
    /// each session, the writes that it may have seen, including itself.
    clocks: FxHashMap<ValueId, SharedClock>,
    /// Session of each write, and its 1-based position among that session's writes.
    positions: Vec<(usize, u32)>,
    /// The deletes and compare-and-sets, in invocation order. Unlike a plain write, these can
    /// remove a value without storing one that supersedes it. Each entry holds the position of the
    /// invocation in the history, and a vector clock of all writes that may have been removed up to
    /// that entry.
    removals: Vec<(u32, SharedClock)>,
}

impl PossibleReplacements {
    pub(super) fn new(object: &Object<'_>, budget: &Budget) -> Result<Self, Resource> {
        let mut sessions = FxHashMap::default();
        for process in operation_processes(object) {
            let number = sessions.len();
            sessions.entry(process).or_insert(number);
        }
        // Sort writes by invocation and reads by completion, so that every read comes after the
        // write that it returned. The exception is a read of a value that was only written later,
        // which the `no-values-from-nowhere` check reports.
        let writes = (0..object.writes.len())
            .map(|at| (object.writes[at].span.call, SessionEvent::Write(at)));
        let reads = object.reads.iter().map(|read| (read.span.ret, SessionEvent::Read(read)));
        let failed_cas =
            object.failed_cas.iter().map(|it| (it.span.ret, SessionEvent::FailedCas(*it)));
        let mut steps: Vec<(u32, SessionEvent<'_>)> =
            writes.chain(reads).chain(failed_cas).collect();
        steps.sort_unstable_by_key(|(position, _)| *position);
        let memory = ClockMemory::default();
        let mut current = vec![SharedClock::default(); sessions.len()];
        let mut clocks: FxHashMap<ValueId, SharedClock> = FxHashMap::default();
        let mut delete_clocks: FxHashMap<usize, SharedClock> = FxHashMap::default();
        let mut positions = vec![(0, 0); object.writes.len()];
        let mut everything = SharedClock::default();
        let (tied_writes, mut any_write) = (writes_tied_to_reads(object), SharedClock::default());
        if !tied_writes.is_empty() {
            (0..sessions.len()).for_each(|session| any_write.set(session, u32::MAX, &memory));
        }
        for (_, step) in steps {
            budget.fits(memory.bytes())?;
            let (process, seen) = match &step {
                SessionEvent::Write(at) => {
                    let write = &object.writes[*at];
                    let session = sessions[&write.span.process];
                    let number = everything.get(session) + 1;
                    positions[*at] = (session, number);
                    if tied_writes.contains(&write.span.id) {
                        current[session].merge(&any_write);
                    }
                    let seen_own = current[session].get(session).max(number);
                    current[session].set(session, seen_own, &memory);
                    everything.set(session, number, &memory);
                    clocks.entry(write.value).or_default().merge(&current[session]);
                    if write.is_delete() {
                        delete_clocks.insert(*at, current[session].clone());
                    }
                    continue;
                }
                SessionEvent::Read(read) => (read.span.process, &*read.seen),
                SessionEvent::FailedCas(FailedCas { span, seen }) => {
                    (span.process, seen.as_ref().map_or(&[][..], std::slice::from_ref))
                }
            };
            let known = &mut current[sessions[&process]];
            if matches!(step, SessionEvent::FailedCas(FailedCas { seen: None, .. })) {
                known.merge(&everything);
            }
            budget.work(1 + seen.len())?;
            seen.iter().filter_map(|value| clocks.get(value)).for_each(|clock| known.merge(clock));
        }
        let mut removals = Vec::new();
        let mut covered = SharedClock::default();
        for (at, write) in object.writes.iter().enumerate() {
            let own = delete_clocks.get(&at);
            let found = write.found.filter(|found| *found != ValueId::NIL);
            let found = found.and_then(|found| clocks.get(&found));
            if own.is_some() || found.is_some() {
                own.into_iter().chain(found).for_each(|removed| covered.merge(removed));
                removals.push((write.span.call, covered.clone()));
            }
        }
        Ok(PossibleReplacements { clocks, positions, removals })
    }

    /// Returns whether a read that returned the values `seen` accounts for `write`. It does if
    /// `write` is among them, or may have been replaced by one of them, or may have been removed by
    /// a delete or compare-and-set invoked before history position `before`.
    pub(super) fn read_reflects_write(&self, seen: &[ValueId], before: u32, write: usize) -> bool {
        let (session, number) = self.positions[write];
        let covers = |clock: &SharedClock| clock.get(session) >= number;
        let invoked = self.removals.partition_point(|(call, _)| *call < before);
        seen.iter().filter_map(|value| self.clocks.get(value)).any(covers)
            || invoked.checked_sub(1).is_some_and(|last| covers(&self.removals[last].1))
    }
}

/// Returns the writes that equal times leave unordered with an earlier read of their own process.
/// The result of that read is merged too late, so such a write counts as having seen any other.
fn writes_tied_to_reads(object: &Object<'_>) -> FxHashSet<OpId> {
    let reads = object.reads.iter().map(|read| read.span);
    let observers = reads.chain(object.failed_cas.iter().map(|cas| cas.span));
    let mut tied = FxHashSet::default();
    for observer in observers {
        let first = object.writes.partition_point(|write| write.span.call < observer.call);
        let spans = object.writes[first..].iter().map(|write| write.span);
        let during = spans.take_while(|write| write.call < observer.ret);
        tied.extend(during.filter(|write| write.process == observer.process).map(|write| write.id));
    }
    tied
}

/// Returns the process of each operation on `object`.
fn operation_processes(object: &Object<'_>) -> impl Iterator<Item = u64> {
    let writes = object.writes.iter().map(|write| write.span.process);
    let reads = object.reads.iter().map(|read| read.span.process);
    writes.chain(reads).chain(object.failed_cas.iter().map(|cas| cas.span.process))
}

/// For each write to a key with siblings, the earlier writes that it has certainly replaced.
///
/// With each write, a client sends the causal context of its latest read of the key. A write
/// therefore replaces at least the values that this read returned and, transitively, the values
/// that those replaced. A compare-and-set replaces only its expected value.
#[derive(Debug)]
pub(super) struct CertainReplacements {
    /// For each write, the writes that it is known to have replaced directly.
    direct: Vec<Vec<usize>>,
}

impl CertainReplacements {
    pub(super) fn new(object: &Object<'_>) -> Self {
        let mut reads: FxHashMap<u64, Vec<usize>> = FxHashMap::default();
        for (at, read) in object.reads.iter().enumerate() {
            reads.entry(read.span.process).or_default().push(at);
        }
        let direct = object.writes.iter().map(|write| {
            if let Some(found) = write.found {
                let found = Some(found).filter(|found| *found != ValueId::NIL);
                return found
                    .and_then(|found| unique_write_of(object, found))
                    .into_iter()
                    .collect();
            }
            let own = reads.get(&write.span.process).map_or(&[][..], Vec::as_slice);
            let before = own.partition_point(|at| object.reads[*at].span.call < write.span.call);
            let Some(last) = before.checked_sub(1) else { return Vec::new() };
            let last = &object.reads[own[last]];
            let seen = last.seen.iter().filter_map(|value| unique_write_of(object, *value));
            seen.filter(|old| object.writes[*old].span.call < last.span.ret).collect()
        });
        CertainReplacements { direct: direct.collect() }
    }

    /// Returns the writes that `write` certainly replaced, directly or transitively, as pairs of
    /// (replaced write, write that directly replaced it). Writes with an index below `from` are
    /// skipped. This cannot hide a result, because a write only replaces writes with lower indexes.
    pub(super) fn replaced_by(&self, write: usize, from: usize) -> Vec<(usize, usize)> {
        let mut seen = FxHashSet::default();
        let mut replaced: Vec<(usize, usize)> = Vec::new();
        let mut next = vec![write];
        while let Some(by) = next.pop() {
            for &old in &self.direct[by] {
                if old >= from && old != write && seen.insert(old) {
                    replaced.push((old, by));
                    next.push(old);
                }
            }
        }
        replaced
    }
}

/// Returns the index of the write of `value`, if there is exactly one.
pub(super) fn unique_write_of(object: &Object<'_>, value: ValueId) -> Option<usize> {
    match object.writers(value) {
        [write] => Some(*write),
        _ => None,
    }
}
