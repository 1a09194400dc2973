//! Tests that virtual time hides no bug that real time would find, and accuses no correct store.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex as SyncMutex};
use std::time::Duration;
use std::{fs, io};

use rashomon::prelude::*;
use tokio::sync::{Mutex, Notify};

use super::rust_tests::{assert_fails, failure_in, files_named};
use crate::support::TestDir;

const RENAMES: u8 = 0;
const TRUNCATES: u8 = 1;
const STREAMS_FROM_BLOCKING_WORK: u8 = 2;
const SPINS: u8 = 3;
const SPINS_INSTEAD_OF_SERVING: u8 = 4;
const HANGS_AT_RESTART: u8 = 5;
const TRUSTS_ORDER_OF_CALLS: u8 = 6;
const FAILS_AT_RESTART: u8 = 7;
const OPENS_SOCKET_ONCE: u8 = 8;
const WAITS_WITHOUT_AWAIT: u8 = 9;

/// How [`FAILS_AT_RESTART`] fails.
static FAILURE: AtomicUsize = AtomicUsize::new(0);
/// The number of its restarts.
static RESTARTS: AtomicUsize = AtomicUsize::new(0);
static HAS_OPENED_SOCKET: AtomicBool = AtomicBool::new(false);

/// A store whose node n1 has all values, and rewrites their file at each change.
struct Primary<const KIND: u8> {
    setup: Setup,
    values: Mutex<BTreeMap<String, Operation>>,
    is_stuck: bool,
    latest_call: AtomicU64,
}

/// Spawns two tasks that wake each other for ever.
fn spin() {
    let [one, other] = [(); 2].map(|()| Arc::new(Notify::new()));
    for (own, peer) in [(one.clone(), other.clone()), (other, one)] {
        tokio::spawn(async move {
            loop {
                peer.notify_one();
                own.notified().await;
            }
        });
    }
}

impl<const KIND: u8> Primary<KIND> {
    async fn save(&self, text: String) -> io::Result<()> {
        let path = self.setup.data.join("values");
        match KIND {
            TRUNCATES => {
                tokio::fs::File::create(&path).await?;
                tokio::fs::write(path, text).await
            }
            RENAMES => {
                tokio::fs::write(path.with_extension("new"), text).await?;
                tokio::fs::rename(path.with_extension("new"), path).await
            }
            STREAMS_FROM_BLOCKING_WORK => {
                let (sender, mut parts) = tokio::sync::mpsc::channel(1);
                tokio::task::spawn_blocking(move || {
                    (0..5).try_for_each(|n| sender.blocking_send(n))
                });
                while parts.recv().await.is_some() {}
                fs::write(path, text)
            }
            WAITS_WITHOUT_AWAIT => {
                let (sender, result) = std::sync::mpsc::channel();
                tokio::task::spawn_blocking(move || sender.send(fs::write(path, text)));
                result.recv().unwrap()
            }
            _ => fs::write(path, text),
        }
    }
}

impl<const KIND: u8> Embedded for Primary<KIND> {
    const NAME: &str = "primary";
    const FUNCTIONS: &[&str] = &["read", "write"];
    const HAS_LEADER: bool = false;

    async fn start(setup: Setup) -> Result<Self, StartError> {
        let is_restart = std::mem::replace(
            &mut *setup.disk::<SyncMutex<bool>>("has started").lock().unwrap(),
            true,
        );
        match KIND {
            SPINS | SPINS_INSTEAD_OF_SERVING if is_restart => spin(),
            HANGS_AT_RESTART if is_restart => std::future::pending().await,
            FAILS_AT_RESTART if is_restart => {
                RESTARTS.fetch_add(1, Relaxed);
                match FAILURE.load(Relaxed) {
                    0 => drop(tokio::spawn(async { panic!("the log has a gap") })),
                    1 => drop(tokio::spawn(async { panic!("the vote is missing") })),
                    _ => return Err("the snapshot is torn".into()),
                }
            }
            OPENS_SOCKET_ONCE if !HAS_OPENED_SOCKET.swap(true, Relaxed) => {
                drop(tokio::net::TcpListener::bind(setup.address).await?);
            }
            TRUSTS_ORDER_OF_CALLS if setup.node == Node(2) => {
                let network = setup.network::<Self>();
                tokio::spawn(async move {
                    for number in 1.. {
                        let network = network.clone();
                        let handle = async move |peer: Arc<Self>| {
                            assert!(peer.latest_call.swap(number, Relaxed) < number, "overtaken");
                        };
                        tokio::spawn(async move { network.call(Node(1), handle).await });
                        tokio::time::sleep(Duration::from_millis(5)).await;
                    }
                });
            }
            _ => {}
        }
        let text = fs::read_to_string(setup.data.join("values")).unwrap_or_default();
        let writes = text.lines().map(|line| line.parse::<Operation>().unwrap());
        let values = Mutex::new(writes.map(|write| (write.key_name(), write)).collect());
        let is_stuck = is_restart && KIND == SPINS_INSTEAD_OF_SERVING;
        Ok(Primary { setup, values, is_stuck, latest_call: AtomicU64::new(0) })
    }

