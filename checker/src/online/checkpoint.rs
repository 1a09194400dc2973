//! Summarises a register's history at a *checkpoint*, so that the earlier events can be discarded.
//! A checkpoint is a point at which only indeterminate operations are pending.
//!
//! An indeterminate operation may take effect later, or never. If its value is unique and has been
//! observed, it has taken effect and cannot do so again. If its value has not been observed, every
//! order of the other operations is legal without it, because an unread write can be omitted, so it
//! remains pending in every order. The future then depends only on the register's possible values
//! and on those pending operations. If values are not unique, this argument fails and no checkpoint
//! is made.
//!
//! A failed compare-and-set may have seen the value of a pending operation. In that case a
//! checkpoint is made only if every possible value is also reachable without the pending
//! operations, since a state in which they are still pending allows everything that the other
//! states do. Nor may a pending compare-and-set have replaced a value that the checkpoint forgets,
//! unless its own value has been overwritten too.

use std::sync::Arc;

use rustc_hash::{FxHashMap, FxHashSet};

use super::OnlineError;
use crate::history::event::{Event, EventType, Process};
use crate::history::value::Value;
use crate::model::built_in::{Model, NilRead};

/// A successful or indeterminate register operation.
#[derive(Debug)]
struct RegisterOp<'a> {
    invocation: &'a Event,
    /// Index of the invocation event. `end` is that of the completion event, if any.
    call: usize,
    end: Option<usize>,
    /// Index of the completion event if the operation succeeded.
    ret: Option<usize>,
    /// The value that the operation read or expected. `writes` is the value that it wrote, if
    /// different.
    reads: Option<&'a Value>,
    writes: Option<&'a Value>,
    /// Whether the operation is a compare-and-set that found a different value than expected.
    is_mismatch: bool,
}

/// Summary of a register's history that determines which later operations are legal.
#[derive(Debug)]
pub(super) struct Checkpoint {
    /// Possible values of the register. There are none if it still has its named initial value.
    pub(super) values: Vec<Value>,
    /// Events of the indeterminate operations that may still take effect.
    pub(super) pending: Vec<Event>,
}

/// Summarises `events` as a checkpoint, or returns `None` if the summary would lose information.
/// `can_read` returns whether a read after the given events could return the given value.
pub(super) fn summarise_events(
    events: &[Event],
    model: &Model,
    can_read: impl Fn(&[Event], &Value) -> Result<bool, OnlineError>,
) -> Result<Option<Checkpoint>, OnlineError> {
    let (initial, nil) = initial_value(model);
    let operations = pair_events(events);
    let (indeterminate, succeeded): (Vec<&RegisterOp<'_>>, Vec<&RegisterOp<'_>>) =
        operations.iter().partition(|operation| operation.ret.is_none());
    let mut writers: FxHashMap<&Value, &RegisterOp<'_>> = FxHashMap::default();
    for operation in &indeterminate {
        let Some(value) = operation.writes else { continue };
        if writers.insert(value, operation).is_some() || value == initial || value.is_nil() {
            return Ok(None);
        }
    }
    if succeeded.iter().filter_map(|it| it.writes).any(|value| writers.contains_key(value)) {
        return Ok(None);
    }
    // An indeterminate write took effect if its value was observed by an operation that is known to
    // have taken effect.
    let mut seen = Vec::new();
    for mut observer in succeeded.iter().copied() {
        while let Some((value, writer)) = observer.reads.and_then(|it| writers.remove_entry(it)) {
            seen.push(value);
            observer = writer;
        }
    }
    let mut pending =
        Vec::from_iter(writers.values().flat_map(|it| [Some(it.call), it.end]).flatten());
    // A write cannot have set the register's final value if another write was invoked after it
    // completed.
    let last = succeeded
        .iter()
        .filter(|operation| operation.writes.is_some())
        .map(|operation| operation.call)
        .max();
    // Nor can an indeterminate write, if another was invoked after its value had been observed.
    let is_overwritten = |it: &&&RegisterOp<'_>| it.ret < last;
    let overwritten: FxHashSet<&Value> =
        succeeded.iter().filter(is_overwritten).filter_map(|it| it.reads).collect();
    seen.retain(|value| !overwritten.contains(value));
    let latest = succeeded
        .iter()
        .filter(|operation| operation.ret >= last)
        .filter_map(|operation| operation.writes);
    let untouched = last.is_none().then_some(initial);
    let mut candidates: Vec<&Value> = latest.chain(seen.iter().copied()).chain(untouched).collect();
    candidates.sort_unstable_by_key(|value| value.to_string());
    candidates.dedup();
    if candidates.iter().any(|value| value.is_nil()) && nil == NilRead::Unknown {
        return Ok(None);
    }
    pending.sort_unstable();
    let is_independent_of_pending =
        pending.is_empty() || succeeded.iter().all(|operation| !operation.is_mismatch);
    // A named initial value differs from the same value once written: only the first reads as `nil`.
    if last.is_none() && !initial.is_nil() {
        let pending = pending.into_iter().map(|index| events[index].clone()).collect();
        let is_unwritten = seen.is_empty() && is_independent_of_pending;
        return Ok(is_unwritten.then_some(Checkpoint { values: Vec::new(), pending }));
    }
    let others =
        events.iter().enumerate().filter(|(index, _)| pending.binary_search(index).is_err());
    let others: Vec<Event> = match is_independent_of_pending {
        true => Vec::new(),
        false => others.map(|(_, event)| event.clone()).collect(),
    };
    let mut values = Vec::new();
    for value in &candidates {
        if (candidates.len() == 1 && is_independent_of_pending) || can_read(events, value)? {
            if !is_independent_of_pending && !can_read(&others, value)? {
                return Ok(None);
            }
            values.push((*value).clone());
        }
    }
    if !is_independent_of_pending {
        let still_possible = reachable_values(values.iter(), &writers);
        for value in reachable_values(candidates.into_iter(), &writers).difference(&still_possible)
        {
            if writers.contains_key(value) && can_read(events, value)? {
                return Ok(None);
            }
        }
    }
    let pending = pending.into_iter().map(|index| events[index].clone()).collect();
    Ok((!values.is_empty()).then_some(Checkpoint { values, pending }))
}

