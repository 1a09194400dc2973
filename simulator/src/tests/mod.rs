//! Tests of whole simulated runs.

mod any_workload;
mod checkpoints;
mod eventual;
mod overlapping_faults;
mod random_faults;
mod snapshots;
mod transactions;
mod walk;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use rashomon_checker::VerdictKind;
use rashomon_checker::internal::history::event::{Event, EventType, Process};
use rashomon_harness::internal::judge::check::{Scope, judge_events};
use rashomon_harness::plan::WorkloadName;
use rashomon_harness::system::Profile;
use rashomon_stores::replica::{
    Effects, Input, NodeId, RecoverError, Replica, Role, Setup, Slot, Status, Time, Write,
};
use rashomon_stores::witness::{InvariantChecker, InvariantViolation, NoInvariants};

use super::run::Run;
use super::verdict::CheckedRun;
use crate::output::recorded::RecordOptions;
use crate::scenario::Scenario;
use crate::scenario::settings::Settings;
use crate::search::explore::{Exploration, ExploreOptions, explore_system};
use crate::search::shrink::{Size, shrink};
use crate::search::symptom::Symptom;
use crate::system::{Simulated, Stores, Subject};
use crate::verdict::check::{run_scenario, run_seed};
use crate::verdict::write::write_history;

/// Returns the number of seeds to run: `all` in the slow tier, and otherwise a third of that.
const fn seeds(all: u64) -> u64 {
    if rashomon_prerequisite::IS_SLOW_TIER { all } else { all.div_ceil(3) }
}

/// Returns the capabilities of a built-in store for a cluster of `nodes` nodes.
fn profile(store: &str, nodes: u16) -> Profile {
    Stores.profile(store, nodes).expect("a built-in store")
}

/// Parses a workload name.
fn workload(name: &str) -> WorkloadName {
    name.parse().expect("a known workload")
}

fn settings(workload: WorkloadName, nemesis: &str, bug: Option<&str>) -> Settings {
    Settings {
        profile: profile("raft", 5),
        bug: bug.map(str::to_owned),
        workload,
        nemesis: nemesis.parse().expect("valid fault kinds"),
        schedule: None,
        swarm: false,
        choices: None,
        nodes: 5,
        concurrency: 6,
        rate: 60.0,
        time_limit: Duration::from_secs(8),
    }
}

fn history(run: &CheckedRun) -> Vec<u8> {
    let mut bytes = Vec::new();
    write_history(&run.recorded.events, &mut bytes).expect("writing to memory succeeds");
    bytes
}

fn explore_seeds(settings: &Settings, seeds: u64, jobs: usize, keep_going: bool) -> Exploration {
    let (stop, done) = (AtomicBool::new(false), AtomicU64::new(0));
    let options = ExploreOptions { jobs, keep_going, stop: &stop, done: &done };
    explore_system(&Stores, settings, 1..=seeds, options).expect("every seed can be run")
}

#[test]
#[ignore = "gate"]
fn same_seed_produces_identical_history() {
    let settings = settings(workload("register"), "all", None);
    let mut histories = BTreeSet::new();
    for seed in 1..=seeds(24) {
        let options = [RecordOptions::EVENT_LOG, RecordOptions::NOTHING];
        let runs =
            options.map(|record| run_seed(&settings, seed, record).expect("the run completes"));
        let [once, again] = runs.each_ref().map(history);
        assert_eq!(once, again, "seed {seed}: the event log changes the history");
        let scenario = Scenario::generate(seed, &settings);
        let rerun =
            Stores.simulate(&scenario, RecordOptions::EVENT_LOG).expect("the run completes");
        assert_eq!(runs[0].recorded.story, rerun.story, "seed {seed}");
        assert!(rerun.story.is_some_and(|story| story.lines().count() > 500));
        assert!(histories.insert(once), "seed {seed} repeats another seed's history");
    }
}

