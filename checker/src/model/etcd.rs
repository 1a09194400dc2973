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

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rustc_hash::FxHashSet;

use super::{ModelError, Part, Specification, bad_input, bad_output, part, unknown};
use crate::explain::OperationRecord;
use crate::history::{History, OpId, Operation, Outcome, Value};

/// Specification of an etcd server, covering all keys.
#[derive(Clone, Debug, Default)]
pub(super) struct Etcd {
    /// Revisions created by acknowledged writes. No other change can have them, which limits where
    /// an indeterminate request must be tried.
    acknowledged_revisions: FxHashSet<i64>,
}

/// A request and its response, if known.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct EtcdOperation {
    request: Request,
    response: Option<Response>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Request {
    /// A range read at the given revision, or at the current one if that is 0.
    Range(Range, i64),
    Txn {
        conditions: Vec<Condition>,
        then: Vec<Step>,
        otherwise: Vec<Step>,
    },
    Grant(i64),
    Revoke(i64),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Range {
    start: Arc<str>,
    /// Exclusive upper bound. Empty if only `start` is read.
    end: Arc<str>,
    limit: i64,
    keys_only: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Condition {
    key: Arc<str>,
    revision: i64,
    version: i64,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Step {
    Range(Range),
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
    results: Vec<StepResult>,
}

/// Result of one step of a transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct StepResult {
    keys: Vec<Entry>,
    count: i64,
    deleted: i64,
}

type Entry = (Arc<str>, Stored);

/// A value with its modification revision and version. The version is 0 if it was not recorded.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Stored {
    value: Value,
    revision: i64,
    version: i64,
}

/// Server state: the revision, the keys with their leases, and the granted leases.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Server {
    revision: i64,
    keys: Arc<BTreeMap<Arc<str>, (Stored, i64)>>,
    leases: Arc<BTreeSet<i64>>,
}

pub(super) fn parts(history: &History) -> Result<Vec<Part<Etcd>>, ModelError> {
    let ids: Vec<OpId> = history.operations().map(|operation| operation.id()).collect();
    let mut part = part(history, None, &ids, Etcd::default(), |_, operation| decode(operation))?;
    let changes = part.calls.iter().filter_map(|call| call.operation.created_revision());
    part.specification.acknowledged_revisions = changes.collect();
    Ok(vec![part])
}

fn decode(operation: Operation<'_>) -> Result<Option<EtcdOperation>, ModelError> {
    let malformed = || bad_input(operation, "a request of etcd's robustness tests");
    let input = operation.input();
    if !matches!(input, Value::Map(_)) {
        return Err(malformed());
    }
    let request = match operation.f() {
        "range" => Some(Request::Range(range(&input), number(&input, "Revision"))),
        "txn" => txn(&input),
        "leasegrant" => Some(Request::Grant(number(&input, "LeaseID"))),
        "leaserevoke" => Some(Request::Revoke(number(&input, "LeaseID"))),
        // These requests do not change any key.
        "defragment" | "compact" => return Ok(None),
        _ => return Err(unknown(operation, "etcd")),
    };
    let request = request.ok_or_else(malformed)?;
    if operation.outcome() != Outcome::Ok {
        return Ok((!request.is_read()).then_some(EtcdOperation { request, response: None }));
    }
    let output = operation.output();
    // etcd rejected the request because its revision is compacted or in the future.
    if member(&output, "ClientError")
        .and_then(Value::as_text)
        .is_some_and(|error| !error.is_empty())
    {
        return Ok(None);
    }
    let response = parse_response(&output)
        .ok_or_else(|| bad_output(operation, "a response of etcd's robustness tests"))?;
    Ok(Some(EtcdOperation { request, response }))
}

/// Returns the field `name`, treating `null` as absent, since Go writes it for missing fields.
fn member<'v>(value: &'v Value, name: &str) -> Option<&'v Value> {
    let Value::Map(pairs) = value else { return None };
    let entry = pairs.iter().find(|(key, _)| key.as_text() == Some(name));
    entry.map(|(_, value)| value).filter(|value| !value.is_nil())
}

/// Returns the integer field `name`, or 0 if it is absent.
fn number(value: &Value, name: &str) -> i64 {
    member(value, name).and_then(Value::as_int).unwrap_or(0)
}

fn text(value: &Value, name: &str) -> Arc<str> {
    member(value, name).and_then(Value::as_text).unwrap_or_default().into()
}

/// Parses each item of the list field `name` with `read`. An absent field gives an empty list.
fn list_field<T>(value: &Value, name: &str, read: impl Fn(&Value) -> Option<T>) -> Option<Vec<T>> {
    match member(value, name) {
        None => Some(Vec::new()),
        Some(list) => list.as_list()?.iter().map(read).collect(),
    }
}

