//! Measures how far registers are from atomic, in versions (k) and in time (Δ).
//!
//! A register is *k-atomic* if its operations have an order, consistent with real time, in which
//! every read returns one of the last k writes (Aiyer, Alvisi & Bazzi, DISC 2005); 1-atomic means
//! linearizable. A register is *Δ-atomic* if it would be linearizable had every read been invoked Δ
//! earlier (Golab, Li & Shah, "Analyzing consistency properties for fun and profit", PODC 2011).
//!
//! The zone algorithm decides whether k is 1. For larger k, only bounds are computed. The lower
//! bound is the staleness that real time alone forces on a read. The upper bound comes from two
//! candidate write orders: by invocation, and by the time each write was first known to have taken
//! effect. (2-atomicity can be decided in quasilinear time, Golab, Hurwitz & Li, ICDCS 2013; k > 2
//! is an open problem.)
//!
//! Δ is found by binary search with the zone algorithm: about forty steps of O(n log n) each, and
//! only for keys that need a larger Δ than the earlier keys.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use serde::{Deserialize, Serialize};

use super::super::objects::ObjectsByKey;
use super::super::staleness::FenwickTree;
use super::linearizable::{NEVER_COMPLETES, TimedOperation, is_linearizable, operations_by_key};
use super::reads_from::{Access, AmbiguousReads, OperationNode, ReadSource, ReadsFromHistory};
use crate::consistency::options::Options;
use crate::history::operation::{History, NEVER};
use crate::model::budget::{Budget, Limit};

/// The distance of a history from atomicity (linearizability).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Atomicity {
    /// The smallest k for which all registers are k-atomic.
    pub k: Bounds<u32>,
    /// The smallest Δ for which all registers are Δ-atomic, in nanoseconds. `None` if no such Δ
    /// exists, or if it cannot be computed because values repeat, a key is not a register, or
    /// timestamps are missing.
    pub delta_ns: Option<u64>,
}

/// Lower and upper bounds on a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Bounds<T> {
    /// The proven lower bound.
    pub at_least: T,
    /// The upper bound, or `None` if the number may not exist at all.
    pub at_most: Option<T>,
}

/// Measures the k-atomicity and Δ-atomicity of the registers in `history`.
pub fn atomicity(history: &History, options: &Options) -> Atomicity {
    let objects = ObjectsByKey::new(history, options);
    let reads_from = ReadsFromHistory::new(&objects, &objects.all, AmbiguousReads::Omitted);
    let is_complete = reads_from.ambiguous_read.is_none()
        && reads_from.unsupported.is_none()
        && reads_from.thin_air.is_none();
    // Linearizability of a register with unique values is decided without searching, so no step
    // limit is needed.
    let budget = Budget::new(Limit::Steps(u64::MAX), 1 << 30);
    let keys = operations_by_key(&reads_from);
    let (mut k, mut delta) = (Bounds { at_least: 1, at_most: Some(1) }, Some(0));
    for (object, key) in keys.iter().enumerate() {
        if is_linearizable(key, &budget) == Some(true) {
            continue;
        }
        let key_bounds = KeyOperations::new(&reads_from, object as u32).k_bounds();
        k.at_least = k.at_least.max(key_bounds.at_least);
        k.at_most = k.at_most.zip(key_bounds.at_most).map(|(k, key_bounds)| k.max(key_bounds));
        delta = delta.and_then(|delta| min_delta(history, &reads_from, key, delta, &budget));
    }
    k.at_most = k.at_most.filter(|_| is_complete);
    Atomicity { k, delta_ns: delta.filter(|_| is_complete) }
}

/// Returns the smallest Δ, no lower than `from`, such that the operations in `key` become
/// linearizable if each read is invoked Δ earlier. Returns `None` if there is none.
fn min_delta(
    history: &History,
    reads_from: &ReadsFromHistory,
    key: &[TimedOperation],
    from: u64,
    budget: &Budget,
) -> Option<u64> {
    let with_timestamps = |interval: &TimedOperation| {
        let operation = history.operation(reads_from.node(interval.node).id);
        let ret = if interval.ret == NEVER_COMPLETES {
            NEVER_COMPLETES
        } else {
            operation.return_time()?
        };
        Some(interval.with_times(operation.call_time()?, ret))
    };
    let key: Vec<TimedOperation> = key.iter().map(with_timestamps).collect::<Option<_>>()?;
    let is_enough = |delta: u64| {
        let earlier = |interval: &TimedOperation| match interval.is_read() {
            true => interval.with_times(interval.call.saturating_sub(delta), interval.ret),
            false => *interval,
        };
        is_linearizable(&key.iter().map(earlier).collect::<Vec<_>>(), budget)
    };
    if is_enough(from)? {
        return Some(from);
    }
    // Binary search: `low` is too small, and `high` suffices if any Δ does.
    let (mut low, mut high) = (from, key.iter().map(|interval| interval.call).max()?);
    if high <= low || !is_enough(high)? {
        return None;
    }
    while high - low > 1 {
        let middle = low + (high - low) / 2;
        if is_enough(middle)? {
            high = middle;
        } else {
            low = middle;
        }
    }
    Some(high)
}

/// The writes and reads of one key, as indexes into [`ReadsFromHistory::nodes`].
struct KeyOperations<'a> {
    reads_from: &'a ReadsFromHistory,
    writes: Vec<u32>,
    /// The reads of the key, in invocation order.
    reads: Vec<u32>,
    has_cas: bool,
}

