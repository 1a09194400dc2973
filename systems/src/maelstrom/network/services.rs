//! The services that nodes can build on: three key-value stores and a timestamp oracle (Maelstrom,
//! `doc/services.md`).

use std::collections::{BTreeMap, VecDeque};

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value as Json, json};
use tokio::task::JoinSet;

use super::exact_json;
use super::{Message, Router};
use crate::maelstrom::nodes::processes::NodeIncidents;

/// A built-in service that responds to nodes' requests.
trait Service: Send {
    /// Returns the supported request types.
    fn requests(&self) -> &'static [&'static str] {
        &["read", "write", "cas"]
    }

    /// Handles a request of a supported type from the node `from`.
    fn handle(&mut self, from: &str, request: &Json) -> Json;
}

/// Starts all services.
pub(crate) fn start(
    router: &Router,
    incidents: &NodeIncidents,
    seed: u64,
    tasks: &mut JoinSet<()>,
) {
    let rng = || ChaCha8Rng::seed_from_u64(seed);
    spawn_service("lin-kv", LinearizableKv::default(), router, incidents, tasks);
    spawn_service("seq-kv", SequentialKv::new(rng()), router, incidents, tasks);
    spawn_service("lww-kv", LastWriteWinsKv::new(rng()), router, incidents, tasks);
    spawn_service("lin-tso", TimestampOracle::default(), router, incidents, tasks);
}

fn spawn_service(
    name: &'static str,
    mut service: impl Service + 'static,
    router: &Router,
    incidents: &NodeIncidents,
    tasks: &mut JoinSet<()>,
) {
    let (router, incidents, mut inbox) =
        (router.clone(), incidents.clone(), router.open_inbox(name));
    tasks.spawn(async move {
        while let Some(request) = inbox.recv().await {
            // Skip a body that cannot be parsed. It was already reported when the node sent it.
            let Ok(body) = request.body() else { continue };
            let Message { src, reservation, .. } = request;
            if !service.requests().iter().any(|known| body["type"] == *known) {
                let (kind, known) = (&body["type"], service.requests().join(", "));
                let what = format!(
                    "sent {name} a message of type {kind}, which is ignored; supported types: {known}"
                );
                incidents.warn(&src, what);
                continue;
            }
            let mut response = service.handle(&src, &body);
            if let Some(id) = body.get("msg_id") {
                response["in_reply_to"] = id.clone();
            }
            let mut reply = Message::new(name, &src, &response);
            reply.reservation = reservation;
            // The error is ignored, because the requesting node may have exited.
            let _ = router.send(name, reply);
        }
    });
}

/// Applies a request to the current `value` of its key. Returns the new value, if any, and the
/// response.
fn apply_kv_request(value: Option<&Json>, request: &Json) -> (Option<Json>, Json) {
    let field = |name: &str| request.get(name).cloned().unwrap_or(Json::Null);
    let error =
        |code: u32, text: String| (None, json!({ "type": "error", "code": code, "text": text }));
    match (request["type"].as_str().unwrap_or_default(), value) {
        ("write", _) => (Some(field("value")), json!({ "type": "write_ok" })),
        ("cas", None) if request["create_if_not_exists"] == true => {
            (Some(field("to")), json!({ "type": "cas_ok" }))
        }
        (_, None) => error(20, "key does not exist".into()),
        ("read", Some(value)) => (None, json!({ "type": "read_ok", "value": value })),
        ("cas", Some(value)) if *value == field("from") => {
            (Some(field("to")), json!({ "type": "cas_ok" }))
        }
        (_, Some(value)) => {
            let [value, from] = [value, &field("from")].map(exact_json::write);
            error(22, format!("current value {value} is not {from}"))
        }
    }
}

/// Returns the request's key, which may have any JSON type, as a string.
fn key(request: &Json) -> String {
    request["key"].to_string()
}

#[derive(Default)]
struct LinearizableKv(BTreeMap<String, Json>);

impl Service for LinearizableKv {
    fn handle(&mut self, _from: &str, request: &Json) -> Json {
        let (change, response) = apply_kv_request(self.0.get(&key(request)), request);
        self.0.extend(change.map(|value| (key(request), value)));
        response
    }
}

/// Number of recent versions of the `seq-kv` store from which a stale read may be served.
const MAX_STALE_VERSIONS: u64 = 32;

/// The `seq-kv` service: a sequentially consistent store. Writes are totally ordered, and each
/// node's view only moves forward in that order. A request that changes nothing may see an earlier
/// version of the store.
struct SequentialKv {
    /// The recent values of each key, each with the store version at which it was written.
    values: BTreeMap<String, VecDeque<(u64, Json)>>,
    latest: u64,
    /// The latest store version that each node has observed.
    observed: BTreeMap<String, u64>,
    rng: ChaCha8Rng,
}

impl SequentialKv {
    fn new(rng: ChaCha8Rng) -> Self {
        SequentialKv { values: BTreeMap::new(), latest: 0, observed: BTreeMap::new(), rng }
    }

