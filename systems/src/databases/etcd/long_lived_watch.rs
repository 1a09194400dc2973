//! An etcd watch that a client keeps open across its operations.
//!
//! Each operation returns a progress message with the revision that the watch had reached, followed
//! by the next messages of the stream. This lets the checker find events that are skipped or
//! repeated between two operations, after a reconnection, or before the start revision. The stream
//! is not read between operations, so a slow client applies backpressure to the server.

use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;
use rashomon_harness::embedded::Attempt;
use rashomon_harness::internal::operation::error_code::ErrorCode;
use rashomon_nemesis::Node;
use serde_json::{Value as Json, json};
use tokio::time::{Instant, timeout, timeout_at};

use super::watch::{ALL_KEYS, compaction_revision, events_of_message, parse_stream, revision};
use super::{OperationAttempt, number, transport_error};
use crate::settings::stress_settings;

/// Time for which one operation reads from the watch stream.
const READ_DURATION: Duration = Duration::from_millis(30);
/// Maximum lifetimes of a watch, in seconds. Each client picks one at random. An expired watch is
/// replaced by a watch at a new revision. Short lifetimes test the creation of watches, and long
/// ones test watches that stay open across faults.
const WATCH_LIFETIMES_S: [u64; 3] = [1, 30, 3_600];
/// Maximum pause between two reads of a watch that simulates a slow consumer, in milliseconds.
const MAX_STALL_MS: u64 = 5_000;

/// A client's current watch.
pub(super) struct LongLivedWatch {
    rng: ChaCha8Rng,
    stream: Option<(Node, reqwest::Response)>,
    position: WatchPosition,
    /// Maximum lifetime of this client's watches.
    max_lifetime: Duration,
    expires_at: Instant,
    is_slow: bool,
    next_read: Instant,
}

/// The position of a watch in the event stream.
#[derive(Debug, Default)]
struct WatchPosition {
    /// The revision that the watch has reached. Every event up to it was either delivered or
    /// precedes the watch's start revision.
    revision: i64,
    /// Bytes received from the watch stream that have not been parsed into messages yet.
    buffer: Vec<u8>,
    /// The oldest available revision, if the watch cannot resume because its next revision was
    /// compacted.
    oldest: Option<i64>,
    /// Whether the current stream has ended.
    is_closed: bool,
}

impl LongLivedWatch {
    pub(super) fn new() -> Self {
        let (mut rng, now, position) =
            (stress_settings::rng(), Instant::now(), WatchPosition::default());
        let max_lifetime =
            Duration::from_secs(WATCH_LIFETIMES_S[rng.random_range(0..WATCH_LIFETIMES_S.len())]);
        LongLivedWatch {
            rng,
            stream: None,
            position,
            max_lifetime,
            expires_at: now,
            is_slow: false,
            next_read: now,
        }
    }

    /// Returns the node that serves the watch, and the next messages. Starts or resumes the watch if necessary.
    pub(super) async fn read(
        &mut self,
        call: &OperationAttempt<'_>,
    ) -> Result<(Node, Value), Attempt> {
        if self.position.oldest.is_some() || Instant::now() >= self.expires_at {
            self.choose_new_start(call).await?;
        }
        let (node, mut stream) = match self.stream.take() {
            Some(stream) => stream,
            None => (call.endpoint.node, self.open(call).await?),
        };
        if Instant::now() >= self.next_read {
            let end = Instant::now() + READ_DURATION.min(call.remaining());
            while !self.position.is_closed && Instant::now() < end {
                match timeout_at(end, stream.chunk()).await {
                    Ok(Ok(Some(chunk))) => self.position.buffer.extend(chunk),
                    Ok(_) => self.position.is_closed = true,
                    Err(_) => break,
                }
            }
            if self.is_slow && self.rng.random_bool(0.2) {
                self.next_read =
                    end + Duration::from_millis(self.rng.random_range(0..MAX_STALL_MS));
            }
        }
        let messages = self.position.take_messages();
        self.stream = (!self.position.is_closed).then_some((node, stream));
        Ok((node, messages))
    }

