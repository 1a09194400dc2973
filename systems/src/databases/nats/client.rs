//! Clients of NATS's key-value store. Each client talks to the server on its node, which forwards
//! requests.
//!
//! A bucket is a stream, and a key is a subject in it. The last message on a subject is the key's
//! value, and its sequence number is the key's revision. A write can be conditional on the
//! revision, which is how all operations other than plain reads and writes are implemented.
//!
//! JetStream is called with plain `async-nats` requests, so that each is sent once and its exact
//! response is known.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use async_nats::{
    Client, ConnectOptions, HeaderMap, Message, Request, RequestErrorKind, connection,
};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rashomon_checker::history::Value;
use rashomon_harness::embedded::Attempt;
use rashomon_harness::internal::client::connection::Connection;
use rashomon_harness::internal::client::unchecked_refusal;
use rashomon_harness::internal::client::{Endpoint, outcome_without_response};
use rashomon_harness::internal::events::final_readers::FINAL_READERS;
use rashomon_harness::internal::operation::error_code::ErrorCode;
use rashomon_harness::internal::run_files::transcript;
use rashomon_harness::operation::Operation;
use rashomon_harness::system::BoxFuture;
use rashomon_nemesis::internal::os::shortage::Shortage;
use serde::Serialize;
use serde_json::{Value as Json, json};

use super::consumer::Consumer;
use super::requests::Choices;
use crate::client::optimistic_transaction::{KeyValues, OptimisticTransaction};
use crate::settings::stress_settings::Padding;

/// The header that makes a write conditional on the revision of its key.
pub(super) const EXPECTED_REVISION: &str = "Nats-Expected-Last-Subject-Sequence";
/// The stream that backs the bucket.
pub(super) const STREAM: &str = "KV_rashomon";
/// The prefix of the bucket's subjects.
pub(super) const SUBJECT_PREFIX: &str = "$KV.rashomon";

/// Timeout for opening a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);

/// The codes of the "wrong last sequence" errors, which a server sends instead of proposing or
/// storing a message: see `checkMsgHeadersPreClusteredProposal` in nats-server's
/// `jetstream_batching.go`, and `stream.go`. The second only means that another write is in flight.
const WRONG_SEQUENCE_CODE: i64 = 10071;
const CONTENTION_CODE: i64 = 10164;
/// The error code for a key that has never been written.
const NO_MESSAGE_CODE: i64 = 10037;

/// The single key under which the data of all multi-key transactions is stored, because NATS can
/// update only one key atomically.
const TRANSACTIONS_KEY: &str = "transactions";

/// A client's connection to one NATS server.
#[derive(Debug)]
pub(super) struct NatsConnection {
    /// Whether reads use JetStream's direct get, which any replica may serve.
    pub(super) is_direct: bool,
    padding: Padding,
    pub(super) choices: Choices,
    /// The consumer of each log that has one.
    pub(super) consumers: BTreeMap<String, Consumer>,
    /// The last offset read from each log, if the workload uses logs.
    pub(super) offsets: Option<BTreeMap<String, u64>>,
    client: Option<(SocketAddr, Client)>,
    /// Whether a write has been sent and may take effect.
    pub(super) is_writing: bool,
}

/// The reason why a request got no usable response.
pub(super) enum RequestFailure {
    /// The connection is broken.
    Broken(String),
    /// The request failed, but the connection can be reused.
    Server(String),
}

/// A key's value as JSON (empty if it has none), and its revision.
pub(super) struct StoredMessage {
    pub(super) json: Vec<u8>,
    pub(super) revision: u64,
}

impl Connection for NatsConnection {
    fn compares_versions(&mut self) -> bool {
        true
    }

    /// Keeps the final reads plain, because they must reach the replica of their own node.
    fn set_client_number(&mut self, number: u64) {
        if number >= FINAL_READERS {
            self.choices = Choices::default();
        }
    }

    fn send<'a>(
        &'a mut self,
        endpoint: Endpoint,
        operation: &'a Operation,
        timeout: Duration,
    ) -> BoxFuture<'a, Attempt> {
        Box::pin(async move {
            self.is_writing = false;
            let result = tokio::time::timeout(timeout, self.perform(endpoint, operation)).await;
            let why = match result {
                Ok(Ok(attempt)) => return attempt,
                Ok(Err(RequestFailure::Server(why))) => why,
                Ok(Err(RequestFailure::Broken(why))) => {
                    self.client = None;
                    why
                }
                Err(_) => {
                    self.client = None;
                    ErrorCode::Timeout.into()
                }
            };
            outcome_without_response(self.is_writing, why)
        })
    }
}

