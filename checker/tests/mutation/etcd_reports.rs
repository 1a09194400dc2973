//! Generates report directories of etcd's robustness tests, and compares their verdicts with a search
//! that tries every order of the requests.

use std::collections::BTreeMap;
use std::fs;

use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::internal::explain::Explanation;
use rashomon_checker::internal::history::operation::OpId;
use rashomon_checker::internal::model::problem::Engine;
use rashomon_checker::internal::verdict::guarantees::{Status, first_violated};
use rashomon_checker::internal::verdict::input::detect::ModelChoice;
use rashomon_checker::verdict::{Limit, Report};
use rashomon_checker::{Options, Spec, VerdictKind};
use serde_json::{Value as Json, json};

use crate::mutation::etcd::{Server, int, list};
use crate::thorough::cases;

#[derive(Clone, Copy, Debug)]
struct Shape {
    requests: usize,
    /// Roughly how many requests are in flight.
    clients: usize,
    keys: usize,
    values: usize,
    /// How many requests in a row choose among the same two leases.
    lease_period: usize,
    timeouts: f64,
}

struct Request {
    /// The name of the request's field in etcd's recording.
    kind: &'static str,
    input: Json,
    /// The response, or null after a timeout.
    output: Json,
    call: usize,
    ret: usize,
}

struct Watch {
    /// The watched key, or the empty prefix.
    key: String,
    from: i64,
    events: Vec<Json>,
    /// The revision of a final progress notification, or 0.
    progress: i64,
}

struct Run {
    requests: Vec<Request>,
    watches: Vec<Watch>,
}

fn key_name(number: usize) -> String {
    format!("k{number:03}")
}

fn random_request(
    shape: Shape,
    number: usize,
    server: &Server,
    rng: &mut ChaCha8Rng,
) -> (&'static str, Json) {
    let first = rng.random_range(0..shape.keys);
    // The server sends the events of a revision in the order of their keys.
    let (key, later) = (key_name(first), key_name(rng.random_range(first + 1..=shape.keys)));
    let lease = 1 + number / shape.lease_period + rng.random_range(0..2);
    let value = json!({"Value": format!("v{}", number % shape.values)});
    let put = |key: &str, lease: usize| json!({"Type": "put-operation", "Put": {"Key": key, "Value": value, "LeaseID": lease}});
    let delete = |key: &str| json!({"Type": "delete-operation", "Delete": {"Key": key}});
    let get = json!({"Type": "range-operation", "Range": {"Start": key}});
    let txn = |steps: &[Json]| ("Txn", json!({"OperationsOnSuccess": steps}));
    let revision = (server.revision() + 1 - rng.random_range(0..4)).max(1);
    match rng.random_range(0..20) {
        0..3 => txn(&[put(&key, 0)]),
        3 => txn(&[delete(&key)]),
        4 => txn(&[get, put(&key, 0), delete(&later)]),
        5 => txn(&[put(&key, lease), put(&later, 0), get]),
        6 | 7 => txn(&[put(&key, lease)]),
        8 => {
            let expected = server.keys_at(revision - 1).get(&key).map_or(0, |stored| stored.1);
            let (kind, mut request) = txn(&[put(&key, 0)]);
            request["Conditions"] = json!([{"Key": key, "ExpectedRevision": expected}]);
            request["OperationsOnFailure"] = json!([if rng.random() { get } else { delete(&key) }]);
            (kind, request)
        }
        9..12 => ("LeaseGrant", json!({"LeaseID": lease})),
        12 | 13 => ("LeaseRevoke", json!({"LeaseID": lease})),
        14 => ("Compact", json!({"Revision": revision})),
        15 => ("Range", json!({"Start": key, "Revision": revision})),
        16 => ("Range", json!({"Start": "k", "End": "l", "Limit": rng.random_range(0..2)})),
        _ => ("Range", json!({"Start": key})),
    }
}

/// Returns the events that `watch` must receive from `server`, up to the revision `to`.
fn expected_events(server: &Server, watch: &Watch, to: i64) -> Vec<Json> {
    let events = (watch.from..=to).flat_map(|revision| server.events(revision));
    events.filter(|event| watch.key.is_empty() || event["Key"] == watch.key).collect()
}

