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
//! Every change increments the revision and every response includes it, so few orders need to be
//! tried, even in long histories.
//!
//! States do not keep old revisions. Instead, each read of an old revision is evaluated when the
//! server reaches that revision, and the state keeps the right result only if the read differs.

mod decode;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rustc_hash::{FxHashMap, FxHashSet};

use self::decode::decode_operation;
use super::{ModelError, Part, Specification, decode_part};
use crate::explain::OperationRecord;
use crate::history::{History, OpId, Operation, Value};

/// Specification of an etcd server, covering all keys.
#[derive(Clone, Debug, Default)]
pub(super) struct EtcdSpecification {
    /// Revisions created by acknowledged writes. An indeterminate request cannot have created any
    /// of them, which prunes the search.
    acknowledged_revisions: FxHashSet<i64>,
    /// The range and the recorded result of each read that named a revision, by that revision.
    reads_at: FxHashMap<i64, Vec<(KeyRange, TxnOperationResult)>>,
}

/// A request and its response, if known.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct EtcdOperation {
    request: Request,
    response: Option<Response>,
    rejection: Option<Rejection>,
}

/// The reason why a server rejects the revision in a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Rejection {
    Compacted,
    Future,
}

impl Rejection {
    /// Returns the words by which etcd's error message is recognised.
    fn as_str(self) -> &'static str {
        match self {
            Rejection::Compacted => "revision has been compacted",
            Rejection::Future => "revision is a future revision",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Request {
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
struct KeyRange {
    start: Arc<str>,
    /// Exclusive end of the key range. Empty if only the key `start` is read.
    end: Arc<str>,
    limit: i64,
    keys_only: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct TxnCondition {
    key: Arc<str>,
    revision: i64,
    version: i64,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum TxnOperation {
    Range(KeyRange),
    Put { key: Arc<str>, value: Value, lease: i64 },
    Delete(Arc<str>),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Response {
    revision: i64,
    /// The response body, or `None` if only the revision is known.
    body: Option<ResponseBody>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct ResponseBody {
    /// Whether the transaction's conditions were false.
    has_failed: bool,
    results: Vec<TxnOperationResult>,
}

/// Result of one get, put or delete within a transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct TxnOperationResult {
    keys: Vec<KeyValue>,
    count: i64,
    deleted: i64,
}

type KeyValue = (Arc<str>, VersionedValue);

/// A value with its modification revision and version. The version is 0 if it was not recorded.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct VersionedValue {
    value: Value,
    revision: i64,
    version: i64,
}

/// Server state: the revision, the keys with their leases, and the granted leases.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct ServerState {
    revision: i64,
    keys: Arc<BTreeMap<Arc<str>, (VersionedValue, i64)>>,
    leases: Arc<BTreeSet<i64>>,
    /// The revision of the latest compaction.
    compacted: Option<i64>,
    /// The right result of each read of an old revision whose recorded result differs.
    corrections: Arc<BTreeMap<(i64, KeyRange), TxnOperationResult>>,
}

/// A change that a request made, or may have made, to a key.
#[derive(Debug)]
pub(crate) struct EtcdWrite {
    pub(crate) by: OpId,
    pub(crate) key: Arc<str>,
    /// The new value, or nil for a deletion.
    pub(crate) value: Value,
    /// The revision of the change, or `None` if the change may not have happened.
    pub(crate) revision: Option<i64>,
}

/// Returns the puts in `history` that may have taken effect, and the deletions that did.
pub(crate) fn etcd_writes(history: &History) -> Result<Vec<EtcdWrite>, ModelError> {
    let mut writes = Vec::new();
    for call in decode_parts(history)?.iter().flat_map(|part| &part.calls) {
        let EtcdOperation { request, response, .. } = &call.operation;
        let Request::Txn { then, otherwise, .. } = request else { continue };
        let known = response.as_ref().and_then(|it| Some((it.revision, it.body.as_ref()?)));
        let steps = match known {
            Some((_, body)) => {
                if body.has_failed {
                    otherwise.clone()
                } else {
                    then.clone()
                }
            }
            None => [&then[..], otherwise].concat(),
        };
        for (index, step) in steps.into_iter().enumerate() {
            let result = known.and_then(|(_, body)| body.results.get(index));
            let (key, value) = match step {
                TxnOperation::Put { key, value, .. } => (key, value),
                TxnOperation::Delete(key) if result.is_some_and(|it| it.deleted > 0) => {
                    (key, Value::Nil)
                }
                TxnOperation::Delete(_) | TxnOperation::Range(_) => continue,
            };
            writes.push(EtcdWrite { by: call.id, key, value, revision: known.map(|it| it.0) });
        }
    }
    Ok(writes)
}

impl super::Model {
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
    Ok(vec![part])
}

impl EtcdOperation {
    /// Returns the revision that this operation definitely created, if any.
    fn created_revision(&self) -> Option<i64> {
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
}

impl Request {
    fn is_read(&self) -> bool {
        match self {
            Request::Range(..) => true,
            Request::Txn { then, otherwise, .. } => {
                then.iter().chain(otherwise).all(|step| matches!(step, TxnOperation::Range(_)))
            }
            Request::Grant(_) | Request::Revoke(_) | Request::Compact(_) => false,
        }
    }
}

impl ServerState {
    /// Returns the reason why the server would reject `request`, if it would.
    fn rejection(&self, request: &Request) -> Option<Rejection> {
        match *request {
            Request::Range(_, at) | Request::Compact(at) if at > self.revision => {
                Some(Rejection::Future)
            }
            Request::Range(_, at @ 1..) if Some(at) < self.compacted => Some(Rejection::Compacted),
            Request::Compact(at) if Some(at) <= self.compacted => Some(Rejection::Compacted),
            _ => None,
        }
    }

    fn execute_request(&mut self, request: &Request) -> Response {
        let mut body = ResponseBody::default();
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
                let revision = self.revision;
                body.results =
                    steps.iter().map(|step| self.execute_step(step, revision + 1)).collect();
            }
            Request::Grant(lease) => {
                Arc::make_mut(&mut self.leases).insert(*lease);
            }
            Request::Revoke(lease) => {
                Arc::make_mut(&mut self.leases).remove(lease);
                let before = self.keys.len();
                // The lease 0 means that a key has none.
                Arc::make_mut(&mut self.keys).retain(|_, (_, own)| *own == 0 || own != lease);
                self.revision += i64::from(self.keys.len() < before);
            }
        }
        Response { revision: self.revision, body: Some(body) }
    }

    fn condition_holds(&self, condition: &TxnCondition) -> bool {
        let stored = self.keys.get(&condition.key).map(|(stored, _)| stored);
        match condition.version {
            0 => stored.map_or(0, |stored| stored.revision) == condition.revision,
            version => stored.is_some_and(|stored| stored.version == version),
        }
    }

    /// Executes one get, put or delete of a transaction. Any change gets the modification revision
    /// `revision`.
    fn execute_step(&mut self, step: &TxnOperation, revision: i64) -> TxnOperationResult {
        match step {
            TxnOperation::Range(range) => return self.read_range(range),
            // A put with an unknown lease is skipped, and the rest of the transaction continues.
            TxnOperation::Put { lease, .. } if *lease != 0 && !self.leases.contains(lease) => {}
            TxnOperation::Put { key, value, lease } => {
                let version = self.keys.get(key).map_or(0, |(stored, _)| stored.version) + 1;
                let stored = VersionedValue { value: value.clone(), revision, version };
                Arc::make_mut(&mut self.keys).insert(Arc::clone(key), (stored, *lease));
                self.revision = revision;
            }
            TxnOperation::Delete(key) => {
                if self.keys.contains_key(key) {
                    Arc::make_mut(&mut self.keys).remove(key);
                    self.revision = revision;
                    return TxnOperationResult { deleted: 1, ..TxnOperationResult::default() };
                }
            }
        }
        TxnOperationResult::default()
    }

    fn read_range(&self, range: &KeyRange) -> TxnOperationResult {
        let KeyRange { start, end, limit, keys_only } = range;
        let is_in_range = |key: &Arc<str>| if end.is_empty() { key == start } else { key < end };
        let entries = self.keys.range(Arc::clone(start)..).take_while(|(key, _)| is_in_range(key));
        let mut keys: Vec<KeyValue> =
            entries.map(|(key, (stored, _))| (Arc::clone(key), stored.clone())).collect();
        let count = keys.len() as i64;
        if *limit != 0 {
            keys.truncate(*limit as usize);
        }
        if *keys_only {
            keys.iter_mut().for_each(|(_, stored)| stored.value = Value::text(""));
        }
        TxnOperationResult { keys, count, deleted: 0 }
    }
}

impl TxnOperationResult {
    /// Returns whether this recorded result matches the model's.
    fn matches(&self, model: &TxnOperationResult) -> bool {
        let is_same = |(one, other): (&KeyValue, &KeyValue)| {
            let (VersionedValue { value, revision, version }, expected) = (&one.1, &other.1);
            // Older recordings have no versions.
            one.0 == other.0
                && (value, revision) == (&expected.value, &expected.revision)
                && (*version == 0 || *version == expected.version)
        };
        (self.count, self.deleted, self.keys.len())
            == (model.count, model.deleted, model.keys.len())
            && self.keys.iter().zip(&model.keys).all(is_same)
    }
}

impl EtcdSpecification {
    /// Evaluates the reads that ask for the revision that `server` has just reached.
    fn with_corrections(&self, mut server: ServerState) -> ServerState {
        for (range, recorded) in self.reads_at.get(&server.revision).into_iter().flatten() {
            let right = server.read_range(range);
            if !recorded.matches(&right) {
                Arc::make_mut(&mut server.corrections)
                    .insert((server.revision, range.clone()), right);
            }
        }
        server
    }
}

impl Response {
    /// Returns whether this recorded response matches the model's response in all fields that both
    /// have.
    fn matches(&self, model: &Response) -> bool {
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

    fn init(&self) -> ServerState {
        let (keys, leases, corrections) = Default::default();
        self.with_corrections(ServerState {
            revision: 1,
            keys,
            leases,
            compacted: None,
            corrections,
        })
    }

    fn step(
        &self,
        server: &ServerState,
        EtcdOperation { request, response, rejection }: &EtcdOperation,
    ) -> Option<ServerState> {
        let mut next = (server.rejection(request) == *rejection).then(|| server.clone())?;
        if rejection.is_some() {
            return Some(next);
        }
        let expected = next.execute_request(request);
        let is_possible = match response {
            Some(response) => response.matches(&expected),
            None => {
                next.revision == server.revision
                    || !self.acknowledged_revisions.contains(&next.revision)
            }
        };
        is_possible.then(|| {
            if next.revision == server.revision { next } else { self.with_corrections(next) }
        })
    }

    fn is_read(&self, operation: &EtcdOperation) -> bool {
        operation.request.is_read() || operation.rejection.is_some()
    }

    /// The server's revision only increases, so a response with an older revision cannot be legal
    /// in any later state.
    fn is_past(&self, server: &ServerState, operation: &EtcdOperation) -> bool {
        operation.response.as_ref().is_some_and(|response| response.revision < server.revision)
    }

    fn size(&self, server: &ServerState) -> usize {
        // This is a rough estimate, because states share most of their keys and values.
        size_of::<ServerState>() + server.keys.len() * size_of::<(Arc<str>, VersionedValue, i64)>()
    }

    fn describe(&self, _history: &History, server: &ServerState) -> String {
        let key = |(key, (stored, _)): (&Arc<str>, &(VersionedValue, i64))| {
            format!("{key} = {} at {}", stored.value, stored.revision)
        };
        let keys: Vec<String> = server.keys.iter().map(key).collect();
        format!(
            "revision {}: {}",
            server.revision,
            if keys.is_empty() { "no keys".into() } else { keys.join(", ") }
        )
    }

    fn alternatives(
        &self,
        history: &History,
        states: &[ServerState],
        operation: &EtcdOperation,
    ) -> (Vec<String>, Vec<String>) {
        let legal = |server: &ServerState| match server.rejection(&operation.request) {
            Some(rejection) => rejection.as_str().to_owned(),
            None => server.clone().execute_request(&operation.request).to_string(),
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

/// Displays a slice as a comma-separated list.
struct CommaSeparated<'a, T>(&'a [T]);

impl<T: std::fmt::Display> std::fmt::Display for CommaSeparated<'_, T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        for (index, item) in self.0.iter().enumerate() {
            write!(f, "{}{item}", if index > 0 { ", " } else { "" })?;
        }
        Ok(())
    }
}

impl std::fmt::Display for Request {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Request::Range(range, 0) => write!(f, "{range}"),
            Request::Range(range, revision) => write!(f, "{range} at revision {revision}"),
            Request::Txn { conditions, then, otherwise } => {
                if !conditions.is_empty() {
                    write!(f, "if {}: ", CommaSeparated(conditions))?;
                }
                write!(f, "{}", CommaSeparated(then))?;
                if otherwise.is_empty() {
                    Ok(())
                } else {
                    write!(f, ", else {}", CommaSeparated(otherwise))
                }
            }
            Request::Grant(lease) | Request::Revoke(lease) => write!(f, "{lease}"),
            Request::Compact(revision) => write!(f, "{revision}"),
        }
    }
}

impl std::fmt::Display for KeyRange {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &*self.end {
            "" => write!(f, "{}", self.start.escape_debug()),
            end => write!(f, "{}..{}", self.start.escape_debug(), end.escape_debug()),
        }
    }
}

