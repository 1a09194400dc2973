//! Writes the steps of a drill's cycles. All cycles of a run have the same steps, except for the
//! crash point and the kind of crash. Times are in milliseconds.

use std::time::Duration;

use rand::RngExt;
use rand::seq::{IndexedRandom, IteratorRandom};
use rand_chacha::ChaCha8Rng;
use rashomon_harness::internal::system::variation::log_uniform;
use rashomon_nemesis::Shutdown;
use rashomon_nemesis::internal::language::fault::crash_point::{CallError, CrashPoint};
use rashomon_nemesis::internal::language::fault::{Fault, Partition};
use rashomon_nemesis::internal::language::nodes::{NodeSet, Pick};
use rashomon_nemesis::internal::language::role::Role;
use rashomon_nemesis::internal::language::schedule::step::Step;
use rashomon_nemesis::internal::language::schedule::step::StepKind;
use rashomon_nemesis::internal::language::schedule::when::Then;
use rashomon_nemesis::internal::language::schedule::when::When;
use rashomon_nemesis::internal::language::wait::Event;

use super::activity::Activity;
use super::{Drill, Method};
use crate::hunt::coverage::point_coverage::any_disk_call;
use crate::hunt::generate::round;
use crate::hunt::search_space::store_config::{StoreConfig, TRANSFER_LEADER};
use crate::hunt::timeline::step;
use crate::hunt::timeline::step::StepExt;
use crate::hunt::walk::takes_out_of_service;

/// The longest wait for an admin action or a membership change.
const ACTION_DEADLINE: u64 = 10_000;
/// Time for which an admin action may go on in the background, after it has answered.
const BACKGROUND_TIME: u64 = 300;
/// The range of the mean time after which an activity is interrupted at random.
const RANDOM_DELAYS: (u64, u64) = (10, 400);
/// Time for which a node may go on after a disk error, and acknowledge writes that it has lost.
const TIME_AFTER_ERROR: u64 = 400;
/// The range of the time for which a thread is held at a crash point. Other threads go on meanwhile,
/// and may acknowledge what this one has not finished.
const HOLD_TIMES: (u64, u64) = (5, 250);
/// Share of the crashes that differ in kind from the previous one. A slow store gets only a few.
const CRASH_CHANGE_SHARE: f64 = 0.7;
/// The least time for which a cycle waits for one of the user's commands to pass.
const COMMAND_WAIT: u64 = 600;

/// The speed of the store and its clients.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pace {
    /// Operations, or commands, per second.
    pub(super) rate: u64,
    /// The time that a node may need to start.
    pub(super) start_time: u64,
    /// Whether the user's commands take the place of clients. Each one that passes is a write.
    pub(super) has_commands: bool,
    /// The time that one of them takes; 0 for clients, and if none has passed.
    pub(super) command_time: u64,
}

/// The steps around the interruption of an activity.
#[derive(Debug)]
struct Phases {
    /// The steps that prepare the activity.
    before: Vec<Step>,
    /// The steps that start it.
    start: Vec<Step>,
    /// The waits for its end.
    end: Vec<Step>,
    /// The steps that undo it.
    after: Vec<Step>,
    /// The node that does the work.
    subject: Pick,
    /// The time within which it reaches a crash point.
    deadline: u64,
}

/// The cycle of one drill, with a placeholder for its crash point.
#[derive(Debug)]
pub(super) struct Cycle {
    pub(super) steps: Vec<Step>,
    /// The position of the step that interrupts the activity.
    pub(super) interrupts_at: Option<usize>,
    /// Whether only one node may reach the crash points.
    has_fixed_node: bool,
}

impl Cycle {
    /// Returns the steps of a cycle that is interrupted at `point`.
    pub(super) fn aimed_at(&self, point: CrashPoint, rng: &mut ChaCha8Rng) -> Vec<Step> {
        let mut steps = self.steps.clone();
        if let Some(when) = self.interrupts_at.and_then(|at| steps[at].crash_point_mut()) {
            // Whichever node has the point reaches it.
            if *point.anchor() != any_disk_call() && !self.has_fixed_node {
                when.nodes = Pick::Everyone.into();
            }
            when.hold = match when.then {
                Then::Continue => Duration::from_millis(round(log_uniform(20..=1_000, rng))),
                Then::Fault(_) => hold_time(rng),
                Then::Fail(_) => Duration::ZERO,
            };
            when.point = point;
        }
        steps
    }
}

/// Returns a random time to hold a thread before its node crashes.
pub(super) fn hold_time(rng: &mut ChaCha8Rng) -> Duration {
    let time = round(log_uniform(HOLD_TIMES.0..=HOLD_TIMES.1, rng));
    Duration::from_millis(if rng.random_bool(1.0 / 3.0) { 0 } else { time })
}

