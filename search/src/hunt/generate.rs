//! Chooses whether a hunt's next run (a [`Trial`]) is a [drill](super::drill) or a
//! [walk](super::walk), its settings, and the kinds of fault that a walk may use.
//!
//! Each run enables only some settings and faults, because one can mask the effect of another
//! (Groce et al., "Swarm Testing", ISSTA 2012). Numbers come from wide logarithmic ranges.

use std::collections::BTreeSet;

use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_harness::internal::judge::fault_kinds::{KILL, POWER_LOSS};
use rashomon_harness::internal::planning::upgrade::UPGRADE;
use rashomon_harness::internal::system::variation::{Variation, log_uniform};
use rashomon_harness::internal::workload::commands::Commands;
use rashomon_harness::internal::workload::name::WorkloadName;
use rashomon_harness::plan::Plan;
use rashomon_nemesis::internal::language::fault::Fault;
use rashomon_nemesis::internal::language::fault::crash_point::CrashPoint;
use rashomon_nemesis::internal::language::schedule::step::Step;
use rashomon_nemesis::internal::language::schedule::step::StepKind;

use super::drill::FIRST_DRILLS;
use super::search_space::store_config::StoreConfig;
use super::search_space::{Space, workload_weight};
use super::state::Hunt;
use super::timeline::Timeline;
use super::timeline::step::StepExt;
use super::trial::{Setup, Trial};
use super::walk::aimed::AimedFaults;
use super::walk::{self, Walk};

pub(super) const NO_FAULTS: &str = "no faults";
pub(super) const RANDOM_WALK: &str = "random walk";
pub(super) const DRILL: &str = "drill";

/// ID of the random number stream used to generate runs. It differs from every
/// [`Stream`](rashomon_harness::internal::streams::Stream).
const RNG_STREAM_ID: u64 = 300;
/// Maximum number of attempts to generate a run that avoids reproducing a violation already found.
const GENERATION_ATTEMPTS_MAX: usize = 24;
/// Share of the runs that may repeat a violation that always recurs, whose cause is only a guess.
const REPEATING_SHARE: f64 = 0.1;
/// Number of latest runs from which the rate of a violation is estimated.
const RATE_WINDOW: usize = 200;
/// Share of the cost of all runs that goes to drills: with clusters, and with only single nodes. Without peers,
/// few bugs depend on anything but the moment of a crash.
const DRILL_SHARE: f64 = 0.6;
const SINGLE_NODE_DRILL_SHARE: f64 = 0.75;
/// Share of the walks of a real cluster that have [aimed faults](walk::aimed) instead.
const AIMED_SHARE: f64 = 0.2;
/// Number of its variable settings that a run of a real store changes on average, at least.
const CHANGED_SETTINGS_MIN: f64 = 1.5;
/// The limit on the share that this amounts to, so that the defaults are tested too.
const CHANGED_SHARE_MAX: f64 = 0.75;
/// Share of the runs that set all thresholds near their minimum together.
const SMALL_THRESHOLDS_SHARE: f64 = 1.0 / 3.0;
/// The range of the number of commands that start per second.
const COMMAND_RATES: (u64, u64) = (20, 200);
/// Maximum number of a template's drivers that run at a time.
const COMMAND_CONCURRENCY_MAX: u64 = 8;
/// The shortest client timeout that a run accepts, in milliseconds.
const TIMEOUT_MIN: u64 = 100;
/// Lower and upper limit on a run's length, in milliseconds.
const LENGTH_RANGE: (u64, u64) = (1_000, 45_000);
/// The upper limit rises to twice the time for starting and checking, up to this length.
const SLOW_STORE_LENGTH_MAX: u64 = 120_000;
/// A short run's workload lasts at least this many times as long as the rest of the run.
const LENGTH_PER_OVERHEAD: u64 = 3;
/// A run has time for at least this many executions of a command, one after the other.
const LENGTH_PER_COMMAND: u64 = 6;
/// The length above which a workload need only last as long as the rest of the run, in milliseconds.
/// Otherwise a hunt of a slow store would make too few runs to try its workloads and settings.
const LONG_ENOUGH: u64 = 5_000;
/// The highest rate, in operations per second.
const RATE_MAX: u64 = 10_000;
/// Share of the runs with faults whose clients saturate the store. Only then do their requests
/// race, but every restart and election is slower.
const SATURATED_SHARE: f64 = 0.3;
/// A rate of this many times the best throughput so far saturates the store.
const RATE_PER_THROUGHPUT: u64 = 3;
/// The ratio of that rate to the lowest one.
const RATE_SPREAD: u64 = 25;
/// A run gets one more of the least-tested kinds of fault for this much of its length, in milliseconds.
const LENGTH_PER_KIND: u64 = 4_000;
/// The assumed time for starting and checking a traced cluster, until one has run.
const TRACED_OVERHEAD: u64 = 2_000;