impl NatsConnection {
    pub(super) fn new(is_direct: bool, has_logs: bool, padding: Padding, choices: Choices) -> Self {
        NatsConnection {
            is_direct,
            padding,
            choices,
            consumers: BTreeMap::new(),
            offsets: has_logs.then(BTreeMap::new),
            client: None,
            is_writing: false,
        }
    }

    async fn perform(
        &mut self,
        endpoint: Endpoint,
        operation: &Operation,
    ) -> Result<Attempt, RequestFailure> {
        let is_open = |(address, client): &(SocketAddr, Client)| {
            *address == endpoint.address
                && client.connection_state() == connection::State::Connected
        };
        if !self.client.as_ref().is_some_and(is_open) {
            self.consumers.values_mut().for_each(|consumer| consumer.subscription = None);
            self.client = Some((
                endpoint.address,
                connect(endpoint.address).await.map_err(RequestFailure::Broken)?,
            ));
        }
        if self.offsets.is_some() {
            return self.perform_on_log(operation).await.map(Attempt::Done);
        }
        let key = operation.key_name();
        if let Some(txn) = OptimisticTransaction::of(operation) {
            return match operation.key {
                Some(_) => self.read_modify_write(&key, txn).await,
                None => self.transact(txn).await,
            };
        }
        match (&*operation.f, operation.expected_and_new()) {
            ("read", _) => Ok(Attempt::Done(decode(&self.read(&key).await?.json))),
            ("write", _) => {
                self.write(&key, &encode(&operation.value), None).await?;
                Ok(Attempt::Done(operation.value.clone()))
            }
            ("cas", Some((expected, new))) => {
                let found = self.read(&key).await?;
                let value = decode(&found.json);
                if value != *expected {
                    return Ok(Attempt::Mismatch { found: Some(value) });
                }
                match self.write(&key, &encode(new), Some(found.revision)).await? {
                    Written::Stored => Ok(Attempt::Done(operation.value.clone())),
                    Written::AtOtherRevision => Ok(Attempt::Mismatch { found: None }),
                    Written::Contended => Ok(unchecked_refusal()),
                }
            }
            (f, _) => Ok(Attempt::Refused(format!("nats has no operation `{f}`"))),
        }
    }

    /// Performs a read-modify-write operation on one key.
    async fn read_modify_write(
        &mut self,
        key: &str,
        txn: OptimisticTransaction<'_>,
    ) -> Result<Attempt, RequestFailure> {
        let found = self.read(key).await?;
        let mut state = KeyValues::from([(key.to_owned(), decode(&found.json))]);
        let (changed, output) = txn.perform(&mut state);
        let new = if changed.is_empty() { None } else { Some(encode(&state[key])) };
        self.write_if_unchanged(key, &found, new, output).await
    }

    /// Performs a multi-key transaction as a read-modify-write of [`TRANSACTIONS_KEY`].
    async fn transact(
        &mut self,
        txn: OptimisticTransaction<'_>,
    ) -> Result<Attempt, RequestFailure> {
        let found = self.read(TRANSACTIONS_KEY).await?;
        let mut state: KeyValues = serde_json::from_slice(&found.json).unwrap_or_default();
        let (changed, output) = txn.perform(&mut state);
        // Remove the nil entries that reads of missing keys have added to `state`.
        state.retain(|_, value| !value.is_nil());
        let new = if changed.is_empty() { None } else { Some(encode(&state)) };
        self.write_if_unchanged(TRANSACTIONS_KEY, &found, new, output).await
    }

    /// Writes `new`, if any, provided that the key has not changed since it was read.
    async fn write_if_unchanged(
        &mut self,
        key: &str,
        found: &StoredMessage,
        new: Option<Vec<u8>>,
        output: Value,
    ) -> Result<Attempt, RequestFailure> {
        let Some(new) = new else { return Ok(Attempt::Done(output)) };
        match self.write(key, &new, Some(found.revision)).await? {
            Written::Stored => Ok(Attempt::Done(output)),
            Written::AtOtherRevision | Written::Contended => {
                Ok(Attempt::Refused("a key has changed since it was read".into()))
            }
        }
    }

    pub(super) fn client(&self) -> Result<Client, RequestFailure> {
        let client = self.client.as_ref().map(|(_, client)| client.clone());
        client.ok_or_else(|| RequestFailure::Server("no connection".into()))
    }

