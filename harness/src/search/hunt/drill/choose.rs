//! Chooses a hunt's next drill. The activities take turns, first alone and then also in pairs. Each
//! begins with a *survey*: a traced run without interruptions, which discovers its crash points.
//! Times are in milliseconds.

use std::collections::BTreeSet;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rashomon_nemesis::{CrashPoint, Directive, Event, Pick, Role, Then, When};

use super::cycle::{CycleWriter, Pace, aimed, crash_of, hold_time};
use super::{Activity, CYCLES_MAX, Drill, Method};
use crate::judge::fault_kinds::KILL;
use crate::search::hunt::coverage::point_coverage::Anchor;
use crate::search::hunt::generate::{
    DRILL, Generator, NO_FAULTS, Settings, Timers, length_for_commands, round, write_rate,
};
use crate::search::hunt::search_space::{StoreConfig, drill_weight};
use crate::search::hunt::timeline::step::{self, Step};
use crate::search::hunt::timeline::{Timeline, WARM_UP};
use crate::search::hunt::trial::{Setup, Trial};
use crate::system::log_uniform;
use crate::workload::WorkloadName;

/// Share of the drills with two activities, once each has had [`RUNS_BEFORE_PAIRS`] runs on average.
const PAIR_SHARE: f64 = 0.3;
const RUNS_BEFORE_PAIRS: u32 = 2;
/// Share of the drills that use a cluster although their activities need no peers.
const CLUSTER_SHARE: f64 = 0.1;
/// Share of the drills with power losses that can also lose what the first start wrote.
const FIRST_START_TRACKING_SHARE: f64 = 0.35;
/// Share of the drills at crash points that repeat the settings of a run which reached one of them.
const EXAMPLE_SHARE: f64 = 0.5;
/// The total weight of all activities on rarely used files, however many there are.
const RARE_CALLS_WEIGHT: f64 = 2.5;
/// Number of an activity's own disk calls from which more do not add to its weight.
const OWN_CALLS_MAX: f64 = 6.0;
/// The range of a drill's length, and the length of a survey, unless the store is slow.
const LENGTHS: (u64, u64) = (8_000, 14_000);
const SURVEY_LENGTH: u64 = 3_000;
/// The range of the rate, and the most clients, of a drill that does not saturate the store.
const LIGHT_RATES: (u64, u64) = (80, 500);
const LIGHT_CLIENTS_MAX: u16 = 20;
/// A drill with an action that takes seconds lasts this many times as long.
const SLOW_ACTION_FACTOR: u64 = 2;
/// The least time that a cycle is expected to take.
const CYCLE_TIME_MIN: u64 = 40;
/// Maximum number of cycles that add a member, each of which is a new node.
const MEMBERSHIP_CYCLES_MAX: u64 = 10;
/// Number of attempts to find random settings with which the store has an admin action.
const SETTING_ATTEMPTS: usize = 3;

/// The store and clients of a drill.
struct Stage {
    target: StoreConfig,
    setup: Setup,
    workload: WorkloadName,
}

