//! Tests of random node faults.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rashomon_checker::VerdictKind;
use rashomon_stores::kv::Output;
use rashomon_stores::replica::{
    Effects, Input, NodeId, RecoverError, Replica, Request, RequestId, Setup, Slot, Status, Time,
};

use super::{IdleReplica, history, settings, workload};
use crate::faults::random_faults::{RandomFault, RandomFaults};
use crate::output::recorded::RecordOptions;
use crate::scenario::environment::Environment;
use crate::scenario::environment::distributions::Latency;
use crate::scenario::{InvalidScenario, Scenario};
use crate::system::Stores;
use crate::verdict::CheckedRun;
use crate::verdict::check::run_scenario;
use crate::world::World;
use crate::world::outputs::WorldEvent;

/// Runs `seed` with scheduled kills and the given random faults, each with its mean interval in
/// milliseconds.
fn run_with_faults(seed: u64, faults: &[(RandomFault, u64)]) -> CheckedRun {
    let settings = settings(workload("register"), "kill", None);
    let mut scenario = Scenario::generate(seed, &settings);
    for (random_fault, every_ms) in faults {
        scenario.environment.every.set(*random_fault, Some(every_ms * 1_000_000));
    }
    run_scenario(&Stores, scenario, RecordOptions::EVENT_LOG).expect("the run completes")
}

/// Every random fault appears in the history with a start and an end, and counts towards the run's
/// coverage like a scheduled fault.
#[test]
fn random_faults_appear_in_the_history() {
    let mut kinds = BTreeSet::new();
    for seed in 1..=6 {
        let run =
            run_with_faults(seed, &RandomFault::ALL.map(|random_fault| (random_fault, 3_000)));
        let coverage = &run.judged.results.coverage;
        for fault in &coverage.faults {
            kinds.extend((fault.kind != "crash").then(|| fault.kind.clone()));
            // A node that finds a corrupted record after a crash never restarts.
            let node = fault.done.rsplit(' ').next().unwrap();
            let is_lost =
                coverage.faults.iter().any(|other| other.done == format!("bit-rot {node}"));
            let to = fault.to_ns.or(is_lost.then_some(fault.from_ns)).expect("every fault ends");
            assert!(to >= fault.from_ns, "seed {seed}: {fault:?}");
            assert!(to <= 8_000_000_000 || fault.kind == "bit-rot", "seed {seed}: {fault:?}");
            assert!(
                !fault.took_effect || !fault.observed.starts_with("0 "),
                "seed {seed}: {fault:?}"
            );
        }
        assert!(coverage.faults.is_empty() || coverage.overlapping > 0, "seed {seed}");
    }
    for random_fault in RandomFault::ALL {
        assert!(kinds.contains(random_fault.name()), "no {} in {kinds:?}", random_fault.name());
    }
}

/// Asserts that the run is valid, or that the faults let too few operations succeed for a verdict.
fn assert_no_violation(results: &rashomon_harness::results::Results) {
    let is_ok = results.verdict == VerdictKind::Valid || results.untested;
    assert!(is_ok, "seed {}: {}", results.plan.seed, results.why);
}

/// A node neither receives nor logs anything between a disk failure and its restart. Acknowledged
/// writes survive, whichever prefix of the unsynced writes is kept.
#[test]
#[ignore = "gate"]
fn node_stays_down_between_disk_failure_and_restart() {
    let (mut failures, mut repeated) = (0, 0);
    for seed in 1..=12 {
        let run = run_with_faults(
            seed,
            &[(RandomFault::FsyncFailure, 900), (RandomFault::FullDisk, 2_500)],
        );
        assert_no_violation(&run.judged.results);
        let story = run.recorded.story.as_deref().expect("the event log was recorded");
        let mut down: BTreeSet<String> = BTreeSet::new();
        for line in story.lines() {
            let words: Vec<&str> = line.split_whitespace().skip(1).collect();
            match words[..] {
                ["an", "fsync", "of", id, ..] | [id, "finds", "no", "room", ..] => {
                    assert!(down.insert(id.to_owned()), "seed {seed}: {line}");
                    failures += 1;
                }
                [id, "starts"] => drop(down.remove(id)),
                [_, "->", to, name, ..] => {
                    assert!(name.starts_with("lost") || !down.contains(to), "seed {seed}: {line}");
                }
                [id, "crashes", ..] | [id, ..] if line.contains("crashes") => {
                    assert!(id.starts_with('n'), "seed {seed}: {line}");
                }
                [id, ..] => assert!(!down.contains(id), "seed {seed}: {line}"),
                [] => {}
            }
        }
        let full = run.judged.results.coverage.faults.iter();
        let full = full.filter(|fault| fault.kind == "full-disk").count() as u64;
        repeated += u64::from(run.recorded.fault_stats.writes_without_room > full);
    }
    assert!(failures > 50, "{failures} failures");
    assert!(repeated > 0, "a node that starts while its disk is still full fails again");
}

