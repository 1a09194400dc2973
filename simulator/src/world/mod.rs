//! The simulated cluster: nodes with virtual time, a network, disks and clocks.
//!
//! Each node runs a "core": a protocol state machine that implements [`rashomon_stores::replica`].
//! The world provides its I/O, and exercises every behaviour that this interface allows. All
//! activity is an event in a single queue. Each component has its own ChaCha stream of the run's
//! seed, so random draws in one component never shift those of another. The design follows
//! FoundationDB's simulation (Zhou et al., SIGMOD 2021) and discrete-event simulation in general.

pub(crate) mod client;
mod clock;
mod core_failures;
pub(crate) mod crashes;
mod disk;
mod event;
pub(crate) mod event_log;
mod event_queue;
mod invariants;
pub(crate) mod messages;
pub(crate) mod network;
mod node_faults;
pub(crate) mod observers;
pub(crate) mod outputs;
pub(crate) mod panic_guard;
pub(crate) mod random_faults;

use std::collections::VecDeque;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_harness::internal::operation::entry::Entry;
use rashomon_harness::internal::results::messages::DeliveryStatus;
use rashomon_harness::internal::streams::{Stream, stream};
use rashomon_nemesis::{Grudge, LinkFault, Part};
use rashomon_search::triage::coverage::{FaultStats, Traffic};
use rashomon_stores::internal::observe::Observer;
use rashomon_stores::internal::replica::durability_gate::Gate;
use rashomon_stores::internal::witness::promise::Promise;
use rashomon_stores::replica::{
    Effect, Effects, Input, NodeId, Replica, Request, RequestId, Setup, Ticket, Time,
};
use rashomon_stores::witness::InvariantViolation;

use crate::faults::random_faults::RandomFault;
use crate::scenario::environment::Environment;
use crate::scenario::environment::distributions::Chance;
use crate::world::event_log::EventLog;
use crate::world::panic_guard::guarded_for_node;
use clock::Clock;
use core_failures::{InputKind, LivelockDetector};
use crashes::Crash;
use disk::Disk;
use event::Event;
use event_queue::{EventQueue, SlotIndex};
use invariants::ReadStage;
use messages::MessageRecorder;
use network::{Delivery, Network, Packet};
use node_faults::ScheduledFaults;
use observers::ObserverOptions;
use outputs::{Response, WorldEvent};
use random_faults::{FaultEvent, random_drift};

#[derive(Clone, Debug)]
struct SimulatedNode<R: Replica> {
    disk: Disk<R::Record>,
    clock: Clock,
    incarnations: u64,
    /// Time until which the node processes no input.
    busy_until: u64,
    /// Inputs deferred while the node was busy, in arrival order.
    backlog: VecDeque<SlotIndex>,
    /// Total number of inputs that were ever deferred.
    deferred: u64,
    /// For each active random fault, the value of a counter (such as the number of deferred inputs)
    /// when the fault started. The fault's effect is measured against it when the fault ends.
    active_faults: [Option<u64>; RandomFault::ALL.len()],
    /// Time that the node takes to process one input, in nanoseconds. Zero unless the CPU is slow.
    step_ns: u64,
    /// Whether the next fsync fails.
    fsync_fails: bool,
    /// The node faults that the schedule has injected.
    faults: ScheduledFaults,
    /// Time at which the node restarts automatically after a random fault.
    restart_at: Option<u64>,
    /// The crash that keeps the node down, if the environment caused it.
    crash: Option<Crash>,
    corruption: DiskCorruption,
    /// Records the node's events and takes part in distributed snapshots, if enabled.
    observer: Option<Box<Observer<R>>>,
    /// The deadline of the timer that resends snapshot markers and times out snapshots, if an event
    /// for it is queued.
    tick: Option<Time>,
    running: Option<RunningNode<R>>,
}

/// Whether a disk has a corrupted record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DiskCorruption {
    /// No record is corrupted.
    Intact,
    /// A record is corrupted, but the node has not read it yet.
    Undetected,
    /// The corruption was detected at start-up, so the node cannot start.
    Detected,
}

