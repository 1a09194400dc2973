//! One step of a schedule: what it does, and when.

use std::fmt;
use std::time::Duration;

use super::when::{Then, When};
use crate::language::fault::Fault;
use crate::language::nodes::NodeSet;
use crate::language::syntax::{Cursor, ParseError, display_short_time, display_time};
use crate::language::wait::{Event, Wait};

/// One step of a schedule, which is written as one line.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Step {
    /// Time since the start of the run. It is zero in the sequence.
    pub at: Duration,
    /// What else decides when the step begins.
    pub timing: Timing,
    /// What the step does.
    pub kind: StepKind,
    /// Time from the injection of the step's fault until it is healed, from a `for` clause.
    pub lasts: Option<Duration>,
}

/// The way in which a step is started.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Timing {
    /// The step begins at its time.
    Fixed,
    /// The step waits for this event after its time, and is skipped if that never comes.
    Triggered(Trigger),
    /// The step starts with `then`, and follows the previous such step.
    Sequence,
    /// The step repeats from its time on. Only a [`Draft`](super::draft::Draft) has such steps.
    Every {
        /// The time between two repetitions.
        period: Duration,
        /// The latest time of a repetition.
        until: Duration,
    },
}

/// An event that triggers a schedule step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Trigger {
    /// A leader is elected (another node, or the same one in a later term), and then this delay
    /// passes.
    LeaderChange(Duration),
    /// This number of client operations has completed since the start of the run.
    Operations(u64),
}

/// What a step does.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum StepKind {
    /// Injects a fault, or reconfigures the cluster.
    Fault(Fault),
    /// Heals faults.
    Heal {
        /// `heal`, `restart`, `resume`, `steady` or `clear`.
        fault: Fault,
        /// The index of the step whose `for` clause this step ends. It then heals only the fault of
        /// that step.
        ends: Option<usize>,
    },
    /// Delays the rest of the sequence: `then wait for election within 3s`.
    Wait(Wait),
    /// Performs an administrative action: `admin compact on leader`.
    Admin {
        /// The name of the action.
        action: String,
        /// The nodes that perform the action.
        nodes: NodeSet,
    },
    /// Injects a fault that the store file defines: `inject slow-disk on leader`.
    Custom {
        /// The name of the fault.
        fault: String,
        /// The target nodes.
        nodes: NodeSet,
    },
    /// Waits until a node reaches a crash point, and acts there.
    CrashPoint(Box<When>),
}

impl From<Fault> for StepKind {
    fn from(fault: Fault) -> Self {
        if fault.is_injection() {
            StepKind::Fault(fault)
        } else {
            StepKind::Heal { fault, ends: None }
        }
    }
}

impl From<Wait> for StepKind {
    fn from(wait: Wait) -> Self {
        StepKind::Wait(wait)
    }
}

impl From<When> for StepKind {
    fn from(when: When) -> Self {
        StepKind::CrashPoint(Box::new(when))
    }
}

impl Step {
    /// Creates a step for the time `at`.
    pub fn at(at: Duration, kind: impl Into<StepKind>) -> Self {
        Step { at, timing: Timing::Fixed, kind: kind.into(), lasts: None }
    }

    /// Creates a step of the sequence.
    pub fn then(kind: impl Into<StepKind>) -> Self {
        Step { timing: Timing::Sequence, ..Step::at(Duration::ZERO, kind) }
    }

    /// Creates a step that injects `fault` once `delay` has passed since the first leader change
    /// after `at`.
    pub fn upon_leader(at: Duration, delay: Duration, fault: Fault) -> Self {
        Step { timing: Timing::Triggered(Trigger::LeaderChange(delay)), ..Step::at(at, fault) }
    }

    /// Returns whether the step starts with `then`.
    pub fn is_in_sequence(&self) -> bool {
        self.timing == Timing::Sequence
    }

    /// Returns the event that the step waits for after its time, if any.
    pub fn trigger(&self) -> Option<Trigger> {
        match self.timing {
            Timing::Triggered(trigger) => Some(trigger),
            _ => None,
        }
    }

    /// Returns whether the step injects a [`Fault`], at its time or at a crash point.
    pub fn is_injection(&self) -> bool {
        self.fault().is_some_and(Fault::is_injection)
    }

    /// Returns whether the step is a crash point, an admin action or a custom fault. Only the driver
    /// of a live run can perform these.
    pub fn is_directive(&self) -> bool {
        matches!(
            self.kind,
            StepKind::Admin { .. } | StepKind::Custom { .. } | StepKind::CrashPoint(_)
        )
    }

    /// Returns the fault that the step injects or heals, at its time or at a crash point.
    pub fn fault(&self) -> Option<&Fault> {
        match &self.kind {
            StepKind::Fault(fault) | StepKind::Heal { fault, .. } => Some(fault),
            StepKind::CrashPoint(when) => match &when.then {
                Then::Fault(fault) => Some(fault),
                Then::Fail(_) | Then::Continue => None,
            },
            StepKind::Wait(_) | StepKind::Admin { .. } | StepKind::Custom { .. } => None,
        }
    }

    /// Like [`fault`](Self::fault), to change the fault's targets or parameters.
    pub fn fault_mut(&mut self) -> Option<&mut Fault> {
        match &mut self.kind {
            StepKind::Fault(fault) | StepKind::Heal { fault, .. } => Some(fault),
            StepKind::CrashPoint(when) => match &mut when.then {
                Then::Fault(fault) => Some(fault),
                Then::Fail(_) | Then::Continue => None,
            },
            StepKind::Wait(_) | StepKind::Admin { .. } | StepKind::Custom { .. } => None,
        }
    }

