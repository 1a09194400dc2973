//! Assigns operations to clients, and builds their history entries.

use std::collections::VecDeque;
use std::iter::Peekable;
use std::sync::Arc;
use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;
use rashomon_checker::internal::history::event::{EventType, Process};
use rashomon_checker::internal::history::mismatch;
use rashomon_nemesis::Node;
use rustc_hash::FxHashSet;

use super::effects::{Alarm, Effect};
use super::machine::EffectQueue;
use crate::events::final_readers::FINAL_READERS;
use crate::operation::entry::Entry;
use crate::operation::entry::nanoseconds;
use crate::operation::{Answer, Operation, Outcome};
use crate::plan::Plan;
use crate::streams::{Stream, stream};
use crate::system::client_state::SessionId;
use crate::system::missing_operation::MissingOperation;
use crate::workload::Generator;
use crate::workload::arrivals::{Arrivals, Planned};
use crate::workload::name::WorkloadName;
use crate::workload::script::Script;

/// Hands out operations to clients.
#[derive(Debug)]
pub(super) struct Clients {
    source: OperationSource,
    pub(super) workload: WorkloadName,
    /// Number of nodes. Client `i` connects to node `i % nodes` by default.
    nodes: usize,
    /// Each client's pending operation, if any.
    current: Vec<Option<Operation>>,
    /// The time at which each client invoked its latest operation.
    invoked_at: Vec<u64>,
    busy: usize,
    ended: u64,
    /// The keys used so far, or only those that certainly exist, if the store cannot read the others.
    keys: FxHashSet<Value>,
    /// The operations that the store lacks, which are replaced before they are invoked.
    pub(super) missing_operations: Vec<MissingOperation>,
}

/// What a schedule needs to know about an operation that completes.
#[derive(Debug)]
pub(super) struct Completion {
    pub(super) invoked_at: u64,
    pub(super) is_write: bool,
}

/// The source of a run's operations.
#[derive(Debug)]
enum OperationSource {
    /// A fixed script, in which each operation has a time and a client.
    Script { script: Script, due: usize, invoked: Vec<usize> },
    /// A script that generates its operations, and the size of its pool.
    Steady { arrivals: Box<Peekable<Arrivals>>, pool: Option<u16> },
    /// A generator, whose operations go to idle clients at the plan's rate.
    Generator(Box<PacedGenerator>),
    /// The user's commands, which the live driver runs. There are no clients.
    Commands,
}

/// A rate-limited workload generator.
#[derive(Debug)]
struct PacedGenerator {
    generator: Box<dyn Generator>,
    rng: ChaCha8Rng,
    /// Mean time between two operations.
    interval: Duration,
    /// Time at which the next operation is due.
    due: Duration,
    /// Whether an operation is overdue because all clients are busy.
    overdue: bool,
    /// The idle clients, in the order in which they became idle.
    free: VecDeque<usize>,
}

/// Returns the client that performs `planned`, given each client's `current` operation.
///
/// If the planned client is busy, that is the lowest-numbered idle client of the same node in the
/// `pool`. A few clients then do most of the work, and have long sessions.
fn idle_client(
    planned: &Planned,
    pool: Option<u16>,
    current: &[Option<Operation>],
    nodes: usize,
    out: &mut EffectQueue,
) -> Option<usize> {
    let own = usize::from(planned.client);
    let others = (own % nodes..pool.map_or(0, usize::from)).step_by(nodes);
    let client = std::iter::once(own).chain(others).find(|client| current[*client].is_none());
    if client.is_none() {
        out.print_detail(|| format!("operation skipped because its client is busy: {planned}"));
    }
    client
}

impl Clients {
    pub(super) fn new(plan: &Plan) -> Self {
        let (source, count) = match &plan.operations {
            _ if plan.workload.commands().is_some() => (OperationSource::Commands, 0),
            Some(script) => {
                let source = match script.steady_load() {
                    Some(load) => {
                        let arrivals = Box::new(load.arrivals().peekable());
                        OperationSource::Steady { arrivals, pool: script.pool() }
                    }
                    None => OperationSource::Script {
                        script: script.clone(),
                        due: 0,
                        invoked: Vec::new(),
                    },
                };
                (source, script.clients().max(plan.concurrency))
            }
            None => {
                (OperationSource::Generator(Box::new(PacedGenerator::new(plan))), plan.concurrency)
            }
        };
        Clients {
            // The commands count as one busy client until all of them have ended.
            busy: usize::from(matches!(source, OperationSource::Commands)),
            source,
            workload: plan.workload,
            nodes: usize::from(plan.nodes.max(1)),
            current: vec![None; usize::from(count)],
            invoked_at: Vec::new(),
            ended: 0,
            keys: FxHashSet::default(),
            missing_operations: Vec::new(),
        }
    }

