//! Dependency graphs of operations, with real-time, reads-from and anti-dependency edges.
//!
//! A *certain* edge holds in every order that contains both of its operations. A cycle of certain
//! edges between operations that took effect is therefore a visible proof that no valid order
//! exists. The edge kinds are those of Adya, Liskov and O'Neil ("Generalized isolation level
//! definitions", ICDE 2000), plus real time. Not every violation shows as a cycle, because an order
//! may depend only on which of several equal values was read.

use std::fmt::Write;
use std::mem;

use petgraph::Direction;
use petgraph::algo::tarjan_scc;
use petgraph::dot::{Config, Dot, RankDir};
use petgraph::graph::{DiGraph, EdgeReference, NodeIndex};
use petgraph::visit::{EdgeFiltered, EdgeRef};
use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};

use super::sentence::describe_action;
use super::{Explanation, state_after};
use crate::history::operation::{History, OpId, Outcome};
use crate::model::built_in::Model;
use crate::model::cause::Role;
use crate::model::interned::{InternedObject, InternedSpecification};
use crate::model::record::OperationRecord;
use crate::model::{Call, ModelError, Part, Specification, Visitor};

/// The reason why one operation (the source) precedes another (the target).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Relation {
    /// The source completed before the target was invoked. Edges implied by transitivity are
    /// omitted.
    RealTime,
    /// The target observed a value that only the source could have written.
    ReadsFrom,
    /// The target may have observed the source's value. This is the only relation that is not
    /// certain.
    MayReadFrom,
    /// The target overwrote the value that the source observed, and nothing wrote that value again.
    AntiDependency,
}

impl Relation {
    /// Returns `true` if every valid order must respect this relation.
    pub fn is_certain(self) -> bool {
        self != Relation::MayReadFrom
    }
}

/// A node of the dependency graph: an operation and its role in proving the violation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// The operation.
    pub operation: OperationRecord,
    /// The operation's role in the proof, if it has one.
    pub role: Option<Role>,
}

/// The dependency graph of a subset of a history's operations.
#[derive(Clone, Debug)]
pub struct ConflictGraph {
    /// The operations in invocation order, and the relations between them.
    pub graph: DiGraph<Node, Relation>,
}

impl ConflictGraph {
    /// Builds the graph of the operations that `explanation` mentions. Failed operations have no
    /// edges.
    ///
    /// # Errors
    ///
    /// [`ModelError`] if the model cannot decode the history.
    pub fn of(
        history: &History,
        model: &Model,
        explanation: &Explanation,
    ) -> Result<Self, ModelError> {
        let mentioned: Vec<OpId> = explanation.operations.iter().map(|record| record.id).collect();
        let start = explanation.start.as_ref().map_or(&[][..], |start| &start.operations);
        let mut graph = Self::of_operations(history, model, &mentioned, start)?;
        for node in graph.graph.node_weights_mut() {
            let is_this_node = |id: OpId| id == node.operation.id;
            let evidence =
                explanation.proof.iter().find(|evidence| is_this_node(evidence.operation));
            let unplaced = is_this_node(explanation.operation).then_some(Role::Unplaced);
            node.role = evidence.map(|evidence| evidence.role).or(unplaced);
        }
        Ok(graph)
    }

    /// Builds the graph of `operations`, starting from the state reached by applying `start` in
    /// order.
    ///
    /// # Errors
    ///
    /// [`ModelError`] if the model cannot decode the history.
    pub fn of_operations(
        history: &History,
        model: &Model,
        operations: &[OpId],
        start: &[OpId],
    ) -> Result<Self, ModelError> {
        let mut graph = DiGraph::new();
        let mut nodes = FxHashMap::default();
        let mut by_call = operations.to_vec();
        crate::common::sort::by_key(&mut by_call, |&id| history.operation(id).call());
        by_call.dedup();
        for &id in &by_call {
            let operation = OperationRecord::new(history.operation(id));
            nodes.insert(id, graph.add_node(Node { operation, role: None }));
        }
        let precedence = precedence(history, &by_call);
        for edge in precedence.edge_references() {
            let [from, to] = [edge.source(), edge.target()].map(|node| nodes[&precedence[node]]);
            graph.add_edge(from, to, Relation::RealTime);
        }
        for (from, to, relation) in
            model.decode(history, DataDependencyFinder { nodes: &nodes, start })?
        {
            graph.add_edge(from, to, relation);
        }
        Ok(ConflictGraph { graph })
    }

