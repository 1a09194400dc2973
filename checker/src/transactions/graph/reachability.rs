//! Answers whether one transaction precedes another in the dependency graph, using vector clocks.
//!
//! The transactions are partitioned into chains. A chain is a totally ordered sequence of
//! transactions, such as a session. A vector clock with one counter per chain then describes all
//! predecessors of an event. Under real-time order, the number of chains equals the maximum number
//! of concurrent transactions.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::dependency_graph::EventLayout;
use super::jagged_array::JaggedArray;
use crate::model::budget::{Budget, Resource};
use crate::transactions::input::history::NEVER;
use crate::transactions::level::Order;
use crate::transactions::order::time_estimates::{self, SortedGraph, TimeInterval};
use crate::transactions::versions::indexed_history::{IndexedHistory, NONE};

/// A partition of the transactions into chains: totally ordered sequences, such as sessions. Vector
/// clocks have one entry per chain.
#[derive(Debug)]
pub(crate) struct TransactionChains {
    /// For each transaction, the index of the chain (totally ordered sequence) that contains it.
    pub(crate) chain: Vec<u32>,
    /// For each transaction, the number of transactions before it in its chain (totally ordered
    /// sequence).
    pub(crate) place: Vec<u32>,
    /// Number of transaction chains, which is also the number of entries in each vector clock.
    pub(crate) count: usize,
}

impl TransactionChains {
    /// Partitions the transactions into totally ordered chains. Uses session order or real-time
    /// order if the level requires one of them, and otherwise the edges of the dependency graph.
    pub(crate) fn new(indexed: &IndexedHistory<'_>, graph: SortedGraph<'_>) -> Self {
        match graph.layout.level.order {
            Order::Session => TransactionChains::from_sessions(indexed),
            Order::RealTime => {
                // An indeterminate transaction has no completion time, but it must have committed
                // before any transaction that depends on it completes.
                let mut intervals = time_estimates::recorded_intervals(indexed);
                let deadlines = time_estimates::event_deadlines(graph, &intervals);
                for (txn, interval) in (0..).zip(&mut intervals).filter(|(_, it)| it.ret == NEVER) {
                    interval.ret = deadlines[graph.layout.commit_event(txn) as usize];
                }
                TransactionChains::from_intervals(&intervals)
            }
            Order::Free => TransactionChains::from_edges(indexed, graph),
        }
    }

    /// Partitions the transactions into chains of non-overlapping time intervals, which real time
    /// orders totally.
    fn from_intervals(intervals: &[TimeInterval]) -> Self {
        let mut chains = TransactionChainBuilder::new(intervals.len());
        let mut by_call: Vec<u32> = (0..intervals.len() as u32).collect();
        by_call.sort_unstable_by_key(|txn| intervals[*txn as usize].call);
        // As in greedy interval scheduling, append each transaction to the chain that became idle
        // first.
        let mut ends: BinaryHeap<Reverse<(u32, u32)>> = BinaryHeap::new();
        for txn in by_call {
            let TimeInterval { call, ret } = intervals[txn as usize];
            let is_free = ends.peek().is_some_and(|Reverse((ret, _))| *ret < call);
            let free = is_free.then(|| ends.pop()).flatten().map_or(NONE, |Reverse((_, it))| it);
            ends.push(Reverse((ret, chains.append(txn, free))));
        }
        chains.chains
    }

    fn from_sessions(indexed: &IndexedHistory<'_>) -> Self {
        let mut chains = TransactionChainBuilder::new(indexed.txn_count());
        let mut numbers = vec![NONE; indexed.history.txns.len()];
        for txn in 0..indexed.txn_count() as u32 {
            // An indeterminate transaction may take effect after the later ones of its session, so
            // it forms a separate sequence of length one.
            if indexed.completed_at(txn) == NEVER {
                chains.append(txn, NONE);
            } else {
                let number = &mut numbers[indexed.session(txn) as usize];
                *number = chains.append(txn, *number);
            }
        }
        chains.chains
    }