    /// Replaces the workload's generator. Does nothing if the operations come from a fixed script.
    pub(super) fn set_generator(&mut self, generator: Box<dyn Generator>) {
        if let OperationSource::Generator(paced) = &mut self.source {
            paced.generator = generator;
        }
    }

    /// Returns a copy that takes its remaining operations from the script in `plan`. Returns `None`
    /// unless both the current and the new operations come from a script.
    pub(super) fn with_new_plan(&self, plan: &Plan) -> Option<Self> {
        let OperationSource::Script { due, invoked, .. } = &self.source else { return None };
        let source = OperationSource::Script {
            script: plan.operations.clone()?,
            due: *due,
            invoked: invoked.clone(),
        };
        Some(Clients {
            source,
            current: self.current.clone(),
            invoked_at: self.invoked_at.clone(),
            keys: self.keys.clone(),
            missing_operations: self.missing_operations.clone(),
            ..*self
        })
    }

    /// Returns the number of completed operations.
    pub(super) fn completed_count(&self) -> u64 {
        self.ended
    }

    pub(super) fn are_commands(&self) -> bool {
        matches!(self.source, OperationSource::Commands)
    }

    /// Counts a command as a completed operation, and returns the total.
    pub(super) fn on_command_completed(&mut self) -> u64 {
        self.ended += 1;
        self.ended
    }

    pub(super) fn on_commands_drained(&mut self) {
        self.busy = 0;
    }

    pub(super) fn len(&self) -> u64 {
        self.current.len() as u64
    }

    pub(super) fn busy_count(&self) -> usize {
        self.busy
    }

    pub(super) fn invoked(&self) -> &[usize] {
        match &self.source {
            OperationSource::Script { invoked, .. } => invoked,
            _ => &[],
        }
    }

    /// Returns reads of all keys used so far, sorted by key.
    pub(super) fn final_reads(&self) -> Vec<Operation> {
        let mut keys: Vec<Value> = self.keys.iter().cloned().collect();
        keys.sort_unstable();
        self.workload.final_reads(&keys)
    }

    /// Sets a timer for the next operation, if there is one.
    pub(super) fn schedule_next_operation(&mut self, out: &mut EffectQueue) {
        let at = match &mut self.source {
            OperationSource::Script { script, due, .. } => {
                script.operations().get(*due).map(|planned| nanoseconds(planned.at))
            }
            OperationSource::Steady { arrivals, .. } => {
                arrivals.peek().map(|planned| nanoseconds(planned.at))
            }
            OperationSource::Generator(paced) => {
                Some(nanoseconds(paced.next_operation_time(Duration::from_nanos(out.now))))
            }
            OperationSource::Commands => None,
        };
        if let Some(at) = at {
            out.set_timer(at, Alarm::Operation);
        }
    }

    /// Starts the operation that is due, and schedules the next one.
    pub(super) fn on_operation_due(&mut self, out: &mut EffectQueue) {
        let (client, operation) = match &mut self.source {
            OperationSource::Commands => return,
            OperationSource::Script { script, due, invoked } => {
                let planned = &script.operations()[*due];
                *due += 1;
                let client = idle_client(planned, script.pool(), &self.current, self.nodes, out);
                let Some(client) = client else { return self.schedule_next_operation(out) };
                invoked.push(*due - 1);
                (client, planned.operation.clone())
            }
            OperationSource::Steady { arrivals, pool } => {
                let Some(planned) = arrivals.next() else { return };
                let client = idle_client(&planned, *pool, &self.current, self.nodes, out);
                let Some(client) = client else { return self.schedule_next_operation(out) };
                (client, planned.operation)
            }
            OperationSource::Generator(paced) => {
                let Some(client) = paced.free.pop_front() else {
                    paced.overdue = true;
                    return;
                };
                match paced.generator.next_for(client, &mut paced.rng) {
                    Ok(Some(operation)) => (client, operation),
                    Ok(None) => {
                        paced.free.push_back(client);
                        return self.schedule_next_operation(out);
                    }
                    Err(why) => {
                        out.failure = Some(why);
                        return;
                    }
                }
            }
        };
        self.invoke_operation(client, operation, out);
        self.schedule_next_operation(out);
    }

    /// Invokes `operation` on `client`.
    pub(super) fn invoke_operation(
        &mut self,
        client: usize,
        mut operation: Operation,
        out: &mut EffectQueue,
    ) {
        self.missing_operations.iter().for_each(|missing| missing.substitute(&mut operation));
        let is_known = operation.key.as_ref().is_some_and(|key| self.keys.contains(key));
        if !is_known && self.reads_absent_keys() {
            self.keys.extend(operation.keys());
        }
        self.busy += 1;
        self.current[client] = Some(operation.clone());
        self.invoked_at.resize(self.current.len(), 0);
        self.invoked_at[client] = out.now;
        out.push(Effect::Invoke { client, operation });
    }

