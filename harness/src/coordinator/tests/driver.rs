//! A test driver for [`Run`], with one event queue, virtual time and in-memory nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use rashomon_checker::history::Value;
use rashomon_checker::internal::consistency::objects::FINAL_READS;
use rashomon_checker::internal::history::event::Event;
use rashomon_nemesis::internal::language::fault::crash_point::CrashPoint;
use rashomon_nemesis::{Action, Node, Part};

use super::MS;
use crate::coordinator::clients::Worker;
use crate::coordinator::effects::{Alarm, Effect, Input, Query};
use crate::coordinator::faults::directives::{DirectiveReport, DirectiveRequest};
use crate::coordinator::machine::{Run, Verbosity};
use crate::operation::entry::Entry;
use crate::operation::{Answer, Operation, Outcome};
use crate::plan::Plan;
use crate::plan::profile::Profile;
use crate::results::recovery::Recovery;
use crate::retry::{Attempt, Next, RetryState};
use crate::system::cluster_state::{Membership, Survivors};
use crate::system::membership::{Member, Reply, Task};
use crate::system::{Applied, Ended, Leader, System, Unsettled};

/// Virtual time after which a run is considered stuck.
const MAX_RUN_TIME: u64 = 3_600_000 * MS;
/// Number of events at a single instant after which a run is considered stuck.
const MAX_EVENTS_PER_INSTANT: u64 = 100_000;

/// The outcome of an operation, with its latency in nanoseconds.
pub(super) enum Completion {
    Done(u64),
    Failed(u64),
    Indeterminate(u64),
    /// The response never arrives.
    Lost,
}

/// The time until a crash point is reached and the node, or the reason why it cannot be armed.
pub(super) type Reach = Result<Option<(u64, Node)>, String>;

/// The behaviour of the fake cluster. By default, everything succeeds.
pub(super) trait ClusterBehaviour {
    fn perform(&mut self, _now: u64, _client: usize, _operation: &Operation) -> Completion {
        Completion::Done(MS)
    }

    /// Returns the latency and the response for a membership or leadership request, or `None` if
    /// the response is lost.
    fn order(&mut self, _now: u64, _node: Node, _task: Task) -> Option<(u64, Reply)> {
        Some((MS, Reply::Done))
    }

    /// Returns whether the cluster may reject a request whose change has already happened.
    fn rejects_repeated_orders(&self) -> bool {
        false
    }

    fn spared_nodes(&self) -> BTreeSet<Node> {
        BTreeSet::new()
    }

    /// Returns whether `node` can serve clients.
    fn serves(&self, _node: Node) -> bool {
        true
    }

    fn leader(&mut self, _now: u64) -> Option<Leader> {
        Some(Leader { node: Node(1), term: 1 })
    }

    fn settled(&mut self, _now: u64) -> Result<(), Unsettled> {
        Ok(())
    }

    /// Returns the nodes that serve after a failed recovery. Only a live cluster reports them.
    fn survivors(&mut self, _now: u64) -> Option<Survivors> {
        None
    }

    /// Returns whether the run takes the cluster for a live one.
    fn is_live(&mut self) -> bool {
        self.survivors(0).is_some()
    }

    /// Returns how long after it is armed one of `nodes` reaches `point`, and which node does.
    fn reach(&mut self, _nodes: &BTreeSet<Node>, _point: &CrashPoint) -> Reach {
        Ok(None)
    }

    /// Returns the time from which the run does not wait for recovery, because of a violation.
    fn gives_up_at(&self) -> u64 {
        u64::MAX
    }

    /// Returns whether `node` is permanently unable to restart.
    fn is_lost(&mut self, _node: Node) -> bool {
        false
    }

    /// Observes an action that is applied to the nodes.
    fn on_action(&mut self, _now: u64, _action: &Action) {}

    /// Returns the system whose failovers the random faults wait for, if they do.
    fn paced_system(&self) -> Option<&dyn System> {
        None
    }

    /// Returns the node that answers a client of `home`.
    fn responder(&self, home: Node) -> Node {
        home
    }

    /// Returns the result of a read, if it is not the value that was written last.
    fn stale_result(&self, _now: u64) -> Option<Value> {
        None
    }

    /// Configures the run before it begins.
    fn prepare(&self, _run: &mut Run, _plan: &Plan) {}

