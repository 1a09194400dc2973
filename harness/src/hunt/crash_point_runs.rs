//! Generates fault schedules in which a fault is injected when a node reaches a crash point: a disk
//! call, a function or a log line. Times are in milliseconds.
//!
//! Many faults wait for their crash points at once, but they fire one at a time (the schedule
//! directive `space crash-points`). A run therefore has as many crashes as the store's recovery
//! time allows.

use std::collections::BTreeSet;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use rashomon_nemesis::{CrashPoint, FaultKind};

use super::patterns::{self, random_election_time, random_time_between};
use super::point_coverage::{CrashPointCoverage, Kind};
use super::search_space::StoreConfig;
use super::trial::{COOL_DOWN, CrashPointTrigger, Setup, Step, Timeline, WARM_UP};

/// Name of the periodic partition that makes one node lag behind its peers, as listed by
/// [`Timeline::background_actions`].
pub(super) const LAG_PARTITION: &str = "cut";
/// Maximum time that a thread is suspended at a crash point before the fault is injected.
const HOLD_TIME_MAX: f64 = 2_000.0;
/// Downtime of a node when the crash should not cause an election.
const SHORT_DOWNTIME: u64 = 50;
/// Downtime of a node in each of the periodic restarts that some runs include.
const RESTART_DOWNTIME: u64 = 300;
/// Minimum interval between the periodic restarts of a node.
const RESTART_PERIOD: u64 = 2_500;
/// Number of crash points at which one run tries to inject a fault.
const POINTS_PER_RUN: usize = 28;
/// Number of crash points that one run targets during node recovery. It is lower than
/// [`POINTS_PER_RUN`] because a restarting node crashes at the first targeted point that it
/// reaches, so early points would hide later ones.
const POINTS_PER_RECOVERY_RUN: usize = 10;
/// Interval, in milliseconds, between extra crash point steps. These steps target common disk
/// calls, in addition to the run's least-tried crash points.
const EXTRA_FAULT_INTERVAL: usize = 400;
const EXTRA_FAULTS_MAX: usize = 20;
/// Choices for the minimum time between two crashes, in milliseconds. Each run picks one.
const CRASH_INTERVALS: [u64; 4] = [20, 100, 250, 500];
/// Minimum and maximum duration of a run.
const RUN_LENGTH_RANGE: (u64, u64) = (11_000, 25_000);
/// Duration of a run that only discovers which crash points the nodes reach.
const DISCOVERY_RUN_LENGTH: u64 = 3_500;

/// Parameters of one run with faults at crash points.
pub(super) struct CrashPointRun<'a> {
    pub(super) target: &'a StoreConfig,
    pub(super) setup: &'a Setup,
    /// The admin actions and faults that repeat throughout the run, named as in
    /// [`Timeline::background_actions`].
    pub(super) background: BTreeSet<String>,
    pub(super) kind: Kind,
    pub(super) seed: u64,
}

