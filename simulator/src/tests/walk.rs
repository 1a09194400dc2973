//! Tests of the scenarios of `--nemesis walk`.

use rashomon_checker::internal::history::event::{Event, Process};
use rashomon_nemesis::internal::language::schedule::step::Step;
use rashomon_nemesis::{FaultKind, Schedule};

use super::*;
use crate::faults::random_faults::RandomFault;
use crate::output::recorded::RecordOptions;
use crate::scenario::Scenario;
use crate::scenario::choices::Choices;
use crate::scenario::environment::kinds::supported_kinds;
use crate::scenario::settings::Settings;
use crate::system::Stores;
use crate::verdict::check::{run_scenario, run_seed};

/// Returns the settings of a campaign's default run.
fn walk(store: &str, nodes: u16, seconds: u64) -> Settings {
    let (profile, plain) = (profile(store, nodes), settings(workload("register"), "all", None));
    let settings = Settings {
        nemesis: supported_kinds(plain.nemesis.clone(), &profile).expect("a store has faults"),
        profile,
        nodes,
        concurrency: 10,
        rate: 100.0,
        time_limit: Duration::from_secs(seconds),
        ..plain
    };
    settings.with_walk()
}

/// Returns the invocations and completions of `run`, without their positions in the history.
fn client_events(run: &CheckedRun) -> Vec<String> {
    let describe = |event: &Event| {
        let Event { time, process, kind, f, value, error, .. } = event;
        format!("{time:?} {process:?} {kind:?} {f} {value} {error:?}")
    };
    let events = run.recorded.events.iter();
    events.filter(|event| matches!(event.process, Process::Client(_))).map(describe).collect()
}

#[test]
fn a_scenario_is_valid_and_survives_saving_at_every_size() {
    let sizes = [("single", 1), ("raft", 1), ("raft", 2), ("paxos", 4), ("eventual", 15)];
    for (store, nodes) in sizes {
        for (seed, seconds) in [(1, 1), (2, 3), (3, 30)] {
            let settings = Settings { rate: 10.0, ..walk(store, nodes, seconds) };
            let scenario = Scenario::generate(seed, &settings);
            assert_eq!(scenario.check(), Ok(()), "{}", settings.command(seed));
            assert!(scenario.schedule.steps().iter().any(|step| step.is_injection()));
            assert_eq!(toml::from_str(&scenario.to_toml()), Ok(scenario));
        }
    }
}

#[test]
fn faults_that_a_store_does_not_claim_to_survive_are_left_out() {
    let is_clock_fault =
        |step: &Step| step.fault().and_then(FaultKind::of) == Some(FaultKind::Clock);
    let count = |store: &str, has_fault: &dyn Fn(&Scenario) -> bool| {
        let settings = Settings { rate: 1.0, ..walk(store, 5, 3) };
        (1..=40).filter(|seed| has_fault(&Scenario::generate(*seed, &settings))).count()
    };
    let jumps = |scenario: &Scenario| scenario.schedule.steps().iter().any(is_clock_fault);
    assert_eq!(count("raft:reads=lease", &jumps), 0);
    assert!(count("raft", &jumps) > 0);
    let loses_nodes =
        |scenario: &Scenario| scenario.environment.every.interval(RandomFault::BitRot).is_some();
    assert_eq!(count("eventual:r=5,w=5", &loses_nodes), 0);
    assert!(count("raft", &loses_nodes) > 0);
}

#[test]
#[ignore = "gate"]
fn a_resolved_scenario_has_timed_steps_and_gives_the_same_run() {
    let (mut runs, mut timed) = (0, 0);
    for (store, nodes) in [("raft", 5), ("paxos", 3), ("eventual", 3), ("single", 1)] {
        let settings = Settings { rate: 40.0, ..walk(store, nodes, 4) };
        for seed in 1..=if rashomon_prerequisite::IS_SLOW_TIER { 100 } else { 3 } {
            let run = run_seed(&settings, seed, RecordOptions::NOTHING).expect("a run");
            let resolved = run.scenario.resolved(&run.recorded);
            runs += 1;
            timed += u32::from(!resolved.schedule.has_sequence());
            let again = run_scenario(&Stores, resolved, RecordOptions::NOTHING).expect("a run");
            assert!(client_events(&again) == client_events(&run), "{}", settings.command(seed));
            assert_eq!(again.recorded.traffic, run.recorded.traffic);
        }
    }
    assert!(4 * timed >= 3 * runs, "only {timed} of {runs} schedules have times");
}

#[test]
fn a_sequence_whose_steps_may_coincide_with_events_on_nodes_is_kept() {
    let can_be_timed = |text: &str| {
        crate::scenario::walk::can_be_timed(&text.parse::<Schedule>().expect("a valid schedule"))
    };
    let election = "then wait for election within 1000001us";
    assert!(can_be_timed(&format!("{election}; then wait 8us; then kill leader for 2001us")));
    assert!(!can_be_timed(&format!("{election}; then kill leader")));
    assert!(!can_be_timed(&format!("{election}; then wait 8ms; then kill leader")));
    assert!(!can_be_timed(&format!("{election}; then wait 8us; then kill leader for 2ms")));
    assert!(!can_be_timed("then kill n1"));
}

#[test]
fn a_seed_that_picks_its_parameters_still_walks() {
    let choices = Choices::new("raft", None, None, Some(10.0));
    let settings = Settings { choices, ..walk("raft", 5, 2) }.with_walk();
    assert_eq!(
        settings.command(7),
        "rashomon sim --store raft --workload any --rate 10 --nemesis walk --time-limit 2s --seed 7"
    );
    let scenarios = Vec::from_iter((1..=8).map(|seed| Scenario::generate(seed, &settings)));
    assert!(scenarios.iter().all(|scenario| scenario.schedule.has_sequence()));
    assert!(scenarios.iter().any(|scenario| scenario.nodes != scenarios[0].nodes));
}

#[test]
#[ignore = "slow tier"]
fn correct_stores_pass_and_at_most_one_run_in_fifty_tests_nothing() {
    let stores = [
        ("raft", 5),
        ("raft:reads=lease", 3),
        ("paxos", 5),
        ("paxos:compete", 3),
        ("eventual", 5),
        ("eventual:siblings,r=2,w=2", 3),
        ("single", 1),
    ];
    for (store, nodes) in stores {
        for seconds in [3, 20] {
            let coverage = explore_seeds(&walk(store, nodes, seconds), 200, 2, true).coverage;
            assert_eq!(coverage.violations, 0, "{store} for {seconds} s");
            assert!(coverage.valid >= 196, "{store} for {seconds} s: {} valid", coverage.valid);
        }
    }
}
