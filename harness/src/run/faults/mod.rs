//! Schedules, injects and heals faults, and tracks whether they took effect.
//!
//! Only one action runs at a time; steps that become due in the meantime are queued. Selectors such
//! as `leader` are resolved at injection time, and the result is recorded.

mod custom;
mod directives;
mod spacing;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::iter::Peekable;
use std::time::Duration;

use rashomon_nemesis::{
    Action, Cluster, Fault, FaultKind, FaultPlan, FileFault, KeptFaults, Node, NodeSet, Part,
    Resolved, Scope, Step, Steps, Trigger,
};

use super::active::ActiveFaults;
use super::orders::{Concluded, Member, Orders, Reply, Task};
use super::{Alarm, Effect, Outbox, Query, fault_log, nanoseconds};
use crate::plan::Plan;
use crate::system::{Applied, Leader, Membership, Profile};
use directives::Directives;
pub(super) use directives::{Report, Request};
use spacing::Turn;

/// Time span for which steps are generated in advance.
const HORIZON: Duration = Duration::from_secs(3_600);

/// The faults of one run.
#[derive(Clone, Debug)]
pub(super) struct Faults {
    plan: FaultPlan,
    steps: Peekable<Steps>,
    /// Steps that have been generated but not yet injected.
    pending_steps: BTreeMap<usize, Step>,
    /// The cluster state used to resolve node selectors.
    cluster: Cluster,
    lost: BTreeSet<Node>,
    /// The latest leader that was recorded.
    last_leader: Option<Leader>,
    /// Steps waiting for the next leader change, each with its delay in nanoseconds.
    awaiting_leader: Vec<(usize, u64)>,
    /// Steps waiting for a number of completed operations, each with that number.
    awaiting_count: Vec<(usize, u64)>,
    open: Vec<Open>,
    active: ActiveFaults,
    /// The faults that the current action must leave active.
    pub(super) kept: KeptFaults,
    /// Number of faults so far, which is also the latest fault ID.
    fault_count: u64,
    /// The executed steps, with their actual times and resolved nodes.
    executed: Vec<Step>,
    /// Commands waiting to run, in order.
    commands: VecDeque<Command>,
    current: Option<Current>,
    is_starting: bool,
    /// Whether fault injection has ended.
    is_over: bool,
    orders: Orders,
    counts: Counts,
    /// Whether a request of the last membership restoration was abandoned.
    restore_failed: bool,
    /// Whether the run is transferring leadership to each node for the final reads.
    is_rotating: bool,
    /// Whether to record a random substitute for `leader` even in a leaderless system.
    pub(super) records_stand_ins: bool,
    /// Whether the driver supports [`Request`]s.
    pub(super) is_live: bool,
    directives: Directives,
    /// The active custom faults, by ID.
    custom: BTreeMap<u64, custom::Custom>,
    turn: Turn,
    /// Number of [`Query::Strike`] responses to ignore because their steps were postponed.
    stale_answers: usize,
}

/// A fault that has not been healed yet.
#[derive(Clone, Debug)]
struct Open {
    id: u64,
    action: Action,
    /// Whether its effect has been recorded.
    took_effect: bool,
    /// Number of its membership or leadership requests that succeeded.
    done: usize,
}

#[derive(Clone, Debug)]
enum Command {
    Inject(usize),
    /// Injects the fault of a step whose thread is held, without querying the leader.
    Fire(usize),
    Undo(Undo),
}

/// An action that heals faults.
#[derive(Clone, Debug)]
enum Undo {
    Heal,
    /// Restarts every node that is down.
    Restart,
    Cure(Part),
}

/// The command in progress.
#[derive(Clone, Debug)]
enum Current {
    /// Querying the leader before injecting this step.
    QueryingLeader(usize),
    /// This step's fault is ready for immediate injection by [`Faults::fire`].
    Fire(usize),
    /// Arming this step's crash point.
    Arming(usize),
    /// Injecting the fault with this ID.
    Injecting(u64, Resolved),
    /// Healing faults, either for the given step or because the workload has ended.
    Undoing(Option<HealStep>),
    /// Starting new nodes to restore the cluster's size.
    Restoring,
    /// Stopping the simulator's random environment faults.
    Calming,
}

