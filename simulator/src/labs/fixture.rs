//! The fixture of the lab tests: a simulated cluster, with methods to inject faults and inspect
//! servers.
//!
//! Three properties are checked throughout every test: servers apply the same command at each index
//! and in order, a running server's applied index never decreases, and Raft's own invariants hold
//! ([`RaftInvariants`]).
//!
//! As in MIT's tests, indexes count only commands, starting at 1, so a new leader's no-op entry has
//! no index. Unlike in MIT's tests, a crash loses unsynced writes.

use std::cell::{RefCell, RefMut};
use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use rashomon_harness::internal::streams::{Stream, stream};
use rashomon_nemesis::{Direction, Grudge, LinkFault, Node};
use rashomon_stores::internal::invariants::RaftInvariants;
use rashomon_stores::internal::raft::log::{HardState, Payload, Record, Term};
use rashomon_stores::internal::raft::{Options, Raft};
use rashomon_stores::kv::{Command, Op, Value};
use rashomon_stores::replica::{NodeId, Reply, Request, RequestId, Role};
use rashomon_stores::witness::InvariantChecker;

use super::apply_checker::ApplyChecker;
use super::executor::{Scheduler, TaskId};
use super::network::{LabDeliveryPolicy, NetworkState};
use super::{Bound, Failure, Outcome};
use crate::scenario::environment::Environment;
use crate::world::World;
use crate::world::outputs::{Response, WorldEvent};

/// The key that the tests' commands write to.
const KEY: &str = "lab";

/// A shared handle to the simulated cluster of a lab test. The test and each of its tasks hold one.
#[derive(Clone)]
pub(super) struct Lab {
    fixture: Rc<RefCell<Fixture>>,
    /// The network's settings and counters.
    pub(super) network: Rc<RefCell<NetworkState>>,
}

/// The state behind a [`Lab`]: the cluster, the tasks and their pending requests.
pub(super) struct Fixture {
    /// The simulated nodes, network, disks and clocks.
    pub(super) world: World<Raft, TaskId>,
    /// Random number generator for the test's own decisions.
    pub(super) rng: ChaCha8Rng,
    /// Whether each server is connected.
    pub(super) connected: Vec<bool>,
    /// The side of the partition that each server is on.
    sides: Vec<bool>,
    /// The spawned tasks and their run queue.
    pub(super) scheduler: Scheduler,
    /// The quantities that the test has measured so far, such as RPC counts, each with its limit.
    pub(super) bounds: Vec<Bound>,
    checker: RaftInvariants,
    clerks: u64,
    /// The task that is waiting for each pending request.
    waiting: BTreeMap<RequestId, TaskId>,
    /// Responses that their tasks have not consumed yet.
    responses: BTreeMap<RequestId, Response>,
    applied: ApplyChecker,
    requests: u64,
}

/// The position at which a leader appended a command. The command may not be committed yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SubmittedCommand {
    /// The command's position among the commands in the log, starting at 1. No-op entries do not
    /// count.
    pub(super) index: u64,
    /// The leader's term.
    pub(super) term: Term,
}

impl Lab {
    /// Creates a cluster of `servers` servers, all running and connected.
    pub(super) fn new(
        servers: usize,
        unreliable: bool,
        options: Options,
        seed: u64,
    ) -> Result<Self, Failure> {
        let network = Rc::new(RefCell::new(NetworkState::new(servers, unreliable)));
        let mut world = World::new(servers as u16, options, Environment::FAULT_FREE, seed);
        world.set_delivery_policy(LabDeliveryPolicy(network.clone()));
        let checker = RaftInvariants::default();
        world.enable_tracking_for(&checker);
        let fixture = Fixture {
            world,
            rng: stream(seed, Stream::Lab),
            connected: vec![true; servers],
            sides: vec![false; servers],
            bounds: Vec::new(),
            checker,
            applied: ApplyChecker::new(servers),
            requests: 0,
            clerks: 0,
            waiting: BTreeMap::new(),
            responses: BTreeMap::new(),
            scheduler: Scheduler::default(),
        };
        let lab = Lab { fixture: Rc::new(RefCell::new(fixture)), network };
        for server in 0..servers {
            lab.start_server(server)?;
        }
        Ok(lab)
    }

