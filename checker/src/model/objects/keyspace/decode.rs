//! Decodes a key-value store with listings, and sets with reads of all elements.

use std::ops::Range;
use std::sync::Arc;

use indexmap::IndexSet;
use rustc_hash::{FxBuildHasher, FxHashMap};

use super::KeyspaceOperation::{self, List, OnKey};
use super::{Key, Keyspace, Listing};
use crate::common::sort;
use crate::history::operation::{History, OpId, Operation, Outcome};
use crate::history::value::Value;
use crate::history::value::intern::ValueId;
use crate::model::objects::kv::{self, Content, KeyOperation, Kv, Listed, RecordedOperation};
use crate::model::objects::set::{self, SetOperation};
use crate::model::{
    Call, CallsOfKey, ModelError, Part, Specification, calls_by_key, malformed_argument_error,
    malformed_key_error, malformed_result_error,
};

/// The function that lists a store's keys.
pub(crate) const LIST: &str = "list";
/// The function that reads a whole set.
const READ: &str = "read";

pub(crate) fn has_listings(history: &History) -> bool {
    history.functions().any(|f| f == LIST)
}

pub(crate) fn has_whole_reads(history: &History) -> bool {
    history.functions().any(|f| f == READ)
}

/// Returns the successful operations of the function `f`.
fn successes<'h>(history: &'h History, f: &str) -> impl Iterator<Item = Operation<'h>> {
    history.operations().filter(move |it| it.outcome() == Outcome::Ok && it.f() == f)
}

fn listed(history: &History, f: &str) -> Arc<Listed> {
    let listings = successes(history, f).map(Operation::id).collect();
    Arc::new(Listed { listings, is_set: f == READ })
}

/// Returns the items that the successful `listing` has returned. `nil` means none.
fn items_of<'h>(
    history: &'h History,
    listing: Operation<'_>,
    expected: &'static str,
) -> Result<&'h [ValueId], ModelError> {
    match listing.output_id() {
        ValueId::NIL => Ok(&[]),
        output => {
            history.values().items(output).ok_or_else(|| malformed_result_error(listing, expected))
        }
    }
}

fn sorted(mut keys: Vec<u32>) -> Box<[u32]> {
    keys.sort_unstable();
    keys.into()
}

/// Decodes each set of `history`.
pub(crate) fn decode_sets(history: &History) -> Result<Vec<Part<Keyspace>>, ModelError> {
    let mut elements: IndexSet<ValueId, FxBuildHasher> = IndexSet::default();
    let mut index_of = |element: ValueId| elements.insert_full(element).0 as u32;
    let sets = calls_by_key(history, |operation| {
        if operation.f() != READ {
            let (decoded, element) = (set::decode_operation(operation)?, operation.input_id());
            if element == ValueId::NIL {
                return Err(malformed_argument_error(operation, "an element, not nil"));
            }
            return Ok(decoded.map(|it| OnKey(index_of(element), as_key_operation(it, element))));
        }
        if operation.outcome() != Outcome::Ok {
            return Ok(None);
        }
        const EXPECTED: &str = "a list of all elements, none of them nil";
        let items = items_of(history, operation, EXPECTED)?;
        if items.contains(&ValueId::NIL) {
            return Err(malformed_result_error(operation, EXPECTED));
        }
        let shown = sorted(items.iter().copied().map(&mut index_of).collect());
        Ok(Some(List(Arc::new(Listing { covered: 0..u32::MAX, shown }))))
    })?;
    let specification = Kv::of_whole_values().with_listings(listed(history, READ));
    let key = |element: ValueId| Key {
        name: history.values().get(element),
        specification: specification.clone(),
        presence: Some(KeyOperation::Get(Content::Whole(element))),
    };
    let keyspace = Keyspace { keys: elements.into_iter().map(key).collect(), is_set: true };
    Ok(sets.into_iter().map(|set| set.into_part(keyspace.clone())).collect())
}

/// Returns `operation` as one on a key, whose value is `element` while that is in the set.
fn as_key_operation(operation: SetOperation, element: ValueId) -> KeyOperation {
    let content =
        |is_present: bool| Content::Whole(if is_present { element } else { ValueId::NIL });
    match operation {
        SetOperation::Found(is_present) => KeyOperation::Get(content(is_present)),
        SetOperation::Made(is_present) => KeyOperation::Put(content(is_present)),
        SetOperation::Changed(is_present) => {
            KeyOperation::Cas(Box::new([content(!is_present), content(is_present)]))
        }
    }
}

/// Decodes all keys of a key-value history as one object.
pub(crate) fn decode_store(history: &History) -> Result<Part<Keyspace>, ModelError> {
    check_keys_and_values(history)?;
    let mut recorded = kv::recorded_keys(history)?;
    recorded.retain(|key| key.key.is_some());
    let names = Names::of(history, &mut recorded)?;
    let listed = listed(history, LIST);
    let (mut keys, mut calls, mut failed) = (Vec::new(), Vec::new(), Vec::new());
    for (index, recorded) in (0..).zip(&recorded) {
        let (part, has_empty_values) = decode_key(history, recorded);
        let on_key =
            |call: &Call<KeyOperation>| call.with_operation(OnKey(index, call.operation.clone()));
        calls.extend(part.calls.iter().map(on_key));
        failed.extend(part.failed.iter().map(on_key));
        let presence = KeyOperation::CasMismatch(part.specification.init());
        keys.push(Key {
            name: part.key.unwrap_or_default(),
            specification: part.specification.with_listings(Arc::clone(&listed)),
            presence: Some(presence).filter(|_| !has_empty_values),
        });
    }
    for listing in successes(history, LIST) {
        let (id, call, ret): (OpId, _, _) = (listing.id(), listing.call(), listing.ret());
        calls.push(Call { id, operation: names.decode(history, listing)?, call, ret });
    }
    sort::by_key(&mut calls, |call| call.call);
    let specification = Keyspace { keys: keys.into(), is_set: false };
    Ok(Part { key: None, specification, calls, failed })
}

