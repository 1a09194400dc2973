//! Narrows a violation of a keyspace down to the keys and reads that cause it.
//!
//! Leaving out a read keeps a history linearizable, and so does leaving out a key, if the listings omit it
//! too. So does leaving out what a put has overwritten before any remaining read.

use std::sync::Arc;

use rustc_hash::FxHashMap;

use super::{NoOrder, find_order};
use crate::common::sort;
use crate::engines::elements::narrowing::{Selection, select_groups};
use crate::history::operation::NEVER;
use crate::model::budget::Budget;
use crate::model::objects::keyspace::KeyspaceOperation::{self, List, OnKey};
use crate::model::objects::keyspace::{Keyspace, Listing};
use crate::model::objects::kv::KeyOperation;
use crate::model::{Call, Specification};

type Op = Call<KeyspaceOperation>;

/// Returns a smaller violation than `calls`, whose last completion is one.
pub(in crate::engines) fn narrow(keyspace: &Keyspace, calls: &[Op], budget: &Budget) -> Vec<Op> {
    let groups = Groups::of(keyspace, calls);
    let mut is_violation = |selection: &Selection| {
        !budget.is_exhausted()
            && matches!(
                find_order(keyspace, &groups.select(calls, selection), budget),
                Err(NoOrder::Stuck(_))
            )
    };
    let mut kept = groups.select(calls, &select_groups(groups.count, &mut is_violation));
    for &key in groups.of_keys.keys() {
        if kept.iter().any(|call| operation_on(call, key).is_some()) {
            drop_overwritten(keyspace, key, &mut kept);
        }
    }
    kept
}

/// The groups that can be left out: each read, and all operations on one key. Recent ones come first.
struct Groups {
    count: u32,
    of_calls: Vec<u32>,
    of_keys: FxHashMap<u32, u32>,
}

impl Groups {
    fn of(keyspace: &Keyspace, calls: &[Op]) -> Self {
        let mut indices: Vec<usize> = (0..calls.len()).collect();
        let last_event = |call: &Op| if call.ret == NEVER { call.call } else { call.ret };
        sort::by_key(&mut indices, |index| NEVER - last_event(&calls[*index]));
        let mut groups =
            Groups { count: 0, of_calls: vec![0; calls.len()], of_keys: FxHashMap::default() };
        for index in indices {
            let operation = &calls[index].operation;
            let mut group = match operation {
                OnKey(key, _) => groups.of_key(*key),
                List(_) => 0,
            };
            if keyspace.is_read(operation) {
                group = groups.count;
                groups.count += 1;
            }
            groups.of_calls[index] = group;
        }
        // A listing may show a key that has no operation.
        for call in calls {
            if let List(listing) = &call.operation {
                listing.shown.iter().for_each(|key| _ = groups.of_key(*key));
            }
        }
        groups
    }

    fn of_key(&mut self, key: u32) -> u32 {
        let group = *self.of_keys.entry(key).or_insert(self.count);
        self.count = self.count.max(group + 1);
        group
    }

    fn select(&self, calls: &[Op], selection: &Selection) -> Vec<Op> {
        let has_key = |key: &u32| selection.contains(self.of_keys[key]);
        let project = |call: &Op| match &call.operation {
            OnKey(key, _) => has_key(key).then(|| call.clone()),
            List(listing) => {
                let shown = listing.shown.iter().copied().filter(has_key).collect();
                let covered = listing.covered.clone();
                Some(call.with_operation(List(Arc::new(Listing { covered, shown }))))
            }
        };
        let selected = calls.iter().zip(&self.of_calls).filter(|it| selection.contains(*it.1));
        selected.filter_map(|(call, _)| project(call)).collect()
    }
}

fn operation_on(call: &Op, key: u32) -> Option<&KeyOperation> {
    match &call.operation {
        OnKey(own, operation) if *own == key => Some(operation),
        OnKey(..) | List(_) => None,
    }
}

/// Drops the updates of `key` that completed before its last put that precedes all reads.
fn drop_overwritten(keyspace: &Keyspace, key: u32, calls: &mut Vec<Op>) {
    let reads = calls.iter().filter(|call| keyspace.is_read(&call.operation));
    let first_read = reads.map(|read| read.call).min().unwrap_or(0);
    let specification = &keyspace.key(key).specification;
    let is_conditional =
        |call: &Op| operation_on(call, key).is_some_and(|it| !specification.is_unconditional(it));
    let hides_earlier_updates = |put: &&Op| {
        let overlaps = |other: &Op| other.call < put.ret && put.call < other.ret;
        matches!(operation_on(put, key), Some(KeyOperation::Put(_)))
            && put.ret < first_read
            && !calls.iter().any(|other| overlaps(other) && is_conditional(other))
    };
    if let Some(start) = calls.iter().rfind(hides_earlier_updates).map(|put| put.call) {
        calls.retain(|call| call.ret > start || operation_on(call, key).is_none());
    }
}