/// Generates a run of a correct server.
fn generate(shape: Shape, watches: usize, rng: &mut ChaCha8Rng) -> Run {
    let (mut server, mut requests) = (Server::default(), Vec::new());
    for number in 0..shape.requests {
        let (kind, input) = random_request(shape, number, &server, rng);
        let has_timed_out = kind != "Range" && rng.random_bool(shape.timeouts);
        let takes_effect = !has_timed_out || rng.random_bool(0.6);
        let output = takes_effect.then(|| server.respond(&kind.to_lowercase(), &input));
        let output = output.filter(|_| !has_timed_out).unwrap_or_default();
        // Invocations are even and completions odd, so that they never tie.
        let (now, reach) = (10 * (number + shape.clients), 5 * shape.clients);
        let call = now - 2 * rng.random_range(0..reach);
        let ret = now + 2 * rng.random_range(0..reach) + 1;
        requests.push(Request { kind, input, output, call, ret });
    }
    let watch = |_| {
        let key = if rng.random() { key_name(0) } else { String::new() };
        let from = rng.random_range(1..=server.revision() / 2 + 1);
        let to = rng.random_range(from..=server.revision() + 2).min(server.revision());
        let progress = if rng.random() { to } else { 0 };
        let watch = Watch { key, from, events: Vec::new(), progress };
        Watch { events: expected_events(&server, &watch, to), ..watch }
    };
    Run { requests, watches: (0..watches).map(watch).collect() }
}

/// Appends the integers in `json` to `found`.
fn integers<'a>(json: &'a mut Json, found: &mut Vec<&'a mut Json>) {
    match json {
        Json::Array(items) => items.iter_mut().for_each(|item| integers(item, found)),
        Json::Object(fields) => fields.values_mut().for_each(|field| integers(field, found)),
        number @ Json::Number(_) => found.push(number),
        _ => {}
    }
}

fn increment_an_integer(json: &mut Json, rng: &mut ChaCha8Rng) {
    let mut found = Vec::new();
    integers(json, &mut found);
    if !found.is_empty() {
        let number = found.swap_remove(rng.random_range(0..found.len()));
        *number = json!(int(number) + 1);
    }
}

fn mutate_requests(requests: &mut Vec<Request>, rng: &mut ChaCha8Rng) {
    let [one, other] = [(); 2].map(|()| rng.random_range(0..requests.len()));
    match rng.random_range(0..4) {
        0 => drop(requests.remove(one)),
        1 => (requests[one].call, requests[one].ret) = (requests[other].call, requests[other].ret),
        2 if requests[one].kind == requests[other].kind && requests[one].kind != "Txn" => {
            requests[one].input = requests[other].input.clone();
        }
        _ => increment_an_integer(&mut requests[one].output, rng),
    }
}

fn mutate_watch(watch: &mut Watch, rng: &mut ChaCha8Rng) {
    if watch.events.is_empty() {
        watch.progress += 1;
        return;
    }
    let at = rng.random_range(0..watch.events.len());
    let (event, is_put) = (watch.events[at].clone(), watch.events[at]["Value"].is_object());
    match rng.random_range(0..8) {
        0 | 1 => drop(watch.events.remove(at)),
        2 if is_put => watch.events[at]["IsCreate"] = json!(event["IsCreate"] == false),
        3 if is_put => watch.events[at]["Value"]["Value"] = json!("v1"),
        4 if at > 0 => watch.events.swap(at - 1, at),
        5 if watch.progress > 0 => watch.progress += 1,
        6 => watch.events[at]["Key"] = json!(key_name(rng.random_range(0..3))),
        _ => increment_an_integer(&mut watch.events[at], rng),
    }
}

/// Returns whether some order of the `remaining` requests explains them and the `watches`.
fn has_order(server: &Server, remaining: &[&Request], watches: &[Watch]) -> bool {
    let is_explained = |watch: &Watch| {
        let revisions = watch.events.iter().map(|event| int(&event["Revision"]));
        let to = revisions.fold(watch.progress, i64::max);
        to <= server.revision() && watch.events == expected_events(server, watch, to)
    };
    let acknowledged = remaining.iter().filter(|request| !request.output.is_null());
    let deadline = acknowledged.map(|request| request.ret).min();
    if deadline.is_none() && watches.iter().all(is_explained) {
        return true;
    }
    remaining.iter().enumerate().any(|(at, request)| {
        if deadline.is_some_and(|deadline| deadline < request.call) {
            return false;
        }
        let mut next = server.clone();
        let output = next.respond(&request.kind.to_lowercase(), &request.input);
        (request.output.is_null() || request.output == output)
            && has_order(&next, &[&remaining[..at], &remaining[at + 1..]].concat(), watches)
    })
}

