//! Tests that eventually consistent stores get true verdicts, whichever clocks order their writes and
//! however late those appear.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rashomon::Test;
use rashomon::prelude::*;
use rashomon_systems::internal::registry;
use serde_json::Value as Json;
use tokio::time::Instant;

use super::rust_tests::assert_fails;
use crate::own_stores::store_files::read;
use crate::support::{CommandOutput, Need, TestDir};

const EVENTUAL: &str = "convergence,no-lost-writes,no-resurrection,no-values-from-nowhere";

const REAL_TIME: u8 = 0;
const LAMPORT: u8 = 1;
/// Each node's clock is 20 ms ahead of the previous node's.
const SKEWED: u8 = 2;
/// Orders writes in real time, but acknowledges and drops every third.
const DROPS: u8 = 3;

#[derive(Clone)]
struct Update {
    key: String,
    value: Value,
    is_element: bool,
    written: Instant,
}

/// The updates that a node has, by their timestamps and nodes.
type Updates = BTreeMap<(u128, Node), Update>;

/// A last-writer-wins store with this kind of `CLOCK`, which shows each update after `DELAY` seconds.
struct Replica<const CLOCK: u8, const DELAY: u64> {
    node: Node,
    started: Instant,
    updates: Arc<Mutex<Updates>>,
    requests: Mutex<u64>,
}

impl<const CLOCK: u8, const DELAY: u64> Embedded for Replica<CLOCK, DELAY> {
    const NAME: &str = "last-writer-wins";
    const FUNCTIONS: &[&str] = &["read", "write", "add"];
    const HAS_LEADER: bool = false;

    async fn start(setup: Setup) -> Result<Self, StartError> {
        let updates = Arc::<Mutex<Updates>>::default();
        for peer in setup.nodes().filter(|peer| *peer != setup.node) {
            let (network, updates) = (setup.network::<Self>(), updates.clone());
            tokio::spawn(async move {
                loop {
                    tokio::time::sleep(Duration::from_millis(500)).await;
                    let all = updates.lock().unwrap().clone();
                    network.send(peer, move |peer| peer.updates.lock().unwrap().extend(all));
                }
            });
        }
        Ok(Replica { node: setup.node, started: Instant::now(), updates, requests: Mutex::new(0) })
    }

    async fn perform(&self, operation: &Operation) -> Attempt {
        let key = operation.key_name();
        let mut updates = self.updates.lock().unwrap();
        if operation.is_read() {
            let is_shown =
                |update: &&Update| update.key == key && update.written.elapsed().as_secs() >= DELAY;
            let shown: Vec<&Update> = updates.values().filter(is_shown).collect();
            return Attempt::Done(match shown.last() {
                Some(last) if last.is_element => {
                    Value::list(shown.iter().map(|update| update.value.clone()))
                }
                last => last.map_or(Value::Nil, |update| update.value.clone()),
            });
        }
        let mut requests = self.requests.lock().unwrap();
        *requests += 1;
        let now = self.started.elapsed().as_nanos() + u128::from(*requests);
        let timestamp = match CLOCK {
            LAMPORT => updates.keys().last().map_or(0, |(latest, _)| latest + 1),
            SKEWED => now + 20_000_000 * u128::from(self.node.0),
            _ => now,
        };
        if CLOCK != DROPS || !requests.is_multiple_of(3) {
            let (value, is_element) = (operation.value.clone(), &*operation.f == "add");
            let update = Update { key, value, is_element, written: Instant::now() };
            updates.insert((timestamp, self.node), update);
        }
        Attempt::Done(operation.value.clone())
    }

    fn leads(&self) -> Option<u64> {
        None
    }
}

fn simulated<const CLOCK: u8, const DELAY: u64>() -> Test<Replica<CLOCK, DELAY>> {
    let options = "--time-limit 2s --rate 300 --jobs 1 --recovery-timeout 2s \
                   --schedule 'at 1s cut n1 | rest'";
    Test::new()
        .simulated()
        .options("--without-virtual-std")
        .seeds(1..=1)
        .options(options)
        .options(&format!("--expect {EVENTUAL}"))
}

/// Returns the results of a test's only run, which fails. Waiving its failure saves minimising it.
fn failure_of<E: Embedded>(test: Test<E>) -> Json {
    let dir = TestDir::new();
    let known = dir.write("known.toml", "[[issue]]\nname = \"any\"\nsymptom = \"any\"\n");
    test.options(&format!("--known '{}' --out '{}'", known.display(), dir.path().display())).run();
    results_under(dir.path()).expect("the failed run is kept")
}