    /// Borrows the shared state. The borrow must not be held across an `await`.
    pub(super) fn fixture(&self) -> RefMut<'_, Fixture> {
        self.fixture.borrow_mut()
    }

    /// Returns the virtual time since the start of the test, in nanoseconds.
    pub(super) fn now(&self) -> u64 {
        self.fixture().now()
    }

    /// Returns the number of servers.
    pub(super) fn servers(&self) -> usize {
        self.fixture().connected.len()
    }

    /// Starts a server from its disk, crashing it first if it is running. Does not change whether
    /// it is connected.
    pub(super) fn start_server(&self, server: usize) -> Result<(), Failure> {
        let mut fixture = self.fixture();
        fixture.crash(server);
        let started = fixture.world.start(node_id(server));
        let Fixture { world, checker, .. } = &mut *fixture;
        let result = started.and_then(|()| world.check_started(checker));
        result.map_err(|violation| fixture.failure(violation.to_string()))
    }

    /// Disconnects a server and crashes it.
    pub(super) fn crash(&self, server: usize) {
        self.disconnect(server);
        self.fixture().crash(server);
    }

    /// Starts a server from its disk and connects it.
    pub(super) fn restart(&self, server: usize) -> Result<(), Failure> {
        self.start_server(server)?;
        self.connect(server);
        Ok(())
    }

    /// Connects a server to all other connected servers.
    pub(super) fn connect(&self, server: usize) {
        self.fixture().set_connected(server, true);
    }

    /// Disconnects a server from all others, in both directions.
    pub(super) fn disconnect(&self, server: usize) {
        self.fixture().set_connected(server, false);
    }

    /// Connects each of these servers.
    pub(super) fn connect_all(&self, servers: impl IntoIterator<Item = usize>) {
        servers.into_iter().for_each(|server| self.connect(server));
    }

    /// Disconnects each of these servers.
    pub(super) fn disconnect_all(&self, servers: impl IntoIterator<Item = usize>) {
        servers.into_iter().for_each(|server| self.disconnect(server));
    }

    /// Partitions the network into the servers for which `side` returns `true` and the rest.
    pub(super) fn partition_by(&self, side: impl FnMut(usize) -> bool) {
        // Call `side` before borrowing the state, because it may borrow the state too.
        let sides = (0..self.servers()).map(side).collect();
        let mut fixture = self.fixture();
        fixture.sides = sides;
        fixture.apply_partitions();
    }

    /// Returns `true` if the server is connected.
    pub(super) fn is_connected(&self, server: usize) -> bool {
        self.fixture().connected[server]
    }

    /// Returns `true` if the server is running.
    pub(super) fn is_up(&self, server: usize) -> bool {
        self.fixture().world.core(node_id(server)).is_some()
    }

    /// Submits a command without waiting for it to commit. Returns its position, or `None` if the
    /// server is not a leader or rejects it.
    pub(super) fn submit(
        &self,
        server: usize,
        value: impl Into<Value>,
    ) -> Option<SubmittedCommand> {
        self.fixture().submit(server, value.into())
    }

    /// Returns the number of servers that have applied the `index`th command, and the value that
    /// the command writes.
    pub(super) fn committed(&self, index: u64) -> (usize, Option<Value>) {
        self.fixture().applied.applied_command(index)
    }

    /// Returns the terms of the running servers.
    pub(super) fn terms(&self) -> Vec<Term> {
        self.fixture().world.cores().map(|(_, core)| core.hard_state().term).collect()
    }

    /// Checks that no server's disk holds more than `bound` bytes, excluding snapshots. An entry's
    /// size is computed in the same way as for Raft's message size limit.
    pub(super) fn check_log_sizes(&self, bound: u64) -> Result<(), Failure> {
        let size = |record: &Record| match record {
            Record::Entry(entry) => entry.size() as u64,
            Record::Hard(_) => std::mem::size_of::<HardState>() as u64,
            Record::Snapshot(_) => 0,
        };
        let largest = {
            let fixture = self.fixture();
            let disks = (0..fixture.connected.len())
                .map(|server| fixture.world.synced_records(node_id(server)));
            disks.map(|disk| disk.iter().map(|(_, record)| size(record)).sum()).max()
        };
        self.expect_at_most("bytes of log", largest.unwrap_or_default(), bound)
    }

    /// Returns the size in bytes of the largest snapshot on a running server, or 0 if there is
    /// none.
    pub(super) fn largest_snapshot(&self) -> u64 {
        let fixture = self.fixture();
        let texts = fixture.world.cores().filter_map(|(_, core)| Some(core.snapshot()?.text()));
        texts.map(|text| text.len() as u64).max().unwrap_or_default()
    }

    /// Returns the total number of RPCs delivered so far.
    pub(super) fn rpc_count(&self) -> u64 {
        self.network.borrow().calls.iter().sum()
    }

    /// Records the measured quantity `what` for the test's statistics, and checks that `count` does
    /// not exceed `bound`.
    pub(super) fn expect_at_most(
        &self,
        what: &'static str,
        count: u64,
        bound: u64,
    ) -> Result<(), Failure> {
        self.fixture().bounds.push(Bound { what, count, bound });
        self.ensure(count <= bound, || format!("{what}: {count}, more than {bound}"))
    }

    /// Fails with the message from `why` unless `condition` holds.
    pub(super) fn ensure(
        &self,
        condition: bool,
        why: impl FnOnce() -> String,
    ) -> Result<(), Failure> {
        if condition { Ok(()) } else { Err(self.fixture().failure(why())) }
    }

    /// Returns a failure with the message `why`.
    pub(super) fn fail<T>(&self, why: impl Into<String>) -> Result<T, Failure> {
        Err(self.fixture().failure(why.into()))
    }

    /// Returns a unique number for a new key-value client.
    pub(super) fn next_client_id(&self) -> u64 {
        let mut fixture = self.fixture();
        fixture.clerks += 1;
        fixture.clerks
    }

    /// Sends a request to a server and waits for the response. Returns `None` if the connection
    /// fails or `deadline` passes.
    pub(super) async fn send_request(
        &self,
        server: usize,
        request: Request,
        deadline: u64,
    ) -> Option<Reply> {
        let request = self.fixture().send_request(server, request);
        let mut is_timer_set = false;
        let response = poll_fn(|_| {
            let mut fixture = self.fixture();
            if let Some(response) = fixture.responses.remove(&request) {
                return Poll::Ready(Some(response));
            }
            if fixture.now() >= deadline {
                fixture.waiting.remove(&request);
                return Poll::Ready(None);
            }
            if !std::mem::replace(&mut is_timer_set, true) {
                let task = fixture.scheduler.current();
                fixture.waiting.insert(request, task);
                fixture.wake_at(deadline);
            }
            Poll::Pending
        });
        match response.await? {
            Response::Reply(reply) => Some(reply),
            Response::NoConnection | Response::ConnectionLost => None,
        }
    }

    /// Runs the final invariant checks and returns the test's statistics.
    pub(super) fn finish(&self) -> Result<Outcome, Failure> {
        let mut fixture = self.fixture();
        fixture.check_cluster()?;
        let network_state = self.network.borrow();
        Ok(Outcome {
            virtual_time: Duration::from_nanos(fixture.now()),
            calls: network_state.calls.iter().sum(),
            bytes: network_state.bytes,
            commands: fixture.applied.command_count(),
            bounds: fixture.bounds.clone(),
        })
    }
}

