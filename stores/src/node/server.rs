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

use super::event_loop::EventLoopCall;
use super::transport::{DecodeFrameFn, TrafficCounters};
use super::{admin, peer_stream, snapshot, transaction};
use crate::kv::context::ParseContextError;
use crate::kv::session::Session;
use crate::kv::value::Value;
use crate::kv::{self, Command, Op, Output, Rejection};
use crate::replica::{NodeId, Refusal, Request, Status};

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
pub(super) struct ApiState {
    pub(super) calls: mpsc::Sender<EventLoopCall>,
    /// Function that decodes the protocol's peer messages.
    pub(super) decode_frame: DecodeFrameFn,
    pub(super) traffic: Arc<TrafficCounters>,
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
pub(crate) struct ErrorBody {
    /// Machine-readable error code.
    pub error: String,
    /// Human-readable description of the error.
    pub message: String,
    /// The node to retry at, if known: the leader, or a cluster member.
    pub leader: Option<NodeId>,
    /// Whether a write certainly has not taken effect and never will.
    pub definite: bool,
}

pub(super) fn router(api: Arc<ApiState>) -> Router {
    let put = value_write_route(MethodFilter::PUT, |key, value| Op::Put { key, value });
    let append = value_write_route(MethodFilter::POST, |key, value| Op::Append { key, value });
    let add = value_write_route(MethodFilter::POST, |key, element| Op::Add { key, element });
    Router::new()
        .route("/kv/{key}", get(handle_read).delete(handle_delete).merge(put))
        .route("/kv/{key}/cas", post(handle_cas))
        .route("/kv/{key}/append", append)
        .route("/kv/{key}/add", add)
        .route("/kv/{key}/increment", post(handle_increment))
        .route("/txn", post(transaction::handle_transaction))
        .route("/status", get(handle_status))
        .route(
            "/snapshot",
            get(snapshot::get_latest_snapshot_number).post(snapshot::start_snapshot),
        )
        .route("/snapshot/{number}", get(snapshot::get_local_snapshot))
        .route("/admin/transfer", post(admin::transfer_leadership))
        .route("/admin/add", post(admin::add_node))
        .route("/admin/remove", post(admin::remove_node))
        .layer(DefaultBodyLimit::max(CLIENT_BODY_MAX))
        .route(peer_stream::PEER_PATH, post(handle_peer_connection))
        .layer(middleware::from_fn_with_state(api.clone(), check_addressee))
        .fallback(|| async {
            ErrorResponse::new(StatusCode::NOT_FOUND, "no-route", UNKNOWN_PATH_MESSAGE)
        })
        .method_not_allowed_fallback(|| async {
            ErrorResponse::new(StatusCode::METHOD_NOT_ALLOWED, "no-method", WRONG_METHOD_MESSAGE)
        })
        .with_state(api)
}

/// Rejects requests that are addressed to another node.
async fn check_addressee(
    State(api): State<Arc<ApiState>>,
    request: extract::Request,
    next: middleware::Next,
) -> Response {
    let is_this_node = |to: &HeaderValue| to.as_bytes() == api.addressee.as_bytes();
    if request.headers().get(TO_HEADER).is_none_or(is_this_node) {
        return next.run(request).await;
    }
    let message =
        format!("the request is addressed to another node; this node is {}", api.addressee);
    ErrorResponse::new(StatusCode::MISDIRECTED_REQUEST, "misdirected", message).into_response()
}

const UNKNOWN_PATH_MESSAGE: &str = "unknown path; use /kv/{key}, /kv/{key}/cas, /kv/{key}/append, \
                        /kv/{key}/add, /kv/{key}/increment, /txn, /status, /snapshot, \
                        /snapshot/{number}, /admin/transfer, /admin/add or /admin/remove";
const WRONG_METHOD_MESSAGE: &str = "method not allowed; use GET, PUT or DELETE for /kv/{key}; \
    POST for /kv/{key}/cas, /kv/{key}/append, /kv/{key}/add, /kv/{key}/increment, /txn, \
    /admin/... and /snapshot; GET for /status, /snapshot and /snapshot/{number}";

/// An error response.
#[derive(Debug)]
pub(super) struct ErrorResponse {
    code: StatusCode,
    body: ErrorBody,
}

impl ErrorResponse {
    /// Creates a definite failure: the request had no effect.
    pub(super) fn new(code: StatusCode, error: &str, message: impl Into<String>) -> Self {
        let body = ErrorBody {
            error: error.into(),
            message: message.into(),
            leader: None,
            definite: true,
        };
        ErrorResponse { code, body }
    }

