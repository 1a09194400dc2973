//! Sequential definitions of objects. They generate valid histories, and decide linearizability by
//! trying every order.

use std::collections::BTreeMap;

use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;
use rashomon_checker::internal::history::event::EventType;
use rashomon_checker::internal::model::built_in::Model;

use crate::mutation::etcd;
use crate::mutation::recording::{CRASHED, FINAL, each_key, op, with_false_as_failure};
use crate::scribe::Op;

/// The state of any object.
#[derive(Clone, Default)]
struct State {
    value: Value,
    items: Vec<Value>,
    cells: BTreeMap<Value, Value>,
    /// Whether a counter's additions return the old sum, once one has returned a sum.
    returns_old_sum: Option<bool>,
    server: etcd::Server,
}

/// Returns the functions of a workload: a model, or one of the further names here.
fn functions(workload: &str) -> &'static [&'static str] {
    match workload {
        "list-append" | "rw-register" => &["txn"],
        "deletes" => &["read", "write", "delete"],
        "siblings" | "comments" | "sequential" => &["read", "write"],
        "monotonic" => &["read", "increment"],
        // A listing spans the keys, so `whole_collections` has its oracle.
        "kv" => &["get", "put", "append", "read", "write", "delete", "cas"],
        model => Model::operations(model.trim_end_matches("(max)")),
    }
}

/// Returns a random argument for `f`. `fresh` is a number that no other operation has.
fn argument(workload: &str, f: &str, state: &State, fresh: i64, rng: &mut ChaCha8Rng) -> Value {
    match (workload, f) {
        ("etcd", _) => state.server.request(f, fresh, rng),
        ("kv", "put" | "write" | "append") => {
            Value::text(char::from(b'a' + fresh as u8).to_string())
        }
        ("kv", "cas") => {
            let expected = if rng.random_bool(0.8) { state.value.clone() } else { "b".into() };
            Value::list([expected, argument(workload, "put", state, fresh, rng)])
        }
        ("set", "read") => Value::Nil,
        ("set", _) | ("counter", "add") => rng.random_range(1..3).into(),
        (_, "insert") => (fresh * 7 % 23).into(),
        (_, "write" | "add" | "enqueue" | "push") => fresh.into(),
        (_, "cas") => {
            let expected = if rng.random_bool(0.8) { state.value.clone() } else { 1.into() };
            Value::list([expected, fresh.into()])
        }
        (_, "txn") => Value::list((0..rng.random_range(1..4)).map(|step| {
            let key = Value::Int(rng.random_range(0..2));
            let write = if workload == "list-append" { "append" } else { "w" };
            match rng.random() {
                true => Value::list(["r".into(), key, Value::Nil]),
                false => Value::list([write.into(), key, (3 * fresh + step).into()]),
            }
        })),
        _ => Value::Nil,
    }
}

