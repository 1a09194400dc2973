//! The probe, which measures how long a write takes to appear at every node.
//!
//! It writes a value to a new key, and reads that key at each node until the value appears. That gives
//! the t-visibility of PBS (Bailis et al. 2012). It has its own clients and keys, so that its results do
//! not depend on the workload's. Neither the rest of the run nor a live history sees its operations.
//!
//! The oldest write that a node lacks determines both the worst lag and the time to agree, so that one
//! is read most often. The others share a fixed rate of reads, which limits the load on the store.

pub mod log;

use std::ops::Range;
use std::time::Duration;

use rashomon_checker::history::Value;
use rashomon_nemesis::Node;

use super::clients::Worker;
use super::effects::Effect;
use super::machine::{EffectQueue, Run};
use super::recovery::RunPhase;
use crate::operation::entry::nanoseconds;
use crate::operation::{Answer, Operation, Outcome};
use crate::plan::Plan;
use crate::plan::models::is_maelstrom;
use crate::results::recovery::Recovery;
use crate::workload::ONE_OBJECT;
use log::{FaultPeriod, ProbeLog, ProbedWrite, RESOLUTION_NS, Sighting};

const MILLISECOND: u64 = 1_000_000;
/// The time between two writes. It is not round, so that they meet all phases of a periodic sync.
const WRITE_INTERVAL: u64 = 230 * MILLISECOND;
/// The time between two reads of a write doubles from the first of these to the second.
const FIRST_READ_INTERVAL: u64 = 2 * MILLISECOND;
const READ_INTERVAL: u64 = RESOLUTION_NS / 2;
/// The mean time between the reads of all but the oldest of the writes that a node lacks.
const BACKLOG_READ_INTERVAL: u64 = 25 * MILLISECOND;
/// The number of writes that a node may lack before periodic writes pause. From a fault until the
/// nodes agree again, few are needed, and reading many would delay the end of that measurement.
const MAX_BACKLOG: usize = 128;
const MAX_BACKLOG_IN_FAULTS: usize = 16;
/// The number of the first key and value, which no workload reaches.
const FIRST_NUMBER: i64 = 900_000_000;
/// The probe may prolong a run by one part in this many.
const PROLONGATION_DIVISOR: u64 = 4;

/// The state of the probe. Times are in nanoseconds since the start of the run.
#[derive(Debug)]
pub(super) struct Probe {
    /// The function with which the workload stores a value.
    function: &'static str,
    nodes: Vec<ProbedNode>,
    /// The indices of the clients of `nodes`.
    clients: Range<usize>,
    log: ProbeLog,
    /// The number of writes that have been invoked.
    invoked: i64,
    next_write: u64,
    /// The time at which the probe has something to do, unless an operation completes before.
    wake: u64,
    /// The rest of the run's result, which waits for the probe.
    end: Option<End>,
    is_stopped: bool,
}

#[derive(Debug)]
struct End {
    recovery: Recovery,
    deadline: u64,
}

#[derive(Debug)]
struct ProbedNode {
    node: Node,
    writer: ProbeClient,
    /// The least recently used comes first. Both read at once only if one has hung since a fault.
    readers: [ProbeClient; 2],
    /// The writes that have not appeared here, the oldest first.
    backlog: Vec<Awaited>,
}

#[derive(Debug)]
struct ProbeClient {
    index: usize,
    request: Option<Request>,
}

#[derive(Clone, Copy, Debug)]
struct Request {
    /// The number of the key and the value.
    number: i64,
    invoked: u64,
}

#[derive(Debug)]
struct Awaited {
    number: i64,
    /// The index of the write in the log.
    write: usize,
    acknowledged: u64,
    last_read: Option<u64>,
}

impl ProbeClient {
    fn invoke(&mut self, function: &str, number: i64, value: Value, out: &mut EffectQueue) {
        self.request = Some(Request { number, invoked: out.now });
        let operation = Operation::new(function, Value::text(format!("x{number}")), value);
        out.push(Effect::Invoke { client: self.index, operation });
    }
}

