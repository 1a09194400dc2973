//! Executes and records directives: the steps that are a crash point, an admin action or a custom
//! fault.
//!
//! A crash point is first armed. When a node reaches it, the node's thread is held (suspended), the
//! step's fault is injected, and the thread is released. The history has one fault for the time
//! that the thread is held, and a second one for the injected fault.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rashomon_nemesis::internal::language::fault::Fault;
use rashomon_nemesis::internal::language::fault::crash_point::{CallError, CrashPoint};
use rashomon_nemesis::internal::language::nodes::NodeSet;
use rashomon_nemesis::internal::language::schedule::step::Step;
use rashomon_nemesis::internal::language::schedule::step::StepKind;
use rashomon_nemesis::internal::language::schedule::when::Then;
use rashomon_nemesis::internal::language::schedule::when::When;
use rashomon_nemesis::internal::language::syntax::TextDuration;
use rashomon_nemesis::{Node, Shutdown};

use super::spacing::CrashPointTurnState;
use super::{FaultCommand, FaultScheduler, RunningFaultCommand};
use crate::coordinator::effects::Alarm;
use crate::coordinator::machine::EffectQueue;
use crate::events::crash_points;
use crate::events::crash_points::{ADMIN, CRASH_POINT, DISK_ERROR};
use crate::events::fault_log;
use crate::notes::observation::Observation;
use crate::operation::entry::nanoseconds;
use crate::planning::upgrade::chooses_version;

/// A request for a crash point, admin action or custom fault, from the run to the live driver.
#[derive(Debug)]
pub(crate) enum DirectiveRequest {
    /// Arm a crash point. The driver responds with [`DirectiveReport::Armed`], and later with
    /// [`DirectiveReport::Reached`] if a node reaches it.
    Arm { step: usize, nodes: BTreeSet<Node>, point: CrashPoint },
    /// Disarm the step's crash point, and resume the thread that is suspended there, if any.
    Release { step: usize, error: Option<CallError> },
    /// Kill `nodes`, which the current action is stopping gracefully.
    InterruptStop { nodes: BTreeSet<Node> },
    /// Start an admin action. The driver responds with [`DirectiveReport::Administered`].
    Admin { fault: u64, action: String, node: Node },
    /// Inject or heal a custom fault. The driver responds with [`DirectiveReport::Custom`].
    Custom { fault: u64, name: String, node: Node, is_active: bool },
}

/// The live driver's response to a [`DirectiveRequest`].
#[derive(Debug)]
pub(crate) enum DirectiveReport {
    Armed { step: usize, result: Result<(), String> },
    Reached { step: usize, node: Node, stack: Vec<String> },
    Administered { fault: u64, result: Result<String, String> },
    Custom { fault: u64, result: Result<(), String> },
}

/// The state of the crash points and admin actions in progress.
#[derive(Clone, Debug, Default)]
pub(super) struct Directives {
    points: BTreeMap<usize, ArmedCrashPoint>,
    /// Set while a fault is being injected at a crash point. Holds the step's index, the time at
    /// which the injection started, and the number of faults before it.
    firing: Option<(usize, u64, u64)>,
    /// Crash point steps whose fault is active for a fixed time (`for 200ms`). Each has its end
    /// time and the action that heals it.
    lasting: BTreeMap<usize, (u64, Fault)>,
    /// Descriptions of running admin actions, by fault ID.
    actions: BTreeMap<u64, String>,
}

/// A crash point that is armed, or at which a node's thread is suspended.
#[derive(Clone, Debug)]
struct ArmedCrashPoint {
    step: Step,
    when: When,
    nodes: BTreeSet<Node>,
    /// Time at which to stop waiting for the crash point or, once it is reached, to inject the
    /// fault. Timers that fire earlier are stale.
    deadline: u64,
    held: Option<SuspendedThread>,
}

#[derive(Clone, Debug)]
struct SuspendedThread {
    /// ID of the fault that records the thread's suspension in the history.
    fault: u64,
    node: Node,
    stack: Vec<String>,
}

/// Maximum concurrent instances of one admin action on one node. More would pile up while the node
/// is down.
const CONCURRENT_ADMIN_ACTIONS_MAX: usize = 3;
const LIVE_ONLY_REASON: &str = "only live runs can do that";
/// Time for which a thread stays at its crash point after its node was asked to stop. A graceful
/// shutdown usually waits for that thread, so it would otherwise end in a kill.
const HOLD_DURING_STOP: Duration = Duration::from_millis(200);

