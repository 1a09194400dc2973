//! Counts the drills of each activity, and enumerates the steps at which they interrupt it.

use std::collections::{BTreeMap, BTreeSet};

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_nemesis::internal::language::fault::crash_point::CrashPoint;
use serde::{Deserialize, Serialize};

use super::point_coverage::{Anchor, CrashPointCoverage, any_disk_call};
use crate::hunt::SEEDS_PER_HUNT;
use crate::hunt::drill::activity::Activity;
use crate::hunt::drill::{Drill, FIRST_DRILLS, Method};
use crate::hunt::outcome::Outcome;
use crate::hunt::timeline::step::StepExt;
use crate::hunt::trial::Trial;

/// Number of drills after which an anchor that none of them reached is given up.
const MISSING_RUNS_MAX: usize = 2;
/// Number of calls after an anchor that are tried before any is known to be reached. Later drills go
/// [`GROWTH`] times as far as the last call that was reached.
const FIRST_CALLS: u32 = 12;
const GROWTH: u32 = 4;
/// Number of random steps among which the least tested is taken.
const SAMPLES: usize = 4;
/// The time that a run is charged for starting and checking, in milliseconds.
const RUN_OVERHEAD: u64 = 1_500;

/// How thoroughly a hunt's drills have tested one activity of the store.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ActivityCounts {
    /// The activity, such as `recovery` or `admin compact`.
    pub name: String,
    /// Number of drills with a verdict.
    pub runs: usize,
    /// Number of cycles in which the activity was seen to happen.
    pub cycles: usize,
    /// Number of those cycles in which a fault came before the activity had ended.
    pub interrupted: usize,
    /// Number of disk calls that tracing has attributed to the activity.
    pub crash_points: usize,
    /// Number of distinct steps at which the activity was interrupted.
    pub steps_interrupted: usize,
}

/// How far an activity goes after one of its anchors, in disk calls.
#[derive(Clone, Debug, Default)]
struct Reach {
    last_hit: Option<u32>,
    /// The calls that a cycle waited for in vain, in order and with repeats.
    misses: Vec<u32>,
    /// The drills with such a cycle, by their number.
    missing_runs: BTreeSet<usize>,
}

impl Reach {
    /// Returns the last call that is worth trying. One miss may be chance.
    fn limit(&self, anchor: &Anchor) -> u32 {
        let mut beyond = self.misses.iter().filter(|call| Some(**call) > self.last_hit);
        let growing = GROWTH * self.last_hit.unwrap_or(0) + FIRST_CALLS;
        beyond.nth(1).map_or(growing, |end| growing.min(*end)).min(anchor.calls_max)
    }
}

/// The number of cycles that were aimed at each call after an anchor.
type Visits = BTreeMap<u32, u32>;

/// The results of an activity's drills that have a verdict.
#[derive(Clone, Debug, Default)]
struct Results {
    counts: ActivityCounts,
    reaches: BTreeMap<CrashPoint, Reach>,
    visits: BTreeMap<(Method, CrashPoint), Visits>,
    interrupted_steps: BTreeSet<CrashPoint>,
}

/// A run that has started, whether or not it has ended.
#[derive(Clone, Debug)]
struct Started {
    drill: Option<Drill>,
    /// The planned duration in milliseconds, times the number of nodes. CPU time limits a hunt.
    cost: u64,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct DrillTally {
    started: BTreeMap<u64, Started>,
    results: BTreeMap<Activity, Results>,
}

impl DrillTally {
    /// Counts the run with `seed`, whatever its verdict. Otherwise a failing drill would get every run.
    pub(crate) fn add_run(&mut self, seed: u64, trial: &Trial) {
        // The first drills have the user's number of nodes, which must not delay their activity's others.
        let nodes = if seed % SEEDS_PER_HUNT < FIRST_DRILLS { 1 } else { trial.setup.nodes };
        let cost = (trial.timeline.length + RUN_OVERHEAD) * u64::from(nodes);
        self.started.insert(seed, Started { drill: trial.drill.clone(), cost });
    }

