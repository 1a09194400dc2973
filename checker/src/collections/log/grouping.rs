//! Groups the operations of a history by log, and splits each process's reads into contiguous runs.

use indexmap::IndexMap;
use rustc_hash::{FxBuildHasher, FxHashMap};

use super::super::{CollectionError, invalid_operation, succeeded};
use super::decode::{self, Step};
use super::{POLLS, SENDS};
use crate::history::{History, Operation, Outcome, Value};

/// A send that was acknowledged or is indeterminate.
#[derive(Clone, Debug)]
pub(super) struct Sent<'h> {
    pub(super) by: Operation<'h>,
    pub(super) offset: Option<i64>,
    pub(super) message: Value,
}

impl Sent<'_> {
    /// Describes the send, such as `sent 5 at offset 7`.
    pub(super) fn described(&self) -> String {
        let at = self.offset.map_or(String::new(), |offset| format!(" at offset {offset}"));
        format!("sent {}{at}", self.message)
    }
}

/// A record that a successful operation returned.
#[derive(Clone, Debug)]
pub(super) struct Read<'h> {
    pub(super) by: Operation<'h>,
    pub(super) offset: i64,
    pub(super) message: Value,
    /// Whether this is the first record after an `assign`, which may have rewound to the start of
    /// the log.
    pub(super) follows_assign: bool,
}

/// Records that one process read in sequence, and that must be contiguous in the log.
#[derive(Debug)]
pub(super) struct Run<'h> {
    pub(super) start: Start<'h>,
    pub(super) read: Vec<Read<'h>>,
}

/// The start position of a run.
#[derive(Clone, Copy, Debug)]
pub(super) enum Start<'h> {
    /// The history does not record the position.
    Anywhere,
    /// At the offset that an `assign` returned.
    At(i64, Operation<'h>),
    /// At the beginning: the operation read the whole log.
    Whole(Operation<'h>),
}

/// The operations on one log, such as a partition or a stream.
#[derive(Debug, Default)]
pub(super) struct Log<'h> {
    /// The sends in invocation order and, within a transaction, in step order.
    pub(super) sent: Vec<Sent<'h>>,
    /// The first failed send of each message.
    pub(super) failed: FxHashMap<Value, Operation<'h>>,
    pub(super) runs: Vec<Run<'h>>,
    pub(super) commits: Vec<(i64, Operation<'h>)>,
    /// Indeterminate polls that address only this log.
    pub(super) indeterminate_polls: Vec<Operation<'h>>,
}

impl<'h> Log<'h> {
    /// Returns every record that was read, run by run.
    pub(super) fn reads(&self) -> impl Iterator<Item = &Read<'h>> {
        self.runs.iter().flat_map(|run| &run.read)
    }

    /// Adds an empty run and returns a cursor at it.
    fn begin(&mut self, start: Start<'h>) -> Cursor {
        self.runs.push(Run { start, read: Vec::new() });
        Cursor { run: self.runs.len() - 1, follows_assign: false }
    }

    fn extend(&mut self, cursor: &mut Cursor, by: Operation<'h>, records: Vec<(i64, &Value)>) {
        for (offset, message) in records {
            let follows_assign = std::mem::take(&mut cursor.follows_assign);
            let read = Read { by, offset, message: message.clone(), follows_assign };
            self.runs[cursor.run].read.push(read);
        }
    }
}

/// The run that a process's next poll of a log continues.
#[derive(Debug)]
struct Cursor {
    run: usize,
    follows_assign: bool,
}

/// The consumer state of a process.
#[derive(Debug, Default)]
struct Consumer {
    /// Whether the consumer is in a consumer group, where a rebalance may change its position
    /// before any poll.
    is_subscribed: bool,
    cursors: FxHashMap<Value, Cursor>,
}

/// All logs of a history.
#[derive(Debug, Default)]
pub(super) struct Logs<'h> {
    pub(super) by_name: IndexMap<Value, Log<'h>, FxBuildHasher>,
    /// Indeterminate polls that may have read any log.
    pub(super) indeterminate_polls: Vec<Operation<'h>>,
    consumers: FxHashMap<u64, Consumer>,
}

impl<'h> Logs<'h> {
    pub(super) fn of(history: &'h History) -> Result<Self, CollectionError> {
        let mut logs = Logs::default();
        history.operations().try_for_each(|operation| logs.add(operation))?;
        Ok(logs)
    }

