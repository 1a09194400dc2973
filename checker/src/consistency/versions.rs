//! The known part of a register's version order.
//!
//! A convergent store puts the writes to a key in one total order (Burckhardt 2014, section 4.3:
//! *arbitration*), which clients cannot observe directly. Three kinds of constraint are certain:
//! the initial value comes first; a compare-and-set follows its expected value; and the store's
//! [`Clocks`] order some pairs of writes. Each guarantee adds further constraints, and is violated
//! if they create a cycle.
//!
//! "Completed before the other was invoked" would need a quadratic number of edges. It is encoded
//! as a chain of link nodes instead, one per invocation: each write has an edge to the first link
//! after its completion, and each link has an edge to the write invoked there.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use petgraph::algo::{kosaraju_scc, toposort};
use petgraph::graph::{DiGraph, EdgeIndex, NodeIndex};
use petgraph::visit::EdgeRef;
use rustc_hash::FxHashMap;

use super::Clocks;
use super::causality::unique;
use super::objects::{Object, Objects, Span, Write};
use crate::history::{OpId, ValueId};

/// A timestamp and the graph node that it belongs to.
type Instant = (u64, NodeIndex);

/// The reason why one version precedes another.
#[derive(Clone, Debug)]
pub(super) enum Constraint {
    /// An auxiliary edge of a chain, with no meaning of its own.
    Chain,
    /// An edge into a session's chain, from the version that this operation wrote or read.
    Access(OpId),
    /// The initial value precedes every write.
    Initial,
    /// One write completed before the other was invoked.
    Clock,
    /// A compare-and-set replaced the value.
    Replaced,
    /// This final read returned the newer version.
    FinalRead(OpId),
    /// A session performed these two operations in this order.
    Session(OpId, OpId),
}

/// A node of the graph: the initial value, a write (by index), or a link of a chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Version {
    Initial,
    Of(usize),
    Link,
}

/// The graph of known constraints on a register's version order.
#[derive(Debug)]
pub(super) struct Versions<'a, 'h> {
    object: &'a Object<'h>,
    graph: DiGraph<Version, Constraint>,
    initial: NodeIndex,
    /// The graph node of each write.
    nodes: Vec<NodeIndex>,
    required_edges: Vec<EdgeIndex>,
}

impl<'a, 'h> Versions<'a, 'h> {
    /// Builds the graph with the constraints from the initial value and from compare-and-sets.
    pub(super) fn of(object: &'a Object<'h>) -> Self {
        let mut graph = DiGraph::new();
        let initial = graph.add_node(Version::Initial);
        let nodes: Vec<NodeIndex> =
            (0..object.writes.len()).map(|write| graph.add_node(Version::Of(write))).collect();
        for (write, node) in object.writes.iter().zip(&nodes) {
            graph.add_edge(initial, *node, Constraint::Initial);
            // An expected value of `NIL` is ambiguous: it may be the initial value or the result of
            // a delete.
            let found = write.found.filter(|found| *found != ValueId::NIL);
            let found = found.and_then(|found| unique(object, found));
            // An indeterminate compare-and-set may not have taken effect, and none can observe a
            // later write.
            if let Some(found) = found.filter(|_| write.span.is_acknowledged)
                && object.writes[found].span.call < write.span.ret
                && nodes[found] != *node
            {
                graph.add_edge(nodes[found], *node, Constraint::Replaced);
            }
        }
        Versions { object, graph, initial, nodes, required_edges: Vec::new() }
    }

    /// Adds the constraints that `clocks` implies.
    pub(super) fn order_by_clock(&mut self, objects: &Objects<'_>, clocks: Clocks) {
        match clocks {
            Clocks::Unknown => {}
            Clocks::Within(skew) => {
                let clock = Clock { objects, skew };
                let (mut starts, mut ends) = (Vec::new(), Vec::new());
                for (write, node) in self.object.writes.iter().zip(&self.nodes) {
                    starts.extend(clock.start(write.span).map(|start| (start, *node)));
                    ends.extend(clock.end(write.span).map(|end| (end, *node)));
                }
                self.timeline(starts, ends);
            }
            Clocks::Hybrid => {
                for (starts, ends) in self.by_node().into_values() {
                    self.timeline(starts, ends);
                }
            }
        }
    }