    /// Counts what a run with a verdict has tested.
    pub(crate) fn add_result(&mut self, Trial { drill, timeline, .. }: &Trial, outcome: &Outcome) {
        let Some(drill) = drill else { return };
        let results = self.results.entry(drill.activity.clone()).or_default();
        results.counts.runs += 1;
        let effective = BTreeSet::from_iter(outcome.effective.iter().copied());
        let length = timeline.cycle.unwrap_or(timeline.schedule.steps.len()).max(1);
        let count = timeline.schedule.steps.len().div_ceil(length);
        for (number, cycle) in timeline.schedule.steps.chunks(length).enumerate() {
            let took_effect = |position: usize| effective.contains(&(number * length + position));
            let has_fired = drill.interrupts_at.is_some_and(took_effect);
            let awaited = cycle.iter().position(StepExt::waits_for_crash_point);
            let mut provoking = (0..awaited.unwrap_or(cycle.len()))
                .filter(|at| Some(*at) != drill.interrupts_at && cycle[*at].fault_kind().is_some())
                .peekable();
            let is_provoked = provoking.peek().is_some() && provoking.all(took_effect);
            // The fault that follows an expired wait interrupts only an activity that never ends.
            let has_fallback = drill.activity == Activity::Writes
                && drill.method == Method::Crashes
                && awaited.is_some_and(|at| took_effect(at + 1));
            // An interrupted admin action fails, but a catch-up needs one that has succeeded.
            let has_happened =
                is_provoked || has_fired && !matches!(drill.activity, Activity::CatchUp(_));
            let is_late = |at: usize| outcome.late.contains(&(number * length + at));
            let is_interrupted =
                has_happened && has_fired && !drill.interrupts_at.is_some_and(is_late);
            results.counts.cycles += usize::from(has_happened || has_fallback);
            results.counts.interrupted += usize::from(is_interrupted || has_fallback);
            let when = drill.interrupts_at.and_then(|at| cycle.get(at)?.crash_point());
            // The last cycle may have had no time to reach its point.
            let is_cut_short = timeline.cycle.is_some() && number + 1 == count && !has_fired;
            if let Some(when) = when.filter(|_| !is_cut_short) {
                results.add_visit(drill.method, &when.point, has_fired);
                results.interrupted_steps.extend(is_interrupted.then(|| when.point.clone()));
            }
        }
    }

    fn started_drills(&self) -> impl Iterator<Item = (&Drill, &Started)> {
        self.started.values().filter_map(|run| Some((run.drill.as_ref()?, run)))
    }

    /// Returns the share of the runs' cost that has gone to drills.
    pub(crate) fn share(&self) -> f64 {
        let drills: u64 = self.started_drills().map(|(_, run)| run.cost).sum();
        drills as f64 / self.started.values().map(|run| run.cost).sum::<u64>().max(1) as f64
    }

    /// Returns the cost of the drills that interrupt `activity`.
    pub(crate) fn cost_of(&self, activity: &Activity) -> u64 {
        let own = self.started_drills().filter(|(drill, _)| drill.activity == *activity);
        own.map(|(_, run)| run.cost).sum()
    }

    pub(crate) fn runs_with(&self, activity: &Activity, method: Method) -> u32 {
        let drills = self.started_drills().map(|(drill, _)| drill);
        drills.filter(|drill| drill.activity == *activity && drill.method == method).count() as u32
    }

    /// Returns up to `count` steps for the cycles of `drill`, the least tested first. The anchors take
    /// turns, and each goes through the calls that follow it.
    pub(crate) fn next_points(
        &self,
        drill: &Drill,
        anchors: &[Anchor],
        excluded: &BTreeSet<CrashPoint>,
        count: usize,
        rng: &mut ChaCha8Rng,
    ) -> Vec<CrashPoint> {
        let no_results = Results::default();
        let results = self.results.get(&drill.activity).unwrap_or(&no_results);
        let cursor = |anchor| Cursor::of(anchor, results, drill.method, rng);
        let mut cursors = Vec::from_iter(
            anchors.iter().filter(|anchor| !results.is_unreachable(&anchor.point)).map(cursor),
        );
        let mut points = Vec::new();
        for _ in 0..2 * count {
            let due = cursors.iter_mut().min_by(|one, other| one.turn.total_cmp(&other.turn));
            let Some(cursor) = due.filter(|_| points.len() < count) else { break };
            points.extend(Some(cursor.advance(rng)).filter(|point| !excluded.contains(point)));
        }
        points
    }

