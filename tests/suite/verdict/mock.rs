//! A mock HTTP register store that passes the smoke test, and then misbehaves on purpose.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::extract::{Path, State};
use axum::http::{Method, StatusCode};
use axum::routing::any;
use serde_json::Value;
use tokio::runtime::Runtime;

use crate::support::TestDir;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Behaviour {
    Correct,
    /// Acknowledges writes but discards them.
    Forgets,
    /// Rejects every write and compare-and-set.
    RejectsWrites,
    /// Responds to every write and compare-and-set with status 500, which makes the outcome
    /// indeterminate.
    BreaksOnWrites,
    /// Rejects every compare-and-set.
    RejectsCas,
    /// Responds to every read with status 500.
    BreaksOnReads,
}

/// Behaviour of the store file's fault commands.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Faults {
    /// No fault is requested.
    None,
    /// The commands succeed and do nothing.
    Ineffective,
    /// The command that restarts the node fails, which ends the run midway.
    FailedRestart,
}

impl Faults {
    pub(super) fn nemesis(self) -> &'static str {
        if self == Faults::None { "none" } else { "kill" }
    }
}

type Shared = Arc<(Behaviour, Mutex<HashMap<String, Value>>)>;

/// A mock node, which serves requests until it is dropped.
pub(super) struct Mock {
    address: SocketAddr,
    _runtime: Runtime,
}

impl Mock {
    pub(super) fn start(behaviour: Behaviour) -> Self {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).unwrap();
        let address = listener.local_addr().unwrap();
        let state: Shared = Arc::new((behaviour, Mutex::default()));
        let routes = Router::new().route("/{key}", any(handle_request)).with_state(state);
        runtime.spawn(async { axum::serve(listener, routes).await });
        Mock { address, _runtime: runtime }
    }

    /// Writes `store.toml` for these nodes.
    pub(super) fn describe(nodes: &[&Mock], dir: &TestDir, faults: Faults) {
        let nodes: Vec<String> = nodes.iter().map(|node| node.address.to_string()).collect();
        let start = faults != Faults::FailedRestart;
        let file = format!(
            r#"nodes = {nodes:?}
            read = {{ request = "GET /{{key}}", nil = ["404"] }}
            write = {{ request = "PUT /{{key}}", body = "{{value}}", fail = ["409"] }}
            cas = {{ request = "POST /{{key}}", body = "[{{old}}, {{new}}]", fail = ["409"] }}
            faults = {{ kill = "true", start = "{start}" }}
            "#
        );
        dir.write("store.toml", file);
    }
}

async fn handle_request(
    State(state): State<Shared>,
    method: Method,
    Path(key): Path<String>,
    body: String,
) -> (StatusCode, String) {
    let behaviour = if key.contains("rehearsal") { Behaviour::Correct } else { state.0 };
    let mut values = state.1.lock().unwrap();
    let value: Value = serde_json::from_str(&body).unwrap_or_default();
    let status = match (behaviour, method) {
        (Behaviour::BreaksOnReads, Method::GET) => StatusCode::INTERNAL_SERVER_ERROR,
        (_, Method::GET) => match values.get(&key) {
            Some(value) => return (StatusCode::OK, value.to_string()),
            None => StatusCode::NOT_FOUND,
        },
        (Behaviour::Forgets, _) => StatusCode::OK,
        (Behaviour::BreaksOnWrites, _) => StatusCode::INTERNAL_SERVER_ERROR,
        (Behaviour::RejectsWrites, _) | (Behaviour::RejectsCas, Method::POST) => {
            StatusCode::CONFLICT
        }
        (_, Method::POST) if *values.get(&key).unwrap_or(&Value::Null) != value[0] => {
            StatusCode::CONFLICT
        }
        (_, method) => {
            values.insert(key, if method == Method::POST { value[1].clone() } else { value });
            StatusCode::OK
        }
    };
    (status, String::new())
}
