//! Lease operations on etcd. Each lease has one key attached, and counts as alive while that key
//! exists, because that is how applications observe leases.

use std::hash::{DefaultHasher, Hash, Hasher};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rashomon_checker::history::Value;
use rashomon_harness::embedded::Attempt;
use rashomon_harness::operation::Operation;
use serde_json::json;

use super::{OperationAttempt, number};

impl OperationAttempt<'_> {
    /// Performs `grant`, `renew`, `revoke` or `alive`.
    pub(super) async fn perform_lease_operation(
        &self,
        operation: &Operation,
    ) -> Result<Value, Attempt> {
        let key = STANDARD.encode(operation.key_name());
        let id = lease_id(&key);
        match &*operation.f {
            "grant" => {
                let seconds = operation.value.as_int().unwrap_or(0).unsigned_abs().div_ceil(1_000);
                self.request("lease/grant", json!({ "ID": id, "TTL": seconds })).await?;
                let value = self.gateway.encode(&operation.value);
                self.request_after_write(
                    "kv/put",
                    json!({ "key": key, "value": value, "lease": id }),
                )
                .await?;
            }
            "renew" => {
                // The response is a stream of one message, so errors arrive with HTTP status 200.
                let response = self.request("lease/keepalive", json!({ "ID": id })).await?;
                let result =
                    response.get("result").ok_or_else(|| Attempt::Unsure(response.to_string()))?;
                // `LeaseKeepAlive` in etcd's `v3rpc/lease.go` returns a TTL of 0 for an unknown
                // lease.
                if number::<i64>(&result["TTL"]).is_none_or(|ttl| ttl <= 0) {
                    return Err(Attempt::Refused("lease not found".into()));
                }
                // A grant is complete only once the lease's key has been written, so check that the
                // key exists. Use a local read, which needs no quorum.
                let found = self
                    .request_after_write("kv/range", json!({ "key": key, "serializable": true }))
                    .await?;
                if !found["kvs"][0].is_object() {
                    return Err(Attempt::Unsure(
                        "the key attached to the lease is not visible on this node".into(),
                    ));
                }
            }
            "revoke" => _ = self.request("lease/revoke", json!({ "ID": id })).await?,
            _ => {
                let found = self.request("kv/range", json!({ "key": key })).await?;
                return Ok(Value::Bool(found["kvs"][0].is_object()));
            }
        }
        Ok(operation.value.clone())
    }
}

/// Derives a lease id from `key`, so that all clients agree on it without coordination.
fn lease_id(key: &str) -> String {
    let mut hasher = DefaultHasher::new();
    key.hash(&mut hasher);
    (hasher.finish() >> 1).max(1).to_string()
}
