//! Tests the admin actions, membership changes and sessions of a Rust test.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rashomon::Session;
use rashomon::prelude::*;
use tokio::time::sleep;

use super::rust_tests::{assert_fails, failure_in, files_named};
use crate::support::TestDir;

const IN_VIRTUAL_TIME: u8 = 0;
const IN_REAL_TIME: u8 = 1;
const ADDS_SLOWLY: u8 = 2;
const REMOVES_SLOWLY: u8 = 3;
const REFUSES_CHANGES: u8 = 4;
const FORGETS_AT_TRANSFER: u8 = 5;
const PANICS_AT_ADD: u8 = 6;
const LOSES_RESULTS: u8 = 7;
const JOINS_UNNOTICED: u8 = 8;
/// Serves nothing from a transfer until it has reached its successor.
const WAITS_FOR_SUCCESSOR: u8 = 9;
const CORRECT: u8 = 10;

/// What the nodes of each kind of [`Baton`] have done.
static EVENTS: Mutex<BTreeMap<u8, Vec<String>>> = Mutex::new(BTreeMap::new());

fn events(kind: u8) -> Vec<String> {
    EVENTS.lock().unwrap().remove(&kind).unwrap_or_default()
}

fn read_or_write(values: &mut BTreeMap<String, Value>, operation: &Operation) -> Attempt {
    let stored = values.entry(operation.key_name()).or_default();
    if !operation.is_read() {
        stored.clone_from(&operation.value);
    }
    Attempt::Done(stored.clone())
}

#[derive(Default)]
struct Leadership {
    term: u64,
    values: BTreeMap<String, Value>,
}

/// A store whose leader has the only replica, and hands it to its successor. It needs a healthy network.
struct Baton<const KIND: u8> {
    setup: Setup,
    leadership: Arc<Mutex<Option<Leadership>>>,
}

impl<const KIND: u8> Baton<KIND> {
    fn note(&self, event: &str) {
        let event = format!("{}: {event}", self.setup.node);
        EVENTS.lock().unwrap().entry(KIND).or_default().push(event);
    }

    async fn hand_over(&self, to: Node) -> Result<(), StartError> {
        let mut leadership = self.leadership.lock().unwrap().take().ok_or("not the leader")?;
        leadership.term += 1;
        if KIND == FORGETS_AT_TRANSFER {
            leadership.values.clear();
        }
        let take_over = async |peer: Arc<Self>| *peer.leadership.lock().unwrap() = Some(leadership);
        Ok(self.setup.network().call(to, take_over).await?)
    }
}

impl<const KIND: u8> Drop for Baton<KIND> {
    fn drop(&mut self) {
        self.note("stops");
    }
}

impl<const KIND: u8> Embedded for Baton<KIND> {
    const NAME: &str = "baton";
    const FUNCTIONS: &[&str] = &["read", "write"];
    const ADMIN_ACTIONS: &[&str] = &["add", "remove", "transfer", "compact"];
    const SURVIVES_MINORITY: bool = KIND == WAITS_FOR_SUCCESSOR;

    async fn start(setup: Setup) -> Result<Self, StartError> {
        let is_first = setup.disk::<AtomicU64>("starts").fetch_add(1, Relaxed) == 0;
        let node = Baton { leadership: setup.disk("leadership"), setup };
        if is_first && node.setup.node == Node(1) {
            *node.leadership.lock().unwrap() = Some(Leadership::default());
        }
        let founders: BTreeSet<Node> = node.setup.initial_members().collect();
        assert_eq!(founders, [1, 2, 3].map(Node).into());
        assert!(node.setup.nodes().eq(&founders | &[node.setup.node].into()));
        node.note("starts");
        Ok(node)
    }

    async fn perform(&self, operation: &Operation) -> Attempt {
        match &mut *self.leadership.lock().unwrap() {
            Some(leadership) => read_or_write(&mut leadership.values, operation),
            None => Attempt::Elsewhere { leader: None, why: "not the leader".into() },
        }
    }