#[test]
#[ignore = "slow tier"]
fn paxos_guarantees_hold_under_faults() {
    let kinds = "partition,kill,pause,link,disk,clock,cpu";
    let paxos =
        |workload| Settings { profile: profile("paxos", 5), ..settings(workload, kinds, None) };
    for workload in [workload("append"), workload("delete")] {
        let found = explore_seeds(&paxos(workload), seeds(25), 2, true);
        assert_eq!(found.violations, [0; 0], "{workload}");
        let seen = &found.coverage.sometimes;
        for name in [
            "proposals at once",
            "proposals for several requests",
            "proposals overtaken again and again",
            "promises kept over a crash",
            "tombstones collected",
            "tombstones not collected",
        ] {
            assert!(seen[name] > 0, "no occurrence of {name}: {seen:?}");
        }
        assert_eq!(found.coverage.sometimes["mishaps of leaders"], 0);
    }
    let run = run_seed(&paxos(workload("delete")), 1, RecordOptions::EVENT_LOG)
        .expect("the run completes");
    let again =
        run_seed(&paxos(workload("delete")), 1, RecordOptions::NOTHING).expect("the run completes");
    assert_eq!(history(&run), history(&again));
}

#[test]
fn single_node_store_survives_kills_pauses_and_disk_faults() {
    let plain = Settings {
        profile: profile("single", 1),
        nodes: 1,
        ..settings(workload("append"), "kill,disk,pause", None)
    };
    let found = explore_seeds(&plain, seeds(40), 2, true);
    assert_eq!(
        (found.coverage.valid, found.coverage.unknown),
        (seeds(40), 0),
        "{:?}",
        found.unknown
    );
    assert!(found.coverage.fault_stats.crashes_with_loss > 0, "{:?}", found.coverage.fault_stats);
    assert!(Stores.profile("single", 3).is_err(), "this store supports only one node");
}

#[test]
#[ignore = "gate"]
fn scenario_with_resolved_fault_targets_reproduces_the_client_history() {
    let settings = settings(workload("register"), "all", Some("stale-read"));
    for seed in 1..=12 {
        let run = run_seed(&settings, seed, RecordOptions::NOTHING).expect("the run completes");
        let read: Scenario = toml::from_str(&run.scenario.to_toml()).expect("the TOML parses");
        assert_eq!(read, run.scenario, "seed {seed}");
        assert_eq!(read.check(), Ok(()));
        let again =
            run_scenario(&Stores, run.scenario.resolved(&run.recorded), RecordOptions::NOTHING);
        let again = again.expect("the run completes");
        // Fault events may differ, because they record each target as it was requested (`leader` or
        // `n2`), and the original run also looked up the leader for faults without effect. Client
        // events must be identical.
        let client_events = |run: &CheckedRun| -> Vec<_> {
            let clients = |event: &&Event| matches!(event.process, Process::Client(_));
            let events = run.recorded.events.iter().filter(clients).cloned();
            events.map(|event| Event { index: 0, line: 0, ..event }).collect()
        };
        assert!(client_events(&run) == client_events(&again), "seed {seed}");
    }
}

#[test]
#[ignore = "slow tier"]
fn violation_shrinks_deterministically_to_a_few_operations() {
    let settings = settings(workload("register"), "partition,kill,link", Some("stale-read"));
    let settings = Settings { time_limit: Duration::from_secs(4), ..settings };
    let found = explore_seeds(&settings, 40, 2, false).first.expect("a stale read in 40 seeds");
    let shrunk = || {
        let shrunk = shrink(&Stores, found.scenario.clone(), 3_000).expect("the scenario runs");
        shrunk.expect("a violation")
    };
    let (once, again) = (shrunk(), shrunk());
    assert_eq!(once.run.scenario, again.run.scenario);
    assert_eq!(history(&once.run), history(&again.run));
    assert!(once.is_minimal, "{} tries", once.tries);
    let (from, to) = (once.from, Size::of(&once.run.scenario));
    assert!(to.operations <= 6 && to.faults <= 2 && to.clients <= 4, "{to:?}");
    assert!(from.operations > 100 && to.time_limit_ms < from.time_limit_ms, "{from:?} {to:?}");
    let file: Scenario = toml::from_str(&once.run.scenario.to_toml()).expect("the TOML parses");
    let replayed = run_scenario(&Stores, file, RecordOptions::NOTHING).expect("the run completes");
    assert_eq!(Symptom::of(&replayed), Symptom::of(&found));
    assert_eq!(history(&replayed), history(&once.run), "the replay is identical");
}

