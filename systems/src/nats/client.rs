//! Clients of NATS's key-value store: each speaks to the server at its node, which passes requests on.
//!
//! A bucket is a stream, and a key a subject in it. The last message on a subject is the value, and its number in
//! the stream the key's revision. A write may demand that the revision is still the one that was read; everything
//! but plain reads and writes is done that way.
//!
//! Requests to JetStream are plain requests of `async-nats`, so that each is sent once and its exact answer is known.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use async_nats::{
    Client, ConnectOptions, HeaderMap, Message, Request, RequestErrorKind, connection,
};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rashomon_checker::history::Value;
use rashomon_harness::operation::Operation;
use rashomon_harness::pursuit::Attempt;
use rashomon_harness::system::BoxFuture;
use serde::Serialize;
use serde_json::{Value as Json, json};

use crate::api::{Connection, Place, TIMEOUT, mismatch, unanswered};
use crate::optimistic::{State, Work};
use crate::stress;

/// The stream that a bucket is, and the subjects in it.
pub(super) const STREAM: &str = "KV_rashomon";
pub(super) const SUBJECTS: &str = "$KV.rashomon";

/// How long a connection may take.
const CONNECT_LIMIT: Duration = Duration::from_millis(500);

/// The errors "wrong last sequence", which a server sends instead of proposing or storing a message: see
/// `checkMsgHeadersPreClusteredProposal` in nats-server's `jetstream_batching.go`, and `stream.go`.
const CHANGED: [i64; 2] = [10071, 10164];
/// What they say when a key has never been written.
const NO_MESSAGE: i64 = 10037;

/// The key under which everything lies that transactions are on. NATS changes one key at a time, so what belongs
/// together must be one value.
const TOGETHER: &str = "transactions";

/// A client's connection.
#[derive(Debug)]
pub(super) struct Link {
    /// Whether any replica may answer reads.
    is_direct: bool,
    /// The size to which values are padded.
    value_size: usize,
    /// Where keys are logs: the last offset that was read in each.
    pub(super) offsets: Option<BTreeMap<String, u64>>,
    line: Option<(SocketAddr, Client)>,
    /// Whether a write is under way that may take effect.
    is_writing: bool,
}

/// Why there is no answer to work with.
pub(super) enum Failure {
    /// The connection is of no use any more.
    Broken(String),
    /// A server said so.
    Said(String),
}

/// The value of a key as JSON, empty if there is none, and its revision.
pub(super) struct Entry {
    pub(super) json: Vec<u8>,
    pub(super) revision: u64,
}

impl Connection for Link {
    fn send<'a>(
        &'a mut self,
        place: Place,
        operation: &'a Operation,
        within: Duration,
    ) -> BoxFuture<'a, Attempt> {
        Box::pin(async move {
            self.is_writing = false;
            let done = tokio::time::timeout(within, self.perform(place, operation)).await;
            let why = match done {
                Ok(Ok(attempt)) => return attempt,
                Ok(Err(Failure::Said(why))) => why,
                Ok(Err(Failure::Broken(why))) => {
                    self.line = None;
                    why
                }
                Err(_) => {
                    self.line = None;
                    TIMEOUT.into()
                }
            };
            unanswered(self.is_writing, why)
        })
    }
}

impl Link {
    pub(super) fn new(is_direct: bool, has_logs: bool, value_size: usize) -> Self {
        Link {
            is_direct,
            value_size,
            offsets: has_logs.then(BTreeMap::new),
            line: None,
            is_writing: false,
        }
    }

    async fn perform(&mut self, place: Place, operation: &Operation) -> Result<Attempt, Failure> {
        let is_open = |(address, client): &(SocketAddr, Client)| {
            *address == place.address && client.connection_state() == connection::State::Connected
        };
        if !self.line.as_ref().is_some_and(is_open) {
            self.line =
                Some((place.address, connect(place.address).await.map_err(Failure::Broken)?));
        }
        if self.offsets.is_some() {
            return self.on_log(operation).await.map(Attempt::Done);
        }
        let key = operation.key_name();
        if let Some(work) = Work::of(operation) {
            return match operation.key {
                Some(_) => self.change(&key, work).await,
                None => self.transact(work).await,
            };
        }
        match (&*operation.f, operation.expected_and_new()) {
            ("read", _) => Ok(Attempt::Done(kept(&self.read(&key).await?.json))),
            ("write", _) => {
                self.write(&key, &json_of(&operation.value), None).await?;
                Ok(Attempt::Done(operation.value.clone()))
            }
            ("cas", Some((expected, new))) => {
                let found = self.read(&key).await?;
                let is_expected = kept(&found.json) == *expected;
                let new = json_of(new);
                match is_expected && self.write(&key, &new, Some(found.revision)).await? {
                    true => Ok(Attempt::Done(operation.value.clone())),
                    false => Ok(mismatch()),
                }
            }
            (f, _) => Ok(Attempt::Refused(format!("nats has no operation `{f}`"))),
        }
    }

