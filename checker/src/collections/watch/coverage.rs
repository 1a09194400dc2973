//! Counts the watches that must receive a change, without visiting each watch.

use std::ops::RangeInclusive;

use rustc_hash::{FxHashMap, FxHashSet};

use super::CompletedWatch;

/// An index of watches by the keys and revisions that they cover.
pub(super) struct Coverage<'a> {
    /// The watches that cover some revision, with their revisions.
    watches: Vec<(&'a CompletedWatch<'a>, RangeInclusive<i64>)>,
    by_key: FxHashMap<&'a str, Periods>,
    by_prefix: FxHashMap<&'a str, Periods>,
    /// The distinct lengths of the prefixes, in ascending order.
    prefix_lengths: Vec<usize>,
    /// For each revision and key, the number of covering watches that received the change.
    receivers: FxHashMap<(i64, &'a str), u64>,
}

/// The first and the last revisions of some watches, each in ascending order.
#[derive(Default)]
struct Periods {
    starts: Vec<i64>,
    ends: Vec<i64>,
}

impl Periods {
    fn count(&self, revision: i64) -> u64 {
        let begun = self.starts.partition_point(|&start| start <= revision);
        (begun - self.ends.partition_point(|&end| end < revision)) as u64
    }
}

impl<'a> Coverage<'a> {
    pub(super) fn of(all: &'a [CompletedWatch<'a>]) -> Self {
        let mut coverage = Coverage {
            watches: Vec::new(),
            by_key: FxHashMap::default(),
            by_prefix: FxHashMap::default(),
            prefix_lengths: Vec::new(),
            receivers: FxHashMap::default(),
        };
        for watch in all {
            if let Some(revisions) = watch.revisions().filter(|revisions| !revisions.is_empty()) {
                coverage.add(watch, revisions);
            }
        }
        for periods in coverage.by_key.values_mut().chain(coverage.by_prefix.values_mut()) {
            periods.starts.sort_unstable();
            periods.ends.sort_unstable();
        }
        coverage.prefix_lengths.extend(coverage.by_prefix.keys().map(|prefix| prefix.len()));
        coverage.prefix_lengths.sort_unstable();
        coverage.prefix_lengths.dedup();
        coverage
    }

    fn add(&mut self, watch: &'a CompletedWatch<'a>, revisions: RangeInclusive<i64>) {
        let periods = match &watch.key {
            Some(key) => self.by_key.entry(key).or_default(),
            None => self.by_prefix.entry(&watch.prefix).or_default(),
        };
        periods.starts.push(*revisions.start());
        periods.ends.push(*revisions.end());
        let mut received = FxHashSet::default();
        for (change @ (revision, key), _) in watch.events() {
            if revisions.contains(revision) && watch.covers_key(key) && received.insert(change) {
                *self.receivers.entry((*revision, key)).or_default() += 1;
            }
        }
        self.watches.push((watch, revisions));
    }

    /// Returns the number of lookups that counting the watches of one change takes.
    pub(super) fn lookup_cost(&self) -> usize {
        1 + self.prefix_lengths.len()
    }

    /// Returns the number of watches that must receive a change of `key` at `revision`.
    pub(super) fn count(&self, key: &str, revision: i64) -> u64 {
        let lengths = self.prefix_lengths.iter().take_while(|&&length| length <= key.len());
        let prefixes = lengths.filter_map(|&length| self.by_prefix.get(key.get(..length)?));
        prefixes.chain(self.by_key.get(key)).map(|periods| periods.count(revision)).sum()
    }

    /// Returns the number of watches that must receive such a change, but did not.
    pub(super) fn missing(&self, key: &str, revision: i64) -> u64 {
        self.count(key, revision) - self.receivers.get(&(revision, key)).unwrap_or(&0)
    }

    /// Returns the first of the [`missing`](Self::missing) watches. This takes linear time.
    pub(super) fn first_missing(&self, key: &str, revision: i64) -> Option<&'a CompletedWatch<'a>> {
        let found = self.watches.iter().find(|(watch, revisions)| {
            let mut received = watch.events().map(|((at, name), _)| (*at, &**name));
            revisions.contains(&revision)
                && watch.covers_key(key)
                && !received.any(|change| change == (revision, key))
        });
        found.map(|&(watch, _)| watch)
    }
}