/// Checks that exactly the listings have no key, that they have results, and that the puts store something.
fn check_keys_and_values(history: &History) -> Result<(), ModelError> {
    for operation in history.operations() {
        let expected = match (operation.f() == LIST, operation.key_id()) {
            (true, Some(_)) => "no key, and its prefix as the value",
            (false, None) => "a key, because the history has listings",
            _ => continue,
        };
        return Err(malformed_key_error(operation, expected));
    }
    // Go records an empty list as `nil`, but so does a recorder that omits the results.
    let listings = || successes(history, LIST);
    if let Some(first) = listings().next()
        && listings().all(|listing| listing.output_id() == ValueId::NIL)
    {
        return Err(malformed_result_error(
            first,
            "a list of keys as its result, even an empty one",
        ));
    }
    // A write of `nil` is a deletion, but only beside other writes.
    let puts = || history.operations().filter(|it| matches!(it.f(), "put" | "write" | "w"));
    match puts().next().filter(|_| puts().all(|put| put.input_id() == ValueId::NIL)) {
        Some(put) => Err(malformed_argument_error(put, "a value, such as true, to create its key")),
        None => Ok(()),
    }
}

/// Decodes one key. Also returns whether it may exist with a value that counts as none, such as `""`.
fn decode_key(history: &History, key: &CallsOfKey<RecordedOperation>) -> (Part<Kv>, bool) {
    let mut part = kv::decode_key(history, key);
    let is_empty_value = |value: ValueId| value != ValueId::NIL && kv::is_empty(history, value);
    if !key.calls.iter().filter_map(|call| call.operation.written()).any(is_empty_value) {
        return (part, false);
    }
    // If only listings read the key, and it has no other value to clear, its empty value is not none.
    let as_put = |call: &Call<RecordedOperation>| match call.operation {
        RecordedOperation::Put(value) if kv::is_empty(history, value) => {
            Some(call.with_operation(KeyOperation::Put(Content::Whole(value))))
        }
        _ => None,
    };
    match key.calls.iter().map(as_put).collect() {
        Some(puts) => {
            (part.specification, part.calls) = (Kv::of_whole_values(), puts);
            (part, false)
        }
        None => (part, true),
    }
}

/// The names of a store's keys.
struct Names {
    /// In the order of the keys' indices, which is sorted.
    sorted: Vec<String>,
    /// The index of each item of a listing.
    indices: FxHashMap<ValueId, u32>,
}

impl Names {
    /// Adds the keys that only listings mention to `keys`, and sorts those by name.
    fn of(
        history: &History,
        keys: &mut Vec<CallsOfKey<RecordedOperation>>,
    ) -> Result<Self, ModelError> {
        let mut items: IndexSet<ValueId, FxBuildHasher> = IndexSet::default();
        for listing in successes(history, LIST) {
            let listed = items_of(history, listing, "a list of keys")?;
            let known = items.len();
            items.extend(listed);
            let mut new = items.iter().skip(known).map(|item| history.values().get(*item));
            if new.any(|item| matches!(item, Value::Nil | Value::List(_) | Value::Map(_))) {
                return Err(malformed_result_error(
                    listing,
                    "a list of keys, without their values",
                ));
            }
        }
        // A listing has the names of the keys, so "1" is the key 1.
        let name_of = |item: &ValueId| history.values().get(*item).name();
        let name = |key: &CallsOfKey<_>| key.key.as_ref().map(Value::name).unwrap_or_default();
        let mut known: IndexSet<String, FxBuildHasher> = keys.iter().map(name).collect();
        for item in items.iter().filter(|item| known.insert(name_of(item))) {
            let key = Some(history.values().get(*item));
            keys.push(CallsOfKey { key, calls: Vec::new(), failed: Vec::new() });
        }
        keys.sort_by_cached_key(name);
        let sorted: Vec<String> = keys.iter().map(name).collect();
        let index_of = |item: ValueId| {
            let (value, name) = (Some(history.values().get(item)), name_of(&item));
            let first = sorted.partition_point(|other| *other < name);
            let mut namesakes = (first..sorted.len()).take_while(|index| sorted[*index] == name);
            (item, namesakes.find(|index| keys[*index].key == value).unwrap_or(first) as u32)
        };
        let indices = items.into_iter().map(index_of).collect();
        Ok(Names { sorted, indices })
    }

    /// Returns the indices of the keys that begin with `prefix`.
    fn with_prefix(&self, prefix: &str) -> Range<u32> {
        let start = self.sorted.partition_point(|name| **name < *prefix);
        let count = self.sorted[start..].partition_point(|name| name.starts_with(prefix));
        start as u32..(start + count) as u32
    }

    fn decode(
        &self,
        history: &History,
        listing: Operation<'_>,
    ) -> Result<KeyspaceOperation, ModelError> {
        let covered = match listing.input() {
            Value::Nil => self.with_prefix(""),
            Value::Text(prefix) => self.with_prefix(&prefix),
            _ => return Err(malformed_argument_error(listing, "a prefix as text, or nil")),
        };
        let items = items_of(history, listing, "a list of keys")?;
        let shown = sorted(items.iter().map(|item| self.indices[item]).collect());
        if !shown.iter().all(|key| covered.contains(key)) {
            return Err(malformed_result_error(listing, "whole keys, which begin with its prefix"));
        }
        Ok(List(Arc::new(Listing { covered, shown })))
    }
}