impl Hunt {
    /// Generates the settings and faults of the run for `seed`. Avoids the conditions of each
    /// violation already found as often as they reproduce it, because other bugs may need them too.
    pub fn trial(&self, space: &Space, seed: u64) -> Trial {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        rng.set_stream(RNG_STREAM_ID);
        let sample: f64 = rng.random();
        let avoids = sample >= REPEATING_SHARE;
        let mut known = self.known_triggers();
        let excluded = known.iter().flat_map(|trigger| trigger.points.clone()).collect();
        let latest = || self.entries().skip(self.entries().count().saturating_sub(RATE_WINDOW));
        known.retain(|it| sample >= 1.0 - it.rate(latest()));
        let mut generator = Generator { space, hunt: self, excluded, seed, rng };
        let is_new = |trial: &Trial| {
            let (store, own) = (&trial.setup.store, &space.targets[0].store);
            !self.known.is_triggered_by(store, &trial.timeline.fault_kinds(), own)
                && !known.iter().any(|it| it.is_met_by(trial))
        };
        let opening = space.has_drills.then(|| generator.opening()).flatten();
        let first = opening.unwrap_or_else(|| generator.trial());
        if !avoids || is_new(&first) {
            return first;
        }
        (1..GENERATION_ATTEMPTS_MAX).map(|_| generator.trial()).find(is_new).unwrap_or(first)
    }
}

/// The source of a run's variable settings.
#[derive(Clone, Copy, Debug)]
pub(super) enum Settings {
    /// Nothing is added to the user's settings.
    Own,
    Random,
    /// Every threshold is near its minimum, which makes rare activities common.
    Small,
}

/// Whether a run shortens the store's timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Timers {
    Random,
    Fast,
}

pub(super) struct Generator<'a> {
    pub(super) space: &'a Space,
    pub(super) hunt: &'a Hunt,
    /// The crash points after which violations have occurred.
    pub(super) excluded: BTreeSet<CrashPoint>,
    pub(super) seed: u64,
    pub(super) rng: ChaCha8Rng,
}