/// Writes `run` as etcd's tests do, and checks that directory.
fn check(run: &Run, limits: Options) -> Report {
    let operation = |(client, request): (usize, &Request)| {
        let mut input = json!({"Type": request.kind, "LeaseGrant": null, "Defragment": null});
        input[request.kind] = request.input.clone();
        let timeout = json!({"Error": "context deadline exceeded"});
        let output = if request.output.is_null() { &timeout } else { &request.output };
        let (call, ret) = (request.call, request.ret);
        json!({
            "ClientId": client, "Input": input, "Call": call, "Output": output, "Return": ret,
            "Metadata": output,
        })
    };
    let watch = |watch: &Watch| {
        let request =
            json!({"Key": watch.key, "Revision": watch.from, "WithPrefix": watch.key.is_empty()});
        let progress = json!({"IsProgressNotify": watch.progress > 0, "Revision": watch.progress});
        json!({"Request": request, "Responses": [{"Events": watch.events}, progress]})
    };
    let directory = tempfile::tempdir().expect("a directory");
    let client = directory.path().join("client-1");
    fs::create_dir(&client).expect("a directory");
    for (name, records) in [
        ("operations.json", Vec::from_iter(run.requests.iter().enumerate().map(operation))),
        ("watch.json", run.watches.iter().map(watch).collect()),
    ] {
        if !records.is_empty() {
            let text: String = records.iter().map(|record| record.to_string() + "\n").collect();
            fs::write(client.join(name), text).expect("a file");
        }
    }
    let spec = Spec::new().model("etcd".parse::<ModelChoice>().expect("a model"));
    spec.limits(limits).certify(true).check_file(directory.path()).expect("a report")
}

fn without_explanation() -> Options {
    Options { explanation_limit: Limit::Steps(0), ..Options::default() }
}

#[test]
#[ignore = "gate"]
fn small_reports_get_the_verdict_of_a_brute_force_search() {
    let mut counts = BTreeMap::<String, u64>::new();
    let seeds = if rashomon_prerequisite::IS_SLOW_TIER { 10_000 } else { 180 };
    for seed in 0..seeds {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let shape = Shape {
            requests: rng.random_range(5..=10),
            clients: rng.random_range(1..=3),
            keys: rng.random_range(1..=2),
            values: *[2, 100].choose(rng).expect("a number"),
            lease_period: 100,
            timeouts: 0.25,
        };
        let mut run = generate(shape, rng.random_range(1..=2), rng);
        match rng.random_range(0..6) {
            0 => {}
            1 | 2 => mutate_requests(&mut run.requests, rng),
            _ => mutate_watch(&mut run.watches[0], rng),
        }
        let requests = Vec::from_iter(&run.requests);
        let is_valid = has_order(&Server::default(), &requests, &run.watches);
        let report = check(&run, without_explanation());
        let violated = first_violated(&report.guarantees);
        assert_eq!(violated.is_none(), is_valid, "seed {seed}: {}", report.why());
        assert!(report.engines.keys().eq([&Engine::Elements]), "seed {seed}");
        for row in &report.guarantees {
            let needs_an_order = row.guarantee == "nothing-skipped" && row.tested != Some(0);
            if report.counterexample.is_some() && needs_an_order {
                assert_ne!(row.verdict, Status::Held, "seed {seed}");
            }
            assert!(!is_valid || row.verdict == Status::Held, "seed {seed}: {row:?}");
        }
        *counts.entry(violated.map_or("none", |row| &row.guarantee).to_owned()).or_default() += 1;
    }
    for name in [
        "none",
        "linearizable",
        "nothing-skipped",
        "no-events-from-nowhere",
        "right-previous-values",
    ] {
        assert!(counts.get(name) >= Some(&(seeds / 50)), "{name}: {counts:?}");
    }
}

/// These runs are too long for the brute-force search, but have room for long backjumps.
#[test]
#[ignore = "gate"]
fn the_search_by_revisions_agrees_with_the_general_search() {
    let mut violations = 0;
    for seed in 0..cases(1_250) {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let (clients, keys) = (rng.random_range(1..=3), rng.random_range(1..=4));
        let shape =
            Shape { requests: 30, clients, keys, values: 100, lease_period: 15, timeouts: 0.25 };
        let mut run = generate(shape, 0, rng);
        mutate_requests(&mut run.requests, rng);
        let [own, general] = [Engine::Elements, Engine::General].map(|engine| {
            check(&run, Options { engine: Some(engine), ..without_explanation() }).verdict()
        });
        assert_eq!(own, general, "seed {seed}");
        violations += u64::from(own == VerdictKind::Violation);
    }
    assert!((cases(250)..cases(1_000)).contains(&violations), "{violations}");
}

#[test]
#[ignore = "gate"]
fn long_reports_with_timeouts_take_few_steps_per_request() {
    let requests = 500 + cases(4_000) as usize;
    let limits = Options { limit: Limit::Steps(75 * requests as u64), ..without_explanation() };
    for (clients, keys, values) in [(5, 1, 3), (50, 10, requests), (5, 40, requests)] {
        let shape = Shape { requests, clients, keys, values, lease_period: 20, timeouts: 0.1 };
        let mut run = generate(shape, 2, &mut ChaCha8Rng::seed_from_u64(1));
        let report = check(&run, limits);
        assert_eq!(report.verdict(), VerdictKind::Valid, "{shape:?}: {}", report.why());
        assert!(report.warnings.is_empty(), "{:?}", report.warnings);

        let has_keys = |read: &&mut Request| !list(&read.output["Range"]["KVs"]).is_empty();
        let read = run.requests.iter_mut().rfind(has_keys).expect("a read");
        read.output["Range"]["KVs"][0]["Value"]["Value"] = json!("never written");
        let (call, report) = (read.call, check(&run, limits));
        let found = report.counterexample.as_ref().unwrap_or_else(|| panic!("{}", report.why()));
        let stuck = report.history.operation(found.explanation.operation);
        assert_eq!(run.requests[stuck.process() as usize].call, call, "{shape:?}");
    }
}

