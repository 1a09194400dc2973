//! Lists the versions of a key that a read can have seen, given when the transactions took effect.

use crate::transactions::graph::jagged_array::JaggedArray;
use crate::transactions::input::history::NEVER;
use crate::transactions::order::time_estimates::TimeInterval;
use crate::transactions::versions::indexed_history::IndexedHistory;

/// A version, with the interval of its writer.
#[derive(Clone, Copy, Default)]
struct TimedVersion {
    version: u32,
    call: u32,
    ret: u32,
    /// The latest invocation of a committed writer of the key, up to this version.
    latest_call: u32,
    /// The earliest invocation of a writer with a deadline, from this version on.
    earliest_call: u32,
    /// For a writer without a deadline, the time after which it is taken to have no effect.
    expiry: u32,
}

/// The versions of each key, sorted by the deadlines of their writers.
pub(super) struct Candidates {
    /// The interval in which each transaction took effect. It ends at [`NEVER`] only if the
    /// transaction may not have taken effect at all.
    pub(super) intervals: Vec<TimeInterval>,
    /// The time after its invocation within which such a transaction is taken to have had its
    /// effect, if any. Unless this is [`NEVER`], the effect also precedes its recorded timeout.
    max_delay: u32,
    versions: JaggedArray<TimedVersion>,
}

impl Candidates {
    /// Sorts the versions of `indexed`. The graph must order all `intervals` that do not overlap.
    pub(super) fn new(
        indexed: &IndexedHistory<'_>,
        intervals: Vec<TimeInterval>,
        max_delay: u32,
    ) -> Self {
        let mut is_needed = vec![false; indexed.key_count() as usize];
        for read in &indexed.ambiguous_reads {
            is_needed[indexed.history.key_reads[read.id as usize].key as usize] = true;
        }
        let keys = (0..indexed.key_count()).filter(|key| is_needed[*key as usize]);
        // Transactions are sorted by completion, so the next deadline bounds the time of a timeout.
        let mut expiries = vec![NEVER; intervals.len() + 1];
        for txn in (0..intervals.len()).rev().filter(|_| max_delay != NEVER) {
            let has_completed = indexed.completed_at(txn as u32) != NEVER;
            expiries[txn] = if has_completed { intervals[txn].ret } else { expiries[txn + 1] };
        }
        let timed = |version: u32| {
            let writer = indexed.writer[version as usize] as usize;
            let (TimeInterval { call, ret }, expiry) = (intervals[writer], expiries[writer]);
            let timed = TimedVersion { version, call, ret, expiry, ..TimedVersion::default() };
            (indexed.key[version as usize], timed)
        };
        let written = keys.clone().flat_map(|key| indexed.versions_of(key).skip(1));
        let mut versions = JaggedArray::new(is_needed.len(), written.map(timed));
        for key in keys {
            let row = versions.row_mut(key);
            row.sort_unstable_by_key(|timed| (timed.ret, timed.call, timed.version));
            let (mut latest, mut earliest) = (0, NEVER);
            for timed in row.iter_mut() {
                if indexed.completed_at(indexed.writer[timed.version as usize]) != NEVER {
                    latest = latest.max(timed.call);
                }
                timed.latest_call = latest;
            }
            for timed in row.iter_mut().rev().filter(|timed| timed.ret != NEVER) {
                earliest = earliest.min(timed.call);
                timed.earliest_call = earliest;
            }
        }
        Candidates { intervals, max_delay, versions }
    }

    /// Returns a time such that every version of `key` whose writer ended before it was overwritten
    /// by a transaction that completed before `reader` was invoked.
    pub(super) fn overwritten_until(&self, key: u32, reader: u32) -> u32 {
        let row = self.versions.row(key);
        let ended = row.partition_point(|timed| timed.ret < self.intervals[reader as usize].call);
        row[..ended].last().map_or(0, |timed| timed.latest_call)
    }

    /// Returns the versions of `key` that can have been written after the time `since`, and before
    /// `reader` ended. The initial version is not among them.
    pub(super) fn written_since(
        &self,
        key: u32,
        since: u32,
        reader: u32,
    ) -> impl Iterator<Item = u32> {
        let (row, until) = (self.versions.row(key), self.intervals[reader as usize].ret);
        let (bounded, open) = row.split_at(row.partition_point(|timed| timed.ret != NEVER));
        let bounded = &bounded[bounded.partition_point(|timed| timed.ret < since)..];
        let bounded = bounded.iter().take_while(move |timed| timed.earliest_call <= until);
        let is_expired = |timed: &TimedVersion| timed.call.saturating_add(self.max_delay) < since;
        let open = open[open.partition_point(is_expired)..].iter();
        let open = open.take_while(move |timed| timed.call <= until);
        let open = open.filter(move |timed| timed.expiry >= since);
        bounded.filter(move |timed| timed.call <= until).chain(open).map(|timed| timed.version)
    }

    /// Returns whether `txn` is indeterminate, and no other transaction is known to depend on it.
    pub(super) fn is_optional(&self, txn: u32) -> bool {
        self.intervals[txn as usize].ret == NEVER
    }
}
