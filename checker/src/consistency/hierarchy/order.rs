//! The graph of ordering constraints, and the shortest cycles that prove it unsatisfiable.
//!
//! Session order and reads-from are the base edges. A consistency model adds *forced* edges: if
//! write w1 precedes a read that returns w2, then w1 precedes w2. Each forced edge records its read
//! and its stage. A path of edges from earlier stages, from w1 to the read, justifies the edge, so
//! a complete proof can be reconstructed.

use std::collections::VecDeque;

use petgraph::algo::kosaraju_scc;
use petgraph::graph::{DiGraph, EdgeIndex, NodeIndex};
use petgraph::visit::EdgeRef;
use rustc_hash::{FxHashMap, FxHashSet};
use serde::{Deserialize, Serialize};

use super::trace::Trace;

/// The reason why one operation precedes another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Reason {
    /// The second operation read the value that the first wrote.
    ReadFrom,
    /// One process performed both operations, in this order.
    SessionOrder,
    /// The second operation overwrote the value that the first wrote or read.
    OverwrittenBy,
    /// The first operation completed before the second was invoked.
    RealTime,
}

/// An ordering constraint between two nodes that a read forces.
#[derive(Clone, Copy, Debug)]
pub(super) struct Forced {
    pub(super) from: u32,
    pub(super) to: u32,
    /// The read that forces the edge.
    pub(super) by: u32,
    /// Endpoints of the path that justifies the edge.
    pub(super) because: [u32; 2],
    /// Stage at which the edge was derived, from 1. The edge follows from edges of earlier stages.
    pub(super) stage: u32,
}

impl Forced {
    /// Orders write `from` before write `to`, because the read `by` follows `from` but returned
    /// `to`.
    pub(super) fn by_read(from: u32, to: u32, by: u32, stage: u32) -> Self {
        Forced { from, to, by, because: [from, by], stage }
    }
}

/// The label of an edge: its reason and, for a forced edge, its justification.
#[derive(Clone, Copy, Debug)]
pub(super) struct EdgeLabel {
    pub(super) reason: Reason,
    /// The read that forces the edge, if any.
    pub(super) by: Option<u32>,
    because: [u32; 2],
    stage: u32,
}

impl EdgeLabel {
    /// Returns the label of an edge that holds in every model.
    fn certain(reason: Reason) -> Self {
        EdgeLabel { reason, by: None, because: [0; 2], stage: 0 }
    }

    /// Returns the label of the edge from a read to the write that overwrote the value it returned.
    pub(super) fn missed() -> Self {
        EdgeLabel::certain(Reason::OverwrittenBy)
    }
}

/// One edge of a path or cycle.
#[derive(Clone, Copy, Debug)]
pub(super) struct Step {
    pub(super) from: u32,
    pub(super) to: u32,
    pub(super) label: EdgeLabel,
}

/// The graph of ordering constraints over the nodes of a trace.
#[derive(Clone, Debug)]
pub(super) struct Order {
    graph: DiGraph<(), EdgeLabel>,
}

/// Maximum number of nodes to visit while looking for a shorter cycle.
const MAX_VISITS: usize = 2_000_000;

impl Order {
    /// Builds the graph from session order, reads-from and `forced`. `is_in` selects the nodes, and
    /// `is_seen` selects the reads that get a reads-from edge.
    pub(super) fn of(
        trace: &Trace,
        is_in: impl Fn(u32) -> bool,
        is_seen: impl Fn(u32) -> bool,
        forced: &[Forced],
    ) -> Self {
        let mut order = Order::without_sessions(trace, |read| is_in(read) && is_seen(read), forced);
        for node in (0..trace.len() as u32).filter(|node| is_in(*node)) {
            if let Some(before) = trace.before(node) {
                order.follow(before, node);
            }
        }
        order
    }

    /// Builds the graph from `forced` and the reads-from edges of the reads that `is_seen` selects.
    pub(super) fn without_sessions(
        trace: &Trace,
        is_seen: impl Fn(u32) -> bool,
        forced: &[Forced],
    ) -> Self {
        let mut graph = DiGraph::with_capacity(trace.len(), 2 * trace.len() + forced.len());
        (0..trace.len()).for_each(|_| {
            graph.add_node(());
        });
        let mut order = Order { graph };
        for node in (0..trace.len() as u32).filter(|node| is_seen(*node)) {
            if let Some(source) = trace.source(node) {
                order.add_edge(source, node, EdgeLabel::certain(Reason::ReadFrom));
            }
        }
        order.force(forced);
        order
    }

    /// Adds a session-order edge from `before` to `node`.
    pub(super) fn follow(&mut self, before: u32, node: u32) {
        self.add_edge(before, node, EdgeLabel::certain(Reason::SessionOrder));
    }

    /// Adds the `forced` edges.
    pub(super) fn force(&mut self, forced: &[Forced]) {
        for &Forced { from, to, by, because, stage } in forced {
            let reason = Reason::OverwrittenBy;
            self.add_edge(from, to, EdgeLabel { reason, by: Some(by), because, stage });
        }
    }

    fn add_edge(&mut self, from: u32, to: u32, label: EdgeLabel) {
        self.graph.add_edge(NodeIndex::from(from), NodeIndex::from(to), label);
    }

