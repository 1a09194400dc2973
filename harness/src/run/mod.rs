//! One run of any system, as a state machine without clock, sockets or threads.
//!
//! A run tests safety first and liveness afterwards. Clients run the workload while faults are
//! injected; then all faults are healed, and the system must serve requests and converge again.
//! TigerBeetle's VOPR ends its simulations the same way.
//!
//! A driver passes each [`Input`] to a [`Run`] and executes the resulting [`Effect`]s. There are
//! two drivers: [`live`] for real processes, and the simulator for virtual time. Both therefore
//! share all decisions made here.
//!
//! | module | purpose |
//! |---|---|
//! | `clients` | assigns operations to clients, and builds their history entries |
//! | `faults` | injects and heals faults, and tracks whether they took effect |
//! | `crash_points` | crash points in the history ([`hits`]) |
//! | [`orders`] | membership changes and leadership transfers |
//! | `recovery` | healing, the final reads, and the convergence check |
//! | `failover` | the record of a period in which a minority is lost |
//! | `liveness` | the rule that a healthy majority serves, and the final writes |
//! | `probe` | measures how long writes take to appear at every node |
//! | `live_hooks` | the methods that only the live driver calls |
//! | [`fault_log`] | fault and leader events in the history |
//! | `node_names` | node names other than n1, n2 and so on |
//! | [`jepsen`] | fault events in Jepsen histories |
//!
//! This module also exports the live driver ([`Runner`], [`monitor`]) and the files of a run
//! ([`run_dir`], [`recorder`], [`logs`]). Both depend on the state machine, and it on neither.

mod active_faults;
mod clients;
pub(crate) mod crash_points;
pub(crate) mod entry;
pub(crate) mod failover;
#[doc(hidden)]
pub mod fault_log;
mod faults;
mod final_reads;
#[doc(hidden)]
pub mod jepsen;
mod live_hooks;
mod liveness;
mod node_names;
#[doc(hidden)]
pub mod orders;
pub(crate) mod probe;
mod recovery;
#[cfg(test)]
pub(crate) mod tests;

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use rashomon_checker::verdict::{Finding, FindingKind};
use rashomon_nemesis::{Action, KeptFaults, Node, Step};
use serde::{Deserialize, Serialize};

use crate::facts::UnsettledKind;
use crate::operation::{Answer, Operation, Outcome};
use crate::plan::Plan;
use crate::system::{Applied, Ending, Leader, Membership, Profile, Unsettled};
use clients::Clients;
pub use clients::Worker;
pub use crash_points::{RecordedHit, hits, hits_in};
use entry::Entry;
use faults::FaultScheduler;
pub(crate) use faults::{DirectiveReport, DirectiveRequest, longest_failover};
pub(crate) use live_hooks::RunStatus;
use liveness::Liveness;
pub(crate) use liveness::LivenessOutcome;
#[doc(hidden)]
pub use node_names::NodeNames;
use orders::{Member, Reply, Task};
use probe::Probe;
#[doc(hidden)]
pub use probe::ProbeLog;
pub use recovery::PROGRESS_TIMEOUT;
pub(crate) use recovery::{LateWriteOutcome, RecoveryBlocker};
use recovery::{LateWrites, PhaseEvent, RunPhase};

#[doc(hidden)]
pub use crate::facts::{NO_LONGER_HAS, STILL_HAS_IT, reports_missing_data};
#[doc(hidden)]
pub use crate::live_run::late_writes::ObservedDelays;
#[doc(hidden)]
pub use crate::live_run::own_program::own_program_command;
#[doc(inline)]
pub use crate::live_run::runner::{Finished, Runner, RunnerError};
#[doc(inline)]
#[doc(hidden)]
pub use crate::live_run::{live, monitor};
#[doc(inline)]
pub use crate::run_files::run_dir;
#[doc(hidden)]
pub use crate::run_files::{inputs, logs, messages, node_data, recorder};

/// First process ID of the clients that perform the final reads. Lower IDs belong to the workload's
/// clients.
#[doc(hidden)]
pub const FINAL_READERS: u64 = 1_000_000_000;

/// Rewrites `sentence` so that clients that perform final reads are named by their node instead of
/// their process ID.
#[doc(hidden)]
pub fn name_final_readers(sentence: &str) -> String {
    name_final_readers_with(sentence, &[])
}