    /// Performs an operation on one key.
    async fn change(&mut self, key: &str, work: Work<'_>) -> Result<Attempt, Failure> {
        let found = self.read(key).await?;
        let mut state = State::from([(key.to_owned(), kept(&found.json))]);
        let (changed, told) = work.perform(&mut state);
        let new = if changed.is_empty() { None } else { Some(json_of(&state[key])) };
        self.conclude(key, &found, new, told).await
    }

    /// Performs an operation on several keys.
    async fn transact(&mut self, work: Work<'_>) -> Result<Attempt, Failure> {
        let found = self.read(TOGETHER).await?;
        let mut state: State = serde_json::from_slice(&found.json).unwrap_or_default();
        let (changed, told) = work.perform(&mut state);
        // A read leaves a mark for keys that are not there.
        state.retain(|_, value| !value.is_nil());
        let new = if changed.is_empty() { None } else { Some(json_of(&state)) };
        self.conclude(TOGETHER, &found, new, told).await
    }

    /// Writes what an operation has made of a value, if nobody else has changed it.
    async fn conclude(
        &mut self,
        key: &str,
        found: &Entry,
        new: Option<Vec<u8>>,
        told: Value,
    ) -> Result<Attempt, Failure> {
        let Some(new) = new else { return Ok(Attempt::Done(told)) };
        match self.write(key, &new, Some(found.revision)).await? {
            true => Ok(Attempt::Done(told)),
            false => Ok(Attempt::Refused("a key has changed since it was read".into())),
        }
    }

    async fn ask(&mut self, subject: String, request: Request) -> Result<Message, Failure> {
        let Some((_, client)) = &self.line else {
            return Err(Failure::Said("no connection".into()));
        };
        client.send_request(subject, request).await.map_err(|error| match error.kind() {
            RequestErrorKind::NoResponders => {
                // Sent only if no subscriber got the request: `processInboundClientMsg` in `client.go`.
                self.is_writing = false;
                Failure::Said("no server takes requests for the stream".into())
            }
            _ => Failure::Broken(error.to_string()),
        })
    }

    async fn read(&mut self, key: &str) -> Result<Entry, Failure> {
        let nothing = Entry { json: Vec::new(), revision: 0 };
        if !self.is_direct {
            let last = json!({ "last_by_subj": format!("{SUBJECTS}.{key}") });
            return Ok(self.message(STREAM, last).await?.unwrap_or(nothing));
        }
        let subject = format!("$JS.API.DIRECT.GET.{STREAM}.{SUBJECTS}.{key}");
        let reply = self.ask(subject, Request::new()).await?;
        let revision =
            reply.headers.as_ref().and_then(|it| it.get("Nats-Sequence")?.as_str().parse().ok());
        match (reply.status.map(|status| status.as_u16()), revision) {
            (Some(404), _) => Ok(nothing),
            (None, Some(revision)) => Ok(Entry { json: reply.payload.into(), revision }),
            (status, _) => Err(Failure::Said(format!("status {}", status.unwrap_or(0)))),
        }
    }

    /// Asks the leader of a stream for a message.
    pub(super) async fn message(
        &mut self,
        stream: &str,
        which: Json,
    ) -> Result<Option<Entry>, Failure> {
        let request = Request::new().payload(json_of(&which).into());
        let answer = answer(&self.ask(format!("$JS.API.STREAM.MSG.GET.{stream}"), request).await?)?;
        let (message, error) = (&answer["message"], &answer["error"]);
        if error["err_code"] == NO_MESSAGE {
            return Ok(None);
        }
        let json = STANDARD.decode(message["data"].as_str().unwrap_or_default()).ok();
        match (json, message["seq"].as_u64()) {
            (Some(json), Some(revision)) => Ok(Some(Entry { json, revision })),
            _ => Err(Failure::Said(format!("no message: {answer}"))),
        }
    }

