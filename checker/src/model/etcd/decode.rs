//! Decodes the requests and responses that etcd's robustness tests record.

use std::sync::Arc;

use super::{
    EtcdOperation, KeyRange, Rejection, Request, Response, ResponseBody, TxnCondition,
    TxnOperation, TxnOperationResult, VersionedValue,
};
use crate::history::operation::{Operation, Outcome};
use crate::history::value::Value;
use crate::model::{
    ModelError, malformed_argument_error, malformed_result_error, unknown_function_error,
};

/// Returns `None` for an operation that neither changes nor reveals the state.
pub(super) fn decode_operation(
    operation: Operation<'_>,
) -> Result<Option<EtcdOperation>, ModelError> {
    let malformed = || malformed_argument_error(operation, "a request of etcd's robustness tests");
    let input = operation.input();
    if !matches!(input, Value::Map(_)) {
        return Err(malformed());
    }
    let request = match operation.f() {
        "range" => Some(Request::Range(parse_range(&input), int_field(&input, "Revision"))),
        "txn" => parse_txn(&input),
        "leasegrant" => Some(Request::Grant(int_field(&input, "LeaseID"))),
        "leaserevoke" => Some(Request::Revoke(int_field(&input, "LeaseID"))),
        "compact" => Some(Request::Compact(int_field(&input, "Revision"))),
        "defragment" => return Ok(None),
        _ => return Err(unknown_function_error(operation, "etcd")),
    };
    let request = request.ok_or_else(malformed)?;
    let mut decoded = EtcdOperation { request, response: None, rejection: None };
    if operation.outcome() != Outcome::Ok {
        return Ok((!decoded.request.is_read()).then_some(decoded));
    }
    let output = operation.output();
    let error = text_field(&output, "ClientError");
    if !error.is_empty() {
        let mut rejections = [Rejection::Compacted, Rejection::Future].into_iter();
        decoded.rejection = rejections.find(|it| error.contains(it.as_str()));
        let has_revision = matches!(decoded.request, Request::Range(..) | Request::Compact(_));
        return Ok((has_revision && decoded.rejection.is_some()).then_some(decoded));
    }
    // The revision in the response to a compaction is not linearizable.
    if !matches!(decoded.request, Request::Compact(_)) {
        decoded.response = parse_response(&output).ok_or_else(|| {
            malformed_result_error(operation, "a response of etcd's robustness tests")
        })?;
    }
    Ok(Some(decoded))
}

/// Returns the field `name`, treating `null` as absent, since Go writes it for missing fields.
fn non_null_field<'v>(value: &'v Value, name: &str) -> Option<&'v Value> {
    let Value::Map(pairs) = value else { return None };
    let entry = pairs.iter().find(|(key, _)| key.as_text() == Some(name));
    entry.map(|(_, value)| value).filter(|value| !value.is_nil())
}

/// Returns the integer field `name`, or 0 if it is absent.
fn int_field(value: &Value, name: &str) -> i64 {
    non_null_field(value, name).and_then(Value::as_int).unwrap_or(0)
}

fn text_field(value: &Value, name: &str) -> Arc<str> {
    non_null_field(value, name).and_then(Value::as_text).unwrap_or_default().into()
}

/// Parses each item of the list field `name` with `read`. An absent field gives an empty list.
fn list_field<T>(value: &Value, name: &str, read: impl Fn(&Value) -> Option<T>) -> Option<Vec<T>> {
    match non_null_field(value, name) {
        None => Some(Vec::new()),
        Some(list) => list.as_list()?.iter().map(read).collect(),
    }
}

fn parse_range(value: &Value) -> KeyRange {
    let keys_only = non_null_field(value, "KeysOnly") == Some(&Value::Bool(true));
    let (start, end, limit) =
        (text_field(value, "Start"), text_field(value, "End"), int_field(value, "Limit"));
    KeyRange { start, end, limit, keys_only }
}

fn parse_txn(value: &Value) -> Option<Request> {
    let condition = |it: &Value| {
        let (revision, version) =
            (int_field(it, "ExpectedRevision"), int_field(it, "ExpectedVersion"));
        Some(TxnCondition { key: text_field(it, "Key"), revision, version })
    };
    Some(Request::Txn {
        conditions: list_field(value, "Conditions", condition)?,
        then: list_field(value, "OperationsOnSuccess", parse_txn_operation)?,
        otherwise: list_field(value, "OperationsOnFailure", parse_txn_operation)?,
    })
}

fn parse_txn_operation(value: &Value) -> Option<TxnOperation> {
    match non_null_field(value, "Type")?.as_text()? {
        "range-operation" => {
            Some(TxnOperation::Range(parse_range(non_null_field(value, "Range")?)))
        }
        "put-operation" => {
            let put = non_null_field(value, "Put")?;
            let lease = int_field(put, "LeaseID");
            Some(TxnOperation::Put {
                key: text_field(put, "Key"),
                value: parse_value_or_hash(put),
                lease,
            })
        }
        "delete-operation" => {
            Some(TxnOperation::Delete(text_field(non_null_field(value, "Delete")?, "Key")))
        }
        _ => None,
    }
}

/// Returns the `Value` field as text, or as a hash if the value was too long to be recorded.
fn parse_value_or_hash(value: &Value) -> Value {
    let Some(value) = non_null_field(value, "Value") else { return Value::text("") };
    match int_field(value, "Hash") {
        0 => Value::Text(text_field(value, "Value")),
        hash => Value::Int(hash),
    }
}

/// Parses a response. Returns `None` if it is malformed, and `Some(None)` if the request was
/// persisted at an unknown revision.
fn parse_response(value: &Value) -> Option<Option<Response>> {
    if non_null_field(value, "Persisted") == Some(&Value::Bool(true)) {
        let revision = int_field(value, "PersistedRevision");
        return Some((revision != 0).then_some(Response { revision, body: None }));
    }
    let revision = non_null_field(value, "Revision")?.as_int()?;
    if non_null_field(value, "PartialResponse") == Some(&Value::Bool(true)) {
        return Some(Some(Response { revision, body: None }));
    }
    let body = match (non_null_field(value, "Txn"), non_null_field(value, "Range")) {
        (Some(txn), _) => {
            let has_failed = non_null_field(txn, "Failure") == Some(&Value::Bool(true));
            ResponseBody { has_failed, results: list_field(txn, "Results", parse_result)? }
        }
        (None, Some(range)) => {
            ResponseBody { has_failed: false, results: vec![parse_result(range)?] }
        }
        (None, None) => ResponseBody::default(),
    };
    Some(Some(Response { revision, body: Some(body) }))
}

fn parse_result(value: &Value) -> Option<TxnOperationResult> {
    let key = |it: &Value| {
        let (revision, version) = (int_field(it, "ModRevision"), int_field(it, "Version"));
        Some((
            text_field(it, "Key"),
            VersionedValue { value: parse_value_or_hash(it), revision, version },
        ))
    };
    let (count, deleted) = (int_field(value, "Count"), int_field(value, "Deleted"));
    Some(TxnOperationResult { keys: list_field(value, "KVs", key)?, count, deleted })
}
