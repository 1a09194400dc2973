//! Splits operations and transactions into their reads and writes of single keys.

use std::collections::BTreeMap;

use rashomon_checker::History;
use rashomon_checker::history::Value;
use rashomon_checker::internal::history::operation::{Operation, Outcome};
use rashomon_harness::internal::coordinator::clients::Worker;
use rashomon_harness::internal::operation::transaction::{TRANSACTION, steps};
use rustc_hash::{FxHashMap, FxHashSet};

use super::{is_final, succeeded};

/// The accesses to each key, in the order of their invocations.
pub(super) type AccessesByKey<'a> = BTreeMap<Option<Value>, Vec<Access<'a>>>;

/// What an operation that did not fail has done to one key.
#[derive(Debug)]
pub(super) struct Access<'a> {
    pub(super) operation: Operation<'a>,
    /// The result of a successful read. In a transaction, only a read that precedes its other steps
    /// on this key counts. An empty list is nil.
    pub(super) read: Option<Value>,
    /// The values, elements or amounts that were written, or may have been.
    pub(super) written: Vec<Value>,
    /// The value on which a successful compare-and-set or transaction based its write.
    pub(super) replaced: Option<Value>,
}

impl<'a> Access<'a> {
    pub(super) fn reading(operation: Operation<'a>, value: Value) -> Self {
        let read = succeeded(&operation).then(|| nil_if_empty(value));
        Access { operation, read, written: Vec::new(), replaced: None }
    }

    pub(super) fn writing(operation: Operation<'a>, value: Value) -> Self {
        Access { operation, read: None, written: vec![value], replaced: None }
    }

    pub(super) fn is_acknowledged_write(&self) -> bool {
        !self.written.is_empty() && succeeded(&self.operation)
    }
}

/// Returns each node's last final read among `accesses`, in order. An earlier one can have a value that
/// replication has replaced since.
pub(super) fn last_final_reads<'a, 'k>(accesses: &'k [Access<'a>]) -> Vec<&'k Access<'a>> {
    let finals =
        accesses.iter().filter(|access| access.read.is_some() && is_final(access.operation));
    let mut readers = FxHashSet::default();
    let is_last = |read: &&Access<'_>| readers.insert(Worker::reader_of(read.operation.process()));
    let mut last: Vec<&Access<'a>> = finals.rev().filter(is_last).collect();
    last.reverse();
    last
}

pub(super) fn by_key(history: &History) -> AccessesByKey<'_> {
    let mut keys = AccessesByKey::new();
    for operation in history.operations().filter(|operation| operation.outcome() != Outcome::Fail) {
        if operation.f() == TRANSACTION {
            add_transaction(&mut keys, operation);
        } else if let Some(access) = single_access(operation) {
            keys.entry(operation.key()).or_default().push(access);
        }
    }
    keys
}

pub(super) type OperationsByValue<'a, 'v> = FxHashMap<&'v Value, Vec<Operation<'a>>>;

/// Returns the operations that may have written each value of a key.
pub(super) fn writers_by_value<'a, 'v>(accesses: &'v [Access<'a>]) -> OperationsByValue<'a, 'v> {
    let mut writers = OperationsByValue::default();
    for access in accesses {
        for value in &access.written {
            writers.entry(value).or_default().push(access.operation);
        }
    }
    writers
}

fn single_access(operation: Operation<'_>) -> Option<Access<'_>> {
    let input = operation.input();
    match (operation.f(), input.as_list()) {
        ("read" | "get", _) => Some(Access::reading(operation, operation.output())),
        _ if operation.is_mismatch() => None,
        ("cas", Some([expected, new])) => Some(Access {
            replaced: succeeded(&operation).then(|| nil_if_empty(expected.clone())),
            ..Access::writing(operation, nil_if_empty(new.clone()))
        }),
        ("write", _) => Some(Access::writing(operation, nil_if_empty(input))),
        _ => Some(Access::writing(operation, input)),
    }
}

/// A store may return an empty list for a key that was never written, so the two count as one value.
fn nil_if_empty(value: Value) -> Value {
    if value.as_list().is_some_and(<[Value]>::is_empty) { Value::Nil } else { value }
}

fn add_transaction<'a>(keys: &mut AccessesByKey<'a>, operation: Operation<'a>) {
    let value = if succeeded(&operation) { operation.output() } else { operation.input() };
    for step in steps(&value) {
        let is_read = step.is_read();
        let accesses = keys.entry(Some(step.key)).or_default();
        match accesses.last_mut().filter(|access| access.operation.id() == operation.id()) {
            None if is_read => accesses.push(Access::reading(operation, step.value)),
            None => accesses.push(Access::writing(operation, step.value)),
            Some(_) if is_read => {}
            Some(access) => {
                access.replaced.clone_from(&access.read);
                access.written.push(step.value);
            }
        }
    }
}