/// Like [`name_final_readers`], with `nodes` as the names of n1, n2 and so on.
fn name_final_readers_with(sentence: &str, nodes: &[String]) -> String {
    let mut parts = sentence.split("process ");
    let mut named = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let rest = part.trim_start_matches(|c: char| c.is_ascii_digit());
        let process = part[..part.len() - rest.len()].parse::<u64>();
        match process.ok().and_then(|process| process.checked_sub(FINAL_READERS)) {
            // The online checker replaces the operations that it has discarded with synthetic
            // writes, which have even higher process IDs, and no place in the history.
            Some(reader) if reader > u64::from(u16::MAX) => {
                let (action, place) = rest.split_once(" (event ").unwrap_or((rest, ")"));
                let after = place.split_once(')').map_or("", |(_, after)| after);
                named += &format!("an earlier process{action}{after}");
            }
            Some(reader) => {
                let node = usize::try_from(reader).ok().and_then(|index| nodes.get(index));
                let node = node.cloned().unwrap_or_else(|| format!("n{}", reader + 1));
                named += &format!("the final reader at {node}{rest}");
            }
            None => named += &format!("process {part}"),
        }
    }
    named
}

/// The result of the recovery phase, which follows the healing of all faults.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Recovery {
    /// Time until all nodes served requests and agreed, in milliseconds from the end of the
    /// workload and of all faults. `None` if that never happened.
    pub took_ms: Option<u64>,
    /// The reason why the system had not recovered when the run stopped waiting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missing: Option<String>,
}

impl Recovery {
    /// Returns a finding if the system did not recover.
    pub fn finding(&self) -> Option<Finding> {
        let missing = self.missing.as_ref()?;
        let message = format!("after every fault was healed the store did not recover: {missing}");
        let finding = Finding::new(FindingKind::NotRecovered, message);
        let is_lost = UnsettledKind::read(missing) == UnsettledKind::DataLost;
        Some(if is_lost { finding.named("data-missing") } else { finding })
    }
}

/// Identifies a timer. A run sets it with [`Effect::Wake`], and receives it back as
/// [`Input::Alarm`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum Alarm {
    /// The next operation is due.
    Operation,
    /// A step of the schedule is due.
    Step(usize),
    /// The trigger or delay that a step was waiting for has occurred.
    Triggered(usize),
    /// The next batch of schedule steps should be generated.
    Schedule,
    /// The leader should be polled.
    Watch,
    /// A membership or leadership request should be sent, retried or abandoned.
    Order {
        /// ID of the request.
        number: u64,
        /// Generation counter of the request, used to ignore stale timers.
        age: u64,
    },
}

/// A status query to the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum Query {
    /// Periodic poll for the leader and for the link faults that have taken effect.
    Watch,
    /// Query for the leader and the link faults that have taken effect, made just before injecting
    /// a fault.
    Strike,
    /// Query for the cluster's members, made before a membership or leadership request.
    Members {
        /// ID of the request.
        order: u64,
        /// Generation counter of the request, used to ignore stale responses.
        age: u64,
        /// The node that is presumed to be the leader. If it is given, the driver may leave out
        /// followers whose data is undamaged.
        hint: Option<Node>,
    },
    /// Query whether the nodes have converged.
    Settled {
        /// Whether the nodes must agree in a consistent snapshot of the cluster, which rules out
        /// momentary agreement.
        thorough: bool,
    },
}

/// An event that a driver passes to [`Run::step`].
#[derive(Debug)]
#[doc(hidden)]
pub enum Input {
    /// The run begins.
    Begin,
    /// A timer has fired.
    Alarm(Alarm),
    /// The run's current deadline, as returned by [`Run::pause`], has been reached.
    PauseOver,
    /// A client's operation has completed, and the driver has recorded the completion.
    Ended {
        /// Index of the client.
        client: usize,
        /// The operation's outcome.
        answer: Answer,
    },
    /// The response to [`Query::Watch`] or [`Query::Strike`].
    Leader {
        /// The query that this responds to.
        query: Query,
        /// The current leader, if known.
        leader: Option<Leader>,
        /// IDs of the link faults that have affected any traffic.
        took_effect: Vec<u64>,
    },
    /// The response to [`Query::Members`].
    Members {
        /// ID of the request.
        order: u64,
        /// Generation counter of the request, copied from the query.
        age: u64,
        /// The membership view of each node that responded.
        members: Vec<Member>,
    },
    /// The response to [`Query::Settled`].
    Settled(Result<(), Unsettled>),
    /// An [`Effect::Apply`] or [`Effect::Calm`] has completed.
    Applied(Applied),
    /// A node responded to an [`Effect::Order`].
    Replied {
        /// ID of this attempt at the membership or leadership request.
        request: u64,
        /// The node's response.
        reply: Reply,
    },
    /// End the workload early. Healing and the final reads still happen.
    Stop,
}

