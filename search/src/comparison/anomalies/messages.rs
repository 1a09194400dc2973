//! Finds the lost, missed, duplicate and reordered messages of queues, logs and watches, and
//! duplicate IDs.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_checker::History;
use rashomon_checker::history::Value;
use rashomon_checker::internal::history::operation::{Operation, Outcome};
use rashomon_harness::internal::operation::functions::field;
use rustc_hash::FxHashMap;

use super::kind::AnomalyKind::{
    DuplicateId, DuplicateMessage, LostMessage, MissedMessage, ReorderedMessage,
};
use super::tally::Tally;
use super::{is_final, succeeded, unknown_form};

/// The operations that sent and delivered one message.
#[derive(Default)]
struct Message<'a> {
    /// The sends that did not fail. A store's own workload may send a value more than once.
    sends: Vec<Operation<'a>>,
    /// One operation for each delivery from a queue, or for each offset of the message in a log.
    copies: Vec<Operation<'a>>,
}

impl Message<'_> {
    fn add_duplicates(&self, tally: &mut Tally) {
        for copy in self.copies.iter().skip(self.sends.len().max(1)) {
            tally.add(DuplicateMessage, *copy, [self.copies[0]]);
        }
    }
}

pub(super) fn find_in_queue(history: &History, tally: &mut Tally) -> Result<(), String> {
    tally.look_for(&[LostMessage, DuplicateMessage]);
    let mut messages: BTreeMap<Value, Message<'_>> = BTreeMap::new();
    // The number of messages that indeterminate operations may have removed.
    let mut removable: usize = 0;
    for operation in history.operations() {
        let result = operation.output();
        let delivered = match (operation.f(), operation.outcome()) {
            (_, Outcome::Fail) => continue,
            ("enqueue", _) => {
                messages.entry(operation.input()).or_default().sends.push(operation);
                continue;
            }
            (function, Outcome::Info) => {
                let most = if function == "drain" { usize::MAX } else { 1 };
                removable = removable.saturating_add(most);
                continue;
            }
            _ if result.is_nil() => continue,
            ("drain", _) => result.as_list().ok_or_else(|| unknown_form(operation))?,
            _ => std::slice::from_ref(&result),
        };
        for message in delivered {
            messages.entry(message.clone()).or_default().copies.push(operation);
        }
    }
    let drains = history.operations().filter(|operation| operation.f() == "drain");
    let last_drain = drains.filter(succeeded).last();
    let mut missing = Vec::new();
    for message in messages.values() {
        message.add_duplicates(tally);
        let acknowledged = message.sends.iter().copied().filter(succeeded);
        let drained =
            acknowledged.filter(|send| last_drain.is_some_and(|drain| send.ret() < drain.call()));
        missing.extend(drained.skip(message.copies.len()));
    }
    if (1..=removable).contains(&missing.len()) {
        tally.cannot_count(LostMessage, "indeterminate operations may have taken the missing ones");
    }
    for send in missing.into_iter().skip(removable) {
        tally.add(LostMessage, send, last_drain);
    }
    Ok(())
}

/// The place of a message in a log or among a store's changes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Position {
    /// The offset or revision.
    number: i64,
    /// The key that a revision changed. Empty in a log.
    key: String,
}

impl Position {
    fn first_at(number: i64) -> Self {
        Position { number, key: String::new() }
    }
}

/// The positions that are known to hold a message, each with an operation that shows this.
type KnownPositions<'a> = BTreeMap<Position, Operation<'a>>;

/// What one consumer received without moving its position.
#[derive(Default)]
struct Stream<'a> {
    /// The messages in the order of their arrival, each with the operation that returned it.
    received: Vec<(Position, Operation<'a>)>,
    /// The lowest and the highest number that the stream must cover, if it is not empty.
    first: Option<i64>,
    last: Option<i64>,
    /// The operation that returned the end of the stream.
    last_operation: Option<Operation<'a>>,
}

