//! Administrative actions of etcd ([maintenance](https://etcd.io/docs/v3.4/op-guide/maintenance/)).

use std::time::Duration;

use rashomon_harness::internal::client::race::{RACE, race};
use rashomon_harness::internal::client::{Endpoint, Endpoints, unknown_action};
use serde_json::{Value as Json, json};
use tokio::time::timeout;

use super::log_filler::append_entries;
use super::{EtcdGateway, PEER_PORT, number, url};

/// Returns the names of the available admin actions. `compact-log` is available only with
/// frequent snapshots, because otherwise members do not truncate their Raft log soon enough.
pub(super) fn actions(has_frequent_snapshots: bool) -> Vec<&'static str> {
    let compact_log = has_frequent_snapshots.then_some("compact-log");
    ["compact", "defragment", "snapshot", "hash", "update-member", RACE]
        .into_iter()
        .chain(compact_log)
        .collect()
}

/// Number of log entries that may still reach a member that was cut off. The leader sends it up to
/// 512 messages without a response (`maxInflightMsgs`), which TCP delivers after the partition. The
/// rest allows for a leader that applies entries in batches, and so takes its snapshots late.
const ENTRIES_IN_FLIGHT: usize = 800;

/// Number of log entries that a member retains after a snapshot, unless that is configured.
const DEFAULT_CATCH_UP_ENTRIES: usize = 5_000;

/// Timeout of one request of an admin action. It is longer than the timeout of the whole action, so
/// that the action's timeout expires first.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// Timeout of `update-member`. etcd never answers if the leader drops the change, and no member can
/// be added or removed while the action waits.
const UPDATE_TIMEOUT: Duration = Duration::from_secs(1);

impl EtcdGateway {
    /// Performs the admin action `action`, which must be one of [`actions`], at the node `at`.
    pub(super) async fn perform_admin_action(
        &self,
        action: &str,
        at: Endpoint,
        endpoints: &Endpoints,
    ) -> Result<String, String> {
        match action {
            RACE => {
                let send = |request, object, at| self.send_racing(request, object, at);
                race(&super::race::REQUESTS, (at, endpoints), send).await
            }
            "hash" => {
                self.admin_request(at, "maintenance/hash", json!({})).await?;
                Ok("hashed the database".into())
            }
            "update-member" => {
                let _guard = self.membership_lock.try_lock().map_err(|_| "a member is changing")?;
                let update = async {
                    let status = self.admin_request(at, "maintenance/status", json!({})).await?;
                    let (id, urls) = (&status["header"]["member_id"], [url(at, PEER_PORT)]);
                    let request = json!({ "ID": id, "peerURLs": urls });
                    self.admin_request(at, "cluster/member/update", request).await
                };
                timeout(UPDATE_TIMEOUT, update).await.map_err(|_| "no response in time")??;
                Ok("set the member's peer URL again".into())
            }
            "compact" => {
                let latest = self.admin_request(at, "kv/range", json!({ "key": "AA==" })).await?;
                let revision: i64 =
                    number(&latest["header"]["revision"]).ok_or("the response has no revision")?;
                let request = json!({ "revision": revision, "physical": true });
                self.admin_request(at, "kv/compaction", request).await?;
                Ok(format!("compacted up to revision {revision}"))
            }
            "compact-log" => {
                let _guard = self
                    .compacting
                    .try_lock()
                    .map_err(|_| "another compact-log action is still running")?;
                // To force log truncation, write more entries than members retain for slow
                // followers, plus those between two snapshots, plus those in flight.
                let entries = |suffix| {
                    let setting = self.extra_settings.iter().find(|it| it.0.ends_with(suffix));
                    setting.and_then(|(_, value)| value.parse::<usize>().ok())
                };
                let retained = entries("catchup-entries").unwrap_or(DEFAULT_CATCH_UP_ENTRIES);
                let count = retained + entries("snapshot-count").unwrap_or(0) + ENTRIES_IN_FLIGHT;
                append_entries(at.address, count).await.map_err(|error| error.to_string())?;
                Ok(format!("appended {count} log entries that change nothing"))
            }
            "defragment" => {
                self.admin_request(at, "maintenance/defragment", json!({})).await?;
                Ok("defragmented".into())
            }
            "snapshot" => {
                let request = json!({});
                let stream = self.open(at, "maintenance/snapshot", &request, REQUEST_TIMEOUT).await;
                let mut stream =
                    stream.and_then(reqwest::Response::error_for_status).map_err(describe_error)?;
                let mut bytes = 0;
                while let Some(chunk) = stream.chunk().await.map_err(describe_error)? {
                    // Streams report errors in the body, with HTTP status 200.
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

    async fn admin_request(&self, at: Endpoint, path: &str, body: Json) -> Result<Json, String> {
        match self.post(at, path, &body, REQUEST_TIMEOUT).await.map_err(describe_error)? {
            (200, response) => Ok(response),
            (status, response) => {
                let reason = response["message"].as_str().or(response["error"].as_str());
                Err(format!("{status}: {}", reason.unwrap_or("no reason")))
            }
        }
    }
}

fn describe_error(error: reqwest::Error) -> String {
    if error.is_connect() { "no connection".into() } else { error.without_url().to_string() }
}