#[test]
fn passing_scenario_is_not_shrunk() {
    let correct = Scenario::generate(1, &settings(workload("register"), "none", None));
    assert!(shrink(&Stores, correct, 10).expect("the scenario runs").is_none());
}

/// Runs three nodes with no faults except `schedule`, and records the event log.
fn run_schedule(schedule: &str) -> CheckedRun {
    let given = Some(schedule.parse().expect("a valid schedule"));
    let settings = settings(workload("register"), "none", None);
    run_seed(&Settings { schedule: given, nodes: 3, ..settings }, 1, RecordOptions::EVENT_LOG)
        .expect("the run completes")
}

/// Returns the times, in seconds, of the event log lines that contain `words`.
fn log_times(run: &CheckedRun, words: &str) -> Vec<f64> {
    let lines = run.recorded.story.as_deref().expect("the event log was recorded").lines();
    let time = |line: &str| line.trim().split(' ').next().and_then(|time| time.parse().ok());
    lines.filter(|line| line.contains(words)).map(|line| time(line).expect(line)).collect()
}

#[test]
fn step_can_wait_for_a_leader_change() {
    let run = run_schedule(
        "at 2s cut leader | rest; at 2s when leader changes + 5ms kill leader; at 4s heal; \
         at 4s restart; at 7.9s when leader changes kill leader",
    );
    let elected = log_times(&run, "leads term").into_iter().find(|time| *time > 2.0);
    let kills = run.recorded.struck.iter().filter(|step| step.verb() == "kill");
    let kill_times: Vec<f64> = kills.map(|step| step.at.as_secs_f64()).collect();
    assert_eq!(kill_times.len(), 1, "the second kill never triggers: {kill_times:?}");
    let delay = kill_times[0] - elected.expect("the majority elects a leader");
    assert!((0.005..0.005_001).contains(&delay), "{delay}");
}

#[test]
fn holding_a_link_also_delays_messages_in_flight() {
    let run = run_schedule("at 2s hold leader | rest; at 4s heal");
    let in_flight = log_times(&run, "held: ");
    assert!(!in_flight.is_empty(), "some messages are always in flight");
    assert!(in_flight.iter().all(|time| (2.0..2.01).contains(time)), "{in_flight:?}");
}

#[test]
fn paused_node_does_nothing_until_resumed() {
    let run = run_schedule("at 2s pause leader; at 4s resume");
    let [pause, resume] = run.recorded.struck.as_slice() else { panic!("two steps") };
    let paused = pause.kind.to_string().replace("pause ", "");
    let lines = run.recorded.story.as_deref().expect("the event log was recorded").lines();
    let is_during_pause = |line: &&str| {
        let mut words = line.split_whitespace();
        let time: f64 = words.next().and_then(|time| time.parse().ok()).unwrap_or(0.0);
        // Messages that the node sent before the pause are still delivered.
        let is_own_action = words.next() == Some(paused.as_str()) && words.next() != Some("->");
        is_own_action && time > pause.at.as_secs_f64() && time < resume.at.as_secs_f64()
    };
    let done: Vec<&str> = lines.filter(is_during_pause).collect();
    assert!(done.is_empty(), "{paused} acted while paused: {done:?}");
    assert!(
        log_times(&run, "leads term").iter().any(|time| (2.0..4.0).contains(time)),
        "no new leader"
    );
    assert_eq!(run.judged.results.verdict, VerdictKind::Valid, "{}", run.judged.results.why);
}

