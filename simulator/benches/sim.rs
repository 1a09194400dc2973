//! How fast the simulator is: `cargo bench --bench sim`, or `cargo bench --bench sim -- raft` for one store.
//!
//! Five nodes, ten clients, 100 operations a second and all faults, on one thread, the judging of
//! histories included: virtual seconds and simulated events in a second of the processor's time as
//! far as the system tells it, of the wall's otherwise.

use std::fs;
use std::hash::{Hash, Hasher};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use rashomon_harness::system::Profile;
use rashomon_simulator::checkpoints::Checkpoints;
use rashomon_simulator::shrink::{Symptom, shrink};
use rashomon_simulator::system::{SimError, Unwatched};
use rashomon_simulator::verdict::{run_seed, run_seed_of};
use rashomon_simulator::{RecordOptions, Recorded, Scenario, Settings, Simulated, Stores};

const SEEDS: std::ops::RangeInclusive<u64> = 1..=200;

fn main() {
    let asked: Vec<String> = std::env::args().skip(1).filter(|it| !it.starts_with('-')).collect();
    for store in ["raft", "paxos", "eventual"] {
        if !asked.is_empty() && !asked.iter().any(|it| it == store) {
            continue;
        }
        let settings = settings(store);
        measure(&format!("{store}, simulated"), |seed| {
            let scenario = Scenario::generate(seed, &settings);
            Stores.simulate(&scenario, RecordOptions::NOTHING).expect("there is such a store")
        });
        measure(&format!("{store}, and judged"), |seed| {
            run_seed(&settings, seed, RecordOptions::NOTHING).expect("it can be judged").recorded
        });
        println!("{store}, digest {}", digest(store));
    }
    if asked.is_empty() || asked.iter().any(|it| it == "shrink") {
        ["stale-read", "tail-forgotten", "ack-before-fsync"].into_iter().for_each(shrinking);
    }
}

/// The stores with or without checkpoints, and how many events they have really simulated.
struct Counted(bool, AtomicU64);

impl Simulated for Counted {
    fn profile(&self, name: &str, nodes: u16) -> Result<Profile, SimError> {
        Unwatched.profile(name, nodes)
    }

    fn simulate(&self, scenario: &Scenario, told: RecordOptions) -> Result<Recorded, SimError> {
        Unwatched.simulate(scenario, told)
    }

    fn resume(
        &self,
        scenario: &Scenario,
        checkpoints: &mut Checkpoints,
    ) -> Result<Recorded, SimError> {
        checkpoints.skipped = 0;
        let recorded = match self.0 {
            true => Unwatched.resume(scenario, checkpoints)?,
            false => self.simulate(scenario, RecordOptions::NOTHING)?,
        };
        self.1.fetch_add(recorded.simulated - checkpoints.skipped, Ordering::Relaxed);
        Ok(recorded)
    }
}

/// Shrinks the first violations of a bug of Raft, without checkpoints and with them.
fn shrinking(bug: &str) {
    let settings = Settings { bug: Some(bug.to_owned()), ..settings("raft") };
    let runs = SEEDS
        .filter_map(|seed| run_seed_of(&Unwatched, &settings, seed, RecordOptions::NOTHING).ok());
    for run in runs.filter(|run| Symptom::of(run).is_some()).take(2) {
        let [slow, fast] = [false, true].map(|has_checkpoints| {
            let (system, began) = (Counted(has_checkpoints, AtomicU64::new(0)), Instant::now());
            shrink(&system, run.scenario.clone(), 2_000).expect("it runs");
            format!("{} events in {:.2?}", system.1.into_inner(), began.elapsed())
        });
        println!("shrinking {bug}, seed {}: {slow}; from checkpoints {fast}", run.seed);
    }
}

fn settings(store: &str) -> Settings {
    Settings {
        profile: Stores.profile(store, 5).expect("there is such a store"),
        bug: None,
        workload: Default::default(),
        nemesis: "all".parse().expect("there are kinds of fault"),
        schedule: None,
        swarm: false,
        choices: None,
        nodes: 5,
        concurrency: 10,
        rate: 100.0,
        time_limit: Duration::from_secs(20),
    }
}

/// A digest of what runs of a store record: what is faster must be the same.
fn digest(store: &str) -> String {
    let mut hasher = std::hash::DefaultHasher::new();
    let settings = Settings { swarm: true, time_limit: Duration::from_secs(5), ..settings(store) };
    for seed in SEEDS {
        let scenario = Scenario::generate(seed, &settings);
        let Recorded { events, breach, traffic, hardship, sightings, virtual_ns, .. } =
            Stores.simulate(&scenario, RecordOptions::NOTHING).expect("there is such a store");
        let all = (events, breach, traffic, hardship, sightings, virtual_ns);
        format!("{all:?}").hash(&mut hasher);
    }
    format!("{:016x}", hasher.finish())
}

fn measure(what: &str, run: impl Fn(u64) -> Recorded) {
    let (wall, processor) = (Instant::now(), processor_time());
    let (mut seconds, mut events) = (0.0, 0);
    for seed in SEEDS {
        let recorded = run(seed);
        seconds += recorded.virtual_ns as f64 / 1e9;
        events += recorded.simulated;
    }
    let took = match (processor, processor_time()) {
        (Some(before), Some(after)) => after - before,
        _ => wall.elapsed(),
    };
    let took = took.as_secs_f64();
    println!(
        "{what:22} {:6.0} virtual seconds/s  {:9.0} events/s   ({seconds:.0} s, {events} events in {took:.2} s)",
        seconds / took,
        events as f64 / took
    );
}

/// The time that this process has used, where `/proc` says it: in hundredths of a second.
fn processor_time() -> Option<Duration> {
    let stat = fs::read_to_string("/proc/self/stat").ok()?;
    // The name of the program may have anything in it, but ends with the last bracket.
    let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
    let user: u64 = fields.get(11)?.parse().ok()?;
    let system: u64 = fields.get(12)?.parse().ok()?;
    Some(Duration::from_millis((user + system) * 10))
}
