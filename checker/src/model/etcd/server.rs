//! The state of an etcd server, and the effect of each request on it.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use super::shared_map::SharedMap;
use super::{
    KeyRange, Rejection, Request, Response, ResponseBody, TxnCondition, TxnOperation,
    TxnOperationResult, VersionedValue,
};
use crate::history::value::Value;

/// Server state: the revision, the keys with their leases, and the granted leases.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ServerState {
    pub(crate) revision: i64,
    keys: SharedMap<Arc<str>, StoredKey>,
    leases: SharedMap<i64, ()>,
    /// The keys that have a lease, by that lease.
    leased_keys: SharedMap<(i64, Arc<str>), ()>,
    /// The revision of the latest compaction.
    compacted: Option<i64>,
    /// The right result of each read of an old revision whose recorded result differs.
    corrections: Arc<BTreeMap<(i64, KeyRange), TxnOperationResult>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct StoredKey {
    current: VersionedValue,
    /// The key's lease, or 0 if it has none.
    lease: i64,
}

/// A change to one key, which the server sends to the watches of that key.
#[derive(Debug)]
pub(crate) struct Change {
    pub(crate) key: Arc<str>,
    /// The new value, or nil for a deletion.
    pub(crate) value: Value,
    pub(crate) previous: Option<VersionedValue>,
}

impl ServerState {
    pub(crate) fn new() -> Self {
        ServerState {
            revision: 1,
            keys: SharedMap::new(),
            leases: SharedMap::new(),
            leased_keys: SharedMap::new(),
            compacted: None,
            corrections: Arc::default(),
        }
    }

    pub(crate) fn get(&self, key: &Arc<str>) -> Option<&VersionedValue> {
        self.keys.get(key).map(|stored| &stored.current)
    }

    pub(crate) fn has_lease(&self, lease: i64) -> bool {
        self.leases.get(&lease).is_some()
    }

    /// Records the `right` result for reads of `range` at the current revision.
    pub(crate) fn add_correction(&mut self, range: &KeyRange, right: TxnOperationResult) {
        Arc::make_mut(&mut self.corrections).insert((self.revision, range.clone()), right);
    }

    /// Estimates the memory that this state does not share with the one before it, in bytes.
    pub(crate) fn unshared_bytes(&self) -> usize {
        size_of::<Self>() + self.keys.path_bytes()
    }

    /// Returns the reason why the server would reject `request`, if it would.
    pub(crate) fn rejection(&self, request: &Request) -> Option<Rejection> {
        match *request {
            Request::Range(_, at) | Request::Compact(at) if at > self.revision => {
                Some(Rejection::Future)
            }
            Request::Range(_, at @ 1..) if Some(at) < self.compacted => Some(Rejection::Compacted),
            Request::Compact(at) if Some(at) <= self.compacted => Some(Rejection::Compacted),
            _ => None,
        }
    }

    /// Executes `request`, and appends its changes to `changes`.
    pub(crate) fn execute_request(
        &mut self,
        request: &Request,
        changes: &mut Vec<Change>,
    ) -> Response {
        let (mut body, earlier_changes) = (ResponseBody::default(), changes.len());
        match request {
            Request::Range(range, revision) => {
                let result = match (1..self.revision).contains(revision) {
                    true => self.corrections.get(&(*revision, range.clone())).cloned(),
                    false => Some(self.read_range(range)),
                };
                // Without a correction, the recorded result is right.
                let Some(result) = result else {
                    return Response { revision: self.revision, body: None };
                };
                body.results.push(result);
            }
            Request::Compact(revision) => self.compacted = Some(*revision),
            Request::Txn { conditions, then, otherwise } => {
                body.has_failed =
                    !conditions.iter().all(|condition| self.condition_holds(condition));
                let steps = if body.has_failed { otherwise } else { then };
                body.results = steps.iter().map(|step| self.execute_step(step, changes)).collect();
            }
            Request::Grant(lease) => {
                self.leases.insert(lease, ());
            }
            Request::Revoke(lease) => {
                self.leases.remove(lease);
                let leased = self.leased_keys.iter_from((*lease, Arc::default()));
                let keys = leased.map_while(|((own, key), ())| (own == lease).then(|| key.clone()));
                for key in Vec::from_iter(keys) {
                    changes.extend(self.delete(&key));
                }
            }
        }
        self.revision += i64::from(changes.len() > earlier_changes);
        Response { revision: self.revision, body: Some(body) }
    }

