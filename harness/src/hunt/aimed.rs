//! Generates timelines whose faults are triggered at crash points ("aimed" faults). Times are in
//! milliseconds.
//!
//! Many steps are armed at once but fire one at a time (`space crash-points`), so a run has as many
//! crashes as the store's recovery time allows.

use std::collections::BTreeSet;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use rashomon_nemesis::{CrashPoint, FaultKind};

use super::patterns::{self, between, election};
use super::points::{Kind, Points};
use super::space::Target;
use super::trial::{Aim, COOL_DOWN, Setup, Step, Timeline, WARM_UP};

/// Name, in [`Timeline::background`], of the step that makes a node fall behind.
pub(super) const LAG: &str = "cut";
/// Maximum time that a thread is held at a crash point.
const HOLD_MAX: f64 = 2_000.0;
/// Downtime of a node when the crash should not cause an election.
const SHORT_DOWNTIME: u64 = 50;
/// Downtime of a node in a background restart.
const RESTART_DOWNTIME: u64 = 300;
/// Minimum period of background restarts.
const RESTART_PERIOD: u64 = 2_500;
/// Number of least-tried crash points that a run arms.
const POINTS_PER_RUN: usize = 28;
/// Number of crash points armed during recovery. It is lower because each restart ends at the first
/// armed point it reaches, so early points would hide later ones.
const RECOVERY_POINTS: usize = 10;
/// Interval between extra attempts at a disk call, each with a new hold time.
const REPEAT_INTERVAL: usize = 400;
const REPEATS_MAX: usize = 20;
/// Possible times for which a node runs between two crashes.
const SPACINGS: [u64; 4] = [20, 100, 250, 500];
/// Minimum and maximum length of a run.
const LENGTHS: (u64, u64) = (11_000, 25_000);
/// Length of a run that only lists crash points.
const SHORT_LENGTH: u64 = 3_500;

/// Parameters of one run with faults at crash points.
pub(super) struct CrashPointRun<'a> {
    pub(super) target: &'a Target,
    pub(super) setup: &'a Setup,
    /// The background steps, by their names in [`Timeline::background`].
    pub(super) background: BTreeSet<String>,
    pub(super) kind: Kind,
    pub(super) seed: u64,
}

