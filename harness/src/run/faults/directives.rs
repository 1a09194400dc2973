//! Executes and records the steps that have a crash point or an admin action.
//!
//! A crash point is armed, reached, held, fired and released. The history has one fault for the
//! time that the thread is held, and a second one for the fault that the step then injects.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rashomon_nemesis::{
    CallError, CrashPoint, Directive, Fault, Node, NodeSet, Step, TextDuration, Then, When,
};

use super::{Command, Current, Faults, Turn};
use crate::run::crash_points::{self, ADMIN, CRASH_POINT, DISK_ERROR};
use crate::run::{Alarm, Outbox, fault_log, nanoseconds};

/// A request from the run to the live driver, in addition to the public
/// [`Effect`](crate::run::Effect)s.
#[derive(Debug)]
pub(in crate::run) enum Request {
    /// Arm a crash point. The driver responds with [`Report::Armed`], and later with
    /// [`Report::Reached`] if a node reaches it.
    Arm { step: usize, nodes: BTreeSet<Node>, point: CrashPoint },
    /// Disarm the step's point, and release its thread if one is held.
    Release { step: usize, error: Option<CallError> },
    /// Start an admin action. The driver responds with [`Report::Administered`].
    Admin { fault: u64, action: String, node: Node },
    /// Inject or heal a custom fault. The driver responds with [`Report::Custom`].
    Custom { fault: u64, name: String, node: Node, is_active: bool },
}

/// The live driver's response to a [`Request`].
#[derive(Debug)]
pub(in crate::run) enum Report {
    Armed { step: usize, result: Result<(), String> },
    Reached { step: usize, node: Node, stack: Vec<String> },
    Administered { fault: u64, result: Result<String, String> },
    Custom { fault: u64, result: Result<(), String> },
}

/// The state of the directives in progress.
#[derive(Clone, Debug, Default)]
pub(super) struct Directives {
    points: BTreeMap<usize, Point>,
    /// The step whose fault is being injected, the start time of the injection, and the number of
    /// earlier faults.
    firing: Option<(usize, u64, u64)>,
    /// Steps whose fault is active for a `for` duration, each with its end time and the action that
    /// heals it.
    lasting: BTreeMap<usize, (u64, Fault)>,
    /// Steps whose `for` duration has ended.
    ending: BTreeSet<usize>,
    /// Descriptions of running admin actions, by fault ID.
    actions: BTreeMap<u64, String>,
}

/// A crash point that is armed, or at which a thread is held.
#[derive(Clone, Debug)]
struct Point {
    step: Step,
    when: When,
    nodes: BTreeSet<Node>,
    /// End time of the window or the hold. Timers that fire earlier are stale.
    deadline: u64,
    held: Option<Held>,
}

#[derive(Clone, Debug)]
struct Held {
    /// The hold's fault ID in the history.
    fault: u64,
    node: Node,
    stack: Vec<String>,
}

/// Maximum concurrent instances of one action on one node. More would pile up while the node is
/// down.
const RUNNING_MAX: usize = 3;
const NOT_LIVE: &str = "only live runs can do that";

impl Directives {
    pub(super) fn is_firing(&self) -> bool {
        self.firing.is_some()
    }

    /// Returns whether step `number` is healing its own fault.
    pub(super) fn is_ending(&self, number: usize) -> bool {
        self.ending.contains(&number)
    }
}

impl Faults {
    /// Starts the directive of a step that is due. Returns `false` if the step has none.
    pub(super) fn begin_directive(&mut self, number: usize, step: &Step, out: &mut Outbox) -> bool {
        let directive = self.plan.directive(number).filter(|_| !self.directives.is_ending(number));
        let Some(directive) = directive.cloned() else { return false };
        let resolve = |candidates| {
            directive.nodes().resolve_among(candidates, &self.cluster, &mut self.plan.rng(number))
        };
        match &directive {
            Directive::When(when) => {
                let nodes = resolve(self.cluster.nodes.clone());
                let (step, when) = (step.clone(), when.clone());
                self.arm(number, Point { step, when, nodes, deadline: u64::MAX, held: None }, out);
            }
            Directive::Admin { action, .. } => {
                let nodes = resolve(self.cluster.up());
                if nodes.is_empty() {
                    let sentence = format!("{action} was not started");
                    let fault = self.record(ADMIN, number, None, &sentence, out);
                    out.record(fault_log::healed(fault, false, "none of its nodes is running"));
                }
                for node in nodes {
                    self.start_admin_action(number, action, node, out);
                }
            }
            Directive::Inject { fault, lasts, .. } => {
                for node in resolve(self.cluster.nodes.clone()) {
                    self.inject_custom((number, fault), node, *lasts, out);
                }
            }
            _ => return false,
        }
        true
    }

