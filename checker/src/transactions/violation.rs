//! Explains a violation as a short dependency cycle, with the values that prove each edge.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::anomaly::Anomaly;
use super::graph::dependency_graph::{
    DependencyGraph, EdgeReason, LostUpdate, VersionOrderEvidence,
};
use super::graph::graph_algorithms::{shortest_cycle, shortest_path, topological_sort};
use super::graph::jagged_array::JaggedArray;
use super::input::history::{History, MicroOp, Op, OpKind, abbreviate_value};
use super::level::{Isolation, Level, Order};
use super::order::weak_isolation;
use super::versions::indexed_history::{IndexedHistory, NONE, NonCycleAnomaly};
use super::versions::predicate_reads::Source;
use crate::history::value::Value;
use crate::model::budget::Budget;

/// A counterexample to an isolation level.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(
    feature = "schema",
    derive(schemars::JsonSchema),
    schemars(rename = "TransactionViolation")
)]
pub struct Violation {
    /// The kind of anomaly.
    pub anomaly: Anomaly,
    /// The weakest violated isolation level, combined with the ordering guarantee that the
    /// violation relies on (none, session order or real-time order).
    pub level: Level,
    /// The transactions involved, in invocation order, followed by those that only show the order
    /// of some writes.
    pub transactions: Vec<Participant>,
    /// The edges of the dependency cycle. Empty if a single read is invalid on its own.
    pub steps: Vec<Step>,
    /// A description of the invalid read, if the violation is not a cycle.
    pub sentence: Option<String>,
    /// The proofs of the write orders that the cycle relies on, for those pairs of writes whose
    /// order no read shows directly. Also lists the version that is assumed for each read that
    /// several versions can explain.
    pub orders: Vec<Inference>,
}

/// The justification for ordering one write before another to the same key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Inference {
    /// A description of the inferred order and its reason.
    pub claim: String,
    /// The dependencies that order the transactions named in `claim`.
    pub steps: Vec<Step>,
}

/// A transaction involved in a violation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Participant {
    /// The index of the transaction in the history.
    pub index: usize,
    /// The line of the history file on which the transaction completed.
    pub line: u32,
    /// The session of the transaction: the number of its process, if that fits.
    pub session: u32,
    /// The transaction's operations on the keys involved in the violation.
    pub operations: Vec<String>,
}

/// A dependency between two transactions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "DependencyStep"))]
pub struct Step {
    /// The earlier transaction, as an index into [`Violation::transactions`].
    pub from: usize,
    /// The later transaction, as an index into [`Violation::transactions`].
    pub to: usize,
    /// The kind of dependency.
    pub dependency: Dependency,
    /// A description of the reads and writes that prove the dependency.
    pub because: String,
    /// Whether only a predicate read shows this anti-dependency.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_phantom: bool,
}

/// The kind of dependency of a later transaction on an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Dependency {
    /// Write-read: the later transaction read a value that the earlier one wrote.
    Wr,
    /// Write-write: the later transaction overwrote a value that the earlier one wrote.
    Ww,
    /// Read-write (anti-dependency): the later transaction overwrote a value that the earlier one
    /// read.
    Rw,
    /// The later transaction follows the earlier one in the same session.
    Session,
    /// The later transaction was invoked after the earlier one completed.
    RealTime,
}

impl Dependency {
    /// Returns the short name used to label edges.
    pub fn as_str(self) -> &'static str {
        match self {
            Dependency::Wr => "wr",
            Dependency::Ww => "ww",
            Dependency::Rw => "rw",
            Dependency::Session => "session",
            Dependency::RealTime => "real time",
        }
    }
}

/// The transactions and keys involved in a violation.
pub(super) struct ViolationParticipants<'a> {
    history: &'a History,
    txns: Vec<u32>,
    keys: Vec<u32>,
}

