//! Workloads for the models of linearizable objects. Violations are planted in key 0.

use std::collections::VecDeque;

use crate::script::{HistoryBuilder, Op, Repeats, list, nullable};

/// Generates reads and writes of two registers. With `has_cas`, half of the writes are `cas`. A
/// violation is a stale read.
pub(crate) fn register_workload(script: &mut HistoryBuilder, has_cas: bool) {
    let keys = script.keys.unwrap_or(2);
    generate_registers(script, has_cas, keys, 0);
}

/// Like [`register_workload`], but plants the violation in a key without timeouts. A safe register
/// may return anything once a write is indeterminate.
pub(crate) fn safe_register_workload(script: &mut HistoryBuilder) {
    let keys = script.keys.unwrap_or(2);
    let violated_key = if script.timeout_percent > 0 { keys } else { 0 };
    generate_registers(script, false, keys, violated_key);
}

fn generate_registers(
    script: &mut HistoryBuilder,
    has_cas: bool,
    keys: usize,
    violated_key: usize,
) {
    let mut state = vec![None; keys + 1];
    let first = script.fresh_value();
    script.record_isolated(0, Op::update("write", first).key(violated_key));
    script.record_isolated(0, Op::query("read", first).key(violated_key));
    state[violated_key] = Some(first);
    while let Some(is_violation) = script.next_step() {
        let key = script.random_below(keys);
        if is_violation {
            let (old, new) = (script.fresh_value(), script.fresh_value());
            let stale = script.stale_value(first, old);
            script.record_isolated(0, Op::update("write", old).key(violated_key));
            script.record_isolated(0, Op::update("write", new).key(violated_key));
            script.record_isolated(0, Op::query("read", new).key(violated_key));
            script.record_isolated(0, Op::query("read", stale).key(violated_key));
            state[violated_key] = Some(new);
        } else if script.random_below(2) == 0 {
            script.record_by_any_client(Op::query("read", nullable(state[key])).key(key));
        } else {
            let new = script.value_for(key);
            let op = match state[key] {
                Some(old) if has_cas && script.step.is_multiple_of(2) => {
                    Op::update("cas", list([old, new]))
                }
                _ => Op::update("write", new),
            };
            if script.attempt_by_any_client(op.key(key)) {
                state[key] = Some(new);
            }
        }
    }
}

