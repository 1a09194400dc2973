//! The state of a run, and the dispatch of its inputs.

use std::collections::BTreeSet;
use std::collections::VecDeque;
use std::time::Duration;

use rashomon_nemesis::Node;
use rashomon_nemesis::internal::language::fault::node_fault::KeptFaults;
use rashomon_nemesis::internal::language::schedule::step::Step;

use super::clients::Clients;
use super::effects::{Alarm, Effect, Input, Query};
use super::faults::FaultScheduler;
use super::faults::directives::{DirectiveReport, DirectiveRequest};
use super::liveness::Liveness;
use super::probe::Probe;
use super::recovery::late_writes::LateWrites;
use super::recovery::{PhaseEvent, RunPhase};
use crate::events::fault_log;
use crate::events::node_names::NodeNames;
use crate::operation::Outcome;
use crate::operation::entry::Entry;
use crate::operation::entry::nanoseconds;
use crate::plan::Plan;
use crate::plan::profile::Profile;
use crate::system::cluster_state::Ending;
use crate::system::properties::PROGRESS_TIMEOUT;
use crate::system::{Leader, Unsettled};

/// The state machine of a run in progress. Times are in nanoseconds since its start.
#[derive(Debug)]
pub struct Run {
    pub(super) profile: Profile,
    /// The planned cluster size.
    pub(super) size: u16,
    pub(super) linearizable: bool,
    pub(super) clients: Clients,
    pub(super) faults: FaultScheduler,
    pub(super) phase: RunPhase,
    /// Whether the first client operation is waiting until the faults scheduled for time zero are
    /// injected.
    first_operation_waits: bool,
    /// Time that the healed system may go without progress, in nanoseconds.
    pub(super) progress_timeout: u64,
    /// Whether the recovery deadline is extended each time the nodes' state changes.
    pub(super) progress_extends_deadline: bool,
    pub(super) ending: Ending,
    pub(super) late_writes: LateWrites,
    pub(super) probe: Option<Probe>,
    pub(super) liveness: Option<Box<Liveness>>,
    pub(super) names: NodeNames,
    /// Nodes that clients do not contact, and that get no final reads.
    pub(super) internal: BTreeSet<Node>,
    /// The deadline of the current phase or delay, at which the driver must send
    /// [`Input::PauseOver`].
    pub(super) pause: u64,
    pub(super) out: EffectQueue,
}

/// The verbosity of a run's progress messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verbosity {
    /// No messages.
    Silent,
    /// Faults and leader changes.
    #[default]
    News,
    /// Also details such as skipped operations.
    Everything,
}

/// The effects that the run has requested but the driver has not yet executed, in order. Also holds
/// the current time.
#[derive(Debug, Default)]
pub(super) struct EffectQueue {
    pub(super) now: u64,
    verbosity: Verbosity,
    effects: VecDeque<Effect>,
    pub(super) requests: VecDeque<DirectiveRequest>,
    /// The reason why the test cannot continue, such as a workload program that has exited.
    pub(super) failure: Option<String>,
    /// Whether the history records that a fault took effect.
    pub(super) has_effective_fault: bool,
    /// Whether the final step has begun, which is not recorded.
    pub(super) is_history_closed: bool,
}

impl EffectQueue {
    pub(super) fn push(&mut self, effect: Effect) {
        self.effects.push_back(effect);
    }

    pub(super) fn record(&mut self, entry: Entry) {
        if self.is_history_closed {
            return;
        }
        self.has_effective_fault |= fault_log::shows_effect(&entry);
        self.push(Effect::Record(entry));
    }

    pub(super) fn set_timer(&mut self, at: u64, alarm: Alarm) {
        self.push(Effect::Wake { at, alarm });
    }

    pub(super) fn print_progress(&mut self, what: impl FnOnce() -> String) {
        if self.verbosity >= Verbosity::News {
            self.push(Effect::Say(what()));
        }
    }

