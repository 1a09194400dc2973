//! Log operations on a NATS stream. Each key is a subject, and a message's sequence number is its
//! offset.

use async_nats::HeaderMap;
use rashomon_checker::history::Value;
use rashomon_harness::operation::Operation;
use serde_json::{Value as Json, json};

use super::client::{NatsConnection, RequestFailure, StoredMessage, decode, encode};

pub(super) const STREAM: &str = "logs";
/// Maximum number of messages that one `fetch` returns.
const FETCH_SIZE: usize = 8;

/// Returns the configuration of a stream that retains every message.
pub(super) fn stream_config() -> Json {
    json!({ "name": STREAM, "subjects": [format!("{STREAM}.>")], "storage": "file", "retention": "limits" })
}

impl NatsConnection {
    /// Performs `send`, `fetch` or `read`.
    pub(super) async fn perform_on_log(
        &mut self,
        operation: &Operation,
    ) -> Result<Value, RequestFailure> {
        let subject = format!("{STREAM}.{}", operation.key_name());
        match &*operation.f {
            "send" => {
                let offset = self.append(&subject, &encode(&operation.value)).await?;
                Ok(offset_and_message(offset, operation.value.clone()))
            }
            "fetch" => {
                let last = self.offsets.as_ref().and_then(|it| it.get(&subject).copied());
                let last = last.unwrap_or(0);
                let (messages, last) = match self.picks_consumer(&subject) {
                    true => to_value(self.consume(&subject, last, FETCH_SIZE).await?, last),
                    false => self.read_after(&subject, last, FETCH_SIZE).await?,
                };
                self.offsets.get_or_insert_default().insert(subject, last);
                Ok(messages)
            }
            _ => self.read_all(&subject).await,
        }
    }

    /// Reads a whole log. First appends an empty marker message, and requires the read to reach it.
    /// Without the marker, a deposed leader could serve the read, and the messages that it lacks
    /// would appear lost.
    async fn read_all(&mut self, subject: &str) -> Result<Value, RequestFailure> {
        let end = self.append(subject, &[]).await?;
        match self.read_after(subject, 0, usize::MAX).await? {
            (messages, last) if last >= end => Ok(messages),
            _ => Err(RequestFailure::Server(
                "the responding server lacks the latest messages of the log".into(),
            )),
        }
    }

    async fn append(&mut self, subject: &str, json: &[u8]) -> Result<u64, RequestFailure> {
        let response = self.publish_varied(subject.to_owned(), HeaderMap::new(), json).await?;
        let offset = response["seq"].as_u64().filter(|_| response["error"].is_null());
        offset.ok_or_else(|| RequestFailure::Server(response.to_string()))
    }

    /// Returns up to `limit` messages after the offset `last`, and the offset reached.
    async fn read_after(
        &mut self,
        subject: &str,
        mut last: u64,
        limit: usize,
    ) -> Result<(Value, u64), RequestFailure> {
        let mut messages = Vec::new();
        while messages.len() < limit {
            let next = json!({ "seq": last + 1, "next_by_subj": subject });
            let entry = match self.is_direct && self.choices.picks(0.5) {
                true => self.get_directly(STREAM, next).await?,
                false => self.fetch_message(STREAM, next).await?,
            };
            let Some(entry) = entry else { break };
            last = entry.revision;
            messages.push(entry);
        }
        Ok(to_value(messages, last))
    }
}

/// Returns `messages` without the markers, and the offset reached, which is `last` if there are none.
fn to_value(messages: Vec<StoredMessage>, last: u64) -> (Value, u64) {
    let last = messages.last().map_or(last, |it| it.revision);
    let messages = messages.into_iter().filter(|it| !it.json.is_empty());
    (Value::list(messages.map(|it| offset_and_message(it.revision, decode(&it.json)))), last)
}

fn offset_and_message(offset: u64, message: Value) -> Value {
    Value::list([Value::Int(offset as i64), message])
}
