//! The HTTP API of a node: `/kv/{key}`, `/txn` and `/status` for clients, `/admin` for operators,
//! and `/peer` for other nodes.
//!
//! Every error response has a JSON body, even for an unknown route or a malformed request:
//! `{"error": "<code>", "message": "...", "leader": <id or null>, "definite": <bool>}`. `definite`
//! means that a write has certainly not taken effect and never will. Reads change nothing, so their
//! errors are always definite.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::rejection::{BytesRejection, PathRejection};
use axum::extract::{self, DefaultBodyLimit, Path, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::middleware;
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodFilter, MethodRouter, get, on, post};
use axum::{Json, Router};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::sync::{mpsc, oneshot};

use super::admin;
use super::host::Call;
use super::snapshot;
use super::stream;
use super::transaction;
use super::transport::{Deliver, Traffic};
use crate::kv::{self, Command, Op, Output, Rejection, Session, Value};
use crate::replica::{NodeId, Refusal, Request, Status};

pub use crate::deprecated::node_server::*;

/// Maximum key length, in bytes.
pub const KEY_MAX: usize = 256;

/// The largest value that a request may carry, in bytes; see [`Value::size`].
pub const VALUE_MAX: usize = 64 << 10;

/// Maximum nesting depth of lists in a value.
pub const DEPTH_MAX: usize = 16;

/// Maximum length of a session's client name, in bytes.
pub const CLIENT_MAX: usize = 128;

/// The HTTP header with the client's session name, which is used to deduplicate retries.
pub const SESSION_HEADER: &str = "rashomon-session";
/// Optional header that names the intended node, in the format of [`addressee`]. If a node of
/// another cluster has taken over a stopped node's port, this makes it reject the request.
pub const TO_HEADER: &str = "rashomon-to";

/// Formats a node for [`TO_HEADER`], as in `CLUSTER/3`.
pub fn addressee(cluster: &str, node: u16) -> String {
    format!("{cluster}/{node}")
}

/// The header with the sequence number of the client's command.
pub const SEQUENCE_HEADER: &str = "rashomon-sequence";

/// The header with the client's causal context for the key, taken from the `context` field of an
/// earlier response.
pub const CONTEXT_HEADER: &str = "rashomon-context";

/// Maximum size of a client's request body: enough for two maximum-size values, even if JSON
/// escapes every byte as six characters.
const CLIENT_BODY_MAX: usize = 2 * 6 * VALUE_MAX + 1024;

/// State shared by the HTTP handlers.
#[derive(Debug)]
pub(super) struct Api {
    pub(super) calls: mpsc::Sender<Call>,
    /// Function that decodes the protocol's peer messages.
    pub(super) deliver: Deliver,
    pub(super) traffic: Arc<Traffic>,
    pub(super) commits: Arc<AtomicU64>,
    pub(super) about: NodeInfo,
    pub(super) id: NodeId,
    /// The value of [`TO_HEADER`] for this node.
    pub(super) addressee: String,
    pub(super) request_timeout: Duration,
}

/// A node's identity and configuration, which do not change while it runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeInfo {
    /// Name of the node's cluster.
    pub cluster: String,
    /// Name and settings of the store that the node runs.
    pub store: String,
    /// Name of the enabled planted bug, if any.
    pub bug: Option<String>,
    /// Number of times that the node has started on this data directory.
    pub incarnation: u64,
}

/// The body of `GET /status`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StatusBody {
    /// The status of the protocol.
    #[serde(flatten)]
    pub status: Status,
    /// The node's identity and configuration.
    #[serde(flatten)]
    pub about: NodeInfo,
    /// Number of messages successfully sent to peers.
    pub messages_sent: u64,
    /// The number of messages dropped because a link failed, hung, or was too slow.
    pub messages_dropped: u64,
    /// Number of database commits. Group commit may put several batches of writes into one.
    #[serde(default)]
    pub disk_commits: u64,
}

/// The body of every error response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErrorBody {
    /// Machine-readable error code.
    pub error: String,
    /// Human-readable description of the error.
    pub message: String,
    /// The node to retry at, if known: the leader, or a cluster member.
    pub leader: Option<NodeId>,
    /// Whether a write certainly has not taken effect and never will.
    pub definite: bool,
}