    /// Returns the cycles among operations that must have taken effect, using only edges that every
    /// valid order must respect. Each cycle is listed in invocation order, and proves that the
    /// operations have no valid order.
    pub fn cycles(&self) -> Vec<Vec<OpId>> {
        let took_effect = self.took_effect();
        let is_binding = |edge: EdgeReference<'_, Relation>| {
            edge.weight().is_certain()
                && [edge.source(), edge.target()].iter().all(|node| took_effect[node.index()])
        };
        let mut cycles: Vec<Vec<NodeIndex>> =
            tarjan_scc(&EdgeFiltered::from_fn(&self.graph, is_binding));
        cycles.retain(|nodes| nodes.len() > 1);
        cycles.iter_mut().for_each(|nodes| nodes.sort_unstable());
        cycles.sort_unstable();
        let id = |node: NodeIndex| self.graph[node].operation.id;
        cycles.into_iter().map(|nodes| nodes.into_iter().map(id).collect()).collect()
    }

    /// Returns, for each node, whether its operation must have taken effect: it succeeded, or an
    /// operation that took effect read from it.
    fn took_effect(&self) -> Vec<bool> {
        let mut took_effect = vec![false; self.graph.node_count()];
        let succeeded = |node: &NodeIndex| self.graph[*node].operation.outcome == Outcome::Ok;
        let mut next: Vec<NodeIndex> = self.graph.node_indices().filter(succeeded).collect();
        while let Some(node) = next.pop() {
            if !mem::replace(&mut took_effect[node.index()], true) {
                let seen = self.graph.edges_directed(node, Direction::Incoming);
                let seen = seen.filter(|edge| *edge.weight() == Relation::ReadsFrom);
                next.extend(seen.map(|edge| edge.source()));
            }
        }
        took_effect
    }

    /// Formats the graph in Graphviz's DOT language, with cycles highlighted.
    pub fn to_dot(&self) -> String {
        let cycles = self.cycles();
        let on_cycle = |nodes: [NodeIndex; 2]| {
            let ids = nodes.map(|node| self.graph[node].operation.id);
            cycles.iter().any(|cycle| ids.iter().all(|id| cycle.contains(id)))
        };
        let edge = |_: &DiGraph<Node, Relation>, edge: EdgeReference<'_, Relation>| {
            edge_attributes(*edge.weight(), on_cycle([edge.source(), edge.target()]))
        };
        let node =
            |_: &DiGraph<Node, Relation>, (_, node): (NodeIndex, &Node)| node.dot_attributes();
        let config = [Config::NodeNoLabel, Config::EdgeNoLabel, Config::RankDir(RankDir::LR)];
        format!("{:?}", Dot::with_attr_getters(&self.graph, &config, &edge, &node))
    }
}

/// Returns the transitive reduction of the real-time order on `operations`. An edge means that its
/// source completed before its target was invoked. Failed operations have no edges.
pub fn precedence(history: &History, operations: &[OpId]) -> DiGraph<OpId, ()> {
    let mut graph = DiGraph::new();
    let mut points: Vec<(u32, u32, NodeIndex)> = Vec::new();
    for &id in operations {
        let (operation, node) = (history.operation(id), graph.add_node(id));
        if operation.outcome() != Outcome::Fail {
            points.push((operation.call(), operation.ret(), node));
        }
    }
    let mut returns: Vec<(u32, u32, NodeIndex)> =
        points.iter().map(|&(call, ret, node)| (ret, call, node)).collect();
    returns.sort_unstable();
    // `latest[i]` is the latest invocation among the first `i + 1` operations to complete.
    let latest: Vec<u32> = returns
        .iter()
        .scan(0, |latest, &(_, call, _)| {
            *latest = call.max(*latest);
            Some(*latest)
        })
        .collect();
    for (call, _, node) in points {
        let completed = returns.partition_point(|&(ret, ..)| ret < call);
        let Some(latest) = completed.checked_sub(1).map(|last| latest[last]) else { continue };
        // Omit edges that transitivity implies: if A completed before B was invoked, and B
        // completed before this operation was invoked, A needs no edge to this operation.
        let direct = returns[..completed].partition_point(|&(ret, ..)| ret < latest);
        for &(_, _, before) in &returns[direct..completed] {
            graph.add_edge(before, node, ());
        }
    }
    graph
}