impl Generator<'_> {
    /// Generates the drill that is most overdue, if the store allows any.
    pub(in crate::search::hunt) fn drill(&mut self) -> Option<Trial> {
        let mut activities = self.space.activities();
        if activities.is_empty() {
            return None;
        }
        let can_trace = self.space.targets.iter().any(|target| target.can_trace);
        // A discovered activity comes with the settings of an earlier run.
        if can_trace && !self.needs_new_settings {
            let mut discovered = self.hunt.crash_point_coverage().discovered_activities();
            discovered.retain(|activity| !self.anchors(activity, Method::Kills).is_empty());
            activities.extend(discovered);
        }
        let drills = &self.hunt.tally().drills;
        // The first run shows what is normal. The next has faults, also in another shard, and works
        // even if tracing fails.
        if self.number() == 0 {
            return self.drill_with(Activity::Writes, None, Some(Method::Uninterrupted));
        } else if drills.runs_with(&Activity::Writes, Method::RandomKills) == 0
            && !self.needs_new_settings
            && let Some(trial) = self.drill_with(Activity::Writes, None, Some(Method::RandomKills))
        {
            return Some(trial);
        }
        let provoked = activities.iter().filter(|activity| activity.is_provoked());
        let runs = Vec::from_iter(provoked.map(|activity| drills.runs_of(activity)));
        let has_pairs = runs.iter().sum::<u32>() >= RUNS_BEFORE_PAIRS * runs.len() as u32;
        let is_pair = has_pairs && self.rng.random_bool(PAIR_SHARE);
        self.in_turn(&activities).into_iter().find_map(|activity| {
            let beside = is_pair.then(|| self.choose_partner(&activity, &activities)).flatten();
            self.drill_with(activity, beside, None)
        })
    }

    /// Orders `activities` by what their drills have cost for their weight, give or take.
    fn in_turn(&mut self, activities: &BTreeSet<Activity>) -> Vec<Activity> {
        let is_rare = |activity: &&Activity| matches!(activity, Activity::RareCalls(_));
        let rare_weight =
            RARE_CALLS_WEIGHT / activities.iter().filter(is_rare).count().max(3) as f64;
        let mut scored = Vec::new();
        for activity in activities {
            let weight = if is_rare(&activity) { rare_weight } else { self.weight(activity) };
            // Some activities hardly ever happen.
            let weight =
                weight / f64::from(1 + self.hunt.tally().drills.runs_without_cycles(activity));
            let cost = self.hunt.tally().drills.cost_of(activity) as f64;
            let next = self.rng.random_range(0.2..0.6) * LENGTHS.0 as f64;
            scored.push(((cost + next) / weight, activity.clone()));
        }
        rashomon_checker::sort::with(&mut scored, |one, other| one.0.total_cmp(&other.0));
        scored.into_iter().map(|(_, activity)| activity).collect()
    }

    /// Returns the share of the drills' time that `activity` deserves. An activity with many disk
    /// calls of its own has many steps to get wrong.
    fn weight(&self, activity: &Activity) -> f64 {
        let (points, drills) = (self.hunt.crash_point_coverage(), &self.hunt.tally().drills);
        let of_calls =
            |activity: &Activity| points.own_disk_calls(activity).min(OWN_CALLS_MAX) / 2.0;
        let is_surveyed = drills.has_finished_survey(activity);
        match activity {
            Activity::Writes => 5.0,
            Activity::Command(_) => 2.0,
            Activity::Recovery => 1.5,
            Activity::FirstStart | Activity::Stop | Activity::RareLogLines => 0.5,
            Activity::Admin(_) if !is_surveyed => 1.5,
            Activity::Admin(_) => 0.2 + of_calls(activity),
            // A cluster costs more than a single node.
            Activity::CatchUp(Some(_)) if is_surveyed => 0.1 + 2.0 * of_calls(activity),
            // Missing an action that changes no file rarely makes a difference.
            Activity::CatchUp(Some(action)) if self.has_quick_action(action) => {
                0.1 + (of_calls(&Activity::Admin(action.clone())) / 2.0).min(0.5)
            }
            _ => 1.5 + of_calls(activity),
        }
    }

    fn has_quick_action(&self, action: &str) -> bool {
        let is_quick = |target: &StoreConfig| {
            target.admin_step(action).is_some_and(|step| !target.is_slow(step))
        };
        self.space.targets.iter().any(is_quick)
    }

    /// Returns an activity to overlap `activity`, preferring those that it has met least.
    fn choose_partner(
        &mut self,
        activity: &Activity,
        all: &BTreeSet<Activity>,
    ) -> Option<Activity> {
        let is_catch_up = |one: &Activity| matches!(one, Activity::CatchUp(_));
        let can_overlap = |other: &&Activity| {
            other.is_provoked()
                && ![activity, &Activity::Stop].contains(other)
                && !(is_catch_up(activity) && is_catch_up(other))
        };
        let weight = |other: &Activity| {
            let runs = self.hunt.tally().drills.runs_of_pair(activity, other);
            self.weight(other) / f64::from(1 + 3 * runs)
        };
        let partners = all.iter().filter(can_overlap).filter(|_| activity.is_provoked());
        let weighted = Vec::from_iter(partners.map(|other| (other, weight(other))));
        let (partner, _) = weighted.choose_weighted(&mut self.rng, |(_, weight)| *weight).ok()?;
        Some((*partner).clone())
    }

    /// Generates a drill of these activities, with this `method` or else the one that is most overdue.
    fn drill_with(
        &mut self,
        activity: Activity,
        beside: Option<Activity>,
        method: Option<Method>,
    ) -> Option<Trial> {
        let drills = &self.hunt.tally().drills;
        let has_survey = activity.is_provoked() || activity == Activity::Writes;
        // A survey that has failed must not keep the activity from other drills.
        let is_survey_due = has_survey
            && beside.is_none()
            && method.is_none_or(|method| method == Method::Uninterrupted)
            && !drills.has_survey(&activity)
            && (drills.runs_of(&activity) == 0 || self.rng.random());
        let mut drill =
            Drill { activity, beside, method: Method::Uninterrupted, interrupts_at: None };
        let mut stage = self.choose_stage(&drill, is_survey_due, None)?;
        let is_survey = is_survey_due && stage.target.can_trace;
        if !is_survey {
            drill.method = method.or_else(|| self.choose_method(&drill, &stage.target))?;
        }
        let mut anchors = self.anchors(&drill.activity, drill.method);
        if let Some(example) = self.choose_example(&drill, &anchors) {
            stage = self.choose_stage(&drill, false, Some(&example))?;
        }
        Anchor::adapt_to(&mut anchors, &stage.setup);
        if !self.is_possible(&drill, &stage.target) || drill.method.is_aimed() && anchors.is_empty()
        {
            return None;
        }
        if !drill.activity.is_discovered() {
            self.choose_load(&drill, &mut stage);
        }
        let mut timeline = match drill.activity {
            Activity::FirstStart => self.first_start(&mut drill, &stage.target, &anchors)?,
            _ => self.cycles(&mut drill, &stage, &anchors, is_survey)?,
        };
        timeline.lists_points = is_survey
            || stage.target.can_trace
                && drill.activity == Activity::Writes
                && timeline.steps.is_empty();
        timeline.tracks_first_start =
            drill.method.cuts_power() && self.rng.random_bool(FIRST_START_TRACKING_SHARE);
        timeline.allows_async_io = stage.target.needs_async_io && timeline.has_tracing();
        let pattern = if timeline.steps.is_empty() { NO_FAULTS } else { DRILL };
        Some(Trial { setup: stage.setup, pattern: pattern.into(), timeline, drill: Some(drill) })
    }

    /// Returns a store that has the activities of `drill`, like the run with the setup `example`.
    fn choose_stage(
        &mut self,
        drill: &Drill,
        is_survey: bool,
        example: Option<&Setup>,
    ) -> Option<Stage> {
        let workloads = &self.space.workloads;
        let needed = example.filter(|_| drill.activity.is_discovered());
        let workload = match needed {
            Some(setup) => {
                workloads.iter().find(|workload| workload.name == setup.workload_name())?
            }
            // Later drills favour the same workload, and so find the same files.
            None if is_survey => {
                workloads.iter().max_by_key(|workload| drill_weight(**workload))?
            }
            None => {
                workloads.choose_weighted(&mut self.rng, |workload| drill_weight(*workload)).ok()?
            }
        };
        let needs_peers = drill.activities().any(Activity::needs_peers)
            || !is_survey && self.rng.random_bool(CLUSTER_SHARE);
        for attempt in 0..=SETTING_ATTEMPTS {
            // An action that concerns replication is missing on a single node.
            let base =
                self.choose_base(*workload, needs_peers || attempt == SETTING_ATTEMPTS, needed)?;
            // The store's background work must be known, or it counts as that of another activity.
            let is_small =
                attempt == SETTING_ATTEMPTS || is_survey && drill.activity == Activity::Writes;
            let settings = match example {
                Some(example) => Settings::Like(example),
                None if is_small => Settings::Small,
                None => Settings::Random,
            };
            let (target, setup) = self.setup_of(&base, *workload, settings, Timers::Fast);
            let (target, setup) =
                (target.for_workload(*workload), needed.cloned().unwrap_or(setup));
            let has_action = |action: &str| target.admin_step(action).is_some();
            if drill.activities().filter_map(Activity::admin_action).all(has_action) {
                return Some(Stage { target, setup, workload: *workload });
            }
        }
        None
    }

    /// Returns the store with fixed settings for a drill. It has the size of `example`, or else the
    /// smallest size that is enough.
    fn choose_base(
        &mut self,
        workload: WorkloadName,
        needs_peers: bool,
        example: Option<&Setup>,
    ) -> Option<StoreConfig> {
        let is_like = |target: &StoreConfig, setup: &Setup| {
            target.nodes == setup.nodes && target.store == setup.fixed_store()
        };
        let fits = |target: &&StoreConfig| {
            target.supports(workload) && example.is_none_or(|setup| is_like(target, setup))
        };
        let mut targets = Vec::from_iter(self.space.targets.iter().filter(fits));
        // Three nodes are the fewest of which one can be away.
        let least = if needs_peers { 3 } else { 1 };
        let sizes = targets.iter().map(|target| target.nodes);
        let size = sizes.min_by_key(|nodes| (*nodes < least, nodes.abs_diff(least)))?;
        targets.retain(|target| target.nodes == size);
        targets
            .choose_weighted(&mut self.rng, |target| target.weight)
            .ok()
            .map(|target| (*target).clone())
    }

    /// Returns the setup of a run that reached one of `anchors`, if this drill should be like it.
    fn choose_example(&mut self, drill: &Drill, anchors: &[Anchor]) -> Option<Setup> {
        let is_needed = drill.activity.is_discovered() || self.rng.random_bool(EXAMPLE_SHARE);
        let is_free = !self.needs_new_settings && drill.beside.is_none();
        let known = Vec::from_iter(anchors.iter().filter(|anchor| anchor.example.is_some()));
        let anchor = known.choose_weighted(&mut self.rng, |anchor| anchor.weight).ok()?;
        anchor.example.as_deref().filter(|_| is_needed && is_free).cloned()
    }

    /// Returns the crash points at which `method` may interrupt `activity`.
    fn anchors(&self, activity: &Activity, method: Method) -> Vec<Anchor> {
        let mut anchors = self.hunt.crash_point_coverage().anchors(activity, method);
        anchors.retain(|anchor| !self.hunt.tally().drills.is_unreachable(activity, &anchor.point));
        anchors
    }

    fn is_possible(&self, drill: &Drill, target: &StoreConfig) -> bool {
        let (activity, method) = (&drill.activity, drill.method);

        let suits_activity = match activity {
            Activity::FirstStart => matches!(method, Method::Kills | Method::PowerLosses),
            // The schedule waits while a node stops.
            Activity::Stop => {
                method == Method::Uninterrupted || method.is_aimed() && method != Method::Outages
            }
            _ => method.is_aimed() || !activity.is_discovered(),
        };
        let has_fault = match method {
            Method::DiskErrors => target.step("fail").is_some() && !drill.changes_members(),
            // Only a crash can interrupt a node that is not serving.
            Method::Kills if matches!(activity, Activity::FirstStart | Activity::Stop) => {
                target.step(KILL).is_some()
            }
            Method::Outages => !target.gentle_outages().is_empty(),
            _ => true,
        };
        let all = Activity::all_of(target);
        let is_offered = |activity: &Activity| {
            activity.is_discovered() || *activity == Activity::FirstStart || all.contains(activity)
        };
        suits_activity
            && has_fault
            && (method == Method::Uninterrupted || crash_of(method, target).is_some())
            && (target.can_trace || !method.is_aimed())
            && drill.activities().all(is_offered)
    }

    /// Chooses the method that the activity has had least for its weight, give or take.
    fn choose_method(&mut self, drill: &Drill, target: &StoreConfig) -> Option<Method> {
        let mut scored = Vec::new();
        for (method, weight) in Method::WEIGHTS {
            let candidate = Drill { method, ..drill.clone() };
            let weight = match (&drill.activity, method) {
                (Activity::Writes, Method::Uninterrupted) => weight / 3.0,
                // Untraced cycles are the quickest, and an action is over in a moment.
                (Activity::Admin(_), Method::RandomKills) => 2.0 * weight,
                // The state is rare in itself, and a crash would end the clients' sessions.
                (Activity::CatchUp(_), Method::Uninterrupted) => 3.0 * weight,
                _ => weight,
            };
            let runs = self.hunt.tally().drills.runs_with(&drill.activity, method);
            let score = (f64::from(runs) + self.rng.random_range(0.1..0.9)) / weight;
            let has_steps =
                || !method.is_aimed() || !self.anchors(&drill.activity, method).is_empty();
            scored.extend(
                (self.is_possible(&candidate, target) && has_steps()).then_some((score, method)),
            );
        }
        scored.into_iter().min_by(|one, other| one.0.total_cmp(&other.0)).map(|(_, method)| method)
    }

    /// Sets the clients' number and rate. Cycles are quickest under a light load, but only a heavy one shows races.
    fn choose_load(&mut self, drill: &Drill, stage: &mut Stage) {
        let is_race = drill.method == Method::Uninterrupted && !drill.activity.needs_peers();
        let is_saturated = match drill.activity {
            Activity::Writes if is_race => true,
            _ => self.rng.random_bool(if is_race { 0.5 } else { 0.15 }),
        };
        stage.setup.rate = match is_saturated {
            true => self.choose_rate(true),
            false => round(log_uniform(LIGHT_RATES.0..=LIGHT_RATES.1, &mut self.rng)),
        } as u32;
        if !is_saturated {
            stage.setup.concurrency = stage.setup.concurrency.min(LIGHT_CLIENTS_MAX);
        }
        // Clients of a crashed node fail at once, so a short timeout would only add unknown outcomes.
        if !drill.activity.needs_peers() {
            stage.setup.operation_timeout_ms = None;
        }
        if let Some(commands) = stage.workload.commands() {
            self.choose_command_load(commands, &mut stage.setup);
        }
    }

    /// Returns the schedule of `drill`, and records in it where the cycles are interrupted.
    fn cycles(
        &mut self,
        drill: &mut Drill,
        Stage { target, setup, workload }: &Stage,
        anchors: &[Anchor],
        is_survey: bool,
    ) -> Option<Timeline> {
        let command_time = self.hunt.tally().command_time(workload.name);

        let is_slow = drill.changes_members()
            || (drill
                .activities()
                .filter_map(|activity| target.admin_step(activity.admin_action()?)))
            .any(|action| target.is_slow(action));
        let is_plain = drill.activity == Activity::Writes && drill.method == Method::Uninterrupted;
        // A hunt with little time needs an early run with faults.
        // A rare point may have been reached only once, at the start of the workload.
        let is_doubtful = drill.activity.is_discovered()
            && self.hunt.tally().drills.runs_of(&drill.activity) == 0;
        let is_short = is_survey || is_doubtful || self.hunt.entries().next().is_none();
        let usual = match is_short {
            true => SURVEY_LENGTH.max(self.overhead(target)),
            false => log_uniform(LENGTHS.0..=LENGTHS.1, &mut self.rng)
                .max(self.worthwhile_length(target)),
        };
        let usual = if is_slow { SLOW_ACTION_FACTOR * usual } else { usual };
        let length = self.limit_length(target, usual.max(target.election_time));
        let length = length.max(length_for_commands(command_time));
        if is_plain {
            return Some(Timeline::new(self.seed, Vec::new()).with_length(length));
        }
        let pace = Pace {
            rate: write_rate(setup, command_time).into(),
            start_time: self.overhead(target).min(length / 2),
            has_commands: workload.commands().is_some() || workload.is_self_checked(),
            command_time,
            interval: anchors
                .iter()
                .map(|anchor| anchor.interval)
                .min()
                .unwrap_or(0)
                .min(length / 6),
        };

        let most = if drill.changes_members() { MEMBERSHIP_CYCLES_MAX } else { CYCLES_MAX };
        let count = (length / CYCLE_TIME_MIN).min(most) as usize;
        let crash = crash_of(drill.method, target);
        let rng = &mut self.rng;
        let cycle = CycleWriter { target, drill, crash, pace, is_survey, rng }.write()?;
        drill.interrupts_at = cycle.interrupts_at;
        let cycles: Vec<Vec<Step>> = match drill.method.is_aimed() {
            true => {
                let points = self.next_points(drill, anchors, count);
                points.into_iter().map(|point| cycle.aimed_at(point, &mut self.rng)).collect()
            }
            false => vec![cycle.steps; count],
        };
        Timeline::of_cycles(self.seed, &cycles, length)
    }

    fn next_points(&mut self, drill: &Drill, anchors: &[Anchor], count: usize) -> Vec<CrashPoint> {
        self.hunt.tally().drills.next_points(drill, anchors, &self.excluded, count, &mut self.rng)
    }

    /// Returns a schedule that crashes a node once, while it creates its data.
    fn first_start(
        &mut self,
        drill: &mut Drill,
        target: &StoreConfig,
        anchors: &[Anchor],
    ) -> Option<Timeline> {
        let point = self.next_points(drill, anchors, 1).pop()?;
        let node = Pick::Node(target.random_node(&mut self.rng));
        let mut when = When::new(node.into(), point, Then::Fault);
        when.hold = hold_time(&mut self.rng);
        drill.interrupts_at = Some(0);
        let is_embedded = self.hunt.crash_point_coverage().is_created_by_drivers();
        when.is_first_start = !is_embedded;
        let victim = if is_embedded { Role::Victim.into() } else { node };
        let mut crash = aimed(crash_of(drill.method, target)?, victim);
        (crash.follows, crash.directive) = (is_embedded, Some(Directive::When(when)));
        if !is_embedded {
            let timeline = Timeline::new(self.seed, vec![crash]).with_length(WARM_UP);
            return target.resumes_first_start.then_some(timeline);
        }
        let times = self
            .space
            .workloads
            .iter()
            .map(|workload| self.hunt.tally().command_time(workload.name));
        let deadline = round(WARM_UP / 2 + 2 * times.max().unwrap_or(0));
        let mut steps = vec![crash, step::wait(Some(Event::CrashPoint), deadline)];
        steps.extend(step::heals_of(&steps));
        Some(Timeline::new(self.seed, steps).with_length(2 * deadline))
    }
}