    /// Chooses the start revision of a new watch: a recent revision, or one up to 16,384 revisions
    /// in the future. After a compaction, the watch usually starts at the oldest available
    /// revision.
    async fn choose_new_start(&mut self, call: &OperationAttempt<'_>) -> Result<(), Attempt> {
        let reached = match self.position.oldest {
            Some(oldest) if self.rng.random_bool(0.7) => oldest - 1,
            _ => {
                let latest =
                    revision(&call.request("kv/range", json!({ "key": ALL_KEYS })).await?)?;
                match self.rng.random_bool(0.3) {
                    true => latest + (1_i64 << self.rng.random_range(0..=14_u32)),
                    false => latest - self.rng.random_range(0..30_i64),
                }
            }
        };
        self.stream = None;
        self.position = WatchPosition { revision: reached.max(1), ..WatchPosition::default() };
        self.next_read = Instant::now();
        self.expires_at =
            self.next_read + self.max_lifetime.mul_f64(self.rng.random_range(0.05..1.0));
        self.is_slow = self.rng.random_bool(0.3);
        Ok(())
    }

    async fn open(&mut self, call: &OperationAttempt<'_>) -> Result<reqwest::Response, Attempt> {
        self.position =
            WatchPosition { revision: self.position.revision, ..WatchPosition::default() };
        let from = self.position.revision + 1;
        let mut body = call.gateway.watch_request(from).to_string();
        // Send the progress request in the same body, because etcd's JSON gateway accepts no
        // further requests on a stream once it has started to respond.
        if call.gateway.requests_progress {
            body += r#"{"progress_request":{}}"#;
        }
        let request = call.gateway.request_to(call.endpoint, "watch", &body).body(body).send();
        let stream = timeout(call.remaining(), request).await;
        let stream = stream.map_err(|_| Attempt::Unsure(ErrorCode::Timeout.into()))?;
        stream
            .and_then(reqwest::Response::error_for_status)
            .map_err(|error| transport_error(&error))
    }
}

impl WatchPosition {
    /// Removes the complete lines from the buffer, and converts them to the watch messages that are
    /// recorded in the history.
    fn take_messages(&mut self) -> Value {
        let progress = |revision: i64| Value::map([("revision".into(), revision.into())]);
        let end = self.buffer.iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1);
        let complete: Vec<u8> = self.buffer.drain(..end).collect();
        let mut messages = vec![progress(self.revision)];
        for line in parse_stream(&complete) {
            let result = &line["result"];
            if let Some(message) = events_of_message(&line) {
                let revision = |event: &Json| number::<i64>(&event["kv"]["mod_revision"]);
                let revisions =
                    result["events"].as_array().into_iter().flatten().filter_map(revision);
                self.revision = revisions.fold(self.revision, i64::max);
                messages.push(message);
            } else if !result.is_object()
                || result["canceled"] == true
                || compaction_revision(&line).is_some()
            {
                (self.is_closed, self.oldest) = (true, compaction_revision(&line));
                break;
            } else if result["created"] != true
                // Ignore progress reports for earlier revisions, which would appear to move the
                // start of the watch back.
                && let Some(revision) = revision(result).ok().filter(|it| *it > self.revision)
            {
                self.revision = revision;
                messages.push(progress(revision));
            }
        }
        Value::list(messages)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_read_continues_where_the_previous_one_ended() {
        let mut position = WatchPosition { revision: 6, ..WatchPosition::default() };
        let mut read = |text: &str| {
            position.buffer.extend(text.replace(' ', "\n").bytes());
            json!(position.take_messages())
        };
        let start = r#"{"result":{"header":{"revision":"9"},"created":true}} {"result":{"header":{"revision":"3"}}} "#;
        assert_eq!(read(start), json!([{ "revision": 6 }]));
        assert_eq!(read(r#"{"result":{"events":[{"type":"DELETE","#), json!([{ "revision": 6 }]));
        assert_eq!(
            read(
                r#""kv":{"key":"eA==","mod_revision":"7"}}]}} {"result":{"header":{"revision":"8"}}} "#
            ),
            json!([{ "revision": 6 }, { "events": [[7, "x", null]] }, { "revision": 8 }])
        );
        let canceled = r#"{"result":{"header":{"revision":"30"},"compact_revision":"20"}} "#;
        assert_eq!(read(canceled), json!([{ "revision": 8 }]));
        assert_eq!((position.oldest, position.is_closed), (Some(20), true));
    }
}
