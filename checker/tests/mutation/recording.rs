//! Converts operations to events, and checks them through [`Spec`].

use rashomon_checker::history::{Format, Value};
use rashomon_checker::internal::consistency::objects::FINAL_READS;
use rashomon_checker::internal::history::event::{Event, EventType, Process};
use rashomon_checker::internal::history::write::Writer;
use rashomon_checker::verdict::{CheckError, Report};
use rashomon_checker::{History, Spec};

use crate::scribe::{NODES, Op};

/// The completion time of an operation whose client crashed.
pub(crate) const CRASHED: u64 = u64::MAX;
/// The time at which the final reads begin, if there are any.
pub(crate) const FINAL: u64 = 1 << 40;
/// The function of an `assign` with the flag `seek-to-beginning?`, which an [`Event`] cannot hold.
pub(crate) const SEEK: &str = "seek";

/// Returns a successful operation that echoes its argument. The empty `key` means none.
pub(crate) fn op(process: u64, f: &'static str, key: &'static str, input: Value) -> Op {
    let (node, output) = (NODES[process as usize % 3], input.clone());
    Op { process, node, f, key, input, output, kind: EventType::Ok, error: None, call: 0, ret: 0 }
}

/// Returns `ops` with each `ok` that returned `false` as a failure, if its function is in `names`.
pub(crate) fn with_false_as_failure(ops: &[Op], names: &[&str]) -> Vec<Op> {
    let is_refused = |op: &Op| {
        op.kind == EventType::Ok && op.output == Value::Bool(false) && names.contains(&op.f)
    };
    let outcome = |op: &Op| if is_refused(op) { EventType::Fail } else { op.kind };
    ops.iter().map(|op| Op { kind: outcome(op), ..op.clone() }).collect()
}

/// Returns whether `holds` accepts the operations of each key.
pub(crate) fn each_key(ops: &[Op], holds: impl Fn(&[Op]) -> Option<bool>) -> Option<bool> {
    let keys = std::collections::BTreeSet::from_iter(ops.iter().map(|op| op.key));
    let of = |key| Vec::from_iter(ops.iter().filter(|op| op.key == key).cloned());
    keys.into_iter().try_fold(true, |all, key| Some(holds(&of(key))? && all))
}

pub(crate) fn events(ops: &[Op]) -> Vec<Event> {
    let event = |op: &Op, kind, time, value: &Value| Event {
        index: 0,
        time: Some(time),
        process: Process::Client(op.process),
        kind,
        f: op.f.into(),
        key: (!op.key.is_empty()).then(|| op.key.into()),
        value: value.clone(),
        node: Some(op.node.into()),
        error: (kind == EventType::Fail).then(|| "unavailable".into()),
        line: 0,
    };
    let mut events = Vec::new();
    for op in ops {
        events.push(event(op, EventType::Invoke, op.call, &op.input));
        events.extend((op.ret != CRASHED).then(|| event(op, op.kind, op.ret, &op.output)));
    }
    if ops.iter().any(|op| op.call > FINAL) {
        let marker =
            event(&op(0, FINAL_READS, "", Value::Nil), EventType::Info, FINAL, &Value::Nil);
        events.push(Event { process: Process::nemesis(), ..marker });
    }
    events.sort_by_key(|event| event.time);
    (0..).zip(events).map(|(index, event)| Event { index, ..event }).collect()
}

pub(crate) fn write(events: &[Event], format: Format) -> Vec<u8> {
    let mut writer = Writer::new(Vec::new(), format).expect("a writable format");
    events.iter().for_each(|event| writer.write_event(event).expect("a shallow value"));
    writer.finish().expect("a vector accepts any write")
}

/// Returns `ops` as JSON lines.
pub(crate) fn text(ops: &[Op]) -> String {
    let text = String::from_utf8(write(&events(ops), Format::Jsonl)).expect("UTF-8");
    text.replace(&format!(r#""f":"{SEEK}""#), r#""f":"assign","seek-to-beginning?":true"#)
}

pub(crate) fn check(spec: &Spec, ops: &[Op]) -> Result<Report, CheckError> {
    if ops.iter().any(|op| op.f == SEEK) {
        return spec.check_reader(text(ops).as_bytes(), "history");
    }
    spec.check(History::from_events(&events(ops)).expect("well-formed operations"))
}