impl<R: Replica> SimulatedNode<R> {
    /// Creates a node that has never run.
    fn new(environment: &Environment, node_rng: &mut ChaCha8Rng) -> Self {
        SimulatedNode {
            disk: Disk::new(),
            clock: random_clock(environment, node_rng),
            incarnations: 0,
            busy_until: 0,
            backlog: VecDeque::new(),
            deferred: 0,
            active_faults: [None; RandomFault::ALL.len()],
            step_ns: 0,
            fsync_fails: false,
            faults: ScheduledFaults::default(),
            restart_at: None,
            crash: None,
            corruption: DiskCorruption::Intact,
            observer: None,
            tick: None,
            running: None,
        }
    }

    /// Returns `true` if an input must wait, because the node is paused, busy or has a backlog.
    fn is_busy(&self, now: u64) -> bool {
        self.faults.paused || self.busy_until > now || !self.backlog.is_empty()
    }
}

#[derive(Clone, Debug)]
struct RunningNode<R: Replica> {
    core: R,
    effects: Effects<R>,
    gate: Gate<R>,
    timers: Vec<(R::Timer, TimerState)>,
    /// Requests without a response. Their clients lose the connection if the node goes down.
    requests: Vec<RequestId>,
}

/// The state of a timer that a node has set.
#[derive(Clone, Copy, Debug)]
struct TimerState {
    /// The deadline on the node's clock, or `None` once the timer has fired.
    deadline: Option<Time>,
    /// Time of the timer's earliest queued event. Resetting a timer usually postpones its deadline.
    /// That needs no new event, because the queued one reschedules itself when it fires early.
    queued: Option<u64>,
}

/// Maximum initial offset of a node's clock, in nanoseconds. Clocks need not share an epoch.
const CLOCK_OFFSET_MAX: u64 = 1_000_000_000_000;

fn random_clock(environment: &Environment, node_rng: &mut ChaCha8Rng) -> Clock {
    let offset = node_rng.random_range(0..CLOCK_OFFSET_MAX);
    Clock::new(offset, random_drift(i64::from(environment.drift_ppm), node_rng))
}

/// Returns the first readings of the clocks in a [new](World::new) world, unless they are
/// [synchronised](World::synchronise_clocks).
pub(crate) fn initial_clock_readings(size: u16, environment: &Environment, seed: u64) -> Vec<Time> {
    let mut node_rng = stream(seed, Stream::World);
    (0..size).map(|_| random_clock(environment, &mut node_rng).read(0)).collect()
}

/// The simulated cluster. `W` is the payload of the driver's timers.
#[derive(Clone, Debug)]
pub(super) struct World<R: Replica, W> {
    /// The current network, disk and clock conditions.
    pub(super) environment: Environment,
    /// Protocol events that nodes have reported, not yet passed to the invariant checker.
    pub(super) notes: Vec<(NodeId, R::Note)>,
    /// Random faults that started or ended since the driver last took them.
    pub(super) fault_events: Vec<FaultEvent>,
    /// Sent messages, such as votes, that require state to be on the sender's disk. They have not
    /// yet been passed to the invariant checker.
    promises: Vec<Promise<R::Message>>,
    /// Reads that arrived or completed, not yet passed to the invariant checker.
    reads: Vec<(NodeId, RequestId, ReadStage)>,
    /// Nodes that started, not yet passed to the invariant checker.
    started: Vec<NodeId>,
    pub(super) stats: FaultStats,
    /// History entries for the environment's crashes, which the driver has not yet taken.
    pub(super) crash_entries: Vec<Entry>,
    /// Number of events processed so far.
    pub(super) events: u64,
    livelock_detector: LivelockDetector,
    /// The human-readable event log, if enabled.
    pub(super) event_log: Option<EventLog>,
    /// Records messages between nodes, if enabled.
    pub(super) message_recorder: Option<MessageRecorder>,
    /// Settings for node traces and distributed snapshots, or `None` if both are off.
    observer_options: Option<ObserverOptions>,
    /// Separate random stream for the marker messages of distributed snapshots, so that they do not
    /// affect the run.
    marker_rng: ChaCha8Rng,
    now: u64,
    queue: EventQueue<Event<R, W>>,
    network: Network<R::Message>,
    nodes: Vec<SimulatedNode<R>>,
    /// Initial cluster size.
    initial_size: u16,
    options: R::Options,
    node_rng: ChaCha8Rng,
    disk_rng: ChaCha8Rng,
    fault_rng: ChaCha8Rng,
    effect_buffer: Vec<Effect<R>>,
    /// Returns `true` for messages, such as votes, that require state to be on the sender's disk.
    is_promise: fn(&R::Message) -> bool,
    /// Whether the invariant checker tracks reads.
    watches_reads: bool,
}