    fn leads(&self) -> Option<u64> {
        self.leadership.lock().unwrap().as_ref().map(|leadership| leadership.term)
    }

    async fn admin(&self, action: &str, node: Node) -> Result<(), StartError> {
        match (KIND, action) {
            (ADDS_SLOWLY, "add") => sleep(Duration::from_millis(700)).await,
            (REMOVES_SLOWLY, "remove") => sleep(Duration::from_secs(9)).await,
            (REFUSES_CHANGES, _) => return Err("not now".into()),
            (PANICS_AT_ADD, "add") => panic!("two changes at once"),
            (IN_REAL_TIME, "add") => assert_ne!(self.setup.peer(node).unwrap().port(), 0),
            _ => assert_eq!(self.setup.peer(Node(99)), None),
        }
        self.note(&format!("{action} {node}"));
        match (KIND, action) {
            (LOSES_RESULTS, "remove") => Err("the response was lost".into()),
            (JOINS_UNNOTICED, "add") if node != self.setup.node => {
                self.hand_over(node).await?;
                Err("deposed".into())
            }
            (JOINS_UNNOTICED, _) => Err("already a member".into()),
            (WAITS_FOR_SUCCESSOR, "transfer") => {
                let leadership = self.leadership.lock().unwrap().take();
                let (network, own) = (self.setup.network::<Self>(), self.leadership.clone());
                tokio::spawn(async move {
                    while network.call(node, async |_| ()).await.is_err() {}
                    *own.lock().unwrap() = leadership;
                });
                Ok(())
            }
            (_, "transfer") => self.hand_over(node).await,
            _ => Ok(()),
        }
    }
}

fn with_steps<E: Embedded>(seconds: u64, steps: &[&str]) -> Test<E> {
    let schedule = format!("then wait 300ms; then {}", steps.join("; then "));
    let test = Test::new().seeds(1..=1).time_limit(Duration::from_secs(seconds));
    test.options(&format!("--once --rate 50 --schedule '{schedule}'"))
}

const WAIT: &str = "wait for membership within 10s";

fn assert_every_action_arrives<const KIND: u8>(test: fn(Test<Baton<KIND>>) -> Test<Baton<KIND>>) {
    let steps = [
        ["add", WAIT, "add", WAIT, "transfer to n4", WAIT],
        ["remove n1", WAIT, "retire n2", WAIT, "admin compact on n3", "wait for admin within 10s"],
        [
            "kill n1, n5",
            "wait 100ms",
            "restart",
            "kill n4",
            "restart",
            "wait for 5 writes within 9s",
        ],
    ];
    test(with_steps(4, &steps.concat())).run();
    let events = events(KIND);
    let is_action = |event: &&String| !event.ends_with("starts") && !event.ends_with("stops");
    let actions: Vec<&String> = events.iter().filter(is_action).collect();
    let scheduled = [
        "n1: add n4",
        "n1: add n5",
        "n1: transfer n4",
        "n4: remove n1",
        "n4: remove n2",
        "n3: compact n3",
    ];
    // Each remaining member then leads during its final reads.
    let rotation = ["n4: transfer n3", "n3: transfer n4", "n4: transfer n5"];
    assert_eq!(actions, [&scheduled[..], &rotation].concat(), "{events:?}");
    let position = |event: &str| events.iter().position(|found| found == event).unwrap();
    assert!(position("n4: starts") < position("n1: add n4"), "{events:?}");
    assert!(position("n2: stops") < position("n4: transfer n3"), "{events:?}");
    assert!(position("n1: stops") > position("n4: transfer n5"), "{events:?}");
    let starts = |node| events.iter().filter(|event| **event == format!("n{node}: starts")).count();
    assert_eq!([1, 2, 3, 4, 5].map(starts), [1, 1, 1, 2, 2], "{events:?}");
}

#[test]
fn every_action_reaches_its_node_in_virtual_time() {
    assert_every_action_arrives::<IN_VIRTUAL_TIME>(|test| {
        test.simulated().options("--without-virtual-std")
    });
}

