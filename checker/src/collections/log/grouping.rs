//! Groups the operations of a history by log, and splits the records that each consumer read into
//! sequences whose offsets must be contiguous.

use indexmap::IndexMap;
use rustc_hash::{FxBuildHasher, FxHashMap};

use super::super::{CollectionError, invalid_operation, succeeded};
use super::decode::{self, TransactionStep};
use super::{POLL_FUNCTIONS, SEND_FUNCTIONS};
use crate::history::operation::{History, OpId, Operation, Outcome};
use crate::history::value::Value;

/// A send that was acknowledged or is indeterminate.
#[derive(Clone, Debug)]
pub(super) struct SentMessage<'h> {
    pub(super) by: Operation<'h>,
    pub(super) offset: Option<i64>,
    pub(super) message: Value,
    /// The operation whose completion shows that the message is stored: the send itself or, if that
    /// is indeterminate, the first read of any message of its transaction.
    pub(super) stored: Option<Operation<'h>>,
}

impl SentMessage<'_> {
    /// Describes the send, such as `sent 5 at offset 7`.
    pub(super) fn describe_send(&self) -> String {
        let at = self.offset.map_or(String::new(), |offset| format!(" at offset {offset}"));
        let reader =
            self.stored.filter(|it| it.id() != self.by.id()).and_then(Operation::return_place);
        let commit =
            reader.map(|place| format!(" in a transaction that {place} shows to have committed"));
        format!("sent {}{at}{}", self.message, commit.unwrap_or_default())
    }
}

/// A log record that a poll or read returned.
#[derive(Clone, Debug)]
pub(super) struct ReadRecord<'h> {
    pub(super) by: Operation<'h>,
    pub(super) offset: i64,
    pub(super) message: Value,
    /// Whether this is the first record after an `assign`, which may have rewound to the start of
    /// the log.
    pub(super) follows_assign: bool,
}

/// Records that one process read in sequence, and that must be contiguous in the log.
#[derive(Debug)]
pub(super) struct ReadSequence<'h> {
    pub(super) start: StartPosition<'h>,
    pub(super) read: Vec<ReadRecord<'h>>,
}

