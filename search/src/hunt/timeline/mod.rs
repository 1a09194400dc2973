//! The fault schedule of one run of a hunt, as lines that can be moved, dropped or repeated, and
//! the run's length. Times are in milliseconds.

pub(crate) mod step;
mod stored;

use std::time::Duration;

use rashomon_checker::internal::common::sort;
use rashomon_checker::internal::common::text::quote;
use rashomon_harness::internal::judge::fault_kinds::{Kinds, POWER_LOSS};
use rashomon_harness::internal::results::statistics::Coverage;
use rashomon_harness::plan::Plan;
use rashomon_harness::system::Unsuitable;
use rashomon_nemesis::internal::language::fault::Fault;
use rashomon_nemesis::internal::language::fault::crash_point::CrashPoint;
use rashomon_nemesis::internal::language::wait::Event;
use rashomon_nemesis::{FaultPlan, Schedule};
use serde::{Deserialize, Serialize};

use step::{Step, StepExt, millis};

/// Time that clients run before the first fault at a fixed time.
pub(super) const WARM_UP: u64 = 1_000;
/// Time that clients run after the last fault has ended.
pub(super) const COOL_DOWN: u64 = 1_500;
/// The length of a run without faults, if nothing else decides it.
pub(super) const FAULT_FREE_LENGTH: u64 = 6_000;
/// Time allowed for applying one step of the sequence.
const STEP_TIME: u64 = 300;

/// The faults of a run, and its length.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timeline {
    /// The seed of the schedule's random choices.
    pub(super) seed: u64,
    /// The steps with a time, followed by the sequence.
    #[serde(with = "stored")]
    pub(super) steps: Vec<Step>,
    /// Time that the clients run.
    pub(super) length: u64,
    /// Whether the run records which crash points the nodes reach.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) lists_points: bool,
    /// Whether the schedule has `track first-start`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) tracks_first_start: bool,
    /// Whether the schedule has `allow async-io`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) allows_async_io: bool,
    /// The number of steps in each cycle, if `steps` is a sequence of cycles.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "stored::positive"
    )]
    pub(super) cycle: Option<usize>,
    /// The time in `space crash-points by`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) spacing: Option<u64>,
    /// The names that n1, n2 and so on stand for in `steps`, if the nodes have names.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) names: Vec<String>,
}

impl Timeline {
    /// Returns a timeline of these steps, which has time for all of them even if every wait lasts
    /// until its deadline.
    pub(super) fn new(seed: u64, mut steps: Vec<Step>) -> Self {
        sort::by(&mut steps, |step| step.follows);
        let timed = steps.iter().filter(|step| !step.follows && !step.is_background());
        let time = |step: &Step| step.wait().map_or(STEP_TIME + step.end(), |it| millis(it.time));
        let sequence =
            steps.iter().filter(|step| step.follows).map(time).reduce(u64::saturating_add);
        let end = timed.map(Step::end).chain(sequence).max();
        let length = end.map_or(FAULT_FREE_LENGTH, |end| end.saturating_add(COOL_DOWN));
        let timeline = Timeline {
            seed,
            steps,
            length,
            lists_points: false,
            tracks_first_start: false,
            allows_async_io: false,
            cycle: None,
            spacing: None,
            names: Vec::new(),
        };
        timeline.with_length(length)
    }

    /// Returns a timeline of `length` with these equally long `cycles`, unless there are none.
    pub(super) fn of_cycles(seed: u64, cycles: &[Vec<Step>], length: u64) -> Option<Self> {
        let cycle = Some(cycles.first()?.len());
        Some(Timeline { cycle, ..Timeline::new(seed, cycles.concat()).with_length(length) })
    }

    /// Returns the timeline with its sequence run this many `times`, if it has nothing else.
    pub(super) fn repeated(mut self, times: usize) -> Self {
        if self.steps.first().is_some_and(|step| step.follows) {
            self.cycle = Some(self.steps.len());
            self.steps = vec![self.steps; times].concat();
        }
        self
    }