impl<R: Replica, W> World<R, W> {
    /// Creates a world with the nodes `n1` to `n<size>`, none of them running.
    pub(super) fn new(size: u16, options: R::Options, environment: Environment, seed: u64) -> Self {
        panic_guard::set_seed(seed);
        let mut node_rng = stream(seed, Stream::World);
        let nodes = (0..size).map(|_| SimulatedNode::new(&environment, &mut node_rng)).collect();
        let mut world = World {
            environment,
            notes: Vec::new(),
            fault_events: Vec::new(),
            promises: Vec::new(),
            reads: Vec::new(),
            started: Vec::new(),
            stats: FaultStats::default(),
            crash_entries: Vec::new(),
            events: 0,
            livelock_detector: LivelockDetector::default(),
            event_log: None,
            message_recorder: None,
            observer_options: None,
            marker_rng: stream(seed, Stream::Markers),
            now: 0,
            queue: EventQueue::new(),
            network: Network::new(stream(seed, Stream::Network)),
            nodes,
            initial_size: size,
            options,
            node_rng,
            disk_rng: stream(seed, Stream::Disks),
            fault_rng: stream(seed, Stream::RandomFaults),
            effect_buffer: Vec::new(),
            is_promise: |_| false,
            watches_reads: false,
        };
        for id in world.ids() {
            world.schedule_random_faults(id);
        }
        world
    }

    /// Gives all clocks the same offset, before any node has started.
    pub(super) fn synchronise_clocks(&mut self) {
        self.nodes.iter_mut().for_each(|node| node.clock.set_offset(CLOCK_OFFSET_MAX));
    }

    /// Creates node `id` and any missing nodes with lower numbers, without starting them.
    pub(super) fn add_node(&mut self, id: NodeId) {
        while self.nodes.len() <= node_index(id) {
            self.nodes.push(SimulatedNode::new(&self.environment, &mut self.node_rng));
            let new = NodeId(self.nodes.len() as u16);
            self.schedule_random_faults(new);
            self.observe_node(new);
        }
    }

    /// Returns the virtual time since the start of the run, in nanoseconds.
    pub(super) fn now(&self) -> u64 {
        self.now
    }

    /// Returns the number of queued events.
    pub(super) fn queued_events(&self) -> usize {
        self.queue.len()
    }

    /// Returns the IDs of all nodes, running or not.
    pub(super) fn ids(&self) -> impl ExactSizeIterator<Item = NodeId> + use<R, W> {
        (1..=self.nodes.len() as u16).map(NodeId)
    }

    /// Returns the network statistics so far.
    pub(super) fn traffic(&self) -> Traffic {
        self.network.traffic
    }

    /// Returns a node's protocol state machine, or `None` if the node is down.
    pub(super) fn core(&self, id: NodeId) -> Option<&R> {
        self.nodes.get(node_index(id))?.running.as_ref().map(|running| &running.core)
    }

    /// Returns the protocol state machines of all running nodes.
    pub(super) fn cores(&self) -> impl Iterator<Item = (NodeId, &R)> {
        self.ids().filter_map(|id| Some((id, self.core(id)?)))
    }

    /// Returns the synced records on a node's disk, sorted by storage key.
    #[cfg(any(test, feature = "labs"))]
    pub(super) fn synced_records(
        &self,
        id: NodeId,
    ) -> Vec<(rashomon_stores::replica::Slot, R::Record)> {
        self.nodes[node_index(id)].disk.read()
    }

