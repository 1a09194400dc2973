//! Chooses a hunt's next drill. The activities take turns, and so do the methods of each.

use std::collections::BTreeSet;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rashomon_checker::internal::common::sort;
use rashomon_harness::internal::judge::fault_kinds::{KILL, POWER_LOSS};
use rashomon_harness::internal::workload::name::WorkloadName;

use super::activity::Activity;
use super::stage::{Load, Stage};
use super::{Drill, Method};
use crate::hunt::coverage::point_coverage::Anchor;
use crate::hunt::generate::{Generator, Settings, Timers};
use crate::hunt::search_space::drill_weight;
use crate::hunt::search_space::store_config::StoreConfig;
use crate::hunt::trial::Trial;

/// Share of the drills that use a cluster although their activity needs no peers.
const CLUSTER_SHARE: f64 = 0.1;
/// Share of the drills without power losses, so that a store which loses data in each is still tested.
const KILLS_ONLY_SHARE: f64 = 0.25;
/// Share of the drills with power losses that can also lose what the first start wrote.
const FIRST_START_TRACKING_SHARE: f64 = 0.35;
/// Share of the aimed drills of writes that interrupt the store's background work.
const BACKGROUND_SHARE: f64 = 0.25;
/// Share of the catch-ups with small thresholds, so that a node soon misses enough to need a snapshot.
const SNAPSHOT_SHARE: f64 = 0.7;
/// The weight of one admin action, and the limit on that of all together.
const ACTION_WEIGHT: f64 = 3.0;
const ALL_ACTIONS_WEIGHT: f64 = 12.0;
/// The range of the cost, in milliseconds, that is added to each activity's in order to break ties.
const COST_NOISE: std::ops::Range<f64> = 2_000.0..6_000.0;

