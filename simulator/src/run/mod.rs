//! Drives a run in virtual time: [`Run`](rashomon_harness::internal::coordinator::machine::Run) makes the decisions, and the
//! [`World`] executes them.
//!
//! As in a live run, the workload runs under faults, the faults are healed, and recovery is
//! checked. Live and simulated runs share the code that controls clients, faults and recovery.

pub mod checkpoints;
mod event_budget;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use rashomon_builtin::agree::{agree, member, progress_hash};
use rashomon_builtin::settings::progress_timeout;
use rashomon_checker::internal::history::event::Event;
use rashomon_harness::internal::coordinator::clients::Worker;
use rashomon_harness::internal::coordinator::effects::{Alarm, Effect, Input, Query};
use rashomon_harness::internal::coordinator::machine;
use rashomon_harness::internal::coordinator::machine::Verbosity;
use rashomon_harness::internal::coordinator::probe::log::ProbeLog;
use rashomon_harness::internal::events::fault_log;
use rashomon_harness::internal::operation::entry::Entry;
use rashomon_harness::internal::operation::entry::nanoseconds;
use rashomon_harness::internal::results::obstacle::Obstacle;
use rashomon_harness::internal::results::recovery::Recovery;
use rashomon_harness::internal::retry::{Next, RETRY_DELAY};
use rashomon_harness::internal::system::cluster_state::Membership;
use rashomon_harness::internal::system::membership::{Member, Reply, Task};
use rashomon_harness::operation::{Answer, Operation};
use rashomon_harness::system::{Applied, Ended, Leader, Profile, Unsettled};
use rashomon_nemesis::{Action, Node, Shutdown};
use rashomon_search::triage::simulation::Breach;
use rashomon_stores::replica::{Admin, NodeId, Refusal, Replica, Request, RequestId, Status};
use rashomon_stores::witness::{InvariantChecker, InvariantViolation, NoInvariants};

use super::world::World;
use crate::faults::random_faults::RandomFault;
use crate::output::recorded::{RecordOptions, Recorded};
use crate::output::snapshots::{POLL_INTERVAL, SnapshotCollector, SnapshotOutcome};
use crate::run::checkpoints::{Checkpoints, MIN_CHECKPOINT_EVENTS};
use crate::scenario::Scenario;
use crate::world::client::{Client, ClientOptions};
use crate::world::event_log::EventLog;
use crate::world::messages::MessageRecorder;
use crate::world::observers::ObserverOptions;
use crate::world::outputs::{Response, WorldEvent};
use crate::world::panic_guard::guarded;
use crate::world::random_faults::{FaultChange, FaultEvent};
use event_budget::EventBudget;

/// The timers that the simulation driver sets.
#[derive(Clone, Copy, Debug)]
pub(super) enum DriverTimer {
    /// A timer that the harness requested.
    Alarm(Alarm),
    /// A client's retry delay has elapsed.
    Retry { client: usize, generation: u64 },
    /// A client's operation has timed out.
    Deadline { client: usize, generation: u64 },
    /// The snapshot collector is due to be polled.
    PollSnapshot,
}

/// A simulated run in progress.
pub(super) struct Run<R: Replica, W> {
    scenario: Scenario,
    profile: Profile,
    has_started: bool,
    /// The test logic shared with live runs. It decides on operations and faults.
    run: machine::Run,
    /// Events that are waiting to be passed to the test logic in `run`.
    inbox: VecDeque<Input>,
    world: World<R, DriverTimer>,
    clients: Vec<Client>,
    /// Settings shared by all clients.
    client_options: ClientOptions,
    /// Number of requests that nodes rejected as busy.
    busy_rejections: u64,
    /// The invariant checker, or `None` if invariants are not checked.
    checker: Option<W>,
    violation: Option<InvariantViolation>,
    /// The first violation of each invariant.
    breaches: Vec<Breach>,
    events: Vec<Event>,
    /// Cached node names.
    names: Vec<Arc<str>>,
    requests: u64,
    next_cluster_check: u64,
    /// For each active fault, a count from which to tell whether it took effect. For a link fault,
    /// this is the number of messages disrupted before it started. For any other fault, it is the
    /// number of nodes affected.
    baselines: BTreeMap<u64, u64>,
    /// The active random faults, with their IDs in the history.
    random_faults: Vec<(NodeId, RandomFault, u64)>,
    snapshot_collector: SnapshotCollector<R>,
    /// Outcome of the latest snapshot.
    last_snapshot: Option<SnapshotOutcome<R>>,
    /// Whether the run is waiting for a snapshot to check convergence.
    converging: bool,
    recovery: Option<Recovery>,
}