impl<'a> ViolationParticipants<'a> {
    pub(super) fn new(history: &'a History, mut txns: Vec<u32>, keys: Vec<u32>) -> Self {
        txns.sort_unstable_by_key(|txn| history.txns[*txn as usize].call);
        txns.dedup();
        ViolationParticipants { history, txns, keys }
    }

    fn position(&self, txn: u32) -> usize {
        self.txns.iter().position(|other| *other == txn).unwrap_or(0)
    }

    pub(super) fn participants(&self) -> Vec<Participant> {
        let history = self.history;
        let describe = |(op, decoded): (&Op, MicroOp)| match op.kind {
            _ if !self.keys.contains(&op.key) => None,
            OpKind::ReadKey => Some(history.key_reads[op.datum as usize].describe(history)),
            OpKind::ReadUnknown => None,
            _ => Some(decoded.to_string()),
        };
        let participant = |id: &u32| {
            let txn = history.transaction(*id);
            let operations = history.ops_of(*id).iter().zip(txn.operations());
            let mut operations: Vec<String> = operations.filter_map(describe).collect();
            operations.dedup();
            let process = history.processes[txn.session() as usize];
            let session = u32::try_from(process).unwrap_or(txn.session());
            Participant { index: txn.index(), line: txn.line(), session, operations }
        };
        self.txns.iter().map(participant).collect()
    }
}

/// The words that start the description of a dependency that only a predicate read shows.
const BY_PREDICATE: &str = "the predicate read of";