    /// Returns the steps of one cycle, if the timeline repeats it unchanged.
    pub(super) fn repeated_cycle(&self) -> Option<&[Step]> {
        let mut cycles = self.steps.chunks(self.cycle?);
        let first = cycles.next().filter(|first| first.len() < self.steps.len())?;
        cycles.all(|cycle| cycle == first).then_some(first)
    }

    /// Moves random steps to the times that they had in a run, which may have waited for failovers.
    /// If it knew no leader, the steps also get the nodes that they hit.
    pub(crate) fn follow(&mut self, run: &Coverage) {
        let mut faults =
            run.faults.iter().filter(|span| span.requested_fault().is_some()).peekable();
        let mut healed_ns = None;
        let mut delay = Duration::ZERO;
        for Step { step, .. } in &mut self.steps {
            let mut actual_ns = healed_ns.take().filter(|_| !step.fault.is_injection());
            if let Some(fault) =
                faults.next_if(|span| span.requested_fault().as_ref() == Some(&step.fault))
            {
                (actual_ns, healed_ns) = (Some(fault.from_ns), fault.to_ns);
                if let Some(action) = fault.action().filter(|_| run.leaders.is_empty()) {
                    step.fault = action.fault();
                }
            }
            let actual = Duration::from_millis(actual_ns.unwrap_or(0) / 1_000_000);
            delay = delay.max(actual.saturating_sub(step.at));
            step.at += delay;
        }
        self.steps.retain(|line| line.at() <= self.length);
    }

    /// Extracts the fault schedule of `plan`. An admin action that occurs three or more times at
    /// fixed times is merged into one periodic step with the average period.
    pub(crate) fn of(plan: &Plan) -> Self {
        let schedule = match &plan.faults {
            FaultPlan::Given(schedule) => schedule.clone(),
            FaultPlan::Drawn { seed, .. } => {
                Schedule::new(*seed, plan.faults.steps().map(|(_, step)| step).collect())
            }
        };
        let (lines, mut steps) = (schedule.typed_lines(), Vec::<Step>::new());
        for line in &lines {
            let is_same = |it: &&Step| {
                line.admin_action().is_some()
                    && !line.follows
                    && !it.follows
                    && it.directive == line.directive
            };
            let mut step = line.clone();
            if let [first, between @ .., _, last] = &*Vec::from_iter(lines.iter().filter(is_same)) {
                if steps.iter().any(|it| is_same(&it)) {
                    continue;
                }
                let period = (last.at() - first.at()) / (between.len() as u64 + 2);
                step.repeats = Some((Duration::from_millis(period.max(1)), plan.time_limit()));
            }
            steps.push(step);
        }
        let (spacing, timeline) =
            (schedule.spacing().map(millis), Timeline::new(schedule.seed(), steps));
        let mut timeline = Timeline {
            spacing,
            names: schedule.node_names().to_vec(),
            tracks_first_start: schedule.tracks_first_start(),
            allows_async_io: schedule.allows_async_io(),
            ..timeline
        };
        let steps = &timeline.steps;
        let is_period = |period: &usize| {
            steps.len().is_multiple_of(*period) && steps[*period..] == steps[..steps.len() - period]
        };
        timeline.cycle = (1..=steps.len() / 2).find(is_period).filter(|_| steps[0].follows);
        timeline.with_length(millis(plan.time_limit()))
    }

    /// Returns the lines of the schedule, without its seed.
    pub fn lines(&self) -> Vec<String> {
        let settings = [
            self.lists_points.then(|| "list crash-points".to_owned()),
            self.tracks_first_start.then(|| "track first-start".to_owned()),
            self.allows_async_io.then(|| "allow async-io".to_owned()),
            self.spacing.map(|it| format!("space crash-points by {it}ms")),
        ];
        let cycle = self.repeated_cycle();
        let named = |step: &Step| Schedule::name_nodes(&step.to_string(), &self.names);
        let steps = cycle.unwrap_or(&self.steps).iter().map(named);
        let repeat =
            cycle.map(|cycle| format!("then repeat {} times", self.steps.len() / cycle.len()));
        settings.into_iter().flatten().chain(steps).chain(repeat).collect()
    }

    /// Returns the number of lines that are steps.
    pub(super) fn written_steps(&self) -> usize {
        self.repeated_cycle().map_or(self.steps.len(), |cycle| cycle.len() + 1)
    }