    /// Starts a node from its disk, unless it is already running or its disk is corrupted.
    ///
    /// # Errors
    /// If the node fails or panics while recovering from its disk.
    pub(super) fn start(&mut self, id: NodeId) -> Result<(), InvariantViolation> {
        if self.nodes[node_index(id)].running.is_some() || self.detect_corruption(id) {
            return Ok(());
        }
        let members = (1..=self.initial_size).map(NodeId).collect();
        let setup = Setup { id, members, seed: self.node_rng.random() };
        let node = &mut self.nodes[node_index(id)];
        node.restart_at = None;
        node.incarnations += 1;
        let mut effects = Effects::default();
        let now = node.clock.read(self.now);
        let (options, disk) = (self.options.clone(), node.disk.read());
        let recovered =
            guarded_for_node(id, || R::recover(setup, options, disk, now, &mut effects));
        let mut core = match recovered {
            Ok(Ok(core)) => core,
            Ok(Err(error)) => {
                return Err(InvariantViolation::new("recovery", format!("{id}: {error}")));
            }
            Err(panic_message) => {
                return Err(core_failures::panic_violation(
                    id,
                    InputKind::Start,
                    &mut effects,
                    &panic_message,
                ));
            }
        };
        core.set_wall_clock_lag(node.faults.wall_clock_lag);
        let (gate, timers, requests) = (Gate::default(), Vec::new(), Vec::new());
        node.running = Some(RunningNode { core, effects, gate, timers, requests });
        self.log_for(id, || "starts".to_owned());
        self.end_crash(id);
        let incarnation = self.nodes[node_index(id)].incarnations;
        self.observe(id, |observer, now| observer.started(now, incarnation));
        self.end_random_fault(id, RandomFault::FsyncFailure);
        self.started.push(id);
        self.execute_effects(id);
        Ok(())
    }

    /// Crashes a node, which stays down until it is started. Returns `false` if it was already
    /// down.
    pub(super) fn crash(&mut self, id: NodeId) -> bool {
        self.nodes[node_index(id)].restart_at = None;
        self.take_down(id)
    }

    /// Stops a node gracefully, syncing all its writes. Returns `false` if it was already down.
    pub(super) fn stop(&mut self, id: NodeId) -> bool {
        let node = &mut self.nodes[node_index(id)];
        if node.running.is_some() {
            node.disk.flush();
        }
        self.crash(id)
    }

    fn take_down(&mut self, id: NodeId) -> bool {
        let node = &mut self.nodes[node_index(id)];
        let Some(running) = node.running.take() else { return false };
        node.busy_until = 0;
        node.faults.paused = false;
        let waiting = std::mem::take(&mut node.backlog);
        let lost = node.disk.crash(&mut self.disk_rng) as u64;
        self.observe(id, Observer::crashed);
        self.stats.crashes += 1;
        self.stats.crashes_with_loss += u64::from(lost > 0);
        self.stats.lost_batches += lost;
        self.log_for(id, || format!("crashes and loses {lost} unsynced batches"));
        self.end_random_fault(id, RandomFault::Pause);
        let waiting = waiting.into_iter().filter_map(|slot| match self.queue.take(slot) {
            Event::Request { id, .. } => Some(id),
            _ => None,
        });
        for request in running.requests.into_iter().chain(waiting).collect::<Vec<_>>() {
            self.send_response(request, Response::ConnectionLost);
        }
        true
    }

    /// Injects `fault` into the directed links listed in `grudge`.
    pub(super) fn inject_link_fault(&mut self, fault: LinkFault, grudge: &Grudge) {
        self.network.inject(fault, grudge, self.now);
    }

    /// Returns `true` if the link between two nodes drops or queues all messages in either
    /// direction.
    pub(super) fn is_partitioned(&self, one: NodeId, other: NodeId) -> bool {
        self.network.is_partitioned(one, other)
    }