impl Violation {
    /// Returns the name of the anomaly. [`Anomaly`] has no variant for a cycle that needs the
    /// anti-dependency of a predicate read, so such a cycle is recognised by its steps.
    pub(crate) fn name(&self) -> &'static str {
        let is_phantom = |step: &Step| step.is_phantom;
        match self.anomaly {
            Anomaly::WriteSkew | Anomaly::G2Item if self.steps.iter().any(is_phantom) => {
                "phantom (G2)"
            }
            anomaly => anomaly.as_str(),
        }
    }

    /// Builds the violation for an anomaly that is not a dependency cycle, such as an aborted read.
    pub(super) fn from_non_cycle_anomaly(
        history: &History,
        anomaly: &NonCycleAnomaly,
        order: Order,
    ) -> Self {
        let mut txns = vec![anomaly.txn];
        txns.extend(Some(anomaly.other).filter(|other| *other != NONE));
        let involved = ViolationParticipants::new(history, txns, vec![anomaly.key]);
        let name = |txn: u32| format!("T{}", involved.position(txn) + 1);
        let (key, value) = (key_name(history, anomaly.key), history.data.value(anomaly.datum));
        let reader = name(anomaly.txn);
        let writer = name(if anomaly.other == NONE { anomaly.txn } else { anomaly.other });
        let existed = history.written.find(anomaly.key, anomaly.datum).is_some()
            || history.initial.get(&anomaly.key) == Some(&anomaly.datum);
        let sentence = match anomaly.kind {
            Anomaly::ThinAirRead if existed && history.has_predicate_reads() => {
                format!("{BY_PREDICATE} {reader} returned {value} in {key}, which does not match")
            }
            Anomaly::StaleRead => {
                format!(
                    "{reader} missed {key}, which `init` set to {value}; no write explains that"
                )
            }
            Anomaly::ThinAirRead => {
                format!("{reader} read {value} in {key}, which was never written")
            }
            Anomaly::Internal => {
                format!("{reader} wrote {value} to {key}, but its own later read did not return it")
            }
            Anomaly::FutureRead if reader != writer => {
                format!(
                    "{reader} read {writer}'s write to {key} and then wrote {value}, but the \
                     version order puts {reader}'s write before {writer}'s"
                )
            }
            Anomaly::FutureRead => {
                format!("{reader} read {value} in {key} before writing that value itself")
            }
            Anomaly::DuplicateElement => format!("{reader} read {value} in {key} twice"),
            Anomaly::DirtyWrite if reader == writer => {
                format!(
                    "the writes of {writer} to {key} took effect out of order or only in part; the \
                     first mismatch is at the value {value}"
                )
            }
            Anomaly::DirtyWrite => {
                format!(
                    "{reader}'s write of {value} to {key} is interleaved with {writer}'s writes to \
                     that key"
                )
            }
            Anomaly::AbortedRead | Anomaly::DirtyUpdate => {
                format!(
                    "{reader} read {value} in {key}, which {writer} wrote, but {writer} aborted"
                )
            }
            Anomaly::IntermediateRead => {
                format!(
                    "{reader} read {value} in {key}, an intermediate value that {writer} overwrote \
                     before committing"
                )
            }
            Anomaly::NonRepeatableRead if history.has_predicate_reads() => format!(
                "two reads by {reader} saw different versions of {key}, one written by {writer}; \
                 between predicate reads, that is a phantom"
            ),
            Anomaly::NonRepeatableRead => {
                format!("{reader} read {key} twice and got two versions, one written by {writer}")
            }
            _ if anomaly.is_missing => {
                format!("{reader} read {key} without {value}, which {writer} appended")
            }
            _ => {
                format!(
                    "{reader} and {writer} saw the elements of {key} in different orders, \
                     starting at {value}"
                )
            }
        };
        let level = Level::new(anomaly.kind.weakest_violated_level(), order);
        let transactions = involved.participants();
        Violation {
            anomaly: anomaly.kind,
            level,
            transactions,
            steps: Vec::new(),
            sentence: Some(sentence),
            orders: Vec::new(),
        }
    }

    /// Builds the violation for the shortest cycle in `dependencies` that can be found within
    /// `budget`. The graph must store the reason for each edge.
    pub(super) fn from_cycle(
        indexed: &IndexedHistory<'_>,
        dependencies: &DependencyGraph,
        budget: &Budget,
    ) -> Self {
        // At these isolation levels, every violation is a read that missed a visible write.
        // Write-write edges do not make a write visible, so prefer a cycle without them.
        if matches!(dependencies.layout.level.isolation, Isolation::ReadAtomic | Isolation::Causal)
        {
            let visible = weak_isolation::visibility_graph(indexed, dependencies);
            let out = JaggedArray::new(visible.nodes as usize, visible.edges.iter().copied());
            if topological_sort(&out, visible.nodes).len() < visible.nodes as usize {
                return Self::from_graph(indexed, &visible, budget);
            }
        }
        Self::from_graph(indexed, dependencies, budget)
    }

    fn from_graph(
        indexed: &IndexedHistory<'_>,
        dependencies: &DependencyGraph,
        budget: &Budget,
    ) -> Self {
        if let Some(LostUpdate { version, txns: [one, other] }) = dependencies.lost_update {
            let write = |txn: u32| {
                let key = indexed.key[version as usize];
                let mut writes = indexed.writes.row(txn).iter().copied();
                writes.find(|version| indexed.key[*version as usize] == key).unwrap_or(version)
            };
            let hops = [(one, other), (other, one)].map(|(from, to)| TxnDependency {
                from,
                to,
                why: EdgeReason::AntiDependency { old: version, new: write(to) },
                edge: 0,
            });
            return Self::from_dependencies(indexed, dependencies, hops.to_vec());
        }
        Self::from_dependencies(indexed, dependencies, find_short_cycle(dependencies, budget))
    }

    fn from_dependencies(
        indexed: &IndexedHistory<'_>,
        dependencies: &DependencyGraph,
        mut cycle: Vec<TxnDependency>,
    ) -> Self {
        let history = indexed.history;
        let first = cycle.iter().enumerate().min_by_key(|(_, hop)| indexed.invoked_at(hop.from));
        let start = first.map_or(0, |(position, _)| position);
        cycle.rotate_left(start);
        merge_transitive_steps(&mut cycle);
        let orders = inferred_orders_behind_cycle(indexed, dependencies, &cycle);
        let (mut txns, mut keys) = (Vec::new(), Vec::new());
        for hop in cycle.iter().chain(orders.iter().flat_map(|order| &order.hops)) {
            txns.extend([hop.from, hop.to]);
            match hop.why {
                EdgeReason::Read(version) => keys.push(indexed.key[version as usize]),
                EdgeReason::AntiDependency { old, .. } | EdgeReason::Overwrite { old, .. } => {
                    keys.push(indexed.key[old as usize]);
                }
                EdgeReason::SnapshotBeforeCommit | EdgeReason::Session | EdgeReason::RealTime => {}
            }
        }
        for order in &orders {
            txns.push(indexed.writer[order.old as usize]);
            txns.extend(if let VersionOrderEvidence::Reader(reader) = order.proof {
                Some(reader)
            } else {
                None
            });
        }
        let involved = ViolationParticipants::new(
            history,
            txns.iter().map(|txn| indexed.txns[*txn as usize]).collect(),
            keys,
        );
        let step = |hop: &TxnDependency| {
            let position = |node: u32| involved.position(indexed.txns[node as usize]);
            let (from, to) = (position(hop.from), position(hop.to));
            let (dependency, because) = describe_dependency(indexed, from, to, hop);
            let is_phantom = match hop.why {
                EdgeReason::AntiDependency { old, .. } => {
                    is_read_only_by_predicate(indexed, hop.from, old)
                }
                _ => false,
            };
            Step { from, to, dependency, because, is_phantom }
        };
        let orders = orders.iter().map(|order| Inference {
            claim: order.describe_inference(indexed, &involved),
            steps: order.hops.iter().map(step).collect(),
        });
        let level = history.reported_level(dependencies.layout.level);
        Violation {
            anomaly: classify_cycle(level.isolation, &cycle, indexed),
            level,
            transactions: involved.participants(),
            steps: cycle.iter().map(step).collect(),
            sentence: None,
            orders: orders.collect(),
        }
    }
}