    /// Returns the nodes in topological order, or `None` if the graph has a cycle.
    pub(super) fn sorted(&self) -> Option<Vec<u32>> {
        let order = petgraph::algo::toposort(&self.graph, None).ok()?;
        Some(order.into_iter().map(|node| node.index() as u32).collect())
    }

    /// Returns the shortest cycle found within [`MAX_VISITS`], or `None` if the graph is acyclic.
    pub(super) fn cycle(&self) -> Option<Vec<Step>> {
        let mut component = vec![0; self.graph.node_count()];
        let mut size = Vec::new();
        // Kosaraju's algorithm and `toposort` are iterative, which matters because a session can be
        // as long as the history.
        for nodes in kosaraju_scc(&self.graph) {
            nodes.iter().for_each(|node| component[node.index()] = size.len());
            size.push(nodes.len());
        }
        let is_inside =
            |from: NodeIndex, to: NodeIndex| component[from.index()] == component[to.index()];
        // Session order is acyclic, so every cycle contains another kind of edge. Try forced edges
        // first: there are few of them.
        let mut closing: Vec<EdgeIndex> = Vec::new();
        for edge in self.graph.edge_references() {
            let may_close = edge.weight().reason != Reason::SessionOrder;
            if may_close && is_inside(edge.source(), edge.target()) {
                closing.push(edge.id());
            }
        }
        closing.sort_by_key(|edge| std::cmp::Reverse(self.graph[*edge].stage));
        let (mut best, mut visits): (Option<Vec<Step>>, usize) = (None, 0);
        for edge in closing {
            let (from, to) = self.graph.edge_endpoints(edge)?;
            visits += size[component[from.index()]];
            let path =
                self.search(to, from, |_, node| component[node.index()] == component[to.index()]);
            let step = self.step(edge);
            let cycle = path.map(|path| merge_session_steps(std::iter::once(step).chain(path)));
            if let Some(cycle) = cycle
                && best.as_ref().is_none_or(|best| cycle.len() < best.len())
            {
                best = Some(cycle);
            }
            if visits > MAX_VISITS {
                break;
            }
        }
        best
    }

    /// Returns the shortest path from `from` to `to` that uses only edges of stages before `stage`.
    pub(super) fn path(&self, from: u32, to: u32, stage: u32) -> Option<Vec<Step>> {
        let (from, to) = (NodeIndex::from(from), NodeIndex::from(to));
        let path = self.search(from, to, |label, _| label.stage < stage)?;
        Some(merge_session_steps(path.into_iter()))
    }

    /// Returns the nodes of `steps` and, recursively, of the paths that justify their forced edges.
    pub(super) fn proof(&self, steps: &[Step]) -> Vec<u32> {
        let mut nodes = Vec::new();
        let mut expanded: FxHashSet<(u32, u32)> = FxHashSet::default();
        let mut next: Vec<Step> = steps.to_vec();
        while let Some(step) = next.pop() {
            nodes.extend([step.from, step.to]);
            let Some(by) = step.label.by else { continue };
            nodes.push(by);
            if expanded.insert((step.from, step.to)) {
                let [from, to] = step.label.because;
                next.extend(self.path(from, to, step.label.stage).unwrap_or_default());
            }
        }
        nodes
    }

    fn step(&self, edge: EdgeIndex) -> Step {
        let (from, to) = self.graph.edge_endpoints(edge).expect("the edge is in the graph");
        Step { from: from.index() as u32, to: to.index() as u32, label: self.graph[edge] }
    }

    /// Returns a path with the fewest edges, not counting session-order edges (0-1 BFS).
    fn search(
        &self,
        from: NodeIndex,
        to: NodeIndex,
        may_use: impl Fn(&EdgeLabel, NodeIndex) -> bool,
    ) -> Option<Vec<Step>> {
        let mut best_edge: FxHashMap<NodeIndex, (u32, Option<EdgeIndex>)> = FxHashMap::default();
        best_edge.insert(from, (0, None));
        let mut next = VecDeque::from([(0, from)]);
        while let Some((distance, node)) = next.pop_front() {
            if node == to {
                break;
            }
            if best_edge[&node].0 < distance {
                continue;
            }
            for edge in self.graph.edges(node).filter(|edge| may_use(edge.weight(), edge.target()))
            {
                let is_free = edge.weight().reason == Reason::SessionOrder;
                let reached = distance + u32::from(!is_free);
                let is_shorter =
                    best_edge.get(&edge.target()).is_none_or(|(shortest, _)| reached < *shortest);
                if is_shorter {
                    best_edge.insert(edge.target(), (reached, Some(edge.id())));
                    match is_free {
                        true => next.push_front((reached, edge.target())),
                        false => next.push_back((reached, edge.target())),
                    }
                }
            }
        }
        let mut path = Vec::new();
        let mut edge = best_edge.get(&to)?.1;
        while let Some(last) = edge {
            let step = self.step(last);
            path.push(step);
            edge = best_edge[&NodeIndex::from(step.from)].1;
        }
        path.reverse();
        Some(path)
    }
}

/// Merges consecutive session-order steps into one.
fn merge_session_steps(steps: impl Iterator<Item = Step>) -> Vec<Step> {
    let mut merged: Vec<Step> = Vec::new();
    for step in steps {
        match merged.last_mut() {
            Some(last) if [last.label.reason, step.label.reason] == [Reason::SessionOrder; 2] => {
                last.to = step.to;
            }
            _ => merged.push(step),
        }
    }
    merged
}
