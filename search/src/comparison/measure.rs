//! Measures availability, latency, staleness and recovery time in one run. Requests are counted
//! separately before, during and after faults, and on each side of a partition.
//!
//! Everything is derived from the history's operations and fault events.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rashomon_checker::History;
use rashomon_checker::internal::consistency::hierarchy::atomicity::{self, Atomicity};
use rashomon_checker::internal::consistency::options::Options;
use rashomon_checker::internal::consistency::staleness::staleness_of;
use rashomon_checker::internal::history::mismatch;
use rashomon_checker::internal::history::operation::{Operation, Outcome};
use rashomon_harness::internal::events::fault_log::FaultSpan;
use rashomon_harness::internal::events::final_readers::FINAL_READERS;
use rashomon_harness::internal::results::recovery::Recovery;
use rashomon_harness::internal::workload::arrivals::Planned;
use rashomon_harness::internal::workload::script::Script;
use rashomon_nemesis::Node;
use serde::{Deserialize, Serialize};

use super::anomalies::is_acknowledged_write;
use super::fault_index::FaultIndex;
use super::plan::WARM_UP;
use super::sides::{RecordedFault, side_of};

/// The largest share of a group of requests that may be unsent. Its availability could differ by as much.
const LEFT_OUT_SHARE_MAX: f64 = 0.02;

/// Request counts and latencies.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Load {
    /// Number of requests that were scheduled.
    pub due: u64,
    /// Number of scheduled requests that were never sent, because no client was idle.
    pub left_out: u64,
    /// Number of requests that got a response. A compare-and-set that found another value counts,
    /// except during a fault. It is then left out of all numbers, because one replica can reject it.
    pub answered: u64,
    /// The latency of each response, in nanoseconds.
    pub latencies: Vec<u64>,
}

impl Load {
    fn count_request(&mut self, answered: bool, latency: Option<u64>) {
        self.due += 1;
        self.answered += u64::from(answered);
        self.latencies.extend(latency.filter(|_| answered));
    }

    /// Adds the counts of another run.
    pub(crate) fn add(&mut self, other: Load) {
        self.due += other.due;
        self.left_out += other.left_out;
        self.answered += other.answered;
        self.latencies.extend(other.latencies);
    }

    /// Returns the share of the sent requests that got a response. Returns `None` if there were none, or
    /// if so many were left out that this could hide an outage (coordinated omission).
    pub(crate) fn share(&self) -> Option<f64> {
        let sent = self.due - self.left_out;
        let is_complete = self.left_out as f64 <= LEFT_OUT_SHARE_MAX * self.due as f64;
        (sent > 0 && is_complete).then(|| self.answered as f64 / sent as f64)
    }
}

/// A stale read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Stale {
    /// Invocation time, in nanoseconds since the start of the run.
    pub at_ns: u64,
    /// Time between the overwrite of the returned value and the read, in nanoseconds.
    pub behind_ns: u64,
    /// Lower bound on the number of writes that were newer than the returned value.
    pub versions: u32,
    /// Whether a fault was active when the read was invoked.
    pub in_fault: bool,
}

/// The measurements of one run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Measures {
    /// Request statistics for three phases: before the first fault, during faults, and after or
    /// between faults.
    pub phases: [Load; 3],
    /// Request statistics during partitions: for the majority side, then for the minority side.
    pub sides: [Load; 2],
    /// Recovery time after each fault that took effect and was healed, in nanoseconds. It runs from
    /// the heal until a client of an affected node next got a response, and is `None` if no such
    /// client did. A fault after which those clients sent nothing is left out.
    pub recoveries: Vec<Option<u64>>,
    /// Duration of the run's recovery phase in milliseconds, or `None` if the store did not recover.
    /// See [`Cost::convergence`](super::summary::Cost::convergence).
    pub converged_ms: Option<u64>,
    /// Number of reads whose staleness could be measured.
    pub reads: u64,
    /// Number of reads whose staleness could not be measured.
    pub unjudged: u64,
    /// Reads that returned a value which had been overwritten before they were invoked.
    pub stale: Vec<Stale>,
    /// Bounds on k-atomicity and Δ-atomicity of the registers.
    pub atomicity: Option<Atomicity>,
    /// For every request that was sent, its time and whether it got a response.
    pub beats: Vec<(u64, bool)>,
    /// The faults that were injected.
    pub faults: Vec<FaultSpan>,
}

