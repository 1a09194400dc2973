//! The equivalent ways in which clients read and publish, for `requests=varied`.

use async_nats::{HeaderMap, Request};
use rand::RngExt;
use rashomon_harness::internal::run_files::transcript;
use rashomon_harness::plan::Plan;
use rashomon_nemesis::FaultKind;
use serde_json::Value as Json;

use super::client::{
    EXPECTED_REVISION, NatsConnection, RequestFailure, StoredMessage, encode, parse_direct_reply,
};
use crate::settings::stress_settings;
use crate::settings::varied_settings::{Chosen, Release};

/// The optional requests that a client chooses from.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Choices {
    pub(super) varies_requests: bool,
    pub(super) uses_consumers: bool,
    /// Whether one direct get can ask for several messages.
    pub(super) has_batch_reads: bool,
    pub(super) has_atomic_batches: bool,
    /// Whether a message may be sent twice under one id. A clock fault could make the server forget
    /// the id early.
    pub(super) resends: bool,
    /// The factor by which the servers' timers are sped up.
    pub(super) timer_speed: u16,
}

impl Choices {
    /// Returns the choices for a cluster whose oldest server has `release`.
    pub(super) fn new(chosen: &Chosen, release: Option<Release>, plan: &Plan) -> Self {
        let varies_requests = chosen.varies_requests();
        Choices {
            varies_requests,
            uses_consumers: chosen.has("consumers"),
            has_batch_reads: varies_requests && release >= Some((2, 11)),
            has_atomic_batches: varies_requests && release >= Some((2, 12)),
            resends: !plan.faults.kinds().0.contains(&FaultKind::Clock),
            timer_speed: super::settings::timer_speed(chosen),
        }
    }

    /// Returns whether a message with `headers` may be sent again. A server that restarts or catches
    /// up learns only the ids of the messages that are still stored. It would store an overwritten
    /// value of a key again, unless the write is conditional.
    fn may_resend(self, is_log: bool, headers: &HeaderMap) -> bool {
        self.resends && (is_log || headers.get(EXPECTED_REVISION).is_some())
    }

    /// Returns true with the given `probability`, but only if requests vary.
    pub(super) fn picks(self, probability: f64) -> bool {
        self.varies_requests && stress_settings::rng().random_bool(probability)
    }
}

impl NatsConnection {
    /// Fetches the message that `selector` describes from any replica of `stream`.
    pub(super) async fn get_directly(
        &mut self,
        stream: &str,
        selector: Json,
    ) -> Result<Option<StoredMessage>, RequestFailure> {
        let subject = format!("$JS.API.DIRECT.GET.{stream}");
        transcript::note(format_args!("request {subject} {selector}"));
        let request = Request::new().payload(encode(&selector).into());
        parse_direct_reply(self.send_request(subject, request).await?)
    }

    /// Publishes a message with a random feature that does not change its effect: a check of the
    /// stream's name, an id for deduplication, or an atomic batch with a message that nobody reads.
    pub(super) async fn publish_varied(
        &mut self,
        subject: String,
        mut headers: HeaderMap,
        json: &[u8],
    ) -> Result<Json, RequestFailure> {
        let (choices, id) = (self.choices, format!("{:x}", stress_settings::rng().random::<u64>()));
        if choices.picks(0.3) {
            headers.insert("Nats-Expected-Stream", super::stream_name(self.offsets.is_some()));
        }
        if choices.has_atomic_batches && choices.picks(0.3) {
            let mut first = HeaderMap::new();
            for (headers, sequence) in [(&mut first, "1"), (&mut headers, "2")] {
                headers.insert("Nats-Batch-Id", &*id);
                headers.insert("Nats-Batch-Sequence", sequence);
            }
            headers.insert("Nats-Batch-Commit", "1");
            let scratch = super::admin::scratch_subject(self.offsets.is_some(), "batch");
            transcript::note(format_args!("publish {scratch} as message 1 of the batch {id}"));
            let sent = self.client()?.publish_with_headers(scratch, first, "1".into()).await;
            sent.map_err(|error| RequestFailure::Broken(error.to_string()))?;
        } else if choices.picks(0.5) {
            headers.insert("Nats-Msg-Id", id);
            let response = self.publish_once(subject.clone(), headers.clone(), json).await?;
            let may_resend = choices.may_resend(self.offsets.is_some(), &headers);
            if may_resend && response["error"].is_null() && choices.picks(0.5) {
                // The first message is stored, whatever happens to its duplicate.
                let _ = self.publish_once(subject, headers, json).await;
                self.is_writing = true;
            }
            return Ok(response);
        }
        self.publish_once(subject, headers, json).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_resent_only_if_it_cannot_be_stored_twice() {
        let mut conditional = HeaderMap::new();
        conditional.insert(EXPECTED_REVISION, "7");
        for (resends, is_log, headers, expected) in [
            (true, true, HeaderMap::new(), true),
            (true, false, conditional, true),
            (true, false, HeaderMap::new(), false),
            (false, true, HeaderMap::new(), false),
        ] {
            let choices = Choices { resends, ..Choices::default() };
            assert_eq!(choices.may_resend(is_log, &headers), expected, "{is_log} {headers:?}");
        }
    }
}
