//! Admin actions that remove a replica from the stream and add one back.
//!
//! As a careful operator would, they remove only one replica at a time, and only while the other
//! replicas are up to date. If a fault interrupts an action, the missing replica is added back
//! after the workload has ended.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_nats::Client;
use rashomon_harness::internal::client::Endpoints;
use rashomon_nemesis::Node;
use serde_json::{Value as Json, json};
use tokio::sync::Mutex;

use super::admin::call_stream_api;
use super::client::connect;

/// Time to wait for a change of replicas to appear in the stream's state. A removed replica also
/// stays removed for this long.
const SETTLE_TIME: Duration = Duration::from_millis(500);
/// Timeout of one request for the stream's state, or of one attempt to restore its replica count.
const STEP_TIMEOUT: Duration = Duration::from_secs(2);

/// Removes and restores the replicas of a stream.
#[derive(Debug)]
pub(super) struct StreamReplicas {
    stream: &'static str,
    /// The number of replicas that the stream should have.
    target_count: u64,
    /// A lock that is held while the stream's replicas or configuration are being changed.
    changing: Mutex<()>,
    was_changed: AtomicBool,
}

impl StreamReplicas {
    pub(super) fn new(stream: &'static str, replicas: u16) -> Self {
        let (changing, was_changed) = Default::default();
        StreamReplicas { stream, target_count: replicas.into(), changing, was_changed }
    }

    /// Removes the replica of `node`, or scales the stream down by one if `node` is `None`. Then
    /// restores the replica count.
    pub(super) async fn remove_and_restore_replica(
        &self,
        client: &Client,
        node: Option<Node>,
    ) -> Result<String, String> {
        if self.target_count < 3 {
            return Err("the stream has fewer than three replicas".into());
        }
        let _guard = self.changing.try_lock().map_err(|_| "another change is in progress")?;
        let info = self.info(client).await?;
        if let Some(count) = next_replica_count(&info, self.target_count) {
            self.set_replica_count(client, info, count).await?;
            return Err(
                "a replica was still missing after an earlier change, so no other was removed"
                    .into(),
            );
        }
        let leaving = node.map(|node| node.to_string());
        let stays = |peer: &&Json| peer["name"].as_str() != leaving.as_deref();
        if peer_count(&info) != Some(self.target_count)
            || followers(&info).iter().filter(stays).any(|peer| peer["current"] != true)
        {
            return Err(
                "cannot remove a replica while another one is missing or out of date".into()
            );
        }
        self.was_changed.store(true, Ordering::Relaxed);
        let mut result = match &leaving {
            Some(peer) => {
                call_stream_api(client, "PEER.REMOVE", self.stream, json!({ "peer": peer }))
                    .await
                    .map(drop)
            }
            None => self.set_replica_count(client, info, self.target_count - 1).await,
        };
        loop {
            tokio::time::sleep(SETTLE_TIME).await;
            // The request fails while the stream is electing a leader, so retry. The caller applies
            // the timeout.
            let Ok(info) = self.info(client).await else { continue };
            match next_replica_count(&info, self.target_count) {
                // Overwrite the result of the removal: if no spare server exists, some NATS
                // releases return an error although they did remove the replica.
                Some(count) => result = self.set_replica_count(client, info, count).await,
                None if peer_count(&info).is_some() => break,
                None => {}
            }
        }
        result.map(|()| match leaving {
            Some(peer) => format!("removed the replica of {peer}, and added a new one"),
            None => format!("scaled the stream to {} replicas and back", self.target_count - 1),
        })
    }

    /// If the stream lacks a replica, takes one step towards restoring it, through the first server
    /// that responds.
    pub(super) async fn restore_replica_count(&self, endpoints: &Endpoints) {
        if !self.was_changed.load(Ordering::Relaxed) {
            return;
        }
        let _guard = self.changing.lock().await;
        for endpoint in endpoints.iter() {
            let step = async {
                let client = connect(endpoint.address).await?;
                let info = self.info(&client).await?;
                if let Some(count) = next_replica_count(&info, self.target_count) {
                    self.set_replica_count(&client, info, count).await?;
                    tokio::time::sleep(SETTLE_TIME).await;
                }
                Ok::<(), String>(())
            };
            if tokio::time::timeout(STEP_TIMEOUT, step).await == Ok(Ok(())) {
                return;
            }
        }
    }

    /// Changes the stream's description. The request contains the whole configuration, including
    /// the replica count, so it must not overlap another change.
    pub(super) async fn set_description(
        &self,
        client: &Client,
        text: String,
    ) -> Result<(), String> {
        let _guard = self.changing.try_lock().map_err(|_| "another change is in progress")?;
        self.update_stream_config(client, self.info(client).await?, "description", text.into())
            .await
    }

    /// Returns the stream's configuration and state. Has a timeout, because a stream without a
    /// leader responds late or never.
    pub(super) async fn info(&self, client: &Client) -> Result<Json, String> {
        let info = tokio::time::timeout(
            STEP_TIMEOUT,
            call_stream_api(client, "INFO", self.stream, Json::Null),
        );
        info.await.map_err(|_| "the request for the stream's state timed out")?
    }

    async fn set_replica_count(
        &self,
        client: &Client,
        info: Json,
        count: u64,
    ) -> Result<(), String> {
        self.update_stream_config(client, info, "num_replicas", count.into()).await
    }

    async fn update_stream_config(
        &self,
        client: &Client,
        mut info: Json,
        name: &str,
        value: Json,
    ) -> Result<(), String> {
        let config = info.get_mut("config").and_then(Json::as_object_mut);
        let config = config.ok_or("the stream has no configuration")?;
        config.insert(name.into(), value);
        call_stream_api(client, "UPDATE", self.stream, std::mem::take(config).into())
            .await
            .map(drop)
    }
}

fn followers(info: &Json) -> &[Json] {
    info["cluster"]["replicas"].as_array().map_or(&[], Vec::as_slice)
}

/// Returns the number of replicas of a stream, including the leader, or `None` if it has no leader.
fn peer_count(info: &Json) -> Option<u64> {
    info["cluster"]["leader"].as_str().filter(|leader| !leader.is_empty())?;
    Some(followers(info).len() as u64 + 1)
}

/// Returns the replica count to configure next, if the stream lacks a replica. NATS adds replicas
/// only when the configured count changes, so a stream that has lost one is first scaled down to
/// its remaining replicas, and then up again.
fn next_replica_count(info: &Json, target_count: u64) -> Option<u64> {
    let (peers, configured_number) = (peer_count(info)?, info["config"]["num_replicas"].as_u64()?);
    if configured_number < target_count {
        Some(target_count)
    } else {
        (peers + 1 == target_count).then_some(peers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stream_that_lacks_a_peer_is_scaled_down_and_up() {
        for (leader, followers, configured_number, expected) in [
            ("n1", 2, 3, None),
            ("n1", 1, 3, Some(2)),
            ("n1", 1, 2, Some(3)),
            // Scaling down to a single replica would put the data at risk.
            ("n1", 0, 3, None),
            ("", 1, 3, None),
        ] {
            let cluster = json!({ "leader": leader, "replicas": vec![json!({}); followers] });
            let info =
                json!({ "cluster": cluster, "config": { "num_replicas": configured_number } });
            assert_eq!(next_replica_count(&info, 3), expected, "{info}");
        }
    }
}