/// A step that heals faults.
#[derive(Clone, Debug)]
struct HealStep {
    resolved: Resolved,
    /// The nodes being healed, if faults on other nodes stay active.
    only: Option<BTreeSet<Node>>,
}

impl HealStep {
    fn describe(&self) -> String {
        match &self.only {
            Some(nodes) => {
                format!("{}: {}", self.resolved.asked.name(), NodeSet::nodes(nodes.iter().copied()))
            }
            None => describe_step(&self.resolved),
        }
    }
}

/// Outcome counts of membership and leadership requests.
#[derive(Clone, Debug, Default)]
struct Counts {
    /// All successful requests, including those not made by a fault.
    done: u64,
    added: u64,
    removed: u64,
    leaders_removed: u64,
    left_running: u64,
    given_up: u64,
    handed_over: u64,
    not_handed_over: u64,
}

impl Faults {
    pub(super) fn new(plan: &Plan) -> Self {
        Faults {
            steps: plan.faults.steps().peekable(),
            plan: plan.faults.clone(),
            pending_steps: BTreeMap::new(),
            cluster: Cluster::new(plan.nodes),
            lost: BTreeSet::new(),
            last_leader: None,
            awaiting_leader: Vec::new(),
            awaiting_count: Vec::new(),
            open: Vec::new(),
            active: ActiveFaults::default(),
            kept: KeptFaults::default(),
            fault_count: 0,
            executed: Vec::new(),
            commands: VecDeque::new(),
            current: None,
            is_starting: false,
            is_over: false,
            orders: Orders::default(),
            counts: Counts::default(),
            restore_failed: false,
            is_rotating: false,
            records_stand_ins: false,
            is_live: false,
            stale_answers: 0,
            directives: Directives::default(),
            custom: BTreeMap::new(),
            turn: Turn::Open,
        }
    }

    /// Returns a copy that continues with the steps of `plan`.
    pub(super) fn replanned(&self, plan: &Plan, out: &mut Outbox) -> Self {
        let now = Duration::from_nanos(out.now);
        let mut faults = Faults {
            steps: plan.faults.steps().peekable(),
            plan: plan.faults.clone(),
            ..self.clone()
        };
        faults.pending_steps.retain(|_, step| step.at < now);
        while faults.steps.next_if(|(_, step)| step.at < now).is_some() {}
        faults.generate_steps(out);
        faults
    }

    /// Generates only the next hour's steps, so that even a very long run starts at once.
    pub(super) fn generate_steps(&mut self, out: &mut Outbox) {
        let horizon = Duration::from_nanos(out.now) + HORIZON;
        while let Some((number, step)) = self.steps.next_if(|(_, step)| step.at <= horizon) {
            out.wake(nanoseconds(step.at), Alarm::Step(number));
            self.pending_steps.insert(number, step);
        }
        if self.steps.peek().is_some() {
            out.wake(nanoseconds(horizon), Alarm::Schedule);
        }
    }

    /// Handles a step that is due. A step with a trigger keeps waiting for it.
    pub(super) fn due(&mut self, number: usize, ended: u64, out: &mut Outbox) {
        match self.pending_steps.get(&number).and_then(|step| step.trigger) {
            Some(Trigger::LeaderChange(delay)) => {
                self.awaiting_leader.push((number, nanoseconds(delay)));
            }
            Some(Trigger::Operations(count)) if count > ended => {
                self.awaiting_count.push((number, count));
            }
            _ if self.begin_spaced(number, out) => {}
            _ => self.request(number, out),
        }
    }

    /// Wakes the steps that were waiting for at most `ended` completed operations.
    pub(super) fn count(&mut self, ended: u64, out: &mut Outbox) {
        for (number, _) in self.awaiting_count.extract_if(.., |(_, count)| *count <= ended) {
            out.wake(out.now, Alarm::Triggered(number));
        }
    }

    /// Handles the event or the timer that a step waited for.
    pub(super) fn triggered(&mut self, number: usize, out: &mut Outbox) {
        match self.plan.directive(number) {
            Some(_) => self.wake_directive(number, out),
            None => self.request(number, out),
        }
    }