    pub(super) fn bad_request(message: impl Into<String>) -> Self {
        ErrorResponse::new(StatusCode::BAD_REQUEST, "bad-request", message)
    }

    pub(super) fn too_large(message: impl Into<String>) -> Self {
        ErrorResponse::new(StatusCode::PAYLOAD_TOO_LARGE, "too-large", message)
    }

    /// Creates an indeterminate failure: a write may or may not have taken effect.
    fn indeterminate(code: StatusCode, error: &str, message: impl Into<String>) -> Self {
        let mut failure = ErrorResponse::new(code, error, message);
        failure.body.definite = false;
        failure
    }

    fn from_refusal(refusal: &Refusal) -> Self {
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
        let mut failure = ErrorResponse::new(code, error, refusal.to_string());
        failure.body.leader = leader;
        failure.body.definite = refusal.is_definite();
        failure
    }

    fn from_rejection(rejection: &Rejection) -> Self {
        let message = rejection.to_string();
        match rejection {
            Rejection::TypeMismatch { .. } => {
                ErrorResponse::new(StatusCode::CONFLICT, "type-mismatch", message)
            }
            Rejection::TooLarge | Rejection::ReadsTooMuch => ErrorResponse::too_large(message),
            Rejection::Conflict { .. } => {
                ErrorResponse::new(StatusCode::CONFLICT, "conflict", message)
            }
            Rejection::Unexpected { .. } => {
                ErrorResponse::new(StatusCode::CONFLICT, "unexpected", message)
            }
            Rejection::Overflow => ErrorResponse::new(StatusCode::CONFLICT, "overflow", message),
            // This attempt has no effect, but an earlier attempt of the same command may have had
            // one.
            Rejection::StaleSequence { .. } => {
                ErrorResponse::indeterminate(StatusCode::CONFLICT, "stale-sequence", message)
            }
        }
    }