    pub(super) fn schedule(&self) -> Result<Schedule, Unsuitable> {
        let settings = (self.lists_points, self.spacing.map(Duration::from_millis));
        Schedule::of_lines(self.seed, &self.steps, settings)
            .map(|schedule| schedule.with_first_start_tracked(self.tracks_first_start))
            .map(|schedule| schedule.with_async_io(self.allows_async_io))
            .and_then(|schedule| schedule.for_nodes(&self.names).ok())
            .ok_or_else(|| Unsuitable("the schedule has too many steps".into()))
    }

    /// Returns `plan` with this timeline's faults and length.
    ///
    /// # Errors
    /// Fails if the timeline is not a valid schedule.
    pub(crate) fn apply_to(&self, plan: &Plan) -> Result<Plan, Unsuitable> {
        let time_limit_s = Duration::from_millis(self.length).as_secs_f64();
        Ok(Plan { faults: FaultPlan::Given(self.schedule()?), time_limit_s, ..plan.clone() })
    }

    /// Like [`apply_to`](Self::apply_to), but a seed other than that of the faults in `plan` also becomes
    /// the seed of the clients and the nodes.
    pub fn apply_with_seed(&self, plan: &Plan) -> Result<Plan, Unsuitable> {
        let own = match &plan.faults {
            FaultPlan::Given(schedule) => schedule.seed(),
            FaultPlan::Drawn { seed, .. } => *seed,
        };
        let seed = if self.seed == own { plan.seed } else { self.seed };
        Ok(Plan { seed, ..self.apply_to(plan)? })
    }

    /// Shortens `command`, which reproduces `plan`, by replacing its fault arguments with this
    /// schedule's text. That text keeps `every` steps instead of listing each repetition.
    pub(crate) fn shorten_command(&self, command: &str, plan: &Plan) -> String {
        let lines: String = self.lines().into_iter().map(|line| format!("; {line}")).collect();
        let text = quote(format!("seed {}{lines}", self.seed));
        command.replace(&plan.faults.arguments(), &format!("--schedule {text}"))
    }

    /// Sets the run's length. Admin actions that repeat throughout the run are extended to match.
    pub(super) fn with_length(mut self, length: u64) -> Self {
        for step in self.steps.iter_mut().filter(|step| step.is_background()) {
            step.repeats = step.repeats.map(|(period, _)| (period, Duration::from_millis(length)));
        }
        Timeline { length, ..self }
    }

    /// Returns the timeline with other steps, and the same length. Steps of the sequence that have
    /// lost their purpose are dropped: those that heal nothing, and waits for nothing.
    pub(super) fn with_steps(&self, steps: impl IntoIterator<Item = Step>) -> Self {
        let (mut kept, mut heals, mut is_armed) = (Vec::<Step>::new(), Vec::new(), false);
        for mut step in steps {
            if step.waits_for_crash_point() && !std::mem::take(&mut is_armed) {
                step = step::wait(None, step.wait().map_or(0, |it| millis(it.time)));
            }
            is_armed = step.fixed_delay().is_none()
                && (is_armed || step.follows && step.crash_point().is_some());
            let fault = &step.step.fault;
            heals.extend(fault.healing_step());
            let heal =
                if matches!(fault, Fault::Restart(_)) { &Fault::Restart(None) } else { fault };
            let is_heal = step.follows && step.directive.is_none() && !fault.is_injection();
            let is_awaited = match step.wait().and_then(|wait| wait.event.as_ref()) {
                Some(Event::Admin) => kept.iter().any(|step| step.admin_action().is_some()),
                Some(Event::Membership) => {
                    kept.iter().any(|step| step.step.fault.is_reconfiguration())
                }
                _ => true,
            };
            if let Some((earlier, later)) =
                kept.last().and_then(Step::fixed_delay).zip(step.fixed_delay())
            {
                kept.pop();
                kept.push(step::wait(None, earlier + later));
            } else if is_awaited && (!is_heal || heals.contains(heal)) {
                kept.push(step);
            }
        }
        let spacing = self.spacing.filter(|_| kept.iter().any(|step| step.crash_point().is_some()));
        let cycle = self.cycle.filter(|_| kept.len() == self.steps.len());
        let (lists_points, timeline) = (self.lists_points, Timeline::new(self.seed, kept));
        Timeline { spacing, cycle, lists_points, ..timeline }
            .with_settings_of(self)
            .with_length(self.length)
    }

