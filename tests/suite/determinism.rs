//! A seed decides everything: the same bytes in every process and with any number of threads.

use std::collections::BTreeMap;
use std::fs;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::thread;
use std::time::Duration;

use rashomon_harness::system::Profile;
use rashomon_simulator::explore::{Manner, explore_of};
use rashomon_simulator::system::SimError;
use rashomon_simulator::verdict::write_history;
use rashomon_simulator::{RecordOptions, Recorded, Scenario, Settings, Simulated, Stores};

use crate::support::{Bench, seeds};

const SEEDS: u64 = seeds(100);

/// What a run leaves: its history as it is written to a file, and its story.
type Traces = BTreeMap<u64, (Vec<u8>, String)>;

/// The stores, with everything written down.
#[derive(Default)]
struct WrittenDown(Mutex<Traces>);

impl Simulated for WrittenDown {
    fn profile(&self, name: &str, nodes: u16) -> Result<Profile, SimError> {
        Stores.profile(name, nodes)
    }

    fn simulate(&self, scenario: &Scenario, _told: RecordOptions) -> Result<Recorded, SimError> {
        let recorded = Stores.simulate(scenario, RecordOptions::STORY)?;
        let mut history = Vec::new();
        write_history(&recorded.events, &mut history).expect("memory can be written to");
        let story = recorded.story.clone().expect("it was to be told");
        self.0.lock().expect("no thread has panicked").insert(scenario.seed, (history, story));
        Ok(recorded)
    }
}

/// All seeds in this process, on so many threads.
fn here(jobs: usize) -> Traces {
    let settings = Settings {
        profile: Stores.profile("raft", 5).expect("there is such a store"),
        bug: None,
        workload: Default::default(),
        nemesis: "all".parse().expect("there are kinds of fault"),
        schedule: None,
        swarm: false,
        choices: rashomon_simulator::Choices::new("raft", None, Some(4), Some(40.0)),
        nodes: 5,
        concurrency: 4,
        rate: 40.0,
        time_limit: Duration::from_secs(3),
    };
    let (stop, done) = (AtomicBool::new(false), AtomicU64::new(0));
    let manner = Manner { jobs, keep_going: true, stop: &stop, done: &done };
    let system = WrittenDown::default();
    explore_of(&system, &settings, 1..=SEEDS, manner).expect("every seed can be run");
    system.0.into_inner().expect("no thread has panicked")
}

/// A seed in a process of its own, as the command line has it.
fn elsewhere(seed: u64) -> (Vec<u8>, String) {
    let bench = Bench::new();
    let seed = seed.to_string();
    let run = bench.rashomon(&[
        "sim",
        "--seed",
        &seed,
        "--trace",
        "--out",
        "runs",
        "--concurrency",
        "4",
        "--rate",
        "40",
        "--time-limit",
        "3s",
    ]);
    let history = fs::read_to_string(bench.latest().join("history.jsonl")).expect("it is kept");
    // A seed that tested too little is unknown, and its file ends with that finding.
    let (findings, events): (Vec<&str>, Vec<&str>) =
        history.split_inclusive('\n').partition(|line| line.contains(r#""f":"finding""#));
    assert_eq!(run.code(), Some(if findings.is_empty() { 0 } else { 3 }), "{}", run.everything());
    (events.concat().into_bytes(), run.stdout)
}

#[test]
fn a_seed_leaves_the_same_bytes_in_every_process_and_on_every_thread() {
    let (one, three) = (here(1), here(3));
    assert_eq!(one.len() as u64, SEEDS);
    assert!(one == three, "the number of threads makes a difference");
    let differs = |seed: u64| {
        let (history, story) = &one[&seed];
        let (other, told) = elsewhere(seed);
        *history != other || !told.starts_with(story)
    };
    thread::scope(|scope| {
        for part in 0..2 {
            let differs = &differs;
            scope.spawn(move || {
                for seed in (1..=SEEDS).filter(|seed| seed % 2 == part) {
                    assert!(!differs(seed), "seed {seed} is another in another process");
                }
            });
        }
    });
}
