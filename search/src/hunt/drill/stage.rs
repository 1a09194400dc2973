//! Turns a chosen drill into a run: its load, its length and its schedule. Times are in milliseconds.

use std::time::Duration;

use rashomon_harness::internal::judge::fault_kinds::POWER_LOSS;
use rashomon_harness::internal::system::variation::log_uniform;
use rashomon_harness::internal::workload::name::WorkloadName;
use rashomon_nemesis::internal::language::fault::crash_point::CrashPoint;
use rashomon_nemesis::internal::language::nodes::Pick;
use rashomon_nemesis::internal::language::role::Role;
use rashomon_nemesis::internal::language::schedule::step::Step;
use rashomon_nemesis::internal::language::schedule::when::Then;
use rashomon_nemesis::internal::language::schedule::when::When;
use rashomon_nemesis::internal::language::wait::Event;

use super::activity::Activity;
use super::cycle::{CycleWriter, Pace, aimed, hold_time, mix_crashes};
use super::{CYCLES_MAX, Drill, Method};
use crate::hunt::coverage::point_coverage::Anchor;
use crate::hunt::generate::{DRILL, Generator, NO_FAULTS, length_for_commands, round, write_rate};
use crate::hunt::search_space::store_config::StoreConfig;
use crate::hunt::timeline::step;
use crate::hunt::timeline::{Timeline, WARM_UP};
use crate::hunt::trial::{Setup, Trial};

/// Simple bugs show in the first cycles, so the drills of an activity with one method start short.
const FIRST_LENGTH: u64 = 3_000;
const LENGTH_PER_RUN: u64 = 1_500;
const LENGTH_MAX: u64 = 14_000;
/// The range of the rate, and the most clients, of a drill that does not saturate the store.
const LIGHT_RATES: (u64, u64) = (200, 1_000);
const LIGHT_CLIENTS_MAX: u16 = 20;
/// A drill with an action that takes seconds lasts this many times as long.
const SLOW_ACTION_FACTOR: u64 = 2;
/// The least time that a cycle is expected to take.
const CYCLE_TIME_MIN: u64 = 40;
/// Maximum number of cycles that add a member, each of which is a new node.
const MEMBERSHIP_CYCLES_MAX: u64 = 10;

/// The store and clients of a drill.
pub(super) struct Stage {
    pub(super) target: StoreConfig,
    pub(super) setup: Setup,
    pub(super) workload: WorkloadName,
    /// Whether a crash that interrupts the activity hits all nodes.
    pub(super) crashes_all_nodes: bool,
}

/// Cycles are quickest under a light load, but only a heavy one shows races.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Load {
    Light,
    Saturating,
}

impl Stage {
    /// Returns whether the store has `activity`, and `method` can interrupt it.
    pub(super) fn allows(&self, activity: &Activity, method: Method) -> bool {
        let target = &self.target;
        let suits_activity = match activity {
            Activity::Writes if method == Method::Uninterrupted => true,
            Activity::FirstStart => method == Method::Crashes,
            Activity::Command(_) => method.is_aimed(),
            // The schedule waits while a node stops.
            Activity::Stop if method != Method::Uninterrupted && !method.is_aimed() => false,
            _ => Activity::all_of(target).contains(activity),
        };
        let has_fault = match (method, target.shutdown()) {
            (Method::Uninterrupted, _) => true,
            (Method::Outages, _) => !target.gentle_outages().is_empty(),
            (_, None) => false,
            (Method::DiskErrors, _) => {
                target.step("fail").is_some() && *activity != Activity::MembershipChange
            }
            // Only a crash can interrupt a node that is not serving.
            (_, Some(shutdown)) => {
                shutdown.verb() != "stop"
                    || !matches!(activity, Activity::FirstStart | Activity::Stop)
            }
        };
        suits_activity && has_fault && (target.can_trace || !method.is_aimed())
    }
}