    pub(super) async fn send_request(
        &mut self,
        subject: String,
        request: Request,
    ) -> Result<Message, RequestFailure> {
        self.client()?.send_request(subject, request).await.map_err(|error| match error.kind() {
            RequestErrorKind::NoResponders => {
                // The write definitely had no effect: the server returns "no responders" only if no
                // subscriber got the request (`processInboundClientMsg` in `client.go`).
                self.is_writing = false;
                RequestFailure::Server("no server is handling requests for the stream".into())
            }
            _ => RequestFailure::Broken(error.to_string()),
        })
    }

    async fn read(&mut self, key: &str) -> Result<StoredMessage, RequestFailure> {
        let missing = StoredMessage { json: Vec::new(), revision: 0 };
        let subject = format!("{SUBJECT_PREFIX}.{key}");
        let last = json!({ "last_by_subj": subject });
        if !self.is_direct || self.choices.picks(0.25) {
            return Ok(self.fetch_message(STREAM, last).await?.unwrap_or(missing));
        }
        if self.choices.picks(0.6) {
            let is_batch = self.choices.has_batch_reads && self.choices.picks(0.5);
            let selector = if is_batch { json!({ "multi_last": [subject] }) } else { last };
            return Ok(self.get_directly(STREAM, selector).await?.unwrap_or(missing));
        }
        let subject = format!("$JS.API.DIRECT.GET.{STREAM}.{subject}");
        transcript::note(format_args!("request {subject}"));
        Ok(parse_direct_reply(self.send_request(subject, Request::new()).await?)?
            .unwrap_or(missing))
    }

    /// Fetches a message from the leader of `stream`.
    pub(super) async fn fetch_message(
        &mut self,
        stream: &str,
        selector: Json,
    ) -> Result<Option<StoredMessage>, RequestFailure> {
        let subject = format!("$JS.API.STREAM.MSG.GET.{stream}");
        transcript::note(format_args!("request {subject} {selector}"));
        let request = Request::new().payload(encode(&selector).into());
        let response = parse_reply(&self.send_request(subject, request).await?)?;
        let (message, error) = (&response["message"], &response["error"]);
        if error["err_code"] == NO_MESSAGE_CODE {
            return Ok(None);
        }
        let json = STANDARD.decode(message["data"].as_str().unwrap_or_default()).ok();
        match (json, message["seq"].as_u64()) {
            (Some(json), Some(revision)) => Ok(Some(StoredMessage { json, revision })),
            _ => Err(RequestFailure::Server(format!("the response has no message: {response}"))),
        }
    }

    /// Sends a message to a stream, and returns its acknowledgement.
    pub(super) async fn publish_once(
        &mut self,
        subject: String,
        headers: HeaderMap,
        json: &[u8],
    ) -> Result<Json, RequestFailure> {
        self.is_writing = true;
        let values = headers.iter().flat_map(|(name, all)| all.iter().map(move |it| (name, it)));
        let text: String = values.map(|(name, value)| format!(" [{name}: {value}]")).collect();
        transcript::note(format_args!("request {subject}{text} {}", String::from_utf8_lossy(json)));
        let payload = self.padding.apply(json);
        let request = Request::new().headers(headers).payload(payload.into());
        parse_reply(&self.send_request(subject, request).await?)
    }

    /// Writes a value, or deletes the key if `json` is empty, provided that it is at `revision`.
    async fn write(
        &mut self,
        key: &str,
        json: &[u8],
        revision: Option<u64>,
    ) -> Result<Written, RequestFailure> {
        let mut headers = HeaderMap::new();
        if let Some(revision) = revision {
            headers.insert(EXPECTED_REVISION, revision.to_string());
        }
        // A rollup removes the key's older revisions.
        let is_rollup = self.choices.picks(0.2);
        if is_rollup {
            headers.insert("Nats-Rollup", "sub");
        }
        if json.is_empty() {
            headers.insert("KV-Operation", if is_rollup { "PURGE" } else { "DEL" });
        }
        let response =
            self.publish_varied(format!("{SUBJECT_PREFIX}.{key}"), headers, json).await?;
        was_write_stored(&response, revision.is_some())
    }
}

/// The definite outcome of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Written {
    Stored,
    AtOtherRevision,
    Contended,
}

