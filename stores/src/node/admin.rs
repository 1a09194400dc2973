//! The admin HTTP API, served by the leader: `POST /admin/transfer`, `/admin/add` and
//! `/admin/remove`.

use std::sync::Arc;

use axum::extract::State;
use axum::response::Response;
use serde::Deserialize;

use super::config::check_url;
use super::server::{Api, Body, Failure, parse, respond};
use crate::replica::{Admin, NodeId, Request};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Transfer {
    to: NodeId,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Add {
    node: NodeId,
    #[serde(default)]
    address: Option<Arc<str>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Remove {
    node: NodeId,
}

type Shared = State<Arc<Api>>;

/// Transfers leadership. The body has the form `{"to": 3}`.
pub(super) async fn transfer(State(api): Shared, body: Body) -> Result<Response, Failure> {
    let Transfer { to } = parse(&body?)?;
    submit_admin(&api, Admin::Transfer { to }).await
}

/// Adds a node to the cluster. The body has the form `{"node": 4, "address":
/// "http://127.0.0.1:4004"}`.
pub(super) async fn add(State(api): Shared, body: Body) -> Result<Response, Failure> {
    let Add { node, address } = parse(&body?)?;
    if node == NodeId(0) {
        return Err(Failure::bad("node numbers start at 1"));
    }
    if let Some(address) = &address {
        check_url(address).map_err(|why| Failure::bad(format!("invalid address: {why}")))?;
    }
    submit_admin(&api, Admin::AddServer { node, address }).await
}

/// Removes a node from the cluster. The body has the form `{"node": 4}`.
pub(super) async fn remove(State(api): Shared, body: Body) -> Result<Response, Failure> {
    let Remove { node } = parse(&body?)?;
    submit_admin(&api, Admin::RemoveServer { node }).await
}

async fn submit_admin(api: &Api, request: Admin) -> Result<Response, Failure> {
    respond(api.submit(Request::Admin(request)).await?)
}