impl Directives {
    pub(super) fn armed_steps(&self) -> BTreeSet<usize> {
        self.points.keys().copied().collect()
    }

    /// Returns whether an admin action is running, or a thread is suspended at a crash point.
    pub(super) fn is_acting(&self) -> bool {
        !self.actions.is_empty() || self.points.values().any(|point| point.held.is_some())
    }
}

impl FaultScheduler {
    /// Starts the crash point, admin action or custom fault of a step that is due. Returns `false`
    /// if the step has none of these.
    pub(super) fn begin_directive(
        &mut self,
        number: usize,
        step: &Step,
        out: &mut EffectQueue,
    ) -> bool {
        let Some(targets) = step.nodes().filter(|_| step.is_directive()) else { return false };
        if self.quiet.is_active(out.now) {
            return true;
        }
        // A node that is down can still be given the version of its next start.
        let needs_process = matches!(step.kind, StepKind::Admin { .. }) && !chooses_version(step);
        let candidates = if needs_process { self.cluster.up() } else { self.cluster.nodes.clone() };
        let nodes = self.resolve_nodes(number, targets, candidates);
        self.on_step_acting(step);
        let acts_now = !nodes.is_empty() && step.crash_point().is_none();
        if acts_now && step.is_in_sequence() {
            self.tracker.roles.victims.clone_from(&nodes);
        }
        match &step.kind {
            StepKind::CrashPoint(when) => {
                let (step, when) = (step.clone(), When::clone(when));
                self.arm_crash_point(
                    number,
                    ArmedCrashPoint { step, when, nodes, deadline: u64::MAX, held: None },
                    out,
                );
            }
            StepKind::Admin { action, .. } => {
                if step.is_in_sequence() {
                    self.sequence.admin_actions.clear();
                }
                if nodes.is_empty() {
                    let sentence = format!("{action} was not started");
                    let fault = self.record_directive_fault(ADMIN, number, None, &sentence, out);
                    out.record(fault_log::healed(fault, false, "none of its nodes is running"));
                }
                for node in nodes {
                    self.start_admin_action(number, action, node, out);
                }
            }
            StepKind::Custom { fault, .. } => {
                for node in nodes {
                    self.inject_custom_fault(number, fault, node, step.lasts, out);
                }
            }
            _ => return false,
        }
        true
    }

    fn arm_crash_point(&mut self, number: usize, point: ArmedCrashPoint, out: &mut EffectQueue) {
        let (nodes, crash_point) = (point.nodes.clone(), point.when.point.clone());
        self.directives.points.insert(number, point);
        if !self.is_live {
            self.close_crash_point(number, LIVE_ONLY_REASON, out);
        } else if nodes.is_empty() {
            self.close_crash_point(number, "none of its nodes is a member", out);
        } else if self.plan.spacing().is_some() {
            self.start_crash_point_timeout(number, out);
            if self.spacing_state == CrashPointTurnState::Open {
                out.requests.push_back(DirectiveRequest::Arm {
                    step: number,
                    nodes,
                    point: crash_point,
                });
            }
        } else {
            self.current = Some(RunningFaultCommand::Arming(number));
            out.requests.push_back(DirectiveRequest::Arm {
                step: number,
                nodes,
                point: crash_point,
            });
        }
    }

    /// Re-arms every waiting crash point, resolving its node selectors again.
    pub(super) fn arm_all_crash_points(&mut self, out: &mut EffectQueue) {
        for (&step, point) in &mut self.directives.points {
            let (all, rng) = (self.cluster.nodes.clone(), &mut self.plan.rng(step));
            let state = (&self.cluster, &self.tracker.roles);
            point.nodes = point.when.nodes.resolve_with(all, state, rng);
            let (nodes, point) = (point.nodes.clone(), point.when.point.clone());
            out.requests.push_back(DirectiveRequest::Arm { step, nodes, point });
        }
    }

    pub(super) fn disarm_other_crash_points(&self, number: usize, out: &mut EffectQueue) {
        let others = self.directives.points.keys().filter(|step| **step != number);
        out.requests.extend(others.map(|&step| DirectiveRequest::Release { step, error: None }));
    }

