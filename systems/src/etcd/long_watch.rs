//! A watch that a client keeps open between its operations.
//!
//! Each operation returns the next messages of the stream, after a progress message with the revision up to which
//! the watch had come. The checker thus finds events that are skipped or repeated between two operations, after a
//! reconnection, or before the start revision. Nothing reads the stream between operations, so a slow client pushes
//! back on the server.

use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;
use rashomon_harness::pursuit::Attempt;
use rashomon_nemesis::Node;
use serde_json::{Value as Json, json};
use tokio::time::{Instant, timeout, timeout_at};

use super::watch::{ALL, compacted, events, lines, revision};
use super::{Call, number, unanswered};
use crate::api::TIMEOUT;
use crate::stress;

/// How long one operation reads.
const READ: Duration = Duration::from_millis(30);
/// The longest life of a watch, in seconds, of which each client chooses one. Another watch then starts at a new
/// revision. Short lives test many starts, and long ones span any fault.
const LIVES: [u64; 3] = [1, 30, 3_600];
/// The longest time for which a slow watch is not read, in milliseconds.
const STALL: u64 = 5_000;

/// A client's current watch.
pub(super) struct LongWatch {
    rng: ChaCha8Rng,
    stream: Option<(Node, reqwest::Response)>,
    position: Position,
    /// The longest life of this client's watches.
    life: Duration,
    ends: Instant,
    is_slow: bool,
    next_read: Instant,
}

/// How far a watch has come.
#[derive(Debug, Default)]
struct Position {
    /// Every event up to this revision was delivered, or was not requested.
    revision: i64,
    /// Bytes that were received and not returned yet.
    buffer: Vec<u8>,
    /// The oldest revision left, if the watch cannot be resumed because its next revision was compacted.
    oldest: Option<i64>,
    /// Whether the current stream has ended.
    is_closed: bool,
}

impl LongWatch {
    pub(super) fn new() -> Self {
        let (mut rng, now, position) = (stress::rng(), Instant::now(), Position::default());
        let life = Duration::from_secs(LIVES[rng.random_range(0..LIVES.len())]);
        LongWatch { rng, stream: None, position, life, ends: now, is_slow: false, next_read: now }
    }

    /// Returns the node that serves the watch, and the next messages. Starts or resumes the watch if necessary.
    pub(super) async fn read(&mut self, call: &Call<'_>) -> Result<(Node, Value), Attempt> {
        if self.position.oldest.is_some() || Instant::now() >= self.ends {
            self.restart(call).await?;
        }
        let (node, mut stream) = match self.stream.take() {
            Some(stream) => stream,
            None => (call.place.node, self.open(call).await?),
        };
        if Instant::now() >= self.next_read {
            let end = Instant::now() + READ.min(call.left());
            while !self.position.is_closed && Instant::now() < end {
                match timeout_at(end, stream.chunk()).await {
                    Ok(Ok(Some(chunk))) => self.position.buffer.extend(chunk),
                    Ok(_) => self.position.is_closed = true,
                    Err(_) => break,
                }
            }
            if self.is_slow && self.rng.random_bool(0.2) {
                self.next_read = end + Duration::from_millis(self.rng.random_range(0..STALL));
            }
        }
        let messages = self.position.take_messages();
        self.stream = (!self.position.is_closed).then_some((node, stream));
        Ok((node, messages))
    }

    /// Chooses a new watch: from a recent revision, or from one up to 16,384 in the future. After a compaction it
    /// usually starts at the oldest revision left.
    async fn restart(&mut self, call: &Call<'_>) -> Result<(), Attempt> {
        let reached = match self.position.oldest {
            Some(oldest) if self.rng.random_bool(0.7) => oldest - 1,
            _ => {
                let latest = revision(&call.ask("kv/range", json!({ "key": ALL })).await?)?;
                match self.rng.random_bool(0.3) {
                    true => latest + (1_i64 << self.rng.random_range(0..=14_u32)),
                    false => latest - self.rng.random_range(0..30_i64),
                }
            }
        };
        self.stream = None;
        self.position = Position { revision: reached.max(1), ..Position::default() };
        self.next_read = Instant::now();
        self.ends = self.next_read + self.life.mul_f64(self.rng.random_range(0.05..1.0));
        self.is_slow = self.rng.random_bool(0.3);
        Ok(())
    }

    async fn open(&mut self, call: &Call<'_>) -> Result<reqwest::Response, Attempt> {
        self.position = Position { revision: self.position.revision, ..Position::default() };
        let from = self.position.revision + 1;
        let create = json!({ "key": ALL, "range_end": ALL, "start_revision": from });
        let mut body = json!({ "create_request": create }).to_string();
        // The gateway takes no requests once it has begun to answer.
        if call.gateway.requests_progress {
            body += r#"{"progress_request":{}}"#;
        }
        let request = call.gateway.request_to(call.place, "watch").body(body).send();
        let stream = timeout(call.left(), request).await;
        let stream = stream.map_err(|_| Attempt::Unsure(TIMEOUT.into()))?;
        stream.and_then(reqwest::Response::error_for_status).map_err(|error| unanswered(&error))
    }
}

impl Position {
    /// Removes the complete lines from the buffer, and returns them as messages of the history.
    fn take_messages(&mut self) -> Value {
        let progress = |revision: i64| Value::map([("revision".into(), revision.into())]);
        let end = self.buffer.iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1);
        let complete: Vec<u8> = self.buffer.drain(..end).collect();
        let mut messages = vec![progress(self.revision)];
        for line in lines(&complete) {
            let result = &line["result"];
            if let Some(message) = events(&line) {
                let revision = |event: &Json| number::<i64>(&event["kv"]["mod_revision"]);
                let revisions =
                    result["events"].as_array().into_iter().flatten().filter_map(revision);
                self.revision = revisions.fold(self.revision, i64::max);
                messages.push(message);
            } else if !result.is_object()
                || result["canceled"] == true
                || compacted(&line).is_some()
            {
                (self.is_closed, self.oldest) = (true, compacted(&line));
                break;
            } else if result["created"] != true
                // A report of an earlier revision would seem to move the start of the watch back.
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
        let mut position = Position { revision: 6, ..Position::default() };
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
