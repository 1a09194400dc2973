//! Splits the history of a keyspace by key. A listing becomes one read of each key that it covers.
//!
//! Those reads could outnumber the operations by far, so two kinds are left out. Neither changes whether
//! the history is linearizable, even if each listing must take effect at one moment.
//!
//! - A *certain* read gets its result in every order: all updates that could give another result completed
//!   before an operation that shows this one.
//! - A read *between* two others with the same result, while no other operation of the key is invoked or
//!   completes, and no listing with the other result is pending. Whatever changes the key between those two
//!   can take effect just after the first.

use std::ops::Range;

use super::KeyspaceOperation::{self, List, OnKey};
use super::{Key, Keyspace, Listing};
use crate::common::{sort, threads};
use crate::history::operation::NEVER;
use crate::history::value::Value;
use crate::history::value::intern::ValueId;
use crate::model::objects::kv::{Content, KeyOperation, Kv};
use crate::model::{Call, Part, Specification};
use rustc_hash::FxHashMap;

/// The operations on one key, in invocation order, with the reads that stand for listings.
#[derive(Debug)]
pub(crate) struct KeyHistory<'a> {
    pub(crate) index: u32,
    pub(crate) key: &'a Key,
    pub(crate) calls: Vec<Call<KeyOperation>>,
}

/// Returns each key of `keyspaces` as an object of its own. A listing is then part of several objects.
pub(crate) fn into_keys(keyspaces: &[Part<Keyspace>]) -> Vec<Part<Kv>> {
    let mut parts = Vec::new();
    for Part { key: set, specification, calls, failed } in keyspaces {
        let mut failed_on: FxHashMap<u32, Vec<Call<KeyOperation>>> = FxHashMap::default();
        for call in failed {
            if let OnKey(index, operation) = &call.operation {
                failed_on.entry(*index).or_default().push(call.with_operation(operation.clone()));
            }
        }
        for KeyHistory { index, key, calls } in specification.split(calls) {
            let name = match set {
                Some(set) => Value::list([set.clone(), key.name.clone()]),
                None => key.name.clone(),
            };
            let (specification, failed) = (key.specification.clone(), failed_on.remove(&index));
            parts.push(Part {
                key: Some(name),
                specification,
                calls,
                failed: failed.unwrap_or_default(),
            });
        }
    }
    parts
}

/// What the history has of one key, before the reads are chosen.
#[derive(Clone, Default)]
struct Mentions {
    calls: Vec<Call<KeyOperation>>,
    /// The indices of the listings that show the key, in order. One that repeats it is repeated here.
    shown_by: Vec<u32>,
}

impl Keyspace {
    /// Returns the history of each key that occurs in `calls`.
    pub(crate) fn split(&self, calls: &[Call<KeyspaceOperation>]) -> Vec<KeyHistory<'_>> {
        let listings = Listings::of(calls);
        let mut mentions: FxHashMap<u32, Mentions> = FxHashMap::default();
        for call in calls {
            if let OnKey(key, operation) = &call.operation {
                let own = &mut mentions.entry(*key).or_default().calls;
                own.push(call.with_operation(operation.clone()));
            }
        }
        for (index, listing) in (0..).zip(&listings.all) {
            for key in &listing.operation.shown {
                mentions.entry(*key).or_default().shown_by.push(index);
            }
        }
        let mut mentions: Vec<(u32, Mentions)> = mentions.into_iter().collect();
        sort::by_key(&mut mentions, |(key, _)| *key);
        let mut covering: Vec<Vec<Range<usize>>> = vec![Vec::new(); mentions.len()];
        for group in &listings.groups {
            let covered = &listings.all[group.start].operation.covered;
            let [start, end] = [covered.start, covered.end]
                .map(|bound| mentions.partition_point(|(key, _)| *key < bound));
            covering[start..end].iter_mut().for_each(|groups| groups.push(group.clone()));
        }
        let keys: Vec<_> = mentions.into_iter().zip(covering).collect();
        threads::map(&keys, |((index, mentions), groups)| {
            let key = self.key(*index);
            KeyHistory {
                index: *index,
                key,
                calls: listings.add_reads(key, mentions.clone(), groups),
            }
        })
    }
}

/// The completed listings of a history.
struct Listings<'a> {
    /// Sorted by the keys that they cover, and then by invocation.
    all: Vec<Call<&'a Listing>>,
    /// The ranges of `all` that cover the same keys.
    groups: Vec<Range<usize>>,
    /// For each listing, the latest completion in its group up to there.
    latest_returns: Vec<u32>,
}

