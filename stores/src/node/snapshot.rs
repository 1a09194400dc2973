//! The HTTP API for distributed (Chandy-Lamport) snapshots; see [`crate::observe::snapshot`].
//!
//! - `GET /snapshot` returns the number of the latest snapshot, as in `{"snapshot": 3}`, or 0
//!   before the first one.
//! - `POST /snapshot` starts a snapshot and returns its number. A request body of the same form
//!   chooses the number.
//! - `GET /snapshot/{number}` returns the node's local snapshot as recorded so far, or 404 unless
//!   that is the node's latest snapshot.

use std::time::Duration;

use axum::Json;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::sync::oneshot;

use super::event_loop::EventLoopCall;
use super::server::{Body, ErrorResponse, SharedApiState, parse_json_body};
use crate::observe::cut::would_change;
use crate::observe::snapshot::{Part, SnapshotOptions};
use crate::replica::{Replica, Status};

/// Returns the distributed snapshot timeouts for a live node. The node waits for in-flight messages
/// for twice `link_timeout`, the longest time that a message may stay queued.
pub(super) fn snapshot_options(link_timeout: Duration) -> SnapshotOptions {
    SnapshotOptions { patience: 2 * link_timeout, resend: link_timeout / 6, bug: None }
}

/// The request body of `POST /snapshot`, and the response body of both `GET` and `POST /snapshot`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SnapshotBody {
    /// Number of the snapshot; 0 means none.
    pub snapshot: u64,
}

/// The response body of `GET /snapshot/{number}`: a node's local snapshot, with its [`Status`] as
/// the state and its in-flight messages as text.
pub type PartBody = Part<Status, InFlightMessage>;

/// A message that was in flight when a snapshot was taken.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InFlightMessage {
    /// Type of the message, such as `Append`.
    pub kind: String,
    /// The key that the message concerns, if any.
    pub key: Option<String>,
    /// Debug representation of the message.
    pub text: String,
    /// Whether the message would change the receiver's stored data; `None` if the message had not
    /// yet left its sender, which was waiting for an fsync.
    pub changes: Option<bool>,
}

/// Converts a node's local snapshot into the response body.
pub(super) fn to_response_body<R: Replica>(part: &Part<R, R::Message>) -> PartBody {
    part.map(
        |part| part.state.status(),
        |part, from, message| {
            let (kind, key) = kind_and_key(message);
            let changes = from.map(|from| would_change(&part.state, part.at, from, message));
            InFlightMessage { kind, key, text: format!("{message:?}"), changes }
        },
    )
}

/// Extracts a message's type and key. Every store's message has a `body` whose variant name is the
/// type; the key is a field of either the message or its body.
fn kind_and_key(message: &impl Serialize) -> (String, Option<String>) {
    let message = serde_json::to_value(message).unwrap_or_default();
    let (kind, fields) = match &message["body"] {
        Value::Object(body) => {
            body.iter().next().map_or(("", &Value::Null), |(kind, payload)| (kind, payload))
        }
        body => (body.as_str().unwrap_or_default(), &Value::Null),
    };
    let key = message.get("key").or_else(|| fields.get("key"));
    (kind.to_owned(), key.and_then(Value::as_str).map(str::to_owned))
}

/// Returns the number of the latest snapshot.
pub(super) async fn get_latest_snapshot_number(
    State(api): SharedApiState,
) -> Result<Json<SnapshotBody>, ErrorResponse> {
    let (reply, receiver) = oneshot::channel();
    let snapshot = api.query_event_loop(EventLoopCall::Snapshot(None, reply), receiver).await?;
    Ok(Json(SnapshotBody { snapshot }))
}

/// Starts the snapshot with the number given in the body, or the next one if the body is empty.
pub(super) async fn start_snapshot(
    State(api): SharedApiState,
    body: Body,
) -> Result<Json<SnapshotBody>, ErrorResponse> {
    let body = body?;
    let snapshot = if body.is_empty() {
        get_latest_snapshot_number(State(api.clone())).await?.0.snapshot + 1
    } else {
        parse_json_body::<SnapshotBody>(&body)?.snapshot
    };
    let (reply, receiver) = oneshot::channel();
    let snapshot =
        api.query_event_loop(EventLoopCall::Snapshot(Some(snapshot), reply), receiver).await?;
    Ok(Json(SnapshotBody { snapshot }))
}

/// Returns the node's local snapshot for the requested snapshot number, which must be the latest
/// one.
pub(super) async fn get_local_snapshot(
    State(api): SharedApiState,
    number: Result<Path<u64>, PathRejection>,
) -> Result<Json<PartBody>, ErrorResponse> {
    let Path(number) = number.map_err(|error| ErrorResponse::bad_request(error.body_text()))?;
    let (reply, receiver) = oneshot::channel();
    let part = api.query_event_loop(EventLoopCall::Part(reply), receiver).await?;
    part.filter(|part| part.snapshot == number).map(Json).ok_or_else(|| {
        let message = format!(
            "snapshot {number} is not available on this node, which keeps only its latest snapshot"
        );
        ErrorResponse::new(StatusCode::NOT_FOUND, "no-snapshot", message)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{eventual, paxos, raft};

    #[test]
    fn extracts_kind_and_optional_key_from_messages() {
        let at = crate::clock::hybrid::Stamp::default();
        let body = eventual::message::Body::Fetch { key: "x1".into(), read: 3 };
        let fetch = eventual::message::Message { at, body };
        assert_eq!(kind_and_key(&fetch), ("Fetch".into(), Some("x1".into())));
        let body = paxos::message::Body::Accepted { ballot: paxos::message::Ballot::NONE };
        let accepted = paxos::message::Message { key: "x2".into(), body };
        assert_eq!(kind_and_key(&accepted), ("Accepted".into(), Some("x2".into())));
        let body = raft::message::Body::Vote { granted: true };
        let vote = raft::message::Message { term: 1, body };
        assert_eq!(kind_and_key(&vote), ("Vote".into(), None));
    }
}
