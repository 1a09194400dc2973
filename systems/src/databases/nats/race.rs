//! The requests that the admin action `race` sends to NATS. The objects are other streams, and
//! consumers and unused subjects of the workload's stream.

use rand::RngExt;
use rashomon_harness::internal::client::Endpoint;
use serde_json::{Value as Json, json};

use super::NatsCluster;
use super::admin::{pull_and_acknowledge, request, scratch_subject};
use super::client::connect;
use crate::settings::stress_settings;

/// The requests for each kind of object. Those in capitals are subjects of JetStream's API.
pub(super) const REQUESTS: [&[&str]; 3] = [
    &[
        "STREAM.CREATE",
        "STREAM.UPDATE",
        "STREAM.DELETE",
        "STREAM.INFO",
        "STREAM.PURGE",
        "STREAM.MSG.DELETE",
        "STREAM.LEADER.STEPDOWN",
        "publish to the stream",
    ],
    &[
        "CONSUMER.DURABLE.CREATE",
        "CONSUMER.DELETE",
        "CONSUMER.INFO",
        "CONSUMER.LEADER.STEPDOWN",
        "pull",
    ],
    &["publish to the subject", "purge the subject", "trim the subject", "read the subject"],
];

impl NatsCluster {
    /// Sends one of [`REQUESTS`], and returns whether it succeeded.
    pub(super) async fn send_racing(&self, verb: &str, object: u64, at: Endpoint) -> bool {
        let Ok(client) = connect(at.address).await else { return false };
        let (name, stream, mut rng) =
            (format!("race{object}"), self.stream_name(), stress_settings::rng());
        let subject = scratch_subject(self.has_logs, &name);
        let api = |verb: &str, target: &str| format!("$JS.API.{verb}.{target}");
        let consumer = api(verb, &format!("{stream}.{name}"));
        let (subject, body) = match verb {
            "STREAM.CREATE" | "STREAM.UPDATE" => {
                let config = json!({
                    "name": name,
                    "subjects": [name],
                    "storage": if object == 0 { "file" } else { "memory" },
                    "num_replicas": rng.random_range(1..=self.replicas),
                    "max_msgs": rng.random_range(1..10),
                    "max_age": rng.random_range(0..3_u64) * 1_000_000_000,
                });
                (api(verb, &name), config)
            }
            // The stream's few messages expire soon, so publish the one to delete.
            "STREAM.MSG.DELETE" => {
                let Ok(ack) = request(&client, name.clone(), json!(1)).await else { return false };
                (api(verb, &name), json!({ "seq": ack["seq"] }))
            }
            "publish to the stream" => (name, json!(1)),
            // Creating a consumer that exists updates it.
            "CONSUMER.DURABLE.CREATE" => {
                let limit = rng.random_range(1..10);
                let config = json!({ "durable_name": name, "ack_policy": "explicit", "max_ack_pending": limit });
                (consumer, json!({ "stream_name": stream, "config": config }))
            }
            "pull" => return pull_and_acknowledge(&client, stream, &name).await == Ok(true),
            "publish to the subject" => (subject, json!(1)),
            "purge the subject" => (api("STREAM.PURGE", stream), json!({ "filter": subject })),
            "trim the subject" => {
                (api("STREAM.PURGE", stream), json!({ "filter": subject, "keep": 1 }))
            }
            "read the subject" => {
                (api("STREAM.MSG.GET", stream), json!({ "last_by_subj": subject }))
            }
            _ if verb.starts_with("CONSUMER") => (consumer, Json::Null),
            _ => (api(verb, &name), Json::Null),
        };
        request(&client, subject, body).await.is_ok()
    }
}
