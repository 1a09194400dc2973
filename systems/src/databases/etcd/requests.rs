//! Rewrites requests to etcd's key-value API into random equivalent ones, for `requests=varied`.
//!
//! A request gets options that do not change its result, and may be nested in transactions, whose
//! other requests use keys that no workload reads or watches.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use rashomon_harness::embedded::Attempt;
use serde_json::{Value as Json, json};

use super::OperationAttempt;
use super::race::scratch_key;
use super::watch::{ALL_KEYS, revision};
use crate::settings::stress_settings;

/// The path of each kind of request, and its name in a transaction.
const KINDS: [(&str, &str); 4] = [
    ("kv/range", "range"),
    ("kv/put", "put"),
    ("kv/deleterange", "delete_range"),
    ("kv/txn", "txn"),
];

impl OperationAttempt<'_> {
    /// Sends a request that is equivalent to `body`, and returns the response as if to `body`.
    pub(super) async fn request_varied(&self, path: &str, mut body: Json) -> Result<Json, Attempt> {
        let Some(&(_, mut kind)) = KINDS.iter().find(|it| it.0 == path) else {
            return self.request_exactly(path, body).await;
        };
        let (mut rng, mut path, mut pointer) = (stress_settings::rng(), path, String::new());
        let scanned = (kind == "range" && rng.random_bool(0.3)).then(|| body["key"].clone());
        if kind == "range" && rng.random_bool(0.2) {
            // A read of the revision that was current during the operation is as good as any other.
            let mut count = body.clone();
            count["count_only"] = true.into();
            body["revision"] = revision(&self.request_exactly(path, count).await?)?.into();
        }
        match scanned {
            Some(_) => scan(&mut body, &mut rng),
            None => add_options(kind, &mut body, &mut rng),
        }
        // A historical read is never nested, because its compaction would fail a transaction that
        // has already been logged.
        for depth in 0..if body["revision"].is_null() { rng.random_range(0..3) } else { 0 } {
            let position;
            (body, position) = nest(kind, &body, depth, &mut rng);
            pointer = format!("/responses/{position}/response_{kind}{pointer}");
            (kind, path) = ("txn", "kv/txn");
        }
        let response = self.request_exactly(path, body).await?;
        let Some(mut inner) = response.pointer(&pointer).filter(|it| it.is_object()).cloned()
        else {
            return Err(Attempt::Unsure(format!("the response lacks {pointer}: {response}")));
        };
        inner["header"] = response["header"].clone();
        if let (Some(key), Some(found)) = (scanned, inner["kvs"].as_array_mut()) {
            found.retain(|entry| entry["key"] == key);
        }
        Ok(inner)
    }
}

/// Returns the key that directly follows `key`. Both are in Base64.
fn successor(key: &Json) -> Json {
    let key = STANDARD.decode(key.as_str().unwrap_or_default()).unwrap_or_default();
    STANDARD.encode([&key[..], &[0]].concat()).into()
}

/// Turns the read of a key into one page of a scan that starts at that key, in either direction.
fn scan(range: &mut Json, rng: &mut ChaCha8Rng) {
    range["limit"] = rng.random_range(1..5).into();
    if rng.random() {
        range["range_end"] = ALL_KEYS.into();
    } else {
        range["range_end"] = successor(&range["key"]);
        (range["key"], range["sort_order"]) = (ALL_KEYS.into(), "DESCEND".into());
    }
}

/// Adds options that do not change the result of `request`, or of the requests in it.
fn add_options(kind: &str, request: &mut Json, rng: &mut ChaCha8Rng) {
    let own_range = ("range_end", successor(&request["key"]));
    let options = match kind {
        "range" => vec![
            own_range,
            ("limit", json!(1)),
            ("sort_order", json!(["ASCEND", "DESCEND"].choose(rng))),
            ("sort_target", json!(["VERSION", "CREATE", "MOD", "VALUE"].choose(rng))),
            ("min_mod_revision", json!(1)),
            ("max_create_revision", json!(i32::MAX)),
        ],
        "put" => vec![("prev_kv", json!(true))],
        "delete_range" => vec![own_range, ("prev_kv", json!(true))],
        "compare" => vec![own_range],
        _ => Vec::new(),
    };
    for (name, value) in options.into_iter().filter(|_| rng.random_bool(0.4)) {
        request[name] = value;
    }
    for list in ["compare", "success", "failure"] {
        for part in request.get_mut(list).and_then(Json::as_array_mut).into_iter().flatten() {
            match KINDS.iter().find(|(_, kind)| part.get(format!("request_{kind}")).is_some()) {
                Some((_, kind)) => add_options(kind, &mut part[format!("request_{kind}")], rng),
                None => add_options("compare", part, rng),
            }
        }
    }
}

/// Returns a transaction that always performs `request`, and the position of its response. Each
/// `depth` has its own scratch keys, because a transaction must not write a key twice.
fn nest(kind: &str, request: &Json, depth: u64, rng: &mut ChaCha8Rng) -> (Json, usize) {
    let other = |number: u64| {
        let key = scratch_key(&format!("txn/{depth}/{number}"));
        match rng.random_range(0..3) {
            0 => json!({ "request_put": { "key": key, "value": key } }),
            1 => json!({ "request_delete_range": { "key": key } }),
            _ => json!({ "request_range": { "key": key } }),
        }
    };
    let mut requests: Vec<Json> = (0..3).map(other).collect();
    requests.truncate(rng.random_range(0..=3));
    let position = rng.random_range(0..=requests.len());
    requests.insert(position, json!({ format!("request_{kind}"): request }));
    // No key has a negative version.
    let (result, branch) = if rng.random() { ("GREATER", "success") } else { ("LESS", "failure") };
    let compare = json!({ "key": scratch_key("txn/0/0"), "target": "VERSION", "result": result, "version": -1 });
    (json!({ "compare": [compare], branch: requests }), position)
}
