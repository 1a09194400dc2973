//! The fault schedule of one run of a hunt, as lines that can be moved, dropped or repeated, and
//! the run's length. Times are in milliseconds.

pub(crate) mod step;

use std::num::NonZeroUsize;
use std::time::Duration;

use rashomon_checker::internal::common::sort;
use rashomon_checker::internal::common::text::quote;
use rashomon_harness::internal::judge::fault_kinds::{Kinds, POWER_LOSS};
use rashomon_harness::internal::results::statistics::Coverage;
use rashomon_harness::plan::Plan;
use rashomon_harness::system::Unsuitable;
use rashomon_nemesis::internal::language::fault::Fault;
use rashomon_nemesis::internal::language::fault::crash_point::CrashPoint;
use rashomon_nemesis::internal::language::schedule::draft::Draft;
use rashomon_nemesis::internal::language::schedule::settings::Settings;
use rashomon_nemesis::internal::language::schedule::step::Step;
use rashomon_nemesis::internal::language::schedule::step::StepKind;
use rashomon_nemesis::internal::language::schedule::step::Timing;
use rashomon_nemesis::internal::language::wait::Event;
use rashomon_nemesis::{FaultPlan, Schedule};
use serde::{Deserialize, Deserializer, Serialize};

use step::{StepExt, millis};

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
    /// The steps with a time, followed by the sequence.
    #[serde(flatten)]
    pub(super) schedule: Draft,
    /// Time that the clients run.
    pub(super) length: u64,
    /// The number of steps in each cycle, if the steps are a sequence of cycles.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "positive")]
    pub(super) cycle: Option<usize>,
}

/// Reads the number of steps in a cycle, which cannot be 0.
fn positive<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<usize>, D::Error> {
    Ok(Option::<NonZeroUsize>::deserialize(deserializer)?.map(NonZeroUsize::get))
}

impl Timeline {
    /// Returns a timeline of these steps, which has time for all of them even if every wait lasts
    /// until its deadline.
    pub(super) fn new(seed: u64, mut steps: Vec<Step>) -> Self {
        sort::by(&mut steps, |step| step.is_in_sequence());
        let timed = steps.iter().filter(|step| !step.is_in_sequence() && !step.is_background());
        let time = |step: &Step| step.wait().map_or(STEP_TIME + step.end(), |it| millis(it.time));
        let sequence =
            steps.iter().filter(|step| step.is_in_sequence()).map(time).reduce(u64::saturating_add);
        let end = timed.map(Step::end).chain(sequence).max();
        let length = end.map_or(FAULT_FREE_LENGTH, |end| end.saturating_add(COOL_DOWN));
        Timeline { schedule: Draft::new(seed, steps), length, cycle: None }.with_length(length)
    }

    /// Returns a timeline of `length` with these equally long `cycles`, unless there are none.
    pub(super) fn of_cycles(seed: u64, cycles: &[Vec<Step>], length: u64) -> Option<Self> {
        let cycle = Some(cycles.first()?.len());
        Some(Timeline { cycle, ..Timeline::new(seed, cycles.concat()).with_length(length) })
    }

    /// Returns the timeline with its sequence run this many `times`, if it has nothing else.
    pub(super) fn repeated(mut self, times: usize) -> Self {
        if self.schedule.steps.first().is_some_and(|step| step.is_in_sequence()) {
            self.cycle = Some(self.schedule.steps.len());
            self.schedule.steps = vec![self.schedule.steps; times].concat();
        }
        self
    }

    /// Returns the steps of one cycle, if the timeline repeats it unchanged.
    pub(super) fn repeated_cycle(&self) -> Option<&[Step]> {
        let mut cycles = self.schedule.steps.chunks(self.cycle?);
        let first = cycles.next().filter(|first| first.len() < self.schedule.steps.len())?;
        cycles.all(|cycle| cycle == first).then_some(first)
    }

