//! Recomputes every vector clock from each node's event order and from the messages, and compares
//! it with the recorded clock.
//!
//! *Happened before* (Lamport 1978, §2) is the graph with an edge from each event of a node to the
//! next, and from the send event of a message to each of its receive events. Events are visited in
//! topological order, and each clock must follow from its predecessors' clocks by Fidge's and
//! Mattern's rules.

use std::collections::BTreeMap;

use petgraph::algo::toposort;
use petgraph::graph::{DiGraph, NodeIndex};
use rashomon_stores::internal::clock::vector::Vector;
use rashomon_stores::internal::observe::trace::{Event, Kind};
use rashomon_stores::replica::NodeId;

use super::{EventId, TraceError, Traces};

/// The identity of a message: sender, sender's incarnation, receiver and sequence number.
type MessageId = (NodeId, u64, NodeId, u64);

/// Counts of the verified events and messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Verified {
    /// Number of events whose clocks are correct.
    pub events: usize,
    /// Number of send events.
    pub sent: usize,
    /// Number of receive events with a matching send event.
    pub received: usize,
    /// Number of receive events whose sender has no event trace. Their vector clocks cannot be
    /// verified, and are assumed to be correct.
    pub believed: usize,
}

/// An inconsistency in the vector clocks.
#[derive(Debug, thiserror::Error)]
pub enum VerifyError {
    /// The traces are malformed.
    #[error(transparent)]
    Trace(#[from] TraceError),
    /// A message was received but never sent.
    #[error("event {0} receives a message, but the sender's trace has no matching send event")]
    NeverSent(EventId),
    /// The happened-before relation has a cycle.
    #[error("the happened-before relation has a cycle through event {0}")]
    Cycle(EventId),
    /// A recorded clock differs from the recomputed one.
    #[error("the clock of {name} is {found}, but should be {expected}")]
    Clock {
        /// The event with the wrong clock.
        name: EventId,
        /// The recorded clock.
        found: Vector,
        /// The recomputed clock.
        expected: Vector,
    },
}

/// The happened-before graph, with direct edges only.
pub type Graph<'a> = DiGraph<&'a Event, ()>;

/// Verifies the clock of every event.
///
/// # Errors
/// Returns the first inconsistency.
pub fn verify(traces: &Traces) -> Result<Verified, VerifyError> {
    let (graph, mut verified) = graph(traces)?;
    let sorted = toposort(&graph, None);
    let sorted = sorted.map_err(|cycle| VerifyError::Cycle(EventId::of(graph[cycle.node_id()])))?;
    for index in sorted {
        let event = graph[index];
        let expected = expected_clock(&graph, index);
        if event.clock != expected {
            let (name, found) = (EventId::of(event), event.clock.clone());
            return Err(VerifyError::Clock { name, found, expected });
        }
        verified.events += 1;
    }
    Ok(verified)
}

/// Computes the clock of the event at `index` from the clocks of its direct predecessors.
fn expected_clock(graph: &Graph, index: NodeIndex) -> Vector {
    let event = graph[index];
    let mut clock = Vector::new();
    let mut remote_predecessors = 0;
    for predecessor in graph.neighbors_directed(index, petgraph::Incoming) {
        clock.merge(&graph[predecessor].clock);
        remote_predecessors += usize::from(graph[predecessor].node != event.node);
    }
    if remote_predecessors == 0 && matches!(event.kind, Kind::Receive { .. }) {
        // The sender has no event trace, so take the other nodes' entries from the recorded vector
        // clock without verifying them.
        let remote_entries = event.clock.iter().filter(|(node, _)| *node != event.node);
        remote_entries.for_each(|(node, count)| clock.learn(node, count));
    }
    clock.tick(event.node);
    clock
}

/// Builds the happened-before graph of `traces`, and counts their messages.
///
/// # Errors
/// When events are missing, or a message was received but never sent.
pub fn graph(traces: &Traces) -> Result<(Graph<'_>, Verified), VerifyError> {
    let (mut graph, mut verified) = (Graph::new(), Verified::default());
    let mut sends: BTreeMap<MessageId, NodeIndex> = BTreeMap::new();
    for (node, events) in traces.nodes() {
        let mut last = None;
        for (number, event) in (1..).zip(events) {
            if event.number() != number {
                let expected = EventId { node: *node, number: number - 1 };
                return Err(TraceError::OutOfOrder { found: EventId::of(event), expected }.into());
            }
            let index = graph.add_node(event);
            last.replace(index).map(|last| graph.add_edge(last, index, ()));
            if let Kind::Send { to, number } = event.kind {
                sends.insert((*node, event.incarnation, to, number), index);
                verified.sent += 1;
            }
        }
    }
    for index in graph.node_indices() {
        let event = graph[index];
        let Kind::Receive { from, sent_in, number } = event.kind else { continue };
        match sends.get(&(from, sent_in, event.node, number)) {
            Some(send) => {
                graph.add_edge(*send, index, ());
                verified.received += 1;
            }
            None if number > 0 && traces.nodes().contains_key(&from) => {
                return Err(VerifyError::NeverSent(EventId::of(event)));
            }
            None => verified.believed += 1,
        }
    }
    Ok((graph, verified))
}