pub(super) fn router(api: Arc<Api>) -> Router {
    let put = with_value(MethodFilter::PUT, |key, value| Op::Put { key, value });
    let append = with_value(MethodFilter::POST, |key, value| Op::Append { key, value });
    let add = with_value(MethodFilter::POST, |key, element| Op::Add { key, element });
    Router::new()
        .route("/kv/{key}", get(read).delete(delete).merge(put))
        .route("/kv/{key}/cas", post(cas))
        .route("/kv/{key}/append", append)
        .route("/kv/{key}/add", add)
        .route("/kv/{key}/increment", post(increment))
        .route("/txn", post(transaction::transact))
        .route("/status", get(status))
        .route("/snapshot", get(snapshot::latest).post(snapshot::begin))
        .route("/snapshot/{number}", get(snapshot::part))
        .route("/admin/transfer", post(admin::transfer))
        .route("/admin/add", post(admin::add))
        .route("/admin/remove", post(admin::remove))
        .layer(DefaultBodyLimit::max(CLIENT_BODY_MAX))
        .route(stream::PATH, post(peer))
        .layer(middleware::from_fn_with_state(api.clone(), check_addressee))
        .fallback(|| async { Failure::new(StatusCode::NOT_FOUND, "no-route", NO_ROUTE) })
        .method_not_allowed_fallback(|| async {
            Failure::new(StatusCode::METHOD_NOT_ALLOWED, "no-method", NO_METHOD)
        })
        .with_state(api)
}

/// Rejects requests that are addressed to another node.
async fn check_addressee(
    State(api): State<Arc<Api>>,
    request: extract::Request,
    next: middleware::Next,
) -> Response {
    let is_this_node = |to: &HeaderValue| to.as_bytes() == api.addressee.as_bytes();
    if request.headers().get(TO_HEADER).is_none_or(is_this_node) {
        return next.run(request).await;
    }
    let message = format!("the request is addressed to another node; this node is {}", api.addressee);
    Failure::new(StatusCode::MISDIRECTED_REQUEST, "misdirected", message).into_response()
}

const NO_ROUTE: &str = "unknown path; use /kv/{key}, /kv/{key}/cas, /kv/{key}/append, \
                        /kv/{key}/add, /kv/{key}/increment, /txn, /status, /snapshot, \
                        /snapshot/{number}, /admin/transfer, /admin/add or /admin/remove";
const NO_METHOD: &str = "method not allowed; use GET, PUT or DELETE for /kv/{key}; POST for \
                         /kv/{key}/cas, /kv/{key}/append, /kv/{key}/add, /kv/{key}/increment, \
                         /txn, /admin/... and /snapshot; GET for /status, /snapshot and \
                         /snapshot/{number}";

/// An error response.
#[derive(Debug)]
pub(super) struct Failure {
    code: StatusCode,
    body: ErrorBody,
}

impl Failure {
    /// Creates a definite failure: the request had no effect.
    pub(super) fn new(code: StatusCode, error: &str, message: impl Into<String>) -> Self {
        let body = ErrorBody {
            error: error.into(),
            message: message.into(),
            leader: None,
            definite: true,
        };
        Failure { code, body }
    }

    pub(super) fn bad(message: impl Into<String>) -> Self {
        Failure::new(StatusCode::BAD_REQUEST, "bad-request", message)
    }

    pub(super) fn too_large(message: impl Into<String>) -> Self {
        Failure::new(StatusCode::PAYLOAD_TOO_LARGE, "too-large", message)
    }

    /// Creates an indeterminate failure: a write may or may not have taken effect.
    fn indeterminate(code: StatusCode, error: &str, message: impl Into<String>) -> Self {
        let mut failure = Failure::new(code, error, message);
        failure.body.definite = false;
        failure
    }

    fn refused(refusal: &Refusal) -> Self {
        let (code, error, leader) = match refusal {
            Refusal::NotLeader { leader } => {
                (StatusCode::MISDIRECTED_REQUEST, "not-leader", *leader)
            }
            Refusal::NotMember { member } => {
                (StatusCode::MISDIRECTED_REQUEST, "not-member", *member)
            }
            Refusal::LostLeadership { leader } => {
                (StatusCode::SERVICE_UNAVAILABLE, "lost-leadership", *leader)
            }
            Refusal::Busy => (StatusCode::SERVICE_UNAVAILABLE, "busy", None),
            Refusal::NotChosen { .. } => (StatusCode::SERVICE_UNAVAILABLE, "not-chosen", None),
            Refusal::Inapplicable { .. } => (StatusCode::CONFLICT, "inapplicable", None),
            Refusal::Unfinished { .. } => (StatusCode::SERVICE_UNAVAILABLE, "unfinished", None),
        };
        let mut failure = Failure::new(code, error, refusal.to_string());
        failure.body.leader = leader;
        failure.body.definite = refusal.is_definite();
        failure
    }

    fn rejected(rejection: &Rejection) -> Self {
        let message = rejection.to_string();
        match rejection {
            Rejection::TypeMismatch { .. } => {
                Failure::new(StatusCode::CONFLICT, "type-mismatch", message)
            }
            Rejection::TooLarge | Rejection::ReadsTooMuch => Failure::too_large(message),
            Rejection::Conflict { .. } => Failure::new(StatusCode::CONFLICT, "conflict", message),
            Rejection::Unexpected { .. } => {
                Failure::new(StatusCode::CONFLICT, "unexpected", message)
            }
            Rejection::Overflow => Failure::new(StatusCode::CONFLICT, "overflow", message),
            // This attempt has no effect, but an earlier attempt of the same command may have had
            // one.
            Rejection::StaleSequence { .. } => {
                Failure::indeterminate(StatusCode::CONFLICT, "stale-sequence", message)
            }
        }
    }