/// The search for the shortest cycle may follow `BASE_STEPS` edges, plus `STEPS_PER_EDGE` for each
/// edge of the graph, but at most `MAX_STEPS`.
const BASE_STEPS: usize = 1_000_000;
const STEPS_PER_EDGE: usize = 50;
const MAX_STEPS: usize = 50_000_000;
/// A lower step limit for the shortest-cycle search. It applies when the search has found only
/// cycles that are too long to read, and a readable cycle that mostly follows session order is
/// already known.
const STEPS_FOR_LONG_CYCLES: usize = 200_000;
/// Maximum number of transactions in a cycle that is still easy to read.
const MAX_READABLE_CYCLE: usize = 8;

/// Returns a dependency cycle with few transactions, so that the counterexample is easy to read.
fn find_short_cycle(dependencies: &DependencyGraph, budget: &Budget) -> Vec<TxnDependency> {
    let (layout, reasons) =
        (dependencies.layout, dependencies.reasons.as_deref().unwrap_or_default());
    let weight = |edge: u32| {
        let (from, to) = dependencies.edges[edge as usize];
        usize::from(layout.txn_of(to).is_some() && layout.txn_of(from) != layout.txn_of(to))
    };
    let hops_of = |mut cycle: Vec<u32>| {
        let begin = cycle
            .iter()
            .position(|edge| layout.txn_of(dependencies.edges[*edge as usize].0).is_some());
        cycle.rotate_left(begin.unwrap_or(0));
        path_to_dependencies(dependencies, &cycle)
    };
    let printed_len = |hops: &[TxnDependency]| {
        let mut hops = hops.to_vec();
        merge_transitive_steps(&mut hops);
        hops.len()
    };
    // A read that is stale by thousands of transactions lies only on long cycles, and finding the
    // shortest takes quadratic time. So also look for a cycle that mostly follows session order:
    // consecutive session steps are printed as one, which makes it short to read.
    let in_session =
        |edge: u32| if reasons[edge as usize] == EdgeReason::Session { 0 } else { weight(edge) };
    let along_sessions = (layout.level.order != Order::Free)
        .then(|| {
            hops_of(shortest_cycle(&dependencies.edges, dependencies.nodes, in_session, |_, _| {
                true
            }))
        })
        .filter(|hops| printed_len(hops) <= MAX_READABLE_CYCLE);
    let mut counted = 0;
    let limit = (BASE_STEPS + STEPS_PER_EDGE * dependencies.edges.len()).min(MAX_STEPS);
    let is_enough = |steps: usize, best: usize| {
        let has_better = best > MAX_READABLE_CYCLE && along_sessions.is_some();
        let max_steps = if has_better { STEPS_FOR_LONG_CYCLES } else { limit };
        // No cycle has fewer than two transactions.
        best <= 2
            || steps > max_steps
            || budget.work(steps - std::mem::replace(&mut counted, steps)).is_err()
    };
    let shortest =
        hops_of(shortest_cycle(&dependencies.edges, dependencies.nodes, weight, is_enough));
    along_sessions.filter(|_| printed_len(&shortest) > MAX_READABLE_CYCLE).unwrap_or(shortest)
}

