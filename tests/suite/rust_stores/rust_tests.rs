//! Tests `rashomon::Test`, in real and virtual time, on a quorum register and on stores that misbehave.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, mpsc};
use std::time::{Duration, Instant, SystemTime};

use rashomon::prelude::*;
use tokio::task::JoinSet;

use crate::covering::generator;
use crate::support::TestDir;

const CORRECT: u8 = 0;
const READS_LOCALLY: u8 = 1;
const FORGETS: u8 = 2;
const PANICS_AFTER_RESTART: u8 = 3;
const NEVER_RECOVERS: u8 = 4;
/// Works again some real time after a restart, as if it loaded its data on a thread.
const RECOVERS_IN_REAL_TIME: u8 = 5;
const READS_LOCALLY_AT_RANDOM: u8 = 6;
const OPENS_SOCKET: u8 = 7;
const WAITS_FOR_THREAD: u8 = 8;
const BLOCKS: u8 = 9;
const USES_BLOCKING_POOL: u8 = 10;
const PANICS_WHEN_KILLED: u8 = 11;
const CANNOT_RESTART: u8 = 12;
const CHECKS_ORDER: u8 = 13;
const PANICS_IN_MESSAGE: u8 = 14;
const MEASURES_PAUSES: u8 = 15;
/// Forgets in its first run, and cannot start in any other.
const FORGETS_AND_STARTS_ONCE: u8 = 16;
/// Is correct, but panics if a thread is a second late after a restart. Its machine stalls before that.
const RESTARTS_WITH_THREAD: u8 = 17;
/// Forgets, and takes as much real time as on a busy machine.
const FORGETS_SLOWLY: u8 = 18;

/// A value with its version: a counter, and the seed and number of its writer's operation.
type Versioned = ((u64, u64), Value);

/// The multi-writer register of Attiya, Bar-Noy and Dolev, with one `FLAW`.
struct Register<const FLAW: u8> {
    values: std::sync::Arc<Mutex<BTreeMap<String, Versioned>>>,
    nodes: Vec<Node>,
    network: Network<Self>,
    next_writer: Mutex<u64>,
    restarted_at: Option<Instant>,
}

impl<const FLAW: u8> Register<FLAW> {
    /// Stores `offered` if it is newer, and returns the latest version.
    fn merge(&self, key: &str, offered: Versioned) -> Versioned {
        let mut values = self.values.lock().unwrap();
        let stored = values.entry(key.to_owned()).or_default();
        if offered.0 > stored.0 {
            *stored = offered;
        }
        stored.clone()
    }

    async fn merge_at_majority(&self, key: &str, offered: &Versioned) -> Option<Versioned> {
        let mut calls = JoinSet::new();
        for &node in &self.nodes {
            let (network, key, offered) = (self.network.clone(), key.to_owned(), offered.clone());
            calls.spawn(async move {
                network.call(node, async move |peer| peer.merge(&key, offered)).await
            });
        }
        let mut responses = Vec::new();
        while 2 * responses.len() <= self.nodes.len() {
            responses.extend(calls.join_next().await?.ok()?);
        }
        responses.into_iter().max_by_key(|(version, _)| *version)
    }

    async fn read_or_write(&self, operation: &Operation) -> Option<Value> {
        let key = operation.key_name();
        let is_local = FLAW == READS_LOCALLY || FLAW == READS_LOCALLY_AT_RANDOM && rand::random();
        if is_local && operation.is_read() {
            return Some(self.merge(&key, Versioned::default()).1);
        }
        let mut latest = self.merge_at_majority(&key, &Versioned::default()).await?;
        if !operation.is_read() {
            let mut writer = self.next_writer.lock().unwrap();
            *writer = writer.wrapping_add(1);
            latest = ((latest.0.0 + 1, *writer), operation.value.clone());
        }
        self.merge_at_majority(&key, &latest).await.map(|_| latest.1)
    }
}

