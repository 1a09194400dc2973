//! Chooses the settings and faults of a hunt's next run (a [`Trial`]), based on the results so far.

use std::collections::BTreeSet;

use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_nemesis::{CrashPoint, FaultKind};

use super::SEEDS_PER_HUNT;
use super::crash_point_runs::{self, CrashPointRun, LAG_PARTITION};
use super::patterns::{
    self, AT_ONCE, CATCH_UP, CRASH_POINTS, DAMAGE, NO_FAULTS, TIMED_PATTERNS, random_time_between,
};
use super::point_coverage::Kind;
use super::search_space::{Space, StoreConfig, workload_weights};
use super::state::Hunt;
use super::test_counts::{TestCounts, least_tried};
use super::trial::{FAULT_FREE_LENGTH, POWER_LOSS, Setup, Step, Timeline, Trial};
use crate::workload::WorkloadName;

/// ID of the random number stream used to generate runs. It differs from every
/// [`Stream`](crate::streams::Stream).
const RNG_STREAM_ID: u64 = 300;
/// Maximum number of attempts to generate a run that avoids reproducing a violation already found.
const GENERATION_ATTEMPTS_MAX: usize = 24;
/// Load levels, as (operations per second, clients). The last one saturates every store.
const LOADS: [(u32, u16); 3] = [(200, 10), (1_000, 10), (20_000, 24)];
/// Workloads with at least this selection weight are first run once without faults.
const FAULT_FREE_RUN_MIN_WEIGHT: u32 = 4;
/// Probability that a multi-node run includes a given disruptive admin action (one that is slow or
/// reduces redundancy).
const DISRUPTION_CHANCE: f64 = 0.3;
/// Indices, among the runs with faults at fixed times, of the two runs that cut power to all nodes.
/// The first uses the user's store settings, and the second the store's stress settings.
const POWER_LOSS_RUN_INDICES: [usize; 2] = [2, 4];
/// Maximum total duration of the runs with faults at crash points, as a multiple of the duration of
/// all other runs.
const CRASH_POINT_TIME_RATIO: f64 = 1.0;
/// The kinds of crash point, each with its relative weight for selection.
const POINT_KIND_WEIGHTS: [(Kind, u32); 6] = [
    (Kind::Calls, 8),
    (Kind::CommonFunctions, 5),
    (Kind::RareFunctions, 3),
    (Kind::Logs, 2),
    (Kind::Recovery, 5),
    (Kind::Startup, 1),
];

