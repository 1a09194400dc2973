//! Changes one thing in a history. No mutation knows the model.

use rashomon_checker::history::Value;
use rashomon_checker::internal::history::event::EventType;

use crate::mutation::recording::CRASHED;
use crate::scribe::{NODES, Op};

/// A change to one operation.
pub(crate) struct Mutation {
    /// The changed field, such as `time` or `result.Range.Count`.
    pub(crate) field: String,
    /// The operations that replace it: none, one or two.
    pub(crate) replacement: Vec<Op>,
    /// Whether the new value may have another type than the model defines, so that no oracle applies.
    pub(crate) is_foreign: bool,
}

impl Mutation {
    /// Returns `ops` with operation `at` replaced, or `None` if two events then have the same time.
    /// An operation gets a new process if its own is busy or has crashed.
    pub(crate) fn apply(&self, ops: &[Op], at: usize) -> Option<Vec<Op>> {
        let mut ops = [&ops[..at], &self.replacement, &ops[at + 1..]].concat();
        ops.sort_by_key(|op| op.call);
        for next in 0..ops.len() {
            let blocks = |it: &Op, op: &Op| {
                it.process == op.process && (it.kind == EventType::Info || it.ret > op.call)
            };
            while ops[..next].iter().any(|it| blocks(it, &ops[next])) {
                ops[next].process += 100;
            }
        }
        let mut times = Vec::from_iter(ops.iter().flat_map(|op| [op.call, op.ret]));
        times.sort_unstable();
        let is_unique = times.windows(2).all(|it| it[0] != it[1] || it[0] == CRASHED);
        (is_unique && ops.iter().all(|op| op.call < op.ret)).then_some(ops)
    }
}

/// Returns every mutation of operation `at`.
pub(crate) fn mutations(ops: &[Op], at: usize) -> Vec<Mutation> {
    let (op, mut all) = (&ops[at], Vec::new());
    let mut add = |field: &str, replacement: Vec<Op>, is_foreign| {
        all.push(Mutation { field: field.to_owned(), replacement, is_foreign });
    };
    let mut change = |field: &str, op: Op| add(field, vec![op], false);
    let ret = if op.ret == CRASHED { op.call + 1 } else { op.ret };
    for kind in [EventType::Ok, EventType::Fail, EventType::Info] {
        if (kind, ret) != (op.kind, op.ret) {
            change("type", Op { kind, ret, ..op.clone() });
        }
    }
    change("type", Op { kind: EventType::Info, ret: CRASHED, ..op.clone() });
    for process in (0..3).chain([50]).filter(|it| *it != op.process) {
        change("process", Op { process, ..op.clone() });
    }
    let node = if op.node == NODES[0] { NODES[1] } else { NODES[0] };
    change("node", Op { node, ..op.clone() });
    let other_key = ops.iter().map(|it| it.key).find(|key| *key != op.key);
    for key in other_key.into_iter().chain(["z"]) {
        change("key", Op { key, ..op.clone() });
    }
    let shape = |it: &Value| {
        (std::mem::discriminant(it), Vec::from_iter(children(it).into_iter().map(|it| it.0)))
    };
    let types = |it: &Op| [&it.input, &it.output].map(shape);
    if let Some(other) = ops.iter().find(|it| it.f != op.f && types(it) == types(op)) {
        change("f", Op { f: other.f, ..op.clone() });
    }
    // Move the operation, or one of its events, to just before each other operation and to the end.
    let end = ops.iter().map(|it| if it.ret == CRASHED { it.call } else { it.ret }).max();
    let times = Vec::from_iter(ops.iter().map(|it| it.call - 2).chain(end.map(|end| end + 1)));
    let moved = |call: u64| Op {
        call,
        ret: if op.ret == CRASHED { CRASHED } else { call + 1 },
        ..op.clone()
    };
    times.iter().for_each(|time| change("order", moved(*time)));
    let few_times = [0, times.len() / 2, times.len() - 1].map(|index| times[index]);
    for time in few_times {
        change("time", Op { call: op.call.min(time), ret: op.ret.max(time), ..op.clone() });
    }
    for time in few_times {
        add("duplicate", vec![op.clone(), moved(time)], false);
    }
    add("drop", Vec::new(), false);
    change_values(ops, op, &mut add);
    all
}