    fn arm(&mut self, number: usize, point: Point, out: &mut Outbox) {
        let (nodes, crash_point) = (point.nodes.clone(), point.when.point.clone());
        self.directives.points.insert(number, point);
        if !self.is_live {
            self.close(number, NOT_LIVE, out);
        } else if nodes.is_empty() {
            self.close(number, "none of its nodes is a member", out);
        } else if self.plan.spacing().is_some() {
            self.begin_window(number, out);
            if self.turn == Turn::Open {
                out.requests.push_back(Request::Arm { step: number, nodes, point: crash_point });
            }
        } else {
            self.current = Some(Current::Arming(number));
            out.requests.push_back(Request::Arm { step: number, nodes, point: crash_point });
        }
    }

    /// Re-arms every waiting crash point, resolving its node selectors again.
    pub(super) fn arm_all(&mut self, out: &mut Outbox) {
        for (&step, point) in &mut self.directives.points {
            let (all, rng) = (self.cluster.nodes.clone(), &mut self.plan.rng(step));
            point.nodes = point.when.nodes.resolve_among(all, &self.cluster, rng);
            let (nodes, point) = (point.nodes.clone(), point.when.point.clone());
            out.requests.push_back(Request::Arm { step, nodes, point });
        }
    }

    pub(super) fn disarm_all_but(&self, number: usize, out: &mut Outbox) {
        let others = self.directives.points.keys().filter(|step| **step != number);
        out.requests.extend(others.map(|&step| Request::Release { step, error: None }));
    }

    fn begin_window(&mut self, number: usize, out: &mut Outbox) {
        if let Some(point) = self.directives.points.get_mut(&number)
            && let Some(window) = point.when.window
        {
            point.deadline = nanoseconds(point.step.at.saturating_add(window));
            out.wake(point.deadline, Alarm::Triggered(number));
        }
    }

    fn start_admin_action(&mut self, number: usize, action: &str, node: Node, out: &mut Outbox) {
        let sentence = format!("{action} on {node}");
        let fault = self.record(ADMIN, number, Some(node), &sentence, out);
        let running = self.directives.actions.values().filter(|it| **it == sentence).count();
        if running >= RUNNING_MAX {
            out.record(fault_log::healed(
                fault,
                false,
                "not started: earlier ones are still running",
            ));
        } else if self.is_live {
            self.directives.actions.insert(fault, sentence);
            out.requests.push_back(Request::Admin { fault, action: action.to_owned(), node });
        } else {
            out.record(fault_log::healed(fault, false, NOT_LIVE));
        }
    }

    /// Records and reports the start of a fault that is not an `Action`. Returns its ID.
    pub(super) fn record(
        &mut self,
        kind: &'static str,
        number: usize,
        node: Option<Node>,
        sentence: &str,
        out: &mut Outbox,
    ) -> u64 {
        self.fault_count += 1;
        let asked = self.plan.step_text(number).unwrap_or_default();
        out.record(fault_log::directed(self.fault_count, kind, &asked, node, sentence));
        out.say(|| format!("{kind}: {sentence}"));
        self.fault_count
    }

    /// Handles a response from the driver.
    pub(in crate::run) fn reported(&mut self, report: Report, out: &mut Outbox) {
        match report {
            Report::Armed { step, result } => self.on_armed(step, result, out),
            Report::Reached { step, node, stack } => self.on_reached(step, node, stack, out),
            Report::Custom { fault, result } => self.custom_done(fault, result, out),
            Report::Administered { fault, result } => {
                let Some(action) = self.directives.actions.remove(&fault) else { return };
                let took_effect = result.is_ok();
                let observed = result.unwrap_or_else(|error| format!("failed: {error}"));
                if took_effect {
                    out.record(fault_log::took_effect(fault));
                }
                out.record(fault_log::healed(fault, took_effect, &observed));
                out.say(|| format!("{action}: {observed}"));
            }
        }
    }

    fn on_armed(&mut self, number: usize, result: Result<(), String>, out: &mut Outbox) {
        let is_awaited = |it: &mut Current| matches!(it, Current::Arming(step) if *step == number);
        let was_awaited = self.current.take_if(is_awaited).is_some();
        match result {
            Err(why) => self.close(number, &why, out),
            Ok(()) if was_awaited => self.begin_window(number, out),
            Ok(()) => {}
        }
        if was_awaited {
            self.next(out);
        }
    }

    fn on_reached(&mut self, number: usize, node: Node, stack: Vec<String>, out: &mut Outbox) {
        let may_fire = self.directives.points.contains_key(&number) && self.take_turn(number, out);
        let Some(point) = self.directives.points.get_mut(&number).filter(|_| may_fire) else {
            // The point was disarmed while the report was in flight.
            return out.requests.push_back(Request::Release { step: number, error: None });
        };
        self.fault_count += 1;
        let (fault, hold) = (self.fault_count, point.when.hold);
        let held =
            if hold.is_zero() { String::new() } else { format!(", held {}", TextDuration(hold)) };
        let mut sentence = format!("{node} {}{held}", point.when.point);
        if point.when.is_first_start {
            sentence += " in its first start, crashed there, and was restarted";
        }
        let asked = self.plan.step_text(number).unwrap_or_default();
        let entry = fault_log::directed(fault, CRASH_POINT, &asked, Some(node), &sentence);
        out.record(crash_points::with_hit(entry, number, &point.when.point, node, &stack));
        if point.has_effect() {
            out.record(fault_log::took_effect(fault));
        }
        out.say(|| format!("{CRASH_POINT}: {sentence}"));
        point.held = Some(Held { fault, node, stack });
        point.deadline = out.now.saturating_add(nanoseconds(hold));
        if point.when.is_first_start {
            self.close(number, "", out);
        } else if hold.is_zero() {
            self.wake_directive(number, out);
        } else {
            out.wake(point.deadline, Alarm::Triggered(number));
        }
    }

