//! Reads a log through JetStream consumers of random kinds, for `consumers=varied`.
//!
//! A delivery can be lost or repeated. As the ordered consumers of NATS's own libraries do, a client
//! therefore replaces its consumer unless the deliveries are numbered consecutively. A message that
//! is missing among consecutive deliveries was skipped by the server.

use std::fmt::Display;
use std::time::Duration;

use async_nats::Subscriber;
use futures_util::StreamExt;
use rand::RngExt;
use rand::seq::IndexedRandom;
use rashomon_harness::internal::run_files::transcript;
use serde_json::json;

use super::admin::request;
use super::client::{NatsConnection, RequestFailure, StoredMessage, encode};
use super::log::STREAM;
use crate::settings::stress_settings;

/// Time for which a fetch waits for the next delivery.
const DELIVERY_TIMEOUT: Duration = Duration::from_millis(30);
/// Time after which the servers delete an unused consumer, in nanoseconds.
const INACTIVE_NANOS: u64 = 5_000_000_000;

/// A client's consumer of one log.
#[derive(Debug)]
pub(super) struct Consumer {
    name: String,
    inbox: String,
    is_push: bool,
    needs_acks: bool,
    /// Number of deliveries so far.
    delivered: u64,
    /// The subscription to `inbox`, which ends with its connection.
    pub(super) subscription: Option<Subscriber>,
}

fn failure(error: impl Display) -> RequestFailure {
    RequestFailure::Server(error.to_string())
}

impl NatsConnection {
    /// Returns whether the next fetch of `subject` should use a consumer. A new one is rare, because
    /// creating it involves all servers.
    pub(super) fn picks_consumer(&self, subject: &str) -> bool {
        let probability = if self.consumers.contains_key(subject) { 0.9 } else { 0.2 };
        self.choices.uses_consumers && stress_settings::rng().random_bool(probability)
    }

    /// Returns up to `limit` messages of `subject` that directly follow the offset `last`.
    pub(super) async fn consume(
        &mut self,
        subject: &str,
        last: u64,
        limit: usize,
    ) -> Result<Vec<StoredMessage>, RequestFailure> {
        // The consumer is kept only if the client's offset advances with it.
        let mut consumer = match self.consumers.remove(subject) {
            Some(consumer) => consumer,
            None => self.create_consumer(subject, last).await?,
        };
        let (client, inbox) = (self.client()?, consumer.inbox.clone());
        let mut deliveries = match consumer.subscription.take() {
            Some(subscription) => subscription,
            None => client.subscribe(inbox.clone()).await.map_err(failure)?,
        };
        if !consumer.is_push {
            let next = format!("$JS.API.CONSUMER.MSG.NEXT.{STREAM}.{}", consumer.name);
            let batch =
                json!({ "batch": stress_settings::rng().random_range(1..=limit), "no_wait": true });
            transcript::note(format_args!("request {next} {batch}"));
            client.publish_with_reply(next, inbox, encode(&batch).into()).await.map_err(failure)?;
        }
        let mut messages = Vec::new();
        while messages.len() < limit
            && let Ok(Some(message)) =
                tokio::time::timeout(DELIVERY_TIMEOUT, deliveries.next()).await
        {
            // These statuses end a pull request that found too few messages.
            if message.status.is_some_and(|status| [404, 408].contains(&status.as_u16())) {
                break;
            }
            consumer.delivered += 1;
            let Some(reply) = message.reply else { return Ok(messages) };
            let Some(revision) = offset_of_delivery(&reply, consumer.delivered) else {
                return Ok(messages);
            };
            if consumer.needs_acks {
                client.publish(reply, "+ACK".into()).await.map_err(failure)?;
            }
            // Other fetches may have read ahead of this consumer.
            if revision > last {
                messages.push(StoredMessage { json: message.payload.into(), revision });
            }
        }
        consumer.subscription = Some(deliveries);
        self.consumers.insert(subject.to_owned(), consumer);
        Ok(messages)
    }

    async fn create_consumer(&self, subject: &str, last: u64) -> Result<Consumer, RequestFailure> {
        let (client, mut rng) = (self.client()?, stress_settings::rng());
        let (name, inbox) = (format!("c{:x}", rng.random::<u64>()), client.new_inbox());
        let (is_push, acks) = (rng.random(), ["none", "all", "explicit"].choose(&mut rng));
        let config = json!({
            "name": name,
            "durable_name": rng.random::<bool>().then_some(&name),
            "deliver_subject": Some(&inbox).filter(|_| is_push),
            "filter_subject": subject,
            "deliver_policy": "by_start_sequence",
            "opt_start_seq": last + 1,
            "ack_policy": acks,
            "mem_storage": rng.random::<bool>(),
            // Zero selects the default, which for a durable consumer is that of the stream.
            "num_replicas": rng.random_range(0..=1),
            "inactive_threshold": INACTIVE_NANOS * u64::from(self.choices.timer_speed),
        });
        let create = format!("$JS.API.CONSUMER.CREATE.{STREAM}.{name}");
        let body = json!({ "stream_name": STREAM, "config": config });
        request(&client, create, body).await.map_err(failure)?;
        let needs_acks = acks != Some(&"none");
        Ok(Consumer { name, inbox, is_push, needs_acks, delivered: 0, subscription: None })
    }
}

/// Returns the offset of a delivered message, from its `reply` subject. Returns `None` unless this is
/// the message's first delivery, and the consumer's delivery number `expected`.
fn offset_of_delivery(reply: &str, expected: u64) -> Option<u64> {
    let tokens: Vec<&str> = reply.strip_prefix("$JS.ACK.")?.split('.').collect();
    // The longer form starts with a domain and an account.
    let numbers = tokens.get(if tokens.len() == 7 { 2..5 } else { 4..7 })?;
    let [count, offset, number] = [0, 1, 2].map(|at| numbers[at].parse::<u64>().ok());
    offset.filter(|_| count == Some(1) && number == Some(expected))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_expected_first_delivery_has_an_offset() {
        for (reply, expected) in [
            ("$JS.ACK.logs.c.1.70.5.1700.0", Some(70)),
            ("$JS.ACK._.account.logs.c.1.70.5.1700.0", Some(70)),
            ("$JS.ACK.logs.c.2.70.5.1700.0", None),
            ("$JS.ACK.logs.c.1.70.6.1700.0", None),
            ("$JS.ACK.logs.c.1.70.4.1700.0", None),
            ("$JS.ACK.logs", None),
            ("$JS.FC.logs.c.1.70.5.1700.0", None),
        ] {
            assert_eq!(offset_of_delivery(reply, 5), expected, "{reply}");
        }
    }
}
