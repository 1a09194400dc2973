//! A graph of what is known about the order of the writes to a register (its version order).
//!
//! A convergent store puts the writes to a key in one total order (Burckhardt 2014, section 4.3:
//! *arbitration*), which clients cannot observe directly. Three kinds of constraint are certain:
//! the initial value comes first; a compare-and-set follows its expected value; and the store's
//! [`Clocks`] order some pairs of writes. Each guarantee adds further constraints, and is violated
//! if they create a cycle.
//!
//! "Completed before the other was invoked" would need a quadratic number of edges. It is encoded
//! as a path of auxiliary nodes instead, one per invocation: each write has an edge to the first
//! auxiliary node after its completion, and each auxiliary node has an edge to the write invoked
//! there.

use std::collections::BTreeMap;
use std::time::Duration;

use petgraph::algo::toposort;
use petgraph::graph::{DiGraph, EdgeIndex, EdgeReference, NodeIndex};
use petgraph::visit::EdgeRef;
use rustc_hash::{FxHashMap, FxHashSet};

use super::Clocks;
use super::objects::{Object, ObjectsByKey, OperationSpan, Write};
use super::sibling_causality::unique_write_of;
use crate::common::paths::Cycles;
use crate::history::{OpId, ValueId};

/// A timestamp, and the graph node of the version that was written or read at that time.
type TimedVersion = (u64, NodeIndex);

/// The reason why one version precedes another.
#[derive(Clone, Debug)]
pub(super) enum OrderReason {
    /// An edge to an auxiliary node. It only passes an ordering on transitively, and is not
    /// reported.
    Auxiliary,
    /// An edge from the version that this operation wrote or read to an auxiliary node, which
    /// stands for all of the session's operations so far.
    SessionOperation(OpId),
    /// The initial value precedes every write.
    Initial,
    /// One write completed before the other was invoked.
    Clock,
    /// A compare-and-set replaced the value.
    Replaced,
    /// The newer version is the register's final value, as this read at the end of the test shows.
    FinalRead(OpId),
    /// A session performed these two operations in this order.
    Session(OpId, OpId),
}

/// A node of the version graph: the initial value, a write (by index), or an auxiliary node that
/// only reduces the number of edges.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum VersionNode {
    Initial,
    Of(usize),
    Auxiliary,
}

/// The graph of known constraints on a register's version order.
#[derive(Debug)]
pub(super) struct VersionGraph<'a, 'h> {
    object: &'a Object<'h>,
    graph: DiGraph<VersionNode, OrderReason>,
    initial: NodeIndex,
    /// The graph node of each write.
    nodes: Vec<NodeIndex>,
    required_edges: Vec<EdgeIndex>,
}

impl<'a, 'h> VersionGraph<'a, 'h> {
    /// Builds the graph with the constraints from the initial value and from compare-and-sets.
    pub(super) fn new(object: &'a Object<'h>) -> Self {
        let mut versions = VersionGraph::without_cas(object);
        let took_effect = certain_effects(object);
        for (cas, write) in object.writes.iter().enumerate() {
            let found = write.found.and_then(|found| only_source(object, found));
            // No compare-and-set can observe a later write.
            if let Some(found) = found.filter(|_| took_effect[cas])
                && object.writes[found].span.call < write.span.ret
                && found != cas
            {
                versions.add_edge(
                    versions.nodes[found],
                    versions.nodes[cas],
                    OrderReason::Replaced,
                );
            }
        }
        versions
    }

    /// Builds the graph with the constraints from the initial value alone.
    pub(super) fn without_cas(object: &'a Object<'h>) -> Self {
        let mut graph = DiGraph::new();
        let initial = graph.add_node(VersionNode::Initial);
        let nodes: Vec<NodeIndex> =
            (0..object.writes.len()).map(|write| graph.add_node(VersionNode::Of(write))).collect();
        for node in &nodes {
            graph.add_edge(initial, *node, OrderReason::Initial);
        }
        VersionGraph { object, graph, initial, nodes, required_edges: Vec::new() }
    }