    fn log(&mut self, name: Value) -> &mut Log<'h> {
        self.by_name.entry(name).or_default()
    }

    fn add(&mut self, operation: Operation<'h>) -> Result<(), CollectionError> {
        let is_ok = succeeded(&operation);
        match operation.f() {
            "assign" | "subscribe" if is_ok => self.assign(operation)?,
            "commit" if is_ok => {
                for (name, offset) in decode::offsets(operation)? {
                    self.log(name).commits.push((offset, operation));
                }
            }
            "crash" if is_ok => drop(self.consumers.remove(&operation.process())),
            "read" if is_ok => {
                for (name, records) in decode::by_log(operation, &operation.output()) {
                    let log = self.log(name);
                    let mut cursor = log.begin(Start::Whole(operation));
                    log.extend(&mut cursor, operation, decode::records(operation, records)?);
                }
            }
            f if f == "txn" || SENDS.contains(&f) || POLLS.contains(&f) => {
                self.add_send_or_poll(operation)?;
            }
            _ => {}
        }
        Ok(())
    }

    /// Adds a send, a poll or a transaction of them.
    fn add_send_or_poll(&mut self, operation: Operation<'h>) -> Result<(), CollectionError> {
        let input = operation.input();
        let output = if succeeded(&operation) { operation.output() } else { Value::Nil };
        let invoked = decode::steps(&input);
        if let Some(steps) = decode::steps(&output).as_ref().or(invoked.as_ref()) {
            return self.transaction(operation, invoked.as_deref().unwrap_or_default(), steps);
        }
        let name = decode::log_name(operation, None);
        match operation.f() {
            "txn" => {
                let is_empty = |value: &&Value| value.is_nil() || value.as_list() == Some(&[]);
                if let Some(value) = [&input, &output].into_iter().find(|it| !is_empty(it)) {
                    let what = "a txn needs a list of [send key message] and [poll]";
                    return Err(invalid_operation(
                        operation,
                        format!("{what}, but the value is {value}"),
                    ));
                }
            }
            f if SENDS.contains(&f) => self.send(operation, name, &input, &output),
            _ if operation.outcome() != Outcome::Info => self.poll(operation, &output)?,
            _ if name.is_nil() => self.indeterminate_polls.push(operation),
            _ => self.log(name).indeterminate_polls.push(operation),
        }
        Ok(())
    }

    /// Adds `steps`, which come from the completion if it was successful, and else from the invocation.
    fn transaction(
        &mut self,
        operation: Operation<'h>,
        invoked: &[Step<'_>],
        steps: &[Step<'_>],
    ) -> Result<(), CollectionError> {
        for (index, step) in steps.iter().enumerate() {
            match (*step, operation.outcome()) {
                (Step::Send(key, output), _) => {
                    let sent = match invoked.get(index) {
                        Some(Step::Send(_, sent)) => sent,
                        _ => &Value::Nil,
                    };
                    self.send(operation, decode::log_name(operation, Some(key)), sent, output);
                }
                (Step::Poll(Some(output)), Outcome::Ok) => self.poll(operation, output)?,
                (Step::Poll(_), Outcome::Info) => self.indeterminate_polls.push(operation),
                (Step::Poll(_), _) => {}
            }
        }
        Ok(())
    }

    fn send(&mut self, by: Operation<'h>, name: Value, sent: &Value, output: &Value) {
        let (offset, message) = decode::acknowledged(sent, output);
        let log = self.log(name);
        if by.outcome() == Outcome::Fail {
            log.failed.entry(message.clone()).or_insert(by);
        } else {
            log.sent.push(Sent { by, offset, message: message.clone() });
        }
    }

    fn poll(&mut self, operation: Operation<'h>, output: &Value) -> Result<(), CollectionError> {
        let consumer = self.consumers.entry(operation.process()).or_default();
        for (name, records) in decode::by_log(operation, output) {
            let records = decode::records(operation, records)?;
            let log = self.by_name.entry(name.clone()).or_default();
            let cursor = consumer.cursors.entry(name).or_insert_with(|| log.begin(Start::Anywhere));
            log.extend(cursor, operation, records);
        }
        if consumer.is_subscribed {
            consumer.cursors.clear();
        }
        Ok(())
    }

    /// Applies a successful `assign` or `subscribe`. Only an `assign` keeps positions, in the logs that it names.
    fn assign(&mut self, operation: Operation<'h>) -> Result<(), CollectionError> {
        let consumer = self.consumers.entry(operation.process()).or_default();
        consumer.is_subscribed = operation.f() == "subscribe";
        let mut previous = std::mem::take(&mut consumer.cursors);
        if !consumer.is_subscribed {
            let names: Vec<Value> = match operation.input() {
                Value::List(keys) => {
                    keys.iter().map(|key| decode::log_name(operation, Some(key))).collect()
                }
                Value::Nil if operation.key().is_some() => vec![decode::log_name(operation, None)],
                _ => Vec::new(),
            };
            for (name, cursor) in names.iter().filter_map(|name| previous.remove_entry(name)) {
                consumer.cursors.insert(name, Cursor { follows_assign: true, ..cursor });
            }
        }
        for (name, offset) in decode::offsets(operation)? {
            let log = self.by_name.entry(name.clone()).or_default();
            consumer.cursors.insert(name, log.begin(Start::At(offset, operation)));
        }
        Ok(())
    }
}
