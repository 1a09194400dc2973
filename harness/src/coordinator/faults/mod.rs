//! Schedules, injects and heals faults, and tracks whether they took effect.
//!
//! Only one action runs at a time; steps that become due in the meantime are queued. Selectors such
//! as `leader` are resolved at injection time, and the result is recorded.

mod actions;
mod custom;
pub(crate) mod directives;
pub(crate) mod failovers;
mod lateness;
mod membership;
pub(crate) mod pacing;
mod quiet;
mod roles;
mod sequence;
mod signals;
mod spacing;
mod stopped_nodes;
mod voters;

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::iter::Peekable;
use std::time::Duration;

use rashomon_nemesis::internal::language::action::Resolved;
use rashomon_nemesis::internal::language::fault::Fault;
use rashomon_nemesis::internal::language::fault::node_fault::KeptFaults;
use rashomon_nemesis::internal::language::nodes::{Cluster, NodeSet};
use rashomon_nemesis::internal::language::schedule::random::plan::Steps;
use rashomon_nemesis::internal::language::schedule::step::Step;
use rashomon_nemesis::internal::language::schedule::step::StepKind;
use rashomon_nemesis::internal::language::schedule::step::Trigger;
use rashomon_nemesis::{Action, FaultPlan, Node, Part};

use super::active_faults::ActiveFaults;
use super::clients::Completion;
use super::effects::{Alarm, Effect, Query};
use super::machine::{EffectQueue, WATCH_INTERVAL};
use super::orders::RequestTracker;
use crate::events::fault_log;
use crate::operation::entry::nanoseconds;
use crate::plan::Plan;
use crate::plan::profile::Profile;
use crate::system::{Applied, Leader};
use directives::Directives;
use failovers::Failovers;
use lateness::Lateness;
use pacing::Pacing;
use quiet::QuietPeriod;
use roles::RoleTracker;
use sequence::{Sequence, depends_on_leader};
use spacing::CrashPointTurnState;
use stopped_nodes::StoppedNodes;

/// How far ahead the steps of the fault schedule are generated.
const GENERATION_HORIZON: Duration = Duration::from_secs(3_600);

/// The state of fault injection in one run.
#[derive(Clone, Debug)]
pub(super) struct FaultScheduler {
    plan: FaultPlan,
    steps: Peekable<Steps>,
    /// Steps that have been generated but not yet injected.
    pending_steps: BTreeMap<usize, Step>,
    /// The cluster state used to resolve node selectors.
    cluster: Cluster,
    lost: BTreeSet<Node>,
    /// The latest leader that was recorded.
    last_leader: Option<Leader>,
    /// The leaders that the history names and that may still lead, in order.
    recorded_leaders: Vec<Leader>,
    /// Steps waiting for the next leader change, each with its delay in nanoseconds.
    awaiting_leader: Vec<(usize, u64)>,
    /// Steps waiting for a number of completed operations, each with that number.
    awaiting_count: Vec<(usize, u64)>,
    open: Vec<OpenFault>,
    active: ActiveFaults,
    /// The node faults that must stay active when the current healing action is applied.
    pub(super) kept: KeptFaults,
    /// Number of faults so far, which is also the latest fault ID.
    fault_count: u64,
    /// The executed steps, with their actual times and resolved nodes.
    executed: Vec<Step>,
    /// The ordinary steps that replace those which depended on [`signals`], by index.
    pinned: BTreeMap<usize, StepKind>,
    /// Commands waiting to run, in order.
    commands: VecDeque<FaultCommand>,
    current: Option<RunningFaultCommand>,
    is_injecting_initial_faults: bool,
    /// Whether fault injection has ended.
    is_over: bool,
    orders: RequestTracker,
    counts: RequestCounts,
    /// Whether a request was abandoned during the last attempt to restore the cluster's membership.
    restore_failed: bool,
    /// The nodes that should be members, but whose last addition or removal did not succeed.
    in_doubt: BTreeSet<Node>,
    /// The number of nodes that founded the cluster.
    initial_size: u16,
    /// Whether the nodes are those of a Rust library. Each then votes throughout the change that adds or
    /// removes it, a removal cancels a pending addition, and no admin action takes a node out of service.
    /// Some databases start a new node only after its addition, or stop one that leaves.
    pub(super) is_library: bool,
    /// The nodes that have been stopped for good.
    retired: BTreeSet<Node>,
    /// Whether the run is transferring leadership to each node for the final reads.
    is_rotating: bool,
    /// Whether to record that a schedule's fault aimed at `leader` hit a random node instead, even
    /// if the system has no leader.
    pub(super) records_leader_substitutes: bool,
    /// Whether this is a live run, whose driver supports crash points, admin actions and custom
    /// faults.
    pub(super) is_live: bool,
    directives: Directives,
    /// The active custom faults, by ID.
    custom: BTreeMap<u64, custom::CustomFault>,
    spacing_state: CrashPointTurnState,
    sequence: Sequence,
    /// Set if the faults wait for failovers, so that the steps' times are not fixed.
    pacing: Option<Pacing>,
    pub(super) failovers: Failovers,
    /// The time at which the first fault was in place.
    pub(super) first_injected: Option<u64>,
    stopped: StoppedNodes,
    quiet: QuietPeriod,
    tracker: RoleTracker,
    lateness: Lateness,
    /// Number of responses to leader queries ([`Query::Strike`]) to ignore, because the steps that
    /// made them were postponed.
    stale_answers: usize,
}

