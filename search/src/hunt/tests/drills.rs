//! Drills against a fake store whose activities make known lists of disk calls.

use std::collections::BTreeMap;

use rashomon_nemesis::Schedule;
use rashomon_nemesis::internal::language::fault::crash_point::CrashPoint;
use rashomon_nemesis::internal::language::schedule::step::Step;

use super::*;
use crate::hunt::coverage::point_coverage::any_disk_call;
use crate::hunt::drill::activity::Activity;
use crate::hunt::drill::{Drill, Method};
use crate::hunt::generate::DRILL;
use crate::hunt::search_space::Space;
use crate::hunt::state::{Entry, Hunt};
use crate::hunt::summary::Covered;
use crate::hunt::timeline::Timeline;
use crate::hunt::trial::Trial;
use crate::triage::evidence::Evidence;
use crate::triage::record::Ending;

/// The disk calls of a graceful stop of the fake store.
const STOP_CALLS: u32 = 5;

fn drills(log: &[Entry]) -> impl Iterator<Item = (&Trial, &Drill)> {
    log.iter().filter_map(|entry| Some((&entry.note.trial, entry.note.trial.drill.as_ref()?)))
}

/// The log of a hunt without violations, which several tests read.
static HUNT: std::sync::LazyLock<(Hunt, Vec<Entry>)> = std::sync::LazyLock::new(|| {
    run_fake_hunt_in(
        &Space::of(&[&store(true)], None, Vec::new()).unwrap().with_variations(find),
        400,
        |_| false,
    )
});

/// Returns whether the fake store reaches the crash point of `step` in `trial`.
pub(super) fn reaches(trial: &Trial, step: &Step) -> bool {
    let is_stop = trial.drill.as_ref().is_some_and(|drill| drill.activity == Activity::Stop);
    step.crash_point().is_none_or(|when| {
        !is_stop || (0..STOP_CALLS).any(|call| when.point == any_disk_call().after(call))
    })
}

#[test]
fn every_activity_is_drilled() {
    let (hunt, log) = &*HUNT;
    let counts = hunt.coverage().activities;
    let expected = "writes, first start, recovery, graceful stop, admin compact, admin defrag, \
        catch-up, catch-up after rescale, \
        leader change, membership change";
    assert_eq!(Vec::from_iter(counts.iter().map(|row| &*row.name)).join(", "), expected);
    for row in &counts {
        assert!(row.runs > 0 && row.cycles > 0 && row.interrupted <= row.cycles, "{row:?}");
    }
    let cost = |is_counted: &dyn Fn(&Trial) -> bool| -> u64 {
        let trials = log.iter().map(|entry| &entry.note.trial).filter(|trial| is_counted(trial));
        trials.map(|trial| trial.timeline.length * u64::from(trial.setup.nodes)).sum()
    };
    let percent = 100 * cost(&|trial| trial.pattern == DRILL) / cost(&|_| true);
    assert!((45..=70).contains(&percent), "{percent}");
}

#[test]
fn an_activity_is_interrupted_at_each_of_its_calls_and_at_no_other() {
    let (hunt, log) = &*HUNT;
    let points_of = |activity: Activity| {
        let own = drills(log).filter(move |(_, drill)| drill.activity == activity);
        BTreeSet::from_iter(own.flat_map(|(trial, _)| trial.timeline.targeted_crash_points()))
    };
    let defrag = points_of(Activity::Admin("defrag".into()));
    for (point, call) in
        [20, 21].into_iter().flat_map(|point| (0..6).map(move |call| (point, call)))
    {
        assert!(defrag.contains(&disk_call_point(point).after(call)), "{point}, {call}");
    }
    let is_ordinary =
        |point: &&CrashPoint| (0..7).any(|number| *point.anchor() == disk_call_point(number));
    assert_eq!(defrag.into_iter().find(is_ordinary), None);
    assert!(
        points_of(Activity::Writes).iter().all(|point| !matches!(point, CrashPoint::Function(_)))
    );
    // The search finds the end of an activity, and does not keep waiting beyond it.
    let stop =
        hunt.coverage().activities.into_iter().find(|row| row.name == "graceful stop").unwrap();
    assert_eq!(stop.steps_interrupted, STOP_CALLS as usize);
    assert!(points_of(Activity::Stop).iter().all(|point| point.offset() <= 12));
}

#[test]
fn a_cycle_heals_its_faults_and_is_short() {
    let mut sizes = BTreeMap::<bool, BTreeSet<u16>>::new();
    for (trial, drill) in drills(&HUNT.1) {
        let Some(length) = trial.timeline.cycle else { continue };
        let cycle = &trial.timeline.schedule.steps[..length];
        let last_fault = cycle.iter().rposition(|step| step.waits_for_crash_point()).unwrap_or(0);
        for (index, step) in cycle.iter().enumerate() {
            let heal = step.healing_step().map(Step::then);
            let from = if step.crash_point().is_some() { last_fault } else { index };
            assert!(heal.is_none_or(|heal| cycle[from..].contains(&heal)), "{step} in {drill:?}");
        }
        let has_peers = matches!(
            drill.activity,
            Activity::CatchUp(_) | Activity::LeaderChange | Activity::MembershipChange
        );
        assert!(has_peers || length <= 10, "{drill:?}: {length}");
        sizes.entry(has_peers).or_default().insert(trial.setup.nodes);
        let failing = trial.timeline.schedule.steps.iter().filter(|step| step.verb() == "fail");
        let nodes =
            BTreeSet::from_iter(failing.map(|step| step.crash_point().unwrap().nodes.to_string()));
        assert!(nodes.len() < 2 && nodes.iter().all(|node| node.starts_with('n')), "{nodes:?}");
    }
    assert_eq!(sizes[&true], [3].into());
    assert!(sizes[&false].contains(&1));
}