    /// Returns whether a shutdown or node fault takes effect when it is injected.
    fn takes_effect(&self) -> bool {
        true
    }

    /// Returns the latency of an action or a status query.
    fn action_latency(&mut self) -> u64 {
        MS
    }
}

/// Everything observed during a run.
#[derive(Debug, PartialEq)]
pub(super) struct RecordedTestRun {
    pub(super) events: Vec<Event>,
    /// The actions applied to the nodes, with their times.
    pub(super) done: Vec<(u64, String)>,
    /// The membership and leadership requests, with their times and target nodes.
    pub(super) orders: Vec<(u64, Node, Task)>,
    pub(super) messages: Vec<String>,
    pub(super) counts: Vec<(&'static str, u64)>,
    pub(super) invoked: Vec<usize>,
    pub(super) recovery: Recovery,
    /// The message of a healthy majority's missed deadline.
    pub(super) missed_deadline: Option<String>,
    /// The run's end time.
    pub(super) over: u64,
}

/// The state of the in-memory nodes, including active faults.
struct FakeNodes {
    members: BTreeSet<Node>,
    down: BTreeSet<Node>,
    lost: BTreeSet<Node>,
    links_are_broken: bool,
    faulty_parts: BTreeSet<Part>,
    values: BTreeMap<Option<Value>, Value>,
}

struct FakeClient {
    worker: Worker,
    node: Node,
    operation: Option<Operation>,
}

enum QueuedEvent {
    Input(Input),
    /// A client receives the outcome of its operation.
    Answer(usize, Outcome),
    Report(DirectiveReport),
}

struct TestDriver<'a> {
    plan: &'a Plan,
    behaviour: &'a mut dyn ClusterBehaviour,
    run: Run,
    now: u64,
    queue: BTreeMap<(u64, u64), QueuedEvent>,
    queued: u64,
    clients: Vec<FakeClient>,
    nodes: FakeNodes,
    /// Whether an action is in progress. Only one may be at a time.
    is_acting: bool,
    /// The steps whose crash points are armed, or hold a thread.
    armed: BTreeSet<usize>,
    recorded: RecordedTestRun,
    is_over: bool,
}

/// Drives a run to completion.
pub(super) fn drive(
    plan: &Plan,
    profile: &Profile,
    behaviour: &mut dyn ClusterBehaviour,
) -> RecordedTestRun {
    drive_until(u64::MAX, plan, profile, behaviour)
}

/// Drives a run to completion, sending a stop request at time `stop`.
pub(super) fn drive_until(
    stop: u64,
    plan: &Plan,
    profile: &Profile,
    behaviour: &mut dyn ClusterBehaviour,
) -> RecordedTestRun {
    let mut run = Run::new(plan, profile);
    run.set_verbosity(Verbosity::Everything);
    run.faults.is_live = behaviour.is_live();
    run.faults.spare(behaviour.spared_nodes());
    if let Some(system) = behaviour.paced_system() {
        run.await_failovers(plan, system);
    }
    if behaviour.rejects_repeated_orders() {
        run.expect_repeated_orders_to_fail();
        // Shorter than the time for which a request is retried.
        run.set_recovery_timeout(Duration::from_secs(2));
    }
    behaviour.prepare(&mut run, plan);
    let mut driver = TestDriver {
        clients: (0..run.clients()).map(|number| FakeClient::new(plan, number, &run)).collect(),
        plan,
        behaviour,
        run,
        now: 0,
        queue: BTreeMap::new(),
        queued: 0,
        nodes: FakeNodes::new(plan.nodes),
        is_acting: false,
        armed: BTreeSet::new(),
        recorded: RecordedTestRun::new(),
        is_over: false,
    };
    driver.enqueue_event(stop, QueuedEvent::Input(Input::Stop));
    driver.deliver_input(Input::Begin);
    driver.run_to_completion();
    driver.recorded.over = driver.now;
    driver.recorded.counts = driver.run.orders();
    driver.recorded.invoked = driver.run.invoked().to_vec();
    driver.recorded
}