    fn from_edges(
        indexed: &IndexedHistory<'_>,
        SortedGraph { layout, out, sorted }: SortedGraph<'_>,
    ) -> Self {
        let mut chains = TransactionChainBuilder::new(indexed.txn_count());
        let mut claimed = vec![NONE; indexed.txn_count()];
        for node in sorted {
            let Some(txn) = layout.txn_of(*node).filter(|_| layout.is_commit_event(*node)) else {
                continue;
            };
            let chain = chains.append(txn, claimed[txn as usize]);
            let successor = out.row(*node).iter().find_map(|next| {
                let successor = layout.txn_of(*next)?;
                let is_free = successor != txn && claimed[successor as usize] == NONE;
                (is_free && layout.snapshot_event(successor) == *next).then_some(successor)
            });
            if let Some(successor) = successor {
                claimed[successor as usize] = chain;
            }
        }
        chains.chains
    }
}

struct TransactionChainBuilder {
    chains: TransactionChains,
    lengths: Vec<u32>,
}

impl TransactionChainBuilder {
    fn new(txns: usize) -> Self {
        let chains = TransactionChains { chain: vec![NONE; txns], place: vec![0; txns], count: 0 };
        TransactionChainBuilder { chains, lengths: Vec::new() }
    }

    /// Appends `txn` to the transaction chain with index `chain`, or starts a new chain if that is
    /// [`NONE`]. Returns the index of the chain.
    fn append(&mut self, txn: u32, mut chain: u32) -> u32 {
        if chain == NONE {
            chain = self.lengths.len() as u32;
            self.lengths.push(0);
            self.chains.count += 1;
        }
        self.chains.chain[txn as usize] = chain;
        self.chains.place[txn as usize] = self.lengths[chain as usize];
        self.lengths[chain as usize] += 1;
        chain
    }
}

/// A vector clock for each graph node, with one entry per chain (a totally ordered sequence of
/// transactions, such as a session).
#[derive(Debug)]
pub(crate) struct VectorClocks {
    width: usize,
    /// The vector clocks, concatenated. Each entry counts the transactions of one chain that
    /// precede the node.
    ended: Vec<u32>,
}

impl VectorClocks {
    /// Returns the memory that the clocks need, in bytes.
    pub(crate) fn bytes(nodes: u32, chains: &TransactionChains) -> usize {
        nodes as usize * chains.count * size_of::<u32>()
    }

    pub(crate) fn new(nodes: u32, chains: &TransactionChains) -> Self {
        VectorClocks { width: chains.count, ended: vec![0; nodes as usize * chains.count] }
    }

    /// Computes the vector clock of every node of an acyclic graph. The clocks must be all zero
    /// beforehand.
    pub(crate) fn compute(
        &mut self,
        layout: EventLayout,
        chains: &TransactionChains,
        out: &JaggedArray<u32>,
        sorted: &[u32],
        budget: &Budget,
    ) -> Result<(), Resource> {
        let width = self.width;
        let mut row = vec![0u32; width];
        for node in sorted {
            budget.work(width)?;
            let at = *node as usize * width;
            row.copy_from_slice(&self.ended[at..at + width]);
            if let Some(txn) = layout.txn_of(*node) {
                let own = &mut row[chains.chain[txn as usize] as usize];
                *own = (chains.place[txn as usize] + 1).max(*own);
            }
            for next in out.row(*node) {
                let at = *next as usize * width;
                for (ended, new) in self.ended[at..at + width].iter_mut().zip(&row) {
                    *ended = (*ended).max(*new);
                }
            }
        }
        Ok(())
    }

    /// Returns one entry of the vector clock of `node`: how many transactions of `chain` committed
    /// before it.
    #[inline]
    pub(crate) fn committed_before(&self, node: u32, chain: u32) -> u32 {
        self.ended[node as usize * self.width + chain as usize]
    }
}