    /// Moves random steps to the times that they had in a run, which may have waited for failovers.
    /// If it knew no leader, the steps also get the nodes that they hit.
    pub(crate) fn follow(&mut self, run: &Coverage) {
        let mut faults =
            run.faults.iter().filter(|span| span.requested_fault().is_some()).peekable();
        let mut healed_ns = None;
        let mut delay = Duration::ZERO;
        for step in &mut self.schedule.steps {
            let mut actual_ns = healed_ns.take().filter(|_| !step.is_injection());
            if let Some(own) = step.fault_mut()
                && let Some(fault) =
                    faults.next_if(|span| span.requested_fault().as_ref() == Some(own))
            {
                (actual_ns, healed_ns) = (Some(fault.from_ns), fault.to_ns);
                if let Some(action) = fault.action().filter(|_| run.leaders.is_empty()) {
                    *own = action.fault();
                }
            }
            let actual = Duration::from_millis(actual_ns.unwrap_or(0) / 1_000_000);
            delay = delay.max(actual.saturating_sub(step.at));
            step.at += delay;
        }
        self.schedule.steps.retain(|line| line.start() <= self.length);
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
        let Draft { seed, steps: lines, settings, names } = schedule.draft();
        let mut steps = Vec::<Step>::new();
        for line in &lines {
            let is_same = |it: &&Step| {
                line.admin_action().is_some()
                    && !line.is_in_sequence()
                    && !it.is_in_sequence()
                    && it.kind == line.kind
            };
            let mut step = line.clone();
            if let [first, between @ .., _, last] = &*Vec::from_iter(lines.iter().filter(is_same)) {
                if steps.iter().any(|it| is_same(&it)) {
                    continue;
                }
                let period = (last.start() - first.start()) / (between.len() as u64 + 2);
                step.timing = Timing::Every {
                    period: Duration::from_millis(period.max(1)),
                    until: plan.time_limit(),
                };
            }
            steps.push(step);
        }
        let mut timeline = Timeline::new(seed, steps);
        timeline.schedule.settings = Settings { lists_crash_points: false, ..settings };
        timeline.schedule.names = names;
        let steps = &timeline.schedule.steps;
        let is_period = |period: &usize| {
            steps.len().is_multiple_of(*period) && steps[*period..] == steps[..steps.len() - period]
        };
        timeline.cycle =
            (1..=steps.len() / 2).find(is_period).filter(|_| steps[0].is_in_sequence());
        timeline.with_length(millis(plan.time_limit()))
    }

    /// Returns the lines of the schedule, without its seed.
    pub fn lines(&self) -> Vec<String> {
        let cycle = self.repeated_cycle();
        let named = |step: &Step| Schedule::name_nodes(&step.to_string(), &self.schedule.names);
        let steps = cycle.unwrap_or(&self.schedule.steps).iter().map(named);
        let repeat = cycle
            .map(|cycle| format!("then repeat {} times", self.schedule.steps.len() / cycle.len()));
        self.schedule.settings.lines().into_iter().chain(steps).chain(repeat).collect()
    }

    /// Returns the number of lines that are steps.
    pub(super) fn written_steps(&self) -> usize {
        self.repeated_cycle().map_or(self.schedule.steps.len(), |cycle| cycle.len() + 1)
    }

    pub(super) fn expand(&self) -> Result<Schedule, Unsuitable> {
        self.schedule.expand().ok_or_else(|| Unsuitable("the schedule has too many steps".into()))
    }

    /// Returns the timeline after `edit` has changed its schedule, and nothing else.
    pub(super) fn edited(mut self, edit: impl FnOnce(&mut Draft)) -> Self {
        edit(&mut self.schedule);
        self
    }

    /// Returns `plan` with this timeline's faults and length.
    ///
    /// # Errors
    /// Fails if the timeline is not a valid schedule.
    pub(crate) fn apply_to(&self, plan: &Plan) -> Result<Plan, Unsuitable> {
        let time_limit_s = Duration::from_millis(self.length).as_secs_f64();
        Ok(Plan { faults: FaultPlan::Given(self.expand()?), time_limit_s, ..plan.clone() })
    }

    /// Like [`apply_to`](Self::apply_to), but a seed other than that of the faults in `plan` also becomes
    /// the seed of the clients and the nodes.
    pub fn apply_with_seed(&self, plan: &Plan) -> Result<Plan, Unsuitable> {
        let own = match &plan.faults {
            FaultPlan::Given(schedule) => schedule.seed(),
            FaultPlan::Drawn { seed, .. } => *seed,
        };
        let seed = if self.schedule.seed == own { plan.seed } else { self.schedule.seed };
        Ok(Plan { seed, ..self.apply_to(plan)? })
    }

    /// Shortens `command`, which reproduces `plan`, by replacing its fault arguments with this
    /// schedule's text. That text keeps `every` steps instead of listing each repetition.
    pub(crate) fn shorten_command(&self, command: &str, plan: &Plan) -> String {
        let lines: String = self.lines().into_iter().map(|line| format!("; {line}")).collect();
        let text = quote(format!("seed {}{lines}", self.schedule.seed));
        command.replace(&plan.faults.arguments(), &format!("--schedule {text}"))
    }