impl CrashPointRun<'_> {
    /// Returns a fault schedule that targets the least-tried of the known crash `points`. If none
    /// is known yet, the run only discovers crash points.
    pub(super) fn generate_timeline(
        &self,
        points: &CrashPointCoverage,
        excluded: &BTreeSet<CrashPoint>,
        rng: &mut ChaCha8Rng,
    ) -> Timeline {
        let (target, run) = (self.target, (self.setup, &self.background));
        let is_recovery = self.kind.fires_during_restart();
        let count = if is_recovery { POINTS_PER_RECOVERY_RUN } else { POINTS_PER_RUN };
        let chosen = points.choose_least_tried_crash_points(self.kind, run, excluded, count, rng);
        let fails_calls = self.kind == Kind::Calls && rng.random_bool(0.2);
        let restarts = is_recovery || fails_calls || chosen.is_empty();
        // Crashing the leader forces a slow election, so target the leader only sometimes. Runs
        // with periodic restarts or partitions target a fixed node, because those faults must hit
        // the same node as the crashes.
        let follows_leader = target.profile.has_leader
            && target.nodes > 1
            && !restarts
            && !self.background.contains(LAG_PARTITION)
            && rng.random_bool((1_200.0 / target.election_time as f64).min(0.5));
        let node =
            if follows_leader { "leader".into() } else { patterns::random_node(target, rng) };
        let crash = patterns::choose_crash_verb(target, rng);
        let length = match target.nodes {
            _ if chosen.is_empty() => DISCOVERY_RUN_LENGTH,
            1 => (target.uncapped_election_time * 3 / 2)
                .clamp(RUN_LENGTH_RANGE.0, RUN_LENGTH_RANGE.1),
            _ => (target.uncapped_election_time * 5 / 2)
                .clamp(RUN_LENGTH_RANGE.0, RUN_LENGTH_RANGE.1),
        };
        let victims = match target.nodes > 1 && !is_recovery && rng.random_bool(0.12) {
            true => Vec::from_iter((1..=target.nodes).map(|it| format!("n{it}"))).join(", "),
            false => node.clone(),
        };
        let crash_step = Step::new(0, format!("{crash} {victims}"), Some(SHORT_DOWNTIME));
        // To crash a node while it recovers, arm the crash points during the downtime of its first
        // periodic restart.
        let start = if is_recovery { 2 * WARM_UP + RESTART_DOWNTIME / 2 } else { WARM_UP };
        let mut timed: Vec<_> = chosen.into_iter().map(|point| (start, point)).collect();
        if !is_recovery && !timed.is_empty() {
            // Also inject faults at common disk calls. Start these later in the run, or they would
            // always fire before the rare crash points.
            let first = if self.kind == Kind::Calls { length / 4 } else { length / 2 };
            let times =
                (first..length - COOL_DOWN).step_by(EXTRA_FAULT_INTERVAL).map(|at| at / 10 * 10);
            let again = |at| Some((at, points.random_reachable_disk_call(run, excluded, rng)?));
            timed.extend(times.take(EXTRA_FAULTS_MAX).filter_map(again));
        }
        let mut steps = Vec::new();
        for (at, point) in timed {
            let mut aim =
                CrashPointTrigger { node: node.clone(), point, hold: random_hold_time(rng) };
            let step = match fails_calls {
                true => Step::new(0, ["fail EIO", "fail ENOSPC"][rng.random_range(0..2)], None),
                false if is_recovery => crash_step.clone(),
                false => self.choose_fault(&mut aim, &crash_step, rng),
            };
            steps.push(Step { at, aim: Some(aim), ..step });
        }
        let spacing = if is_recovery {
            0
        } else {
            *CRASH_INTERVALS.choose(rng).expect("CRASH_INTERVALS is not empty")
        };
        let spacing = (!steps.is_empty()).then_some(spacing);
        if restarts {
            let restart = Step::new(2 * WARM_UP, format!("{crash} {node}"), Some(RESTART_DOWNTIME));
            steps.push(restart.repeated((target.uncapped_election_time / 2).max(RESTART_PERIOD)));
        }
        steps
            .extend(self.background.iter().map(|it| self.periodic_background_step(it, &node, rng)));
        // Recording which functions a node enters slows down every restart, so only some runs
        // record the crash points that they reach.
        let lists_points = spacing.is_none() || rng.random_bool(0.35);
        let kind = spacing.map(|_| self.kind);
        Timeline { lists_points, spacing, kind, ..Timeline::new(self.seed, steps) }
            .with_length(length)
    }

    /// Chooses the fault to inject at a crash point. This is usually the short `crash`, and
    /// sometimes a fault that lasts long enough for an election. The long faults are rarer for
    /// stores with slow elections.
    fn choose_fault(
        &self,
        aim: &mut CrashPointTrigger,
        crash: &Step,
        rng: &mut ChaCha8Rng,
    ) -> Step {
        let (target, node) = (self.target, &aim.node);
        let supports_fault = |kind| target.nodes > 1 && target.supports_fault(kind);
        let is_log = matches!(aim.point, CrashPoint::Log(_));
        let long = |action: String, rng: &mut _| {
            Step::new(0, action, Some(random_election_time(target, rng)))
        };
        match rng.random_range(0..20 + target.election_time / 200) {
            0 | 1 => {
                aim.hold = aim.hold.max(100);
                Step::new(0, "continue", None)
            }
            2 if supports_fault(FaultKind::Pause) => long(format!("pause {node}"), rng),
            3 if supports_fault(FaultKind::Kill) => long(crash.action.clone(), rng),
            // A clean shutdown persists the node's state, which may be half-updated at this crash
            // point.
            8 | 9 if target.supports_fault(FaultKind::Restart) => {
                Step::new(0, format!("stop {node}"), Some(SHORT_DOWNTIME))
            }
            4..=7 if is_log && supports_fault(FaultKind::Partition) => {
                long(format!("cut {node} | rest"), rng)
            }
            _ => crash.clone(),
        }
    }

    fn periodic_background_step(&self, name: &str, node: &str, rng: &mut ChaCha8Rng) -> Step {
        if name == LAG_PARTITION {
            let lasts = random_time_between(1_500, 2_500, rng);
            return Step::new(WARM_UP / 2, format!("cut {node} | rest"), Some(lasts))
                .repeated(2 * lasts);
        }
        let mut disruptive = self.target.disruptive_actions.iter();
        if let Some(action) = disruptive.find(|it| name.strip_prefix("admin ") == Some(it)) {
            return patterns::disruptive_action_step(self.target, action, rng);
        }
        // Repeat the admin action (such as a compaction) often, so that the node reaches the crash
        // points in that action's code.
        let period = random_time_between(200, 1_000, rng);
        Step::new(period, format!("{name} on {node}"), None).repeated(period)
    }
}

/// Returns a fault schedule that crashes a node when it reaches `point` while starting for the
/// first time.
pub(super) fn first_start_crash_timeline(
    target: &StoreConfig,
    point: &CrashPoint,
    seed: u64,
    rng: &mut ChaCha8Rng,
) -> Timeline {
    let node = patterns::random_node(target, rng);
    let step = Step::new(0, format!("{} {node}", patterns::choose_crash_verb(target, rng)), None);
    let aim = Some(CrashPointTrigger { node, point: point.clone(), hold: random_hold_time(rng) });
    Timeline::new(seed, vec![Step { aim, is_first_start: true, ..step }]).with_length(WARM_UP)
}

/// Returns a random time to suspend a thread at a crash point: zero, or between 1 ms and 2 s on a
/// logarithmic scale.
fn random_hold_time(rng: &mut ChaCha8Rng) -> u64 {
    if rng.random_bool(0.2) { 0 } else { HOLD_TIME_MAX.powf(rng.random()).round() as u64 }
}