#[test]
fn scheduled_clock_jumps_and_disk_stalls_take_effect() {
    let elected = |steps: &str| log_times(&run_schedule(steps), "leads term");
    let baseline = elected("seed 1");
    assert_eq!(baseline.len(), elected("at 2s stall leader by 1ms; at 4s clear").len());
    // A follower whose clock jumps past its election timeout starts an election.
    assert!(elected("at 2s clock-jump rest by 10s").len() > baseline.len());
    let run = run_schedule("at 2s stall everyone by 60ms; at 4s clear");
    let latency = |run: &CheckedRun| {
        let functions = run.judged.results.functions.iter();
        functions.filter_map(|it| Some(it.latency?.max_ns)).max().expect("an operation succeeded")
    };
    assert!(latency(&run) >= 60_000_000, "writes wait for the stalled fsync");
    assert_eq!(run.judged.results.verdict, VerdictKind::Valid, "{}", run.judged.results.why);
}

#[test]
fn full_disk_stops_a_node_until_it_is_cleared() {
    let run = run_schedule("at 2s full-disk leader; at 5s clear");
    let stops = log_times(&run, "stops because its disk is full");
    let [stop] = stops.as_slice() else { panic!("expected exactly one stop: {stops:?}") };
    assert!((2.0..5.0).contains(stop), "{stop}");
    assert!(log_times(&run, " starts").contains(&5.0), "{:?}", log_times(&run, " starts"));
    assert_eq!(run.judged.results.verdict, VerdictKind::Valid, "{}", run.judged.results.why);
}

#[test]
fn step_can_wait_for_a_number_of_completed_operations() {
    let run = run_schedule("at 1s after 100 operations kill n1; at 3s after 10 operations heal");
    let [kill, heal] = run.recorded.struck.as_slice() else { panic!("{:?}", run.recorded.struck) };
    let ended = |event: &&Event| {
        matches!(event.process, Process::Client(_)) && event.kind != EventType::Invoke
    };
    let at = kill.at.as_nanos() as u64;
    let completed =
        run.recorded.events.iter().filter(ended).filter(|it| it.time <= Some(at)).count();
    assert_eq!(completed, 100, "{:?}", kill.at);
    assert_eq!(heal.at, Duration::from_secs(3), "the count was reached earlier");
}

#[test]
fn slow_links_delay_messages_without_losing_them() {
    let run = run_schedule("at 2s slow everyone | everyone by 40ms; at 4s heal");
    let coverage = &run.judged.results.coverage;
    let [fault] = coverage.faults.as_slice() else { panic!("{:?}", coverage.faults) };
    assert!(fault.took_effect && run.recorded.traffic.slowed > 10, "{fault:?}");
    assert_eq!(run.recorded.traffic.stopped + run.recorded.traffic.lost, 0);
    let latency = run.judged.results.functions.iter().filter_map(|it| Some(it.latency?.max_ns));
    assert!(latency.max() >= Some(40_000_000), "a quorum waits for the slow links");
    assert_eq!(run.judged.results.verdict, VerdictKind::Valid, "{}", run.judged.results.why);
}

#[test]
fn every_node_becomes_leader_during_the_final_reads() {
    let run = run_schedule("seed 1");
    for node in ["n1", "n2", "n3"] {
        let times = log_times(&run, &format!("{node} leads term"));
        assert!(!times.is_empty(), "{node} never became leader in a fault-free run");
    }
}