impl CrashPointRun<'_> {
    /// Returns a timeline that targets the least-tried of `points`. If no point is known yet, the
    /// timeline only lists points.
    pub(super) fn timeline(
        &self,
        points: &Points,
        excluded: &BTreeSet<CrashPoint>,
        rng: &mut ChaCha8Rng,
    ) -> Timeline {
        let (target, run) = (self.target, (self.setup, &self.background));
        let is_recovery = self.kind.follows_restarts();
        let count = if is_recovery { RECOVERY_POINTS } else { POINTS_PER_RUN };
        let chosen = points.choose(self.kind, run, excluded, count, rng);
        let fails_calls = self.kind == Kind::Calls && rng.random_bool(0.2);
        let restarts = is_recovery || fails_calls || chosen.is_empty();
        // Each leader crash costs an election, and background faults must always hit the same node.
        let follows_leader = target.profile.has_leader
            && target.nodes > 1
            && !restarts
            && !self.background.contains(LAG)
            && rng.random_bool((1_200.0 / target.election_time as f64).min(0.5));
        let node = if follows_leader { "leader".into() } else { patterns::any_node(target, rng) };
        let crash = patterns::crash(target, rng);
        let length = match target.nodes {
            _ if chosen.is_empty() => SHORT_LENGTH,
            1 => (target.pace * 3 / 2).clamp(LENGTHS.0, LENGTHS.1),
            _ => (target.pace * 5 / 2).clamp(LENGTHS.0, LENGTHS.1),
        };
        let victims = match target.nodes > 1 && !is_recovery && rng.random_bool(0.12) {
            true => Vec::from_iter((1..=target.nodes).map(|it| format!("n{it}"))).join(", "),
            false => node.clone(),
        };
        let crash_step = Step::new(0, format!("{crash} {victims}"), Some(SHORT_DOWNTIME));
        // Recovery points are armed during the node's first downtime.
        let start = if is_recovery { 2 * WARM_UP + RESTART_DOWNTIME / 2 } else { WARM_UP };
        let mut timed: Vec<_> = chosen.into_iter().map(|point| (start, point)).collect();
        if !is_recovery && !timed.is_empty() {
            // Arm the frequent calls later, or they would always fire before the rare points.
            let first = if self.kind == Kind::Calls { length / 4 } else { length / 2 };
            let times = (first..length - COOL_DOWN).step_by(REPEAT_INTERVAL).map(|at| at / 10 * 10);
            let again = |at| Some((at, points.likely_call(run, excluded, rng)?));
            timed.extend(times.take(REPEATS_MAX).filter_map(again));
        }
        let mut steps = Vec::new();
        for (at, point) in timed {
            let mut aim = Aim { node: node.clone(), point, hold: hold(rng) };
            let step = match fails_calls {
                true => Step::new(0, ["fail EIO", "fail ENOSPC"][rng.random_range(0..2)], None),
                false if is_recovery => crash_step.clone(),
                false => self.action(&mut aim, &crash_step, rng),
            };
            steps.push(Step { at, aim: Some(aim), ..step });
        }
        let spacing =
            if is_recovery { 0 } else { *SPACINGS.choose(rng).expect("SPACINGS is not empty") };
        let spacing = (!steps.is_empty()).then_some(spacing);
        if restarts {
            let restart = Step::new(2 * WARM_UP, format!("{crash} {node}"), Some(RESTART_DOWNTIME));
            steps.push(restart.repeated((target.pace / 2).max(RESTART_PERIOD)));
        }
        steps.extend(self.background.iter().map(|it| self.background_step(it, &node, rng)));
        // Listing functions slows every restart down.
        let lists_points = spacing.is_none() || rng.random_bool(0.35);
        let kind = spacing.map(|_| self.kind);
        Timeline { lists_points, spacing, kind, ..Timeline::new(self.seed, steps) }
            .with_length(length)
    }

    /// Chooses the action at a crash point, usually `crash`. Actions that wait for an election are
    /// rarer for stores with slow elections.
    fn action(&self, aim: &mut Aim, crash: &Step, rng: &mut ChaCha8Rng) -> Step {
        let (target, node) = (self.target, &aim.node);
        let can = |kind| target.nodes > 1 && target.can(kind);
        let is_log = matches!(aim.point, CrashPoint::Log(_));
        let long = |action: String, rng: &mut _| Step::new(0, action, Some(election(target, rng)));
        match rng.random_range(0..20 + target.election_time / 200) {
            0 | 1 => {
                aim.hold = aim.hold.max(100);
                Step::new(0, "continue", None)
            }
            2 if can(FaultKind::Pause) => long(format!("pause {node}"), rng),
            3 if can(FaultKind::Kill) => long(crash.action.clone(), rng),
            // A clean shutdown persists state, which may be half-updated at this point.
            8 | 9 if target.can(FaultKind::Restart) => {
                Step::new(0, format!("stop {node}"), Some(SHORT_DOWNTIME))
            }
            4..=7 if is_log && can(FaultKind::Partition) => long(format!("cut {node} | rest"), rng),
            _ => crash.clone(),
        }
    }

    fn background_step(&self, name: &str, node: &str, rng: &mut ChaCha8Rng) -> Step {
        if name == LAG {
            let lasts = between(1_500, 2_500, rng);
            return Step::new(WARM_UP / 2, format!("cut {node} | rest"), Some(lasts))
                .repeated(2 * lasts);
        }
        let mut disruptive = self.target.disruptive_actions.iter();
        if let Some(action) = disruptive.find(|it| name.strip_prefix("admin ") == Some(it)) {
            return patterns::disruption(self.target, action, rng);
        }
        // The action must run often while the crash points are armed.
        let period = between(200, 1_000, rng);
        Step::new(period, format!("{name} on {node}"), None).repeated(period)
    }
}

/// Returns a timeline that crashes a node when it reaches `point` in its first start.
pub(super) fn first_start(
    target: &Target,
    point: &CrashPoint,
    seed: u64,
    rng: &mut ChaCha8Rng,
) -> Timeline {
    let node = patterns::any_node(target, rng);
    let step = Step::new(0, format!("{} {node}", patterns::crash(target, rng)), None);
    let aim = Some(Aim { node, point: point.clone(), hold: hold(rng) });
    Timeline::new(seed, vec![Step { aim, is_first_start: true, ..step }]).with_length(WARM_UP)
}

/// Returns a random hold time: zero, or between 1 ms and 2 s on a logarithmic scale.
fn hold(rng: &mut ChaCha8Rng) -> u64 {
    if rng.random_bool(0.2) { 0 } else { HOLD_MAX.powf(rng.random()).round() as u64 }
}
