//! Generates small histories of a few processes and keys, in which each consistency model often
//! holds and is often violated. They come from simulated replicas with various delivery orders,
//! with occasional corrupted reads.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;
use rashomon_checker::internal::history::event::EventType;

use crate::scribe::{NODES, Op};

const KEYS: [&str; 3] = ["x", "y", "z"];

/// Policy for delivering other processes' writes to a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Delivery {
    /// Writes are delivered immediately, in one global order.
    Immediate,
    /// Writes are delivered after a delay, in one global order.
    Delayed,
    /// Each writer's writes are delivered in FIFO order. Causal order holds only by chance.
    PerWriter,
    /// Writes are delivered in any order.
    Unordered,
    /// Writes are delivered in any order, and reads return random values.
    RandomReads,
}

/// A replica: the indices of the writes that it has applied, and the value of each key.
#[derive(Clone, Default)]
struct Replica {
    applied: Vec<usize>,
    values: [Value; 3],
}

impl Replica {
    fn apply_write(&mut self, number: usize, (key, value): &(usize, Value)) {
        if !self.applied.contains(&number) {
            self.applied.push(number);
            self.values[*key] = value.clone();
        }
    }
}

/// Generates a history of 4 to `max_ops` operations. In one history out of ten, written values may
/// repeat.
pub(crate) fn generate(rng: &mut ChaCha8Rng, max_ops: usize) -> Vec<Op> {
    let delivery = match rng.random_range(0..10) {
        0 => Delivery::Immediate,
        1..3 => Delivery::Delayed,
        3..6 => Delivery::PerWriter,
        6..8 => Delivery::Unordered,
        _ => Delivery::RandomReads,
    };
    let keys = [1, 2, 2, 3][rng.random_range(0..4)];
    // The smallest violations have four operations; most need more.
    let count = rng.random_range(4..=max_ops).max(rng.random_range(4..=max_ops));
    let mut processes: Vec<u64> = (0..rng.random_range(2..5)).collect();
    let mut replicas = vec![Replica::default(); processes.len()];
    let mut writes: Vec<(usize, usize, Value)> = Vec::new();
    let (repeats, crashes, cas) =
        (rng.random_bool(0.1), rng.random_bool(0.3), rng.random_bool(0.3));
    let mut ops: Vec<Op> = Vec::new();
    for number in 0..count {
        let client = rng.random_range(0..processes.len());
        let key = rng.random_range(0..keys);
        deliver_pending_writes(rng, delivery, client, &mut replicas, &writes);
        let seen = replicas[client].values[key].clone();
        let seen = match delivery {
            Delivery::RandomReads => random_value(rng, key, &writes),
            _ if rng.random_bool(0.15) => random_value(rng, key, &writes),
            _ => seen,
        };
        let fresh = if repeats { rng.random_range(1..4) } else { number as i64 + 1 };
        let fresh = Value::Int(fresh);
        let (f, input, output) = match rng.random_range(0..10) {
            0..4 => ("write", fresh.clone(), fresh.clone()),
            4 if cas => {
                let pair = Value::list([seen, fresh.clone()]);
                ("cas", pair.clone(), pair)
            }
            5 if cas && rng.random_bool(0.3) => ("delete", Value::Nil, Value::Nil),
            _ => ("read", Value::Nil, seen),
        };
        let kind = match rng.random_range(0..6) {
            0 if crashes && f != "read" => EventType::Info,
            1 if crashes => EventType::Fail,
            _ => EventType::Ok,
        };
        if f != "read" && (kind == EventType::Ok || rng.random_bool(0.3)) {
            let value = if f == "delete" { Value::Nil } else { fresh };
            writes.push((client, key, value.clone()));
            replicas[client].apply_write(writes.len() - 1, &(key, value));
        }
        let node = NODES[client % NODES.len()];
        let (process, key, error) = (processes[client], KEYS[key], None);
        ops.push(Op { process, node, f, key, input, output, kind, error, call: 0, ret: 0 });
        if kind == EventType::Info {
            processes[client] += 10;
        }
    }
    set_times(rng, &mut ops);
    ops
}

/// Returns a random value for `key`: usually one that was written, sometimes nil or an unwritten
/// one.
fn random_value(rng: &mut ChaCha8Rng, key: usize, writes: &[(usize, usize, Value)]) -> Value {
    let own: Vec<&Value> = writes.iter().filter(|it| it.1 == key).map(|it| &it.2).collect();
    match rng.random_range(0..40) {
        0 => Value::Int(99),
        1..8 => Value::Nil,
        _ if own.is_empty() => Value::Nil,
        _ => own[rng.random_range(0..own.len())].clone(),
    }
}

/// Delivers some of the pending writes to the replica of `client`, before its next operation.
fn deliver_pending_writes(
    rng: &mut ChaCha8Rng,
    delivery: Delivery,
    client: usize,
    replicas: &mut [Replica],
    writes: &[(usize, usize, Value)],
) {
    let applied = |replica: &Replica, number: usize| replica.applied.contains(&number);
    let mut new: Vec<usize> =
        (0..writes.len()).filter(|number| !applied(&replicas[client], *number)).collect();
    let count = match delivery {
        Delivery::Immediate => new.len(),
        _ => rng.random_range(0..=new.len()),
    };
    match delivery {
        Delivery::Immediate | Delivery::Delayed => new.truncate(count),
        Delivery::PerWriter => {
            // Deliver only the writes of a random subset of the processes.
            let is_delivered: Vec<bool> = replicas.iter().map(|_| rng.random_bool(0.5)).collect();
            new.retain(|number| is_delivered[writes[*number].0]);
            if rng.random_bool(0.5) {
                new.truncate(count);
            }
            new.sort_by_key(|number| (writes[*number].0 + client) % replicas.len());
        }
        Delivery::Unordered | Delivery::RandomReads => {
            for index in (1..new.len()).rev() {
                new.swap(index, rng.random_range(0..=index));
            }
            new.truncate(count);
        }
    }
    for number in new {
        let (_, key, value) = &writes[number];
        replicas[client].apply_write(number, &(*key, value.clone()));
    }
}

/// Assigns times to `ops`, roughly in sequence, with a random amount of overlap.
fn set_times(rng: &mut ChaCha8Rng, ops: &mut [Op]) {
    let max_overlap = [1, 5, 30][rng.random_range(0..3)];
    let mut free: Vec<(u64, u64)> = Vec::new();
    for (number, op) in (1..).zip(ops) {
        let since = free.iter().rfind(|(process, _)| *process == op.process);
        let since = since.map_or(0, |(_, since)| *since);
        let early = rng.random_range(0..=max_overlap);
        let call = (number * 1_000u64).saturating_sub(early * 1_000).max(since + 1_000);
        let ret = call.max(number * 1_000) + rng.random_range(0..=max_overlap) * 1_000;
        // The low digits encode the operation's number, which makes all times unique.
        (op.call, op.ret) = (call + number * 2, ret + number * 2 + 1);
        free.push((op.process, ret));
    }
}