    /// Queues a step for injection.
    fn request(&mut self, number: usize, out: &mut Outbox) {
        self.is_starting |= self
            .pending_steps
            .get(&number)
            .is_some_and(|step| step.at.is_zero() && step.trigger.is_none());
        self.commands.push_back(Command::Inject(number));
        self.next(out);
    }

    pub(super) fn awaits_leader(&self) -> bool {
        !self.awaiting_leader.is_empty()
    }

    pub(super) fn is_idle(&self) -> bool {
        self.current.is_none() && self.commands.is_empty()
    }

    /// Returns whether steps at time zero are still being injected.
    pub(super) fn is_starting(&self) -> bool {
        self.is_starting
    }

    pub(super) fn unobserved_link_faults(&self) -> impl Iterator<Item = u64> {
        let links = |fault: &&Open| !fault.took_effect && matches!(fault.action, Action::Link(..));
        self.open.iter().filter(links).map(|fault| fault.id)
    }

    pub(super) fn is_resource_shortage(&self, fault: u64) -> bool {
        let is_resource_shortage =
            |open: &Open| matches!(&open.action, Action::Node(it, _) if it.exhausts_resource());
        self.open.iter().any(|open| open.id == fault && is_resource_shortage(open))
    }

    pub(super) fn executed(&self) -> &[Step] {
        &self.executed
    }

    pub(super) fn set_lost(&mut self, node: Node, is_lost: bool) {
        if is_lost {
            self.lost.insert(node);
        } else {
            self.lost.remove(&node);
        }
    }

    pub(super) fn living_members(&self) -> BTreeSet<Node> {
        self.cluster.nodes.difference(&self.lost).copied().collect()
    }

    /// Records leader changes, and link faults that have taken effect.
    pub(super) fn observe(
        &mut self,
        leader: Option<Leader>,
        took_effect: &[u64],
        out: &mut Outbox,
    ) {
        let is_newly_effective =
            |fault: &&mut Open| !fault.took_effect && took_effect.contains(&fault.id);
        for fault in self.open.iter_mut().filter(is_newly_effective) {
            fault.took_effect = true;
            out.record(fault_log::took_effect(fault.id));
        }
        self.cluster.leader = leader.map(|leader| leader.node);
        let Some(leader) = leader else { return };
        // Ignore stale leaders, so that the recorded term only increases.
        if self.last_leader.is_none_or(|known| leader.term > known.term) {
            self.last_leader = Some(leader);
            for (number, delay) in self.awaiting_leader.drain(..) {
                out.wake(out.now.saturating_add(delay), Alarm::Triggered(number));
            }
            let Leader { node, term } = leader;
            out.record(fault_log::new_leader(&node.to_string(), term));
            let message = || format!("{node} leads, term {term}");
            if self.is_rotating { out.detail(message) } else { out.say(message) }
        }
    }

    /// Records a node fault that is not part of the schedule, and returns its ID.
    pub(super) fn record_unscheduled(
        &mut self,
        kind: &'static str,
        node: Node,
        sentence: &str,
        out: &mut Outbox,
    ) -> u64 {
        self.fault_count += 1;
        out.record(fault_log::random_fault(self.fault_count, kind, node, sentence));
        self.fault_count
    }

    /// Stops injecting faults and heals all active ones: restores links, restarts stopped nodes,
    /// and clears node faults.
    pub(super) fn heal_all(&mut self, out: &mut Outbox) {
        self.is_over = true;
        self.commands.clear();
        self.end_directives(out);
        self.commands.extend([Command::Undo(Undo::Heal), Command::Undo(Undo::Restart)]);
        self.commands.extend(Part::ALL.map(|part| Command::Undo(Undo::Cure(part))));
        self.next(out);
    }

    /// Sends an empty restart, on which a live cluster restarts nodes that exited by design.
    pub(super) fn restart_exited(&mut self, out: &mut Outbox) {
        if self.is_live && self.is_idle() {
            self.undo(Action::Restart(BTreeSet::new()), None, out);
        }
    }

    /// Abandons pending cluster requests, and stops random environment faults.
    pub(super) fn stop_random_faults(&mut self, out: &mut Outbox) {
        for given_up in self.orders.give_up() {
            self.conclude(given_up, out);
        }
        self.current = Some(Current::Calming);
        out.push(Effect::Calm);
    }

