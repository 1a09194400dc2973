//! Tests the rule that a healthy majority serves, on quorum stores in virtual time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rashomon::prelude::*;
use tokio::time::Instant;

use super::rust_tests::{assert_fails, failure_in, files_named};
use crate::support::TestDir;

const CORRECT: u8 = 0;
/// A node stops acting as a replica after its restart.
const STUCK_AFTER_RESTART: u8 = 1;
const WRITES_TO_ALL: u8 = 2;
/// Each write needs n1.
const FIXED_PRIMARY: u8 = 3;
/// A write that misses a node locks its key for good, unless it is the key's first.
const LOCKS_KEYS: u8 = 4;
/// After 5 s, each write needs all nodes.
const LOSES_TOLERANCE: u8 = 5;
/// A node serves nothing from its first lost call until 16 s.
const FREEZES: u8 = 6;
/// n2 reports an old position.
const LAGS: u8 = 7;
/// A node accepts no write for 12 s after it has lost a peer.
const SLOW: u8 = 8;
/// The same, and the store declares its election time.
const DECLARED_SLOW: u8 = 9;
/// A node that was lost counts again after three operations. Until then, the cluster survives no other loss.
const DYNAMIC_QUORUM: u8 = 10;
/// Only the keys of the workload exist.
const FIXED_KEYS: u8 = 11;
/// Only the values of the workload fit.
const SMALL_VALUES: u8 = 12;
/// From 7 s on, the store is full.
const FILLS_UP: u8 = 13;

/// The number of operations after which each node of the one `DYNAMIC_QUORUM` cluster has rejoined.
static REJOINING: Mutex<BTreeMap<Node, u32>> = Mutex::new(BTreeMap::new());

type Versioned = (u64, Option<i64>);

struct Replica<const FLAW: u8, const CLAIMS: bool> {
    values: Arc<Mutex<BTreeMap<String, Versioned>>>,
    locked: Mutex<BTreeSet<String>>,
    setup: Setup,
    network: Network<Self>,
    started: Instant,
    is_restart: bool,
    /// The time since which some peer has not answered.
    degraded: Mutex<Option<Instant>>,
}

impl<const FLAW: u8, const CLAIMS: bool> Replica<FLAW, CLAIMS> {
    /// Offers a value to all nodes. Returns the value of each that answers promptly.
    async fn exchange(&self, key: &str, offered: Versioned) -> BTreeMap<Node, Versioned> {
        let mut calls = tokio::task::JoinSet::new();
        for node in self.setup.nodes() {
            let (network, key) = (self.network.clone(), key.to_owned());
            let merge = async move |peer: Arc<Self>| {
                let mut values = peer.values.lock().unwrap();
                let stored = values.entry(key).or_default();
                *stored = offered.max(*stored);
                (FLAW != STUCK_AFTER_RESTART || !peer.is_restart).then_some((node, *stored))
            };
            let limit = Duration::from_millis(40);
            calls
                .spawn(tokio::time::timeout(limit, async move { network.call(node, merge).await }));
        }
        calls.join_all().await.into_iter().flatten().flatten().flatten().collect()
    }

    fn refuses(&self, operation: &Operation, answers: &BTreeMap<Node, Versioned>) -> bool {
        let is_complete = answers.len() == self.setup.nodes().count();
        let mut degraded = self.degraded.lock().unwrap();
        *degraded = match *degraded {
            _ if !is_complete => degraded.or(Some(Instant::now())),
            since => since.filter(|_| FLAW == FREEZES),
        };
        let mut locked = self.locked.lock().unwrap();
        if !is_complete && answers.values().any(|(version, _)| *version > 0) {
            locked.insert(operation.key_name());
        }
        match FLAW {
            _ if 2 * answers.len() <= self.setup.nodes().count() => true,
            FREEZES => degraded.is_some() && self.started.elapsed() < Duration::from_secs(16),
            DYNAMIC_QUORUM => {
                let mut rejoining = REJOINING.lock().unwrap();
                let lost = self.setup.nodes().filter(|node| !answers.contains_key(node));
                rejoining.extend(lost.map(|node| (node, 3)));
                if is_complete {
                    rejoining.values_mut().for_each(|remaining| *remaining -= 1);
                    rejoining.retain(|_, remaining| *remaining > 0);
                }
                rejoining.len() > 1 || rejoining.contains_key(&self.setup.node)
            }
            _ if operation.is_read() => false,
            FILLS_UP => self.started.elapsed() > Duration::from_secs(7) || self.is_restart,
            FIXED_KEYS => operation.key_name().starts_with("x95000"),
            SMALL_VALUES => operation.value.as_int().is_some_and(|value| value > 1_000_000_000),
            WRITES_TO_ALL => !is_complete,
            FIXED_PRIMARY => !answers.contains_key(&Node(1)),
            LOCKS_KEYS => locked.contains(&operation.key_name()),
            LOSES_TOLERANCE => !is_complete && self.started.elapsed() > Duration::from_secs(5),
            SLOW | DECLARED_SLOW => degraded.is_some_and(|since| since.elapsed().as_secs() < 12),
            _ => false,
        }
    }
}

