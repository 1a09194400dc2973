//! Combines all objects of a history into one, for a check without partitioning.
//!
//! Linearizability is local (Herlihy & Wing, TOPLAS 1990, theorem 1), so checking the objects
//! together finds nothing that checking them separately does not. This mode shows how the search
//! handles composite states that the model cannot split, and tests use it as a reference for the
//! partitioned check.
//!
//! Speed is not a goal here. States and operations are interned as integers, so that all models
//! share one compiled search.

use std::sync::Arc;

use crate::history::operation::History;
use crate::history::value::Value;
use crate::model::interned::{InternedObject, InternedSpecification};
use crate::model::{Call, Part, Specification};

/// The combined specification of several objects.
#[derive(Debug)]
pub(crate) struct CombinedObjects<'a> {
    objects: Vec<KeyedObject<'a>>,
}

/// An object with its key.
type KeyedObject<'a> = (Option<&'a Value>, Arc<dyn InternedObject<'a> + 'a>);

/// An operation, as the index of its object and its ID within that object.
type ObjectOp = (u32, u32);

/// Combines the per-object histories in `parts` into the history of a single composite object.
pub(crate) fn combine_objects<S: Specification>(parts: &[Part<S>]) -> Part<CombinedObjects<'_>> {
    let mut calls: Vec<Call<ObjectOp>> = Vec::new();
    let mut objects: Vec<KeyedObject<'_>> = Vec::new();
    for (number, Part { key, specification, calls: own, .. }) in parts.iter().enumerate() {
        let (object, own) = InternedSpecification::new(specification, own);
        append_calls(&mut calls, number as u32, &own);
        objects.push((key.as_ref(), Arc::new(object)));
    }
    sort_by_invocation(&mut calls);
    Part { key: None, specification: CombinedObjects { objects }, calls, failed: Vec::new() }
}

/// Appends `own`, the calls on object `number`, to `calls`.
fn append_calls(calls: &mut Vec<Call<ObjectOp>>, number: u32, own: &[Call<u32>]) {
    calls.extend(own.iter().map(|call| call.with_operation((number, call.operation))));
}

fn sort_by_invocation(calls: &mut [Call<ObjectOp>]) {
    calls.sort_unstable_by_key(|call| call.call);
}

/// Given the index `stuck` of the non-linearizable operation in the combined history, returns the
/// index of its object in `parts`, and its index within that object's history. All objects are
/// linearizable before this operation completes, so the violation belongs to this object.
pub(crate) fn locate_in_original_object<S: Specification>(
    parts: &[Part<S>],
    joined: &Part<CombinedObjects<'_>>,
    stuck: u32,
) -> (usize, u32) {
    let &Call { call: position, operation: (number, _), .. } = &joined.calls[stuck as usize];
    let calls = &parts[number as usize].calls;
    (number as usize, calls.partition_point(|call| call.call < position) as u32)
}

/// Returns the calls on object `number`, and their indices in `calls`.
fn calls_of_object(calls: &[Call<ObjectOp>], number: usize) -> (Vec<Call<u32>>, Vec<usize>) {
    let own = |(_, call): &(usize, &Call<ObjectOp>)| call.operation.0 as usize == number;
    let plain =
        |(index, call): (usize, &Call<ObjectOp>)| (call.with_operation(call.operation.1), index);
    calls.iter().enumerate().filter(own).map(plain).unzip()
}

impl<'a> Specification for CombinedObjects<'a> {
    type Operation = ObjectOp;
    type State = Vec<u32>;

    fn init(&self) -> Vec<u32> {
        self.objects.iter().map(|(_, object)| object.init()).collect()
    }

    fn step(&self, state: &Vec<u32>, &(number, operation): &ObjectOp) -> Option<Vec<u32>> {
        let index = number as usize;
        let next = self.objects[index].1.step(state[index], operation)?;
        let mut state = state.clone();
        state[index] = next;
        Some(state)
    }

    fn places(&self, &(number, _): &ObjectOp) -> Option<Vec<u64>> {
        Some(vec![u64::from(number)])
    }

    fn is_read(&self, &(number, operation): &ObjectOp) -> bool {
        self.objects[number as usize].1.is_read(operation)
    }

    fn focus(&self, calls: &[Call<ObjectOp>]) -> Option<Self> {
        let focused = |(number, (_, object)): (usize, &KeyedObject<'a>)| {
            object.focus(&calls_of_object(calls, number).0)
        };
        let focused: Vec<_> = self.objects.iter().enumerate().map(focused).collect();
        focused.iter().any(Option::is_some).then(|| {
            let both = self.objects.iter().zip(focused);
            let objects = both
                .map(|((key, plain), focused)| (*key, focused.unwrap_or_else(|| plain.clone())));
            CombinedObjects { objects: objects.collect() }
        })
    }

    fn lost(&self, state: &Vec<u32>) -> usize {
        self.objects.iter().zip(state).map(|((_, object), &state)| object.lost(state)).sum()
    }

    fn unneeded(&self, calls: &[Call<ObjectOp>]) -> Vec<bool> {
        let mut unneeded = vec![false; calls.len()];
        for (number, (_, object)) in self.objects.iter().enumerate() {
            let (own, indices) = calls_of_object(calls, number);
            for (index, is_unneeded) in indices.into_iter().zip(object.unneeded(&own)) {
                unneeded[index] = is_unneeded;
            }
        }
        unneeded
    }

    fn size(&self, state: &Vec<u32>) -> usize {
        let sizes = self.objects.iter().zip(state);
        let owned: usize = sizes.map(|((_, object), &state)| object.size(state)).sum();
        size_of::<Vec<u32>>() + owned
    }

    fn describe(&self, history: &History, state: &Vec<u32>) -> String {
        let one = |((key, object), &state): (&KeyedObject<'a>, &u32)| {
            let described = object.describe(history, state);
            match key {
                Some(key) => format!("{} = {described}", crate::history::key_name(key)),
                None => described,
            }
        };
        let all: Vec<String> = self.objects.iter().zip(state).map(one).collect();
        all.join(", ")
    }
}