/// Interval between checks of the cluster-wide invariants, in nanoseconds.
const CLUSTER_CHECK_INTERVAL: u64 = 250_000_000;

impl<R: Replica, W: InvariantChecker<R>> Run<R, W> {
    /// Creates a run without starting it.
    pub(super) fn new(
        scenario: &Scenario,
        profile: &Profile,
        options: R::Options,
        checker: Option<W>,
        record: RecordOptions,
    ) -> Self {
        let mut world = World::new(scenario.nodes, options, scenario.environment, scenario.seed);
        if scenario.has_synchronised_clocks() {
            world.synchronise_clocks();
        }
        world.event_log = record.story.then(EventLog::default);
        world.message_recorder = record.messages.map(MessageRecorder::new);
        if record.node_traces || record.snapshots.is_some() {
            let bug = record.snapshots.and_then(|snapshots| snapshots.bug);
            world.observe_nodes(ObserverOptions { traced: record.node_traces, bug });
        }
        match &checker {
            Some(checker) => world.enable_tracking_for(checker),
            None => world.enable_tracking_for(&NoInvariants),
        }
        let plan = scenario.plan_with_operations(profile);
        let mut run = machine::Run::new(&plan, profile);
        run.set_progress_timeout(progress_timeout(scenario.election().max_ms));
        run.set_verbosity(if record.story { Verbosity::Everything } else { Verbosity::Silent });
        let count = run.clients();
        let client_options = ClientOptions {
            retries_safe: profile.retries_safe,
            // With small limits, the store's session table has room for only one session per
            // client, so clients must not open new ones.
            keeps_session: scenario.small_limits,
            values: scenario.values,
            ..ClientOptions::default()
        };
        let client = |number: u64| {
            let home = Node((number % u64::from(scenario.nodes)) as u16 + 1);
            let worker = Worker::new(number, count, scenario.workload);
            let is_sessionless = number < scenario.sessionless.into();
            Client::new(
                home,
                scenario.nodes,
                worker,
                ClientOptions { roams: scenario.roam, is_sessionless, ..client_options },
            )
        };
        Run {
            scenario: scenario.clone(),
            profile: profile.clone(),
            has_started: false,
            run,
            inbox: VecDeque::new(),
            world,
            clients: (0..count).map(client).collect(),
            client_options,
            busy_rejections: 0,
            checker,
            violation: None,
            breaches: Vec::new(),
            events: Vec::with_capacity(2 * scenario.operations.operations().len()),
            names: Vec::new(),
            requests: 0,
            next_cluster_check: 0,
            baselines: BTreeMap::new(),
            random_faults: Vec::new(),
            snapshot_collector: SnapshotCollector::new(scenario.seed, record.snapshots),
            last_snapshot: None,
            converging: false,
            recovery: None,
        }
    }

    /// Runs to completion. The run ends early if a node panics or cannot restart.
    ///
    /// With `checkpoints`, resumes from the latest usable checkpoint and may save a new one.
    pub(super) fn run_to_end(mut self, mut checkpoints: Option<&mut Checkpoints>) -> Recorded {
        let resumed = checkpoints
            .as_deref_mut()
            .map_or(Ok(()), |checkpoints| self.resume_from_checkpoint(checkpoints));
        let result = resumed.and_then(|()| self.run_phases());
        self.keep_first_violation(result);
        self.record_crashes();
        let breach_ns = self.breaches.first().map(|breach| breach.at_ns);
        let recorder = self.world.message_recorder.take();
        let (messages, log_lines) = recorder
            .map(|recorder| (recorder.messages, recorder.log_lines.into()))
            .unwrap_or_default();
        if let Some(checkpoints) = checkpoints {
            checkpoints.times.breaches = self.breaches;
        }
        let mut sightings = self.checker.as_ref().map_or_else(Vec::new, W::sightings);
        sightings.extend(self.world.stats.coverage_counters());
        sightings.extend(self.run.orders());
        sightings.extend(self.snapshot_collector.coverage_counters());
        if self.scenario.small_limits {
            sightings.push(("requests refused as busy", self.busy_rejections));
        }
        Recorded {
            recovery: self.recovery.unwrap_or_default(),
            breach: self.violation,
            breach_ns,
            traffic: self.world.traffic(),
            fault_stats: self.world.stats,
            sightings,
            virtual_ns: self.world.now(),
            simulated: self.world.events,
            traces: self.world.take_traces(),
            story: self.world.event_log.map(EventLog::into_text),
            messages,
            log_lines,
            events: self.events,
            struck: self.run.executed_steps().to_vec(),
            begun: self.run.invoked().to_vec(),
        }
    }