impl<const FLAW: u8, const CLAIMS: bool> Embedded for Replica<FLAW, CLAIMS> {
    const NAME: &str = "quorum";
    const FUNCTIONS: &[&str] = &["read", "write"];
    const HAS_LEADER: bool = false;
    const SURVIVES_MINORITY: bool = CLAIMS;
    const ELECTION_TIME: Option<Duration> = match FLAW {
        DECLARED_SLOW => Some(Duration::from_secs(13)),
        // A cut of one second then shows that the store survives it.
        _ if !CLAIMS => Some(Duration::from_millis(500)),
        _ => None,
    };

    async fn start(setup: Setup) -> Result<Self, StartError> {
        let has_started = setup.disk::<Mutex<bool>>("has started");
        let is_restart = std::mem::replace(&mut *has_started.lock().unwrap(), true);
        Ok(Replica {
            values: setup.disk("values"),
            locked: Mutex::default(),
            network: setup.network(),
            setup,
            started: Instant::now(),
            is_restart,
            degraded: Mutex::default(),
        })
    }

    async fn perform(&self, operation: &Operation) -> Attempt {
        let key = operation.key_name();
        let answers = self.exchange(&key, (0, None)).await;
        if self.refuses(operation, &answers) {
            return Attempt::Refused("unavailable".into());
        }
        let mut newest = answers.into_values().max().unwrap();
        if !operation.is_read() {
            newest = (newest.0 + 1, operation.value.as_int());
        }
        match 2 * self.exchange(&key, newest).await.len() > self.setup.nodes().count() {
            true => Attempt::Done(newest.1.map_or(Value::Nil, Value::Int)),
            false => Attempt::Unsure("no majority".into()),
        }
    }

    fn applied(&self) -> Option<u64> {
        (FLAW == LAGS).then_some(if self.setup.node == Node(2) { 3 } else { 7 })
    }
}

/// Each node is lost once, and n3 restarts.
const EACH_NODE: &str =
    "at 1s cut n1 | rest for 1s; at 3s cut n2 | rest for 1s; at 5s kill n3 for 1s";
const AFTER_RECOVERY: &str = "connected after the final reads";
const CLAIM: &str = "claims to survive the loss of any minority";

fn campaign<E: Embedded>(seconds: u64) -> Test<E> {
    let test = Test::new()
        .simulated()
        .options("--without-virtual-std")
        .seeds(1..=1)
        .time_limit(Duration::from_secs(seconds));
    test.options("--jobs 1 --rate 30")
}

/// Returns a single run, because confirming a missed deadline in real time would take as long.
fn once<E: Embedded>(seconds: u64, schedule: &str) -> Test<E> {
    campaign(seconds).options(&format!("--once --schedule '{schedule}'"))
}

/// Runs `test`, which must end with a violation whose whole message has these `parts`. Returns that message.
#[track_caller]
fn violation<E: Embedded>(test: Test<E>, parts: &[&str]) -> String {
    let dir = TestDir::new();
    let summary = failure_in(test, dir.path());
    assert!(summary.starts_with("VIOLATION"), "{summary}");
    let results = files_named("results.json", dir.path()).concat();
    let results: serde_json::Value = serde_json::from_str(&results).unwrap();
    let why = results["why"].as_str().unwrap();
    for part in parts {
        assert!(why.contains(part), "{part}: {why}");
    }
    why.to_owned()
}

/// Runs `test`, which must pass, and returns its notes and its history.
fn passed<E: Embedded>(test: Test<E>) -> (String, String) {
    let dir = TestDir::new();
    test.options(&format!("--keep-valid --out '{}'", dir.path().display())).run();
    let [results, history] =
        ["results.json", "history.jsonl"].map(|name| files_named(name, dir.path()).concat());
    assert!(!results.is_empty() && !history.is_empty());
    let results: serde_json::Value = serde_json::from_str(&results).unwrap();
    (results["notes"].to_string(), history)
}

