//! Tries to find a valid transaction order in linear time, by replaying the history greedily.
//!
//! Each snapshot or commit event runs as soon as its predecessors in the dependency graph have run.
//! In addition, a commit that overwrites a version waits until all readers of that version have
//! run. If every event runs, the resulting order proves the isolation level. Otherwise either a
//! greedy choice was wrong or no valid order exists.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use crate::model::budget::Budget;
use crate::transactions::graph::dependency_graph::EventLayout;
use crate::transactions::graph::jagged_array::JaggedArray;
use crate::transactions::versions::indexed_history::{IndexedHistory, NONE};

struct GreedyReplay<'a> {
    indexed: &'a IndexedHistory<'a>,
    layout: EventLayout,
    out: &'a JaggedArray<u32>,
    /// For each version, whether the transaction that wrote it also read the same key.
    writer_read_key: Vec<bool>,
    /// For each key, the latest version that the replay has committed.
    current: Vec<u32>,
    /// For each key, the number of transactions that have yet to read its latest version.
    unread: Vec<u32>,
    /// For each key, the version that a started but uncommitted transaction will write, or
    /// [`NONE`].
    pending_write: Vec<u32>,
    /// For each key, the events that cannot run until the key is read or written.
    waiting: Vec<Vec<u32>>,
}

/// Replays the transactions greedily, and returns the order of their snapshot and commit events.
/// Returns `None` if the replay gets stuck or exceeds `budget`. When several events can run, the
/// one that comes first in `sorted` is chosen.
pub(crate) fn replay_greedily(
    indexed: &IndexedHistory<'_>,
    layout: EventLayout,
    out: &JaggedArray<u32>,
    sorted: &[u32],
    budget: &Budget,
) -> Option<Vec<u32>> {
    let keys = indexed.known.len();
    let mut own = vec![NONE; keys];
    let mut writer_read_key = vec![false; indexed.key.len()];
    for txn in 0..indexed.txn_count() as u32 {
        for version in indexed.reads.row(txn) {
            own[indexed.key[*version as usize] as usize] = txn;
        }
        for version in indexed.writes.row(txn) {
            writer_read_key[*version as usize] =
                own[indexed.key[*version as usize] as usize] == txn;
        }
    }
    let current = indexed.first[..keys].to_vec();
    let mut replay = GreedyReplay {
        indexed,
        layout,
        out,
        writer_read_key,
        unread: current.iter().map(|version| indexed.readers.row(*version).len() as u32).collect(),
        current,
        pending_write: vec![NONE; keys],
        waiting: vec![Vec::new(); keys],
    };
    replay.replay_all_events(sorted, budget)
}

impl GreedyReplay<'_> {
    fn replay_all_events(&mut self, sorted: &[u32], budget: &Budget) -> Option<Vec<u32>> {
        let nodes = sorted.len();
        let mut position_of = vec![0u32; nodes];
        let mut in_degree = vec![0u32; nodes];
        for (position, node) in sorted.iter().enumerate() {
            position_of[*node as usize] = position as u32;
            for next in self.out.row(*node) {
                in_degree[*next as usize] += 1;
            }
        }
        let ready = (0..nodes as u32).filter(|node| in_degree[*node as usize] == 0);
        let mut heap: BinaryHeap<(Reverse<u32>, u32)> =
            ready.map(|node| (Reverse(position_of[node as usize]), node)).collect();
        let mut order = Vec::with_capacity(nodes);
        let mut unblocked = Vec::new();
        while let Some((_, node)) = heap.pop() {
            if let Some(txn) = self.layout.txn_of(node) {
                if let Some(version) = self.blocking_version(txn, node) {
                    budget.work(1).ok()?;
                    self.waiting[self.indexed.key[version as usize] as usize].push(node);
                    continue;
                }
                self.execute_event(txn, node, &mut unblocked);
                order.push(node);
            }
            for next in self.out.row(node) {
                in_degree[*next as usize] -= 1;
                if in_degree[*next as usize] == 0 {
                    unblocked.push(*next);
                }
            }
            heap.extend(
                unblocked.drain(..).map(|node| (Reverse(position_of[node as usize]), node)),
            );
        }
        (order.len() == self.layout.event_count() as usize).then_some(order)
    }

    /// Returns a version that `txn` cannot write yet, which blocks its event `node`. A write must
    /// wait while the key's current version has unexecuted readers, or another writer is in
    /// progress.
    fn blocking_version(&self, txn: u32, node: u32) -> Option<u32> {
        let key = |version: &u32| self.indexed.key[*version as usize] as usize;
        let is_unread = |version: &u32| {
            let reads_itself =
                !self.layout.has_separate_snapshot() && self.writer_read_key[*version as usize];
            self.unread[key(version)] > u32::from(reads_itself)
        };
        let has_pending_write = |version: &u32| self.pending_write[key(version)] != NONE;
        let mut writes = self.indexed.writes.row(txn).iter().copied();
        if self.layout.is_commit_event(node) {
            writes.find(is_unread)
        } else if self.layout.snapshot_sees_overwritten_writes() {
            writes.find(has_pending_write)
        } else {
            None
        }
    }

    fn execute_event(&mut self, txn: u32, node: u32, unblocked: &mut Vec<u32>) {
        if node == self.layout.snapshot_event(txn) {
            for version in self.indexed.reads.row(txn) {
                let key = self.indexed.key[*version as usize] as usize;
                self.unread[key] -= 1;
                if self.unread[key] <= 1 {
                    unblocked.append(&mut self.waiting[key]);
                }
            }
            for version in self.indexed.writes.row(txn) {
                self.pending_write[self.indexed.key[*version as usize] as usize] = *version;
            }
        }
        if self.layout.is_commit_event(node) {
            for version in self.indexed.writes.row(txn) {
                let key = self.indexed.key[*version as usize] as usize;
                self.current[key] = *version;
                self.pending_write[key] = NONE;
                self.unread[key] = self.indexed.readers.row(*version).len() as u32;
                unblocked.append(&mut self.waiting[key]);
            }
        }
    }
}