    /// Runs to completion with a probe, and returns what that saw. Returns `None` if the workload
    /// allows no probe, or if a node fails.
    pub(super) fn probe(mut self) -> Option<ProbeLog> {
        if !self.run.enable_probe(&self.scenario.plan_with_operations(&self.profile)) {
            return None;
        }
        self.run_phases().ok()?;
        self.run.take_probe_log()
    }

    /// Runs the workload, healing and recovery phases.
    ///
    /// # Errors
    /// If a node panics, livelocks or cannot restart, or if the final invariant check fails.
    fn run_phases(&mut self) -> Result<(), InvariantViolation> {
        if let Some(why) = self.run_until(u64::MAX)? {
            self.record_entry(fault_log::over_budget(&why));
            return Ok(());
        }
        self.world.end_bit_rot();
        self.record_random_faults();
        self.check_cluster(true)
    }

    fn start_cluster(&mut self) -> Result<(), InvariantViolation> {
        for id in self.world.ids() {
            self.world.start(id)?;
        }
        if self.snapshot_collector.is_periodic() {
            self.world.wake_at(0, DriverTimer::PollSnapshot);
        }
        self.world.reserve_fault_step_order();
        self.pass_input_to_harness(Input::Begin)
    }

    /// Processes all events before time `end`. Returns the reason if the run is aborted for having
    /// too many events.
    fn run_until(&mut self, end: u64) -> Result<Option<String>, InvariantViolation> {
        if !std::mem::replace(&mut self.has_started, true) {
            self.start_cluster()?;
        }
        let budget = EventBudget::of(&self.scenario);
        while self.recovery.is_none() {
            if let Some(why) =
                budget.over_limit_reason(self.world.events, self.world.queued_events())
            {
                return Ok(Some(why));
            }
            self.record_crashes();
            if !self.world.fault_events.is_empty() {
                self.record_random_faults();
            }
            if self.world.has_started_nodes() {
                let result = match &mut self.checker {
                    Some(checker) => self.world.check_started(checker),
                    None => self.world.check_started(&mut NoInvariants),
                };
                self.keep_first_violation(result);
            }
            match self.world.advance(self.run.pause().min(end)) {
                Some(event) => self.handle_event(event)?,
                None if end < self.run.pause() => break,
                None => self.pass_input_to_harness(Input::PauseOver)?,
            }
        }
        Ok(None)
    }

    /// Resumes from a checkpoint if possible, then runs to the next checkpoint time and saves one.
    fn resume_from_checkpoint(
        &mut self,
        checkpoints: &mut Checkpoints,
    ) -> Result<(), InvariantViolation> {
        let earlier = checkpoints.latest_usable::<Self>(&self.scenario);
        let earlier = earlier.filter(|run| run.checker.is_some() == self.checker.is_some());
        if let Some(run) = earlier.and_then(|run| run.with_new_scenario(&self.scenario)) {
            *self = run;
            checkpoints.skipped += self.world.events;
            self.execute_effects()?;
        }
        let before = self.world.events;
        if let Some(at) = checkpoints.next_checkpoint_time(&self.scenario, self.world.now())
            && self.run_until(at)?.is_none()
            && self.world.events >= before + MIN_CHECKPOINT_EVENTS
            && let Some(copy) = self.with_new_scenario(&self.scenario)
        {
            checkpoints.save(&self.scenario, at, copy);
        }
        Ok(())
    }

    /// Clones the run so that it continues with `scenario`, which must match the current scenario
    /// up to now. Only valid for runs that take no cluster snapshots.
    fn with_new_scenario(&self, scenario: &Scenario) -> Option<Self> {
        let run =
            self.run.replanned(&scenario.plan_with_operations(&self.profile), self.world.now())?;
        let mut world = self.world.clone();
        world.cancel_fault_step_timers();
        Some(Run {
            scenario: scenario.clone(),
            profile: self.profile.clone(),
            run,
            inbox: VecDeque::new(),
            world,
            clients: self.clients.clone(),
            checker: self.checker.clone(),
            violation: self.violation.clone(),
            breaches: self.breaches.clone(),
            events: self.events.clone(),
            names: self.names.clone(),
            baselines: self.baselines.clone(),
            random_faults: self.random_faults.clone(),
            snapshot_collector: SnapshotCollector::new(scenario.seed, None),
            last_snapshot: None,
            recovery: None,
            ..*self
        })
    }

