//! Reads all messages from one replica of a stream, to detect corruption. A server's statistics
//! come from an index, and do not reveal damaged messages.
//!
//! NATS has no request that addresses a specific follower. However, a consumer with one replica
//! reads from the server that it is placed on. NATS chooses that server at random, so consumers are
//! created until one lands on the right server. Unused consumers expire.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use async_nats::connection::State;
use futures_util::StreamExt;
use rashomon_harness::internal::client::Endpoint;
use serde_json::{Value as Json, json};
use tokio::time::timeout;

use super::admin::request;
use super::client::connect;

/// Limits on the message count and size of a stream whose contents are compared. Delivery has no
/// flow control, so the stream must fit the buffers of server and client.
const MESSAGES_MAX: u64 = 50_000;
const BYTES_MAX: u64 = 32 << 20;
/// Maximum number of consumers that are created while trying to place one on the target server.
const MAX_ATTEMPTS: usize = 30;
/// Timeout for creating a consumer, and for receiving the next message.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the number and a digest of the messages in the replica of `stream` at the node `at`.
/// `state` is the stream state that this node reports. Returns `None` if the stream is too large,
/// or no message was delivered.
pub(super) async fn digest(at: Endpoint, stream: &str, state: &Json) -> Option<String> {
    let expected = state["messages"].as_u64().filter(|count| (1..=MESSAGES_MAX).contains(count))?;
    state["bytes"].as_u64().filter(|bytes| *bytes <= BYTES_MAX)?;
    let client = connect(at.address).await.ok()?;
    let connection = client.server_info().client_id;
    for _ in 0..MAX_ATTEMPTS {
        let inbox = client.new_inbox();
        let config = json!({ "deliver_subject": inbox, "ack_policy": "none", "num_replicas": 1, "mem_storage": true });
        let create = json!({ "stream_name": stream, "config": config });
        let created = request(&client, format!("$JS.API.CONSUMER.CREATE.{stream}"), create);
        let created = timeout(RESPONSE_TIMEOUT, created).await.ok()?.ok()?;
        if created["cluster"]["leader"].as_str()? != at.node.to_string() {
            continue;
        }
        let mut messages = client.subscribe(inbox).await.ok()?;
        let (mut count, mut hasher) = (0, DefaultHasher::new());
        while count < expected
            && let Ok(Some(message)) = timeout(RESPONSE_TIMEOUT, messages.next()).await
        {
            (message.subject.as_str(), &message.payload[..]).hash(&mut hasher);
            count += 1;
        }
        // A server disconnects a slow consumer, whose messages are then lost.
        let is_intact = client.connection_state() == State::Connected
            && client.server_info().client_id == connection;
        return (count > 0 && is_intact)
            .then(|| format!("{count} messages with digest {:08x}", hasher.finish() >> 32));
    }
    None
}