#[test]
#[ignore = "slow tier"]
fn a_stuck_replica_is_found_and_named_with_a_claim_or_a_precedent() {
    let parts = ["n3 is probably stuck", "SURVIVES_MINORITY"];
    assert_fails(once::<Replica<STUCK_AFTER_RESTART, false>>(7, EACH_NODE), "UNKNOWN", &parts);
    for (nodes, stuck) in [(3, 1), (3, 2), (3, 3), (4, 4), (5, 1), (5, 3), (5, 5)] {
        // Another kill would leave a second node stuck, so that the control fails too.
        for other_fault in ["; at 0.2s cut n2 | rest for 0.3s", "; at 0.2s pause n2 for 0.3s"] {
            let schedule = format!("at 1s kill n{stuck} for 0.5s{other_fault}");
            let test = once::<Replica<STUCK_AFTER_RESTART, true>>(2, &schedule).nodes(nodes);
            let message = violation(test, &[AFTER_RECOVERY, CLAIM]);
            let suspects = message.split_once(", so ").unwrap().1.split_once("probably").unwrap().0;
            assert!(suspects.contains(&format!("n{stuck}")), "{schedule}: {message}");
        }
    }
}

#[test]
#[ignore = "slow tier"]
fn a_stalled_majority_is_waived_by_its_own_symptom() {
    let dir = TestDir::new();
    let stalled = || once::<Replica<STUCK_AFTER_RESTART, true>>(7, EACH_NODE);
    failure_in(stalled(), dir.path());
    let entry = files_named("known-issues.toml", dir.path()).remove(0);
    assert!(entry.contains("majority-stalled") && !entry.contains("not-recovered"), "{entry}");
    let known = dir.path().join("known.toml");
    std::fs::write(&known, entry).unwrap();
    let options = format!("--known '{}'", known.display());
    stalled().options(&options).run();
    let lagging = once::<Replica<LAGS, false>>(2, "at 1s kill n3 for 0.5s").options(&options);
    violation(lagging, &["have not applied the same entries"]);
}

#[test]
fn without_a_claim_or_a_precedent_nobody_is_accused_and_the_run_says_so() {
    let (results, _) =
        passed(once::<Replica<STUCK_AFTER_RESTART, false>>(2, "at 1s kill n3 for 0.5s"));
    assert!(results.contains("a stuck replica may go unnoticed"), "{results}");
    assert!(results.contains("(survives_minority)"), "{results}");
}