    pub(super) fn print_detail(&mut self, what: impl FnOnce() -> String) {
        if self.verbosity == Verbosity::Everything {
            self.push(Effect::Say(what()));
        }
    }
}

/// Interval at which the leader is polled.
pub(crate) const WATCH_INTERVAL: Duration = Duration::from_millis(100);

impl Run {
    /// Creates a run of `plan` on a system with the given `profile`.
    pub fn new(plan: &Plan, profile: &Profile) -> Self {
        Run {
            profile: profile.clone(),
            size: plan.nodes,
            linearizable: plan.guarantees.linearizable,
            clients: Clients::new(plan),
            faults: FaultScheduler::new(plan),
            phase: RunPhase::Working,
            first_operation_waits: false,
            progress_timeout: nanoseconds(PROGRESS_TIMEOUT),
            progress_extends_deadline: true,
            ending: Ending::ReadUntilAgreed(Duration::ZERO),
            late_writes: LateWrites::default(),
            probe: None,
            liveness: None,
            names: NodeNames::default(),
            internal: BTreeSet::new(),
            pause: nanoseconds(Duration::from_secs_f64(plan.time_limit_s)),
            out: EffectQueue::default(),
        }
    }

    /// Returns a copy of this run that continues with a different `plan`. The two plans must agree
    /// on everything due before `now`, and on the time of the next operation. The copy sets the
    /// timer ([`Alarm::Step`]) of every pending fault step again.
    ///
    /// Returns `None` if the workload has ended or the operations do not come from a script.
    pub fn replanned(&self, plan: &Plan, now: u64) -> Option<Self> {
        let clients = self.clients.with_new_plan(plan).filter(|_| self.is_working())?;
        let mut out = EffectQueue { now, verbosity: self.out.verbosity, ..EffectQueue::default() };
        let faults = self.faults.with_new_plan(plan, &mut out);
        let &Run { progress_timeout, progress_extends_deadline, .. } = self;
        Some(Run {
            clients,
            faults,
            out,
            progress_timeout,
            progress_extends_deadline,
            first_operation_waits: self.first_operation_waits,
            ..Run::new(plan, &self.profile)
        })
    }

    /// Returns the next effect to execute. Effects must be executed in order.
    #[inline]
    pub fn next_effect(&mut self) -> Option<Effect> {
        self.out.effects.pop_front()
    }

    /// Returns the deadline of the current phase or delay. At that time the driver must send
    /// [`Input::PauseOver`], before any timer that is due at the same time.
    pub fn pause(&self) -> u64 {
        let pause = self.probe.as_ref().map_or(self.pause, |probe| probe.wake().min(self.pause));
        self.liveness.as_ref().map_or(pause, |liveness| liveness.wake.min(pause))
    }

