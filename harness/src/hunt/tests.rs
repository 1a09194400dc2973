//! Tests of a hunt's logic, using fake run results instead of real processes.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use rashomon_nemesis::{CrashPoint, FaultKind, FaultKinds, SeenPoint};

use super::point_coverage::Kind;
use super::trial::{CrashPointTrigger, Step};
use super::*;
use crate::campaign::{self, Ending, Record, Signature};
use crate::guarantees::Guarantees;
use crate::run::run_dir::RunDir;
use crate::system::{BoxFuture, Cluster, Profile, System, SystemError, Unsuitable};
use crate::triage::KnownIssues;
use crate::triage::tests::violation;

/// A fake store that supports planning but cannot be started.
pub(super) struct FakeStore {
    has_hosts: bool,
    guarantees: Guarantees,
}

fn store(has_hosts: bool) -> FakeStore {
    FakeStore { has_hosts, guarantees: Guarantees::linearizable() }
}

pub(super) fn store_without_checksums() -> FakeStore {
    FakeStore { has_hosts: true, guarantees: "convergence".parse().unwrap() }
}

impl System for FakeStore {
    fn name(&self) -> String {
        self.guarantees.isolation.map_or("store".into(), |it| format!("store:isolation={it}"))
    }

    fn nodes(&self) -> (RangeInclusive<u16>, u16) {
        (1..=7, 3)
    }

    fn profile(&self, _nodes: u16) -> Result<Profile, Unsuitable> {
        Ok(Profile {
            name: self.name(),
            functions: match self.guarantees.isolation {
                Some(_) => &["txn"],
                None => &["read", "write", "cas", "append", "add"],
            },
            faults: FaultKinds(FaultKind::ALL.into_iter().collect()),
            guarantees: self.guarantees.clone(),
            has_leader: true,
            changes_members: true,
            hands_over: true,
            retries_safe: false,
            survives_disk_loss: false,
            trusts_clocks: false,
        })
    }

    fn needs_hosts(&self) -> bool {
        self.has_hosts
    }

    fn admin_actions(&self) -> Vec<String> {
        if self.has_hosts {
            ["compact", "defrag", "rescale", "upgrade"].map(str::to_owned).into()
        } else {
            Vec::new()
        }
    }

    fn is_disruptive(&self, action: &str) -> bool {
        action == "rescale"
    }

    fn resumes_first_start(&self) -> bool {
        true
    }

    fn detects_corruption(&self) -> bool {
        self.guarantees.linearizable
    }

    fn start<'a>(
        &'a self,
        _: &'a crate::plan::Plan,
        _: &'a RunDir,
    ) -> BoxFuture<'a, Result<Box<dyn Cluster>, SystemError>> {
        Box::pin(async { Err(SystemError::Missing("the fake store cannot be started".into())) })
    }
}

fn disk_call_point(number: usize) -> CrashPoint {
    CrashPoint::Call { call: "fsync".into(), files: format!("log{number}/*"), within: None }
}

fn function_point(name: &str) -> CrashPoint {
    CrashPoint::Function(name.into())
}

/// Returns the crash points that a fake run of `trial` reaches.
fn reached_crash_points(trial: &Trial) -> Vec<SeenPoint> {
    let seen = |point, [first_start, recovery, work]: [u64; 3]| {
        let mut seen = SeenPoint::new(point);
        (seen.first_start, seen.recovery, seen.work) = (first_start, recovery, work);
        seen
    };
    let mut points: Vec<_> =
        (0..20).map(|number| seen(disk_call_point(number), [0, 0, 9])).collect();
    points
        .extend([seen(disk_call_point(99), [1, 0, 0]), seen(function_point("replay"), [0, 1, 0])]);
    if trial.timeline.background_actions().contains("admin defrag") {
        points.push(seen(function_point("defrag"), [0, 0, 1]));
    }
    if trial.timeline.lists_points { points } else { Vec::new() }
}

/// Runs a hunt with fake results, in which a trial has a violation if `fails`. Returns the state
/// and the log.
fn hunt(store: &FakeStore, runs: u64, fails: impl Fn(&Trial) -> bool) -> (Hunt, Vec<Entry>) {
    run_fake_hunt_in(&Space::of(&[store]).unwrap(), runs, fails)
}