/// Returns a path between two nodes that is short to read, or an empty list if there is none. Uses
/// only the first `edge_count` edges.
fn find_short_path(
    dependencies: &DependencyGraph,
    edge_count: usize,
    from: u32,
    to: u32,
) -> Vec<TxnDependency> {
    let (layout, edges) = (dependencies.layout, &dependencies.edges[..edge_count]);
    let reasons = dependencies.reasons.as_deref().unwrap_or_default();
    // Consecutive steps in session or real-time order are printed as one, so a path that mostly
    // follows those orders can be much shorter to read than the path with the fewest edges.
    let paths = [1, 0].map(|order_weight| {
        let weight = |edge: u32| match reasons[edge as usize] {
            EdgeReason::Overwrite { .. } if layout.level.isolation <= Isolation::Causal => None,
            EdgeReason::Session | EdgeReason::SnapshotBeforeCommit => Some(order_weight),
            _ if layout.txn_of(edges[edge as usize].1).is_none() => Some(order_weight),
            _ => Some(1),
        };
        let path = shortest_path(edges, dependencies.nodes, from, to, weight);
        let mut hops = path_to_dependencies(dependencies, &path);
        merge_transitive_steps(&mut hops);
        hops
    });
    paths.into_iter().min_by_key(Vec::len).unwrap_or_default()
}

/// A dependency between two transactions, possibly through auxiliary nodes.
#[derive(Clone, Copy, Debug)]
struct TxnDependency {
    from: u32,
    to: u32,
    why: EdgeReason,
    /// The index of the last graph edge of this dependency, which ends at transaction `to`.
    edge: u32,
}

/// Converts a path of graph edges, which must start at a transaction, to dependencies between
/// transactions. Edges through auxiliary nodes are merged, and take the reason of the last one.
fn path_to_dependencies(dependencies: &DependencyGraph, path: &[u32]) -> Vec<TxnDependency> {
    let reasons = dependencies.reasons.as_deref().unwrap_or_default();
    let mut hops = Vec::new();
    let mut from = NONE;
    for edge in path {
        let (start, end) = dependencies.edges[*edge as usize];
        from = dependencies.layout.txn_of(start).unwrap_or(from);
        if let Some(to) = dependencies.layout.txn_of(end).filter(|to| *to != from) {
            hops.push(TxnDependency { from, to, why: reasons[*edge as usize], edge: *edge });
        }
    }
    hops
}

/// Merges consecutive session-order dependencies into one, and likewise consecutive real-time
/// dependencies.
fn merge_transitive_steps(hops: &mut Vec<TxnDependency>) {
    hops.dedup_by(|next, last| {
        let is_order =
            matches!(next.why, EdgeReason::Session | EdgeReason::RealTime) && next.why == last.why;
        if is_order {
            last.to = next.to;
        }
        is_order
    });
}