/// Returns whether a write was stored, given JetStream's `response`. Returns an error if the
/// outcome is indeterminate.
fn was_write_stored(response: &Json, is_conditional: bool) -> Result<Written, RequestFailure> {
    let error = &response["error"];
    match error["err_code"].as_i64() {
        None if error.is_null() && response["seq"].is_u64() => Ok(Written::Stored),
        Some(WRONG_SEQUENCE_CODE) if is_conditional => Ok(Written::AtOtherRevision),
        Some(CONTENTION_CODE) if is_conditional => Ok(Written::Contended),
        // Any other error is indeterminate: the write may be in a Raft log that a later leader
        // commits.
        _ => Err(RequestFailure::Server(response.to_string())),
    }
}

/// Parses the reply to a direct get. Returns `None` if there is no such message.
pub(super) fn parse_direct_reply(reply: Message) -> Result<Option<StoredMessage>, RequestFailure> {
    let revision =
        reply.headers.as_ref().and_then(|it| it.get("Nats-Sequence")?.as_str().parse().ok());
    match (reply.status.map(|status| status.as_u16()), revision) {
        (Some(404), _) => Ok(None),
        (None, Some(revision)) => Ok(Some(StoredMessage { json: reply.payload.into(), revision })),
        (status, _) => Err(RequestFailure::Server(format!("status {}", status.unwrap_or(0)))),
    }
}

fn parse_reply(reply: &Message) -> Result<Json, RequestFailure> {
    serde_json::from_slice(&reply.payload).map_err(|_| {
        RequestFailure::Server(format!(
            "the response is not JSON: {}",
            String::from_utf8_lossy(&reply.payload)
        ))
    })
}

/// Encodes a value as JSON. Nil is encoded as no bytes.
pub(super) fn encode(value: &impl Serialize) -> Vec<u8> {
    let json = serde_json::to_vec(value).expect("a value has a JSON form");
    if json == b"null" { Vec::new() } else { json }
}

pub(super) fn decode(json: &[u8]) -> Value {
    if json.is_empty() {
        return Value::Nil;
    }
    serde_json::from_slice(json).unwrap_or_else(|_| Value::text(String::from_utf8_lossy(json)))
}

/// Connects to the server at `address` and disables failover to other servers, because the test
/// decides which node a client uses.
pub(super) async fn connect(address: SocketAddr) -> Result<Client, String> {
    // The caller of each request applies its own timeout.
    let options =
        ConnectOptions::new().ignore_discovered_servers().max_reconnects(1).request_timeout(None);
    let connected =
        tokio::time::timeout(CONNECT_TIMEOUT, options.connect(address.to_string())).await;
    connected
        .map_err(|_| ErrorCode::Timeout)?
        .inspect_err(Shortage::note)
        .map_err(|error| error.to_string())
}

/// Returns the stream configuration that NATS client libraries use for a key-value bucket that
/// keeps only the latest value of each key.
pub(super) fn bucket_config() -> Json {
    json!({
        "name": STREAM,
        "subjects": [format!("{SUBJECT_PREFIX}.>")],
        "max_msgs_per_subject": 1,
        "storage": "file",
        "retention": "limits",
        "discard": "new",
        "allow_direct": true,
        "allow_rollup_hdrs": true,
        "deny_delete": true,
    })
}

/// Creates or updates a stream, as `verb` says. Fails if the cluster is not ready yet.
pub(super) async fn configure_stream(
    address: SocketAddr,
    verb: &str,
    stream: &Json,
) -> Result<(), String> {
    let subject = format!("$JS.API.STREAM.{verb}.{}", stream["name"].as_str().unwrap_or_default());
    transcript::note_setup(format_args!("request {subject} {stream}"));
    let reply = connect(address).await?.request(subject, encode(stream).into()).await;
    let reply = reply.map_err(|error| error.to_string())?;
    let response: Json = serde_json::from_slice(&reply.payload).unwrap_or_default();
    match response["config"]["name"] == stream["name"] {
        true => Ok(()),
        false => Err(response["error"]["description"].as_str().unwrap_or("no response").to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_wrong_sequence_error_proves_that_a_write_failed() {
        let error = |code: i64| json!({ "error": { "err_code": code }, "seq": 0 });
        for (response, is_conditional, expected) in [
            (json!({ "seq": 7 }), true, Some(Written::Stored)),
            (error(10071), true, Some(Written::AtOtherRevision)),
            (error(10164), true, Some(Written::Contended)),
            (error(10071), false, None),
            (error(10008), true, None),
            (error(10077), true, None),
            (json!({ "error": { "code": 503 }, "seq": 0 }), true, None),
            (json!({}), true, None),
        ] {
            assert_eq!(was_write_stored(&response, is_conditional).ok(), expected, "{response}");
        }
    }
}