    async fn perform(&self, operation: &Operation) -> Attempt {
        if self.setup.node != Node(1) || self.is_stuck {
            return Attempt::Elsewhere { leader: Some(Node(1)), why: "not serving".into() };
        }
        let mut values = self.values.lock().await;
        if operation.is_read() {
            let write = values.get(&operation.key_name());
            return Attempt::Done(write.map_or(Value::Nil, |write| write.value.clone()));
        }
        values.insert(operation.key_name(), operation.clone());
        self.save(values.values().map(|write| format!("{write}\n")).collect()).await.unwrap();
        Attempt::Done(operation.value.clone())
    }
}

const KILLS: &str = "--schedule 'every 100ms until 1900ms kill n1 for 10ms'";
const ONE_KILL: &str = "--rate 50 --schedule 'at 500ms kill n1 for 10ms'";

fn simulated<const KIND: u8>(options: &str) -> Test<Primary<KIND>> {
    let test = Test::new()
        .simulated()
        .options("--without-virtual-std")
        .seeds(1..=1)
        .time_limit(Duration::from_secs(2));
    test.options("--jobs 1").options(options)
}

#[test]
#[ignore = "slow tier"]
fn a_kill_lands_between_two_file_operations() {
    assert_fails(simulated::<TRUNCATES>(KILLS).seeds(1..=10), "VIOLATION", &["kill"]);
    simulated::<RENAMES>(KILLS).seeds(1..=3).run();
}

#[test]
#[ignore = "slow tier"]
fn blocking_work_and_tasks_may_wait_for_each_other() {
    simulated::<WAITS_WITHOUT_AWAIT>(ONE_KILL).run();
    simulated::<STREAMS_FROM_BLOCKING_WORK>(ONE_KILL).run();
}

#[test]
#[ignore = "slow tier"]
fn tasks_that_never_wait_do_not_stop_the_clock() {
    let dir = TestDir::new();
    simulated::<SPINS>(&format!("{ONE_KILL} --out '{}'", dir.path().display())).run();
    let page = files_named("index.html", dir.path()).concat();
    assert!(page.contains("the tasks of n1 stopped waiting at 0.5"), "{page}");
    let stuck = simulated::<SPINS_INSTEAD_OF_SERVING>(ONE_KILL);
    assert_fails(stuck.options("--once --recovery-timeout 2s"), "VIOLATION", &["livelock", "n1"]);
}

#[test]
#[ignore = "slow tier"]
fn a_node_that_hangs_when_it_restarts_is_a_violation() {
    // Confirming this in real time would take a minute.
    let test = simulated::<HANGS_AT_RESTART>(ONE_KILL).options("--once");
    assert_fails(test, "VIOLATION", &["n1 hangs when it starts again"]);
}

#[test]
#[ignore = "slow tier"]
fn calls_overtake_each_other() {
    let slow = "--rate 50 --schedule 'at 500ms slow n2 -> n1 by 100ms for 500ms'";
    assert_fails(simulated::<TRUSTS_ORDER_OF_CALLS>(slow), "VIOLATION", &["overtaken"]);
}

#[test]
#[ignore = "slow tier"]
fn an_entry_waives_only_its_own_crash_which_is_then_not_repeated() {
    for waived in 0..3 {
        FAILURE.store(waived, Relaxed);
        let dir = TestDir::new();
        failure_in(simulated::<FAILS_AT_RESTART>(ONE_KILL).options("--once"), dir.path());
        let known = dir.path().join("known.toml");
        fs::write(&known, files_named("known-issues.toml", dir.path()).concat()).unwrap();
        let test = || {
            simulated::<FAILS_AT_RESTART>(ONE_KILL)
                .options(&format!("--known '{}'", known.display()))
        };
        for other in (0..3).filter(|other| *other != waived) {
            FAILURE.store(other, Relaxed);
            assert_fails(test().options("--once"), "VIOLATION", &["crash"]);
        }
        // A node that cannot start leaves its run without a verdict.
        if waived < 2 {
            FAILURE.store(waived, Relaxed);
            RESTARTS.store(0, Relaxed);
            test().run();
            assert_eq!(RESTARTS.load(Relaxed), 1);
        }
    }
}

#[test]
fn one_run_without_a_verdict_does_not_end_the_campaign() {
    let test = simulated::<OPENS_SOCKET_ONCE>(ONE_KILL).seeds(1..=3);
    assert_fails(test, "UNKNOWN", &["opens a real socket", "2 runs valid"]);
}