    /// Sends a message to a stream, and returns its acknowledgement.
    pub(super) async fn publish(
        &mut self,
        subject: String,
        headers: HeaderMap,
        json: &[u8],
    ) -> Result<Json, Failure> {
        self.is_writing = true;
        let payload = stress::padded(json, self.value_size);
        let request = Request::new().headers(headers).payload(payload.into());
        answer(&self.ask(subject, request).await?)
    }

    /// Writes a value, or removes it if it is empty. `false` if the key has another revision than it should have.
    async fn write(
        &mut self,
        key: &str,
        json: &[u8],
        revision: Option<u64>,
    ) -> Result<bool, Failure> {
        let mut headers = HeaderMap::new();
        if let Some(revision) = revision {
            headers.insert("Nats-Expected-Last-Subject-Sequence", revision.to_string());
        }
        if json.is_empty() {
            headers.insert("KV-Operation", "DEL");
        }
        let answer = self.publish(format!("{SUBJECTS}.{key}"), headers, json).await?;
        is_stored(&answer, revision.is_some())
    }
}

/// Interprets the acknowledgement of a write. An error means that the outcome is indeterminate.
fn is_stored(answer: &Json, is_conditional: bool) -> Result<bool, Failure> {
    let error = &answer["error"];
    match error["err_code"].as_i64() {
        None if error.is_null() && answer["seq"].is_u64() => Ok(true),
        Some(code) if is_conditional && CHANGED.contains(&code) => Ok(false),
        // Whether the write is in a log that another leader completes is not known.
        _ => Err(Failure::Said(answer.to_string())),
    }
}

fn answer(reply: &Message) -> Result<Json, Failure> {
    serde_json::from_slice(&reply.payload)
        .map_err(|_| Failure::Said(format!("no JSON: {}", String::from_utf8_lossy(&reply.payload))))
}

/// A value as it is kept; nothing for nil.
pub(super) fn json_of(value: &impl Serialize) -> Vec<u8> {
    let json = serde_json::to_vec(value).expect("a value has a JSON form");
    if json == b"null" { Vec::new() } else { json }
}

pub(super) fn kept(json: &[u8]) -> Value {
    if json.is_empty() {
        return Value::Nil;
    }
    serde_json::from_slice(json).unwrap_or_else(|_| Value::text(String::from_utf8_lossy(json)))
}

/// Connects to this server and no other: the run decides which node a client asks.
pub(super) async fn connect(address: SocketAddr) -> Result<Client, String> {
    let options = ConnectOptions::new().ignore_discovered_servers().max_reconnects(1);
    let connected = tokio::time::timeout(CONNECT_LIMIT, options.connect(address.to_string())).await;
    connected.map_err(|_| TIMEOUT)?.map_err(|error| error.to_string())
}

/// A bucket as clients of NATS create it, without a history.
pub(super) fn bucket() -> Json {
    json!({
        "name": STREAM,
        "subjects": [format!("{SUBJECTS}.>")],
        "max_msgs_per_subject": 1,
        "storage": "file",
        "retention": "limits",
        "discard": "new",
        "allow_direct": true,
        "allow_rollup_hdrs": true,
        "deny_delete": true,
    })
}

/// Creates a stream. `Err` says why it could not be done yet.
pub(super) async fn create(address: SocketAddr, stream: &Json) -> Result<(), String> {
    let subject = format!("$JS.API.STREAM.CREATE.{}", stream["name"].as_str().unwrap_or_default());
    let reply = connect(address).await?.request(subject, json_of(stream).into()).await;
    let reply = reply.map_err(|error| error.to_string())?;
    let answer: Json = serde_json::from_slice(&reply.payload).unwrap_or_default();
    match answer["config"]["name"] == stream["name"] {
        true => Ok(()),
        false => Err(answer["error"]["description"].as_str().unwrap_or("no answer").to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_wrong_sequence_rejects_a_write() {
        let error = |code: i64| json!({ "error": { "err_code": code }, "seq": 0 });
        for (answer, is_conditional, expected) in [
            (json!({ "seq": 7 }), true, Some(true)),
            (error(10071), true, Some(false)),
            (error(10164), true, Some(false)),
            (error(10071), false, None),
            (error(10008), true, None),
            (error(10077), true, None),
            (json!({ "error": { "code": 503 }, "seq": 0 }), true, None),
            (json!({}), true, None),
        ] {
            assert_eq!(is_stored(&answer, is_conditional).ok(), expected, "{answer}");
        }
    }
}