/// An inferred order of two versions, with the path that proves it.
struct InferredWriteOrder {
    old: u32,
    new: u32,
    proof: VersionOrderEvidence,
    hops: Vec<TxnDependency>,
}

/// Maximum number of inferred write orders to explain in a violation; more would be unreadable.
const MAX_INFERENCES: usize = 32;

/// Returns the inferred version orders that `cycle` depends on, directly or transitively.
fn inferred_orders_behind_cycle(
    indexed: &IndexedHistory<'_>,
    dependencies: &DependencyGraph,
    cycle: &[TxnDependency],
) -> Vec<InferredWriteOrder> {
    let layout = dependencies.layout;
    let mut orders: Vec<InferredWriteOrder> = Vec::new();
    let mut pending: Vec<TxnDependency> = cycle.to_vec();
    while let Some(hop) = pending.pop() {
        if (hop.edge as usize) < dependencies.certain || orders.len() == MAX_INFERENCES {
            continue;
        }
        let (old, new, proof) = match hop.why {
            EdgeReason::Overwrite { old, new, proof } => (old, new, proof),
            EdgeReason::AntiDependency { old, new } if !indexed.precedes(old, new) => {
                (old, new, VersionOrderEvidence::Observed)
            }
            _ => continue,
        };
        if orders.iter().any(|order| (order.old, order.new) == (old, new)) {
            continue;
        }
        let (earlier, later) = (indexed.writer[old as usize], indexed.writer[new as usize]);
        let (from, to) = match proof {
            VersionOrderEvidence::Reader(reader) => {
                (layout.commit_event(earlier), layout.snapshot_event(reader))
            }
            VersionOrderEvidence::Observed if layout.snapshot_sees_overwritten_writes() => {
                (layout.snapshot_event(earlier), layout.commit_event(later))
            }
            VersionOrderEvidence::Observed => {
                (layout.commit_event(earlier), layout.commit_event(later))
            }
            VersionOrderEvidence::Contradiction => {
                orders.push(InferredWriteOrder { old, new, proof, hops: Vec::new() });
                continue;
            }
        };
        // Prefer a path of direct dependencies, which is easier to follow than one with inferred
        // edges.
        let mut hops = find_short_path(dependencies, dependencies.certain, from, to);
        if hops.is_empty() {
            hops = find_short_path(dependencies, hop.edge as usize, from, to);
        }
        pending.extend(&hops);
        orders.push(InferredWriteOrder { old, new, proof, hops });
    }
    orders
}

impl InferredWriteOrder {
    fn describe_inference(
        &self,
        indexed: &IndexedHistory<'_>,
        involved: &ViolationParticipants<'_>,
    ) -> String {
        let name = |node: u32| format!("T{}", involved.position(indexed.txns[node as usize]) + 1);
        let key = key_name(indexed.history, indexed.key[self.old as usize]);
        let (first, second) =
            (last_written_value(indexed, self.old), last_written_value(indexed, self.new));
        let earlier = name(indexed.writer[self.old as usize]);
        let later = name(indexed.writer[self.new as usize]);
        let claim = format!("{earlier} wrote {first} to {key} before {later} wrote {second}");
        match self.proof {
            VersionOrderEvidence::Reader(reader) => {
                let reader = name(reader);
                format!("{claim}: {reader} read {second}, and {earlier} came before {reader}")
            }
            VersionOrderEvidence::Observed => format!("{claim}: {earlier} came before {later}"),
            VersionOrderEvidence::Contradiction => {
                format!("{claim}: the opposite order also leads to a cycle")
            }
        }
    }
}

/// Formats `key` for a message.
fn key_name(history: &History, key: u32) -> String {
    match history.keys.get(key) {
        Value::Text(name) => name.escape_debug().to_string(),
        other => format!("key {other}"),
    }
}

