//! Which client performs what when, and what the history says of it.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::{EventType, Process, Value};
use rashomon_nemesis::Node;
use rustc_hash::FxHashSet;

use super::recorder::Entry;
use super::{Alarm, Effect, FINAL_READERS, Outbox, nanoseconds};
use crate::operation::{Answer, Operation, Outcome};
use crate::plan::Plan;
use crate::script::Script;
use crate::streams::{Stream, stream};
use crate::workload::{Generator, WorkloadName};

/// Hands out operations to clients.
#[derive(Debug)]
pub(super) struct Clients {
    source: Source,
    workload: WorkloadName,
    /// Number of nodes. Clients whose numbers are equal modulo this have the same home node.
    nodes: usize,
    /// What every client is doing, if anything.
    current: Vec<Option<Operation>>,
    busy: usize,
    ended: u64,
    /// The keys that were used.
    keys: FxHashSet<Value>,
}

/// Where operations come from.
#[derive(Debug)]
enum Source {
    /// They were drawn up before the run: each has its time and its client.
    Script { script: Script, due: usize, begun: Vec<usize> },
    /// Every free client performs what the workload has next, at a rate.
    Generator(Box<Paced>),
}

/// The operations of a workload, at a rate.
#[derive(Debug)]
struct Paced {
    generator: Box<dyn Generator>,
    rng: ChaCha8Rng,
    /// Mean time between two operations.
    interval: Duration,
    /// When the next operation is due.
    due: Duration,
    /// Whether it is overdue, because every client is busy.
    overdue: bool,
    /// The clients that have nothing to do, in the order in which they became free.
    free: VecDeque<usize>,
}

impl Clients {
    pub(super) fn new(plan: &Plan) -> Self {
        let (source, count) = match &plan.operations {
            Some(script) => {
                let count = script.clients().max(plan.concurrency);
                (Source::Script { script: script.clone(), due: 0, begun: Vec::new() }, count)
            }
            None => (Source::Generator(Box::new(Paced::new(plan))), plan.concurrency),
        };
        Clients {
            source,
            workload: plan.workload,
            nodes: usize::from(plan.nodes.max(1)),
            current: vec![None; usize::from(count)],
            busy: 0,
            ended: 0,
            keys: FxHashSet::default(),
        }
    }

    /// Replaces the workload's generator. A script is kept.
    pub(super) fn set_generator(&mut self, generator: Box<dyn Generator>) {
        if let Source::Generator(paced) = &mut self.source {
            paced.generator = generator;
        }
    }

    /// A copy that goes on with the script of another plan.
    pub(super) fn replanned(&self, plan: &Plan) -> Option<Self> {
        let Source::Script { due, begun, .. } = &self.source else { return None };
        let source =
            Source::Script { script: plan.operations.clone()?, due: *due, begun: begun.clone() };
        Some(Clients { source, current: self.current.clone(), keys: self.keys.clone(), ..*self })
    }

    /// How many operations have ended.
    pub(super) fn count(&self) -> u64 {
        self.ended
    }

    pub(super) fn len(&self) -> u64 {
        self.current.len() as u64
    }

    pub(super) fn busy(&self) -> usize {
        self.busy
    }

    pub(super) fn begun(&self) -> &[usize] {
        match &self.source {
            Source::Script { begun, .. } => begun,
            Source::Generator(_) => &[],
        }
    }

    /// Reads of every key that was used, in the order of the keys.
    pub(super) fn reads(&self) -> Vec<Operation> {
        let mut keys: Vec<Value> = self.keys.iter().cloned().collect();
        keys.sort_unstable();
        self.workload.final_reads(&keys)
    }

    /// Waits for the next operation, if there is one.
    pub(super) fn plan_next(&mut self, out: &mut Outbox) {
        let at = match &mut self.source {
            Source::Script { script, due, .. } => {
                script.operations().get(*due).map(|planned| nanoseconds(planned.at))
            }
            Source::Generator(paced) => {
                Some(nanoseconds(paced.slot(Duration::from_nanos(out.now))))
            }
        };
        if let Some(at) = at {
            out.wake(at, Alarm::Operation);
        }
    }

    /// The next operation is due.
    pub(super) fn due(&mut self, out: &mut Outbox) {
        let (client, operation) = match &mut self.source {
            Source::Script { script, due, begun } => {
                let planned = &script.operations()[*due];
                let own = usize::from(planned.client);
                *due += 1;
                // The lowest numbers first: few clients do most of the work, so their sessions are long.
                let pool =
                    (own % self.nodes..script.pool().map_or(0, usize::from)).step_by(self.nodes);
                let mut candidates = std::iter::once(own).chain(pool);
                let Some(client) = candidates.find(|client| self.current[*client].is_none()) else {
                    out.detail(|| format!("left out, the client is busy: {planned}"));
                    return self.plan_next(out);
                };
                begun.push(*due - 1);
                (client, planned.operation.clone())
            }
            Source::Generator(paced) => {
                let Some(client) = paced.free.pop_front() else {
                    paced.overdue = true;
                    return;
                };
                match paced.generator.next_for(client, &mut paced.rng) {
                    Ok(Some(operation)) => (client, operation),
                    Ok(None) => {
                        paced.free.push_back(client);
                        return self.plan_next(out);
                    }
                    Err(why) => {
                        out.failure = Some(why);
                        return;
                    }
                }
            }
        };
        self.begin(client, operation, out);
        self.plan_next(out);
    }

