//! Tests that a seed determines a simulated run byte for byte, in any process and with any number
//! of threads.

use std::collections::BTreeMap;
use std::fs;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::thread;
use std::time::Duration;

use rashomon_harness::system::Profile;
use rashomon_simulator::explore::{ExploreOptions, explore_system};
use rashomon_simulator::internal::output::recorded::{RecordOptions, Recorded};
use rashomon_simulator::internal::scenario::choices::Choices;
use rashomon_simulator::internal::system::{SimError, Stores};
use rashomon_simulator::internal::verdict::write::write_history;
use rashomon_simulator::{Scenario, Settings, Simulated};

use crate::support::{TestDir, seeds};

const SEEDS: u64 = seeds(100);

/// The serialized history and the text trace of each run, by seed.
type Traces = BTreeMap<u64, (Vec<u8>, String)>;

/// Wraps the built-in stores and records the history and trace of every run.
#[derive(Default)]
struct RecordingStores(Mutex<Traces>);

impl Simulated for RecordingStores {
    fn profile(&self, name: &str, nodes: u16) -> Result<Profile, SimError> {
        Stores.profile(name, nodes)
    }

    fn simulate(&self, scenario: &Scenario, _options: RecordOptions) -> Result<Recorded, SimError> {
        let recorded = Stores.simulate(scenario, RecordOptions::EVENT_LOG)?;
        let mut history = Vec::new();
        write_history(&recorded.events, &mut history).expect("writing to memory succeeds");
        let story = recorded.story.clone().expect("a trace was requested");
        self.0.lock().expect("no thread has panicked").insert(scenario.seed, (history, story));
        Ok(recorded)
    }
}

/// Runs all seeds in this process, on `jobs` threads.
fn run_in_process(jobs: usize) -> Traces {
    let settings = Settings {
        profile: Stores.profile("raft", 5).expect("a known store"),
        bug: None,
        workload: Default::default(),
        nemesis: "all".parse().expect("valid fault kinds"),
        schedule: None,
        swarm: false,
        choices: Choices::new("raft", None, Some(4), Some(40.0)),
        nodes: 5,
        concurrency: 4,
        rate: 40.0,
        time_limit: Duration::from_secs(3),
    };
    let (stop, done) = (AtomicBool::new(false), AtomicU64::new(0));
    let options = ExploreOptions { jobs, keep_going: true, stop: &stop, done: &done };
    let system = RecordingStores::default();
    explore_system(&system, &settings, 1..=SEEDS, options).expect("every seed can be run");
    system.0.into_inner().expect("no thread has panicked")
}

/// Runs one seed in a separate process, and returns its history and standard output.
fn run_in_subprocess(seed: u64) -> (Vec<u8>, String) {
    let dir = TestDir::new();
    let seed = seed.to_string();
    let run = dir.rashomon(&[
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
    let history =
        fs::read_to_string(dir.latest_run().join("history.jsonl")).expect("the file exists");
    // If a seed tested too little, the verdict is UNKNOWN and the history ends with that finding.
    let (findings, events): (Vec<&str>, Vec<&str>) =
        history.split_inclusive('\n').partition(|line| line.contains(r#""f":"finding""#));
    assert_eq!(run.code(), Some(if findings.is_empty() { 0 } else { 3 }), "{}", run.full_output());
    (events.concat().into_bytes(), run.stdout)
}

#[test]
fn a_seed_gives_the_same_bytes_in_any_process_and_on_any_thread() {
    let (one_thread, three_threads) = (run_in_process(1), run_in_process(3));
    assert_eq!(one_thread.len() as u64, SEEDS);
    assert!(one_thread == three_threads, "the results depend on the number of threads");
    let differs = |seed: u64| {
        let (history, story) = &one_thread[&seed];
        let (other_history, stdout) = run_in_subprocess(seed);
        *history != other_history || !stdout.starts_with(story)
    };
    thread::scope(|scope| {
        for part in 0..2 {
            let differs = &differs;
            scope.spawn(move || {
                for seed in (1..=SEEDS).filter(|seed| seed % 2 == part) {
                    assert!(!differs(seed), "seed {seed} differs between processes");
                }
            });
        }
    });
}