/// Sends rising numbers to n1, which panics if one is out of order.
async fn send_numbers<const FLAW: u8>(network: Network<Register<FLAW>>, sender: Node) {
    for number in 1.. {
        network.send(Node(1), move |peer| {
            let latest = peer.merge(&sender.to_string(), ((number, 0), Value::Nil));
            assert_eq!(latest.0.0, number, "overtaken");
            assert!(FLAW != PANICS_IN_MESSAGE || number < 500, "bad message");
        });
        if number % 10 == 0 {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
}

/// The length of each pause by its node's own clock, in tenths of a second.
static PAUSES: Mutex<Vec<(Node, u128)>> = Mutex::new(Vec::new());

async fn measure_pauses(node: Node) {
    loop {
        let start = tokio::time::Instant::now();
        tokio::time::sleep(Duration::from_millis(10)).await;
        let tenths = (start.elapsed().as_millis() + 50) / 100;
        PAUSES.lock().unwrap().extend((tenths > 0).then_some((node, tenths)));
    }
}

/// The number of nodes of [`FORGETS_AND_STARTS_ONCE`] that have started for the first time.
static FIRST_STARTS: AtomicUsize = AtomicUsize::new(0);

struct PanicsWhenDropped;

impl Drop for PanicsWhenDropped {
    fn drop(&mut self) {
        panic!("the channel is closed");
    }
}

impl<const FLAW: u8> Embedded for Register<FLAW> {
    const NAME: &str = "quorum";
    const FUNCTIONS: &[&str] = &["read", "write"];
    const HAS_LEADER: bool = false;

    async fn start(setup: Setup) -> Result<Self, StartError> {
        let is_restart =
            std::mem::replace(&mut *setup.disk::<Mutex<bool>>("started").lock().unwrap(), true);
        match FLAW {
            PANICS_AFTER_RESTART if is_restart => drop(tokio::spawn(async { panic!("torn log") })),
            CANNOT_RESTART if is_restart => return Err("the log has a gap".into()),
            FORGETS_AND_STARTS_ONCE
                if !is_restart && FIRST_STARTS.fetch_add(1, Ordering::Relaxed) >= 3 =>
            {
                return Err("the lock file is taken".into());
            }
            RESTARTS_WITH_THREAD if is_restart => drop(tokio::spawn(async move {
                if setup.node != Node(1) {
                    return;
                }
                std::thread::sleep(Duration::from_millis(1_200));
                let (sender, receiver) = tokio::sync::oneshot::channel();
                std::thread::spawn(move || {
                    std::thread::sleep(Duration::from_millis(200));
                    sender.send(())
                });
                tokio::time::timeout(Duration::from_secs(1), receiver).await.unwrap().unwrap();
            })),
            CHECKS_ORDER | PANICS_IN_MESSAGE => {
                drop(tokio::spawn(send_numbers::<FLAW>(setup.network(), setup.node)));
            }
            FORGETS_SLOWLY => std::thread::sleep(Duration::from_millis(20)),
            MEASURES_PAUSES => drop(tokio::spawn(measure_pauses(setup.node))),
            OPENS_SOCKET => drop(tokio::net::TcpListener::bind(setup.address).await?),
            PANICS_WHEN_KILLED => drop(tokio::spawn(async {
                let _guard = PanicsWhenDropped;
                std::future::pending::<()>().await;
            })),
            _ => {}
        }
        Ok(Register {
            values: match FLAW {
                FORGETS | FORGETS_AND_STARTS_ONCE | FORGETS_SLOWLY => Default::default(),
                _ => setup.disk("values"),
            },
            nodes: setup.nodes().collect(),
            network: setup.network(),
            next_writer: Mutex::new(setup.seed()),
            restarted_at: is_restart.then(Instant::now),
        })
    }

    async fn perform(&self, operation: &Operation) -> Attempt {
        assert!(Self::FUNCTIONS.contains(&&*operation.f), "{operation}");
        let is_loading = |since: Instant| match FLAW {
            RECOVERS_IN_REAL_TIME => since.elapsed() < Duration::from_secs(2),
            _ => FLAW == NEVER_RECOVERS,
        };
        match FLAW {
            _ if self.restarted_at.is_some_and(is_loading) => {
                return Attempt::Unsure("loading".into());
            }
            WAITS_FOR_THREAD => {
                let (sender, receiver) = tokio::sync::oneshot::channel();
                std::thread::spawn(move || {
                    std::thread::sleep(Duration::from_millis(2));
                    sender.send(())
                });
                receiver.await.unwrap();
            }
            BLOCKS => {
                tracing::warn!("about to block");
                let (_sender, receiver) = mpsc::channel::<()>();
                receiver.recv().unwrap();
            }
            USES_BLOCKING_POOL => tokio::task::spawn_blocking(|| {}).await.unwrap(),
            _ => {}
        }
        self.read_or_write(operation)
            .await
            .map_or(Attempt::Unsure("no quorum".into()), Attempt::Done)
    }
}

const SHORT: &str = "--time-limit 5s --rate 50 --jobs 1";
const KILLS: &str = "--time-limit 2s --schedule 'at 1s kill everyone for 100ms'";

fn simulated<const FLAW: u8>() -> Test<Register<FLAW>> {
    Test::new().simulated().options("--without-virtual-std").options(SHORT).seeds(1..=1)
}

/// Runs `test` with its files in `out`, and returns the message of its panic.
pub(super) fn failure_in<E: Embedded>(test: Test<E>, out: &Path) -> String {
    let test = test.options(&format!("--out '{}'", out.display()));
    let panic = catch_unwind(AssertUnwindSafe(|| test.run())).expect_err("the test fails");
    *panic.downcast().expect("a message")
}

#[track_caller]
pub(super) fn assert_fails<E: Embedded>(test: Test<E>, verdict: &str, parts: &[&str]) -> String {
    let message = failure_in(test, TestDir::new().path());
    assert!(message.starts_with(verdict), "{message}");
    assert_eq!(message.contains("VIOLATION"), verdict == "VIOLATION", "{message}");
    for part in parts {
        assert!(message.contains(part), "{part}: {message}");
    }
    message
}

/// Returns the contents of the files called `name` under `directory`.
pub(super) fn files_named(name: &str, directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).unwrap().flatten();
    let is_directory = |entry: &fs::DirEntry| entry.file_type().unwrap().is_dir();
    let children: Vec<PathBuf> = entries.filter(is_directory).map(|entry| entry.path()).collect();
    let own = fs::read_to_string(directory.join(name)).ok();
    own.into_iter().chain(children.iter().flat_map(|child| files_named(name, child))).collect()
}

fn histories(directory: &Path) -> Vec<String> {
    files_named("history.jsonl", directory)
}

#[test]
#[ignore = "slow tier"]
fn a_correct_store_passes_in_virtual_time() {
    simulated::<CORRECT>().seeds(1..=10).run();
    simulated::<CORRECT>()
        .options("--nodes 5 --nemesis partition,link,kill,pause --time-limit 20s")
        .run();
    simulated::<USES_BLOCKING_POOL>().run();
    simulated::<PANICS_WHEN_KILLED>().options(KILLS).run();
}

#[tokio::test]
async fn a_correct_store_passes_in_real_time_even_within_a_runtime() {
    let faults = "--schedule 'at 500ms cut n1 | rest for 1s; at 2s kill n2 for 200ms'";
    let options = format!("--seed 1 --rate 50 --time-limit 3s {faults}");
    Test::<Register<PANICS_WHEN_KILLED>>::new().options(&options).run();
}

/// Returns options in which every pair of these values occurs. Each ends with a cut that exposes
/// local reads.
fn covering_array() -> Vec<String> {
    let faults = [
        "cut n2 -> rest",
        "hold n2 | rest",
        "slow n2 | rest by 50ms",
        "lose n2 | rest at 30%",
        "kill n2",
        "kill everyone",
        "pause majority",
    ];
    let schedules = faults.map(|fault| {
        format!("--schedule 'at 300ms {fault} for 500ms; at 2s cut n1 | rest for 2s'")
    });
    let dimensions: [&[&str]; 5] = [
        &schedules.each_ref().map(String::as_str),
        &["--nodes 3", "--nodes 4"],
        &["", "--roam"],
        &["--operation-timeout 100ms", "--operation-timeout 300ms"],
        &["--expect linearizable", "--expect regular"],
    ];
    let sizes = dimensions.map(<[_]>::len);
    let values = |dimension: usize| (0..sizes[dimension]).map(move |value| (dimension, 1 << value));
    let mut pairs = Vec::new();
    for first in (0..sizes.len()).flat_map(values) {
        pairs.extend((first.0 + 1..sizes.len()).flat_map(values).map(|second| vec![first, second]));
    }
    let options = |row: generator::Row| {
        let chosen: Vec<&str> = dimensions.iter().zip(row).map(|(all, value)| all[value]).collect();
        chosen.join(" ")
    };
    generator::generate(&sizes, &pairs, &[], 1).into_iter().map(options).collect()
}

#[test]
#[ignore = "slow tier"]
fn a_correct_store_passes_with_every_pair_of_options_in_virtual_time() {
    for options in covering_array() {
        println!("{options}");
        simulated::<CORRECT>().options(&options).run();
    }
}

#[test]
#[ignore = "slow tier"]
fn every_pair_of_options_gives_the_true_verdict_in_real_and_virtual_time() {
    for options in covering_array() {
        println!("{options}");
        let options = format!("--time-limit 5s --rate 200 --seed 1 {options}");
        Test::<Register<CORRECT>>::new().options(&options).run();
        let stale = || Test::<Register<READS_LOCALLY>>::new().options(&options);
        assert_fails(stale(), "VIOLATION", &["read"]);
        assert_fails(
            stale().simulated().options("--without-virtual-std"),
            "VIOLATION",
            &["read", "is deterministic"],
        );
    }
}

#[test]
#[ignore = "slow tier"]
fn a_seed_gives_the_same_history_every_time_and_another_seed_does_not() {
    let run = |options: &str| {
        let dir = TestDir::new();
        let kept = format!("{options} --keep-valid --out '{}'", dir.path().display());
        simulated::<CORRECT>().options(&kept).run();
        histories(dir.path())
    };
    // Operations and messages are in progress at each kill.
    let faults =
        "--schedule 'every 300ms until 2s kill majority for 100ms' --time-limit 2s --rate 400";
    let repeated = run(&format!("--seed 1 --repeat 20 --jobs 3 {faults}"));
    assert_eq!(repeated.len(), 20);
    assert!(repeated.iter().all(|history| *history == repeated[0]));
    assert_ne!(run(&format!("--seed 2 {faults}"))[0], repeated[0]);
}

#[test]
#[ignore = "slow tier"]
fn each_direction_of_a_link_has_its_own_faults() {
    for (fault, is_served) in
        [("cut n1 -> rest", false), ("cut rest -> n1", false), ("cut n1 -> n2", true)]
    {
        let dir = TestDir::new();
        let options = format!("--schedule 'at 0s {fault} for 4s' --out '{}'", dir.path().display());
        simulated::<CORRECT>()
            .options(&options)
            .options("--keep-valid --operation-timeout 100ms")
            .run();
        let events = histories(dir.path()).concat();
        let mut events =
            events.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
        let has_served = events.any(|event| {
            let is_cut = (100_000_000..3_900_000_000).contains(&event["time"].as_u64().unwrap());
            is_cut && event["type"] == "ok" && event["node"] == "n1"
        });
        assert_eq!(has_served, is_served, "{fault}");
    }
}

#[test]
#[ignore = "slow tier"]
fn a_violation_in_virtual_time_is_explained_repeated_and_minimised() {
    let dir = TestDir::new();
    let message = failure_in(simulated::<FORGETS>().seeds(1..=50), dir.path());
    assert!(message.starts_with("VIOLATION"), "{message}");
    assert!(message.contains("is deterministic"), "{message}");
    assert!(!message.contains("rashomon test") && !message.contains("rashomon again"), "{message}");
    let (_, schedule) = message.split_once("schedule").expect(&message);
    assert!(schedule.contains("kill") && schedule.contains("reproduced in"), "{message}");
    assert_eq!(message.matches("RASHOMON_OPTIONS").count(), 1, "{message}");
    assert!(message.contains("-minimised/report.html"), "{message}");
    let reports = message.split_whitespace().filter(|word| word.ends_with(".html"));
    assert!(reports.map(|report| assert!(Path::new(report).is_file(), "{report}")).count() >= 2);
}

#[test]
fn an_error_in_a_repetition_does_not_replace_a_proved_violation() {
    let parts = ["is not repeated", "the lock file is taken"];
    assert_fails(simulated::<FORGETS_AND_STARTS_ONCE>().options(KILLS), "VIOLATION", &parts);
}

#[test]
fn a_panic_that_a_late_thread_causes_is_no_violation() {
    // On a slow machine, the thread is in time.
    let dir = TestDir::new();
    let options = format!("{KILLS} --time-limit 3s --rate 1 --out '{}'", dir.path().display());
    let test = simulated::<RESTARTS_WITH_THREAD>().options(&options.replace("--time-limit 2s", ""));
    if let Err(panic) = catch_unwind(AssertUnwindSafe(|| test.run())) {
        let message: &String = panic.downcast_ref().unwrap();
        assert!(message.starts_with("UNKNOWN"), "{message}");
    }
}

#[test]
#[ignore = "slow tier"]
fn typed_settings_and_options_override_each_other_in_order() {
    let plan_of = |test: Test<Register<CORRECT>>| {
        let dir = TestDir::new();
        let faults = "--schedule 'at 200ms kill n1 for 100ms' --keep-valid";
        test.options(&format!("{faults} --out '{}'", dir.path().display())).run();
        let [plan] = &files_named("plan.toml", dir.path())[..] else { panic!("expected one run") };
        let plan: Plan = toml::from_str(plan).unwrap();
        (plan.seed, plan.nodes, plan.time_limit_s, plan.guarantees.linearizable)
    };
    let text = "--seed 7 --nodes 4 --time-limit 2s --expect linearizable";
    let typed = |test: Test<_>| {
        let test = test.seeds(9..=9).nodes(5).time_limit(Duration::from_secs(1));
        test.expect("regular".parse().unwrap())
    };
    assert_eq!(plan_of(typed(simulated().options(text))), (9, 5, 1.0, false));
    assert_eq!(plan_of(typed(simulated()).options(text)), (7, 4, 2.0, true));
}

#[test]
fn bad_typed_settings_do_not_pass() {
    let test = simulated::<CORRECT>;
    assert_fails(test().seeds(std::ops::RangeInclusive::new(2, 1)), "UNKNOWN", &["seeds(2..=1)"]);
    assert_fails(test().seeds(1..=u64::MAX), "UNKNOWN", &["none above"]);
    for nodes in [0, 1, 10, u16::MAX] {
        assert_fails(test().nodes(nodes), "UNKNOWN", &["2 to 9"]);
    }
    for limit in [Duration::ZERO, Duration::MAX] {
        assert_fails(test().time_limit(limit), "UNKNOWN", &["limit"]);
    }
}

/// Fails only with the options from the environment that the next test passes.
#[test]
fn a_store_that_forgets_passes_without_kills() {
    simulated::<FORGETS>().options("--nemesis partition").run();
}

#[test]
#[ignore = "slow tier"]
fn the_printed_command_repeats_the_violation() {
    let dir = TestDir::new();
    let name = "rust_stores::rust_tests::a_store_that_forgets_passes_without_kills";
    let run = |options: &str| {
        let mut test = Command::new(std::env::current_exe().unwrap());
        dir.spawn(test.args(["--exact", name]).env("RASHOMON_OPTIONS", options)).finish().stdout
    };
    let first = run(&format!("--seeds 3..9 {KILLS} --out runs"));
    let commands = first.lines().filter_map(|line| Some(line.split_once("RASHOMON_OPTIONS=")?.1));
    let commands: Vec<_> = commands.map(|command| shlex::split(command).unwrap()).collect();
    let [words] = &commands[..] else { panic!("expected one command: {first}") };
    assert_eq!(words.last().unwrap(), name);
    let repeated = run(&words[0]);
    let example = |output: &str| {
        let line = output.lines().find(|line| line.trim_start().starts_with("example")).unwrap();
        line.replace("seed 3: ", "")
    };
    assert!(first.contains("Seed 3 is") && !repeated.contains("Seed 3 is"), "{repeated}");
    assert_eq!(example(&repeated), example(&first));
    let seed = words[0].split("--seed ").nth(1).unwrap().split(' ').next().unwrap();
    let continued = run(&words[0].replace("--once", "--minimise-time 60s"));
    assert!(continued.contains(&format!("Seed {seed} is")), "{continued}");
    // The advice must not give a command with that option twice.
    let hurried = run(&format!("--seeds 3..9 {KILLS} --out runs --minimise-time 1ms"));
    assert!(hurried.contains("replace --once in its command by --minimise-time 1s."), "{hurried}");
    assert_eq!(hurried.matches("--minimise-time").count(), 1, "{hurried}");
    let skipped = run(&words[0].replace("--once", "--minimise-time 0s"));
    assert!(skipped.contains("VIOLATION") && !skipped.contains("inimised"), "{skipped}");
}

#[test]
#[ignore = "slow tier"]
fn a_busy_machine_minimises_as_far_as_an_idle_one() {
    fn minimised<const FLAW: u8>() -> String {
        let schedule = "at 200ms pause n1 for 100ms; at 500ms cut n2 | rest for 100ms; \
                        at 1s kill everyone for 100ms";
        let options = format!("--time-limit 2s --schedule '{schedule}' --minimise-time 400ms");
        let message = assert_fails(simulated::<FLAW>().options(&options), "VIOLATION", &[]);
        let rate = message.lines().find(|line| line.starts_with("Minimised schedule"));
        let schedule = message.split("\nschedule").nth(1).and_then(|it| it.split("\nagain").next());
        format!("{}\n{}", schedule.expect(&message), rate.expect(&message))
    }
    assert_eq!(minimised::<FORGETS_SLOWLY>(), minimised::<FORGETS>());
}

#[test]
#[ignore = "slow tier"]
fn a_valid_test_keeps_its_runs_on_request() {
    let dir = TestDir::new();
    let name = "rust_stores::rust_tests::a_store_that_forgets_passes_without_kills";
    let mut test = Command::new(std::env::current_exe().unwrap());
    test.args(["--nocapture", "--exact", name]).env("RASHOMON_OPTIONS", "--keep-valid");
    let output = dir.spawn(&mut test).finish().full_output();
    let page =
        output.lines().find_map(|line| line.split_once("; see ")?.1.strip_suffix("/index.html"));
    let campaign = dir.path().join(page.expect(&output));
    assert_eq!(histories(&campaign).len(), 1);
    for evidence in [" operations, checked for: linearizable", " took effect"] {
        assert!(output.contains(evidence), "{output}");
    }
    fs::remove_dir_all(campaign).unwrap();
}

#[test]
#[ignore = "slow tier"]
fn a_long_command_is_not_replaced_by_one_for_the_binary() {
    let dir = TestDir::new();
    let name = "rust_stores::rust_tests::a_store_that_forgets_passes_without_kills";
    let schedule = "then wait 200ms; then kill everyone for 10ms;".repeat(100);
    let options = format!("--time-limit 2s --schedule '{schedule}' --out runs");
    let mut test = Command::new(std::env::current_exe().unwrap());
    let output =
        dir.spawn(test.args(["--exact", name]).env("RASHOMON_OPTIONS", options)).finish().stdout;
    assert!(output.contains("VIOLATION") && !output.contains("rashomon again"), "{output}");
    let options = format!("--once --time-limit 2s --schedule '{schedule}' --out runs");
    let output = dir.spawn(test.env("RASHOMON_OPTIONS", options)).finish().stdout;
    assert!(output.contains(&schedule), "{output}");
}

#[test]
#[ignore = "slow tier"]
fn a_violation_that_is_not_deterministic_stands_with_its_rate() {
    let test =
        simulated::<READS_LOCALLY_AT_RANDOM>().options("--schedule 'at 0s cut n1 | rest for 4s'");
    assert_fails(test, "VIOLATION", &["not deterministic: 5 of 5", "virtual_std!()"]);
}

#[test]
fn a_violation_in_real_time_has_its_counterexample_and_command() {
    let options = "--seed 4 --rate 50 --time-limit 3s --schedule 'at 0s cut n1 | rest for 2s'";
    let test = Test::<Register<READS_LOCALLY>>::new().options(options);
    assert_fails(test, "VIOLATION", &["stale read", "RASHOMON_OPTIONS='--seed 4'", "report.html"]);
}

#[test]
#[ignore = "slow tier"]
fn a_panic_in_a_spawned_task_is_a_crash() {
    let parts = ["panicked at tests/suite/rust_stores/rust_tests.rs", "torn log"];
    assert_fails(simulated::<PANICS_AFTER_RESTART>().options(KILLS), "VIOLATION", &parts);
    let live = Test::<Register<PANICS_AFTER_RESTART>>::new().seeds(1..=1).options(KILLS);
    assert_fails(live, "VIOLATION", &parts);
}

#[test]
#[ignore = "slow tier"]
fn a_failed_restart_and_a_panic_in_a_message_are_crashes() {
    assert_fails(
        simulated::<CANNOT_RESTART>().options(KILLS),
        "VIOLATION",
        &["n1 cannot start again: the log has a gap"],
    );
    assert_fails(simulated::<PANICS_IN_MESSAGE>().options(KILLS), "VIOLATION", &["bad message"]);
}

#[test]
#[ignore = "slow tier"]
fn messages_keep_their_order_through_delays_and_pauses() {
    let options = "--seed 1 --rate 50 --time-limit 3s --schedule 'at 200ms slow rest -> n1 by 50ms for 500ms; \
                   at 1s hold rest -> n1 for 500ms; at 2s pause n1 for 500ms'";
    simulated::<CHECKS_ORDER>().options(options).run();
    Test::<Register<CHECKS_ORDER>>::new().options(options).run();
}

#[test]
#[ignore = "slow tier"]
fn overlapping_pauses_have_their_own_lengths_on_the_clocks_of_their_nodes() {
    let schedule = "--schedule 'at 1s pause n1 for 2s; at 1500ms pause n2 for 300ms'";
    simulated::<MEASURES_PAUSES>().options(schedule).run();
    assert_eq!(*PAUSES.lock().unwrap(), [(Node(2), 3), (Node(1), 20)]);
}

#[test]
#[ignore = "slow tier"]
fn a_failure_to_recover_counts_only_if_real_time_confirms_it() {
    let options = format!("{KILLS} --recovery-timeout 4s");
    assert_fails(
        simulated::<NEVER_RECOVERS>().options(&options),
        "VIOLATION",
        &["did not recover"],
    );
    // On a slow machine, the two seconds pass in time.
    let test = simulated::<RECOVERS_IN_REAL_TIME>().options(&options);
    let dir = TestDir::new();
    let test = test.options(&format!("--out '{}'", dir.path().display()));
    if let Err(panic) = catch_unwind(AssertUnwindSafe(|| test.run())) {
        let message: &String = panic.downcast_ref().unwrap();
        assert!(message.starts_with("UNKNOWN") && message.contains("not virtual"), "{message}");
    }
}

#[test]
#[ignore = "slow tier"]
fn a_store_that_cannot_be_simulated_gets_an_error() {
    assert_fails(simulated::<OPENS_SOCKET>(), "UNKNOWN", &["n1 opens a real socket"]);
    assert_fails(simulated::<WAITS_FOR_THREAD>(), "UNKNOWN", &["waits for a thread"]);
    let dir = TestDir::new();
    let message = failure_in(simulated::<BLOCKS>(), dir.path());
    assert!(
        message.starts_with("UNKNOWN") && message.contains("has blocked for 20 s at 0.0"),
        "{message}"
    );
    assert!(files_named("log", dir.path()).concat().contains("about to block"));
    assert!(histories(dir.path()).concat().contains("invoke"), "the history is lost");
}

#[test]
fn an_unknown_verdict_and_bad_options_do_not_pass() {
    for (options, part) in [
        ("--schedule 'at 1s limit n1 -> n2 to 1kB/s for 1s'", "effect"),
        ("--workload set", "needs `add`"),
        ("--store etcd", "--store does not apply to a test"),
        ("--nemesis clock", "not supported by quorum"),
        ("--rate fast", "--rate"),
        ("--schedule 'at 1s", "quote"),
    ] {
        assert_fails(simulated::<CORRECT>().options(options), "UNKNOWN", &[part]);
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_plan_fits_the_functions_of_the_store() -> Result<(), StartError> {
    let system = InProcess::<Register<CORRECT>>::default();
    let mut plan = Plan::new(system.profile(3)?, 3, 1, Duration::from_secs(2));
    plan.faults = FaultPlan::Given("at 500ms kill n1 for 100ms".parse()?);
    let dir = TestDir::new();
    let directory = RunDir::create(dir.path(), "run", SystemTime::now())?;
    let results = Runner::new(&system, &plan).run(&directory).await?.judged.results;
    assert_eq!(results.verdict, VerdictKind::Valid, "{}", results.why);
    assert!(results.notes.iter().any(|note| note.text.contains("compare-and-set is not tested")));
    Ok(())
}

/// A store whose nodes only send bytes to each other. With `SHARED`, all use the addresses of n1.
struct Chatter<const SHARED: bool>;

static ADDRESSES_OF_N1: Mutex<BTreeMap<Node, SocketAddr>> = Mutex::new(BTreeMap::new());
static COUNTS: Mutex<BTreeMap<(bool, String), i64>> = Mutex::new(BTreeMap::new());

impl<const SHARED: bool> Embedded for Chatter<SHARED> {
    const NAME: &str = "chatter";
    const FUNCTIONS: &[&str] = &["read", "increment"];
    const HAS_LEADER: bool = false;

    async fn start(Setup { node, address, mut peers, .. }: Setup) -> Result<Self, StartError> {
        let listener = tokio::net::TcpListener::bind(address).await?;
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                tokio::spawn(
                    async move { tokio::io::copy(&mut stream, &mut tokio::io::sink()).await },
                );
            }
        });
        // A node may use its own address, as a client would.
        peers.insert(node, address);
        if SHARED {
            let mut shared = ADDRESSES_OF_N1.lock().unwrap();
            if node == Node(1) {
                shared.clone_from(&peers);
            }
            peers = shared.clone();
        }
        for peer in peers.into_values() {
            tokio::spawn(async move {
                loop {
                    let stream = tokio::net::TcpStream::connect(peer).await;
                    tokio::time::sleep(Duration::from_millis(20)).await;
                    while stream.as_ref().is_ok_and(|stream| stream.try_write(b"x").is_ok()) {
                        tokio::time::sleep(Duration::from_millis(20)).await;
                    }
                }
            });
        }
        Ok(Chatter)
    }

    async fn perform(&self, operation: &Operation) -> Attempt {
        let mut counts = COUNTS.lock().unwrap();
        let count = counts.entry((SHARED, operation.key_name())).or_default();
        *count += operation.value.as_int().unwrap_or(0);
        Attempt::Done(if operation.is_read() {
            Value::Int(*count)
        } else {
            operation.value.clone()
        })
    }
}

