//! A sequential etcd server that keeps every revision, with the requests and responses of etcd's
//! robustness tests.

use std::collections::{BTreeMap, BTreeSet};

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;
use rashomon_checker::internal::history::event::EventType;
use serde_json::{Value as Json, json};

use crate::scribe::Op;

const COMPACTED: &str = "mvcc: required revision has been compacted";
const FUTURE: &str = "mvcc: required revision is a future revision";

/// For each key: the value, the revision of the last change, the version and the lease.
pub(crate) type Keys = BTreeMap<String, (String, i64, i64, i64)>;

#[derive(Clone, Default)]
pub(crate) struct Server {
    /// The keys at each revision from 2 on.
    revisions: Vec<Keys>,
    leases: BTreeSet<i64>,
    compacted: Option<i64>,
}

pub(crate) fn to_value(json: &Json) -> Value {
    match json {
        Json::Array(items) => Value::list(items.iter().map(to_value)),
        Json::Object(map) => {
            Value::map(map.iter().map(|(key, it)| (Value::text(key), to_value(it))))
        }
        Json::String(text) => Value::text(text),
        Json::Bool(flag) => Value::Bool(*flag),
        _ => json.as_i64().into(),
    }
}

pub(crate) fn int(json: &Json) -> i64 {
    json.as_i64().unwrap_or(0)
}

fn text(json: &Json) -> String {
    json.as_str().unwrap_or("").to_owned()
}

pub(crate) fn list(json: &Json) -> &[Json] {
    json.as_array().map_or(&[], Vec::as_slice)
}