    /// Adds an edge between each pair of writes whose order follows from the store's `clocks`.
    pub(super) fn order_by_clock(&mut self, objects: &ObjectsByKey<'_>, clocks: Clocks) {
        match clocks {
            Clocks::Unknown => {}
            Clocks::Within(skew) => {
                let clock = SkewedClock { objects, skew };
                let (mut starts, mut ends) = (Vec::new(), Vec::new());
                for (write, node) in self.object.writes.iter().zip(&self.nodes) {
                    starts.extend(clock.invocation_time(write.span).map(|start| (start, *node)));
                    ends.extend(
                        clock.completion_time_with_skew(write.span).map(|end| (end, *node)),
                    );
                }
                self.order_by_time(starts, ends);
                if skew.is_zero() {
                    self.order_ties();
                }
            }
            Clocks::Hybrid => {
                for (starts, ends) in self.times_by_cluster_node().into_values() {
                    self.order_by_time(starts, ends);
                }
            }
        }
    }

    /// Orders the successive writes of each process that equal times leave unordered.
    fn order_ties(&mut self) {
        let mut latest = FxHashMap::default();
        for (write, node) in self.object.writes.iter().zip(&self.nodes) {
            if let Some((earlier, older)) = latest.insert(write.span.process, (write.span, *node))
                && earlier.is_acknowledged
                && earlier.ret > write.span.call
            {
                self.graph.add_edge(older, *node, OrderReason::Clock);
            }
        }
    }