    /// Starts the next command, unless one is in progress.
    fn next(&mut self, out: &mut Outbox) {
        if self.current.is_some() {
            return;
        }
        self.end_firing(out);
        match self.commands.pop_front() {
            Some(Command::Fire(number)) => self.current = Some(Current::Fire(number)),
            Some(Command::Inject(number)) => {
                self.current = Some(Current::QueryingLeader(number));
                out.push(Effect::Ask(Query::Strike));
            }
            Some(Command::Undo(Undo::Heal)) => self.undo(Action::Heal, None, out),
            Some(Command::Undo(Undo::Restart)) => {
                self.undo(Action::Restart(self.cluster.down.clone()), None, out);
            }
            Some(Command::Undo(Undo::Cure(part))) => {
                self.active.end(part, |_| true);
                self.undo(Action::Cure(part), None, out);
            }
            None => self.is_starting = false,
        }
    }

    /// Injects the step that was waiting for the leader query.
    pub(super) fn inject_waiting_step(&mut self, profile: &Profile, out: &mut Outbox) {
        if self.stale_answers > 0 {
            self.stale_answers -= 1;
            return;
        }
        let Some(Current::QueryingLeader(number)) = self.current.take() else { return };
        if let Some(step) = self.pending_steps.remove(&number).filter(|_| !self.is_over)
            && !self.begin_directive(number, &step, out)
        {
            self.inject(number, &step, profile, out);
        }
        self.next(out);
    }

    /// Injects the faults of steps whose threads have been held long enough.
    #[inline]
    pub(super) fn fire(&mut self, profile: &Profile, out: &mut Outbox) {
        while let Some(Current::Fire(number)) = self.current {
            self.current = None;
            self.begin_firing(number, out.now);
            if let Some(step) = self.pending_steps.remove(&number) {
                self.inject(number, &step, profile, out);
            }
            self.next(out);
        }
    }

    /// Returns whether the current action is the fault of a step whose thread is held.
    pub(super) fn is_firing(&self) -> bool {
        self.directives.is_firing()
    }

    /// Returns the scope of step `number`. A fault at a crash point is healed under the number of
    /// the step that injected it.
    fn scope(&self, number: usize) -> Option<Scope> {
        if self.directives.is_ending(number) {
            return Some(Scope::Step(number));
        }
        self.plan.scope(number).cloned()
    }

    /// Starts injecting or healing the fault of a step.
    fn inject(&mut self, number: usize, step: &Step, profile: &Profile, out: &mut Outbox) {
        if let Some(resolved) = self.resolve(number, step, profile, out) {
            let at = Duration::from_nanos(out.now);
            self.executed.push(Step::at(at, resolved.action.fault()));
            if resolved.asked.is_injection() {
                out.say(|| describe_step(&resolved));
                self.execute(number, resolved, out);
            } else {
                let only = match resolved.action {
                    Action::Cure(part) => self.cure(number, part),
                    _ => None,
                };
                self.undo(resolved.action.clone(), Some(HealStep { resolved, only }), out);
            }
        }
    }

    /// Marks the faults of `part` in the scope of step `number` as ended. Returns their nodes if other faults of
    /// `part` stay active.
    fn cure(&mut self, number: usize, part: Part) -> Option<BTreeSet<Node>> {
        let nodes = match &self.scope(number) {
            Some(Scope::Step(step)) => self.active.end(part, |it| it.step == *step),
            Some(Scope::Nodes(set)) => {
                let faulty = self.active.of(part).iter().map(|(node, _)| node).collect();
                let nodes = set.resolve_among(faulty, &self.cluster, &mut self.plan.rng(number));
                self.active.end(part, |it| nodes.contains(&it.node))
            }
            _ => self.active.end(part, |_| true),
        };
        self.kept = self.active.of(part);
        (!self.kept.is_empty()).then_some(nodes)
    }

