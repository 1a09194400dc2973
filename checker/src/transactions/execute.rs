//! Greedy replay of a history: executes each event as soon as it is enabled.
//!
//! The graph holds the forced orderings. Any remaining version order follows from which event runs
//! first: a commit that overwrites a version waits until all readers of that version have run. If
//! every event runs, the order is a witness, found in linear time. Otherwise either a greedy choice
//! was wrong or no valid order exists.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::facts::{Facts, NONE};
use super::links::EventLayout;
use super::table::Table;
use crate::linearizability::Budget;

struct Replay<'a> {
    facts: &'a Facts<'a>,
    layout: EventLayout,
    out: &'a Table<u32>,
    /// For each version, whether its writer also read the key.
    writer_read_key: Vec<bool>,
    /// For each key, its latest version so far.
    current: Vec<u32>,
    /// For each key, the number of transactions that have yet to read its latest version.
    unread: Vec<u32>,
    /// For each key, the version that a transaction in progress will write.
    pending_write: Vec<u32>,
    /// For each key, the events blocked on it.
    waiting: Vec<Vec<u32>>,
}

/// Returns a valid order of events if greedy replay completes within `budget`. Events that come
/// earlier in `sorted` are preferred.
pub(super) fn execute(
    facts: &Facts<'_>,
    layout: EventLayout,
    out: &Table<u32>,
    sorted: &[u32],
    budget: &Budget,
) -> Option<Vec<u32>> {
    let keys = facts.known.len();
    let mut own = vec![NONE; keys];
    let mut writer_read_key = vec![false; facts.key.len()];
    for txn in 0..facts.nodes() as u32 {
        for version in facts.reads.row(txn) {
            own[facts.key[*version as usize] as usize] = txn;
        }
        for version in facts.writes.row(txn) {
            writer_read_key[*version as usize] = own[facts.key[*version as usize] as usize] == txn;
        }
    }
    let current = facts.first[..keys].to_vec();
    let mut replay = Replay {
        facts,
        layout,
        out,
        writer_read_key,
        unread: current.iter().map(|version| facts.readers.row(*version).len() as u32).collect(),
        current,
        pending_write: vec![NONE; keys],
        waiting: vec![Vec::new(); keys],
    };
    replay.run(sorted, budget)
}

impl Replay<'_> {
    fn run(&mut self, sorted: &[u32], budget: &Budget) -> Option<Vec<u32>> {
        let nodes = sorted.len();
        let mut rank = vec![0u32; nodes];
        let mut in_degree = vec![0u32; nodes];
        for (position, node) in sorted.iter().enumerate() {
            rank[*node as usize] = position as u32;
            for next in self.out.row(*node) {
                in_degree[*next as usize] += 1;
            }
        }
        let ready = (0..nodes as u32).filter(|node| in_degree[*node as usize] == 0);
        let mut heap: BinaryHeap<(Reverse<u32>, u32)> =
            ready.map(|node| (Reverse(rank[node as usize]), node)).collect();
        let mut order = Vec::with_capacity(nodes);
        let mut unblocked = Vec::new();
        while let Some((_, node)) = heap.pop() {
            if let Some(txn) = self.layout.txn(node) {
                if let Some(version) = self.blocking_version(txn, node) {
                    budget.work(1).ok()?;
                    self.waiting[self.facts.key[version as usize] as usize].push(node);
                    continue;
                }
                self.perform(txn, node, &mut unblocked);
                order.push(node);
            }
            for next in self.out.row(node) {
                in_degree[*next as usize] -= 1;
                if in_degree[*next as usize] == 0 {
                    unblocked.push(*next);
                }
            }
            heap.extend(unblocked.drain(..).map(|node| (Reverse(rank[node as usize]), node)));
        }
        (order.len() == self.layout.events() as usize).then_some(order)
    }

    /// Returns a version that blocks the event `node` because it cannot be written yet, if any.
    fn blocking_version(&self, txn: u32, node: u32) -> Option<u32> {
        let key = |version: &u32| self.facts.key[*version as usize] as usize;
        let is_unread = |version: &u32| {
            let reads_itself = !self.layout.is_split() && self.writer_read_key[*version as usize];
            self.unread[key(version)] > u32::from(reads_itself)
        };
        let has_pending_write = |version: &u32| self.pending_write[key(version)] != NONE;
        let mut writes = self.facts.writes.row(txn).iter().copied();
        if self.layout.is_end(node) {
            writes.find(is_unread)
        } else if self.layout.sees_overwritten() {
            writes.find(has_pending_write)
        } else {
            None
        }
    }

    fn perform(&mut self, txn: u32, node: u32, unblocked: &mut Vec<u32>) {
        if node == self.layout.begin(txn) {
            for version in self.facts.reads.row(txn) {
                let key = self.facts.key[*version as usize] as usize;
                self.unread[key] -= 1;
                if self.unread[key] <= 1 {
                    unblocked.append(&mut self.waiting[key]);
                }
            }
            for version in self.facts.writes.row(txn) {
                self.pending_write[self.facts.key[*version as usize] as usize] = *version;
            }
        }
        if self.layout.is_end(node) {
            for version in self.facts.writes.row(txn) {
                let key = self.facts.key[*version as usize] as usize;
                self.current[key] = *version;
                self.pending_write[key] = NONE;
                self.unread[key] = self.facts.readers.row(*version).len() as u32;
                unblocked.append(&mut self.waiting[key]);
            }
        }
    }
}
