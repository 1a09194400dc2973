//! Measures the simulator's speed: `cargo bench --bench sim`, or `cargo bench --bench sim -- raft`
//! for one store.
//!
//! Runs five nodes and ten clients at 100 operations a second with all faults, on one thread, with
//! and without checking the histories. Reports virtual seconds and simulated events per CPU second,
//! or per wall-clock second if CPU time is unavailable.

use std::fs;
use std::hash::{Hash, Hasher};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use rashomon_harness::system::Profile;
use rashomon_simulator::internal::output::recorded::{RecordOptions, Recorded};
use rashomon_simulator::internal::run::checkpoints::Checkpoints;
use rashomon_simulator::internal::search::symptom::Symptom;
use rashomon_simulator::internal::system::{SimError, Stores, StoresWithoutInvariants};
use rashomon_simulator::internal::verdict::check::{run_seed, run_system_seed};
use rashomon_simulator::shrink::shrink;
use rashomon_simulator::{Scenario, Settings, Simulated};

const SEEDS: std::ops::RangeInclusive<u64> = 1..=200;

fn main() {
    let filters: Vec<String> = std::env::args().skip(1).filter(|it| !it.starts_with('-')).collect();
    for store in ["raft", "paxos", "eventual"] {
        if !filters.is_empty() && !filters.iter().any(|it| it == store) {
            continue;
        }
        let settings = settings(store);
        measure_speed(&format!("{store}, simulated"), |seed| {
            let scenario = Scenario::generate(seed, &settings);
            Stores.simulate(&scenario, RecordOptions::NOTHING).expect("the store is built in")
        });
        measure_speed(&format!("{store}, with check"), |seed| {
            run_seed(&settings, seed, RecordOptions::NOTHING)
                .expect("the run can be checked")
                .recorded
        });
        println!("{store}, digest {}", digest_of_runs(store));
    }
    if filters.is_empty() || filters.iter().any(|it| it == "shrink") {
        ["stale-read", "tail-forgotten", "ack-before-fsync"]
            .into_iter()
            .for_each(measure_shrinking);
    }
}

/// Wraps the built-in stores to count simulated events. Field 0 enables resuming from checkpoints.
/// Field 1 counts the events that were actually simulated, not skipped by resuming.
struct EventCounter(bool, AtomicU64);

impl Simulated for EventCounter {
    fn profile(&self, name: &str, nodes: u16) -> Result<Profile, SimError> {
        StoresWithoutInvariants.profile(name, nodes)
    }

    fn simulate(&self, scenario: &Scenario, options: RecordOptions) -> Result<Recorded, SimError> {
        StoresWithoutInvariants.simulate(scenario, options)
    }

    fn resume(
        &self,
        scenario: &Scenario,
        checkpoints: &mut Checkpoints,
    ) -> Result<Recorded, SimError> {
        checkpoints.skipped = 0;
        let recorded = match self.0 {
            true => StoresWithoutInvariants.resume(scenario, checkpoints)?,
            false => self.simulate(scenario, RecordOptions::NOTHING)?,
        };
        self.1.fetch_add(recorded.simulated - checkpoints.skipped, Ordering::Relaxed);
        Ok(recorded)
    }
}

/// Measures the shrinking of the first two violations of a planted Raft bug, with and without
/// checkpoints.
fn measure_shrinking(bug: &str) {
    let settings = Settings { bug: Some(bug.to_owned()), ..settings("raft") };
    let runs = SEEDS.filter_map(|seed| {
        run_system_seed(&StoresWithoutInvariants, &settings, seed, RecordOptions::NOTHING).ok()
    });
    for run in runs.filter(|run| Symptom::of(run).is_some()).take(2) {
        let [slow, fast] = [false, true].map(|has_checkpoints| {
            let (system, started) =
                (EventCounter(has_checkpoints, AtomicU64::new(0)), Instant::now());
            shrink(&system, run.scenario.clone(), 2_000).expect("shrinking succeeds");
            format!("{} events in {:.2?}", system.1.into_inner(), started.elapsed())
        });
        println!("shrinking {bug}, seed {}: {slow}; from checkpoints {fast}", run.seed);
    }
}

fn settings(store: &str) -> Settings {
    Settings {
        profile: Stores.profile(store, 5).expect("the store is built in"),
        bug: None,
        workload: Default::default(),
        nemesis: "all".parse().expect("`all` is a valid fault list"),
        schedule: None,
        swarm: false,
        choices: None,
        nodes: 5,
        concurrency: 10,
        rate: 100.0,
        time_limit: Duration::from_secs(20),
    }
}

/// Returns a hash of everything that the store's runs record. An optimisation must not change it.
fn digest_of_runs(store: &str) -> String {
    let mut hasher = std::hash::DefaultHasher::new();
    let settings = Settings { swarm: true, time_limit: Duration::from_secs(5), ..settings(store) };
    for seed in SEEDS {
        let scenario = Scenario::generate(seed, &settings);
        let Recorded { events, breach, traffic, fault_stats, sightings, virtual_ns, .. } =
            Stores.simulate(&scenario, RecordOptions::NOTHING).expect("the store is built in");
        let all = (events, breach, traffic, fault_stats, sightings, virtual_ns);
        format!("{all:?}").hash(&mut hasher);
    }
    format!("{:016x}", hasher.finish())
}

fn measure_speed(label: &str, run: impl Fn(u64) -> Recorded) {
    let (wall, cpu) = (Instant::now(), cpu_time());
    let (mut seconds, mut events) = (0.0, 0);
    for seed in SEEDS {
        let recorded = run(seed);
        seconds += recorded.virtual_ns as f64 / 1e9;
        events += recorded.simulated;
    }
    let elapsed = match (cpu, cpu_time()) {
        (Some(before), Some(after)) => after - before,
        _ => wall.elapsed(),
    };
    let elapsed = elapsed.as_secs_f64();
    println!(
        "{label:22} {:6.0} virtual seconds/s  {:9.0} events/s   ({seconds:.0} s, {events} events in {elapsed:.2} s)",
        seconds / elapsed,
        events as f64 / elapsed
    );
}

/// Returns this process's CPU time, with a resolution of 10 ms, or `None` if `/proc` is
/// unavailable.
fn cpu_time() -> Option<Duration> {
    let stat = fs::read_to_string("/proc/self/stat").ok()?;
    // The process name may contain any character, but ends at the last parenthesis.
    let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
    let user: u64 = fields.get(11)?.parse().ok()?;
    let system: u64 = fields.get(12)?.parse().ok()?;
    Some(Duration::from_millis((user + system) * 10))
}