    /// Lets a client begin an operation.
    pub(super) fn begin(&mut self, client: usize, operation: Operation, out: &mut Outbox) {
        if !operation.key.as_ref().is_some_and(|key| self.keys.contains(key)) {
            self.keys.extend(operation.keys());
        }
        self.busy += 1;
        self.current[client] = Some(operation.clone());
        out.push(Effect::Invoke { client, operation });
    }

    /// One more client, for the last reads.
    pub(super) fn add_reader(&mut self, node: Node, out: &mut Outbox) -> usize {
        self.current.push(None);
        out.push(Effect::Reader(node));
        self.current.len() - 1
    }

    /// A client's operation has ended; says how many have by now.
    pub(super) fn ended(&mut self, client: usize, answer: &Answer, out: &mut Outbox) -> u64 {
        let Some(operation) = self.current[client].take() else { return self.ended };
        self.busy -= 1;
        self.ended += 1;
        if let Source::Generator(paced) = &mut self.source {
            paced.generator.observe_for(client, &operation, &answer.outcome);
            if let Some(next) = paced.generator.follow_up(&operation, &answer.outcome) {
                self.begin(client, next, out);
                return self.ended;
            }
            paced.free.push_back(client);
            if std::mem::take(&mut paced.overdue) {
                out.wake(out.now, Alarm::Operation);
            }
        }
        self.ended
    }
}

impl Paced {
    fn new(plan: &Plan) -> Self {
        Paced {
            generator: plan.workload.new_generator(),
            rng: stream(plan.seed, Stream::Workload),
            interval: Duration::from_secs_f64(1.0 / plan.rate),
            due: Duration::ZERO,
            overdue: false,
            free: (0..usize::from(plan.concurrency)).collect(),
        }
    }

    /// The next operation's time. Gaps vary between nothing and twice their mean, so that clients meet
    /// in ever new ways. A backlog is not made up for: a burst after a stall would hide what the stall
    /// cost.
    fn slot(&mut self, now: Duration) -> Duration {
        let due = self.due.max(now);
        self.due = due + self.interval.mul_f64(self.rng.random_range(0.0..2.0));
        due
    }
}

/// The process that a client is at the moment, and what it writes into the history.
///
/// A process ends with an operation of unknown outcome, and its client goes on as another: the meaning
/// of *info* is Jepsen's.
#[derive(Clone, Debug)]
pub struct Worker {
    process: u64,
    /// How far apart the processes of one client are numbered.
    stride: u64,
    /// What a read says of a key that nobody has written.
    initial: Value,
}

impl Worker {
    /// The worker of a client, by its number among so many.
    pub fn new(number: u64, clients: u64, workload: WorkloadName) -> Self {
        Worker { process: number, stride: clients, initial: (workload.initial)() }
    }

    /// The worker of the client that reads at this node in the end.
    pub fn reader(node: Node, workload: WorkloadName) -> Self {
        let number = FINAL_READERS + u64::from(node.0) - 1;
        Worker::new(number, u64::from(u16::MAX), workload)
    }

    /// The process that it is at the moment.
    pub fn process(&self) -> u64 {
        self.process
    }

    /// What is recorded when an operation begins.
    pub fn begins(&self, operation: &Operation, node: Arc<str>) -> Entry {
        self.entry(EventType::Invoke, operation, operation.value.clone(), node, None)
    }

    /// What is recorded when it has ended. Says what its client is to be told: a read of a key that is
    /// not there says what its first value is.
    pub fn ends(&mut self, operation: &Operation, answer: &mut Answer, node: Arc<str>) -> Entry {
        let argument = || operation.value.clone();
        let (kind, value, error) = match &mut answer.outcome {
            Outcome::Ok(value) => {
                if value.is_nil() && operation.is_read() {
                    *value = self.initial.clone();
                }
                (EventType::Ok, value.clone(), None)
            }
            Outcome::Fail(why) => (EventType::Fail, argument(), Some(Value::text(why))),
            Outcome::Info(why) => (EventType::Info, argument(), Some(Value::text(why))),
        };
        let entry = self.entry(kind, operation, value, node, error);
        if kind == EventType::Info {
            self.process += self.stride;
        }
        entry
    }

    fn entry(
        &self,
        kind: EventType,
        operation: &Operation,
        value: Value,
        node: Arc<str>,
        error: Option<Value>,
    ) -> Entry {
        Entry {
            process: Process::Client(self.process),
            kind,
            f: operation.f.clone(),
            key: operation.key.clone(),
            value,
            node: Some(node),
            error,
        }
    }
}