#[track_caller]
fn assert_verdict(results: &Json, verdict: &str, part: &str) {
    let why = results["why"].as_str().unwrap();
    assert!(results["verdict"] == verdict && why.contains(part), "{why}");
}

#[test]
#[ignore = "slow tier"]
fn a_store_passes_with_its_own_clocks_and_fails_with_stronger_ones() {
    simulated::<LAMPORT, 0>().clocks(Clocks::Hybrid).run();
    simulated::<LAMPORT, 0>().options(&format!("--expect '{EVENTUAL} by hybrid clocks'")).run();
    simulated::<SKEWED, 0>().options("--clocks 50ms").run();
    let perfect = failure_of(simulated::<LAMPORT, 0>().clocks(Clocks::PERFECT));
    assert_verdict(&perfect, "violation", "assuming perfect clocks; --clocks hybrid drops that");
    let skewed = failure_of(simulated::<SKEWED, 0>().options("--clocks 5ms"));
    assert_verdict(&skewed, "violation", "assuming clocks within 5ms; --clocks unknown drops that");
}

#[test]
#[ignore = "slow tier"]
fn without_stated_clocks_only_a_violation_that_needs_perfect_ones_is_undecided() {
    assert_fails(simulated::<LAMPORT, 0>(), "UNKNOWN", &["`clocks = \"hybrid\"`", "pass --clocks"]);
    let dropped = failure_of(simulated::<DROPS, 0>().options("--workload set"));
    assert_verdict(&dropped, "violation", "no final read contains it");
    simulated::<REAL_TIME, 0>().run();
}

#[test]
fn a_session_ends_when_its_client_leaves_a_node_that_is_down() {
    let options = "--time-limit 2s --rate 300 --jobs 1 --workload set --expect read-your-writes \
                   --schedule 'at 1400ms kill n1'";
    Test::<Replica<REAL_TIME, 0>>::new()
        .simulated()
        .options("--without-virtual-std")
        .seeds(1..=1)
        .options(options)
        .run();
}

#[test]
#[ignore = "slow tier"]
fn a_known_issue_waives_a_violation_that_needs_perfect_clocks() {
    let dir = TestDir::new();
    let with_known = |symptom: &str| {
        let entry = format!("[[issue]]\nname = \"old values win\"\nsymptom = \"{symptom}\"\n");
        let file = dir.write("known.toml", entry);
        simulated::<LAMPORT, 0>().options(&format!("--known '{}'", file.display()))
    };
    with_known("lost-write").run();
    assert_fails(with_known("crash"), "UNKNOWN", &[]);
    // The loss also explains the other anomalies of its run, as it does with stated clocks.
    with_known("lost-write").options("--roam --expect no-lost-writes,read-your-writes").run();
}

#[test]
#[ignore = "slow tier"]
fn a_late_write_is_not_lost() {
    for workload in ["register", "delete", "set"] {
        let options = format!("--workload {workload} --clocks perfect");
        simulated::<REAL_TIME, 1>().options(&options).run();
    }
    simulated::<REAL_TIME, 5>().options("--recovery-timeout 10s").run();
    simulated::<LAMPORT, 1>().clocks(Clocks::Hybrid).run();
    simulated::<REAL_TIME, 1>().run();
}

/// Returns the results of the only run under `directory`.
fn results_under(directory: &Path) -> Option<Json> {
    match fs::read(directory.join("results.json")) {
        Ok(json) => serde_json::from_slice(&json).ok(),
        Err(_) => {
            fs::read_dir(directory).ok()?.find_map(|entry| results_under(&entry.ok()?.path()))
        }
    }
}

#[test]
fn the_wait_for_a_write_ends_at_the_recovery_deadline_without_failing_the_recovery() {
    let results =
        failure_of(simulated::<REAL_TIME, 20>().options("--workload set --recovery-timeout 5s"));
    let kinds: Vec<&Json> =
        results["findings"].as_array().unwrap().iter().map(|finding| &finding["kind"]).collect();
    assert_eq!(kinds, ["guarantee"], "{results}");
    assert!(results["recovery"]["took_ms"].as_u64().unwrap() < 2_000, "{results}");
    assert!(results["figures"].to_string().contains("repeated for 5."), "{results}");
}

/// Returns a directory with the Loro example, whose file `edit` changes.
fn loro(edit: impl Fn(String) -> String) -> Option<TestDir> {
    let dir =
        TestDir::with(&[Need::Sandbox, Need::Python, Need::Script("python3 -c 'import loro'")])?;
    let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/loro");
    let file = |name: &str| fs::read_to_string(example.join(name)).unwrap();
    dir.write("node.py", file("node.py"));
    dir.write("store.toml", edit(file("store.toml")).replace("python3", &dir.python()));
    Some(dir)
}