/// Returns `step` for `nodes`. A network fault cuts them off from the rest.
pub(super) fn aimed(step: &Step, nodes: impl Into<NodeSet>) -> Step {
    let (mut step, nodes) = (step.clone(), nodes.into());
    if let StepKind::Admin { nodes: own, .. } = &mut step.kind {
        own.clone_from(&nodes);
    }
    match step.fault_mut() {
        Some(Fault::Link(_, links)) => *links = Partition::both(nodes, Pick::Rest),
        Some(fault) => fault.sets_mut().into_iter().for_each(|own| own.clone_from(&nodes)),
        None => {}
    }
    step
}

/// Turns about half of the kills in `steps` into power losses, so that each kind follows each.
pub(super) fn mix_crashes(steps: &mut [Step], rng: &mut ChaCha8Rng) {
    let (mut cuts_power, mut is_armed) = (rng.random(), false);
    for step in steps {
        // A crash point and its fallback have the same kind.
        is_armed = step.crash_point().is_some() || is_armed && !step.waits_for_crash_point();
        match step.fault_mut() {
            Some(Fault::Shutdown(kind @ Shutdown::Kill, _)) if cuts_power => {
                *kind = Shutdown::PowerLoss;
            }
            Some(Fault::Restart(_)) if !is_armed => {
                cuts_power ^= rng.random_bool(CRASH_CHANGE_SHARE);
            }
            _ => {}
        }
    }
}

/// Makes the random choices that all cycles of one drill share.
pub(super) struct CycleWriter<'a> {
    pub(super) target: &'a StoreConfig,
    pub(super) drill: &'a Drill,
    /// The shutdown that crashes a node, if the hunt has one.
    pub(super) crash: Option<&'a Step>,
    pub(super) pace: Pace,
    pub(super) crashes_all_nodes: bool,
    pub(super) rng: &'a mut ChaCha8Rng,
}