/// Returns the kind of a dependency, and a description of the values that prove it.
fn describe_dependency(
    indexed: &IndexedHistory<'_>,
    from: usize,
    to: usize,
    hop: &TxnDependency,
) -> (Dependency, String) {
    let (from, to) = (format!("T{}", from + 1), format!("T{}", to + 1));
    let key = |version: u32| key_name(indexed.history, indexed.key[version as usize]);
    let read = |node: u32, version: u32| abbreviate_value(&value_read(indexed, node, version));
    let written = |version: u32| last_written_value(indexed, version).to_string();
    let reads = |name: &str, node: u32, version: u32| {
        let by_predicate = is_read_only_by_predicate(indexed, node, version);
        if by_predicate { format!("{BY_PREDICATE} {name} saw") } else { format!("{name} read") }
    };
    match hop.why {
        EdgeReason::Read(version) => {
            let (key, read) = (key(version), read(hop.to, version));
            let reads = reads(&to, hop.to, version);
            let text = format!("{reads} {key} = {read}, written by {from}");
            (Dependency::Wr, text)
        }
        EdgeReason::Overwrite { old, new, .. } => {
            let (key, first, second) = (key(old), written(old), written(new));
            (Dependency::Ww, format!("{from} wrote {first} to {key} before {to} wrote {second}"))
        }
        EdgeReason::AntiDependency { old, new } => {
            let (key, read, written) = (key(old), read(hop.from, old), written(new));
            let reads = reads(&from, hop.from, old);
            (Dependency::Rw, format!("{reads} {key} = {read}, missing {to}'s write of {written}"))
        }
        EdgeReason::Session | EdgeReason::SnapshotBeforeCommit => {
            (Dependency::Session, format!("{from} came before {to} in one session"))
        }
        EdgeReason::RealTime => {
            (Dependency::RealTime, format!("{from} returned before {to} was called"))
        }
    }
}

/// Returns whether transaction `node` reads the key of `version` only through predicates.
fn is_read_only_by_predicate(indexed: &IndexedHistory<'_>, node: u32, version: u32) -> bool {
    let (history, key) = (indexed.history, indexed.key[version as usize]);
    let ops = history.ops_of(indexed.txns[node as usize]).iter().filter(|op| op.key == key);
    let mut reads = ops.take_while(|op| !op.kind.is_write()).peekable();
    reads.peek().is_some()
        && reads.all(|op| {
            op.kind == OpKind::ReadKey && history.key_reads[op.datum as usize].predicate.is_some()
        })
}

/// Returns the value that transaction `node` got when it read `version`. A list ends with the
/// transaction's own earlier appends.
fn value_read(indexed: &IndexedHistory<'_>, node: u32, version: u32) -> Value {
    let (history, key) = (indexed.history, indexed.key[version as usize]);
    let ops = history.ops_of(indexed.txns[node as usize]).iter().filter(|op| op.key == key);
    let own = ops.take_while(|op| op.kind == OpKind::Append);
    let own: Vec<Value> = own.map(|op| history.data.value(op.datum)).collect();
    let stored = value_of_version(indexed, version);
    if own.is_empty() {
        return stored;
    }
    Value::list(stored.as_list().unwrap_or_default().iter().cloned().chain(own))
}

/// Returns the value that a read of `version` returns.
fn value_of_version(indexed: &IndexedHistory<'_>, version: u32) -> Value {
    let history = indexed.history;
    let key = indexed.key[version as usize];
    if indexed.writer[version as usize] == NONE {
        return history.initial(key);
    }
    let list = &history.lists[key as usize].elements;
    let last = last_written_value(indexed, version);
    match list.iter().position(|datum| Source::Write(*datum) == indexed.source_of(version)) {
        Some(position) => {
            Value::list(list[..=position].iter().map(|datum| history.data.value(*datum)))
        }
        None => last,
    }
}

/// Returns the last value that the writer of `version` wrote to its key.
fn last_written_value(indexed: &IndexedHistory<'_>, version: u32) -> Value {
    let is_initial = indexed.writer[version as usize] == NONE;
    if is_initial { Value::Nil } else { indexed.value_of(version) }
}