impl Measures {
    /// Measures a run of `script` on a cluster of `nodes` nodes.
    pub(crate) fn of(
        history: &History,
        faults: &[FaultSpan],
        (script, nodes, client_links): (&Script, u16, bool),
        recovery: &Recovery,
        options: &Options,
    ) -> Self {
        let mut measures =
            Measures::of_requests(history, faults, (script, nodes, client_links), |_| true);
        measures.converged_ms = recovery.took_ms;
        measures.atomicity = Some(atomicity::atomicity(history, options));
        let measured = staleness_of(history, options, &|read| read.process() < FINAL_READERS);
        (measures.reads, measures.unjudged) = (measured.reads, measured.unjudged);
        // Without an acknowledged write, no read could have been stale.
        if !history.operations().any(is_acknowledged_write) {
            measures.unjudged += std::mem::take(&mut measures.reads);
        }
        let index = FaultIndex::new(&measures.faults);
        for stale in measured.stale {
            let at_ns = history.operation(stale.op).call_time().unwrap_or(0);
            let in_fault = index.is_active(at_ns);
            measures.stale.push(Stale {
                at_ns,
                behind_ns: stale.behind_ns,
                versions: stale.versions,
                in_fault,
            });
        }
        measures
    }

    /// Returns how many of the [`reads`](Self::reads) were invoked while no fault was active.
    pub(super) fn reads_in_calm(&self, history: &History, options: &Options) -> u64 {
        let index = FaultIndex::new(&self.faults);
        let is_counted = move |read: &Operation<'_>| {
            read.process() < FINAL_READERS && !index.is_active(read.call_time().unwrap_or(0))
        };
        staleness_of(history, options, &is_counted).reads.min(self.reads)
    }

    /// Measures only the availability and latency of the requests that `is_counted` accepts.
    pub(super) fn of_requests(
        history: &History,
        faults: &[FaultSpan],
        (script, nodes, client_links): (&Script, u16, bool),
        is_counted: impl Fn(&rashomon_harness::operation::Operation) -> bool,
    ) -> Self {
        let mut spans = faults.to_vec();
        spans.retain(|span| span.is_fault() && !span.is_background_crash());
        spans.sort_by_key(|span| span.from_ns);
        let faults = Faults::new(&spans, nodes);
        let mut measures = Measures { faults: spans.clone(), ..Measures::default() };
        let clients = u64::from(script.clients());
        // A client's side is unknown if clients use only some of the nodes.
        let working = || history.operations().filter(|it| it.process() < FINAL_READERS);
        let homes = BTreeSet::from_iter(
            working().map(|it| home_node(it.process() % clients.max(1), nodes)),
        );
        let used = BTreeSet::from_iter(working().filter_map(Operation::node));
        let client_links = client_links && (used.is_empty() || used.len() >= homes.len());
        let has_script = script.iter().next().is_some();
        let mut requests: BTreeMap<Node, Vec<Operation<'_>>> = BTreeMap::new();
        for operation in working() {
            // Without a script, the store's own workload begins during the warm-up.
            let is_early = operation.call_time() < Some(WARM_UP.as_nanos() as u64);
            if is_early && !has_script {
                continue;
            }
            let home = home_node(operation.process() % clients.max(1), nodes);
            requests.entry(home).or_default().push(operation);
            let (f, key, value) = (operation.f().into(), operation.key(), operation.input());
            if is_counted(&rashomon_harness::operation::Operation { f, key, value }) {
                measures.count_operation(operation, client_links.then_some(home), &faults);
            }
        }
        measures.recoveries = faults.recoveries(&requests);
        let unsent = unsent_operations(history, script, nodes);
        for planned in unsent.into_iter().filter(|it| is_counted(&it.operation)) {
            let at = planned.at.as_nanos() as u64;
            let home = home_node(planned.client.into(), nodes);
            for load in measures.phase_and_side_counters(
                (at, at),
                false,
                client_links.then_some(home),
                &faults,
            ) {
                load.due += 1;
                load.left_out += 1;
            }
        }
        measures
    }

    fn count_operation(
        &mut self,
        operation: Operation<'_>,
        home: Option<Node>,
        faults: &Faults<'_>,
    ) {
        let at = operation.call_time().unwrap_or(0);
        let answered = was_served(operation);
        let end = operation.return_time();
        let latency = end.map(|end| end.saturating_sub(at));
        let times = (at, end.unwrap_or(at));
        let is_rejected = answered && operation.outcome() == Outcome::Fail;
        if !is_rejected || faults.around(times.0, times.1).is_empty() {
            self.phase_and_side_counters(times, answered, home, faults)
                .for_each(|load| load.count_request(answered, latency));
        }
        self.beats.push((at, answered));
    }

    /// Returns the counters to update for a request that lasted from `at` to `end`. One is for the
    /// phase (before, during or after faults). During a partition, a second is for the side of the
    /// client's `home` node, if given.
    fn phase_and_side_counters(
        &mut self,
        (at, end): (u64, u64),
        answered: bool,
        home: Option<Node>,
        faults: &Faults<'_>,
    ) -> impl Iterator<Item = &mut Load> {
        // A request that is in flight when a fault is injected is exposed to that fault.
        let nearby = faults.around(at, end);
        let phase = match () {
            () if !nearby.is_empty() => 1,
            () if faults.index.is_before_all(at) => 0,
            () => 2,
        };
        // A response that arrives after the node's side has changed counts for neither side.
        let side_at = |time| side_of(home?, nearby, faults.nodes, time);
        let side = side_at(at).filter(|side| !answered || side_at(end) == Some(*side));
        let sides = &mut self.sides;
        [&mut self.phases[phase]].into_iter().chain(side.map(|side| &mut sides[side as usize]))
    }
}