    fn handle_event(&mut self, event: WorldEvent<DriverTimer>) -> Result<(), InvariantViolation> {
        match event {
            WorldEvent::Step(id) => self.check_step(id)?,
            WorldEvent::Response(id, response) if id.0 & CLIENT_MASK == ADMIN_CLIENT => {
                self.world.log(|| format!("response to an admin request: {response:?}"));
                let (request, reply) = (id.0 >> CLIENT_BITS, classify_admin_response(&response));
                self.pass_input_to_harness(Input::Replied { request, reply })?;
            }
            WorldEvent::Response(id, response) => {
                let client = (id.0 & CLIENT_MASK) as usize;
                if !self.is_partitioned(client) {
                    self.receive_response(client, id, response)?;
                }
            }
            WorldEvent::Wake(wake) => self.on_timer(wake)?,
            WorldEvent::Stopped(id) => self.on_node_crashed(id),
            WorldEvent::Broken(violation) => return Err(violation),
            WorldEvent::Nothing => {}
        }
        Ok(())
    }

    /// Passes `input` and then any queued inputs to the harness, and executes the resulting
    /// effects.
    fn pass_input_to_harness(&mut self, input: Input) -> Result<(), InvariantViolation> {
        let mut next = Some(input);
        while let Some(input) = next {
            self.run.step(self.world.now(), input);
            self.execute_effects()?;
            next = self.inbox.pop_front();
        }
        Ok(())
    }

    fn execute_effects(&mut self) -> Result<(), InvariantViolation> {
        while let Some(effect) = self.run.next_effect() {
            match effect {
                Effect::Record(entry) => self.record_entry(entry),
                Effect::Wake { at, alarm: alarm @ Alarm::Step(number) } => {
                    self.world.set_fault_step_timer(at, number, DriverTimer::Alarm(alarm));
                }
                Effect::Wake { at, alarm } => self.world.wake_at(at, DriverTimer::Alarm(alarm)),
                Effect::Invoke { client, operation } => self.invoke_operation(client, operation)?,
                Effect::Reader(node) => {
                    let Scenario { workload, nodes, .. } = self.scenario;
                    let probe = self.run.probe_worker(self.clients.len());
                    let options =
                        ClientOptions { lacks_failover: probe.is_some(), ..self.client_options };
                    let worker = probe.unwrap_or_else(|| Worker::reader(node, workload));
                    self.clients.push(Client::new(node, nodes, worker, options));
                }
                Effect::Ask(query) => self.answer_query(query),
                Effect::Apply { action, fault, ends } => {
                    let applied = self.apply_fault_action(&action, fault, &ends)?;
                    self.inbox.push_back(Input::Applied(applied));
                }
                Effect::Calm => {
                    let started = self.world.heal_environment();
                    self.record_random_faults();
                    started?;
                    self.inbox.push_back(Input::Applied(Applied::default()));
                }
                Effect::Order { request, node, task } => {
                    self.send_admin_request(request, node, task);
                }
                Effect::Membership(Membership::Retired(node)) => {
                    let id = NodeId(node.0);
                    if self.world.crash(id) {
                        self.on_node_crashed(id);
                    }
                }
                // Nothing to do: simulated clients contact all nodes, whether or not they are
                // members.
                Effect::Membership(Membership::Left(_) | Membership::Stays(_)) => {}
                Effect::Say(line) => self.world.log(|| line),
                Effect::Done(recovery) => self.recovery = Some(recovery),
            }
        }
        Ok(())
    }

    /// Queues the response to a query from the harness.
    fn answer_query(&mut self, query: Query) {
        match query {
            Query::Watch | Query::Strike => {
                let (leader, took_effect) = (self.leader(), self.newly_effective_link_faults());
                self.inbox.push_back(Input::Leader { query, leader, took_effect });
            }
            Query::Members { order, age, hint } => {
                let members = self.membership_views(hint);
                self.inbox.push_back(Input::Members { order, age, members });
            }
            Query::Settled { thorough: false } => {
                self.inbox.push_back(Input::Settled(agree(&self.statuses())));
            }
            Query::Settled { thorough: true } => self.start_convergence_check(),
        }
    }