/// A fault that has not been healed yet.
#[derive(Clone, Debug)]
struct OpenFault {
    id: u64,
    action: Action,
    /// Whether the history already records that the fault took effect.
    took_effect: bool,
    /// Number of the fault's membership or leadership requests that succeeded.
    done: usize,
}

#[derive(Clone, Debug)]
enum FaultCommand {
    Inject(usize),
    /// Injects a step's fault at its crash point, without querying the leader first.
    Fire(usize),
    Heal(HealAction),
}

/// An action that heals faults.
#[derive(Clone, Debug)]
enum HealAction {
    Heal,
    /// Restarts every node that is down.
    Restart,
    Cure(Part),
}

/// The command in progress.
#[derive(Clone, Debug)]
enum RunningFaultCommand {
    /// Querying the leader before injecting this step.
    QueryingLeader(usize),
    /// This step's crash point was reached, and [`FaultScheduler::fire_crash_point_faults`] will
    /// inject its fault.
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
                format!("{}: {}", self.resolved.asked.verb(), NodeSet::nodes(nodes.iter().copied()))
            }
            None => describe_step(&self.resolved),
        }
    }
}

/// Outcome counts of membership and leadership requests.
#[derive(Clone, Debug, Default)]
struct RequestCounts {
    /// Number of successful requests, including those made during recovery.
    done: u64,
    added: u64,
    removed: u64,
    leaders_removed: u64,
    left_running: u64,
    given_up: u64,
    handed_over: u64,
    not_handed_over: u64,
}

impl FaultScheduler {
    pub(super) fn new(plan: &Plan) -> Self {
        FaultScheduler {
            steps: plan.faults.steps().peekable(),
            plan: plan.faults.clone(),
            pending_steps: BTreeMap::new(),
            cluster: Cluster::new(plan.nodes),
            lost: BTreeSet::new(),
            last_leader: None,
            recorded_leaders: Vec::new(),
            awaiting_leader: Vec::new(),
            awaiting_count: Vec::new(),
            open: Vec::new(),
            active: ActiveFaults::default(),
            kept: KeptFaults::default(),
            fault_count: 0,
            executed: Vec::new(),
            pinned: BTreeMap::new(),
            commands: VecDeque::new(),
            current: None,
            is_injecting_initial_faults: false,
            is_over: false,
            orders: RequestTracker::default(),
            counts: RequestCounts::default(),
            restore_failed: false,
            in_doubt: BTreeSet::new(),
            initial_size: plan.nodes,
            is_library: false,
            retired: BTreeSet::new(),
            is_rotating: false,
            records_leader_substitutes: false,
            is_live: false,
            stale_answers: 0,
            directives: Directives::default(),
            custom: BTreeMap::new(),
            spacing_state: CrashPointTurnState::Open,
            sequence: Sequence::of(&plan.faults),
            pacing: None,
            failovers: Failovers::default(),
            first_injected: None,
            stopped: StoppedNodes::default(),
            quiet: QuietPeriod::default(),
            tracker: RoleTracker::default(),
            lateness: Lateness::default(),
        }
    }