impl<'a> KeyOperations<'a> {
    fn new(reads_from: &'a ReadsFromHistory, object: u32) -> Self {
        let own =
            (0..reads_from.len() as u32).filter(|node| reads_from.node(*node).object == object);
        let (writes, mut reads): (Vec<u32>, Vec<u32>) =
            own.partition(|it| reads_from.is_write(*it));
        let has_cas = reads.iter().any(|read| reads_from.cas_write(*read).is_some());
        reads.sort_unstable_by_key(|read| reads_from.node(*read).call);
        KeyOperations { reads_from, writes, reads, has_cas }
    }

    fn node(&self, node: u32) -> &OperationNode {
        self.reads_from.node(node)
    }

    /// Returns bounds on the smallest k for which this key is k-atomic. The key must not be
    /// linearizable, so k is at least 2.
    fn k_bounds(&self) -> Bounds<u32> {
        // A compare-and-set must observe the latest write, so allowing stale reads may not help:
        // there is no upper bound on k.
        if self.has_cas {
            return Bounds { at_least: self.lower_bound().max(2), at_most: None };
        }
        let by_call = self.upper_bound(&|write| self.node(write).call);
        let by_first_evidence = self.upper_bound(&|write| {
            let seen = self.reads_from.readers(write).iter().map(|read| self.node(*read).ret);
            seen.min().unwrap_or(NEVER).min(self.node(write).ret)
        });
        let at_most = [by_call, by_first_evidence].into_iter().flatten().min();
        Bounds { at_least: self.lower_bound().max(2), at_most }
    }

    /// Returns a lower bound on the k of k-atomicity, from the number of writes that lie entirely
    /// between a read and the write that it returned.
    fn lower_bound(&self) -> u32 {
        let mut ends: Vec<(u32, u32)> =
            self.writes.iter().map(|it| (self.node(*it).ret, self.node(*it).call)).collect();
        ends.sort_unstable();
        let mut calls: Vec<u32> = ends.iter().map(|(_, call)| *call).collect();
        calls.sort_unstable();
        let mut completed = FenwickTree::new(calls.len());
        let (mut lower_bound, mut next) = (1, 0);
        for &read in &self.reads {
            let read = self.node(read);
            while ends.get(next).is_some_and(|(end, _)| *end < read.call) {
                let position =
                    calls.binary_search(&ends[next].1).unwrap_or_else(|position| position);
                completed.add(position);
                next += 1;
            }
            let newer = match read.access {
                Access::Read(ReadSource::Write(write)) => {
                    let end = self.node(write).ret;
                    calls.partition_point(|call| *call < end)
                }
                _ => 0,
            };
            lower_bound = lower_bound.max(completed.count_from(newer) + 1);
        }
        lower_bound
    }

    /// Returns an upper bound on the k of k-atomicity, by assuming that the writes took effect in
    /// ascending `order`. Returns `None` if that order contradicts real time or cannot explain the
    /// reads.
    fn upper_bound(&self, order: &dyn Fn(u32) -> u32) -> Option<u32> {
        let mut sorted = self.writes.clone();
        sorted.sort_by_key(|write| (order(*write), self.node(*write).call));
        let mut positions = vec![0; self.reads_from.len()];
        for (position, write) in (1u32..).zip(&sorted) {
            positions[*write as usize] = position;
        }
        // For each write: when it completed (as a position in the history), and its index in the
        // assumed write order. A read cannot take effect before any write or read that completed
        // before its invocation.
        let mut ended: Vec<(u32, u32)> =
            sorted.iter().map(|it| (self.node(*it).ret, positions[*it as usize])).collect();
        ended.sort_unstable();
        let first_later = EarliestWriteIndex::new(self, &sorted, &positions)?;
        let mut reads = BinaryHeap::new();
        let (mut next, mut least, mut upper_bound) = (0, 0, 1);
        for &read in &self.reads {
            let node = self.node(read);
            while let Some((_, position)) = ended.get(next).filter(|(end, _)| *end < node.call) {
                least = least.max(*position);
                next += 1;
            }
            while let Some(&Reverse((end, position))) = reads.peek() {
                if end >= node.call {
                    break;
                }
                least = least.max(position);
                reads.pop();
            }
            let source =
                self.reads_from.write_read_by(read).map_or(0, |write| positions[write as usize]);
            let position = least.max(source);
            if position >= first_later.lowest_position_after(node.ret) {
                return None;
            }
            reads.push(Reverse((node.ret, position)));
            upper_bound = upper_bound.max(position - source + 1);
        }
        Some(upper_bound)
    }
}

/// For any point in the history, finds which of the writes invoked after that point comes first in
/// an assumed write order.
struct EarliestWriteIndex {
    calls: Vec<u32>,
    positions: Vec<u32>,
}

impl EarliestWriteIndex {
    /// Builds the index. Returns `None` if the write order contradicts real time.
    fn new(versions: &KeyOperations<'_>, sorted: &[u32], positions: &[u32]) -> Option<Self> {
        let mut by_call: Vec<(u32, u32)> =
            sorted.iter().map(|it| (versions.node(*it).call, positions[*it as usize])).collect();
        by_call.sort_unstable();
        let calls: Vec<u32> = by_call.iter().map(|(call, _)| *call).collect();
        let mut positions: Vec<u32> = by_call.iter().map(|(_, position)| *position).collect();
        for position in (1..positions.len()).rev() {
            positions[position - 1] = positions[position - 1].min(positions[position]);
        }
        let first = EarliestWriteIndex { calls, positions };
        let mut numbered = (1u32..).zip(sorted);
        let respects_real_time = numbered
            .all(|(position, it)| position < first.lowest_position_after(versions.node(*it).ret));
        respects_real_time.then_some(first)
    }

    fn lowest_position_after(&self, instant: u32) -> u32 {
        let next = self.calls.partition_point(|call| *call <= instant);
        self.positions.get(next).copied().unwrap_or(u32::MAX)
    }
}