    /// Ends a step's window, hold or `for` duration if it has expired.
    pub(super) fn wake_directive(&mut self, number: usize, out: &mut Outbox) {
        self.end_rest(out);
        self.heal_custom(out);
        let Directives { points, lasting, ending, .. } = &mut self.directives;
        if lasting.get(&number).is_some_and(|(end, _)| *end <= out.now)
            && let Some((end, heal)) = lasting.remove(&number)
        {
            ending.insert(number);
            self.pending_steps.insert(number, Step::at(Duration::from_nanos(end), heal));
            self.commands.push_back(Command::Inject(number));
            self.end_turn(number, false, out);
            return self.next(out);
        }
        let Some(point) = points.get_mut(&number).filter(|it| it.deadline <= out.now) else {
            return;
        };
        point.deadline = u64::MAX;
        match (point.held.as_ref().map(|held| held.node), point.when.then) {
            (Some(node), Then::Fault) => {
                let fault = point.when.aim(&point.step.fault, node);
                self.pending_steps.insert(number, Step::at(point.step.at, fault));
                // Postpone a step that is waiting for a leader query, because the held node may
                // never respond.
                if let Some(Current::QueryingLeader(waiting)) = self.current {
                    self.current = None;
                    self.stale_answers += 1;
                    self.commands.push_front(Command::Inject(waiting));
                }
                self.commands.push_front(Command::Fire(number));
                self.next(out);
            }
            (Some(node), Then::Fail(error)) => {
                let sentence = format!("{node} {}, and gets {error}", point.when.point);
                out.requests.push_back(Request::Release { step: number, error: Some(error) });
                let fault = self.record(DISK_ERROR, number, Some(node), &sentence, out);
                out.record(fault_log::took_effect(fault));
                out.record(fault_log::healed(fault, true, "the call was not made"));
                self.close(number, "", out);
            }
            _ => self.close(number, "not reached before `until`", out),
        }
    }

    /// Records that the fault of step `number`, whose thread is held, is being injected.
    pub(super) fn begin_firing(&mut self, number: usize, now: u64) {
        self.directives.firing = Some((number, now, self.fault_count));
    }

    /// Releases the thread of the step whose fault was just injected, if any, and starts its `for`
    /// timer.
    pub(super) fn end_firing(&mut self, out: &mut Outbox) {
        let Some((number, began, faults_before)) = self.directives.firing.take() else { return };
        if let Some(point) = self.directives.points.get(&number)
            && let (Some(lasts), Some(heal)) = (point.when.lasts, point.step.fault.healing_step())
            && self.fault_count > faults_before
        {
            let end = began.saturating_add(nanoseconds(lasts));
            self.directives.lasting.insert(number, (end, heal));
            out.wake(end, Alarm::Triggered(number));
        }
        self.close(number, "", out);
    }

    /// Disarms all points and releases all threads. A thread whose fault is being injected is
    /// released afterwards.
    pub(super) fn end_directives(&mut self, out: &mut Outbox) {
        self.heal_custom(out);
        self.current.take_if(|it| matches!(it, Current::Arming(_)));
        let firing = self.directives.firing.map(|(number, ..)| number);
        for number in self.directives.points.keys().copied().collect::<Vec<_>>() {
            if Some(number) != firing {
                self.close(number, "not reached before the work ended", out);
            }
        }
    }

    /// Releases the thread of a step, or disarms its point and records `why_missed`.
    fn close(&mut self, number: usize, why_missed: &str, out: &mut Outbox) {
        let Some(point) = self.directives.points.remove(&number) else { return };
        out.requests.push_back(Request::Release { step: number, error: None });
        if let Some(held) = &point.held {
            let observed = crash_points::describe_stack(&held.stack);
            out.record(fault_log::healed(held.fault, point.has_effect(), &observed));
            return self.end_turn(number, self.directives.lasting.contains_key(&number), out);
        }
        let nodes = NodeSet::nodes(point.nodes);
        let sentence = format!("`{nodes} {}` did not fire: {why_missed}", point.when.point);
        let fault = self.record(CRASH_POINT, number, None, &sentence, out);
        out.record(fault_log::healed(fault, false, why_missed));
    }
}

impl Point {
    /// Returns whether reaching the point has any effect on the node.
    fn has_effect(&self) -> bool {
        !self.when.hold.is_zero() || self.when.then != Then::Continue
    }
}
