//! Generates the trial for a seed, based on the hunt's results so far.

use std::collections::BTreeSet;

use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_nemesis::{CrashPoint, FaultKind};

use super::SEEDS_PER_HUNT;
use super::aimed::{self, CrashPointRun, LAG};
use super::patterns::{self, AT_ONCE, CATCH_UP, CRASH_POINTS, DAMAGE, NO_FAULTS, TIMED, between};
use super::points::Kind;
use super::space::{Space, Target, weights};
use super::state::Hunt;
use super::trial::{FAULT_FREE_LENGTH, POWER_LOSS, Setup, Step, Timeline, Trial};
use super::tried::{TestCounts, least_tried};
use crate::workload::WorkloadName;

/// ID of the random stream, distinct from every [`Stream`](crate::streams::Stream).
const STREAM: u64 = 300;
/// Maximum number of attempts to generate a trial that does not trigger a known finding.
const ATTEMPTS: usize = 24;
/// Load levels, as (operations per second, clients). The last one saturates every store.
const LOADS: [(u32, u16); 3] = [(200, 10), (1_000, 10), (20_000, 24)];
/// A workload with at least this weight gets a first run without faults.
const MAIN_WEIGHT: u32 = 4;
/// Probability that a multi-node run includes a given disruptive action.
const DISRUPTION_CHANCE: f64 = 0.3;
/// Indices of the timed runs that cut power to all nodes: one with the user's settings and one with
/// the last stress variant.
const PROBES: [usize; 2] = [2, 4];
/// Maximum total time of crash point runs, as a multiple of the time of all other runs.
const AIMED_RATIO: f64 = 1.0;
/// The kinds of crash point, each with its weight.
const KINDS: [(Kind, u32); 6] = [
    (Kind::Calls, 8),
    (Kind::CommonFunctions, 5),
    (Kind::RareFunctions, 3),
    (Kind::Logs, 2),
    (Kind::Recovery, 5),
    (Kind::Startup, 1),
];

impl Hunt {
    /// Generates the trial for `seed`, avoiding the triggers of known findings where possible.
    pub fn trial(&self, space: &Space, seed: u64) -> Trial {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        rng.set_stream(STREAM);
        let groups = self.groups();
        let excluded = groups.iter().filter_map(|group| group.point().cloned()).collect();
        let mut generator = Generator { space, hunt: self, excluded, seed, rng };
        // Alternate between runs with timed faults and runs with faults at crash points.
        let kinds = 1 + u64::from(space.targets.iter().any(Target::supports_crash_points));
        let (turn, mut aims) =
            ((seed % SEEDS_PER_HUNT / kinds) as usize, seed % SEEDS_PER_HUNT % kinds == 1);
        if !aims && let Some(trial) = generator.durability_probe(turn) {
            return trial;
        }
        let index = turn - PROBES.iter().filter(|it| **it < turn).count();
        let mut workload = space.rotation[index % space.rotation.len()];
        let is_first = !space.rotation.iter().take(index).any(|it| *it == workload);
        // Do not let slow crash point runs use up most of the time.
        let time = |is_aimed: bool| -> f64 {
            let entries =
                self.entries().filter(|it| (it.note.trial.pattern == CRASH_POINTS) == is_aimed);
            entries.map(|it| it.record.seconds).sum()
        };
        if aims && turn > 3 && time(true) > AIMED_RATIO * time(false) {
            aims = false;
            workload = *space.rotation.choose(&mut generator.rng).expect("there are workloads");
        }
        // Triggers are only guesses, so a few runs ignore them.
        let attempts = if generator.rng.random_bool(0.1) { 0 } else { ATTEMPTS };
        let mut attempt = 0;
        loop {
            // The least-tried choices may be exactly the ones that trigger a known finding.
            let ignores_history = !groups.is_empty() && attempts == 0 || attempt >= ATTEMPTS / 6;
            let trial = match aims {
                true => generator.aimed(turn),
                false => generator.timed(workload, is_first, attempt, ignores_history),
            };
            let nearby: usize = groups.iter().map(|group| group.similar_runs(&trial)).sum();
            let is_avoided = groups.iter().any(|group| group.is_triggered_by(&trial))
                || self.repeats_documented_violation(&trial)
                || generator.rng.random_range(0..=nearby * nearby) > 0;
            if !is_avoided || attempt >= attempts {
                return trial;
            }
            attempt += 1;
            if attempt >= ATTEMPTS / 3 {
                workload = *space.rotation.choose(&mut generator.rng).expect("there are workloads");
            }
        }
    }
}