    /// Resolves a step against the current cluster. Returns `None` if there is nothing to do.
    fn resolve(
        &self,
        number: usize,
        step: &Step,
        profile: &Profile,
        out: &mut Outbox,
    ) -> Option<Resolved> {
        let fault = &step.fault;
        let is_supported = match fault {
            Fault::Transfer(_) => profile.hands_over,
            fault => !fault.is_reconfiguration() || profile.changes_members,
        };
        if !is_supported {
            out.say(|| format!("skipped, {} cannot do that: {fault}", profile.name));
            return None;
        }
        match fault.resolve(&self.cluster, &mut self.plan.rng(number)) {
            Ok(mut resolved) => {
                let is_recorded = profile.has_leader || self.records_stand_ins;
                resolved.stand_in = resolved.stand_in.filter(|_| is_recorded);
                if let (Action::Restart(nodes), Some(Scope::Step(step))) =
                    (&mut resolved.action, self.scope(number))
                {
                    nodes.retain(|node| self.active.has_stopped(step, *node));
                }
                Some(resolved).filter(|resolved| !resolved.action.is_empty())
            }
            // The step names a node that was never added because the cluster was full.
            Err(error) => {
                out.say(|| format!("skipped, {error}: {fault}"));
                None
            }
        }
    }

    fn execute(&mut self, step: usize, resolved: Resolved, out: &mut Outbox) {
        self.fault_count += 1;
        let action = resolved.action.clone();
        self.active.begin(step, self.fault_count, &action);
        self.current = Some(Current::Injecting(self.fault_count, resolved));
        match action {
            // These are requests to the cluster, so the driver has nothing to inject.
            Action::Remove(_) | Action::Retire(_) | Action::Transfer(_) => {
                self.finish(Applied::default(), out);
            }
            action => {
                out.push(Effect::Apply { action, fault: Some(self.fault_count), ends: Vec::new() });
            }
        }
    }

    fn undo(&mut self, action: Action, asked: Option<HealStep>, out: &mut Outbox) {
        if let Action::Restart(nodes) = &action {
            self.cluster.down.retain(|node| !nodes.contains(node));
        }
        let ended = self.open.iter().filter(|fault| undoes(&action, &fault.action));
        let ends = ended.map(|fault| fault.id).filter(|id| !self.active.contains(*id)).collect();
        self.current = Some(Current::Undoing(asked));
        out.push(Effect::Apply { action, fault: None, ends });
    }

    /// Handles the completion of the current command.
    pub(super) fn applied(&mut self, applied: Applied, out: &mut Outbox) {
        self.finish(applied, out);
        self.next(out);
    }

    fn finish(&mut self, applied: Applied, out: &mut Outbox) {
        self.kept = KeptFaults::default();
        match self.current.take() {
            Some(Current::Injecting(id, resolved)) => {
                self.on_injected(id, &resolved, &applied, out);
            }
            Some(Current::Undoing(asked)) => self.on_healed(applied, asked.as_ref(), out),
            Some(Current::Restoring) => {
                for node in self.cluster.nodes.clone() {
                    self.orders.take(Task::Add(node), None, out);
                }
            }
            Some(
                Current::QueryingLeader(_)
                | Current::Fire(_)
                | Current::Arming(_)
                | Current::Calming,
            )
            | None => {}
        }
    }

    /// Records an injected fault, and updates the cluster state.
    fn on_injected(&mut self, id: u64, resolved: &Resolved, applied: &Applied, out: &mut Outbox) {
        let action = resolved.action.clone();
        let tasks = Task::of(&action);
        for task in &tasks {
            match task {
                Task::Add(node) => {
                    self.cluster.nodes.insert(*node);
                }
                Task::Remove(node) | Task::Retire(node) => {
                    self.cluster.nodes.remove(node);
                    self.cluster.gone.insert(*node);
                }
                Task::Transfer(_) => {}
            }
            self.orders.take(*task, Some(id), out);
        }
        out.record(fault_log::injected(id, resolved));
        if let Action::Shutdown(_, nodes) = &action {
            self.cluster.down.extend(nodes);
        }
        if let Action::File(damage, _) = &action {
            // File damage is instantaneous and is never healed.
            let took_effect = *damage != FileFault::Save && applied.took_effect;
            out.record(fault_log::healed(id, took_effect, &applied.observed));
            return;
        }
        // A resource shortage takes effect only when the process needs the resource.
        let waits =
            matches!(&action, Action::Node(node_fault, _) if node_fault.exhausts_resource());
        let at_once = matches!(action, Action::Shutdown(..) | Action::Node(..));
        let took_effect = at_once && applied.took_effect && !waits;
        if at_once && !applied.took_effect && !applied.observed.is_empty() {
            out.say(|| applied.observed.clone());
        }
        if took_effect {
            out.record(fault_log::took_effect(id));
        }
        self.open.push(Open { id, action, took_effect, done: 0 });
    }

