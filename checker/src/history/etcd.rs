//! What etcd's robustness tests record: `operations.json`, requests with their responses, and `watch.json`, a watch on
//! each line.
//!
//! The model `etcd` has more on the former. The fields of a watch are those of `WatchOperation` in etcd's tests (`tests/robustness/model/watch.go`): what was
//! requested, and all responses in their order. Here a watch is one operation of a client of its own, in the
//! form that the collection `watch` judges.

use super::batch::Batch;
use super::error::Warning;
use super::event::{Event, EventType, Process};
use super::foreign::read_records;
use super::mapping::{Mapping, member};
use super::records::{Notation, Record, split};
use super::syntax::{Cursor, Fault};
use super::value::Value;

/// Whether a text begins with a watch.
pub(super) fn is_watch(head: &str) -> bool {
    [r#""Request""#, r#""Responses""#, r#""WithPrefix""#].iter().all(|name| head.contains(name))
}

/// Whether a text begins with one of the operations in `operations.json`.
pub(super) fn is_operation(head: &str) -> bool {
    [r#""LeaseGrant""#, r#""Defragment""#].iter().all(|name| head.contains(name))
}

/// Reads the operations of one or several clients, without what says nothing: Go writes all fields of all requests.
pub(super) fn read_operations(text: &str) -> Result<(Batch, Vec<Warning>), Fault> {
    let mut records = json(text)?;
    records.iter_mut().for_each(|record| record.value = tidy(&record.value));
    read_records(&records, &Mapping::of_etcd())
}

/// Returns all records. etcd writes its files whole, so one that is cut off is an error.
fn json(text: &str) -> Result<Vec<Record>, Fault> {
    let records = split(text, Notation::Json, None)?;
    match records.cut_off {
        Some(_) => Err(Cursor { text, at: text.len() }.expected("the rest of a record")),
        None => Ok(records.all),
    }
}

/// A value without fields that are nothing, zero, false or empty.
fn tidy(value: &Value) -> Value {
    let says_nothing = |value: &Value| match value {
        Value::Nil | Value::Bool(false) | Value::Int(0) => true,
        Value::Text(text) => text.is_empty(),
        Value::List(items) => items.is_empty(),
        _ => false,
    };
    match value {
        Value::Map(pairs) => {
            let told = pairs.iter().filter(|(name, value)| {
                // A client may have the number 0, and an operation may begin at once.
                !says_nothing(value) || matches!(name.as_text(), Some("ClientId" | "Call"))
            });
            Value::map(told.map(|(name, value)| (name.clone(), tidy(value))))
        }
        Value::List(items) => Value::list(items.iter().map(tidy)),
        other => other.clone(),
    }
}

/// Reads the watches of one or several clients.
pub(super) fn read(text: &str) -> Result<Batch, Fault> {
    let records = json(text)?;
    let mut batch = Batch::with_capacity(2 * records.len());
    for (process, Record { value, at, line }) in (0..).zip(&records) {
        let responses = member(value, "Responses").unwrap_or(&Value::Nil);
        let messages: Option<Vec<Value>> =
            responses.as_list().unwrap_or_default().iter().filter_map(message).collect();
        let (request, messages) = member(value, "Request")
            .map(request)
            .zip(messages)
            .ok_or_else(|| Fault::event(*at, "it is no watch of etcd's robustness tests".into()))?;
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

/// The keys that were asked for, and since when.
fn request(value: &Value) -> Value {
    let get = |name| member(value, name).cloned().unwrap_or_default();
    let name = if get("WithPrefix") == Value::Bool(true) { "prefix" } else { "key" };
    Value::map([pair(name, get("Key")), pair("revision", get("Revision"))])
}

/// A response: nothing if it only says that the watch began, and nothing inside if it makes no sense.
fn message(response: &Value) -> Option<Option<Value>> {
    let events = member(response, "Events").and_then(Value::as_list).unwrap_or_default();
    if events.is_empty() {
        let says = member(response, "IsProgressNotify") == Some(&Value::Bool(true));
        let revision = member(response, "Revision").cloned();
        return says.then(|| Some(Value::map([pair("revision", revision?)])));
    }
    let event = |event: &Value| {
        let (revision, key) = (member(event, "Revision")?, member(event, "Key")?);
        let is_deleted = member(event, "Type")?.as_text() == Some("delete-operation");
        let value = member(event, "Value").filter(|_| !is_deleted).map(|value| {
            // Long values are kept as hashes.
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
    fn reports_of_robustness_tests_are_judged_as_watches() {
        let broken = |text: String| -> Vec<&'static str> {
            let recording = read_bytes(text.as_bytes(), "watch.json", None).expect("watches");
            let history = History::from_events(&recording.events).expect("a history");
            let collection = Collection::suggest(&history).expect("a collection");
            let rows = collection.judge(&history).expect("watches");
            let broken = rows.iter().filter(|row| matches!(row.finding, Finding::Violated(_)));
            broken.map(|row| row.name).collect()
        };
        assert_eq!(broken(watch(&[2, 3, 5])), [""; 0]);
        assert_eq!(broken(watch(&[2, 3, 5]) + &watch(&[2, 5])), ["nothing-skipped"]);
        assert_eq!(broken(watch(&[3, 2])), ["in-order"]);
    }
}
