//! Workloads for the guarantees that are weaker than linearizability.

use crate::script::{Op, Plant, Script, list, nullable};

const KEYS: usize = 5;

/// The violation to plant in a store of registers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Bug {
    /// A client reads a value that it has overwritten itself.
    StaleRead,
    /// These steps, each of a client, a function, a fresh key and a value. 0 is the initial value.
    Steps(&'static [(usize, &'static str, u64, u64)]),
    /// The final reads return an overwritten value.
    LostWrite,
    /// One of the final reads does.
    Divergence,
    /// The final reads return a deleted value. The workload has deletes.
    Resurrection,
}

/// Both clients miss the other's write: causal, but not sequential.
pub(crate) const STORE_BUFFER: Bug =
    Bug::Steps(&[(0, "write", 0, 1), (1, "write", 1, 1), (0, "read", 1, 0), (1, "read", 0, 0)]);
/// Two clients order two writes differently: causal, but not convergent.
pub(crate) const TWO_ORDERS: Bug =
    Bug::Steps(&[(0, "write", 0, 1), (1, "write", 0, 2), (0, "read", 0, 2), (1, "read", 0, 1)]);
/// A client changes its mind about the order of two writes: causal, but not causal memory.
pub(crate) const FLIP: Bug =
    Bug::Steps(&[(0, "write", 0, 1), (1, "write", 0, 2), (1, "read", 0, 1), (1, "read", 0, 2)]);
pub(crate) const THIN_AIR: Bug = Bug::Steps(&[(0, "read", 0, 1)]);

/// A sequentially consistent store whose replicas, one for each client, lag by up to 20 writes.
pub(crate) fn replicas(script: &mut Script, bug: Bug) {
    let mut store = Replicas::default();
    let first = store.write_alone(script);
    // For each key, the value that the final reads wrongly return.
    let mut lost = [None; KEYS];
    while let Some(is_bad) = script.advance() {
        let (client, key) = (script.client(), script.below(KEYS));
        match bug {
            _ if !is_bad && script.below(2) == 0 => {
                let applied = store.writes.saturating_sub(script.below(20));
                let value = store.read(client, key, applied);
                script.by(client, Op::query("read", nullable(value)).key(key));
            }
            Bug::Resurrection if !is_bad && script.below(5) == 0 => {
                store.write(client, key, None);
                script.by(client, Op::query("delete", "null").key(key));
            }
            _ if !is_bad => {
                let value = script.fresh();
                store.write(client, key, Some(value));
                script.by(client, Op::update("write", value).key(key));
            }
            Bug::Steps(steps) => {
                let base = KEYS as u64 + 2 * script.fresh();
                for &(client, f, key, value) in steps {
                    let value = nullable((value > 0).then_some(value));
                    let op = if f == "read" { Op::query(f, value) } else { Op::update(f, value) };
                    script.alone(client, op.key(base + key));
                }
            }
            _ => {
                let recent = store.write_alone(script);
                store.write_alone(script);
                let old = script.stale(first, recent);
                match bug {
                    Bug::StaleRead => script.alone(0, Op::query("read", old).key(0)),
                    Bug::Resurrection => {
                        store.write(0, 0, None);
                        script.alone(0, Op::query("delete", "null").key(0));
                    }
                    _ => {}
                }
                lost[0] = lost[0].or((bug != Bug::StaleRead).then_some(old));
            }
        }
    }
    script.final_reads();
    for (node, (key, lost)) in
        (0..2).flat_map(|node| lost.iter().enumerate().map(move |it| (node, it)))
    {
        let lost = lost.filter(|_| bug != Bug::Divergence || node == 1);
        let value = lost.or(store.read(2 + node, key, store.writes));
        script.alone(2 + node, Op::query("read", nullable(value)).key(key).node(node));
    }
}

#[derive(Default)]
struct Replicas {
    writes: usize,
    /// For each key, the number and value of each write.
    log: [Vec<(usize, Option<u64>)>; KEYS],
    /// For each client, how many writes its replica has applied.
    applied: std::collections::HashMap<usize, usize>,
}

impl Replicas {
    fn write(&mut self, client: usize, key: usize, value: Option<u64>) {
        self.writes += 1;
        self.log[key].push((self.writes, value));
        self.applied.insert(client, self.writes);
    }

    /// Lets client 0 write a fresh value to key 0, and read it back.
    fn write_alone(&mut self, script: &mut Script) -> u64 {
        let value = script.fresh();
        self.write(0, 0, Some(value));
        script.alone(0, Op::update("write", value).key(0));
        script.alone(0, Op::query("read", value).key(0));
        value
    }

    /// Reads from the replica of `client`, once it has applied at least `writes`.
    fn read(&mut self, client: usize, key: usize, writes: usize) -> Option<u64> {
        let applied = self.applied.entry(client).or_default();
        *applied = writes.max(*applied);
        let log = &self.log[key];
        log[..log.partition_point(|(number, _)| number <= applied)].last()?.1
    }
}

/// One key with siblings: a write replaces the values that its client read last. A violation shows a
/// replaced value beside its replacement, and then neither.
pub(crate) fn siblings(script: &mut Script) {
    let mut values: Vec<u64> = Vec::new();
    let mut seen = std::collections::HashMap::<usize, Vec<u64>>::new();
    while let Some(is_bad) = script.advance() {
        let client = script.client();
        if is_bad {
            let (old, new) = (script.fresh(), script.fresh());
            script.alone(0, Op::update("write", old));
            values.push(old);
            script.alone(0, Op::query("read", list(&values)));
            script.alone(0, Op::update("write", new));
            script.alone(0, Op::query("read", list([old, new])));
            script.alone(0, Op::query("read", "[]"));
            values = vec![new];
        } else if let Some(replaced) = seen.remove(&client) {
            let value = script.fresh();
            script.by(client, Op::update("write", value));
            values.retain(|value| !replaced.contains(value));
            values.push(value);
        } else {
            script.by(client, Op::query("read", list(&values)));
            seen.insert(client, values.clone());
        }
    }
    script.final_reads();
    let values = if script.plant == Plant::Valid { values } else { Vec::new() };
    script.alone(2, Op::query("read", list(values)));
}
