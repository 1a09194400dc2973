//! Tests that a correct store that deduplicates writes by `{id}` and drops some responses never
//! gets a violation.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::extract::{Path, State};
use axum::http::{Method, StatusCode};
use axum::routing::any;
use serde_json::{Value, json};

use crate::support::TestDir;

#[derive(Default)]
struct Store {
    /// The value of each key, and its version.
    values: HashMap<String, (Value, String)>,
    /// The version that each applied request carried, by request id.
    applied: HashMap<String, String>,
    retries: usize,
    /// Number of retries whose version differs from that of the original request.
    changed_retries: usize,
}

async fn handle_request(
    State(store): State<Arc<Mutex<Store>>>,
    method: Method,
    Path((key, id, version)): Path<(String, String, String)>,
    body: String,
) -> (StatusCode, String) {
    let mut store = store.lock().unwrap();
    let (value, current) = store.values.get(&key).cloned().unwrap_or((Value::Null, "0".into()));
    if method == Method::GET {
        return (StatusCode::OK, json!({ "value": value, "version": current }).to_string());
    }
    let is_smoke_test = key.contains("rehearsal");
    let status = if let Some(first) = store.applied.get(&id).cloned() {
        store.retries += 1;
        store.changed_retries += usize::from(first != version);
        // An overloaded store may reject a request before it looks up the id.
        if store.retries.is_multiple_of(2) { StatusCode::TOO_MANY_REQUESTS } else { StatusCode::OK }
    } else if version != "any" && version != current {
        StatusCode::CONFLICT
    } else {
        // The version contains `/`, `?` and `#`, so the client must percent-encode it to send it
        // back intact.
        store.values.insert(key, (serde_json::from_str(&body).unwrap(), format!("v/{id}?#")));
        store.applied.insert(id, version);
        let is_lost = !is_smoke_test && store.applied.len().is_multiple_of(3);
        if is_lost { StatusCode::BAD_GATEWAY } else { StatusCode::OK }
    };
    (status, String::new())
}

#[test]
fn retries_and_repeated_runs_cause_no_false_violation() {
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).unwrap();
    let address = listener.local_addr().unwrap();
    let store = Arc::new(Mutex::new(Store::default()));
    let routes =
        Router::new().route("/{key}/{id}/{version}", any(handle_request)).with_state(store.clone());
    runtime.spawn(async { axum::serve(listener, routes).await });

    let dir = TestDir::new();
    let requests = r#"
        retries_safe = true
        fail = ["429"]
        read = { request = "GET /{key}/0/any", value = "/value", version = "/version" }
        write = { request = "PUT /{key}/{id}/any", body = "{value}" }
        cas = { request = "PUT /{key}/{id}/{version}", body = "{new}", fail = ["409"] }
    "#;
    dir.write("store.toml", format!("nodes = [\"{address}\"]{requests}"));
    for _ in 0..2 {
        let run = dir.rashomon(&["test", "--store", "store.toml", "--time-limit", "2s"]);
        assert_eq!(run.code(), Some(0), "{}", run.full_output());
    }
    let store = store.lock().unwrap();
    assert!(store.retries >= 2, "no retry was rejected");
    assert_eq!(store.changed_retries, 0);
}
