//! Numbers the parts of the search's state, so that a failure can name those that caused it.
//!
//! A key's resource is its value, revision, version and lease. A lease's resource is whether it
//! exists, and which of the requests on it have been placed. The [pool](super::pool) adds a resource
//! for each class of indeterminate transactions.

use std::ops::Range;
use std::sync::Arc;

use rustc_hash::FxHashMap;

use super::Calls;
use crate::model::etcd::{EtcdOperation, KeyRange, Request, TxnOperation};

/// The number of a resource. Keys come first, in ascending order.
pub(super) type ResourceId = usize;

pub(super) struct Resources {
    /// The keys that some transaction writes or tests, in ascending order.
    keys: Vec<Arc<str>>,
    key_ids: FxHashMap<Arc<str>, ResourceId>,
    /// Whether some request puts each key with a lease.
    is_leased: Vec<bool>,
    leases: FxHashMap<i64, Lease>,
}

struct Lease {
    id: ResourceId,
    /// The keys that some request puts with this lease, in ascending order.
    keys: Vec<ResourceId>,
}

impl Resources {
    pub(super) fn new(calls: &Calls<'_>) -> Self {
        let operations = || calls.iter().map(|call| call.operation);
        let mut key_ids = FxHashMap::default();
        for key in operations().flat_map(named_keys) {
            if !key_ids.contains_key(key) {
                key_ids.insert(Arc::clone(key), 0);
            }
        }
        let mut keys = Vec::from_iter(key_ids.keys().cloned());
        keys.sort_unstable();
        key_ids.extend(keys.iter().cloned().zip(0..));

        let (mut leases, mut is_leased) = (FxHashMap::default(), vec![false; keys.len()]);
        for lease in operations().flat_map(EtcdOperation::leases).chain([0]) {
            let id = keys.len() + leases.len();
            leases.entry(lease).or_insert(Lease { id, keys: Vec::new() });
        }
        for step in operations().flat_map(EtcdOperation::branches).flatten() {
            let lease = step.lease().and_then(|lease| leases.get_mut(&lease));
            if let Some((lease, key)) = lease.zip(step.written_key()) {
                lease.keys.push(key_ids[key]);
                is_leased[key_ids[key]] = true;
            }
        }
        for lease in leases.values_mut() {
            lease.keys.sort_unstable();
            lease.keys.dedup();
        }
        Resources { keys, key_ids, is_leased, leases }
    }

    pub(super) fn key_count(&self) -> usize {
        self.keys.len()
    }

    /// Returns the number of keys and leases.
    pub(super) fn count(&self) -> usize {
        self.keys.len() + self.leases.len()
    }

    /// Returns `None` if no request writes or tests the key, so that it never exists.
    pub(super) fn find_key(&self, name: &str) -> Option<ResourceId> {
        self.key_ids.get(name).copied()
    }

    /// Returns the key that `step` puts or deletes.
    pub(super) fn written_key(&self, step: &TxnOperation) -> Option<ResourceId> {
        self.find_key(step.written_key()?)
    }

    pub(super) fn name(&self, key: ResourceId) -> &Arc<str> {
        &self.keys[key]
    }

    pub(super) fn keys_in(&self, range: &KeyRange) -> Range<ResourceId> {
        if range.end.is_empty() {
            return self.find_key(&range.start).map_or(0..0, |key| key..key + 1);
        }
        let start = self.keys.partition_point(|key| *key < range.start);
        start..start + self.keys[start..].partition_point(|key| range.reaches(key))
    }

    pub(super) fn is_leased(&self, key: ResourceId) -> bool {
        self.is_leased[key]
    }

    /// Returns the resource of `lease`, which must be 0 or used by some request.
    pub(super) fn lease(&self, lease: i64) -> ResourceId {
        self.leases[&lease].id
    }

    /// Returns the keys that a revocation of `lease` may delete, in ascending order.
    pub(super) fn keys_of_lease(&self, lease: i64) -> &[ResourceId] {
        &self.leases[&lease].keys
    }

    /// Returns the resources that `operation` may change, and those that decide its effect. A
    /// request without a full response counts as a request on the lease 0.
    pub(super) fn footprint(&self, operation: &EtcdOperation) -> Vec<ResourceId> {
        let keys = named_keys(operation).filter_map(|key| self.find_key(key));
        let is_partial = operation.response.is_some() && operation.body().is_none();
        let lease = operation.leases().next().or(is_partial.then_some(0));
        let mut footprint = Vec::from_iter(keys.chain(lease.map(|lease| self.lease(lease))));
        if let Request::Revoke(lease) = operation.request {
            footprint.extend(self.keys_of_lease(lease));
        }
        footprint
    }

    /// Returns the resources that decide the effect and the response of a write.
    pub(super) fn inputs(&self, operation: &EtcdOperation) -> Vec<ResourceId> {
        let mut inputs = self.footprint(operation);
        for step in operation.branches().flatten().filter(|_| operation.body().is_some()) {
            if let TxnOperation::Range(range) = step {
                inputs.extend(self.keys_in(range));
            }
        }
        inputs
    }
}

/// Returns the keys that a transaction tests or may write.
fn named_keys(operation: &EtcdOperation) -> impl Iterator<Item = &Arc<str>> {
    let conditions = match &operation.request {
        Request::Txn { conditions, .. } => &conditions[..],
        _ => &[],
    };
    let written = operation.branches().flatten().filter_map(TxnOperation::written_key);
    conditions.iter().map(|condition| &condition.key).chain(written)
}