    /// Processes one input at time `now`.
    pub fn step(&mut self, now: u64, input: Input) {
        self.out.now = now;
        match input {
            Input::Begin => self.on_begin(),
            Input::Alarm(alarm) => self.on_timer(alarm),
            // Only the probe or a writer is due.
            Input::PauseOver if now < self.pause && self.pause() < self.pause => {}
            Input::PauseOver => self.advance_phase(PhaseEvent::PauseOver),
            Input::Stop => {
                self.probe.iter_mut().for_each(Probe::stop);
                self.stop_liveness();
                if self.is_working() {
                    self.advance_phase(PhaseEvent::PauseOver);
                }
            }
            Input::Ended { client, answer } if self.is_probe_client(client) => {
                self.on_probe_answer(client, &answer);
            }
            Input::Ended { client, answer } if self.is_writer(client) => {
                self.on_writer_answer(client, &answer);
            }
            Input::Ended { client, answer } => {
                self.note_answer(client, &answer);
                let completion = self.clients.completion(client);
                let ended = self.clients.on_operation_completed(client, &answer, &mut self.out);
                self.faults.on_operations_completed(ended, &mut self.out);
                if matches!(answer.outcome, Outcome::Ok(_)) {
                    self.faults.on_operation_succeeded(&completion, answer.node, &mut self.out);
                }
                self.advance_phase(PhaseEvent::Ended(client, answer.outcome));
            }
            Input::Leader { query, leader, took_effect } => {
                self.faults.on_leader_status(leader, &took_effect, &mut self.out);
                match query {
                    Query::Strike => self.faults.inject_waiting_step(&self.profile, &mut self.out),
                    _ => {
                        self.faults.on_leader_polled();
                        let next = now + nanoseconds(self.faults.watch_interval());
                        self.out.set_timer(next, Alarm::Watch);
                    }
                }
            }
            Input::Members { order, age, members } => {
                self.faults.on_members_response((order, age), &members, &mut self.out);
                self.advance_phase(PhaseEvent::Ordered);
            }
            Input::Replied { request, reply } => {
                self.faults.on_request_reply(request, reply, &mut self.out);
                self.advance_phase(PhaseEvent::Ordered);
            }
            Input::Settled(mut settled) => {
                if let Err(Unsettled { why, .. }) = &mut settled {
                    *why = self.names.rename_in_message(why);
                }
                self.advance_phase(PhaseEvent::Settled(settled));
            }
            Input::Applied(applied) => {
                self.faults.on_action_applied(applied, &mut self.out);
                if self.faults.is_idle() {
                    self.advance_phase(PhaseEvent::Applied);
                }
            }
        }
        self.start_unblocked_work();
    }

    /// Handles the live driver's response about a crash point, admin action or custom fault.
    pub(crate) fn on_directive_report(&mut self, now: u64, report: DirectiveReport) {
        self.out.now = now;
        let is_custom = matches!(report, DirectiveReport::Custom { .. });
        self.faults.on_directive_report(report, &mut self.out);
        if is_custom {
            self.advance_phase(PhaseEvent::CustomFault);
        }
        self.start_unblocked_work();
    }

    /// Starts any work that the last input has unblocked.
    pub(super) fn start_unblocked_work(&mut self) {
        self.faults.fire_crash_point_faults(&self.profile, &mut self.out);
        self.faults.begin_quiet_period_if_healed(self.out.now);
        self.faults.advance_sequence(&self.profile, &mut self.out);
        self.faults.advance_paced_steps(&mut self.out);
        if self.first_operation_waits && !self.faults.is_injecting_initial_faults() {
            self.first_operation_waits = false;
            self.on_timer(Alarm::Operation);
        }
        self.advance_probe();
        self.advance_liveness();
    }

    /// Sets how long the healed system may go without progress before its recovery counts as
    /// failed.
    pub fn set_progress_timeout(&mut self, timeout: Duration) {
        self.progress_timeout = nanoseconds(timeout);
    }

    /// Gives the system a fixed `timeout` to recover after all faults are healed. Unlike the
    /// progress timeout, it is not extended when the nodes' state changes. It does restart after
    /// each successful read in the first round of final reads.
    pub(crate) fn set_recovery_timeout(&mut self, timeout: Duration) {
        (self.progress_timeout, self.progress_extends_deadline) = (nanoseconds(timeout), false);
    }

    /// Declares that the system may reject a membership or leadership request whose change has
    /// already happened. See [`Properties`](crate::system::properties::Properties).
    pub(crate) fn expect_repeated_orders_to_fail(&mut self) {
        self.faults.expect_repeated_requests_to_fail();
    }

    /// Sets the verbosity of progress messages ([`Effect::Say`]). Lower it to avoid formatting
    /// messages that are never shown.
    pub fn set_verbosity(&mut self, verbosity: Verbosity) {
        self.out.verbosity = verbosity;
    }

    /// Records the leader and the link faults that took effect, outside the periodic poll.
    pub fn watched(&mut self, now: u64, leader: Option<Leader>, took_effect: &[u64]) {
        self.out.now = now;
        self.faults.on_leader_status(leader, took_effect, &mut self.out);
    }