    fn start_crash_point_timeout(&mut self, number: usize, out: &mut EffectQueue) {
        if let Some(point) = self.directives.points.get_mut(&number)
            && let Some(window) = point.when.window
        {
            point.deadline = nanoseconds(point.step.at.saturating_add(window));
            out.set_timer(point.deadline, Alarm::Triggered(number));
        }
    }

    fn start_admin_action(
        &mut self,
        number: usize,
        action: &str,
        node: Node,
        out: &mut EffectQueue,
    ) {
        let sentence = format!("{action} on {node}");
        let fault = self.record_directive_fault(ADMIN, number, Some(node), &sentence, out);
        let running = self.directives.actions.values().filter(|it| **it == sentence).count();
        if running >= CONCURRENT_ADMIN_ACTIONS_MAX {
            out.record(fault_log::healed(
                fault,
                false,
                "not started: earlier runs of this admin action have not finished",
            ));
        } else if self.is_live {
            self.directives.actions.insert(fault, sentence);
            self.failovers.on_admin_action();
            if self.is_in_sequence(number) {
                self.sequence.admin_actions.insert(fault);
            }
            out.requests.push_back(DirectiveRequest::Admin {
                fault,
                action: action.to_owned(),
                node,
            });
        } else {
            out.record(fault_log::healed(fault, false, LIVE_ONLY_REASON));
        }
    }

    /// Records and prints the start of a fault that is not an `Action`, such as an admin action.
    /// Returns the fault's ID.
    pub(super) fn record_directive_fault(
        &mut self,
        kind: &'static str,
        number: usize,
        node: Option<Node>,
        sentence: &str,
        out: &mut EffectQueue,
    ) -> u64 {
        self.fault_count += 1;
        let asked = self.plan.step(number).map(Step::to_string).unwrap_or_default();
        out.record(fault_log::directive_entry(self.fault_count, kind, &asked, node, sentence));
        out.print_progress(|| format!("{kind}: {sentence}"));
        self.fault_count
    }

    /// Handles the live driver's response about a crash point, admin action or custom fault.
    pub(crate) fn on_directive_report(&mut self, report: DirectiveReport, out: &mut EffectQueue) {
        match report {
            DirectiveReport::Armed { step, result } => self.on_crash_point_armed(step, result, out),
            DirectiveReport::Reached { step, node, stack } => {
                self.on_crash_point_reached(step, node, stack, out);
            }
            DirectiveReport::Custom { fault, result } => {
                self.on_custom_fault_result(fault, result, out);
            }
            DirectiveReport::Administered { fault, result } => {
                let Some(action) = self.directives.actions.remove(&fault) else { return };
                self.sequence.on_admin_action_finished(fault);
                let took_effect = result.is_ok();
                let observed = result.unwrap_or_else(|error| format!("failed: {error}"));
                if took_effect {
                    out.record(fault_log::took_effect(fault));
                }
                out.record(fault_log::healed(fault, took_effect, &observed));
                out.print_progress(|| format!("{action}: {observed}"));
                if self.is_library && self.is_idle() && self.failovers.current.is_some() {
                    self.renew_failover(out);
                }
            }
        }
    }

    fn on_crash_point_armed(
        &mut self,
        number: usize,
        result: Result<(), String>,
        out: &mut EffectQueue,
    ) {
        let is_awaited =
            |it: &mut _| matches!(it, RunningFaultCommand::Arming(step) if *step == number);
        let was_awaited = self.current.take_if(is_awaited).is_some();
        match result {
            Err(why) => self.close_crash_point(number, &why, out),
            Ok(()) if was_awaited => self.start_crash_point_timeout(number, out),
            Ok(()) => {}
        }
        if was_awaited {
            self.start_next_command(out);
        }
    }

