//! Counts the drills of each activity, and enumerates the steps at which they interrupt it.

use std::collections::{BTreeMap, BTreeSet};

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_nemesis::CrashPoint;
use serde::{Deserialize, Serialize};

use super::point_coverage::{Anchor, CrashPointCoverage, any_disk_call};
use crate::search::hunt::drill::{Activity, Drill, Method};
use crate::search::hunt::outcome::Outcome;
use crate::search::hunt::timeline::step::StepExt;
use crate::search::hunt::trial::Trial;

/// Number of drills after which an anchor that none of them reached is given up.
const MISSING_RUNS_MAX: usize = 2;
/// Number of power losses at an anchor after which, if none discarded anything, it gets only this share
/// of its turns.
const HARMLESS_LOSSES: (u32, f64) = (4, 0.2);
/// Number of drills after which an activity that never happened gets no more surveys.
const SURVEYS_MAX: usize = 3;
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
    /// Number of those cycles that a fault interrupted. A power loss counts only if it discarded data.
    pub interrupted: usize,
    /// Number of disk calls and log lines that tracing has attributed to the activity.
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
    /// Number of power losses that discarded nothing, and whether any discarded something.
    harmless_losses: u32,
    has_discarded: bool,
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
    has_survey: bool,
    /// Number of drills in which the activity never happened.
    runs_without_cycles: u32,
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
    is_running_survey: bool,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct DrillTally {
    started: BTreeMap<u64, Started>,
    results: BTreeMap<Activity, Results>,
}

impl DrillTally {
    /// Counts the run with `seed`, whatever its verdict. Otherwise a failing drill would get every run.
    pub(crate) fn add_run(&mut self, seed: u64, trial: &Trial, is_running: bool) {
        let cost = (trial.timeline.length + RUN_OVERHEAD) * u64::from(trial.setup.nodes);
        let is_running_survey = is_running && trial.timeline.lists_points;
        self.started.insert(seed, Started { drill: trial.drill.clone(), cost, is_running_survey });
    }

