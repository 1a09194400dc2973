//! Watch operations on etcd. The gateway sends one line of JSON for each message of the stream.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rand::RngExt;
use rashomon_checker::history::Value;
use rashomon_harness::embedded::Attempt;
use rashomon_harness::operation::Operation;
use serde_json::{Value as Json, json};

use super::race::SCRATCH_START;
use super::{EtcdGateway, OperationAttempt, number, transport_error};
use crate::settings::stress_settings;

/// Time for which a watch operation collects events. etcd sends missed events to lagging watches
/// every 100 ms, so this must be longer.
const WATCH_DURATION: Duration = Duration::from_millis(250);
/// Number of past revisions that a watch replays if the operation gives no start revision.
const RECENT_REVISIONS: i64 = 100;
/// A zero byte in base64. As both ends of a range, it selects all keys.
pub(super) const ALL_KEYS: &str = "AA==";

impl OperationAttempt<'_> {
    /// Writes a value, or deletes the key if the value is nil. Returns `[revision, value]`.
    pub(super) async fn put(&self, operation: &Operation) -> Result<Value, Attempt> {
        let (key, value) =
            (STANDARD.encode(operation.key_name()), self.gateway.encode(&operation.value));
        let response = match operation.value {
            Value::Nil => self.request("kv/deleterange", json!({ "key": key })).await?,
            _ => self.request("kv/put", json!({ "key": key, "value": value })).await?,
        };
        if operation.value.is_nil() && number::<u64>(&response["deleted"]).unwrap_or(0) == 0 {
            return Err(Attempt::Refused("key not found".into()));
        }
        Ok(Value::list([revision(&response)?.into(), operation.value.clone()]))
    }

    /// Watches all keys starting at the revision `from`. Returns the messages received, regardless
    /// of how the stream ended.
    pub(super) async fn watch(&self, from: Option<i64>) -> Result<Value, Attempt> {
        let is_latest = from.is_none();
        let from = match from {
            Some(from) => from,
            None => (revision(&self.request("kv/range", json!({ "key": ALL_KEYS })).await?)?
                - RECENT_REVISIONS)
                .max(1),
        };
        match self.watch_from(from).await? {
            WatchResult::Messages(messages) => Ok(messages),
            WatchResult::Compacted(oldest) if is_latest => match self.watch_from(oldest).await? {
                WatchResult::Messages(messages) => Ok(messages),
                WatchResult::Compacted(_) => Err(Attempt::Unsure("compacted again".into())),
            },
            WatchResult::Compacted(oldest) => {
                Err(Attempt::Refused(format!("compacted up to revision {oldest}")))
            }
        }
    }

    async fn watch_from(&self, from: i64) -> Result<WatchResult, Attempt> {
        let request = self.gateway.watch_request(from);
        let stream = self.gateway.open(self.endpoint, "watch", &request, self.remaining()).await;
        let mut stream = stream.map_err(|error| transport_error(&error))?;
        let (end, mut bytes) = (tokio::time::Instant::now() + WATCH_DURATION, Vec::new());
        while let Ok(Ok(Some(chunk))) = tokio::time::timeout_at(end, stream.chunk()).await {
            bytes.extend(chunk);
        }
        let messages = messages_with_events(&bytes)?;
        Ok(match parse_stream(&bytes).find_map(|line| compaction_revision(&line)) {
            Some(oldest) if messages.as_list().is_some_and(<[Value]>::is_empty) => {
                WatchResult::Compacted(oldest)
            }
            _ => WatchResult::Messages(messages),
        })
    }
}

impl EtcdGateway {
    /// Returns the request that watches all keys of a workload, starting at the revision `from`.
    pub(super) fn watch_request(&self, from: i64) -> Json {
        let mut create =
            json!({ "key": ALL_KEYS, "range_end": SCRATCH_START, "start_revision": from });
        for option in ["prev_kv", "progress_notify"] {
            if self.chosen.varies_requests() && stress_settings::rng().random() {
                create[option] = true.into();
            }
        }
        json!({ "create_request": create })
    }
}

/// The result of a watch.
enum WatchResult {
    Messages(Value),
    /// The watch received no events, because its start revision was compacted. Holds the oldest
    /// available revision.
    Compacted(i64),
}

/// Returns the oldest available revision, if the stream message `line` cancels a watch because of a
/// compaction.
pub(super) fn compaction_revision(line: &Json) -> Option<i64> {
    number(&line["result"]["compact_revision"]).filter(|revision| *revision > 0)
}

/// Parses the complete JSON messages at the start of a watch stream.
pub(super) fn parse_stream(bytes: &[u8]) -> impl Iterator<Item = Json> {
    serde_json::Deserializer::from_slice(bytes).into_iter().map_while(Result::ok)
}

pub(super) fn revision(response: &Json) -> Result<i64, Attempt> {
    let revision = number(&response["header"]["revision"]);
    revision.ok_or_else(|| Attempt::Unsure(format!("the response has no revision: {response}")))
}

/// Parses a watch stream, and returns the messages that contain events. The stream may be truncated
/// at any byte.
fn messages_with_events(bytes: &[u8]) -> Result<Value, Attempt> {
    let mut lines = parse_stream(bytes);
    let first = lines.next().unwrap_or_default();
    if first["result"]["created"] != true {
        return Err(Attempt::Unsure(format!("the watch was not created: {first}")));
    }
    Ok(Value::list(lines.filter_map(|line| events_of_message(&line))))
}

/// Converts one message of the watch stream to the form recorded in the history. Returns `None` if
/// it has no events.
pub(super) fn events_of_message(line: &Json) -> Option<Value> {
    let events = line["result"]["events"].as_array().filter(|events| !events.is_empty())?;
    Some(Value::map([("events".into(), Value::list(events.iter().map(event_to_value)))]))
}

/// Converts a watch event to `[revision, key, value]`. An undecodable event is kept, so that the
/// checker reports it as an event that no client caused.
fn event_to_value(event: &Json) -> Value {
    let entry = &event["kv"];
    let text = |name: &str| {
        let bytes = STANDARD.decode(entry[name].as_str().unwrap_or_default()).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    };
    let value = serde_json::from_str(&text("value")).unwrap_or_else(|_| Value::text(text("value")));
    Value::list([
        number::<i64>(&entry["mod_revision"]).unwrap_or(0).into(),
        Value::text(text("key")),
        if event["type"] == "DELETE" { Value::Nil } else { value },
    ])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_truncated_stream_yields_its_complete_messages() {
        let created = r#"{"result":{"created":true}}"#;
        let change =
            r#"{"result":{"events":[{"kv":{"key":"eA==","mod_revision":"7","value":"NQ=="}}]}}"#;
        let stream = format!("{created}\n{change}");
        for end in 0..=stream.len() {
            let found = messages_with_events(&stream.as_bytes()[..end]).ok().map(|it| json!(it));
            let whole = (end == stream.len()).then(|| json!({ "events": [[7, "x", 5]] }));
            assert_eq!(found, (end >= created.len()).then(|| Json::from_iter(whole)), "{end}");
        }
    }
}