    /// Marks the failure as definite (certain to have had no effect), which is always true of a
    /// read.
    fn for_read(mut self) -> Self {
        self.body.definite = true;
        self
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        (self.code, Json(self.body)).into_response()
    }
}

impl From<PathRejection> for Failure {
    fn from(rejection: PathRejection) -> Self {
        Failure::bad(format!("the key is not UTF-8: {}", rejection.body_text()))
    }
}

impl From<BytesRejection> for Failure {
    fn from(rejection: BytesRejection) -> Self {
        match rejection.status() {
            StatusCode::PAYLOAD_TOO_LARGE => Failure::too_large("the request body is too large"),
            _ => Failure::bad(rejection.body_text()),
        }
    }
}

pub(super) type Shared = State<Arc<Api>>;
type KeyPath = Result<Path<kv::Key>, PathRejection>;
pub(super) type Body = Result<Bytes, BytesRejection>;

async fn read(State(api): Shared, key: KeyPath, headers: HeaderMap) -> Result<Response, Failure> {
    let request = with_context(&headers, Request::Read(checked_key(key)?))?;
    let output = api.submit(request).await.map_err(Failure::for_read)?;
    respond(output)
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ValueBody {
    #[serde(deserialize_with = "required")]
    value: Value,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CasBody {
    #[serde(deserialize_with = "required")]
    expected: Value,
    #[serde(deserialize_with = "required")]
    new: Value,
}

/// Deserializes a required value. With `deserialize_with`, serde rejects a missing field instead of
/// treating it as null.
fn required<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Value, D::Error> {
    Value::deserialize(deserializer)
}

/// Returns the route for a write operation whose body is `{"value": ...}`.
fn with_value(method: MethodFilter, op: fn(kv::Key, Value) -> Op) -> MethodRouter<Arc<Api>> {
    on(method, move |State(api): Shared, key: KeyPath, headers: HeaderMap, body: Body| async move {
        let key = checked_key(key)?;
        let ValueBody { value } = parse(&body?)?;
        api.write(&headers, op(key, checked_value(value)?)).await
    })
}

async fn delete(State(api): Shared, key: KeyPath, headers: HeaderMap) -> Result<Response, Failure> {
    api.write(&headers, Op::Delete { key: checked_key(key)? }).await
}

async fn cas(
    State(api): Shared,
    key: KeyPath,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Failure> {
    let key = checked_key(key)?;
    let CasBody { expected, new } = parse(&body?)?;
    let op = Op::Cas { key, expected: checked_value(expected)?, new: checked_value(new)? };
    api.write(&headers, op).await
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct IncrementBody {
    by: i64,
}

async fn increment(
    State(api): Shared,
    key: KeyPath,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Failure> {
    let key = checked_key(key)?;
    let IncrementBody { by } = parse(&body?)?;
    api.write(&headers, Op::Increment { key, by }).await
}

async fn status(State(api): Shared) -> Result<Json<StatusBody>, Failure> {
    let (reply, receiver) = oneshot::channel();
    let status = api.query(Call::Status(reply), receiver).await?;
    Ok(Json(StatusBody {
        status,
        about: api.about.clone(),
        messages_sent: api.traffic.sent(),
        messages_dropped: api.traffic.dropped(),
        disk_commits: api.commits.load(Ordering::Relaxed),
    }))
}

async fn peer(State(api): Shared, request: extract::Request) -> Result<Response, Failure> {
    stream::accept(&api, request).await
}

impl Api {
    async fn write(&self, headers: &HeaderMap, op: Op) -> Result<Response, Failure> {
        let session = session(headers)?;
        let request = with_context(headers, Request::Write(Command { session, op }))?;
        respond(self.submit(request).await?)
    }

    /// Submits a client request to the protocol and waits for the outcome, up to the request
    /// timeout.
    pub(super) async fn submit(&self, request: Request) -> Result<Output, Failure> {
        let (reply, outcome) = oneshot::channel();
        let exchange = async {
            self.call(Call::Request(request, reply)).await?;
            outcome.await.map_err(|_| {
                let message = "the node stopped before the request completed";
                Failure::indeterminate(StatusCode::SERVICE_UNAVAILABLE, "stopped", message)
            })
        };
        tokio::time::timeout(self.request_timeout, exchange)
            .await
            .map_err(|_| self.timed_out())??
            .map_err(|refusal| Failure::refused(&refusal))
    }

    /// Sends a status or snapshot query to the node's event loop and waits for the response, up to
    /// the request timeout.
    pub(super) async fn query<T>(
        &self,
        call: Call,
        receiver: oneshot::Receiver<T>,
    ) -> Result<T, Failure> {
        self.call(call).await?;
        tokio::time::timeout(self.request_timeout, receiver)
            .await
            .map_err(|_| self.timed_out().for_read())?
            .map_err(|_| stopping())
    }

    pub(super) async fn call(&self, call: Call) -> Result<(), Failure> {
        self.calls.send(call).await.map_err(|_| stopping())
    }

    fn timed_out(&self) -> Failure {
        let message = format!("the request timed out after {} ms", self.request_timeout.as_millis());
        Failure::indeterminate(StatusCode::GATEWAY_TIMEOUT, "timeout", message)
    }
}

/// Returns the error for a request that arrives while the node is shutting down.
fn stopping() -> Failure {
    Failure::new(StatusCode::SERVICE_UNAVAILABLE, "stopping", "the node is stopping")
}

pub(super) fn respond(output: Output) -> Result<Response, Failure> {
    Ok(Json(response_body(output)?).into_response())
}

fn response_body(output: Output) -> Result<serde_json::Value, Failure> {
    Ok(match output {
        Output::Done => json!({}),
        Output::Value(value) => json!({ "value": value }),
        Output::Reads(values) => json!({ "reads": values }),
        Output::Siblings(values) => json!({ "values": values }),
        Output::Cas { applied: true, .. } => json!({ "applied": true }),
        Output::Cas { applied: false, current } => json!({ "applied": false, "current": current }),
        Output::Rejected(rejection) => return Err(Failure::rejected(&rejection)),
        Output::Causal { context, output } => {
            let mut body = response_body(*output)?;
            body["context"] = json!(context);
            body
        }
    })
}

pub(super) fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, Failure> {
    serde_json::from_slice(body).map_err(|error| Failure::bad(format!("invalid request body: {error}")))
}

fn checked_key(key: KeyPath) -> Result<kv::Key, Failure> {
    let Path(key) = key?;
    check_key(&key)?;
    Ok(key)
}

pub(super) fn check_key(key: &str) -> Result<(), Failure> {
    if key.is_empty() || key.len() > KEY_MAX {
        return Err(Failure::bad(format!("a key must be 1 to {KEY_MAX} bytes long")));
    }
    Ok(())
}

fn checked_value(value: Value) -> Result<Value, Failure> {
    check_value(&value)?;
    Ok(value)
}

pub(super) fn check_value(value: &Value) -> Result<(), Failure> {
    if value.size() > VALUE_MAX {
        return Err(Failure::too_large(format!("a value must not exceed {VALUE_MAX} bytes")));
    }
    if value.depth() > DEPTH_MAX {
        return Err(Failure::bad(format!("lists must not be nested more than {DEPTH_MAX} deep")));
    }
    Ok(())
}

/// Wraps `request` with the causal context from the headers, if there is one.
fn with_context(headers: &HeaderMap, request: Request) -> Result<Request, Failure> {
    let Some(header) = headers.get(CONTEXT_HEADER) else { return Ok(request) };
    let bad = |why: String| Failure::bad(format!("invalid {CONTEXT_HEADER} header: {why}"));
    let text = header.to_str().map_err(|_| bad("only visible ASCII characters are allowed".to_owned()))?;
    let context = text.parse().map_err(|why: kv::ParseContextError| bad(why.to_string()))?;
    Ok(Request::Causal { context, request: Box::new(request) })
}

/// Parses the optional session from the request headers. The client and sequence headers must
/// appear together.
pub(super) fn session(headers: &HeaderMap) -> Result<Option<Session>, Failure> {
    let (client, sequence) = match (headers.get(SESSION_HEADER), headers.get(SEQUENCE_HEADER)) {
        (None, None) => return Ok(None),
        (Some(client), Some(sequence)) => (client, sequence),
        _ => {
            let message = format!("the {SESSION_HEADER} and {SEQUENCE_HEADER} headers must be sent together");
            return Err(Failure::bad(message));
        }
    };
    let client = client.to_str().ok().filter(|name| (1..=CLIENT_MAX).contains(&name.len()));
    let client = client.ok_or_else(|| {
        Failure::bad(format!("the {SESSION_HEADER} header must be 1 to {CLIENT_MAX} visible ASCII characters"))
    })?;
    let sequence = sequence.to_str().ok().and_then(|text| text.parse().ok());
    let sequence = sequence
        .ok_or_else(|| Failure::bad(format!("the {SEQUENCE_HEADER} header must be a non-negative integer")))?;
    Ok(Some(Session { client: client.into(), sequence }))
}
