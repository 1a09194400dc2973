//! Many keys that one operation can read together: a key-value store with `list`, or a set with `read`.
//!
//! ```json
//! {"process":0,"f":"put","key":"logs/a","value":1,"call":1,"return":2}
//! {"process":1,"f":"list","value":"logs/","output":["logs/a"],"call":3,"return":4}
//! ```
//!
//! A *listing* returns the keys that have a value, in any order and each once. A set is a store whose keys
//! are its elements. This specification takes each listing as one snapshot. If a listing may read each key
//! at another moment, the keys are [checked one by one](split) instead.

mod decode;
pub(crate) mod split;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use super::kv::{Content, KeyOperation, Kv};
use crate::history::operation::History;
use crate::history::value::Value;
use crate::model::Specification;
use crate::model::problem::{Algorithms, Specialised};
use KeyspaceOperation::{List, OnKey};
pub(crate) use decode::{LIST, decode_sets, decode_store, has_listings, has_whole_reads};

/// Specification of all keys of a store, or all elements of a set. Keys are known by their index.
#[derive(Clone, Debug)]
pub(crate) struct Keyspace {
    /// A store's keys are sorted by name, so those with one prefix have consecutive indices.
    pub(crate) keys: Arc<[Key]>,
    is_set: bool,
}

/// One key of a [`Keyspace`].
#[derive(Debug)]
pub(crate) struct Key {
    /// The key, as a listing shows it.
    name: Value,
    pub(crate) specification: Kv,
    /// The read that a listing with this key amounts to. It is `None` if the key may exist with an empty
    /// value, which [`Kv`] does not tell from no value.
    presence: Option<KeyOperation>,
}

/// An operation on a [`Keyspace`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum KeyspaceOperation {
    OnKey(u32, KeyOperation),
    List(Arc<Listing>),
}

/// A successful listing.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(crate) struct Listing {
    /// The keys that it asked for.
    pub(crate) covered: Range<u32>,
    /// Those of them that it returned, sorted. A listing with a duplicate is never legal.
    pub(crate) shown: Box<[u32]>,
}

/// The keys that have a value, sorted, each with its content.
type Contents = Arc<[(u32, Content)]>;

impl Key {
    /// Returns the read that a listing amounts to for this key, if it `is_shown` or not.
    fn observation(&self, is_shown: bool) -> Option<KeyOperation> {
        if is_shown { self.presence.clone() } else { Some(KeyOperation::Get(self.empty())) }
    }

    fn empty(&self) -> Content {
        self.specification.init()
    }

    /// Returns whether the key has a value just after `operation`, if that is certain.
    pub(crate) fn has_value_after(&self, operation: &KeyOperation) -> Option<bool> {
        let empty = self.empty();
        match operation {
            KeyOperation::Get(content) => Some(*content != empty),
            KeyOperation::Append(suffix) => (*suffix != empty).then_some(true),
            KeyOperation::Extend(_) => Some(true),
            KeyOperation::CasMismatch(expected) => (*expected == empty).then_some(true),
            update => update.replacement().map(|content| *content != empty),
        }
    }
}

impl Keyspace {
    pub(crate) fn key(&self, index: u32) -> &Key {
        &self.keys[index as usize]
    }

    /// Returns whether `listing` is legal if the `present` keys, in order, are those that it covers and that
    /// have a value.
    fn allows(&self, listing: &Listing, present: impl Iterator<Item = u32>) -> bool {
        let mut present = present.peekable();
        let mut is_explained =
            |key: &u32| present.next_if_eq(key).is_some() || self.key(*key).presence.is_none();
        listing.shown.is_sorted_by(|one, next| one < next)
            && listing.shown.iter().all(&mut is_explained)
            && present.next().is_none()
    }

    fn describe_keys(&self, keys: impl Iterator<Item = u32>) -> String {
        Value::list(keys.map(|key| self.key(key).name.clone())).to_string()
    }
}