fn run_fake_hunt_in(
    space: &Space,
    runs: u64,
    fails: impl Fn(&Trial) -> bool,
) -> (Hunt, Vec<Entry>) {
    let cell = &plan("store", None, 0, Shard::WHOLE).parts[0].cell;
    let (mut hunt, mut log) = (Hunt::default(), Vec::new());
    for seed in 0..runs {
        let trial = hunt.trial(space, seed);
        let mut record = Record::new(cell, seed, Ending::Valid, String::new(), String::new());
        if fails(&trial) {
            (record.ending, record.kind) = (Ending::Violation, Some(Signature::invariant("x")));
        }
        let effective = (0..trial.timeline.steps.len()).collect();
        let (outcome, seen) =
            (Outcome { effective, ..Outcome::default() }, reached_crash_points(&trial));
        log.push(hunt.entry(record, (trial, outcome), seen, &space.choices()));
        hunt.add(log[log.len() - 1].clone());
    }
    (hunt, log)
}

fn summary(hunt: &Hunt) -> Summary {
    let records: Vec<Record> = hunt.entries().map(|entry| entry.record.clone()).collect();
    let plan = plan("store", None, 0, Shard::WHOLE);
    hunt.summary(&campaign::Summary::of(&plan, Shard::WHOLE, &records))
}

#[test]
fn every_trial_has_a_valid_plan_and_the_search_space_is_covered() {
    for store in [store(false), store(true)] {
        let (hunt, log) = hunt(&store, 400, |_| false);
        for Entry { note: Note { trial, .. }, .. } in &log {
            let planned = trial.plan(&store, None);
            assert!(planned.is_ok(), "{planned:?}: {trial:?}");
            assert!(trial.timeline.length <= 40_000, "{trial:?}");
        }
        let damaging = log.iter().map(|it| &it.note.trial).filter(|it| it.pattern == "damage");
        assert!(
            damaging
                .into_iter()
                .all(|it| !it.timeline.background_actions().contains("admin rescale"))
        );
        let Covered { tested, mut untested, .. } = hunt.coverage();
        // A store with crash points spends only half of its runs on faults at fixed times, so it
        // may miss rare faults. Require those faults only of the store without crash points.
        untested
            .faults
            .retain(|it| !store.has_hosts || !["drift", "reset", "slow"].contains(&&**it));
        assert_eq!(untested, Choices::default());
        assert_eq!(Vec::from_iter(&tested.sizes), ["1", "3", "5"]);
        let early =
            log[..4 * tested.workloads.len()].iter().map(|it| &it.note.trial.setup.workload);
        assert_eq!(early.cloned().collect::<BTreeSet<_>>(), tested.workloads);
        let probes = log[..10].iter().map(|it| &it.note.trial);
        let probes = probes.filter(|it| it.timeline.action_kinds().contains("power-loss everyone"));
        assert!(BTreeSet::from_iter(probes.map(|it| it.setup.nodes)).is_superset(&[1, 3].into()));
        let first = &log[0].note.trial;
        assert_eq!((&*first.pattern, first.setup.rate), ("no faults", 20_000));
    }
}

#[test]
fn early_trials_cover_the_main_fault_patterns_and_crash_point_kinds() {
    let (_, log) = hunt(&store(true), 60, |_| false);
    let trials = || log.iter().map(|entry| &entry.note.trial);
    let patterns = BTreeSet::from_iter(trials().map(|it| &*it.pattern));
    for pattern in ["in turn", "repeated", "chain", "catch-up", "isolated leader", "damage"] {
        assert!(patterns.contains(pattern), "{pattern}");
    }
    for kind in [Kind::Calls, Kind::Recovery, Kind::RareFunctions] {
        assert!(trials().take(16).any(|it| it.timeline.kind == Some(kind)), "{kind:?}");
    }
    let in_turn = trials().filter(|it| it.pattern == "in turn").take(2);
    let actions =
        BTreeSet::from_iter(in_turn.flat_map(|it| &it.timeline.steps).map(|it| &*it.action));
    assert!(actions.is_superset(&["cut leader | rest", "pause leader"].into()), "{actions:?}");
}

