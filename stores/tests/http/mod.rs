//! Tests of the client-facing HTTP API on live clusters of one and three nodes.

mod cluster;
mod snapshots;

use std::time::{Duration, Instant};

use rashomon_stores::internal::kv::transaction::STEPS_MAX;
use rashomon_stores::internal::node::config::Snapshots;
use rashomon_stores::internal::node::faults::NodeFault;
use rashomon_stores::internal::node::server::{
    CLIENT_MAX, CONTEXT_HEADER, DEPTH_MAX, KEY_MAX, SEQUENCE_HEADER, SESSION_HEADER, TO_HEADER,
    VALUE_MAX, addressee,
};
use rashomon_stores::internal::node::storage::StorageError;
use rashomon_stores::node::{Node, NodeError};
use rashomon_stores::replica::NodeId;
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};

use cluster::{Cluster, TIMEOUT};

const N1: NodeId = NodeId(1);

/// Sends a request to a node and expects 200 with this body.
async fn expect_ok(cluster: &Cluster, at: NodeId, call: (Method, &str, Value), expected: Value) {
    let (method, path, body) = call;
    let request = cluster.request(at, method.clone(), path);
    let request = if body.is_null() { request } else { request.json(&body) };
    let (status, response_body) = cluster.send(request).await;
    assert_eq!((status, response_body), (StatusCode::OK, expected), "{method} {path} {body}");
}

#[tokio::test]
async fn one_node_serves_every_operation() {
    let cluster = Cluster::start(1).await;
    assert_eq!(cluster.leader().await, N1);
    let (get, put, post, delete) = (Method::GET, Method::PUT, Method::POST, Method::DELETE);
    let steps = [
        (get.clone(), "/kv/x", Value::Null, json!({"value": null})),
        (put.clone(), "/kv/x", json!({"value": 1}), json!({})),
        (get.clone(), "/kv/x", Value::Null, json!({"value": 1})),
        (post.clone(), "/kv/x/cas", json!({"expected": 1, "new": "a"}), json!({"applied": true})),
        (
            post.clone(),
            "/kv/x/cas",
            json!({"expected": 1, "new": 2}),
            json!({"applied": false, "current": "a"}),
        ),
        (post.clone(), "/kv/x/append", json!({"value": "b"}), json!({})),
        (get.clone(), "/kv/x", Value::Null, json!({"value": "ab"})),
        (delete.clone(), "/kv/x", Value::Null, json!({})),
        (get.clone(), "/kv/x", Value::Null, json!({"value": null})),
        (post.clone(), "/kv/x/cas", json!({"expected": null, "new": 3}), json!({"applied": true})),
        (post.clone(), "/kv/list/append", json!({"value": 1}), json!({})),
        (post.clone(), "/kv/list/append", json!({"value": [2]}), json!({})),
        (post.clone(), "/kv/set/add", json!({"value": 2}), json!({})),
        (post.clone(), "/kv/set/add", json!({"value": 1}), json!({})),
        (post.clone(), "/kv/set/add", json!({"value": 2}), json!({})),
        (get.clone(), "/kv/set", Value::Null, json!({"value": [1, 2]})),
        (post.clone(), "/kv/sum/increment", json!({"by": 5}), json!({})),
        (post, "/kv/sum/increment", json!({"by": -7}), json!({})),
        (get.clone(), "/kv/sum", Value::Null, json!({"value": -2})),
        (get.clone(), "/kv/list", Value::Null, json!({"value": [1, [2]]})),
        (put, "/kv/a%2Fb%20%C3%A9", json!({"value": "slash"}), json!({})),
        (get, "/kv/a%2Fb%20%C3%A9", Value::Null, json!({"value": "slash"})),
    ];
    for (method, path, body, expected) in steps {
        expect_ok(&cluster, N1, (method, path, body), expected).await;
    }
}