/// Returns the name of the anomaly for a dependency cycle that violates `isolation` but no weaker
/// level.
fn classify_cycle(
    isolation: Isolation,
    hops: &[TxnDependency],
    indexed: &IndexedHistory<'_>,
) -> Anomaly {
    let is_anti_dependency =
        |hop: &&TxnDependency| matches!(hop.why, EdgeReason::AntiDependency { .. });
    let anti_dependencies = hops.iter().filter(is_anti_dependency).count();
    let is_inferred = |hop: &TxnDependency| {
        matches!(hop.why, EdgeReason::Overwrite { proof: VersionOrderEvidence::Reader(_), .. })
    };
    let is_ordered =
        |hop: &TxnDependency| matches!(hop.why, EdgeReason::Session | EdgeReason::RealTime);
    let missed_key = |hop: &TxnDependency| match hop.why {
        EdgeReason::AntiDependency { old, .. } => indexed.key[old as usize],
        _ => NONE,
    };
    match isolation {
        Isolation::ReadUncommitted => Anomaly::DirtyWrite,
        Isolation::ReadCommitted if anti_dependencies == 0 && !hops.iter().any(is_inferred) => {
            Anomaly::CircularFlow
        }
        Isolation::ReadCommitted => Anomaly::NonMonotonicRead,
        Isolation::ReadAtomic | Isolation::Causal if hops.iter().any(is_ordered) => {
            Anomaly::StaleRead
        }
        Isolation::ReadAtomic => Anomaly::FracturedRead,
        Isolation::Causal => Anomaly::CausalityViolation,
        Isolation::PrefixConsistency | Isolation::SnapshotIsolation => {
            match (anti_dependencies, hops.len()) {
                (_, 2) if hops.iter().all(|hop| is_anti_dependency(&hop)) => Anomaly::LostUpdate,
                (0 | 1, _) => Anomaly::GSingle,
                (2, 4) if isolation == Isolation::PrefixConsistency => Anomaly::LongFork,
                _ => Anomaly::GNonadjacent,
            }
        }
        Isolation::RepeatableRead | Isolation::Serializable => {
            match (anti_dependencies, hops.len()) {
                (2, 2) if missed_key(&hops[0]) != missed_key(&hops[1]) => Anomaly::WriteSkew,
                _ => Anomaly::G2Item,
            }
        }
    }
}

impl fmt::Display for Violation {
    /// Prints the transactions of the cycle, with the evidence for each dependency between them.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}: violates {}", self.name(), self.level)?;
        let row = |f: &mut fmt::Formatter<'_>, position: usize| {
            let txn = &self.transactions[position];
            let place = if txn.line == 0 { String::new() } else { format!("line {}, ", txn.line) };
            let operations = txn.operations.join("  ");
            writeln!(f, "  T{} ({place}process {})  {operations}", position + 1, txn.session)
        };
        if let Some(sentence) = &self.sentence {
            for position in 0..self.transactions.len() {
                row(f, position)?;
            }
            writeln!(f, "  {sentence}")?;
            return self.orders.iter().try_for_each(|order| writeln!(f, "  {}", order.claim));
        }
        for step in &self.steps {
            row(f, step.from)?;
            writeln!(f, "    │ {}", step.dependency.as_str())?;
            writeln!(f, "    ▼ {}", step.because)?;
        }
        let last = self.steps.last().map_or(0, |step| step.to);
        writeln!(f, "  T{} again: it would have to come before itself", last + 1)?;
        for order in &self.orders {
            writeln!(f, "  {}", order.claim)?;
            for step in &order.steps {
                writeln!(f, "    {}", step.because)?;
            }
        }
        let is_off_cycle = |position: &usize| self.steps.iter().all(|step| step.from != *position);
        for position in (0..self.transactions.len()).filter(is_off_cycle) {
            row(f, position)?;
        }
        Ok(())
    }
}