/// Returns whether `op` has a form that the server defines. A version of 0 means that the recording
/// has none.
pub(crate) fn is_covered(op: &Op) -> bool {
    let (request, response) = (op.input.to_string(), op.output.to_string());
    let error =
        crate::collections::support::field(&op.output, "ClientError").and_then(Value::as_text);
    !request.contains(" -1")
        && (op.kind != EventType::Ok || !response.contains(r#""Version" 0"#))
        && error.is_none_or(|it| {
            [COMPACTED, FUTURE].contains(&it) && ["range", "compact"].contains(&op.f)
        })
}

impl Server {
    pub(crate) fn revision(&self) -> i64 {
        self.revisions.len() as i64 + 1
    }

    pub(crate) fn keys_at(&self, revision: i64) -> Keys {
        if revision < 2 { Keys::new() } else { self.revisions[revision as usize - 2].clone() }
    }

    pub(crate) fn request(&self, f: &str, fresh: i64, rng: &mut ChaCha8Rng) -> Value {
        let key = ["a", "b"][rng.random_range(0..2)];
        let (end, limit) = [("", 0), ("c", 0), ("c", 1)][rng.random_range(0..3)];
        let mut range = json!({"Start": key, "End": end, "Limit": limit});
        let revision = rng.random_range(0..=self.revision() + 1);
        let lease = self.leases.first().filter(|_| rng.random()).unwrap_or(&0);
        let put = json!({"Key": key, "Value": {"Value": format!("v{fresh}")}, "LeaseID": lease});
        let put = json!({"Type": "put-operation", "Put": put});
        let delete = json!({"Type": "delete-operation", "Delete": {"Key": key}});
        let get = json!({"Type": "range-operation", "Range": range});
        to_value(&match (f, rng.random_range(0..5)) {
            ("range", _) => {
                range["Revision"] = json!(revision);
                range
            }
            ("txn", 0) => json!({"OperationsOnSuccess": [delete, get]}),
            ("txn", 1 | 2) => json!({
                "Conditions": [{"Key": key, "ExpectedRevision": revision}],
                "OperationsOnSuccess": [put],
                "OperationsOnFailure": [get],
            }),
            ("txn", _) => json!({"OperationsOnSuccess": [put, get]}),
            ("compact", _) => json!({"Revision": revision.max(1)}),
            ("defragment", _) => json!({}),
            _ => json!({"LeaseID": 1}),
        })
    }

    pub(crate) fn execute(&mut self, op: &Op) -> Option<Value> {
        let response = self.respond(op.f, &serde_json::to_value(&op.input).ok()?);
        // Any response but an error acknowledges a compaction or a defragmentation.
        let is_error = crate::collections::support::field(&op.output, "ClientError").is_some();
        let is_echo = op.output == op.input && op.call == 0;
        let is_acknowledged = response == json!({}) && !is_error && !is_echo;
        Some(if is_acknowledged { op.output.clone() } else { to_value(&response) })
    }

    pub(crate) fn respond(&mut self, f: &str, request: &Json) -> Json {
        let (now, at, lease) =
            (self.revision(), int(&request["Revision"]), int(&request["LeaseID"]));
        let rejection = match f {
            "range" | "compact" if at > now => Some(FUTURE),
            "range" if at > 0 && Some(at) < self.compacted => Some(COMPACTED),
            "compact" if Some(at) <= self.compacted => Some(COMPACTED),
            _ => None,
        };
        if let Some(error) = rejection {
            return json!({"ClientError": error});
        }
        let mut keys = self.keys_at(now);
        let mut response = match f {
            "range" => {
                json!({"Range": read(&self.keys_at(if at > 0 { at } else { now }), request)})
            }
            "txn" => json!({"Txn": self.transact(&mut keys, request)}),
            "leasegrant" => {
                self.leases.insert(lease);
                json!({})
            }
            "leaserevoke" => {
                self.leases.remove(&lease);
                keys.retain(|_, it| lease == 0 || it.3 != lease);
                json!({})
            }
            f => {
                self.compacted = if f == "compact" { Some(at) } else { self.compacted };
                return json!({});
            }
        };
        if keys != self.keys_at(now) {
            self.revisions.push(keys);
        }
        response["Revision"] = json!(self.revision());
        response
    }

    /// Returns the watch events of `revision`, in the order of their keys.
    pub(crate) fn events(&self, revision: i64) -> Vec<Json> {
        let (before, after) = (self.keys_at(revision - 1), self.keys_at(revision));
        let keys = BTreeSet::from_iter(before.keys().chain(after.keys()));
        let changed = keys.into_iter().filter(|key| before.get(*key) != after.get(*key));
        let event = |key: &String| {
            let mut event = json!({"Type": "delete-operation", "Key": key, "Revision": revision});
            if let Some((value, ..)) = after.get(key) {
                event["Type"] = json!("put-operation");
                event["Value"] = json!({"Value": value});
                event["IsCreate"] = json!(!before.contains_key(key));
            }
            if let Some((value, revision, version, _)) = before.get(key) {
                event["PrevValue"] =
                    json!({"Value": {"Value": value}, "ModRevision": revision, "Version": version});
            }
            event
        };
        changed.map(event).collect()
    }

    fn transact(&self, keys: &mut Keys, request: &Json) -> Json {
        let has_failed = list(&request["Conditions"]).iter().any(|it| {
            keys.get(&text(&it["Key"])).map_or(0, |it| it.1) != int(&it["ExpectedRevision"])
        });
        let steps =
            &request[if has_failed { "OperationsOnFailure" } else { "OperationsOnSuccess" }];
        let results = list(steps).iter().map(|step| match step["Type"].as_str() {
            Some("range-operation") => read(keys, &step["Range"]),
            Some("delete-operation") if keys.remove(&text(&step["Delete"]["Key"])).is_some() => {
                json!({"Deleted": 1})
            }
            Some("put-operation") => {
                let (put, key) = (&step["Put"], text(&step["Put"]["Key"]));
                let (version, lease) = (keys.get(&key).map_or(0, |it| it.2), int(&put["LeaseID"]));
                if lease == 0 || self.leases.contains(&lease) {
                    keys.insert(
                        key,
                        (text(&put["Value"]["Value"]), self.revision() + 1, version + 1, lease),
                    );
                }
                json!({})
            }
            _ => json!({}),
        });
        json!({"Failure": has_failed, "Results": Vec::from_iter(results)})
    }
}

fn read(keys: &Keys, range: &Json) -> Json {
    let (start, end, limit) = (text(&range["Start"]), text(&range["End"]), int(&range["Limit"]));
    let is_inside =
        |key: &String| if end.is_empty() { *key == start } else { (&start..&end).contains(&key) };
    let found = Vec::from_iter(keys.iter().filter(|(key, _)| is_inside(key)).map(|(key, it)| {
        json!({"Key": key, "Value": {"Value": it.0}, "ModRevision": it.1, "Version": it.2})
    }));
    let shown = if limit > 0 { found.len().min(limit as usize) } else { found.len() };
    // Go omits empty fields, and the checker treats them as absent.
    if found.is_empty() { json!({}) } else { json!({"KVs": found[..shown], "Count": found.len()}) }
}
