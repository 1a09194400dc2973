//! Finds the reads that returned a value which a causally preceding write had overwritten.
//!
//! Such a read lies at the end of a causal path from its version through another write of the key.
//! In a topological order, the whole path lies between the version and the read. So only a version
//! with another write before its last read is *suspect*, and only that stretch of the order needs a
//! visit. One sweep follows 64 suspects, each with one bit. The cost grows with the age of the
//! values that are read, and not with the number of sessions.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::reads_from::{Access, ReadSource, ReadsFromHistory};
use crate::model::budget::{Budget, Resource};

/// Returns a topological order of session order and reads-from that stays close to the order of
/// invocation, or `None` if they form a cycle.
pub(super) fn causal_sort(reads_from: &ReadsFromHistory) -> Option<Vec<u32>> {
    let nodes = 0..reads_from.len() as u32;
    let entry = |node: u32| Reverse((reads_from.node(node).call, node));
    let mut missing: Vec<usize> =
        nodes.clone().map(|node| causes(reads_from, node).count()).collect();
    let mut ready: BinaryHeap<_> =
        nodes.filter(|node| missing[*node as usize] == 0).map(entry).collect();
    let mut sorted = Vec::with_capacity(reads_from.len());
    while let Some(Reverse((_, node))) = ready.pop() {
        sorted.push(node);
        let readers = reads_from.readers(node).iter().copied();
        for effect in readers.chain(reads_from.next_in_session(node)) {
            missing[effect as usize] -= 1;
            if missing[effect as usize] == 0 {
                ready.push(entry(effect));
            }
        }
    }
    (sorted.len() == reads_from.len()).then_some(sorted)
}

/// The result of looking for stale reads.
pub(super) struct StaleReads {
    /// The stale read that was invoked first, among those found.
    pub(super) earliest: Option<u32>,
    /// The limit that was reached before all reads were checked, if any.
    pub(super) limit: Option<Resource>,
}

/// A version that another write of its key follows before its last read.
#[derive(Clone, Copy)]
struct Suspect {
    /// See [`version_number`].
    version: usize,
    key: usize,
    /// The position of the version's write or, for an initial value, of the key's first write.
    start: usize,
    /// The position of the version's last read.
    end: usize,
}

/// The suspects of one sweep that causally precede an operation, with one bit for each.
#[derive(Clone, Copy, Default)]
struct CausalPast {
    written: u64,
    overwritten: u64,
}

/// Looks for stale reads. `sorted` must be the result of [`causal_sort`].
pub(super) fn find(reads_from: &ReadsFromHistory, sorted: &[u32], budget: &Budget) -> StaleReads {
    let mut positions = vec![0; sorted.len()];
    for (position, node) in sorted.iter().enumerate() {
        positions[*node as usize] = position;
    }
    let mut version_bits = vec![0u64; reads_from.len() + reads_from.key_count()];
    let mut key_bits = vec![0u64; reads_from.key_count()];
    let mut found = StaleReads { earliest: None, limit: None };
    let mut work = 0;
    for batch in suspects(reads_from, sorted, &positions).chunks(u64::BITS as usize) {
        // Each sweep is charged before the next, so the first one runs even after the deadline.
        if let Err(limit) = budget.work(work) {
            return StaleReads { limit: Some(limit), ..found };
        }
        let mut initial_bits = 0;
        for (bit, suspect) in batch.iter().enumerate() {
            version_bits[suspect.version] = 1 << bit;
            key_bits[suspect.key] |= 1 << bit;
            initial_bits |= u64::from(suspect.version >= reads_from.len()) << bit;
        }
        let start = batch[0].start;
        let end = batch.iter().map(|suspect| suspect.end).fold(start, usize::max);
        let mut pasts: Vec<CausalPast> = Vec::with_capacity(end + 1 - start);
        for &node in &sorted[start..=end] {
            let mut past = CausalPast { written: initial_bits, overwritten: 0 };
            for cause in causes(reads_from, node) {
                if let Some(offset) = positions[cause as usize].checked_sub(start) {
                    past.written |= pasts[offset].written;
                    past.overwritten |= pasts[offset].overwritten;
                }
            }
            let bit = version_bits[version_number(reads_from, node)];
            if reads_from.is_write(node) {
                past.overwritten |= past.written & key_bits[reads_from.node(node).object as usize];
                past.written |= bit;
            } else if past.overwritten & bit != 0 {
                let reads = found.earliest.into_iter().chain([node]);
                found.earliest = reads.min_by_key(|read| reads_from.node(*read).call);
            }
            pasts.push(past);
        }
        for suspect in batch {
            (version_bits[suspect.version], key_bits[suspect.key]) = (0, 0);
        }
        work = pasts.len() * batch.len();
    }
    found
}