    fn leader(&self) -> Option<Leader> {
        let as_leader =
            |(id, core): (NodeId, &R)| core.leads().map(|term| Leader { node: Node(id.0), term });
        self.world.cores().filter_map(as_leader).max_by_key(|leader| leader.term)
    }

    /// Returns the link faults that have newly taken effect by disrupting a message.
    fn newly_effective_link_faults(&self) -> Vec<u64> {
        let now = self.disrupted_messages();
        let has_increased =
            |fault: &u64| self.baselines.get(fault).is_some_and(|before| now > *before);
        self.run.unobserved_link_faults().filter(has_increased).collect()
    }

    /// Returns the number of messages that link faults have dropped, held or delayed so far.
    fn disrupted_messages(&self) -> u64 {
        let traffic = self.world.traffic();
        traffic.stopped + traffic.waited + traffic.slowed
    }

    /// Returns the nodes' views of the membership. This is polled often during membership changes,
    /// so followers are omitted unless their data is damaged or `hint` names them.
    fn membership_views(&self, hint: Option<Node>) -> Vec<Member> {
        let view_of = |id: NodeId| {
            let damaged = self.world.is_damaged(id);
            let is_relevant = !self.profile.has_leader || damaged || hint == Some(Node(id.0));
            match self.world.core(id) {
                Some(core) if !is_relevant && core.leads().is_none() => None,
                Some(core) => Some(member(core.status(), damaged)),
                // A node that is down has no status, but may be known to have damaged data.
                None => damaged.then(|| Member::damaged(Node(id.0))),
            }
        };
        self.world.ids().filter_map(view_of).collect()
    }

    fn statuses(&self) -> Vec<(Node, Option<Status>)> {
        let status = |node: Node| self.world.core(NodeId(node.0)).map(Replica::status);
        self.run.living_members().into_iter().map(|node| (node, status(node))).collect()
    }

    /// Applies a nemesis action to the world.
    fn apply_fault_action(
        &mut self,
        action: &Action,
        fault: Option<u64>,
        ends: &[u64],
    ) -> Result<Applied, InvariantViolation> {
        let disrupted_messages = self.disrupted_messages();
        let mut affected = 0;
        match action {
            Action::Link(link_fault, grudge) => self.world.inject_link_fault(*link_fault, grudge),
            Action::Shutdown(shutdown, nodes) => {
                let ids = nodes.iter().map(|node| NodeId(node.0));
                let crashed: Vec<NodeId> = ids
                    .filter(|id| match shutdown {
                        // In the simulator, a kill also loses unsynced writes.
                        Shutdown::Kill | Shutdown::PowerLoss => self.world.crash(*id),
                        Shutdown::Stop => self.world.stop(*id),
                    })
                    .collect();
                affected = crashed.len() as u64;
                crashed.into_iter().for_each(|id| self.on_node_crashed(id));
            }
            Action::Node(node_fault, nodes) => {
                let is_affected =
                    |node: &&Node| self.world.inject_node_fault(NodeId(node.0), *node_fault);
                affected = nodes.iter().filter(is_affected).count() as u64;
            }
            Action::File(file_fault, nodes) => {
                let is_changed =
                    |node: &&Node| self.world.inject_file_fault(NodeId(node.0), *file_fault);
                affected = nodes.iter().filter(is_changed).count() as u64;
            }
            Action::Heal => self.world.heal_links(),
            Action::Restart(nodes) => {
                nodes.iter().try_for_each(|node| self.world.start(NodeId(node.0)))?;
            }
            Action::Cure(part) => {
                affected = self.world.heal_node_faults(*part, self.run.kept_faults())?;
            }
            Action::Add(nodes) => {
                for node in nodes {
                    self.world.add_node(NodeId(node.0));
                    self.world.start(NodeId(node.0))?;
                }
            }
            Action::Remove(_) | Action::Retire(_) | Action::Transfer(_) => {}
        }
        if let Some(fault) = fault {
            let is_link = matches!(action, Action::Link(..));
            self.baselines.insert(fault, if is_link { disrupted_messages } else { affected });
        }
        let ended = |fault: &u64| {
            let before = self.baselines.remove(fault).unwrap_or_default();
            let (count, description) = match action {
                // A resource shortage, such as a full disk, took effect only if it stopped a node.
                Action::Cure(_) if self.run.is_resource_shortage(*fault) => {
                    (affected, "nodes ended for want of it")
                }
                Action::Heal => {
                    (disrupted_messages - before, "messages ran into closed or slow links")
                }
                Action::Cure(_) => (before, "nodes were struck"),
                _ => (before, "nodes were killed"),
            };
            Ended {
                fault: *fault,
                took_effect: count > 0,
                observed: format!("{count} {description}"),
                discarded_nothing: false,
            }
        };
        let ended = ends.iter().map(ended).collect();
        // Describe the effect only for an injection. The effects of healed faults are in `ended`.
        let observed =
            if fault.is_some() { format!("{affected} nodes were struck") } else { String::new() };
        Ok(Applied { took_effect: affected > 0, observed, ended, lost: Vec::new() })
    }