#[track_caller]
fn assert_exits(run: &CommandOutput, code: i32, part: &str) {
    let words: Vec<String> = run.full_output().split_whitespace().map(str::to_owned).collect();
    assert_eq!(run.code(), Some(code), "{}", run.full_output());
    assert!(words.join(" ").contains(part), "{part}: {}", run.full_output());
}

#[test]
#[ignore = "slow tier"]
fn the_loro_example_passes_partitions_and_loses_writes_when_killed() {
    let Some(dir) = loro(|file| file) else { return };
    let test = ["test", "--store", "store.toml", "--time-limit", "3s", "--workload", "delete"];
    let cut = dir.rashomon(&[&test[..], &["--schedule", "at 1s cut n1 | rest for 1s"]].concat());
    assert_exits(&cut, 0, "every guarantee: convergence, no-lost-writes, no-resurrection");
    let kill = ["--schedule", "at 2s kill everyone", "--recovery-timeout", "10s", "--rate", "600"];
    let killed = dir.rashomon(&[&test[..5], &kill].concat());
    assert_exits(&killed, 1, "no-lost-writes is violated");
    assert_exits(&killed, 1, "the final reads were repeated for");
}

#[test]
#[ignore = "slow tier"]
fn a_live_comparison_probes_each_node_outside_its_history_and_uses_the_name_of_a_store_file() {
    let Some(dir) = loro(|file| file) else { return };
    // The workload's clients roam, but those of the probe must not.
    let line = "compare store.toml:period=0.5 --nodes 3 --seed 1 --time-limit 5s --rate 30 --roam -v --json";
    let schedule = ["--schedule", "at 1s cut n1 | rest for 3s"];
    let run = dir.rashomon(&[&line.split(' ').collect::<Vec<_>>()[..], &schedule].concat());
    assert_exits(&run, 0, "except that loro:period=0.5 got writes for compare-and-sets");
    let comparison: Json = serde_json::from_str(&run.stdout).unwrap();
    let store = &comparison["standings"][0];
    assert_eq!(store["name"], "store.toml:period=0.5");
    // The lag is about 3 s, unless a busy machine shortens the partition or delays the probe's reads.
    let lag = store["visibility"]["worst_lag_in_faults"]["ns"].as_u64();
    assert!(lag > Some(1_000_000_000), "{}", run.stderr);
    let directory = store["runs"][0]["directory"].as_str().unwrap();
    assert!(!read(&dir, &format!("{directory}/history.jsonl")).contains("x9000000"));
}

#[test]
#[ignore = "slow tier"]
fn a_run_records_that_its_store_file_states_no_clocks() {
    let Some(dir) = loro(|file| file.replace("clocks = \"hybrid\"", "")) else { return };
    // The first node counts a hundred further changes for each write. While it is cut off, its clock
    // therefore runs ahead, and overrules the later writes of the others in most keys.
    let padding = "        for count in range(100 * (sys.argv[1] < min(sys.argv[2].split(',')))):\n            \
                   registers.insert('padding', count)\n        registers.insert(key,";
    dir.write("node.py", read(&dir, "node.py").replace("        registers.insert(key,", padding));
    let test = [
        "test",
        "--store",
        "store.toml",
        "--time-limit",
        "4s",
        "--rate",
        "600",
        "--workload",
        "register:keys=40",
    ];
    let faults = ["--schedule", "at 0s cut n1 | rest", "--recovery-timeout", "10s"];
    let run = dir.rashomon(&[&test[..], &faults].concat());
    assert_exits(&run, 3, "it holds with `clocks = \"hybrid\"`");
    assert!(read(&dir, "runs/latest/plan.toml").contains("unstated_clocks = true"));
    let check =
        |flags: &[&str]| dir.rashomon(&[&["check", "runs/latest/history.jsonl"], flags].concat());
    assert_exits(&check(&[]), 3, "With perfect clocks: key");
    assert_exits(&check(&["--clocks", "hybrid"]), 0, "VALID");
    assert_exits(&check(&["--clocks", "perfect"]), 1, "assuming perfect clocks");
}