impl TestDriver<'_> {
    fn run_to_completion(&mut self) {
        let mut events_at_instant = 0;
        while !self.is_over {
            let before = self.now;
            // An event that is due at the same time as the run's phase deadline comes after
            // `PauseOver`.
            let next = self.queue.first_entry().filter(|due| due.key().0 < self.run.pause());
            self.now = self.now.max(next.as_ref().map_or(self.run.pause(), |due| due.key().0));
            let due = next.map_or(QueuedEvent::Input(Input::PauseOver), |due| due.remove());
            events_at_instant = if self.now == before { events_at_instant + 1 } else { 0 };
            assert!(
                self.now < MAX_RUN_TIME && events_at_instant < MAX_EVENTS_PER_INSTANT,
                "the run does not terminate: {:?}",
                self.run
            );
            match due {
                QueuedEvent::Input(input) => self.deliver_input(input),
                QueuedEvent::Answer(client, outcome) => self.complete_operation(client, outcome),
                QueuedEvent::Report(report) => {
                    self.run.on_directive_report(self.now, report);
                    self.execute_effects();
                }
            }
        }
    }

    fn enqueue_event(&mut self, at: u64, due: QueuedEvent) {
        self.queued += 1;
        self.queue.insert((at, self.queued), due);
    }

    fn reply_after_latency(&mut self, input: Input) {
        let at = self.now + self.behaviour.action_latency();
        self.enqueue_event(at, QueuedEvent::Input(input));
    }

    fn deliver_input(&mut self, input: Input) {
        if matches!(input, Input::Applied(_)) {
            self.is_acting = false;
        }
        self.run.step(self.now, input);
        if self.now >= self.behaviour.gives_up_at() {
            self.run.stop_waiting_for_recovery(self.now);
        }
        if self.run.take_history_query() {
            self.run.on_history_checked(self.now, false);
        }
        if self.run.take_late_write_query() {
            let is_missing = self.behaviour.stale_result(self.now).is_some();
            self.run.on_late_writes_checked(self.now, is_missing);
        }
        if let Some(finding) = self.run.take_missed_deadline() {
            self.recorded.missed_deadline = Some(finding.message);
        }
        if self.run.take_survivor_query().is_some() {
            self.run.on_survivors(self.now, self.behaviour.survivors(self.now));
        }
        self.execute_effects();
    }

    fn execute_effects(&mut self) {
        while let Some(request) = self.run.next_request() {
            self.execute_request(request);
        }
        while let Some(effect) = self.run.next_effect() {
            assert!(!self.is_over, "{effect:?} after the end");
            self.execute_effect(effect);
        }
    }

    /// Arms or releases a crash point. The admin action `for-N` takes N milliseconds times its node's
    /// number. Other admin actions and custom faults never finish.
    fn execute_request(&mut self, request: DirectiveRequest) {
        match request {
            DirectiveRequest::Arm { step, nodes, point } => {
                self.armed.insert(step);
                let at = self.now + self.behaviour.action_latency();
                let reach = self.behaviour.reach(&nodes, &point);
                let result = reach.clone().map(drop);
                self.enqueue_event(
                    at,
                    QueuedEvent::Report(DirectiveReport::Armed { step, result }),
                );
                if let Ok(Some((delay, node))) = reach {
                    let reached = DirectiveReport::Reached { step, node, stack: Vec::new() };
                    self.enqueue_event(at + delay, QueuedEvent::Report(reached));
                }
            }
            DirectiveRequest::Release { step: released, .. } => {
                self.armed.remove(&released);
                // A report that is about to arrive is already in flight.
                let in_flight = self.now + MS;
                self.queue.retain(|(at, _), event| match event {
                    QueuedEvent::Report(
                        DirectiveReport::Armed { step, .. } | DirectiveReport::Reached { step, .. },
                    ) => *step != released || *at <= in_flight,
                    _ => true,
                });
            }
            DirectiveRequest::Admin { fault, action, node } => {
                if let Some(time) = action.strip_prefix("for-") {
                    let at = self.now + time.parse::<u64>().unwrap() * u64::from(node.0) * MS;
                    let report = DirectiveReport::Administered { fault, result: Ok(action) };
                    self.enqueue_event(at, QueuedEvent::Report(report));
                }
            }
            DirectiveRequest::Custom { .. } | DirectiveRequest::InterruptStop { .. } => {}
        }
    }

    fn execute_effect(&mut self, effect: Effect) {
        match effect {
            Effect::Record(entry) => self.record(entry),
            Effect::Wake { at, alarm } => {
                assert!(at >= self.now || !matches!(alarm, Alarm::Order { .. }), "{alarm:?}");
                self.enqueue_event(at, QueuedEvent::Input(Input::Alarm(alarm)));
            }
            Effect::Invoke { client, operation } => self.invoke_operation(client, operation),
            Effect::Reader(node) => {
                let worker = Worker::reader(node, self.plan.workload);
                self.clients.push(FakeClient { worker, node, operation: None });
            }
            Effect::Ask(query) => self.respond_to_query(query),
            Effect::Apply { action, ends, .. } => self.apply_action(&action, &ends),
            Effect::Calm => {
                assert!(!std::mem::replace(&mut self.is_acting, true), "two actions overlap");
                self.reply_after_latency(Input::Applied(Applied::default()));
            }
            Effect::Order { request, node, task } => {
                self.recorded.orders.push((self.now, node, task));
                if let Some((latency, reply)) = self.behaviour.order(self.now, node, task) {
                    self.nodes.apply_task(task, reply);
                    self.enqueue_event(
                        self.now + latency,
                        QueuedEvent::Input(Input::Replied { request, reply }),
                    );
                }
            }
            Effect::Membership(Membership::Retired(node)) => {
                self.nodes.down.remove(&node);
            }
            Effect::Membership(_) => {}
            Effect::Say(what) => self.recorded.messages.push(what),
            Effect::Done(recovery) => {
                self.recorded.recovery = recovery;
                self.is_over = true;
            }
        }
    }

    fn record(&mut self, entry: Entry) {
        if &*entry.f == FINAL_READS {
            let busy = self.clients.iter().any(|client| client.operation.is_some());
            assert!(
                self.nodes.are_healed() && self.armed.is_empty() && !busy,
                "final reads start only after healing and draining"
            );
        }
        self.recorded.events.push(entry.event(self.recorded.events.len() as u64, self.now));
    }

    fn invoke_operation(&mut self, number: usize, operation: Operation) {
        let client = &mut self.clients[number];
        let completion = match self.behaviour.serves(client.node) {
            true => self.behaviour.perform(self.now, number, &operation),
            false => Completion::Failed(MS),
        };
        assert_eq!(client.operation, None, "client {number} has two operations");
        let entry = client.worker.begins(&operation, client.name());
        let (latency, outcome) = match completion {
            Completion::Done(latency) => (latency, Outcome::Ok(Value::Nil)),
            Completion::Failed(latency) => (latency, Outcome::Fail("refused".into())),
            Completion::Indeterminate(latency) => (latency, Outcome::Info("unsure".into())),
            Completion::Lost => {
                (self.plan.operation_timeout_ms * MS, client.timeout_outcome(&operation))
            }
        };
        client.operation = Some(operation);
        self.record(entry);
        self.enqueue_event(self.now + latency, QueuedEvent::Answer(number, outcome));
    }

    fn complete_operation(&mut self, number: usize, mut outcome: Outcome) {
        let client = &mut self.clients[number];
        let operation = client.operation.take().expect("the client has a pending operation");
        if let Outcome::Ok(value) = &mut outcome {
            let stale = self.behaviour.stale_result(self.now).filter(|_| operation.is_read());
            *value = stale.unwrap_or_else(|| self.nodes.perform(&operation));
        }
        let (mut answer, name) =
            (Answer { outcome, node: self.behaviour.responder(client.node) }, client.name());
        let entry = client.worker.ends(&operation, &mut answer, name);
        self.record(entry);
        self.deliver_input(Input::Ended { client: number, answer });
    }

    fn respond_to_query(&mut self, query: Query) {
        let answer = match query {
            Query::Watch | Query::Strike => {
                let took_effect = self.run.unobserved_link_faults().collect();
                Input::Leader { query, leader: self.behaviour.leader(self.now), took_effect }
            }
            Query::Members { order, age, .. } => {
                let members = self.nodes.members(self.behaviour.leader(self.now));
                Input::Members { order, age, members }
            }
            Query::Settled { .. } => Input::Settled(self.behaviour.settled(self.now)),
        };
        self.reply_after_latency(answer);
    }

    fn apply_action(&mut self, action: &Action, ends: &[u64]) {
        assert!(!std::mem::replace(&mut self.is_acting, true), "two actions overlap");
        self.recorded.done.push((self.now, action.to_string()));
        self.behaviour.on_action(self.now, action);
        let lost = match action {
            Action::Restart(nodes) => {
                nodes.iter().copied().filter(|node| self.behaviour.is_lost(*node)).collect()
            }
            _ => Vec::new(),
        };
        self.nodes.apply_action(action, &lost);
        let ended = |fault: &u64| Ended { fault: *fault, took_effect: true, ..Ended::default() };
        let ended = ends.iter().map(ended).collect();
        self.reply_after_latency(Input::Applied(Applied {
            took_effect: self.behaviour.takes_effect(),
            observed: String::new(),
            ended,
            lost,
        }));
    }
}