/// The faults of a run, in the order in which they began.
struct Faults<'a> {
    all: Vec<RecordedFault<'a>>,
    index: FaultIndex,
    /// Number of nodes.
    nodes: u16,
}

impl<'a> Faults<'a> {
    fn new(spans: &'a [FaultSpan], nodes: u16) -> Self {
        let all = spans.iter().map(RecordedFault::new).collect();
        Faults { all, index: FaultIndex::new(spans), nodes }
    }

    /// Returns some faults, which include all that were active from `from` to `until`.
    fn around(&self, from: u64, until: u64) -> &[RecordedFault<'a>] {
        &self.all[self.index.around(from, until)]
    }

    /// Returns the [recovery times](Measures::recoveries). `requests` has those of each node's clients.
    fn recoveries(&self, requests: &BTreeMap<Node, Vec<Operation<'_>>>) -> Vec<Option<u64>> {
        let responses: BTreeMap<Node, Vec<NextResponse>> =
            requests.iter().map(|(node, sent)| (*node, next_responses(sent))).collect();
        let mut recoveries = Vec::new();
        for fault in self.all.iter().filter(|fault| fault.span.took_effect) {
            let Some(healed) = fault.span.to_ns else { continue };
            let affected =
                fault.affected(self.around(healed.saturating_sub(1), healed), self.nodes);
            let mut tested = Vec::new();
            for (node, responses) in &responses {
                if affected.is_empty() || affected.contains(node) {
                    let first = responses.partition_point(|next| next.sent_ns < healed);
                    tested.extend(responses.get(first));
                }
            }
            if !tested.is_empty() {
                let first = tested.iter().filter_map(|next| next.served_ns).min();
                recoveries.push(first.map(|end| end.saturating_sub(healed)));
            }
        }
        recoveries
    }
}

/// When a request was sent, and the earliest response to it or to a later request.
struct NextResponse {
    sent_ns: u64,
    served_ns: Option<u64>,
}