#[test]
#[ignore = "slow tier"]
fn every_node_of_a_correct_store_is_needed_outside_the_history() {
    for (nodes, fault) in
        [(3, "cut n1 | rest"), (4, "pause n1"), (5, "kill n1"), (7, "hold n1 | rest")]
    {
        let test = once::<Replica<CORRECT, true>>(2, &format!("at 1s {fault} for 0.5s"));
        let (results, history) = passed(test.nodes(nodes));
        assert_eq!(results.matches("without n").count(), 2, "{results}");
        assert!(!results.contains("unnoticed"), "{results}");
        assert!(!history.contains(r#""fault":2"#) && !history.contains("x95000"), "{history}");
    }
    let (results, _) = passed(campaign::<Replica<CORRECT, true>>(2).options("--nemesis none"));
    assert!(!results.contains("without n") && !results.contains("unnoticed"), "{results}");
}

#[test]
#[ignore = "slow tier"]
fn stores_that_need_particular_nodes_are_never_accused() {
    let schedule = format!("{EACH_NODE}; at 7s cut n1 | rest for 12s");
    let (results, _) = passed(once::<Replica<WRITES_TO_ALL, false>>(20, &schedule));
    assert!(results.contains("no node was taken away"), "{results}");
    let (results, _) = passed(once::<Replica<FIXED_PRIMARY, false>>(20, &schedule));
    assert!(results.contains("without n2") && !results.contains("without n1"), "{results}");
    campaign::<Replica<WRITES_TO_ALL, false>>(20).seeds(1..=5).run();
    campaign::<Replica<FIXED_PRIMARY, false>>(20).seeds(1..=5).run();
    campaign::<Replica<CORRECT, true>>(20).seeds(1..=5).run();
}

#[test]
#[ignore = "slow tier"]
fn a_majority_must_serve_during_a_fault_only_if_it_is_healthy() {
    for (faults, is_judged) in [
        ("cut n1 | rest", true),
        ("hold n1 | rest", true),
        ("kill n1", true),
        ("pause n1", true),
        ("kill n1; at 1s cut n1 | n2", true),
        ("cut n1 | n2", false),
        ("cut n1 -> rest", false),
        ("cut rest -> n1", false),
        ("kill n1; at 1s cut n2 -> n3", false),
        ("kill n1; at 1s slow n2 | n3 by 1ms", false),
        ("kill n1; at 1s pause n2", false),
    ] {
        let test = once::<Replica<WRITES_TO_ALL, true>>(13, &format!("at 1s {faults}"));
        let message = violation(test, &[CLAIM]);
        assert_eq!(!message.contains(AFTER_RECOVERY), is_judged, "{faults}: {message}");
    }
}

#[test]
#[ignore = "slow tier"]
fn a_precedent_needs_the_same_nodes_and_a_cut_is_none_for_a_kill() {
    for (first, second, is_judged) in [
        ("cut n1 | rest", "cut n1 | rest", true),
        ("pause n1", "cut n1 | rest", true),
        ("cut n2 | rest", "cut n1 | rest", false),
        ("cut n1 | rest", "kill n1", false),
    ] {
        let schedule = format!("at 1s {first} for 1s; at 6s {second}");
        let test = once::<Replica<LOSES_TOLERANCE, false>>(18, &schedule);
        let dir = TestDir::new();
        assert!(failure_in(test, dir.path()).starts_with("UNKNOWN"), "{schedule}");
        let message = files_named("results.json", dir.path()).concat();
        assert!(message.contains("served without"), "{schedule}: {message}");
        assert_eq!(!message.contains(AFTER_RECOVERY), is_judged, "{schedule}: {message}");
    }
}

#[test]
#[ignore = "slow tier"]
fn a_node_may_rejoin_before_the_next_is_taken_away() {
    let (results, _) = passed(once::<Replica<DYNAMIC_QUORUM, false>>(7, EACH_NODE));
    assert_eq!(results.matches("without n").count(), 2, "{results}");
    let hasty = "at 7s cut n1 | rest; at 8s heal; at 8s cut n2 | rest for 12s";
    passed(once::<Replica<DYNAMIC_QUORUM, false>>(21, &format!("{EACH_NODE}; {hasty}")));
}

#[test]
#[ignore = "slow tier"]
fn a_store_that_rejects_only_the_rule_s_own_writes_is_not_accused() {
    let (results, _) = passed(once::<Replica<SMALL_VALUES, true>>(7, EACH_NODE));
    assert_eq!(results.matches("without n").count(), 2, "{results}");
    // The only client talks to n1, so the majority gets no write of the workload.
    let test = once::<Replica<FIXED_KEYS, true>>(24, "at 10s cut n1 | rest for 12s");
    passed(test.options("--concurrency 1"));
}

#[test]
#[ignore = "slow tier"]
fn the_walk_holds_a_fault_until_the_deadline() {
    let test = campaign::<Replica<WRITES_TO_ALL, true>>(20).options("--once");
    let message = violation(test, &[CLAIM]);
    assert!(!message.contains(AFTER_RECOVERY), "{message}");
}

#[test]
#[ignore = "slow tier"]
fn locked_keys_are_no_stuck_cluster() {
    let schedule = "at 1s cut n1 | rest for 3s; at 5s cut n2 | rest for 12s";
    let (results, _) = passed(once::<Replica<LOCKS_KEYS, true>>(18, schedule));
    assert!(results.contains("writes did not recover"), "{results}");
    assert_eq!(results.matches("without n").count(), 2, "{results}");
}

#[test]
#[ignore = "slow tier"]
fn the_deadline_follows_the_election_time_and_the_recovery_timeout() {
    let schedule = "at 1s cut n1 | rest for 14s";
    violation(once::<Replica<SLOW, true>>(16, schedule), &["no write for 9."]);
    passed(once::<Replica<SLOW, true>>(16, schedule).options("--recovery-timeout 13s"));
    passed(once::<Replica<DECLARED_SLOW, true>>(16, schedule));
}

#[test]
fn a_replica_that_reports_an_old_position_has_not_recovered() {
    let test = once::<Replica<LAGS, false>>(2, "at 1s kill n1 for 0.5s");
    violation(test, &["n1 and n2 have not applied the same entries"]);
}

#[test]
fn a_cluster_that_is_frozen_from_its_first_fault_is_unknown() {
    let test = campaign::<Replica<FREEZES, false>>(15).options("--once --nemesis partition");
    assert_fails(test, "UNKNOWN", &["a connected majority served nothing"]);
}

#[test]
fn a_store_that_never_accepts_a_write_again_is_unknown() {
    let test = once::<Replica<FILLS_UP, false>>(7, EACH_NODE);
    assert_fails(test, "UNKNOWN", &["no node accepts a write", "stuck or full"]);
}
