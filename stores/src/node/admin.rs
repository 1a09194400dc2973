//! The admin HTTP API, served by the leader: `POST /admin/transfer`, `/admin/add` and
//! `/admin/remove`.

use std::sync::Arc;

use axum::extract::State;
use axum::response::Response;
use serde::Deserialize;

use super::config::check_url;
use super::server::{ApiState, Body, ErrorResponse, output_to_response, parse_json_body};
use crate::replica::{Admin, NodeId, Request};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TransferBody {
    to: NodeId,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct AddNodeBody {
    node: NodeId,
    #[serde(default)]
    address: Option<Arc<str>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RemoveNodeBody {
    node: NodeId,
}

type SharedApiState = State<Arc<ApiState>>;

/// Transfers leadership. The body has the form `{"to": 3}`.
pub(super) async fn transfer_leadership(
    State(api): SharedApiState,
    body: Body,
) -> Result<Response, ErrorResponse> {
    let TransferBody { to } = parse_json_body(&body?)?;
    submit_admin(&api, Admin::Transfer { to }).await
}

/// Adds a node to the cluster. The body has the form `{"node": 4, "address":
/// "http://127.0.0.1:4004"}`.
pub(super) async fn add_node(
    State(api): SharedApiState,
    body: Body,
) -> Result<Response, ErrorResponse> {
    let AddNodeBody { node, address } = parse_json_body(&body?)?;
    if node == NodeId(0) {
        return Err(ErrorResponse::bad_request("node numbers start at 1"));
    }
    if let Some(address) = &address {
        check_url(address)
            .map_err(|why| ErrorResponse::bad_request(format!("invalid address: {why}")))?;
    }
    submit_admin(&api, Admin::AddServer { node, address }).await
}

/// Removes a node from the cluster. The body has the form `{"node": 4}`.
pub(super) async fn remove_node(
    State(api): SharedApiState,
    body: Body,
) -> Result<Response, ErrorResponse> {
    let RemoveNodeBody { node } = parse_json_body(&body?)?;
    submit_admin(&api, Admin::RemoveServer { node }).await
}

async fn submit_admin(api: &ApiState, request: Admin) -> Result<Response, ErrorResponse> {
    output_to_response(api.submit_request(Request::Admin(request)).await?)
}