impl RecordedTestRun {
    fn new() -> Self {
        RecordedTestRun {
            events: Vec::new(),
            done: Vec::new(),
            orders: Vec::new(),
            messages: Vec::new(),
            counts: Vec::new(),
            invoked: Vec::new(),
            recovery: Recovery::default(),
            missed_deadline: None,
            over: 0,
        }
    }
}

impl FakeClient {
    fn new(plan: &Plan, number: u64, run: &Run) -> Self {
        let node = Node((number % u64::from(plan.nodes)) as u16 + 1);
        FakeClient {
            worker: Worker::new(number, run.clients(), plan.workload),
            node,
            operation: None,
        }
    }

    fn name(&self) -> Arc<str> {
        self.node.to_string().into()
    }

    /// Returns the outcome of `operation` after a timeout.
    fn timeout_outcome(&self, operation: &Operation) -> Outcome {
        let mut retry = RetryState::new(self.node, 1, operation.is_read());
        match retry.after(Attempt::Unsure("timeout".into()), Duration::ZERO) {
            Next::End(answer) => answer.outcome,
            next => unreachable!("{next:?} with no time left"),
        }
    }
}

impl FakeNodes {
    fn new(count: u16) -> Self {
        FakeNodes {
            members: Node::first(count).collect(),
            down: BTreeSet::new(),
            lost: BTreeSet::new(),
            links_are_broken: false,
            faulty_parts: BTreeSet::new(),
            values: BTreeMap::new(),
        }
    }