impl ProbedNode {
    /// Returns the time at which the write at `position` in the backlog is to be read.
    fn due(&self, position: usize) -> u64 {
        let Awaited { acknowledged, last_read, .. } = self.backlog[position];
        let Some(last_read) = last_read else { return acknowledged };
        let age = last_read - acknowledged;
        let interval = if position == 0 || age < READ_INTERVAL {
            age.clamp(FIRST_READ_INTERVAL, READ_INTERVAL)
        } else {
            BACKLOG_READ_INTERVAL * self.backlog.len() as u64
        };
        last_read + interval
    }

    /// Starts a read if one is due. Returns the time of the next, unless it waits for a response.
    fn read(&mut self, last_heal: u64, out: &mut EffectQueue) -> Option<u64> {
        let mut requests = self.readers.iter().filter_map(|reader| reader.request);
        if requests.any(|request| request.invoked >= last_heal) {
            return None;
        }
        let reader = self.readers.iter().position(|reader| reader.request.is_none())?;
        let earliest = (0..self.backlog.len()).min_by_key(|position| self.due(*position))?;
        // The oldest write comes first, but not twice in a row, or slow reads would reach no other.
        let latest = self.backlog.iter().filter_map(|awaited| awaited.last_read).max();
        let has_priority = self.due(0) <= out.now && self.backlog[0].last_read != latest;
        let position = if has_priority { 0 } else { earliest };
        if self.due(position) > out.now {
            return Some(self.due(position));
        }
        let awaited = &mut self.backlog[position];
        awaited.last_read = Some(out.now);
        self.readers[reader].invoke("read", awaited.number, Value::Nil, out);
        self.readers.swap(reader, 1);
        None
    }
}

/// Returns the function that stores a value under a key which the workload of `plan` never reads, if it has
/// registers or sets.
fn write_function(plan: &Plan) -> Option<&'static str> {
    let workload = plan.workload;
    match workload.model {
        _ if workload.custom().is_some() || !workload.functions.contains(&"read") => None,
        // Further requests would distort Maelstrom's counts of messages.
        _ if workload.functions.contains(&ONE_OBJECT) || is_maelstrom(&plan.store) => None,
        "cas-register" | "register" => Some("write"),
        "grow-only-set" => Some("add"),
        _ => None,
    }
}

/// Returns the number of clients that a probe has at each node, if `plan` has the steady load of a
/// comparison, and otherwise 0. Their programs must start before the run, or they would slow it down.
pub fn probe_clients_per_node(plan: &Plan) -> usize {
    /// A writer and two readers.
    const CLIENTS: usize = 3;
    let is_steady = plan.operations.as_ref().is_some_and(|script| script.steady_load().is_some());
    if is_steady && write_function(plan).is_some() { CLIENTS } else { 0 }
}

impl Probe {
    /// Returns a probe that starts with the workload of `plan`, if that has registers or sets.
    fn new(plan: &Plan) -> Option<Self> {
        let function = write_function(plan)?;
        let first = plan.operations.as_ref().and_then(|script| script.iter().next());
        let start = nanoseconds(first.map_or(Duration::ZERO, |planned| planned.at));
        Some(Probe {
            function,
            nodes: Vec::new(),
            clients: 0..0,
            log: ProbeLog::default(),
            invoked: 0,
            next_write: start,
            wake: start,
            end: None,
            is_stopped: false,
        })
    }

    pub(super) fn wake(&self) -> u64 {
        self.wake
    }

    /// Keeps the probe from prolonging the run.
    pub(super) fn stop(&mut self) {
        self.is_stopped = true;
        self.wake = 0;
    }

    fn is_faulty(&self) -> bool {
        self.log.faults.last().is_some_and(|period| period.healed_ns.is_none())
    }

    fn last_heal(&self) -> Option<u64> {
        self.log.faults.iter().rev().find_map(|period| period.healed_ns)
    }

    /// Starts a write at the node with this index, unless one is in progress there.
    fn write(&mut self, node: usize, out: &mut EffectQueue) {
        let writer = &mut self.nodes[node].writer;
        if writer.request.is_none() {
            let number = FIRST_NUMBER + self.invoked;
            self.invoked += 1;
            writer.invoke(self.function, number, number.into(), out);
        }
    }

