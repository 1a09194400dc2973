//! Decides what steps with a crash point or an administrative action do, and records them.
//!
//! A crash point is armed, reached, held, fired and released. The history has one fault for the time that the
//! thread is held, and a second one for what the step then injects.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rashomon_nemesis::{
    CallError, CrashPoint, Directive, Fault, Moment, Node, NodeSet, Step, Then, When,
};

use super::{Command, Current, Faults, Turn};
use crate::run::crash_points::{self, ADMIN, CRASH_POINT, DISK_ERROR};
use crate::run::{Alarm, Outbox, chronicle, nanoseconds};

/// What a run asks of the live driver, in addition to the public [`Effect`](crate::run::Effect)s.
#[derive(Debug)]
pub(in crate::run) enum Request {
    /// Arm a point. Answered by [`Report::Armed`], and perhaps by [`Report::Reached`] after that.
    Arm { step: usize, nodes: BTreeSet<Node>, point: CrashPoint },
    /// Disarm the step's point, and release its thread if one is held.
    Release { step: usize, error: Option<CallError> },
    /// Begin an administrative action. Answered by [`Report::Administered`].
    Admin { fault: u64, action: String, node: Node },
    /// Inject or heal a custom fault. Answered by [`Report::Custom`].
    Custom { fault: u64, name: String, node: Node, is_active: bool },
}

/// The live driver's answer to a [`Request`].
#[derive(Debug)]
pub(in crate::run) enum Report {
    Armed { step: usize, result: Result<(), String> },
    Reached { step: usize, node: Node, stack: Vec<String> },
    Administered { fault: u64, result: Result<String, String> },
    Custom { fault: u64, result: Result<(), String> },
}

/// The steps with directives that have begun and not ended.
#[derive(Clone, Debug, Default)]
pub(super) struct Directives {
    points: BTreeMap<usize, Point>,
    /// The step whose fault is being injected, the time at which that began, and the number of faults before it.
    firing: Option<(usize, u64, u64)>,
    /// The steps whose fault waits for the end of its `for`, with the time of that end and the fault that undoes it.
    lasting: BTreeMap<usize, (u64, Fault)>,
    /// The steps whose `for` has ended.
    ending: BTreeSet<usize>,
    /// The descriptions of running administrative actions, by fault number.
    actions: BTreeMap<u64, String>,
}

/// A crash point that is armed, or at which a thread is held.
#[derive(Clone, Debug)]
struct Point {
    step: Step,
    when: When,
    nodes: BTreeSet<Node>,
    /// When the window or the hold ends. Alarms that ring earlier are stale.
    deadline: u64,
    held: Option<Held>,
}

#[derive(Clone, Debug)]
struct Held {
    /// The number of the hold in the history.
    fault: u64,
    node: Node,
    stack: Vec<String>,
}

/// How often one action may be running on one node. More would only pile up while the node is down.
const RUNNING_MAX: usize = 3;
const NOT_LIVE: &str = "only live runs can do that";

impl Directives {
    pub(super) fn is_firing(&self) -> bool {
        self.firing.is_some()
    }

    /// Whether the step with this number now undoes its own fault.
    pub(super) fn is_ending(&self, number: usize) -> bool {
        self.ending.contains(&number)
    }
}