    /// Marks the failure as definite (certain to have had no effect), which is always true of a
    /// read.
    fn mark_definite(mut self) -> Self {
        self.body.definite = true;
        self
    }
}

impl IntoResponse for ErrorResponse {
    fn into_response(self) -> Response {
        (self.code, Json(self.body)).into_response()
    }
}

impl From<PathRejection> for ErrorResponse {
    fn from(rejection: PathRejection) -> Self {
        ErrorResponse::bad_request(format!("the key is not UTF-8: {}", rejection.body_text()))
    }
}

impl From<BytesRejection> for ErrorResponse {
    fn from(rejection: BytesRejection) -> Self {
        match rejection.status() {
            StatusCode::PAYLOAD_TOO_LARGE => {
                ErrorResponse::too_large("the request body is too large")
            }
            _ => ErrorResponse::bad_request(rejection.body_text()),
        }
    }
}

pub(super) type SharedApiState = State<Arc<ApiState>>;
type KeyPath = Result<Path<kv::Key>, PathRejection>;
pub(super) type Body = Result<Bytes, BytesRejection>;

async fn handle_read(
    State(api): SharedApiState,
    key: KeyPath,
    headers: HeaderMap,
) -> Result<Response, ErrorResponse> {
    let request = attach_causal_context(&headers, Request::Read(checked_key(key)?))?;
    let output = api.submit_request(request).await.map_err(ErrorResponse::mark_definite)?;
    output_to_response(output)
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ValueBody {
    #[serde(deserialize_with = "deserialize_required")]
    value: Value,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CasBody {
    #[serde(deserialize_with = "deserialize_required")]
    expected: Value,
    #[serde(deserialize_with = "deserialize_required")]
    new: Value,
}

/// Deserializes a required value. With `deserialize_with`, serde rejects a missing field instead of
/// treating it as null.
fn deserialize_required<'de, D: serde::Deserializer<'de>>(
    deserializer: D,
) -> Result<Value, D::Error> {
    Value::deserialize(deserializer)
}

/// Returns the route for a write operation whose body is `{"value": ...}`.
fn value_write_route(
    method: MethodFilter,
    op: fn(kv::Key, Value) -> Op,
) -> MethodRouter<Arc<ApiState>> {
    on(
        method,
        move |State(api): SharedApiState, key: KeyPath, headers: HeaderMap, body: Body| async move {
            let key = checked_key(key)?;
            let ValueBody { value } = parse_json_body(&body?)?;
            api.submit_write(&headers, op(key, checked_value(value)?)).await
        },
    )
}

async fn handle_delete(
    State(api): SharedApiState,
    key: KeyPath,
    headers: HeaderMap,
) -> Result<Response, ErrorResponse> {
    api.submit_write(&headers, Op::Delete { key: checked_key(key)? }).await
}

async fn handle_cas(
    State(api): SharedApiState,
    key: KeyPath,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, ErrorResponse> {
    let key = checked_key(key)?;
    let CasBody { expected, new } = parse_json_body(&body?)?;
    let op = Op::Cas { key, expected: checked_value(expected)?, new: checked_value(new)? };
    api.submit_write(&headers, op).await
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct IncrementBody {
    by: i64,
}

async fn handle_increment(
    State(api): SharedApiState,
    key: KeyPath,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, ErrorResponse> {
    let key = checked_key(key)?;
    let IncrementBody { by } = parse_json_body(&body?)?;
    api.submit_write(&headers, Op::Increment { key, by }).await
}

async fn handle_status(State(api): SharedApiState) -> Result<Json<StatusBody>, ErrorResponse> {
    let (reply, receiver) = oneshot::channel();
    let status = api.query_event_loop(EventLoopCall::Status(reply), receiver).await?;
    Ok(Json(StatusBody {
        status,
        about: api.about.clone(),
        messages_sent: api.traffic.sent(),
        messages_dropped: api.traffic.dropped(),
        disk_commits: api.commits.load(Ordering::Relaxed),
    }))
}

async fn handle_peer_connection(
    State(api): SharedApiState,
    request: extract::Request,
) -> Result<Response, ErrorResponse> {
    peer_stream::accept_peer(&api, request).await
}

impl ApiState {
    async fn submit_write(&self, headers: &HeaderMap, op: Op) -> Result<Response, ErrorResponse> {
        let session = parse_session_headers(headers)?;
        let request = attach_causal_context(headers, Request::Write(Command { session, op }))?;
        output_to_response(self.submit_request(request).await?)
    }

    /// Submits a client request to the protocol and waits for the outcome, up to the request
    /// timeout.
    pub(super) async fn submit_request(&self, request: Request) -> Result<Output, ErrorResponse> {
        let (reply, outcome) = oneshot::channel();
        let exchange = async {
            self.send_to_event_loop(EventLoopCall::Request(request, reply)).await?;
            outcome.await.map_err(|_| {
                let message = "the node stopped before the request completed";
                ErrorResponse::indeterminate(StatusCode::SERVICE_UNAVAILABLE, "stopped", message)
            })
        };
        tokio::time::timeout(self.request_timeout, exchange)
            .await
            .map_err(|_| self.timeout_error())??
            .map_err(|refusal| ErrorResponse::from_refusal(&refusal))
    }

    /// Sends a status or snapshot query to the node's event loop and waits for the response, up to
    /// the request timeout.
    pub(super) async fn query_event_loop<T>(
        &self,
        call: EventLoopCall,
        receiver: oneshot::Receiver<T>,
    ) -> Result<T, ErrorResponse> {
        self.send_to_event_loop(call).await?;
        tokio::time::timeout(self.request_timeout, receiver)
            .await
            .map_err(|_| self.timeout_error().mark_definite())?
            .map_err(|_| node_stopping_error())
    }

    pub(super) async fn send_to_event_loop(
        &self,
        call: EventLoopCall,
    ) -> Result<(), ErrorResponse> {
        self.calls.send(call).await.map_err(|_| node_stopping_error())
    }

    fn timeout_error(&self) -> ErrorResponse {
        let message =
            format!("the request timed out after {} ms", self.request_timeout.as_millis());
        ErrorResponse::indeterminate(StatusCode::GATEWAY_TIMEOUT, "timeout", message)
    }
}

/// Returns the error for a request that arrives while the node is shutting down.
fn node_stopping_error() -> ErrorResponse {
    ErrorResponse::new(StatusCode::SERVICE_UNAVAILABLE, "stopping", "the node is stopping")
}

pub(super) fn output_to_response(output: Output) -> Result<Response, ErrorResponse> {
    Ok(Json(response_body(output)?).into_response())
}

fn response_body(output: Output) -> Result<serde_json::Value, ErrorResponse> {
    Ok(match output {
        Output::Done => json!({}),
        Output::Value(value) => json!({ "value": value }),
        Output::Reads(values) => json!({ "reads": values }),
        Output::Siblings(values) => json!({ "values": values }),
        Output::Cas { applied: true, .. } => json!({ "applied": true }),
        Output::Cas { applied: false, current } => json!({ "applied": false, "current": current }),
        Output::Rejected(rejection) => return Err(ErrorResponse::from_rejection(&rejection)),
        Output::Causal { context, output } => {
            let mut body = response_body(*output)?;
            body["context"] = json!(context);
            body
        }
    })
}

pub(super) fn parse_json_body<T: DeserializeOwned>(body: &[u8]) -> Result<T, ErrorResponse> {
    serde_json::from_slice(body)
        .map_err(|error| ErrorResponse::bad_request(format!("invalid request body: {error}")))
}

fn checked_key(key: KeyPath) -> Result<kv::Key, ErrorResponse> {
    let Path(key) = key?;
    check_key(&key)?;
    Ok(key)
}

pub(super) fn check_key(key: &str) -> Result<(), ErrorResponse> {
    if key.is_empty() || key.len() > KEY_MAX {
        return Err(ErrorResponse::bad_request(format!("a key must be 1 to {KEY_MAX} bytes long")));
    }
    Ok(())
}

fn checked_value(value: Value) -> Result<Value, ErrorResponse> {
    check_value(&value)?;
    Ok(value)
}

pub(super) fn check_value(value: &Value) -> Result<(), ErrorResponse> {
    if value.size() > VALUE_MAX {
        return Err(ErrorResponse::too_large(format!("a value must not exceed {VALUE_MAX} bytes")));
    }
    if value.depth() > DEPTH_MAX {
        return Err(ErrorResponse::bad_request(format!(
            "lists must not be nested more than {DEPTH_MAX} deep"
        )));
    }
    Ok(())
}

/// Wraps `request` with the causal context from the headers, if there is one.
fn attach_causal_context(headers: &HeaderMap, request: Request) -> Result<Request, ErrorResponse> {
    let Some(header) = headers.get(CONTEXT_HEADER) else { return Ok(request) };
    let bad_request =
        |why: String| ErrorResponse::bad_request(format!("invalid {CONTEXT_HEADER} header: {why}"));
    let text = header
        .to_str()
        .map_err(|_| bad_request("only visible ASCII characters are allowed".to_owned()))?;
    let context = text.parse().map_err(|why: ParseContextError| bad_request(why.to_string()))?;
    Ok(Request::Causal { context, request: Box::new(request) })
}

/// Parses the optional session from the request headers. The client and sequence headers must
/// appear together.
pub(super) fn parse_session_headers(headers: &HeaderMap) -> Result<Option<Session>, ErrorResponse> {
    let (client, sequence) = match (headers.get(SESSION_HEADER), headers.get(SEQUENCE_HEADER)) {
        (None, None) => return Ok(None),
        (Some(client), Some(sequence)) => (client, sequence),
        _ => {
            let message =
                format!("the {SESSION_HEADER} and {SEQUENCE_HEADER} headers must be sent together");
            return Err(ErrorResponse::bad_request(message));
        }
    };
    let client = client.to_str().ok().filter(|name| (1..=CLIENT_MAX).contains(&name.len()));
    let client = client.ok_or_else(|| {
        ErrorResponse::bad_request(format!(
            "the {SESSION_HEADER} header must be 1 to {CLIENT_MAX} visible ASCII characters"
        ))
    })?;
    let sequence = sequence.to_str().ok().and_then(|text| text.parse().ok());
    let sequence = sequence.ok_or_else(|| {
        ErrorResponse::bad_request(format!(
            "the {SEQUENCE_HEADER} header must be a non-negative integer"
        ))
    })?;
    Ok(Some(Session { client: client.into(), sequence }))
}
