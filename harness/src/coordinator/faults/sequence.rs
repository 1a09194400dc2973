//! Executes a schedule's sequence: the steps that start with `then`.
//!
//! A step begins when the previous one has been applied, or its wait has ended. An admin action,
//! custom fault, membership change or crash point is only started, so later steps overlap it.
//! Consecutive crash points are alternatives: the first to be reached disarms the others.

use std::collections::{BTreeSet, VecDeque};

use rashomon_nemesis::internal::language::fault::Fault;
use rashomon_nemesis::internal::language::nodes::Pick;
use rashomon_nemesis::internal::language::role::Role;
use rashomon_nemesis::internal::language::schedule::step::Step;
use rashomon_nemesis::internal::language::wait::{Event, Wait};
use rashomon_nemesis::{FaultPlan, Node, Schedule};

use super::{FaultCommand, FaultScheduler};
use crate::coordinator::clients::Completion;
use crate::coordinator::effects::Alarm;
use crate::coordinator::machine::EffectQueue;
use crate::events::fault_log;
use crate::events::fault_log::SEQUENCE;
use crate::notes::observation::Observation;
use crate::operation::entry::nanoseconds;
use crate::plan::profile::Profile;
use crate::text::figures::many;

/// The progress of the sequence.
#[derive(Clone, Debug, Default)]
pub(super) struct Sequence {
    /// Whether the leader has been polled. The sequence starts then, which is after the steps at
    /// time zero, and does not mistake a leader from before the run for a new one.
    has_started: bool,
    /// The steps that have not begun.
    remaining: VecDeque<usize>,
    waiting: Option<Waiting>,
    /// Whether a leader has been elected since the last step that was not a wait.
    has_elected: bool,
    /// The groups of alternative crash points, oldest first. Only the last may be empty.
    groups: Vec<BTreeSet<usize>>,
    /// Whether the last step armed a crash point.
    is_arming: bool,
    /// The fault IDs of the last admin action, on the nodes where it has not finished.
    pub(super) admin_actions: BTreeSet<u64>,
    /// The fault ID of the last membership change or leadership transfer, until it has finished.
    pub(super) membership_change: Option<u64>,
}

#[derive(Clone, Debug)]
struct Waiting {
    step: usize,
    since: u64,
    until: Until,
}

/// The event that ends a wait before its deadline.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Until {
    Deadline,
    Election,
    /// This many more writes succeed.
    Writes(u64),
    Answer(BTreeSet<Node>),
    CrashPoint,
    Admin,
    Membership,
    Majority,
    RareLogLine(BTreeSet<Node>),
}

impl Sequence {
    pub(super) fn of(plan: &FaultPlan) -> Self {
        let steps = plan.explicit_schedule().map_or(&[][..], Schedule::steps);
        let remaining = (0..steps.len()).filter(|number| steps[*number].is_in_sequence()).collect();
        Sequence { remaining, ..Sequence::default() }
    }

    pub(super) fn awaits_election(&self) -> bool {
        self.waiting.as_ref().is_some_and(|it| it.until == Until::Election)
    }

    pub(super) fn on_election(&mut self, out: &mut EffectQueue) {
        self.has_elected = true;
        // The simulator reports an election between two inputs, where no step can begin.
        if let Some(waiting) = self.waiting.as_mut().filter(|it| it.until == Until::Election) {
            waiting.until = Until::Deadline;
            out.set_timer(out.now, Alarm::Triggered(waiting.step));
        }
    }

    pub(super) fn on_operation_succeeded(&mut self, completion: &Completion, node: Node) {
        let is_met = |waiting: &mut Waiting| match &mut waiting.until {
            _ if completion.invoked_at < waiting.since => false,
            Until::Writes(left) if completion.is_write => {
                *left -= 1;
                *left == 0
            }
            Until::Answer(nodes) => nodes.contains(&node),
            _ => false,
        };
        self.waiting.take_if(is_met);
    }