    /// Writes at the next node in turn, unless some node lacks too many writes.
    fn write_periodically(&mut self, out: &mut EffectQueue) {
        let mut oldest = self.nodes.iter().filter_map(|node| node.backlog.first());
        let predates_heal =
            |awaited: &Awaited| Some(self.log.writes[awaited.write].invoked_ns) <= self.last_heal();
        let is_disturbed = self.is_faulty() || oldest.any(predates_heal);
        let has_room = |node: &ProbedNode| match is_disturbed {
            true => node.backlog.len() < MAX_BACKLOG_IN_FAULTS,
            // A write that waits for its first read may appear unnoticed.
            false => {
                node.backlog.len() < MAX_BACKLOG
                    && node.backlog.last().is_none_or(|newest| newest.last_read.is_some())
            }
        };
        if self.nodes.iter().all(has_room) {
            self.write((out.now / WRITE_INTERVAL) as usize % self.nodes.len(), out);
        }
        self.next_write = out.now + WRITE_INTERVAL;
    }

    /// Records the beginning or the end of faults. The writes at these moments take longest to appear.
    fn on_faults_changed(&mut self, out: &mut EffectQueue) {
        match self.log.faults.last_mut() {
            Some(FaultPeriod { healed_ns: healed @ None, .. }) => *healed = Some(out.now),
            _ => self.log.faults.push(FaultPeriod { injected_ns: out.now, healed_ns: None }),
        }
        (0..self.nodes.len()).for_each(|node| self.write(node, out));
    }

    fn on_write_acknowledged(&mut self, Request { number, invoked }: Request, now: u64) {
        let write = self.log.writes.len();
        let nodes = vec![Sighting::default(); self.nodes.len()];
        self.log.writes.push(ProbedWrite { invoked_ns: invoked, acknowledged_ns: now, nodes });
        for node in &mut self.nodes {
            node.backlog.push(Awaited { number, write, acknowledged: now, last_read: None });
        }
    }

    /// Records the `result` of a read at the node with this index, if that node gave one.
    fn on_read(&mut self, node: usize, request: Request, result: Option<&Value>, now: u64) {
        let duration = now - request.invoked;
        let fastest = self.log.fastest_read_ns;
        if result.is_some() {
            self.log.fastest_read_ns = Some(fastest.map_or(duration, |ns| ns.min(duration)));
        }
        let backlog = &mut self.nodes[node].backlog;
        let Some(position) = backlog.iter().position(|other| other.number == request.number) else {
            return;
        };
        let sighting = &mut self.log.writes[backlog[position].write].nodes[node];
        // A set, or a register with siblings, is a list.
        let has_value = |result: &Value| {
            result
                .as_list()
                .unwrap_or(std::slice::from_ref(result))
                .contains(&request.number.into())
        };
        sighting.has_appeared = result.is_some_and(has_value);
        if sighting.has_appeared {
            backlog.remove(position);
            // The node kept the read waiting, or its client had to retry.
            if let Some(usual) = fastest.filter(|usual| duration > usual + RESOLUTION_NS) {
                sighting.last_hidden_ns = Some(now - usual - READ_INTERVAL);
            }
        } else {
            sighting.last_hidden_ns = sighting.last_hidden_ns.max(Some(request.invoked));
            sighting.last_missed_ns = sighting.last_missed_ns.max(result.map(|_| request.invoked));
        }
    }

    /// Stops waiting for the nodes that are no living members, which cannot show any write.
    fn forget_departed(&mut self, is_living_member: impl Fn(Node) -> bool) {
        let nodes = self.nodes.iter_mut().enumerate();
        for (index, node) in nodes.filter(|(_, node)| !is_living_member(node.node)) {
            for awaited in node.backlog.drain(..) {
                self.log.writes[awaited.write].nodes[index].has_appeared = true;
            }
        }
    }

    /// Starts the operations that are due. Returns the run's recovery once the probe has nothing to wait for.
    fn advance(&mut self, is_working: bool, out: &mut EffectQueue) -> Option<Recovery> {
        if let Some(End { deadline, .. }) = &self.end {
            let is_idle =
                |node: &ProbedNode| node.backlog.is_empty() && node.writer.request.is_none();
            let may_end = match self.log.extended_ns {
                None => self.nodes.iter().all(is_idle),
                Some(_) => self.next_write <= out.now,
            };
            let is_late = self.is_stopped || out.now >= *deadline;
            if is_late || may_end && self.log.delays().covers_calm_lag(WRITE_INTERVAL) {
                self.wake = u64::MAX;
                return self.end.take().map(|end| end.recovery);
            }
            // Faults leave few writes undisturbed in a store that lags by seconds.
            if may_end {
                self.log.extended_ns.get_or_insert(out.now);
            }
        }
        let is_writing = is_working || self.end.is_some() && self.log.extended_ns.is_some();
        if is_writing && self.next_write <= out.now {
            self.write_periodically(out);
        }
        let deadline = self.end.as_ref().map_or(u64::MAX, |end| end.deadline);
        self.wake = if is_writing { self.next_write.min(deadline) } else { deadline };
        let last_heal = self.last_heal().unwrap_or(0);
        let next_reads = self.nodes.iter_mut().filter_map(|node| node.read(last_heal, out));
        self.wake = next_reads.fold(self.wake, u64::min);
        None
    }
}