    /// Groups operation times by the cluster node that served them. For each node, returns when its
    /// writes were invoked, and when its writes and reads completed.
    fn times_by_cluster_node(&self) -> BTreeMap<&'h str, (Vec<TimedVersion>, Vec<TimedVersion>)> {
        let mut nodes: BTreeMap<&str, (Vec<TimedVersion>, Vec<TimedVersion>)> = BTreeMap::new();
        for (write, node) in self.object.writes.iter().zip(&self.nodes) {
            if let Some(at) = write.node {
                let (starts, ends) = nodes.entry(at).or_default();
                starts.push((u64::from(write.span.call), *node));
                ends.push((u64::from(write.span.ret), *node));
            }
        }
        for read in &self.object.reads {
            let seen = only_source(self.object, read.value());
            if let (Some(at), Some(seen)) = (read.node, seen)
                && self.object.writes[seen].span.call < read.span.ret
            {
                let ends = &mut nodes.entry(at).or_default().1;
                ends.push((u64::from(read.span.ret), self.nodes[seen]));
            }
        }
        nodes
    }

    /// Orders versions by time: each version in `ends` (completions) precedes every version in
    /// `starts` (invocations) that has a later timestamp.
    fn order_by_time(&mut self, mut starts: Vec<TimedVersion>, ends: Vec<TimedVersion>) {
        starts.sort_unstable();
        let auxiliaries: Vec<NodeIndex> =
            starts.iter().map(|_| self.add_auxiliary_node()).collect();
        for (number, (_, node)) in starts.iter().enumerate() {
            self.graph.add_edge(auxiliaries[number], *node, OrderReason::Clock);
            if let Some(next) = auxiliaries.get(number + 1) {
                self.graph.add_edge(auxiliaries[number], *next, OrderReason::Auxiliary);
            }
        }
        for (end, node) in ends {
            let next = starts.partition_point(|(start, _)| *start <= end);
            if let Some(auxiliary) = auxiliaries.get(next) {
                self.graph.add_edge(node, *auxiliary, OrderReason::Auxiliary);
            }
        }
    }

    /// Returns the graph node of the initial value.
    pub(super) fn initial_node(&self) -> NodeIndex {
        self.initial
    }

    /// Returns the graph node of `write`.
    pub(super) fn node_of_write(&self, write: usize) -> NodeIndex {
        self.nodes[write]
    }

    /// Returns the write that `node` represents, if any.
    pub(super) fn write_at(&self, node: NodeIndex) -> Option<usize> {
        match self.graph[node] {
            VersionNode::Of(write) => Some(write),
            VersionNode::Initial | VersionNode::Auxiliary => None,
        }
    }

    /// Adds an auxiliary node, which represents no version. Routing edges through such nodes avoids
    /// an edge for each pair of versions.
    pub(super) fn add_auxiliary_node(&mut self) -> NodeIndex {
        self.graph.add_node(VersionNode::Auxiliary)
    }

    /// Adds an edge that orders `older` before `newer`.
    pub(super) fn add_edge(&mut self, older: NodeIndex, newer: NodeIndex, why: OrderReason) {
        self.graph.add_edge(older, newer, why);
    }

    /// Adds an edge that the guarantee being checked requires. Only cycles through such an edge are
    /// reported as violations.
    pub(super) fn add_required_edge(
        &mut self,
        older: NodeIndex,
        newer: NodeIndex,
        why: OrderReason,
    ) {
        let edge = self.graph.add_edge(older, newer, why);
        self.required_edges.push(edge);
    }

    /// Returns whether the constraints contain a cycle.
    pub(super) fn is_cyclic(&self) -> bool {
        toposort(&self.graph, None).is_err()
    }

    /// Returns all writes that are certainly newer than `write`.
    pub(super) fn newer_writes(&self, write: usize) -> Vec<usize> {
        let mut seen = vec![false; self.graph.node_count()];
        let mut next = vec![self.nodes[write]];
        let mut after = Vec::new();
        while let Some(node) = next.pop() {
            for newer in self.graph.neighbors(node) {
                if !std::mem::replace(&mut seen[newer.index()], true) {
                    next.push(newer);
                    if let VersionNode::Of(newer) = self.graph[newer] {
                        after.push(newer);
                    }
                }
            }
        }
        after
    }

    /// Returns the shortest cycle found that violates the guarantee being checked, or `None`. The
    /// cycle starts with an edge that was added for that guarantee.
    pub(super) fn find_violating_cycle(&self) -> Option<Vec<CycleStep>> {
        let cycles = Cycles::new(&self.graph);
        let fewest_steps = |edges: Vec<EdgeIndex>, unit: PathLength| {
            let length = |edge: EdgeReference<'_, _>| match (unit, self.graph[edge.target()]) {
                (PathLength::Steps, VersionNode::Auxiliary) => 0,
                _ => 1,
            };
            let closed = cycles.shortest_through(edges.into_iter(), length, MAX_VISITS);
            closed.min_by_key(|cycle| self.edges_to_steps(cycle).len())
        };
        let on_cycle = self.required_edges.iter().copied().filter(|edge| cycles.contains(*edge));
        let mut cycle =
            fewest_steps(on_cycle.take(MAX_CYCLES_COMPARED).collect(), PathLength::Edges)?;
        // If an old value is read, the clock's long path of auxiliary nodes is a single step, but a
        // search that counts edges avoids it. The first pass brings the edge of that read into a
        // short cycle, and the second starts from it.
        if self.edges_to_steps(&cycle).len() > MAX_READABLE_STEPS {
            let required: FxHashSet<EdgeIndex> = self.required_edges.iter().copied().collect();
            for starts in [1, MAX_READABLE_STEPS] {
                let edges = cycle.iter().copied().filter(|edge| required.contains(edge));
                cycle = fewest_steps(edges.take(starts).collect(), PathLength::Steps)?;
            }
        }
        Some(self.edges_to_steps(&cycle))
    }

    /// Converts the edges of a cycle to steps from one version to the next, skipping auxiliary
    /// nodes.
    fn edges_to_steps(&self, edges: &[EdgeIndex]) -> Vec<CycleStep> {
        let ends =
            |edge: EdgeIndex| self.graph.edge_endpoints(edge).expect("the edge is in the graph");
        let is_auxiliary = |node: NodeIndex| self.graph[node] == VersionNode::Auxiliary;
        // If the first edge leaves an auxiliary node, rotate the cycle to start at the last version
        // before that node.
        let shift = edges.iter().rposition(|edge| !is_auxiliary(ends(*edge).0)).unwrap_or(0);
        let shift = if is_auxiliary(ends(edges[0]).0) { shift } else { 0 };
        let mut steps = Vec::new();
        let mut open_step: Option<(NodeIndex, OrderReason)> = None;
        for edge in edges[shift..].iter().chain(&edges[..shift]) {
            let (from, to) = ends(*edge);
            let (start, why) = open_step.take().unwrap_or((from, OrderReason::Auxiliary));
            let why = match (&why, &self.graph[*edge]) {
                (_, OrderReason::Auxiliary) => why,
                (OrderReason::SessionOperation(first), OrderReason::Session(_, second)) => {
                    OrderReason::Session(*first, *second)
                }
                (_, next) => next.clone(),
            };
            if is_auxiliary(to) {
                open_step = Some((start, why));
            } else {
                steps.push(CycleStep { older: self.graph[start], newer: self.graph[to], why });
            }
        }
        steps
    }
}