#[test]
#[ignore = "slow tier"]
fn every_action_reaches_its_node_in_real_time() {
    assert_every_action_arrives::<IN_REAL_TIME>(|test| test);
}

#[test]
#[ignore = "slow tier"]
fn a_late_call_cannot_undo_a_later_change() {
    with_steps::<Baton<ADDS_SLOWLY>>(9, &["add", "wait 100ms", "retire n4"])
        .simulated()
        .options("--without-virtual-std")
        .run();
    let added = events(ADDS_SLOWLY);
    assert!(added.contains(&"n1: remove n4".into()), "{added:?}");
    assert!(!added.contains(&"n1: add n4".into()), "{added:?}");

    // The removal is abandoned, so the node is added again.
    with_steps::<Baton<REMOVES_SLOWLY>>(12, &["add", WAIT, "remove n4"])
        .simulated()
        .options("--without-virtual-std")
        .run();
    let mut removed = events(REMOVES_SLOWLY);
    removed.retain(|event| event.ends_with(" n4") && !event.contains("transfer"));
    assert_eq!(removed, ["n1: add n4"; 2]);
}

#[test]
#[ignore = "slow tier"]
fn a_removal_in_doubt_counts_against_the_three_members() {
    let steps = ["add", WAIT, "remove n4", WAIT, "remove n3", WAIT];
    with_steps::<Baton<LOSES_RESULTS>>(15, &steps)
        .simulated()
        .options("--without-virtual-std")
        .run();
    let events = events(LOSES_RESULTS);
    assert!(events.contains(&"n1: remove n4".into()), "{events:?}");
    assert!(!events.contains(&"n1: remove n3".into()), "{events:?}");
}

#[test]
#[ignore = "slow tier"]
fn clients_reach_a_leader_whose_add_never_succeeded() {
    with_steps::<Baton<JOINS_UNNOTICED>>(3, &["kill n3", "restart", "add"])
        .simulated()
        .options("--without-virtual-std")
        .run();
}

#[test]
#[ignore = "slow tier"]
fn an_error_of_an_action_is_no_violation_but_a_panic_is() {
    let steps = ["kill n3", "restart", "add", "transfer to n2", "admin compact on n1"];
    let dir = TestDir::new();
    let out = format!("--keep-valid --out '{}'", dir.path().display());
    with_steps::<Baton<REFUSES_CHANGES>>(3, &steps)
        .simulated()
        .options("--without-virtual-std")
        .options(&out)
        .run();
    let page = files_named("index.html", dir.path()).concat();
    assert!(page.contains("the final reads omit n4"), "{page}");
    let test =
        with_steps::<Baton<PANICS_AT_ADD>>(3, &steps).simulated().options("--without-virtual-std");
    assert_fails(test, "VIOLATION", &["two changes at once"]);
}

#[test]
#[ignore = "slow tier"]
fn every_pair_of_an_action_and_a_fault_gives_the_true_verdict() {
    let actions = ["add", "remove n2", "retire n2", "admin compact on n2"];
    // This store sends no messages between transfers, so a fault of a link would have no effect.
    let faults = ["kill n2", "pause n2"];
    for (action, fault) in actions.iter().flat_map(|action| faults.map(|fault| (action, fault))) {
        let fault = format!("{fault} for 500ms");
        let steps = ["add", WAIT, &fault, action, WAIT, "wait 300ms", "transfer to n3"];
        println!("{steps:?}");
        with_steps::<Baton<CORRECT>>(2, &steps).simulated().options("--without-virtual-std").run();
        let forgetful = with_steps::<Baton<FORGETS_AT_TRANSFER>>(2, &steps)
            .simulated()
            .options("--without-virtual-std");
        assert_fails(forgetful, "VIOLATION", &[]);
    }
}