impl Hunt {
    /// Generates the settings and faults of the run for `seed`. Where possible, avoids the
    /// conditions that reproduce violations already found.
    pub fn trial(&self, space: &Space, seed: u64) -> Trial {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        rng.set_stream(RNG_STREAM_ID);
        let groups = self.violation_groups();
        let excluded =
            groups.iter().filter_map(|group| group.suspected_crash_point().cloned()).collect();
        let mut generator = TrialGenerator { space, hunt: self, excluded, seed, rng };
        // Alternate between runs with faults at fixed times and runs with faults at crash points.
        let kinds = 1 + u64::from(space.targets.iter().any(StoreConfig::supports_crash_points));
        let (turn, mut uses_crash_points) =
            ((seed % SEEDS_PER_HUNT / kinds) as usize, seed % SEEDS_PER_HUNT % kinds == 1);
        if !uses_crash_points && let Some(trial) = generator.power_loss_trial(turn) {
            return trial;
        }
        let index = turn - POWER_LOSS_RUN_INDICES.iter().filter(|it| **it < turn).count();
        let mut workload = space.rotation[index % space.rotation.len()];
        let is_first = !space.rotation.iter().take(index).any(|it| *it == workload);
        // Do not let slow crash point runs use up most of the time.
        let time = |at_crash_points: bool| -> f64 {
            let entries = self
                .entries()
                .filter(|it| (it.note.trial.pattern == CRASH_POINTS) == at_crash_points);
            entries.map(|it| it.record.seconds).sum()
        };
        if uses_crash_points && turn > 3 && time(true) > CRASH_POINT_TIME_RATIO * time(false) {
            uses_crash_points = false;
            workload = *space.rotation.choose(&mut generator.rng).expect("there are workloads");
        }
        // Most runs avoid the faults and settings that triggered a known violation. That trigger is
        // only a guess, so one run in ten does not avoid it.
        let attempts = if generator.rng.random_bool(0.1) { 0 } else { GENERATION_ATTEMPTS_MAX };
        let mut attempt = 0;
        loop {
            // The least-tested fault pattern may be the one that reproduces a known violation. So
            // after a few rejected candidates, choose the pattern at random.
            let ignores_history =
                !groups.is_empty() && attempts == 0 || attempt >= GENERATION_ATTEMPTS_MAX / 6;
            let trial = match uses_crash_points {
                true => generator.crash_point_trial(turn),
                false => generator.timed_fault_trial(workload, is_first, attempt, ignores_history),
            };
            let nearby: usize =
                groups.iter().map(|group| group.count_runs_similar_to(&trial)).sum();
            let is_known = self.repeats_known_violation(&trial, &space.targets[0].store);
            // Nearly every run with crash points kills nodes, which a known issue may rule out.
            uses_crash_points &= !is_known || attempt < GENERATION_ATTEMPTS_MAX / 3;
            let is_avoided = groups.iter().any(|group| group.is_likely_reproduced_by(&trial))
                || is_known
                || generator.rng.random_range(0..=nearby * nearby) > 0;
            if !is_avoided || attempt >= attempts {
                return trial;
            }
            attempt += 1;
            if attempt >= GENERATION_ATTEMPTS_MAX / 3 {
                workload = *space.rotation.choose(&mut generator.rng).expect("there are workloads");
            }
        }
    }
}

struct TrialGenerator<'a> {
    space: &'a Space,
    hunt: &'a Hunt,
    /// Crash points at which a violation was already found.
    excluded: BTreeSet<CrashPoint>,
    seed: u64,
    rng: ChaCha8Rng,
}

impl<'a> TrialGenerator<'a> {
    /// Generates a run with faults at fixed times. As an exception, the first run of a heavily
    /// weighted workload has no faults and uses the store's stress settings. If `ignores_history`
    /// is set, the fault pattern is chosen independently of earlier runs.
    fn timed_fault_trial(
        &mut self,
        workload: WorkloadName,
        is_first: bool,
        attempt: usize,
        ignores_history: bool,
    ) -> Trial {
        let is_first = is_first && attempt == 0;
        let level = self
            .config_with_untested_isolation_level(workload)
            .filter(|_| attempt == 0 && !is_first);
        let is_fault_free = is_first && workload_weights(workload).0 >= FAULT_FREE_RUN_MIN_WEIGHT
            || level.is_some();
        let tried = if ignores_history {
            TestCounts::default()
        } else {
            TestCounts::of(self.hunt, workload)
        };
        let mut target = level.unwrap_or_else(|| {
            self.choose_store_config(workload, is_fault_free, |target| target.weight)
        });
        let rng = &mut self.rng;
        let fits = |it: &&patterns::FaultPattern| {
            (it.fits)(target) && (!is_fault_free || it.name == NO_FAULTS)
        };
        let patterns: Vec<_> = TIMED_PATTERNS.iter().filter(fits).collect();
        // A single node supports few fault kinds, and most of its bugs are races between clients.
        let weight = |it: &patterns::FaultPattern| match it.name == NO_FAULTS && target.nodes == 1 {
            true => 4 * it.weight,
            false => it.weight,
        };
        let pattern = match ignores_history {
            true => patterns.choose_weighted(rng, |it| weight(it)).ok().copied(),
            false => tried.least_tried(patterns, |it| (it.name, weight(it)), rng),
        };
        let pattern = pattern.expect("the `no faults` pattern fits every target");
        if pattern.name == CATCH_UP && !target.truncates_logs() {
            let is_suitable = |it: &&StoreConfig| {
                it.nodes == target.nodes && it.truncates_logs() && it.supports(workload)
            };
            // The store must truncate its log, so that a lagging node needs a snapshot. Use the
            // first configuration that does, which changes the fewest other settings.
            target = self.space.targets.iter().find(is_suitable).unwrap_or(target);
        }
        let mut steps = (pattern.steps)(target, &tried, rng);
        for action in random_subset(&target.admin_actions, is_fault_free, rng) {
            let node =
                if rng.random_bool(0.5) { patterns::leader_selector(target) } else { "random 1" };
            let (min, max) =
                if !is_fault_free && rng.random_bool(0.4) { (150, 500) } else { (1_000, 3_000) };
            let period = random_time_between(min, max, rng);
            steps.push(
                Step::new(period, format!("admin {action} on {node}"), None).repeated(period),
            );
        }
        // A disruptive admin action reduces redundancy, so combining it with file damage could lose
        // the quorum.
        if !is_fault_free && pattern.name != DAMAGE && pattern.name != CATCH_UP {
            for action in random_disruptive_actions(target, rng) {
                steps.push(patterns::disruptive_action_step(target, action, rng));
            }
        }
        let loads = match pattern.name {
            NO_FAULTS => [0, 0, 1],
            // Avoid the highest load level, because log compaction is too slow under it.
            CATCH_UP if target.can_compact_log() => [1, 2, 0],
            CATCH_UP => [0, 2, 1],
            _ => [3, 4, 3],
        };
        let setup = self.choose_load_and_clients(target, workload, loads);
        let mut timeline = Timeline::new(self.seed, steps);
        if pattern.name == NO_FAULTS {
            // Run for longer if the cluster is slow to start.
            let length =
                (2 * target.uncapped_election_time).clamp(FAULT_FREE_LENGTH, 2 * FAULT_FREE_LENGTH);
            timeline =
                timeline.with_length(if is_first { length } else { length + FAULT_FREE_LENGTH });
        }
        Trial { setup, pattern: pattern.name.to_owned(), timeline }
    }

