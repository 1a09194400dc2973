//! Races pairs of requests on objects that no workload uses, including their creation and removal.
//!
//! The responses are not checked. A race shows a bug by crashing a node, by making replicas differ,
//! or by disturbing the workload's data.

use std::collections::BTreeSet;
use std::time::Duration;

use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tokio::time::Instant;

use super::{ClusterHandle, Endpoint, Endpoints};

/// The name of the admin action.
pub const RACE: &str = "race";

/// Number of objects of each kind. They are few, so that most requests find one that exists.
const OBJECTS: u64 = 2;
/// Number of pairs in one action.
const PAIRS: usize = 6;
/// Time after which a request is abandoned.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(500);
/// Time after which a race in the background is abandoned, so that none outlasts the workload for
/// long.
const BACKGROUND_TIMEOUT: Duration = Duration::from_secs(1);

/// Sends random pairs of `requests` at the same time: one to `at`, and one to any node. `send` gets
/// the request, the number of its object and the node, and returns whether the request succeeded.
pub async fn race<F: Future<Output = bool>>(
    requests: &[&'static str],
    (at, endpoints): (Endpoint, &Endpoints),
    send: impl Fn(&'static str, u64, Endpoint) -> F,
) -> Result<String, String> {
    let (mut rng, mut succeeded) = (rng(), BTreeSet::new());
    let object = rng.random_range(0..OBJECTS);
    for _ in 0..PAIRS {
        let [first, second] = [at, *endpoints.choose(&mut rng).unwrap_or(&at)].map(|node| {
            let request = requests[rng.random_range(0..requests.len())];
            let response = tokio::time::timeout(REQUEST_TIMEOUT, send(request, object, node));
            async move { (response.await == Ok(true)).then_some(request) }
        });
        let (first, second) = tokio::join!(first, second);
        succeeded.extend(first.into_iter().chain(second));
    }
    match succeeded.is_empty() {
        true => Err("no request succeeded".into()),
        false => Ok(format!("raced {}", Vec::from_iter(succeeded).join(", "))),
    }
}

impl ClusterHandle {
    /// Starts the admin action [`RACE`] at a random node, if the database has a race interval. Returns
    /// the time at which the next one is due.
    pub(super) fn start_race(&self) -> Option<Instant> {
        let (interval, endpoints) = (self.api.race_interval()?, self.members.client_endpoints());
        let at = endpoints.choose(&mut rng())?.node;
        tokio::spawn(tokio::time::timeout(BACKGROUND_TIMEOUT, self.admin(RACE, at)));
        Some(Instant::now() + interval)
    }
}

/// Returns a generator that does not depend on the run's seed, because a race depends on timing anyway.
fn rng() -> ChaCha8Rng {
    ChaCha8Rng::from_rng(&mut rand::rng())
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use rashomon_nemesis::Node;

    use super::*;

    #[tokio::test]
    async fn every_pair_of_requests_is_sent_concurrently_for_one_object() {
        let at = Endpoint { node: Node(1), address: ([127, 0, 0, 1], 0).into() };
        let (sent, both) = (Mutex::new(Vec::new()), tokio::sync::Barrier::new(2));
        for _ in 0..100 {
            let send = async |request, object, _| {
                sent.lock().unwrap().push((request, object));
                both.wait().await;
                true
            };
            race(&["a", "b", "c"], (at, &[at].into()), send).await.unwrap();
        }
        let sent = sent.into_inner().unwrap();
        assert!(sent.chunks(2).all(|pair| pair[0].1 == pair[1].1));
        assert_eq!(BTreeSet::from_iter(sent.chunks(2).map(|it| (it[0].0, it[1].0))).len(), 9);
        assert!(race(&["a"], (at, &[at].into()), async |_, _, _| false).await.is_err());
    }
}