impl Generator<'_> {
    /// Returns the position of the run in its hunt.
    pub(super) fn number(&self) -> u64 {
        self.seed % super::SEEDS_PER_HUNT
    }

    fn trial(&mut self) -> Trial {
        let has_clusters = self.space.targets.iter().any(|target| target.nodes > 1);
        let share = if has_clusters { DRILL_SHARE } else { SINGLE_NODE_DRILL_SHARE };
        // The noise lets a run that must avoid a known violation be of the other kind.
        let is_drill = self.space.has_drills
            && (self.number() < FIRST_DRILLS
                || self.hunt.tally().drills.share() < share + self.rng.random_range(-0.1..0.1));
        is_drill.then(|| self.drill()).flatten().unwrap_or_else(|| self.walk())
    }

    fn walk(&mut self) -> Trial {
        let workload = self.choose_workload();
        let (target, mut setup) = self.choose_setup(workload);
        let target = target.for_workload(workload);
        // The first run shows the throughput.
        let is_first = self.number() == 0;
        let fault_free_share = if target.nodes == 1 { 0.25 } else { 0.05 };
        let is_chosen = !is_first && self.rng.random_bool(fault_free_share);
        // A hunt may have time for very few runs, and has no verdict without a fault.
        let is_fault_free = is_first || is_chosen && self.hunt.tally().has_tried_faults();
        setup.rate = self.choose_rate(is_fault_free) as u32;
        if let Some(commands) = workload.commands() {
            self.choose_command_load(commands, &mut setup);
        }
        let command_time = self.hunt.tally().command_time(workload.name);
        let length = self.choose_length(&target).max(length_for_commands(command_time));
        // A command takes too long to show within a cut whether the other nodes serve.
        let can_aim = self.space.has_drills && workload.commands().is_none() && !is_fault_free;
        if can_aim && AimedFaults::suit(&target) && self.rng.random_bool(AIMED_SHARE) {
            let steps = AimedFaults::of_hunt(&target, length, &mut self.rng).steps();
            let timeline = Timeline::new(self.seed, steps).with_length(length);
            return Trial { setup, pattern: RANDOM_WALK.into(), timeline, drill: None };
        }
        let (mut kinds, due) = self.choose_kinds(&target, length);
        kinds.retain(|it| !is_fault_free || it.admin_action().is_some() && !is_first);
        let has_faults = kinds.iter().any(|it| it.admin_action().is_none());
        let start_time = if target.can_trace { self.overhead(&target).min(length / 2) } else { 0 };
        let walk = Walk::new(&target, write_rate(&setup, command_time), &kinds, &mut self.rng);
        let steps =
            walk.with_start_time(start_time).with_command_time(command_time).steps(length, due);
        let timeline = Timeline::new(self.seed, steps).with_length(length);
        let pattern = if has_faults { RANDOM_WALK } else { NO_FAULTS };
        Trial { setup, pattern: pattern.into(), timeline, drill: None }
    }

    /// Chooses the workload that has had the fewest runs for its weight, give or take.
    fn choose_workload(&mut self) -> WorkloadName {
        let (workloads, rng) = (&self.space.workloads, &mut self.rng);
        let scored = workloads.iter().map(|it| {
            let runs = self.hunt.tally().runs_of(it.name) + rng.random_range(0.3..0.6);
            (runs / f64::from(workload_weight(*it)), *it)
        });
        let least =
            scored.min_by(|one, other| one.0.total_cmp(&other.0)).expect("there are workloads");
        least.1
    }

    pub(super) fn choose_rate(&mut self, must_saturate: bool) -> u64 {
        let best = self.hunt.tally().throughput();
        let saturating = best.map_or(RATE_MAX, |it| RATE_PER_THROUGHPUT * it).clamp(500, RATE_MAX);
        let range = match must_saturate || self.rng.random_bool(SATURATED_SHARE) {
            true => saturating..=RATE_MAX,
            false => saturating / RATE_SPREAD..=saturating,
        };
        round(log_uniform(range, &mut self.rng))
    }

    /// Replaces the settings of clients in `setup` by those of `commands`.
    pub(super) fn choose_command_load(&mut self, commands: &Commands, setup: &mut Setup) {
        let most = if commands.default_concurrency() > 1 { COMMAND_CONCURRENCY_MAX } else { 1 };
        setup.concurrency = log_uniform(1..=most, &mut self.rng) as u16;
        setup.rate = round(log_uniform(COMMAND_RATES.0..=COMMAND_RATES.1, &mut self.rng)) as u32;
        (setup.roam, setup.operation_timeout_ms) = (false, self.space.command_timeout_ms);
    }

    /// Chooses the store's settings and size, and the clients except for their rate.
    fn choose_setup(&mut self, workload: WorkloadName) -> (StoreConfig, Setup) {
        let targets = Vec::from_iter(self.space.targets.iter().filter(|it| it.supports(workload)));
        let base =
            *targets.choose_weighted(&mut self.rng, |target| target.weight).unwrap_or(&targets[0]);
        self.setup_of(base, workload, Settings::Random, Timers::Random)
    }

    /// Chooses values for some of `variations`.
    fn choose_settings(&mut self, variations: &[Variation], settings: Settings) -> Vec<String> {
        let rng = &mut self.rng;
        let mut share: f64 = *[0.0, 0.15, 0.3, 0.3, 0.6].choose(rng).expect("there are shares");
        if self.space.has_drills {
            share =
                share.max(CHANGED_SHARE_MAX.min(CHANGED_SETTINGS_MIN / variations.len() as f64));
        }
        let is_small = match settings {
            Settings::Own => return Vec::new(),
            Settings::Random => self.space.has_drills && rng.random_bool(SMALL_THRESHOLDS_SHARE),
            Settings::Small => true,
        };
        let choose = |variation: &Variation| match variation.near_minimum().filter(|_| is_small) {
            Some(small) => small.generate(rng),
            None => {
                rng.random_bool(variation.probability(share)).then(|| variation.generate(rng))?
            }
        };
        variations.iter().filter_map(choose).collect()
    }

    /// Chooses the variable settings of `base`, and the clients except for their rate.
    pub(super) fn setup_of(
        &mut self,
        base: &StoreConfig,
        workload: WorkloadName,
        settings: Settings,
        timers: Timers,
    ) -> (StoreConfig, Setup) {
        let mut settings = self.choose_settings(&base.variations, settings);
        for timer in base
            .variations
            .iter()
            .filter(|variation| timers == Timers::Fast && variation.speeds_up())
        {
            let is_set =
                settings.iter().any(|setting| setting.split('=').next() == Some(timer.name()));
            settings.extend(timer.generate(&mut self.rng).filter(|_| !is_set));
        }
        let rng = &mut self.rng;
        let clients_max = if base.has_client_processes { 10 } else { 40 };
        let fixed = Setup {
            store: base.store.clone(),
            workload: with_random_options(workload, base, rng),
            nodes: base.nodes,
            // Enough that some are not waiting for a failed node.
            concurrency: log_uniform(
                u64::from(base.nodes).clamp(clients_max / 5, clients_max)..=clients_max,
                rng,
            ) as u16,
            rate: RATE_MAX as u32,
            roam: base.nodes > 1 && rng.random_bool(0.65),
            operation_timeout_ms: None,
            varied: None,
        };
        let varied = fixed.with_varied_settings(settings);
        let (target, mut setup) = match self.space.finder.filter(|_| varied.varied.is_some()) {
            // If the store rejects the settings, so does the run, which reports the error.
            Some(find) => {
                (find(&varied.store).and_then(|it| base.with_settings_of(&*it)).ok(), varied)
            }
            None => (None, fixed),
        };
        let target = target.unwrap_or_else(|| base.clone());
        // A store with a longer timeout than the default is slow.
        if target.operation_timeout <= Plan::OPERATION_TIMEOUT_MS && rng.random_bool(0.6) {
            let longest = (target.operation_timeout - 1).max(TIMEOUT_MIN);
            let timeout = round(log_uniform(TIMEOUT_MIN..=longest, rng));
            let is_too_short = target.can_trace && self.hunt.tally().is_too_short(timeout);
            setup.operation_timeout_ms = Some(timeout).filter(|_| !is_too_short);
        }
        (target, setup)
    }

    /// Chooses the kinds of step that a run may have: a random subset, and those
    /// that have taken effect least often, which are also returned apart.
    fn choose_kinds(&mut self, target: &StoreConfig, length: u64) -> (Vec<Step>, Vec<Step>) {
        let (rng, tally) = (&mut self.rng, self.hunt.tally());
        // Disk errors need crash points, which only drills have.
        let mut offered = target.steps.clone();
        offered.retain(|step| step.crash_point().is_none());
        offered.shuffle(rng);
        let mut least_tested = offered.clone();
        least_tested
            .sort_by_cached_key(|it| it.fault_kind().map_or(0, |kind| tally.faults_of(&kind)));
        least_tested.truncate(1 + (length / LENGTH_PER_KIND).min(3) as usize);
        // Of two incompatible kinds, the earlier one stays.
        let mut kinds = least_tested.clone();
        let breadth = *[0.5, 1.0, 1.0, 2.0].choose(rng).expect("there are breadths");
        let chance = |step: &Step| match (walk::takes_out_of_service(step), step.admin_action()) {
            (true, _) => 0.35,
            (_, Some(_)) if !target.is_disruptive(step) => 0.25,
            (_, Some(_)) => 0.12,
            _ if matches!(step.fault(), Some(Fault::File(..))) => 0.02,
            _ => 0.04,
        };
        kinds.extend(offered.iter().filter(|it| rng.random_bool(breadth * chance(it))).cloned());
        let mut chosen: Vec<Step> = Vec::new();
        let fits = |step: &Step, chosen: &[Step]| {
            !chosen.iter().any(|it| it == step || is_incompatible(it, step, target))
        };
        for step in kinds {
            if fits(&step, &chosen) {
                chosen.push(step);
            }
        }
        let is_shutdown = |it: &Step| matches!(it.fault(), Some(Fault::Shutdown(..)));
        let needs_restart = |it: &Step| harms_disk(it) || it.admin_action() == Some(UPGRADE);
        let is_wanted =
            if chosen.iter().any(needs_restart) { is_shutdown } else { walk::takes_out_of_service };
        if !chosen.iter().any(is_wanted) {
            chosen.extend(offered.iter().find(|it| is_wanted(it) && fits(it, &chosen)).cloned());
        }
        (chosen, least_tested)
    }

    /// Returns the time that a run is expected to spend outside its workload, in milliseconds.
    pub(super) fn overhead(&self, target: &StoreConfig) -> u64 {
        self.hunt.tally().overhead().unwrap_or(if target.can_trace { TRACED_OVERHEAD } else { 0 })
    }

    /// Returns the least length that is worth the time for starting, recovering and checking.
    pub(super) fn worthwhile_length(&self, target: &StoreConfig) -> u64 {
        let overhead = self.overhead(target);
        let worthwhile = (LENGTH_PER_OVERHEAD * overhead).min(LONG_ENOUGH).max(overhead);
        worthwhile.max(target.election_time)
    }

    fn choose_length(&mut self, target: &StoreConfig) -> u64 {
        let shortest = self.worthwhile_length(target);
        let factor = *[2, 2, 2, 2, 2, 2, 8].choose(&mut self.rng).expect("there are factors");
        let length = log_uniform(shortest..=factor * shortest, &mut self.rng);
        self.limit_length(target, length)
    }

    /// Returns the nearest length to `length` that a run may have.
    pub(super) fn limit_length(&self, target: &StoreConfig, length: u64) -> u64 {
        let limit = LENGTH_RANGE.1.max((2 * self.overhead(target)).min(SLOW_STORE_LENGTH_MAX));
        round(length.clamp(LENGTH_RANGE.0, limit))
    }
}