#[tokio::test]
async fn transactions_are_atomic_and_deduplicated() {
    let cluster = Cluster::start(1).await;
    cluster.leader().await;
    let transact = |sequence: u64, steps: Value| {
        let request = cluster
            .request(N1, Method::POST, "/txn")
            .header(SESSION_HEADER, "client-1")
            .header(SEQUENCE_HEADER, sequence);
        cluster.send(request.json(&json!({ "steps": steps })))
    };
    let steps = json!([
        {"expect": {"key": "x", "value": null}}, {"write": {"key": "x", "value": 1}},
        {"append": {"key": "log", "value": 1}}, {"increment": {"key": "n", "by": 5}},
        {"read": {"key": "x"}}, {"read": {"key": "log"}}, {"read": {"key": "other"}}
    ]);
    for _ in 0..2 {
        let expected = json!({"reads": [1, [1], null]});
        assert_eq!(transact(1, steps.clone()).await, (StatusCode::OK, expected));
    }
    let mistyped =
        json!([{"write": {"key": "x", "value": 2}}, {"increment": {"key": "log", "by": 1}}]);
    for (sequence, steps, error) in [(2, steps, "unexpected"), (3, mistyped, "type-mismatch")] {
        let (status, response_body) = transact(sequence, steps).await;
        assert_eq!(status, StatusCode::CONFLICT, "{response_body}");
        assert_eq!(
            (&response_body["error"], &response_body["definite"]),
            (&json!(error), &json!(true))
        );
    }
    for (key, value) in [("x", json!(1)), ("log", json!([1])), ("n", json!(5))] {
        let path = format!("/kv/{key}");
        expect_ok(&cluster, N1, (Method::GET, &path, Value::Null), json!({ "value": value })).await;
    }
}

#[tokio::test]
async fn stores_that_order_each_key_separately_reject_transactions() {
    for (store, code) in [
        ("single", StatusCode::OK),
        ("raft:isolation=read-committed", StatusCode::OK),
        ("paxos", StatusCode::CONFLICT),
        ("eventual", StatusCode::CONFLICT),
    ] {
        let cluster = Cluster::start_store(store, 1, Snapshots::default()).await;
        if store.starts_with("raft") {
            cluster.leader().await;
        }
        let steps = json!([{"read": {"key": "x"}}, {"increment": {"key": "x", "by": 1}}]);
        let request = cluster.request(N1, Method::POST, "/txn").json(&json!({ "steps": steps }));
        let (status, response_body) = cluster.send(request).await;
        assert_eq!(status, code, "{store}: {response_body}");
        let expected = match code {
            StatusCode::OK => ("reads", json!([null])),
            _ => ("error", json!("inapplicable")),
        };
        assert_eq!(response_body[expected.0], expected.1, "{store}");
    }
}

/// Another node may reuse a stopped node's port, and must not serve requests meant for the old one.
#[tokio::test]
async fn a_request_for_another_node_has_no_effect() {
    let cluster = Cluster::start(1).await;
    cluster.leader().await;
    let about = cluster.send(cluster.request(N1, Method::GET, "/status")).await.1;
    let cluster_name = about["cluster"].as_str().expect("a cluster name").to_owned();
    let put = |to: String, value: u64| {
        let request = cluster.request(N1, Method::PUT, "/kv/x").header(TO_HEADER, to);
        cluster.send(request.json(&json!({"value": value})))
    };
    assert_eq!(put(addressee(&cluster_name, 1), 1).await.0, StatusCode::OK);
    for other in
        [addressee("another", 1), addressee(&cluster_name, 2), cluster_name, "nonsense".to_owned()]
    {
        let peer = cluster.request(N1, Method::POST, "/peer").header(TO_HEADER, &other);
        assert_eq!(cluster.send(peer).await.0, StatusCode::MISDIRECTED_REQUEST);
        let (status, response_body) = put(other, 2).await;
        assert_eq!(status, StatusCode::MISDIRECTED_REQUEST);
        assert_eq!(
            (&response_body["error"], &response_body["definite"]),
            (&json!("misdirected"), &json!(true))
        );
    }
    expect_ok(&cluster, N1, (Method::GET, "/kv/x", Value::Null), json!({"value": 1})).await;
}

#[tokio::test]
async fn a_repeated_command_takes_effect_once() {
    let cluster = Cluster::start(1).await;
    cluster.leader().await;
    let append = |sequence: u64, value: &str| {
        cluster
            .request(N1, Method::POST, "/kv/x/append")
            .header(SESSION_HEADER, "client-1")
            .header(SEQUENCE_HEADER, sequence)
            .json(&json!({"value": value}))
    };
    for (sequence, value) in [(1, "a"), (1, "a"), (2, "b"), (2, "b"), (2, "b")] {
        let response_body = cluster.send(append(sequence, value)).await;
        assert_eq!(response_body, (StatusCode::OK, json!({})));
    }
    let (status, body) = cluster.send(append(1, "a")).await;
    assert_eq!(status, StatusCode::CONFLICT);
    assert_eq!((&body["error"], &body["definite"]), (&json!("stale-sequence"), &json!(false)));
    expect_ok(&cluster, N1, (Method::GET, "/kv/x", Value::Null), json!({"value": "ab"})).await;
}