    /// Records healed faults. Reports the observed effect, or else the requested action.
    fn on_healed(&mut self, applied: Applied, asked: Option<&HealStep>, out: &mut Outbox) {
        if applied.observed.is_empty() {
            asked.into_iter().for_each(|asked| out.say(|| asked.describe()));
        } else if asked.is_some() || !applied.ended.is_empty() {
            out.say(|| applied.observed);
        }
        for node in applied.lost {
            self.lost.insert(node);
            let sentence = format!("{node} does not start any more: its data is damaged");
            let id = self.record_unscheduled("bit-rot", node, &sentence, out);
            out.record(fault_log::healed(id, true, "the node is left out from now on"));
        }
        for ended in applied.ended {
            // The fault may already have ended because its nodes left the cluster.
            if let Some(index) = self.open.iter().position(|fault| fault.id == ended.fault) {
                self.open.remove(index);
                out.record(fault_log::healed(ended.fault, ended.took_effect, &ended.observed));
            }
        }
    }
}

/// Describes a resolved step for progress messages.
fn describe_step(resolved: &Resolved) -> String {
    format!("{}: {}", resolved.asked.name(), resolved.sentence())
}

/// Returns whether `action` heals `fault`. A kill of several nodes counts as healed as soon as the
/// first of them restarts.
fn undoes(action: &Action, fault: &Action) -> bool {
    match (fault, action) {
        (Action::Link(..), Action::Heal) => true,
        (Action::Shutdown(_, ended), Action::Restart(restarted)) => !ended.is_disjoint(restarted),
        (Action::Node(node_fault, _), Action::Cure(part)) => node_fault.part() == *part,
        _ => false,
    }
}

/// Membership changes and leadership transfers.
impl Faults {
    /// Starts restoring the cluster to at least `size` members.
    pub(super) fn restore(&mut self, size: u16, out: &mut Outbox) {
        // Replace a node that lost its data, because it must not rejoin under its old ID.
        for node in self.cluster.nodes.intersection(&self.lost).copied().collect::<Vec<_>>() {
            self.cluster.nodes.remove(&node);
            self.cluster.gone.insert(node);
            self.orders.take(Task::Retire(node), None, out);
        }
        let mut joining = BTreeSet::new();
        while self.cluster.nodes.len() < usize::from(size) {
            let node = self.cluster.next();
            self.cluster.nodes.insert(node);
            joining.insert(node);
        }
        self.restore_failed = false;
        self.current = Some(Current::Restoring);
        if joining.is_empty() {
            self.finish(Applied::default(), out);
        } else {
            let action = Action::Add(joining);
            out.push(Effect::Apply { action, fault: None, ends: Vec::new() });
        }
    }

    /// Starts transferring leadership to `node`.
    pub(super) fn transfer_leadership(&mut self, node: Node, out: &mut Outbox) {
        self.is_rotating = true;
        self.orders.take(Task::Transfer(node), None, out);
    }

    /// Returns whether the fault plan can change the membership.
    pub(super) fn changes_members(&self) -> bool {
        self.plan.changes_members()
    }

    /// Returns whether no command or cluster request is in progress.
    pub(super) fn has_no_orders(&self) -> bool {
        self.is_idle() && self.orders.is_done_with(None)
    }

    /// Returns whether the last membership restoration completed successfully.
    pub(super) fn is_restored(&self) -> bool {
        self.has_no_orders() && !self.restore_failed
    }

    /// Returns the number of successful cluster requests, which is a measure of progress.
    pub(super) fn orders_done(&self) -> u64 {
        self.counts.done
    }