    /// Makes `policy` decide the delivery of messages between nodes, instead of the environment.
    #[cfg(any(test, feature = "labs"))]
    pub(super) fn set_delivery_policy(
        &mut self,
        policy: impl crate::world::network::DeliveryPolicy<R::Message> + 'static,
    ) {
        self.network.set_delivery_policy(policy);
    }

    /// Heals all links, and sends the messages that they had queued.
    pub(super) fn heal_links(&mut self) {
        for (from, to, packet) in self.network.heal() {
            self.send_message(from, to, packet);
        }
    }

    /// Sends a client request to a node. The response, unless it is lost, carries the same `id`.
    pub(super) fn request(&mut self, node: NodeId, id: RequestId, request: Request) {
        if let Some(delay) = self.network.client_delay(&self.environment) {
            self.queue.push(self.now + delay, Event::Request { node, id, request });
        }
    }

    /// Schedules a [`WorldEvent::Wake`] at `time`, or now if `time` has passed.
    pub(super) fn wake_at(&mut self, time: u64, wake: W) {
        self.queue.push(time.max(self.now), Event::Wake(wake));
    }

    /// Reserves sequence numbers in the event queue for the fault schedule's timers, to fix their
    /// order among simultaneous events; see [`Self::set_fault_step_timer`].
    pub(super) fn reserve_fault_step_order(&mut self) {
        self.queue.reserve();
    }

    /// Like [`Self::wake_at`], for the fault schedule step with index `number`. Ties are broken as
    /// if all such timers had been set, in index order, when [`Self::reserve_fault_step_order`] was
    /// called.
    pub(super) fn set_fault_step_timer(&mut self, time: u64, number: usize, wake: W) {
        self.queue.push_reserved(time.max(self.now), number as u64, Event::Wake(wake));
    }

    /// Cancels all timers set with [`Self::set_fault_step_timer`].
    pub(super) fn cancel_fault_step_timers(&mut self) {
        self.queue.clear_reserved();
    }

    /// Appends a line to the event log, if that is enabled.
    pub(super) fn log(&mut self, line: impl FnOnce() -> String) {
        if let Some(event_log) = &mut self.event_log {
            event_log.push(self.now, &line());
        }
    }

    /// Processes the next event if it is due before `until`. Otherwise advances the time to `until`
    /// and returns `None`.
    #[inline(always)]
    pub(super) fn advance(&mut self, until: u64) -> Option<WorldEvent<W>> {
        let Some(slot) = self.queue.pop_before(until) else {
            self.now = self.now.max(until);
            return None;
        };
        let (at, node) = (self.queue.now(), self.queue.get(slot).node());
        self.now = at;
        if self.livelock_detector.is_due(self.events)
            && let Err(violation) = self.livelock_detector.check(self.events, at, node)
        {
            return Some(WorldEvent::Broken(violation));
        }
        if let Some(id) = node
            && self.nodes.get(node_index(id)).is_some_and(|node| node.is_busy(at))
        {
            self.defer_input(id, slot);
            return Some(WorldEvent::Nothing);
        }
        Some(self.dispatch_event(slot))
    }

    /// Appends an input to the backlog of a busy node.
    #[inline(never)]
    fn defer_input(&mut self, id: NodeId, slot: SlotIndex) {
        let node = &mut self.nodes[node_index(id)];
        if node.backlog.is_empty() && !node.faults.paused {
            self.queue.push(node.busy_until, Event::Resume { node: id });
        }
        node.deferred += 1;
        node.backlog.push_back(slot);
    }

    /// Processes the first input in a node's backlog, unless the node is still paused or busy.
    #[inline(never)]
    fn process_backlog(&mut self, id: NodeId) -> WorldEvent<W> {
        let node = &mut self.nodes[node_index(id)];
        if node.faults.paused {
            return WorldEvent::Nothing;
        }
        let first = (node.busy_until <= self.now).then(|| node.backlog.pop_front()).flatten();
        let event = first.map_or(WorldEvent::Nothing, |slot| self.dispatch_event(slot));
        let node = &self.nodes[node_index(id)];
        if !node.backlog.is_empty() {
            self.queue.push(node.busy_until.max(self.now), Event::Resume { node: id });
        }
        event
    }