#[test]
fn a_third_of_the_runs_have_small_thresholds() {
    let is_small = |entry: &&Entry| {
        (1..=3)
            .any(|size| entry.note.trial.setup.varied_settings().contains(&format!("batch={size}")))
    };
    let percent = 100 * HUNT.1.iter().filter(is_small).count() / HUNT.1.len();
    assert!((28..=55).contains(&percent), "{percent}");
}

#[test]
fn a_power_loss_that_discards_nothing_is_only_a_kill() {
    let cuts_power = |entry: &&Entry| {
        let drill = entry.note.trial.drill.as_ref();
        drill.is_some_and(|drill| {
            drill.activity == Activity::Writes && drill.method == Method::RandomCrashes
        }) && entry.note.trial.timeline.has_power_loss()
    };
    let mut entry = HUNT.1.iter().find(cuts_power).unwrap().clone();
    entry.note.choices.clone_from(&HUNT.1[0].note.choices);
    let timeline = &entry.note.trial.timeline;
    let losses = (0..timeline.schedule.steps.len())
        .filter(|index| timeline.schedule.steps[*index].verb() == "power-loss");
    entry.note.outcome.harmless = losses.skip(2).collect();
    let (mut hunt, cycles) =
        (Hunt::default(), timeline.schedule.steps.len() / timeline.cycle.unwrap());
    hunt.add(entry);
    let Covered { effective_faults, activities, .. } = hunt.coverage();
    assert_eq!(effective_faults, [("kill".into(), cycles - 2), ("power-loss".into(), 2)].into());
    assert_eq!((activities[0].cycles, activities[0].interrupted), (cycles, cycles));
}

#[test]
fn a_step_that_has_failed_is_left_out_of_later_drills() {
    let culprit = disk_call_point(20);
    let fails =
        |trial: &Trial| trial.timeline.targeted_crash_points().any(|point| *point == culprit);
    let (hunt, log) = hunt(&store(true), 150, fails);
    assert_eq!(
        (hunt.bug_count(), log.iter().filter(|entry| fails(&entry.note.trial)).count()),
        (1, 1)
    );
}

#[test]
fn a_drill_shrinks_to_its_failing_cycle_and_a_number_of_repeats() {
    let is_aimed =
        |drill: &Drill| drill.method.is_aimed() && drill.activity != Activity::FirstStart;
    let trials = drills(&HUNT.1).filter(|(_, drill)| is_aimed(drill)).step_by(9);
    for (number, (trial, drill)) in trials.enumerate() {
        let mut timeline = trial.timeline.clone();
        timeline.schedule.steps = timeline.schedule.steps.iter().map(Step::as_kill).collect();
        timeline.schedule.settings.tracks_first_start = false;
        timeline.schedule.steps.truncate(8 * timeline.cycle.unwrap());
        let points = Vec::from_iter(timeline.targeted_crash_points().cloned());
        let (culprit, kinds) = (&points[number % points.len()], timeline.fault_kinds());
        let shows = |tried: &Timeline| {
            tried.targeted_crash_points().any(|point| point == culprit)
                && tried.fault_kinds() == kinds
        };
        let run = super::minimise::with_all_steps_effective(timeline.clone());
        let (found, tried) = super::minimise::minimise_against(&run, shows);
        let lines = found.timeline.lines();
        assert!(lines.last().unwrap().starts_with("then repeat "), "{drill:?}: {lines:?}");
        assert!(lines.len() <= timeline.cycle.unwrap() + 1, "{lines:?}");
        // No run can show that a disk error must hit this call, whichever it is.
        let is_proven = drill.method != Method::DiskErrors || *culprit.anchor() != any_disk_call();
        assert_eq!(
            (found.point.as_ref(), found.reproduced),
            (is_proven.then_some(culprit), 4),
            "{drill:?}"
        );
        assert!(tried.iter().all(|tried| tried.written_steps() <= timeline.written_steps()));
        let parsed: Schedule =
            format!("seed {}\n{}", timeline.schedule.seed, lines.join("\n")).parse().unwrap();
        assert_eq!(parsed, found.timeline.expand().unwrap());
    }
}

