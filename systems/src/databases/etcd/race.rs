//! The requests that the admin action `race` sends to etcd. Each object is a key, a lease and a role.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rashomon_harness::internal::client::Endpoint;
use serde_json::{Value as Json, json};

use super::EtcdGateway;

/// The byte 255 in Base64. Scratch keys start with it, and the watches of workloads end before it.
/// No key of a workload has this byte, because those are UTF-8.
pub(super) const SCRATCH_START: &str = "/w==";

/// Returns the scratch key `name` in Base64.
pub(super) fn scratch_key(name: &str) -> String {
    STANDARD.encode([&[255], name.as_bytes()].concat())
}

/// Each request is its path, followed by its variant.
pub(super) const REQUESTS: [&str; 17] = [
    "kv/put",
    "kv/put with a lease",
    "kv/put of the lease only",
    "kv/put of the value only",
    "kv/range",
    "kv/deleterange",
    "kv/deleterange of all",
    "kv/txn",
    "lease/grant",
    "lease/revoke",
    "lease/keepalive",
    "lease/timetolive",
    "lease/leases",
    "watch",
    "auth/role/add",
    "auth/role/grant",
    "auth/role/delete",
];

impl EtcdGateway {
    /// Sends one of [`REQUESTS`], and returns whether it succeeded.
    pub(super) async fn send_racing(&self, request: &str, object: u64, at: Endpoint) -> bool {
        let (name, lease) = (format!("race/{object}"), object + 1);
        let key = scratch_key(&name);
        let all = json!({ "key": scratch_key("race/"), "range_end": scratch_key("race0") });
        let body = match request {
            "kv/put" => json!({ "key": key, "value": key, "prev_kv": true }),
            "kv/put with a lease" => json!({ "key": key, "value": key, "lease": lease }),
            "kv/put of the lease only" => {
                json!({ "key": key, "ignore_value": true, "lease": lease })
            }
            "kv/put of the value only" => json!({ "key": key, "value": key, "ignore_lease": true }),
            "kv/deleterange" => json!({ "key": key, "prev_kv": true }),
            "kv/range" | "kv/deleterange of all" => all,
            "kv/txn" => json!({
                "compare": [{ "key": key, "target": "CREATE", "create_revision": 0 }],
                "success": [{ "request_put": { "key": key, "lease": lease } }, { "request_range": all }],
                "failure": [{ "request_delete_range": { "key": key } }],
            }),
            "lease/grant" => json!({ "ID": lease, "TTL": 1 }),
            "lease/timetolive" => json!({ "ID": lease, "keys": true }),
            "lease/revoke" | "lease/keepalive" => json!({ "ID": lease }),
            "watch" => {
                json!({ "create_request": { "key": key, "start_revision": 1, "prev_kv": true } })
            }
            "auth/role/add" => json!({ "name": name }),
            "auth/role/grant" => json!({ "name": name, "perm": { "key": key } }),
            "auth/role/delete" => json!({ "role": name }),
            _ => Json::Object(serde_json::Map::new()),
        };
        let path = request.split(' ').next().unwrap_or_default();
        // The caller applies a shorter timeout.
        let response = self.open(at, path, &body, Duration::from_secs(60)).await;
        response.is_ok_and(|it| it.status().is_success())
    }
}