/// Returns an element for each of `requests`, in the order in which they were sent.
fn next_responses(requests: &[Operation<'_>]) -> Vec<NextResponse> {
    let mut responses = Vec::new();
    for request in requests {
        let Some(sent_ns) = request.call_time() else { continue };
        let served_ns = request.return_time().filter(|_| was_served(*request));
        responses.push(NextResponse { sent_ns, served_ns });
    }
    responses.sort_by_key(|next| next.sent_ns);
    let mut earliest = None;
    for next in responses.iter_mut().rev() {
        earliest = next.served_ns.into_iter().chain(earliest).min();
        next.served_ns = earliest;
    }
    responses
}

/// Returns the node that a client connects to by default.
fn home_node(client: u64, nodes: u16) -> Node {
    Node((client % u64::from(nodes.max(1))) as u16 + 1)
}

/// Returns the planned operations that no client invoked, of those that were due before the run ended.
///
/// Each invocation is matched with the latest unmatched operation that was due by then and could
/// have been assigned to the invoking client. The count is therefore exact even if a live run
/// invokes operations late.
fn unsent_operations(history: &History, script: &Script, nodes: u16) -> Vec<Planned> {
    // A client's process ID grows by the number of clients each time it changes, so `process %
    // clients` identifies the client.
    let clients = u64::from(script.clients().max(1));
    // With a client pool, any client of a node can take an operation planned for that node, so
    // group by node.
    let groups = if script.pool().is_some() { u64::from(nodes.max(1)) } else { clients };
    let mut calls: BTreeMap<u64, Vec<u64>> = BTreeMap::new();
    for operation in history.operations().filter(|it| it.process() < FINAL_READERS) {
        let group = operation.process() % clients % groups;
        calls.entry(group).or_default().extend(operation.call_time());
    }
    calls.values_mut().for_each(|times| times.sort_unstable());
    let is_left_out = |planned: &Planned| {
        let times = calls.entry(u64::from(planned.client) % groups).or_default();
        times.pop_if(|call| *call >= planned.at.as_nanos() as u64).is_none()
    };
    let times = history.operations().filter_map(|it| it.return_time().or(it.call_time()));
    let end = Duration::from_nanos(times.max().unwrap_or(0));
    let due: Vec<Planned> = script.iter().take_while(|planned| planned.at <= end).collect();
    due.into_iter().rev().filter(is_left_out).collect()
}

/// Returns whether the store served the operation. This includes a compare-and-set that failed
/// because the value did not match.
fn was_served(operation: Operation<'_>) -> bool {
    match operation.outcome() {
        Outcome::Ok => true,
        Outcome::Info => false,
        Outcome::Fail => {
            let error = operation.error();
            error.as_ref().and_then(|error| error.as_text()).is_some_and(mismatch::is_error_code)
        }
    }
}

#[cfg(test)]
mod tests {
    use rashomon_checker::History;
    use rashomon_checker::internal::consistency::options::Options;
    use rashomon_checker::internal::history::read::read_bytes;
    use rashomon_nemesis::Node;

    use super::super::sides::tests::span;
    use super::*;
    use rashomon_harness::internal::events::final_readers::FINAL_READERS;
    use rashomon_harness::internal::results::recovery::Recovery;

    /// Returns one line of a history file. Failed operations get a mismatch error.
    fn history_line(
        index: u64,
        process: u64,
        kind: &str,
        f: &str,
        value: &str,
        ms: u64,
        node: u16,
    ) -> String {
        let error = if kind == "fail" { ",\"error\":\"mismatch: the value was 3\"" } else { "" };
        format!(
            "{{\"index\":{index},\"time\":{},\"process\":{process},\"type\":\"{kind}\",\"f\":\"{f}\",\
             \"key\":\"x\",\"value\":{value},\"node\":\"n{node}\"{error}}}\n",
            ms * 1_000_000
        )
    }

    #[test]
    fn requests_sent_late_or_by_another_pool_client_count_as_sent() {
        // Three requests are due at n1. Two are sent late, one of them by another client of n1. The
        // run was stopped before the fourth.
        let script: Script = "pool 6\nat 1ms client 0 read x\nat 2ms client 0 read x\n\
             at 3ms client 1 read x\nat 6ms client 0 read x\nat 9ms client 0 read x"
            .parse()
            .expect("it is a script");
        let text = [(0, 4, 1), (3, 5, 1), (1, 6, 2)].iter().zip(0..).map(
            |(&(process, ms, node), index)| {
                history_line(index, process, "invoke", "read", "null", ms, node)
            },
        );
        let text: String = text.collect();
        let recording = read_bytes(text.as_bytes(), "a test", None).expect("it is a history");
        let history = History::from_events(&recording.events).expect("well-formed events");
        assert_eq!(unsent_operations(&history, &script, 3), script.operations()[3..4]);
    }

    #[test]
    fn requests_that_span_a_partition_boundary_count_in_the_right_phase() {
        let spans = [span("cut n1 | n2, n3", 10, 20)];
        let faults = Faults::new(&spans, 3);
        let counted = |during, answered| {
            let mut measures = Measures::default();
            measures
                .phase_and_side_counters(during, answered, Some(Node(1)), &faults)
                .for_each(|load| load.due += 1);
            (measures.phases.map(|load| load.due), measures.sides.map(|load| load.due))
        };
        assert_eq!(counted((5, 9), true), ([1, 0, 0], [0, 0]));
        assert_eq!(counted((9, 15), false), ([0, 1, 0], [0, 0]), "in flight at the cut");
        assert_eq!(counted((12, 15), true), ([0, 1, 0], [0, 1]));
        assert_eq!(counted((18, 22), true), ([0, 1, 0], [0, 0]), "answered after the heal");
        assert_eq!(counted((18, 22), false), ([0, 1, 0], [0, 1]), "but a timeout counts");
    }

    #[test]
    fn requests_are_counted_by_phase_and_side() {
        let lines = [
            (0, "invoke", "write", "1", 1, 1),
            (0, "ok", "write", "1", 2, 1),
            // n1 is isolated from 10 to 20 ms. It is the home node of clients 0 and 3.
            (0, "invoke", "write", "2", 11, 1),
            (1, "invoke", "write", "3", 11, 2),
            (1, "ok", "write", "3", 13, 2),
            (0, "info", "write", "2", 19, 1),
            (2, "invoke", "read", "null", 14, 3),
            (2, "ok", "read", "1", 15, 3),
            // After the heal.
            (1, "invoke", "cas", "[2,4]", 21, 2),
            (1, "fail", "cas", "[2,4]", 22, 2),
            (3, "invoke", "read", "null", 23, 1),
            (3, "ok", "read", "3", 25, 1),
            (FINAL_READERS, "invoke", "read", "null", 30, 1),
            (FINAL_READERS, "ok", "read", "3", 31, 1),
        ];
        let mut lines: Vec<_> = lines.into_iter().collect();
        lines.sort_by_key(|(_, _, _, _, ms, _)| *ms);
        let text: String = lines
            .iter()
            .enumerate()
            .map(|(index, (process, kind, f, value, ms, node))| {
                history_line(index as u64, *process, kind, f, value, *ms, *node)
            })
            .collect();
        let recording = read_bytes(text.as_bytes(), "a test", None).expect("it is a history");
        let history = History::from_events(&recording.events).expect("well-formed events");
        let faults = [span("cut n1 | n2, n3", 10_000_000, 20_000_000)];
        let recovery = Recovery { took_ms: Some(7), ..Recovery::default() };
        let script: Script = "at 1ms client 0 write x 1\nat 11ms client 0 write x 2\n\
             at 11ms client 1 write x 3\nat 14ms client 2 read x\nat 16ms client 0 read x\n\
             at 21ms client 1 cas x 2 4\nat 23ms client 3 read x"
            .parse()
            .expect("it is a script");
        let of = (&script, 3, true);
        let measures = Measures::of(&history, &faults, of, &recovery, &Options::default());
        let counts = |load: &Load| (load.due, load.left_out, load.answered);
        assert_eq!(measures.phases.each_ref().map(counts), [(1, 0, 1), (4, 1, 2), (2, 0, 2)]);
        assert_eq!(measures.sides.each_ref().map(counts), [(2, 0, 2), (2, 1, 0)]);
        assert_eq!(measures.phases[0].latencies, [1_000_000]);
        assert_eq!(measures.recoveries, [Some(5_000_000)], "by a client of n1, not of n2");
        assert_eq!(measures.converged_ms, Some(7));
        let atomicity = measures.atomicity.expect("it was measured");
        assert_eq!((atomicity.k.at_least, atomicity.delta_ns), (2, Some(1_000_000)));
        assert_eq!(measures.beats.len(), 6, "excludes final reads and unsent requests");
        let [stale] = measures.stale.as_slice() else { panic!("{:?}", measures.stale) };
        assert_eq!((stale.behind_ns, stale.versions, stale.in_fault), (1_000_000, 1, true));
    }
}