#[test]
fn a_crash_point_and_the_tracking_of_the_first_start_stay_only_if_they_are_needed() {
    let cycle = |number| {
        let point = disk_call_point(number);
        steps(&format!(
            "then wait for 1 write within 1s; then when n1 {point} then power-loss victim; then admin defrag on n1
             then wait for admin within 1s; then wait for crash-point within 1s; then restart"
        ))
    };
    let mut timeline = Timeline::of_cycles(1, &[cycle(1), cycle(2)], 4_000).unwrap();
    timeline.schedule.settings.tracks_first_start = true;
    let run = super::minimise::with_all_steps_effective(timeline);
    for needs_tracking in [false, true] {
        let shows = |tried: &Timeline| {
            has(tried, "admin defrag")
                && tried.has_power_loss()
                && (tried.schedule.settings.tracks_first_start || !needs_tracking)
        };
        let mut lines = super::minimise::minimise_against(&run, shows).0.timeline.lines();
        assert!(lines.pop().unwrap().starts_with("then repeat "));
        let cycle = "then wait for 1 write within 1s; then admin defrag on n1; then wait 100ms±100ms; \
                     then power-loss n1; then restart";
        let tracking = if needs_tracking { "track first-start; " } else { "" };
        assert_eq!(lines.join("; "), format!("{tracking}{cycle}"));
    }
}

#[test]
fn other_symptoms_in_the_drill_of_an_admin_action_are_a_finding_until_a_rerun_lacks_the_action() {
    let of_activity = |activity: Activity| {
        let is_wanted =
            |drill: &Drill| drill.activity == activity && drill.method == Method::RandomCrashes;
        HUNT.1
            .iter()
            .find(|entry| entry.note.trial.drill.as_ref().is_some_and(is_wanted))
            .unwrap()
            .clone()
    };
    let failing = |mut entry: Entry, guarantees: &[&str], faults: &[&str]| {
        let violation_of = |guarantee: &&str| {
            let mut found = crate::triage::tests::violation("stale");
            found.signature.guarantee = (*guarantee).to_owned();
            found.faults = faults.iter().map(|kind| (*kind).to_owned()).collect();
            found
        };
        let mut evidence = Evidence::default();
        evidence.violations = guarantees.iter().map(violation_of).collect();
        (entry.record.ending, entry.record.kind) =
            (Ending::Violation, Some(evidence.violations[0].signature.clone()));
        entry.note.outcome.evidence = Some(evidence);
        entry
    };
    let plain = failing(of_activity(Activity::Writes), &["a"], &["kill"]);
    let defrag = of_activity(Activity::Admin("defrag".into()));
    for (guarantees, findings) in [(&["a"][..], 1), (&["a", "b"], 2)] {
        let mut hunt = Hunt::default();
        hunt.add(plain.clone());
        hunt.add(failing(defrag.clone(), guarantees, &["kill", "admin defrag"]));
        assert_eq!(hunt.bug_count(), findings, "{guarantees:?}");
        let mut rerun = failing(defrag.clone(), guarantees, &["kill"]);
        rerun.record.round = 1;
        hunt.add(rerun);
        assert_eq!(hunt.bug_count(), 1, "{guarantees:?}");
    }
}

#[test]
fn a_drill_shrinks_to_a_kill_and_a_power_loss_if_it_needs_both() {
    let shows = |tried: &Timeline| has(tried, "kill") && has(tried, "power-loss");
    let timeline = HUNT.1[1].note.trial.timeline.clone();
    let run = super::minimise::with_all_steps_effective(timeline);
    let found = super::minimise::minimise_against(&run, shows).0;
    assert!(
        shows(&found.timeline) && found.timeline.lines().len() <= 11,
        "{:?}",
        found.timeline.lines()
    );
}

#[test]
fn the_fallback_of_a_crash_point_is_the_same_crash_of_the_same_nodes() {
    let mut checked = BTreeSet::new();
    for (trial, drill) in drills(&HUNT.1).filter(|(_, drill)| drill.method == Method::Crashes) {
        for cycle in trial
            .timeline
            .cycle
            .iter()
            .flat_map(|length| trial.timeline.schedule.steps.chunks(*length))
        {
            let aimed = &cycle[drill.interrupts_at.unwrap()];
            let next = &cycle[cycle.iter().position(Step::waits_for_crash_point).unwrap() + 1];
            if next.fault_kind().is_some() {
                let nodes = if aimed.fault().unwrap().to_string().contains("others") {
                    "everyone".into()
                } else {
                    aimed.crash_point().unwrap().nodes.to_string()
                };
                assert_eq!(next.kind.to_string(), format!("{} {nodes}", aimed.verb()), "{drill:?}");
                checked.insert(&drill.activity);
            }
        }
    }
    assert!(checked.contains(&Activity::Recovery) && checked.len() > 4, "{checked:?}");
}

#[test]
fn no_cycle_waits_for_more_writes_than_a_slow_store_makes_in_a_second() {
    let lines = drills(&HUNT.1).flat_map(|(trial, _)| trial.timeline.lines());
    let counts = lines.filter_map(|line| {
        line.strip_prefix("then wait for ")?.split_once(" writes")?.0.parse::<u32>().ok()
    });
    assert!(matches!(counts.max(), Some(50..=250)));
}
