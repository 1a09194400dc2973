//! Updates under etcd's locks: acquire the lock, read, write, release.
//!
//! A lock expires with its lease, even if its holder's write is still in flight. The write is
//! therefore *fenced*: it succeeds only if the lock is still held (Kleppmann, "How to do
//! distributed locking", 2016). `fencing=off` omits that check.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rashomon_checker::history::Value;
use rashomon_harness::embedded::Attempt;
use serde_json::{Value as Json, json};

use super::{OperationAttempt, STATUS_TIMEOUT, decode_stored_value};
use crate::client::optimistic_transaction::{KeyValues, OptimisticTransaction};

/// Time to live of a lock's lease, in seconds.
const LOCK_TTL_S: u64 = 2;
/// Delay between the lock holder's read and its write, so that faults often start in between.
const LOCK_HOLD_TIME: Duration = Duration::from_millis(10);

impl OperationAttempt<'_> {
    /// Updates `key` while holding its lock.
    pub(super) async fn update_with_lock(
        &self,
        key: String,
        txn: OptimisticTransaction<'_>,
    ) -> Result<Value, Attempt> {
        let lease =
            self.request_before_write("lease/grant", json!({ "TTL": LOCK_TTL_S })).await?["ID"]
                .take();
        let result = self.lock_and_update(&lease, key, txn).await;
        // If the write may still be in flight, do not release the lock: let its lease expire
        // instead.
        if !matches!(result, Err(Attempt::Unsure(_))) {
            let lease = json!({ "ID": lease });
            // Errors are ignored, because a lease that is not revoked expires anyway.
            let _ = self.gateway.post(self.endpoint, "lease/revoke", &lease, STATUS_TIMEOUT).await;
        }
        result
    }

    async fn lock_and_update(
        &self,
        lease: &Json,
        name: String,
        txn: OptimisticTransaction<'_>,
    ) -> Result<Value, Attempt> {
        let lock = json!({ "name": STANDARD.encode(format!("locks/{name}")), "lease": lease });
        let owner = self.request_before_write("lock/lock", lock).await?["key"].take();
        let key = STANDARD.encode(&name);
        let found = self.request_before_write("kv/range", json!({ "key": key })).await?;
        let mut state = KeyValues::from([(name.clone(), decode_stored_value(&name, &found)?)]);
        let (_, output) = txn.perform(&mut state);
        tokio::time::sleep(LOCK_HOLD_TIME).await;
        let is_held =
            json!({ "key": owner, "target": "VERSION", "result": "GREATER", "version": 0 });
        let write = json!({
            "compare": Vec::from_iter(self.gateway.fences.then_some(is_held)),
            "success": [{ "request_put": { "key": key, "value": self.gateway.encode(&state[&name]) } }],
        });
        match self.request("kv/txn", write).await?["succeeded"] == true {
            true => Ok(output),
            false => Err(Attempt::Refused("the lock has expired".into())),
        }
    }
}