/// Generates transactions that read one of three registers and write one. A violation is a stale
/// read.
pub(crate) fn multi_register_workload(script: &mut HistoryBuilder) {
    let keys = script.keys.unwrap_or(3);
    let mut state = vec![0; keys];
    let write = |key, value| format!(r#"["write",{key},{value}]"#);
    let read = |key, value: String| format!(r#"["read",{key},{value}]"#);
    script.record_isolated(0, Op::update("txn", list((0..keys).map(|key| write(key, 0)))));
    while let Some(is_violation) = script.next_step() {
        let (from, to) = (script.random_below(keys), script.random_below(keys));
        let new = script.value_for(to);
        let txn = |seen: u64| {
            let steps = |seen| list([read(from, seen), write(to, new)]);
            Op::new("txn", steps("null".to_owned()), steps(seen.to_string()))
        };
        if is_violation {
            let (old, newer) = (script.fresh_value(), script.fresh_value());
            script.record_isolated(0, Op::update("txn", list([write(from, old)])));
            script.record_isolated(0, Op::update("txn", list([write(from, newer)])));
            script.record_isolated(0, txn(script.stale_value(0, old)));
            state[from] = newer;
            state[to] = new;
        } else if script.attempt_by_any_client(txn(state[from])) {
            state[to] = new;
        }
    }
}

/// Generates gets, puts and appends of text. In a violation, a get misses an append.
pub(crate) fn kv_workload(script: &mut HistoryBuilder) {
    let quoted = |text: &str| format!("\"{text}\"");
    let piece = |value: u64| format!("x{value};");
    let keys = script.keys.unwrap_or(1);
    let mut state = vec![String::new(); keys];
    let first = piece(script.fresh_value());
    script.record_isolated(0, Op::update("put", quoted(&first)).key(0));
    state[0].clone_from(&first);
    while let Some(is_violation) = script.next_step() {
        if is_violation {
            let (old, new) = (piece(script.fresh_value()), piece(script.fresh_value()));
            let stale = script.stale_value(&first, &old);
            script.record_isolated(0, Op::update("put", quoted(&old)).key(0));
            script.record_isolated(0, Op::update("append", quoted(&new)).key(0));
            script.record_isolated(0, Op::query("get", quoted(stale)).key(0));
            state[0] = old + &new;
            continue;
        }
        let key = script.random_below(keys);
        let f = match script.random_below(8) {
            0 => "put",
            1..4 => "append",
            _ => {
                script.record_by_any_client(Op::query("get", quoted(&state[key])).key(key));
                continue;
            }
        };
        let new = piece(script.value_for(key));
        if script.attempt_by_any_client(Op::update(f, quoted(&new)).key(key)) {
            if f == "put" {
                state[key].clear();
            }
            state[key] += &new;
        }
    }
}

/// Generates acquisitions and releases of a lock. In a violation, it has two holders.
///
/// An `acquire` that times out has no effect, because its process could never release the lock. A
/// `release` always takes effect, because a spare one could explain the second holder.
pub(crate) fn lock_workload(script: &mut HistoryBuilder) {
    let keys = script.keys.unwrap_or(1);
    let op = |f: &str, key: usize| Op::query(f, "null").key(key);
    while let Some(is_violation) = script.next_step() {
        if is_violation {
            script.record_isolated(0, op("acquire", 0));
            script.record_isolated(1, op("acquire", 0));
            script.record_isolated(1, op("release", 0));
        } else if script.step.is_multiple_of(2) {
            let (client, key) = (script.client(), script.random_below(keys));
            if script.times_out() {
                script.record_indeterminate(client, op("acquire", key));
            } else {
                script.record_acknowledged(client, op("acquire", key));
                script.record_by_client(client, op("release", key));
            }
        }
    }
}

/// Generates operations on four elements of a set, which are its keys. In a violation, element 0 is
/// missing after its addition. An indeterminate removal could explain that, so that element has none.
pub(crate) fn set_workload(script: &mut HistoryBuilder) {
    let mut state = vec![false; script.keys.unwrap_or(4)];
    while let Some(is_violation) = script.next_step() {
        if is_violation {
            script.record_isolated(0, Op::new("add", 0, !state[0]));
            script.record_isolated(0, Op::new("contains", 0, false));
            state[0] = true;
            continue;
        }
        let (client, element) = (script.client(), script.random_below(state.len()));
        let has = state[element];
        let (f, result, after) =
            [("add", !has, true), ("remove", has, false), ("contains", has, has)]
                [script.random_below(3)];
        let op = Op::new(f, element, result);
        if f == "remove" && element == 0 {
            script.record_acknowledged(client, op);
            state[element] = after;
        } else if script.attempt_by_client(client, op) {
            state[element] = after;
        }
    }
}

/// Generates insertions of new keys, deletions of old ones and listings, or the same for a set. In a
/// violation, a listing misses a key that was just inserted.
pub(crate) fn listing_workload(script: &mut HistoryBuilder, is_set: bool) {
    let insert =
        |key: u64| if is_set { Op::update("add", key) } else { Op::update("put", 1).key(key) };
    let delete = |key: u64| {
        if is_set { Op::update("remove", key) } else { Op::query("delete", "null").key(key) }
    };
    let listing =
        |keys: &VecDeque<u64>| Op::query(if is_set { "read" } else { "list" }, list(keys));
    let (most, mut present) = (script.keys.unwrap_or(10).min(100), VecDeque::new());
    let first = script.fresh_value();
    script.record_isolated(0, delete(first));
    while let Some(is_violation) = script.next_step() {
        let key = script.fresh_value();
        if is_violation {
            script.record_isolated(0, insert(key));
            script.record_isolated(0, listing(&present));
            present.push_back(key);
        } else if script.random_below(3) == 0 {
            script.record_by_any_client(listing(&present));
        } else if present.len() < most {
            present.extend(script.attempt_by_any_client(insert(key)).then_some(key));
        } else if script.attempt_by_any_client(delete(present[0])) {
            present.pop_front();
        }
    }
}

/// Generates reads of a counter, and additions of 1 to 5, or only of 1 with [`Repeats::Many`]. In a
/// violation, the sum decreases or, with `too_high`, exceeds that of all attempted additions.
pub(crate) fn counter_workload(script: &mut HistoryBuilder, too_high: bool) {
    let keys = script.keys.unwrap_or(1);
    let largest_amount = if script.repeats == Repeats::Many { 1 } else { 5 };
    let mut sums = vec![0; keys];
    let mut attempted = vec![0; keys];
    while let Some(is_violation) = script.next_step() {
        let key = script.random_below(keys);
        if is_violation {
            let stale = script.stale_value(0, sums[0]);
            sums[0] += 1;
            attempted[0] += 1;
            let wrong = if too_high { attempted[0] + 1 } else { stale };
            script.record_isolated(0, Op::update("add", 1).key(0));
            script.record_isolated(0, Op::query("read", sums[0]).key(0));
            script.record_isolated(0, Op::query("read", wrong).key(0));
        } else if script.random_below(2) == 0 {
            script.record_by_any_client(Op::query("read", sums[key]).key(key));
        } else {
            let amount = 1 + script.random_below(largest_amount);
            attempted[key] += amount;
            if script.attempt_by_any_client(Op::update("add", amount).key(key)) {
                sums[key] += amount;
            }
        }
    }
}

/// The order in which a container returns its elements.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RemovalOrder {
    Oldest,
    Newest,
    Smallest,
    Any,
}

impl RemovalOrder {
    /// Inserts `item` into `items`, whose front is removed next.
    fn insert(self, items: &mut VecDeque<u64>, item: u64) {
        let position = match self {
            RemovalOrder::Oldest => items.len(),
            RemovalOrder::Newest => 0,
            RemovalOrder::Smallest | RemovalOrder::Any => {
                items.partition_point(|other| *other < item)
            }
        };
        items.insert(position, item);
    }
}

/// Generates insertions and removals. A violation inserts two items and removes both in the wrong
/// order, so that no indeterminate removal can have taken either. If any order is right, it removes one twice.
pub(crate) fn container_workload(
    script: &mut HistoryBuilder,
    [put, take]: [&str; 2],
    next: RemovalOrder,
) {
    // Scatters the priorities, and keeps different values different.
    let item_of = |value: u64| (value * 37 % 64) << 24 | value;
    let keys = script.keys.unwrap_or(1);
    let mut containers = vec![VecDeque::new(); keys];
    while let Some(is_violation) = script.next_step() {
        let key = script.random_below(keys);
        let items = &mut containers[key];
        if is_violation {
            let mut pair = VecDeque::new();
            for _ in 0..2 {
                let item = item_of(script.fresh_value());
                script.record_isolated(0, Op::update(put, item).key(0));
                next.insert(&mut pair, item);
            }
            if next == RemovalOrder::Any {
                pair.push_back(pair[0]);
            }
            for item in pair.into_iter().rev() {
                script.record_isolated(0, Op::query(take, item).key(0));
            }
        } else if script.random_below(2) == 0 {
            let item = item_of(script.value_for(key));
            if script.attempt_by_any_client(Op::update(put, item).key(key)) {
                next.insert(items, item);
            }
        } else if script.attempt_by_any_client(Op::query(take, nullable(items.front())).key(key)) {
            items.pop_front();
        }
    }
}

/// Generates calls of the function named `f`, which returns increasing numbers. In a violation, it
/// returns an earlier number again.
pub(crate) fn increasing_numbers_workload(script: &mut HistoryBuilder, f: &str) {
    let keys = script.keys.unwrap_or(1);
    let (first, second) = (script.fresh_value(), script.fresh_value());
    for number in [first, second] {
        script.record_isolated(0, Op::query(f, number).key(0));
    }
    while let Some(is_violation) = script.next_step() {
        if is_violation {
            let (old, new) = (script.fresh_value(), script.fresh_value());
            for number in [old, new, script.stale_value(first, old)] {
                script.record_isolated(0, Op::query(f, number).key(0));
            }
        } else {
            let (key, number) = (script.random_below(keys), script.fresh_value());
            script.record_by_any_client(Op::query(f, number).key(key));
        }
    }
}

/// A value in etcd, with the revision that wrote it.
#[derive(Clone, Copy)]
struct EtcdEntry {
    value: u64,
    revision: u64,
}

/// Generates ranges, puts and deletions of ten keys. In a violation, a range returns an earlier
/// revision than the put before it.
pub(crate) fn etcd_workload(script: &mut HistoryBuilder) {
    let keys = script.keys.unwrap_or(10);
    let mut entries = vec![None; keys];
    let put_isolated = |script: &mut HistoryBuilder, revision: u64| {
        let entry = EtcdEntry { value: script.fresh_value(), revision };
        script.record_isolated(0, etcd_put(0, entry));
        entry
    };
    let mut revision = 2;
    let first = put_isolated(script, revision);
    entries[0] = Some(first);
    while let Some(is_violation) = script.next_step() {
        let key = script.random_below(keys);
        if is_violation {
            let old = put_isolated(script, revision + 1);
            revision += 2;
            entries[0] = Some(put_isolated(script, revision));
            let stale = script.stale_value(first, old);
            script.record_isolated(0, etcd_range(0, Some(stale), stale.revision));
        } else if script.random_below(2) == 0 {
            script.record_by_any_client(etcd_range(key, entries[key], revision));
        } else if script.random_below(5) == 0 {
            let deleted = u64::from(entries[key].is_some());
            if script.attempt_by_any_client(etcd_delete(key, deleted, revision + deleted)) {
                entries[key] = None;
                revision += deleted;
            }
        } else {
            let entry = EtcdEntry { value: script.value_for(key), revision: revision + 1 };
            if script.attempt_by_any_client(etcd_put(key, entry)) {
                entries[key] = Some(entry);
                revision += 1;
            }
        }
    }
}

fn etcd_put(key: usize, EtcdEntry { value, revision }: EtcdEntry) -> Op {
    let put = format!(r#"{{"Key":"k{key}","Value":{{"Value":"{value}"}}}}"#);
    Op::new(
        "txn",
        format!(r#"{{"OperationsOnSuccess":[{{"Type":"put-operation","Put":{put}}}]}}"#),
        format!(r#"{{"Txn":{{"Results":[{{}}]}},"Revision":{revision}}}"#),
    )
}

fn etcd_delete(key: usize, deleted: u64, revision: u64) -> Op {
    let delete = format!(r#"{{"Key":"k{key}"}}"#);
    Op::new(
        "txn",
        format!(r#"{{"OperationsOnSuccess":[{{"Type":"delete-operation","Delete":{delete}}}]}}"#),
        format!(r#"{{"Txn":{{"Results":[{{"Deleted":{deleted}}}]}},"Revision":{revision}}}"#),
    )
}

fn etcd_range(key: usize, entry: Option<EtcdEntry>, revision: u64) -> Op {
    let found = entry.map(|EtcdEntry { value, revision }| {
        format!(r#"{{"Key":"k{key}","Value":{{"Value":"{value}"}},"ModRevision":{revision}}}"#)
    });
    let (count, found) = (usize::from(found.is_some()), list(found));
    Op::new(
        "range",
        format!(r#"{{"Start":"k{key}"}}"#),
        format!(r#"{{"Range":{{"KVs":{found},"Count":{count}}},"Revision":{revision}}}"#),
    )
}