#[test]
#[ignore = "slow tier"]
fn a_cut_that_traffic_bypasses_does_not_count() {
    let options = "--seed 1 --rate 50 --time-limit 3s --schedule 'at 1s cut n1 | rest for 1s'";
    Test::<Chatter<false>>::new().options(options).run();
    if cfg!(target_os = "linux") {
        assert_fails(
            Test::<Chatter<true>>::new().options(options),
            "UNKNOWN",
            &["without its own proxy"],
        );
    }
}

/// A register with the user's own names for its operations.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Cell(u64);

#[derive(Clone, Debug, PartialEq, serde::Serialize)]
enum Op {
    Get,
    Put(u64),
}

impl SequentialModel for Cell {
    type Op = Op;
    type Ret = u64;

    fn step(&self, op: &Op, ret: Option<&u64>) -> Vec<Cell> {
        let next = if let Op::Put(value) = op { *value } else { self.0 };
        if ret.is_none_or(|ret| *ret == next) { vec![Cell(next)] } else { vec![] }
    }
}

#[test]
fn the_report_of_a_saved_history_draws_the_violation_that_the_test_found() {
    let dir = TestDir::new();
    let path = dir.path().join("cell.jsonl");
    let recorder = Recorder::new().save_failure_to(&path);
    let client = recorder.client(0);
    client.invoke(Op::Get).ok(7);
    client.invoke(Op::Put(1)).ok(1);
    client.invoke(Op::Put(2)).ok(2);
    client.invoke(Op::Get).ok(1);
    let panic =
        catch_unwind(AssertUnwindSafe(|| recorder.assert_linearizable(&Cell(7)))).unwrap_err();
    let message: &String = panic.downcast_ref().unwrap();
    let sentence = message.lines().next().unwrap().strip_prefix("not linearizable: ").unwrap();

    let report = dir.rashomon(&["report", "cell.jsonl"]);
    assert_eq!(report.code(), Some(1), "{}", report.stderr);
    assert!(report.stdout.contains(sentence), "{}", report.stdout);
    assert!(fs::read_to_string(dir.path().join("cell.html")).unwrap().contains("VIOLATION"));

    fs::write(&path, fs::read_to_string(&path).unwrap().replace(":7", ":8")).unwrap();
    let shows_saved = |output: &str| output.contains("as checked by the test");
    assert!(shows_saved(&report.stdout));
    assert!(!shows_saved(&dir.rashomon(&["report", "cell.jsonl"]).stdout), "another history");
}