impl<'a> Listings<'a> {
    fn of(calls: &'a [Call<KeyspaceOperation>]) -> Self {
        let listing = |call: &'a Call<KeyspaceOperation>| match &call.operation {
            List(listing) if call.ret != NEVER => Some(call.with_operation(&**listing)),
            List(_) | OnKey(..) => None,
        };
        let mut all: Vec<Call<&Listing>> = calls.iter().filter_map(listing).collect();
        sort::by(&mut all, |call| (call.operation.covered.start, call.operation.covered.end));
        let (mut groups, mut latest_returns) = (Vec::new(), Vec::new());
        for group in all.chunk_by(|one, next| one.operation.covered == next.operation.covered) {
            groups.push(latest_returns.len()..latest_returns.len() + group.len());
            let mut latest = 0;
            for listing in group {
                latest = listing.ret.max(latest);
                latest_returns.push(latest);
            }
        }
        Listings { all, groups, latest_returns }
    }

    /// Returns the calls on `key`, with the reads that are needed for the listings in `groups`.
    fn add_reads(
        &self,
        key: &Key,
        Mentions { mut calls, mut shown_by }: Mentions,
        groups: &[Range<usize>],
    ) -> Vec<Call<KeyOperation>> {
        let repeating = shown_by.chunk_by(|one, next| one == next).filter(|same| same.len() > 1);
        let repeating: Vec<usize> = repeating.map(|same| same[0] as usize).collect();
        shown_by.dedup();
        let is_shown = |listing: usize| shown_by.binary_search(&(listing as u32)).is_ok();
        let certainties = [false, true].map(|has_value| Certainty::of(key, &calls, has_value));

        let mut needed = Vec::new();
        // For each result, a position by which all earlier listings with it have completed.
        let mut pending_until = [0; 2];
        for period in self.boundaries(&calls, &shown_by).windows(2) {
            let runs = || groups.iter().filter_map(|group| self.invoked_in(group, period));
            let mut results = runs().map(|run| is_shown(run.start));
            let first = results.next();
            let is_unanimous = results.all(|result| Some(result) == first);
            for run in runs() {
                let result = is_shown(run.start);
                let contested_until =
                    if is_unanimous { pending_until[usize::from(!result)] } else { NEVER };
                let contested =
                    self.all[run.clone()].partition_point(|it| it.call < contested_until);
                needed.extend(run.start..run.start + contested);
                self.add_ends(run.start + contested..run.end, period[1], &mut needed);
                let own = &mut pending_until[usize::from(result)];
                *own = self.latest_returns[run.end - 1].max(*own);
            }
        }
        for index in needed.into_iter().filter(|index| repeating.binary_search(index).is_err()) {
            let (listing, is_shown) = (&self.all[index], is_shown(index));
            if !certainties[usize::from(is_shown)].holds_during(listing) {
                calls.extend(key.observation(is_shown).map(|read| listing.with_operation(read)));
            }
        }
        for index in repeating {
            let contents = [Content::Whole(ValueId::NOT_INTERNED), key.empty()];
            calls.push(self.all[index].with_operation(KeyOperation::Cas(Box::new(contents))));
        }
        sort::by_key(&mut calls, |call| call.call);
        calls
    }

    /// Returns the positions that divide the history into periods, in each of which none of `calls` begins or
    /// ends, and the listings of a group agree about the key.
    fn boundaries(&self, calls: &[Call<KeyOperation>], shown_by: &[u32]) -> Vec<u32> {
        let mut boundaries = vec![0, NEVER];
        boundaries.extend(calls.iter().flat_map(|call| [call.call, call.ret]));
        for run in shown_by.chunk_by(|one, next| one + 1 == *next) {
            let changes = [run[0], run[run.len() - 1] + 1];
            let listings = changes.into_iter().filter_map(|index| self.all.get(index as usize));
            boundaries.extend(listings.map(|listing| listing.call));
        }
        boundaries.sort_unstable();
        boundaries.dedup();
        boundaries
    }

    /// Returns the listings of `group` that were invoked from the first position of `period` until the second.
    fn invoked_in(&self, group: &Range<usize>, period: &[u32]) -> Option<Range<usize>> {
        let listings = &self.all[group.clone()];
        let [start, end] = [period[0], period[1]]
            .map(|position| group.start + listings.partition_point(|it| it.call < position));
        (start < end).then_some(start..end)
    }

    /// Adds the listings of `run` to `needed`, except those between two that complete before `end`.
    fn add_ends(&self, run: Range<usize>, end: u32, needed: &mut Vec<usize>) {
        let Some(last) = run.clone().rfind(|index| self.all[*index].ret < end) else {
            return needed.extend(run);
        };
        let (mut next, mut first_return) = (run.start, NEVER);
        while next < run.end && self.all[next].call < first_return {
            first_return = first_return.min(self.all[next].ret);
            needed.push(next);
            next += 1;
        }
        let last_call = self.all[last].call;
        let late =
            (next..run.end).rev().take_while(|index| self.latest_returns[*index] > last_call);
        needed.extend(late.filter(|index| self.all[*index].ret > last_call));
    }
}

/// Tells when a key has a value in every order, or when it has none in every order.
struct Certainty {
    holds_at_first: bool,
    /// The invocation of each update that can end this state, with the latest completion up to there.
    changes: Vec<(u32, u32)>,
    /// The completion of each operation after which it holds, with the latest invocation up to there.
    proofs: Vec<(u32, u32)>,
}

impl Certainty {
    fn of(key: &Key, calls: &[Call<KeyOperation>], has_value: bool) -> Self {
        let (mut changes, mut proofs) = (Vec::new(), Vec::new());
        for call in calls {
            match key.has_value_after(&call.operation) {
                Some(result) if result == has_value => proofs.push((call.ret, call.call)),
                Some(_) if !key.specification.is_read(&call.operation) => {
                    changes.push((call.call, call.ret));
                }
                _ => {}
            }
        }
        proofs.sort_unstable();
        for pairs in [&mut changes, &mut proofs] {
            for index in 1..pairs.len() {
                pairs[index].1 = pairs[index].1.max(pairs[index - 1].1);
            }
        }
        Certainty { holds_at_first: !has_value, changes, proofs }
    }

    fn holds_during(&self, listing: &Call<&Listing>) -> bool {
        let latest = |pairs: &[(u32, u32)], before: u32| {
            pairs[..pairs.partition_point(|pair| pair.0 < before)].last().map(|pair| pair.1)
        };
        let (change, proof) =
            (latest(&self.changes, listing.ret), latest(&self.proofs, listing.call));
        change < proof || change.is_none() && self.holds_at_first
    }
}