    fn dispatch_event(&mut self, slot: SlotIndex) -> WorldEvent<W> {
        self.events += 1;
        match self.queue.take(slot) {
            Event::Deliver { from, to, packet } => self.deliver_message(from, to, packet),
            Event::Timer { node, incarnation, timer } => self.fire_timer(node, incarnation, timer),
            Event::Synced { node, incarnation, last } => self.finish_sync(node, incarnation, last),
            Event::Request { node, id, request } => self.receive_request(node, id, request),
            Event::Response { id, response } => WorldEvent::Response(id, response),
            Event::PowerLoss { node, incarnation } => self.lose_power(node, incarnation),
            Event::Wake(wake) => WorldEvent::Wake(wake),
            Event::DeliverMarker { from, to, marker } => {
                self.deliver_marker(from, to, marker);
                WorldEvent::Nothing
            }
            Event::Tick { node } => {
                self.on_observer_timer(node);
                WorldEvent::Nothing
            }
            Event::Resume { node } => self.process_backlog(node),
            Event::StartRandomFault { node, fault } => {
                self.begin_random_fault(node, fault);
                WorldEvent::Nothing
            }
            Event::EndRandomFault { node, fault } => {
                self.end_random_fault(node, fault);
                WorldEvent::Nothing
            }
            Event::Strobe { node } => {
                self.on_strobe_timer(node);
                WorldEvent::Nothing
            }
            Event::Throttle { node, generation } => {
                self.start_throttle_cycle(node, generation);
                WorldEvent::Nothing
            }
            Event::StrobePhase { node, generation, slow } => {
                self.start_strobe_phase(node, generation, slow);
                WorldEvent::Nothing
            }
            Event::Restart { node } => self.on_restart_timer(node),
        }
    }

    #[inline(always)]
    fn deliver_message(
        &mut self,
        from: NodeId,
        to: NodeId,
        packet: Packet<R::Message>,
    ) -> WorldEvent<W> {
        let message = &packet.message;
        if !self.network.admit_arrival(from, to) {
            self.record_message((from, to), DeliveryStatus::Cut, message);
            return WorldEvent::Nothing;
        }
        if self.network.is_held(from, to) {
            self.record_message((from, to), DeliveryStatus::Held, message);
            self.network.hold_message(from, to, packet);
            return WorldEvent::Nothing;
        }
        if self.core(to).is_none() {
            return WorldEvent::Nothing;
        }
        self.network.on_delivered(to, message);
        self.record_message((from, to), DeliveryStatus::Arrived, message);
        if self.observer_options.is_some() {
            self.observe_running(to, |observer, now, view| {
                observer.received(now, from, packet.envelope.as_deref(), message, view);
            });
        }
        self.step_node(to, Input::Message { from, message: packet.message })
    }

    /// Delivers a client request to a node immediately. The response carries the same `id`.
    pub(super) fn receive_request(
        &mut self,
        node: NodeId,
        id: RequestId,
        request: Request,
    ) -> WorldEvent<W> {
        let target = self.nodes.get_mut(node_index(node));
        let Some(running) = target.and_then(|node| node.running.as_mut()) else {
            self.send_response(id, Response::NoConnection);
            return WorldEvent::Nothing;
        };
        running.requests.push(id);
        self.track_read_request(node, id, &request);
        self.observe(node, |observer, now| observer.request_received(now, id, &request));
        self.step_node(node, Input::Request { id, request })
    }

    fn send_response(&mut self, id: RequestId, response: Response) {
        if let Some(delay) = self.network.client_delay(&self.environment) {
            self.queue.push(self.now + delay, Event::Response { id, response });
        }
    }

