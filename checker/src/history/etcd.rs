//! Readers for the reports of etcd's robustness tests: `operations.json` (requests with their
//! responses) and `watch.json` (one watch per line).
//!
//! See the `etcd` model for the operations. A watch has the fields of `WatchOperation` in etcd's
//! `tests/robustness/model/watch.go`: the request and all responses in order. Each watch becomes
//! one operation of a separate client, in the form that the `watch` collection checks.

use super::batch::Batch;
use super::error::Warning;
use super::event::{Event, EventType, Process};
use super::mapped::read_records;
use super::mapping::{Mapping, member};
use super::records::{Notation, Record, split};
use super::syntax::{Cursor, ParseError};
use super::value::Value;

/// Returns whether `head` looks like the start of a `watch.json`.
pub(super) fn is_watch(head: &str) -> bool {
    [r#""Request""#, r#""Responses""#, r#""WithPrefix""#].iter().all(|name| head.contains(name))
}

/// Returns whether `head` looks like the start of an `operations.json`.
pub(super) fn is_operation(head: &str) -> bool {
    [r#""LeaseGrant""#, r#""Defragment""#].iter().all(|name| head.contains(name))
}

/// Reads the operations of one or more clients. Empty fields are dropped, because Go writes every
/// field of every request type.
pub(super) fn read_operations(text: &str) -> Result<(Batch, Vec<Warning>), ParseError> {
    let mut records = parse_records(text)?;
    records.iter_mut().for_each(|record| record.value = without_empty_fields(&record.value));
    read_records(&records, &Mapping::of_etcd())
}

/// Parses all records. etcd writes each file in one go, so truncation is an error.
fn parse_records(text: &str) -> Result<Vec<Record>, ParseError> {
    let records = split(text, Notation::Json, None)?;
    match records.cut_off {
        Some(_) => Err(Cursor { text, at: text.len() }.expected("the rest of a record")),
        None => Ok(records.all),
    }
}

/// Returns `value` without fields that are nil, zero, false or empty.
fn without_empty_fields(value: &Value) -> Value {
    let is_empty_value = |value: &Value| match value {
        Value::Nil | Value::Bool(false) | Value::Int(0) => true,
        Value::Text(text) => text.is_empty(),
        Value::List(items) => items.is_empty(),
        _ => false,
    };
    match value {
        Value::Map(pairs) => {
            let kept = pairs.iter().filter(|(name, value)| {
                // Zero is a valid client id and a valid call time.
                !is_empty_value(value) || matches!(name.as_text(), Some("ClientId" | "Call"))
            });
            Value::map(kept.map(|(name, value)| (name.clone(), without_empty_fields(value))))
        }
        Value::List(items) => Value::list(items.iter().map(without_empty_fields)),
        other => other.clone(),
    }
}

/// Reads the watches of one or several clients.
pub(super) fn read(text: &str) -> Result<Batch, ParseError> {
    let records = parse_records(text)?;
    let mut batch = Batch::with_capacity(2 * records.len());
    for (process, Record { value, at, line }) in (0..).zip(&records) {
        let responses = member(value, "Responses").unwrap_or(&Value::Nil);
        let messages: Option<Vec<Value>> =
            responses.as_list().unwrap_or_default().iter().filter_map(message).collect();
        let (request, messages) =
            member(value, "Request").map(request).zip(messages).ok_or_else(|| {
                ParseError::event(*at, "it is not a watch from etcd's robustness tests".into())
            })?;
        for (kind, value) in [(EventType::Invoke, request), (EventType::Ok, Value::list(messages))]
        {
            let event = Event {
                index: 0,
                time: None,
                process: Process::Client(process),
                kind,
                f: "watch".into(),
                key: None,
                value,
                node: None,
                error: None,
                line: *line,
            };
            batch.push((event, false));
        }
    }
    Ok(batch)
}

fn pair(name: &str, value: Value) -> (Value, Value) {
    (Value::text(name), value)
}

/// Converts a watch request to its key or prefix and its start revision.
fn request(value: &Value) -> Value {
    let get = |name| member(value, name).cloned().unwrap_or_default();
    let name = if get("WithPrefix") == Value::Bool(true) { "prefix" } else { "key" };
    Value::map([pair(name, get("Key")), pair("revision", get("Revision"))])
}

/// Converts a watch response. Returns `None` if it only confirms that the watch started, and
/// `Some(None)` if it is malformed.
fn message(response: &Value) -> Option<Option<Value>> {
    let events = member(response, "Events").and_then(Value::as_list).unwrap_or_default();
    if events.is_empty() {
        let is_progress = member(response, "IsProgressNotify") == Some(&Value::Bool(true));
        let revision = member(response, "Revision").cloned();
        return is_progress.then(|| Some(Value::map([pair("revision", revision?)])));
    }
    let event = |event: &Value| {
        let (revision, key) = (member(event, "Revision")?, member(event, "Key")?);
        let is_deleted = member(event, "Type")?.as_text() == Some("delete-operation");
        let value = member(event, "Value").filter(|_| !is_deleted).map(|value| {
            // etcd's tests record long values as hashes.
            let text = member(value, "Value").filter(|text| text.as_text() != Some(""));
            text.or_else(|| member(value, "Hash")).cloned().unwrap_or_default()
        });
        Some(Value::list([revision.clone(), key.clone(), value.unwrap_or_default()]))
    };
    let events: Option<Vec<Value>> = events.iter().map(event).collect();
    Some(events.map(|events| Value::map([pair("events", Value::list(events))])))
}

#[cfg(test)]
mod tests {
    use super::super::{History, read_bytes};
    use crate::collections::Collection;
    use crate::consistency::Finding;

    fn watch(revisions: &[u32]) -> String {
        let event = |revision: &u32| {
            format!(
                r#"{{"Type":"put-operation","Key":"k{revision}","Value":{{"Value":"v","Hash":0}},"Revision":{revision},"IsCreate":true}}"#
            )
        };
        let events: Vec<String> = revisions.iter().map(event).collect();
        format!(
            r#"{{"Request":{{"Key":"","Revision":2,"WithPrefix":true}},"Responses":[{{"Events":[{}],"IsProgressNotify":false,"Revision":9,"Time":5}},{{"Events":null,"IsProgressNotify":true,"Revision":9,"Time":6}}]}}"#,
            events.join(",")
        ) + "\n"
    }

    #[test]
    fn robustness_test_reports_are_checked_as_watches() {
        let violated = |text: String| -> Vec<&'static str> {
            let recording = read_bytes(text.as_bytes(), "watch.json", None).expect("watches");
            let history = History::from_events(&recording.events).expect("a history");
            let collection = Collection::suggest(&history).expect("a collection");
            let rows = collection.check(&history).expect("watches");
            let violated = rows.iter().filter(|row| matches!(row.finding, Finding::Violated(_)));
            violated.map(|row| row.name).collect()
        };
        assert_eq!(violated(watch(&[2, 3, 5])), [""; 0]);
        assert_eq!(violated(watch(&[2, 3, 5]) + &watch(&[2, 5])), ["nothing-skipped"]);
        assert_eq!(violated(watch(&[3, 2])), ["in-order"]);
    }
}