    fn condition_holds(&self, condition: &TxnCondition) -> bool {
        let stored = self.get(&condition.key);
        match condition.version {
            0 => stored.map_or(0, |stored| stored.revision) == condition.revision,
            version => stored.is_some_and(|stored| stored.version == version),
        }
    }

    /// Executes one get, put or delete of a transaction. A change belongs to the next revision.
    fn execute_step(
        &mut self,
        step: &TxnOperation,
        changes: &mut Vec<Change>,
    ) -> TxnOperationResult {
        match step {
            TxnOperation::Range(range) => return self.read_range(range),
            // A put with an unknown lease is skipped, and the rest of the transaction continues.
            TxnOperation::Put { lease, .. } if *lease != 0 && !self.has_lease(*lease) => {}
            TxnOperation::Put { key, value, lease } => changes.push(self.put(key, value, *lease)),
            TxnOperation::Delete(key) => {
                if let Some(change) = self.delete(key) {
                    changes.push(change);
                    return TxnOperationResult { deleted: 1, ..TxnOperationResult::default() };
                }
            }
        }
        TxnOperationResult::default()
    }

    fn put(&mut self, key: &Arc<str>, value: &Value, lease: i64) -> Change {
        let version = self.get(key).map_or(0, |stored| stored.version) + 1;
        let current = VersionedValue { value: value.clone(), revision: self.revision + 1, version };
        let replaced = self.keys.insert(key, StoredKey { current, lease });
        let previous = replaced.map(|replaced| self.detach(key, replaced));
        if lease != 0 {
            self.leased_keys.insert(&(lease, Arc::clone(key)), ());
        }
        Change { key: Arc::clone(key), value: value.clone(), previous }
    }

    fn delete(&mut self, key: &Arc<str>) -> Option<Change> {
        let removed = self.keys.remove(key)?;
        let previous = Some(self.detach(key, removed));
        Some(Change { key: Arc::clone(key), value: Value::Nil, previous })
    }

    /// Detaches `key` from the lease of its `former` entry, and returns that entry's value.
    fn detach(&mut self, key: &Arc<str>, former: StoredKey) -> VersionedValue {
        if former.lease != 0 {
            self.leased_keys.remove(&(former.lease, Arc::clone(key)));
        }
        former.current
    }

    pub(crate) fn read_range(&self, range: &KeyRange) -> TxnOperationResult {
        let entries = self.keys.iter_from(Arc::clone(&range.start));
        let mut result = TxnOperationResult::default();
        for (key, stored) in entries.take_while(|(key, _)| range.reaches(key)) {
            result.count += 1;
            if range.limit <= 0 || result.count <= range.limit {
                let mut current = stored.current.clone();
                if range.keys_only {
                    current.value = Value::text("");
                }
                result.keys.push((Arc::clone(key), current));
            }
        }
        result
    }
}

impl fmt::Display for ServerState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let describe = |(key, StoredKey { current, .. }): (&Arc<str>, &StoredKey)| {
            format!("{key} = {} at {}", current.value, current.revision)
        };
        let keys = Vec::from_iter(self.keys.iter_from(Arc::default()).map(describe));
        let keys = if keys.is_empty() { "no keys".to_owned() } else { keys.join(", ") };
        write!(f, "revision {}: {keys}", self.revision)
    }
}