struct Generator<'a> {
    space: &'a Space,
    hunt: &'a Hunt,
    /// The crash points of known findings.
    excluded: BTreeSet<CrashPoint>,
    seed: u64,
    rng: ChaCha8Rng,
}

impl<'a> Generator<'a> {
    /// Generates a trial with faults at fixed times. The first trial of a main workload has all
    /// stress settings and no faults. If `ignores_history`, the pattern is chosen independently of
    /// earlier runs.
    fn timed(
        &mut self,
        workload: WorkloadName,
        is_first: bool,
        attempt: usize,
        ignores_history: bool,
    ) -> Trial {
        let is_first = is_first && attempt == 0;
        let level = self.untested_level(workload).filter(|_| attempt == 0 && !is_first);
        let is_fault_free = is_first && weights(workload).0 >= MAIN_WEIGHT || level.is_some();
        let tried = if ignores_history {
            TestCounts::default()
        } else {
            TestCounts::of(self.hunt, workload)
        };
        let mut target =
            level.unwrap_or_else(|| self.target(workload, is_fault_free, |target| target.weight));
        let rng = &mut self.rng;
        let fits =
            |it: &&patterns::Pattern| (it.fits)(target) && (!is_fault_free || it.name == NO_FAULTS);
        let patterns: Vec<_> = TIMED.iter().filter(fits).collect();
        // A single node supports few fault kinds, and most of its bugs are races between clients.
        let weight = |it: &patterns::Pattern| match it.name == NO_FAULTS && target.nodes == 1 {
            true => 4 * it.weight,
            false => it.weight,
        };
        let pattern = match ignores_history {
            true => patterns.choose_weighted(rng, |it| weight(it)).ok().copied(),
            false => tried.least(patterns, |it| (it.name, weight(it)), rng),
        };
        let pattern = pattern.expect("the `no faults` pattern fits every target");
        if pattern.name == CATCH_UP && !target.truncates_logs() {
            let is_suitable = |it: &&Target| {
                it.nodes == target.nodes && it.truncates_logs() && it.supports(workload)
            };
            // The first match has the fewest other settings.
            target = self.space.targets.iter().find(is_suitable).unwrap_or(target);
        }
        let mut steps = (pattern.steps)(target, &tried, rng);
        for action in random_subset(&target.admin_actions, is_fault_free, rng) {
            let node = if rng.random_bool(0.5) { patterns::leader(target) } else { "random 1" };
            let (min, max) =
                if !is_fault_free && rng.random_bool(0.4) { (150, 500) } else { (1_000, 3_000) };
            let period = between(min, max, rng);
            steps.push(
                Step::new(period, format!("admin {action} on {node}"), None).repeated(period),
            );
        }
        // A disruptive action reduces redundancy, so file damage could then cost the quorum.
        if !is_fault_free && pattern.name != DAMAGE && pattern.name != CATCH_UP {
            for action in disruptions(target, rng) {
                steps.push(patterns::disruption(target, action, rng));
            }
        }
        let loads = match pattern.name {
            NO_FAULTS => [0, 0, 1],
            // Under full load, the action that fills the log is too slow.
            CATCH_UP if target.can_compact_log() => [1, 2, 0],
            CATCH_UP => [0, 2, 1],
            _ => [3, 4, 3],
        };
        let setup = self.setup(target, workload, loads);
        let mut timeline = Timeline::new(self.seed, steps);
        if pattern.name == NO_FAULTS {
            // Run for longer if the cluster is slow to start.
            let length = (2 * target.pace).clamp(FAULT_FREE_LENGTH, 2 * FAULT_FREE_LENGTH);
            timeline =
                timeline.with_length(if is_first { length } else { length + FAULT_FREE_LENGTH });
        }
        Trial { setup, pattern: pattern.name.to_owned(), timeline }
    }