    /// Returns the index of the step whose `for` clause this step ends, if any.
    pub fn ends(&self) -> Option<usize> {
        match self.kind {
            StepKind::Heal { ends, .. } => ends,
            _ => None,
        }
    }

    /// Returns the step's crash point and its action, if it has one.
    pub fn crash_point(&self) -> Option<&When> {
        match &self.kind {
            StepKind::CrashPoint(when) => Some(when),
            _ => None,
        }
    }

    /// Like [`crash_point`](Self::crash_point), but mutable.
    pub fn crash_point_mut(&mut self) -> Option<&mut When> {
        match &mut self.kind {
            StepKind::CrashPoint(when) => Some(when),
            _ => None,
        }
    }

    /// Returns what the step waits for, if it is a `wait`.
    pub fn wait(&self) -> Option<&Wait> {
        match &self.kind {
            StepKind::Wait(wait) => Some(wait),
            _ => None,
        }
    }

    /// Returns whether the step waits for a rare log line.
    pub fn awaits_log_line(&self) -> bool {
        self.wait().is_some_and(|wait| matches!(wait.event, Some(Event::RareLogLine(_))))
    }

    /// Returns the nodes that the step acts on or watches, apart from those of its fault.
    pub fn nodes(&self) -> Option<&NodeSet> {
        match &self.kind {
            StepKind::Admin { nodes, .. } | StepKind::Custom { nodes, .. } => Some(nodes),
            StepKind::CrashPoint(when) => Some(&when.nodes),
            StepKind::Wait(wait) => wait.nodes(),
            StepKind::Fault(_) | StepKind::Heal { .. } => None,
        }
    }

    /// Returns the keyword of the step's action, such as `kill`.
    pub fn verb(&self) -> &'static str {
        match &self.kind {
            StepKind::Fault(fault) | StepKind::Heal { fault, .. } => fault.verb(),
            StepKind::Wait(_) => "wait",
            StepKind::Admin { .. } => "admin",
            StepKind::Custom { .. } => "inject",
            StepKind::CrashPoint(when) => match &when.then {
                Then::Fault(fault) => fault.verb(),
                Then::Fail(_) => "fail",
                Then::Continue => "continue",
            },
        }
    }
}

impl Trigger {
    /// Parses `when leader changes` or `after 1000 operations`.
    pub(super) fn parse(cursor: &mut Cursor<'_>) -> Result<Self, ParseError> {
        if cursor.consume_if("after") {
            let count = cursor.parse_number("a number of operations")?;
            cursor.parse_token("`operations`", |word| (word == "operations").then_some(()))?;
            return Ok(Trigger::Operations(count));
        }
        cursor.advance();
        for word in ["leader", "changes"] {
            if !cursor.consume_if(word) {
                return Err(cursor.error("`leader changes`"));
            }
        }
        let delay = if cursor.consume_if("+") { cursor.parse_time()? } else { Duration::ZERO };
        Ok(Trigger::LeaderChange(delay))
    }
}

impl fmt::Display for Trigger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Trigger::LeaderChange(Duration::ZERO) => f.write_str("when leader changes"),
            Trigger::LeaderChange(delay) => {
                write!(f, "when leader changes + {}", display_time(*delay))
            }
            Trigger::Operations(count) => write!(f, "after {count} operations"),
        }
    }
}

impl fmt::Display for StepKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StepKind::Fault(fault) | StepKind::Heal { fault, .. } => fault.fmt(f),
            StepKind::Wait(wait) => wait.fmt(f),
            StepKind::Admin { action, nodes } => write!(f, "admin {action} on {nodes}"),
            StepKind::Custom { fault, nodes } => write!(f, "inject {fault} on {nodes}"),
            StepKind::CrashPoint(when) => {
                write!(f, "when {} {} ", when.nodes, when.point)?;
                if !when.hold.is_zero() {
                    write!(f, "hold {} ", display_short_time(when.hold))?;
                }
                match &when.then {
                    Then::Fault(fault) => write!(f, "then {fault}"),
                    Then::Fail(error) => write!(f, "then fail {error}"),
                    Then::Continue => f.write_str("then continue"),
                }
            }
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let when = self.crash_point();
        match self.timing {
            Timing::Every { period, until } => {
                let [period, from, until] = [period, self.at, until].map(display_short_time);
                write!(f, "every {period} from {from} until {until} ")?;
            }
            Timing::Sequence => f.write_str("then ")?,
            Timing::Triggered(trigger) => write!(f, "at {} {trigger} ", display_time(self.at))?,
            Timing::Fixed if when.is_some_and(|when| when.is_first_start) => {
                f.write_str("at start ")?;
            }
            Timing::Fixed => {
                write!(f, "at {} ", display_time(self.at))?;
                if let Some(window) = when.and_then(|when| when.window) {
                    write!(f, "until {} ", display_time(self.at.saturating_add(window)))?;
                }
            }
        }
        self.kind.fmt(f)?;
        let Some(lasts) = self.lasts else { return Ok(()) };
        // The end of a timed fault is a time of the run, and so is written like its start.
        let is_timed_fault = self.timing == Timing::Fixed && !self.is_directive();
        let display = if is_timed_fault { display_time } else { display_short_time };
        write!(f, " for {}", display(lasts))
    }
}
