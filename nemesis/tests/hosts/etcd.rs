//! Tests against a real store: a three-node cluster of Debian's etcd on virtual hosts.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use rashomon_nemesis::internal::inject::hosts::Hosts;
use rashomon_nemesis::internal::inject::injector::outcome::Outcome;
use rashomon_nemesis::internal::inject::injector::{InjectError, Injector};
use rashomon_nemesis::internal::inject::link::LinkImpact;
use rashomon_nemesis::internal::inject::processes::process::{Launch, NodeProcess};
use rashomon_nemesis::{Action, Node};
use serde_json::{Value, json};

use crate::support::sandboxed;

/// A generous timeout that only a failing test reaches.
const TIMEOUT: Duration = Duration::from_secs(60);
const CLIENT_PORT: u16 = 2379;
const PEER_PORT: u16 = 2380;
/// The only key used: `k` in base64, as etcd's JSON API requires.
const KEY: &str = "aw==";

/// Timeout for one request, after which it is retried.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// Time to wait for a response that is not expected to arrive.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(1);

struct Cluster {
    injector: Injector<Hosts>,
}

impl Cluster {
    async fn start() -> Self {
        let hosts = Hosts::open(Node::first(3)).await.expect("three hosts");
        let processes: Vec<NodeProcess> = Node::first(3)
            .map(|node| {
                let launch = hosts.launch(node, etcd(&hosts, node)).expect("the node has a host");
                NodeProcess::start(node, launch).expect("spawn the process")
            })
            .collect();
        Cluster { injector: Injector::new(hosts, processes) }
    }

    async fn apply(&mut self, line: &str) -> Outcome {
        let action: Action = line.parse().expect("a valid action");
        self.injector.apply(&action).await.expect(line)
    }

    /// Sends a request, and returns the response body if the status is 200.
    fn post(&self, node: Node, path: &str, body: &Value) -> Option<Value> {
        match self.request(node, path, body, REQUEST_TIMEOUT) {
            Ok((200, response)) => Some(response),
            Ok(_) | Err(_) => None,
        }
    }

    fn request(
        &self,
        node: Node,
        path: &str,
        body: &Value,
        timeout: Duration,
    ) -> io::Result<(u16, Value)> {
        let address = SocketAddr::from((self.injector.hosts().address(node), CLIENT_PORT));
        let mut stream = TcpStream::connect_timeout(&address, timeout)?;
        stream.set_read_timeout(Some(timeout))?;
        let body = body.to_string();
        // HTTP/1.0 has no chunked encoding and closes the connection after the response.
        let head = format!("POST /v3/{path} HTTP/1.0\r\nContent-Length: {}\r\n\r\n", body.len());
        stream.write_all((head + &body).as_bytes())?;
        let mut response = String::new();
        stream.read_to_string(&mut response)?;
        let (head, body) = response.split_once("\r\n\r\n").ok_or(io::ErrorKind::UnexpectedEof)?;
        let status = head.split(' ').nth(1).and_then(|status| status.parse().ok());
        Ok((status.unwrap_or_default(), serde_json::from_str(body).unwrap_or_default()))
    }

    /// Returns `true` if `node` considers itself the leader.
    fn is_leader(&self, node: Node) -> bool {
        let status = self.post(node, "maintenance/status", &json!({})).unwrap_or_default();
        let leader = status["leader"].as_str().filter(|leader| *leader != "0");
        leader.is_some() && leader == status["header"]["member_id"].as_str()
    }

    async fn leader_among(&self, nodes: &[Node]) -> Node {
        let mut leader = None;
        until("leader", || {
            leader = nodes.iter().copied().find(|node| self.is_leader(*node));
            leader.is_some()
        })
        .await;
        leader.expect("a leader was found")
    }

    /// Writes a digit, and returns whether the write succeeded.
    fn write(&self, node: Node, digit: u8) -> bool {
        let value = value(digit);
        self.post(node, "kv/put", &json!({"key": KEY, "value": value})).is_some()
    }

    /// Reads the digit, or returns `None` on failure. A serializable read uses only the node's
    /// local state.
    fn read(&self, node: Node, serializable: bool) -> Option<u8> {
        let query = json!({"key": KEY, "serializable": serializable});
        let response = self.post(node, "kv/range", &query)?;
        (0..10).find(|digit| response["kvs"][0]["value"] == value(*digit))
    }
}

/// Encodes an ASCII digit in base64.
fn value(digit: u8) -> String {
    // One byte encodes as two characters. For example, `0` is 0x30, whose first six bits give `M`.
    let letters = ["MA", "MQ", "Mg", "Mw", "NA", "NQ", "Ng", "Nw", "OA", "OQ"];
    format!("{}==", letters[usize::from(digit)])
}