#[test]
fn violation_without_faults_is_not_grouped_with_one_under_other_store_settings() {
    let mut template = hunt(&store(true), 1, |_| true).1.remove(0);
    template.record.kind = Some(violation("stale").signature);
    template.note.trial.timeline.steps.clear();
    for (store, steps, findings) in
        [("store:a=1", 1, 2), ("store:a=1", 0, 1), ("store:b=2,a=1,c=3", 1, 1)]
    {
        let (mut first, mut second, mut hunt) =
            (template.clone(), template.clone(), Hunt::default());
        first.note.trial.setup.store = "store:a=1,b=2".into();
        (second.record.seed, second.note.trial.setup.store) = (1, store.into());
        second.note.trial.timeline.steps = vec![Step::new(1_000, "kill n1", None); steps];
        second.note.outcome.effective = vec![0];
        hunt.add(first);
        hunt.add(second);
        assert_eq!(hunt.findings(), findings, "{store}, {steps}");
    }
}

#[test]
fn faults_of_a_known_issue_are_avoided_and_its_runs_are_not_findings() {
    let known = "[[issue]]\nname = 'n'\nsymptom = 'x'\nfaults = 'kill'";
    let fails = |trial: &Trial| {
        trial.timeline.has_power_loss() || trial.timeline.fault_kinds().contains("kill")
    };
    let space = Space::of(&[&store(true)]).unwrap();
    let mut informed = Hunt::with_known_issues(KnownIssues::parse(known).unwrap(), &[]);
    let count = |hunt: &Hunt| (0..200).filter(|seed| fails(&hunt.trial(&space, *seed))).count();
    let (usual, avoided) = (count(&Hunt::default()), count(&informed));
    assert!(3 * avoided < usual, "{avoided} of {usual}");
    hunt(&store(false), 30, fails).1.into_iter().for_each(|entry| informed.add(entry));
    let summary = summary(&informed);
    assert_eq!(
        (summary.verdict, informed.unminimised().len(), summary.waived.len()),
        (Ending::Valid, 0, 1)
    );
}

#[test]
fn each_isolation_level_gets_an_early_run_without_faults() {
    let stores = ["serializable", "snapshot-isolation", "read-committed"]
        .map(|level| FakeStore { has_hosts: false, guarantees: level.parse().unwrap() });
    let (_, log) =
        run_fake_hunt_in(&Space::of(&[&stores[0], &stores[1], &stores[2]]).unwrap(), 12, |_| false);
    for store in &stores[1..] {
        let mut trials =
            log.iter().map(|it| &it.note.trial).filter(|it| it.setup.store == store.name());
        assert!(trials.any(|it| it.setup.workload == "list-append" && it.pattern == "no faults"));
    }
}

#[test]
fn an_explicit_cluster_size_is_used_for_all_trials() {
    let store = store(true);
    let space = Space::of_size(&[&store], Some(1)).unwrap();
    assert!((0..40).all(|seed| Hunt::default().trial(&space, seed).setup.nodes == 1));
    assert!(Space::of_size(&[&store], Some(8)).is_err());
}

#[test]
fn power_is_cut_only_for_stores_that_claim_durability() {
    let guarantees = "convergence".parse().unwrap();
    let (_, log) = hunt(&FakeStore { has_hosts: true, guarantees }, 200, |_| false);
    assert!(log.iter().all(|entry| !entry.note.trial.timeline.has_power_loss()));
}

#[test]
fn every_crash_point_is_tried_under_conditions_that_reach_it() {
    let (hunt, log) = hunt(&store(true), 240, |_| false);
    let Covered { disk_calls, functions, .. } = hunt.coverage();
    assert_eq!((disk_calls.seen, disk_calls.first_start_only, disk_calls.tried), (21, 1, 21));
    assert_eq!((functions.seen, functions.tried), (2, 2));
    let timelines = || log.iter().map(|entry| &entry.note.trial.timeline);
    let aiming_at = |point: CrashPoint| {
        timelines().filter(move |it| it.targeted_crash_points().any(|it| *it == point))
    };
    assert!(
        aiming_at(function_point("defrag"))
            .any(|it| it.background_actions().contains("admin defrag"))
    );
    assert!(aiming_at(disk_call_point(99)).all(Timeline::crashes_during_first_start));
    // A crash point can fire during recovery only if it is armed while its node is down.
    for timeline in aiming_at(function_point("replay")) {
        assert_eq!(timeline.spacing, Some(0), "{timeline:?}");
        assert!(timeline.steps.iter().any(|step| step.is_background_fault), "{timeline:?}");
    }
    assert!(log[200..].iter().all(|entry| entry.note.points.is_empty()), "the log stays small");
}

