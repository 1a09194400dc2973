//! The definitions of `docs/collections.md` by brute force: tries every log, and replays the clients against it.

use std::collections::BTreeMap;

use rashomon_checker::VerdictKind;

use crate::simulation::{Action, End, KEYS, MESSAGES, OFFSETS, Operation, Record, Step};

pub(crate) fn verdict(operations: &[Operation]) -> VerdictKind {
    let keys: Vec<_> = (0..KEYS).map(|key| KeyOperations::new(operations, key)).collect();
    if keys.iter().any(|key| key.has_loss() || !key.search_logs(&mut Vec::new(), 0)) {
        VerdictKind::Violation
    } else if keys.iter().any(|key| key.unread().any(|send| key.later_reads(send).is_empty())) {
        VerdictKind::Unknown
    } else {
        VerdictKind::Valid
    }
}

struct Send<'a> {
    by: &'a Operation,
    message: i64,
    offset: Option<i64>,
}

/// Position of a consumer in the log.
#[derive(Clone, Copy)]
enum ConsumerPosition {
    Unknown,
    /// The consumer was assigned this start offset. It may repeat earlier records.
    Start(i64),
    /// The consumer has read this offset. After an `assign` it may also return to the first record.
    After {
        offset: i64,
        may_rewind: bool,
    },
}

/// The operations on one key.
struct KeyOperations<'a> {
    key: usize,
    operations: &'a [Operation],
    /// The sends that did not fail, in the order of each process.
    sends: Vec<Send<'a>>,
    reads: Vec<(&'a Operation, Record)>,
}

impl<'a> KeyOperations<'a> {
    fn new(operations: &'a [Operation], key: usize) -> Self {
        let (mut sends, mut reads) = (Vec::new(), Vec::new());
        for by in operations.iter().filter(|it| it.end != End::Fail) {
            let is_ok = by.end == End::Ok;
            let mut read = |records: &[Record]| reads.extend(records.iter().map(|it| (by, *it)));
            match &by.action {
                Action::Read(of, records) if *of == key && is_ok => read(records),
                Action::Txn(steps) => {
                    for step in steps {
                        match step {
                            Step::Send { key: of, message, offset } if *of == key => {
                                let offset = offset.filter(|_| is_ok);
                                sends.push(Send { by, message: *message, offset });
                            }
                            Step::Poll(records) if is_ok => read(&records[key]),
                            _ => {}
                        }
                    }
                }
                _ => {}
            }
        }
        KeyOperations { key, operations, sends, reads }
    }

