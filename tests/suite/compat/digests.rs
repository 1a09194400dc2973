//! A seed still produces the same history, byte for byte, which shows that a refactoring changes
//! nothing. After a deliberate change, `UPDATE_EXPECTED=1` regenerates the files of digests.
//!
//! The simulator's benchmark hashes `Debug` output with the standard library's hasher, and neither
//! is stable. These digests are the CRC-32 and the length of the history file instead, as written by
//! this command:
//!
//! ```text
//! rashomon sim --store STORE --workload WORKLOAD --nemesis FAULTS --seed SEED \
//!     --concurrency 4 --rate 40 --time-limit 5s --out runs
//! ```

use std::time::Duration;
use std::{env, fs};

use flate2::Crc;
use rashomon_checker::internal::history::event::Event;
use rashomon_checker::internal::history::read::read_file;
use rashomon_harness::plan::WorkloadName;
use rashomon_simulator::internal::output::recorded::RecordOptions;
use rashomon_simulator::internal::scenario::choices::Choices;
use rashomon_simulator::internal::scenario::environment::kinds::supported_kinds;
use rashomon_simulator::internal::system::Stores;
use rashomon_simulator::internal::verdict::write::write_history;
use rashomon_simulator::{Scenario, Settings, Simulated};

use super::{data, read};
use crate::support::TestDir;

fn digest_of(history: &[u8]) -> String {
    let mut crc = Crc::new();
    crc.update(history);
    format!("{:08x} {}", crc.sum(), history.len())
}

/// Returns the digest for one line of `digests/STORE.txt`, given its first three columns: the
/// workload, the faults and the seed. With the workload `any`, the seed also picks the store's
/// settings and the number of nodes.
fn digest(store: &str, workload: &str, faults: &str, seed: &str) -> String {
    let is_any = workload == "any";
    let named_workload = workload.parse::<WorkloadName>();
    let profile = Stores.profile(store, 5).expect("a built-in store");
    let kinds = faults.replace("swarm", "all").parse().expect("valid fault kinds");
    let settings = Settings {
        nemesis: supported_kinds(kinds, &profile).expect("the store supports some faults"),
        profile,
        bug: None,
        workload: if is_any {
            WorkloadName::default()
        } else {
            named_workload.expect("a workload")
        },
        schedule: None,
        swarm: faults == "swarm",
        choices: Choices::new(store, None, Some(4), Some(40.0)).filter(|_| is_any),
        nodes: 5,
        concurrency: 4,
        rate: 40.0,
        time_limit: Duration::from_secs(5),
    };
    let scenario = Scenario::generate(seed.parse().expect("a seed"), &settings);
    let recorded = Stores.simulate(&scenario, RecordOptions::NOTHING).expect("the scenario runs");
    digest_of_events(&recorded.events)
}

/// Returns the digest of `events`.
fn digest_of_events(events: &[Event]) -> String {
    let mut history = Vec::new();
    write_history(events, &mut history).expect("writing to memory succeeds");
    digest_of(&history)
}

/// Asserts that each line of `digests/NAME.txt` ends with the digest that `compute` returns for the
/// rest of that line.
#[track_caller]
fn assert_digests(name: &str, compute: impl Fn(&str) -> String) {
    let path = data(&format!("digests/{name}.txt"));
    let expected = read(&path);
    assert!(!expected.is_empty(), "{} lists no seeds", path.display());
    let mut actual = String::new();
    for line in expected.lines() {
        let run = line.rsplitn(3, ' ').nth(2).expect("a run, a checksum and a length");
        actual += &format!("{run} {}\n", compute(run));
    }
    if env::var_os("UPDATE_EXPECTED").is_some() {
        fs::write(&path, &actual).expect("the checkout is writable");
        return;
    }
    let changed: Vec<_> =
        expected.lines().zip(actual.lines()).filter(|(old, new)| old != new).collect();
    assert!(changed.is_empty(), "{changed:#?}");
}

#[track_caller]
fn assert_digests_of_store(store: &str) {
    assert_digests(store, |run| match run.split(' ').collect::<Vec<_>>()[..] {
        [workload, faults, seed] => digest(store, workload, faults, seed),
        _ => panic!("expected a workload, faults and a seed: {run}"),
    });
}

#[test]
fn raft_histories_are_unchanged() {
    assert_digests_of_store("raft");
}

#[test]
fn paxos_histories_are_unchanged() {
    assert_digests_of_store("paxos");
}

#[test]
fn eventual_histories_are_unchanged() {
    assert_digests_of_store("eventual");
}

/// Returns the digest of the history that `rashomon sim` saves, given these `options`.
fn digest_of_run(options: &str) -> String {
    let dir = TestDir::new();
    let run =
        dir.rashomon(&shlex::split(&format!("sim {options} --out runs")).expect("valid quotes"));
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    let saved = read_file(&dir.latest_run().join("history.jsonl")).expect("a history");
    digest_of_events(&saved.events)
}

/// Each line of `digests/walk.txt` has the options of a run, a colon and the digest.
#[test]
fn histories_of_walks_are_unchanged() {
    assert_digests("walk", |run| {
        digest_of_run(&format!("--nemesis walk {}", run.trim_end_matches(':')))
    });
}

/// Hunts share the walk with these seeds. A small change to one of its weights alters few histories,
/// so this test covers the schedules and environments of many seeds, without running them.
#[test]
fn faults_of_walks_are_unchanged() {
    let digest_of_faults = |(store, nodes): (&str, u16)| {
        let profile = Stores.profile(store, nodes).expect("a built-in store");
        let kinds = "all".parse().expect("valid fault kinds");
        let settings = Settings {
            nemesis: supported_kinds(kinds, &profile).expect("the store supports some faults"),
            profile,
            bug: None,
            workload: WorkloadName::default(),
            schedule: None,
            swarm: false,
            choices: None,
            nodes,
            concurrency: 4,
            rate: 50.0,
            time_limit: Duration::from_secs(20),
        };
        let settings = settings.with_walk();
        let faults = |seed| {
            let Scenario { schedule, environment, .. } = Scenario::generate(seed, &settings);
            format!("{schedule}{}", toml::to_string(&environment).expect("valid TOML"))
        };
        digest_of(String::from_iter((1..=15).map(faults)).as_bytes())
    };
    let digests = [("raft", 5), ("paxos", 3), ("eventual", 4), ("single", 1)].map(digest_of_faults);
    assert_eq!(
        digests,
        ["732b655b 219762", "c80efcc8 198641", "e1212aa0 172390", "72d0d27f 208191"]
    );
}

/// Each line of `digests/intervals.txt` has a store, the faults, the value of `--nemesis-interval`,
/// the seed and the digest.
#[test]
fn histories_with_a_nemesis_interval_are_unchanged() {
    assert_digests("intervals", |run| {
        let [store, faults, interval, seed] = run.split(' ').collect::<Vec<_>>()[..] else {
            panic!("expected a store, faults, an interval and a seed: {run}");
        };
        let options = format!(
            "--store {store} --workload register --nemesis {faults} --nemesis-interval {interval} \
             --seed {seed} --concurrency 4 --rate 40 --time-limit 5s"
        );
        digest_of_run(&options)
    });
}

#[test]
fn sim_still_adds_other_faults_to_a_schedule() {
    let options =
        "--schedule 'at 1s cut leader | rest for 1s' --seed 1 --workload register --time-limit 3s";
    assert_eq!(digest_of_run(options), "d4c702ab 48341");
}