/// Returns the keys of `contents` that `listing` covers.
fn covered_keys(contents: &Contents, listing: &Listing) -> impl Iterator<Item = u32> {
    contents.iter().map(|(key, _)| *key).filter(|key| listing.covered.contains(key))
}

impl Specification for Keyspace {
    type Operation = KeyspaceOperation;
    type State = Contents;

    const ALGORITHMS: Algorithms<Self> = Self::SPECIALISED;

    fn init(&self) -> Contents {
        Arc::from([])
    }

    fn step(&self, contents: &Contents, operation: &KeyspaceOperation) -> Option<Contents> {
        let (index, operation) = match operation {
            List(listing) => {
                let is_legal = self.allows(listing, covered_keys(contents, listing));
                return is_legal.then(|| Arc::clone(contents));
            }
            OnKey(index, operation) => (*index, operation),
        };
        let key = self.key(index);
        let (before, rest) = contents.split_at(contents.partition_point(|it| it.0 < index));
        let (old, after) = match rest {
            [(own, content), after @ ..] if *own == index => (content.clone(), after),
            after => (key.empty(), after),
        };
        let new = key.specification.step(&old, operation)?;
        let entry = (new != key.empty()).then_some((index, new));
        Some([before, entry.as_slice(), after].concat().into())
    }

    fn replayer(&self, start: &Contents) -> impl FnMut(&KeyspaceOperation) -> bool {
        let mut contents: BTreeMap<u32, Content> = start.iter().cloned().collect();
        move |operation| match operation {
            List(listing) => {
                self.allows(listing, contents.range(listing.covered.clone()).map(|(key, _)| *key))
            }
            OnKey(index, operation) => {
                let (key, empty) = (self.key(*index), self.key(*index).empty());
                match key.specification.step(contents.get(index).unwrap_or(&empty), operation) {
                    None => return false,
                    Some(new) if new == empty => contents.remove(index),
                    Some(new) => contents.insert(*index, new),
                };
                true
            }
        }
    }

    fn is_read(&self, operation: &KeyspaceOperation) -> bool {
        match operation {
            OnKey(key, operation) => self.key(*key).specification.is_read(operation),
            List(_) => true,
        }
    }

    fn observes(&self, observer: &KeyspaceOperation, mutator: &KeyspaceOperation) -> bool {
        let OnKey(index, mutator) = mutator else { return false };
        let key = self.key(*index);
        match observer {
            OnKey(own, observer) => own == index && key.specification.observes(observer, mutator),
            List(listing) if listing.covered.contains(index) => {
                let read = key.observation(listing.shown.binary_search(index).is_ok());
                read.is_some_and(|read| key.specification.observes(&read, mutator))
            }
            List(_) => false,
        }
    }

    fn places(&self, operation: &KeyspaceOperation) -> Option<Vec<u64>> {
        match operation {
            OnKey(key, _) => Some(vec![u64::from(*key)]),
            List(_) => None,
        }
    }

    fn alternatives(
        &self,
        history: &History,
        states: &[Contents],
        operation: &KeyspaceOperation,
    ) -> (Vec<String>, Vec<String>) {
        let described = states.iter().map(|state| self.describe(history, state)).collect();
        let List(listing) = operation else { return (described, Vec::new()) };
        let legal = states.iter().map(|state| self.describe_keys(covered_keys(state, listing)));
        (described, legal.collect())
    }

    fn size(&self, contents: &Contents) -> usize {
        let sizes = contents.iter().map(|(key, it)| self.key(*key).specification.size(it));
        size_of_val(contents) + sizes.sum::<usize>()
    }

    fn describe(&self, history: &History, contents: &Contents) -> String {
        if self.is_set {
            return self.describe_keys(contents.iter().map(|(key, _)| *key));
        }
        let describe = |(index, content): &(u32, Content)| {
            let Key { name, specification, .. } = self.key(*index);
            format!("{name} = {}", specification.describe(history, content))
        };
        format!("{{{}}}", contents.iter().map(describe).collect::<Vec<_>>().join(", "))
    }
}