/// Returns the write that is the only possible source of `value`.
fn only_source(object: &Object<'_>, value: ValueId) -> Option<usize> {
    unique_write_of(object, value).filter(|_| !object.may_predate_writes(value))
}

/// Returns, for each write, whether it certainly took effect: it was acknowledged, or its value was
/// observed by a read, or by a compare-and-set that took effect.
fn certain_effects(object: &Object<'_>) -> Vec<bool> {
    let writes = &object.writes;
    let acknowledged = (0..writes.len()).filter(|write| writes[*write].span.is_acknowledged);
    let observed = object.reads.iter().filter_map(|read| {
        only_source(object, read.value()).filter(|write| writes[*write].span.call < read.span.ret)
    });
    let mut next: Vec<usize> = acknowledged.chain(observed).collect();
    let mut took_effect = vec![false; writes.len()];
    while let Some(write) = next.pop() {
        if !std::mem::replace(&mut took_effect[write], true) {
            next.extend(writes[write].found.and_then(|found| only_source(object, found)));
        }
    }
    took_effect
}

/// Maximum number of cycles to compare when looking for the shortest.
const MAX_CYCLES_COMPARED: usize = 256;
/// The number of visited nodes after which no further cycle is compared.
const MAX_VISITS: usize = 300_000;
/// The number of steps above which a cycle is worth more searches for a shorter one.
const MAX_READABLE_STEPS: usize = 8;

/// How the length of a path is measured.
#[derive(Clone, Copy)]
enum PathLength {
    /// Every edge counts, which favours writes that are close in time.
    Edges,
    /// Only the steps from one version to the next count.
    Steps,
}

/// One step of a cycle in the version order: two versions, and the reason why the first precedes
/// the second.
#[derive(Clone, Debug)]
pub(super) struct CycleStep {
    pub(super) older: VersionNode,
    pub(super) newer: VersionNode,
    pub(super) why: OrderReason,
}

/// Computes the start and end times of operations, allowing for clock skew.
struct SkewedClock<'a, 'h> {
    objects: &'a ObjectsByKey<'h>,
    skew: Duration,
}

impl SkewedClock<'_, '_> {
    /// Returns the invocation time of an operation. Without clock skew only the order matters, so
    /// this returns the position in the history, which exists even without timestamps.
    fn invocation_time(&self, span: OperationSpan) -> Option<u64> {
        match self.skew.is_zero() {
            true => Some(u64::from(span.call)),
            false => self.objects.history.operation(span.id).call_time(),
        }
    }

    /// Returns the completion time of a write plus the clock skew. Any write invoked after that
    /// time is certainly newer. Returns `None` for an indeterminate write.
    fn completion_time_with_skew(&self, span: OperationSpan) -> Option<u64> {
        if !span.is_acknowledged {
            return None;
        }
        let skew = u64::try_from(self.skew.as_nanos()).unwrap_or(u64::MAX);
        match self.skew.is_zero() {
            true => Some(u64::from(span.ret)),
            false => {
                let end = self.objects.history.operation(span.id).return_time()?;
                Some(end.saturating_add(skew))
            }
        }
    }
}

impl Write<'_> {
    /// Returns whether a store that orders writes by `clocks` must consider this write older than
    /// `other`.
    pub(super) fn is_certainly_older(
        &self,
        other: &Write<'_>,
        objects: &ObjectsByKey<'_>,
        clocks: Clocks,
    ) -> bool {
        match clocks {
            Clocks::Unknown => false,
            Clocks::Hybrid => {
                let is_same_node = self.node.is_some() && self.node == other.node;
                is_same_node && self.span.ret < other.span.call
            }
            Clocks::Within(skew) => {
                let clock = SkewedClock { objects, skew };
                let ends =
                    (clock.completion_time_with_skew(self.span), clock.invocation_time(other.span));
                let is_earlier_in_session = self.span.is_acknowledged
                    && self.span.process == other.span.process
                    && self.span.call < other.span.call;
                matches!(ends, (Some(end), Some(start)) if end < start)
                    || skew.is_zero() && is_earlier_in_session
            }
        }
    }
}