impl std::fmt::Display for TxnCondition {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let key = self.key.escape_debug();
        match self.version {
            0 => write!(f, "{key} at revision {}", self.revision),
            version => write!(f, "{key} at version {version}"),
        }
    }
}

impl std::fmt::Display for TxnOperation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            TxnOperation::Range(range) => write!(f, "get {range}"),
            TxnOperation::Put { key, value, .. } => write!(f, "put {} {value}", key.escape_debug()),
            TxnOperation::Delete(key) => write!(f, "delete {}", key.escape_debug()),
        }
    }
}

impl std::fmt::Display for Response {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "revision {}", self.revision)?;
        let Some(body) = &self.body else { return Ok(()) };
        if body.has_failed {
            f.write_str(", conditions failed")?;
        }
        for result in &body.results {
            for (key, stored) in &result.keys {
                write!(f, ", {} = {} at {}", key.escape_debug(), stored.value, stored.revision)?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use rand::{Rng, RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;
    use serde_json::{Value as Json, json};

    use super::*;
    use crate::history::read_bytes;
    use crate::{Model, Options, Verdict, check};

    fn random_request(rng: &mut impl Rng, number: i64) -> Request {
        let key: Arc<str> = format!("key{}", rng.random_range(0..3)).into();
        let range = |end: &str| KeyRange {
            start: if end.is_empty() { Arc::clone(&key) } else { "key".into() },
            end: end.into(),
            limit: 0,
            keys_only: false,
        };
        let value = Value::text(number.to_string());
        let put = || TxnOperation::Put { key: Arc::clone(&key), value: value.clone(), lease: 0 };
        let txn = |then| Request::Txn { conditions: Vec::new(), then, otherwise: Vec::new() };
        match rng.random_range(0..6) {
            0 => Request::Range(range("kez"), 0),
            1 | 2 => Request::Range(range(""), 0),
            3 => txn(vec![TxnOperation::Delete(key)]),
            4 => txn(vec![put()]),
            _ => Request::Txn {
                conditions: vec![TxnCondition {
                    key: Arc::clone(&key),
                    revision: rng.random_range(0..6),
                    version: 0,
                }],
                then: vec![put(), TxnOperation::Range(range(""))],
                otherwise: vec![TxnOperation::Range(range(""))],
            },
        }
    }

    /// Serialises `request` as Go does.
    fn request_json(request: &Request) -> Json {
        let range = |KeyRange { start, end, limit, .. }: &KeyRange| json!({"Start": **start, "End": **end, "Limit": limit});
        let step = |step: &TxnOperation| match step {
            TxnOperation::Range(it) => json!({"Type": "range-operation", "Range": range(it)}),
            TxnOperation::Put { key, value, lease } => {
                let put = json!({"Key": **key, "Value": {"Value": value.name(), "Hash": 0}, "LeaseID": lease});
                json!({"Type": "put-operation", "Put": put})
            }
            TxnOperation::Delete(key) => {
                json!({"Type": "delete-operation", "Delete": {"Key": **key}})
            }
        };
        let steps = |steps: &[TxnOperation]| steps.iter().map(step).collect::<Vec<Json>>();
        let (kind, range, txn) = match request {
            Request::Range(it, _) => ("range", range(it), Json::Null),
            Request::Txn { conditions, then, otherwise } => {
                let condition =
                    |it: &TxnCondition| json!({"Key": *it.key, "ExpectedRevision": it.revision});
                let conditions: Vec<Json> = conditions.iter().map(condition).collect();
                let txn = json!({
                    "Conditions": conditions,
                    "OperationsOnSuccess": steps(then),
                    "OperationsOnFailure": steps(otherwise),
                });
                ("txn", Json::Null, txn)
            }
            _ => unreachable!("leases are never generated"),
        };
        json!({"Type": kind, "LeaseGrant": null, "Defragment": null, "Range": range, "Txn": txn})
    }

    fn response_json(response: &Response, request: &Request) -> Json {
        let body = response.body.clone().unwrap_or_default();
        let result = |result: &TxnOperationResult| {
            let stored = |(key, VersionedValue { value, revision, version }): &KeyValue| {
                let value = json!({"Value": value.name()});
                json!({"Key": **key, "Value": value, "ModRevision": revision, "Version": version})
            };
            let keys: Vec<Json> = result.keys.iter().map(stored).collect();
            json!({"KVs": keys, "Count": result.count, "Deleted": result.deleted})
        };
        let results: Vec<Json> = body.results.iter().map(result).collect();
        match request {
            Request::Range(..) => {
                json!({"Range": results[0], "Txn": null, "Revision": response.revision})
            }
            _ => {
                json!({"Txn": {"Failure": body.has_failed, "Results": results}, "Revision": response.revision})
            }
        }
    }

    /// Generates the `operations.json` of a correct server, with some requests timing out.
    fn generate_recording(seed: u64) -> Vec<Json> {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut server = EtcdSpecification::default().init();
        let mut line = |number: i64| {
            // Operations take effect 100 time units apart, with three or four in flight at a time.
            let at = 1_000 + 100 * number;
            let (call, ret) = (at - rng.random_range(1..200), at + rng.random_range(1..200));
            let request = random_request(&mut rng, number);
            let is_lost = rng.random_ratio(1, 10);
            let mut output_json = json!({"Error": "timed out", "Revision": 0});
            if !is_lost || rng.random() {
                let response = server.execute_request(&request);
                output_json =
                    if is_lost { output_json } else { response_json(&response, &request) };
            }
            let input_json = request_json(&request);
            json!({"ClientId": number % 7, "Input": input_json, "Call": call, "Output": output_json, "Return": ret})
        };
        (0..60).map(&mut line).collect()
    }

    fn check_lines(lines: &[Json]) -> Verdict {
        let text: String = lines.iter().map(|line| format!("{line}\n")).collect();
        let recording = read_bytes(text.as_bytes(), "operations.json", None).expect("operations");
        let history = History::from_events(&recording.events).expect("a history");
        assert_eq!(Model::suggest(&history), Some(Model::Etcd));
        check(&history, &Model::Etcd, &Options::default()).expect("requests")
    }

    /// Puts create the revisions 2 to 5, each with its revision as the value. Every revision is then
    /// read with every result, after every compaction.
    #[test]
    fn a_read_at_a_revision_has_exactly_one_legal_result() {
        let line = |time: i64, input: Json, output: Json| json!({"ClientId": 0, "Input": input, "Call": 10 * time, "Output": output, "Return": 10 * time + 5});
        let range = KeyRange { start: "k".into(), end: "".into(), limit: 0, keys_only: false };
        let put = |at: i64| {
            let then = vec![TxnOperation::Put {
                key: "k".into(),
                value: Value::text(at.to_string()),
                lease: 0,
            }];
            let request = Request::Txn { conditions: Vec::new(), then, otherwise: Vec::new() };
            line(at, request_json(&request), json!({"Txn": {"Results": [{}]}, "Revision": at}))
        };
        let found = |at: i64| {
            let keys = (at > 1).then(
                || json!([{"Key": "k", "Value": {"Value": at.to_string()}, "ModRevision": at}]),
            );
            json!({"Range": {"KVs": keys, "Count": i64::from(at > 1)}, "Revision": 5})
        };
        let error = |why: &str| json!({"ClientError": format!("mvcc: required revision {why}")});
        let (compacted, future) = (error("has been compacted"), error("is a future revision"));
        for (compaction, at) in (1..=5).flat_map(|one| (1..=6).map(move |other| (one, other))) {
            let compact = json!({"Type": "compact", "Compact": {"Revision": compaction}});
            let mut read = request_json(&Request::Range(range.clone(), at));
            read["Range"]["Revision"] = json!(at);
            let right = match at {
                6 => future.clone(),
                _ if at < compaction => compacted.clone(),
                _ => found(at),
            };
            for output in (1..=5).map(found).chain([compacted.clone(), future.clone()]) {
                let mut lines = Vec::from_iter((2..=5).map(put));
                lines.push(line(6, compact.clone(), json!({"Compact": {}, "Revision": -1})));
                lines.push(line(7, read.clone(), output.clone()));
                let is_valid = matches!(check_lines(&lines), Verdict::Valid(_));
                assert_eq!(is_valid, output == right, "{compaction}, {at}, {output}");
            }
        }
    }

    #[test]
    fn robustness_test_recordings_are_checked() {
        for seed in 0..50 {
            let mut lines = generate_recording(seed);
            let verdict = check_lines(&lines);
            assert!(matches!(verdict, Verdict::Valid(_)), "seed {seed}: {verdict:?}");
            // Append a stale read: a copy of an early read, moved to the end.
            let is_read =
                |line: &&Json| line["Input"]["Type"] == "range" && line["Output"]["Revision"] != 0;
            let mut stale = lines[..30].iter().find(is_read).expect("a read").clone();
            (stale["Call"], stale["Return"], stale["ClientId"]) =
                (json!(90_000), json!(90_001), json!(9));
            lines.push(stale);
            let verdict = check_lines(&lines);
            let Verdict::Invalid(why) = verdict else { panic!("seed {seed}: {verdict:?}") };
            assert!(why.legal.iter().all(|legal| legal.starts_with("revision")), "{:?}", why.legal);
        }
    }
}