impl Fixture {
    /// Returns the virtual time since the start of the test, in nanoseconds.
    pub(super) fn now(&self) -> u64 {
        self.world.now()
    }

    /// Wakes the current task at `time`.
    pub(super) fn wake_at(&mut self, time: u64) {
        let task = self.scheduler.current();
        self.world.wake_at(time, task);
    }

    /// Creates a failure with the current time.
    pub(super) fn failure(&self, why: String) -> Failure {
        Failure { at: Duration::from_nanos(self.now()), why }
    }

    /// Processes the next simulated event, which must be due before the virtual time `limit`.
    ///
    /// # Errors
    /// If an invariant is violated or `limit` is reached.
    pub(super) fn process_next_event(&mut self, limit: u64) -> Result<(), Failure> {
        match self.world.advance(limit) {
            None => return Err(self.failure("the test timed out".into())),
            Some(WorldEvent::Step(id)) => self.check_step(id)?,
            Some(WorldEvent::Broken(broken)) => return Err(self.failure(broken.to_string())),
            Some(WorldEvent::Wake(task)) => self.scheduler.wake(task),
            Some(WorldEvent::Response(request, response)) => {
                // Nothing waits for the response to a command sent with `submit`; the tests check
                // the servers' logs instead.
                if let Some(task) = self.waiting.remove(&request) {
                    self.responses.insert(request, response);
                    self.scheduler.wake(task);
                }
            }
            // Nodes never stop by themselves in the fault-free environment.
            Some(WorldEvent::Stopped(_) | WorldEvent::Nothing) => {}
        }
        Ok(())
    }

