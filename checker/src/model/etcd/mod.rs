//! Model of etcd for the recordings of its robustness tests: ranges, transactions and leases, with
//! revisions.
//!
//! Names and fields follow etcd's `tests/robustness/model/types.go`. An operation's argument is the
//! request and its result is the response. Fields that are null, zero or empty may be omitted:
//!
//! ```json
//! {"process":1,"type":"invoke","f":"range","value":{"Start":"a"}}
//! {"process":1,"type":"ok","f":"range","value":{"Range":{"KVs":[],"Count":0},"Revision":1}}
//! ```
//!
//! Every change increments the revision and every response includes it, which nearly fixes the
//! order. The engine in `engines/etcd` therefore searches only among the indeterminate requests.
//!
//! States do not keep old revisions. Instead, each read of an old revision is evaluated when the
//! server reaches that revision, and the state keeps the right result only if the read differs.

mod decode;
mod display;
pub(crate) mod server;
mod shared_map;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use rustc_hash::{FxHashMap, FxHashSet};

use self::decode::decode_operation;
use self::server::{Change, ServerState};
use super::{ModelError, Part, Specification, decode_part};
use crate::history::operation::{History, OpId, Operation};
use crate::history::value::Value;
use crate::model::built_in::Model;
use crate::model::problem::{Algorithms, Specialised};
use crate::model::record::OperationRecord;

/// Specification of an etcd server, covering all keys.
#[derive(Clone, Debug, Default)]
pub(crate) struct EtcdSpecification {
    /// Revisions created by acknowledged writes. An indeterminate request cannot have created any
    /// of them, which prunes the search.
    pub(crate) acknowledged_revisions: FxHashSet<i64>,
    /// The range and the recorded result of each read that named a revision, by that revision.
    pub(crate) reads_at: FxHashMap<i64, Vec<(KeyRange, TxnOperationResult)>>,
}

/// A request and its response, if known.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct EtcdOperation {
    pub(crate) request: Request,
    pub(crate) response: Option<Response>,
    pub(crate) rejection: Option<Rejection>,
}

/// The reason why a server rejects the revision in a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Rejection {
    Compacted,
    Future,
}