#[test]
#[ignore = "slow tier"]
fn a_majority_must_serve_after_a_transfer_to_a_node_that_is_away() {
    let steps = [
        "cut n3 | rest",
        "wait 1s",
        "transfer to n3",
        WAIT,
        "wait for majority within 20s",
        "heal",
    ];
    let test = with_steps::<Baton<WAITS_FOR_SUCCESSOR>>(15, &steps)
        .simulated()
        .options("--without-virtual-std");
    assert_fails(test, "VIOLATION", &["n1 and n2 accepted no write", "with n3 cut off"]);
}

const ACTION_LISTS: [&[&str]; 5] =
    [&["compact"], &["add"], &["transfer"], &["Compact now"], &["unimplemented"]];

/// A store whose node n1 has all values. Any admin action there deletes them.
struct Primary<const ACTIONS: usize> {
    node: Node,
    values: Arc<Mutex<BTreeMap<String, Value>>>,
}

impl<const ACTIONS: usize> Embedded for Primary<ACTIONS> {
    const NAME: &str = "primary";
    const FUNCTIONS: &[&str] = &["read", "write"];
    const HAS_LEADER: bool = false;
    const ADMIN_ACTIONS: &[&str] = ACTION_LISTS[ACTIONS];

    async fn start(setup: Setup) -> Result<Self, StartError> {
        Ok(Primary { node: setup.node, values: setup.disk("values") })
    }

    async fn perform(&self, operation: &Operation) -> Attempt {
        if self.node != Node(1) {
            return Attempt::Elsewhere { leader: Some(Node(1)), why: "a backup".into() };
        }
        read_or_write(&mut self.values.lock().unwrap(), operation)
    }

    async fn admin(&self, _action: &str, _node: Node) -> Result<(), StartError> {
        self.values.lock().unwrap().clear();
        Ok(())
    }
}

#[test]
#[ignore = "slow tier"]
fn the_default_walk_finds_a_faulty_action_and_minimises_to_it() {
    let test = Test::<Primary<0>>::new()
        .simulated()
        .options("--without-virtual-std")
        .time_limit(Duration::from_secs(8));
    let dir = TestDir::new();
    let options = "--rate 50 --jobs 1";
    let message = failure_in(test.seeds(1..=30).options(options), dir.path());
    let schedule = message.split("\nschedule").nth(1).unwrap().split("\nagain").next().unwrap();
    let faults: Vec<&str> = schedule
        .lines()
        .filter(|line| !line.contains("wait") && !line.contains("repeat"))
        .collect();
    assert!(faults.len() == 1 && faults[0].contains("admin compact"), "{message}");
}

#[test]
fn a_wrong_list_of_actions_is_refused() {
    assert_fails(Test::<Primary<1>>::new(), "UNKNOWN", &["list `add` and `remove` together"]);
    assert_fails(Test::<Primary<2>>::new(), "UNKNOWN", &["`transfer`, which needs a leader"]);
    assert_fails(Test::<Primary<3>>::new(), "UNKNOWN", &["rename `Compact now`"]);
    assert_fails(
        with_steps::<Primary<4>>(1, &["admin other on n1"]),
        "UNKNOWN",
        &["unimplemented"],
    );
}

/// A counter at n1 that loses the response to the first attempt at each increment.
struct Counter<const IS_SAFE: bool, const REMEMBERS: bool> {
    node: Node,
    counts: Mutex<BTreeMap<String, i64>>,
    /// The session and the number of each increment so far.
    requests: Mutex<BTreeSet<(u64, u64)>>,
}

/// The number of increments that [`Counter`] has recognised.
static REPETITIONS: AtomicU64 = AtomicU64::new(0);

impl<const IS_SAFE: bool, const REMEMBERS: bool> Embedded for Counter<IS_SAFE, REMEMBERS> {
    const NAME: &str = "counter";
    const FUNCTIONS: &[&str] = &["read", "increment"];
    const HAS_LEADER: bool = false;
    const RETRIES_SAFE: bool = IS_SAFE;

