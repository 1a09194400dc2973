//! Log operations on a NATS stream. Each key is a subject, and a message's sequence number is its
//! offset.

use async_nats::HeaderMap;
use rashomon_checker::history::Value;
use rashomon_harness::operation::Operation;
use serde_json::{Value as Json, json};

use super::client::{NatsConnection, RequestFailure, decode, encode};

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
                let (messages, last) =
                    self.read_after(&subject, last.unwrap_or(0), FETCH_SIZE).await?;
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
        let response = self.publish(subject.to_owned(), HeaderMap::new(), json).await?;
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
            let Some(entry) = self.fetch_message(STREAM, next).await? else { break };
            last = entry.revision;
            if !entry.json.is_empty() {
                messages.push(offset_and_message(last, decode(&entry.json)));
            }
        }
        Ok((Value::list(messages), last))
    }
}

fn offset_and_message(offset: u64, message: Value) -> Value {
    Value::list([Value::Int(offset as i64), message])
}