#[tokio::test]
async fn bad_requests_get_json_errors() {
    let cluster = Cluster::start(1).await;
    cluster.leader().await;
    let long_key = format!("/kv/{}", "k".repeat(KEY_MAX + 1));
    let longest_key = format!("/kv/{}", "k".repeat(KEY_MAX));
    let text = |bytes: usize| json!({"value": "v".repeat(bytes)}).to_string();
    let largest = text(VALUE_MAX - 8);
    let (large, huge) = (text(VALUE_MAX), text(4 << 20));
    let nested =
        |depth: usize| format!("{{\"value\":{}1{}}}", "[".repeat(depth), "]".repeat(depth));
    let (deepest, deep, extremely_deep) =
        (nested(DEPTH_MAX), nested(DEPTH_MAX + 1), nested(100_000));
    let steps = |count| json!({"steps": vec![json!({"read": {"key": "y"}}); count]}).to_string();
    let half = json!({"write": {"key": "y", "value": "v".repeat(VALUE_MAX / 2)}});
    let large_steps = json!({"steps": [half.clone(), half]}).to_string();
    let (get, put, post) = (Method::GET, Method::PUT, Method::POST);
    let cases: &[(&Method, &str, &str, u16)] = &[
        (&get, "/", "", 404),
        (&get, "/kv", "", 404),
        (&get, "/kv/", "", 404),
        (&get, "/kv/a/b", "", 404),
        (&get, "/nothing/here", "", 404),
        (&post, "/kv/x", "", 405),
        (&get, "/kv/x/cas", "", 405),
        (&put, "/status", "", 405),
        (&get, "/kv/%ff", "", 400),
        (&get, &long_key, "", 400),
        (&get, &longest_key, "", 200),
        (&put, "/kv/x", "", 400),
        (&put, "/kv/x", "{", 400),
        (&put, "/kv/x", "5", 400),
        (&put, "/kv/x", "{}", 400),
        (&put, "/kv/x", "{\"value\":1,\"more\":2}", 400),
        (&put, "/kv/x", "{\"value\":1.5}", 400),
        (&put, "/kv/x", "{\"value\":99999999999999999999}", 400),
        (&put, "/kv/x", "{\"value\":{\"a\":1}}", 400),
        (&put, "/kv/x", "{\"value\":1} trailing", 400),
        (&put, "/kv/x", "{\"value\":null}", 200),
        (&put, "/kv/x", "\u{0}\u{1}\u{2}", 400),
        (&put, "/kv/x", &largest, 200),
        (&put, "/kv/x", &large, 413),
        (&put, "/kv/x", &huge, 413),
        (&put, "/kv/x", &deepest, 200),
        (&put, "/kv/x", &deep, 400),
        (&put, "/kv/x", &extremely_deep, 400),
        (&post, "/kv/x/cas", "{\"new\":1}", 400),
        (&post, "/kv/x/cas", "{\"expected\":1}", 400),
        (&post, "/kv/x/append", "[]", 400),
        (&post, "/kv/x/add", "{}", 400),
        (&post, "/kv/x/increment", "{\"by\":\"a\"}", 400),
        (&get, "/txn", "", 405),
        (&post, "/txn", "{}", 400),
        (&post, "/txn", "{\"steps\":[]}", 400),
        (&post, "/txn", "{\"steps\":[{\"read\":{}}]}", 400),
        (&post, "/txn", "{\"steps\":[{\"read\":{\"key\":\"\"}}]}", 400),
        (&post, "/txn", "{\"steps\":[{\"write\":{\"key\":\"x\"}}]}", 400),
        (&post, "/txn", "{\"steps\":[{\"drop\":{\"key\":\"x\"}}]}", 400),
        (&post, "/txn", &steps(STEPS_MAX), 200),
        (&post, "/txn", &steps(STEPS_MAX + 1), 400),
        (&post, "/txn", &large_steps, 413),
        (&post, "/peer", "hello", 400),
    ];
    for (method, path, body, code) in cases {
        let request = cluster.request(N1, (*method).clone(), path).body((*body).to_owned());
        let (status, response_body) = cluster.send(request).await;
        let shown = body.chars().take(60).collect::<String>();
        assert_eq!(status.as_u16(), *code, "{method} {path} {shown}: {response_body}");
        if status != StatusCode::OK {
            assert_eq!(response_body["definite"], json!(true), "{method} {path} {shown}");
            assert!(
                response_body["error"].is_string() && response_body["message"].is_string(),
                "{response_body}"
            );
        }
    }
}