    /// Returns a store configuration whose isolation level has not been tested yet. Returns `None`
    /// unless `workload` is `list-append`.
    fn config_with_untested_isolation_level(
        &self,
        workload: WorkloadName,
    ) -> Option<&'a StoreConfig> {
        let (targets, level) =
            (&self.space.targets, |it: &StoreConfig| it.profile.guarantees.isolation);
        let is_tested = |store: &String| {
            let mut setups = self.hunt.entries().map(|it| &it.note.trial.setup);
            setups.any(|it| it.store == *store && it.workload == workload.name)
        };
        targets.iter().filter(|_| workload.name == "list-append").find(|it| {
            let is_different_level =
                targets.iter().all(|own| own.store != targets[0].store || level(own) != level(it));
            is_different_level && it.supports(workload) && !is_tested(&it.store)
        })
    }

    /// Generates the basic durability test, a power loss on all nodes, if `turn` is one of
    /// [`POWER_LOSS_RUN_INDICES`]. Every hunt includes this test.
    fn power_loss_trial(&mut self, turn: usize) -> Option<Trial> {
        let uses_user_settings = POWER_LOSS_RUN_INDICES.iter().position(|it| *it == turn)? == 0;
        let space = self.space;
        let workload = *space
            .workloads
            .iter()
            .max_by_key(|it| (it.name == "set", workload_weights(**it).1))?;
        let store =
            &if uses_user_settings { space.targets.first() } else { space.targets.last() }?.store;
        // On a single node, no replica can mask a lost write.
        let weight = |it: &StoreConfig| {
            u32::from(it.store == *store && (uses_user_settings || it.nodes == 1))
        };
        let target = self.choose_store_config(workload, true, weight);
        let steps = target
            .can_lose_power()
            .then(|| patterns::crash_all_nodes(POWER_LOSS, target, &mut self.rng))?;
        let (setup, timeline) = (
            self.choose_load_and_clients(target, workload, [0, 1, 0]),
            Timeline::new(self.seed, steps),
        );
        Some(Trial { setup, pattern: AT_ONCE.to_owned(), timeline })
    }

    /// Generates a run with faults at crash points. `turn` counts these runs from 0.
    ///
    /// The first three runs find out which settings are needed to reach each crash point: they use
    /// the store's stress settings, the user's settings, and a single node. The fourth run crashes
    /// a single node while it recovers.
    fn crash_point_trial(&mut self, turn: usize) -> Trial {
        if turn > 3
            && let Some(trial) = self.first_start_crash_trial()
        {
            return trial;
        }
        let (space, points, excluded, rng) =
            (self.space, self.hunt.crash_point_coverage(), &self.excluded, &mut self.rng);
        let has_candidates = |(kind, _): &(Kind, u32)| {
            points.preconditions_of_least_tried_point(*kind, excluded, rng).is_some()
        };
        let kinds: Vec<_> = POINT_KIND_WEIGHTS.into_iter().filter(has_candidates).collect();
        let timelines = || self.hunt.entries().map(|it| &it.note.trial.timeline);
        let runs = |kind: Kind| timelines().filter(|it| it.kind == Some(kind)).count() as f64;
        let kind = least_tried(kinds, rng, |(kind, weight)| (runs(*kind), *weight));
        let kind = kind.map_or(Kind::Calls, |it| it.0);
        let kind = match turn {
            2 => Kind::Calls,
            3 => Kind::Recovery,
            _ => kind,
        };
        // Some runs recreate the conditions under which the least-tried crash point was reached.
        // The other runs look for new crash points.
        let is_rare = matches!(kind, Kind::RareFunctions | Kind::Logs);
        let targets_least_tried = turn > 3 && (is_rare || rng.random_bool(0.4));
        let needs = targets_least_tried
            .then(|| points.preconditions_of_least_tried_point(kind, excluded, rng))
            .flatten();
        // All runs that reached a crash point may have used the same workload or store settings by
        // chance. So reuse that workload and those settings only sometimes.
        let needed_workload =
            needs.and_then(|it| it.workload.as_ref()).filter(|_| rng.random_bool(0.4));
        let needed_store = needs.and_then(|it| it.store.as_ref()).filter(|_| rng.random_bool(0.6));
        let weight = |it: &WorkloadName| match needed_workload {
            Some(needed) => u32::from(needed == it.name),
            None => workload_weights(*it).1,
        };
        let workload = *space.workloads.choose_weighted(rng, weight).unwrap_or(&space.workloads[0]);
        let (has_peers, own) = (needs.is_some_and(|it| it.has_peers), &space.targets[0].store);
        let needed_store = needed_store.or((turn == 1).then_some(own));
        let weight = |it: &StoreConfig| match it.nodes {
            _ if !it.supports_crash_points()
                || needed_store.is_some_and(|store| *store != it.store) =>
            {
                0
            }
            1 if has_peers => 0,
            2.. if turn == 2 || turn == 3 => 0,
            // Prefer a single node for crashes during recovery: no replica can mask data loss, and
            // a restart needs no election.
            1 if turn > 1 && kind.fires_during_restart() => 60 * it.weight,
            1 if turn > 1 => (it.uncapped_election_time / 500).clamp(10, 20) as u32 * it.weight,
            3 => 2 * it.weight,
            _ => it.weight,
        };
        let target = self.choose_store_config(workload, turn <= 1, weight);
        // Prefer the lower load levels, because nodes recover slowly under full load.
        let setup = self.choose_load_and_clients(target, workload, [6, 3, 1]);
        let (possible, rng) = (possible_background_actions(target), &mut self.rng);
        let mut background = random_subset(&possible, turn == 0 || turn == 2, rng);
        background
            .extend(random_disruptive_actions(target, rng).iter().map(|it| format!("admin {it}")));
        background.extend(needs.iter().flat_map(|it| it.background.iter().cloned()));
        let is_disruptive = |it: &str| {
            target.disruptive_actions.iter().any(|action| it.strip_prefix("admin ") == Some(action))
        };
        background.retain(|it| turn != 1 && (possible.contains(it) || is_disruptive(it)));
        let run = CrashPointRun { target, setup: &setup, background, kind, seed: self.seed };
        let mut timeline = run.generate_timeline(points, &self.excluded, rng);
        timeline.lists_points |= turn < 4;
        Trial { setup, pattern: CRASH_POINTS.to_owned(), timeline }
    }

    /// Occasionally generates a run that crashes a node while it is starting for the first time.
    fn first_start_crash_trial(&mut self) -> Option<Trial> {
        let rng = &mut self.rng;
        let (point, known) = self
            .hunt
            .crash_point_coverage()
            .least_tried_disk_call_at_first_start(&self.excluded, rng)?;
        let matches_setup = |it: &&StoreConfig| it.store == known.store && it.nodes == known.nodes;
        let target = self.space.targets.iter().find(matches_setup)?;
        // Use the first supported workload, which is the simplest.
        let workload = *self.space.workloads.iter().find(|it| target.supports(**it))?;
        (target.resumes_first_start && rng.random_bool(0.08)).then(|| Trial {
            setup: Setup {
                workload: workload.to_string(),
                rate: LOADS[0].0,
                concurrency: LOADS[0].1,
                ..known.clone()
            },
            pattern: CRASH_POINTS.to_owned(),
            timeline: crash_point_runs::first_start_crash_timeline(target, point, self.seed, rng),
        })
    }

    /// Chooses a random store configuration that supports `workload`, weighted by `weight`. If
    /// `is_usual` is set, returns the eligible configuration with the default cluster size and the
    /// most stress settings instead.
    fn choose_store_config(
        &mut self,
        workload: WorkloadName,
        is_usual: bool,
        weight: impl Fn(&StoreConfig) -> u32,
    ) -> &'a StoreConfig {
        let targets: Vec<&StoreConfig> =
            self.space.targets.iter().filter(|it| it.supports(workload)).collect();
        let usual = targets.iter().filter(|it| weight(it) > 0).max_by_key(|it| it.weight);
        let chosen = targets.choose_weighted(&mut self.rng, |it| weight(it)).ok();
        usual.filter(|_| is_usual).or(chosen).unwrap_or(&targets[0])
    }

    /// Returns the cluster and client settings of a run. Its load is chosen from [`LOADS`]
    /// according to `weights`.
    fn choose_load_and_clients(
        &mut self,
        target: &StoreConfig,
        workload: WorkloadName,
        weights: [u32; 3],
    ) -> Setup {
        let rng = &mut self.rng;
        let load = [0, 1, 2].choose_weighted(rng, |it| weights[*it]).expect("a load has weight");
        let (rate, clients) = LOADS[*load];
        let clients = clients * [1, 2, 2, 3][rng.random_range(0..4)] / 2;
        Setup {
            store: target.store.clone(),
            workload: workload.to_string(),
            nodes: target.nodes,
            concurrency: if target.has_client_processes { clients.min(10) } else { clients },
            rate,
            roam: target.nodes > 1 && rng.random_bool(0.4),
        }
    }
}