    /// Ends a wait for a rare log line of `node`. Returns its step and its start, if there is one.
    pub(super) fn on_rare_log_line(
        &mut self,
        node: Node,
        out: &mut EffectQueue,
    ) -> Option<(usize, u64)> {
        let waiting = self.waiting.as_mut()?;
        if !matches!(&waiting.until, Until::RareLogLine(nodes) if nodes.contains(&node)) {
            return None;
        }
        // A timer ends it, as it does in the pinned schedule.
        waiting.until = Until::Deadline;
        out.set_timer(out.now, Alarm::Triggered(waiting.step));
        Some((waiting.step, waiting.since))
    }

    pub(super) fn on_admin_action_finished(&mut self, fault: u64) {
        if self.admin_actions.remove(&fault) && self.admin_actions.is_empty() {
            self.waiting.take_if(|it| it.until == Until::Admin);
        }
    }

    pub(super) fn on_membership_change_finished(&mut self, fault: u64) {
        if self.membership_change.take_if(|last| *last == fault).is_some() {
            self.waiting.take_if(|waiting| waiting.until == Until::Membership);
        }
    }

    /// Forgets the crash point of step `number`, which has fired or been disarmed.
    pub(super) fn on_crash_point_closed(&mut self, number: usize) {
        self.groups.iter_mut().for_each(|group| _ = group.remove(&number));
        if self.groups.last().is_none_or(BTreeSet::is_empty) {
            self.waiting.take_if(|it| it.until == Until::CrashPoint);
        }
    }
}

impl FaultScheduler {
    /// Returns whether step `number` belongs to the sequence.
    pub(super) fn is_in_sequence(&self, number: usize) -> bool {
        self.plan.step(number).is_some_and(Step::is_in_sequence)
    }

    /// Handles the response to a periodic poll for the leader.
    pub(in crate::coordinator) fn on_leader_polled(&mut self) {
        self.sequence.has_started = true;
    }

    /// Notes that `step` acts now, so that a wait after it ignores earlier elections.
    pub(super) fn on_step_acting(&mut self, step: &Step) {
        if step.is_in_sequence() {
            self.sequence.has_elected = false;
        }
    }

    /// Begins the next steps of the sequence, until one has to wait.
    #[inline]
    pub(in crate::coordinator) fn advance_sequence(
        &mut self,
        profile: &Profile,
        out: &mut EffectQueue,
    ) {
        if self.failovers.obligation.is_none() {
            self.sequence.waiting.take_if(|waiting| waiting.until == Until::Majority);
        }
        while self.sequence.has_started
            && self.sequence.waiting.is_none()
            && self.is_idle()
            && !self.quiet.is_active(out.now)
            && let Some(number) = self.sequence.remaining.pop_front()
        {
            self.begin_sequence_step(number, profile, out);
        }
    }

    fn begin_sequence_step(&mut self, number: usize, profile: &Profile, out: &mut EffectQueue) {
        let Some(step) = self.pending_steps.remove(&number) else { return };
        let is_arming = step.crash_point().is_some();
        let is_alternative =
            std::mem::replace(&mut self.sequence.is_arming, is_arming) && is_arming;
        if let Some(wait) = step.wait() {
            return self.begin_wait(number, wait, out);
        }
        let groups = &mut self.sequence.groups;
        if is_arming && !is_alternative {
            groups.retain(|group| !group.is_empty());
            groups.push(BTreeSet::from([number]));
        } else if let Some(group) = groups.last_mut().filter(|_| is_arming) {
            group.insert(number);
        }
        // Asking for the leader can take long, if a node is paused.
        if !is_alternative && depends_on_leader(&step) {
            self.pending_steps.insert(number, step);
            self.commands.push_back(FaultCommand::Inject(number));
        } else if !self.begin_directive(number, &step, out) {
            self.run_step(number, &step, profile, out);
        }
        self.start_next_command(out);
    }