    #[inline(never)]
    fn fire_timer(&mut self, id: NodeId, incarnation: u64, timer: R::Timer) -> WorldEvent<W> {
        let node = &mut self.nodes[node_index(id)];
        let Some(running) = node.running.as_mut().filter(|_| node.incarnations == incarnation)
        else {
            return WorldEvent::Nothing;
        };
        let state = running.timers.iter_mut().find(|(name, _)| *name == timer);
        let Some((_, state)) = state else { return WorldEvent::Nothing };
        if state.queued.is_none_or(|queued| queued > self.now) {
            return WorldEvent::Nothing;
        }
        state.queued = None;
        let Some(deadline) = state.deadline else { return WorldEvent::Nothing };
        if node.clock.read(self.now) < deadline {
            // The deadline was postponed, so requeue the timer.
            let at = node.clock.time_of(deadline);
            state.queued = Some(at);
            self.queue.push(at, Event::Timer { node: id, incarnation, timer });
            return WorldEvent::Nothing;
        }
        state.deadline = None;
        self.step_node(id, Input::Timer(timer))
    }

    fn set_timer(&mut self, id: NodeId, timer: R::Timer, deadline: Time) {
        let node = &mut self.nodes[node_index(id)];
        let Some(running) = &mut node.running else { return };
        let position = running.timers.iter().position(|(name, _)| *name == timer);
        let position = position.unwrap_or_else(|| {
            running.timers.push((timer, TimerState { deadline: None, queued: None }));
            running.timers.len() - 1
        });
        let state = &mut running.timers[position].1;
        state.deadline = Some(deadline);
        if state.queued.is_some_and(|at| at <= self.now || node.clock.read(at) < deadline) {
            return;
        }
        let at = node.clock.time_of(deadline).max(self.now);
        if state.queued.is_none_or(|queued| queued > at) {
            state.queued = Some(at);
            let incarnation = node.incarnations;
            self.queue.push(at, Event::Timer { node: id, incarnation, timer });
        }
    }

    #[inline(never)]
    fn finish_sync(&mut self, id: NodeId, incarnation: u64, last: Ticket) -> WorldEvent<W> {
        let node = &mut self.nodes[node_index(id)];
        if node.running.is_none() || node.incarnations != incarnation {
            return WorldEvent::Nothing;
        }
        if node.faults.disk_full || node.faults.fsync_fails {
            return self.stop_on_resource_failure(id, Part::Disk);
        }
        if node.fsync_fails || node.active_faults[RandomFault::FullDisk as usize].is_some() {
            return self.on_fsync_failure(id);
        }
        self.stats.syncs += 1;
        node.disk.end_sync(last);
        self.observe(id, |observer, now| observer.persisted(now, last));
        let Some(running) = &mut self.nodes[node_index(id)].running else {
            return WorldEvent::Nothing;
        };
        self.effect_buffer.extend(running.gate.stored(last));
        self.execute_buffered_effects(id);
        self.start_sync(id);
        self.step_node(id, Input::Stored(last))
    }

    /// Starts an fsync of all written batches, unless one is in progress.
    fn start_sync(&mut self, id: NodeId) {
        let node = &mut self.nodes[node_index(id)];
        if let Some(last) = node.disk.begin_sync() {
            let incarnation = node.incarnations;
            let duration =
                self.environment.fsync.sample(&mut self.disk_rng) + node.faults.fsync_delay;
            self.queue.push(self.now + duration, Event::Synced { node: id, incarnation, last });
            if self.environment.power_loss != Chance::NEVER
                && self.environment.power_loss.happens(self.disk_rng.random())
            {
                // The power loss is equally likely to happen during the fsync or just after it. In
                // the second case, the node may already have acknowledged the data.
                let at = self.now + self.disk_rng.random_range(0..=2 * duration);
                self.queue.push(at, Event::PowerLoss { node: id, incarnation });
            }
        }
    }

    #[inline(always)]
    fn step_node(&mut self, id: NodeId, input: Input<R>) -> WorldEvent<W> {
        let node = &mut self.nodes[node_index(id)];
        let Some(running) = &mut node.running else { return WorldEvent::Nothing };
        if node.faults.out_of_memory {
            return self.stop_on_resource_failure(id, Part::Process);
        }
        let (core, effects) = (&mut running.core, &mut running.effects);
        let (now, input_kind) = (node.clock.read(self.now), InputKind::of(&input));
        if let Err(panic_message) = guarded_for_node(id, || core.step(now, input, effects)) {
            return self.handle_panic(id, input_kind, &panic_message);
        }
        let duration = node.step_ns;
        if duration > 0 {
            node.busy_until = self.now + duration;
        }
        self.execute_effects(id);
        if self.message_recorder.is_some() {
            self.record_commit(id);
        }
        WorldEvent::Step(id)
    }