    fn reads_absent_keys(&self) -> bool {
        !self
            .missing_operations
            .iter()
            .any(|missing| matches!(missing, MissingOperation::AbsentRead(_)))
    }

    pub(super) fn pending(&self, client: usize) -> Option<&Operation> {
        self.current[client].as_ref()
    }

    /// Returns the number of keys used so far.
    pub(super) fn key_count(&self) -> usize {
        self.keys.len()
    }

    /// Describes the pending operation of `client`.
    pub(super) fn completion(&self, client: usize) -> Completion {
        Completion {
            invoked_at: self.invoked_at.get(client).copied().unwrap_or(0),
            is_write: self.current[client].as_ref().is_some_and(|it| !self.workload.is_read(it)),
        }
    }

    /// Adds a client for the final reads or for unrecorded operations at `node`, and returns its index.
    pub(super) fn add_final_read_client(&mut self, node: Node, out: &mut EffectQueue) -> usize {
        self.current.push(None);
        out.push(Effect::Reader(node));
        self.current.len() - 1
    }

    /// Handles the completion of a client's operation. Returns the total number of completed
    /// operations.
    pub(super) fn on_operation_completed(
        &mut self,
        client: usize,
        answer: &Answer,
        out: &mut EffectQueue,
    ) -> u64 {
        let Some(operation) = self.current[client].take() else { return self.ended };
        self.busy -= 1;
        self.ended += 1;
        if !self.reads_absent_keys() && matches!(answer.outcome, Outcome::Ok(_)) {
            self.keys.extend(operation.keys());
        }
        if let OperationSource::Generator(paced) = &mut self.source {
            paced.generator.observe_for(client, &operation, &answer.outcome);
            if let Some(next) = paced.generator.follow_up(&operation, &answer.outcome) {
                self.invoke_operation(client, next, out);
                return self.ended;
            }
            paced.free.push_back(client);
            if std::mem::take(&mut paced.overdue) {
                out.set_timer(out.now, Alarm::Operation);
            }
        }
        self.ended
    }
}

impl PacedGenerator {
    fn new(plan: &Plan) -> Self {
        PacedGenerator {
            generator: plan.workload.new_generator(),
            rng: stream(plan.seed, Stream::Workload),
            interval: Duration::from_secs_f64(1.0 / plan.rate),
            due: Duration::ZERO,
            overdue: false,
            free: (0..usize::from(plan.concurrency)).collect(),
        }
    }

    /// Returns the time of the next operation. Gaps are uniform between zero and twice the mean, to
    /// vary how clients overlap. Operations missed during a stall are not sent later, because a
    /// burst after the stall would hide its cost.
    fn next_operation_time(&mut self, now: Duration) -> Duration {
        let due = self.due.max(now);
        self.due = due + self.interval.mul_f64(self.rng.random_range(0.0..2.0));
        due
    }
}

/// The lowest process ID of the unrecorded clients. It is above the first ID of each final reader.
const FIRST_PROBE_PROCESS: u64 = FINAL_READERS + 10_000;

/// Number of sessions that a client can return to under their earlier process IDs.
const MAX_SUSPENDED_SESSIONS: usize = 64;

/// Tracks a client's current process ID and builds its history entries.
///
/// As in Jepsen, a process ends with an indeterminate (`info`) operation, and its client continues
/// under a new process ID. Each of a client's sessions is also a separate process.
#[derive(Clone, Debug)]
pub struct Worker {
    process: u64,
    /// The client's first process ID.
    number: u64,
    /// The client's highest process ID so far.
    highest: u64,
    /// The session of `process`, once the client has named one.
    session: Option<SessionId>,
    /// The client's other sessions with their processes, least recently used first.
    suspended: VecDeque<(SessionId, u64)>,
    /// Difference between successive process IDs of one client.
    stride: u64,
    /// The value that a read returns for a key that was never written.
    initial: Value,
}

impl Worker {
    /// Creates the process ID tracker for client `number` out of `clients`.
    pub fn new(number: u64, clients: u64, workload: WorkloadName) -> Self {
        Worker {
            process: number,
            number,
            highest: number,
            session: None,
            suspended: VecDeque::new(),
            stride: clients,
            initial: (workload.initial)(),
        }
    }

    /// Creates the process ID tracker for the client that performs the final reads at `node`.
    pub fn reader(node: Node, workload: WorkloadName) -> Self {
        let number = FINAL_READERS + u64::from(node.0) - 1;
        Worker::new(number, u64::from(u16::MAX), workload)
    }