    /// Returns a target whose isolation level has not been tested yet. Only the `list-append`
    /// workload is used for this.
    fn untested_level(&self, workload: WorkloadName) -> Option<&'a Target> {
        let (targets, level) = (&self.space.targets, |it: &Target| it.profile.guarantees.isolation);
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
    /// [`PROBES`]. Every hunt includes it.
    fn durability_probe(&mut self, turn: usize) -> Option<Trial> {
        let uses_user_settings = PROBES.iter().position(|it| *it == turn)? == 0;
        let space = self.space;
        let workload =
            *space.workloads.iter().max_by_key(|it| (it.name == "set", weights(**it).1))?;
        let store =
            &if uses_user_settings { space.targets.first() } else { space.targets.last() }?.store;
        // On a single node, no replica can mask a lost write.
        let weight =
            |it: &Target| u32::from(it.store == *store && (uses_user_settings || it.nodes == 1));
        let target = self.target(workload, true, weight);
        let steps = target
            .can_lose_power()
            .then(|| patterns::all_at_once(POWER_LOSS, target, &mut self.rng))?;
        let (setup, timeline) =
            (self.setup(target, workload, [0, 1, 0]), Timeline::new(self.seed, steps));
        Some(Trial { setup, pattern: AT_ONCE.to_owned(), timeline })
    }

    /// Generates a trial with faults at crash points. The first trial has all stress settings, the
    /// second none, and the third a single node; together they show the conditions under which each
    /// point is reached. The fourth crashes a single node during recovery.
    fn aimed(&mut self, turn: usize) -> Trial {
        if turn > 3
            && let Some(trial) = self.first_start()
        {
            return trial;
        }
        let (space, points, excluded, rng) =
            (self.space, self.hunt.points(), &self.excluded, &mut self.rng);
        let has_candidates =
            |(kind, _): &(Kind, u32)| points.least_tried(*kind, excluded, rng).is_some();
        let kinds: Vec<_> = KINDS.into_iter().filter(has_candidates).collect();
        let timelines = || self.hunt.entries().map(|it| &it.note.trial.timeline);
        let runs = |kind: Kind| timelines().filter(|it| it.kind == Some(kind)).count() as f64;
        let kind = least_tried(kinds, rng, |(kind, weight)| (runs(*kind), *weight));
        let kind = kind.map_or(Kind::Calls, |it| it.0);
        let kind = match turn {
            2 => Kind::Calls,
            3 => Kind::Recovery,
            _ => kind,
        };
        // Some runs recreate the conditions of the least-tried point. The others explore for new
        // points.
        let is_rare = matches!(kind, Kind::RareFunctions | Kind::Logs);
        let targets_least_tried = turn > 3 && (is_rare || rng.random_bool(0.4));
        let needs = targets_least_tried.then(|| points.least_tried(kind, excluded, rng)).flatten();
        // Runs often share a workload or settings by coincidence, so apply these conditions only
        // sometimes.
        let needed_workload =
            needs.and_then(|it| it.workload.as_ref()).filter(|_| rng.random_bool(0.4));
        let needed_store = needs.and_then(|it| it.store.as_ref()).filter(|_| rng.random_bool(0.6));
        let weight = |it: &WorkloadName| match needed_workload {
            Some(needed) => u32::from(needed == it.name),
            None => weights(*it).1,
        };
        let workload = *space.workloads.choose_weighted(rng, weight).unwrap_or(&space.workloads[0]);
        let (has_peers, own) = (needs.is_some_and(|it| it.has_peers), &space.targets[0].store);
        let needed_store = needed_store.or((turn == 1).then_some(own));
        let weight = |it: &Target| match it.nodes {
            _ if !it.supports_crash_points()
                || needed_store.is_some_and(|store| *store != it.store) =>
            {
                0
            }
            1 if has_peers => 0,
            2.. if turn == 2 || turn == 3 => 0,
            // A single node has no replica to mask data loss, and restarts without an election.
            1 if turn > 1 && kind.follows_restarts() => 60 * it.weight,
            1 if turn > 1 => (it.pace / 500).clamp(10, 20) as u32 * it.weight,
            3 => 2 * it.weight,
            _ => it.weight,
        };
        let target = self.target(workload, turn <= 1, weight);
        // Under full load, nodes are slow to recover.
        let setup = self.setup(target, workload, [6, 3, 1]);
        let (possible, rng) = (background_steps(target), &mut self.rng);
        let mut background = random_subset(&possible, turn == 0 || turn == 2, rng);
        background.extend(disruptions(target, rng).iter().map(|it| format!("admin {it}")));
        background.extend(needs.iter().flat_map(|it| it.background.iter().cloned()));
        let is_disruptive = |it: &str| {
            target.disruptive_actions.iter().any(|action| it.strip_prefix("admin ") == Some(action))
        };
        background.retain(|it| turn != 1 && (possible.contains(it) || is_disruptive(it)));
        let aimed = CrashPointRun { target, setup: &setup, background, kind, seed: self.seed };
        let mut timeline = aimed.timeline(points, &self.excluded, rng);
        timeline.lists_points |= turn < 4;
        Trial { setup, pattern: CRASH_POINTS.to_owned(), timeline }
    }