    fn begin_wait(&mut self, step: usize, wait: &Wait, out: &mut EffectQueue) {
        let Sequence { has_elected, groups, admin_actions, membership_change, .. } = &self.sequence;
        let until = match &wait.event {
            Some(Event::Election) if *has_elected => return,
            Some(Event::CrashPoint) if groups.last().is_none_or(BTreeSet::is_empty) => return,
            Some(Event::Writes(0)) => return,
            Some(Event::Admin) if admin_actions.is_empty() => return,
            Some(Event::Admin) => Until::Admin,
            Some(Event::Membership) if membership_change.is_none() => return,
            Some(Event::Membership) => Until::Membership,
            Some(Event::Majority) if self.failovers.obligation.is_none() => return,
            Some(Event::Majority) => Until::Majority,
            Some(Event::Election) => Until::Election,
            Some(Event::CrashPoint) => Until::CrashPoint,
            Some(Event::Writes(count)) => Until::Writes(*count),
            Some(Event::Answer(nodes)) => {
                Until::Answer(self.resolve_nodes(step, nodes, self.cluster.nodes.clone()))
            }
            Some(Event::RareLogLine(nodes)) => {
                let candidates = self.possible_members();
                let state = (&self.cluster, &self.tracker.roles);
                Until::RareLogLine(nodes.resolve_with(candidates, state, &mut self.plan.rng(step)))
            }
            None => Until::Deadline,
        };
        self.sequence.waiting = Some(Waiting { step, since: out.now, until });
        let time = wait.choose_time(&mut self.plan.rng(step));
        out.set_timer(out.now.saturating_add(nanoseconds(time)), Alarm::Triggered(step));
    }

    /// Ends the wait of step `number`, if it is still waiting. A wait for a crash point disarms the
    /// points that were not reached, and goes on while a thread is held at one.
    pub(super) fn on_wait_expired(&mut self, number: usize, out: &mut EffectQueue) {
        let Some(waiting) = self.sequence.waiting.as_ref().filter(|it| it.step == number) else {
            return;
        };
        if waiting.until != Until::CrashPoint {
            self.sequence.waiting = None;
            return;
        }
        let group = self.sequence.groups.last().cloned().unwrap_or_default();
        self.disarm(group, "the crash point was not reached before the wait ended", out);
    }

    /// Disarms the alternatives of the crash point of step `number`, which has been reached. Those
    /// that are not armed yet are skipped.
    pub(super) fn disarm_alternatives(&mut self, number: usize, out: &mut EffectQueue) {
        let group = self.sequence.groups.iter().find(|group| group.contains(&number));
        let Some(group) = group.cloned() else { return };
        if self.sequence.is_arming && Some(&group) == self.sequence.groups.last() {
            let is_alternative =
                |number: &usize| self.plan.step(*number).and_then(Step::crash_point).is_some();
            while self.sequence.remaining.front().is_some_and(is_alternative) {
                self.sequence.remaining.pop_front();
            }
        }
        self.disarm(group, "another crash point was reached first", out);
    }

    /// Records the steps that the sequence had no time for, and drops them.
    pub(super) fn end_sequence(&mut self, out: &mut EffectQueue) {
        self.sequence.waiting = None;
        let remaining = std::mem::take(&mut self.sequence.remaining);
        let is_wait = |number: &usize| self.plan.step(*number).and_then(Step::wait).is_some();
        if let Some(first) = remaining.front().filter(|_| !remaining.iter().all(is_wait)) {
            let steps = many(remaining.len(), "step");
            let sentence = format!("the workload ended with {steps} of the sequence left");
            let fault = self.record_directive_fault(SEQUENCE, *first, None, &sentence, out);
            let observed = format!("steps left: {}", remaining.len());
            let left = Some(Observation::StepsLeft(remaining.len()));
            out.record(fault_log::healed_with(fault, false, &observed, left));
        }
    }
}

/// Returns whether the nodes that a step acts on depend on which node leads.
pub(super) fn depends_on_leader(step: &Step) -> bool {
    let is_relative =
        |pick: &Pick| matches!(pick, Pick::Leader | Pick::Role(Role::Follower | Role::Followers));
    let mut sets = step.fault().into_iter().flat_map(Fault::sets).chain(step.nodes());
    matches!(step.fault(), Some(Fault::Transfer(_)))
        || sets.any(|set| set.0.iter().any(is_relative))
}