/// Visitor that finds the model-specific edges: reads-from and anti-dependencies.
struct DataDependencyFinder<'a> {
    nodes: &'a FxHashMap<OpId, NodeIndex>,
    start: &'a [OpId],
}

type Edge = (NodeIndex, NodeIndex, Relation);

impl Visitor for DataDependencyFinder<'_> {
    type Output = Vec<Edge>;

    fn visit<S: Specification>(self, parts: Vec<Part<S>>) -> Vec<Edge> {
        let mut edges = Vec::new();
        for part in &parts {
            let mut calls = Vec::new();
            for call in &part.calls {
                if self.nodes.contains_key(&call.id) {
                    calls.push(call.clone());
                }
            }
            if !calls.is_empty() {
                let (object, calls) = InternedSpecification::new(&part.specification, &calls);
                let start = object.intern_state(state_after(part, self.start));
                edges.extend(self.edges_of_object(&object, start, &calls));
            }
        }
        edges
    }
}

impl DataDependencyFinder<'_> {
    /// Returns the edges between `calls`, which start from `state`.
    fn edges_of_object(
        &self,
        object: &dyn InternedObject<'_>,
        state: u32,
        calls: &[Call<u32>],
    ) -> Vec<Edge> {
        let node = |call: &Call<u32>| self.nodes[&call.id];
        let mut edges = Vec::new();
        for reader in calls {
            let sources = operations_observable_by(object, calls, reader);
            let is_certain = sources.len() == 1 && object.step(state, reader.operation).is_none();
            let relation = if is_certain { Relation::ReadsFrom } else { Relation::MayReadFrom };
            edges.extend(sources.iter().map(|source| (node(source), node(reader), relation)));
            let overwriters = |other: &&Call<u32>| {
                sources.iter().all(|source| source.ret < other.call)
                    && other.id != reader.id
                    && invalidates_read(object, state, other.operation, reader.operation)
            };
            let overwriters = calls.iter().filter(overwriters);
            edges.extend(
                overwriters.map(|other| (node(reader), node(other), Relation::AntiDependency)),
            );
        }
        edges
    }
}

/// Returns the operations whose effects `reader` may have observed. Removing any other operation
/// from a valid order leaves `reader` valid.
fn operations_observable_by<'a>(
    object: &dyn InternedObject<'_>,
    calls: &'a [Call<u32>],
    reader: &Call<u32>,
) -> Vec<&'a Call<u32>> {
    let others = calls.iter().filter(|call| call.id != reader.id);
    others.filter(|call| object.observes(reader.operation, call.operation)).collect()
}

/// Returns `true` if `writer` overwrites the state with a value that makes the result of `reader`
/// impossible. `reader` must then precede `writer`, unless its value is written again.
fn invalidates_read(object: &dyn InternedObject<'_>, state: u32, writer: u32, reader: u32) -> bool {
    let overwritten = || object.step(state, writer);
    object.overwrites(writer)
        && !object.observes(reader, writer)
        && overwritten().is_some_and(|state| object.step(state, reader).is_none())
}

impl Node {
    /// Returns the node's DOT attributes.
    fn dot_attributes(&self) -> String {
        let record = &self.operation;
        let place = record.ret.unwrap_or(record.call);
        let mut label = format!("{} {}\n{place}", record.client_label(), describe_action(record));
        if let Some(role) = self.role {
            let _ = write!(label, "\n{}", role.as_str());
        }
        let style = match record.outcome {
            Outcome::Ok => "solid",
            Outcome::Info => "dashed",
            Outcome::Fail => "dotted",
        };
        let color = if self.role == Some(Role::Unplaced) { "red" } else { "black" };
        format!("label=\"{}\", shape=box, style={style}, color={color}", escape_dot_string(&label))
    }
}

fn edge_attributes(relation: Relation, on_cycle: bool) -> String {
    let (label, style, color) = match relation {
        Relation::RealTime => ("", "solid", "gray40"),
        Relation::ReadsFrom => ("seen by", "solid", "blue"),
        Relation::MayReadFrom => ("maybe seen by", "dotted", "blue"),
        Relation::AntiDependency => ("overwritten by", "dashed", "red"),
    };
    let width = if on_cycle && relation.is_certain() { 2 } else { 1 };
    format!("label=\"{label}\", style={style}, color={color}, penwidth={width}")
}

/// Escapes `text` for a quoted DOT string.
fn escape_dot_string(text: &str) -> String {
    text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}