    /// Occasionally generates a trial that crashes a node during its first start.
    fn first_start(&mut self) -> Option<Trial> {
        let rng = &mut self.rng;
        let (point, known) = self.hunt.points().first_start(&self.excluded, rng)?;
        let matches_setup = |it: &&Target| it.store == known.store && it.nodes == known.nodes;
        let target = self.space.targets.iter().find(matches_setup)?;
        // The first workload is the simplest.
        let workload = *self.space.workloads.iter().find(|it| target.supports(**it))?;
        (target.resumes_first_start && rng.random_bool(0.08)).then(|| Trial {
            setup: Setup {
                workload: workload.to_string(),
                rate: LOADS[0].0,
                concurrency: LOADS[0].1,
                ..known.clone()
            },
            pattern: CRASH_POINTS.to_owned(),
            timeline: aimed::first_start(target, point, self.seed, rng),
        })
    }

    /// Chooses a random target that supports `workload`, weighted by `weight`. If `is_usual`, takes
    /// the last eligible target of the default cluster size, which has the most stress settings.
    fn target(
        &mut self,
        workload: WorkloadName,
        is_usual: bool,
        weight: impl Fn(&Target) -> u32,
    ) -> &'a Target {
        let targets: Vec<&Target> =
            self.space.targets.iter().filter(|it| it.supports(workload)).collect();
        let usual = targets.iter().filter(|it| weight(it) > 0).max_by_key(|it| it.weight);
        let chosen = targets.choose_weighted(&mut self.rng, |it| weight(it)).ok();
        usual.filter(|_| is_usual).or(chosen).unwrap_or(&targets[0])
    }

    /// Returns a setup with a load from [`LOADS`], chosen according to `weights`.
    fn setup(&mut self, target: &Target, workload: WorkloadName, weights: [u32; 3]) -> Setup {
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

/// Returns the background steps available to a crash point run of `target`.
fn background_steps(target: &Target) -> Vec<String> {
    let lag = (target.nodes >= 3 && target.can(FaultKind::Partition)).then(|| LAG.to_owned());
    target.admin_actions.iter().map(|action| format!("admin {action}")).chain(lag).collect()
}

/// Picks a random subset of the disruptive actions. They all affect replication, so a single node
/// gets none.
fn disruptions<'a>(target: &'a Target, rng: &mut ChaCha8Rng) -> Vec<&'a String> {
    let is_taken = |_: &&String| target.nodes > 1 && rng.random_bool(DISRUPTION_CHANCE);
    target.disruptive_actions.iter().filter(is_taken).collect()
}

/// Picks all, some or none of `actions`, because one action can mask the effect of another.
fn random_subset(actions: &[String], takes_all: bool, rng: &mut ChaCha8Rng) -> BTreeSet<String> {
    let share = if takes_all { 1.0 } else { [0.0, 0.4, 0.4, 1.0][rng.random_range(0..4)] };
    actions.iter().filter(|_| rng.random_bool(share)).cloned().collect()
}
