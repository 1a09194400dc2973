//! Workloads for the guarantees that are weaker than linearizability.

use std::collections::HashMap;

use crate::script::{HistoryBuilder, Op, Placement, list, nullable};

/// The violation to plant in a store of registers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Bug {
    /// A client reads a value that it has overwritten itself.
    StaleRead,
    /// A fixed sequence of `(client, function, key, value)` steps on fresh keys. Value 0 stands for
    /// the initial value.
    Steps(&'static [(usize, &'static str, u64, u64)]),
    /// The final reads return an overwritten value.
    LostWrite,
    /// Only one node's final read returns an overwritten value.
    Divergence,
    /// The final reads return a deleted value. The workload has deletes.
    Resurrection,
}

/// Two clients each write a key and then miss the other's write. This is causally consistent, but
/// not sequentially consistent.
pub(crate) const STORE_BUFFER: Bug =
    Bug::Steps(&[(0, "write", 0, 1), (1, "write", 1, 1), (0, "read", 1, 0), (1, "read", 0, 0)]);
/// Two clients observe two writes in opposite orders. This is causally consistent, but violates
/// causal convergence.
pub(crate) const CLIENTS_DISAGREE_ON_ORDER: Bug =
    Bug::Steps(&[(0, "write", 0, 1), (1, "write", 0, 2), (0, "read", 0, 2), (1, "read", 0, 1)]);
/// One client observes two writes first in one order and then in the other. This is causally
/// consistent, but violates causal memory.
pub(crate) const READS_BOTH_ORDERS: Bug =
    Bug::Steps(&[(0, "write", 0, 1), (1, "write", 0, 2), (1, "read", 0, 1), (1, "read", 0, 2)]);
pub(crate) const READS_UNWRITTEN_VALUE: Bug = Bug::Steps(&[(0, "read", 0, 1)]);

/// Generates operations on five keys of a sequentially consistent store with one replica per
/// client. Replicas lag by up to 20 writes.
pub(crate) fn lagging_replicas_workload(script: &mut HistoryBuilder, bug: Bug) {
    let keys = script.keys.unwrap_or(5);
    let mut store = Replicas { writes: 0, log: vec![Vec::new(); keys], applied: Vec::new() };
    let first = store.write_isolated(script);
    store.write_isolated(script);
    if bug == Bug::Resurrection {
        store.delete_isolated(script);
    }
    // The incorrect value that the final reads of key 0 will return.
    let mut final_value = None;
    while let Some(is_violation) = script.next_step() {
        let (client, key) = (script.client(), script.random_below(keys));
        match bug {
            _ if !is_violation && script.random_below(2) == 0 => {
                let applied = store.writes.saturating_sub(script.random_below(20));
                let value = store.read(client, key, applied);
                script.record_by_client(client, Op::query("read", nullable(value)).key(key));
            }
            Bug::Resurrection if !is_violation && script.random_below(5) == 0 => {
                if script.attempt_by_client(client, Op::query("delete", "null").key(key)) {
                    store.write(client, key, None);
                }
            }
            _ if !is_violation => {
                let value = script.value_for(key);
                if script.attempt_by_client(client, Op::update("write", value).key(key)) {
                    store.write(client, key, Some(value));
                }
            }
            Bug::Steps(steps) => {
                let base = keys as u64 + 2 * script.fresh_value();
                for &(client, f, key, value) in steps {
                    let value = nullable((value > 0).then_some(value));
                    let op = if f == "read" { Op::query(f, value) } else { Op::update(f, value) };
                    script.record_isolated(client, op.key(base + key));
                }
            }
            _ => {
                let recent = store.write_isolated(script);
                store.write_isolated(script);
                let old = script.stale_value(first, recent);
                match bug {
                    Bug::StaleRead => script.record_isolated(0, Op::query("read", old).key(0)),
                    Bug::Resurrection => store.delete_isolated(script),
                    _ => {}
                }
                final_value = final_value.or((bug != Bug::StaleRead).then_some(old));
            }
        }
    }
    script.start_final_reads();
    for node in 0..2 {
        for key in 0..keys {
            let is_wrong = key == 0 && (bug != Bug::Divergence || node == 1);
            let right = store.read(2 + node, key, store.writes);
            let value = nullable(final_value.filter(|_| is_wrong).or(right));
            script.record_isolated(2 + node, Op::query("read", value).key(key).node(node));
        }
    }
}