    fn value(&self, key: &str, state: u64) -> Option<&Json> {
        let values = self.values.get(key)?.iter();
        values.rev().find(|(since, _)| *since <= state).map(|(_, value)| value)
    }
}

impl Service for SequentialKv {
    fn handle(&mut self, from: &str, request: &Json) -> Json {
        let key = key(request);
        let oldest = self.latest.saturating_sub(MAX_STALE_VERSIONS - 1);
        let observed = self.observed.get(from).copied().unwrap_or(0).max(oldest);
        let state = self.rng.random_range(observed..=self.latest);
        let value = self.value(&key, state);
        let (change, response) = apply_kv_request(value, request);
        // Writing the value that is already there does not count as a change.
        if change.is_none() || change.as_ref() == value {
            self.observed.insert(from.to_owned(), state);
            return response;
        }
        let (change, response) = apply_kv_request(self.value(&key, self.latest), request);
        if let Some(value) = change {
            self.latest += 1;
            let values = self.values.entry(key).or_default();
            values.push_back((self.latest, value));
            // Drop a key's oldest value once no stale read can return it any more.
            while values.get(1).is_some_and(|(since, _)| since + MAX_STALE_VERSIONS <= self.latest)
            {
                values.pop_front();
            }
        }
        self.observed.insert(from.to_owned(), self.latest);
        response
    }
}

/// The `lww-kv` service: two independent replicas, of which a random one handles each request.
/// Maelstrom's documentation describes five replicas that merge, but its code has two, discards
/// their merge, and ignores `create_if_not_exists` (`service.clj`).
struct LastWriteWinsKv {
    replicas: [LinearizableKv; 2],
    rng: ChaCha8Rng,
}

impl LastWriteWinsKv {
    fn new(rng: ChaCha8Rng) -> Self {
        LastWriteWinsKv { replicas: Default::default(), rng }
    }
}

impl Service for LastWriteWinsKv {
    fn handle(&mut self, from: &str, request: &Json) -> Json {
        let mut request = request.clone();
        request["create_if_not_exists"] = false.into();
        self.replicas[self.rng.random_range(0..2)].handle(from, &request)
    }
}

#[derive(Default)]
struct TimestampOracle(u64);

impl Service for TimestampOracle {
    fn requests(&self) -> &'static [&'static str] {
        &["ts"]
    }

    fn handle(&mut self, _from: &str, _request: &Json) -> Json {
        self.0 += 1;
        json!({ "type": "ts_ok", "ts": self.0 - 1 })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rng() -> ChaCha8Rng {
        ChaCha8Rng::seed_from_u64(1)
    }

    fn write(value: u64) -> Json {
        json!({ "type": "write", "key": 1, "value": value })
    }

    fn read() -> Json {
        json!({ "type": "read", "key": 1 })
    }

    #[test]
    fn lin_kv_responds_as_maelstrom_documents() {
        let mut store = LinearizableKv::default();
        let cas = |from: u64, to: u64, create: bool| json!({ "type": "cas", "key": 1, "from": from, "to": to, "create_if_not_exists": create });
        for (request, response) in [
            (read(), json!({ "type": "error", "code": 20, "text": "key does not exist" })),
            (
                cas(1, 2, false),
                json!({ "type": "error", "code": 20, "text": "key does not exist" }),
            ),
            (cas(1, 2, true), json!({ "type": "cas_ok" })),
            (
                cas(1, 3, true),
                json!({ "type": "error", "code": 22, "text": "current value 2 is not 1" }),
            ),
            (read(), json!({ "type": "read_ok", "value": 2 })),
            (write(7), json!({ "type": "write_ok" })),
            (cas(7, 8, false), json!({ "type": "cas_ok" })),
            (read(), json!({ "type": "read_ok", "value": 8 })),
        ] {
            assert_eq!(store.handle("n1", &request), response, "{request}");
        }
    }

    /// Checks that each node's reads are monotonic, that a writer reads its own write, and that
    /// other nodes sometimes read stale values.
    #[test]
    fn seq_kv_reads_may_be_stale_but_are_monotonic() {
        let mut store = SequentialKv::new(rng());
        let (mut last, mut was_behind) = (0, false);
        for value in 1..500 {
            store.handle("n1", &write(value));
            assert_eq!(store.handle("n1", &read())["value"], value);
            let observed = store.handle("n2", &read())["value"].as_u64().unwrap_or(0);
            assert!(
                (last..=value).contains(&observed) && value - observed < MAX_STALE_VERSIONS,
                "{last}, {observed}"
            );
            was_behind |= observed < value;
            last = observed;
        }
        assert!(was_behind);
    }

    #[test]
    fn a_write_to_lww_kv_reaches_one_of_two_replicas() {
        let mut store = LastWriteWinsKv::new(rng());
        let create = json!({ "type": "cas", "key": 1, "to": 1, "create_if_not_exists": true });
        assert_eq!(store.handle("n1", &create)["code"], 20);
        store.handle("n1", &write(7));
        let found = (0..1_000).filter(|_| store.handle("n1", &read())["value"] == 7).count();
        assert!((400..600).contains(&found), "{found}");
    }
}