    fn check_step(&mut self, id: NodeId) -> Result<(), Failure> {
        let result = self.world.check_step(id, &mut self.checker);
        let Some(core) = self.world.core(id) else { return Ok(()) };
        let applied = self.applied.check_new_entries(id, core);
        result
            .map_err(|violation| violation.to_string())
            .and(applied)
            .map_err(|why| self.failure(why))
    }

    fn check_cluster(&mut self) -> Result<(), Failure> {
        let cores: Vec<(NodeId, &Raft)> = self.world.cores().collect();
        let result = self.checker.glanced(&cores, true).map_err(|violation| violation.to_string());
        let agree = ApplyChecker::check_equal_states(&cores);
        result.and(agree).map_err(|why| self.failure(why))
    }

    fn crash(&mut self, server: usize) {
        if self.world.crash(node_id(server)) {
            self.checker.crashed(node_id(server));
            self.applied.reset_server(server);
        }
    }

    fn set_connected(&mut self, server: usize, connected: bool) {
        self.connected[server] = connected;
        self.apply_partitions();
    }

    /// Reapplies the link faults: isolates the disconnected servers and separates the two sides of
    /// the partition.
    fn apply_partitions(&mut self) {
        let servers = || 0..self.connected.len();
        let nodes = |filter: &dyn Fn(usize) -> bool| -> BTreeSet<Node> {
            servers()
                .filter(|server| filter(*server))
                .map(|server| Node(node_id(server).0))
                .collect()
        };
        let mut grudge = Grudge::between(
            &nodes(&|server| !self.connected[server]),
            &nodes(&|_| true),
            Direction::Both,
        );
        let (left, right) =
            (nodes(&|server| self.sides[server]), nodes(&|server| !self.sides[server]));
        grudge.extend(&Grudge::between(&left, &right, Direction::Both));
        self.world.heal_links();
        self.world.inject_link_fault(LinkFault::Cut, &grudge);
    }

    fn send_request(&mut self, server: usize, request: Request) -> RequestId {
        self.requests += 1;
        let request_id = RequestId(self.requests);
        self.world.receive_request(node_id(server), request_id, request);
        request_id
    }

    fn submit(&mut self, server: usize, value: Value) -> Option<SubmittedCommand> {
        let is_leader = |core: &&Raft| core.role() == Role::Leader;
        let before = self.world.core(node_id(server)).filter(is_leader)?.log().last_index();
        let op = Op::Put { key: KEY.into(), value };
        self.send_request(server, Request::Write(Command { session: None, op }));
        let core = self.world.core(node_id(server)).filter(is_leader)?;
        let log = core.log();
        if log.last_index() == before {
            return None;
        }
        let uncommitted = (core.commit_index() + 1..=log.last_index())
            .filter(|index| {
                matches!(log.get(*index).map(|e| &e.payload), Some(Payload::Command(_)))
            })
            .count() as u64;
        let index = self.applied.commands_up_to(core.commit_index()) + uncommitted;
        Some(SubmittedCommand { index, term: core.hard_state().term })
    }
}

/// Converts a zero-based server number into a node ID.
pub(super) fn node_id(server: usize) -> NodeId {
    NodeId(server as u16 + 1)
}
