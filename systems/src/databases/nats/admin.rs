//! Administrative actions of JetStream. The contacted server forwards each request to the leader.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use async_nats::Client;
use futures_util::StreamExt;
use rand::RngExt;
use rashomon_harness::internal::client::race::{RACE, race};
use rashomon_harness::internal::client::{Endpoint, Endpoints, unknown_action};
use rashomon_harness::internal::run_files::transcript;
use serde_json::{Value as Json, json};

use super::client::{self, connect, encode};
use super::{NatsCluster, log};
use crate::settings::stress_settings;

pub(super) const ADMIN_ACTIONS: [&str; 11] = [
    "snapshot",
    "update-stream",
    "step-down",
    "transfer-leader",
    "scratch-stream",
    "purge-subject",
    "consumer",
    "compact-log",
    "remove-peer",
    "rescale",
    RACE,
];

/// The name of the temporary stream, subject and consumer that admin actions create. Workload
/// clients do not use this name.
const SCRATCH_NAME: &str = "scratch";

/// Time for which the admin action `consumer` waits for a message.
const PULL_TIMEOUT: Duration = Duration::from_secs(1);

/// Time that a stream gets to elect a leader after a step-down.
const ELECTION_PAUSE: Duration = Duration::from_millis(300);

/// Number of bytes that the admin action `compact-log` writes. Replicas snapshot their state and
/// truncate their Raft log once it exceeds 8 MiB (`compactSizeMin` in nats-server's
/// `jetstream_cluster.go`).
const COMPACT_LOG_BYTES: usize = 9 << 20;

/// Performs the admin action `action`, which must be one of [`ADMIN_ACTIONS`], at the server `at`.
pub(super) async fn perform(
    action: &str,
    (at, endpoints): (Endpoint, &Endpoints),
    servers: &NatsCluster,
) -> Result<String, String> {
    let (stream, replicas) = (servers.stream_name(), servers.replicas);
    let subject = scratch_subject(servers.has_logs, "admin");
    let client = connect(at.address).await?;
    match action {
        RACE => {
            let kinds = super::race::REQUESTS;
            let requests = kinds[stress_settings::rng().random_range(0..kinds.len())];
            race(requests, (at, endpoints), |verb, object, at| {
                servers.send_racing(verb, object, at)
            })
            .await
        }
        "snapshot" => download_snapshot(&client, stream).await,
        "update-stream" => {
            let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
            servers
                .peers
                .set_description(&client, format!("updated at {}", now.as_millis()))
                .await?;
            Ok("changed the stream's description".into())
        }
        "purge-subject" => {
            request(&client, subject.clone(), json!(1)).await?;
            call_stream_api(&client, "PURGE", stream, json!({ "filter": subject })).await?;
            Ok("wrote to an unused subject and purged it".into())
        }
        "compact-log" => {
            let _guard = servers
                .compacting
                .try_lock()
                .map_err(|_| "another compact-log action is still running")?;
            let size = (client.server_info().max_payload / 2).clamp(1, 1 << 19);
            for _ in 0..COMPACT_LOG_BYTES.div_ceil(size) {
                send(&client, subject.clone(), vec![b' '; size]).await?;
            }
            call_stream_api(&client, "PURGE", stream, json!({ "filter": subject })).await?;
            Ok(format!("wrote {} MiB to an unused subject and purged it", COMPACT_LOG_BYTES >> 20))
        }
        "consumer" => exercise_consumer(&client, stream).await,
        "remove-peer" => servers.peers.remove_and_restore_replica(&client, Some(at.node)).await,
        "rescale" => servers.peers.remove_and_restore_replica(&client, None).await,
        "step-down" => {
            call_stream_api(&client, "LEADER.STEPDOWN", stream, Json::Null).await?;
            Ok("the stream's leader stepped down".into())
        }
        // Only recent NATS releases can choose the next leader, so make leaders step down until the
        // node `at` is elected. The caller applies the timeout.
        "transfer-leader" => loop {
            let info = servers.peers.info(&client).await.unwrap_or_default();
            match info["cluster"]["leader"].as_str().filter(|it| !it.is_empty()) {
                Some(leader) if leader == at.node.to_string() => {
                    break Ok("the target node now leads the stream".into());
                }
                Some(_) => {
                    drop(call_stream_api(&client, "LEADER.STEPDOWN", stream, Json::Null).await);
                }
                None => {}
            }
            tokio::time::sleep(ELECTION_PAUSE).await;
        },
        "scratch-stream" => {
            // Creation also succeeds if an interrupted action has left the stream behind.
            let config = json!({ "name": SCRATCH_NAME, "subjects": [SCRATCH_NAME], "storage": "file", "num_replicas": replicas });
            call_stream_api(&client, "CREATE", SCRATCH_NAME, config).await?;
            request(&client, SCRATCH_NAME.into(), json!(1)).await?;
            call_stream_api(&client, "PURGE", SCRATCH_NAME, Json::Null).await?;
            call_stream_api(&client, "DELETE", SCRATCH_NAME, Json::Null).await?;
            Ok("created, purged and deleted another stream".into())
        }
        _ => Err(unknown_action(action)),
    }
}