    /// Returns, for each store node, the invocations of its writes and the completions of its
    /// writes and reads.
    fn by_node(&self) -> BTreeMap<&'h str, (Vec<Instant>, Vec<Instant>)> {
        let mut nodes: BTreeMap<&str, (Vec<Instant>, Vec<Instant>)> = BTreeMap::new();
        for (write, node) in self.object.writes.iter().zip(&self.nodes) {
            if let Some(at) = write.node {
                let (starts, ends) = nodes.entry(at).or_default();
                starts.push((u64::from(write.span.call), *node));
                ends.push((u64::from(write.span.ret), *node));
            }
        }
        for read in &self.object.reads {
            let seen = unique(self.object, read.value()).filter(|_| !read.seen.is_empty());
            if let (Some(at), Some(seen)) = (read.node, seen)
                && self.object.writes[seen].span.call < read.span.ret
            {
                let ends = &mut nodes.entry(at).or_default().1;
                ends.push((u64::from(read.span.ret), self.nodes[seen]));
            }
        }
        nodes
    }

    /// Orders each version in `ends` before every version in `starts` that has a later timestamp.
    fn timeline(&mut self, mut starts: Vec<Instant>, ends: Vec<Instant>) {
        starts.sort_unstable();
        let links: Vec<NodeIndex> = starts.iter().map(|_| self.link()).collect();
        for (number, (_, node)) in starts.iter().enumerate() {
            self.graph.add_edge(links[number], *node, Constraint::Clock);
            if let Some(next) = links.get(number + 1) {
                self.graph.add_edge(links[number], *next, Constraint::Chain);
            }
        }
        for (end, node) in ends {
            let next = starts.partition_point(|(start, _)| *start <= end);
            if let Some(link) = links.get(next) {
                self.graph.add_edge(node, *link, Constraint::Chain);
            }
        }
    }

    /// Returns the graph node of the initial value.
    pub(super) fn initial(&self) -> NodeIndex {
        self.initial
    }

    /// Returns the graph node of `write`.
    pub(super) fn node(&self, write: usize) -> NodeIndex {
        self.nodes[write]
    }

    /// Returns the write that `node` represents, if any.
    pub(super) fn write(&self, node: NodeIndex) -> Option<usize> {
        match self.graph[node] {
            Version::Of(write) => Some(write),
            Version::Initial | Version::Link => None,
        }
    }

    /// Adds a link node for building a chain.
    pub(super) fn link(&mut self) -> NodeIndex {
        self.graph.add_node(Version::Link)
    }

    /// Adds an edge that orders `older` before `newer`.
    pub(super) fn connect(&mut self, older: NodeIndex, newer: NodeIndex, why: Constraint) {
        self.graph.add_edge(older, newer, why);
    }

    /// Adds an edge that the guarantee being checked requires. Reported cycles contain such an
    /// edge.
    pub(super) fn require(&mut self, older: NodeIndex, newer: NodeIndex, why: Constraint) {
        let edge = self.graph.add_edge(older, newer, why);
        self.required_edges.push(edge);
    }

    /// Returns whether the constraints contain a cycle.
    pub(super) fn is_cyclic(&self) -> bool {
        toposort(&self.graph, None).is_err()
    }

    /// Returns all writes that are certainly newer than `write`.
    pub(super) fn after(&self, write: usize) -> Vec<usize> {
        let mut seen = vec![false; self.graph.node_count()];
        let mut next = vec![self.nodes[write]];
        let mut after = Vec::new();
        while let Some(node) = next.pop() {
            for newer in self.graph.neighbors(node) {
                if !std::mem::replace(&mut seen[newer.index()], true) {
                    next.push(newer);
                    if let Version::Of(newer) = self.graph[newer] {
                        after.push(newer);
                    }
                }
            }
        }
        after
    }

    /// Returns the shortest cycle found through a required edge, starting with that edge, or `None`
    /// if there is no such cycle.
    pub(super) fn cycle(&self) -> Option<Vec<Step>> {
        let mut component = vec![0; self.graph.node_count()];
        // Kosaraju's algorithm and `toposort` are iterative, which matters because a chain can be
        // as long as the history.
        for (number, nodes) in kosaraju_scc(&self.graph).into_iter().enumerate() {
            nodes.into_iter().for_each(|node| component[node.index()] = number);
        }
        let ends =
            |edge: EdgeIndex| self.graph.edge_endpoints(edge).expect("the edge is in the graph");
        let on_cycle = self.required_edges.iter().copied().filter(|edge| {
            let (from, to) = ends(*edge);
            component[from.index()] == component[to.index()]
        });
        let cycles = on_cycle.take(MAX_CYCLES).filter_map(|edge| {
            let (from, to) = ends(edge);
            let mut edges = vec![edge];
            edges.extend(self.path(to, from, &component)?);
            Some(self.steps(&edges))
        });
        cycles.min_by_key(Vec::len)
    }

    /// Returns a shortest path from `from` to `to` within their strongly connected component.
    fn path(&self, from: NodeIndex, to: NodeIndex, component: &[usize]) -> Option<Vec<EdgeIndex>> {
        let mut parent_edge: FxHashMap<NodeIndex, Option<EdgeIndex>> = FxHashMap::default();
        parent_edge.insert(from, None);
        let mut next = VecDeque::from([from]);
        while let Some(node) = next.pop_front() {
            if node == to {
                break;
            }
            for edge in self.graph.edges(node) {
                let target = edge.target();
                if component[target.index()] == component[from.index()]
                    && !parent_edge.contains_key(&target)
                {
                    parent_edge.insert(target, Some(edge.id()));
                    next.push_back(target);
                }
            }
        }
        let mut path = Vec::new();
        let mut node = to;
        while let Some(edge) = *parent_edge.get(&node)? {
            path.push(edge);
            node = self.graph.edge_endpoints(edge)?.0;
        }
        path.reverse();
        Some(path)
    }

    /// Converts the edges of a cycle to steps between versions, skipping link nodes.
    fn steps(&self, edges: &[EdgeIndex]) -> Vec<Step> {
        let ends =
            |edge: EdgeIndex| self.graph.edge_endpoints(edge).expect("the edge is in the graph");
        let is_link = |node: NodeIndex| self.graph[node] == Version::Link;
        // If the first edge leaves a link node, start at the version where its chain begins.
        let shift = edges.iter().rposition(|edge| !is_link(ends(*edge).0)).unwrap_or(0);
        let shift = if is_link(ends(edges[0]).0) { shift } else { 0 };
        let mut steps = Vec::new();
        let mut open_step: Option<(NodeIndex, Constraint)> = None;
        for edge in edges[shift..].iter().chain(&edges[..shift]) {
            let (from, to) = ends(*edge);
            let (start, why) = open_step.take().unwrap_or((from, Constraint::Chain));
            let why = match (&why, &self.graph[*edge]) {
                (_, Constraint::Chain) => why,
                (Constraint::Access(first), Constraint::Session(_, second)) => {
                    Constraint::Session(*first, *second)
                }
                (_, next) => next.clone(),
            };
            if is_link(to) {
                open_step = Some((start, why));
            } else {
                steps.push(Step { older: self.graph[start], newer: self.graph[to], why });
            }
        }
        steps
    }
}

