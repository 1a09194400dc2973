//! Optimistic transactions on etcd: all keys are read at one revision, and written only if none has
//! changed since.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rashomon_checker::history::Value;
use rashomon_harness::embedded::Attempt;
use serde_json::{Value as Json, json};

use super::{OperationAttempt, decode_stored_value};
use crate::client::optimistic_transaction::{KeyValues, OptimisticTransaction};

impl OperationAttempt<'_> {
    /// Performs a transaction with two requests, or with one if it is read-only.
    pub(super) async fn transact(&self, txn: OptimisticTransaction<'_>) -> Result<Value, Attempt> {
        let keys = txn.keys();
        let range = |key: &String| {
            let range =
                json!({ "key": STANDARD.encode(key), "serializable": self.gateway.serializable });
            json!({ "request_range": range })
        };
        let reads: Vec<Json> = keys.iter().map(range).collect();
        let response = self.request_before_write("kv/txn", json!({ "success": reads })).await?;
        let (mut state, mut revisions) = (KeyValues::new(), BTreeMap::new());
        for (key, part) in keys.iter().zip(response["responses"].as_array().into_iter().flatten()) {
            let found = &part["response_range"];
            state.insert(key.clone(), decode_stored_value(key, found)?);
            // A missing key has revision 0.
            let revision = found["kvs"][0]["mod_revision"].as_str().unwrap_or("0").to_owned();
            revisions.insert(key.clone(), revision);
        }
        let (changed, output) = txn.perform(&mut state);
        if changed.is_empty() {
            return Ok(output);
        }
        let is_unchanged = |(key, revision): (&String, &String)| json!({ "key": STANDARD.encode(key), "target": "MOD", "mod_revision": revision });
        let put = |key: &String| json!({ "request_put": { "key": STANDARD.encode(key), "value": self.gateway.encode(&state[key]) } });
        let transaction = json!({
            "compare": revisions.iter().map(is_unchanged).collect::<Vec<_>>(),
            "success": changed.iter().map(put).collect::<Vec<_>>(),
        });
        match self.request("kv/txn", transaction).await?["succeeded"] == true {
            true => Ok(output),
            false => Err(Attempt::Refused("a key has changed since it was read".into())),
        }
    }
}