/// Returns a write that causally precedes the stale `read` and overwrote its value: the last such
/// write of the first session that has one.
pub(super) fn missed_write(
    reads_from: &ReadsFromHistory,
    sorted: &[u32],
    read: u32,
) -> Option<u32> {
    let source = reads_from.write_read_by(read);
    let mut follows_source = vec![source.is_none(); sorted.len()];
    for &node in sorted {
        follows_source[node as usize] |= causes(reads_from, node)
            .any(|cause| Some(cause) == source || follows_source[cause as usize]);
    }
    let mut precedes_read = vec![false; sorted.len()];
    for &node in sorted.iter().rev() {
        if node == read || precedes_read[node as usize] {
            causes(reads_from, node).for_each(|cause| precedes_read[cause as usize] = true);
        }
    }
    let is_missed = |node: &u32| {
        follows_source[*node as usize]
            && precedes_read[*node as usize]
            && reads_from.is_write(*node)
            && reads_from.node(*node).object == reads_from.node(read).object
    };
    let missed = sorted.iter().copied().filter(is_missed);
    missed.min_by_key(|write| (reads_from.node(*write).session, Reverse(*write)))
}

/// Returns the suspects in the order of their starts.
fn suspects(reads_from: &ReadsFromHistory, sorted: &[u32], positions: &[usize]) -> Vec<Suspect> {
    let mut by_version: Vec<Option<Suspect>> =
        vec![None; reads_from.len() + reads_from.key_count()];
    let mut first_writes: Vec<Option<usize>> = vec![None; reads_from.key_count()];
    let mut latest_writes: Vec<Option<u32>> = vec![None; reads_from.key_count()];
    for (position, &node) in sorted.iter().enumerate() {
        let key = reads_from.node(node).object as usize;
        let source = reads_from.write_read_by(node);
        if reads_from.is_write(node) {
            first_writes[key].get_or_insert(position);
            latest_writes[key] = Some(node);
        } else if source != latest_writes[key] {
            let version = version_number(reads_from, node);
            let start = source.map(|write| positions[write as usize]).or(first_writes[key]);
            by_version[version] = start.map(|start| Suspect { version, key, start, end: position });
        }
    }
    let mut suspects: Vec<Suspect> = by_version.into_iter().flatten().collect();
    crate::common::sort::by_key(&mut suspects, |suspect| suspect.start as u64);
    suspects
}

/// Returns the number of the version that `node` wrote or read. A write has its own index, and the
/// initial values of the keys follow all indexes.
fn version_number(reads_from: &ReadsFromHistory, node: u32) -> usize {
    let own = reads_from.node(node);
    match own.access {
        Access::Write => node as usize,
        Access::Read(ReadSource::Write(write)) => write as usize,
        Access::Read(ReadSource::Initial) => reads_from.len() + own.object as usize,
    }
}

/// Returns the operations that directly precede `node` in the causal order.
fn causes(reads_from: &ReadsFromHistory, node: u32) -> impl Iterator<Item = u32> {
    reads_from.previous_in_session(node).into_iter().chain(reads_from.write_read_by(node))
}