    fn on_crash_point_reached(
        &mut self,
        number: usize,
        node: Node,
        stack: Vec<String>,
        out: &mut EffectQueue,
    ) {
        let may_fire = self.directives.points.contains_key(&number)
            && self.try_claim_turn_to_inject(number, out);
        let Some(point) = self.directives.points.get_mut(&number).filter(|_| may_fire) else {
            // The crash point was disarmed while the report was in flight, so just resume the
            // thread.
            return out.requests.push_back(DirectiveRequest::Release { step: number, error: None });
        };
        self.fault_count += 1;
        let (fault, hold) = (self.fault_count, point.when.hold);
        let held =
            if hold.is_zero() { String::new() } else { format!(", held {}", TextDuration(hold)) };
        let mut sentence = format!("{node} {}{held}", point.when.point);
        if point.when.is_first_start {
            sentence += " while starting for the first time, crashed there, and was restarted";
        }
        let asked = self.plan.step(number).map(Step::to_string).unwrap_or_default();
        let entry = fault_log::directive_entry(fault, CRASH_POINT, &asked, Some(node), &sentence);
        out.record(crash_points::with_crash_point_fields(
            entry,
            number,
            &point.when.point,
            node,
            &stack,
        ));
        if point.suspends_or_injects_fault() {
            out.record(fault_log::took_effect(fault));
        }
        out.print_progress(|| format!("{CRASH_POINT}: {sentence}"));
        point.held = Some(SuspendedThread { fault, node, stack });
        point.deadline = out.now.saturating_add(nanoseconds(hold));
        let (is_first_start, deadline) = (point.when.is_first_start, point.deadline);
        self.disarm_alternatives(number, out);
        if is_first_start {
            self.close_crash_point(number, "", out);
        } else if hold.is_zero() {
            self.on_directive_timer(number, out);
        } else {
            out.set_timer(deadline, Alarm::Triggered(number));
        }
    }

    /// Handles a timer of the directive in step `number`. Depending on its state, gives up waiting
    /// for the crash point, injects the fault there, or heals the fault.
    pub(super) fn on_directive_timer(&mut self, number: usize, out: &mut EffectQueue) {
        self.rearm_if_due(out);
        self.heal_due_custom_faults(out);
        let Directives { points, lasting, firing, .. } = &mut self.directives;
        if lasting.get(&number).is_some_and(|(end, _)| *end <= out.now)
            && let Some((end, heal)) = lasting.remove(&number)
        {
            let heal = StepKind::Heal { fault: heal, ends: Some(number) };
            self.pending_steps.insert(number, Step::at(Duration::from_nanos(end), heal));
            self.commands.push_back(FaultCommand::Inject(number));
            self.on_crash_point_finished(number, false, out);
            return self.start_next_command(out);
        }
        let Some(point) = points.get_mut(&number).filter(|it| it.deadline <= out.now) else {
            return;
        };
        point.deadline = u64::MAX;
        if firing.is_some_and(|it| it.0 == number) {
            return out.requests.push_back(DirectiveRequest::Release { step: number, error: None });
        }
        let held = point.held.as_ref().map(|held| held.node);
        if let Some(node) = held.filter(|_| !matches!(point.when.then, Then::Fault(_))) {
            self.tracker.roles.victims = BTreeSet::from([node]);
        }
        match (held, point.when.then.clone()) {
            (Some(node), Then::Fault(fault)) => {
                let Step { at, timing, .. } = point.step;
                let fault = point.when.aim(&fault, node);
                let fault = self.interrupt_stop(number, node, fault, out);
                // `finish_crash_point_fault` sets the timer for a `for` clause.
                self.pending_steps.insert(number, Step { timing, ..Step::at(at, fault) });
                // If another step is waiting for a leader query, postpone that step. The node with
                // the suspended thread may never respond to the query.
                if let Some(RunningFaultCommand::QueryingLeader(waiting)) = self.current {
                    self.current = None;
                    self.stale_answers += 1;
                    self.commands.push_front(FaultCommand::Inject(waiting));
                }
                self.commands.push_front(FaultCommand::Fire(number));
                self.start_next_command(out);
            }
            (Some(node), Then::Fail(error)) => {
                let sentence = format!("{node} {}, and gets {error}", point.when.point);
                out.requests
                    .push_back(DirectiveRequest::Release { step: number, error: Some(error) });
                let fault =
                    self.record_directive_fault(DISK_ERROR, number, Some(node), &sentence, out);
                out.record(fault_log::took_effect(fault));
                out.record(fault_log::healed(
                    fault,
                    true,
                    "the disk call returned the error without being executed",
                ));
                self.close_crash_point(number, "", out);
            }
            _ => self.close_crash_point(
                number,
                "the crash point was not reached before the step's `until` time",
                out,
            ),
        }
    }

