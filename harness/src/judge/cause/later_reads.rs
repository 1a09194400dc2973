//! Determines from later reads what became of an acknowledged write that a read missed.

use std::collections::BTreeMap;

use rashomon_checker::History;
use rashomon_checker::history::Value;
use rashomon_checker::internal::history::operation::{Operation, Outcome};

use crate::operation::transaction::{TRANSACTION, steps};

/// What later reads show about a missed write.
#[derive(Clone, Debug)]
pub(super) enum LaterReads<'a> {
    /// This read returned the value.
    Returned(Operation<'a>),
    /// These reads, at least one, also missed the value, and no read returned it.
    Missed(Vec<Operation<'a>>),
    /// The history does not show what became of the value.
    Inconclusive,
}

/// A write of one value to one key.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Write {
    pub(super) key: Option<Value>,
    value: Value,
    /// Whether the value joins the key's other values instead of replacing them.
    pub(super) is_element: bool,
}

/// An acknowledged write, and a read that should have returned its value.
#[derive(Debug)]
pub(super) struct MissedWrite<'a> {
    history: &'a History,
    writer: Operation<'a>,
    reader: Operation<'a>,
    write: Write,
    /// The result that lacks the value.
    result: Value,
}

impl<'a> MissedWrite<'a> {
    /// Returns the write of `writer` that `reader` missed. Returns `None` unless the write was
    /// acknowledged before the read began, and no other operation wrote the same value.
    pub(super) fn find(
        history: &'a History,
        writer: Operation<'a>,
        reader: Operation<'a>,
    ) -> Option<Self> {
        if writer.outcome() != Outcome::Ok || reader.call() < writer.ret() {
            return None;
        }
        let (write, result) = writes(&writer).into_iter().find_map(|write| {
            let result = read_result(&reader, &write.key)?;
            (!write.value.is_nil() && !write.is_in(&result)).then_some((write, result))
        })?;
        let repeats = |it: Operation<'_>| it.id() != writer.id() && writes(&it).contains(&write);
        let is_unique = !history.operations().any(repeats);
        is_unique.then_some(MissedWrite { history, writer, reader, write, result })
    }

    /// Returns whether the read returned an element that was added after the missed one. Its
    /// replica was then not merely lagging.
    pub(super) fn is_gap(&self) -> bool {
        let Some(elements) = self.result.as_list().filter(|_| self.write.is_element) else {
            return false;
        };
        let later = self.history.operations().filter(|it| it.call() > self.writer.ret());
        let mut later = later.flat_map(|operation| writes(&operation));
        later.any(|write| write.key == self.write.key && elements.contains(&write.value))
    }

    /// Examines the reads that began after the wrong one had returned, and each node's last final
    /// read, which may precede a wrong final read.
    pub(super) fn later_reads(&self, is_final: impl Fn(&Operation<'_>) -> bool) -> LaterReads<'a> {
        let mut misses = Vec::new();
        for later in self.history.operations().filter(|it| it.call() > self.reader.ret()) {
            let Some(result) = read_result(&later, &self.write.key) else { continue };
            if self.write.is_in(&result) {
                return LaterReads::Returned(later);
            }
            // A list never drops elements, but a register's new value may come from a later write.
            let is_list = self.write.is_element && result.as_list().is_some();
            if !is_list && result != self.result {
                return LaterReads::Inconclusive;
            }
            misses.push(later);
        }
        let finals = self.history.operations().filter(is_final);
        let results = finals
            .filter_map(|it| Some((it.answered_by(), (it, read_result(&it, &self.write.key)?))));
        let last: BTreeMap<_, _> = results.collect();
        if let Some((read, _)) = last.values().find(|(_, result)| self.write.is_in(result)) {
            return LaterReads::Returned(*read);
        }
        match misses.is_empty() || self.may_have_been_undone() {
            true => LaterReads::Inconclusive,
            false => LaterReads::Missed(misses),
        }
    }

    /// Returns whether another operation may have removed the value or restored the earlier one.
    fn may_have_been_undone(&self) -> bool {
        let undoes = |write: &Write| {
            write.key == self.write.key
                && !write.is_element
                && (self.write.is_element || write.value == self.result)
        };
        self.history.operations().filter(|it| it.ret() > self.writer.ret()).any(|it| {
            it.f() == "remove" && it.key() == self.write.key || writes(&it).iter().any(undoes)
        })
    }
}

impl Write {
    pub(super) fn is_in(&self, result: &Value) -> bool {
        match (self.is_element, result.as_text()) {
            (false, _) => *result == self.value,
            (true, Some(text)) => self.value.as_text().is_some_and(|own| text.contains(own)),
            (true, None) => result.as_list().is_some_and(|list| list.contains(&self.value)),
        }
    }
}

/// Returns whether `operation` deletes a key.
pub(super) fn is_delete(operation: &Operation<'_>) -> bool {
    operation.f() == "delete" || operation.f() == "write" && operation.input().is_nil()
}

/// Returns the writes that `operation` made or may have made. An operation whose effect is unknown,
/// or cannot be recognised in a read, has none.
pub(super) fn writes(operation: &Operation<'_>) -> Vec<Write> {
    let (value, is_element) = match operation.f() {
        _ if operation.outcome() == Outcome::Fail => return Vec::new(),
        TRANSACTION => {
            let mut writes: Vec<Write> = Vec::new();
            for step in steps(&operation.input()).filter(|step| !step.is_read()) {
                let (key, is_element) = (Some(step.key), &*step.f == "append");
                // Only the transaction's last write to a register is visible.
                writes.retain(|earlier| is_element || earlier.key != key);
                writes.push(Write { key, value: step.value, is_element });
            }
            return writes;
        }
        "write" | "put" => (operation.input(), false),
        "delete" => (Value::Nil, false),
        _ if operation.is_mismatch() => return Vec::new(),
        "cas" => match operation.input().as_list() {
            Some([_, new]) => (new.clone(), false),
            _ => return Vec::new(),
        },
        "add" | "append" => (operation.input(), true),
        // Log reads return a message with its offset, the same form as the output of `send`.
        "send" if operation.outcome() == Outcome::Ok => (operation.output(), true),
        _ => return Vec::new(),
    };
    vec![Write { key: operation.key(), value, is_element }]
}

/// Returns the whole value of `key` as `operation` found it. Operations that return only a part,
/// such as `fetch`, do not count: they legitimately omit what the client has already seen.
pub(super) fn read_result(operation: &Operation<'_>, key: &Option<Value>) -> Option<Value> {
    match operation.f() {
        _ if operation.outcome() != Outcome::Ok => None,
        TRANSACTION => {
            let output = operation.output();
            let first = steps(&output).find(|step| Some(&step.key) == key.as_ref());
            first.filter(|step| step.is_read()).map(|step| step.value)
        }
        "read" | "get" if operation.key() == *key => Some(operation.output()),
        _ => None,
    }
}