/// Performs `op`. Returns `None` if it is not possible in `state`, and otherwise its result. If
/// several results are legal, the one that `op` recorded is preferred.
fn execute(workload: &str, state: &mut State, op: &Op) -> Option<Value> {
    let State { value, items, cells, returns_old_sum, server } = state;
    let (input, recorded) = (op.input.clone(), op.output.clone());
    let is_ok = op.kind == EventType::Ok;
    let or_nil =
        |empty: bool, result: Value| if empty && recorded.is_nil() { Value::Nil } else { result };
    let is_absent = |value: &Value| value.is_nil() || workload == "kv" && *value == Value::text("");
    match (workload, op.f) {
        ("etcd", _) => return server.execute(op),
        ("kv", "append") => {
            *value = Value::text(value.as_text().unwrap_or("").to_owned() + input.as_text()?);
        }
        ("kv", "get" | "read") => {
            let text = value.as_text().unwrap_or("");
            return Some(or_nil(text.is_empty(), text.into()));
        }
        ("kv", "delete") if is_ok && recorded == Value::Bool(false) => {
            return Some(Value::Bool(!is_absent(&std::mem::take(value))));
        }
        ("set", f) if f != "read" => {
            let had = items.contains(&input);
            items.retain(|it| f == "contains" || *it != input);
            items.extend((f == "add").then_some(input));
            items.sort();
            if f == "contains" || matches!(recorded, Value::Bool(_)) {
                return Some(Value::Bool(had != (f == "add")));
            }
        }
        ("set" | "grow-only-set" | "comments", "read") => {
            let mut sorted = recorded.as_list().unwrap_or_default().to_vec();
            sorted.sort();
            return Some(if sorted == *items { recorded } else { Value::list(items.clone()) });
        }
        ("sequential", "read") => {
            let subkeys = (0..3).rev().map(|at| items.get(at).cloned().into());
            return Some(Value::list([op.key.into(), Value::list(subkeys)]));
        }
        ("grow-only-set" | "comments" | "sequential", _) => {
            items.extend((!items.contains(&input)).then_some(input));
            items.sort();
        }
        ("counter" | "monotonic", f) => {
            let old = value.as_int().unwrap_or(0);
            let new = match f {
                "read" => return Some(or_nil(old == 0 && workload == "counter", old.into())),
                "decrement" => old - 1,
                _ => old + input.as_int().unwrap_or(1),
            };
            *value = new.into();
            if f != "add" && is_ok && recorded.as_int().is_some() {
                let is_old = *returns_old_sum.get_or_insert(recorded == old.into());
                return Some(if is_old { old } else { new }.into());
            }
        }
        ("fencing-token", "acquire") => *value = Some(recorded.clone()).filter(|it| it > value)?,
        ("fencing-token", _) => {}
        ("mutex" | "owner-lock", f) => {
            let own = Value::Int(if workload == "mutex" { 0 } else { op.process as i64 });
            (if f == "acquire" { value.is_nil() } else { *value == own }).then_some(())?;
            *value = if f == "release" { Value::Nil } else { own };
        }
        ("reentrant-lock", f) => {
            let own = Value::Int(op.process as i64);
            items.last().map_or(f == "acquire", |holder| *holder == own).then_some(())?;
            items.extend((f == "acquire").then_some(own));
            items.truncate(items.len() - usize::from(f == "release"));
        }
        ("unordered-queue", "dequeue") if is_ok && items.contains(&recorded) => {
            items.remove(items.iter().position(|item| *item == recorded)?);
        }
        ("unordered-queue", "dequeue") if !items.is_empty() => {
            return Some(items.remove(op.process as usize % items.len()));
        }
        (_, "enqueue") => items.insert(0, input),
        (_, "push") => items.push(input),
        (_, "insert") => {
            items.push(input);
            items.sort_by(|one, other| {
                if workload.ends_with("(max)") { one.cmp(other) } else { other.cmp(one) }
            });
        }
        (_, "dequeue" | "pop" | "poll") => return Some(items.pop().into()),
        ("siblings", "read") => {
            return Some(Value::list(Some(value.clone()).filter(|it| !it.is_nil())));
        }
        (_, "read") => return Some(value.clone()),
        (_, "write" | "put" | "delete") => *value = input,
        (_, "cas") => {
            let [expected, new] = input.as_list()? else { return None };
            // A store may or may not tell a missing key from an empty string.
            let is_alike = is_absent(expected) && is_absent(value);
            if expected != value && (!is_alike || recorded == Value::Bool(false)) {
                return Some(Value::Bool(false));
            }
            *value = new.clone();
            return Some(if recorded == Value::Bool(false) { input } else { recorded });
        }
        (_, "txn") => {
            let steps = if is_ok { &recorded } else { &input }.as_list()?.iter().map(|step| {
                let [f, key, argument] = step.as_list()? else { return None };
                let cell = cells.entry(key.clone()).or_default();
                let list = cell.as_list().unwrap_or_default().iter().cloned();
                *cell = match f.as_text()? {
                    "w" => argument.clone(),
                    "append" => Value::list(list.chain([argument.clone()])),
                    _ => return Some(Value::list([f.clone(), key.clone(), cell.clone()])),
                };
                Some(step.clone())
            });
            return steps.collect::<Option<Vec<_>>>().map(Value::list);
        }
        (_, f) => panic!("define `{f}` of {workload} here"),
    }
    Some(recorded)
}