    /// Returns the counts of each activity that has had a drill, or is among the `possible` ones.
    pub(crate) fn counts(
        &self,
        possible: &BTreeSet<Activity>,
        points: &CrashPointCoverage,
    ) -> Vec<ActivityCounts> {
        let mut activities = points.discovered_activities();
        activities.extend(possible.iter().chain(self.results.keys()).cloned());
        let counts_of = |activity: &Activity| {
            let results = self.results.get(activity);
            ActivityCounts {
                name: activity.to_string(),
                crash_points: points.count_of(activity),
                steps_interrupted: results.map_or(0, |results| results.interrupted_steps.len()),
                ..results.map(|results| results.counts.clone()).unwrap_or_default()
            }
        };
        activities.iter().map(counts_of).collect()
    }
}

impl Results {
    /// Returns whether the drills keep missing `anchor`. The start of an activity is never given up.
    fn is_unreachable(&self, anchor: &CrashPoint) -> bool {
        let reach = self
            .reaches
            .get(anchor)
            .filter(|_| *anchor != any_disk_call() && anchor.is_disk_call());
        reach.is_some_and(|reach| {
            reach.last_hit.is_none() && reach.missing_runs.len() >= MISSING_RUNS_MAX
        })
    }

    fn add_visit(&mut self, method: Method, point: &CrashPoint, has_fired: bool) {
        let (anchor, call) = (point.anchor(), point.offset());
        *self.visits.entry((method, anchor.clone())).or_default().entry(call).or_default() += 1;
        let reach = self.reaches.entry(anchor.clone()).or_default();
        if has_fired {
            reach.last_hit = reach.last_hit.max(Some(call));
        } else {
            reach.misses.insert(reach.misses.partition_point(|other| *other < call), call);
            reach.missing_runs.insert(self.counts.runs);
        }
    }
}

/// The progress through the calls after one anchor.
struct Cursor<'a> {
    anchor: &'a Anchor,
    visits: Visits,
    /// The first and last calls that can be interrupted.
    first: u32,
    last: u32,
    /// The anchor with the lowest value is next.
    turn: f64,
}

impl<'a> Cursor<'a> {
    fn of(anchor: &'a Anchor, results: &Results, method: Method, rng: &mut ChaCha8Rng) -> Self {
        let visits =
            results.visits.get(&(method, anchor.point.clone())).cloned().unwrap_or_default();
        // Nothing has changed yet when a command starts.
        let first = u32::from(matches!(anchor.point, CrashPoint::Command(_)));
        let reach = results.reaches.get(&anchor.point).cloned().unwrap_or_default();
        let turn = (f64::from(visits.values().sum::<u32>()) + rng.random::<f64>()) / anchor.weight;
        Cursor { anchor, visits, first, last: reach.limit(anchor).max(first), turn }
    }

    /// Returns the first step that has not been tried. There may be too many for that to reach the
    /// end, so every other step is a sample.
    fn advance(&mut self, rng: &mut ChaCha8Rng) -> CrashPoint {
        let (calls, visits) = (self.first..=self.last, &self.visits);
        let is_in_order = visits.len() < 3 || rng.random();
        let next = calls.clone().find(|call| !visits.contains_key(call)).filter(|_| is_in_order);
        let samples = [(); SAMPLES].map(|()| rng.random_range(calls.clone()));
        let least_tested = samples.into_iter().min_by_key(|call| visits.get(call));
        let call = next.or(least_tested).unwrap_or(self.first);
        *self.visits.entry(call).or_default() += 1;
        self.turn += 1.0 / self.anchor.weight;
        self.anchor.point.clone().after(call)
    }
}