/// Returns the admin actions and faults that can repeat in the background while a run of `target`
/// injects faults at crash points.
fn possible_background_actions(target: &StoreConfig) -> Vec<String> {
    let lag = (target.nodes >= 3 && target.supports_fault(FaultKind::Partition))
        .then(|| LAG_PARTITION.to_owned());
    target.admin_actions.iter().map(|action| format!("admin {action}")).chain(lag).collect()
}

/// Picks a random subset of the disruptive admin actions. They all affect replication, so a single
/// node gets none.
fn random_disruptive_actions<'a>(target: &'a StoreConfig, rng: &mut ChaCha8Rng) -> Vec<&'a String> {
    let is_taken = |_: &&String| target.nodes > 1 && rng.random_bool(DISRUPTION_CHANCE);
    target.disruptive_actions.iter().filter(is_taken).collect()
}

/// Picks all, some or none of the `actions`. Running all of them every time could hide bugs,
/// because one action can mask the effect of another.
fn random_subset(actions: &[String], takes_all: bool, rng: &mut ChaCha8Rng) -> BTreeSet<String> {
    let share = if takes_all { 1.0 } else { [0.0, 0.4, 0.4, 1.0][rng.random_range(0..4)] };
    actions.iter().filter(|_| rng.random_bool(share)).cloned().collect()
}