/// Maximum number of cycles to compare when looking for the shortest.
const MAX_CYCLES: usize = 256;

/// One step of a cycle.
#[derive(Clone, Debug)]
pub(super) struct Step {
    pub(super) older: Version,
    pub(super) newer: Version,
    pub(super) why: Constraint,
}

/// Computes the start and end times of operations, allowing for clock skew.
struct Clock<'a, 'h> {
    objects: &'a Objects<'h>,
    skew: Duration,
}

impl Clock<'_, '_> {
    /// Returns the invocation time. Without skew only the order matters, so it returns the rank,
    /// which exists even without timestamps.
    fn start(&self, span: Span) -> Option<u64> {
        match self.skew.is_zero() {
            true => Some(u64::from(span.call)),
            false => self.objects.history.operation(span.id).call_time(),
        }
    }

    /// Returns the time after which any newly invoked write is newer, or `None` for an
    /// indeterminate write.
    fn end(&self, span: Span) -> Option<u64> {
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
    /// Returns whether `clocks` alone implies that this write is older than `other`.
    pub(super) fn is_older(
        &self,
        other: &Write<'_>,
        objects: &Objects<'_>,
        clocks: Clocks,
    ) -> bool {
        match clocks {
            Clocks::Unknown => false,
            Clocks::Hybrid => {
                let is_same_node = self.node.is_some() && self.node == other.node;
                is_same_node && self.span.ret < other.span.call
            }
            Clocks::Within(skew) => {
                let clock = Clock { objects, skew };
                let ends = (clock.end(self.span), clock.start(other.span));
                matches!(ends, (Some(end), Some(start)) if end < start)
            }
        }
    }
}