#[tokio::test]
async fn invalid_session_headers_are_rejected() {
    let cluster = Cluster::start(1).await;
    cluster.leader().await;
    let long = "c".repeat(CLIENT_MAX + 1);
    let cases: &[(Option<&str>, Option<&str>)] = &[
        (Some("c"), None),
        (None, Some("1")),
        (Some(""), Some("1")),
        (Some(&long), Some("1")),
        (Some("c"), Some("-1")),
        (Some("c"), Some("one")),
    ];
    for (client, sequence) in cases {
        let mut request = cluster.request(N1, Method::PUT, "/kv/x").json(&json!({"value": 1}));
        if let Some(client) = client {
            request = request.header(SESSION_HEADER, *client);
        }
        if let Some(sequence) = sequence {
            request = request.header(SEQUENCE_HEADER, *sequence);
        }
        let (status, response_body) = cluster.send(request).await;
        assert_eq!(status, StatusCode::BAD_REQUEST, "{client:?} {sequence:?}: {response_body}");
    }
    expect_ok(&cluster, N1, (Method::GET, "/kv/x", Value::Null), json!({"value": null})).await;
}

#[tokio::test]
async fn unsupported_and_malformed_contexts_are_rejected() {
    let cluster = Cluster::start(1).await;
    cluster.leader().await;
    for (context, code) in [("n1:2@3.0", StatusCode::CONFLICT), ("n1", StatusCode::BAD_REQUEST)] {
        for method in [Method::GET, Method::PUT] {
            let request = cluster.request(N1, method, "/kv/x").json(&json!({"value": 1}));
            let (status, response_body) =
                cluster.send(request.header(CONTEXT_HEADER, context)).await;
            assert_eq!(status, code, "{context}: {response_body}");
            assert_eq!(response_body["definite"], json!(true), "{response_body}");
        }
    }
}

/// Sends a request with an optional causal context to a node of an eventual store. Asserts status
/// 200 and the body `expected`, apart from its context, which is returned.
async fn causal(
    cluster: &Cluster,
    (at, method, path): (u16, Method, &str),
    body: Value,
    context: Option<&str>,
    expected: Value,
) -> String {
    let mut request = cluster.request(NodeId(at), method.clone(), path);
    if !body.is_null() {
        request = request.json(&body);
    }
    if let Some(context) = context {
        request = request.header(CONTEXT_HEADER, context);
    }
    let (status, mut response_body) = cluster.send(request).await;
    let returned_context =
        response_body.as_object_mut().and_then(|response_body| response_body.remove("context"));
    assert_eq!(
        (status, &response_body),
        (StatusCode::OK, &expected),
        "{method} {path} at n{at} {body}"
    );
    returned_context
        .and_then(|returned_context| returned_context.as_str().map(str::to_owned))
        .expect("a context")
}

async fn eventual(settings: &str) -> Cluster {
    Cluster::start_store(&format!("eventual:{settings}"), 3, Snapshots::default()).await
}

#[tokio::test]
async fn siblings_are_returned_until_a_write_supersedes_them() {
    let mut cluster = eventual("siblings,sessions").await;
    let put = |at| (at, Method::PUT, "/kv/x");
    let get = |at| (at, Method::GET, "/kv/x");
    causal(&cluster, put(1), json!({"value": 1}), None, json!({})).await;
    let two = causal(&cluster, put(2), json!({"value": 2}), None, json!({})).await;
    // A node that is behind the client's context fetches from its peers, so the test needs no
    // polling.
    let both = json!({"values": [1, 2]});
    let seen = causal(&cluster, get(1), Value::Null, Some(&two), both.clone()).await;
    causal(&cluster, get(3), Value::Null, Some(&seen), both).await;
    let three = causal(&cluster, put(3), json!({"value": 3}), Some(&seen), json!({})).await;
    causal(&cluster, get(1), Value::Null, Some(&three), json!({"value": 3})).await;
    for id in 1..=3 {
        cluster.stop(NodeId(id)).await;
    }
    for id in 1..=3 {
        cluster.restart(NodeId(id)).await;
    }
    for at in 1..=3 {
        let last = causal(&cluster, get(at), Value::Null, Some(&three), json!({"value": 3})).await;
        causal(&cluster, (at, Method::DELETE, "/kv/gone"), Value::Null, Some(&last), json!({}))
            .await;
    }
}