/// The run is valid without the wrong response, so a counterexample without it would prove nothing.
#[test]
#[ignore = "gate"]
fn a_long_report_has_a_short_counterexample_with_the_wrong_response() {
    let limits = Options { explanation_limit: Limit::Steps(20_000), ..Options::default() };
    let (mut violations, mut short) = (0, 0);
    for seed in 0..cases(600) {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let (clients, keys) = (rng.random_range(1..=5), rng.random_range(1..=4));
        let shape =
            Shape { requests: 90, clients, keys, values: 100, lease_period: 30, timeouts: 0.1 };
        let mut run = generate(shape, 0, rng);
        let wrong = rng.random_range(70..shape.requests);
        increment_an_integer(&mut run.requests[wrong].output, rng);
        let report = check(&run, limits);
        let Some(found) = &report.counterexample else { continue };
        let Explanation { minimal, start, order, .. } = &found.explanation;
        violations += 1;
        if minimal.len() <= 10 && start.is_none() {
            let is_wrong = |id: &OpId| report.history.operation(*id).process() as usize == wrong;
            assert!(minimal.iter().any(is_wrong), "seed {seed}: {minimal:?}");
            assert_eq!(*order, [], "seed {seed}");
            short += 1;
        }
    }
    // Many requests use leases, whose violations often need the search.
    assert!(violations > cases(300) && 3 * short > violations, "{short} of {violations}");
}

fn acknowledged(time: usize, kind: &'static str, input: Json, server: &mut Server) -> Request {
    let output = server.respond(&kind.to_lowercase(), &input);
    Request { kind, input, output, call: 2 * time, ret: 2 * time + 1 }
}

fn put_all(keys: &[&str]) -> Json {
    let put = |key| json!({"Type": "put-operation", "Put": {"Key": key, "Value": {"Value": "v"}}});
    json!({"OperationsOnSuccess": Vec::from_iter(keys.iter().map(put))})
}

#[test]
fn a_range_that_ends_at_a_zero_byte_has_no_end() {
    let server = &mut Server::default();
    let put = acknowledged(0, "Txn", put_all(&["a", "b", "c"]), server);
    let mut read = acknowledged(1, "Range", json!({"Start": "b", "End": "z"}), server);
    read.input["End"] = json!("\0");
    let run = Run { requests: vec![put, read], watches: Vec::new() };
    assert_eq!(check(&run, without_explanation()).verdict(), VerdictKind::Valid);
}

#[test]
fn properties_that_need_the_model_do_not_hold_without_it() {
    for is_linearizable in [true, false] {
        let server = &mut Server::default();
        let put = acknowledged(0, "Txn", put_all(&["a", "b"]), server);
        let mut read = acknowledged(1, "Range", json!({"Start": "a"}), server);
        read.output["Revision"] = json!(if is_linearizable { 2 } else { 1 });
        // No request creates the revision 3.
        let watch = Watch { key: String::new(), from: 1, events: server.events(2), progress: 3 };
        let run = Run { requests: vec![put, read], watches: vec![watch] };
        let report = check(&run, without_explanation());
        for name in ["nothing-skipped", "right-previous-values", "in-order"] {
            let row = report.guarantees.iter().find(|row| row.guarantee == name).expect("a row");
            assert_eq!(row.verdict, Status::Unknown, "{row:?}");
        }
    }
}

/// Early reports have neither `WithPrevKV` nor `IsCreate`. Current ones omit a false `IsCreate`.
#[test]
fn a_missing_is_create_is_false_only_in_current_reports() {
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("watch.json");
    let deletion = json!({"Type": "delete-operation", "Key": "k", "Value": {}, "Revision": 3});
    let put = json!({"Type": "put-operation", "Key": "k", "Value": {"Value": "v"}, "Revision": 4});
    for (field, expected) in [("WithPrevKV", Some("right-previous-values")), ("Other", None)] {
        let request = json!({"Key": "k", "Revision": 0, "WithPrefix": false, field: false});
        let watch = json!({"Request": request, "Responses": [{"Events": [deletion, put]}]});
        fs::write(&file, format!("{watch:#}\n")).expect("a file");
        let report = Spec::new().check_file(&file).expect("a report");
        assert_eq!(first_violated(&report.guarantees).map(|row| &*row.guarantee), expected);
    }
}