    /// Returns a number that all process IDs of one final reader share.
    pub fn reader_of(process: u64) -> u64 {
        process % u64::from(u16::MAX)
    }

    /// Creates the process ID tracker for the unrecorded client with this `index`. Stores treat it like a
    /// final reader, which stays at its node.
    pub(super) fn probe(index: usize, workload: WorkloadName) -> Self {
        Worker::new(FIRST_PROBE_PROCESS + index as u64, u64::from(u16::MAX), workload)
    }

    /// Returns the current process ID.
    pub fn process(&self) -> u64 {
        self.process
    }

    /// Returns the client's first process ID, which identifies the client.
    pub(crate) fn number(&self) -> u64 {
        self.number
    }

    /// Returns whether the ID `process` belongs to this client.
    pub(crate) fn owns(&self, process: u64) -> bool {
        (process < FINAL_READERS) == (self.number < FINAL_READERS)
            && process % self.stride == self.number % self.stride
    }

    /// Marks the ID `process`, which belongs to this client, as used.
    pub(crate) fn reserve(&mut self, process: u64) {
        self.highest = self.highest.max(process);
    }

    /// Returns a process ID that this client has not used yet.
    pub(crate) fn unused_process(&mut self) -> u64 {
        self.highest += self.stride;
        self.highest
    }

    /// Switches to the process of `session`, which is a new process if the session is new.
    pub(crate) fn enter_session(&mut self, session: SessionId) {
        let Some(left) = self.session.replace(session).filter(|it| *it != session) else { return };
        self.suspended.push_back((left, self.process));
        let known = self.suspended.iter().position(|(it, _)| *it == session);
        self.process = match known.and_then(|index| self.suspended.remove(index)) {
            Some((_, process)) => process,
            None => self.unused_process(),
        };
        if self.suspended.len() > MAX_SUSPENDED_SESSIONS {
            self.suspended.pop_front();
        }
    }

    /// Returns the history entry for invoking `operation`.
    pub fn begins(&self, operation: &Operation, node: Arc<str>) -> Entry {
        self.history_entry(EventType::Invoke, operation, operation.value.clone(), node, None)
    }

    /// Returns the history entry for completing `operation`. If a read found no value, `answer` is
    /// updated to hold the workload's initial value.
    pub fn ends(&mut self, operation: &Operation, answer: &mut Answer, node: Arc<str>) -> Entry {
        let argument = || operation.value.clone();
        let (kind, value, error) = match &mut answer.outcome {
            Outcome::Ok(value) => {
                if value.is_nil() && operation.is_read() {
                    *value = self.initial.clone();
                }
                (EventType::Ok, value.clone(), None)
            }
            Outcome::Mismatch { found } => {
                let code = found.as_ref().map(|found| mismatch::error_code(Some(found)));
                (EventType::Ok, Value::Bool(false), code.map(Value::text))
            }
            Outcome::Fail(why) => (EventType::Fail, argument(), Some(Value::text(why))),
            Outcome::Info(why) => (EventType::Info, argument(), Some(Value::text(why))),
        };
        let entry = self.history_entry(kind, operation, value, node, error);
        if kind == EventType::Info {
            self.process = self.unused_process();
        }
        entry
    }

    fn history_entry(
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

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use rand::SeedableRng;
    use rashomon_nemesis::Node;

    use super::*;
    use crate::workload::name::WorkloadName;

    #[test]
    fn a_process_has_one_session_and_ends_with_an_indeterminate_operation() {
        let (mut rng, read) = (ChaCha8Rng::seed_from_u64(1), "read x".parse().unwrap());
        let mut worker = Worker::new(2, 5, WorkloadName::default());
        let (mut numbers, mut open, mut seen) = ([0; 3], BTreeMap::new(), Vec::new());
        for _ in 0..2_000 {
            let node = rng.random_range(0..3);
            numbers[node] += u64::from(rng.random_ratio(1, 10));
            worker
                .enter_session(SessionId { node: Some(Node(node as u16)), number: numbers[node] });
            let process = worker.process();
            match open.insert((node, numbers[node]), process) {
                Some(earlier) => assert_eq!(process, earlier),
                None => assert!(worker.owns(process) && !seen.contains(&process), "{process}"),
            }
            seen.push(process);
            let mut answer = Answer { outcome: Outcome::Fail("timeout".into()), node: Node(1) };
            if rng.random_ratio(1, 10) {
                answer.outcome = Outcome::Info("timeout".into());
                open.remove(&(node, numbers[node]));
            }
            worker.ends(&read, &mut answer, "n1".into());
        }
    }
}