    /// Sets the run's length. Admin actions that repeat throughout the run are extended to match.
    pub(super) fn with_length(mut self, length: u64) -> Self {
        for step in self.schedule.steps.iter_mut().filter(|step| step.is_background()) {
            if let Timing::Every { until, .. } = &mut step.timing {
                *until = Duration::from_millis(length);
            }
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
                && (is_armed || step.is_in_sequence() && step.crash_point().is_some());
            heals.extend(step.healing_step());
            let heals_nothing = step.is_in_sequence()
                && match &step.kind {
                    StepKind::Heal { fault: Fault::Restart(_), .. } => {
                        !heals.contains(&Fault::Restart(None))
                    }
                    StepKind::Heal { fault: Fault::Cure(part, _), .. } => {
                        !heals.contains(&Fault::Cure(*part, None))
                    }
                    StepKind::Heal { fault, .. } => !heals.contains(fault),
                    _ => false,
                };
            let is_awaited = match step.wait().and_then(|wait| wait.event.as_ref()) {
                Some(Event::Admin) => kept.iter().any(|step| step.admin_action().is_some()),
                Some(Event::Membership) => kept.iter().any(|step| step.is_reconfiguration()),
                _ => true,
            };
            if let Some((earlier, later)) =
                kept.last().and_then(Step::fixed_delay).zip(step.fixed_delay())
            {
                kept.pop();
                kept.push(step::wait(None, earlier + later));
            } else if is_awaited && !heals_nothing {
                kept.push(step);
            }
        }
        let has_crash_point = kept.iter().any(|step| step.crash_point().is_some());
        let cycle = self.cycle.filter(|_| kept.len() == self.schedule.steps.len());
        let mut timeline = Timeline { cycle, ..Timeline::new(self.schedule.seed, kept) };
        let settings = self.schedule.settings;
        timeline.schedule.settings =
            Settings { spacing: settings.spacing.filter(|_| has_crash_point), ..settings };
        timeline.with_settings_of(self).with_length(self.length)
    }

    /// Returns the timeline with the node names of `other`, and those of its settings that still apply.
    pub(super) fn with_settings_of(mut self, other: &Timeline) -> Self {
        let Settings { tracks_first_start, allows_async_io, .. } = other.schedule.settings;
        self.schedule.names.clone_from(&other.schedule.names);
        self.schedule.settings.tracks_first_start = tracks_first_start && self.has_power_loss();
        self.schedule.settings.allows_async_io = allows_async_io && self.has_tracing();
        self
    }

    /// Returns the number of steps that remain without the last `left`. A timeline of cycles keeps whole
    /// ones, and enough of them to be a repetition.
    pub(super) fn steps_before_last(&self, left: usize) -> usize {
        let begun = self.schedule.steps.len().saturating_sub(left);
        let whole =
            self.cycle.map_or(begun, |cycle| begun.div_ceil(cycle).max(2).saturating_mul(cycle));
        whole.min(self.schedule.steps.len())
    }

    /// Returns whether the run traces its nodes for crash points.
    pub(super) fn has_tracing(&self) -> bool {
        self.schedule.settings.lists_crash_points || self.targeted_crash_points().next().is_some()
    }

    pub(super) fn has_sequence(&self) -> bool {
        self.schedule.steps.last().is_some_and(|step| step.is_in_sequence())
    }

    /// Returns the kinds of fault in the timeline, as findings and known issues name them.
    pub(super) fn fault_kinds(&self) -> Kinds {
        // A drill has hundreds of steps, but few verbs. Only actions and custom faults also have a name.
        let mut verbs = std::collections::BTreeSet::new();
        let is_new = |step: &&Step| {
            verbs.insert((step.verb(), step.admin_action().map(str::to_owned)))
                || step.verb() == "inject"
        };
        self.schedule.steps.iter().filter(is_new).filter_map(Step::fault_kind).collect()
    }

    pub(super) fn targeted_crash_points(&self) -> impl Iterator<Item = &CrashPoint> {
        self.schedule.steps.iter().filter_map(|step| Some(&step.crash_point()?.point))
    }

    pub(super) fn crashes_during_first_start(&self) -> bool {
        self.schedule.steps.iter().filter_map(Step::crash_point).any(|it| it.is_first_start)
    }

    pub(super) fn has_power_loss(&self) -> bool {
        self.schedule.steps.iter().any(|step| step.verb() == POWER_LOSS)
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
                timeline.schedule.steps.iter().map(|it| (it.start() / 1_000, it.kind.to_string()));
            let (kill, pause) = (format!("kill {target}"), format!("pause {target}"));
            assert_eq!(
                Vec::from_iter(steps),
                [(1, kill), (6, "restart everyone".into()), (7, pause)]
            );
        }
    }
}