/// An action that a run requests from its driver.
#[derive(Debug)]
#[doc(hidden)]
pub enum Effect {
    /// Append this entry to the history.
    Record(Entry),
    /// Set a timer.
    Wake {
        /// Expiry time, in nanoseconds since the start of the run.
        at: u64,
        /// The timer to pass back as [`Input::Alarm`].
        alarm: Alarm,
    },
    /// Perform an operation on a client, and record its invocation and completion.
    Invoke {
        /// Index of the client.
        client: usize,
        /// The operation.
        operation: Operation,
    },
    /// Create a client that performs the final reads at this node. The client gets the next unused
    /// index.
    Reader(Node),
    /// Query the cluster.
    Ask(Query),
    /// Inject or heal a fault. Only one such action is in progress at a time.
    Apply {
        /// The action.
        action: Action,
        /// ID of the fault, if the action injects one.
        fault: Option<u64>,
        /// IDs of the faults that the action heals.
        ends: Vec<u64>,
    },
    /// Stop the random faults of the simulated environment, if there are any. Sent after all
    /// scheduled faults are healed.
    Calm,
    /// Send a membership or leadership request to a node.
    Order {
        /// ID of this attempt at the request.
        request: u64,
        /// The node to send the request to.
        node: Node,
        /// The requested change.
        task: Task,
    },
    /// Notify the cluster of a membership change.
    Membership(Membership),
    /// Print a progress message.
    Say(String),
    /// The run is over.
    Done(Recovery),
}

/// The state machine of a run in progress. Times are in nanoseconds since its start.
#[derive(Debug)]
#[doc(hidden)]
pub struct Run {
    profile: Profile,
    /// The planned cluster size.
    size: u16,
    linearizable: bool,
    clients: Clients,
    faults: FaultScheduler,
    phase: RunPhase,
    /// Whether the first client operation is waiting until the faults scheduled for time zero are
    /// injected.
    first_operation_waits: bool,
    /// Time that the healed system may go without progress, in nanoseconds.
    progress_timeout: u64,
    /// Whether the recovery deadline is extended each time the nodes' state changes.
    progress_extends_deadline: bool,
    ending: Ending,
    late_writes: LateWrites,
    probe: Option<Probe>,
    liveness: Option<Box<Liveness>>,
    names: NodeNames,
    /// Nodes that clients do not contact, and that get no final reads.
    internal: BTreeSet<Node>,
    /// The deadline of the current phase or delay, at which the driver must send
    /// [`Input::PauseOver`].
    pause: u64,
    out: EffectQueue,
}

/// The verbosity of a run's progress messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[doc(hidden)]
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
struct EffectQueue {
    now: u64,
    verbosity: Verbosity,
    effects: VecDeque<Effect>,
    requests: VecDeque<DirectiveRequest>,
    /// The reason why the test cannot continue, such as a workload program that has exited.
    failure: Option<String>,
    /// Whether the history records that a fault took effect.
    has_effective_fault: bool,
    /// Whether the final step has begun, which is not recorded.
    is_history_closed: bool,
}

impl EffectQueue {
    fn push(&mut self, effect: Effect) {
        self.effects.push_back(effect);
    }

    fn record(&mut self, entry: Entry) {
        if self.is_history_closed {
            return;
        }
        self.has_effective_fault |= fault_log::shows_effect(&entry);
        self.push(Effect::Record(entry));
    }

    fn set_timer(&mut self, at: u64, alarm: Alarm) {
        self.push(Effect::Wake { at, alarm });
    }

    fn print_progress(&mut self, what: impl FnOnce() -> String) {
        if self.verbosity >= Verbosity::News {
            self.push(Effect::Say(what()));
        }
    }

    fn print_detail(&mut self, what: impl FnOnce() -> String) {
        if self.verbosity == Verbosity::Everything {
            self.push(Effect::Say(what()));
        }
    }
}

/// Interval at which the leader is polled.
#[doc(hidden)]
pub const WATCH_INTERVAL: Duration = Duration::from_millis(100);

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
    fn start_unblocked_work(&mut self) {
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
    pub fn set_recovery_timeout(&mut self, timeout: Duration) {
        (self.progress_timeout, self.progress_extends_deadline) = (nanoseconds(timeout), false);
    }

    /// Declares that the system may reject a membership or leadership request whose change has
    /// already happened. See [`System::rejects_repeated_orders`](crate::system::System).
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

/// Converts a duration to nanoseconds, saturating at `u64::MAX`.
#[doc(hidden)]
pub fn nanoseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}