impl Run {
    /// Makes this run, which must not have begun, probe the store of `plan`. Returns `false` if the
    /// workload has neither registers nor sets.
    pub fn enable_probe(&mut self, plan: &Plan) -> bool {
        self.probe = Probe::new(plan);
        self.probe.is_some()
    }

    /// Takes what the probe has seen, if the run has one.
    pub fn take_probe_log(&mut self) -> Option<ProbeLog> {
        self.probe.take().map(|probe| probe.log)
    }

    pub(super) fn is_probe_client(&self, client: usize) -> bool {
        self.probe.as_ref().is_some_and(|probe| probe.clients.contains(&client))
    }

    /// Returns a worker for `client` if its operations are not recorded, and so it is not a final reader.
    pub fn probe_worker(&self, client: usize) -> Option<Worker> {
        self.is_unrecorded(client).then(|| Worker::probe(client, self.clients.workload))
    }

    /// Creates the probe's clients.
    pub(super) fn begin_probe(&mut self) {
        let Some(probe) = &mut self.probe else { return };
        let first = self.clients.len() as usize;
        for node in self.faults.living_members().difference(&self.internal).copied() {
            let mut client = || {
                let index = self.clients.add_final_read_client(node, &mut self.out);
                ProbeClient { index, request: None }
            };
            let writer = client();
            let readers = [client(), client()];
            probe.nodes.push(ProbedNode { node, writer, readers, backlog: Vec::new() });
        }
        probe.clients = first..self.clients.len() as usize;
        self.probe.take_if(|probe| probe.nodes.is_empty());
    }

    /// Handles the completion of an operation of the probe's `client`.
    pub(super) fn on_probe_answer(&mut self, client: usize, answer: &Answer) {
        let Some(probe) = &mut self.probe else { return };
        let found = probe.nodes.iter_mut().enumerate().find_map(|(index, node)| {
            let mut clients = node.readers.iter_mut().chain([&mut node.writer]);
            Some((index, clients.find(|own| own.index == client)?.request.take()?))
        });
        let Some((index, request)) = found else { return };
        let result = match &answer.outcome {
            Outcome::Ok(result) => Some(result),
            Outcome::Mismatch { .. } | Outcome::Fail(_) | Outcome::Info(_) => None,
        };
        if probe.nodes[index].writer.index != client {
            probe.on_read(index, request, result, self.out.now);
        } else if result.is_some() {
            probe.on_write_acknowledged(request, self.out.now);
        }
        probe.wake = 0;
    }

    /// Lets the probe react to the latest input.
    pub(super) fn advance_probe(&mut self) {
        let is_working = self.is_working();
        let Some(probe) = &mut self.probe else { return };
        let is_healing = probe.is_faulty() && matches!(self.phase, RunPhase::Undoing);
        if probe.is_faulty() != (self.faults.has_active_faults() || is_healing) {
            probe.on_faults_changed(&mut self.out);
            probe.wake = 0;
        }
        if probe.wake <= self.out.now {
            probe.forget_departed(|node| self.faults.is_living_member(node));
            if let Some(recovery) = probe.advance(is_working, &mut self.out) {
                self.end_after_final_step(recovery);
            }
        }
    }

    /// Ends the run with `recovery`, once any probe has seen its writes or has waited long enough.
    pub(super) fn end_after_probe(&mut self, recovery: Recovery) {
        let Some(probe) = &mut self.probe else { return self.end_after_final_step(recovery) };
        let deadline = self.out.now + self.out.now / PROLONGATION_DIVISOR;
        probe.end = Some(End { recovery, deadline });
        probe.wake = 0;
    }
}