    async fn start(setup: Setup) -> Result<Self, StartError> {
        assert!(Session::current().is_none());
        Ok(Counter { node: setup.node, counts: Mutex::default(), requests: Mutex::default() })
    }

    async fn perform(&self, operation: &Operation) -> Attempt {
        let session = Session::current().unwrap();
        let latest = session.state::<AtomicU64>().swap(session.request(), Relaxed);
        assert!(session.request() > 0 && session.request() - latest <= 1);
        if self.node != Node(1) {
            return Attempt::Elsewhere { leader: Some(Node(1)), why: "a backup".into() };
        }
        let mut counts = self.counts.lock().unwrap();
        let count = counts.entry(operation.key_name()).or_default();
        if operation.is_read() {
            return Attempt::Done(Value::Int(*count));
        }
        let is_new = self.requests.lock().unwrap().insert((session.id(), session.request()));
        assert!(is_new || IS_SAFE, "the update was sent again");
        if is_new || !REMEMBERS {
            *count += operation.value.as_int().unwrap();
        } else {
            REPETITIONS.fetch_add(1, Relaxed);
        }
        match is_new && session.request().is_multiple_of(4) {
            true => Attempt::Unsure("the response was lost".into()),
            false => Attempt::Done(operation.value.clone()),
        }
    }
}

#[test]
fn a_retry_has_the_same_session_and_number_and_must_apply_once() {
    let steps = ["kill n2", "wait 500ms", "restart"];
    with_steps::<Counter<false, false>>(3, &steps)
        .simulated()
        .options("--without-virtual-std")
        .run();
    with_steps::<Counter<true, true>>(3, &steps).simulated().options("--without-virtual-std").run();
    assert!(REPETITIONS.load(Relaxed) > 0);
    assert_fails(
        with_steps::<Counter<true, false>>(3, &steps).simulated().options("--without-virtual-std"),
        "VIOLATION",
        &[],
    );
}

/// A store whose backups get the writes of n1 late. A session's token is the latest version it has seen.
struct Lagging<const USES_TOKENS: bool> {
    setup: Setup,
    state: Mutex<(u64, BTreeMap<String, Value>)>,
}

impl<const USES_TOKENS: bool> Embedded for Lagging<USES_TOKENS> {
    const NAME: &str = "lagging";
    const FUNCTIONS: &[&str] = &["read", "write"];
    const HAS_LEADER: bool = false;

    async fn start(setup: Setup) -> Result<Self, StartError> {
        Ok(Lagging { setup, state: Mutex::default() })
    }

    async fn perform(&self, operation: &Operation) -> Attempt {
        let token = Session::current().unwrap().state::<AtomicU64>();
        if self.setup.node != Node(1) && !operation.is_read() {
            return Attempt::Elsewhere { leader: Some(Node(1)), why: "a backup".into() };
        }
        while USES_TOKENS && self.state.lock().unwrap().0 < token.load(Relaxed) {
            sleep(Duration::from_millis(5)).await;
        }
        let (version, values) = &mut *self.state.lock().unwrap();
        let result = read_or_write(values, operation);
        if !operation.is_read() {
            *version += 1;
            for backup in [Node(2), Node(3)] {
                let state = (*version, values.clone());
                self.setup
                    .network()
                    .send(backup, |peer: &Self| *peer.state.lock().unwrap() = state);
            }
        }
        token.fetch_max(*version, Relaxed);
        result
    }
}

#[test]
#[ignore = "slow tier"]
fn a_token_travels_with_its_session() {
    fn roaming<const USES_TOKENS: bool>() -> Test<Lagging<USES_TOKENS>> {
        let test = with_steps(4, &["slow n1 -> n2, n3 by 300ms"])
            .simulated()
            .options("--without-virtual-std");
        test.expect("read-your-writes,monotonic-reads".parse().unwrap())
            .clocks(Clocks::PERFECT)
            .options("--roam --rate 200")
    }
    roaming::<true>().run();
    assert_fails(roaming::<false>(), "VIOLATION", &[]);
}