fn etcd(hosts: &Hosts, node: Node) -> Launch {
    let url = |node: Node, port: u16| format!("http://{}:{port}", hosts.address(node));
    let all: Vec<String> = Node::first(3).map(|n| format!("{n}={}", url(n, PEER_PORT))).collect();
    // Keep the data on the sandbox's tmpfs, because preallocating 64 MB is slow on a real disk.
    let args = [
        format!("--name={node}"),
        format!("--data-dir=/run/{node}"),
        format!("--listen-peer-urls={}", url(node, PEER_PORT)),
        format!("--initial-advertise-peer-urls={}", url(node, PEER_PORT)),
        format!("--listen-client-urls={}", url(node, CLIENT_PORT)),
        format!("--advertise-client-urls={}", url(node, CLIENT_PORT)),
        format!("--initial-cluster={}", all.join(",")),
    ];
    let log = format!("/run/{node}.log").into();
    let data = format!("/run/{node}").into();
    Launch { program: "etcd".into(), args: args.map(Into::into).into(), data, log }
}

async fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let start = Instant::now();
    while !holds() {
        assert!(
            start.elapsed() < TIMEOUT,
            "timed out waiting for {what}; the log of n1:\n{}",
            log(Node(1))
        );
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

fn log(node: Node) -> String {
    std::fs::read_to_string(format!("/run/{node}.log")).unwrap_or_default()
}

/// Returns the minute of the day of the last log line, such as `2026-11-22 01:35:58.1 I | raft: …`.
fn minute(node: Node) -> u32 {
    let log = log(node);
    let times = log.lines().rev().filter_map(|line| line.split(' ').nth(1));
    let mut minutes = times.filter_map(|time| {
        let mut parts = time.split(':').map(|part| part.parse::<u32>().ok());
        Some(parts.next()?? * 60 + parts.next()??)
    });
    minutes.next().expect("a line with a time")
}

/// Returns the leader and the two followers.
async fn leader_and_followers(cluster: &Cluster) -> (Node, [Node; 2]) {
    let all: Vec<Node> = Node::first(3).collect();
    let leader = cluster.leader_among(&all).await;
    let others: Vec<Node> = all.into_iter().filter(|node| *node != leader).collect();
    (leader, [others[0], others[1]])
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn an_isolated_etcd_leader_serves_stale_reads() {
    let name = "etcd::an_isolated_etcd_leader_serves_stale_reads";
    sandboxed(name, &[rashomon_prerequisite::Need::Database("etcd")], || async {
        let mut cluster = Cluster::start().await;
        let (old, [a, b]) = leader_and_followers(&cluster).await;
        until("write", || cluster.write(old, 1)).await;
        until("read", || cluster.read(a, true) == Some(1)).await;

        cluster.apply(&format!("cut {old} | {a}, {b}")).await;
        let new = cluster.leader_among(&[a, b]).await;
        until("write", || cluster.write(new, 2)).await;
        until("read", || cluster.read(new, false) == Some(2)).await;
        // On the isolated leader, a local read is stale and a linearizable read fails.
        assert_eq!(cluster.read(old, true), Some(1), "a stale read");
        let query = json!({"key": KEY});
        let (status, _) = cluster.request(old, "kv/range", &query, TIMEOUT).expect("an answer");
        assert_ne!(status, 200, "a linearizable read of a leader that is cut off");
        for (from, to) in [(old, a), (a, old), (old, b), (b, old)] {
            let traffic =
                cluster.injector.hosts().traffic(from, to).await.expect("read the counters");
            assert!(traffic.lost_packets > 0, "no packets were dropped on {from} -> {to}");
        }
        let traffic = cluster.injector.hosts().traffic(a, b).await.expect("read the counters");
        assert_eq!(traffic.lost_packets, 0, "the link between the followers must not be cut");

        let healed = cluster.apply("heal").await.healed;
        assert_eq!(healed.len(), 4);
        assert!(healed.iter().all(LinkImpact::took_effect), "{healed:?}");
        until("healing", || cluster.read(old, true) == Some(2)).await;
        until("read", || cluster.read(old, false) == Some(2)).await;
        assert!(cluster.injector.stop(SILENCE_TIMEOUT).await.is_empty());
    });
}

#[test]
fn etcd_tolerates_pauses_delays_kills_and_one_way_cuts() {
    let name = "etcd::etcd_tolerates_pauses_delays_kills_and_one_way_cuts";
    sandboxed(name, &[rashomon_prerequisite::Need::Database("etcd")], || async {
        let mut cluster = Cluster::start().await;
        let (leader, [a, b]) = leader_and_followers(&cluster).await;
        until("write", || cluster.write(leader, 1)).await;
        until("read", || cluster.read(a, true) == Some(1)).await;

        // A paused node does not respond, and catches up after it is resumed.
        cluster.apply(&format!("pause {a}")).await;
        let query = json!({"key": KEY, "serializable": true});
        let silent = cluster.request(a, "kv/range", &query, SILENCE_TIMEOUT);
        assert!(silent.is_err(), "a paused node answered: {silent:?}");
        until("a write by the remaining majority", || cluster.write(leader, 2)).await;
        assert_eq!(cluster.apply("resume").await.cured.len(), 1);
        until("catching up", || cluster.read(a, true) == Some(2)).await;

        // A write takes at least as long as the fastest link to a follower.
        cluster.apply(&format!("slow {leader} -> {a}, {b} by 40ms")).await;
        for digit in [3, 4, 3] {
            let mut start = Instant::now();
            until("write", || {
                start = Instant::now();
                cluster.write(leader, digit)
            })
            .await;
            assert!(start.elapsed() >= Duration::from_millis(40), "a write crossed a slow link");
        }
        assert!(cluster.apply("heal").await.healed.iter().all(LinkImpact::took_effect));

        // The leader receives from its followers but cannot send to them, so a write never reaches
        // them.
        let (leader, [a, b]) = leader_and_followers(&cluster).await;
        until("read", || cluster.read(a, true) == Some(3)).await;
        cluster.apply(&format!("cut {leader} -> {a}, {b}")).await;
        let before = cluster.injector.hosts().traffic(leader, a).await.expect("read the counters");
        let query = json!({"key": KEY, "value": value(5)});
        let written = cluster.request(leader, "kv/put", &query, SILENCE_TIMEOUT);
        assert!(written.is_err() || written.is_ok_and(|(status, _)| status != 200));
        assert_eq!(cluster.read(a, true), Some(3), "a write crossed a cut link");
        let hosts = cluster.injector.hosts();
        let (forward, reverse) = (hosts.traffic(leader, a).await, hosts.traffic(a, leader).await);
        let (forward, reverse) =
            (forward.expect("read the counters"), reverse.expect("read the counters"));
        assert_eq!(forward.packets, before.packets, "a cut link carried something");
        assert!(forward.lost_packets > 0);
        assert!(
            reverse.packets > 0 && reverse.lost_packets == 0,
            "the reverse link must not be cut"
        );
        cluster.apply("heal").await;

        // A killed node restarts with its data.
        let (leader, [a, b]) = leader_and_followers(&cluster).await;
        until("write", || cluster.write(leader, 6)).await;
        assert_eq!(cluster.apply(&format!("kill {a}")).await.ended, [a]);
        cluster
            .request(a, "kv/range", &json!({"key": KEY}), SILENCE_TIMEOUT)
            .expect_err("the node was killed");
        until("read", || cluster.read(b, false) == Some(6)).await;
        cluster.apply(&format!("restart {a}")).await;
        until("restart", || cluster.read(a, false) == Some(6)).await;

        // An unsupported fault is reported as an error.
        let stall = format!("stall {a} by 1s").parse().expect("an action");
        let error =
            cluster.injector.apply(&stall).await.expect_err("slow disks are unsupported for etcd");
        assert!(matches!(error, InjectError::Deaf(_)), "{error}");
        // Stop `b` so that the other two nodes log the lost connection. The timestamps of those
        // lines must show that the clock of `a` is an hour ahead, both before and after `a`
        // restarts.
        for is_first_pass in [true, false] {
            if is_first_pass {
                assert_eq!(cluster.apply(&format!("clock-jump {a} by 60m")).await.ailing, [a]);
            } else {
                cluster.apply(&format!("kill {a}")).await;
                cluster.apply(&format!("restart {a}")).await;
            }
            assert_eq!(cluster.apply(&format!("stop {b}")).await.ended, [b]);
            assert!(log(b).contains("received terminated signal"), "{}", log(b));
            let ahead = || (minute(a) + 1_440 - minute(leader)) % 1_440;
            until("a log line with the skewed time", || (58..=62).contains(&ahead())).await;
            cluster.apply(&format!("restart {b}")).await;
            until("restart", || cluster.read(b, false) == Some(6)).await;
        }
        assert!(cluster.injector.stop(SILENCE_TIMEOUT).await.is_empty());
    });
}