#[tokio::test]
async fn overlapping_quorums_read_updates_with_one_node_down() {
    let mut cluster = eventual("r=2,w=2").await;
    let (get, post) = (Method::GET, Method::POST);
    cluster.stop(NodeId(2)).await;
    for (element, expected) in [(5, json!([5])), (4, json!([4, 5])), (5, json!([4, 5]))] {
        let add = (1, post.clone(), "/kv/set/add");
        causal(&cluster, add, json!({"value": element}), None, json!({})).await;
        let read = (3, get.clone(), "/kv/set");
        causal(&cluster, read, Value::Null, None, json!({"value": expected})).await;
    }
    for (at, by, sum) in [(1, 5, 5), (3, -7, -2)] {
        let path = (at, post.clone(), "/kv/sum/increment");
        causal(&cluster, path, json!({"by": by}), None, json!({})).await;
        let read = (4 - at, get.clone(), "/kv/sum");
        causal(&cluster, read, Value::Null, None, json!({"value": sum})).await;
    }
    let append = cluster.request(N1, post, "/kv/list/append").json(&json!({"value": 1}));
    let (status, response_body) = cluster.send(append).await;
    assert_eq!((status, &response_body["error"]), (StatusCode::CONFLICT, &json!("inapplicable")));
    cluster.stop(NodeId(3)).await;
    let put = cluster.request(N1, Method::PUT, "/kv/x").json(&json!({"value": 1}));
    let (status, response_body) = cluster.send(put).await;
    assert_eq!(
        (status, &response_body["error"]),
        (StatusCode::SERVICE_UNAVAILABLE, &json!("unfinished"))
    );
    assert_eq!(response_body["definite"], json!(false), "one replica stored the write");
}

#[tokio::test]
async fn counter_overflow_is_rejected() {
    let cluster = Cluster::start(1).await;
    cluster.leader().await;
    let by = |by: i64| (Method::POST, "/kv/sum/increment", json!({ "by": by }));
    expect_ok(&cluster, N1, by(i64::MAX), json!({})).await;
    let full = cluster.request(N1, Method::POST, "/kv/sum/increment").json(&json!({"by": 1}));
    let (status, response_body) = cluster.send(full).await;
    assert_eq!((status, &response_body["error"]), (StatusCode::CONFLICT, &json!("overflow")));
    expect_ok(&cluster, N1, (Method::GET, "/kv/sum", Value::Null), json!({"value": i64::MAX}))
        .await;
}

#[tokio::test]
async fn appending_to_a_number_is_rejected_and_changes_nothing() {
    let cluster = Cluster::start(1).await;
    cluster.leader().await;
    expect_ok(&cluster, N1, (Method::PUT, "/kv/x", json!({"value": 7})), json!({})).await;
    let append = cluster.request(N1, Method::POST, "/kv/x/append").json(&json!({"value": "a"}));
    let (status, body) = cluster.send(append).await;
    assert_eq!(status, StatusCode::CONFLICT);
    assert_eq!((&body["error"], &body["definite"]), (&json!("type-mismatch"), &json!(true)));
    expect_ok(&cluster, N1, (Method::GET, "/kv/x", Value::Null), json!({"value": 7})).await;
}

#[tokio::test]
async fn three_nodes_elect_replicate_and_survive_leader_failure() {
    let mut cluster = Cluster::start(3).await;
    cluster.send_until_ok(Method::PUT, "/kv/x", &json!({"value": "kept"})).await;

    let first = cluster.leader().await;
    cluster.stop(first).await;
    let read = cluster.send_until_ok(Method::GET, "/kv/x", &Value::Null).await;
    assert_eq!(read, json!({"value": "kept"}));
    assert_ne!(cluster.leader().await, first);
    cluster.send_until_ok(Method::POST, "/kv/x/append", &json!({"value": "!"})).await;

    cluster.restart(first).await;
    let read = cluster.send_until_ok(Method::GET, "/kv/x", &Value::Null).await;
    assert_eq!(read, json!({"value": "kept!"}));
    assert_eq!(cluster.status(first).await.about.incarnation, 2);
}