    fn are_healed(&self) -> bool {
        self.down.is_empty() && !self.links_are_broken && self.faulty_parts.is_empty()
    }

    fn apply_action(&mut self, action: &Action, lost: &[Node]) {
        match action {
            Action::Link(..) => self.links_are_broken = true,
            Action::Heal => self.links_are_broken = false,
            Action::Shutdown(_, nodes) => self.down.extend(nodes),
            Action::Restart(nodes) => self.down.retain(|node| !nodes.contains(node)),
            Action::Node(fault, _) => drop(self.faulty_parts.insert(fault.part())),
            Action::Cure(part) => drop(self.faulty_parts.remove(part)),
            _ => {}
        }
        self.lost.extend(lost);
    }

    fn apply_task(&mut self, task: Task, reply: Reply) {
        match task {
            _ if reply != Reply::Done => {}
            Task::Add(node) => drop(self.members.insert(node)),
            Task::Remove(node) | Task::Retire(node) => drop(self.members.remove(&node)),
            Task::Transfer(_) => {}
        }
    }

    /// Returns the membership view of each running node, and a placeholder for each node that
    /// cannot restart.
    fn members(&self, leader: Option<Leader>) -> Vec<Member> {
        let voters: Vec<Node> = self.members.iter().copied().collect();
        let (leads, term) = (leader.map(|it| it.node), leader.map_or(0, |it| it.term));
        let up = self.members.difference(&self.lost).filter(|node| !self.down.contains(node));
        let views = up.map(|node| Member {
            node: *node,
            leads: Some(leads == Some(*node)),
            term,
            voters: voters.clone(),
            learners: Vec::new(),
            damaged: false,
        });
        views.chain(self.lost.iter().map(|node| Member::damaged(*node))).collect()
    }

    fn perform(&mut self, operation: &Operation) -> Value {
        let Operation { key, value, .. } = operation;
        let new = operation.expected_and_new().map_or(value, |(_, new)| new);
        if operation.is_read() {
            return self.values.get(key).cloned().unwrap_or_default();
        }
        self.values.insert(key.clone(), new.clone());
        value.clone()
    }
}
