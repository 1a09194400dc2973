//! The settings and fault schedule of one run of a hunt. Each step of the schedule stores its times
//! as numbers and its action as text, so it can be moved, dropped or repeated.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use rashomon_nemesis::{CrashPoint, FaultPlan, Schedule, TextDuration, parse_duration, verbs};
use serde::{Deserialize, Deserializer, Serialize};

use super::point_coverage::Kind;
use crate::plan::{Nemesis, Plan, Request};
use crate::shell::quote;
use crate::system::{System, Unsuitable};
use crate::triage::fault_kinds::{self, Kinds};

/// Schedule verb for a power loss.
pub(super) const POWER_LOSS: &str = "power-loss";
/// Time that clients run before the first fault, in milliseconds.
pub(super) const WARM_UP: u64 = 1_000;
/// Time that clients run after the last fault has ended, in milliseconds.
pub(super) const COOL_DOWN: u64 = 1_500;
/// The lowest rate to which a finding is minimised, in operations per second.
const LOW_RATE: u32 = 50;
/// The length of a run without faults, in milliseconds.
pub(super) const FAULT_FREE_LENGTH: u64 = 6_000;

/// The cluster and client settings of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Setup {
    /// The store with its settings.
    pub store: String,
    /// The workload's name.
    pub workload: String,
    /// The cluster size.
    pub nodes: u16,
    /// The number of clients.
    pub concurrency: u16,
    /// Operations per second.
    pub rate: u32,
    /// Whether clients switch to another node for each operation.
    pub roam: bool,
}

impl Setup {
    /// Returns the setup with a fifth of the load, unless its load is already low.
    #[doc(hidden)]
    pub fn with_lower_load(&self) -> Option<Self> {
        let (rate, concurrency) = ((self.rate / 5).max(LOW_RATE), self.concurrency.min(10));
        (rate < self.rate).then(|| Setup { rate, concurrency, ..self.clone() })
    }
}

/// One line of a schedule. Times are in milliseconds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Step {
    pub(super) at: u64,
    /// The period, if the step repeats.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) every: Option<u64>,
    /// Time at which the step stops repeating or stops waiting for its crash point.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) until: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) aim: Option<CrashPointTrigger>,
    /// The fault without its times: `kill n2`.
    #[serde(deserialize_with = "deserialize_action")]
    pub(super) action: String,
    /// Duration of the fault, written after `for`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) lasts: Option<u64>,
    /// Whether this fault repeats throughout the run to make crash points reachable.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_background_fault: bool,
    /// Whether the step waits for a crash point during the cluster's first start.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_first_start: bool,
}

/// Deserialises a step's action, replacing old fault names with current ones. Steps stored by an
/// earlier release then compare equal to new ones.
fn deserialize_action<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    String::deserialize(deserializer).map(|action| verbs::to_current(&action))
}

/// The crash point that a node must reach before a step's fault is injected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct CrashPointTrigger {
    pub(super) node: String,
    pub(super) point: CrashPoint,
    pub(super) hold: u64,
}

impl CrashPointTrigger {
    /// Parses the text between `when` and `then` in a schedule line.
    fn parse_clause(text: &str) -> Option<Self> {
        let held =
            text.rsplit_once(" hold ").and_then(|(it, time)| Some((it, parse_millis(time)?)));
        let (text, hold) = held.unwrap_or((text, 0));
        let start =
            [" calls ", " enters ", " logs "].iter().filter_map(|it| text.find(it)).min()?;
        Some(CrashPointTrigger {
            node: text[..start].to_owned(),
            point: text[start + 1..].parse().ok()?,
            hold,
        })
    }
}

/// Parses a schedule time into milliseconds.
fn parse_millis(word: &str) -> Option<u64> {
    parse_duration(word).ok().map(|time| time.as_millis() as u64)
}

impl Step {
    pub(super) fn new(at: u64, action: impl Into<String>, lasts: Option<u64>) -> Self {
        Step { at, action: action.into(), lasts, ..Step::default() }
    }

