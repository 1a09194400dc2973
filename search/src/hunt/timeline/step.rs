//! What a hunt needs to know about a line of a schedule. Times are in milliseconds.

use std::time::Duration;

use rashomon_harness::internal::judge::fault_kinds;
use rashomon_nemesis::internal::language::directive::{Directive, Then};
use rashomon_nemesis::internal::language::fault::Fault;
use rashomon_nemesis::internal::language::nodes::{NodeSet, Pick};
use rashomon_nemesis::internal::language::role::Role;
use rashomon_nemesis::internal::language::schedule::line::ScheduleLine;
use rashomon_nemesis::internal::language::wait::{Event, Wait};
use rashomon_nemesis::{NodeFault, Shutdown};

pub(crate) type Step = ScheduleLine;

pub(crate) fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// Returns a step of the sequence that waits for `event`, for at most `time`.
pub(crate) fn wait(event: Option<Event>, time: u64) -> Step {
    Step::then_directive(Directive::Wait(Wait::new(event, Duration::from_millis(time))))
}

/// Returns a step of the sequence that waits for a random time of up to twice `mean`.
pub(crate) fn random_wait(mean: u64) -> Step {
    let mean = Duration::from_millis(mean);
    Step::then_directive(Directive::Wait(Wait::new(None, mean).with_jitter(mean)))
}

/// Returns the steps whose faults the sequence `steps` leaves active.
pub(crate) fn active_after(steps: &[Step]) -> impl Iterator<Item = &Step> {
    let is_active = |(index, step): &(usize, &Step)| {
        let heal = step.step.fault.healing_step().filter(|_| step.duration().is_none());
        // A fault at a crash point comes at an unknown time.
        let is_healed = |heal| step.crash_point().is_none() && steps[*index..].contains(&heal);
        step.follows && heal.is_some_and(|heal| !is_healed(Step::then(heal)))
    };
    steps.iter().enumerate().filter(is_active).map(|(_, step)| step)
}

/// Returns the steps that heal the faults which the sequence `steps` leaves active.
pub(crate) fn heals_of(steps: &[Step]) -> Vec<Step> {
    let mut heals = Vec::new();
    for heal in active_after(steps).filter_map(|step| step.step.fault.healing_step()) {
        let heal = Step::then(heal);
        if !heals.contains(&heal) {
            heals.push(heal);
        }
    }
    heals
}

pub(crate) trait StepExt {
    /// Returns the time of a step outside the sequence.
    fn at(&self) -> u64;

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

    /// Returns the keyword of the step's action, such as `kill`.
    fn verb(&self) -> &'static str;

    /// Returns the kind of fault that the step injects, if it injects one.
    fn kind(&self) -> Option<String>;

    /// Returns the step with a kill in place of another shutdown.
    fn as_kill(&self) -> Step;

    /// Returns a step that injects the same fault without waiting for a crash point. Returns `None`
    /// if the step has no crash point, or its fault needs one.
    fn without_crash_point(&self) -> Option<Step>;
}

impl StepExt for Step {
    fn at(&self) -> u64 {
        millis(self.step.at)
    }

    fn end(&self) -> u64 {
        let (window, hold) =
            self.crash_point().map_or_else(Default::default, |it| (it.window, it.hold));
        let last =
            self.repeats.map_or(self.step.at + window.unwrap_or_default(), |(_, until)| until);
        millis(last + hold + self.duration().unwrap_or_default())
    }

    fn with_start_time(&self, at: u64) -> Step {
        let (mut moved, at) = (self.clone(), Duration::from_millis(at));
        moved.step.at = at;
        moved.repeats =
            self.repeats.map(|(period, until)| (period, (until + at).saturating_sub(self.step.at)));
        moved
    }

    fn admin_action(&self) -> Option<&str> {
        match &self.directive {
            Some(Directive::Admin { action, .. }) => Some(action),
            _ => None,
        }
    }

    fn is_background(&self) -> bool {
        self.repeats.is_some() && self.admin_action().is_some()
    }

    fn waits_for_crash_point(&self) -> bool {
        self.wait().is_some_and(|it| it.event == Some(Event::CrashPoint))
    }

    fn fixed_delay(&self) -> Option<u64> {
        let is_fixed = |wait: &&Wait| wait.event.is_none() && wait.jitter.is_zero();
        self.wait().filter(is_fixed).map(|wait| millis(wait.time))
    }

    fn verb(&self) -> &'static str {
        match (&self.directive, self.crash_point().map(|it| it.then)) {
            (Some(Directive::Admin { .. }), _) => "admin",
            (Some(Directive::Inject { .. }), _) => "inject",
            (Some(Directive::Wait(_)), _) => "wait",
            (_, Some(Then::Continue)) => "continue",
            (_, Some(Then::Fail(_))) => "fail",
            _ => self.step.fault.verb(),
        }
    }

    fn kind(&self) -> Option<String> {
        match &self.directive {
            Some(Directive::Admin { .. } | Directive::Inject { .. }) => {
                fault_kinds::of_step(&self.action())
            }
            _ => fault_kinds::of_verb(self.verb()),
        }
    }

    fn as_kill(&self) -> Step {
        let mut step = self.clone();
        if let Fault::Shutdown(shutdown, _) = &mut step.step.fault {
            *shutdown = Shutdown::Kill;
        }
        step
    }

    fn without_crash_point(&self) -> Option<Step> {
        let when = self.crash_point().filter(|it| !it.is_first_start)?;
        // Any one of the watched nodes may have reached the point.
        let is_single = matches!(*when.nodes.0, [Pick::Node(_) | Pick::Leader])
            || when.nodes == Role::Victim.into();
        let node = if is_single { when.nodes.0[0] } else { Pick::Random(1) };
        let mut plain = self.clone();
        (plain.directive, plain.lasts) = (None, when.lasts);
        match when.then {
            Then::Fault => {
                let picks = plain.step.fault.sets_mut().into_iter().flat_map(|set| &mut set.0);
                let is_aimed = |it: &&mut Pick| {
                    **it == Role::Victim.into() || !is_single && when.nodes.0.contains(it)
                };
                picks.filter(is_aimed).for_each(|it| *it = node);
            }
            Then::Continue => {
                plain.step.fault = Fault::Node(NodeFault::Pause, NodeSet::from(node));
                plain.lasts = Some(when.hold.max(Duration::from_millis(1)));
            }
            _ => return None,
        }
        Some(plain)
    }
}