#[test]
fn checked_in_scenarios_give_their_expected_results() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scenarios");
    let mut count = 0;
    for entry in fs::read_dir(&directory).expect("the scenario directory exists") {
        let path = entry.expect("a readable directory entry").path();
        let scenario = Scenario::read(&path).expect("a valid scenario");
        let expected = scenario.expect.clone().expect("the scenario has an `expect` key");
        let run =
            run_scenario(&Stores, scenario, RecordOptions::NOTHING).expect("the run completes");
        let symptom = Symptom::of(&run).map(|symptom| symptom.to_string());
        let verdict = format!("{:?}", run.judged.results.verdict).to_lowercase();
        assert_eq!(symptom.unwrap_or(verdict), expected, "{}", path.display());
        count += 1;
    }
    assert!(count >= 2, "{count} scenarios");
}

#[test]
#[ignore = "slow tier"]
fn exploration_does_not_depend_on_the_thread_count() {
    let settings = settings(workload("append"), "all", Some("stale-read"));
    for keep_going in [false, true] {
        let one = explore_seeds(&settings, 16, 1, keep_going);
        for jobs in [2, 5] {
            let many = explore_seeds(&settings, 16, jobs, keep_going);
            assert_eq!(one.coverage, many.coverage);
            assert_eq!(one.violations, many.violations);
            let first = |found: &Exploration| found.first.as_deref().map(history);
            assert_eq!(first(&one), first(&many));
        }
    }
}

#[test]
#[ignore = "gate"]
fn stale_reads_are_detected_and_a_correct_store_passes() {
    // Transactional workloads are omitted: they have their own planted bugs and read path.
    let names = ["register", "delete", "append", "set", "counter"];
    for workload in names.map(workload) {
        let correct = explore_seeds(&settings(workload, "partition", None), seeds(20), 2, true);
        assert_eq!(correct.violations, Vec::<u64>::new(), "{workload}");
        let buggy =
            explore_seeds(&settings(workload, "partition", Some("stale-read")), 20, 2, false);
        assert!(!buggy.violations.is_empty(), "{workload}: no stale read in 20 seeds");
        let first = buggy.first.expect("there is a violation");
        let violation = first.recorded.breach.expect("an invariant is violated");
        assert_eq!(violation.invariant, "read safety", "the bug affects reads, not logs");
    }
}

#[test]
fn raft_passes_at_every_cluster_size() {
    for nodes in [1, 2, 3, 4, 7] {
        let sized = Settings {
            profile: profile("raft", nodes),
            nodes,
            ..settings(workload("append"), "partition,kill,link", None)
        };
        let found = explore_seeds(&sized, seeds(12), 2, true);
        let why = found.first.map(|run| run.judged.results.why);
        assert_eq!(
            (found.coverage.valid + found.coverage.untested, why),
            (seeds(12), None),
            "{nodes} nodes: {:?}",
            found.unknown
        );
        assert!(found.coverage.fault_stats.crashes > 0, "{nodes} nodes");
    }
}

#[test]
fn lease_reads_are_safe_during_membership_changes() {
    let churn = Settings {
        profile: profile("raft:reads=lease", 5),
        ..settings(workload("append"), "membership,partition,kill", None)
    };
    let found = explore_seeds(&churn, seeds(24), 2, true);
    let why = found.first.map(|run| run.judged.results.why);
    assert_eq!(
        (found.coverage.valid + found.coverage.untested, why),
        (seeds(24), None),
        "{:?}",
        found.unknown
    );
    let seen = &found.coverage.sometimes;
    for name in ["learners made voters", "servers removed", "leaderships handed over"] {
        assert!(seen[name] > 0, "no occurrence of {name}: {seen:?}");
    }
    assert!(seen["snapshots installed"] > 0, "{seen:?}");
}