/// Generates a linearizable history of `count` operations by three clients, with failures, timeouts
/// and crashes. Then `final_reads` nodes read each key.
pub(crate) fn generate(workload: &str, seed: u64, count: i64, final_reads: u64) -> Vec<Op> {
    let rng = &mut ChaCha8Rng::seed_from_u64(seed);
    let spans_keys = ["etcd", "list-append", "rw-register"].contains(&workload);
    let keys: &[_] = if spans_keys || seed.is_multiple_of(2) { &[""] } else { &["a", "a", "b"] };
    let (mut states, mut ops) = (BTreeMap::<_, State>::new(), Vec::new());
    // The process of each client, and the tick from which it is idle.
    let (mut clients, mut now) = ([(0, 1), (1, 1), (2, 1)], 1);
    for fresh in 1..=count {
        let (process, idle) = &mut clients[rng.random_range(0..5) / 2];
        now = (now + 4).max(*idle + 1);
        let (call, ret) =
            (rng.random_range((now - 4).max(*idle)..now), now + rng.random_range(1..4));
        let key = *keys.choose(rng).expect("a key");
        let state = states.entry(key).or_default();
        let attempts = (0..4).map(|_| {
            let f = *functions(workload).choose(rng).expect("a known workload");
            let mut op = op(*process, f, key, argument(workload, f, state, fresh, rng));
            op.output = match (workload, f) {
                ("set", "add" | "remove" | "contains") if rng.random_bool(0.8) => Value::Bool(true),
                ("fencing-token", "acquire") | (_, "increment" | "decrement") => {
                    (100 + fresh).into()
                }
                _ => op.output,
            };
            let mut next = state.clone();
            (execute(workload, &mut next, &op).map(|result| (result, next)), op)
        });
        let (effect, mut op) = attempts
            .reduce(|one, other| if one.0.is_some() { one } else { other })
            .expect("attempts");
        (op.call, op.ret) = (call * 1000 + 10 * fresh as u64, ret * 1000 + 10 * fresh as u64);
        match (effect, rng.random_range(0..14)) {
            (None, _) | (_, 0) => (op.kind, op.output) = (EventType::Fail, op.input.clone()),
            (Some((_, next)), roll @ (1 | 2)) => {
                (op.kind, op.output) = (EventType::Info, op.input.clone());
                op.ret = if roll == 1 { CRASHED } else { op.ret };
                *process += 3;
                if rng.random() {
                    *state = next;
                }
            }
            (Some((result, next)), _) => (op.output, *state) = (result, next),
        }
        *idle = ret + 1;
        ops.push(op);
    }
    for (key, mut state) in states {
        for process in 30..30 + final_reads {
            let (read, call) =
                (op(process, "read", key, Value::Nil), FINAL + 100 * ops.len() as u64);
            let output = execute(workload, &mut state, &read).expect("a read is always possible");
            ops.push(Op { output, call, ret: call + 10, ..read });
        }
    }
    ops.sort_by_key(|op| op.call);
    ops
}

/// Returns whether `ops` are linearizable, or `None` if the definition does not cover them.
pub(crate) fn is_linearizable(model: &str, ops: &[Op]) -> Option<bool> {
    let is_covered = |op: &Op| match (model, op.f) {
        ("counter", "add") => op.output.as_int().is_none() || op.output == op.input,
        // Such a result may be an old or a new value. `update_results` has the oracle for those.
        ("kv", "put" | "write" | "append" | "delete") => {
            op.output.as_text().is_none_or(str::is_empty) || op.output == op.input
        }
        ("etcd", _) => etcd::is_covered(op),
        // Without these, `set` is the model of elle-cli.
        ("set", "read") => ops.iter().any(|op| matches!(op.f, "remove" | "contains")),
        _ => true,
    };
    ops.iter().all(is_covered).then_some(())?;
    let refusable = ["acquire", "release", "renew", "enqueue", "push", "insert"];
    let mut ops = with_false_as_failure(ops, &refusable);
    ops.retain(|op| op.kind != EventType::Fail);
    ops.iter_mut().filter(|_| model == "etcd").for_each(|op| op.key = "");
    each_key(&ops, |ops| Some(has_order(model, &State::default(), &Vec::from_iter(ops))))
}

/// Returns whether `rest` can follow `state`. Indeterminate operations may be left out.
fn has_order(model: &str, state: &State, rest: &[&Op]) -> bool {
    let deadline = rest.iter().filter(|op| op.kind == EventType::Ok).map(|op| op.ret).min();
    let Some(deadline) = deadline else { return true };
    (0..rest.len()).filter(|at| rest[*at].call < deadline).any(|at| {
        let (op, mut next) = (rest[at], state.clone());
        execute(model, &mut next, op).is_some_and(|it| op.kind != EventType::Ok || it == op.output)
            && has_order(model, &next, &[&rest[..at], &rest[at + 1..]].concat())
    })
}