impl Generator<'_> {
    /// Returns the run of `drill`, if `stage` allows it. An aimed method uses `anchors`.
    pub(super) fn trial_of(
        &mut self,
        mut drill: Drill,
        mut stage: Stage,
        load: Load,
        anchors: &[Anchor],
    ) -> Option<Trial> {
        if !stage.allows(&drill.activity, drill.method) {
            return None;
        }
        self.set_load(load, &drill, &mut stage);
        let mut timeline = match (&drill.activity, drill.method) {
            (Activity::Writes, Method::Uninterrupted) => {
                Timeline::new(self.seed, Vec::new()).with_length(self.length_of(&drill, &stage))
            }
            (Activity::FirstStart, _) => self.first_start(&mut drill, &stage.target, anchors)?,
            _ => self.cycles(&mut drill, &stage, anchors)?,
        };
        if stage.target.step(POWER_LOSS).is_some()
            && matches!(drill.method, Method::Crashes | Method::RandomCrashes)
        {
            mix_crashes(&mut timeline.schedule.steps, &mut self.rng);
        }
        timeline.schedule.settings.allows_async_io =
            stage.target.needs_async_io && timeline.has_tracing();
        let pattern = if timeline.schedule.steps.is_empty() { NO_FAULTS } else { DRILL };
        Some(Trial { setup: stage.setup, pattern: pattern.into(), timeline, drill: Some(drill) })
    }

    /// Sets the clients' number, rate and timeout.
    fn set_load(&mut self, load: Load, drill: &Drill, Stage { setup, workload, .. }: &mut Stage) {
        if load == Load::Saturating {
            setup.rate = self.choose_rate(true) as u32;
        } else {
            setup.rate = round(log_uniform(LIGHT_RATES.0..=LIGHT_RATES.1, &mut self.rng)) as u32;
            setup.concurrency = setup.concurrency.min(LIGHT_CLIENTS_MAX);
        }
        if drill.activity.needs_peers() {
            // Roaming clients would soon all wait for the node that is away, and the cycle for their writes.
            setup.roam = false;
        } else {
            // Clients of a crashed node fail at once, so a short timeout would only add unknown outcomes.
            setup.operation_timeout_ms = None;
        }
        if let Some(commands) = workload.commands() {
            self.choose_command_load(commands, setup);
        }
    }

    fn length_of(&self, drill: &Drill, Stage { target, workload, .. }: &Stage) -> u64 {
        let (tally, Drill { activity, method, .. }) = (self.hunt.tally(), drill);
        let runs = u64::from(tally.drills.runs_with(activity, *method));
        let mut length = (FIRST_LENGTH + LENGTH_PER_RUN * runs).min(LENGTH_MAX);
        // The time for starting is only assumed until a run has ended.
        if tally.overhead().is_some() {
            length = length.max(self.worthwhile_length(target));
        }
        let action = activity.admin_action().and_then(|action| target.admin_step(action));
        if drill.changes_members() || action.is_some_and(|action| target.is_slow(action)) {
            length *= SLOW_ACTION_FACTOR;
        }
        let elections =
            u64::from(*method != Method::Uninterrupted) + u64::from(activity.needs_peers());
        let length = self.limit_length(target, length.max(elections * target.election_time));
        length.max(length_for_commands(tally.command_time(workload.name)))
    }

    /// Returns the schedule of `drill`, and records in it where the cycles are interrupted.
    fn cycles(&mut self, drill: &mut Drill, stage: &Stage, anchors: &[Anchor]) -> Option<Timeline> {
        let Stage { target, setup, workload, .. } = stage;
        let length = self.length_of(drill, stage);
        let command_time = self.hunt.tally().command_time(workload.name);
        let pace = Pace {
            // A saturated store falls far short of its rate, so waits for writes would take whole runs.
            rate: LIGHT_RATES.1.min(write_rate(setup, command_time).into()),
            start_time: self.overhead(target).min(length / 2),
            has_commands: workload.commands().is_some() || workload.is_self_checked(),
            command_time,
        };
        let most = if drill.changes_members() { MEMBERSHIP_CYCLES_MAX } else { CYCLES_MAX };
        let count = (length / CYCLE_TIME_MIN).min(most) as usize;
        let crashes_all_nodes = stage.crashes_all_nodes && target.exposed_count() > 1;
        let (crash, rng) = (target.shutdown(), &mut self.rng);
        let cycle = CycleWriter { target, drill, crash, pace, crashes_all_nodes, rng }.write()?;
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
        let hold = hold_time(&mut self.rng);
        drill.interrupts_at = Some(0);
        let is_embedded = self.hunt.crash_point_coverage().is_created_by_drivers();
        let victim = if is_embedded { Role::Victim.into() } else { node };
        let then = Then::Fault(aimed(target.shutdown()?, victim).fault()?.clone());
        let when =
            When { hold, is_first_start: !is_embedded, ..When::new(node.into(), point, then) };
        let crash = if is_embedded { Step::then(when) } else { Step::at(Duration::ZERO, when) };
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