    fn send_admin_request(&mut self, request: u64, node: Node, task: Task) {
        let id = |node: Node| NodeId(node.0);
        let admin = match task {
            Task::Add(node) => Admin::AddServer { node: id(node), address: None },
            Task::Remove(node) | Task::Retire(node) => Admin::RemoveServer { node: id(node) },
            Task::Transfer(to) => Admin::Transfer { to: id(to) },
        };
        self.world.log(|| format!("admin request to {node}: {task}"));
        let request = RequestId((request << CLIENT_BITS) | ADMIN_CLIENT);
        self.world.request(id(node), request, Request::Admin(admin));
    }

    fn record_entry(&mut self, entry: Entry) {
        let mut event = entry.event(self.events.len() as u64, self.world.now());
        // The event's line number in the history file.
        event.line = self.events.len() as u32 + 1;
        self.events.push(event);
    }

    /// Writes history events for the environment's crashes and the restarts after them.
    fn record_crashes(&mut self) {
        for entry in std::mem::take(&mut self.world.crash_entries) {
            self.record_entry(entry);
        }
    }

    /// Writes history events for the random faults that have started or ended.
    fn record_random_faults(&mut self) {
        let now = self.world.now();
        for FaultEvent { node, fault, change } in std::mem::take(&mut self.world.fault_events) {
            match change {
                FaultChange::Started(sentence) => {
                    let id =
                        self.run.record_random_fault(now, fault.name(), Node(node.0), &sentence);
                    self.random_faults.push((node, fault, id));
                    while let Some(Effect::Record(entry)) = self.run.next_effect() {
                        self.record_entry(entry);
                    }
                }
                FaultChange::Ended(took_effect, observed) => {
                    let is_same = |(other_node, other_fault, _): &(NodeId, RandomFault, u64)| {
                        (*other_node, *other_fault) == (node, fault)
                    };
                    if let Some(index) = self.random_faults.iter().position(is_same) {
                        let (_, _, id) = self.random_faults.swap_remove(index);
                        self.record_entry(fault_log::healed(id, took_effect, &observed));
                    }
                }
            }
            self.run.set_lost(Node(node.0), self.world.is_lost(node));
        }
    }

    /// Checks a node's invariants after a step, and the cluster-wide invariants periodically.
    fn check_step(&mut self, id: NodeId) -> Result<(), InvariantViolation> {
        let mut result = match &mut self.checker {
            Some(checker) => self.world.check_step(id, checker),
            None => self.world.check_step(id, &mut NoInvariants),
        };
        if self.run.awaits_leader() {
            let (leader, took_effect) = (self.leader(), self.newly_effective_link_faults());
            self.run.watched(self.world.now(), leader, &took_effect);
            self.execute_effects()?;
        }
        if self.world.now() >= self.next_cluster_check {
            self.next_cluster_check = self.world.now() + CLUSTER_CHECK_INTERVAL;
            result = result.and_then(|()| self.check_cluster(false));
        }
        self.keep_first_violation(result);
        Ok(())
    }

    /// Notifies the invariant checker that a node went down.
    fn on_node_crashed(&mut self, id: NodeId) {
        if let Some(checker) = &mut self.checker {
            checker.crashed(id);
        }
    }

    fn check_cluster(&mut self, whole: bool) -> Result<(), InvariantViolation> {
        let Some(checker) = &mut self.checker else { return Ok(()) };
        let cores: Vec<(NodeId, &R)> = self.world.cores().collect();
        checker.glanced(&cores, whole)
    }