#[test]
fn hunt_state_is_restored_from_its_log() {
    let store = store(true);
    let (hunt, log) = hunt(&store, 60, |trial| trial.timeline.has_power_loss());
    let mut resumed = Hunt::default();
    // Entries that are added twice, as when a directory is merged twice, must be counted once.
    for entry in log.iter().chain(&log) {
        let line = serde_json::to_string(entry).unwrap();
        assert_eq!(serde_json::from_str::<Record>(&line).unwrap(), entry.record);
        resumed.add(serde_json::from_str(&line).unwrap());
    }
    assert_eq!(summary(&resumed), summary(&hunt));
    let space = Space::of(&[&store]).unwrap();
    assert!((60..80).all(|seed| resumed.trial(&space, seed) == hunt.trial(&space, seed)));
}

#[test]
fn a_hunt_without_runs_is_not_valid() {
    assert_eq!(summary(&Hunt::default()).verdict, Ending::Unknown);
    assert_eq!(summary(&hunt(&store(false), 3, |_| false).0).verdict, Ending::Valid);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn faults_that_reproduce_a_known_violation_are_chosen_less_often() {
    let fails = |trial: &Trial| trial.timeline.action_kinds() == BTreeSet::from(["cut".to_owned()]);
    let count = |log: Vec<Entry>| log.iter().filter(|entry| fails(&entry.note.trial)).count();
    let usual = count(hunt(&store(false), 1_000, |_| false).1);
    let (hunt, log) = hunt(&store(false), 1_000, fails);
    let avoided = count(log);
    assert!(3 * avoided < usual, "{avoided} of {usual}");
    assert_eq!(hunt.findings(), 1);
}

fn crash_point_step(at: u64, point: CrashPoint) -> Step {
    let aim = Some(CrashPointTrigger { node: "n2".into(), point, hold: 30 });
    Step { until: Some(at + 1_200), aim, ..Step::new(at, "kill n2", Some(200)) }
}

fn timeline_with_six_crashes() -> (Timeline, Outcome) {
    let mut steps: Vec<Step> =
        (0..6).map(|n| crash_point_step(1_000 + 2_000 * n as u64, disk_call_point(n))).collect();
    for action in ["admin compact on n2", "admin defrag on n2"] {
        steps.push(Step { every: Some(500), ..Step::new(500, action, None) });
    }
    let outcome = Outcome { effective: (0..8).collect(), ..Outcome::default() };
    (Timeline::new(1, steps).with_length(14_000), outcome)
}

impl<F: FnMut(&Timeline, Phase) -> Option<bool>> Attempts for F {
    fn attempt(&mut self, timeline: &Timeline, phase: Phase) -> Option<bool> {
        self(timeline, phase)
    }
}

/// Minimises `timeline` against a bug that occurs if `shows`. Also returns the schedules tried.
fn minimise_against(
    (timeline, outcome): &(Timeline, Outcome),
    shows: impl Fn(&Timeline) -> bool,
) -> (Minimised, Vec<Timeline>) {
    let mut tried = Vec::new();
    let found = minimise(timeline, outcome, &mut |timeline: &Timeline, _: Phase| {
        tried.push(timeline.clone());
        Some(shows(timeline))
    });
    (found, tried)
}

#[test]
fn minimising_keeps_exactly_the_kinds_of_fault_that_are_needed() {
    let actions = ["cut n1 | rest", "pause n2", "power-loss n3", "admin compact on n1"];
    for (bits, has_points) in (0..16).flat_map(|bits| [(bits, false), (bits, true)]) {
        let step = |(index, action): (usize, &str)| {
            let step = Step::new(1_000 + 2_000 * index as u64, action, (index < 3).then_some(500));
            let aim =
                crash_point_step(0, disk_call_point(index)).aim.filter(|_| has_points && index < 3);
            Step { until: aim.as_ref().map(|_| step.at + 1_000), aim, ..step }
        };
        let steps = Vec::from_iter(actions.into_iter().enumerate().map(step));
        let needs = BTreeSet::from_iter(
            (0..4).filter(|at| bits >> at & 1 == 1).filter_map(|at| steps[at].kind()),
        );
        let run = (
            Timeline::new(1, steps),
            Outcome { effective: (0..4).collect(), ..Outcome::default() },
        );
        let (found, tried) = minimise_against(&run, |it| needs.is_subset(&it.fault_kinds()));
        assert_eq!((found.needs.as_ref(), &found.point), (Some(&needs), &None));
        assert_eq!(found.timeline.targeted_crash_points().count(), 0, "{found:?}");
        assert!(tried[0].steps.is_empty(), "a run without faults comes first");
        assert!(tried[1].targeted_crash_points().next().is_none(), "plain faults come second");
    }
}

#[test]
fn minimising_prefers_a_kill_to_other_shutdowns() {
    for verb in ["stop", "power-loss"] {
        let steps = vec![Step::new(1_000, format!("{verb} n1"), Some(100))];
        let run = (Timeline::new(1, steps), Outcome { effective: vec![0], ..Outcome::default() });
        let found = minimise_against(&run, |it| !it.steps.is_empty()).0;
        assert_eq!(found.timeline.lines(), ["at 1s kill n1 for 100ms"]);
    }
}

#[test]
fn minimising_names_the_crash_point_that_causes_the_violation() {
    for culprit in (0..6).map(disk_call_point) {
        let (found, _) = minimise_against(&timeline_with_six_crashes(), |timeline| {
            timeline.targeted_crash_points().any(|point| *point == culprit)
                && timeline.background_actions().contains("admin defrag")
        });
        let step = format!("at 1s until 2.2s when n2 {culprit} hold 30ms then kill n2 for 200ms");
        let expected = [&step, "every 500ms from 500ms until 5.61s admin defrag on n2"];
        assert_eq!(found.timeline.lines(), expected);
        assert_eq!((found.point, found.reproduced, found.runs), (Some(culprit), 8, 8));
    }
}

#[test]
fn minimising_a_crash_point_schedule_leaves_one_repeated_step() {
    let (mut timeline, outcome) = timeline_with_six_crashes();
    timeline.spacing = Some(100);
    for step in &mut timeline.steps[..6] {
        (step.at, step.until) = (1_000, None);
    }
    for culprit in 0..6 {
        let mut shows = |timeline: &Timeline, _: Phase| {
            let has_point =
                timeline.targeted_crash_points().any(|point| *point == disk_call_point(culprit));
            let is_long = timeline.length >= 14_000;
            Some(has_point && is_long && timeline.background_actions().contains("admin defrag"))
        };
        let short = minimise(&timeline, &outcome, &mut shows).timeline;
        let step = format!("when n2 {} hold 30ms then kill n2 for 200ms", disk_call_point(culprit));
        let expected = [
            "space crash-points by 100ms",
            &format!("every 500ms from 1s until 12.5s {step}"),
            "every 500ms from 500ms until 14s admin defrag on n2",
        ];
        assert_eq!(short.lines(), expected);
        let (store, mut trial) =
            (store(true), hunt(&store(true), 1, |_| false).1.remove(0).note.trial);
        (trial.setup.nodes, trial.timeline) = (3, short);
        let read = Timeline::of(&trial.plan(&store, None).unwrap());
        assert_eq!(BTreeSet::from_iter(read.lines()), expected.map(str::to_owned).into());
    }
}

#[test]
fn violation_after_file_corruption_counts_only_if_the_store_detects_corruption() {
    let lax = store_without_checksums();
    let cell = &plan("store", None, 0, Shard::WHOLE).parts[0].cell;
    for (store, action, guarantee, expected) in [
        (&store(true), "flip n1", "linearizable", Ending::Violation),
        (&store(true), "flip n1", "replicas-differ", Ending::Violation),
        (&store(true), "flip n1", "recovery", Ending::Valid),
        (&store(true), "flip n1", "crash", Ending::Valid),
        (&store(true), "truncate n1", "linearizable", Ending::Valid),
        (&lax, "flip n1", "linearizable", Ending::Valid),
        (&lax, "kill n1", "recovery", Ending::Violation),
    ] {
        let mut record = Record::new(cell, 1, Ending::Violation, String::new(), String::new());
        record.kind = Some(match guarantee {
            "replicas-differ" => {
                Signature { guarantee: "not-recovered".into(), cause: guarantee.into() }
            }
            _ => Signature { guarantee: guarantee.into(), cause: "x".into() },
        });
        let mut outcome = Outcome { effective: vec![0], ..Outcome::default() };
        let timeline = Timeline::new(1, vec![Step::new(1_000, action, None)]);
        outcome.excuse_damage(&timeline, store, &mut record);
        assert_eq!(record.ending, expected, "{action}, {guarantee}");
        assert_eq!(outcome.control(&timeline).is_some(), expected == Ending::Valid);
    }
}

#[test]
fn fault_steps_round_trip_through_a_plan() {
    let store = store(true);
    let mut trial = hunt(&store, 1, |_| false).1.remove(0).note.trial;
    (trial.setup.nodes, trial.timeline) = (3, timeline_with_six_crashes().0);
    let read = Timeline::of(&trial.plan(&store, None).unwrap());
    let lines =
        |timeline: &Timeline| BTreeSet::from_iter(timeline.steps.iter().map(Step::to_string));
    assert_eq!(lines(&read), lines(&trial.timeline));
    assert_eq!(read.targeted_crash_points().count(), 6);
}

#[test]
fn unfired_crash_point_steps_are_dropped_without_a_rerun() {
    let timeline = Timeline { spacing: Some(100), ..timeline_with_six_crashes().0 };
    let outcome = Outcome { effective: vec![4, 1], ..Outcome::default() };
    let late = minimise(&timeline, &outcome, &mut |_: &Timeline, _: Phase| None);
    assert_eq!(
        Vec::from_iter(late.timeline.targeted_crash_points().cloned()),
        [disk_call_point(1), disk_call_point(4)]
    );
    assert_eq!(late.timeline.background_actions(), timeline.background_actions());
}

#[test]
fn reproduction_rate_counts_only_executed_runs() {
    let (timeline, outcome) = timeline_with_six_crashes();
    let late = minimise(&timeline, &outcome, &mut |_: &Timeline, _: Phase| None);
    assert_eq!((&late.timeline, late.runs), (&timeline, 0));
    let never = minimise(&timeline, &outcome, &mut |_: &Timeline, _: Phase| Some(false));
    assert_eq!((&never.timeline, never.reproduced, never.runs), (&timeline, 0, 8));
}

#[test]
fn schedule_is_lengthened_until_it_reproduces_the_violation_reliably() {
    let mut shows = |timeline: &Timeline, phase: Phase| {
        Some(phase == Phase::Measure && timeline.length >= 24_000)
    };
    let found = minimise(&Timeline::new(1, Vec::new()), &Outcome::default(), &mut shows);
    assert_eq!((found.timeline.length, found.reproduced, found.runs), (24_000, 8, 8));
}

#[test]
fn a_title_names_a_crash_point_only_after_minimising_showed_the_need() {
    let mut entry = hunt(&store(true), 1, |_| true).1.remove(0);
    entry.record.kind = Some(violation("stale").signature);
    (entry.note.trial.timeline, entry.note.outcome) = timeline_with_six_crashes();
    let (mut hunt, point) = (Hunt::default(), disk_call_point(1));
    hunt.add(entry.clone());
    let title = |hunt: &Hunt| summary(hunt).findings.remove(0).title;
    assert_eq!((&*title(&hunt), hunt.unminimised().len()), ("stale read (linearizable)", 1));
    let shows = |it: &Timeline| it.targeted_crash_points().any(|it| *it == point);
    let found = minimise_against(&timeline_with_six_crashes(), shows).0;
    hunt.add(entry.with_reproduction(Reproduction::new(found, "again".into())));
    let expected = format!("stale read (linearizable) after kill when a node {point}");
    assert_eq!((title(&hunt), hunt.unminimised().len()), (expected, 0));
}
