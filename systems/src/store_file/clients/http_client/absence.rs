//! Tells the store's answer for an absent key from a rejection that `nil` matches too.
//!
//! The conditions alone cannot: `nil = ["404"]` with `fail = ["/error"]` is right if the body of the
//! 404 has an error, but `nil = ["no /value"]` also matches every real error. So the smoke test asks
//! a node that is known to serve about a key that nobody has written.

use std::time::{Duration, Instant};

use rashomon_checker::history::Value;
use rashomon_harness::embedded::Attempt;
use rashomon_harness::internal::client::Endpoint;
use rashomon_harness::operation::Operation;

use super::super::response::{Condition, Evaluation, Response};
use super::super::smoke_test::{RETRY_DELAY, SMOKE_TEST_KEY, VISIBILITY_TIMEOUT};
use super::HttpConnection;

/// What is known about whether the key of a read is absent.
#[derive(Clone, Copy, Debug)]
pub(super) enum Absence<'a> {
    /// The key has not been written.
    Certain,
    /// The key has been written.
    Impossible,
    /// The store gives this response for an absent key.
    Like(&'a Response),
    /// The smoke test has not seen such a response.
    Unknown,
}

impl Absence<'_> {
    /// Returns whether `response`, which matches both `nil` and `rejection`, means an absent key.
    pub(super) fn explains(
        self,
        (nil, rejection): (&Condition, &Condition),
        (response, name): (&Response, &dyn Fn(&str) -> String),
    ) -> bool {
        nil.narrows(rejection)
            || match self {
                Absence::Certain => true,
                Absence::Impossible => false,
                Absence::Like(sample) if nil.tests_absence() => words(sample) == words(response),
                Absence::Like(sample) => rejection.evaluate(sample, name) == Evaluation::Holds,
                Absence::Unknown => !nil.tests_absence(),
            }
    }
}

/// Returns the status and the words of `response`, without keys, numbers and identifiers.
fn words(response: &Response) -> (u16, Vec<String>) {
    let body = response.body.to_string();
    let is_fixed = |word: &&str| !word.contains(SMOKE_TEST_KEY) && !word.contains(char::is_numeric);
    let words = body.split(|character: char| !character.is_alphanumeric() && character != '-');
    (
        response.status,
        words.filter(|word| !word.is_empty()).filter(is_fixed).map(str::to_owned).collect(),
    )
}

impl HttpConnection {
    /// Performs the smoke test's `read` of its written key at each node, and learns the answer for an
    /// absent key. Returns warnings about nodes that give this answer, if the store `is_linearizable`.
    ///
    /// # Errors
    /// When another answer of a node counts as absent, so that it is probably a rejection.
    pub(crate) async fn read_at_every_node(
        mut self,
        read: &Operation,
        (timeout, is_linearizable): (Duration, bool),
    ) -> Result<Vec<String>, String> {
        let unwritten =
            Operation::read(&read.f, Value::text(format!("unwritten-{}", read.key_name())));
        let deadline = Instant::now() + VISIBILITY_TIMEOUT;
        let mut candidate: Option<Response> = None;
        loop {
            let mut lacking = Vec::new();
            for endpoint in self.endpoints.clone().iter().copied() {
                match self.read_at(endpoint, read, Absence::Impossible, timeout).await {
                    Some((response, Some(rule))) => lacking.push((endpoint.node, response, rule)),
                    Some(_) if self.http.absent.get().is_none() => {
                        let answer = self.read_at(endpoint, &unwritten, Absence::Certain, timeout);
                        let sample = answer.await.map(|(response, _)| response);
                        // A single answer may be a passing rejection.
                        match (std::mem::replace(&mut candidate, sample.clone()), sample) {
                            (Some(first), Some(second)) if words(&first) == words(&second) => {
                                _ = self.http.absent.set(second);
                            }
                            _ => {}
                        }
                    }
                    _ => {}
                }
            }
            let sample = self.http.absent.get();
            let is_usual =
                |response: &Response| sample.is_none_or(|sample| words(sample) == words(response));
            lacking.retain(|(_, response, _)| is_linearizable || !is_usual(response));
            if sample.is_some() && lacking.is_empty() || Instant::now() >= deadline {
                let describe = |(node, response, rule): (_, Response, String)| {
                    let answer = format!(
                        "{node} answers a read of a written key with {}, which {rule} makes an absent key",
                        response.summary()
                    );
                    match sample.filter(|_| !is_usual(&response)) {
                        None => {
                            Ok(format!("{answer}; if that is a rejection, list it in `elsewhere`"))
                        }
                        Some(sample) => Err(format!(
                            "{answer}, but an absent key gives {}; make `nil` match only that, and list a rejection in `elsewhere`",
                            sample.summary()
                        )),
                    }
                };
                return lacking.into_iter().map(describe).collect();
            }
            tokio::time::sleep(if sample.is_some() { RETRY_DELAY } else { RETRY_DELAY / 10 }).await;
        }
    }

    /// Sends `read` to one node. If it succeeds, returns the response, and the condition by which the
    /// key is absent, if it is.
    async fn read_at(
        &mut self,
        endpoint: Endpoint,
        read: &Operation,
        absence: Absence<'_>,
        timeout: Duration,
    ) -> Option<(Response, Option<String>)> {
        let (response, classified) =
            self.send_and_classify(endpoint, read, ("", absence), timeout).await.ok()?;
        let Attempt::Done(value) = classified.attempt else { return None };
        Some((response, value.is_nil().then_some(classified.rule)))
    }
}