fn range(value: &Value) -> Range {
    let keys_only = member(value, "KeysOnly") == Some(&Value::Bool(true));
    let (start, end, limit) = (text(value, "Start"), text(value, "End"), number(value, "Limit"));
    Range { start, end, limit, keys_only }
}

fn txn(value: &Value) -> Option<Request> {
    let condition = |it: &Value| {
        let (revision, version) = (number(it, "ExpectedRevision"), number(it, "ExpectedVersion"));
        Some(Condition { key: text(it, "Key"), revision, version })
    };
    Some(Request::Txn {
        conditions: list_field(value, "Conditions", condition)?,
        then: list_field(value, "OperationsOnSuccess", step)?,
        otherwise: list_field(value, "OperationsOnFailure", step)?,
    })
}

fn step(value: &Value) -> Option<Step> {
    match member(value, "Type")?.as_text()? {
        "range-operation" => Some(Step::Range(range(member(value, "Range")?))),
        "put-operation" => {
            let put = member(value, "Put")?;
            let lease = number(put, "LeaseID");
            Some(Step::Put { key: text(put, "Key"), value: content(put), lease })
        }
        "delete-operation" => Some(Step::Delete(text(member(value, "Delete")?, "Key"))),
        _ => None,
    }
}

/// Returns the `Value` field as text, or as a hash if the value was too long to be recorded.
fn content(value: &Value) -> Value {
    let Some(value) = member(value, "Value") else { return Value::text("") };
    match number(value, "Hash") {
        0 => Value::Text(text(value, "Value")),
        hash => Value::Int(hash),
    }
}

/// Parses a response. Returns `None` if it is malformed, and `Some(None)` if the request was
/// persisted at an unknown revision.
fn parse_response(value: &Value) -> Option<Option<Response>> {
    if member(value, "Persisted") == Some(&Value::Bool(true)) {
        let revision = number(value, "PersistedRevision");
        return Some((revision != 0).then_some(Response { revision, body: None }));
    }
    let revision = member(value, "Revision")?.as_int()?;
    if member(value, "PartialResponse") == Some(&Value::Bool(true)) {
        return Some(Some(Response { revision, body: None }));
    }
    let body = match (member(value, "Txn"), member(value, "Range")) {
        (Some(txn), _) => {
            let has_failed = member(txn, "Failure") == Some(&Value::Bool(true));
            ResponseBody { has_failed, results: list_field(txn, "Results", parse_result)? }
        }
        (None, Some(range)) => {
            ResponseBody { has_failed: false, results: vec![parse_result(range)?] }
        }
        (None, None) => ResponseBody::default(),
    };
    Some(Some(Response { revision, body: Some(body) }))
}

fn parse_result(value: &Value) -> Option<StepResult> {
    let key = |it: &Value| {
        let (revision, version) = (number(it, "ModRevision"), number(it, "Version"));
        Some((text(it, "Key"), Stored { value: content(it), revision, version }))
    };
    let (count, deleted) = (number(value, "Count"), number(value, "Deleted"));
    Some(StepResult { keys: list_field(value, "KVs", key)?, count, deleted })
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
        let has_put = steps.iter().any(|step| matches!(step, Step::Put { lease: 0, .. }));
        let has_deleted = body.results.iter().any(|result| result.deleted > 0);
        (has_put || has_deleted).then_some(response.revision)
    }
}

impl Request {
    fn is_read(&self) -> bool {
        match self {
            Request::Range(..) => true,
            Request::Txn { then, otherwise, .. } => {
                then.iter().chain(otherwise).all(|step| matches!(step, Step::Range(_)))
            }
            Request::Grant(_) | Request::Revoke(_) => false,
        }
    }
}

impl Server {
    fn execute(&mut self, request: &Request) -> Response {
        let mut body = ResponseBody::default();
        match request {
            Request::Range(range, revision) => {
                if *revision != 0 && *revision != self.revision {
                    // The model does not keep old revisions, so the body is unknown.
                    return Response { revision: self.revision, body: None };
                }
                body.results.push(self.find(range));
            }
            Request::Txn { conditions, then, otherwise } => {
                body.has_failed = !conditions.iter().all(|condition| self.holds(condition));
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
                Arc::make_mut(&mut self.keys).retain(|_, (_, key_lease)| key_lease != lease);
                self.revision += i64::from(self.keys.len() < before);
            }
        }
        Response { revision: self.revision, body: Some(body) }
    }

