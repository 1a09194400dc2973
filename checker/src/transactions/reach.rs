//! Which transactions precede which: vector clocks over chains.
//!
//! A chain is a row of transactions each of which precedes the next, such as those of one session;
//! then one number for each chain tells all that precede an event. Real time makes few chains, as
//! many as transactions ever ran at once.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::Order;
use super::facts::{Facts, NONE};
use super::history::NEVER;
use super::links::Frame;
use super::table::Table;
use super::timing::{self, Graph, Interval};
use crate::linearizability::{Budget, Resource};

/// Transactions in chains.
#[derive(Debug)]
pub(super) struct Chains {
    /// The chain of each transaction. One that only reads may have [`NONE`].
    pub(super) chain: Vec<u32>,
    /// Its place there.
    pub(super) place: Vec<u32>,
    /// How many chains there are.
    pub(super) count: usize,
}

impl Chains {
    /// Chains along the order that a level keeps, or else along the edges of its graph.
    pub(super) fn new(facts: &Facts<'_>, graph: Graph<'_>) -> Self {
        match graph.frame.level.order {
            Order::Session => Chains::of_sessions(facts),
            Order::RealTime => {
                // An indeterminate transaction has committed by the time that one of its successors returns.
                let mut intervals = timing::recorded(facts);
                let deadlines = timing::deadlines(graph, &intervals);
                for (txn, interval) in (0..).zip(&mut intervals).filter(|(_, it)| it.ret == NEVER) {
                    interval.ret = deadlines[graph.frame.end(txn) as usize];
                }
                Chains::of_intervals(&intervals, |_| true)
            }
            Order::Free => Chains::of_edges(facts, graph),
        }
    }

    /// Chains for a graph in which each transaction precedes those whose interval begins after its own has ended.
    /// Only the transactions that `is_chained` accepts get a chain.
    pub(super) fn of_intervals(intervals: &[Interval], is_chained: impl Fn(&u32) -> bool) -> Self {
        let mut chains = Builder::new(intervals.len());
        let mut by_call: Vec<u32> = (0..intervals.len() as u32).filter(is_chained).collect();
        by_call.sort_unstable_by_key(|txn| intervals[*txn as usize].call);
        // The chain whose last transaction returned first is the one to go on with.
        let mut ends: BinaryHeap<Reverse<(u32, u32)>> = BinaryHeap::new();
        for txn in by_call {
            let Interval { call, ret } = intervals[txn as usize];
            let is_free = ends.peek().is_some_and(|Reverse((ret, _))| *ret < call);
            let free = is_free.then(|| ends.pop()).flatten().map_or(NONE, |Reverse((_, it))| it);
            ends.push(Reverse((ret, chains.put(txn, free))));
        }
        chains.chains
    }

    fn of_sessions(facts: &Facts<'_>) -> Self {
        let mut chains = Builder::new(facts.nodes());
        let mut numbers = vec![NONE; facts.history.txns.len()];
        for txn in 0..facts.nodes() as u32 {
            // What was never answered precedes nothing, and so is a chain of its own.
            if facts.ret(txn) == NEVER {
                chains.put(txn, NONE);
            } else {
                let number = &mut numbers[facts.session(txn) as usize];
                *number = chains.put(txn, *number);
            }
        }
        chains.chains
    }

    fn of_edges(facts: &Facts<'_>, Graph { frame, out, sorted }: Graph<'_>) -> Self {
        let mut chains = Builder::new(facts.nodes());
        let mut claimed = vec![NONE; facts.nodes()];
        for node in sorted {
            let Some(txn) = frame.txn(*node).filter(|_| frame.is_end(*node)) else { continue };
            let chain = chains.put(txn, claimed[txn as usize]);
            let heir = out.row(*node).iter().find_map(|next| {
                let heir = frame.txn(*next)?;
                let is_free = heir != txn && claimed[heir as usize] == NONE;
                (is_free && frame.begin(heir) == *next).then_some(heir)
            });
            if let Some(heir) = heir {
                claimed[heir as usize] = chain;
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
    fn put(&mut self, txn: u32, mut chain: u32) -> u32 {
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

/// For each node and each chain, how far the chain precedes the node.
#[derive(Debug)]
pub(super) struct Clocks {
    width: usize,
    /// How many transactions of the chain have ended by then.
    ended: Vec<u32>,
}

impl Clocks {
    /// How many bytes they need.
    pub(super) fn bytes(nodes: u32, chains: &Chains) -> usize {
        nodes as usize * chains.count * size_of::<u32>()
    }

    pub(super) fn new(nodes: u32, chains: &Chains) -> Self {
        Clocks { width: chains.count, ended: vec![0; nodes as usize * chains.count] }
    }

    /// Fills new clocks along a graph without cycles.
    pub(super) fn run(
        &mut self,
        frame: Frame,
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
            if let Some(txn) = frame.txn(*node) {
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

    /// How many transactions of a chain have ended before a node.
    #[inline]
    pub(super) fn ended(&self, node: u32, chain: u32) -> u32 {
        self.ended[node as usize * self.width + chain as usize]
    }
}