/// Returns the least length of a run whose commands take `command_time`.
pub(super) fn length_for_commands(command_time: u64) -> u64 {
    round((LENGTH_PER_COMMAND * command_time).min(SLOW_STORE_LENGTH_MAX))
}

/// Returns the operations per second that a schedule's waits can expect. A command that passes is one.
pub(super) fn write_rate(setup: &Setup, command_time: u64) -> u32 {
    let completions = (1_000 * u64::from(setup.concurrency)).checked_div(command_time);
    completions.map_or(setup.rate, |most| setup.rate.min(most.max(1) as u32))
}

fn harms_disk(step: &Step) -> bool {
    matches!(step.fault(), Some(Fault::File(..)))
}

/// Returns whether one walk must not have both kinds of step, because one would excuse the damage
/// done by the other or keep it from being healed, or they could lose a quorum's data together.
fn is_incompatible(one: &Step, other: &Step, target: &StoreConfig) -> bool {
    let changes_cluster = |step: &Step| step.is_reconfiguration() || target.is_disruptive(step);
    let conflicts = |one: &Step, other: &Step| match &one.kind {
        StepKind::Fault(Fault::File(..)) => changes_cluster(other) || other.verb() == POWER_LOSS,
        StepKind::Custom { .. } => {
            changes_cluster(other) || harms_disk(other) || walk::takes_out_of_service(other)
        }
        _ => one.verb() == POWER_LOSS && other.verb() == KILL,
    };
    conflicts(one, other) || conflicts(other, one)
}

/// Returns `workload` with random values for some of the options that the user has not set.
fn with_random_options(
    workload: WorkloadName,
    target: &StoreConfig,
    rng: &mut ChaCha8Rng,
) -> String {
    let mut text = workload.to_string();
    for name in workload.option_names() {
        let value = match name {
            _ if text.contains(&format!("{name}=")) || !rng.random_bool(0.4) => continue,
            "keys" => log_uniform(1..=30, rng).to_string(),
            "txn-length" => log_uniform(2..=12, rng).to_string(),
            "value-size" if target.pads_values => round(log_uniform(10..=100_000, rng)).to_string(),
            "key-dist" if rng.random_bool(0.5) => "zipf".into(),
            _ => continue,
        };
        text += &format!("{}{name}={value}", if text.contains(':') { ',' } else { ':' });
    }
    text
}

/// Rounds `number` down to two significant digits, to keep commands readable.
pub(super) fn round(number: u64) -> u64 {
    let unit = 10_u64.pow(number.max(10).ilog10() - 1);
    number / unit * unit
}