    fn holds(&self, condition: &Condition) -> bool {
        let stored = self.keys.get(&condition.key).map(|(stored, _)| stored);
        match condition.version {
            0 => stored.map_or(0, |stored| stored.revision) == condition.revision,
            version => stored.is_some_and(|stored| stored.version == version),
        }
    }

    /// Executes one step of a transaction. Its changes get `revision`.
    fn execute_step(&mut self, step: &Step, revision: i64) -> StepResult {
        match step {
            Step::Range(range) => return self.find(range),
            // A put with an unknown lease is skipped, and the rest of the transaction continues.
            Step::Put { lease, .. } if *lease != 0 && !self.leases.contains(lease) => {}
            Step::Put { key, value, lease } => {
                let version = self.keys.get(key).map_or(0, |(stored, _)| stored.version) + 1;
                let stored = Stored { value: value.clone(), revision, version };
                Arc::make_mut(&mut self.keys).insert(Arc::clone(key), (stored, *lease));
                self.revision = revision;
            }
            Step::Delete(key) => {
                if self.keys.contains_key(key) {
                    Arc::make_mut(&mut self.keys).remove(key);
                    self.revision = revision;
                    return StepResult { deleted: 1, ..StepResult::default() };
                }
            }
        }
        StepResult::default()
    }

    fn find(&self, range: &Range) -> StepResult {
        let Range { start, end, limit, keys_only } = range;
        let is_in_range = |key: &Arc<str>| if end.is_empty() { key == start } else { key < end };
        let entries = self.keys.range(Arc::clone(start)..).take_while(|(key, _)| is_in_range(key));
        let mut keys: Vec<Entry> =
            entries.map(|(key, (stored, _))| (Arc::clone(key), stored.clone())).collect();
        let count = keys.len() as i64;
        if *limit != 0 {
            keys.truncate(*limit as usize);
        }
        if *keys_only {
            keys.iter_mut().for_each(|(_, stored)| stored.value = Value::text(""));
        }
        StepResult { keys, count, deleted: 0 }
    }
}

impl Response {
    /// Returns whether this recorded response matches the model's response in all fields that both
    /// have.
    fn matches(&self, model: &Response) -> bool {
        let is_same = |(one, other): (&StepResult, &StepResult)| {
            let is_same = |(one, other): (&Entry, &Entry)| {
                let (Stored { value, revision, version }, expected) = (&one.1, &other.1);
                // Older recordings have no versions.
                one.0 == other.0
                    && (value, revision) == (&expected.value, &expected.revision)
                    && (*version == 0 || *version == expected.version)
            };
            (one.count, one.deleted, one.keys.len())
                == (other.count, other.deleted, other.keys.len())
                && one.keys.iter().zip(&other.keys).all(is_same)
        };
        let (Some(one), Some(other)) = (&self.body, &model.body) else {
            return self.revision == model.revision;
        };
        (self.revision, one.has_failed, one.results.len())
            == (model.revision, other.has_failed, other.results.len())
            && one.results.iter().zip(&other.results).all(is_same)
    }
}

impl Specification for Etcd {
    type Operation = EtcdOperation;
    type State = Server;

    fn init(&self) -> Server {
        Server { revision: 1, keys: Arc::default(), leases: Arc::default() }
    }

    fn step(
        &self,
        server: &Server,
        EtcdOperation { request, response }: &EtcdOperation,
    ) -> Option<Server> {
        let mut next = server.clone();
        let expected = next.execute(request);
        let is_possible = match response {
            Some(response) => response.matches(&expected),
            None => {
                next.revision == server.revision
                    || !self.acknowledged_revisions.contains(&next.revision)
            }
        };
        is_possible.then_some(next)
    }

    fn is_read(&self, operation: &EtcdOperation) -> bool {
        operation.request.is_read()
    }

    /// Revisions only increase, so a response with an older revision can never become legal.
    fn is_past(&self, server: &Server, operation: &EtcdOperation) -> bool {
        operation.response.as_ref().is_some_and(|response| response.revision < server.revision)
    }

    fn size(&self, server: &Server) -> usize {
        // Most of a state is shared with other states.
        size_of::<Server>() + server.keys.len() * size_of::<(Arc<str>, Stored, i64)>()
    }