#[tokio::test]
async fn follower_redirects_to_the_leader() {
    let cluster = Cluster::start(3).await;
    for method in [Method::GET, Method::DELETE] {
        // Repeat the request if the leader or the term changed while it was in flight.
        let (leader, response_body) = loop {
            let leader = cluster.leader().await;
            let follower = (1..=3).map(NodeId).find(|id| *id != leader).expect("two others");
            let before = cluster.status(follower).await.status;
            let response_body =
                cluster.send(cluster.request(follower, method.clone(), "/kv/x")).await;
            let after = cluster.status(follower).await.status;
            if (before.leader, before.term) == (after.leader, after.term)
                && before.leader == Some(leader)
            {
                break (leader, response_body);
            }
        };
        let (status, body) = response_body;
        assert_eq!(status, StatusCode::MISDIRECTED_REQUEST);
        assert_eq!(body["error"], json!("not-leader"));
        assert_eq!(body["leader"], json!(leader));
        assert_eq!(body["definite"], json!(true));
    }
}

#[tokio::test]
async fn acknowledged_writes_survive_a_full_cluster_restart() {
    let mut cluster = Cluster::start(3).await;
    for number in 0..20 {
        let path = format!("/kv/key-{number}");
        cluster.send_until_ok(Method::PUT, &path, &json!({"value": number})).await;
    }
    let leader = cluster.leader().await;
    let term = cluster.status(leader).await.status.term;
    for id in (1..=3).map(NodeId) {
        cluster.stop(id).await;
    }
    for id in (1..=3).map(NodeId) {
        cluster.restart(id).await;
    }
    let leader = cluster.leader().await;
    assert!(cluster.status(leader).await.status.term > term, "the term survives a restart");
    for number in 0..20 {
        let path = format!("/kv/key-{number}");
        let read = cluster.send_until_ok(Method::GET, &path, &Value::Null).await;
        assert_eq!(read, json!({"value": number}));
    }
}