    /// Parses a line produced by [`Schedule::lines`].
    pub(super) fn parse_line(line: &str) -> Option<Self> {
        let (at, rest) = line.strip_prefix("at ")?.split_once(' ')?;
        let is_first_start = at == "start";
        let at = if is_first_start { 0 } else { parse_millis(at)? };
        let (until, rest) = match rest.strip_prefix("until ").and_then(|it| it.split_once(' ')) {
            Some((until, rest)) => (Some(parse_millis(until)?), rest),
            None => (None, rest),
        };
        let lasting =
            rest.rsplit_once(" for ").and_then(|(it, time)| Some((it, Some(parse_millis(time)?))));
        let (action, lasts) = lasting.unwrap_or((rest, None));
        let aimed = action.strip_prefix("when ").and_then(|it| it.rsplit_once(" then "));
        let (aim, action) = match aimed {
            Some((aim, action)) => (Some(CrashPointTrigger::parse_clause(aim)?), action),
            None => (None, action),
        };
        Some(Step { until, aim, is_first_start, ..Step::new(at, action, lasts) })
    }

    /// Returns the latest time at which the step's fault can end.
    pub(super) fn end(&self) -> u64 {
        let hold = self.aim.as_ref().map_or(0, |aim| aim.hold);
        self.until.unwrap_or(self.at) + hold + self.lasts.unwrap_or(0)
    }

    /// Returns the same step at another time.
    pub(super) fn with_start_time(&self, at: u64) -> Self {
        Step { at, until: self.until.map(|until| until - self.at + at), ..self.clone() }
    }

    /// Returns the name of the step's admin action, if it has one.
    pub(super) fn admin_action(&self) -> Option<&str> {
        self.action.strip_prefix("admin ")?.split(' ').next()
    }

    /// Returns whether the step is an admin action or fault that repeats throughout the run.
    pub(super) fn is_background(&self) -> bool {
        self.is_background_fault || self.every.is_some() && self.admin_action().is_some()
    }

    /// Returns the same step, repeated with this period. [`Timeline::with_length`] later sets when
    /// the repetition ends.
    pub(super) fn repeated(self, period: u64) -> Self {
        let is_background_fault = self.aim.is_none() && self.admin_action().is_none();
        Step { every: Some(period), is_background_fault, ..self }
    }

    /// Returns whether the step equals `other` apart from its timing.
    fn same_action(&self, other: &Step) -> bool {
        (&self.aim, &self.action, self.lasts) == (&other.aim, &other.action, other.lasts)
    }

    pub(super) fn verb(&self) -> &str {
        self.action.split(' ').next().unwrap_or_default()
    }

    /// Returns the kind of fault that the step injects, if it injects one.
    pub(super) fn kind(&self) -> Option<String> {
        fault_kinds::of_step(&self.action)
    }

    /// Returns the step with a kill in place of its verb.
    pub(super) fn as_kill(&self) -> Self {
        Step { action: self.action.replacen(self.verb(), fault_kinds::KILL, 1), ..self.clone() }
    }

    /// Returns a step that injects the same fault at the time `at`, without waiting for a crash
    /// point. Returns `None` if the step has no crash point, or its fault needs one.
    pub(super) fn without_crash_point(&self, at: u64) -> Option<Self> {
        let aim = self.aim.as_ref().filter(|_| !self.is_first_start)?;
        match self.verb() {
            "fail" => None,
            "continue" => Some(Step::new(at, format!("pause {}", aim.node), Some(aim.hold.max(1)))),
            _ => Some(Step::new(at, &self.action, self.lasts)),
        }
    }

    /// Returns the kind of action without times or node names: `kill`, `kill everyone`, `admin
    /// compact`.
    fn action_kind(&self) -> String {
        match (self.admin_action(), &self.aim) {
            (Some(name), _) => format!("admin {name}"),
            (None, Some(_)) => format!("{} at a crash point", self.verb()),
            (None, None) if self.action.ends_with(" everyone") => self.action.clone(),
            (None, None) => self.verb().to_owned(),
        }
    }
}

/// A number of milliseconds, displayed in the schedule syntax.
struct ScheduleTime(u64);

impl fmt::Display for ScheduleTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            ms @ 1..1_000 => write!(f, "{ms}ms"),
            ms => TextDuration(Duration::from_millis(ms)).fmt(f),
        }
    }
}