    /// Counts what a run with a verdict has tested.
    pub(crate) fn add_result(&mut self, Trial { drill, timeline, .. }: &Trial, outcome: &Outcome) {
        let Some(drill) = drill else { return };
        let results = self.results.entry(drill.activity.clone()).or_default();
        results.counts.runs += 1;
        let earlier_cycles = results.counts.cycles;
        let effective = BTreeSet::from_iter(outcome.effective.iter().copied());
        let length = timeline.cycle.unwrap_or(timeline.steps.len()).max(1);
        let count = timeline.steps.len().div_ceil(length);
        for (number, cycle) in timeline.steps.chunks(length).enumerate() {
            let took_effect = |position: usize| effective.contains(&(number * length + position));
            let has_fired = drill.interrupts_at.is_some_and(took_effect);
            let mut provoking = (0..cycle.len())
                .filter(|at| Some(*at) != drill.interrupts_at && cycle[*at].kind().is_some())
                .peekable();
            let is_provoked = provoking.peek().is_some() && provoking.all(took_effect);
            // An interrupted admin action fails, but a catch-up needs one that has succeeded.
            let has_happened =
                is_provoked || has_fired && !matches!(drill.activity, Activity::CatchUp(_));
            let is_harmless = |at: usize| outcome.harmless.contains(&(number * length + at));
            let is_interrupted =
                has_happened && has_fired && !drill.interrupts_at.is_some_and(is_harmless);
            results.counts.cycles += usize::from(has_happened);
            results.counts.interrupted += usize::from(is_interrupted);
            let when = drill.interrupts_at.and_then(|at| cycle.get(at)?.crash_point());
            // The last cycle may have had no time to reach its point.
            let is_cut_short = timeline.cycle.is_some() && number + 1 == count && !has_fired;
            if let Some(when) = when.filter(|_| !is_cut_short) {
                results.add_visit(drill.method, &when.point, has_fired);
                results.interrupted_steps.extend(is_interrupted.then(|| when.point.clone()));
                if has_fired && drill.method.cuts_power() {
                    let reach = results.reaches.entry(when.point.anchor().clone()).or_default();
                    reach.harmless_losses += u32::from(!is_interrupted);
                    reach.has_discarded |= is_interrupted;
                }
            }
        }
        let ActivityCounts { runs, cycles, .. } = results.counts;
        results.runs_without_cycles +=
            u32::from(cycles == earlier_cycles && !timeline.steps.is_empty());
        let is_enough = cycles > 0 || timeline.steps.is_empty() || runs >= SURVEYS_MAX;
        results.has_survey |= timeline.lists_points && is_enough;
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

    fn count_runs(&self, activity: &Activity, is_counted: impl Fn(&Drill) -> bool) -> u32 {
        let own = self.started_drills().filter(|(drill, _)| drill.activity == *activity);
        own.filter(|(drill, _)| is_counted(drill)).count() as u32
    }

    pub(crate) fn runs_of(&self, activity: &Activity) -> u32 {
        self.count_runs(activity, |_| true)
    }

    pub(crate) fn runs_with(&self, activity: &Activity, method: Method) -> u32 {
        self.count_runs(activity, |drill| drill.method == method)
    }

    pub(crate) fn runs_of_pair(&self, activity: &Activity, other: &Activity) -> u32 {
        self.count_runs(activity, |drill| drill.beside.as_ref() == Some(other))
    }

    pub(crate) fn runs_without_cycles(&self, activity: &Activity) -> u32 {
        self.results.get(activity).map_or(0, |results| results.runs_without_cycles)
    }

    pub(crate) fn has_finished_survey(&self, activity: &Activity) -> bool {
        self.results.get(activity).is_some_and(|results| results.has_survey)
    }

    /// Returns whether a survey of `activity` has a verdict, or is in progress.
    pub(crate) fn has_survey(&self, activity: &Activity) -> bool {
        self.has_finished_survey(activity)
            || self
                .started_drills()
                .any(|(drill, run)| drill.activity == *activity && run.is_running_survey)
    }

    /// Returns whether the drills of `activity` keep missing `anchor`.
    pub(crate) fn is_unreachable(&self, activity: &Activity, anchor: &CrashPoint) -> bool {
        let reach = self.results.get(activity).and_then(|results| results.reaches.get(anchor));
        reach.is_some_and(|reach| {
            reach.last_hit.is_none() && reach.missing_runs.len() >= MISSING_RUNS_MAX
        }) && (*anchor != any_disk_call() || *activity == Activity::Stop)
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
        let mut cursors = Vec::from_iter(anchors.iter().map(cursor));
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
    weight: f64,
    /// The anchor with the lowest value is next.
    turn: f64,
}

impl<'a> Cursor<'a> {
    fn of(anchor: &'a Anchor, results: &Results, method: Method, rng: &mut ChaCha8Rng) -> Self {
        let visits =
            results.visits.get(&(method, anchor.point.clone())).cloned().unwrap_or_default();
        // Only a disk call can fail, and nothing has changed when a command starts.
        let needs_call =
            method == Method::DiskErrors || matches!(anchor.point, CrashPoint::Command(_));
        let first = u32::from(needs_call && !anchor.point.is_disk_call());
        let reach = results.reaches.get(&anchor.point).cloned().unwrap_or_default();
        // Power losses go where unsynced data is pending.
        let is_synced = reach.harmless_losses >= HARMLESS_LOSSES.0 && !reach.has_discarded;
        let weight =
            anchor.weight * if is_synced && method.cuts_power() { HARMLESS_LOSSES.1 } else { 1.0 };
        let turn = (f64::from(visits.values().sum::<u32>()) + rng.random::<f64>()) / weight;
        Cursor { anchor, visits, first, last: reach.limit(anchor).max(first), weight, turn }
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
        self.turn += 1.0 / self.weight;
        self.anchor.point.clone().after(call)
    }
}