impl Generator<'_> {
    /// Generates the drill that is most overdue, if the store allows any.
    pub(in crate::hunt) fn drill(&mut self) -> Option<Trial> {
        let mut activities = self.space.activities();
        activities.extend(self.hunt.crash_point_coverage().discovered_activities());
        self.in_turn(&activities).into_iter().find_map(|activity| self.drill_of(activity))
    }

    /// Orders `activities` by what their drills have cost for their weight, give or take.
    fn in_turn<'a>(&mut self, activities: &'a BTreeSet<Activity>) -> Vec<&'a Activity> {
        let actions =
            activities.iter().filter(|activity| matches!(activity, Activity::Admin(_))).count();
        let mut scored = Vec::new();
        for activity in activities {
            let weight = match activity {
                Activity::Writes => 8.0,
                // A cluster costs more than a single node.
                Activity::CatchUp(_) => 9.0,
                Activity::Recovery | Activity::LeaderChange | Activity::Command(_) => 3.0,
                Activity::Admin(_) => ACTION_WEIGHT.min(ALL_ACTIONS_WEIGHT / actions as f64),
                Activity::FirstStart | Activity::Stop => 0.7,
                _ => 1.5,
            };
            let cost = self.hunt.tally().drills.cost_of(activity) as f64;
            scored.push(((cost + self.rng.random_range(COST_NOISE)) / weight, activity));
        }
        sort::with(&mut scored, |one, other| one.0.total_cmp(&other.0));
        scored.into_iter().map(|(_, activity)| activity).collect()
    }

    /// Generates a drill of `activity`, with the method that is most overdue.
    fn drill_of(&mut self, activity: &Activity) -> Option<Trial> {
        let needs_snapshots =
            matches!(activity, Activity::CatchUp(_)) && self.rng.random_bool(SNAPSHOT_SHARE);
        let settings = if needs_snapshots { Settings::Small } else { Settings::Random };
        let mut stage = self.choose_stage(activity, settings)?;
        let drill = Drill::new(activity.clone(), self.choose_method(activity, &stage)?);
        let mut anchors = self.hunt.crash_point_coverage().anchors(activity, stage.setup.nodes);
        let is_race = drill.method == Method::Uninterrupted && !activity.needs_peers();
        let is_saturated = is_race && *activity == Activity::Writes
            || !activity.needs_peers() && self.rng.random_bool(if is_race { 0.5 } else { 0.15 });
        let mut load = if is_saturated { Load::Saturating } else { Load::Light };
        if *activity == Activity::Writes
            && drill.method.is_aimed()
            && self.rng.random_bool(BACKGROUND_SHARE)
        {
            stage = self.choose_stage(activity, Settings::Small)?;
            (anchors, load) = (Anchor::of_background_work(), Load::Saturating);
        }
        if stage.target.step(KILL).is_some() && self.rng.random_bool(KILLS_ONLY_SHARE) {
            stage.target.steps.retain(|step| step.verb() != POWER_LOSS);
        }
        let mut trial = self.trial_of(drill, stage, load, &anchors)?;
        trial.timeline.schedule.settings.tracks_first_start =
            trial.timeline.has_power_loss() && self.rng.random_bool(FIRST_START_TRACKING_SHARE);
        Some(trial)
    }

    /// Returns a store that has `activity`, with these `settings` if possible.
    fn choose_stage(&mut self, activity: &Activity, settings: Settings) -> Option<Stage> {
        let weight = |workload: &WorkloadName| {
            drill_weight(*workload)
                * u32::from(!activity.is_command() || workload.commands().is_some())
        };
        // A short hunt drills most activities only once, so that drill gets a workload that reveals most.
        let is_first = self.hunt.tally().drills.cost_of(activity) == 0;
        let least = if is_first { self.space.workloads.iter().map(weight).max()? } else { 0 };
        let chance =
            |workload: &WorkloadName| weight(workload) * u32::from(weight(workload) >= least);
        let workload = *self.space.workloads.choose_weighted(&mut self.rng, chance).ok()?;
        let has_peers = activity.needs_peers() || self.rng.random_bool(CLUSTER_SHARE);
        // Peers hide what one node loses, unless the activity is about them.
        let crashes_all_nodes =
            self.rng.random_bool(if activity.needs_peers() { 0.15 } else { 0.4 });
        // An action may need small thresholds, and one that concerns replication needs peers.
        [(has_peers, settings), (has_peers, Settings::Small), (true, Settings::Small)]
            .into_iter()
            .find_map(|(has_peers, settings)| {
                let base = self.choose_base(workload, has_peers)?;
                let (target, setup) = self.setup_of(&base, workload, settings, Timers::Fast);
                let has_action = activity
                    .admin_action()
                    .is_none_or(|action| target.admin_step(action).is_some());
                has_action.then(|| Stage {
                    target: target.for_workload(workload),
                    setup,
                    workload,
                    crashes_all_nodes,
                })
            })
    }

    /// Returns the store with fixed settings for a drill, at the smallest size that is enough.
    fn choose_base(&mut self, workload: WorkloadName, has_peers: bool) -> Option<StoreConfig> {
        let mut targets =
            Vec::from_iter(self.space.targets.iter().filter(|target| target.supports(workload)));
        // Three nodes are the fewest of which one can be away.
        let least = if has_peers { 3 } else { 1 };
        let sizes = targets.iter().map(|target| target.nodes);
        let size = sizes.min_by_key(|nodes| (*nodes < least, nodes.abs_diff(least)))?;
        targets.retain(|target| target.nodes == size);
        targets.choose_weighted(&mut self.rng, |target| target.weight).ok().copied().cloned()
    }

    /// Chooses the method that `activity` has had least for its weight, give or take.
    fn choose_method(&mut self, activity: &Activity, stage: &Stage) -> Option<Method> {
        let possible = Method::ALL.into_iter().filter(|method| stage.allows(activity, *method));
        let scored = possible.map(|method| {
            let runs = f64::from(self.hunt.tally().drills.runs_with(activity, method));
            ((runs + self.rng.random_range(0.3..0.9)) / method.weight(activity), method)
        });
        scored.min_by(|one, other| one.0.total_cmp(&other.0)).map(|(_, method)| method)
    }
}