/// Formats the `when` clause, with a trailing space.
impl fmt::Display for CrashPointTrigger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "when {} {} ", self.node, self.point)?;
        if self.hold == 0 { Ok(()) } else { write!(f, "hold {} ", ScheduleTime(self.hold)) }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.every {
            Some(period) => {
                write!(f, "every {} from {} ", ScheduleTime(period), ScheduleTime(self.at))?;
            }
            None if self.is_first_start => f.write_str("at start ")?,
            None => write!(f, "at {} ", ScheduleTime(self.at))?,
        }
        if let Some(until) = self.until {
            write!(f, "until {} ", ScheduleTime(until))?;
        }
        if let Some(aim) = &self.aim {
            write!(f, "{aim}then ")?;
        }
        f.write_str(&self.action)?;
        self.lasts.map_or(Ok(()), |lasts| write!(f, " for {}", ScheduleTime(lasts)))
    }
}

/// The faults of a run, and its length.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timeline {
    /// The seed of the schedule's random choices.
    pub(super) seed: u64,
    pub(super) steps: Vec<Step>,
    /// Time that the clients run, in milliseconds.
    pub(super) length: u64,
    /// Whether the run records which crash points the nodes reach.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) lists_points: bool,
    /// If set, crash point steps fire one at a time, with this many milliseconds between them
    /// (`space crash-points by`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) spacing: Option<u64>,
    /// The kind of crash point that this schedule targets, such as disk calls or log lines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) kind: Option<Kind>,
}

impl Timeline {
    /// Returns a timeline of these steps, which ends soon after the last of them.
    pub(super) fn new(seed: u64, steps: Vec<Step>) -> Self {
        let ends = steps.iter().filter(|step| !step.is_background()).map(Step::end);
        let length = ends.max().map_or(FAULT_FREE_LENGTH, |end| end + COOL_DOWN);
        Timeline { seed, steps, length, lists_points: false, spacing: None, kind: None }
            .with_length(length)
    }

    /// Extracts the fault schedule of `plan`, with times rounded down to milliseconds. An admin
    /// action that occurs three or more times is merged into one periodic step with the average
    /// period. If crash points fire one at a time (`space crash-points`), other repeated steps are
    /// merged too.
    pub fn of(plan: &Plan) -> Self {
        let schedule = match &plan.faults {
            FaultPlan::Given(schedule) => schedule.clone(),
            FaultPlan::Drawn { seed, .. } => {
                Schedule::new(*seed, plan.faults.steps().map(|(_, step)| step).collect())
            }
        };
        let length = plan.time_limit().as_millis() as u64;
        let lines: Vec<Step> =
            schedule.lines().iter().filter_map(|it| Step::parse_line(it)).collect();
        let spacing = schedule.spacing().map(|it| it.as_millis() as u64);
        let mut steps: Vec<Step> = Vec::new();
        for mut step in lines.iter().cloned() {
            if step.admin_action().is_some() || spacing.is_some() {
                let same = lines.iter().filter(|it| it.same_action(&step));
                if let [first, between @ .., _, last] = &*Vec::from_iter(same) {
                    if steps.iter().any(|it| it.same_action(&step)) {
                        continue;
                    }
                    let period = (last.at - first.at) / (between.len() as u64 + 2);
                    let until = if step.admin_action().is_some() { length } else { last.at };
                    step = Step { until: Some(until), ..step.repeated(period.max(1)) };
                }
            } else if step.aim.is_some() && !step.is_first_start {
                step.until = Some(step.until.unwrap_or(length));
            }
            steps.push(step);
        }
        Timeline { seed: schedule.seed(), steps, length, lists_points: false, spacing, kind: None }
    }

    /// Returns the lines of the schedule, without its seed.
    pub fn lines(&self) -> Vec<String> {
        let list = self.lists_points.then(|| "list crash-points".to_owned());
        let space = self.spacing.map(|it| format!("space crash-points by {}", ScheduleTime(it)));
        list.into_iter().chain(space).chain(self.steps.iter().map(Step::to_string)).collect()
    }

    fn schedule_text(&self) -> String {
        let lines = self.lines().into_iter().map(|line| format!("; {line}"));
        format!("seed {}{}", self.seed, lines.collect::<String>())
    }

    fn parse_schedule(&self) -> Result<Schedule, Unsuitable> {
        let text = self.schedule_text();
        text.parse().map_err(|error| Unsuitable(format!("cannot parse `{text}`: {error}")))
    }

    /// Returns `plan` with this timeline's faults and length.
    ///
    /// # Errors
    /// Fails if the timeline is not a valid schedule.
    pub fn apply_to(&self, plan: &Plan) -> Result<Plan, Unsuitable> {
        let time_limit_s = Duration::from_millis(self.length).as_secs_f64();
        Ok(Plan { faults: FaultPlan::Given(self.parse_schedule()?), time_limit_s, ..plan.clone() })
    }