    /// Returns a copy that takes its remaining fault steps from `plan`.
    pub(super) fn with_new_plan(&self, plan: &Plan, out: &mut EffectQueue) -> Self {
        let now = Duration::from_nanos(out.now);
        let mut faults = FaultScheduler {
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
    pub(super) fn generate_steps(&mut self, out: &mut EffectQueue) {
        let horizon = Duration::from_nanos(out.now) + GENERATION_HORIZON;
        let delay = Duration::from_nanos(self.pacing.as_ref().map_or(0, |pacing| pacing.delay));
        let is_near = |(_, step): &(usize, Step)| step.at + delay <= horizon;
        while let Some((number, mut step)) = self.steps.next_if(is_near) {
            if let Some(fault) = step.fault_mut() {
                self.avoid_spared_nodes(fault);
            }
            if !step.is_in_sequence() && self.pacing.is_none() {
                out.set_timer(nanoseconds(step.at), Alarm::Step(number));
            }
            self.pending_steps.insert(number, step);
        }
        if self.steps.peek().is_some() {
            out.set_timer(nanoseconds(horizon), Alarm::Schedule);
        }
    }

    /// Handles a step whose time has come. A step with a trigger, such as a leader change, then
    /// waits for that trigger.
    pub(super) fn on_step_due(&mut self, number: usize, ended: u64, out: &mut EffectQueue) {
        match self.pending_steps.get(&number).and_then(Step::trigger) {
            _ if self.pacing.is_some() => self.advance_paced_steps(out),
            Some(Trigger::LeaderChange(delay)) => {
                self.awaiting_leader.push((number, nanoseconds(delay)));
            }
            Some(Trigger::Operations(count)) if count > ended => {
                self.awaiting_count.push((number, count));
            }
            _ if self.begin_directive_if_crash_points_are_spaced(number, out) => {}
            _ => self.queue_step(number, out),
        }
    }

    /// Triggers the steps that wait for an operation count, now that `ended` operations have
    /// completed.
    pub(super) fn on_operations_completed(&mut self, ended: u64, out: &mut EffectQueue) {
        for (number, _) in self.awaiting_count.extract_if(.., |(_, count)| *count <= ended) {
            out.set_timer(out.now, Alarm::Triggered(number));
        }
    }

    /// Handles an operation that `node` has answered successfully.
    #[inline]
    pub(super) fn on_operation_succeeded(
        &mut self,
        completion: &Completion,
        node: Node,
        out: &mut EffectQueue,
    ) {
        self.tracker.new_writes += u64::from(completion.is_write);
        self.sequence.on_operation_succeeded(completion, node);
        self.note_service(completion, node, out.now);
        if let Some(pacing) = self.pacing.as_mut().filter(|_| completion.is_write) {
            pacing.on_write_acknowledged(node);
        }
        self.rest_after_crash_point(out);
    }

    /// Handles the trigger or timer that a step was waiting for.
    pub(super) fn on_step_triggered(&mut self, number: usize, out: &mut EffectQueue) {
        match self.plan.step(number) {
            Some(step) if step.wait().is_some() => self.on_wait_expired(number, out),
            Some(step) if step.is_directive() || step.is_in_sequence() => {
                self.on_directive_timer(number, out);
            }
            _ => self.queue_step(number, out),
        }
    }

    /// Queues a step for injection.
    fn queue_step(&mut self, number: usize, out: &mut EffectQueue) {
        self.is_injecting_initial_faults |= self
            .pending_steps
            .get(&number)
            .is_some_and(|step| step.at.is_zero() && step.trigger().is_none());
        self.commands.push_back(FaultCommand::Inject(number));
        self.start_next_command(out);
    }

    pub(super) fn awaits_leader(&self) -> bool {
        !self.awaiting_leader.is_empty() || self.sequence.awaits_election()
    }

    /// Returns how long to wait before polling the leader again.
    pub(super) fn watch_interval(&self) -> Duration {
        let is_urgent = self.is_live && self.sequence.awaits_election();
        if is_urgent { WATCH_INTERVAL / 5 } else { WATCH_INTERVAL }
    }

    pub(super) fn is_idle(&self) -> bool {
        self.current.is_none() && self.commands.is_empty()
    }

    pub(super) fn has_injected(&self) -> bool {
        self.fault_count > 0
    }

    pub(super) fn fault_count(&self) -> u64 {
        self.fault_count
    }

    /// Returns whether a fault of any kind is being injected, is active or is being healed.
    pub(super) fn may_disrupt_clients(&self) -> bool {
        self.has_active_faults()
            || !self.is_idle()
            || !self.has_no_pending_requests()
            || self.directives.is_acting()
    }

    /// Returns whether a fault that keeps clients waiting may be active.
    pub(super) fn has_active_faults(&self) -> bool {
        !self.is_over && (!self.open.is_empty() || self.has_custom_faults())
    }

    /// Returns whether the faults scheduled for time zero are still being injected.
    pub(super) fn is_injecting_initial_faults(&self) -> bool {
        self.is_injecting_initial_faults
    }

    pub(super) fn unobserved_link_faults(&self) -> impl Iterator<Item = u64> {
        let links =
            |fault: &&OpenFault| !fault.took_effect && matches!(fault.action, Action::Link(..));
        self.open.iter().filter(links).map(|fault| fault.id)
    }

    pub(super) fn is_resource_shortage(&self, fault: u64) -> bool {
        let is_resource_shortage = |open: &OpenFault| matches!(&open.action, Action::Node(it, _) if it.exhausts_resource());
        self.open.iter().any(|open| open.id == fault && is_resource_shortage(open))
    }

    pub(super) fn executed_steps(&self) -> &[Step] {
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

    pub(super) fn is_living_member(&self, node: Node) -> bool {
        self.cluster.nodes.contains(&node) && !self.lost.contains(&node)
    }

    /// Records leader changes, and link faults that have taken effect.
    pub(super) fn on_leader_status(
        &mut self,
        leader: Option<Leader>,
        took_effect: &[u64],
        out: &mut EffectQueue,
    ) {
        let is_newly_effective =
            |fault: &&mut OpenFault| !fault.took_effect && took_effect.contains(&fault.id);
        for fault in self.open.iter_mut().filter(is_newly_effective) {
            fault.took_effect = true;
            out.record(fault_log::took_effect(fault.id));
        }
        self.cluster.leader = leader.map(|leader| leader.node);
        // A simulated node is reported only while it leads, so after a crash it must be elected again.
        if !self.is_live && self.cluster.nodes.len() > 1 {
            self.recorded_leaders.retain(|known| !self.cluster.down.contains(&known.node));
        }
        let Some(leader) = leader else { return };
        // A lower term belongs to a former leader. A system without terms always reports the same
        // one, so another node in the same term is a change. In the simulator, that can only be a
        // second leader of one term, which its invariants report.
        let is_change = |known: Leader| match leader.term.cmp(&known.term) {
            Ordering::Equal => leader.node != known.node && (self.is_live || leader.term == 0),
            order => order.is_gt(),
        };
        let is_elected = self.last_leader.is_none_or(is_change);
        if is_elected {
            self.last_leader = Some(leader);
            self.sequence.on_election(out);
            self.failovers.on_election(leader.node, out.now);
            for (number, delay) in self.awaiting_leader.drain(..) {
                out.set_timer(out.now.saturating_add(delay), Alarm::Triggered(number));
            }
        }
        if is_elected || self.has_taken_over(leader) {
            self.recorded_leaders.push(leader);
            let Leader { node, term } = leader;
            out.record(fault_log::new_leader(&node.to_string(), term));
            let message = || match term {
                0 => format!("{node} leads"),
                term => format!("{node} leads, term {term}"),
            };
            if self.is_rotating { out.print_detail(message) } else { out.print_progress(message) }
        }
    }

    /// Returns whether `leader` replaces the one that was recorded last, whatever the highest term so
    /// far. Nodes that have forgotten their term can elect a leader in an old one.
    fn has_taken_over(&self, leader: Leader) -> bool {
        let is_new = self.recorded_leaders.iter().rev().all(|known| *known != leader);
        is_new || self.recorded_leaders.last().is_some_and(|last| last.term < leader.term)
    }

    /// Records a node fault that is not part of the schedule, and returns its ID.
    pub(super) fn record_unscheduled_fault(
        &mut self,
        kind: &'static str,
        node: Node,
        sentence: &str,
        out: &mut EffectQueue,
    ) -> u64 {
        self.fault_count += 1;
        out.record(fault_log::random_fault(self.fault_count, kind, node, sentence));
        self.fault_count
    }

    /// Stops injecting faults and heals all active ones: restores links, restarts stopped nodes,
    /// and clears node faults.
    pub(super) fn heal_all(&mut self, out: &mut EffectQueue) {
        self.end_failover(out);
        self.is_over = true;
        // The nodes of an interrupted stop are already killed, so the history must show that fault.
        let has_killed = self.stopped.has_unrecorded_kill();
        self.commands.retain(|command| has_killed && matches!(command, FaultCommand::Fire(_)));
        self.end_sequence(out);
        self.end_directives(out);
        self.queue_all_heals(out);
    }

    fn queue_all_heals(&mut self, out: &mut EffectQueue) {
        self.commands.extend([
            FaultCommand::Heal(HealAction::Heal),
            FaultCommand::Heal(HealAction::Restart),
        ]);
        self.commands.extend(Part::ALL.map(|part| FaultCommand::Heal(HealAction::Cure(part))));
        self.start_next_command(out);
    }

    /// Sends a restart action that names no nodes. A live cluster responds by restarting the nodes
    /// that exited on purpose.
    pub(super) fn restart_exited_nodes(&mut self, out: &mut EffectQueue) {
        if self.is_live && self.is_idle() {
            self.start_healing(Action::Restart(BTreeSet::new()), None, out);
        }
    }

    /// Abandons pending membership and leadership requests, and stops the simulator's random
    /// faults.
    pub(super) fn stop_random_faults(&mut self, out: &mut EffectQueue) {
        for given_up in self.orders.abandon_all() {
            self.on_request_finished(given_up, out);
        }
        self.current = Some(RunningFaultCommand::Calming);
        out.push(Effect::Calm);
    }

    /// Starts the next command, unless one is in progress.
    pub(super) fn start_next_command(&mut self, out: &mut EffectQueue) {
        if self.current.is_some() {
            return;
        }
        self.finish_crash_point_fault(out);
        if self.holds_back_healing(out) {
            return;
        }
        match self.commands.pop_front() {
            Some(FaultCommand::Fire(number)) => {
                self.current = Some(RunningFaultCommand::Fire(number));
            }
            Some(FaultCommand::Inject(number)) => {
                self.current = Some(RunningFaultCommand::QueryingLeader(number));
                out.push(Effect::Ask(Query::Strike));
            }
            Some(FaultCommand::Heal(HealAction::Heal)) => {
                self.start_healing(Action::Heal, None, out);
            }
            Some(FaultCommand::Heal(HealAction::Restart)) => {
                self.start_healing(Action::Restart(self.cluster.down.clone()), None, out);
            }
            Some(FaultCommand::Heal(HealAction::Cure(part))) => {
                self.active.remove_faults(part, |_| true);
                self.start_healing(Action::Cure(part), None, out);
            }
            None => self.is_injecting_initial_faults = false,
        }
    }

    /// Injects the fault of the step that was waiting for a leader query to return.
    pub(super) fn inject_waiting_step(&mut self, profile: &Profile, out: &mut EffectQueue) {
        if self.stale_answers > 0 {
            self.stale_answers -= 1;
            return;
        }
        let Some(RunningFaultCommand::QueryingLeader(number)) = self.current.take() else {
            return;
        };
        if let Some(step) = self.pending_steps.remove(&number).filter(|_| !self.is_over)
            && !self.begin_directive(number, &step, out)
        {
            self.run_step(number, &step, profile, out);
        }
        self.start_queued_admin_actions(out);
        self.start_next_command(out);
    }

    /// Starts the admin actions at the front of the queue, with the leader that was just reported.
    /// They can be due faster than a cluster answers queries, and would then hold up every fault.
    fn start_queued_admin_actions(&mut self, out: &mut EffectQueue) {
        while let Some(&FaultCommand::Inject(number)) = self.commands.front()
            && self.current.is_none()
            && let Some(Step { kind: StepKind::Admin { .. }, .. }) = self.plan.step(number)
        {
            self.commands.pop_front();
            if let Some(step) = self.pending_steps.remove(&number) {
                self.begin_directive(number, &step, out);
            }
        }
    }

    /// Injects the faults of the crash point steps whose threads have been suspended long enough.
    #[inline]
    pub(super) fn fire_crash_point_faults(&mut self, profile: &Profile, out: &mut EffectQueue) {
        while let Some(RunningFaultCommand::Fire(number)) = self.current {
            self.current = None;
            self.begin_crash_point_fault(number, out);
            if let Some(step) = self.pending_steps.remove(&number) {
                self.run_step(number, &step, profile, out);
            }
            self.start_next_command(out);
        }
    }

    /// Returns whether the step that waits for a leader query needs its result.
    pub(super) fn needs_leader(&self) -> bool {
        let Some(RunningFaultCommand::QueryingLeader(number)) = self.current else { return false };
        self.pending_steps.get(&number).is_some_and(depends_on_leader)
    }

    /// Starts injecting or healing the fault of a step.
    fn run_step(&mut self, number: usize, step: &Step, profile: &Profile, out: &mut EffectQueue) {
        let Some(fault) = step.fault() else { return };
        if self.quiet.is_active(out.now) && fault.is_injection() {
            return out.print_detail(|| format!("skipped in a quiet period: {fault}"));
        }
        self.on_step_acting(step);
        self.count_missed_writes();
        if self.is_live {
            self.tracker.roles.leaving = &self.possible_members() - &self.cluster.nodes;
        }
        if let Some(mut resolved) = self.resolve_step(number, step, profile, out) {
            self.pin_message_kind(number, &mut resolved);
            let at = Duration::from_nanos(out.now);
            self.executed.push(Step::at(at, resolved.action.fault()));
            if resolved.asked.is_injection() {
                out.print_progress(|| describe_step(&resolved));
                self.tracker.on_action(&resolved.action);
                if let Some(lasts) = step.lasts {
                    self.heal_later(number, fault, out.now, lasts, out);
                }
                self.note_planned_time(number, step);
                self.start_injection(number, resolved, out);
            } else {
                // The end of a `for` clause comes at any time, so it leaves the victim unchanged.
                if step.ends().is_none() || resolved.action == Action::Heal {
                    self.tracker.on_action(&resolved.action);
                }
                let only = match fault {
                    Fault::Cure(part, _) => self.end_node_faults(number, step, *part),
                    _ => None,
                };
                self.start_healing(resolved.action.clone(), Some(HealStep { resolved, only }), out);
            }
        }
    }

    /// Ends the faults that step `number` heals in one node component (`part`), such as the clock
    /// or disk. If other faults in that component stay active, returns the nodes that were healed.
    fn end_node_faults(
        &mut self,
        number: usize,
        step: &Step,
        part: Part,
    ) -> Option<BTreeSet<Node>> {
        let nodes = match (step.ends(), step.fault()) {
            (Some(start), _) => self.active.remove_faults(part, |active| active.step == start),
            (None, Some(Fault::Cure(_, Some(set)))) => {
                let faulty =
                    self.active.faults_affecting(part).iter().map(|(node, _)| node).collect();
                let nodes = self.resolve_nodes(number, set, faulty);
                self.active.remove_faults(part, |it| nodes.contains(&it.node))
            }
            _ => self.active.remove_faults(part, |_| true),
        };
        self.kept = self.active.faults_affecting(part);
        (!self.kept.is_empty()).then_some(nodes)
    }

    /// Resolves a step's selectors, such as `leader`, to nodes. Returns `None` if there is nothing
    /// to do.
    fn resolve_step(
        &self,
        number: usize,
        step: &Step,
        profile: &Profile,
        out: &mut EffectQueue,
    ) -> Option<Resolved> {
        let fault = step.fault()?;
        let is_supported = match fault {
            Fault::Transfer(_) => profile.hands_over,
            fault => !fault.is_reconfiguration() || profile.changes_members,
        };
        if !is_supported {
            out.print_progress(|| {
                format!("skipped, {} does not support this fault: {fault}", profile.name)
            });
            return None;
        }
        match fault.resolve_with(&self.cluster, &self.tracker.roles, &mut self.plan.rng(number)) {
            Ok(mut resolved) => {
                let is_scheduled = self.plan.explicit_schedule().is_some();
                let is_recorded =
                    profile.has_leader || self.records_leader_substitutes && is_scheduled;
                resolved.stand_in = resolved.stand_in.filter(|_| is_recorded);
                if let (Action::Restart(nodes), Some(start)) = (&mut resolved.action, step.ends()) {
                    nodes.retain(|node| self.active.was_stopped_by(start, *node));
                }
                if let Action::Shutdown(_, nodes) = &mut resolved.action {
                    nodes.extend(self.stopped_targets(fault));
                }
                if !resolved.action.is_empty() {
                    return Some(resolved);
                }
                let mut named = fault.sets().into_iter().flat_map(NodeSet::named);
                if let Some(node) = named.find(|node| self.cluster.gone.contains(node))
                    && fault.is_injection()
                {
                    out.print_progress(|| format!("skipped, {node} has left the cluster: {fault}"));
                }
                None
            }
            // The step names a node that was never added because the cluster was full.
            Err(error) => {
                out.print_progress(|| format!("skipped, {error}: {fault}"));
                None
            }
        }
    }

    /// Handles the completion of the current command.
    pub(super) fn on_action_applied(&mut self, applied: Applied, out: &mut EffectQueue) {
        self.finish_command(applied, out);
        self.start_next_command(out);
    }
}

/// Describes a resolved step for progress messages.
fn describe_step(resolved: &Resolved) -> String {
    format!("{}: {}", resolved.asked.verb(), resolved.sentence())
}