impl<'a> Stream<'a> {
    fn receive(&mut self, position: Position, operation: Operation<'a>) {
        self.cover(position.number, position.number, operation);
        self.received.push((position, operation));
    }

    fn cover(&mut self, first: i64, last: i64, operation: Operation<'a>) {
        self.first = Some(self.first.map_or(first, |known| known.min(first)));
        self.last = self.last.max(Some(last));
        self.last_operation = Some(operation);
    }

    fn add_anomalies(&self, known: &KnownPositions<'a>, tally: &mut Tally) {
        let mut seen: BTreeMap<&Position, Operation<'a>> = BTreeMap::new();
        for (position, operation) in &self.received {
            let later = seen.last_key_value().filter(|(last, _)| last.number > position.number);
            match (seen.get(position), later) {
                (Some(earlier), _) => tally.add(DuplicateMessage, *operation, [*earlier]),
                (None, Some((_, earlier))) => tally.add(ReorderedMessage, *operation, [*earlier]),
                (None, None) => {}
            }
            seen.insert(position, *operation);
        }
        let (Some(first), Some(last), Some(end)) = (self.first, self.last, self.last_operation)
        else {
            return;
        };
        let covered = known.range(Position::first_at(first)..);
        for (position, witness) in covered.take_while(|(position, _)| position.number <= last) {
            if !seen.contains_key(position) {
                let before = seen.range::<&Position, _>(..position).next_back();
                let after = seen.range::<&Position, _>(position..).next();
                let context = before.map(|(_, operation)| *operation).into_iter().chain([*witness]);
                tally.add(MissedMessage, after.map_or(end, |(_, operation)| *operation), context);
            }
        }
    }
}

/// Everything that is known about one log.
#[derive(Default)]
struct Log<'a> {
    messages: BTreeMap<Value, Message<'a>>,
    /// The pairs of a message and an offset that have been added to `messages`.
    placed: BTreeSet<(Value, i64)>,
    known: KnownPositions<'a>,
    /// The streams, by process and by the number of times that it has moved its position.
    streams: BTreeMap<(u64, u64), Stream<'a>>,
    final_read: Option<Operation<'a>>,
    final_messages: BTreeSet<Value>,
}

impl<'a> Log<'a> {
    fn place(&mut self, offset: i64, message: &Value, operation: Operation<'a>) {
        self.known.entry(Position::first_at(offset)).or_insert(operation);
        if self.placed.insert((message.clone(), offset)) {
            self.messages.entry(message.clone()).or_default().copies.push(operation);
        }
    }

    /// Adds the `records` that `read` returned. `moves` identifies its stream.
    fn add_read(&mut self, read: Operation<'a>, records: &Value, moves: u64) -> Option<()> {
        let is_whole = read.f() == "read";
        if is_whole && is_final(read) {
            self.final_read = Some(read);
        }
        let records = if records.is_nil() { &[] } else { records.as_list()? };
        for record in records {
            let [Value::Int(offset), message] = record.as_list()? else { return None };
            self.place(*offset, message, read);
            if !is_whole {
                let stream = self.streams.entry((read.process(), moves)).or_default();
                stream.receive(Position::first_at(*offset), read);
            } else if is_final(read) {
                self.final_messages.insert(message.clone());
            }
        }
        Some(())
    }

    fn add_anomalies(&self, tally: &mut Tally) {
        self.streams.values().for_each(|stream| stream.add_anomalies(&self.known, tally));
        for (value, message) in &self.messages {
            message.add_duplicates(tally);
            let acknowledged = message.sends.iter().copied().find(succeeded);
            if let (Some(send), Some(read)) = (acknowledged, self.final_read)
                && send.ret() < read.call()
                && !self.final_messages.contains(value)
            {
                tally.add(LostMessage, send, [read]);
            }
        }
    }
}

