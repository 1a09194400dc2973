//! Finds transactions that polled each other's messages (Adya's G1c), or their own.
//!
//! A message becomes visible when its transaction commits, so no such transaction can commit first.
//! The order of sends is no dependency: Kafka interleaves the messages of concurrent transactions.
//!
//! Unlike in Jepsen, the order of a process and real time are not dependencies either.

use indexmap::IndexSet;
use petgraph::Graph;
use petgraph::algo::{astar, kosaraju_scc};
use petgraph::graph::NodeIndex;
use rustc_hash::FxBuildHasher;

use super::super::{PropertyTally, describe_operation};
use super::grouping::ReadRecord;
use super::{Counterexample, LogIndex};
use crate::history::operation::OpId;

/// An edge from the sender of each message to each transaction that polled it.
#[derive(Default)]
pub(super) struct Dependencies<'a, 'h> {
    /// The transaction of each node.
    transactions: IndexSet<OpId, FxBuildHasher>,
    graph: Graph<(), &'a ReadRecord<'h>>,
}

impl<'a, 'h> Dependencies<'a, 'h> {
    /// Adds the dependencies through one log. Only a `txn` can both send and poll.
    pub(super) fn add(&mut self, indexed: &LogIndex<'a, 'h>) {
        for read in indexed.log.seen().filter(|read| read.by.f() == "txn") {
            // A message that was sent several times cannot be attributed to one send.
            let &[index] = indexed.send_indexes(&read.message) else { continue };
            let [from, to] = [indexed.log.sent[index].by, read.by].map(|it| self.node(it.id()));
            self.graph.add_edge(from, to, read);
        }
    }

    fn node(&mut self, transaction: OpId) -> NodeIndex {
        match self.transactions.insert_full(transaction) {
            (_, true) => self.graph.add_node(()),
            (index, false) => NodeIndex::new(index),
        }
    }

    /// Checks that there is no cycle. Returns `None` if no transaction polled a message.
    pub(super) fn check(&self) -> Option<PropertyTally> {
        let mut tally = PropertyTally::new("no-dependency-cycles", true);
        tally.tested = self.graph.edge_count() as u64;
        for component in kosaraju_scc(&self.graph) {
            let to = component[0];
            let last = component.iter().find(|from| self.graph.contains_edge(**from, to));
            if let Some(last) = last {
                tally.record_violation(None, || self.describe_cycle(to, *last));
            }
        }
        (tally.tested > 0).then_some(tally)
    }

    /// Describes the shortest cycle that ends with the edge from `last` to `first`.
    fn describe_cycle(&self, first: NodeIndex, last: NodeIndex) -> Counterexample {
        let (_, mut nodes) =
            astar(&self.graph, first, |it| it == last, |_| 1, |_| 0).unwrap_or_default();
        nodes.push(first);
        let edges = nodes.windows(2).filter_map(|pair| self.graph.find_edge(pair[0], pair[1]));
        let reads = Vec::from_iter(edges.rev().map(|edge| self.graph[edge]));
        let describe =
            |read: &&ReadRecord<'_>| describe_operation(read.by, &format!("read {}", read.message));
        let chain =
            Vec::from_iter(reads.iter().map(describe)).join(", sent by the transaction in which ");
        let end = match reads.len() {
            1 => "which the same transaction sent, before that had committed",
            _ => "sent by the first of these transactions",
        };
        (format!("{chain}, {end}"), reads.iter().map(|read| read.by.id()).collect())
    }
}
