//! Tests of the model on recordings in the form that etcd's tests write.

use rand::{Rng, RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value as Json, json};

use super::*;
use crate::engines::options::Options;
use crate::history::operation::History;
use crate::history::read::read_bytes;
use crate::linearizability::check;
use crate::linearizability::verdict::Verdict;
use crate::model::built_in::Model;

fn random_request(rng: &mut impl Rng, number: i64) -> Request {
    let key: Arc<str> = format!("key{}", rng.random_range(0..3)).into();
    let range = |end: &str| KeyRange {
        start: if end.is_empty() { Arc::clone(&key) } else { "key".into() },
        end: end.into(),
        limit: 0,
        keys_only: false,
    };
    let value = Value::text(number.to_string());
    let put = || TxnOperation::Put { key: Arc::clone(&key), value: value.clone(), lease: 0 };
    let txn = |then| Request::Txn { conditions: Vec::new(), then, otherwise: Vec::new() };
    match rng.random_range(0..6) {
        0 => Request::Range(range("kez"), 0),
        1 | 2 => Request::Range(range(""), 0),
        3 => txn(vec![TxnOperation::Delete(key)]),
        4 => txn(vec![put()]),
        _ => Request::Txn {
            conditions: vec![TxnCondition {
                key: Arc::clone(&key),
                revision: rng.random_range(0..6),
                version: 0,
            }],
            then: vec![put(), TxnOperation::Range(range(""))],
            otherwise: vec![TxnOperation::Range(range(""))],
        },
    }
}

/// Serialises `request` as Go does.
fn request_json(request: &Request) -> Json {
    let range = |KeyRange { start, end, limit, .. }: &KeyRange| json!({"Start": **start, "End": **end, "Limit": limit});
    let step = |step: &TxnOperation| match step {
        TxnOperation::Range(it) => json!({"Type": "range-operation", "Range": range(it)}),
        TxnOperation::Put { key, value, lease } => {
            let put = json!({"Key": **key, "Value": {"Value": value.name(), "Hash": 0}, "LeaseID": lease});
            json!({"Type": "put-operation", "Put": put})
        }
        TxnOperation::Delete(key) => {
            json!({"Type": "delete-operation", "Delete": {"Key": **key}})
        }
    };
    let steps = |steps: &[TxnOperation]| steps.iter().map(step).collect::<Vec<Json>>();
    let (kind, range, txn) = match request {
        Request::Range(it, _) => ("range", range(it), Json::Null),
        Request::Txn { conditions, then, otherwise } => {
            let condition =
                |it: &TxnCondition| json!({"Key": *it.key, "ExpectedRevision": it.revision});
            let conditions: Vec<Json> = conditions.iter().map(condition).collect();
            let txn = json!({
                "Conditions": conditions,
                "OperationsOnSuccess": steps(then),
                "OperationsOnFailure": steps(otherwise),
            });
            ("txn", Json::Null, txn)
        }
        _ => unreachable!("leases are never generated"),
    };
    json!({"Type": kind, "LeaseGrant": null, "Defragment": null, "Range": range, "Txn": txn})
}

fn response_json(response: &Response, request: &Request) -> Json {
    let body = response.body.clone().unwrap_or_default();
    let result = |result: &TxnOperationResult| {
        let stored = |(key, VersionedValue { value, revision, version }): &KeyValue| {
            let value = json!({"Value": value.name()});
            json!({"Key": **key, "Value": value, "ModRevision": revision, "Version": version})
        };
        let keys: Vec<Json> = result.keys.iter().map(stored).collect();
        json!({"KVs": keys, "Count": result.count, "Deleted": result.deleted})
    };
    let results: Vec<Json> = body.results.iter().map(result).collect();
    match request {
        Request::Range(..) => {
            json!({"Range": results[0], "Txn": null, "Revision": response.revision})
        }
        _ => {
            json!({"Txn": {"Failure": body.has_failed, "Results": results}, "Revision": response.revision})
        }
    }
}