#[test]
fn every_way_to_state_the_clocks_of_a_store_file_reaches_its_plan() {
    let dir = TestDir::new();
    let claims = |lines: &str, settings: &str| {
        let file = dir
            .write("store.toml", format!("nodes = [\"127.0.0.1:1\"]\nclient = \"true\"\n{lines}"));
        let system = registry::find(&format!("{}{settings}", file.display()))
            .map_err(|error| error.to_string())?;
        let clocks = system.profile(1).unwrap().guarantees.clocks;
        Ok::<_, String>((!system.properties().has_unstated_clocks).then_some(clocks.to_string()))
    };
    let plain = "guarantees = \"no-lost-writes\"\n";
    let suffix = "guarantees = \"no-lost-writes by hybrid clocks\"\n";
    assert_eq!(claims(plain, ""), Ok(None));
    assert_eq!(claims(suffix, ""), Ok(Some("hybrid".into())));
    for clocks in ["perfect", "hybrid", "unknown", "50ms"] {
        let expected = Ok(Some(clocks.to_owned()));
        assert_eq!(claims(&format!("{plain}clocks = \"{clocks}\""), ""), expected);
        assert_eq!(claims(plain, &format!(":clocks={clocks}")), expected);
        assert_eq!(claims(suffix, &format!(":clocks={clocks}")), expected);
    }
    // A file's own setting of that name keeps its meaning.
    assert_eq!(claims(&format!("{plain}settings.clocks = \"a\""), ":clocks=b"), Ok(None));
    for (lines, part) in [
        (format!("{plain}clocks = \"vector\""), "line 4: clocks: expected perfect, hybrid"),
        (format!("{suffix}clocks = \"perfect\""), "line 4: clocks: `guarantees` names other"),
        ("guarantees = \"convergence by perfect clocks\"".to_owned(), "`clocks` in a store file"),
    ] {
        let error = claims(&lines, "").unwrap_err();
        assert!(error.contains(part), "{error}");
    }
}

#[test]
#[cfg(target_os = "linux")]
fn the_setting_states_the_clocks_of_a_compose_file_unless_that_uses_it_as_a_variable() {
    let dir = TestDir::new();
    let has_stated_clocks = |command: &str, clocks: &str| {
        let service = format!("services:\n  node:\n    image: store\n    command: {command}\n");
        let file = dir.write("compose.yaml", service);
        let store = rashomon_systems::internal::registry::find(&format!(
            "{}:port=80,clocks={clocks}",
            file.display()
        ));
        !store.unwrap().properties().has_unstated_clocks
    };
    assert!(has_stated_clocks("serve", "hybrid"));
    assert!(!has_stated_clocks("serve", "tsc"));
    assert!(!has_stated_clocks("serve --clocks ${clocks:?}", "tsc"));
    assert!(!has_stated_clocks("serve --clocks ${clocks:?}", "5"));
}

#[test]
#[ignore = "slow tier"]
fn every_simulating_command_keeps_the_clocks_that_it_is_given() {
    let dir = TestDir::new();
    let store = [
        "--store",
        "eventual",
        "--workload",
        "register",
        "--time-limit",
        "3s",
        "--rate",
        "100",
        "--seed",
        "1",
    ];
    let faults =
        ["--nemesis", "none", "--schedule", "at 1s clock-jump n1 by 5s; at 1s cut n1 | rest"];
    for command in [&["test", "--sim"][..], &["sim"], &["campaign", "--sim"]] {
        let run = |flags: &[&str]| dir.rashomon(&[command, &store, &faults, flags].concat());
        assert_exits(&run(&[]), 0, "VALID");
        for flags in [["--clocks", "1us"], ["--expect", "no-lost-writes by clocks within 1us"]] {
            assert_exits(&run(&flags), 1, "no-lost-writes");
        }
        assert_exits(&run(&["--clocks", "perfect"]), 2, "give a skew such as 1us");
    }
    let raft =
        dir.rashomon(&["test", "--sim", "--time-limit", "3s", "--seed", "1", "--clocks", "hybrid"]);
    assert_exits(&raft, 0, "warning: --clocks does not apply");
}

#[test]
fn a_valid_verdict_names_only_the_guarantees_that_were_tested() {
    let dir = TestDir::new();
    let options = ["--sim", "--seed", "1", "--workload", "counter", "--roam", "--time-limit", "5s"];
    let claims = "convergence,read-your-writes";
    let test = dir
        .rashomon(&[&["test", "--store", "eventual", "--expect", claims], &options[..]].concat());
    assert_exits(
        &test,
        0,
        "was tested: convergence; read-your-writes cannot be checked for counters",
    );
    let expect = format!("eventual={claims}");
    let compare = dir
        .rashomon(&[&["compare", "raft", "eventual", "--expect", &expect], &options[..]].concat());
    assert_exits(&compare, 0, "For eventual, read-your-writes cannot be checked for counters");
}