    /// Records that the fault of step `number` is being injected while a thread is suspended at its
    /// crash point.
    pub(super) fn begin_crash_point_fault(&mut self, number: usize, out: &mut EffectQueue) {
        self.directives.firing = Some((number, out.now, self.fault_count));
        let Some(point) = self.directives.points.get_mut(&number) else { return };
        if let Some(held) = &point.held {
            self.tracker.roles.victims = BTreeSet::from([held.node]);
        }
        if matches!(point.step.fault(), Some(Fault::Shutdown(Shutdown::Stop, _))) {
            point.deadline = out.now.saturating_add(nanoseconds(HOLD_DURING_STOP));
            out.set_timer(point.deadline, Alarm::Triggered(number));
        }
    }

    /// If a fault was just injected at a crash point, resumes the suspended thread. If the fault
    /// has a duration, also sets the timer that heals it.
    pub(super) fn finish_crash_point_fault(&mut self, out: &mut EffectQueue) {
        let Some((number, began, faults_before)) = self.directives.firing.take() else { return };
        if let Some(point) = self.directives.points.get(&number)
            && let Some(lasts) = point.step.lasts.filter(|_| self.fault_count > faults_before)
            && let Some(fault) = point.step.fault().cloned()
        {
            self.heal_later(number, &fault, began, lasts, out);
        }
        self.close_crash_point(number, "", out);
    }

    /// Sets the timer that heals `fault`, which step `number` injected at the time `began`.
    pub(super) fn heal_later(
        &mut self,
        number: usize,
        fault: &Fault,
        began: u64,
        lasts: Duration,
        out: &mut EffectQueue,
    ) {
        if let Some(heal) = fault.healing_step() {
            let end = began.saturating_add(nanoseconds(lasts));
            self.directives.lasting.insert(number, (end, heal));
            out.set_timer(end, Alarm::Triggered(number));
        }
    }

    /// Disarms the crash points of `steps` that have not been reached, for the reason `why`.
    pub(super) fn disarm(&mut self, steps: BTreeSet<usize>, why: &str, out: &mut EffectQueue) {
        for number in steps {
            if self.directives.points.get(&number).is_some_and(|it| it.held.is_none()) {
                self.close_crash_point(number, why, out);
                // The driver does not confirm a request that is withdrawn.
                if matches!(self.current, Some(RunningFaultCommand::Arming(it)) if it == number) {
                    self.current = None;
                    self.start_next_command(out);
                }
            }
        }
    }

    /// Disarms all crash points and resumes all suspended threads. If a fault is being injected at
    /// a crash point, that thread resumes only after the injection.
    pub(super) fn end_directives(&mut self, out: &mut EffectQueue) {
        self.heal_due_custom_faults(out);
        self.current.take_if(|it| matches!(it, RunningFaultCommand::Arming(_)));
        let firing = self.directives.firing.map(|(number, ..)| number);
        for number in self.directives.points.keys().copied().collect::<Vec<_>>() {
            if Some(number) != firing {
                self.close_crash_point(
                    number,
                    "the crash point was not reached before the workload ended",
                    out,
                );
            }
        }
    }

    /// Ends the crash point of step `number`. Resumes the suspended thread if the point was
    /// reached, and otherwise records `why_missed`.
    fn close_crash_point(&mut self, number: usize, why_missed: &str, out: &mut EffectQueue) {
        let Some(point) = self.directives.points.remove(&number) else { return };
        out.requests.push_back(DirectiveRequest::Release { step: number, error: None });
        self.sequence.on_crash_point_closed(number);
        if let Some(held) = &point.held {
            let observed = match &held.stack[..] {
                [] => "the stack is unknown".to_owned(),
                frames => format!("stack: {}", frames.join(" < ")),
            };
            let took_effect = point.suspends_or_injects_fault();
            let stack = Some(Observation::Stack(held.stack.clone()));
            out.record(fault_log::healed_with(held.fault, took_effect, &observed, stack));
            return self.on_crash_point_finished(
                number,
                self.directives.lasting.contains_key(&number),
                out,
            );
        }
        let nodes = NodeSet::nodes(point.nodes);
        let sentence = format!("`{}` did not fire on {nodes}: {why_missed}", point.when.point);
        let fault = self.record_directive_fault(CRASH_POINT, number, None, &sentence, out);
        out.record(fault_log::healed(fault, false, why_missed));
    }
}

impl ArmedCrashPoint {
    /// Returns whether reaching the crash point has any effect on the node.
    fn suspends_or_injects_fault(&self) -> bool {
        !self.when.hold.is_zero() || self.when.then != Then::Continue
    }
}