    /// Takes down a node whose step panicked, and reports the violation.
    #[cold]
    fn handle_panic(
        &mut self,
        id: NodeId,
        input_kind: InputKind<R::Timer>,
        panic_message: &str,
    ) -> WorldEvent<W> {
        let Some(mut running) = self.nodes[node_index(id)].running.take() else {
            return WorldEvent::Nothing;
        };
        let violation =
            core_failures::panic_violation(id, input_kind, &mut running.effects, panic_message);
        self.observe(id, Observer::crashed);
        self.log_for(id, || format!("panics: {}", violation.what));
        WorldEvent::Broken(violation)
    }

    /// Executes the effects of a node's latest step.
    #[inline]
    fn execute_effects(&mut self, id: NodeId) {
        if let Some(running) = &mut self.nodes[node_index(id)].running
            && !running.effects.is_empty()
        {
            running.effects.swap(&mut self.effect_buffer);
            self.execute_buffered_effects(id);
        }
    }

    fn execute_buffered_effects(&mut self, id: NodeId) {
        let mut effects = std::mem::take(&mut self.effect_buffer);
        for effect in effects.drain(..) {
            let Some(running) = &mut self.nodes[node_index(id)].running else { break };
            match running.gate.waits_for(&effect) {
                Some(_) => drop(running.gate.admit(effect)),
                None => self.execute_effect(id, effect),
            }
        }
        self.effect_buffer = effects;
    }

    #[inline(always)]
    fn execute_effect(&mut self, id: NodeId, effect: Effect<R>) {
        match effect {
            Effect::Persist { ticket, writes } => {
                self.nodes[node_index(id)].disk.write(ticket, writes);
                self.start_sync(id);
            }
            Effect::Send { to, message, .. } => {
                if (self.is_promise)(&message) {
                    let message = message.clone();
                    self.promises.push(Promise { from: id, to, message });
                }
                let envelope = self.observe(id, |observer, now| observer.sent(now, to, &message));
                let envelope = envelope.map(Box::new);
                self.network.traffic.sent += 1;
                self.send_message(id, to, Packet { message, envelope });
            }
            Effect::Reply { to, reply, .. } => {
                self.observe(id, |observer, now| observer.answered(now, to, &reply));
                self.track_read_response(id, to, &reply);
                if let Some(running) = &mut self.nodes[node_index(id)].running
                    && let Some(position) = running.requests.iter().position(|known| *known == to)
                {
                    running.requests.swap_remove(position);
                }
                self.send_response(to, Response::Reply(reply));
            }
            Effect::SetTimer { timer, at } => self.set_timer(id, timer, at),
            Effect::Note(note) => {
                self.log_for(id, || note.to_string());
                self.observe(id, |observer, now| observer.noted(now, &note));
                self.notes.push((id, note));
            }
        }
    }

    #[inline(always)]
    fn send_message(&mut self, from: NodeId, to: NodeId, packet: Packet<R::Message>) {
        let message = &packet.message;
        match self.network.decide_delivery((from, to), message, self.now, &self.environment) {
            Delivery::Lost => self.record_message((from, to), DeliveryStatus::Lost, message),
            Delivery::Held => self.network.hold_message(from, to, packet),
            Delivery::Arrives(delay, duplicate) => {
                if let Some(duplicate_delay) = duplicate {
                    let packet = packet.clone();
                    self.queue
                        .push(self.now + duplicate_delay, Event::Deliver { from, to, packet });
                }
                self.queue.push(self.now + delay, Event::Deliver { from, to, packet });
            }
        }
    }
}

fn node_index(id: NodeId) -> usize {
    usize::from(id.0) - 1
}