    fn describe(&self, _history: &History, server: &Server) -> String {
        let key = |(key, (stored, _)): (&Arc<str>, &(Stored, i64))| {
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
        states: &[Server],
        operation: &EtcdOperation,
    ) -> (Vec<String>, Vec<String>) {
        let legal = |server: &Server| server.clone().execute(&operation.request).to_string();
        let describe = |server: &Server| self.describe(history, server);
        (states.iter().map(describe).collect(), states.iter().map(legal).collect())
    }

    fn tell(&self, operation: &EtcdOperation, record: &mut OperationRecord) {
        record.input = operation.request.to_string();
        record.output = operation.response.as_ref().map_or(String::new(), Response::to_string);
    }
}

/// Displays a slice as a comma-separated list.
struct List<'a, T>(&'a [T]);

impl<T: std::fmt::Display> std::fmt::Display for List<'_, T> {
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
                    write!(f, "if {}: ", List(conditions))?;
                }
                write!(f, "{}", List(then))?;
                if otherwise.is_empty() { Ok(()) } else { write!(f, ", else {}", List(otherwise)) }
            }
            Request::Grant(lease) | Request::Revoke(lease) => write!(f, "{lease}"),
        }
    }
}

impl std::fmt::Display for Range {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &*self.end {
            "" => write!(f, "{}", self.start.escape_debug()),
            end => write!(f, "{}..{}", self.start.escape_debug(), end.escape_debug()),
        }
    }
}

impl std::fmt::Display for Condition {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let key = self.key.escape_debug();
        match self.version {
            0 => write!(f, "{key} at revision {}", self.revision),
            version => write!(f, "{key} at version {version}"),
        }
    }
}

impl std::fmt::Display for Step {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Step::Range(range) => write!(f, "get {range}"),
            Step::Put { key, value, .. } => write!(f, "put {} {value}", key.escape_debug()),
            Step::Delete(key) => write!(f, "delete {}", key.escape_debug()),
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
        let range = |end: &str| Range {
            start: if end.is_empty() { Arc::clone(&key) } else { "key".into() },
            end: end.into(),
            limit: 0,
            keys_only: false,
        };
        let value = Value::text(number.to_string());
        let put = || Step::Put { key: Arc::clone(&key), value: value.clone(), lease: 0 };
        let txn = |then| Request::Txn { conditions: Vec::new(), then, otherwise: Vec::new() };
        match rng.random_range(0..6) {
            0 => Request::Range(range("kez"), 0),
            1 | 2 => Request::Range(range(""), 0),
            3 => txn(vec![Step::Delete(key)]),
            4 => txn(vec![put()]),
            _ => Request::Txn {
                conditions: vec![Condition {
                    key: Arc::clone(&key),
                    revision: rng.random_range(0..6),
                    version: 0,
                }],
                then: vec![put(), Step::Range(range(""))],
                otherwise: vec![Step::Range(range(""))],
            },
        }
    }

    /// Serialises `request` as Go does.
    fn input(request: &Request) -> Json {
        let range = |Range { start, end, limit, .. }: &Range| json!({"Start": **start, "End": **end, "Limit": limit});
        let step = |step: &Step| match step {
            Step::Range(it) => json!({"Type": "range-operation", "Range": range(it)}),
            Step::Put { key, value, lease } => {
                let put = json!({"Key": **key, "Value": {"Value": value.name(), "Hash": 0}, "LeaseID": lease});
                json!({"Type": "put-operation", "Put": put})
            }
            Step::Delete(key) => json!({"Type": "delete-operation", "Delete": {"Key": **key}}),
        };
        let steps = |steps: &[Step]| steps.iter().map(step).collect::<Vec<Json>>();
        let (kind, range, txn) = match request {
            Request::Range(it, _) => ("range", range(it), Json::Null),
            Request::Txn { conditions, then, otherwise } => {
                let condition =
                    |it: &Condition| json!({"Key": *it.key, "ExpectedRevision": it.revision});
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

    fn output(response: &Response, request: &Request) -> Json {
        let body = response.body.clone().unwrap_or_default();
        let result = |result: &StepResult| {
            let stored = |(key, Stored { value, revision, version }): &Entry| {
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
    fn record(seed: u64) -> Vec<Json> {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut server = Etcd::default().init();
        let mut line = |number: i64| {
            // Operations take effect 100 time units apart, with three or four in flight at a time.
            let at = 1_000 + 100 * number;
            let (call, ret) = (at - rng.random_range(1..200), at + rng.random_range(1..200));
            let request = random_request(&mut rng, number);
            let is_lost = rng.random_ratio(1, 10);
            let mut output_json = json!({"Error": "timed out", "Revision": 0});
            if !is_lost || rng.random() {
                let response = server.execute(&request);
                output_json = if is_lost { output_json } else { output(&response, &request) };
            }
            let input_json = input(&request);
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

    #[test]
    fn robustness_test_recordings_are_checked() {
        for seed in 0..50 {
            let mut lines = record(seed);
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