#[test]
#[ignore = "gate"]
fn correct_store_recovers_after_all_fault_kinds() {
    let found = explore_seeds(&settings(workload("register"), "all", None), 80, 2, true);
    assert_eq!((found.violations.len(), found.unknown.len()), (0, 0));
    let coverage = found.coverage;
    // With all faults enabled, a few seeds let no operation succeed.
    assert_eq!((coverage.seeds, coverage.valid + coverage.untested), (80, 80));
    assert!(coverage.valid >= 64, "{}", coverage.valid);
    // Check that the runs reached these situations. Otherwise they might have passed only because
    // they tested nothing.
    let reached = [
        coverage.overlapping,
        coverage.info,
        coverage.traffic.lost,
        coverage.traffic.duplicated,
        coverage.traffic.held,
        coverage.traffic.stopped,
        coverage.traffic.waited,
        coverage.fault_stats.crashes_with_loss,
        coverage.fault_stats.pauses,
    ];
    assert!(reached.iter().all(|count| *count > 0), "{coverage:?}");
    assert!(coverage.sometimes.values().all(|count| *count > 0), "{coverage:?}");
}

#[test]
#[ignore = "gate"]
fn local_reads_are_stale_and_lease_reads_are_safe_with_bounded_drift() {
    let reads = |store| Settings {
        profile: profile(store, 5),
        ..settings(workload("register"), "all", None)
    };
    let lease = explore_seeds(&reads("raft:reads=lease"), seeds(40), 2, true);
    assert_eq!((lease.violations.len(), lease.unknown.len()), (0, 0));
    // Local reads do not claim to be linearizable, and the history shows that they are not.
    let local = explore_seeds(&reads("raft:reads=local"), 10, 2, true);
    let shown = local.coverage.not_guaranteed.get("linearizable").copied();
    assert!(local.violations.is_empty() && shown > Some(0), "{shown:?}");
}

#[test]
fn without_faults_all_operations_succeed_after_the_election() {
    for seed in 1..=5 {
        let settings = settings(workload("append"), "none", None);
        let run = run_seed(&settings, seed, RecordOptions::NOTHING).expect("the run completes");
        assert_eq!(run.judged.results.verdict, VerdictKind::Valid);
        let is_late = |event: &&Event| event.time > Some(3_000_000_000);
        let failed = run.recorded.events.iter().filter(is_late).find(|event| {
            matches!(event.process, Process::Client(_))
                && matches!(event.kind, EventType::Fail | EventType::Info)
        });
        assert_eq!(failed, None);
    }
}

/// A node implementation that ignores all input and always reports itself as a follower.
#[derive(Clone, Debug)]
struct IdleReplica(NodeId);

impl Replica for IdleReplica {
    type Message = ();
    type Record = ();
    type Timer = ();
    type Note = String;
    type Options = ();

    fn recover(
        setup: Setup,
        (): (),
        _disk: Vec<(Slot, ())>,
        _now: Time,
        _out: &mut Effects<Self>,
    ) -> Result<Self, RecoverError> {
        Ok(IdleReplica(setup.id))
    }

    fn step(&mut self, _now: Time, _input: Input<Self>, _out: &mut Effects<Self>) {}

    fn status(&self) -> Status {
        Status {
            id: self.0,
            role: Role::Follower,
            term: 1,
            leader: Some(NodeId(1)),
            voters: Vec::new(),
            learners: Vec::new(),
            snapshot_index: 0,
            last_index: 0,
            commit_index: 0,
            applied_index: 0,
            elections_started: 0,
            elections_won: 0,
            leader_changes: 0,
            writes_proposed: 0,
            reads_served: 0,
            digest: 0,
        }
    }
}

/// A node implementation that fails to restart. It also panics on the first request, unless
/// `ignores_requests` is set.
#[derive(Clone, Debug)]
struct FaultyReplica {
    idle: IdleReplica,
    ignores_requests: bool,
}

impl Replica for FaultyReplica {
    type Message = ();
    type Record = ();
    type Timer = ();
    type Note = String;
    type Options = bool;

    fn recover(
        setup: Setup,
        ignores_requests: bool,
        disk: Vec<(Slot, ())>,
        _: Time,
        out: &mut Effects<Self>,
    ) -> Result<Self, RecoverError> {
        if !disk.is_empty() {
            return Err(RecoverError("the disk is not empty".into()));
        }
        out.persist(vec![Write::Put(Slot::Numbered(0, 0), ())]);
        Ok(FaultyReplica { idle: IdleReplica(setup.id), ignores_requests })
    }