    /// Returns the timeline with the node names of `other`, and those of its settings that still apply.
    pub(super) fn with_settings_of(self, other: &Timeline) -> Self {
        Timeline {
            names: other.names.clone(),
            tracks_first_start: other.tracks_first_start && self.has_power_loss(),
            allows_async_io: other.allows_async_io && self.has_tracing(),
            ..self
        }
    }

    /// Returns the number of steps that remain without the last `left`. A timeline of cycles keeps whole
    /// ones, and enough of them to be a repetition.
    pub(super) fn steps_before_last(&self, left: usize) -> usize {
        let begun = self.steps.len().saturating_sub(left);
        let whole =
            self.cycle.map_or(begun, |cycle| begun.div_ceil(cycle).max(2).saturating_mul(cycle));
        whole.min(self.steps.len())
    }

    /// Returns whether the run traces its nodes for crash points.
    pub(super) fn has_tracing(&self) -> bool {
        self.lists_points || self.targeted_crash_points().next().is_some()
    }

    pub(super) fn has_sequence(&self) -> bool {
        self.steps.last().is_some_and(|step| step.follows)
    }

    /// Returns the kinds of fault in the timeline, as findings and known issues name them.
    pub(super) fn fault_kinds(&self) -> Kinds {
        // A drill has hundreds of steps, but few verbs. Only actions and custom faults also have a name.
        let mut verbs = std::collections::BTreeSet::new();
        let is_new = |step: &&Step| {
            verbs.insert((step.verb(), step.admin_action().map(str::to_owned)))
                || step.verb() == "inject"
        };
        self.steps.iter().filter(is_new).filter_map(Step::kind).collect()
    }

    pub(super) fn targeted_crash_points(&self) -> impl Iterator<Item = &CrashPoint> {
        self.steps.iter().filter_map(|step| Some(&step.crash_point()?.point))
    }

    pub(super) fn crashes_during_first_start(&self) -> bool {
        self.steps.iter().filter_map(Step::crash_point).any(|it| it.is_first_start)
    }

    pub(super) fn has_power_loss(&self) -> bool {
        self.steps.iter().any(|step| step.verb() == POWER_LOSS)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::hunt::tests::store_without_checksums;
    use rashomon_harness::system::System;

    #[test]
    fn a_run_is_minimised_from_the_times_and_nodes_that_its_faults_had() {
        let profile = store_without_checksums().profile(3).unwrap();
        let schedule =
            "at 1s kill leader; at 2s restart everyone; at 3s pause leader".parse().unwrap();
        let plan = Plan::new(profile, 3, 1, Duration::from_secs(30));
        let plan = Plan { faults: FaultPlan::Given(schedule), ..plan };
        let span = |verb: &str, from_s: u64, to_s: u64| {
            json!({
                "id": 1, "kind": verb, "asked": format!("{verb} leader"), "done": format!("{verb} n2"),
                "sentence": "", "from_ns": from_s * 1_000_000_000, "to_ns": to_s * 1_000_000_000,
                "took_effect": true, "observed": "",
            })
        };
        for (leaders, target) in [(0, "n2"), (1, "leader")] {
            let leaders = vec![json!({ "node": "n2", "term": 1, "time_ns": 0 }); leaders];
            let faults = [span("kill", 1, 6), span("pause", 7, 9)];
            let coverage = json!({ "faults": faults, "leaders": leaders, "overlapping": 0, "successful_reads": 0 });
            let mut timeline = Timeline::of(&plan);
            timeline.follow(&serde_json::from_value(coverage).unwrap());
            let steps =
                timeline.steps.iter().map(|it| (it.at() / 1_000, it.step.fault.to_string()));
            let (kill, pause) = (format!("kill {target}"), format!("pause {target}"));
            assert_eq!(
                Vec::from_iter(steps),
                [(1, kill), (6, "restart everyone".into()), (7, pause)]
            );
        }
    }
}
