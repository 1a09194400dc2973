//! Readers for the reports of etcd's robustness tests: `operations.json` (requests with their
//! responses) and `watch.json` (one watch per line).
//!
//! See the `etcd` model for the operations. A watch has the fields of `WatchOperation` in etcd's
//! `tests/robustness/model/watch.go`: the request and all responses in order. Each watch becomes
//! one operation of a separate client, in the form that the `watch` collection checks.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use super::detect::HEAD_BYTES;
use super::mapped_reader::read_records;
use crate::history::error::Warning;
use crate::history::event::{Event, EventType, Process};
use crate::history::fields::mapping::{Mapping, find_member};
use crate::history::formats::records::{ParsedRecord, RecordSyntax, split_records};
use crate::history::parsing::syntax::{Cursor, ParseError};
use crate::history::rows::batch::EventBatch;
use crate::history::value::Value;

/// Returns whether `head`, the start of a file, looks like a `watch.json` from etcd's robustness
/// tests.
pub(crate) fn is_watch_file(head: &str) -> bool {
    // A watch that got no response has no `Responses`.
    [r#""Request""#, r#""WithPrefix""#].iter().all(|name| head.contains(name))
}

/// Returns whether `head`, the start of a file, looks like an `operations.json` from etcd's
/// robustness tests.
pub(crate) fn is_operations_file(head: &str) -> bool {
    [r#""LeaseGrant""#, r#""Defragment""#].iter().all(|name| head.contains(name))
}

/// Returns whether the file at `path` is an `operations.json` or `watch.json` of those tests.
pub(crate) fn is_report_file(path: &Path) -> bool {
    let mut head = Vec::new();
    let read = File::open(path).and_then(|it| it.take(HEAD_BYTES as u64).read_to_end(&mut head));
    let head = String::from_utf8_lossy(&head);
    read.is_ok() && (is_operations_file(&head) || is_watch_file(&head))
}

/// Reads the operations of one or more clients. Empty fields are dropped, because Go writes every
/// field of every request type.
pub(crate) fn read_operations(text: &str) -> Result<(EventBatch, Vec<Warning>), ParseError> {
    let mut records = parse_records(text)?;
    records.iter_mut().for_each(|record| record.value = without_empty_fields(&record.value));
    read_records(&records, &Mapping::of_etcd())
}

/// Parses all records. etcd writes each file in one go, so truncation is an error.
fn parse_records(text: &str) -> Result<Vec<ParsedRecord>, ParseError> {
    let records = split_records(text, RecordSyntax::Json, None)?;
    match records.cut_off {
        Some(_) => Err(Cursor { text, at: text.len() }.expected_error("the rest of a record")),
        None => Ok(records.all),
    }
}

/// Returns `value` without fields that are nil, zero, false or empty, and without `Metadata`, which
/// is a copy of the response.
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
                match name.as_text() {
                    // Zero is a valid client id and a valid call time.
                    Some("ClientId" | "Call") => true,
                    Some("Metadata") => false,
                    _ => !is_empty_value(value),
                }
            });
            Value::map(kept.map(|(name, value)| (name.clone(), without_empty_fields(value))))
        }
        Value::List(items) => Value::list(items.iter().map(without_empty_fields)),
        other => other.clone(),
    }
}