impl Faults {
    /// Begins the directive of a step that is due. Returns `false` if it has none to begin.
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
                    out.record(chronicle::healed(fault, false, "none of its nodes is running"));
                }
                for node in nodes {
                    self.administer(number, action, node, out);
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
        let (nodes, place) = (point.nodes.clone(), point.when.point.clone());
        self.directives.points.insert(number, point);
        if !self.is_live {
            self.close(number, NOT_LIVE, out);
        } else if nodes.is_empty() {
            self.close(number, "none of its nodes is a member", out);
        } else if self.plan.spacing().is_some() {
            self.begin_window(number, out);
            if self.turn == Turn::Open {
                out.requests.push_back(Request::Arm { step: number, nodes, point: place });
            }
        } else {
            self.current = Some(Current::Arming(number));
            out.requests.push_back(Request::Arm { step: number, nodes, point: place });
        }
    }

    /// Arms every waiting point again, and resolves its roles anew.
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

    fn administer(&mut self, number: usize, action: &str, node: Node, out: &mut Outbox) {
        let sentence = format!("{action} on {node}");
        let fault = self.record(ADMIN, number, Some(node), &sentence, out);
        let running = self.directives.actions.values().filter(|it| **it == sentence).count();
        if running >= RUNNING_MAX {
            out.record(chronicle::healed(
                fault,
                false,
                "not started: earlier ones are still running",
            ));
        } else if self.is_live {
            self.directives.actions.insert(fault, sentence);
            out.requests.push_back(Request::Admin { fault, action: action.to_owned(), node });
        } else {
            out.record(chronicle::healed(fault, false, NOT_LIVE));
        }
    }

    /// Records and reports the beginning of a fault that is no `Action`. Returns its number.
    pub(super) fn record(
        &mut self,
        kind: &'static str,
        number: usize,
        node: Option<Node>,
        sentence: &str,
        out: &mut Outbox,
    ) -> u64 {
        self.numbered += 1;
        let asked = self.plan.step_text(number).unwrap_or_default();
        out.record(chronicle::directed(self.numbered, kind, &asked, node, sentence));
        out.say(|| format!("{kind}: {sentence}"));
        self.numbered
    }

    /// Handles an answer of the driver.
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
                    out.record(chronicle::took_effect(fault));
                }
                out.record(chronicle::healed(fault, took_effect, &observed));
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
            // The point was disarmed while the report was on its way.
            return out.requests.push_back(Request::Release { step: number, error: None });
        };
        self.numbered += 1;
        let (fault, hold) = (self.numbered, point.when.hold);
        let held = if hold.is_zero() { String::new() } else { format!(", held {}", Moment(hold)) };
        let mut sentence = format!("{node} {}{held}", point.when.point);
        if point.when.is_first_start {
            sentence += " in its first start, crashed there, and was restarted";
        }
        let asked = self.plan.step_text(number).unwrap_or_default();
        let entry = chronicle::directed(fault, CRASH_POINT, &asked, Some(node), &sentence);
        out.record(crash_points::with_hit(entry, number, &point.when.point, node, &stack));
        if point.disturbs() {
            out.record(chronicle::took_effect(fault));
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

    /// Ends the window, the hold or the `for` of a step, if its time has come.
    pub(super) fn wake_directive(&mut self, number: usize, out: &mut Outbox) {
        self.end_rest(out);
        self.heal_custom(out);
        let Directives { points, lasting, ending, .. } = &mut self.directives;
        if lasting.get(&number).is_some_and(|(end, _)| *end <= out.now)
            && let Some((end, mend)) = lasting.remove(&number)
        {
            ending.insert(number);
            self.drawn.insert(number, Step::at(Duration::from_nanos(end), mend));
            self.commands.push_back(Command::Strike(number));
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
                self.drawn.insert(number, Step::at(point.step.at, fault));
                // A step that waits to learn the leader gives way: the held node may not answer.
                if let Some(Current::Strike(waiting)) = self.current {
                    self.current = None;
                    self.stale_answers += 1;
                    self.commands.push_front(Command::Strike(waiting));
                }
                self.commands.push_front(Command::Fire(number));
                self.next(out);
            }
            (Some(node), Then::Fail(error)) => {
                let sentence = format!("{node} {}, and gets {error}", point.when.point);
                out.requests.push_back(Request::Release { step: number, error: Some(error) });
                let fault = self.record(DISK_ERROR, number, Some(node), &sentence, out);
                out.record(chronicle::took_effect(fault));
                out.record(chronicle::healed(fault, true, "the call was not made"));
                self.close(number, "", out);
            }
            _ => self.close(number, "not reached before `until`", out),
        }
    }

    /// Notes that the fault of a step whose thread is held is being injected.
    pub(super) fn begin_firing(&mut self, number: usize, now: u64) {
        self.directives.firing = Some((number, now, self.numbered));
    }

    /// Releases the thread of the step whose fault has just been injected, if any, and starts its `for`.
    pub(super) fn end_firing(&mut self, out: &mut Outbox) {
        let Some((number, began, faults_before)) = self.directives.firing.take() else { return };
        if let Some(point) = self.directives.points.get(&number)
            && let (Some(lasts), Some(mend)) = (point.when.lasts, point.step.fault.mend())
            && self.numbered > faults_before
        {
            let end = began.saturating_add(nanoseconds(lasts));
            self.directives.lasting.insert(number, (end, mend));
            out.wake(end, Alarm::Triggered(number));
        }
        self.close(number, "", out);
    }

    /// Disarms all points and releases all threads. One whose fault is being injected is released after that.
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
            out.record(chronicle::healed(held.fault, point.disturbs(), &observed));
            return self.end_turn(number, self.directives.lasting.contains_key(&number), out);
        }
        let nodes = NodeSet::nodes(point.nodes);
        let sentence = format!("`{nodes} {}` did not fire: {why_missed}", point.when.point);
        let fault = self.record(CRASH_POINT, number, None, &sentence, out);
        out.record(chronicle::healed(fault, false, why_missed));
    }
}

impl Point {
    /// Whether reaching the point does anything to the node.
    fn disturbs(&self) -> bool {
        !self.when.hold.is_zero() || self.when.then != Then::Continue
    }
}
