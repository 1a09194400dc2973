//! Reachability between transactions, using vector clocks over chains.
//!
//! A chain is a sequence of transactions in which each precedes the next, such as a session. One
//! counter per chain then describes all predecessors of an event. Under real-time order, the number
//! of chains equals the maximum number of concurrent transactions.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::Order;
use super::facts::{Facts, NONE};
use super::history::NEVER;
use super::links::EventLayout;
use super::table::Table;
use super::timing::{self, Graph, Interval};
use crate::linearizability::{Budget, Resource};

/// A partition of the transactions into chains.
#[derive(Debug)]
pub(super) struct Chains {
    /// The chain of each transaction. A read-only transaction may have [`NONE`].
    pub(super) chain: Vec<u32>,
    /// The position of each transaction in its chain.
    pub(super) place: Vec<u32>,
    /// Number of chains.
    pub(super) count: usize,
}

impl Chains {
    /// Builds chains from the level's session or real-time order, or from the graph's edges if it
    /// has neither.
    pub(super) fn new(facts: &Facts<'_>, graph: Graph<'_>) -> Self {
        match graph.layout.level.order {
            Order::Session => Chains::of_sessions(facts),
            Order::RealTime => {
                // An indeterminate transaction must have committed by the time any of its
                // successors completes.
                let mut intervals = timing::recorded(facts);
                let deadlines = timing::deadlines(graph, &intervals);
                for (txn, interval) in (0..).zip(&mut intervals).filter(|(_, it)| it.ret == NEVER) {
                    interval.ret = deadlines[graph.layout.end(txn) as usize];
                }
                Chains::of_intervals(&intervals, |_| true)
            }
            Order::Free => Chains::of_edges(facts, graph),
        }
    }

    /// Builds chains for a graph in which each transaction precedes those whose interval starts
    /// after its own ends. Only the transactions that `is_chained` accepts get a chain.
    pub(super) fn of_intervals(intervals: &[Interval], is_chained: impl Fn(&u32) -> bool) -> Self {
        let mut chains = Builder::new(intervals.len());
        let mut by_call: Vec<u32> = (0..intervals.len() as u32).filter(is_chained).collect();
        by_call.sort_unstable_by_key(|txn| intervals[*txn as usize].call);
        // Extend the chain whose last transaction completed first.
        let mut ends: BinaryHeap<Reverse<(u32, u32)>> = BinaryHeap::new();
        for txn in by_call {
            let Interval { call, ret } = intervals[txn as usize];
            let is_free = ends.peek().is_some_and(|Reverse((ret, _))| *ret < call);
            let free = is_free.then(|| ends.pop()).flatten().map_or(NONE, |Reverse((_, it))| it);
            ends.push(Reverse((ret, chains.append(txn, free))));
        }
        chains.chains
    }

    fn of_sessions(facts: &Facts<'_>) -> Self {
        let mut chains = Builder::new(facts.nodes());
        let mut numbers = vec![NONE; facts.history.txns.len()];
        for txn in 0..facts.nodes() as u32 {
            // An indeterminate transaction precedes nothing in its session, so it gets its own
            // chain.
            if facts.ret(txn) == NEVER {
                chains.append(txn, NONE);
            } else {
                let number = &mut numbers[facts.session(txn) as usize];
                *number = chains.append(txn, *number);
            }
        }
        chains.chains
    }

    fn of_edges(facts: &Facts<'_>, Graph { layout, out, sorted }: Graph<'_>) -> Self {
        let mut chains = Builder::new(facts.nodes());
        let mut claimed = vec![NONE; facts.nodes()];
        for node in sorted {
            let Some(txn) = layout.txn(*node).filter(|_| layout.is_end(*node)) else { continue };
            let chain = chains.append(txn, claimed[txn as usize]);
            let successor = out.row(*node).iter().find_map(|next| {
                let successor = layout.txn(*next)?;
                let is_free = successor != txn && claimed[successor as usize] == NONE;
                (is_free && layout.begin(successor) == *next).then_some(successor)
            });
            if let Some(successor) = successor {
                claimed[successor as usize] = chain;
            }
        }
        chains.chains
    }
}

struct Builder {
    chains: Chains,
    lengths: Vec<u32>,
}

impl Builder {
    fn new(txns: usize) -> Self {
        let chains = Chains { chain: vec![NONE; txns], place: vec![0; txns], count: 0 };
        Builder { chains, lengths: Vec::new() }
    }

    /// Appends `txn` to `chain`, or to a new chain if that is [`NONE`]. Returns the chain.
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

/// A vector clock for each node, with one entry per chain.
#[derive(Debug)]
pub(super) struct Clocks {
    width: usize,
    /// For each node and chain, the number of the chain's transactions that precede the node.
    ended: Vec<u32>,
}

impl Clocks {
    /// Returns the memory that the clocks need, in bytes.
    pub(super) fn bytes(nodes: u32, chains: &Chains) -> usize {
        nodes as usize * chains.count * size_of::<u32>()
    }

    pub(super) fn new(nodes: u32, chains: &Chains) -> Self {
        Clocks { width: chains.count, ended: vec![0; nodes as usize * chains.count] }
    }

    /// Computes the clocks of an acyclic graph. They must be all zero beforehand.
    pub(super) fn run(
        &mut self,
        layout: EventLayout,
        chains: &Chains,
        out: &Table<u32>,
        sorted: &[u32],
        budget: &Budget,
    ) -> Result<(), Resource> {
        let width = self.width;
        let mut row = vec![0u32; width];
        for node in sorted {
            budget.work(width)?;
            let at = *node as usize * width;
            row.copy_from_slice(&self.ended[at..at + width]);
            if let Some(txn) = layout.txn(*node) {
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

    /// Returns the number of transactions of `chain` that committed before `node`.
    #[inline]
    pub(super) fn ended(&self, node: u32, chain: u32) -> u32 {
        self.ended[node as usize * self.width + chain as usize]
    }
}