impl Rejection {
    /// Returns the words by which etcd's error message is recognised.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Rejection::Compacted => "revision has been compacted",
            Rejection::Future => "revision is a future revision",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Request {
    /// A range read at the given revision, or at the current one if that is 0.
    Range(KeyRange, i64),
    Txn {
        conditions: Vec<TxnCondition>,
        then: Vec<TxnOperation>,
        otherwise: Vec<TxnOperation>,
    },
    Grant(i64),
    Revoke(i64),
    /// Discards the revisions before this one.
    Compact(i64),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct KeyRange {
    pub(crate) start: Arc<str>,
    /// Exclusive end of the key range. Empty if only the key `start` is read, and a zero byte if
    /// the range has no end.
    pub(crate) end: Arc<str>,
    pub(crate) limit: i64,
    pub(crate) keys_only: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct TxnCondition {
    pub(crate) key: Arc<str>,
    pub(crate) revision: i64,
    pub(crate) version: i64,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum TxnOperation {
    Range(KeyRange),
    Put { key: Arc<str>, value: Value, lease: i64 },
    Delete(Arc<str>),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Response {
    pub(crate) revision: i64,
    /// The response body, or `None` if only the revision is known.
    pub(crate) body: Option<ResponseBody>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct ResponseBody {
    /// Whether the transaction's conditions were false.
    pub(crate) has_failed: bool,
    pub(crate) results: Vec<TxnOperationResult>,
}

/// Result of one get, put or delete within a transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct TxnOperationResult {
    pub(crate) keys: Vec<KeyValue>,
    pub(crate) count: i64,
    pub(crate) deleted: i64,
}

pub(crate) type KeyValue = (Arc<str>, VersionedValue);

/// A value with its modification revision and version. The version is 0 if it was not recorded.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct VersionedValue {
    pub(crate) value: Value,
    pub(crate) revision: i64,
    pub(crate) version: i64,
}

impl Model {
    /// Formats a request of etcd's robustness tests, with its response if that is known. Returns
    /// `None` if `operation` is not such a request.
    pub(crate) fn etcd_label(operation: Operation<'_>) -> Option<String> {
        let EtcdOperation { request, response, rejection } = decode_operation(operation).ok()??;
        let request = match &request {
            Request::Range(..) => format!("range {request}"),
            _ => request.to_string(),
        };
        let result = response.map(|it| it.to_string()).or(rejection.map(|it| it.as_str().into()));
        let label = result.map(|result| format!("{request} -> {result}")).unwrap_or(request);
        (!label.is_empty()).then_some(label)
    }
}

pub(super) fn decode_parts(history: &History) -> Result<Vec<Part<EtcdSpecification>>, ModelError> {
    Ok(vec![decode_requests(history)?])
}

pub(crate) fn decode_requests(history: &History) -> Result<Part<EtcdSpecification>, ModelError> {
    let ids: Vec<OpId> = history.operations().map(|operation| operation.id()).collect();
    let mut part =
        decode_part(history, None, &ids, EtcdSpecification::default(), |_, operation| {
            decode_operation(operation)
        })?;
    let changes = part.calls.iter().filter_map(|call| call.operation.created_revision());
    part.specification.acknowledged_revisions = changes.collect();
    for EtcdOperation { request, response, .. } in part.calls.iter().map(|call| &call.operation) {
        if let Request::Range(range, revision @ 1..) = request
            && let Some(result) = response.as_ref().and_then(|it| it.body.as_ref()?.results.first())
        {
            let reads = part.specification.reads_at.entry(*revision).or_default();
            reads.push((range.clone(), result.clone()));
        }
    }
    Ok(part)
}

impl EtcdOperation {
    /// Returns the revision that this operation definitely created, if any.
    pub(crate) fn created_revision(&self) -> Option<i64> {
        let (Request::Txn { then, otherwise, .. }, Some(response)) =
            (&self.request, &self.response)
        else {
            return None;
        };
        let body = response.body.as_ref()?;
        let steps = if body.has_failed { otherwise } else { then };
        let has_put = steps.iter().any(|step| matches!(step, TxnOperation::Put { lease: 0, .. }));
        let has_deleted = body.results.iter().any(|result| result.deleted > 0);
        (has_put || has_deleted).then_some(response.revision)
    }

    pub(crate) fn body(&self) -> Option<&ResponseBody> {
        self.response.as_ref()?.body.as_ref()
    }

    /// Returns the steps of each branch that a transaction may have taken, given its response.
    pub(crate) fn branches(&self) -> impl Iterator<Item = &[TxnOperation]> {
        let branches = match (&self.request, self.body()) {
            (Request::Txn { otherwise, .. }, Some(body)) if body.has_failed => {
                [Some(otherwise), None]
            }
            (Request::Txn { conditions, then, otherwise }, None) if !conditions.is_empty() => {
                [Some(then), Some(otherwise)]
            }
            (Request::Txn { then, .. }, _) => [Some(then), None],
            _ => [None, None],
        };
        branches.into_iter().flatten().map(Vec::as_slice)
    }

    /// Returns the leases that the operation grants, revokes or may attach keys to.
    pub(crate) fn leases(&self) -> impl Iterator<Item = i64> {
        let own = match self.request {
            Request::Grant(lease) | Request::Revoke(lease) => Some(lease),
            _ => None,
        };
        own.into_iter().chain(self.branches().flatten().filter_map(TxnOperation::lease))
    }
}

impl TxnOperation {
    /// Returns the key of a put or a deletion.
    pub(crate) fn written_key(&self) -> Option<&Arc<str>> {
        match self {
            TxnOperation::Put { key, .. } | TxnOperation::Delete(key) => Some(key),
            TxnOperation::Range(_) => None,
        }
    }

    /// Returns the lease of a put, if it has one.
    pub(crate) fn lease(&self) -> Option<i64> {
        match self {
            TxnOperation::Put { lease, .. } if *lease != 0 => Some(*lease),
            _ => None,
        }
    }
}

impl KeyRange {
    /// Returns whether the range reaches up to `key`, which must not be less than its start.
    pub(crate) fn reaches(&self, key: &str) -> bool {
        match &*self.end {
            "" => *key == *self.start,
            "\0" => true,
            end => key < end,
        }
    }
}

impl Request {
    pub(crate) fn is_read(&self) -> bool {
        match self {
            Request::Range(..) => true,
            Request::Txn { then, otherwise, .. } => {
                then.iter().chain(otherwise).all(|step| matches!(step, TxnOperation::Range(_)))
            }
            Request::Grant(_) | Request::Revoke(_) | Request::Compact(_) => false,
        }
    }
}

impl VersionedValue {
    /// Returns whether this recorded value matches the model's. Older recordings have no versions.
    pub(crate) fn matches(&self, model: &VersionedValue) -> bool {
        (&self.value, self.revision) == (&model.value, model.revision)
            && (self.version == 0 || self.version == model.version)
    }
}

impl TxnOperationResult {
    /// Returns whether this recorded result matches the model's.
    pub(crate) fn matches(&self, model: &TxnOperationResult) -> bool {
        let mut pairs = self.keys.iter().zip(&model.keys);
        (self.count, self.deleted, self.keys.len())
            == (model.count, model.deleted, model.keys.len())
            && pairs.all(|((key, own), (other, expected))| key == other && own.matches(expected))
    }
}

impl EtcdSpecification {
    /// Evaluates the reads that ask for the revision that `server` has just reached.
    pub(crate) fn add_corrections(&self, server: &mut ServerState) {
        for (range, recorded) in self.reads_at.get(&server.revision).into_iter().flatten() {
            let right = server.read_range(range);
            if !recorded.matches(&right) {
                server.add_correction(range, right);
            }
        }
    }

    /// Returns `true` if revisions alone rule out `operation`, which is cheaper than applying it.
    pub(crate) fn has_wrong_revision(
        &self,
        server: &ServerState,
        operation: &EtcdOperation,
    ) -> bool {
        let next = server.revision + 1;
        if let Some(response) = &operation.response {
            let may_write = !operation.request.is_read();
            return response.revision != server.revision
                && !(may_write && response.revision == next);
        }
        let has_put = |steps: &[TxnOperation]| {
            steps.iter().any(|step| matches!(step, TxnOperation::Put { lease: 0, .. }))
        };
        matches!(operation.request, Request::Txn { .. })
            && operation.branches().all(has_put)
            && self.acknowledged_revisions.contains(&next)
    }

    /// Applies `operation` to `server`, and appends its changes to `changes`. Returns `false`, and
    /// leaves both in an unspecified state, if the operation's result is impossible.
    pub(crate) fn apply(
        &self,
        server: &mut ServerState,
        EtcdOperation { request, response, rejection }: &EtcdOperation,
        changes: &mut Vec<Change>,
    ) -> bool {
        if server.rejection(request) != *rejection {
            return false;
        }
        if rejection.is_some() {
            return true;
        }
        let before = server.revision;
        let expected = server.execute_request(request, changes);
        let is_new_revision = server.revision != before;
        let is_possible = match response {
            Some(response) => response.matches(&expected),
            None => !is_new_revision || !self.acknowledged_revisions.contains(&server.revision),
        };
        if is_possible && is_new_revision {
            self.add_corrections(server);
        }
        is_possible
    }
}

impl Response {
    /// Returns whether this recorded response matches the model's response in all fields that both
    /// have.
    pub(crate) fn matches(&self, model: &Response) -> bool {
        let (Some(one), Some(other)) = (&self.body, &model.body) else {
            return self.revision == model.revision;
        };
        (self.revision, one.has_failed, one.results.len())
            == (model.revision, other.has_failed, other.results.len())
            && one.results.iter().zip(&other.results).all(|(one, other)| one.matches(other))
    }
}

impl Specification for EtcdSpecification {
    type Operation = EtcdOperation;
    type State = ServerState;

    const ALGORITHMS: Algorithms<Self> = Self::SPECIALISED;

    fn init(&self) -> ServerState {
        let mut server = ServerState::new();
        self.add_corrections(&mut server);
        server
    }

    fn step(&self, server: &ServerState, operation: &EtcdOperation) -> Option<ServerState> {
        if self.has_wrong_revision(server, operation) {
            return None;
        }
        let mut next = server.clone();
        self.apply(&mut next, operation, &mut Vec::new()).then_some(next)
    }

    fn is_read(&self, operation: &EtcdOperation) -> bool {
        operation.request.is_read() || operation.rejection.is_some()
    }

    /// The server's revision only increases, so a response with an older revision cannot be legal
    /// in any later state.
    fn is_past(&self, server: &ServerState, operation: &EtcdOperation) -> bool {
        operation.response.as_ref().is_some_and(|response| response.revision < server.revision)
    }

    const NARROWS_TO_RESULTS: bool = true;

    fn size(&self, server: &ServerState) -> usize {
        server.unshared_bytes()
    }

    fn describe(&self, _history: &History, server: &ServerState) -> String {
        server.to_string()
    }

    fn alternatives(
        &self,
        history: &History,
        states: &[ServerState],
        operation: &EtcdOperation,
    ) -> (Vec<String>, Vec<String>) {
        let legal = |server: &ServerState| match server.rejection(&operation.request) {
            Some(rejection) => rejection.as_str().to_owned(),
            None => server.clone().execute_request(&operation.request, &mut Vec::new()).to_string(),
        };
        let describe = |server: &ServerState| self.describe(history, server);
        (states.iter().map(describe).collect(), states.iter().map(legal).collect())
    }

    fn tell(&self, operation: &EtcdOperation, record: &mut OperationRecord) {
        record.input = operation.request.to_string();
        let rejection = operation.rejection.map_or("", Rejection::as_str);
        record.output =
            operation.response.as_ref().map_or(rejection.to_owned(), Response::to_string);
    }
}
