//! Administrative actions of etcd ([maintenance](https://etcd.io/docs/v3.4/op-guide/maintenance/)).

use std::time::Duration;

use futures_util::future::try_join_all;
use serde_json::{Value as Json, json};

use super::watch::ALL;
use super::{Gateway, number};
use crate::api::{Place, unknown_action};

/// Returns the actions. Members truncate their log soon enough for `compact-log` only with frequent snapshots.
pub(super) fn actions(has_frequent_snapshots: bool) -> Vec<&'static str> {
    let compact_log = has_frequent_snapshots.then_some("compact-log");
    ["compact", "defragment", "snapshot"].into_iter().chain(compact_log).collect()
}

/// How many requests of `compact-log` are under way at a time.
const WRITERS: usize = 32;

/// Longer than the limit of a whole action, which ends a request first.
const REQUEST_LIMIT: Duration = Duration::from_secs(60);

impl Gateway {
    /// Performs one of [`actions`].
    pub(super) async fn administer(&self, action: &str, at: Place) -> Result<String, String> {
        match action {
            "compact" => {
                let latest = self.call(at, "kv/range", json!({ "key": "AA==" })).await?;
                let revision: i64 = number(&latest["header"]["revision"]).ok_or("no revision")?;
                let request = json!({ "revision": revision, "physical": true });
                self.call(at, "kv/compaction", request).await?;
                Ok(format!("compacted up to revision {revision}"))
            }
            "compact-log" => {
                let _alone = self.compacting.try_lock().map_err(|_| "it is under way already")?;
                // More than the entries that members keep for slow followers, plus those between two snapshots.
                let is_short =
                    self.tuning.iter().any(|(name, _)| name.ends_with("catchup-entries"));
                let rounds = if is_short { 4 } else { 160 };
                let write = |_| async move {
                    for _ in 0..rounds {
                        // No client uses this key, so the revision stays the same.
                        self.call(at, "kv/deleterange", json!({ "key": ALL })).await?;
                    }
                    Ok::<(), String>(())
                };
                try_join_all((0..WRITERS).map(write)).await?;
                Ok(format!("appended {} log entries that change nothing", rounds * WRITERS))
            }
            "defragment" => {
                self.call(at, "maintenance/defragment", json!({})).await?;
                Ok("defragmented".into())
            }
            "snapshot" => {
                let request = json!({});
                let stream = self.open(at, "maintenance/snapshot", &request, REQUEST_LIMIT).await;
                let mut stream =
                    stream.and_then(reqwest::Response::error_for_status).map_err(describe)?;
                let mut bytes = 0;
                while let Some(chunk) = stream.chunk().await.map_err(describe)? {
                    // A stream sends its errors with the status 200.
                    if chunk.starts_with(br#"{"error""#) {
                        return Err(String::from_utf8_lossy(&chunk).trim().to_owned());
                    }
                    bytes += chunk.len();
                }
                Ok(format!("downloaded a snapshot, {bytes} bytes as JSON"))
            }
            _ => Err(unknown_action(action)),
        }
    }

    async fn call(&self, at: Place, path: &str, body: Json) -> Result<Json, String> {
        match self.post(at, path, &body, REQUEST_LIMIT).await.map_err(describe)? {
            (200, answer) => Ok(answer),
            (status, answer) => {
                let reason = answer["message"].as_str().or(answer["error"].as_str());
                Err(format!("{status}: {}", reason.unwrap_or("no reason")))
            }
        }
    }
}

fn describe(error: reqwest::Error) -> String {
    if error.is_connect() { "no connection".into() } else { error.without_url().to_string() }
}