struct Replicas {
    writes: usize,
    /// For each key, the sequence number and value of each write.
    log: Vec<Vec<(usize, Option<u64>)>>,
    /// For each client, the number of writes that its replica has applied.
    applied: Vec<usize>,
}

impl Replicas {
    fn write(&mut self, client: usize, key: usize, value: Option<u64>) {
        self.writes += 1;
        self.log[key].push((self.writes, value));
        self.advance(client, self.writes);
    }

    /// Records client 0 writing a fresh value to key 0 and reading it back. Returns the value.
    fn write_isolated(&mut self, script: &mut HistoryBuilder) -> u64 {
        let value = script.fresh_value();
        self.write(0, 0, Some(value));
        script.record_isolated(0, Op::update("write", value).key(0));
        script.record_isolated(0, Op::query("read", value).key(0));
        value
    }

    fn delete_isolated(&mut self, script: &mut HistoryBuilder) {
        self.write(0, 0, None);
        script.record_isolated(0, Op::query("delete", "null").key(0));
    }

    /// Advances the replica of `client` to at least `writes` applied writes, then reads `key`.
    fn read(&mut self, client: usize, key: usize, writes: usize) -> Option<u64> {
        self.advance(client, writes);
        let mut newest_first = self.log[key].iter().rev();
        newest_first.find(|(number, _)| *number <= self.applied[client])?.1
    }

    fn advance(&mut self, client: usize, writes: usize) {
        if self.applied.len() <= client {
            self.applied.resize(client + 1, 0);
        }
        self.applied[client] = writes.max(self.applied[client]);
    }
}

/// A value that a key holds beside concurrent ones.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Sibling {
    /// The step that wrote it, which tells repeated values apart.
    step: usize,
    value: u64,
}

/// Generates operations on a key with siblings (concurrent versions). Each client reads the key, and
/// then replaces the values that it has read. In a violation, one read returns a replaced value
/// together with its replacement, and the next read and the final one return nothing.
pub(crate) fn siblings_workload(script: &mut HistoryBuilder) {
    let keys = script.keys.unwrap_or(1);
    let mut stored = vec![Vec::new(); keys];
    let read = |siblings: &[Sibling]| {
        let mut values: Vec<u64> = siblings.iter().map(|sibling| sibling.value).collect();
        values.sort_unstable();
        values.dedup();
        Op::query("read", list(values))
    };
    let write_isolated = |script: &mut HistoryBuilder, client: usize| {
        let value = script.fresh_value();
        script.record_isolated(client, Op::update("write", value).key(0));
        Sibling { step: script.step, value }
    };
    stored[0] = vec![write_isolated(script, 0), write_isolated(script, 1)];
    for _ in 0..2 {
        script.record_isolated(0, read(&stored[0]).key(0));
    }
    // For each client that writes next, the key and the siblings that it has read.
    let mut contexts = HashMap::<usize, (usize, Vec<Sibling>)>::new();
    while let Some(is_violation) = script.next_step() {
        let client = script.client();
        if is_violation {
            let old = write_isolated(script, 0);
            stored[0].push(old);
            script.record_isolated(0, read(&stored[0]).key(0));
            let new = write_isolated(script, 0);
            script.record_isolated(0, read(&[old, new]).key(0));
            script.record_isolated(0, read(&[]).key(0));
            stored[0] = vec![new];
        } else if let Some((key, replaced)) = contexts.remove(&client) {
            let value = script.value_for(key);
            if script.attempt_by_client(client, Op::update("write", value).key(key)) {
                stored[key].retain(|sibling| !replaced.contains(sibling));
                stored[key].push(Sibling { step: script.step, value });
            }
        } else {
            let key = script.random_below(keys);
            if script.times_out() {
                script.record_indeterminate(client, read(&[]).key(key));
            } else {
                script.record_acknowledged(client, read(&stored[key]).key(key));
                contexts.insert(client, (key, stored[key].clone()));
            }
        }
    }
    script.start_final_reads();
    if script.placement != Placement::Valid {
        stored[0].clear();
    }
    for (key, siblings) in stored.iter().enumerate() {
        script.record_isolated(2, read(siblings).key(key));
    }
}
