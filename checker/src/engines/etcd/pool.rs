//! The indeterminate requests, in classes of interchangeable ones.
//!
//! Two requests are interchangeable if they differ only in values that nobody saw. An indeterminate
//! request stays available once it is invoked, so the members of a class are used in invocation
//! order. The response of a grant or revocation that is still pending is ignored, which only allows
//! more orders.

use rustc_hash::{FxHashMap, FxHashSet};

use super::resources::{ResourceId, Resources};
use super::schedule::Schedule;
use super::{Calls, Observations};
use crate::history::value::Value;
use crate::model::etcd::{EtcdOperation, Request, TxnOperation};

/// The index of a class.
pub(super) type ClassId = usize;

pub(super) struct Class {
    /// The operation that stands for all members.
    pub(super) operation: EtcdOperation,
    /// Indices of calls, in invocation order.
    pub(super) members: Vec<usize>,
    /// The resource that stands for the number of members that have been used.
    pub(super) usage: ResourceId,
}

pub(super) struct Pool<'a> {
    calls: &'a Calls<'a>,
    pub(super) classes: Vec<Class>,
    /// The invocation and the class of each request, in invocation order.
    invocations: Vec<(u32, ClassId)>,
    /// The classes that have each resource in their footprint or as their usage.
    by_resource: FxHashMap<ResourceId, Vec<ClassId>>,
    /// The classes that may put a value that somebody saw, by key and value.
    by_put: FxHashMap<(ResourceId, &'a Value), Vec<ClassId>>,
    by_operation: FxHashMap<EtcdOperation, ClassId>,
}

impl<'a> Pool<'a> {
    pub(super) fn new(
        calls: &'a Calls<'a>,
        resources: &Resources,
        schedule: &Schedule,
        observations: &Observations<'_>,
    ) -> Self {
        let unseen = unseen_values(calls, schedule, observations);
        let mut pool = Pool {
            calls,
            classes: Vec::new(),
            invocations: Vec::new(),
            by_resource: FxHashMap::default(),
            by_put: FxHashMap::default(),
            by_operation: FxHashMap::default(),
        };
        for &index in &schedule.indeterminate {
            let (operation, new) = (calls[index].operation, pool.classes.len());
            let class = *pool.by_operation.entry(normalise(operation, &unseen)).or_insert(new);
            if class == new {
                pool.add_class(operation, resources, &unseen);
            }
            pool.classes[class].members.push(index);
            pool.invocations.push((calls[index].call, class));
        }
        pool
    }

    fn add_class(
        &mut self,
        operation: &'a EtcdOperation,
        resources: &Resources,
        unseen: &FxHashSet<&Value>,
    ) {
        let class = self.classes.len();
        let usage = match operation.request {
            Request::Grant(lease) | Request::Revoke(lease) => resources.lease(lease),
            _ => resources.count() + class,
        };
        let add_to = |classes: &mut Vec<ClassId>| {
            if classes.last() != Some(&class) {
                classes.push(class);
            }
        };
        for resource in resources.footprint(operation).into_iter().chain([usage]) {
            add_to(self.by_resource.entry(resource).or_default());
        }
        for step in operation.branches().flatten() {
            if let (TxnOperation::Put { value, .. }, Some(key)) =
                (step, resources.written_key(step))
                && !unseen.contains(value)
            {
                add_to(self.by_put.entry((key, value)).or_default());
            }
        }
        let operation = normalise(operation, unseen);
        self.classes.push(Class { operation, members: Vec::new(), usage });
    }

    /// Returns the members of `class` that were invoked before the position `time`.
    pub(super) fn invoked(&self, class: ClassId, time: u32) -> &[usize] {
        let members = &self.classes[class].members;
        &members[..members.partition_point(|&index| self.calls[index].call < time)]
    }

    /// Returns the class of each request that was invoked before `time`, latest first.
    pub(super) fn latest_before(&self, time: u32) -> impl Iterator<Item = ClassId> {
        let count = self.invocations.partition_point(|&(call, _)| call < time);
        self.invocations[..count].iter().rev().map(|&(_, class)| class)
    }

    pub(super) fn touching(&self, resource: ResourceId) -> &[ClassId] {
        self.by_resource.get(&resource).map_or(&[], Vec::as_slice)
    }

    pub(super) fn putting(&self, key: ResourceId, value: &'a Value) -> &[ClassId] {
        self.by_put.get(&(key, value)).map_or(&[], Vec::as_slice)
    }

    /// Returns the class of the grant or revocation `request`.
    pub(super) fn class_of(&self, request: Request) -> Option<ClassId> {
        self.by_operation.get(&EtcdOperation { request, response: None, rejection: None }).copied()
    }
}

/// Returns the values of indeterminate puts that occur in no response or observation.
fn unseen_values<'a>(
    calls: &Calls<'a>,
    schedule: &Schedule,
    observations: &Observations<'_>,
) -> FxHashSet<&'a Value> {
    let mut unseen = FxHashSet::default();
    for &index in &schedule.indeterminate {
        for step in calls[index].operation.branches().flatten() {
            if let TxnOperation::Put { value, .. } = step {
                unseen.insert(value);
            }
        }
    }
    let results = calls.iter().filter_map(|call| call.operation.body());
    let read = results.flat_map(|body| &body.results).flat_map(|result| &result.keys);
    let replaced = observations.changes.iter().filter_map(|change| change.previous);
    let seen = read.map(|(_, read)| read).chain(replaced).map(|seen| &seen.value);
    for value in seen.chain(observations.changes.iter().map(|change| change.value)) {
        unseen.remove(value);
    }
    unseen
}

/// Returns the operation that stands for the class of `operation`.
fn normalise(operation: &EtcdOperation, unseen: &FxHashSet<&Value>) -> EtcdOperation {
    let mut operation = operation.clone();
    let Request::Txn { then, otherwise, .. } = &mut operation.request else {
        return EtcdOperation { response: None, ..operation };
    };
    for step in then.iter_mut().chain(otherwise) {
        if let TxnOperation::Put { value, .. } = step
            && unseen.contains(&*value)
        {
            // Recorded values are text or hashes, so this equals none of them.
            *value = Value::Bool(true);
        }
    }
    operation
}