#[tokio::test]
async fn lagging_node_receives_and_persists_a_snapshot() {
    let snapshots = Snapshots { every: 5, chunk_bytes: 64 };
    let mut cluster = Cluster::start_with(3, snapshots).await;
    let leader = cluster.leader().await;
    let lagging = NodeId(if leader == NodeId(3) { 1 } else { 3 });
    cluster.stop(lagging).await;
    for number in 0..40 {
        let body = json!({ "value": number });
        cluster.send_until_ok(Method::POST, "/kv/list/append", &body).await;
    }
    cluster.restart(lagging).await;
    let caught_up = async |cluster: &Cluster| {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let commit = cluster.status(cluster.leader().await).await.status.commit_index;
            let status = cluster.status(lagging).await.status;
            if status.applied_index >= commit {
                return status;
            }
            assert!(Instant::now() < deadline, "{status:?} never gets to {commit}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let status = caught_up(&cluster).await;
    assert!(status.last_index - status.snapshot_index < 5, "{status:?}");
    // Restarted without its peers, the node recovers its state from the snapshot on disk.
    for id in 1..=3 {
        cluster.stop(NodeId(id)).await;
    }
    cluster.restart(lagging).await;
    assert!(cluster.status(lagging).await.status.applied_index >= 35);
    for id in (1..=3).filter(|id| *id != lagging.0) {
        cluster.restart(NodeId(id)).await;
    }
    let all: Vec<u32> = (0..40).collect();
    let response_body = cluster.send_until_ok(Method::GET, "/kv/list", &Value::Null).await;
    assert_eq!(response_body, json!({ "value": all }));
}

/// Retries an admin request at the current leader until it succeeds.
async fn admin_request(cluster: &Cluster, path: &str, body: Value) {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let request = cluster.request(cluster.leader().await, Method::POST, path).json(&body);
        let (status, response_body) = cluster.send(request).await;
        if status == StatusCode::OK {
            return;
        }
        let retryable = [421, 503, 504].contains(&status.as_u16());
        assert!(retryable && Instant::now() < deadline, "{path} {body}: {status} {response_body}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test]
async fn admin_api_transfers_leadership_and_changes_membership() {
    let mut cluster = Cluster::start(3).await;
    cluster.send_until_ok(Method::PUT, "/kv/x", &json!({"value": 1})).await;
    let before = cluster.leader().await;
    let after = NodeId(before.0 % 3 + 1);
    admin_request(&cluster, "/admin/transfer", json!({ "to": after })).await;
    let deadline = Instant::now() + TIMEOUT;
    while cluster.leader().await == before {
        assert!(Instant::now() < deadline, "{before} keeps the leadership");
        admin_request(&cluster, "/admin/transfer", json!({ "to": after })).await;
    }

    // The fourth node is configured with its peers' addresses; they learn its address from the
    // request.
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = |address| format!("http://{address}");
    let address = url(listener.local_addr().expect("an address"));
    let mut config = cluster.config(N1).clone();
    let data = tempfile::tempdir().expect("a directory");
    config.members = Some((1..=3).map(NodeId).collect());
    config.peers.insert(N1, url(config.listen));
    config.listen.set_port(0);
    (config.id, config.data_dir) = (NodeId(4), data.path().to_owned());
    let fourth = Node::start_on(config.clone(), listener).await.expect("it starts");
    admin_request(&cluster, "/admin/add", json!({ "node": 4, "address": address })).await;
    // Stop the node first, so that `Cluster::leader` does not wait for a removed node to follow the
    // leader.
    cluster.stop(before).await;
    admin_request(&cluster, "/admin/remove", json!({ "node": before })).await;
    let status = cluster.status(cluster.leader().await).await.status;
    let voters: Vec<NodeId> = (1..=4).map(NodeId).filter(|id| *id != before).collect();
    assert_eq!((status.voters, status.learners), (voters, Vec::new()));
    cluster.send_until_ok(Method::PUT, "/kv/x", &json!({"value": 2})).await;

    let invalid_requests = [
        ("/admin/transfer", json!({ "to": 9 }), 409),
        ("/admin/add", json!({ "node": 0 }), 400),
        ("/admin/add", json!({ "node": 5, "address": "nowhere" }), 400),
        ("/admin/remove", json!({ "nodes": [1] }), 400),
    ];
    for (path, body, code) in invalid_requests {
        let request = cluster.request(cluster.leader().await, Method::POST, path).json(&body);
        let (status, response_body) = cluster.send(request).await;
        assert_eq!(status.as_u16(), code, "{path} {body}: {response_body}");
    }
    // The new node restarts with the configuration from its log.
    fourth.stop().await.expect("the node stops cleanly");
    let fourth = Node::start(config).await.expect("it starts again");
    fourth.stop().await.expect("the node stops cleanly");
}

/// Copying the database of a running node gives the same file that a killed process leaves behind.
#[tokio::test]
async fn acknowledged_writes_survive_an_unclean_shutdown() {
    let cluster = Cluster::start(1).await;
    for number in 0..20 {
        let path = format!("/kv/key-{number}");
        cluster.send_until_ok(Method::PUT, &path, &json!({"value": number})).await;
    }
    let mut config = cluster.config(N1).clone();
    let copy = tempfile::tempdir().expect("a directory");
    std::fs::copy(config.data_dir.join("node.redb"), copy.path().join("node.redb"))
        .expect("a copy");
    config.data_dir = copy.path().to_owned();
    config.listen.set_port(0);
    let node = Node::start(config).await.expect("it recovers");
    for number in 0..20 {
        let url = format!("http://{}/kv/key-{number}", node.address());
        let deadline = Instant::now() + TIMEOUT;
        let read = loop {
            let (status, body) = cluster.send(cluster.client.get(&url)).await;
            if status == StatusCode::OK {
                break body;
            }
            assert!(Instant::now() < deadline, "{status} {body}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        };
        assert_eq!(read, json!({"value": number}));
    }
    node.stop().await.expect("the node stops cleanly");
}

#[tokio::test]
async fn a_leader_without_a_majority_acknowledges_nothing() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    for id in (1..=3).map(NodeId).filter(|id| *id != leader) {
        cluster.stop(id).await;
    }
    let put = cluster.request(leader, Method::PUT, "/kv/x").json(&json!({"value": 1}));
    let get = cluster.request(leader, Method::GET, "/kv/x");
    let ((put_status, put), (get_status, get)) = tokio::join!(cluster.send(put), cluster.send(get));
    // Having lost its majority, the leader steps down (Raft's CheckQuorum) before the requests time
    // out.
    assert_eq!((put_status.as_u16(), &put["error"]), (503, &json!("lost-leadership")));
    assert_eq!(put["definite"], json!(false), "the write may still take effect");
    assert_eq!((get_status.as_u16(), &get["error"]), (503, &json!("lost-leadership")));
    assert_eq!(get["definite"], json!(true), "a read has no effect");
    let again = cluster.request(leader, Method::GET, "/kv/x");
    let (status, body) = cluster.send(again).await;
    assert_eq!((status.as_u16(), &body["leader"]), (421, &Value::Null), "there is no leader");
}

#[tokio::test]
async fn node_rejects_another_nodes_data_directory() {
    let mut cluster = Cluster::start(1).await;
    let good = cluster.config(N1).clone();

    let busy = Node::start(good.clone()).await;
    assert!(matches!(busy, Err(NodeError::Listen { .. })), "{busy:?}");
    let mut other_port = good.clone();
    other_port.listen.set_port(0);
    let open_twice = Node::start(other_port.clone()).await;
    assert!(matches!(open_twice, Err(NodeError::Storage(_))), "{open_twice:?}");

    cluster.stop(N1).await;
    let mut other_node = other_port.clone();
    other_node.id = NodeId(2);
    let mut other_cluster = other_port.clone();
    other_cluster.cluster = "another".to_owned();
    for (config, differs) in [(other_node, "node"), (other_cluster, "cluster")] {
        match Node::start(config).await {
            Err(NodeError::Storage(StorageError::Foreign { what, .. })) => {
                assert_eq!(what, differs);
            }
            other => panic!("{differs}: {other:?}"),
        }
    }
    let node = Node::start(other_port).await.expect("the owner can still open its data");
    node.stop().await.expect("the node stops cleanly");
}

#[tokio::test]
async fn corrupt_database_is_rejected_with_its_file_name() {
    let mut cluster = Cluster::start(1).await;
    cluster.stop(N1).await;
    let file = cluster.config(N1).data_dir.join("node.redb");
    let intact = std::fs::read(&file).expect("the database");
    let overwritten = vec![0x5a; intact.len()];
    for broken in [&overwritten[..], &intact[..intact.len() / 2], b"not a database"] {
        std::fs::write(&file, broken).expect("it can be overwritten");
        let error = Node::start(cluster.config(N1).clone()).await.expect_err("a corrupt file");
        assert!(error.to_string().contains("node.redb"), "{error}");
    }
}

/// Returns the node's clock reading in seconds, taken from the causal context in the response to a
/// write.
async fn clock_of(cluster: &Cluster, id: NodeId) -> f64 {
    let request = cluster.request(id, Method::PUT, "/kv/clock").json(&json!({"value": 1}));
    let (status, body) = cluster.send(request).await;
    assert_eq!(status, 200, "{body}");
    let context = body["context"].as_str().expect("a context").to_owned();
    let (_, reading) = context.split_once('@').unwrap_or_else(|| panic!("no time in {context}"));
    let nanoseconds: f64 =
        reading.split('.').next().and_then(|it| it.parse().ok()).expect("a time");
    nanoseconds / 1e9
}

#[tokio::test]
async fn clock_jump_affects_only_the_target_node() {
    let mut cluster = Cluster::start_store("eventual", 1, Snapshots::default()).await;
    let other = Cluster::start_store("eventual", 1, Snapshots::default()).await;
    let ahead = async |cluster: &Cluster| clock_of(cluster, N1).await - clock_of(&other, N1).await;
    let before = ahead(&cluster).await;
    assert!(before.abs() < 20.0, "both clocks start at wall-clock time: {before}");
    cluster.node(N1).faults().inject(NodeFault::ClockJump(Duration::from_secs(3_600)));
    let after = ahead(&cluster).await;
    assert!((3_580.0..3_620.0).contains(&(after - before)), "{before} {after}");
}

#[tokio::test]
async fn slow_disk_delays_responses_and_full_disk_stops_the_node() {
    let mut cluster = Cluster::start_store("single", 1, Snapshots::default()).await;
    let stall = Duration::from_millis(400);
    cluster.node(N1).faults().inject(NodeFault::Stall(stall));
    let start = Instant::now();
    let put = |value: u8| json!({"value": value});
    let slow = cluster.request(N1, Method::PUT, "/kv/x").json(&put(1));
    assert_eq!(cluster.send(slow).await.0, 200);
    assert!(start.elapsed() >= stall, "it is not acknowledged before it is durable");

    let faults = cluster.node(N1).faults().clone();
    faults.inject(NodeFault::Stall(Duration::ZERO));
    faults.inject(NodeFault::Full(true));
    let lost = cluster.request(N1, Method::PUT, "/kv/x").json(&put(2)).send().await;
    assert!(
        lost.is_err() || lost.is_ok_and(|response| response.status() != 200),
        "the write must fail"
    );
    let error = cluster.node(N1).ended().await.expect_err("the node stops");
    assert!(error.to_string().contains("the disk is full"), "{error}");
    cluster.forget(N1);
    cluster.restart(N1).await;
    let (_, body) = cluster.send(cluster.request(N1, Method::GET, "/kv/x")).await;
    assert_eq!(body["value"], 1, "only the acknowledged write survives");
}