    pub(super) fn wake_order(&mut self, order: (u64, u64), out: &mut Outbox) {
        if let Some(concluded) = self.orders.wake(order, out) {
            self.conclude(concluded, out);
        }
    }

    pub(super) fn members(&mut self, order: (u64, u64), members: &[Member], out: &mut Outbox) {
        if let Some(concluded) = self.orders.members(order, members, out) {
            self.conclude(concluded, out);
        }
    }

    pub(super) fn replied(&mut self, request: u64, reply: Reply, out: &mut Outbox) {
        if let Some(concluded) = self.orders.answered(request, reply, out) {
            self.conclude(concluded, out);
        }
    }

    /// Handles a cluster request that succeeded or was abandoned.
    fn conclude(&mut self, concluded: Concluded, out: &mut Outbox) {
        let Concluded { task, fault, done, of_leader } = concluded;
        if fault.is_some() {
            out.say(|| format!("{task}: {}", if done { "done" } else { "given up" }));
        }
        self.counts.done += u64::from(done);
        match fault {
            Some(_) => self.counts.count(task, done, of_leader),
            None => self.restore_failed |= !done,
        }
        let change = match (task, done) {
            (Task::Retire(node), true) => {
                self.on_node_left(node, out);
                Some(Membership::Retired(node))
            }
            (Task::Remove(node), true) => Some(Membership::Left(node)),
            (Task::Remove(node) | Task::Retire(node), false) => {
                // The removal is indeterminate, so treat the node as a member that must be
                // restored.
                self.cluster.gone.remove(&node);
                self.cluster.nodes.insert(node);
                Some(Membership::Stays(node))
            }
            _ => None,
        };
        if let Some(change) = change {
            out.push(Effect::Membership(change));
        }
        let Some(index) = self.open.iter().position(|open| Some(open.id) == fault) else { return };
        let open = &mut self.open[index];
        open.done += usize::from(done);
        if done && !open.took_effect {
            open.took_effect = true;
            out.record(fault_log::took_effect(open.id));
        }
        if self.orders.is_done_with(fault) {
            let Open { id, action, done, .. } = self.open.remove(index);
            let observed = format!("{done} of {} orders carried out", Task::of(&action).len());
            out.record(fault_log::healed(id, done > 0, &observed));
        }
    }

    /// Handles a node's permanent departure. A fault that stopped the node ends, unless some of its
    /// other nodes are still down.
    fn on_node_left(&mut self, node: Node, out: &mut Outbox) {
        self.cluster.down.remove(&node);
        let down = &self.cluster.down;
        let is_over = |open: &mut Open| match &open.action {
            Action::Shutdown(_, nodes) => nodes.contains(&node) && nodes.is_disjoint(down),
            _ => false,
        };
        for Open { id, took_effect, .. } in self.open.extract_if(.., is_over) {
            out.record(fault_log::healed(id, took_effect, "its nodes are no members any more"));
        }
    }

    /// Returns the labelled request counts, or nothing if the plan has no membership faults.
    pub(super) fn order_counts(&self) -> Vec<(&'static str, u64)> {
        if !self.plan.kinds().0.contains(&FaultKind::Membership) {
            return Vec::new();
        }
        let counts = &self.counts;
        vec![
            ("servers added", counts.added),
            ("servers removed", counts.removed),
            ("leaders removed", counts.leaders_removed),
            ("servers removed and left running", counts.left_running),
            ("changes of membership given up", counts.given_up),
            ("leaderships handed over", counts.handed_over),
            ("leaderships not handed over", counts.not_handed_over),
        ]
    }
}

impl Counts {
    fn count(&mut self, task: Task, done: bool, of_leader: bool) {
        let count = match (task, done) {
            (Task::Transfer(_), true) => &mut self.handed_over,
            (Task::Transfer(_), false) => &mut self.not_handed_over,
            (_, false) => &mut self.given_up,
            (Task::Add(_), true) => &mut self.added,
            (Task::Remove(_) | Task::Retire(_), true) => {
                self.leaders_removed += u64::from(of_leader);
                self.left_running += u64::from(matches!(task, Task::Remove(_)));
                &mut self.removed
            }
        };
        *count += 1;
    }
}
