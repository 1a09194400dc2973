//! Adapts the simulated log and its oracle.

use rashomon_checker::VerdictKind;
use rashomon_checker::history::Value;
use rashomon_checker::internal::history::event::EventType;

use crate::collections::support;
use crate::logs::simulation::{
    Action, End, KEYS, MESSAGES, OFFSETS, Operation, Record, Simulation, Step,
};
use crate::logs::{oracle as log_oracle, recording as log_recording};
use crate::mutation::etcd::to_value;
use crate::mutation::recording::{CRASHED, SEEK, op};
use crate::scribe::Op;

const KEY_NAMES: [&str; KEYS] = ["0", "1"];

pub(crate) fn generate(seed: u64) -> Vec<Op> {
    let mut simulation = Simulation::new(seed, 0.0);
    simulation.run(12);
    let convert = |it: Operation| {
        let (f, input, output) = log_recording::values(&it.action);
        let (f, key) = match it.action {
            Action::Seek(_) => (SEEK, ""),
            Action::Read(key, _) => (f, KEY_NAMES[key]),
            _ => (f, ""),
        };
        let kind = match it.end {
            End::Ok => EventType::Ok,
            End::Fail => EventType::Fail,
            End::Info | End::Unfinished => EventType::Info,
        };
        let ret = if it.end == End::Unfinished { CRASHED } else { 10 * it.ret as u64 };
        let op = op(it.process as u64, f, key, to_value(&input));
        Op { kind, call: 10 * it.call as u64, ret, output: to_value(&output), ..op }
    };
    let mut ops =
        Vec::from_iter(simulation.finish(!seed.is_multiple_of(3)).into_iter().map(convert));
    ops.sort_by_key(|op| op.call);
    ops
}

/// Returns whether `ops` are a correct log. Returns `None` if they are outside of the oracle's small
/// ranges, send a message twice, or leave a message unread.
pub(crate) fn holds(ops: &[Op]) -> Option<bool> {
    let operations: Vec<Operation> = ops.iter().map(operation).collect::<Option<_>>()?;
    let steps = operations.iter().flat_map(|it| match &it.action {
        Action::Txn(steps) => &steps[..],
        _ => &[],
    });
    let mut sent = std::collections::BTreeSet::new();
    for step in steps {
        if let Step::Send { key, message, .. } = step {
            sent.insert((key, message)).then_some(())?;
        }
    }
    match log_oracle::verdict(&operations) {
        VerdictKind::Unknown => None,
        verdict => Some(verdict == VerdictKind::Valid),
    }
}

fn operation(op: &Op) -> Option<Operation> {
    let keys = || {
        op.input.as_list()?.iter().map(key).collect::<Option<Vec<_>>>().filter(|it| !it.is_empty())
    };
    let action = match (op.f, &op.output) {
        ("read", records) => Action::Read(key(&op.key.into())?, self::records(records)?),
        _ if !op.key.is_empty() => return None,
        ("txn", _) => {
            let has_results = op.ret != CRASHED;
            let steps = if has_results { &op.output } else { &op.input };
            // The oracle would miss the sends that only the invocation lists.
            let invoked = op.input.as_list()?.len();
            Action::Txn(
                steps
                    .as_list()
                    .filter(|it| !it.is_empty() && it.len() >= invoked)?
                    .iter()
                    .map(|it| step(it, has_results))
                    .collect::<Option<_>>()?,
            )
        }
        ("assign", Value::Map(starts)) => {
            let [(name, start)] = &starts[..] else { return None };
            (keys()? == [key(name)?]).then_some(Action::Resume(key(name)?, start.as_int()?))?
        }
        (_, Value::Map(_)) => return None,
        ("assign", _) => Action::Assign(keys()?),
        (SEEK, _) => Action::Seek(keys()?),
        _ => Action::Subscribe,
    };
    let end = match op.kind {
        EventType::Ok => End::Ok,
        EventType::Fail => End::Fail,
        _ if op.ret == CRASHED => End::Unfinished,
        _ => End::Info,
    };
    let [process, call, ret] = [op.process, op.call, op.ret].map(|it| it as usize);
    Some(Operation { process, call, ret, end, action })
}

fn step(step: &Value, has_result: bool) -> Option<Step> {
    let (f, arguments) = step.as_list()?.split_first()?;
    Some(match (f.as_text()?, arguments) {
        ("poll", []) => Step::Poll(Default::default()),
        ("poll", [polled @ Value::Map(_)]) => {
            let [zero, one] = KEY_NAMES.map(|name| records(support::field(polled, name)?));
            Step::Poll([zero?, one?])
        }
        ("send", [name, message]) if !has_result => {
            Step::Send { key: key(name)?, message: below(message, MESSAGES)?, offset: None }
        }
        ("send", [name, Value::List(result)]) => {
            let [offset, message] = &result[..] else { return None };
            let offset = if offset.is_nil() { None } else { Some(below(offset, OFFSETS)?) };
            Step::Send { key: key(name)?, message: below(message, MESSAGES)?, offset }
        }
        _ => return None,
    })
}

fn records(list: &Value) -> Option<Vec<Record>> {
    let record = |it: &Value| match it.as_list()? {
        [offset, message] => below(offset, OFFSETS).zip(below(message, MESSAGES)),
        _ => None,
    };
    list.as_list()?.iter().map(record).collect()
}

fn key(name: &Value) -> Option<usize> {
    KEY_NAMES.iter().position(|it| *it == name.name())
}

fn below(value: &Value, bound: i64) -> Option<i64> {
    value.as_int().filter(|it| (0..bound).contains(it))
}