/// Reads the watches of one or several clients.
pub(crate) fn read_watches(text: &str) -> Result<EventBatch, ParseError> {
    let records = parse_records(text)?;
    let mut batch = EventBatch::with_capacity(2 * records.len());
    let has_is_create = has_is_create(text, &records);
    for (process, ParsedRecord { value, at, line }) in (0..).zip(&records) {
        let responses = find_member(value, "Responses").unwrap_or(&Value::Nil);
        let messages: Option<Vec<Value>> = responses
            .as_list()
            .unwrap_or_default()
            .iter()
            .filter_map(|response| convert_watch_response(response, has_is_create))
            .collect();
        let (request, messages) = find_member(value, "Request")
            .map(convert_watch_request)
            .zip(messages)
            .ok_or_else(|| {
                ParseError::invalid_event(
                    *at,
                    "the record is not a watch from etcd's robustness tests".into(),
                )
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

/// Returns whether an event without `IsCreate` means that the key existed. etcd added that field
/// together with `WithPrevKV` (commit 9aad6700d). Since commit 3546091fd, it omits `IsCreate` and
/// `IsProgressNotify` if they are false.
fn has_is_create(text: &str, records: &[ParsedRecord]) -> bool {
    let responses = records.iter().filter_map(|watch| find_member(&watch.value, "Responses"));
    let mut responses = responses.filter_map(Value::as_list).flatten();
    let has_false_field =
        |response| find_member(response, "IsProgressNotify") == Some(&Value::Bool(false));
    text.contains(r#""IsCreate""#)
        || text.contains(r#""WithPrevKV""#) && !responses.any(has_false_field)
}

fn map_entry(name: &str, value: Value) -> (Value, Value) {
    (Value::text(name), value)
}

/// Converts a watch request to its key or prefix and its start revision.
fn convert_watch_request(value: &Value) -> Value {
    let get = |name| find_member(value, name).cloned().unwrap_or_default();
    let name = if get("WithPrefix") == Value::Bool(true) { "prefix" } else { "key" };
    Value::map([map_entry(name, get("Key")), map_entry("revision", get("Revision"))])
}

/// Returns the `Value` field of `owner`. etcd's tests record long values as hashes.
fn value_or_hash(owner: &Value) -> Value {
    let field = |name| find_member(find_member(owner, "Value")?, name);
    let text = field("Value").filter(|text| text.as_text() != Some(""));
    text.or_else(|| field("Hash").filter(|it| it.as_int() != Some(0)))
        .cloned()
        .unwrap_or(Value::text(""))
}

/// Converts a watch response. Returns `None` if it only confirms that the watch started, and
/// `Some(None)` if it is malformed.
fn convert_watch_response(response: &Value, has_is_create: bool) -> Option<Option<Value>> {
    let events = find_member(response, "Events").and_then(Value::as_list).unwrap_or_default();
    if events.is_empty() {
        let is_progress = find_member(response, "IsProgressNotify") == Some(&Value::Bool(true));
        let revision = find_member(response, "Revision").cloned();
        return is_progress.then(|| Some(Value::map([map_entry("revision", revision?)])));
    }
    let event = |event: &Value| {
        let (revision, key) = (find_member(event, "Revision")?, find_member(event, "Key")?);
        let is_deleted = find_member(event, "Type")?.as_text() == Some("delete-operation");
        let value = if is_deleted { Value::Nil } else { value_or_hash(event) };
        let is_create = Value::Bool(find_member(event, "IsCreate") == Some(&Value::Bool(true)));
        let is_create = (has_is_create && !is_deleted).then(|| map_entry("is_create", is_create));
        let previous = find_member(event, "PrevValue").and_then(|it| {
            let pair = [find_member(it, "ModRevision")?.clone(), value_or_hash(it)];
            Some(map_entry("previous", Value::list(pair)))
        });
        let version = find_member(event, "PrevValue").and_then(|old| find_member(old, "Version"));
        let version = version.map(|version| map_entry("previous_version", version.clone()));
        let details = Vec::from_iter(is_create.into_iter().chain(previous).chain(version));
        let details = (!details.is_empty()).then(|| Value::map(details));
        Some(Value::list([revision.clone(), key.clone(), value].into_iter().chain(details)))
    };
    let events: Option<Vec<Value>> = events.iter().map(event).collect();
    Some(events.map(|events| Value::map([map_entry("events", Value::list(events))])))
}

#[cfg(test)]
mod tests {
    use crate::collections::Collection;
    use crate::consistency::result::GuaranteeResult;
    use crate::history::operation::History;
    use crate::history::read::read_bytes;

    fn watch_json(revisions: &[u32]) -> String {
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
            let violated =
                rows.iter().filter(|row| matches!(row.result, GuaranteeResult::Violated(_)));
            violated.map(|row| row.name).collect()
        };
        assert_eq!(violated(watch_json(&[2, 3, 5])), [""; 0]);
        assert_eq!(violated(watch_json(&[2, 3, 5]) + &watch_json(&[2, 5])), ["nothing-skipped"]);
        assert_eq!(violated(watch_json(&[3, 2])), ["in-order"]);
    }
}
