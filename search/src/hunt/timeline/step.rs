//! What a hunt needs to know about a line of a schedule. Times are in milliseconds.

use std::time::Duration;

use rashomon_harness::internal::judge::fault_kinds;
use rashomon_nemesis::internal::language::fault::Fault;
use rashomon_nemesis::internal::language::nodes::{NodeSet, Pick};
use rashomon_nemesis::internal::language::role::Role;
use rashomon_nemesis::internal::language::schedule::step::Step;
use rashomon_nemesis::internal::language::schedule::step::StepKind;
use rashomon_nemesis::internal::language::schedule::step::Timing;
use rashomon_nemesis::internal::language::schedule::when::Then;
use rashomon_nemesis::internal::language::wait::{Event, Wait};
use rashomon_nemesis::{NodeFault, Shutdown};

pub(crate) fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// Returns a step of the sequence that waits for `event`, for at most `time`.
pub(crate) fn wait(event: Option<Event>, time: u64) -> Step {
    Step::then(Wait::new(event, Duration::from_millis(time)))
}

/// Returns a step of the sequence that waits for a random time of up to twice `mean`.
pub(crate) fn random_wait(mean: u64) -> Step {
    let mean = Duration::from_millis(mean);
    Step::then(Wait::new(None, mean).with_jitter(mean))
}

/// Returns the steps whose faults the sequence `steps` leaves active.
pub(crate) fn active_after(steps: &[Step]) -> impl Iterator<Item = &Step> {
    let is_active = |(index, step): &(usize, &Step)| {
        let heal = step.healing_step().filter(|_| step.lasts.is_none());
        // A fault at a crash point comes at an unknown time.
        let is_healed = |heal| step.crash_point().is_none() && steps[*index..].contains(&heal);
        step.is_in_sequence() && heal.is_some_and(|heal| !is_healed(Step::then(heal)))
    };
    steps.iter().enumerate().filter(is_active).map(|(_, step)| step)
}

/// Returns the steps that heal the faults which the sequence `steps` leaves active.
pub(crate) fn heals_of(steps: &[Step]) -> Vec<Step> {
    let mut heals = Vec::new();
    for heal in active_after(steps).filter_map(StepExt::healing_step) {
        let heal = Step::then(heal);
        if !heals.contains(&heal) {
            heals.push(heal);
        }
    }
    heals
}

pub(crate) trait StepExt {
    /// Returns the time of a step outside the sequence.
    fn start(&self) -> u64;

    /// Returns the latest time at which the fault of a step outside the sequence can end.
    fn end(&self) -> u64;

    /// Returns the same step at another time.
    fn with_start_time(&self, at: u64) -> Step;

    /// Returns the name of the step's admin action, if it has one.
    fn admin_action(&self) -> Option<&str>;

    /// Returns whether the step is an admin action that repeats throughout the run.
    fn is_background(&self) -> bool;

    fn waits_for_crash_point(&self) -> bool;

    /// Returns the time of a wait that has neither an event nor a random part.
    fn fixed_delay(&self) -> Option<u64>;

    /// Returns the fault that heals that of the step, if any does.
    fn healing_step(&self) -> Option<Fault>;

    /// Returns whether the step changes the members or transfers the leadership.
    fn is_reconfiguration(&self) -> bool;

    /// Returns the kind of fault that the step injects, if it injects one.
    fn fault_kind(&self) -> Option<String>;

    /// Returns the step with a kill in place of another shutdown.
    fn as_kill(&self) -> Step;

    /// Returns a step that injects the same fault without waiting for a crash point. Returns `None`
    /// if the step has no crash point, or its fault needs one.
    fn without_crash_point(&self) -> Option<Step>;
}

impl StepExt for Step {
    fn start(&self) -> u64 {
        millis(self.at)
    }

    fn end(&self) -> u64 {
        let (window, hold) =
            self.crash_point().map_or_else(Default::default, |it| (it.window, it.hold));
        let last = match self.timing {
            Timing::Every { until, .. } => until,
            _ => self.at + window.unwrap_or_default(),
        };
        millis(last + hold + self.lasts.unwrap_or_default())
    }

    fn with_start_time(&self, at: u64) -> Step {
        let mut moved = Step { at: Duration::from_millis(at), ..self.clone() };
        if let Timing::Every { until, .. } = &mut moved.timing {
            *until = (*until + moved.at).saturating_sub(self.at);
        }
        moved
    }

    fn admin_action(&self) -> Option<&str> {
        match &self.kind {
            StepKind::Admin { action, .. } => Some(action),
            _ => None,
        }
    }

    fn is_background(&self) -> bool {
        matches!(self.timing, Timing::Every { .. }) && self.admin_action().is_some()
    }

    fn waits_for_crash_point(&self) -> bool {
        self.wait().is_some_and(|it| it.event == Some(Event::CrashPoint))
    }

    fn fixed_delay(&self) -> Option<u64> {
        let is_fixed = |wait: &&Wait| wait.event.is_none() && wait.jitter.is_zero();
        self.wait().filter(is_fixed).map(|wait| millis(wait.time))
    }

    fn healing_step(&self) -> Option<Fault> {
        self.fault()?.healing_step()
    }

    fn is_reconfiguration(&self) -> bool {
        self.fault().is_some_and(Fault::is_reconfiguration)
    }

    fn fault_kind(&self) -> Option<String> {
        match &self.kind {
            StepKind::Admin { action: name, .. } | StepKind::Custom { fault: name, .. } => {
                Some(format!("{} {name}", self.verb()))
            }
            _ => fault_kinds::of_verb(self.verb()),
        }
    }

    fn as_kill(&self) -> Step {
        let mut step = self.clone();
        if let Some(Fault::Shutdown(shutdown, _)) = step.fault_mut() {
            *shutdown = Shutdown::Kill;
        }
        step
    }

    fn without_crash_point(&self) -> Option<Step> {
        let when = self.crash_point().filter(|when| !when.is_first_start)?;
        // Any one of the watched nodes may have reached the point.
        let is_single =
            matches!(*when.nodes.0, [Pick::Node(_) | Pick::Leader | Pick::Role(Role::Victim)]);
        let node = if is_single { when.nodes.0[0] } else { Pick::Random(1) };
        match &when.then {
            Then::Fault(fault) => {
                let mut fault = fault.clone();
                for pick in fault.sets_mut().into_iter().flat_map(|set| &mut set.0) {
                    if *pick == Pick::Role(Role::Victim)
                        || !is_single && when.nodes.0.contains(pick)
                    {
                        *pick = node;
                    }
                }
                Some(Step { kind: fault.into(), ..self.clone() })
            }
            Then::Continue => {
                let kind = Fault::Node(NodeFault::Pause, NodeSet::from(node)).into();
                Some(Step {
                    kind,
                    lasts: Some(when.hold.max(Duration::from_millis(1))),
                    ..self.clone()
                })
            }
            Then::Fail(_) => None,
        }
    }
}