/// The position in the log at which a consumer started a sequence of reads.
#[derive(Clone, Copy, Debug)]
pub(super) enum StartPosition<'h> {
    /// The history does not record where the consumer started.
    Unknown,
    /// The consumer started at this offset, which this `assign` returned.
    At(i64, Operation<'h>),
    /// The consumer had read up to this offset, in this operation.
    After(i64, Operation<'h>),
    /// The consumer started at the beginning, to which this `assign` moved it.
    Beginning(Operation<'h>),
    /// The consumer started at the beginning, because this operation read the whole log.
    FullRead(Operation<'h>),
}

/// The operations on one log, such as a partition or a stream.
#[derive(Debug, Default)]
pub(super) struct Log<'h> {
    /// The sends in invocation order and, within a transaction, in step order.
    pub(super) sent: Vec<SentMessage<'h>>,
    /// The first failed send of each message.
    pub(super) failed: FxHashMap<Value, Operation<'h>>,
    pub(super) sequences: Vec<ReadSequence<'h>>,
    /// The records of each poll in a failed or indeterminate transaction. They are in the log, but
    /// do not move the consumer. Those of a failed transaction do not count as delivered.
    pub(super) uncommitted_polls: Vec<ReadSequence<'h>>,
    pub(super) commits: Vec<(i64, Operation<'h>)>,
    /// Indeterminate polls that address only this log.
    pub(super) indeterminate_polls: Vec<Operation<'h>>,
}

impl<'h> Log<'h> {
    /// Returns every record that any poll returned, even in a transaction that did not commit.
    pub(super) fn seen(&self) -> impl Iterator<Item = &ReadRecord<'h>> {
        self.reads().chain(self.uncommitted_polls.iter().flat_map(|poll| &poll.read))
    }

    /// Returns every record that a successful operation read from this log.
    pub(super) fn reads(&self) -> impl Iterator<Item = &ReadRecord<'h>> {
        self.sequences.iter().flat_map(|sequence| &sequence.read)
    }

    /// Starts a new, empty sequence of reads at `start`, and returns a cursor for appending records
    /// to it.
    fn start_sequence(&mut self, start: StartPosition<'h>) -> SequenceCursor {
        self.sequences.push(ReadSequence { start, read: Vec::new() });
        SequenceCursor { sequence: self.sequences.len() - 1, ..SequenceCursor::default() }
    }

    fn append_records(
        &mut self,
        cursor: &mut SequenceCursor,
        by: Operation<'h>,
        records: Vec<(i64, &Value)>,
    ) {
        for (offset, message) in records {
            let follows_assign = std::mem::take(&mut cursor.follows_assign);
            (cursor.furthest_uncommitted, cursor.has_unlisted_poll) = (None, false);
            let read = ReadRecord { by, offset, message: message.clone(), follows_assign };
            self.sequences[cursor.sequence].read.push(read);
        }
    }
}

/// Identifies the sequence of reads to which a consumer's next poll of a log appends its records.
#[derive(Debug, Default)]
struct SequenceCursor {
    sequence: usize,
    follows_assign: bool,
    /// The index in [`Log::uncommitted_polls`] of the poll that went furthest since the last
    /// committed record. An abort need not rewind the consumer, so it may continue from there.
    furthest_uncommitted: Option<usize>,
    /// Whether an uncommitted poll since then lists no result, and so may have gone any distance.
    has_unlisted_poll: bool,
}

/// The consumer state of a process.
#[derive(Debug, Default)]
struct Consumer {
    /// Whether the consumer is in a consumer group, where a rebalance may change its position
    /// before any poll.
    is_subscribed: bool,
    /// The logs that the latest `assign` named. Empty if the consumer may poll any log. A
    /// subscription is to whole topics, which may have more partitions than it names.
    assigned: Vec<Value>,
    cursors: FxHashMap<Value, SequenceCursor>,
}

/// All logs of a history.
#[derive(Debug, Default)]
pub(super) struct LogsByName<'h> {
    pub(super) by_name: IndexMap<Value, Log<'h>, FxBuildHasher>,
    /// Indeterminate polls that may have read any log.
    pub(super) indeterminate_polls: Vec<Operation<'h>>,
    consumers: FxHashMap<u64, Consumer>,
    /// Indeterminate polls, each with the logs that its consumer was assigned.
    assigned_polls: Vec<(Operation<'h>, Vec<Value>)>,
    /// Whether a consumer read a log that it was not assigned, so that assignments prove nothing.
    has_unassigned_reads: bool,
    /// Whether some operation reports a rebalance, so that the others are known to have had none.
    records_rebalances: bool,
}

impl<'h> LogsByName<'h> {
    pub(super) fn new(history: &'h History) -> Result<Self, CollectionError> {
        let records_rebalances = history.operations().any(Operation::was_rebalanced);
        let mut logs = LogsByName { records_rebalances, ..LogsByName::default() };
        history.operations().try_for_each(|operation| logs.record_operation(operation))?;
        for (poll, names) in std::mem::take(&mut logs.assigned_polls) {
            if names.is_empty() || logs.has_unassigned_reads {
                logs.indeterminate_polls.push(poll);
            }
            names.into_iter().for_each(|name| logs.log_mut(name).indeterminate_polls.push(poll));
        }
        logs.resolve_indeterminate_sends();
        Ok(logs)
    }

    /// Marks all sends of an indeterminate transaction as stored if one of them was read. The others
    /// lose their offsets, because consumers skip the offsets of an aborted transaction.
    fn resolve_indeterminate_sends(&mut self) {
        let mut first_reads: FxHashMap<OpId, Operation<'h>> = FxHashMap::default();
        for log in self.by_name.values() {
            let open = log.sent.iter().filter(|sent| sent.stored.is_none());
            let mut senders: FxHashMap<&Value, OpId> =
                open.map(|sent| (&sent.message, sent.by.id())).collect();
            // A message that was sent twice may have come from the other send.
            for sent in &log.sent {
                if senders.get(&sent.message).is_some_and(|it| *it != sent.by.id()) {
                    senders.remove(&sent.message);
                }
            }
            for read in log.reads() {
                let Some(sender) = senders.get(&read.message) else { continue };
                let first = first_reads.entry(*sender).or_insert(read.by);
                if read.by.ret() < first.ret() {
                    *first = read.by;
                }
            }
        }
        let sends = self.by_name.values_mut().flat_map(|log| &mut log.sent);
        for sent in sends.filter(|sent| sent.stored.is_none()) {
            sent.stored = first_reads.get(&sent.by.id()).copied();
            sent.offset = sent.offset.filter(|_| sent.stored.is_some());
        }
    }

    fn record_indeterminate_poll(&mut self, poll: Operation<'h>) {
        let consumer = self.consumers.entry(poll.process()).or_default();
        // The poll may have moved the consumer.
        consumer.cursors.clear();
        match decode::log_name(poll, None) {
            Value::Nil => self.assigned_polls.push((poll, consumer.assigned.clone())),
            _ if decode::transaction_steps(&poll.input()).is_some() => {
                self.assigned_polls.push((poll, consumer.assigned.clone()));
            }
            name => self.log_mut(name).indeterminate_polls.push(poll),
        }
    }

    fn log_mut(&mut self, name: Value) -> &mut Log<'h> {
        self.by_name.entry(name).or_default()
    }

    fn record_operation(&mut self, operation: Operation<'h>) -> Result<(), CollectionError> {
        let is_ok = succeeded(&operation);
        match operation.f() {
            "assign" | "subscribe" if is_ok => self.record_assignment(operation)?,
            "commit" if is_ok => {
                for (name, offset) in decode::returned_offsets(operation)? {
                    self.log_mut(name).commits.push((offset, operation));
                }
            }
            "crash" if is_ok => drop(self.consumers.remove(&operation.process())),
            "read" if is_ok => {
                for (name, records) in decode::split_by_log(operation, &operation.output()) {
                    let log = self.log_mut(name);
                    let mut cursor = log.start_sequence(StartPosition::FullRead(operation));
                    log.append_records(
                        &mut cursor,
                        operation,
                        decode::polled_records(operation, records)?,
                    );
                }
            }
            f if f == "txn" || SEND_FUNCTIONS.contains(&f) || POLL_FUNCTIONS.contains(&f) => {
                self.record_send_or_poll(operation)?;
                let consumer = self.consumers.get_mut(&operation.process());
                if let Some(consumer) = consumer.filter(|it| it.is_subscribed) {
                    consumer.cursors.clear();
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Adds a send, a poll or a transaction of them.
    fn record_send_or_poll(&mut self, operation: Operation<'h>) -> Result<(), CollectionError> {
        let input = operation.input();
        let (completed, invoked) =
            (operation.completion_value(), decode::transaction_steps(&input));
        let mut steps = decode::transaction_steps(&completed);
        if let Some((steps, invoked)) =
            steps.as_mut().zip(invoked.as_ref()).filter(|_| !succeeded(&operation))
        {
            decode::add_unfinished_steps(steps, invoked);
        }
        if let Some(steps) = steps.as_ref().or(invoked.as_ref()) {
            return self.record_transaction(
                operation,
                invoked.as_deref().unwrap_or_default(),
                steps,
            );
        }
        let name = decode::log_name(operation, None);
        let output = if succeeded(&operation) { completed } else { Value::Nil };
        match operation.f() {
            "txn" => {
                let is_empty = |value: &&Value| value.is_nil() || value.as_list() == Some(&[]);
                if let Some(value) = [&input, &output].into_iter().find(|it| !is_empty(it)) {
                    let what = "a txn must be a list of [send key message] and [poll] steps";
                    return Err(invalid_operation(
                        operation,
                        format!("{what}, but the value is {value}"),
                    ));
                }
            }
            f if SEND_FUNCTIONS.contains(&f) => self.record_send(operation, name, &input, &output),
            _ if operation.outcome() != Outcome::Info => self.record_poll(operation, &output)?,
            _ => self.record_indeterminate_poll(operation),
        }
        Ok(())
    }

    /// Records the sends and polls of a transaction. `steps` come from the completion if it lists
    /// them, and otherwise from the invocation.
    fn record_transaction(
        &mut self,
        operation: Operation<'h>,
        invoked: &[TransactionStep<'_>],
        steps: &[TransactionStep<'_>],
    ) -> Result<(), CollectionError> {
        for (index, step) in steps.iter().enumerate() {
            match (*step, operation.outcome()) {
                (TransactionStep::Send(key, output), _) => {
                    let sent = match invoked.get(index) {
                        Some(TransactionStep::Send(_, sent)) => sent,
                        _ => &Value::Nil,
                    };
                    self.record_send(
                        operation,
                        decode::log_name(operation, Some(key)),
                        sent,
                        output,
                    );
                }
                (TransactionStep::Poll(Some(output)), Outcome::Ok) => {
                    self.record_poll(operation, output)?;
                }
                (TransactionStep::Poll(output), _) => {
                    self.record_uncommitted_poll(operation, output.unwrap_or(&Value::Nil));
                }
            }
        }
        let has_poll = steps.iter().any(|step| matches!(step, TransactionStep::Poll(_)));
        if has_poll && operation.outcome() == Outcome::Info {
            self.record_indeterminate_poll(operation);
        }
        Ok(())
    }

    fn record_send(&mut self, by: Operation<'h>, name: Value, sent: &Value, output: &Value) {
        let (offset, message) = decode::send_result(sent, output);
        let log = self.log_mut(name);
        if by.outcome() == Outcome::Fail {
            log.failed.entry(message.clone()).or_insert(by);
        } else {
            let stored = succeeded(&by).then_some(by);
            log.sent.push(SentMessage { by, offset, message: message.clone(), stored });
        }
    }

    fn record_uncommitted_poll(&mut self, by: Operation<'h>, output: &Value) {
        let consumer = self.consumers.entry(by.process()).or_default();
        let forget_positions = |consumer: &mut Consumer| {
            consumer.cursors.values_mut().for_each(|it| it.has_unlisted_poll = true);
        };
        if output.is_nil() {
            forget_positions(consumer);
        }
        for (name, records) in decode::split_by_log(by, output) {
            let record = |(offset, message): (i64, &Value)| ReadRecord {
                by,
                offset,
                message: message.clone(),
                follows_assign: false,
            };
            // The result may be an error instead.
            let Ok(records) = decode::polled_records(by, records) else {
                forget_positions(consumer);
                continue;
            };
            let read = Vec::from_iter(records.into_iter().map(record));
            let Some(end) = read.last().map(|it| it.offset) else { continue };
            let log = self.by_name.entry(name.clone()).or_default();
            let own = log.uncommitted_polls.last().and_then(|it| it.read.last());
            let cursor = consumer.cursors.get_mut(&name).filter(|it| !it.has_unlisted_poll);
            let furthest = cursor.as_ref().and_then(|it| {
                let committed = log.sequences[it.sequence].read.last()?;
                it.furthest_uncommitted
                    .map_or(Some(committed), |it| log.uncommitted_polls[it].read.last())
            });
            let last = own.filter(|it| it.by.id() == by.id()).or(furthest);
            let start = match last.filter(|_| !consumer.is_subscribed && !by.was_rebalanced()) {
                Some(last) => StartPosition::After(last.offset, last.by),
                None => StartPosition::Unknown,
            };
            if let Some(cursor) = cursor.filter(|_| furthest.is_some_and(|it| it.offset < end)) {
                cursor.furthest_uncommitted = Some(log.uncommitted_polls.len());
            }
            log.uncommitted_polls.push(ReadSequence { start, read });
        }
    }

    fn record_poll(
        &mut self,
        operation: Operation<'h>,
        output: &Value,
    ) -> Result<(), CollectionError> {
        let consumer = self.consumers.entry(operation.process()).or_default();
        if operation.was_rebalanced() {
            consumer.cursors.clear();
        }
        for (name, records) in decode::split_by_log(operation, output) {
            let records = decode::polled_records(operation, records)?;
            self.has_unassigned_reads |= !records.is_empty()
                && !consumer.assigned.is_empty()
                && !consumer.assigned.contains(&name);
            let log = self.by_name.entry(name.clone()).or_default();
            let cursor = consumer
                .cursors
                .entry(name)
                .or_insert_with(|| log.start_sequence(StartPosition::Unknown));
            log.append_records(cursor, operation, records);
        }
        if operation.was_rebalanced() || consumer.is_subscribed && !self.records_rebalances {
            consumer.cursors.clear();
        }
        Ok(())
    }

    /// Updates a consumer's state after a successful `assign` or `subscribe`. An `assign` keeps the
    /// consumer's positions in the logs that it names, unless it seeks to the beginning. All other
    /// positions are forgotten.
    fn record_assignment(&mut self, operation: Operation<'h>) -> Result<(), CollectionError> {
        let consumer = self.consumers.entry(operation.process()).or_default();
        consumer.is_subscribed = operation.f() == "subscribe";
        let mut previous = std::mem::take(&mut consumer.cursors);
        consumer.assigned.clear();
        if !consumer.is_subscribed {
            consumer.assigned = match operation.input() {
                Value::List(keys) => {
                    keys.iter().map(|key| decode::log_name(operation, Some(key))).collect()
                }
                Value::Nil if operation.key().is_some() => vec![decode::log_name(operation, None)],
                _ => Vec::new(),
            };
            for name in &consumer.assigned {
                let cursor = match operation.is_flagged() {
                    true => {
                        let log = self.by_name.entry(name.clone()).or_default();
                        Some(log.start_sequence(StartPosition::Beginning(operation)))
                    }
                    false => previous
                        .remove(name)
                        .map(|it| SequenceCursor { follows_assign: true, ..it }),
                };
                consumer.cursors.extend(cursor.map(|cursor| (name.clone(), cursor)));
            }
        }
        for (name, offset) in decode::returned_offsets(operation)? {
            let log = self.by_name.entry(name.clone()).or_default();
            consumer.cursors.insert(name, log.start_sequence(StartPosition::At(offset, operation)));
        }
        Ok(())
    }
}
