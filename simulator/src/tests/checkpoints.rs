//! Tests that resuming from a checkpoint gives the same result as running from the start.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_harness::internal::workload::arrivals::Planned;
use rashomon_harness::internal::workload::script::Script;
use rashomon_nemesis::Schedule;
use rashomon_nemesis::internal::language::schedule::step::Step;

use super::any_workload::any_settings;
use super::*;
use crate::output::recorded::RecordOptions;
use crate::run::checkpoints::Checkpoints;
use crate::scenario::Scenario;
use crate::system::Stores;

/// Returns the scenario with some steps or operations removed, or with an earlier time limit.
fn randomly_reduced(scenario: &Scenario, rng: &mut ChaCha8Rng) -> Scenario {
    let from = scenario.time_limit.mul_f64(rng.random_range(0.2..1.0));
    let gap = from..from + Duration::from_millis(rng.random_range(50..700));
    let (mut steps, mut operations) =
        (scenario.schedule.steps().to_vec(), scenario.operations.operations().to_vec());
    let mut time_limit = scenario.time_limit;
    match rng.random_range(0..5) {
        0..2 => steps.retain(|it| !gap.contains(&it.at)),
        2..4 => operations.retain(|it| !gap.contains(&it.at)),
        _ => time_limit = from,
    }
    Scenario { time_limit, ..with_steps_and_operations(scenario, steps, operations) }
}

fn with_steps_and_operations(
    scenario: &Scenario,
    steps: Vec<Step>,
    operations: Vec<Planned>,
) -> Scenario {
    let schedule = Schedule::new(scenario.schedule.seed(), steps);
    Scenario { schedule, operations: Script::new(operations), ..scenario.clone() }
}

/// Rounds the scenario's times, so that many events coincide with a checkpoint.
fn with_rounded_times(scenario: &Scenario) -> Scenario {
    let down = |at: Duration| Duration::from_millis(at.as_millis() as u64 / 100 * 100);
    let steps = scenario.schedule.steps().iter().map(|it| Step { at: down(it.at), ..it.clone() });
    let operations =
        scenario.operations.operations().iter().map(|it| Planned { at: down(it.at), ..it.clone() });
    with_steps_and_operations(scenario, steps.collect(), operations.collect())
}

#[test]
fn a_sequence_runs_the_same_when_resumed_or_resolved() {
    let scenario = |wait: &str| {
        let steps = format!(
            "then wait for 3 writes within 2s; then kill leader; then wait {wait}; \
             then kill leader for 1s; then wait for 3 writes within 2s; then restart"
        );
        let mut settings = settings(workload("register"), "none", None);
        settings.schedule = Some(steps.parse().expect("a valid schedule"));
        Scenario::generate(1, &settings)
    };
    let simulate = |it: &Scenario| Stores.simulate(it, RecordOptions::NOTHING).expect("a run");
    let mut checkpoints = Checkpoints::new(scenario("1s"));
    for wait in ["1s", "1s", "2s", "for election within 2s"] {
        let scenario = scenario(wait);
        let whole = simulate(&scenario);
        let resumed = Stores.resume(&scenario, &mut checkpoints).expect("the run completes");
        assert!(resumed.events == whole.events, "{wait}");
        assert!(simulate(&scenario.resolved(&whole)).events == whole.events, "{wait}");
    }
    assert!(checkpoints.skipped > 0);
}

#[test]
#[ignore = "gate"]
fn resumed_run_equals_a_run_from_the_start() {
    let (mut skipped, mut all) = (0, 0);
    let stores = ["raft", "paxos", "raft", "eventual"].into_iter().cycle();
    for (seed, store) in (1..=8).zip(stores) {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let base = Scenario::generate(seed, &any_settings(store, None));
        let mut checkpoints =
            Checkpoints::new(if seed <= 4 { with_rounded_times(&base) } else { base });
        for _ in 0..8 {
            let scenario = randomly_reduced(&checkpoints.base, &mut rng);
            let whole =
                Stores.simulate(&scenario, RecordOptions::NOTHING).expect("the run completes");
            let resumed = Stores.resume(&scenario, &mut checkpoints).expect("the run completes");
            assert!(format!("{whole:?}") == format!("{resumed:?}"), "{}", scenario.to_toml());
            all += whole.simulated;
            if rng.random_bool(0.3) {
                checkpoints.base = scenario;
            }
        }
        skipped += checkpoints.skipped;
    }
    assert!(skipped > all / 20, "only {skipped} of {all} events were skipped");
}