    /// Keeps the first invariant violation. The run continues, because clients may still observe
    /// its effects.
    fn keep_first_violation(&mut self, result: Result<(), InvariantViolation>) {
        if let Err(violation) = result {
            self.world.log(|| format!("invariant violated: {violation}"));
            if self.breaches.iter().all(|breach| breach.invariant != violation.invariant) {
                let (invariant, at_ns) = (violation.invariant.to_owned(), self.world.now());
                self.breaches.push(Breach { invariant, at_ns });
            }
            self.violation.get_or_insert(violation);
        }
    }

    fn on_timer(&mut self, wake: DriverTimer) -> Result<(), InvariantViolation> {
        match wake {
            DriverTimer::Alarm(alarm) => self.pass_input_to_harness(Input::Alarm(alarm)),
            DriverTimer::Retry { client, generation } => {
                if self.clients[client].generation == generation {
                    self.send_request(client);
                }
                Ok(())
            }
            DriverTimer::Deadline { client, generation } => {
                let state = &mut self.clients[client];
                let operation = state.operation.as_mut().filter(|_| state.generation == generation);
                match operation.map(|operation| operation.on_timeout()) {
                    Some(next) => self.perform_retry_action(client, next),
                    None => Ok(()),
                }
            }
            DriverTimer::PollSnapshot => self.poll_snapshot(),
        }
    }

    /// Polls the snapshot collector and passes a completed snapshot to the invariant checker.
    fn poll_snapshot(&mut self) -> Result<(), InvariantViolation> {
        let nodes = self.living_members();
        let outcome = self.snapshot_collector.poll(&nodes, &mut self.world);
        if let Some(SnapshotOutcome::Complete(cut)) = &outcome
            && let Some(checker) = &mut self.checker
        {
            let result = checker.cut(cut);
            self.keep_first_violation(result);
        }
        self.last_snapshot = outcome.or(self.last_snapshot.take());
        if self.snapshot_collector.is_periodic() || self.snapshot_collector.is_busy() {
            self.world.wake_at(self.world.now() + POLL_INTERVAL, DriverTimer::PollSnapshot);
        }
        if self.converging && !self.snapshot_collector.is_busy() {
            self.converging = false;
            let convergence_result = self.convergence_result();
            return self.pass_input_to_harness(Input::Settled(convergence_result));
        }
        Ok(())
    }

    /// Starts a convergence check: in a consistent snapshot, all nodes must have the same state,
    /// and no message in flight may change it. Equal states at a single instant could be a
    /// coincidence.
    fn start_convergence_check(&mut self) {
        self.world.observe_nodes(ObserverOptions { traced: false, bug: None });
        let nodes = self.living_members();
        if !self.snapshot_collector.is_busy() {
            self.snapshot_collector.begin_snapshot(&nodes, &mut self.world);
            self.world.wake_at(self.world.now(), DriverTimer::PollSnapshot);
        }
        self.converging = self.snapshot_collector.is_busy();
        if !self.converging {
            let convergence_result = self.convergence_result();
            self.inbox.push_back(Input::Settled(convergence_result));
        }
    }

    fn convergence_result(&mut self) -> Result<(), Unsettled> {
        let convergence_result = match self.last_snapshot.take() {
            Some(SnapshotOutcome::Complete(cut)) => {
                guarded(|| cut.converged()).and_then(|result| result)
            }
            Some(SnapshotOutcome::Inconsistent) => Err("a node crashed during the snapshot".into()),
            Some(SnapshotOutcome::TimedOut) | None => Err("no snapshot is complete in time".into()),
        };
        let kind = Obstacle::Disagreement;
        convergence_result.map_err(|why| Unsettled {
            kind,
            why,
            state: progress_hash(&self.statuses()),
        })
    }

    /// Invokes an operation on a client.
    fn invoke_operation(
        &mut self,
        client: usize,
        operation: Operation,
    ) -> Result<(), InvariantViolation> {
        let deadline = self.world.now() + nanoseconds(self.scenario.operation_timeout);
        let name = self.node_name(self.clients[client].home);
        let entry = self.clients[client].worker.begins(&operation, name);
        self.log_operation(&entry);
        self.record_entry(entry);
        self.clients[client].begin_operation(operation, deadline);
        let generation = self.clients[client].generation;
        self.world.wake_at(deadline, DriverTimer::Deadline { client, generation });
        self.send_request(client);
        Ok(())
    }