/// Returns `values`, and those that the `pending` operations can produce from them. The key of each
/// operation is the value that it writes.
fn reachable_values<'a>(
    values: impl Iterator<Item = &'a Value>,
    pending: &FxHashMap<&'a Value, &RegisterOp<'a>>,
) -> FxHashSet<&'a Value> {
    let mut reached: FxHashSet<&Value> = values.collect();
    loop {
        let count = reached.len();
        for (&written, operation) in pending {
            if operation.reads.is_none_or(|expected| reached.contains(expected)) {
                reached.insert(written);
            }
        }
        if reached.len() == count {
            return reached;
        }
    }
}

fn initial_value(model: &Model) -> (&Value, NilRead) {
    match model {
        Model::Register { initial, nil } | Model::CasRegister { initial, nil } => (initial, *nil),
        _ => (&Value::Nil, NilRead::Absent),
    }
}

/// Pairs `events` into operations, in invocation order.
fn pair_events(events: &[Event]) -> Vec<RegisterOp<'_>> {
    let mut operations: Vec<RegisterOp<'_>> = Vec::new();
    for (index, event) in events.iter().enumerate() {
        let value = &event.value;
        if event.kind == EventType::Invoke {
            let (reads, writes) = match (&*event.f, value.as_list()) {
                ("cas", Some([expected, new])) => (Some(expected), Some(new)),
                ("write" | "w" | "put", _) => (None, Some(value)),
                _ => (None, None),
            };
            let writes = writes.filter(|_| reads != writes);
            operations.push(RegisterOp {
                invocation: event,
                call: index,
                end: None,
                ret: None,
                reads,
                writes,
                is_mismatch: false,
            });
            continue;
        }
        let of_process =
            |operation: &&mut RegisterOp<'_>| operation.invocation.process == event.process;
        let Some(operation) = operations.iter_mut().rev().find(of_process) else { continue };
        operation.end = Some(index);
        if event.kind == EventType::Ok {
            operation.ret = Some(index);
            match &*event.f {
                "read" | "r" | "get" => operation.reads = Some(value),
                "cas" if *value == Value::Bool(false) => {
                    (operation.reads, operation.writes, operation.is_mismatch) = (None, None, true);
                }
                _ => {}
            }
        }
    }
    operations
}

/// Returns concurrent synthetic writes after which the register can hold any of `values`.
pub(super) fn initial_writes(key: Option<&Value>, values: &[Value], model: &Model) -> Vec<Event> {
    if initial_value(model).0.is_nil() && values.iter().all(Value::is_nil) {
        return Vec::new();
    }
    let write = |kind| {
        let numbered = values.iter().zip(0..);
        numbered.map(move |(value, number)| {
            synthetic_event(number, key, kind, ("write", value.clone()))
        })
    };
    write(EventType::Invoke).chain(write(EventType::Ok)).collect()
}

/// Returns the invocation and completion of a synthetic read of `value`, with a process number that
/// no client uses.
pub(super) fn synthetic_read(key: Option<&Value>, value: &Value) -> [Event; 2] {
    let reader = u64::from(u32::MAX);
    [(EventType::Invoke, Value::Nil), (EventType::Ok, value.clone())]
        .map(|(kind, value)| synthetic_event(reader, key, kind, ("read", value)))
}

/// Creates a synthetic event. Process numbers count down from `u64::MAX` to avoid those of clients.
fn synthetic_event(
    number: u64,
    key: Option<&Value>,
    kind: EventType,
    (f, value): (&str, Value),
) -> Event {
    Event {
        index: 0,
        time: None,
        process: Process::Client(u64::MAX - number),
        kind,
        f: Arc::from(f),
        key: key.cloned(),
        value,
        node: None,
        error: None,
        line: 0,
    }
}