impl CycleWriter<'_> {
    /// Returns the cycle, or `None` if the store lacks a step for it.
    pub(super) fn write(mut self) -> Option<Cycle> {
        let Drill { activity, method, .. } = self.drill;
        let node = self.steady_node();
        let Phases { before, mut start, end, after, subject, deadline } =
            self.phases(activity, node)?;
        let mut steps = vec![self.wait_for_writes(self.pace.rate / 8 + 2)];
        steps.extend(before);
        let mut interrupts_at = None;
        let has_fallback = *method == Method::Crashes
            && !matches!(activity, Activity::Stop | Activity::MembershipChange);
        // Disk errors must leave a majority its data, and a fallback must not crash a second node.
        let has_fixed_node =
            *method == Method::DiskErrors || has_fallback && !self.crashes_all_nodes;
        if *method == Method::Uninterrupted {
            steps.extend(start.into_iter().chain(end));
        } else if !method.is_aimed() {
            steps.extend(start);
            steps.push(self.random_delay());
            interrupts_at = Some(steps.len());
            if *method == Method::Outages {
                let outage = *self.target.gentle_outages().choose(self.rng)?;
                steps.push(aimed(outage, subject));
                steps.extend(
                    (outage.verb() != "stop")
                        .then(|| step::random_wait(round(self.target.election_time / 4))),
                );
            } else {
                steps.push(self.crash_of(subject)?);
            }
        } else {
            let watched = match subject {
                _ if has_fixed_node => node,
                // This selector picks another node in each step.
                Pick::Random(1) => Pick::Everyone,
                _ => subject,
            };
            let (interruption, aftermath) = self.interruption(watched)?;
            // A node that joins can be watched only once it exists.
            let armed_after = if *activity == Activity::MembershipChange { start.len() } else { 0 };
            interrupts_at = Some(steps.len() + armed_after);
            start.insert(armed_after, interruption);
            steps.extend(start);
            let is_awaited = matches!(activity, Activity::Admin(_));
            steps.extend(end.into_iter().filter(|_| is_awaited));
            steps.push(self.wait_for(Event::CrashPoint, deadline));
            // If the point is not reached, the node crashes anyway. Otherwise it is already down.
            if has_fallback {
                steps.push(self.crash_of(node)?);
            }
            steps.extend(aftermath);
        }
        steps.extend(step::heals_of(&steps));
        // A node with another role may serve no clients.
        if self.target.has_only_replicas() && steps.iter().any(takes_out_of_service) {
            let returned =
                if matches!(subject, Pick::Node(_)) { subject } else { Role::Victim.into() };
            steps.push(self.wait_for(Event::Answer(returned.into()), self.target.election_time));
        }
        steps.extend(after);
        Some(Cycle { steps, interrupts_at, has_fixed_node })
    }

    /// Returns one node for the whole run. If members change, it can only be a selector.
    fn steady_node(&mut self) -> Pick {
        match self.drill.changes_members() {
            true => Pick::Random(1),
            false => Pick::Node(self.target.random_node(self.rng)),
        }
    }

    fn crash_of(&self, subject: Pick) -> Option<Step> {
        Some(aimed(self.crash?, if self.crashes_all_nodes { Pick::Everyone } else { subject }))
    }

    /// Returns the step that waits for a crash point on `nodes`, and the steps that follow the wait.
    fn interruption(&mut self, nodes: Pick) -> Option<(Step, Vec<Step>)> {
        let when = |then| When::new(nodes.into(), any_disk_call(), then);
        let mut victims = NodeSet::from(Role::Victim);
        match self.drill.method {
            Method::Holds => return Some((Step::then(when(Then::Continue)), Vec::new())),
            Method::DiskErrors => {
                let error = if self.rng.random() { CallError::Io } else { CallError::NoSpace };
                let writes = Event::Writes(round(log_uniform(2..=20, self.rng)));
                let aftermath =
                    [self.wait_for(writes, TIME_AFTER_ERROR), aimed(self.crash?, nodes)];
                return Some((Step::then(when(Then::Fail(error))), aftermath.into()));
            }
            _ => victims.0.extend(self.crashes_all_nodes.then_some(Pick::from(Role::Others))),
        }
        let crash = aimed(self.crash?, victims).fault()?.clone();
        Some((Step::then(when(Then::Fault(crash))), Vec::new()))
    }

    /// Returns the steps that provoke `activity`, on `node` if any one node can do it.
    fn phases(&mut self, activity: &Activity, node: Pick) -> Option<Phases> {
        let target = self.target;
        let mut phases = Phases {
            before: Vec::new(),
            start: Vec::new(),
            end: Vec::new(),
            after: Vec::new(),
            subject: node,
            deadline: target.election_time.max(1_000),
        };
        match activity {
            Activity::Recovery => {
                phases.before = vec![self.random_delay(), aimed(self.crash?, node)];
                phases.start = vec![Step::then(Fault::Restart(None))];
                phases.deadline += self.pace.start_time;
            }
            Activity::Stop => {
                phases.start = vec![aimed(target.step("stop")?, node)];
                phases.deadline = 1;
            }
            Activity::Admin(action) => {
                phases.start = vec![aimed(target.admin_step(action)?, node)];
                phases.end = vec![step::wait(Some(Event::Admin), ACTION_DEADLINE)];
                phases.deadline = BACKGROUND_TIME;
            }
            Activity::CatchUp(action) => self.catch_up(action.as_deref(), &mut phases)?,
            Activity::LeaderChange => {
                let change = self.leader_change()?;
                phases.subject = *[Pick::Leader, Pick::Random(1)].choose(self.rng)?;
                phases.start = vec![change];
                // The former leader can be wrong only about writes that it has missed.
                phases.end = vec![
                    self.wait_for(Event::Election, target.election_time),
                    self.wait_for_writes(self.pace.rate / 8 + 2),
                    self.random_delay(),
                ];
            }
            Activity::MembershipChange => self.membership_change(&mut phases)?,
            // A command that is in progress may be past its crash point, and others may run first.
            _ => phases.deadline = 1_000 + 4 * self.pace.command_time,
        }
        Some(phases)
    }

    /// Takes a node out of service, lets it miss writes and `action`, perhaps changes the leader, and
    /// brings the node back.
    fn catch_up(&mut self, action: Option<&str>, phases: &mut Phases) -> Option<()> {
        let target = self.target;
        // A former leader also has entries that it must give up. But a crash point watches a fixed node.
        let is_leader =
            target.profile.has_leader && !self.drill.method.is_aimed() && self.rng.random_bool(0.3);
        let isolated = if is_leader { Pick::Leader } else { phases.subject };
        if !matches!(isolated, Pick::Node(_)) {
            phases.subject = Role::Stalest.into();
        }
        let outage = aimed(self.outage()?, isolated);
        let missed = match action {
            Some(_) => self.pace.rate / 8 + 2,
            None => (self.pace.rate / 4).max(2),
        };
        phases.start = step::heals_of(std::slice::from_ref(&outage));
        phases.before = vec![outage, self.wait_for_writes(missed)];
        // After any action, such as a compaction, the node may need a snapshot.
        let is_quick = |step: &&Step| {
            step.admin_action().is_some() && !target.is_disruptive(step) && target.can_miss(step)
        };
        let action = match action {
            Some(action) => Some(target.admin_step(action)?),
            None => {
                target.steps.iter().filter(is_quick).choose(self.rng).filter(|_| self.rng.random())
            }
        };
        if let Some(action) = action {
            let nodes = if target.is_slow(action) { Pick::Leader } else { Role::Others.into() };
            phases.before.push(aimed(action, nodes));
            phases.before.push(step::wait(Some(Event::Admin), ACTION_DEADLINE));
        }
        if target.profile.has_leader && self.rng.random_bool(0.3) {
            let change = [self.leader_change()?];
            let heals = step::heals_of(&change);
            if self.rng.random() {
                phases.start.push(self.random_delay());
                phases.start.extend(change);
                phases.end = vec![self.wait_for(Event::Election, target.election_time)];
            } else {
                phases.before.extend(change);
                phases.before.push(step::random_wait(round(target.election_time / 2)));
                let is_new = |heal: &Step| !phases.start.contains(heal);
                phases.start.extend(Vec::from_iter(heals.into_iter().filter(is_new)));
            }
        }
        // A snapshot takes longer than an election.
        phases.deadline += self.pace.start_time;
        let answer = Event::Answer(phases.subject.into());
        let is_answer_awaited = matches!(phases.subject, Pick::Node(_));
        if phases.end.is_empty() && !is_answer_awaited {
            phases.end = vec![self.wait_for(answer, phases.deadline)];
        }
        Some(())
    }

    /// Adds a member and removes one. One of the two is the activity.
    fn membership_change(&mut self, phases: &mut Phases) -> Option<()> {
        let target = self.target;
        let wait = step::wait(
            Some(Event::Membership),
            (3 * target.election_time).max(ACTION_DEADLINE / 2),
        );
        let add = target.step("add")?.clone();
        let leaves = *[Pick::Leader, Pick::Random(1), Pick::Random(1)].choose(self.rng)?;
        // A removed node that keeps running can still disturb the others.
        let removal = target.step("remove").filter(|_| self.rng.random_bool(0.25));
        let removal = aimed(removal.or(target.step("retire"))?, leaves);
        phases.subject = *[Pick::Leader, Pick::Random(1)].choose(self.rng)?;
        phases.after = vec![wait.clone()];
        if self.rng.random_bool(0.6) {
            phases.start = vec![add];
            phases.after.extend([removal, wait]);
        } else {
            (phases.before, phases.start) = (vec![add, wait], vec![removal]);
        }
        Some(())
    }

    /// Returns a kind of fault that takes a node out of service. Its connections and its memory
    /// survive only a partition or a pause.
    fn outage(&mut self) -> Option<&Step> {
        let mut outages = self.target.gentle_outages();
        outages.extend(self.crash);
        let weight = |outage: &&Step| if outage.verb() == "cut" { 4 } else { 1 };
        outages.choose_weighted(self.rng, weight).ok().copied()
    }

    /// Returns a step that makes another node lead.
    fn leader_change(&mut self) -> Option<Step> {
        let transfer = self.target.step("transfer").or(self.target.admin_step(TRANSFER_LEADER));
        match transfer.filter(|_| self.rng.random_bool(0.4)) {
            Some(transfer) => {
                let successor = [Role::Follower, Role::Stalest].choose(self.rng)?;
                Some(aimed(transfer, *successor))
            }
            None => Some(aimed(self.outage()?, Pick::Leader)),
        }
    }

    /// Returns a wait for up to `most` writes, which allows for a node's start and an election.
    fn wait_for_writes(&mut self, most: u64) -> Step {
        if self.pace.has_commands {
            // A command that keeps running never passes.
            let deadline = if self.pace.command_time == 0 { 0 } else { self.pace.start_time };
            let count = self.rng.random_range(1..=2);
            return self.wait_for(Event::Writes(count), deadline.max(COMMAND_WAIT));
        }
        let count = round(log_uniform(1 + most / 8..=most, self.rng));
        // Only some operations are writes that succeed.
        let writing = 4_000 * count / self.pace.rate.max(1);
        self.wait_for(
            Event::Writes(count),
            self.pace.start_time + self.target.election_time + writing,
        )
    }

    /// Returns a wait for `event`. It allows for the command that is in progress, and the next one.
    fn wait_for(&self, event: Event, deadline: u64) -> Step {
        step::wait(Some(event), round(deadline + 2 * self.pace.command_time))
    }

    fn random_delay(&mut self) -> Step {
        // Peers notice a change only after some of their timeouts.
        let of_peers =
            if self.drill.activity.needs_peers() { self.target.election_time / 4 } else { 0 };
        let mean = log_uniform(RANDOM_DELAYS.0..=RANDOM_DELAYS.1.max(of_peers), self.rng);
        step::random_wait(round(mean.max(self.pace.command_time / 2)))
    }
}
