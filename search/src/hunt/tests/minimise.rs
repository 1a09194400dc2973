//! Minimising sequences, and the schedules with fixed times that users and earlier hunts have.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::*;
use crate::hunt::minimise::{Attempts, Minimised, Phase, minimise};
use crate::hunt::outcome::Outcome;
use crate::hunt::state::{Entry, Hunt, Note, Reproduction};
use crate::hunt::timeline::Timeline;
use crate::hunt::trial::Trial;
use crate::triage::tests::violation;
use rashomon_nemesis::internal::language::schedule::step::Step;
use rashomon_nemesis::internal::language::schedule::step::Timing;
use rashomon_nemesis::internal::language::syntax::TextDuration;

pub(super) fn with_all_steps_effective(timeline: Timeline) -> (Timeline, Outcome) {
    let outcome =
        Outcome { effective: (0..timeline.schedule.steps.len()).collect(), ..Outcome::default() };
    (timeline, outcome)
}

fn timeline_with_six_crashes() -> (Timeline, Outcome) {
    let crash = |number: usize| {
        let (at, point) = (1_000 + 2_000 * number, disk_call_point(number));
        format!(
            "at {at}ms until {}ms when n2 {point} hold 30ms then kill n2 for 200ms;",
            at + 1_200
        )
    };
    let mut all = steps(&String::from_iter((0..6).map(crash)));
    for mut step in steps("at 500ms admin compact on n2; at 500ms admin defrag on n2") {
        step.timing = Timing::Every { period: step.at, until: step.at };
        all.push(step);
    }
    with_all_steps_effective(Timeline::new(1, all).with_length(14_000))
}

impl<F: FnMut(&Timeline, Phase) -> Option<bool>> Attempts for F {
    fn attempt(&mut self, timeline: &Timeline, phase: Phase) -> Option<bool> {
        self(timeline, phase)
    }
}