pub(super) fn find_in_logs(history: &History, tally: &mut Tally) -> Result<(), String> {
    tally.look_for(&[LostMessage, MissedMessage, DuplicateMessage, ReorderedMessage]);
    let mut logs: BTreeMap<String, Log<'_>> = BTreeMap::new();
    let mut moves_by_process: FxHashMap<u64, u64> = FxHashMap::default();
    for operation in history.operations() {
        let moves = moves_by_process.entry(operation.process()).or_default();
        let (key, result) = (operation.key().unwrap_or_default(), operation.output());
        match (operation.f(), operation.outcome()) {
            ("send", Outcome::Ok | Outcome::Info) => {
                let (log, message) = (logs.entry(key.name()).or_default(), operation.input());
                if let Some([Value::Int(offset @ 0..), _]) = result.as_list() {
                    log.place(*offset, &message, operation);
                }
                log.messages.entry(message).or_default().sends.push(operation);
            }
            ("fetch" | "poll" | "read", Outcome::Ok) => {
                let by_log = match result {
                    Value::Map(pairs) => pairs.to_vec(),
                    records => vec![(key, records)],
                };
                for (key, records) in by_log {
                    let log = logs.entry(key.name()).or_default();
                    log.add_read(operation, &records, *moves)
                        .ok_or_else(|| unknown_form(operation))?;
                }
            }
            // A poll without a response may have advanced the consumer.
            ("fetch" | "poll" | "assign", _) => *moves += 1,
            _ => {}
        }
    }
    logs.values().for_each(|log| log.add_anomalies(tally));
    Ok(())
}

pub(super) fn find_in_watches(history: &History, tally: &mut Tally) -> Result<(), String> {
    tally.look_for(&[MissedMessage, DuplicateMessage, ReorderedMessage]);
    let (mut known, mut streams) = (KnownPositions::new(), Vec::new());
    for operation in history.operations().filter(succeeded) {
        if operation.f() == "watch" {
            streams.push(stream_of_watch(operation).ok_or_else(|| unknown_form(operation))?);
        } else if let (Some(key), Some([Value::Int(revision), _])) =
            (operation.key(), operation.output().as_list())
        {
            known.insert(Position { number: *revision, key: key.name() }, operation);
        }
    }
    for (position, watch) in streams.iter().flat_map(|stream| &stream.received) {
        known.entry(position.clone()).or_insert(*watch);
    }
    streams.iter().for_each(|stream| stream.add_anomalies(&known, tally));
    Ok(())
}

/// Returns the changes that `watch` received, or `None` unless it watched all keys.
fn stream_of_watch(watch: Operation<'_>) -> Option<Stream<'_>> {
    let start = match (watch.key(), watch.input()) {
        (None, Value::Nil) => None,
        (None, Value::Int(revision)) => Some(revision).filter(|revision| *revision > 0),
        _ => return None,
    };
    let mut stream = Stream::default();
    for response in watch.output().as_list()? {
        let events = field(response, "events").and_then(Value::as_list).unwrap_or_default();
        for event in events {
            let [Value::Int(revision), key, ..] = event.as_list()? else { return None };
            stream.receive(Position { number: *revision, key: key.name() }, watch);
        }
        // A response without events states that all changes up to its revision have been sent.
        let progress = field(response, "revision").and_then(Value::as_int);
        if let Some(revision) = progress.filter(|revision| events.is_empty() && *revision > 0) {
            stream.cover(revision.saturating_add(1), revision, watch);
        }
    }
    stream.first = start.or(stream.first);
    Some(stream)
}

pub(super) fn find_in_ids(history: &History, tally: &mut Tally) -> Result<(), String> {
    tally.look_for(&[DuplicateId]);
    let mut owners = FxHashMap::default();
    for operation in history.operations().filter(succeeded) {
        if let Some(earlier) = owners.insert(operation.output(), operation) {
            tally.add(DuplicateId, operation, [earlier]);
        }
    }
    Ok(())
}
