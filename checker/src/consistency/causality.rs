//! The causal order of the writes to one key with siblings, as vector clocks (Fidge 1988, Mattern
//! 1989) over the processes that used the key.
//!
//! In a store with siblings, a write replaces exactly the values that its writer had seen (Dynamo,
//! section 4.4). The client's context records those values, but a history does not contain
//! contexts, so this module computes two bounds:
//!
//! - [`Causality`] is the upper bound. A context can only cover values that reached the client
//!   through its earlier operations on the key, so it is contained in the transitive closure of
//!   session order, reads-from, and the values that failed compare-and-sets observed.
//! - [`Contexts`] is the lower bound. A write has certainly seen the values that the latest read of
//!   its process returned.

use rustc_hash::{FxHashMap, FxHashSet};

use super::objects::{FailedCas, Object, Read};
use crate::history::ValueId;
use crate::linearizability::{Budget, Resource};

/// An operation that advances a session's vector clock.
enum Step<'a> {
    Write(usize),
    Read(&'a Read<'a>),
    FailedCas(FailedCas),
}

/// Upper bound on the writes that each write may have seen.
#[derive(Debug)]
pub(super) struct Causality {
    /// Vector clock of each write: the number of writes it covers in each session, including
    /// itself.
    clocks: Vec<Vec<u32>>,
    /// Session of each write, and its 1-based position among that session's writes.
    positions: Vec<(usize, u32)>,
    /// Operations that leave no trace of the values they remove, in invocation order: deletes, and
    /// compare-and-sets, which replace the current value whether or not the client has read it.
    /// Each entry holds the invocation rank and the joined clock of all removals up to that one.
    removals: Vec<(u32, Vec<u32>)>,
}

impl Causality {
    pub(super) fn of(object: &Object<'_>, budget: &Budget) -> Result<Self, Resource> {
        let mut sessions = FxHashMap::default();
        for process in processes(object) {
            let number = sessions.len();
            sessions.entry(process).or_insert(number);
        }
        // Writes are ordered by invocation and reads by completion, so every operation comes after
        // its dependencies. The exception is a read of a future write, which another guarantee
        // checks.
        let writes =
            (0..object.writes.len()).map(|at| (object.writes[at].span.call, Step::Write(at)));
        let reads = object.reads.iter().map(|read| (read.span.ret, Step::Read(read)));
        let failed_cas = object.failed_cas.iter().map(|it| (it.span.ret, Step::FailedCas(*it)));
        let mut steps: Vec<(u32, Step<'_>)> = writes.chain(reads).chain(failed_cas).collect();
        steps.sort_unstable_by_key(|(rank, _)| *rank);
        let width = sessions.len();
        budget.fits((width + 2 * object.writes.len()) * width * size_of::<u32>())?;
        let mut current = vec![vec![0; width]; width];
        let mut clocks = vec![Vec::new(); object.writes.len()];
        let mut positions = vec![(0, 0); object.writes.len()];
        let mut everything = vec![0; width];
        for (_, step) in steps {
            budget.work(width)?;
            let (process, seen) = match &step {
                Step::Write(at) => {
                    let session = sessions[&object.writes[*at].span.process];
                    current[session][session] += 1;
                    positions[*at] = (session, current[session][session]);
                    clocks[*at].clone_from(&current[session]);
                    everything[session] = current[session][session];
                    continue;
                }
                Step::Read(read) => (read.span.process, &*read.seen),
                Step::FailedCas(FailedCas { span, seen }) => {
                    (span.process, seen.as_ref().map_or(&[][..], std::slice::from_ref))
                }
            };
            let known = &mut current[sessions[&process]];
            if matches!(step, Step::FailedCas(FailedCas { seen: None, .. })) {
                join(known, &everything);
            }
            for writer in seen.iter().flat_map(|value| object.writers(*value)) {
                join(known, &clocks[*writer]);
            }
        }
        let mut removals = Vec::new();
        let mut covered = vec![0; width];
        for (at, write) in object.writes.iter().enumerate() {
            let own = write.is_delete().then_some(&at);
            let found = write.found.filter(|found| *found != ValueId::NIL);
            let found = found.map_or(&[][..], |found| object.writers(found));
            if own.is_some() || !found.is_empty() {
                let removed = own.into_iter().chain(found);
                removed.for_each(|removed| join(&mut covered, &clocks[*removed]));
                removals.push((write.span.call, covered.clone()));
            }
        }
        Ok(Causality { clocks, positions, removals })
    }

    /// Returns whether `write` is in `seen`, or may have been replaced by a value in `seen` or by a
    /// removal invoked before rank `before`.
    pub(super) fn covers(
        &self,
        object: &Object<'_>,
        seen: &[ValueId],
        before: u32,
        write: usize,
    ) -> bool {
        let (session, number) = self.positions[write];
        let covers = |clock: &[u32]| clock.get(session).is_some_and(|seen| *seen >= number);
        let writers = seen.iter().flat_map(|value| object.writers(*value));
        let invoked = self.removals.partition_point(|(call, _)| *call < before);
        writers.into_iter().any(|writer| covers(&self.clocks[*writer]))
            || invoked.checked_sub(1).is_some_and(|last| covers(&self.removals[last].1))
    }
}

/// Returns the process of each operation on `object`.
fn processes(object: &Object<'_>) -> impl Iterator<Item = u64> {
    let writes = object.writes.iter().map(|write| write.span.process);
    let reads = object.reads.iter().map(|read| read.span.process);
    writes.chain(reads).chain(object.failed_cas.iter().map(|cas| cas.span.process))
}

fn join(into: &mut [u32], other: &[u32]) {
    for (mine, theirs) in into.iter_mut().zip(other) {
        *mine = (*mine).max(*theirs);
    }
}

/// Lower bound on the writes that each write has seen.
///
/// Clients send the context of their latest read of the key with each write. A write therefore
/// replaces at least the values that this read returned and, transitively, the values that those
/// replaced. A compare-and-set replaces only its expected value.
#[derive(Debug)]
pub(super) struct Contexts {
    /// For each write, the writes that it is known to have replaced directly.
    direct: Vec<Vec<usize>>,
}

impl Contexts {
    pub(super) fn of(object: &Object<'_>) -> Self {
        let mut reads: FxHashMap<u64, Vec<usize>> = FxHashMap::default();
        for (at, read) in object.reads.iter().enumerate() {
            reads.entry(read.span.process).or_default().push(at);
        }
        let direct = object.writes.iter().map(|write| {
            if let Some(found) = write.found {
                let found = Some(found).filter(|found| *found != ValueId::NIL);
                return found.and_then(|found| unique(object, found)).into_iter().collect();
            }
            let own = reads.get(&write.span.process).map_or(&[][..], Vec::as_slice);
            let before = own.partition_point(|at| object.reads[*at].span.call < write.span.call);
            let Some(last) = before.checked_sub(1) else { return Vec::new() };
            let last = &object.reads[own[last]];
            let seen = last.seen.iter().filter_map(|value| unique(object, *value));
            seen.filter(|old| object.writes[*old].span.call < last.span.ret).collect()
        });
        Contexts { direct: direct.collect() }
    }

    /// Returns the writes at index `from` or later that `write` is known to have replaced, directly
    /// or transitively, each paired with its direct replacer. A replacer is always invoked later
    /// than the write it replaces, so the search can stop at indexes below `from`.
    pub(super) fn replaced(&self, write: usize, from: usize) -> Vec<(usize, usize)> {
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
pub(super) fn unique(object: &Object<'_>, value: ValueId) -> Option<usize> {
    match object.writers(value) {
        [write] => Some(*write),
        _ => None,
    }
}