/// Passes each change of the argument or result of `op` to `add`.
fn change_values(ops: &[Op], op: &Op, add: &mut impl FnMut(&str, Vec<Op>, bool)) {
    let peers = || ops.iter().filter(|it| it.f == op.f);
    for (path, new, is_foreign) in edits(&op.input, &Vec::from_iter(peers().map(|it| &it.input))) {
        let changed = Op { input: replace(&op.input, &path, &new), ..op.clone() };
        // A completion that repeats the argument may change with it.
        if descend(&op.output, &path) == descend(&op.input, &path) && !is_foreign {
            let output = replace(&op.output, &path, &new);
            add("argument and result", vec![Op { output, ..changed.clone() }], false);
        }
        add(&field_name("argument", &path), vec![changed], is_foreign);
    }
    if op.ret == CRASHED {
        return;
    }
    for (path, new, is_foreign) in edits(&op.output, &Vec::from_iter(peers().map(|it| &it.output)))
    {
        let output = replace(&op.output, &path, &new);
        let is_echo = op.input.as_list().is_some()
            && descend(&op.input, &path).is_some_and(|it| !it.is_nil());
        let root = if is_echo { "result.echo" } else { "result" };
        add(&field_name(root, &path), vec![Op { output, ..op.clone() }], is_foreign);
    }
    for output in [Value::Nil, Value::Bool(false)].into_iter().filter(|it| *it != op.output) {
        add("acknowledgement", vec![Op { output, ..op.clone() }], false);
    }
}

/// The location of a part of a value, as list indexes and map keys.
type Path = Vec<Value>;

/// Returns `root`, followed by the last two map keys of `path`.
fn field_name(root: &str, path: &Path) -> String {
    let keys = Vec::from_iter(path.iter().filter_map(Value::as_text));
    [&[root], &keys[keys.len().saturating_sub(2)..]].concat().join(".")
}

/// Returns the changes to every part of `value`: the path, the new part, and whether that is
/// foreign. `peers` are the values at the same place in other operations.
fn edits(value: &Value, peers: &[&Value]) -> Vec<(Path, Value, bool)> {
    let mut new = Vec::from_iter(peers.iter().copied().cloned());
    match value {
        Value::Int(int) => new.extend([int - 1, int + 1, 77].map(Value::Int)),
        Value::Bool(flag) => new.push(Value::Bool(!flag)),
        Value::Text(text) => {
            new.extend([&format!("{text}x"), text.get(1..).unwrap_or("")].map(Value::text));
        }
        Value::List(items) => {
            for at in 0..items.len() {
                new.push(Value::list([&items[..at], &items[at + 1..]].concat()));
                new.push(Value::list([&items[..=at], &items[at..]].concat()));
                let mut swapped = items.to_vec();
                swapped.swap(at, (at + 1) % items.len());
                new.push(Value::list(swapped));
            }
            let others = peers.iter().filter_map(|it| it.as_list()?.last());
            new.extend(others.map(|item| Value::list(items.iter().chain([item]).cloned())));
        }
        _ => {}
    }
    new.sort();
    new.dedup();
    new.retain(|it| it != value);
    let mut all = Vec::from_iter(new.into_iter().map(|it| (Path::new(), it, false)));
    all.push((Path::new(), Value::text("foreign"), true));
    for (step, child) in children(value) {
        let step = [step];
        // Lists within a list, such as steps or records, are peers wherever they are.
        let is_item = value.as_list().is_some_and(|it| it.iter().all(|it| it.as_list().is_some()));
        let peers = match is_item {
            true => Vec::from_iter(peers.iter().flat_map(|it| it.as_list().unwrap_or_default())),
            false => Vec::from_iter(peers.iter().filter_map(|it| descend(it, &step))),
        };
        for (path, new, is_foreign) in edits(child, &peers) {
            all.push(([&step, &path[..]].concat(), new, is_foreign));
        }
    }
    all
}

fn children(value: &Value) -> Vec<(Value, &Value)> {
    match value {
        Value::List(items) => (0..).map(Value::Int).zip(items.iter()).collect(),
        Value::Map(pairs) => pairs.iter().map(|(key, value)| (key.clone(), value)).collect(),
        _ => Vec::new(),
    }
}

fn descend<'v>(value: &'v Value, path: &[Value]) -> Option<&'v Value> {
    path.iter().try_fold(value, |value, step| match value {
        Value::List(items) => items.get(step.as_int()? as usize),
        _ => crate::collections::support::field(value, step.as_text()?),
    })
}

fn replace(value: &Value, path: &[Value], new: &Value) -> Value {
    let Some((first, rest)) = path.split_first() else { return new.clone() };
    let parts = children(value).into_iter().map(|(step, child)| {
        let child = if step == *first { replace(child, rest, new) } else { child.clone() };
        (step, child)
    });
    match value {
        Value::Map(_) => Value::map(parts),
        _ => Value::list(parts.map(|(_, child)| child)),
    }
}