/// Returns a subject of the workload's stream that no workload uses, because keys contain no dots.
pub(super) fn scratch_subject(has_logs: bool, name: &str) -> String {
    let prefix = if has_logs { log::STREAM } else { client::SUBJECT_PREFIX };
    format!("{prefix}.{SCRATCH_NAME}.{name}")
}

/// Downloads a backup of `stream`, and discards it.
async fn download_snapshot(client: &Client, stream: &str) -> Result<String, String> {
    let inbox = client.new_inbox();
    let mut chunks = client.subscribe(inbox.clone()).await.map_err(|error| error.to_string())?;
    call_stream_api(client, "SNAPSHOT", stream, json!({ "deliver_subject": inbox })).await?;
    let mut bytes = 0;
    while let Some(chunk) = chunks.next().await {
        if chunk.payload.is_empty() {
            return match chunk.status.filter(|status| !status.is_success()) {
                Some(status) => Err(format!("the snapshot ended with status {status}")),
                None => Ok(format!("downloaded a snapshot of {bytes} bytes")),
            };
        }
        bytes += chunk.payload.len();
        if let Some(reply) = chunk.reply {
            client.publish(reply, Vec::new().into()).await.map_err(|error| error.to_string())?;
        }
    }
    Err("the connection was closed".into())
}

/// Creates a durable consumer, acknowledges a message if there is one, and deletes the consumer. The stream keeps
/// acknowledged messages.
async fn exercise_consumer(client: &Client, stream: &str) -> Result<String, String> {
    let subject = |verb: &str| format!("$JS.API.CONSUMER.{verb}.{stream}.{SCRATCH_NAME}");
    let config = json!({ "durable_name": SCRATCH_NAME, "ack_policy": "explicit" });
    let create = json!({ "stream_name": stream, "config": config });
    request(client, subject("DURABLE.CREATE"), create).await?;
    pull_and_acknowledge(client, stream, SCRATCH_NAME).await?;
    request(client, subject("DELETE"), Json::Null).await?;
    Ok("created, used and deleted a consumer".into())
}

/// Acknowledges the next message of `consumer`. Returns whether there was one.
pub(super) async fn pull_and_acknowledge(
    client: &Client,
    stream: &str,
    consumer: &str,
) -> Result<bool, String> {
    let subject = format!("$JS.API.CONSUMER.MSG.NEXT.{stream}.{consumer}");
    let next = encode(&json!({ "batch": 1, "no_wait": true }));
    // Subscribe to an inbox instead of sending a request: a delivered message keeps its original
    // subject, so the client library would not recognise it as the reply.
    let inbox = client.new_inbox();
    let mut messages = client.subscribe(inbox.clone()).await.map_err(|error| error.to_string())?;
    let pulled = client.publish_with_reply(subject, inbox, next.into()).await;
    pulled.map_err(|error| error.to_string())?;
    let message = tokio::time::timeout(PULL_TIMEOUT, messages.next()).await;
    let Some(reply) = message.ok().flatten().and_then(|it| it.reply) else { return Ok(false) };
    client.request(reply, "+ACK".into()).await.map_err(|error| error.to_string())?;
    Ok(true)
}

pub(super) async fn call_stream_api(
    client: &Client,
    verb: &str,
    stream: &str,
    body: Json,
) -> Result<Json, String> {
    request(client, format!("$JS.API.STREAM.{verb}.{stream}"), body).await
}

pub(super) async fn request(client: &Client, subject: String, body: Json) -> Result<Json, String> {
    send(client, subject, encode(&body)).await
}

async fn send(client: &Client, subject: String, payload: Vec<u8>) -> Result<Json, String> {
    transcript::note(format_args!("request {subject} {}", String::from_utf8_lossy(&payload)));
    let reply = client.request(subject, payload.into()).await;
    let reply = reply.map_err(|error| error.to_string())?;
    let response: Json =
        serde_json::from_slice(&reply.payload).map_err(|error| error.to_string())?;
    match &response["error"] {
        Json::Null => Ok(response),
        error => Err(error["description"].as_str().unwrap_or("no reason").to_owned()),
    }
}