/// Minimises `timeline` against a bug that occurs if `shows`. Also returns the schedules tried.
pub(super) fn minimise_against(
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
fn minimising_prefers_a_kill_to_other_shutdowns() {
    for verb in ["stop", "power-loss"] {
        let steps = steps(&format!("at 1s {verb} n1 for 100ms"));
        let run = (Timeline::new(1, steps), Outcome { effective: vec![0], ..Outcome::default() });
        let found = minimise_against(&run, |it| !it.schedule.steps.is_empty()).0;
        assert_eq!(found.timeline.lines(), ["at 1s kill n1 for 0.1s"]);
    }
}

#[test]
fn minimising_names_the_crash_point_that_causes_the_violation() {
    for culprit in (0..6).map(disk_call_point) {
        let (found, _) = minimise_against(&timeline_with_six_crashes(), |timeline| {
            timeline.targeted_crash_points().any(|point| *point == culprit)
                && has(timeline, "admin defrag")
        });
        let step = format!("at 1s until 2.2s when n2 {culprit} hold 30ms then kill n2 for 200ms");
        let expected = [&step, "every 500ms from 500ms until 5.61s admin defrag on n2"];
        assert_eq!(found.timeline.lines(), expected);
        assert_eq!((found.point, found.reproduced, found.runs), (Some(culprit), 4, 4));
    }
}

#[test]
fn fault_steps_round_trip_through_a_plan() {
    let store = store(true);
    let mut trial = hunt(&store, 1, |_| false).1.remove(0).note.trial;
    (trial.setup.nodes, trial.timeline) = (3, timeline_with_six_crashes().0);
    let read = Timeline::of(&trial.plan(&store, None).unwrap());
    let lines = |timeline: &Timeline| {
        BTreeSet::from_iter(timeline.schedule.steps.iter().map(Step::to_string))
    };
    assert_eq!(lines(&read), lines(&trial.timeline));
    assert_eq!(read.targeted_crash_points().count(), 6);
}

#[test]
fn unfired_crash_point_steps_are_dropped_without_a_rerun() {
    let timeline = timeline_with_six_crashes().0.edited(|schedule| {
        schedule.settings.spacing = Some(TextDuration(Duration::from_millis(100)));
    });
    let outcome = Outcome { effective: vec![4, 1], ..Outcome::default() };
    let late = minimise(&timeline, &outcome, &mut |_: &Timeline, _: Phase| None);
    assert_eq!(
        Vec::from_iter(late.timeline.targeted_crash_points().cloned()),
        [disk_call_point(1), disk_call_point(4)]
    );
    assert!(has(&late.timeline, "admin compact") && has(&late.timeline, "admin defrag"));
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
fn a_rare_violation_does_not_make_its_schedule_longer() {
    let (timeline, outcome) =
        with_all_steps_effective(Timeline::new(1, steps("at 1s kill n1 for 1s")));
    let mut runs = 0;
    let found = minimise(&timeline, &outcome, &mut |tried: &Timeline, phase: Phase| {
        assert!(tried.schedule.steps.len() <= 1 && tried.length <= timeline.length, "{tried:?}");
        runs += u32::from(phase == Phase::Measure);
        Some(phase == Phase::Measure && runs == 3)
    });
    assert_eq!((found.timeline, found.reproduced, found.runs), (timeline, 1, 8));
}

#[test]
fn a_title_names_a_crash_point_only_after_minimising_showed_the_need() {
    let mut entry = hunt(&store(true), 1, |_| true).1.remove(0);
    entry.record.kind = Some(violation("stale").signature);
    (entry.note.trial.timeline, entry.note.outcome) = timeline_with_six_crashes();
    let (mut hunt, point) = (Hunt::default(), disk_call_point(1));
    hunt.add(entry.clone());
    let title = |hunt: &Hunt| summary(hunt).bugs.remove(0).title;
    assert_eq!((&*title(&hunt), hunt.unminimised().len()), ("stale read (not linearizable)", 1));
    let shows = |it: &Timeline| it.targeted_crash_points().any(|it| *it == point);
    let found = minimise_against(&timeline_with_six_crashes(), shows).0;
    hunt.add(entry.with_reproduction(Reproduction::new(found, "again".into())));
    let expected = format!("stale read (not linearizable) after kill when a node {point}");
    assert_eq!((title(&hunt), hunt.unminimised().len()), (expected, 0));
}

#[test]
fn minimising_keeps_exactly_the_kinds_of_fault_that_are_needed() {
    let actions =
        ["cut n1 | rest for 1s", "pause n2 for 1s", "power-loss n3 for 1s", "admin compact on n1"];
    for (bits, form) in (0..16).flat_map(|bits| (0..4).map(move |form| (bits, form))) {
        let line = |(index, action): (usize, &str)| {
            let (at, when) = (1 + 3 * index, format!("when n2 {} then", disk_call_point(index)));
            match (form, index) {
                (0, _) | (1, 3) => format!("at {at}s {action};"),
                (1, _) => format!("at {at}s until {}s {when} {action};", at + 1),
                (2, _) | (_, 3) => format!("then {action}; then wait 1s;"),
                _ => format!("then {when} {action}; then wait for crash-point within 1s;"),
            }
        };
        let all = steps(&String::from_iter(actions.into_iter().enumerate().map(line)));
        let kinds = all.iter().filter_map(Step::fault_kind).enumerate();
        let needs = BTreeSet::from_iter(kinds.filter(|it| bits >> it.0 & 1 == 1).map(|it| it.1));
        let run = with_all_steps_effective(Timeline::new(1, all));
        let (found, tried) = minimise_against(&run, |it| needs.is_subset(&it.fault_kinds()));
        assert_eq!((found.needs.as_ref(), &found.point), (Some(&needs), &None), "{form}");
        assert_eq!(found.timeline.targeted_crash_points().count(), 0, "{found:?}");
        assert!(tried[0].schedule.steps.is_empty(), "a run without faults comes first");
        assert!(tried[1].targeted_crash_points().next().is_none(), "plain faults come second");
    }
}

#[test]
fn a_walk_shrinks_to_the_two_faults_that_matter_and_every_candidate_is_valid() {
    let (store, mut shrunk) = (store(false), 0);
    for Entry { note: Note { trial, .. }, .. } in hunt(&store, 40, |_| false).1 {
        let is_fault =
            |it: &&Step| it.fault_kind().is_some() && !["stop", "power-loss"].contains(&it.verb());
        let faults = Vec::from_iter(trial.timeline.schedule.steps.iter().filter(is_fault));
        let [_, first, .., second, _] = faults[..] else { continue };
        let shows = |it: &Timeline| {
            it.schedule.steps.iter().skip_while(|it| *it != first).skip(1).any(|it| it == second)
        };
        let (found, tried) =
            minimise_against(&with_all_steps_effective(trial.timeline.clone()), shows);
        assert!(shows(&found.timeline), "{found:?}");
        if faults.len() <= 20 {
            shrunk += 1;
            let steps = found.timeline.repeated_cycle().unwrap_or(&found.timeline.schedule.steps);
            assert!(
                steps.iter().filter_map(Step::fault_kind).count() <= 2 || steps.len() < 10,
                "{found:?}"
            );
        }
        for timeline in tried {
            Trial { timeline, ..trial.clone() }.plan(&store, None).unwrap();
        }
    }
    assert!(shrunk >= 3, "{shrunk}");
}

#[test]
fn spaced_crash_points_shrink_to_a_sequence_with_the_one_that_matters() {
    let (mut timeline, outcome) = timeline_with_six_crashes();
    timeline.schedule.settings.spacing = Some(TextDuration(Duration::from_millis(100)));
    for culprit in (0..6).map(disk_call_point) {
        let shows = |it: &Timeline| it.targeted_crash_points().any(|it| *it == culprit);
        let found = minimise_against(&(timeline.clone(), outcome.clone()), shows).0;
        let step = format!("then when n2 {culprit} hold 30ms then kill n2 for 200ms");
        let faults =
            Vec::from_iter(found.timeline.lines().into_iter().filter(|it| !it.contains("wait")));
        assert_eq!((faults, found.point), (vec![step], Some(culprit)));
    }
}

#[test]
fn trimming_keeps_a_crash_point_armed_until_it_fired() {
    let text = "then when n1 enters rare then kill victim; then wait 1ms
        then when n1 enters never then kill victim; then wait for crash-point within 2s
        then cut n1 | rest";
    let outcome = Outcome { effective: vec![4, 0], ..Outcome::default() };
    let lines = outcome.trimmed(&Timeline::new(1, steps(text))).lines();
    assert_eq!(lines[1..], ["then wait 2.001s", "then cut n1 | rest"]);
}

struct FastRuns<F>(F);

impl<F: FnMut(&Timeline) -> bool> Attempts for FastRuns<F> {
    fn attempt(&mut self, timeline: &Timeline, _: Phase) -> Option<bool> {
        Some(self.0(timeline))
    }

    fn has_fast_runs(&self) -> bool {
        true
    }
}

/// As in virtual time, any change to the walk shifts its timing, and so loses the violation.
#[test]
fn fast_runs_find_the_one_fault_whose_repetition_is_enough() {
    let faults = ["kill follower", "cut leader | rest", "pause leader"];
    let moves = faults.map(|fault| format!("then {fault}; then wait 20ms;")).concat();
    let walk = steps(&format!("then wait for 25 writes within 5s; {moves} then heal"));
    let (timeline, outcome) = with_all_steps_effective(Timeline::new(1, walk).with_length(20_000));
    for fault in faults {
        let shows = |tried: &Timeline| {
            let cycle = tried.repeated_cycle().unwrap_or_default();
            *tried == timeline || cycle.len() == 4 && cycle[0].to_string().ends_with(fault)
        };
        let lines = minimise(&timeline, &outcome, &mut FastRuns(shows)).timeline.lines();
        assert_eq!((lines.len(), &lines[0]), (5, &format!("then {fault}")), "{lines:?}");
    }
}

/// Returns a walk of 300 steps, whose only `pause leader` follows a `kill follower` at index `cause`.
fn long_walk(cause: usize) -> (Timeline, Outcome) {
    let mut lines = vec!["then wait for 25 writes within 5s".to_owned()];
    while lines.len() < 300 {
        let ordinary =
            [format!("then cut random 1 | rest; then wait {}ms", lines.len()), "then heal".into()];
        let special =
            "then kill follower; then wait 7ms; then pause leader; then resume; then restart";
        let text = if lines.len() == cause { special.to_owned() } else { ordinary.join(";") };
        lines.extend(text.split(';').map(str::to_owned));
    }
    with_all_steps_effective(Timeline::new(1, steps(&lines.join(";"))).with_length(20_000))
}

fn has_cause(timeline: &Timeline) -> bool {
    let lines = timeline.lines();
    let position = |step: &str| lines.iter().position(|line| line.ends_with(step));
    position("kill follower")
        .zip(position("pause leader"))
        .is_some_and(|(kill, pause)| kill < pause)
}

/// The original seed fails only while the steps up to the cause are unchanged. A cycle with the cause
/// fails with one seed in five.
#[test]
fn fast_runs_find_a_short_cycle_that_needs_luck_wherever_its_cause_is() {
    for cause in [1, 100, 199, 292] {
        let (timeline, outcome) = long_walk(cause);
        let mut runs = 0;
        let shows = |tried: &Timeline| {
            runs += 1;
            let is_lucky = ChaCha8Rng::seed_from_u64(tried.schedule.seed).random_ratio(1, 5);
            match tried.repeated_cycle() {
                Some(_) => has_cause(tried) && is_lucky,
                None => {
                    tried.schedule.seed == 1
                        && tried.schedule.steps.starts_with(&timeline.schedule.steps[..cause + 3])
                }
            }
        };
        let found = minimise(&timeline, &outcome, &mut FastRuns(shows));
        let lines = found.timeline.lines();
        assert!(lines.len() <= 10 && has_cause(&found.timeline), "{cause}: {lines:?}");
        assert_eq!((found.reproduced, found.runs), (4, 4), "{cause}");
        assert!(runs <= 100, "{cause}: {runs} runs");
    }
}

#[test]
fn a_search_that_is_continued_tries_other_seeds() {
    struct Continued(u64, BTreeSet<u64>);
    impl Attempts for Continued {
        fn attempt(&mut self, timeline: &Timeline, _: Phase) -> Option<bool> {
            self.1.insert(timeline.schedule.seed);
            (self.1.len() < 200).then_some(false)
        }

        fn has_fast_runs(&self) -> bool {
            true
        }

        fn seed_offset(&self) -> u64 {
            self.0
        }
    }
    let (timeline, outcome) = long_walk(100);
    let [first, second] = [120_000, 240_000].map(|offset| {
        let mut attempts = Continued(offset, BTreeSet::new());
        minimise(&timeline, &outcome, &mut attempts);
        attempts.1
    });
    assert_eq!((first.len(), &first & &second), (200, [timeline.schedule.seed].into()));
}