    /// Records a node fault that is not part of the schedule, and returns its ID.
    pub fn record_random_fault(
        &mut self,
        now: u64,
        kind: &'static str,
        node: Node,
        sentence: &str,
    ) -> u64 {
        self.out.now = now;
        self.faults.record_unscheduled_fault(kind, node, sentence, &mut self.out)
    }

    /// Marks `node` as permanently lost because its data is damaged, or clears that mark.
    pub fn set_lost(&mut self, node: Node, is_lost: bool) {
        self.faults.set_lost(node, is_lost);
    }

    /// Returns the members that must recover: all except those whose data is permanently lost.
    pub fn living_members(&self) -> BTreeSet<Node> {
        self.faults.living_members()
    }

    /// Returns the IDs of active link faults that have not yet been seen to take effect.
    pub fn unobserved_link_faults(&self) -> impl Iterator<Item = u64> {
        self.faults.unobserved_link_faults()
    }

    /// Returns whether `fault` is an active resource shortage, such as a full disk. Such a fault
    /// takes effect only when a node needs the resource.
    pub fn is_resource_shortage(&self, fault: u64) -> bool {
        self.faults.is_resource_shortage(fault)
    }

    /// Returns whether a step is waiting for the next leader change.
    pub fn awaits_leader(&self) -> bool {
        self.faults.awaits_leader()
    }

    /// Returns whether the workload and the fault injection are still running.
    pub(crate) fn is_working(&self) -> bool {
        matches!(self.phase, RunPhase::Working)
    }

    /// Returns whether the operations of `client` stay out of the history.
    pub(crate) fn is_unrecorded(&self, client: usize) -> bool {
        self.is_probe_client(client) || self.is_writer(client)
    }

    /// Returns the number of clients.
    pub fn clients(&self) -> u64 {
        self.clients.len()
    }

    /// Returns the node faults that the latest [`Effect::Apply`] must leave active. This is empty
    /// unless the action heals only some node faults, as `resume n1` does while n2 is paused too.
    pub fn kept_faults(&self) -> &KeptFaults {
        &self.faults.kept
    }

    /// Returns the executed steps, with their actual times and resolved nodes.
    pub fn executed_steps(&self) -> &[Step] {
        self.faults.executed_steps()
    }

    /// Returns the indices of the script's operations that were invoked.
    pub fn invoked(&self) -> &[usize] {
        self.clients.invoked()
    }

    /// Returns labelled outcome counts of membership and leadership requests. Empty if the plan has
    /// no membership faults.
    pub fn orders(&self) -> Vec<(&'static str, u64)> {
        self.faults.request_counts()
    }

    fn on_begin(&mut self) {
        self.faults.generate_steps(&mut self.out);
        self.out.set_timer(0, Alarm::Watch);
        self.clients.schedule_next_operation(&mut self.out);
        self.begin_probe();
    }

    fn on_timer(&mut self, alarm: Alarm) {
        let (working, out) = (self.is_working(), &mut self.out);
        match alarm {
            Alarm::Operation if self.faults.is_injecting_initial_faults() => {
                self.first_operation_waits = true;
            }
            Alarm::Operation if working => self.clients.on_operation_due(out),
            Alarm::Step(number) if working => {
                self.faults.on_step_due(number, self.clients.completed_count(), out);
            }
            Alarm::Triggered(number) if working => self.faults.on_step_triggered(number, out),
            Alarm::Schedule if working => self.faults.generate_steps(out),
            Alarm::Healing if working => self.faults.start_next_command(out),
            Alarm::Watch => {
                out.push(Effect::Ask(Query::Watch));
                self.restart_exited_nodes();
            }
            Alarm::Order { number, age } => {
                self.faults.on_request_timer((number, age), out);
                self.advance_phase(PhaseEvent::Ordered);
            }
            _ => {}
        }
    }
}