    fn send(&self, message: i64) -> Option<&Send<'a>> {
        self.sends.iter().find(|send| send.message == message)
    }

    fn was_read(&self, message: i64, before: usize) -> bool {
        self.reads.iter().any(|(by, (_, it))| *it == message && by.ret < before)
    }

    /// Returns whether an indeterminate poll overlaps the time from the send of `message` to
    /// `before`.
    fn may_have_been_polled(&self, message: i64, before: usize) -> bool {
        let Some(send) = self.send(message) else { return false };
        self.operations.iter().any(|it| {
            let Action::Txn(steps) = &it.action else { return false };
            steps.iter().any(|step| matches!(step, Step::Poll(_)))
                && it.call < before
                && (it.end == End::Unfinished || it.end == End::Info && it.ret > send.by.call)
        })
    }

    /// Returns the acknowledged sends that were never read.
    fn unread(&self) -> impl Iterator<Item = &Send<'a>> {
        self.sends
            .iter()
            .filter(|it| it.by.end == End::Ok && !self.was_read(it.message, usize::MAX))
    }

    /// Returns the operations that read a message later in the log than that of `send`.
    fn later_reads(&self, send: &Send<'_>) -> Vec<&'a Operation> {
        let is_later = |(offset, message): Record| match send.offset {
            Some(own) => offset > own,
            None => self.send(message).is_some_and(|other| other.by.call > send.by.ret),
        };
        self.reads.iter().filter(|(_, record)| is_later(*record)).map(|(by, _)| *by).collect()
    }

    fn has_loss(&self) -> bool {
        let is_passed = |send: &Send<'_>| {
            self.later_reads(send).iter().any(|by| !self.may_have_been_polled(send.message, by.ret))
        };
        let is_incomplete = |whole: &Operation| match &whole.action {
            Action::Read(key, records) if *key == self.key && whole.end == End::Ok => {
                self.sends.iter().any(|Send { by, message, .. }| {
                    let is_acknowledged = by.end == End::Ok && by.ret < whole.call;
                    (is_acknowledged || self.was_read(*message, whole.call))
                        && records.iter().all(|(_, it)| it != message)
                })
            }
            _ => false,
        };
        self.unread().any(is_passed) || self.operations.iter().any(is_incomplete)
    }

    /// Returns whether `log` can be extended from `offset` so that it explains the operations.
    fn search_logs(&self, log: &mut Vec<Record>, offset: i64) -> bool {
        if offset == OFFSETS {
            return self.explains_sends(log) && self.explains_reads(log);
        }
        self.search_logs(log, offset + 1)
            || (0..MESSAGES).any(|message| {
                if self.send(message).is_none() || log.iter().any(|(_, it)| *it == message) {
                    return false;
                }
                log.push((offset, message));
                let found = self.search_logs(log, offset + 1);
                log.pop();
                found
            })
    }

    fn explains_sends(&self, log: &[Record]) -> bool {
        let mut latest = BTreeMap::new();
        self.sends.iter().all(|Send { by, message, offset }| {
            let place = log.iter().find(|(_, it)| it == message).map(|(at, _)| *at);
            (offset.is_none() || *offset == place)
                && !self.was_read(*message, by.call)
                && place.is_none_or(|at| latest.insert(by.process, at) < Some(at))
        })
    }

    fn explains_reads(&self, log: &[Record]) -> bool {
        let mut consumers: BTreeMap<usize, (ConsumerPosition, bool)> = BTreeMap::new();
        self.operations.iter().filter(|it| it.end == End::Ok).all(|by| {
            let (position, is_subscribed) =
                consumers.entry(by.process).or_insert((ConsumerPosition::Unknown, false));
            match &by.action {
                Action::Read(key, records) => *key != self.key || log.starts_with(records),
                Action::Txn(steps) => steps.iter().all(|step| {
                    let Step::Poll(records) = step else { return true };
                    if *is_subscribed {
                        *position = ConsumerPosition::Unknown;
                    }
                    records[self.key].iter().all(|record| advance_consumer(log, position, *record))
                }),
                Action::Resume(key, start) if *key == self.key => {
                    (*position, *is_subscribed) = (ConsumerPosition::Start(*start), false);
                    log.iter().filter(|(at, _)| at < start).all(|(_, message)| {
                        self.was_read(*message, by.ret)
                            || self.may_have_been_polled(*message, by.ret)
                    })
                }
                Action::Assign(keys) if keys.contains(&self.key) && !*is_subscribed => {
                    if let ConsumerPosition::After { may_rewind, .. } = position {
                        *may_rewind = true;
                    }
                    true
                }
                action => {
                    *position = ConsumerPosition::Unknown;
                    *is_subscribed = matches!(action, Action::Subscribe);
                    true
                }
            }
        })
    }
}

/// Moves a consumer past `record`. Returns whether it could read that record next.
fn advance_consumer(log: &[Record], position: &mut ConsumerPosition, record: Record) -> bool {
    let next = |from: i64| log.iter().find(|(at, _)| *at >= from) == Some(&record);
    let is_legal = match *position {
        ConsumerPosition::Unknown => log.contains(&record),
        ConsumerPosition::Start(start) => next(start.min(record.0)),
        ConsumerPosition::After { offset, may_rewind } => next(offset + 1) || may_rewind && next(0),
    };
    *position = ConsumerPosition::After { offset: record.0, may_rewind: false };
    is_legal
}