    /// Shortens `command`, which reproduces `plan`, by replacing its fault arguments with this
    /// schedule's text. That text keeps `every` steps instead of listing each repetition.
    pub fn shorten_command(&self, command: &str, plan: &Plan) -> String {
        command.replace(
            &plan.faults.arguments(),
            &format!("--schedule {}", quote(self.schedule_text())),
        )
    }

    /// Sets the run's length. Steps that repeat throughout the run, including repeated crash point
    /// steps, are extended to match.
    pub(super) fn with_length(mut self, length: u64) -> Self {
        for step in &mut self.steps {
            if step.is_background_fault || step.every.is_some() && step.aim.is_some() {
                let lasts = step.lasts.filter(|_| step.is_background_fault).unwrap_or(0);
                step.until = Some(length.saturating_sub(COOL_DOWN.max(lasts)).max(step.at));
            } else if step.is_background() {
                step.until = Some(length);
            }
        }
        Timeline { length, ..self }
    }

    /// Returns the kinds of fault in the timeline, as findings and known issues name them.
    pub(super) fn fault_kinds(&self) -> Kinds {
        self.steps.iter().filter_map(Step::kind).collect()
    }

    /// Returns the kinds of action in the timeline.
    pub(super) fn action_kinds(&self) -> BTreeSet<String> {
        self.steps.iter().map(Step::action_kind).collect()
    }

    /// Returns the kinds of admin action and fault that repeat throughout the run. Periodic
    /// restarts are omitted, because faults at crash points restart nodes anyway.
    pub(super) fn background_actions(&self) -> BTreeSet<String> {
        let counts =
            |step: &&Step| step.is_background() && !matches!(step.verb(), "kill" | POWER_LOSS);
        self.steps.iter().filter(counts).map(Step::action_kind).collect()
    }

    pub(super) fn targeted_crash_points(&self) -> impl Iterator<Item = &CrashPoint> {
        self.steps.iter().filter_map(|step| Some(&step.aim.as_ref()?.point))
    }

    pub(super) fn crashes_during_first_start(&self) -> bool {
        self.steps.iter().any(|step| step.is_first_start)
    }

    pub(super) fn has_power_loss(&self) -> bool {
        self.steps.iter().any(|step| step.verb() == POWER_LOSS)
    }
}

/// One run of a hunt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Trial {
    /// The cluster and client settings.
    pub setup: Setup,
    /// Name of the fault pattern.
    pub pattern: String,
    /// The fault schedule. Its seed is also the run's seed.
    pub timeline: Timeline,
}

impl Trial {
    /// Describes the run of `plan` as a trial.
    #[doc(hidden)]
    pub fn of(plan: &Plan) -> Self {
        let setup = Setup {
            store: plan.store.clone(),
            workload: plan.workload.to_string(),
            nodes: plan.nodes,
            concurrency: plan.concurrency,
            rate: plan.rate as u32,
            roam: plan.roam,
        };
        Trial { setup, pattern: String::new(), timeline: Timeline::of(plan) }
    }

    /// Returns the plan for this trial. `system` must be the store named in its setup.
    ///
    /// # Errors
    /// Fails if the system does not support the trial.
    pub fn plan(&self, system: &dyn System, bug: Option<&str>) -> Result<Plan, Unsuitable> {
        let Trial { setup, timeline, .. } = self;
        let workload = crate::plan::workload(system, &setup.workload)?;
        let request = Request {
            nodes: Some(setup.nodes),
            bug: bug.map(str::to_owned),
            workload: Some(workload),
            concurrency: setup.concurrency,
            rate: setup.rate.into(),
            time_limit: Duration::from_millis(timeline.length),
            roam: setup.roam,
            nemesis: Some(Nemesis::Schedule(timeline.parse_schedule()?)),
            seed: Some(timeline.seed),
            ..Request::default()
        };
        request.plan_with_any_faults(system)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_fault_names_in_stored_steps_are_updated() {
        let step: Step = serde_json::from_str(r#"{"at":1,"action":"drift n1 at 25%"}"#).unwrap();
        assert_eq!(step, Step::new(1, "clock-drift n1 at 25%", None));
    }
}