    /// Delivers a response to a client, unless the client is no longer waiting for it.
    fn receive_response(
        &mut self,
        client: usize,
        id: RequestId,
        response: Response,
    ) -> Result<(), InvariantViolation> {
        let now = self.world.now();
        self.busy_rejections += u64::from(matches!(response, Response::Reply(Err(Refusal::Busy))));
        let pending = self.clients[client].operation.as_mut();
        match pending.filter(|operation| operation.awaited == Some(id)) {
            Some(operation) => {
                let next = operation.on_response(response, now);
                self.perform_retry_action(client, next)
            }
            None => Ok(()),
        }
    }

    /// Returns `true` if a partition separates a client from the node that it is contacting.
    fn is_partitioned(&self, client: usize) -> bool {
        let Client { location, operation, .. } = &self.clients[client];
        let id = |node: Node| NodeId(node.0);
        self.scenario.client_links
            && operation
                .as_ref()
                .is_some_and(|it| self.world.is_partitioned(id(*location), id(it.node())))
    }

    fn send_request(&mut self, client: usize) {
        self.requests += 1;
        let id = RequestId((self.requests << CLIENT_BITS) | client as u64);
        let is_cut_off = self.is_partitioned(client);
        if let Some(operation) = &mut self.clients[client].operation {
            operation.awaited = Some(id);
            let node = NodeId(operation.node().0);
            // A request sent across a partition is lost.
            if !is_cut_off {
                self.world.request(node, id, operation.request.clone());
            }
        }
    }

    fn perform_retry_action(
        &mut self,
        client: usize,
        next: Next,
    ) -> Result<(), InvariantViolation> {
        match next {
            Next::Ask => self.send_request(client),
            Next::AskLater => {
                let (at, generation) =
                    (self.world.now() + nanoseconds(RETRY_DELAY), self.clients[client].generation);
                self.world.wake_at(at, DriverTimer::Retry { client, generation });
            }
            Next::End(answer) => return self.complete_operation(client, answer),
        }
        Ok(())
    }

    fn complete_operation(
        &mut self,
        number: usize,
        mut answer: Answer,
    ) -> Result<(), InvariantViolation> {
        let name = self.node_name(answer.node);
        let client = &mut self.clients[number];
        client.generation += 1;
        let Some(operation) = client.finish_operation() else { return Ok(()) };
        let process = client.worker.process();
        let entry = client.worker.ends(&operation.spec, &mut answer, name);
        if client.worker.process() != process {
            client.reset_for_new_process();
        }
        self.log_operation(&entry);
        self.record_entry(entry);
        self.pass_input_to_harness(Input::Ended { client: number, answer })
    }

    /// Adds an invocation or a completion to the event log, if that is enabled.
    fn log_operation(&mut self, entry: &Entry) {
        self.world.log(|| {
            let Entry { process, kind, f, key, value, node, error } = entry;
            let key = key.as_ref().map_or_else(String::new, |key| key.name());
            let node = node.as_deref().unwrap_or_default();
            let why = error.as_ref().map_or(String::new(), |why| format!(", {why}"));
            format!("process {process} at {node}: {} {f} {key} {value}{why}", kind.as_str())
        });
    }

    fn node_name(&mut self, node: Node) -> Arc<str> {
        while self.names.len() < usize::from(node.0) {
            let next = Node(self.names.len() as u16 + 1);
            self.names.push(next.to_string().into());
        }
        self.names[usize::from(node.0) - 1].clone()
    }

    fn living_members(&self) -> Vec<NodeId> {
        self.run.living_members().into_iter().map(|node| NodeId(node.0)).collect()
    }
}

/// Classifies the response to an admin request.
fn classify_admin_response(response: &Response) -> Reply {
    match response {
        Response::Reply(Ok(_)) => Reply::Done,
        Response::Reply(Err(Refusal::Inapplicable { .. })) => Reply::Impossible,
        Response::Reply(Err(Refusal::Unfinished { .. })) => Reply::Unfinished,
        Response::Reply(Err(Refusal::NotLeader { leader })) => {
            Reply::Elsewhere(leader.map(|id| Node(id.0)))
        }
        _ => Reply::Unknown,
    }
}

/// Number of low bits of a request ID that hold the client's number.
pub(super) const CLIENT_BITS: u32 = 16;
const CLIENT_MASK: u64 = (1 << CLIENT_BITS) - 1;
/// The client number that marks a request ID as belonging to an admin request.
const ADMIN_CLIENT: u64 = CLIENT_MASK;