/// Bit rot destroys at most a minority, those nodes never restart, and the others keep serving.
#[test]
#[ignore = "gate"]
fn bit_rot_destroys_at_most_a_minority() {
    let mut losses: BTreeMap<u64, u64> = BTreeMap::new();
    for seed in 1..=16 {
        let run = run_with_faults(
            seed,
            &[(RandomFault::BitRot, 1_000), (RandomFault::FsyncFailure, 2_000)],
        );
        let results = &run.judged.results;
        assert_no_violation(results);
        let story = run.recorded.story.as_deref().expect("the event log was recorded");
        let mut lost = BTreeSet::new();
        for line in story.lines() {
            if let Some((_, rest)) = line.split_once("the record of ") {
                lost.insert(rest.split(' ').next().expect("a node"));
            }
            let starts = lost.iter().any(|id| line.ends_with(&format!(" {id} starts")));
            assert!(!starts, "seed {seed}: {line}");
        }
        assert_eq!(run.recorded.fault_stats.lost_nodes, lost.len() as u64);
        *losses.entry(lost.len() as u64).or_default() += 1;
        let repeated = run_scenario(&Stores, run.scenario.clone(), RecordOptions::NOTHING);
        assert_eq!(history(&run), history(&repeated.expect("the run completes")), "seed {seed}");
    }
    assert!(losses.contains_key(&2) && losses.keys().all(|lost| *lost <= 2), "{losses:?}");
}

#[test]
fn excessive_clock_drift_is_rejected() {
    let settings = settings(workload("register"), "clock", None);
    let mut scenario = Scenario::generate(1, &settings);
    scenario.environment.drift_ppm = Environment::DRIFT_PPM_MAX;
    assert_eq!(scenario.check(), Ok(()));
    scenario.environment.drift_ppm += 1;
    assert_eq!(scenario.check(), Err(InvalidScenario::Drift));
}

/// A node implementation that logs the ID of every request.
#[derive(Clone, Debug)]
struct RequestLogger(IdleReplica);

impl Replica for RequestLogger {
    type Message = ();
    type Record = ();
    type Timer = ();
    type Note = String;
    type Options = ();

    fn recover(
        setup: Setup,
        (): (),
        _: Vec<(Slot, ())>,
        _: Time,
        _: &mut Effects<Self>,
    ) -> Result<Self, RecoverError> {
        Ok(RequestLogger(IdleReplica(setup.id)))
    }

    fn step(&mut self, _: Time, input: Input<Self>, out: &mut Effects<Self>) {
        if let Input::Request { id, .. } = input {
            out.note(id.0.to_string());
            out.reply(id, Ok(Output::Done));
        }
    }

    fn status(&self) -> Status {
        self.0.status()
    }
}

/// A paused or slow node processes all its inputs late, one at a time, in arrival order.
#[test]
fn inputs_queue_up_at_a_slow_node_and_keep_their_order() {
    for (random_fault, is_delayed) in
        [(None, false), (Some(RandomFault::SlowCpu), true), (Some(RandomFault::Pause), true)]
    {
        let mut every = RandomFaults::NONE;
        random_fault.into_iter().for_each(|random_fault| every.set(random_fault, Some(50_000_000)));
        let latency = Latency { least: 100_000, spread: 0 };
        let environment = Environment { latency, every, ..Environment::FAULT_FREE };
        let mut world: World<RequestLogger, u64> = World::new(1, (), environment, 7);
        world.start(NodeId(1)).expect("the node starts");
        let count = 2_000;
        for number in 0..count {
            world.wake_at(number * 1_000_000, number);
        }
        let mut late = 0;
        while let Some(event) = world.advance(Duration::from_secs(60).as_nanos() as u64) {
            match event {
                WorldEvent::Wake(number) => {
                    let key = "x".into();
                    world.request(NodeId(1), RequestId(number), Request::Read(key));
                }
                WorldEvent::Step(_) => {
                    let (_, number) = world.notes.last().expect("the request was logged");
                    let number: u64 = number.parse().expect("a number");
                    late += u64::from(world.now() > number * 1_000_000 + 100_000);
                }
                _ => {}
            }
        }
        let processed: Vec<u64> =
            world.notes.iter().filter_map(|(_, id)| id.parse().ok()).collect();
        assert_eq!(processed, (0..count).collect::<Vec<_>>(), "{random_fault:?}");
        assert_eq!(late > 100, is_delayed, "{random_fault:?}: {late} were late");
        let fault_count = world.fault_events.len();
        assert_eq!(fault_count > 0, is_delayed, "{random_fault:?}");
    }
}
