//! Measures the staleness of reads, in versions and in time.
//!
//! A read is stale if a write newer than the one it returned was acknowledged before the read was
//! invoked. A write counts as newer only if it was invoked after the returned write completed. Both
//! measures are therefore lower bounds, regardless of how the store orders writes. Versions are
//! counted as in k-atomicity (Aiyer, Alvisi & Bazzi, "On the Availability of Non-strict Quorum
//! Systems", DISC 2005). Time is the *t*-visibility of probabilistically bounded staleness (Bailis
//! et al., VLDB 2012), measured rather than predicted.
//!
//! For each key, a sweep over the reads in invocation order adds completed writes to a binary
//! indexed tree (Fenwick 1994). This takes O(n log n) time for n operations.

use serde::Serialize;

use super::objects::{DataType, Object, ObjectsByKey, Read, is_read};
use super::options::Options;
use crate::history::operation::{History, OpId, Operation, Outcome};

/// The staleness of the reads in a history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Staleness {
    /// Number of reads whose staleness was measured.
    pub reads: u64,
    /// The reads that returned an overwritten value, in invocation order.
    pub stale: Vec<Stale>,
    /// Number of reads that could not be measured, because the key is not a register or the
    /// returned value was not written exactly once.
    pub unjudged: u64,
}

/// A read of an overwritten value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Stale {
    /// The read.
    pub op: OpId,
    /// Minimum number of newer writes that had completed before the read was invoked.
    pub versions: u32,
    /// Nanoseconds from the completion of the first newer write to the invocation of the read; 0 if
    /// the history has no timestamps.
    pub behind_ns: u64,
}

/// Measures the staleness of all register reads. A read of an absent key is attributed to the
/// newest delete that it could have observed, if there is one.
pub fn staleness(history: &History, options: &Options) -> Staleness {
    staleness_of(history, options, &|_| true)
}

type Filter = dyn Fn(&Operation<'_>) -> bool;

/// Like [`staleness`], but only for the reads that `is_counted` accepts.
pub fn staleness_of(history: &History, options: &Options, is_counted: &Filter) -> Staleness {
    let mut objects = ObjectsByKey::new(history, options);
    let mut all = Staleness { reads: 0, stale: Vec::new(), unjudged: 0 };
    for object in objects.all.iter_mut().filter(|object| object.kind == DataType::Register) {
        object.reads.retain(|read| is_counted(&history.operation(read.span.id)));
        measure_key(history, object, &mut all);
    }
    crate::common::sort::by_key(&mut all.stale, |stale| history.operation(stale.op).call());
    let successful =
        history.operations().filter(|it| is_read(it.f()) && it.outcome() == Outcome::Ok);
    all.unjudged = successful.filter(is_counted).count() as u64 - all.reads;
    all
}

fn measure_key(history: &History, object: &Object<'_>, all: &mut Staleness) {
    let acknowledged = AcknowledgedWrites::new(object);
    let mut completed = FenwickTree::new(acknowledged.calls.len());
    let mut by_end: Vec<(u32, usize)> =
        acknowledged.ends.iter().enumerate().map(|(position, end)| (*end, position)).collect();
    by_end.sort_unstable();
    let mut by_end = by_end.into_iter().peekable();
    // Reads are in invocation order, so the set of completed writes only grows.
    for read in &object.reads {
        while let Some((_, position)) = by_end.next_if(|(end, _)| *end < read.span.call) {
            completed.add(position);
        }
        let Some(since) = completion_of_write_read(object, read) else { continue };
        all.reads += 1;
        let newer = acknowledged.calls.partition_point(|call| *call < since);
        let versions = completed.count_from(newer);
        if versions == 0 {
            continue;
        }
        let first = acknowledged.first_end[newer];
        let behind_ns = history.operation(read.span.id).call_time().zip(
            history.operation(object.writes[acknowledged.writes[first]].span.id).return_time(),
        );
        let behind_ns = behind_ns.map_or(0, |(call, end)| call.saturating_sub(end));
        all.stale.push(Stale { op: read.span.id, versions, behind_ns });
    }
}

/// Returns the position in the history at which the write that `read` returned completed. Returns 0
/// for the initial value, and `None` if the write cannot be identified.
fn completion_of_write_read(object: &Object<'_>, read: &Read<'_>) -> Option<u32> {
    let writers = object.writers(read.value()).iter().map(|write| object.writes[*write].span);
    let ends = writers.filter(|span| span.call < read.span.ret).map(|span| span.ret);
    match (object.may_predate_writes(read.value()), object.writers(read.value())) {
        (true, _) => Some(ends.max().unwrap_or(0)),
        (_, [_]) => ends.max(),
        _ => None,
    }
}

/// The acknowledged writes to one key, in invocation order.
struct AcknowledgedWrites {
    /// The index of each acknowledged write in [`Object::writes`].
    writes: Vec<usize>,
    calls: Vec<u32>,
    ends: Vec<u32>,
    /// For each index `i`, the index of the write that completed first among the writes from `i`
    /// onwards.
    first_end: Vec<usize>,
}

impl AcknowledgedWrites {
    fn new(object: &Object<'_>) -> Self {
        let positions =
            (0..object.writes.len()).filter(|at| object.writes[*at].span.is_acknowledged);
        let writes: Vec<usize> = positions.collect();
        let span = |position: &usize| object.writes[*position].span;
        let calls = writes.iter().map(|position| span(position).call).collect();
        let ends: Vec<u32> = writes.iter().map(|position| span(position).ret).collect();
        let mut first_end: Vec<usize> = (0..writes.len()).collect();
        for position in (1..writes.len()).rev() {
            let later = first_end[position];
            if ends[later] < ends[position - 1] {
                first_end[position - 1] = later;
            }
        }
        AcknowledgedWrites { writes, calls, ends, first_end }
    }
}

/// A binary indexed tree over a set of positions, which counts how many of them are at or after a
/// given position.
pub(super) struct FenwickTree {
    sums: Vec<u32>,
    all: u32,
}

impl FenwickTree {
    pub(super) fn new(positions: usize) -> Self {
        FenwickTree { sums: vec![0; positions + 1], all: 0 }
    }

    pub(super) fn add(&mut self, position: usize) {
        self.all += 1;
        let mut at = position + 1;
        while at < self.sums.len() {
            self.sums[at] += 1;
            at += at & at.wrapping_neg();
        }
    }

    pub(super) fn count_from(&self, position: usize) -> u32 {
        let (mut before, mut at) = (0, position);
        while at > 0 {
            before += self.sums[at];
            at &= at - 1;
        }
        self.all - before
    }
}
