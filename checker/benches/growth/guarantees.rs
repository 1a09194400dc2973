//! Workloads for the guarantees that are weaker than linearizability.

use crate::script::{HistoryBuilder, Op, Placement, list, nullable};

const KEYS: usize = 5;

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

/// Generates operations on a sequentially consistent store with one replica per client. Replicas
/// lag by up to 20 writes.
pub(crate) fn lagging_replicas_workload(script: &mut HistoryBuilder, bug: Bug) {
    let mut store = Replicas::default();
    let first = store.write_isolated(script);
    // For each key, the incorrect value that the final reads will return.
    let mut lost = [None; KEYS];
    while let Some(is_violation) = script.next_step() {
        let (client, key) = (script.client(), script.random_below(KEYS));
        match bug {
            _ if !is_violation && script.random_below(2) == 0 => {
                let applied = store.writes.saturating_sub(script.random_below(20));
                let value = store.read(client, key, applied);
                script.record_by_client(client, Op::query("read", nullable(value)).key(key));
            }
            Bug::Resurrection if !is_violation && script.random_below(5) == 0 => {
                store.write(client, key, None);
                script.record_by_client(client, Op::query("delete", "null").key(key));
            }
            _ if !is_violation => {
                let value = script.fresh_value();
                store.write(client, key, Some(value));
                script.record_by_client(client, Op::update("write", value).key(key));
            }
            Bug::Steps(steps) => {
                let base = KEYS as u64 + 2 * script.fresh_value();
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
                    Bug::Resurrection => {
                        store.write(0, 0, None);
                        script.record_isolated(0, Op::query("delete", "null").key(0));
                    }
                    _ => {}
                }
                lost[0] = lost[0].or((bug != Bug::StaleRead).then_some(old));
            }
        }
    }
    script.start_final_reads();
    for (node, (key, lost)) in
        (0..2).flat_map(|node| lost.iter().enumerate().map(move |it| (node, it)))
    {
        let lost = lost.filter(|_| bug != Bug::Divergence || node == 1);
        let value = lost.or(store.read(2 + node, key, store.writes));
        script.record_isolated(2 + node, Op::query("read", nullable(value)).key(key).node(node));
    }
}

#[derive(Default)]
struct Replicas {
    writes: usize,
    /// For each key, the sequence number and value of each write.
    log: [Vec<(usize, Option<u64>)>; KEYS],
    /// For each client, the number of writes that its replica has applied.
    applied: std::collections::HashMap<usize, usize>,
}

impl Replicas {
    fn write(&mut self, client: usize, key: usize, value: Option<u64>) {
        self.writes += 1;
        self.log[key].push((self.writes, value));
        self.applied.insert(client, self.writes);
    }

    /// Records client 0 writing a fresh value to key 0 and reading it back. Returns the value.
    fn write_isolated(&mut self, script: &mut HistoryBuilder) -> u64 {
        let value = script.fresh_value();
        self.write(0, 0, Some(value));
        script.record_isolated(0, Op::update("write", value).key(0));
        script.record_isolated(0, Op::query("read", value).key(0));
        value
    }

    /// Advances the replica of `client` to at least `writes` applied writes, then reads `key`.
    fn read(&mut self, client: usize, key: usize, writes: usize) -> Option<u64> {
        let applied = self.applied.entry(client).or_default();
        *applied = writes.max(*applied);
        let log = &self.log[key];
        log[..log.partition_point(|(number, _)| number <= applied)].last()?.1
    }
}

/// Generates operations on one key with siblings (concurrent versions). A write replaces the values
/// that its client last read. In a violation, one read returns a replaced value together with its
/// replacement, and the next returns neither.
pub(crate) fn siblings_workload(script: &mut HistoryBuilder) {
    let mut values: Vec<u64> = Vec::new();
    let mut seen = std::collections::HashMap::<usize, Vec<u64>>::new();
    while let Some(is_violation) = script.next_step() {
        let client = script.client();
        if is_violation {
            let (old, new) = (script.fresh_value(), script.fresh_value());
            script.record_isolated(0, Op::update("write", old));
            values.push(old);
            script.record_isolated(0, Op::query("read", list(&values)));
            script.record_isolated(0, Op::update("write", new));
            script.record_isolated(0, Op::query("read", list([old, new])));
            script.record_isolated(0, Op::query("read", "[]"));
            values = vec![new];
        } else if let Some(replaced) = seen.remove(&client) {
            let value = script.fresh_value();
            script.record_by_client(client, Op::update("write", value));
            values.retain(|value| !replaced.contains(value));
            values.push(value);
        } else {
            script.record_by_client(client, Op::query("read", list(&values)));
            seen.insert(client, values.clone());
        }
    }
    script.start_final_reads();
    let values = if script.placement == Placement::Valid { values } else { Vec::new() };
    script.record_isolated(2, Op::query("read", list(values)));
}