/// Generates the `operations.json` of a correct server, with some requests timing out.
fn generate_recording(seed: u64) -> Vec<Json> {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let mut server = EtcdSpecification::default().init();
    let mut line = |number: i64| {
        // Operations take effect 100 time units apart, with three or four in flight at a time.
        let at = 1_000 + 100 * number;
        let (call, ret) = (at - rng.random_range(1..200), at + rng.random_range(1..200));
        let request = random_request(&mut rng, number);
        let is_lost = rng.random_ratio(1, 10);
        let mut output_json = json!({"Error": "timed out", "Revision": 0});
        if !is_lost || rng.random() {
            let response = server.execute_request(&request, &mut Vec::new());
            output_json = if is_lost { output_json } else { response_json(&response, &request) };
        }
        let input_json = request_json(&request);
        json!({"ClientId": number % 7, "Input": input_json, "Call": call, "Output": output_json, "Return": ret})
    };
    (0..60).map(&mut line).collect()
}

fn check_lines(lines: &[Json]) -> Verdict {
    let text: String = lines.iter().map(|line| format!("{line}\n")).collect();
    let recording = read_bytes(text.as_bytes(), "operations.json", None).expect("operations");
    let history = History::from_events(&recording.events).expect("a history");
    assert_eq!(Model::suggest(&history), Some(Model::Etcd));
    check(&history, &Model::Etcd, &Options::default()).expect("requests")
}

/// Puts create the revisions 2 to 5, each with its revision as the value. Every revision is then
/// read with every result, after every compaction.
#[test]
fn a_read_at_a_revision_has_exactly_one_legal_result() {
    let line = |time: i64, input: Json, output: Json| json!({"ClientId": 0, "Input": input, "Call": 10 * time, "Output": output, "Return": 10 * time + 5});
    let range = KeyRange { start: "k".into(), end: "".into(), limit: 0, keys_only: false };
    let put = |at: i64| {
        let then = vec![TxnOperation::Put {
            key: "k".into(),
            value: Value::text(at.to_string()),
            lease: 0,
        }];
        let request = Request::Txn { conditions: Vec::new(), then, otherwise: Vec::new() };
        line(at, request_json(&request), json!({"Txn": {"Results": [{}]}, "Revision": at}))
    };
    let found = |at: i64| {
        let keys = (at > 1)
            .then(|| json!([{"Key": "k", "Value": {"Value": at.to_string()}, "ModRevision": at}]));
        json!({"Range": {"KVs": keys, "Count": i64::from(at > 1)}, "Revision": 5})
    };
    let error = |why: &str| json!({"ClientError": format!("mvcc: required revision {why}")});
    let (compacted, future) = (error("has been compacted"), error("is a future revision"));
    for (compaction, at) in (1..=5).flat_map(|one| (1..=6).map(move |other| (one, other))) {
        let compact = json!({"Type": "compact", "Compact": {"Revision": compaction}});
        let mut read = request_json(&Request::Range(range.clone(), at));
        read["Range"]["Revision"] = json!(at);
        let right = match at {
            6 => future.clone(),
            _ if at < compaction => compacted.clone(),
            _ => found(at),
        };
        for output in (1..=5).map(found).chain([compacted.clone(), future.clone()]) {
            let mut lines = Vec::from_iter((2..=5).map(put));
            lines.push(line(6, compact.clone(), json!({"Compact": {}, "Revision": -1})));
            lines.push(line(7, read.clone(), output.clone()));
            let is_valid = matches!(check_lines(&lines), Verdict::Valid(_));
            assert_eq!(is_valid, output == right, "{compaction}, {at}, {output}");
        }
    }
}

#[test]
fn robustness_test_recordings_are_checked() {
    for seed in 0..50 {
        let mut lines = generate_recording(seed);
        let verdict = check_lines(&lines);
        assert!(matches!(verdict, Verdict::Valid(_)), "seed {seed}: {verdict:?}");
        // Append a stale read: a copy of an early read, moved to the end.
        let is_read =
            |line: &&Json| line["Input"]["Type"] == "range" && line["Output"]["Revision"] != 0;
        let mut stale = lines[..30].iter().find(is_read).expect("a read").clone();
        (stale["Call"], stale["Return"], stale["ClientId"]) =
            (json!(90_000), json!(90_001), json!(9));
        lines.push(stale);
        let verdict = check_lines(&lines);
        let Verdict::Invalid(why) = verdict else { panic!("seed {seed}: {verdict:?}") };
        assert!(why.legal.iter().all(|legal| legal.starts_with("revision")), "{:?}", why.legal);
    }
}