    fn step(&mut self, _: Time, input: Input<Self>, _: &mut Effects<Self>) {
        let is_request = matches!(input, Input::Request { .. });
        assert!(self.ignores_requests || !is_request, "cannot handle requests");
    }

    fn status(&self) -> Status {
        self.idle.status()
    }
}

/// Simulates [`FaultyReplica`] nodes. The field is their `ignores_requests` option.
struct FaultySubject(bool);

impl Subject for FaultySubject {
    type Core = FaultyReplica;
    type Witness = NoInvariants;

    fn options(&self) -> bool {
        self.0
    }

    fn witness(&self) -> NoInvariants {
        NoInvariants
    }
}

#[test]
#[ignore = "gate"]
fn panic_or_failed_recovery_is_a_violation_and_shrinks() {
    let settings = settings(workload("register"), "kill", None);
    for (ignores_requests, invariant, words) in
        [(false, "no panic", "cannot handle requests"), (true, "recovery", "disk is not empty")]
    {
        let system = FaultySubject(ignores_requests);
        let (stop, done) = (AtomicBool::new(false), AtomicU64::new(0));
        let options = ExploreOptions { jobs: 2, keep_going: true, stop: &stop, done: &done };
        let found = explore_system(&system, &settings, 1..=4, options).expect("every seed runs");
        let first = found.first.expect("there is a violation");
        assert!(first.judged.results.why.contains(words), "{}", first.judged.results.why);
        // The binary does not contain this system, so the command runs the tests again.
        let command = first.judged.results.own_program_command().expect("a command");
        assert!(command.contains("simulator"), "{command}");
        assert_eq!(Symptom::of(&first), Some(Symptom::Breach(invariant)));
        let shrunk = shrink(&system, first.scenario, 300).expect("the scenario runs");
        let size = Size::of(&shrunk.expect("a violation").run.scenario);
        assert!(size.nodes <= 3 && size.operations <= 1 && size.faults <= 1, "{size:?}");
    }
}

/// An invariant checker that reports a violation after the first crash.
#[derive(Clone)]
struct FailAfterCrash(bool);

impl InvariantChecker<IdleReplica> for FailAfterCrash {
    fn noted(&mut self, _: NodeId, _: &String, _: &IdleReplica) -> Result<(), InvariantViolation> {
        Ok(())
    }

    fn stepped(&mut self, node: NodeId, _: &IdleReplica) -> Result<(), InvariantViolation> {
        if self.0 { Err(InvariantViolation::new("no crashes", node.to_string())) } else { Ok(()) }
    }

    fn crashed(&mut self, _: NodeId) {
        self.0 = true;
    }

    fn glanced(&mut self, _: &[(NodeId, &IdleReplica)], _: bool) -> Result<(), InvariantViolation> {
        Ok(())
    }

    fn sightings(&self) -> Vec<(&'static str, u64)> {
        Vec::new()
    }
}

#[test]
fn unresponsive_custom_replica_fails_the_recovery_check() {
    let scenario = Scenario::generate(1, &settings(workload("register"), "kill", None));
    let profile = profile("raft", 5);
    let run =
        Run::new(&scenario, &profile, (), Some(FailAfterCrash(false)), RecordOptions::NOTHING)
            .run_to_end(None);
    let missing = run.recovery.missing.as_deref().expect("the store never recovers");
    assert!(missing.contains("timeout"), "{missing}");
    assert_eq!(run.breach.map(|breach| breach.invariant), Some("no crashes"));
    let judged =
        judge_events(&scenario.plan(&profile), &run.events, run.recovery, &Scope::simulated(false))
            .expect("a well-formed history");
    assert_eq!(judged.results.verdict, VerdictKind::Violation);
    assert!(judged.results.why.contains("did not recover"), "{}", judged.results.why);
}
